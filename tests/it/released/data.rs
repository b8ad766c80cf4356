//! Data written by released versions must stay readable. Every data directory under `tests/released` must open and hold
//! what its version reported, down to the revisions. The same must be true after a snapshot by this version, and after
//! restoring its backup into a new directory or onto a running node. `record` creates these directories.

use crate::support::{Node, TempDataDir, binary_path, eventually, http_client};
use reqwest::{RequestBuilder, Response, StatusCode};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use tenure_machine::{Machines, Options};
use tenure_model::Fault;
use tenure_storage::blocks::{BlockOptions, BlockStore};
use tenure_storage::memory::MemoryEngine;
use tenure_storage::realdisk::RealDisk;
use tenure_storage::wal::{Wal, WalOptions};
use tenure_test_support::member::Member;
use tenure_test_support::process::PROCESS_TIMEOUT;
use tenure_test_support::zeros::len_without_trailing_zeros;

/// Where a log segment's header has its size on disk. The repository stores segments without their trailing zeros.
const SEGMENT_SIZE_FIELD: std::ops::Range<usize> = 16..20;
/// A spare segment has no header.
const SPARE_SEGMENT_BYTES: u64 = 16 << 20;
/// Longer texts are compared by digest, to keep `contents.json` readable.
const TEXT_BYTES_MAX: usize = 1_000;
/// Server flags. Automatic compaction is off, so that history does not expire during the test.
pub(crate) const SERVER_FLAGS: &[&str] = &["--name", "d1", "--auto-compact", "off"];

/// A released version's directory in `tests/released`.
#[derive(Debug)]
pub(crate) struct Release(PathBuf);

/// One section of `contents.json`: requests and their recorded responses.
pub(crate) type RecordedResponses = Map<String, Value>;

/// A running server, alone or in a cluster.
pub(crate) trait Endpoint {
    fn client_url(&self) -> String;
}

impl Endpoint for Node {
    fn client_url(&self) -> String {
        self.url()
    }
}

impl Endpoint for Member {
    fn client_url(&self) -> String {
        format!("http://{}", self.client)
    }
}

/// Returns the file's size on disk if it is a log segment.
fn find_segment_bytes(path: &Path) -> Option<u64> {
    let name = path.to_string_lossy();
    // Up to 0.4.0, the spare had this name, and the size of the other segments.
    if name.ends_with("/next.spare") {
        return find_segment_bytes(&find_files(path.parent()?, ".wal")[0]);
    }
    let read_size = || u32::from_le_bytes(std::fs::read(path).unwrap()[SEGMENT_SIZE_FIELD].try_into().unwrap());
    let segment_bytes = path.extension().is_some_and(|extension| extension == "wal").then(|| read_size().into());
    segment_bytes.or(name.ends_with(".wal.spare").then_some(SPARE_SEGMENT_BYTES))
}

/// Copies a data directory, calling `copy` for each file. Skips the files that every start recreates.
pub(crate) fn copy_data_dir(from: &Path, to: &Path, copy: fn(&Path, &Path)) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (path, name) = entry.map(|entry| (entry.path(), entry.file_name())).unwrap();
        match name.to_str() {
            Some("state" | "LOCK" | "root.sock") => {}
            _ if path.is_dir() => copy_data_dir(&path, &to.join(name), copy),
            _ => copy(&path, &to.join(name)),
        }
    }
}

impl Release {
    pub(crate) fn new(version: &str) -> Self {
        Self(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(version))
    }

    /// Returns all releases, oldest first.
    pub(crate) fn list_all() -> Vec<Self> {
        let entries = std::fs::read_dir(Self::new("").0).unwrap().map(|entry| entry.unwrap().path());
        let mut all: Vec<Self> = entries.filter(|path| path.is_dir()).map(Self).collect();
        all.sort_by_key(Self::version);
        assert!(!all.is_empty(), "no release is there");
        all
    }

    /// Returns the releases that have this recording. The last release must be one of them.
    pub(crate) fn list_with(folder: &str) -> Vec<Self> {
        let last = Self::find_last();
        assert!(last.file_path(folder).is_dir(), "{last:?} lacks {folder}/: see the release checklist");
        Self::list_all().into_iter().filter(|release| release.file_path(folder).is_dir()).collect()
    }

    pub(crate) fn find_last() -> Self {
        Self::list_all().pop().unwrap()
    }

    pub(crate) fn version(&self) -> [u8; 3] {
        let name = self.0.file_name().unwrap().to_string_lossy();
        Vec::from_iter(name.split('.').map(|part| part.parse::<u8>().unwrap())).try_into().unwrap()
    }

    pub(crate) fn file_path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Returns the recording in a folder that has its own `data/` and `contents.json`. It has no `version`.
    pub(crate) fn open_folder(&self, folder: &str) -> Self {
        Self(self.file_path(folder))
    }

    pub(crate) fn read_file(&self, name: &str) -> String {
        std::fs::read_to_string(self.file_path(name))
            .unwrap_or_else(|error| panic!("{}/{name}: {error}", self.0.display()))
    }

    /// Recreates the release's data directory in a temporary location.
    pub(crate) fn unpack_data_dir(&self) -> TempDataDir {
        let data = TempDataDir::new();
        self.unpack("data", &data.path());
        data
    }

    /// Recreates the data directory that the release has in `folder`.
    pub(crate) fn unpack(&self, folder: &str, data_dir: &Path) {
        copy_data_dir(&self.file_path(folder), data_dir, |from, to| {
            std::fs::copy(from, to).unwrap();
            if let Some(length) = find_segment_bytes(from) {
                std::fs::File::options().write(true).open(to).unwrap().set_len(length).unwrap();
            }
        });
    }

    pub(crate) fn pack(&self, folder: &str, data_dir: &Path) {
        copy_data_dir(data_dir, &self.file_path(folder), |from, to| {
            let mut bytes = std::fs::read(from).unwrap();
            if let Some(length) = find_segment_bytes(from) {
                assert_eq!(bytes.len() as u64, length, "{}", from.display());
                bytes.truncate(len_without_trailing_zeros(&bytes));
            }
            std::fs::write(to, bytes).unwrap();
        });
    }

    /// Returns the release's backup. Before there were groups, the snapshot in the data directory served as one.
    pub(crate) fn backup_path(&self) -> PathBuf {
        if self.file_path("backup.snap").exists() {
            return self.file_path("backup.snap");
        }
        let files: Vec<_> = std::fs::read_dir(self.file_path("data/snapshot")).unwrap().collect();
        assert_eq!(files.len(), 1, "{files:?}");
        files.into_iter().next().unwrap().unwrap().path()
    }

    fn load_recorded_section(&self, section: &str) -> Value {
        serde_json::from_str::<Value>(&self.read_file("contents.json")).unwrap()[section].take()
    }

    pub(crate) fn load_recorded_responses(&self, section: &str) -> RecordedResponses {
        let Value::Object(contents) = self.load_recorded_section(section) else { panic!("no {section}") };
        assert!(contents.len() > 10, "too little is compared: {contents:?}");
        contents
    }
}

/// Returns the files below `folder` whose names end in `suffix`, in the order of their paths.
pub(crate) fn find_files(folder: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(find_files(&path, suffix));
        } else if path.to_string_lossy().ends_with(suffix) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Restores a backup into a fresh data directory with the command line, which also gets these `options`.
pub(crate) fn restore_into_new_dir(backup: &Path, options: &[&str]) -> TempDataDir {
    let data = TempDataDir::new();
    let restore = ["snapshot", "restore", "--drop-leases", "--name", "d1", "--data-dir"];
    let output = Command::new(binary_path()).args(restore).arg(data.path()).arg(backup).args(options).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    data
}

/// Builds a request that is authenticated as root.
pub(crate) fn build_root_request(node: &impl Endpoint, method: &str, target: &str) -> RequestBuilder {
    let request = http_client().request(method.parse().unwrap(), format!("{}{target}", node.client_url()));
    request.basic_auth("root", Some("rootpw"))
}

/// Sends a request as root and returns the JSON response. The request has the form `POST /v3/auth/user/get
/// {"name":"ann"}`.
pub(crate) async fn send_as_root(node: &impl Endpoint, request: &str) -> Value {
    let mut parts = request.splitn(3, ' ').map(str::to_owned);
    let (method, target, body) = (parts.next().unwrap(), parts.next().unwrap(), parts.next().unwrap_or_default());
    let mut call = build_root_request(node, &method, &target);
    if body.starts_with('{') {
        let is_merge_patch = method == "PATCH" && target.starts_with("/v1/kv/");
        let kind = if is_merge_patch { "application/merge-patch+json" } else { "application/json" };
        call = call.header("content-type", kind);
    }
    let answer = call.body(body).send().await.unwrap();
    let (status, text) = (answer.status(), answer.text().await.unwrap());
    assert!(status.is_success(), "{request}: {status} {text}");
    serde_json::from_str(&text).unwrap()
}

/// Waits until the group that holds `namespace` has reached the server's own feature level.
pub(crate) async fn wait_for_current_level(node: &impl Endpoint, namespace: &str) {
    let what = format!("{namespace} has the current feature level on {}", node.client_url());
    eventually(&what, PROCESS_TIMEOUT, async || {
        let answer = build_root_request(node, "GET", &format!("/v1/status?ns={namespace}")).send().await.unwrap();
        let status: Value = answer.json().await.unwrap();
        status["feature_level"].is_u64() && status["feature_level"] == status["feature_level_max"]
    })
    .await;
}

pub(crate) async fn download_backup(node: &impl Endpoint) -> bytes::Bytes {
    let backup = build_root_request(node, "GET", "/v1/snapshot").send().await.unwrap().bytes().await.unwrap();
    assert!(backup.len() > 1_000, "a snapshot of {} bytes", backup.len());
    backup
}

/// Increments the counter `once` with a fixed idempotency key, so that only the first call has an effect.
pub(crate) async fn increment_with_idempotency_key(node: &impl Endpoint) -> Response {
    build_root_request(node, "POST", "/v1/counters/once").header("idempotency-key", "once").send().await.unwrap()
}

pub(crate) fn replace_long_strings_with_digests(value: &mut Value) {
    match value {
        Value::String(text) if text.len() > TEXT_BYTES_MAX => {
            let digest: String = Sha256::digest(&text).iter().map(|byte| format!("{byte:02x}")).collect();
            *text = format!("{} bytes, SHA-256 {digest}", text.len());
        }
        Value::Array(items) => items.iter_mut().for_each(replace_long_strings_with_digests),
        Value::Object(members) => members.values_mut().for_each(replace_long_strings_with_digests),
        _ => {}
    }
}

/// Adds a complaint wherever `found` differs from `recorded`. Extra fields are allowed, since a later version may add
/// them.
pub(crate) fn collect_json_differences(recorded: &Value, found: &Value, place: &str, complaints: &mut Vec<String>) {
    match (recorded, found) {
        (Value::Object(recorded), Value::Object(found)) => {
            for (name, value) in recorded {
                collect_json_differences(
                    value,
                    found.get(name).unwrap_or(&Value::Null),
                    &format!("{place}.{name}"),
                    complaints,
                );
            }
        }
        (Value::Array(recorded), Value::Array(found)) if recorded.len() == found.len() => {
            for (at, (recorded, found)) in recorded.iter().zip(found).enumerate() {
                collect_json_differences(recorded, found, &format!("{place}[{at}]"), complaints);
            }
        }
        _ if recorded == found => {}
        _ => complaints.push(format!("{place}: {recorded} became {found}")),
    }
}

/// Replaces the recorded revision `then` with the store's current revision `now`, wherever it occurs.
fn replace_revision(recorded: &mut Value, then: &Value, now: &Value) {
    match recorded {
        Value::Array(items) => items.iter_mut().for_each(|item| replace_revision(item, then, now)),
        Value::Object(members) => members.values_mut().for_each(|member| replace_revision(member, then, now)),
        _ if recorded == then => *recorded = now.clone(),
        _ => {}
    }
}

#[track_caller]
pub(crate) fn assert_no_differences(release: &Release, when: &str, complaints: &[String]) {
    assert!(complaints.is_empty(), "{} {when}:\n{}", release.0.display(), complaints.join("\n"));
}

/// A later version may add built-in roles, as 0.3.0 adds `on-call`. They are not part of the stored data.
fn drop_newer_builtin_roles(recorded: &Value, found: &mut Value) {
    if let (Value::Array(recorded), Some(Value::Array(found))) = (&recorded["roles"], found.get_mut("roles")) {
        found.retain(|role| role["builtin"] != true || recorded.iter().any(|known| known["name"] == role["name"]));
    }
}

pub(crate) async fn diff_against_recorded(node: &impl Endpoint, contents: &RecordedResponses) -> Vec<String> {
    let mut complaints = Vec::new();
    for (request, recorded) in contents {
        let mut found = send_as_root(node, request).await;
        replace_long_strings_with_digests(&mut found);
        drop_newer_builtin_roles(recorded, &mut found);
        collect_json_differences(recorded, &found, request, &mut complaints);
    }
    complaints
}

/// Checks that the stored passwords and permissions still apply, and that authentication is still on.
pub(crate) async fn assert_auth_still_enforced(node: &impl Endpoint) {
    let http = http_client();
    for (password, key, status) in [
        ("annpw", "app/k1", StatusCode::OK),
        ("annpw", "svc/web", StatusCode::FORBIDDEN),
        ("rootpw", "app/k1", StatusCode::UNAUTHORIZED),
    ] {
        let request = http.get(format!("{}/v1/kv/{key}", node.client_url())).basic_auth("ann", Some(password));
        assert_eq!(request.send().await.unwrap().status(), status, "ann:{password} {key}");
    }
    let nobody = http.get(format!("{}/v1/kv/app/k1", node.client_url())).send().await.unwrap();
    assert_eq!(nobody.status(), StatusCode::UNAUTHORIZED, "authentication is off");
}

pub(crate) async fn assert_idempotency_key_replayed(node: &impl Endpoint) {
    let again = increment_with_idempotency_key(node).await;
    assert_eq!(again.headers().get("idempotency-replayed").map(|value| value.as_bytes()), Some(&b"true"[..]));
    assert_eq!(again.json::<Value>().await.unwrap()["value"], 1, "it was done twice");
}

/// No response shows a parked instance until its maintenance ends.
pub(crate) async fn assert_parked_instances_return(node: &impl Endpoint) {
    for half in ["early", "late"] {
        send_as_root(node, &format!("DELETE /v1/services/{half}/parked/maintenance")).await;
        assert_eq!(send_as_root(node, &format!("GET /v1/kv/services/{half}/parked")).await["Addr"], "10.0.0.9:8080");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_dirs_of_released_versions_open_with_their_recorded_contents() {
    for release in Release::list_all() {
        let contents = release.load_recorded_responses("data");
        let data = release.unpack_data_dir();
        for start in ["first", "second"] {
            let mut node = Node::start_with(&data, SERVER_FLAGS).await;
            assert_no_differences(
                &release,
                &format!("at the {start} start"),
                &diff_against_recorded(&node, &contents).await,
            );
            assert_auth_still_enforced(&node).await;
            assert_idempotency_key_replayed(&node).await;
            // Make this version write a snapshot, which the second start then loads.
            download_backup(&node).await;
            assert!(node.stop().await.success());
        }
        let node = Node::start_with(&data, SERVER_FLAGS).await;
        let before = send_as_root(&node, "GET /v1/hash").await["revision"].as_i64().unwrap();
        let written = send_as_root(&node, "POST /v1/counters/hits").await;
        assert_eq!((&written["value"], written["revision"].as_i64()), (&43.into(), Some(before + 1)), "{written}");
        if release.version() >= [0, 8, 0] {
            assert_parked_instances_return(&node).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn backups_of_released_versions_restore_with_their_recorded_contents() {
    for release in Release::list_all() {
        let node = Node::start_with(&restore_into_new_dir(&release.backup_path(), &[]), SERVER_FLAGS).await;
        let contents = adopt_restored_revisions(release.load_recorded_responses("restored"), &node).await;
        assert_no_differences(&release, "in a new directory", &diff_against_recorded(&node, &contents).await);
        assert_auth_still_enforced(&node).await;
        let node = Node::start_with(&TempDataDir::new(), SERVER_FLAGS).await;
        let backup = std::fs::read(release.backup_path()).unwrap();
        let answer = build_root_request(&node, "POST", "/v1/restore?confirm=tenure&keep_leases=false")
            .body(backup)
            .send()
            .await
            .unwrap();
        assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
        let recorded = drop_namespace_ids(release.load_recorded_responses("restored"));
        let contents = adopt_restored_revisions(recorded, &node).await;
        assert_no_differences(&release, "on a running node", &diff_against_recorded(&node, &contents).await);
        assert_auth_still_enforced(&node).await;
    }
}

/// A running cluster gives its own ids to the namespaces that a restore creates.
pub(crate) fn drop_namespace_ids(mut contents: RecordedResponses) -> RecordedResponses {
    for (_, namespace) in contents.iter_mut().filter(|(request, _)| request.contains("/v1/namespaces/")) {
        namespace.as_object_mut().unwrap().remove("id");
    }
    contents
}

/// A restore continues at a revision that depends on the clock or on the running store, so the recorded ones are
/// replaced with those of `node`.
pub(crate) async fn adopt_restored_revisions(mut contents: RecordedResponses, node: &Node) -> RecordedResponses {
    let stores = contents.keys().filter(|request| *request == "GET /v1/hash" || request.contains("/namespaces/"));
    for store in stores.cloned().collect::<Vec<_>>() {
        end_holds(node, find_namespace(&store).unwrap_or("default")).await;
        let (then, now) = (contents[&store]["revision"].clone(), send_as_root(node, &store).await);
        let of_store = contents.iter_mut().filter(|(request, _)| find_namespace(request) == find_namespace(&store));
        of_store.for_each(|(_, answer)| replace_revision(answer, &then, &now["revision"]));
    }
    contents
}

/// Ends the leases that block claims after a restore, and removes their history. Their ids are random, and the releases
/// before 0.8.0 did not have them.
pub(crate) async fn end_holds(node: &Node, namespace: &str) {
    let mut holds = std::collections::BTreeSet::new();
    for prefix in ["locks/", "semaphores/", "elections/", "restored"] {
        let keys = send_as_root(node, &format!("GET /v1/kv?prefix=_tenure/{prefix}&ns={namespace}")).await;
        holds
            .extend(keys["items"].as_array().unwrap().iter().filter_map(|key| Some(key["lease"].as_str()?.to_owned())));
    }
    for hold in holds {
        send_as_root(node, &format!("DELETE /v1/leases/{hold}?ns={namespace}")).await;
    }
    send_as_root(node, &format!("POST /v1/compact?keep_revisions=0&ns={namespace}")).await;
}

/// Returns `None` for a request to the default namespace.
fn find_namespace(request: &str) -> Option<&str> {
    request.split_once("ns=").or_else(|| request.split_once("/namespaces/")).map(|(_, name)| name)
}

/// Every version must apply a log the same way, because old and new members share one log during an upgrade.
#[test]
fn logs_of_released_versions_replay_to_the_same_state_hash() {
    for release in Release::list_all() {
        let data = release.unpack_data_dir();
        let told = Arc::new(|fault: &Fault| panic!("{fault}"));
        let options = WalOptions::new(data.path().join("wal"), told.clone());
        let (wal, _) = Wal::open(Arc::new(RealDisk), options).unwrap();
        let store = BlockStore::new(Arc::new(MemoryEngine::new()), BlockOptions::new(told)).unwrap();
        let mut machine = Machines::new(Arc::new(store), &Options::default());
        tenure_raft::replay(&wal, &mut machine).unwrap();
        wal.close();
        let hash = format!("{:032x}", machine.reader().view().state_hash());
        assert_eq!(release.load_recorded_section("hash"), hash, "{}", release.0.display());
    }
}

#[test]
fn json_comparison_reports_changed_or_missing_but_not_added_fields() {
    let recorded = json!({"items": [{"key": "a", "version": 2}], "more": false});
    let complaints = |found: Value| {
        let mut complaints = Vec::new();
        collect_json_differences(&recorded, &found, "", &mut complaints);
        complaints.len()
    };
    assert_eq!(complaints(json!({"items": [{"key": "a", "version": 2, "new": 1}], "more": false, "new": 1})), 0);
    assert_eq!(complaints(json!({"items": [{"key": "a", "version": 1}], "more": true})), 2);
    assert_eq!(complaints(json!({"items": [], "more": false})), 1);
    assert_eq!(complaints(json!({"items": [{"key": "a"}, {"key": "b"}]})), 2);
}
