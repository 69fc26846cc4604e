#!/usr/bin/env python3
"""Runs the recipes of the manual with real servers: for HAProxy, Prometheus, redis_exporter, redis-cli and systemd.

    python3 recipes.py target/release/kvraft

The recipes are read from the pages. Only addresses and paths are replaced. Programs that aren't installed are skipped.
"""

import json
import os
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from contextlib import ExitStack, suppress
from itertools import combinations, cycle
from pathlib import Path

from clients import expect, free_port, run

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = Path(sys.argv[1]).resolve()
MONITORING = "docs/operate/MONITORING.md"
DEPLOY = ROOT / "kvraft/server/deploy"
RULES = DEPLOY / "chart/monitoring/alerts.yml"
ALERTS = re.findall(r"- alert: Kvraft(\w+)", RULES.read_text())

# Servers 0 to 2 are the cluster of the manual. The others are clusters of one server, which join it.
CLUSTER, SINGLES = (0, 1, 2), (3, 4)
FIRST_PORT = free_port(22)
BALANCER, PROMETHEUS, EXPORTER = range(FIRST_PORT + 19, FIRST_PORT + 22)

processes = ExitStack()
# The command line and the process of each server.
commands, running = {}, {}


def port(server):
    return FIRST_PORT + server


def metrics_port(server):
    return FIRST_PORT + 5 + server


def link_port(sender, receiver):
    return FIRST_PORT + 10 + 3 * sender + receiver


def address(server):
    return f"127.0.0.1:{port(server)}"


def recipe(page, words):
    """Returns the block of a page that has these words, with the addresses of this test."""
    [text] = [it for it in re.findall(r"^```\w*\n(.*?)^```", (ROOT / page).read_text(), re.M | re.S) if words in it]
    for server in CLUSTER:
        number = server + 1
        text = text.replace(f"db{number}:7001 check port 9001", f"{address(server)} check port {metrics_port(server)}")
        text = text.replace(f"db{number}:9001", f"127.0.0.1:{metrics_port(server)}")
        text = text.replace(f"10.0.0.{number}:7001", address(server)).replace(f"-p 700{number}", f"-p {port(server)}")
    return text.replace("10.0.0.1", "127.0.0.1").replace("bind :7001", f"bind 127.0.0.1:{BALANCER}")


def have(*programs):
    missing = [it for it in programs if not shutil.which(it)]
    if missing:
        print(f"skipped: what needs {' and '.join(programs)}, because {missing[0]} isn't installed")
    return not missing


def start(name, *command):
    """Starts a program, which writes to `name`.log, and ends with the test."""
    with open(f"{name}.log", "w") as log:
        process = processes.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
    processes.callback(process.kill)
    return process


def wait_for(what, attempt):
    """Returns the first result of `attempt` that is true."""
    end, result = time.monotonic() + 120, None
    while time.monotonic() < end:
        try:
            if result := attempt():
                return result
        except OSError as error:
            result = error
        time.sleep(0.1)
    logs = "".join(f"\n{log}:\n{log.read_text()[-1500:]}" for log in sorted(Path().glob("*.log")))
    sys.exit(f"{logs}\nwaited in vain until {what}: {result}")


def get(port, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}{path}", timeout=60) as answer:
        return answer.read().decode()


def password():
    return Path("password").read_text().strip()


class Client:
    """A connection with TLS, which expects the name that the manual gives for load balancers."""

    def __init__(self, port):
        name = re.search(r"expect\s+the\s+name\s+`(.*?)`", (ROOT / "docs/operate/DEPLOY.md").read_text())[1]
        context = ssl.create_default_context(cafile="certificates/authority.crt")
        with socket.create_connection(("127.0.0.1", port), timeout=60) as plain:
            with context.wrap_socket(plain, server_hostname=name) as connection:
                self.stream = connection.makefile("rwb")
        expect(self.ask(f"AUTH {password()}"), "OK")

    def ask(self, line):
        self.stream.write(f"{line}\r\n".encode())
        self.stream.flush()
        return self.read()

    def read(self):
        line = self.stream.readline().decode()
        if not line:
            raise ConnectionError("the connection is closed")
        kind, rest = line[0], line[1:-2]
        if kind == "*":
            return [self.read() for _ in range(int(rest))]
        return self.stream.read(int(rest) + 2)[:-2].decode() if kind == "$" else rest

    def server(self):
        return int(re.search(r"tcp_port:(\d+)", self.ask("INFO server"))[1]) - FIRST_PORT


class Links:
    """Proxies between the servers of the cluster, so that one can be cut off."""

    def __init__(self):
        self.proxies = {}
        self.mend()

    def mend(self):
        for pair in set(combinations(CLUSTER, 2)) - set(self.proxies):
            text = "".join(
                f"listen to{to}\n bind 127.0.0.1:{link_port(sender, to)}\n server it 127.0.0.1:{port(to) + 10_000}\n"
                for sender, to in (pair, pair[::-1])
            )
            self.proxies[pair] = start_haproxy(f"links-{pair[0]}-{pair[1]}", "mode tcp", "1h", text)

    def cut_off(self, server):
        for pair in [it for it in self.proxies if server in it]:
            self.proxies[pair].kill()
            self.proxies.pop(pair).wait(timeout=360)


def start_haproxy(name, mode, idle, text):
    defaults = f"defaults\n {mode}\n timeout connect 5s\n timeout client {idle}\n timeout server {idle}\n"
    Path(f"{name}.cfg").write_text(f"global\n maxconn 100\n{defaults}{text}")
    return start(name, "haproxy", "-db", "-f", f"{name}.cfg")


def start_servers(has_links):
    run("bash", "-ec", recipe("docs/operate/ACCESS.md", "kvraft certificates"))
    for server in CLUSTER + SINGLES:
        command = shlex.split(recipe("docs/operate/ACCESS.md", "--certificates certificates"))
        command += ["--data", f"data-{server}", "--log-limit", "4MB", "--metrics", f"127.0.0.1:{metrics_port(server)}"]
        if server in SINGLES:
            command[command.index("--peers") + 1] = address(server)
        else:
            command[command.index("--id") + 1] = str(server + 1)
            if has_links:
                command += ["--through", ",".join(f"127.0.0.1:{link_port(server, to)}" for to in CLUSTER)]
        commands[server] = command
        running[server] = start(f"server-{server}", *command)
    for server in CLUSTER + SINGLES:
        wait_for(f"server {server} is healthy", lambda server=server: get(metrics_port(server), "/health"))


def administer(*arguments):
    access = ["--certificates", "certificates", "--password-file", "password"]
    run("kvraft", *arguments, "--store", address(0), *access, timeout=300)


def use_redis_cli():
    def cli(line, stdin=None):
        options = f"--no-raw --tls --cacert certificates/authority.crt --no-auth-warning -a {password()}"
        return run("redis-cli", *options.split(), *shlex.split(line), stdin=stdin)

    def replay(session):
        for line, answer in re.findall(r"^\$ .*?redis-cli (.*)\n(.*\n)", session, re.M):
            expect(cli(line), answer)

    replay(recipe("README.md", "$ redis-cli"))
    expect(run("bash", "-ec", recipe("docs/use/CLIENTS.md", "redis-cli --tls")), "OK\n")
    _, shown, rest = recipe("docs/use/CLIENTS.md", " session\n").split("\n", 2)
    replay(rest.replace(shown.strip('"'), cli(f"-p {port(0)} session").strip('"\n')))
    replay(recipe("docs/use/LOCKS.md", "set lock"))
    for count, is_first in ((1, 1), (2, 0)):
        answers = cli(f"-p {port(0)}", stdin=recipe("docs/use/LOCKS.md", "INCR requests"))
        expect(answers, f"OK\nQUEUED\nQUEUED\n1) (integer) {count}\n2) (integer) {is_first}\n")
    replay(recipe("docs/use/TYPES.md", "rpush jobs"))
    # A store with a collection can't get groups.
    expect(cli(f"-p {port(0)} del jobs"), "(integer) 1\n")
    print("redis-cli: ok")


def check_units():
    units = [ROOT / "kvraft/server/debian/kvraft.service", *DEPLOY.glob("systemd/kvraft-backup.*")]
    for unit in units:
        Path(unit.name).write_text(unit.read_text().replace("/usr/bin/kvraft", str(PROGRAM)))
    command = ["systemd-analyze", "verify", *(f"./{unit.name}" for unit in units)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=360)
    # A setting that systemd doesn't know is only a warning.
    expect([line for line in result.stderr.splitlines() if "kvraft" in line or result.returncode != 0], [])
    print("the units for systemd: ok")


def run_backup_unit():
    """Runs the commands of the timer's service, with all lines of its configuration."""
    settings = re.sub(r"^#(?=\w)", "", (DEPLOY / "systemd/backup.env").read_text(), flags=re.M)
    settings = settings.replace("127.0.0.1:7001", ",".join(map(address, CLUSTER)))
    settings = settings.replace("/etc/kvraft/", "").replace("/etc/kvraft", "certificates")
    unit = (DEPLOY / "systemd/kvraft-backup.service").read_text().replace("/var/backups/kvraft", "backups")
    commands = "\n".join(re.findall(r"^ExecStart\w*=-?/usr/bin/(.*)", unit, re.M))
    run("bash", "-aec", settings + commands, timeout=300)
    expect(len(list(Path("backups").glob("*.backup"))), 1)
    wait_for("the servers know of the backup", lambda: all("kvraft_backup_age_seconds" in scrape(it) for it in CLUSTER))
    print("the backup of the timer: ok")


def check_dashboard():
    """Runs each query of the dashboard, with the values that Grafana would give its variables."""

    def has_numbers(query):
        Client(port(0)).ask("INCR dashboard")
        answer = json.loads(get(PROMETHEUS, f"/api/v1/query?{urllib.parse.urlencode({'query': query})}"))
        return any(it["value"][1] != "NaN" for it in answer["data"]["result"])

    dashboard = json.loads((RULES.parent / "dashboard.json").read_text())
    metric, label = re.fullmatch(r"label_values\((.*), (.*)\)", dashboard["templating"]["list"][1]["query"]).groups()
    jobs = json.loads(get(PROMETHEUS, f"/api/v1/label/{label}/values?match[]={metric}"))["data"]
    expect(jobs, ["by-name", "kvraft"])
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    for query in queries:
        query = query.replace("$job", "kvraft").replace("$__rate_interval", "1m")
        wait_for(f"{query} has a result", lambda query=query: has_numbers(query))
    print(f"{len(queries)} queries of the dashboard: ok")


def use_exporter():
    options = [f"-redis.addr=rediss://{address(0)}", f"-redis.password={password()}"]
    options += ["-tls-ca-cert-file=certificates/authority.crt", f"-web.listen-address=127.0.0.1:{EXPORTER}"]
    start("exporter", "prometheus-redis-exporter", *options)
    lines = {"redis_up 1", "redis_memory_max_bytes 4.294967296e+09", "redis_connected_slaves 0"}
    wait_for("redis_exporter has the figures", lambda: lines <= set(get(EXPORTER, "/metrics").splitlines()))
    print("redis_exporter: ok")


def start_prometheus():
    text = recipe(MONITORING, "scrape_configs:").replace("/etc/prometheus/password", "password")
    text = text.replace("/etc/prometheus/", "certificates/")
    by_name = text.split("\n", 1)[1].replace("# server_name", "server_name").replace(": kvraft", ": by-name")
    rules = recipe(MONITORING, "rule_files:").replace("/etc/prometheus", str(RULES.parent))
    Path("prometheus.yml").write_text(f"global:\n  scrape_interval: 2s\n{rules}{text}{by_name}")
    options = ["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]
    start("prometheus", "prometheus", *options, f"--web.listen-address=127.0.0.1:{PROMETHEUS}")


def check_prometheus():
    def has_all():
        answer = json.loads(get(PROMETHEUS, "/api/v1/query?query=kvraft_server_id"))
        found = {(it["metric"]["job"], int(it["value"][1])) for it in answer["data"]["result"]}
        return found == {(job, server + 1) for job in ("kvraft", "by-name") for server in CLUSTER}

    wait_for("Prometheus has the figures of all servers", has_all)
    [group] = json.loads(get(PROMETHEUS, "/api/v1/rules"))["data"]["groups"]
    expect([it["name"] for it in group["rules"]], [f"Kvraft{it}" for it in ALERTS])
    print("Prometheus: ok")


def use_balancer(links):
    def connect():
        return wait_for("HAProxy takes a connection", lambda: Client(BALANCER))

    def scan(pool):
        cursor, found = "0", set()
        for client in cycle(pool):
            answer = client.ask(f"SCAN {cursor} MATCH key-* COUNT 2")
            if isinstance(answer, str):
                sys.exit(f"SCAN fails behind HAProxy: {answer}")
            cursor = answer[0]
            found.update(answer[1])
            if cursor == "0":
                return expect(found, keys)

    def is_closed(client):
        with suppress(OSError):
            client.ask("PING")
            return False
        return True

    def are_all_up():
        log = Path("balancer.log").read_text()
        return log.count(" is DOWN") == log.count(" is UP")

    # As in Debian's configuration, except that idle connections are closed after seconds.
    start_haproxy("balancer", "mode http", "3s", recipe("docs/operate/DEPLOY.md", "backend kvraft"))
    pool, keys = [connect() for _ in range(3)], {f"key-{number}" for number in range(25)}
    wait_for("the keys are set", lambda: pool[0].ask("MSET " + " ".join(f"{key} 1" for key in keys)) == "OK")
    scan(pool)

    server = pool[0].server()
    links.cut_off(server)
    wait_for("HAProxy closes the connections to a server that is cut off", lambda: all(map(is_closed, pool)))
    wait_for("another server takes a write", lambda: connect().ask("SET moved 1") == "OK")
    moved, idle_until = connect(), time.monotonic() + 4

    links.mend()
    wait_for("HAProxy uses the server again", lambda: f"/db{server + 1} is UP" in Path("balancer.log").read_text())
    time.sleep(max(0, idle_until - time.monotonic()))
    scan([moved, connect(), connect()])

    # The health check needs seconds to notice a stopped server. No connection may fail meanwhile.
    for _ in CLUSTER:
        wait_for("HAProxy uses all servers", are_all_up)
        server = connect().server()
        running[server].terminate()
        running[server].wait(timeout=360)
        pool = [Client(BALANCER) for _ in range(3)]
        expect(len({client.server() for client in pool} - {server}), 1)
        wait_for("HAProxy notices that the server is down", lambda: not are_all_up())
        running[server] = start(f"server-{server}", *commands[server])
    wait_for("HAProxy uses all servers", are_all_up)
    print("HAProxy: ok")


def scrape(server):
    return dict(re.findall(r"^(kvraft_\S+) (\S+)$", get(metrics_port(server), "/metrics"), re.M))


def settled(*clusters):
    """Returns the figures of these clusters when each is idle and healthy."""

    def attempt():
        figures = {server: scrape(server) for cluster in clusters for server in cluster}
        for cluster in clusters:
            indexes = {figures[it][f"kvraft_{name}_index"] for it in cluster for name in ("commit", "applied")}
            if len(indexes) > 1 or any(figures[it]["kvraft_leader_id"] == "0" for it in cluster):
                return None
        troubles = ("kvraft_leaving_slots", "kvraft_unreachable_groups")
        return all(it.get(name, "0") == "0" for it in figures.values() for name in troubles) and figures

    return wait_for("all servers are healthy", attempt)


class Alerts:
    """Collects tests for promtool. Each lasts twenty minutes, with a sample in each."""

    def __init__(self):
        expect(re.findall(r"^\| `Kvraft(\w+)`", (ROOT / MONITORING).read_text(), re.M), ALERTS)
        self.names = set(re.findall(r"kvraft_\w+", RULES.read_text()))
        self.tests, self.fired = [], set()

    def add(self, name, figures, changes=None, fires=()):
        """`changes` has other series for some servers. Only the alerts in `fires` fire, for server 0."""
        series = [{"series": 'up{job="other",instance="9"}', "values": "0+0x20"}]
        for server, values in figures.items():
            values = {it: f"{value}+0x20" for it, value in values.items() if it.split("{")[0] in self.names}
            values |= {"up": "1+0x20", "kvraft_uptime_in_seconds": "0+60x20"} | (changes or {}).get(server, {})
            for metric, text in values.items():
                metric, _, labels = metric.rstrip("}").partition("{")
                series.append({"series": f'{metric}{{job="kvraft",instance="{server}",{labels}}}', "values": text})
        self.fired.update(fires)
        samples = [{"labels": f'{{alertname="Kvraft{it}",instance="0"}}', "value": 1} for it in fires]
        fired = 'count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[1h]))'
        check = {"expr": fired, "eval_time": "20m", "exp_samples": samples}
        self.tests.append({"name": name, "interval": "1m", "input_series": series, "promql_expr_test": [check]})

    def add_healthy(self, name, figures):
        self.add(f"{name}, idle", figures)
        changes = {}
        for server, values in figures.items():
            step = 1000 if server in CLUSTER else server
            growing = [it for it in values if re.search("(commit|applied)_index|syncs_total|bucket", it)]
            changes[server] = {it: f"{values[it]}+{step}x20" for it in growing}
        self.add(f"{name}, busy", figures, changes)

    def add_cut_off(self, name, figures, links):
        def attempt():
            cut, other = scrape(0), scrape(1)
            is_behind = int(cut["kvraft_applied_index"]) < int(other["kvraft_commit_index"])
            is_alone = cut["kvraft_connected_servers"] == "0"
            return is_behind and is_alone and cut[unanswered] != figures[0][unanswered] and cut

        unanswered = "kvraft_unanswered_requests_total"
        links.cut_off(0)
        Client(port(0)).ask("GET counter")
        wait_for("the others take a write", lambda: Client(port(1)).ask("INCR counter").isdigit())
        after = {0: wait_for("the server notices that it is cut off", attempt)}
        links.mend()
        after = settled(CLUSTER) | after
        changes = {}
        for server in CLUSTER:
            names = ["kvraft_commit_index", "kvraft_applied_index"]
            if server == 0:
                names += ["kvraft_leader_id", "kvraft_connected_servers", unanswered]
            changes[server] = {it: f"{figures[server][it]}+0x5 {after[server][it]}+0x14" for it in names}
        self.add(name, figures, changes, fires=("NoQuorum", "Lagging", "UnansweredRequests"))

    def add_imitations(self, figures):
        # Only the servers of a `Machine` have the first metric, and only one that catches up has the second.
        # The third needs a --database-limit.
        absent = {"kvraft_differing_servers", "kvraft_catch_up_entries", "kvraft_database_refusals_total"}
        expect(self.names - {it.split("{")[0] for it in figures[0]}, absent)
        limit = int(figures[0]["kvraft_max_data_bytes"])
        slow = {it: f"{value}+9x20" for it, value in figures[0].items() if re.search(r'le="[+1-9]', it)}
        for alert, values in (
            ("Down", {"up": "1+0x5 0+0x14"}),
            ("NoQuorum", {"kvraft_leader_id": "1+0x5 0+0x14"}),
            ("NoQuorum", {"kvraft_connected_servers": "2+0x5 0+0x14"}),
            (None, {"kvraft_connected_servers": "2+0x5 1+0x14"}),
            ("VoterMissing", {"kvraft_missing_voters": "0+0x5 1+0x14"}),
            ("ChangeStuck", {"kvraft_pending_changes": "0 1+0x19"}),
            (None, {"kvraft_pending_changes": "0 1+0x9 0+0x9"}),
            ("Stopped", {"kvraft_stopped": "0+0x5 1+0x14"}),
            ("Differs", {"kvraft_differing_servers": "0+0x5 1+0x14"}),
            ("TooManyClients", {"kvraft_connected_clients": f"{figures[0]['kvraft_maxclients']}+0x20"}),
            ("Rejoining", {"kvraft_rejoining": "0+0x5 1+0x14"}),
            ("LeaderChanges", {"kvraft_leader_changes_total": "1+1x20"}),
            (None, {"kvraft_leader_changes_total": "1+0x5 2 3 4+0x12", "kvraft_leader_id": "1+0x5 0 2+0x13"}),
            ("Hangs", {"kvraft_uptime_in_seconds": "0+60x5 300+0x14"}),
            (None, {"kvraft_uptime_in_seconds": "0+60x5 0+60x14"}),
            ("Hangs", {"kvraft_disk_hangs": "0+0x5 1+0x14"}),
            ("HighLatency", slow),
            ("SlowDisk", {"kvraft_syncs_total": "0+100x20", "kvraft_sync_seconds_total": "0+20x20"}),
            ("DataNearLimit", {"kvraft_data_bytes": f"{limit * 0.95}+0x20", "kvraft_memory_limit_bytes": "_x20"}),
            ("DatabaseFull", {"kvraft_database_refusals_total": "0+9x20"}),
            ("MemoryLow", {"kvraft_memory_bytes": f"{figures[0]['kvraft_memory_limit_bytes']}+0x20"}),
            (None, {"kvraft_backup_age_seconds": "100000+60x20"}),
            ("DiskFull", {"kvraft_disk_has_room": "1+0x5 0+0x14"}),
            ("GroupUnreachable", {"kvraft_unreachable_groups": "0+0x5 1+0x14"}),
            ("MoveStuck", {"kvraft_leaving_slots": "0+0x5 9+0x14", "kvraft_served_slots": "900+0x5 891+0x14"}),
            (None, {"kvraft_leaving_slots": "9+0x20", "kvraft_served_slots": "900-9x20"}),
        ):
            self.add(str(values), figures, {0: values}, fires=[alert] if alert else [])

    def add_changes(self, figures):
        """Server 0 gets no more entries, while the others go on and change the membership."""
        busy = {f"kvraft_{it}_index": "5000+1000x20" for it in ("commit", "applied")}
        others = {server: busy | {"kvraft_servers": "4+0x20"} for server in CLUSTER[1:]}
        self.add("a server has missed a change", figures, others, fires=["Lagging"])
        joined = {server: busy | {"kvraft_group": "1+0x20"} for server in CLUSTER[1:]}
        self.add("a server has missed the first join", figures, joined, fires=["Lagging"])
        old = {name: value for name, value in figures[0].items() if not re.search("cluster_id|removed", name)}
        self.add("a server of 0.4.0 has missed a change", figures | {0: old}, others, fires=["Lagging"])
        removed = {"kvraft_removed": "1+0x20", "kvraft_leader_id": "0+0x20"}
        self.add("a removed server runs", figures, others | {0: removed}, fires=["Removed"])
        stopped = {name: "_x20" for name in figures[0] if name in self.names}
        stopped |= {"up": "1 0+0x19", "kvraft_removed": "1 stale", "kvraft_uptime_in_seconds": "_x20"}
        self.add("a removed server is stopped", figures, others | {0: stopped})

    def check(self, is_complete):
        if is_complete:
            # These alerts are about a whole job, or need users or much data, so only the unit tests fire them.
            expect(self.fired | {"NoBackup", "Absent", "DataShrunk", "UsersFileInvalid", "UsersDiffer"}, set(ALERTS))
        expect(len(re.findall("severity: (critical|warning)", RULES.read_text())), len(ALERTS))
        run("promtool", "check", "rules", str(RULES))
        unit_tests = DEPLOY / "tests/alerts-test.yml"
        expect(set(re.findall(r'alertname="Kvraft(\w+)"', unit_tests.read_text())), set(ALERTS))
        run("promtool", "test", "rules", str(unit_tests), timeout=300)
        Path("tests.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": self.tests}))
        run("promtool", "test", "rules", "tests.yml", timeout=300)
        print(f"{len(ALERTS)} alerts in {len(self.tests)} situations: ok")


def use_alerts(links):
    def with_groups(numbers):
        def attempt():
            figures = settled(CLUSTER, *zip(SINGLES))
            return [figures[it].get("kvraft_group") for it in (*CLUSTER, *SINGLES)] == numbers and figures

        return wait_for(f"the groups have the numbers {numbers}", attempt)

    alerts = Alerts()
    figures = settled(CLUSTER)
    alerts.add_healthy("one cluster", figures)
    alerts.add_changes(figures)
    if links:
        alerts.add_cut_off("a server of one cluster is cut off", figures, links)

    administer("join", address(3), "--split", "--wait")
    # The last server has been idle from its start. Its figures must be up to date nevertheless.
    figures = with_groups(["1", "1", "1", "2", None])
    alerts.add_healthy("two groups, and a cluster that hasn't joined yet", figures)
    alerts.add_imitations(figures)
    if links:
        alerts.add_cut_off("a server of a group is cut off", figures, links)

    administer("join", address(4), "--wait")
    administer("leave", "2,3")
    alerts.add_healthy("two groups have left", with_groups(["1", "1", "1", "0", "0"]))
    alerts.check(is_complete=links is not None)


def main():
    os.environ["PATH"] = f"{PROGRAM.parent}{os.pathsep}{os.environ['PATH']}"
    if have("systemd-analyze"):
        check_units()
    if not have("openssl"):
        return
    links = Links() if have("haproxy") else None
    start_servers(links is not None)
    has_prometheus = have("prometheus")
    if has_prometheus:
        start_prometheus()
    if have("redis-cli"):
        use_redis_cli()
    if have("prometheus-redis-exporter"):
        use_exporter()
    if links:
        use_balancer(links)
    run_backup_unit()
    if has_prometheus:
        check_prometheus()
        check_dashboard()
    if have("promtool"):
        use_alerts(links)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, processes:
        os.chdir(folder)
        main()
