"""Lets `scenarios.py` use the command line as a client. Each call starts one `tenure`, which is the first argument.

It has only the calls and events that the scenarios `retry-*` need. It must not retry anything.
"""

import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable
from typing import Any

Json = dict[str, Any]
Emit = Callable[..., None]

ERRORS = {6: "Denied", 7: "Unavailable", 8: "OutcomeUnknown", 9: "Compacted"}
PROCESSES: dict[str, subprocess.Popen[str]] = {}


def build_arguments(call: Json) -> list[str]:
    match call["call"]:
        case "get":
            return ["get", call["key"], "-o", "json"]
        case "watch":
            return ["watch", call["prefix"], "--prefix", "--initial", "-o", "ndjson"]
        case "services":
            return ["discover", call["name"], "--watch", "-o", "json"]
        case "register":
            return ["register", call["name"], call["address"], f"--ttl={call['ttl']}s"]
        case "lock":
            return ["lock", call["name"], f"--ttl={call['ttl']}s", "-o", "ndjson"]
        case "elect":
            failing = ["--", "sh", "-c", 'echo {}; exec "$0" --ns missing get key', sys.argv[1]]
            return ["elect", call["name"], f"--ttl={call['ttl']}s", "-o", "ndjson", *failing * call.get("fails", 0)]
    raise ValueError(f"the command line's driver has no call {call['call']}")


def report_output(call: Json, output: Iterable[str], emit: Emit) -> None:
    if call["call"] == "get":
        output = filter(None, ["".join(output)])
    for number, line in enumerate(output):
        printed = json.loads(line)
        match call["call"]:
            case "get":
                emit("ok", value=printed["value"])
            # The scenarios begin with one key, because the command does not print where its listing ends.
            case "watch":
                if number == 0:
                    emit("open")
                emit("change" if number else "snapshot", keys={printed["key"]: printed.get("value")})
            case "services":
                emit("value", addresses=[item["address"] for item in printed["items"]])
            case _:
                emit("held", token=printed.get("token"))


def execute(call: Json) -> None:
    def emit(event: str, **fields: object) -> None:
        os.write(1, json.dumps({"id": call["id"], "event": event, **fields}).encode() + b"\n")

    if call["call"] == "release":
        PROCESSES.pop(call["via"]).terminate()
        return emit("ok")
    command = [sys.argv[1], *build_arguments(call)]
    process = PROCESSES[call["id"]] = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
    )
    report_output(call, process.stdout or [], emit)
    if process.wait() and call["id"] in PROCESSES:
        if call.get("fails"):
            emit("cancelled")
        emit("error", error=ERRORS.get(process.returncode, "Other"), message=f"exit code {process.returncode}")
    return None


if __name__ == "__main__":
    for request in sys.stdin:
        threading.Thread(target=execute, args=(json.loads(request),), daemon=True).start()
    for running in list(PROCESSES.values()):
        running.terminate()
