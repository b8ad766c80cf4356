"""Decides what a running client does about a failed request. It must not know what the client is doing.

| What came back                                         | What happens                                     |
| nothing, or an answer that is not Tenure's             | the request is repeated, at the next address     |
| Tenure says to retry                                   | the same, after a pause with jitter              |
| Tenure refuses the credentials, or lacks the namespace | the same for a while, except with a fixed token  |
| any other refusal                                      | the client ends with that error                  |

Until a member has served the client, only outages are retried. So wrong settings fail at once.
"""

import logging
import math

from ..._errors import TenureError
from ..timing import now
from .failure import Failure, Kind
from .settings import Settings
from .tls import TlsFiles

# Enough to update a password's file, or to add the users and namespaces of a new store.
REFUSAL_PATIENCE = 30
# One request can be served before the caller of a refused one has asked what to do. It asks within this time.
RECOVERY_GRACE = 5


class RetryState:
    """How the members have treated a client."""

    def __init__(self, settings: Settings) -> None:
        source, tls = settings.authorization, settings.tls
        self.has_token_function = callable(source)
        # A revoked token stays revoked.
        is_fixed_token = isinstance(source, str) and source.startswith("Bearer ") and not settings.read_again
        may_have_certificate = tls.has_certificate if isinstance(tls, TlsFiles) else tls is not None
        self._may_be_accepted_later = not is_fixed_token and (source is not None or may_have_certificate)
        self._was_served = self._has_warned = False
        # The first refusal since the last request that was served.
        self._refused_at: float | None = None
        # When a request was last served after refusals.
        self._recovered_at = -math.inf

    def record(self, failure: Failure | None) -> None:
        if not failure:
            if self._refused_at:
                self._recovered_at = now()
            self._was_served, self._refused_at, self._has_warned = True, None, False
        elif failure.code in ("unauthenticated", "namespace-not-found"):
            self._refused_at = self._refused_at or now()

    def should_retry(self, failure: Failure) -> bool:
        """Whether a running client repeats the request."""
        if failure.kind in (Kind.UNAVAILABLE, Kind.OUTCOME_UNKNOWN) or failure.problem.get("retryable"):
            return True
        return self._was_served if failure.is_foreign else self.should_retry_refusal(failure)

    def should_retry_refusal(self, error: Failure | TenureError) -> bool:
        """Whether the members refuse this very client in this way, and that may still pass. It warns the first time."""
        refuses_credentials = error.code == "unauthenticated" and self._may_be_accepted_later
        # Only a refused request sets the time. So an open stream that is told of its namespace's removal ends at once.
        refused_at = self._refused_at
        if not (refuses_credentials or error.code == "namespace-not-found") or not self._was_served:
            return False
        if not refused_at:
            return now() < self._recovered_at + RECOVERY_GRACE
        if refuses_credentials and self.has_token_function:
            return True
        has_time = now() < refused_at + REFUSAL_PATIENCE
        if has_time and not self._has_warned:
            self._has_warned = True
            logging.getLogger("tenure").warning("%s; retrying for %d s", error, REFUSAL_PATIENCE)
        return has_time
