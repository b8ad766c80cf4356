#!/usr/bin/env python3
"""Checks that Patroni keeps its primary through a restore from before a switchover.

It runs two real instances of Patroni and PostgreSQL. PATRONI_DIR has `patroni` and `patronictl`, and POSTGRES_DIR has
PostgreSQL's programs.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from launcher import BINARY, HTTP, Member, Port, get_shared_group

PATRONI_DIR = Path(os.environ["PATRONI_DIR"])
TTL_SECONDS = 20
PATIENCE_SECONDS = 120
# PostgreSQL refuses to run as root. In a user namespace, root has another name and can still read its own files.
AS_NOBODY = ["unshare", "--map-user=nobody"]


class Database:
    """One instance of Patroni, with its PostgreSQL."""

    def __init__(self, name: str, directory: Path, member: Member) -> None:
        self.name, self.api, self.port = name, Port(), Port()
        self.settings, self.log, self.data = (directory / f"{name}.{suffix}" for suffix in ("yaml", "log", "data"))
        settings = {
            "scope": "db",
            "name": name,
            "etcd3": {"hosts": [str(member.client)]},
            "restapi": {"listen": str(self.api), "connect_address": str(self.api)},
            "bootstrap": {"dcs": {"ttl": TTL_SECONDS, "loop_wait": 1, "retry_timeout": 5}},
            "postgresql": {
                "listen": str(self.port),
                "connect_address": str(self.port),
                "data_dir": str(self.data),
                "bin_dir": os.environ["POSTGRES_DIR"],
                "pgpass": str(directory / f"{name}.pgpass"),
                "parameters": {"unix_socket_directories": "", "fsync": "off"},
                "basebackup": {"checkpoint": "fast"},
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "copier"}},
            },
        }
        self.settings.write_text(json.dumps(settings))
        command = [*(AS_NOBODY if os.geteuid() == 0 else []), str(PATRONI_DIR / "patroni"), str(self.settings)]
        self.process = get_shared_group().spawn(command, self.log, self.log)

    def describe(self) -> dict[str, Any]:
        try:
            with HTTP.open(f"http://{self.api}/patroni", timeout=5) as response:
                return dict(json.load(response))
        except OSError:
            return {}

    def is_primary(self) -> bool:
        return self.describe().get("role") == "primary"

    def is_streaming(self) -> bool:
        return self.describe().get("replication_state") == "streaming"

    def stop(self) -> None:
        """Patroni stops PostgreSQL, which is in a process group of its own."""
        self.process.terminate()
        self.process.communicate()


def wait_until(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"it did not happen that {what}"
        time.sleep(0.2)


def check_restore(directory: Path, member: Member, databases: list[Database]) -> None:
    def run_tenure(*words: str | Path) -> str:
        return subprocess.check_output([BINARY, "--endpoints", str(member.client), *words], text=True).strip()

    old = Database("old", directory, member)
    databases.append(old)
    wait_until("the first instance is the primary", old.is_primary)
    new = Database("new", directory, member)
    databases.append(new)
    wait_until("the second instance replicates", new.is_streaming)
    run_tenure("snapshot", "save", directory / "before.snap")

    switchover = ["switchover", "--candidate", "new", "--force"]
    subprocess.run([PATRONI_DIR / "patronictl", "-c", old.settings, *switchover], check=True)
    wait_until("the roles have changed", lambda: new.is_primary() and old.is_streaming())
    timeline, logged = new.describe()["timeline"], len(new.log.read_text())

    run_tenure("snapshot", "restore", directory / "before.snap", "--confirm", "tenure")
    deadline = time.monotonic() + TTL_SECONDS + 5
    while time.monotonic() < deadline:
        assert run_tenure("get", "/service/db/leader") == "new", "the leader key has changed hands"
        assert new.is_primary() and not old.is_primary(), "the primary has changed"
        time.sleep(0.2)
    assert new.describe()["timeline"] == timeline and old.is_streaming(), "PostgreSQL was promoted again"
    assert "demot" not in new.log.read_text()[logged:].lower(), "the primary was demoted"
    print("Patroni has kept its primary through the restore")


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="tenure-patroni.") as name:
        directory = Path(name)
        member = Member(BINARY, directory, "n1")
        databases: list[Database] = []
        try:
            member.start()
            member.wait_until_ready()
            check_restore(directory, member, databases)
        except AssertionError as error:
            for database in databases:
                print(f"--- {database.name}\n{database.log.read_text()[-3000:]}", file=sys.stderr)
            sys.exit(str(error))
        finally:
            for database in databases:
                database.stop()
            member.kill()


if __name__ == "__main__":
    main()
