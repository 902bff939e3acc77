"""Both commands under fire on real brokers: many short jobs, each checked against the rules in ledger.py,
pauses.py, bad_hosts.py, ordinary.py, runs.py, hosts.py, crashes.py, lists.py, directories.py, transfer.py,
power_cuts.py, power_cut_queues.py, unequal_hosts.py and applications.py. scripts/soak says how to use it."""

import argparse
import itertools
import json
import math
import os
import random
import shutil
import signal
import sys
import threading
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import applications
import bad_hosts
import crashes
import evidence
import hosts
import ordinary
import plan
import power_cut_queues
import power_cuts
import records
import runs
import trouble
import unequal_hosts
from broker import ROOT, Site
from job import Job

# How many short jobs run at once.
LANES = 3

# How many jobs of `worker run` run beside them.
RUN_LANES = 2
# How many jobs with a bad host follow for each started minute, with half as many ordinary ones, and one over ssh
# for each of its faults.
BAD_HOST_JOBS = 4

# How often a machine loses power for each started minute.
POWER_CUTS = 2


class Soak:
    """One soak test."""

    def __init__(self, options):
        self.seed = options.seed
        self.sabotage = options.sabotage
        self.random = self.chance("trouble")
        self.ended = threading.Event()
        self.is_calm = threading.Event()  # set when the last fault has been repaired
        self.begun = time.monotonic()
        self.wrongs = []
        self.jobs = []  # those that are running
        self.figures = []  # the counts of each finished job
        threading.excepthook = self.thread_failed
        self.folder = ROOT / f"target/soak/{self.seed}-{int(time.time())}-{os.getpid()}"
        self.folder.mkdir(parents=True)
        self.say(f"seed {self.seed}; logs: {self.folder}")
        self.site = None

    def set_up(self, nodes):
        self.site = Site(nodes, self.folder)
        records.cap_some_histories(self.site)
        hosts.set_up(self.folder / "ssh")

    def chance(self, part):
        return random.Random(f"{self.seed} {part}")

    def say(self, text):
        line = f"[{time.monotonic() - self.begun:7.1f} s] {text}"
        print(line, flush=True)
        self.log("diary", f"{time.time():.3f} {line}\n")

    def log(self, name, text):
        with (self.folder / f"{name}.log").open("a") as file:
            file.write(text)

    def wrong(self, text):
        """Records a violation. The run continues, and fails at the end."""
        self.say(f"WRONG: {text}")
        self.wrongs.append(text)

    def thread_failed(self, failed):
        self.wrong(f"{failed.thread.name} has given up: {''.join(traceback.format_exception(failed.exc_value))}")

    @staticmethod
    def holds_within(seconds, condition):
        """Waits for a condition. Returns whether it held in time."""
        deadline = time.monotonic() + seconds
        while not condition():
            if time.monotonic() > deadline:
                return False
            time.sleep(0.2)
        return True

    def is_soon(self, what, seconds, condition):
        """Like `holds_within`, and logs how long it took."""
        begun = time.monotonic()
        if holds := self.holds_within(seconds, condition):
            self.say(f"{what}, after {time.monotonic() - begun:.1f} s")
        return holds

    def wait(self, what, seconds, condition):
        if not self.is_soon(what, seconds, condition):
            self.wrong(f"within {seconds} s not: {what}")

    def workers(self):
        return [worker for job in list(self.jobs) for worker in job.workers]

    def run_jobs(self, numbers, draw):
        """Runs one job after another until the soak ends."""
        while not self.ended.is_set():
            self.run_job(Job(self, next(numbers), draw))

    def run_job(self, job):
        self.jobs.append(job)
        self.figures.append(job.run())
        self.jobs.remove(job)

    def run_jobs_without_faults(self, count):
        draws = bad_hosts.draws(self.chance("bad hosts"), count)
        jobs = [bad_hosts.BadHostJob(self, f"-host{number}", draw) for number, draw in enumerate(draws)]
        others = [ordinary.OrdinaryJob(self, number, has_slow_sender=number % 2 == 0) for number in range(count // 2)]
        remote = [hosts.RunOnHosts(self, number) for number in range(count * len(hosts.FAULTS) // BAD_HOST_JOBS)]
        with ThreadPoolExecutor(len(bad_hosts.HEALTH) + 2) as pool, ThreadPoolExecutor(2) as remote_pool:
            remote_figures = remote_pool.map(hosts.RunOnHosts.run, remote)
            list(pool.map(self.run_job, others + jobs))
            self.figures += remote_figures

    def run(self, make_trouble, draw, lanes, bad_host_jobs=0, cuts=0):
        numbers, run_numbers = itertools.count(1), itertools.count(1)
        threads = [threading.Thread(target=self.run_jobs, args=(numbers, draw), daemon=True) for _ in range(lanes)]
        threads += [
            threading.Thread(target=runs.run_until_ended, args=(self, run_numbers), daemon=True)
            for _ in range(min(lanes, RUN_LANES))
        ]
        if bad_host_jobs:
            threads.append(threading.Thread(target=crashes.run_until_ended, args=(self,), name="the crashing runs"))
            threads.append(threading.Thread(target=power_cuts.run, args=(self, cuts), name="the power cuts"))
        for thread in threads:
            thread.start()
        self.holds_within(60, lambda: self.jobs)
        happened = make_trouble(self)
        self.ended.set()
        self.is_calm.set()
        self.say("no more trouble")
        for thread in threads:
            thread.join()
        self.run_jobs_without_faults(bad_host_jobs)
        if bad_host_jobs:
            unequal_hosts.run(self)
            applications.run(self)
        self.print_figures(happened)

    def print_figures(self, happened):
        total = Counter()
        for figures in self.figures:
            total.update(figures)
        print(json.dumps({"seed": self.seed, **total, "faults": happened}))

    def stop(self):
        self.ended.set()
        for job in list(self.jobs):
            job.drained.set()
        for worker in self.workers():
            if worker.process:
                worker.process.kill()
        if self.site:
            self.site.broker("stop")

    def conclude(self):
        """Removes the logs, or else prints what they say about the failure. The broker must still exist."""
        if not self.wrongs:
            return shutil.rmtree(self.folder)
        for site in Site.started:
            site.keep_logs()
        evidence.print_all(self.folder, list(self.wrongs))
        sys.exit(f"soak: {len(self.wrongs)} things were wrong; seed {self.seed}, logs in {self.folder}")


parser = argparse.ArgumentParser()
parser.add_argument("minutes", type=float, nargs="?", default=1)
parser.add_argument("--seed", type=int, default=int(time.time()))
parser.add_argument("--cluster", action="store_true")
parser.add_argument("--power-cuts", type=int)
parser.add_argument("--unequal-hosts", action="store_true")
parser.add_argument("--applications", action="store_true")
parser.add_argument("--sabotage", action="store_true")
arguments = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it has got TERM"))
soak = Soak(arguments)
try:
    soak.set_up(3 if arguments.cluster else 1)
    if arguments.cluster:
        soak.run(trouble.acts, plan.cluster_job, lanes=1)
    elif arguments.unequal_hosts:
        unequal_hosts.run(soak)
        soak.print_figures({})
    elif arguments.applications:
        applications.run(soak)
        soak.print_figures({})
    elif arguments.power_cuts:
        power_cut_queues.run(soak, arguments.power_cuts)
        power_cuts.run(soak, arguments.power_cuts)
        soak.print_figures({})
    else:
        minutes = math.ceil(arguments.minutes)
        make_trouble = trouble.at_random(arguments.minutes)
        soak.run(make_trouble, plan.short_job, LANES, BAD_HOST_JOBS * minutes, POWER_CUTS * minutes)
except BaseException:  # INT and TERM also come from a time limit of CI, and the logs then show what was stuck
    soak.wrong(f"the soak has given up: {traceback.format_exc()}")
try:
    soak.conclude()
finally:
    soak.stop()
