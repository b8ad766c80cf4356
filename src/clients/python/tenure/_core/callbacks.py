"""Makes sure that a function of the program is run or refused, never dropped. It must not know what it is for."""

import inspect
from collections.abc import Awaitable

from .._errors import Invalid


def check_function(name: str, function: object) -> None:
    if not callable(function):
        raise Invalid(f"`{name}` must be a function, not {type(function).__name__}")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise Invalid(f"`{name}` must not use `yield`, because its body would never run")


def check_blocking_function(name: str, function: object) -> None:
    check_function(name, function)
    if inspect.iscoroutinefunction(function):
        raise Invalid(f"`{name}` is not awaited here: define it with `def`, not `async def`")


def refuse_coroutine[T](name: str, result: T) -> T:
    """A lambda or a decorator can hide an `async def` until it is called."""
    if inspect.iscoroutine(result):
        result.close()
        raise Invalid(f"`{name}` is not awaited here, so it must not return a coroutine")
    return result


async def await_if_needed[T](result: Awaitable[T] | T) -> T:
    if isinstance(result, Awaitable):
        return await result
    return result
