"""Runs the programs of a case against a new server. It knows nothing of recordings."""

import os
import re
import shlex
import signal
import stat
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from launcher import Member

from .formats import AUDIT_LOG, SUITE, Case, Failure, Results
from .output import describe_documents, describe_text

TIMEOUT_SECONDS = 120
# These programs print the API's documents. Other JSON, as from a template, is the user's data, and must not grow.
PRINTS_DOCUMENTS = re.compile(r"^(api|post|etcd|rust|tenure export) |^(?!.*--tree).* -o (nd)?json\b")


@dataclass(frozen=True)
class Subject:
    """The binaries under test, and the directory of the client libraries."""

    server: Path
    command_line: Path
    clients: Path


@contextmanager
def start_server(binary: Path, options: list[str], scratch: Path) -> Iterator[str]:
    """Yields the server's URL. The audit log is complete once the block has ended."""
    member = Member(binary, scratch, "n1")
    member.flags = options
    member.options |= {"data-dir": "data", "audit-log": "audit"}
    server = member.start()
    try:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        # A new server refuses the newer features until it has raised its feature level.
        while '"feature_level":' not in (text := member.read_log()) or '"rest":' not in text:
            if server.poll() is not None or time.monotonic() > deadline:
                raise Failure(f"the server did not log its address and feature level:\n{text}")
            time.sleep(0.01)
        yield f"http://{member.client}"
        server.terminate()
        if server.wait(TIMEOUT_SECONDS) != 0:
            raise Failure(f"the server exited with {server.returncode}:\n{member.read_log()}")
    finally:
        member.kill()


def describe_files(directory: Path) -> dict[str, list[str]]:
    files = {}
    for path in sorted(directory.rglob("*")):
        name = path.relative_to(directory).as_posix()
        lines = [f"file {name} {stat.filemode(path.lstat().st_mode)}"]
        if path.is_symlink():
            lines.append(f"| {os.readlink(path)}")
        elif path.is_file() and path.suffix not in (".snap", ".crt", ".key", ".crl"):
            describe = describe_documents if path.suffix in (".ndjson", ".cache") else describe_text
            lines += describe(path.read_bytes().decode(errors="backslashreplace"))
        files[name] = lines
    return files


def run_program(program: str, scratch: Path, environment: dict[str, str], show_errors: bool) -> list[str]:
    line, _, body = program.partition("\n")
    if line.startswith("{"):
        line, body = "render_template", program
    (scratch / "stdin").write_text(body and body + "\n", encoding="utf-8")
    with (scratch / "stdin").open("rb") as stdin, (scratch / "stdout").open("wb") as stdout:
        process = subprocess.Popen(
            ["bash", "-c", f"source {shlex.quote(str(SUITE / 'functions.sh'))}\n{line}"],
            cwd=scratch / "files",
            env=environment,
            stdin=stdin,
            stdout=stdout,
            stderr=subprocess.PIPE,
            start_new_session=True,
        )
    try:
        errors = process.communicate(timeout=TIMEOUT_SECONDS)[1]
        lines = [f"exit {process.returncode}"] if process.returncode else []
    except subprocess.TimeoutExpired as timeout:
        errors, lines = timeout.stderr or b"", ["timed out"]
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    if show_errors and errors:
        sys.stderr.write(f"$ {program.splitlines()[0]}\n{errors.decode(errors='replace')}")
    text = (scratch / "stdout").read_bytes().decode(errors="backslashreplace").replace(str(scratch), "<scratch>")
    if PRINTS_DOCUMENTS.search(line):
        return lines + describe_documents(text, types_only=line.endswith("# types only"))
    return lines + describe_text(text)


def run_case(case: Case, subject: Subject, show_errors: bool) -> Results:
    results = {}
    with tempfile.TemporaryDirectory(prefix="tenure-behaviour.") as name:
        scratch = Path(name).resolve()
        for directory in ("files", "bin", "user"):
            (scratch / directory).mkdir()
        (scratch / "bin/tenure").symlink_to(subject.command_line)
        (scratch / "node_modules").symlink_to(subject.clients / "typescript/node_modules")
        with start_server(subject.server, case.server_options, scratch) as url:
            environment = {
                "PATH": f"{scratch / 'bin'}:{os.environ['PATH']}",
                "HOME": str(scratch / "user"),
                # A temporary file that stays counts as a file that was left behind.
                "TMPDIR": str(scratch / "files"),
                "TZ": "UTC",
                "LC_ALL": "C",
                "CLIENTS": str(subject.clients),
                "PYTHON": sys.executable,
                "TENURE_ENDPOINTS": url,
                "TENURE_TIMEOUT": "60s",
            }
            before: dict[str, list[str]] = {}
            for label, program in zip(case.list_labels(), case.programs):
                lines = run_program(program, scratch, environment, show_errors)
                after = describe_files(scratch / "files")
                lines += [line for path, file in after.items() if file != before.get(path) for line in file]
                lines += [f"removed {path}" for path in before if path not in after]
                results[label], before = lines, after
        audit = describe_documents((scratch / "audit").read_text(encoding="utf-8"))
    racing = ["" if operation == "*" else f'"operation":"{operation}"' for operation in case.racing_operations]
    results[AUDIT_LOG] = [line for line in audit if not any(field in line for field in racing)]
    return results
