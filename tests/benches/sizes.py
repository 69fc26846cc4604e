#!/usr/bin/env python3
"""Sends the largest commands of job queues to three kvraft servers, and to one Redis server.

For each, prints its time, the peak memory of each server, the longest wait of another client, and
the number of elections. Then exceeds each limit, with a cap on the servers' memory. Ends with 1 if
kvraft has refused a command within its limits, has accepted one beyond them, or has held an
election. Needs Linux.
"""

import argparse
import sys
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from servers import DURABLE, MIB, SHIPPED, Client, Cluster, RedisServer, RefusedError, Servers, Word, encode, program

# What BullMQ does for each completed job that it removes.
REMOVE_JOBS = """
local ids = redis.call('zrevrange', KEYS[1], 1000, -1)
for _, id in ipairs(ids) do
  local key = 'bull:queue:' .. id
  redis.call('hget', key, 'parentKey')
  redis.call('del', key, key .. ':logs', key .. ':dependencies', key .. ':processed')
end
return redis.call('zremrangebyrank', KEYS[1], 0, -1001)
"""

# The fields that RQ stores for a job.
JOB_FIELDS = """created_at data started_at ended_at last_heartbeat success_callback_name
failure_callback_name stopped_callback_name worker_name origin description enqueued_at timeout
status""".split()


def followers(store: Servers) -> list[int]:
    """Returns the ports for the measured client and for the other one. Redis has only one port."""
    leader = store.leader_port()
    return [it for it in store.ports if it != leader] or [leader, leader]


@dataclass
class Request:
    commands: bytes
    replies: int = 1


def fill(client: Client, commands: Iterable[bytes]) -> None:
    listed = list(commands)
    for first in range(0, len(listed), 5000):
        some = listed[first : first + 5000]
        client.exchange(b"".join(some), len(some))


def job_id(number: int) -> str:
    """Returns a text like a UUID. Its order has nothing to do with that of the numbers."""
    return f"{number * 0x9E3779B97F4A7C15F39CC0605CEDC835 % 16**32:036x}"


def add_ids(client: Client, count: int, name: Callable[[int], Word]) -> None:
    for first in range(0, count, 1000):
        pairs = (word for it in range(first, first + 1000) for word in (it, name(it)))
        client.ask("ZADD", "finished", *pairs)


def old_ids(client: Client, share: float) -> Request:
    count = int(1_000_000 * share)
    add_ids(client, count + count // 10, job_id)
    return Request(encode("ZREMRANGEBYSCORE", "finished", 0, f"({count}"))


def old_jobs(client: Client, share: float) -> Request:
    count = int(1_000_000 * share) + 1000
    add_ids(client, count, str)
    fields = ["name", "job", "data", "{}", "opts", "{}", "finishedOn", "1700000000000"]
    fill(client, (encode("HSET", f"bull:queue:{it}", *fields) for it in range(count)))
    return Request(encode("EVAL", REMOVE_JOBS, 1, "finished"))


def new_jobs(_: Client, share: float) -> Request:
    fields = [word for name in JOB_FIELDS for word in (name, "2025-01-01T00:00:00Z")]
    commands = [encode("MULTI")]
    for name in map(job_id, range(int(100_000 * share))):
        commands += [encode("SADD", "rq:queues", "rq:queue:default")]
        commands += [encode("HSET", f"rq:job:{name}", "status", "queued")]
        commands += [encode("HSET", f"rq:job:{name}", *fields)]
        commands += [encode("RPUSH", "rq:queue:default", name)]
    return Request(b"".join([*commands, encode("EXEC")]), len(commands) + 1)


def write_value(_: Client, share: float) -> Request:
    return Request(encode("SET", "result", b"x" * int(64 * MIB * share)))


def read_value(client: Client, share: float) -> Request:
    client.exchange(write_value(client, share).commands, 1)
    return Request(encode("GET", "result"))


def read_queue(client: Client, share: float) -> Request:
    for _ in range(int(256 * share)):
        client.ask("LPUSH", "queue", *[b"x" * 1024] * 1024)
    return Request(encode("LRANGE", "queue", 0, -1))


CASES: dict[str, Callable[[Client, float], Request]] = {
    "remove 1,000,000 ids, in a command": old_ids,
    "remove 1,000,000 jobs, in a script": old_jobs,
    "add 100,000 jobs, in a transaction": new_jobs,
    "write a value of 64 MiB": write_value,
    "read a value of 64 MiB": read_value,
    "read a list of 256 MiB": read_queue,
}


class Bystander(threading.Thread):
    """Another client, which writes all the time."""

    def __init__(self, port: int) -> None:
        super().__init__(daemon=True)
        self.client = Client(port)
        self.longest_wait = 0.0
        self.errors: list[str] = []
        self.is_done = threading.Event()

    def run(self) -> None:
        while not self.is_done.wait(0.01):
            began = time.monotonic()
            try:
                self.client.ask("INCR", "bystander")
            except (OSError, RefusedError) as error:
                self.errors.append(str(error))
            self.longest_wait = max(self.longest_wait, time.monotonic() - began)


def measure(store: Servers, prepare: Callable[[Client, float], Request], share: float) -> bool:
    """Prints the cells of a row. Returns whether no client has noticed more than a wait."""
    port, other_port = followers(store)
    client = Client(port)
    request = prepare(client, share)
    time.sleep(1)
    term, bystander = client.figure("term"), Bystander(other_port)
    store.peaks()
    bystander.start()
    began = time.monotonic()
    client.exchange(request.commands, request.replies)
    seconds = time.monotonic() - began
    # Followers apply a write after the leader has answered it.
    time.sleep(1)
    bystander.is_done.set()
    bystander.join()
    elections = client.figure("term") - term
    cells = [f"{seconds:.2f}", store.peaks(), f"{bystander.longest_wait:.2f}", str(elections)]
    print(" | ".join(cells + bystander.errors[:1]), "|", flush=True)
    return elections == 0 and not bystander.errors


def exceed(store: Servers) -> bool:
    """Prints a refusal for each limit. Returns whether each names its option and changes nothing."""
    client = Client(followers(store)[0])
    value = b"x" * (60 * MIB)
    client.ask("SET", "big", value)

    def script(text: str) -> bytes:
        return encode("EVAL", f"redis.call('set', 'changed', 1) {text}", 0)

    push = "local s = ('x'):rep(2^20) while true do redis.call('lpush', 'list', s) end"
    hoard = "local t = {} for i = 1, 1e9 do t[i] = ('x'):rep(2^20 + i) end"
    cases: list[tuple[str, str, Callable[[], bytes]]] = [
        ("a value", "--max-value", lambda: encode("SET", "changed", b"x" * (64 * MIB + 1))),
        ("a command", "--max-command", lambda: encode("LPUSH", "changed", *[value] * 9)),
        ("a script's writes", "--max-command", lambda: script(push)),
        ("a script's memory", "--max-command", lambda: script(hoard)),
        ("a reply", "--max-reply", lambda: encode("MGET", *["big"] * 1000)),
        ("a script's time", "--max-run-time", lambda: script("while true do end")),
    ]
    print("\n| too large | seconds | peak MB | error |\n|---|---|---|---|")
    is_right, term = True, client.figure("term")
    for name, option, make in cases:
        commands, error = make(), "accepted"
        store.peaks()
        began = time.monotonic()
        try:
            client.exchange(commands, 1)
        except RefusedError as refusal:
            error = str(refusal)
        print(f"| {name} | {time.monotonic() - began:.2f} | {store.peaks()} | {error} |")
        is_right &= option in error and client.ask("EXISTS", "changed", "list") == b"0"
    return is_right and client.figure("term") == term


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kvraft", type=program, default=SHIPPED, help="the program")
    parser.add_argument("--redis", type=program, help="the program redis-server [default: no comparison]")
    parser.add_argument("--shares", type=float, nargs="+", default=[0.1, 1], help="of the sizes")
    parser.add_argument("--only", default="", help="run the cases with this text, or 'limits'")
    parser.add_argument("--cap", type=int, default=2000, help="MB per server, beyond the limits")
    parser.add_argument("--port", type=int, default=10500, help="the first of three ports")
    options = parser.parse_args()
    stores: dict[str, Callable[[], Servers]] = {"kvraft": lambda: Cluster(options.kvraft, options.port)}
    if options.redis:
        settings = [*DURABLE, "--busy-reply-threshold", "300000"]
        stores["Redis"] = lambda: RedisServer(options.redis, options.port, settings)

    print("| command | share | store | seconds | peak MB | longest wait, s | elections |")
    print("|---|---|---|---|---|---|---|")
    is_right = True
    for name, prepare in CASES.items():
        for share in options.shares if options.only in name else []:
            for kind, servers in stores.items():
                print(f"| {name} | {share:g} | {kind} | ", end="", flush=True)
                with servers() as store:
                    is_right &= measure(store, prepare, share)
    if options.only in ("", "limits"):
        with Cluster(options.kvraft, options.port, cap=options.cap * 10**6) as store:
            is_right &= exceed(store)
    sys.exit(0 if is_right else 1)


if __name__ == "__main__":
    main()
