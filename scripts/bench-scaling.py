#!/usr/bin/env python3
"""Runs every listing, paged and bulk operation at a usual size and at ten times that.

usage: scripts/bench-scaling.py PATH/TO/tenure [SCENARIO...]

Prints the processor time of the node and the command line together, as the least of three runs on fresh nodes.
Exits with 1 if an operation costs more than 15 times as much at the larger size. Needs Linux and a release build.
"""

import base64
import http.client
import json
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, BinaryIO

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/system"))

from launcher import Member

RATIO_MAX = 15
RUNS = 3


class Node:
    """A fresh node, and what each operation on it has cost."""

    def __init__(self, binary: Path, folder: Path, pid: int, port: int) -> None:
        self.binary, self.folder, self.pid, self.port = binary, folder, pid, port
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
        self.costs: dict[str, float] = {}

    def cpu_seconds(self) -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        # This is the id that clock_getcpuclockid returns. /proc only counts in steps of 10 ms.
        return time.clock_gettime(~self.pid << 3 | 2) + commands.ru_utime + commands.ru_stime

    @contextmanager
    def measure(self, name: str) -> Iterator[None]:
        before = self.cpu_seconds()
        yield
        self.costs[name] = self.cpu_seconds() - before

    def call(self, method: str, target: str, body: object = None) -> Any:
        text = None if body is None else json.dumps(body)
        self.connection.request(method, target, text, {"Content-Type": "application/json"})
        answer = self.connection.getresponse()
        content = answer.read()
        if answer.status >= 400:
            sys.exit(f"{method} {target}: {content.decode()}")
        return json.loads(content)

    def run(self, *commands: str) -> None:
        """Runs and measures commands of the command line."""
        for command in commands:
            words = [str(self.binary), *command.split()]
            environment = os.environ | {"TENURE_ENDPOINTS": f"127.0.0.1:{self.port}"}
            with self.measure(command):
                done = subprocess.run(words, cwd=self.folder, env=environment, capture_output=True, check=False)
            if done.returncode != 0:
                sys.exit(f"{command}: {done.stderr.decode()}")

    def page(self, *targets: str) -> None:
        """Reads and measures listings, a hundred entries at a time."""
        for target in targets:
            with self.measure(f"GET {target}, paged"):
                page = self.call("GET", f"{target}&limit=100")
                while page.get("next"):
                    page = self.call("GET", f"{target}&limit=100&cursor={page['next']}")

    def hold(self, target: str) -> BinaryIO:
        """Opens a stream and reads its head. Closing the file closes the connection."""
        with socket.create_connection(("127.0.0.1", self.port), timeout=120) as connection:
            connection.sendall(f"POST {target} HTTP/1.0\r\nContent-Length: 0\r\n\r\n".encode())
            stream = connection.makefile("rb")
        while stream.readline().strip():
            pass
        return stream


@contextmanager
def start_node(binary: Path) -> Iterator[Node]:
    with tempfile.TemporaryDirectory() as name:
        member = Member(binary, Path(name), "node")
        member.variables = {}
        try:
            member.start()
            member.wait_until_ready()
            yield Node(binary, Path(name), member.pid, member.client.number)
        finally:
            member.kill()


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def import_keys(node: Node, count: int, **fields: str) -> None:
    entries = ({"key": f"k/{at // 10:06}/{at}", "value": "v" * 100, **fields} for at in range(count))
    (node.folder / "keys.ndjson").write_text("\n".join(map(json.dumps, entries)))
    node.run("import keys.ndjson")


def keys(node: Node, count: int) -> None:
    import_keys(node, count)
    node.run("ls k/", "ls k/ --recursive --long", "ls k/ --count", "export", "hash", "diff k/ --from 1")
    node.run(*(f"get --prefix k/ -o {form}" for form in ["human", "json", "ndjson", "env", "yaml", "properties"]))
    node.page(*(f"/v1/kv?prefix=k/&{option}" for option in ["count", "order=desc", "delimiter=/", "sort=mod"]))
    node.page("/v1/log?prefix=k/", "/v1/diff?prefix=k/&from=1")
    with node.measure("watch, replayed"):
        page = node.call("GET", "/v1/watch?prefix=k/&wait=1ms&after=1")
        while page["events"]:
            page = node.call("GET", f"/v1/watch?prefix=k/&wait=100ms&after={page['revision']}")
    with node.measure("etcd Range, paged"):
        request = {"key": encode("k/"), "range_end": encode("k0"), "limit": 500}
        while (page := node.call("POST", "/v3/kv/range", request)).get("more"):
            request["key"] = encode(base64.b64decode(page["kvs"][-1]["key"]).decode() + "\0")
    node.run("snapshot save all.snap", "snapshot inspect all.snap", "snapshot restore all.snap --data-dir back")
    node.run("import keys.ndjson --on-conflict skip", "del --prefix k/ --dry-run", "del --prefix k/ --yes")
    node.page("/v1/log?prefix=k/&keys_only")
    with node.measure("compact"):
        node.call("POST", f"/v1/compact?revision={node.call('GET', '/v1/status')['revision']}")
        # Compaction goes on in the background.
        time.sleep(2)


def files(node: Node, count: int) -> None:
    names = [f"k{at}" for at in range(count)]
    texts = {
        "a.env": "".join(f"{name}=v\n" for name in names),
        "a.properties": "".join(f"{name}=v\n" for name in names),
        "a.toml": "".join(f"{name}='v'\n" for name in names),
        "a.yaml": "".join(f"{name}: v\n" for name in names),
        "tree.json": json.dumps(dict.fromkeys(names, "v")),
        "entries.json": json.dumps([{"key": name, "value": "v"} for name in names]),
        "consul.json": json.dumps([{"key": name, "flags": 0, "value": ""} for name in names]),
        "etcd.json": json.dumps({"header": {"cluster_id": 1}, "kvs": [{"key": encode(name)} for name in names]}),
    }
    for name, text in texts.items():
        (node.folder / name).write_text(text)
        node.run(f"import {name}")


def history(node: Node, count: int) -> None:
    import_keys(node, count)
    node.run("revert k/ --to 1 --yes")
    with node.measure("put one key again"):
        for at in range(count):
            node.call("PUT", "/v1/kv/one", at)
    node.run("history one --limit 100000", "log one --limit 100000")


def leases(node: Node, count: int) -> None:
    with node.measure("grant"):
        ids = [node.call("POST", f"/v1/leases?ttl=1h&name=n{at}")["id"] for at in range(count)]
    node.run("lease ls")
    node.page("/v1/leases?prefix=n")
    import_keys(node, count, lease=ids[0])
    with node.measure("etcd LeaseLeases"):
        node.call("POST", "/v3/lease/leases", {})
    with node.measure("list a lease's keys"):
        node.call("GET", f"/v1/leases/{ids[0]}?keys")
    with node.measure("revoke a lease with keys"):
        node.call("DELETE", f"/v1/leases/{ids[0]}")


CLAIMS = [("locks", "lock", ""), ("semaphores", "sem", "&limit=3"), ("elections", "elect", "")]


def claims(node: Node, count: int) -> None:
    for kind, command, options in CLAIMS:
        with node.measure(f"take separate {kind}"):
            for at in range(count):
                node.call("POST", f"/v1/{kind}/n{at}?ttl=1h{options}")
        node.run(f"{command} ls")
    with node.measure("take and release one lock"):
        for _ in range(count):
            node.call("DELETE", f"/v1/locks/busy/claims/{node.call('POST', '/v1/locks/busy')['lease']}")


def waiters(node: Node, count: int) -> None:
    for kind, command, options in CLAIMS:
        with node.measure(f"{command}: queue up"):
            streams = [node.hold(f"/v1/{kind}/one/hold?ttl=1h{options}") for _ in range(count)]
        node.run(f"{command} status one")
        with node.measure(f"{command}: wait for 5 s"):
            time.sleep(5)
        # A waiter that was served out of order would keep the claim, and the next in this loop would time out.
        with node.measure(f"{command}: serve in order"):
            deadline = time.monotonic() + 120
            for stream in streams:
                with stream:
                    while json.loads(stream.readline())["state"] != "held":
                        if time.monotonic() > deadline:
                            sys.exit(f"{command}: a waiter was passed over")


def namespaces(node: Node, count: int) -> None:
    with node.measure("create"):
        for at in range(count):
            node.call("POST", "/v1/namespaces", {"name": f"n{at}", "hosts": [f"n{at}.example"]})
    with node.measure("put into each"):
        for at in range(count):
            node.call("PUT", f"/v1/kv/k?ns=n{at}&ttl=1h", 1)
    node.run("namespace ls", "status", "snapshot save all.snap", "snapshot restore all.snap --data-dir back")
    with node.measure("delete"):
        for at in range(count):
            node.call("DELETE", f"/v1/namespaces/n{at}?confirm=n{at}")


def accounts(node: Node, count: int) -> None:
    bodies: dict[str, Callable[[str], object]] = {
        "role": lambda name: {"name": name, "rules": [{"actions": ["read"], "prefix": name}]},
        "user": lambda name: {"name": name, "roles": [name]},
        "token": lambda name: {"name": name, "user": name},
    }
    for kind, make_body in bodies.items():
        with node.measure(f"add {kind}s"):
            for at in range(count):
                node.call("POST", f"/v1/{kind}s", make_body(f"n{at}"))
        node.run(f"{kind} ls")


def services(node: Node, count: int) -> None:
    value = json.dumps({"address": "host:80", "meta": {"zone": "Hall 2"}})
    (node.folder / "web.json").write_text(json.dumps({f"services/web/{at}": value for at in range(count)}))
    (node.folder / "web.j2").write_text("{% for i in services.web %}{{ i.host }} {{ i.meta.zone | quote }}{% endfor %}")
    node.run("import web.json", "discover web", "discover web --template web.j2")


Scenario = Callable[[Node, int], None]
USUAL_SIZES: dict[Scenario, int] = {
    keys: 10_000,
    files: 10_000,
    history: 1000,
    leases: 1000,
    claims: 1000,
    waiters: 1000,
    namespaces: 1000,
    accounts: 1000,
    services: 1000,
}


def measure_scenario(binary: Path, scenario: Scenario, size: int) -> dict[str, float]:
    runs = []
    for _ in range(int(os.environ.get("RUNS", RUNS))):
        with start_node(binary) as node:
            scenario(node, size)
            runs.append(node.costs)
    return {name: min(run[name] for run in runs) for name in runs[0]}


def main() -> None:
    scenarios = {scenario.__name__: scenario for scenario in USUAL_SIZES}
    chosen = sys.argv[2:] or list(scenarios)
    if len(sys.argv) < 2 or not Path(sys.argv[1]).is_file() or not set(chosen) <= set(scenarios):
        sys.exit(f"{__doc__}RUNS in the environment sets the number of runs. Scenarios: {' '.join(scenarios)}")
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    binary, too_costly = Path(sys.argv[1]).resolve(), []
    for title in chosen:
        size = USUAL_SIZES[scenarios[title]]
        usual, large = (measure_scenario(binary, scenarios[title], count) for count in (size, 10 * size))
        print(f"\n{title:<52}{size:>12,}{10 * size:>12,}   ratio")
        for name, cost in usual.items():
            print(f"  {name:<50}{cost * 1e3:9.1f} ms{large[name] * 1e3:9.1f} ms{large[name] / cost:8.1f}", flush=True)
            if large[name] > RATIO_MAX * cost:
                too_costly.append(f"{title}: {name}")
    if too_costly:
        sys.exit(f"more than {RATIO_MAX} times the cost: {'; '.join(too_costly)}")


if __name__ == "__main__":
    main()
