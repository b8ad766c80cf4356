//! Client TLS with certificates from `tenure cert`: which clients are admitted, as which user, and how the whole
//! configuration can change under load.

use crate::support::members::Cluster;
use crate::support::{Data, Node, binary, eventually};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tenure::net::tls::ClientFiles;
use tenure_cli::client::{Body, Client, Credentials, Endpoint, Error, Method, Options, Request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const WITHIN: Duration = Duration::from_secs(20);

/// A CA's directory.
#[derive(Clone)]
pub(crate) struct Office(Arc<TempDir>);

impl Office {
    pub(crate) fn found() -> Self {
        let office = Self(Arc::new(TempDir::new().unwrap()));
        office.cert(&["init"]);
        office
    }

    pub(crate) fn cert(&self, arguments: &[&str]) {
        let command = arguments[0];
        let made =
            Command::new(binary()).args(["cert", command, "--dir", &self.path("")]).args(&arguments[1..]).output();
        let made = made.unwrap();
        assert!(made.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&made.stderr));
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    fn server(&self, name: &str) -> [String; 4] {
        self.cert(&["issue", "--server", name]);
        let (certificate, key) = (self.path(&format!("{name}.crt")), self.path(&format!("{name}.key")));
        ["--tls-cert".to_owned(), certificate, "--tls-key".to_owned(), key]
    }

    fn client(&self, user: &str) -> ClientFiles {
        self.client_for(user, "1d")
    }

    fn client_for(&self, user: &str, lasts: &str) -> ClientFiles {
        self.cert(&["issue", "--client", user, "--lasts", lasts]);
        let file = |end: &str| Some(PathBuf::from(self.path(&format!("{user}.{end}"))));
        ClientFiles { certificate: file("crt"), key: file("key"), ..self.stranger() }
    }

    fn stranger(&self) -> ClientFiles {
        ClientFiles { authorities: Some(self.path("ca.crt").into()), ..ClientFiles::default() }
    }
}

fn text(body: &str) -> Body {
    Body::Inline(body.to_owned().into())
}

fn client(addresses: &[String], files: &ClientFiles) -> Client {
    let endpoints = Endpoint::parse_all(addresses.iter().map(String::as_str), files).unwrap();
    let (timeout, credentials) = (Duration::from_secs(10), Credentials::default());
    Client::new(Options { endpoints, timeout, send_timeout: false, credentials, namespace: None }).unwrap()
}

/// Clients that alternate writes and reads. None of their requests may fail.
struct Load {
    stop: CancellationToken,
    done: Arc<AtomicU64>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    fn start(addresses: &[String], files: &ClientFiles) -> Self {
        static LOADS: AtomicU64 = AtomicU64::new(0);
        let load = LOADS.fetch_add(1, Ordering::Relaxed);
        let (stop, done) = (CancellationToken::new(), Arc::new(AtomicU64::new(0)));
        let work = |number: usize| {
            let client = client(addresses, files);
            (0..number).for_each(|_| client.prefer_next());
            let (stop, done) = (stop.clone(), Arc::clone(&done));
            tokio::spawn(async move {
                while !stop.is_cancelled() {
                    let key = format!("/v1/kv/load/{load}/{number}");
                    let value = done.fetch_add(1, Ordering::Relaxed).to_string();
                    let put = Request::new(Method::Put, &key).body(text(&value));
                    client.send(&put).await.expect("a write");
                    let read = client.send(&Request::new(Method::Get, &key)).await.expect("a read");
                    assert_eq!(read.body, value);
                }
            })
        };
        let clients = (0..4).map(work).collect();
        Self { stop, done, clients }
    }

    /// Waits until the clients have made more than 20 further writes.
    async fn goes_on(&self) {
        let before = self.done.load(Ordering::Relaxed);
        eventually("clients work", WITHIN, async || self.done.load(Ordering::Relaxed) > before + 20).await;
    }

    async fn end(self) {
        self.goes_on().await;
        self.stop.cancel();
        for client in self.clients {
            client.await.expect("no request failed");
        }
    }
}

/// Calls etcd's JSON gateway with this client, and returns the response.
async fn called(client: &Client, path: &str, body: Value) -> Value {
    let request = Request::new(Method::Post, format!("/v3/{path}")).body(text(&body.to_string()));
    client.send(&request).await.unwrap_or_else(|error| panic!("{path}: {error}")).json().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificates_name_is_its_user() {
    let office = Office::found();
    let ca = office.path("ca.crt");
    let arguments = [&office.server("n1").map(String::from)[..], &["--tls-client-ca".to_owned(), ca]].concat();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).chain(["--tls-mode", "allow"]).collect();
    let node = Node::start_with(&Data::fresh(), &arguments).await;
    let address = [format!("https://{}", node.address())];
    let root = client(&address, &office.client("root"));
    called(&root, "auth/role/add", json!({"name": "app"})).await;
    let permission = json!({"permType": "READWRITE", "key": "YXBwLw==", "range_end": "YXBwMA=="});
    called(&root, "auth/role/grant", json!({"name": "app", "perm": permission})).await;
    for (name, role) in [("root", "root"), ("ann", "app")] {
        called(&root, "auth/user/add", json!({"name": name, "options": {"no_password": true}})).await;
        called(&root, "auth/user/grant", json!({"user": name, "role": role})).await;
    }
    called(&root, "auth/enable", json!({})).await;
    let ann = client(&address, &office.client("ann"));
    let put = |key: &str| Request::new(Method::Put, format!("/v1/kv/{key}")).body(text("1"));
    ann.send(&put("app/a")).await.unwrap();
    called(&ann, "kv/put", json!({"key": "YXBwL2I=", "value": "MQ=="})).await;
    let status = async |client: &Client, key: &str| {
        let refusal = client.send(&put(key)).await.unwrap_err();
        (refusal.problem().unwrap().status, refusal.to_string())
    };
    assert_eq!(status(&ann, "other").await.0, 403);
    let (code, words) = status(&client(&address, &office.client("bob")), "app/a").await;
    assert!(code == 401 && words.contains("bob"), "{code} {words}");
    let plain = client(&[node.url()], &ClientFiles::default());
    assert_eq!(status(&plain, "app/a").await.0, 401, "who shows nothing is nobody");
    root.send(&put("other")).await.unwrap();
}

/// The certificate check applies to the connection, and therefore to every route.
#[tokio::test(flavor = "multi_thread")]
async fn no_route_is_open_to_who_shows_no_good_certificate() {
    let (office, elsewhere) = (Office::found(), Office::found());
    let trusting = |files: ClientFiles| ClientFiles { authorities: office.stranger().authorities, ..files };
    let (good, revoked) = (office.client("ann"), office.client("gone"));
    office.cert(&["revoke", &office.path("gone.crt")]);
    let expired = office.client_for("late", "1s");
    let (ca, list) = (office.path("ca.crt"), office.path("ca.crl"));
    let of_clients = ["--tls-client-ca".to_owned(), ca, "--tls-client-crl".to_owned(), list];
    let arguments = [&office.server("n1")[..], &of_clients[..]].concat();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).chain(["--tls-mode", "allow"]).collect();
    let node = Node::start_with(&Data::fresh(), &arguments).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let address = [format!("https://{}", node.address())];
    let principals = [
        ("nobody", office.stranger(), false),
        ("of another authority", trusting(elsewhere.client("ann")), false),
        ("revoked", revoked, false),
        ("expired", expired, false),
        ("good", good, true),
    ];
    let of_etcd = ["/v3/kv/range", "/etcdserverpb.KV/Range"].map(|path| ("POST", path));
    let routes = tenure::api::ROUTES.iter().map(|route| (route.method, route.path)).chain(of_etcd);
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
            let answer = client(&address, files).send(&request).await;
            let is_in = matches!(answer, Ok(_) | Err(Error::Refused(_) | Error::NotTenure { .. }));
            if is_in != *gets_in {
                wrong.push(format!("{path} by {name}: {:?}", answer.err()));
            }
        }
    }
    assert!(wrong.is_empty(), "{} cells:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_changes_to_tls_while_its_clients_work() {
    let office = Office::found();
    let mut cluster = Cluster::start(3, &[]).await;
    let addresses: Vec<String> = (0..3).map(|member| cluster.client_address(member)).collect();
    let plain = Load::start(&addresses, &ClientFiles::default());
    let roll = async |cluster: &mut Cluster, mode: &str| {
        for member in 0..3 {
            let name = format!("n{}", member + 1);
            let settings = [&office.server(&name)[..], &["--tls-mode".to_owned(), mode.to_owned()]].concat();
            cluster.terminate(member).await;
            cluster.set(member, &settings);
            cluster.restart(member).await;
        }
    };
    roll(&mut cluster, "allow").await;
    let encrypted = Load::start(&addresses, &office.stranger());
    encrypted.goes_on().await;
    plain.end().await;
    let ca = reqwest::Certificate::from_pem(&std::fs::read(office.path("ca.crt")).unwrap()).unwrap();
    cluster.speak_tls(reqwest::Client::builder().tls_certs_only([ca]).build().unwrap());
    roll(&mut cluster, "require").await;
    encrypted.end().await;
    let refused = client(&addresses, &ClientFiles::default()).send(&Request::new(Method::Get, "/v1/status")).await;
    assert_eq!(refused.unwrap_err().problem().unwrap().code, "tls-required");
    cluster.one_hash(&[0, 1, 2]).await;
}

/// Replaces the files of the server certificate, the CA and the revocation list in turn.
#[tokio::test(flavor = "multi_thread")]
async fn everything_is_replaced_while_clients_work() {
    let (office, next) = (Office::found(), Office::found());
    let (ca, list) = (office.path("trusted.crt"), office.path("ca.crl"));
    std::fs::copy(office.path("ca.crt"), &ca).unwrap();
    let (ann, bob) = (office.client("ann"), office.client("bob"));
    office.client("gone");
    office.cert(&["revoke", &office.path("gone.crt")]);
    let settings = [&office.server("n1")[..], &["--tls-client-ca".into(), ca.clone(), "--tls-client-crl".into(), list]];
    let settings = settings.concat();
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let node = Node::start_secured(&Data::fresh(), &settings).await;
    let address = [format!("https://{}", node.address())];
    let load = Load::start(&address, &ann);
    load.goes_on().await;
    let subject_ends = async |client: &Client| {
        let status: Value = client.send(&Request::new(Method::Get, "/v1/status")).await.unwrap().json().unwrap();
        status["certificates"][0]["not_after"].as_str().unwrap().to_owned()
    };
    // Replace the server certificate.
    let asked = client(&address, &ann);
    let before = subject_ends(&asked).await;
    office.cert(&["issue", "--server", "n1", "--lasts", "100d"]);
    eventually("the new certificate is served", WITHIN, async || subject_ends(&asked).await != before).await;
    load.goes_on().await;
    // Rotate the CA: trust both at first, and later only the new one.
    let both = [std::fs::read(office.path("ca.crt")).unwrap(), std::fs::read(next.path("ca.crt")).unwrap()].concat();
    std::fs::write(&ca, both).unwrap();
    let of_next = ClientFiles { authorities: ann.authorities.clone(), ..next.client("ann") };
    let reaches = async |files: &ClientFiles| {
        client(&address, files).send(&Request::new(Method::Get, "/v1/status")).await.is_ok()
    };
    eventually("clients of the next authority get in", WITHIN, async || reaches(&of_next).await).await;
    let moved = Load::start(&address, &of_next);
    moved.goes_on().await;
    // Update the revocation list.
    assert!(reaches(&bob).await);
    office.cert(&["revoke", &office.path("bob.crt")]);
    eventually("who is revoked gets in no more", Duration::from_secs(2), async || !reaches(&bob).await).await;
    load.end().await;
    std::fs::copy(next.path("ca.crt"), &ca).unwrap();
    eventually("the former authority counts no more", WITHIN, async || !reaches(&ann).await).await;
    // An invalid file changes nothing, and is reported.
    std::fs::write(&ca, "no certificate").unwrap();
    let told = async || {
        let status = client(&address, &of_next).send(&Request::new(Method::Get, "/v1/status")).await.unwrap();
        let status: Value = status.json().unwrap();
        status["certificate_failure"].as_str().is_some_and(|why| why.contains("trusted.crt"))
            && status["alarms"] == json!(["certificate"])
    };
    eventually("the failure is told", WITHIN, told).await;
    moved.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_makes_its_own_certificate() {
    let data = Data::fresh();
    let node = Node::start_secured(&data, &["--auto-tls"]).await;
    let own = ClientFiles { authorities: Some(data.path().join("tls/server.crt")), ..ClientFiles::default() };
    let address = [format!("https://{}", node.address())];
    client(&address, &own).send(&Request::new(Method::Get, "/v1/status")).await.unwrap();
}

/// Behind a load balancer, the TLS handshake follows the PROXY header that names the client.
#[tokio::test(flavor = "multi_thread")]
async fn a_load_balancer_says_whose_connections_it_passes_on() {
    let office = Office::found();
    let settings = [&office.server("n1")[..], &["--proxy-protocol".into(), "127.0.0.0/8".into()]].concat();
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let node = Node::start_secured(&Data::fresh(), &settings).await;
    let say = async |first: &[u8]| {
        let mut stream = tokio::net::TcpStream::connect(node.address()).await.unwrap();
        stream.write_all(first).await.unwrap();
        stream.write_all(b"\x16\x03\x01\0\x05hello").await.unwrap();
        stream.read_to_end(&mut Vec::new()).await.ok();
    };
    say(b"PROXY TCP4 10.9.8.7 127.0.0.1 1 2\r\n").await;
    let told = async |words: [&str; 2]| node.log().iter().any(|line| words.iter().all(|word| line.contains(word)));
    eventually("the log names the client", WITHIN, async || told(["handshake failed", "10.9.8.7"]).await).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    say(b"").await;
    eventually("who says nothing is refused", WITHIN, async || told(["load balancer is refused", "PROXY"]).await).await;
}
