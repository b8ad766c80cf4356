#!/usr/bin/env python3
"""Takes one of every long-running client through the store's bad days, directly and behind HAProxy.

On each day, readers must get the true state or say that they lack it, healthy instances must stay and dead ones go,
no election may have two leaders, and nothing may exit that should run. A failed day keeps its logs, and the next one
gets a new cluster and fleet.

Run `.ci/run bad-days` or `.ci/run bad-days-long` once to build the clients. TENURE_BIN names the binary. It needs Linux.
"""

import argparse
import asyncio
import contextlib
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True

from bad_days.checks import Checks
from bad_days.commands import find_unlisted_commands
from bad_days.days import ALL_DAYS, GATE_DAYS, Day
from bad_days.fleet import Fleet
from bad_days.store import Store
from launcher import BINARY
from scenario.cluster import ScenarioError

# Fleets start one at a time, because that takes the CPU time which the others need for renewals.
STARTING = asyncio.Lock()


async def start_fleet(checks: Checks, is_long: bool) -> None:
    await checks.store.set_up()
    await checks.store.wait_until_ready()
    await checks.store.start_proxy()
    await checks.publish()
    async with STARTING:
        await checks.fleet.start(is_long)
        await checks.expect_recovered(None)
    await checks.check_instances_kept()
    if checks.problems:
        raise ScenarioError("the fleet has not started")


async def run_on_one_fleet(days: list[Day], clients: str, is_long: bool) -> bool:
    """Takes days from the list until one fails or needs a new fleet. Returns whether all of them passed."""
    directory = Path(tempfile.mkdtemp(prefix="tenure-days-"))
    store = Store(BINARY, directory, days[0].isolates)
    checks = Checks(Fleet(store, clients), is_timed=is_long)
    try:
        with contextlib.closing(store), contextlib.closing(checks.fleet):
            is_new = True
            while days and not checks.problems and (is_new or not days[0].isolates):
                day, began = days.pop(0), time.monotonic()
                try:
                    if is_new:
                        await start_fleet(checks, is_long)
                        checks.times.append(f"started after {time.monotonic() - began:.0f} s")
                    await day.run(checks)
                except (ScenarioError, OSError) as error:
                    checks.problems.append(str(error))
                title = f"{'FAILED' if checks.problems else 'passed'} {time.monotonic() - began:3.0f} s  {day.name}"
                details = [*checks.problems, f"The logs are in {directory}"] if checks.problems else []
                print(title, *checks.times, *details, sep="\n    ", flush=True)
                checks.times.clear()
                is_new = False
    finally:
        for unneeded in list(directory.glob("*.data")) if checks.problems else [directory]:
            await asyncio.to_thread(shutil.rmtree, unneeded, ignore_errors=True)
    return not checks.problems


async def count_failures(days: list[Day], jobs: int, clients: str, is_long: bool) -> int:
    async def run_in_turn(share: list[Day]) -> int:
        failures = 0
        while share:
            failures += not await run_on_one_fleet(share, clients, is_long)
        return failures

    return sum(await asyncio.gather(*(run_in_turn(days[job::jobs]) for job in range(jobs))))


def main() -> int:
    names = [day.name for day in ALL_DAYS]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="DAY", help=f"run only these: {', '.join(names)}")
    parser.add_argument("--long", action="store_true", help="run all days, add Java and Chromium, and enforce times")
    parser.add_argument("--jobs", type=int, default=2, help="how many clusters run at once (default: 2)")
    parser.add_argument(
        "--clients",
        default="current",
        metavar="VERSION",
        help="use a release's libraries, which tests/system/behaviour/build-client.sh has built",
    )
    options = parser.parse_args()
    if unknown := set(options.names) - set(names):
        parser.error(f"unknown day: {', '.join(sorted(unknown))}")
    days = [day for day in ALL_DAYS if day.name in options.names] or (ALL_DAYS if options.long else GATE_DAYS)
    # A shell starts a background job with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: signal.raise_signal(signal.SIGINT))
    began = time.monotonic()
    unlisted = find_unlisted_commands(BINARY)
    for problem in unlisted:
        print(f"FAILED tests/system/bad_days/commands.py: {problem}")
    try:
        failures = asyncio.run(count_failures(days, max(options.jobs, 1), options.clients, options.long))
    except KeyboardInterrupt:
        return 130
    print(f"{len(days) - failures} of {len(days)} days passed in {time.monotonic() - began:.0f} s")
    return 1 if failures or unlisted else 0


if __name__ == "__main__":
    sys.exit(main())
