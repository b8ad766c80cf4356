#!/usr/bin/env python3
"""Builds the programs in the manual, runs them against a node, and checks what they did to the store.

    tests/system/with-node.sh tests/system/programs.py [LANGUAGE...]
    tests/system/programs.py --build [LANGUAGE...]

The code comes from docs/programs.md and docs/etcd-clients.md. Everything is installed below target/ci/programs, and a
language is built again only when its code or its dependencies have changed. The programs for Tenure's own clients are
their examples `tour`. Cargo must have built the Rust one beside TENURE_BIN; scripts/clients builds the others,
and runs the service for the Go client.

Exits with 77 if a language is not installed and the others pass.
"""

import argparse
import contextlib
import hashlib
import http.client
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

SCRIPT = Path(__file__).resolve()
ROOT = SCRIPT.parents[2]
PAGE = ROOT / "docs/programs.md"
ETCD_PAGE = ROOT / "docs/etcd-clients.md"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
TOOLS = TARGET / "ci"
TENURE = Path(os.environ.get("TENURE_BIN", TARGET / "debug/tenure")).resolve()

PYTHON_PINS = ROOT / "tests/interop/etcd/python3.txt"
POM = ROOT / "tests/interop/etcd/java/pom.xml"
NODE_FILES = [ROOT / "tests/interop/programs/typescript" / name for name in ("package.json", "package-lock.json")]
GO_FILES = [ROOT / "tests/interop/programs/go" / name for name in ("go.mod", "go.sum")]

# What every program on the page does.
LOCK = "locks/deploy"
ELECTION = "elections/scheduler"
CANDIDATE = "node-1:9000"
INSTANCE = "web/1"
ADDRESS = "http://10.0.0.7:8080"
OUTPUT = ["held the lock", "led the election", "saw app/version change", "registered web/1"]

# How many seconds a step may take before the program counts as stuck.
PATIENCE = 60
SKIPPED = 77

Json = dict[str, Any]


class CheckError(Exception):
    """A program does not build, or does not do what the page says."""


def check(condition: object, problem: str) -> None:
    if not condition:
        raise CheckError(problem)


def run(directory: Path, *command: str | Path) -> str:
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    check(done.returncode == 0, f"{' '.join(map(str, command))} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def build_etcd3gw(home: Path) -> None:
    run(home, sys.executable, "-m", "venv", "venv")
    run(home, home / "venv/bin/pip", "install", "--constraint", PYTHON_PINS, "etcd3gw")
    # `.ci/run programs` installs these two.
    ruff, mypy = TOOLS / "ruff/bin/ruff", TOOLS / "mypy/bin/mypy"
    if not (ruff.exists() and mypy.exists()):
        print("SKIPPED the Python program's lints: ruff or mypy is not installed")
        return
    run(home, ruff, "format", "--diff", "--line-length", "120", "tour.py")
    run(home, ruff, "check", "--line-length", "120", "tour.py")
    run(home, mypy, "--strict", "--python-executable", "venv/bin/python", "tour.py")


def build_etcd3(home: Path) -> None:
    run(home, "npm", "ci", "--no-audit", "--no-fund")
    options = ["--strict", "--noUnusedLocals", "--skipLibCheck", "--module", "nodenext", "--target", "es2022"]
    run(home, home / "node_modules/.bin/tsc", *options, "tour.ts")


def build_go(home: Path) -> None:
    difference = run(home, "gofmt", "-d", ".")
    check(not difference, difference)
    # The same flags as in generators.sh, so that both share the compiled standard library.
    flags = ["-buildvcs=false", "-gcflags=all=-N -l -dwarf=false"]
    run(home, "go", "build", *flags, "-o", "program", ".")
    run(home, "go", "vet", *flags, ".")


def build_java(home: Path) -> None:
    shutil.rmtree(home / "lib", ignore_errors=True)
    copy_jars = ["dependency:copy-dependencies", f"-Dmade={home}", f"-DoutputDirectory={home / 'lib'}"]
    run(home, "mvn", "--quiet", "--batch-mode", "--file", POM, *copy_jars)
    # The jars refer to others that are not needed, which `path` and `classfile` would warn about.
    run(home, "javac", "-Xlint:all,-path,-classfile", "-Werror", "-cp", "lib/*", *home.glob("*.java"))


@dataclass(frozen=True)
class Language:
    # The word after the backticks that open its code block.
    block: str
    source: str
    # The program without which the language is skipped.
    tool: str | None
    # Other files that the build depends on. They are copied next to the source.
    inputs: list[Path]
    build: Callable[[Path], None]
    # It is empty for a service, which bad-days.py runs.
    command: list[str]
    page: Path = PAGE


def describe_example(name: str, block: str, source: str, tool: str | None, command: list[str]) -> Language:
    """Describes a program that is an example of one of Tenure's clients, without the example's opening comment."""
    example = ROOT / "src/clients" / name / "examples" / source

    def compare(home: Path) -> None:
        code = example.read_text().split("\n\n", 1)[1]
        check((home / source).read_text() == code, f"the page's program differs from {example}")

    return Language(block, source, tool, [example], compare, command)


PYTHON_TOUR = [str(TOOLS / "clients/python/installed/bin/python"), "tour.py"]
TYPESCRIPT_TOUR = ["node", str(TOOLS / "clients/typescript/installed/examples/tour.js")]
JAVA_TOUR = ["java", "-XX:TieredStopAtLevel=1", "-cp", ".:lib/*", "Tour"]

LANGUAGES = {
    "rust": describe_example("rust", "rust", "tour.rs", None, [str(TENURE.parent / "examples/tour")]),
    "python": describe_example("python", "python", "tour.py", None, PYTHON_TOUR),
    "typescript": describe_example("typescript", "ts", "tour.ts", "npm", TYPESCRIPT_TOUR),
    "etcd3gw": Language(
        "python", "tour.py", None, [PYTHON_PINS], build_etcd3gw, ["venv/bin/python", "tour.py"], ETCD_PAGE
    ),
    "etcd3": Language("ts", "tour.ts", "npm", NODE_FILES, build_etcd3, ["node", "tour.js"], ETCD_PAGE),
    "go": Language("go", "tour.go", "go", GO_FILES, build_go, ["./program"], ETCD_PAGE),
    "java": Language("java", "Tour.java", "mvn", [POM], build_java, JAVA_TOUR, ETCD_PAGE),
    "java-service": Language("java", "Service.java", "mvn", [POM], build_java, []),
}


def build(name: str, home: Path) -> None:
    language = LANGUAGES[name]
    blocks = re.findall(rf"^```{language.block}\n(.*?)^```$", language.page.read_text(), re.MULTILINE | re.DOTALL)
    check(len(blocks) == 1, f"the page has {len(blocks)} `{language.block}` blocks, not one")
    inputs = b"".join(path.read_bytes() for path in [SCRIPT, *language.inputs])
    checksum = hashlib.sha256(inputs + blocks[0].encode()).hexdigest()
    stamp = home / "built"
    if stamp.exists() and stamp.read_text() == checksum:
        return
    start = time.monotonic()
    home.mkdir(parents=True, exist_ok=True)
    stamp.unlink(missing_ok=True)
    for path in language.inputs:
        shutil.copy(path, home)
    (home / language.source).write_text(blocks[0])
    language.build(home)
    stamp.write_text(checksum)
    print(f"{name}: built in {time.monotonic() - start:.0f} s")


class Node:
    def __init__(self, url: str) -> None:
        self.endpoint = url.removeprefix("http://")

    def call(self, method: str, path: str, body: str | None = None) -> Json:
        with contextlib.closing(http.client.HTTPConnection(self.endpoint, timeout=PATIENCE)) as connection:
            connection.request(method, f"/v1/{path}", body)
            response = connection.getresponse()
            text = response.read().decode()
        check(response.status < 300, f"{method} /v1/{path}: {response.status} {text}")
        answer: Json = json.loads(text)
        return answer

    def list_changes(self, prefix: str, after: int) -> list[Json]:
        """Returns the changes below a prefix since a revision, oldest first."""
        items = self.call("GET", f"log?prefix={prefix}&limit=1000")["items"]
        return [item for item in reversed(items) if item["revision"] > after]


def hand_over(node: Node, claim: str, program: subprocess.Popen[str]) -> int:
    """Waits until the program queues behind our claim, releases it, and returns the revision of the release."""
    deadline = time.monotonic() + PATIENCE
    while True:
        state = node.call("GET", claim)
        if state.get("waiters") or state.get("candidates"):
            return int(node.call("DELETE", f"{claim}/claims/runner")["revision"])
        check(program.poll() is None and time.monotonic() < deadline, f"it did not wait for {claim}")
        time.sleep(0.02)


def find_put_and_delete(node: Node, prefix: str, after: int) -> tuple[Json, Json]:
    """Returns the creation and the removal of the one key that the program had below a prefix."""
    changes = node.list_changes(prefix, after)
    puts = [change for change in changes if change["type"] == "put"]
    check(len(puts) == 1, f"expected one write below {prefix}: {changes}")
    deletes = [change for change in changes if change["type"] == "delete" and change["key"] == puts[0]["key"]]
    check(deletes, f"it left {puts[0]['key']} behind")
    return puts[0], deletes[0]


def check_registration(node: Node, after: int) -> None:
    put, delete = find_put_and_delete(node, "services/", after)
    check(delete["reason"] == "lease_revoked", f"the registration did not end with its lease: {delete}")
    # The program has ended, so write its value again to check how `discover` shows it.
    node.call("PUT", f"kv/{put['key']}", put["value"])
    shown = run(ROOT, TENURE, "discover", "web", "--endpoints", node.endpoint)
    node.call("DELETE", f"kv/{put['key']}")
    check([INSTANCE, ADDRESS] in [line.split()[:2] for line in shown.splitlines()], f"discover shows:\n{shown}")


def check_program(node: Node, command: list[str], home: Path) -> None:
    """Runs a program while we hold its lock and lead its election, and while a guard rejects unfenced writes."""
    node.call("PUT", "kv/_tenure/guards/app/", "deploy")
    node.call("PUT", f"{LOCK}/claims/runner?ttl=10m")
    start = node.call("PUT", f"{ELECTION}/claims/runner?ttl=10m")["token"]
    environment = {**os.environ, "TENURE_ENDPOINTS": node.endpoint, "no_proxy": "127.0.0.1"}
    with subprocess.Popen(command, cwd=home, env=environment, stdout=subprocess.PIPE, text=True) as program:
        try:
            granted = hand_over(node, LOCK, program)
            elected = hand_over(node, ELECTION, program)
            output = program.communicate(timeout=PATIENCE)[0]
        finally:
            program.kill()
    check(program.returncode == 0, f"it exited with {program.returncode}")

    claim, released = find_put_and_delete(node, f"_tenure/{LOCK}/", start)
    # A program may also print its token, which is the revision that created its claim.
    check(output.replace(f" with token {claim['revision']}", "").splitlines() == OUTPUT, f"it printed:\n{output}")
    writes = node.list_changes("app/version", start)
    check([write.get("value") for write in writes] == ["v2"], f"expected one write of v2: {writes}")
    check(granted < writes[0]["revision"] < released["revision"], "it did not hold the lock when it wrote")

    candidate, resigned = find_put_and_delete(node, f"_tenure/{ELECTION}/", start)
    check(CANDIDATE in candidate["value"], f"it did not campaign as {CANDIDATE}: {candidate}")
    check(elected < resigned["revision"], "it resigned before it led")

    check_registration(node, start)
    node.call("DELETE", "kv/_tenure/guards/app/")
    node.call("DELETE", "kv/app/version")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", action="store_true", help="only build, which needs no node")
    parser.add_argument("languages", nargs="*", metavar="LANGUAGE", help=f"{', '.join(LANGUAGES)}; all by default")
    arguments = parser.parse_args()
    if unknown := set(arguments.languages) - LANGUAGES.keys():
        parser.error(f"unknown language: {', '.join(sorted(unknown))}")
    if not arguments.build and "TENURE_URL" not in os.environ:
        parser.error("TENURE_URL is not set: start a node with tests/system/with-node.sh")

    code = 0
    for name in arguments.languages or LANGUAGES:
        language, home = LANGUAGES[name], TOOLS / "programs" / name
        if language.tool and not shutil.which(language.tool):
            print(f"SKIPPED the {name} program: {language.tool} is not installed")
            code = SKIPPED
            continue
        try:
            build(name, home)
            if language.command and not arguments.build:
                check_program(Node(os.environ["TENURE_URL"]), language.command, home)
                print(f"{name}: passed", flush=True)
        except (CheckError, OSError, subprocess.TimeoutExpired) as error:
            print(f"{name}: {error}", file=sys.stderr)
            return 1
    return code


if __name__ == "__main__":
    sys.exit(main())
