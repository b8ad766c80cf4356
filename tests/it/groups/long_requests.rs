//! Holds, waits and imports go on while their namespace moves, even if they began before the cluster had groups.

use super::moves::{ROUND_TRIP, move_team, start_with_three_groups};
use super::{LineStream, RELAY, add_group, create_namespace};
use crate::support::eventually;
use crate::support::grpc::EtcdClient;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tenure_commands::client::etcd::pb::v3electionpb as election;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

async fn wait_for_keys(team: &Api, prefix: &str, count: u64) {
    let target = format!("/v1/kv?prefix={prefix}&count_only");
    eventually(&format!("{prefix} has {count} keys"), TIMEOUT, async || team.get(&target).await["count"] == count)
        .await;
}

/// Starts two members without groups. Returns a client of the cluster, and one of `team`.
pub(super) async fn start_without_groups() -> (Cluster, Api, Api) {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.join_new_member().await;
    let api = Api::new(&cluster.client_address(RELAY));
    create_namespace(&api, "team", None).await;
    api.expect_status(200, "PATCH /v1/namespaces/team", r#"{"hosts":["team.etcd.test"]}"#).await;
    let team = api.with_header("tenure-namespace", "team");
    (cluster, api, team)
}

pub(super) async fn add_groups_and_move_around(api: &Api) {
    add_group(api, &["n2"]).await;
    add_group(api, &["n1"]).await;
    for group in ROUND_TRIP {
        move_team(api, group).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn holds_and_waiters_keep_their_places_and_still_end_with_their_connections() {
    let (_cluster, api, team) = start_without_groups().await;
    for id in ["a1", "a2"] {
        team.expect_status(201, &format!("POST /v1/leases?id={id}&ttl=10m"), "").await;
    }
    let revoked = LineStream::open(&team, "POST /v1/leases/a1/hold", "").await;
    let kept = LineStream::open(&team, "POST /v1/leases/a2/hold", r#"{"revoke_on_disconnect":false}"#).await;
    let first = LineStream::open(&team, "POST /v1/elections/e/hold?ttl=10m&value=1", "").await;
    let mut second = LineStream::open(&team, "POST /v1/elections/e/hold", r#"{"ttl":"6s","value":"2"}"#).await;
    let third = team.spawn("POST /v1/elections/e?ttl=10m&value=3&wait=5m");
    let mut observer = LineStream::open(&team, "GET /v1/elections/e/observe", "").await;
    wait_for_keys(&team, "_tenure/elections/", 3).await;
    let (before, revision) = (team.get("/v1/elections/e").await, team.get("/v1/kv").await["revision"].clone());
    add_groups_and_move_around(&api).await;
    api.wait_for_ttl("8s").await;
    assert_eq!(team.get("/v1/kv").await["revision"], revision, "no claim has ended or was made again");

    drop((kept, revoked, first));
    team.wait_until_missing("/v1/leases/a1").await;
    while second.next_line().await["state"] != "held" {}
    while observer.next_line().await["value"] != "2" {}
    drop(second);
    let (status, claim) = third.await.unwrap();
    assert_eq!((status, &claim["token"]), (200, &before["candidates"][1]["token"]), "{claim}");
    team.get("/v1/leases/a2").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn etcd_candidate_and_observer_go_on() {
    let (cluster, api, team) = start_without_groups().await;
    let etcd = EtcdClient::connect_with_host(&cluster.client_address(RELAY), "team.etcd.test:2379").await;
    let mut client = election::election_client::ElectionClient::new(etcd.0.clone());
    let campaign =
        |value: &'static str, lease| election::CampaignRequest { name: "e".into(), lease, value: value.into() };
    let leader = client.campaign(campaign("1", etcd.grant_lease(600).await)).await.unwrap().into_inner().leader;
    let mut observed = client.observe(election::LeaderRequest { name: "e".into() }).await.unwrap().into_inner();
    let mut other = client.clone();
    let waiter = tokio::spawn(async move { other.campaign(campaign("2", 0)).await });
    wait_for_keys(&team, "e/", 2).await;
    add_groups_and_move_around(&api).await;
    let next_revision = leader.as_ref().unwrap().rev + 1;
    client.resign(election::ResignRequest { leader }).await.unwrap();
    assert_eq!(waiter.await.unwrap().unwrap().into_inner().leader.unwrap().rev, next_revision);
    while observed.message().await.unwrap().unwrap().kv.unwrap().value != "2" {}
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn waits_end_although_the_moves_do_not() {
    let pair = start_with_three_groups().await;
    let team = pair.relay.with_header("tenure-namespace", "team");
    let token = team.expect_status(200, "PUT /v1/locks/l/claims/first?ttl=10m", "").await["token"].clone();
    let waits = [
        (409, "POST /v1/locks/l?ttl=10m&wait=3s"),
        (202, "PUT /v1/locks/l/claims/second?ttl=10m&wait=3s"),
        (200, &format!("GET /v1/watch?key=k&after={token}&wait=3s")),
    ];
    let (began, waits) = (Instant::now(), waits.map(|(status, request)| (status, team.spawn(request))));
    for group in ROUND_TRIP.into_iter().cycle().take_while(|_| !waits.iter().all(|(_, wait)| wait.is_finished())) {
        assert!(began.elapsed() < TIMEOUT, "a wait starts over with each move");
        move_team(&pair.relay, group).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    for (expected, wait) in waits {
        let (status, answer) = wait.await.unwrap();
        assert_eq!(status, expected, "{answer}");
        assert!(status != 202 || answer["waited_ms"].as_u64() >= Some(3_000), "{answer}");
    }
    wait_for_keys(&team, "_tenure/locks/", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_of_more_than_is_kept_writes_each_line_once_and_counts_them_all() {
    let pair = start_with_three_groups().await;
    let value = "v".repeat(10_000);
    let body: String =
        (0..600).map(|at| format!("{}\r\n", json!({"key": format!("k{at:03}"), "value": value}))).collect();
    let mut socket = TcpStream::connect(pair.cluster.client_address(RELAY)).await.unwrap();
    let head = format!(
        "POST /v1/import?ns=team&on_conflict=fail&timeout=30s HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    socket.write_all(head.as_bytes()).await.unwrap();
    let (body, end) = body.as_bytes().split_at(body.len() - 5);
    for (at, (part, group)) in body.chunks(body.len().div_ceil(ROUND_TRIP.len())).zip(ROUND_TRIP).enumerate() {
        socket.write_all(part).await.unwrap();
        let read = format!("GET /v1/kv/k{at}50?ns=team");
        eventually(&read, TIMEOUT, async || pair.relay.send(&read, "").await.0 == 200).await;
        move_team(&pair.relay, group).await;
    }
    socket.write_all(end).await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    let answer: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    assert_eq!([&answer["imported"], &answer["skipped"]], [600, 0], "{response}");
    assert_eq!(pair.relay.get("/v1/kv?ns=team&count_only").await["count"], 600);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn client_neither_sets_nor_sees_the_progress_of_a_request() {
    let pair = start_with_three_groups().await;
    let forged =
        json!({"elapsed_ms": 0, "progress": {"Import": {"body_bytes": 0, "lines": 7, "imported": 7, "skipped": 0}}});
    for api in [&pair.relay, &pair.holder] {
        let response =
            api.with_header("tenure-continuation", &forged.to_string()).open("POST /v1/import?ns=team", "{}").await;
        assert!(!response.headers().contains_key("tenure-continuation"));
        let problem: Value = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap();
        assert_eq!([&problem["line"], &problem["imported"]], [1, 0], "{problem}");
    }
}
