//! Continuous backups that released versions wrote must stay restorable. Each restore that a release recorded in its
//! `buckets/` must give what that release itself got. `record::buckets` creates these folders.

use crate::released::data::{
    RecordedResponses, Release, SERVER_FLAGS, adopt_restored_revisions, assert_auth_still_enforced,
    assert_no_differences, collect_json_differences, diff_against_recorded, drop_namespace_ids, send_as_root,
    wait_for_current_level,
};
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, binary_path};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::TempDir;
use tenure_test_support::member::Member;
use tenure_test_support::process::{PROCESS_TIMEOUT, read_log};

pub(crate) const FOLDER: &str = "buckets";
/// The file in `FOLDER` that has a `Restore` for each name.
pub(crate) const RESTORES_FILE: &str = "restores.json";

/// One run of `tenure restore`, and its result.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Restore {
    /// The backup's location in `FOLDER`. If it is encrypted, its key is beside it in `BUCKET.key`.
    pub(crate) bucket: String,
    pub(crate) options: Vec<String>,
    /// What the command printed about the backup.
    pub(crate) report: Value,
    /// The file in `FOLDER` that has the responses of the restored store.
    pub(crate) contents: String,
}

impl Restore {
    fn keeps_leases(&self) -> bool {
        self.options.iter().any(|option| option == "--keep-leases")
    }

    /// With `--keep-leases`, the releases before 0.8.0 lost the limit of the semaphore.
    fn has_lost_semaphore_limit(&self, release: &Release) -> bool {
        self.keeps_leases() && release.version() < [0, 8, 0]
    }

    /// Returns the command's output. `target` has the options that say where to restore to.
    fn run(&self, release: &Release, endpoint: &str, target: &[&str]) -> Value {
        let from = release.file_path(FOLDER).join(&self.bucket);
        let key_file = from.with_extension("key");
        let mut arguments = vec!["restore", "-o", "json", "--from", from.to_str().unwrap()];
        if key_file.exists() {
            arguments.extend(["--backup-key-file", key_file.to_str().unwrap()]);
        }
        arguments.extend(self.options.iter().map(String::as_str));
        // Releases before 0.8.0 restored the backup's accounts and dropped leases by default, so ask for the same.
        arguments.push("--with-accounts");
        if !self.keeps_leases() {
            arguments.push("--drop-leases");
        }
        run_tenure(endpoint, &[&arguments, target].concat()).json()
    }

    pub(crate) fn run_into_dir(&self, release: &Release, data: &TempDataDir) -> Value {
        self.run(release, "", &["--name", "d1", "--data-dir", data.path().to_str().unwrap()])
    }

    fn load_contents(&self, release: &Release) -> RecordedResponses {
        serde_json::from_str(&release.read_file(&format!("{FOLDER}/{}", self.contents))).unwrap()
    }

    /// Checks that `node` holds what the release restored, and that it then takes writes at the current level.
    async fn assert_restored(&self, release: &Release, node: &Node, recorded: RecordedResponses, when: &str) {
        assert!(recorded.len() > 10, "too little is compared: {recorded:?}");
        if self.has_lost_semaphore_limit(release) {
            send_as_root(node, "DELETE /v1/kv/_tenure/semaphores/early").await;
        }
        let contents = adopt_restored_revisions(recorded, node).await;
        assert_no_differences(release, when, &diff_against_recorded(node, &contents).await);
        assert_auth_still_enforced(node).await;
        wait_for_current_level(node, "default").await;
        assert_eq!(send_as_root(node, "POST /v1/counters/hits").await["value"], 43);
    }
}

fn load_restores(release: &Release) -> std::collections::BTreeMap<String, Restore> {
    serde_json::from_str(&release.read_file(&format!("{FOLDER}/{RESTORES_FILE}"))).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn continuous_backups_of_released_versions_restore_as_they_did_there() {
    for release in Release::list_with(FOLDER) {
        let restores = load_restores(&release);
        assert!(restores.len() >= 5, "too little is compared: {restores:?}");
        for (name, restore) in restores {
            let (data, mut complaints) = (TempDataDir::new(), Vec::new());
            let mut report = restore.run_into_dir(&release, &data);
            let lost_keys = u64::from(restore.has_lost_semaphore_limit(&release));
            report["keys"] = (report["keys"].as_u64().unwrap() - lost_keys).into();
            collect_json_differences(&restore.report, &report, "the report", &mut complaints);
            assert_no_differences(&release, &name, &complaints);
            let node = Node::start_with(&data, SERVER_FLAGS).await;
            restore.assert_restored(&release, &node, restore.load_contents(&release), &name).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn continuous_backups_of_released_versions_restore_onto_a_running_node() {
    for release in Release::list_with(FOLDER) {
        let restore = &load_restores(&release)["idle-group"];
        let node = Node::start_with(&TempDataDir::new(), SERVER_FLAGS).await;
        restore.run(&release, &node.url(), &["--confirm", "tenure"]);
        let recorded = drop_namespace_ids(restore.load_contents(&release));
        restore.assert_restored(&release, &node, recorded, "on a running node").await;
    }
}

#[test]
fn open_store_of_a_release_that_served_every_host_needs_consent_to_start() {
    // At this moment of the recording, authentication was still off.
    let options = ["--at", "2027-01-05T06:22:40Z", "--without-auth"].map(str::to_owned).into();
    let restore = Restore { bucket: "identity".to_owned(), options, report: Value::Null, contents: String::new() };
    let root = TempDir::new().unwrap();
    let mut member = Member::new(root.path(), 1);
    restore.run(&Release::new("0.7.0"), "", &["--data-dir", member.data_dir.to_str().unwrap()]);
    // A member that expects a load balancer has clients on other hosts, although it listens on loopback.
    member.arguments.push("--proxy-protocol=127.0.0.2".to_owned());
    member.spawn(member.build_command(&binary_path()));
    let status = member.process.take().unwrap().wait_for_exit(PROCESS_TIMEOUT);
    let log = read_log(&member.log_path());
    assert!(!status.success() && log.contains("the member stops before they are locked out"), "{status}\n{log}");

    member.arguments.push("--allow-open-access".to_owned());
    member.spawn(member.build_command(&binary_path()));
    member.process.as_mut().unwrap().wait_until_ready(PROCESS_TIMEOUT).unwrap();
}
