"""The names, version and timestamp of the release that is being packaged."""

import json
import os
import platform
import subprocess
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

PLATFORMS = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Release:
    """One version for one architecture."""

    root: Path
    target: Path
    version: str
    description: str
    licence: str
    architecture: str
    epoch: int
    metadata: dict[str, Any]

    @classmethod
    def of(cls, root: Path) -> Release:
        """Reads the release's details from the checkout at `root`."""
        architecture = platform.machine()
        command = ["cargo", "metadata", "--locked", "--format-version=1"]
        command.append(f"--filter-platform={architecture}-unknown-linux-musl")
        metadata = json.loads(subprocess.check_output(command, cwd=root))
        package = next(package for package in metadata["packages"] if package["id"] == metadata["resolve"]["root"])
        epoch = os.environ.get("SOURCE_DATE_EPOCH")
        if not epoch:
            epoch = subprocess.check_output(["git", "log", "-1", "--format=%ct"], cwd=root, text=True)
        return cls(
            root=root,
            target=Path(metadata["target_directory"]),
            version=package["version"],
            description=package["description"],
            licence=package["license"],
            architecture=architecture,
            epoch=int(epoch),
            metadata=metadata,
        )

    @property
    def time(self) -> str:
        """The timestamp of all packaged files, in RFC 3339 format."""
        return datetime.fromtimestamp(self.epoch, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

    @property
    def platform(self) -> str:
        """The architecture's name in Debian packages and container images."""
        return PLATFORMS.get(self.architecture, self.architecture)

    @property
    def triple(self) -> str:
        """The Rust target triple."""
        return f"{self.architecture}-unknown-linux-musl"

    @property
    def name(self) -> str:
        """The base name of the release's files."""
        return f"tenure-{self.version}-{self.architecture}-linux"
