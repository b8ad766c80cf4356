"""A request as plain data, and the encoding of keys and names in URLs. It must not know how requests are sent."""

import base64
import json
import re
import secrets
from dataclasses import dataclass, field, replace
from urllib.parse import quote

from ..._values import Data, to_bytes

# URL libraries and proxies resolve `.` and `..` and merge slashes even when these are percent-encoded. Some also turn
# backslashes into slashes, or refuse control bytes. Such keys are sent as base64url.
PATH_UNSAFE = re.compile(rb"[\x00-\x1f\x7f\\]|^/|//|(^|/)\.\.?(/|$)")


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    query: dict[str, object] = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes | None = None
    # How long the member may block, on top of the timeout.
    wait: float = 0
    # Only the last answer counts, whatever became of earlier attempts.
    is_like_read: bool = False

    @property
    def is_read(self) -> bool:
        return self.method == "GET" or self.is_like_read

    def with_query(self, **query: object) -> Request:
        """Sets parameters. `True` is a flag, and `None` and `False` are left out."""
        return replace(self, query={**self.query, **query})

    def with_json(self, body: object) -> Request:
        headers = {**self.headers, "Content-Type": "application/json"}
        return replace(self, headers=headers, body=json.dumps(body).encode())

    def as_write(self, fence: str | None) -> Request:
        """Adds the fence and a new `Idempotency-Key`, so that the write is applied once however often it is sent."""
        headers = {**self.headers, "Idempotency-Key": secrets.token_hex(16)}
        return replace(self, headers={**headers, "Tenure-Fence": fence} if fence else headers)

    def target(self) -> str:
        parts = [
            name if value is True else f"{name}={quote(value if isinstance(value, bytes) else str(value), safe='/:,')}"
            for name, value in self.query.items()
            if value is not None and value is not False
        ]
        return f"{self.path}?{'&'.join(parts)}" if parts else self.path


def encode_base64url(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")


def key_request(method: str, key: Data, root: str = "/v1/kv/") -> Request:
    raw = to_bytes("key", key)
    if PATH_UNSAFE.search(raw):
        return Request(method, root + encode_base64url(raw), {"key_encoding": "base64url"})
    return Request(method, root + quote(raw, safe="/:,@="))


def named_request(method: str, root: str, name: str, rest: str = "") -> Request:
    raw = to_bytes("name", name)
    if b"/" in raw or PATH_UNSAFE.search(raw):
        return Request(method, f"{root}/{encode_base64url(raw)}{rest}", {"name_encoding": "base64url"})
    return Request(method, f"{root}/{quote(raw, safe='')}{rest}")
