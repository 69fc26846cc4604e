"""A real control plane of Kubernetes, and a stand-in for its nodes.

The stand-in runs the pods with Podman, and does the work of the storage driver and the DNS server. It knows only the
fields of a pod that the chart uses. Each new pod gets a new address.
"""

import base64
import ipaddress
import json
import os
import re
import secrets
import shutil
import ssl
import threading
import time
import urllib.error
import urllib.request
from contextlib import suppress
from pathlib import Path

from common import Failed, add_command, run, shell, start, wait_for

NAMESPACE = "/namespaces/kvraft"
NETWORK = "10.90.0.0/16"
TOKEN = secrets.token_hex()
TLS = ssl.create_default_context()
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TLS))
# The containers that have crashed, or haven't stopped gracefully.
FAILURES = []


def api(path, method="GET", body=None):
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
    data = body and json.dumps(body).encode()
    with OPENER.open(urllib.request.Request(f"https://127.0.0.1:6443{path}", data, headers, method=method)) as answer:
        return json.load(answer)


def start_control_plane():
    Path("tokens.csv").write_text(f"{TOKEN},admin,admin,system:masters\n")
    os.environ["KUBECONFIG"] = config = str(Path("kubeconfig").resolve())
    shell(f"""
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:127.0.0.1 \
            -keyout api.key -out api.crt
        kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority api.crt
        kubectl config set-credentials admin --token {TOKEN}
        kubectl config set-context test --cluster test --user admin
        kubectl config use-context test""")
    TLS.load_verify_locations("api.crt")
    start("etcd", "etcd", "--data-dir=etcd", "--unsafe-no-fsync")
    options = """--etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=10.90.0.1
        --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv --authorization-mode=RBAC
        --service-account-key-file=api.crt --service-account-signing-key-file=api.key --service-account-issuer=test
        --service-cluster-ip-range=10.96.0.0/16 --disable-admission-plugins=TaintNodesByCondition"""
    start("apiserver", "kube-apiserver", *options.split())
    wait_for("the API server is ready", lambda: run("kubectl", "get", "--raw", "/readyz"))
    options = [f"--kubeconfig={config}", "--leader-elect=false", "--secure-port=0"]
    start("controllers", "kube-controller-manager", *options, "--controllers=*,-nodelifecycle")
    start("scheduler", "kube-scheduler", *options)
    size = {"cpu": "4", "memory": "8Gi", "pods": "20"}
    for name in (f"node-{number}" for number in range(5)):
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
        api("/api/v1/nodes", "POST", {"metadata": metadata, "status": {"capacity": size, "allocatable": size}})


def start_nodes():
    run("podman", "network", "create", "--disable-dns", f"--subnet={NETWORK}", "pods")
    Path("hosts").touch()
    # A real kubelet would serve `kubectl exec`.
    script = f"""
        [ "$1" = exec ] || exec {shutil.which("kubectl")} "$@"
        shift
        if [ "$1" = -i ]; then input=-i; shift; fi
        exec podman exec $input "$(podman ps --format '{{{{.Names}}}}' | grep -m 1 "^${{1#deployment/}}")" "${{@:3}}"
    """
    add_command("kubectl", script)
    threading.Thread(target=run_nodes, daemon=True).start()


def endpoints(service):
    """Returns the endpoints of a service that get connections."""
    path = f"/apis/discovery.k8s.io/v1{NAMESPACE}/endpointslices?labelSelector=kubernetes.io/service-name={service}"
    return [it for part in api(path)["items"] for it in part["endpoints"] or [] if it["conditions"]["ready"]]


def run_nodes():
    known, addresses = set(), ipaddress.ip_network(NETWORK).hosts()
    next(addresses)  # That of the bridge.
    while True:
        for claim in api(f"/api/v1{NAMESPACE}/persistentvolumeclaims")["items"]:
            if claim["metadata"]["uid"] not in known:
                known.add(claim["metadata"]["uid"])
                provide_volume(claim)
        for pod in api(f"/api/v1{NAMESPACE}/pods")["items"]:
            if pod["spec"].get("nodeName") and pod["metadata"]["uid"] not in known:
                known.add(pod["metadata"]["uid"])
                threading.Thread(target=Pod(pod, str(next(addresses))).run, daemon=True).start()
        lines = [
            f"{it['addresses'][0]} {it['hostname']}.kvraft-servers.kvraft.svc\n" for it in endpoints("kvraft-servers")
        ]
        lines += [f"{it['addresses'][0]} kvraft-init.kvraft.svc\n" for it in endpoints("kvraft-init")]
        # All containers mount this file. It is never empty in between.
        with open("hosts", "r+") as hosts:
            hosts.write("".join(lines).ljust(2000))
        time.sleep(0.3)


def provide_volume(claim):
    reference = {key: claim["metadata"][key] for key in ("name", "namespace", "uid")}
    spec = {"capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"]}
    spec |= {"claimRef": reference, "hostPath": {"path": f"/{reference['uid']}"}}
    api("/api/v1/persistentvolumes", "POST", {"metadata": {"name": reference["uid"]}, "spec": spec})


class Pod:
    """A pod with one container, after its init containers."""

    def __init__(self, pod, address):
        self.name, self.uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        self.spec, self.address = pod["spec"], address
        self.path = f"/api/v1{NAMESPACE}/pods/{self.name}"
        self.status = None

    def run(self):
        phase = "Failed"
        if all(self.run_container(it, "OnFailure") for it in self.spec.get("initContainers", [])):
            [container] = self.spec["containers"]
            phase = "Succeeded" if self.run_container(container, self.spec["restartPolicy"]) else "Failed"
        self.report(phase, is_ready=False)
        while not self.is_deleted():
            time.sleep(0.5)
        with suppress(urllib.error.HTTPError):
            api(self.path, "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def is_deleted(self):
        try:
            metadata = api(self.path)["metadata"]
        except urllib.error.HTTPError:
            return True
        return metadata["uid"] != self.uid or "deletionTimestamp" in metadata

    def report(self, phase, is_ready):
        if self.status != (phase, is_ready):
            self.status = (phase, is_ready)
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
            status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": [ready]}
            with suppress(urllib.error.HTTPError):
                api(f"{self.path}/status", "PATCH", {"metadata": {"uid": self.uid}, "status": status})

    def run_container(self, container, restart_policy):
        """Returns whether the container has ended with success."""
        while not self.is_deleted():
            process = start(f"{self.name}.{self.uid[:8]}.{container['name']}", *self.command(container))
            while process.poll() is None:
                if self.is_deleted():
                    with suppress(Failed):
                        run("podman", "stop", f"--time={self.spec['terminationGracePeriodSeconds']}", self.name)
                else:
                    self.report("Running", self.is_ready(container))
                time.sleep(0.5)
            if process.returncode != 0:
                FAILURES.append(f"{self.name} has ended with the status {process.returncode}")
            if restart_policy == "Never" or (restart_policy == "OnFailure" and process.returncode == 0):
                return process.returncode == 0
        return False

    def is_ready(self, container):
        if probe := container.get("readinessProbe"):
            [port] = [it["containerPort"] for it in container["ports"] if it["name"] == probe["httpGet"]["port"]]
            url = f"http://{self.address}:{port}{probe['httpGet']['path']}"
            try:
                OPENER.open(url, timeout=probe["timeoutSeconds"]).close()
            except OSError:
                return False
        return True

    def command(self, container):
        variables = {}
        for source in container.get("envFrom", []):
            variables |= api(f"/api/v1{NAMESPACE}/configmaps/{source['configMapRef']['name']}")["data"]
        for it in container.get("env", []):
            is_name = it.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath") == "metadata.name"
            variables[it["name"]] = self.name if is_name else it["value"]
        security = self.spec["securityContext"]
        command = ["podman", "run", "--rm", "--pull=never", f"--name={self.name}", "--no-healthcheck"]
        command += ["--network=pods", f"--ip={self.address}", "--dns=none", f"--volume={Path.cwd()}/hosts:/etc/hosts"]
        command += [f"--user={security['runAsUser']}:{security['runAsGroup']}", "--cap-drop=all"]
        command += ["--read-only", "--read-only-tmpfs=false", "--image-volume=ignore"]
        command += [f"--env={name}={value}" for name, value in variables.items()]
        for mount in container["volumeMounts"]:
            mode = "ro" if mount.get("readOnly") else "rw"
            if not mount["name"].startswith("kube-api-access"):
                command.append(f"--volume={self.prepare_volume(mount['name'])}:{mount['mountPath']}:{mode}")
        if "workingDir" in container:
            command.append(f"--workdir={container['workingDir']}")
        if "command" in container:
            command.append(f"--entrypoint={json.dumps(container['command'])}")
        arguments = [re.sub(r"\$\((\w+)\)", lambda it: variables[it[1]], it) for it in container.get("args", [])]
        return [*command, container["image"], *arguments]

    def prepare_volume(self, name):
        """Returns the directory of a volume. It belongs to root, and to the pod's `fsGroup`."""
        [volume] = [it for it in self.spec["volumes"] if it["name"] == name]
        folder, group = Path("volumes", self.uid, name), self.spec["securityContext"]["fsGroup"]
        if claim := volume.get("persistentVolumeClaim"):
            path = f"/api/v1{NAMESPACE}/persistentvolumeclaims/{claim['claimName']}"
            folder = Path("volumes", api(path)["metadata"]["uid"])
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2770)
        if secret := volume.get("secret"):
            data = api(f"/api/v1{NAMESPACE}/secrets/{secret['secretName']}")["data"]
            for item in secret.get("items") or [{"key": key, "path": key} for key in data]:
                (folder / item["path"]).write_bytes(base64.b64decode(data[item["key"]]))
                (folder / item["path"]).chmod(secret["defaultMode"])
        return folder.resolve()
