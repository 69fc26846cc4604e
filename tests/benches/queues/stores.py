"""One or two groups of kvraft, or three Redis servers, behind one load balancer or found by Sentinel."""

import asyncio
import itertools
import re
import signal
import subprocess
import time
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import ExitStack, closing
from pathlib import Path

from proxy import HOST, Pops, Proxy
from servers import addresses, serve_arguments, spawn

SERVERS = range(3)
PEER_OFFSET = 10_000
# Seconds after which a wait fails. RQ needs over two minutes to find an abandoned job.
TIMEOUT = 200


async def polls(what: str, progress: Callable[[], int] = lambda: 0) -> AsyncIterator[None]:
    """Yields five times a second. Raises `TimeoutError` if `progress` stays the same for `TIMEOUT`."""
    last, deadline = progress(), time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        yield
        await asyncio.sleep(0.2)
        if last != progress():
            last, deadline = progress(), time.monotonic() + TIMEOUT
    raise TimeoutError(f"waited {TIMEOUT} s for {what}")


async def exchange(port: int, request: str, end: bytes) -> str:
    """Returns the reply up to `end`, or nothing after an error or four seconds."""
    try:
        async with asyncio.timeout(4):
            reader, writer = await asyncio.open_connection(HOST, port)
            with closing(writer):
                writer.write(request.encode())
                return (await reader.readuntil(end)).decode(errors="replace")
    except (OSError, EOFError):
        return ""


async def ask(port: int, command: str) -> str:
    return await exchange(port, f"{command}\r\nPING\r\n", b"+PONG\r\n")


class Store(ExitStack, ABC):
    """Owns the processes, tasks and ports of a run. Clients connect to `port`, or ask the Sentinels."""

    def __init__(self, program: str, folder: Path, port: int, uses_sentinel: bool) -> None:
        super().__init__()
        self.uses_sentinel = uses_sentinel
        self.program, self.folder, self.port = program, folder, port
        self.ports = [port + 1 + it for it in SERVERS]
        self.servers: dict[int, subprocess.Popen[bytes]] = {}
        self.links: list[tuple[set[int], Proxy]] = []
        self.up: set[int] = set()
        self.turns = itertools.count()
        self.pops: defaultdict[int, Pops] = defaultdict(Pops)
        self.balancer = Proxy(self.choose, self.pops)

    @abstractmethod
    def start_server(self, server: int) -> None: ...

    @abstractmethod
    def sentinel_ports(self) -> list[int]: ...

    @abstractmethod
    async def start_links(self) -> None:
        """Starts the proxies between the servers, and the balancer's checks."""

    @abstractmethod
    async def is_leader(self, server: int) -> bool: ...

    @abstractmethod
    async def is_healthy(self, leader: int) -> bool:
        """Returns whether both other servers follow the leader."""

    def spawn(self, name: str, *command: object, folder: Path | None = None) -> subprocess.Popen[bytes]:
        return spawn(self, folder or self.folder, name, *command)

    def background(self, work: Coroutine[None, None, None]) -> None:
        self.callback(asyncio.create_task(work).cancel)

    async def link(self, port: int, target: int, cut_with: set[int], has_clients: bool = False) -> None:
        proxy = Proxy(lambda: target, self.pops if has_clients and self.uses_sentinel else None)
        self.links.append((cut_with, proxy))
        self.callback((await asyncio.start_server(proxy.serve, HOST, port)).close)

    def choose(self) -> int | None:
        return self.ports[sorted(self.up)[next(self.turns) % len(self.up)]] if self.up else None

    def mark(self, server: int, is_up: bool) -> None:
        if is_up:
            self.up.add(server)
        else:
            self.up.discard(server)
            self.balancer.disconnect(self.ports[server])

    async def start(self) -> None:
        self.callback((await asyncio.start_server(self.balancer.serve, HOST, self.port)).close)
        await self.start_links()
        for server in SERVERS:
            self.start_server(server)
        await self.recover()

    async def leader(self, other_than: int | None = None) -> int:
        async for _ in polls("a leader"):
            for server in SERVERS:
                if server != other_than and await self.is_leader(server):
                    return server
        raise AssertionError("polls doesn't end")

    async def recover(self) -> None:
        async for _ in polls("three healthy servers"):
            if await self.is_healthy(await self.leader()):
                return

    async def fail_leader(self, fault: str, seconds: float) -> None:
        """Keeps the leader down for this long, and until another server leads."""
        server = await self.leader()
        process = self.servers[server]
        cut = [proxy for ends, proxy in self.links if server in ends and fault == "cut"]
        for proxy in cut:
            proxy.is_open.clear()
        if fault != "cut":
            process.send_signal(signal.SIGKILL if fault == "kill" else signal.SIGSTOP)
        await asyncio.sleep(seconds)
        await self.leader(other_than=server)
        for proxy in cut:
            proxy.is_open.set()
        if fault == "kill":
            process.wait()
            self.start_server(server)
        process.send_signal(signal.SIGCONT)
        await self.recover()


class Kvraft(Store):
    def link_port(self, source: int, target: int) -> int:
        return self.port + 7 + 3 * source + target

    def sentinel_ports(self) -> list[int]:
        return self.proxied_ports()

    def more_options(self, server: int) -> list[str]:
        return []

    def proxied_ports(self) -> list[int]:
        """Clients reach the servers through proxies, which count the broken pops."""
        return [self.link_port(it, it) for it in SERVERS]

    def start_server(self, server: int) -> None:
        options = serve_arguments(server, self.proxied_ports() if self.uses_sentinel else self.ports)
        options += [f"--metrics={HOST}:{self.ports[server] + 3}", *self.more_options(server)]
        if self.uses_sentinel:
            options += [f"--listen={HOST}:{self.ports[server]}", "--master-names=jobs"]
        options += ["--through", addresses([self.link_port(server, it) for it in SERVERS])]
        self.servers[server] = self.spawn(f"server{server}", self.program, *options)

    async def start_links(self) -> None:
        for source, target in itertools.permutations(SERVERS, 2):
            await self.link(self.link_port(source, target), self.ports[target] + PEER_OFFSET, {source, target})
        for server in SERVERS:
            await self.link(self.link_port(server, server), self.ports[server], set(), has_clients=True)
            self.background(self.check(server))

    async def check(self, server: int) -> None:
        """Drops a server after three failed checks, as HAProxy does."""
        failures = 3
        while True:
            failures = 0 if await self.can_serve(server) else failures + 1
            self.mark(server, failures < 3)
            await asyncio.sleep(1)

    async def can_serve(self, server: int) -> bool:
        return " 200 " in await exchange(self.ports[server] + 3, "GET /health HTTP/1.0\r\n\r\n", b"\r\n")

    async def is_leader(self, server: int) -> bool:
        return f"leader_id:{server + 1}\r" in await ask(self.ports[server], "INFO")

    async def is_healthy(self, leader: int) -> bool:
        return all([it in self.up and await self.can_serve(it) for it in SERVERS])


class Groups(Kvraft):
    """This cluster and a second one, 16 ports above. The first four databases keep moving between them."""

    def __init__(self, program: str, folder: Path, port: int, uses_sentinel: bool) -> None:
        super().__init__(program, folder, port, uses_sentinel)
        (folder / "second").mkdir()
        self.second = self.enter_context(Kvraft(program, folder / "second", port + 16, uses_sentinel))
        self.second.pops, self.second.balancer = self.pops, self.balancer
        self.moves = 0

    def choose(self) -> int | None:
        ports = [group.ports[server] for group in (self, self.second) for server in sorted(group.up)]
        return ports[next(self.turns) % len(ports)] if ports else None

    async def change(self, *words: str) -> bool:
        """Runs a command such as `kvraft move`. Returns whether it has succeeded."""
        process = self.spawn("changes", self.program, *words, "--wait", "--store", addresses(self.ports))
        while process.poll() is None:
            await asyncio.sleep(0.1)
        return process.returncode == 0

    async def start(self) -> None:
        await asyncio.gather(super().start(), self.second.start())
        choices = ["--whole", "--independent-databases"]
        if not await self.change("join", f"{HOST}:{self.second.ports[0]}", *choices):
            raise OSError("the second group can't join")
        self.background(self.keep_moving())

    async def keep_moving(self) -> None:
        for group in itertools.cycle("21"):
            self.moves += await self.change("move", "--database", "0,1,2,3", "--to", group)
            await asyncio.sleep(1)

    async def fail_leader(self, fault: str, seconds: float) -> None:
        await asyncio.gather(super().fail_leader(fault, seconds), self.second.fail_leader(fault, seconds))


class Redis(Store):
    """A Sentinel listens 3 ports above each server. Sentinels and replicas reach a server 6 ports above its own."""

    def __init__(self, program: str, folder: Path, port: int, uses_sentinel: bool) -> None:
        super().__init__(program, folder, port, uses_sentinel)
        self.sentinels: dict[int, subprocess.Popen[bytes]] = {}

    def sentinel_ports(self) -> list[int]:
        return [port + 3 for port in self.ports]

    def spawn_redis(self, name: str, port: int, lines: list[str], *options: str) -> subprocess.Popen[bytes]:
        config = self.folder / name / "redis.conf"
        # A restarted server needs the role that Sentinel has written there.
        if not config.exists():
            config.parent.mkdir()
            config.write_text("\n".join([f"bind {HOST}", f"port {port}", f'dir "{config.parent}"', *lines, ""]))
        return self.spawn(name, self.program, config, *options)

    def start_server(self, server: int) -> None:
        lines = ["appendonly yes", "appendfsync always", 'save ""']
        lines += [f"replica-announce-port {self.ports[server] + 6}", "repl-diskless-sync-delay 0"]
        lines += ["min-replicas-to-write 1", "min-replicas-max-lag 2"]
        if server:
            lines.append(f"replicaof {HOST} {self.ports[0] + 6}")
        self.servers[server] = self.spawn_redis(f"server{server}", self.ports[server], lines)

    def start_sentinel(self, server: int) -> None:
        lines = [f"sentinel monitor jobs {HOST} {self.ports[0] + 6} 2"]
        lines += ["sentinel down-after-milliseconds jobs 2000", "sentinel failover-timeout jobs 5000"]
        self.sentinels[server] = self.spawn_redis(f"sentinel{server}", self.ports[server] + 3, lines, "--sentinel")

    async def start_links(self) -> None:
        for server, port in enumerate(self.ports):
            await self.link(port + 6, port, {server}, has_clients=True)
            self.start_sentinel(server)
        self.background(self.check())

    async def ask_sentinels(self, question: str) -> list[str]:
        return [await ask(port + 3, f"SENTINEL {question} jobs") for port in self.ports]

    async def check(self) -> None:
        """Sends all clients to the master that two Sentinels name."""
        while True:
            masters = await self.ask_sentinels("GET-MASTER-ADDR-BY-NAME")
            for server, port in enumerate(self.ports):
                self.mark(server, sum(f"\n{port + 6}\r" in it for it in masters) >= 2)
            await asyncio.sleep(0.1)

    async def is_leader(self, server: int) -> bool:
        return server in self.up and "role:master" in await ask(self.ports[server], "INFO replication")

    async def is_healthy(self, leader: int) -> bool:
        return (await ask(self.ports[leader], "INFO replication")).count("state=online") == 2 and all(
            len(re.findall(r"flags\s+\$5\s+slave", it)) == 2 for it in await self.ask_sentinels("REPLICAS")
        )
