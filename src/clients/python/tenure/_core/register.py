"""Keeps a service instance in the store.

Its key is attached to a lease that is tied to this process. A new lease is granted when that one is gone.

Invariant: the key is written only if it is free, is ours, or belongs to a process that is known to be dead.
"""

import asyncio
import contextlib
import json
import os
import socket
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from .._errors import Fenced, Held, Invalid
from .._values import Compare, Json, Op, TxnResult, decode_field
from .calls import Body, WriteContext, txn
from .claim import before_expiry
from .engine import Job, log
from .hold import RETRY_DELAY, RETRY_DELAY_MAX, Holder
from .http.failure import Failure, Kind, Redirected
from .http.request import Request, key_request
from .http.transport import ONE_ROUND, Patience, Transport, parse_object
from .instance import INSTANCE_BYTES_MAX, MAINTENANCE_PREFIX, PREFIX, split_address, split_name
from .timing import Deadline, add_jitter, check_seconds, format_duration, now, race

# A member that renews a lease notices within this time that the holder's host has vanished.
DEAD_HOST_TIMEOUT = 15.0
REVOKE_TIMEOUT = 2.0
# A member that is cut off hides a change of the key for this long.
LONG_POLL_WAIT = 10.0
# How many of our own leases to remember, since the key may still be attached to one of them.
OWN_LEASES_MAX = 16


@dataclass(frozen=True)
class Presence:
    """A period in which the instance is registered without a gap."""

    create_revision: int
    deadline: Deadline


@dataclass(frozen=True)
class RegisteredKey:
    holder: Holder
    revision: int


class NameTaken(Exception):
    def __init__(self, entry: Json) -> None:
        self.entry = entry


class Registrar:
    _transport: Transport

    def __init__(
        self,
        context: WriteContext,
        name: str,
        address: str,
        meta: Mapping[str, str] | None,
        ttl: float,
        wait: float | None,
    ) -> None:
        split_name(name)
        host, port = split_address(address)
        self._name, self._key, self._ttl = name, PREFIX + name, check_seconds("ttl", ttl, 1)
        self._wait = None if wait is None else check_seconds("wait", wait, 0)
        context.check_fences()
        self._context = context
        fields = {"address": address, "node": socket.gethostname(), **({"meta": dict(meta)} if meta else {})}
        # `Addr` is for the gRPC resolver of etcd's Go client. It is left out if a schema refuses it.
        self._value = json.dumps({**fields, "Addr": f"{host}:{port}"}, separators=(",", ":")).encode()
        if len(self._value) > INSTANCE_BYTES_MAX:
            raise Invalid(
                f"the instance has {len(self._value)} bytes of JSON, and the limit is {INSTANCE_BYTES_MAX}: "
                "store large data in a key of its own, and name that key in `meta`"
            )
        self._value_without_addr = json.dumps(fields, separators=(",", ":")).encode()
        self._own_leases: deque[str] = deque(maxlen=OWN_LEASES_MAX)
        # This is `None` while the key is not known to be ours, so that a renewal does not end the gap.
        self._create_revision: int | None = None
        self.presence = Presence(0, Deadline())

    def write(self, op: Op) -> Body[TxnResult]:
        presence = self.presence
        if presence.deadline.has_passed():
            raise Fenced
        when = [Compare.create_revision(self._key, presence.create_revision), Compare.value(self._key, self._value)]
        return txn(self._context, when, [op], [])

    async def keep(self, transport: Transport, job: Job[None]) -> None:
        """Registers the instance, and does so again after every gap. Stopping the job removes it."""
        self._transport = transport
        try:
            key = await self._register()
            job.publish(None)
            await self._keep_registered(key)
        finally:
            self.presence.deadline.end()
            # After attempts with an unknown outcome, the key may be attached to any of them.
            await asyncio.gather(*map(self._revoke, self._own_leases))

    async def _register(self) -> RegisteredKey | None:
        """Returns `None` during maintenance, so that the service can start."""
        began = now()
        failing_since = None
        while True:
            attempted = now()
            try:
                try:
                    async with asyncio.timeout(self._transport.timeout):
                        await self._check_name_is_free()
                        return await self._grant_lease_and_put_key()
                except TimeoutError:
                    raise Failure.from_silence("the members", True, "timed out") from None
                except NameTaken as taken:
                    await self._wait_for_name(taken.entry, began)
                    failing_since = None
            except Failure as failure:
                if failure.code == "in-maintenance":
                    return None
                if isinstance(failure, Redirected) and failure.is_from_all:
                    raise
                failing_since = failing_since or attempted
                if not failure.is_transient or now() - failing_since >= self._transport.timeout:
                    raise
                await asyncio.sleep(RETRY_DELAY)

    async def _check_name_is_free(self) -> None:
        try:
            entry = await self._send(key_request("GET", self._key).with_query(format="json"))
        except Failure as failure:
            if failure.code != "key-not-found":
                raise
        else:
            if entry.get("lease") not in self._own_leases:
                raise NameTaken(entry)

    async def _wait_for_name(self, entry: Json, began: float) -> None:
        """Returns when it is worth trying again."""
        if not entry.get("lease"):
            raise Held(f"{self._key} exists without a lease, so it never expires: delete it")
        try:
            ttl, lives = await self._check_name_holder(entry)
        except Failure as failure:
            if failure.kind is not Kind.NOT_FOUND:
                raise
            return await asyncio.sleep(RETRY_DELAY)
        patience = self._wait if self._wait is not None else 0 if lives else ttl + DEAD_HOST_TIMEOUT
        left = RETRY_DELAY_MAX if lives is False else began + patience - now()
        if left <= 0:
            node = (parse_object(decode_field("value", entry)) or {}).get("node")
            raise Held(f"{self._name} is already registered" + (f" by {node}" if node else ""), node)
        await race(self._wait_for_key_change(self._key, entry["mod_revision"]), asyncio.sleep(left))

    async def _check_name_holder(self, entry: Json) -> tuple[float, bool | None]:
        """Returns its TTL and whether its process is alive. The lease of a dead process is revoked."""
        lease = await self._send(Request("GET", f"/v1/leases/{entry['lease']}"))
        lives = is_alive(lease.get("metadata"))
        if lives is False:
            await self._revoke(lease["id"])
        return lease["ttl_ms"] / 1000, lives

    async def _grant_lease_and_put_key(self) -> RegisteredKey:
        grant = Request("POST", "/v1/leases", {"ttl": format_duration(self._ttl), "name": self._key})
        if process := describe_process():
            grant = grant.with_json({"metadata": process})
        sent = now()
        lease = (await self._send(self._context.prepare(grant)))["id"]
        self._own_leases.append(lease)
        return await self._put_key(Holder(self._transport, lease, self._ttl, sent, self._record_presence))

    async def _put_key(self, holder: Holder) -> RegisteredKey:
        put = replace(key_request("PUT", self._key), headers={"Content-Type": "application/json"}, body=self._value)
        replaced: Json = {}
        while True:
            try:
                request = put.with_query(lease=holder.lease, cas=replaced.get("mod_revision", 0))
                revision = (await self._send(self._context.prepare(request)))["revision"]
            except Failure as failure:
                if failure.code == "schema-violation" and self._value != self._value_without_addr:
                    self._value = self._value_without_addr
                    return await self._put_key(holder)
                if failure.code != "precondition-failed":
                    raise
                replaced = failure.problem.get("current") or {}
                if replaced and replaced.get("lease") not in self._own_leases:
                    await self._revoke(holder.lease)
                    raise NameTaken(replaced) from None
            else:
                self._create_revision = replaced["create_revision"] if replaced else revision
                self._record_presence(holder.renewed)
                return RegisteredKey(holder, revision)

    def _record_presence(self, renewed: float) -> None:
        until = before_expiry(renewed + self._ttl, self._ttl)
        if self._create_revision is not None and not self.presence.deadline.extend(until):
            self.presence.deadline.end()
            self.presence = Presence(self._create_revision, Deadline(until))

    def _begin_gap(self) -> None:
        self._create_revision = None
        self.presence.deadline.end()

    async def _keep_registered(self, key: RegisteredKey | None) -> None:
        pause = RETRY_DELAY
        while True:
            began = now()
            try:
                key = key or await self._grant_lease_and_put_key()
                await race(key.holder.tie_to_process(), self._keep_key(key))
            except NameTaken as taken:
                log.warning("%s is not registered: another instance has the name", self._name)
                with contextlib.suppress(Failure):
                    if not taken.entry.get("lease") or (await self._check_name_holder(taken.entry))[1] is not False:
                        await self._wait_for_key_change(self._key, taken.entry["mod_revision"])
            except Failure as failure:
                log.info("%s has to be registered again: %s", self._name, failure)
                if failure.code == "in-maintenance":
                    await self._wait_out_maintenance()
            key = None
            self._begin_gap()
            # Retry at once after a long-lived attempt. Otherwise back off.
            if now() - began > RETRY_DELAY_MAX:
                pause = RETRY_DELAY
            else:
                await asyncio.sleep(add_jitter(pause))
                pause = min(pause * 2, RETRY_DELAY_MAX)

    async def _keep_key(self, key: RegisteredKey) -> None:
        """Writes the key again, with the same lease, whenever somebody has changed or deleted it."""
        while True:
            await self._wait_for_key_change(self._key, key.revision)
            self._begin_gap()
            while self._create_revision is None:
                await asyncio.sleep(RETRY_DELAY)
                try:
                    key = await self._put_key(key.holder)
                except Failure as failure:
                    if not failure.is_transient:
                        raise

    async def _wait_out_maintenance(self) -> None:
        """Waits until the maintenance may have ended. The caller then tries to register again."""
        self._begin_gap()
        await self._revoke(self._own_leases[-1])
        key = MAINTENANCE_PREFIX + self._name
        with contextlib.suppress(Failure):
            entry = await self._send(key_request("GET", key).with_query(format="json"))
            log.warning("%s is not registered: it is in maintenance", self._name)
            await self._wait_for_key_change(key, entry["mod_revision"])

    async def _wait_for_key_change(self, key: str, revision: int) -> None:
        request = key_request("GET", key).with_query(wait=format_duration(LONG_POLL_WAIT), format="json")
        request = replace(request, headers={"If-None-Match": f'"{revision}"'}, wait=LONG_POLL_WAIT)
        while True:
            try:
                if (await self._transport.send_once(request)).status != 304:
                    return
            except Failure as failure:
                if failure.kind is Kind.NOT_FOUND:
                    return
                await asyncio.sleep(add_jitter(RETRY_DELAY_MAX))

    async def _send(self, request: Request) -> Json:
        return (await self._transport.send(request, ONE_ROUND)).json

    async def _revoke(self, lease: str) -> None:
        """If no member can be reached, the lease expires with its TTL."""
        with contextlib.suppress(Failure, asyncio.TimeoutError):
            async with asyncio.timeout(REVOKE_TIMEOUT):
                await self._transport.send(Request("DELETE", f"/v1/leases/{lease}"), Patience(REVOKE_TIMEOUT / 4))


def describe_process() -> Json | None:
    """Identifies this process, so that a successor on its host knows whether it has crashed.

    Returns `None` if the system does not provide the details.
    """
    try:
        # A PID means nothing outside its boot and its namespace, and is reused within them.
        space = f"{Path('/proc/sys/kernel/random/boot_id').read_text().strip()} {os.readlink('/proc/self/ns/pid')}"
        return {"space": space, "pid": os.getpid(), "started": read_start_time(os.getpid())}
    except OSError:
        return None


def is_alive(process: object) -> bool | None:
    """Returns `None` if that cannot be determined from here."""
    current = describe_process()
    if not current or not isinstance(process, dict) or process.get("space") != current["space"]:
        return None
    pid = process.get("pid")
    if not isinstance(pid, int) or not 0 < pid < 2**31:
        return None
    try:
        os.kill(pid, 0)
        return read_start_time(pid) == process.get("started")
    except OSError as error:
        # `/proc` may hide the processes of other users.
        return not isinstance(error, ProcessLookupError)


def read_start_time(pid: int) -> int:
    # The name may contain anything, so count from its end: the state is field 3 and the start time is field 22.
    return int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].split()[19])
