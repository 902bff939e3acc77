"""The producers and workers of a soak test."""

import json
import signal
import subprocess
import threading
import time

from broker import BIN, ENVIRONMENT

NOT_SENT = (69, 75)  # the exit codes of `new_task` without a broker, and where tasks are not taken
SENDING = ["--heartbeat", "2s", "--connect-timeout", "3s", "--retry-for", "40s", "--confirm-timeout", "30s"]
EXTRAS = [
    [],
    [],
    [],
    ["--delay", "100ms"],
    ["--delay", "700ms"],
    ["--max-backlog", "300", "--backlog-timeout", "5s"],
    ["--header", "soak=yes"],
]
WORKING = [
    [],
    ["--prefetch", "20"],
    ["--prefetch", "0"],
    ["--concurrency", "2"],
    ["--concurrency", "4", "--prefetch", "20"],
]


class Producer(threading.Thread):
    """Sends tasks one by one, or files of them."""

    def __init__(self, soak, ledger, is_bulk, random):
        super().__init__(name=f"{ledger.queue}-{'bulk' if is_bulk else 'single'}", daemon=True)
        self.soak, self.ledger, self.is_bulk, self.random = soak, ledger, is_bulk, random
        self.calls = []  # the start times of fully confirmed calls

    def run(self):
        number = 0
        while not self.soak.ended.is_set():
            if self.ledger.waiting() > 250:
                time.sleep(0.05)
                continue
            count = self.random.randrange(20, 320) if self.is_bulk else 1
            kinds = self.random.choices(
                list(self.ledger.kinds), [share for share, _ in self.ledger.kinds.values()], k=count
            )
            tasks = [f"{self.name}-{number + place}-{kind}" for place, kind in enumerate(kinds)]
            # Tasks are recorded first, since an unconfirmed one may run too.
            self.ledger.note_sent(dict.fromkeys(tasks, False))
            begun = time.monotonic()
            confirmed = self.send_file(tasks) if self.is_bulk else self.send(tasks[0])
            self.ledger.note_sent(confirmed)
            if all(confirmed.values()):
                self.calls.append(begun)
            number += count
            time.sleep(self.random.uniform(0, 1 if self.is_bulk else 0.15))

    def body(self, task):
        return task + " " + "x" * self.random.randrange(100_000) if task.endswith("-big") else task

    def call(self, *words):
        """Runs `new_task` and returns the completed process."""
        command = [
            BIN / "new_task",
            "--url",
            self.random.choice(self.soak.site.urls),
            "--queue",
            self.ledger.queue,
            "--queue-type",
            self.ledger.queue_type,
            "--log-format",
            "json",
            *SENDING,
            *self.random.choice(EXTRAS),
            *words,
        ]
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=ENVIRONMENT, timeout=180
        )
        if done.stderr:
            self.soak.log(self.name, done.stderr)
        return done

    def send(self, task):
        path = self.soak.folder / f"{self.name}.body"
        path.write_text(self.body(task))
        # With --wait the task's own exit code is among the codes.
        waits = ["--wait", "--wait-timeout", "20s"] if self.random.random() < 0.1 else []
        done = self.call("--body-file", path, *waits)
        is_sent = any(json.loads(line)["event"] == "sent" for line in done.stdout.splitlines())
        if not (is_sent if done.returncode == 0 else done.returncode in NOT_SENT or (waits and is_sent)):
            self.soak.wrong(f"sending {task} ended with {done.returncode}: {done.stderr}")
        if waits and done.returncode == 0:
            self.ledger.refresh()
            if task not in self.ledger.done:
                self.soak.wrong(f"{task} was reported as done, and was not: {done.stdout}")
        return {task: is_sent}

    def send_file(self, tasks):
        """Sends a file. Tasks that are missing from the unsent file count as confirmed."""
        file, unsent = (self.soak.folder / f"{self.name}.{what}" for what in ("file", "unsent"))
        end = self.random.choice("\n\0")
        file.write_text("".join(self.body(task) + end for task in tasks))
        unsent.unlink(missing_ok=True)
        window = self.random.choice(["1", "7", "100", "1000"])
        results = ["--results", "soak"] if self.ledger.mode else []
        done = self.call(
            *results, "--file", file, "--unsent", unsent, "--window", window, *(["--null"] if end == "\0" else [])
        )
        left = {body.split()[0] for body in unsent.read_text().split(end) if body}
        if not (left <= set(tasks) and (done.returncode in NOT_SENT if left else done.returncode == 0)):
            self.soak.wrong(f"{self.name} ended with {done.returncode}, {len(left)} unsent: {done.stderr}")
        return {task: task not in left for task in tasks}


class Worker(threading.Thread):
    """Runs a worker, and restarts it whenever it exits."""

    def __init__(self, soak, ledger, number, random):
        super().__init__(name=f"{ledger.queue}-worker-{number}", daemon=True)
        self.soak, self.ledger, self.random = soak, ledger, random
        self.process = None

    def run(self):
        while not self.soak.drained.is_set():
            with (self.soak.folder / f"{self.name}.log").open("a+") as log:
                before = log.tell()
                self.process = self.start_one(log)
                while self.process.poll() is None:
                    if self.soak.drained.is_set():
                        self.disturb("stop")
                    time.sleep(0.02)
                log.seek(before)
                self.judge(self.process, log.read())

    def start_one(self, log):
        command = [
            BIN / "worker",
            "--url",
            self.random.choice(self.soak.site.urls),
            "--queue",
            self.ledger.queue,
            "--queue-type",
            self.ledger.queue_type,
            "--quiet",
            "--heartbeat",
            "2s",
            "--connect-timeout",
            "3s",
            "--retries",
            "2",
            "--backoff",
            "200ms",
            "--timeout",
            "1500ms",
            "--kill-after",
            "200ms",
            "--fatal-exit",
            "65",
            "--max-redeliveries",
            "6",
            *self.random.choice(WORKING),
            *(["--ack", "auto"] if self.soak.sabotage else []),
            *self.ledger.command(),
        ]
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=ENVIRONMENT | {"PLACE": self.name}
        )
        process.told = "to work"
        return process

    def disturb(self, what):
        """Signals the worker. Returns False if none is running normally."""
        process = self.process  # another thread may replace it
        if process is None or process.poll() is not None or process.told != "to work":
            return False
        if what == "freeze":
            process.send_signal(signal.SIGSTOP)
            time.sleep(self.soak.random.uniform(0.3, 7))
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
        allowed = {"to work": [], "kill": [], "stop": [0, 69], "force stop": [0, 69, 130]}[told]
        was_starting = code == -signal.SIGTERM and allowed and not output
        # Some tasks kill their worker.
        if code not in (*allowed, -signal.SIGKILL) and not was_starting:
            self.soak.wrong(f"{self.name} was told: {told}, and ended with {code}: {output[-600:]}")
