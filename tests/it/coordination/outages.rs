//! Leases whose holders are alive, but cannot renew them or have lost a connection.

use crate::support::members::Cluster;
use crate::support::rest_client::start_node;
use std::time::{Duration, Instant};
use tokio::time::sleep;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lease_gets_its_whole_ttl_after_a_time_in_which_nobody_could_renew_it() {
    const TTL: Duration = Duration::from_secs(4);
    // In a cluster of one, pause that member. In a cluster of three, pause both followers.
    let try_outage = async |count: usize| {
        let cluster = Cluster::start(count, &[]).await;
        let leader = cluster.wait_for_leader().await;
        let (api, paused) = (cluster.client(leader), [1, 2].map(|offset| (leader + offset) % count));
        api.expect_status(201, "POST /v1/leases?id=a1&ttl=4s", "").await;
        paused.iter().for_each(|member| cluster.pause(*member));
        sleep(2 * TTL).await;
        let back = Instant::now();
        paused.iter().for_each(|member| cluster.resume(*member));
        api.wait_until_missing("/v1/leases/a1").await;
        // The leader looks for its quorum only once in each heartbeat interval.
        assert!(back.elapsed() > TTL * 3 / 4, "{count} members ended it after {:?}", back.elapsed());
    };
    tokio::join!(try_outage(1), try_outage(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn disconnect_revokes_a_lease_unless_it_is_renewed() {
    let (_node, api) = start_node().await;
    for id in ["a1", "a2"] {
        api.expect_status(201, &format!("POST /v1/leases?id={id}&ttl=1h"), "").await;
        let stream = api.open(&format!("POST /v1/leases/{id}/hold?renew=false&unless_renewed=true"), "").await;
        assert!(stream.headers()["tenure-client-address"].as_bytes().starts_with(b"127.0.0.1:"));
    }
    let keep_renewing = async {
        loop {
            api.expect_status(200, "POST /v1/leases/a1/keepalive", "").await;
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        () = api.wait_until_missing("/v1/leases/a2") => {}
        () = keep_renewing => {}
    }
    api.expect_status(200, "GET /v1/leases/a1", "").await;
}
