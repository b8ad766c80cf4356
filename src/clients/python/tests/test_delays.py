"""Requests that overtake each other on their way to a member."""

import contextlib
import socket
import threading
import time
from socketserver import BaseRequestHandler, ThreadingTCPServer

from conftest import PATIENCE, Member

from tenure import Tenure


class SlowProxy(ThreadingTCPServer):
    """Holds back the first `PUT` for a second, even if its sender hangs up. It passes on all else but further `PUT`s.

    The client repeats the request after a second too, and that repetition must not overtake it.
    """

    daemon_threads = True

    def __init__(self, target: str) -> None:
        super().__init__(("127.0.0.1", 0), Forwarder)
        host, port = target.split(":")
        self.target = (host, int(port))
        self.is_holding, self.is_answered = threading.Event(), threading.Event()


class Forwarder(BaseRequestHandler):
    server: SlowProxy

    def handle(self) -> None:
        self.is_delayed = False
        with socket.create_connection(self.server.target) as member, contextlib.suppress(OSError):
            threading.Thread(target=self.return_answers, args=[member], daemon=True).start()
            while data := self.request.recv(65536):
                if data.startswith(b"PUT "):
                    if self.server.is_holding.is_set():
                        continue
                    self.is_delayed = True
                    self.server.is_holding.set()
                    time.sleep(1)
                member.sendall(data)
            self.server.is_answered.wait(PATIENCE)

    def return_answers(self, member: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := member.recv(65536):
                if self.is_delayed:
                    self.server.is_answered.set()
                self.request.sendall(data)


def test_campaign_that_is_stopped_during_its_first_request_leaves_no_claim(t: Tenure, member: Member) -> None:
    with SlowProxy(member.address) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        with Tenure(f"127.0.0.1:{proxy.server_address[1]}") as slow:
            campaign = slow.elect("overtaken")(lambda me: me.lost())
            assert proxy.is_holding.wait(PATIENCE)
            campaign.stop()
            assert proxy.is_answered.wait(PATIENCE)
            assert t.leader("overtaken") is None
        proxy.shutdown()
