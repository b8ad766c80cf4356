"""Real members for the tests. TENURE_BIN names the server, and TENURE_TEST_PORT the first port to try."""

import contextlib
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tenure import Tenure

pytest_plugins = ["tenure.testing"]

BINARY = os.path.abspath(os.environ.get("TENURE_BIN", "target/debug/tenure"))
PATIENCE = 40
# The tests must not reach a cluster that the environment names.
for name in [name for name in os.environ if name.startswith("TENURE_") and name != "TENURE_TEST_PORT"]:
    del os.environ[name]
os.environ["TENURE_BIN"] = BINARY
# The default is below the ports of outgoing connections, which could take one before the member has started.
PORTS = iter(range(int(os.environ.get("TENURE_TEST_PORT", 20000 + os.getpid() % 500 * 20)), 65536))


def free_address() -> str:
    for port in PORTS:
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return f"127.0.0.1:{port}"
    raise AssertionError("no port is free")


def wait_until(condition: Callable[[], object]) -> None:
    until = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < until, "the condition never held"
        time.sleep(0.02)


class Member:
    def __init__(self, directory: Path) -> None:
        self.directory, self.address, self._peer = directory, free_address(), free_address()

    @contextlib.contextmanager
    def serving(self, *flags: str, **tls: Any) -> Iterator[Member]:
        command = [BINARY, "serve", f"--listen-client={self.address}", f"--listen-peer={self._peer}", *flags]
        with open(self.directory / "log", "w") as log:
            self.process = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)
        try:
            with Tenure(self.address, timeout=PATIENCE, **tls) as t:
                t.get("ready")
            yield self
        finally:
            self.process.kill()
            self.process.wait()

    def run(self, *arguments: str) -> str:
        """Runs the `tenure` command."""
        variables = {**os.environ, "TENURE_ENDPOINTS": self.address, "TENURE_TIMEOUT": f"{PATIENCE}s"}
        # `auth enable` saves a login there.
        variables["HOME"] = str(self.directory)
        return subprocess.check_output([BINARY, *arguments], cwd=self.directory, env=variables, text=True)

    def run_python(self, code: str) -> str:
        """Runs a program, which must succeed and print no warning."""
        variables = {**os.environ, "TENURE_ENDPOINTS": self.address}
        command = [sys.executable, "-W", "ignore:This process:DeprecationWarning", "-c", code]
        done = subprocess.run(command, cwd=self.directory, env=variables, text=True, capture_output=True, timeout=90)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout


@pytest.fixture(scope="session")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    with Member(tmp_path_factory.mktemp("member")).serving() as serving:
        yield serving


@pytest.fixture
def t(member: Member) -> Iterator[Tenure]:
    with Tenure(member.address, timeout=PATIENCE) as client:
        yield client
