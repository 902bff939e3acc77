"""Sends COUNT confirmed tasks with pika's asynchronous adapter, at most WINDOW unconfirmed. Prints count and time."""

import os
import sys
import time
from typing import Any

import pika
from pika.channel import Channel
from pika.connection import Connection
from pika.spec import Basic

COUNT = int(sys.argv[1])
WINDOW = int(sys.argv[2])
PERSISTENT = pika.BasicProperties(delivery_mode=2)


class Publisher:
    def __init__(self, channel: Channel) -> None:
        self.channel = channel
        self.queue = os.environ["TASK_QUEUE"]
        self.sent = 0
        channel.confirm_delivery(self.on_confirm, lambda _frame: self.publish_until(WINDOW))

    def publish_until(self, limit: int) -> None:
        while self.sent < min(limit, COUNT):
            self.channel.basic_publish("", self.queue, b"0123456789abcdef", PERSISTENT, mandatory=True)
            self.sent += 1

    def on_confirm(self, frame: Any) -> None:
        if not isinstance(frame.method, Basic.Ack):
            sys.exit("the broker refused a task")
        confirmed = frame.method.delivery_tag
        if confirmed == COUNT:
            print(COUNT, time.monotonic() - started)
            connection.close()
        self.publish_until(confirmed + WINDOW)


def on_open(opened: Connection) -> None:
    opened.channel(on_open_callback=Publisher)


def on_close(_connection: Connection, _reason: BaseException) -> None:
    connection.ioloop.stop()


started = time.monotonic()
connection = pika.SelectConnection(pika.URLParameters(os.environ["AMQP_URL"]), on_open, on_close_callback=on_close)
connection.ioloop.start()
