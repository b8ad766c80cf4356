#!/usr/bin/env python3
"""Gives generated lines to `etcdctl txn` and to `tenure txn -i`, and compares what they store.

usage: txn_lines.py TENURE ENDPOINT
"""

import random
import subprocess
import sys

BATCHES = 10
LINES_PER_BATCH = 50
BARE = ["a", "7", "é", "\u00a0x", "(", ")", "`", "{", "#", "$", "=", "\\", "\\n"]
ESCAPES = [f"\\{rest}" for rest in [*'abfnrtv\\"', "x41", "xff", "101", "000", "u00e9", "U0001f600"]]


def generate_word(dice: random.Random) -> str:
    """Leaves out single quotes around a word, because etcdctl 3.4 cuts such a word at the wrong place."""
    count = dice.randint(0, 5)
    if dice.random() < 0.4:
        return dice.choice(BARE) + "".join(dice.choices([*BARE, "'", '"'], k=count))
    return '"' + "".join(dice.choices([*BARE[:-2], *ESCAPES, " ", "'"], k=count)) + '"'


def main() -> None:
    tenure, endpoint = sys.argv[1:]
    etcdctl = ["etcdctl", "--endpoints", endpoint]
    dice = random.Random(1)
    for batch in range(BATCHES):
        lines = [f"put txn-lines/{at:02} {generate_word(dice)}\n" for at in range(LINES_PER_BATCH)]
        stored = []
        for command in [[*etcdctl, "txn"], [tenure, "--endpoints", endpoint, "txn", "-i"]]:
            subprocess.run(command, input=f"\n{''.join(lines)}\n\n".encode(), check=True, stdout=subprocess.DEVNULL)
            listing = subprocess.check_output(
                [*etcdctl, "get", "--prefix", "txn-lines/", "--hex", "--print-value-only"]
            )
            stored.append(listing.split(b"\n")[:LINES_PER_BATCH])
            subprocess.run([*etcdctl, "del", "--prefix", "txn-lines/"], check=True, stdout=subprocess.DEVNULL)
        for line, expected, got in zip(lines, *stored, strict=True):
            if expected != got:
                sys.exit(f"batch {batch}: {line!r} stores {got!r}, but with etcdctl {expected!r}")
    print(f"{BATCHES * LINES_PER_BATCH} lines store the same as with etcdctl")


if __name__ == "__main__":
    main()
