"""Records whether followed keys are current, and logs each outage once. It must not know how they are followed."""

import math

from .._values import Status
from .engine import log
from .timing import Signal, now


class Freshness(Signal):
    def __init__(self, name: str, confirmed_at: float = -math.inf) -> None:
        super().__init__()
        self._name = name
        # The reader has everything that was written before this moment.
        self.confirmed_at = confirmed_at
        # This is `None` until the first attempt has succeeded or failed.
        self.is_connected: bool | None = None
        # Whether the reader has kept an older value, so that confirmations do not apply to it.
        self.is_rejecting = False

    def status(self) -> Status:
        return Status(bool(self.is_connected), now() - self.confirmed_at)

    def confirm(self, at: float) -> None:
        if self.is_connected is False:
            log.warning("following %r again", self._name)
        if not self.is_rejecting:
            self.confirmed_at = max(self.confirmed_at, at)
        self.set_connected(True)

    def record_outage(self, reason: object) -> None:
        if self.is_connected is not False:
            log.warning("cannot follow %r, so its last known state stays: %s", self._name, reason)
        self.set_connected(False)

    def set_connected(self, is_connected: bool) -> None:
        self.is_connected = is_connected
        self.notify()
