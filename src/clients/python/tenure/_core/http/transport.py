"""Sends requests, and decides when to fail over. Only this package knows the HTTP library.

A slow attempt is not cancelled. Another one starts beside it, and the first answer wins. So a paused member costs only
a short delay, and a cluster that is slow everywhere still gets its time.

Invariants: a write is reported as not applied only if no attempt may have applied it. A redirect is never followed,
because that would send credentials and values to an address that the program has not named.
"""

import asyncio
import contextlib
import io
import json
import logging
import math
import socket
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import aiohttp
from yarl import URL

from ..._values import Json
from ..native import get_original
from ..timing import add_jitter, now
from .authorization import Authorization
from .failure import Failure, Kind, Redirected
from .names import Host, Resolver
from .pool import Pool
from .request import Request
from .retry import RetryState
from .settings import Settings
from .tls import TlsFiles

# A member sends this header, except before it has joined a cluster. Then it sends a retryable problem.
SERVED_BY = "Tenure-Served-By"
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


class Route(NamedTuple):
    """One address of an endpoint. Failover goes through all routes."""

    endpoint: str
    # The position among the addresses of the endpoint's name.
    address_index: int
    # The position among the endpoints, of which two may be the same.
    place: int = 0


@dataclass(frozen=True)
class Patience:
    # How long an attempt may take, on top of the request's `wait`, before the next one starts.
    hedge_after: float = HEDGE_DELAY
    # When to give up. Infinity tries each route once, apart from hedging.
    until: float = math.inf


ONE_ROUND = Patience()


@dataclass(frozen=True)
class Answer:
    status: int
    json: Json
    # When the attempt that got this answer was sent. A lease's time counts from then.
    sent: float


def parse_object(raw: str | bytes | bytearray) -> Json | None:
    try:
        parsed = json.loads(raw)
    except ValueError, RecursionError:
        return None
    return parsed if isinstance(parsed, dict) else None


def parse_answer(endpoint: str, raw: bytes | bytearray) -> Json:
    parsed = parse_object(raw)
    if parsed is None:
        raise Failure.from_foreign_answer(endpoint, "the answer is not the expected JSON")
    return parsed


@contextlib.contextmanager
def classifying_errors(endpoint: str, is_read: bool) -> Iterator[None]:
    """Turns network errors into failures, by whether anything may have been sent."""
    try:
        yield
    except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
        raise Failure(Kind.UNAVAILABLE, f"cannot reach {endpoint}: {error.__cause__ or error}") from None
    except (TimeoutError, aiohttp.ClientError, OSError) as error:
        raise Failure.from_silence(endpoint, is_read, str(error) or "timed out") from None


class Stream:
    """An answer of one JSON object per line."""

    def __init__(self, route: Route, response: aiohttp.ClientResponse) -> None:
        self.route, self.endpoint, self._response, self._buffer = route, route.endpoint, response, bytearray()
        revision = response.headers.get("Tenure-Revision", "")
        self.revision = int(revision) if revision.isdecimal() else None
        self.store = response.headers.get("Tenure-Store")

    def is_direct(self) -> bool:
        """Whether the member sees this very socket as its peer."""
        connection = self._response.connection
        if not (connection and connection.transport and (local := connection.transport.get_extra_info("sockname"))):
            return False
        host = local[0].partition("%")[0].removeprefix("::ffff:")
        return self._response.headers.get("Tenure-Client-Address") in (f"{host}:{local[1]}", f"[{host}]:{local[1]}")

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
        if (line := parse_object(self._buffer[:end])) is None:
            failure = Failure.from_foreign_answer(self.endpoint, "a line is not the expected JSON")
            # A member would send the same line again.
            failure.is_foreign = SERVED_BY not in self._response.headers
            raise failure
        del self._buffer[: end + 1]
        if line.get("type") == "problem":
            raise Failure.from_problem(line.get("problem", line), True)
        return line

    def peek_lines(self) -> Iterator[Json]:
        """Yields the lines that have arrived and are not read yet, up to the first invalid one."""
        start = 0
        while (end := self._buffer.find(b"\n", start)) > 0 and (line := parse_object(self._buffer[start:end])):
            yield line
            start = end + 1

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

        self.timeout, self._settings, self._create_socket = settings.timeout, settings, create_socket
        self.namespace = settings.namespace
        self._hosts = {endpoint: Host(URL(endpoint, encoded=True).raw_host or "") for endpoint in settings.endpoints}
        # The route to try first, normally the last one that answered.
        self.current = Route(settings.endpoints[0], 0)
        self._warned_endpoints: set[str] = set()
        self._authorization, self.retries = Authorization(settings), RetryState(settings)
        self._sessions: dict[Route, aiohttp.ClientSession] = {}

    async def close(self) -> None:
        await asyncio.gather(*(session.close() for session in self._sessions.values()))
        await asyncio.gather(*(host.close() for host in self._hosts.values()))

    def _find_session(self, route: Route) -> aiohttp.ClientSession:
        if route not in self._sessions:
            resolver = Resolver(self._hosts[route.endpoint], route.address_index)
            self._sessions[route] = aiohttp.ClientSession(
                connector=Pool(limit=0, socket_factory=self._create_socket, resolver=resolver, use_dns_cache=False),
                skip_auto_headers=("Content-Type", "Accept-Encoding"),
                cookie_jar=aiohttp.DummyCookieJar(),
                timeout=aiohttp.ClientTimeout(connect=min(self.timeout, CONNECT_TIMEOUT)),
                trust_env=False,
            )
        return self._sessions[route]

    def _retire_connections(self, route: Route) -> None:
        if isinstance(pool := self._find_session(route).connector, Pool):
            pool.retire()

    def _round(self, first: Route) -> list[Route]:
        """Each address of a name counts as an endpoint. So this changes when a name is looked up."""
        routes = [
            Route(endpoint, address, place)
            for place, endpoint in enumerate(self._settings.endpoints)
            for address in range(self._hosts[endpoint].count_addresses())
        ]
        start = routes.index(first) if first in routes else 0
        return routes[start:] + routes[:start]

    def leave(self, route: Route) -> None:
        """Starts later requests elsewhere, unless another route has answered since."""
        self._retire_connections(route)
        if self.current == route:
            self.current = [*self._round(route), route][1]

    def patience(self, timeout: float | None = None) -> Patience:
        timeout = timeout or self.timeout
        return Patience(min(HEDGE_DELAY, timeout / 4), now() + timeout)

    async def _open(self, route: Route, request: Request) -> aiohttp.ClientResponse:
        """Sends the request again if the credentials have been replaced."""
        sent_with = self._authorization.source
        try:
            response = await self._open_and_check_status(route, request)
        except Failure as failure:
            self.retries.record(failure)
            if failure.code == "unauthenticated":
                await self._authorization.read_again()
                if self._authorization.source != sent_with:
                    return await self._open(route, request)
            raise
        self.retries.record(None)
        return response

    async def _open_and_check_status(self, route: Route, request: Request) -> aiohttp.ClientResponse:
        async def send_once(sent: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
            # aiohttp repeats a PUT or DELETE after a broken connection, and reports only the second error. That would
            # hide an attempt that may have been applied. It does not repeat after an error that it does not know.
            with classifying_errors(endpoint, request.is_read):
                return await send(sent)

        endpoint, tls = route.endpoint, self._settings.tls
        try:
            await self._hosts[endpoint].wait_until_known(self.timeout)
        except OSError as error:
            raise Failure(Kind.UNAVAILABLE, f"cannot reach {endpoint}: {error}") from None
        response = await self._find_session(route).request(
            request.method,
            URL(endpoint + request.with_query(ns=self._settings.namespace).target(), encoded=True),
            headers={**request.headers, **await self._authorization.headers()},
            ssl=tls.current_context() if isinstance(tls, TlsFiles) else tls or True,
            data=io.BytesIO(request.body) if request.body and len(request.body) > INLINE_BYTES_MAX else request.body,
            allow_redirects=False,
            middlewares=(send_once,),
        )
        if response.status < 300 and response.content_type == "text/html" and SERVED_BY not in response.headers:
            response.close()
            raise Failure.from_foreign_answer(endpoint, "it has sent a web page")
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
            self._retire_connections(route)
        raise await read_refusal(endpoint, request, response)

    async def _attempt(self, route: Route, request: Request) -> Answer:
        sent = now()
        with classifying_errors(route.endpoint, request.is_read):
            async with (
                asyncio.timeout(self.timeout + request.wait + GRACE),
                await self._open(route, request) as response,
            ):
                body = await response.read()
        if response.status in (204, 304):
            return Answer(response.status, {}, sent)
        return Answer(response.status, parse_answer(route.endpoint, body), sent)

    async def _fail_over[T](self, attempt: Callable[[Route], Awaitable[T]]) -> T:
        """Tries the next route only if the request has certainly had no effect."""
        first, failure, tried = self.current, None, 0
        while tried < len(order := self._round(first)):
            route, tried = order[tried], tried + 1
            try:
                result = await attempt(route)
            except Failure as error:
                if error.kind is Kind.OUTCOME_UNKNOWN or error.is_foreign:
                    self.current = route
                    self.leave(route)
                if not error.can_fail_over:
                    raise
                failure = more_telling(failure, error)
            else:
                self.current = route
                return result
        assert failure
        raise failure

    async def send_once(self, request: Request) -> Answer:
        return await self._fail_over(lambda route: self._attempt(route, request))

    async def open_stream_at(self, route: Route, request: Request) -> Stream:
        return Stream(route, await self._open(route, request))

    async def open_stream(self, request: Request, timeout: float) -> Stream:
        """Tries each route once. It gives up after one has been silent for `timeout`, and leaves that one."""
        tried = self.current

        async def attempt(route: Route) -> Stream:
            nonlocal tried
            tried = route
            async with asyncio.timeout(timeout):
                return await self.open_stream_at(route, request)

        try:
            return await self._fail_over(attempt)
        except TimeoutError:
            self.leave(tried)
            raise Failure.from_silence(tried.endpoint, True, "timed out") from None

    async def send(self, request: Request, patience: Patience | None = None) -> Answer:
        """Sends a read, or a write that has the same effect however often it arrives, until a member answers."""
        patience, first = patience or self.patience(), self.current
        running: dict[asyncio.Task[Answer], Route] = {}
        started, next_start, pause = 0, now(), ROUND_PAUSE
        failure: Failure | None = None
        uncertain: Failure | None = None
        redirecting: set[Route] = set()
        try:
            while True:
                order = self._round(first)
                if ended := next((task for task in running if task.done()), None):
                    route = running.pop(ended)
                    error = ended.exception()
                    if not isinstance(error, Failure):
                        self.current = route
                        return ended.result()
                    if isinstance(error, Redirected):
                        redirecting.add(route)
                        # A write with an unknown outcome is repeated, because a member may still tell its result.
                        if len(redirecting) == len(order) and not running and not uncertain:
                            error.is_from_all = True
                            raise error
                    else:
                        redirecting.discard(route)
                    if error.kind is Kind.OUTCOME_UNKNOWN:
                        uncertain = error
                    elif error.can_fail_over:
                        failure = more_telling(failure, error)
                    else:
                        self.current, failure = route, error
                        if error.is_foreign:
                            self.leave(route)
                        if request.is_read or error.is_result_of_write:
                            raise error
                        break
                    next_start = now()
                    if started % len(order) == 0:
                        next_start += add_jitter(pause)
                        pause = min(pause * 2, max(patience.hedge_after, ROUND_PAUSE))
                    continue
                may_retry = max(next_start, now()) + RETRY_TIME_MIN < patience.until < math.inf
                may_hedge = bool(running) and started < MEMBERS_ASSUMED and patience.until == math.inf
                has_room = len(running) <= max(len(order), MEMBERS_ASSUMED)
                may_start = has_room and (started < len(order) or may_retry or may_hedge)
                if now() >= patience.until or not (may_start or running or patience.until < math.inf):
                    break
                if may_start and now() >= next_start:
                    route = order[started % len(order)]
                    if route in running.values():
                        self._retire_connections(route)
                    running[asyncio.ensure_future(self._attempt(route, request))] = route
                    started, next_start = started + 1, now() + request.wait + patience.hedge_after
                left = min(patience.until, next_start if may_start else now() + HEDGE_DELAY) - now()
                if running:
                    await asyncio.wait(running, timeout=left, return_when=asyncio.FIRST_COMPLETED)
                else:
                    await asyncio.sleep(left)
        finally:
            for task in running:
                task.cancel()
            await asyncio.gather(*running, return_exceptions=True)
        endpoint = first.endpoint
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
        async with response, asyncio.timeout(GRACE):
            body = await response.read()
    problem = parse_object(body) or {}
    is_foreign = not (problem.get("code") and isinstance(problem["code"], str))
    if is_foreign:
        # The answer may be a proxy's, so the outcome of a write is unknown.
        problem = {"detail": f"HTTP status {status} from {endpoint}", "applied": "unknown" if status >= 500 else None}
    # nginx can turn a 502 into a 404 after it has passed the request on, so a write's outcome is unknown there too.
    is_outage = (status == 404 and is_foreign) or (status in (502, 503, 504) and not problem.get("retryable"))
    if is_outage and SERVED_BY not in response.headers:
        return Failure.from_silence(endpoint, request.is_read, f"a proxy answered with status {status}")
    failure = Failure.from_problem({**problem, "status": status}, request.is_read)
    # A request that is too large would be refused at any time.
    failure.is_foreign = is_foreign and status not in (413, 414, 431)
    return failure
