#!/usr/bin/env python3
"""Walks through the runbooks of on-call.md, restoring.md and upgrading.md, and turning on TLS and authentication.

Each runbook gets three fresh members in network namespaces, with the settings of docs/production.md, and a writer
whose acknowledged writes are checked at the end. So are the encrypted backup, and the contents of the store's three
namespaces (runbook_tenants.py). Commands go to standard error, results to standard output.
With --groups there are six members, and each namespace is in its own Raft group.
Needs root, `ip`, `unshare` and `age`. All network namespaces and mounts are private, and end with the script.
"""

import argparse
import http.client
import itertools
import json
import os
import secrets
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

sys.dont_write_bytecode = True

from launcher import build_worker_environment, get_shared_group
from runbook_tenants import Tenant

GROUP_NAMESPACES = {"one": 1, "two": 2}
GROUP_MEMBERS = {1: "n1,n2,n3", 2: "n4,n5,n6"}
# A host that is not part of the cluster.
SPARE_HOST = "10.0.0.8"
SPARE_LOG = Path("spare.log")
ROOT_PASSWORD = "s3cret"
FROM_BACKUP = "--from backups --backup-key-file backups.key"


def run(command: str) -> None:
    subprocess.run(shlex.split(command), check=True)


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.1)


def create_network(hosts: dict[str, str]) -> None:
    run("mount -t tmpfs tmpfs /run")
    run("ip link add name switch up type bridge")
    run("ip address add 10.0.0.9/24 dev switch")
    for name, host in hosts.items():
        run(f"ip netns add {name}")
        run(f"ip link add name {name} up master switch type veth peer name eth0 netns {name}")
        run(f"ip -n {name} address add {host}/24 dev eth0")
        run(f"ip -n {name} link set eth0 up")
        run(f"ip -n {name} link set lo up")


@dataclass
class Load:
    """The writer's state for one namespace."""

    headers: dict[str, str] = field(default_factory=dict)
    acknowledged: dict[str, float] = field(default_factory=dict)
    numbers: Iterator[int] = field(default_factory=itertools.count)
    failed: int = 0
    unauthorized: int = 0
    # A restore is meant to drop the writes between these two times.
    rolled_back: tuple[float, float] = (0.0, 0.0)


class Writer:
    """Writes new keys in turn through all members, each on a new connection, so certificates are always checked.

    Each namespace has its own thread, so that an unavailable group does not hold up the writes to the others.
    """

    def __init__(self, hosts: dict[str, str], namespaces: list[str]) -> None:
        self.hosts = hosts
        self.tls: ssl.SSLContext | None = None
        self.loads = {namespace: Load() for namespace in namespaces}
        self.stopping = threading.Event()
        self.threads: list[threading.Thread] = []

    @property
    def failed(self) -> int:
        return sum(load.failed for load in self.loads.values())

    def request(self, host: str, method: str, path: str, body: str = "", namespace: str = "default") -> int:
        """Returns the HTTP status, or 0 if there was no response."""
        load = self.loads[namespace]
        connection = http.client.HTTPConnection(host, 2379, timeout=2)
        if self.tls:
            connection = http.client.HTTPSConnection(host, 2379, timeout=2, context=self.tls)
        try:
            connection.request(method, path, body, load.headers)
            status = connection.getresponse().status
            load.unauthorized += status == 401
            return status
        except OSError, http.client.HTTPException:
            return 0
        finally:
            connection.close()

    def write_keys(self, namespace: str) -> None:
        load = self.loads[namespace]
        hosts = itertools.cycle(self.hosts.values())
        query = "" if namespace == "default" else f"?ns={namespace}"
        while not self.stopping.wait(0.01 * len(self.loads)):
            key = f"load/{next(load.numbers)}"
            statuses = (self.request(next(hosts), "PUT", f"/v1/kv/{key}{query}", key, namespace) for _ in self.hosts)
            # Retry if the member is unavailable, or if the write was in flight when authentication came on.
            status = next((status for status in statuses if status not in (0, 401, 503)), 0)
            if status in (200, 201):
                load.acknowledged[key] = time.time()
            else:
                load.failed += 1
                print(f"writing {key} in {namespace} failed: {status or 'no member took it'}", file=sys.stderr)

    def start(self) -> None:
        self.stopping.clear()
        self.threads = [threading.Thread(target=self.write_keys, args=(namespace,)) for namespace in self.loads]
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def await_writes(self, *namespaces: str) -> None:
        """Waits for more acknowledged writes in these namespaces, or in all if none is given."""
        goals = {name: len(self.loads[name].acknowledged) + 50 // len(self.loads) for name in namespaces or self.loads}
        wait_until(
            f"writes are acknowledged in {', '.join(goals)}",
            lambda: all(len(self.loads[name].acknowledged) >= goal for name, goal in goals.items()),
        )

    def allow_rollback(self, since: datetime, *namespaces: str) -> None:
        """Accepts the loss of the writes from then until now in these namespaces, or in all if none is given."""
        for name in namespaces or self.loads:
            self.loads[name].rolled_back = (since.timestamp(), time.time())


class Cluster:
    """The members. Each has a directory with its name in the working directory."""

    def __init__(self, hosts: dict[str, str], current: Path, former: Path | None, has_groups: bool) -> None:
        self.hosts = hosts
        self.has_groups = has_groups
        # The group that each namespace besides `default` must be in at the end.
        self.placement = dict(GROUP_NAMESPACES) if has_groups else dict.fromkeys(GROUP_NAMESPACES, 0)
        self.binary = self.current = current
        self.former = former
        self.writer = Writer(hosts, ["default", *self.placement])
        self.tenants = {namespace: Tenant(self, namespace) for namespace in self.writer.loads}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.settings = {
            "data-dir": "data",
            "listen-client": "0.0.0.0:2379",
            "advertise-client": "https://HOST:2379",
            "listen-peer": "0.0.0.0:2380",
            "initial-cluster": ",".join(f"{name}=http://{host}:2380" for name, host in hosts.items()),
        }
        self.create_cluster_secret("secret")
        self.create_backup_location("backups")
        self.environment = {
            "HOME": str(Path.cwd()),
            "TENURE_ENDPOINTS": ",".join(f"http://{host}:2379" for host in self.hosts.values()),
        }
        for name in self.hosts:
            Path(name).mkdir()

    def create_cluster_secret(self, file: str) -> None:
        Path(file).touch(mode=0o600)
        Path(file).write_text(secrets.token_hex(32))
        self.settings["cluster-secret-file"] = str(Path(file).resolve())

    def create_backup_location(self, directory: str) -> None:
        location = Path(directory).resolve()
        run(f"age-keygen -o {location}.key")
        self.settings |= {"backup-to": str(location), "backup-key-file": f"{location}.key"}

    def spawn(self, command: str, credentials: dict[str, str] | None = None) -> subprocess.Popen[str]:
        """Starts a command as root, or with the variables in `credentials` in place of root's."""
        print(f"$ tenure {command}", file=sys.stderr)
        arguments = [str(self.binary), *shlex.split(command)]
        environment = self.environment
        if credentials is not None:
            environment = {name: value for name, value in environment.items() if name != "TENURE_USER"} | credentials
            # `auth enable` has saved root's login in the usual home directory.
            environment["HOME"] = str(Path("other-home").resolve())
        # `tenure lock` looks up its process group, and ours is outside the PID namespace.
        return subprocess.Popen(
            arguments,
            start_new_session=True,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
        )

    def tenure(self, command: str, code: int | None = 0, credentials: dict[str, str] | None = None) -> str:
        process = self.spawn(command, credentials)
        output = process.communicate()[0]
        print(output, end="", file=sys.stderr)
        assert code in (None, process.returncode), f"exit code {process.returncode}"
        return output

    def await_finding(self, text: str) -> None:
        wait_until(text, lambda: text in self.tenure("doctor", code=None).partition("\n")[0])

    def start(self, name: str, printed: str = "") -> None:
        """Starts a member as systemd would, with the join options of a printed command in its environment."""
        settings = {"name": name} | {
            key: value.replace("//HOST", f"//{self.hosts[name]}") for key, value in self.settings.items()
        }
        Path(name, "tenure.toml").write_text("".join(f'{key} = "{value}"\n' for key, value in settings.items()))
        variables = {"--join": "TENURE_JOIN", "--join-token": "TENURE_JOIN_TOKEN"}
        environment = {
            variables[flag]: value for flag, value in itertools.pairwise(shlex.split(printed)) if flag in variables
        }
        command = ["ip", "netns", "exec", name, str(self.binary), "serve", "--config", "tenure.toml"]
        log = Path(name, "log")
        self.processes[name] = get_shared_group().spawn(
            command, log, log, **build_worker_environment(name), **environment
        )

    def await_ready(self, *names: str) -> None:
        wait_until(
            f"{names} ready",
            lambda: all(self.writer.request(self.hosts[name], "GET", "/readyz") == 200 for name in names),
        )

    def start_all(self) -> None:
        for name in self.hosts:
            self.start(name)
        self.await_ready(*self.hosts)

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
        for name in self.hosts:
            self.stop(name)
            self.start(name)
            self.await_ready(name)

    def add_others(self) -> None:
        wait_until("n1 has its address", lambda: f"{self.hosts['n1']}:2380" in self.tenure("member ls"))
        self.add_members(*list(self.hosts)[1:])

    def add_members(self, *names: str) -> None:
        for name in names:
            self.start(name, self.tenure(f"member add {name} http://{self.hosts[name]}:2380"))
            self.await_ready(name)
            self.tenure(f"member promote {name}")

    def replace_member(self, name: str) -> None:
        with self.spawn(f"member replace {name}") as replace:
            assert replace.stdout
            self.start(name, next(line for line in replace.stdout if line.startswith("  tenure serve")))
            assert replace.wait() == 0

    def create_namespaces(self) -> None:
        for namespace, group in self.placement.items():
            if group:
                self.tenure(f"group add --on {GROUP_MEMBERS[group]}")
            self.tenants[namespace].create_namespace(group)

    def issue_certificates(self, ca: str = "tls", lasts: str = "1y") -> None:
        for name, host in self.hosts.items():
            self.tenure(f"cert issue --init --dir {ca} --server {name} --san {host} --lasts {lasts}")
            shutil.copy(f"{ca}/{name}.key", f"{name}/tls.key")
            shutil.copy(f"{ca}/{name}.crt", f"{name}/tls.crt")
        self.settings |= {"tls-cert": "tls.crt", "tls-key": "tls.key"}

    def use_tls(self, ca: str = "tls/ca.crt", client: str = "") -> None:
        context = ssl.create_default_context(cafile=ca)
        self.environment |= {
            "TENURE_CA": ca,
            "TENURE_ENDPOINTS": ",".join(f"https://{host}:2379" for host in self.hosts.values()),
        }
        if client:
            context.load_cert_chain(f"{client}.crt", f"{client}.key")
            self.environment |= {"TENURE_CERT": f"{client}.crt", "TENURE_KEY_FILE": f"{client}.key"}
        self.writer.tls = context

    def populate_tenants(self) -> None:
        for tenant in self.tenants.values():
            tenant.populate()
        self.issue_tokens()

    def record_tenants(self) -> None:
        for tenant in self.tenants.values():
            tenant.record_state()

    def enable_authentication(self) -> None:
        self.tenure(f"auth enable --user root:{ROOT_PASSWORD}")
        self.environment["TENURE_USER"] = f"root:{ROOT_PASSWORD}"

    def issue_tokens(self, *namespaces: str) -> None:
        for namespace in namespaces or self.writer.loads:
            token = self.tenure(f"--ns {namespace} token add app --as app").strip()
            self.tenants[namespace].token = token
            self.writer.loads[namespace].headers = {"Authorization": f"Bearer {token}"}

    def set_up(self) -> None:
        self.issue_certificates()
        self.use_tls()
        Path("root-password").touch(mode=0o600)
        Path("root-password").write_text(f"{ROOT_PASSWORD}\n")
        self.settings["initial-root-password-file"] = "../root-password"
        self.start_all()
        self.environment["TENURE_USER"] = f"root:{ROOT_PASSWORD}"
        self.create_namespaces()
        self.populate_tenants()
        self.record_tenants()
        self.writer.start()
        self.writer.await_writes()

    def mark_moment(self) -> datetime:
        """Returns a moment that has writes before and after it, and is in the backup."""
        groups = {0, *self.placement.values()}
        wait_until(
            "the backup has an image of each group",
            lambda: len({proof.parent for proof in Path("backups").rglob("*.proof.age")}) >= len(groups),
        )
        time.sleep(1)
        moment = datetime.now(UTC).replace(microsecond=0)
        time.sleep(2)
        return moment

    def verify(self) -> str:
        self.writer.await_writes()
        self.writer.stop()
        self.await_ready(*self.hosts)
        members = self.tenure("member ls")
        assert members.count("voter") == members.count("https://10.") == members.count("http://10.") == len(self.hosts)
        assert "CRITICAL" not in self.tenure("doctor", code=None)
        for tenant in self.tenants.values():
            tenant.verify_state()
            tenant.verify_program()
        self.verify_backup()
        self.tenure("group ls")
        for namespace, group in self.placement.items():
            assert json.loads(self.tenure(f"ns show {namespace} -o json"))["group"] == group
        return "; ".join(f"{namespace}: {self.verify_writes(namespace)}" for namespace in self.writer.loads)

    def verify_backup(self) -> None:
        command = f"backup verify --backup-key-file {self.settings['backup-key-file']} -o json"
        wait_until(
            "the backup matches the cluster",
            lambda: json.loads(self.tenure(command, code=None) or "{}").get("ok", False),
        )
        location = Path(self.settings["backup-to"])
        assert any(location.rglob("*.snap.age")), "the backup has no encrypted image"
        assert not [*location.rglob("*.snap"), *location.rglob("*.log")], "a part of the backup is not encrypted"

    def verify_writes(self, namespace: str) -> str:
        load = self.writer.loads[namespace]
        acknowledged = load.acknowledged
        since, until = load.rolled_back
        for host in self.hosts.values():
            self.tenure(f"--ns {namespace} export load/ --file stored.ndjson --endpoints https://{host}:2379")
            entries = map(json.loads, Path("stored.ndjson").read_text().splitlines())
            stored = {entry.get("key"): entry.get("value") for entry in entries}
            missing = [key for key in acknowledged if stored.get(key) != key]
            assert all(since <= acknowledged[key] <= until for key in missing), f"{namespace} lost on {host}: {missing}"
        gap = max(later - earlier for earlier, later in itertools.pairwise(acknowledged.values()))
        return (
            f"longest gap {gap:.2f} s, {len(acknowledged)} acknowledged, {load.failed} failed, "
            f"{load.unauthorized} retried after 401, {len(missing)} rolled back"
        )


def lost_disk(cluster: Cluster) -> None:
    cluster.set_up()
    cluster.tenure("leader move n3")
    if cluster.has_groups:
        cluster.tenure("group leader 1 n3")
    cluster.destroy("n3")
    cluster.await_finding("group 1 on n3 is down" if cluster.has_groups else "n3 is unreachable")
    cluster.replace_member("n3")
    if cluster.has_groups:
        # Only a voter that has caught up can lead.
        cluster.tenure("group leader 1 n3")
    # The member must also start without the join options.
    cluster.restart_in_turn()


def lost_quorum(cluster: Cluster) -> None:
    cluster.set_up()
    # Only the leader is sure to hold every acknowledged write.
    cluster.tenure("leader move n1")
    if cluster.has_groups:
        cluster.tenure("group leader 1 n1")
        cluster.tenure("group leader 2 n4")
    survivors = ("n1", "n4") if cluster.has_groups else ("n1",)
    cluster.destroy(*(name for name in cluster.hosts if name not in survivors))
    cluster.await_finding("no quorum")
    cluster.stop(*survivors)
    for name in survivors:
        Path(name, "data").rename(f"{name}/old")
    cluster.tenure("recover --data-dir n1/old --into n1/data --name n1 --force-new-cluster")
    cluster.start("n1")
    cluster.await_ready("n1")
    if cluster.has_groups:
        cluster.tenure("recover --data-dir n4/old --group 2 --into two.snap")
        cluster.tenants["two"].create_namespace()
        cluster.tenure("--ns two snapshot restore two.snap --confirm two")
        cluster.tenants["two"].add_guest()
        cluster.issue_tokens("two")
        cluster.placement = dict.fromkeys(cluster.placement, 0)
    wait_until("n1 has its key", lambda: "now identify this member by its key" in Path("n1/log").read_text())
    cluster.add_others()


def lose_group(cluster: Cluster) -> None:
    """Destroys the majority of group 2 and removes those members."""
    # Only the leader is sure to hold every acknowledged write.
    cluster.tenure("group leader 2 n4")
    cluster.destroy("n5", "n6")
    wait_until("doctor reports group 2", lambda: "group 2 has no leader" in cluster.tenure("doctor", code=None))
    cluster.writer.await_writes("default", "one")
    for name in ("n5", "n6"):
        cluster.tenure(f"member remove {name} --force --yes")
    wait_until("group 2 is lost", lambda: "lost" in cluster.tenure("group ls").split())


def rebuild_group(cluster: Cluster) -> None:
    """Moves the restored namespace from group 0 to a new group on the old group's machines."""
    assert json.loads(cluster.tenure("ns show two -o json"))["group"] == 0
    cluster.issue_tokens("two")
    cluster.writer.await_writes()
    cluster.add_members("n5", "n6")
    cluster.tenure(f"group add --on {GROUP_MEMBERS[2]}")
    cluster.tenure("ns move two --group 3")
    cluster.tenure("group remove 2")
    cluster.placement["two"] = 3


def lost_group_backup(cluster: Cluster) -> None:
    cluster.set_up()
    moment = cluster.mark_moment()
    lose_group(cluster)
    cluster.writer.allow_rollback(moment, "two")
    cluster.tenure(f"restore {FROM_BACKUP} --lost-group 2 --confirm tenure")
    rebuild_group(cluster)


def lost_group_survivor(cluster: Cluster) -> None:
    cluster.set_up()
    lose_group(cluster)
    cluster.stop("n4")
    cluster.tenure("recover --data-dir n4/data --group 2 --into two.snap")
    cluster.start("n4")
    cluster.await_ready("n4")
    cluster.tenure("snapshot restore two.snap --lost-group 2 --confirm tenure")
    rebuild_group(cluster)


def full_disk(cluster: Cluster) -> None:
    def fill(name: str) -> None:
        run(f"fallocate -l {shutil.disk_usage(name).free - (8 << 20)} {name}/ballast")

    for name in cluster.hosts:
        run(f"mount -t tmpfs -o size=512m tmpfs {name}")
    cluster.set_up()
    fill("n3")
    cluster.await_finding("The member will exit")
    time.sleep(6)
    assert cluster.writer.failed == 0
    fill("n2")
    if cluster.has_groups:
        # Only group 1 has no majority with free space.
        wait_until("group 1 refuses writes", lambda: cluster.writer.loads["one"].failed > 0)
        cluster.writer.await_writes("default", "two")
    cluster.await_finding("Writes that add data are refused")
    for name in cluster.hosts:
        Path(name, "ballast").unlink(missing_ok=True)
    cluster.tenure("top --once")
    cluster.tenure("compact --keep-revisions 0")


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


def start_spare(cluster: Cluster, options: str) -> None:
    """Starts a server on the spare host, with a new log."""
    command = f"ip netns exec spare {cluster.binary} serve --listen-peer {SPARE_HOST}:2380 {options}"
    SPARE_LOG.write_text("")
    cluster.processes["spare"] = get_shared_group().spawn(shlex.split(command), SPARE_LOG, SPARE_LOG)


def expect_refusal(cluster: Cluster, options: str, reason: str) -> None:
    start_spare(cluster, options)
    wait_until(f"the spare host logs '{reason}'", lambda: reason in SPARE_LOG.read_text())
    cluster.stop("spare")
    assert SPARE_HOST not in cluster.tenure("member ls")


def stolen_disk(cluster: Cluster) -> None:
    cluster.set_up()
    cluster.stop("n3")
    Path("n3/data").rename("stolen")
    cluster.replace_member("n3")
    # Until it is changed, the secret alone admits a member.
    join = f"--join http://{cluster.hosts['n1']}:2380 --cluster-secret-file secret"
    start_spare(cluster, f"--name stranger --data-dir stranger {join}")
    wait_until("the stranger has joined", lambda: "stranger" in cluster.tenure("member ls"))
    cluster.stop("spare")

    cluster.create_cluster_secret("secret-new")
    cluster.create_backup_location("backups-new")
    cluster.restart_in_turn()
    cluster.tenure("member remove stranger")

    cluster.tenure("cert init --dir tls-new")
    Path("both.crt").write_text(Path("tls/ca.crt").read_text() + Path("tls-new/ca.crt").read_text())
    cluster.use_tls("both.crt")
    cluster.issue_certificates("tls-new")
    time.sleep(2)
    cluster.use_tls("tls-new/ca.crt")
    cluster.restart_in_turn()

    cluster.tenure("user passwd root:changed")
    cluster.tenure("user ls", code=6)
    cluster.environment["TENURE_USER"] = "root:changed"
    for tenant in cluster.tenants.values():
        old_login, old_token = tenant.owner_login, tenant.token
        tenant.password = "second"
        tenant.administer(f"user passwd {tenant.owner_login}")
        [listed] = json.loads(tenant.administer("token ls -o json"))["tokens"]
        cluster.issue_tokens(tenant.name)
        tenant.administer(f"token revoke {listed['id']}")
        for credentials in ({"TENURE_USER": old_login}, {"TENURE_TOKEN": old_token}):
            cluster.tenure(f"--ns {tenant.name} get pay/key", code=6, credentials=credentials)
    cluster.verify_backup()
    shutil.rmtree("backups")

    expect_refusal(cluster, f"--name stranger --data-dir stranger-again {join}", "requires credentials")
    expect_refusal(cluster, "--name n3 --data-dir stolen --cluster-secret-file secret", "removed")
    assert "cluster-secret" not in cluster.tenure("doctor -o json", code=None)


def damage(tenant: Tenant) -> None:
    """Makes decisions that a restore must keep, and then damages data that it must bring back."""
    tenant.change_password()
    tenant.administer("role set viewer --read shop/")
    tenant.administer("secret add bank/")
    tenant.administer("guard bank/ --lock bank")
    tenant.record_state()
    tenant.administer("put shop/host wrong")
    tenant.administer("del pay/key")


def restore_running(cluster: Cluster) -> None:
    cluster.set_up()
    moment = cluster.mark_moment()
    cluster.writer.stop()
    cluster.writer.allow_rollback(moment)
    for tenant in cluster.tenants.values():
        damage(tenant)
    cluster.tenure("snapshot save before-restore.snap")
    cluster.tenure(f"backup status {FROM_BACKUP}")
    cluster.tenure(f"restore {FROM_BACKUP} --at {moment.isoformat()} --confirm tenure")
    cluster.writer.start()


def restore_lost(cluster: Cluster) -> None:
    cluster.set_up()
    moment = cluster.mark_moment()
    cluster.destroy(*cluster.hosts)
    cluster.writer.allow_rollback(moment)
    members = cluster.settings["initial-cluster"]
    for name in cluster.hosts:
        cluster.tenure(f"restore {FROM_BACKUP} --name {name} --data-dir {name}/data --initial-cluster {members}")
    cluster.placement = dict.fromkeys(cluster.placement, 0)
    cluster.start_all()


def restore_namespace(cluster: Cluster) -> None:
    cluster.set_up()
    moment = cluster.mark_moment()
    damaged, deleted = cluster.tenants["one"], cluster.tenants["two"]
    damage(damaged)
    cluster.tenure("ns remove two --confirm two")
    deleted.create_namespace(cluster.placement["two"])
    for tenant in (damaged, deleted):
        tenant.administer(f"snapshot save before-restore-{tenant.name}.snap")
        tenant.administer(f"restore {FROM_BACKUP} --at {moment.isoformat()} --confirm {tenant.name}")
        cluster.writer.allow_rollback(moment, tenant.name)
    cluster.issue_tokens(deleted.name)
    deleted.add_guest()


def restore_prefix(cluster: Cluster) -> None:
    cluster.set_up()
    moment = cluster.mark_moment().isoformat()
    for namespace, confirmation in (("default", "tenure"), ("two", "two")):
        tenant = cluster.tenants[namespace]
        for command in (
            f"revert --to {moment} --yes",
            f"restore {FROM_BACKUP} --at {moment} --confirm {confirmation} --prefix",
        ):
            for key in ("shop/host", "shop/later", "pay/key", "jobs/last"):
                tenant.administer(tenant.with_lock(f"put {key} wrong"))
            tenant.administer(f"{command} shop/")
            assert "hunter2" not in tenant.administer(f"{command} pay/ --include-secrets")
            tenant.administer(tenant.with_lock(f"{command} jobs/"))
            tenant.verify_state()


def change_after_upgrade(tenant: Tenant) -> None:
    """Leaves keys that the old schema refuses and a schema that refuses the old keys, a new secret and a new guard."""
    tenant.administer("put shop/url db://new")
    tenant.set_schema("url")
    tenant.administer("del shop/host")
    tenant.administer("secret add bank/")
    tenant.administer("put bank/key swordfish")
    tenant.administer("guard bank/ --lock bank")
    tenant.record_state()


def list_revisions(cluster: Cluster) -> list[int]:
    return [namespace["revision"] for namespace in json.loads(cluster.tenure("ns ls -o json"))["namespaces"]]


def way_back(cluster: Cluster) -> None:
    assert cluster.former, "this runbook needs --former"
    cluster.binary = cluster.former
    cluster.set_up()
    cluster.tenure("snapshot save before.snap --backup-key-file backups.key")
    cluster.binary = cluster.current
    cluster.restart_in_turn()
    for tenant in cluster.tenants.values():
        change_after_upgrade(tenant)
    # The snapshot lacks this namespace, and its exports of schemas, secrets and guards are empty.
    cluster.tenure("ns add later")
    cluster.tenure("--ns later put color blue")
    # This is ahead of the clock, as the revisions after a `recover` can be.
    cluster.tenure(f"--ns later put _tenure/revision {1 << 50}")
    namespaces = [*cluster.tenants, "later"]
    cluster.writer.await_writes()
    cluster.writer.stop()
    for namespace in namespaces:
        cluster.tenure(f"--ns {namespace} export --file {namespace}.keys.ndjson")
        for kind in ("guards", "schemas", "secrets"):
            cluster.tenure(f"--ns {namespace} export _tenure/{kind}/ --file {namespace}.{kind}.ndjson")
    highest = max(list_revisions(cluster))
    cluster.stop(*cluster.hosts)
    for name in cluster.hosts:
        Path(name, "data").rename(f"{name}/old")
    cluster.binary = cluster.former
    del cluster.settings["initial-cluster"]
    cluster.settings["advertise-peer"] = "http://HOST:2380"
    restore = "snapshot restore before.snap --backup-key-file backups.key --name n1 --data-dir n1/data"
    cluster.tenure(f"{restore} --bump-revision {highest}")
    cluster.start("n1")
    cluster.await_ready("n1")
    cluster.tenure("ns add later")
    assert min(list_revisions(cluster)) > highest, "a fencing token can repeat"
    for namespace in namespaces:
        for kind in ("guards", "schemas", "secrets"):
            cluster.tenure(f"--ns {namespace} del --prefix _tenure/{kind}/ --yes")
        cluster.tenure(f"--ns {namespace} del --all --yes")
        for kind in ("secrets", "keys", "schemas", "guards"):
            if Path(f"{namespace}.{kind}.ndjson").stat().st_size:
                cluster.tenure(f"--ns {namespace} import {namespace}.{kind}.ndjson")
    cluster.add_others()
    assert cluster.tenure("--ns later get color").strip() == "blue"
    for tenant in cluster.tenants.values():
        assert "swordfish" not in tenant.administer("history bank/key")
    cluster.writer.start()


def turn_on_security(cluster: Cluster) -> None:
    cluster.settings |= {"advertise-client": "http://HOST:2379", "allow-open-access": "true"}
    cluster.start_all()
    cluster.create_namespaces()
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
    cluster.populate_tenants()
    cluster.writer.await_writes()
    cluster.enable_authentication()
    cluster.record_tenants()
    del cluster.settings["allow-open-access"]
    cluster.restart_in_turn()
    cluster.writer.await_writes()
    assert cluster.writer.failed == 0


RUNBOOKS = {
    runbook.__name__.replace("_", "-"): runbook
    for runbook in (
        lost_disk,
        lost_quorum,
        lost_group_backup,
        lost_group_survivor,
        full_disk,
        expired_certificate,
        replaced_ca,
        lost_root_password,
        stolen_disk,
        restore_running,
        restore_lost,
        restore_namespace,
        restore_prefix,
        way_back,
        turn_on_security,
    )
}


def walk(runbook: str, hosts: dict[str, str], current: Path, former: Path | None, has_groups: bool) -> None:
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        cluster = Cluster(hosts, current, former, has_groups)
        try:
            RUNBOOKS[runbook](cluster)
            print(f"{runbook}: {cluster.verify()}", flush=True)
        except AssertionError, TimeoutError:
            for name in cluster.processes:
                log = SPARE_LOG if name == "spare" else Path(name, "log")
                print(name, *log.read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
            raise
        finally:
            cluster.writer.stop()
            cluster.stop(*cluster.processes)
            for name in filter(os.path.ismount, cluster.hosts):
                run(f"umount {name}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--former", type=Path, help="the former release's binary, for way-back")
    parser.add_argument("--only", nargs="+", choices=RUNBOOKS)
    parser.add_argument("--groups", action="store_true", help="use six members and two more Raft groups")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    excluded = ("way-back",) if arguments.groups else ("lost-group-backup", "lost-group-survivor")
    runbooks = arguments.only or [runbook for runbook in RUNBOOKS if runbook not in excluded]
    for runbook in runbooks:
        if runbook in excluded:
            parser.error(f"{runbook} {'does not work with' if arguments.groups else 'needs'} --groups")
    if not arguments.isolated:
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        os.execvp("unshare", [*unshare, sys.executable, *sys.argv, "--isolated"])
    current, former = arguments.binary.resolve(), arguments.former and arguments.former.resolve()
    hosts = {f"n{number}": f"10.0.0.{number}" for number in range(1, 7 if arguments.groups else 4)}
    create_network(hosts | {"spare": SPARE_HOST})
    for runbook in runbooks:
        walk(runbook, hosts, current, former, arguments.groups)


if __name__ == "__main__":
    main()
