"""The parts of the public classes that never wait, and so are the same in `tenure` and `tenure.aio`."""

from __future__ import annotations

from collections.abc import Sequence

from ._core.calls import Fences
from ._core.claim import Claim
from ._core.engine import Engine, Job
from ._core.register import Registrar
from ._core.settings import File, load_settings
from ._core.timing import Deadline
from ._errors import Fenced

DEFAULT_TTL = 15
# The pause before a candidate stands again.
CAMPAIGN_PAUSE = 0.2
# How long an interrupted call waits until its claim is withdrawn. After that, it goes on in the background.
ABANDON_TIMEOUT = 3


class Handle:
    _engine: Engine
    _fences: Fences


class Root(Handle):
    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        token: str | None = None,
        namespace: str | None = None,
        ca: File | None = None,
        cert: File | None = None,
        key: File | None = None,
        timeout: float = 10,
    ) -> None:
        self._engine = Engine(load_settings(endpoints, user, password, token, namespace, ca, cert, key, timeout))
        self._fences = ()

    def __repr__(self) -> str:
        return f"Tenure({','.join(self._engine.settings.endpoints)!r})"


class Scope(Handle):
    @property
    def _deadline(self) -> Deadline:
        raise NotImplementedError

    def check(self) -> None:
        """Raises `Fenced` unless the scope is held at this moment. It reads the clock, and sends nothing."""
        if self._deadline.has_passed():
            raise Fenced


class ClaimScope(Scope):
    def __init__(self, parent: Handle, job: Job[Claim]) -> None:
        self._job, self._claim = job, job.result()
        self._engine, self._fences = parent._engine, (*parent._fences, self._claim.fence())

    @property
    def _deadline(self) -> Deadline:
        return self._claim.deadline

    @property
    def token(self) -> int:
        """The fencing token. Every later holder has a larger one, so other systems can reject an earlier holder."""
        return self._claim.token

    @property
    def is_held(self) -> bool:
        """Whether it still counts as held. Once this is false, it stays false."""
        return not self._deadline.has_passed()

    def _begin_release(self) -> bool:
        """Returns whether an earlier release has failed, so that it has to be sent again."""
        has_failed = self._job.error is not None and not self._job.is_inherited
        self._deadline.end(on_purpose=True)
        self._claim.is_in_use = False
        self._job.notify()
        self._job.stop()
        return has_failed

    def __repr__(self) -> str:
        return f"<{self._claim.plan.kind} {self._claim.plan.name!r}, token {self.token}, is_held={self.is_held}>"


class RegistrationScope(Scope):
    def __init__(self, parent: Handle, registrar: Registrar, job: Job[None]) -> None:
        self._engine, self._registrar, self._job = parent._engine, registrar, job

    @property
    def _deadline(self) -> Deadline:
        return self._registrar.presence.deadline

    @property
    def is_registered(self) -> bool:
        """Whether the instance counts as registered at this moment. After a gap it becomes true again."""
        return not self._deadline.has_passed()
