"""Three members with TLS and authentication, and the manual's HAProxy. It must not know what runs against them."""

import asyncio
import base64
import json
import platform
import re
import shutil
import ssl
from pathlib import Path

from launcher import HOST, ROOT, TARGET, Port, ProcessGroup
from scenario.cluster import MEMBERS, RETRY_DELAY, Answer, Cluster, Json, ScenarioError, poll

TOOLS = TARGET / "ci"
NAMESPACE = "team"
USER = "app"
PASSWORD = "a-long-password"
# The commands and the libraries log in as this user, with a password that is in a file and can be rotated.
FILE_USER, PASSWORD_FILE = "rotated", "password"


def read_recipe(page: str, language: str) -> str:
    text = (ROOT / "docs" / page).read_text()
    blocks: list[str] = re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
    if len(blocks) != 1:
        raise ScenarioError(f"{page} has {len(blocks)} `{language}` blocks, not one")
    return blocks[0]


def format_authorization(user: str) -> str:
    return f"Authorization: Basic {base64.b64encode(f'{user}:{PASSWORD}'.encode()).decode()}\r\n"


def format_endpoints(ports: list[Port]) -> str:
    return ",".join(f"https://{port}" for port in ports)


class Store(Cluster):
    """Clients use a namespace, so that it can move. They reach it on its own ports, which listen while `is_open`."""

    def __init__(self, binary: Path, directory: Path, can_isolate: bool) -> None:
        super().__init__(binary, ProcessGroup(), directory, can_isolate)
        self.public_ports = {name: Port() for name in MEMBERS}
        self.proxy_port = Port()
        self.is_open = True
        self.ca = str(directory / "tls/ca.crt")
        self.commands_run = 0
        (directory / PASSWORD_FILE).write_text(PASSWORD)

    def close(self) -> None:
        super().close()
        self.group.close()
        for port in (*self.public_ports.values(), self.proxy_port):
            port.close()

    def extra_settings(self, member: str) -> dict[str, str]:
        public = {"listen-namespace": f"{NAMESPACE}={self.public_ports[member]}"} if self.is_open else {}
        return {"tls-cert": "tls/member.crt", "tls-key": "tls/member.key", "tls-mode": "prefer", **public}

    def check_processes(self) -> None:
        """Checks only the servers, because some clients may exit."""
        for name in self.processes.keys() & {*MEMBERS, "haproxy"}:
            if self.processes[name].poll() is not None:
                raise ScenarioError(f"{name} has exited: {self.read(f'{name}.log')[-500:]}")

    def read(self, file: str) -> str:
        try:
            return (self.directory / file).read_text(errors="replace")
        except FileNotFoundError:
            return ""

    def spawn(self, name: str, command: list[str], output: str, **variables: str) -> None:
        home = str(self.directory)
        variables = {"HOME": home, "XDG_CONFIG_HOME": home, "no_proxy": HOST, "TENURE_CA": self.ca} | variables
        log = self.directory / f"{name}.log"
        self.processes[name] = self.group.spawn(command, self.directory / output, log, **variables)

    async def administer(self, arguments: str) -> str:
        """Runs `tenure` as root, again if the cluster was unavailable, and returns its output."""
        self.commands_run += 1
        name = f"admin-{self.commands_run}"
        variables = {
            "TENURE_ENDPOINTS": format_endpoints(list(self.client_ports.values())),
            "TENURE_USER": f"root:{PASSWORD}",
            "TENURE_TIMEOUT": "30s",
            # The fleet must not find root's saved login.
            "XDG_CONFIG_HOME": str(self.directory / name),
        }
        code: int | None = 7
        async for _ in poll(interval=RETRY_DELAY):
            if code in (7, 8):
                self.spawn(name, [str(self.binary), *arguments.split()], f"{name}.out", **variables)
            if (code := self.processes[name].poll()) not in (None, 7, 8):
                break
        await self.kill(name)
        if code != 0:
            raise ScenarioError(f"`tenure {arguments}` has failed: {self.read(f'{name}.log')[-500:]}")
        return self.read(f"{name}.out").strip()

    async def set_up(self, pause: float = 0) -> None:
        """Pauses before the namespace exists, and before its users do."""
        if not self.tls:
            await self.administer("cert init")
            await self.administer(f"cert issue --server member --san {HOST}")
            self.tls = ssl.create_default_context(cafile=self.ca)
        await self.start(None)
        await asyncio.sleep(pause)
        await self.administer(f"namespace add {NAMESPACE}")
        await self.administer("auth enable")
        await asyncio.sleep(pause)
        await self.administer(f"--ns {NAMESPACE} user add {FILE_USER}:{self.read(PASSWORD_FILE)} --role root")
        await self.administer(f"--ns {NAMESPACE} user add {USER}:{PASSWORD} --role root")
        await self.call("PUT /v1/kv/app/workers", "1")

    async def start_proxy(self) -> None:
        recipe = read_recipe("production.md", "haproxy").replace("bind :2379", f"bind {self.proxy_port}")
        for name, port in self.public_ports.items():
            recipe = re.sub(rf"server {name} \S+ (.*)", rf"server {name} {port} \1", recipe)
        recipe = recipe.replace("/etc/tenure/tls/ca.crt", str(self.ca))
        if set(re.findall(r"(\S*):\d+", recipe)) != {HOST}:
            raise ScenarioError(f"the manual's HAProxy configuration has an unknown address:\n{recipe}")
        (self.directory / "haproxy.cfg").write_text(recipe)
        program = shutil.which("haproxy") or str(TOOLS / "haproxy/usr/sbin/haproxy")
        libraries = str(TOOLS / f"haproxy/usr/lib/{platform.machine()}-linux-gnu")
        command = [program, "-db", "-n", "400", "-f", "haproxy.cfg"]
        self.spawn("haproxy", command, "haproxy.log", LD_LIBRARY_PATH=libraries)

    async def kill_members(self, names: list[str]) -> None:
        for name in names:
            await self.kill(name)

    async def restart(self, is_open: bool) -> None:
        await self.kill_members(MEMBERS)
        self.is_open = is_open
        await self.start(None)

    async def wait_until_ready(self) -> None:
        async for _ in poll(interval=RETRY_DELAY):
            self.check_processes()
            if {(await self.send_to(name, "GET /readyz")).status for name in MEMBERS} == {200}:
                return
        raise ScenarioError("the members have not become ready")

    async def wait_for_backlog(self) -> None:
        """Waits for a write, so that clients start no faster than a busy machine can serve them."""
        await self.call("PUT /v1/kv/filler")

    async def send_to(self, member: str, request: str, body: str = "", headers: str = "") -> Answer:
        return await super().send_to(member, request, body, headers + format_authorization("root"))

    async def call(self, request: str, body: str = "") -> Json:
        """Sends a request to the namespace."""
        answer = await self.send(f"{request}{'&' if '?' in request else '?'}ns={NAMESPACE}", body)
        if answer.status >= 300:
            raise ScenarioError(f"{request}: {answer.status} {answer.body}")
        return answer.body

    async def list_keys(self, prefix: str) -> dict[str, str]:
        """Returns a text for each key that changes if the key is created again or gets another lease."""
        items = (await self.call(f"GET /v1/kv?prefix={prefix}"))["items"]
        return {item["key"]: f"{item['create_revision']} {item.get('lease')}" for item in items}

    async def write_marker(self, marker: str) -> None:
        values = {"app/color": marker, f"listed/{marker}": "", "services/marker/1": f"{marker}:80"}
        writes = [{"put": {"key": key, "value": value}} for key, value in values.items()]
        await self.call("POST /v1/txn", json.dumps({"then": writes}))

    async def elect_marker(self, marker: str) -> None:
        await self.send(f"DELETE /v1/elections/marker/claims/runner?ns={NAMESPACE}")
        await self.call("PUT /v1/elections/marker/claims/runner?ttl=1h", marker)

    async def erase(self) -> None:
        await self.kill_members(MEMBERS)
        for name in MEMBERS:
            await asyncio.to_thread(shutil.rmtree, self.directory / f"{name}.data")
