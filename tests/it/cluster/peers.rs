//! Peers that belong to another cluster, are unreachable or have moved, and concurrent membership changes.

use crate::support::members::Cluster;
use crate::support::rest_client::{Api, Outcome};
use crate::support::{check_duration, eventually, http_client};
use reqwest::StatusCode;
use serde_json::Value;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Long enough for many attempts to reach a peer.
const PEER_RETRY_WINDOW: Duration = Duration::from_secs(3);

async fn send_request(client: &Api, method: &str, target: &str) -> (StatusCode, Value) {
    let answer = client.request(method, target, "").await;
    let status = answer.status();
    (status, serde_json::from_str(&answer.text().await.unwrap()).unwrap_or(Value::Null))
}

async fn add_member(client: &Api, name: &str, peer_url: &str) {
    let target = format!("/v1/cluster/members?name={name}&peer_url={peer_url}");
    let answer = client.request("POST", &target, "").await;
    assert!(answer.status().is_success(), "{}", answer.text().await.unwrap());
}

fn find_log_lines<'a>(log: &'a str, with: &str) -> Vec<&'a str> {
    log.lines().filter(|line| line.contains(with)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_and_misdirected_peers_are_rejected_and_logged_once() {
    let (mut here, mut there) = tokio::join!(Cluster::start(1, &[]), Cluster::start(1, &[]));
    let client = there.client(0);
    // Register one member at the address of another cluster's member, and one at a client port.
    add_member(&client, "foreign", &here.peer_url(0)).await;
    add_member(&client, "misdirected", &format!("http://{}", here.client_address(0))).await;
    let said = async |cluster: &Cluster, text: &str| {
        eventually(text, TIMEOUT, async || !find_log_lines(&cluster.log(0), text).is_empty()).await;
    };
    said(&there, "cluster id differs").await;
    said(&there, "--listen-peer address, not a client port").await;
    said(&here, "a member was refused at the peer port: cluster id differs").await;
    // Simulate a browser or a misconfigured client that keeps calling the peer port.
    let http = http_client();
    for _ in 0..20 {
        let answer = http.get(format!("{}/v1/kv/a", here.peer_url(0))).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::MISDIRECTED_REQUEST);
        tokio::time::sleep(PEER_RETRY_WINDOW / 20).await;
    }
    for (log, text) in [
        (here.log(0), "a member was refused at the peer port"),
        (here.log(0), "a client connected to the peer port"),
        (there.log(0), "cluster id differs"),
        (there.log(0), "--listen-peer address, not a client port"),
    ] {
        assert_eq!(find_log_lines(&log, text).len(), 1, "{text:?} is said once: {log}");
    }
    assert!(find_log_lines(&here.log(0), "cluster id differs")[0].contains("correct the peer URLs"), "{}", here.log(0));
    for cluster in [&here, &there] {
        assert_eq!(cluster.client(0).put("k", "v").await, Outcome::Done);
    }
    here.stop().await;
    there.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn promoting_an_unreachable_learner_fails_fast() {
    let mut cluster = Cluster::start(1, &[]).await;
    let learner = cluster.join_new_member().await;
    let client = cluster.client(0);
    assert_eq!(client.put("k", "v").await, Outcome::Done);
    cluster.kill(learner);
    add_member(&client, "absent", &cluster.peer_url(learner)).await;
    for name in [format!("n{}", learner + 1), "absent".to_owned()] {
        let began = Instant::now();
        let target = format!("/v1/cluster/members/{name}/promote?wait=60s");
        let (status, problem) = send_request(&client, "POST", &target).await;
        assert_eq!((status, &problem["code"]), (StatusCode::CONFLICT, &"learner-behind".into()), "{problem}");
        assert!(problem["lag_entries"].is_u64(), "{problem}");
        assert!(problem["detail"].as_str().unwrap().contains("is unreachable"), "{problem}");
        assert!(began.elapsed() < Duration::from_secs(60), "the refusal came only when `wait` ran out");
        check_duration("the refusal", began.elapsed(), Duration::from_secs(20));
    }
    cluster.restart(learner).await;
    let target = format!("/v1/cluster/members/n{}/promote?wait=30s", learner + 1);
    eventually("it is heard again and promoted", TIMEOUT, async || {
        client.request("POST", &target, "").await.status() == StatusCode::OK
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_restarted_at_new_addresses_updates_its_urls() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let (moved, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.terminate(moved).await;
    assert_eq!(cluster.client(leader).put("meanwhile", "v").await, Outcome::Done);
    cluster.assign_new_ports(moved);
    cluster.restart(moved).await;
    assert_eq!(cluster.client(moved).read_key("meanwhile").await.as_deref(), Some("v"));
    for through in [leader, moved, other] {
        let target = format!("/v1/cluster/members/n{}", moved + 1);
        eventually("the membership has its URLs", TIMEOUT, async || {
            let seen: Value = cluster.client(through).request("GET", &target, "").await.json().await.unwrap();
            let client_url = format!("http://{}", cluster.client_address(moved));
            seen["peer_url"] == cluster.peer_url(moved).as_str() && seen["client_url"] == client_url.as_str()
        })
        .await;
    }
    // The moved member counts towards the quorum again, so the cluster survives the loss of another.
    cluster.kill(other);
    assert_eq!(cluster.client(moved).put("after", "v").await, Outcome::Done);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn concurrent_membership_changes_fail_with_change_in_progress() {
    let mut cluster = Cluster::start(3, &[]).await;
    let began = Instant::now();
    let (mut told, mut made) = (0, 0);
    for round in 0.. {
        let operators = (0..8).map(|operator| {
            let client = cluster.client(operator % 3);
            let name = format!("x{round}-{operator}");
            let target = format!("/v1/cluster/members?name={name}&peer_url=http://127.0.0.1:9");
            tokio::spawn(async move { send_request(&client, "POST", &target).await })
        });
        for operator in operators.collect::<Vec<_>>() {
            let (status, answer) = operator.await.unwrap();
            if status.is_success() {
                made += 1;
            } else {
                let expected = (StatusCode::CONFLICT, &Value::from("change-in-progress"), &Value::from("no"));
                assert_eq!((status, &answer["code"], &answer["applied"]), expected, "{answer}");
                told += 1;
            }
        }
        assert!(made > round, "in each round one of them is first");
        if told > 0 {
            break;
        }
        assert!(began.elapsed() < TIMEOUT, "{made} changes and no two at once");
    }
    let seen: Value = cluster.client(1).request("GET", "/v1/cluster/members", "").await.json().await.unwrap();
    assert_eq!(seen["members"].as_array().unwrap().len(), 3 + made, "what was refused was not made");
    assert_eq!(cluster.client(0).put("k", "v").await, Outcome::Done);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn leader_transfer_to_paused_member_times_out_and_writes_resume() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let to = (leader + 1) % 3;
    let client = cluster.client(leader);
    assert_eq!(client.put("before", "v").await, Outcome::Done);
    cluster.pause(to);
    let began = Instant::now();
    let (status, problem) = send_request(&client, "POST", &format!("/v1/cluster/leader?to=n{}", to + 1)).await;
    let told = (status, &problem["code"], &problem["applied"]);
    assert_eq!(told, (StatusCode::GATEWAY_TIMEOUT, &"timeout".into(), &"no".into()), "{problem}");
    assert_eq!(client.put("after", "v").await, Outcome::Done);
    check_duration("the failed transfer and a write", began.elapsed(), Duration::from_secs(10));
    cluster.resume(to);
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}
