"""Builds the static binary."""

import hashlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from . import training
from .release import Release


class Missing(Exception):
    """A tool that the build needs is not installed."""


def find_sysroot() -> Path:
    """Returns the directory of the Rust toolchain."""
    return Path(subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip())


def find_profdata_tool() -> Path:
    """Returns the toolchain's `llvm-profdata`, and installs it if it is missing."""
    pattern = "lib/rustlib/*/bin/llvm-profdata"
    if not any(find_sysroot().glob(pattern)):
        if not shutil.which("rustup"):
            raise Missing("Rust's component llvm-tools is missing, and there is no rustup to add it")
        subprocess.run(["rustup", "component", "add", "llvm-tools"], check=True)
    return next(find_sysroot().glob(pattern))


def record_profile(release: Release, profile: str, output: Path) -> None:
    """Builds an instrumented binary, runs the training workload on it, and writes the profile to `output`."""
    tool = find_profdata_tool()
    program = build(release, profile, "-Cprofile-generate")
    with tempfile.TemporaryDirectory() as counters:
        training.run(release.root, program, Path(counters))
        subprocess.run([tool, "merge", "--sparse", "-o", output, counters], check=True)


def build_with_profile(release: Release, profile: str, recorded: Path) -> Path:
    """Like `build`, optimised with a recorded profile."""
    # Cargo rebuilds when a flag changes, so the file is named after its content.
    content = recorded.read_bytes()
    copy = release.target / f"{hashlib.sha256(content).hexdigest()}.profdata"
    if not copy.exists():
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(content)
    return build(release, profile, f"-Cprofile-use={copy}")


def build(release: Release, profile: str, compiler_flag: str | None = None) -> Path:
    """Builds the stripped binary and returns its path."""
    if not (find_sysroot() / "lib/rustlib" / release.triple).is_dir():
        if not shutil.which("rustup"):
            raise Missing(f"Rust's target {release.triple} is missing, and there is no rustup to add it")
        subprocess.run(["rustup", "target", "add", release.triple], check=True, cwd=release.root)
    if not shutil.which("musl-gcc"):
        raise Missing("musl-gcc is missing: `apt-get install musl-tools`, or your system's package of musl")
    command = ["cargo", "build", "--locked", "--package=tenure", f"--profile={profile}", f"--target={release.triple}"]
    settings = f"CARGO_PROFILE_{profile.upper().replace('-', '_')}"
    variables = {f"{settings}_STRIP": "symbols", f"{settings}_DEBUG": "false"}
    encoded = os.environ.get("CARGO_ENCODED_RUSTFLAGS")
    flags = [encoded] if encoded else os.environ.get("RUSTFLAGS", "").split()
    # Even when it is empty, this replaces the flag in `.cargo/config.toml`, which only the simulation needs.
    variables["CARGO_ENCODED_RUSTFLAGS"] = "\x1f".join([*flags, compiler_flag] if compiler_flag else flags)
    subprocess.run(command, check=True, cwd=release.root, env=os.environ | variables)
    folder = "debug" if profile == "dev" else profile
    return release.target / release.triple / folder / "tenure"
