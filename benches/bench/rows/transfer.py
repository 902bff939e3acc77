"""Files that travel to two hosts, are copied there, and come back: `--transfer` against GNU parallel's `--trc`."""

from __future__ import annotations

import filecmp
import os
import re
import shlex
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from ..lab import Lab
from ..measure import Failed, Process, Sample
from ..row import Contender, Goal, Row
from .ssh import HOSTS, QUEUE, TIMEOUT, hosts, shell

KB, MB, GB = 10**3, 10**6, 10**9
# The round-trip time to distant hosts, in seconds.
FAR = 0.03
OURS = "worker run --transfer"
PARALLEL = "parallel --controlmaster --trc"
GROWTH = "MB more"
POLL_INTERVAL = 0.02

# Makes the shell line that copies each of the named files to NAME.out, on the hosts.
Line = Callable[[Lab, list[str]], str]


@dataclass
class Files:
    count: int
    size: int  # bytes

    def __str__(self) -> str:
        units = [(GB, "GB"), (MB, "MB"), (KB, "kB")]
        return next(f"{self.size // unit} {name}" for unit, name in units if self.size >= unit)

    @property
    def names(self) -> list[str]:
        return [f"file{number}" for number in range(self.count)]


@contextmanager
def inputs(lab: Lab, files: Files) -> Iterator[Path]:
    """Yields a directory with the files, and then verifies their copies. It is not in /tmp, which may be in memory."""
    with tempfile.TemporaryDirectory(dir=lab.scratch) as name:
        directory = Path(name)
        for file in files.names:
            with (directory / file).open("wb") as content:
                for offset in range(0, files.size, 100 * MB):
                    content.write(os.urandom(min(100 * MB, files.size - offset)))
        os.sync()

        yield directory

        for file in files.names:
            original, copy = directory / file, directory / f"{file}.out"
            if original.stat().st_size != files.size or not filecmp.cmp(original, copy, shallow=False):
                raise Failed(f"{copy.name} is not a copy of the input")


def start(lab: Lab, home: Path, directory: Path, line: str) -> Process:
    return Process(lab, shell(home, f"cd {shlex.quote(str(directory))} || exit; {line}"), queue=QUEUE)


def worker(lab: Lab, names: list[str]) -> str:
    options = ["-S", HOSTS, "-j", "2", "--transfer", "--output", "{}.out"]
    return shlex.join([lab.ours("worker"), "run", *options, "cp", "{}", "{out}", ":::", *names])


def parallel(lab: Lab, names: list[str]) -> str:
    lab.tool("rsync")
    # `...` is a new directory for each input. In a shared directory, parallel's cleanup would delete the inputs.
    options = ["-S", HOSTS, "-j", "2", "--controlmaster", "--workdir", "...", "--trc", "{}.out"]
    return shlex.join([lab.tool("parallel"), *options, "cp", "{}", "{}.out", ":::", *names])


def tar(_lab: Lab, names: list[str]) -> str:
    """One session for each host, with half of the files."""
    sessions = []
    for number, host in enumerate(HOSTS.split(",")):
        copy = 'for file in *; do cp "$file" "$file.out"; done'
        remote = f"mkdir ~/{host} && cd ~/{host} && tar xf - && {copy} && tar cf - *.out"
        sessions.append(f"tar cf - {shlex.join(names[number::2])} | ssh {host} {shlex.quote(remote)} | tar xf - &")
    return " ".join([*sessions, "wait"])


def timed(line: Line, files: Files, round_trip: float) -> Callable[[Lab], Sample]:
    def contender(lab: Lab) -> Sample:
        with inputs(lab, files) as directory, hosts(lab, round_trip) as home:
            process = start(lab, home, directory, line(lab, files.names))
            # The CPU time and the memory would leave out the hosts.
            seconds = process.finish(files.count, timeout=TIMEOUT).seconds
        return Sample(files.count, seconds, extra={"MB/s": files.count * files.size / MB / seconds})

    return contender


def peaks_below(directory: Path) -> Iterator[int]:
    """The peak memory in KiB of each running process whose program is below `directory`."""
    for process in Path("/proc").glob("[0-9]*"):
        # The process may have exited, or belong to another user.
        with suppress(OSError):
            if (process / "exe").readlink().is_relative_to(directory):
                yield from map(int, re.findall(r"VmHWM:\s*(\d+)", (process / "status").read_text()))


def peak_memory(lab: Lab, files: Files) -> int:
    """The peak of our largest process in KiB. Those on the hosts are children of sshd, so they are polled."""
    with inputs(lab, files) as directory, hosts(lab) as home:
        process = start(lab, home, directory, worker(lab, files.names))
        deadline = time.monotonic() + TIMEOUT
        on_hosts = 0
        try:
            while process.process.poll() is None and time.monotonic() < deadline:
                on_hosts = max([on_hosts, *peaks_below(home.resolve())])
                time.sleep(POLL_INTERVAL)
            here = process.finish(files.count, timeout=0).peak_kib or 0
        finally:
            process.end()

    if not on_hosts:
        raise Failed("no worker was seen on a host")
    return max(here, on_hosts)


def memory_row(large: Files) -> Row:
    small = Files(1, 2 * KB)

    def contender(lab: Lab) -> Sample:
        before, after = peak_memory(lab, small), peak_memory(lab, large)
        return Sample(1, 0, peak_kib=after, extra={GROWTH: round((after - before) * 1024 / MB, 1)})

    title = f"peak memory of our largest process with a file of {large}, against {small}"
    return Row("transfer-memory", title, GROWTH, [Contender(OURS, contender)], [Goal(GROWTH, "<=", 30)], rounds=1)


def speed_row(key: str, files: Files, round_trip: float, target: float) -> Row:
    is_large = files.size >= MB
    metric = "MB/s" if is_large else "tasks/s"
    contenders = [
        Contender(OURS, timed(worker, files, round_trip)),
        Contender(PARALLEL, timed(parallel, files, round_trip), lacks="no broker; accepts half a file"),
    ]
    if is_large:
        contenders.append(Contender("tar through ssh", timed(tar, files, round_trip), is_bound=True))

    distance = f", {round_trip * 1000:g} ms away" if round_trip else ""
    title = f"{files.count} files of {files} to two hosts and back{distance}"
    # At a distance, the waiting takes long and varies little.
    return Row(key, title, metric, contenders, [Goal(metric, ">=", target, PARALLEL)], rounds=1 if round_trip else None)


def rows(quick: bool) -> list[Row]:
    small = Files(10 if quick else 200, 10 * KB)
    large = Files(6, 2 * MB if quick else 100 * MB)
    return [
        speed_row("transfer-small", small, round_trip=0, target=10),
        speed_row("transfer-small-far", small, round_trip=FAR, target=6),
        speed_row("transfer-large", large, round_trip=0, target=1),
        speed_row("transfer-large-far", large, round_trip=FAR, target=0.95),
        memory_row(Files(1, 50 * MB if quick else 1 * GB)),
    ]
