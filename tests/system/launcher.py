#!/usr/bin/env python3
"""Starts members for every suite and benchmark that is not written in Rust or shell. It must not know what is tested.

As a program, it starts a cluster of TENURE_BIN, and prints its ports and an unused port as one line of JSON. It
then obeys the lines `kill NAME` and `start NAME`, and answers each when it is done. The members end with its input.
"""

import argparse
import contextlib
import functools
import json
import os
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path

HOST = "127.0.0.1"
ROOT = Path(__file__).resolve().parents[2]
TARGET = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
BINARY = Path(os.environ.get("TENURE_BIN", TARGET / "debug/tenure")).resolve()
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
WORKERS_VARIABLE = "TOKIO_WORKER_THREADS"


class StartError(OSError):
    """A member has not become ready."""


class Port:
    """A port that stays reserved as long as this object lives. While nobody listens on it, connections are refused."""

    def __init__(self) -> None:
        self.reservation = socket.socket()
        self.reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.reservation.bind((HOST, 0))
        self.number: int = self.reservation.getsockname()[1]

    def __str__(self) -> str:
        return f"{HOST}:{self.number}"

    def close(self) -> None:
        self.reservation.close()


class ProcessGroup:
    """A shell that kills its group when its input closes. So no process survives this script, even after SIGKILL."""

    def __init__(self) -> None:
        # The kernel sends SIGHUP to an orphaned group that has a stopped process.
        command = ["sh", "-c", "trap '' HUP; read -r _; kill -s KILL 0"]
        self.reaper = subprocess.Popen(command, stdin=subprocess.PIPE, process_group=0)

    def spawn(self, command: list[str], output: Path | int, errors: Path, **variables: str) -> subprocess.Popen[bytes]:
        """Runs the command in the folder of `errors`. `output` is a file to append to, or a file descriptor."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("TENURE_", "ETCD_"))}
        with contextlib.ExitStack() as files:
            return subprocess.Popen(
                command,
                bufsize=0,
                cwd=errors.parent,
                env=environment | variables,
                stdin=subprocess.PIPE,
                stdout=files.enter_context(output.open("ab")) if isinstance(output, Path) else output,
                stderr=files.enter_context(errors.open("ab")),
                process_group=self.reaper.pid,
            )

    def close(self) -> None:
        self.reaper.communicate()


@functools.cache
def get_shared_group() -> ProcessGroup:
    """Returns the group that ends with this script."""
    return ProcessGroup()


def build_worker_environment(name: str) -> dict[str, str]:
    """Returns the variables of a member under test. n3 runs as on two cores, and the others as on a larger machine."""
    return {WORKERS_VARIABLE: "1" if name == "n3" else os.environ.get(WORKERS_VARIABLE, "4")}


def format_options(options: Mapping[str, object]) -> list[str]:
    return [f"--{name}={value}" for name, value in options.items()]


class Member:
    """One member of Tenure or etcd. Its ports, `NAME.log` and `NAME.data` outlive its processes."""

    def __init__(self, binary: Path | str, directory: Path, name: str, is_etcd: bool = False) -> None:
        self.name, self.is_etcd = name, is_etcd
        self.client, self.peer = Port(), Port()
        self.log, self.data = directory / f"{name}.log", directory / f"{name}.data"
        # A relative path would no longer be right in `directory`.
        program = os.path.abspath(binary) if "/" in str(binary) else str(binary)
        self.command = [program] if is_etcd else [program, "serve"]
        self.options: dict[str, object] = {"name": name, "data-dir": self.data}
        if is_etcd:
            self.options |= dict.fromkeys(("listen-client-urls", "advertise-client-urls"), f"http://{self.client}")
            self.options |= dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), f"http://{self.peer}")
            form_cluster([self])
        else:
            self.options |= {"listen-client": self.client, "listen-peer": self.peer}
        # Further words for its command line.
        self.flags: list[str] = []
        self.variables = build_worker_environment(name)
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        assert self.process
        return self.process.pid

    def start(self, group: ProcessGroup | None = None, wrapper: Sequence[str] = ()) -> subprocess.Popen[bytes]:
        """Does not wait. `wrapper` is a command that executes the words after it."""
        command = [*wrapper, *self.command, *format_options(self.options), *self.flags]
        self.process = (group or get_shared_group()).spawn(command, self.log, self.log, **self.variables)
        return self.process

    def probe(self) -> None:
        """Raises `OSError` unless it answers linearizable reads."""
        self.fetch("/health" if self.is_etcd else "/readyz")

    def wait_until_ready(self, seconds: float = 120) -> None:
        deadline = time.monotonic() + seconds
        while self.process and self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                return self.probe()
            time.sleep(0.02)
        raise StartError(f"{self.name} did not start:\n{self.read_log()[-2000:]}")

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.communicate()
        self.process = None

    def fetch(self, path: str, body: bytes | None = None) -> str:
        with HTTP.open(f"http://{self.client}{path}", body, timeout=10) as response:
            return str(response.read().decode())

    def read_log(self) -> str:
        return self.log.read_text(errors="replace")


def form_cluster(members: Sequence[Member]) -> None:
    """Gives the members an `initial-cluster` that lists all of them, at their `advertise-peer` if they have one."""
    urls = (f"{one.name}={one.options.get('advertise-peer', f'http://{one.peer}')}" for one in members)
    initial_cluster = ",".join(urls)
    for member in members:
        member.options["initial-cluster"] = initial_cluster


def create_cluster(
    directory: Path, options: Mapping[str, object], size: int = 3, binary: Path = BINARY
) -> dict[str, Member]:
    """Returns the members n1, n2 and so on, without starting them."""
    members = [Member(binary, directory, f"n{number + 1}") for number in range(size)]
    form_cluster(members)
    for member in members:
        member.options |= options
    return {member.name: member for member in members}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path, help="for the members' data and logs")
    parser.add_argument("size", type=int, help="the number of members")
    parser.add_argument("flags", nargs=argparse.REMAINDER, help="for `tenure serve`, with {name} for the member's name")
    asked = parser.parse_args()
    members, unused = create_cluster(asked.directory.resolve(), {}, asked.size), Port()
    try:
        for member in members.values():
            member.flags = [flag.replace("{name}", member.name) for flag in asked.flags]
            member.start()
        for member in members.values():
            member.wait_until_ready()
        ports = [
            {"name": member.name, "port": member.client.number, "peerPort": member.peer.number}
            for member in members.values()
        ]
        print(json.dumps({"members": ports, "unusedPort": unused.number}), flush=True)
        for verb, name in map(str.split, sys.stdin):
            members[name].kill()
            if verb == "start":
                members[name].start()
                members[name].wait_until_ready()
            print("{}", flush=True)
    except StartError as error:
        sys.exit(str(error))
    finally:
        for member in members.values():
            member.kill()


if __name__ == "__main__":
    main()
