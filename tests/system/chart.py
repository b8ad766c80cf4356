#!/usr/bin/env python3
"""Runs what the Helm chart renders as processes in network namespaces. No Kubernetes cluster is involved.

The script plays the parts of Kubernetes that the chart relies on. It runs hook Jobs, scales and rolls the StatefulSet,
restarts containers, and answers helm's `lookup`. Each container gets its rendered arguments, variables and mounts, its
user, a root directory with only the binary, and a hosts file in place of DNS. Network policies are read, not enforced.

Needs root, helm, PyYAML, `ip` and util-linux. All namespaces and mounts are private, and end with the script.
TENURE_BIN names the binary, and TENURE_RELEASED that of the last release. After a failure, the logs are kept.
"""

import argparse
import base64
import contextlib
import http.client
import http.server
import itertools
import json
import os
import re
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped,unused-ignore]

sys.dont_write_bytecode = True

from behaviour.formats import find_last_release
from launcher import ROOT, build_worker_environment, get_shared_group

CHART = ROOT / "deploy/helm/tenure"
ENTRYPOINT = "/usr/local/bin/tenure"
NAME = "tenure"
NAMESPACES = ["default", *(f"team-{letter}" for letter in "abcdef")]
PASSWORD = "correct horse"
GENERATED_PASSWORD = f"{NAME}-root-password"
# The image with this tag has the last release's binary.
FORMER_TAG = "former"
# How long anything may take before the run counts as stuck.
PATIENCE = 180.0
# Five members of a debug build share one machine. With the default timeouts, other load on it causes constant elections.
SLOW_MACHINE_ARGS = ["--heartbeat=400ms", "--election-timeout=2s..4s"]

Json = dict[str, Any]


class RunError(Exception):
    """A check has failed."""


def require(condition: object, problem: str) -> None:
    if not condition:
        raise RunError(problem)


def run(*command: str | Path, env: dict[str, str] | None = None) -> str:
    result = subprocess.run(command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    require(result.returncode == 0, f"{shlex.join(map(str, command))} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def report(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')}   {text}", flush=True)


def is_selected(selector: Json, labels: Json) -> bool:
    return selector.items() <= labels.items()


def build_image(binary: Path, image: Path) -> None:
    """Builds a root directory that has no shell and nothing writable, like the container image."""
    libraries = subprocess.run(["ldd", binary], capture_output=True, text=True, check=False).stdout
    for target, source in {ENTRYPOINT: binary, **{path: Path(path) for path in re.findall(r"/\S+", libraries)}}.items():
        copy = image / target.lstrip("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, copy)
    for folder in ("etc", "proc"):
        (image / folder).mkdir()
    # The loader needs its cache for a library outside the usual folders, such as that of a newer GCC.
    shutil.copy("/etc/ld.so.cache", image / "etc")
    (image / "etc/nsswitch.conf").write_text("hosts: files\n")


class ApiServer(http.server.HTTPServer):
    """Holds the objects of the Kubernetes namespace, and serves the requests that helm's `lookup` makes."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), ApiHandler)
        self.objects: dict[str, Json] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def store(self, item: Json) -> None:
        self.objects[f"{item['kind']}/{item['metadata']['name']}"] = item

    def write_kubeconfig(self, path: Path) -> None:
        config = {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": f"http://127.0.0.1:{self.server_port}"}}],
        }
        path.touch(mode=0o600)
        path.write_text(json.dumps(config))


class ApiHandler(http.server.BaseHTTPRequestHandler):
    server: ApiServer

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        if kind := {"/api/v1": "Secret", "/apis/apps/v1": "StatefulSet"}.get(path):
            resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True}]
            found: Json | None = {"groupVersion": path.split("/", 2)[2], "resources": resources}
        elif path.endswith("/statefulsets"):
            found = {"apiVersion": "apps/v1", "kind": "StatefulSetList", "items": []}
        else:
            resource, _, name = path.partition("/namespaces/default/")[2].partition("/")
            kind = {"secrets": "Secret", "statefulsets": "StatefulSet"}.get(resource)
            found = self.server.objects.get(f"{kind}/{name}")
        self.send_response(200 if found else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(found or {}).encode())

    def log_message(self, format: str, *args: Any) -> None:
        pass


@dataclass
class Pod:
    name: str
    template: Json
    # The pod's network namespace and its root directory are both named after this.
    sandbox: str
    addresses: list[str]
    env: dict[str, str] = field(default_factory=dict)
    process: subprocess.Popen[bytes] | None = None
    restarts: int = 0

    @property
    def container(self) -> Json:
        container: Json = self.template["spec"]["containers"][0]
        return container

    def has_exited(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def fetch(self, path: str, port_name: str, address: str) -> str | None:
        """Returns the body of a successful response."""
        port = next(port["containerPort"] for port in self.container["ports"] if port["name"] == port_name)
        with contextlib.closing(http.client.HTTPConnection(address, port, timeout=3)) as connection:
            try:
                connection.request("GET", path)
                response = connection.getresponse()
                return response.read().decode() if response.status == 200 else None
            except OSError, http.client.HTTPException:
                return None

    def passes(self, probe: str) -> bool:
        target = self.container[probe]["httpGet"]
        return all(self.fetch(target["path"], target["port"], address) is not None for address in self.addresses)


class Kubernetes:
    """One Kubernetes namespace with one release of the chart."""

    # Every pod gets new addresses, also when it replaces one of the same name.
    host_numbers = itertools.count(2)

    def __init__(self, directory: Path, images: Path, families: list[int]) -> None:
        self.directory, self.images, self.families = directory, images, families
        self.api = ApiServer()
        self.api.write_kubeconfig(directory / "kubeconfig")
        self.members: dict[str, Pod] = {}
        self.values: Json = {"extraArgs": SLOW_MACHINE_ARGS}

    def add_secret(self, name: str, files: dict[str, bytes]) -> None:
        data = {key: base64.b64encode(content).decode() for key, content in files.items()}
        self.api.store({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data})

    def read_secret(self, name: str) -> dict[str, bytes]:
        return {key: base64.b64decode(text) for key, text in self.api.objects[f"Secret/{name}"]["data"].items()}

    def render(self, chart: Path, values: Json, *, has_api: bool = True) -> list[Json]:
        (self.directory / "values.json").write_text(json.dumps(values))
        command = ["helm", "template", NAME, str(chart), "-f", f"{self.directory}/values.json"]
        if has_api:
            command += ["--dry-run=server", "--kubeconfig", f"{self.directory}/kubeconfig"]
            command += ["--is-upgrade"] if f"StatefulSet/{NAME}" in self.api.objects else []
        rendered = run(*command, env={"PATH": os.environ["PATH"], "HOME": str(self.directory)})
        return [item for item in yaml.safe_load_all(rendered) if item]

    def upgrade(self, chart: Path = CHART, **changes: Any) -> None:
        """Does what `helm upgrade --install --wait` does, with the previous values and these changes."""
        values = self.values | changes
        objects = self.render(chart, values)
        event = "upgrade" if f"StatefulSet/{NAME}" in self.api.objects else "install"
        jobs = [item for item in objects if item["kind"] == "Job"]
        self.run_hooks(jobs, f"pre-{event}")
        self.values = values
        self.apply(objects)
        self.roll_out()
        self.run_hooks(jobs, f"post-{event}")

    def apply(self, objects: list[Json]) -> None:
        """Stores the objects, and scales the StatefulSet. It waits for nothing."""
        before = self.api.objects.get(f"StatefulSet/{NAME}")
        for item in objects:
            if item["kind"] != "Job":
                self.api.store(item)
        spec = self.api.objects[f"StatefulSet/{NAME}"]["spec"]
        if before:
            changed = {key for key in {*spec, *before["spec"]} if before["spec"].get(key) != spec.get(key)}
            require(changed <= {"replicas", "template"}, f"an immutable field has changed among {sorted(changed)}")
        self.scale(spec["replicas"])

    def scale(self, replicas: int) -> None:
        """Does what `kubectl scale` does."""
        self.api.objects[f"StatefulSet/{NAME}"]["spec"]["replicas"] = replicas
        names = [f"{NAME}-{ordinal}" for ordinal in range(replicas)]
        self.delete_pods(*(name for name in self.members if name not in names))
        self.create_missing_members()

    def roll_out(self) -> None:
        """Replaces the outdated pods, highest ordinal first. One that has exited is replaced without waiting."""
        template = self.api.objects[f"StatefulSet/{NAME}"]["spec"]["template"]
        outdated = [name for name, pod in sorted(self.members.items(), reverse=True) if pod.template != template]
        if not (outdated and self.members[outdated[0]].has_exited()):
            self.wait_until_ready()
        for name in outdated:
            self.replace_pod(name)

    def uninstall(self) -> None:
        self.delete_pods(*self.members)
        for key, item in list(self.api.objects.items()):
            metadata = item["metadata"]
            is_kept = metadata.get("annotations", {}).get("helm.sh/resource-policy") == "keep"
            if "labels" in metadata and not is_kept:
                del self.api.objects[key]

    def run_hooks(self, jobs: list[Json], event: str) -> None:
        for job in jobs:
            if event in job["metadata"]["annotations"]["helm.sh/hook"].split(","):
                self.check_job_labels(job["spec"]["template"]["metadata"]["labels"])
                self.run_job(job)

    def check_job_labels(self, labels: Json) -> None:
        objects = self.api.objects
        selectors = [item["spec"]["selector"] for item in objects.values() if item["kind"] == "Service"]
        selectors.append(objects[f"StatefulSet/{NAME}"]["spec"]["selector"]["matchLabels"])
        require(not any(is_selected(selector, labels) for selector in selectors), "a Job is selected as a member")
        rules = objects[f"NetworkPolicy/{NAME}"]["spec"]["ingress"]
        sources = [source for rule in rules if rule["ports"][0]["port"] == 2379 for source in rule["from"]]
        allowed = [source["podSelector"].get("matchLabels", {}) for source in sources if "podSelector" in source]
        require(any(is_selected(selector, labels) for selector in allowed), "the network policy blocks a Job")

    def run_job(self, job: Json) -> None:
        name = job["metadata"]["name"]
        for attempt in range(job["spec"]["backoffLimit"] + 1):
            # Kubernetes waits ten times as long.
            time.sleep(2 ** (attempt - 1) if attempt else 0)
            pod = self.create_pod(name, job["spec"]["template"])
            self.start_container(pod)
            self.wait_until(f"the Job {name} ends", pod.has_exited)
            run("ip", "netns", "delete", pod.sandbox)
            if pod.process and pod.process.returncode == 0:
                report(f"Job: tenure {shlex.join(pod.container['args'])}")
                return
        raise RunError(f"the Job {name} has failed:\n{self.read_log(name)}")

    def start_dns(self) -> Pod:
        """Starts one pod of the Deployment, after its init container."""
        template = self.api.objects[f"Deployment/{NAME}-dns"]["spec"]["template"]
        first = template | {"spec": template["spec"] | {"containers": template["spec"]["initContainers"]}}
        self.run_job({"metadata": {"name": f"{NAME}-dns-init"}, "spec": {"backoffLimit": 1, "template": first}})
        pod = self.create_pod(f"{NAME}-dns", template)
        self.start_container(pod)
        return pod

    def create_pod(self, name: str, template: Json) -> Pod:
        number = next(self.host_numbers)
        addresses = {4: f"10.0.{number // 256}.{number % 256}", 6: f"fd00::{number:x}"}
        pod = Pod(name, template, f"pod{number}", [addresses[family] for family in self.families])
        run("ip", "netns", "add", pod.sandbox)
        run(*f"ip link add name {pod.sandbox} up master switch type veth peer name eth0 netns {pod.sandbox}".split())
        if 4 in self.families:
            run("ip", "-n", pod.sandbox, "address", "add", f"{addresses[4]}/16", "dev", "eth0")
        if 6 in self.families:
            run("ip", "-n", pod.sandbox, "address", "add", f"{addresses[6]}/64", "dev", "eth0", "nodad")
        else:
            run("ip", "netns", "exec", pod.sandbox, "sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
        for link in ("lo", "eth0"):
            run("ip", "-n", pod.sandbox, "link", "set", link, "up")
        image = self.images / (pod.container["image"].partition(":")[2] or "latest")
        shutil.copytree(image, self.directory / pod.sandbox, copy_function=os.link)
        self.write_hosts_file(pod)
        return pod

    def write_hosts_file(self, pod: Pod) -> None:
        """A Service has one IP family by default. The client Service resolves to a member that is ready now."""
        lines = ["127.0.0.1 localhost", "::1 localhost"]
        service = self.api.objects[f"StatefulSet/{NAME}"]["spec"]["serviceName"]
        lines += [f"{member.addresses[0]} {member.name}.{service}" for member in self.members.values()]
        if not pod.container.get("ports"):
            ready = [member for member in self.members.values() if member.passes("readinessProbe")]
            lines += [f"{member.addresses[0]} {NAME}" for member in ready[-1:]]
        draft = self.directory / pod.sandbox / "etc/hosts.new"
        draft.write_text("\n".join(lines) + "\n")
        draft.replace(draft.with_suffix(""))

    def resolve_env(self, pod: Pod) -> dict[str, str]:
        env: dict[str, str] = {}
        for source in pod.container.get("envFrom", []):
            if "configMapRef" in source:
                env |= self.api.objects[f"ConfigMap/{source['configMapRef']['name']}"]["data"]
            else:
                env |= {key: text.decode() for key, text in self.read_secret(source["secretRef"]["name"]).items()}
        fields = {f"metadata.labels['{key}']": text for key, text in pod.template["metadata"]["labels"].items()}
        fields["metadata.name"] = pod.name
        for variable in pod.container["env"]:
            if "value" in variable:
                env[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], variable["value"])
            else:
                env[variable["name"]] = fields.get(variable["valueFrom"]["fieldRef"]["fieldPath"], "")
        return env

    def prepare_volume(self, pod: Pod, name: str) -> Path:
        """Returns the directory that backs a volume. A name that the pod does not list is the StatefulSet's claim."""
        volumes = {volume["name"]: volume for volume in pod.template["spec"].get("volumes", [])}
        volume = volumes.get(name, {"persistentVolumeClaim": {"claimName": f"{name}-{pod.name}"}})
        claim = volume.get("persistentVolumeClaim", {}).get("claimName")
        path = self.directory / "volumes" / (claim or f"{pod.sandbox}-{name}")
        path.mkdir(parents=True, exist_ok=True)
        if secret := volume.get("secret"):
            files = self.read_secret(secret["secretName"])
            for item in secret.get("items", [{"key": key, "path": key} for key in files]):
                (path / item["path"]).write_bytes(files[item["key"]])
                (path / item["path"]).chmod(secret["defaultMode"])
        # Apply fsGroup. Files in a shared volume may vanish meanwhile, so errors are ignored.
        group = str(pod.template["spec"]["securityContext"]["fsGroup"])
        subprocess.run(["chgrp", "-Rf", group, path], check=False)
        subprocess.run(["chmod", "-Rf", "g+rX" if secret else "g+rwX", path], check=False)
        return path

    def start_container(self, pod: Pod) -> None:
        root = self.directory / pod.sandbox
        steps = [["mount", "-t", "proc", "proc", f"{root}/proc"]]
        for mount in pod.container["volumeMounts"]:
            target = root / mount["mountPath"].lstrip("/")
            target.mkdir(parents=True, exist_ok=True)
            steps.append(["mount", "--bind", str(self.prepare_volume(pod, mount["name"])), str(target)])
        pod.env = self.resolve_env(pod)
        user = "--userspec={runAsUser}:{runAsGroup}".format(**pod.template["spec"]["securityContext"])
        variables = [f"{key}={text}" for key, text in (pod.env | build_worker_environment(pod.name)).items()]
        chroot = [shutil.which("chroot") or "chroot", user, str(root)]
        steps.append(["exec", "env", "-i", *variables, *chroot, ENTRYPOINT, *pod.container["args"]])
        # `ip netns exec` also creates a mount namespace.
        command = ["ip", "netns", "exec", pod.sandbox, "sh", "-c", " && ".join(map(shlex.join, steps))]
        log = self.directory / f"{pod.name}.log"
        pod.process = get_shared_group().spawn(command, log, log)

    def create_missing_members(self) -> None:
        spec = self.api.objects[f"StatefulSet/{NAME}"]["spec"]
        names = [f"{NAME}-{ordinal}" for ordinal in range(spec["replicas"])]
        created = {name: self.create_pod(name, spec["template"]) for name in names if name not in self.members}
        self.members = self.members | created
        for pod in self.members.values():
            self.write_hosts_file(pod)
        for pod in created.values():
            self.start_container(pod)

    def delete_pods(self, *names: str) -> None:
        pods = [self.members[name] for name in names]
        # The writer's thread reads `members`, so it is replaced and never changed in place.
        self.members = {name: pod for name, pod in self.members.items() if name not in names}
        for pod in pods:
            if pod.process:
                pod.process.terminate()
        for pod in pods:
            if pod.process:
                pod.process.wait(pod.template["spec"]["terminationGracePeriodSeconds"])
            run("ip", "netns", "delete", pod.sandbox)
        for pod in self.members.values():
            self.write_hosts_file(pod)

    def replace_pod(self, name: str, *, deletes_volume: bool = False) -> None:
        self.delete_pods(name)
        if deletes_volume:
            shutil.rmtree(self.directory / "volumes" / f"data-{name}")
        self.create_missing_members()
        self.wait_until_ready()

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        """Restarts the members that exit in the meantime."""
        deadline = time.monotonic() + PATIENCE
        while not condition():
            require(time.monotonic() < deadline, f"timed out waiting until {what}")
            time.sleep(0.5)
            for pod in self.members.values():
                if pod.has_exited():
                    pod.restarts += 1
                    require(pod.restarts <= 3, f"{pod.name} keeps exiting")
                    self.start_container(pod)

    def wait_until_ready(self) -> None:
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            self.wait_until_passed(probe)

    def read_log(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text()

    def wait_until_passed(self, probe: str) -> None:
        self.wait_until(f"all members pass the {probe}", lambda: all(p.passes(probe) for p in self.members.values()))

    def exec(self, *arguments: str) -> str:
        """Does what `kubectl exec tenure-0 -- tenure …` does."""
        pod = self.members[f"{NAME}-0"]
        user = pod.template["spec"]["securityContext"]
        enter = [shutil.which("nsenter") or "nsenter", f"--target={pod.process and pod.process.pid}", "--net"]
        enter += ["--mount", "--root", "--wd", f"--setuid={user['runAsUser']}", f"--setgid={user['runAsGroup']}"]
        return run(*enter, ENTRYPOINT, *arguments, env=pod.env)


@dataclass
class User:
    """Runs commands in a pod, and keeps writing new keys to all namespaces through all members."""

    cluster: Kubernetes
    options: list[str] = field(default_factory=list)
    headers: dict[str, str] = field(default_factory=dict)
    tls: ssl.SSLContext | None = None
    acknowledged: dict[str, list[str]] = field(default_factory=lambda: {name: [] for name in NAMESPACES})
    failed: int = 0
    # The failed writes that got 403.
    refused: int = 0

    def tenure(self, *arguments: str) -> str:
        return self.cluster.exec(*arguments, "--timeout=30s", *self.options)

    def log_in(self, secret: str) -> None:
        """Makes the writer log in as root, with the password in that Secret."""
        credentials = base64.b64encode(b"root:" + self.cluster.read_secret(secret)["password"]).decode()
        self.headers = {"Authorization": f"Basic {credentials}"}

    def expect_anonymous_status(self, *expected: int) -> None:
        """Writes without credentials through every member. Like all the writer's requests, from another address."""
        for pod in self.cluster.members.values():
            status = self.put(pod.addresses[-1], "/v1/kv/anonymous", {})
            require(status in expected, f"a write without credentials got the status {status} from {pod.name}")

    def query(self, *arguments: str) -> str:
        """Runs a command that is safe to repeat, and retries it, because a busy machine causes elections."""
        for _ in range(10):
            with contextlib.suppress(RunError):
                return self.tenure(*arguments)
            time.sleep(1)
        return self.tenure(*arguments)

    def put(self, address: str, path: str, headers: dict[str, str]) -> int:
        """Returns the response's status, or 0 if there was none."""
        connection = http.client.HTTPConnection(address, 2379, timeout=10)
        if self.tls:
            connection = http.client.HTTPSConnection(address, 2379, timeout=10, context=self.tls)
        with contextlib.closing(connection):
            try:
                connection.request("PUT", path, "value", headers)
                return connection.getresponse().status
            except OSError, http.client.HTTPException:
                return 0

    def write_until(self, stop: threading.Event) -> None:
        for number in itertools.count():
            if stop.wait(0.05):
                return
            pods, namespace = list(self.cluster.members.values()), NAMESPACES[number % len(NAMESPACES)]
            if not pods:
                continue
            key, address = f"load/{number}", pods[number % len(pods)].addresses[-1]
            status = self.put(address, f"/v1/kv/{key}?ns={namespace}", self.headers)
            if status in (200, 201):
                self.acknowledged[namespace].append(key)
            else:
                self.failed += 1
                self.refused += status == 403

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        for namespace in NAMESPACES[1:]:
            self.tenure("namespace", "create", namespace)
        stop = threading.Event()
        thread = threading.Thread(target=self.write_until, args=[stop], daemon=True)
        thread.start()
        try:
            self.check_writes()
            yield
        finally:
            stop.set()
            thread.join()
        report(f"{sum(map(len, self.acknowledged.values()))} writes acknowledged and none lost, {self.failed} failed")

    def check_writes(self) -> None:
        """Checks that every namespace takes writes, and has all that it has acknowledged."""
        counts = {namespace: len(keys) for namespace, keys in self.acknowledged.items()}
        self.cluster.wait_until(
            "every namespace takes writes",
            lambda: all(len(self.acknowledged[namespace]) > count for namespace, count in counts.items()),
        )
        for namespace, keys in self.acknowledged.items():
            expected = set(keys)
            stored = {json.loads(line).get("key") for line in self.query("export", "--ns", namespace).splitlines()}
            require(expected <= stored, f"{namespace} has lost {sorted(expected - stored)}")

    def read_autopilot(self) -> Json:
        status: Json = json.loads(self.query("autopilot", "status", "-o", "json"))
        return status

    def speed_up_autopilot(self) -> None:
        self.query("autopilot", "on", "--stable-after", "3s")

    def wait_until_settled(self) -> None:
        """Waits until the cluster's members are exactly the pods, and each one votes and has its share of replicas."""
        status: Json = {}

        def is_settled() -> bool:
            nonlocal status
            status = self.read_autopilot()
            members = status["members"]
            return (
                sorted(member["name"] for member in members) == sorted(self.cluster.members)
                and all(member["role"] == "voter" and member["groups"] and not member["drain"] for member in members)
                and not (status.get("next") or status["waiting"])
            )

        try:
            self.cluster.wait_until("autopilot has nothing left to do", is_settled)
        except RunError as error:
            raise RunError(f"{error}: {json.dumps(status)}") from None

    def scale(self, replicas: int) -> None:
        report(f"scale from {len(self.cluster.members)} to {replicas}")
        before = {name: pod.process for name, pod in self.cluster.members.items()}
        self.cluster.upgrade(replicas=replicas)
        self.wait_until_settled()
        restarted = [name for name, pod in self.cluster.members.items() if before.get(name, pod.process) != pod.process]
        require(not restarted, f"scaling has restarted {restarted}")
        self.check_writes()

    def delete_volume(self, name: str) -> None:
        report(f"delete the volume of {name}")
        self.cluster.replace_pod(name, deletes_volume=True)
        self.wait_until_settled()
        self.check_writes()


def install(user: User, **values: Any) -> None:
    report("install")
    user.cluster.upgrade(**values)
    user.cluster.wait_until("autopilot is on", lambda: user.read_autopilot()["state"] == "on")
    user.speed_up_autopilot()
    user.wait_until_settled()
    for pod in user.cluster.members.values():
        metrics = pod.fetch("/metrics", "metrics", pod.addresses[-1])
        require(metrics and "tenure_raft_has_leader 1" in metrics, f"{pod.name} serves no metrics")


def check_dns(user: User, values: Json) -> None:
    report("find a service through DNS")
    user.cluster.upgrade(dns={"enabled": True, **values})
    user.query("put", "services/web/1", "10.1.2.3:80")
    pod = user.cluster.start_dns()
    query = bytes.fromhex("0001 0100 0001 0000 0000 0000") + b"\3web\7service\6tenure\0\0\1\0\1"

    def is_resolved() -> bool:
        with socket.socket(type=socket.SOCK_DGRAM) as client, contextlib.suppress(OSError):
            client.settimeout(1)
            client.sendto(query, (pod.addresses[0], 8600))
            return socket.inet_aton("10.1.2.3") in client.recv(512)
        return False

    try:
        user.cluster.wait_until("DNS has the service", is_resolved)
    finally:
        if pod.process:
            pod.process.terminate()


def check_defaults(cluster: Kubernetes) -> None:
    """The default values give a cluster that never serves a stranger, and that its user can get into."""
    user = User(cluster)
    with expect_failure("rendering without the API", "auth.rootPasswordSecretName", "clusterSecretName"):
        cluster.render(CHART, {}, has_api=False)
    report("install, while a stranger keeps trying to write")
    cluster.apply(cluster.render(CHART, cluster.values))

    def is_ready_and_closed() -> bool:
        user.expect_anonymous_status(0, 401, 403, 503)
        return all(pod.passes("readinessProbe") for pod in cluster.members.values())

    cluster.wait_until("all members are ready", is_ready_and_closed)
    user.expect_anonymous_status(401)
    user.log_in(GENERATED_PASSWORD)
    with user.writing():
        with expect_failure("DNS without a user", "dns.user"):
            cluster.upgrade(dns={"enabled": True})
        user.tenure("role", "add", "dns", "--read", "services/")
        user.tenure("user", "add", f"dns:{PASSWORD}", "--role", "dns")
        cluster.add_secret("dns", {"password": PASSWORD.encode()})
        check_dns(user, {"user": "dns", "passwordSecretName": "dns"})

        report("change root's password")
        cluster.add_secret(GENERATED_PASSWORD, {"password": PASSWORD.encode()})
        cluster.replace_pod(f"{NAME}-0")
        user.tenure("auth", "reset-root")
        user.log_in(GENERATED_PASSWORD)
        user.check_writes()

    report("add three pods that cannot reach the members")
    processes = [pod.process for pod in cluster.members.values() if pod.process]
    for process in processes:
        process.send_signal(signal.SIGSTOP)
    try:
        cluster.scale(6)
        time.sleep(30)
        added = list(cluster.members.values())[3:]
        require(not any(pod.passes("readinessProbe") for pod in added), "the new pods have formed a second cluster")
    finally:
        for process in processes:
            process.send_signal(signal.SIGCONT)
    cluster.wait_until_ready()
    require(len(user.read_autopilot()["members"]) == 6, "the new pods have not joined")


def check_open_release(cluster: Kubernetes) -> None:
    user = User(cluster)
    install(user, auth={"allowOpenAccess": True})
    with user.writing():
        check_dns(user, {})
        cluster.values["dns"] = {}
        user.scale(5)
        user.scale(3)
        with expect_failure("an upgrade that forgets the consent", "auth.allowOpenAccess"):
            cluster.upgrade(auth={})
        turn_on_authentication(user)


def turn_on_authentication(user: User, **values: Any) -> None:
    report("turn authentication on")
    user.cluster.add_secret("root", {"password": PASSWORD.encode()})
    user.log_in("root")
    user.cluster.upgrade(auth={"rootPasswordSecretName": "root"}, **values)
    user.expect_anonymous_status(401)
    user.check_writes()
    require(not user.refused, f"{user.refused} writes were refused because they came from another address")
    user.cluster.upgrade()
    require("ALLOW_OPEN_ACCESS" not in json.dumps(user.cluster.api.objects), "the consent outlasts the next upgrade")


def check_static_manifest(cluster: Kubernetes) -> None:
    cluster.add_secret("tenure-secrets", {"password": PASSWORD.encode(), "secret": os.urandom(32).hex().encode()})
    objects = [item for item in yaml.safe_load_all((ROOT / "deploy/kubernetes/tenure.yaml").read_text()) if item]
    objects[-1]["spec"]["template"]["spec"]["containers"][0]["args"] += SLOW_MACHINE_ARGS
    report("apply the manifest")
    cluster.apply(objects)
    cluster.wait_until_ready()
    user = User(cluster)
    user.expect_anonymous_status(401)
    user.log_in("tenure-secrets")
    with user.writing():
        report("add a member")
        cluster.scale(4)
        cluster.wait_until_ready()
        user.query("member", "promote", f"{NAME}-3")
        report("replace a member that has lost its volume")
        cluster.delete_pods(f"{NAME}-2")
        shutil.rmtree(cluster.directory / "volumes" / f"data-{NAME}-2")
        # The first run only announces the replacement, and the second completes it.
        with contextlib.suppress(RunError):
            user.tenure("member", "replace", f"{NAME}-2", "--wait", "1s")
        cluster.create_missing_members()
        cluster.wait_until_ready()
        user.query("member", "replace", f"{NAME}-2")
        user.check_writes()


def check_scaling(cluster: Kubernetes) -> None:
    user = User(cluster)
    install(user)
    user.log_in(GENERATED_PASSWORD)
    secrets = {name: cluster.read_secret(name) for name in (f"{NAME}-cluster-secret", GENERATED_PASSWORD)}
    with user.writing():
        user.scale(5)
        used = {item["group"] for item in json.loads(user.query("namespace", "ls", "-o", "json"))["namespaces"]}
        departing = user.read_autopilot()["members"][3:]
        require(all(used & set(member["groups"]) for member in departing), "a departing member holds no namespace")
        user.scale(3)
        user.scale(5)
        user.delete_volume(f"{NAME}-0")
        report("uninstall, and install again on the same volumes")
        cluster.uninstall()
        cluster.upgrade()
        user.wait_until_settled()
        user.check_writes()
    for name, content in secrets.items():
        require(cluster.read_secret(name) == content, f"the Secret {name} has changed")


def check_single_member(cluster: Kubernetes) -> None:
    user = User(cluster)
    install(user, replicas=1, podLabels={"topology.kubernetes.io/zone": "west"})
    require(cluster.members[f"{NAME}-0"].env["TENURE_ZONE"] == "west", "the member is not told its zone")
    user.log_in(GENERATED_PASSWORD)
    with user.writing():
        user.scale(3)
        user.scale(1)
        report("restart the only member")
        cluster.replace_pod(f"{NAME}-0")
        user.check_writes()
        user.scale(3)


def create_secure_user(cluster: Kubernetes) -> User:
    """Creates the Secrets for TLS and authentication, and returns a user who has root's credentials."""
    tls, binary = cluster.directory / "tls", cluster.images / "latest" / ENTRYPOINT.lstrip("/")
    hosts = ",".join(f"{NAME}-{ordinal}.{NAME}-peer" for ordinal in range(5))
    run(binary, "cert", "issue", "--init", "--dir", tls, "--server", NAME, "--san", hosts)
    run(binary, "cert", "issue", "--dir", tls, "--client", "jobs")
    for name in (NAME, "jobs"):
        files = {"tls.crt": f"{name}.crt", "tls.key": f"{name}.key", "ca.crt": "ca.crt"}
        cluster.add_secret(f"{name}-tls", {key: (tls / file).read_bytes() for key, file in files.items()})
    cluster.add_secret("root", {"password": PASSWORD.encode()})
    context = ssl.create_default_context(cafile=tls / "ca.crt")
    context.check_hostname = False
    context.load_cert_chain(tls / "jobs.crt", tls / "jobs.key")
    options = ["--endpoints=https://localhost:2379", f"--user=root:{PASSWORD}"]
    options += ["--cert=/etc/tenure/tls/tls.crt", "--key=/etc/tenure/tls/tls.key"]
    user = User(cluster, options, tls=context)
    user.log_in("root")
    return user


def check_secure_cluster(cluster: Kubernetes) -> None:
    user = create_secure_user(cluster)
    cluster.add_secret("backup-key", {"key": base64.b64encode(os.urandom(24))})
    cluster.add_secret("encryption-key", {"key": base64.b64encode(os.urandom(32))})
    cluster.add_secret("bucket", {"AWS_REGION": b"unused"})
    tls = {"secretName": f"{NAME}-tls", "clientCertificates": True}
    install(
        user,
        tls=tls,
        auth={"rootPasswordSecretName": "root"},
        networkPolicy={"clients": [{"podSelector": {"matchLabels": {"app": "web"}}}]},
        encryption={"keySecretName": "encryption-key"},
        backup={
            "to": "/backups",
            "keep": "2d",
            "every": "6h",
            "images": 3,
            "keySecretName": "backup-key",
            "credentialsSecretName": "bucket",
        },
        extraVolumes=[{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
        extraVolumeMounts=[{"name": "backups", "mountPath": "/backups"}],
    )
    user.expect_anonymous_status(401)
    with user.writing():
        user.scale(5)
        # From here on, the Jobs present their own certificate instead of the members'.
        cluster.values["tls"] = tls | {"clientSecretName": "jobs-tls"}
        user.scale(3)
        user.delete_volume(f"{NAME}-1")
    report("verify the backups")
    user.tenure("backup", "verify")
    require(any((cluster.directory / "volumes/backups").rglob("key.age")), "the backups are not encrypted")
    require(any((cluster.directory / "volumes").rglob("KEYS")), "the volumes are not encrypted")


def install_former_release(cluster: Kubernetes, **values: Any) -> None:
    """Installs the last release's chart and image."""
    version = find_last_release()
    report(f"install {version}")
    binary = os.environ.get("TENURE_RELEASED") or run(ROOT / "scripts/released-binaries.sh").strip()
    if not (cluster.images / FORMER_TAG).exists():
        build_image(Path(binary), cluster.images / FORMER_TAG)
    commit = (ROOT / "tests/released" / version / "commit").read_text().strip()
    run("git", "-C", ROOT, "archive", "--output", cluster.directory / "former.tar", commit, "deploy/helm/tenure")
    run("tar", "-xf", cluster.directory / "former.tar", "-C", cluster.directory)
    cluster.upgrade(cluster.directory / "deploy/helm/tenure", image={"tag": FORMER_TAG}, **values)


def check_upgrade(cluster: Kubernetes) -> None:
    """A release with the default values keeps its data and its secrets through an upgrade, and then scales."""
    install_former_release(cluster, replicas=5)
    secrets = {name: cluster.read_secret(name) for name in (f"{NAME}-cluster-secret", GENERATED_PASSWORD)}
    user = User(cluster)
    user.log_in(GENERATED_PASSWORD)
    with user.writing():
        report("upgrade")
        cluster.upgrade(image={})
        user.check_writes()
        user.expect_anonymous_status(401)
        user.query("autopilot", "off")
        with expect_failure("scaling down without autopilot", "autopilot"):
            cluster.upgrade(replicas=3)
        require(len(cluster.members) == 5, "pods were deleted without a drain")
        user.speed_up_autopilot()
        user.wait_until_settled()
        user.scale(3)
        user.delete_volume(f"{NAME}-2")
    for name, secret in secrets.items():
        require(cluster.read_secret(name) == secret, f"the Secret {name} has changed")


def check_closing_upgrade(cluster: Kubernetes) -> None:
    install_former_release(cluster, auth={"allowOpenAccess": True})
    user = User(cluster)
    with user.writing():
        turn_on_authentication(user, image={})


@contextlib.contextmanager
def expect_failure(what: str, *reasons: str) -> Iterator[None]:
    report(f"{what} must fail")
    try:
        yield
    except RunError as error:
        require(all(reason in str(error) for reason in reasons), str(error))
    else:
        raise RunError(f"{what} has not failed")


@dataclass(frozen=True)
class Scenario:
    check: Callable[[Kubernetes], None]
    families: list[int]


SCENARIOS = {
    "defaults": Scenario(check_defaults, [4]),
    "open": Scenario(check_open_release, [4]),
    "static": Scenario(check_static_manifest, [4]),
    "scaling": Scenario(check_scaling, [4]),
    "single": Scenario(check_single_member, [4, 6]),
    "secure": Scenario(check_secure_cluster, [6]),
    "upgrade": Scenario(check_upgrade, [4]),
    "closing-upgrade": Scenario(check_closing_upgrade, [4]),
}


def run_scenario(name: str, directory: Path, images: Path) -> bool:
    scenario = SCENARIOS[name]
    print(f"{name}, with {' and '.join(f'IPv{family}' for family in scenario.families)}", flush=True)
    directory.mkdir()
    cluster = Kubernetes(directory, images, scenario.families)
    try:
        scenario.check(cluster)
    except RunError as error:
        print(f"FAILED {name}: {error}", flush=True)
        return False
    finally:
        cluster.delete_pods(*cluster.members)
    return True


def create_network() -> None:
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    for command in (
        "link set lo up",
        # A bridge without a fixed MAC address changes it as pods come and go.
        "link add name switch address 02:00:00:00:00:01 up type bridge",
        "address add 10.0.0.1/16 dev switch",
        "address add fd00::1/64 dev switch nodad",
    ):
        run("ip", *command.split())


def run_scenarios(names: list[str], directory: Path) -> int:
    os.umask(0o022)
    create_network()
    build_image(Path(os.environ.get("TENURE_BIN", ROOT / "target/debug/tenure")), directory / "images/latest")
    results = [run_scenario(name, directory / name, directory / "images") for name in names]
    if all(results):
        return 0
    kept = Path(tempfile.mkdtemp(prefix="tenure-chart-logs."))
    for log in directory.glob("*/*.log"):
        shutil.move(log, kept / f"{log.parent.name}-{log.name}")
    print(f"The logs are in {kept}")
    return 1


def run_isolated() -> int:
    """Runs the script again in new namespaces. When that process ends, the kernel ends all that it has started."""
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    probe = [*unshare, "sh", "-c", "ip link add name switch type bridge && ip address add fd00::1/64 dev switch"]
    if subprocess.run(probe, capture_output=True, check=False).returncode:
        print("SKIPPED the chart's command lines: they need root, and network namespaces with bridges and IPv6")
        return 77
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="tenure-chart.") as directory:
        try:
            return subprocess.call([*unshare, sys.executable, *sys.argv, "--isolated-in", directory])
        except KeyboardInterrupt:
            # `call` has killed the process. Give the members time to end before their files are deleted.
            time.sleep(1)
            return 130


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help=f"{', '.join(SCENARIOS)} [default: all]")
    parser.add_argument("--isolated-in", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.scenarios) - set(SCENARIOS):
        parser.error(f"there is no scenario {min(unknown)}")
    if arguments.isolated_in:
        return run_scenarios(arguments.scenarios or list(SCENARIOS), arguments.isolated_in)
    return run_isolated()


if __name__ == "__main__":
    sys.exit(main())
