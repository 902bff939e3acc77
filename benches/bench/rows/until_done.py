"""What many workers with `--until-done` cost the broker while they wait, and how soon they leave."""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from ..lab import Lab, Skip
from ..measure import Failed, Sample
from ..row import Contender, Goal, Row
from .fleet import QUEUE, STARTUP_TIMEOUT, administer, await_state, background

# The seconds for which the fleet settles, and then those over which the broker's CPU time is taken.
SETTLE_TIME = 8
WAITING_TIME = 10


@contextmanager
def one_long_task(lab: Lab, count: int) -> Iterator[Callable[[], None]]:
    """`count` workers, of which one runs a task. Yields a function that ends it and waits for all to exit."""
    lab.need_option("worker", "--until-done")
    lab.empty(QUEUE)
    administer(lab, "delete", "--yes")
    lab.fill(QUEUE, 1)
    with tempfile.TemporaryDirectory() as directory:
        gate = Path(directory, "gate")
        command = ["sh", "-c", 'until [ -e "$0" ]; do sleep 0.1; done', str(gate)]
        with background(lab, count, "--until-done", "--", *command) as workers:

            def finish() -> None:
                gate.touch()
                while workers:
                    if code := workers.pop().wait(STARTUP_TIMEOUT):
                        raise Failed(f"a worker exited with {code}")

            await_state(lab, count, "active")
            time.sleep(SETTLE_TIME)
            yield finish


def broker_stat(lab: Lab) -> Path:
    """The file in /proc with the CPU time of the private broker."""
    stat = Path("/proc", lab.control_broker("eval", "list_to_integer(os:getpid())."), "stat")
    if not stat.exists():
        raise Skip("needs Linux")
    return stat


def cpu_seconds(stat: Path) -> float:
    user, system = stat.read_text().rsplit(")", 1)[1].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def broker_cpu(count: int) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        stat = broker_stat(lab)
        with one_long_task(lab, count) as finish:
            before = cpu_seconds(stat)
            time.sleep(WAITING_TIME)
            used = cpu_seconds(stat) - before
            finish()
        return Sample(1, max(used, 0.01))

    return contender


def last_exit(count: int) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        with one_long_task(lab, count) as finish:
            started = time.monotonic()
            finish()
            return Sample(1, time.monotonic() - started)

    return contender


def rows(quick: bool) -> list[Row]:
    count = 10 if quick else 300
    waiting = Contender(f"worker --until-done, the broker's CPU time in {WAITING_TIME} s", broker_cpu(count))
    leaving = Contender("worker --until-done, until the last exit", last_exit(count))
    goals = [Goal("s", "<=", WAITING_TIME / 10), Goal("s", "<=", 10, ours=leaving.name)]
    return [Row("until-done", f"{count} workers wait for one task", "s", [waiting, leaving], goals, rounds=2)]
