"""Renews one lease, and can tie it to this process. It must not know which keys are attached.

A member revokes the lease when an *armed* stream closes and no renewal follows. Only a direct connection is armed,
because a proxy that restarts closes the stream and also keeps the renewals out. When an armed stream ends, this
renews once.

Invariants: only a member's word that the lease is gone ends the holding. An armed stream is never closed while the
lease is wanted, even before its answer: its member could notice that much later, between two ordinary renewals.
"""

import asyncio
import contextlib
from collections.abc import Callable

from .engine import log
from .http.failure import Failure, Kind
from .http.request import Request
from .http.transport import HEDGE_DELAY, Patience, Stream, Transport
from .timing import add_jitter, now, race, sleep_until

# A member sends a line every five seconds.
SILENCE_MAX = 6.0
# A member that sees an armed stream close expects a renewal between 0.2 and 1.5 seconds later. Jitter stays within
# that.
RENEWAL_AFTER_CLOSE = 0.7
AFTER_CLOSE_HEDGE_DELAY, AFTER_CLOSE_TIMEOUT = 0.4, 2.0
RETRY_DELAY, RETRY_DELAY_MAX = 0.2, 2.0


class Holder:
    def __init__(
        self, transport: Transport, lease: str, ttl: float, renewed: float, on_renewal: Callable[[float], object]
    ) -> None:
        self._transport, self.lease, self._ttl, self._on_renewal = transport, lease, ttl, on_renewal
        # When the last acknowledged renewal was sent.
        self.renewed = renewed
        self._is_armed = False

    async def renew(self, patience: Patience) -> None:
        request = Request("POST", f"/v1/leases/{self.lease}/keepalive", is_like_read=True)
        answer = await self._transport.send(request, patience)
        self.renewed = max(self.renewed, answer.sent)
        self._on_renewal(self.renewed)

    async def keep_renewing(self) -> None:
        """Returns when the lease is gone."""
        while True:
            await sleep_until(self.renewed + self._ttl / 3)
            try:
                await self.renew(Patience(min(HEDGE_DELAY, self._ttl / 10), now() + self._ttl))
            except Failure as failure:
                if failure.kind is Kind.NOT_FOUND:
                    return
                log.info("cannot renew the lease %s for now: %s", self.lease, failure)
                await asyncio.sleep(add_jitter(min(self._ttl / 10, RETRY_DELAY_MAX)))

    async def tie_to_process(self) -> None:
        """Like `keep_renewing`, but a member also revokes the lease if it can tell that this process has died."""
        await race(self.keep_renewing(), self._keep_stream_open())

    async def _keep_stream_open(self) -> None:
        pause = RETRY_DELAY
        while True:
            try:
                with contextlib.closing(await self._open_stream()) as stream:
                    pause = RETRY_DELAY
                    if await self._read_end_code(stream) == "lease-not-found":
                        return
            except (TimeoutError, Failure) as error:
                if isinstance(error, Failure) and error.kind is Kind.NOT_FOUND:
                    return
            if self._is_armed:
                self._is_armed = False
                await asyncio.sleep(add_jitter(RENEWAL_AFTER_CLOSE))
                with contextlib.suppress(Failure):
                    await self.renew(Patience(AFTER_CLOSE_HEDGE_DELAY, now() + AFTER_CLOSE_TIMEOUT))
            await asyncio.sleep(add_jitter(pause))
            pause = min(pause * 2, RETRY_DELAY_MAX)

    async def _open_stream(self) -> Stream:
        request = Request("POST", f"/v1/leases/{self.lease}/hold", {"renew": "false"}, is_like_read=True)
        stream = await self._transport.open_stream(request.with_query(revoke_on_disconnect="false"), SILENCE_MAX)
        if not stream.is_direct():
            return stream
        stream.close()
        self._is_armed = True
        return await self._transport.open_stream_at(stream.route, request.with_query(unless_renewed="true"))

    async def _read_end_code(self, stream: Stream) -> str:
        while True:
            async with asyncio.timeout(None if self._is_armed else 2 * SILENCE_MAX):
                line = await stream.read_line()
            if line.get("code"):
                return str(line["code"])
