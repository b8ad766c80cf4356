#!/usr/bin/env python3
"""Measures three members under a fleet of quiet instances, and prints a Markdown table.

Each instance has its own client. It registers with a TTL of 15 s, and follows its configuration and a service of 20.
Over REST the client is our Rust library, and over gRPC etcd's Go client. "-tls" adds TLS and a login with a password.
The script measures the idle fleet, changes the configuration, and then kills the leader and changes it again.
It fails if Tenure loses a lease, or if a change does not reach all instances. With --former, it also fails if the
recovery from the kill takes more than 1.25 times as long as with that binary, plus 1 s.

Needs Linux, Go, an optimised binary, and a limit of 2.6 open files for each instance (`ulimit -Hn`).
"""

# A driver is called with ENDPOINTS FIRST END [CA USER PASSWORD], starts the instances FIRST..END, and prints "ready".
# It answers each line that names a value of `app/version` with the JSON list of the times at which its instances got it.

import argparse
import base64
import json
import math
import os
import resource
import subprocess
import sys
import tempfile
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/system"))

from bench_server import Server, run_server
from launcher import HTTP, ROOT, TARGET, Port, form_cluster

KINDS = ["rest", "rest-tls", "grpc", "grpc-tls", "etcd"]
COLUMNS = ["Instances", "Memory", "Idle cores", "Change reaches all", "After a kill", "Memory then", "Leases lost"]
# Each driver gets its own port on every member. Otherwise it would run out of open files and local ports.
DRIVERS = 5
TTL_S = 15
IDLE_S = 15
CHANGES = 3
CHANGE_TIMEOUT_S = 90
RECOVERY_RATIO_MAX = 1.25
# Election timeouts and the clients' retries are random.
RECOVERY_NOISE_S = 1.0
PASSWORD = "only-for-this-benchmark"


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Cluster:
    def __init__(self, stack: ExitStack, asked: argparse.Namespace, tenure: str, kind: str) -> None:
        home, is_etcd = Path(stack.enter_context(tempfile.TemporaryDirectory())), kind == "etcd"
        binary, ca = asked.etcd if is_etcd else tenure, home / "tls/ca.crt"
        self.members = [stack.enter_context(run_server(Server(binary, home / name, is_etcd))) for name in "abc"]
        self.ports = [[Port() for _ in self.members] for _ in range(DRIVERS)]
        self.ca = str(ca) if kind.endswith("-tls") else ""
        self.headers: dict[str, str] = {}

        def run_tenure(arguments: str) -> None:
            command = [tenure, f"--endpoints={self.members[0].client}", *arguments.split()]
            subprocess.run(command, cwd=home, check=True, capture_output=True)

        if self.ca:
            run_tenure("cert init")
            run_tenure("cert issue --server n --san 127.0.0.1")
        form_cluster(self.members)
        for member, ports in zip(self.members, zip(*self.ports)):
            if is_etcd:
                member.options["listen-client-urls"] = ",".join(f"http://{port}" for port in (member.client, *ports))
            else:
                member.options["listen-client"] = ",".join(map(str, (member.client, *ports)))
                member.options["memory-limit"] = asked.memory_limit
            if self.ca:
                member.flags = [f"--tls-cert={home}/tls/n.crt", f"--tls-key={home}/tls/n.key", "--tls-mode=allow"]
        with ThreadPoolExecutor(len(self.members)) as threads:
            list(threads.map(Server.start_and_wait, self.members))
        if self.ca:
            run_tenure("role add app --read app/ --read services/ --write services/")
            run_tenure(f"user add app:{PASSWORD} --role app")
            run_tenure(f"auth enable --user root:{PASSWORD}")
            self.headers["Authorization"] = self.call("auth/authenticate", name="root", password=PASSWORD)["token"]

    def call(self, method: str, **fields: object) -> Any:
        """Calls etcd's JSON gateway on the first member, until it answers."""
        url, deadline = f"http://{self.members[0].client}/v3/{method}", time.monotonic() + CHANGE_TIMEOUT_S
        while True:
            try:
                with HTTP.open(
                    urllib.request.Request(url, json.dumps(fields).encode(), self.headers), timeout=5
                ) as got:
                    return json.load(got)
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)

    def set_version(self, version: int) -> None:
        """Writes it only once, even if the call is repeated."""
        key = encode("app/version")
        put = {"request_put": {"key": key, "value": encode(str(version))}}
        self.call("kv/txn", compare=[{"key": key, "target": "VERSION", "version": version}], success=[put])

    def list_leases(self) -> set[str]:
        listed = self.call("kv/range", key=encode("services/"), range_end=encode("services0"))
        return {entry["lease"] for entry in listed.get("kvs", [])}

    def kill_leader(self) -> None:
        while (status := self.call("maintenance/status")).get("leader") != status["header"]["member_id"]:
            self.members.append(self.members.pop(0))
        self.members.pop(0).kill()

    def read_cpu_seconds(self) -> float:
        return sum(member.read_usage().cpu_seconds for member in self.members)

    def format_largest_memory(self, field: str) -> str:
        return f"{max(member.read_proc_field('status', field) for member in self.members) >> 10:,} MiB"


class Fleet:
    def __init__(self, stack: ExitStack, cluster: Cluster, program: Path, size: int) -> None:
        self.cluster, self.size = cluster, size
        self.drivers: list[subprocess.Popen[str]] = []
        for number, ports in enumerate(cluster.ports):
            endpoints = ",".join(f"{'https' if cluster.ca else 'http'}://{port}" for port in ports)
            share = [str(size * bound // DRIVERS) for bound in (number, number + 1)]
            command = [str(program), endpoints, *share, *([cluster.ca, "app", PASSWORD] if cluster.ca else [])]
            self.drivers.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            stack.callback(stack.enter_context(self.drivers[-1]).kill)
        self.read_lines()

    def read_lines(self) -> list[str]:
        lines = [driver.stdout.readline() for driver in self.drivers if driver.stdout]
        if not all(lines):
            sys.exit("bench: a driver has ended")
        return lines

    def measure_change(self, version: int) -> float:
        """Returns the seconds until the last instance has it, or infinity."""
        began = time.time()
        self.cluster.set_version(version)
        while time.time() - began < CHANGE_TIMEOUT_S:
            time.sleep(1)
            for driver in self.drivers:
                print(version, file=driver.stdin, flush=True)
            times: list[int] = [at for line in self.read_lines() for at in json.loads(line)]
            if len(times) >= self.size:
                return max(times) / 1e6 - began
        return math.inf


def build_driver(kind: str) -> Path:
    if kind.startswith("rest"):
        options = "--quiet --locked --release --package tenure-fleet"
        subprocess.run(["cargo", "build", *options.split()], cwd=ROOT, check=True)
        return TARGET / "release/fleet-driver"
    command = ["go", "build", "-buildvcs=false", "-o", str(TARGET / "go-fleet-driver"), "./fleet"]
    subprocess.run(command, cwd=ROOT / "tests/interop/programs/go", check=True)
    return TARGET / "go-fleet-driver"


@dataclass
class Row:
    is_unharmed: bool
    # The time from the kill of the leader until all instances have the next change.
    recovery_s: float


def print_row(asked: argparse.Namespace, tenure: str, kind: str, size: int) -> Row:
    """Prints each cell as soon as it is known."""

    def print_cell(text: str) -> None:
        print(f"| {text} ", end="", flush=True)

    program = build_driver(kind)
    with ExitStack() as stack:
        print_cell(f"{size:,} {kind}{'' if tenure == asked.tenure else ', former'}")
        cluster = Cluster(stack, asked, tenure, kind)
        cluster.set_version(0)
        fleet, leases = Fleet(stack, cluster, program, size), cluster.list_leases()
        time.sleep(TTL_S / 3)
        print_cell(cluster.format_largest_memory("VmRSS"))
        cpu_before = cluster.read_cpu_seconds()
        time.sleep(IDLE_S)
        print_cell(f"{(cluster.read_cpu_seconds() - cpu_before) / IDLE_S:.2f}")
        delays = [fleet.measure_change(version) for version in range(1, CHANGES + 1)]
        print_cell(f"{median(delays):.2f} s")

        cluster.kill_leader()
        # The new leader gives each lease its whole TTL.
        expired_at = time.monotonic() + TTL_S * 5 / 3
        delays.append(fleet.measure_change(CHANGES + 1))
        print_cell(f"{delays[-1]:.1f} s")
        time.sleep(max(0, expired_at - time.monotonic()))
        print_cell(cluster.format_largest_memory("VmHWM"))
        lost = size - len(leases & cluster.list_leases())
        print(f"| {lost} |", flush=True)
    return Row(lost == 0 and max(delays) < math.inf, delays[-1])


def check_fleet(asked: argparse.Namespace, kind: str, size: int) -> list[str]:
    """Prints its rows, and returns what is wrong."""
    rows = [print_row(asked, asked.tenure, kind, size)]
    if kind == "etcd":
        return []
    problems = []
    if asked.former:
        former = [print_row(asked, asked.former, kind, size)]
        # One kill can be unlucky, so a slow recovery is measured three times.
        if is_slower(rows, former):
            for _ in range(2):
                rows.append(print_row(asked, asked.tenure, kind, size))
                former.append(print_row(asked, asked.former, kind, size))
        if is_slower(rows, former):
            problems.append(f"{size:,} {kind}: the fleet recovers more slowly than with the former binary")
    if not all(row.is_unharmed for row in rows):
        problems.append(f"{size:,} {kind}: a lease was lost, or a change did not reach all instances")
    return problems


def is_slower(rows: list[Row], former: list[Row]) -> bool:
    now, before = (median(row.recovery_s for row in side) for side in (rows, former))
    return now > before * RECOVERY_RATIO_MAX + RECOVERY_NOISE_S


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tenure", type=os.path.abspath, help="the program `tenure`")
    parser.add_argument("--former", type=os.path.abspath, help="an earlier binary, to compare the recovery with")
    parser.add_argument("--etcd", default="etcd", help="the program for the kind `etcd`, which runs `grpc` against it")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS[:-1])
    parser.add_argument("--instances", nargs="+", type=int, default=[1000, 10_000], metavar="COUNT")
    parser.add_argument("--memory-limit", default="1GiB", metavar="BYTES", help="for each member of Tenure")
    asked = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print(f"| {' | '.join(COLUMNS)} |\n|---|{'---:|' * (len(COLUMNS) - 1)}")
    problems = [one for kind in asked.kinds for size in asked.instances for one in check_fleet(asked, kind, size)]
    for problem in problems:
        print(f"FAILED {problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
