"""Acquires, renews and releases one claim on a lock, semaphore or election.

Invariants: only this host's clock counts. A claim is safe for one TTL after the last acknowledged renewal was *sent*. A
renewal names the claim's token, so a lost claim is never replaced unnoticed. A claim that counts as lost is no longer
renewed, but it is released only when its scope ends, because the work may still be running.
"""

import asyncio
import contextlib
import math
import os
import secrets
import socket
from dataclasses import dataclass, field, replace
from urllib.parse import quote

from .._errors import Fenced, Held, Invalid, OutcomeUnknown, TenureError, Unavailable
from .._values import Json, to_bytes
from .calls import Body, Fence, WriteContext, write
from .engine import Job, log
from .http.failure import Failure, Kind
from .http.request import Request, named_request
from .http.transport import HEDGE_DELAY, ONE_ROUND, Patience, Transport
from .timing import Deadline, add_jitter, check_seconds, format_duration, now, sleep_until

# How long the last request of a wait may be late.
WAIT_GRACE = 1.0
WAIT_STEP_MAX = 60.0
# How long each call may take between the end of a wait and its error.
GIVE_UP_TIMEOUT = 2.0
# The pause before a withdrawal is repeated, while a request that may create the claim has no answer.
WITHDRAW_PAUSE = 0.1
# How long a leader's function gets to return when the client closes. The release must still fit into `CLOSE_TIMEOUT`.
WORK_STOP_TIMEOUT = 3.0
# The pause before a candidate stands again, and the one after a refusal that may pass.
CAMPAIGN_PAUSE, REFUSAL_PAUSE = 0.2, 1.0
FENCE_PREFIXES = {"lock": "", "semaphore": "sem:", "election": "election:"}


def before_expiry(safe_until: float, ttl: float) -> float:
    """The last tenth of the TTL is for the work to stop, and for clocks that run at different speeds."""
    return safe_until - ttl / 10


@dataclass(frozen=True)
class ClaimPlan:
    kind: str
    name: str
    ttl: float
    wait: float | None
    owner: str | None
    limit: int | None = None
    permits: int | None = None
    value: str | None = None
    # Claims that an outage kept from being released. They get their whole TTL again, and would block the next one.
    unreleased: set[Claim] = field(default_factory=set, compare=False, repr=False)

    def __post_init__(self) -> None:
        if not isinstance(self.name, str) or not self.name:
            raise Invalid(f"the `name` of a {self.kind} must be a str that is not empty")
        check_seconds("ttl", self.ttl, 1)
        if self.wait is not None:
            check_seconds("wait", self.wait, 0)

    def request(self, method: str, rest: str = "") -> Request:
        return named_request(method, f"/v1/{self.kind}s", self.name, rest)

    def choose_campaign_pause(self, error: TenureError, claim: Claim | None) -> float:
        """Returns how long a candidate waits before it stands again. Raises the error if it ends the campaign."""
        if isinstance(error, (Fenced, Unavailable, OutcomeUnknown)):
            log.info("standing again in the election %r: %s", self.name, error)
            return add_jitter(CAMPAIGN_PAUSE)
        # A call of the leader can meet a new password or a new store before a renewal does.
        if claim and claim.retries.should_retry_refusal(error):
            return add_jitter(REFUSAL_PAUSE)
        raise error

    async def campaign(self, transport: Transport, job: Job[Claim]) -> None:
        """Like `keep`, but it raises `Unavailable` for each failure that a candidate outlasts."""
        try:
            await self.keep(transport, job)
        except Failure as failure:
            is_deleted = failure.code in ("claim-not-found", "lease-not-found")
            if job.is_ready() or not (is_deleted or transport.retries.should_retry(failure)):
                raise
            if not failure.is_transient:
                await asyncio.sleep(add_jitter(REFUSAL_PAUSE))
            raise Unavailable(str(failure)) from None

    async def keep(self, transport: Transport, job: Job[Claim]) -> None:
        """Owns the claim from before it is sent until it is released, which stopping the job does."""
        await Claim(self, transport).keep(job)


class Claim:
    def __init__(self, plan: ClaimPlan, transport: Transport) -> None:
        self.plan, self._transport, self.retries = plan, transport, transport.retries
        self._owner = plan.owner or f"{socket.gethostname()}:{os.getpid()}"
        # The id of the claim, which is also that of its lease.
        self._lease = f"{secrets.randbits(63) or 1:016x}"
        self._is_held = self._has_joined = False
        # Requests carry `once`, so that one which is delayed until after the release does not create the claim again.
        self._once: str | None = "true"
        self._safe_until = self._next_renewal = now()
        self.token, self.deadline = 0, Deadline()
        # Whether a leader's function runs under the claim. Its job notifies when that ends.
        self.is_in_use = False

    def fence(self) -> Fence:
        return Fence(f"{FENCE_PREFIXES[self.plan.kind]}{quote(self.plan.name, safe='')}={self.token}", self.deadline)

    def publish(self, context: WriteContext, value: str) -> Body[None]:
        request = replace(self._request("PUT"), body=to_bytes("value", value))
        return write(context, request, lambda _: None, writes_keys=False)

    async def keep(self, job: Job[Claim]) -> None:
        try:
            is_acquired = await self._acquire()
        except asyncio.CancelledError:
            await self._withdraw(self._transport.patience())
            raise
        except Failure as failure:
            if failure.code not in ("lock-held", "leader-exists"):
                await self._withdraw(self._transport.patience(GIVE_UP_TIMEOUT))
            # A claim that may exist has been withdrawn, or expires.
            raise Unavailable(str(failure)) if failure.kind is Kind.OUTCOME_UNKNOWN else failure from None
        if not is_acquired:
            await self._withdraw(self._transport.patience(GIVE_UP_TIMEOUT))
            raise await self._describe_holder()
        try:
            self.deadline = Deadline(before_expiry(self._safe_until, self.plan.ttl))
            job.publish(self)
            while await self._renew_when_due() and self.deadline.extend(before_expiry(self._safe_until, self.plan.ttl)):
                pass
            self.deadline.end()
            await asyncio.Event().wait()
        finally:
            self.deadline.end()
            await job.wait_async(lambda: not self.is_in_use, WORK_STOP_TIMEOUT)
            await self._release(self._transport.patience())

    async def release_again(self, _: Transport, job: Job[None]) -> None:
        await self._release(self._transport.patience())
        job.publish(None)

    async def _acquire(self) -> bool:
        """Returns false if the wait has run out."""
        plan = self.plan
        until = math.inf if plan.wait is None else now() + plan.wait
        await self._create()
        self._has_joined = True
        for earlier in list(plan.unreleased):
            plan.unreleased.discard(earlier)
            await earlier._withdraw(self._transport.patience(GIVE_UP_TIMEOUT))
        while not self._is_held:
            if (left := until - now()) < 0.001:
                return False
            # A member that is paused during the wait stops renewing, so another must be asked well within the TTL.
            step = min(left, plan.ttl / 3, WAIT_STEP_MAX)
            try:
                await self._enqueue(step, self._patience_until(now() + min(plan.ttl, left + WAIT_GRACE)))
            except Failure as failure:
                if not failure.is_transient:
                    if failure.kind is Kind.NOT_FOUND or not self.retries.should_retry(failure):
                        raise
                    await asyncio.sleep(add_jitter(min(REFUSAL_PAUSE, step / 2)))
                    continue
                if until <= now():
                    return False
                # In a rolling restart, every member may cut the wait short although the cluster serves all along.
                try:
                    await self._enqueue(0, ONE_ROUND)
                except Failure:
                    raise failure from None
        # A late answer leaves too little time to use the claim.
        if now() >= self._next_renewal:
            await self._renew(self._patience_until(now() + plan.ttl))
        return True

    async def _create(self) -> None:
        if self.plan.wait != 0:
            return await self._enqueue(0, self._transport.patience())
        posting = asyncio.ensure_future(self._create_by_post())
        try:
            await asyncio.shield(posting)
        except asyncio.CancelledError:
            # Only the answer names the claim that has to be withdrawn.
            await asyncio.wait([posting], timeout=GIVE_UP_TIMEOUT)
            posting.cancel()
            await asyncio.gather(posting, return_exceptions=True)
            raise

    async def _enqueue(self, wait: float, patience: Patience) -> None:
        """Creates or finds the claim, and waits for it.

        If the job is stopped, this waits for the answer. The withdrawal could otherwise overtake the request, and the
        claim would then stay until its TTL ends. A withdrawal is also what ends the member's wait.
        """
        putting = asyncio.ensure_future(self._put(self._wait_request(wait), patience))
        try:
            await asyncio.shield(putting)
        except asyncio.CancelledError:
            until = now() + GIVE_UP_TIMEOUT
            while not putting.done() and now() < until:
                if wait:
                    await self._withdraw(self._patience_until(until))
                await asyncio.wait([putting], timeout=WITHDRAW_PAUSE)
            raise
        finally:
            if not putting.done():
                putting.cancel()
            await asyncio.gather(putting, return_exceptions=True)

    async def _create_by_post(self) -> None:
        """Takes the claim only if it is free. It is sent only once, because the member chooses the claim's id."""
        request = self._with_terms(self.plan.request("POST")).with_query(owner=self._owner, value=self.plan.value)
        answer = await self._transport.send_once(request)
        self._record_status(answer.json, answer.sent)

    async def _renew_when_due(self) -> bool:
        """Returns false if the claim is lost: a member says so, or its time has run out."""
        while True:
            await sleep_until(min(self._next_renewal, self._safe_until))
            if self.deadline.has_passed():
                return False
            try:
                await self._renew(self._patience_until(self._safe_until))
                return True
            except Failure as failure:
                if failure.kind is Kind.NOT_FOUND or failure.code == "claim-lost":
                    return False
                self._next_renewal = now() + self.plan.ttl / 10

    async def _renew(self, patience: Patience) -> None:
        # It has no `value`, which would undo one that was published since.
        await self._put(self._with_terms(self._request("PUT")).with_query(token=self.token), patience)

    async def _release(self, patience: Patience) -> None:
        try:
            try:
                await self._transport.send(self._request("DELETE"), patience)
            except Failure as failure:
                if failure.kind is not Kind.DENIED:
                    raise
                # The owner of a lease may still revoke it.
                await self._transport.send(Request("DELETE", f"/v1/leases/{self._lease}"), patience)
        except Failure as failure:
            if failure.is_transient and self._has_joined:
                self.plan.unreleased.add(self)
            if failure.kind is not Kind.NOT_FOUND:
                raise

    async def _withdraw(self, patience: Patience) -> None:
        """Leaves the queue. If that fails, the claim expires with its TTL."""
        releasing = asyncio.ensure_future(self._release(patience))
        releasing.add_done_callback(lambda task: task.cancelled() or task.exception())
        # Unlike a plain `await`, this lets the request finish if the job is stopped now.
        await asyncio.wait([releasing])

    async def _describe_holder(self) -> Held:
        plan, state = self.plan, {}
        with contextlib.suppress(Failure):
            state = (await self._transport.send(plan.request("GET"), self._transport.patience(GIVE_UP_TIMEOUT))).json
        owner = (state.get("holder") or state.get("leader") or (state.get("holders") or [{}])[0]).get("owner")
        by = f" by {owner}" if owner else ""
        return Held(f"{plan.kind} {plan.name!r} is still held{by} after {plan.wait} s", owner)

    async def _put(self, request: Request, patience: Patience) -> None:
        request = replace(request, is_like_read=True)
        try:
            answer = await self._transport.send(request, patience)
        except Failure as failure:
            if not failure.refuses_parameter("once"):
                raise
            # The claim has expired while this process stood still.
            self._once = None
            answer = await self._transport.send(request.with_query(once=None), patience)
        self._record_status(answer.json, answer.sent)

    def _record_status(self, status: Json, sent: float) -> None:
        self._is_held, self.token, self._lease = status["state"] == "held", status.get("token", 0), status["lease"]
        # The member's clock may be faster than ours, but it cannot have renewed in our future.
        renewed = min(now(), sent + min(status.get("waited_ms", 0) / 1000, WAIT_STEP_MAX))
        ttl = min(status["ttl_ms"] / 1000, self.plan.ttl)
        self._safe_until, self._next_renewal = renewed + ttl, renewed + ttl / 3

    def _patience_until(self, until: float) -> Patience:
        return Patience(min(HEDGE_DELAY, self.plan.ttl / 10), until)

    def _request(self, method: str) -> Request:
        return self.plan.request(method, f"/claims/{self._lease}")

    def _with_terms(self, request: Request) -> Request:
        return request.with_query(ttl=format_duration(self.plan.ttl), permits=self.plan.permits, limit=self.plan.limit)

    def _wait_request(self, wait: float) -> Request:
        request = replace(self._with_terms(self._request("PUT")), wait=wait)
        return request.with_query(owner=self._owner, value=self.plan.value, wait=format_duration(wait), once=self._once)
