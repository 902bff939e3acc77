"""A plain worker on the queue that `new_task` creates. The other rows use a classic queue, as the peers do."""

from __future__ import annotations

import subprocess
from collections.abc import Callable

from ..lab import Lab
from ..measure import Sample, run
from ..row import Contender, Row
from .bulk import file_of

QUEUE = "bench-default"


def ours(count: int, options: str, *queue_type: str) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        tasks = lab.size(count, count // 5)
        lab.delete(QUEUE)
        send = [lab.ours("new_task"), "--quiet", *queue_type, "--file", str(file_of(lab, tasks))]
        subprocess.run(send, env=lab.environment(QUEUE), check=True)

        return run(lab, [lab.ours("worker"), "--exit-when-empty", *options.split()], tasks, queue=QUEUE)

    return contender


def row(key: str, title: str, count: int, options: str) -> Row:
    default = Contender(f"worker {options}", ours(count, options))
    classic = Contender(f"worker {options}, classic queue", ours(count, options, "--queue-type", "classic"))
    return Row(f"default-{key}", f"{title}, on a new queue", "tasks/s", [default, classic], [])


def rows(_quick: bool) -> list[Row]:
    return [
        row("cat-1", "pipe each task to a command, 1 slot", 3000, "-- cat"),
        row("true-2", "run a command per task, 2 slots", 5000, "-j 2 -- true"),
        row("lines", "a persistent command, 2 slots", 50_000, "-j 2 --lines -- cat"),
    ]
