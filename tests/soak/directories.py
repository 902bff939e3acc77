"""Calls of one line with `--resume`, between which files change, a link moves on, and single inputs are run by hand.

Rule 12: a call with exit code 0 and no warning has skipped only what had succeeded in this directory. If all
calls go through the link, it has also repeated nothing that had finished. A call may report outdated inputs only
if a listed version has not finished. The following calls then have `--changed run`, until one has succeeded.

Some calls end with TERM to all their processes. limits.md promises that no input then counts as done if its handler
exits with 143, or if the run has noticed the signal in time. Otherwise an input whose handler has run may count as
done, and the rule excuses that input alone.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
from enum import Enum
from pathlib import Path

from broker import BIN
from runs import STUCK, Run

# Each version of a file has a content of its own. The handler exits at once, with the code in a file.
SCRIPT = """
read version < "$1"; read code < "$0/handler"
trap 'echo $version >> "$0/cut"; exit $code' TERM
echo $version >> "$0/started"
while sleep 0.05; [ -e "$0/hold" ]; do :; done
echo $version >> "$0/finished"
"""
CALLS = 12
WATCHDOG = "wq-watchdog"


class Stop(Enum):
    """How TERM reaches the processes of a call."""

    NOTICED = "the commands get it once the run has noticed it, and exit with 0"
    HONEST = "all get it at once, and the commands exit with 143"
    RACING = "all get it at once, and the commands exit with 0"


def family(pid):
    """The process and its descendants, in the order in which a scheduler finds them."""
    members = [pid]
    for children in Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            members += [member for child in children.read_text().split() for member in family(int(child))]
    return members


def terminate(pids: list[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)


def status_of(pid: int) -> dict[str, str]:
    """The fields of the process's status, or none if the process is gone."""
    with contextlib.suppress(OSError):
        fields = (line.partition(":") for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        return {name: value.strip() for name, _, value in fields}
    return {}


def watchdogs(pids: list[int], threads: str) -> list[int]:
    """Finds the watchdogs with this many threads. The second thread waits for a signal, reports it, and ends."""
    statuses = {pid: status_of(pid) for pid in pids}
    return [pid for pid in pids if (statuses[pid].get("Name"), statuses[pid].get("Threads")) == (WATCHDOG, threads)]


class CallsInDirectories(Run):
    def __init__(self, soak, site, number):
        super().__init__(soak, f"-directories{number}")
        self.environment |= {"AMQP_URL": site.url, "XDG_STATE_HOME": str(self.folder / "state")}
        self.link, self.directory, self.versions = self.folder / "latest", None, 0
        self.excused, self.finished = set(), set()
        self.decision = []
        self.keeps_to_link = self.random.random() < 0.5

    def write(self, name):
        self.versions += 1
        (self.directory / name).write_text(f"{self.versions}\n")

    def names(self):
        return sorted(path.name for path in self.directory.iterdir())

    def relink(self):
        names = self.names() if self.directory else ["a", "b", "c"]
        self.directory = self.folder / f"day{self.versions}"
        self.directory.mkdir()
        for name in names:
            self.write(name)
        self.link.unlink(missing_ok=True)
        self.link.symlink_to(self.directory.name)

    def add_files(self):
        for _ in range(self.random.randint(1, 4)):
            self.write(f"new{self.versions}")

    def remove_file(self):
        if len(self.names()) > 2:
            (self.directory / self.random.choice(self.names())).unlink()

    def replace_file(self):
        self.write(self.random.choice(self.names()))

    def run_by_hand(self):
        before = len(self.lines("finished"))
        code, errors = self.session([], [self.random.choice(self.names())], stop=None)
        if code or len(self.lines("finished")) != before + 1:
            self.wrong(f"a single input has not run once, with exit code {code}: {errors}")
        self.finished.update(self.lines("finished")[before:])

    def session(self, options, inputs, stop):
        """Returns the exit code and stderr."""
        (self.folder / "handler").write_text("143\n" if stop is Stop.HONEST else "0\n")
        if stop is Stop.NOTICED:
            (self.folder / "hold").touch()

        directory = self.link if self.keeps_to_link or self.random.random() < 0.8 else self.directory
        words = ["run", *self.options, "-j", "2", *options, "sh", "-c", SCRIPT, self.folder, ":::", *inputs]
        starts, environment = len(self.lines("started")), self.environment | {"PWD": str(directory)}
        with (self.folder / "errors").open("a") as errors:
            print(f"$ {' '.join(options + inputs)}: {stop}", file=errors, flush=True)
            before = len(self.lines("errors"))
            process = subprocess.Popen([BIN / "worker", *words], cwd=directory, env=environment, stderr=errors)

        deadline = time.monotonic() + STUCK
        while process.poll() is None and time.monotonic() < deadline:
            if stop and len(self.lines("started")) > starts:
                self.stop_all(process.pid, stop, before)
                stop = None
            time.sleep(0.005)

        process.kill()
        (self.folder / "hold").unlink(missing_ok=True)
        return process.wait(), "\n".join(self.lines("errors")[before:])

    def stop_all(self, run, stop, earlier_errors):
        self.figures.update({f"stops_{stop.name.lower()}": 1})
        if stop is not Stop.NOTICED:
            return terminate(family(run))

        def is_noticed():
            is_stopping = any("stopping" in line for line in self.lines("errors")[earlier_errors:])
            return is_stopping and watchdogs(family(run), threads="1")

        self.soak.holds_within(STUCK, lambda: watchdogs(family(run), threads="2"))
        first = [run, *watchdogs(family(run), threads="2")]
        terminate(first)
        if not self.soak.holds_within(STUCK, is_noticed):
            self.wrong("the run or its watchdog has not noticed TERM")

        terminate([pid for pid in family(run) if pid not in first])
        (self.folder / "hold").unlink()

    def call_and_check(self, stop):
        listed = {(self.directory / name).read_text().strip() for name in self.names()}
        starts, ends, cuts = (len(self.lines(name)) for name in ("started", "finished", "cut"))
        code, errors = self.session(["--resume", *self.decision], self.names(), stop)
        doubtful = self.lines("cut")[cuts:] if stop is Stop.RACING else []
        self.excused.update(doubtful)

        # No warning excuses this.
        summary = re.search(r"(?m)^job \S+: (\d+) done\b", errors)
        if code == 0 and not summary:
            self.wrong(f"it has printed no summary: {errors[-600:]}")
        if summary and int(summary[1]) > len({*self.lines("finished")[ends:], *doubtful}):
            self.wrong(f"an input that was cut short counts as done ({stop}): {errors[-600:]}")

        started, succeeded = set(self.lines("started")[starts:]), set(self.lines("finished"))
        if re.search(r"(?m)^error: \d+ inputs? (is|are) outdated", errors):
            if code == 0 or self.decision or (self.keeps_to_link and listed <= self.finished):
                self.wrong(f"it has wrongly reported outdated inputs, with exit code {code}: {errors[-600:]}")
            self.decision = ["--changed", "run"]
            self.figures.update(outdated_calls=1)
        elif code == 0 and "warning:" not in errors:
            if skipped := listed - succeeded - self.excused:
                self.wrong(f"these versions were skipped without a warning: {sorted(skipped)[:3]}")
            if self.keeps_to_link and (repeated := started & self.finished):
                self.wrong(f"these versions were repeated without a warning: {sorted(repeated)[:3]}")
            self.figures.update(silent_calls=1)
        elif code and not stop:
            self.wrong(f"it has ended with {code}: {errors[-600:]}")
        # After a signal, even a command that has reached its end may count as cut short.
        self.finished -= started
        if code == 0:
            self.finished.update(self.lines("finished")[ends:])
            self.decision = []

    def run(self):
        self.relink()
        changes = [self.add_files, self.remove_file, self.replace_file, self.run_by_hand, self.relink]
        for _ in range(CALLS):
            [stop] = self.random.choices([None, *Stop], [7, 1, 1, 1])
            self.call_and_check(stop)
            if self.is_wrong:
                return self.figures
            # A file that changes within the same tick of the kernel's clock keeps its modification time.
            time.sleep(0.02)
            for change in self.random.choices(changes, [4, 2, 1, 3, 1], k=self.random.randint(0, 2)):
                change()
        subprocess.run(
            [BIN / "worker", "jobs", "--delete-older-than", "0", "--yes"], env=self.environment, capture_output=True
        )
        shutil.rmtree(self.folder)
        return self.figures
