"""What must be true of the fleet on every day. It must not know which fault a day injects.

The store holds a marker such as `state-007`, as a key, as a value, as an instance's address and as a leader's value. A reader has
the true state if that is the last marker that it has shown.
"""

import asyncio
import itertools
import json
import re
import time
from collections.abc import Awaitable, Callable

from scenario.cluster import PATIENCE, poll

from bad_days.commands import Loss
from bad_days.fleet import EVENTS, Client, Fleet

# The seconds that docs/guarantees.md states. README.md in this folder says when they apply.
NOTICE_WITHIN = 15
NOTICE_HUNG_GROUP_WITHIN = 20
FAIL_OVER_WITHIN = 25
RECOVER_WITHIN = 30

INTERVAL = 0.25
NEVER_REACHED = ("exit code 7", "exit code 125", "Unavailable")
SHOWN = re.compile(r"state-\d+|stale|obsolete")
WARNING = re.compile(r"(not current|keeps? its|keeping|unchanged)|(?:current|responding|used) again")
LEADERSHIP = re.compile(r'(?P<begins>"held"|: leading)|"cancelled"|: stopped leading')


class Checks:
    """Collects problems instead of raising them, so that a day reports all that went wrong."""

    def __init__(self, fleet: Fleet, is_timed: bool) -> None:
        self.fleet, self.store, self.is_timed = fleet, fleet.store, is_timed
        self.markers = (f"state-{number:03}" for number in itertools.count())
        self.marker = ""
        self.loss = Loss.NOTHING
        self.problems: list[str] = []
        self.times: list[str] = []
        self.instances: dict[str, str] = {}
        self.events_checked = 0

    @property
    def clients(self) -> list[Client]:
        return list(self.fleet.clients.values())

    def begin_day(self, loss: Loss) -> None:
        self.loss = loss
        for client in self.clients:
            client.is_starting = False

    def read_lines(self, file: str, tag: str) -> list[str]:
        return [line for line in self.store.read(file).splitlines() if tag in line]

    def read_shown(self, client: Client) -> set[str]:
        lines = reversed(self.read_lines(client.shows, client.tag))
        return next((set(words) for line in lines if (words := SHOWN.findall(line))), set())

    def lacks_warning(self, client: Client) -> bool:
        return client.warns and not any(WARNING.findall(self.store.read(f"{client.process}.log"))[-1:])

    async def wait_for(self, goal: str, limit: float | None, find_late: Callable[[], Awaitable[list[str]]]) -> None:
        """Waits until no client is late. `limit` counts only in a timed run."""
        began = time.monotonic()
        slowest: list[str] = []
        async for _ in poll(PATIENCE + (limit or PATIENCE), INTERVAL):
            self.store.check_processes()
            late, seconds = await find_late(), time.monotonic() - began
            # If an earlier check has failed, stop waiting at the time limit.
            if not late or (self.problems and seconds > (limit or PATIENCE)):
                break
            slowest = late
        if late:
            self.problems.append(f"not {goal} after {seconds:.0f} s: {', '.join(late)}")
        elif limit and self.is_timed and seconds > limit:
            self.problems.append(f"{goal} after {seconds:.1f} s instead of {limit} s: {', '.join(slowest)}")
        elif limit and seconds >= 1:
            self.times.append(f"{goal} after {seconds:.0f} s" + (f" ({slowest[0]})" if slowest else ""))

    def check_endings(self, may_restart: bool = False) -> None:
        """Reports and forgets the clients that should not have ended."""
        errors = self.read_lines(EVENTS, '"error"')
        for client in self.clients:
            if (code := self.store.processes[client.process].poll()) is not None:
                ending, reason = f"exit code {code}", self.store.read(f"{client.process}.log")
            elif error := next((json.loads(line) for line in errors if client.tag and client.tag in line), None):
                ending, reason = error["error"], error["message"]
            else:
                continue
            has_failed_to_start = client.is_starting and client.restart and ending in NEVER_REACHED
            if not has_failed_to_start and not (client.ends_with & self.loss and ending == client.ending):
                self.problems.append(f"{client.name} has ended with {ending}: {' '.join(reason.split())[-200:]}")
                del self.fleet.clients[client.name]
            elif may_restart and client.restart:
                client.restart()

    async def find_by_status(self, is_current: bool) -> list[str]:
        """Returns the libraries' readers that report this status, or none at all."""
        tags = {
            client.name: self.fleet.send_call(client.process, "status", via=json.loads(client.tag))
            for client in self.clients
            if client.has_status
        }
        async for _ in poll(3, INTERVAL):
            lines = self.read_lines(EVENTS, '"current"')[-len(tags) :]
            answers = {name: json.loads(line)["current"] for name, tag in tags.items() for line in lines if tag in line}
            if len(answers) == len(tags):
                break
        return [f"{name} (status)" for name in tags if answers.get(name) in (is_current, None)]

    async def publish(self) -> None:
        self.marker = next(self.markers)
        await self.store.write_marker(self.marker)
        await self.store.elect_marker(self.marker)

    async def expect_current(self, limit: float | None) -> None:
        async def find_late() -> list[str]:
            self.check_endings(may_restart=True)
            late = [one.name for one in self.clients if one.shows and self.read_shown(one) != {self.marker}]
            return late or await self.find_by_status(is_current=False)

        await self.wait_for("current", limit, find_late)

    async def expect_noticed(self, can_fail_over: bool, limit: int = NOTICE_WITHIN) -> None:
        """Each reader that has a status must stop calling its state current, unless it has found the new one."""
        accepted = [{"stale"}, {self.marker}] if can_fail_over else [{"stale"}]

        async def find_late() -> list[str]:
            self.check_endings()
            behind = [one for one in self.clients if one.shows and self.read_shown(one) not in accepted]
            if late := [one.name for one in behind if one.prints_stale or self.lacks_warning(one)]:
                return late
            confident = await self.find_by_status(is_current=True)
            return [one.name for one in behind if f"{one.name} (status)" in confident]

        await self.wait_for("noticed", limit, find_late)

    def find_leaders(self) -> dict[str, set[str]]:
        """Returns who leads each election, and reports each new overlap."""
        candidates = [client for client in self.clients if client.election]
        leaders: dict[str, set[str]] = {client.election: set() for client in candidates}
        lines = self.read_lines(EVENTS, "")
        for number, line in enumerate(lines):
            change = LEADERSHIP.search(line)
            if not change or not (client := next((one for one in candidates if one.tag in line), None)):
                continue
            leading = leaders[client.election]
            if not change["begins"]:
                leading.discard(client.name)
                continue
            leading.add(client.name)
            # A leader learns only at its next renewal that the store has lost its lease.
            if len(leading) > 1 and number >= self.events_checked and Loss.LEASES not in self.loss:
                self.problems.append(f"two leaders in line {number + 1} of {EVENTS}: {', '.join(sorted(leading))}")
        self.events_checked = len(lines)
        return leaders

    async def expect_held(self, limit: float | None) -> None:
        """Every holder has its key, every candidate stands, and each election has one leader."""

        async def find_late() -> list[str]:
            self.check_endings(may_restart=True)
            keys = await self.store.list_keys("services/web/") | await self.store.list_keys("_tenure/")
            late = [one.name for one in self.clients if one.holds and not any(k.startswith(one.holds) for k in keys)]
            for election, leaders in self.find_leaders().items():
                claims = sum(key.startswith(f"_tenure/elections/{election}/") for key in keys)
                if len(leaders) != 1 or claims < sum(one.election == election for one in self.clients):
                    late.append(f"the election {election} with {len(leaders)} leaders and {claims} claims")
            return late

        await self.wait_for("held", limit, find_late)

    async def expect_recovered(self, limit: float | None = RECOVER_WITHIN) -> None:
        await asyncio.gather(self.expect_current(limit), self.expect_held(limit))

    async def check_instances_kept(self) -> None:
        """Compares the instances with those of the previous call."""
        before, self.instances = self.instances, await self.store.list_keys("services/web/")
        removed = [key.rpartition("/")[2] for key in before if self.instances.get(key) != before[key]]
        if removed and Loss.LEASES not in self.loss:
            self.problems.append(f"healthy instances lost their key or lease: {', '.join(removed)}")

    async def kill_instances(self, victims: list[Client]) -> None:
        async def expect_removed(limit: int) -> None:
            async def find_late() -> list[str]:
                keys = await self.store.list_keys("services/web/")
                return [one.name for one in victims if one.removed_within == limit and one.holds in keys]

            await self.wait_for("removed", limit, find_late)

        for victim in victims:
            self.instances.pop(victim.holds, None)
            await self.fleet.kill(victim.process)
        await asyncio.gather(*map(expect_removed, {victim.removed_within for victim in victims}))
