"""The client inside real gunicorn, uWSGI and gevent. These tests must not know the client's internals."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, Member, wait_until

from tenure import Tenure

APP = """
import asyncio, json, os, time, tenure
t = tenure.Tenure(timeout=40)
config = t.config("served/", dict)
# uWSGI must fork while the client's thread is idle.
time.sleep(0.3)

def application(environ, start_response):
    answer = {"pid": os.getpid()}
    if environ["PATH_INFO"] == "/read":
        answer.update(config.value)
        with tenure.Tenure(timeout=40) as second, t.lock(f"served-{os.getpid()}") as lock:
            assert lock.put("by-worker", "yes") == second.get("by-worker").revision
        # Django refuses database queries in a thread that has a running loop.
        assert asyncio._get_running_loop() is None
    start_response("200 OK", [])
    return [json.dumps(answer).encode()]
"""
GUNICORN = ["-m", "gunicorn", "--bind=fd://{}", "app"]
UWSGI = ["-c", "import pyuwsgi; pyuwsgi.run()", "--http-socket=fd://{}", "--module=app", "--enable-threads", "--master"]


class WebServer:
    def __init__(self, process: subprocess.Popen[bytes], port: int) -> None:
        self.process, self._port = process, port

    def get(self, path: str) -> Any:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self._port}{path}", timeout=PATIENCE) as answer:
            return json.load(answer)


@contextlib.contextmanager
def serving(member: Member, directory: Path, arguments: list[str]) -> Iterator[WebServer]:
    (directory / "app.py").write_text(APP)
    variables = {**os.environ, "TENURE_ENDPOINTS": member.address.replace("127.0.0.1", "localhost")}
    with socket.create_server(("127.0.0.1", 0)) as port:
        command = [sys.executable, *(each.format(port.fileno()) for each in arguments)]
        process = subprocess.Popen(
            command,
            cwd=directory,
            env=variables,
            stdin=subprocess.DEVNULL,
            pass_fds=[port.fileno()],
            start_new_session=True,
        )
        try:
            yield WebServer(process, port.getsockname()[1])
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


@pytest.mark.parametrize(
    "arguments",
    [[*GUNICORN, "--preload"], [*GUNICORN, "--preload", "-k", "gevent"], [*UWSGI, "--processes=2"]],
    ids=["preload", "preload-gevent", "uwsgi"],
)
def test_first_read_in_a_worker_is_current(t: Tenure, member: Member, tmp_path: Path, arguments: list[str]) -> None:
    t.put("served/color", "blue")
    with serving(member, tmp_path, arguments) as server:
        server.get("/")
        t.put("served/color", "red")
        assert server.get("/read")["color"] == "red"
        t.put("served/color", "green")
        wait_until(lambda: server.get("/read")["color"] == "green")


def test_gevent_worker(t: Tenure, member: Member, tmp_path: Path) -> None:
    with serving(member, tmp_path, [*GUNICORN, "-k", "gevent"]) as server:
        server.get("/read")
        t.put("served/color", "pink")
        wait_until(lambda: server.get("/read").get("color") == "pink")


def test_greenlets_take_turns_and_the_exit_releases(t: Tenure, member: Member) -> None:
    member.run_python("""
from gevent import monkey; monkey.patch_all()
import gevent, tenure
t = tenure.Tenure(timeout=40)
def count():
    with t.lock("greenlets"):
        t.put("greenlets", t.get("greenlets").text + "x")
t.elect("greenlets")(lambda me: me.put("greenlets", "")).wait()
gevent.joinall([gevent.spawn(count) for _ in range(10)], raise_error=True)
assert t.get("greenlets").text == "x" * 10
t.lock("greenlets", ttl=300)
""")
    t.lock("greenlets", wait=0)


def test_threads_under_gevent_leave_no_files_open(member: Member) -> None:
    member.run_python("""
from gevent import monkey; monkey.patch_all()
import dataclasses, os, time, tenure
@dataclasses.dataclass
class Slow:
    def __post_init__(self):
        time.sleep(0.001)
t = tenure.Tenure(timeout=40)
for _ in range(30):
    t.config("slow/", Slow, allow_empty=True).close()
assert len(os.listdir("/dev/fd")) < 40
""")


def test_recipe_for_several_workers(t: Tenure, member: Member, tmp_path: Path) -> None:
    page = (Path(__file__).parents[4] / "docs/services.md").read_text()
    (tmp_path / "gunicorn.conf.py").write_text(re.findall(r"```python\n(.*?)```", page, re.DOTALL)[0])
    with serving(member, tmp_path, [*GUNICORN, "--workers=2", "--max-requests=1"]) as server:
        wait_until(lambda: t.get("services/web/1"))
        registered = t.get("services/web/1")
        assert len({server.get("/")["pid"] for _ in range(3)}) == 3
        assert t.get("services/web/1") == registered
        server.process.kill()
        wait_until(lambda: not t.get("services/web/1"))
