"""Identifies the process that registered an instance, so that a successor on its host knows whether it has crashed."""

from __future__ import annotations

import os
from pathlib import Path

from .._values import Json


def describe_process() -> Json | None:
    """Returns `None` if the system does not provide the details."""
    try:
        # A PID means nothing outside its boot and its namespace, and is reused within them.
        space = f"{Path('/proc/sys/kernel/random/boot_id').read_text().strip()} {os.readlink('/proc/self/ns/pid')}"
        return {"space": space, "pid": os.getpid(), "started": read_start_time(os.getpid())}
    except OSError:
        return None


def is_alive(process: object) -> bool | None:
    """Returns `None` if that cannot be determined from here."""
    current = describe_process()
    if not current or not isinstance(process, dict) or process.get("space") != current["space"]:
        return None
    pid = process.get("pid")
    if not isinstance(pid, int) or not 0 < pid < 2**31:
        return None
    try:
        os.kill(pid, 0)
        return read_start_time(pid) == process.get("started")
    except OSError as error:
        # `/proc` may hide the processes of other users.
        return not isinstance(error, ProcessLookupError)


def read_start_time(pid: int) -> int:
    # The name may contain anything, so count from its end: the state is field 3 and the start time is field 22.
    return int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].split()[19])
