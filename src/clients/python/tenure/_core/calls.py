"""The calls that give one result: keys, counters and transactions. Each function returns the body of a job."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable
from dataclasses import dataclass, replace
from typing import Callable, TypeVar

from .._errors import Fenced, Invalid, OutcomeUnknown
from .._values import Compare, Data, Entry, Json, Op, TxnResult, decode_entry, to_bytes
from .engine import Job
from .failure import Failure
from .request import Request, format_duration, key_request, named_request
from .timing import Deadline, check_seconds
from .transport import Transport

T = TypeVar("T")
Body = Callable[[Transport, Job[T]], Awaitable[None]]


@dataclass(frozen=True)
class Fence:
    header: str
    deadline: Deadline


Fences = tuple[Fence, ...]


def fence_header(fences: Fences) -> str:
    """Returns the value of `Tenure-Fence`, or raises if one of the claims is known to be lost."""
    if any(fence.deadline.has_passed() for fence in fences):
        raise Fenced
    return ",".join(fence.header for fence in fences)


def write(fences: Fences, request: Request, decode: Callable[[Json], T]) -> Body[T]:
    request = request.as_write(fence_header(fences))

    async def body(transport: Transport, job: Job[T]) -> None:
        try:
            job.publish(decode((await transport.send(request)).json))
        except asyncio.CancelledError:
            # A caller that has cancelled the write itself does not see this.
            raise OutcomeUnknown("the client was closed during the write; the write may have happened") from None
        except Failure as failure:
            # With several fences, the next renewal finds out which one is lost.
            if len(fences) == 1 and isinstance(failure.to_public(), Fenced):
                fences[0].deadline.end()
            raise

    return body


def get(key: Data) -> Body[Entry | None]:
    request = key_request("GET", key).with_query(format="json")

    async def body(transport: Transport, job: Job[Entry | None]) -> None:
        try:
            job.publish(decode_entry((await transport.send(request)).json))
        except Failure as failure:
            if failure.code != "key-not-found":
                raise
            job.publish(None)

    return body


def list_prefix(prefix: Data) -> Body[list[Entry]]:
    request = Request("GET", "/v1/kv", {"prefix": to_bytes("prefix", prefix)})

    async def body(transport: Transport, job: Job[list[Entry]]) -> None:
        entries: list[Entry] = []
        cursor = None
        while True:
            page = (await transport.send(request.with_query(cursor=cursor))).json
            entries.extend(map(decode_entry, page["items"]))
            if not (cursor := page.get("next")):
                return job.publish(entries)

    return body


def check_integer(name: str, number: object) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise Invalid(f"`{name}` must be an int, not {number!r}")
    return number


def with_cas(request: Request, cas: int | None) -> Request:
    return request if cas is None else request.with_query(cas=check_integer("cas", cas))


def put(fences: Fences, key: Data, value: Data, cas: int | None, create: bool, ttl: float | None) -> Body[int]:
    if create and cas is not None:
        raise Invalid("give either `cas` or `create`")
    request = with_cas(replace(key_request("PUT", key), body=to_bytes("value", value)), 0 if create else cas)
    if ttl is not None:
        request = request.with_query(ttl=format_duration(check_seconds("ttl", ttl, 1)))
    return write(fences, request, lambda answer: int(answer["revision"]))


def delete(fences: Fences, key: Data, cas: int | None) -> Body[bool]:
    return write(fences, with_cas(key_request("DELETE", key), cas), lambda answer: bool(answer["deleted"]))


def delete_prefix(fences: Fences, prefix: Data) -> Body[int]:
    request = Request("DELETE", "/v1/kv", {"prefix": to_bytes("prefix", prefix)})
    return write(fences, request, lambda answer: int(answer["deleted"]))


def add(fences: Fences, key: Data, amount: int) -> Body[int]:
    request = key_request("POST", key, "/v1/counters/").with_query(add=check_integer("amount", amount))
    return write(fences, request, lambda answer: int(answer["value"]))


def txn(fences: Fences, when: Iterable[Compare], then: Iterable[Op], otherwise: Iterable[Op]) -> Body[TxnResult]:
    def encode(name: str, items: Iterable[Compare | Op], kind: type) -> list[Json]:
        items = list(items) if isinstance(items, Iterable) else items
        if not isinstance(items, list) or not all(isinstance(item, kind) for item in items):
            raise Invalid(f"`{name}` must be a list of {kind.__name__}")
        return [item._fields for item in items]

    body = {"if": encode("when", when, Compare), "then": encode("then", then, Op)}
    request = Request("POST", "/v1/txn").with_json({**body, "else": encode("otherwise", otherwise, Op)})
    return write(fences, request, lambda answer: TxnResult(answer["succeeded"], answer["revision"]))


def leader(election: str) -> Body[str | None]:
    request = named_request("GET", "/v1/elections", election)

    async def body(transport: Transport, job: Job[str | None]) -> None:
        claim = (await transport.send(request)).json.get("leader")
        job.publish(claim.get("value", "") if claim else None)

    return body
