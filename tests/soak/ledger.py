"""What became of each task of a job.

Rule 1: every confirmed task is done, a dead letter, still queued, or was discarded by a command that asked for
exactly that.
"""

import threading
import time
from collections import Counter
from dataclasses import dataclass

from tasks import FAILS_ONCE, REASONS, kind_of, must_succeed

# The body and ID of the tasks whose name is only in a header.
SHARED = "report"


@dataclass
class Sent:
    begun: float
    window: int  # how many tasks its sender has in flight at most
    is_confirmed: bool = False
    ended: float = float("inf")
    id: str | None = None  # known for single tasks
    batch: str | None = None  # known for the tasks of a file


@dataclass
class Discard:
    """A command's permission to remove some of the `tasks`: at most `count`, if it has said how many."""

    tasks: set
    count: float = float("inf")


class Ledger:
    def __init__(self, path):
        self.path = path
        self.file = path.open("a+")
        self.rest = ""
        self.lock = threading.Lock()
        self.sent = {}
        self.done = Counter()
        self.places = Counter()  # how many tasks each worker has done
        self.dead = {}  # the headers of each task's dead letter
        self.queued = set()
        self.discards = []
        self.left_dead_letters = set()  # the tasks whose dead letter was replayed or dropped

    def sending(self, tasks, id=None, window=1):
        """Records tasks before they are sent, since an unconfirmed one may run too."""
        begun = time.time()
        with self.lock:
            self.sent.update({task: Sent(begun, window, id=id) for task in tasks})

    def confirm(self, tasks, **identity):
        for task in tasks:
            vars(self.sent[task]).update(is_confirmed=True, ended=time.time(), **identity)

    def select(self, condition=lambda _: True):
        """The tasks whose `Sent` meets the condition."""
        with self.lock:
            return {task for task, sent in self.sent.items() if condition(sent)}

    def windows(self, begun, ended):
        """For each call that was sending during this time, a `Discard` of one window of its tasks."""
        calls = {}
        for task in self.select(lambda sent: sent.begun < ended and sent.ended >= begun):
            sent = self.sent[task]
            calls.setdefault(sent.begun, Discard(set(), sent.window)).tasks.add(task)
        return list(calls.values())

    def confirmed(self):
        return self.select(lambda sent: sent.is_confirmed)

    def refresh(self):
        """Reads the new lines of the ledger file."""
        with self.lock:
            # The last line may be incomplete.
            *lines, self.rest = (self.rest + self.file.read()).split("\n")
            for line in lines:
                task, place = line.split()
                self.done[task] += 1
                self.places[place] += 1

    def waiting(self):
        """About how many tasks wait for a worker."""
        self.refresh()
        return sum(task not in self.done and must_succeed(task) for task in self.confirmed())

    def without_outcome(self):
        self.refresh()
        return {task for task in self.confirmed() if task not in self.done} - set(self.dead) - self.queued

    def lost(self):
        """The confirmed tasks that break rule 1."""
        lost = self.without_outcome()
        # The narrowest permission is used first, which leaves the wider ones to tasks that only they cover.
        for discard in sorted(self.discards, key=lambda it: (it.count != float("inf"), len(it.tasks))):
            covered = sorted(lost & discard.tasks, key=lambda task: self.sent[task].begun)
            lost -= set(covered[: min(discard.count, len(covered))])
        return lost

    def unfit_reasons(self, workers):
        """The dead letters whose reason or number of attempts the plans of the `workers` cannot explain."""
        retries = [worker.retries for worker in workers]
        # Any task may lose its worker repeatedly, or time out on a busy machine.
        always = ["(--timeout)", "was returned"]
        if any(worker.health != "healthy" for worker in workers):
            always += ["exit code 7", "broken host"]
        unfit = []
        for task, headers in self.dead.items():
            error, attempts = headers.get("task-error", ""), int(headers.get("task-attempts", 0))
            reason = REASONS[kind_of(task)] or FAILS_ONCE.get(kind_of(task))
            is_retried = error == "exit code 1" or "(--timeout)" in error
            has_reason = any(part and part in error for part in [reason, *always])
            if not has_reason or attempts > max(retries) + 1 or (is_retried and attempts <= min(retries)):
                unfit.append(f"wrong reason: {task}: {error} in attempt {attempts}")
        return unfit

    def check_results(self, tagged):
        """Compares the output of `new_task --collect --tag` with the tasks. Returns counts and faults."""
        results = [(line.split()[0], line.partition("\t")[2]) for line in tagged.splitlines()]
        wrong = [f"wrong result: {task}: {text}" for task, text in results if text != f"result of {task}"]
        # The first result of a task counts, and that of a failed or cancelled task has no output.
        excused = set(self.dead) | self.left_dead_letters | self.queued
        excused = excused.union(*(discard.tasks for discard in self.discards))
        missing = [f"no result: {task}" for task in self.confirmed() - excused - {task for task, _ in results}]
        return Counter(results=len(results), wrong_results=len(wrong), missing_results=len(missing)), wrong + missing

    def account(self):
        """Returns the counts, and the violations of rule 1."""
        lost = self.lost()
        figures = Counter(
            sent=len(self.sent),
            confirmed=len(self.confirmed()),
            carried_out=len(self.done),
            duplicated=sum(count > 1 for count in self.done.values()),
            dead_lettered=len(self.dead),
            still_queued=len(self.queued),
            discarded=len(self.without_outcome() - lost),
            lost=len(lost),
        )
        return figures, [f"{len(lost)} lost, such as {', '.join(sorted(lost)[:3])}"] if lost else []
