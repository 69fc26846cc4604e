#!/usr/bin/env python3
"""A Raft that speaks version 1 of the protocol of `golab`, as released in 0.8.0."""

import json
import random
import sys
from typing import Any

MS = 1_000_000
HEARTBEAT = 100 * MS
Message = dict[str, Any]


def read_event() -> list[bytes]:
    words = sys.stdin.buffer.readline().split()
    return [sys.stdin.buffer.read(int(word[1:])) if word.startswith(b"#") else word for word in words]


def answer(*fields: str | int | bytes) -> None:
    words = [f"#{len(field)}" if isinstance(field, bytes) else str(field) for field in fields]
    sys.stdout.buffer.write(" ".join(words).encode() + b"\n")
    sys.stdout.buffer.writelines(field for field in fields if isinstance(field, bytes))


def encode(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


class Raft:
    def __init__(self, now: int, seed: int, me: int, servers: int, state: bytes, snapshot: bytes) -> None:
        self.now, self.random, self.me, self.servers = now, random.Random(seed), me, servers
        # log[0] stands for the last entry that the snapshot covers. Its index is `base`.
        self.term: int = 0
        self.vote: int | None = None
        self.base: int = 0
        self.log: list[tuple[int, str]] = [(0, "")]
        if state:
            self.term, self.vote, self.base, self.log = json.loads(state)
        self.snapshot, self.commit, self.applied = snapshot, self.base, self.base
        self.is_leader = False
        self.voters: set[int] = set()
        self.next: list[int] = []
        self.match: list[int] = []
        # The receiver and the arguments of each call that hasn't returned.
        self.calls: dict[int, tuple[int, Message]] = {}
        self.last_call = 0
        self.reset_timer()

    def last(self) -> int:
        return self.base + len(self.log) - 1

    def term_at(self, index: int) -> int:
        return self.log[index - self.base][0]

    def others(self) -> list[int]:
        return [server for server in range(self.servers) if server != self.me]

    def reset_timer(self) -> None:
        self.timer = self.now + self.random.randrange(300 * MS, 600 * MS)

    def save(self) -> None:
        answer("save", encode([self.term, self.vote, self.base, self.log]), self.snapshot)

    def call(self, to: int, method: str, **arguments: object) -> None:
        self.last_call += 1
        self.calls[self.last_call] = (to, {"term": self.term, **arguments})
        answer("call", self.last_call, to, method, encode(self.calls[self.last_call][1]))

    def adopt_term(self, term: int) -> None:
        if term > self.term:
            if self.is_leader:
                self.reset_timer()
            self.term, self.vote, self.is_leader, self.voters = term, None, False, set()
            self.save()

    def on_timer(self) -> None:
        if self.is_leader:
            self.timer = self.now + HEARTBEAT
            for follower in self.others():
                self.replicate(follower)
            return
        self.reset_timer()
        self.term, self.vote, self.voters = self.term + 1, self.me, {self.me}
        self.save()
        for voter in self.others():
            self.call(voter, "RequestVote", last=[self.term_at(self.last()), self.last()])

    def replicate(self, follower: int) -> None:
        previous = self.next[follower] - 1
        if previous < self.base:
            snapshot = self.snapshot.hex()
            self.call(follower, "InstallSnapshot", index=self.base, last_term=self.log[0][0], snapshot=snapshot)
            return
        entries = self.log[previous + 1 - self.base :]
        term = self.term_at(previous)
        self.call(follower, "AppendEntries", previous=previous, previous_term=term, entries=entries, commit=self.commit)

    def on_request(self, sender: int, method: bytes, request: Message) -> Message:
        self.adopt_term(request["term"])
        if request["term"] < self.term:
            return {}
        if method == b"RequestVote":
            if self.vote not in (None, sender) or request["last"] < [self.term_at(self.last()), self.last()]:
                return {}
            self.vote = sender
            self.save()
            self.reset_timer()
            return {"granted": True}
        self.voters = set()
        self.reset_timer()
        return self.on_append(request) if method == b"AppendEntries" else self.on_snapshot(request)

    def on_append(self, request: Message) -> Message:
        index: int = request["previous"]
        if index < self.base:
            return {"match": self.base}
        if index > self.last() or self.term_at(index) != request["previous_term"]:
            return {"next": self.commit + 1}
        has_changed = False
        for term, command in request["entries"]:
            index += 1
            if index > self.last() or self.term_at(index) != term:
                self.log[index - self.base :] = [(term, command)]
                has_changed = True
        if has_changed:
            self.save()
        self.commit = max(self.commit, min(request["commit"], index))
        return {"match": index}

    def on_snapshot(self, request: Message) -> Message:
        index = request["index"]
        if index > self.commit:
            if index > self.last() or self.term_at(index) != request["last_term"]:
                self.base, self.log = index, [(request["last_term"], "")]
            self.trim(index, bytes.fromhex(request["snapshot"]))
            self.commit = self.applied = index
            answer("install", index, self.snapshot)
        return {"match": index}

    def trim(self, index: int, snapshot: bytes) -> None:
        if index >= self.base:
            self.log, self.base, self.snapshot = self.log[index - self.base :], index, snapshot
            self.save()

    def on_reply(self, call: int, reply: Message) -> None:
        sender, request = self.calls.pop(call)
        self.adopt_term(reply["term"])
        if request["term"] != self.term:
            return
        if "granted" in reply and self.voters:
            self.voters.add(sender)
            if 2 * len(self.voters) > self.servers:
                self.is_leader, self.voters = True, set()
                self.next, self.match = [self.last() + 1] * self.servers, [0] * self.servers
                self.on_timer()
        elif "match" in reply:
            self.match[sender] = max(self.match[sender], reply["match"])
            self.next[sender] = max(self.next[sender], self.match[sender] + 1)
            self.match[self.me] = self.last()
            on_majority = sorted(self.match)[(self.servers - 1) // 2]
            if on_majority > self.commit and self.term_at(on_majority) == self.term:
                self.commit = on_majority
        elif "next" in reply:
            self.next[sender] = max(reply["next"], self.match[sender] + 1)
            self.replicate(sender)

    def start(self, command: bytes) -> None:
        if not self.is_leader:
            answer("refused", command)
            return
        self.log.append((self.term, command.decode()))
        self.save()
        self.timer = min(self.timer, self.now + 10 * MS)
        answer("started", command, self.last(), self.term)

    def on_event(self, name: bytes, fields: list[bytes]) -> None:
        if name == b"request":
            reply = self.on_request(int(fields[1]), fields[2], json.loads(fields[3]))
            answer("reply", int(fields[0]), encode({"term": self.term, **reply}))
        elif name == b"reply":
            self.on_reply(int(fields[0]), json.loads(fields[1]))
        elif name == b"fail":
            del self.calls[int(fields[0])]
        elif name == b"start":
            self.start(fields[0])
        elif name == b"snapshot":
            self.trim(int(fields[0]), fields[1])
        elif name == b"wake":
            self.on_timer()

    def end_step(self) -> None:
        while self.applied < self.commit:
            self.applied += 1
            answer("apply", self.applied, self.log[self.applied - self.base][1].encode())
        answer("status", self.term, "true" if self.is_leader else "false")
        answer("last", self.last(), self.term_at(self.last()))
        answer("done", self.timer)
        sys.stdout.buffer.flush()


def main() -> None:
    answer("protocol", 1)
    if not (boot := read_event()):
        return
    _, now, _, seed, me, servers, _, state, snapshot = boot
    raft = Raft(int(now), int(seed), int(me), len(servers.split(b",")), state, snapshot)
    raft.end_step()
    while event := read_event():
        raft.now = int(event[1])
        raft.on_event(event[0], event[2:])
        raft.end_step()


main()
