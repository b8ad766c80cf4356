"""The calls that give one result: keys, counters and transactions. Each function returns the body of a job."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote

from .._errors import Fenced, Invalid, OutcomeUnknown
from .._values import (
    NOT_GIVEN,
    ApplyResult,
    Compare,
    Data,
    Entry,
    Json,
    Op,
    RateLimit,
    TxnResult,
    check_deleted_prefix,
    check_integer,
    decode_entry,
    encode_expiry,
    encode_field,
    to_bytes,
)
from .engine import Job
from .http.failure import Failure
from .http.request import Request, key_request, named_request
from .http.transport import Transport
from .json_schema import export_schema
from .timing import Deadline, check_seconds, format_duration, format_ttl

type Body[T] = Callable[[Transport, Job[T]], Awaitable[None]]


@dataclass(frozen=True)
class Fence:
    header: str
    deadline: Deadline


@dataclass(frozen=True)
class WriteContext:
    """What every write of a client carries."""

    fences: tuple[Fence, ...] = ()
    # The value of `Tenure-Message`.
    message: str = ""
    # Only writes to keys carry these, so that cleanup still works after an enclosing lock is lost.
    inherited_fences: tuple[str, ...] = ()

    def with_fence(self, fence: Fence) -> WriteContext:
        return replace(self, fences=(*self.fences, fence))

    def with_message(self, text: str) -> WriteContext:
        return replace(self, message=quote(to_bytes("text", text)))

    def check_fences(self) -> None:
        """Raises if one of the claims is known to be lost."""
        if any(fence.deadline.has_passed() for fence in self.fences):
            raise Fenced

    def prepare(self, request: Request, inherited: tuple[str, ...] = ()) -> Request:
        if self.message:
            request = replace(request, headers={**request.headers, "Tenure-Message": self.message})
        return request.as_write(",".join([*inherited, *(fence.header for fence in self.fences)]))


def write[T](
    context: WriteContext, request: Request, decode: Callable[[Json], T], *, writes_keys: bool = True
) -> Body[T]:
    context.check_fences()
    inherited = context.inherited_fences if writes_keys else ()
    request = context.prepare(request, inherited)

    async def body(transport: Transport, job: Job[T]) -> None:
        try:
            job.publish(decode((await transport.send(request)).json))
        except asyncio.CancelledError:
            # A caller that has cancelled the write itself does not see this.
            raise OutcomeUnknown("the client was closed during the write; the write may have happened") from None
        except Failure as failure:
            # With several fences, the next renewal finds out which one is lost.
            if len(context.fences) == 1 and not inherited and isinstance(failure.to_public(), Fenced):
                context.fences[0].deadline.end()
            if failure.code == "lease-not-found":
                raise Fenced("the lease has ended") from None
            raise

    return body


async def read_key(transport: Transport, request: Request) -> Json:
    """Returns an empty object if the key does not exist."""
    try:
        return (await transport.send(request)).json
    except Failure as failure:
        if failure.code != "key-not-found":
            raise
        return {}


def get(key: Data) -> Body[Entry | None]:
    request = key_request("GET", key).with_query(format="json")

    async def body(transport: Transport, job: Job[Entry | None]) -> None:
        stored = await read_key(transport, request)
        job.publish(decode_entry(stored) if stored else None)

    return body


def get_ttl(key: Data) -> Body[float | None]:
    request = key_request("GET", key, "/v1/ttl/")

    async def body(transport: Transport, job: Job[float | None]) -> None:
        remaining = (await read_key(transport, request)).get("remaining_ms")
        job.publish(None if remaining is None else remaining / 1000)

    return body


def set_ttl(context: WriteContext, key: Data, ttl: float) -> Body[bool]:
    send = write(context, key_request("PUT", key, "/v1/ttl/").with_query(ttl=format_ttl(ttl)), lambda _: True)

    async def body(transport: Transport, job: Job[bool]) -> None:
        try:
            await send(transport, job)
        except Failure as failure:
            if failure.code != "key-not-found":
                raise
            job.publish(False)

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


def with_cas(request: Request, cas: int | None) -> Request:
    if cas is None:
        raise Invalid("`cas` is None: pass a revision, or 0 if the key must not exist. For no condition, leave it out")
    return request if cas is NOT_GIVEN else request.with_query(cas=check_integer("cas", cas))


def put(context: WriteContext, key: Data, value: Data, cas: int | None, create: bool, expiry: Json) -> Body[int]:
    if create and cas not in (None, NOT_GIVEN):
        raise Invalid("give either `cas` or `create`")
    request = with_cas(replace(key_request("PUT", key), body=to_bytes("value", value)), 0 if create else cas)
    return write(context, request.with_query(**expiry), lambda answer: int(answer["revision"]))


def delete(context: WriteContext, key: Data, cas: int | None) -> Body[bool]:
    return write(context, with_cas(key_request("DELETE", key), cas), lambda answer: bool(answer["deleted"]))


def delete_prefix(context: WriteContext, prefix: Data) -> Body[int]:
    request = Request("DELETE", "/v1/kv", {"prefix": check_deleted_prefix(prefix)})
    return write(context, request, lambda answer: int(answer["deleted"]))


def add(context: WriteContext, key: Data, amount: int, ttl: float | None) -> Body[int]:
    request = key_request("POST", key, "/v1/counters/").with_query(add=check_integer("amount", amount))
    return write(context, request.with_query(**encode_expiry(ttl)), lambda answer: int(answer["value"]))


def txn(context: WriteContext, when: Iterable[Compare], then: Iterable[Op], otherwise: Iterable[Op]) -> Body[TxnResult]:
    def encode(name: str, items: Iterable[Compare | Op], kind: type) -> list[Json]:
        items = list(items) if isinstance(items, Iterable) else items
        if not isinstance(items, list) or not all(isinstance(item, kind) for item in items):
            raise Invalid(f"`{name}` must be a list of {kind.__name__}")
        return [item._fields for item in items]

    body = {"if": encode("when", when, Compare), "then": encode("then", then, Op)}
    body["else"] = encode("otherwise", otherwise, Op)
    request, has_ops = Request("POST", "/v1/txn").with_json(body), bool(body["then"] or body["else"])
    return write(context, request, lambda json: TxnResult(json["succeeded"], json["revision"]), writes_keys=has_ops)


def rate_limit(
    context: WriteContext, name: Data, limit: int, per: float, cost: int, burst: int | None
) -> Body[RateLimit]:
    request = key_request("POST", name, "/v1/ratelimits/").with_query(
        limit=check_integer("limit", limit),
        per=format_duration(check_seconds("per", per, 0.001)),
        cost=check_integer("cost", cost),
        burst=None if burst is None else check_integer("burst", burst),
    )

    def decode(answer: Json) -> RateLimit:
        return RateLimit(answer["allowed"], answer["remaining"], answer["retry_after_ms"] / 1000)

    return write(context, request, decode, writes_keys=False)


def apply(
    context: WriteContext,
    prefix: Data,
    values: Mapping[str, Data],
    keep_extra: bool,
    include_secrets: bool,
    dry_run: bool,
) -> Body[ApplyResult]:
    raw = to_bytes("prefix", prefix) if keep_extra else check_deleted_prefix(prefix)
    # The prefix `app` also covers `apple`.
    if raw[-1:].isalnum() and not keep_extra:
        raise Invalid("this `prefix` would delete its neighbours: end it with `/`, or use `keep_extra`")
    if not values and not keep_extra:
        raise Invalid("`values` is empty: to delete all keys, use `delete_prefix`")
    items = [
        {**encode_field("key", raw + to_bytes("name", name)), **encode_field("value", value)}
        for name, value in values.items()
    ]
    request = Request("POST", "/v1/apply", {"dry_run": bool(dry_run)}, is_like_read=dry_run)
    fields = {**encode_field("prefix", raw), "items": items, "keep_extra": keep_extra, "allow_empty": keep_extra}
    if include_secrets:
        fields["include_secrets"] = True

    def decode(answer: Json) -> ApplyResult:
        blocked, skipped = len(answer.get("blocked_keys", ())), len(answer.get("skipped_secrets", ()))
        return ApplyResult(answer["written"], answer["deleted"], answer["revision"], blocked, skipped)

    return write(context, request.with_json(fields), decode, writes_keys=not dry_run)


def set_schema(context: WriteContext, prefix: str, schema: Mapping[str, Any] | type) -> Body[int]:
    request = key_request("PUT", b"_tenure/schemas/" + to_bytes("prefix", prefix))
    request = request.with_json(dict(schema) if isinstance(schema, Mapping) else export_schema(schema))
    return write(context, request, lambda answer: int(answer["revision"]))


def leader(election: str) -> Body[str | None]:
    request = named_request("GET", "/v1/elections", election)

    async def body(transport: Transport, job: Job[str | None]) -> None:
        claim = (await transport.send(request)).json.get("leader")
        job.publish(claim.get("value", "") if claim else None)

    return body
