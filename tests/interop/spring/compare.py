#!/usr/bin/env python3
"""Compares what Spring binds from generated YAML with what it binds after that YAML has passed through Tenure.

    tests/interop/spring/compare.py MAVEN_OUTPUT

`.ci/run spring` builds that directory and runs this. TENURE_BIN names the binary (default: target/debug/tenure).
"""

import json
import random
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "system"))

from launcher import BINARY, Member

TREES = 300
TEXTS = ["a", "b,c", " d=é\\", "", "[not, a, list]", "[1]", "{}", "1.10", "007", "null", "#x", "a\nb ", "'\"", "😀"]
# The keys of maps. Variables keep the first kind, change the second, and cannot hold the third.
KEPT_KEYS = ["admin", "eu1", "404", "org.example", "[plain]"]
RESPELLED_KEYS = ["team-a", "backendB", "x_id"]
REFUSED_KEYS = ["X-Api-Key", "ROOT", "[/api/**]", "[a.B/c]", "[a b=c]", "[grün]", "[x-y]"]
# Outside a list, a slash without brackets makes a folder.
KEYS_IN_LISTS = ["example.org/team"]

Tree = str | int | bool | None | list["Tree"] | dict[str, "Tree"]


class Generator:
    """Makes settings for the record `Shop` of Bind.java."""

    def __init__(self, seed: int) -> None:
        self.dice = random.Random(seed)
        self.keys = [KEPT_KEYS, KEPT_KEYS + RESPELLED_KEYS, KEPT_KEYS + RESPELLED_KEYS + REFUSED_KEYS][seed % 3]
        self.used_keys: set[str] = set()

    def make_text(self) -> Tree:
        return self.dice.choice(TEXTS)

    def make_scalar(self) -> Tree:
        scalars: list[Tree] = [*TEXTS, 5, True, None]
        return self.dice.choice(scalars)

    def make_list(self, make_item: Callable[[], Tree], longest: int = 3) -> Tree:
        return [make_item() for _ in range(self.dice.choice([0, 1, 2, longest]))]

    def make_texts(self) -> Tree:
        return self.make_list(self.make_scalar, 12)

    def make_map(self, make_value: Callable[[], Tree], is_in_list: bool = False, fewest: int = 0) -> Tree:
        keys = self.keys + (KEYS_IN_LISTS if is_in_list and REFUSED_KEYS[0] in self.keys else [])
        keys = self.dice.sample(keys, self.dice.randint(fewest, 3))
        self.used_keys.update(keys)
        return {key: make_value() for key in keys}

    def make_bean(self, always: str, fields: dict[str, Callable[[], Tree]]) -> Tree:
        def spell(name: str) -> str:
            first, *rest = name.split("-")
            return self.dice.choice([name, name.replace("-", "_"), first + "".join(map(str.title, rest))])

        chosen = {spell(name): make() for name, make in fields.items() if self.dice.random() < 0.4}
        return {always: self.make_text()} | chosen

    def make_route(self, is_in_list: bool = False) -> Tree:
        fields: dict[str, Callable[[], Tree]] = {
            "max-retries": lambda: self.dice.randrange(9),
            "methods": self.make_texts,
            "extra-headers": lambda: self.make_map(self.make_scalar, is_in_list),
        }
        return self.make_bean("path", fields)

    def make_shop(self) -> Tree:
        fields: dict[str, Callable[[], Tree]] = {
            "allowed-origins": self.make_texts,
            "grid": lambda: self.make_list(lambda: self.make_list(lambda: self.dice.randrange(9))),
            "default-route": self.make_route,
            "routes": lambda: self.make_list(lambda: self.make_route(is_in_list=True)),
            "labels": lambda: self.make_map(self.make_scalar),
            "role-map": lambda: self.make_map(self.make_texts),
            "backends": lambda: self.make_map(self.make_route),
            "rule-sets": lambda: self.make_list(lambda: self.make_map(self.make_text, is_in_list=True, fewest=1)),
        }
        return self.make_bean("name", fields)


@dataclass
class Case:
    source: Path
    # The files that Tenure has made, each with what must be bound as from the source: `bean`, `map` or both.
    outputs: dict[Path, tuple[str, ...]] = field(default_factory=dict)


def require(holds: bool, problem: str) -> None:
    if not holds:
        sys.exit(f"FAILED: {problem}")


class Store:
    def __init__(self, member: Member, directory: Path) -> None:
        self.command, self.directory = [str(BINARY), "--endpoints", str(member.client)], directory
        self.counts: Counter[str] = Counter()

    def run(self, *words: str | Path, may_fail: bool = False) -> subprocess.CompletedProcess[str]:
        environment = {"HOME": str(self.directory), "PATH": "/usr/bin:/bin"}
        done = subprocess.run(
            [*self.command, *words], capture_output=True, encoding="utf-8", env=environment, check=False
        )
        require(may_fail or done.returncode == 0, f"{words}: {done.stderr}")
        return done

    def save(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.write_text(text, encoding="utf-8")
        return path

    def save_variables(self, name: str, listing: str) -> Path:
        return self.save(name, json.dumps(dict(line.split("=", 1) for line in listing.split("\0") if line)))

    def pass_through(self, seed: int) -> Case:
        generator, prefix, copy = Generator(seed), f"{seed}/", f"copy-{seed}/"
        # JSON is YAML too.
        text = json.dumps({"shop": generator.make_shop()}, ensure_ascii=False)
        case = Case(self.save(f"{seed}.yml", text))
        self.run("apply", case.source, "--prefix", prefix, "--yes")
        properties = self.save(f"{seed}.properties", self.run("get", "--prefix", prefix, "-o", "properties").stdout)
        self.run("apply", properties, "--prefix", copy, "--yes")
        exact = self.run("run", "--prefix", prefix, "--spring-json", "--", "env", "-0").stdout
        for output in (properties, self.save_variables(f"{seed}-exact.json", exact)):
            case.outputs[output] = ("bean", "map")
        # Properties cannot say that a text such as `[1]` is no list.
        if '": "[1]"' not in text:
            again = self.run("get", "--prefix", copy, "-o", "properties").stdout
            case.outputs[self.save(f"{seed}-again.properties", again)] = ("bean", "map")

        done = self.run("run", "--prefix", prefix, "--indexed-lists", "--", "env", "-0", may_fail=True)
        names_way_out = "--spring-json" in done.stderr
        if generator.used_keys & {*REFUSED_KEYS, *KEYS_IN_LISTS}:
            self.counts["refused"] += 1
            require(done.returncode == 125 and names_way_out, f"{text} is not refused: {done.stderr}")
        elif generator.used_keys & {*RESPELLED_KEYS}:
            self.counts["warned about"] += 1
            require(done.returncode == 0 and names_way_out, f"{text} gets no warning: {done.stderr}")
        else:
            self.counts["compared"] += 1
            require(done.returncode == 0, f"{text} is refused: {done.stderr}")
            # If the names of fields are bound as the keys of a map, the warning is about them.
            targets = ("bean",) if names_way_out else ("bean", "map")
            case.outputs[self.save_variables(f"{seed}-variables.json", done.stdout)] = targets
        return case


def to_texts(tree: Tree) -> Tree:
    """Only YAML has types, which a map of objects keeps."""
    if isinstance(tree, dict):
        return {name: to_texts(value) for name, value in tree.items()}
    if isinstance(tree, list):
        return [to_texts(item) for item in tree]
    return json.dumps(tree) if isinstance(tree, int) else tree


def compare(cases: list[Case], maven_output: Path) -> None:
    files = [file for case in cases for file in (case.source, *case.outputs)]
    command = ["java", "-cp", f"{maven_output}/classes:{maven_output}/lib/*", "Bind", *map(str, files)]
    lines = subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout.splitlines()
    bound = dict(zip(files, map(json.loads, lines), strict=True))
    for case in cases:
        for output, targets in case.outputs.items():
            for target in targets:
                expected, found = (to_texts(bound[file][target]) for file in (case.source, output))
                source = case.source.read_text(encoding="utf-8")
                require(isinstance(expected, dict), f"Spring binds no {target} from {source}")
                require(found == expected, f"{output.name} of {source}\ngives the {target} {found}\nand not {expected}")
    print(f"ok: Spring binds the same from {len(files) - len(cases)} outputs as from their {len(cases)} sources")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as directory:
        member = Member(BINARY, Path(directory), "n1")
        member.start()
        try:
            member.wait_until_ready()
            store = Store(member, Path(directory))
            cases = [store.pass_through(seed) for seed in range(TREES)]
        finally:
            member.kill()
        compare(cases, Path(sys.argv[1]))
        print("ok: with --indexed-lists,", ", ".join(f"{count} {outcome}" for outcome, count in store.counts.items()))


if __name__ == "__main__":
    main()
