"""Grants, renews and revokes one lease. It must not know which keys are attached.

Invariant: as for a claim, the lease is safe for one TTL after the last acknowledged renewal was *sent*.
"""

import asyncio

from .calls import WriteContext
from .claim import before_expiry
from .engine import Job
from .hold import Holder
from .http.failure import Failure, Kind
from .http.request import Request
from .http.transport import Transport
from .timing import Deadline, check_seconds, format_ttl, now, race


class LeaseKeeper:
    def __init__(self, context: WriteContext, ttl: float) -> None:
        self.id, self.ttl, self.deadline = "", check_seconds("ttl", ttl, 1), Deadline()
        self._grant = context.prepare(Request("POST", "/v1/leases", {"ttl": format_ttl(ttl)}))

    async def keep(self, transport: Transport, job: Job[LeaseKeeper]) -> None:
        """Stopping the job revokes the lease. One whose grant has no answer has no keys, and is left to expire."""
        renewed = now()
        self.id = (await transport.send(self._grant)).json["id"]
        holder = Holder(transport, self.id, self.ttl, renewed, self._extend_deadline)
        try:
            # A late answer leaves too little time to use the lease.
            if now() > renewed + self.ttl / 3:
                await holder.renew(transport.patience())
            self.deadline = Deadline(before_expiry(holder.renewed + self.ttl, self.ttl))
            job.publish(self)
            await race(holder.keep_renewing(), self._wait_until_lost())
            self.deadline.end()
            await asyncio.Event().wait()
        finally:
            self.deadline.end()
            await self._revoke(transport)

    async def revoke_again(self, transport: Transport, job: Job[None]) -> None:
        await self._revoke(transport)
        job.publish(None)

    def _extend_deadline(self, renewed: float) -> None:
        self.deadline.extend(before_expiry(renewed + self.ttl, self.ttl))

    async def _wait_until_lost(self) -> None:
        await self.deadline.wait_async(self.deadline.has_passed)

    async def _revoke(self, transport: Transport) -> None:
        try:
            await transport.send(Request("DELETE", f"/v1/leases/{self.id}"))
        except Failure as failure:
            if failure.kind is not Kind.NOT_FOUND:
                raise
