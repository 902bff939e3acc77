"""The producers and workers of a job."""

import json
import signal
import subprocess
import threading
import time
from dataclasses import dataclass

import finished
import pauses
from broker import BIN, ENVIRONMENT
from ledger import SHARED
from tasks import body_of, command

NOT_SENT = (69, 75)  # the exit codes of `new_task` without a broker, and where tasks are not taken
SENDING = ["--heartbeat", "2s", "--connect-timeout", "3s", "--retry-for", "40s", "--confirm-timeout", "30s"]
EXTRAS = [
    [],
    [],
    [],
    ["--delay", "100ms"],
    ["--delay", "700ms"],
    ["--delay", "3s"],  # longer than the settle time of `wait`
    ["--max-backlog", "300", "--backlog-timeout", "5s"],
    ["--header", "soak=yes"],
]
# The options with which a worker ends by itself.
ENDINGS = {"--exit-when-empty", "--until-done", "--idle-timeout", "--max-tasks"}
WORKING = (
    "--heartbeat 2s --connect-timeout 3s --backoff 200ms --timeout 1500ms --kill-after 200ms --fatal-exit 65 "
    "--max-redeliveries 6"
).split()


def on_queue(program, job, random, is_near=False):
    """The start of a command line for the job's queue, directly or through the links."""
    url = job.site.draw_url(random, is_near)
    line = [BIN / program, "-u", url, "-q", job.queue, "--log-format", "json"]
    line += ["--queue-type", job.plan.queue_type] if job.plan.queue_type else []
    records = job.plan.history == "all" or (job.plan.history == "some" and random.random() < 0.7)
    return line + ["--history"] * records + ["--max-priority", "5"] * job.plan.has_priorities


class Producer(threading.Thread):
    """Sends tasks one by one, or files of them."""

    def __init__(self, job, is_bulk):
        super().__init__(name=f"{job.queue}-{'bulk' if is_bulk else 'single'}", daemon=True)
        self.job, self.ledger, self.is_bulk, self.random = job, job.ledger, is_bulk, job.chance(self.name)
        self.calls = []  # the start times of fully confirmed calls
        self.has_lost_records = False

    def run(self):
        plan, number = self.job.plan, 0
        while not self.job.ended.is_set() and len(self.calls) < (plan.files if self.is_bulk else plan.singles):
            # A long job would otherwise send more than its workers can do.
            if not plan.operators and self.ledger.waiting() > 250:
                time.sleep(0.05)
                continue
            count = self.random.randint(1, self.random.choice([30, 300, 600])) if self.is_bulk else 1
            kinds = self.random.choices(list(plan.shares), list(plan.shares.values()), k=count)
            tasks = [f"{self.name}-{number + place}-{kind}" for place, kind in enumerate(kinds)]
            begun = time.monotonic()
            if self.send_file(tasks) if self.is_bulk else self.send(tasks[0]):
                self.calls.append(begun)
            number += count
            time.sleep(self.random.uniform(0, 2 if self.is_bulk else 0.3))

    def call(self, *words, is_near=False):
        """Runs `new_task`. Returns the completed process, and its last event of each name."""
        line = [*on_queue("new_task", self.job, self.random, is_near), *SENDING, *self.random.choice(EXTRAS), *words]
        done = subprocess.run(
            line, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=ENVIRONMENT, timeout=180
        )
        self.job.log(self.name, done.stdout[:1000] + done.stderr)
        self.has_lost_records |= "the history is incomplete" in done.stderr
        return done, {event["event"]: event for event in map(json.loads, done.stdout.splitlines())}

    def send(self, task):
        """Sends one task, and returns whether it was confirmed."""
        path = self.job.folder / f"{self.name}.body"
        # Users may give several tasks the same ID and body.
        is_shared = self.random.random() < 0.3
        path.write_text(SHARED if is_shared else body_of(task, self.random))
        identity = ["--id", SHARED, "--header", f"name={task}"] if is_shared else []
        # With --wait the task's own exit code is among the codes.
        waits = ["--wait", "--wait-timeout", "3s"] if self.random.random() < 0.1 else []
        self.ledger.sending([task], id=SHARED if is_shared else None)
        done, events = self.call("--body-file", path, *identity, *waits)
        is_sent = "sent" in events
        if is_sent:
            self.ledger.confirm([task], id=events["sent"]["id"])
        if not (is_sent if done.returncode == 0 else done.returncode in NOT_SENT or (waits and is_sent)):
            self.job.wrong(f"sending {task} ended with {done.returncode}: {done.stderr}")
        if waits and done.returncode == 0:
            self.ledger.refresh()
            if task not in self.ledger.done:
                self.job.wrong(f"{task} was reported as done, and was not: {done.stdout}")
        return is_sent

    def send_file(self, tasks):
        """Sends a file, and returns whether all of it was confirmed. The unsent file lists the rest."""
        file, unsent = (self.job.folder / f"{self.name}.{what}" for what in ("file", "unsent"))
        end = self.random.choice("\n\0")
        file.write_text("".join(body_of(task, self.random) + end for task in tasks))
        unsent.unlink(missing_ok=True)
        window = self.random.choice(["1", "7", "100", "1000"])
        results = ["--results", "soak"] if self.job.plan.mode else []
        self.ledger.sending(tasks, window=int(window))
        options = ["--null"] * (end == "\0") + self.random.choice([[], ["--keep-empty"]])
        # A window of one costs a round trip per task.
        done, events = self.call(
            *results, "--file", file, "--unsent", unsent, "--window", window, *options, is_near=window == "1"
        )
        left = {body.split()[0] for body in unsent.read_text().split(end) if body}
        self.ledger.confirm(set(tasks) - left, batch=events.get("summary", {}).get("batch"))
        is_explained = done.returncode in NOT_SENT and (left or "the tasks are in the queue, but" in done.stderr)
        if not (left <= set(tasks) and (is_explained or (done.returncode == 0 and not left))):
            self.job.wrong(f"{self.name} ended with {done.returncode}, {len(left)} unsent: {done.stderr}")
        return not left


@dataclass(eq=False)
class Run:
    """A worker process that has exited."""

    pid: int
    begun: float
    ended: float
    task_starts: list
    was_uninformed: bool
    task_events: list
    has_finished_job: bool  # it had --until-done, and found the job finished
    may_lack_records: bool
    recorded_successes: int


class Worker(threading.Thread):
    """Runs a worker, and restarts it whenever it exits."""

    def __init__(self, job, number, plan):
        super().__init__(name=f"{job.queue}-worker-{number}", daemon=True)
        self.job, self.plan, self.random = job, plan, job.chance(self.name)
        self.process = None

    def run(self):
        # A gap between two processes lets `delete` find the queue without workers.
        while not self.job.drained.wait(self.random.choice([0, 0, 1]) if self.process else 0):
            with (self.job.folder / f"{self.name}.log").open("a+") as log:
                before, begun = log.tell(), time.time()
                self.process = process = self.start_one(log)
                while process.poll() is None:
                    if self.job.drained.is_set():
                        self.disturb("stop")
                    time.sleep(0.05)
                log.seek(before)
                output = log.read()
            starts = pauses.task_starts(output)
            has_finished_job = "--until-done" in process.args and process.returncode in (0, 1)
            facts = starts, pauses.UNINFORMED in output, finished.task_events(output), has_finished_job
            may_lack_records = process.returncode < 0 or "the history is incomplete" in output
            successes = output.count('"event":"done"') if "--history" in process.args else 0
            self.job.runs.append(Run(process.pid, begun, time.time(), *facts, may_lack_records, successes))
            self.judge(process, output)

    def start_one(self, log):
        options = [self.job.folder / "logs" if word == "LOGS" else word for word in self.plan.options]
        line = [
            *on_queue("worker", self.job, self.random),
            *WORKING,
            "--retries",
            str(self.plan.retries),
            # `--ack auto` excludes some of the drawn options.
            *(["--ack", "auto"] if self.job.soak.sabotage else options),
            *(["--rate", f"{self.job.plan.rate}/s"] if self.job.plan.rate else []),
            *command(self.job.plan.mode, self.job.ledger.path),
        ]
        environment = ENVIRONMENT | {"PLACE": self.name, "HEALTH": self.plan.health}
        process = subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
        process.told = "to work"
        return process

    def has_connected(self):
        log = self.job.folder / f"{self.name}.log"
        return log.exists() and '"waiting"' in log.read_text()

    def disturb(self, what):
        """Signals the worker. Returns False if none is running normally."""
        process = self.process  # another thread may replace it
        if process is None or process.poll() is not None or process.told != "to work":
            return False
        if what == "freeze":
            process.send_signal(signal.SIGSTOP)
            time.sleep(self.job.soak.random.uniform(0.3, 7))
            process.send_signal(signal.SIGCONT)
            return True
        process.told = what
        for number in {"kill": [signal.SIGKILL], "stop": [signal.SIGTERM], "force stop": [signal.SIGTERM] * 2}[what]:
            process.send_signal(number)
            time.sleep(0.15)  # two signals at once would be one
        return True

    def judge(self, process, output):
        # Exit code 69: finished tasks could not be acknowledged because the broker was down.
        # SIGTERM kills a worker that has not installed its handlers yet.
        code, told = process.returncode, process.told
        # In a job with operators, `worker stop` or an exit condition can end a worker at any time.
        by_itself = [0, 69] if self.job.plan.operators else []
        allowed = {"to work": by_itself, "kill": by_itself, "stop": [0, 69], "force stop": [0, 69, 130]}[told]
        if "--until-done" in process.args:
            allowed = [*allowed, 73, 75]  # 73: no sender has created the queue yet
        if "--exit-when-empty" in process.args and "was known to be empty" in output:
            allowed = [*allowed, 75]
        if ENDINGS.intersection(process.args) and "has not accepted the retry" in output:
            allowed = [*allowed, 75]
        if ENDINGS.intersection(process.args) and '"event":"dead_lettered"' in output:
            allowed = [*allowed, 1]
        was_starting = code == -signal.SIGTERM and "stop" in told and not output
        was_left_behind = code == 75 and "no task has succeeded on this host" in output
        # Some tasks kill their worker.
        if code not in (*allowed, -signal.SIGKILL) and not was_starting and not was_left_behind:
            self.job.wrong(f"{self.name} was told: {told}, and ended with {code}: {output[-600:]}")
