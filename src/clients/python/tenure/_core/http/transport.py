"""Sends requests, and decides when to fail over. Only this module and its pool know the HTTP library.

A slow attempt is not cancelled. Another one starts beside it, and the first answer wins. So a paused member costs only
a short delay, and a cluster that is slow everywhere still gets its time.

Invariants: a write is reported as not applied only if no attempt may have applied it. A redirect is never followed,
because that would send credentials and values to an address that the program has not named.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import json
import logging
import math
import socket
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, Callable

import aiohttp
from yarl import URL

from ..._values import Json
from ..native import get_original
from ..timing import cancel, now, time_limit
from .authorization import Authorization
from .failure import Failure, Kind, Redirected
from .pool import Pool
from .request import Request
from .settings import Settings
from .tls import TlsFiles

HEDGE_DELAY = 1.0
# One endpoint may be a load balancer, so a slow request is hedged as if there were at least this many.
MEMBERS_ASSUMED = 3
# The pause after every endpoint has failed once. It doubles up to the hedge delay.
ROUND_PAUSE = 0.05
# No endpoint is tried again with less time left. An attempt that the timeout cuts off makes a write's outcome unknown.
RETRY_TIME_MIN = 0.1
# Extra time after the timeout, so that the member's more precise error can arrive first.
GRACE = 1.0
CONNECT_TIMEOUT = 2.0
KEEPALIVE_IDLE = 30
# aiohttp warns about larger bodies unless they come as a file.
INLINE_BYTES_MAX = 1 << 20
# An entry of the largest request (64 MiB) with every byte escaped, plus its field names.
LINE_BYTES_MAX = 385 << 20


@dataclass(frozen=True)
class Patience:
    # How long an attempt may take, on top of the request's `wait`, before the next one starts.
    hedge_after: float = HEDGE_DELAY
    # When to give up. Infinity tries each endpoint once, apart from hedging.
    until: float = math.inf


ONE_ROUND = Patience()


@dataclass(frozen=True)
class Answer:
    status: int
    json: Json
    # When the attempt that got this answer was sent. A lease's time counts from then.
    sent: float


def parse_object(raw: bytes | bytearray) -> Json | None:
    try:
        parsed = json.loads(raw)
    except (ValueError, RecursionError):
        return None
    return parsed if isinstance(parsed, dict) else None


def parse_answer(endpoint: str, raw: bytes | bytearray) -> Json:
    parsed = parse_object(raw)
    if parsed is None:
        raise Failure(Kind.OTHER, f"{endpoint} does not answer as a Tenure member: the answer is not the expected JSON")
    return parsed


@contextlib.contextmanager
def classifying_errors(endpoint: str, is_read: bool) -> Iterator[None]:
    """Turns network errors into failures, by whether anything may have been sent."""
    try:
        yield
    except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
        raise Failure(Kind.UNAVAILABLE, f"cannot reach {endpoint}: {error.__cause__ or error}") from None
    except (aiohttp.ClientError, OSError, asyncio.TimeoutError) as error:
        raise Failure.from_silence(endpoint, is_read, str(error) or "timed out") from None


class Stream:
    """An answer of one JSON object per line."""

    def __init__(self, endpoint: str, response: aiohttp.ClientResponse) -> None:
        self.endpoint, self._response, self._buffer = endpoint, response, bytearray()
        revision = response.headers.get("Tenure-Revision", "")
        self.revision = int(revision) if revision.isdecimal() else None
        self.store = response.headers.get("Tenure-Store")
        self.client_address = response.headers.get("Tenure-Client-Address")
        self.on_disconnect = response.headers.get("Tenure-On-Disconnect")

    def is_direct(self) -> bool:
        """Whether the member sees this very socket as its peer."""
        connection = self._response.connection
        if not (connection and connection.transport and (local := connection.transport.get_extra_info("sockname"))):
            return False
        host = local[0].partition("%")[0].removeprefix("::ffff:")
        return self.client_address in (f"{host}:{local[1]}", f"[{host}]:{local[1]}")

    async def read_line(self) -> Json:
        """Raises a failure at the end too, because these streams end only when their member goes away."""
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) <= 0:
            if end == 0:
                del self._buffer[0]
                continue
            searched = len(self._buffer)
            if searched > LINE_BYTES_MAX:
                raise Failure(Kind.OTHER, f"{self.endpoint} has sent a line of more than {LINE_BYTES_MAX} bytes")
            with classifying_errors(self.endpoint, True):
                chunk = b"" if self._response.content.at_eof() else await self._response.content.readany()
            if not chunk:
                raise Failure.from_silence(self.endpoint, True, "the stream has ended")
            self._buffer += chunk
        line = parse_answer(self.endpoint, self._buffer[:end])
        del self._buffer[: end + 1]
        if line.get("type") == "problem":
            raise Failure.from_problem(line.get("problem", line), True)
        return line

    def close(self) -> None:
        self._response.close()


class Transport:
    def __init__(self, settings: Settings, on_socket: Callable[[socket.socket], None]) -> None:
        def create_socket(address: Any) -> socket.socket:
            created: socket.socket = get_original("socket", "socket")(*address[:3])
            on_socket(created)
            # A stream without a time limit would otherwise never notice that its member's host has vanished.
            with contextlib.suppress(OSError, AttributeError):
                created.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
                created.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_IDLE)
            return created

        self.timeout, self._settings, self._endpoints = settings.timeout, settings, settings.endpoints
        # The index of the endpoint to try first, normally the last one that answered.
        self.current = 0
        self._warned_endpoints: set[str] = set()
        self.authorization = Authorization(settings.authorization)
        self._pool = Pool(limit=0, socket_factory=create_socket, resolver=aiohttp.ThreadedResolver())
        self._session = aiohttp.ClientSession(
            connector=self._pool,
            skip_auto_headers=("Content-Type", "Accept-Encoding"),
            cookie_jar=aiohttp.DummyCookieJar(),
            timeout=aiohttp.ClientTimeout(connect=min(self.timeout, CONNECT_TIMEOUT)),
            trust_env=False,
        )

    async def close(self) -> None:
        await self._session.close()

    def leave(self, index: int) -> None:
        """Starts later requests elsewhere, unless another endpoint has answered since."""
        self._pool.retire(self._endpoints[index])
        if self.current == index:
            self.current = (index + 1) % len(self._endpoints)

    def patience(self, timeout: float | None = None) -> Patience:
        timeout = timeout or self.timeout
        return Patience(min(HEDGE_DELAY, timeout / 4), now() + timeout)

    async def _open(self, endpoint: str, request: Request) -> aiohttp.ClientResponse:
        async def send_once(sent: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
            # aiohttp repeats a PUT or DELETE after a broken connection, and reports only the second error. That would
            # hide an attempt that may have been applied. It does not repeat after an error that it does not know.
            with classifying_errors(endpoint, request.is_read):
                return await send(sent)

        tls = self._settings.tls
        response = await self._session.request(
            request.method,
            URL(endpoint + request.with_query(ns=self._settings.namespace).target(), encoded=True),
            headers={**request.headers, **await self.authorization.headers()},
            ssl=tls.current_context() if isinstance(tls, TlsFiles) else tls or True,
            data=io.BytesIO(request.body) if request.body and len(request.body) > INLINE_BYTES_MAX else request.body,
            allow_redirects=False,
            middlewares=(send_once,),
        )
        if response.status < 300 or (response.status == 304 and "If-None-Match" in request.headers):
            return response
        if response.status < 400:
            response.close()
            message = describe_redirect(endpoint, response.status, response.headers.get("Location"))
            # Failover, watches and campaigns would otherwise hide it.
            if endpoint not in self._warned_endpoints:
                self._warned_endpoints.add(endpoint)
                logging.getLogger("tenure").warning("%s", message)
            raise Redirected(message)
        if response.status == 503:
            self._pool.retire(endpoint)
        failure = await read_refusal(endpoint, request, response)
        if request.legacy_path and failure.refuses_parameter("name_encoding"):
            legacy = replace(request.with_query(name_encoding=None), path=request.legacy_path, legacy_path=None)
            return await self._open(endpoint, legacy)
        raise failure

    async def _attempt(self, index: int, request: Request) -> Answer:
        endpoint, sent = self._endpoints[index], now()
        with classifying_errors(endpoint, request.is_read):
            async with time_limit(self.timeout + request.wait + GRACE), await self._open(endpoint, request) as response:
                body = await response.read()
        if response.status in (204, 304):
            return Answer(response.status, {}, sent)
        return Answer(response.status, parse_answer(endpoint, body), sent)

    def _round(self) -> list[int]:
        return [(self.current + step) % len(self._endpoints) for step in range(len(self._endpoints))]

    async def send_once(self, request: Request) -> Answer:
        """Tries the next endpoint only if the request has certainly had no effect."""
        failure = None
        for index in self._round():
            try:
                answer = await self._attempt(index, request)
            except Failure as error:
                if error.kind is Kind.OUTCOME_UNKNOWN:
                    self.leave(index)
                if not error.can_fail_over:
                    raise
                failure = more_telling(failure, error)
            else:
                self.current = index
                return answer
        assert failure
        raise failure

    async def open_stream_at(self, endpoint: str, request: Request) -> Stream:
        return Stream(endpoint, await self._open(endpoint, request))

    async def open_stream(self, request: Request, timeout: float | None) -> Stream:
        """Tries each endpoint once. It gives up after one has been silent for `timeout`, and leaves that one."""
        failure = None
        for index in self._round():
            endpoint = self._endpoints[index]
            try:
                async with time_limit(timeout):
                    stream = await self.open_stream_at(endpoint, request)
            except asyncio.TimeoutError:
                self.leave(index)
                raise Failure.from_silence(endpoint, True, "timed out") from None
            except Failure as error:
                if not error.can_fail_over:
                    raise
                failure = more_telling(failure, error)
            else:
                self.current = index
                return stream
        assert failure
        raise failure

    async def send(self, request: Request, patience: Patience | None = None) -> Answer:
        """Sends a read, or a write that has the same effect however often it arrives, until a member answers."""
        patience, order = patience or self.patience(), self._round()
        running: dict[asyncio.Task[Answer], int] = {}
        started, next_start, pause = 0, now(), ROUND_PAUSE
        failure: Failure | None = None
        uncertain: Failure | None = None
        redirecting: set[int] = set()
        try:
            while True:
                if ended := next((task for task in running if task.done()), None):
                    index = running.pop(ended)
                    error = ended.exception()
                    if not isinstance(error, Failure):
                        self.current = index
                        return ended.result()
                    if isinstance(error, Redirected):
                        redirecting.add(index)
                        # A write with an unknown outcome is repeated, because a member may still tell its result.
                        if len(redirecting) == len(order) and not running and not uncertain:
                            error.is_from_all = True
                            raise error
                    else:
                        redirecting.discard(index)
                    if error.kind is Kind.OUTCOME_UNKNOWN:
                        uncertain = error
                    elif error.can_fail_over:
                        failure = more_telling(failure, error)
                    else:
                        self.current, failure = index, error
                        if request.is_read or error.is_result_of_write:
                            raise error
                        break
                    next_start = now()
                    if started % len(order) == 0:
                        next_start += pause
                        pause = min(pause * 2, max(patience.hedge_after, ROUND_PAUSE))
                    continue
                may_retry = max(next_start, now()) + RETRY_TIME_MIN < patience.until < math.inf
                may_hedge = bool(running) and started < MEMBERS_ASSUMED and patience.until == math.inf
                has_room = len(running) <= max(len(order), MEMBERS_ASSUMED)
                may_start = has_room and (started < len(order) or may_retry or may_hedge)
                if now() >= patience.until or not (may_start or running or patience.until < math.inf):
                    break
                if may_start and now() >= next_start:
                    index = order[started % len(order)]
                    if index in running.values():
                        self._pool.retire(self._endpoints[index])
                    running[asyncio.ensure_future(self._attempt(index, request))] = index
                    started, next_start = started + 1, now() + request.wait + patience.hedge_after
                left = min(patience.until, next_start if may_start else now() + HEDGE_DELAY) - now()
                if running:
                    await asyncio.wait(running, timeout=left, return_when=asyncio.FIRST_COMPLETED)
                else:
                    await asyncio.sleep(left)
        finally:
            for task in running:
                cancel(task)
            await asyncio.gather(*running, return_exceptions=True)
        endpoint = self._endpoints[order[0]]
        if running and not request.is_read:
            uncertain = uncertain or Failure.from_silence(endpoint, False, "timed out")
        raise uncertain or failure or Failure.from_silence(endpoint, True, "timed out")


def more_telling(earlier: Failure | None, later: Failure) -> Failure:
    """A member's own error says more than a redirect, and that says more than an endpoint being unreachable."""
    if earlier and (earlier.problem or (isinstance(earlier, Redirected) and not later.problem)):
        return earlier
    return later


def describe_redirect(endpoint: str, status: int, location: str | None) -> str:
    """Leaves out the target's user and query, which may be secret."""
    where, advice = "", "put the address of a member in the endpoints"
    with contextlib.suppress(ValueError):
        own = URL(endpoint)
        target = own.join(URL(location or ""))
        if location and target.scheme in ("http", "https") and target.host:
            # An endpoint without a port would mean 2379.
            address = f"{target.scheme}://{target.host_subcomponent}:{target.port}"
            where = f" to {address}{target.raw_path}"
            if (target.scheme, target.host, target.port) != (own.scheme, own.host, own.port):
                advice = f"if that is your cluster, put {address} in the endpoints"
    return f"{endpoint} redirects{where} (HTTP status {status}), and redirects are not followed: {advice}"


async def read_refusal(endpoint: str, request: Request, response: aiohttp.ClientResponse) -> Failure:
    status, body = response.status, b""
    # The status already gives the outcome. A truncated body only loses the explanation.
    with contextlib.suppress(aiohttp.ClientError, OSError, asyncio.TimeoutError):
        async with response, time_limit(GRACE):
            body = await response.read()
    problem = parse_object(body) or {}
    if not problem.get("code"):
        # The answer may be a proxy's, so the outcome of a write is unknown.
        problem = {"detail": f"HTTP status {status} from {endpoint}", "applied": "unknown" if status >= 500 else None}
    # A member sends `Tenure-Served-By`, except before it has joined a cluster. Then it sends a retryable problem.
    if status in (502, 503, 504) and "Tenure-Served-By" not in response.headers and not problem.get("retryable"):
        return Failure.from_silence(endpoint, request.is_read, f"a proxy answered with status {status}")
    return Failure.from_problem({**problem, "status": status}, request.is_read)
