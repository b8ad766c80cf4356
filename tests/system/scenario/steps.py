"""The steps of a scenario, which `tests/clients/README.md` defines. It must not know the language of a client."""

import asyncio
import base64
import fcntl
import itertools
import json
import re
import shutil
import termios
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from string import Template
from typing import Any

from scenario.cluster import MEMBERS, PATIENCE, RETRY_DELAY, Cluster, Json, ScenarioError, poll
from scenario.moving import MovingCluster
from scenario.names import ADDRESSES, NAME, NameServer
from scenario.proxies import CONNECTION_FAULTS, GRPC_ANSWER, REQUEST_FAULTS, Fault

EXAMPLE_LINES_MAX = 25
# The default timeout of a driver's client, in seconds. It leaves room for a busy machine.
CLIENT_TIMEOUT = 30
ROOT_LOGIN = "root:a-long-password"


@dataclass(frozen=True)
class Programs:
    """The client under test. In `example` and `example_source`, `{}` stands for an example's name."""

    driver: list[str]
    example: list[str]
    example_source: str


def as_list(names: str | list[str]) -> list[str]:
    return [names] if isinstance(names, str) else names


def read_whole_lines(path: Path) -> list[str]:
    return path.read_text().split("\n")[:-1]


class Steps:
    """Runs one scenario. The step `{ NAME = ARGUMENT, OPTION = … }` is the method `step_NAME`."""

    def __init__(self, cluster: Cluster, programs: Programs, name_servers: list[NameServer]) -> None:
        self.cluster, self.programs, self.name_servers = cluster, programs, name_servers
        # All drivers append to this one file, so it has their events in the order in which they happened.
        self.event_file = cluster.directory / "events.ndjson"
        self.event_file.touch()
        self.events: list[Json] = []
        # For each call, the position in `events` of the last event that a step has taken.
        self.positions: dict[str, int] = {}
        # For each example's output file, how many lines the steps have consumed.
        self.lines_taken: Counter[str] = Counter()
        self.variables: Json = {}
        self.call_numbers = itertools.count(1)

    async def run(self, steps: list[Json]) -> None:
        for number, step in enumerate(steps, 1):
            (verb, argument), *options = step.items()
            try:
                await getattr(self, f"step_{verb}")(argument, **dict(options))
            except (ScenarioError, AttributeError, KeyError, TypeError, OSError) as error:
                reason = error if isinstance(error, ScenarioError) else repr(error)
                raise ScenarioError(f"step {number} {json.dumps(step)}: {reason}") from error
        self.cluster.check_processes()
        for name, network in self.cluster.networks.items():
            for fault in network.faults:
                if fault.kind != "refuse" and not fault.hits:
                    raise ScenarioError(f"no traffic of {name} has met {fault}")

    def matches(self, pattern: Any, actual: Any, is_exact: bool = False) -> bool:
        """Compares with a pattern, and sets the variables that it names."""
        if isinstance(pattern, dict):
            if not isinstance(actual, dict) or (is_exact and pattern.keys() != actual.keys()):
                return False
            return all(self.matches(one, actual.get(name), name == "keys") for name, one in pattern.items())
        if isinstance(pattern, list):
            return isinstance(actual, list) and len(pattern) == len(actual) and all(map(self.matches, pattern, actual))
        if isinstance(pattern, str) and pattern.startswith("?"):
            self.variables[pattern[1:]] = actual
            return actual is not None
        if isinstance(pattern, str) and pattern.startswith(">$"):
            return isinstance(actual, int) and actual > self.variables[pattern[2:]]
        return bool(self.resolve(pattern) == actual) or (pattern is False and actual is None)

    def resolve(self, value: Any) -> Any:
        return self.variables[value[1:]] if isinstance(value, str) and value.startswith("$") else value

    def require(self, pattern: Json, actual: Json) -> None:
        if not self.matches(pattern, actual):
            raise ScenarioError(f"got {json.dumps(actual)}, with the variables {self.variables}")

    # Drivers

    async def step_client(
        self, name: str, timeout: int = CLIENT_TIMEOUT, only: str = "", variables: Json | None = None
    ) -> None:
        network, variables = self.cluster.add_network(name), {"SCENARIO_TIMEOUT": str(timeout), **(variables or {})}
        if self.name_servers:
            variables["TENURE_ENDPOINTS"] = f"{NAME}:{network.share_one_port(ADDRESSES).number}"
        if only:
            network.faults.append(Fault("refuse", [member for member in MEMBERS if member != only]))
        await self.cluster.start_program(name, self.programs.driver, self.event_file, **variables)
        # A slow start must not count against the first call. The driver is ready once it has read this space.
        stdin = self.cluster.processes[name].stdin
        assert stdin
        stdin.write(b" ")
        async for _ in poll(PATIENCE):
            self.cluster.check_processes()
            if not any(fcntl.ioctl(stdin, termios.FIONREAD, bytes(4))):
                return
        raise ScenarioError("the driver does not read its input")

    async def step_call(
        self, call: str, by: str, id: str = "", gives: Json | None = None, within: float = PATIENCE, **arguments: Any
    ) -> None:
        command = {"id": id or f"call-{next(self.call_numbers)}", "call": call}
        command |= {name: self.resolve(value) for name, value in arguments.items()}
        self.positions[command["id"]] = -1
        stdin = self.cluster.processes[by].stdin
        assert stdin
        stdin.write(json.dumps(command).encode() + b"\n")
        if gives or not id:
            result = gives or {}
            await self.step_expect(command["id"], within, **{"event": "error" if "error" in result else "ok", **result})

    def take_event(self, call: str) -> Json | None:
        for line in read_whole_lines(self.event_file)[len(self.events) :]:
            try:
                self.events.append(json.loads(line))
            except ValueError:
                raise ScenarioError(f"a driver has printed {line!r}") from None
        for position in range(self.positions[call] + 1, len(self.events)):
            if self.events[position]["id"] == call:
                self.positions[call] = position
                return self.events[position]
        return None

    async def step_expect(self, call: str, within: float = PATIENCE, **pattern: Any) -> None:
        async for _ in poll(within):
            if event := self.take_event(call):
                return self.require(pattern, event)
            self.cluster.check_processes()
        raise ScenarioError(f"no event within {within:.0f} s")

    async def step_quiet(self, calls: str | list[str], seconds: float = 0) -> None:
        async for _ in poll(seconds, RETRY_DELAY):
            for call in as_list(calls):
                if event := self.take_event(call):
                    raise ScenarioError(f"got {json.dumps(event)}")

    async def step_status(self, call: str, by: str, current: bool, within: float = PATIENCE) -> None:
        async for _ in poll(within, RETRY_DELAY):
            await self.step_call("status", by, via=call, gives={"current": "?current"})
            if self.variables["current"] == current:
                return
        raise ScenarioError(f"the status has not changed within {within:.0f} s")

    async def step_order(self, calls: list[str]) -> None:
        positions = [self.positions[call] for call in calls]
        if positions != sorted(positions):
            raise ScenarioError(f"the order was {[self.events[position] for position in sorted(positions)]}")

    # Processes

    async def step_kill(self, names: str | list[str]) -> None:
        for name in as_list(names):
            await self.cluster.kill(name)

    async def step_stop(self, member: str) -> None:
        await self.cluster.stop(member)

    async def step_restart(self, members: str | list[str]) -> None:
        await self.cluster.start_members(as_list(members))

    async def step_wipe(self, members: str | list[str], to_copy: bool = False) -> None:
        for member in as_list(members):
            data = self.cluster.members[member].data
            shutil.rmtree(data)
            if to_copy:
                data.with_name(f"copy-{data.name}").rename(data)

    async def step_copy(self, members: str | list[str]) -> None:
        for member in as_list(members):
            data = self.cluster.members[member].data
            shutil.copytree(data, data.with_name(f"copy-{data.name}"), ignore=shutil.ignore_patterns("*.sock"))

    async def step_pause(self, name: str) -> None:
        self.cluster.pause(name)

    async def step_resume(self, name: str) -> None:
        self.cluster.resume(name)

    # The network

    async def step_isolate(self, member: str) -> None:
        self.cluster.peers.isolation = Fault("isolate", [member])
        async for _ in poll(interval=RETRY_DELAY):
            answer = await self.cluster.send_to(member, "GET /v1/status")
            if answer.status == 200 and not answer.body.get("leader"):
                return
        raise ScenarioError(f"{member} still has a leader")

    async def step_rejoin(self, member: str) -> None:
        if member not in self.cluster.peers.isolation.members:
            raise ScenarioError(f"{member} is not isolated")
        self.cluster.peers.isolation.is_healed = True

    async def step_fault(self, kind: str, client: str, members: list[str] = MEMBERS, **selection: Any) -> None:
        if kind not in (*CONNECTION_FAULTS, *REQUEST_FAULTS):
            raise ScenarioError("there is no such fault")
        self.cluster.networks[client].faults.append(Fault(kind, members, **selection))
        await self.cluster.update_listeners()

    async def step_hit(self, client: str, at_most: float = float("inf")) -> None:
        async for _ in poll():
            if (hits := self.cluster.networks[client].faults[-1].hits) > at_most:
                raise ScenarioError(f"{hits} requests have met the fault")
            if hits:
                return
        raise ScenarioError("no traffic has met the fault")

    async def step_silence(self, count: int) -> None:
        for server in self.name_servers[:count]:
            server.is_silent = True

    async def step_heal(self, clients: str | list[str]) -> None:
        for client in as_list(clients):
            for fault in self.cluster.networks[client].faults:
                fault.is_healed = True
        await self.cluster.update_listeners()

    async def step_sent(self, request: str, client: str, members: list[str] = MEMBERS, status: int = 0) -> None:
        exchanges = self.cluster.networks[client].exchanges
        async for _ in poll():
            alike = (one for one in exchanges if one.request.startswith(request) and one.member in members)
            if any(status in (0, one.status) or one.status == GRPC_ANSWER for one in alike):
                return
        raise ScenarioError(f"its last requests were {exchanges[-5:]}")

    async def step_idle(self, client: str, seconds: int) -> None:
        # After a move, a client needs its probes for a while.
        if isinstance(self.cluster, MovingCluster):
            return
        exchanges = self.cluster.networks[client].exchanges
        async for _ in poll():
            count = len(exchanges)
            await asyncio.sleep(seconds)
            if len(exchanges) == count:
                return
        raise ScenarioError(f"its last requests were {exchanges[-5:]}")

    # The store

    async def step_http(self, request: str, body: str | Json = "", gives: Json | None = None) -> None:
        text = body if isinstance(body, str) else json.dumps(body)
        answer = await self.cluster.send(Template(request).substitute(self.variables), text)
        if answer.status >= 400:
            raise ScenarioError(f"got {answer}")
        self.require(gives or {}, answer.body)

    async def step_admin(self, arguments: str, output: str = "admin.out") -> None:
        directory, member = self.cluster.directory, self.cluster.client_ports[self.cluster.healthy_members()[0]]
        self.cluster.authorization = f"Authorization: Basic {base64.b64encode(ROOT_LOGIN.encode()).decode()}\r\n"
        command = [str(self.cluster.binary), f"--endpoints={member}", f"--user={ROOT_LOGIN}", "--timeout=30s"]
        await self.step_write(output, "")
        process = self.cluster.group.spawn(
            command + arguments.split(), directory / output, directory / "admin.log", XDG_CONFIG_HOME=str(directory)
        )
        await asyncio.to_thread(process.communicate)
        if process.returncode:
            raise ScenarioError((directory / "admin.log").read_text()[-500:])

    async def step_write(self, file: str, text: str) -> None:
        (self.cluster.directory / file).write_text(text)

    async def step_until(self, request: str, gives: Json) -> None:
        for member in self.cluster.healthy_members():
            async for _ in poll(interval=RETRY_DELAY):
                answer = await self.cluster.send_to(member, request)
                if answer.status == 200 and self.matches(gives, answer.body):
                    break
                self.cluster.check_processes()
            else:
                raise ScenarioError(f"{member} answers {answer}")

    async def step_put(self, key: str, value: str, revision: str = "?revision") -> None:
        await self.step_http(f"PUT /v1/kv/{key}", value, {"revision": revision})

    async def step_stored(self, key: str, **pattern: Any) -> None:
        answer = await self.cluster.send(f"GET /v1/kv/{key}?format=json")
        if answer.status not in (200, 404):
            raise ScenarioError(f"got {answer}")
        self.require(pattern, answer.body)

    # Examples

    def output_file(self, output: str) -> Path:
        return self.cluster.directory / f"{output}.out"

    async def step_example(self, example: str, name: str, arguments: list[str] | None = None, output: str = "") -> None:
        source = Path(self.programs.example_source.replace("{}", example))
        if (length := len(source.read_text().splitlines())) > EXAMPLE_LINES_MAX:
            raise ScenarioError(f"{source} has {length} lines, and may have {EXAMPLE_LINES_MAX}")
        command = [word.replace("{}", example) for word in self.programs.example] + (arguments or [])
        self.cluster.add_network(name)
        await self.cluster.start_program(name, command, self.output_file(output or name))

    async def step_prints(self, output: str, line: str, skip: bool = False, **pattern: Any) -> None:
        async for _ in poll():
            for printed in read_whole_lines(self.output_file(output))[self.lines_taken[output] :]:
                self.lines_taken[output] += 1
                if found := re.fullmatch(line, printed):
                    groups = {name: int(text) if text.isdigit() else text for name, text in found.groupdict().items()}
                    if self.matches(pattern, groups):
                        return
                if not skip:
                    raise ScenarioError(f"got {printed!r}, with the variables {self.variables}")
            self.cluster.check_processes()
        raise ScenarioError(f"its last lines were {read_whole_lines(self.output_file(output))[-5:]}")

    async def step_printed(self, output: str, lines: list[str]) -> None:
        async for _ in poll():
            printed = read_whole_lines(self.output_file(output))
            if len(printed) >= len(lines):
                break
            self.cluster.check_processes()
        if sorted(printed) != sorted(lines):
            raise ScenarioError(f"got {printed}")

    async def step_exits(self, names: str | list[str]) -> None:
        async for _ in poll():
            has_exited = all(self.cluster.processes[name].poll() is not None for name in as_list(names))
            self.cluster.check_processes()
            if has_exited:
                return
        raise ScenarioError("it is still running")
