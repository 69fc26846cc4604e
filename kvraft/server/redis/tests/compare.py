"""Sends the same commands and scripts to kvraft and to Redis 7.2, and compares the replies.

Some pipelines go to kvraft on connections that end at once. All their commands must still run.

With --record, writes some of these commands with the replies of Redis to replies.txt instead.
`cargo test` replays that file, so record again after a change in the other text files here.
"""

import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import random
import re
import shlex
import socket
import ssl
import struct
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
    "HLL": "p1 p1 p2 p3",
    "GROUP": "g g g\x00g",
    "CONSUMER": "ann bob b",
}
WRONG = ["x", "-1", "1.5", "count", "limit", "nan", "99999999999999999999x"]
BLOCKING = re.compile("b[lrz]|xread")
LONG_NUMBER = re.compile(rb"-?(\d+\.\d+(e[+-]\d+)?|\d{17,}00)")
UNORDERED = {"smembers", "sunion", "sinter", "sdiff", "spop", "keys", "hkeys", "hvals"}
RANDOM = {"srandmember", "hrandfield", "zrandmember", "randomkey", "time"}
VARYING = {b"idle", b"inactive", b"radix-tree-keys", b"radix-tree-nodes"}
EXPIRY = {"ttl", "pttl", "expiretime", "pexpiretime"}
# These describe the server or the connection, so only the type of the reply is the same.
DESCRIPTIONS = {"hello", "info", "role", "command", "client id", "client info", "client list"}
DESCRIPTIONS |= {"memory usage", "slowlog len", "slowlog get"}

# The seeds in replies.txt, each with its number of steps. Seed 2 has databases, and 4 and 9 large collections.
RECORDED = {0: 900, 1: 900, 2: 300, 4: 600, 9: 600}
PLAIN_WORD = re.compile(rb"[\w.+*#$>-]+")
REPEATED_LETTER = re.compile(rb"([a-z])\1{19,}")
LEGEND = """\
# Commands with the replies of Redis 7.2. Don't edit: `compare.py --record` writes this file.
# After an empty line, a new connection begins. A reply starts with its type in RESP.
#
#   *[ a b ]        a list                 $(nil)   no value
#   *{ a b }        a list in any order    $(any)   any value of this type
#   *{{ a 1 b 2 }}  pairs in any order     $(0.1)   any text that means this number
#   :(1..9)         an integer in a range  $"e\\{70}" the letter e, 70 times
"""
ANY = "any"
PASSWORD = "secret"


class Number(bytes):
    """Stands for all texts that mean the same number."""


class Unordered(list):
    """Replies whose order doesn't matter."""


class Pairs(list):
    """Keys and values in turn. The order of the pairs doesn't matter."""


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
    """Draws the commands for an empty store. In one case of five, collections grow to hundreds of elements.
    In one of three, the client changes its database."""

    TEMPLATES = list(templates())
    SCRIPTS = lines("scripts.txt", "--")

    def __init__(self, seed):
        self.random, self.is_large, self.id = random.Random(seed), seed % 5 == 4, 1
        self.has_databases = seed % 3 == 2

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
        is_fragile = re.search("spop|expire|scan", words[0]) or "names" in words or "bylex" in words
        if self.random.randrange(10) == 0 and not is_fragile:
            # If an id took the place of the minimum idle time, it would mean a few milliseconds.
            at = self.random.randint(5 if "claim" in words[0] else 1, len(words))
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
            # Only in Redis does PFCOUNT write.
            is_read_only = kind < 6 and words[0] != "pfcount"
            return [(["eval_ro" if is_read_only else "eval", script + "(unpack(ARGV))", "0", *words], [words])]
        if kind == 25 and self.has_databases:
            words = ["select", self.random.choice(["0", "1", "1", "63", "64"])]
            words = self.random.choice([words] * 20 + [["dbsize"], ["flushdb"], ["flushall"]])
            return [(words, [words])]
        if kind < 25 or BLOCKING.match(words[0]) and (kind < 97 or "1.5" in words or "0.001" not in words):
            queued = [words, self.command()]
            return [(it, [["multi"]]) for it in [["multi"], *queued]] + [(["exec"], queued)]
        return [(words, [words])]


def random_steps(seed, count):
    """Returns the steps of a random case. Seeds use RESP2 and RESP3 in turn."""
    case = Case(seed)
    # After the first collection, every case takes the same paths, whichever cases ran before it.
    start = fixed_steps(2 + seed % 2, [["lpush", "a", "b"], ["flushall"]])
    return start + [it for _ in range(count) for it in case.step()]


def fixed_steps(protocol, commands):
    return [(it, [it]) for it in [["hello", str(protocol)], ["flushall"], *commands]]


def fixed_cases():
    """Returns the name and the steps of each case that isn't random."""
    for text in (HERE / "conversations.txt").read_text().split("\n\n")[1:]:
        title, *commands = text.splitlines()
        for protocol in (2, 3):
            steps = fixed_steps(protocol, map(shlex.split, commands))
            yield f"{title.removeprefix('# ')}, RESP{protocol}", steps
    yield "All scripts", fixed_steps(2, [["eval", it, "0"] for it in Case.SCRIPTS])


def comparable(words, reply):
    """Replaces what depends on chance, on the time, or on the order of a hash table."""
    name, (kind, value) = words[0], reply
    if kind == b"-":
        return reply
    if name in DESCRIPTIONS or " ".join(words[:2]) in DESCRIPTIONS:
        return kind, ANY
    if name in RANDOM:
        return without_values(reply)
    if name in EXPIRY and kind == b":" and int(value) > 0:
        return kind, range(1, 2**63)
    if not isinstance(value, list):
        return reply
    if name.endswith("scan"):
        cursor, (_, found) = value
        if name == "zscan":
            found[1::2] = [(b"$", number(score)) for _, score in found[1::2]]
        found = pairs(found) if name in {"hscan", "zscan"} else Unordered(sorted(found))
        return kind, [cursor, (b"*", found)]
    if name == "xpending" and len(words) > 3:
        return kind, [without_idle_time(it) for it in value]
    if name == "xinfo":
        return without_times(reply)
    if name == "hgetall" or kind == b"%" or name.startswith("xread") and value[0][0] == b"$":
        return kind, pairs(value)
    return (kind, Unordered(sorted(value))) if name in UNORDERED else reply


def pairs(replies):
    ordered = sorted(zip(replies[::2], replies[1::2], strict=True), key=repr)
    return Pairs(it for pair in ordered for it in pair)


def without_values(reply):
    kind, value = reply
    if isinstance(value, list):
        return kind, [without_values(it) for it in value]
    return kind, None if value is None else ANY


def without_idle_time(pending):
    """Keeps only whether XCLAIM has made an entry of XPENDING idle for a long time."""
    kind, (entry, consumer, (_, idle), deliveries) = pending
    idle = range(500_001, 2**63) if int(idle) > 500_000 else range(500_001)
    return kind, [entry, consumer, (b":", idle), deliveries]


def without_times(reply):
    kind, value = reply
    if not isinstance(value, list):
        is_time = kind == b":" and len(value) == 13
        return (kind, range(10**12, 10**13)) if is_time else reply
    value = [without_times(it) for it in value]
    keys = [text for kind, text in value[::2] if kind == b"$"]
    if kind != b"%" and b"name" not in keys and b"length" not in keys:
        return kind, value
    for at in range(1, len(value), 2):
        if value[at - 1][1] in VARYING and value[at][1] != b"-1":
            value[at] = b":", range(2**63)
    return kind, pairs(value)


def number(text):
    return Number(b"%r" % float(text))


def same_number(text):
    """Several texts with 16 or 17 digits mean the same number, and Redis keeps the sign of a zero in large sets."""
    if len(text) > 16 and LONG_NUMBER.fullmatch(text):
        return number(text)
    return Number(b"0") if text == b"-0" else text


def show_word(word):
    if PLAIN_WORD.fullmatch(word) and not REPEATED_LETTER.search(word):
        return word.decode()
    escaped = re.sub(rb'[^ -~]|["\\]', lambda it: b"\\x%02X" % it[0][0], word)
    escaped = REPEATED_LETTER.sub(lambda it: b"%s\\{%d}" % (it[1], len(it[0])), escaped)
    return f'"{escaped.decode()}"'


def show(reply):
    """Returns a reply in the notation that LEGEND explains."""
    kind, value = reply[0].decode(), reply[1]
    if isinstance(value, list):
        left, right = {list: "[]", Unordered: "{}", Pairs: ("{{", "}}")}[type(value)]
        return " ".join([kind + left, *map(show, value), right])
    if isinstance(value, range):
        return f"{kind}({value.start}..{'' if value.stop == 2**63 else value.stop - 1})"
    if isinstance(value, Number):
        return f"{kind}({value.decode()})"
    if isinstance(value, bytes):
        return kind + (show_word(value) if value else "")
    return f"{kind}({value or 'nil'})"


class Client:
    def __init__(self, port, tls=None):
        for _ in range(600):
            with contextlib.suppress(ConnectionError):
                self.socket = socket.create_connection(("127.0.0.1", port), 60)
                self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if tls:
                    self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
                self.input = self.socket.makefile("rb")
                return
            time.sleep(0.1)
        sys.exit(f"no server listens at port {port}")

    def read(self):
        line = self.input.readline()
        kind, text = line[:1], line[1:-2]
        if not line:
            sys.exit("a server has closed the connection")
        if kind not in b"$=*%~>":
            return kind, same_number(text)
        if text == b"-1":
            return kind, None
        if kind in b"$=":
            return kind, same_number(self.input.read(int(text) + 2)[:-2])
        return kind, [self.read() for _ in range(int(text) * (2 if kind == b"%" else 1))]

    def reply(self, words, meant):
        reply = self.read()
        if words == ["exec"] and meant != [words] and reply[0] == b"*":
            return b"*", [comparable(*both) for both in zip(meant, reply[1], strict=True)]
        return comparable(meant[0], reply)


def encode(words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in map(str.encode, words))


def ask(port, steps):
    """Sends all steps at once, on a new connection, and returns their replies."""
    client = Client(port)
    with client.socket, client.input:
        client.socket.sendall(b"".join(encode(words) for words, _ in steps))
        return [client.reply(words, meant) for words, meant in steps]


def send_and_end(client, steps, ending):
    """Sends all steps at once, and ends the connection before their replies come. TLS gets no close_notify."""
    with client.socket, client.input:
        client.socket.sendall(b"".join(encode(words) for words, _ in steps))
        if ending == "reset":
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        elif ending == "half-close":
            client.socket.shutdown(socket.SHUT_WR)
            while client.socket.recv(1 << 16):
                pass


def differs_after_endings(seed, our_port, tls, their_port):
    """Runs a random case in parts. At kvraft, every second part has a connection that ends. Later replies show
    what its commands have done. Returns whether one differs."""

    def as_steps(*commands):
        return [(it.split(), [it.split()]) for it in commands]

    case, login = Case(seed), as_steps(f"auth {PASSWORD}")
    for port, steps in (our_port, login), (their_port, []):
        ask(port, steps + as_steps("flushall"))
    for ending, context in itertools.product(["close", "reset", "half-close"], [None, tls]):
        drawn = [case.step() for _ in range(case.random.choice([0, 3, 100]))]
        # A blocking command ends its pipeline when the connection ends.
        left = [it for step in drawn if not BLOCKING.match(step[0][0][0]) for it in step]
        left += as_steps("select 0", "rpush ended yes")
        send_and_end(Client(our_port, context), login + left, ending)
        ask(their_port, left)
        steps = as_steps("blpop ended 10") + [it for _ in range(100) for it in case.step()]
        name = f"seed {seed}, after a {ending} {'with' if context else 'without'} TLS"
        if differs(name, steps, ask(our_port, login + steps)[1:], ask(their_port, steps)):
            return True
    return False


def compare_endings(our_port, tls, their_port, seeds):
    """Returns the number of cases that differ. A slow host can stall a server, which then rightly drops commands.
    So a case has three attempts."""
    failed = sum(all(differs_after_endings(it, our_port, tls, their_port) for _ in range(3)) for it in seeds)
    print(f"{failed} of {len(seeds)} cases differ after connections that end")
    return failed


def differs(name, steps, our_replies, their_replies):
    """Prints the first difference in a case, and returns whether there is one."""
    for (words, meant), ours, theirs in zip(steps, our_replies, their_replies, strict=True):
        if ours != theirs:
            print(f"{name}: {meant if words == ['exec'] else words!s:.400}")
            ours, theirs = show(ours), show(theirs)
            start = max(len(os.path.commonprefix([ours, theirs])) - 100, 0)
            print(f"  kvraft: {ours[start:]:.250}\n  Redis:  {theirs[start:]:.250}")
            return True
    return False


def compare(our_ports, their_port, seeds):
    """Returns the number of cases that differ."""
    cases = [*fixed_cases(), *((f"seed {it}", random_steps(it, 1000)) for it in seeds)]
    counts, failed = collections.Counter(), 0
    for (name, steps), our_port in zip(cases, itertools.cycle(our_ports)):
        ours, theirs = ask(our_port, steps), ask(their_port, steps)
        failed += differs(name, steps, ours, theirs)
        for (words, meant), (kind, _) in zip(steps, theirs, strict=True):
            counts["commands"] += 0 if meant == [["multi"]] else len(meant)
            counts["scripts"] += "eval" in words[0]
            counts["errors"] += kind == b"-"
    print(f"{counts['commands']} commands, with {counts['scripts']} scripts and {counts['errors']} errors")
    print(f"{failed} of {len(cases)} cases differ")
    return failed


def record(port):
    cases = [*fixed_cases(), *((f"seed {it[0]}", random_steps(*it)) for it in RECORDED.items())]
    text = LEGEND
    for name, steps in cases:
        text += f"\n# {name}\n"
        for (words, _), reply in zip(steps, ask(port, steps), strict=True):
            text += " ".join([*(show_word(it.encode()) for it in words), "=>", show(reply)]) + "\n"
    (HERE / "replies.txt").write_text(text)


def start(stack, *command):
    server = subprocess.Popen(map(str, command), stdout=subprocess.DEVNULL, env={"RUST_LOG": "error", **os.environ})
    stack.callback(server.wait, 60)
    stack.callback(server.terminate)


def start_with_tls(stack, kvraft, port, folder):
    """Starts a server that takes clients with and without TLS. Returns their settings for TLS."""
    peers, certificates, password = ["--peers", f"127.0.0.1:{port}"], folder / "certificates", folder / "password"
    subprocess.run([kvraft, "certificates", *peers, "--out", certificates], check=True, capture_output=True, timeout=60)
    password.touch(0o600)
    password.write_text(PASSWORD)
    access = ["--certificates", certificates, "--password-file", password, "--plain-clients"]
    start(stack, kvraft, "serve", "--id", 1, *peers, "--data", folder / "data", *access)
    return ssl.create_default_context(cafile=certificates / "authority.crt")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    mode = parser.add_mutually_exclusive_group(required=True)
    mode.add_argument("--record", action="store_true", help="write replies.txt")
    mode.add_argument("kvraft", nargs="?", type=lambda it: pathlib.Path(it).resolve())
    parser.add_argument("redis", help="redis-server of version 7.2")
    parser.add_argument("--seeds", type=int, default=40, help="how many cases, of about 1,100 commands each")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--port", type=int, default=10101, help="the first of five ports")
    given = parser.parse_args()
    version = subprocess.check_output([given.redis, "--version"], text=True, timeout=60)
    if " v=7.2." not in version:
        sys.exit(f"{given.redis} isn't Redis 7.2, whose replies kvraft has: {version.strip()}")
    *our_ports, their_port, tls_port = range(given.port, given.port + 5)
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        options = shlex.split("--bind 127.0.0.1 --save '' --databases 64 --hz 500 --locale-collate C")
        start(stack, given.redis, *options, "--dir", folder, "--port", their_port)
        if given.record:
            return record(their_port)
        start(stack, given.kvraft, "--data", f"{folder}/local", "--port", given.port)
        tls = start_with_tls(stack, given.kvraft, tls_port, pathlib.Path(folder))
        seeds = range(given.first, given.first + given.seeds)
        return compare(our_ports, their_port, seeds) + compare_endings(tls_port, tls, their_port, seeds[::2]) > 0


if __name__ == "__main__":
    sys.exit(main())
