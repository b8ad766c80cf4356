//! Repairs the records that damage on this member's disk has made unreadable.
//!
//! A round begins with the damage in the files where a read has failed, up to a limit of records. It tries the cheap sources first: what is
//! left of the damaged blocks, then the other members, then this member's own snapshots and log. A record is lost once
//! all of those have failed, and every other voter has said that it has no copy and has searched its own files. Lost
//! records are still asked for now and then.
//!
//! Invariant: no snapshot is written while a record is neither repaired nor lost, so nothing that may have its last copy
//! is removed. This module must not know how damage is found.

use crate::handle::leadership::Leadership;
use crate::handle::replica::Replica;
use crate::handle::roster::Roster;
use crate::handle::uncommitted::{UncommittedRecords, find_revision};
use crate::proposals::batcher::Log as _;
use crate::protocol::message::Call;
use crate::protocol::transport::{Lane, Peer};
use crate::protocol::types::MemberId;
use crate::state::health::Event;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::{block_in_place_if, start_aligned_interval};
use tenure_machine::levels;
use tenure_machine::{Copies, Losses, Repair};
use tenure_model::log::Proposal;
use tenure_model::{Fault, NamespaceId, Revision};
use tenure_storage::blocks::{BlockStore, Search};
use tenure_storage::mutant::PlantedBug;
use tenure_storage::record::Place;
use tenure_storage::wal::Wal;
use tokio::sync::{Notify, watch};

/// How often the stores are checked for damage that a read has found.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The least pause between two rounds, however many requests wait for one.
const ROUND_PAUSE: Duration = Duration::from_millis(20);
/// The pause before records that were not found are looked for again. It doubles up to this.
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(30);
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// For this long after a member has asked for a snapshot to start from, it counts as having no copies.
const STATELESS_TIME: Duration = Duration::from_secs(10);
const PLACES_PER_CALL: usize = 1024;
/// Damage that is found within this time of the last counts as the same incident.
const INCIDENT_GAP: Duration = Duration::from_secs(60);
pub const LISTED_KEYS_MAX: usize = 100;

/// The damage to one replica's files. The counts begin at its start.
#[derive(Debug, Clone, Default)]
pub struct DamageReport {
    pub incidents: u64,
    /// The versions and files that were repaired.
    pub repaired: u64,
    /// The versions that cannot be read and may yet be found.
    pub unrepaired: u64,
    /// Whether apply waits for a damaged value.
    pub is_blocked: bool,
    pub lost_versions: u64,
    /// The keys whose current value is lost. The first of them are listed.
    pub lost_key_count: u64,
    pub lost_keys: Vec<(NamespaceId, Bytes, Revision)>,
    /// The wall time at which the last scrub ended.
    pub scrubbed_at_ms: Option<u64>,
    last_found: Option<Duration>,
}

/// Small files whose content is in memory or in a second copy.
pub trait MendFiles: std::fmt::Debug + Send + Sync {
    /// Writes the damaged ones again, and returns how many there were.
    fn mend(&self) -> u64;
}

/// When the next searches are due.
#[derive(Default)]
struct Schedule {
    /// The number of rounds since a search was last requested.
    rounds: u32,
    next_round: Duration,
    next_own_search: Duration,
}

#[derive(Debug)]
pub struct Repairs {
    pub(super) replica: Arc<Replica>,
    pub(super) roster: Arc<Roster>,
    pub(super) leadership: Arc<Leadership>,
    pub(super) wal: Wal,
    /// The files of a higher layer that the scrub also looks after.
    pub other_files: OnceLock<Arc<dyn MendFiles>>,
    /// How many rounds were requested, and how many of those requests a finished round has begun after.
    requested: watch::Sender<u64>,
    served: watch::Sender<u64>,
    pub(super) report: Mutex<DamageReport>,
    /// The members that are asking for a snapshot to start from, and when they last did.
    stateless: Mutex<BTreeMap<MemberId, Duration>>,
    uncommitted: Arc<UncommittedRecords>,
    has_missing_records: AtomicBool,
    /// Whether the round that is running deals with newly found damage.
    has_new_damage: AtomicBool,
    pub(super) scrub_wakeup: Notify,
    /// Set while a transfer waits for the scrub to find the damage that it has met.
    pub(super) is_scrub_urgent: AtomicBool,
}

type Stores = Arc<[(NamespaceId, Repair)]>;

impl Repairs {
    pub(super) fn new(replica: Arc<Replica>, roster: Arc<Roster>, leadership: Arc<Leadership>, wal: Wal) -> Self {
        let skipped = replica.snapshots.count_skipped_at_start();
        let report = DamageReport { incidents: skipped.min(1), repaired: skipped, ..DamageReport::default() };
        Self {
            replica,
            roster,
            leadership,
            wal,
            other_files: OnceLock::new(),
            requested: watch::Sender::new(0),
            served: watch::Sender::new(0),
            report: Mutex::new(report),
            stateless: Mutex::default(),
            uncommitted: Arc::default(),
            has_missing_records: AtomicBool::new(false),
            has_new_damage: AtomicBool::new(false),
            scrub_wakeup: Notify::new(),
            is_scrub_urgent: AtomicBool::new(false),
        }
    }

    pub fn report(&self) -> DamageReport {
        DamageReport { is_blocked: self.is_apply_blocked(), ..self.report.lock().clone() }
    }

    /// Describes the damage that needs an operator's attention, unless it passes.
    pub fn find_alarm(&self) -> Option<&'static str> {
        // The report is updated before a repair counts as ended, so it must be read second.
        let is_repairing = self.is_repairing_new_damage();
        let DamageReport { unrepaired, lost_key_count, .. } = *self.report.lock();
        let alarms = [
            (self.is_apply_blocked(), "a write waits for a damaged value"),
            (is_repairing, "damaged values are being repaired"),
            (unrepaired > 0, "damaged values are not repaired yet"),
            (lost_key_count > 0, "the value of a key is lost to disk damage"),
        ];
        alarms.into_iter().find_map(|(is_raised, alarm)| is_raised.then_some(alarm))
    }

    /// Whether damage has been found for which not every source has been tried yet. That ends without anybody's help.
    pub fn is_repairing_new_damage(&self) -> bool {
        self.has_queued_damage() || self.has_new_damage.load(Ordering::SeqCst)
    }

    /// Ignores the blocks of a store that has been replaced, which nobody repairs.
    fn has_queued_damage(&self) -> bool {
        let applier = &self.replica.link.applier;
        applier.block_store().has_any_damaged_block() && !applier.readers().list_repairs().is_empty()
    }

    pub fn is_apply_blocked(&self) -> bool {
        self.replica.health.get().is_blocked()
    }

    /// Whether the log waits for entries that damage has cost.
    pub fn lacks_entries(&self) -> bool {
        self.replica.health.get().lost_up_to().is_some()
    }

    pub(super) fn request_round(&self) -> u64 {
        let mut number = 0;
        self.requested.send_modify(|requested| {
            *requested += 1;
            number = *requested;
        });
        number
    }

    /// Waits until all damage that was found before the call has been dealt with once. Returns whether that has changed
    /// what a read would get.
    pub(crate) async fn wait_for_round(&self) -> bool {
        let count_settled = || {
            let report = self.report.lock();
            (report.repaired, report.lost_versions)
        };
        let (before, number) = (count_settled(), self.request_round());
        // This cannot fail, because `self` owns the sender.
        drop(self.served.subscribe().wait_for(|served| *served >= number).await);
        count_settled() != before
    }

    /// Returns the fault that applying this proposal would meet now, if it needs a value that is known to be missing.
    pub(super) fn find_missing_input(&self, proposal: &Proposal) -> Option<Fault> {
        if !self.has_missing_records.load(Ordering::Relaxed) {
            return None;
        }
        let view = self.replica.link.applier.readers().get(proposal.namespace)?.view();
        let simulate = || view.simulate(proposal, self.replica.link.applied_time().now.elapsed_ms);
        let simulated = block_in_place_if(!proposal.command.touches_only_single_keys(), simulate);
        simulated.err().filter(Fault::is_value_damaged)
    }

    /// Answers `Call::FindCopies`.
    pub(super) async fn find_copies(&self, namespace: NamespaceId, mut places: Vec<Place>) -> Option<Copies> {
        let (link, state) = (&self.replica.link, self.replica.state());
        // The asker has no hash to check an older version against, so it would accept a diverged copy.
        if !self.replica.health.get().is_state_trusted() {
            return None;
        }

        // A member that is still applying its log may yet get the records. If it reported them as lacking, the asker
        // could mark them as lost too early. One that needs a snapshot must report them, because it gets no snapshot
        // while the asker waits for its answer.
        let is_idle = state.applied >= state.committed && !link.applier.has_long_command();
        let is_final = is_idle || link.applier.blockage.find_stuck().is_some_and(|stuck| stuck.fault.is_value_lost());

        if is_idle && self.wal.last_index() > state.applied {
            let revision = find_revision(&self.replica, namespace);
            match places.partition_point(|(main, _)| *main <= revision) {
                0 => return self.find_uncommitted_copies(namespace, places).await,
                // Answer only for the applied positions. The asker then calls again for the later ones.
                applied_count => places.truncate(applied_count),
            }
        }

        let Some(reader) = link.applier.readers().get(namespace) else {
            return Some(Copies::without_store(&places, is_final));
        };
        let find = move || reader.begin_repair().find_copies(&places, is_final);
        let copies = self.replica.snapshots.run_blocking(find).await.ok();
        if link.applier.block_store().has_any_damaged_block() {
            self.request_round();
        }
        copies
    }

    async fn find_uncommitted_copies(&self, namespace: NamespaceId, places: Vec<Place>) -> Option<Copies> {
        let (replica, uncommitted) = (Arc::clone(&self.replica), Arc::clone(&self.uncommitted));
        let files = replica.snapshots.own_files(self.wal.clone());
        let find = move || uncommitted.find_copies(&replica, &files, namespace, &places);
        self.replica.snapshots.run_blocking(find).await.ok().flatten()
    }

    pub(super) async fn run_repair_loop(self: Arc<Self>) {
        let (mut requested, mut polls) = (self.requested.subscribe(), start_aligned_interval(POLL_INTERVAL));
        let (applier, mut schedule) = (&self.replica.link.applier, Schedule::default());
        loop {
            let number = *requested.borrow_and_update();
            // A block that is still marked as damaged has not been salvaged yet. It would otherwise wait out the pause
            // left by earlier searches for other records.
            let is_requested = number != *self.served.borrow() || applier.block_store().has_any_damaged_block();
            if applier.block_store().has_any_damaged_block() {
                self.has_new_damage.store(self.has_queued_damage(), Ordering::SeqCst);
                self.check_blocks(BlockStore::check_suspect_files).await;
                // The metrics show the damage while it is repaired.
                self.update_report().await;
            }
            let stores: Stores = applier.readers().list_repairs().into();
            if is_requested || stores.is_empty() {
                (schedule.rounds, schedule.next_round) = Default::default();
            }

            let has_round = !stores.is_empty() && self.replica.clock().monotonic() >= schedule.next_round;
            if has_round && let Err(fault) = self.run_round(stores, &mut schedule).await {
                tracing::warn!(%fault, "failed to repair damaged data, will retry");
            }
            self.update_report().await;
            self.has_new_damage.store(false, Ordering::SeqCst);
            self.uncommitted.forget_if_applied(&self.replica);
            if has_round || is_requested {
                applier.blockage.allow_retry();
                self.served.send_replace(number);
                tokio::time::sleep(ROUND_PAUSE).await;
            }
            tokio::select! {
                biased;
                _ = requested.changed() => {}
                _ = polls.tick() => {}
            }
        }
    }

    /// Runs a check that queues the damaged blocks which it finds.
    pub(super) async fn check_blocks(&self, check: fn(&BlockStore, &dyn Fn() -> bool) -> Result<(), Fault>) {
        let Replica { snapshots, link, tasks, .. } = &*self.replica;
        let (store, stopping) = (link.applier.block_store(), tasks.stopping().clone());
        if let Err(fault) = snapshots.run_blocking(move || check(&store, &|| stopping.is_cancelled())).await {
            tracing::warn!(%fault, "could not check the rest of a damaged file");
        }
    }

    async fn run_round(&self, stores: Stores, schedule: &mut Schedule) -> Result<(), Fault> {
        let (snapshots, clock) = (&self.replica.snapshots, self.replica.clock());
        let pause = Backoff::new(POLL_INTERVAL / 2, SEARCH_PAUSE_MAX).pause_after(schedule.rounds);
        (schedule.rounds, schedule.next_round) = (schedule.rounds.saturating_add(1), clock.monotonic() + pause);

        let own = Arc::clone(&stores);
        snapshots.run_blocking(move || own.iter().try_for_each(|(_, repair)| repair.salvage())).await?;
        let mut lacked_by_all = Vec::new();
        for (namespace, repair) in &*stores {
            lacked_by_all.push(self.ask_peers(*namespace, repair).await?);
        }
        if clock.monotonic() >= schedule.next_own_search && !self.search_own_files(Arc::clone(&stores)).await? {
            schedule.next_own_search = clock.monotonic() + SEARCH_PAUSE_MAX;
        }

        // A record is not lost while this member's own files may still have it. Marking it as lost would allow a
        // snapshot, and then the purge of its last copy.
        for ((_, repair), mut lost) in stores.iter().zip(lacked_by_all) {
            repair.list_wanted(Some(Search::NotHere)).iter().for_each(|open| _ = lost.remove(open));
            repair.advance_search(&Vec::from_iter(lost), Search::Lost);
        }
        Ok(())
    }

    /// Stops waiting for the copies of a member that cannot start without this one's snapshot. Each would otherwise wait
    /// for the other.
    pub(super) async fn give_up_on_stateless_member(&self, member: MemberId) {
        self.stateless.lock().insert(member, self.replica.clock().monotonic());
        self.wait_for_round().await;
    }

    /// Gets copies from all other members at once. Returns the records that every other voter lacks.
    async fn ask_peers(&self, namespace: NamespaceId, repair: &Repair) -> Result<BTreeSet<Place>, Fault> {
        let (wanted, mut voters, now) =
            (repair.list_wanted(None), self.roster.voters(), self.replica.clock().monotonic());
        // A voter that waits for this member's snapshot cannot answer, and the snapshot waits for this search.
        voters.retain(|id| self.stateless.lock().get(id).is_none_or(|asked| now > *asked + STATELESS_TIME));

        let ask = async |peer: Peer| (voters.contains(&peer.id), self.ask_peer(peer, namespace, repair, &wanted).await);
        let mut answers: FuturesUnordered<_> = self.roster.other_members().map(ask).collect();
        let mut lacked_by_all = BTreeSet::from_iter(wanted.iter().copied());
        while let Some((is_voter, lacking)) = answers.next().await {
            let lacking = lacking?;
            // A voter that has not answered lists nothing as lacking, so no record is given up while it may have a
            // copy. Learners are asked for copies, but one that is down must not hold snapshots back.
            if is_voter && !PlantedBug::RepairGivesUpEarly.is_active() {
                lacked_by_all.retain(|place| lacking.contains(place));
            }
            if repair.list_wanted(None).is_empty() {
                return Ok(BTreeSet::new());
            }
        }
        Ok(lacked_by_all)
    }

    /// Puts back the copies that `peer` has. Returns the records that it says it lacks.
    async fn ask_peer(
        &self,
        peer: Peer,
        namespace: NamespaceId,
        repair: &Repair,
        mut wanted: &[Place],
    ) -> Result<BTreeSet<Place>, Fault> {
        let mut lacking = BTreeSet::new();
        while !wanted.is_empty() {
            let call = Call::FindCopies { namespace, places: wanted[..wanted.len().min(PLACES_PER_CALL)].to_vec() };
            let answer = self.replica.link.call(peer.clone(), Lane::Snapshot, &call, CALL_TIMEOUT).await;
            let Ok(Some::<Copies>(copies)) = answer else { break };
            lacking.extend(copies.lacking.iter().copied());
            wanted = wanted.get(copies.answered.max(1)..).unwrap_or_default();
            let repair = repair.clone();
            self.replica.snapshots.run_blocking(move || repair.accept_copies(&copies)).await?;
        }
        Ok(lacking)
    }

    async fn search_own_files(&self, stores: Stores) -> Result<bool, Fault> {
        let Replica { snapshots, link, tasks, .. } = &*self.replica;
        let (files, stopping) = (snapshots.own_files(self.wal.clone()), tasks.stopping().clone());
        let applied = link.applier.progress().applied.map_or(0, |at| at.index);
        snapshots.run_blocking(move || files.search(&stores, applied, &|| stopping.is_cancelled())).await
    }

    /// Counts damage that was just found.
    pub(super) fn count_incident(&self) {
        self.report.lock().count_incident(self.replica.clock().monotonic());
        // Damage rarely comes alone.
        self.request_scrub();
    }

    /// Counts files that were found damaged and written again.
    pub(crate) fn count_mended_files(&self, count: u64) {
        if count > 0 {
            self.report.lock().count_incident(self.replica.clock().monotonic());
            self.report.lock().repaired += count;
        }
    }

    pub(crate) fn request_scrub(&self) {
        self.scrub_wakeup.notify_one();
    }

    async fn update_report(&self) {
        let Replica { snapshots, link, health, .. } = &*self.replica;
        let (counts, stores) = (link.applier.block_store().take_damage_counts(), link.applier.readers().list_repairs());
        self.has_missing_records.store(!stores.is_empty(), Ordering::Relaxed);
        if counts.found_blocks > 0 {
            self.count_incident();
        }
        if counts.repaired_records > 0 {
            tracing::info!(versions = counts.repaired_records, "repaired damaged data");
        }
        // The newest snapshot may still refer to the damaged blocks, which the next start would read.
        if counts.found_blocks > 0 || counts.repaired_records > 0 {
            health.report(Event::SnapshotDamaged);
        }

        let mut losses = Ok(Vec::new());
        if !stores.is_empty() {
            let count = move || Ok(stores.iter().map(|(id, repair)| (*id, repair.count_losses())).collect());
            losses = snapshots.run_blocking(count).await;
        }
        let is_repairing = self.report.lock().update(counts.repaired_records, losses, link.applier.feature_level());
        health.report(Event::Repairing(is_repairing));
        snapshots.request_snapshot_if_outdated();
        // A snapshot could not be read for sending. Transfers would keep failing until the throttled scrub finds the
        // damage and has the snapshot rewritten. An outdated snapshot is rewritten anyway.
        if snapshots.store().take_failed_read() && !health.get().is_snapshot_outdated() {
            self.is_scrub_urgent.store(true, Ordering::Relaxed);
            self.request_scrub();
        }
    }
}

impl DamageReport {
    pub(super) fn count_incident(&mut self, now: Duration) {
        if self.last_found.replace(now).is_none_or(|last| now.saturating_sub(last) > INCIDENT_GAP) {
            self.incidents += 1;
        }
    }

    /// Returns whether a snapshot would fail.
    fn update(&mut self, repaired: u64, losses: Result<Vec<(NamespaceId, Losses)>, Fault>, feature_level: u32) -> bool {
        let lost_before = self.lost_versions;
        self.repaired += repaired;
        // The count fails only if it panics. Records are missing, and none is known to be settled.
        let Ok(losses) = losses else {
            self.unrepaired = self.unrepaired.max(1);
            return true;
        };
        self.unrepaired = losses.iter().map(|(_, losses)| losses.unsettled).sum();
        self.lost_versions = losses.iter().map(|(_, losses)| losses.lost_versions).sum();
        self.lost_key_count = losses.iter().map(|(_, losses)| losses.lost_keys.len() as u64).sum();
        let keys = losses.into_iter().flat_map(|(id, of)| of.lost_keys.into_iter().map(move |(key, at)| (id, key, at)));
        self.lost_keys = keys.take(LISTED_KEYS_MAX).collect();
        if self.lost_versions > lost_before {
            let (versions, keys) = (self.lost_versions, self.lost_key_count);
            tracing::error!(versions, keys, "no member has a good copy of some values: run `tenure doctor`");
        }
        self.unrepaired > 0 || self.lost_versions > 0 && feature_level < levels::OUTLINED_SNAPSHOTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_count_keeps_the_losses_and_holds_snapshots_back() {
        let mut report = DamageReport { lost_key_count: 2, ..DamageReport::default() };
        assert!(report.update(0, Err(Fault::Invariant("it panicked".into())), levels::OUTLINED_SNAPSHOTS));
        assert_eq!((report.lost_key_count, report.unrepaired), (2, 1));
    }
}
