"""What a failed soak prints. In CI its files are gone afterwards, so the output must suffice to find the cause.

The most telling parts come last, because a long output may be cut.
"""

import re
from pathlib import Path

LAST_LINES = 25
BROKER_LINES = 60
WIDTH = 300

# The files of so many failed jobs are printed, and so many files of each.
MAX_JOBS = 4
MAX_FILES = 20

# The directories of the soak that are no jobs.
SHARED = {"brokers", "private", "ssh", "state"}

# The first line of a report in RabbitMQ's log. Erlang's process dumps follow with further indentation.
REPORT = re.compile(r"\[(warning|error|critical)\] <[\d.]+> {1,2}\S")
# Our commands look for missing queues all the time, and are killed on purpose.
ROUTINE = re.compile("Channel error on|channel exception not_found|closing AMQP connection|client unexpectedly closed")


def lines_of(path: Path) -> list[str]:
    try:
        return path.read_text(errors="replace").splitlines()
    except OSError as error:
        return [f"cannot be read: {error}"]


def show(title: str, lines: list[str], count: int) -> None:
    if lines:
        print(f"--- {title} (the last {min(count, len(lines))} of {len(lines)} lines)")
        print("\n".join(line[:WIDTH] for line in lines[-count:]), flush=True)


def print_brokers(folder: Path) -> None:
    """For each node, the problems of all its starts, and how its output and its log end."""
    for node in sorted(folder.glob("brokers/*/[0-9]")):
        title = node.relative_to(folder)
        log = [line for name in ("log.old", "log") if (node / name).exists() for line in lines_of(node / name)]
        problems = [line for line in log if REPORT.search(line) and not ROUTINE.search(line)]
        show(f"{title}: warnings and errors", problems, BROKER_LINES)
        show(f"{title}: log", log, LAST_LINES)
        show(f"{title}: output", lines_of(node / "out"), LAST_LINES)

    for log in sorted(folder.glob("*/**/work-queue/broker/*/**/*.log")):
        show(str(log.relative_to(folder)), lines_of(log), LAST_LINES)


def is_text(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        start = file.read(4096)
    return bool(start) and b"\0" not in start


def print_job(job: Path) -> None:
    """The end of each text file. The files with the stderr of processes are chosen first, and printed last."""
    files = sorted(filter(is_text, job.iterdir()))
    files.sort(key=lambda file: file.suffix == ".log" or file.name in ("errors", "joined"))
    for file in files[-MAX_FILES:]:
        show(f"{job.name}/{file.name}", lines_of(file), LAST_LINES)


def print_all(folder: Path, wrongs: list[str]) -> None:
    """A job that has passed has removed its directory, so the jobs that are left have failed or were running."""
    print_brokers(folder)

    def is_named(path: Path) -> bool:
        return any(re.search(rf"\b{re.escape(path.stem)}\b", wrong) for wrong in wrongs)

    for log in sorted(sorted(folder.glob("*.log")), key=is_named):
        if log.name != "diary.log":  # it was printed as it grew
            show(log.name, lines_of(log), BROKER_LINES)

    jobs = sorted(path for path in folder.iterdir() if path.is_dir() and path.name not in SHARED)
    for job in sorted(jobs, key=is_named)[-MAX_JOBS:]:
        print_job(job)

    print("--- what was wrong", *wrongs, sep="\n", flush=True)
