"""The kinds of tasks, and the commands that run them."""

import sys
from pathlib import Path

# Each kind's share per thousand tasks, and the expected reason of its dead letter (None: it must succeed).
# A task's name ends in its kind, which tells the command what to do.
KINDS = {
    "quick": (703, None),
    "nap": (139, None),
    "long": (0, None),  # only in jobs with a bad host
    "big": (20, None),  # its command reads only the beginning
    "once": (70, None),  # fails, and succeeds when it is tried again
    "late_once": (3, None),
    "never": (30, "exit code 1"),
    "fatal": (30, "exit code 65"),
    "late": (2, "(--timeout)"),
    "stubborn": (2, "(--timeout)"),  # times out and ignores SIGTERM
    "poison": (1, "was returned"),  # kills its worker
}

# The kinds that misbehaving.py understands.
PERSISTENT_KINDS = {
    "quick": (870, None),
    "nap": (60, None),
    "big": (20, None),
    "stray": (15, None),  # prints a surplus line once
    "quit": (10, None),  # exits with 0 after its reply
    "refuse": (12, "COMMAND refused it"),
    "crash": (10, "exit code 1"),  # prints a crash message to stdout
    "skip": (2, "without having replied"),
    "stubborn": (1, "(--timeout)"),  # replies to SIGTERM
}
REASONS = {kind: reason for kind, (_, reason) in (KINDS | PERSISTENT_KINDS).items()}
# The reasons of good tasks whose only failure came in their last attempt.
FAILS_ONCE = {"once": "exit code 1", "stray": "more than one line"}

# For `sh -c`, with the ledger's path as $0. The line in the ledger is the work: one write at the end.
COMMAND = r"""
IFS=' ' read -r id _
[ -n "$id" ] || exit 1 # its worker was killed before it could hand the task over
id=${TASK_HEADER_NAME:-$id}
case $HEALTH:$id in broken:* | half-broken:*[02468]-${id##*-}) exit 7 ;; esac
case $HEALTH in slowly-broken) sleep 0.3; exit 7 ;; hanging) exec sleep 20 ;; esac
case $id in
*-long) sleep 0.6 ;;
*-nap) sleep "0.0$(($$ % 9 + 1))" ;;
*-once) if [ "$TASK_ATTEMPT" = 1 ]; then echo "not yet: $id" >&2; exit 1; fi ;;
*-late_once) if [ "$TASK_ATTEMPT" = 1 ]; then exec sleep 20; fi ;;
*-never) exit 1 ;;
*-fatal) exit 65 ;;
*-late) sleep 20; exit 1 ;;
*-stubborn) trap '' TERM; sleep 20; exit 1 ;;
*-poison) ps -o args= -p $PPID | grep -qF -- "$0" && kill -9 $PPID; exit 1 ;;
esac
echo "$id $PLACE" >>"$0"
"""


def kind_of(task):
    return task.rpartition("-")[2]


def must_succeed(task):
    return REASONS[kind_of(task)] is None


def command(mode, ledger_path):
    """The end of a worker's command line."""
    if not mode:
        return ["--", "sh", "-c", COMMAND, ledger_path]
    program = Path(__file__).parent / "misbehaving.py"
    return [f"--{mode}", "--", sys.executable, "-S", program, mode, ledger_path]


def body_of(task, random):
    return task + " " + "x" * random.randrange(100_000) if kind_of(task) == "big" else task
