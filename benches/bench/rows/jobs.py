"""Whole jobs in ordinary circumstances: by how many seconds each exceeds its ideal time.

The tasks only sleep. The ideal is their sum divided by the slots, plus any waiting that the user asked for. Our time
runs from the start of the sender to the exit of the last worker.
"""

from __future__ import annotations

import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from ..delay import DelayProxy
from ..lab import Lab
from ..measure import Failed, Sample
from ..row import Contender, Goal, Row

QUEUE = "bench-job"
METRIC = "s over"
SLOTS = 4
TIMEOUT = 120
# The default retries of a bad task wait for 1 + 2 + 4 s.
BACKOFF = 7
# A task is the time to sleep, or `bad`. `flaky` fails once.
SCRIPT = 'case $1 in bad) exit 1 ;; flaky) ! mkdir once 2>/dev/null ;; *) sleep "$1" && echo >> done ;; esac'
COMMAND = ["sh", "-c", SCRIPT, "sh"]


@dataclass
class Job:
    key: str
    title: str
    tasks: list[str]
    ideal: float
    round_trips_ms: tuple[int, ...] = (0,)  # of each worker
    slack: float = 5  # the seconds that are allowed over the ideal, besides 40 round trips
    pause: int = 0  # for how many seconds the input stalls, before the last slots' tasks
    options: tuple[str, ...] = ()
    ends_with_last_success: bool = False
    disturb: Callable[[Lab, list[DelayProxy]], None] | None = None

    @property
    def good_tasks(self) -> int:
        return sum(task not in ("bad", "flaky") for task in self.tasks)

    def input_line(self) -> str:
        first, rest = " ".join(self.tasks[:-SLOTS]), " ".join(self.tasks[-SLOTS:])
        return f"{{ for task in {first}; do echo $task; done; sleep {self.pause}; printf '%s\\n' {rest}; }}"


def cut_link(_lab: Lab, links: list[DelayProxy]) -> None:
    time.sleep(7)
    links[-1].interrupt(3)


def restart_broker(lab: Lab, _links: list[DelayProxy]) -> None:
    time.sleep(12)
    for verb in ("stop_app", "start_app"):
        lab.control_broker(verb)


def sleeps(count: int) -> list[str]:
    return ["0.5"] * count


JOBS = [
    Job("one", "a job on one worker", sleeps(48), 6),
    Job("eight", "a job on eight workers", sleeps(8 * 48), 6, (0,) * 8),
    Job("60ms", "a job on one worker, 60 ms from the broker", sleeps(48), 6, (60,)),
    Job("150ms", "a job on three workers, 150 ms from the broker", sleeps(3 * 48), 6, (150,) * 3),
    Job("mixed", "a job on two workers, one of them 300 ms away", sleeps(2 * 48), 6, (0, 300)),
    Job("slow-sender", "a job whose input stalls for 12 s", sleeps(12), 12.5, pause=12),
    Job("link", "a job in which a worker loses its link for 3 s", ["flaky", "18"], 18, (0, 0), 10, disturb=cut_link),
    Job("restart", "a job during which the broker restarts", ["flaky", "30"], 30, slack=10, disturb=restart_broker),
    Job("bad", "a job with a tenth of bad inputs", (sleeps(9) + ["bad"]) * 16, 6 + BACKOFF, (0,) * 3, 10),
    Job(
        "bad-series",
        "the good tasks around 100 bad ones, with `--circuit-breaker 10m`",
        sleeps(24) + ["bad"] * 100 + sleeps(48),
        9,
        slack=30,
        options=("--circuit-breaker", "10m"),
        ends_with_last_success=True,
    ),
]


@contextmanager
def running(command: list[str], directory: str, environment: dict[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    quiet = subprocess.DEVNULL
    with subprocess.Popen(command, cwd=directory, env=environment, stdin=quiet, stdout=quiet, stderr=quiet) as process:
        try:
            yield process
        finally:
            process.kill()


def done_in(directory: str) -> int:
    done = Path(directory, "done")
    return done.stat().st_size if done.exists() else 0


def sample(job: Job, directory: str, seconds: float, ideal: float) -> Sample:
    if done_in(directory) < job.good_tasks:
        raise Failed(f"only {done_in(directory)} of {job.good_tasks} good tasks have run")
    return Sample(len(job.tasks), seconds, extra={METRIC: seconds - ideal})


def ours(job: Job, lab: Lab) -> Sample:
    lab.need_option("worker", "--until-done")
    environment = lab.environment(QUEUE) | {"TASK_HISTORY": "1"}
    delete = [lab.ours("worker"), "delete", "--yes"]
    subprocess.run(delete, env=environment, capture_output=True, check=False)
    lab.empty(QUEUE)
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        links = [stack.enter_context(DelayProxy(lab.url, ms / 2000)) for ms in job.round_trips_ms]
        started = time.monotonic()
        sending = ["sh", "-c", f"{job.input_line()} | {shlex.quote(lab.ours('new_task'))} --file -"]
        processes = [stack.enter_context(running(sending, directory, environment))]
        if not job.pause:
            processes[0].wait(TIMEOUT)
        for link, ms in zip(links, job.round_trips_ms, strict=True):
            url = link.url if ms or job.disturb is cut_link else lab.url
            options = ["--url", url, "-j", str(SLOTS), "--until-done", *job.options]
            worker = [lab.ours("worker"), *options, "--", *COMMAND, "{}"]
            processes.append(stack.enter_context(running(worker, directory, environment)))
        if job.disturb:
            job.disturb(lab, links)
        if job.ends_with_last_success:
            while done_in(directory) < job.good_tasks and time.monotonic() < started + TIMEOUT:
                time.sleep(0.02)
        elif codes := {process.wait(TIMEOUT) for process in processes} - {0, int("bad" in job.tasks)}:
            raise Failed(f"exit codes {codes}")
        return sample(job, directory, time.monotonic() - started, job.ideal)


def xargs(job: Job, lab: Lab) -> Sample:
    slots = SLOTS * len(job.round_trips_ms)
    line = f"{job.input_line()} | {shlex.join([lab.tool('xargs'), '-P', str(slots), '-n', '1', *COMMAND])}"
    with tempfile.TemporaryDirectory() as directory:
        started = time.monotonic()
        with running(["sh", "-c", line], directory, lab.environment(QUEUE)) as process:
            process.wait(TIMEOUT)
        has_retries = "bad" in job.tasks and not job.ends_with_last_success
        return sample(job, directory, time.monotonic() - started, job.ideal - BACKOFF * has_retries)


def row(job: Job) -> Row:
    contenders = [
        Contender("worker --until-done", lambda lab: ours(job, lab)),
        Contender("xargs -P", lambda lab: xargs(job, lab), lacks="one machine; no retries"),
    ]
    allowed = job.slack + 40 * max(job.round_trips_ms) / 1000
    title = f"{job.title}, ideally {job.ideal:g} s"
    return Row(f"job-{job.key}", title, METRIC, contenders, [Goal(METRIC, "<=", allowed)])


def rows(quick: bool) -> list[Row]:
    return [row(job) for job in (JOBS[:1] if quick else JOBS)]
