"""Runs empty tasks with Celery and late acknowledgement. Takes COUNT PREFETCH [POOL]; prints count and time."""

import sys
import time

from celery.worker import state
from celery_app import app

count = int(sys.argv[1])
times: list[float] = []


class Done:
    """Replaces Celery's set of successful requests, which every pool updates."""

    def add(self, _request: object) -> None:
        times.append(time.monotonic())
        if len(times) == count:
            state.should_stop = 0

    def clear(self) -> None:
        """Called by the processes of a pool."""


state.successful_requests = Done()
pool = sys.argv[3] if len(sys.argv) > 3 else "solo"
app.conf.worker_prefetch_multiplier = int(sys.argv[2])
try:
    app.Worker(
        pool=pool,
        concurrency=1 if pool == "solo" else 2,
        loglevel="ERROR",
        without_gossip=True,
        without_mingle=True,
        without_heartbeat=True,
    ).start()
finally:
    # Time from the first task to the last, as Celery's startup takes longer than a thousand tasks.
    # Celery redirects `sys.stdout` to its log.
    print(len(times) - 1, times[-1] - times[0], file=sys.__stdout__)
