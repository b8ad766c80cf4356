//! A member must not start as a new, empty store in place of an etcd whose data is still on disk.

use super::TIMEOUT;
use crate::support::grpc::{EtcdClient, prefix_range_request};
use crate::support::{Node, TempDataDir, binary_path};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

const DATABASE: &str = "member/snap/db";
const LOG: &str = "member/wal/0000000000000000-0000000000000000.wal";

fn create_files(dir: &Path, names: &[&str]) {
    for path in names.iter().map(|name| dir.join(name)) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "etcd").unwrap();
    }
}

/// Lists this path and everything below it, with permissions.
fn list_tree(path: &Path) -> Vec<(PathBuf, u32)> {
    let below = std::fs::read_dir(path).into_iter().flatten().flat_map(|entry| list_tree(&entry.unwrap().path()));
    let mut all: Vec<_> = below.chain([(path.to_owned(), path.metadata().unwrap().permissions().mode())]).collect();
    all.sort();
    all
}

/// Runs `tenure serve` in `dir`. Returns its output if it fails, and `None` if it starts to serve.
async fn find_refusal(dir: &Path, args: &[&str]) -> Option<String> {
    let mut command = Command::new(binary_path());
    command.env_clear().current_dir(dir).stderr(Stdio::piped()).kill_on_drop(true);
    command.args(["serve", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]).args(args);
    let mut child = command.spawn().unwrap();
    let (mut lines, mut output) = (BufReader::new(child.stderr.take().unwrap()).lines(), String::new());
    while let Some(line) = tokio::time::timeout(TIMEOUT, lines.next_line()).await.unwrap().unwrap() {
        if line.contains("://127.0.0.1:") {
            child.kill().await.unwrap();
            return None;
        }
        output += &line;
    }
    assert_eq!(child.wait().await.unwrap().code(), Some(1), "{output}");
    Some(output)
}

#[tokio::test]
async fn serve_refuses_to_create_a_store_in_place_of_etcd_and_changes_nothing() {
    let member = Node::start().await;
    let cases: &[(&str, &[&str], &[&str])] = &[
        ("d", &[DATABASE, LOG], &["--data-dir", "d"]),
        ("d", &[DATABASE], &["--data-dir", "d"]),
        ("d", &[LOG], &["--data-dir", "d"]),
        ("d", &[DATABASE, LOG], &["--data-dir", "d/member"]),
        ("d", &[DATABASE, LOG], &["--data-dir", "d", "--join", member.address()]),
        ("default.etcd", &[DATABASE, LOG], &[]),
        ("cp1.etcd", &[DATABASE, LOG], &["--name", "cp1"]),
    ];
    for (etcd_dir, files, args) in cases {
        let dir = tempfile::tempdir().unwrap();
        create_files(&dir.path().join(etcd_dir), files);
        let before = list_tree(dir.path());
        let refusal = find_refusal(dir.path(), args).await.unwrap_or_else(|| panic!("it starts with {args:?}"));
        assert!(refusal.contains("import --from-etcd") && refusal.contains(etcd_dir), "{args:?}: {refusal}");
        assert_eq!(list_tree(dir.path()), before, "{args:?}");
    }
}

#[tokio::test]
async fn etcd_default_directory_matters_only_to_a_new_store_without_data_dir() {
    let dir = tempfile::tempdir().unwrap();
    create_files(&dir.path().join("default.etcd"), &[DATABASE, LOG]);
    assert_eq!(find_refusal(dir.path(), &["--data-dir", "tenure-data"]).await, None);
    assert_eq!(find_refusal(dir.path(), &[]).await, None);
}

#[tokio::test]
async fn store_that_already_shares_a_directory_with_etcd_keeps_starting() {
    let data = TempDataDir::new();
    let node = Node::start_with(&data, &[]).await;
    EtcdClient::connect(node.address()).await.put("kept", "1").await;
    create_files(&data.path(), &[DATABASE, LOG]);
    let node = node.restart().await;
    let found = EtcdClient::connect(node.address()).await.range(prefix_range_request("kept")).await.unwrap();
    assert_eq!(found.count, 1);
}
