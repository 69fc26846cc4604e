#!/usr/bin/env python3
"""Prints the resident memory of one server with a rate limiter's counters, beside that of Redis.

Each counter gets INCR and EXPIRE, in a scattered order. Needs Linux.
"""

import argparse
import itertools
import time
from contextlib import ExitStack
from typing import NamedTuple

from servers import Client, Cluster, RedisServer, Servers, encode, program

BATCH = 1000
EVICTING = ["--database-limit=0=1GB:allkeys-lru"]
# A server needs this time to save a snapshot, to drop its log, and to return free memory.
REST_SECONDS = 20
SCATTERING_PRIME = 2_654_435_761


class Counters(NamedTuple):
    name: str
    different_ttls: int


KINDS = [Counters("rate:{:09}", 1), Counters("ratelimit:user:{:09}:1700000000", 3000)]


def fill(server: Servers, counters: Counters, keys: int) -> None:
    client = Client(server.port)
    for start in range(0, keys, BATCH):
        commands = []
        for number in range(start, min(keys, start + BATCH)):
            key = counters.name.format(number * SCATTERING_PRIME % keys)
            commands += [encode("INCR", key), encode("EXPIRE", key, 3600 + number % counters.different_ttls)]
        client.exchange(b"".join(commands), len(commands))
    if (found := int(client.ask("DBSIZE"))) != keys:
        raise SystemExit(f"the server has {found} of {keys} keys")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kvraft", type=program, help="an optimised build")
    parser.add_argument("redis", type=program, help="redis-server")
    parser.add_argument("--keys", type=int, default=525_000)
    parser.add_argument("--port", type=int, default=7301, help="the first of six")
    options = parser.parse_args()
    ports, rows = itertools.count(options.port), []
    with ExitStack() as stack:
        for counters in KINDS:
            servers: dict[str, Servers] = {
                "kvraft": Cluster(options.kvraft, next(ports), size=1),
                "kvraft, evicting": Cluster(options.kvraft, next(ports), EVICTING, size=1),
                "Redis": RedisServer(options.redis, next(ports), ["--save", ""]),
            }
            for name, server in servers.items():
                fill(stack.enter_context(server), counters, options.keys)
                kind = f"{len(counters.name.format(0))} | {counters.different_ttls}"
                rows.append((f"{name} | {kind} | {server.megabytes(0, 'VmRSS'):.0f}", server))
        time.sleep(REST_SECONDS)
        print("| resident MB | bytes of a key | different TTLs | just after filling | at rest |\n|---|---|---|---|---|")
        for row, server in rows:
            print(f"| {row} | {server.megabytes(0, 'VmRSS'):.0f} |")


if __name__ == "__main__":
    main()
