"""Runs the manual's commands for Docker Compose, with Podman as the engine."""

import json
import os
import re
import subprocess
import threading
import time
import urllib.request
from collections import Counter
from pathlib import Path

from common import TESTS, add_command, block, expect, run, say, shell, start, wait_for, workspace

SERVERS = ["kvraft-1", "kvraft-2", "kvraft-3"]
SETTINGS = ["url", "sentinel"]


def container(service):
    return f"kvraft-{service}-1"


def in_container(service, script):
    return run("podman", "exec", container(service), "sh", "-c", script)


def run_health_checks():
    """Podman leaves this to systemd."""
    while True:
        for server in SERVERS:
            subprocess.run(["podman", "healthcheck", "run", container(server)], capture_output=True)
        time.sleep(2)


def settle():
    """Waits until all servers have all data, and returns the leader."""
    table = in_container("backups", "kvraft status --wait 4m $KVRAFT_PEERS")
    return re.search(r"(kvraft-\d):7001 +leader", table)[1]


def application(results, options, script):
    mounts = ["kvraft_client:/client:ro", f"{TESTS}:/tests:ro", f"{os.environ['PACKAGES']}:/packages:ro"]
    volumes = [f"--volume={it}" for it in [*mounts, f"{results}:/results"]]
    command = ["podman", "run", "--network=kvraft_default", "--user=nobody", "--env=PYTHONPATH=/packages"]
    return run(*command, *volumes, *options, "debian", "sh", "-c", script)


def start_cluster():
    shell(block("CONTAINERS.md", "cd kvraft/server/deploy/compose"))
    os.chdir("kvraft/server/deploy/compose")
    expect(shell(block("CONTAINERS.md", "REDISCLI_AUTH")).split()[0], "OK")
    expect(in_container("kvraft-1", "id -u; cat /proc/1/comm"), "10001\nkvraft\n")
    os.environ["REDISCLI_AUTH"] = in_container("kvraft-1", "cat /etc/kvraft/password")
    say("the first start: ok")


def kill_leader_under_queues(results):
    def accepted():
        return [len((results / it).read_text().split()) for it in SETTINGS]

    def wait_for_jobs():
        before = wait_for("jobs are accepted", accepted)
        wait_for("more jobs are accepted", lambda: all(n >= it + 100 for it, n in zip(before, accepted(), strict=True)))

    def finished(settings):
        states = Counter(application(results, ["--rm"], f"python3 /tests/application.py {settings} count").split())
        # The kill may interrupt one job of the worker. RQ repeats or fails it a minute later.
        return "missing" not in states and states["finished"] >= states.total() - 1 and states

    results.mkdir()
    results.chmod(0o777)
    for settings in SETTINGS:
        script = f"python3 /tests/application.py {settings}"
        application(results, ["--detach", f"--name={settings}-producer"], f"{script} produce")
        application(results, ["--detach", f"--name={settings}-worker"], f"while true; do {script} work; done")
    wait_for_jobs()
    leader = settle()
    run("docker", "compose", "kill", leader)
    wait_for_jobs()
    run("podman", "rm", "--force", "--time=0", *(f"{it}-producer" for it in SETTINGS))
    for settings in SETTINGS:
        states = wait_for("the jobs are done", lambda settings=settings: finished(settings))
        say(f"RQ by {settings}, while the leader {leader} is killed: {dict(states)}")
    run("podman", "rm", "--force", "--time=0", *(f"{it}-worker" for it in SETTINGS))
    run("docker", "compose", "up", "--detach", "--wait")


def expect_greeting(expected):
    settle()
    for port in ("7001", "7002", "7003"):
        expect(run("redis-cli", "-p", port, "get", "greeting"), f"{expected}\n")


def replace_and_restart():
    shell(block("CONTAINERS.md", "docker volume rm kvraft_data-2"))
    expect_greeting("hello")
    say("a lost volume: ok")
    shell(block("CONTAINERS.md", "--force-recreate"))
    expect_greeting("hello")
    say("a rolling restart: ok")
    run("docker", "compose", "stop")
    for service in [*SERVERS, "backups"]:
        expect(run("podman", "inspect", "--format={{.State.ExitCode}}", container(service)), "0\n")
    run("docker", "compose", "down")
    run("docker", "compose", "up", "--detach", "--wait")
    expect_greeting("hello")
    say("a stop of all: ok")


def back_up_and_restore():
    def backups():
        return in_container("backups", "cd /var/backups/kvraft && ls *.backup").split()

    before = wait_for("there is a backup", backups)
    expect(len(before), 1)
    in_container("backups", "touch -t 202001010000 /var/backups/kvraft/*.backup")
    run("docker", "compose", "restart", "backups")
    os.environ["BACKUP"] = wait_for("there is a second backup", lambda: backups()[1:])[0]
    run("redis-cli", "-p", "7001", "set", "greeting", "later")
    shell(block("CONTAINERS.md", "exec -T backups cat"))
    shell(block("CONTAINERS.md", "docker volume rm kvraft_data-1"))
    expect_greeting("hello")
    say("a backup and its restore: ok")


def monitor():
    def ask(path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:9090/api/v1/{path}", timeout=10) as answer:
            return json.load(answer)["data"]

    services = json.loads(run("docker", "compose", "--profile=monitoring", "config", "--format=json"))["services"]
    run("podman", "tag", "prometheus", services["prometheus"]["image"])
    shell(block("CONTAINERS.md", "--profile monitoring").strip() + " prometheus")
    wait_for("Prometheus has all servers", lambda: len(ask("query?query=kvraft_server_id")["result"]) == 3)
    expect([group["name"] for group in ask("rules")["groups"]], ["kvraft"])
    for volume in services["grafana"]["volumes"]:
        expect(volume["type"] == "volume" or Path(volume["source"]).is_file(), True)
    say("Prometheus: ok")


def main():
    with workspace() as folder:
        add_command("docker", 'if [ "$1" = compose ]; then exec docker-compose "${@:2}"; fi; exec podman "$@"')
        os.environ["DOCKER_HOST"] = "unix:///run/podman.sock"
        start("podman", "podman", "system", "service", "--time=0", os.environ["DOCKER_HOST"])
        wait_for("Podman listens", Path("/run/podman.sock").exists)
        threading.Thread(target=run_health_checks, daemon=True).start()
        start_cluster()
        kill_leader_under_queues(folder / "results")
        replace_and_restart()
        back_up_and_restore()
        monitor()


if __name__ == "__main__":
    main()
