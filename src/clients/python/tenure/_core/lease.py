"""Grants, renews and revokes one lease. It must not know which keys are attached.

Invariant: as for a claim, the lease is safe for one TTL after the last acknowledged renewal was *sent*.
"""

from __future__ import annotations

import asyncio

from .calls import WriteContext
from .claim import before_expiry
from .engine import Job
from .http.failure import Failure, Kind
from .http.request import Request
from .http.transport import HEDGE_DELAY, Patience, Transport
from .timing import Deadline, check_seconds, format_ttl, now, sleep_until


class LeaseKeeper:
    def __init__(self, context: WriteContext, ttl: float) -> None:
        self.id, self.ttl, self.deadline = "", check_seconds("ttl", ttl, 1), Deadline()
        self._grant = context.prepare(Request("POST", "/v1/leases", {"ttl": format_ttl(ttl)}))

    async def keep(self, transport: Transport, job: Job[LeaseKeeper]) -> None:
        """Stopping the job revokes the lease. One whose grant has no answer has no keys, and is left to expire."""
        renewed = now()
        self.id = (await transport.send(self._grant)).json["id"]
        try:
            # A late answer leaves too little time to use the lease.
            if now() > renewed + self.ttl / 3:
                renewed = await self._renew(transport, transport.patience())
            self.deadline = Deadline(before_expiry(renewed + self.ttl, self.ttl))
            job.publish(self)
            await self._renew_until_lost(transport, renewed)
            self.deadline.end()
            await asyncio.Event().wait()
        finally:
            self.deadline.end()
            await self._revoke(transport)

    async def revoke_again(self, transport: Transport, job: Job[None]) -> None:
        await self._revoke(transport)
        job.publish(None)

    async def _renew_until_lost(self, transport: Transport, renewed: float) -> None:
        await sleep_until(renewed + self.ttl / 3)
        while not self.deadline.has_passed():
            try:
                renewed = await self._renew(transport, Patience(min(HEDGE_DELAY, self.ttl / 10), renewed + self.ttl))
            except Failure as failure:
                if failure.kind is Kind.NOT_FOUND:
                    return
                await sleep_until(now() + self.ttl / 10)
            else:
                self.deadline.extend(before_expiry(renewed + self.ttl, self.ttl))
                await sleep_until(renewed + self.ttl / 3)

    async def _renew(self, transport: Transport, patience: Patience) -> float:
        request = Request("POST", f"/v1/leases/{self.id}/keepalive", is_like_read=True)
        return (await transport.send(request, patience)).sent

    async def _revoke(self, transport: Transport) -> None:
        try:
            await transport.send(Request("DELETE", f"/v1/leases/{self.id}"))
        except Failure as failure:
            if failure.kind is not Kind.NOT_FOUND:
                raise
