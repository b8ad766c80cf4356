"""The bad days. Each injects its fault, checks what must hold meanwhile, and ends the fault."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial

from scenario.cluster import MEMBERS, ScenarioError
from scenario.proxies import Fault

from bad_days.checks import FAIL_OVER_WITHIN, NOTICE_HUNG_GROUP_WITHIN, NOTICE_WITHIN, Checks
from bad_days.commands import TTL, Loss
from bad_days.store import FILE_USER, NAMESPACE, PASSWORD, PASSWORD_FILE, TOOLS, USER, Store

BEYOND_TTL = TTL + 2
OUTAGE = 30
# How long an operator takes between two steps. Each client retries within that time.
SET_UP_PAUSE = 6
# A member revokes the lease of a closed connection within this time, if it does so at all.
DISCONNECT_DELAY = 2


async def expect_failover(checks: Checks, *others: Awaitable[None]) -> None:
    await checks.publish()
    noticed, current = checks.expect_noticed(can_fail_over=True), checks.expect_current(FAIL_OVER_WITHIN)
    await asyncio.gather(noticed, current, asyncio.sleep(BEYOND_TTL), *others)


async def stay_down(checks: Checks, seconds: float, notice_within: int = NOTICE_WITHIN) -> None:
    await asyncio.gather(checks.expect_noticed(can_fail_over=False, limit=notice_within), asyncio.sleep(seconds))


async def cut_off_member(store: Store, checks: Checks, leader: str) -> None:
    await store.administer(f"leader move {leader}")
    fault = store.peers.isolation = Fault("isolate", ["n1"])
    await expect_failover(checks)
    fault.is_healed = True
    if not fault.hits:
        raise ScenarioError("no traffic has met the partition")


async def hang_member(store: Store, checks: Checks) -> None:
    commands = {
        "once-discover": "discover marker",
        "once-export": "export app/",
        "once-save": f"--ns {NAMESPACE} snapshot save hung.snap",
    }

    async def find_unanswered() -> list[str]:
        return [command for name, command in commands.items() if store.processes[name].poll() != 0]

    # Direct clients start at n1, and have gone on to n2 if that was cut off.
    hung = "n2" if store.peers.isolation.hits else "n1"
    ports = [store.public_ports[name] for name in sorted(MEMBERS, key=lambda name: name != hung)]
    await store.administer("leader move n3")
    # These use plaintext and a token, or the handshake or the login would find the hung member for them.
    token = await store.administer(f"--ns {NAMESPACE} token add once --as {USER}")
    variables = {"TENURE_ENDPOINTS": ",".join(f"http://{port}" for port in ports)}
    store.pause(hung)
    for name, command in commands.items():
        store.spawn(name, [str(store.binary), *command.split()], f"{name}.out", TENURE_TOKEN=token, **variables)
    await expect_failover(checks, checks.wait_for("answered", NOTICE_WITHIN, find_unanswered))
    store.resume(hung)


async def stop_store(store: Store, checks: Checks) -> None:
    await store.kill_members(MEMBERS)
    await stay_down(checks, OUTAGE)
    await store.start_members(MEMBERS)


async def restart_proxy(store: Store, _: Checks) -> None:
    await store.kill("haproxy")
    await asyncio.sleep(DISCONNECT_DELAY)
    await store.start_proxy()


async def lose_quorum(store: Store, checks: Checks) -> None:
    """The leader survives, because an election would restart the leases anyway."""
    await store.administer("leader move n1")
    await store.kill_members(["n2", "n3"])
    await stay_down(checks, BEYOND_TTL)
    await store.start_members(["n2", "n3"])


async def move_to_n3(store: Store) -> None:
    if (await store.send("GET /v1/groups/1")).status != 200:
        await store.administer("group add --on n3")
    await store.administer(f"namespace move {NAMESPACE} --group 1")


async def hang_group(store: Store, checks: Checks) -> None:
    await store.administer("leader move n1")
    await move_to_n3(store)
    command = [str(TOOLS / "programs/go-watch"), f"https://{store.public_ports['n1']}"]
    checks.fleet.start_reader("go-watch", "direct", command, prints_stale=False)
    await checks.expect_current(None)
    store.pause("n3")
    await stay_down(checks, BEYOND_TTL, NOTICE_HUNG_GROUP_WITHIN)
    store.resume("n3")
    await checks.publish()
    await checks.expect_recovered()
    await checks.fleet.kill("go-watch")
    await store.administer(f"namespace move {NAMESPACE} --group 0")


async def write_obsolete_key(store: Store, checks: Checks) -> None:
    """Gives the readers a key that will vanish without a deletion."""
    await checks.publish()
    await checks.expect_current(None)
    await store.call("PUT /v1/kv/app/aside", "obsolete")
    await asyncio.sleep(1)


async def replace_store(store: Store, checks: Checks, is_ahead: bool = False) -> None:
    """Clients reach the new store before it has their namespace and users, unless it must first get ahead."""

    async def raise_revision(target: int) -> None:
        while await read_revision() < target:
            await asyncio.gather(*(store.call("PUT /v1/kv/filler", str(number)) for number in range(10)))

    async def read_revision() -> int:
        return int((await store.call("GET /v1/kv?prefix=filler"))["revision"])

    # The fleet's own writes must not let the new store catch up.
    await raise_revision(150)
    await write_obsolete_key(store, checks)
    revision = await read_revision()
    await store.erase()
    outage_ends = time.monotonic() + (0 if is_ahead else BEYOND_TTL)
    await checks.expect_noticed(can_fail_over=False)
    await asyncio.sleep(outage_ends - time.monotonic())
    store.is_open = not is_ahead
    await store.set_up(pause=SET_UP_PAUSE * store.is_open)
    await checks.publish()
    if is_ahead:
        await raise_revision(revision + 10)
        await store.restart(is_open=True)


async def restart_members_in_turn(store: Store, checks: Checks) -> None:
    for member in MEMBERS:
        await store.stop(member)
        await checks.publish()
        await store.start_members([member])
        await store.wait_until_ready()
        # HAProxy uses a member again after two checks, which are two seconds apart.
        await asyncio.sleep(4)


async def restore_snapshot(store: Store, checks: Checks) -> None:
    saved = checks.marker
    await store.administer("snapshot save saved.snap")
    await write_obsolete_key(store, checks)
    await store.administer("snapshot restore saved.snap --confirm tenure")
    checks.marker = saved
    await store.elect_marker(saved)


async def compact_history(store: Store, checks: Checks) -> None:
    """Clients are shut out meanwhile, because a compaction does not affect a watch that is up to date."""
    await write_obsolete_key(store, checks)
    await store.restart(is_open=False)
    await store.call("DELETE /v1/kv/app/aside")
    await checks.publish()
    await store.administer(f"--ns {NAMESPACE} compact --keep-revisions 1")
    await store.restart(is_open=True)


async def move_namespace(store: Store, checks: Checks) -> None:
    await move_to_n3(store)
    await checks.publish()
    await checks.expect_recovered()
    await store.administer(f"namespace move {NAMESPACE} --group 0")


async def end_logins(store: Store, _: Checks) -> None:
    """A login does not expire while it is in use. Setting the same password again ends it."""
    await store.administer(f"--ns {NAMESPACE} user passwd {USER}:{PASSWORD}")
    await store.administer(f"--ns {NAMESPACE} user passwd {FILE_USER}:{store.read(PASSWORD_FILE)}")


async def rotate_password(store: Store, _: Checks) -> None:
    """The file changes first, as the manual advises."""
    rotated = f"{store.read(PASSWORD_FILE)}-rotated"
    (store.directory / PASSWORD_FILE).write_text(rotated)
    await store.administer(f"--ns {NAMESPACE} user passwd {FILE_USER}:{rotated}")


async def kill_clients(_: Store, checks: Checks) -> None:
    await checks.kill_instances([client for client in checks.clients if client.holds.startswith("services/")])


@dataclass(frozen=True)
class Day:
    name: str
    inject: Callable[[Store, Checks], Awaitable[None]]
    loss: Loss = Loss.NOTHING
    # Such a day gets a new cluster with proxies between its members, and a new fleet, which is connected to n1.
    isolates: bool = False

    async def run(self, checks: Checks) -> None:
        checks.begin_day(self.loss)
        await self.inject(checks.store, checks)
        await checks.store.wait_until_ready()
        # Readers must recover without the help of another write.
        await checks.expect_recovered()
        await checks.publish()
        # A lease that is no longer renewed takes a TTL to show.
        await asyncio.gather(checks.expect_recovered(), asyncio.sleep(BEYOND_TTL if checks.is_timed else 0))
        victims = [client for client in checks.clients if client.name.startswith("victim")]
        await checks.check_instances_kept()
        await checks.kill_instances(victims)
        for victim in victims:
            assert victim.restart
            victim.restart()
        await checks.expect_held(None)
        await checks.check_instances_kept()


# The days are dealt out to two clusters in this order. That gives each about the same time, and while the holders of
# the first must keep their locks, the second is mostly down and needs little CPU time.
GATE_DAYS = [
    Day("cut-off-member", partial(cut_off_member, leader="n2"), isolates=True),
    Day("lost-quorum", lose_quorum, Loss.LOCKS),
    Day("hung-member", hang_member),
    Day("leaderless-group", hang_group, Loss.LOCKS),
    Day("outage-and-new-store", replace_store, Loss.EVERYTHING),
    Day("proxy-restart", restart_proxy),
]
ALL_DAYS = [
    *GATE_DAYS,
    Day("outage", stop_store, Loss.LOCKS),
    Day("rolling-restart", restart_members_in_turn),
    Day("restore", restore_snapshot, Loss.HISTORY),
    Day("compaction", compact_history, Loss.LOCKS | Loss.HISTORY),
    Day("move", move_namespace),
    Day("ended-logins", end_logins),
    Day("rotated-password", rotate_password),
    Day("new-store-ahead", partial(replace_store, is_ahead=True), Loss.EVERYTHING),
    Day("cut-off-leader", partial(cut_off_member, leader="n1"), isolates=True),
    # This one leaves no fleet, so it stays last.
    Day("killed-clients", kill_clients),
]
