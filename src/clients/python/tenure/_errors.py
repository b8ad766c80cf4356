"""The errors of the public API, by what a program can do about them."""

from ._entry import Entry


class TenureError(Exception):
    """The base of all errors. `code` is the REST API's name for the error if it came from a member, or else `None`."""

    def __init__(self, message: str, code: str | None = None) -> None:
        super().__init__(message)
        self.code = code


class Conflict(TenureError):
    """The condition of a write does not hold. `current` is the key as it is now, or `None` if it does not exist."""

    def __init__(self, message: str, current: Entry | None = None) -> None:
        super().__init__(message, "precondition-failed")
        self.current = current


class Held(TenureError, TimeoutError):
    """Somebody else has the lock, the permits, the leadership or the instance's name. It is also a `TimeoutError`.

    `owner` is the holder's label if it is known: by default `HOST:PID` for a claim, and the host for an instance.
    """

    def __init__(self, message: str, owner: str | None = None) -> None:
        super().__init__(message)
        self.owner = owner


class Fenced(TenureError):
    """The lock, lease, leadership or registration is lost or released. Stop the work that depends on it."""

    def __init__(self, message: str = "the lock, leadership or registration is no longer held") -> None:
        super().__init__(message)


class Unavailable(TenureError):
    """No member served the call in time. Nothing has changed, so you can try again."""


class OutcomeUnknown(TenureError):
    """The write may or may not have been applied. Read the key to find out."""


class Compacted(TenureError):
    """The revision that a watch needs is no longer in the history, or belongs to a store that was replaced."""


class Denied(TenureError):
    """The credentials are wrong, or lack the permission. That includes a secret that you may read only masked."""


class Invalid(TenureError, ValueError):
    """An argument, a setting or a configuration is not valid, or the client is closed. It is also a `ValueError`."""


class Other(TenureError):
    """Any other error, such as a full store. `code` names it."""
