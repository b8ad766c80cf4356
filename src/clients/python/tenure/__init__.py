"""The client for Tenure. This module blocks, and `tenure.aio` has the same names for asyncio."""

from ._errors import Compacted, Conflict, Denied, Fenced, Held, Invalid, Other, OutcomeUnknown, TenureError, Unavailable
from ._sync import Campaign, Candidate, Client, Leadership, Live, Lock, Registration, Tenure, Watch
from ._values import Change, Compare, Entry, Instance, Op, Revision, TxnResult

__all__ = [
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
    "Live",
    "Lock",
    "Op",
    "Other",
    "OutcomeUnknown",
    "Registration",
    "Revision",
    "Tenure",
    "TenureError",
    "TxnResult",
    "Unavailable",
    "Watch",
]
