//! Whom a member serves while it requires neither logins nor client certificates, and clusters that are born closed. A
//! client on another host is played by a load balancer, which names that host with the PROXY protocol.

use super::tls::TestCa;
use super::{Credentials, MemberClient, TIMEOUT};
use crate::groups::RelayPair;
use crate::support::members::Cluster;
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually};
use serde_json::{Value, json};
use std::net::SocketAddr;
use tempfile::NamedTempFile;
use tenure_test_support::skip::is_skipped_unless_linux;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpSocket};

const BEHIND_BALANCER: [&str; 2] = ["--proxy-protocol", "127.0.0.2"];
const ROOT: Credentials = Credentials::Basic("root", "rootpw");
const NOBODY: Credentials = Credentials::Anonymous;

fn is_skipped() -> bool {
    is_skipped_unless_linux("clients on other hosts", "a second loopback address")
}

/// Returns a client whose connections seem to come from another host.
async fn connect_from_other_host(member: &str) -> MemberClient {
    let (member, balancer): (SocketAddr, _) =
        (member.parse().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let client = MemberClient::new(format!("http://{}", balancer.local_addr().unwrap()));
    tokio::spawn(async move {
        while let Ok((mut from, _)) = balancer.accept().await {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
            let Ok(mut to) = socket.connect(member).await else { continue };
            to.write_all(b"PROXY TCP4 192.0.2.7 192.0.2.1 40000 2379\r\n").await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut from, &mut to).await });
        }
    });
    client
}

async fn assert_loopback_only(client: &MemberClient, who: &Credentials, method: &str, target: &str) {
    let problem: Value = client.send_request(who, method, target, "").await.json().await.unwrap();
    assert_eq!((&problem["status"], &problem["code"]), (&json!(403), &json!("loopback-only")), "{target}: {problem}");
    let hint = problem["hint"].as_str().unwrap();
    assert!(hint.contains("auth enable") && hint.contains("--allow-open-access"), "{hint}");
}

fn write_file(content: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    file
}

fn password_flag(file: &NamedTempFile) -> String {
    format!("--initial-root-password-file={}", file.path().display())
}

#[tokio::test(flavor = "multi_thread")]
async fn open_member_serves_other_hosts_only_its_probes_until_it_requires_logins() {
    if is_skipped() {
        return;
    }
    let node = Node::start_with(&TempDataDir::new(), &BEHIND_BALANCER).await;
    let (local, remote) = (MemberClient::new(node.url()), connect_from_other_host(node.address()).await);
    assert_eq!(local.send_for_status(&NOBODY, "PUT", "/v1/kv/k", "v").await, 201);
    for (method, target) in [
        ("GET", "/v1/kv/k"),
        ("DELETE", "/v1/kv/k"),
        ("GET", "/v1/kv/k?ns=missing"),
        ("GET", "/v1/watch?key=k"),
        ("GET", "/v1/snapshot"),
        ("POST", "/v1/cluster/members"),
        ("PUT", "/v1/auth"),
    ] {
        assert_loopback_only(&remote, &NOBODY, method, target).await;
        assert_loopback_only(&remote, &ROOT, method, target).await;
    }
    for path in ["kv/range", "watch", "auth/enable"] {
        let text = remote.send_request(&NOBODY, "POST", &format!("/v3/{path}"), "{}").await.text().await.unwrap();
        assert!(text.contains("serves only its own host") && text.contains("--allow-open-access"), "{path}: {text}");
    }
    for probe in ["/livez", "/readyz", "/health", "/metrics", "/version"] {
        assert_eq!(remote.send_for_status(&NOBODY, "GET", probe, "").await, 200, "{probe}");
    }

    local.enable_auth().await;
    assert_eq!(remote.send_for_status(&ROOT, "GET", "/v1/kv/k", "").await, 200);
    assert_eq!(remote.send_for_status(&NOBODY, "GET", "/v1/kv/k", "").await, 401);
    let refusal = remote.send_request(&ROOT, "PUT", "/v1/auth", r#"{"enabled":false}"#).await.text().await.unwrap();
    assert!(refusal.contains("would refuse all clients on other hosts"), "{refusal}");
    assert_eq!(remote.send_for_status(&ROOT, "GET", "/v1/kv/k", "").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn consent_opens_a_member_to_other_hosts() {
    if is_skipped() {
        return;
    }
    let node = Node::start_with(&TempDataDir::new(), &[&BEHIND_BALANCER[..], &["--allow-open-access"]].concat()).await;
    let remote = connect_from_other_host(node.address()).await;
    assert_eq!(remote.send_for_status(&NOBODY, "PUT", "/v1/kv/k", "v").await, 201);
    let root = remote.enable_auth().await;
    assert_eq!(remote.send_for_status(&root, "PUT", "/v1/auth", r#"{"enabled":false}"#).await, 200);
    assert_eq!(remote.send_for_status(&NOBODY, "GET", "/v1/kv/k", "").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_relays_for_another_host_only_once_it_requires_logins() {
    if is_skipped() {
        return;
    }
    let pair = RelayPair::start(&BEHIND_BALANCER, &[]).await;
    let [relay, _] = pair.client_urls();
    let remote = connect_from_other_host(relay.trim_start_matches("http://")).await;
    let local = MemberClient::new(relay);
    assert_eq!(local.send_for_status(&NOBODY, "PUT", "/v1/kv/k?ns=team", "v").await, 201);
    assert_loopback_only(&remote, &NOBODY, "GET", "/v1/kv/k?ns=team").await;
    // A holder that finds authentication off does not serve a request that its relay has marked.
    let marked = local.http.get(format!("{}/v1/kv/k?ns=team", local.url)).header("tenure-needs-login", "true");
    assert_eq!(marked.send().await.unwrap().status(), 503);

    local.enable_auth().await;
    assert_eq!(remote.send_for_status(&ROOT, "GET", "/v1/kv/k?ns=team", "").await, 200);
    assert_eq!(remote.send_for_status(&NOBODY, "GET", "/v1/kv/k?ns=team", "").await, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_with_a_root_password_never_serves_without_a_login() {
    let file = write_file("\u{feff}rootpw\r\n");
    let mut cluster = Cluster::start(0, &[]).await;
    let members = [(); 3].map(|()| cluster.allocate_member());
    let list = members.map(|member| format!("n{}={}", member + 1, cluster.peer_url(member))).join(",");
    cluster.set_common_arguments(&["--initial-cluster", &list, &password_flag(&file)]);
    members.into_iter().for_each(|member| cluster.launch(member));
    let write_until_refused = async |member| {
        eventually("a login is required", TIMEOUT, async || {
            let answer = cluster.client(member).try_request("PUT", "/v1/kv/k", "v").await;
            let status = answer.map_or(503, |answer| answer.status().as_u16());
            assert!(matches!(status, 401 | 503), "{status}");
            status == 401
        })
        .await;
    };
    futures_util::future::join_all(members.map(write_until_refused)).await;
    let login = ["--user", "root", "--password-file", file.path().to_str().unwrap()];
    run_tenure(&cluster.client_address(2), &["--user", "root:rootpw", "get", "k"]).assert_exit_code(3);

    // The file neither resets a password nor undoes `auth disable`.
    run_tenure(&cluster.client_address(0), &[&login[..], &["auth", "disable"]].concat()).assert_exit_code(0);
    cluster.terminate(0).await;
    cluster.restart(0).await;
    run_tenure(&cluster.client_address(0), &["put", "k", "v"]).assert_exit_code(0);
    eventually("the warning", TIMEOUT, async || {
        cluster.log(0).contains("has no effect on a cluster that has been used")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn root_password_does_not_close_a_store_that_has_data() {
    let (file, data) = (write_file("rootpw"), TempDataDir::new());
    let node = Node::start_with(&data, &[]).await;
    run_tenure(node.address(), &["put", "k", "v"]).assert_exit_code(0);
    drop(node);
    let node = Node::start_with(&data, &[&password_flag(&file)]).await;
    run_tenure(node.address(), &["get", "k"]).assert_exit_code(0);
    let flag = password_flag(&file);
    drop((node, file));
    let node = Node::start_with(&data, &[&flag]).await;
    run_tenure(node.address(), &["get", "k"]).assert_exit_code(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_root_password_stops_the_start() {
    let mut cluster = Cluster::start(0, &["--password-min-length", "4"]).await;
    for content in ["", "\n", "abc\n", "first\nsecond\n"] {
        let file = write_file(content);
        let member = cluster.launch_new_member(&[&password_flag(&file)]);
        let log = cluster.wait_for_exit_and_read_log(member).await;
        assert!(log.contains("it must hold one line with a password of 4 to"), "{content:?}: {log}");
    }
    let member = cluster.launch_new_member(&["--initial-root-password-file", ""]);
    assert!(cluster.wait_for_exit_and_read_log(member).await.contains("name a file"));
}

#[tokio::test(flavor = "multi_thread")]
async fn member_that_requires_client_certificates_admits_no_member_without_a_credential() {
    let ca = TestCa::new();
    ca.run_cert_command(&["issue", "--server", "n1"]);
    let files = [("cert", "n1.crt"), ("key", "n1.key"), ("client-ca", "ca.crt")];
    let tls = files.map(|(flag, file)| format!("--tls-{flag}={}", ca.file_path(file)));
    let mut cluster = Cluster::start(0, &[]).await;
    // Consent to open access, as kubeadm's flags imply it, does not make such a member open.
    let closed = cluster.launch_new_member(&[&tls[0], &tls[1], &tls[2], "--allow-open-access"]);
    let stranger = cluster.launch_new_member(&["--join", &cluster.peer_url(closed)]);
    eventually("the refusal", TIMEOUT, async || cluster.log(stranger).contains("requires credentials to join")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_a_quorum_serves_stale_reads_by_the_rights_that_it_knows() {
    let mut cluster = Cluster::start(3, &[]).await;
    let client = MemberClient::new(format!("http://{}", cluster.client_address(0)));
    let root = client.enable_auth().await;
    client.add_role(&root, "app", &[("READ", "app/", "app0")]).await;
    client.add_user(&root, "ann", "pw", Some("app")).await;
    for key in ["app/color", "other"] {
        assert_eq!(client.send_for_status(&root, "PUT", &format!("/v1/kv/{key}"), "v").await, 201);
    }
    assert_eq!(client.send_for_status(&root, "POST", "/v1/namespaces", r#"{"name":"team"}"#).await, 201);
    assert_eq!(client.send_for_status(&root, "PUT", "/v1/kv/k?ns=team", "v").await, 201);
    let token = client.log_in("ann", "pw").await;
    assert_eq!(client.send_for_status(&token, "GET", "/v1/kv/app/color", "").await, 200);
    (1..3).for_each(|member| cluster.kill(member));
    eventually("the quorum is missed", TIMEOUT, async || {
        client
            .send_for_status(&token, "GET", "/v1/kv/app/color?consistency=stale&max_staleness=1s&timeout=200ms", "")
            .await
            == 503
    })
    .await;

    for ann in [token, Credentials::Basic("ann", "pw")] {
        assert_eq!(client.send_for_status(&ann, "GET", "/v1/kv/app/color?consistency=stale", "").await, 200);
        assert_eq!(client.send_for_status(&ann, "GET", "/v1/kv/other?consistency=stale", "").await, 403);
        assert_eq!(client.send_for_status(&ann, "GET", "/v1/watch?prefix=app/&initial", "").await, 200);
        assert_eq!(client.send_for_status(&ann, "GET", "/v1/auth/whoami?consistency=stale", "").await, 200);
    }
    assert_eq!(client.send_for_status(&NOBODY, "GET", "/v1/kv/app/color?consistency=stale", "").await, 401);
    assert_eq!(client.send_for_status(&ROOT, "GET", "/v1/kv/k?ns=team&consistency=stale", "").await, 200);
    let guess = Credentials::Basic("root", "wrong");
    assert_eq!(client.send_for_status(&guess, "GET", "/v1/kv/k?ns=team&consistency=stale", "").await, 503);
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_on_the_members_host_does_not_open_it() {
    let node = Node::start().await;
    let local = MemberClient::new(node.url());
    let send = async |path: &str, header: &str, client: &str, password: Option<&str>| {
        let request = local.http.post(format!("{}{path}", local.url)).header(header, client);
        let request = request.header("content-type", "application/json");
        let request = if password.is_some() { request.basic_auth("root", password) } else { request };
        let body = if path == "/v1/txn" { r#"{"then":[{"get":{"key":"k"}}]}"# } else { r#"{"key":"aw=="}"# };
        let response = request.body(body).send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    };
    let paths = ["/v1/txn", "/v3/kv/range"];
    for path in paths {
        for (header, client) in
            [("x-forwarded-for", "127.0.0.1, 192.0.2.7"), ("forwarded", "for=192.0.2.7"), ("x-real-ip", "192.0.2.7")]
        {
            let (_, text) = send(path, header, client, None).await;
            assert!(text.contains("serves only its own host"), "{path} {header}: {text}");
        }
        assert_eq!(send(path, "x-forwarded-for", "127.0.0.1", None).await.0, 200, "{path}");
    }
    let mut call = tonic::Request::new(crate::support::grpc::prefix_range_request("k"));
    call.metadata_mut().insert("x-forwarded-for", "192.0.2.7".parse().unwrap());
    let channel = crate::support::grpc::EtcdClient::connect(node.address()).await.0;
    let refusal = crate::support::grpc::etcd::kv_client::KvClient::new(channel).range(call).await.unwrap_err();
    assert!(refusal.message().contains("serves only its own host"), "{refusal}");

    local.enable_auth().await;
    for path in paths {
        assert_eq!(send(path, "x-forwarded-for", "192.0.2.7", Some("rootpw")).await.0, 200, "{path}");
    }
}
