//! The Rust client against its own `TestServer`: the README's patterns, leases, outages and credentials that change.

use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::{Node, TempDataDir, binary_path, eventually};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_client::testing::TestServer;
use tenure_client::{ClientTls, Error, Op, Result, Tenure};

const MINUTE: Duration = Duration::from_secs(60);

fn start() -> (TestServer, Tenure) {
    let server = TestServer::from_program(binary_path()).unwrap();
    let client = Tenure::builder(server.url()).timeout(MINUTE).build().unwrap();
    (server, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn patterns_in_the_readme_work() -> Result<()> {
    let (_server, t) = start();
    // A cache entry
    t.put("cache/rates", "1.08").ttl(MINUTE).await?;
    let cached = t.get("cache/rates").await?;

    // A counter that disappears a minute after its last addition
    let failures = t.add_with_ttl("failures/ann", 1, MINUTE).await?;

    // A rate limit
    let permit = t.rate_limit("logins/ann", 5, MINUTE).await?;

    // A session: start it, extend it, and change it without touching its TTL
    t.put("sessions/f3a9", "ann").ttl(30 * MINUTE).await?;
    let is_logged_in = t.set_ttl("sessions/f3a9", 30 * MINUTE).await?;
    t.update("sessions/f3a9", |session| Some(format!("{},admin", session?.text()))).await?;

    assert_eq!((&*cached.unwrap().text(), failures, permit.remaining, is_logged_in), ("1.08", 1, 4, true));
    assert!(t.ttl("sessions/f3a9").await? > Some(20 * MINUTE) && t.ttl("failures/ann").await?.is_some());
    assert_eq!((t.set_ttl("missing", MINUTE).await?, t.ttl("missing").await?), (false, None));
    let take = || t.rate_limit("mail", 1, 60 * MINUTE).burst(3).cost(2);
    assert!(take().await?.allowed && take().await?.retry_after > MINUTE);

    let readme = include_str!("../../../src/clients/rust/README.md").split_once("// A cache entry\n").unwrap().1;
    assert!(readme.lines().take_while(|line| *line != "```").all(|line| include_str!("rust_client.rs").contains(line)));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_updates_are_all_applied_and_keep_the_content_type() -> Result<()> {
    let (server, t) = start();
    let append = |key| t.update(key, |old| Some(old.map_or_else(|| "1".into(), |old| format!("{}1", old.text()))));
    futures_util::future::try_join_all((0..12).map(|_| append("k"))).await?;
    assert_eq!(t.update("k", |_| None::<String>).await?.unwrap().value.len(), 12);
    let api = Api::new(server.url().trim_start_matches("http://"));
    api.expect_status(200, "POST /v1/txn", r#"{"then":[{"put":{"key":"typed","value_json":1}}]}"#).await;
    assert_eq!(append("typed").await?, t.get("typed").await?);
    assert_eq!(api.get("/v1/kv/typed?format=json").await["content_type"], "application/json");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_deletes_a_secret_only_on_request() -> Result<()> {
    let (_server, t) = start();
    t.put("_tenure/secrets/app/password", "").await?;
    t.put("app/password", "hunter2").await?;
    let kept = t.apply("app/", [("a", "1")]).await?;
    let deleted = t.apply("app/", [("a", "1")]).include_secrets().await?;
    assert_eq!([kept.deleted, kept.skipped_secrets, deleted.deleted, deleted.skipped_secrets], [0, 1, 1, 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_outlives_its_ttl_and_ends_with_its_last_clone() -> Result<()> {
    let (_server, t) = start();
    let lease = t.lease(Duration::from_secs(6)).await?;
    t.txn().then(Op::put("held", "").lease(&lease)).then(Op::add("clock", 1).ttl(Duration::from_secs(7))).await?;
    eventually("the TTL has passed", TIMEOUT, async || t.get("clock").await.unwrap().is_none()).await;
    assert!(lease.is_held() && t.get("held").await?.is_some());
    lease.clone().revoke().await?;
    assert!(matches!(t.put("held", "").lease(&lease).await, Err(Error::Fenced)));
    let long = t.lease(60 * MINUTE).await?;
    t.put("held", "").lease(&long).await?;
    drop(long);
    eventually("the lease is revoked", TIMEOUT, async || t.get("held").await.unwrap().is_none()).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_replaces_a_prefix_with_a_message_and_within_its_schema() -> Result<()> {
    let (server, t) = start();
    t.put("app/old", "1").await?;
    t.set_schema("app/", &json!({"properties": {"port": {"type": "integer"}}})).await?;
    assert!(t.apply("app/", [("port", "many")]).await.is_err() && t.apply("app", [("/port", "1")]).await.is_err());
    assert_eq!(t.apply("app/", [("port", "80")]).keep_extra().dry_run().await?.deleted, 0);
    let applied = t.with_message("f\u{fc}r 42").apply("app/", [("port", "80")]).await?;
    assert_eq!((applied.written, applied.deleted), (1, 1));
    t.put("brief/a", "1").ttl(MINUTE).await?;
    assert_eq!(t.apply("brief/", [("a", "2")]).await?.blocked, 1);
    let log = Api::new(server.url().trim_start_matches("http://")).get("/v1/log?prefix=app/").await;
    assert!(log.to_string().contains("f\u{fc}r 42"), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn test_server_takes_claims_away_and_live_values_report_its_outage() -> Result<()> {
    let (mut server, t) = start();
    let (lock, leader) = (t.lock("l").await?, t.elect("e").await?);
    server.break_lock("l").await?;
    server.depose("e").await?;
    assert!(matches!((lock.put("k", "").await, leader.put("k", "").await), (Err(Error::Fenced), Err(Error::Fenced))));

    let mut config = t.config::<BTreeMap<String, u8>>("app/").allow_empty().live().await?;
    let mut web = t.live_services("web").await?;
    assert!([config.status(), web.status()].iter().all(|status| status.connected && status.age.is_some()));
    server.stop();
    assert!(!config.status_changed().await?.connected && !web.status_changed().await?.connected);
    server.start()?;
    assert!(config.status_changed().await?.connected && web.status_changed().await?.connected);
    let age = || config.status().age.unwrap();
    eventually("the value is confirmed again", TIMEOUT, async || age() < Duration::from_secs(1)).await;
    t.put("app/workers", "many").await?;
    eventually("a value that is kept grows old", TIMEOUT, async || age() > Duration::from_secs(5)).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn configuration_without_keys_keeps_the_last_good_value_and_file() -> Result<()> {
    let ((_server, t), data) = (start(), TempDataDir::new());
    std::fs::create_dir_all(data.path()).unwrap();
    let (file, config) = (data.path().join("app.json"), || t.config::<BTreeMap<String, u8>>("app/"));
    assert!(config().await.unwrap_err().to_string().contains("allow_empty"));
    let mut allowing = config().allow_empty().await?;
    t.put("app/workers", "3").await?;
    allowing.wait_for(|all| all.len() == 1).await.map(drop).unwrap();
    assert!(matches!(config().file(data.path().join("missing/app.json")).await, Err(Error::Invalid(_))));
    let keeping = config().file(&file).await?;
    t.delete_prefix("app/").await?;
    allowing.wait_for(BTreeMap::is_empty).await.map(drop).unwrap();
    let restarted = config().file(&file).await?;
    assert_eq!((keeping.borrow()["workers"], restarted.borrow()["workers"]), (3, 3));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn update_does_not_bring_back_a_key_without_its_ttl() -> Result<()> {
    let (_server, t) = start();
    t.put("session", "1").ttl(MINUTE).await?;
    let delete = || tokio::runtime::Handle::current().block_on(t.delete("session").into_future()).unwrap();
    let updated = t.update("session", |_| Some(tokio::task::block_in_place(delete).to_string())).await;
    assert!(matches!(updated, Err(Error::Conflict(None))), "{updated:?}");
    assert_eq!(t.get("session").await?, None);
    Ok(())
}

#[tokio::test]
async fn empty_prefix_is_refused_without_a_request() -> Result<()> {
    let t = Tenure::connect("127.0.0.1:1")?;
    assert!(matches!(t.delete_prefix("").await, Err(Error::Invalid(_))));
    assert!(matches!(t.txn().otherwise(Op::delete_prefix("")).await, Err(Error::Invalid(_))));
    assert!(matches!(t.apply("", [("a", "1")]).await, Err(Error::Invalid(_))));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn token_function_is_asked_for_each_request() -> Result<()> {
    let (server, _) = start();
    let api = Api::new(server.url().trim_start_matches("http://"));
    api.expect_status(201, "POST /v1/users", r#"{"name":"root","password":"long enough","roles":["root"]}"#).await;
    api.expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
    let token = Arc::new(Mutex::new(Ok::<_, &str>("expired".to_owned())));
    let source = Arc::clone(&token);
    let t =
        Tenure::builder(server.url()).token_fn(move || std::future::ready(source.lock().unwrap().clone())).build()?;
    assert!(matches!(t.put("k", "").await, Err(Error::Denied(_))));
    let log_in = || api.expect_status(200, "POST /v1/auth/login", r#"{"user":"root","password":"long enough"}"#);
    let login = log_in().await;
    *token.lock().unwrap() = Ok(login["token"].as_str().unwrap().to_owned());
    let mut config = t.config::<BTreeMap<String, u8>>("app/").allow_empty().live().await?;
    let bearer = format!("Bearer {}", login["token"].as_str().unwrap());
    api.with_header("authorization", &bearer).expect_status(200, "POST /v1/auth/logout", "").await;
    assert!(!config.status_changed().await?.connected);
    *token.lock().unwrap() = Ok(log_in().await["token"].as_str().unwrap().to_owned());
    t.put("app/workers", "3").await?;
    config.changed().await.expect("the watch has waited for a new token");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_comes_from_an_object_or_from_files_that_are_renewed() -> Result<()> {
    let [old, new] = [TempDataDir::new(), TempDataDir::new()];
    drop(Node::start_with_tls(&old, &["--tls-auto"]).await);
    let node = Node::start_with_tls(&new, &["--tls-auto"]).await;
    let [trusted, renewed] = [&old, &new].map(|data| data.path().join("tls/server.crt"));
    Tenure::builder(node.address()).tls(ClientTls::load_bundle(&renewed).unwrap()).build()?.put("k", "").await?;
    let t = Tenure::builder(node.address()).ca(&trusted).timeout(Duration::from_secs(2)).build()?;
    assert!(t.get("k").await.is_err());
    std::fs::copy(renewed, trusted).unwrap();
    eventually("the new file is loaded", TIMEOUT, async || t.get("k").await.is_ok()).await;
    Ok(())
}
