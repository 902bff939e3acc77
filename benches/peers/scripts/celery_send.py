"""Sends COUNT tasks with Celery, over one producer. Prints the count and the time without imports."""

import sys
import time

from celery_app import app, nothing

count = int(sys.argv[1])
with app.producer_or_acquire() as producer:
    started = time.monotonic()
    for _ in range(count):
        nothing.apply_async(["0123456789abcdef"], producer=producer)
    print(count, time.monotonic() - started)
