"""Whether a call gets slower with what earlier calls have left. Each contender has a private broker of its own."""

from __future__ import annotations

import os
import re
import resource
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from ..lab import Lab
from ..measure import Failed, Sample
from ..row import Contender, Goal, Row

# The calls of a sample that only warm the broker up, and those that count. Together they stay below the 20 jobs
# from which a run deletes an old job.
WARM_UP, CALLS = 5, 10
KEPT_JOBS = 20
TIMEOUT = 300

ECHO = ("run", "echo", ":::", "a")
FAILING = ("run", "--retries", "0", "false", ":::", "a")
CRON = ("run", "--resume", "--retries", "0", "false", ":::", "a")


class Home:
    """A state directory, which lasts for all rounds. Its broker runs only during a sample."""

    def __init__(self, lab: Lab) -> None:
        self.directory = tempfile.TemporaryDirectory()
        self.program = lab.ours("worker")
        self.environment = lab.environment("bench-age") | {"XDG_STATE_HOME": self.directory.name}
        del self.environment["AMQP_URL"]

    def worker(self, *words: str) -> str:
        """Runs `worker`, and returns its stderr."""
        done = subprocess.run(
            [self.program, *words],
            cwd=self.directory.name,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
        )
        if done.returncode != int("false" in words):
            raise Failed(f"worker {' '.join(words)}: exit code {done.returncode}: {done.stderr[-500:]}")
        return done.stderr

    @contextmanager
    def running(self) -> Iterator[None]:
        try:
            self.worker("broker")
            yield
        finally:
            self.worker("broker", "stop")

    def cpu_seconds(self) -> float:
        """The CPU time of the broker, and of all commands that have exited."""
        [pid_file] = Path(self.directory.name).glob("work-queue/broker/*/data/*.pid")
        fields = Path("/proc", pid_file.read_text().strip(), "stat").read_text().rpartition(")")[2].split()
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK") + commands.ru_utime + commands.ru_stime

    def sample(self, line: tuple[str, ...], keeps_jobs: bool) -> Sample:
        """Calls `line` repeatedly. Unless it `keeps_jobs`, the next sample finds none of these jobs."""
        messages = [self.worker(*line) for _ in range(WARM_UP)]
        cpu, times = self.cpu_seconds(), []
        for _ in range(CALLS):
            started = time.monotonic()
            messages.append(self.worker(*line))
            times.append(time.monotonic() - started)
        sample = Sample(CALLS, statistics.median(times) * CALLS, self.cpu_seconds() - cpu)
        if not keeps_jobs:
            for name in set(re.findall(r"^job (\S+): ", "".join(messages), re.MULTILINE)):
                self.worker("delete", "--yes", "--job", name)
        return sample


def after(earlier: list[tuple[str, ...]], line: tuple[str, ...], keeps_jobs: bool = False) -> Callable[[Lab], Sample]:
    """Measures `line` in a home in which the `earlier` lines have run once."""
    homes: list[Home] = []

    def contender(lab: Lab) -> Sample:
        if not homes:
            homes.append(Home(lab))
            with homes[0].running():
                for words in earlier:
                    homes[0].worker(*words)
        with homes[0].running():
            return homes[0].sample(line, keeps_jobs)

    return contender


def row(key: str, title: str, metric: str, bound: float, *runs: tuple[str, Callable[[Lab], Sample]]) -> Row:
    aged, fresh = (Contender(f"worker run, {name}", run) for name, run in runs)
    return Row(f"age-{key}", title, metric, [aged, fresh], [Goal(metric, "<=", bound, peer=fresh.name)])


def rows(quick: bool) -> list[Row]:
    leftovers, calls = (30, 50) if quick else (500, 1000)
    return [
        row(
            "finished",
            f"one `echo` after {KEPT_JOBS} finished jobs, against none",
            "ms",
            1.2,
            (f"after {KEPT_JOBS} jobs", after([ECHO] * KEPT_JOBS, ECHO, keeps_jobs=True)),
            ("after none", after([], ECHO)),
        ),
        row(
            "leftover",
            f"one `echo` beside {leftovers} leftover jobs, against none",
            "ms",
            1.5,
            (f"beside {leftovers} jobs", after([FAILING] * leftovers, ECHO)),
            ("beside none", after([], ECHO)),
        ),
        row(
            "cron",
            f"the {calls:,}th call of a line whose input always fails, against the 10th, with the broker's CPU time",
            "CPU",
            1.3,
            (f"call {calls:,}", after([CRON] * (calls - CALLS), CRON, keeps_jobs=True)),
            ("call 10", after([], CRON)),
        ),
    ]
