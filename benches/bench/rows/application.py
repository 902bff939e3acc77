"""Short tasks on a distant queue that an application has declared with a dead-letter exchange."""

from __future__ import annotations

from collections.abc import Callable

from ..delay import DelayProxy
from ..lab import Lab
from ..measure import Sample, run
from ..row import Contender, Goal, Row

QUEUE = "bench-application"
TASKS = 200
ROUND_TRIP = 0.1

# Reading the argument takes a refused declaration and a new channel, and the broker closes the old channel.
DECLARATION_ROUND_TRIPS = 3


def drain(arguments: dict[str, str], allowance: float = 0) -> Callable[[Lab], Sample]:
    """A worker that empties a queue with `arguments`. The seconds of `allowance` are added to its time."""

    def contender(lab: Lab) -> Sample:
        lab.delete(QUEUE)
        channel = lab.channel()
        channel.queue_declare(QUEUE, durable=True, arguments=arguments)
        channel.confirm_delivery()
        for _ in range(TASKS):
            channel.basic_publish("", QUEUE, b"task")
        channel.close()

        command = [lab.ours("worker"), "--prefetch", "auto", "--exit-when-empty", "--", "true"]
        with DelayProxy(lab.url, ROUND_TRIP / 2) as proxy:
            sample = run(lab, command, TASKS, queue=QUEUE, url=proxy.url)
        return Sample(TASKS, sample.seconds + allowance)

    return contender


def rows(_quick: bool) -> list[Row]:
    ours = Contender("worker, with a dead-letter exchange", drain({"x-dead-letter-exchange": "amq.fanout"}))
    allowance = DECLARATION_ROUND_TRIPS * ROUND_TRIP
    plain = Contender("a plain queue, plus the declarations", drain({}, allowance), is_bound=True)

    title = f"{TASKS} commands from an application's queue, 100 ms away"
    return [Row("application-far", title, "s", [ours, plain], [Goal("s", "<=", 1, peer=plain.name)])]
