//! Rights to claims and leases: the narrow right to take, and what happens when a user loses a right or leaves.

use super::cli::{EXIT_DENIED, start_node_with_auth};
use super::{Credentials, MemberClient, b64};
use crate::support::eventually;
use serde_json::{Value, json};
use std::time::Duration;

const ROOT: Credentials = Credentials::Basic("root", "rootpw");
const ANN: Credentials = Credentials::Basic("ann", "a");
const BOB: Credentials = Credentials::Basic("bob", "b");
const TIMEOUT: Duration = Duration::from_secs(20);

/// Takes a claim and returns its lease id.
async fn acquire_claim(door: &MemberClient, who: &Credentials, target: &str) -> i64 {
    let claim: Value = door.send_request(who, "POST", &format!("/v1/{target}&ttl=1h"), "").await.json().await.unwrap();
    i64::from_str_radix(claim["lease"].as_str().unwrap_or_else(|| panic!("{claim}")), 16).unwrap()
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn take_permission_allows_releasing_only_own_claims() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("role set ci --take-lock d* --take-semaphore d --take-election d --write app/", 0, ""),
            ("user add ann:a --role ci", 0, ""),
            ("user add bob:b --role ci", 0, ""),
            ("--user ann:a lock d -- true", 0, ""),
            ("--user ann:a sem d --limit 2 -- true", 0, ""),
            ("--user ann:a elect d --value v -- true", 0, ""),
            ("can take d --of ann", 0, "by the role ci"),
            ("can lock d --of ann", EXIT_DENIED, "--lock"),
        ])
        .await;
    for kind in ["locks", "semaphores", "elections"] {
        let anns = acquire_claim(&door, &ANN, &format!("{kind}/d?enqueue")).await;
        let bobs = acquire_claim(&door, &BOB, &format!("{kind}/d?enqueue")).await;
        let (base, claim) = (format!("_tenure/{kind}/d"), format!("/v1/{kind}/d/claims/{anns:016x}"));
        let (key, bobs_key) = (format!("{base}/{anns:x}"), format!("{base}/{bobs:x}"));
        let mut attempts = vec![
            ("DELETE", claim.clone(), json!({})),
            ("DELETE", format!("/v1/leases/{anns:016x}"), json!({})),
            ("DELETE", format!("/v1/kv/{key}"), json!({})),
            ("DELETE", format!("/v1/kv?prefix={base}/"), json!({})),
            ("DELETE", format!("/v1/ttl/{bobs_key}"), json!({})),
            ("POST", "/v3/lock/unlock".into(), json!({"key": b64(&key)})),
            ("POST", "/v3/election/resign".into(), json!({"leader": {"key": b64(&key), "rev": "1"}})),
            ("POST", "/v3/kv/put".into(), json!({"key": b64(&key), "lease": bobs.to_string()})),
            ("POST", "/v3/kv/put".into(), json!({"key": b64(&key), "ignore_lease": true})),
            ("POST", "/v3/kv/put".into(), json!({"key": b64(&bobs_key)})),
            ("POST", "/v3/kv/put".into(), json!({"key": b64(&base), "value": b64("0")})),
        ];
        if kind == "semaphores" {
            attempts.push((
                "POST",
                "/v3/kv/put".into(),
                json!({"key": b64(&bobs_key), "value": b64("2"), "ignore_lease": true}),
            ));
        }
        for (method, target, body) in attempts {
            let answer = door.send_request(&BOB, method, &target, &body.to_string()).await.text().await.unwrap();
            assert!(answer.contains("permission denied"), "{target} {body}: {answer}");
        }
        if kind == "elections" {
            assert_eq!(door.send_for_status(&ANN, "PUT", &claim, r#"{"value":"v"}"#).await, 200);
        }
        assert_eq!(door.send_for_status(&ANN, "DELETE", &claim, "").await, 200);
        door.call_etcd(&BOB, "lock/unlock", json!({"key": b64(&bobs_key)})).await;
    }
    door.call_etcd(&ANN, "lock/lock", json!({"name": b64("_tenure/locks/d")})).await;
    shell
        .assert_commands(&[
            ("--user bob:b lock break d", EXIT_DENIED, "--lock"),
            ("role grant ci --write _tenure/", 0, ""),
            ("--user bob:b lock break d", 0, ""),
            ("--user bob:b put _tenure/revision 5000", EXIT_DENIED, ""),
        ])
        .await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn a_waiter_that_loses_its_right_does_not_get_the_lock() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell.assert_commands(&[("role set ci --read _tenure/", 0, ""), ("user add ann:a --role ci", 0, "")]).await;
    let count = async || {
        door.send_request(&ROOT, "GET", "/v1/kv?prefix=_tenure/locks/&count", "").await.json::<Value>().await.unwrap()["count"]
            .clone()
    };
    let by_etcd = json!({"name": b64("_tenure/locks/d")}).to_string();
    for (target, body) in
        [("/v1/locks/d?ttl=1h&wait=1m", ""), ("/v1/locks/d/hold?ttl=1h", ""), ("/v3/lock/lock", &by_etcd), ("", "")]
    {
        shell.assert_commands(&[("role grant ci --take-lock d", 0, "")]).await;
        acquire_claim(&door, &ROOT, "locks/d?owner=root").await;
        let waiter = async {
            match target {
                "" => shell.run(&[], &["--user", "ann:a", "lock", "d", "--ttl", "1h", "--", "true"]).await.1,
                _ => door.send_request(&ANN, "POST", target, body).await.text().await.unwrap(),
            }
        };
        let revoke = async {
            eventually("she waits", TIMEOUT, async || count().await == 2).await;
            shell.assert_commands(&[("role revoke ci --take-lock d", 0, ""), ("lock break d", 0, "")]).await;
        };
        let (answer, ()) = tokio::join!(waiter, revoke);
        assert!(answer.contains("permission denied") || answer.contains("forbidden"), "{target}: {answer}");
        eventually("the lock is free", TIMEOUT, async || count().await == 0).await;
    }
}

#[tokio::test]
async fn guests_leases_belong_to_the_account_and_not_to_its_name() {
    let (_node, _door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("ns add team", 0, ""),
            ("--ns team role add dev --take-lock d", 0, ""),
            ("user add ann:a", 0, ""),
            ("--ns team guest set ann dev", 0, ""),
            ("--ns team --user ann:a lease grant 1h --id a1", 0, ""),
            ("user passwd ann:b", 0, ""),
            ("--ns team --user ann:b lease show a1", 0, ""),
            ("user rm ann", 0, ""),
            ("user add ann:a", 0, ""),
            ("--ns team guest set ann dev", 0, ""),
            ("--ns team --user ann:a lease revoke a1", EXIT_DENIED, ""),
            ("--ns team guest remove ann --all", 0, "revoked lease 00000000000000a1"),
        ])
        .await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn recreated_user_does_not_inherit_the_deleted_users_leases() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("role set ci --take-lock d --write app/", 0, ""),
            ("user add ann:a --role ci", 0, ""),
            ("token add deploy --as ann", 0, ""),
            ("--user ann:a lease grant 1h --id a1", 0, ""),
            ("--user ann:a put app/x 1 --lease a1", 0, ""),
        ])
        .await;
    acquire_claim(&door, &ANN, "locks/d?owner=ann").await;
    shell
        .assert_commands(&[
            ("user show ann", 0, "owns         token deploy"),
            ("user rm ann", 0, "still active: a claim on the lock d"),
            ("user add ann:a", 0, ""),
            ("--user ann:a lease revoke a1", EXIT_DENIED, ""),
            ("user rm ann", 0, ""),
            ("snapshot save all.snap", 0, ""),
            ("snapshot inspect all.snap", 0, ""),
            ("get app/x", 0, ""),
            ("user rm ann --all", 0, "revoked lease 00000000000000a1"),
            ("get app/x", 3, ""),
            ("lock d --try -- true", 0, ""),
            ("user rm ann --all", 3, "user ann does not exist"),
        ])
        .await;
}
