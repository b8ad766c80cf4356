#!/usr/bin/env python3
"""Runs an unmodified Kubernetes API server on three members, and checks what its clients see.

    tests/system/kubernetes.py KUBE_APISERVER

The API server runs without its watch cache, so every list and watch reaches the members. In the end it starts with
the cache, on a store of half a member's memory limit. Needs openssl. TENURE_BIN
names the binary (default: target/debug/tenure).
"""

import argparse
import contextlib
import http.client
import json
import re
import secrets
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from launcher import HOST, Port, create_cluster, format_options, get_shared_group

MEMBERS = ["n1", "n2", "n3"]
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
# How many seconds a step may take before it counts as stuck.
PATIENCE = 120
# A ConfigMap may hold 1 MiB.
LARGE_BYTES = 1_000_000
MEMORY_LIMIT_BYTES = 256 << 20
LISTED_OBJECTS = 230
PAGE_OBJECTS = 50

Json = dict[str, Any]


class CheckError(Exception):
    """The API server's clients see something that they would not see with etcd."""


def check(condition: object, problem: str) -> None:
    if not condition:
        raise CheckError(problem)


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while True:
        with contextlib.suppress(OSError, http.client.HTTPException):
            if condition():
                return
        check(time.monotonic() < deadline, f"timed out waiting until {what}")
        time.sleep(0.2)


class Cluster:
    """Three members and an API server."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.token = directory, secrets.token_hex(16)
        self.port = Port()
        # The election timeout is longer than the default, so that a busy machine causes few elections.
        options = {"election-timeout": "1s..2s", "watch-progress-notify-interval": "5s"}
        self.members = create_cluster(directory, options | {"memory-limit": str(MEMORY_LIMIT_BYTES)})
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start_member(self, name: str) -> None:
        self.processes[name] = self.members[name].start()

    def start_api_server(self, program: Path, compaction_interval: str, watch_cache: str = "false") -> None:
        subprocess.run(["openssl", "genrsa", "-out", self.directory / "accounts.key"], check=True, capture_output=True)
        (self.directory / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        options: dict[str, object] = {
            "etcd-servers": ",".join(f"http://{member.client}" for member in self.members.values()),
            "etcd-compaction-interval": compaction_interval,
            "watch-cache": watch_cache,
            "bind-address": HOST,
            "advertise-address": HOST,
            "endpoint-reconciler-type": "none",
            "secure-port": self.port.number,
            "cert-dir": "certificates",
            "token-auth-file": "tokens.csv",
            "service-cluster-ip-range": "10.96.0.0/24",
            "service-account-issuer": "https://kubernetes.invalid",
            "service-account-key-file": "accounts.key",
            "service-account-signing-key-file": "accounts.key",
        }
        log = self.directory / "api-server.log"
        self.processes["api-server"] = get_shared_group().spawn([str(program), *format_options(options)], log, log)
        wait_until("the API server is ready", lambda: self.send("GET", "/readyz")[0] == 200)
        wait_until("the namespace exists", lambda: self.send("GET", "/api/v1/namespaces/default")[0] == 200)

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def find_leader(self) -> str:
        running = next(name for name in MEMBERS if name in self.processes)
        return str(json.loads(self.members[running].fetch("/v1/status"))["leader"] or "")

    @contextlib.contextmanager
    def request(self, method: str, path: str, body: Json | None = None) -> Iterator[http.client.HTTPResponse]:
        trusted = ssl.create_default_context(cafile=self.directory / "certificates/apiserver.crt")
        # The API server's own certificate lacks an extension that newer Pythons insist on.
        trusted.verify_flags &= ~ssl.VERIFY_X509_STRICT
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        connection = http.client.HTTPSConnection(HOST, self.port.number, timeout=PATIENCE, context=trusted)
        with contextlib.closing(connection):
            connection.request(method, path, json.dumps(body) if body else None, headers)
            yield connection.getresponse()

    def send(self, method: str, path: str, body: Json | None = None) -> tuple[int, Json]:
        with self.request(method, path, body) as response:
            content = response.read()
            return response.status, json.loads(content) if content.startswith(b"{") else {}

    def get(self, path: str) -> Json:
        status, found = self.send("GET", path)
        check(status == 200, f"GET {path} failed: {found}")
        return found

    def create(self, name: str, value: str = "") -> None:
        """Retries until the object exists, as a controller would."""
        body = {"metadata": {"name": name, "labels": {"kind": name.split("-")[0]}}, "data": {"value": value}}
        wait_until(f"{name} is created", lambda: self.send("POST", CONFIG_MAPS, body)[0] in (201, 409))


def list_names(page: Json) -> list[str]:
    return [item["metadata"]["name"] for item in page["items"]]


def check_large_objects(cluster: Cluster) -> None:
    values = {f"large-{number}": secrets.token_hex(LARGE_BYTES // 2) for number in range(8)}
    for name, value in values.items():
        cluster.create(name, value)
    items = cluster.get(f"{CONFIG_MAPS}?labelSelector=kind=large")["items"]
    check({item["metadata"]["name"]: item["data"]["value"] for item in items} == values, "large objects have changed")
    changed = items[0] | {"data": {"value": "small"}}
    statuses = [cluster.send("PUT", f"{CONFIG_MAPS}/large-0", body)[0] for body in (changed, items[0])]
    check(statuses == [200, 409], f"an update and a stale one got {statuses}")
    check(cluster.send("DELETE", f"{CONFIG_MAPS}?labelSelector=kind=large")[0] == 200, "the delete failed")


def check_pages(cluster: Cluster) -> None:
    names = [f"listed-{number:03}" for number in range(LISTED_OBJECTS)]
    for name in names:
        cluster.create(name)
    page = cluster.get(f"{CONFIG_MAPS}?limit={PAGE_OBJECTS}")
    check(page["metadata"]["remainingItemCount"] == LISTED_OBJECTS - PAGE_OBJECTS, "the count of the rest is wrong")
    # The later pages must show the state of the first.
    cluster.create("listed-999")
    cluster.send("DELETE", f"{CONFIG_MAPS}/{names[-1]}")
    listed = list_names(page)
    while token := page["metadata"].get("continue"):
        page = cluster.get(f"{CONFIG_MAPS}?limit={PAGE_OBJECTS}&continue={token}")
        listed += list_names(page)
    check(listed == names, f"the pages have other objects: {set(listed) ^ set(names)}")


def check_lists_were_streamed(cluster: Cluster) -> None:
    """An API server falls back to `Range` in silence if `RangeStream` is refused."""
    metrics = "".join(member.fetch("/metrics") for member in cluster.members.values())
    calls = re.findall(r'^grpc_server_handled_total\{(.*"RangeStream".*)\} [1-9]', metrics, re.MULTILINE)
    check(any('"OK"' in labels for labels in calls), "no list was streamed")
    check(not any('"Unimplemented"' in labels for labels in calls), "a streamed list was refused")


def check_watch_through_failover(cluster: Cluster) -> None:
    """Kills the leader twice, while objects are created. A watch must get each object once, and in order."""
    names, seen = [f"watched-{number:02}" for number in range(60)], list[str]()

    def watch(version: str) -> None:
        while len(seen) < len(names):
            path = f"{CONFIG_MAPS}?watch=true&labelSelector=kind=watched&resourceVersion={version}"
            with contextlib.suppress(OSError, http.client.HTTPException), cluster.request("GET", path) as events:
                for event in (json.loads(line) for line in events if events.status == 200):
                    if event["type"] == "ADDED":
                        seen.append(event["object"]["metadata"]["name"])
                        version = event["object"]["metadata"]["resourceVersion"]
            time.sleep(0.2)

    version = cluster.get(f"{CONFIG_MAPS}?limit=1")["metadata"]["resourceVersion"]
    threading.Thread(target=watch, args=[version], daemon=True).start()
    killed = ""
    for number, name in enumerate(names):
        if number in (10, 40):
            wait_until("there is a leader", cluster.find_leader)
            cluster.kill(killed := cluster.find_leader())
        if number in (25, 55):
            cluster.start_member(killed)
        cluster.create(name)
    wait_until("the watch has all objects", lambda: len(seen) >= len(names))
    check(seen == names, f"the watch got {seen}")
    check(list_names(cluster.get(f"{CONFIG_MAPS}?labelSelector=kind=watched")) == names, "an object is lost")


def check_compaction(cluster: Cluster, program: Path) -> None:
    first = cluster.get(f"{CONFIG_MAPS}?limit=1")["metadata"]
    cluster.create("later")
    cluster.kill("api-server")
    cluster.start_api_server(program, compaction_interval="2s")
    next_page = f"{CONFIG_MAPS}?limit=1&continue={first['continue']}"
    wait_until("the list has expired", lambda: cluster.send("GET", next_page)[0] == 410)
    with cluster.request("GET", f"{CONFIG_MAPS}?watch=true&resourceVersion={first['resourceVersion']}") as events:
        event = json.loads(events.readline())
    check(event["object"].get("code") == 410, f"a watch from a compacted version got {event}")
    cluster.get(f"{CONFIG_MAPS}/later")


def check_large_store(cluster: Cluster, program: Path) -> None:
    """An API server lists all objects of a kind in one request when it starts, and is not ready until that works."""
    names = [f"bulk-{number:03}" for number in range(MEMORY_LIMIT_BYTES // 2 // LARGE_BYTES + 1)]
    for name in names:
        cluster.create(name, secrets.token_hex(LARGE_BYTES // 2))
    cluster.kill("api-server")
    cluster.start_api_server(program, compaction_interval="0", watch_cache="true")
    path = f"{CONFIG_MAPS}?labelSelector=kind=bulk&resourceVersion=0"
    wait_until("the cache has all objects", lambda: list_names({"items": []} | cluster.send("GET", path)[1]) == names)
    check_lists_were_streamed(cluster)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kube_apiserver", type=Path)
    program = parser.parse_args().kube_apiserver.resolve()
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(Path(directory))
        try:
            for name in MEMBERS:
                cluster.start_member(name)
            cluster.start_api_server(program, compaction_interval="0")
            for step in (check_large_objects, check_pages, check_lists_were_streamed, check_watch_through_failover):
                step(cluster)
                print(f"ok: {step.__name__}", flush=True)
            check_compaction(cluster, program)
            print("ok: check_compaction")
            check_large_store(cluster, program)
            print("ok: check_large_store")
        except CheckError as error:
            for log in sorted(Path(directory).glob("*.log")):
                print(f"=== {log.name}", *log.read_text(errors="replace").splitlines()[-15:], sep="\n")
            sys.exit(f"FAILED: {error}")
        finally:
            for name in list(cluster.processes):
                cluster.kill(name)


if __name__ == "__main__":
    main()
