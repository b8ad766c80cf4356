"""Keeps a service instance in the store.

This process renews the key's lease by calls of its own, so the key expires if the process stands still. It also keeps a
stream open, so a member revokes the lease as soon as the process is gone.

Invariant: the key is written only if it is free, is ours, or belongs to a process that is known to be dead.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, replace

from .._errors import Fenced, Held
from .._values import Compare, Json, Op, TxnResult, decode_field
from .calls import Body, WriteContext, txn
from .claim import before_expiry
from .engine import Job, log
from .http.failure import Failure, Kind, Redirected
from .http.request import Request, key_request
from .http.transport import ONE_ROUND, Patience, Stream, Transport, parse_object
from .instance import PREFIX, split_address, split_name
from .process_identity import describe_process, is_alive
from .timing import Deadline, check_seconds, format_duration, now, race, sleep_until, time_limit

# A member that renews a lease notices within this time that the holder's host has vanished.
DEAD_HOST_TIMEOUT = 15.0
REVOKE_TIMEOUT = 2.0
LONG_POLL_WAIT = 60.0
RETRY_DELAY, RETRY_DELAY_MAX = 0.2, 2.0
# How many of our own leases to remember, since the key may still be attached to one of them.
OWN_LEASES_MAX = 16


@dataclass(frozen=True)
class Presence:
    """A period in which the instance is registered without a gap."""

    create_revision: int
    deadline: Deadline


@dataclass(frozen=True)
class RegisteredKey:
    lease: str
    revision: int
    create_revision: int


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
        split_address(address)
        self._name, self._key, self._ttl = name, PREFIX + name, check_seconds("ttl", ttl, 1)
        self._wait = None if wait is None else check_seconds("wait", wait, 0)
        context.check_fences()
        self._context = context
        fields = {"address": address, "node": socket.gethostname(), **({"meta": dict(meta)} if meta else {})}
        self._value = json.dumps(fields, separators=(",", ":")).encode()
        self._own_leases: deque[str] = deque(maxlen=OWN_LEASES_MAX)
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

    async def _register(self) -> RegisteredKey:
        began = now()
        failing_since = None
        while True:
            attempted = now()
            try:
                try:
                    async with time_limit(self._transport.timeout):
                        await self._check_name_is_free()
                        return await self._grant_lease_and_put_key()
                except asyncio.TimeoutError:
                    raise Failure.from_silence("the members", True, "timed out") from None
                except NameTaken as taken:
                    await self._wait_for_name(taken.entry, began)
                    failing_since = None
            except Failure as failure:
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
        await race(self._wait_for_key_change(entry["mod_revision"]), asyncio.sleep(left))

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
        put = replace(key_request("PUT", self._key), headers={"Content-Type": "application/json"}, body=self._value)
        replaced: Json = {}
        while True:
            try:
                request = put.with_query(lease=lease, cas=replaced.get("mod_revision", 0))
                revision = (await self._send(self._context.prepare(request)))["revision"]
            except Failure as failure:
                if failure.code != "precondition-failed":
                    raise
                replaced = failure.problem.get("current") or {}
                if replaced and replaced.get("lease") not in self._own_leases:
                    self.presence.deadline.end()
                    await self._revoke(lease)
                    raise NameTaken(replaced) from None
            else:
                key = RegisteredKey(lease, revision, replaced["create_revision"] if replaced else revision)
                self._record_presence(key, sent)
                return key

    def _record_presence(self, key: RegisteredKey, sent: float) -> None:
        old, until = self.presence, before_expiry(sent + self._ttl, self._ttl)
        if old.create_revision != key.create_revision or not old.deadline.extend(until):
            old.deadline.end()
            self.presence = Presence(key.create_revision, Deadline(until))

    async def _keep_registered(self, key: RegisteredKey | None) -> None:
        pause = RETRY_DELAY
        while True:
            began = now()
            try:
                key = key or await self._grant_lease_and_put_key()
                await race(self._hold(key), self._end_on_key_change(key))
            except NameTaken as taken:
                log.warning("%s is not registered: another instance has the name", self._name)
                with contextlib.suppress(Failure):
                    if not taken.entry.get("lease") or (await self._check_name_holder(taken.entry))[1] is not False:
                        await self._wait_for_key_change(taken.entry["mod_revision"])
            except Failure as failure:
                log.info("%s has to be registered again: %s", self._name, failure)
            key = None
            # Retry at once after a long-lived attempt. Otherwise back off.
            if now() - began > RETRY_DELAY_MAX:
                pause = RETRY_DELAY
            else:
                await asyncio.sleep(pause)
                pause = min(pause * 2, RETRY_DELAY_MAX)

    async def _end_on_key_change(self, key: RegisteredKey) -> None:
        await self._wait_for_key_change(key.revision)
        self.presence.deadline.end()

    async def _wait_for_key_change(self, revision: int) -> None:
        request = key_request("GET", self._key).with_query(wait=format_duration(LONG_POLL_WAIT), format="json")
        request = replace(request, headers={"If-None-Match": f'"{revision}"'}, wait=LONG_POLL_WAIT)
        while True:
            try:
                if (await self._transport.send_once(request)).status != 304:
                    return
            except Failure as failure:
                if failure.kind is Kind.NOT_FOUND:
                    return
                await asyncio.sleep(RETRY_DELAY_MAX)

    async def _hold(self, key: RegisteredKey) -> None:
        """Holds the lease until the key has to be written again."""
        request = Request("POST", f"/v1/leases/{key.lease}/hold", is_like_read=True)
        try:
            try:
                stream = await self._transport.open_stream(request.with_query(renew="false"), self._ttl / 3)
            except Failure as failure:
                if not failure.refuses_parameter("renew"):
                    raise
                # A member of release 0.2.0 always renews by itself.
                with contextlib.closing(await self._transport.open_stream(request, self._ttl / 3)) as stream:
                    await self._read_hold(stream, key, member_renews=True)
            else:
                with contextlib.closing(stream):
                    await race(self._read_hold(stream, key, member_renews=False), self._renew(key))
        except asyncio.TimeoutError:
            self._transport.leave(self._transport.current)
        except Failure as failure:
            if failure.kind is Kind.NOT_FOUND:
                self.presence.deadline.end()
            raise

    async def _read_hold(self, stream: Stream, key: RegisteredKey, member_renews: bool) -> None:
        previous = None
        while True:
            # The last third is left for switching to another member. Our own renewals switch by themselves, and
            # closing the stream would revoke a lease that is still alive.
            async with time_limit((previous or now()) + self._ttl * 2 / 3 - now() if member_renews else None):
                line = await stream.read_line()
            if line.get("code"):
                if line["code"] == "lease-not-found":
                    self.presence.deadline.end()
                return
            if member_renews and line.get("ttl_ms"):
                # The member has renewed at some time since its last line.
                if previous:
                    self._record_presence(key, previous)
                previous = now()

    async def _renew(self, key: RegisteredKey) -> None:
        """Returns if no renewal has succeeded for a whole TTL."""
        request, interval = Request("POST", f"/v1/leases/{key.lease}/keepalive"), self._ttl / 3
        renewed = now()
        await sleep_until(renewed + interval)
        while now() < renewed + self._ttl:
            try:
                renewed = (await self._transport.send(request, self._transport.patience(max(interval, 1)))).sent
            except Failure as failure:
                if failure.kind in (Kind.DENIED, Kind.NOT_FOUND):
                    raise
                await asyncio.sleep(RETRY_DELAY)
            else:
                self._record_presence(key, renewed)
                await sleep_until(renewed + interval)

    async def _send(self, request: Request) -> Json:
        return (await self._transport.send(request, ONE_ROUND)).json

    async def _revoke(self, lease: str) -> None:
        """If no member can be reached, the lease expires with its TTL."""
        with contextlib.suppress(Failure, asyncio.TimeoutError):
            async with time_limit(REVOKE_TIMEOUT):
                await self._transport.send(Request("DELETE", f"/v1/leases/{lease}"), Patience(REVOKE_TIMEOUT / 4))
