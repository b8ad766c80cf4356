"""Provides the `Authorization` header of each request. It must not know how requests are sent."""

from __future__ import annotations

import asyncio
from typing import Callable

from ..._errors import Invalid
from ..callbacks import refuse_coroutine
from ..loop import run_blocking
from .failure import Failure, Kind
from .settings import Token, format_bearer


class Authorization:
    def __init__(self, source: Token | None) -> None:
        """`source` is the header's value, or the program's function that supplies tokens."""
        self._source = source
        self._asking: asyncio.Future[str] | None = None

    def can_recover_from(self, failure: Failure) -> bool:
        """Whether a token was refused that the program's function may yet replace."""
        return failure.status == 401 and callable(self._source)

    @property
    def is_fixed_token(self) -> bool:
        return isinstance(self._source, str) and self._source.startswith("Bearer ")

    async def headers(self) -> dict[str, str]:
        if not callable(source := self._source):
            return {"Authorization": source} if source else {}
        # Requests share a call that is in progress, so a function that hangs occupies only one thread.
        if self._asking is None or self._asking.done():
            self._asking = asyncio.ensure_future(run_blocking(lambda: ask_for_token(source)))
            self._asking.add_done_callback(lambda task: task.cancelled() or task.exception())
        return {"Authorization": await asyncio.shield(self._asking)}


def ask_for_token(supply: Callable[[], str]) -> str:
    try:
        token = supply()
    except Exception as error:
        # An outage of the token's issuer is retried like any other. The error's text may contain a secret.
        raise Failure(Kind.UNAVAILABLE, f"the `token` function has raised {type(error).__name__}") from None
    if isinstance(token, str) and not (token := token.strip()):
        raise Failure(Kind.UNAVAILABLE, "the `token` function has returned an empty token")
    try:
        return format_bearer(refuse_coroutine("token", token))
    except Invalid as error:
        raise Failure(Kind.OTHER, str(error), {"status": 400}) from None
