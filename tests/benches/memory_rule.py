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
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack

import servers
from servers import MIB, Client, RefusedError, encode, program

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
        self.max_data, self.log_limit = options.max_data * MB, options.log_limit * MIB
        self.cap = options.cap * MB or rule(self.max_data, self.log_limit)
        self.keys = range(int(0.95 * self.max_data) // (options.value + KEY_BYTES))
        self.batch = max(1, min(2000, MB // options.value))
        self.value = os.urandom(options.value)
        self.longest_log = self.refusals = 0
        os.environ.update(MAP_ON_DEMAND)
        limits = [f"--max-data={self.max_data}", f"--log-limit={self.log_limit}"]
        self.servers = stack.enter_context(servers.Cluster(options.kvraft, options.port, limits, cap=self.cap))
        self.find_leader()

    def find_leader(self) -> None:
        port = self.servers.leader_port()
        self.client, self.follower = Client(port), (self.servers.ports.index(port) + 2) % 3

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
        self.servers.check_alive()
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
        self.servers.check_alive()
        peaks = self.servers.peaks()
        print(f"| {situation} | {peaks} | {self.longest_log // MB} |", flush=True)
        if max(map(int, peaks.split(","))) * MB > self.cap:
            raise SystemExit("a server has exceeded the cap")
        self.longest_log = self.refusals = 0


def stall_catch_up(cluster: Cluster) -> None:
    """Lets a follower fetch a snapshot so slowly that the leader's log reaches its limit."""
    follower = cluster.servers.processes[cluster.follower]
    follower.send_signal(signal.SIGSTOP)
    cluster.pass_snapshot()
    start, next_turn = len(cluster.servers.log(cluster.follower)), 0.0

    def is_given_up() -> bool:
        nonlocal next_turn
        has_begun = "fetches a snapshot" in cluster.servers.log(cluster.follower)[start:]
        if not has_begun or time.monotonic() > next_turn:
            follower.send_signal(signal.SIGCONT)
            time.sleep(0.02)
            follower.send_signal(signal.SIGSTOP)
            next_turn = time.monotonic() + 1
        return any("doesn't catch up" in cluster.servers.log(it) for it in range(3))

    cluster.overwrite(until=is_given_up, what="the limit of the log")
    follower.send_signal(signal.SIGCONT)


def finish_catch_up(cluster: Cluster) -> None:
    follower = Client(cluster.servers.ports[cluster.follower])

    def has_caught_up() -> bool:
        committed = cluster.client.figure("commit_index")
        time.sleep(0.1)
        return follower.figure("applied_index") >= committed

    cluster.overwrite(until=has_caught_up, what="the catch-up")


def outrun_snapshots(cluster: Cluster) -> None:
    """Restarts the servers with tiny parts, which makes snapshots slow."""
    cluster.servers.stop(0, 1, 2, how=signal.SIGKILL)
    cluster.servers.options = [*cluster.servers.options, "--part-bytes=1000"]
    cluster.servers.start(0, 1, 2)
    cluster.find_leader()
    cluster.overwrite(until=lambda: cluster.refusals > 0, what="a refused write")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kvraft", type=program, help="an optimised build")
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
            cluster.servers.check_alive()
            raise


if __name__ == "__main__":
    main()
