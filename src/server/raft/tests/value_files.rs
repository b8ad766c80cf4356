//! Members whose snapshots refer to value files: when they use them, what a crash or damage leaves, and what other
//! members get.

use super::network::Cluster;
use super::*;
use std::ops::Range;
use std::path::{Path, PathBuf};
use tenure_model::KeyRange;
use tenure_storage::disk::Disk;
use tenure_storage::simdisk::{Injected, Operation, Survivors};
use tenure_storage::snapshot::SnapshotId;
use tenure_test_support::settings::short_or_long;

pub(super) const DIR: &str = "/data/snapshot";
/// Value files begin at half of this, and take that much. No snapshot comes before a test asks for it.
const LOG_BYTES: u64 = 256 << 10;
/// Each value fills a block.
pub(super) const VALUE_BYTES: usize = 15_000;

pub(super) fn build_value(number: usize) -> String {
    format!("{number:05}").repeat(VALUE_BYTES / 5)
}

pub(super) async fn try_start(disk: &SimDisk) -> Result<Node, StartError> {
    let node = Node::start(disk, Options { snapshot_log_bytes: LOG_BYTES, ..default_options() }).await?;
    if node.consensus.roster().list().is_empty() {
        node.consensus.membership().bootstrap([(1, build_member(1))].into()).await.unwrap();
    }
    assert!(node.consensus.wait_recovered(LONG).await);
    Ok(node)
}

/// Returns a member at feature level 5 with this many values, and a snapshot after every ten.
async fn start_with_values(disk: &SimDisk, count: usize) -> Node {
    let node = try_start(disk).await.unwrap();
    node.run(Command::RaiseFeatureLevel { level: 5 }).await.unwrap();
    for first in (0..count).step_by(10) {
        node.put_values_and_snapshot(first..first + 10).await;
    }
    node
}

impl Node {
    pub(super) async fn run(&self, command: Command) -> Result<Outcome, Failure> {
        self.run_in(tenure_model::namespace::DEFAULT_ID, command).await
    }

    pub(super) async fn run_in(
        &self,
        namespace: tenure_model::NamespaceId,
        command: Command,
    ) -> Result<Outcome, Failure> {
        self.consensus.submit(&Proposal::new(Caller::System, command).in_namespace(namespace), LONG).await
    }

    pub(super) async fn put_values(&self, numbers: Range<usize>) {
        for number in numbers {
            self.put(&format!("k{number:03}"), &build_value(number)).await.unwrap();
        }
    }

    pub(super) async fn put_values_and_snapshot(&self, numbers: Range<usize>) -> SnapshotId {
        self.put_values(numbers).await;
        let at = self.consensus.storage().write_snapshot(LONG).await.unwrap();
        SnapshotId { index: at.index, term: at.term }
    }

    async fn delete_and_compact(&self, prefix: &'static str) -> Result<(), Failure> {
        let delete = Op::Delete { range: KeyRange::prefix(prefix), prev_kv: false };
        self.run(Command::Txn(Txn { success: vec![delete], ..Txn::default() })).await?;
        self.put("later", &"x".repeat(VALUE_BYTES)).await?;
        self.run(Command::Compact { revision: self.consensus.reader().view().revision() }).await.map(drop)
    }

    #[track_caller]
    pub(super) fn assert_values(&self, numbers: Range<usize>) {
        for number in numbers {
            assert!(
                self.get(&format!("k{number:03}")) == Some(build_value(number)),
                "VIOLATION: value {number} is lost"
            );
        }
    }
}

pub(super) fn list_files(disk: &SimDisk, suffix: &str) -> Vec<PathBuf> {
    let names = disk.list(Path::new(DIR)).unwrap().into_iter().filter(|name| name.ends_with(suffix));
    names.map(|name| Path::new(DIR).join(name)).collect()
}

fn count_bytes(disk: &SimDisk, suffix: &str) -> usize {
    list_files(disk, suffix).iter().filter_map(|path| disk.contents(path)).map(|bytes| bytes.len()).sum()
}

#[tokio::test(start_paused = true)]
async fn value_files_begin_at_level_5_and_take_over_the_earlier_values() {
    let disk = SimDisk::new();
    let node = try_start(&disk).await.unwrap();
    node.run(Command::RaiseFeatureLevel { level: 4 }).await.unwrap();
    node.put_values_and_snapshot(0..40).await;
    node.stop().await;
    assert!(disk.list(Path::new(DIR)).unwrap().iter().all(|name| name.ends_with(".snap")));
    let formats = list_files(&disk, ".snap").into_iter().map(|path| disk.contents(&path).unwrap()[8]);
    assert_eq!(formats.max(), Some(2), "0.3.0 reads no other format");

    let node = try_start(&disk).await.unwrap();
    node.run(Command::RaiseFeatureLevel { level: 5 }).await.unwrap();
    eventually("the values move without further writes", LONG, async || {
        count_bytes(&disk, ".values") > 40 * VALUE_BYTES
    })
    .await;
    node.put_values_and_snapshot(40..50).await;
    node.stop().await;
    assert!(count_bytes(&disk, ".values") < 51 * VALUE_BYTES, "each value is there once");
    assert!(count_bytes(&disk, ".snap") < VALUE_BYTES);
    let node = try_start(&disk).await.unwrap();
    node.assert_values(0..50);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn small_store_keeps_its_large_values_in_both_snapshots() {
    let disk = SimDisk::new();
    let node = start_with_values(&disk, 0).await;
    node.put_values_and_snapshot(0..5).await;
    node.stop().await;
    assert!(disk.list(Path::new(DIR)).unwrap().iter().all(|name| name.ends_with(".snap")));
}

/// Writes values, and frees old files with two snapshots, until the disk fails. Returns how many values were written.
async fn write_until_failure(node: &Node, disk: &SimDisk, operation: u64) -> usize {
    let mut written = 20;
    let work = async {
        node.delete_and_compact("k00").await?;
        let files = node.consensus.snapshots().store().value_files();
        eventually("the store lets go of a file", LONG, async || files.idle_bytes() > 0).await;
        for _ in 0..3 {
            for _ in 0..4 {
                node.put(&format!("k{written:03}"), &build_value(written)).await?;
                written += 1;
            }
            node.consensus.storage().write_snapshot(LONG).await?;
        }
        Ok::<_, Failure>(())
    };
    let has_failed = async {
        while disk.operation_count() < operation {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        _ = work => {}
        () = has_failed => {}
    }
    written
}

/// The store must fall back to the older snapshot too, so no crash may leave either without its values.
fn assert_snapshots_are_whole(disk: &SimDisk, what: &str) {
    let store = SnapshotStore::open(Arc::new(disk.fork()), DIR).unwrap();
    for file in store.list().unwrap() {
        let read = store.read(file.id).and_then(|mut blocks| blocks.try_for_each(|block| block.map(drop)));
        assert!(read.is_ok(), "VIOLATION: {what} damaged {}: {read:?}", file.path.display());
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn power_cut_after_any_operation_leaves_whole_snapshots_and_every_write() {
    let prepared = SimDisk::new();
    let node = start_with_values(&prepared, 20).await;
    // Wait for the purge and the log's last mark, so that slow and fast runs start from the same files.
    eventually("the log is purged", LONG, async || node.consensus.state().purged.is_some()).await;
    tokio::time::sleep(Duration::from_millis(3 * tenure_model::limits::WAL_IDLE_MARK_MS)).await;
    node.stop().await;
    let (mut has_finished, mut cuts) = (false, 0);
    while !has_finished {
        // The threads' operations interleave differently each time, so several runs go at once.
        let runs = (cuts..cuts + 32).step_by(short_or_long(2, 1)).map(async |cut| {
            let disk = prepared.fork();
            let node = try_start(&disk).await.unwrap();
            let operation = disk.operation_count() + cut;
            disk.cut_power_after(operation);
            let written = write_until_failure(&node, &disk, operation).await;
            node.stop_ignoring_faults().await;
            for survivors in [Survivors::Nothing, Survivors::Seeded(cut)] {
                let crashed = disk.fork();
                crashed.crash(survivors);
                assert_snapshots_are_whole(&crashed, &format!("a power cut after {cut} operations"));
                let node = try_start(&crashed).await.unwrap();
                node.assert_values(10..written);
                node.stop().await;
            }
            let has_removed = |(kind, path): &(Operation, PathBuf)| {
                *kind == Operation::Remove && path.extension().is_some_and(|suffix| suffix == "values")
            };
            (disk.operation_count() < operation)
                .then(|| assert!(disk.trace().iter().any(has_removed), "no file was freed"))
        });
        has_finished = futures_util::future::join_all(runs).await.iter().any(Option::is_some);
        cuts += 32;
    }
}

#[tokio::test(start_paused = true)]
async fn snapshot_never_refers_to_a_file_whose_sync_has_failed() {
    let mut missed = Vec::new();
    while let Err(hit) = check_snapshot_with_failing_sync().await {
        missed.push(hit);
        assert!(missed.len() < 5, "the fault never hit the sync of a value file, only {missed:?}");
    }
}

/// The fault is injected at an operation index, which a late background write can shift. The error is what it hit instead.
async fn check_snapshot_with_failing_sync() -> Result<(), Option<(Operation, PathBuf)>> {
    let disk = SimDisk::new();
    let node = start_with_values(&disk, 20).await;
    node.put_values(20..22).await;
    node.consensus.link().applier.block_store().wait_until_idle().unwrap();
    // Wait for the log's last mark. The snapshot then creates its file, and syncs the new value file.
    tokio::time::sleep(Duration::from_millis(3 * tenure_model::limits::WAL_IDLE_MARK_MS)).await;
    let operation = disk.operation_count() + 1;
    disk.inject_fault(operation, Injected::Eio);
    let before = node.consensus.state().snapshot;
    // It is tried again and again in this time. A second sync would succeed, although the data is lost.
    let written = node.consensus.storage().write_snapshot(Duration::from_millis(500)).await;
    let hit = disk.trace().into_iter().nth(operation.try_into().unwrap());
    if !matches!(&hit, Some((Operation::SyncData, path)) if path.to_string_lossy().contains(".values")) {
        node.stop_ignoring_faults().await;
        return Err(hit);
    }
    assert!(written.is_err());
    assert!(node.consensus.storage().snapshot_failure().unwrap().contains(".values"));
    assert_eq!(node.consensus.state().snapshot, before);
    node.stop_ignoring_faults().await;
    disk.crash(Survivors::Nothing);
    let node = try_start(&disk).await.unwrap();
    node.assert_values(0..22);
    node.stop().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn below_level_6_damage_to_any_value_file_is_found_at_the_start() {
    let prepared = SimDisk::new();
    let node = start_with_values(&prepared, 20).await;
    eventually("the log is purged", LONG, async || node.consensus.state().purged.is_some()).await;
    node.stop().await;
    // After a restart, the next snapshot's values have a file to themselves.
    let node = try_start(&prepared).await.unwrap();
    let older = node.consensus.state().snapshot;
    node.put_values_and_snapshot(20..25).await;
    eventually("the log is purged", LONG, async || node.consensus.state().purged == older).await;
    node.stop().await;
    let files = list_files(&prepared, ".values");
    let other_blocks = prepared.contents(&files[0]).unwrap().repeat(2);
    for (path, is_only_in_newest) in files.iter().map(|path| (path, Some(path) == files.last())) {
        let bytes = prepared.contents(path).unwrap();
        let flip = |at: usize| Some([&bytes[..at], &[bytes[at] ^ 1], &bytes[at + 1..]].concat());
        let mut damages = vec![flip(0), flip(3), flip(9), flip(bytes.len() / 2), flip(bytes.len() - 1), None];
        damages.push(Some(bytes[..bytes.len() - 1].to_vec()));
        damages.extend(is_only_in_newest.then(|| Some(other_blocks.clone())));
        for (number, damaged) in damages.into_iter().enumerate() {
            let disk = prepared.fork();
            disk.remove(path).unwrap();
            damaged.into_iter().for_each(|bytes| disk.create_synced_file(path, &bytes));
            let found = SnapshotStore::open(Arc::new(disk.fork()), DIR).unwrap().newest_verified().unwrap();
            let name = path.display().to_string();
            assert!(found.damaged[0].fault.to_string().contains(&name), "{name}, {number}: {:?}", found.damaged);
            match try_start(&disk).await {
                Ok(node) => {
                    assert!(is_only_in_newest, "VIOLATION: it started with damage {number} in {name}");
                    node.assert_values(0..25);
                    node.stop().await;
                }
                Err(error) => {
                    assert!(!is_only_in_newest && matches!(error, StartError::LogBeginsTooLate { .. }), "{error}");
                    assert!(
                        files.iter().all(|other| other == path || disk.contents(other).is_some()),
                        "the rest stays"
                    );
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn file_from_elsewhere_cannot_refer_to_this_members_values() {
    let disk = SimDisk::new();
    let node = start_with_values(&disk, 20).await;
    let mut import = node.consensus.snapshots().store().import().unwrap();
    import.write(&disk.contents(list_files(&disk, ".snap").last().unwrap()).unwrap()).unwrap();
    assert!(import.verify().unwrap_err().to_string().contains("works only in its data directory"));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn download_outlasts_its_snapshot_and_an_idle_member_then_frees_the_files() {
    let disk = SimDisk::new();
    let node = start_with_values(&disk, 30).await;
    let id = node.put_values_and_snapshot(30..40).await;
    let download = node.consensus.snapshots().store().read_raw(id).unwrap();
    node.delete_and_compact("k").await.unwrap();
    let reader = node.consensus.reader();
    eventually("the index is trimmed", LONG, async || reader.view().stats().indexed_keys == 1).await;
    node.put_values_and_snapshot(40..41).await;
    node.put_values_and_snapshot(41..42).await;
    let mut import = SnapshotStore::open(Arc::new(SimDisk::new()), DIR).unwrap().import().unwrap();
    download.for_each(|chunk| import.write(&chunk.unwrap()).unwrap());
    assert!(import.verify().unwrap().summary().file_bytes > 40 * VALUE_BYTES as u64);
    eventually("the files are freed", LONG, async || count_bytes(&disk, ".values") < 20 * VALUE_BYTES).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn log_is_kept_for_a_follower_until_a_snapshot_is_cheaper() {
    let cluster = Cluster::start_with(None, |_| Arc::new(NoopPublisher)).await;
    let (leader, follower) = (&cluster.nodes[&1], &cluster.nodes[&3]);
    leader.run(Command::RaiseFeatureLevel { level: 5 }).await.unwrap();
    for numbers in [0..100, 100..200, 200..201, 201..202, 202..203] {
        leader.put_values_and_snapshot(numbers).await;
    }
    let mut written = 203;
    for (values_per_snapshot, is_kept) in [(5, true), (150, false)] {
        let applied = leader.consensus.state().applied;
        eventually("it has caught up", LONG, async || follower.consensus.state().applied >= applied).await;
        cluster.net.partitioned.lock().insert(3);
        let mut snapshots = Vec::new();
        for _ in 0..4 {
            snapshots.push(leader.put_values_and_snapshot(written..written + values_per_snapshot).await);
            written += values_per_snapshot;
        }
        if is_kept {
            assert!(leader.consensus.state().purged <= applied);
        } else {
            eventually("the log is purged", LONG, async || leader.consensus.state().purged > applied).await;
        }
        cluster.net.partitioned.lock().clear();
        eventually("it has caught up", LONG, async || follower.consensus.state().applied >= Some(snapshots[3].index))
            .await;
        follower.assert_values(0..written);
    }
    cluster.stop().await;
}
