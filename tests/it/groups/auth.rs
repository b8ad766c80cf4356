//! With authentication on, the holder learns who a relayed client is. Only a member can tell it that.

use super::moves::{ROUND_TRIP, move_team, start_with_three_groups};
use super::{HOLDER, HOLDER_NAME, RELAY, RelayPair, read_header};
use crate::auth::tls::TestCa;
use crate::coordination::guards::log_in;
use crate::support::grpc::{EtcdClient, etcd, to_bytes};
use crate::support::rest_client::{Api, TIMEOUT, pick};
use crate::support::{eventually, http_client_builder};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http2::handshake;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr};
use tenure_test_support::skip::is_skipped_unless_linux;
use tokio::net::TcpStream;

/// A source address that differs from the one that the members use.
const CLIENT_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

pub(super) fn with_token(api: &Api, issued: &Value) -> Api {
    api.with_header("authorization", &format!("Bearer {}", issued["token"].as_str().unwrap()))
}

/// Sends a POST to the relay's path over plaintext HTTP/2.
async fn post_to_relay_path(address: &str, headers: &[(&str, &str)], body: &'static str) -> hyper::Response<Incoming> {
    let socket = TcpStream::connect(address).await.unwrap();
    let (mut sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(socket)).await.unwrap();
    tokio::spawn(connection);
    let request = hyper::Request::post(format!("http://{address}/tenure.peer.v1.Peer/Relay"));
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let response = sender.send_request(request.body(Full::new(Bytes::from(body))).unwrap());
    tokio::time::timeout(TIMEOUT, response).await.unwrap().unwrap()
}

fn is_grpc_refusal(response: &hyper::Response<Incoming>) -> bool {
    response.headers().get("grpc-status").is_some_and(|status| status != "0")
}

/// Returns the header `tenure-peer` with which the relay greets the holder. The ids in it are no secret.
async fn format_peer_hello(pair: &RelayPair) -> String {
    let (from, to) = (pair.relay.get("/v1/status").await, pair.holder.get("/v1/status").await);
    let format_identity = |status: &Value| ["cluster_id", "id"].map(|name| status[name].as_str().unwrap()).join(".");
    format!("1;{}.0;{}.0", format_identity(&from), format_identity(&to))
}

async fn check_peer_port_refuses_non_members(pair: &RelayPair, hello: &str) {
    let url = pair.cluster.peer_url(HOLDER);
    for headers in [&[][..], &[("tenure-peer", hello)]] {
        for body in ["", "a request"] {
            let response = post_to_relay_path(url.strip_prefix("http://").unwrap(), headers, body).await;
            assert!(is_grpc_refusal(&response), "VIOLATION: a caller that is not a member may relay: {response:?}");
        }
    }
}

async fn check_client_ports_believe_no_relay(pair: &RelayPair, hello: &str) {
    let headers = [
        ("tenure-peer", hello),
        ("forwarded", "for=127.0.0.9"),
        ("x-forwarded-for", "127.0.0.9"),
        ("x-forwarded-client-cert", "Subject=\"CN=root\""),
    ];
    for (member, api) in [(RELAY, &pair.relay), (HOLDER, &pair.holder)] {
        let address = pair.cluster.client_address(member);
        assert_eq!(post_to_relay_path(&address, &headers, "").await.status(), 404);
        let as_grpc = [&headers[..], &[("content-type", "application/grpc")]].concat();
        assert!(is_grpc_refusal(&post_to_relay_path(&address, &as_grpc, "").await));

        let request_id = format!("forged-{member}");
        let api = api.with_header("x-request-id", &request_id);
        let api = headers.iter().fold(api, |api, (name, value)| api.with_header(name, value));
        api.expect_status(401, "PUT /v1/kv/forged?ns=team", "v").await;
        let line = wait_for_audit_line(pair, HOLDER, &request_id).await;
        assert_eq!(pick(&line, &["user", "address"]), json!([null, "127.0.0.1"]), "{line}");
    }
}

/// Creates the cluster's `root` and the user `ann` of `team`, and turns authentication on.
pub(super) async fn enable_auth(pair: &RelayPair) {
    let relay = &pair.relay;
    relay.expect_status(201, "POST /v1/users", r#"{"name":"root","password":"rootpw","roles":["root"]}"#).await;
    relay.expect_status(201, "POST /v1/users?ns=team", r#"{"name":"ann","password":"annpw","roles":["root"]}"#).await;
    relay.expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
    for api in [relay, &pair.holder] {
        api.expect_status(401, "PUT /v1/kv/k?ns=team", "v").await;
    }
}

async fn check_namespace_user(pair: &RelayPair, root: &Api) {
    let login = r#"{"user":"ann","password":"annpw"}"#;
    let ann = with_token(&pair.relay, &pair.relay.expect_status(200, "POST /v1/auth/login?ns=team", login).await);
    // Only the token names the namespace.
    let response = ann.open("PUT /v1/kv/by-token", "v").await;
    assert_eq!((response.status().as_u16(), read_header(&response, "tenure-served-by")), (201, HOLDER_NAME));
    root.expect_status(200, "GET /v1/kv/by-token?ns=team", "").await;
    root.expect_status(404, "GET /v1/kv/by-token", "").await;
    let (status, problem) = ann.send("PUT /v1/kv/k?ns=default", "v").await;
    assert!(matches!(status, 401 | 403), "{problem}");
    assert_eq!(ann.get("/v1/cluster").await["members"].as_array().unwrap().len(), 2);
    assert_eq!(ann.get("/v1/groups").await["groups"][1]["members"], json!([HOLDER_NAME]));
    ann.expect_status(403, "POST /v1/groups", r#"{"members":["n1"]}"#).await;
    log_in(&pair.relay, "ann:annpw").expect_status(200, "GET /v1/kv/by-token?ns=team", "").await;
    ann.expect_status(200, "POST /v1/auth/logout", "").await;
    ann.expect_status(401, "GET /v1/kv/by-token", "").await;
}

async fn check_etcd_login(pair: &RelayPair, root: &Api) {
    let client = EtcdClient::connect(&pair.cluster.client_address(RELAY)).await;
    let mut login = tonic::Request::new(etcd::AuthenticateRequest { name: "ann".into(), password: "annpw".into() });
    login.metadata_mut().insert("tenure-namespace", "team".parse().unwrap());
    let token = etcd::auth_client::AuthClient::new(client.0.clone()).authenticate(login).await.unwrap().into_inner();
    let mut put = tonic::Request::new(etcd::PutRequest { key: to_bytes("by-etcd-token"), ..Default::default() });
    put.metadata_mut().insert("token", token.token.parse().unwrap());
    client.kv().put(put).await.unwrap();
    root.expect_status(200, "GET /v1/kv/by-etcd-token?ns=team", "").await;

    // A token begins with its namespace.
    let log_in_as = async |name: &str, password: &str| {
        let login = etcd::AuthenticateRequest { name: name.into(), password: password.into() };
        let answer = etcd::auth_client::AuthClient::new(client.0.clone()).authenticate(login).await;
        answer.ok().map(|answer| answer.into_inner().token.contains("team."))
    };
    assert_eq!(log_in_as("ann@team", "annpw").await, Some(true));
    assert_eq!(log_in_as("root@team", "rootpw").await, None, "that token would lead to `default`");
    assert_eq!(log_in_as("ann@missing", "annpw").await, None);
    root.expect_status(201, "POST /v1/users", r#"{"name":"ann@team","password":"otherpw"}"#).await;
    assert_eq!(log_in_as("ann@team", "otherpw").await, Some(false), "a user with that whole name comes first");
    root.expect_status(200, "DELETE /v1/users/ann@team", "").await;
}

/// A revocation must be in force in the group as soon as it is answered, so nothing here waits.
async fn check_revoked_roots(pair: &RelayPair, root: &Api) {
    let expect_everywhere = async |issued: &Value, status: u16| {
        for api in [&pair.relay, &pair.holder] {
            for (request, body) in [("PUT /v1/kv/by-token?ns=team", "v"), ("GET /v1/kv/by-token?ns=team", "")] {
                with_token(api, issued).expect_status(status, request, body).await;
            }
        }
    };
    let token = root.expect_status(201, "POST /v1/tokens", r#"{"name":"deploy","user":"root"}"#).await;
    expect_everywhere(&token, 200).await;
    root.expect_status(200, &format!("DELETE /v1/tokens/{}", token["id"].as_str().unwrap()), "").await;
    expect_everywhere(&token, 401).await;

    let token = root.expect_status(201, "POST /v1/tokens", r#"{"name":"bea","roles":["root"]}"#).await;
    expect_everywhere(&token, 200).await;
    root.expect_status(200, "PATCH /v1/users/bea", r#"{"roles":[]}"#).await;
    expect_everywhere(&token, 403).await;
}

fn find_audit_line(pair: &RelayPair, member: usize, request_id: &str) -> Option<Value> {
    let log = pair.cluster.log(member);
    let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.find(|line| line["request_id"] == request_id && line["api"].is_string())
}

async fn wait_for_audit_line(pair: &RelayPair, member: usize, request_id: &str) -> Value {
    eventually(request_id, TIMEOUT, async || find_audit_line(pair, member, request_id).is_some()).await;
    find_audit_line(pair, member, request_id).unwrap()
}

async fn check_certificates_and_audit(pair: &RelayPair, ca: &TestCa, root: &Api) {
    let read_file = |name: &str| std::fs::read(ca.file_path(name)).unwrap();
    for (subject, user, status) in [("ann@team", "ann", 201), ("root", "root", 201), ("eve", "eve", 401)] {
        ca.run_cert_command(&["issue", "--client", subject]);
        let pem = [read_file(&format!("{subject}.crt")), read_file(&format!("{subject}.key"))].concat();
        let http = http_client_builder()
            .tls_certs_only([reqwest::Certificate::from_pem(&read_file("ca.crt")).unwrap()])
            .identity(reqwest::Identity::from_pem(&pem).unwrap())
            .local_address(CLIENT_ADDRESS)
            .no_proxy()
            .timeout(TIMEOUT);
        let url = format!("https://{}/v1/kv/by-certificate/{user}?ns=team", pair.cluster.client_address(RELAY));
        let response = http.build().unwrap().put(url).header("x-request-id", user).body("v").send().await.unwrap();
        assert_eq!(response.status(), status, "{subject}: {:?}", response.text().await);
        let line = wait_for_audit_line(pair, HOLDER, user).await;
        assert_eq!(line["address"], CLIENT_ADDRESS.to_string(), "{line}");
        if status == 201 {
            assert_eq!(pick(&line, &["user", "by", "namespace"]), json!([user, "certificate", "team"]), "{line}");
        }
    }
    // Once the relay has logged a later request, it would have logged the relayed ones too.
    root.with_header("x-request-id", "local").expect_status(201, "PUT /v1/kv/local", "v").await;
    wait_for_audit_line(pair, RELAY, "local").await;
    assert_eq!(find_audit_line(pair, RELAY, "ann"), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn relay_passes_on_the_identity_of_its_client_and_no_other() {
    if is_skipped_unless_linux("the identity of a relayed client", "127.0.0.2") {
        return;
    }
    let ca = TestCa::new();
    ca.run_cert_command(&["issue", "--server", "member"]);
    let [certificate, key, authority] = ["member.crt", "member.key", "ca.crt"].map(|name| ca.file_path(name));
    let tls = ["--tls-cert", &certificate, "--tls-key", &key, "--tls-client-ca", &authority, "--tls-mode", "allow"];
    let pair = RelayPair::start(&[&tls[..], &["--audit-log", "stderr"]].concat(), &[]).await;
    let hello = format_peer_hello(&pair).await;
    check_peer_port_refuses_non_members(&pair, &hello).await;
    enable_auth(&pair).await;
    check_client_ports_believe_no_relay(&pair, &hello).await;
    let login = pair.relay.expect_status(200, "POST /v1/auth/login", r#"{"user":"root","password":"rootpw"}"#).await;
    let root = with_token(&pair.relay, &login);
    log_in(&pair.relay, "root:rootpw").expect_status(201, "PUT /v1/kv/by-password?ns=team", "v").await;
    check_namespace_user(&pair, &root).await;
    check_etcd_login(&pair, &root).await;
    check_revoked_roots(&pair, &root).await;
    check_certificates_and_audit(&pair, &ca, &root).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn relayed_grpc_login_waits_for_a_move() {
    let pair = start_with_three_groups().await;
    pair.relay.expect_status(200, "PATCH /v1/namespaces/team", r#"{"hosts":["team.etcd.test"]}"#).await;
    enable_auth(&pair).await;
    let client = EtcdClient::connect_with_host(&pair.cluster.client_address(RELAY), "team.etcd.test:2379").await;
    let log_in_as_ann = async || {
        let login = etcd::AuthenticateRequest { name: "ann".into(), password: "annpw".into() };
        etcd::auth_client::AuthClient::new(client.0.clone()).authenticate(login).await.unwrap();
    };
    let root = log_in(&pair.relay, "root:rootpw");
    for group in ROUND_TRIP {
        let has_moved = std::cell::Cell::new(false);
        let keep_logging_in = async {
            while !has_moved.get() {
                log_in_as_ann().await;
            }
        };
        tokio::join!(keep_logging_in, async {
            move_team(&root, group).await;
            has_moved.set(true);
        });
    }
}
