"""The plain values of the public API, and their JSON form. It must not know how requests are sent."""

import base64
from dataclasses import dataclass, field
from typing import Any, Protocol

from ._core.timing import format_ttl
from ._entry import Entry as Entry
from ._errors import Denied, Invalid

Data = str | bytes
Json = dict[str, Any]


class NotGiven:
    def __repr__(self) -> str:
        return "..."


# The default of a condition. An explicit `None` usually stands for a key or a lease that was not found.
NOT_GIVEN: Any = NotGiven()


def to_bytes(name: str, data: object) -> bytes:
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    if not isinstance(data, str):
        raise Invalid(f"`{name}` must be str or bytes, not {type(data).__name__}")
    try:
        return data.encode()
    except UnicodeEncodeError:
        raise Invalid(f"`{name}` has a lone surrogate: pass it as bytes") from None


def check_integer(name: str, number: object) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise Invalid(f"`{name}` must be an int, not {number!r}")
    return number


def check_deleted_prefix(prefix: Data) -> bytes:
    if not (raw := to_bytes("prefix", prefix)):
        raise Invalid("`prefix` is empty, which would delete every key: name one, such as `app/`")
    return raw


def encode_field(name: str, data: Data) -> Json:
    raw = to_bytes(name, data)
    try:
        return {name: raw.decode()}
    except UnicodeDecodeError:
        return {f"{name}_base64": base64.b64encode(raw).decode()}


class LeaseLike(Protocol):
    @property
    def id(self) -> str: ...


def encode_expiry(ttl: float | None, lease: LeaseLike | str | None = NOT_GIVEN, keep_ttl: bool = False) -> Json:
    if lease == "" or (lease is None and ttl is None and not keep_ttl):
        raise Invalid(f"`lease` is {lease!r}: pass a Lease or its id, or leave it out for a key that never expires")
    lease = None if lease is NOT_GIVEN else lease
    if (ttl is not None) + (lease is not None) + bool(keep_ttl) > 1:
        raise Invalid("give only one of `ttl`, `lease` and `keep_ttl`")
    if ttl is not None:
        return {"ttl": format_ttl(ttl)}
    if lease is not None:
        if not isinstance(lease_id := getattr(lease, "id", lease), str):
            raise Invalid(f"`lease` must be a Lease or its id, not {type(lease).__name__}")
        return {"lease": lease_id}
    return {"keep_ttl": True} if keep_ttl else {}


def decode_field(name: str, fields: Json) -> bytes:
    text: str | None = fields.get(name)
    return base64.b64decode(fields.get(f"{name}_base64", "")) if text is None else text.encode()


def masked_value_error(fields: Json) -> Denied | None:
    """Returns an error if the member has left the value out because it is secret. That is not an empty value."""
    if not fields.get("secret") or "value" in fields or "value_base64" in fields:
        return None
    key = decode_field("key", fields).decode(errors="replace")
    fix = "its value needs the right `read`, not `read-masked`"
    return Denied(f"permission denied: {key} is secret, and you may read it only masked ({fix})", "forbidden")


def decode_entry(fields: Json) -> Entry:
    if denied := masked_value_error(fields):
        raise denied
    key, value = decode_field("key", fields), decode_field("value", fields)
    return Entry(key, value, fields["mod_revision"], fields["create_revision"], fields["version"])


@dataclass(frozen=True)
class Change:
    """A key that was written or deleted. `value` is `None` if the key was deleted or has expired."""

    key: bytes
    value: bytes | None
    _content_type: str | None = field(default=None, repr=False, compare=False)

    @property
    def name(self) -> str:
        """The key as text. Bytes that are not UTF-8 become U+FFFD."""
        return self.key.decode(errors="replace")

    @property
    def text(self) -> str | None:
        """The new value as text. Bytes that are not UTF-8 become U+FFFD."""
        return None if self.value is None else self.value.decode(errors="replace")


@dataclass(frozen=True)
class Revision:
    """What one revision changed. If `is_snapshot`, `changes` lists all watched keys: forget those you knew before."""

    number: int
    is_snapshot: bool
    changes: list[Change]
    _store: str | None = field(default=None, repr=False, compare=False)


@dataclass(frozen=True)
class Instance:
    """A registered instance. For `web/1`, `name` is `web` and `instance` is `1`. `node` is the host that registered it.

    Other clients may register without an address.
    """

    name: str
    instance: str
    address: str | None
    host: str | None
    port: int | None
    node: str | None
    meta: dict[str, Any]


@dataclass(frozen=True)
class TxnResult:
    """Whether all conditions of a transaction held, and the store's revision after it."""

    succeeded: bool
    revision: int


@dataclass(frozen=True)
class ApplyResult:
    """How many keys `apply` has written and deleted, or would in a dry run, and the store's revision after it.

    `blocked` is how many of your values were not written, because their keys have a TTL or a lease.
    `skipped_secrets` is how many secrets were kept although your values lack them.
    """

    written: int
    deleted: int
    revision: int
    blocked: int
    skipped_secrets: int = 0


@dataclass(frozen=True)
class RateLimit:
    """Whether you got the permits, how many are left, and the seconds until there are enough. True if `allowed`."""

    allowed: bool
    remaining: int
    retry_after: float

    def __bool__(self) -> bool:
        return self.allowed


@dataclass(frozen=True)
class Status:
    """Whether a live value is in touch with the cluster, and the seconds since it was confirmed to be current.

    `age` is normally below 4. It also grows while the last good value is kept in place of what is stored. It is
    infinite for a value that comes from a file.

    `current` means that it is connected, and that the value is what the store has. It is false while the last good
    value is kept, because the stored keys are gone or do not fit.
    """

    connected: bool
    age: float
    current: bool = False


@dataclass(frozen=True)
class Compare:
    """A condition of a transaction."""

    _fields: Json

    @staticmethod
    def exists(key: Data) -> Compare:
        """The key exists."""
        return Compare({**encode_field("key", key), "exists": True})

    @staticmethod
    def missing(key: Data) -> Compare:
        """The key does not exist."""
        return Compare({**encode_field("key", key), "exists": False})

    @staticmethod
    def value(key: Data, value: Data) -> Compare:
        """The key has this value."""
        return Compare({**encode_field("key", key), **encode_field("value", value)})

    @staticmethod
    def revision(key: Data, revision: int) -> Compare:
        """The key was last written at this revision."""
        return Compare({**encode_field("key", key), "revision": check_integer("revision", revision)})

    @staticmethod
    def create_revision(key: Data, revision: int) -> Compare:
        """The key was created at this revision."""
        return Compare({**encode_field("key", key), "create_revision": check_integer("revision", revision)})


@dataclass(frozen=True)
class Op:
    """A write of a transaction."""

    _fields: Json

    @staticmethod
    def put(
        key: Data,
        value: Data,
        *,
        ttl: float | None = None,
        lease: LeaseLike | str | None = NOT_GIVEN,
        keep_ttl: bool = False,
    ) -> Op:
        """Writes a key. The options are those of `Client.put`."""
        expiry = encode_expiry(ttl, lease, keep_ttl)
        return Op({"put": {**encode_field("key", key), **encode_field("value", value), **expiry}})

    @staticmethod
    def delete(key: Data) -> Op:
        """Deletes a key."""
        return Op({"delete": encode_field("key", key)})

    @staticmethod
    def delete_prefix(prefix: Data) -> Op:
        """Deletes all keys below a prefix."""
        return Op({"delete": encode_field("prefix", check_deleted_prefix(prefix))})

    @staticmethod
    def add(key: Data, amount: int = 1, *, ttl: float | None = None) -> Op:
        """Adds to a counter."""
        return Op({"add": {**encode_field("key", key), "by": amount, **encode_expiry(ttl)}})
