#!/usr/bin/env python3
"""Runs the scenarios of tests/clients against a client library, each on three members of its own.

tests/clients/README.md defines the steps and the driver's protocol. TENURE_BIN names the server. By default the Rust
client is tested, whose driver and examples are in the directory `examples` beside it. After a failure, the logs are
kept. It needs Linux.
"""

import argparse
import asyncio
import contextlib
import os
import shlex
import shutil
import signal
import sys
import tempfile
import time
import tomllib
from dataclasses import dataclass
from pathlib import Path

sys.dont_write_bytecode = True

from launcher import BINARY, ROOT, ProcessGroup
from scenario.cluster import Cluster, ScenarioError
from scenario.moving import MovingCluster, choose_cluster
from scenario.names import NAMESPACES, can_create_namespaces, set_up_namespaces, start_name_servers
from scenario.steps import Programs, Steps

SCENARIOS = ROOT / "tests/clients"
# How many clusters may start at once. Starting takes most of the CPU time, which running scenarios need for renewals.
STARTS_MAX = 2
# This variable is set where the script has started itself for one scenario that needs name servers.
IN_NAMESPACES = "SCENARIO_IN_NAMESPACES"


@dataclass
class Outcome:
    has_passed: bool
    moves: int


async def run_in_namespaces(path: Path, programs: Programs) -> Outcome:
    if not can_create_namespaces():
        print(f"SKIPPED {path.stem}: it needs `{shlex.join(NAMESPACES)}`", flush=True)
        return Outcome(True, 0)
    command = [*NAMESPACES, sys.executable, __file__, str(path), "--driver", shlex.join(programs.driver)]
    process = await asyncio.create_subprocess_exec(*command, env={**os.environ, IN_NAMESPACES: "1"})
    return Outcome(await process.wait() == 0, 0)


async def run_scenario(
    path: Path, programs: Programs, group: ProcessGroup, starts: asyncio.Semaphore, is_moving: bool
) -> Outcome:
    """Also prints the outcome."""
    scenario = tomllib.loads(path.read_text())
    # The steps that manage users or wipe the store know only the default namespace.
    if is_moving and (scenario.get("by_name") or any("admin" in step or "wipe" in step for step in scenario["steps"])):
        return Outcome(True, 0)
    if scenario.get("by_name") and IN_NAMESPACES not in os.environ:
        return await run_in_namespaces(path, programs)
    can_isolate = any("isolate" in step for step in scenario["steps"])
    cluster_type = choose_cluster(scenario["steps"]) if is_moving else Cluster
    began, failure, cluster = time.monotonic(), "", None
    directory = Path(tempfile.mkdtemp(prefix=f"tenure-{path.stem}-"))
    if scenario.get("by_name"):
        set_up_namespaces(directory)
    name_servers = await start_name_servers() if scenario.get("by_name") else []
    try:
        with contextlib.closing(cluster_type(BINARY, group, directory, can_isolate)) as cluster:
            async with starts:
                await cluster.start(scenario.get("leader"))
            await Steps(cluster, programs, name_servers).run(scenario["steps"])
    except (ScenarioError, OSError) as error:
        failure = f"\n    {error}\n    The logs are in {directory}"
    finally:
        for unneeded in list(directory.glob("*.data")) if failure else [directory]:
            await asyncio.to_thread(shutil.rmtree, unneeded)
    moves = cluster.moves if isinstance(cluster, MovingCluster) else 0
    title = f"{path.stem} (moves: {moves})" if is_moving else path.stem
    print(f"{'FAILED' if failure else 'passed'} {time.monotonic() - began:3.0f} s  {title}{failure}", flush=True)
    return Outcome(not failure, moves)


async def run_all(paths: list[Path], programs: Programs, jobs: int, is_moving: bool) -> list[Outcome]:
    slots, starts = asyncio.Semaphore(jobs), asyncio.Semaphore(STARTS_MAX)

    async def run_in_turn(path: Path, group: ProcessGroup) -> Outcome:
        async with slots:
            return await run_scenario(path, programs, group, starts, is_moving)

    with contextlib.closing(ProcessGroup()) as group:
        return await asyncio.gather(*(run_in_turn(path, group) for path in paths))


def parse_command(text: str) -> list[str]:
    """Makes relative paths absolute, because programs run in the scenario's directory."""
    words = shlex.split(text)
    return [os.path.abspath(word) if "/" in word and Path(word).parent.is_dir() else word for word in words]


def main() -> int:
    examples = shlex.quote(str(BINARY.parent / "examples"))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help="run only these: names, patterns or files")
    parser.add_argument(
        "--driver",
        type=parse_command,
        default=f"{examples}/scenario-driver",
        metavar="COMMAND",
        help="starts the driver",
    )
    parser.add_argument(
        "--cli",
        action="store_const",
        dest="driver",
        const=[sys.executable, str(ROOT / "tests/system/scenario/cli_driver.py"), str(BINARY)],
        help="test the command line, which can run the scenarios retry-*",
    )
    parser.add_argument(
        "--example",
        type=parse_command,
        default=f"{examples}/{{}}",
        metavar="COMMAND",
        help="starts an example, with {} for its name",
    )
    parser.add_argument(
        "--example-source",
        default=str(ROOT / "src/clients/rust/examples/{}.rs"),
        metavar="FILE",
        help="an example's source, with {} for its name",
    )
    parser.add_argument("--jobs", type=int, default=6, help="how many scenarios run at once (default: 6)")
    parser.add_argument("--moving", action="store_true", help="use a namespace that is relayed and keeps moving")
    options = parser.parse_args()
    paths: list[Path] = []
    for name in options.names or ["*"]:
        found = [Path(name)] if name.endswith(".toml") else sorted(SCENARIOS.glob(f"{name}.toml"))
        if not found or not found[0].is_file():
            parser.error(f"there is no scenario {name}: see {SCENARIOS}")
        paths += found
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: signal.raise_signal(signal.SIGINT))
    began = time.monotonic()
    programs = Programs(options.driver, options.example, options.example_source)
    try:
        outcomes = asyncio.run(run_all(paths, programs, max(options.jobs, 1), options.moving))
    except KeyboardInterrupt:
        return 130
    failures = sum(not outcome.has_passed for outcome in outcomes)
    if IN_NAMESPACES not in os.environ:
        print(f"{len(paths) - failures} of {len(paths)} scenarios passed in {time.monotonic() - began:.0f} s")
    # A short scenario may end before its first move, so only the whole run needs one.
    if options.moving and not any(outcome.moves for outcome in outcomes):
        print("FAILED: the namespace never moved")
        return 1
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
