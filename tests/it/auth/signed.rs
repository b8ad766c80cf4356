//! Signed tokens, as with etcd's `--auth-token=jwt`. `tests/system/oidc.sh` tests an identity provider's tokens.

use super::{Credentials, MemberClient, b64, start_node};
use crate::support::grpc::{self, EtcdClient};
use crate::support::members::Cluster;
use crate::support::{Node, eventually};
use serde_json::{Value, json};
use std::time::Duration;
use tenure_commands::client::etcd::pb::etcdserverpb as pb;
use tonic::Code;

/// Returns a value for `--auth-token`, and the directory of its new key.
fn create_jwt_option(ttl: &str) -> (String, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key.pem");
    std::fs::write(&key, tenure_net::tls::MemberKey::generate_pem().unwrap()).unwrap();
    (format!("jwt,sign-method=EdDSA,priv-key={},ttl={ttl}", key.display()), dir)
}

async fn start_node_with_jwt(ttl: &str) -> (Node, MemberClient, tempfile::TempDir) {
    let (option, dir) = create_jwt_option(ttl);
    let (node, door) = start_node(&["--auth-token", &option]).await;
    (node, door, dir)
}

#[tokio::test]
async fn signed_token_is_affected_only_by_changes_to_its_own_user() {
    let (node, door, _dir) = start_node_with_jwt("10m").await;
    let root = door.enable_auth().await;
    door.add_role(&root, "app", &[("READWRITE", "a", "b")]).await;
    door.add_user(&root, "ann", "pw", Some("app")).await;
    let ann = door.log_in("ann", "pw").await;
    let Credentials::Token(token) = &ann else { panic!("a token") };
    assert_eq!(token.split('.').count(), 3, "{token}");
    door.add_user(&root, "bob", "pw", Some("app")).await;
    door.add_role(&root, "other", &[("READ", "x", "")]).await;
    let put = json!({"key": b64("a1"), "value": b64("v")});
    door.call_etcd(&ann, "kv/put", put.clone()).await;
    assert_eq!(door.send_for_status(&ann, "GET", "/v1/kv/a1", "").await, 200);
    assert_eq!(door.send_for_status(&ann, "GET", "/v1/kv/x", "").await, 403);
    // Changes to the user's own roles or password do affect the token.
    door.call_etcd(&root, "auth/user/revoke", json!({"name": "ann", "role": "app"})).await;
    assert_eq!(door.call_etcd_for_error(&ann, "kv/put", put).await.1, "etcdserver: permission denied");
    door.call_etcd(&root, "auth/user/changepw", json!({"name": "ann", "password": "new"})).await;
    assert_eq!(door.send_for_status(&ann, "GET", "/v1/auth/whoami", "").await, 401);
    drop(node);
}

#[tokio::test]
async fn watch_stream_ends_when_its_signed_token_expires() {
    let (node, door, _dir) = start_node_with_jwt("3s").await;
    let Credentials::Token(token) = door.enable_auth().await else { panic!("a token") };
    let client = EtcdClient::connect(node.url().strip_prefix("http://").unwrap()).await;
    let create = pb::WatchCreateRequest { key: grpc::to_bytes("k"), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
    let asked = futures_util::StreamExt::chain(futures_util::stream::iter([create]), futures_util::stream::pending());
    let mut request = tonic::Request::new(asked);
    request.metadata_mut().insert("token", token.parse().unwrap());
    let mut watch = pb::watch_client::WatchClient::new(client.0.clone()).watch(request).await.unwrap().into_inner();
    assert!(watch.message().await.unwrap().unwrap().created);
    let ended = tokio::time::timeout(Duration::from_secs(30), watch.message()).await.expect("it ends");
    assert_eq!(ended.unwrap_err().code(), Code::Unauthenticated);
    let who = Credentials::Token(token);
    eventually("nothing new begins", crate::support::rest_client::TIMEOUT, async || {
        door.send_for_status(&who, "GET", "/v1/watch?prefix=k&wait=1ms", "").await == 401
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_that_is_behind_does_not_reject_the_token_of_a_new_namespace() {
    let (option, _dir) = create_jwt_option("10m");
    let cluster = Cluster::start_with_proxies(3, &["--auth-token", &option]).await;
    let leader = cluster.wait_for_leader().await;
    let follower = (leader + 1) % 3;
    let [ahead, behind] =
        [leader, follower].map(|at| MemberClient::new(format!("http://{}", cluster.client_address(at))));
    cluster.wait_for_feature_level().await;
    let root = ahead.enable_auth().await;
    assert_eq!(behind.send_for_status(&root, "GET", "/v1/kv/a", "").await, 404);

    cluster.net().isolate(follower, 3);
    assert_eq!(ahead.send_for_status(&root, "POST", "/v1/namespaces", r#"{"name":"team"}"#).await, 201);
    assert_eq!(
        ahead.send_for_status(&root, "POST", "/v1/users?ns=team", r#"{"name":"ann","password":"pw"}"#).await,
        201
    );
    // Only etcd's API issues signed tokens.
    let login = ahead.http.post(format!("{}/v3/auth/authenticate", ahead.url)).header("tenure-namespace", "team");
    let login: Value = login.body(r#"{"name":"ann","password":"pw"}"#).send().await.unwrap().json().await.unwrap();
    let token = login["token"].as_str().unwrap();
    assert_eq!(token.split('.').count(), 3, "{token}");
    let ann = Credentials::Token(token.to_owned());
    // A client tries another member after a 503, but gives up its token after a 401.
    assert_eq!(behind.send_for_status(&ann, "GET", "/v1/auth/whoami", "").await, 503);
    cluster.net().heal();
    let is_accepted = async || behind.send_for_status(&ann, "GET", "/v1/auth/whoami", "").await == 200;
    eventually("it has caught up", super::TIMEOUT, is_accepted).await;
}
