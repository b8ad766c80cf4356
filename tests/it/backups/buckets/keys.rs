//! Key files that hold the wrong kind of key, and key objects that a lifecycle rule deletes.

use super::{BACKUP_DEADLINE, Fixture, LONG_TIMEOUT, assert_contains, wait_for_alarm};

const SSH_KEY: &str = "-----BEGIN OPENSSH PRIVATE KEY-----\nnot a real key\n";
/// Backups that 0.2.0 wrote with `SSH_KEY` as the key file.
const SSH_KEY_BACKUPS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/backups/ssh-key");

#[tokio::test(flavor = "multi_thread")]
async fn new_backup_target_rejects_unsupported_key_files_and_names_the_type() {
    let mut rig = Fixture::new().await;
    let files: [(&[u8], &str); 6] = [
        (SSH_KEY.as_bytes(), "an SSH private key"),
        (b"ssh-ed25519 AAAAC3Nz me@here", "an SSH public key"),
        (b"\xef\xbb\xbf-----BEGIN RSA PRIVATE KEY-----\r\n", "PEM"),
        (b"-----BEGIN AGE ENCRYPTED FILE-----\n", "armored"),
        (b"age-encryption.org/v1\n\xff\xfe", "an encrypted age identity"),
        (b"# Serial: 1\nAGE-PLUGIN-YUBIKEY-1ABC", "plugin"),
    ];
    for (content, name) in files {
        rig.set_backup_key(content);
        let refused = rig.run_cli(&["serve", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]).await;
        assert_ne!(refused.code, 0);
        assert_contains(&refused.stderr, name);
    }
    assert!(rig.server.lock_state().objects.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn ssh_key_of_existing_backups_keeps_working_with_a_warning() {
    let mut rig = Fixture::new().await;
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
    let name = format!("{}/key.age", rig.server.find_keys("/0/")[0].split_once("/0/").unwrap().0);
    let key_object = std::fs::read(format!("{SSH_KEY_BACKUPS_DIR}/795effb9daf32bf5/key.age")).unwrap();
    rig.server.lock_state().objects = [(name, key_object.into())].into();
    rig.set_backup_key(SSH_KEY);
    let node = rig.start_node().await;
    wait_for_alarm(&node, "age-keygen").await;
    rig.write_and_verify_backup(&node, LONG_TIMEOUT).await;

    rig.set_env(&[("TENURE_BACKUP_TO", SSH_KEY_BACKUPS_DIR)]);
    let restored = rig.run_restore().await.assert_exit_code(0);
    assert_contains(&restored.stderr, "an SSH private key");
    assert_eq!(restored.json()["keys"], 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn deleted_key_object_is_rewritten_and_raises_an_alarm() {
    let mut rig = Fixture::new().await;
    rig.set_backup_key("# the first line is a comment\na passphrase\n");
    rig.write_and_verify_backup(&rig.start_node().await, LONG_TIMEOUT).await;
    let name = rig.server.find_keys("/key.age").remove(0);
    let original = rig.server.lock_state().objects.remove(&name).unwrap();
    assert_eq!(rig.run_restore().await.assert_exit_code(0).json()["keys"], 1, "the image's copy opens the backup");
    let mut node = rig.start_node().await;
    wait_for_alarm(&node, "has been written again").await;
    assert_eq!(rig.server.lock_state().objects[&name], original);

    node.kill();
    rig.server.lock_state().objects.retain(|name, _| !name.ends_with("key.age"));
    assert_contains(&rig.run_restore().await.assert_exit_code(1).stderr, "key.age is missing");
    let node = rig.start_node().await;
    wait_for_alarm(&node, "does not open the earlier backups").await;
    rig.write_and_verify_backup(&node, LONG_TIMEOUT).await;
}
