//! When a follower learns of a commit. Time is paused, so a notice arrives at once, and a heartbeat does not.

use super::network::Cluster;
use super::{LONG, Node};
use crate::Publisher;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_machine::{Changes, levels};
use tenure_model::NamespaceId;
use tenure_model::log::Command;
use tokio::time::{Instant, sleep};

/// Much shorter than a heartbeat interval, and too long for a run of writes.
const MOMENT: Duration = Duration::from_millis(7);

#[derive(Debug)]
struct WatcherOfOneKey;

impl Publisher for WatcherOfOneKey {
    fn notify(&self, _: &Changes) {}

    fn is_watched(&self, _: NamespaceId, key: &[u8]) -> bool {
        key == b"watched"
    }
}

async fn start_at_level(level: u32) -> Cluster {
    let cluster = Cluster::start_with(None, |_| Arc::new(WatcherOfOneKey)).await;
    cluster.nodes[&1].run(Command::RaiseFeatureLevel { level }).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    cluster
}

/// Writes a key ten times, and counts how often `follower` has it a moment later. One heartbeat may come in that time.
async fn count_prompt_commits(writer: &Node, follower: &Node, key: &str) -> usize {
    let mut count = 0;
    for value in (0..10).map(|number| number.to_string()) {
        writer.put(key, &value).await.unwrap();
        sleep(MOMENT).await;
        count += usize::from(follower.get(key) == Some(value));
    }
    count
}

#[tokio::test(start_paused = true)]
async fn follower_gets_a_notice_only_if_something_waits_there() {
    let cluster = start_at_level(levels::DECLINED_NOTICES).await;
    let [leader, second, third] = [1, 2, 3].map(|id| &cluster.nodes[&id]);
    assert!(count_prompt_commits(leader, second, "unwatched").await <= 1);
    assert!(cluster.net.has_declined_notice.load(Ordering::Relaxed));
    assert_eq!(count_prompt_commits(leader, second, "watched").await, 10);
    assert_eq!(count_prompt_commits(second, second, "forwarded").await, 10);
    assert!(count_prompt_commits(second, third, "forwarded by another").await <= 1);

    let waiter = second.consensus.reads().watch_applied();
    assert_eq!(count_prompt_commits(leader, second, "awaited").await, 10);
    drop(waiter);
    second.consensus.reads().catch_up().await;
    assert_eq!(count_prompt_commits(leader, second, "read").await, 10);

    sleep(Duration::from_millis(110)).await;
    assert_eq!(third.get("read").as_deref(), Some("9"), "a heartbeat brings the last commit");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn no_notice_is_declined_while_a_member_may_be_older() {
    let mut cluster = start_at_level(levels::DECLINED_NOTICES - 1).await;
    // This member later gets entries that are committed already.
    cluster.stop_member(3).await;
    assert_eq!(count_prompt_commits(&cluster.nodes[&1], &cluster.nodes[&2], "unwatched").await, 10);
    cluster.start_member(3).await;
    cluster.nodes[&3].consensus.read_barrier(LONG).await.unwrap();
    assert!(!cluster.net.has_declined_notice.load(Ordering::Relaxed));
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn reads_do_not_wait_for_a_heartbeat_after_a_declined_notice() {
    let cluster = start_at_level(levels::DECLINED_NOTICES).await;
    let began = Instant::now();
    cluster.nodes[&1].put("a", "v").await.unwrap();
    sleep(MOMENT).await;
    cluster.nodes[&2].consensus.read_barrier(LONG).await.unwrap();
    assert!(cluster.nodes[&2].get("a").is_some());

    cluster.nodes[&1].put("b", "v").await.unwrap();
    sleep(MOMENT).await;
    cluster.nodes[&3].consensus.reads().catch_up().await;
    assert!(cluster.nodes[&3].get("b").is_some());
    assert!(began.elapsed() < 4 * MOMENT, "{:?}", began.elapsed());
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn follower_without_a_leader_tries_to_catch_up_only_once() {
    let cluster = start_at_level(levels::DECLINED_NOTICES).await;
    cluster.nodes[&1].put("a", "v").await.unwrap();
    sleep(MOMENT).await;
    cluster.net.partitioned.lock().insert(2);
    let began = Instant::now();
    for _ in 0..10 {
        cluster.nodes[&2].consensus.reads().catch_up().await;
    }
    assert!(began.elapsed() <= Duration::from_millis(110), "{:?}", began.elapsed());
    cluster.stop().await;
}
