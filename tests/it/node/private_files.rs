//! A member's files, and temporary ones, are accessible only to their owner, whatever the umask and their earlier permissions.

use crate::support::{Node, TempDataDir, binary_path, eventually};
use rustix::process::{Pid, Signal, kill_process_group};
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_test_support::skip::{is_skipped_without, report_skipped};

/// An arbitrary user and group id.
const UNPRIVILEGED_ID: u32 = 65_532;

/// Returns every path below `dir` on which the group or others have any permission.
fn find_non_private_paths(dir: &Path) -> Vec<(PathBuf, u32)> {
    let mut open = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap().flatten() {
        // The engine's files come and go.
        let Ok(metadata) = entry.metadata() else { continue };
        let mode = metadata.permissions().mode();
        if mode & 0o077 != 0 {
            open.push((entry.path(), mode & 0o777));
        }
        if metadata.is_dir() {
            open.extend(find_non_private_paths(&entry.path()));
        }
    }
    open
}

fn loosen_permissions(dir: &Path) {
    for entry in std::fs::read_dir(dir).unwrap().flatten() {
        let is_dir = entry.file_type().unwrap().is_dir();
        std::fs::set_permissions(entry.path(), Permissions::from_mode(if is_dir { 0o775 } else { 0o664 })).unwrap();
        if is_dir {
            loosen_permissions(&entry.path());
        }
    }
}

fn permission_bits(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[tokio::test(flavor = "multi_thread")]
async fn data_files_are_private_regardless_of_umask_and_earlier_mode() {
    let data = TempDataDir::new();
    let mut node = Node::start_in_shell(&data, "umask 000; exec").await;
    assert_eq!(node.put_raw("/v1/kv/secret", b"x").status, 201);
    assert_eq!((permission_bits(&data.path()), find_non_private_paths(&data.path())), (0o700, vec![]));
    assert!(node.stop().await.success());
    loosen_permissions(data.path().parent().unwrap());
    assert!(find_non_private_paths(&data.path()).len() > 5);
    let _node = Node::start_with(&data, &[]).await;
    assert_eq!((permission_bits(&data.path()), find_non_private_paths(&data.path())), (0o700, vec![]));
}

/// A Kubernetes volume with `fsGroup` is set up this way.
#[tokio::test(flavor = "multi_thread")]
async fn data_dir_owned_by_another_user_works_and_its_files_are_private() {
    let data = TempDataDir::new();
    std::fs::create_dir(data.path()).unwrap();
    if chown(data.path(), Some(0), Some(UNPRIVILEGED_ID)).is_err() {
        return report_skipped("a directory of another user", "changing its owner takes root");
    }
    if is_skipped_without("setpriv", "a directory of another user") {
        return;
    }
    std::fs::set_permissions(data.path(), Permissions::from_mode(0o2770)).unwrap();
    std::fs::set_permissions(data.path().parent().unwrap(), Permissions::from_mode(0o755)).unwrap();
    let become_somebody = format!("exec setpriv --reuid {UNPRIVILEGED_ID} --regid {UNPRIVILEGED_ID} --clear-groups");
    for start in 0..2 {
        let mut node = Node::start_in_shell(&data, &become_somebody).await;
        assert!(node.put_raw("/v1/kv/secret", b"x").status < 300);
        assert_eq!(
            (permission_bits(&data.path()), find_non_private_paths(&data.path())),
            (0o770, vec![]),
            "start {start}"
        );
        let log = node.log().join("\n");
        assert_eq!(log.matches("stays open to others").count(), 1, "it is said once: {log}");
        assert!(node.stop().await.success());
    }
}

#[tokio::test]
async fn temporary_directory_of_a_restore_is_private_and_ends_with_the_command() {
    // SIGINT is left out, because a test that a shell runs in the background inherits it as ignored.
    for signal in [Signal::TERM, Signal::KILL] {
        let (shared, backups) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let silent_member = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut command = std::process::Command::new(binary_path());
        command.args(["restore", "--confirm", "tenure", "--from"]).arg(backups.path());
        command.args(["--endpoints", &silent_member.local_addr().unwrap().to_string()]);
        let mut restore = command.env("TMPDIR", shared.path()).process_group(0).spawn().unwrap();
        let _request = tokio::time::timeout(Duration::from_secs(30), silent_member.accept()).await.unwrap();
        let dir = std::fs::read_dir(shared.path()).unwrap().next().unwrap().unwrap().path();
        assert_eq!(permission_bits(&dir), 0o700);
        std::fs::write(dir.join("image"), "decrypted").unwrap();
        kill_process_group(Pid::from_child(&restore), signal).unwrap();
        assert_eq!(restore.wait().unwrap().code(), None);
        eventually("the directory is gone", Duration::from_secs(30), async || !dir.exists()).await;
    }
}
