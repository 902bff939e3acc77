"""Both commands under fire on real brokers, and then the ledger: each confirmed task must have been
carried out, or lie in the dead-letter queue with a reason that fits. scripts/soak says how to use it."""

import argparse
import json
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import Counter

import trouble
from broker import BIN, ROOT, Site
from cast import Producer, Worker
from ledger import Ledger


class Soak:
    """One soak test."""

    def __init__(self, options):
        self.seed = options.seed
        self.sabotage = options.sabotage
        self.random = self.chance("trouble")
        self.ended = threading.Event()
        self.drained = threading.Event()
        self.begun = time.monotonic()
        self.wrongs = []
        threading.excepthook = lambda failed: self.wrong(f"{failed.thread.name} has given up: {failed.exc_value!r}")
        self.folder = ROOT / f"target/soak/{self.seed}-{int(time.time())}"
        self.folder.mkdir(parents=True)
        self.say(f"seed {self.seed}; logs: {self.folder}")
        self.site = Site(3 if options.cluster else 1, self.folder)
        # A classic queue is gone for as long as its node is.
        self.ledgers = [
            Ledger(self.folder, queue) for queue in (["quorum"] if options.cluster else ["classic", "quorum"])
        ]
        if not options.cluster:
            self.ledgers += [Ledger(self.folder, "classic", "lines"), Ledger(self.folder, "quorum", "json-lines")]
        self.producers = [
            Producer(self, ledger, is_bulk, self.chance(f"{ledger.queue} {is_bulk}"))
            for ledger in self.ledgers
            for is_bulk in (False, True)
            if is_bulk or not ledger.mode
        ]
        self.workers = [
            Worker(self, ledger, number, self.chance(f"{ledger.queue} {number}"))
            for ledger in self.ledgers
            for number in range(4 if options.cluster else 2)
        ]

    def chance(self, part):
        return random.Random(f"{self.seed} {part}")

    def say(self, text):
        line = f"[{time.monotonic() - self.begun:7.1f} s] {text}"
        print(line, flush=True)
        self.log("diary", line + "\n")

    def log(self, name, text):
        with (self.folder / f"{name}.log").open("a") as file:
            file.write(text)

    def wrong(self, text):
        """Records a violation. The run continues, and fails at the end."""
        self.say(f"WRONG: {text}")
        self.wrongs.append(text)

    def is_soon(self, what, seconds, condition):
        """Waits for a condition. Returns whether it held in time."""
        begun = time.monotonic()
        while not condition():
            if time.monotonic() - begun > seconds:
                return False
            time.sleep(0.05)
        self.say(f"{what}, after {time.monotonic() - begun:.1f} s")
        return True

    def wait(self, what, seconds, condition):
        if not self.is_soon(what, seconds, condition):
            self.wrong(f"within {seconds} s not: {what}")

    def command(self, ledger, *subcommand):
        """The command line that administers a queue."""
        return [BIN / "worker", *subcommand, "--url", self.site.url, "--queue", ledger.queue, "--log-format", "json"]

    def check_results(self, ledger):
        """Collects a persistent command's results. Returns counts and faults."""
        command = [BIN / "new_task", "--url", self.site.url, "--queue", ledger.queue, "--collect", "soak", "--tag"]
        collected = subprocess.run([*command, "--wait-timeout", "20s"], capture_output=True, text=True)
        self.log(f"{ledger.queue}-results", collected.stdout + collected.stderr)
        return ledger.check_results(collected.stdout, ledger.dead(self.command(ledger)))

    def left(self):
        """What is still to be done, by queue."""
        left = {}
        for ledger in self.ledgers:
            figures, _ = ledger.account(self.command(ledger))
            depths = [f"{ledger.queue}{rest}" for rest in ("", ".delay.100", ".delay.200", ".delay.400", ".delay.700")]
            left |= {queue: depth for queue in depths if (depth := self.site.depth(queue))}
            left |= {f"{ledger.queue} without outcome": figures["lost"]} if figures["lost"] else {}
        return left

    def drain(self):
        """Waits until nothing is left, or until nothing has moved for long. Where tasks are lost on
        purpose they need not be waited for."""
        stuck, has_restarted, told, changed, empty = 15 if self.sabotage else 120, False, None, time.monotonic(), 0
        # A task can pass from one queue to another while they are counted, so it is done twice.
        while empty < 2:
            left = self.left()
            empty = 0 if left else empty + 1
            if left != told:
                self.say(f"left: {left}")
                told, changed = left, time.monotonic()
            since = time.monotonic() - changed
            # Seen with 3.10: after its leader was frozen, a quorum queue stops forwarding expired messages.
            # Nothing is lost: a restart sets it going.
            if since > stuck / 4 and not has_restarted and all("." in what or " " in what for what in left):
                self.say("the broker keeps what has expired, and is started anew")
                self.site.broker("kill")
                self.site.broker("start")
                has_restarted, changed = True, time.monotonic()
            if since > stuck:
                return self.wrong(f"nothing moves for {stuck} s: {left}")
            time.sleep(0.5)

    def run(self, make_trouble):
        for one in self.workers + self.producers:
            one.start()
        happened = make_trouble(self)
        self.ended.set()
        self.say("no more trouble")
        for producer in self.producers:
            producer.join()
        self.say("no more tasks")
        self.drain()
        self.drained.set()
        for worker in self.workers:
            worker.join()
        total = Counter()
        checks = [ledger.account(self.command(ledger)) for ledger in self.ledgers]
        checks += [self.check_results(ledger) for ledger in self.ledgers if ledger.mode]
        for figures, faults in checks:
            total.update(figures)
            for fault in faults:
                self.wrong(fault)
        print(json.dumps({"seed": self.seed, **total, "faults": happened}))
        if self.wrongs:
            shutil.copytree(
                ROOT / "target/brokers" / self.site.name,
                self.folder / "broker",
                ignore=shutil.ignore_patterns("data", "home"),
                dirs_exist_ok=True,
            )
            sys.exit(f"soak: {len(self.wrongs)} things were wrong; seed {self.seed}, logs in {self.folder}")
        shutil.rmtree(self.folder)


parser = argparse.ArgumentParser()
parser.add_argument("minutes", type=float, nargs="?", default=1)
parser.add_argument("--seed", type=int, default=int(time.time()))
parser.add_argument("--cluster", action="store_true")
parser.add_argument("--sabotage", action="store_true")
arguments = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
soak = Soak(arguments)
try:
    soak.run(trouble.acts if arguments.cluster else trouble.at_random(arguments.minutes))
finally:
    soak.ended.set()
    soak.drained.set()
    for worker in soak.workers:
        if worker.process:
            worker.process.kill()
    soak.site.broker("stop")
