//! Gets a member past a log entry that needs a value which the repair does not bring back.
//!
//! If another member has applied the entry, this one takes its snapshot. If the value is lost and every voter is stuck
//! on it, they all amend the proposal in the same way. It is voided if nobody can have applied it. Otherwise it may have
//! been acknowledged, so it keeps its writes and only its reply is given up.
//!
//! Invariant: an acknowledged write is never voided. This module must not know what a command means.

use crate::handle::integrity::{Integrity, RebuildError};
use crate::handle::repair::Repairs;
use crate::handle::replica::Replica;
use crate::protocol::message::{Call, ProposalFate};
use crate::protocol::transport::{Lane, Peer};
use crate::protocol::types::MemberId;
use crate::state::blockage::{Amendment, ProposalId, Stuck};
use crate::state::health::Health;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_model::Fault;

/// The time that apply gets to try again after a round of repair.
const RETRY_TIME: Duration = Duration::from_millis(50);
/// The pause after a round in which nothing could be done. It doubles up to the maximum.
const IDLE_PAUSE: Duration = Duration::from_millis(250);
const IDLE_PAUSE_MAX: Duration = Duration::from_secs(4);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, PartialEq, Eq)]
enum Way {
    Wait,
    RebuildFrom(Vec<MemberId>),
    Void,
    DropReads,
}

/// Answers `Call::FindFate`.
pub(super) fn find_fate(replica: &Replica, proposal: ProposalId) -> ProposalFate {
    let (applier, (index, _)) = (&replica.link.applier, proposal);
    if let Some(Amendment::Void(_)) = applier.blockage.find_amendment(proposal) {
        return ProposalFate::Voided;
    }
    match applier.blockage.find_stuck() {
        // While the value may still be repaired, this member may yet apply the proposal unchanged. It must not report
        // `Stuck` then, because that lets the others amend it.
        Some(stuck) if stuck.proposal == proposal && stuck.fault.is_value_lost() => {
            ProposalFate::Stuck { may_have_applied: replica.link.log.had_entry_at_startup(index) }
        }
        // A long command counts as applied from its start.
        None if applier.progress().covers(index) && !applier.has_long_command() => ProposalFate::Applied,
        _ => ProposalFate::Pending,
    }
}

/// `fates` has the answers of this member and of the others.
fn choose_way(own: MemberId, voters: &BTreeSet<MemberId>, fates: &BTreeMap<MemberId, ProposalFate>) -> Way {
    // A member that has voided the proposal never takes that back, so all must follow or their states would differ.
    if fates.values().any(|fate| *fate == ProposalFate::Voided) {
        return Way::Void;
    }

    // Once any member has applied it, even a learner, its client may have the reply, so it must not be amended.
    let ahead: Vec<_> = fates.iter().filter(|(_, fate)| **fate == ProposalFate::Applied).map(|(id, _)| *id).collect();
    if !ahead.is_empty() {
        return Way::RebuildFrom(ahead);
    }

    // Amending needs every voter, not just a majority: one that is silent or pending may have the value, or may have
    // applied the proposal already.
    let ask = |voter| {
        if let Some(ProposalFate::Stuck { may_have_applied }) = fates.get(voter) {
            Some(*may_have_applied)
        } else {
            None
        }
    };
    // A learner never decides. The voters do not wait for its answer, so they could miss that it has voided the
    // proposal, and keep the writes.
    match voters.iter().map(ask).collect::<Option<Vec<bool>>>().filter(|_| voters.contains(&own)) {
        // It may have been acknowledged before a restart, so its writes must be kept.
        Some(may_have_applied) if may_have_applied.contains(&true) => Way::DropReads,
        Some(_) => Way::Void,
        None => Way::Wait,
    }
}

pub(super) async fn run(repairs: Arc<Repairs>, integrity: Arc<Integrity>) {
    let health = &repairs.replica.health;
    loop {
        health.wait_until(Health::is_blocked).await;
        repairs.request_round();
        tokio::select! {
            biased;
            () = health.wait_until(|health| !health.is_blocked()) => tracing::info!("this member applies writes again"),
            never = keep_trying(&repairs, &integrity) => match never {},
        }
    }
}

async fn keep_trying(repairs: &Repairs, integrity: &Integrity) -> Infallible {
    let mut backoff = Backoff::new(IDLE_PAUSE, IDLE_PAUSE_MAX);
    loop {
        // Another voter can serve the clients meanwhile.
        repairs.leadership.transfer().await;
        let has_changed = repairs.wait_for_round().await;
        tokio::time::sleep(RETRY_TIME).await;
        if has_changed {
            continue;
        }
        if let Err(why) = take_next_step(repairs, integrity).await {
            tracing::warn!("failed to get past a write that needs a damaged value, retrying: {why}");
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
}

async fn take_next_step(repairs: &Repairs, integrity: &Integrity) -> Result<(), RebuildError> {
    let Repairs { replica, roster, .. } = repairs;
    let (link, blockage) = (&replica.link, &replica.link.applier.blockage);
    if let Some(through) = blockage.skips_through() {
        // The snapshot for which the state was given up has not been installed.
        return integrity.request_snapshot_from(roster.list().into_keys().collect(), through).await;
    }

    let Some(Stuck { proposal, fault, was_amended, .. }) = blockage.find_stuck() else { return Ok(()) };
    let answers = join_all(roster.other_members().map(|peer| ask_for_fate(replica, peer, proposal))).await;
    let fates = answers.into_iter().flatten().chain([(link.id, find_fate(replica, proposal))]).collect();
    let (index, position) = proposal;

    match choose_way(link.id, &roster.voters(), &fates) {
        Way::RebuildFrom(ahead) => {
            let applied = link.applier.progress().applied.map_or(0, |at| at.index);
            return integrity.request_snapshot_from(ahead, applied.max(index)).await;
        }
        Way::Void => {
            // Store the marker first, or a restart could apply a write whose client was told that it had failed.
            let store = replica.snapshots.store().clone();
            replica.snapshots.run_blocking(move || store.set_voided(index, position, true)).await?;
            tracing::warn!(entry = index, %fault, "refused a write that needs a lost value");
            blockage.add_amendment(proposal, Amendment::Void(fault));
        }
        Way::DropReads if blockage.find_amendment(proposal).is_none() => {
            tracing::warn!(
                entry = index,
                %fault,
                "applying a write without the lost value that its reply needs. If that reply was too large, the write \
                 had been refused or repeated, so check its keys"
            );
            blockage.add_amendment(proposal, Amendment::DropReads);
        }
        // It has failed even without the reads for its reply, so its writes depend on the lost value.
        Way::DropReads if was_amended => {
            let error = RebuildError::LostWrite { index, fault };
            // With other members, a learner may yet come back that has applied it.
            if roster.list().len() > 1 {
                return Err(error);
            }
            drop(link.applier.report_fatal(Fault::corrupt("this member's data", error.to_string())));
        }
        Way::DropReads | Way::Wait => {}
    }
    Ok(())
}

async fn ask_for_fate(replica: &Replica, peer: Peer, proposal: ProposalId) -> Option<(MemberId, ProposalFate)> {
    let (link, id, (index, position)) = (&replica.link, peer.id, proposal);
    Some((id, link.call(peer, Lane::Control, &Call::FindFate { index, position }, CALL_TIMEOUT).await.ok()?))
}

#[cfg(test)]
mod tests {
    use super::ProposalFate::{Applied, Pending, Voided};
    use super::*;

    const FRESH: ProposalFate = ProposalFate::Stuck { may_have_applied: false };
    const REPLAYED: ProposalFate = ProposalFate::Stuck { may_have_applied: true };

    /// Members 1 to 3 vote, and 4 is a learner.
    fn choose(own: MemberId, fates: &[ProposalFate]) -> Way {
        choose_way(own, &[1, 2, 3].into(), &(1..).zip(fates.iter().copied()).collect())
    }

    #[test]
    fn proposal_is_voided_only_if_no_voter_can_have_applied_it() {
        assert_eq!(choose(1, &[FRESH, FRESH, FRESH]), Way::Void);
        assert_eq!(choose(1, &[FRESH, FRESH]), Way::Wait, "a voter has not answered");
        assert_eq!(choose(1, &[FRESH, FRESH, Pending]), Way::Wait);
        assert_eq!(choose(1, &[FRESH, FRESH, REPLAYED]), Way::DropReads);
        assert_eq!(choose(1, &[FRESH, FRESH, FRESH, Applied]), Way::RebuildFrom(vec![4]));
    }

    #[test]
    fn others_follow_the_first_voter_that_has_voided() {
        assert_eq!(choose(4, &[FRESH, FRESH, FRESH, REPLAYED]), Way::Wait, "a learner does not decide");
        assert_eq!(choose(4, &[FRESH, Voided, FRESH, REPLAYED]), Way::Void);
        assert_eq!(choose(1, &[REPLAYED, Voided]), Way::Void);
    }
}
