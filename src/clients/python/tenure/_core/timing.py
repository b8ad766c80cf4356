"""The clock, deadlines, and waiting across threads and event loops. It must not know what is waited for.

Invariant: a deadline that has passed stays passed. It is read from the clock each time, so it passes even if the
client's thread does not get to run.
"""

import asyncio
import contextlib
import functools
import math
import os
import random
import sys
import time
from collections.abc import Callable, Coroutine, Iterator
from typing import Any

from .._errors import Invalid
from .native import Wakeup, create_mutex

# Timers stand still while the machine is suspended, so no wait goes longer than this without a look at the clock.
TICK = 0.25

# `now` reads a monotonic clock that also counts while the machine is suspended. `partial` hides the real function from
# tools that fake the clock, which replace it in `time` and in every module that has imported it.
if sys.platform == "linux":
    now = functools.partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == "darwin":
    now = functools.partial(time.clock_gettime, time.CLOCK_MONOTONIC)
else:
    now = functools.partial(time.monotonic)


def add_jitter(pause: float) -> float:
    """Clients that lose a member together must not return together."""
    return pause * random.SystemRandom().uniform(0.5, 1.5)


def check_seconds(name: str, seconds: object, least: float) -> float:
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)) or not least <= seconds < math.inf:
        raise Invalid(f"`{name}` must be a number of seconds, at least {least}, not {seconds!r}")
    return seconds


def format_duration(seconds: float) -> str:
    milliseconds = round(seconds * 1000)
    return f"{milliseconds}ms" if milliseconds % 1000 else f"{milliseconds // 1000}s"


def format_ttl(ttl: float) -> str:
    return format_duration(check_seconds("ttl", ttl, 1))


async def sleep_until(moment: float) -> None:
    while (left := moment - now()) > 0:
        await asyncio.sleep(min(left, TICK))


async def race[T](*coroutines: Coroutine[Any, Any, T]) -> T:
    """Returns the result of the first to finish, and cancels the others."""
    tasks = [asyncio.ensure_future(coroutine) for coroutine in coroutines]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return done.pop().result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class Signal:
    """Wakes threads and tasks that wait for a condition. It belongs to no event loop."""

    def __init__(self) -> None:
        self._listeners: set[Callable[[], object]] = set()

    def notify(self) -> None:
        for listener in self._listeners.copy():
            listener()

    @contextlib.contextmanager
    def _listening(self, listener: Callable[[], object]) -> Iterator[None]:
        self._listeners.add(listener)
        try:
            yield
        finally:
            self._listeners.discard(listener)

    def calling_on_loop(self, callback: Callable[[], object]) -> contextlib.AbstractContextManager[None]:
        """Calls `callback` on the running loop after each notification."""
        loop = asyncio.get_running_loop()

        def schedule() -> None:
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(callback)

        return self._listening(schedule)

    def step(self) -> float:
        """Returns how long a waiter may sleep before it looks at its condition again."""
        return TICK

    def wait(self, condition: Callable[[], bool], timeout: float | None = None) -> bool:
        until, woken = math.inf if timeout is None else now() + timeout, Wakeup()
        with self._listening(woken.set):
            while not condition():
                if (left := until - now()) <= 0:
                    return False
                woken.wait_and_clear(min(left, self.step()))
        return True

    async def wait_async(self, condition: Callable[[], bool], timeout: float | None = None) -> bool:
        until, woken = math.inf if timeout is None else now() + timeout, asyncio.Event()
        with self.calling_on_loop(woken.set):
            while not condition():
                if (left := until - now()) <= 0:
                    return False
                timer = asyncio.get_running_loop().call_later(min(left, self.step()), woken.set)
                try:
                    await woken.wait()
                finally:
                    timer.cancel()
                woken.clear()
        return True


class Deadline(Signal):
    """The moment until which something counts as held. In a forked child it has passed."""

    def __init__(self, at: float = -math.inf) -> None:
        super().__init__()
        self._at, self._pid, self._mutex = at, os.getpid(), create_mutex()
        self.is_released = False

    def has_passed(self) -> bool:
        if self._pid != os.getpid():
            return True
        # The clock is read under the mutex, so `extend` cannot undo the answer.
        with self._mutex:
            return self._at <= now()

    def step(self) -> float:
        return max(0, min(TICK, self._at - now()))

    def extend(self, to: float) -> bool:
        """Moves the deadline forward. Returns false if it has passed already."""
        with self._mutex:
            if self.has_passed():
                return False
            self._at = max(self._at, to)
            return True

    def end(self, *, on_purpose: bool = False) -> None:
        if self._pid == os.getpid():
            with self._mutex:
                self.is_released |= on_purpose and not self.has_passed()
                self._at = -math.inf
            self.notify()

    def is_lost(self) -> bool:
        return self.has_passed() and not self.is_released
