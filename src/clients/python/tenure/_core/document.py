"""Arranges stored keys as a tree. The manual defines how, and `tests/document.json` has the cases.

This module must not know the program's type.
"""

import contextlib
import json
import re
from typing import Any

# Deeper keys keep their remaining slashes, so that no key can overflow the stack.
DEPTH_MAX = 32
STRING_HINT = "text/plain; type=string"
YAML_WORDS = {"": "null", "True": "true", "TRUE": "true", "False": "false", "FALSE": "false"}
DECIMAL = re.compile(r"(?:\+|(-))?(?=\.?\d)(0|[1-9]\d*)?(\.\d*)?([eE][+-]?\d+)?", re.ASCII)


class Leaf(str):
    """The value of a key as text. `source` is the same value as JSON, if it is any."""

    source: str | None = None
    # Whether a field that takes both gets the text.
    prefers_text = False
    # Whether it is a file's null. The text `null` is still text for an optional string.
    is_null = False


class Folder(dict[str, Any]):
    """The keys below a name. `flat` has all of them by the rest of their keys, with the slashes."""

    def __init__(self) -> None:
        super().__init__()
        self.flat: dict[str, Leaf] = {}


def read_leaf(text: str, content_type: str) -> Leaf:
    name = re.split("[/+]", content_type.split(";")[0].strip().lower())[-1].removeprefix("x-")
    source, prefers_text = text, content_type == STRING_HINT or text.strip() in ("NaN", "Infinity", "-Infinity")
    if name in ("yaml", "yml"):
        source, prefers_text = spell_as_json(text)
    if name == "json" and text.lstrip().startswith('"'):
        prefers_text = True
        with contextlib.suppress(ValueError):
            text = json.loads(text)
    leaf = Leaf(text)
    leaf.source, leaf.prefers_text = source, prefers_text
    leaf.is_null = source == "null" and (text == "" or name == "json")
    return leaf


def spell_as_json(word: str) -> tuple[str, bool]:
    """Also returns whether the word is text unless a number is asked for, as `0755` and `1_000` are."""
    if word in YAML_WORDS:
        return YAML_WORDS[word], False
    if decimal := DECIMAL.fullmatch(word):
        sign, whole, fraction, exponent = decimal.groups("")
        return sign + (whole or "0") + (".0" if fraction == "." else fraction) + exponent, False
    if re.fullmatch(r"[+-]?\d[\w.]*", word, re.ASCII):
        plain = word.replace("_", "")
        for base in (0, 8, 10):
            with contextlib.suppress(ValueError):
                return str(int(plain, base)), not (plain == word and word.startswith(("0x", "0o")))
        with contextlib.suppress(ValueError):
            return repr(float(plain)), True
    return word, False


def build_tree(values: dict[str, str], types: dict[str, str]) -> Folder | Leaf:
    """If a key is also a folder, the folder counts. The prefix itself may be a key with the whole configuration."""
    root = Folder()
    for key, text in values.items():
        node, leaf, parts = root, read_leaf(text, types.get(key, "")), key.split("/", DEPTH_MAX - 1)
        named, start = [at for at, part in enumerate(parts) if part], 0
        for at in named:
            node.flat["/".join(parts[start:])], start = leaf, at + 1
            if not isinstance(node.get(parts[at]), Folder):
                node[parts[at]] = leaf if at == named[-1] else Folder()
            node = node[parts[at]]
    return root if root or "" not in values else read_leaf(values[""], types.get("", ""))
