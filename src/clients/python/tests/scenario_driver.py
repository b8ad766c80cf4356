"""Lets `tests/system/scenarios.py` use this client. `tests/clients/README.md` defines its protocol.

It uses `tenure.aio`, or `tenure` with `--sync`. It must use only the public API, and must not retry or reorder
anything: the scenarios test the client.
"""

import asyncio
import contextlib
import json
import os
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from typing import Any

import tenure
from tenure import aio

REGISTRATION_POLL_INTERVAL = 0.02
TIMEOUT = int(os.environ["SCENARIO_TIMEOUT"])
SCOPES: dict[str, Any] = {}
Fields = dict[str, Any]


@dataclass
class Settings:
    color: str
    workers: int


@dataclass
class OptionalSettings:
    color: str | None = None
    workers: int | None = None


class Call:
    def __init__(self, line: str) -> None:
        self.fields: Fields = json.loads(line)
        self.id, self.name = self.fields.pop("id"), self.fields.pop("call")
        self.scope: Any = SCOPES[self.fields.pop("via")] if "via" in self.fields else None
        self.fails: bool = self.fields.pop("fails", False)
        self.schema: type = OptionalSettings if self.fields.get("allow_empty") else Settings
        self.reported: Fields | None = None

    def emit(self, event: str, **fields: object) -> None:
        os.write(1, json.dumps({"id": self.id, "event": event, **fields}).encode() + b"\n")

    def emit_result(self, result: Any) -> None:
        name = {"get": "value", "put": "revision", "delete": "existed", "add": "value"}[self.name]
        self.emit("ok", **{name: result.text if isinstance(result, tenure.Entry) else result})

    def emit_revision(self, revision: tenure.Revision) -> None:
        keys = {change.name: change.text for change in revision.changes}
        self.emit("snapshot" if revision.is_snapshot else "change", revision=revision.number, keys=keys)

    def emit_value(self, value: Settings | OptionalSettings | list[tenure.Instance]) -> None:
        fields = {"addresses": [one.address for one in value]} if isinstance(value, list) else asdict(value)
        if fields != self.reported:
            self.emit("value", **fields)
        self.reported = fields

    @contextlib.contextmanager
    def reporting_errors(self) -> Iterator[None]:
        try:
            yield
        except tenure.TenureError as error:
            current = error.current.text if isinstance(error, tenure.Conflict) and error.current else None
            owner = error.owner if isinstance(error, tenure.Held) else None
            self.emit("error", error=type(error).__name__, message=str(error), current=current, owner=owner)

    @contextlib.contextmanager
    def working(self, scope: object) -> Iterator[None]:
        SCOPES[self.id] = scope
        self.emit("held", token=getattr(scope, "token", None))
        try:
            yield
        finally:
            self.emit("cancelled")


async def execute_async(t: aio.Tenure, call: Call) -> None:
    async def work(scope: object) -> None:
        with call.working(scope):
            if call.fails:
                await aio.Tenure(namespace="missing").put("key", "value")
            await asyncio.Event().wait()

    with call.reporting_errors():
        if call.name == "lock":
            lock = await t.lock(**call.fields)
            await lock.run(work(lock))
        elif call.name == "elect":
            await t.elect(**call.fields).run(work)
        elif call.name == "register":
            me = await t.register(**call.fields)
            while True:
                with contextlib.suppress(tenure.Fenced):
                    await me.run(work(me))
                await asyncio.sleep(REGISTRATION_POLL_INTERVAL)
        elif call.name == "release":
            await call.scope.release()
            call.emit("ok")
        elif call.name == "status":
            call.emit("ok", current=call.scope.status.current)
        elif call.name == "watch":
            watch = await t.watch(**call.fields)
            call.emit("open")
            async for revision in watch:
                call.emit_revision(revision)
        elif call.name == "services":
            SCOPES[call.id] = await t.services(**call.fields)
            async for instances in SCOPES[call.id]:
                call.emit_value(instances)
        elif call.name == "config":
            SCOPES[call.id] = await t.config(schema=call.schema, **call.fields)
            async for settings in SCOPES[call.id]:
                call.emit_value(settings)
        else:
            call.emit_result(await getattr(call.scope or t, call.name)(**call.fields))


def execute_sync(t: tenure.Tenure, call: Call) -> None:
    def work(scope: tenure.Lock | tenure.Registration) -> None:
        scope.check()
        with call.working(scope):
            if call.fails:
                tenure.Tenure(namespace="missing").put("key", "value")
            scope.lost()
        raise tenure.Fenced

    with call.reporting_errors():
        if call.name == "lock":
            work(t.lock(**call.fields))
        elif call.name == "elect":
            t.elect(**call.fields).run(work)
        elif call.name == "register":
            me = t.register(**call.fields)
            while True:
                with contextlib.suppress(tenure.Fenced):
                    work(me)
                time.sleep(REGISTRATION_POLL_INTERVAL)
        elif call.name == "release":
            call.scope.release()
            call.emit("ok")
        elif call.name == "status":
            call.emit("ok", current=call.scope.status.current)
        elif call.name == "watch":
            watch = t.watch(**call.fields)
            call.emit("open")
            for revision in watch:
                call.emit_revision(revision)
        elif call.name == "services":
            SCOPES[call.id] = t.services(**call.fields)
            for instances in SCOPES[call.id]:
                call.emit_value(instances)
        elif call.name == "config":
            SCOPES[call.id] = t.config(schema=call.schema, **call.fields)
            for settings in SCOPES[call.id]:
                call.emit_value(settings)
        else:
            call.emit_result(getattr(call.scope or t, call.name)(**call.fields))


async def main_async() -> None:
    t, tasks = aio.Tenure(timeout=TIMEOUT), []
    while line := await asyncio.to_thread(sys.stdin.readline):
        tasks.append(asyncio.ensure_future(execute_async(t, Call(line))))


def main_sync() -> None:
    t = tenure.Tenure(timeout=TIMEOUT)
    for line in sys.stdin:
        threading.Thread(target=execute_sync, args=(t, Call(line)), daemon=True).start()


if "--sync" in sys.argv:
    main_sync()
else:
    asyncio.run(main_async())
