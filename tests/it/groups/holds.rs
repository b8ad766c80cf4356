//! A relayed hold ends when its client disconnects or stops running, but not when the relay stops or dies.

use super::{LineStream, RELAY, RelayPair};
use crate::cli::wrappers::start_blackhole_proxy;
use crate::coordination::outages::{hold_and_renew, reset_connection};
use crate::support::check_duration;
use crate::support::rest_client::{Api, TIMEOUT};
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::client::conn::http2::handshake;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio::net::TcpStream;

/// Holds a lease and a lock that are both named `name`. Their TTL is longer than the test, so only a revocation can end
/// them.
async fn open_holds(api: &Api, name: &str) -> [LineStream; 2] {
    api.expect_status(201, &format!("POST /v1/leases?id={name}&ttl=10m"), "").await;
    let mut lease = LineStream::open(api, &format!("POST /v1/leases/{name}/hold"), "").await;
    assert_eq!(lease.next_line().await["type"], "renewed");
    let mut lock = LineStream::open(api, &format!("POST /v1/locks/{name}/hold?ttl=10m"), "").await;
    assert_eq!(lock.next_line().await["state"], "held");
    [lease, lock]
}

async fn wait_until_ended(holds: [LineStream; 2]) {
    for mut hold in holds {
        while let Ok(Some(_)) = hold.response.chunk().await {}
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn relayed_hold_ends_with_its_client_but_outlives_the_relay() {
    // A relay that waited for its streams would take this long to stop.
    let mut pair = RelayPair::start(&["--shutdown-timeout", "50s"], &[]).await;
    let [relay, holder] = [&pair.relay, &pair.holder].map(|api| api.with_header("tenure-namespace", "team"));
    drop(open_holds(&relay, "a1").await);
    holder.wait_until_missing("/v1/leases/a1").await;
    holder.wait_until_unclaimed("lock", "a1").await;

    let holds = open_holds(&relay, "a2").await;
    let began = Instant::now();
    pair.cluster.terminate(RELAY).await;
    check_duration("stopping the relay", began.elapsed(), TIMEOUT);
    wait_until_ended(holds).await;

    pair.cluster.restart(RELAY).await;
    let holds = open_holds(&relay, "a3").await;
    pair.cluster.kill(RELAY);
    wait_until_ended(holds).await;

    // The holder takes up to a second to decide whether the client or the relay went away.
    holder.wait_for_ttl("2s").await;
    for name in ["a2", "a3"] {
        holder.expect_status(200, &format!("GET /v1/leases/{name}"), "").await;
        assert_eq!(holder.get(&format!("/v1/locks/{name}")).await["held"], true, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn hold_ends_when_its_client_stops_answering_pings_also_after_a_move() {
    tokio::join!(check_silent_client(1), check_silent_client(0));
}

async fn check_silent_client(group: u64) {
    let pair = RelayPair::start(&[], &[]).await;
    let holder = pair.holder.with_header("tenure-namespace", "team");
    let (proxy, is_cut) = start_blackhole_proxy(pair.cluster.client_address(RELAY)).await;
    let socket = TcpStream::connect(&proxy).await.unwrap();
    let (mut sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(socket)).await.unwrap();
    tokio::spawn(connection);
    let request = hyper::Request::post(format!("http://{proxy}/v1/locks/l/hold?ns=team&ttl=6s"));
    let hold = sender.send_request(request.body(Empty::<Bytes>::new()).unwrap()).await.unwrap();
    assert_eq!(hold.status(), 200);
    super::moves::move_team(&pair.relay, group).await;
    holder.wait_for_ttl("8s").await;
    assert_eq!(holder.get("/v1/locks/l").await["held"], true);
    // The connection stays open, and the kernel goes on acknowledging what the relay sends.
    is_cut.store(true, Ordering::SeqCst);
    holder.wait_until_unclaimed("lock", "l").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn relay_tells_the_holder_of_a_close_but_not_of_a_reset() {
    let pair = RelayPair::start(&[], &[]).await;
    let address = pair.cluster.client_address(RELAY);
    reset_connection(hold_and_renew(&pair.holder, &address, "a1?ns=team").await);
    drop(hold_and_renew(&pair.holder, &address, "a2?ns=team").await);
    pair.holder.wait_until_missing("/v1/leases/a2?ns=team").await;
    pair.holder.expect_status(200, "GET /v1/leases/a1?ns=team", "").await;
}
