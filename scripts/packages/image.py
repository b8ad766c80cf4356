"""Builds the container image as an OCI layout in a tar archive, for `docker load`, `podman load` and `skopeo`."""

import gzip
import hashlib
import json
from pathlib import Path
from typing import Any

from .content import Content, directories, tarred
from .release import Release

# The conventional `nonroot` user id, which distroless images also use.
USER = 65532
DATA = "/var/lib/tenure"


def _root(program: Path, common: Content) -> Content:
    files = Content().add("usr/local/bin/tenure", program.read_bytes(), mode=0o755)
    files.add("etc/passwd", f"root:x:0:0:root:/:/sbin/nologin\ntenure:x:{USER}:{USER}::{DATA}:/sbin/nologin\n".encode())
    files.add("etc/group", f"root:x:0:\ntenure:x:{USER}:\n".encode())
    files.add("usr/share/doc/tenure/LICENSE", common["LICENSE"].content)
    files.add("usr/share/doc/tenure/tenure.cdx.json", common["tenure.cdx.json"].content)
    files.add("tmp", None, mode=0o1777)
    return directories(files).add(DATA[1:], None, mode=0o700, owner=USER)


def archive(release: Release, program: Path, common: Content) -> bytes:
    """Returns the image as a tar archive."""
    layer = tarred(_root(program, common), release.epoch, packed=False)
    about = {
        "org.opencontainers.image.title": "tenure",
        "org.opencontainers.image.description": release.description,
        "org.opencontainers.image.version": release.version,
        "org.opencontainers.image.licenses": release.licence,
        "org.opencontainers.image.created": release.time,
    }
    settings = {
        "created": release.time,
        "architecture": release.platform,
        "os": "linux",
        "config": {
            "User": f"{USER}:{USER}",
            "Env": [
                "PATH=/usr/local/bin",
                f"TENURE_DATA_DIR={DATA}",
                "TENURE_LISTEN_CLIENT=0.0.0.0:2379",
                "TENURE_LISTEN_PEER=0.0.0.0:2380",
            ],
            "Entrypoint": ["/usr/local/bin/tenure"],
            "Cmd": ["serve"],
            "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
            "Volumes": {DATA: {}},
            "Labels": about,
        },
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
        "history": [{"created": release.time, "created_by": "scripts/package.py"}],
    }

    layout = Content().add("oci-layout", b'{"imageLayoutVersion":"1.0.0"}')

    def blob(media_type: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        layout.add(f"blobs/sha256/{digest}", content)
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}

    manifest_type = "application/vnd.oci.image.manifest.v1+json"
    manifest = {
        "schemaVersion": 2,
        "mediaType": manifest_type,
        "config": blob("application/vnd.oci.image.config.v1+json", json.dumps(settings).encode()),
        "layers": [blob("application/vnd.oci.image.layer.v1.tar+gzip", gzip.compress(layer, mtime=0))],
        "annotations": about,
    }
    named = {
        "org.opencontainers.image.ref.name": release.version,
        "io.containerd.image.name": f"docker.io/library/tenure:{release.version}",
    }
    index = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": [blob(manifest_type, json.dumps(manifest).encode()) | {"annotations": named}],
    }
    layout.add("index.json", json.dumps(index).encode())
    return tarred(directories(layout), release.epoch, packed=False)
