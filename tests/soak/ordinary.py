"""Jobs with bad tasks on healthy hosts. They run when the faults are over, while workers drain and start again.

Rule 7: the job ends, whatever the number, order and priority of its bad tasks. Unless a breaker has tripped, no task
gets more than its retries. `wait` returns only then, although the last task comes late.
"""

import subprocess
import threading
import time
from collections import Counter

import subcommands
from broker import ENVIRONMENT
from cast import SENDING, on_queue
from job import STUCK, Job
from plan import QUEUE_TYPES, WORKER_OPTIONS, Plan, WorkerPlan

# How many seconds after the others the last task comes. `wait` would have returned by then.
LATENESS = 8


def draw(random):
    retries = random.choice([1, 2, 3])
    workers = [
        WorkerPlan(random.choice(WORKER_OPTIONS["slots"]) + random.choice(WORKER_OPTIONS["prefetch"]), retries)
        for _ in range(random.randint(1, 3))
    ]
    queue_type = random.choice(QUEUE_TYPES)
    return Plan(queue_type=queue_type, workers=workers, shares={}, has_priorities=queue_type == "classic")


class OrdinaryJob(Job):
    def __init__(self, soak, number, has_slow_sender):
        super().__init__(soak, f"-ordinary{number}", draw)
        self.has_slow_sender = has_slow_sender
        self.random = self.chance("tasks")
        self.has_begun_last = threading.Event()  # `wait` can know of the last task

    def work(self):
        for worker in self.workers:
            worker.start()
        good = [f"{self.queue}-{number}-nap" for number in range(self.random.randint(1, 20))]
        bad = [f"{self.queue}-{number}-never" for number in range(self.random.choice([1, 2, 6, 30]))]
        if self.plan.has_priorities and self.random.random() < 0.5:
            self.finish_sending(self.start_sending(good), good)
            self.finish_sending(self.start_sending(bad, "--priority", "5"), bad)
        else:
            place = self.random.randint(0, len(good))
            tasks = good[:place] + bad + good[place:]
            self.finish_sending(self.start_sending(tasks), tasks)
        last = threading.Thread(target=self.send_slowly if self.has_slow_sender else self.send_delayed, daemon=True)
        last.start()
        self.has_begun_last.wait(STUCK)
        self.await_end()
        last.join()

    def start_sending(self, tasks, *options):
        self.ledger.sending(tasks)
        line = [*on_queue("new_task", self, self.random), *SENDING, *options, "--file", "-"]
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE}
        sender = subprocess.Popen(line, **streams, text=True, env=ENVIRONMENT)
        print(*tasks, sep="\n", file=sender.stdin, flush=True)
        return sender

    def finish_sending(self, sender, tasks, rest=""):
        _, errors = sender.communicate(rest, STUCK)
        if sender.returncode:
            self.wrong(f"the sender ended with {sender.returncode}: {errors}")
        self.ledger.confirm(tasks)

    def send_delayed(self):
        tasks = [f"{self.queue}-late-nap"]
        self.finish_sending(self.start_sending(tasks, "--delay", f"{LATENESS}s"), tasks)
        self.has_begun_last.set()

    def send_slowly(self):
        first, second = f"{self.queue}-first-nap", f"{self.queue}-late-nap"
        sender = self.start_sending([first], "--history")
        self.ledger.sending([second])
        self.soak.holds_within(STUCK, lambda: self.ledger.refresh() or first in self.ledger.done)
        self.has_begun_last.set()
        time.sleep(LATENESS)
        self.finish_sending(sender, [first, second], f"{second}\n")

    def await_end(self):
        draining = threading.Timer(self.random.uniform(0, 3), self.random.choice(self.workers).disturb, ["stop"])
        draining.start()
        call = subcommands.run(self, ["wait"], STUCK, self.site.draw_url(self.random))
        self.ledger.refresh()
        unfinished = self.ledger.select() - set(self.ledger.done)
        self.harvest()
        unfinished -= set(self.ledger.dead)
        if call.code != 1 or unfinished:
            self.wrong(f"wait has ended with {call.code}, and these tasks had not: {sorted(unfinished)[:3]}")
        draining.join()

    def check(self):
        logs = (log.read_text(errors="replace") for log in self.folder.glob("*-worker-*.log"))
        starts = Counter(task for run in self.runs for _, name, task in run.task_events if name == "received")
        [(task, most)] = starts.most_common(1)
        if most > self.plan.workers[0].retries + 1 and not any('"circuit_opened"' in log for log in logs):
            self.wrong(f"{task} has run {most} times, although no breaker has tripped")
        figures = super().check()
        figures.update(ordinary_jobs=1)
        return figures
