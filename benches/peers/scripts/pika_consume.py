"""Consumes and acknowledges tasks with pika. Takes COUNT PREFETCH; prints the count and the time without imports."""

import os
import sys
import time
from typing import Any

import pika

count = int(sys.argv[1])
prefetch = int(sys.argv[2])
started = time.monotonic()
connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
channel = connection.channel()
channel.queue_declare(os.environ["TASK_QUEUE"], durable=True)
channel.basic_qos(prefetch_count=prefetch)
done = 0


def callback(_channel: object, method: Any, _properties: object, _body: bytes) -> None:
    global done
    channel.basic_ack(method.delivery_tag)
    done += 1
    if done == count:
        channel.stop_consuming()


channel.basic_consume(os.environ["TASK_QUEUE"], callback)
channel.start_consuming()
connection.close()
print(count, time.monotonic() - started)
