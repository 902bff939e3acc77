"""The broker, and the links to it, which can be cut, slow or silent."""

import asyncio
import contextlib
import json
import os
import shutil
import subprocess
import threading
from pathlib import Path

import pika

ROOT = Path(__file__).resolve().parents[2]
BIN = Path(os.environ.get("BIN_DIR") or Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"), "debug")).resolve()
ENVIRONMENT = {
    name: value for name, value in os.environ.items() if not name.startswith(("AMQP_", "TASK_", "BROKER_NAME"))
}

# The nodes of a cluster give up one that is frozen after about this many seconds, instead of 60.
TICK = "net_ticktime = 5\n"
# A delay queue retries after five seconds if the work queue has no leader. RabbitMQ 4.3 also requeues the tasks
# of a lost node's workers after five seconds, instead of 60.
HAND_OVER = """[{rabbit, [{dead_letter_worker_publisher_confirm_timeout, 5000}, {consumer_disconnected_timeout, 5000},
{server_properties, [{dead_letter_worker_publisher_confirm_timeout, "5000"}]}]}].
"""


# The round trips of the links, in seconds, and how likely a process is to get each. `None` is no link.
DISTANCES = {None: 4, 0: 4, 0.03: 1, 0.12: 1}


class Links:
    """For each round trip, a proxy before each port."""

    def __init__(self, ports, round_trips):
        self.delay, self.is_silent, self.ends = 0, False, set()
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.ports = {trip: [self.run(self.listen(port, trip)) for port in ports] for trip in round_trips}

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    async def listen(self, port, round_trip):
        server = await asyncio.start_server(lambda *client: self.serve(port, round_trip / 2, *client), "127.0.0.1", 0)
        return server.sockets[0].getsockname()[1]

    async def serve(self, port, latency, client_in, client_out):
        try:
            broker_in, broker_out = await asyncio.open_connection("127.0.0.1", port)
        except OSError:
            return client_out.close()
        ends = {client_out, broker_out}
        self.ends |= ends
        await asyncio.gather(self.carry(client_in, broker_out, latency), self.carry(broker_in, client_out, latency))
        self.ends -= ends

    async def carry(self, source, sink, latency):
        """`delay` is a fault that also limits the bandwidth, while `latency` only shifts each piece in time."""
        piece = b"-"
        try:
            while piece:
                piece = await source.read(16384)
                await asyncio.sleep(self.delay)
                while self.is_silent:
                    await asyncio.sleep(0.02)
                if latency:
                    self.loop.call_later(latency, self.deliver, sink, piece)
                else:
                    sink.write(piece)
                await sink.drain()
        except OSError:
            pass
        await asyncio.sleep(latency)
        sink.close()

    @staticmethod
    def deliver(sink, piece):
        if not sink.is_closing():
            sink.write(piece)

    async def abort(self):
        for end in self.ends:
            end.transport.abort()

    def cut(self):
        self.run(self.abort())


class Site:
    """A private broker of one node, or of three."""

    started = []

    def __init__(self, nodes, folder, purpose="soak"):
        self.name, self.folder = f"{purpose}-{os.getpid()}", folder
        (folder / "advanced").write_text(HAND_OVER)
        options = ["--advanced", folder / "advanced"]
        if nodes == 3:
            (folder / "conf").write_text(TICK)
            options += ["--cluster", "3", "--conf", folder / "conf"]
        self.url = self.broker("start", *options).split()[-1]
        self.started.append(self)
        self.ports = [int(url.rpartition(":")[2]) for url in self.url.split(",")]
        self.links = Links(self.ports, [trip for trip in DISTANCES if trip is not None])

    def draw_url(self, random, is_near=False):
        """The broker's URL, directly or through a link."""
        chances = {trip: chance for trip, chance in DISTANCES.items() if not (is_near and trip)}
        [trip] = random.choices(list(chances), list(chances.values()))
        if trip is None:
            return self.url
        return ",".join(f"amqp://guest:guest@127.0.0.1:{port}" for port in self.links.ports[trip])

    def broker(self, verb, *words, node=None):
        """Runs scripts/broker for all nodes, or for one."""
        name = f"{self.name}-{node}" if node else self.name
        done = subprocess.run(
            [ROOT / "scripts/broker", verb, "--name", name, *words], capture_output=True, text=True, env=ENVIRONMENT
        )
        if done.returncode:
            raise RuntimeError(f"scripts/broker {verb} --name {name} {words}: {done.stdout}{done.stderr}")
        return done.stdout

    def keep_logs(self):
        """Copies the logs to the soak's folder, unless `stop` has deleted them."""
        source, copy = ROOT / "target/brokers" / self.name, self.folder / "brokers" / self.name
        with contextlib.suppress(OSError):
            shutil.copytree(source, copy, ignore=shutil.ignore_patterns("data", "home"), dirs_exist_ok=True)

    def ctl(self, *words, node=None):
        return self.broker("ctl", "-q", *words, node=node)

    def evaluate(self, expression, node=None):
        """Evaluates an Erlang expression in the broker."""
        return self.broker("ctl", "eval", f"{expression}.", node=node).strip()

    def queue_info(self, queue, what, node=None):
        """A property of a queue, or 0 if the queue does not exist."""
        lookup = f'rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>))'
        found = f"proplists:get_value({what}, rabbit_amqqueue:info(Q, [{what}]))"
        return self.evaluate(f"case {lookup} of {{ok, Q}} -> {found}; _ -> 0 end", node)

    def kill(self):
        """Kills the broker. It first writes its list of queues to disk: the manual says that a kill can lose a
        queue that another process has just created, and new jobs create queues all the time."""
        sync = "[catch dets:sync(T) || T <- dets:all()], catch mnesia:sync_log()"
        with contextlib.suppress(RuntimeError):
            self.evaluate(f'{sync}, os:cmd("kill -9 " ++ os:getpid())')
        with contextlib.suppress(RuntimeError):  # unless that has failed, it is dead already
            self.broker("kill")

    def depths(self, queue):
        """The ready and unacknowledged messages of `queue` and its delay queues, where there are any. Returns None
        if the broker cannot tell."""
        name = "binary_to_list(element(4, amqqueue:get_name(Q)))"
        is_wanted = f're:run({name}, "^{queue}($|.delay)") /= nomatch'
        # Only the node of its leader knows the depth of a quorum queue. The others say 0.
        info = "rpc:call(amqqueue:qnode(Q), rabbit_amqqueue, info, [Q, [messages]], 5000)"
        depth = f"case {info} of [{{messages, N}}] when is_integer(N) -> N end"
        # Lists of strings and numbers are printed as JSON.
        queues = f"[[{name}, {depth}] || Q <- rabbit_amqqueue:list(), {is_wanted}]"
        try:
            listed = self.evaluate(f"true = rabbit:is_running(), {queues}")
        except RuntimeError:
            return None
        return {name: depth for name, depth in json.loads(listed) if depth}

    def take_all(self, queue):
        """Yields the name and headers of each ready task and removes it, with a client that is not under test.
        Stops early if the queue is missing or the broker fails."""
        timeouts = {"socket_timeout": 5, "stack_timeout": 5, "heartbeat": 5}
        with contextlib.suppress(
            pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException
        ):
            with pika.BlockingConnection(
                pika.ConnectionParameters("127.0.0.1", self.ports[0], **timeouts)
            ) as connection:
                channel = connection.channel()
                channel.basic_qos(prefetch_count=100)
                for method, properties, body in channel.consume(queue, inactivity_timeout=0.2):
                    if not method:
                        return
                    headers = properties.headers or {}
                    yield headers.get("name") or body.split()[0].decode(), headers
                    channel.basic_ack(method.delivery_tag)

    def leader(self, queue, asked):
        """The number of the node with the leader of `queue`, as node `asked` knows; 0: there is none."""
        name, _, host = self.queue_info(queue, "leader", asked).partition("@")
        return int(name.rpartition("-")[2]) if host else 0
