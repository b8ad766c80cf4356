//! The scrub: reads this replica's files again and again, slowly, so that damage is found while another copy still
//! exists.
//!
//! It replaces a damaged snapshot or log itself, and leaves damaged values to `repair`. It must not know their formats.

use crate::handle::repair::Repairs;
use crate::handle::replica::Replica;
use crate::handle::retention::write_newer_snapshot;
use crate::state::health::Event;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_machine::levels;
use tenure_model::{Failure, Fault};
use tenure_storage::blocks::{BlockStore, CheckCursor};
use tenure_storage::disk::is_host_fault;

/// A start has just read the newest snapshot and its values, and has other work to do.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
/// The pause after a pass is this many times as long as the pass, within these bounds.
const PAUSE_FACTOR: u32 = 30;
const PAUSE_MIN: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(12 * 3600);
const STEP_BYTES: u64 = 1 << 20;
const BYTES_PER_SECOND: u64 = 4 << 20;
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(repairs: Arc<Repairs>) {
    let (clock, mut pause, mut counted_segment) = (repairs.replica.clock(), FIRST_PAUSE, None);
    loop {
        drop(tokio::time::timeout(pause, repairs.scrub_wakeup.notified()).await);
        let began = clock.monotonic();
        let checked = async { Ok::<_, Fault>((check_files(&repairs).await?, check_log(&repairs).await?)) }.await;
        if let Err(fault) = &checked {
            tracing::warn!(%fault, "could not check this member's files for damage");
        }
        repairs.is_scrub_urgent.store(false, Ordering::Relaxed);
        pause = (clock.monotonic().saturating_sub(began) * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        let mend = async {
            let (damaged_snapshots, damaged_segment) = checked?;
            // Without a quorum, a segment stays, and each pass finds it again.
            if damaged_segment > counted_segment {
                counted_segment = damaged_segment;
                repairs.report.lock().count_incident(clock.monotonic());
            }
            let small_files = mend_small_files(&repairs).await;
            repairs.report.lock().scrubbed_at_ms = Some(clock.wall_ms());
            let log = if damaged_segment.is_some() { replace_log(&repairs).await } else { Ok(()) };
            mend_snapshots(&repairs, damaged_snapshots).await.and(log).and(small_files)
        };
        let mended = mend.await;
        if let Err(failure) = mended {
            tracing::debug!(%failure, "the scrub did not finish, will retry");
            pause = PAUSE_MIN;
        }
    }
}

/// Calls `step` until it returns `None`. It returns how many bytes it has read, which decides the pause.
async fn run_steps<S: Send + 'static>(
    repairs: &Repairs,
    mut state: S,
    step: fn(&mut S) -> Result<Option<u64>, Fault>,
) -> Result<S, Fault> {
    loop {
        let read;
        (read, state) = repairs.replica.snapshots.run_blocking(move || Ok((step(&mut state)?, state))).await?;
        let Some(bytes) = read else { return Ok(state) };
        if !repairs.is_scrub_urgent.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_micros(bytes * 1_000_000 / BYTES_PER_SECOND)).await;
        }
    }
}

/// Returns the newest damaged segment.
async fn check_log(repairs: &Repairs) -> Result<Option<u32>, Fault> {
    let check = run_steps(repairs, repairs.wal.begin_check(), |check| check.check_next_records(STEP_BYTES)).await?;
    Ok(check.damaged_segment)
}

async fn mend_small_files(repairs: &Repairs) -> Result<(), Failure> {
    let (wal, others) = (repairs.wal.clone(), repairs.other_files.get().cloned());
    let mend = move || Ok(others.map_or(0, |files| files.mend()) + u64::from(wal.mend_anchor()?));
    repairs.count_mended_files(repairs.replica.snapshots.run_blocking(mend).await?);
    Ok(())
}

/// Writes snapshots until the log so far is purged.
async fn replace_log(repairs: &Repairs) -> Result<(), Failure> {
    let replica @ Replica { snapshots, link, .. } = &*repairs.replica;
    let last = repairs.wal.last_index().unwrap_or(0);
    drop(tokio::time::timeout(replica.options.election_max, link.wait_until_applied(last)).await);
    // From here on, a start needs none of the applied entries. This step works without a quorum.
    let covered = snapshots.snapshot_applied_state(&link.raft, &link.applier, SNAPSHOT_TIMEOUT).await?;
    replica.unwanted_index.fetch_max(covered.index, Ordering::Relaxed);
    if link.applier.feature_level() >= levels::VALUE_FILES {
        replica.ensure_writable()?;
        write_newer_snapshot(replica).await?;
        repairs.report.lock().repaired += 1;
        tracing::info!("replaced the damaged part of the log with snapshots");
    }
    Ok(())
}

/// Returns how many snapshots are damaged.
async fn check_files(repairs: &Repairs) -> Result<u64, Fault> {
    let Replica { snapshots, link, .. } = &*repairs.replica;
    // A pass is long, and must not keep a store that a received snapshot has replaced.
    let values = (Arc::downgrade(&link.applier.block_store()), CheckCursor::default());
    run_steps(repairs, values, |(store, cursor)| {
        store.upgrade().map_or(Ok(None), |store| store.check_value_files(cursor, STEP_BYTES))
    })
    .await?;
    let store = snapshots.store().clone();
    let mut damaged = 0;
    for check in snapshots.run_blocking(move || store.begin_checks()).await? {
        if let Some(fault) = find_damage(run_steps(repairs, check, |check| check.check_next_blocks(STEP_BYTES)).await)?
        {
            tracing::error!(%fault, "found a damaged snapshot");
            repairs.count_incident();
            damaged += 1;
            // The store may read from this file, and the rest of the pass can take long.
            repairs.check_blocks(BlockStore::check_older_engines).await;
        }
    }

    if let Some(fault) = find_damage(read_newest_snapshot_with_values(repairs).await)? {
        tracing::debug!(%fault, "the newest snapshot needs damaged values");
        repairs.replica.health.report(Event::SnapshotDamaged);
    }
    Ok(damaged)
}

/// Returns the damage that a check has found, or fails if the host has kept it from looking.
fn find_damage<T>(checked: Result<T, Fault>) -> Result<Option<Fault>, Fault> {
    match checked {
        Err(fault) if is_host_fault(&fault) => Err(fault),
        checked => Ok(checked.err()),
    }
}

/// A start needs the blocks that the snapshot refers to, also those that the store has moved or dropped since.
async fn read_newest_snapshot_with_values(repairs: &Repairs) -> Result<(), Fault> {
    let snapshots = Arc::clone(&repairs.replica.snapshots);
    let Some(id) = snapshots.newest_id() else { return Ok(()) };
    let store = snapshots.store().clone();
    let open = move || (store.referenced_bytes(id) > 0).then(|| store.read(id)).transpose();
    let Some(reader) = snapshots.run_blocking(open).await? else { return Ok(()) };
    run_steps(repairs, (snapshots, id, reader.skip_digest()), |(snapshots, id, reader)| {
        let mut bytes = 0;
        // An error in a snapshot that has been replaced would make the caller mark the new one as outdated.
        while bytes < STEP_BYTES && snapshots.newest_id() == Some(*id) {
            let Some(block) = reader.next().transpose()? else { break };
            bytes += block.len() as u64;
        }
        Ok((bytes > 0).then_some(bytes))
    })
    .await
    .map(drop)
}

/// Sees to it that a start would find two good snapshots, or one and the whole log.
async fn mend_snapshots(repairs: &Repairs, damaged_snapshots: u64) -> Result<(), Failure> {
    let Replica { snapshots, link, .. } = &*repairs.replica;
    let (own, level) = (Arc::clone(snapshots), link.applier.feature_level());
    let is_newest_good = move || {
        let Some(id) = own.newest_id() else { return Ok(true) };
        // A snapshot from below this level fails to load if a single value is damaged. Until the level is raised, a new
        // one would be no better, and every pass would write another.
        let could_be_safer = level >= levels::OUTLINED_SNAPSHOTS && own.store().needs_intact_values(id);
        Ok(!could_be_safer && own.store().has_all_files(id)?)
    };
    if !snapshots.run_blocking(is_newest_good).await? || damaged_snapshots > 0 {
        repairs.replica.health.report(Event::SnapshotDamaged);
    }
    if repairs.replica.health.get().is_snapshot_outdated() {
        snapshots.snapshot_applied_state(&link.raft, &link.applier, SNAPSHOT_TIMEOUT).await?;
    }
    repairs.report.lock().repaired += damaged_snapshots;

    let Some(purged) = link.log.purged_position() else { return Ok(()) };
    let (store, voided) = (snapshots.store().clone(), link.applier.blockage.list_voided());
    let tidy_up = move || {
        // An entry that is still in the log may be applied again, and then needs its marker to be voided again.
        let mut past = voided.into_iter().filter(|(index, _)| *index <= purged.index);
        past.try_for_each(|(index, position)| store.set_voided(index, position, false))?;
        store.second_newest_verified()
    };
    let older = snapshots.run_blocking(tidy_up).await?.snapshot;
    link.applier.blockage.forget_amendments_up_to(purged.index);

    // After a snapshot was received, the older one no longer reaches the log.
    if level >= levels::OUTLINED_SNAPSHOTS && older.is_none_or(|older| older.meta.last.index < purged.index) {
        repairs.replica.ensure_writable()?;
        write_newer_snapshot(&repairs.replica).await?;
    }
    Ok(())
}
