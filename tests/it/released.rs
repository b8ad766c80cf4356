//! Data written by released versions must stay readable. Every data directory under `tests/released` must open and hold
//! what its version reported, down to the revisions. The same must be true after a snapshot by this version, and after
//! restoring its backup into a new directory or onto a running node. `released_record` creates these directories.

use crate::support::zeros::written;
use crate::support::{Data, Node, binary};
use reqwest::{RequestBuilder, Response, StatusCode};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use tenure::machine::{Machines, Options};
use tenure::model::Fault;
use tenure::storage::blocks::{BlockOptions, BlockStore};
use tenure::storage::memory::MemoryEngine;
use tenure::storage::realdisk::RealDisk;
use tenure::storage::wal::{Wal, WalOptions};

/// The size of a log segment on disk. The repository stores segments without their trailing zeros.
const SEGMENT_BYTES: u64 = 64 << 20;
/// Longer texts are compared by digest, to keep `contents.json` readable.
const TEXT_BYTES_MAX: usize = 1_000;
/// Server flags. Automatic compaction is off, so that history does not expire during the test.
pub(crate) const SERVE: &[&str] = &["--name", "d1", "--auto-compact", "off"];

/// A released version's directory in `tests/released`.
#[derive(Debug)]
pub(crate) struct Release(PathBuf);

/// One section of `contents.json`: requests and their recorded responses.
pub(crate) type Contents = Map<String, Value>;

fn is_segment(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "wal" || extension == "spare")
}

/// Copies a data directory, calling `copy` for each file. Skips the files that every start recreates.
fn copy_data(from: &Path, to: &Path, copy: fn(&Path, &Path)) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (path, name) = entry.map(|entry| (entry.path(), entry.file_name())).unwrap();
        match name.to_str() {
            Some("state" | "LOCK" | "root.sock") => {}
            _ if path.is_dir() => copy_data(&path, &to.join(name), copy),
            _ => copy(&path, &to.join(name)),
        }
    }
}

impl Release {
    pub(crate) fn new(version: &str) -> Self {
        Self(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(version))
    }

    pub(crate) fn all() -> Vec<Self> {
        let entries = std::fs::read_dir(Self::new("").0).unwrap().map(|entry| entry.unwrap().path());
        let all: Vec<Self> = entries.filter(|path| path.is_dir()).map(Self).collect();
        assert!(!all.is_empty(), "no release is there");
        all
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub(crate) fn text(&self, name: &str) -> String {
        std::fs::read_to_string(self.file(name)).unwrap_or_else(|error| panic!("{}/{name}: {error}", self.0.display()))
    }

    /// Recreates the release's data directory in a temporary location.
    pub(crate) fn unpack(&self) -> Data {
        let data = Data::fresh();
        copy_data(&self.file("data"), &data.path(), |from, to| {
            std::fs::copy(from, to).unwrap();
            if is_segment(from) {
                std::fs::File::options().write(true).open(to).unwrap().set_len(SEGMENT_BYTES).unwrap();
            }
        });
        data
    }

    pub(crate) fn pack(&self, data: &Data) {
        copy_data(&data.path(), &self.file("data"), |from, to| {
            let mut bytes = std::fs::read(from).unwrap();
            if is_segment(from) {
                assert_eq!(bytes.len() as u64, SEGMENT_BYTES, "{}", from.display());
                bytes.truncate(written(&bytes));
            }
            std::fs::write(to, bytes).unwrap();
        });
    }

    /// Returns the snapshot file in the data directory, which also serves as a backup.
    pub(crate) fn backup(&self) -> PathBuf {
        let files: Vec<_> = std::fs::read_dir(self.file("data/snapshot")).unwrap().collect();
        assert_eq!(files.len(), 1, "{files:?}");
        files.into_iter().next().unwrap().unwrap().path()
    }

    fn recorded(&self, section: &str) -> Value {
        serde_json::from_str::<Value>(&self.text("contents.json")).unwrap()[section].take()
    }

    fn contents(&self, section: &str) -> Contents {
        let Value::Object(contents) = self.recorded(section) else { panic!("no {section}") };
        assert!(contents.len() > 10, "too little is compared: {contents:?}");
        contents
    }
}

/// Restores a backup into a fresh data directory with the command line.
pub(crate) fn restored(backup: &Path) -> Data {
    let data = Data::fresh();
    let restore = ["snapshot", "restore", "--name", "d1", "--data-dir"];
    let output = Command::new(binary()).args(restore).arg(data.path()).arg(backup).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    data
}

/// Builds a request that is authenticated as root.
pub(crate) fn signed(node: &Node, method: &str, target: &str) -> RequestBuilder {
    let request = reqwest::Client::new().request(method.parse().unwrap(), format!("{}{target}", node.url()));
    request.basic_auth("root", Some("rootpw"))
}

/// Sends a request as root and returns the JSON response. The request has the form `POST /v3/auth/user/get
/// {"name":"ann"}`.
pub(crate) async fn ask(node: &Node, request: &str) -> Value {
    let mut parts = request.splitn(3, ' ').map(str::to_owned);
    let (method, target, body) = (parts.next().unwrap(), parts.next().unwrap(), parts.next().unwrap_or_default());
    let mut call = signed(node, &method, &target);
    if body.starts_with('{') {
        let kind = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
        call = call.header("content-type", kind);
    }
    let answer = call.body(body).send().await.unwrap();
    let (status, text) = (answer.status(), answer.text().await.unwrap());
    assert!(status.is_success(), "{request}: {status} {text}");
    serde_json::from_str(&text).unwrap()
}

/// Increments the counter `once` with a fixed idempotency key, so that only the first call has an effect.
pub(crate) async fn once(node: &Node) -> Response {
    signed(node, "POST", "/v1/counters/once").header("idempotency-key", "once").send().await.unwrap()
}

pub(crate) fn shorten(value: &mut Value) {
    match value {
        Value::String(text) if text.len() > TEXT_BYTES_MAX => {
            let digest: String = Sha256::digest(&text).iter().map(|byte| format!("{byte:02x}")).collect();
            *text = format!("{} bytes, SHA-256 {digest}", text.len());
        }
        Value::Array(items) => items.iter_mut().for_each(shorten),
        Value::Object(members) => members.values_mut().for_each(shorten),
        _ => {}
    }
}

/// Adds a complaint wherever `found` differs from `recorded`. Extra fields are allowed, since a later version may add
/// them.
fn lacks(recorded: &Value, found: &Value, place: &str, complaints: &mut Vec<String>) {
    match (recorded, found) {
        (Value::Object(recorded), Value::Object(found)) => {
            for (name, value) in recorded {
                lacks(value, found.get(name).unwrap_or(&Value::Null), &format!("{place}.{name}"), complaints);
            }
        }
        (Value::Array(recorded), Value::Array(found)) if recorded.len() == found.len() => {
            for (at, (recorded, found)) in recorded.iter().zip(found).enumerate() {
                lacks(recorded, found, &format!("{place}[{at}]"), complaints);
            }
        }
        _ if recorded == found => {}
        _ => complaints.push(format!("{place}: {recorded} became {found}")),
    }
}

/// Replaces the recorded revision `then` with the store's current revision `now`, wherever it occurs.
fn renumber(recorded: &mut Value, then: &Value, now: &Value) {
    match recorded {
        Value::Array(items) => items.iter_mut().for_each(|item| renumber(item, then, now)),
        Value::Object(members) => members.values_mut().for_each(|member| renumber(member, then, now)),
        _ if recorded == then => *recorded = now.clone(),
        _ => {}
    }
}

#[track_caller]
fn expect_none(release: &Release, when: &str, complaints: &[String]) {
    assert!(complaints.is_empty(), "{} {when}:\n{}", release.0.display(), complaints.join("\n"));
}

/// A later version may add built-in roles, as 0.3.0 adds `on-call`. They are not part of the stored data.
fn drop_newer_ready_roles(recorded: &Value, found: &mut Value) {
    if let (Value::Array(recorded), Some(Value::Array(found))) = (&recorded["roles"], found.get_mut("roles")) {
        found.retain(|role| role["builtin"] != true || recorded.iter().any(|known| known["name"] == role["name"]));
    }
}

async fn missing(node: &Node, contents: &Contents) -> Vec<String> {
    let mut complaints = Vec::new();
    for (request, recorded) in contents {
        let mut found = ask(node, request).await;
        shorten(&mut found);
        drop_newer_ready_roles(recorded, &mut found);
        lacks(recorded, &found, request, &mut complaints);
    }
    complaints
}

/// Checks that the stored passwords and permissions still apply, and that authentication is still on.
async fn callers_are_known(node: &Node) {
    let http = reqwest::Client::new();
    for (password, key, status) in [
        ("annpw", "app/k1", StatusCode::OK),
        ("annpw", "svc/web", StatusCode::FORBIDDEN),
        ("rootpw", "app/k1", StatusCode::UNAUTHORIZED),
    ] {
        let request = http.get(format!("{}/v1/kv/{key}", node.url())).basic_auth("ann", Some(password));
        assert_eq!(request.send().await.unwrap().status(), status, "ann:{password} {key}");
    }
    let nobody = http.get(format!("{}/v1/kv/app/k1", node.url())).send().await.unwrap();
    assert_eq!(nobody.status(), StatusCode::UNAUTHORIZED, "authentication is off");
}

async fn requests_are_remembered(node: &Node) {
    let again = once(node).await;
    assert_eq!(again.headers().get("idempotency-replayed").map(|value| value.as_bytes()), Some(&b"true"[..]));
    assert_eq!(again.json::<Value>().await.unwrap()["value"], 1, "it was done twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_data_directory_holds_what_it_held() {
    for release in Release::all() {
        let contents = release.contents("data");
        let data = release.unpack();
        for start in ["first", "second"] {
            let mut node = Node::start_with(&data, SERVE).await;
            expect_none(&release, &format!("at the {start} start"), &missing(&node, &contents).await);
            callers_are_known(&node).await;
            requests_are_remembered(&node).await;
            // Make this version write a snapshot, which the second start then loads.
            let size = signed(&node, "GET", "/v1/snapshot").send().await.unwrap().bytes().await.unwrap().len();
            assert!(size > 1_000, "a snapshot of {size} bytes");
            assert!(node.stop().await.success());
        }
        let node = Node::start_with(&data, SERVE).await;
        let before = ask(&node, "GET /v1/hash").await["revision"].as_i64().unwrap();
        let written = ask(&node, "POST /v1/counters/hits").await;
        assert_eq!((&written["value"], written["revision"].as_i64()), (&43.into(), Some(before + 1)), "{written}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_backup_is_restored() {
    for release in Release::all() {
        let mut contents = release.contents("restored");
        let node = Node::start_with(&restored(&release.backup()), SERVE).await;
        expect_none(&release, "in a new directory", &missing(&node, &contents).await);
        callers_are_known(&node).await;
        // A running store continues above its own revisions, so the recorded ones need adjusting.
        let node = Node::start().await;
        let backup = std::fs::read(release.backup()).unwrap();
        let answer = signed(&node, "POST", "/v1/restore?confirm=tenure").body(backup).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
        let stores = contents.keys().filter(|request| *request == "GET /v1/hash" || request.contains("/namespaces/"));
        for store in stores.cloned().collect::<Vec<_>>() {
            let (then, now) = (contents[&store]["revision"].clone(), ask(&node, &store).await);
            contents.values_mut().for_each(|answer| renumber(answer, &then, &now["revision"]));
        }
        expect_none(&release, "on a running node", &missing(&node, &contents).await);
        callers_are_known(&node).await;
    }
}

/// Every version must apply a log the same way, because old and new members share one log during an upgrade.
#[test]
fn a_released_log_comes_to_the_same_state() {
    for release in Release::all() {
        let data = release.unpack();
        let told = Arc::new(|fault: &Fault| panic!("{fault}"));
        let options = WalOptions::new(data.path().join("wal"), told.clone());
        let (wal, _) = Wal::open(Arc::new(RealDisk), options).unwrap();
        let store = BlockStore::new(Arc::new(MemoryEngine::new()), BlockOptions::new(told)).unwrap();
        let mut machine = Machines::new(Arc::new(store), &Options::default());
        tenure::raft::replay(&wal, &mut machine).unwrap();
        wal.close();
        let hash = format!("{:032x}", machine.reader().view().state_hash());
        assert_eq!(release.recorded("hash"), hash, "{}", release.0.display());
    }
}

#[test]
fn what_is_lacking_is_found() {
    let recorded = json!({"items": [{"key": "a", "version": 2}], "more": false});
    let complaints = |found: Value| {
        let mut complaints = Vec::new();
        lacks(&recorded, &found, "", &mut complaints);
        complaints.len()
    };
    assert_eq!(complaints(json!({"items": [{"key": "a", "version": 2, "new": 1}], "more": false, "new": 1})), 0);
    assert_eq!(complaints(json!({"items": [{"key": "a", "version": 1}], "more": true})), 2);
    assert_eq!(complaints(json!({"items": [], "more": false})), 1);
    assert_eq!(complaints(json!({"items": [{"key": "a"}, {"key": "b"}]})), 2);
}
