"""The programs, the environment and the broker that rows use."""

from __future__ import annotations

import os
import shutil
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

import pika
import pika.exceptions
from pika.adapters.blocking_connection import BlockingChannel

# System directories come first. A version manager's shim adds some 80 ms to each start of an interpreter, and
# xargs and amqp-consume search PATH again for every task.
PATH = f"/usr/bin:/bin:{os.environ.get('PATH', '')}"


class Skip(Exception):
    """A contender cannot run here. The message gives the reason."""


@dataclass
class Lab:
    root: Path
    url: str
    quick: bool
    scratch: Path = field(init=False)
    help_texts: dict[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.bin_dir = Path(os.environ["BIN_DIR"])
        self.scratch = self.root / "target" / "bench"
        self.scratch.mkdir(parents=True, exist_ok=True)
        self._connection: pika.BlockingConnection | None = None

    # --- Programs

    def ours(self, name: str) -> str:
        return str(self.bin_dir / name)

    def peers(self) -> str:
        return str(self.root / "target" / "peers" / "release" / "examples" / "peers")

    def python(self) -> str:
        """The virtual environment's interpreter, which links to the real one and never to a shim."""
        return str(self.root / "target" / "venv" / "bin" / "python3")

    def script(self, *path: str) -> str:
        return str(self.root.joinpath(*path))

    def tool(self, name: str) -> str:
        found = shutil.which(name, path=PATH)
        if not found:
            raise Skip(f"{name} is not installed")
        return found

    def need_option(self, program: str, option: str) -> None:
        """Skips the contender if the binary under test lacks this option."""
        if program not in self.help_texts:
            output = subprocess.run([self.ours(program), "--help"], capture_output=True, text=True)
            self.help_texts[program] = output.stdout
        if option not in self.help_texts[program]:
            raise Skip(f"this {program} has no {option}")

    def environment(self, queue: str, url: str | None = None) -> dict[str, str]:
        """The environment of every contender."""
        parts = urlsplit(url or self.url)
        return {
            **{k: v for k, v in os.environ.items() if not k.startswith(("AMQP_", "TASK_", "PYTHON"))},
            "PATH": PATH,
            # GNU `true` loads the locale only if it has an argument, which would slow xargs and parallel alone.
            "LC_ALL": "C",
            # GNU parallel starts a shell per task: give it the fastest.
            "PARALLEL_SHELL": "/bin/sh",
            "AMQP_URL": url or self.url,
            "AMQP_HOST": parts.hostname or "localhost",
            "AMQP_PORT": str(parts.port or 5672),
            "TASK_QUEUE": queue,
        }

    def size(self, full: int, quick: int) -> int:
        return quick if self.quick else full

    # --- The broker

    def channel(self) -> BlockingChannel:
        """Opens a channel, reconnecting if the broker has closed the idle connection."""
        if self._connection is not None:
            try:
                self._connection.process_data_events(0)
                return self._connection.channel()
            except pika.exceptions.AMQPError:
                self._connection = None
        self._connection = pika.BlockingConnection(pika.URLParameters(self.url))
        return self._connection.channel()

    def control_broker(self, *words: str) -> str:
        """Runs rabbitmqctl for the private broker, and returns its output."""
        environment = {name: value for name, value in os.environ.items() if name != "AMQP_URL"}
        command = [self.script("scripts", "broker"), "ctl", *words]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise Skip("needs the private broker")
        return result.stdout.strip()

    def empty(self, queue: str) -> None:
        channel = self.channel()
        channel.queue_declare(queue, durable=True)
        channel.queue_purge(queue)
        channel.close()

    def fill(self, queue: str, count: int, body: str = "0123456789abcdef") -> None:
        """Replaces the queue's content with `count` identical persistent tasks."""
        self.empty(queue)
        subprocess.run(
            [self.peers(), "publish", "--queue", queue, "--count", str(count), "--window", "1000", "--body", body],
            check=True,
            timeout=60,
            env=self.environment(queue),
        )

    def delete(self, *queues: str) -> None:
        channel = self.channel()
        for queue in queues:
            channel.queue_delete(queue)
        channel.close()
