"""Checks the settings of a client, and completes them from the environment.

Invariants: secrets leave the process only in requests, and leave the host unencrypted only if the endpoint was written
with `http://`. `repr` and errors do not show them.
"""

import base64
import contextlib
import ipaddress
import os
import re
import ssl
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from yarl import URL

from ..._errors import Invalid
from ..callbacks import check_blocking_function
from ..text_files import read_text_file
from ..timing import check_seconds
from .tls import TlsFiles

File = str | os.PathLike[str]
Token = str | Callable[[], str]

DEFAULT_PORT = 2379
# The cluster remembers an `Idempotency-Key` for ten minutes, so a write must not be repeated for that long.
TIMEOUT_MAX = 300
ENDPOINT = re.compile(r"(?:(https?)://)?(\[[0-9a-f:.]+\]|[\w.-]+)(?::(\d{1,5})?)?/*", re.IGNORECASE)


@dataclass(frozen=True)
class Settings:
    endpoints: list[str]
    timeout: float
    namespace: str | None
    tls: ssl.SSLContext | TlsFiles | None
    authorization: Token | None = field(repr=False)
    # Reads the `authorization` from its file again.
    read_again: Callable[[], Token | None] | None = field(repr=False)
    inherited_fences: tuple[str, ...] = ()


def load_settings(
    endpoints: str | Sequence[str] | None,
    user: str | None,
    password: str | None,
    token: Token | None,
    namespace: str | None,
    ca: File | None,
    cert: File | None,
    key: File | None,
    tls: ssl.SSLContext | None,
    timeout: float,
) -> Settings:
    # gevent replaces the class `SSLContext`, so `isinstance` could refuse a real one.
    if tls is not None and (ca or cert or key or not hasattr(tls, "wrap_bio")):
        raise Invalid("`tls` must be an ssl.SSLContext, and cannot be combined with `ca`, `cert` or `key`")
    if check_seconds("timeout", timeout, 0.001) > TIMEOUT_MAX:
        raise Invalid(f"`timeout` must be at most {TIMEOUT_MAX} seconds")
    for name, value in {"namespace": namespace, "user": user, "ca": ca, "cert": cert, "key": key}.items():
        if value == "":
            raise Invalid(f"`{name}` is empty: give it a value, or leave it out")
    read_again = None
    fences: tuple[str, ...] = ()
    # The environment describes one cluster. Its credentials must not go to another one that the program names.
    if endpoints is None:
        endpoints = read_variable("TENURE_ENDPOINTS") or "127.0.0.1:2379"
        namespace = read_variable("TENURE_NAMESPACE") if namespace is None else namespace
        fences = read_inherited_fences(f"{namespace or 'default'}@{endpoints}")
        ca = ca or read_variable("TENURE_CA")
        if cert is None and key is None:
            cert, key = read_variable("TENURE_CERT"), read_variable("TENURE_KEY_FILE")
        if user is None and password is None and token is None:
            user, token = read_variable("TENURE_USER"), read_variable("TENURE_TOKEN")
            is_token = not (user or token or read_variable("TENURE_PASSWORD_FILE"))
            if path := read_variable("TENURE_TOKEN_FILE" if is_token else "TENURE_PASSWORD_FILE"):
                file = CredentialsFile(Path(path).absolute(), is_token, user)
                password, token = (None, file.read_secret()) if is_token else (file.read_secret(), token)
                # Reading a pipe again would block.
                read_again = file.read_again if file.path.is_file() else None
    texts = endpoints.split(",") if isinstance(endpoints, str) else list(endpoints)
    # A password may contain a comma, so this comes before any error that quotes an endpoint.
    if any("@" in text for text in texts):
        raise Invalid("an endpoint cannot name a user: use `user` or TENURE_USER")
    scheme = "https" if ca or cert or key or tls else "http"
    authorization = build_authorization(user, password, token)
    urls = [parse_endpoint(text.strip(), scheme, authorization is not None) for text in texts if text.strip()]
    if not urls:
        raise Invalid("`endpoints` is empty: name at least one member")
    files = None
    if tls is None and any(url.startswith("https:") for url in urls):
        # The program may change its directory before the files are renewed.
        files = TlsFiles(*(str(Path(os.fsdecode(file)).absolute()) if file else None for file in (ca, cert, key)))
    return Settings(urls, timeout, namespace, tls or files, authorization, read_again, fences)


def read_variable(name: str) -> str | None:
    if (value := os.environ.get(name)) == "":
        raise Invalid(f"{name} is set but empty: give it a value, or unset it")
    return value


def read_inherited_fences(scope: str) -> tuple[str, ...]:
    """Returns the fences of the enclosing locks in `scope` (NAMESPACE@ENDPOINTS), and those that were set by hand."""
    if not (fences := read_variable("TENURE_FENCE")):
        return ()
    entries = [entry.split("@", 1) for entry in os.environ.get("TENURE_FENCE_SCOPES", "").split(" ") if "@" in entry]
    by_hand = [fence for fence in map(str.strip, fences.split(",")) if fence and fence not in dict(entries)]
    return tuple(dict.fromkeys(by_hand + [fence for fence, taken_in in entries if taken_in == scope]))


@dataclass(frozen=True)
class CredentialsFile:
    path: Path
    is_token: bool
    user: str | None

    def read_secret(self) -> str:
        """Strips trailing blank lines. Spaces at the end of a password's own line are kept."""
        try:
            text = read_text_file(self.path)
        except (OSError, UnicodeDecodeError) as error:
            variable = "TENURE_TOKEN_FILE" if self.is_token else "TENURE_PASSWORD_FILE"
            why = getattr(error, "strerror", "it is neither UTF-8, nor UTF-16 with a byte-order mark")
            raise Invalid(f"{variable}: {self.path}: {why}") from None
        end = text.find("\n", len(text.rstrip()))
        return text.strip() if self.is_token else text if end < 0 else text[:end]

    def read_again(self) -> Token | None:
        """Returns `None` if the file is unusable. It is empty for a moment while it is written."""
        with contextlib.suppress(Invalid):
            if secret := self.read_secret():
                return format_bearer(secret) if self.is_token else build_authorization(self.user, secret, None)
        return None


def parse_endpoint(text: str, default_scheme: str, has_credentials: bool) -> str:
    wrong = Invalid(f"endpoint {text!r}: expected HOST, HOST:PORT, or such a URL with http:// or https://")
    match = ENDPOINT.fullmatch(text)
    if not match or not 0 < (port := int(match[3] or DEFAULT_PORT)) < 65536:
        raise wrong
    try:
        url = URL(f"{(match[1] or default_scheme).lower()}://{match[2]}:{port}")
    except ValueError:
        raise wrong from None
    if has_credentials and not match[1] and url.scheme == "http" and not is_local_host(url.host or ""):
        address = f"{match[2]}:{port}"
        raise Invalid(
            f"refusing to send credentials to {address} unencrypted: to use TLS, write https://{address} or set "
            f"`ca` (TENURE_CA); to send them in plain text, write http://{address}"
        )
    return str(url)


def is_local_host(host: str) -> bool:
    """Whether connections to this host stay on this machine. Other names may resolve differently at any time."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        address = address.ipv4_mapped
    return address.is_loopback or address.is_unspecified


def build_authorization(user: str | None, password: str | None, token: Token | None) -> Token | None:
    if user is None and password is None:
        if callable(token):
            check_blocking_function("token", token)
            return token
        return None if token is None else format_bearer(token)
    if token is not None or not user or user.startswith(":") or (":" in user) == (password is not None):
        raise Invalid(
            "give only one of: `token` (TENURE_TOKEN); `user` as NAME:PASSWORD (TENURE_USER); "
            "`user` as NAME with `password` (TENURE_PASSWORD_FILE)"
        )
    return "Basic " + base64.b64encode((user if password is None else f"{user}:{password}").encode()).decode()


def format_bearer(token: object) -> str:
    if not isinstance(token, str) or not re.fullmatch(r"[!-~]+", token):
        raise Invalid("`token` must not be empty, and has only visible ASCII characters")
    return f"Bearer {token}"
