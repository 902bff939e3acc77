"""Tasks that run a command: `true`, or `cat` with the body on its stdin."""

from __future__ import annotations

from collections.abc import Callable

from ..delay import DelayProxy
from ..lab import Lab
from ..measure import Sample, run
from ..row import Contender, Goal, Row

QUEUE = "bench-commands"


def count_of(lab: Lab) -> int:
    return lab.size(2000, 400)


def ours(*options: str) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = count_of(lab)
        lab.fill(QUEUE, count)
        return run(lab, [lab.ours("worker"), *words(count, *options)], count, queue=QUEUE)

    return contender


def far(*options: str) -> Callable[[Lab], Sample]:
    """A worker with a 40 ms round trip to the broker."""

    def contender(lab: Lab) -> Sample:
        count = lab.size(10_000, 1000) if "-p 4 " not in options[0] else lab.size(400, 100)
        lab.fill(QUEUE, count)
        with DelayProxy(lab.url, 0.02) as proxy:
            return run(lab, [lab.ours("worker"), *words(count, *options)], count, queue=QUEUE, url=proxy.url)

    return contender


def words(count: int, *options: str) -> list[str]:
    """The arguments of a worker that exits after `count` tasks.

    `--max-tasks` disables automatic prefetch, so a worker without `-p` uses `--exit-when-empty`.
    """
    before, _, command = " ".join(options).partition("-- ")
    end = ["--exit-when-empty"] if "-p " not in before else ["--max-tasks", str(count)]
    return [*before.split(), *end, "--", *command.split()]


def amqp_consume(prefetch: int) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = count_of(lab)
        lab.fill(QUEUE, count)
        return run(
            lab,
            [lab.tool("amqp-consume"), "--url", lab.url, "-q", QUEUE, "-p", str(prefetch), "-c", str(count), "cat"],
            count,
            queue=QUEUE,
        )

    return contender


def bare_consuming(prefetch: int, threads: int, command: str) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = count_of(lab)
        lab.fill(QUEUE, count)
        return run(
            lab,
            [
                lab.peers(),
                "bare-consume",
                "--queue",
                QUEUE,
                "--count",
                str(count),
                "--prefetch",
                str(prefetch),
                "--threads",
                str(threads),
                "--",
                lab.tool(command),
            ],
            count,
            queue=QUEUE,
        )

    return contender


def from_list(*command: str) -> Callable[[Lab], Sample]:
    """A tool that reads a list from stdin, without a broker."""

    def contender(lab: Lab) -> Sample:
        # GNU parallel is slower, so fewer tasks take as long.
        count = count_of(lab) // (4 if command[0] == "parallel" else 1)
        path = lab.scratch / "list"
        path.write_text("".join(f"{number}\n" for number in range(count)))
        with path.open() as lines:
            return run(lab, [lab.tool(command[0]), *command[1:]], count, queue=QUEUE, stdin=lines)

    return contender


def spawn(threads: int, command: str) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = count_of(lab)
        return run(
            lab,
            [lab.peers(), "spawn", "--threads", str(threads), "--count", str(count), "--", lab.tool(command)],
            count,
            queue=QUEUE,
        )

    return contender


def worker(options: str) -> Contender:
    return Contender(f"worker {options}", ours(options))


def faster(factor: float, subject: Contender, peer: Contender) -> Goal:
    return Goal("tasks/s", ">=", factor, peer.name, subject.name)


def cat_rows() -> list[Row]:
    default = worker("-- cat")
    strict = worker("-p 1 -- cat")
    two_slots = worker("-j 2 -- cat")
    peer = Contender("amqp-consume -p 100 cat", amqp_consume(100), "one task at a time, no retries")
    strict_peer = Contender("amqp-consume -p 1 cat", amqp_consume(1), peer.lacks)
    bound = Contender("bare consumer, prefetch 100", bare_consuming(100, 1, "cat"), is_bound=True)
    goals = [faster(1.0, default, peer), faster(1.0, strict, strict_peer), faster(0.95, default, bound)]
    return [
        Row(
            "cat-1",
            "pipe each task to a command, 1 slot",
            "tasks/s",
            [default, strict, peer, strict_peer, bound],
            goals,
        ),
        Row(
            "cat-2",
            "pipe each task to a command, 2 slots",
            "tasks/s",
            [two_slots, peer],
            [faster(1.2, two_slots, peer)],
        ),
    ]


def true_row(slots: int, title: str) -> Row:
    default = worker(f"-j {slots} -- true")
    strict = worker(f"-j {slots} -p {slots} -- true")
    xargs = Contender(
        f"xargs -P {slots} -n 1 true", from_list("xargs", "-P", str(slots), "-n", "1", "true"), "no broker"
    )
    parallel = Contender(f"parallel -j {slots} true", from_list("parallel", "-j", str(slots), "true"), "no broker")
    consumer = Contender("bare consumer, prefetch 1", bare_consuming(1, slots, "true"), is_bound=True)
    spawner = Contender("bare spawning", spawn(slots, "true"), is_bound=True)
    goals = [
        faster(1.2, default, xargs),
        faster(0.8, default, spawner),
        faster(0.95, strict, consumer),
    ]
    return Row(f"true-{slots}", title, "tasks/s", [default, strict, xargs, parallel, consumer, spawner], goals)


def far_row() -> Row:
    default = Contender("worker -j 4 -- true", far("-j 4 -- true"))
    strict = Contender("worker -j 4 -p 4 -- true", far("-j 4 -p 4 -- true"))
    fixed = Contender("worker -j 4 -p 300 -- true", far("-j 4 -p 300 -- true"))
    goals = [faster(15, default, strict), faster(0.9, default, fixed)]
    return Row(
        "true-far", "run a command per task, 40 ms round trip", "tasks/s", [default, strict, fixed], goals, rounds=2
    )


def rows(_quick: bool) -> list[Row]:
    return [
        true_row(2, "run a command per task, 2 slots"),
        true_row(1, "run a command per task, 1 slot"),
        *cat_rows(),
        far_row(),
    ]
