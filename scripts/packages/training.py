"""The workload that profile-guided optimisation learns from.

The compiler optimises code that never ran here for size, so the workload covers each API, snapshots, a restart and
authentication. It must not know how the binary is built.
"""

import os
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

MEMBERS = 3
PORT_STEP = 100
ROOT = "root:only-for-training"

# Each of these runs over REST and over gRPC.
LOADS = [
    "put --connections 1 --warm-up 0s -d 3s",
    "put --warm-up 0s -d 2s",
    "get --warm-up 0s -d 2s",
    "get --stale --no-fill --warm-up 0s -d 1s",
    "mixed --no-fill --warm-up 0s -d 2s",
    "range --no-fill --warm-up 0s -d 1s",
    "count --no-fill --warm-up 0s -d 1s",
    "cas -d 1s",
    "lock -d 1s",
    "lease -d 1s",
    "watch -d 2s",
    "replay -r 2000",
]
OTHER_LOADS = [
    "put --grpc --clients 1 --warm-up 0s -d 3s",
    # Writes with pauses between them take other paths, and most stores get little else.
    "put --grpc --clients 1 --rate 200 --warm-up 0s -d 10s",
    "put --connections 1 --rate 200 --warm-up 0s -d 10s",
    "mixed --etcd --no-fill --reads 50 --warm-up 0s -d 1s",
    "lease --leases 5000 --expire 5s",
    # This is enough data for each member to write a snapshot.
    "put --connections 16 --txn 100 --count 400000 --key-space 200000 --key-prefix bulk/",
]


def is_free(port: int) -> bool:
    """Whether nothing listens on this port."""
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


def find_ports() -> list[int]:
    """Returns a client port for each member. The port after each is free too."""
    for first in range(29000, 32000, 7):
        ports = [first + PORT_STEP * member for member in range(MEMBERS)]
        if all(is_free(port) and is_free(port + 1) for port in ports):
            return ports
    raise OSError("there are no free ports for the training cluster")


def run(root: Path, program: Path, profiles: Path) -> None:
    """Runs the workload on a cluster of the instrumented `program`, which writes its counters into `profiles`."""
    ports = find_ports()
    common = {name: value for name, value in os.environ.items() if not name.startswith("TENURE_")}
    common["LLVM_PROFILE_FILE"] = str(profiles / "%m.profraw")
    endpoints = ",".join(f"127.0.0.1:{port}" for port in ports)

    def tenure(*arguments: str) -> None:
        command = [str(program), "--endpoints", endpoints, *arguments]
        subprocess.run(command, check=True, env=common, stdout=subprocess.DEVNULL)

    with tempfile.TemporaryDirectory() as data:
        # The login must not replace the user's own.
        common["XDG_CONFIG_HOME"] = data
        settings = {"TENURE_BIN": str(program), "TENURE_LOCAL": f"{data}/cluster"}
        settings |= {"CLIENT_PORT": str(ports[0]), "PEER_PORT": str(ports[0] + 1)}

        def cluster(*arguments: str) -> None:
            command = [str(root / "scripts/cluster.sh"), *arguments]
            subprocess.run(command, check=True, env=common | settings, stdout=sys.stderr)

        try:
            cluster("up", str(MEMBERS))
            for load in [*LOADS, *(f"{load} --grpc" for load in LOADS), *OTHER_LOADS]:
                tenure("bench", "--in-place", *load.split())
            cluster("restart", str(MEMBERS))
            tenure("auth", "enable", "--user", ROOT)
            for api in ([], ["--grpc"]):
                tenure("bench", "--in-place", "mixed", "--no-fill", "--warm-up", "0s", "-d", "1s", "--user", ROOT, *api)
        except subprocess.CalledProcessError:
            cluster("logs")
            raise
        finally:
            cluster("down")
