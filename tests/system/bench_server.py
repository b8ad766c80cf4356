"""Starts a member of Tenure or etcd for a benchmark, and reads what it uses. Needs Linux."""

import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

QUOTA_BYTES = 16 << 30
# Work that a phase leaves to the background counts for it, so a phase ends when the server has been quiet this long.
QUIET_SECONDS = 1.0
QUIET_CPU_SHARE = 0.05
START_TIMEOUT_SECONDS = 900
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
GIVEN_PORTS: set[int] = set()


def find_free_port() -> int:
    """Never returns a port twice. The kernel offers one again until a server listens on it."""
    while True:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = int(probe.getsockname()[1])
        if port not in GIVEN_PORTS:
            GIVEN_PORTS.add(port)
            return port


def read_proc_field(pid: int, file: str, name: str) -> int:
    lines = Path(f"/proc/{pid}/{file}").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))


def read_cpu_seconds(pid: int) -> float:
    # This is the id that clock_getcpuclockid returns.
    return time.clock_gettime(~pid << 3 | 2)


@dataclass
class Usage:
    cpu_seconds: float
    written_bytes: int


class Server:
    """One member of Tenure or etcd, with its own directory and ports."""

    def __init__(self, binary: str, folder: Path, is_etcd: bool = False) -> None:
        self.folder = folder
        self.cgroup: Path | None = None
        self.client, self.peer = (f"127.0.0.1:{find_free_port()}" for _ in range(2))
        self.command = [binary, *([] if is_etcd else ["serve"]), f"--name={folder.name}", f"--data-dir={folder}"]
        if is_etcd:
            self.command += [f"--{flag}-urls=http://{self.client}" for flag in ("listen-client", "advertise-client")]
            self.command += [f"--{flag}-urls=http://{self.peer}" for flag in ("listen-peer", "initial-advertise-peer")]
            self.command += [f"--initial-cluster={folder.name}=http://{self.peer}"]
            self.command += [f"--quota-backend-bytes={QUOTA_BYTES}"]
        else:
            self.command += [f"--listen-client={self.client}", f"--listen-peer={self.peer}"]
            # etcd keeps all history by default too.
            self.command += [f"--quota-bytes={QUOTA_BYTES}", "--auto-compact=off"]
        self.process: subprocess.Popen[bytes] | None = None

    def set_flag(self, name: str, value: str) -> None:
        self.command = [word for word in self.command if not word.startswith(f"--{name}=")] + [f"--{name}={value}"]

    def start(self) -> float:
        """Returns the seconds until it answers a linearizable read."""
        command, began = self.command, time.monotonic()
        if self.cgroup:
            command = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(self.cgroup), *command]
        log = self.folder.with_suffix(".log")
        with log.open("ab") as output:
            self.process = subprocess.Popen(command, stdout=output, stderr=output)
        while self.process.poll() is None and time.monotonic() - began < START_TIMEOUT_SECONDS:
            with suppress(OSError):
                self.fetch("/v3/kv/range", b'{"key":"YQ=="}')
                return time.monotonic() - began
            time.sleep(0.02)
        sys.exit(f"bench: {self.folder.name} did not start:\n{log.read_text()[-2000:]}")

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def fetch(self, path: str, body: bytes | None = None) -> str:
        with HTTP.open(f"http://{self.client}{path}", body, timeout=10) as response:
            return str(response.read().decode())

    def read_proc_field(self, file: str, name: str) -> int:
        assert self.process
        return read_proc_field(self.process.pid, file, name)

    def read_usage(self) -> Usage:
        assert self.process
        return Usage(read_cpu_seconds(self.process.pid), self.read_proc_field("io", "write_bytes"))

    def wait_until_quiet(self) -> Usage:
        before = self.read_usage()
        while True:
            time.sleep(QUIET_SECONDS)
            now = self.read_usage()
            if now.cpu_seconds - before.cpu_seconds < QUIET_CPU_SHARE * QUIET_SECONDS:
                return now
            before = now

    def measure_disk_bytes(self) -> int:
        return sum(path.stat().st_blocks * 512 for path in self.folder.rglob("*"))

    def count_snapshots(self) -> int:
        lines = self.fetch("/metrics").splitlines()
        name = "tenure_snapshot_build_duration_seconds_count "
        return next(int(line.removeprefix(name)) for line in lines if line.startswith(name))


@contextmanager
def run_server(server: Server) -> Iterator[Server]:
    try:
        yield server
    finally:
        server.kill()
