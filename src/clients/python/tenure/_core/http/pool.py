"""The connections to one address. It must not know why they are retired."""

import weakref
from typing import Any

import aiohttp
from aiohttp.connector import Connection


class Pool(aiohttp.TCPConnector):
    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._generation = 0
        self._opened_in: weakref.WeakKeyDictionary[object, int] = weakref.WeakKeyDictionary()

    def retire(self) -> None:
        """Gives later requests new connections, so that a load balancer can choose another member. Streams go on."""
        self._generation += 1

    async def connect(self, *args: Any, **options: Any) -> Connection:
        while True:
            connection = await super().connect(*args, **options)
            if self._opened_in.setdefault(connection.protocol, self._generation) == self._generation:
                return connection
            connection.close()
