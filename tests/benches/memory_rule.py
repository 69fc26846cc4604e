#!/usr/bin/env python3
"""Checks the memory rule of docs/operate/CAPACITY.md, with three servers that are 95 % full.

One client writes as fast as it can. For each situation, prints each server's peak of resident
memory, and the leader's longest log. Ends with 1 if a server dies or exceeds the rule.

The kernel enforces the rule as RLIMIT_DATA, which needs no privileges. That limit also counts pages
that the allocator has returned or never touched, but not the page cache. Needs Linux.
"""

import argparse
import os
import random
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from pathlib import Path

from sizes import HOST, MIB, Client, RefusedError, Store, connect, encode

MB = 10**6
# What a key counts beside its value: its name, and the store's overhead.
KEY_BYTES = 72
# Otherwise the allocator maps a gigabyte at a time, all of which would count.
MAP_ON_DEMAND = {"MIMALLOC_ARENA_EAGER_COMMIT": "0"}


def rule(max_data: int, log_limit: int) -> int:
    return 4 * max_data + 8 * log_limit + 128 * MIB


def repeat_until(what: str, step: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 900
    while not step():
        if time.monotonic() > deadline:
            raise SystemExit(f"waited too long for {what}")


class Cluster:
    def __init__(self, options: argparse.Namespace, stack: ExitStack) -> None:
        self.options, self.stack = options, stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.max_data, self.log_limit = options.max_data * MB, options.log_limit * MIB
        self.cap = options.cap * MB or rule(self.max_data, self.log_limit)
        self.keys = range(int(0.95 * self.max_data) // (options.value + KEY_BYTES))
        self.batch = max(1, min(2000, MB // options.value))
        self.value = os.urandom(options.value)
        self.longest_log = self.refusals = 0
        self.servers = [self.start(it) for it in range(3)]
        self.find_leader()

    def start(self, index: int, more: str = "") -> subprocess.Popen[bytes]:
        peers = ",".join(f"{HOST}:{self.options.port + it}" for it in range(3))
        limits = f"--max-data {self.max_data} --log-limit {self.log_limit} {more}"
        line = f"serve --id {index + 1} --peers {peers} --data {index} {limits}"
        prefix = f"setpriv --pdeathsig KILL prlimit --core=0 --data={self.cap}"
        words = [*prefix.split(), self.options.kvraft.resolve(), *line.split()]
        with (self.folder / f"{index}.log").open("w") as log:
            variables = os.environ | MAP_ON_DEMAND
            server = subprocess.Popen(words, cwd=self.folder, env=variables, stdout=log, stderr=log)
        self.stack.enter_context(server)
        self.stack.callback(server.kill)
        return server

    def find_leader(self) -> None:
        leader = connect(self.options.port).figure("leader_id") - 1
        self.client, self.follower = connect(self.options.port + leader), (leader + 2) % 3

    def log(self, index: int) -> str:
        return (self.folder / f"{index}.log").read_text()

    def check_alive(self) -> None:
        for index, server in enumerate(self.servers):
            if server.poll() is not None:
                raise SystemExit(f"server {index + 1} has died:\n{self.log(index)[-300:]}")

    def write(self, keys: Iterable[int]) -> bool:
        """Returns whether all writes have succeeded."""
        commands, errors = [encode("SET", it, self.value) for it in keys], []
        self.client.socket.sendall(b"".join(commands))
        for _ in commands:
            try:
                self.client.reply()
            except RefusedError as error:
                errors.append(str(error))
        self.refusals += sum(it.startswith("OOM") for it in errors)
        time.sleep(0.2 if errors else 0)
        self.check_alive()
        self.longest_log = max(self.longest_log, self.client.figure("log_bytes"))
        return not errors

    def overwrite(self, *, until: Callable[[], bool], what: str) -> None:
        def step() -> bool:
            self.write(random.choices(self.keys, k=self.batch))
            return until()

        repeat_until(what, step)

    def fill(self) -> None:
        keys = random.sample(self.keys, len(self.keys))

        def step() -> bool:
            if self.write(keys[-self.batch :]):
                del keys[-self.batch :]
            return not keys

        repeat_until("a full store", step)

    def pass_snapshot(self) -> None:
        """Writes until the leader has dropped its present log."""
        for _ in range(2):
            self.write_until_saved(self.client.figure("last_index"))

    def write_until_saved(self, index: int) -> None:
        self.overwrite(until=lambda: self.client.figure("snapshot_index") > index, what="a snapshot")

    def report(self, situation: str) -> None:
        self.check_alive()
        peaks = Store(self.servers, 0, 0).peaks()
        print(f"| {situation} | {peaks} | {self.longest_log // MB} |", flush=True)
        if max(map(int, peaks.split(","))) * MB > self.cap:
            raise SystemExit("a server has exceeded the cap")
        self.longest_log = self.refusals = 0


def stall_catch_up(cluster: Cluster) -> None:
    """Lets a follower fetch a snapshot so slowly that the leader's log reaches its limit."""
    follower = cluster.servers[cluster.follower]
    follower.send_signal(signal.SIGSTOP)
    cluster.pass_snapshot()
    start, next_turn = len(cluster.log(cluster.follower)), 0.0

    def is_given_up() -> bool:
        nonlocal next_turn
        has_begun = "fetches a snapshot" in cluster.log(cluster.follower)[start:]
        if not has_begun or time.monotonic() > next_turn:
            follower.send_signal(signal.SIGCONT)
            time.sleep(0.02)
            follower.send_signal(signal.SIGSTOP)
            next_turn = time.monotonic() + 1
        return any("doesn't catch up" in cluster.log(it) for it in range(3))

    cluster.overwrite(until=is_given_up, what="the limit of the log")
    follower.send_signal(signal.SIGCONT)


def finish_catch_up(cluster: Cluster) -> None:
    follower = Client(cluster.options.port + cluster.follower)

    def has_caught_up() -> bool:
        committed = cluster.client.figure("commit_index")
        time.sleep(0.1)
        return follower.figure("applied_index") >= committed

    cluster.overwrite(until=has_caught_up, what="the catch-up")


def outrun_snapshots(cluster: Cluster) -> None:
    """Restarts the servers with tiny parts, which makes snapshots slow."""
    for server in cluster.servers:
        server.kill()
        server.wait()
    cluster.servers = [cluster.start(it, "--part-bytes 1000") for it in range(3)]
    cluster.find_leader()
    cluster.overwrite(until=lambda: cluster.refusals > 0, what="a refused write")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kvraft", type=Path, help="an optimised build")
    parser.add_argument("--max-data", type=int, default=512, help="in MB")
    parser.add_argument("--log-limit", type=int, default=64, help="in MiB")
    parser.add_argument("--value", type=int, default=10_000, help="bytes of a value")
    parser.add_argument("--cap", type=int, default=0, help="MB per server, in place of the rule")
    parser.add_argument("--port", type=int, default=7301, help="the first of three")
    with ExitStack() as stack:
        cluster = Cluster(parser.parse_args(), stack)
        print(f"cap: {cluster.cap // MB} MB\n\n| situation | peaks, MB | log, MB |\n|---|---|---|")
        try:
            cluster.fill()
            cluster.pass_snapshot()
            cluster.report("overwrites")
            stall_catch_up(cluster)
            finish_catch_up(cluster)
            cluster.report("a catch-up that fails, and one that succeeds")
            outrun_snapshots(cluster)
            cluster.report("a restart, and snapshots that are too slow")
        except (OSError, RefusedError):
            time.sleep(1)
            cluster.check_alive()
            raise


if __name__ == "__main__":
    main()
