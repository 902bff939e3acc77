"""Acts as an application that owns queues and exchanges. The first argument names one of the functions below."""

import json
import os
import sys
import time

import pika


def queue(name, *words):
    """Declares a queue, with arguments given as NAME=VALUE."""
    pairs = (word.split("=", 1) for word in words)
    arguments = {key: json.loads(value) if value.isdigit() else value for key, value in pairs}
    channel.queue_declare(name, durable=True, arguments=arguments)


def delete(name):
    channel.queue_delete(name)


def bind(name, exchange, kind, key):
    channel.exchange_declare(exchange, kind, durable=True)
    channel.queue_bind(name, exchange, key)


def publish(exchange, key, *bodies):
    """Fails if no queue is bound for the key. The start of each body is also its message's ID."""
    for body in bodies:
        properties = pika.BasicProperties(message_id=body[:20], timestamp=int(time.time() * 1000))
        channel.basic_publish(exchange, key, body, properties, mandatory=True)


def publish_bare(name, body):
    """Publishes a message without any property."""
    channel.basic_publish("", name, body, mandatory=True)


def reject(name):
    delivery, _, _ = channel.basic_get(name)
    channel.basic_reject(delivery.delivery_tag, requeue=False)


def holds(name, count):
    """Waits until the queue has this many ready messages."""
    deadline = time.monotonic() + 10
    while (found := channel.queue_declare(name, passive=True).method.message_count) != int(count):
        assert time.monotonic() < deadline, f"{name} holds {found} messages"
        time.sleep(0.02)


with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    globals()[sys.argv[1]](*sys.argv[2:])
