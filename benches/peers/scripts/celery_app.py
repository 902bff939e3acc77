"""A Celery application with one task that does nothing."""

import os

from celery import Celery
from kombu import Queue

app = Celery("bench", broker=os.environ["AMQP_URL"].replace("amqp://", "pyamqp://"))
app.conf.update(
    task_default_queue=os.environ["TASK_QUEUE"],
    task_queues=[Queue(os.environ["TASK_QUEUE"], durable=True)],
    task_acks_late=True,
    task_ignore_result=True,
    worker_prefetch_multiplier=int(os.environ.get("PREFETCH", "100")),
    broker_connection_retry_on_startup=True,
    worker_enable_remote_control=False,
)


def do_nothing(_body: str) -> None:
    pass


nothing = app.task(do_nothing, name="nothing")
