"""Three members behind proxies, and the programs that use them. It must not know what a scenario is."""

import asyncio
import contextlib
import json
import signal
import ssl
import subprocess
import time
import uuid
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from launcher import HOST, ProcessGroup, create_cluster, form_cluster, format_options

from scenario.proxies import POLL_INTERVAL, ClientNetwork, PeerNetwork

MEMBERS = ["n1", "n2", "n3"]
# How long anything may take before the scenario counts as stuck.
PATIENCE = 45.0
REQUEST_TIMEOUT = 3.0
RETRY_DELAY = 0.1
# The timers are longer than the defaults, so that a busy machine causes few elections.
OPTIONS = {"auto-compact": "off", "heartbeat": "250ms", "election-timeout": "1s..2s"}

Json = dict[str, Any]


class ScenarioError(Exception):
    """The scenario has failed."""


async def poll(seconds: float = PATIENCE, interval: float = POLL_INTERVAL) -> AsyncIterator[None]:
    """Yields until the deadline and once more after it, so that a stall of this script cannot cause a failure."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        yield
        await asyncio.sleep(interval)
    yield


@dataclass
class Answer:
    """The status is 0 if there was no answer. The body is empty unless it is JSON."""

    status: int
    body: Json


class Cluster:
    """Three members. Without `can_isolate` they connect directly, so that this script cannot delay heartbeats."""

    def __init__(self, binary: Path, group: ProcessGroup, directory: Path, can_isolate: bool) -> None:
        self.binary, self.group, self.directory, self.can_isolate = binary, group, directory, can_isolate
        self.members = create_cluster(directory, OPTIONS, binary=binary)
        self.client_ports = {name: member.client for name, member in self.members.items()}
        self.peer_ports = {name: member.peer for name, member in self.members.items()}
        self.peers = PeerNetwork(self.peer_ports)
        for name, proxy in self.peers.proxies.items():
            self.members[name].options["advertise-peer"] = f"http://{proxy.port if can_isolate else proxy.target}"
        form_cluster(list(self.members.values()))
        self.networks: dict[str, ClientNetwork] = {}
        # Members and programs by name, except those that a step has killed.
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.paused: set[str] = set()
        self.tls: ssl.SSLContext | None = None
        # The header with which this script logs in, once a scenario manages users.
        self.authorization = ""

    async def start(self, leader: str | None) -> None:
        """Waits until all members know a leader, which is `leader` if one is given."""
        await self.start_members(MEMBERS)
        async for _ in poll(interval=RETRY_DELAY):
            self.check_processes()
            statuses = [(await self.send_to(name, "GET /v1/status")).body for name in MEMBERS]
            if not all(status.get("leader") for status in statuses):
                continue
            if not leader or all(status["leader"] == leader for status in statuses):
                return
            await self.send_to(leader, f"POST /v1/cluster/leader?to={leader}")
        raise ScenarioError(f"{leader} has not become the leader" if leader else "there is no leader")

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
        for process in self.processes.values():
            process.communicate()
        for proxies in (self.peers.proxies, *(network.proxies for network in self.networks.values())):
            for proxy in proxies.values():
                proxy.close()
        for port in (*self.client_ports.values(), *self.peer_ports.values()):
            port.close()

    def extra_settings(self, member: str) -> dict[str, str]:
        return {}

    async def start_members(self, names: list[str]) -> None:
        for name in names:
            member = self.members[name]
            member.flags = format_options(self.extra_settings(name))
            self.processes[name] = member.start(self.group)
            self.peers.pids[name] = self.processes[name].pid
            await self.peers.proxies[name].listen()
        await self.update_listeners()

    def add_network(self, program: str) -> ClientNetwork:
        self.networks[program] = ClientNetwork(self.client_ports)
        return self.networks[program]

    async def start_program(self, name: str, command: list[str], output: Path, **variables: str) -> None:
        """Starts a program whose network has been added."""
        await self.update_listeners()
        endpoints = ",".join(str(proxy.port) for proxy in self.networks[name].proxies.values())
        errors = self.directory / f"{name}.log"
        self.processes[name] = self.group.spawn(command, output, errors, **{"TENURE_ENDPOINTS": endpoints, **variables})

    async def update_listeners(self) -> None:
        for network in list(self.networks.values()):
            await network.update_listeners(set(MEMBERS) - self.processes.keys())

    async def stop(self, member: str) -> None:
        self.processes[member].terminate()
        await asyncio.to_thread(self.processes[member].wait)
        await self.kill(member)

    async def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.communicate()
        self.paused.discard(name)
        if name in MEMBERS:
            self.peers.proxies[name].refuse()
            await self.update_listeners()

    def pause(self, name: str) -> None:
        self.processes[name].send_signal(signal.SIGSTOP)
        self.paused.add(name)

    def resume(self, name: str) -> None:
        self.processes[name].send_signal(signal.SIGCONT)
        self.paused.remove(name)

    def check_processes(self) -> None:
        for name, process in self.processes.items():
            if process.poll():
                log = (self.directory / f"{name}.log").read_text()
                raise ScenarioError(f"{name} has exited with {process.returncode}: {log[-500:]}")

    def healthy_members(self) -> list[str]:
        isolated = [] if self.peers.isolation.is_healed else self.peers.isolation.members
        return [name for name in MEMBERS if name in self.processes and name not in (*self.paused, *isolated)]

    async def send_to(self, member: str, request: str, body: str = "", headers: str = "") -> Answer:
        """Sends a request such as `GET /v1/status` directly, not through a proxy. HTTP/1.0 avoids chunked responses."""
        content = body.encode()
        head = (
            f"{request} HTTP/1.0\r\nHost: {HOST}\r\nContent-Length: {len(content)}\r\n{self.authorization}{headers}\r\n"
        )
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT):
                reader, writer = await asyncio.open_connection(HOST, self.client_ports[member].number, ssl=self.tls)
                with contextlib.closing(writer):
                    writer.write(head.encode() + content)
                    answer_head, _, content = (await reader.read()).partition(b"\r\n\r\n")
            return Answer(int(answer_head[9:12]), json.loads(content) if content.startswith(b"{") else {})
        except OSError, ValueError:
            return Answer(0, {})

    async def send(self, request: str, body: str = "") -> Answer:
        """Retries a request until a member serves it. Deletes and key writes are applied only once."""
        is_write = request.startswith(("PUT /v1/kv", "DELETE", "POST /v1/txn")) and " /v1/tokens/" not in request
        headers = f"Idempotency-Key: {uuid.uuid4()}\r\n" if is_write else ""
        if request.startswith("POST /v1/txn"):
            headers += "Content-Type: application/json\r\n"
        async for _ in poll(interval=RETRY_DELAY):
            for member in self.healthy_members():
                answer = await self.send_to(member, request, body, headers)
                if answer.status not in (0, 429, 503, 504):
                    return answer
        raise ScenarioError(f"no member has served {request}")
