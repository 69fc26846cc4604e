#!/usr/bin/env python3
"""Uses a cluster of three servers with redis-cli, redis-benchmark, redis-py and the Rust crate redis. Then does what
docs/operate/GROUPS.md shows, and compares the output.

    python3 clients.py target/release/kvraft

Clients that are not installed are skipped.
"""

import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
from contextlib import contextmanager
from pathlib import Path

try:
    import redis
    from redis.backoff import NoBackoff
    from redis.lock import Lock
    from redis.retry import Retry
except ImportError:
    redis = None


def free_port(count=3):
    """Returns the first of some ports that are free, as are those higher by 10000."""
    # The tests in Rust may run at the same time. Their ports begin at 11500.
    for first in range(10_200, 10_480, 10):
        try:
            for port in range(first, first + count):
                for offset in (0, 10_000):
                    with socket.create_server(("127.0.0.1", port + offset)):
                        pass
            return first
        except OSError:
            continue
    sys.exit(f"no {count} ports in a row are free")


def run(*command, stdin=None, timeout=60):
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout)
    if result.returncode != 0:
        sys.exit(f"{' '.join(command)} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def expect(actual, expected):
    if actual != expected:
        sys.exit(f"expected {expected!r}, got {actual!r}")


def use_redis_cli(port):
    def cli(server, *words, stdin=None):
        return run("redis-cli", "-p", str(port + server), *words, stdin=stdin)

    expect(cli(0, "set", "cli", "1"), "OK\n")
    expect(cli(1, "append", "cli", "23"), "3\n")
    expect(cli(2, "get", "cli"), "123\n")
    expect(cli(0, "get", "missing"), "\n")
    expect(cli(1, stdin="multi\nincr cli\nget cli\nexec\n"), "OK\nQUEUED\nQUEUED\n124\n124\n")
    expect(cli(2, "--scan", "--pattern", "c*"), "cli\n")


def use_redis_benchmark(port):
    for options in (["-c", "5"], ["-c", "5", "-P", "16"]):
        command = ["redis-benchmark", "-p", str(port + 1), "-n", "500", "--csv", *options]
        answer = run(*command, "-t", "ping,set,get,incr,mset")
        for test in ("PING_INLINE", "SET", "GET", "INCR", "MSET"):
            if f'"{test}' not in answer:
                sys.exit(f"redis-benchmark didn't run {test}:\n{answer}")


def use_redis_py(port, protocol):
    clients = [redis.Redis(port=port + it, protocol=protocol) for it in range(3)]
    one, two, three = clients
    key = f"py{protocol}"
    expect(one.set(key, b"\x00\r\n\xff"), True)
    expect(two.get(key), b"\x00\r\n\xff")
    expect(three.set(key, "new", nx=True), None)
    expect(one.delete(key, "missing"), 1)
    expect(two.get(key), None)

    # A pipeline keeps the order, with and without a transaction.
    for is_transaction in (False, True):
        with one.pipeline(transaction=is_transaction) as pipeline:
            for number in range(100):
                pipeline.append(key, str(number % 10)).get(key)
            answers = pipeline.execute()
        digits = b"0123456789" * 10
        expect(answers[1::2], [digits[: end + 1] for end in range(100)])
        expect(two.delete(key), 1)

    # Clients at all servers count together.
    def count(client):
        for _ in range(100):
            client.incr(key)

    threads = [threading.Thread(target=count, args=[client], daemon=True) for client in clients * 2]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(360)
    expect(three.get(key), b"600")

    # The server also knows the script of a lock with other comments.
    script = "-- Releases a lock.\n" + Lock.LUA_RELEASE_SCRIPT
    expect(one.eval(script, 1, key, "token"), 0)
    one.set(key, "token")
    expect(two.evalsha(two.script_load(script), 1, key, "token"), 1)
    try:
        one.geoadd(key, (1, 2, "x"))
        sys.exit("GEOADD was accepted")
    except redis.ResponseError as error:
        print(f"  GEOADD: {error}")


def send_large_pipelines(port, protocol):
    """redis-py sends a whole pipeline before it reads. The server must take it, and keep the answers."""
    # By default, redis-py repeats a pipeline that gets no answers.
    options = {"retry": Retry(NoBackoff(), 0), "socket_timeout": 60}
    client = redis.Redis(port=port + 1, protocol=protocol, **options)
    values = [b"%010000d" % number for number in range(2000)]
    with client.pipeline(transaction=False) as pipeline:
        for number, value in enumerate(values):
            key = f"large:{number % 100}"
            pipeline.set(key, value).get(key)
        if pipeline.execute() != [answer for value in values for answer in (True, value)]:
            sys.exit("a large pipeline got wrong answers")
        client.delete("count")
        for _ in range(100_000):
            pipeline.incr("count")
        if pipeline.execute() != list(range(1, 100_001)):
            sys.exit("a long pipeline got wrong answers")


def use_redis_crate(port):
    program = Path(__file__).parent / "redis-crate/Cargo.toml"
    run("cargo", "run", "--quiet", "--locked", "--manifest-path", str(program), str(port), timeout=600)


@contextmanager
def cluster(program, *options, port=None, printed=None):
    """Starts three servers, and returns the port of the first. Adds their output to the list `printed`."""
    port, printed = port or free_port(), [] if printed is None else printed
    with tempfile.TemporaryDirectory() as folder:
        command = [program, "--port", str(port), "--data", folder, *options]
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        try:
            for line in process.stdout:
                printed.append(line.replace(folder, "kvraft-data"))
                if line.startswith("data in"):
                    break
            else:
                sys.exit("the cluster didn't start")
            yield port
        finally:
            process.terminate()
            status = process.wait(timeout=60)
        expect(status, 0)


def use(port):
    for client, program, test in (
        ("redis-cli", "redis-cli", use_redis_cli),
        ("redis-benchmark", "redis-benchmark", use_redis_benchmark),
        ("the crate redis", "cargo", use_redis_crate),
    ):
        if shutil.which(program):
            test(port)
            print(f"{client}: ok")
        else:
            print(f"{client}: skipped, because {program} isn't installed")
    if redis is None:
        print("redis-py: skipped, because it isn't installed")
        return
    for protocol in (2, 3):
        use_redis_py(port, protocol)
        send_large_pipelines(port, protocol)
        print(f"redis-py {redis.__version__}, protocol {protocol}: ok")


def follow_the_page_about_groups(program):
    port, printed = free_port(13), []
    page = (Path(__file__).parents[3] / "docs/operate/GROUPS.md").read_text()
    page = re.sub(r"\b70[01]\d\b", lambda number: str(int(number[0]) - 7001 + port), page)
    start, *changes = re.findall(r"^\$ kvraft (.*)\n([^`]*)", page, re.M)
    with cluster(program, *start[0].split(), port=port, printed=printed), cluster(program, port=port + 10):
        expect("".join(printed), start[1])
        for arguments, output in changes:
            expect(run(program, *arguments.split(), "--store", f"127.0.0.1:{port}", timeout=120), output)
        if shutil.which("redis-cli"):
            use_redis_cli(port + 2)
        else:
            print("redis-cli with groups: skipped, because it isn't installed")
    print("docs/operate/GROUPS.md: ok")


if __name__ == "__main__":
    with cluster(sys.argv[1]) as port:
        use(port)
    follow_the_page_about_groups(sys.argv[1])
