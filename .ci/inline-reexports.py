#!/usr/bin/env python3
"""Rewrites the rustdoc JSON of `tenure-client`, so that cargo-semver-checks also checks `ClientTls`.

That tool reads one crate at a time, and never checks an item that is re-exported from another crate. This script copies
`tenure-dial` into the client's file, and points the re-exports at the copies.
"""

import argparse
import json
from pathlib import Path
from typing import Any

Json = Any

# The keys under which rustdoc stores the id of an item, or a list of ids.
ID_KEYS = {"id", "items", "impls", "implementations", "fields", "variants", "tuple", "parent"}
# What is added to each id of the copied crate. It is more than the number of ids in the client.
ID_OFFSET = 1_000_000


def load_crate(file: Path) -> Json:
    """Reads a crate without its blanket implementations, which fill most of the file and follow from the others."""
    crate = json.loads(file.read_bytes())
    index = crate["index"]
    blanket = {item["id"] for item in index.values() if get_details(item, "impl").get("blanket_impl")}
    crate["index"] = {key: item for key, item in index.items() if item["id"] not in blanket}
    for item in crate["index"].values():
        for kind, key in (("struct", "impls"), ("enum", "impls"), ("union", "impls"), ("trait", "implementations")):
            if details := get_details(item, kind):
                details[key] = [impl for impl in details[key] if impl not in blanket]
    return crate


def get_details(item: Json, kind: str) -> Json:
    """Returns the details of an item of this kind, and an empty dictionary for other items."""
    return item["inner"].get(kind, {})


def shift_ids(value: Json, is_id: bool = False) -> Json:
    """Returns a copy of the value with `ID_OFFSET` added to every id."""
    if isinstance(value, dict):
        return {key: shift_ids(inner, key in ID_KEYS) for key, inner in value.items()}
    if isinstance(value, list):
        return [shift_ids(inner, is_id) for inner in value]
    return value + ID_OFFSET if is_id and isinstance(value, int) else value


def inline_crate(crate: Json, other: Json) -> None:
    """Adds the items of the other crate to the crate."""
    index, paths = crate["index"], crate["paths"]
    for key, external in other["external_crates"].items():
        crate["external_crates"][str(int(key) + ID_OFFSET)] = external
    definitions = {}
    for table, copies in ((other["index"], index), (other["paths"], paths)):
        for key, entry in table.items():
            copy = copies[str(int(key) + ID_OFFSET)] = shift_ids(entry)
            if copy["crate_id"] != 0:
                copy["crate_id"] += ID_OFFSET
            elif copies is paths:
                definitions[copy["kind"], *copy["path"]] = int(key) + ID_OFFSET
    for item in index.values():
        reexport = get_details(item, "use")
        if reexport and (target := paths.get(str(reexport["id"]))):
            reexport["id"] = definitions.get((target["kind"], *target["path"]), reexport["id"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("source", type=Path, help="the directory with the JSON files of both crates")
    parser.add_argument("destination", type=Path, help="the file to write")
    arguments = parser.parse_args()
    client = load_crate(arguments.source / "tenure_client.json")
    inline_crate(client, load_crate(arguments.source / "tenure_dial.json"))
    arguments.destination.write_text(json.dumps(client))


if __name__ == "__main__":
    main()
