//! A member restarts while the import follows changes. The import must wait for it, and must lose nothing.

use super::{ImportProcess, TIMEOUT, put_sample_keys, read_all_keys};
use crate::support::eventually;
use crate::support::grpc::{EtcdClient, delete_op, etcd};
use crate::support::members::Cluster;
use rustix::process::{Pid, Signal, kill_process};

/// An import that has copied everything. Each side is a cluster of one, which keeps its port when it restarts.
struct SyncedImport {
    source: Cluster,
    target: Cluster,
    import: ImportProcess,
}

async fn connect(cluster: &Cluster) -> EtcdClient {
    EtcdClient::connect(&cluster.client_address(0)).await
}

impl SyncedImport {
    async fn start() -> Self {
        let (source, target) = tokio::join!(Cluster::start(1, &[]), Cluster::start(1, &[]));
        put_sample_keys(&connect(&source).await).await;
        let mut import = ImportProcess::start(&source.client_address(0), &target.client_address(0));
        import.wait_for_stderr_line("synced at etcd revision").await;
        Self { source, target, import }
    }

    /// Overwrites one key and deletes another, and returns the last revision.
    async fn change_source(&self) -> i64 {
        let from = connect(&self.source).await;
        from.txn(etcd::TxnRequest { success: vec![delete_op("app/001")], ..Default::default() }).await.unwrap();
        from.put("app/002", "changed").await
    }

    async fn assert_catches_up(self) {
        let (from, to) = (connect(&self.source).await, connect(&self.target).await);
        eventually("the copy has caught up", TIMEOUT, async || read_all_keys(&to).await == read_all_keys(&from).await)
            .await;
        self.import.cut_over().await;
    }
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_waits_for_a_target_that_restarts() {
    let mut synced = SyncedImport::start().await;
    synced.target.kill(0);
    synced.change_source().await;
    synced.target.restart(0).await;
    synced.assert_catches_up().await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_waits_for_a_source_that_restarts() {
    let mut synced = SyncedImport::start().await;
    synced.source.kill(0);
    synced.source.restart(0).await;
    synced.change_source().await;
    synced.assert_catches_up().await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_copies_again_if_the_source_restarts_and_compacts() {
    let mut synced = SyncedImport::start().await;
    // The import is paused, so that it cannot reconnect before the compaction.
    let import = Pid::from_raw(i32::try_from(synced.import.child.id().unwrap()).unwrap()).unwrap();
    kill_process(import, Signal::STOP).unwrap();
    synced.source.kill(0);
    synced.source.restart(0).await;
    let revision = synced.change_source().await;
    connect(&synced.source).await.compact(revision).await.unwrap();
    kill_process(import, Signal::CONT).unwrap();
    synced.import.wait_for_stderr_line("compacted the next revision to be read: copying again").await;
    synced.import.wait_for_stderr_line("synced at etcd revision").await;
    synced.assert_catches_up().await;
}
