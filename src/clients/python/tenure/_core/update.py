"""The steps of the compare-and-swap loop. It must not know the program's function, which the caller runs.

Invariant: a write is tried again only after a conflict, so it is never applied twice.
"""

import random
from dataclasses import replace

from .._errors import Conflict
from .._values import Data, Entry, Json, decode_entry, to_bytes
from .calls import Body, WriteContext, read_key, write
from .engine import Job
from .http.request import key_request
from .http.transport import Transport
from .timing import now, sleep_until

PAUSE_FIRST, PAUSE_MAX = 0.004, 0.256


class Update:
    def __init__(self, context: WriteContext, key: Data, timeout: float) -> None:
        self._context, self._key = context, to_bytes("key", key)
        self._next_read, self._until, self._pause = now(), now() + timeout, PAUSE_FIRST
        self._stored: Json = {}
        self._had_expiry = False

    async def read(self, transport: Transport, job: Job[Entry | None]) -> None:
        await sleep_until(self._next_read)
        self._stored = await read_key(transport, key_request("GET", self._key).with_query(format="json"))
        if self._stored:
            self._had_expiry = "lease" in self._stored
        job.publish(decode_entry(self._stored) if self._stored else None)

    def write(self, value: Data) -> Body[Entry | None]:
        raw, stored = to_bytes("value", value), self._stored
        if self._had_expiry and not stored:
            raise Conflict(
                "the key has expired or was deleted during `update`: use `put` to give it a new TTL or lease"
            )
        headers = {"Content-Type": stored["content_type"]} if "content_type" in stored else {}
        request = key_request("PUT", self._key).with_query(cas=stored.get("mod_revision", 0), keep_ttl=bool(stored))

        def decode(answer: Json) -> Entry:
            revision: int = answer["revision"]
            return Entry(self._key, raw, revision, stored.get("create_revision", revision), answer["version"])

        return write(self._context, replace(request, headers=headers, body=raw), decode)

    def back_off(self, conflict: Conflict) -> None:
        """Delays the next read, or raises the conflict if the time is up."""
        if now() >= self._until:
            raise conflict
        # Forked workers may share the state of the default generator.
        self._next_read = now() + random.SystemRandom().uniform(0, self._pause)
        self._pause = min(self._pause * 2, PAUSE_MAX)
