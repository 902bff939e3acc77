"""Declares the durable queue TASK_QUEUE, with arguments given as NAME=JSON, as another program would.

The word `auto_delete` sets that property. With `exclusive`, this program then consumes exclusively until it is killed.
"""

import json
import os
import sys

import pika

words = sys.argv[1:]
pairs = (word.split("=", 1) for word in words if "=" in word)
arguments = {name: json.loads(value) for name, value in pairs}
queue = os.environ["TASK_QUEUE"]

with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
    channel = connection.channel()
    channel.queue_declare(queue, durable=True, auto_delete="auto_delete" in words, arguments=arguments)

    if "exclusive" in words:
        channel.basic_consume(queue, print, exclusive=True)
        channel.start_consuming()
