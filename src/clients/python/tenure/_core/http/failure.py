"""Failed requests, classified by what the caller can conclude from them."""

import enum

from ..._errors import (
    Compacted,
    Conflict,
    Denied,
    Fenced,
    Held,
    Invalid,
    Other,
    OutcomeUnknown,
    TenureError,
    Unavailable,
)
from ..._values import Json, decode_entry, masked_value_error


class Kind(enum.Enum):
    NOT_FOUND = enum.auto()
    # A condition or fence does not hold, or somebody else has the claim.
    REJECTED = enum.auto()
    DENIED = enum.auto()
    UNAVAILABLE = enum.auto()
    OUTCOME_UNKNOWN = enum.auto()
    COMPACTED = enum.auto()
    OTHER = enum.auto()


REJECTIONS = ("key-exists", "claim-lost", "lock-held", "leader-exists", "not-leader", "limit-mismatch")
LIMITS = ("out-of-range", "overflow", "rate-limited")
KIND_BY_STATUS = {
    **dict.fromkeys((412, 428), Kind.REJECTED),
    **dict.fromkeys((401, 403), Kind.DENIED),
    **dict.fromkeys((429, 502, 503, 504), Kind.UNAVAILABLE),
    404: Kind.NOT_FOUND,
    410: Kind.COMPACTED,
}


class Failure(Exception):
    """`problem` is the member's problem document. It is empty if no member has refused the request."""

    # Whether something other than a member has answered, such as a proxy.
    is_foreign = False

    def __init__(self, kind: Kind, message: str, problem: Json | None = None) -> None:
        super().__init__(message)
        self.kind, self.problem = kind, problem or {}
        self.code: str | None = self.problem.get("code")
        self.status: int = self.problem.get("status", 0)

    @staticmethod
    def from_silence(endpoint: str, is_read: bool, why: str) -> Failure:
        if is_read:
            return Failure(Kind.UNAVAILABLE, f"no response from {endpoint}: {why}")
        return Failure(Kind.OUTCOME_UNKNOWN, f"no response from {endpoint}: {why}; the write may have happened")

    @staticmethod
    def from_foreign_answer(endpoint: str, why: str) -> Failure:
        failure = Failure(Kind.OTHER, f"{endpoint} does not answer as a Tenure member: {why}")
        failure.is_foreign = True
        return failure

    @staticmethod
    def from_problem(problem: Json, is_read: bool) -> Failure:
        if is_read:
            problem["applied"] = "no"
            # A request that waits for a claim gets this from a member that shuts down.
            if problem.get("code") == "outcome-unknown":
                problem["retryable"] = True
        status, code = problem.setdefault("status", 500), problem.get("code")
        if problem.get("applied") == "unknown" and status >= 500:
            kind = Kind.OUTCOME_UNKNOWN
        elif code == "no-such-route":
            kind = Kind.OTHER
        elif code in REJECTIONS or code in LIMITS:
            kind = Kind.REJECTED
        else:
            kind = KIND_BY_STATUS.get(status, Kind.OTHER)
        return Failure(kind, problem.get("detail") or problem.get("title") or f"HTTP status {status}", problem)

    def refuses_parameter(self, name: str) -> bool:
        return self.problem.get("parameter") == name

    @property
    def is_transient(self) -> bool:
        return self.kind in (Kind.UNAVAILABLE, Kind.OUTCOME_UNKNOWN) or self.status >= 500

    @property
    def is_result_of_write(self) -> bool:
        """Other refusals say nothing about an earlier attempt of the same write."""
        return self.kind in (Kind.NOT_FOUND, Kind.REJECTED)

    @property
    def can_fail_over(self) -> bool:
        if self.problem:
            return bool(self.problem.get("retryable")) and self.problem.get("applied") == "no"
        return self.kind is Kind.UNAVAILABLE

    def to_public(self) -> TenureError:
        hint = self.problem.get("hint")
        message = f"{self} ({hint})" if hint else str(self)
        if self.kind is Kind.OUTCOME_UNKNOWN:
            return OutcomeUnknown(message, self.code)
        if self.code == "precondition-failed":
            if denied := masked_value_error(self.problem.get("current") or {}):
                return denied
            current = decode_entry(self.problem["current"]) if self.problem.get("current") else None
            state = f"is at revision {current.revision}" if current else "does not exist"
            return Conflict(f"the condition does not hold: the key {state}", current)
        if self.code in ("fenced", "claim-lost", "not-leader"):
            return Fenced()
        if self.code in ("lock-held", "leader-exists"):
            return Held(str(self), (self.problem.get("holder") or {}).get("owner"))
        by_kind = {Kind.UNAVAILABLE: Unavailable, Kind.COMPACTED: Compacted, Kind.DENIED: Denied}
        return by_kind.get(self.kind, Invalid if self.status in (400, 413, 414) else Other)(message, self.code)


class Redirected(Failure):
    """An endpoint has answered with a redirect. Members send none, so it did not serve the request."""

    def __init__(self, message: str) -> None:
        super().__init__(Kind.UNAVAILABLE, message)
        # Whether every endpoint has redirected, so that a call should not wait for one to recover.
        self.is_from_all = False
