"""Jobs of good tasks with one bad host. They run when the faults are over, since the healthy worker must stay.

Rule 4: with retries on and a healthy worker that stays connected, no good task becomes a dead letter.
"""

import itertools

from job import Job
from plan import QUEUE_TYPES, WORKER_OPTIONS, Plan, WorkerPlan

HEALTH = ["broken", "slowly-broken", "hanging", "half-broken"]
SIZES = [1, 2, 4, 12, 60]
# How long the workers may take to connect, in seconds.
START_TIMEOUT = 60


def draws(random, count):
    """Functions that draw a plan each. Every kind of bad host occurs equally often."""
    kinds = itertools.cycle(random.sample(HEALTH, len(HEALTH)))
    return [lambda random, health=health: draw(random, health) for health in itertools.islice(kinds, count)]


def draw(random, health):
    retries = random.choice([1, 1, 2, 3])
    breaker = random.choice([[], ["--circuit-breaker", "20s"]])

    def options():
        return random.choice(WORKER_OPTIONS["slots"]) + random.choice(WORKER_OPTIONS["prefetch"]) + breaker

    workers = [WorkerPlan(options(), retries), WorkerPlan(options(), retries, health)]
    return Plan(queue_type=random.choice(QUEUE_TYPES), workers=workers, shares={"nap": 1, "long": 1})


class BadHostJob(Job):
    def work(self):
        for worker in self.workers:
            worker.start()
        if not self.soak.holds_within(START_TIMEOUT, lambda: all(worker.has_connected() for worker in self.workers)):
            self.wrong("the workers do not connect")
        random = self.chance("tasks")
        size = random.choice(SIZES)
        kind = random.choice(list(self.plan.shares)) if size < max(SIZES) else "nap"
        self.producers[-1].send_file([f"{self.queue}-{number}-{kind}" for number in range(size)])

    def check(self):
        for task, headers in list(self.ledger.dead.items())[:3]:
            self.wrong(f"a good task has died beside a healthy worker: {task}: {headers.get('task-error')}")
        figures = super().check()
        figures.update(bad_host_jobs=1)
        return figures
