"""A whole job in one command: `worker run` against GNU parallel."""

from __future__ import annotations

import os
import shlex
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from ..lab import Lab
from ..measure import Failed, Process, Sample
from ..row import Contender, Goal, Row

SLOTS = 4
TIMEOUT = 300

# The seconds that the three default retries wait in all.
BACKOFF = 7

# The length of a long list, and with --quick.
MANY, FEW = 1_000_000, 50_000
PER_INPUT = "bytes per input"

# The number of small files to copy, and with --quick.
FILES, FEW_FILES = 2000, 200

# Like the other contenders, make reads the names from stdin.
MAKEFILE = "all: $(addprefix out/,$(shell cat))\nout/%: in/%\n\tcp $< $@\n"

Workload = tuple[Callable[[Lab], int], str]


def job(lab: Lab, count: int, line: str) -> Sample:
    # The CPU time and the memory would leave out a private broker.
    process = Process(lab, ["sh", "-c", f"seq {count} | {line}"], queue="bench-run")
    return Sample(count, process.finish(count, timeout=TIMEOUT).seconds)


def ours(workload: Workload, is_cold: bool) -> Contender:
    """With `is_cold`, the job starts a private broker, which has run before."""
    size, command = workload

    def contender(lab: Lab) -> Sample:
        with tempfile.TemporaryDirectory() as state:
            worker = ["env", *["-u", "AMQP_URL"] * is_cold, f"XDG_STATE_HOME={state}", lab.ours("worker")]
            line = f"{shlex.join(worker)} run -j {SLOTS} {command}"
            if not is_cold:
                return job(lab, size(lab), line)
            try:
                for words in (["broker"], ["broker", "stop"]):
                    subprocess.run([*worker, *words], check=True, capture_output=True)
                return job(lab, size(lab), line)
            finally:
                subprocess.run([*worker, "broker", "stop"], check=True, capture_output=True)

    name = "worker run, starting its broker" if is_cold else "worker run"
    return Contender(name, contender, is_always_compared=is_cold)


def failing(lab: Lab) -> Sample:
    with tempfile.TemporaryDirectory() as state:
        worker = shlex.join(["env", f"XDG_STATE_HOME={state}", lab.ours("worker")])
        return job(lab, 1, f"{{ {worker} run --retries 3 false; [ $? = 1 ]; }}")


def long_list(lab: Lab) -> Path:
    path = lab.scratch / f"list-{lab.size(MANY, FEW)}"
    if not path.exists():
        path.write_text("".join(f"videos/{number}.mov\n" for number in range(lab.size(MANY, FEW))))
    return path


def nothing_left() -> Contender:
    """The first round runs the job, in a directory that is removed at the exit."""
    state: list[tempfile.TemporaryDirectory[str]] = []

    def contender(lab: Lab) -> Sample:
        state.append(state[0] if state else tempfile.TemporaryDirectory())
        line = ["env", f"XDG_STATE_HOME={state[0].name}", lab.ours("worker"), "run", "--lines", "--resume", "cat"]
        line += ["::::", str(long_list(lab))]
        count = lab.size(MANY, FEW)
        if len(state) == 1:
            Process(lab, line, queue="bench-run").finish(count, timeout=TIMEOUT)
        sample = Process(lab, line, queue="bench-run").finish(count)
        sample.extra = {PER_INPUT: (sample.peak_kib or 0) * 1024 / count}
        return sample

    return Contender("worker run --resume", contender)


def sort_unique(lab: Lab) -> Sample:
    return Process(lab, [lab.tool("sort"), "-u", str(long_list(lab))], queue="bench-run").finish(lab.size(MANY, FEW))


def first_task(lab: Lab) -> Sample:
    """The private broker has run before, as on any morning but the first."""
    with tempfile.TemporaryDirectory() as state:
        worker = ["env", "-u", "AMQP_URL", f"XDG_STATE_HOME={state}", lab.ours("worker")]
        run = [*worker, "run", "date", ":::", "+%s.%N"]
        try:
            for line in (run, [*worker, "broker", "stop"]):
                subprocess.run(line, check=True, capture_output=True)
            started = time.time()
            return Sample(1, float(subprocess.run(run, check=True, capture_output=True).stdout) - started)
        finally:
            subprocess.run([*worker, "broker", "stop"], check=True, capture_output=True)


def parallel(workload: Workload) -> Contender:
    size, command = workload

    def contender(lab: Lab) -> Sample:
        return job(lab, size(lab), f"{shlex.quote(lab.tool('parallel'))} -j {SLOTS} {command}")

    return Contender("parallel", contender, lacks="no broker")


def bare_bash(workload: Workload) -> Contender:
    """Starts the shell that `worker run` uses for a line, and does nothing else."""
    size, command = workload

    def contender(lab: Lab) -> Sample:
        line = command.replace("{}", "$0")
        return job(lab, size(lab), f"{shlex.quote(lab.tool('xargs'))} -P {SLOTS} -n 1 bash -c {line}")

    return Contender("xargs with bash", contender, is_bound=True)


def copying(name: str, line: Callable[[Lab], str], is_second_call: bool, lacks: str = "") -> Contender:
    """`line` copies each `in/N` to `out/N`. The files are in the checkout, because /tmp may be in memory."""

    def contender(lab: Lab) -> Sample:
        count = lab.size(FILES, FEW_FILES)
        with tempfile.TemporaryDirectory(dir=lab.scratch) as directory:
            root = Path(directory)
            for folder in ("in", "out"):
                (root / folder).mkdir()
            for number in range(1, count + 1):
                (root / "in" / str(number)).write_text(f"{number}\n" * 200)
            (root / "Makefile").write_text(MAKEFILE)
            place = shlex.quote(directory)
            script = f"(cd {place} && XDG_STATE_HOME={place}/state {line(lab)})"
            if is_second_call:
                job(lab, count, script)
            os.sync()
            sample = job(lab, count, script)
            if len(list((root / "out").iterdir())) != count:
                raise Failed(f"{name} has not made exactly {count} files")
            return sample

    return Contender(name, contender, lacks=lacks)


def copiers(is_second_call: bool) -> list[Contender]:
    def worker(lab: Lab) -> str:
        return f"{shlex.quote(lab.ours('worker'))} run -j {SLOTS} --output out/{{}} cp in/{{}} {{out}}"

    def idiom(lab: Lab) -> str:
        return f"{shlex.quote(lab.tool('parallel'))} -j {SLOTS} '[ -e out/{{}} ] || cp in/{{}} out/{{}}'"

    def make(lab: Lab) -> str:
        return f"{shlex.quote(lab.tool('make'))} -rs -j {SLOTS}"

    return [
        copying("worker run --output", worker, is_second_call),
        copying("parallel", idiom, is_second_call, lacks="no broker; accepts half a file"),
        copying("make -j", make, is_second_call, lacks="no broker; accepts half a file after kill -9"),
    ]


def rows(quick: bool) -> list[Row]:
    # `sleep` adds up its arguments, and `0e7` is zero.
    naps: Workload = (lambda lab: lab.size(100, 20), "sleep 0.1 0e{}")
    empty: Workload = (lambda lab: lab.size(5000, 500), "true")
    piped: Workload = (lambda lab: lab.size(2000, 200), "'echo {} | cat > /dev/null'")
    lines: Workload = (lambda lab: lab.size(200_000, 20_000), "--lines cat")
    one: Workload = (lambda lab: 1, "echo")
    return [
        Row(
            "run-one",
            "a whole job of one `echo`",
            "s",
            [ours(one, is_cold=False), parallel(one)],
            [Goal("s", "<=", 0.667, peer="parallel")],
        ),
        Row(
            "run-failing",
            f"a whole job of one input that always fails, with {BACKOFF} s of backoff",
            "s",
            [Contender("worker run", failing)],
            [Goal("s", "<=", BACKOFF + 1.5)],
        ),
        Row(
            "run-sleep",
            f"a whole job of {20 if quick else 100} × `sleep 0.1`, {SLOTS} slots",
            "s",
            [ours(naps, is_cold=False), ours(naps, is_cold=True), parallel(naps)],
            [Goal("s", "<=", 1.0, peer="parallel")],
            note="The broker that `worker run` starts is the machine's own RabbitMQ, which may be another version.",
        ),
        Row(
            "run-true",
            f"a whole job of {500 if quick else 5000:,} × `true`, {SLOTS} slots",
            "tasks/s",
            [ours(empty, is_cold=False), parallel(empty)],
            [Goal("tasks/s", ">=", 5, peer="parallel")],
        ),
        Row(
            "run-pipe",
            f"a whole job of {200 if quick else 2000:,} × a line with a pipe, {SLOTS} slots",
            "tasks/s",
            [ours(piped, is_cold=False), parallel(piped), bare_bash(piped)],
            [Goal("tasks/s", ">=", 3, peer="parallel")],
            note="Ours starts bash for each line, which takes most of the time.",
        ),
        Row(
            "run-lines",
            f"a whole job of {20_000 if quick else 200_000:,} inputs for `--lines cat`, {SLOTS} slots",
            "tasks/s",
            [ours(lines, is_cold=False)],
        ),
        Row(
            "run-output",
            f"copy {FEW_FILES if quick else FILES:,} small files, {SLOTS} slots",
            "tasks/s",
            copiers(is_second_call=False),
            [Goal("tasks/s", ">=", 1.8, peer="parallel"), Goal("tasks/s", ">=", 0.7, peer="make -j")],
            note="Only ours syncs each file and its directory.",
        ),
        Row(
            "run-output-again",
            f"find {FEW_FILES if quick else FILES:,} copies up to date, {SLOTS} slots",
            "tasks/s",
            copiers(is_second_call=True),
            [Goal("tasks/s", ">=", 15, peer="parallel")],
        ),
        Row(
            "run-again",
            f"find nothing left in a list of {FEW if quick else MANY:,} inputs",
            "s",
            [nothing_left(), Contender("sort -u", sort_unique, is_bound=True)],
            [Goal("s", "<=", 5, peer="sort -u"), Goal(PER_INPUT, "<=", 64)],
        ),
        Row(
            "broker-start",
            "from a stopped private broker to the first task",
            "s",
            [Contender("worker run", first_task)],
        ),
    ]
