//! The source compacts its history while it is being copied or followed. The import must copy again, and must not keep
//! keys that were deleted in the meantime.

use super::{ImportProcess, TIMEOUT, read_all_keys, start_real_etcd};
use crate::support::grpc::{EtcdClient, delete_op, etcd, put_op};
use crate::support::{Node, eventually};
use rustix::process::{Pid, Signal, kill_process};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Enough keys for a copy to take several pages. The page size starts at 100 keys and doubles.
const KEYS: usize = 12_800;
/// More changes than fit into the connection, the watch's buffers and the in-memory history together.
const MISSED_WRITES: usize = 1_000;
const MISSED_VALUE_BYTES: usize = 60_000;
/// The bytes that the proxy forwards before it stalls: a few pages of the copy, but far from all.
const BYTES_BEFORE_STALL: usize = 64 << 10;

/// A TCP proxy in front of the target. It stalls in the middle of a copy until the test resumes it.
struct StallingProxy {
    url: String,
    is_stalled: watch::Receiver<bool>,
    resume: watch::Sender<bool>,
}

impl StallingProxy {
    async fn start(target: &Node) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let ((shut, is_shut), (open, opened)) = (watch::channel(false), watch::channel(false));
        let (shut, sent, target) = (Arc::new(shut), Arc::new(AtomicUsize::new(0)), target.address().to_owned());
        tokio::spawn(async move {
            while let Ok((inside, _)) = listener.accept().await {
                let outside = TcpStream::connect(&target).await.unwrap();
                let (mut from, mut back) = inside.into_split();
                let (mut answers, mut to) = outside.into_split();
                let (shut, sent, mut opened) = (Arc::clone(&shut), Arc::clone(&sent), opened.clone());
                tokio::spawn(async move { tokio::io::copy(&mut answers, &mut back).await });
                tokio::spawn(async move {
                    let mut bytes = vec![0; 16 << 10];
                    while let Ok(count @ 1..) = from.read(&mut bytes).await {
                        if sent.fetch_add(count, Ordering::SeqCst) > BYTES_BEFORE_STALL {
                            shut.send_replace(true);
                            opened.wait_for(|open| *open).await.ok();
                        }
                        if to.write_all(&bytes[..count]).await.is_err() {
                            return;
                        }
                    }
                });
            }
        });
        Self { url, is_stalled: is_shut, resume: open }
    }

    async fn wait_until_stalled(&mut self) {
        let shut = tokio::time::timeout(TIMEOUT, self.is_stalled.wait_for(|shut| *shut)).await;
        shut.expect("nothing is copied").unwrap();
    }
}

async fn put_many_keys(from: &EtcdClient) {
    for chunk in 0..KEYS / 128 {
        let puts = (0..128).map(|n| put_op(&format!("many/{:06}", chunk * 128 + n), "before", 0));
        from.txn(etcd::TxnRequest { success: puts.collect(), ..Default::default() }).await.unwrap();
    }
}

/// Writes and deletes keys, then compacts all earlier history.
async fn write_delete_and_compact(from: &EtcdClient, value: &str, times: usize) {
    let mut revision = 0;
    for n in 0..times {
        revision = from.put(&format!("churned/{n:06}"), value).await;
    }
    let deletes = [delete_op("many/000000"), delete_op("many/012799"), delete_op("many/006000")];
    from.txn(etcd::TxnRequest { success: deletes.into(), ..Default::default() }).await.unwrap();
    from.compact(revision + 1).await.unwrap();
}

async fn wait_until_contents_match(from: &EtcdClient, to: &EtcdClient) {
    eventually("the copy has caught up", TIMEOUT, async || read_all_keys(to).await == read_all_keys(from).await).await;
}

async fn check_compaction_during_copy(address: &str) {
    let target = Node::start().await;
    let (from, to) = (EtcdClient::connect(address).await, EtcdClient::connect(target.address()).await);
    put_many_keys(&from).await;
    let mut gate = StallingProxy::start(&target).await;
    let mut import = ImportProcess::start(address, &gate.url);
    // The import blocks on its write, and does not read the next page until that completes.
    gate.wait_until_stalled().await;
    write_delete_and_compact(&from, "1", 20).await;
    gate.resume.send_replace(true);
    import.wait_for_stderr_line("compacted the next revision to be read: copying again").await;
    import.wait_for_stderr_line("synced at etcd revision").await;
    from.put("after", "1").await;
    wait_until_contents_match(&from, &to).await;
    let out = import.cut_over().await;
    assert_eq!(read_all_keys(&to).await, read_all_keys(&from).await, "{out}");
}

async fn check_compaction_during_follow(address: &str) {
    let target = Node::start().await;
    let (from, to) = (EtcdClient::connect(address).await, EtcdClient::connect(target.address()).await);
    put_many_keys(&from).await;
    let mut import = ImportProcess::start(address, &target.url());
    import.wait_for_stderr_line("synced at etcd revision").await;
    let id = Pid::from_raw(i32::try_from(import.child.id().unwrap()).unwrap()).unwrap();
    kill_process(id, Signal::STOP).unwrap();
    write_delete_and_compact(&from, &"x".repeat(MISSED_VALUE_BYTES), MISSED_WRITES).await;
    kill_process(id, Signal::CONT).unwrap();
    import.wait_for_stderr_line("compacted the next revision to be read: copying again").await;
    import.wait_for_stderr_line("synced at etcd revision").await;
    from.put("after", "1").await;
    wait_until_contents_match(&from, &to).await;
    let out = import.cut_over().await;
    assert_eq!(read_all_keys(&to).await, read_all_keys(&from).await, "{out}");
}

#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn import_recopies_if_the_source_compacts_during_the_copy() {
    let source = Node::start().await;
    check_compaction_during_copy(source.address()).await;
}

#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn import_recopies_if_the_source_compacts_while_it_follows() {
    let source = Node::start().await;
    check_compaction_during_follow(source.address()).await;
}

#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn import_recopies_if_a_real_etcd_compacts() {
    for case in 0..2 {
        let Some((_etcd, _data, address)) = start_real_etcd().await else { return };
        match case {
            0 => check_compaction_during_copy(&address).await,
            _ => check_compaction_during_follow(&address).await,
        }
    }
}
