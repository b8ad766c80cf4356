"""A real, temporary server for your own program's tests.

For pytest, put `pytest_plugins = ["tenure.testing"]` in your top `conftest.py`. The fixture `tenure_server` then gives
each test a new `TestServer`.
"""

# This module must not know the environment's `TENURE_` settings: a test never reaches a real cluster.

import contextlib
import os
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path

from ._core.engine import Job
from ._core.http.request import Request, named_request
from ._core.http.transport import Transport, parse_object
from ._core.timing import Signal, now
from ._errors import Invalid, Unavailable
from ._sync import Tenure
from ._values import Json

__all__ = ["TestServer"]

_START_TIMEOUT = 60
_POLL_INTERVAL = 0.02


class TestServer:
    """One member on a free port. It serves once this returns, and `with` closes it.

    The program is the one in `TENURE_BIN`, or else `tenure` from the `PATH`. Other `TENURE_` variables are ignored.
    """

    # Pytest would otherwise collect this class.
    __test__ = False

    def __init__(self) -> None:
        self._program = os.environ.get("TENURE_BIN") or "tenure"
        self._directory = tempfile.TemporaryDirectory(prefix="tenure-test-")
        self._url = "http://127.0.0.1:0"
        self._process: subprocess.Popen[bytes] | None = None
        self._clients: list[Tenure] = []
        try:
            self.start()
        except BaseException:
            self.close()
            raise

    @property
    def url(self) -> str:
        """The endpoint, for `TENURE_ENDPOINTS` or for a client with other settings, such as one of `tenure.aio`."""
        return self._url

    def client(self) -> Tenure:
        """Returns a new client, which is closed with the server."""
        self._clients.append(client := Tenure(self._url))
        return client

    def stop(self) -> None:
        """Kills the server. Its data stays."""
        if self._process:
            self._process.kill()
            self._process.wait()
            self._process = None

    def start(self) -> None:
        """Starts a stopped server again, on the same port and with its data, and waits until it serves."""
        if self._process:
            return
        log, data, settings = (Path(self._directory.name, name) for name in ("log", "data", "empty.toml"))
        settings.touch()
        command = [self._program, "serve", f"--data-dir={data}", f"--config={settings}", "--log-format=json"]
        command += [f"--listen-client={self._url}", "--listen-peer=127.0.0.1:0", f"--end-with={os.getpid()}"]
        self._process, until = _spawn(command, log), now() + _START_TIMEOUT
        while not (url := _find_url(log)):
            if self._process.poll() is not None or now() > until:
                self.stop()
                raise Unavailable(f"{self._program} does not serve. Its log:\n{log.read_text(errors='replace')}")
            # A test may have replaced `time.sleep`.
            Signal().wait(lambda: False, _POLL_INTERVAL)
        self._url = url
        with Tenure(url, timeout=_START_TIMEOUT) as client:
            client.get("ready")

    def break_lock(self, name: str) -> None:
        """Takes a lock away. Its holder finds out with its next write or renewal. A free lock raises `Other`."""
        self._send(named_request("DELETE", "/v1/locks", name))

    def depose(self, election: str) -> None:
        """Takes the leadership away from an election's leader. Raises `Invalid` if it has none."""
        leader = self._send(named_request("GET", "/v1/elections", election)).get("leader")
        if not leader:
            raise Invalid(f"the election {election!r} has no leader")
        self._send(named_request("DELETE", "/v1/elections", election, f"/claims/{leader['lease']}"))

    def close(self) -> None:
        """Closes the clients from `client`, ends the server and deletes its data."""
        for client in self._clients:
            client.close()
        self.stop()
        self._directory.cleanup()

    def _send(self, request: Request) -> Json:
        async def body(transport: Transport, job: Job[Json]) -> None:
            job.publish((await transport.send_once(request)).json)

        with Tenure(self._url) as client:
            return client._call(body)

    def __enter__(self) -> TestServer:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _spawn(command: list[str], log: Path) -> subprocess.Popen[bytes]:
    """On Linux, `--end-with` ends the server with the thread that started it, so it gets a thread of its own."""
    started: Future[subprocess.Popen[bytes]] = Future()
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("TENURE_", "ETCD_"))}

    def run() -> None:
        try:
            with log.open("wb") as file:
                process = subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        except Exception as error:
            started.set_exception(Invalid(f"cannot start {command[0]}: {error}. Install it, or set TENURE_BIN"))
        else:
            started.set_result(process)
            process.wait()

    threading.Thread(target=run, name="test-server", daemon=True).start()
    return started.result()


def _find_url(log: Path) -> str | None:
    lines = filter(None, map(parse_object, log.read_bytes().splitlines()))
    return next((line["rest"].removesuffix("/v1") for line in lines if "rest" in line), None)


with contextlib.suppress(ImportError):
    import pytest

    @pytest.fixture
    def tenure_server() -> Iterator[TestServer]:
        """A new Tenure server with no keys."""
        with TestServer() as server:
            yield server
