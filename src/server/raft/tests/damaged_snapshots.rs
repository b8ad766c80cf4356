//! A lone member that is large enough to read its history from its newest snapshot, and whose snapshots are damaged.

use super::damage::{put_op, recover};
use super::long_commands::create_namespace;
use super::value_files::list_files;
use super::*;
use std::ops::Range;
use std::path::{Path, PathBuf};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{NamespaceId, Revision};
use tenure_storage::disk::Disk;

/// Both snapshots have the values before this one. Only the newest snapshot and the log have the others.
const IN_BOTH: usize = 1500;
const VALUES: usize = 2000;
/// Values that lie far apart.
const EARLY: usize = 250;
const LATE: usize = 1050;
const RECENT: usize = 1750;

fn key_of(number: usize) -> String {
    format!("k{number:04}")
}

/// These are too small for value files. Each namespace has others at the same revisions.
fn build_value(namespace: NamespaceId, number: usize) -> String {
    format!("<{namespace}/{number:04}>{}", "v".repeat(700))
}

async fn try_start(disk: &SimDisk) -> Result<Node, StartError> {
    let engines = Rotation::new(Arc::new(|| Ok(Arc::new(MemoryEngine::default()))));
    let rotation = Some(Rotation { full_bytes_min: 256 << 10, ..engines });
    let machine = tenure_machine::Options { value_cache_bytes: 0, ..Default::default() };
    let (transport, publisher) = (Arc::new(NoPeers), Arc::new(NoopPublisher));
    let node = Node::start_with_storage(disk, default_options(), transport, publisher, rotation, machine).await?;
    if node.consensus.roster().list().is_empty() {
        node.consensus.membership().bootstrap([(1, build_member(1))].into()).await.unwrap();
    }
    assert!(node.consensus.wait_recovered(LONG).await);
    Ok(node)
}

struct LargeStore {
    disk: SimDisk,
    node: Node,
    namespaces: Vec<NamespaceId>,
    older: PathBuf,
    newest: PathBuf,
}

/// What happens to a snapshot at a value.
#[derive(Debug, Clone, Copy)]
enum Harm {
    Byte,
    Zeros(usize),
}

impl LargeStore {
    /// `between` runs between the two snapshots.
    async fn start(has_namespace: bool, between: impl AsyncFnOnce(&Node)) -> Self {
        let disk = SimDisk::new();
        let node = try_start(&disk).await.unwrap();
        node.run(Command::RaiseFeatureLevel { level: 6 }).await.unwrap();
        let mut namespaces = vec![DEFAULT_ID];
        if has_namespace {
            namespaces.push(create_namespace(&node, "other").await);
        }
        let write = async |numbers: Range<usize>| {
            for first in numbers.step_by(100) {
                for &id in &namespaces {
                    let puts = (first..first + 100).map(|number| put_op(&key_of(number), &build_value(id, number)));
                    let txn = Command::Txn(Txn { success: puts.collect(), ..Txn::default() });
                    node.run_in(id, txn).await.unwrap().result.unwrap();
                }
            }
            node.consensus.storage().write_snapshot(LONG).await.unwrap()
        };
        let older = write(0..IN_BOTH).await;
        between(&node).await;
        // A trim after the next snapshot would leave its blocks in the cache.
        tokio::time::sleep(Duration::from_secs(3)).await;
        write(IN_BOTH..VALUES).await;
        eventually("the log is purged", LONG, async || node.consensus.state().purged == Some(older.index)).await;
        // The trimmer swaps the store's blocks for those of the snapshot.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let mut files = list_files(&disk, ".snap");
        files.sort();
        let [older, newest] = files.try_into().unwrap();
        Self { disk, node, namespaces, older, newest }
    }

    fn damage(&self, path: &Path, (namespace, number): (NamespaceId, usize), harm: Harm) {
        let (bytes, value) = (self.disk.contents(path).unwrap(), build_value(namespace, number));
        let at = bytes.windows(9).position(|window| *window == value.as_bytes()[..9]).unwrap() as u64;
        let file = self.disk.open(path).unwrap();
        match harm {
            Harm::Byte => file.write_at(b"!", at + 20).unwrap(),
            Harm::Zeros(count) => file.write_at(&vec![0; count], at).unwrap(),
        }
    }
}

fn read(
    readers: &tenure_machine::Readers,
    id: NamespaceId,
    number: usize,
    at: Revision,
) -> Result<Option<Bytes>, Failure> {
    let found = readers.get(id).unwrap().view().get(&Caller::System, &key_of(number).into(), at)?;
    Ok(found.map(|found| found.value))
}

#[track_caller]
fn assert_values(readers: &tenure_machine::Readers, namespaces: &[NamespaceId], is_wanted: impl Fn(usize) -> bool) {
    for (&id, number) in namespaces.iter().flat_map(|id| (0..VALUES).map(move |number| (id, number))) {
        if is_wanted(number) {
            let found = read(readers, id, number, 0);
            let is_right = matches!(&found, Ok(Some(value)) if *value == build_value(id, number));
            assert!(is_right, "VIOLATION: {id}/{number} is {found:?}");
        }
    }
}

/// Checks the running member, and also a start and a recovery from the same files.
async fn assert_nothing_is_lost(store: LargeStore, damaged: (NamespaceId, usize), is_wanted: fn(usize) -> bool) {
    let LargeStore { disk, node, namespaces, .. } = store;
    let (stopped, hash) = (disk.fork(), node.consensus.reader().view().state_hash());
    assert!(read(node.consensus.readers(), damaged.0, damaged.1, 0).unwrap_err().is_repair_pending());
    node.consensus.repairs().wait_for_round().await;
    assert_values(node.consensus.readers(), &namespaces, is_wanted);
    assert_eq!(node.consensus.repairs().report().lost_versions, 0);
    node.stop().await;

    stopped.restart_process();
    assert_values(&recover(stopped.fork()).machines.readers(), &namespaces, is_wanted);
    for _ in 0..2 {
        let node = try_start(&stopped).await.unwrap();
        assert_eq!(node.consensus.reader().view().state_hash(), hash);
        assert_values(node.consensus.readers(), &namespaces, is_wanted);
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn damage_to_different_values_in_both_snapshots_loses_nothing() {
    // The copy of a recent value is in the log, which needs the older snapshot to be mended first.
    for (number, harm) in [EARLY, RECENT].into_iter().flat_map(|at| [(at, Harm::Byte), (at, Harm::Zeros(20_000))]) {
        let store = LargeStore::start(true, async |_| {}).await;
        let other = store.namespaces[1];
        store.damage(&store.newest, (other, number), harm);
        store.damage(&store.older, (other, LATE), harm);
        store.damage(&store.older, (DEFAULT_ID, EARLY), harm);
        assert_nothing_is_lost(store, (other, number), |_| true).await;
    }
}

#[tokio::test(start_paused = true)]
async fn bad_byte_in_each_snapshot_loses_nothing_although_a_compaction_has_changed_both_blocks() {
    for number in [EARLY, RECENT] {
        let store = LargeStore::start(false, async |node| {
            for changed in [EARLY - 1, EARLY + 1, LATE - 1, LATE + 1] {
                node.put(&key_of(changed), "newer").await.unwrap();
            }
            node.run(Command::Compact { revision: node.consensus.reader().view().revision() }).await.unwrap();
        })
        .await;
        store.damage(&store.newest, (DEFAULT_ID, number), Harm::Byte);
        store.damage(&store.older, (DEFAULT_ID, LATE), Harm::Byte);
        assert_nothing_is_lost(store, (DEFAULT_ID, number), |at| at.abs_diff(EARLY) != 1 && at.abs_diff(LATE) != 1)
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn current_value_comes_from_the_log_although_the_older_snapshot_cannot_be_mended() {
    let store = LargeStore::start(true, async |node| {
        node.put(&key_of(LATE), "newer").await.unwrap();
        node.run(Command::Compact { revision: node.consensus.reader().view().revision() }).await.unwrap();
    })
    .await;
    store.damage(&store.older, (DEFAULT_ID, LATE), Harm::Byte);
    store.namespaces.iter().for_each(|id| store.damage(&store.newest, (*id, RECENT), Harm::Zeros(20_000)));
    let readers = store.node.consensus.readers();
    assert!(read(readers, DEFAULT_ID, RECENT, 0).unwrap_err().is_repair_pending());
    store.node.consensus.repairs().wait_for_round().await;
    assert_values(readers, &store.namespaces, |number| number != LATE);
    store.node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn snapshot_without_its_beginning_supplies_current_values_but_no_older_ones() {
    let mut before = 0;
    let store = LargeStore::start(true, async |node| {
        before = node.consensus.reader().view().revision();
        node.put(&key_of(LATE), "newer").await.unwrap();
    })
    .await;
    let LargeStore { disk, node, namespaces, .. } = &store;
    store.damage(&store.newest, (DEFAULT_ID, LATE), Harm::Zeros(2000));
    // Only the other namespace's record is left at that position, and nothing says whose it is.
    store.damage(&store.older, (DEFAULT_ID, LATE), Harm::Byte);
    store.damage(&store.newest, (DEFAULT_ID, EARLY + 400), Harm::Zeros(2000));
    store.damage(&store.newest, (namespaces[1], EARLY), Harm::Zeros(2000));
    disk.open(&store.older).unwrap().write_at(&[0; 300_000], 0).unwrap();

    let readers = node.consensus.readers();
    assert!(read(readers, DEFAULT_ID, LATE, before).unwrap_err().is_repair_pending());
    node.consensus.repairs().wait_for_round().await;
    assert!(read(readers, DEFAULT_ID, LATE, before).unwrap_err().is_value_lost());
    assert_values(readers, &namespaces[1..], |_| true);
    assert_values(readers, namespaces, |number| number.abs_diff(LATE) > 30);
    store.node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn start_changes_no_snapshot_if_the_same_value_is_damaged_in_both() {
    let store = LargeStore::start(false, async |_| {}).await;
    [&store.older, &store.newest].into_iter().for_each(|path| store.damage(path, (DEFAULT_ID, EARLY), Harm::Byte));
    let stopped = store.disk.fork();
    stopped.restart_process();
    let list_contents = || list_files(&stopped, "").iter().map(|path| stopped.contents(path)).collect::<Vec<_>>();
    let before = list_contents();
    assert!(matches!(try_start(&stopped).await, Err(StartError::LogBeginsTooLate { .. })));
    assert!(list_contents() == before);
    store.node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn one_round_repairs_a_whole_snapshot_and_the_alarm_lasts_until_then() {
    let store = LargeStore::start(true, async |_| {}).await;
    // This reaches from the older values into the log's, and on into the other namespace.
    store.damage(&store.newest, (DEFAULT_ID, LATE), Harm::Zeros(1 << 20));
    let LargeStore { node, namespaces, .. } = store;
    let (repairs, readers) = (node.consensus.repairs(), node.consensus.readers());
    assert_eq!(repairs.find_alarm(), None);
    assert!(read(readers, DEFAULT_ID, LATE, 0).unwrap_err().is_repair_pending());
    assert!(repairs.is_repairing_new_damage());
    let watch_alarm = async {
        while repairs.find_alarm().is_some() {
            assert!(repairs.is_repairing_new_damage());
            tokio::task::yield_now().await;
        }
        assert_values(readers, &namespaces, |_| true);
    };
    tokio::join!(repairs.wait_for_round(), watch_alarm);
    assert!(!repairs.is_repairing_new_damage());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn scrub_has_a_whole_snapshot_repaired_before_any_read_meets_the_damage() {
    let store = LargeStore::start(false, async |_| {}).await;
    store.damage(&store.newest, (DEFAULT_ID, LATE), Harm::Zeros(500_000));
    let LargeStore { disk, node, namespaces, .. } = store;
    let repairs = node.consensus.repairs();
    repairs.request_scrub();
    eventually("a repair ends", LONG, async || repairs.report().repaired > 0).await;
    assert_values(node.consensus.readers(), &namespaces, |_| true);
    let snapshots = node.consensus.snapshots();
    let is_whole = || snapshots.store().read(snapshots.newest_id().unwrap()).unwrap().all(|block| block.is_ok());
    eventually("the snapshot is replaced", LONG, async || is_whole()).await;
    node.stop().await;
    let node = try_start(&disk).await.unwrap();
    assert_values(node.consensus.readers(), &namespaces, |_| true);
    node.stop().await;
}
