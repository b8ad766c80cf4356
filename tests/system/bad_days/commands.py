"""Every command of `tenure`: either a row of the table, or known to end by itself."""

import enum
import re
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

TTL = 15


class Loss(enum.Flag):
    """What a day may take from clients."""

    NOTHING = 0
    # Nobody can renew, so holders stop by their own clocks.
    LOCKS = enum.auto()
    HISTORY = enum.auto()
    LEASES = enum.auto()
    EVERYTHING = LOCKS | HISTORY | LEASES


@dataclass(frozen=True)
class Command:
    """In the texts, NAME is the program's name, and UNIQUE differs for each of its starts.

    AS_ROOT stands for root's credentials and the cluster's own ports, which are not behind the proxy.
    """

    command: str
    arguments: str
    # The file in which it shows the marker.
    shows: str = ""
    # The key, or the prefix of the key, that exists while it runs.
    holds: str = ""
    election: str = ""
    # It may exit with `exit_code` on a day with this loss.
    ends_with: Loss = Loss.NOTHING
    exit_code: int = 125
    needs_terminal: bool = False


CLAIM = f"--ttl {TTL}s --grace 2s"
# Children read their input, so that they end with this script even in a process group of their own.
PRINT_COLOR = "sh -c 'echo $COLOR; exec cat'"
LEAD = """sh -c 'trap "echo NAME: stopped leading >>events; exit" TERM; echo NAME: leading >>events; read -r _'"""

COMMANDS = {
    "watch": Command("watch", "app/ --prefix --initial", shows="NAME.out"),
    "watch-handler": Command(
        "watch",
        # A key that a new store lacks has no value.
        "app/color --initial --checkpoint UNIQUE.seen -- sh -c 'printenv TENURE_VALUE || true'",
        shows="NAME.out",
    ),
    "ls": Command("ls", "listed/ --watch", shows="NAME.out", ends_with=Loss.HISTORY, exit_code=9),
    "run": Command("run", f"--prefix app/ --restart -- {PRINT_COLOR}", shows="NAME.out"),
    "rolling": Command("run", f"--prefix app/ --restart --rolling NAME --settle 100ms -- {PRINT_COLOR}", "NAME.out"),
    "render": Command("render", "keys.j2 --to NAME.txt", shows="NAME.txt"),
    "discover": Command("discover", "marker --watch", shows="NAME.out"),
    "discover-file": Command("discover", "marker --template services.j2 --to NAME.txt", shows="NAME.txt"),
    # It prints no state, so dns.py queries it and writes the answer to NAME.txt.
    "dns": Command("dns", "--listen 127.0.0.1:0", shows="NAME.txt"),
    "observe": Command("elect", "marker --observe -o ndjson", shows="NAME.out"),
    "elect": Command("elect", f"command {CLAIM} -- {LEAD}", election="command"),
    "lock": Command("lock", f"UNIQUE {CLAIM} -- cat", holds="_tenure/locks/UNIQUE/", ends_with=Loss.LOCKS),
    "sem": Command("sem", f"UNIQUE --limit 1 {CLAIM} -- cat", holds="_tenure/semaphores/UNIQUE/", ends_with=Loss.LOCKS),
    "lease": Command("lease hold", "--put services/web/NAME=host:80 -- cat", holds="services/web/NAME"),
    "register": Command("register", "web/NAME host:80 -- cat", holds="services/web/NAME"),
    # This one is killed at the end of each day.
    "victim": Command("register", "web/NAME host:80", holds="services/web/NAME"),
    "status": Command("status", "--watch"),
    "top": Command("top", "--for 5s AS_ROOT", needs_terminal=True),
}
# Debug builds of the members need much CPU time for each reader. So in the short form, these take only one route.
ONLY_ROUTE = {
    "watch-handler": "proxied",
    "ls": "direct",
    "run": "proxied",
    "rolling": "direct",
    "render": "direct",
    "discover": "direct",
    "discover-file": "proxied",
    "dns": "direct",
    "status": "proxied",
    "top": "direct",
}

SERVERS = "serve dev"
# A line with a colon has a command and its subcommands.
SHORT_LIVED = """
apply can compact completion cp del diff doctor edit export get guard hash health history import incr log login logout
maintenance man mv openapi passwd patch put ratelimit recover restore revert ttl txn undelete undo version whoami
auth: can-i disable enable reset-root status
autopilot: off on pause plan resume status
backup: status verify
bench: cas count get lease lock mixed put range replay watch
cert: init issue revoke show
config: check show
context: ls remove set show use
elect: ls proclaim resign status
group: add leader ls remove set
guest: add ls remove set show
leader: move show
lease: grant keepalive ls revoke show
lock: break ls release status
member: add drain ls promote remove replace
namespace: add ls move remove set show spread
role: add grant ls remove rename revoke set show
schema: check history ls remove set show
secret: add ls remove
sem: break ls release status
snapshot: inspect restore save
token: add ls revoke
user: add ls passwd remove roles show
"""
FOLLOWING_OPTION = re.compile(r"\\fB\\-\\-(watch|follow|observe|restart)\\fR")


def find_unlisted_commands(binary: Path) -> list[str]:
    """Compares the lists above with the help of all commands, which `tenure man` writes in one call."""
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([binary, "man", directory], check=True, capture_output=True)
        pages = {page.stem.removeprefix("tenure-"): page.read_text() for page in Path(directory).glob("tenure-*")}
    listed = {*SERVERS.split(), *(row.command.replace(" ", "-") for row in COMMANDS.values())}
    for line in SHORT_LIVED.splitlines():
        parent, _, names = line.rpartition(":")
        listed.update([parent, *(f"{parent}-{name}" for name in names.split())] if parent else names.split())
    problems = [f"add `{name}` to COMMANDS or SHORT_LIVED" for name in sorted(pages.keys() - listed)]
    problems += [f"`{name}` is not a command" for name in sorted(listed - pages.keys())]
    for name, page in pages.items():
        used = " ".join(row.arguments for row in COMMANDS.values() if row.command.replace(" ", "-") == name)
        options = {f"--{option}" for option in FOLLOWING_OPTION.findall(page)} - set(used.split())
        problems += [f"add `{name} {option}` to COMMANDS" for option in options]
    return problems
