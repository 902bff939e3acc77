"""Runs a program and measures its time, CPU and memory."""

from __future__ import annotations

import json
import os
import signal
import statistics
import subprocess
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Any

from .lab import Lab

Stream = int | IO[Any]


@dataclass
class Sample:
    """One contender in one round."""

    tasks: int
    seconds: float  # all tasks together, wall time
    cpu: float | None = None  # seconds of the client and of what it ran, not of the broker
    peak_kib: int | None = None
    extra: dict[str, float] | None = None  # metrics specific to the row

    @property
    def rate(self) -> float:
        return self.tasks / self.seconds

    @property
    def milliseconds(self) -> float:
        return self.seconds / self.tasks * 1e3

    @property
    def cpu_us(self) -> float | None:
        return None if self.cpu is None else self.cpu / self.tasks * 1e6


class Failed(Exception):
    """A contender failed or timed out."""


class Process:
    """A running program under measurement."""

    def __init__(
        self,
        lab: Lab,
        command: list[str],
        *,
        queue: str,
        repeat: int = 1,
        url: str | None = None,
        stdin: Stream = subprocess.DEVNULL,
        stdout: Stream = subprocess.DEVNULL,
    ) -> None:
        self.command = command
        self.directory = tempfile.TemporaryDirectory(dir=lab.scratch)
        self.figures = Path(self.directory.name) / "figures.json"
        self.errors = Path(self.directory.name) / "stderr"
        with self.errors.open("w") as errors:
            self.process = subprocess.Popen(
                [lab.peers(), "measure", "--repeat", str(repeat), "--output", str(self.figures), "--", *command],
                env=lab.environment(queue, url),
                stdin=stdin,
                stdout=stdout,
                stderr=errors,
                start_new_session=True,
            )

    def finish(
        self, tasks: int, *, seconds: float | None = None, codes: tuple[int, ...] = (0,), timeout: float = 60
    ) -> Sample:
        """Waits for the program to exit. `seconds` overrides the measured wall time."""
        try:
            self.process.wait(timeout)
            if self.process.returncode != 0 or not self.figures.exists():
                raise Failed(f"{self.command[0]}: {self.errors.read_text()[-500:]}")
            figures = json.loads(self.figures.read_text())
            if set(figures["codes"]) - set(codes):
                raise Failed(
                    f"{' '.join(self.command[:6])}: exit codes {set(figures['codes'])}: "
                    f"{self.errors.read_text()[-500:]}"
                )
            # Use the median of repeated runs, because the broker pauses now and then.
            walls = statistics.median(figures["walls"]) * len(figures["walls"])
            return Sample(tasks, seconds or walls, figures["user"] + figures["system"], figures["peak_kib"])
        except subprocess.TimeoutExpired as expired:
            raise Failed(f"{self.command[0]} timed out") from expired
        finally:
            self.end()

    def end(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self.directory.cleanup()


def run(lab: Lab, command: list[str], tasks: int, **options: Any) -> Sample:
    """Runs a program to completion."""
    codes = options.pop("codes", (0,))
    return Process(lab, command, **options).finish(tasks, codes=codes)


def run_self_timed(lab: Lab, script: str, *arguments: str, queue: str) -> Sample:
    """Runs a Python peer that prints its own task count and seconds, which exclude the interpreter's startup."""
    command = [lab.python(), lab.script("benches/peers/scripts", script), *arguments]
    with tempfile.TemporaryFile("w+") as stdout:
        sample = run(lab, command, 0, queue=queue, stdout=stdout)
        stdout.seek(0)
        tasks, seconds = stdout.read().splitlines()[-1].split()
    return replace(sample, tasks=int(tasks), seconds=float(seconds))
