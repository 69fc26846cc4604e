#!/usr/bin/env python3
"""Moves a large database to a second group, while its clients write.

The database has one long list that is pushed and popped, or many keys that expire. Before, during
and after the move, prints the longest wait of a client of that database, and of a client of another
database in each group. Fails after any error, and if the moved data is wrong. Needs Linux.
"""

import argparse
import random
import re
import subprocess
import threading
import time
from collections.abc import Callable

from servers import Client, Cluster, addresses, encode, program

ELEMENT_BYTES = 1000
BATCH = 20
# After the join, the even databases are in group 1, and the odd ones in group 2.
MOVED, IN_SENDER, IN_RECEIVER = 2, 4, 1


def select(port: int, database: int) -> Client:
    client = Client(port)
    client.ask("SELECT", database)
    return client


class Writer(threading.Thread):
    """Sends one pipeline after another, and keeps the longest wait."""

    def __init__(self, client: Client, pipeline: Callable[[], list[bytes]], pause: float) -> None:
        super().__init__(daemon=True)
        self.client, self.pipeline, self.pause = client, pipeline, pause
        self.longest, self.writes, self.goes_on = 0.0, 0, True
        self.start()

    def run(self) -> None:
        while self.goes_on:
            commands = self.pipeline()
            began = time.monotonic()
            self.client.socket.sendall(b"".join(commands))
            for _ in commands:
                self.client.reply()
            self.longest = max(self.longest, time.monotonic() - began)
            self.writes += len(commands)
            time.sleep(self.pause)

    def stop(self) -> None:
        if not self.is_alive():
            raise SystemExit("a client has failed")
        self.goes_on = False
        self.join()


class BusyList:
    """A list of consecutive numbers. Each pipeline appends some, and pops as many."""

    name = "one busy list"

    def __init__(self, count: int) -> None:
        self.count, self.pushed = count, 0

    def add(self) -> bytes:
        self.pushed += 1
        return encode("RPUSH", "jobs", str(self.pushed).ljust(ELEMENT_BYTES))

    def pipeline(self) -> list[bytes]:
        return [self.add() for _ in range(BATCH // 2)] + [encode("LPOP", "jobs")] * (BATCH // 2)

    def is_right(self, client: Client) -> bool:
        first = self.pushed - self.count + 1
        places = [0, self.count - 1, *random.sample(range(self.count), 1000)]
        has_elements = all(int(client.ask("LINDEX", "jobs", it)) == first + it for it in places)
        return has_elements and int(client.ask("LLEN", "jobs")) == self.count


class ExpiringKeys:
    """Keys that live for up to 20 minutes. Each pipeline adds some."""

    name = "keys that expire"

    def __init__(self, count: int) -> None:
        self.count = count
        self.deadlines: list[float] = []

    def add(self) -> bytes:
        seconds, number = random.randint(1, 1200), len(self.deadlines)
        self.deadlines.append(time.monotonic() + seconds)
        return encode("SET", f"key:{number}", str(number).ljust(ELEMENT_BYTES), "EX", seconds)

    def pipeline(self) -> list[bytes]:
        return [self.add() for _ in range(BATCH)]

    def is_right(self, client: Client) -> bool:
        for number in random.sample(range(len(self.deadlines)), 1000):
            expected = self.deadlines[number] - time.monotonic()
            if expected > 1 and int(client.ask("GET", f"key:{number}")) != number:
                return False
            if abs(max(int(client.ask("TTL", f"key:{number}")), 0) - max(expected, 0)) > 10:
                return False
        return True


def run_phase(name: str, port: int, data: BusyList | ExpiringKeys, work: Callable[[], object]) -> None:
    def increment() -> list[bytes]:
        return [encode("INCR", "probe")]

    writers = [
        Writer(select(port, MOVED), data.pipeline, 0.005),
        Writer(select(port, IN_SENDER), increment, 0.002),
        Writer(select(port + 3, IN_RECEIVER), increment, 0.002),
    ]
    began = time.monotonic()
    work()
    seconds = time.monotonic() - began
    for writer in writers:
        writer.stop()
    own, sender, receiver = (f"{it.longest * 1000:.0f}" for it in writers)
    print(f"  {name:6} {seconds:6.1f} s, {writers[0].writes / seconds:5.0f} writes/s; longest wait in ms: ", end="")
    print(f"its client {own}, others in the sender {sender}, in the receiver {receiver}", flush=True)


def measure(given: argparse.Namespace, data: BusyList | ExpiringKeys) -> None:
    port = given.port
    sender, receiver = (Cluster(given.kvraft, it, ["--max-data=4GB"], given.servers) for it in (port, port + 3))

    def kvraft(*words: str) -> None:
        command = [given.kvraft, *words, "--wait", "--store", addresses(sender.ports)]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise SystemExit(result.stderr)

    with sender, receiver:
        kvraft("join", addresses(receiver.ports), "--whole")
        client = select(port, MOVED)
        for _ in range(data.count // 1000):
            client.exchange(b"".join(data.add() for _ in range(1000)), 1000)
        print(f"{data.name}, {data.count * ELEMENT_BYTES // 10**6} MB", flush=True)
        # The servers save snapshots of what they have got.
        time.sleep(given.seconds)
        run_phase("before", port, data, lambda: time.sleep(given.seconds))
        run_phase("move", port, data, lambda: kvraft("move", "--database", str(MOVED), "--to", "2"))
        # The sender deletes its files.
        run_phase("after", port, data, lambda: time.sleep(given.seconds))
        states = "".join(Client(port + it).ask("INFO", "groups").decode() for it in range(given.servers))
        for pause in re.findall(r"last_move_pause_seconds:(\S+)", states):
            print(f"  no group served the database for {float(pause) * 1000:.0f} ms", flush=True)
        if not data.is_right(select(port + 3, MOVED)):
            raise SystemExit("the moved data is wrong")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("kvraft", type=program, help="the program")
    add("--megabytes", type=int, nargs="+", default=[100, 1000], metavar="N", help="the sizes (default: 100 1000)")
    add("--servers", type=int, choices=[1, 3], default=3, help="servers in each group (default: %(default)s)")
    add("--seconds", type=float, default=10, help="how long to measure before and after (default: %(default)s)")
    add("--port", type=int, default=7401, help="the first of six ports (default: %(default)s)")
    given = parser.parse_args()
    for megabytes in given.megabytes:
        for kind in (BusyList, ExpiringKeys):
            measure(given, kind(megabytes * 10**6 // ELEMENT_BYTES))


if __name__ == "__main__":
    main()
