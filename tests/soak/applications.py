"""Workers on an application's queues, which share a topic exchange and a dead-letter queue. They run when the broker's
faults are over, while the workers are stopped and killed, and the application replaces its queues.

Rule 16: the application's objects stay as it has declared them, and each task runs on its own queue with its key.
"""

import shutil
import signal
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pika
from broker import BIN, ENVIRONMENT
from runs import STUCK

ROUNDS = 3
TASKS_PER_ROUND = 8

# A bad task fails until the file `fixed` exists, and a flaky task at its first attempt.
SCRIPT = """
sleep 0.1
case $0 in
*bad) [ -e fixed ] || exit 3 ;;
*flaky) [ "$TASK_ATTEMPT" != 1 ] || exit 4 ;;
esac
echo "$0 $TASK_QUEUE $TASK_EXCHANGE $TASK_ROUTING_KEY" >> succeeded
"""


class RuleBroken(Exception):
    pass


class Application:
    def __init__(self, soak, queue_type):
        self.soak, self.queue_type = soak, queue_type
        self.name = f"application-{queue_type}"
        self.random = soak.chance(self.name)
        self.folder = soak.folder / self.name
        self.folder.mkdir()

        self.failed = f"{self.name}-failed"
        self.versions = {f"{self.name}-mail": 0, f"{self.name}-bills": 0}  # each queue's changing argument
        self.workers = {}
        self.expected = set()  # the lines of the file `succeeded`

    def run(self):
        try:
            self.set_up()
            for number in range(ROUNDS):
                self.work(number)
                self.replace(self.random.choice(list(self.versions)))
            self.replay()
            self.check()
        except (RuleBroken, pika.exceptions.AMQPError, subprocess.TimeoutExpired) as error:
            self.soak.wrong(f"{self.name}: {error!r}")
        else:
            shutil.rmtree(self.folder)
        finally:
            for worker in self.workers.values():
                worker.kill()
                worker.wait()
        return Counter(applications=1)

    # --- The application

    @contextmanager
    def channel(self):
        with pika.BlockingConnection(pika.URLParameters(self.soak.site.url)) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            yield channel

    def declare(self, channel, queue):
        arguments = {
            "x-queue-type": self.queue_type,
            "x-dead-letter-exchange": "",
            "x-dead-letter-routing-key": f"{self.failed}-{self.versions[queue]}",
        }
        channel.queue_declare(queue, durable=True, arguments=arguments)

    def create(self, channel, queue):
        self.declare(channel, queue)
        channel.queue_bind(queue, self.name, f"{queue}.*")

    def set_up(self):
        with self.channel() as channel:
            channel.exchange_declare(self.name, "topic", durable=True)
            channel.queue_declare(self.failed, durable=True, arguments={"x-queue-type": self.queue_type})
            for queue in self.versions:
                self.create(channel, queue)

        for queue in self.versions:
            self.start_worker(queue)

    def publish(self, round_number):
        with self.channel() as channel:
            for queue in self.versions:
                kinds = ["bad", *self.random.choices(["ok", "flaky"], k=TASKS_PER_ROUND - 1)]
                for number, kind in enumerate(kinds):
                    task, key = f"{round_number}-{number}-{kind}", f"{queue}.{self.random.randrange(100)}"
                    channel.basic_publish(self.name, key, task, pika.BasicProperties(message_id=task), mandatory=True)
                    self.expected.add(f"{task} {queue} {self.name} {key}")

    def replace(self, queue):
        """Changes an argument of the idle `queue`. A worker that declares the queue during its deletion would create
        it, as the manual says, so the worker gets time to settle first."""
        time.sleep(1)

        # RabbitMQ 3.10 does not cancel the consumers of a quorum queue that is declared again at once.
        shortest_gap = 0.5 if self.queue_type == "quorum" else 0
        with self.channel() as channel:
            channel.queue_delete(queue)
            time.sleep(self.random.choice([shortest_gap, 1, 3]))
            self.versions[queue] += 1
            self.create(channel, queue)

    # --- Our commands

    def line(self, queue, *words):
        return [BIN / "worker", *words, "-q", queue, "--dead-letter-queue", self.failed]

    def start_worker(self, queue):
        options = ["-j", self.random.choice("13"), "--retries", "2", "--backoff", "100ms", "--circuit-breaker", "off"]
        line = [*self.line(queue), *options, "--", "sh", "-c", SCRIPT, "{}"]
        environment = ENVIRONMENT | {"AMQP_URL": self.soak.site.draw_url(self.random)}

        with (self.folder / f"{queue}.log").open("a") as log:
            self.workers[queue] = subprocess.Popen(line, cwd=self.folder, env=environment, stdout=log, stderr=log)

    def call(self, queue, *words, codes=(0,)):
        environment = ENVIRONMENT | {"AMQP_URL": self.soak.site.url}
        done = subprocess.run(self.line(queue, *words), env=environment, capture_output=True, text=True, timeout=STUCK)
        if done.returncode not in codes:
            raise RuleBroken(f"{words} on {queue} has ended with {done.returncode}: {done.stderr[-600:]}")

    def await_end(self):
        for queue in self.versions:
            self.call(queue, "wait", codes=(0, 1))

    def work(self, round_number):
        self.publish(round_number)

        queue = self.random.choice(list(self.versions))
        time.sleep(self.random.uniform(0, 1))
        self.workers[queue].send_signal(self.random.choice([signal.SIGTERM, signal.SIGKILL]))
        self.workers[queue].wait(STUCK)
        self.start_worker(queue)

        self.await_end()
        self.await_consumers()

    def await_consumers(self):
        def has_consumers():
            with self.channel() as channel:
                return all(channel.queue_declare(queue, passive=True).method.consumer_count for queue in self.versions)

        if not self.soak.holds_within(STUCK, has_consumers):
            raise RuleBroken("a worker does not consume from its queue")

    def replay(self):
        (self.folder / "fixed").touch()
        for queue in self.versions:
            self.call(queue, "dead", "replay")
        self.await_end()

    def check(self):
        succeeded = set((self.folder / "succeeded").read_text().splitlines())
        if succeeded != self.expected:
            missing, extra = sorted(self.expected - succeeded), sorted(succeeded - self.expected)
            raise RuleBroken(f"these runs are missing: {missing[:3]}; these are wrong: {extra[:3]}")

        with self.channel() as channel:
            for queue in self.versions:
                self.declare(channel, queue)


def run(soak):
    with ThreadPoolExecutor(2) as pool:
        soak.figures += pool.map(lambda queue_type: Application(soak, queue_type).run(), ["classic", "quorum"])
