#!/usr/bin/env python3
"""Twelve programs compete for a lock and an election, each of which guards a prefix, under injected faults.

Three members are killed, paused and restarted, one at a time. The programs (contenders/program.py) are stopped for
longer than the TTL, or killed and replaced. Then the store's history is compared with what the programs recorded.
TENURE_BIN names the binary. After a failure, the logs and records are kept.

Each handover is timed twice, starting when the holder is sent its signal: until a watch shows that the next claim has
the lock, and until a running program learns that it holds the lock. The bound for both times is the TTL plus one
second, and one more TTL if the leader changed. Each of these cases excludes a handover from that bound and adds a TTL:
- The leader changed again. Each new leader restarts all leases. This also adds a second for the election.
- The holder had a request pending at a paused member, which may renew the lease when it resumes.
- The next waiter was stopped or dead. That waiter then becomes a dead holder with its own TTL.
- The next waiter had its request pending at a paused member, which could not notify it.
The last two cases apply only to the second time. Time without a leader is never subtracted.
"""

import argparse
import contextlib
import hashlib
import http.client
import itertools
import json
import math
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from launcher import ProcessGroup, create_cluster

PROGRAM = Path(__file__).resolve().with_suffix("") / "program.py"
PROGRAMS = 12
TTL = 2.0
LONG_FORM_WRITES = 10_000
# What the short form adds to every time bound, because a busy machine can delay any process.
SHORT_FORM_GRACE = 15.0
# How long anything may take before the run counts as stuck.
PATIENCE = 60.0
STALE_WRITE = "a write's fence is not that of the holder at its revision"

Json = dict[str, Any]
# A sequence of faults. It yields whenever it waits, so that several can share the main thread.
Script = Iterator[None]


class RunError(Exception):
    """The run cannot go on."""


@dataclass(frozen=True)
class Resource:
    """A lock or an election, and the prefix that it guards."""

    path: str
    guard: str
    prefix: str

    @property
    def queue(self) -> str:
        return f"_tenure/{self.path}/"

    def claim_key(self, program: str) -> str:
        """Follows `ClaimName::derive_lease_id`. A program may die before an answer has shown its lease."""
        digest = hashlib.sha256((self.queue + program).encode()).digest()
        return f"{self.queue}{int.from_bytes(digest[:8]) % 2**63:x}"


RESOURCES = (Resource("locks/deploy", "deploy", "app/"), Resource("elections/chief", "election:chief", "jobs/"))


@dataclass
class Call:
    """A request about a claim. `token` is 0 if it named none, and `status` is 0 without an answer."""

    name: str
    program: str
    resource: str
    method: str
    token: int
    port: int
    sent: float
    deadline: float
    received: float = math.inf
    status: int = 0
    body: Json = field(default_factory=dict)

    @property
    def is_held(self) -> bool:
        return self.method == "PUT" and self.status == 200


@dataclass
class Write:
    """A write as its program saw it. `token` is 0 if it had no fence."""

    value: str
    token: int
    status: int
    revision: int | None
    applied: str | None


@dataclass
class Claim:
    resource: Resource
    program: str
    token: int
    end_revision: float = math.inf
    # When a watch first showed that the claim had ended. This is never earlier than the actual end.
    ended: float = math.inf
    has_expired: bool = False


@dataclass
class Fault:
    """A signal to a program, or to the member with `port`. `held` has the claims that the program held then."""

    signal: signal.Signals
    began: float
    ended: float = math.inf
    program: str = ""
    port: int = 0
    held: list[Claim] = field(default_factory=list)

    def overlaps(self, start: float, end: float) -> bool:
        return self.began <= end and start <= self.ended


@dataclass
class Timing:
    """How long one handover took, and why it is excluded from the plain bound, if it is."""

    claim: Claim
    seconds: float
    leader_changes: int
    obstacles: list[str]

    @property
    def plain_bound(self) -> float:
        return TTL + 1 + TTL * min(self.leader_changes, 1)

    @property
    def bound(self) -> float:
        return self.plain_bound + (TTL + 1) * max(self.leader_changes - 1, 0) + TTL * len(self.obstacles)

    @property
    def group(self) -> str:
        reasons = sorted(set(self.obstacles)) + ["several leader changes"] * (self.leader_changes > 1)
        if reasons:
            return "excluded, " + " and ".join(reasons)
        return "leader changed" if self.leader_changes else "same leader"


class Evidence:
    """What the programs, the watches and the faults have recorded. Threads share it under `lock`."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.calls: dict[str, Call] = {}
        self.calls_by_claimant: dict[tuple[str, str], list[Call]] = defaultdict(list)
        self.writes: list[Write] = []
        self.acknowledged = 0
        self.owners: dict[str, tuple[Resource, str]] = {}
        self.claims: dict[int, Claim] = {}
        self.live_claims: dict[str, Claim] = {}
        self.revision = 0
        self.faults: list[Fault] = []
        self.leader_changes: list[float] = []

    def add_record(self, record: Json) -> None:
        kind = record.pop("type")
        if kind == "write":
            self.writes.append(Write(**record))
            self.acknowledged += record["status"] in (200, 201)
        elif kind == "call":
            call = self.calls[record["name"]] = Call(**record)
            self.calls_by_claimant[call.resource, call.program].append(call)
        else:
            call = self.calls[record["name"]]
            call.received, call.status, call.body = record["received"], record["status"], record["body"]

    def add_claim_event(self, event: Json, now: float) -> None:
        """Takes each change from the first watch that shows it. No two changes of claims share a revision."""
        if event["revision"] <= self.revision:
            return
        self.revision, key = event["revision"], event["key"]
        if event["type"] == "delete":
            claim = self.live_claims.pop(key)
            claim.end_revision, claim.ended, claim.has_expired = self.revision, now, event["reason"] == "expired"
        elif key not in self.live_claims:
            self.claims[self.revision] = self.live_claims[key] = Claim(*self.owners[key], self.revision)

    def queue(self, resource: Resource) -> list[Claim]:
        return [claim for claim in self.live_claims.values() if claim.resource == resource]

    def calls_of(self, claim: Claim) -> list[Call]:
        return self.calls_by_claimant[claim.resource.path, claim.program]

    def first_told(self, claim: Claim) -> float:
        """Returns when the claim's program first learned that it holds it."""
        answers = (call for call in self.calls_of(claim) if call.is_held and call.body["token"] == claim.token)
        return min((call.received for call in answers), default=math.inf)

    def had_call_at_paused_member(self, claim: Claim, start: float, end: float) -> bool:
        pauses = (fault for fault in self.faults if fault.signal == signal.SIGSTOP and fault.overlaps(start, end))
        return any(
            call.port == pause.port
            and call.method == "PUT"
            and pause.overlaps(call.sent, min(call.received, call.deadline))
            for pause in pauses
            for call in self.calls_of(claim)
        )

    def deaths(self) -> list[tuple[Fault, Claim]]:
        """Returns the holders that were stopped or killed, except those whose release was already under way."""
        return [(fault, claim) for fault in self.faults for claim in fault.held if claim.has_expired]

    def time_handover(self, fault: Fault, claim: Claim, end: float, obstacles: list[str]) -> Timing:
        if self.had_call_at_paused_member(claim, fault.began, claim.ended):
            obstacles = [*obstacles, "holder's call at a paused member"]
        changes = sum(fault.began <= moment <= end for moment in self.leader_changes)
        return Timing(claim, end - fault.began, changes, obstacles)

    def time_handovers_in_store(self) -> list[Timing]:
        return [self.time_handover(fault, claim, claim.ended, []) for fault, claim in self.deaths()]

    def time_handovers_to_programs(self) -> list[Timing]:
        timings = []
        for fault, claim in self.deaths():
            end, obstacles, turn = math.inf, [], claim
            for waiter in self.claims.values():
                if waiter.resource != claim.resource or waiter.end_revision <= turn.end_revision:
                    continue
                told = self.first_told(waiter)
                until = min(told, waiter.ended)
                if any(other.program == waiter.program and other.overlaps(turn.ended, until) for other in self.faults):
                    obstacles.append("stopped or dead waiter")
                if self.had_call_at_paused_member(waiter, turn.ended, until):
                    obstacles.append("waiter's call at a paused member")
                if told < waiter.ended:
                    end = told
                    break
                turn = waiter
            timings.append(self.time_handover(fault, claim, end, obstacles))
        return timings

    def count_cases(self) -> Counter[str]:
        """Counts the cases that a run must cover to be meaningful."""
        deaths = self.deaths()
        stopped = {claim.token for fault, claim in deaths if fault.signal == signal.SIGSTOP}
        refused = [write.token for write in self.writes if write.status == 412]
        cases = Counter(
            {
                "acknowledged writes": self.acknowledged,
                "stale writes refused": len(refused),
                "stale writes refused after SIGSTOP": sum(token in stopped for token in refused),
                "unfenced writes": sum(write.token == 0 and write.status in (200, 201, 428) for write in self.writes),
                "waiting answers": sum(call.status == 202 for call in self.calls.values()),
                "renewals": sum(call.is_held and call.token > 0 for call in self.calls.values()),
                "renewals refused": sum(call.status == 409 and call.token > 0 for call in self.calls.values()),
                "releases": sum(call.method == "DELETE" and call.status == 200 for call in self.calls.values()),
                "leader changes": len(self.leader_changes),
            }
        )
        cases.update(f"member {fault.signal.name}" for fault in self.faults if fault.port)
        cases.update(f"{claim.resource.path} holder {fault.signal.name}" for fault, claim in deaths)
        return cases

    def find_shortfalls(self, options: argparse.Namespace) -> list[str]:
        scale = max(1, options.writes // LONG_FORM_WRITES)
        minimums = {
            "acknowledged writes": options.writes,
            "unfenced writes": 20 * scale,
            "waiting answers": 20 * scale,
            "renewals": 10 * scale,
            "renewals refused": scale,
            "releases": 5 * scale,
            "leader changes": scale,
        }
        minimums |= {f"member {name}": scale for name in ("SIGKILL", "SIGSTOP", "SIGTERM")}
        minimums |= {f"{one.path} holder {name}": scale for one in RESOURCES for name in ("SIGKILL", "SIGSTOP")}
        if not options.no_fences:
            minimums |= {"stale writes refused": 10 * scale, "stale writes refused after SIGSTOP": scale}
        cases = self.count_cases()
        if options.writes >= LONG_FORM_WRITES:
            # Exclusions must not leave the plain bounds untested.
            minimums |= {"handovers, same leader": 3 * scale, "handovers, leader changed": scale}
            timings = self.time_handovers_to_programs()
            cases.update(f"handovers, {timing.group}" for timing in timings if timing.seconds < math.inf)
        return [f"{name}: {cases[name]} of {least}" for name, least in minimums.items() if cases[name] < least]


def request(port: int, method: str, path: str, body: str = "", timeout: float = 5) -> tuple[int, bytes]:
    """Returns the status and the body. The status is 0 if there was no answer."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)) as connection:
        try:
            connection.request(method, path, body or None)
            response = connection.getresponse()
            return response.status, response.read()
        except OSError, http.client.HTTPException:
            return 0, b""


def watch(port: int, prefixes: list[str], after: int) -> Iterator[Json]:
    """Yields the changes after a revision until the stream ends."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
        try:
            connection.request("GET", f"/v1/watch?after={after}" + "".join(f"&prefix={one}" for one in prefixes))
            for line in connection.getresponse():
                if line.endswith(b"\n") and (event := json.loads(line))["type"] in ("put", "delete"):
                    yield event
        except OSError, http.client.HTTPException:
            return


def sleep(seconds: float) -> Script:
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        yield


def wait_until(what: str, condition: Callable[[], object]) -> Script:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise RunError(f"waited {PATIENCE:.0f} s in vain until {what}")
        yield


class Run:
    """The members, the programs and the faults."""

    def __init__(self, options: argparse.Namespace, directory: Path) -> None:
        self.options, self.directory = options, directory
        self.evidence = Evidence()
        self.group = ProcessGroup()
        self.cluster = create_cluster(directory, {"auto-compact": "off", "log-format": "json"})
        self.ports = {name: member.client.number for name, member in self.cluster.items()}
        self.members: dict[str, subprocess.Popen[bytes]] = {}
        self.programs: dict[str, subprocess.Popen[bytes]] = {}
        self.program_numbers = itertools.count(1)
        self.stopped_programs: set[str] = set()
        self.is_ending = False
        self.thread_errors: list[str] = []
        self.wall_clock_offset = time.time() - time.monotonic()
        self.records_in, self.records_out = os.pipe()

    def close(self) -> None:
        self.group.close()
        for process in (*self.members.values(), *self.programs.values()):
            process.wait()

    def start_member(self, name: str) -> None:
        self.members[name] = self.cluster[name].start(self.group)

    def start_program(self) -> None:
        name = f"program-{next(self.program_numbers)}"
        command = [sys.executable, str(PROGRAM), f"--id={name}", f"--ttl={TTL}"]
        command += [f"--seed={self.options.seed}", "--ports", *map(str, self.ports.values())]
        command += ["--no-fences"] * self.options.no_fences
        for resource in RESOURCES:
            command += ["--compete", resource.path, resource.prefix]
            self.evidence.owners[resource.claim_key(name)] = (resource, name)
        self.programs[name] = self.group.spawn(command, self.records_out, self.directory / "programs.log")

    def start_thread(self, target: Callable[..., None], *arguments: object) -> threading.Thread:
        thread = threading.Thread(target=target, args=arguments, daemon=True)
        thread.start()
        return thread

    def read_records(self) -> None:
        with open(self.records_in, "rb") as pipe, (self.directory / "records.ndjson").open("wb") as copy:
            for line in pipe:
                copy.write(line)
                with self.evidence.lock:
                    self.evidence.add_record(json.loads(line))

    def follow_claims(self, port: int) -> None:
        while True:
            for event in watch(port, [resource.queue for resource in RESOURCES], max(self.evidence.revision, 1)):
                now = time.monotonic()
                with self.evidence.lock:
                    self.evidence.add_claim_event(event, now)
            time.sleep(0.1)

    def read_leader_changes(self) -> None:
        """Reads from the members' logs when each term's leader was first known."""
        terms: dict[int, float] = defaultdict(lambda: math.inf)
        for name in self.ports:
            for line in (self.directory / f"{name}.log").read_text().splitlines():
                if '"term":' in line and '"leader":' in line and line.endswith("}"):
                    entry = json.loads(line)
                    moment = datetime.fromisoformat(entry["timestamp"]).timestamp() - self.wall_clock_offset
                    terms[entry["term"]] = min(terms[entry["term"]], moment)
        self.evidence.leader_changes = sorted(terms.values())[1:]

    def queue(self, resource: Resource) -> list[Claim]:
        with self.evidence.lock:
            return self.evidence.queue(resource)

    def await_ready(self) -> Script:
        ports = self.ports.values()
        return wait_until(
            "all members are ready", lambda: all(request(one, "GET", "/readyz")[0] == 200 for one in ports)
        )

    def put(self, key: str, value: str) -> Script:
        port = self.ports["n1"]
        return wait_until(f"{key} is set", lambda: request(port, "PUT", f"/v1/kv/{key}", value)[0] in (200, 201))

    def rest(self, seconds: float) -> Script:
        return itertools.takewhile(lambda _: not self.is_ending, sleep(seconds))

    def disturb_members(self, calm: float) -> Script:
        chance = random.Random(f"{self.options.seed} members")
        signals = chance.sample((signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM), 3)
        # Six rounds send each signal to a leader and to a follower.
        for number, hits_leader in zip(itertools.cycle(signals), itertools.cycle((True, False))):
            yield from self.rest(chance.uniform(0.5, 1.5) * calm)
            if self.is_ending:
                return
            status, body = request(self.ports["n1"], "GET", "/v1/status")
            leader = json.loads(body).get("leader") if status == 200 else None
            name = chance.choice([name for name in self.ports if (name == leader) == hits_leader] or list(self.ports))
            yield from self.disturb_member(name, number, chance.uniform(0.1, 1.5) * TTL)

    def disturb_member(self, name: str, number: signal.Signals, seconds: float) -> Script:
        fault = Fault(number, time.monotonic(), port=self.ports[name])
        self.evidence.faults.append(fault)
        process = self.members[name]
        process.send_signal(number)
        if number == signal.SIGSTOP:
            yield from sleep(seconds)
            process.send_signal(signal.SIGCONT)
        else:
            del self.members[name]
            yield from wait_until(f"{name} has ended", lambda: process.poll() is not None)
            if number == signal.SIGTERM and process.returncode:
                raise RunError(f"{name} answered SIGTERM with exit code {process.returncode}")
            yield from sleep(seconds / 2)
            self.start_member(name)
        fault.ended = time.monotonic()
        yield from self.await_ready()

    def disturb_queue(self, resource: Resource, positions: range, calm: float) -> Script:
        """Stops and kills in turn the programs at these positions of the queue. The holder is at 0."""
        chance = random.Random(f"{self.options.seed} {resource.path} {positions}")
        for number in itertools.cycle(chance.sample((signal.SIGSTOP, signal.SIGKILL), 2)):
            yield from self.rest(chance.uniform(0.5, 1.5) * calm)
            position = chance.choice(positions)
            while not self.is_ending and not (victim := self.find_victim(resource, position)):
                yield
            if self.is_ending:
                return
            yield from self.disturb_program(victim, number, chance.uniform(1.05, 1.4) * TTL)

    def find_victim(self, resource: Resource, position: int) -> str:
        """Returns the running program at this position, if any. A holder counts only once it knows that it holds."""
        with self.evidence.lock:
            for claim in self.evidence.queue(resource)[position : position + 1]:
                is_running = claim.program in self.programs and claim.program not in self.stopped_programs
                if is_running and (position > 0 or self.evidence.first_told(claim) < math.inf):
                    return claim.program
        return ""

    def disturb_program(self, name: str, number: signal.Signals, seconds: float) -> Script:
        process = self.programs[name]
        fault = Fault(number, time.monotonic(), program=name)
        process.send_signal(number)
        fault.held = [claim for one in RESOURCES for claim in self.queue(one)[:1] if claim.program == name]
        self.evidence.faults.append(fault)
        if number == signal.SIGKILL:
            self.programs.pop(name).wait()
            self.start_program()
        else:
            self.stopped_programs.add(name)
            yield from sleep(seconds)
        # A holder that continued any sooner could renew a claim that is overdue, and so hide a late handover.
        yield from wait_until(f"{name} holds nothing", lambda: all(claim.ended < math.inf for claim in fault.held))
        if number == signal.SIGSTOP:
            process.send_signal(signal.SIGCONT)
            fault.ended = time.monotonic()
            self.stopped_programs.remove(name)

    def end_when_enough(self) -> Script:
        """Ends the faults once the run has covered enough cases, or when it stops making progress."""
        shortfalls, progressed = ["everything"], time.monotonic()
        while shortfalls and time.monotonic() < progressed + 3 * PATIENCE:
            yield from sleep(0.5)
            if self.evidence.acknowledged < self.options.writes:
                latest = [str(self.evidence.acknowledged)]
            else:
                self.read_leader_changes()
                with self.evidence.lock:
                    latest = self.evidence.find_shortfalls(self.options)
            if latest != shortfalls:
                shortfalls, progressed = latest, time.monotonic()
        self.is_ending = True

    def are_handovers_complete(self) -> bool:
        with self.evidence.lock:
            return all(timing.seconds < math.inf for timing in self.evidence.time_handovers_to_programs())

    def play(self, *scripts: Script) -> None:
        running = list(scripts)
        while running := [script for script in running if next(script, "ended") is None]:
            for name, process in (self.members | self.programs).items():
                if process.poll() is not None:
                    raise RunError(f"{name} ended by itself with exit code {process.returncode}")
            if self.thread_errors:
                raise RunError(self.thread_errors[0])
            time.sleep(0.03)

    def read_history(self, name: str) -> list[Json]:
        history: list[Json] = []
        prefixes = ["end", *(resource.prefix for resource in RESOURCES), *(resource.queue for resource in RESOURCES)]
        for event in watch(self.ports[name], prefixes, 1):
            if event["key"] == "end":
                return history
            history.append(event)
        raise RunError(f"the history of {name} breaks off after {len(history)} changes")

    def execute(self) -> list[Json]:
        """Returns the store's history, which all members must agree on."""
        threading.excepthook = lambda error: self.thread_errors.append(f"{error.thread}: {error.exc_value!r}")
        for name in self.ports:
            self.start_member(name)
        self.play(self.await_ready())
        if not self.options.no_fences:
            self.play(*(self.put(f"_tenure/guards/{resource.prefix}", resource.guard) for resource in RESOURCES))
        reader = self.start_thread(self.read_records)
        for port in self.ports.values():
            self.start_thread(self.follow_claims, port)
        for _ in range(PROGRAMS):
            self.start_program()
        self.play(wait_until("a write is acknowledged", lambda: self.evidence.acknowledged))
        # Nothing is written during a handover, so the long form leaves more time between faults.
        calm = TTL * (3 if self.options.writes >= LONG_FORM_WRITES else 0.75)
        self.play(
            self.end_when_enough(),
            self.disturb_members(calm * 2 / 3),
            *(self.disturb_queue(resource, range(1), calm) for resource in RESOURCES),
            *(self.disturb_queue(resource, range(1, 4), 6 * calm) for resource in RESOURCES),
        )
        self.play(wait_until("every dead holder has a successor", self.are_handovers_complete))
        while self.programs:
            process = self.programs.popitem()[1]
            process.kill()
            process.wait()
        os.close(self.records_out)
        reader.join()
        self.play(self.put("end", "end"))
        history = self.read_history("n1")
        for name in ("n2", "n3"):
            if self.read_history(name) != history:
                raise RunError(f"n1 and {name} have different histories")
        last = max(event["revision"] for event in history if event["key"] in self.evidence.owners)
        self.play(wait_until("the watches have caught up", lambda: self.evidence.revision >= last))
        self.read_leader_changes()
        return history


def check_history(history: list[Json]) -> Iterator[tuple[str, object]]:
    """Replays the queues and the writes. Like the other checks, it yields each broken rule with its example."""
    for resource in RESOURCES:
        queue: dict[str, int] = {}
        newest = 0
        for event in history:
            if event["key"].startswith(resource.queue):
                if event["type"] == "put":
                    queue.setdefault(event["key"], event["revision"])
                else:
                    del queue[event["key"]]
            elif event["key"].startswith(resource.prefix):
                token = int(event["value"].split()[0])
                if token == 0:
                    yield "an unfenced write is in the history", event
                    continue
                if token < newest:
                    yield "a write has an older fence than one before it", event
                if token != min(queue.values(), default=0):
                    yield STALE_WRITE, event
                newest = max(newest, token)


def check_writes(evidence: Evidence, stored: list[Json]) -> Iterator[tuple[str, object]]:
    revisions = {event["value"]: event["revision"] for event in stored}
    if len(revisions) < len(stored):
        yield "a write is in the history twice", Counter(event["value"] for event in stored).most_common(1)
    for write in evidence.writes:
        if write.status in (200, 201) and revisions.get(write.value) != write.revision:
            yield "an acknowledged write is not in the history at its revision", write
        if (write.status in (412, 428) or write.applied == "no") and write.value in revisions:
            yield "a refused write is in the history", write
        if write.status not in (0, 200, 201, 412 if write.token else 428, 429, 503, 504):
            yield "a write got an unexpected status", write


def check_calls(evidence: Evidence) -> Iterator[tuple[str, object]]:
    first_told = {token: evidence.first_told(claim) for token, claim in evidence.claims.items()}
    # By token, when a program was first told that it holds a newer one.
    superseded = {}
    for resource in RESOURCES:
        earliest = math.inf
        for token in sorted(
            (token for token, one in evidence.claims.items() if one.resource == resource), reverse=True
        ):
            superseded[token], earliest = earliest, min(earliest, first_told[token])
    for call in evidence.calls.values():
        expected = (404,) if call.method == "DELETE" else (409,) if call.token else (202, 409)
        if call.status not in (0, 200, *expected, 429, 503, 504):
            yield "a call got an unexpected status", call
        if call.status == 202 and (call.body["state"] != "waiting" or call.body.keys() & {"token", "fence"}):
            yield "a waiting answer has a token or a fence", call
        if not call.is_held:
            continue
        claim = evidence.claims.get(call.body["token"])
        if not claim or claim.program != call.program or call.token not in (0, claim.token):
            yield "an answer has the token of another claim", call
            continue
        if call.sent > superseded[claim.token]:
            yield "a claim was renewed after a newer one was held", call
        if call.sent > claim.ended:
            yield "a claim was renewed after it had ended", call
        if claim.has_expired and claim.ended < call.sent + (call.body["waited_ms"] + call.body["ttl_ms"]) / 1000:
            yield "a claim expired while its answer said that it was safe", call


def check_releases(evidence: Evidence, late_releases: list[Claim]) -> Iterator[tuple[str, object]]:
    """Checks that only expiry and DELETE end a claim. Collects those that a DELETE for an earlier claim ended."""
    for claim in evidence.claims.values():
        if claim.has_expired or claim.ended == math.inf:
            continue
        releases = [call for call in evidence.calls_of(claim) if call.method == "DELETE" and call.sent < claim.ended]
        if any(call.token == claim.token for call in releases):
            continue
        if any(call.status in (0, 504) for call in releases):
            late_releases.append(claim)
        else:
            yield "a claim ended without expiry or release", claim


def report(options: argparse.Namespace, evidence: Evidence, history: list[Json]) -> bool:
    """Prints the summary. Returns whether all checks have passed."""
    stored = [event for event in history if event["key"] not in evidence.owners]
    late_releases: list[Claim] = []
    broken = [
        *check_history(history),
        *check_writes(evidence, stored),
        *check_calls(evidence),
        *check_releases(evidence, late_releases),
        *(("too few cases to prove anything", shortfall) for shortfall in evidence.find_shortfalls(options)),
    ]
    cases = {"writes in the history": len(stored), **evidence.count_cases()}
    cases["claims ended by a delayed DELETE"] = len(late_releases)
    words = (f"{name}: {count};".replace(" ", "_") for name, count in cases.items())
    print(textwrap.fill(" ".join(words), 120).replace("_", " ").removesuffix(";"))
    grace = 0 if options.writes >= LONG_FORM_WRITES else SHORT_FORM_GRACE
    print(
        f"Bounds: {TTL + 1:.0f} s, or {2 * TTL + 1:.0f} s if the leader changed; enforced with {grace:.0f} s of grace"
    )
    for title, timings in (
        ("until the next claim has it", evidence.time_handovers_in_store()),
        ("until a running program knows", evidence.time_handovers_to_programs()),
    ):
        print(f"From a holder's death {title}:")
        for group in sorted({timing.group for timing in timings}, reverse=True):
            alike = [timing for timing in timings if timing.group == group]
            worst, late = max(one.seconds for one in alike), sum(one.seconds > one.plain_bound for one in alike)
            print(f"  {len(alike):4} handovers, worst {worst:5.2f} s, {late} above the bound: {group}")
        broken += [(f"it took too long {title}", one) for one in timings if one.seconds > one.bound + grace]
    for rule, count in Counter(rule for rule, _ in broken).items():
        print(f"BROKEN {count} times: {rule}")
        for example in itertools.islice((example for other, example in broken if other == rule), 3):
            print(f"  {example}")
    if options.no_fences:
        return STALE_WRITE in (rule for rule, _ in broken)
    return not broken


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--writes",
        type=int,
        default=300,
        help=f"go on until this many writes are acknowledged (default: 300, long form: 100000). "
        f"From {LONG_FORM_WRITES} on, the time bounds have no grace",
    )
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="decides the faults, not the timing")
    parser.add_argument(
        "--no-fences",
        action="store_true",
        help="a control without guards and fences: it passes if the checks find stale writes",
    )
    options = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    print(f"{PROGRAMS} programs, TTL {TTL:.0f} s, seed {options.seed}", flush=True)
    began, has_passed = time.monotonic(), False
    directory = Path(tempfile.mkdtemp(prefix="tenure-contenders-"))
    run = Run(options, directory)
    try:
        with contextlib.closing(run):
            history = run.execute()
        with run.evidence.lock:
            has_passed = report(options, run.evidence, history)
    except (RunError, OSError) as error:
        print(f"BROKEN: {error}")
    finally:
        for member in run.cluster.values():
            shutil.rmtree(member.data, ignore_errors=True)
        if has_passed:
            shutil.rmtree(directory)
        else:
            (directory / "faults.txt").write_text("".join(f"{fault}\n" for fault in run.evidence.faults))
        outcome = "passed" if has_passed else f"FAILED (logs and records are in {directory})"
        print(f"{outcome} after {time.monotonic() - began:.0f} s")
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
