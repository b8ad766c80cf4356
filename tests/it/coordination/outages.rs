//! Leases whose holders are alive, but cannot renew them or have lost a connection.

use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT, start_node};
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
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
        let shown = api.get("/v1/leases/a1").await;
        assert!(shown["remaining_ms"].as_u64() > Some(0), "{count} members show {shown}");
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

/// Grants a long lease, ties it to a new connection to `address`, and renews it once through `api`, as a live holder
/// does. All that the member has sent is read, so dropping the connection closes it as a killed process would.
pub(crate) async fn hold_and_renew(api: &Api, address: &str, target: &str) -> TcpStream {
    let (id, query) = target.split_once('?').unwrap_or((target, ""));
    api.expect_status(201, &format!("POST /v1/leases?id={id}&ttl=1h&{query}"), "").await;
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!(
        "POST /v1/leases/{id}/hold?renew=false&unless_renewed=true&{query} HTTP/1.1\r\nhost: {address}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut received = Vec::new();
    while !received.ends_with(b"}\n\r\n") {
        assert!(stream.read_buf(&mut received).await.unwrap() > 0, "{}", String::from_utf8_lossy(&received));
    }
    assert!(String::from_utf8_lossy(&received).contains("tenure-on-disconnect: revoke-unless-renewed"));
    sleep(Duration::from_millis(400)).await;
    api.expect_status(200, &format!("POST /v1/leases/{id}/keepalive?{query}"), "").await;
    stream
}

pub(crate) fn reset_connection(stream: TcpStream) {
    rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_cannot_end_a_lease_that_was_renewed_before_it_but_a_close_can() {
    let (node, api) = start_node().await;
    reset_connection(hold_and_renew(&api, node.address(), "a1").await);
    drop(hold_and_renew(&api, node.address(), "a2").await);
    api.wait_until_missing("/v1/leases/a2").await;
    api.expect_status(200, "GET /v1/leases/a1", "").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_that_finds_a_close_after_a_pause_keeps_the_lease() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let (api, paused) = (cluster.client(leader), (leader + 1) % 3);
    let stream = hold_and_renew(&api, &cluster.client_address(paused), "a1").await;
    cluster.pause(paused);
    drop(stream);
    sleep(Duration::from_secs(1)).await;
    api.expect_status(200, "POST /v1/leases/a1/keepalive", "").await;
    sleep(Duration::from_secs(2)).await;
    cluster.resume(paused);
    api.wait_for_ttl("3s").await;
    api.expect_status(200, "GET /v1/leases/a1", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn renewals_that_exceed_their_limit_prolong_nothing() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"busy"}"#).await;
    api.expect_status(201, "POST /v1/leases?ns=busy&id=f1&ttl=1h", "").await;
    api.expect_status(201, "POST /v1/leases?ns=busy&id=a1&ttl=2s", "").await;
    api.expect_status(200, "PATCH /v1/namespaces/busy", r#"{"max_requests":5}"#).await;
    let renew = async || api.send("POST /v1/leases/f1/keepalive?ns=busy", "").await.0;
    let renew_forever = async || loop {
        renew().await;
    };
    let check = async {
        eventually("a refusal", TIMEOUT, async || renew().await == 429).await;
        eventually("it ends", TIMEOUT, async || api.send("GET /v1/leases/a1?ns=busy", "").await.0 == 404).await;
    };
    tokio::select! {
        _ = futures_util::future::join_all((0..4).map(|_| renew_forever())) => {}
        () = check => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn tenant_that_leaks_holds_leaves_room_for_others_and_prolongs_nothing() {
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).unwrap();
    let data = TempDataDir::new();
    let node = Node::start_with(&data, &["--memory-limit", "128MiB"]).await;
    let api = Api::new(&node.url());
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"leaky"}"#).await;
    for lease in ["ns=leaky&id=f1&ttl=1h", "id=f1&ttl=1h"] {
        api.expect_status(201, &format!("POST /v1/leases?{lease}"), "").await;
    }
    let mut leaked = Vec::new();
    let refusal = loop {
        match api.open("POST /v1/leases/f1/hold?ns=leaky", "").await {
            hold if hold.status() == 200 => leaked.push(hold),
            refusal => break refusal.text().await.unwrap(),
        }
    };
    assert!(refusal.contains("more than its share"), "after {} holds: {refusal}", leaked.len());
    for request in ["POST /v1/leases/f1/hold", "POST /v1/locks/job/hold?ttl=1h"] {
        leaked.push(api.open(request, "").await.error_for_status().unwrap());
    }
    api.expect_status(201, "POST /v1/leases?id=a1&ttl=1s", "").await;
    let has_ended = async || {
        api.open("POST /v1/leases/f1/hold?ns=leaky", "").await;
        api.send("GET /v1/leases/a1", "").await.0 == 404
    };
    eventually("the dead lease ends", TIMEOUT, has_ended).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn log_and_doctor_say_that_many_leases_have_expired() {
    let (node, api) = start_node().await;
    let has_warned = || node.log().iter().any(|line| line.contains("many leases have expired at once"));
    for number in 0..12 {
        api.expect_status(201, &format!("PUT /v1/kv/cached-{number}?ttl=1s"), "").await;
    }
    api.wait_until_missing("/v1/kv/cached-11").await;
    assert!(!has_warned(), "those keys were meant to expire");
    for _ in 0..12 {
        api.expect_status(201, "POST /v1/leases?ttl=1s", "").await;
    }
    api.wait_for_ttl("1s").await;
    eventually("the warning", TIMEOUT, async || has_warned()).await;
    let report = run_tenure(&node.url(), &["doctor"]).stdout;
    assert!(report.contains("12 leases expired at once"), "{report}");
}
