"""Runs the manual's commands for Kubernetes, while a client writes."""

import base64
import itertools
import json
import os
import random
import sys
import threading
import time
from collections import Counter
from pathlib import Path

import nodes
from common import IMAGE, Failed, add_command, block, expect, run, say, shell, wait_for, workspace
from nodes import NAMESPACE, api, endpoints

sys.path.append(os.environ["PACKAGES"])
from redis import Redis, RedisError  # noqa: E402
from redis.backoff import NoBackoff  # noqa: E402
from redis.retry import Retry  # noqa: E402

CHART = "kvraft/server/deploy/chart"


def connect():
    """Connects to a server that the clients' service would choose."""
    servers = endpoints("kvraft")
    if not servers:
        raise Failed("no server is ready")
    secret = {key: base64.b64decode(it) for key, it in api(f"/api/v1{NAMESPACE}/secrets/kvraft")["data"].items()}
    tls = {"ssl": True, "ssl_ca_data": secret["authority.crt"].decode(), "ssl_check_hostname": False}
    address = random.choice(servers)["addresses"][0]
    # A client that repeated writes would store some twice.
    return Redis(address, 7001, password=secret["password"], socket_timeout=5, retry=Retry(NoBackoff(), 0), **tls)


class Writer(threading.Thread):
    """Appends each number once to a list, and remembers those that were answered."""

    def __init__(self):
        super().__init__(daemon=True)
        self.answered, self.is_done = [], False
        self.longest_pause, self.answered_at = 0, None
        self.start()

    def run(self):
        client = None
        for number in itertools.takewhile(lambda _: not self.is_done, itertools.count()):
            try:
                client = client or connect()
                client.rpush("numbers", number)
            except (Failed, RedisError, OSError):
                client = None
                time.sleep(0.1)
                continue
            now = time.monotonic()
            self.longest_pause, self.answered_at = max(self.longest_pause, now - (self.answered_at or now)), now
            self.answered.append(number)
            time.sleep(0.01)

    def check(self, step, servers):
        """Checks that the cluster has this many servers, and each answered write once."""

        def has_servers():
            try:
                members = connect().execute_command("MEMBERS").decode()
            except RedisError:
                return False
            is_ready = len(endpoints("kvraft")) == len(endpoints("kvraft-servers")) == servers
            return is_ready and members.count("voter") == servers and "learner" not in members

        wait_for(f"{servers} servers vote", has_servers)
        count = len(self.answered)
        wait_for("writes are answered", lambda: len(self.answered) > count + 50)
        answered = set(self.answered)
        stored = Counter(map(int, connect().lrange("numbers", 0, -1)))
        expect(answered - set(stored), set())
        expect(max(stored.values()), 1)
        expect(nodes.FAILURES, [])
        say(f"{step}: {len(answered)} answered writes are there once; longest pause {self.longest_pause:.1f} s")
        self.longest_pause = 0


def server_pods():
    return api(f"/api/v1{NAMESPACE}/pods?labelSelector=app.kubernetes.io/component=server")["items"]


def pod_ids():
    return {pod["metadata"]["uid"] for pod in server_pods()}


def upgrade(*values):
    run("helm", "upgrade", "kvraft", CHART, "--reuse-values", "--wait", *values)


def create_namespace():
    shell(block("CONTAINERS.md", "kubectl create namespace"))
    run("kubectl", "label", "namespace", "kvraft", "pod-security.kubernetes.io/enforce=restricted")


def check_names_in_certificate():
    address = endpoints("kvraft")[0]["addresses"][0]
    shell("kubectl get secret kvraft --output 'jsonpath={.data.authority\\.crt}' | base64 -d > authority.crt")
    for name in ("kvraft.kvraft.svc", "kvraft-1.kvraft-servers.kvraft.svc", "server.cluster"):
        options = f"-CAfile authority.crt -verify_hostname {name} -verify_return_error"
        shell(f"openssl s_client -connect {address}:7001 {options}")


def use_manifest():
    create_namespace()
    writer = Writer()
    shell(block("CONTAINERS.md", "kubectl create secret"))
    writer.check("the first start of the manifest", 3)
    check_names_in_certificate()
    run("kubectl", "scale", "statefulset/kvraft", "--replicas=5")
    writer.check("kubectl scale to 5", 5)
    shell(block("CONTAINERS.md", "kvraft shrink"))
    writer.check("kubectl scale to 3", 3)
    run("kubectl", "scale", "statefulset/kvraft", "--replicas=5")
    writer.check("kubectl scale to 5, with the old volumes", 5)
    writer.is_done = True
    run("kubectl", "delete", "--filename", "kubernetes.yaml")
    run("kubectl", "get", "pvc", "kvraft-backups")
    run("kubectl", "delete", "namespace", "kvraft")


def install_and_scale(writer):
    shell(block("CONTAINERS.md", "helm install"))
    writer.check("the first start of the chart", 3)
    shell(block("CONTAINERS.md", "kvraft status --check"))
    check_names_in_certificate()
    expect(len({pod["spec"]["nodeName"] for pod in server_pods()}), 3)
    budget = f"/apis/policy/v1{NAMESPACE}/poddisruptionbudgets/kvraft"
    wait_for("one pod may be evicted", lambda: api(budget)["status"]["disruptionsAllowed"] == 1)
    expect(api(budget)["status"]["expectedPods"], 3)

    shell(block("CONTAINERS.md", "kubectl delete pvc data-kvraft-1"))
    writer.check("a lost volume", 3)
    expect("voter 4 kvraft-1." in connect().execute_command("MEMBERS").decode(), True)

    before = pod_ids()
    shell(block("CONTAINERS.md", "replicas=5"))
    writer.check("replicas=5", 5)
    upgrade("--set=replicas=3")
    writer.check("replicas=3", 3)
    expect(pod_ids(), before)


def upgrade_image(writer):
    before = pod_ids()
    run("podman", "tag", IMAGE, "localhost/kvraft:next")
    shell("VERSION=next\n" + block("CONTAINERS.md", "image.tag=$VERSION"))
    writer.check("a rolling upgrade", 3)
    expect(pod_ids() & before, set())


def back_up_and_restore(writer):
    upload = {"image": IMAGE, "command": ["sh", "-c", "ls /var/backups/kvraft/*.backup"]}
    upgrade(f"--set-json=backups.upload={json.dumps(upload)}")
    saved = len(writer.answered)
    os.environ["BACKUP"] = shell(block("CONTAINERS.md", "first-backup")).split()[-1]
    expect("backup_age_seconds" in connect().info("disk"), True)
    shell(block("CONTAINERS.md", "cat $BACKUP"))
    shell(block("CONTAINERS.md", "kubectl delete statefulset"))
    # The writes since the backup are lost with the volumes.
    del writer.answered[saved:]
    shell(block("CONTAINERS.md", "for pod in"))
    writer.check("a restore", 3)
    upgrade("--set=replicas=4")
    writer.check("replicas=4, after the restore", 4)


def monitor():
    for kind in ("ServiceMonitor", "PrometheusRule"):
        plural, group = f"{kind.lower()}s", "monitoring.coreos.com"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}}
        spec["versions"] = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
        definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
        api("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "POST", definition)
    run("kubectl", "wait", "crd", "--all", "--for=condition=established")
    shell(block("CONTAINERS.md", "monitoring.enabled"))
    rules = api(f"/apis/monitoring.coreos.com/v1{NAMESPACE}/prometheusrules/kvraft")
    expect(rules["metadata"]["labels"]["release"], "prometheus")
    Path("rules.json").write_text(json.dumps(rules["spec"]))
    promtool = ["podman", "run", "--rm", "--network=none", f"--volume={Path.cwd()}/rules.json:/rules.json"]
    run(*promtool, "--entrypoint=promtool", "prometheus", "check", "rules", "/rules.json")
    dashboard = api(f"/api/v1{NAMESPACE}/configmaps/kvraft-dashboard")["data"]["kvraft.json"]
    expect(dashboard, Path(CHART, "monitoring/dashboard.json").read_text())

    # Prometheus can send the password as a bearer token.
    secret = "kubectl get secret kvraft --output 'jsonpath={.data.password}' | base64 -d"
    target = f"--resolve server.cluster:9001:{endpoints('kvraft')[0]['addresses'][0]} https://server.cluster:9001"
    shell(f'curl --fail --noproxy "*" --cacert authority.crt --oauth2-bearer "$({secret})" {target}/metrics')
    say("the resources for monitoring: ok")


def reinstall(writer):
    before = api(f"/api/v1{NAMESPACE}/secrets/kvraft")["data"]
    upgrade("--set=replicas=3")
    run("helm", "uninstall", "kvraft", "--wait", "--cascade=foreground")
    shell(block("CONTAINERS.md", "helm install"))
    writer.check("a new installation with the old volumes", 3)
    expect(api(f"/api/v1{NAMESPACE}/secrets/kvraft")["data"] == before, True)


def main():
    with workspace():
        os.environ["REGISTRY"] = "localhost"
        add_command("kvraft", f'exec podman run --rm --network=none --user=0 -v "$PWD:/w" -w /w {IMAGE} "$@"')
        nodes.start_control_plane()
        nodes.start_nodes()
        use_manifest()
        create_namespace()
        writer = Writer()
        install_and_scale(writer)
        upgrade_image(writer)
        back_up_and_restore(writer)
        monitor()
        reinstall(writer)


if __name__ == "__main__":
    main()
