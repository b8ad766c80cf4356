"""Reads text files, whichever editor or shell has written them. Only a byte-order mark selects the encoding."""

import codecs
import io
from pathlib import Path

UTF16_MARKS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
BYTE_ORDER_MARKS = (codecs.BOM_UTF8, *UTF16_MARKS)


def read_text_file(path: Path) -> str:
    """Returns the text without its mark, and with LF for CRLF. Windows PowerShell's `>` writes UTF-16."""
    raw = path.read_bytes()
    return io.TextIOWrapper(io.BytesIO(raw), "utf-16" if raw.startswith(UTF16_MARKS) else "utf-8-sig").read()
