//! Replaces a leader that reaches its followers, but that they cannot reach, as behind a firewall that drops incoming
//! connections. It would keep its quorum, while every request through another member fails.
//!
//! Invariant: the leader hands over only if a majority of the voters cannot reach it. One member that reaches nobody
//! would otherwise depose every leader.

use crate::env::start_aligned_interval;
use crate::machine::FEATURE_LEVEL_0_5;
use crate::raft::handle::leadership::Leadership;
use crate::raft::handle::replica::Replica;
use crate::raft::handle::roster::Roster;
use crate::raft::proposals::batcher::Route;
use crate::raft::protocol::message::Call;
use crate::raft::protocol::transport::Lane;
use std::sync::Arc;
use std::time::Duration;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// One call may fail on a connection that was about to be replaced.
const PROBES: usize = 2;
/// The pause after an attempt that left this member in the lead. The others may not reach each other either, and each
/// attempt interrupts the writes that come in here.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

pub(super) async fn run(replica: Arc<Replica>, roster: Arc<Roster>, leadership: Arc<Leadership>) {
    let (link, mut looks) = (&replica.link, start_aligned_interval(LOOK_INTERVAL));
    loop {
        looks.tick().await;
        let unreached_term = find_unreached_term(&replica).await;
        *link.one_way.unreached_term.lock() = unreached_term;
        let reported_by = std::mem::take(&mut *link.one_way.reported_by.lock());
        let is_majority = || {
            let voters = roster.voters();
            voters.intersection(&reported_by).count() > voters.len() / 2
        };
        if !reported_by.is_empty() && link.is_leader() && is_majority() {
            tracing::warn!("most voters cannot reach this member's peer port, so it hands over the leadership");
            leadership.transfer().await;
            if link.is_leader() {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Returns the term, if this member hears from a leader that it cannot reach.
async fn find_unreached_term(replica: &Replica) -> Option<u64> {
    let (link, term) = (&replica.link, replica.link.term());
    for _ in 0..PROBES {
        let Route::To(leader) = link.route_to_leader() else { return None };
        let probe = link.call::<u64>(leader, Lane::Control, &Call::WallClock, replica.options.election_max);
        if link.applier.feature_level() < FEATURE_LEVEL_0_5 || probe.await.is_ok() {
            return None;
        }
    }
    // A leader that was paused has not been heard either.
    link.leader_contact.elapsed().is_some_and(|silence| silence < replica.options.election_max).then_some(term)
}
