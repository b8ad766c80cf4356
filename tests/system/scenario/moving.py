"""A cluster whose programs use a namespace that keeps moving between two groups."""

import asyncio
import itertools
import json
from pathlib import Path

from scenario.cluster import MEMBERS, RETRY_DELAY, Answer, Cluster, Json, ScenarioError, poll

NAMESPACE = "moving"
# A move restarts the time of all leases, so one pause must be long enough for a lease to expire.
PAUSES = [0.2, 1.0, 1.0, 1.0, 15.0]
# The time for streams to continue after a move, and for a disconnect to take effect before the next.
SETTLE_SECONDS = 1.0


class MovingCluster(Cluster):
    """Group 1 runs on `holders`, and the other members relay to it."""

    holders = MEMBERS
    mover: asyncio.Task[None] | None = None
    move_lock: asyncio.Lock
    moves = 0

    async def start(self, leader: str | None) -> None:
        self.move_lock = asyncio.Lock()
        await super().start(leader)
        await self.create("/v1/groups", "1", {"members": self.holders})
        if leader and leader in self.holders:
            await self.transfer_group_leadership(leader)
        await self.create("/v1/namespaces", NAMESPACE, {"name": NAMESPACE, "group": 1})
        self.mover = asyncio.create_task(self.keep_moving())

    def close(self) -> None:
        if self.mover:
            self.mover.cancel()
        super().close()

    async def post(self, member: str, path: str, body: Json) -> Answer:
        return await super().send_to(member, f"POST {path}", json.dumps(body), "Content-Type: application/json\r\n")

    async def create(self, path: str, name: str, body: Json) -> None:
        async for _ in poll(interval=RETRY_DELAY):
            if "code" not in (await self.send(f"GET {path}/{name}")).body:
                return
            await self.post(MEMBERS[0], path, body)
        raise ScenarioError(f"{path}/{name} cannot be created")

    async def transfer_group_leadership(self, leader: str) -> None:
        """Makes the scenario's leader lead group 1 too, so that a fault at another member causes no election."""
        async for _ in poll(interval=RETRY_DELAY):
            if (await self.post(leader, "/v1/groups/1/leader", {"to": leader})).status == 200:
                return
        raise ScenarioError(f"{leader} has not become the leader of group 1")

    async def keep_moving(self) -> None:
        for pause in itertools.cycle(PAUSES):
            await asyncio.sleep(pause)
            for member in self.healthy_members()[:1]:
                # The target changes only after a success, so a repeated request is not counted as another move.
                async with self.move_lock:
                    answer = await self.post(member, f"/v1/namespaces/{NAMESPACE}/move", {"group": self.moves % 2})
                if answer.status == 200:
                    self.moves += 1

    async def kill(self, name: str) -> None:
        """Kills a program between two moves, because a disconnect during a copy does not end a lease."""
        if name in MEMBERS:
            await super().kill(name)
            return
        async with self.move_lock:
            await asyncio.sleep(SETTLE_SECONDS)
            await super().kill(name)
            await asyncio.sleep(SETTLE_SECONDS)

    async def start_program(self, name: str, command: list[str], output: Path, **variables: str) -> None:
        await super().start_program(name, command, output, TENURE_NAMESPACE=NAMESPACE, **variables)

    async def send_to(self, member: str, request: str, body: str = "", headers: str = "") -> Answer:
        if self.mover:
            headers += f"Tenure-Namespace: {NAMESPACE}\r\n"
        return await super().send_to(member, request, body, headers)


class RelayingCluster(MovingCluster):
    """Only for scenarios in which no member fails, because its group has one member."""

    holders = MEMBERS[-1:]


def choose_cluster(steps: list[Json]) -> type[Cluster]:
    targets = [step.get(fault) for step in steps for fault in ("kill", "stop", "pause", "isolate")]
    names = [name for target in targets for name in (target if isinstance(target, list) else [target])]
    return MovingCluster if any(name in MEMBERS for name in names) else RelayingCluster
