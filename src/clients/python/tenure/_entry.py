"""`Entry` has its own module because `_errors` and `_values` both need it, and `_values` imports `_errors`."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Entry:
    """A key with its value. `revision` is that of the last write, which `cas` takes. `version` counts the writes."""

    key: bytes
    value: bytes
    revision: int
    create_revision: int
    version: int

    @property
    def name(self) -> str:
        """The key as text. Bytes that are not UTF-8 become U+FFFD."""
        return self.key.decode(errors="replace")

    @property
    def text(self) -> str:
        """The value as text. Bytes that are not UTF-8 become U+FFFD."""
        return self.value.decode(errors="replace")
