//! Membership changes. Any member can ask for one, and the leader makes them one at a time.
//!
//! Invariants: new members start as learners; a name stands for one member and an id is never used twice; no change
//! leaves fewer than a majority of the voters reachable, unless it is forced.

use crate::handle::leadership::Leadership;
use crate::handle::replica::{Replica, retry_until_leader};
use crate::handle::roster::{REACHABLE_WINDOW_FACTOR, Roster};
use crate::proposals::batcher::Route;
use crate::protocol::incarnation::Incarnation;
use crate::protocol::message::{About, Call, Change, MemberState};
use crate::protocol::transport::{Lane, Peer};
use crate::protocol::types::{Member, MemberId, Types};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, InitializeError, RaftError};
use openraft::{ChangeMembers, RaftMetrics, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::levels;
use tenure_model::group::autopilot::FormerVoters;
use tenure_model::log::{Command, Proposal};
use tenure_model::{Caller, Failure, Fault, Outcome, Rejection, Why, to_millis};

/// The pause before a change is tried again, if it reached no leader or met an uncommitted one.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// How often a change polls the state of the members that it is waiting for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(5);
const RECONCILE_EVERY: Duration = Duration::from_secs(1);
/// How many entries a learner may lag behind and still be promoted automatically.
pub(crate) const LAG_MAX: u64 = 1_000;

impl MemberState {
    pub fn is_caught_up(&self) -> bool {
        self.matched.is_some() && self.in_reach && self.lag <= LAG_MAX
    }
}

fn require_stable_voters(metrics: &RaftMetrics<Types>) -> Result<BTreeSet<MemberId>, Failure> {
    match metrics.membership_config.membership().get_joint_config().as_slice() {
        [voters] => Ok(voters.clone()),
        _ => Err(Rejection::ChangeInProgress.into()),
    }
}

/// Whether `url` is a wildcard address (such as `0.0.0.0`) with the same port as `known`.
fn is_wildcard_for(url: &str, known: &str) -> bool {
    let address = url.split_once("://").and_then(|(_, address)| address.parse::<SocketAddr>().ok());
    address.is_some_and(|address| address.ip().is_unspecified() && known.ends_with(&format!(":{}", address.port())))
}

fn learner_behind_error(lag_entries: u64, reachable: bool) -> Failure {
    Rejection::LearnerBehind { lag_entries, reachable }.into()
}

fn member_not_found_error(id: MemberId) -> Failure {
    Rejection::MemberNotFound(format!("{id:x}")).into()
}

/// Changes the set of members.
#[derive(Debug)]
pub struct Membership {
    replica: Arc<Replica>,
    roster: Arc<Roster>,
    leadership: Arc<Leadership>,
    /// Held while this member makes a change.
    change_lock: tokio::sync::Mutex<()>,
    /// Held while a member that has just started updates its own URLs or key. An operator cannot know when that
    /// happens, so other changes wait for it instead of being refused.
    update_lock: tokio::sync::Mutex<()>,
}

impl Membership {
    pub(super) fn new(replica: Arc<Replica>, roster: Arc<Roster>, leadership: Arc<Leadership>) -> Self {
        Self { replica, roster, leadership, change_lock: Default::default(), update_lock: Default::default() }
    }

    /// Makes `members`, which include this one, the voters of a new cluster. Only the founder calls it, once, while its
    /// data directory is fresh.
    ///
    /// # Errors
    /// A fault if there is a log already.
    pub async fn bootstrap(&self, members: BTreeMap<MemberId, Member>) -> Result<(), Fault> {
        match self.replica.link.raft.initialize(members).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                Err(Fault::Invariant("this member already has a log, so it cannot create a new cluster".into()))
            }
            Err(error) => Err(Fault::Invariant(format!("bootstrap: {error}"))),
        }
    }

    /// Asks the leader for a change and waits until it is made. Returns the id of the member that it concerned.
    ///
    /// # Errors
    /// The leader's refusal, or an unknown outcome if its answer was lost.
    pub async fn change(&self, change: Change, timeout: Duration) -> Result<MemberId, Failure> {
        let attempt = || async {
            match self.replica.link.route_to_leader() {
                Route::Here { .. } => self.change_as_leader(change.clone(), timeout).await,
                Route::To(leader) => {
                    let call = Call::Change { change: change.clone(), remaining_ms: to_millis(timeout) };
                    // Use the proposal lane, which never delivers a request twice.
                    self.replica.link.call_leader(leader, Lane::Append, &call, timeout).await
                }
                Route::Nowhere => Err(Failure::not_proposed(Why::NoLeader)),
            }
        };
        retry_until_leader(timeout, RETRY_PAUSE, attempt).await
    }

    /// Adds a joining member as a learner. Returns the id that it must use from now on.
    ///
    /// # Errors
    /// Same as `change`.
    pub async fn add_joining(&self, id: MemberId, member: Member, timeout: Duration) -> Result<MemberId, Failure> {
        self.change(Change::TakeIn { id, member }, timeout).await
    }

    /// On the leader, adds a learner or replaces a member's entry. Names need not be unique, because a member's lost
    /// replica and its successor are in a group together for a while.
    pub(crate) async fn set_node(&self, id: MemberId, member: Member) -> Result<(), Failure> {
        let _one_at_a_time = self.change_lock.try_lock().map_err(|_| Rejection::ChangeInProgress)?;
        self.submit_change(ChangeMembers::SetNodes([(id, member)].into())).await
    }

    /// On the leader, changes the voters from `old` to `new`, which must include this member. Those that lose their
    /// vote stay as learners.
    pub async fn set_voters(&self, old: BTreeSet<MemberId>, new: BTreeSet<MemberId>) -> Result<(), Failure> {
        let _one_at_a_time = self.change_lock.try_lock().map_err(|_| Rejection::ChangeInProgress)?;
        // `new` was planned from `old`, so it would undo any change that was made since.
        if require_stable_voters(&self.replica.link.raft.metrics().borrow_watched())? != old {
            return Err(Rejection::ChangeInProgress.into());
        }
        self.require_reachable_quorum(&new, false).await?;

        // With this flag, a member would get its vote back at once.
        let mut flagged = self.roster.list();
        flagged.retain(|id, member| old.contains(id) && !new.contains(id) && member.incarnation.has_auto_promote());
        if !flagged.is_empty() {
            flagged.values_mut().for_each(|member| member.incarnation = member.incarnation.without_auto_promote());
            self.submit_change(ChangeMembers::SetNodes(flagged)).await?;
        }
        self.change_voters(new, FormerVoters::BecomeLearners).await
    }

    pub(crate) async fn change_as_leader(&self, change: Change, timeout: Duration) -> Result<MemberId, Failure> {
        if !self.replica.link.is_leader() {
            return Err(Failure::not_proposed(Why::NoLeader));
        }

        // Wait without the lock, because the learner may still have to join, which is a change too.
        match change {
            Change::Promote { id, max_lag, wait_ms } => {
                self.wait_until_caught_up(id, max_lag, Duration::from_millis(wait_ms), false).await?;
            }
            Change::Replace { new, max_lag, wait_ms, .. } => {
                // The replacement may not have been started yet. Unless it counts as a newcomer, its silence would end
                // the wait early.
                self.wait_until_caught_up(new, max_lag, Duration::from_millis(wait_ms), true).await?;
            }
            _ => {}
        }

        // If an earlier change takes longer than this, there is still time for the refusal to reach the caller.
        let refuse_at = self.replica.clock().monotonic() + timeout / 2;
        let update_guard = tokio::time::timeout(timeout / 2, self.update_lock.lock()).await;
        let Ok(_one_at_a_time) = self.change_lock.try_lock() else {
            return Err(Rejection::ChangeInProgress.into());
        };
        let is_update_after_start = match change {
            Change::TakeIn { id, .. } => self.roster.get(id).is_some(),
            _ => matches!(change, Change::Rekey { .. }),
        };
        if !is_update_after_start {
            drop(update_guard);
        }
        // The learner was found alive just now, which would no longer be certain after a wait.
        if matches!(change, Change::Promote { .. } | Change::Replace { .. }) {
            return self.make_change(change, timeout).await;
        }
        loop {
            // A change whose caller has gone holds no lock, but openraft refuses others until it is committed. A joint
            // configuration is not waited for, because finishing it needs the lock.
            match self.make_change(change.clone(), timeout).await {
                Err(Failure::Rejected(Rejection::ChangeInProgress))
                    if self.joint_target_voters().is_none() && self.replica.clock().monotonic() < refuse_at => {}
                settled => return settled,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// The caller must hold `change_lock`.
    async fn make_change(&self, change: Change, timeout: Duration) -> Result<MemberId, Failure> {
        match change {
            Change::Add { id, member } => self.add_learner(id, member).await,
            Change::TakeIn { id, member } => self.admit_joining_member(id, member).await,
            Change::Update { id, name, peer_url, client_url } => self.update(id, name, peer_url, client_url).await,
            Change::Promote { id, .. } => {
                self.submit_change(ChangeMembers::AddVoterIds([id].into())).await?;
                Ok(id)
            }
            Change::Remove { id, force } => self.remove(id, force).await,
            Change::Replace { old, new, .. } => self.replace_voter(old, new).await,
            Change::Lead { to } => self.move_leadership(to, timeout).await,
            Change::Rekey { id, from, to } => self.change_incarnation(id, from, to).await,
        }
    }

    async fn change_incarnation(&self, id: MemberId, from: Incarnation, to: Incarnation) -> Result<MemberId, Failure> {
        let member = self.roster.get(id).ok_or_else(|| member_not_found_error(id))?;
        if member.incarnation != from {
            return Err(Rejection::MemberExists(member.name).into());
        }
        self.submit_change(ChangeMembers::SetNodes([(id, Member { incarnation: to, ..member })].into())).await?;
        Ok(id)
    }

    async fn add_learner(&self, id: MemberId, member: Member) -> Result<MemberId, Failure> {
        let known = self.roster.list();
        if known.contains_key(&id) || known.values().any(|other| other.name == member.name) {
            return Err(Rejection::MemberExists(member.name).into());
        }
        self.submit_change(ChangeMembers::AddNodes([(id, member)].into())).await?;
        Ok(id)
    }

    async fn admit_joining_member(&self, id: MemberId, member: Member) -> Result<MemberId, Failure> {
        let known = self.roster.list();
        let find = |is_it: &dyn Fn(MemberId, &Member) -> bool| known.iter().find(|(id, other)| is_it(**id, other));
        // Look for the same member, then for one that is expected under this name or, as in etcd, at this address.
        let found = find(&|known_id, other| known_id == id || other.incarnation.is_same_directory(member.incarnation))
            .or_else(|| find(&|_, other| other.incarnation.is_awaiting_join() && other.name == member.name))
            .or_else(|| find(&|_, other| other.incarnation.is_awaiting_join() && other.peer_url == member.peer_url));
        let Some((&id, other)) = found else { return self.add_learner(id, member).await };

        // Another data directory lacks the member's log and vote, so it must not take over the member's id.
        let is_same = other.incarnation.is_same_directory(member.incarnation) || other.incarnation.is_awaiting_join();
        let is_name_taken = || known.iter().any(|(other_id, other)| *other_id != id && other.name == member.name);
        if !is_same || is_name_taken() {
            return Err(Rejection::MemberExists(member.name).into());
        }

        // The flag was set when the member was added as a voter. If the join dropped it, it would stay a learner.
        let mut member = match other.incarnation.has_auto_promote() {
            true => Member { incarnation: member.incarnation.with_auto_promote(), ..member },
            false => member,
        };
        // Without `advertise-peer`, a new member only knows its listen address. Keep the URL it was added with.
        if is_wildcard_for(&member.peer_url, &other.peer_url) {
            member.peer_url.clone_from(&other.peer_url);
        }
        if *other != member {
            self.submit_change(ChangeMembers::SetNodes([(id, member)].into())).await?;
        }
        Ok(id)
    }

    async fn update(
        &self,
        id: MemberId,
        name: Option<String>,
        peer_url: Option<String>,
        client_url: Option<String>,
    ) -> Result<MemberId, Failure> {
        let known = self.roster.list();
        let old = known.get(&id).ok_or_else(|| member_not_found_error(id))?.clone();
        let member = Member {
            name: name.unwrap_or(old.name),
            peer_url: peer_url.unwrap_or(old.peer_url),
            client_url: client_url.unwrap_or(old.client_url),
            incarnation: old.incarnation,
        };
        if known.iter().any(|(other, known)| *other != id && known.name == member.name) {
            return Err(Rejection::MemberExists(member.name).into());
        }
        self.submit_change(ChangeMembers::SetNodes([(id, member)].into())).await?;
        Ok(id)
    }

    async fn remove(&self, id: MemberId, force: bool) -> Result<MemberId, Failure> {
        let (voters, is_member) = {
            let metrics = self.replica.link.raft.metrics();
            let metrics = metrics.borrow_watched();
            (require_stable_voters(&metrics)?, metrics.membership_config.membership().get_node(&id).is_some())
        };
        if !is_member {
            return Err(member_not_found_error(id));
        }

        // A learner is part of no quorum, so removing it cannot cost the cluster its majority.
        if !voters.contains(&id) {
            self.submit_change(ChangeMembers::RemoveNodes([id].into())).await?;
            return Ok(id);
        }

        let rest: BTreeSet<MemberId> = voters.iter().copied().filter(|voter| *voter != id).collect();
        self.require_reachable_quorum(&rest, force).await?;
        if id == self.replica.link.id {
            // A leader cannot complete its own removal, so the next leader makes the change.
            self.leadership.transfer().await;
            return Err(Failure::not_proposed(Why::NoLeader));
        }
        // One voter less takes a single entry, so no later leader has to finish this.
        self.submit_change(ChangeMembers::RemoveVoters([id].into())).await?;
        Ok(id)
    }

    async fn replace_voter(&self, old: MemberId, new: MemberId) -> Result<MemberId, Failure> {
        let voters = require_stable_voters(&self.replica.link.raft.metrics().borrow_watched())?;
        if !voters.contains(&old) {
            return Err(Rejection::NotAVoter(format!("{old:x}")).into());
        }
        let rest: BTreeSet<MemberId> = voters.iter().copied().filter(|voter| *voter != old).chain([new]).collect();
        self.require_reachable_quorum(&rest, false).await?;
        // A leader cannot complete its own removal. `NoLeader` makes `change` try again with the next leader.
        if old == self.replica.link.id {
            self.leadership.transfer().await;
            return Err(Failure::not_proposed(Why::NoLeader));
        }
        self.change_voters(rest, FormerVoters::Leave).await?;
        Ok(new)
    }

    async fn move_leadership(&self, to: Option<MemberId>, timeout: Duration) -> Result<MemberId, Failure> {
        let voters = require_stable_voters(&self.replica.link.raft.metrics().borrow_watched())?;
        let to = match to {
            Some(to) => to,
            None => {
                let heir = self.replica.link.transfer_candidates().first().copied();
                heir.ok_or(Rejection::NotAVoter("another member".to_owned()))?
            }
        };
        if !voters.contains(&to) {
            return Err(Rejection::NotAVoter(format!("{to:x}")).into());
        }
        if to == self.replica.link.id {
            return Ok(to);
        }
        self.leadership.transfer_to(to, timeout).await
    }

    /// Waits until a learner is at most `max_lag` entries behind, and gives up if it falls silent. A `newcomer` may
    /// not have been started yet.
    async fn wait_until_caught_up(
        &self,
        id: MemberId,
        max_lag: u64,
        wait: Duration,
        newcomer: bool,
    ) -> Result<(), Failure> {
        let patience = self.replica.options.election_max * REACHABLE_WINDOW_FACTOR;
        let (clock, mut lag) = (self.replica.clock(), u64::MAX);
        let began = clock.monotonic();
        let waiting = async {
            loop {
                let states = self.roster.local_states().ok_or(Failure::not_proposed(Why::NoLeader))?;
                let state = states.iter().find(|state| state.id == id).ok_or_else(|| member_not_found_error(id))?;
                lag = state.lag;
                if state.voter {
                    return Ok(None);
                }
                if state.matched.is_some() && state.in_reach && lag <= max_lag {
                    return Ok(Some(Peer { id, member: state.member.clone() }));
                }

                // A newly elected leader has not heard from any member yet.
                let unheard = || clock.monotonic().saturating_sub(began);
                let silence = state.last_contact_ms.map_or_else(unheard, Duration::from_millis);
                let expected =
                    newcomer && (state.member.incarnation.is_awaiting_join() || state.last_contact_ms.is_none());
                if silence > patience && !expected {
                    return Err(learner_behind_error(lag, false));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };

        let waited = tokio::time::timeout(wait, waiting).await;
        let Some(learner) = waited.unwrap_or_else(|_| Err(learner_behind_error(lag, true)))? else { return Ok(()) };
        // Promoting a learner that has just stopped could cost the cluster its majority.
        let asked: Result<About, _> = self.replica.link.call(learner, Lane::Control, &Call::About, patience).await;
        asked.map(drop).map_err(|_| learner_behind_error(lag, false))
    }

    /// Refuses unless a majority of `voters` is reachable. A leader that was just elected has heard from nobody yet, so
    /// it first waits for as long as a member may be silent.
    async fn require_reachable_quorum(&self, voters: &BTreeSet<MemberId>, force: bool) -> Result<(), Failure> {
        let needed = voters.len() / 2 + 1;
        let (clock, patience) = (self.replica.clock(), self.replica.options.election_max * REACHABLE_WINDOW_FACTOR);
        let began = clock.monotonic();
        loop {
            let states = self.roster.local_states().ok_or(Failure::not_proposed(Why::NoLeader))?;
            let in_reach = states.iter().filter(|state| voters.contains(&state.id) && state.in_reach).count();
            // Not even `force` may remove the last voter, because nothing could ever be committed again.
            if !voters.is_empty() && (in_reach >= needed || force) {
                return Ok(());
            }
            if voters.is_empty() || clock.monotonic().saturating_sub(began) > patience {
                let (voters, in_reach) = (voters.len() as u64, in_reach as u64);
                return Err(Rejection::WouldLoseQuorum { voters, in_reach }.into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Makes a change that may be joint. Its entry has no room for `former_voters`, so an entry before it tells a later leader.
    pub(crate) async fn change_voters(
        &self,
        voters: BTreeSet<MemberId>,
        former_voters: FormerVoters,
    ) -> Result<(), Failure> {
        let (link, level) = (&self.replica.link, self.replica.link.applier.feature_level());
        let term = link.term();

        let announcement = link.applier.default_reader().view().group_table().announce_voter_change(former_voters);
        if let Some(command) = announcement.filter(|_| level >= levels::AUTOPILOT_RECORDS) {
            let proposal = Proposal::new(Caller::System, Command::Group(command));
            // An announcement alone changes nothing, so the caller may try again whatever has happened to it.
            let announced = self.replica.batcher.propose(&proposal, ANNOUNCE_TIMEOUT).await;
            // In another term, another leader may have announced the opposite since. Whoever finishes this change would
            // follow that, and could remove members that should stay as learners.
            if !announced.is_ok_and(|outcome| outcome.result.is_ok()) || link.term() != term {
                return Err(Failure::not_proposed(Why::NoLeader));
            }
        }

        self.submit_change_with(ChangeMembers::ReplaceAllVoters(voters), former_voters).await
    }

    async fn submit_change(&self, change: ChangeMembers<MemberId, Member>) -> Result<(), Failure> {
        self.submit_change_with(change, FormerVoters::Leave).await
    }

    async fn submit_change_with(
        &self,
        change: ChangeMembers<MemberId, Member>,
        former_voters: FormerVoters,
    ) -> Result<(), Failure> {
        let membership = || *self.replica.link.server_metrics.borrow_watched().membership_config.log_id();
        let before = membership();
        let submitted =
            self.replica.link.raft.change_membership(change, former_voters == FormerVoters::BecomeLearners).await;
        match submitted {
            Ok(_) => Ok(()),
            Err(RaftError::Fatal(_)) => Err(Failure::Unavailable { why: Why::ShuttingDown, outcome: Outcome::Unknown }),
            // Voters change in two steps, and the error does not say which one failed. The next leader may still finish
            // the change.
            Err(RaftError::APIError(
                ClientWriteError::ForwardToLeader(_) | ClientWriteError::PreconditionFailed(_),
            )) if membership() != before => Err(Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::Unknown }),
            Err(RaftError::APIError(error)) => Err(map_write_error(error)),
        }
    }

    /// On the leader, finishes changes that an earlier leader left half done, and promotes learners that were added as
    /// voters once they have caught up.
    pub(super) async fn run_reconcile_loop(self: Arc<Self>) {
        let mut unfinished = None;
        loop {
            tokio::time::sleep(RECONCILE_EVERY).await;
            let found = self.joint_target_voters();
            // Act only when it is seen twice in a row, so that a change in progress on this member is left alone.
            if let Some(voters) = found.clone().filter(|_| found == unfinished) {
                self.finish_joint_change(voters).await;
            }
            unfinished = found;
            self.promote_learners().await;
        }
    }

    /// The future voters, if this member leads and the configuration is joint.
    fn joint_target_voters(&self) -> Option<BTreeSet<MemberId>> {
        let server = self.replica.link.server_metrics.borrow_watched();
        let membership = server.membership_config.membership();
        let is_joint = server.state == ServerState::Leader && membership.get_joint_config().len() > 1;
        is_joint.then(|| membership.get_joint_config().last().cloned().unwrap_or_default())
    }

    async fn finish_joint_change(&self, voters: BTreeSet<MemberId>) {
        let Ok(_one_at_a_time) = self.change_lock.try_lock() else { return };
        let link = &self.replica.link;
        // Wait until the announcement that precedes the change is applied. With an older `former_voters`, this could
        // remove members that should stay as learners.
        if !link.applier.progress().covers(self.roster.latest_index()) {
            return;
        }
        tracing::info!("finishing a membership change that an earlier leader began");
        let former_voters = link.applier.default_reader().view().group_table().former_voters();
        if let Err(failure) = self.submit_change_with(ChangeMembers::ReplaceAllVoters(voters), former_voters).await {
            tracing::warn!(%failure, "failed to finish the membership change, retrying");
        }
    }

    async fn promote_learners(&self) {
        let states = self.roster.local_states().unwrap_or_default();
        let is_due = |state: &&MemberState| {
            let incarnation = state.member.incarnation;
            !state.voter && incarnation.has_auto_promote() && !incarnation.is_awaiting_join() && state.is_caught_up()
        };
        for state in states.iter().filter(is_due) {
            let change = Change::Promote { id: state.id, max_lag: LAG_MAX, wait_ms: 0 };
            match self.change_as_leader(change, RECONCILE_EVERY).await {
                Ok(_) => tracing::info!(member = %state.member.name, "promoted a caught-up learner to voter"),
                Err(failure) => {
                    tracing::debug!(member = %state.member.name, %failure, "the learner cannot be promoted yet")
                }
            }
        }
    }
}

fn map_write_error(error: ClientWriteError<Types>) -> Failure {
    match error {
        ClientWriteError::ForwardToLeader(_) => Failure::not_proposed(Why::NoLeader),
        ClientWriteError::ChangeMembershipError(error) => match error {
            ChangeMembershipError::InProgress(_) => Rejection::ChangeInProgress.into(),
            ChangeMembershipError::UncommittedLeaderLog(_) => Failure::not_proposed(Why::NoLeader),
            ChangeMembershipError::LearnerNotFound(missing) => member_not_found_error(missing.node_id),
            other => Fault::Invariant(format!("membership change: {other}")).into(),
        },
        // The entry was appended here, so another member may have it and commit it as the next leader.
        ClientWriteError::LogEntryDiscarded(_) => {
            Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::Unknown }
        }
        other => Fault::Invariant(format!("membership change: {other}")).into(),
    }
}
