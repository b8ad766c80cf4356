"""Broken connections, killed processes, and stores that are restored or set up anew."""

import contextlib
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from conftest import PATIENCE, Member, wait_until

from tenure import Compacted, Tenure


def test_killed_parent_is_removed_long_before_its_ttl(t: Tenure, member: Member) -> None:
    program = f"""
import os, sys, time, tenure
me = tenure.Tenure({member.address!r}, timeout=40).register("killed/1", "h:1", ttl=300)
time.sleep(1)
if os.fork() == 0:
    print(flush=True)
sys.stdin.read()
"""
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        assert parent.stdout and parent.stdout.readline() and t.get("services/killed/1")
        parent.kill()
        wait_until(lambda: not t.get("services/killed/1"))


def test_broken_direct_connection_keeps_the_instance(t: Tenure) -> None:
    me, before = t.register("broken/1", "h:1", ttl=300), t.get("services/broken/1")
    time.sleep(0.5)
    assert t._engine._worker
    for each in list(t._engine._worker._sockets):
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
    assert not me.lost(2.5) and t.get("services/broken/1") == before


@pytest.mark.parametrize("is_copy", [False, True], ids=["new store that is ahead", "disk that is put back"])
def test_another_store_is_noticed(tmp_path: Path, is_copy: bool) -> None:
    member = Member(tmp_path)
    with Tenure(member.address, timeout=PATIENCE) as t:
        with member.serving("--data-dir=other"):
            for _ in range(20):
                t.put("app/db", "other")
        if is_copy:
            shutil.copytree(tmp_path / "other", tmp_path / "first", ignore=shutil.ignore_patterns("*.sock"))
        with member.serving("--data-dir=first"):
            for _ in range(10):
                t.put("app/db", "first")
            config, watch = t.config("app/", dict[str, str]), t.watch("app/")
            t.register("web/1", "h:1")
            t.elect("job", value="me", ttl=3)(lambda me: me.lost())
            wait_until(lambda: t.leader("job"))
        with member.serving("--data-dir=other"):
            with pytest.raises(Compacted):
                next(watch)
            wait_until(lambda: config.value == {"db": "other"} and config.status.connected)
            wait_until(lambda: t.get("services/web/1") and t.leader("job"))
            t.close()


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forked_child_keeps_the_instances_that_a_new_store_lacks(tmp_path: Path) -> None:
    member = Member(tmp_path)
    with Tenure(member.address, timeout=PATIENCE) as t:
        with member.serving("--data-dir=first"):
            t.put("services/web/1", "h:1")
            web = t.services("web")
        with member.serving("--data-dir=other"):
            if (child := os.fork()) == 0:
                try:
                    wait_until(lambda: web.status.connected)
                    os._exit(0 if web.value and not web.status.current else 1)
                finally:
                    os._exit(2)
            assert os.waitpid(child, 0)[1] == 0


def test_everything_goes_on_after_a_restore(tmp_path: Path) -> None:
    root = "--user=root:password1"
    with Member(tmp_path).serving() as member:
        member.run("auth", "enable", root)
        with Tenure(member.address, user="root", password="password1", timeout=PATIENCE) as t:
            t.put("app/db", "good")
            member.run("snapshot", "save", "saved", root)
            t.put("app/db", "bad")
            config = t.config("app/", dict[str, str])
            t.register("web/1", "h:1")
            campaigns = [t.elect("job", value=name, ttl=3)(lambda me: me.lost()) for name in "ab"]
            wait_until(lambda: t.leader("job"))
            member.run("snapshot", "restore", "saved", "--confirm=tenure", root)
            wait_until(lambda: config.value == {"db": "good"} and t.get("services/web/1"))
            wait_until(lambda: len(t.list("_tenure/elections/")) == len(campaigns))


def test_connection_without_a_leader_is_not_reused() -> None:
    ports: list[int] = []

    class Balancer(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            ports.append(self.client_address[1])
            body = b'{"code":"no-leader","retryable":true}' if ports[-1] == ports[0] else b'{"leader":null}'
            self.send_response(503 if ports[-1] == ports[0] else 200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Balancer) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        with Tenure(f"127.0.0.1:{server.server_port}") as t:
            assert t.leader("job") is None and ports.count(ports[0]) == 1
        server.shutdown()
