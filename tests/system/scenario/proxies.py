"""TCP proxies in front of the members' ports, which inject network faults.

Each client has its own proxies, so a fault affects only one client. Every fault counts its hits, because a fault that
affected no traffic tests nothing. This module must not know what a scenario is.
"""

import asyncio
import contextlib
import os
import re
import socket
import struct
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from launcher import HOST, Port

POLL_INTERVAL = 0.02
PEER_HOLD_MAX = 5.0
REQUEST_LINE = re.compile(rb"([A-Z]+ /\S*) HTTP/1\.1\r\n")
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HTTP2_FRAME_HEADER = struct.Struct("!BHBxI")
HTTP2_DATA, HTTP2_HEADERS = 0, 1
# The status of every answer over gRPC. It matches whichever status a step asks for.
GRPC_ANSWER = -1
STATUS_LINE = re.compile(rb"HTTP/1\.1 (\d{3})")
CONNECTION_FAULTS = ("refuse", "stall", "answer")
REQUEST_FAULTS = ("delay", "drop-answer", "withhold-answer")
THROTTLED = '{"code":"throttled","title":"Throttled","status":429,"applied":"no","retryable":true}'
# From sock_diag(7), which also defines the layout of the messages.
NETLINK_SOCK_DIAG = 4
SOCK_DIAG_BY_FAMILY = 20
NLM_F_REQUEST = 1
NETLINK_HEADER = struct.Struct("=IHHII")
INODE_OFFSET = NETLINK_HEADER.size + 68

# A filter gets each chunk before it is forwarded, and an empty one at the end. It may wait, or raise `ConnectionError`.
Filter = Callable[[bytes], Awaitable[None]]


async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, inspect: Filter) -> None:
    with contextlib.suppress(OSError):
        while chunk := await reader.read(1 << 16):
            await inspect(chunk)
            # After the caller has gone, the filter must still see the answer to a request that was held back.
            if not writer.is_closing():
                writer.write(chunk)
                with contextlib.suppress(OSError):
                    await writer.drain()
    with contextlib.suppress(OSError):
        await inspect(b"")


class FrameReader:
    """Finds the frames in one direction of an HTTP/2 connection."""

    def __init__(self) -> None:
        self.rest = b""

    def read(self, chunk: bytes) -> Iterator[tuple[int, bytes]]:
        """Yields the stream and the payload of each DATA or HEADERS frame that the chunk completes."""
        self.rest += chunk.removeprefix(HTTP2_PREFACE)
        while len(self.rest) >= (start := HTTP2_FRAME_HEADER.size):
            high, low, kind, stream = HTTP2_FRAME_HEADER.unpack_from(self.rest)
            if len(self.rest) < (end := start + (high << 16) + low):
                return
            payload, self.rest = self.rest[start:end], self.rest[end:]
            if kind in (HTTP2_DATA, HTTP2_HEADERS):
                yield stream, payload


def format_answer(status: int) -> bytes:
    """429 is Tenure's request to retry. Any other status comes with a web page, as from a proxy."""
    kind, body = ("application/problem+json", THROTTLED) if status == 429 else ("text/html", "<h1>Sorry</h1>\n")
    head = f"HTTP/1.1 {status} X\r\nContent-Type: {kind}\r\nContent-Length: {len(body)}\r\nConnection: close"
    return f"{head}\r\n\r\n{body}".encode()


class Proxy:
    """Forwards connections to `target`. `make_filters` maps the caller's port to a filter for each direction."""

    def __init__(self, target: Port, make_filters: Callable[[int], tuple[Filter, Filter]]) -> None:
        self.port, self.target, self.make_filters = Port(), target, make_filters
        self.host = HOST
        self.server: asyncio.Server | None = None
        # While it is active, the proxy answers each request itself.
        self.answering: Fault | None = None
        self.connections: set[asyncio.Task[None]] = set()

    async def listen(self) -> None:
        self.server = self.server or await asyncio.start_server(self.accept, self.host, self.port.number)

    def refuse(self) -> None:
        """Stops listening, and breaks the open connections."""
        if self.server:
            self.server.close()
        self.server = None
        self.break_connections()

    def break_connections(self) -> None:
        for connection in self.connections:
            connection.cancel()

    def close(self) -> None:
        self.refuse()
        self.port.close()

    def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = asyncio.create_task(self.relay(reader, writer))
        self.connections.add(connection)
        connection.add_done_callback(self.connections.discard)
        connection.add_done_callback(lambda _: writer.close())
        if not self.server:
            connection.cancel()

    async def relay(self, caller_reader: asyncio.StreamReader, caller: asyncio.StreamWriter) -> None:
        if fault := self.answering:
            with contextlib.suppress(OSError):
                await caller_reader.read(1 << 16)
                fault.hits += 1
                caller.write(format_answer(fault.status))
                # Closing the connection while a body arrives would reset it.
                await caller_reader.read()
            return
        try:
            member_reader, member = await asyncio.open_connection(HOST, self.target.number)
        except OSError:
            return
        to_member, to_caller = self.make_filters((caller.get_extra_info("peername") or (HOST, 0))[1])
        ways = [
            asyncio.create_task(forward(caller_reader, member, to_member)),
            asyncio.create_task(forward(member_reader, caller, to_caller)),
        ]
        try:
            await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
        finally:
            member.close()
            for way in ways:
                way.cancel()


@dataclass
class Fault:
    """A fault between one client and some members. `request` and `times` apply to `REQUEST_FAULTS` only."""

    kind: str
    members: list[str]
    request: str = ""
    times: float = float("inf")
    status: int = 0
    hits: int = 0
    is_healed: bool = False

    async def wait_until_healed(self) -> None:
        while not self.is_healed:
            await asyncio.sleep(POLL_INTERVAL)


@dataclass
class Exchange:
    """A request such as `GET /v1/status`, and the member's response status, which is 0 until it responds."""

    member: str
    request: str
    fault: Fault | None = None
    status: int = 0
    was_held_back: bool = False


class ClientNetwork:
    """One client's proxies.

    It expects HTTP/1.1 without pipelining, where each request begins a chunk. Over gRPC, a message counts as the request
    whose line it contains, and a fault holds up its whole connection.
    """

    def __init__(self, members: dict[str, Port]) -> None:
        self.proxies = {name: self.make_proxy(name, port) for name, port in members.items()}
        self.faults: list[Fault] = []
        self.exchanges: list[Exchange] = []

    def share_one_port(self, addresses: list[str]) -> Port:
        """Moves the proxies to these addresses, so that one name can stand for all members."""
        port = Port()
        for proxy, address in zip(self.proxies.values(), addresses, strict=True):
            proxy.port.close()
            proxy.host, proxy.port = address, port
        return port

    def active_faults(self, member: str, *kinds: str) -> list[Fault]:
        return [one for one in self.faults if one.kind in kinds and member in one.members and not one.is_healed]

    async def update_listeners(self, dead_members: set[str]) -> None:
        """Refuses connections to a dead member, as its own port would."""
        for member, proxy in self.proxies.items():
            before, proxy.answering = proxy.answering, next(iter(self.active_faults(member, "answer")), None)
            if proxy.answering and proxy.answering is not before:
                proxy.break_connections()
            if member in dead_members or self.active_faults(member, "refuse"):
                proxy.refuse()
            else:
                await proxy.listen()

    def record_request(self, member: str, request: str) -> Exchange:
        faults = self.active_faults(member, *REQUEST_FAULTS)
        fault = next((one for one in faults if request.startswith(one.request) and one.times > 0), None)
        if fault:
            fault.times -= 1
        self.exchanges.append(Exchange(member, request, fault))
        return self.exchanges[-1]

    def make_proxy(self, member: str, target: Port) -> Proxy:
        async def stall() -> None:
            for fault in self.active_faults(member, "stall"):
                fault.hits += 1
                await fault.wait_until_healed()

        def make_filters(_: int) -> tuple[Filter, Filter]:
            # The last request on each stream. HTTP/1.1 has only the stream 0.
            streams = {0: Exchange(member, "")}
            frames: FrameReader | None = None
            answer_frames = FrameReader()

            def find_requests(chunk: bytes) -> list[tuple[int, re.Match[bytes] | None]]:
                nonlocal frames
                if chunk.startswith(HTTP2_PREFACE):
                    frames = FrameReader()
                if not frames:
                    return [(0, REQUEST_LINE.match(chunk))]
                return [(stream, REQUEST_LINE.search(payload)) for stream, payload in frames.read(chunk)]

            def find_answers(chunk: bytes) -> list[tuple[int, int]]:
                if frames:
                    return [(stream, GRPC_ANSWER) for stream, _ in answer_frames.read(chunk)]
                return [(0, int(line[1]))] if (line := STATUS_LINE.match(chunk)) else []

            async def to_member(chunk: bytes) -> None:
                for stream, line in find_requests(chunk):
                    if not line:
                        continue
                    exchange = streams[stream] = self.record_request(member, line[1].decode())
                    if exchange.fault and exchange.fault.kind == "delay":
                        exchange.fault.hits += 1
                        exchange.was_held_back = True
                        await exchange.fault.wait_until_healed()
                if chunk and not frames and self.active_faults(member, "stall"):
                    streams[0].was_held_back = True
                await stall()
                # A member drops a request whose caller has gone. A late request has to take effect to test anything.
                while not chunk and any(one.was_held_back and not one.status for one in streams.values()):
                    await asyncio.sleep(POLL_INTERVAL)

            async def to_client(chunk: bytes) -> None:
                for stream, status in find_answers(chunk):
                    if not (exchange := streams.get(stream)) or exchange.status:
                        continue
                    exchange.status = status
                    if exchange.fault and exchange.fault.kind != "delay":
                        exchange.fault.hits += 1
                        if exchange.fault.kind == "drop-answer":
                            raise ConnectionError
                        await exchange.fault.wait_until_healed()
                await stall()

            return to_member, to_client

        return Proxy(target, make_filters)


def find_socket_name(local_port: int, remote_port: int) -> str | None:
    """Returns the target of this connection's link in `/proc/PID/fd`.

    It asks the kernel for the one socket. On a busy machine, reading `/proc/net/tcp` outlasts an election timeout.
    """
    address, any_interface, no_cookie, all_states = socket.inet_aton(HOST), 0, -1, -1
    socket_id = struct.pack("!HH16s16sIq", local_port, remote_port, address, address, any_interface, no_cookie)
    request = struct.pack("=BBxxi", socket.AF_INET, socket.IPPROTO_TCP, all_states) + socket_id
    header = NETLINK_HEADER.pack(NETLINK_HEADER.size + len(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG) as kernel:
        kernel.send(header + request)
        answer = kernel.recv(4096)
    if NETLINK_HEADER.unpack_from(answer)[1] != SOCK_DIAG_BY_FAMILY:
        return None
    return f"socket:[{struct.unpack_from('=I', answer, INODE_OFFSET)[0]}]"


def has_open_file(pid: int, name: str) -> bool:
    for link in Path(f"/proc/{pid}/fd").glob("*"):
        with contextlib.suppress(OSError):
            if os.readlink(link) == name:
                return True
    return False


class PeerNetwork:
    """The proxies between members. Their traffic is encrypted, so the caller is found by its socket."""

    def __init__(self, members: dict[str, Port]) -> None:
        self.proxies = {name: self.make_proxy(name, port) for name, port in members.items()}
        self.pids: dict[str, int] = {}
        # While it is active, all bytes from and to its members are held back.
        self.isolation = Fault("isolate", [], is_healed=True)

    def find_caller(self, port: int, member: str) -> str | None:
        name = find_socket_name(port, self.proxies[member].port.number)
        return next((caller for caller, pid in self.pids.items() if name and has_open_file(pid, name)), None)

    def make_proxy(self, member: str, target: Port) -> Proxy:
        def make_filters(port: int) -> tuple[Filter, Filter]:
            caller: str | None = None

            async def hold_back(_: bytes) -> None:
                nonlocal caller
                fault = self.isolation
                if fault.is_healed:
                    return
                if member not in fault.members:
                    caller = caller or self.find_caller(port, member)
                    if not caller:
                        raise ConnectionError
                    if caller not in fault.members:
                        return
                fault.hits += 1
                # The `TimeoutError` breaks the connection, so that abandoned ones do not pile up.
                await asyncio.wait_for(fault.wait_until_healed(), PEER_HOLD_MAX)

            return hold_back, hold_back

        return Proxy(target, make_filters)
