"""Builds the Debian package, which is an `ar` archive that holds two tar archives."""

import gzip
import hashlib
import textwrap
from pathlib import Path

from .content import Content, directories, tarred
from .release import Release

PLACES = {
    "completion/tenure.bash": "usr/share/bash-completion/completions/tenure",
    "completion/_tenure": "usr/share/zsh/vendor-completions/_tenure",
    "completion/tenure.fish": "usr/share/fish/vendor_completions.d/tenure.fish",
    "LICENSE": "usr/share/doc/tenure/copyright",
    "tenure.cdx.json": "usr/share/doc/tenure/tenure.cdx.json",
}
SETTINGS = "etc/tenure/tenure.toml"


def name(release: Release) -> str:
    """Returns the package's file name, following Debian's convention."""
    return f"tenure_{release.version}_{release.platform}.deb"


def _files(release: Release, program: Path, common: Content) -> Content:
    files = Content().add("usr/bin/tenure", program.read_bytes(), mode=0o755)
    files.add(SETTINGS, (release.root / "deploy/debian/tenure.toml").read_bytes())
    # Drop the comment before [Unit], which explains how to install the unit by hand.
    for name in ("tenure.service", "tenure-dns.service"):
        unit = (release.root / "deploy/systemd" / name).read_text().partition("[Unit]")
        service = f"{unit[1]}{unit[2]}".replace("/usr/local/bin/", "/usr/bin/")
        files.add(f"usr/lib/systemd/system/{name}", service.encode())
    for source, place in PLACES.items():
        files.add(place, common[source].content)
    for page, file in common.within("man").items():
        files.add(f"usr/share/man/{page}.gz", gzip.compress(file.content or b"", mtime=0))
    return files


def _control(release: Release, files: Content) -> Content:
    size = sum(-(-len(file.content or b"") // 1024) for file in files.values())
    fields = {
        "Package": "tenure",
        "Version": release.version,
        "Architecture": release.platform,
        "Maintainer": "The maintainers of Tenure",
        "Installed-Size": str(size),
        "Depends": "adduser",
        "Section": "database",
        "Priority": "optional",
        "Description": "strongly consistent store for the small data of a fleet",
    }
    about = textwrap.fill(f"{release.description}.", 78, initial_indent=" ", subsequent_indent=" ")
    control = "".join(f"{field}: {value}\n" for field, value in fields.items()) + about + "\n"
    sums = (f"{hashlib.md5(file.content or b'').hexdigest()}  {path}\n" for path, file in sorted(files.items()))
    told = Content().add("control", control.encode()).add("md5sums", "".join(sums).encode())
    told.add("conffiles", f"/{SETTINGS}\n".encode())
    for script in ("postinst", "prerm", "postrm"):
        told.add(script, (release.root / "deploy/debian" / script).read_bytes(), mode=0o755)
    return told


def _ar(members: dict[str, bytes], epoch: int) -> bytes:
    packed = b"!<arch>\n"
    for member, content in members.items():
        packed += f"{member:<16}{epoch:<12}{0:<6}{0:<6}{'100644':<8}{len(content):<10}`\n".encode()
        packed += content + b"\n" * (len(content) % 2)
    return packed


def package(release: Release, program: Path, common: Content) -> bytes:
    """Returns the contents of the .deb file."""
    files = _files(release, program, common)
    members = {
        "debian-binary": b"2.0\n",
        "control.tar.gz": tarred(_control(release, files), release.epoch, root="./"),
        "data.tar.gz": tarred(directories(files), release.epoch, root="./"),
    }
    return _ar(members, release.epoch)
