//! More concurrent logins than a member can hash passwords for. Some wait, the rest are told to retry, and clients that
//! are already authenticated are not affected.

use super::{Credentials, MemberClient, start_node};
use crate::support::check_duration;
use crate::support::eventually;
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::time::Duration;

/// Several times the number of logins that may be queued.
const LOGINS: usize = 300;

/// Floods etcd's login method. Returns how many attempts got "wrong password" and how many were told to retry.
async fn flood_etcd_logins(door: &MemberClient, name: &'static str) -> (usize, usize) {
    let answers = join_all((0..LOGINS).map(|n| async move {
        let body = json!({"name": name, "password": format!("wrong {n}")});
        door.send_request(&Credentials::Anonymous, "POST", "/v3/auth/authenticate", &body.to_string()).await
    }))
    .await;
    let (mut wrong, mut again) = (0, 0);
    for answer in answers {
        let status = answer.status().as_u16();
        let error: Value = answer.json().await.unwrap();
        match (status, error["code"].as_i64()) {
            (400, Some(3)) => wrong += 1,
            (429, Some(8)) => {
                assert_eq!(error["message"], "etcdserver: too many requests");
                again += 1;
            }
            other => panic!("{other:?} {error}"),
        }
    }
    (wrong, again)
}

/// Like `flood_etcd_logins`, but sends REST requests that all carry the same wrong password.
async fn flood_rest_requests(door: &MemberClient) -> (usize, usize) {
    let answers =
        join_all((0..LOGINS).map(|_| door.send_request(&Credentials::Basic("ann", "wrong"), "PUT", "/v1/kv/a", "1")))
            .await;
    let (mut wrong, mut again) = (0, 0);
    for answer in answers {
        let (status, after) = (answer.status().as_u16(), answer.headers().contains_key("retry-after"));
        let problem: Value = answer.json().await.unwrap();
        assert_eq!(problem["applied"], "no", "{problem}");
        match (status, problem["code"].as_str()) {
            (401, Some("unauthenticated")) => wrong += 1,
            (429, Some("throttled")) => {
                assert!(after && problem["retryable"] == true, "{problem}");
                again += 1;
            }
            other => panic!("{other:?} {problem}"),
        }
    }
    (wrong, again)
}

#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn login_flood_is_throttled_without_affecting_other_users() {
    let (_node, door) = start_node(&[]).await;
    let root = door.enable_auth().await;
    for (name, password) in [("ann", "annpw"), ("bob", "bobpw"), ("eve", "evepw")] {
        door.add_user(&root, name, password, None).await;
    }
    // This request caches the password, so later ones do not hash it.
    let bob = Credentials::Basic("bob", "bobpw");
    assert_eq!(door.send_for_status(&bob, "GET", "/v1/status", "").await, 200);
    for flood in 0..3 {
        let calm = async {
            loop {
                for who in [&bob, &root] {
                    assert_eq!(door.send_for_status(who, "GET", "/v1/status", "").await, 200, "{who:?}");
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        // Another user logs in during the flood.
        let other = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            door.log_in("eve", "evepw").await
        };
        let flooding = async {
            let flooded = async {
                match flood {
                    0 => flood_etcd_logins(&door, "ann").await,
                    1 => flood_etcd_logins(&door, "who is not there").await,
                    _ => flood_rest_requests(&door).await,
                }
            };
            tokio::join!(flooded, other).0
        };
        let (wrong, again) = tokio::select! {
            never = calm => never,
            flooded = flooding => flooded,
        };
        assert_eq!(wrong + again, LOGINS);
        assert!(wrong > 0, "{flood}: all were refused");
        // A password that is cached as wrong is not hashed again.
        assert!(flood == 2 || again > LOGINS / 2, "{flood}: {wrong} hashed, {again} refused");
    }
    // The right password works again after the flood.
    door.log_in("ann", "annpw").await;
}

#[tokio::test]
async fn clients_retrying_an_old_password_do_not_block_the_new_one() {
    let (_node, door) = start_node(&[]).await;
    let root = door.enable_auth().await;
    door.add_user(&root, "ann", "former", None).await;
    door.call_etcd(&root, "auth/user/changepw", json!({"name": "ann", "password": "present"})).await;
    let (former, present) = (Credentials::Basic("ann", "former"), Credentials::Basic("ann", "present"));
    let client = async || {
        loop {
            assert_ne!(door.send_for_status(&former, "GET", "/v1/status", "").await, 200);
        }
    };
    let forgotten = join_all((0..24).map(|_| client()));
    let let_in = async {
        // Give all clients with the old password time to start.
        tokio::time::sleep(Duration::from_millis(300)).await;
        let began = std::time::Instant::now();
        eventually("the present one counts", super::TIMEOUT, async || {
            tokio::time::sleep(Duration::from_millis(200)).await;
            door.send_for_status(&present, "GET", "/v1/status", "").await == 200
        })
        .await;
        check_duration("the login", began.elapsed(), Duration::from_secs(3));
    };
    tokio::select! {
        _ = forgotten => {}
        () = let_in => {}
    }
}
