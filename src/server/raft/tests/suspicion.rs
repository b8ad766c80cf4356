//! How soon a leader that is silent or has a slow disk is replaced. Time is paused, so the times are exact.

use super::network::Cluster;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const GOAL: Duration = Duration::from_millis(450);
/// Long enough for the followers to learn their link.
const CALM: Duration = Duration::from_secs(3);

async fn start_calm() -> Cluster {
    let cluster = Cluster::start(None).await;
    cluster.nodes[&1].put("before", "v").await.unwrap();
    sleep(CALM).await;
    cluster
}

fn find_leader(cluster: &Cluster) -> (u64, u64) {
    let states = cluster.nodes.values().map(|node| node.consensus.state());
    states.filter(|state| state.is_leader).map(|state| (state.term, state.id)).max().unwrap()
}

#[tokio::test(start_paused = true)]
async fn silent_leader_on_a_steady_link_is_replaced_early() {
    let cluster = start_calm().await;
    cluster.net.partitioned.lock().insert(1);
    sleep(GOAL).await;
    assert_ne!(find_leader(&cluster).1, 1);
    cluster.net.partitioned.lock().clear();
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_is_only_held_up_is_deposed_once() {
    let cluster = start_calm().await;
    let (first_term, _) = find_leader(&cluster);
    // The second pause comes when the gap of the first would be forgotten.
    for rest in [Duration::from_secs(10 * 60 + 1), CALM] {
        let (_, leader) = find_leader(&cluster);
        cluster.net.partitioned.lock().insert(leader);
        sleep(Duration::from_millis(370)).await;
        cluster.net.partitioned.lock().clear();
        sleep(rest).await;
    }
    assert_eq!(find_leader(&cluster).0, first_term + 1);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leader_with_the_only_slow_disk_hands_over_and_still_answers_its_writes() {
    let cluster = start_calm().await;
    cluster.nodes[&1].disk_driver.set_hung(true);
    let began = Instant::now();
    let waiting = futures_util::future::join_all(["a", "b"].map(|key| cluster.nodes[&2].put(key, "v")));
    let meanwhile = async {
        cluster.wait_for_leader_among(&[2, 3]).await;
        cluster.nodes[&2].put("meanwhile", "v").await.unwrap();
        assert!(began.elapsed() < GOAL, "{:?}", began.elapsed());
        sleep(Duration::from_millis(700)).await;
        cluster.nodes[&1].disk_driver.set_hung(false);
    };
    assert!(tokio::join!(waiting, meanwhile).0.iter().all(Result::is_ok));
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn disks_that_hang_together_cause_no_transfer() {
    let cluster = start_calm().await;
    let before = find_leader(&cluster);
    cluster.nodes.values().for_each(|node| node.disk_driver.set_hung(true));
    let recover = async {
        // The leader's disk is the last.
        for id in [3, 2, 1] {
            sleep(Duration::from_millis(300)).await;
            cluster.nodes[&id].disk_driver.set_hung(false);
        }
    };
    tokio::join!(cluster.nodes[&1].put("slow", "v"), recover).0.unwrap();
    sleep(CALM).await;
    assert_eq!(find_leader(&cluster), before);
    cluster.stop().await;
}
