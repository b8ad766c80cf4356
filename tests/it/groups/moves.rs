//! A namespace moves between group 0 and two other groups, while its clients stay connected to one member.

use super::{HOLDER, LineStream, RELAY, RelayPair, add_group, create_namespace, get_with_retries, read_header};
use crate::coordination::guards::log_in;
use crate::support::eventually;
use crate::support::grpc::{EtcdClient, prefix_range_request};
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT, pick};
use serde_json::json;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// `team` starts in group 1 on the holder, and group 2 is on the relay. So a client of either member is served locally
/// after some of these moves, and through a relay after others.
pub(super) const ROUND_TRIP: [u64; 6] = [2, 0, 1, 0, 2, 1];

pub(super) async fn start_with_three_groups() -> RelayPair {
    let pair = RelayPair::start(&[], &[]).await;
    assert_eq!(add_group(&pair.relay, &["n1"]).await, 2);
    pair
}

pub(super) async fn move_team(api: &Api, group: u64) {
    let body = json!({"group": group}).to_string();
    assert_eq!(api.expect_status(200, "POST /v1/namespaces/team/move?timeout=30s", &body).await["group"], group);
}

#[tokio::test(flavor = "multi_thread")]
async fn namespace_keeps_its_history_leases_locks_users_and_idempotency_keys() {
    let mut pair = start_with_three_groups().await;
    let root_user = r#"{"name":"root","password":"rootpw","roles":["root"]}"#;
    pair.relay.expect_status(201, "POST /v1/users?timeout=30s", root_user).await;
    pair.relay.expect_status(200, "PUT /v1/auth?timeout=30s", r#"{"enabled":true}"#).await;
    let root = log_in(&pair.relay, "root:rootpw");
    root.expect_status(200, "PATCH /v1/namespaces/team", r#"{"max_keys":99}"#).await;
    let issued = root.expect_status(201, "POST /v1/tokens?ns=team", r#"{"name":"app","roles":["root"]}"#).await;
    let app = pair.relay.with_header("authorization", &format!("Bearer {}", issued["token"].as_str().unwrap()));
    let once = app.with_header("idempotency-key", "once");
    app.expect_status(201, "POST /v1/leases?id=a1&ttl=10m", "").await;
    app.expect_status(201, "PUT /v1/kv/k", "old").await;
    app.expect_status(200, "PUT /v1/kv/k?lease=a1", "new").await;
    let lock = app.expect_status(200, "PUT /v1/locks/deploy/claims/b1?ttl=10m", "").await;
    let counted = once.expect_status(200, "POST /v1/counters/c", "").await;
    let summarize = async || {
        let namespace = app.get("/v1/namespaces/team").await;
        let history = app.get("/v1/history/k").await;
        json!([pick(&namespace, &["revision", "keys", "leases", "max_keys"]), history, app.get("/v1/kv").await])
    };
    let before = summarize().await;
    for group in ROUND_TRIP {
        move_team(&root, group).await;
        assert_eq!(summarize().await, before, "in group {group}");
        assert_eq!(once.expect_status(200, "POST /v1/counters/c", "").await, counted);
        assert_eq!(app.get("/v1/locks/deploy/claims/b1").await["token"], lock["token"]);
        app.expect_status(200, "POST /v1/leases/a1/keepalive", "").await;
    }
    app.expect_status(403, "POST /v1/namespaces/team/move", r#"{"group":0}"#).await;

    for member in [RELAY, HOLDER] {
        pair.cluster.kill(member);
        pair.cluster.restart(member).await;
    }
    get_with_retries(&app, "/v1/kv/k").await;
    assert_eq!(summarize().await, before);

    // The new group's leader counts the time.
    app.expect_status(201, "PUT /v1/kv/brief?ttl=3s", "v").await;
    move_team(&root, 2).await;
    app.wait_until_missing("/v1/kv/brief").await;
}

/// Increments a counter until stopped, without retrying. Returns how often.
async fn count_until_stopped(api: Api, key: &str, stop: CancellationToken) -> i64 {
    let mut count = 0;
    while !stop.is_cancelled() {
        count += 1;
        let request = format!("POST /v1/counters/{key}?ns=team&timeout=30s");
        assert_eq!(api.expect_status(200, &request, r#"{"add":1}"#).await["value"], count);
        assert_eq!(api.get(&format!("/v1/counters/{key}?ns=team&timeout=30s")).await["value"], count);
    }
    count
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn writers_only_wait_and_watches_go_on_without_a_gap() {
    let (pair, stop) = (start_with_three_groups().await, CancellationToken::new());
    let first = pair.relay.get("/v1/namespaces/team").await["revision"].as_i64().unwrap() + 1;
    let mut watches = [
        LineStream::open(&pair.relay, "GET /v1/watch?ns=team", "").await,
        LineStream::open(&pair.holder, &format!("GET /v1/watch?ns=team&after={}&timeout=10m", first - 1), "").await,
    ];
    let poll = pair.holder.spawn(&format!("GET /v1/watch?ns=team&key=last&wait=50s&after={}", first - 1));
    let counters = [(&pair.relay, "a"), (&pair.holder, "b")]
        .map(|(api, key)| tokio::spawn(count_until_stopped(api.clone(), key, stop.clone())));
    let etcd = EtcdClient::connect_with_host(&pair.cluster.client_address(RELAY), "team.etcd.test:2379").await;
    pair.relay.expect_status(200, "PATCH /v1/namespaces/team", r#"{"hosts":["team.etcd.test"]}"#).await;
    let put_over_grpc = async {
        let mut count = 0;
        while !stop.is_cancelled() {
            etcd.put("grpc", "v").await;
            count += 1;
        }
        count
    };
    let move_around = async {
        for group in ROUND_TRIP {
            move_team(&pair.relay, group).await;
        }
        stop.cancel();
    };
    let (mut writes, ()) = tokio::join!(put_over_grpc, move_around);
    for counter in counters {
        writes += counter.await.unwrap();
    }
    let last = etcd.put("last", "v").await;
    assert_eq!(last, first + writes, "each write was applied once");
    for watch in &mut watches {
        for revision in first..=last {
            assert_eq!(watch.next_event().await["revision"], revision);
        }
    }
    let (status, polled) = poll.await.unwrap();
    assert_eq!((status, &polled["events"][0]["revision"]), (200, &json!(last)), "{polled}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn waiting_candidate_keeps_its_place_and_observer_sees_it_lead() {
    let pair = start_with_three_groups().await;
    let team = pair.relay.with_header("tenure-namespace", "team");
    team.expect_status(200, "PUT /v1/elections/e/claims/first?ttl=10m&value=1", "").await;
    let waiter = team.spawn("PUT /v1/elections/e/claims/second?ttl=10m&value=2&wait=50s");
    let find_candidates = async || team.get("/v1/elections/e").await["candidates"].clone();
    eventually("the second candidate waits", TIMEOUT, async || find_candidates().await[0].is_object()).await;
    let token = find_candidates().await[0]["token"].clone();
    let mut observer = LineStream::open(&team, "GET /v1/elections/e/observe?bookmarks=off", "").await;
    for group in ROUND_TRIP {
        assert_eq!(observer.next_line().await["value"], "1");
        move_team(&pair.relay, group).await;
    }
    assert_eq!(observer.next_line().await["value"], "1");
    team.expect_status(200, "DELETE /v1/elections/e/claims/first", "").await;
    let (status, claim) = waiter.await.unwrap();
    assert_eq!((status, &claim["token"]), (200, &token), "{claim}");
    assert_eq!(observer.next_line().await["value"], "2");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn term_rises_with_each_move() {
    let pair = start_with_three_groups().await;
    pair.relay.expect_status(200, "PATCH /v1/namespaces/team", r#"{"hosts":["team.etcd.test"]}"#).await;
    let etcd = EtcdClient::connect_with_host(&pair.cluster.client_address(RELAY), "team.etcd.test:2379").await;
    let read_term = async || etcd.range(prefix_range_request("k")).await.unwrap().header.unwrap().raft_term;
    for group in ROUND_TRIP {
        let before = read_term().await;
        move_team(&pair.relay, group).await;
        assert!(read_term().await > before);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn write_has_the_new_term_on_a_member_that_missed_a_move_away_and_back() {
    let cluster = Cluster::start(3, &[]).await;
    cluster.wait_for_feature_level().await;
    let leader = cluster.wait_for_leader().await;
    let (api, follower) = (cluster.client(leader), (leader + 1) % 3);
    let group = add_group(&api, &[&format!("n{}", leader + 1)]).await;
    create_namespace(&api, "team", Some(0)).await;
    let put_and_read_term = async |api: Api| {
        let response = api.open("PUT /v1/kv/k?ns=team&timeout=30s", "v").await;
        response.status().is_success().then(|| read_header(&response, "tenure-term").parse::<u64>().unwrap())
    };
    let mut answered = 0;
    // The follower may catch up before it answers the write, which would hide the fault. So try three times.
    for _ in 0..3 {
        get_with_retries(&cluster.client(follower), "/v1/kv?ns=team").await;
        cluster.pause(follower);
        move_team(&api, group).await;
        move_team(&api, 0).await;
        let before = put_and_read_term(api.clone()).await.unwrap();
        let resume = async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            cluster.resume(follower);
        };
        let (after, ()) = tokio::join!(put_and_read_term(cluster.client(follower)), resume);
        assert!(after.is_none_or(|after| after >= before), "VIOLATION: the term fell from {before} to {after:?}");
        answered += usize::from(after.is_some());
    }
    assert!(answered > 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn move_that_cannot_finish_is_not_started() {
    let mut pair = start_with_three_groups().await;
    let refuse = async |body: &str, why: &str| {
        let problem = pair.relay.expect_status(409, "POST /v1/namespaces/team/move", body).await;
        assert!(problem["code"] == "move-undone" && problem["detail"].as_str().unwrap().contains(why), "{problem}");
    };
    pair.relay.expect_status(201, "PUT /v1/kv/k?ns=team", &"v".repeat(1 << 20)).await;
    refuse(r#"{"group":2,"max_pause":"2ms"}"#, "takes at least 4ms").await;
    pair.cluster.kill(HOLDER);
    refuse(r#"{"group":2}"#, "no member of group 1 answers").await;
    let status = pair.relay.with_header("tenure-user-namespace", "team").get("/v1/status").await;
    assert_eq!(status["name"], "n1", "a request without credentials is not relayed to a user's namespace");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn move_to_a_group_without_disk_space_is_refused() {
    let mut pair = start_with_three_groups().await;
    move_team(&pair.relay, 2).await;
    pair.cluster.kill(HOLDER);
    pair.cluster.set_member_arguments(HOLDER, &["--disk-reserve-bytes=1000000GiB".to_owned()]);
    pair.cluster.restart(HOLDER).await;
    create_namespace(&pair.relay, "there", Some(1)).await;
    eventually("writes are refused", TIMEOUT, async || pair.holder.send("PUT /v1/kv/k?ns=there", "v").await.0 == 507)
        .await;
    pair.holder.expect_status(507, "POST /v1/namespaces/team/move", r#"{"group":1}"#).await;
    pair.relay.expect_status(201, "PUT /v1/kv/k?ns=team", "v").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn move_to_a_group_that_is_down_is_shown_and_undone_while_the_source_serves() {
    let mut pair = start_with_three_groups().await;
    move_team(&pair.relay, 2).await;
    pair.cluster.kill(HOLDER);
    let api = &pair.relay;
    let request = api.expect_problem((409, "move-undone"), "POST /v1/namespaces/team/move", r#"{"group":1}"#);
    let meanwhile = async {
        let expected = json!({"namespace": "team", "from": 2, "to": 1, "stage": "preparing"});
        eventually("the move is shown", TIMEOUT, async || api.get("/v1/groups/2").await["move"] == expected).await;
        api.expect_status(201, "PUT /v1/kv/k?ns=team", "v").await;
        api.expect_problem((409, "change-in-progress"), "POST /v1/namespaces/team/move", r#"{"group":0}"#).await;
    };
    tokio::join!(request, meanwhile);
    assert_eq!(api.get("/v1/groups/2").await.get("move"), None);

    pair.cluster.restart(HOLDER).await;
    move_team(&pair.relay, 1).await;
    assert_eq!(pair.holder.get("/v1/kv/k?ns=team").await, "v");
}
