"""What a team keeps in its namespace, for runbooks.py: how to create it, compare it, and use it as its program."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

# The fields that a runbook must preserve, by the command that lists them. Revisions and times may change.
LISTED_FIELDS = {
    "user ls": ("name", "roles", "has_password"),
    "role ls": ("name", "rules"),
    "token ls": ("name", "user", "expires_at"),
    "guest ls": ("name", "roles"),
    "schema ls": ("scope", "valid"),
    "secret ls": ("pattern",),
}
# The writer's keys, and those that block locks for a while after a restore.
CHANGING_PREFIXES = ("load/", "_tenure/locks/", "_tenure/restored")
LIMITS = "--max-keys 100000 --max-leases 50"


class CommandLine(Protocol):
    binary: Path

    def tenure(self, command: str, code: int | None = 0, credentials: dict[str, str] | None = None) -> str: ...


@dataclass
class Tenant:
    """One namespace. Its values and passwords contain its name, so that a mix-up of namespaces shows."""

    cli: CommandLine
    name: str
    token: str = ""
    password: str = "first"
    expected: dict[str, object] = field(default_factory=dict)

    def administer(self, command: str) -> str:
        """Runs a command as root. Like the manual, it gives no --ns for `default`."""
        return self.cli.tenure(command if self.name == "default" else f"--ns {self.name} {command}")

    def run_as_program(self, command: str, code: int = 0) -> str:
        return self.cli.tenure(f"--ns {self.name} {command}", code, {"TENURE_TOKEN": self.token})

    def with_lock(self, command: str) -> str:
        """Wraps a command so that it may write to the guarded prefix."""
        return f"lock jobs -- {self.cli.binary} {command}"

    @property
    def owner_login(self) -> str:
        return f"owner:{self.password}-{self.name}"

    def create_namespace(self, group: int = 0) -> None:
        self.cli.tenure(f"ns add {self.name} {LIMITS} --group {group}")

    def add_guest(self) -> None:
        self.administer("guest set auditor reader")

    def change_password(self) -> None:
        self.password = "changed"
        self.administer(f"user passwd {self.owner_login}")

    def set_schema(self, *required: str) -> None:
        schema = {"required": required, "properties": {"pool": {"type": "integer"}}}
        Path("schema.json").write_text(json.dumps(schema))
        self.administer("schema set shop/ schema.json")

    def populate(self) -> None:
        rights = " ".join(f"--read {prefix} --write {prefix}" for prefix in ("load/", "shop/", "jobs/"))
        self.administer(f"role set app {rights} --read pay/ --take-lock jobs")
        self.administer("user add app --no-password --role app")
        self.administer(f"user add {self.owner_login} --role root")
        if self.name == "default":
            self.administer("user add auditor --no-password")
        else:
            self.add_guest()
        self.administer(f"put shop/host db-{self.name}")
        self.set_schema("host")
        self.administer("secret add pay/")
        self.administer(f"put pay/key hunter2-{self.name}")
        self.administer(f"put jobs/last job-{self.name}")
        self.administer("guard jobs/ --lock jobs")

    def read_state(self) -> dict[str, object]:
        """Reads everything except the keys that keep changing."""
        namespace = json.loads(self.cli.tenure(f"ns show {self.name} -o json"))
        state: dict[str, object] = {name: limit for name, limit in namespace.items() if name.startswith("max_")}
        for command, fields in LISTED_FIELDS.items():
            if (command, self.name) != ("guest ls", "default"):
                listing = json.loads(self.administer(f"{command} -o json"))
                [items] = (value for value in listing.values() if isinstance(value, list))
                state[command] = [[item[name] for name in fields] for item in items if not item.get("builtin")]
        for prefix in ("", "_tenure/"):
            self.administer(f"export {prefix} --file state.ndjson")
            for entry in map(json.loads, Path("state.ndjson").read_text().splitlines()):
                if not entry["key"].startswith(CHANGING_PREFIXES):
                    state[f"key {entry['key']}"] = (entry["value"], entry.get("content_type"))
        return state

    def record_state(self) -> None:
        self.expected = self.read_state()

    def verify_state(self) -> None:
        found = self.read_state()
        differences = [
            f"{name}: expected {self.expected.get(name)}, found {found.get(name)}"
            for name in sorted(self.expected.keys() | found.keys())
            if self.expected.get(name) != found.get(name)
        ]
        assert not differences, f"namespace {self.name} differs: {'; '.join(differences)}"

    def verify_program(self) -> None:
        """Checks that the program can work, and that its role, the schema, the guard and the secret mark apply."""
        secret = self.run_as_program("get pay/key").strip()
        assert secret not in self.run_as_program("history pay/key"), f"{self.name} does not mask its secret"
        self.run_as_program("put pay/key forbidden", code=6)
        self.run_as_program("put shop/pool 20")
        self.run_as_program("put shop/pool twenty", code=1)
        self.run_as_program(self.with_lock("put jobs/last fenced"))
        self.run_as_program("put jobs/last unfenced", code=4)
        self.cli.tenure(f"--ns {self.name} user ls", credentials={"TENURE_USER": self.owner_login})
        self.cli.tenure(f"--ns {self.name} user ls", code=6, credentials={})
