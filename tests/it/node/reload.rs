//! SIGHUP applies the settings that can change at run time, and logs those that cannot. An invalid file changes
//! nothing.

use crate::support::members::Cluster;
use crate::support::{Node, TempDataDir, eventually, http_client};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tempfile::TempDir;
use tenure_node::config::KEYS;

const TIMEOUT: Duration = Duration::from_secs(10);

struct Member {
    node: Node,
    config_path: PathBuf,
    _dir: TempDir,
}

impl Member {
    async fn start(settings: &str) -> Self {
        let dir = TempDir::new().unwrap();
        let file = dir.path().join("tenure.toml");
        std::fs::write(&file, settings).unwrap();
        let node = Node::start_with(&TempDataDir::new(), &["--config", file.to_str().unwrap()]).await;
        Self { node, config_path: file, _dir: dir }
    }

    /// Replaces the settings file and sends SIGHUP. It renames, because a file that is being rewritten is briefly
    /// empty.
    fn reload_config(&self, settings: &str) {
        let new = self.config_path.with_extension("new");
        std::fs::write(&new, settings).unwrap();
        std::fs::rename(&new, &self.config_path).unwrap();
        self.node.signal_hangup();
    }

    async fn get_json(&self, path: &str) -> Value {
        http_client().get(format!("{}{path}", self.node.url())).send().await.unwrap().json().await.unwrap()
    }

    /// Returns each setting's value and source, by name.
    async fn fetch_settings(&self) -> BTreeMap<String, (String, String)> {
        let config = self.get_json("/v1/config").await;
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let settings = config["settings"].as_array().unwrap().iter();
        settings.map(|one| (text(&one["name"]), (text(&one["value"]), text(&one["source"])))).collect()
    }

    /// The quota is replicated, so it is in force only once the leader's proposal has been applied.
    async fn wait_for_quota(&self, bytes: u64) {
        let is_in_force = async || self.get_json("/v1/status").await["quota_bytes"] == bytes;
        eventually(&format!("the quota is {bytes} bytes"), TIMEOUT, is_in_force).await;
    }

    async fn wait_for_log_line(&self, words: &[&str]) {
        let said = async || self.node.log().iter().any(|line| words.iter().all(|word| line.contains(word)));
        eventually(&format!("the log says {words:?}"), TIMEOUT, said).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sighup_applies_live_settings_and_logs_those_needing_a_restart() {
    let member = Member::start("quota-bytes = \"1GiB\"\n").await;
    assert_eq!(member.fetch_settings().await["quota-bytes"], ("1GiB".to_owned(), "file".to_owned()));
    let changed = BTreeMap::from([
        ("quota-bytes", "3GiB"),
        ("auto-compact", "5000"),
        ("admission-bytes", "64MiB"),
        ("disk-reserve-bytes", "1MiB"),
        ("memory-limit", "8GiB"),
        ("disk-stall-abort", "0"),
        ("log-level", "debug,openraft=error"),
    ]);
    let live: Vec<&str> = KEYS.iter().filter(|key| key.live).map(|key| key.name).collect();
    assert_eq!(live.len(), changed.len(), "each setting that may change has a line here: {live:?}");
    let lines: String = changed.iter().map(|(name, value)| format!("{name} = \"{value}\"\n")).collect();
    member.reload_config(&format!("{lines}snapshot-bytes = \"32MiB\"\nheartbeat = \"100ms\"\n"));
    member.wait_for_log_line(&["settings reloaded"]).await;
    let settings = member.fetch_settings().await;
    for name in live {
        assert_eq!(settings[name], (changed[name].to_owned(), "file".to_owned()), "{name}");
    }
    member.wait_for_log_line(&["setting changed", "quota-bytes", "1GiB", "3GiB"]).await;
    member.wait_for_quota(3 << 30).await;
    let level = http_client().put(format!("{}/v1/log-level?level=info", member.node.url()));
    let level: Value = level.send().await.unwrap().json().await.unwrap();
    assert_eq!(level["previous"], "debug,openraft=error");

    member.wait_for_log_line(&["only after a restart", "snapshot-bytes", "64MiB", "32MiB"]).await;
    assert_eq!(settings["snapshot-bytes"], ("64MiB".to_owned(), "default".to_owned()), "it is not in effect");
    assert_eq!(settings["heartbeat"], ("100ms".to_owned(), "file".to_owned()), "the same, from elsewhere");

    let url = (member.node.url(), "default".to_owned());
    assert_eq!(settings["advertise-client"], url, "the port that was bound");
    assert!(!member.node.log().iter().any(|line| line.contains("advertise-client")), "which did not change");

    // A setting that is removed from the file falls back to its default.
    member.reload_config("");
    member.wait_for_log_line(&["setting changed", "quota-bytes", "3GiB", "2GiB"]).await;
    eventually("the default is in effect", TIMEOUT, async || {
        member.fetch_settings().await["quota-bytes"] == ("2GiB".to_owned(), "default".to_owned())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reloading_an_invalid_config_file_changes_nothing() {
    let member = Member::start("quota-bytes = \"1GiB\"\n").await;
    member.wait_for_quota(1 << 30).await;
    let before = member.fetch_settings().await;
    for (wrong, names) in [
        ("quota-bytes = \"3GiB\"\nlog-level = \"loud\"\n", "log-level"),
        ("quota-bytes = \"3GiB\"\nqouta-bytes = 1\n", "qouta-bytes"),
        ("quota-bytes = \"3GiB\"\nauto-compact = [\n", "unclosed array"),
        ("quota-bytes = \"3GiB\"\nadmission-bytes = \"64KiB\"\n", "admission-bytes"),
    ] {
        member.reload_config(wrong);
        member.wait_for_log_line(&["nothing has changed", names]).await;
        assert_eq!(member.fetch_settings().await, before, "{wrong}");
    }
    std::fs::remove_file(&member.config_path).unwrap();
    member.node.signal_hangup();
    member.wait_for_log_line(&["nothing has changed", "No such file"]).await;
    assert_eq!(member.get_json("/v1/status").await["quota_bytes"], 1_u64 << 30);
    member.reload_config("quota-bytes = \"3GiB\"\n");
    member.wait_for_log_line(&["setting changed", "3GiB"]).await;
}

/// A reload proposes nothing itself. If it did, a follower's quota would be in force until the leader undid it.
#[tokio::test(flavor = "multi_thread")]
async fn member_without_a_quorum_reloads_its_quota() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut cluster = Cluster::start(2, &["--config", file.path().to_str().unwrap()]).await;
    cluster.kill(1);
    std::fs::write(file.path(), "quota-bytes = \"3GiB\"\n").unwrap();
    kill_process(Pid::from_raw(cluster.pid(0).try_into().unwrap()).unwrap(), Signal::HUP).unwrap();
    eventually("the reload ends", 2 * TIMEOUT, async || cluster.log(0).contains("settings reloaded")).await;
    let log = cluster.log(0);
    assert!(log.lines().any(|line| line.contains("setting changed") && line.contains("3GiB")), "{log}");
}
