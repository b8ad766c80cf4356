#!/usr/bin/env python3
"""Runs the programs in tests/behaviour, and compares what they give with the last release's recording.

TENURE_BIN names the binary [default: target/debug/tenure]. See tests/behaviour/README.md.
"""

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
    path = os.environ.get("TENURE_RELEASED") or subprocess.check_output(
        ROOT / "scripts/released-binaries.sh", text=True
    ).removesuffix("\n")
    if version not in subprocess.check_output([path, "--version"], text=True).split():
        raise Failure(f"{path} is not the binary of {version}")
    return Path(path).resolve()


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


def record(version: str, cases: list[Case], show_errors: bool) -> None:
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


def compare(version: str, cases: list[Case], clients: str, show_errors: bool) -> bool:
    accepted = formats.parse_accepted((SUITE / "accepted.txt").read_text(encoding="utf-8"))
    recording = read_complete_recording(version)
    actual = run_cases(cases, CURRENT, clients, show_errors)
    if not actual:
        raise Failure("none of the selected cases could be compared")
    # Old clients see those accepted differences that come from the server, and may have some of their own.
    this_run, other_run = (version, f"{version}-clients") if clients == CURRENT else (f"{version}-clients", version)
    found = find_differences(version, recording, actual)
    found = [one if one in accepted else one._replace(version=this_run) for one in found]
    unexpected = [one for one in found if one not in accepted]

    # An entry is judged unless it belongs to another run, so one with a misspelt case or version fails too.
    other_cases = {case.name for case in formats.read_cases()} - set(actual)
    unused = [one for one in accepted if one.case not in other_cases and one.version != other_run and one not in found]

    if unexpected:
        print(f"These results differ from {version}. Fix the code, or add them to tests/behaviour/accepted.txt:")
        print(f"\n{formats.format_differences(unexpected)}\n")
    if unused:
        print("These differences no longer occur. Remove them from tests/behaviour/accepted.txt:")
        print(f"\n{formats.format_differences(unused)}\n")
    print(
        f"compared {sum(len(results) - 1 for results in actual.values())} programs with {version}: "
        f"{len(unexpected)} differences, {len(found) - len(unexpected)} accepted, {len(unused)} no longer needed"
    )
    return not unexpected and not unused


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("filter", nargs="?", default="", help="run only the cases that have this in `TOPIC: TITLE`")
    parser.add_argument("--stderr", action="store_true", help="show the programs' standard error")
    parser.add_argument("--build", action="store_true", help="only build the clients that the run needs")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--record", action="store_true", help="write the recording, with the last release's binary")
    mode.add_argument("--old-clients", action="store_true", help="use the last release's command line and clients")
    options = parser.parse_args()

    version = formats.find_last_release()
    cases = [case for case in formats.read_cases() if options.filter in case.name and case.is_in_release(version)]
    if not cases:
        raise Failure(f"no case that {version} can run has {options.filter!r} in its name")
    clients = version if options.record or options.old_clients else CURRENT
    if options.build:
        build_clients(clients, cases)
        return 0
    if options.record:
        record(version, cases, options.stderr)
        return 0
    if options.old_clients:
        cases = [case for case in cases if case.suits_old_clients]
    return 0 if compare(version, cases, clients, options.stderr) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Failure, OSError, subprocess.SubprocessError) as error:
        sys.exit(f"error: {error}")
