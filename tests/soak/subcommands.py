"""Operators, who run subcommands at random moments, and what each subcommand is allowed to discard."""

import json
import signal
import subprocess
import threading
import time
from dataclasses import dataclass

from broker import BIN, ENVIRONMENT
from finished import HOLD_WARNING
from ledger import SHARED, Discard
from tasks import kind_of

# The command lines by feature, and how likely each is within it. A word in capitals is drawn too.
# A new subcommand belongs here.
FEATURES = [
    {
        "status": 4,
        "status --watch": 2,
        "wait": 4,
        "history": 1,
        "history --since 2s": 0.5,
        "history --batch BATCH": 0.5,
        "history list --failed": 1,
        "history list --csv": 0.5,
        "logs BODY": 0.5,
    },
    {"pause": 2, "resume": 3},
    {"concurrency SLOTS": 2, "stop": 1},
    {"cancel ID": 4, "cancel --body BODY": 4, "cancel --batch BATCH": 1},
    {
        "dead": 4,
        "dead list": 3,
        "dead list --bodies": 1,
        "dead replay": 8,
        "dead replay --exit-code CODE": 2,
        "dead drop": 1,
        "dead drop --yes": 0.5,
        "dead drop --yes --exit-code CODE": 1,
        "dead drop --yes --id ID": 1,
    },
    {"purge": 2, "purge --yes": 1, "delete": 2, "delete --yes": 4},
]
# These commands may not end by themselves, and get Ctrl+C after a few seconds.
ENDLESS = ("wait", "status --watch")
# For the `wait` that must see the end of the job, in seconds.
NEVER = 3600
# A broker fault or another command may make a subcommand fail, but never with a usage error or a panic.
EXIT_CODES = (0, 1, 69, 73, 75, 130, -signal.SIGINT)


@dataclass
class Call:
    """A subcommand that has exited."""

    words: list
    begun: float
    ended: float
    code: int
    stdout: str

    def events(self, name):
        events = (json.loads(line) for line in self.stdout.splitlines() if line.endswith("}"))
        return [event for event in events if event["event"] == name]

    def option(self, name):
        return self.words[self.words.index(name) + 1] if name in self.words else None


def run(job, words, interrupt_after=None, url=None):
    """Runs a subcommand on the job's queue, and records it."""
    command = [BIN / "worker", *words, "--url", url or job.site.url, "--queue", job.queue]
    if not {"--csv", "--bodies"} & set(words):
        command += ["--log-format", "json"]
    begun = time.time()
    process = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=ENVIRONMENT
    )
    if words == ["wait"] and interrupt_after == NEVER:
        interrupt_if_held(process)
    for seconds, number in ((interrupt_after or 240, signal.SIGINT), (60, signal.SIGKILL), (None, None)):
        try:
            stdout, stderr = process.communicate(timeout=seconds)
            break
        except subprocess.TimeoutExpired:
            if not interrupt_after:
                job.wrong(f"worker {' '.join(words)} hangs")
            process.send_signal(number)
    call = Call(words, begun, time.time(), process.returncode, stdout)
    job.log("subcommands", f"== {begun:.3f} to {call.ended:.3f}: {words}: {call.code}\n{stdout[:2000]}\n{stderr}")
    if call.code not in EXIT_CODES:
        job.wrong(f"worker {' '.join(words)} ended with {call.code}: {stderr}")
    job.calls.append(call)
    record_discards(job, call)
    return call


def interrupt_if_held(process):
    """Returns when `wait` has exited, or has been interrupted because it waits for held-back tasks."""
    while process.poll() is None:
        try:
            process.communicate(timeout=0.5)
        except subprocess.TimeoutExpired as running:
            if HOLD_WARNING.encode() in (running.stderr or b""):
                return process.send_signal(signal.SIGINT)


def record_discards(job, call):
    """Tells the ledger which tasks the call has asked to remove."""
    ledger, name = job.ledger, call.words[0]
    earlier = ledger.select(lambda sent: sent.begun < call.ended)
    # After any other exit code, a request may have been carried out without a reply.
    has_reported_all = call.code in (0, 1, 73)
    if name == "cancel":
        id, batch, body = call.words[1], call.option("--batch"), call.option("--body")
        tasks = ledger.select(lambda sent: sent.batch == batch if batch else sent.id == id) | ({body} & earlier)
        ledger.discards.append(Discard(tasks))
    elif call.words == ["purge", "--yes"]:
        count = sum(event["tasks"] for event in call.events("emptied"))
        ledger.discards.append(Discard(earlier, count) if has_reported_all else Discard(earlier))
    elif call.words == ["delete", "--yes"] and (call.events("deleted") or not has_reported_all):
        # The user knew of the tasks that were confirmed beforehand. Others are in the reported counts.
        known = ledger.select(lambda sent: sent.ended < call.begun)
        count = sum(event["messages"] or 0 for event in call.events("deleted"))
        ledger.discards += [Discard(known), Discard(earlier, count) if has_reported_all else Discard(earlier)]
        # RabbitMQ confirms what reaches a queue while it is being deleted, and leaves it out of the count.
        ledger.discards += ledger.windows(call.begun, call.ended)
    for event in call.events("discarded") + call.events("replayed"):
        task = event["body"].split()[0]
        tasks = ledger.select(lambda sent: sent.id == SHARED) if task == SHARED else {task}
        ledger.left_dead_letters |= tasks
        if event["event"] == "discarded" and "--yes" in call.words and is_selected(call, event, task):
            ledger.discards.append(Discard(tasks, 1))


def is_selected(call, event, task):
    """Whether the options of `dead drop` can have selected the letter of this event."""
    may_be_fatal = task == SHARED or kind_of(task) == "fatal"
    return call.option("--id") in (None, event["id"]) and (call.option("--exit-code") != "65" or may_be_fatal)


class Operator(threading.Thread):
    """Runs one subcommand after another, and often two at once."""

    def __init__(self, job, number):
        super().__init__(name=f"{job.queue}-operator-{number}", daemon=True)
        self.job, self.random = job, job.chance(f"operator {number}")
        # Each job uses only some features. These then meet each other often, and in many jobs no command has
        # permission to discard tasks, which could hide a loss.
        random = job.chance("features")
        self.features = random.choices(FEATURES, [len(lines) for lines in FEATURES], k=random.randint(1, 4))

    def run(self):
        for _ in range(self.job.plan.turns):
            if self.job.drained.wait(self.random.uniform(0, 0.6)):
                return
            first, other = self.random.choices(self.features, k=2)
            features = self.random.choice([[first], [first], [first, first], [first, other]])
            lines = [self.random.choices(list(lines), list(lines.values()))[0] for lines in features]
            threads = [threading.Thread(target=run, args=self.arguments(line), name=self.name) for line in lines]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()

    def arguments(self, line):
        # The choices below depend on timing, and must not shift the sequence of command lines.
        random = self.job.chance(self.random.random())
        tasks = sorted(self.job.ledger.confirmed())
        sent = [self.job.ledger.sent[task] for task in tasks]
        values = {
            "SLOTS": ["1", "2", "3", "5"],
            "CODE": ["1", "7", "65"],
            "ID": [it.id for it in sent if it.id] or ["none"],
            "BODY": tasks or ["none"],
            "BATCH": [it.batch for it in sent if it.batch] or ["0" * 12],
        }
        words = [random.choice(values[word]) if word in values else word for word in line.split()]
        interrupt_after = None
        if line in ENDLESS:
            interrupt_after = random.uniform(1, 3)
        elif random.random() < 0.1:
            interrupt_after = random.uniform(0.02, 0.5)
        return self.job, words, interrupt_after, self.job.site.draw_url(random)
