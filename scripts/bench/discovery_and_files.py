#!/usr/bin/env python3
"""Measures the list of a service with 1,000 instances, and a change to one of 1,000 files that `render` keeps.

usage: scripts/bench/discovery_and_files.py TENURE

Needs Linux and an optimised build. Exits with 1 if the list costs over twice the CPU time of its keys' range, or if a change
takes over a second.
"""

import http.client
import json
import subprocess
import sys
import tempfile
import time
from contextlib import closing, suppress
from pathlib import Path
from statistics import median

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/system"))

from bench_server import Server, read_cpu_seconds, run_server

COUNT, ROUNDS, LISTS, CHANGES = 1000, 5, 300, 20
TIMEOUT_S = 60


def send(connection: http.client.HTTPConnection, method: str, target: str, body: str | None = None) -> None:
    connection.request(method, target, body)
    answer = connection.getresponse()
    if (content := answer.read()) and answer.status >= 400:
        sys.exit(f"bench: {method} {target}: {content.decode()}")


def compare_lists(server: Server, connection: http.client.HTTPConnection) -> bool:
    for number in range(COUNT):
        instance = {"address": f"http://10.0.{number // 250}.{number % 250}:8080", "node": f"host-{number}"}
        body = json.dumps(instance | {"meta": {"version": "1.4", "tags": "blue,eu"}})
        send(connection, "PUT", f"/v1/services/web/{number}?ttl=1h", body)
    costs: dict[str, list[float]] = {"/v1/services/web": [], f"/v1/kv?prefix=services/web/&limit={COUNT}": []}
    for _ in range(ROUNDS):
        for target, rounds in costs.items():
            before = read_cpu_seconds(server.pid)
            for _ in range(LISTS):
                send(connection, "GET", target)
            rounds.append((read_cpu_seconds(server.pid) - before) / LISTS * 1000)
    service, keys = map(median, costs.values())
    print(f"list of {COUNT} instances: {service:.2f} ms of CPU time, {service / keys:.2f} times that of their keys")
    return service <= 2 * keys


def wait_for_file(file: Path, text: str) -> float:
    began = time.monotonic()
    while time.monotonic() - began < TIMEOUT_S:
        with suppress(FileNotFoundError):
            if file.read_text() == text:
                return time.monotonic() - began
        time.sleep(0.002)
    sys.exit(f"bench: {file} does not get its change")


def measure_changes(server: Server, connection: http.client.HTTPConnection, folder: Path) -> bool:
    items = [{"key": f"files/{number}", "value": "x" * 1000} for number in range(COUNT)]
    send(connection, "POST", "/v1/apply", json.dumps({"prefix": "files/", "items": items}))
    command = [
        server.command[0],
        "--endpoints",
        str(server.client),
        "render",
        "--prefix",
        "files/",
        "--to",
        str(folder),
    ]
    with subprocess.Popen(command) as render:
        try:
            first, delays = wait_for_file(folder / "999", "x" * 1000), []
            for change in range(CHANGES):
                send(connection, "PUT", "/v1/kv/files/500", str(change))
                delays.append(wait_for_file(folder / "500", str(change)))
                time.sleep(1)
        finally:
            render.kill()
    print(f"{COUNT} files: {first:.2f} s at first; a change takes {median(delays):.2f} s, at most {max(delays):.2f} s")
    return max(delays) <= 1


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with (
        tempfile.TemporaryDirectory() as home,
        run_server(Server(Path(sys.argv[1]).resolve(), Path(home, "n1"))) as server,
    ):
        server.start_and_wait()
        with closing(http.client.HTTPConnection(str(server.client), timeout=TIMEOUT_S)) as connection:
            results = [compare_lists(server, connection), measure_changes(server, connection, Path(home, "out"))]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
