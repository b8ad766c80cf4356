#!/usr/bin/env python3
"""Runs the programs in tests/behaviour, and compares what they give with the recordings of the releases.

TENURE_BIN names the binary [default: target/debug/tenure]. See tests/behaviour/README.md.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True

from behaviour import formats
from behaviour.formats import LANGUAGES, ROOT, SUITE, Case, Difference, Failure, Recording
from behaviour.output import compare_lines
from behaviour.runner import Subject, run_case
from launcher import BINARY, TARGET

CURRENT = "current"
PARALLEL_CASES = 6


def find_binary(version: str) -> Path:
    if version == CURRENT:
        return BINARY.resolve(strict=True)
    paths = os.environ.get("TENURE_RELEASED") or subprocess.check_output(
        ROOT / "scripts/released-binaries.sh", text=True
    )
    for path in paths.strip().split(":"):
        if version in subprocess.check_output([path, "--version"], text=True).split():
            return Path(path).resolve()
    raise Failure(f"there is no released binary of {version}")


def build_clients(version: str, cases: list[Case]) -> list[Case]:
    """Returns the cases that can run on this machine."""
    for language in LANGUAGES:
        if any(case.topic == language for case in cases):
            built = subprocess.run([ROOT / "tests/system/behaviour/build-client.sh", version, language], check=False)
            if built.returncode == 77:
                cases = [case for case in cases if case.topic != language]
            else:
                built.check_returncode()
    return cases


def run_cases(cases: list[Case], server: str, clients: str, show_errors: bool) -> Recording:
    subject = Subject(find_binary(server), find_binary(clients), TARGET / "ci/behaviour" / clients)
    # The longest cases start first, so that none runs alone at the end.
    cases = sorted(build_clients(clients, cases), key=lambda case: -len(case.programs))
    with ThreadPoolExecutor(PARALLEL_CASES) as pool:
        return dict(pool.map(lambda case: (case.name, run_case(case, subject, show_errors)), cases))


def find_differences(version: str, recorded: Recording, actual: Recording) -> list[Difference]:
    return [
        Difference(version, case, program, changes)
        for case, results in recorded.items()
        if case in actual
        for program, lines in results.items()
        if (changes := compare_lines(lines, actual[case][program]))
    ]


def record(version: str, selected: list[Case], show_errors: bool) -> None:
    cases = [case for case in selected if case.is_in_release(version)]
    first = run_cases(cases, version, version, show_errors)
    if len(first) < len(cases):
        raise Failure("a recording needs all clients")
    second = run_cases(cases, version, version, False)
    if unstable := find_differences(version, first, second) or find_differences(version, second, first):
        raise Failure(f"these programs differ from run to run:\n{formats.format_differences(unstable)}")
    merged = formats.read_recording(version) | first
    names = [case.name for case in formats.read_cases() if case.is_in_release(version)]
    formats.write_recording(version, {name: merged[name] for name in names if name in merged})
    print(f"recorded {sum(len(case.programs) for case in cases)} programs with {version}")


def read_complete_recording(version: str) -> Recording:
    recording = formats.read_recording(version)
    cases = [case for case in formats.read_cases() if case.is_in_release(version)]
    expected = {case.name: [*case.list_labels(), formats.AUDIT_LOG] for case in cases}
    for name in [*expected, *recording]:
        if expected.get(name) != list(recording.get(name, {})):
            raise Failure(f"the recording of {version} has other programs for {name!r}: run {sys.argv[0]} --record")
    return recording


def compare(versions: list[str], cases: list[Case], server: str, clients: str, show_errors: bool) -> bool:
    accepted = formats.parse_accepted((SUITE / "accepted.txt").read_text(encoding="utf-8"))
    recordings = {version: read_complete_recording(version) for version in versions}
    cases = [case for case in cases if any(case.is_in_release(version) for version in versions)]
    actual = run_cases(cases, server, clients, show_errors)
    if not actual:
        raise Failure("none of the selected cases could be compared")
    found = [one for version in versions for one in find_differences(version, recordings[version], actual)]
    # Old clients see those accepted differences that come from the server, and may have some of their own.
    suffix = "" if server == clients else "-clients"
    found = [one if one in accepted else one._replace(version=one.version + suffix) for one in found]
    unexpected = [one for one in found if one not in accepted]

    # An entry is judged unless it belongs to another run, so one with a misspelt case or version fails too.
    other_cases = {case.name for case in formats.read_cases()} - set(actual)
    other_versions = {*formats.list_recorded_versions(), formats.find_last_release() + "-clients"}
    other_versions -= {version + suffix for version in versions}
    judged = [one for one in accepted if one.case not in other_cases and one.version not in other_versions]
    unused = [one for one in judged if one not in found] if server == CURRENT else []

    if unexpected:
        print("These results differ from a release. Fix the code, or give the reason in tests/behaviour/accepted.txt:")
        print(f"\n{formats.format_differences(unexpected)}\n")
    if unused:
        print("These differences no longer occur. Remove them from tests/behaviour/accepted.txt:")
        print(f"\n{formats.format_differences(unused)}\n")
    print(
        f"compared {sum(len(results) - 1 for results in actual.values())} programs with {', '.join(versions)}: "
        f"{len(unexpected)} differences, {len(found) - len(unexpected)} accepted, {len(unused)} no longer needed"
    )
    return not unexpected and not unused


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("filter", nargs="?", default="", help="run only the cases that have this in `TOPIC: TITLE`")
    parser.add_argument("--release", metavar="VERSION", help="use only the recording of this release")
    parser.add_argument("--stderr", action="store_true", help="show the programs' standard error")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--record", action="store_true", help="write the recordings, with the released binaries")
    mode.add_argument("--old-clients", action="store_true", help="use the last release's command line and clients")
    mode.add_argument("--subject", metavar="VERSION", default=CURRENT, help="test a release instead of TENURE_BIN")
    mode.add_argument("--build", metavar="VERSION", help="only build the clients of a release, or `current`")
    options = parser.parse_args()

    cases = [case for case in formats.read_cases() if options.filter in case.name]
    if not cases:
        raise Failure(f"no case has {options.filter!r} in its name")
    if options.build:
        build_clients(options.build, cases)
        return 0
    # The last release counts even without a recording, so that nobody can forget to make one.
    versions = sorted({*formats.list_recorded_versions(), formats.find_last_release()}, key=formats.parse_version)
    if options.release:
        versions = [options.release]
    if options.record:
        for version in versions:
            record(version, cases, options.stderr)
        return 0
    clients = options.subject
    if options.old_clients:
        versions, clients = versions[-1:], versions[-1]
        cases = [case for case in cases if case.suits_old_clients]
    return 0 if compare(versions, cases, options.subject, clients, options.stderr) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Failure, OSError, subprocess.SubprocessError) as error:
        sys.exit(f"error: {error}")
