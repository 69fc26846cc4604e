"""Sends the same random commands and scripts to kvraft and to Redis 7.2, and compares the replies."""

import argparse
import collections
import contextlib
import pathlib
import random
import re
import socket
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).parent
KEYS = {"LIST": "l", "HASH": "h", "SET": "s", "ZSET": "z", "STREAM": "x", "STRING": "t"}
WORDS = {
    "INDEX": "0 0 1 2 3 7 40 -1 -1 -2 -3 -9 -300",
    "COUNT": "0 1 1 2 3 10 200 -1",
    "INTEGER": "1 -1 5 9223372036854775807 -9223372036854775808",
    "SCORE": "0 1 1 2 3 -1 2.5 0.1 1e3 1e-7 1e30 123456.789 7366071214080001 inf -inf",
    "BOUND": "-inf -inf +inf +inf 0 1 (1 2.5 (3 (-inf 1e3",
    "NAME": "- - + + [a (a [c (d [1 [ (",
    "TIMEOUT": "0.001 0.001 0.001 -1",
    "PATTERN": "* a* ? [a-c] *1",
    "OFFSET": "0 1 7 8 13 40 100",
    "WIDTH": "u1 u4 u8 u16 u63 i1 i5 i8 i32 i64 u64",
    "GROUP": "g g g\x00g",
    "CONSUMER": "ann bob b",
}
WRONG = ["x", "-1", "1.5", "count", "limit", "nan", "99999999999999999999x"]
BLOCKING = re.compile("b[lrz]|xread")
LONG_NUMBER = re.compile(rb"-?(\d+\.\d+(e[+-]\d+)?|\d{17,}00)")
UNORDERED = {"smembers", "sunion", "sinter", "sdiff", "spop", "keys", "hkeys", "hvals"}
RANDOM = {"srandmember", "hrandfield", "zrandmember", "randomkey", "time"}
VARYING = {b"idle", b"inactive", b"radix-tree-keys", b"radix-tree-nodes"}


def lines(name, comment):
    return [it for it in (HERE / name).read_text().splitlines() if it and not it.startswith(comment)]


def parse(words):
    """Returns the words up to a closing bracket. Those in brackets become a list that begins with the bracket."""
    parsed = []
    while (word := next(words, "]")) not in "]}":
        parsed.append([word, *parse(words)] if word in "[{" else word)
    return parsed


def templates():
    for line in lines("commands.txt", "#"):
        words = line.split()
        weight = int(words.pop(0)) if words[0].isdigit() else 1
        yield from [parse(iter(words))] * weight


class Case:
    """Draws the commands for an empty store. In one case of five, collections grow to hundreds of elements."""

    TEMPLATES = list(templates())
    SCRIPTS = lines("scripts.txt", "--")

    def __init__(self, seed):
        self.random, self.is_large, self.id = random.Random(seed), seed % 5 == 4, 1

    def word(self, kind):
        choice, number = self.random.choice, self.random.randrange
        if kind in WORDS:
            return choice(WORDS[kind].split(" "))
        if kind in KEYS or kind == "KEY":
            return KEYS[kind] + choice("112") if kind in KEYS and number(25) else choice([*KEYS.values()]) + "1"
        if kind == "ELEMENT":
            return str(number(600)) + choice(["", "e" * 70]) if self.is_large else choice([*"abcd1237", "-5", ""])
        if kind == "NEXT":
            self.id += number(2)
            return f"{self.id}-{choice('**1')}"
        if kind == "ID":
            return f"{max(self.id - number(9), 0)}{choice(['', '-0', '-1'])}"
        return choice(["-", "+", self.word("ID"), "(" + self.word("ID")]) if kind == "END" else kind

    def expand(self, template):
        for part in template:
            if isinstance(part, str):
                yield self.word(self.random.choice(part.split("|")))
            else:
                most = 90 if self.is_large and "ELEMENT" in part else 4
                for _ in range(self.random.choice([0, 1] if part[0] == "[" else [1, 1, 2, most])):
                    yield from self.expand(part[1:])

    def command(self):
        words = list(self.expand(self.random.choice(self.TEMPLATES)))
        # A mistake in these would make the reply depend on chance or on the time.
        is_fragile = words[0] in {"spop", "expire"} or "scan" in words[0] or "names" in words or "bylex" in words
        if self.random.randrange(10) == 0 and not is_fragile:
            at = self.random.randint(1, len(words))
            words[at : at + self.random.randrange(2)] = self.random.sample(WRONG, self.random.randrange(2))
        return words

    def step(self):
        """Returns commands, each with those whose replies it gets."""
        words, kind = self.command(), self.random.randrange(100)
        if kind < 4:
            return [(["eval", self.random.choice(self.SCRIPTS), "0"], [["eval"]])]
        if kind < 20 and "block" not in words:
            script = self.random.choice(
                ["return redis.call", "return redis.pcall", "redis.setresp(3) return redis.call"]
            )
            return [(["eval_ro" if kind < 6 else "eval", script + "(unpack(ARGV))", "0", *words], [words])]
        if kind < 25 or BLOCKING.match(words[0]) and (kind < 97 or "1.5" in words or "0.001" not in words):
            queued = [words, self.command()]
            return [(it, [["multi"]]) for it in [["multi"], *queued]] + [(["exec"], queued)]
        return [(words, [words])]


def mapped(reply, change):
    return (reply[0], [mapped(it, change) for it in reply[1]]) if isinstance(reply[1], list) else change(reply)


def comparable(words, reply):
    """Removes what depends on chance, on the time, or on the order of a hash table."""
    name, (kind, value) = words[0], reply
    if kind == b"-":
        return reply
    if name in RANDOM:
        return mapped(reply, lambda it: (it[0], it[1] is None))
    if not isinstance(value, list):
        return (kind, min(int(value), 1)) if name == "ttl" else reply
    if name.endswith("scan"):
        found = value[1][1]
        if name == "zscan":
            found[1::2] = [float(it[1]) for it in found[1::2]]
        return value[0], comparable(["hgetall" if name[0] in "hz" else "keys"], (kind, found))
    if name == "xpending" and len(words) > 3:
        return kind, [(it[:2], int(it[2][1]) > 500_000, it[3]) for _, it in value]
    if name == "xinfo":
        return without_times(reply)
    if name == "hgetall" or kind == b"%" or name.startswith("xread") and value[0][0] == b"$":
        return kind, sorted(zip(value[::2], value[1::2], strict=True), key=repr)
    return (kind, sorted(value)) if name in UNORDERED else reply


def without_times(reply):
    kind, value = reply
    if not isinstance(value, list):
        return (kind, b"time") if kind == b":" and len(value) == 13 else reply
    value = [without_times(it) for it in value]
    if kind == b"%" or {b"name", b"length"} & {it[1] for it in value[::2] if it[0] == b"$"}:
        return kind, {
            key: it[1] == b"-1" if key in VARYING else it for (_, key), it in zip(value[::2], value[1::2], strict=True)
        }
    return kind, value


def same_number(text):
    """Several texts with 16 or 17 digits mean the same number, and Redis keeps the sign of a zero in large sets."""
    return b"0" if text == b"-0" else b"%r" % float(text) if len(text) > 16 and LONG_NUMBER.fullmatch(text) else text


class Client:
    def __init__(self, port):
        for _ in range(600):
            with contextlib.suppress(ConnectionError):
                self.socket = socket.create_connection(("127.0.0.1", port), 60)
                self.input = self.socket.makefile("rb")
                return
            time.sleep(0.1)
        sys.exit(f"no server listens at port {port}")

    def read(self):
        line = self.input.readline()
        kind, text = line[:1], line[1:-2]
        if not line:
            sys.exit("a server has closed the connection")
        if kind not in b"$=*%~":
            return kind, same_number(text)
        if text == b"-1":
            return kind, None
        if kind in b"$=":
            return kind, same_number(self.input.read(int(text) + 2)[:-2])
        return kind, [self.read() for _ in range(int(text) * (2 if kind == b"%" else 1))]

    def reply(self, words, meant):
        reply = self.read()
        if words == ["exec"] and reply[0] == b"*":
            return [comparable(*both) for both in zip(meant, reply[1], strict=True)]
        return comparable(meant[0], reply)


def encode(words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in map(str.encode, words))


def compare(clients, seed, counts):
    """Runs one case. Prints its first difference, and returns whether there is one."""
    case, has_failed = Case(seed), False
    for client in clients:
        client.socket.sendall(b"HELLO %d\r\nLPUSH a b\r\nFLUSHALL\r\n" % (2 + seed % 2))
        for _ in range(3):
            client.read()
    steps = [it for _ in range(1000) for it in case.step()]
    for client in clients:
        client.socket.sendall(b"".join(encode(words) for words, _ in steps))
    for words, meant in steps:
        ours, theirs = (client.reply(words, meant) for client in clients)
        counts.update(
            commands=len(meant) * (meant != [["multi"]]), scripts="eval" in words[0], errors=theirs[0] == b"-"
        )
        if ours != theirs and not has_failed:
            has_failed = True
            print(f"seed {seed}: {meant if words == ['exec'] else words!s:.400}")
            ours, theirs = str(ours), str(theirs)
            same = next((at for at, (a, b) in enumerate(zip(ours, theirs, strict=False)) if a != b), 0)
            print(f"  kvraft: {ours[max(same - 100, 0) :]:.250}\n  Redis:  {theirs[max(same - 100, 0) :]:.250}")
    return has_failed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kvraft", type=lambda it: pathlib.Path(it).resolve())
    parser.add_argument("redis", help="redis-server of version 7.2")
    parser.add_argument("--seeds", type=int, default=40, help="how many cases, of about 1,100 commands each")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--port", type=int, default=12101, help="the first of four ports")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        redis = [
            given.redis,
            "--bind",
            "127.0.0.1",
            "--save",
            "",
            "--databases",
            "1",
            "--hz",
            "500",
            "--locale-collate",
            "C",
            "--dir",
            folder,
        ]
        for program, port in [([given.kvraft, "--data", folder], given.port), (redis, given.port + 3)]:
            server = subprocess.Popen([*program, "--port", str(port)], stdout=subprocess.DEVNULL)
            stack.callback(stack.enter_context(server).terminate)
        clients, counts = [Client(given.port + it) for it in range(4)], collections.Counter()
        seeds = range(given.first, given.first + given.seeds)
        failed = sum(compare([clients[seed % 3], clients[3]], seed, counts) for seed in seeds)
    print(f"{counts['commands']} commands, with {counts['scripts']} scripts and {counts['errors']} errors")
    print(f"{failed} of {len(seeds)} cases differ")
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
