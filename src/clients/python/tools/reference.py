"""Prints REFERENCE.md from the docstrings of the installed package."""

import dataclasses
import inspect
from annotationlib import Format, get_annotations
from collections import ChainMap
from collections.abc import Iterator
from typing import Any

import tenure
from tenure import aio, testing

FIRST = ["Tenure", "Client", "Lock", "Lease", "Candidate", "Leadership", "Campaign", "Registration", "Watch", "Live"]


def format_signature(name: str, function: Any) -> str:
    signature = inspect.signature(function, annotation_format=Format.STRING)
    parameters = [each for each in signature.parameters.values() if each.name != "self"]
    text = str(signature.replace(parameters=parameters)).replace("'", "").replace("builtins.", "")
    text = text.replace("LeaseLike", "Lease")
    return f"{'async ' if inspect.iscoroutinefunction(function) else ''}{name}{text}"


def describe_class(module: Any, name: str) -> Iterator[str]:
    kind = getattr(module, name)
    yield f"### {module.__name__}.{name}"
    if name == "Tenure":
        yield f"`{format_signature(name, kind.__init__).removesuffix(' -> None')}`"
    yield inspect.cleandoc(kind.__doc__)
    if dataclasses.is_dataclass(kind) and (fields := [f for f in dataclasses.fields(kind) if f.name[0] != "_"]):
        types = ChainMap(*(get_annotations(base, format=Format.STRING) for base in getattr(module, name).__mro__))
        yield "Fields: " + ", ".join(f"`{field.name}: {types[field.name]}`" for field in fields)
    documented = {base for parent in kind.__mro__[1:] if parent.__name__ in module.__all__ for base in parent.__mro__}
    for owner in (base for base in kind.__mro__ if base not in documented and base.__module__.startswith("tenure")):
        listed = getattr(owner, "__dataclass_fields__", ())
        for member in (member for member in vars(owner) if not member.startswith("_") and member not in listed):
            value = getattr(kind, member)
            if isinstance(value, property):
                yield f"**`{member}: {get_annotations(value.fget, format=Format.STRING)['return']}`**"
            else:
                yield f"**`{format_signature(member, value)}`**"
            yield inspect.cleandoc(value.__doc__ or "")


def describe_package() -> Iterator[str]:
    yield "# Reference"
    yield "This file is generated from the docstrings: `python tools/reference.py > REFERENCE.md`."
    yield "`Data` is `str` or `bytes`, `File` is a path, and `Token` is a `str` or a function that returns one."
    for module in (tenure, aio, testing):
        yield f"## {module.__name__}"
        yield inspect.cleandoc(module.__doc__ or "")
        rest = sorted(set(module.__all__) - set(FIRST), key=lambda n: (issubclass(getattr(module, n), Exception), n))
        for name in [name for name in FIRST if name in module.__all__] + rest:
            if module is tenure or getattr(module, name) is not getattr(tenure, name, None):
                yield from describe_class(module, name)


print("\n\n".join(describe_package()))
