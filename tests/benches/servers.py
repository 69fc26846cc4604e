"""Starts and stops the benchmarks' servers, on loopback. Needs Linux.

For shell scripts, `python3 servers.py KVRAFT PORT FOLDER` runs three servers until SIGTERM, and
prints the leader's port when all of them serve.
"""

import argparse
import io
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve()
SHIPPED = str(TARGET / "dist/kvraft")
HOST = "127.0.0.1"
MIB = 1 << 20
# Redis syncs every write, and does no other work on the disk.
DURABLE = "--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0 --save".split() + [""]
# A command with this prefix ends when its parent ends, even if the parent is killed.
AS_CHILD = ["setpriv", "--pdeathsig", "TERM"]
Word = str | bytes | int


class RefusedError(Exception):
    """An error reply."""


def encode(*words: Word) -> bytes:
    parts = [b"*%d\r\n" % len(words)]
    for word in words:
        data = word if isinstance(word, bytes) else str(word).encode()
        parts += [b"$%d\r\n" % len(data), data, b"\r\n"]
    return b"".join(parts)


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection((HOST, port), timeout=300)
        self.input = io.BufferedReader(socket.SocketIO(self.socket, "r"), MIB)

    def reply(self) -> bytes:
        """Returns a reply's text, or that of its last element."""
        line = self.input.readline()
        kind, text = line[:1], line[1:-2]
        if kind in (b"-", b""):
            raise RefusedError(text.decode() or "the connection is closed")
        if kind == b"$" and int(text) >= 0:
            return self.input.read(int(text) + 2)[:-2]
        if kind == b"*":
            for _ in range(int(text)):
                text = self.reply()
        return text

    def exchange(self, commands: bytes, count: int) -> bytes:
        """Sends commands, and returns the last of `count` replies."""
        sender = threading.Thread(target=self.socket.sendall, args=(commands,), daemon=True)
        sender.start()
        try:
            for _ in range(count - 1):
                self.reply()
            return self.reply()
        finally:
            # A refusal can come before the whole command is sent.
            sender.join(10)

    def ask(self, *words: Word) -> bytes:
        return self.exchange(encode(*words), 1)

    def figure(self, name: str) -> int:
        lines = dict(it.split(":", 1) for it in self.ask("INFO").decode().split() if ":" in it)
        return int(lines.get(name, 0))


def program(name: str) -> str:
    if not (found := shutil.which(name)):
        raise argparse.ArgumentTypeError(f"there is no program {name}")
    return os.path.abspath(found)


def addresses(ports: Sequence[int]) -> str:
    return ",".join(f"{HOST}:{it}" for it in ports)


def serve_arguments(index: int, ports: Sequence[int]) -> list[str]:
    return ["serve", f"--id={index + 1}", f"--peers={addresses(ports)}", f"--data={index + 1}"]


def spawn(stack: ExitStack, folder: Path, name: str, *command: object) -> subprocess.Popen[bytes]:
    """Starts a process that ends with `stack`, even if this program is killed."""
    with open(folder / f"{name}.log", "ab") as log:
        words = ["setpriv", "--pdeathsig", "KILL", *map(str, command)]
        process = subprocess.Popen(words, bufsize=0, cwd=folder, stdin=subprocess.PIPE, stdout=log, stderr=log)
    stack.enter_context(process)
    stack.callback(process.kill)
    return process


@dataclass
class Servers(ABC):
    """Servers on consecutive ports, indexed from 0. `with` starts and awaits them, then kills them."""

    program: str
    port: int
    options: Sequence[str] = ()
    size: int = 3
    # Each server's RLIMIT_DATA in bytes, or 0.
    cap: int = 0
    # The folder for data and logs, in place of a temporary one.
    data: str | None = None

    @abstractmethod
    def arguments(self, index: int) -> list[str]: ...

    def __enter__(self) -> Self:
        self.ports = range(self.port, self.port + self.size)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        with ExitStack() as self.stack:
            self.folder = Path(self.data or self.stack.enter_context(tempfile.TemporaryDirectory()))
            self.folder.mkdir(exist_ok=True)
            self.start(*range(self.size))
            self.leader_port()
            self.stack = self.stack.pop_all()
        return self

    def __exit__(self, error: object, *_: object) -> None:
        with self.stack:
            if error:
                for index in self.processes:
                    print(f"port {self.ports[index]}:", *self.log(index).splitlines()[-3:], sep="\n  ", file=sys.stderr)

    def start(self, *indexes: int) -> None:
        limit = ["prlimit", "--core=0", f"--data={self.cap}"] if self.cap else []
        for index in indexes:
            command = [*limit, self.program, *self.arguments(index), *self.options]
            self.processes[index] = spawn(self.stack, self.folder, str(index + 1), *command)

    def stop(self, *indexes: int, how: int = signal.SIGTERM) -> None:
        for index in indexes:
            self.processes[index].send_signal(how)
        for index in indexes:
            self.processes.pop(index).wait()

    def log(self, index: int) -> str:
        return (self.folder / f"{index + 1}.log").read_text()

    def check_alive(self) -> None:
        for index, process in self.processes.items():
            if process.poll() is not None:
                sys.exit(f"the server at port {self.ports[index]} has died:\n{self.log(index)[-300:]}")

    def leader_port(self) -> int:
        """Waits until each running server accepts a write, and returns the leader's port."""
        deadline = time.monotonic() + 300
        while time.monotonic() < deadline:
            self.check_alive()
            with suppress(OSError, RefusedError):
                for index, process in self.processes.items():
                    client = Client(self.ports[index])
                    if client.figure("process_id") != process.pid:
                        sys.exit(f"another server uses port {self.ports[index]}: stop it, or choose other ports")
                    client.ask("DEL", "ready")
                if leader := 1 if self.size == 1 else client.figure("leader_id"):
                    return self.ports[leader - 1]
            time.sleep(0.1)
        sys.exit(f"the servers at {addresses(self.ports)} don't serve after 300 s")

    def cpu_seconds(self) -> float:
        stats = [Path(f"/proc/{it.pid}/stat").read_text().rpartition(")")[2].split() for it in self.processes.values()]
        return sum(int(it[11]) + int(it[12]) for it in stats) / os.sysconf("SC_CLK_TCK")

    def megabytes(self, index: int, field: str) -> float:
        status = Path(f"/proc/{self.processes[index].pid}/status").read_text()
        return int(status.split(f"{field}:")[1].split()[0]) * 1024 / 1e6

    def peaks(self) -> str:
        """Returns each server's peak memory in MB, and starts a new measurement."""
        peaks = [int(self.megabytes(it, "VmHWM")) for it in self.processes]
        for process in self.processes.values():
            Path(f"/proc/{process.pid}/clear_refs").write_text("5")
        return ", ".join(map(str, peaks))


class Cluster(Servers):
    def arguments(self, index: int) -> list[str]:
        return serve_arguments(index, self.ports)


@dataclass
class RedisServer(Servers):
    size: int = 1

    def arguments(self, index: int) -> list[str]:
        return ["--bind", HOST, "--port", str(self.ports[index])]


if __name__ == "__main__":
    with Cluster(program(sys.argv[1]), int(sys.argv[2]), data=sys.argv[3]) as cluster:
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        print(cluster.leader_port(), flush=True)
        signal.sigwait([signal.SIGTERM])
        cluster.stop(0, 1, 2)
