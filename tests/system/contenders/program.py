"""One of the programs of tests/system/contenders.py. It competes for a lock and an election with the one-call loop.

It is careless on purpose: it never stops writing by itself, only when the server refuses its fence. Every request is
recorded on standard output as a line of JSON. Times are on the monotonic clock, which all processes share.
"""

import argparse
import http.client
import itertools
import json
import os
import random
import threading
import time
import traceback
from dataclasses import dataclass, field
from typing import Any

WRITERS = 8
KEYS = 50
REQUEST_TIMEOUT = 1.0
WAITS = (0.5, 1.0, 5.0)
# A writer gives up after this many accepted writes for a claim that has ended. That happens only without fences.
STALE_WRITES_MAX = 50

serials = itertools.count()


def record(**fields: object) -> None:
    # A short write to a pipe is atomic, so all programs can share one pipe, and SIGKILL cannot cut a line.
    os.write(1, json.dumps(fields).encode() + b"\n")


@dataclass
class Answer:
    received: float
    status: int = 0  # 0 if there was no answer.
    body: dict[str, Any] = field(default_factory=dict)


class Client:
    """A connection that moves on to the next member when its member fails."""

    def __init__(self, ports: list[int], chance: random.Random) -> None:
        self.ports = itertools.cycle(chance.sample(ports, len(ports)))
        self.connection = http.client.HTTPConnection("127.0.0.1", next(self.ports))

    def request(self, method: str, path: str, value: str = "", fence: str = "", wait: float = 0) -> Answer:
        try:
            self.connection.timeout = wait + REQUEST_TIMEOUT
            if self.connection.sock:
                self.connection.sock.settimeout(self.connection.timeout)
            self.connection.request(method, path, value or None, {"Tenure-Fence": fence} if fence else {})
            response = self.connection.getresponse()
            body = json.loads(response.read())
            answer = Answer(time.monotonic(), response.status, body)
        except OSError, http.client.HTTPException:
            answer = Answer(time.monotonic())
        if answer.status == 0 or answer.status >= 429:
            self.connection.close()
            self.connection = http.client.HTTPConnection("127.0.0.1", next(self.ports))
            time.sleep(0.05)
        return answer


class Contender:
    """Competes for one lock or election, and writes below its prefix."""

    def __init__(self, options: argparse.Namespace, resource: str, prefix: str) -> None:
        self.options, self.resource, self.prefix = options, resource, prefix
        self.chance = random.Random(f"{options.seed} {options.id} {resource}")
        self.client = Client(options.ports, self.chance)

    def compete(self) -> None:
        former_token = 0
        while True:
            answer = self.call("PUT", wait=self.chance.choice(WAITS))
            if answer.status != 200:
                continue
            token, fence = answer.body["token"], "" if self.options.no_fences else answer.body["fence"]
            ended = threading.Event()
            for _ in range(WRITERS):
                client = Client(self.options.ports, self.chance)
                threading.Thread(target=self.write_until_refused, args=(client, token, fence, ended)).start()
            if 0 < former_token < token:
                # This must fail, although the same id holds a claim again.
                self.call("PUT", former_token)
            self.hold(token)
            ended.set()
            former_token = token

    def hold(self, token: int) -> None:
        """Renews the claim until it is lost, or until the work is done and it is released."""
        ttl = self.options.ttl
        duration = self.chance.uniform(0.5, 2) * ttl if self.chance.random() < 0.3 else self.chance.uniform(0.05, 0.5)
        done_at = time.monotonic() + duration
        pause = min(ttl / 3, duration / 2)
        while time.monotonic() < done_at:
            time.sleep(pause)
            while (status := self.call("PUT", token).status) != 200:
                if status == 409:
                    return
        while self.call("DELETE", token).status not in (200, 404):
            pass

    def call(self, method: str, token: int = 0, wait: float = 0) -> Answer:
        path = f"/v1/{self.resource}/claims/{self.options.id}"
        if method == "PUT":
            path += f"?ttl={self.options.ttl * 1000:.0f}ms"
            path += f"&token={token}" if token else f"&wait={wait * 1000:.0f}ms"
            path += f"&value={self.options.id}" if self.resource.startswith("elections/") else ""
        name = f"{self.options.id} {next(serials)}"
        # Record the request before sending it, because the program may be killed before the response arrives.
        record(
            type="call",
            name=name,
            program=self.options.id,
            resource=self.resource,
            method=method,
            token=token,
            port=self.client.connection.port,
            sent=time.monotonic(),
            deadline=time.monotonic() + wait + REQUEST_TIMEOUT,
        )
        answer = self.client.request(method, path, wait=wait)
        record(type="answer", name=name, received=answer.received, status=answer.status, body=answer.body)
        return answer

    def write_until_refused(self, client: Client, token: int, fence: str, ended: threading.Event) -> None:
        stale_writes = 0
        while stale_writes < STALE_WRITES_MAX and (status := self.write(client, token, fence)) != 412:
            stale_writes += ended.is_set() and status in (200, 201)
        client.connection.close()

    def forget_fences(self) -> None:
        """Writes without a fence now and then, whether or not this program is the holder."""
        chance = random.Random(f"{self.options.seed} {self.options.id} {self.prefix}")
        client = Client(self.options.ports, chance)
        while True:
            time.sleep(chance.uniform(0.5, 3))
            self.write(client, 0, "")

    def write(self, client: Client, token: int, fence: str) -> int:
        serial = next(serials)
        value = f"{token} {self.options.id} {serial}"
        answer = client.request("PUT", f"/v1/kv/{self.prefix}{serial % KEYS}", value, fence)
        record(
            type="write",
            value=value,
            token=token,
            status=answer.status,
            revision=answer.body.get("revision"),
            applied=answer.body.get("applied"),
        )
        return answer.status


def exit_on_error(error: threading.ExceptHookArgs) -> None:
    traceback.print_exception(error.exc_value)
    os._exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--id", required=True)
    parser.add_argument("--ports", type=int, nargs="+", required=True)
    parser.add_argument("--compete", nargs=2, metavar=("RESOURCE", "PREFIX"), action="append", required=True)
    parser.add_argument("--ttl", type=float, required=True)
    parser.add_argument("--seed", required=True)
    parser.add_argument("--no-fences", action="store_true")
    options = parser.parse_args()
    threading.excepthook = exit_on_error
    for resource, prefix in options.compete:
        contender = Contender(options, resource, prefix)
        threading.Thread(target=contender.compete).start()
        threading.Thread(target=contender.forget_fences).start()
    # Newer versions of Python start no threads once the main thread has returned.
    threading.Event().wait()


if __name__ == "__main__":
    main()
