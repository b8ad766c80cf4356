//! A member's files are accessible only to their owner, whatever the umask and their earlier permissions.

#![expect(clippy::large_futures, reason = "a test may hold a whole exchange on its stack")]

use crate::support::skip::{is_skipped_without, skipped};
use crate::support::{Data, Node};
use crate::wire::put;
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

/// An arbitrary user and group id.
const SOMEBODY: u32 = 65_532;

/// Returns every path below `dir` on which the group or others have any permission.
fn open_to_others(dir: &Path) -> Vec<(PathBuf, u32)> {
    let mut open = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap().flatten() {
        // The engine's files come and go.
        let Ok(metadata) = entry.metadata() else { continue };
        let mode = metadata.permissions().mode();
        if mode & 0o077 != 0 {
            open.push((entry.path(), mode & 0o777));
        }
        if metadata.is_dir() {
            open.extend(open_to_others(&entry.path()));
        }
    }
    open
}

fn open_up(dir: &Path) {
    for entry in std::fs::read_dir(dir).unwrap().flatten() {
        let is_dir = entry.file_type().unwrap().is_dir();
        std::fs::set_permissions(entry.path(), Permissions::from_mode(if is_dir { 0o775 } else { 0o664 })).unwrap();
        if is_dir {
            open_up(&entry.path());
        }
    }
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_private_whatever_the_umask_and_whatever_they_were() {
    let data = Data::fresh();
    let mut node = Node::start_in_shell(&data, "umask 000; exec").await;
    assert_eq!(put(&node, "/v1/kv/secret", b"x").await.status, 201);
    assert_eq!((mode(&data.path()), open_to_others(&data.path())), (0o700, vec![]));
    assert!(node.stop().await.success());
    open_up(data.path().parent().unwrap());
    assert!(open_to_others(&data.path()).len() > 5);
    let _node = Node::start_with(&data, &[]).await;
    assert_eq!((mode(&data.path()), open_to_others(&data.path())), (0o700, vec![]));
}

/// A Kubernetes volume with `fsGroup` is set up this way.
#[tokio::test(flavor = "multi_thread")]
async fn a_directory_of_somebody_else_is_used_and_what_is_in_it_is_private() {
    let data = Data::fresh();
    std::fs::create_dir(data.path()).unwrap();
    if chown(data.path(), Some(0), Some(SOMEBODY)).is_err() {
        return skipped("a directory of another user", "changing its owner takes root");
    }
    if is_skipped_without("setpriv", "a directory of another user") {
        return;
    }
    std::fs::set_permissions(data.path(), Permissions::from_mode(0o2770)).unwrap();
    std::fs::set_permissions(data.path().parent().unwrap(), Permissions::from_mode(0o755)).unwrap();
    let become_somebody = format!("exec setpriv --reuid {SOMEBODY} --regid {SOMEBODY} --clear-groups");
    for start in 0..2 {
        let mut node = Node::start_in_shell(&data, &become_somebody).await;
        assert!(put(&node, "/v1/kv/secret", b"x").await.status < 300);
        assert_eq!((mode(&data.path()), open_to_others(&data.path())), (0o770, vec![]), "start {start}");
        let log = node.log().join("\n");
        assert_eq!(log.matches("stays open to others").count(), 1, "it is said once: {log}");
        assert!(node.stop().await.success());
    }
}
