//! Nothing is applied or published ahead of the log on this disk. Each check also runs against a planted bug, which it
//! must detect.

use super::*;
use crate::log::flushed::FlushTracker;
use crate::protocol::types::{LogBatch, to_log_id};
use crate::snapshots::Snapshots;
use crate::snapshots::state_machine::StateMachine;
use crate::state::applier::{Applier, ApplierOptions};
use crate::state::health::{Health, SharedHealth};
use crate::state::restored::MachineFactory;
use openraft::storage::RaftStateMachine;
use openraft::{EntryPayload, RaftSnapshotBuilder};
use tenure_model::LogPosition;
use tenure_model::log::Batch;
use tenure_storage::mutant::PlantedBug;

struct Fixture {
    flushed: Arc<FlushTracker>,
    machine: StateMachine,
    store: SnapshotStore,
    tasks: TaskSet,
}

impl Fixture {
    async fn new(mutant: Option<PlantedBug>) -> Self {
        let store = SnapshotStore::open(Arc::new(SimDisk::new()), "/data/snapshot").unwrap();
        let (tasks, clock) = (TaskSet::new(), Arc::new(RuntimeClock::new()));
        let metrics = Metrics::new(&mut Registry::default());
        let restorer = MachineFactory {
            new_store: memory_store_factory(Arc::default()),
            machine: tenure_machine::Options::default(),
        };
        let health = SharedHealth::new(Health::at_start(false, false, None));
        let snapshots = Snapshots::new(
            &default_options(),
            store.clone(),
            restorer,
            health.clone(),
            tasks.clone(),
            clock.clone(),
            metrics.clone(),
        );
        let (machine, _) = snapshots.restore_newest().await.unwrap();
        let flushed = Arc::new(FlushTracker::new(0));
        let options = ApplierOptions {
            health,
            flush_tracker: flushed.clone(),
            tail: Arc::default(),
            voided: Vec::new(),
            mutant,
            publisher: Arc::new(NoopPublisher),
            clock,
            metrics,
            fatal: Arc::new(|fault| panic!("{fault}")),
        };
        let machine = StateMachine { applier: Arc::new(Applier::new(machine, options)), snapshots };
        Self { flushed, machine, store, tasks }
    }

    /// Whether the committed entry 0 is applied although this disk holds no entry yet.
    async fn applies_before_flush(&mut self) -> bool {
        let batch = Batch { proposed_at_ms: 1, elapsed_ms: 1, proposals: vec![build_put_proposal("k", "v")] };
        let bytes = batch.encode().unwrap().into();
        let log_id = to_log_id(LogPosition { term: 1, node: 1, index: 0 });
        let entry = openraft::Entry { log_id, payload: EntryPayload::Normal(LogBatch { bytes }) };
        let entries = futures_util::stream::iter([Ok((entry, None))]);
        let applier = self.machine.applier.clone();
        let flushed = self.flushed.clone();
        let apply = self.machine.apply(entries);
        tokio::pin!(apply);
        drop(futures_util::poll!(&mut apply));
        let ahead = applier.progress().covers(0);
        flushed.record_flushed(0, 1);
        if !ahead {
            apply.await.unwrap();
        }
        assert!(applier.progress().covers(0));
        ahead
    }

    /// Whether a snapshot of entry 5 is published although this disk holds no entry yet.
    async fn publishes_snapshot_before_flush(&mut self) -> bool {
        self.machine
            .applier
            .lock_machines()
            .apply_empty_entry(LogPosition { term: 1, node: 1, index: 5 }, None)
            .unwrap();
        let mut builder = self.machine.get_snapshot_builder().await;
        let build = builder.build_snapshot();
        tokio::pin!(build);
        let early = tokio::time::timeout(Duration::from_millis(200), &mut build).await.is_ok();
        let ahead = !self.store.list().unwrap().is_empty();
        self.flushed.record_flushed(0, 6);
        if !early {
            build.await.unwrap();
        }
        assert_eq!(self.store.list().unwrap().len(), 1);
        ahead
    }
}

#[tokio::test(start_paused = true)]
async fn apply_waits_for_the_log_on_this_disk() {
    let mut bench = Fixture::new(None).await;
    assert!(!bench.applies_before_flush().await);
    let mut planted = Fixture::new(Some(PlantedBug::ApplyAheadOfFlush)).await;
    assert!(planted.applies_before_flush().await, "the check does not find the bug it is there for");
}

#[tokio::test(start_paused = true)]
async fn publication_waits_for_the_log_on_this_disk() {
    let mut bench = Fixture::new(None).await;
    assert!(!bench.publishes_snapshot_before_flush().await);
    let mut planted = Fixture::new(Some(PlantedBug::SnapshotAheadOfFlush)).await;
    assert!(planted.publishes_snapshot_before_flush().await, "the check does not find the bug it is there for");
    assert!(bench.tasks.stop(LONG).await && planted.tasks.stop(LONG).await);
}
