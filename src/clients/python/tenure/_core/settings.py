"""Checks the settings of a client, and completes them from the environment.

Invariant: secrets leave the process only in requests. `repr` and errors do not show them.
"""

from __future__ import annotations

import base64
import os
import re
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Union

from yarl import URL

from .._errors import Invalid
from .timing import check_seconds

File = Union[str, "os.PathLike[str]"]

DEFAULT_PORT = 2379
# The cluster remembers an `Idempotency-Key` for ten minutes, so a write must not be repeated for that long.
TIMEOUT_MAX = 300
ENDPOINT = re.compile(r"(?:(https?)://)?(\[[0-9a-f:.]+\]|[\w.-]+)(?::(\d{1,5})?)?/*", re.IGNORECASE)


@dataclass(frozen=True)
class Settings:
    endpoints: list[str]
    timeout: float
    namespace: str | None
    tls: ssl.SSLContext | None
    authorization: str | None = field(repr=False)


def load_settings(
    endpoints: str | Sequence[str] | None,
    user: str | None,
    password: str | None,
    token: str | None,
    namespace: str | None,
    ca: File | None,
    cert: File | None,
    key: File | None,
    timeout: float,
) -> Settings:
    if check_seconds("timeout", timeout, 0.001) > TIMEOUT_MAX:
        raise Invalid(f"`timeout` must be at most {TIMEOUT_MAX} seconds")
    # The environment describes one cluster. Its credentials must not go to another one that the program names.
    if endpoints is None:
        endpoints = read_variable("TENURE_ENDPOINTS") or "127.0.0.1"
        namespace = read_variable("TENURE_NAMESPACE") if namespace is None else namespace
        ca = ca or read_variable("TENURE_CA")
        if cert is None and key is None:
            cert, key = read_variable("TENURE_CERT"), read_variable("TENURE_KEY_FILE")
        if user is None and password is None and token is None:
            user, password, token = read_variable("TENURE_USER"), read_password_file(), read_variable("TENURE_TOKEN")
    texts = endpoints.split(",") if isinstance(endpoints, str) else list(endpoints)
    # A password may contain a comma, so this comes before any error that quotes an endpoint.
    if any("@" in text for text in texts):
        raise Invalid("an endpoint cannot name a user: use `user` or TENURE_USER")
    urls = [parse_endpoint(text.strip(), "https" if ca or cert or key else "http") for text in texts if text.strip()]
    if not urls:
        raise Invalid("`endpoints` is empty: name at least one member")
    tls = load_tls(ca, cert, key) if any(url.startswith("https:") for url in urls) else None
    return Settings(urls, timeout, namespace, tls, build_authorization(user, password, token))


def read_variable(name: str) -> str | None:
    return os.environ.get(name) or None


def read_password_file() -> str | None:
    """Strips a byte-order mark and trailing blank lines. Spaces at the end of the password's own line are kept."""
    file = read_variable("TENURE_PASSWORD_FILE")
    if file is None:
        return None
    try:
        text = Path(file).read_text(encoding="utf-8-sig")
    except (OSError, UnicodeDecodeError) as error:
        raise Invalid(f"TENURE_PASSWORD_FILE: {file}: {getattr(error, 'strerror', 'it is not UTF-8')}") from None
    end = text.find("\n", len(text.rstrip()))
    return text if end < 0 else text[:end]


def parse_endpoint(text: str, default_scheme: str) -> str:
    wrong = Invalid(f"endpoint {text!r}: expected HOST, HOST:PORT, or such a URL with http:// or https://")
    match = ENDPOINT.fullmatch(text)
    if not match or not 0 < (port := int(match[3] or DEFAULT_PORT)) < 65536:
        raise wrong
    try:
        return str(URL(f"{(match[1] or default_scheme).lower()}://{match[2]}:{port}"))
    except ValueError:
        raise wrong from None


def build_authorization(user: str | None, password: str | None, token: str | None) -> str | None:
    if user is None and password is None:
        if token is not None and not re.fullmatch(r"[!-~]+", token):
            raise Invalid("`token` must not be empty, and has only visible ASCII characters")
        return token and f"Bearer {token}"
    if token is not None or not user or user.startswith(":") or (":" in user) == (password is not None):
        raise Invalid(
            "give only one of: `token` (TENURE_TOKEN); `user` as NAME:PASSWORD (TENURE_USER); "
            "`user` as NAME with `password` (TENURE_PASSWORD_FILE)"
        )
    return "Basic " + base64.b64encode((user if password is None else f"{user}:{password}").encode()).decode()


def load_tls(ca: File | None, cert: File | None, key: File | None) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=ca)
    except OSError as error:
        raise Invalid(f"`ca`: cannot use {ca}: {error}") from None
    # Python 3.13 turns this on. It refuses certificates that earlier versions and the other clients accept.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if cert:
        try:
            # Without a password, OpenSSL would ask for one on the terminal.
            context.load_cert_chain(cert, key, password="")
        except OSError as error:
            raise Invalid(f"`cert` and `key`: cannot use {cert} with {key or 'the key in it'}: {error}") from None
    elif key:
        raise Invalid("`key` needs `cert`")
    return context
