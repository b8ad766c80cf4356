"""Values that follow a prefix: the instances of a service, and typed configuration with a last known good copy.

Invariants: every published value is the state at one revision, so an outage never looks as if keys had disappeared. The
file only ever holds a state that fits the schema, and is replaced as a whole.
"""

import asyncio
import contextlib
import errno
import functools
import json
import os
import tempfile
import weakref
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Literal

from .._errors import Invalid
from .._values import Instance, Revision, Status, to_bytes
from .calls import Body
from .config_schema import check_schema, read_tree
from .engine import Engine, Job, log
from .freshness import Freshness, Origin
from .http.failure import Failure, Kind
from .http.settings import File
from .http.transport import Transport, parse_object
from .instance import decode_instance, service_prefix
from .loop import run_blocking
from .text_files import read_text_file
from .timing import now, race
from .watch import Deliver, Follower

type Source[T] = Callable[[Freshness, Transport, Job[T]], Awaitable[None]]

RETRY_DELAY = 1.0
# The file has the content types under this name.
TYPES_NAME = "//"
# Among the types, this name has the namespace and the prefix. Files that were saved before 0.7.0 lack it.
ORIGIN_NAME = "//"
# How long the first read in a forked child waits for the current value.
CATCH_UP_TIMEOUT = 2.0
# Unlike a full disk, these errors do not pass.
WRONG_PATH_ERRORS = (errno.ENOENT, errno.ENOTDIR, errno.EACCES, errno.EPERM, errno.EROFS)


async def follow_prefix[T](
    freshness: Freshness, transport: Transport, prefix: bytes, deliver: Deliver, job: Job[T]
) -> None:
    """Raises if there is no first value within the timeout. After that, only a lost permission ends it."""

    async def follow() -> None:
        while True:
            try:
                await Follower(transport, "prefix", prefix, True, None, freshness).run(deliver)
            except Failure as failure:
                if not job.is_ready():
                    raise
                # After a start from a file, no member may have served this client yet.
                needs_token = failure.code == "unauthenticated" and transport.retries.has_token_function
                if failure.kind is Kind.DENIED and not failure.is_foreign and not needs_token:
                    log.error("the keys below %r are no longer followed: %s", prefix.decode(errors="replace"), failure)
                    raise
                freshness.record_outage(failure)
            await asyncio.sleep(RETRY_DELAY)

    async def limit_first_value() -> None:
        # The extra time lets the more precise error of opening the watch come first.
        if not await job.wait_async(job.is_ready, transport.timeout + RETRY_DELAY):
            raise Failure.from_silence("the members", True, "timed out")
        await asyncio.Event().wait()

    try:
        await race(follow(), limit_first_value())
    finally:
        freshness.set_connected(False)


def check_empty(prefix: str, accept: Literal["never", "always", "same-store"], is_other_store: bool = False) -> None:
    """Decides what an empty prefix means. Raises `Invalid` if it must not replace the last good value.

    A configuration needs keys unless the program says otherwise. A service may lose its last instance, but in a store
    that was replaced or set back, missing instances have not deregistered.
    """
    if accept == "never":
        fix = "check the prefix and the namespace, or pass `allow_empty=True`"
        raise Invalid(f"there are no keys below {prefix!r}: {fix}")
    if accept == "same-store" and is_other_store:
        raise Invalid(f"the store was replaced or set back, and has no instances below {prefix!r}")


def follow_services(name: str) -> Source[list[Instance]]:
    prefix = service_prefix(name)

    async def body(freshness: Freshness, transport: Transport, job: Job[list[Instance]]) -> None:
        instances: dict[bytes, Instance] = {}

        async def deliver(revision: Revision) -> None:
            origin = freshness.origin
            if revision.is_snapshot:
                origin.is_replaced |= revision._store != origin.store or revision.number < origin.revision
                instances.clear()
            for change in revision.changes:
                instances.pop(change.key, None)
                # `tenure run --rolling` keeps its record beside the instances.
                if change.value is not None and not change.key.endswith(b"/@rollout"):
                    try:
                        instances[change.key] = decode_instance(change.key, change.value)
                    except Invalid as error:
                        log.warning("ignoring %r: %s", change.name, error)
            try:
                if not instances and job.is_ready() and job.result():
                    check_empty(prefix, "same-store", origin.is_replaced)
            except Invalid as error:
                return freshness.keep_last_value("list of instances", error)
            freshness.origin = Origin(revision._store, revision.number)
            publish_if_new(job, [instances[key] for key in sorted(instances)])
            freshness.set_rejection(None)

        await follow_prefix(freshness, transport, prefix.encode(), deliver, job)

    return body


def publish_if_new[T](job: Job[T], value: T) -> None:
    if not job.is_ready() or job.result() != value:
        job.publish(value)


class ConfigSource[T]:
    def __init__(self, prefix: str, schema: type[T], file: File | None, allow_empty: bool) -> None:
        check_schema(schema)
        self._prefix, self._raw_prefix, self._schema = prefix, to_bytes("prefix", prefix), schema
        self._file = None if file is None else Path(file).absolute()
        self._allow_empty = allow_empty

    async def follow(self, freshness: Freshness, transport: Transport, job: Job[T]) -> None:
        values: dict[str, str] = {}
        types: dict[str, str] = {}
        origin = f"{transport.namespace or 'default'}:{self._raw_prefix.decode(errors='replace')}"

        async def deliver(revision: Revision) -> None:
            if revision.is_snapshot:
                values.clear()
                types.clear()
            for change in revision.changes:
                name, text = change.key[len(self._raw_prefix) :].decode(errors="replace"), change.text
                if text is None:
                    values.pop(name, None)
                else:
                    values[name] = text
                types.pop(name, None)
                if text is not None and change._content_type:
                    types[name] = change._content_type
            try:
                # The program's validators and the disk must not delay renewals.
                read = functools.partial(self._read_and_save, origin, dict(values), dict(types), not job.is_ready())
                publish_if_new(job, await run_blocking(read))
                freshness.set_rejection(None)
            except Invalid as error:
                if job.is_ready():
                    freshness.keep_last_value("configuration", error)
                else:
                    freshness.set_rejection(str(error))
                    await self._start_from_file(job, origin, error)

        try:
            await follow_prefix(freshness, transport, self._raw_prefix, deliver, job)
        except Failure as failure:
            if failure.kind is not Kind.UNAVAILABLE:
                raise
            await self._start_from_file(job, origin, failure)
            await follow_prefix(freshness, transport, self._raw_prefix, deliver, job)

    async def _start_from_file(self, job: Job[T], origin: str, error: Exception) -> None:
        saved = await run_blocking(functools.partial(self._load, origin))
        if saved is None:
            raise error
        log.warning("starting from the last known good configuration in %s: %s", self._file, error)
        job.publish(saved)

    def _load(self, origin: str) -> T | None:
        with contextlib.suppress(OSError, UnicodeDecodeError, Invalid):
            values = parse_object(read_text_file(self._file)) if self._file else None
            if values is not None and all(isinstance(text, str) for text in values.values()):
                types = parse_object(values.pop(TYPES_NAME, "{}").encode()) or {}
                if (saved_for := types.pop(ORIGIN_NAME, origin)) != origin:
                    log.warning("not using %s, which is for another namespace or prefix: %s", self._file, saved_for)
                    return None
                return self._read(values, {name: str(kind) for name, kind in types.items()})
        return None

    def _read(self, values: dict[str, str], types: dict[str, str]) -> T:
        if not values:
            check_empty(self._prefix, "always" if self._allow_empty else "never")
        return read_tree(self._schema, self._prefix, values, types)

    def _read_and_save(self, origin: str, values: dict[str, str], types: dict[str, str], is_first: bool) -> T:
        value = self._read(values, types)
        if self._file:
            try:
                save(self._file, {**values, TYPES_NAME: json.dumps({**types, ORIGIN_NAME: origin})})
            except OSError as error:
                # Otherwise the program would find out only when it has to start during an outage.
                if is_first and error.errno in WRONG_PATH_ERRORS and not os.path.exists(self._file):
                    fix = "put `file` in a writable directory"
                    raise Invalid(f"cannot create {self._file}: {error.strerror}; {fix}") from None
                log.warning("cannot save the configuration in %s: %s", self._file, error)
        return value


def save(file: Path, values: dict[str, str]) -> None:
    # Several processes may share the file. `mkstemp` makes it readable only by its owner.
    descriptor, temporary = tempfile.mkstemp(prefix=f"{file.name}.", dir=file.parent)
    try:
        with open(descriptor, "wb") as output:
            output.write(json.dumps(values, indent=2, sort_keys=True, ensure_ascii=False).encode())
            output.flush()
            os.fsync(descriptor)
        os.replace(temporary, file)
    except OSError:
        os.unlink(temporary)
        raise


class Subscription[T]:
    """The program's side of a live value. It stops the job when it is collected, and starts another after a fork."""

    def __init__(self, engine: Engine, name: str, source: Source[T]) -> None:
        self.engine, self._name, self._source = engine, name, source
        self.freshness = Freshness(name)

    def prepare(self) -> Body[T]:
        """Returns the body of the next job, which the caller starts and passes to `adopt`."""
        self.freshness = Freshness(self._name, self.freshness.confirmed_at, self.freshness.origin)
        return functools.partial(self._source, self.freshness)

    def adopt(self, job: Job[T]) -> None:
        self._follow(job)
        self._seen = job.result()
        # A job that has a value and no outage is about to confirm that value.
        is_connected = self.freshness.is_connected is not False
        self._reported_flags = (is_connected, is_connected and self.freshness.rejection is None)

    def copy(self) -> Subscription[T]:
        return Subscription(self.engine, self._name, self._source)

    def _follow(self, job: Job[T]) -> None:
        self._catch_up_until = now() + min(CATCH_UP_TIMEOUT, self.engine.settings.timeout)
        self._job, self._stop = job, weakref.finalize(self, job.stop)

    @property
    def is_stopped(self) -> bool:
        return not self._stop.alive

    @property
    def job(self) -> Job[T]:
        if self._job.is_inherited and self._stop.alive and not self.engine.is_closed:
            with self.engine.mutex:
                if self._job.is_inherited:
                    self._follow(self.engine.start(self.prepare(), first=(self._job.result(),)))
        return self._job

    def _catch_up(self) -> Job[T]:
        """An inherited value is as old as the fork, so it is used only if no member answers in time."""
        job, freshness = self.job, self.freshness
        if freshness.is_connected is None:
            freshness.wait(lambda: freshness.is_connected is not None, self._catch_up_until - now())
        return job

    def value(self) -> T:
        return self._catch_up().result()

    def status(self) -> Status:
        self._catch_up()
        return self.freshness.status()

    def _status_flags(self) -> tuple[bool, bool]:
        status = self.status()
        return status.connected, status.current

    def is_status_settled(self) -> bool:
        return self._status_flags() != self._reported_flags or self.job.is_done()

    def report_status_change(self) -> bool:
        before, self._reported_flags = self._reported_flags, self._status_flags()
        return before != self._reported_flags

    def take(self) -> T:
        self._seen = self.value()
        return self._seen

    def has_changed(self) -> bool:
        return self.job.result() is not self._seen

    def is_settled(self) -> bool:
        return self.has_changed() or self.job.is_done()

    def report_change(self) -> bool:
        """Marks a new value as seen. Raises the error that has ended the updates, once there is no new value."""
        if self.has_changed():
            self.take()
            return True
        if self.job.error:
            raise self.job.error
        return False

    def stop(self) -> Job[T]:
        self._stop()
        return self._job
