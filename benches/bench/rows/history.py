"""What `--history` costs a worker, and how long its summary takes."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable

from ..lab import Lab
from ..measure import Failed, Sample, run
from ..row import Contender, Goal, Row
from .bulk import file_of
from .dead import HUNDRED_MB_IN_MIB
from .lines import AWK

QUEUE = "bench-history"


def new_job(lab: Lab, count: int, *options: str) -> None:
    """Replaces the queue and its history by `count` tasks with generated IDs."""
    lab.need_option("worker", "--history")
    lab.delete(f"{QUEUE}.history")
    lab.empty(QUEUE)
    send = [lab.ours("new_task"), "--quiet", *options, "--file", str(file_of(lab, count))]
    subprocess.run(send, env=lab.environment(QUEUE), check=True)


def cost_row(key: str, title: str, count: int, share: float, *command: str) -> Row:
    """Compares a worker with a history to one without. It must keep `share` of the speed."""

    def contender(*options: str) -> Contender:
        def measure(lab: Lab) -> Sample:
            new_job(lab, count, *options)
            words = [lab.ours("worker"), "-j", "2", "--exit-when-empty", *options, *command]
            return run(lab, words, count, queue=QUEUE)

        return Contender(" ".join(["worker -j 2", *options, *command[: command.index("--") + 2]]), measure)

    recording, plain = contender("--history"), contender()
    return Row(key, title, "tasks/s", [recording, plain], [Goal("tasks/s", ">=", share, plain.name)])


def summary(count: int) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        new_job(lab, count, "--history")
        worker, environment = lab.ours("worker"), lab.environment(QUEUE)
        work = [worker, "--history", "--quiet", "--dot", "0s", "-p", "300", "--exit-when-empty"]
        subprocess.run(work, env=environment, check=True)
        counted = json.loads(subprocess.check_output([worker, "history", "--log-format", "json"], env=environment))
        if counted["attempts"] != count or counted["incomplete"]:
            raise Failed(f"the history has {counted['attempts']} of {count} attempts: {counted['incomplete']}")
        return run(lab, [worker, "history"], count, queue=QUEUE)

    return contender


def rows(quick: bool) -> list[Row]:
    scale = 100 if quick else 1000
    many = Contender(f"worker history, {200 * scale:,} attempts", summary(200 * scale))
    few = Contender(f"worker history, {20 * scale:,} attempts", summary(20 * scale))
    goals = [Goal("s", "<=", 2), Goal("MiB", "<=", HUNDRED_MB_IN_MIB), Goal("s", "<=", 10, few.name)]
    return [
        cost_row("history-true-2", "record a command per task, 2 slots", 10 * scale, 0.97, "--", "true"),
        cost_row("history-lines", "record a persistent command, 2 slots", 60 * scale, 0.85, "--lines", "--", *AWK),
        Row("history-summary", "summarize a history", "s", [many, few], goals, rounds=2),
    ]
