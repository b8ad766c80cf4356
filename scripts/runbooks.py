#!/usr/bin/env python3
"""Walks through the runbooks of docs/on-call.md, and through turning on TLS and authentication.

Each runbook gets three fresh members in network namespaces, with the settings of docs/production.md, and a writer
whose acknowledged writes are checked at the end. Commands go to standard error, results to standard output.
Needs root, `ip` and `unshare`. All namespaces and mounts are private, and end with the script.
"""

import argparse
import http.client
import itertools
import json
import os
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

HOSTS = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}
INITIAL_CLUSTER = ",".join(f"{name}=http://{host}:2380" for name, host in HOSTS.items())


def run(command: str) -> None:
    subprocess.run(shlex.split(command), check=True)


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.1)


def create_network() -> None:
    run("mount -t tmpfs tmpfs /run")
    run("ip link add name switch up type bridge")
    run("ip address add 10.0.0.9/24 dev switch")
    for name, host in HOSTS.items():
        run(f"ip netns add {name}")
        run(f"ip link add name {name} up master switch type veth peer name eth0 netns {name}")
        run(f"ip -n {name} address add {host}/24 dev eth0")
        run(f"ip -n {name} link set eth0 up")
        run(f"ip -n {name} link set lo up")


class Writer:
    """Writes new keys in turn through all members, each on a new connection, so certificates are always checked."""

    def __init__(self) -> None:
        self.tls: ssl.SSLContext | None = None
        self.headers: dict[str, str] = {}
        self.acknowledged: dict[str, float] = {}
        self.failed = self.unauthorized = 0
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.thread = threading.Thread()

    def request(self, host: str, method: str, path: str, body: str = "") -> int:
        """Returns the status, or 0 if there was no answer."""
        connection = http.client.HTTPConnection(host, 2379, timeout=2)
        if self.tls:
            connection = http.client.HTTPSConnection(host, 2379, timeout=2, context=self.tls)
        try:
            connection.request(method, path, body, self.headers)
            status = connection.getresponse().status
            self.unauthorized += status == 401
            return status
        except (OSError, http.client.HTTPException):
            return 0
        finally:
            connection.close()

    def write_keys(self) -> None:
        hosts = itertools.cycle(HOSTS.values())
        while not self.stopping.wait(0.01):
            key = f"load/{next(self.numbers)}"
            statuses = (self.request(next(hosts), "PUT", f"/v1/kv/{key}", key) for _ in HOSTS)
            # Retry if the member is unavailable, or if the write was in flight when authentication came on.
            if next((status for status in statuses if status not in (0, 401, 503)), 0) in (200, 201):
                self.acknowledged[key] = time.time()
            else:
                self.failed += 1

    def start(self) -> None:
        self.stopping.clear()
        self.thread = threading.Thread(target=self.write_keys)
        self.thread.start()

    def stop(self) -> None:
        self.stopping.set()
        if self.thread.is_alive():
            self.thread.join()

    def await_writes(self) -> None:
        goal = len(self.acknowledged) + 50
        wait_until("writes are acknowledged", lambda: len(self.acknowledged) >= goal)


class Cluster:
    """Three members, each with a directory of its name in the current one."""

    def __init__(self, current: Path, former: Path | None) -> None:
        self.binary = self.current = current
        self.former = former
        self.writer = Writer()
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.settings = {
            "data-dir": "data",
            "listen-client": "0.0.0.0:2379",
            "advertise-client": "https://HOST:2379",
            "listen-peer": "0.0.0.0:2380",
            "initial-cluster": INITIAL_CLUSTER,
            "backup-to": str(Path("backups").resolve()),
        }
        self.environment = {
            "HOME": str(Path.cwd()),
            "TENURE_ENDPOINTS": ",".join(f"{host}:2379" for host in HOSTS.values()),
        }
        # A restore of everything is meant to drop the writes between these two times.
        self.rolled_back = (0.0, 0.0)
        for name in HOSTS:
            Path(name).mkdir()

    def spawn(self, command: str) -> subprocess.Popen[str]:
        print(f"$ tenure {command}", file=sys.stderr)
        arguments = [str(self.binary), *shlex.split(command)]
        return subprocess.Popen(
            arguments, env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True
        )

    def tenure(self, command: str, code: int | None = 0) -> str:
        process = self.spawn(command)
        output = process.communicate()[0]
        print(output, end="", file=sys.stderr)
        assert code in (None, process.returncode), f"exit code {process.returncode}"
        return output

    def await_finding(self, text: str) -> None:
        wait_until(text, lambda: text in self.tenure("doctor", code=None).partition("\n")[0])

    def start(self, name: str, printed: str = "") -> None:
        """Starts a member as systemd would, with the join options of a printed command in its environment."""
        settings = {"name": name} | {
            key: value.replace("//HOST", f"//{HOSTS[name]}") for key, value in self.settings.items()
        }
        Path(name, "tenure.toml").write_text("".join(f'{key} = "{value}"\n' for key, value in settings.items()))
        variables = {"--join": "TENURE_JOIN", "--join-token": "TENURE_JOIN_TOKEN"}
        environment = {
            variables[flag]: value for flag, value in itertools.pairwise(shlex.split(printed)) if flag in variables
        }
        command = ["ip", "netns", "exec", name, str(self.binary), "serve", "--config", "tenure.toml"]
        with Path(name, "log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command, cwd=name, env={"PATH": os.environ["PATH"], **environment}, stdout=log, stderr=log
            )

    def await_ready(self, *names: str) -> None:
        wait_until(
            f"{names} ready", lambda: all(self.writer.request(HOSTS[name], "GET", "/readyz") == 200 for name in names)
        )

    def start_all(self) -> None:
        for name in HOSTS:
            self.start(name)
        self.await_ready(*HOSTS)

    def stop(self, *names: str) -> None:
        for name in names:
            self.processes[name].terminate()
        for name in names:
            self.processes[name].wait()

    def destroy(self, *names: str) -> None:
        for name in names:
            self.processes[name].kill()
        for name in names:
            self.processes[name].wait()
            shutil.rmtree(f"{name}/data")

    def restart_in_turn(self) -> None:
        for name in HOSTS:
            self.stop(name)
            self.start(name)
            self.await_ready(name)

    def add_others(self) -> None:
        wait_until("n1 has its key", lambda: "now identify this member by its key" in Path("n1/log").read_text())
        wait_until("n1 has its address", lambda: f"{HOSTS['n1']}:2380" in self.tenure("member ls"))
        for name in ("n2", "n3"):
            self.start(name, self.tenure(f"member add {name} http://{HOSTS[name]}:2380"))
            self.await_ready(name)
            self.tenure(f"member promote {name}")

    def issue_certificates(self, ca: str = "tls", lasts: str = "1y") -> None:
        for name, host in HOSTS.items():
            self.tenure(f"cert issue --init --dir {ca} --server {name} --san {host} --lasts {lasts}")
            shutil.copy(f"{ca}/{name}.key", f"{name}/tls.key")
            shutil.copy(f"{ca}/{name}.crt", f"{name}/tls.crt")
        self.settings |= {"tls-cert": "tls.crt", "tls-key": "tls.key"}

    def use_tls(self, ca: str = "tls/ca.crt", client: str = "") -> None:
        context = ssl.create_default_context(cafile=ca)
        self.environment |= {
            "TENURE_CA": ca,
            "TENURE_ENDPOINTS": ",".join(f"https://{host}:2379" for host in HOSTS.values()),
        }
        if client:
            context.load_cert_chain(f"{client}.crt", f"{client}.key")
            self.environment |= {"TENURE_CERT": f"{client}.crt", "TENURE_KEY_FILE": f"{client}.key"}
        self.writer.tls = context

    def enable_authentication(self) -> None:
        self.tenure("role set app --read load/ --write load/")
        self.tenure("user add app --no-password --role app")
        self.issue_token()
        self.writer.await_writes()
        self.tenure("auth enable --user root:s3cret")
        self.environment["TENURE_USER"] = "root:s3cret"

    def issue_token(self) -> None:
        self.writer.headers = {"Authorization": "Bearer " + self.tenure("token add app --as app").strip()}

    def set_up(self) -> None:
        self.issue_certificates()
        self.use_tls()
        self.start_all()
        self.writer.start()
        self.enable_authentication()
        self.writer.await_writes()

    def mark_moment(self) -> datetime:
        """Returns a moment that has writes before and after it, and is in the backup."""
        wait_until("the backup has an image", lambda: any(Path("backups").rglob("*.proof")))
        time.sleep(1)
        moment = datetime.now(UTC).replace(microsecond=0)
        time.sleep(2)
        return moment

    def verify(self) -> str:
        self.writer.await_writes()
        self.writer.stop()
        self.await_ready(*HOSTS)
        members = self.tenure("member ls")
        assert members.count("voter") == members.count("https://10.") == members.count("http://10.") == len(HOSTS)
        assert "NOW " not in self.tenure("doctor", code=None)
        acknowledged = self.writer.acknowledged
        since, until = self.rolled_back
        for host in HOSTS.values():
            self.tenure(f"export load/ --file stored.ndjson --endpoints https://{host}:2379")
            entries = map(json.loads, Path("stored.ndjson").read_text().splitlines())
            stored = {entry.get("key"): entry.get("value") for entry in entries}
            missing = [key for key in acknowledged if stored.get(key) != key]
            assert all(since <= acknowledged[key] <= until for key in missing), f"lost on {host}: {missing}"
        gap = max(later - earlier for earlier, later in itertools.pairwise(acknowledged.values()))
        return (
            f"longest gap {gap:.2f} s, {len(acknowledged)} acknowledged, {self.writer.failed} failed, "
            f"{self.writer.unauthorized} retried after 401, {len(missing)} rolled back"
        )


def lost_disk(cluster: Cluster) -> None:
    cluster.set_up()
    cluster.tenure("leader move n3")
    cluster.destroy("n3")
    cluster.await_finding("n3 does not answer")
    with cluster.spawn("member replace n3") as replace:
        assert replace.stdout
        cluster.start("n3", next(line for line in replace.stdout if line.startswith("  tenure serve")))
        assert replace.wait() == 0
    # The member must also start without the join options.
    cluster.restart_in_turn()


def lost_quorum(cluster: Cluster) -> None:
    cluster.set_up()
    # Only the leader is sure to hold every acknowledged write.
    cluster.tenure("leader move n1")
    cluster.destroy("n2", "n3")
    cluster.await_finding("no quorum")
    cluster.stop("n1")
    Path("n1/data").rename("n1/old")
    cluster.tenure("recover --data-dir n1/old --into n1/data --name n1 --force-new-cluster")
    cluster.start("n1")
    cluster.await_ready("n1")
    cluster.add_others()


def full_disk(cluster: Cluster) -> None:
    def fill(name: str) -> None:
        run(f"fallocate -l {shutil.disk_usage(name).free - (8 << 20)} {name}/ballast")

    for name in HOSTS:
        run(f"mount -t tmpfs -o size=512m tmpfs {name}")
    cluster.set_up()
    fill("n3")
    cluster.await_finding("writes go on")
    time.sleep(6)
    assert cluster.writer.failed == 0
    fill("n2")
    cluster.await_finding("growth is refused")
    for name in ("n2", "n3"):
        Path(name, "ballast").unlink()
    cluster.tenure("top --once")
    cluster.tenure("compact --keep 1s")


def expired_certificate(cluster: Cluster) -> None:
    cluster.set_up()
    cluster.issue_certificates(lasts="5s")
    wait_until("all certificates expire", lambda: cluster.writer.failed > 0)
    assert "renew" in cluster.tenure("doctor", code=10)
    cluster.issue_certificates()


def replaced_ca(cluster: Cluster) -> None:
    def trust(*directories: str, client: str) -> None:
        Path("ca.crt").write_text("".join(Path(directory, "ca.crt").read_text() for directory in directories))
        cluster.use_tls("ca.crt", client)
        time.sleep(2)

    cluster.set_up()
    cluster.tenure("cert issue --client app")
    trust("tls", client="tls/app")
    cluster.settings["tls-client-ca"] = "../ca.crt"
    cluster.restart_in_turn()
    cluster.tenure("cert init --dir tls-new")
    trust("tls", "tls-new", client="tls/app")
    cluster.issue_certificates("tls-new")
    cluster.tenure("cert issue --dir tls-new --client app")
    trust("tls", "tls-new", client="tls-new/app")
    trust("tls-new", client="tls-new/app")
    assert "does not trust" in cluster.tenure("doctor --cert tls/app.crt --key tls/app.key", code=10)
    assert cluster.writer.failed == 0


def lost_root_password(cluster: Cluster) -> None:
    cluster.set_up()
    Path("password").write_text("changed")
    cluster.tenure("auth reset-root --data-dir n2/data --password-file password")
    cluster.tenure("user ls", code=6)
    cluster.environment["TENURE_USER"] = "root:changed"


def restore_running(cluster: Cluster) -> None:
    cluster.set_up()
    moment = cluster.mark_moment()
    cluster.writer.stop()
    cluster.rolled_back = (moment.timestamp(), time.time())
    cluster.tenure("snapshot save before-restore.snap")
    cluster.tenure("backup status --from backups")
    cluster.tenure(f"restore --from backups --at {moment.isoformat()} --confirm tenure")
    cluster.issue_token()
    cluster.writer.start()


def restore_lost(cluster: Cluster) -> None:
    cluster.set_up()
    moment = cluster.mark_moment()
    cluster.destroy(*HOSTS)
    cluster.rolled_back = (moment.timestamp(), time.time())
    for name in HOSTS:
        cluster.tenure(
            f"restore --from backups --name {name} --data-dir {name}/data --initial-cluster {INITIAL_CLUSTER}"
        )
    cluster.start_all()


def restore_namespace(cluster: Cluster) -> None:
    cluster.set_up()
    cluster.tenure("ns create team-b")
    cluster.tenure("--ns team-b put color blue")
    moment = cluster.mark_moment()
    cluster.tenure("ns delete team-b --confirm team-b")
    cluster.tenure("ns create team-b")
    cluster.tenure("--ns team-b snapshot save before-restore.snap")
    cluster.tenure(f"--ns team-b restore --from backups --at {moment.isoformat()} --confirm team-b")
    assert cluster.tenure("--ns team-b get color").strip() == "blue"


def restore_prefix(cluster: Cluster) -> None:
    cluster.set_up()
    cluster.tenure("put app/color blue")
    moment = cluster.mark_moment().isoformat()
    for command in (
        f"revert app/ --to {moment} --yes",
        f"restore --from backups --at {moment} --confirm tenure --prefix app/",
    ):
        cluster.tenure("put app/color red")
        cluster.tenure("put app/later x")
        cluster.tenure(command)
        assert cluster.tenure("get app/color").strip() == "blue"
        cluster.tenure("get app/later", code=3)


def way_back(cluster: Cluster) -> None:
    assert cluster.former, "this runbook needs --former"
    cluster.binary = cluster.former
    cluster.set_up()
    cluster.tenure("put deleted x")
    cluster.tenure("snapshot save before.snap")
    cluster.binary = cluster.current
    cluster.restart_in_turn()
    cluster.tenure("del deleted")
    cluster.writer.await_writes()
    cluster.writer.stop()
    cluster.tenure("export --file now.ndjson")
    cluster.stop(*HOSTS)
    for name in HOSTS:
        Path(name, "data").rename(f"{name}/old")
    cluster.binary = cluster.former
    del cluster.settings["initial-cluster"]
    cluster.settings["advertise-peer"] = "http://HOST:2380"
    cluster.tenure("snapshot restore before.snap --name n1 --data-dir n1/data")
    cluster.start("n1")
    cluster.await_ready("n1")
    cluster.tenure("del --all --yes")
    cluster.tenure("import now.ndjson")
    cluster.add_others()
    cluster.tenure("get deleted", code=3)
    cluster.writer.start()


def turn_on_security(cluster: Cluster) -> None:
    cluster.settings["advertise-client"] = "http://HOST:2379"
    cluster.start_all()
    cluster.writer.start()
    cluster.writer.await_writes()
    cluster.issue_certificates()
    cluster.settings["tls-mode"] = "allow"
    cluster.restart_in_turn()
    cluster.use_tls()
    cluster.settings |= {"tls-mode": "prefer", "advertise-client": "https://HOST:2379"}
    cluster.restart_in_turn()
    del cluster.settings["tls-mode"]
    cluster.restart_in_turn()
    cluster.enable_authentication()
    cluster.writer.await_writes()
    assert cluster.writer.failed == 0


RUNBOOKS = {
    runbook.__name__.replace("_", "-"): runbook
    for runbook in (
        lost_disk,
        lost_quorum,
        full_disk,
        expired_certificate,
        replaced_ca,
        lost_root_password,
        restore_running,
        restore_lost,
        restore_namespace,
        restore_prefix,
        way_back,
        turn_on_security,
    )
}


def walk(runbook: str, current: Path, former: Path | None) -> None:
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        cluster = Cluster(current, former)
        try:
            RUNBOOKS[runbook](cluster)
            print(f"{runbook}: {cluster.verify()}", flush=True)
        except (AssertionError, TimeoutError):
            for name in cluster.processes:
                print(name, *Path(name, "log").read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
            raise
        finally:
            cluster.writer.stop()
            cluster.stop(*cluster.processes)
            for name in filter(os.path.ismount, HOSTS):
                run(f"umount {name}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--former", type=Path, help="the former release's binary, for way-back")
    parser.add_argument("--only", nargs="+", choices=RUNBOOKS, default=RUNBOOKS)
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if not arguments.isolated:
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        os.execvp("unshare", [*unshare, sys.executable, *sys.argv, "--isolated"])
    current, former = arguments.binary.resolve(), arguments.former and arguments.former.resolve()
    create_network()
    for runbook in arguments.only:
        walk(runbook, current, former)


if __name__ == "__main__":
    main()
