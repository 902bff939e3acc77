"""The random draw of a job: its queue, its tasks, and the options and health of each worker."""

from dataclasses import dataclass

from tasks import KINDS, PERSISTENT_KINDS

# A worker gets one choice from each list. A new option of `worker` belongs here.
WORKER_OPTIONS = {
    "slots": [[], ["--concurrency", "2"], ["--concurrency", "4"]],
    "prefetch": [[], [], ["--prefetch", "20"], ["--prefetch", "0"]],
    "exit": [[], [], [], ["--exit-when-empty"], ["--until-done"], ["--idle-timeout", "1s"], ["--max-tasks", "30"]],
    "breaker": [[], [], ["--circuit-breaker", "off"], ["--circuit-breaker", "2s"]],
    "logs": [[], [], ["--log-dir", "LOGS"]],  # LOGS is a folder that the workers of a job share
}
# Starts per second, the same for all workers of a job. Even a busy machine could exceed the lower one.
RATES = [None, None, None, None, None, 40, 150]
QUEUE_TYPES = [None, None, "classic", "quorum"]
RETRIES = [0, 1, 2, 2]
HEALTH = ["healthy", "healthy", "healthy", "broken", "half-broken"]


@dataclass
class WorkerPlan:
    options: list
    retries: int = 2
    health: str = "healthy"


@dataclass
class Plan:
    queue_type: str | None  # the value of --queue-type
    workers: list
    shares: dict  # how likely each kind of task is
    mode: str | None = None  # "lines" or "json-lines" for a persistent command, whose results are checked
    rate: int | None = None  # starts per second
    files: float = float("inf")  # how many files of tasks are sent, at most
    singles: float = float("inf")  # how many tasks are sent one by one, at most
    operators: int = 0  # how many threads run subcommands; without any, the job lasts until the soak ends
    turns: int = 0  # how often each of them does
    is_awaited: bool = False  # whether `wait` and a worker with --until-done must see its end
    is_abandoned: bool = False  # whether the workers are stopped with tasks left
    has_priorities: bool = False
    history: str | None = None  # whether "all" or only "some" processes get --history


def shares(kinds, bad_factor=1):
    """The usual share of each kind, with that of the quick failures multiplied."""
    quick_failures = ("never", "fatal", "refuse")
    return {kind: share * (bad_factor if kind in quick_failures else 1) for kind, (share, _) in kinds.items()}


def short_job(random):
    mode = random.choice([None, None, None, "lines", "json-lines"])
    rate = random.choice(RATES)
    workers = [
        WorkerPlan(
            [word for choices in WORKER_OPTIONS.values() for word in random.choice(choices)],
            random.choice(RETRIES),
            random.choice(HEALTH),
        )
        for _ in range(random.randint(1, 3))
    ]
    return Plan(
        queue_type=random.choice(QUEUE_TYPES),
        workers=workers,
        shares=shares(PERSISTENT_KINDS if mode else KINDS, bad_factor=random.choice([0, 1, 10, 100])),
        mode=mode,
        rate=rate,
        files=random.randint(1, 2),
        singles=random.randint(0, 25),
        operators=2,
        turns=random.randint(4, 16),
        is_abandoned=random.random() < 0.25,
        is_awaited=random.random() < 0.3,
        history=random.choice([None, "all", "all", "some"]),
    )


def cluster_job(random):
    """One job that lasts through all faults of a cluster. A classic queue is gone for as long as its node is."""
    workers = [
        WorkerPlan(random.choice(WORKER_OPTIONS["slots"]) + random.choice(WORKER_OPTIONS["prefetch"])) for _ in range(4)
    ]
    return Plan(queue_type="quorum", workers=workers, shares=shares(KINDS), history="all")
