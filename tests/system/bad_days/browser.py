"""A web application for the manual's browser recipe. It serves the page, and forwards `/v1` with its credentials."""

import asyncio
import contextlib
import itertools
import urllib.parse

from launcher import HOST, Port
from scenario.proxies import forward

from bad_days.store import USER, Store, format_authorization, read_recipe

# The reports are synchronous, so that they arrive in order.
PAGE = """<!doctype html><script>
function report(text) {
  const request = new XMLHttpRequest();
  request.open('POST', '/report?' + encodeURIComponent(text), false);
  request.send();
}
const show = keys => report(JSON.stringify([...keys]));
const showStale = () => report('stale');
RECIPE</script>"""
CHROMIUM = [
    "chromium",
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--no-first-run",
    "--no-proxy-server",
    "--disable-background-networking",
    f"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE {HOST}",
]


async def pass_through(_: bytes) -> None:
    pass


async def serve_page(store: Store, ports: list[Port], output: str) -> asyncio.Server:
    """Appends what the page shows to `output`."""
    page = PAGE.replace("RECIPE", read_recipe("watching.md", "js"))
    targets = itertools.cycle(ports)

    async def relay(head: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async with asyncio.timeout(3):
            answers, member = await asyncio.open_connection(HOST, next(targets).number, ssl=store.tls)
        with contextlib.closing(member):
            head = head.replace("keep-alive", "close").removesuffix("\r\n")
            member.write(f"{head}{format_authorization(USER)}\r\n".encode())
            ways = [asyncio.create_task(forward(*way, pass_through)) for way in ((reader, member), (answers, writer))]
            await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
            for way in ways:
                way.cancel()

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError, asyncio.CancelledError):
            head = (await reader.readuntil(b"\r\n\r\n")).decode()
            path, _, query = head.split()[1].partition("?")
            if path.startswith("/v1/"):
                await relay(head, reader, writer)
                return
            if path == "/report":
                with (store.directory / output).open("a") as file:
                    print(urllib.parse.unquote(query), file=file)
            writer.write(f"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n{page}".encode())

    return await asyncio.start_server(respond, HOST, 0)
