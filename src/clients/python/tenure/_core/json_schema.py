"""Exports the type of a configuration as a JSON Schema. It must not know how schemas are stored.

The schema has to accept what `config_schema` accepts, so the two change together.
"""

import dataclasses
import enum
import importlib
import pathlib
import typing
from collections import abc
from typing import Any, Literal

from .._errors import Invalid
from .._values import Json
from .config_schema import SEQUENCES, check_schema, field_types, has_default, is_model, is_optional

SCALARS = {str: "string", pathlib.Path: "string", bool: "boolean", int: "integer", float: "number", type(None): "null"}
BOOLEAN_WORDS = ["0", "1", "f", "t", "n", "y", "no", "yes", "off", "on", "false", "true"]
# Pydantic takes more than the standard's formats, such as a time without a zone. These refuse what is plainly none.
MOMENT = r"^(\d{4}-\d\d-\d\d([Tt _]\d\d:\d\d.*)?|[+-]?[\d.eE]+)$"
ADDRESS = r"^(\d{1,3}(\.\d{1,3}){3}|[\da-fA-F]*:[\da-fA-F:.]+(%.+)?)(/[\d.]+)?$"
FORMAT_PATTERNS = {
    "uri": r"^\s*[A-Za-z][A-Za-z\d+.-]*:",
    "multi-host-uri": r"^\s*[A-Za-z][A-Za-z\d+.-]*:",
    "uuid": r"^(urn:uuid:|\{)?[\da-fA-F]{8}(-?[\da-fA-F]{4}){3}-?[\da-fA-F]{12}\}?$",
    "date": MOMENT,
    "time": r"^(\d\d:\d\d.*|[\d.]+)$",
    "duration": r"^[+-]?[Pp\d]",
    "email": "@",
    "name-email": "@",
    "ip": ADDRESS,
}


def export_schema(kind: Any) -> Json:
    check_schema(kind)
    if is_model(kind):
        return describe_model(kind, "#")
    exporter = Exporter()
    root = exporter.describe_dataclass(kind) if dataclasses.is_dataclass(kind) else exporter.describe(kind)
    return {**root, "$defs": exporter.definitions} if exporter.definitions else root


class Exporter:
    def __init__(self) -> None:
        self.definitions: Json = {}
        self._references: dict[Any, str] = {}

    def describe(self, kind: Any) -> Json:
        origin, arguments = typing.get_origin(kind) or kind, typing.get_args(kind)
        if kind is Any or kind is object:
            return {}
        if hasattr(kind, "__supertype__"):
            return self.describe(kind.__supertype__)
        if origin is typing.Union:
            return {"anyOf": [self.describe(option) for option in arguments]}
        if origin in SCALARS:
            return {"type": SCALARS[origin]}
        if origin is Literal or isinstance(kind, enum.EnumType):
            values = [option.value if isinstance(option, enum.Enum) else option for option in arguments or kind]
            return {"enum": values, **({"type": "string"} if all(isinstance(each, str) for each in values) else {})}
        if is_model(kind) or dataclasses.is_dataclass(kind):
            return {"$ref": self._define(kind)}
        if origin in (dict, abc.Mapping):
            return {"type": "object", "additionalProperties": self.describe(arguments[1] if arguments else Any)}
        if origin is tuple and arguments and arguments[-1] is not ...:
            items = [self.describe(item) for item in arguments]
            return {"type": "array", "prefixItems": items, "minItems": len(items), "maxItems": len(items)}
        if origin in SEQUENCES:
            return {"type": "array", "items": self.describe(arguments[0] if arguments else Any)}
        raise Invalid(f"a field of type {kind} cannot be exported: use a simpler type, or a pydantic model")

    def describe_dataclass(self, kind: Any) -> Json:
        kinds, fields = field_types(kind), [field for field in dataclasses.fields(kind) if field.init]
        return {
            "type": "object",
            "properties": {field.name: self.describe(kinds[field.name]) for field in fields},
            "required": [each.name for each in fields if not has_default(each) and not is_optional(kinds[each.name])],
        }

    def _define(self, kind: Any) -> str:
        """Classes are described by reference, because one may contain itself."""
        if kind not in self._references:
            name = f"type{len(self._references)}"
            at = self._references[kind] = f"#/$defs/{name}"
            self.definitions[name] = describe_model(kind, at) if is_model(kind) else self.describe_dataclass(kind)
        return self._references[kind]


def describe_model(kind: Any, at: str) -> Json:
    """Loosens pydantic's own schema where it is stricter than pydantic's validation."""
    base: Any = importlib.import_module("pydantic.json_schema").GenerateJsonSchema

    class Generator(base):  # type: ignore[misc]
        def generate_inner(self, schema: Json) -> Json:
            described: Json = super().generate_inner(schema)
            name = described.pop("format", None)
            # `uuid4`, `date-time` and `ipvanyaddress` count as the format with which they begin.
            pattern = next((each for start, each in FORMAT_PATTERNS.items() if str(name).startswith(start)), None)
            if pattern:
                described.setdefault("pattern", pattern)
            # Pydantic takes a list with duplicates for a set.
            described.pop("uniqueItems", None)
            return described

        def bool_schema(self, schema: Json) -> Json:
            words = {spelling for word in BOOLEAN_WORDS for spelling in (word, word.title(), word.upper())}
            return {"type": "boolean"} if schema.get("strict") else {"enum": [True, False, 0, 1, *sorted(words)]}

        def model_schema(self, schema: Json) -> Json:
            described: Json = super().model_schema(schema)
            if has_other_names(schema["cls"]):
                described.pop("required", None)
                described.pop("additionalProperties", None)
            return described

    return dict(kind.model_json_schema(ref_template=at + "/$defs/{model}", schema_generator=Generator))


def has_other_names(model: Any) -> bool:
    """Whether a field can be given under a name that pydantic's schema does not list."""
    by_name = model.model_config.get("populate_by_name") or model.model_config.get("validate_by_name")
    aliases = [field.validation_alias for field in model.model_fields.values() if field.validation_alias]
    return any(by_name or not isinstance(alias, str) for alias in aliases)
