#!/usr/bin/env python3
"""Counts what one request costs a member, in units that do not depend on the machine's speed.

For a put, a get, a compare-and-swap and a watch event, over REST and gRPC, it counts instructions, allocations, copied
bytes, system calls and context switches. With two binaries, it also prints the ratios of the second to the first.

One client sends one request at a time, so every batch has the same size. Each workload runs once briefly and once for
longer. The difference leaves out what connecting costs, and what an idle member does in that time is subtracted. That
is done five times, and the median counts. For instructions it is taken for each function of each member, which leaves out
their periodic work, even if some of that falls into every round.

Needs Linux, valgrind, strace and optimised binaries. Allocations are counted only in a binary with symbols, and copied
bytes only in one that is linked dynamically. System calls and context switches depend on timing, and need a quiet machine.
"""

import argparse
import ctypes
import json
import math
import os
import platform
import re
import shutil
import struct
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/system"))

from launcher import WORKERS_VARIABLE, Member, form_cluster

INSTRUCTIONS, ALLOCATIONS, COPIED, SYSTEM_CALLS, SWITCHES = UNITS = (
    "instructions",
    "allocations",
    "bytes copied",
    "system calls",
    "context switches",
)
# A member does background work every second, and samples its metrics every five seconds. Each measurement lasts a
# multiple of this period, so that the same background work is in every period and can be subtracted.
PERIOD_S = 5
ROUNDS = 5
# Slow timers keep the heartbeats few, and let no election start although valgrind slows the members down.
TIMERS = ["--heartbeat", "1s", "--election-timeout", "5s..6s"]
CALLGRIND = ["valgrind", "--tool=callgrind", "--compress-strings=no"]
DHAT = ["valgrind", "--tool=dhat", "--mode=copy", "--num-callers=1", "--dhat-out-file=/dev/null"]
# Under valgrind, reading the clock becomes a system call, so those are counted without it.
STRACE = ["strace", "--daemonize", "--follow-forks", "--quiet=all", "--signal=none", "--output=trace"]
# Rust reaches mimalloc through these functions.
ALLOCATING_CALL = re.compile(r"^cfn=mi_(?:malloc|zalloc|realloc)_aligned\ncalls=(\d+)", re.MULTILINE)
# A member hashes a snapshot when it writes or scrubs it. On three members that happens too often for the median to
# remove it, so the hash function is not counted. None of the workloads calls it.
SNAPSHOT_HASH = re.compile(r"ring_core_\w+_sha256_block")
CALL_LINES = re.compile(r"^calls=.*\n.*", re.MULTILINE)
COST_LINE = re.compile(r"^[\d+*-]\S* (\d+)", re.MULTILINE)

Costs = dict[str, float]
# Totals by unit and source. The source is "MEMBER FUNCTION" for instructions, and empty for the other units.
Counts = Counter[tuple[str, str]]


@dataclass(frozen=True)
class Workload:
    """The arguments of `tenure bench`: those of both runs, and those that make a run short or long."""

    name: str
    arguments: str
    short: str
    long: str


KEYS = "--keys sequential --key-space 100"
WORKLOADS = [
    Workload("put REST", f"put -c 1 {KEYS}", "-n 100", "-n 900"),
    Workload("put gRPC", f"put --grpc -c 1 --clients 1 {KEYS}", "-n 100", "-n 900"),
    # Unlike those above, these writes are too far apart for one to carry the commit of the one before at once.
    Workload("spaced put gRPC", f"put --grpc -c 1 --clients 1 --rate 25 {KEYS}", "-n 10", "-n 100"),
    Workload("get REST", f"get --no-fill -c 1 {KEYS}", "-n 100", "-n 2100"),
    Workload("get gRPC", f"get --no-fill --grpc -c 1 --clients 1 {KEYS}", "-n 100", "-n 2100"),
    Workload("cas REST", "cas -c 1", "-d 1s", "-d 7s"),
    Workload("cas gRPC", "cas --grpc -c 1", "-d 1s", "-d 7s"),
    # An event includes its share of the put, which is a fiftieth. At a higher rate, a member under valgrind falls
    # behind and sends several events at once, which is cheaper.
    Workload("event REST", "watch --streams 50 --rate 10", "-d 300ms", "-d 6s"),
    Workload("event gRPC", "watch --grpc --streams 5 --watches-per-stream 10 --rate 10", "-d 300ms", "-d 6s"),
]


def hide_real_auxiliary_vector() -> None:
    """Makes prctl(PR_GET_AUXV) fail in this process and its children, so that rustix reads /proc/self/auxv instead.

    valgrind emulates only that file. The real vector names a vDSO that valgrind has unmapped, and a member would crash.
    """
    prctl = {"x86_64": 157, "aarch64": 167}[platform.machine()]
    load, jump_if_equal, finish = 0x20, 0x15, 0x06
    get_auxv, fail_with_einval, allow = 0x41555856, 0x00050016, 0x7FFF0000
    steps = [
        (load, 0, 0, 0),  # The number of the system call.
        (jump_if_equal, 0, 3, prctl),
        (load, 0, 0, 16),  # Its first argument.
        (jump_if_equal, 0, 1, get_auxv),
        (finish, 0, 0, fail_with_einval),
        (finish, 0, 0, allow),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    set_no_new_privileges, set_seccomp, mode_filter = 38, 22, 2
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(set_no_new_privileges, 1, 0, 0, 0) or libc.prctl(set_seccomp, mode_filter, program, 0, 0):
        raise OSError(ctypes.get_errno(), "cannot install a seccomp filter")


@dataclass(frozen=True)
class Setup:
    """What to measure. All binaries get their requests from the same client."""

    binary: Path
    client: Path
    members: int
    first_core: int


class Cluster:
    """Fresh members, each in a folder of its own. Requests go to the leader."""

    def __init__(self, setup: Setup, root: Path, tool: list[str]) -> None:
        self.client = setup.client
        self.folders = [root / f"n{number}" for number in range(setup.members)]
        self.members = [Member(setup.binary, folder, folder.name) for folder in self.folders]
        form_cluster(self.members)
        cores = sorted(os.sched_getaffinity(0))
        self.processes: list[subprocess.Popen[bytes]] = []
        for number, (folder, member) in enumerate(zip(self.folders, self.members)):
            folder.mkdir()
            member.flags = TIMERS
            # Each member has one core and one worker thread, whatever the machine.
            member.variables = {WORKERS_VARIABLE: "1"}
            self.processes.append(
                member.start(
                    wrapper=["taskset", "--cpu-list", str(cores[(setup.first_core + number) % len(cores)]), *tool]
                )
            )
        self.leader = ""
        # The sum of callgrind's dumps. It starts again at zero after each.
        self.dumped: Counts = Counter()

    def wait_for_leader(self) -> None:
        for member in self.members:
            member.wait_until_ready()
        self.leader = next(str(one.client) for one in self.members if json.loads(one.fetch("/v1/status"))["is_leader"])

    def read_logs(self) -> str:
        return "".join(member.read_log() for member in self.members)

    def run(self, workload: Workload, length: str) -> int:
        """Runs a workload, and returns the number of operations or events."""
        command = [str(self.client), "--endpoints", self.leader, "--output", "json", "bench", "--in-place"]
        done = subprocess.run(
            [*command, *workload.arguments.split(), *length.split()], capture_output=True, check=False
        )
        report = json.loads(done.stdout) if done.returncode == 0 else {}
        count = report.get("delivered", report.get("operations"))
        # A short run may end while valgrind still translates its first request.
        if count is None or (count == 0 and length == workload.long) or report.get("errors"):
            sys.exit(f"{workload.name} failed: {done.stdout.decode()}{done.stderr.decode()}")
        return int(count)

    def stop(self) -> None:
        """Shuts the members down, which lets valgrind print its totals."""
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            process.wait()

    def read_callgrind(self) -> Counts:
        for process, folder in zip(self.processes, self.folders):
            subprocess.run(["vgdb", f"--pid={process.pid}", "dump"], check=True, capture_output=True)
            for dump in folder.glob("callgrind.out.*.*"):
                text = dump.read_text(errors="replace")
                dump.unlink()
                for function, instructions in parse_own_costs(text):
                    if not SNAPSHOT_HASH.match(function):
                        self.dumped[INSTRUCTIONS, f"{folder.name} {function}"] += instructions
                self.dumped[ALLOCATIONS, ""] += sum(map(int, ALLOCATING_CALL.findall(text)))
        return self.dumped.copy()

    def read_system_calls(self) -> Counts:
        # A call that another thread interrupts takes two lines.
        traces = [(folder / "trace").read_bytes() for folder in self.folders]
        return Counter({(SYSTEM_CALLS, ""): sum(trace.count(b"\n") - trace.count(b" resumed>") for trace in traces)})

    def read_context_switches(self) -> Counts:
        total = 0
        for process in self.processes:
            for status in Path(f"/proc/{process.pid}/task").glob("*/status"):
                # A thread may end meanwhile.
                with suppress(OSError):
                    total += sum(map(int, re.findall(r"ctxt_switches:\s+(\d+)", status.read_text())))
        return Counter({(SWITCHES, ""): total})


def parse_own_costs(dump: str) -> Iterator[tuple[str, int]]:
    """Yields each function of a dump of callgrind with its instructions, without those of the functions it calls."""
    for block in dump.split("\nfn=")[1:]:
        function, _, lines = block.partition("\n")
        yield function, sum(map(int, COST_LINE.findall(CALL_LINES.sub("", lines))))


@contextmanager
def start_cluster(setup: Setup, tool: list[str]) -> Iterator[Cluster]:
    """Starts the members under a tool, and writes the keys that the gets read."""
    with tempfile.TemporaryDirectory() as root:
        cluster = Cluster(setup, Path(root), tool)
        try:
            cluster.wait_for_leader()
            cluster.run(WORKLOADS[0], WORKLOADS[0].short)
            yield cluster
        finally:
            for process in cluster.processes:
                process.kill()
                process.wait()


@dataclass(frozen=True)
class Sample:
    """What was counted during one run."""

    counts: Counts
    operations: int
    seconds: int


def measure(cluster: Cluster, workloads: list[Workload], read: Callable[[], Counts]) -> dict[str, Costs]:
    """Returns each workload's costs for one operation. `read` returns the totals so far."""

    def take_samples(works: Sequence[Callable[[], int]]) -> list[Sample]:
        samples = []
        begun, before = time.monotonic(), read()
        for work in works:
            operations = work()
            seconds = math.ceil((time.monotonic() - begun) / PERIOD_S) * PERIOD_S
            begun += seconds
            time.sleep(max(0, begun - time.monotonic()))
            after = read()
            samples.append(Sample(after - before, operations, seconds))
            before = after
        return samples

    def wait_idle() -> int:
        # `take_samples` rounds this up to one period.
        time.sleep(PERIOD_S / 2)
        return 0

    # valgrind translates code when it first runs, and the member sets some things up on first use.
    for workload in workloads:
        cluster.run(workload, workload.short)
    idle = take_samples([wait_idle] * ROUNDS)

    def compute_cost(counted: tuple[str, str], shorts: list[Sample], longs: list[Sample]) -> float:
        idle_rate = median(window.counts[counted] / window.seconds for window in idle)
        base = median(short.counts[counted] - idle_rate * short.seconds for short in shorts)
        few = median(short.operations for short in shorts)
        return median((one.counts[counted] - idle_rate * one.seconds - base) / (one.operations - few) for one in longs)

    def measure_workload(workload: Workload) -> Costs:
        runs = [partial(cluster.run, workload, length) for length in (workload.short, workload.long)]
        samples = take_samples(runs * ROUNDS)
        costs: Costs = defaultdict(float)
        for unit, function in {counted for sample in samples for counted in sample.counts}:
            costs[unit] += compute_cost((unit, function), samples[::2], samples[1::2])
        return costs

    return {workload.name: measure_workload(workload) for workload in workloads}


def count_instructions(setup: Setup, workloads: list[Workload]) -> dict[str, Costs]:
    with start_cluster(setup, CALLGRIND) as cluster:
        return measure(cluster, workloads, cluster.read_callgrind)


def count_system_calls(setup: Setup, workloads: list[Workload]) -> dict[str, Costs]:
    with start_cluster(setup, STRACE) as cluster:
        return measure(cluster, workloads, cluster.read_system_calls)


def count_context_switches(setup: Setup, workloads: list[Workload]) -> dict[str, Costs]:
    with start_cluster(setup, []) as cluster:
        return measure(cluster, workloads, cluster.read_context_switches)


def count_copied_bytes(setup: Setup, workloads: list[Workload]) -> dict[str, Costs]:
    """DHAT reports only when a program ends, so each run needs members of its own."""

    def run(workload: Workload, length: str) -> tuple[int, int]:
        with start_cluster(setup, DHAT) as cluster:
            operations = cluster.run(workload, length)
            cluster.stop()
            totals = re.findall(r"Total: +([\d,]+) bytes", cluster.read_logs())
        return sum(int(total.replace(",", "")) for total in totals), operations

    costs: dict[str, Costs] = {}
    for workload in workloads:
        (short, few), (long, many) = run(workload, workload.short), run(workload, workload.long)
        costs[workload.name] = {COPIED: (long - short) / (many - few)} if long else {}
    return costs


def format_cell(values: list[float | None]) -> str:
    cell = " → ".join("–" if value is None else f"{value:,.{0 if value >= 1000 else 2}f}" for value in values)
    first, last = values[0], values[-1]
    return f"{cell} ({last / first:.3f})" if len(values) > 1 and first and last else cell


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path, help="the program `tenure`")
    parser.add_argument("other", type=Path, nargs="?", help="a second binary, to compare with the first")
    parser.add_argument("--members", type=int, choices=(1, 3), default=1, help="the costs are summed over all members")
    parser.add_argument("--only", default="", metavar="REGEX", help="run only the workloads whose names match")
    parser.add_argument("--quick", action="store_true", help="count only instructions and allocations")
    parser.add_argument(
        "--ratio-max", type=float, metavar="RATIO", help="fail if the second binary needs more instructions than this"
    )
    asked = parser.parse_args()
    binaries = [path.resolve() for path in (asked.binary, asked.other) if path]
    workloads = [workload for workload in WORKLOADS if re.search(asked.only, workload.name)]
    if not workloads:
        parser.error(f"--only: the workloads are {', '.join(workload.name for workload in WORKLOADS)}")
    if asked.ratio_max and not asked.other:
        parser.error("--ratio-max needs two binaries")
    for program in ("valgrind", "vgdb", "taskset", *([] if asked.quick else ["strace"]), *binaries):
        if not shutil.which(program):
            parser.error(f"{program} is missing or cannot be run")

    hide_real_auxiliary_vector()
    for name in [name for name in os.environ if name.startswith("TENURE_")]:
        del os.environ[name]
    counters = [count_instructions]
    if not asked.quick:
        counters += [count_copied_bytes, count_system_calls, count_context_switches]
    results: dict[str, list[Costs]] = {workload.name: [{} for _ in binaries] for workload in workloads}
    setups = [Setup(binary, binaries[-1], asked.members, position) for position, binary in enumerate(binaries)]
    for count in counters:
        print(count.__name__.replace("_", " "), file=sys.stderr)
        # Instructions hardly depend on the load, so the binaries can run side by side, each on its own core.
        with ThreadPoolExecutor(len(setups) if count == count_instructions and asked.members == 1 else 1) as threads:
            for position, side in enumerate(threads.map(count, setups, [workloads] * len(setups))):
                for name, costs in side.items():
                    results[name][position] |= costs

    print(f"| | {' | '.join(UNITS)} |\n|---|{'---:|' * len(UNITS)}")
    for name, sides in results.items():
        print(f"| {name} | {' | '.join(format_cell([side.get(unit) for side in sides]) for unit in UNITS)} |")
    ratios = {name: sides[-1][INSTRUCTIONS] / sides[0][INSTRUCTIONS] for name, sides in results.items()}
    if too_high := [name for name, ratio in ratios.items() if asked.ratio_max and ratio > asked.ratio_max]:
        sys.exit(f"more than {asked.ratio_max} times the instructions: {', '.join(too_high)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
