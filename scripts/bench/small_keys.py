#!/usr/bin/env python3
"""Measures the disk and the memory of one member with a million small keys. Each program takes its turn.

usage: scripts/bench/small_keys.py TENURE ETCD [OTHER_TENURE]

After loading, each round overwrites a tenth as many random keys, and compacts all but that round. The disk is sampled
five times a second after the tenth round, so the peak includes a snapshot that is being written.

Needs Linux and optimised binaries, and takes about 20 minutes. The data is kept below TMPDIR.
"""

import json
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path
from statistics import mean

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/system"))

from bench_server import Server, run_server

MIB = 1 << 20
KEYS = 1_000_000
UNSAMPLED_ROUNDS, ROUNDS = 10, 30
SAMPLE_SECONDS = 0.2


def put_keys(tenure: str, server: Server, arguments: str) -> None:
    load = f"-ojson bench put --in-place --grpc --txn=100 -c16 --key-space={KEYS} {arguments}"
    bench = subprocess.run([tenure, f"--endpoints={server.client}", *load.split()], capture_output=True, check=False)
    if bench.returncode or json.loads(bench.stdout)["error_count"]:
        sys.exit(f"bench: requests to {server.name} failed: {bench.stderr.decode()}")


def overwrite_keys(tenure: str, server: Server, rounds: range) -> None:
    for number in rounds:
        revision = json.loads(server.fetch("/v3/kv/range", b'{"key":"YQ=="}'))["header"]["revision"]
        put_keys(tenure, server, f"--count={KEYS // 10} --seed={number + 1}")
        server.fetch("/v3/kv/compaction", json.dumps({"revision": revision}).encode())
        # A store that is never given time falls behind with its compaction.
        server.wait_until_quiet()


def measure_store(tenure: str, server: Server) -> dict[str, float]:
    """Returns the figures by the names of their rows."""
    server.start_and_wait()
    empty = server.wait_until_quiet()
    figures = {"Memory without keys, MiB": server.read_proc_field("status", "VmRSS") * 1024 / MIB}
    put_keys(tenure, server, f"--keys=sequential --count={KEYS}")
    loaded = server.wait_until_quiet()
    figures["Memory after loading, MiB"] = server.read_proc_field("status", "VmRSS") * 1024 / MIB
    figures["Disk after loading, MiB"] = server.measure_disk_bytes() / MIB
    figures["CPU for loading, s"] = loaded.cpu_seconds - empty.cpu_seconds

    overwrite_keys(tenure, server, range(UNSAMPLED_ROUNDS))
    samples = []
    with ThreadPoolExecutor(1) as thread:
        overwriting = thread.submit(overwrite_keys, tenure, server, range(UNSAMPLED_ROUNDS, ROUNDS))
        while not wait([overwriting], SAMPLE_SECONDS).done:
            with suppress(FileNotFoundError):
                samples.append(server.measure_disk_bytes())
        overwriting.result()
    overwritten = server.read_usage()
    figures["Disk under overwrites, mean, MiB"] = mean(samples) / MIB
    figures["Disk under overwrites, peak, MiB"] = max(samples) / MIB
    figures["CPU for the overwrites, s"] = overwritten.cpu_seconds - loaded.cpu_seconds
    figures["Written for the overwrites, MiB"] = (overwritten.written_bytes - loaded.written_bytes) / MIB
    return figures


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    columns = {}
    for name, binary in zip(("Tenure", "etcd", "other"), sys.argv[1:]):
        with (
            tempfile.TemporaryDirectory() as work,
            run_server(Server(binary, Path(work, name), name == "etcd")) as server,
        ):
            print(f"bench: {name}", file=sys.stderr)
            columns[name] = measure_store(sys.argv[1], server)
    print(f"| | {' | '.join(columns)} |\n|---|{'---:|' * len(columns)}")
    for row in columns["Tenure"]:
        print(f"| {row} | {' | '.join(f'{figures[row]:,.1f}' for figures in columns.values())} |")


if __name__ == "__main__":
    main()
