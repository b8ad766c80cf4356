"""Reads and writes the programs, the recordings and the list of accepted differences."""

import re
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[3]
SUITE = ROOT / "tests/behaviour"
RELEASED = ROOT / "tests/released"
AUDIT_LOG = "(audit log)"
LANGUAGES = ("python", "typescript", "rust")

# The lines that each program of a case gave, by the program's label.
Results = dict[str, list[str]]
# The results of each case, by its name.
Recording = dict[str, Results]


class Failure(Exception):
    """The comparison could not be made."""


@dataclass
class Case:
    """Programs that run in order, in one directory and against one new server."""

    topic: str
    title: str
    since: str = "0.0.0"
    suits_old_clients: bool = True
    server_options: list[str] = field(default_factory=list)
    racing_operations: list[str] = field(default_factory=list)
    programs: list[str] = field(default_factory=list)

    @property
    def name(self) -> str:
        return f"{self.topic}: {self.title}"

    def is_in_release(self, version: str) -> bool:
        return parse_version(self.since) <= parse_version(version)

    def list_labels(self) -> list[str]:
        """Names each program by its first line, with a number if that line is repeated."""
        seen: Counter[str] = Counter()
        labels = []
        for program in self.programs:
            line = program.partition("\n")[0]
            seen[line] += 1
            labels.append(line if seen[line] == 1 else f"{line} ({seen[line]})")
        return labels


class Difference(NamedTuple):
    version: str
    case: str
    program: str
    lines: tuple[str, ...]


def parse_version(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def read_lines(path: Path) -> list[str]:
    return [line for line in path.read_text(encoding="utf-8").split("\n") if line]


def read_cases() -> list[Case]:
    cases: list[Case] = []
    for path in sorted(SUITE.glob("programs/*.txt")):
        case = None
        for line in read_lines(path):
            if line.startswith("#"):
                continue
            if line.startswith("=== "):
                case = Case(path.stem, line[4:])
                if any(other.name == case.name for other in cases):
                    raise Failure(f"{path.name} has two cases named {case.title!r}")
                cases.append(case)
            elif case is None:
                raise Failure(f"{path.name} must begin with a line `=== TITLE`")
            elif line.startswith("since: "):
                case.since = line.split()[1]
            elif line == "old-clients: no":
                case.suits_old_clients = False
            elif line.startswith("serve: "):
                case.server_options = line.split()[1:]
            elif line.startswith("racing: "):
                case.racing_operations = line.split()[1:]
            elif line.startswith("    "):
                case.programs[-1] += "\n" + line[4:]
            else:
                case.programs.append(line)
    return cases


def find_last_release() -> str:
    return max((path.parent.name for path in RELEASED.glob("*/commit")), key=parse_version)


def read_recording(version: str) -> Recording:
    path = RELEASED / version / "behaviour.txt"
    recording: Recording = {}
    for line in read_lines(path) if path.exists() else []:
        if line.startswith("=== "):
            results = recording.setdefault(line[4:], {})
        elif line.startswith("$ "):
            lines = results.setdefault(line[2:], [])
        elif not line.startswith("#"):
            lines.append(line)
    return recording


def write_recording(version: str, recording: Recording) -> None:
    lines = [
        f"# What {version} gives for tests/behaviour/programs. Written by tests/system/compare-behaviour.py --record."
    ]
    for case, results in recording.items():
        lines += ["", f"=== {case}"]
        for program, result in results.items():
            lines += [f"$ {program}", *result]
    (RELEASED / version / "behaviour.txt").write_text("\n".join(lines) + "\n", encoding="utf-8")


def parse_accepted(text: str) -> list[Difference]:
    """Parses paragraphs that each name an upgrade step, and then have differences as `format_differences` prints them.

    `tests/tidy` checks that the changelog has the step.
    """
    accepted = []
    for paragraph in re.split(r"\n{2,}", text.strip()):
        lines = [line for line in paragraph.split("\n") if not line.startswith("#")]
        step, *sections = re.split(r"(?m)^=== ", "\n".join(lines))
        if (step or sections) and not (re.fullmatch(r"step: .+\n", step) and sections):
            raise Failure(f"accepted.txt: a paragraph needs `step: TITLE`, and then a difference: {lines[0]}")
        for section in sections:
            header, *programs = section.rstrip("\n").split("\n$ ")
            version, _, case = header.partition(" ")
            for program in programs:
                label, *changes = program.split("\n")
                accepted.append(Difference(version, case, label, tuple(changes)))
    return accepted


def format_differences(differences: list[Difference]) -> str:
    sections: dict[str, list[str]] = {}
    for difference in differences:
        lines = sections.setdefault(f"=== {difference.version} {difference.case}", [])
        lines += [f"$ {difference.program}", *difference.lines]
    return "\n".join(line for header, lines in sections.items() for line in [header, *lines])
