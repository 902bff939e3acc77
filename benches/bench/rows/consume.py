"""Empty tasks, which show the cost of consuming and acknowledging."""

from __future__ import annotations

from collections.abc import Callable

from ..lab import Lab
from ..measure import Sample, run, run_self_timed
from ..row import Contender, Goal, Row

QUEUE = "bench-consume"


def count_of(lab: Lab, prefetch: int) -> int:
    return lab.size(8_000, 1_000) if prefetch == 1 else lab.size(40_000, 10_000)


def ours(prefetch: int, *options: str) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = count_of(lab, prefetch)
        lab.fill(QUEUE, count)
        command = [lab.ours("worker"), "--dot", "0s", "-p", str(prefetch), "--max-tasks", str(count), *options]
        return run(lab, command, count, queue=QUEUE)

    return contender


def lapin(prefetch: int) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = count_of(lab, prefetch)
        lab.fill(QUEUE, count)
        command = [lab.peers(), "consume", "--queue", QUEUE, "--count", str(count), "--prefetch", str(prefetch)]
        return run(lab, command, count, queue=QUEUE)

    return contender


def pika(prefetch: int) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = lab.size(5_000, 1_000)
        lab.fill(QUEUE, count)
        return run_self_timed(lab, "pika_consume.py", str(count), str(prefetch), queue=QUEUE)

    return contender


def celery(prefetch: int) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        count = lab.size(2_000, 500)
        lab.empty(QUEUE)
        run_self_timed(lab, "celery_send.py", str(count), queue=QUEUE)
        return run_self_timed(lab, "celery_consume.py", str(count), str(prefetch), queue=QUEUE)

    return contender


def row(prefetch: int, factor: float, *more: Contender) -> Row:
    acks = "one acknowledgement per task" if prefetch > 1 else ""
    contenders = [
        Contender("worker", ours(prefetch)),
        Contender("lapin", lapin(prefetch), acks),
        Contender("pika", pika(prefetch), acks),
        *more,
    ]
    goals = [Goal("tasks/s", ">=", factor, "lapin")]
    return Row(f"empty-{prefetch}", f"consume empty tasks, prefetch {prefetch}", "tasks/s", contenders, goals)


def rows(_quick: bool) -> list[Row]:
    metrics = Contender("worker --metrics", ours(100, "--metrics", "127.0.0.1:0"))
    return [
        row(1, 1.0, Contender("celery", celery(1))),
        row(100, 1.5, Contender("celery", celery(100)), metrics),
        row(1000, 1.5),
    ]
