"""One of every long-running client, once connected directly and once through HAProxy. It must not know the days.

All candidates append to the file `events`, whose order therefore shows whether two of them led at once.
"""

import asyncio
import contextlib
import itertools
import json
import shlex
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass

from launcher import HOST, ROOT, Port

from bad_days.browser import CHROMIUM, serve_page
from bad_days.commands import COMMANDS, ONLY_ROUTE, TTL, Command, Loss
from bad_days.dns import keep_asking
from bad_days.store import FILE_USER, PASSWORD, PASSWORD_FILE, TOOLS, USER, Store, format_endpoints, read_recipe

EVENTS = "events"
# The TTL in the manual's Java service.
SERVICE_TTL = 30
# How soon the key of a killed process is removed, where its death can be told from a broken connection.
QUICK_REMOVAL = 3


@dataclass
class Client:
    """A program, or one call of a library's driver. `Command` explains the fields that both have."""

    name: str
    process: str
    # Its lines in a shared file are those that contain this.
    tag: str = ""
    shows: str = ""
    holds: str = ""
    election: str = ""
    ends_with: Loss = Loss.NOTHING
    # How it may end: `exit code N`, or the class of a library's error.
    ending: str = ""
    restart: Callable[[], None] | None = None
    # A client may give up on a cluster that it has never reached.
    is_starting: bool = True
    # How it says that it is not current: in its output, on standard error, or when it is asked.
    prints_stale: bool = False
    warns: bool = False
    has_status: bool = False
    removed_within: int = QUICK_REMOVAL


class Fleet:
    def __init__(self, store: Store, version: str) -> None:
        self.store, self.version = store, version
        self.routes: dict[str, list[Port]] = {"direct": [*store.public_ports.values()], "proxied": [store.proxy_port]}
        self.clients: dict[str, Client] = {}
        self.pages: list[asyncio.Server] = []
        self.resolvers: list[asyncio.Task[None]] = []
        self.numbers = itertools.count()

    def close(self) -> None:
        for page in self.pages:
            page.close()
        for resolver in self.resolvers:
            resolver.cancel()

    async def start(self, is_long: bool) -> None:
        home, libraries = self.store.directory, TOOLS / "behaviour" / self.version
        (home / "keys.j2").write_text('{{ key("app/color") }}\n')
        (home / "services.j2").write_text("{% for one in services.marker %}{{ one.host }} {% endfor %}.\n")
        (home / ".curlrc").write_text(f'cacert = "{self.store.ca}"\nuser = "{USER}:{PASSWORD}"\n')
        (home / "node_modules").symlink_to(libraries / "typescript/node_modules")
        shutil.copy(TOOLS / "programs/driver.mjs", home)
        python_driver = ROOT / "src/clients/python/tests/scenario_driver.py"
        python = ["env", f"PYTHONPATH={libraries / 'python'}", sys.executable, str(python_driver)]
        drivers = {
            "rust": [str(libraries / "rust/scenario-driver")],
            "python": python,
            "typescript": ["node", "driver.mjs"],
            "go": [str(TOOLS / "clients/go/tests"), "driver"],
        }
        services = {}
        if is_long:
            drivers["python-sync"] = [*python, "--sync"]
            java = TOOLS / "programs/java-service"
            services["java"] = ["java", "-XX:TieredStopAtLevel=1", "-Xmx128m", "-cp", f"{java}:{java}/lib/*", "Service"]
        for route in self.routes:
            for kind, row in COMMANDS.items():
                if is_long or ONLY_ROUTE.get(kind, route) == route:
                    self.start_command(f"{kind}-{route}", route, row)
                    await self.store.wait_for_backlog()
            for language, command in drivers.items():
                self.start_driver(language, route, command)
                await self.store.wait_for_backlog()
            for language, command in services.items():
                self.start_service(f"{language}-{route}", route, command)
            self.start_reader(f"curl-{route}", route, ["bash", "-c", read_recipe("watching.md", "bash")])
            if is_long:
                await self.start_browser(f"browser-{route}", route)

    def spawn(self, name: str, route: str, command: list[str], output: str = "") -> None:
        self.store.spawn(
            name,
            command,
            output or f"{name}.out",
            TENURE_ENDPOINTS=format_endpoints(self.routes[route]),
            TENURE_USER=FILE_USER,
            TENURE_PASSWORD_FILE=PASSWORD_FILE,
            ETCD_USER=USER,
            ETCD_PASSWORD=PASSWORD,
            SSL_CERT_FILE=self.store.ca,
            SCENARIO_TIMEOUT="30",
        )

    def start_command(self, name: str, route: str, row: Command) -> None:
        unique = f"{name}-{next(self.numbers)}"
        as_root = f"--user root:{PASSWORD} --endpoints {format_endpoints([*self.store.client_ports.values()])}"

        def fill(text: str) -> str:
            return text.replace("NAME", name).replace("UNIQUE", unique).replace("AS_ROOT", as_root)

        command = [str(self.store.binary), *shlex.split(fill(f"{row.command} {row.arguments}"))]
        if row.needs_terminal:
            command = ["env", "TERM=xterm", "script", "-qec", shlex.join(command), "/dev/null"]
        self.spawn(name, route, command)
        if row.command == "dns":
            self.resolvers.append(asyncio.create_task(keep_asking(self.store, name)))
        self.clients[name] = Client(
            name,
            process=name,
            tag=f"{name}: " if row.election else "",
            shows=fill(row.shows),
            holds=fill(row.holds),
            election=row.election,
            ends_with=row.ends_with,
            ending=f"exit code {row.exit_code}",
            warns=bool(row.shows),
            restart=lambda: self.start_command(name, route, row),
        )

    def send_call(self, driver: str, call: str, **fields: object) -> str:
        """Returns the tag of the call's events."""
        call_id = f"{driver}-{call}-{next(self.numbers)}"
        stdin = self.store.processes[driver].stdin
        assert stdin
        # The checks report a driver that has exited.
        with contextlib.suppress(BrokenPipeError):
            stdin.write(json.dumps({"id": call_id, "call": call, **fields}).encode() + b"\n")
        return json.dumps(call_id)

    def start_driver(self, language: str, route: str, command: list[str]) -> None:
        driver = f"{language}-{route}"

        def start_call(call: str, **fields: object) -> Client:
            name = f"{driver}.{call}"
            self.clients[name] = Client(name, driver, self.send_call(driver, call, **fields))
            return self.clients[name]

        def start_lock() -> None:
            name = f"{driver}-{next(self.numbers)}"
            lock = start_call("lock", name=name, ttl=TTL, owner=driver)
            lock.holds, lock.restart = f"_tenure/locks/{name}/", start_lock
            lock.ends_with, lock.ending = Loss.LOCKS, "Fenced"

        self.spawn(driver, route, command, EVENTS)
        start_lock()
        start_call("elect", name=language, ttl=TTL, value=driver).election = language
        start_call("watch", prefix="app/", initial=True).shows = EVENTS
        config = start_call("config", prefix="app/", file=f"{driver}.json")
        for live in (config, start_call("services", name="marker")):
            live.shows, live.has_status = EVENTS, self.version == "current"
        instance = start_call("register", name=f"web/{driver}", ttl=TTL, address="host:80")
        instance.holds = f"services/web/{driver}"
        # etcd's API cannot tie a lease to a connection.
        if route == "proxied" or language == "go":
            instance.removed_within += TTL

    def start_service(self, name: str, route: str, command: list[str]) -> None:
        self.spawn(name, route, [*command, name, "host:80"], EVENTS)
        self.clients[name] = Client(
            name,
            process=name,
            tag=f"{name}: ",
            shows=EVENTS,
            holds=f"services/web/{name}",
            election="scheduler",
            prints_stale=True,
            removed_within=SERVICE_TTL + QUICK_REMOVAL,
        )

    def start_reader(self, name: str, route: str, command: list[str], prints_stale: bool = True) -> None:
        self.spawn(name, route, command)
        self.clients[name] = Client(name, name, shows=f"{name}.out", prints_stale=prints_stale)

    async def start_browser(self, name: str, route: str) -> None:
        self.pages.append(await serve_page(self.store, self.routes[route], f"{name}.out"))
        url = f"http://{HOST}:{self.pages[-1].sockets[0].getsockname()[1]}/"
        home = self.store.directory
        self.start_reader(name, route, ["env", f"TMPDIR={home}", *CHROMIUM, f"--user-data-dir={home}/{name}.data", url])

    async def kill(self, process: str) -> None:
        self.clients = {name: client for name, client in self.clients.items() if client.process != process}
        await self.store.kill(process)
