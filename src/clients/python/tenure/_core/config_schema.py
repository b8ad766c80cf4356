"""Reads keys such as `db/host` into nested dataclasses or pydantic models. The type decides what is text or JSON.

Invariant: an error names the key but never shows its value, which may be a secret.
"""

import contextlib
import copy
import dataclasses
import enum
import json
import pathlib
import typing
from collections import abc
from decimal import Decimal
from typing import Any, Literal, Union

from .._errors import Invalid
from .document import Folder, Leaf, build_tree, read_leaf

SEQUENCES = {list: list, set: set, frozenset: frozenset, tuple: tuple, abc.Sequence: list}


class Fraction(str):
    """A JSON number with all its digits, which a float would lose."""


def has_default(field: dataclasses.Field[Any]) -> bool:
    return field.default is not dataclasses.MISSING or field.default_factory is not dataclasses.MISSING


def is_optional(kind: Any) -> bool:
    return typing.get_origin(kind) is Union and type(None) in typing.get_args(kind)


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


def read_tree[T](schema: type[T], prefix: str, values: dict[str, str], content_types: dict[str, str]) -> T:
    return typing.cast(T, convert(schema, build_tree(values, content_types), prefix.rstrip("/")))


def to_json(leaf: Leaf) -> Any:
    try:
        return json.loads(leaf.source or "")
    except ValueError, RecursionError:
        return str(leaf)


def to_data(node: Any) -> Any:
    """Reads a value whose field takes anything."""
    if isinstance(node, dict):
        return {name: to_data(child) for name, child in node.items()}
    if isinstance(node, Leaf):
        return str(node) if node.prefers_text else to_json(node)
    return node


def list_entries(node: dict[str, Any], kind: Any) -> dict[str, Any]:
    """In a map of single values, a name such as `example.org/team` keeps its slash."""
    singles = (str, int, float, bool, type(None), Literal, *SEQUENCES)
    is_single = all((typing.get_origin(option) or option) in singles for option in list_options(kind))
    has_folders = any(isinstance(child, Folder) for child in node.values())
    return node.flat if isinstance(node, Folder) and is_single and has_folders else node


def convert(kind: Any, node: Any, path: str) -> Any:
    origin, arguments = typing.get_origin(kind) or kind, typing.get_args(kind)
    wrong = Invalid(f"{path} does not fit its field: expected {getattr(kind, '__name__', kind)}")
    if kind is Any or kind is object:
        return to_data(node)
    if hasattr(kind, "__supertype__"):
        return convert(kind.__supertype__, node, path)
    if origin is Union:
        if isinstance(node, Leaf) and node.is_null and type(None) in arguments:
            return None
        errors, prefers_text = [], isinstance(node, Leaf) and node.prefers_text
        # Every value fits `str`, so the other types go first, unless it is marked as a string. "null" stays text.
        for option in sorted(arguments, key=lambda option: (option is type(None), (option is str) != prefers_text)):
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
        return convert_model(kind, node, path)
    if origin is Literal or isinstance(kind, enum.EnumType):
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
            entries = list_entries(value, items).items()
            return {convert(names, read_leaf(n, ""), path): convert(items, v, f"{path}/{n}") for n, v in entries}
    elif origin in SEQUENCES:
        if isinstance(value, list):
            is_fixed = origin is tuple and arguments and arguments[-1] is not ...
            kinds = arguments if is_fixed else (arguments[:1] or (Any,)) * len(value)
            if len(kinds) == len(value):
                return SEQUENCES[origin](convert(each, item, path) for each, item in zip(kinds, value, strict=True))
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
        elif not has_default(field):
            if not is_optional(wanted):
                raise Invalid(f"{key} is missing")
            arguments[field.name] = None
    try:
        return kind(**arguments)
    except Exception as error:
        raise Invalid(f"{path}: {kind.__name__} has refused the values with {type(error).__name__}") from error


def convert_model(kind: Any, node: Any, path: str) -> Any:
    try:
        return validate_model(kind, node)
    except Exception as error:
        # Pydantic's own message shows the values.
        found = error.errors() if hasattr(error, "errors") else [{"loc": (), "type": type(error).__name__}]
        problems = [f"{'/'.join([path, *map(str, each['loc'])])} does not fit: {each['type']}" for each in found]
    raise Invalid("; ".join(problems))


def validate_model(kind: Any, node: Any) -> Any:
    """Offers a value as text if pydantic refuses it as JSON. A custom type does not show which one it takes."""
    try:
        return kind.model_validate(prepare_for_model(kind, node))
    except ValueError as error:
        node, problems = copy.deepcopy(node), error.errors() if hasattr(error, "errors") else []
        if not sum(mark_as_text(node, problem) for problem in problems):
            raise
    return kind.model_validate(prepare_for_model(kind, node))


def mark_as_text(node: Any, problem: dict[str, Any]) -> bool:
    # The location also names the options of unions, which are not keys.
    for name in problem["loc"]:
        if isinstance(node, dict) and name in node:
            if isinstance(leaf := node[name], Leaf) and leaf != to_json(leaf) == problem["input"]:
                node[name] = str(leaf)
                return True
            node = leaf
    return False


def prepare_for_model(kind: Any, node: Any) -> Any:
    """Reads each value as text or as JSON, and leaves all checks to pydantic."""
    if typing.get_origin(kind) is typing.Annotated:
        return prepare_for_model(typing.get_args(kind)[0], node)
    options = list_options(kind)
    if isinstance(node, Fraction):
        numeric = next((option for option in options if option in (float, Decimal)), float)
        return numeric(str(node))
    if isinstance(node, Leaf):
        if node.is_null and (type(None) in options or Any in options):
            return None
        # In a union without `str`, the first type decides. If pydantic refuses that, it gets the text.
        has_str = typing.get_origin(kind) is Union and str in typing.get_args(kind)
        if not has_str and not takes_text(options[0], node) and not (node.prefers_text and Any in options):
            with contextlib.suppress(ValueError, RecursionError):
                return prepare_for_model(kind, json.loads(node.source or "", parse_float=Fraction))
        return str(node)
    if isinstance(node, dict):
        entries = list_entries(node, find_child_type(options, "/")).items()
        return {name: prepare_for_model(find_child_type(options, name), child) for name, child in entries}
    if isinstance(node, list):
        return [prepare_for_model(find_child_type(options, index), child) for index, child in enumerate(node)]
    return node


def list_options(kind: Any) -> list[Any]:
    """Flattens unions, and removes what only wraps a type."""
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is Union:
        return [option for argument in arguments for option in list_options(argument)]
    if origin is typing.Annotated:
        return list_options(arguments[0])
    if getattr(kind, "__pydantic_root_model__", False):
        return list_options(kind.model_fields["root"].annotation)
    wrapped = getattr(kind, "__supertype__", None) or getattr(kind, "__value__", None)
    return list_options(wrapped) if wrapped else [kind]


def takes_text(kind: Any, text: str) -> bool:
    origin = typing.get_origin(kind)
    if origin is Literal:
        return text in typing.get_args(kind)
    if isinstance(kind, enum.EnumType):
        return any(option.value == text for option in typing.cast(Any, kind))
    is_text = isinstance(kind, type) and not origin and issubclass(kind, (str, bytes, pathlib.PurePath))
    return is_text or hasattr(kind, "get_secret_value")


def find_child_type(options: list[Any], name: str | int) -> Any:
    for kind in options:
        origin, arguments = typing.get_origin(kind), typing.get_args(kind)
        if isinstance(name, int):
            if origin in SEQUENCES and arguments:
                return arguments[name if name < len(arguments) and arguments[-1] is not ... else 0]
        elif origin in (dict, abc.Mapping) and arguments:
            return arguments[1]
        elif name in (kinds := find_named_types(kind)):
            return kinds[name]
    return Any


def find_named_types(kind: Any) -> dict[str, Any]:
    """Returns the type for each name and alias of a model, a dataclass or a `TypedDict`."""
    if not is_model(kind):
        with contextlib.suppress(Invalid):  # Pydantic can also resolve local names.
            if dataclasses.is_dataclass(kind) or hasattr(kind, "__total__"):
                return field_types(kind)
        return {}
    kinds = {name: field.annotation for name, field in kind.model_fields.items()}
    for field in kind.model_fields.values():
        alias = field.validation_alias or field.alias
        kinds.update({each: field.annotation for each in getattr(alias, "choices", [alias]) if isinstance(each, str)})
    return kinds
