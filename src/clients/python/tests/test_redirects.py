"""Endpoints that answer with a redirect, as a proxy from HTTP to HTTPS does."""

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from conftest import Member, free_address

from tenure import OutcomeUnknown, Tenure, Unavailable

# Longer than a test may take, so a call that waits for its timeout fails the test.
NEVER = 300


class Proxy(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.location: str | None = None
        # The statuses to answer with. The last one is repeated.
        self.statuses = [308]
        self.requests = 0


class Handler(BaseHTTPRequestHandler):
    server: Proxy

    def do_GET(self) -> None:
        proxy = self.server
        proxy.requests += 1
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(proxy.statuses.pop(0) if len(proxy.statuses) > 1 else proxy.statuses[0])
        if proxy.location:
            self.send_header("Location", proxy.location)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_PUT = do_POST = do_DELETE = do_GET

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def proxy() -> Iterator[Proxy]:
    with Proxy() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize("status", [301, 302, 303, 304, 307, 308])
def test_redirect_fails_at_once(t: Tenure, member: Member, proxy: Proxy, status: int) -> None:
    proxy.statuses, proxy.location = [status], f"http://{member.address}/v1/kv/redirected"
    with Tenure(proxy.address, timeout=NEVER) as client:
        for call in (
            lambda: client.get("redirected"),
            lambda: client.put("redirected", "v"),
            lambda: client.watch("redirected"),
            lambda: client.lock("redirected"),
            lambda: client.lock("redirected", wait=0),
            lambda: client.register("redirected/1", "h:1"),
            lambda: client.services("redirected"),
        ):
            with pytest.raises(Unavailable, match=f"put http://{member.address} in the endpoints"):
                call()
    assert t.get("redirected") is None


@pytest.mark.parametrize(
    ("location", "expected"),
    [
        ("https://ann:s3cret@localhost/x?s3cret", "to https://localhost:443/x .* put https://localhost:443 in"),
        ("/login", r":\d+/login .* put the address of a member"),
        ("http://[", "put the address of a member"),
        (None, "put the address of a member"),
    ],
)
def test_error_names_the_target(proxy: Proxy, location: str | None, expected: str) -> None:
    proxy.location = location
    with Tenure(proxy.address, timeout=NEVER) as client, pytest.raises(Unavailable, match=expected) as error:
        client.get("k")
    assert "s3cret" not in str(error.value)


def test_next_endpoint_serves(member: Member, proxy: Proxy, caplog: pytest.LogCaptureFixture) -> None:
    with Tenure([proxy.address, proxy.address, member.address], timeout=NEVER) as client:
        assert client.add("redirect/count") == 1
    assert proxy.requests == 2 and caplog.text.count("redirects are not followed") == 1


def test_redirect_says_more_than_an_unreachable_endpoint(proxy: Proxy) -> None:
    with Tenure([proxy.address, free_address()], timeout=2) as client, pytest.raises(Unavailable, match="redirects"):
        client.get("k")


def test_redirect_does_not_hide_an_unknown_outcome(proxy: Proxy) -> None:
    proxy.statuses = [504, 308]
    with Tenure(proxy.address, timeout=2) as client, pytest.raises(OutcomeUnknown):
        client.put("k", "v")
