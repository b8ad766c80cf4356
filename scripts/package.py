#!/usr/bin/env python3
"""Builds the release packages: an archive with a static binary, a Debian package and a container image.

It builds the binary for this machine's architecture, and writes the packages that you name (all three by default) and
a software bill of materials. The build is reproducible: timestamps come from the commit, or from SOURCE_DATE_EPOCH.

Published packages are built with --pgo, which compiles everything twice. Its training run differs each time, so it
also writes the recorded profile. To repeat a build, give that file to --pgo-data.

Needs Rust's musl target, which it adds with rustup, and musl-gcc (Debian: musl-tools).
"""

import argparse
import hashlib
import subprocess
import sys
import tempfile
from pathlib import Path

from packages import binary, debian, image, materials
from packages.content import Content, directories, gathered, tarred
from packages.release import Release

SHELLS = {"bash": "tenure.bash", "zsh": "_tenure", "fish": "tenure.fish"}


def texts(release: Release, program: Path) -> Content:
    """Returns the man pages and shell completions that the program generates, and the licence."""
    with tempfile.TemporaryDirectory() as made:
        subprocess.run([program, "man", made], check=True, stdout=subprocess.DEVNULL)
        pages = gathered(Path(made), "man/man1")
    completion = Content()
    for shell, name in SHELLS.items():
        completion.add(f"completion/{name}", subprocess.check_output([program, "completion", shell]))
    licence = (release.root / "LICENSE").read_bytes()
    return pages.with_all(completion).add("LICENSE", licence)


def archive(release: Release, program: Path, common: Content) -> bytes:
    """Returns the .tar.gz archive, which can be unpacked and run in any directory."""
    content = Content().with_all(common).add("tenure", program.read_bytes(), mode=0o755)
    for name, source in {
        "README.md": "README.md",
        "CHANGELOG.md": "CHANGELOG.md",
        "tenure.service": "deploy/systemd/tenure.service",
        "tenure-dns.service": "deploy/systemd/tenure-dns.service",
    }.items():
        content.add(name, (release.root / source).read_bytes())
    for page in sorted(path for path in (release.root / "docs").rglob("*") if path.is_file()):
        content.add(page.relative_to(release.root).as_posix(), page.read_bytes())
    return tarred(directories(content.under(release.name)), release.epoch)


def main() -> int:
    """Builds the binary, then writes each package and its checksum."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--out", type=Path, metavar="DIR", help="the output directory (default: target/packages)")
    parser.add_argument("--profile", default="dist", metavar="NAME", help="the Cargo profile (default: dist)")
    guided = parser.add_mutually_exclusive_group()
    guided.add_argument("--pgo", action="store_true", help="record a profile on a local cluster, and optimise with it")
    guided.add_argument("--pgo-data", type=Path, metavar="FILE", help="optimise with a profile that --pgo has written")
    parser.add_argument("packages", nargs="*", metavar="tar|deb|oci")
    asked = parser.parse_args()
    wanted = asked.packages or ["tar", "deb", "oci"]
    if unknown := set(wanted) - {"tar", "deb", "oci"}:
        parser.error(f"{', '.join(sorted(unknown))}: there are tar, deb and oci")
    if asked.pgo_data and not asked.pgo_data.is_file():
        parser.error(f"--pgo-data: {asked.pgo_data} is not a file")

    release = Release.of(Path(__file__).resolve().parent.parent)
    out = asked.out or release.target / "packages"
    out.mkdir(parents=True, exist_ok=True)
    pgo_data = asked.pgo_data
    if asked.pgo:
        pgo_data = out / f"{release.name}.profdata"
        binary.record_profile(release, asked.profile, pgo_data)
        print(pgo_data)
    if pgo_data:
        program = binary.build_with_profile(release, asked.profile, pgo_data)
    else:
        program = binary.build(release, asked.profile)
    bill = materials.bill(release)
    common = texts(release, program).add("tenure.cdx.json", bill)

    made = {f"{release.name}.cdx.json": bill}
    if "tar" in wanted:
        made[f"{release.name}.tar.gz"] = archive(release, program, common)
    if "deb" in wanted:
        made[debian.name(release)] = debian.package(release, program, common)
    if "oci" in wanted:
        made[f"{release.name}.oci.tar"] = image.archive(release, program, common)

    for name, content in made.items():
        (out / name).write_bytes(content)
        digest = hashlib.sha256(content).hexdigest()
        (out / f"{name}.sha256").write_text(f"{digest}  {name}\n")
        print(out / name)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (binary.Missing, OSError, subprocess.CalledProcessError) as failed:
        sys.exit(f"package: {failed}")
