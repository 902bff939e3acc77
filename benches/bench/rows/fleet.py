"""Observing and steering many workers, and what being observed costs a worker."""

from __future__ import annotations

import json
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..lab import Lab
from ..measure import Failed, Sample, run
from ..row import Contender, Goal, Row

QUEUE = "bench-fleet"
STARTUP_TIMEOUT = 120
TEN_MB_IN_MIB = 9.5


@contextmanager
def background(lab: Lab, count: int, *words: str) -> Iterator[list[subprocess.Popen[bytes]]]:
    """Runs `count` processes of `worker` for the duration of the block."""
    command = [lab.ours("worker"), *words]
    environment = lab.environment(QUEUE)
    processes = []
    try:
        for _ in range(count):
            process = subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            processes.append(process)
        yield processes
        if any(process.poll() is not None for process in processes):
            raise Failed(f"worker {' '.join(words)} exited early")
    finally:
        for process in processes:
            process.terminate()
        for process in processes:
            process.wait()


def administer(lab: Lab, *words: str) -> str:
    """Runs a subcommand and returns its JSON events."""
    command = [lab.ours("worker"), *words, "--log-format", "json"]
    result = subprocess.run(command, env=lab.environment(QUEUE), capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise Failed(f"worker {words[0]}: {result.stderr[-500:]}")
    return result.stdout


def await_state(lab: Lab, count: int, state: str) -> None:
    """Repeats `worker status` until it shows `count` workers in `state`."""
    deadline = time.monotonic() + STARTUP_TIMEOUT
    while time.monotonic() < deadline:
        workers: list[dict[str, Any]] = json.loads(administer(lab, "status"))["workers"]
        if sum(worker["state"] == state for worker in workers) == count:
            return
    raise Failed(f"not all of {count} workers became {state}")


@contextmanager
def fleet(lab: Lab, count: int, command: Sequence[str] = ("true",)) -> Iterator[list[subprocess.Popen[bytes]]]:
    """Idle workers on a queue that has never been paused."""
    lab.empty(QUEUE)
    administer(lab, "delete", "--yes")
    lab.empty(QUEUE)
    with background(lab, count, "--", *command) as workers:
        await_state(lab, count, "active")
        yield workers


def peak_kib(pid: int) -> int | None:
    """The peak resident memory of a running process, on Linux."""
    status = Path(f"/proc/{pid}/status")
    return int(status.read_text().split("VmHWM:")[1].split()[0]) if status.exists() else None


def status_of(count: int) -> Callable[[Lab], Sample]:
    """The time for one complete status, and the memory of the largest worker."""

    def contender(lab: Lab) -> Sample:
        with fleet(lab, count) as workers:
            started = time.monotonic()
            await_state(lab, count, "active")
            sample = Sample(1, time.monotonic() - started)
            peaks = [peak for worker in workers if (peak := peak_kib(worker.pid))]
            return replace(sample, peak_kib=max(peaks, default=None))

    return contender


def pause_of(count: int) -> Callable[[Lab], Sample]:
    """The time from starting `worker pause` until the broker counts no consumer on the queue."""

    def contender(lab: Lab) -> Sample:
        with fleet(lab, count):
            channel = lab.channel()
            started = time.monotonic()
            with subprocess.Popen([lab.ours("worker"), "pause", "--quiet"], env=lab.environment(QUEUE)):
                while channel.queue_declare(QUEUE, passive=True).method.consumer_count:
                    if time.monotonic() > started + STARTUP_TIMEOUT:
                        raise Failed("the pause did not reach all workers")
                    time.sleep(0.01)
                seconds = time.monotonic() - started
            channel.close()
            await_state(lab, count, "paused")
        administer(lab, "delete", "--yes")
        return Sample(1, seconds)

    return contender


def last_start_after_pause(count: int) -> Callable[[Lab], Sample]:
    """The time from starting `worker pause` until the last task that any of the busy workers starts."""
    # Run times of 1 to 5 seconds spread the starts evenly.
    seconds = [f"{1 + number * 37 % 400 / 100:.2f}" for number in range(count * 20)]

    def contender(lab: Lab) -> Sample:
        with (
            tempfile.NamedTemporaryFile() as marker,
            fleet(lab, count, ["sh", "-c", 'echo >"$0"; exec sleep "$1"', marker.name, "{}"]),
        ):
            send = [lab.ours("new_task"), "--quiet", "--each", *seconds]
            subprocess.run(send, env=lab.environment(QUEUE), check=True)
            time.sleep(4)
            started = time.time()
            administer(lab, "pause")
            await_state(lab, count, "paused")
            last_start = Path(marker.name).stat().st_mtime
        administer(lab, "delete", "--yes")
        return Sample(1, max(last_start - started, 0.001))

    return contender


def working(watchers: int, count: int, words: list[str]) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        tasks = lab.size(count, count // 4)
        lab.fill(QUEUE, tasks)
        with background(lab, watchers, "status", "--watch"):
            return run(lab, [lab.ours("worker"), "-j", "2", "--exit-when-empty", *words], tasks, queue=QUEUE)

    return contender


def watched_row(key: str, title: str, count: int, words: list[str]) -> Row:
    watched = Contender("worker, under status --watch", working(1, count, words))
    alone = Contender("worker, not watched", working(0, count, words))
    goals = [Goal("tasks/s", ">=", 0.97, alone.name), Goal("MiB", "<=", TEN_MB_IN_MIB)]
    return Row(key, title, "tasks/s", [watched, alone], goals)


def rows(quick: bool) -> list[Row]:
    count = 10 if quick else 300
    within_a_second = Goal("s", "<=", 1.0)
    return [
        Row(
            "status",
            f"show the status of {count} workers",
            "s",
            [Contender("worker status", status_of(count))],
            [within_a_second, Goal("MiB", "<=", TEN_MB_IN_MIB)],
            rounds=2,
            note="The memory is that of the largest worker.",
        ),
        Row(
            "pause",
            f"pause {count} workers",
            "s",
            [
                Contender("worker pause, until the last start", last_start_after_pause(count)),
                Contender("worker pause, until no consumer is left", pause_of(count)),
            ],
            [within_a_second],
            rounds=2,
            note="This is a queue's first pause, for which every worker opens a connection to the new stream.",
        ),
        watched_row("true-2-watched", "run a command per task, 2 slots, watched", 8_000, ["--", "true"]),
        watched_row("lines-watched", "feed a persistent command, 2 slots, watched", 100_000, ["--lines", "--", "cat"]),
    ]
