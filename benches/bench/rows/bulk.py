"""Sending many tasks from one process."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from ..lab import Lab
from ..measure import Sample, run, run_self_timed
from ..row import Contender, Goal, Row

QUEUE = "bench-bulk"
BODY = "0123456789abcdef"
WINDOW = "1000"


def file_of(lab: Lab, count: int) -> Path:
    path = lab.scratch / f"{count}-tasks"
    if not path.exists():
        path.write_text(f"{BODY}\n" * count)
    return path


def ours(lab: Lab) -> Sample:
    lab.empty(QUEUE)
    count = lab.size(100_000, 20_000)
    command = [lab.ours("new_task"), "--queue-type", "classic", "--file", str(file_of(lab, count)), "--window", WINDOW]
    return run(lab, command, count, queue=QUEUE)


def rust_peer(subcommand: str) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        lab.empty(QUEUE)
        count = lab.size(100_000, 20_000)
        command = [lab.peers(), subcommand, "--queue", QUEUE, "--count", str(count), "--window", WINDOW]
        return run(lab, command, count, queue=QUEUE)

    return contender


def pika(lab: Lab) -> Sample:
    lab.empty(QUEUE)
    return run_self_timed(lab, "pika_bulk.py", str(lab.size(20_000, 3000)), WINDOW, queue=QUEUE)


def php(lab: Lab) -> Sample:
    lab.empty(QUEUE)
    count = lab.size(50_000, 10_000)
    command = [lab.tool("php"), lab.script("benches/peers/scripts/bulk.php"), str(count), WINDOW]
    return run(lab, command, count, queue=QUEUE)


def celery(lab: Lab) -> Sample:
    lab.empty(QUEUE)
    return run_self_timed(lab, "celery_send.py", str(lab.size(3000, 1000)), queue=QUEUE)


def amqp_tools(lab: Lab) -> Sample:
    lab.empty(QUEUE)
    count = lab.size(100_000, 20_000)
    command = [lab.tool("amqp-publish"), "--url", lab.url, "-p", "-l", "-r", QUEUE]
    with file_of(lab, count).open() as lines:
        return run(lab, command, count, queue=QUEUE, stdin=lines)


def rows(_quick: bool) -> list[Row]:
    contenders = [
        Contender("new_task --file", ours),
        Contender("prebuilt frames", rust_peer("frames"), is_bound=True),
        Contender("amiquip alone", rust_peer("publish-amiquip"), is_bound=True),
        Contender("lapin", rust_peer("publish")),
        Contender("pika", pika),
        Contender("php-amqplib", php, "confirms in batches of 1000"),
        Contender("celery", celery, "no confirms"),
        Contender("amqp-publish -l", amqp_tools, "no confirms"),
    ]
    goals = [
        Goal("tasks/s", ">=", 0.95, "prebuilt frames"),
        Goal("tasks/s", ">=", 0.95, "amiquip alone"),
        Goal("tasks/s", ">=", 1.2, "lapin"),
        Goal("CPU", "<=", 0.4, "lapin"),
    ]
    return [Row("bulk", "send many 16-byte tasks", "tasks/s", contenders, goals)]
