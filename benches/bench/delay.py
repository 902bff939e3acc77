"""A TCP proxy that delays all bytes, each way, and may limit their rate."""

from __future__ import annotations

import asyncio
import threading
import time
from urllib.parse import urlsplit

CHUNK, PACED_CHUNK = 65536, 16384
# How late a timer may be without slowing a paced link, in seconds.
TIMER_SLACK = 0.01


class DelayProxy:
    """A proxy in front of a broker. Connect to `url`."""

    def __init__(self, url: str, seconds: float):
        parts = urlsplit(url)
        self.target = (parts.hostname, parts.port or 5672)
        self.user = parts.netloc.rpartition("@")[0]
        self.seconds = seconds
        self.bytes_per_second: float | None = None
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)

    def __enter__(self) -> DelayProxy:
        self.thread.start()
        self.listen(0)
        self.url = f"amqp://{self.user}@127.0.0.1:{self.port}"
        return self

    def listen(self, port: int) -> None:
        starting = asyncio.start_server(self.serve, "127.0.0.1", port)
        self.server = asyncio.run_coroutine_threadsafe(starting, self.loop).result()
        self.port: int = self.server.sockets[0].getsockname()[1]

    def interrupt(self, seconds: float) -> None:
        """Closes all connections, and refuses new ones for this time."""
        self.loop.call_soon_threadsafe(self.server.close)
        asyncio.run_coroutine_threadsafe(self.cancel_all(), self.loop).result()
        time.sleep(seconds)
        self.listen(self.port)

    def __exit__(self, *_exception: object) -> None:
        asyncio.run_coroutine_threadsafe(self.cancel_all(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()

    async def cancel_all(self) -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def serve(self, client_in: asyncio.StreamReader, client_out: asyncio.StreamWriter) -> None:
        broker_in, broker_out = await asyncio.open_connection(*self.target)
        try:
            await asyncio.gather(self.forward(client_in, broker_out), self.forward(broker_in, client_out))
        except asyncio.CancelledError:
            pass  # asyncio would complain of a handler that was cancelled
        finally:
            broker_out.close()
            client_out.close()

    async def forward(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        """Delays each chunk independently, which adds latency without limiting throughput."""
        due = 0.0
        while True:
            try:
                chunk = await source.read(PACED_CHUNK if self.bytes_per_second else CHUNK)
            except ConnectionError:
                chunk = b""

            if self.bytes_per_second:
                due = max(due, self.loop.time() - TIMER_SLACK) + len(chunk) / self.bytes_per_second
                await asyncio.sleep(due - self.loop.time())
            self.loop.call_later(self.seconds, self.deliver, sink, chunk)
            if not chunk:
                return

    @staticmethod
    def deliver(sink: asyncio.StreamWriter, chunk: bytes) -> None:
        if chunk and not sink.is_closing():
            sink.write(chunk)
        elif not chunk:
            sink.close()
