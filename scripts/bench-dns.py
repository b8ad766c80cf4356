#!/usr/bin/env python3
"""Measures `tenure dns` with 10,000 instances in 1,000 services, beside dnsmasq with the same records.

usage: scripts/bench-dns.py TENURE

Needs Linux, dnsmasq and dnsperf. The two servers take turns, and the table has the medians.
"""

import json
import re
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from ipaddress import IPv4Address
from pathlib import Path
from statistics import median

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/system"))

from bench_server import Server, read_cpu_seconds, read_proc_field, run_server
from launcher import Port

INSTANCES, SERVICES = 10_000, 1000
ROUNDS, CHANGES = 3, 200
LOAD = "-e -l 3 -Q 10000"
TIMEOUT_S = 30
FIRST_ADDRESS = IPv4Address("10.0.0.0")
QUERY_FOR_S0 = b"id\0\0\0\x01\0\0\0\0\0\0\x02s0\x07service\x06tenure\0\0\x01\0\x01"


def write_files(home: Path) -> None:
    keys, hosts, targets = [], [], []
    for number in range(INSTANCES):
        service, address = f"s{number % SERVICES}", FIRST_ADDRESS + number
        value, target = json.dumps({"address": f"{address}:80", "node": "n"}), f"{int(address):08x}.addr.tenure"
        keys.append(json.dumps({"key": f"services/{service}/{number}", "value": value}))
        hosts.append(f"{address} {service}.service.tenure {target}")
        targets.append(f"srv-host=_{service}._tcp.service.tenure,{target},80,1,1")
    files = {
        "keys.ndjson": keys,
        "hosts": hosts,
        # dnsmasq searches all SRV records for each query, so it gets them only for that row.
        "A.conf": [],
        "SRV.conf": targets,
        "A": [f"s{number}.service.tenure A" for number in range(SERVICES)],
        "SRV": [f"_s{number}._tcp.service.tenure SRV" for number in range(SERVICES)],
    }
    for name, lines in files.items():
        (home / name).write_text("\n".join(lines) + "\n")


class Resolver:
    def __init__(self, stack: ExitStack, command: list[str]) -> None:
        """The port is appended to the command's last word."""
        self.port = Port()
        self.process = subprocess.Popen([*command[:-1], f"{command[-1]}{self.port.number}"], stderr=subprocess.DEVNULL)
        stack.callback(stack.enter_context(self.process).kill)
        self.wait_for(FIRST_ADDRESS)

    def wait_for(self, address: IPv4Address) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            with socket.socket(type=socket.SOCK_DGRAM) as udp, suppress(OSError):
                udp.settimeout(1)
                udp.sendto(QUERY_FOR_S0, ("127.0.0.1", self.port.number))
                if address.packed in udp.recv(512):
                    return
        sys.exit(f"bench: {self.process.args!r} does not answer with {address}")

    def measure_query_us(self, queries: Path) -> float:
        before = read_cpu_seconds(self.process.pid)
        report = subprocess.check_output(
            ["dnsperf", "-p", str(self.port.number), "-d", queries, *LOAD.split()], text=True
        )
        if not (answered := re.search(r"NOERROR (\d+) \(100", report)):
            sys.exit(report)
        return (read_cpu_seconds(self.process.pid) - before) / int(answered[1]) * 1e6


def measure_change_ms(store: Server, dns: Resolver, address: IPv4Address) -> float:
    began = time.monotonic()
    store.fetch("/v1/txn", json.dumps({"then": [{"put": {"key": "services/s0/0", "value": f"{address}:80"}}]}).encode())
    dns.wait_for(address)
    return (time.monotonic() - began) * 1000


def main(tenure: str) -> None:
    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        write_files(home)
        store = stack.enter_context(run_server(Server(tenure, home / "store")))
        store.start_and_wait()
        client = [tenure, f"--endpoints={store.client}"]
        subprocess.run([*client, "import", home / "keys.ndjson"], check=True, capture_output=True)
        dns = Resolver(stack, [*client, "dns", "--listen=127.0.0.1:"])
        print("| | Tenure | dnsmasq |\n|---|---:|---:|")
        for kind in ("A", "SRV"):
            options = (
                "--no-daemon --no-resolv --no-hosts --bind-interfaces --listen-address=127.0.0.1 --cache-size=10000"
            )
            files = [f"--conf-file={home}/{kind}.conf", f"--addn-hosts={home}/hosts"]
            both = dns, Resolver(stack, ["dnsmasq", *options.split(), *files, "--port="])
            ours, theirs = zip(*([one.measure_query_us(home / kind) for one in both] for _ in range(ROUNDS)))
            print(f"| CPU for ten {kind} records | {median(ours):.1f} µs | {median(theirs):.1f} µs |", flush=True)
        delays = [measure_change_ms(store, dns, FIRST_ADDRESS + INSTANCES + number) for number in range(CHANGES)]
        print(f"| A write shows in answers, median and longest | {median(delays):.1f} and {max(delays):.0f} ms | |")
        print(f"| Peak memory | {read_proc_field(dns.process.pid, 'status', 'VmHWM') >> 10} MiB | |")


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    main(sys.argv[1])
