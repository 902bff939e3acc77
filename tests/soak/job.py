"""One job: a queue with its senders, workers and operators, from the first task to the check of the rules."""

import shutil
import subprocess
import threading
import time
from collections import Counter

import finished
import pauses
import rate
import records
import subcommands
from broker import BIN, ENVIRONMENT
from cast import Producer, Worker
from ledger import Ledger
from plan import WorkerPlan

# A job in which nothing moves for this many seconds is stuck.
STUCK = 120
# A task is lost if it has no outcome after all queues have been empty this many times in a row. One count is not
# enough, since a task can pass from one queue to another meanwhile, and a quorum queue's count is five seconds old.
EMPTY_COUNTS = 12


class Job:
    def __init__(self, soak, number, draw):
        self.soak, self.site = soak, soak.site
        self.queue = f"job{number}"
        self.plan = draw(self.chance("plan"))
        self.folder = soak.folder / self.queue
        self.folder.mkdir()
        self.ledger = Ledger(self.folder / "done")
        self.ended = threading.Event()  # no more tasks
        self.drained = threading.Event()  # no more workers
        self.calls, self.runs = [], []
        self.is_wrong = False
        self.producers = [Producer(self, is_bulk) for is_bulk in (False, True) if is_bulk or not self.plan.mode]
        self.workers = [Worker(self, number, plan) for number, plan in enumerate(self.plan.workers)]
        self.operators = [subcommands.Operator(self, number) for number in range(self.plan.operators)]

    def chance(self, part):
        return self.soak.chance(f"{self.queue} {part}")

    def log(self, name, text):
        self.soak.log(f"{self.queue}/{name}", text)

    def wrong(self, text):
        self.is_wrong = True
        self.soak.wrong(f"{self.queue}: {text}")

    def run(self):
        """Runs the job, and returns its counts."""
        self.log("plan", f"{self.plan}\n")
        self.work()
        if self.plan.is_awaited and not self.plan.is_abandoned:
            self.drain_while_awaited()
        else:
            self.drain()
        self.stop_workers()
        figures = self.check()
        kind = f"{self.plan.queue_type or 'default type'}, {self.plan.mode or 'one-shot'}"
        self.soak.say(f"{self.queue} ({kind}): {dict(+figures)}")
        if not self.is_wrong:
            subcommands.run(self, ["delete", "--yes"])
            shutil.rmtree(self.folder)
        return figures

    def work(self):
        """Starts the workers, and returns when all tasks are sent and all subcommands have run."""
        for one in self.workers + self.producers + self.operators:
            one.start()
        if not self.operators:
            self.soak.ended.wait()
        for operator in self.operators:
            operator.join()
        self.ended.set()
        for producer in self.producers:
            producer.join()
        if self.plan.is_abandoned:
            self.stop_workers()
        elif self.operators:
            self.prepare_to_finish()

    def prepare_to_finish(self):
        """Ends any pause, and adds a healthy worker that stays."""
        if any(call.words == ["pause"] for call in self.calls):
            if not self.soak.holds_within(STUCK, lambda: subcommands.run(self, ["resume"]).code == 0):
                self.wrong("the queue cannot be resumed")
        self.workers.append(Worker(self, "last", WorkerPlan(["--concurrency", "2"], self.plan.workers[0].retries)))
        self.workers[-1].start()

    def drain_while_awaited(self):
        """Like `drain`, and checks that `wait` and a worker with --until-done return."""
        begun = time.time()
        self.workers.append(Worker(self, "until-done", WorkerPlan(["--until-done"], self.plan.workers[0].retries)))
        self.workers[-1].start()
        waiting = threading.Thread(target=subcommands.run, args=(self, ["wait"], subcommands.NEVER), daemon=True)
        waiting.start()
        self.drain()
        finished.await_return(self, "wait", lambda: not waiting.is_alive())

        def has_returned_or_is_held():
            logs = self.folder.glob("*-worker-*.log")
            is_held = any(finished.HOLD_WARNING in log.read_text(errors="replace") for log in logs)
            return is_held or any(run.has_finished_job and run.ended > begun for run in self.runs)

        finished.await_return(self, "--until-done", has_returned_or_is_held)

    def stop_workers(self):
        self.drained.set()
        for worker in self.workers:
            worker.join()

    def drain(self):
        """Waits until every task has an outcome and all queues are empty, or until nothing moves any more."""
        ledger, previous, changed, empty, has_restarted = self.ledger, None, time.monotonic(), 0, False
        while True:
            self.harvest()
            missing = len(ledger.lost())
            # Without workers a delay queue may never empty, since an operator may have deleted the work queue.
            if not missing and self.drained.is_set():
                return
            if (progress := (missing, len(ledger.done), len(ledger.dead))) != previous:
                previous, changed, empty = progress, time.monotonic(), 0
                # Counting is expensive, so it waits while tasks are finishing.
                if missing:
                    time.sleep(1)
                    continue
            depths = self.site.depths(self.queue)
            empty = empty + 1 if depths == {} else 0
            if empty >= (EMPTY_COUNTS if missing else 1):
                return self.harvest()
            since = time.monotonic() - changed
            # Seen with 3.10: after its leader was frozen, a quorum queue stops forwarding expired messages.
            # Nothing is lost: a restart sets it going.
            is_held = len(self.site.ports) > 1 and depths and all(".delay." in queue for queue in depths)
            if is_held and since > STUCK / 2 and not has_restarted and self.soak.is_calm.is_set():
                self.soak.say("the broker keeps what has expired, and is started anew")
                self.site.kill()
                self.site.broker("start")
                has_restarted, changed = True, time.monotonic()
            elif since > STUCK:
                return self.wrong(f"nothing moves for {STUCK} s: {depths}, {missing} without outcome")
            time.sleep(1)

    def harvest(self):
        """Moves the dead letters into the ledger, and the waiting tasks too if no worker will run them."""
        for task, headers in self.site.take_all(f"{self.queue}.dead"):
            self.ledger.dead[task] = headers
        if self.drained.is_set():
            self.ledger.queued.update(task for task, _ in self.site.take_all(self.queue))

    def check(self):
        figures, faults = self.ledger.account()
        faults += self.ledger.unfit_reasons(self.plan.workers)
        figures["checked_pauses"], broken = pauses.check(self.calls, self.runs)
        faults += broken
        figures["checked_verdicts"], premature = finished.check(self)
        faults += premature
        figures["checked_starts"], too_fast = rate.check(self.plan.rate, self.runs)
        faults += too_fast
        if self.plan.mode:
            counts, wrong = self.ledger.check_results(self.collect())
            figures.update(counts)
            faults += wrong[:5]
        if self.plan.history:
            counts, wrong = records.check(self)
            figures.update(counts)
            faults += wrong
        for fault in faults:
            self.wrong(fault)
        if lost := sorted(self.ledger.lost()):
            self.record_losses(lost)
        figures.update(Counter(jobs=1, subcommands=len(self.calls)))
        return figures

    def record_losses(self, tasks):
        """Prints the names of the lost `tasks`, and logs how each was sent and what the workers last reported of it."""
        depths, is_ended = self.site.depths(self.queue), self.soak.ended.is_set()
        self.soak.say(f"{self.queue} has lost {' '.join(tasks)}; its queues: {depths}; the soak has ended: {is_ended}")

        logs = [log.read_text(errors="replace") for log in self.folder.glob("*-worker-*.log")]
        events = sorted(line for log in logs for line in log.splitlines() if line.startswith("{"))
        for task in tasks:
            last = [event for event in events if task in event][-5:]
            self.log("0-lost", "\n  ".join([f"{task}: {self.ledger.sent[task]}", *last]) + "\n")

    def collect(self):
        """The tagged results of a persistent command."""
        command = [BIN / "new_task", "--url", self.site.url, "--queue", self.queue, "--collect", "soak", "--tag"]
        tagged = ""
        # A broker fault may end a collector early. The next one continues.
        for _ in range(3):
            done = subprocess.run([*command, "--wait-timeout", "3s"], capture_output=True, text=True, env=ENVIRONMENT)
            self.log("results", done.stdout + done.stderr)
            tagged += done.stdout
            if not self.ledger.check_results(tagged)[0]["missing_results"]:
                break
            self.soak.holds_within(60, lambda: self.site.depths(self.queue) is not None)
        return tagged
