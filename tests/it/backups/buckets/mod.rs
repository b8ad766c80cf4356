//! Continuous backups to buckets that refuse what real ones refuse.
//!
//! Every process starts with an empty environment, a local endpoint, and credentials. Without credentials, the library
//! would ask the cloud's metadata address.

mod credentials;
mod keys;
mod refusals;
mod server;

use crate::support::rest_client::Api;
use crate::support::run::CommandOutput;
use crate::support::{Node, TempDataDir, eventually};
use serde_json::Value;
use server::MockS3Server;
use std::collections::BTreeMap;
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::process::binary;

/// Every refusal must lead to a complete backup or an alarm within this time.
const BACKUP_DEADLINE: Duration = Duration::from_secs(30);
/// The timeout for work that is slow in a debug build.
const LONG_TIMEOUT: Duration = Duration::from_secs(120);

struct Fixture {
    server: MockS3Server,
    env_vars: BTreeMap<&'static str, String>,
    data: TempDataDir,
    temp_dir: TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let mut rig = Self {
            server: MockS3Server::start().await,
            env_vars: BTreeMap::new(),
            data: TempDataDir::new(),
            temp_dir: TempDir::new().unwrap(),
        };
        let url = rig.server_url();
        rig.set_env(&[("TENURE_BACKUP_TO", "s3://bucket/t"), ("AWS_ENDPOINT_URL", &url)]);
        rig.set_env(&[("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
        // If a test's credentials are overlooked, the fallback stays on this machine.
        rig.set_env(&[("AWS_METADATA_ENDPOINT", &url), ("IDENTITY_ENDPOINT", &url)]);
        let address = rig.server.address.clone();
        rig.set_env(&[("GCE_METADATA_HOST", &address), ("GCE_METADATA_IP", &address)]);
        rig
    }

    fn server_url(&self) -> String {
        format!("http://{}", self.server.address)
    }

    fn set_env(&mut self, variables: &[(&'static str, &str)]) {
        self.env_vars.extend(variables.iter().map(|(name, value)| (*name, (*value).to_owned())));
    }

    /// Writes a file and sets the environment variable to its path.
    fn set_env_to_file(&mut self, variable: &'static str, content: impl AsRef<[u8]>) {
        let path = self.temp_dir.path().join(variable);
        std::fs::write(&path, content).unwrap();
        self.env_vars.insert(variable, path.display().to_string());
    }

    fn set_backup_key(&mut self, content: impl AsRef<[u8]>) {
        self.set_env_to_file("TENURE_BACKUP_KEY_FILE", content);
    }

    async fn start_node(&self) -> Node {
        let variables: String = self.env_vars.iter().map(|(name, value)| format!(" {name}='{value}'")).collect();
        Node::start_in_shell(&self.data, &format!("exec env -i{variables}")).await
    }

    async fn run_cli(&self, arguments: &[&str]) -> CommandOutput {
        let mut command = tokio::process::Command::new(binary());
        command.env_clear().envs(&self.env_vars).args(arguments).current_dir(self.temp_dir.path()).kill_on_drop(true);
        let output = tokio::time::timeout(LONG_TIMEOUT, command.output()).await.expect("the command ends").unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        CommandOutput {
            code: output.status.code().unwrap_or(-1),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    async fn run_restore(&self) -> CommandOutput {
        let data = TempDataDir::new();
        self.run_cli(&["restore", "-o", "json", "--data-dir", data.path().to_str().unwrap()]).await
    }

    /// Writes a key, waits until `backup status` covers its revision, and checks that a restore agrees.
    async fn write_and_verify_backup(&self, node: &Node, within: Duration) {
        let revision = write_key(node).await;
        eventually("the backup covers the newest write", within, async || {
            tokio::time::sleep(Duration::from_millis(500)).await;
            let status = self.run_cli(&["backup", "status", "-o", "ndjson"]).await.stdout;
            let newest: Value = status.lines().last().map_or(Value::Null, |line| serde_json::from_str(line).unwrap());
            newest["load_seconds"].is_number() && newest["covered_revision"] == revision
        })
        .await;
        assert_eq!(self.run_restore().await.assert_exit_code(0).json()["backup_revision"], revision);
    }
}

/// Writes a key and returns the new revision.
async fn write_key(node: &Node) -> u64 {
    let answer: Value = Api::new(&node.url()).request("PUT", "/v1/kv/k", "v").await.json().await.unwrap();
    answer["revision"].as_u64().unwrap()
}

async fn read_backup_alarm(node: &Node) -> Option<String> {
    let checks = Api::new(&node.url()).request("GET", "/readyz?verbose", "").await.text().await.unwrap();
    checks.lines().find_map(|line| line.strip_prefix("[!]backup warning: ")).map(str::to_owned)
}

async fn wait_for_alarm(node: &Node, words: &str) {
    eventually(words, BACKUP_DEADLINE, async || {
        read_backup_alarm(node).await.is_some_and(|alarm| alarm.contains(words))
    })
    .await;
}

#[track_caller]
fn assert_contains(text: &str, words: &str) {
    assert!(text.contains(words), "{words:?} is not in: {text}");
}
