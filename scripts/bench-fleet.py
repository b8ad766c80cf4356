#!/usr/bin/env python3
"""Measures three members under a fleet of quiet instances, and prints a Markdown table.

Each instance has its own client. It registers with a TTL of 15 s, and follows its configuration and a service of 20.
Over REST the client is our Rust library, and over gRPC etcd's Go client. "-tls" adds TLS and a login with a password.
The script measures the idle fleet, changes the configuration, and then kills the leader and changes it again. The
other members do not have the password of the leader's clients in their caches then.

It fails if a watch ends, if a change does not reach all instances, or if a lease is lost. etcd's client gives
a lease up after a TTL without an answer. Those are counted apart, and allowed with --throttle. With --former, the
script also fails if the recovery from the kill takes more than 1.25 times as long as with that binary, plus 1 s.

With --throttle, each member runs for only a tenth of the time, from the kill on, and a fifth of the instances die with
the leader. The recovery then counts from the end of the throttling. The dead leases must end within two TTLs of it.

Needs Linux, Go, an optimised binary, and a limit of 2.6 open files for each instance (`ulimit -Hn`).
"""

# A driver is called with ENDPOINTS FIRST END [CA USER PASSWORD], starts the instances FIRST..END, and prints "ready".
# It answers each line that names a value of `app/version` with the JSON list of the times at which its instances got it.
# It answers "losses" with a JSON object: the number of `ended_watches`, and the numbers of the instances that
# `gave_up`. The users are USER0 to USER2.

import argparse
import base64
import json
import math
import os
import resource
import signal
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
COLUMNS = ["Instances", "Memory", "Idle cores", "Change reaches all", "After a kill", "Memory then"]
LOSS_COLUMNS = ["Watches ended", "Clients gave up", "Other leases lost"]
THROTTLE_COLUMNS = ["Cores each", "Dead ones gone"]
# Each driver gets its own port on every member. Otherwise it would run out of open files and local ports.
DRIVERS = 5
TTL_S = 15
IDLE_S = 15
CHANGES = 3
CHANGE_TIMEOUT_S = 90
RECOVERY_RATIO_MAX = 1.25
# Election timeouts and the clients' retries are random.
RECOVERY_NOISE_S = 1.0
PASSWORD_CACHE_S = 60
THROTTLE_PERIOD_S = 0.1
THROTTLE_SHARE = 0.1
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
            environment = os.environ | {"TENURE_ENDPOINTS": str(self.members[0].client)}
            subprocess.run([tenure, *arguments.split()], cwd=home, env=environment, check=True, capture_output=True)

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
            for number in range(len(self.members)):
                run_tenure(f"user add app{number}:{PASSWORD} --role app")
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

    def list_leases(self) -> dict[int, str]:
        """Returns each instance's lease, by the instance's number."""
        listed = self.call("kv/range", key=encode("services/"), range_end=encode("services0"))
        return {int(base64.b64decode(one["key"]).split(b"/")[-1]): one["lease"] for one in listed.get("kvs", [])}

    def kill_leader(self) -> None:
        while (status := self.call("maintenance/status")).get("leader") != status["header"]["member_id"]:
            self.members.append(self.members.pop(0))
        self.members.pop(0).kill()

    def throttle(self, seconds: float) -> float:
        """Returns the cores that a member has used meanwhile, on average."""
        cpu_before, began = self.read_cpu_seconds(), time.monotonic()
        while time.monotonic() < began + seconds:
            for sent, share in (signal.SIGSTOP, 1 - THROTTLE_SHARE), (signal.SIGCONT, THROTTLE_SHARE):
                for member in self.members:
                    os.kill(member.pid, sent)
                time.sleep(THROTTLE_PERIOD_S * share)
        return (self.read_cpu_seconds() - cpu_before) / seconds / len(self.members)

    def wait_until_gone(self, numbers: range) -> None:
        deadline = time.monotonic() + CHANGE_TIMEOUT_S
        while any(number in numbers for number in self.list_leases()) and time.monotonic() < deadline:
            time.sleep(1)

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

    def ask(self, question: object) -> list[Any]:
        for driver in self.drivers:
            print(question, file=driver.stdin, flush=True)
        return [json.loads(line) for line in self.read_lines()]

    def freeze_last_driver(self) -> range:
        """Its instances fall silent, as if their hosts had died. Returns their numbers."""
        self.drivers.pop().send_signal(signal.SIGSTOP)
        frozen = range(self.size * len(self.drivers) // DRIVERS, self.size)
        self.size = frozen.start
        return frozen

    def measure_change(self, version: int) -> float:
        """Returns the seconds until the last instance has it, or infinity."""
        began = time.time()
        self.cluster.set_version(version)
        while time.time() - began < CHANGE_TIMEOUT_S:
            time.sleep(1)
            times: list[int] = [at for answer in self.ask(version) for at in answer]
            if len(times) >= self.size:
                return max(times) / 1e6 - began
        return math.inf


def build_driver(kind: str) -> Path:
    if kind.startswith("rest"):
        options = "--quiet --locked --release --package tenure-fleet --example fleet-driver"
        subprocess.run(["cargo", "build", *options.split()], cwd=ROOT, check=True)
        return TARGET / "release/examples/fleet-driver"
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
        cold_at = time.monotonic() + PASSWORD_CACHE_S + 1
        time.sleep(TTL_S / 3)
        print_cell(cluster.format_largest_memory("VmRSS"))
        cpu_before = cluster.read_cpu_seconds()
        time.sleep(IDLE_S)
        print_cell(f"{(cluster.read_cpu_seconds() - cpu_before) / IDLE_S:.2f}")
        delays = [fleet.measure_change(version) for version in range(1, CHANGES + 1)]
        print_cell(f"{median(delays):.2f} s")

        # etcd's client uses all members, but logs in only when it opens a stream. Ours sends its password with every
        # request, so waiting would not help. Its driver gives the clients of each member a user of their own.
        if kind == "grpc-tls":
            time.sleep(max(0, cold_at - time.monotonic()))
        dead = fleet.freeze_last_driver() if asked.throttle else range(0)
        cluster.kill_leader()
        cores = cluster.throttle(asked.throttle) if asked.throttle else None
        delays.append(fleet.measure_change(CHANGES + 1))
        print_cell(f"{delays[-1]:.1f} s")
        recovered = time.monotonic()
        cluster.wait_until_gone(dead)
        gone_s = time.monotonic() - recovered if dead else 0
        # The new leader gives each lease its whole TTL, and more while renewals are delayed.
        time.sleep(TTL_S * 5 / 3)
        print_cell(cluster.format_largest_memory("VmHWM"))
        losses, kept = fleet.ask("losses"), cluster.list_leases()
        ended = sum(loss["ended_watches"] for loss in losses)
        gave_up = {number for loss in losses for number in loss["gave_up"]}
        lost = sum(kept.get(number) != leases.get(number, "") for number in set(range(fleet.size)) - gave_up)
        for cell in [ended, len(gave_up), lost, *([] if cores is None else [f"{cores:.2f}", f"{gone_s:.0f} s"])]:
            print_cell(str(cell))
        print("|", flush=True)
    lost += 0 if asked.throttle else len(gave_up)
    return Row(ended == lost == 0 and max(delays) < math.inf and gone_s <= 2 * TTL_S, delays[-1])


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
        problems.append(f"{size:,} {kind}: a lease was lost or kept too long, a watch ended, or a change got lost")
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
    parser.add_argument("--throttle", type=float, metavar="SECONDS", help="how long to throttle the members")
    asked = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    columns = COLUMNS + LOSS_COLUMNS + (THROTTLE_COLUMNS if asked.throttle else [])
    print(f"| {' | '.join(columns)} |\n|---|{'---:|' * (len(columns) - 1)}")
    problems = [one for kind in asked.kinds for size in asked.instances for one in check_fleet(asked, kind, size)]
    for problem in problems:
        print(f"FAILED {problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
