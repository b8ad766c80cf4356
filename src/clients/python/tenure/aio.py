"""The client for asyncio. It has the names of `tenure`, whose reference applies unless something else is said here.

Await each call that waits. `lock`, `semaphore`, `lease`, `elect`, `register`, `watch`, `services` and `config` also
work with `async with`, and the last three with `async for`. Cancelling a call that waits for a claim leaves the queue.
The functions for `update`, `on_lost` and an election can be `def` or `async def`.
"""

import asyncio
import builtins
import contextlib
import inspect
import weakref
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Coroutine, Generator, Iterable, Mapping
from typing import Any, Self

from ._base import (
    ABANDON_TIMEOUT,
    DEFAULT_TTL,
    WATCH_CLOSED,
    ClaimScope,
    Handle,
    LeaseScope,
    RegistrationPlan,
    RegistrationScope,
    Root,
    Scope,
)
from ._core import calls
from ._core.callbacks import await_if_needed, check_function
from ._core.calls import Body
from ._core.claim import WORK_STOP_TIMEOUT, ClaimPlan
from ._core.engine import Engine, Job, log
from ._core.http.settings import File
from ._core.lease import LeaseKeeper
from ._core.live import ConfigSource, Source, Subscription, follow_services
from ._core.timing import Deadline, now
from ._core.update import Update
from ._core.watch import Backlog
from ._core.with_blocks import OpenBlocks
from ._errors import Compacted, Conflict, Denied, Fenced, Held, Invalid, Other, OutcomeUnknown, TenureError, Unavailable
from ._values import (
    NOT_GIVEN,
    ApplyResult,
    Change,
    Compare,
    Data,
    Entry,
    Instance,
    Op,
    RateLimit,
    Revision,
    Status,
    TxnResult,
    encode_expiry,
    to_bytes,
)

__all__ = [
    "ApplyResult",
    "Campaign",
    "Candidate",
    "Change",
    "Client",
    "Compacted",
    "Compare",
    "Conflict",
    "Denied",
    "Entry",
    "Fenced",
    "Held",
    "Instance",
    "Invalid",
    "Leadership",
    "Lease",
    "Live",
    "Lock",
    "Op",
    "Opening",
    "OpeningStream",
    "Other",
    "OutcomeUnknown",
    "RateLimit",
    "Registration",
    "Revision",
    "Status",
    "Tenure",
    "TenureError",
    "TxnResult",
    "Unavailable",
    "Watch",
]


async def _start[T](engine: Engine, body: Body[T]) -> Job[T]:
    """Returns the job once it has a value. Cancelling stops it."""
    job = engine.start(body)
    try:
        await job.wait_async(job.is_ready)
    except asyncio.CancelledError:
        await _finish(job, ABANDON_TIMEOUT)
        raise
    except BaseException:
        job.stop()
        raise
    job.result()
    return job


async def _finish(job: Job[Any], timeout: float | None = None) -> None:
    job.stop()
    await job.wait_async(job.is_done, timeout)


async def _subscribe[T](subscription: Subscription[T]) -> Subscription[T]:
    subscription.adopt(await _start(subscription.engine, subscription.prepare()))
    return subscription


class _Guard:
    """Cancels the current task when a deadline passes.

    Its timer is on the task's own loop. After a pause of the process it therefore fires before the task runs again.
    """

    def __init__(self, deadline: Deadline) -> None:
        task = asyncio.current_task()
        assert task
        self.task, self._deadline = task, deadline
        self._cancellations = task.cancelling()
        self._is_armed, self._has_cancelled = True, False
        self._timer = task.get_loop().call_later(deadline.step(), self._look)
        self._listening = deadline.calling_on_loop(self._look)
        self._listening.__enter__()

    def _look(self) -> None:
        self._timer.cancel()
        if self._is_armed and self._deadline.has_passed():
            self._is_armed, self._has_cancelled = False, True
            self.task.cancel()
        elif self._is_armed:
            self._timer = self.task.get_loop().call_later(self._deadline.step(), self._look)

    def disarm(self) -> None:
        self._is_armed = False

    def leave(self, kind: type[BaseException] | None) -> bool:
        """Returns whether the block has to end with `Fenced`."""
        self.disarm()
        self._timer.cancel()
        self._listening.__exit__(None, None, None)
        if self._has_cancelled and self.task.uncancel() > self._cancellations:
            return False  # Somebody else has cancelled the task too.
        if kind is None:
            return self._has_cancelled or self._deadline.is_lost()
        return self._has_cancelled and issubclass(kind, asyncio.CancelledError)


class Opening[Resource: contextlib.AbstractAsyncContextManager[Any]]:
    """A call that has not started yet. Await it to get its result, or enter it with `async with`."""

    def __init__(self, open: Callable[[], Coroutine[Any, Any, Resource]]) -> None:
        self._open = open
        self._blocks: OpenBlocks[Resource] = OpenBlocks()

    def __await__(self) -> Generator[Any, None, Resource]:
        return self._open().__await__()

    async def __aenter__(self) -> Resource:
        resource = await self._open()
        await resource.__aenter__()
        self._blocks.push(asyncio.current_task(), resource)
        return resource

    async def __aexit__(self, *error: Any) -> None:
        await self._blocks.pop(asyncio.current_task()).__aexit__(*error)


class OpeningStream[Resource: contextlib.AbstractAsyncContextManager[Any], T](Opening[Resource]):
    """An `Opening` that also works with `async for`."""

    async def __aiter__(self) -> AsyncIterator[T]:
        # Without a clean-up of its own, the stream stops when it is collected, even if this loop is closed by then.
        stream = await self
        assert isinstance(stream, AsyncIterable)
        async for item in stream:
            yield item


class Client(Handle):
    """The calls that `Tenure`, `Lock` and `Leadership` share. A write that you cancel may still be applied."""

    async def _call[T](self, body: Body[T]) -> T:
        return (await _start(self._engine, body)).result()

    async def get(self, key: Data) -> Entry | None:
        """Returns a key's entry, or `None` if the key does not exist."""
        return await self._call(calls.get(key))

    async def list(self, prefix: Data) -> builtins.list[Entry]:
        """Returns all entries below a prefix as they were at one revision, ordered by key."""
        return await self._call(calls.list_prefix(prefix))

    async def put(
        self,
        key: Data,
        value: Data,
        *,
        cas: int | None = NOT_GIVEN,
        create: bool = False,
        ttl: float | None = None,
        lease: Lease | str | None = NOT_GIVEN,
        keep_ttl: bool = False,
    ) -> int:
        """Writes a key, and returns the write's revision. It raises `Conflict` if `cas` or `create` does not hold."""
        return await self._call(calls.put(self._context, key, value, cas, create, encode_expiry(ttl, lease, keep_ttl)))

    async def delete(self, key: Data, *, cas: int = NOT_GIVEN) -> bool:
        """Deletes a key, and returns whether it existed."""
        return await self._call(calls.delete(self._context, key, cas))

    async def delete_prefix(self, prefix: Data) -> int:
        """Deletes all keys below a prefix, and returns how many there were."""
        return await self._call(calls.delete_prefix(self._context, prefix))

    async def add(self, key: Data, amount: int = 1, *, ttl: float | None = None) -> int:
        """Adds to a counter, which starts at 0, and returns its new value. It expires `ttl` after this addition."""
        return await self._call(calls.add(self._context, key, amount, ttl))

    async def txn(
        self, *, when: Iterable[Compare] = (), then: Iterable[Op] = (), otherwise: Iterable[Op] = ()
    ) -> TxnResult:
        """Applies `then` if all of `when` holds, or else `otherwise`, at one revision."""
        return await self._call(calls.txn(self._context, when, then, otherwise))

    async def update(
        self, key: Data, function: Callable[[Entry | None], Awaitable[Data | None] | Data | None]
    ) -> Entry | None:
        """Replaces a key's value with what `function` makes of its entry, and returns the entry that it then has."""
        check_function("function", function)
        update = Update(self._context, key, self._engine.settings.timeout)
        while True:
            current = await self._call(update.read)
            value: Data | None = await await_if_needed(function(current))
            if value is None:
                return current
            write = update.write(value)
            try:
                return await self._call(write)
            except Conflict as conflict:
                update.back_off(conflict)

    async def ttl(self, key: Data) -> float | None:
        """Returns the seconds until a key expires, or `None` if it does not exist or never expires."""
        return await self._call(calls.get_ttl(key))

    async def set_ttl(self, key: Data, ttl: float) -> bool:
        """Makes a key expire `ttl` from now, without a new revision. Returns whether the key exists."""
        return await self._call(calls.set_ttl(self._context, key, ttl))

    async def rate_limit(
        self, name: Data, limit: int, per: float, *, cost: int = 1, burst: int | None = None
    ) -> RateLimit:
        """Takes `cost` of `limit` permits, which refill steadily within `per`. A refusal is a result, not an error."""
        return await self._call(calls.rate_limit(self._context, name, limit, per, cost, burst))

    async def apply(
        self,
        prefix: Data,
        values: Mapping[str, Data],
        *,
        keep_extra: bool = False,
        include_secrets: bool = False,
        dry_run: bool = False,
    ) -> ApplyResult:
        """Makes the keys below a prefix equal to `values`, at one revision. **Other keys there are deleted.**"""
        return await self._call(calls.apply(self._context, prefix, values, keep_extra, include_secrets, dry_run))

    async def set_schema(self, prefix: str, schema: Mapping[str, Any] | type) -> int:
        """Makes the cluster refuse writes below a prefix that do not match `schema`, and returns the revision."""
        return await self._call(calls.set_schema(self._context, prefix, schema))

    def with_message(self, text: str) -> Client:
        """Returns a client whose writes record `text` in the history. It shares this one's connections and fences."""
        client = Client()
        client._engine, client._context = self._engine, self._context.with_message(text)
        return client

    def watch(self, prefix: Data, *, initial: bool = False, after: int | None = None) -> OpeningStream[Watch, Revision]:
        """Watches all keys below a prefix. The watch sees every change from the moment it is open."""
        return self._watch("prefix", to_bytes("prefix", prefix), initial, after)

    def watch_key(
        self, key: Data, *, initial: bool = False, after: int | None = None
    ) -> OpeningStream[Watch, Revision]:
        """Like `watch`, for one key."""
        return self._watch("key", to_bytes("key", key), initial, after)

    def _watch(self, parameter: str, target: bytes, initial: bool, after: int | None) -> OpeningStream[Watch, Revision]:
        async def open() -> Watch:
            backlog = Backlog(parameter, target, initial, after)
            return Watch(self._engine, backlog, await _start(self._engine, backlog.fill))

        return OpeningStream(open)

    def lock(
        self, name: str, *, wait: float | None = None, ttl: float = DEFAULT_TTL, owner: str | None = None
    ) -> Opening[Lock]:
        """Acquires a lock. After `wait` it raises `Held`."""
        return self._claim_lock(ClaimPlan("lock", name, ttl, wait, owner))

    def semaphore(
        self,
        name: str,
        limit: int,
        *,
        permits: int = 1,
        wait: float | None = None,
        ttl: float = DEFAULT_TTL,
        owner: str | None = None,
    ) -> Opening[Lock]:
        """Acquires `permits` of the `limit` permits of a semaphore, as `lock` does."""
        return self._claim_lock(ClaimPlan("semaphore", name, ttl, wait, owner, limit, permits))

    def _claim_lock(self, plan: ClaimPlan) -> Opening[Lock]:
        async def open() -> Lock:
            return Lock(self, await _start(self._engine, plan.keep))

        return Opening(open)

    def lease(self, ttl: float = DEFAULT_TTL) -> Opening[Lease]:
        """Grants a lease. Keys that you `put` with it are deleted when it ends, or `ttl` after this process dies."""

        async def open() -> Lease:
            return Lease(self, await _start(self._engine, LeaseKeeper(self._context, ttl).keep))

        return Opening(open)

    def elect(
        self,
        name: str,
        *,
        value: str | None = None,
        wait: float | None = None,
        ttl: float = DEFAULT_TTL,
        owner: str | None = None,
    ) -> Candidate:
        """Returns a candidate for an election. Others see `value` while it leads."""
        return Candidate(self, ClaimPlan("election", name, ttl, wait, owner, value=value))

    async def leader(self, election: str) -> str | None:
        """Returns the value of an election's leader, or `None` if nobody leads."""
        return await self._call(calls.leader(election))

    def register(
        self,
        name: str,
        address: str,
        *,
        meta: Mapping[str, str] | None = None,
        ttl: float = DEFAULT_TTL,
        wait: float | None = None,
    ) -> Opening[Registration]:
        """Registers an instance of a service, such as `web/1` at `http://10.0.0.7:8080`."""

        async def open() -> Registration:
            plan = RegistrationPlan(name, address, meta, ttl, wait)
            registrar = plan.create_registrar(self)
            return Registration(self, plan, registrar, await _start(self._engine, registrar.keep))

        return Opening(open)

    def services(self, name: str) -> OpeningStream[Live[builtins.list[Instance]], builtins.list[Instance]]:
        """Returns the instances of a service, ordered by name, and keeps the list up to date."""
        return self._follow(name, follow_services(name))

    def config[T](
        self, prefix: str, schema: type[T], *, file: File | None = None, allow_empty: bool = False
    ) -> OpeningStream[Live[T], T]:
        """Reads the keys below a prefix into a dataclass or a pydantic 2 model, and keeps the result up to date."""
        return self._follow(prefix, ConfigSource(prefix, schema, file, allow_empty).follow)

    def _follow[T](self, name: str, source: Source[T]) -> OpeningStream[Live[T], T]:
        async def open() -> Live[T]:
            return Live(await _subscribe(Subscription(self._engine, name, source)))

        return OpeningStream(open)


class Tenure(Root, Client):
    """A client of one cluster. It belongs to no event loop, so several may use it, in turn or at once."""

    async def close(self) -> None:
        """Releases all that the client holds, ends its watches and campaigns, and stops its thread."""
        loop = asyncio.get_running_loop()
        campaigns = [each for each in _CAMPAIGNS.copy() if each._engine is self._engine]
        campaigns = [each for each in campaigns if each._task.get_loop() is loop]
        try:
            # Stopping the engine first would cancel a leader's function again, in the middle of its clean-up.
            if tasks := {each._task for each in campaigns if each._task is not asyncio.current_task()}:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks, timeout=WORK_STOP_TIMEOUT)
        finally:
            self._engine.stop()
        for campaign in campaigns:
            await campaign.stop()
        await self._engine.wait_for_worker()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class _CancellingScope(Scope):
    _guards: tuple[_Guard, ...] = ()
    # The guards of the open `async with` blocks, the innermost last.
    _block_guards: tuple[_Guard, ...] = ()

    async def lost(self, timeout: float | None = None) -> bool:
        """Waits until the scope is lost or released. Returns false after `timeout`."""
        deadline = self._deadline
        return await deadline.wait_async(deadline.has_passed, timeout)

    def on_lost(self, callback: Callable[[], object]) -> None:
        """Calls `callback` once, on the running loop, when the scope is lost. A release cancels this."""
        check_function("callback", callback)
        deadline, loop = self._deadline, asyncio.get_running_loop()

        def look() -> None:
            if not deadline.has_passed():
                loop.call_later(deadline.step(), look)
            elif deadline.is_lost() and inspect.isawaitable(result := callback()):
                _CALLBACKS.add(task := asyncio.ensure_future(result))
                task.add_done_callback(_CALLBACKS.discard)

        loop.call_soon(look)

    async def run[T](self, work: Awaitable[T]) -> T:
        """Awaits `work` while the scope is held. If it is lost, `work` is cancelled, and this raises `Fenced`."""
        if self._deadline.has_passed():
            if inspect.iscoroutine(work):
                work.close()
            elif asyncio.isfuture(work):
                work.cancel()
            raise Fenced
        guard = self._add_guard()
        try:
            result = await work
        except BaseException as error:
            if self._remove_guard(guard, type(error)):
                raise Fenced from None
            raise
        if self._remove_guard(guard, None):
            raise Fenced
        return result

    def _add_guard(self) -> _Guard:
        self._guards += (guard := _Guard(self._deadline),)
        return guard

    def _remove_guard(self, guard: _Guard, kind: type[BaseException] | None) -> bool:
        self._guards = tuple(other for other in self._guards if other is not guard)
        return guard.leave(kind)

    def _spare_current_task(self) -> None:
        """A task that releases the scope knows that it is gone, and is not cancelled."""
        for guard in self._guards:
            if guard.task is asyncio.current_task():
                guard.disarm()

    async def _leave(self) -> None:
        raise NotImplementedError

    async def _acquire_if_released(self, began: float) -> None:
        raise NotImplementedError

    async def __aenter__(self) -> Self:
        began = now()
        with self._turns.entering(asyncio.current_task()) as turn:
            if not await self._turns.wait_async(lambda: self._turns.current is turn, self._wait):
                raise self._describe_other_block()
            if self._turns.is_nested:
                self.check()
            else:
                await self._acquire_if_released(began)
                if self._deadline.has_passed():
                    await self._leave()
                    raise Fenced
            self._block_guards += (self._add_guard(),)
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        guard, self._block_guards = self._block_guards[-1], self._block_guards[:-1]
        try:
            is_fenced = self._remove_guard(guard, kind)
            if not self._turns.is_nested:
                await self._leave()
        finally:
            self._turns.leave()
        if is_fenced:
            raise Fenced from None


class Lock(ClaimScope, _CancellingScope, Client):
    """A held lock, or permits of a semaphore. It has the calls of `Client`, and its writes carry its fence.

    If it cannot be renewed, **the task inside `async with` or `run` is cancelled** a tenth of the TTL before anybody
    else can get it, and the block raises `Fenced`. A task can only be cancelled at an `await`, and tasks that it has
    started are not cancelled unless it awaits them. If an operator breaks the lock, the next renewal finds that out.

    `async with` on a released lock acquires it again, and tasks that share this object enter one at a time. `run` does
    neither: it only uses the lock that you hold.
    """

    async def release(self) -> None:
        """Releases the lock, and waits until the cluster has done so. Other tasks that run inside it are cancelled."""
        self._spare_current_task()
        job = self._job
        if self._begin_release():
            await self._call(job.result().release_again)
            job.error = None
        await _finish(job)
        if job.error and not job.is_inherited:
            raise job.error

    async def _acquire_if_released(self, began: float) -> None:
        if plan := self._plan_next_claim(began):
            # If the last release has failed, the new claim would wait behind the old one.
            await self._leave()
            self._adopt(await _start(self._engine, plan.keep))

    async def _leave(self) -> None:
        try:
            await self.release()
        except TenureError as error:
            log.warning("%r could not be released, and expires with its TTL: %s", self, error)


class Leadership(Lock):
    """The leadership of an election. It works as a `Lock` does."""

    async def publish(self, value: str) -> None:
        """Changes the value that others see."""
        await self._call(self._claim.publish(self._context, value))

    async def resign(self) -> None:
        """Lets the next candidate lead. It is the same as `release`."""
        await self.release()


class Lease(LeaseScope, _CancellingScope):
    """A lease. As for a `Lock`, its loss cancels the task inside `async with` or `run`, which then raises `Fenced`."""

    async def revoke(self) -> None:
        """Ends the lease, and waits until its keys are deleted. A lost lease is not an error."""
        self._spare_current_task()
        job = self._job
        if self._begin_revoke():
            await _start(self._engine, job.result().revoke_again)
            job.error = None
        await _finish(job)
        if job.error and not job.is_inherited:
            raise job.error

    async def _leave(self) -> None:
        try:
            await self.revoke()
        except TenureError as error:
            log.warning("%r could not be revoked, and expires with its TTL: %s", self, error)

    async def _acquire_if_released(self, began: float) -> None:
        if keeper := self._plan_next_lease():
            self._adopt(await _start(self._engine, keeper.keep))


class Candidate(Opening[Leadership]):
    """A candidate from `elect`. Use `async with` or `await` to lead once, and `run` to lead whenever you can.

    As a decorator, it starts `run` with the function as a task of the running loop, and gives a `Campaign`.
    """

    def __init__(self, client: Client, plan: ClaimPlan) -> None:
        super().__init__(self.acquire)
        self._client, self._plan = client, plan

    async def acquire(self) -> Leadership:
        """Waits until this candidate leads."""
        return Leadership(self._client, await _start(self._client._engine, self._plan.keep))

    async def run[T](self, lead: Callable[[Leadership], Awaitable[T]]) -> T:
        """Awaits `lead` whenever this candidate leads, until it returns. Then this resigns, and returns its result.

        If the leadership is lost, `lead` is cancelled and the candidate stands again. It also stands again if `lead`
        raises `Fenced`, `Unavailable` or `OutcomeUnknown`, and it waits out every outage. To give up the leadership,
        return from `lead`.
        """
        check_function("lead", lead)
        while True:
            # A candidate that was made through a lost lock could never write.
            self._client._context.check_fences()
            claim = None
            try:
                me = Leadership(self._client, await _start(self._client._engine, self._plan.campaign))
                claim = me._claim
                claim.is_in_use = True
                async with me:
                    return await await_if_needed(lead(me))
            except TenureError as error:
                pause = self._plan.choose_campaign_pause(error, claim)
            await asyncio.sleep(pause)

    def __call__[T](self, lead: Callable[[Leadership], Awaitable[T]]) -> Campaign[T]:
        check_function("lead", lead)
        return Campaign(self, lead)


class Campaign[T]:
    """A candidate that stands in a task of its own."""

    def __init__(self, candidate: Candidate, lead: Callable[[Leadership], Awaitable[T]]) -> None:
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            raise Invalid(
                "`@elect` starts a task: use it inside a coroutine, or await `elect(...).run(lead)`"
            ) from None
        self._engine, self._name = candidate._client._engine, candidate._plan.name
        self._task = loop.create_task(candidate.run(lead))
        self._task.add_done_callback(self._report)
        _CAMPAIGNS.add(self)

    def _report(self, task: asyncio.Task[T]) -> None:
        _CAMPAIGNS.discard(self)
        if not task.cancelled() and task.exception() and not self._engine.is_closed:
            log.error("no longer standing in the election %r", self._name, exc_info=task.exception())

    async def wait(self) -> T:
        """Waits until the function has returned, and gives its result or raises its error. After `stop`: `Fenced`."""
        await asyncio.wait([self._task])
        if self._task.cancelled():
            raise Fenced("the campaign is stopped")
        return self._task.result()

    async def stop(self) -> None:
        """Cancels the function if it leads, and stops standing."""
        if not self._task.done() and self._task is not asyncio.current_task():
            self._task.cancel()
            await asyncio.wait([self._task])


# An event loop keeps only weak references to its tasks.
_CAMPAIGNS: set[Campaign[Any]] = set()
_CALLBACKS: set[asyncio.Future[Any]] = set()


class Registration(RegistrationScope, _CancellingScope):
    """A registered instance. It is renewed in the background, and registered again after an outage or a delete.

    A gap cancels the task inside `async with` or `run`, which then raises `Fenced`. For a server that should go on
    during an outage, await `register` instead, and call `deregister` at the end.
    """

    async def put(self, key: Data, value: Data) -> int:
        """Writes a key only if the instance is registered at that moment, and returns the revision. Or: `Fenced`."""
        return await self.write(Op.put(key, value))

    async def write(self, op: Op) -> int:
        """Like `put`, for a delete or any other write."""
        result = (await _start(self._engine, self._registrar.write(op))).result()
        if not result.succeeded:
            raise Fenced
        return result.revision

    async def deregister(self) -> None:
        """Removes the instance, and waits a few seconds at most until the cluster has done so."""
        self._spare_current_task()
        self._begin_deregister()
        await _finish(self._job)

    async def _acquire_if_released(self, began: float) -> None:
        if self._is_released:
            await _finish(self._job)
            registrar = self._create_next_registrar(began)
            self._adopt(registrar, await _start(self._engine, registrar.keep))

    async def _leave(self) -> None:
        await self.deregister()


class Watch:
    """An asynchronous iterator of `Revision`, each once and in order. Cancelling a wait loses no revision."""

    def __init__(self, engine: Engine, backlog: Backlog, job: Job[None]) -> None:
        self._engine, self._backlog, self._job = engine, backlog, job
        self._stop = weakref.finalize(self, job.stop)

    async def next(self, timeout: float | None = None) -> Revision | None:
        """Returns the next revision, or `None` after `timeout` or if the watch is closed."""
        # A watch that always has a revision ready must not starve the loop, or escape a cancellation.
        await asyncio.sleep(0)
        await self._job.wait_async(lambda: self._backlog.can_take(self._job), timeout)
        return self._backlog.take(self._job)

    async def close(self) -> None:
        """Closes the watch's connection."""
        self._stop()
        await _finish(self._job)

    def __aiter__(self) -> Watch:
        return self

    async def __anext__(self) -> Revision:
        if revision := await self.next():
            return revision
        raise StopAsyncIteration

    async def __aenter__(self) -> Watch:
        if not self._stop.alive:
            raise Invalid(WATCH_CLOSED)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Live[T]:
    """A value that is kept up to date. `async for` gives the current value, and the newest one after each change."""

    def __init__(self, subscription: Subscription[T]) -> None:
        self._subscription = subscription

    @property
    def value(self) -> T:
        """The current value. Only the first read in a forked child waits for it, for at most 2 seconds."""
        return self._subscription.value()

    @property
    def status(self) -> Status:
        """Whether the value is current. After 2 seconds without a confirmation, the cluster gets 10 to give one."""
        return self._subscription.status()

    async def status_changed(self, timeout: float | None = None) -> bool:
        """Waits until `status.connected` or `status.current` differs from what this last reported.

        Returns false after `timeout`, or if the value is closed.
        """
        await self._subscription.freshness.wait_async(self._subscription.is_status_settled, timeout)
        return self._subscription.report_status_change()

    async def changed(self, timeout: float | None = None) -> bool:
        """Waits for a change that it has not reported yet. Returns false after `timeout`, or if the value is closed."""
        await self._subscription.job.wait_async(self._subscription.is_settled, timeout)
        return self._subscription.report_change()

    async def close(self) -> None:
        """Stops the updates."""
        await _finish(self._subscription.stop())

    async def __aiter__(self) -> AsyncIterator[T]:
        yield self._subscription.take()
        while await self.changed():
            yield self._subscription.take()

    async def __aenter__(self) -> Live[T]:
        if (old := self._subscription).is_stopped:
            self._subscription = await _subscribe(old.copy())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
