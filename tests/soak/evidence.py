"""What a failed soak prints. In CI its files are gone afterwards, so the output must suffice to find the cause."""

import re

LAST_LINES = 25
BROKER_LINES = 60
WIDTH = 300

# The files of so many failed jobs are printed, and so many files of each.
MAX_JOBS = 4
MAX_FILES = 20

# The first line of a report in RabbitMQ's log. Erlang's process dumps follow with further indentation.
REPORT = re.compile(r"\[(warning|error|critical)\] <[\d.]+> {1,2}\S")
# Our commands look for missing queues all the time, and are killed on purpose.
ROUTINE = re.compile("Channel error on|channel exception not_found|closing AMQP connection|client unexpectedly closed")


def lines_of(path):
    try:
        return path.read_text(errors="replace").splitlines()
    except OSError as error:
        return [f"cannot be read: {error}"]


def show(title, lines, count):
    if lines:
        print(f"--- {title} (the last {min(count, len(lines))} of {len(lines)} lines)")
        print("\n".join(line[:WIDTH] for line in lines[-count:]), flush=True)


def print_broker(directory):
    """For each node, the problems of all its starts, and how its output and its log end."""
    for node in sorted(directory.glob("[0-9]")):
        log = [line for name in ("log.old", "log") if (node / name).exists() for line in lines_of(node / name)]
        problems = [line for line in log if REPORT.search(line) and not ROUTINE.search(line)]
        show(f"node {node.name}: warnings and errors", problems, BROKER_LINES)
        show(f"node {node.name}: log", log, LAST_LINES)
        show(f"node {node.name}: output", lines_of(node / "out"), LAST_LINES)


def print_jobs(folder, wrongs):
    """The end of each log of the jobs that are left, first of those that a violation names. Others were removed."""
    jobs = sorted(path for path in folder.iterdir() if path.is_dir())
    jobs.sort(key=lambda job: not any(re.search(rf"\b{re.escape(job.name)}\b", wrong) for wrong in wrongs))
    for job in jobs[:MAX_JOBS]:
        for log in sorted(job.glob("*.log"))[:MAX_FILES]:
            show(f"{job.name}/{log.name}", lines_of(log), LAST_LINES)
    for log in sorted(folder.glob("*.log")):
        if log.name != "diary.log":  # it was printed as it grew
            show(log.name, lines_of(log), BROKER_LINES)
