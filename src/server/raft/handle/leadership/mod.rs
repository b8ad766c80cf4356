//! Tracks the current leader, and transfers leadership to a named voter or to the most up-to-date one.

pub(super) mod elections;
pub(super) mod reachability;
pub(super) mod slow_disk;

use crate::handle::replica::Replica;
use crate::handle::roster::Roster;
use crate::link::Outages;
use crate::link::transfer::TransferOutcome;
use crate::proposals::batcher::Route;
use crate::protocol::message::{About, Call};
use crate::protocol::transport::Lane;
use crate::protocol::types::{LogId, MemberId};
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_env::start_aligned_interval;
use tenure_model::{Failure, Fault, Why};
use tenure_storage::Fatal;
use tokio::sync::watch;

/// The pause before a member that declined to lead is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// How many voters `transfer` asks, one after the other.
const CANDIDATES_MAX: usize = 2;
/// How long to wait for a new leader after a transfer, in multiples of the longest election timeout.
const NEW_LEADER_WAIT_FACTOR: u32 = 3;
/// How often a wait looks for a leader within the longest election timeout.
const LEADERLESS_POLLS: u32 = 8;

/// A leader's name, as of one membership entry.
#[derive(Debug)]
struct NamedLeader {
    id: MemberId,
    membership: Option<LogId>,
    name: Arc<str>,
}

/// Reports the current leader, and transfers leadership away from this member.
#[derive(Debug)]
pub struct Leadership {
    replica: Arc<Replica>,
    roster: Arc<Roster>,
    leader_term: watch::Receiver<Option<u64>>,
    /// The leader's name, cached because every response carries it.
    leader_name: Mutex<Option<NamedLeader>>,
    /// Whether this member declines all further transfers.
    resigned: AtomicBool,
    /// Whether a leader has transferred leadership to this member since the last `take_offer`.
    offered: AtomicBool,
}

impl Leadership {
    pub(super) fn new(replica: Arc<Replica>, roster: Arc<Roster>, leading: watch::Receiver<Option<u64>>) -> Self {
        Self {
            replica,
            roster,
            leader_term: leading,
            leader_name: Mutex::new(None),
            resigned: false.into(),
            offered: false.into(),
        }
    }

    /// Watches the term in which this member leads. The value is `None` while it does not lead.
    #[must_use]
    pub fn watch_term(&self) -> watch::Receiver<Option<u64>> {
        self.leader_term.clone()
    }

    /// Returns the term and the leader: the part of `Consensus::state` that every response carries.
    #[must_use]
    pub fn term_and_leader(&self) -> (u64, Option<MemberId>) {
        let (link, server) = (&self.replica.link, self.replica.link.server_metrics.borrow_watched());
        let counts = |leader: &MemberId| *leader != link.id || !link.has_lost_quorum.load(Ordering::Relaxed);
        (server.vote.leader_id.term, server.current_leader.filter(counts))
    }

    /// The leader's name, if it is another member and a quorum has confirmed it recently.
    #[must_use]
    pub fn name(&self) -> Option<Arc<str>> {
        let server = self.replica.link.server_metrics.borrow_watched();
        let leader = server.current_leader.filter(|_| self.replica.link.leader_contact.is_confirmed())?;
        let membership = *server.membership_config.log_id();
        let mut known = self.leader_name.lock();
        if let Some(known) = &*known
            && (known.id, known.membership) == (leader, membership)
        {
            return Some(Arc::clone(&known.name));
        }
        let name: Arc<str> = server.membership_config.membership().get_node(&leader)?.name.as_str().into();
        *known = Some(NamedLeader { id: leader, membership, name: Arc::clone(&name) });
        Some(name)
    }

    /// Waits until this member has known no leader for an election timeout. Requests that need one may then wait long.
    pub(crate) async fn wait_until_leaderless(&self) {
        let (clock, patience) = (&self.replica.link.leader_contact.clock, self.replica.options.election_max);
        let mut known = clock.monotonic();
        loop {
            let now = clock.monotonic();
            if self.replica.state().leader.is_some() {
                known = now;
            }
            if now.saturating_sub(known) >= patience {
                return;
            }
            tokio::time::sleep(patience / LEADERLESS_POLLS).await;
        }
    }

    /// Like `wait_until_leaderless`, but costs nothing while there is a leader. It may never return once shutdown has
    /// begun, because `monitor_raft_state` ends then.
    pub async fn wait_until_leaderless_for(&self, patience: Duration) {
        let mut since = self.replica.leaderless_since.subscribe();
        loop {
            since.wait_for(Option::is_some).await.ok();
            if Box::pin(tokio::time::timeout(patience, since.changed())).await.is_err() {
                return;
            }
        }
    }

    /// Waits for a leader, but only until this member has been without one for an election timeout.
    pub async fn wait_out_election(&self) {
        let (clock, patience) = (self.replica.clock(), self.replica.options.election_max);
        let until = self.replica.leaderless_since.borrow().unwrap_or_else(|| clock.monotonic()) + patience;
        while self.replica.state().leader.is_none() && clock.monotonic() < until {
            tokio::time::sleep(patience / LEADERLESS_POLLS).await;
        }
    }

    /// Returns the outages so far. It checks for a pause first, because its caller may wake before the monitor does.
    pub fn check_outages(&self) -> Outages {
        let mut outages = self.replica.link.outages.lock();
        outages.record_check(self.replica.clock().monotonic(), false, self.replica.link.leader_contact.timeout);
        *outages
    }

    /// For how long this member was in contact with the leader before the current one. `None` if it has known no other.
    pub fn last_term_length(&self) -> Option<Duration> {
        *self.replica.last_term_length.lock()
    }

    pub(super) fn record_transfer_offer(&self) {
        self.offered.store(true, Ordering::Relaxed);
    }

    /// Whether a leader has transferred leadership to this member since the last call.
    #[must_use]
    pub fn take_offer(&self) -> bool {
        self.offered.swap(false, Ordering::Relaxed)
    }

    /// Whether this member would accept a transfer.
    pub fn can_accept_transfer(&self) -> bool {
        !self.resigned.load(Ordering::SeqCst) && self.replica.ensure_ready().is_ok()
    }

    /// Calls `transfer`, and declines all later transfers to this member.
    pub async fn resign(&self) {
        self.resigned.store(true, Ordering::SeqCst);
        self.transfer().await;
    }

    /// Transfers leadership to the most up-to-date voter, if this member leads and a voter can take over.
    pub async fn transfer(&self) {
        let (link, options) = (&self.replica.link, &self.replica.options);
        for heir in link.transfer_candidates().into_iter().take(CANDIDATES_MAX) {
            let name = self.display_name(heir);
            match link.transfer_leadership_to(heir, options.election_max).await {
                TransferOutcome::SteppedDown => return,
                TransferOutcome::Incomplete => tracing::warn!(heir = name, "leadership transfer timed out"),
                TransferOutcome::Declined => {
                    tracing::info!(heir = name, "cannot transfer leadership: the voter is unreachable or declined")
                }
            }
        }
    }

    /// Transfers leadership to `to`.
    ///
    /// # Errors
    /// A timeout if `to` did not take over. Then this member leads, or one that was elected meanwhile.
    pub(super) async fn transfer_to(&self, to: MemberId, timeout: Duration) -> Result<MemberId, Failure> {
        let (link, options, clock) = (&self.replica.link, &self.replica.options, self.replica.clock());
        let (term, began) = (link.term(), clock.monotonic());
        loop {
            match link.transfer_leadership_to(to, options.election_max).await {
                TransferOutcome::SteppedDown => break,
                TransferOutcome::Incomplete => {
                    tracing::warn!(to = self.display_name(to), "leadership transfer timed out");
                    break;
                }
                TransferOutcome::Declined if clock.monotonic().saturating_sub(began) < options.election_max => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                TransferOutcome::Declined => return Err(Failure::not_proposed(Why::Timeout)),
            }
        }
        match link.wait_for_leader_after(term, timeout.min(options.election_max * NEW_LEADER_WAIT_FACTOR)).await {
            Some(leader) if leader == to => Ok(to),
            _ => Err(Failure::not_proposed(Why::Timeout)),
        }
    }

    pub(super) fn display_name(&self, id: MemberId) -> String {
        self.roster.get(id).map_or_else(|| format!("{id:x}"), |member| member.name)
    }
}

/// Asks a leader whether it has a quorum, whenever its messages alone do not show that (`leader_contact`).
pub(super) async fn confirm_leaders(replica: Arc<Replica>) {
    let (link, options) = (&replica.link, &replica.options);
    loop {
        link.leader_contact.wait_for_unconfirmed_leader().await;
        let Route::To(leader) = link.route_to_leader() else { continue };
        match link.call::<About>(leader, Lane::Control, &Call::About, link.leader_contact.timeout).await {
            Ok(about) if about.leads => link.leader_contact.confirm(),
            _ => tokio::time::sleep(options.heartbeat / 2).await,
        }
    }
}

/// The time in which this member was in contact with the leader of a term.
struct ServedTerm {
    term: u64,
    since: Duration,
    until: Duration,
}

/// Publishes the term in which this member leads, keeps the leadership metrics, and ends the process if Raft ends
/// before shutdown.
pub(super) async fn monitor_raft_state(replica: Arc<Replica>, lead: watch::Sender<Option<u64>>, fatal: Fatal) {
    let (link, metrics) = (&replica.link, &replica.metrics);
    let (server, mut changes) = (&link.server_metrics, link.server_changes.clone());
    let mut known = None;
    let mut served: Option<ServedTerm> = None;
    let mut looks = start_aligned_interval(replica.options.heartbeat);
    loop {
        let (leader, leads, term) = {
            let server = server.borrow_watched();
            (server.current_leader, server.state == ServerState::Leader, server.vote.leader_id().term)
        };
        // The lessor reads this as soon as it learns that this member leads.
        if let Some(ended) = served.take_if(|served| served.term != term) {
            *replica.last_term_length.lock() = Some(ended.until - ended.since);
        }
        let led_term = leads.then_some(term);
        lead.send_if_modified(|leading| std::mem::replace(leading, led_term) != led_term);

        let now = link.leader_contact.clock.monotonic();
        if leads {
            let mut elected = link.elected.lock();
            *elected = elected.filter(|(won, _)| *won == term).or(Some((term, now)));
        }
        let has_leader = link.find_leader(&link.raft.metrics().borrow_watched()).confirmed.is_some();
        link.has_lost_quorum.store(leads && !has_leader, Ordering::Relaxed);
        let is_unable = leads && (!has_leader || replica.ensure_writable().is_err());
        link.outages.lock().record_check(now, is_unable, link.leader_contact.timeout);

        let had_leader = replica.leaderless_since.borrow().is_none();
        if has_leader != had_leader {
            replica.leaderless_since.send_replace(if has_leader { None } else { Some(now) });
        }
        if has_leader {
            served.get_or_insert(ServedTerm { term, since: now, until: now }).until = now;
        }
        metrics.has_leader.set(i64::from(has_leader));
        metrics.is_leader.set(i64::from(leads && has_leader));
        if leader.is_some() && leader != known {
            metrics.leader_changes.inc();
            known = leader;
        }

        // Silence changes nothing in Raft's server metrics, so only the timer reveals a lost quorum.
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { break },
            _ = looks.tick() => {}
        }
    }

    // An entry that waits for a repair ends Raft as soon as the tasks are told to stop.
    if !replica.is_shutting_down() && !replica.tasks.stopping().is_cancelled() {
        let why = link.raft.metrics().borrow_watched().running_state.clone();
        let why = why.map_or_else(|error| error.to_string(), |()| "for no known reason".into());
        fatal(&Fault::Invariant(format!("raft has ended: {why}")));
    }
}
