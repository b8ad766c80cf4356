"""The thread of a client, and the jobs that run on its event loop. It must not know what a job does.

Both APIs use this thread. So renewals go on while the program's own thread or loop is busy, and a client is not tied to
any loop of the program.

Invariants: a job is cancelled only once, so it can clean up undisturbed, unless the client closes and that takes too
long. A forked child never runs or stops its parent's jobs. Jobs do not refer to the `Engine`, so it can be collected.
"""

import asyncio
import atexit
import contextlib
import logging
import os
import socket
import threading
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

from .._errors import Invalid
from .http.failure import Failure
from .http.settings import Settings
from .http.transport import Transport
from .loop import BackgroundCall, Loop
from .native import create_mutex
from .timing import Signal

# How long jobs get to release what they hold when the client closes. After that it expires with its TTL.
CLOSE_TIMEOUT = 5.0
CLOSED = "the client is closed"

log = logging.getLogger("tenure")


class Job[T](Signal):
    """A coroutine on the client's thread. It publishes a value, and may go on running after that."""

    def __init__(self, worker: Worker, body: Callable[[Transport, Job[T]], Awaitable[None]]) -> None:
        super().__init__()
        self._worker, self._body = worker, body
        self._task: asyncio.Task[None] | None = None
        self._published: tuple[T] | None = None
        self._is_stopped = self._is_done = False
        self.error: Exception | None = None

    @property
    def is_inherited(self) -> bool:
        return self._worker.pid != os.getpid()

    def is_done(self) -> bool:
        return self._is_done or self.is_inherited

    def is_ready(self) -> bool:
        return self._published is not None or self.is_done()

    def publish(self, value: T) -> None:
        self._published = (value,)
        self.notify()

    def result(self) -> T:
        if self._published is None:
            raise self.error or Invalid(CLOSED)
        return self._published[0]

    def stop(self) -> None:
        if not self.is_done():
            self._worker.call_soon(self.cancel)

    def launch(self, transport: Transport) -> None:
        self._task = asyncio.ensure_future(self._body(transport, self))
        self._task.add_done_callback(self._finish)

    def cancel(self) -> None:
        if not self._is_stopped:
            self._is_stopped = True
            if self._task:
                self._task.cancel()
            else:
                self._finish(None)

    @property
    def is_waiting_to_start(self) -> bool:
        return not self._task and not self._is_stopped

    def _finish(self, task: asyncio.Task[None] | None) -> None:
        error = task.exception() if task and not task.cancelled() else None
        if isinstance(error, Exception):
            self.error = error.to_public() if isinstance(error, Failure) else error
        self._is_done = True
        self._worker.jobs.discard(self)
        self.notify()


class Worker:
    """The thread of one client in one process."""

    def __init__(self, settings: Settings) -> None:
        self.pid, self._settings, self._loop = os.getpid(), settings, Loop()
        self.jobs: set[Job[Any]] = set()
        self._sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
        self._transport: Transport | None = None
        self._closing: asyncio.Future[None] = self._loop.create_future()
        self.thread = BackgroundCall("tenure-client", self._run)
        WORKERS.add(self)

    def call_soon(self, callback: Callable[[], object]) -> None:
        if self.pid == os.getpid():
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self._loop.call_soon_threadsafe(callback)

    def start(self, job: Job[Any]) -> None:
        def launch() -> None:
            if job.is_waiting_to_start:
                self._transport = self._transport or Transport(self._settings, self._sockets.add)
                job.launch(self._transport)

        self.jobs.add(job)
        self.call_soon(launch)

    def stop(self) -> None:
        self.call_soon(lambda: None if self._closing.done() else self._closing.set_result(None))

    def _run(self) -> None:
        try:
            with contextlib.closing(self._loop):
                self._loop.run_until_complete(self._serve())
        except BaseException:
            log.exception("the client's thread has failed")
        for call in self._loop.blocking_calls:
            call.join(CLOSE_TIMEOUT)
        WORKERS.discard(self)

    async def _serve(self) -> None:
        await self._closing
        for job in self.jobs.copy():
            job.cancel()
        while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            _, late = await asyncio.wait(tasks, timeout=CLOSE_TIMEOUT)
            for task in late:
                task.cancel()
        if self._transport:
            await self._transport.close()
        # A TLS connection would wait for the member's goodbye, which a paused member never sends.
        for each in list(self._sockets):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
        for _ in range(100):
            if all(each.fileno() < 0 for each in self._sockets):
                break
            await asyncio.sleep(0.005)

    def disown(self) -> None:
        """Closes a child's copies of the connections. They would keep a dead parent's instances registered."""
        self._loop.set_exception_handler(lambda *_: None)
        for each in list(self._sockets):
            each.close()


class Engine:
    """Starts a worker when one is needed, and stops it when the client is closed or collected."""

    def __init__(self, settings: Settings) -> None:
        reset_if_forked()
        self.settings, self.is_closed = settings, False
        self._worker: Worker | None = None
        self._threads: weakref.WeakSet[threading.Thread] = weakref.WeakSet()
        self._mutex = create_mutex()
        ENGINES.add(self)

    @property
    def mutex(self) -> threading.RLock:
        """Every use of the worker begins here, so this also notices a fork that ran no hooks, as those of uWSGI."""
        reset_if_forked()
        return self._mutex

    def start[T](self, body: Callable[[Transport, Job[T]], Awaitable[None]], first: tuple[T] | None = None) -> Job[T]:
        """Starts a job. `first` is a value that it has from the start."""
        with self.mutex:
            if self.is_closed:
                raise Invalid(CLOSED)
            if self._worker is None:
                self._worker = Worker(self.settings)
                weakref.finalize(self, self._worker.stop).atexit = False
            job = Job(self._worker, body)
            if first:
                job.publish(first[0])
            self._worker.start(job)
            return job

    def start_thread(self, name: str, target: Callable[[], None]) -> None:
        """Runs a function of the program in a thread that `join` waits for."""
        thread = threading.Thread(target=target, name=name, daemon=True)
        with self.mutex:
            thread.start()
            self._threads.add(thread)

    def stop(self) -> None:
        with self.mutex:
            self.is_closed = True
            if self._worker:
                self._worker.stop()

    async def wait_for_worker(self) -> None:
        if self._worker:
            await self._worker.thread.result()

    def join(self) -> None:
        if self._worker:
            self._worker.thread.join()
        with self.mutex:
            threads = set(self._threads) - {threading.current_thread()}
        for thread in threads:
            thread.join(CLOSE_TIMEOUT)

    def reset_in_child(self) -> None:
        self._worker, self._mutex, self._threads = None, create_mutex(), weakref.WeakSet()


ENGINES: weakref.WeakSet[Engine] = weakref.WeakSet()
WORKERS: set[Worker] = set()
# Collecting a parent's worker would run the clean-up code of its jobs.
INHERITED: list[object] = []
# Each process has its own mutex, because a fork may leave the parent's locked.
RESET_MUTEXES: dict[int, threading.RLock] = {}
owner_pid = os.getpid()


def reset_if_forked() -> None:
    global owner_pid
    if owner_pid == (pid := os.getpid()):
        return
    with RESET_MUTEXES.setdefault(pid, create_mutex()):
        if owner_pid != pid:
            for worker in WORKERS:
                worker.disown()
            INHERITED.extend(WORKERS)
            WORKERS.clear()
            for engine in ENGINES:
                engine.reset_in_child()
            owner_pid = pid


@atexit.register
def close_at_exit() -> None:
    reset_if_forked()
    for engine in list(ENGINES):
        engine.stop()
    for worker in WORKERS.copy():
        worker.thread.join(CLOSE_TIMEOUT + 1)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=reset_if_forked)
