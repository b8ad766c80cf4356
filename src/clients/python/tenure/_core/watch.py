"""Follows keys through whichever member is in touch with the cluster, and delivers whole revisions.

A member serves watches from its own state, even while it is cut off. So unless a bookmark has just confirmed the
stream, this asks the cluster for its revision every few seconds, and leaves a member that does not get there.

Invariants: a watch starts no earlier than the cluster's revision when it was opened. Each revision and each snapshot is
delivered once and whole, however often the connection breaks. Compaction gives an error or a snapshot, never a gap.
So does another store at the same address. Only a live value may get several revisions as one.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from itertools import islice, takewhile

from .._errors import Invalid
from .._values import Change, Revision, decode_field, masked_value_error
from .engine import Job
from .freshness import Freshness
from .http.failure import Failure, Kind
from .http.request import Request
from .http.transport import ONE_ROUND, Answer, Stream, Transport
from .timing import Signal, add_jitter, now, race

# A member sends a bookmark twice in this time.
PROBE_INTERVAL = 2.0
PROBE_TIMEOUT = 10.0
BOOKMARK_INTERVAL = 1.0
# A bookmark stands in for a probe up to this age. Those of a busy member are late, and probes would add to its load.
BOOKMARK_AGE_MAX = 4.0
# If a stream was slow to open, all its bookmarks seem older than they are. So it is opened again after this many late
# ones in a row, and whenever their number has doubled. A watch without `initial` keeps its stream, because
# a compaction during the reconnect would end it.
LATE_BOOKMARKS_BEFORE_RECONNECT = 32
SILENCE_MAX = 10.0
OPEN_TIMEOUT_FIRST, OPEN_TIMEOUT_MAX = 2.0, 10.0
PAUSE_FIRST, PAUSE_MAX = 0.1, 2.0
# How many revisions may wait for the program before the connection is no longer read.
BACKLOG_MAX = 32
# A live value is built anew for each revision. If more than this many are waiting, it gets them as one.
REVISIONS_BEFORE_MERGE = 16

Deliver = Callable[[Revision], Awaitable[None]]


def is_power_of_two(number: int) -> bool:
    return number & (number - 1) == 0


def has_waiting_revisions(stream: Stream, count: int) -> bool:
    """Whether the next lines have arrived, and are at least this many whole revisions."""
    changes = takewhile(lambda line: line.get("type") in ("put", "delete"), stream.peek_lines())
    return len(list(islice((line for line in changes if not line.get("partial")), count))) == count


class StoreReplaced(Exception):
    """The watch's position belongs to another history."""


class Follower:
    def __init__(
        self,
        transport: Transport,
        parameter: str,
        target: bytes,
        initial: bool,
        after: int | None,
        freshness: Freshness | None = None,
    ) -> None:
        """A `freshness` means that this feeds a live value, so revisions may be merged."""
        self._transport, self._initial, self._freshness = transport, initial, freshness
        # The oldest probe whose revision has not been delivered yet.
        self._unreached: Answer | None = None
        self._request = Request("GET", "/v1/watch", {"bookmarks": "1s", parameter: target})
        # The cheapest linearizable read that the right to watch the target allows.
        start = target or b"-"
        self._probe_request = Request("GET", "/v1/kv", {"start": start, "end": start + b"\0", "count_only": True})
        # The revision up to which everything has been delivered.
        self._after = after
        self._store: str | None = None
        # A revision that this store is known to have had. The program's `after` may lie in the future.
        self._reached = 0
        self._stream: Stream | None = None
        # The stream did not start before this moment. The times in its bookmarks count from here.
        self._requested_at = 0.0
        self._probe_at, self._bookmark_read_at, self._late_bookmarks = 0.0, 0.0, 0
        self._is_delivering = False
        self._pause, self._open_timeout = PAUSE_FIRST, OPEN_TIMEOUT_FIRST

    async def run(self, deliver: Deliver, on_open: Callable[[], None] = lambda: None) -> None:
        """Opens the watch within the timeout. After that it ends only with an error that a retry cannot fix."""
        try:
            await self._open()
            on_open()
            while True:
                try:
                    await race(self._follow(deliver), self._probe())
                except StoreReplaced:
                    self._start_over()
        finally:
            self._disconnect()

    def _start_over(self) -> None:
        reason = "the store was replaced or set back, so the watch's revision is not in its history"
        if not self._initial:
            raise Failure(Kind.COMPACTED, reason, {"code": "compacted", "status": 410})
        if self._freshness:
            self._freshness.record_outage(reason)
        self._disconnect()
        self._after = self._store = self._unreached = None
        self._reached, self._is_delivering, self._pause = 0, False, PAUSE_FIRST
        self._request = self._request.with_query(min_revision=None)

    async def _open(self) -> None:
        patience = self._transport.patience()
        while True:
            self._unreached = await self._transport.send(self._probe_request, patience)
            self._reached = self._unreached.json["revision"]
            self._request = self._request.with_query(min_revision=self._reached)
            try:
                return await self._connect()
            except Failure as failure:
                if not failure.is_transient or now() >= patience.until:
                    raise
            await asyncio.sleep(PAUSE_FIRST)

    async def _connect(self) -> None:
        timeout, self._open_timeout = self._open_timeout, min(self._open_timeout * 1.5, OPEN_TIMEOUT_MAX)
        request = self._request.with_query(initial=self._initial, after=self._after)
        self._requested_at = now()
        self._stream = await self._transport.open_stream(request, timeout)
        self._open_timeout = OPEN_TIMEOUT_FIRST
        self._store = self._store or self._stream.store
        # A proxy may drop the header.
        if self._stream.store not in (None, self._store):
            self._disconnect()
            raise StoreReplaced
        # Resume from where the first stream started, even if it breaks before it sends anything.
        if not self._initial and self._after is None:
            self._after = self._stream.revision

    def _disconnect(self) -> None:
        if self._stream:
            self._stream.close()
        self._stream = None

    async def _follow(self, deliver: Deliver) -> None:
        while True:
            try:
                if self._stream:
                    await self._read(self._stream, deliver)
                else:
                    await asyncio.sleep(add_jitter(self._pause))
                    self._pause = min(self._pause * 2, PAUSE_MAX)
                    await self._connect()
            except TimeoutError:
                self._disconnect()
                self._transport.leave(self._transport.current)
            except Failure as failure:
                # A restore ends the streams of all users. Only a new one tells whether the credentials still work.
                was_logged_out = self._stream is not None and failure.status == 401
                self._disconnect()
                if not (was_logged_out or failure.is_transient or self._transport.retries.should_retry(failure)):
                    raise

    async def _read(self, stream: Stream, deliver: Deliver) -> None:
        snapshot: list[Change] = []
        changes: list[Change] = []
        is_merging = False
        while True:
            async with asyncio.timeout(SILENCE_MAX):
                line = await stream.read_line()
            self._pause, kind, whole = PAUSE_FIRST, line.get("type"), None
            if kind == "put" and (denied := masked_value_error(line)):
                raise Failure(Kind.DENIED, str(denied), {"code": denied.code, "status": 403})
            if kind in ("put", "delete"):
                value = decode_field("value", line) if kind == "put" else None
                change = Change(decode_field("key", line), value, line.get("content_type"))
                (snapshot if line.get("initial") else changes).append(change)
                if not line.get("initial") and not line.get("partial"):
                    needed = 1 if is_merging else REVISIONS_BEFORE_MERGE + 1
                    is_merging = self._freshness is not None and has_waiting_revisions(stream, needed)
                    if not is_merging:
                        whole, changes = Revision(line["revision"], False, changes, self._store), []
            elif kind == "synced":
                whole, snapshot = Revision(line["revision"], True, snapshot, self._store), []
            elif kind == "bookmark" and line["revision"] > (self._after or 0):
                self._after = line["revision"]
                self._reached = max(self._reached, line["revision"])
            elif kind == "reset":
                # There is no revision to resume from until the snapshot is complete.
                self._after, self._initial, snapshot = None, True, []
            if whole:
                self._reached = whole.number if whole.is_snapshot else max(self._reached, whole.number)
                self._after, self._is_delivering = whole.number, True
                await deliver(whole)
                self._is_delivering = False
            self._confirm_if_reached()
            if kind == "bookmark" and "confirmed_ms" in line:
                self._record_bookmark(line["confirmed_ms"] / 1000)
                late = self._late_bookmarks
                if self._initial and late >= LATE_BOOKMARKS_BEFORE_RECONNECT and is_power_of_two(late):
                    return self._disconnect()

    def _record_bookmark(self, since_start: float) -> None:
        # If the member's clock runs faster than ours, its lead must not add up.
        self._requested_at = min(self._requested_at, now() - since_start)
        confirmed_at = self._requested_at + since_start
        gap, self._bookmark_read_at = now() - self._bookmark_read_at, now()
        # Bookmarks that come in a burst have only waited for a slow reader.
        is_late = now() - confirmed_at > BOOKMARK_INTERVAL and gap > BOOKMARK_INTERVAL / 2
        self._late_bookmarks = self._late_bookmarks + 1 if is_late else 0
        if now() - confirmed_at > BOOKMARK_AGE_MAX:
            return
        self._probe_at = now() + PROBE_INTERVAL
        if self._freshness:
            self._freshness.confirm(confirmed_at)

    def _confirm_if_reached(self) -> None:
        """A probe without a stream confirms nothing, because it may come from another store."""
        probe, position = self._unreached, None if self._is_delivering else self._after
        if self._freshness and self._stream and probe and position is not None and position >= probe.json["revision"]:
            self._unreached = None
            self._freshness.confirm(probe.sent)

    async def _probe(self) -> None:
        """Reconnects if the watch was behind the cluster at the last probe, and has not moved since."""
        lagged_at = None
        while True:
            await asyncio.sleep(PROBE_INTERVAL)
            while now() < self._probe_at:
                lagged_at = None
                await asyncio.sleep(self._probe_at - now())
            reached = self._reached
            try:
                async with asyncio.timeout(PROBE_TIMEOUT):
                    probe = await self._transport.send(self._probe_request, ONE_ROUND)
            except (TimeoutError, Failure) as error:
                self._unreached = None
                if self._freshness:
                    self._freshness.record_outage(str(error) or "timed out")
            else:
                revision = probe.json["revision"]
                if revision < min(reached, self._reached):
                    raise StoreReplaced
                if not self._unreached or revision <= self._unreached.json["revision"]:
                    self._unreached = probe
                self._confirm_if_reached()
                # A slow reader must not look like a lagging member.
                position = None if self._is_delivering else self._after
                # A new stream gets a whole interval. Otherwise each could be closed just before its first bookmark.
                if (self._stream, position) == lagged_at:
                    self._disconnect()
                lagged_at = (self._stream, position) if position is not None and position < revision else None


class Backlog:
    """The revisions of a watch that the program has not taken yet. Taking one is atomic, so cancelling loses none."""

    def __init__(self, parameter: str, target: bytes, initial: bool, after: int | None) -> None:
        self._plan = (parameter, target, initial, after)
        self._revisions: deque[Revision] = deque()
        self._room = Signal()

    async def fill(self, transport: Transport, job: Job[None]) -> None:
        async def deliver(revision: Revision) -> None:
            self._revisions.append(revision)
            job.notify()
            if len(self._revisions) >= BACKLOG_MAX:
                await self._room.wait_async(lambda: len(self._revisions) <= BACKLOG_MAX // 2)

        await Follower(transport, *self._plan).run(deliver, lambda: job.publish(None))

    def can_take(self, job: Job[None]) -> bool:
        return bool(self._revisions) or job.is_done()

    def take(self, job: Job[None]) -> Revision | None:
        """Returns `None` if nothing is waiting. Raises the error that ended the watch after its last revision."""
        if job.is_inherited:
            raise Invalid("this watch belongs to the parent process: open another one after the fork")
        error = job.error
        try:
            revision = self._revisions.popleft()
        except IndexError:
            if error:
                raise error from None
            return None
        if len(self._revisions) == BACKLOG_MAX // 2:
            self._room.notify()
        return revision
