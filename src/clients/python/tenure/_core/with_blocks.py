"""Tracks the `with` blocks of an object that threads or tasks share. It must not know what the object holds."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from .timing import Signal


@dataclass(eq=False)
class Turn:
    # The thread or task.
    owner: object
    pid: int = field(default_factory=os.getpid)
    # How many blocks of the owner are open.
    depth: int = 0


class Turns(Signal):
    """Admits one owner at a time, in the order in which they asked. An owner may nest its blocks.

    It needs no mutex, which a fork could leave locked: each change of the queue is one atomic operation. A forked child
    ignores the turns of its parent.
    """

    def __init__(self) -> None:
        super().__init__()
        self._queue: list[Turn] = []

    @property
    def current(self) -> Turn | None:
        return next((turn for turn in self._queue.copy() if turn.pid == os.getpid()), None)

    @property
    def is_nested(self) -> bool:
        turn = self.current
        return turn is not None and turn.depth > 1

    @contextmanager
    def entering(self, owner: object) -> Iterator[Turn]:
        """Joins the queue. The caller waits until its turn is `current`, and has entered unless it raises."""
        turn = self.current
        if turn is None or turn.owner is not owner:
            turn = Turn(owner)
        try:
            turn.depth += 1
            if turn.depth == 1:
                self._queue.append(turn)
            yield turn
        except BaseException:
            self._end(turn)
            raise

    def leave(self) -> None:
        """Ends the innermost block. A generator or a test fixture may do so in another thread or task."""
        if turn := self.current:
            self._end(turn)

    def _end(self, turn: Turn) -> None:
        turn.depth -= 1
        if turn.depth == 0:
            with suppress(ValueError):  # An interrupt came before the turn was queued.
                self._queue.remove(turn)
            self.notify()


class OpenBlocks[T]:
    """The resources of an object that opens a new one for each block."""

    def __init__(self) -> None:
        self._by_owner: dict[object, list[T]] = {}

    def push(self, owner: object, resource: T) -> None:
        self._by_owner.setdefault(owner, []).append(resource)

    def pop(self, owner: object) -> T:
        """Returns the resource of the owner's innermost block."""
        if owner not in self._by_owner:
            # A generator or a test fixture may leave a block in another thread or task than the one that entered it.
            owner = list(self._by_owner)[-1]
        resource = self._by_owner[owner].pop()
        if not self._by_owner[owner]:
            del self._by_owner[owner]
        return resource
