"""Loads TLS files, and loads them again when they are renewed. It must not know how connections are made."""

import contextlib
import logging
import os
import ssl
import tempfile
from collections.abc import Iterator
from pathlib import Path

from ..._errors import Invalid
from ..text_files import BYTE_ORDER_MARKS, read_text_file

log = logging.getLogger("tenure")


class TlsFiles:
    def __init__(self, ca: str | None, cert: str | None, key: str | None) -> None:
        self._files, self.has_certificate = (ca, cert, key), bool(cert)
        self._versions = self._read_versions()
        self._context = load_tls(*self._files)

    def _read_versions(self) -> dict[str, object]:
        versions: dict[str, object] = {}
        for file in filter(None, self._files):
            with contextlib.suppress(OSError):
                status = os.stat(file)
                versions[file] = (status.st_ino, status.st_ctime_ns, status.st_mtime_ns, status.st_size)
        return versions

    def current_context(self) -> ssl.SSLContext:
        """Keeps the last good context while the files are unusable, as they are halfway through a renewal."""
        if (versions := self._read_versions()) != self._versions:
            self._versions = versions
            try:
                self._context = load_tls(*self._files)
                log.info("reloaded the TLS files %s", ", ".join(versions))
            except Invalid as error:
                log.warning("keeping the previous TLS certificates: %s", error)
        return self._context


@contextlib.contextmanager
def provide_plain_pem(path: str | None) -> Iterator[str | None]:
    """Yields the path, or that of a private copy without the byte-order mark, because `ssl` takes a key only as a file.

    A pipe is left to `ssl`, because it can be read only once.
    """
    if not (path and os.path.isfile(path) and Path(path).read_bytes().startswith(BYTE_ORDER_MARKS)):
        yield path
        return
    with tempfile.TemporaryDirectory(prefix="tenure-") as directory:
        copy = Path(directory, "plain.pem")
        copy.write_bytes(read_text_file(Path(path)).encode())
        yield str(copy)


def load_tls(ca: str | None, cert: str | None, key: str | None) -> ssl.SSLContext:
    try:
        with provide_plain_pem(ca) as plain_ca:
            context = ssl.create_default_context(cafile=plain_ca)
    except (OSError, UnicodeDecodeError) as error:
        raise Invalid(f"`ca`: cannot use {ca}: {error}") from None
    # Python turns this on by default. It refuses certificates that the other clients accept.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if cert:
        try:
            with provide_plain_pem(cert) as plain_cert, provide_plain_pem(key) as plain_key:
                # Without a password, OpenSSL would ask for one on the terminal.
                context.load_cert_chain(plain_cert or cert, plain_key, password="")
        except (OSError, UnicodeDecodeError) as error:
            raise Invalid(f"`cert` and `key`: cannot use {cert} with {key or 'the key in it'}: {error}") from None
    elif key:
        raise Invalid("`key` needs `cert`")
    return context
