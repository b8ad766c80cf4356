"""Looks up host names, and remembers their addresses. It must not know what is sent to them.

Invariants: a name that has had addresses keeps them until a look-up finds others. Their order stays the same, even if
the name server shuffles them.
"""

import asyncio
import math
import socket
from collections import Counter

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult

from ..timing import now

# The system waits five seconds for each silent name server, and has up to three. It does that again for each domain
# of its search list, so a longer timeout of the client extends this.
FIRST_LOOKUP_TIMEOUT = 15.0
# A new connection waits this long for a look-up, and then uses the last addresses.
REFRESH_TIMEOUT = 0.2
# Addresses are not looked up again for this long.
FRESH_FOR = 1.0


class Host:
    def __init__(self, name: str) -> None:
        self._name, self._asked_at, self._found_at = name, -math.inf, -math.inf
        self._addresses: list[ResolveResult] = []
        self._lookup: asyncio.Task[OSError | None] | None = None

    def count_addresses(self) -> int:
        """Returns how many members the name may stand for. One member can have an address of each IP version."""
        return max(Counter(address["family"] for address in self._addresses).values(), default=1)

    async def wait_until_known(self, timeout: float) -> None:
        """Waits for the first addresses. That must not count against the timeout for connecting."""
        is_address = ":" in self._name or self._name.replace(".", "").isdigit()
        if not is_address and not self._addresses:
            await self.look_up(max(timeout, FIRST_LOOKUP_TIMEOUT))

    async def look_up(self, first_timeout: float = FIRST_LOOKUP_TIMEOUT) -> list[ResolveResult]:
        if not self._lookup or (self._lookup.done() and now() > self._found_at + FRESH_FOR):
            self._lookup, self._asked_at = asyncio.ensure_future(self._ask()), now()
        lookup = self._lookup
        timeout = self._asked_at + REFRESH_TIMEOUT - now() if self._addresses else first_timeout
        await asyncio.wait([lookup], timeout=timeout)
        if not self._addresses:
            raise OSError(str(lookup.result()) if lookup.done() else f"looking up {self._name} timed out")
        return self._addresses

    async def _ask(self) -> OSError | None:
        try:
            found = await aiohttp.ThreadedResolver().resolve(self._name, family=socket.AF_UNSPEC)
        except OSError as error:
            return error
        ranks = {address["host"]: rank for rank, address in enumerate(self._addresses)}
        self._addresses, self._found_at = sorted(found, key=lambda new: ranks.get(new["host"], math.inf)), now()
        return None

    async def close(self) -> None:
        if self._lookup:
            self._lookup.cancel()
            await asyncio.wait([self._lookup])


class Resolver(AbstractResolver):
    """Gives a connection the addresses of a host, beginning with `first`. The others are tried if that one refuses."""

    def __init__(self, host: Host, first: int) -> None:
        self._host, self._first = host, first

    async def resolve(self, host: str, port: int = 0, family: int = socket.AF_UNSPEC) -> list[ResolveResult]:
        by_family: dict[int, list[ResolveResult]] = {}
        for address in await self._host.look_up():
            by_family.setdefault(address["family"], []).append({**address, "port": port})
        return [some[(self._first + step) % len(some)] for some in by_family.values() for step in range(len(some))]

    async def close(self) -> None:
        pass
