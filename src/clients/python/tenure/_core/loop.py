"""The client's event loop, and the threads for calls that would block it. It must not know what runs on them.

It uses no executor. Python joins an executor's threads at exit, which hangs in a child that was forked without hooks.
"""

import asyncio
import selectors
from collections.abc import Callable
from typing import Any

from .native import get_original, start_thread
from .timing import Signal, now


class BackgroundCall[T](Signal):
    """A function that runs in a native daemon thread."""

    def __init__(self, name: str, function: Callable[[], T]) -> None:
        super().__init__()
        self._outcome: tuple[T] | BaseException | None = None
        self._thread = start_thread(name, lambda: self._run(function))

    def _run(self, function: Callable[[], T]) -> None:
        try:
            self._outcome = (function(),)
        except BaseException as error:
            self._outcome = error
        self.notify()

    def is_done(self) -> bool:
        return self._outcome is not None

    def join(self, timeout: float | None = None) -> None:
        if self._thread:
            self._thread.join(timeout)
        else:
            self.wait(self.is_done, timeout)

    async def result(self) -> T:
        await self.wait_async(self.is_done)
        self.join()
        assert self._outcome is not None
        if isinstance(self._outcome, BaseException):
            raise self._outcome
        return self._outcome[0]


def create_selector() -> selectors.BaseSelector:
    """A forked child would share an epoll instance with its parent, and could change it."""
    if not hasattr(selectors, "PollSelector"):
        return selectors.SelectSelector()

    class NativeSelector(selectors.PollSelector):
        _selector_cls = get_original("select", "poll")

    return NativeSelector()


class Loop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        super().__init__(create_selector())
        self.blocking_calls: list[BackgroundCall[Any]] = []

    def time(self) -> float:
        # A program's tests may freeze `time.monotonic`, which would stop the renewals.
        return now()

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        return await run_blocking(lambda: get_original("socket", "getaddrinfo")(host, port, **options))


async def run_blocking[T](function: Callable[[], T]) -> T:
    loop = asyncio.get_running_loop()
    assert isinstance(loop, Loop)
    try:
        call = BackgroundCall("tenure-blocking", function)
    except RuntimeError:
        # No thread can be started while the interpreter exits, but the last releases still run.
        return function()
    loop.blocking_calls = [call, *(each for each in loop.blocking_calls if not each.is_done())]
    return await call.result()
