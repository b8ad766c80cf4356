//! What a released version has encrypted must open with its keys: a data directory in the middle of a change of key, and
//! a snapshot file. `record::encrypted` creates the folders, and `buckets` covers encrypted continuous backups.

use crate::released::data::{
    Release, SERVER_FLAGS, adopt_restored_revisions, assert_auth_still_enforced, assert_idempotency_key_replayed,
    assert_no_differences, assert_parked_instances_return, diff_against_recorded, download_backup,
    restore_into_new_dir, send_as_root,
};
use crate::support::{Node, TempDataDir};
use tempfile::NamedTempFile;

pub(crate) const FOLDER: &str = "encrypted";
pub(crate) const DATA_KEY_FILE: &str = "data.key";
pub(crate) const BACKUP_FILE: &str = "backup.snap.age";
pub(crate) const BACKUP_KEY_FILE: &str = "backup.key";

/// Returns the path of a recording's file as an argument for a command.
pub(crate) fn format_path(recording: &Release, name: &str) -> String {
    recording.file_path(name).to_str().unwrap().to_owned()
}

/// Restores the recording's snapshot file into a new directory, which is encrypted too, and starts a member there.
pub(crate) async fn start_from_backup(recording: &Release) -> Node {
    let (data_key, backup_key) = (format_path(recording, DATA_KEY_FILE), format_path(recording, BACKUP_KEY_FILE));
    let options = ["--backup-key-file", &backup_key, "--encryption-key-file", &data_key];
    let data = restore_into_new_dir(&recording.file_path(BACKUP_FILE), &options);
    Node::start_with(&data, &[SERVER_FLAGS, &["--encryption-key-file", &data_key]].concat()).await
}

fn list_recordings() -> Vec<Release> {
    Release::list_with(FOLDER).iter().map(|release| release.open_folder(FOLDER)).collect()
}

async fn start_and_compare(recording: &Release, data: &TempDataDir, key_flags: &[&str]) -> Node {
    let node = Node::start_with(data, &[SERVER_FLAGS, key_flags].concat()).await;
    let complaints = diff_against_recorded(&node, &recording.load_recorded_responses("data")).await;
    assert_no_differences(recording, &format!("with {key_flags:?}"), &complaints);
    assert_auth_still_enforced(&node).await;
    assert_idempotency_key_replayed(&node).await;
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn encrypted_data_dirs_of_released_versions_open_with_their_key() {
    for recording in list_recordings() {
        let (data, key) = (recording.unpack_data_dir(), format_path(&recording, DATA_KEY_FILE));
        let mut node = start_and_compare(&recording, &data, &["--encryption-key-file", &key]).await;
        // Make this version write a snapshot, which the second start then loads.
        download_backup(&node).await;
        assert!(node.stop().await.success());
        let node = start_and_compare(&recording, &data, &["--encryption-key-file", &key]).await;
        assert_eq!(send_as_root(&node, "POST /v1/counters/hits").await["value"], 43);
        assert_parked_instances_return(&node).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn encrypted_data_dirs_of_released_versions_take_a_new_key() {
    let new_key = NamedTempFile::new().unwrap();
    std::fs::write(&new_key, "5a".repeat(32)).unwrap();
    let new_key = new_key.path().to_str().unwrap();
    for recording in list_recordings() {
        let (data, key) = (recording.unpack_data_dir(), format_path(&recording, DATA_KEY_FILE));
        let both = ["--encryption-key-file", new_key, "--old-encryption-key-file", &key];
        assert!(start_and_compare(&recording, &data, &both).await.stop().await.success());
        start_and_compare(&recording, &data, &["--encryption-key-file", new_key]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn encrypted_snapshot_files_of_released_versions_restore_with_their_recorded_contents() {
    for recording in list_recordings() {
        let node = start_from_backup(&recording).await;
        let contents = adopt_restored_revisions(recording.load_recorded_responses("restored"), &node).await;
        assert_no_differences(&recording, "after a restore", &diff_against_recorded(&node, &contents).await);
        assert_auth_still_enforced(&node).await;
    }
}
