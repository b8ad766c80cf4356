"""Builds the software bill of materials in CycloneDX format. It lists every crate in the binary."""

import json
import tomllib
import uuid
from typing import Any

from .release import Release


def _linked(release: Release) -> dict[str, list[str]]:
    """Maps each crate that the root package needs to its dependencies, without build and dev dependencies."""
    nodes = {node["id"]: node for node in release.metadata["resolve"]["nodes"]}
    found: dict[str, list[str]] = {}
    open_ids = [release.metadata["resolve"]["root"]]
    while open_ids:
        crate = open_ids.pop()
        if crate in found:
            continue
        deps = nodes[crate]["deps"]
        found[crate] = [dep["pkg"] for dep in deps if any(kind["kind"] is None for kind in dep["dep_kinds"])]
        open_ids.extend(found[crate])
    return found


def bill(release: Release) -> bytes:
    """Returns the bill of materials as JSON."""
    linked = _linked(release)
    packages = {package["id"]: package for package in release.metadata["packages"]}
    locked = tomllib.loads((release.root / "Cargo.lock").read_text())["package"]
    checksums = {(package["name"], package["version"]): package.get("checksum") for package in locked}

    def reference(crate: str) -> str:
        return f"pkg:cargo/{packages[crate]['name']}@{packages[crate]['version'].replace('+', '%2B')}"

    def component(crate: str) -> dict[str, Any]:
        package = packages[crate]
        told: dict[str, Any] = {"type": "library", "bom-ref": reference(crate), "name": package["name"]}
        told["version"] = package["version"]
        # Our own crates are not in a registry, so they have no package URL.
        if package["source"]:
            told["purl"] = reference(crate)
        if checksum := checksums.get((package["name"], package["version"])):
            told["hashes"] = [{"alg": "SHA-256", "content": checksum}]
        if package["license"]:
            told["licenses"] = [{"expression": package["license"].replace("/", " OR ")}]
        return told

    root = release.metadata["resolve"]["root"]
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": f"urn:uuid:{uuid.uuid5(uuid.NAMESPACE_URL, f'{release.name}#{release.epoch}')}",
        "version": 1,
        "metadata": {
            "timestamp": release.time,
            "component": component(root) | {"type": "application"},
        },
        "components": sorted((component(crate) for crate in linked if crate != root), key=lambda c: c["bom-ref"]),
        "dependencies": [
            {"ref": reference(crate), "dependsOn": sorted({reference(dep) for dep in deps})}
            for crate, deps in sorted(linked.items(), key=lambda item: reference(item[0]))
        ],
    }
    return json.dumps(document, indent=2).encode() + b"\n"
