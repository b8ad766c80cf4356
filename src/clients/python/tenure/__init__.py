"""The client for Tenure. This module blocks, and `tenure.aio` has the same names for asyncio."""

from ._errors import Compacted, Conflict, Denied, Fenced, Held, Invalid, Other, OutcomeUnknown, TenureError, Unavailable
from ._sync import Campaign, Candidate, Client, Leadership, Lease, Live, Lock, Registration, Tenure, Watch
from ._values import ApplyResult, Change, Compare, Entry, Instance, Op, RateLimit, Revision, Status, TxnResult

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
