"""Keeps asking `tenure dns` for the marker, which is the host name of an instance."""

import asyncio
import contextlib
import re

from launcher import HOST

from bad_days.store import Store

QUERY = b"id\0\0\0\x01\0\0\0\0\0\0\x06marker\x07service\x06tenure\0\0\x01\0\x01"
INTERVAL = 0.25


async def ask(port: int) -> bytes:
    reader, writer = await asyncio.open_connection(HOST, port)
    with contextlib.closing(writer):
        writer.write(len(QUERY).to_bytes(2) + QUERY)
        return await reader.readexactly(int.from_bytes(await reader.readexactly(2)))


async def keep_asking(store: Store, name: str) -> None:
    """After the first answer, every query must get one. Otherwise this ends, so that the client is never current again."""
    shown = store.directory / f"{name}.txt"
    while True:
        await asyncio.sleep(INTERVAL)
        if not (port := re.search(r"answering for \S+ on \S+:(\d+)\n", store.read(f"{name}.log"))):
            continue
        if marker := re.search(rb"state-\d+", await ask(int(port[1]))):
            shown.write_bytes(marker[0] + b"\n")
        elif shown.exists():
            shown.write_text("a query got no answer\n")
            return
