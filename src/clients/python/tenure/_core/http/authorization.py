"""Provides the `Authorization` header of each request. It must not know how requests are sent."""

import asyncio
from collections.abc import Callable

from ..._errors import Invalid
from ..callbacks import refuse_coroutine
from ..loop import run_blocking
from .failure import Failure, Kind
from .settings import Settings, Token, format_bearer


class Authorization:
    def __init__(self, settings: Settings) -> None:
        # The header's value, or the program's function that supplies tokens.
        self.source, self._read_again = settings.authorization, settings.read_again
        self._asking: asyncio.Future[str] | None = None
        self._reading: asyncio.Future[Token | None] | None = None

    async def read_again(self) -> None:
        """Call it only after a refusal, so that a new password can be put into its file before it is valid."""
        if self._read_again:
            if self._reading is None or self._reading.done():
                self._reading = asyncio.ensure_future(run_blocking(self._read_again))
            self.source = await asyncio.shield(self._reading) or self.source

    async def headers(self) -> dict[str, str]:
        if not callable(source := self.source):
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
