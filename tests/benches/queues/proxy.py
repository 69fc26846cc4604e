"""A TCP proxy that can hold back traffic, and that counts interrupted pops."""

import asyncio
import re
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

HOST = "127.0.0.1"
TASK_ID = re.compile(rb'"job-(\d+)"')
SELECT = re.compile(rb"\r\nSELECT\r\n\$\d\r\n(\d+)\r\n", re.IGNORECASE)


@dataclass
class Pops:
    """The pops in one database."""

    # `BRPOP`s that ended with a closed connection or an unknown outcome. Each can lose one job.
    broken: int = 0
    # Tasks that were sent to a Celery worker, whose write to the hash `unacked` wasn't confirmed.
    unrecorded: set[int] = field(default_factory=set)


@dataclass
class Tap:
    """Follows one connection of a client that waits for each reply."""

    all_pops: defaultdict[int, Pops]
    database: int = 0
    request: bytes = b""
    reply: bytes = b""

    @property
    def pops(self) -> Pops:
        return self.all_pops[self.database]

    def is_pop(self) -> bool:
        return b"\r\nBRPOP\r\n" in self.request[:20].upper()

    def on_request(self, data: bytes) -> None:
        self.request = data if self.reply else self.request + data
        self.reply = b""
        if selected := SELECT.search(data):
            self.database = int(selected[1])

    def on_reply(self, data: bytes) -> None:
        self.reply += data
        if self.is_pop():
            self.pops.broken += data.startswith(b"-UNKNOWN")
            self.pops.unrecorded.update(map(int, TASK_ID.findall(self.reply)))
        elif b"HSET\r\n$7\r\nunacked\r\n" in self.request and b"*2\r\n:" in self.reply:
            self.pops.unrecorded.difference_update(map(int, TASK_ID.findall(self.request)))

    def on_close(self) -> None:
        self.pops.broken += self.is_pop() and not self.reply


class Proxy:
    """Passes each connection to the port that `choose` returns. Data waits while `is_open` is clear."""

    def __init__(self, choose: Callable[[], int | None], pops: defaultdict[int, Pops] | None = None) -> None:
        self.choose, self.pops = choose, pops
        self.targets: dict[asyncio.StreamWriter, int] = {}
        self.is_open = asyncio.Event()
        self.is_open.set()

    def disconnect(self, port: int) -> None:
        for client, target in self.targets.items():
            if target == port:
                client.transport.abort()

    async def serve(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        tap = None if self.pops is None else Tap(self.pops)
        with suppress(OSError, asyncio.CancelledError):
            if port := self.choose():
                self.targets[client] = port
                replies, server = await asyncio.open_connection(HOST, port)
                await asyncio.gather(
                    self.copy(requests, server, tap.on_request if tap else None),
                    self.copy(replies, client, tap.on_reply if tap else None),
                )
        self.targets.pop(client, None)
        client.close()
        if tap:
            tap.on_close()

    async def copy(
        self, source: asyncio.StreamReader, sink: asyncio.StreamWriter, observe: Callable[[bytes], None] | None
    ) -> None:
        with suppress(OSError):
            while (data := await source.read(1 << 16)) and await self.is_open.wait() and not sink.is_closing():
                if observe:
                    observe(data)
                sink.write(data)
                await sink.drain()
        sink.close()
