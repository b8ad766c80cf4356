#!/usr/bin/env python3
"""Measures what several worker threads cost three members, over gRPC. The clusters take turns, and medians count.

usage: scripts/bench/workers.py TENURE [ETCD]

It compares 1, 4 and 32 workers, and etcd. With more workers than cores, this shows the cost of waking and sharing,
and not the gain. Needs Linux and an optimised binary.
"""

import json
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path
from statistics import median

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/system"))

from bench_server import Server, read_cpu_seconds, run_server
from launcher import WORKERS_VARIABLE, form_cluster

ROUNDS, IDLE_SECONDS = 5, 10
LOADS = {
    "put, 64 clients": "put --count=10000",
    "put, 1 client": "put --clients=1 --count=1000",
    "get, 64 clients": "get --key-space=1000 --count=30000",
}


def start_cluster(stack: ExitStack, binary: str, variables: dict[str, str], is_etcd: bool = False) -> list[Server]:
    work = stack.enter_context(tempfile.TemporaryDirectory())
    members = [stack.enter_context(run_server(Server(binary, Path(work, name), is_etcd))) for name in "abc"]
    form_cluster(members)
    for member in members:
        member.variables = variables
        member.start()
    for member in members:
        member.wait_until_ready()
    # A single client uses the first endpoint, which should be the leader in every cluster.
    return sorted(members, key=lambda member: "\netcd_server_is_leader 1" not in member.fetch("/metrics"))


def sum_cpu_us(members: list[Server]) -> float:
    return sum(read_cpu_seconds(member.pid) for member in members) * 1e6


def measure_load(tenure: str, members: list[Server], load: str) -> float:
    """Returns the CPU time for each operation, in microseconds."""
    endpoints = ",".join(str(member.client) for member in members)
    command = [tenure, f"--endpoints={endpoints}", "-ojson", "bench", "--in-place", *load.split(), "--grpc", "--seed=1"]
    report = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    if report["error_count"]:
        sys.exit(f"bench: requests failed: {report['errors']}")
    return float(report["server"]["cpu_us_per_op"])


def compare_clusters(tenure: str, clusters: dict[str, list[Server]]) -> None:
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for _ in range(ROUNDS):
        for row, load in LOADS.items():
            for name, members in clusters.items():
                rows[row][name].append(measure_load(tenure, members, load))
    time.sleep(IDLE_SECONDS / 2)
    before = {name: sum_cpu_us(members) for name, members in clusters.items()}
    time.sleep(IDLE_SECONDS)
    for name, members in clusters.items():
        rows["an idle second"][name].append((sum_cpu_us(members) - before[name]) / IDLE_SECONDS)

    print(f"| CPU in µs, and ÷ the first column's | {' | '.join(clusters)} |\n|---|{'---:|' * len(clusters)}")
    for row, columns in rows.items():
        firsts = next(iter(columns.values()))
        ratios = [median(one / first for one, first in zip(costs, firsts)) for costs in columns.values()]
        cells = [f"{median(costs):,.0f} ({ratio:.2f})" for costs, ratio in zip(columns.values(), ratios)]
        print(f"| {row} | {' | '.join(cells)} |")


def main() -> None:
    if len(sys.argv) not in (2, 3) or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    tenure = sys.argv[1]
    with ExitStack() as stack:
        clusters = {count: start_cluster(stack, tenure, {WORKERS_VARIABLE: count}) for count in ("1", "4", "32")}
        if len(sys.argv) == 3:
            clusters["etcd"] = start_cluster(stack, sys.argv[2], {}, is_etcd=True)
        compare_clusters(tenure, clusters)


if __name__ == "__main__":
    main()
