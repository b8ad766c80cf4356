//! Signed tokens, as with etcd's `--auth-token=jwt`. `scripts/oidc.sh` tests an identity provider's tokens.

use super::{Credentials, MemberClient, b64, start_node};
use crate::support::grpc::{self, EtcdClient};
use crate::support::{Node, eventually};
use serde_json::json;
use std::time::Duration;
use tenure_cli::client::etcd::pb::etcdserverpb as pb;
use tonic::Code;

async fn start_node_with_jwt(ttl: &str) -> (Node, MemberClient, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key.pem");
    std::fs::write(&key, tenure::net::tls::MemberKey::generate_pem().unwrap()).unwrap();
    let option = format!("jwt,sign-method=EdDSA,priv-key={},ttl={ttl}", key.display());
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
    let ended = tokio::time::timeout(Duration::from_secs(10), watch.message()).await.expect("it ends");
    assert_eq!(ended.unwrap_err().code(), Code::Unauthenticated);
    let who = Credentials::Token(token);
    eventually("nothing new begins", crate::support::rest_client::TIMEOUT, async || {
        door.send_for_status(&who, "GET", "/v1/watch?prefix=k&wait=1ms", "").await == 401
    })
    .await;
}
