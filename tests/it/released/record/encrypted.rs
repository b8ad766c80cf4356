//! Records an encrypted data directory and an encrypted snapshot file, which `released::encrypted` later opens.
//!
//! The key file changes between the two halves of the data. So the Raft snapshot and the value file have one data key,
//! the end of the log has another, and only `KEYS` can still tell the first.

use super::{
    RELEASE, SMALL_SNAPSHOT_FLAG, SMALL_VALUE_BYTES, add_second_group, assert_has_value_file, assert_not_recorded,
    query_all_contents, query_restored_contents, set_up, write_large_values, write_sample_data,
};
use crate::released::data::{SERVER_FLAGS, find_files, increment_with_idempotency_key};
use crate::released::encrypted::{BACKUP_FILE, BACKUP_KEY_FILE, DATA_KEY_FILE, FOLDER, format_path, start_from_backup};
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir};
use age::secrecy::ExposeSecret;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use std::path::Path;
use tempfile::NamedTempFile;

pub(super) fn write_data_key(file: &Path) {
    std::fs::write(file, format!("{}\n", BASE64_STANDARD.encode(rand::random::<[u8; 32]>()))).unwrap();
}

pub(super) fn write_backup_key(file: &Path) {
    #[expect(deprecated, reason = "backups take X25519 keys")]
    let key = age::x25519::Identity::generate().to_string();
    std::fs::write(file, format!("{}\n", key.expose_secret())).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes tests/released; run once for each release"]
async fn record_encrypted_member() {
    assert_not_recorded(FOLDER);
    std::fs::create_dir_all(RELEASE.file_path(FOLDER)).unwrap();
    let (recording, data, old_key) = (RELEASE.open_folder(FOLDER), TempDataDir::new(), NamedTempFile::new().unwrap());
    let [key, backup, backup_key] =
        [DATA_KEY_FILE, BACKUP_FILE, BACKUP_KEY_FILE].map(|name| format_path(&recording, name));
    write_data_key(old_key.path());
    write_data_key(key.as_ref());
    write_backup_key(backup_key.as_ref());
    let old_key = old_key.path().to_str().unwrap();

    let flags = [SERVER_FLAGS, &[SMALL_SNAPSHOT_FLAG, "--encryption-key-file", old_key]].concat();
    let mut node = Node::start_with(&data, &flags).await;
    set_up(&node).await;
    write_large_values(&node, "early", SMALL_VALUE_BYTES).await;
    write_sample_data(&node, "early", "1").await;
    add_second_group(&node, &["d1"]).await;
    // The download also leaves a snapshot in the data directory.
    let save = ["snapshot", "save", &backup, "--backup-key-file", &backup_key, "--user", "root:rootpw"];
    run_tenure(&node.url(), &save).assert_exit_code(0);
    assert!(node.stop().await.success());

    let flags = [SERVER_FLAGS, &["--encryption-key-file", &key, "--old-encryption-key-file", old_key]].concat();
    let mut node = Node::start_with(&data, &flags).await;
    write_sample_data(&node, "late", "2").await;
    assert!(increment_with_idempotency_key(&node).await.status().is_success());
    let held = query_all_contents(&node, &["early", "placed", "large", "late"]).await;
    assert!(node.stop().await.success());
    assert_has_value_file(&data.path());
    recording.pack("data", &data.path());
    for file in find_files(&RELEASE.file_path(FOLDER), "") {
        let is_readable = String::from_utf8_lossy(&std::fs::read(&file).unwrap()).contains("hunter");
        assert!(!is_readable, "{} is not encrypted", file.display());
    }

    let restored = query_restored_contents(&start_from_backup(&recording).await, &["early", "placed", "large"]).await;
    let sections = json!({"data": held, "restored": restored});
    std::fs::write(recording.file_path("contents.json"), format!("{sections:#}\n")).unwrap();
}
