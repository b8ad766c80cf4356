"""Turns output into the lines of a recording, without what differs from run to run, and compares such lines."""

import difflib
import json
import re
from collections.abc import Iterator

TEXT_MASKS = [
    (re.compile(pattern), replacement)
    for pattern, replacement in [
        (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z", "<time>"),
        (r"127\.0\.0\.1:\d{4,5}\b", "<address>"),
        (r"\btnr_[\w-]+", "<token>"),
        # Ids that a program has chosen, such as 00000000000000a1, stay.
        (r"\b(?!0{10})[0-9a-f]{16}\b", "<id>"),
        (r"(?<=/)[0-9a-f]{10,15}\b", "<id>"),
    ]
]
# Only the type of these JSON fields is recorded.
VARYING_FIELDS = {
    *("request_id", "cluster_id", "member_id", "next"),
    *("remaining_ms", "waited_ms", "retry_after_ms", "reset_ms"),
}


def mask_text(text: str) -> str:
    for pattern, replacement in TEXT_MASKS:
        text = pattern.sub(replacement, text)
    return text


def mask_json(value: object, types_only: bool) -> object:
    if isinstance(value, dict):
        return {name: mask_json(item, types_only or name in VARYING_FIELDS) for name, item in value.items()}
    if isinstance(value, list):
        return [mask_json(item, types_only) for item in value]
    if isinstance(value, str):
        return "<string>" if types_only else mask_text(value)
    if types_only and value is not None:
        return "<boolean>" if isinstance(value, bool) else "<number>"
    return value


def escape_line(line: str) -> str:
    """Makes control characters and a trailing space visible, so that no editor changes them."""
    return re.sub(r"[\x00-\x1f\x7f]| $", lambda match: f"\\x{ord(match[0]):02x}", line)


def describe_text(text: str) -> list[str]:
    *lines, rest = mask_text(text).split("\n")
    described = [f"| {escape_line(line)}".rstrip(" ") for line in lines]
    return described + ([f"| {escape_line(rest)}", "no newline"] if rest else [])


def describe_documents(text: str, types_only: bool = False) -> list[str]:
    """Describes output whose lines may be JSON documents, to which a later release may add fields."""
    lines = []
    while text:
        try:
            value, end = json.JSONDecoder().raw_decode(text)
        except ValueError:
            value, end = None, 0
        if isinstance(value, (dict, list)):
            kind = "json-indented" if "\n" in text[:end] else "json"
            lines.append(
                f"{kind} {json.dumps(mask_json(value, types_only), ensure_ascii=False, separators=(',', ':'))}"
            )
            text = text[end:].removeprefix("\n")
        else:
            line, newline, text = text.partition("\n")
            lines += describe_text(line + newline)
    return lines


def compare_json(old: object, new: object, path: str) -> Iterator[str]:
    """Yields the fields that are changed or gone. New fields and the order of fields do not count."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            if name in new:
                yield from compare_json(value, new[name], f"{path}.{name}")
            else:
                yield f"- {path}.{name} = {json.dumps(value)}"
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, value in enumerate(old):
            yield from compare_json(value, new[index], f"{path}[{index}]")
    elif type(old) is not type(new) or old != new:
        yield f"- {path} = {json.dumps(old)}"
        yield f"+ {path} = {json.dumps(new)}"


def compare_line(old: str, new: str, number: int) -> list[str]:
    if old == new:
        return []
    old_kind, _, old_text = old.partition(" ")
    new_kind, _, new_text = new.partition(" ")
    if old_kind == new_kind and old_kind.startswith("json"):
        return list(compare_json(json.loads(old_text), json.loads(new_text), f"{number}: json"))
    return [f"- {number}: {old}", f"+ {number}: {new}"]


def compare_lines(old: list[str], new: list[str]) -> tuple[str, ...]:
    """Returns the changes, with line numbers. Together with `old` they determine `new`, apart from new JSON fields."""
    if len(old) == len(new):
        return tuple(change for index, line in enumerate(old) for change in compare_line(line, new[index], index + 1))
    new = [next((known for known in old if not compare_line(known, line, 0)), line) for line in new]
    changes = []
    for tag, old_start, old_end, start, end in difflib.SequenceMatcher(None, old, new, autojunk=False).get_opcodes():
        if tag != "equal":
            changes += [f"- {index + 1}: {old[index]}" for index in range(old_start, old_end)]
            changes += [f"+ {index + 1}: {new[index]}" for index in range(start, end)]
    return tuple(changes)
