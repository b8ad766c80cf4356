//! Members whose backup settings differ from the cluster's, by mistake or during a change.

use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::Outcome;
use crate::support::run::run_tenure;
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(40);

/// `n1` is the only voter, and so the leader. `n2` is a learner. Both begin with encrypted backups in `first`.
struct Fixture {
    cluster: Cluster,
    dir: TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let dir = TempDir::new().unwrap();
        std::fs::write(dir.path().join("key"), "a passphrase for the backups").unwrap();
        let arguments = expand(&dir, "--backup-to DIR/first --backup-key-file DIR/key --backup-keep 30d");
        let mut cluster = Cluster::start(1, &arguments.iter().map(String::as_str).collect::<Vec<_>>()).await;
        let is_recorded = async || cluster.log(0).contains("has recorded its backup settings");
        eventually("the settings are recorded", TIMEOUT, is_recorded).await;
        cluster.join_new_member().await;
        let fixture = Self { cluster, dir };
        fixture.wait_for_object("first", ".proof.age").await;
        fixture
    }

    async fn restart(&mut self, member: usize, arguments: &str) {
        self.cluster.kill(member);
        self.cluster.set_common_arguments(&[]);
        self.cluster.set_member_arguments(member, &expand(&self.dir, arguments));
        self.cluster.restart(member).await;
    }

    /// Waits until the leader's alarm has these words, or with `None` until it is off.
    async fn wait_for_alarm(&self, words: Option<&str>) {
        eventually(words.unwrap_or("the alarm ends"), TIMEOUT, async || {
            let checks = self.cluster.client(0).request("GET", "/readyz?verbose", "").await.text().await.unwrap();
            let alarm = checks.lines().find(|line| line.starts_with("[!]backup"));
            words.map_or(alarm.is_none(), |words| alarm.is_some_and(|alarm| alarm.contains(words)))
        })
        .await;
    }

    async fn wait_for_object(&self, location: &str, suffix: &str) {
        let exists = async || list_objects(&self.dir.path().join(location)).iter().any(|name| name.ends_with(suffix));
        eventually(suffix, TIMEOUT, exists).await;
    }

    fn run(&self, arguments: &[&str]) -> String {
        run_tenure(&self.cluster.client_address(0), arguments).stdout
    }
}

fn expand(dir: &TempDir, arguments: &str) -> Vec<String> {
    arguments.split_whitespace().map(|word| word.replace("DIR", &dir.path().to_string_lossy())).collect()
}

fn list_objects(dir: &Path) -> Vec<String> {
    let paths = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { list_objects(&path) } else { vec![path.display().to_string()] }).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn plain_text_needs_all_members_and_a_new_location() {
    let mut fixture = Fixture::start().await;
    fixture.restart(0, "--backup-to DIR/second").await;
    assert_eq!(fixture.cluster.client(0).put("password", "secret").await, Outcome::Done);
    fixture.wait_for_alarm(Some("without --backup-key-file")).await;
    assert!(fixture.run(&["doctor"]).contains("restart n1 with the cluster's backup settings"));
    assert_eq!(list_objects(&fixture.dir.path().join("second")), [""; 0]);

    // Even all members together cannot add plain text to the encrypted backups.
    fixture.restart(1, "--backup-to DIR/first").await;
    fixture.restart(0, "--backup-to DIR/first").await;
    fixture.wait_for_alarm(Some("give all members a new --backup-to")).await;
    let objects = list_objects(&fixture.dir.path().join("first"));
    assert!(objects.iter().all(|name| name.contains(".age")), "{objects:?}");

    fixture.restart(0, "--backup-to DIR/second").await;
    fixture.restart(1, "--backup-to DIR/second").await;
    fixture.wait_for_object("second", ".proof").await;
    fixture.wait_for_alarm(None).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn location_changes_and_backups_end_once_all_members_agree() {
    let mut fixture = Fixture::start().await;
    let added = fixture.run(&["member", "add", "n3", "127.0.0.1:1"]);
    let flags = expand(&fixture.dir, "--backup-to DIR/first --backup-key-file DIR/key --backup-keep 30d --join");
    assert!(added.contains(&flags.join(" ")), "{added}");
    fixture.run(&["member", "remove", "n3"]);

    let moved = "--backup-to DIR/second --backup-key-file DIR/key";
    fixture.restart(0, moved).await;
    fixture.wait_for_object("second", ".proof.age").await;
    fixture.wait_for_alarm(Some("/first")).await;
    fixture.restart(1, moved).await;
    fixture.wait_for_alarm(None).await;

    fixture.restart(0, "").await;
    fixture.wait_for_alarm(Some("without --backup-to")).await;
    fixture.restart(1, "").await;
    fixture.wait_for_alarm(None).await;
    assert!(!fixture.run(&["member", "add", "n3", "127.0.0.1:1"]).contains("--backup"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn another_key_needs_all_members() {
    let mut fixture = Fixture::start().await;
    eventually("the key is recorded", TIMEOUT, async || fixture.cluster.log(0).contains("key_id")).await;
    #[expect(deprecated, reason = "backups take X25519 keys")]
    let identity = age::x25519::Identity::generate().to_string();
    std::fs::write(fixture.dir.path().join("other"), age::secrecy::ExposeSecret::expose_secret(&identity)).unwrap();
    let arguments = "--backup-to DIR/first --backup-key-file DIR/other";
    fixture.restart(0, arguments).await;
    let before = list_objects(&fixture.dir.path().join("first"));
    assert_eq!(fixture.cluster.client(0).put("password", "secret").await, Outcome::Done);
    fixture.wait_for_alarm(Some("another key")).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(list_objects(&fixture.dir.path().join("first")), before);

    fixture.restart(1, arguments).await;
    fixture.wait_for_alarm(None).await;
    let [key] = &expand(&fixture.dir, "DIR/other")[..] else { unreachable!() };
    let is_readable = async || fixture.run(&["backup", "verify", "--backup-key-file", key]).contains("matches");
    eventually("the new key restores the newest write", TIMEOUT, is_readable).await;
}
