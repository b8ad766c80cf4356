#!/usr/bin/env python3
"""Rewrites the rustdoc JSON of our libraries, so that cargo-semver-checks sees what a program can use.

That tool reads one crate at a time. It reports an item as removed when it has moved to another crate and is re-exported
from there, and it never checks such an item again. This script copies the other crates into each file, and points the
re-exports at the copies.
"""

import argparse
import gc
import json
from pathlib import Path
from typing import Any

Json = Any

# The keys under which rustdoc stores the id of an item, or a list of ids.
ID_KEYS = {"id", "items", "impls", "implementations", "fields", "variants", "tuple", "parent"}
# More than the number of ids in any crate.
IDS_PER_CRATE = 1_000_000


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


def shift_ids(value: Json, offset: int, is_id: bool = False) -> Json:
    """Returns a copy of the value with the offset added to every id."""
    if isinstance(value, dict):
        return {key: shift_ids(inner, offset, key in ID_KEYS) for key, inner in value.items()}
    if isinstance(value, list):
        return [shift_ids(inner, offset, is_id) for inner in value]
    return value + offset if is_id and isinstance(value, int) else value


def inline_crates(name: str, crates: dict[str, Json]) -> Json:
    """Returns the crate with the items of those other crates that it refers to."""
    crate = crates[name]
    index, paths = dict(crate["index"]), dict(crate["paths"])
    external_crates = dict(crate["external_crates"])
    used = {external["name"] for external in external_crates.values()}
    definitions = {}
    for number, other in enumerate((crates[other] for other in sorted(crates) if other in used), 1):
        offset = number * IDS_PER_CRATE
        for key, external in other["external_crates"].items():
            external_crates[str(int(key) + offset)] = external
        for table, copies in ((other["index"], index), (other["paths"], paths)):
            for key, entry in table.items():
                copy = copies[str(int(key) + offset)] = shift_ids(entry, offset)
                if copy["crate_id"] != 0:
                    copy["crate_id"] += offset
                elif copies is paths:
                    definitions[copy["kind"], *copy["path"]] = int(key) + offset
    for key, item in index.items():
        reexport = get_details(item, "use")
        if reexport and (target := paths.get(str(reexport["id"]))):
            copy = definitions.get((target["kind"], *target["path"]), reexport["id"])
            index[key] = item | {"inner": {"use": reexport | {"id": copy}}}
    return crate | {"index": index, "paths": paths, "external_crates": external_crates}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("source", type=Path, help="a directory with one JSON file for each crate")
    parser.add_argument("destination", type=Path, help="the directory to create")
    parser.add_argument(
        "--unhide",
        action="store_true",
        help="remove #[doc(hidden)]: the old name of an item is hidden, but programs that use it still compile",
    )
    arguments = parser.parse_args()
    # JSON has no cycles, and looking for them among millions of objects is slow.
    gc.disable()
    crates = {file.stem: load_crate(file) for file in arguments.source.glob("*.json")}
    if arguments.unhide:
        for crate in crates.values():
            for item in crate["index"].values():
                item["attrs"] = [attribute for attribute in item["attrs"] if attribute != {"other": "#[doc(hidden)]"}]
    arguments.destination.mkdir()
    for name in crates:
        (arguments.destination / f"{name}.json").write_text(json.dumps(inline_crates(name, crates)))


if __name__ == "__main__":
    main()
