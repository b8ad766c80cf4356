"""Threads and sockets of the operating system, even if gevent has replaced them. It must not know what they are for.

asyncio records the running loop per native thread. A loop in a greenlet would therefore seem to run in all greenlets,
so Django would refuse its queries and no second loop could start. A greenlet would also survive a fork.
"""

import _thread
import importlib
import sys
import threading
from collections.abc import Callable
from typing import Any


def is_gevent_active() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def get_original(module: str, name: str) -> Any:
    if is_gevent_active():
        return sys.modules["gevent.monkey"].get_original(module, name)
    return getattr(importlib.import_module(module), name)


def create_mutex() -> threading.RLock:
    """It does not exclude other greenlets of the same thread, so do not wait for anything while you hold it."""
    mutex: threading.RLock = vars(_thread)["RLock"]()
    return mutex


def start_thread(name: str, target: Callable[[], None]) -> threading.Thread | None:
    """Returns `None` under gevent, where `threading` cannot represent the thread."""
    if is_gevent_active():
        get_original("_thread", "start_new_thread")(run_and_destroy_hub, (target,))
        return None
    thread = threading.Thread(target=target, name=name, daemon=True)
    thread.start()
    return thread


def run_and_destroy_hub(target: Callable[[], None]) -> None:
    try:
        target()
    finally:
        # A patched call gives its thread a hub, whose file descriptors would otherwise stay open.
        sys.modules["gevent"].get_hub().destroy(destroy_loop=True)


class Wakeup:
    """An event that the thread or greenlet that created it waits for. Any thread may call `set`."""

    def __init__(self) -> None:
        self._hub = sys.modules["gevent"].get_hub() if is_gevent_active() else None
        self._event = threading.Event() if self._hub is None else importlib.import_module("gevent.event").Event()

    def set(self) -> None:
        if self._hub is None:
            self._event.set()
        else:
            self._hub.loop.run_callback_threadsafe(self._event.set)

    def wait_and_clear(self, timeout: float) -> None:
        self._event.wait(timeout)
        self._event.clear()
