//! A long command in one namespace does not delay other namespaces. Requests in its own namespace wait until it is
//! applied.
//!
//! These tests use the real clock, because the paused one stands still while they hold up a blocking task.

use super::*;
use futures_util::FutureExt;
use tenure_machine::Changes;
use tenure_model::log::{NamespaceCommand, NamespaceLimits};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{KeyRange, NamespaceId, limits};
use tokio::sync::watch;

const KEYS: usize = 10_000;

/// A publisher that blocks on a large delete, so that the test controls how long the command takes.
#[derive(Debug)]
struct BlockingPublisher(watch::Sender<bool>);

impl Publisher for BlockingPublisher {
    fn notify(&self, changes: &Changes) {
        if changes.events.iter().any(|revision| revision.events.len() >= KEYS) {
            while !*self.0.borrow() {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
    }
}

pub(super) fn build_system_proposal(command: Command) -> Proposal {
    Proposal::new(Caller::System, command)
}

fn build_namespaced_put(namespace: NamespaceId, key: &str) -> Proposal {
    build_system_proposal(build_put_proposal(key, "v").command).in_namespace(namespace)
}

pub(super) async fn create_namespace(node: &Node, name: &str) -> NamespaceId {
    let limits =
        NamespaceLimits { bytes: 1 << 30, keys: None, leases: None, history_ms: None, requests: None, watches: None };
    let create = NamespaceCommand::Create { name: name.to_owned(), limits, hosts: Vec::new() };
    let outcome = node.consensus.submit(&build_system_proposal(Command::Namespace(create)), LONG).await.unwrap();
    match outcome.result {
        Ok(Reply::TableChanged { id }) => id,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_command_in_a_named_namespace_does_not_block_others() {
    assert_long_command_does_not_block_others(1, DEFAULT_ID).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_command_in_default_namespace_does_not_block_others() {
    assert_long_command_does_not_block_others(DEFAULT_ID, 1).await;
}

async fn assert_long_command_does_not_block_others(busy: NamespaceId, other: NamespaceId) {
    let (disk, gate) = (SimDisk::new(), Arc::new(BlockingPublisher(watch::Sender::new(false))));
    let node = Node::start_with(&disk, default_options(), Arc::new(NoPeers), gate.clone()).await.unwrap();
    node.consensus.membership().bootstrap([(1, build_member(1))].into()).await.unwrap();
    assert!(node.consensus.wait_recovered(LONG).await);
    let level = build_system_proposal(Command::RaiseFeatureLevel { level: 3 });
    node.consensus.submit(&level, LONG).await.unwrap();
    let (first, quiet) = (create_namespace(&node, "first").await, create_namespace(&node, "quiet").await);
    assert_eq!(first, 1);
    for first in (0..KEYS).step_by(limits::TXN_OPS_MAX) {
        let puts = (first..KEYS.min(first + limits::TXN_OPS_MAX)).map(|at| {
            match build_put_proposal(&format!("k{at}"), "v").command {
                Command::Txn(mut txn) => txn.success.remove(0),
                other => panic!("{other:?}"),
            }
        });
        let txn = Command::Txn(Txn { success: puts.collect(), ..Txn::default() });
        node.consensus.submit(&build_system_proposal(txn).in_namespace(busy), LONG).await.unwrap();
    }

    let all = Op::Delete { range: KeyRange::all(), prev_kv: false };
    let long = build_system_proposal(Command::Txn(Txn { success: vec![all], ..Txn::default() })).in_namespace(busy);
    let mut long = Box::pin(node.consensus.submit(&long, LONG));
    assert!(long.as_mut().now_or_never().is_none());
    let is_away = || node.consensus.link().applier.is_applying_long_command(busy);
    eventually("it is applied apart", LONG, async || is_away()).await;
    for key in ["a", "b"] {
        node.consensus.submit(&build_namespaced_put(quiet, key), LONG).await.unwrap();
        node.consensus.submit(&build_namespaced_put(other, key), LONG).await.unwrap();
    }
    assert!(node.consensus.reads().wait_for_namespace(quiet, LONG).now_or_never().is_some());
    let own = build_namespaced_put(busy, "after");
    let mut own = Box::pin(node.consensus.submit(&own, LONG));
    let mut read = Box::pin(node.consensus.reads().wait_for_namespace(busy, LONG));
    let mut snapshot = Box::pin(node.consensus.storage().write_snapshot(LONG));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(own.as_mut().now_or_never().is_none() && read.as_mut().now_or_never().is_none());
    assert!(snapshot.as_mut().now_or_never().is_none() && is_away());

    gate.0.send_replace(true);
    assert!(matches!(long.await.unwrap().result, Ok(Reply::Txn(_))));
    read.await.unwrap();
    own.await.unwrap();
    snapshot.await.unwrap();
    let keys = |node: &Node| node.consensus.readers().get(busy).unwrap().view().stats().keys;
    assert_eq!(keys(&node), 1);
    let hash = node.consensus.link().applier.lock_machines().state_hash();
    node.stop().await;
    // The state is the same after a restart.
    let node = Node::restart(&disk).await;
    assert_eq!((keys(&node), node.consensus.readers().ids().len()), (1, 3));
    assert_eq!(node.consensus.link().applier.lock_machines().state_hash(), hash);
    node.stop().await;
}
