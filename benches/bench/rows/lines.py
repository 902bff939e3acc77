"""Persistent commands, compared with one process per task and with Celery."""

from __future__ import annotations

from collections.abc import Callable

from ..lab import Lab
from ..measure import Sample, run, run_self_timed
from ..row import Contender, Goal, Row
from .commands import from_list

QUEUE = "bench-lines"
# mawk, Debian's awk, buffers its input unless it is interactive.
AWK = ["awk", "-W", "interactive", "{print; fflush()}"]
LINES_LOOP = "import sys\nfor line in sys.stdin: print(line.rstrip(), flush=True)"
JSON_LOOP = """import json, sys
for line in sys.stdin:
    task = json.loads(line)
    print(json.dumps({"id": task["id"], "output": task["body"]}), flush=True)"""
ONE_SHOT = "import sys; print(sys.stdin.read().rstrip())"


def ours(count: int, *words: str) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        tasks = lab.size(count, count // 4)
        lab.fill(QUEUE, tasks)
        return run(lab, [lab.ours("worker"), "-j", "2", "--exit-when-empty", *words], tasks, queue=QUEUE)

    return contender


def ours_with_python(count: int, program: str, *options: str) -> Callable[[Lab], Sample]:
    return lambda lab: ours(count, *options, "--", lab.python(), "-c", program)(lab)


def simulated(lab: Lab) -> Sample:
    count = lab.size(60_000, 20_000)
    lab.fill(QUEUE, count)
    return run(lab, [lab.ours("worker"), "--dot", "0s", "-p", "300", "--exit-when-empty"], count, queue=QUEUE)


def celery(lab: Lab) -> Sample:
    count = lab.size(4_000, 1_000)
    lab.empty(QUEUE)
    run_self_timed(lab, "celery_send.py", str(count), queue=QUEUE)
    return run_self_timed(lab, "celery_consume.py", str(count), "100", "prefork", queue=QUEUE)


def rows(_quick: bool) -> list[Row]:
    awk = Contender("worker -j 2 --lines -- awk", ours(60_000, "--lines", "--", *AWK))
    cat = Contender("worker -j 2 -- cat", ours(3_000, "--", "cat"), work="run a command per task, 2 slots")
    xargs = Contender("xargs -P 2 -n 1 true", from_list("xargs", "-P", "2", "-n", "1", "true"), "no broker")
    prefork = Contender("celery, prefork", celery)
    no_command = Contender("worker without a command", simulated, work="consume empty tasks, prefetch 300")
    lines_loop = Contender("worker -j 2 --lines -- python3", ours_with_python(40_000, LINES_LOOP, "--lines"))
    json_loop = Contender("worker -j 2 --json-lines -- python3", ours_with_python(40_000, JSON_LOOP, "--json-lines"))
    one_shot = Contender(
        "worker -j 2 -- python3", ours_with_python(400, ONE_SHOT), work="start Python per task, 2 slots"
    )

    def at_least(factor: float, peer: Contender) -> Goal:
        return Goal("tasks/s", ">=", factor, peer.name)

    return [
        Row(
            "lines",
            "run a persistent command, 2 slots",
            "tasks/s",
            [awk, cat, xargs, prefork, no_command],
            [at_least(10, cat), at_least(10, xargs), at_least(15, prefork), at_least(0.5, no_command)],
        ),
        Row("python", "run a Python loop, 2 slots", "tasks/s", [lines_loop, one_shot], [at_least(20, one_shot)]),
        Row(
            "json-lines",
            "run a Python loop with JSON lines, 2 slots",
            "tasks/s",
            [json_loop, prefork],
            [at_least(10, prefork)],
        ),
    ]
