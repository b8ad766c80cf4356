//! Client TLS with certificates from `tenure cert`: which clients are admitted, as which user, and how the whole
//! configuration can change under load.

use crate::support::members::Cluster;
use crate::support::{Node, TempDataDir, binary_path, check_duration, eventually, http_client_builder};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tenure_commands::client::{Body, Client, Credentials, Endpoint, Error, Method, Options, Request};
use tenure_net::tls::ClientFiles;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const TIMEOUT: Duration = Duration::from_secs(20);

/// A CA's directory.
#[derive(Clone)]
pub(crate) struct TestCa(Arc<TempDir>);

impl TestCa {
    pub(crate) fn new() -> Self {
        let office = Self(Arc::new(TempDir::new().unwrap()));
        office.run_cert_command(&["init"]);
        office
    }

    pub(crate) fn run_cert_command(&self, arguments: &[&str]) {
        let command = arguments[0];
        let made = Command::new(binary_path())
            .args(["cert", command, "--dir", &self.file_path("")])
            .args(&arguments[1..])
            .output();
        let made = made.unwrap();
        assert!(made.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&made.stderr));
    }

    pub(crate) fn file_path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    fn issue_server_cert(&self, name: &str) -> [String; 4] {
        self.run_cert_command(&["issue", "--server", name]);
        let (certificate, key) = (self.file_path(&format!("{name}.crt")), self.file_path(&format!("{name}.key")));
        ["--tls-cert".to_owned(), certificate, "--tls-key".to_owned(), key]
    }

    fn issue_client_cert(&self, user: &str) -> ClientFiles {
        self.issue_client_cert_lasting(user, "1d")
    }

    fn issue_client_cert_lasting(&self, user: &str, lasts: &str) -> ClientFiles {
        self.run_cert_command(&["issue", "--client", user, "--lasts", lasts]);
        self.files_with_cert(user)
    }

    fn files_with_cert(&self, name: &str) -> ClientFiles {
        let file = |end: &str| Some(PathBuf::from(self.file_path(&format!("{name}.{end}"))));
        ClientFiles { certificate: file("crt"), key: file("key"), ..self.files_without_client_cert() }
    }

    fn files_without_client_cert(&self) -> ClientFiles {
        ClientFiles { authorities: Some(self.file_path("ca.crt").into()), ..ClientFiles::default() }
    }
}

fn text_body(body: &str) -> Body {
    Body::Inline(body.to_owned().into())
}

fn build_client(addresses: &[String], files: &ClientFiles) -> Client {
    let endpoints = Endpoint::parse_all(addresses.iter().map(String::as_str), files).unwrap();
    let (timeout, credentials) = (Duration::from_secs(10), Credentials::default());
    Client::new(Options { endpoints, timeout, send_timeout: false, credentials, namespace: None }).unwrap()
}

/// Clients that alternate writes and reads. None of their requests may fail.
struct ClientLoad {
    stop: CancellationToken,
    write_count: Arc<AtomicU64>,
    clients: Vec<JoinHandle<()>>,
}

impl ClientLoad {
    fn start(addresses: &[String], files: &ClientFiles) -> Self {
        static LOADS: AtomicU64 = AtomicU64::new(0);
        let load = LOADS.fetch_add(1, Ordering::Relaxed);
        let (stop, done) = (CancellationToken::new(), Arc::new(AtomicU64::new(0)));
        let work = |number: usize| {
            let client = build_client(addresses, files);
            (0..number).for_each(|_| client.switch_to_next_endpoint());
            let (stop, done) = (stop.clone(), Arc::clone(&done));
            tokio::spawn(async move {
                while !stop.is_cancelled() {
                    let key = format!("/v1/kv/load/{load}/{number}");
                    let value = done.fetch_add(1, Ordering::Relaxed).to_string();
                    let put = Request::new(Method::Put, &key).body(text_body(&value));
                    client.send(&put).await.expect("a write");
                    let read = client.send(&Request::new(Method::Get, &key)).await.expect("a read");
                    assert_eq!(read.body, value);
                }
            })
        };
        let clients = (0..4).map(work).collect();
        Self { stop, write_count: done, clients }
    }

    /// Waits until the clients have made more than 20 further writes.
    async fn wait_for_progress(&self) {
        let before = self.write_count.load(Ordering::Relaxed);
        eventually("clients work", TIMEOUT, async || self.write_count.load(Ordering::Relaxed) > before + 20).await;
    }

    async fn finish(self) {
        self.wait_for_progress().await;
        self.stop.cancel();
        for client in self.clients {
            client.await.expect("no request failed");
        }
    }
}

/// Calls etcd's JSON gateway with this client, and returns the response.
async fn call_etcd(client: &Client, path: &str, body: Value) -> Value {
    let request = Request::new(Method::Post, format!("/v3/{path}")).body(text_body(&body.to_string()));
    client.send(&request).await.unwrap_or_else(|error| panic!("{path}: {error}")).json().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn client_certificate_name_identifies_the_user() {
    let office = TestCa::new();
    let ca = office.file_path("ca.crt");
    let arguments =
        [&office.issue_server_cert("n1").map(String::from)[..], &["--tls-client-ca".to_owned(), ca]].concat();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).chain(["--tls-mode", "allow"]).collect();
    let node = Node::start_with(&TempDataDir::new(), &arguments).await;
    let address = [format!("https://{}", node.address())];
    let root = build_client(&address, &office.issue_client_cert("root"));
    call_etcd(&root, "auth/role/add", json!({"name": "app"})).await;
    let permission = json!({"permType": "READWRITE", "key": "YXBwLw==", "range_end": "YXBwMA=="});
    call_etcd(&root, "auth/role/grant", json!({"name": "app", "perm": permission})).await;
    for (name, role) in [("root", "root"), ("ann", "app")] {
        call_etcd(&root, "auth/user/add", json!({"name": name, "options": {"no_password": true}})).await;
        call_etcd(&root, "auth/user/grant", json!({"user": name, "role": role})).await;
    }
    call_etcd(&root, "auth/enable", json!({})).await;
    let ann = build_client(&address, &office.issue_client_cert("ann"));
    let put = |key: &str| Request::new(Method::Put, format!("/v1/kv/{key}")).body(text_body("1"));
    ann.send(&put("app/a")).await.unwrap();
    call_etcd(&ann, "kv/put", json!({"key": "YXBwL2I=", "value": "MQ=="})).await;
    let status = async |client: &Client, key: &str| {
        let refusal = client.send(&put(key)).await.unwrap_err();
        (refusal.problem().unwrap().status, refusal.to_string())
    };
    assert_eq!(status(&ann, "other").await.0, 403);
    let (code, words) = status(&build_client(&address, &office.issue_client_cert("bob")), "app/a").await;
    assert!(code == 401 && words.contains("bob"), "{code} {words}");
    let plain = build_client(&[node.url()], &ClientFiles::default());
    assert_eq!(status(&plain, "app/a").await.0, 401, "who shows nothing is nobody");
    root.send(&put("other")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn spiffe_id_identifies_the_user_instead_of_the_common_name() {
    const ID: &str = "spiffe://example.org/shop";
    let office = TestCa::new();
    let (ca, server) = (office.file_path("ca.crt"), office.issue_server_cert("n1"));
    let tls_flags = ["--tls-client-ca", &ca, "--tls-client-user", "uri", "--tls-mode", "allow"];
    let arguments: Vec<&str> = server.iter().map(String::as_str).chain(tls_flags).collect();
    let node = Node::start_with(&TempDataDir::new(), &arguments).await;
    let address = [format!("https://{}", node.address())];
    // Only server certificates take `--san`. They are valid for clients, too.
    office.run_cert_command(&["issue", "--server", "shop", "--san", ID]);
    let shop = build_client(&address, &office.files_with_cert("shop"));
    for name in ["root", ID] {
        call_etcd(&shop, "auth/user/add", json!({"name": name, "options": {"no_password": true}})).await;
        call_etcd(&shop, "auth/user/grant", json!({"user": name, "role": "root"})).await;
    }
    call_etcd(&shop, "auth/enable", json!({})).await;

    let put = Request::new(Method::Put, "/v1/kv/a").body(text_body("1"));
    shop.send(&put).await.unwrap();
    let without_uri = build_client(&address, &office.issue_client_cert("root"));
    assert_eq!(without_uri.send(&put).await.unwrap_err().problem().unwrap().status, 401);
}

/// The certificate check applies to the connection, and therefore to every route.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_route_rejects_tls_clients_without_a_valid_certificate() {
    let (office, elsewhere) = (TestCa::new(), TestCa::new());
    let trusting =
        |files: ClientFiles| ClientFiles { authorities: office.files_without_client_cert().authorities, ..files };
    let (good, revoked) = (office.issue_client_cert("ann"), office.issue_client_cert("gone"));
    office.run_cert_command(&["revoke", &office.file_path("gone.crt")]);
    let expired = office.issue_client_cert_lasting("late", "1s");
    let (ca, list) = (office.file_path("ca.crt"), office.file_path("ca.crl"));
    let of_clients = ["--tls-client-ca".to_owned(), ca, "--tls-client-crl".to_owned(), list];
    let arguments = [&office.issue_server_cert("n1")[..], &of_clients[..]].concat();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).chain(["--tls-mode", "allow"]).collect();
    let node = Node::start_with(&TempDataDir::new(), &arguments).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let address = [format!("https://{}", node.address())];
    let principals = [
        ("nobody", office.files_without_client_cert(), false),
        ("of another authority", trusting(elsewhere.issue_client_cert("ann")), false),
        ("revoked", revoked, false),
        ("expired", expired, false),
        ("good", good, true),
    ];
    let of_etcd = ["/v3/kv/range", "/etcdserverpb.KV/Range"].map(|path| ("POST", path));
    let routes = tenure_api::ROUTES.iter().map(|route| (route.method, route.path)).chain(of_etcd);
    let mut wrong = Vec::new();
    for (method, path) in routes {
        let method = match method {
            "PUT" => Method::Put,
            "POST" => Method::Post,
            "PATCH" => Method::Patch,
            "DELETE" => Method::Delete,
            _ => Method::Get,
        };
        // The unknown parameter keeps the request from having any effect.
        let request = Request::new(method, path.replace(['{', '}'], "")).with("nonsense", "1");
        for (name, files, gets_in) in &principals {
            let answer = build_client(&address, files).send(&request).await;
            let is_in = matches!(answer, Ok(_) | Err(Error::Refused(_) | Error::NotTenure { .. }));
            if is_in != *gets_in {
                wrong.push(format!("{path} by {name}: {:?}", answer.err()));
            }
        }
    }
    assert!(wrong.is_empty(), "{} cells:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn rolling_switch_to_tls_fails_no_client_request() {
    let office = TestCa::new();
    let mut cluster = Cluster::start(3, &[]).await;
    let addresses: Vec<String> = (0..3).map(|member| cluster.client_address(member)).collect();
    let plain = ClientLoad::start(&addresses, &ClientFiles::default());
    let roll = async |cluster: &mut Cluster, mode: &str| {
        for member in 0..3 {
            let name = format!("n{}", member + 1);
            let settings = [&office.issue_server_cert(&name)[..], &["--tls-mode".to_owned(), mode.to_owned()]].concat();
            cluster.terminate(member).await;
            cluster.set_member_arguments(member, &settings);
            cluster.restart(member).await;
        }
    };
    roll(&mut cluster, "allow").await;
    let encrypted = ClientLoad::start(&addresses, &office.files_without_client_cert());
    encrypted.wait_for_progress().await;
    plain.finish().await;
    let ca = reqwest::Certificate::from_pem(&std::fs::read(office.file_path("ca.crt")).unwrap()).unwrap();
    cluster.use_tls_client(http_client_builder().tls_certs_only([ca]).build().unwrap());
    roll(&mut cluster, "require").await;
    encrypted.finish().await;
    let refused =
        build_client(&addresses, &ClientFiles::default()).send(&Request::new(Method::Get, "/v1/status")).await;
    assert_eq!(refused.unwrap_err().problem().unwrap().code, "tls-required");
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
}

/// Replaces the files of the server certificate, the CA and the revocation list in turn.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn certificate_ca_and_crl_rotation_fails_no_client_request() {
    let (office, next) = (TestCa::new(), TestCa::new());
    let (ca, list) = (office.file_path("trusted.crt"), office.file_path("ca.crl"));
    std::fs::copy(office.file_path("ca.crt"), &ca).unwrap();
    let (ann, bob) = (office.issue_client_cert("ann"), office.issue_client_cert("bob"));
    office.issue_client_cert("gone");
    office.run_cert_command(&["revoke", &office.file_path("gone.crt")]);
    let settings =
        [&office.issue_server_cert("n1")[..], &["--tls-client-ca".into(), ca.clone(), "--tls-client-crl".into(), list]];
    let settings = settings.concat();
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let node = Node::start_with_tls(&TempDataDir::new(), &settings).await;
    let address = [format!("https://{}", node.address())];
    let load = ClientLoad::start(&address, &ann);
    load.wait_for_progress().await;
    let subject_ends = async |client: &Client| {
        let status: Value = client.send(&Request::new(Method::Get, "/v1/status")).await.unwrap().json().unwrap();
        status["certificates"][0]["not_after"].as_str().unwrap().to_owned()
    };
    // Replace the server certificate.
    let asked = build_client(&address, &ann);
    let before = subject_ends(&asked).await;
    office.run_cert_command(&["issue", "--server", "n1", "--lasts", "100d"]);
    eventually("the new certificate is served", TIMEOUT, async || subject_ends(&asked).await != before).await;
    load.wait_for_progress().await;
    // Rotate the CA: trust both at first, and later only the new one.
    let both =
        [std::fs::read(office.file_path("ca.crt")).unwrap(), std::fs::read(next.file_path("ca.crt")).unwrap()].concat();
    std::fs::write(&ca, both).unwrap();
    let of_next = ClientFiles { authorities: ann.authorities.clone(), ..next.issue_client_cert("ann") };
    let reaches = async |files: &ClientFiles| {
        build_client(&address, files).send(&Request::new(Method::Get, "/v1/status")).await.is_ok()
    };
    eventually("clients of the next authority get in", TIMEOUT, async || reaches(&of_next).await).await;
    let moved = ClientLoad::start(&address, &of_next);
    moved.wait_for_progress().await;
    // Update the revocation list.
    assert!(reaches(&bob).await);
    office.run_cert_command(&["revoke", &office.file_path("bob.crt")]);
    let revoked = std::time::Instant::now();
    eventually("the revoked certificate is refused", TIMEOUT, async || !reaches(&bob).await).await;
    check_duration("the revocation", revoked.elapsed(), Duration::from_secs(2));
    load.finish().await;
    std::fs::copy(next.file_path("ca.crt"), &ca).unwrap();
    eventually("the former authority counts no more", TIMEOUT, async || !reaches(&ann).await).await;
    // An invalid file changes nothing, and is reported.
    std::fs::write(&ca, "no certificate").unwrap();
    let told = async || {
        let status = build_client(&address, &of_next).send(&Request::new(Method::Get, "/v1/status")).await.unwrap();
        let status: Value = status.json().unwrap();
        status["certificate_failure"].as_str().is_some_and(|why| why.contains("trusted.crt"))
            && status["alarms"] == json!(["certificate"])
    };
    eventually("the failure is told", TIMEOUT, told).await;
    moved.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_tls_generates_a_working_server_certificate() {
    let data = TempDataDir::new();
    let node = Node::start_with_tls(&data, &["--auto-tls"]).await;
    let own = ClientFiles { authorities: Some(data.path().join("tls/server.crt")), ..ClientFiles::default() };
    let address = [format!("https://{}", node.address())];
    build_client(&address, &own).send(&Request::new(Method::Get, "/v1/status")).await.unwrap();
}

/// Behind a load balancer, the TLS handshake follows the PROXY header that names the client.
#[tokio::test(flavor = "multi_thread")]
async fn proxy_protocol_header_is_required_and_sets_the_client_address() {
    let office = TestCa::new();
    let settings = [&office.issue_server_cert("n1")[..], &["--proxy-protocol".into(), "127.0.0.0/8".into()]].concat();
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let node = Node::start_with_tls(&TempDataDir::new(), &settings).await;
    let say = async |first: &[u8]| {
        let mut stream = tokio::net::TcpStream::connect(node.address()).await.unwrap();
        stream.write_all(first).await.unwrap();
        stream.write_all(b"\x16\x03\x01\0\x05hello").await.unwrap();
        stream.read_to_end(&mut Vec::new()).await.ok();
    };
    say(b"PROXY TCP4 10.9.8.7 127.0.0.1 1 2\r\n").await;
    let told = async |words: [&str; 2]| node.log().iter().any(|line| words.iter().all(|word| line.contains(word)));
    eventually("the log names the client", TIMEOUT, async || told(["handshake failed", "10.9.8.7"]).await).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    say(b"").await;
    eventually("who says nothing is refused", TIMEOUT, async || {
        told(["refused a connection from a load balancer", "PROXY"]).await
    })
    .await;
}
