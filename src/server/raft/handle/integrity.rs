//! Compares the members' states while they serve, and repairs a member that has diverged, without a restart.
//!
//! Every member records the hash of its state at each entry that it applies. From time to time the leader picks an
//! entry and asks all members for their hash there. The hash of a majority of the voters is the right one. Without
//! such a majority, writes are refused until there is one or an operator decides.
//!
//! An outvoted member stops serving and applying. It asks a sound peer for a snapshot that reaches at least as far,
//! applies its own log up to exactly the snapshot's entry, and replaces its state there. It keeps its log, vote and
//! identity, which were never in doubt. A member that is blocked by a damaged value can be rebuilt in the same way, but
//! it skips its log up to the snapshot's entry.
//!
//! Invariants: hashes are compared at one log position only, and an unknown hash is no vote. An outvoted member serves
//! nothing until a comparison confirms its new state, even across a restart. Its snapshots after the last agreed entry
//! are discarded once the peer's is on its disk.

use crate::handle::leadership::Leadership;
use crate::handle::replica::Replica;
use crate::handle::roster::Roster;
use crate::link::agreement::compute_verdicts;
use crate::link::send_snapshot;
use crate::protocol::message::{Call, Purpose, Verdict};
use crate::protocol::transport::{Lane, Peer};
use crate::protocol::types::{MemberId, Types};
use crate::snapshots::stored::SnapshotHandle;
use crate::state::health::{DivergenceStatus, Event, Health};
use futures_util::future::join_all;
use openraft::alias::SnapshotOf;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Failure, Fault, LogPosition, Why, to_millis};
use tenure_storage::snapshot::VerifiedImport;

const COMPARE_EVERY: Duration = Duration::from_secs(2);
/// How long a member may take to apply the entry that it is asked about.
const HASH_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a failed repair.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a member that is asked for a snapshot may take to reach its entry, or to finish a repair of its own.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for writing, sending, checking and loading a peer's snapshot. After that it is requested again.
const REPAIR_SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

/// Why a diverged or blocked member has not got a working state back yet.
#[derive(Debug, thiserror::Error)]
pub(super) enum RebuildError {
    #[error("no other voter takes the lead from it")]
    StillLeader,
    /// The problem with each member that was asked.
    #[error("{}", .0.join("; "))]
    NoSnapshot(Vec<String>),
    #[error(
        "entry {index} may have been acknowledged, but cannot be applied again: {fault}. Run `tenure recover` to get \
         everything else back"
    )]
    LostWrite { index: u64, fault: Fault },
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// Detects and repairs divergence of this member's state.
#[derive(Debug)]
pub struct Integrity {
    pub(super) replica: Arc<Replica>,
    pub(super) roster: Arc<Roster>,
    pub(super) leadership: Arc<Leadership>,
}

impl Integrity {
    /// Returns whether this member's state matches the majority's, according to the comparisons so far.
    #[must_use]
    pub fn divergence_status(&self) -> DivergenceStatus {
        self.replica.health.get().divergence()
    }

    /// The hash of the state at `at`. Returns `None` if that entry is too old, or is not applied in time.
    pub(super) async fn wait_for_hash(&self, at: LogPosition) -> Option<u128> {
        let mut progress = self.replica.link.applier.watch_progress();
        tokio::time::timeout(HASH_TIMEOUT, progress.wait_for(|progress| progress.covers(at.index))).await.ok()?.ok()?;
        self.replica.link.applier.hash_history().hash_at(at)
    }

    pub(super) fn accept_verdict(&self, verdict: &Verdict) {
        self.replica.link.agreement.apply_verdict(verdict);
        let metrics = &self.replica.metrics;
        metrics
            .state_agreed_index
            .set(i64::try_from(self.replica.link.agreement.findings().agreed_index).unwrap_or(i64::MAX));
        metrics.corrupt.set(i64::from(self.divergence_status() != DivergenceStatus::Sound));
    }

    /// Compares the states periodically while this member leads.
    pub(super) async fn run_comparison_loop(self: Arc<Self>) {
        loop {
            tokio::time::sleep(COMPARE_EVERY).await;
            if self.replica.link.is_leader() {
                self.compare_state_hashes().await;
            }
        }
    }

    async fn compare_state_hashes(&self) {
        let (link, own) = (&self.replica.link, self.replica.link.id);
        let Some((at, hash)) = link.applier.hash_history().newest() else { return };
        let voters = self.roster.voters();
        let mut others = self.roster.list();
        others.remove(&own);

        let asked = others.iter().map(|(&id, member)| {
            let peer = Peer { id, member: member.clone() };
            async move {
                let question = Call::StateHash(at);
                let asked = link.call(peer, Lane::Control, &question, 2 * HASH_TIMEOUT);
                Some((id, asked.await.ok().flatten()?))
            }
        });
        let answers: Vec<Option<(MemberId, u128)>> = join_all(asked).await;
        let hashes = answers.into_iter().flatten().chain([(own, hash)]).collect();
        self.replica.metrics.state_comparisons.inc();

        let told = compute_verdicts(at.index, &voters, &hashes).into_iter().map(|(id, verdict)| {
            let member = others.get(&id).cloned();
            async move {
                match member {
                    // An unreachable member gets its verdict after the next comparison.
                    Some(member) => drop(
                        link.call::<()>(Peer { id, member }, Lane::Control, &Call::Verdict(verdict), HASH_TIMEOUT)
                            .await,
                    ),
                    None => self.accept_verdict(&verdict),
                }
            }
        });
        join_all(told).await;
    }

    /// Rebuilds this member's state whenever it is outvoted.
    pub(super) async fn run_repair_loop(self: Arc<Self>) {
        let Replica { health, snapshots, .. } = &*self.replica;
        loop {
            // The marker comes first, so that a restart during the rebuild does not serve the diverged state.
            let (now, store) = (health.get(), snapshots.store().clone());
            if let Err(fault) = snapshots.run_blocking(move || store.set_suspect(now.is_suspect())).await {
                tracing::warn!(%fault, "failed to record on disk whether this member's state may have diverged");
            }
            if now.divergence() != DivergenceStatus::Outvoted {
                health.wait_until(|health| health.divergence() != now.divergence()).await;
            } else if let Err(why) = self.rebuild_from_peer().await {
                tracing::warn!("failed to rebuild this member's state, retrying: {why}");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn rebuild_from_peer(&self) -> Result<(), RebuildError> {
        let link = &self.replica.link;
        // A leader that stops applying would answer no write, so it must hand over before it pauses.
        if link.is_leader() {
            self.leadership.transfer().await;
            if link.is_leader() {
                return Err(RebuildError::StillLeader);
            }
        }

        // The state can only be replaced at exactly the snapshot's entry, so apply must not run past that.
        let at_least = link.applier.pause();
        let mut sources = link.agreement.findings().majority_members;
        // While apply is paused, no new comparison updates this list. If all its members have left, ask the voters.
        if sources.iter().all(|id| self.roster.get(*id).is_none()) {
            sources = self.roster.voters().into_iter().collect();
        }
        self.request_snapshot_from(sources, at_least).await
    }

    /// Asks these members in turn to replace this member's state with one that reaches at least entry `at_least`.
    pub(super) async fn request_snapshot_from(
        &self,
        members: Vec<MemberId>,
        at_least: u64,
    ) -> Result<(), RebuildError> {
        let (link, mut problems) = (&self.replica.link, Vec::new());
        for id in members.into_iter().filter(|id| *id != link.id) {
            let Some(member) = self.roster.get(id) else { continue };
            let name = member.name.clone();
            let call = Call::SendImage { to: link.id, at_least, remaining_ms: to_millis(REPAIR_SNAPSHOT_TIMEOUT) };
            let asked = link.call(Peer { id, member }, Lane::Snapshot, &call, REPAIR_SNAPSHOT_TIMEOUT).await;
            match asked {
                Ok(Ok(())) => return Ok(()),
                Ok(Err::<(), Failure>(failure)) => problems.push(format!("{name}: {failure}")),
                Err(error) => problems.push(format!("{name}: {error}")),
            }
        }
        Err(RebuildError::NoSnapshot(problems))
    }

    /// Returns a snapshot that reaches at least entry `at_least`, for another member.
    pub(super) async fn prepare_snapshot(
        &self,
        at_least: u64,
        within: Duration,
    ) -> Result<SnapshotOf<Types, SnapshotHandle>, Failure> {
        let Replica { link, snapshots, .. } = &*self.replica;
        // The receiver replaces its state with this one, so a divergence here would spread.
        if !self.replica.health.get().is_state_trusted() {
            return Err(Failure::not_proposed(Why::Diverged));
        }

        let not_ready = || Failure::not_proposed(Why::NotReady);
        // The other member may find a peer that is further along, or less damaged.
        let caught_up = tokio::time::timeout(CATCH_UP_TIMEOUT, link.wait_until_applied(at_least)).await;
        caught_up.map_err(|_| not_ready())??;
        tokio::select! {
            written = snapshots.snapshot_applied_state(&link.raft, &link.applier, within) => written?,
            () = snapshots.wait_until_held_back_for(CATCH_UP_TIMEOUT) => return Err(not_ready()),
        };
        snapshots.newest_snapshot().ok_or_else(not_ready)
    }

    /// Sends a member that needs to be rebuilt a snapshot that reaches at least entry `at_least`.
    pub(super) async fn send_repair_snapshot(
        &self,
        to: MemberId,
        at_least: u64,
        within: Duration,
    ) -> Result<(), Failure> {
        let Some(member) = self.roster.get(to) else {
            return Err(Failure::Fault(format!("there is no member {to:x}")));
        };
        let link = &self.replica.link;
        let sending = async {
            let snapshot = self.prepare_snapshot(at_least, within).await?;
            let peer = Peer { id: to, member };
            let sent =
                send_snapshot::send_snapshot::<()>(&*link.transport, peer, Purpose::Repair, snapshot, within).await;
            sent.map_err(|error| Failure::Fault(error.to_string()))
        };
        tokio::time::timeout(within, sending).await.unwrap_or(Err(Failure::not_proposed(Why::Timeout)))
    }

    /// Replaces this member's state with a sound peer's.
    pub(super) async fn install_repair_snapshot(&self, import: Box<VerifiedImport>) -> Result<(), Fault> {
        let (replica, at) = (self.replica.clone(), import.summary().meta.last);
        let replace_state = move |restored| {
            let Replica { link, snapshots, health, .. } = &*replica;
            // Snapshots after the last agreed entry may hold the diverged state, which a restart would load. They go only
            // now that the peer's is on disk, so that a crash leaves one to start from.
            let agreed = link.agreement.findings().agreed_index;
            if health.get().divergence() == DivergenceStatus::Outvoted {
                snapshots.store().discard(|id| id.index > agreed && id.index != at.index)?;
            }
            if !link.applier.replace_state_if_at(at, restored) {
                return Err(Fault::Invariant(format!("this member has gone past entry {}", at.index)));
            }
            health.report(Event::Rebuilt);
            tracing::info!(at = at.index, agreed, "rebuilt this member's state from a peer's snapshot");
            Ok(())
        };
        self.replica.snapshots.install(import.into(), |_| self.reach_entry(at.index), replace_state).await
    }

    /// Raft does not know of a repair's snapshot and goes on with the next entry, so apply must first reach exactly the
    /// snapshot's entry. An outvoted member applies its log up to there, and a blocked one skips it.
    async fn reach_entry(&self, index: u64) -> Result<(), Fault> {
        let Replica { link, health, .. } = &*self.replica;
        health.report(Event::RebuildAt(index));
        let apply_log = async {
            let applied = link.wait_until_applied(index).await;
            // A long command counts as applied from its start. When it ends, it would put its old store into the new
            // state.
            link.applier.wait_for_long_commands().await;
            applied.map(drop)
        };
        let skip_log = async {
            health.wait_until(Health::is_blocked).await;
            link.applier.abandon_state_for(index);
            link.applier.blockage.wait_until_skipped_to(index).await;
            link.applier.wait_for_long_commands().await;
        };
        tokio::select! {
            biased;
            () = skip_log => Ok(()),
            applied = apply_log => applied.map_err(|_| Fault::Invariant("this member is ending".into())),
        }
    }
}
