//! The handle to one member's consensus: it starts Raft, proposes, reads and reports the member's state.
//!
//! Startup restores the state machine from the newest snapshot that verifies. It checks that log and snapshot fit
//! together *before* Raft sees them, because Raft would silently drop log entries. Raft then applies the committed tail
//! of the log. Invariant: nothing is proposed or read through this handle until that is done.

use crate::handle::backup_work::BackupWork;
use crate::handle::disk_scrub;
use crate::handle::integrity::Integrity;
use crate::handle::leadership::elections::Elections;
use crate::handle::leadership::reachability::Reachability;
use crate::handle::leadership::{self, Leadership};
use crate::handle::lost_entries;
use crate::handle::membership::Membership;
use crate::handle::questions::Questions;
use crate::handle::reads::Reads;
use crate::handle::repair::Repairs;
use crate::handle::replica::{Replica, State};
use crate::handle::restore::Restores;
use crate::handle::retention;
use crate::handle::roster::Roster;
use crate::handle::storage::Storage;
use crate::handle::unblock;
use crate::link::agreement::Agreement;
use crate::link::commit_demand::CommitDemand;
use crate::link::leader_contact::LeaderContact;
use crate::link::network::Network;
use crate::link::server_changes::watch_server_changes;
use crate::link::suspicion::Suspicion;
use crate::link::{ClusterClocks, Link, stall};
use crate::log::store::LogStore;
use crate::proposals::batcher::Batcher;
use crate::protocol::transport::Transport;
use crate::settings::{self, Options};
use crate::snapshots::Snapshots;
use crate::snapshots::state_machine::StateMachine;
use crate::state::applier::{Applier, ApplierOptions, Publisher};
use crate::state::continuity::has_latest_access_rules;
use crate::state::health::{Health, SharedHealth};
use crate::state::restored::{MachineFactory, NewStore, Restored};
use crate::state::trimmer;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::storage::RaftStateMachine;
use parking_lot::Mutex;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::{Clock, TaskSet};
use tenure_machine::{Machines, Reader, Readers};
use tenure_model::log::{Outcome, Proposal};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Failure, Fault, NamespaceId, Why};
use tenure_storage::Fatal;
use tenure_storage::snapshot::SnapshotStore;
use tenure_storage::wal::{Recovered, Wal};
use tenure_telemetry::metrics::Metrics;
use thiserror::Error;
use tokio::sync::watch;

/// How long a leader may be silent before it is considered lost, in multiples of the longest election timeout.
const LEADER_SILENCE_FACTOR: u32 = 2;
/// How long shutdown waits for the batcher and barrier tasks to stop.
const TASK_STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a request waits for a repair on a member that has peers.
const REPAIR_WAIT_MAX: Duration = Duration::from_secs(2);
const REPAIR_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The dependencies of `Consensus::start`.
pub struct Parts {
    pub wal: Wal,
    pub recovered: Recovered,
    pub snapshots: SnapshotStore,
    pub new_store: NewStore,
    pub machine: tenure_machine::Options,
    pub transport: Arc<dyn Transport>,
    pub publisher: Arc<dyn Publisher>,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    pub tasks: TaskSet,
    pub fatal: Fatal,
}

impl fmt::Debug for Parts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parts").finish_non_exhaustive()
    }
}

/// Why a member failed to start.
#[derive(Debug, Error)]
pub enum StartError {
    #[error(transparent)]
    Fault(#[from] Fault),
    #[error(
        "the snapshot reaches entry {snapshot} but the log ends at {last}: the log has lost entries that were \
         applied. This member must not rejoin under its identity; a member without peers can be brought back \
         with `tenure recover`"
    )]
    AppliedBeyondLog { snapshot: u64, last: u64 },
    #[error(
        "the log begins at entry {first}, but no valid snapshot reaches that far: the \
         entries before it are lost on this member\nhint: the lines above name the damaged files. If the cluster has other \
         members, replace this one with `tenure member replace NAME`. Otherwise, move its data directory away, and restore a \
         backup with `tenure snapshot restore FILE --name NAME --data-dir DIR`"
    )]
    LogBeginsTooLate { first: u64, snapshot: Option<u64> },
}

/// A handle that is cheap to clone. Each topic beyond proposing and reading has an accessor, such as `membership`.
#[derive(Clone)]
pub struct Consensus(Arc<Inner>);

struct Inner {
    replica: Arc<Replica>,
    reads: Arc<Reads>,
    roster: Arc<Roster>,
    leadership: Arc<Leadership>,
    elections: Arc<Elections>,
    reachability: Arc<Reachability>,
    membership: Arc<Membership>,
    questions: Questions,
    integrity: Arc<Integrity>,
    restores: Arc<Restores>,
    repairs: Arc<Repairs>,
    storage: Storage,
    wal: Wal,
}

impl fmt::Debug for Consensus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consensus").field("state", &self.state()).finish_non_exhaustive()
    }
}

impl Consensus {
    /// Restores the state from the newest snapshot and starts Raft.
    ///
    /// # Errors
    /// If the log and snapshots cannot be read or do not fit together.
    pub async fn start(options: Options, parts: Parts) -> Result<Self, StartError> {
        let transport = Arc::clone(&parts.transport);
        Self::start_with_fetch_transport(options, parts, &*transport).await
    }

    /// Like `start`. If no snapshot is usable, it gets one through `fetch_transport`, before Raft runs.
    pub async fn start_with_fetch_transport(
        options: Options,
        parts: Parts,
        fetch_transport: &dyn Transport,
    ) -> Result<Self, StartError> {
        let Parts { wal, recovered, snapshots, new_store, machine, transport, publisher, clock, metrics, tasks, fatal } =
            parts;
        let raft_config = settings::build_raft_config(&options)?;
        let log = LogStore::new(wal.clone(), &recovered)?;
        let health = Health::at_start(snapshots.is_suspect()?, snapshots.is_rolled_back()?, log.lost_at_startup());
        if health.is_rolled_back() {
            return Err(lost_entries::rolled_back_error().into());
        }

        let health = SharedHealth::new(health);
        let snapshots = Snapshots::new(
            &options,
            snapshots,
            MachineFactory { new_store, machine },
            health.clone(),
            tasks.clone(),
            clock.clone(),
            metrics.clone(),
        );
        let restored = restore_or_fetch(&snapshots, &log, fetch_transport).await?;
        log.clone().finish_snapshot_install(restored.machine.applied()).await?;

        let applier = Arc::new(Applier::new(
            restored,
            ApplierOptions {
                flush_tracker: log.flush_tracker().clone(),
                tail: snapshots.log_tail().clone(),
                health: health.clone(),
                voided: snapshots.store().list_voided()?,
                mutant: options.mutant,
                publisher,
                clock: clock.clone(),
                metrics: metrics.clone(),
                fatal: fatal.clone(),
            },
        ));

        let network = Network::new(transport.clone(), log.clone(), metrics.peers.clone(), options.election_max);
        let state_machine = || StateMachine { applier: applier.clone(), snapshots: snapshots.clone() };
        let start_raft = || Raft::new(options.id, raft_config.clone(), network.clone(), log.clone(), state_machine());
        // Raft applies the committed entries before it returns, so one that cannot be applied would hang the start.
        let started = tokio::select! {
            biased;
            raft = start_raft() => Some(raft),
            () = snapshots.wait_for_missing_backup() => None,
            () = health.wait_until(Health::is_blocked) => None,
        };
        let raft = match started {
            Some(raft) => raft,
            // A committed entry needs something that only other members have. We can ask them once Raft is running.
            None => {
                applier.blockage.unmark(|index| !applier.progress().covers(index));
                // Otherwise the second start would wait at the same entry.
                log.forget_committed();
                start_raft().await
            }
        };
        let raft = raft.map_err(start_error)?;
        // Until Raft first publishes its metrics, they show an empty log and no members.
        raft.metrics().changed().await.map_err(start_error)?;
        let (applied, members) = state_machine().applied_state().await.map_err(start_error)?;
        let has_access_rules =
            has_latest_access_rules(options.id, applied, members.membership(), applier.readers(), &log)?;

        let heard = LeaderContact::new(clock.clone(), LEADER_SILENCE_FACTOR * options.election_max);
        let answering = TaskSet::new();
        let link = Arc::new(Link {
            id: options.id,
            server_metrics: raft.server_metrics(),
            server_changes: watch_server_changes(&raft, &answering),
            raft,
            applier,
            log,
            transport,
            leader_contact: Arc::new(heard),
            suspicion: Mutex::new(Suspicion::new(&options)),
            election_min: options.election_min,
            election_max: options.election_max,
            has_lost_quorum: AtomicBool::new(false),
            elected: Mutex::default(),
            cluster_clocks: OnceLock::new(),
            outages: Mutex::default(),
            agreement: Agreement::new(health.clone()),
            commit_notices: network.commit_notices.clone(),
            commit_demand: CommitDemand::default(),
            confirmed_by: Mutex::default(),
            #[cfg(feature = "planted-bugs")]
            acceptances: network.acceptances.clone(),
        });

        let batcher = Batcher::start(link.clone(), clock, metrics.clone(), &answering);
        let (done, recovered) = watch::channel(false);
        let ending = AtomicBool::new(false);
        let replica = Replica {
            options,
            link,
            snapshots,
            batcher,
            backup_work: BackupWork::default(),
            unwanted_index: AtomicU64::new(0),
            space: watch::Sender::default(),
            stalled_entry: Mutex::default(),
            last_term_length: Mutex::default(),
            leaderless_since: watch::Sender::default(),
            recovered,
            is_state_known: has_access_rules.into(),
            shutting_down: ending,
            health,
            metrics,
            tasks,
            request_tasks: answering,
        };
        Ok(Self::start_tasks(Arc::new(replica), wal, done, fatal))
    }

    /// Builds the components (reads, membership and so on) around a running Raft and starts their tasks.
    fn start_tasks(replica: Arc<Replica>, wal: Wal, recovered: watch::Sender<bool>, fatal: Fatal) -> Self {
        let Replica { link, tasks, snapshots, metrics, options, .. } = &*replica;
        let reads = Arc::new(Reads::start(replica.clone()));
        tasks.spawn_until_stop("recovery", report_recovery(link.clone(), recovered));
        let own = replica.clone();
        replica.request_tasks.spawn_until_stop("timekeeper", async move {
            own.batcher.timekeeper.record_steps(&*own.link, &own.batcher, || own.ensure_writable().is_ok()).await;
        });
        tasks.spawn_until_stop("trimmer", trimmer::run(link.applier.clone(), replica.clock().clone(), tasks.clone()));
        let limit_purge = {
            let (replica, wal) = (replica.clone(), wal.clone());
            move |covered| retention::limit_purge(&replica, &wal, covered)
        };
        let keeper = snapshots.clone().run_snapshot_and_purge_loop(link.raft.clone(), limit_purge);
        let applier = link.applier.clone();
        tasks.spawn_until_stop("snapshot keeper", async move {
            if let Err(fault) = keeper.await {
                drop(applier.report_fatal(fault));
            }
        });
        tasks.spawn_until_stop("unused value files", retention::reclaim_value_files(replica.clone()));
        tasks.spawn_until_stop("disk space", retention::reclaim_scarce_space(replica.clone(), wal.clone()));
        if let Some(disk) = options.disk.clone() {
            tasks.spawn_until_stop(
                "stall watch",
                stall::run_watchdog(disk, link.clone(), metrics.clone(), fatal.clone()),
            );
        }
        tasks.spawn_until_stop("rollback watch", lost_entries::exit_when_rolled_back(replica.clone(), fatal.clone()));
        let (lead, leading) = watch::channel(None);
        tasks.spawn_until_stop("raft watch", leadership::monitor_raft_state(replica.clone(), lead, fatal));

        replica.request_tasks.spawn_until_stop("leader check", leadership::confirm_leaders(replica.clone()));

        let roster = Arc::new(Roster::new(replica.clone()));
        let leadership = Arc::new(Leadership::new(replica.clone(), roster.clone(), leading));
        let elections = Arc::new(Elections::new(replica.clone(), roster.clone()));
        replica.request_tasks.spawn_until_stop("elections", elections.clone().run());
        tasks.spawn_until_stop("slow disk", leadership::slow_disk::run(replica.clone(), leadership.clone()));
        let reachability = Arc::new(Reachability::new(replica.clone(), roster.clone(), leadership.clone()));
        tasks.spawn_until_stop("reachability", reachability.clone().run());
        let membership = Arc::new(Membership::new(replica.clone(), roster.clone(), leadership.clone()));
        let integrity = Integrity { replica: replica.clone(), roster: roster.clone(), leadership: leadership.clone() };
        let restores = Restores::new(replica.clone(), roster.clone(), leadership.clone(), reads.clone());
        let (integrity, restores) = (Arc::new(integrity), Arc::new(restores));
        tasks.spawn_until_stop("membership", membership.clone().run_reconcile_loop());
        tasks.spawn_until_stop("comparison", integrity.clone().run_comparison_loop());
        tasks.spawn_until_stop("staged backups", restores.clone().fetch_missing_backups());
        tasks.spawn_until_stop("past restores and moves", restores.clone().run_cleanup_loop());
        tasks.spawn_until_stop("apply watch", super::apply_stall::run(replica.clone()));
        tasks.spawn_until_stop("repair", integrity.clone().run_repair_loop());
        let repairs = Arc::new(Repairs::new(replica.clone(), roster.clone(), leadership.clone(), wal.clone()));
        tasks.spawn_until_stop("damage repair", repairs.clone().run_repair_loop());
        tasks.spawn_until_stop("stuck entries", unblock::run(repairs.clone(), integrity.clone()));
        tasks.spawn_until_stop("lost entries", lost_entries::run(repairs.clone()));
        tasks.spawn_until_stop("scrub", disk_scrub::run(repairs.clone()));

        let questions = Questions::new(replica.clone(), roster.clone());
        let storage = Storage { replica: replica.clone() };
        let inner = Inner {
            replica,
            reads,
            roster,
            leadership,
            elections,
            reachability,
            membership,
            questions,
            integrity,
            restores,
            repairs,
            storage,
            wal,
        };
        Self(Arc::new(inner))
    }

    /// Waits until this member may serve: everything that was in its log is committed and applied. Returns `false` on
    /// timeout.
    pub async fn wait_recovered(&self, timeout: Duration) -> bool {
        let mut recovered = self.0.replica.recovered.clone();
        let wait = recovered.wait_for(|recovered| *recovered);
        tokio::time::timeout(timeout, wait).await.is_ok_and(|result| result.is_ok())
    }

    /// Whether the state shows who may access the store. One that is new, or that damage has set back, does not until it
    /// has caught up. Once true, this stays true.
    pub fn is_state_known(&self) -> bool {
        let Replica { is_state_known, recovered, .. } = &*self.0.replica;
        if !is_state_known.load(Ordering::Acquire) && *recovered.borrow() {
            is_state_known.store(true, Ordering::Release);
        }
        is_state_known.load(Ordering::Acquire)
    }

    /// Waits for `is_state_known` for as long as any request would wait for a leader, and returns it.
    pub async fn wait_until_state_is_known(&self, timeout: Duration) -> bool {
        if !self.is_state_known() {
            self.wait_until_caught_up(timeout).await;
        }
        self.is_state_known()
    }

    /// Lets a request wait while a restarted member finds its leader, or a blocked one repairs a value. Returns what is
    /// left of `timeout`.
    async fn wait_until_caught_up(&self, timeout: Duration) -> Duration {
        let (replica, health) = (&self.0.replica, &self.0.replica.health);
        if *replica.recovered.borrow() && !health.get().is_blocked() {
            return timeout;
        }

        let (began, is_alone) = (replica.clock().monotonic(), self.0.roster.list().len() <= 1);
        if health.get().is_blocked() {
            let patience = self.limit_repair_wait(timeout);
            drop(Box::pin(tokio::time::timeout(patience, health.wait_until(|health| !health.is_blocked()))).await);
        } else if !is_alone {
            // Only a member with peers waits. One that has yet to join has no leader to find, and would use up the time
            // in which its client could try another member.
            Box::pin(self.wait_recovered(timeout)).await;
        }

        timeout.saturating_sub(replica.clock().monotonic().saturating_sub(began))
    }

    /// A client is better served by another member than by a long wait, if there is one.
    fn limit_repair_wait(&self, timeout: Duration) -> Duration {
        if self.0.roster.list().len() <= 1 { timeout } else { timeout.min(REPAIR_WAIT_MAX) }
    }

    /// Repeats `attempt` after each round of repair, for as long as it meets a damaged value and the wait is short.
    pub async fn retry_after_repair<T>(
        &self,
        timeout: Duration,
        attempt: impl Fn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let retry = async {
            loop {
                let has_changed = self.0.repairs.wait_for_round().await;
                match attempt() {
                    Err(failure) if failure.is_repair_pending() && has_changed => {}
                    // The round changed nothing. Each retry requests another one and resets the search's backoff, so
                    // without a pause the other members would be asked for copies almost continuously.
                    Err(failure) if failure.is_repair_pending() => tokio::time::sleep(REPAIR_RETRY_PAUSE).await,
                    settled => return settled,
                }
            }
        };
        let settled = tokio::time::timeout(self.limit_repair_wait(timeout), retry).await;
        settled.unwrap_or(Err(Failure::not_proposed(Why::NotReady)))
    }

    /// Keeps a proposal out of the log if applying it would block this member.
    async fn require_inputs(&self, proposal: &Proposal, timeout: Duration) -> Result<(), Failure> {
        // The key may just have been overwritten through another member.
        self.read_barrier_in(proposal.namespace, timeout).await?;
        let check = || self.0.repairs.find_missing_input(proposal).map_or(Ok(()), |fault| Err(Failure::from(fault)));
        match check() {
            Err(failure) if failure.is_repair_pending() => self.retry_after_repair(timeout, check).await,
            checked => checked,
        }
    }

    /// Proposes a command and waits up to `timeout` for its outcome. Dropping the future does not withdraw the
    /// proposal.
    ///
    /// # Errors
    /// `NotProposed` only if Raft has not appended it and never will.
    pub async fn submit(&self, proposal: &Proposal, timeout: Duration) -> Result<Outcome, Failure> {
        let timeout = self.wait_until_caught_up(timeout).await;
        self.0.replica.ensure_writable()?;
        if self.0.repairs.find_missing_input(proposal).is_some() {
            Box::pin(self.require_inputs(proposal, timeout)).await?;
        }
        self.0.replica.batcher.propose(proposal, timeout).await
    }

    /// Calls `read_barrier_in` for the `default` namespace.
    ///
    /// # Errors
    /// Same as `read_barrier_in`.
    pub async fn read_barrier(&self, timeout: Duration) -> Result<(), Failure> {
        self.read_barrier_in(DEFAULT_ID, timeout).await
    }

    /// Waits until the namespace's reader reflects every write that any member acknowledged before the call. This
    /// does not prove that this member leads: `Reads::confirm_leadership` does.
    ///
    /// # Errors
    /// If leadership is not confirmed in time.
    pub async fn read_barrier_in(&self, namespace: NamespaceId, timeout: Duration) -> Result<(), Failure> {
        let timeout = self.wait_until_caught_up(timeout).await;
        self.0.reads.wait_for_barrier(timeout).await?;
        self.0.reads.wait_for_namespace(namespace, timeout).await
    }

    /// Returns a reader of this member's applied state. It also sees what is applied later.
    #[must_use]
    pub fn reader(&self) -> Reader {
        self.0.replica.link.applier.default_reader()
    }

    /// The readers of all namespaces.
    #[must_use]
    pub fn readers(&self) -> &Readers {
        self.0.replica.link.applier.readers()
    }

    #[must_use]
    pub fn state(&self) -> State {
        self.0.replica.state()
    }

    /// Has this replica ask group 0's voters for the time while it is the only voter. See `ClusterClocks`.
    pub fn use_clocks_of(&self, cluster: &Self, is_alone_for_good: Box<dyn Fn() -> bool + Send + Sync>) {
        let link = Arc::clone(&cluster.0.replica.link);
        self.0.replica.link.cluster_clocks.get_or_init(|| ClusterClocks { link, is_alone_for_good });
    }

    /// The longest election timeout. If the leader is silent for this long, every member supports an election.
    #[must_use]
    pub fn election_max(&self) -> Duration {
        self.0.replica.options.election_max
    }

    /// Transfers leadership, lets in-flight proposals finish, then stops Raft and closes the log. Proposals that a
    /// quorum does not commit within an election timeout end with an unknown outcome.
    pub async fn shutdown(&self) {
        self.0.leadership.resign().await;
        self.0.replica.batcher.drain(self.0.replica.options.election_max).await;
        // Set this first, or `monitor_raft_state` would take the end of Raft for a fatal fault.
        self.0.replica.shutting_down.store(true, Ordering::SeqCst);
        drop(self.0.replica.link.raft.shutdown().await);
        // Cancel apply only now. A Raft that is still running would take the cancellation for a storage error.
        self.0.replica.link.applier.stopped.cancel();
        self.0.replica.request_tasks.stop(TASK_STOP_TIMEOUT).await;
        let wal = self.0.wal.clone();
        self.0.replica.tasks.run_blocking(move || wal.close()).await;
    }

    #[must_use]
    pub fn reads(&self) -> &Reads {
        &self.0.reads
    }

    #[must_use]
    pub fn roster(&self) -> &Roster {
        &self.0.roster
    }

    #[must_use]
    pub fn leader(&self) -> &Leadership {
        &self.0.leadership
    }

    #[must_use]
    pub fn membership(&self) -> &Membership {
        &self.0.membership
    }

    #[must_use]
    pub fn questions(&self) -> &Questions {
        &self.0.questions
    }

    #[must_use]
    pub fn integrity(&self) -> &Integrity {
        &self.0.integrity
    }

    #[must_use]
    pub fn restores(&self) -> &Restores {
        &self.0.restores
    }

    #[must_use]
    pub fn storage(&self) -> &Storage {
        &self.0.storage
    }

    pub(super) fn elections(&self) -> &Elections {
        &self.0.elections
    }

    pub fn reachability(&self) -> &Reachability {
        &self.0.reachability
    }

    pub fn repairs(&self) -> &Repairs {
        &self.0.repairs
    }

    pub(crate) fn link(&self) -> &Link {
        &self.0.replica.link
    }

    /// Lists a directory, so it may block.
    pub fn measure_space_need(&self) -> retention::SpaceNeed {
        retention::SpaceNeed::measure(self.0.replica.clone(), self.wal())
    }

    pub(super) fn wal(&self) -> &Wal {
        &self.0.wal
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.0.replica
    }
}

#[cfg(any(test, feature = "test-cluster"))]
impl Consensus {
    pub(crate) fn raft(&self) -> &crate::snapshots::state_machine::RaftNode {
        &self.0.replica.link.raft
    }

    #[cfg(test)]
    pub(crate) fn options(&self) -> &Options {
        &self.0.replica.options
    }

    #[cfg(test)]
    pub(crate) fn snapshots(&self) -> &Arc<Snapshots> {
        &self.0.replica.snapshots
    }
}

fn start_error(error: impl fmt::Display) -> Fault {
    Fault::Invariant(format!("raft did not start: {error}"))
}

/// Loads the newest usable snapshot. If that does not reach the log, it mends a damaged one, or else gets one from a
/// peer.
async fn restore_or_fetch(
    snapshots: &Arc<Snapshots>,
    log: &LogStore,
    transport: &dyn Transport,
) -> Result<Restored, StartError> {
    let restore = async || {
        let (restored, from_leader) = snapshots.restore_newest().await?;
        check_log_matches_snapshot(log, &restored.machine, from_leader).map(|()| restored)
    };
    match restore().await {
        Err(gap @ StartError::LogBeginsTooLate { first, .. }) => {
            let last = log.last_position().map_or(0, |at| at.index);
            let has_snapshot = snapshots.mend_from_each_other(first - 1..=last).await?
                || Box::pin(snapshots.fetch_from_peers(log, transport)).await?;
            if has_snapshot { restore().await } else { Err(gap) }
        }
        restored => restored,
    }
}

/// Checks that the log and the restored snapshot fit together.
///
/// State never runs ahead of the log on disk, so a snapshot beyond the log's end means that the log has lost entries.
/// The exception is a snapshot received from a leader: it replaces an older log, and a crash may come between the two
/// steps.
fn check_log_matches_snapshot(log: &LogStore, machine: &Machines, from_leader: bool) -> Result<(), StartError> {
    let snapshot = machine.applied().map(|at| at.index);
    let last = log.last_position().map(|at| at.index);
    if let Some(purged) = log.purged_position().map(|at| at.index)
        && snapshot.is_none_or(|snapshot| snapshot < purged)
    {
        return Err(StartError::LogBeginsTooLate { first: purged + 1, snapshot });
    }
    if let Some(snapshot) = snapshot
        && last.is_none_or(|last| last < snapshot)
        && !from_leader
    {
        return Err(StartError::AppliedBeyondLog { snapshot, last: last.unwrap_or(0) });
    }
    Ok(())
}

async fn report_recovery(link: Arc<Link>, recovered: watch::Sender<bool>) {
    // This member may have served the entries that it has lost.
    link.applier.health.wait_until(|health| health.lost_up_to().is_none()).await;
    // An error means that Raft has stopped, so this member never becomes ready.
    if link.raft.wait_for_recovery(None).await.is_ok() {
        // Raft counts a long command as applied when it starts, but stale reads must not go back to before it.
        link.applier.wait_for_long_commands().await;
        // It does the same with a skipped entry.
        link.applier.health.wait_until(|health| !health.is_blocked()).await;
        recovered.send_replace(true);
    }
    recovered.closed().await;
}
