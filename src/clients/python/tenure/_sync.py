"""The blocking API. It only starts jobs of the core and waits for them, and must not know the protocols."""

import asyncio
import builtins
import inspect
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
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
from ._core.callbacks import check_blocking_function, check_function, refuse_coroutine
from ._core.calls import Body
from ._core.claim import Claim, ClaimPlan
from ._core.engine import Engine, Job, log
from ._core.http.settings import File
from ._core.lease import LeaseKeeper
from ._core.live import ConfigSource, Subscription, follow_services
from ._core.timing import Signal, now
from ._core.update import Update
from ._core.watch import Backlog
from ._core.with_blocks import OpenBlocks
from ._errors import Conflict, Fenced, Invalid, TenureError
from ._values import (
    NOT_GIVEN,
    ApplyResult,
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


def start[T](engine: Engine, body: Body[T], is_abandoned: Callable[[], bool] = lambda: False) -> Job[T]:
    """Returns the job once it has a value. An interrupt stops it."""
    job = engine.start(body)
    try:
        job.wait(lambda: job.is_ready() or is_abandoned())
        job.result()
    except BaseException:
        finish(job, ABANDON_TIMEOUT)
        raise
    return job


def finish(job: Job[Any], timeout: float | None = None) -> None:
    job.stop()
    job.wait(job.is_done, timeout)


def subscribe[T](subscription: Subscription[T]) -> Subscription[T]:
    subscription.adopt(start(subscription.engine, subscription.prepare()))
    return subscription


class Client(Handle):
    """The calls that `Tenure`, `Lock` and `Leadership` share. Any thread may make them.

    Keys and values are `str` or `bytes`, and times are seconds. A read reflects every write that was acknowledged
    before it began.
    """

    def _call[T](self, body: Body[T]) -> T:
        return start(self._engine, body).result()

    def get(self, key: Data) -> Entry | None:
        """Returns a key's entry, or `None` if the key does not exist."""
        return self._call(calls.get(key))

    def list(self, prefix: Data) -> builtins.list[Entry]:
        """Returns all entries below a prefix as they were at one revision, ordered by key."""
        return self._call(calls.list_prefix(prefix))

    def put(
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
        """Writes a key, and returns the write's revision.

        With `cas` it writes only if the key is at that revision, and with `create` only if the key does not exist.
        Otherwise it raises `Conflict`. With `ttl` the key is deleted after that time, unless it is written again.
        With `lease` it is deleted when that ends. A write removes an earlier TTL or lease, unless you give `keep_ttl`.

        `cas=None` without `create` raises `Invalid`, and so does `lease=None` without `ttl` or `keep_ttl`.
        """
        return self._call(calls.put(self._context, key, value, cas, create, encode_expiry(ttl, lease, keep_ttl)))

    def delete(self, key: Data, *, cas: int = NOT_GIVEN) -> bool:
        """Deletes a key, and returns whether it existed. With `cas` the key must be at that revision."""
        return self._call(calls.delete(self._context, key, cas))

    def delete_prefix(self, prefix: Data) -> int:
        """Deletes all keys below a prefix, and returns how many there were. The prefix must not be empty."""
        return self._call(calls.delete_prefix(self._context, prefix))

    def add(self, key: Data, amount: int = 1, *, ttl: float | None = None) -> int:
        """Adds to a counter, which starts at 0, and returns its new value. It expires `ttl` after this addition."""
        return self._call(calls.add(self._context, key, amount, ttl))

    def txn(self, *, when: Iterable[Compare] = (), then: Iterable[Op] = (), otherwise: Iterable[Op] = ()) -> TxnResult:
        """Applies `then` if all of `when` holds, or else `otherwise`, at one revision. Each has at most 128 items."""
        return self._call(calls.txn(self._context, when, then, otherwise))

    def update(self, key: Data, function: Callable[[Entry | None], Data | None]) -> Entry | None:
        """Replaces a key's value with what `function` makes of its entry, and returns the entry that it then has.

        `function` gets `None` for a missing key, and returns `None` to leave the key alone. If somebody else writes
        first, it is called again, so it must have no other effects. After the client's timeout this raises `Conflict`.
        The key keeps its TTL, lease and content type. If a key with a TTL or lease expires or is deleted during the
        call, and `function` still returns a value, this raises `Conflict`. A key that is created here has no TTL.
        """
        check_blocking_function("function", function)
        update = Update(self._context, key, self._engine.settings.timeout)
        while True:
            current = self._call(update.read)
            value: Data | None = refuse_coroutine("function", function(current))
            if value is None:
                return current
            write = update.write(value)
            try:
                return self._call(write)
            except Conflict as conflict:
                update.back_off(conflict)

    def ttl(self, key: Data) -> float | None:
        """Returns the seconds until a key expires, or `None` if it does not exist or never expires."""
        return self._call(calls.get_ttl(key))

    def set_ttl(self, key: Data, ttl: float) -> bool:
        """Makes a key expire `ttl` from now, without a new revision. Returns whether the key exists."""
        return self._call(calls.set_ttl(self._context, key, ttl))

    def rate_limit(self, name: Data, limit: int, per: float, *, cost: int = 1, burst: int | None = None) -> RateLimit:
        """Takes `cost` of `limit` permits, which refill steadily within `per`. A refusal is a result, not an error.

        `burst` is how many permits can be saved up, by default `limit`. The state is in `_tenure/ratelimits/NAME`.
        """
        return self._call(calls.rate_limit(self._context, name, limit, per, cost, burst))

    def apply(
        self,
        prefix: Data,
        values: Mapping[str, Data],
        *,
        keep_extra: bool = False,
        include_secrets: bool = False,
        dry_run: bool = False,
    ) -> ApplyResult:
        """Makes the keys below a prefix equal to `values`, at one revision. **Other keys there are deleted.**

        Each key is the prefix followed by a name. `keep_extra` deletes nothing, and `dry_run` only counts. Keys with a
        TTL or a lease are left alone: check the result's `blocked`. Without `keep_extra`, empty `values` raise
        `Invalid`. So does a prefix that ends with a letter or digit, so end it with `/`.

        Secrets that `values` lack are deleted only with `include_secrets`.
        """
        return self._call(calls.apply(self._context, prefix, values, keep_extra, include_secrets, dry_run))

    def set_schema(self, prefix: str, schema: Mapping[str, Any] | type) -> int:
        """Makes the cluster refuse writes below a prefix that do not match `schema`, and returns the revision.

        `schema` is a JSON Schema, or a type that `config` takes. Your own validators are not exported, so pass a JSON
        Schema if one of them converts a value that its field's type would refuse.
        """
        return self._call(calls.set_schema(self._context, prefix, schema))

    def with_message(self, text: str) -> Client:
        """Returns a client whose writes record `text` in the history. It shares this one's connections and fences."""
        client = Client()
        client._engine, client._context = self._engine, self._context.with_message(text)
        return client

    def watch(self, prefix: Data, *, initial: bool = False, after: int | None = None) -> Watch:
        """Watches all keys below a prefix. The watch sees every change from the moment this returns.

        With `initial` it starts with a snapshot, and delivers a new one instead of raising `Compacted`. With `after` it
        starts with the changes after that revision.
        """
        return Watch(self._engine, Backlog("prefix", to_bytes("prefix", prefix), initial, after))

    def watch_key(self, key: Data, *, initial: bool = False, after: int | None = None) -> Watch:
        """Like `watch`, for one key."""
        return Watch(self._engine, Backlog("key", to_bytes("key", key), initial, after))

    def lock(self, name: str, *, wait: float | None = None, ttl: float = DEFAULT_TTL, owner: str | None = None) -> Lock:
        """Acquires a lock. Waiters get it in the order in which they asked. An interrupt leaves the queue.

        After `wait` it raises `Held`. Zero only tries, and the default is no limit. A wait also ends, with
        `Unavailable`, if no member answers for a whole TTL. `ttl` is how long the lock stays held if this process dies
        or is cut off, at least 1. `owner` is the label that others see, by default `HOST:PID`.
        """
        return Lock(self, start(self._engine, ClaimPlan("lock", name, ttl, wait, owner).keep))

    def semaphore(
        self,
        name: str,
        limit: int,
        *,
        permits: int = 1,
        wait: float | None = None,
        ttl: float = DEFAULT_TTL,
        owner: str | None = None,
    ) -> Lock:
        """Acquires `permits` of the `limit` permits of a semaphore, as `lock` does. All must give the same limit."""
        return Lock(self, start(self._engine, ClaimPlan("semaphore", name, ttl, wait, owner, limit, permits).keep))

    def lease(self, ttl: float = DEFAULT_TTL) -> Lease:
        """Grants a lease. Keys that you `put` with it are deleted when it ends, or `ttl` after this process dies."""
        return Lease(self, start(self._engine, LeaseKeeper(self._context, ttl).keep))

    def elect(
        self,
        name: str,
        *,
        value: str | None = None,
        wait: float | None = None,
        ttl: float = DEFAULT_TTL,
        owner: str | None = None,
    ) -> Candidate:
        """Returns a candidate for an election. Others see `value` while it leads. The rest is as for `lock`."""
        return Candidate(self, ClaimPlan("election", name, ttl, wait, owner, value=value))

    def leader(self, election: str) -> str | None:
        """Returns the value of an election's leader, or `None` if nobody leads."""
        return self._call(calls.leader(election))

    def register(
        self,
        name: str,
        address: str,
        *,
        meta: Mapping[str, str] | None = None,
        ttl: float = DEFAULT_TTL,
        wait: float | None = None,
    ) -> Registration:
        """Registers an instance of a service, such as `web/1` at `http://10.0.0.7:8080`.

        If another instance has the name, it raises `Held` after `wait`. By default it waits only as long as a crashed
        instance can keep the name.
        """
        plan = RegistrationPlan(name, address, meta, ttl, wait)
        registrar = plan.create_registrar(self)
        return Registration(self, plan, registrar, start(self._engine, registrar.keep))

    def services(self, name: str) -> Live[builtins.list[Instance]]:
        """Returns the instances of a service, ordered by name, and keeps the list up to date.

        If the store is replaced by one without instances, the list stays as it was until one registers.
        """
        return Live(Subscription(self._engine, name, follow_services(name)))

    def config[T](
        self, prefix: str, schema: type[T], *, file: File | None = None, allow_empty: bool = False
    ) -> Live[T]:
        """Reads the keys below a prefix into a dataclass or a pydantic 2 model, and keeps the result up to date.

        The key `app/db/host` below `app/` is the field `db.host`. A `str` field takes the value as it is, and other
        fields read it as JSON. A change that does not fit is logged, and the last good value stays.

        A prefix without any keys does not fit either. With `allow_empty` it gives your type's defaults, also if the
        prefix is misspelled or deleted, or if the store has lost its data.

        `file` keeps the last good values, and only its owner can read it. Your program then starts from the file if no
        member answers within the timeout, or if the stored values do not fit. If the file cannot be created, because
        its directory is missing or read-only, this raises `Invalid`.
        """
        return Live(Subscription(self._engine, prefix, ConfigSource(prefix, schema, file, allow_empty).follow))


class Tenure(Root, Client):
    """A client of one cluster, with the calls of `Client`. It connects when it is first used. `with` closes it.

    - `endpoints`: the members, as a list or separated by commas. Each is `HOST`, `HOST:PORT` or a URL. The default port
      is 2379. Credentials go to another host only over TLS, or to an endpoint that you write with `http://`.
    - `user` (`NAME:PASSWORD`, or `NAME` with `password`) or `token`: the credentials. `token` can be a plain function.
      It is called in a background thread for each request, so it should cache. If it raises, the request is retried.
    - `ca`: a file of CA certificates to trust instead of the system's. `cert` and `key`: the files of a client
      certificate. With any of them, endpoints without a scheme use TLS. The files are loaded again when they change.
    - `tls`: an `ssl.SSLContext` to use instead of these files.
    - `timeout`: how long a call keeps trying, on all members together. The limit is 300 seconds.

    Without `endpoints`, the settings that you leave out come from the variables of the `tenure` command:
    `TENURE_ENDPOINTS` (default `127.0.0.1:2379`), `TENURE_NAMESPACE`, `TENURE_TOKEN`, `TENURE_USER`,
    `TENURE_PASSWORD_FILE`, `TENURE_TOKEN_FILE`, `TENURE_CA`, `TENURE_CERT` and `TENURE_KEY_FILE`. The file of a
    password or token is read again whenever a member refuses it. An empty setting or variable raises `Invalid`.
    Under `tenure lock`, `sem` or `elect`, writes to keys also carry the fences in `TENURE_FENCE`.
    """

    def close(self) -> None:
        """Releases all that the client holds, ends its watches, and stops its threads.

        A function that leads sees its leadership as lost, and gets 3 seconds to return before another candidate can
        lead. What cannot be released within 5 seconds expires with its TTL. A function of yours that still runs in a
        campaign or as a callback then gets another 5 seconds to return.
        """
        self._engine.stop()
        self._engine.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class BlockingScope(Scope):
    def lost(self, timeout: float | None = None) -> bool:
        """Waits until the scope is lost or released. Returns false after `timeout`, so use it instead of `sleep`."""
        deadline = self._deadline
        return deadline.wait(deadline.has_passed, timeout)

    def on_lost(self, callback: Callable[[], object]) -> None:
        """Calls `callback` once, in a thread of its own, when the scope is lost. A release cancels this.

        Closing the client while the scope is held counts as a loss, and so does a normal exit. An `async def` runs on a
        new event loop in that thread.
        """
        check_function("callback", callback)
        deadline = self._deadline

        def watch() -> None:
            deadline.wait(deadline.has_passed)
            if deadline.is_lost() and inspect.iscoroutine(result := callback()):
                asyncio.run(result)

        self._engine.start_thread("tenure-on-lost", watch)

    def _begin_block(self, began: float) -> None:
        """Acquires the scope again if it was released."""
        raise NotImplementedError

    def _end_block(self, kind: type[BaseException] | None) -> None:
        raise NotImplementedError

    def __enter__(self) -> Self:
        began = now()
        with self._turns.entering(threading.current_thread()) as turn:
            if not self._turns.wait(lambda: self._turns.current is turn, self._wait):
                raise self._describe_other_block()
            self._begin_block(began)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            self._end_block(kind)
        finally:
            self._turns.leave()


class Lock(ClaimScope, BlockingScope, Client):
    """A held lock, or permits of a semaphore. It is renewed in the background until you release it.

    It has the calls of `Client`, and **every write made through it carries its fence**: the cluster applies the write
    only if the lock is still held. Otherwise it raises `Fenced`.

    Leaving a `with` block releases it, and raises `Fenced` if it was lost in the meantime. **Losing it does not stop
    your code.** Use `check`, `lost` or `on_lost` for work other than fenced writes.

    A `with` block on a released lock acquires it again, with the same `wait` and a new `token`. On a lock that is lost
    and not yet released, it raises `Fenced` before the block runs. Threads that share this object enter one at a time,
    even for a semaphore. A thread may nest its blocks, and the outermost one releases the lock.
    """

    def release(self) -> None:
        """Releases the lock, and waits until the cluster has done so. A lost lock is not an error."""
        job = self._job
        if self._begin_release():
            self._call(job.result().release_again)
            job.error = None
        finish(job)
        if job.error and not job.is_inherited:
            raise job.error

    def _release_or_expire(self) -> None:
        try:
            self.release()
        except TenureError as error:
            log.warning("%r could not be released, and expires with its TTL: %s", self, error)

    def _begin_block(self, began: float) -> None:
        if self._turns.is_nested:
            return self.check()
        if plan := self._plan_next_claim(began):
            # If the last release has failed, the new claim would wait behind the old one.
            self._release_or_expire()
            self._adopt(start(self._engine, plan.keep))
        if not self.is_held:
            self._release_or_expire()
            raise Fenced

    def _end_block(self, kind: type[BaseException] | None) -> None:
        is_lost = self._deadline.is_lost()
        if not self._turns.is_nested:
            self._release_or_expire()
        if is_lost and kind is None:
            raise Fenced


class Leadership(Lock):
    """The leadership of an election. It works as a `Lock` does."""

    def publish(self, value: str) -> None:
        """Changes the value that others see."""
        self._call(self._claim.publish(self._context, value))

    def resign(self) -> None:
        """Lets the next candidate lead. It is the same as `release`."""
        self.release()


class Lease(LeaseScope, BlockingScope):
    """A lease. It is renewed in the background until you revoke it, which deletes the keys that are attached to it.

    `with` works as for a `Lock`: leaving the block revokes it, and raises `Fenced` if it was lost in the meantime. A
    later block gets a new lease with a new `id`.
    """

    def revoke(self) -> None:
        """Ends the lease, and waits until its keys are deleted. A lost lease is not an error."""
        job = self._job
        if self._begin_revoke():
            start(self._engine, job.result().revoke_again)
            job.error = None
        finish(job)
        if job.error and not job.is_inherited:
            raise job.error

    def _revoke_or_expire(self) -> None:
        try:
            self.revoke()
        except TenureError as error:
            log.warning("%r could not be revoked, and expires with its TTL: %s", self, error)

    def _begin_block(self, began: float) -> None:
        if self._turns.is_nested:
            return self.check()
        if keeper := self._plan_next_lease():
            self._adopt(start(self._engine, keeper.keep))
        if not self.is_held:
            self._revoke_or_expire()
            raise Fenced

    def _end_block(self, kind: type[BaseException] | None) -> None:
        is_lost = self._deadline.is_lost()
        if not self._turns.is_nested:
            self._revoke_or_expire()
        if is_lost and kind is None:
            raise Fenced


class Candidate:
    """A candidate from `elect`. Use `with` or `acquire` to lead once, and `run` to lead whenever you can.

    As a decorator, it starts `run` with the function in a background thread at once, and gives a `Campaign`.
    """

    def __init__(self, client: Client, plan: ClaimPlan) -> None:
        self._client, self._plan = client, plan
        self._blocks: OpenBlocks[Leadership] = OpenBlocks()

    def acquire(self) -> Leadership:
        """Waits until this candidate leads."""
        return Leadership(self._client, start(self._client._engine, self._plan.keep))

    def run[T](self, lead: Callable[[Leadership], T]) -> T:
        """Calls `lead` whenever this candidate leads, until it returns. Then this resigns, and returns its result.

        The candidate stands again if `lead` raises `Fenced`, `Unavailable` or `OutcomeUnknown`, or returns after the
        leadership was lost. It waits out every outage. Nothing interrupts `lead`, so it must notice a loss as the
        holder of a `Lock` does. To give up the leadership, return from `lead`.
        """
        check_blocking_function("lead", lead)
        return self._run(lead, lambda: Leadership(self._client, start(self._client._engine, self._plan.campaign)))

    def _run[T](self, lead: Callable[[Leadership], T], acquire: Callable[[], Leadership]) -> T:
        while True:
            # A candidate that was made through a lost lock could never write.
            self._client._context.check_fences()
            claim = None
            try:
                with acquire() as me:
                    claim = me._claim
                    claim.is_in_use = True
                    me.check()
                    return refuse_coroutine("lead", lead(me))
            except TenureError as error:
                pause = self._plan.choose_campaign_pause(error, claim)
            time.sleep(pause)

    def __call__[T](self, lead: Callable[[Leadership], T]) -> Campaign[T]:
        check_blocking_function("lead", lead)
        return Campaign(self, lead)

    def __enter__(self) -> Leadership:
        me = self.acquire().__enter__()
        self._blocks.push(threading.current_thread(), me)
        return me

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._blocks.pop(threading.current_thread()).__exit__(kind)


class Campaign[T]:
    """A candidate that stands in the background. It does not keep the program alive: `wait` does."""

    def __init__(self, candidate: Candidate, lead: Callable[[Leadership], T]) -> None:
        self._client, self._plan = candidate._client, candidate._plan
        self._ended, self._is_stopped = Signal(), False
        self._pid = os.getpid()
        self._thread: threading.Thread | None = None
        self._job: Job[Claim] | None = None
        self._outcome: tuple[T] | BaseException | None = None
        self._client._engine.start_thread("tenure-campaign", lambda: self._stand(candidate, lead))

    def _acquire(self) -> Leadership:
        if not self._is_stopped:
            self._job = start(self._client._engine, self._plan.campaign, lambda: self._is_stopped)
            if not self._is_stopped:
                return Leadership(self._client, self._job)
            finish(self._job)
        raise Invalid("the campaign is stopped")

    def _stand(self, candidate: Candidate, lead: Callable[[Leadership], T]) -> None:
        self._thread = threading.current_thread()
        try:
            self._outcome = (candidate._run(lead, self._acquire),)
        except BaseException as error:
            if self._is_stopped or self._client._engine.is_closed:
                self._outcome = Fenced("the campaign is stopped")
            else:
                log.exception("no longer standing in the election %r", self._plan.name)
                self._outcome = error
        self._ended.notify()

    def wait(self) -> T:
        """Waits until the function has returned, and gives its result or raises its error. After `stop`: `Fenced`."""
        if self._outcome is None and self._pid != os.getpid():
            raise Invalid("this campaign belongs to the parent process: start another one after the fork")
        self._ended.wait(lambda: self._outcome is not None)
        assert self._outcome is not None
        if isinstance(self._outcome, BaseException):
            raise self._outcome
        return self._outcome[0]

    def stop(self) -> None:
        """Stops standing. A function that leads sees its leadership as lost, and this waits until it has returned.

        It does not wait if the function itself calls it, and does nothing in a forked child.
        """
        self._is_stopped = True
        if self._job:
            self._job.result().deadline.end()
        if self._pid == os.getpid() and self._thread is not threading.current_thread():
            self._ended.wait(lambda: self._outcome is not None)


class Registration(RegistrationScope, BlockingScope):
    """A registered instance. It is renewed in the background, and registered again after an outage or a delete.

    The instance disappears at once when you leave its `with` block or the process exits, and within 3 seconds when the
    process is killed. If the process is paused, cut off, or killed behind a proxy, it disappears after its TTL. A
    broken connection alone does not remove it. `lost` and `on_lost` report the next gap. They may do so a moment after
    the instance was removed, so use a `Lock` for work that must never overlap.

    A `with` block on a deregistered instance registers it again. Threads that share this object enter one at a time.
    """

    def put(self, key: Data, value: Data) -> int:
        """Writes a key only if the instance is registered at that moment, and returns the revision. Or: `Fenced`."""
        return self.write(Op.put(key, value))

    def write(self, op: Op) -> int:
        """Like `put`, for a delete or any other write."""
        result = start(self._engine, self._registrar.write(op)).result()
        if not result.succeeded:
            raise Fenced
        return result.revision

    def deregister(self) -> None:
        """Removes the instance, and waits a few seconds at most until the cluster has done so."""
        self._begin_deregister()
        finish(self._job)

    def _begin_block(self, began: float) -> None:
        if self._is_released:
            finish(self._job)
            registrar = self._create_next_registrar(began)
            self._adopt(registrar, start(self._engine, registrar.keep))

    def _end_block(self, kind: type[BaseException] | None) -> None:
        if not self._turns.is_nested:
            self.deregister()


class Watch:
    """An iterator of `Revision`, each once and in order. It ends when it is closed, by `with` too, or collected.

    It waits out every outage, and raises only errors that a retry cannot fix, such as `Compacted` or `Denied`. A `with`
    block on a closed watch raises `Invalid`.
    """

    def __init__(self, engine: Engine, backlog: Backlog) -> None:
        self._engine, self._backlog, self._job = engine, backlog, start(engine, backlog.fill)
        self._stop = weakref.finalize(self, self._job.stop)

    def next(self, timeout: float | None = None) -> Revision | None:
        """Returns the next revision, or `None` after `timeout` or if the watch is closed."""
        self._job.wait(lambda: self._backlog.can_take(self._job), timeout)
        return self._backlog.take(self._job)

    def close(self) -> None:
        """Closes the watch's connection."""
        self._stop()
        finish(self._job)

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Revision:
        if revision := self.next():
            return revision
        raise StopIteration

    def __enter__(self) -> Watch:
        if not self._stop.alive:
            raise Invalid(WATCH_CLOSED)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Live[T]:
    """A value that is kept up to date until it is closed, by `with` too, or collected. In an outage it stays as it was.

    Iterating gives the current value, and then the newest one after each change. A `with` block on a closed value
    starts the updates again.
    """

    def __init__(self, subscription: Subscription[T]) -> None:
        self._subscription = subscribe(subscription)

    @property
    def value(self) -> T:
        """The current value. Only the first read in a forked child waits for it, for at most 2 seconds."""
        return self._subscription.value()

    @property
    def status(self) -> Status:
        """Whether the value is current. After 2 seconds without a confirmation, the cluster gets 10 to give one."""
        return self._subscription.status()

    def status_changed(self, timeout: float | None = None) -> bool:
        """Waits until `status.connected` or `status.current` differs from what this last reported.

        Returns false after `timeout`, or if the value is closed.
        """
        self._subscription.freshness.wait(self._subscription.is_status_settled, timeout)
        return self._subscription.report_status_change()

    def changed(self, timeout: float | None = None) -> bool:
        """Waits for a change that it has not reported yet. Returns false after `timeout`, or if the value is closed.

        It raises `Denied` if the permission to read the keys is lost.
        """
        self._subscription.job.wait(self._subscription.is_settled, timeout)
        return self._subscription.report_change()

    def close(self) -> None:
        """Stops the updates."""
        finish(self._subscription.stop())

    def __iter__(self) -> Iterator[T]:
        yield self._subscription.take()
        while self.changed():
            yield self._subscription.take()

    def __enter__(self) -> Live[T]:
        if (old := self._subscription).is_stopped:
            self._subscription = subscribe(old.copy())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
