//! Encryption at rest, through the command line. The tests search the members' files for a marker.

use crate::support::members::Cluster;
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tenure_test_support::node::{Node, TempDataDir};
use tenure_test_support::run::{CommandOutput, run_tenure};
use tenure_test_support::wait::eventually;

const MARKER: &str = "planted-3e9b71c4";
const PATIENCE: Duration = Duration::from_secs(120);
const ERASE: &str = "compact --keep 3650d --erase --yes";

/// A directory with the key files `a` and `b`, and the passphrase `backup-key`.
struct Files(tempfile::TempDir);

impl Files {
    fn new() -> Self {
        let files = Self(tempfile::tempdir().unwrap());
        for (name, text) in [("a", "a1".repeat(32)), ("b", "b2".repeat(32)), ("backup-key", "a passphrase".to_owned())]
        {
            std::fs::write(files.path(name), text).unwrap();
        }
        files
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn key(&self, name: &str) -> String {
        format!("--encryption-key-file={}", self.path(name))
    }

    fn old_key(&self, name: &str) -> String {
        format!("--old-encryption-key-file={}", self.path(name))
    }
}

fn try_run(url: &str, command: &str) -> CommandOutput {
    run_tenure(url, &command.split_whitespace().collect::<Vec<_>>())
}

#[track_caller]
fn run(url: &str, command: &str) -> String {
    try_run(url, command).assert_exit_code(0).stdout
}

/// Returns the files that have the marker or a private key, one on each line.
fn find_secrets(dir: &Path) -> String {
    let mut grep = Command::new("grep");
    grep.env("LC_ALL", "C").args(["-rlF", "-e", MARKER, "-e", "PRIVATE KEY", "."]).current_dir(dir);
    String::from_utf8(grep.output().unwrap().stdout).unwrap()
}

fn read_tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let read = |path: PathBuf| match path.is_dir() {
        true => read_tree(&path),
        false => std::fs::read(&path).ok().map(|bytes| (path, bytes)).into_iter().collect(),
    };
    paths.flat_map(read).collect()
}

/// Returns the error of a member that must not start, and checks that it has changed nothing.
#[track_caller]
fn expect_refusal(dir: &Path, arguments: &str) -> String {
    let before = read_tree(dir);
    let listen = "--listen-client=127.0.0.1:0 --listen-peer=127.0.0.1:0";
    let refused = try_run("", &format!("serve --data-dir={} {listen} {arguments}", dir.display()));
    assert!(read_tree(dir) == before, "VIOLATION: a file has changed");
    refused.stderr
}

async fn wait_for_state(node: &Node, wanted: Option<&str>) {
    let has_state = async || node.get_raw("/v1/status").json()["encryption"]["state"].as_str() == wanted;
    eventually(&format!("the encryption is {wanted:?}"), PATIENCE, has_state).await;
}

async fn restart_with(mut node: Node, data: &TempDataDir, arguments: &[&str]) -> Node {
    node.kill();
    Node::start_with(data, arguments).await
}

/// Plants keys, values and an account, with crashes, a repair, a restore, a backup and a move. Returns the files in which
/// they were seen at any step.
async fn run_workload(files: &Files, key: &[&str]) -> String {
    let backups =
        [format!("--backup-to={}", files.path("backups")), format!("--backup-key-file={}", files.path("backup-key"))];
    let arguments = [key, &["--snapshot-bytes=256KiB", "--value-cache-bytes=1MiB", &backups[0], &backups[1]]].concat();
    let mut cluster = Cluster::start(1, &arguments).await;
    cluster.join_new_member().await;
    let (url, mut seen) = (format!("http://{}", cluster.client_address(0)), String::new());
    let mut search = |cluster: &Cluster| seen.extend([0, 1].map(|member| find_secrets(&cluster.data_dir(member))));
    let retry = async |command: &str| eventually(command, PATIENCE, async || try_run(&url, command).code == 0).await;

    retry("ns create team").await;
    run(&url, &format!("role add {MARKER}"));
    let large = MARKER.repeat(2_000);
    for number in 0..40 {
        run(&url, &format!("put {MARKER}/{number} {large}"));
        run(&url, &format!("--ns team put {MARKER}/{number} {}", MARKER.repeat(60)));
    }
    search(&cluster);

    let snapshot = format!("{} {}", files.path("saved"), backups[1]);
    run(&url, &format!("snapshot save --force {snapshot}"));
    retry(&format!("snapshot restore {snapshot} --confirm tenure")).await;
    search(&cluster);
    retry("group add --on n2").await;
    retry("ns move team --group 1").await;
    retry("backup verify --backup-key-file {}".replace("{}", &files.path("backup-key")).as_str()).await;
    search(&cluster);

    run(&url, &format!("put {MARKER}/last {large}"));
    cluster.kill(1);
    for path in read_tree(&cluster.data_dir(1).join("snapshot")).into_keys() {
        if path.extension().is_some_and(|extension| extension == "values") {
            std::fs::File::options().write(true).open(path).unwrap().write_all_at(b"damage", 5_000).unwrap();
        }
    }
    let log =
        read_tree(&cluster.data_dir(1).join("wal")).into_keys().rfind(|path| path.extension() == Some("wal".as_ref()));
    std::fs::File::options().write(true).open(log.unwrap()).unwrap().write_all_at(b"damage", 70).unwrap();
    cluster.restart(1).await;
    let other = format!("http://{}", cluster.client_address(1));
    for key in (0..40).map(|number| number.to_string()).chain(["last".to_owned()]) {
        let has_value = async || try_run(&other, &format!("get {MARKER}/{key}")).stdout.trim() == large;
        eventually("the damaged member has the value", PATIENCE, has_value).await;
    }
    assert!(run(&url, &format!("--ns team get {MARKER}/7")).starts_with(MARKER));
    (0..2).for_each(|member| cluster.kill(member));
    search(&cluster);
    seen
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn no_file_has_a_planted_key_or_value() {
    let files = Files::new();
    assert_eq!(run_workload(&files, &[&files.key("a")]).await, "", "VIOLATION: these files are not encrypted");
    assert_eq!(find_secrets(files.0.path()), "", "VIOLATION: a backup is not encrypted");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn same_search_finds_them_without_a_key() {
    let seen = run_workload(&Files::new(), &[]).await;
    for kind in [".wal", ".snap", ".values", ".staged", "state/", "group/1/", "peer.key"] {
        assert!(seen.contains(kind), "no {kind} in {seen}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn encryption_is_turned_on_given_a_new_key_and_turned_off() {
    let (files, data) = (Files::new(), TempDataDir::new());
    let node = Node::start_with(&data, &[]).await;
    run(&node.url(), &format!("put key {MARKER}"));
    assert_eq!(node.get_raw("/v1/snapshot").status, 200);

    let node = restart_with(node, &data, &[&files.key("a")]).await;
    wait_for_state(&node, Some("turning-on")).await;
    assert!(try_run(&node.url(), "doctor").stdout.contains("still have unencrypted files"));
    assert!(find_secrets(&data.path()).contains(".wal"));
    run(&node.url(), ERASE);
    wait_for_state(&node, Some("on")).await;
    assert!(try_run(&node.url(), "doctor").stdout.contains("has left no unencrypted file"));
    assert_eq!(find_secrets(&data.path()), "");
    assert!(std::fs::read_to_string(data.path().join("IDENTITY")).unwrap().contains(r#""format":2"#));

    let snapshots = read_tree(&data.path().join("snapshot"));
    let node = restart_with(node, &data, &[&files.key("b"), &files.old_key("a")]).await;
    let node = restart_with(node, &data, &[&files.key("b")]).await;
    wait_for_state(&node, Some("changing-key")).await;
    assert!(read_tree(&data.path().join("snapshot")) == snapshots, "a new key rewrites no data");
    assert_eq!(run(&node.url(), "get key").trim(), MARKER);
    run(&node.url(), ERASE);
    wait_for_state(&node, Some("on")).await;

    let node = restart_with(node, &data, &[&files.old_key("b")]).await;
    wait_for_state(&node, Some("turning-off")).await;
    run(&node.url(), ERASE);
    wait_for_state(&node, None).await;
    let node = restart_with(node, &data, &[]).await;
    assert_eq!(run(&node.url(), "get key").trim(), MARKER);
    assert!(std::fs::read_to_string(data.path().join("IDENTITY")).unwrap().contains(r#""format":1"#));
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_missing_or_lost_keys_stop_the_start_and_change_no_byte() {
    let (files, data) = (Files::new(), TempDataDir::new());
    let mut node = Node::start_with(&data, &[&files.key("a")]).await;
    run(&node.url(), &format!("put key {MARKER}"));
    node.kill();

    let dir = data.path();
    assert!(expect_refusal(&dir, "").contains("no key was given"));
    assert!(expect_refusal(&dir, &files.key("b")).contains("another key"));
    assert!(expect_refusal(&dir, &files.key("missing")).contains("No such file"));
    assert!(expect_refusal(&dir, "--encryption-key-file=").contains("name a file"));
    std::fs::write(dir.join("secret"), "a secret of the whole cluster").unwrap();
    let inside = format!("{} --cluster-secret-file={}", files.key("a"), dir.join("secret").display());
    assert!(expect_refusal(&dir, &inside).contains("inside the data directory"));
    let backups = format!("{} --backup-to={}", files.key("a"), files.path("backups"));
    assert!(expect_refusal(&dir, &backups).contains("--allow-unencrypted-backups"));

    let keys = std::fs::read(dir.join("KEYS")).unwrap();
    ["KEYS", "KEYS.copy"].iter().for_each(|name| std::fs::remove_file(dir.join(name)).unwrap());
    for arguments in ["", &files.key("a")] {
        assert!(expect_refusal(&dir, arguments).contains("the file KEYS is missing"));
    }
    std::fs::write(dir.join("KEYS.copy"), keys).unwrap();
    assert_eq!(run(&Node::start_with(&data, &[&files.key("a")]).await.url(), "get key").trim(), MARKER);
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshots_restores_and_recover_take_the_keys() {
    let (files, data) = (Files::new(), TempDataDir::new());
    let mut node = Node::start_with(&data, &[&files.key("a")]).await;
    let (saved, backup_key) = (files.path("saved"), format!("--backup-key-file={}", files.path("backup-key")));
    run(&node.url(), &format!("put key {MARKER}"));
    run(&node.url(), &format!("snapshot save {saved} {backup_key}"));
    node.kill();
    assert_eq!(find_secrets(files.0.path()), "");

    assert!(try_run("", &format!("snapshot inspect {saved}")).stderr.contains("give its key with --backup-key-file"));
    let wrong = try_run("", &format!("snapshot inspect {saved} --backup-key-file={}", files.path("a")));
    assert!(wrong.stderr.contains("another key"), "{}", wrong.stderr);
    assert_eq!(try_run("", &format!("snapshot inspect {saved} {backup_key} -o json")).json()["keys"], 1);

    let [restored, recovered] = [TempDataDir::new(), TempDataDir::new()];
    let recover = format!(
        "recover --data-dir={} --into={} --force-new-cluster",
        data.path().display(),
        recovered.path().display()
    );
    assert!(try_run("", &recover).stderr.contains("no key was given"));
    run("", &format!("{recover} {} {}", files.key("b"), files.old_key("a")));
    run(
        "",
        &format!("snapshot restore {saved} {backup_key} --data-dir={} {}", restored.path().display(), files.key("b")),
    );
    for data in [restored, recovered] {
        assert_eq!(find_secrets(&data.path()), "");
        assert!(expect_refusal(&data.path(), "").contains("no key was given"));
        let node = Node::start_with(&data, &[&files.key("b")]).await;
        assert_eq!(run(&node.url(), "get key").trim(), MARKER);
        wait_for_state(&node, Some("on")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn self_signed_certificate_keeps_its_key_when_that_is_encrypted() {
    let (files, data) = (Files::new(), TempDataDir::new());
    let tls = ["--tls-auto", "--tls-mode=allow"];
    let node = Node::start_with(&data, &tls).await;
    let certificate = std::fs::read(data.path().join("tls/server.crt")).unwrap();
    assert!(find_secrets(&data.path()).contains("tls/server.key"));

    let node = restart_with(node, &data, &[&tls[..], &[&files.key("a")]].concat()).await;
    assert_eq!(find_secrets(&data.path()), "");
    assert_eq!(std::fs::read(data.path().join("tls/server.crt")).unwrap(), certificate);
    run(
        &format!("https://{}", node.address()),
        &format!("--ca {} health", data.path().join("tls/server.crt").display()),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn running_member_names_each_file_that_its_next_start_would_lack() {
    let (files, data) = (Files::new(), TempDataDir::new());
    for name in ["secret", "token-key"] {
        std::fs::write(files.path(name), "a secret that is long enough").unwrap();
    }
    std::fs::create_dir(files.path("audit")).unwrap();
    let arguments = [
        files.key("a"),
        files.old_key("deleted"),
        format!("--cluster-secret-file={}", files.path("secret")),
        format!("--auth-token=jwt,sign-method=HS256,priv-key={}", files.path("token-key")),
        format!("--audit-log={}", files.path("audit/log")),
    ];
    let node = Node::start_with(&data, &arguments.each_ref().map(String::as_str)).await;
    let wait_for_findings = async |count: usize| {
        node.signal_hangup();
        let has_count =
            async || try_run(&node.url(), "doctor").stdout.matches("n1 could not start again").count() == count;
        eventually("doctor has the findings", PATIENCE, has_count).await;
        let metrics = reqwest::get(format!("{}/metrics", node.url())).await.unwrap().text().await.unwrap();
        assert!(metrics.contains(&format!("tenure_start_blocked {}", count.min(1))), "{metrics}");
    };
    let move_all = |from: &str, to: &str| {
        for name in ["a", "secret", "token-key", "audit"] {
            std::fs::rename(files.path(&format!("{name}{from}")), files.path(&format!("{name}{to}"))).unwrap();
        }
    };
    move_all("", ".old");
    std::fs::copy(files.path("b"), files.path("a")).unwrap();
    wait_for_findings(4).await;
    move_all(".old", "");
    wait_for_findings(0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn doctor_names_backups_from_before_the_backup_key() {
    let (files, data) = (Files::new(), TempDataDir::new());
    let (to, key) =
        (format!("--backup-to={}", files.path("backups")), format!("--backup-key-file={}", files.path("backup-key")));
    let node = Node::start_with(&data, &[&to]).await;
    run(&node.url(), "put a 1");
    let has_image =
        async || read_tree(files.0.path()).keys().any(|path| path.extension().is_some_and(|end| end == "proof"));
    eventually("there is an image", PATIENCE, has_image).await;
    let node = restart_with(node, &data, &[&to, &key]).await;
    run(&node.url(), "put a 2");
    let is_named = async || try_run(&node.url(), "doctor").stdout.contains("unencrypted backups from before");
    eventually("doctor names them", PATIENCE, is_named).await;
}
