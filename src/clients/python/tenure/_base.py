"""The parts of the public classes that never wait, and so are the same in `tenure` and `tenure.aio`."""

import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from ._core.calls import WriteContext
from ._core.claim import Claim, ClaimPlan
from ._core.engine import Engine, Job
from ._core.http.settings import File, Token, load_settings
from ._core.lease import LeaseKeeper
from ._core.register import Registrar
from ._core.timing import Deadline, now
from ._core.with_blocks import Turns
from ._errors import Fenced, Held

DEFAULT_TTL = 15
# How long an interrupted call waits until its claim is withdrawn. After that, it goes on in the background.
ABANDON_TIMEOUT = 3
WATCH_CLOSED = "this watch is closed: open another one, with `after` to go on where it ended"


class Handle:
    _engine: Engine
    _context: WriteContext


class Root(Handle):
    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        token: Token | None = None,
        namespace: str | None = None,
        ca: File | None = None,
        cert: File | None = None,
        key: File | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 10,
    ) -> None:
        self._engine = Engine(load_settings(endpoints, user, password, token, namespace, ca, cert, key, tls, timeout))
        self._context = WriteContext(inherited_fences=self._engine.settings.inherited_fences)

    def __repr__(self) -> str:
        return f"Tenure({','.join(self._engine.settings.endpoints)!r})"


class Scope(Handle):
    def __init__(self, parent: Handle, name: str, wait: float | None) -> None:
        self._parent, self._engine, self._name, self._wait = parent, parent._engine, name, wait
        self._turns = Turns()
        # Whether the program has given the scope up, so that the next `with` block has to acquire it again.
        self._is_released = False

    def _wait_left(self, began: float) -> float | None:
        """The wait for other blocks and the wait in the cluster share one limit."""
        return None if self._wait is None else max(0, round(began + self._wait - now(), 2))

    def _describe_other_block(self) -> Held:
        return Held(f"{self._name!r} is still held by another `with` block of this object after {self._wait} s")

    @property
    def _deadline(self) -> Deadline:
        raise NotImplementedError

    def check(self) -> None:
        """Raises `Fenced` unless the scope is held at this moment. It reads the clock, and sends nothing."""
        if self._deadline.has_passed():
            raise Fenced


class ClaimScope(Scope):
    def __init__(self, parent: Handle, job: Job[Claim]) -> None:
        self._plan = job.result().plan
        super().__init__(parent, self._plan.name, self._plan.wait)
        self._adopt(job)

    def _adopt(self, job: Job[Claim]) -> None:
        self._job, self._claim, self._is_released = job, job.result(), False
        self._context = self._parent._context.with_fence(self._claim.fence())

    def _plan_next_claim(self, began: float) -> ClaimPlan | None:
        """Returns `None` if a block uses the present claim. A lost one is not replaced, so that the loss is noticed."""
        if self._is_released or self._job.is_inherited:
            return replace(self._plan, wait=self._wait_left(began))
        return None

    @property
    def _deadline(self) -> Deadline:
        return self._claim.deadline

    @property
    def token(self) -> int:
        """The fencing token. Every later holder has a larger one, so other systems can reject an earlier holder."""
        return self._claim.token

    @property
    def is_held(self) -> bool:
        """Whether it counts as held. Once this is false, it stays false until a `with` block acquires it again."""
        return not self._deadline.has_passed()

    def _begin_release(self) -> bool:
        """Returns whether an earlier release has failed, so that it has to be sent again."""
        has_failed = self._job.error is not None and not self._job.is_inherited
        self._deadline.end(on_purpose=True)
        self._claim.is_in_use, self._is_released = False, True
        self._job.notify()
        self._job.stop()
        return has_failed

    def __repr__(self) -> str:
        return f"<{self._claim.plan.kind} {self._claim.plan.name!r}, token {self.token}, is_held={self.is_held}>"


class LeaseScope(Scope):
    def __init__(self, parent: Handle, job: Job[LeaseKeeper]) -> None:
        super().__init__(parent, "lease", None)
        self._adopt(job)

    def _adopt(self, job: Job[LeaseKeeper]) -> None:
        self._job, self._keeper, self._is_released = job, job.result(), False

    def _plan_next_lease(self) -> LeaseKeeper | None:
        """Returns `None` if a block uses the present lease."""
        if self._is_released or self._job.is_inherited:
            return LeaseKeeper(self._parent._context, self._keeper.ttl)
        return None

    def _begin_revoke(self) -> bool:
        """Returns whether an earlier revocation has failed, so that it has to be sent again."""
        self._deadline.end(on_purpose=True)
        self._is_released = True
        return self._job.error is not None and not self._job.is_inherited

    @property
    def _deadline(self) -> Deadline:
        return self._keeper.deadline

    @property
    def id(self) -> str:
        """The id, as `tenure lease` takes it."""
        return self._keeper.id

    @property
    def is_held(self) -> bool:
        """Whether it counts as held. Once this is false, it stays false until a `with` block gets a new lease."""
        return not self._deadline.has_passed()

    def __repr__(self) -> str:
        return f"<lease {self.id}, is_held={self.is_held}>"


@dataclass(frozen=True)
class RegistrationPlan:
    name: str
    address: str
    meta: Mapping[str, str] | None
    ttl: float
    wait: float | None

    def create_registrar(self, parent: Handle) -> Registrar:
        return Registrar(parent._context, self.name, self.address, self.meta, self.ttl, self.wait)


class RegistrationScope(Scope):
    def __init__(self, parent: Handle, plan: RegistrationPlan, registrar: Registrar, job: Job[None]) -> None:
        super().__init__(parent, plan.name, plan.wait)
        self._plan = plan
        self._adopt(registrar, job)

    def _adopt(self, registrar: Registrar, job: Job[None]) -> None:
        self._registrar, self._job, self._is_released = registrar, job, False

    def _create_next_registrar(self, began: float) -> Registrar:
        return replace(self._plan, wait=self._wait_left(began)).create_registrar(self._parent)

    def _begin_deregister(self) -> None:
        self._is_released = True
        self._deadline.end(on_purpose=True)

    @property
    def _deadline(self) -> Deadline:
        return self._registrar.presence.deadline

    @property
    def is_registered(self) -> bool:
        """Whether the instance counts as registered at this moment. After a gap it becomes true again."""
        return not self._deadline.has_passed()
