//! Key files that hold the wrong kind of key, and key objects that a lifecycle rule deletes.

use super::{LONG, PROMISED, Rig, assert_says, wait_for_alarm};

const SSH_KEY: &str = "-----BEGIN OPENSSH PRIVATE KEY-----\nnot a real key\n";
/// Backups that 0.2.0 wrote with `SSH_KEY` as the key file.
const WEAK_BACKUPS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/backups-ssh-key");

#[tokio::test(flavor = "multi_thread")]
async fn a_new_place_refuses_other_kinds_of_keys_by_name() {
    let mut rig = Rig::new().await;
    let files: [(&[u8], &str); 6] = [
        (SSH_KEY.as_bytes(), "an SSH private key"),
        (b"ssh-ed25519 AAAAC3Nz me@here", "an SSH public key"),
        (b"\xef\xbb\xbf-----BEGIN RSA PRIVATE KEY-----\r\n", "PEM"),
        (b"-----BEGIN AGE ENCRYPTED FILE-----\n", "armored"),
        (b"age-encryption.org/v1\n\xff\xfe", "an encrypted age identity"),
        (b"# Serial: 1\nAGE-PLUGIN-YUBIKEY-1ABC", "plugin"),
    ];
    for (content, name) in files {
        rig.set_key(content);
        let refused = rig.run(&["serve", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]).await;
        assert_ne!(refused.code, 0);
        assert_says(&refused.error, name);
    }
    assert!(rig.server.state().objects.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ssh_key_that_is_in_use_keeps_working_with_a_warning() {
    let mut rig = Rig::new().await;
    rig.check_backup(&rig.start().await, PROMISED).await;
    let name = format!("{}/key.age", rig.server.find_keys("/0/")[0].split_once("/0/").unwrap().0);
    let key_object = std::fs::read(format!("{WEAK_BACKUPS}/795effb9daf32bf5/key.age")).unwrap();
    rig.server.state().objects = [(name, key_object.into())].into();
    rig.set_key(SSH_KEY);
    let node = rig.start().await;
    wait_for_alarm(&node, "age-keygen").await;
    rig.check_backup(&node, LONG).await;

    rig.set(&[("TENURE_BACKUP_TO", WEAK_BACKUPS)]);
    let restored = rig.restore().await.exits(0);
    assert_says(&restored.error, "an SSH private key");
    assert_eq!(restored.json()["keys"], 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn a_deleted_key_object_loses_nothing_and_raises_the_alarm() {
    let mut rig = Rig::new().await;
    rig.set_key("# the first line is a comment\na passphrase\n");
    rig.check_backup(&rig.start().await, LONG).await;
    let name = rig.server.find_keys("/key.age").remove(0);
    let original = rig.server.state().objects.remove(&name).unwrap();
    assert_eq!(rig.restore().await.exits(0).json()["keys"], 1, "the image's copy opens the backup");
    let mut node = rig.start().await;
    wait_for_alarm(&node, "has been written again").await;
    assert_eq!(rig.server.state().objects[&name], original);

    node.kill();
    rig.server.state().objects.retain(|name, _| !name.ends_with("key.age"));
    assert_says(&rig.restore().await.exits(1).error, "key.age is missing");
    let node = rig.start().await;
    wait_for_alarm(&node, "does not open the earlier backups").await;
    rig.check_backup(&node, LONG).await;
}
