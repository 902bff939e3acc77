"""The kinds of tasks, and what became of each task."""

import json
import subprocess
import sys
import threading
from collections import Counter
from pathlib import Path

# Each kind's share per thousand tasks, and the expected reason of its dead letter (None: it must succeed).
# A task's ID ends in its kind, which tells the command what to do.
KINDS = {
    "quick": (703, None),
    "nap": (139, None),
    "big": (20, None),  # its command reads only the beginning
    "once": (70, None),  # fails, and succeeds when it is tried again
    "late_once": (3, None),
    "never": (30, "exit code 1 in attempt 3"),
    "fatal": (30, "exit code 65 in attempt 1"),
    "late": (2, "(--timeout) in attempt 3"),
    "stubborn": (2, "(--timeout) in attempt 3"),  # times out and ignores SIGTERM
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
    "crash": (10, "exit code 1 in attempt 3"),  # prints a crash message to stdout
    "skip": (2, "without having replied"),
    "stubborn": (1, "(--timeout) in attempt 3"),  # replies to SIGTERM
}
REASONS = {kind: reason for kind, (_, reason) in (KINDS | PERSISTENT_KINDS).items()}

# For `sh -c`, with the ledger's path as $0. The line in the ledger is the work: one write at the end.
COMMAND = r"""
IFS=' ' read -r id _
[ -n "$id" ] || exit 1 # its worker was killed before it could hand the task over
case $id in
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


class Ledger:
    """A work queue and what is known of its tasks."""

    def __init__(self, folder, queue_type, mode=None):
        """`mode` is "lines" or "json-lines" for a persistent command, whose results are kept and checked."""
        self.queue = mode or queue_type
        self.queue_type = queue_type
        self.mode = mode
        self.kinds = PERSISTENT_KINDS if mode else KINDS
        self.path = folder / f"{self.queue}.done"
        self.file = self.path.open("a+")
        self.rest = ""
        self.lock = threading.Lock()
        self.sent = {}  # whether each task was confirmed
        self.done = Counter()
        self.places = {}  # how many tasks each worker has done

    def command(self):
        """The end of a worker's command line."""
        if not self.mode:
            return ["--", "sh", "-c", COMMAND, self.path]
        program = Path(__file__).parent / "misbehaving.py"
        return [f"--{self.mode}", "--", sys.executable, "-S", program, self.mode, self.path]

    def check_results(self, tagged, dead):
        """Compares the output of `new_task --collect --tag` with the tasks. Returns counts and faults."""
        results = [(line.split()[0], line.partition("\t")[2]) for line in tagged.splitlines()]
        wrong = [f"wrong result: {task}: {text}" for task, text in results if text != f"result of {task}"]
        accounted = {task for task, _ in results} | set(dead)
        missing = [f"no result: {task}" for task, confirmed in self.sent.items() if confirmed and task not in accounted]
        return Counter(results=len(results), wrong_results=len(wrong), missing_results=len(missing)), wrong + missing

    def note_sent(self, confirmed):
        with self.lock:
            self.sent.update(confirmed)

    def refresh(self):
        """Reads the new lines of the ledger file."""
        with self.lock:
            # The last line may be incomplete.
            *lines, self.rest = (self.rest + self.file.read()).split("\n")
            for line in lines:
                task, place = line.split()
                self.done[task] += 1
                self.places[place] = self.places.get(place, 0) + 1

    def waiting(self):
        """About how many tasks wait for a worker."""
        self.refresh()
        with self.lock:
            return sum(
                confirmed and task not in self.done and must_succeed(task) for task, confirmed in self.sent.items()
            )

    def dead(self, worker):
        """The reasons of the dead letters, by task. `worker` is the command line for this queue."""
        listed = subprocess.run(
            [*worker, "--list-dead", "--retry-for", "60s"], capture_output=True, text=True, check=True
        )
        letters = map(json.loads, listed.stdout.splitlines())
        return {
            letter["body"].split()[0]: f"{letter.get('task_error')} in attempt {letter.get('task_attempts')}"
            for letter in letters
            if letter["event"] == "dead_letter"
        }

    def account(self, worker):
        """Returns the counts and the faults."""
        dead = self.dead(worker)
        self.refresh()
        confirmed = [task for task, confirmed in self.sent.items() if confirmed]
        lost = [task for task in confirmed if task not in dead and not (must_succeed(task) and task in self.done)]
        # Any task may lose its worker repeatedly, or time out on a busy machine.
        fits = {task: [REASONS[kind_of(task)] or "(--timeout)", "(--timeout)", "was returned"] for task in dead}
        unfit = [f"{task}: {reason}" for task, reason in dead.items() if not any(part in reason for part in fits[task])]
        figures = {
            "sent": len(self.sent),
            "confirmed": len(confirmed),
            "carried_out": len(self.done),
            "duplicated": sum(count > 1 for count in self.done.values()),
            "dead_lettered": len(dead),
            "lost": len(lost),
        }
        return Counter(figures), [f"lost: {task}" for task in lost] + [f"wrong reason: {text}" for text in unfit]
