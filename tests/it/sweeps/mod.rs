//! Plants secrets, runs every operation, etcd method and command, and searches all that comes out.
//!
//! The lists come from openapi.yaml, the proto files and the help texts, so nothing new can be left out. A secret may
//! come out only where a table here says so, and then the audit log must have recorded it.

mod commands;
mod masked;
mod requests;

use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::{Node, TempDataDir, eventually};
use serde_json::json;
use std::path::PathBuf;

/// What the secrets contain, as text and in base64. That has three forms, depending on where the text starts.
const MARKERS: [&str; 6] = ["canary", "Y2FuYXJ5", "NhbmFy", "jYW5hcn", "739184620", "NzM5MTg0NjIw"];
/// Secret by a pattern (text, a number, bytes), by a schema (a field, part of a JSON value), and by a removed schema.
const SECRET_KEYS: [&str; 6] = ["s/text", "s/pin", "s/bytes", "s/password", "s/doc", "old/password"];
const SCHEMA: &str = r#"{"properties": {"password": {"writeOnly": true, "type": "string", "minLength": 4},
    "pool": {"type": "integer"}, "doc": {"type": "object", "properties": {"pwd": {"writeOnly": true}}}}}"#;

fn has_marker(output: &str) -> bool {
    MARKERS.iter().any(|marker| output.contains(marker))
}

/// A member with secrets and an audit log.
struct Vault {
    node: Node,
    api: Api,
    dir: tempfile::TempDir,
    _data: TempDataDir,
    failures: Vec<String>,
    plantings: u64,
}

impl Vault {
    async fn start() -> Self {
        let (data, dir) = (TempDataDir::new(), tempfile::tempdir().unwrap());
        let [audit, backups] = ["audit.log", "backups"].map(|name| dir.path().join(name).display().to_string());
        let node =
            Node::start_with(&data, &["--audit-log", &audit, "--backup-to", &backups, "--log-level", "debug"]).await;
        let api = Api::new(node.address());
        let mut vault = Self { node, api, dir, _data: data, failures: Vec::new(), plantings: 0 };
        vault.plant().await;
        vault
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes all secrets with new values, whatever has happened to them.
    async fn plant(&mut self) {
        self.plantings += 1;
        let (api, round) = (&self.api, self.plantings);
        let patterns = ["s/text", "s/pin", "s/byt*"]
            .map(|name| json!({"put": {"key": format!("_tenure/secrets/{name}"), "value": ""}}));
        // An earlier copy or revert may have marked these keys. Remove the marks, so that each round starts alike.
        let marks =
            ["s/pool", "old/password"].map(|name| json!({"delete": {"key": format!("_tenure/secrets/{name}")}}));
        let operations = [&patterns[..], &marks].concat();
        api.expect_status(200, "POST /v1/txn", &json!({"then": operations}).to_string()).await;
        let old = json!({"prefix": "old/", "schema": SCHEMA, "leased": true, "items": [{"key": "old/password", "value": format!("canary{round}")}]});
        api.expect_status(200, "POST /v1/apply", &old.to_string()).await;
        api.expect_status(200, "DELETE /v1/kv/_tenure/schemas/old/", "").await;
        let items = json!([
            {"key": "s/text", "value": format!("canary #{round};\n\"x")},
            {"key": "s/pin", "value": format!("739184620{round}")},
            {"key": "s/bytes", "value_base64": "Y2FuYXJ5AP8="},
            {"key": "s/password", "value": format!("canary {round}")},
            {"key": "s/doc", "value": format!(r#"{{"pwd":  "canary{round}"}}"#)},
            {"key": "s/pool", "value": "5"},
        ]);
        let apply = json!({"prefix": "s/", "schema": SCHEMA, "leased": true, "items": items});
        api.expect_status(200, "POST /v1/apply", &apply.to_string()).await;
    }

    async fn read_revision(&self) -> i64 {
        self.api.send("GET /v1/status", "").await.1["revision"].as_i64().unwrap()
    }

    /// Returns the audit log, with the lines of all earlier requests.
    async fn read_audit_log(&self) -> String {
        let read = || std::fs::read_to_string(self.path("audit.log")).unwrap();
        let mark = format!("mark-{}-", read().len());
        self.api.expect_status(201, &format!("PUT /v1/kv/{mark}"), "").await;
        eventually("the audit log has caught up", TIMEOUT, async || read().contains(&mark)).await;
        read()
    }

    /// Runs something that may return secrets, and returns whether it did.
    async fn expect_audit(&mut self, label: &str, run: impl AsyncFnOnce() -> String) -> bool {
        let before = self.read_audit_log().await.len();
        let has_returned = has_marker(&run().await);
        // A snapshot has every value, so its line names none.
        let is_recorded =
            |log: &str| [r#""secrets":"#, "snapshotGet", r#""Snapshot""#].iter().any(|it| log.contains(it));
        if has_returned && !is_recorded(&self.read_audit_log().await[before..]) {
            self.failures.push(format!("{label} returns a secret without a line in the audit log"));
        }
        has_returned
    }

    fn expect_no_secret(&mut self, label: &str, output: &str) {
        self.failures
            .extend(output.lines().find(|line| has_marker(line)).map(|line| format!("{label} shows {line:.300}")));
    }

    async fn finish(mut self) {
        let (audit, log) = (self.read_audit_log().await, self.node.log().join("\n"));
        self.expect_no_secret("the audit log", &audit);
        self.expect_no_secret("the member's log", &log);
        assert!(self.failures.is_empty(), "\n{}", self.failures.join("\n"));
    }
}
