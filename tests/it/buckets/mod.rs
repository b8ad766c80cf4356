//! Continuous backups to buckets that refuse what real ones refuse.
//!
//! Every process starts with an empty environment, a local endpoint, and credentials. Without credentials, the library
//! would ask the cloud's metadata address.

mod credentials;
mod keys;
mod refusals;
mod server;

use crate::support::members::Client;
use crate::support::run::Ran;
use crate::support::{Data, Node, eventually};
use serde_json::Value;
use server::Server;
use std::collections::BTreeMap;
use std::time::Duration;
use tempfile::TempDir;

/// Every refusal must lead to a complete backup or an alarm within this time.
const PROMISED: Duration = Duration::from_secs(30);
/// The timeout for work that is slow in a debug build.
const LONG: Duration = Duration::from_secs(120);

struct Rig {
    server: Server,
    variables: BTreeMap<&'static str, String>,
    data: Data,
    files: TempDir,
}

impl Rig {
    async fn new() -> Self {
        let mut rig = Self {
            server: Server::start().await,
            variables: BTreeMap::new(),
            data: Data::fresh(),
            files: TempDir::new().unwrap(),
        };
        let url = rig.url();
        rig.set(&[("TENURE_BACKUP_TO", "s3://bucket/t"), ("AWS_ENDPOINT_URL", &url)]);
        rig.set(&[("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
        // If a test's credentials are overlooked, the fallback stays on this machine.
        rig.set(&[("AWS_METADATA_ENDPOINT", &url), ("IDENTITY_ENDPOINT", &url)]);
        let address = rig.server.address.clone();
        rig.set(&[("GCE_METADATA_HOST", &address), ("GCE_METADATA_IP", &address)]);
        rig
    }

    fn url(&self) -> String {
        format!("http://{}", self.server.address)
    }

    fn set(&mut self, variables: &[(&'static str, &str)]) {
        self.variables.extend(variables.iter().map(|(name, value)| (*name, (*value).to_owned())));
    }

    /// Writes a file and sets the environment variable to its path.
    fn set_file(&mut self, variable: &'static str, content: impl AsRef<[u8]>) {
        let path = self.files.path().join(variable);
        std::fs::write(&path, content).unwrap();
        self.variables.insert(variable, path.display().to_string());
    }

    fn set_key(&mut self, content: impl AsRef<[u8]>) {
        self.set_file("TENURE_BACKUP_KEY_FILE", content);
    }

    async fn start(&self) -> Node {
        let variables: String = self.variables.iter().map(|(name, value)| format!(" {name}='{value}'")).collect();
        Node::start_in_shell(&self.data, &format!("exec env -i{variables}")).await
    }

    async fn run(&self, arguments: &[&str]) -> Ran {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tenure"));
        command.env_clear().envs(&self.variables).args(arguments).current_dir(self.files.path()).kill_on_drop(true);
        let output = tokio::time::timeout(LONG, command.output()).await.expect("the command ends").unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ran { code: output.status.code().unwrap_or(-1), out: text(&output.stdout), error: text(&output.stderr) }
    }

    async fn restore(&self) -> Ran {
        let data = Data::fresh();
        self.run(&["restore", "-o", "json", "--data-dir", data.path().to_str().unwrap()]).await
    }

    /// Writes a key, waits until `backup status` covers its revision, and checks that a restore agrees.
    async fn check_backup(&self, node: &Node, within: Duration) {
        let revision = write_key(node).await;
        eventually("the backup covers the newest write", within, async || {
            tokio::time::sleep(Duration::from_millis(500)).await;
            let status = self.run(&["backup", "status", "-o", "ndjson"]).await.out;
            let newest: Value = status.lines().last().map_or(Value::Null, |line| serde_json::from_str(line).unwrap());
            newest["load_seconds"].is_number() && newest["covered_revision"] == revision
        })
        .await;
        assert_eq!(self.restore().await.exits(0).json()["backup_revision"], revision);
    }
}

/// Writes a key and returns the new revision.
async fn write_key(node: &Node) -> u64 {
    let answer: Value = Client::of(&node.url()).answer("PUT", "/v1/kv/k", "v").await.json().await.unwrap();
    answer["revision"].as_u64().unwrap()
}

async fn read_alarm(node: &Node) -> Option<String> {
    let checks = Client::of(&node.url()).answer("GET", "/readyz?verbose", "").await.text().await.unwrap();
    checks.lines().find_map(|line| line.strip_prefix("[!]backup warning: ")).map(str::to_owned)
}

async fn wait_for_alarm(node: &Node, words: &str) {
    eventually(words, PROMISED, async || read_alarm(node).await.is_some_and(|alarm| alarm.contains(words))).await;
}

#[track_caller]
fn assert_says(text: &str, words: &str) {
    assert!(text.contains(words), "{words:?} is not in: {text}");
}
