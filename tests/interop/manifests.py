#!/usr/bin/env python3
"""Gives generated ConfigMaps and Secrets to Tenure and to a real Kubernetes, and compares the bytes, in both directions.

    tests/interop/manifests.py KUBE_APISERVER KUBECTL

TENURE_BIN names the binary (default: target/debug/tenure).
"""

import base64
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/system"))

from kubernetes import MEMBERS, CheckError, Cluster, Json, check
from launcher import HOST

MANIFESTS = 40
KINDS = ("configmaps", "secrets")
WORDS = ["", " ", "\n", "\r\n", "\t", "\0", "\x7f", "\x85", "\u2028", "\ufeff", "é", "😀", "---", "# a", ": ", "'", '"']
WORDS += ["\\", "yes", "null", "1.10", "0755", "{a}", "[1]", "*a", "&a", "%", "<<", "$(a)", "a b"]
NAMES = ["a", "A", "app.properties", ".hidden", "a..b", "on", "no", "1", "1.10", "-", "_", "x" * 200]
# Spellings that people write by hand. Kubernetes refuses some of them.
SCALARS = [
    "plain text",
    "'it''s'",
    '"\\u00e9\\x41\\e\\_"',
    "",
    "~",
    "2001-01-01",
    "1:30",
    "a # comment",
    "!!str 5",
    "1.10",
]
SCALARS += ["80", "true", "0755", "[a]", "{a: b}", "a\n    b\n\n    c", '"a\\\n    b"', "!!binary aGk=", "http://a/b#c"]
SCALARS += [f"{style}\n    a \n\n      b\n    c\n\n" for style in ("|", "|-", "|+", ">", ">-", ">+", "|1")]
BASE64 = ["aGk=", "aGk", "aGl=", "aG k=", "a-_=", "|\n    aG\n    k=", ">\n    aG\n    k=", "aGk=aGk=", "''", ""]
# Kubernetes accepts each of these in the annotations of an object that Tenure skips.
FLAWS = ["a: b\n    a: c", "a: '{\n      1\n    }'", 'a: "b\nc"', 'a: "b\n\tc"', 'a: "\\\'"', "a: 'b'#c", "a: !b c"]
FLAWS += ["a: 'b\u2028c'", "a:\tb", "a: |#c\n      b", "<<: {a: b}\n    <<: {a: c}"]
# Characters that Go's JSON encoder writes with one to six bytes.
FILLERS = ["a", "é", '"\\\n', "<>&", "\u2028\x01", "\x7f"]

Data = dict[str, bytes]


def encode(value: bytes) -> str:
    return base64.b64encode(value).decode()


def generate_objects(dice: random.Random, name: str) -> list[Json]:
    def generate_text() -> str:
        return "".join(dice.choices(WORDS, k=dice.randrange(6)))

    text, binary, secret, plain = ([f"{start}{key}" for key in dice.sample(NAMES, 3)] for start in ("", "b", "s", "s"))
    head = {"apiVersion": "v1", "metadata": {"name": name}}
    config_map = {"kind": "ConfigMap", "data": {key: generate_text() for key in text}}
    config_map["binaryData"] = {key: encode(dice.randbytes(dice.randrange(9))) for key in binary}
    secret_data = {"kind": "Secret", "data": {key: encode(dice.randbytes(dice.randrange(9))) for key in secret}}
    secret_data["stringData"] = {key: generate_text() for key in plain}
    return [head | config_map, head | secret_data]


class Stores:
    def __init__(self, cluster: Cluster, kubectl: str) -> None:
        self.cluster, member = cluster, cluster.members[MEMBERS[0]]
        self.tenure = [member.command[0], "--endpoints", str(member.client)]
        self.kubectl = [kubectl, "--server", f"https://{HOST}:{cluster.port.number}", "--token", cluster.token]
        self.kubectl += ["--certificate-authority", str(cluster.directory / "certificates/apiserver.crt")]
        self.kubectl += ["--kubeconfig", "/dev/null", "--cache-dir", str(cluster.directory / "cache")]

    def run(self, command: list[str], text: bytes = b"") -> bytes:
        done = subprocess.run(command, input=text, capture_output=True, check=False)
        check(done.returncode == 0, f"{command[-4:]} failed on {text!r}: {done.stderr.decode()}")
        return done.stdout

    def apply_to_kubernetes(self, name: str, manifest: bytes) -> tuple[Data, set[str]] | None:
        """Returns the data and the names of its secret keys, or `None` if the manifest is refused."""
        # Unlike Helm and `create`, a client-side `apply` would drop a key without a value.
        if subprocess.run(
            [*self.kubectl, "create", "-f", "-"], input=manifest, capture_output=True, check=False
        ).returncode:
            return None
        config_map, secret = (
            self.cluster.send("GET", f"/api/v1/namespaces/default/{kind}/{name}")[1] for kind in KINDS
        )
        encoded = config_map.get("binaryData", {}) | secret.get("data", {})
        data = {key: value.encode() for key, value in config_map.get("data", {}).items()}
        return data | {key: base64.b64decode(value or "") for key, value in encoded.items()}, set(
            secret.get("data", {})
        )

    def apply_to_tenure(self, name: str, manifest: bytes) -> Data | None:
        command = [*self.tenure, "apply", "-f", "-", "--prefix", f"{name}/", "--yes"]
        if subprocess.run(command, input=manifest, capture_output=True, check=False).returncode:
            return None
        items = json.loads(self.run([*self.tenure, "get", "--prefix", f"{name}/", "-o", "json"]))["items"]
        values = (
            item["value"].encode() if "value" in item else base64.b64decode(item["value_base64"]) for item in items
        )
        return dict(zip((item["key"].removeprefix(f"{name}/") for item in items), values, strict=True))

    def compare(self, name: str, manifest: bytes) -> bool:
        """Returns whether both have accepted the manifest."""
        theirs, ours = self.apply_to_kubernetes(name, manifest), self.apply_to_tenure(name, manifest)
        check(ours == (theirs and theirs[0]), f"{manifest!r}: Kubernetes has {theirs}, and Tenure {ours}")
        if theirs:
            printed = self.run([*self.tenure, "get", "--prefix", f"{name}/", "--manifest", f"{name}-back"])
            back = self.apply_to_kubernetes(f"{name}-back", printed)
            check(back == theirs, f"{printed!r}: Kubernetes has {back} instead of {theirs}")
        return theirs is not None


def check_generated_manifests(stores: Stores) -> None:
    for number in range(MANIFESTS):
        name = f"generated-{number}"
        objects = generate_objects(random.Random(number), name)
        manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}).encode()
        if number % 2:
            # kubectl's own YAML has block scalars and folded lines. It cannot print the first two characters, and
            # prints the third as a line's end of YAML 1.1, which Tenure refuses. The JSON manifests have all three.
            manifest = manifest.replace(b"\\u007f", b"").replace(b"\\u0085", b"").replace(b"\\u2028", b"")
            manifest = stores.run([*stores.kubectl, "create", "--dry-run=client", "-o", "yaml", "-f", "-"], manifest)
        check(stores.compare(name, manifest), f"both refuse {manifest!r}")


def check_written_manifests(stores: Stores) -> None:
    spellings = [("ConfigMap", value) for value in SCALARS] + [("Secret", value) for value in BASE64]
    for number, (kind, value) in enumerate(spellings):
        text = f"apiVersion: v1\nkind: {kind}\nmetadata:\n  name: written-{number}\ndata:\n  key: {value}\n  z: ''\n"
        # Every third file was saved on Windows.
        saved = ("\ufeff" + text.replace("\n", "\r\n")) if number % 3 == 0 else text
        stores.compare(f"written-{number}", saved.encode())


def check_flaws_in_skipped_objects(stores: Stores) -> None:
    for number, flaw in enumerate(FLAWS):
        name = f"flawed-{number}"
        other = f"apiVersion: v1\nkind: ServiceAccount\nmetadata:\n  name: {name}\n  annotations:\n    {flaw}\n"
        text = f"{other}---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata: {{a: b}}\n"
        check(stores.compare(name, text.encode()), f"both refuse {text!r}")


def check_size_warning(stores: Stores) -> None:
    """In a namespace with the longest name, the warning starts at exactly the size that kubectl cannot apply."""
    namespace = "n" * 63
    stores.run([*stores.kubectl, "create", "namespace", namespace])
    stores.run([*stores.tenure, "secret", "add", "large-secret/*"])

    def print_manifest(name: str, value: bytes) -> subprocess.CompletedProcess[bytes]:
        stores.run([*stores.tenure, "put", f"{name}/a", "-"], value)
        command = [*stores.tenure, "get", "--prefix", f"{name}/", "--manifest", name]
        return subprocess.run(command, capture_output=True, check=True)

    starts = {f"large-{number}": filler.encode() * 9000 for number, filler in enumerate(FILLERS)}
    for name, start in (starts | {"large-binary": b"\xff", "large-secret": b"a"}).items():
        quiet, warned = 0, 256 << 10
        while warned - quiet > 1:
            middle = (quiet + warned) // 2
            is_warned = b"--server-side" in print_manifest(name, start + b"a" * middle).stderr
            quiet, warned = (quiet, middle) if is_warned else (middle, warned)
        command = [*stores.kubectl, "apply", "--namespace", namespace, "-f", "-"]
        stores.run(command, print_manifest(name, start + b"a" * quiet).stdout)
        too_large = print_manifest(name, start + b"a" * warned).stdout
        refusal = subprocess.run(command, input=too_large, capture_output=True, check=False).stderr
        check(b"Too long" in refusal, f"{name} gets a warning, but kubectl says {refusal[-200:]!r}")
        # kubectl sends DEL unescaped, however the manifest spells it, and a server-side apply cannot parse that.
        if b"\x7f" not in start:
            stores.run([*command, "--server-side", "--force-conflicts"], too_large)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(Path(directory))
        try:
            for name in MEMBERS:
                cluster.start_member(name)
            cluster.start_api_server(Path(sys.argv[1]).resolve(), compaction_interval="0")
            stores = Stores(cluster, sys.argv[2])
            for step in (
                check_generated_manifests,
                check_written_manifests,
                check_flaws_in_skipped_objects,
                check_size_warning,
            ):
                step(stores)
                print(f"ok: {step.__name__}", flush=True)
            stores.run([*stores.kubectl, "apply", "-f", str(ROOT / "deploy/kubernetes/examples/sidecar.yaml")])
            print("ok: the API server accepts the example of a sidecar")
        except CheckError as error:
            sys.exit(f"FAILED: {error}")
        finally:
            for name in list(cluster.processes):
                cluster.kill(name)


if __name__ == "__main__":
    main()
