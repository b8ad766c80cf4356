"""Reads keys such as `db/host` into nested dataclasses or pydantic models. The type decides what is text or JSON.

Invariant: an error names the key but never shows its value, which may be a secret.
"""

from __future__ import annotations

import dataclasses
import enum
import json
import pathlib
import types
import typing
from collections import abc
from typing import Any, Literal, TypeVar, Union

from .._errors import Invalid

T = TypeVar("T")

# Deeper keys keep their remaining slashes, so that no key can overflow the stack.
DEPTH_MAX = 32
UNIONS = (Union, getattr(types, "UnionType", Union))
SEQUENCES = {list: list, set: set, frozenset: frozenset, tuple: tuple, abc.Sequence: list}


class Leaf(str):
    """The value of a key, which has not been read as text or as JSON yet."""


def is_model(kind: Any) -> bool:
    return hasattr(kind, "model_validate")


def check_schema(schema: Any) -> None:
    if dataclasses.is_dataclass(schema) and isinstance(schema, type):
        field_types(schema)
    elif not is_model(schema) and (typing.get_origin(schema) or schema) is not dict:
        raise Invalid(f"`schema` must be a dataclass, a pydantic model or a dict type, not {schema!r}")


def field_types(kind: Any) -> dict[str, Any]:
    try:
        return typing.get_type_hints(kind)
    except (NameError, TypeError) as error:
        raise Invalid(f"cannot resolve the annotations of {kind.__name__}: {error}") from None


def read_tree(schema: type[T], prefix: str, values: dict[str, str]) -> T:
    root: dict[str, Any] = {}
    # If a key is also a folder, the folder counts.
    for key, text in values.items():
        node, parts = root, [part for part in key.split("/", DEPTH_MAX - 1) if part]
        for part in parts[:-1]:
            if not isinstance(node.get(part), dict):
                node[part] = {}
            node = node[part]
        if parts and not isinstance(node.get(parts[-1]), dict):
            node[parts[-1]] = Leaf(text)
    return typing.cast(T, convert(schema, root if root or "" not in values else Leaf(values[""]), prefix.rstrip("/")))


def to_json(node: Any) -> Any:
    if isinstance(node, dict):
        return {name: to_json(child) for name, child in node.items()}
    if isinstance(node, Leaf):
        try:
            return json.loads(node)
        except (ValueError, RecursionError):
            return str(node)
    return node


def convert(kind: Any, node: Any, path: str) -> Any:
    origin, arguments = typing.get_origin(kind) or kind, typing.get_args(kind)
    wrong = Invalid(f"{path} does not fit its field: expected {getattr(kind, '__name__', kind)}")
    if kind is Any or kind is object:
        return to_json(node)
    if hasattr(kind, "__supertype__"):
        return convert(kind.__supertype__, node, path)
    if origin in UNIONS:
        errors = []
        # Every value fits `str`, so the other types go first. The text "null" stays text.
        for option in sorted(arguments, key=lambda option: (option is type(None), option is str)):
            try:
                return convert(option, node, path)
            except Invalid as error:
                errors.append(error)
        raise errors[0]
    if kind is str or kind is pathlib.Path:
        if not isinstance(node, str):
            raise wrong
        return kind(node)
    value = to_json(node) if isinstance(node, Leaf) else node
    if is_model(kind):
        return convert_model(kind, value, path)
    if origin is Literal or isinstance(kind, enum.EnumMeta):
        for option in arguments or kind:
            wanted = option.value if isinstance(option, enum.Enum) else option
            if wanted == node or (type(wanted) is type(value) and wanted == value):
                return option
    elif dataclasses.is_dataclass(kind):
        if isinstance(value, dict):
            return convert_dataclass(kind, value, path)
    elif origin in (dict, abc.Mapping):
        if isinstance(value, dict):
            names, items = arguments or (str, Any)
            return {convert(names, Leaf(n), path): convert(items, v, f"{path}/{n}") for n, v in value.items()}
    elif origin in SEQUENCES:
        if isinstance(value, list):
            is_fixed = origin is tuple and arguments and arguments[-1] is not ...
            kinds = arguments if is_fixed else (arguments[:1] or (Any,)) * len(value)
            if len(kinds) == len(value):
                return SEQUENCES[origin](convert(each, item, path) for each, item in zip(kinds, value))
    elif kind not in (bool, int, float, type(None)):
        raise Invalid(f"{path}: a field of type {kind} cannot be read: use a simpler type, or a pydantic model")
    elif type(value) is kind:
        return value
    elif kind is float and type(value) is int:
        return float(str(value))
    raise wrong


def convert_dataclass(kind: Any, node: dict[str, Any], path: str) -> Any:
    kinds, arguments = field_types(kind), {}
    for field in (field for field in dataclasses.fields(kind) if field.init):
        wanted, key = kinds[field.name], f"{path}/{field.name}"
        if field.name in node:
            arguments[field.name] = convert(wanted, node[field.name], key)
        elif field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING:
            if typing.get_origin(wanted) not in UNIONS or type(None) not in typing.get_args(wanted):
                raise Invalid(f"{key} is missing")
            arguments[field.name] = None
    try:
        return kind(**arguments)
    except Exception as error:
        raise Invalid(f"{path}: {kind.__name__} has refused the values with {type(error).__name__}") from error


def convert_model(kind: Any, node: Any, path: str) -> Any:
    try:
        return kind.model_validate(prepare_for_model(kind, node))
    except Exception as error:
        # Pydantic's own message shows the values.
        found = error.errors() if hasattr(error, "errors") else [{"loc": (), "type": type(error).__name__}]
        problems = [f"{'/'.join([path, *map(str, each['loc'])])} does not fit: {each['type']}" for each in found]
    raise Invalid("; ".join(problems))


def prepare_for_model(kind: Any, node: Any) -> Any:
    """Reads each value as text or as JSON, and leaves all checks to pydantic."""
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is typing.Annotated:
        return prepare_for_model(arguments[0], node)
    if origin in UNIONS:
        return prepare_for_model(str if str in arguments and isinstance(node, Leaf) else arguments[0], node)
    if isinstance(node, Leaf):
        is_text = isinstance(kind, type) and not origin and issubclass(kind, (str, bytes, pathlib.PurePath))
        is_secret = hasattr(kind, "get_secret_value")
        return str(node) if is_text or is_secret or (origin is Literal and node in arguments) else to_json(node)
    if not isinstance(node, dict):
        return node
    kinds = field_types(kind) if dataclasses.is_dataclass(kind) else {}
    if is_model(kind):
        kinds = {field.alias or name: field.annotation for name, field in kind.model_fields.items()}
    rest = arguments[1] if origin in (dict, abc.Mapping) and arguments else Any
    return {name: prepare_for_model(kinds.get(name, rest), child) for name, child in node.items()}
