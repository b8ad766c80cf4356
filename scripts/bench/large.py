#!/usr/bin/env python3
"""Measures one member with values of 8 KiB, as a Kubernetes cluster stores them. scripts/bench.sh calls it.

usage: scripts/bench/large.py etcd TENURE ETCD [ROUNDS]
       scripts/bench/large.py limited TENURE

etcd     loads 200,000 values, overwrites and reads 100,000, and restarts after a kill. Tenure and etcd take turns.
limited  loads 8 GiB into a member with 3 GiB of memory, writes during a snapshot, and lets a second member join.
         It needs root, to create cgroups below the current one.

Needs Linux. The data is kept below TMPDIR.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/system"))

from bench_server import Server, run_server

GIB = 1 << 30
VALUE_BYTES = 8192
KEYS = 200_000
LIMITED_KEYS = 8 * GIB // VALUE_BYTES
LIMITED_MEMORY_BYTES = 3 * GIB
STEADY_RATE = 500


def run_load(tenure: str, server: Server, keys: int, arguments: str) -> Any:
    """Runs `tenure bench` over gRPC, and returns its report."""
    common = f"--grpc --key-space={keys} --seed=1"
    if arguments.startswith("put"):
        common += f" --random-values --value-size={VALUE_BYTES}"
    options = ["--in-place", *arguments.split(), *common.split()]
    command = [tenure, f"--endpoints={server.client}", "-ojson", "bench", *options]
    report = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    if report["error_count"]:
        sys.exit(f"bench: requests to {server.name} failed: {report['errors']}")
    return report


def measure_store(tenure: str, server: Server, keys: int) -> dict[str, float]:
    """Runs all phases, and returns the figures by the names of their rows."""
    phases = {
        "loading": f"put --keys=sequential --count={keys}",
        "the overwrites": f"put --count={keys // 2}",
        "the gets": f"get --no-fill --count={keys // 2}",
    }
    figures = {}
    server.start_and_wait()
    before = server.wait_until_quiet()
    for phase, arguments in phases.items():
        run_load(tenure, server, keys, arguments)
        after = server.wait_until_quiet()
        if arguments.startswith("put"):
            figures[f"written for {phase}, GiB"] = (after.written_bytes - before.written_bytes) / GIB
        figures[f"CPU for {phase}, s"] = after.cpu_seconds - before.cpu_seconds
        before = after
    figures["on disk afterwards, GiB"] = server.measure_disk_bytes() / GIB
    figures["memory afterwards, GiB"] = server.read_proc_field("status", "VmRSS") * 1024 / GIB
    server.kill()
    figures["restart after a kill, s"] = server.start_and_wait()
    return figures


def compare_with_etcd(tenure: str, etcd: str, rounds: str = "1") -> None:
    def measure(name: str, binary: str, keys: int) -> dict[str, float]:
        print(f"bench: {keys} values in {name}", file=sys.stderr)
        with (
            tempfile.TemporaryDirectory() as work,
            run_server(Server(binary, Path(work, name), name == "etcd")) as server,
        ):
            return measure_store(tenure, server, keys)

    runs: dict[str, list[dict[str, float]]] = {"tenure": [], "etcd": []}
    for _ in range(int(rounds)):
        for name, binary in (("tenure", tenure), ("etcd", etcd)):
            tenth = measure(name, binary, KEYS // 10)["restart after a kill, s"]
            runs[name].append(measure(name, binary, KEYS) | {"the same with a tenth of the data, s": tenth})
    print(f"\n| One member, {KEYS:,} values of 8 KiB, gRPC | Tenure | etcd | Tenure÷etcd, median |")
    print("|---|---:|---:|---:|")
    for row in runs["tenure"][0]:
        ours, theirs = ([run[row] for run in runs[name]] for name in ("tenure", "etcd"))
        ratio = statistics.median(our / their for our, their in zip(ours, theirs))
        cells = [", ".join(f"{value:.2f}" for value in values) for values in (ours, theirs)]
        print(f"| {row} | {cells[0]} | {cells[1]} | {ratio:.2f} |")


@contextmanager
def limit_memory(server: Server) -> Iterator[Server]:
    """Runs the server in a new cgroup, whose limit includes its share of the page cache."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    parent, file = (f"memory{groups['memory']}", "memory.limit_in_bytes") if "memory" in groups else ("", "memory.max")
    server.cgroup = Path("/sys/fs/cgroup", parent, f"tenure-bench-{os.getpid()}-{server.name}")
    server.cgroup.mkdir()
    try:
        (server.cgroup / file).write_text(str(LIMITED_MEMORY_BYTES))
        with run_server(server):
            yield server
    finally:
        server.cgroup.rmdir()


def measure_limited(tenure: str) -> None:
    def show(row: str, figure: str) -> None:
        print(f"| {row} | {figure} |", flush=True)

    def measure_p99_ms(server: Server, seconds: int) -> float:
        steady = f"put --rate={STEADY_RATE} --warm-up=0s --duration={seconds}s"
        return float(run_load(tenure, server, LIMITED_KEYS, steady)["latency_us"]["p99"]) / 1000

    print("| One member, 8 GiB in values of 8 KiB, 3 GiB of memory | |\n|---|---:|")
    with tempfile.TemporaryDirectory() as work, limit_memory(Server(tenure, Path(work, "n1"))) as first:
        first.start_and_wait()
        report = run_load(tenure, first, LIMITED_KEYS, f"put --keys=sequential --count={LIMITED_KEYS}")
        show("loading", f"{report['seconds']:.0f} s, {first.wait_until_quiet().written_bytes / GIB:.1f} GiB written")
        show("on disk", f"{first.measure_disk_bytes() / GIB:.1f} GiB")
        # A run of two seconds holds a whole snapshot or most of one. Go on until there have been three.
        calm: list[float] = []
        during: list[float] = []
        while len(during) < 3:
            snapshots, p99_ms = first.count_snapshots(), measure_p99_ms(first, 2)
            (during if first.count_snapshots() > snapshots else calm).append(p99_ms)
        show(
            f"p99 of {STEADY_RATE} puts a second, median of {len(calm)} runs of 2 s",
            f"{statistics.median(calm):.1f} ms",
        )
        show("the same in three runs with a snapshot", ", ".join(f"{p99_ms:.1f}" for p99_ms in during) + " ms")
        show("peak memory", f"{first.read_proc_field('status', 'VmHWM') * 1024 / GIB:.1f} GiB")
        first.kill()
        show("restart after a kill", f"{first.start_and_wait():.0f} s")
        with limit_memory(Server(tenure, Path(work, "n2"))) as second:
            second.flags.append(f"--join=http://{first.peer}")
            show("until a new member serves", f"{second.start_and_wait():.0f} s")


def main() -> None:
    match sys.argv[1:]:
        case ["etcd", tenure, etcd, *rounds] if len(rounds) <= 1:
            compare_with_etcd(tenure, etcd, *rounds)
        case ["limited", tenure]:
            measure_limited(tenure)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
