"""The pool of connections. It must not know why an endpoint's connections are retired."""

from __future__ import annotations

import weakref
from collections import Counter
from typing import Any

import aiohttp
from aiohttp.connector import Connection
from yarl import URL


class Pool(aiohttp.TCPConnector):
    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._generations: Counter[object] = Counter()
        self._opened_in: weakref.WeakKeyDictionary[object, int] = weakref.WeakKeyDictionary()

    def retire(self, endpoint: str) -> None:
        """Gives later requests new connections, so that a load balancer can choose another member. Streams go on."""
        url = URL(endpoint, encoded=True)
        self._generations[url.host, url.port] += 1

    async def connect(self, req: aiohttp.ClientRequest, *args: Any, **options: Any) -> Connection:
        while True:
            connection = await super().connect(req, *args, **options)
            generation = self._generations[req.url.host, req.url.port]
            if self._opened_in.setdefault(connection.protocol, generation) == generation:
                return connection
            connection.close()
