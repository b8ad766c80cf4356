"""A member of Tenure or etcd with the settings of the benchmarks, and what it uses. Needs Linux."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from launcher import Member

QUOTA_BYTES = 16 << 30
# Work that a phase leaves to the background counts for it, so a phase ends when the server has been quiet this long.
QUIET_SECONDS = 1.0
QUIET_CPU_SHARE = 0.05
START_TIMEOUT_SECONDS = 900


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


class Server(Member):
    def __init__(self, binary: Path | str, folder: Path, is_etcd: bool = False) -> None:
        super().__init__(binary, folder.parent, folder.name, is_etcd)
        self.cgroup: Path | None = None
        # It has as many workers as a user's member would have on this machine.
        self.variables = {}
        # etcd keeps all history by default too.
        self.options |= (
            {"quota-backend-bytes": QUOTA_BYTES} if is_etcd else {"quota-bytes": QUOTA_BYTES, "auto-compact": "off"}
        )

    def probe(self) -> None:
        """Both kinds get the same request, so that their starts can be compared."""
        self.fetch("/v3/kv/range", b'{"key":"YQ=="}')

    def start_and_wait(self) -> float:
        """Returns the seconds until it answers a linearizable read."""
        began = time.monotonic()
        self.start(
            wrapper=["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(self.cgroup)] if self.cgroup else []
        )
        self.wait_until_ready(START_TIMEOUT_SECONDS)
        return time.monotonic() - began

    def read_proc_field(self, file: str, name: str) -> int:
        return read_proc_field(self.pid, file, name)

    def read_usage(self) -> Usage:
        return Usage(read_cpu_seconds(self.pid), self.read_proc_field("io", "write_bytes"))

    def wait_until_quiet(self) -> Usage:
        before = self.read_usage()
        while True:
            time.sleep(QUIET_SECONDS)
            now = self.read_usage()
            if now.cpu_seconds - before.cpu_seconds < QUIET_CPU_SHARE * QUIET_SECONDS:
                return now
            before = now

    def measure_disk_bytes(self) -> int:
        return sum(path.stat().st_blocks * 512 for path in self.data.rglob("*"))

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
