//! Hands over the leadership if this member's disk is much slower than those of its followers.
//!
//! A leader answers a write only after its own flush, so such a disk holds up all writes long before it counts as
//! stalled (`link::stall`). Invariant: disks that are equally slow cause no transfer. It must not know who takes over.

use super::Leadership;
use crate::handle::replica::Replica;
use crate::log::flushed::Unflushed;
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::start_aligned_interval;
use tenure_model::to_millis;
use tokio::time::{sleep, timeout};

/// How many times as long as the followers this disk may take. An equal one can take twice as long, if the entry has to
/// wait for an earlier flush.
const SLOWNESS_FACTOR: u32 = 3;
/// While an entry is unflushed here, its commit is polled this many times in each heartbeat interval.
const POLLS_PER_HEARTBEAT: u32 = 10;
/// The followers' longest time for an entry is remembered, and shrinks by this fraction at each heartbeat.
const FORGETTING_DIVISOR: u32 = 64;

pub(in crate::handle) async fn run(replica: Arc<Replica>, leadership: Arc<Leadership>) {
    let (link, options) = (&replica.link, &replica.options);
    let (flushes, mut leading) = (link.log.flush_tracker(), leadership.watch_term());
    let mut ticks = start_aligned_interval(options.heartbeat);
    let mut followers_take = Duration::ZERO;
    while leading.wait_for(Option::is_some).await.is_ok() {
        ticks.tick().await;
        followers_take -= followers_take / FORGETTING_DIVISOR;
        let Some(entry) = flushes.find_oldest_unflushed().filter(|_| !link.is_leader_and_sole_voter()) else {
            continue;
        };
        let Some(shortest) = link.suspicion.lock().find_early_limit(replica.clock().monotonic()) else { continue };
        tokio::select! {
            biased;
            () = flushes.wait_for_index(entry.index) => continue,
            _ = leading.changed() => continue,
            () = wait_until_outrun(&replica, entry, shortest, &mut followers_take) => {}
        }
        tracing::warn!(
            waited_ms = to_millis(entry.submitted_at.elapsed()),
            followers_ms = to_millis(followers_take),
            "the log's disk is slower than those of the followers: handing over leadership"
        );
        // A disk that is back before it counts as stalled is only slow or unsteady, and must not cause more transfers.
        let until_stalled = (options.election_max * 2).saturating_sub(entry.submitted_at.elapsed());
        let flush = timeout(until_stalled, flushes.wait_for_index(entry.index));
        if tokio::join!(leadership.transfer(), flush).1.is_ok() {
            link.record_false_suspicion("the log's disk was slow, not hung");
        }
        // The watchdog repeats a transfer that has failed.
        flushes.wait_for_index(entry.index).await;
    }
}

/// Returns once the entry has waited much longer than the followers take. Their time for it counts towards that, also if
/// this is cancelled. One entry alone could have been lucky.
async fn wait_until_outrun(replica: &Replica, entry: Unflushed, shortest: Duration, followers_take: &mut Duration) {
    let pause = replica.options.heartbeat / POLLS_PER_HEARTBEAT;
    // Without this disk, only a quorum of followers can have committed the entry.
    let is_committed =
        || replica.link.raft.metrics().borrow_watched().local_committed.is_some_and(|at| at.index >= entry.index);
    // If they have it already, it has waited behind an earlier flush here, or since the last check.
    *followers_take = entry.submitted_at.elapsed().min(replica.options.heartbeat).max(*followers_take);
    while !is_committed() {
        sleep(pause).await;
        *followers_take = entry.submitted_at.elapsed().max(*followers_take);
    }
    let limit = (*followers_take * SLOWNESS_FACTOR).max(shortest);
    // With such followers, an election takes as long again, and would collide with the watchdog's transfer.
    if replica.options.disk.as_ref().is_some_and(|disk| limit * 2 >= disk.threshold()) {
        return std::future::pending().await;
    }
    sleep(limit.saturating_sub(entry.submitted_at.elapsed())).await;
    // If this process was paused, the flush may have ended unnoticed.
    sleep(pause).await;
}
