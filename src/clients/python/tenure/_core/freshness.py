"""Records whether followed keys are current, and logs each outage or rejection once.

It must not know how they are followed.
"""

import math
from dataclasses import dataclass

from .._values import Status
from .engine import log
from .timing import Signal, now


@dataclass
class Origin:
    """The store and the revision that a value comes from."""

    store: str | None = None
    revision: int = 0
    # Whether the reader has since seen another store, or an earlier revision.
    is_replaced: bool = False


class Freshness(Signal):
    def __init__(self, name: str, confirmed_at: float = -math.inf, origin: Origin | None = None) -> None:
        super().__init__()
        self._name = name
        # The reader has everything that was written before this moment.
        self.confirmed_at = confirmed_at
        self.origin = origin or Origin()
        # This is `None` until the first attempt has succeeded or failed.
        self.is_connected: bool | None = None
        # Why the reader has kept an older value. Confirmations do not apply to that value.
        self.rejection: str | None = None

    def status(self) -> Status:
        is_connected = bool(self.is_connected)
        return Status(is_connected, now() - self.confirmed_at, is_connected and self.rejection is None)

    def set_rejection(self, reason: str | None) -> None:
        self.rejection = reason
        self.notify()

    def keep_last_value(self, what: str, error: Exception) -> None:
        if str(error) != self.rejection:
            log.warning("keeping the last good %s: %s", what, error)
        self.set_rejection(str(error))

    def confirm(self, at: float) -> None:
        if self.is_connected is False:
            log.warning("following %r again", self._name)
        if self.rejection is None:
            self.confirmed_at = max(self.confirmed_at, at)
        self.set_connected(True)

    def record_outage(self, reason: object) -> None:
        if self.is_connected is not False:
            log.warning("cannot follow %r, so its last known state stays: %s", self._name, reason)
        self.set_connected(False)

    def set_connected(self, is_connected: bool) -> None:
        self.is_connected = is_connected
        self.notify()
