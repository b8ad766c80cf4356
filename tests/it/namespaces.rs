//! Namespaces are stores that share a log and nothing else. Every REST route that takes `ns`, and every etcd call, is
//! tried in one namespace with each way of addressing it, next to other namespaces that hold the same keys. A route
//! without a request in `auth::matrix` fails the test.

use crate::auth::b64;
use crate::auth::matrix::{self, GRPC_ONLY, find_cell, methods, rest};
use crate::contract::{CONTRACT, Operation};
use crate::support::grpc::{Etcd, etcd, listing, watching};
use crate::support::members::Cluster;
use crate::support::{Data, Node, binary, eventually, server};
use serde_json::{Value, json};
use std::time::Duration;
use tonic::Code;

struct Store {
    http: reqwest::Client,
    url: String,
    /// The `Host` header to send instead of the address.
    host: Option<String>,
    token: Option<String>,
}

impl Store {
    fn new(url: String) -> Self {
        Self { http: reqwest::Client::new(), url, host: None, token: None }
    }

    async fn ask(&self, method: &str, target: &str, body: &str) -> reqwest::Response {
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        let patches = method == reqwest::Method::PATCH && target.starts_with("/v1/kv/");
        let mut request = self.http.request(method, format!("{}{target}", self.url));
        if patches {
            request = request.header("content-type", "application/merge-patch+json");
        }
        if let Some(host) = &self.host {
            request = request.header("host", host);
        }
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        request.body(body.to_owned()).send().await.unwrap()
    }

    /// Sends a request that must succeed, and returns the JSON response.
    async fn done(&self, method: &str, target: &str, body: &str) -> Value {
        let answer = self.ask(method, target, body).await;
        let (status, text) = (answer.status(), answer.text().await.unwrap());
        assert!(status.is_success(), "{method} {target}: {status} {text}");
        serde_json::from_str(&text).unwrap_or(Value::Null)
    }

    /// Fills a namespace with leases, keys and claims. The values name the namespace.
    async fn fill(&self, namespace: &str) {
        self.fill_with(namespace, &["/v1/locks/m", "/v1/semaphores/m?limit=2", "/v1/elections/m"]).await;
    }

    async fn fill_with(&self, namespace: &str, claims: &[&str]) {
        let asked = |target: &str| within(target, namespace);
        for lease in LEASES {
            // The leader checkpoints longer leases now and then, which changes the namespace's hash.
            let grant = json!({"id": lease, "ttl": "60s"}).to_string();
            self.done("POST", &asked("/v1/leases"), &grant).await;
        }
        let value = json!({"of": format!("the {namespace} one")}).to_string();
        self.done("PUT", &asked("/v1/kv/m/key"), &value).await;
        self.done("PUT", &asked("/v1/kv/m/leased?lease=0000000000000077"), &value).await;
        for claim in claims {
            self.done("POST", &format!("{}&lease=0000000000000001", asked(claim)), "").await;
        }
    }

    /// Returns a summary of a namespace's state, to detect changes.
    async fn sum(&self, namespace: &str) -> Value {
        let mut all = self.done("GET", &format!("/v1/namespaces/{namespace}"), "").await;
        if namespace != "default" {
            all["hash"] = self.done("GET", &format!("/v1/hash?ns={namespace}"), "").await["hash"].clone();
        }
        all
    }
}

fn within(target: &str, namespace: &str) -> String {
    format!("{target}{}ns={namespace}", if target.contains('?') { '&' } else { '?' })
}

fn in_namespaces() -> impl Iterator<Item = &'static Operation> {
    CONTRACT.operations.iter().filter(|operation| operation.parameters.iter().any(|known| known["name"] == "ns"))
}

const LEASES: [&str; 2] = ["0000000000000077", "0000000000000001"];

/// How long to wait for a response that may never come.
const QUIET: Duration = Duration::from_millis(500);

/// A member with the namespaces `left` and `right`. `left` can be addressed by query, by port and by host name.
struct Neighbours {
    _node: Node,
    store: Store,
    by_port: Store,
    by_host: Store,
}

impl Neighbours {
    async fn start() -> Self {
        let free = std::net::SocketAddr::from(([127, 0, 0, 1], crate::support::ports::free_port()));
        let port = format!("left={free}");
        let arguments = ["--listen-namespace", &port, "--namespace-domain", "etcd.test"];
        let node = Node::start_with(&Data::fresh(), &arguments).await;
        let store = Store::new(node.url());
        store.done("POST", "/v1/namespaces", r#"{"name":"right"}"#).await;
        store.fill("right").await;
        store.fill("default").await;
        let by_host = Store { host: Some("left.etcd.test:2379".to_owned()), ..Store::new(node.url()) };
        Self { _node: node, store, by_port: Store::new(format!("http://{free}")), by_host }
    }

    async fn others(&self) -> [Value; 2] {
        [self.store.sum("right").await, self.store.sum("default").await]
    }

    /// Sends the request to a freshly filled `left`, once per way of addressing it, and returns the statuses. Checks
    /// that it neither reveals nor changes another namespace.
    async fn try_all(&self, claims: &[&str], (method, target, body): (&str, &str, &str)) -> Vec<u16> {
        for namespace in ["right", "default"] {
            for lease in LEASES {
                self.store.done("POST", &within(&format!("/v1/leases/{lease}/keepalive"), namespace), "").await;
            }
        }
        let before = self.others().await;
        let mut statuses = Vec::new();
        let by_query = within(target, "left");
        for (store, target) in [(&self.store, &*by_query), (&self.by_port, target), (&self.by_host, target)] {
            self.store.done("POST", "/v1/namespaces", r#"{"name":"left"}"#).await;
            self.store.fill_with("left", claims).await;
            // Some streams never end, or stay silent.
            let asked = async {
                let mut answer = store.ask(method, target, body).await;
                statuses.push(answer.status().as_u16());
                answer.chunk().await.ok().flatten()
            };
            let text = tokio::time::timeout(QUIET, asked).await.ok().flatten().unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            for other in ["the right one", "the default one", &b64("the right one"), &b64("the default one")] {
                assert!(!text.contains(other), "{method} {target} told of another: {text}");
            }
            assert_eq!(self.others().await, before, "after {method} {target}");
            self.store.done("DELETE", "/v1/namespaces/left?confirm=left", "").await;
        }
        statuses
    }
}

const CLAIMS: [&str; 3] = ["/v1/locks/m", "/v1/semaphores/m?limit=2", "/v1/elections/m"];

#[tokio::test]
async fn no_request_of_one_reaches_another() {
    let neighbours = Neighbours::start().await;
    let mut tried = 0;
    for operation in in_namespaces() {
        // An operation that takes a claim would block if the claim were already held.
        let waits = ["Acquire", "Hold", "Campaign"].iter().any(|asks| operation.id.ends_with(asks));
        let (target, body) = rest(&operation.id);
        // The matrix's requests for these operations would be refused here.
        let target = match operation.id.as_str() {
            "compact" => "/v1/compact?revision=2",
            "counterGet" | "counterAdd" => "/v1/counters/m/count",
            _ => target,
        };
        let claims = if waits { &[][..] } else { &CLAIMS[..] };
        let statuses = neighbours.try_all(claims, (&operation.method, target, body)).await;
        assert!(statuses.iter().all(|status| *status == statuses[0]), "{}: {statuses:?}", operation.id);
        let is_of_accounts = ["auth", "user", "role", "token", "restore"].iter().any(|of| operation.id.starts_with(of));
        assert!(is_of_accounts || statuses[0] < 300, "{} {target}: {statuses:?}", operation.id);
        tried += 1;
    }
    assert!(tried > 70, "{tried}");
}

#[tokio::test]
async fn no_call_of_etcds_reaches_another() {
    let neighbours = Neighbours::start().await;
    for method in methods().iter().filter(|method| !GRPC_ONLY.contains(&method.as_str())) {
        let (path, body) = matrix::etcd(method);
        let body = if method == "KV.Compact" { json!({"revision": "2"}) } else { body };
        let waits = ["Lock.Lock", "Election.Campaign"].contains(&&**method);
        let claims = if waits { &[][..] } else { &CLAIMS[..] };
        let statuses = neighbours.try_all(claims, ("POST", &format!("/v3/{path}"), &body.to_string())).await;
        assert!(statuses.windows(2).all(|two| two[0] == two[1]), "{method}: {statuses:?}");
        let is_the_clusters = method.starts_with("Cluster.Member") && method != "Cluster.MemberList"
            || ["Maintenance.MoveLeader", "Maintenance.Downgrade"].contains(&&**method);
        assert_eq!(is_the_clusters, statuses.first() == Some(&403), "{method}: {statuses:?}");
    }
}

/// etcd's clients select the namespace by host name alone. That must also work for watches and the member list.
#[tokio::test]
async fn by_host_name_there_is_a_whole_etcd() {
    let neighbours = Neighbours::start().await;
    let address = neighbours.store.url.strip_prefix("http://").unwrap();
    let missing = Etcd::named(address, "left.etcd.test").await.range(listing("a")).await.unwrap_err();
    assert_eq!((missing.code(), missing.message()), (Code::Unavailable, "etcdserver: there is no namespace left"));
    neighbours.store.done("POST", "/v1/namespaces", r#"{"name":"left"}"#).await;
    let [left, right] = ["left.etcd.test:2379", "right.etcd.test"].map(|host| Etcd::named(address, host));
    let (left, right) = (left.await, right.await);
    let mut watch = left.watch().await;
    watch.ask(etcd::watch_request::RequestUnion::CreateRequest(watching("a", 0))).await;
    assert!(watch.next().await.unwrap().created);
    let revision = right.put("a", "of the right one").await;
    assert!(revision > 3);
    assert_eq!(left.put("a", "of the left one").await, 2, "it counts for itself");
    let told = watch.next().await.unwrap();
    assert_eq!(told.events[0].kv.as_ref().unwrap().value, "of the left one");
    left.compact(2).await.unwrap();
    assert!(right.range(etcd::RangeRequest { revision, ..listing("a") }).await.is_ok());
    let mut cluster = etcd::cluster_client::ClusterClient::new(left.0.clone());
    let members = cluster.member_list(etcd::MemberListRequest::default()).await.unwrap().into_inner().members;
    assert_eq!(members[0].client_ur_ls, ["http://left.etcd.test:2379"], "whoever goes on there stays in it");
}

/// A namespace's limits on requests and watches affect only that namespace.
#[tokio::test]
async fn its_limits_hold_back_nobody_else() {
    let neighbours = Neighbours::start().await;
    let store = &neighbours.store;
    store.done("POST", "/v1/namespaces", r#"{"name":"left","max_requests":5,"max_watches":1}"#).await;
    let mut statuses = Vec::new();
    for _ in 0..20 {
        statuses.push(store.ask("GET", "/v1/kv?ns=left", "").await.status().as_u16());
    }
    let refused = statuses.iter().filter(|status| **status == 429).count();
    assert!(statuses[..5].iter().all(|status| *status == 200) && refused >= 5, "{statuses:?}");
    store.done("GET", "/v1/kv?ns=right", "").await;
    store.done("PATCH", "/v1/namespaces/left", r#"{"max_requests":null}"#).await;
    let watch = async |namespace: &str| store.ask("GET", &within("/v1/watch?prefix=", namespace), "").await;
    let first = watch("left").await;
    assert_eq!([first.status(), watch("left").await.status(), watch("right").await.status()], [200, 429, 200]);
    drop(first);
    let page = neighbours.by_host.ask("GET", "/metrics", "").await.text().await.unwrap();
    assert!(page.contains("etcd_debugging_mvcc_keys_total 0") && !page.contains("tenure_raft"), "{page}");
}

/// A request that names a missing namespace is refused, however it names it. It is never served from another namespace.
#[tokio::test]
async fn a_wrong_name_is_served_from_no_other() {
    let Neighbours { _node, mut store, by_port, .. } = Neighbours::start().await;
    assert_eq!(by_port.ask("GET", "/v1/kv/m/key", "").await.status(), 404);
    store.done("POST", "/v1/namespaces", r#"{"name":"left","hosts":["etcd.left.example"]}"#).await;
    let code = async |answer: reqwest::Response| {
        let problem: Value = answer.json().await.unwrap();
        (problem["code"].as_str().map(str::to_owned), problem["message"].as_str().map(str::to_owned))
    };
    let range = json!({"key": b64("m/key")}).to_string();
    for (host, name) in [("lefft.etcd.test", "lefft"), ("n1.left.etcd.test:2379", "n1.left")] {
        store.host = Some(host.to_owned());
        let refused = code(store.ask("GET", "/v1/kv/m/key", "").await).await;
        assert_eq!(refused.0.as_deref(), Some("namespace-not-found"), "{host}");
        let refused = code(store.ask("POST", "/v3/kv/range", &range).await).await;
        assert_eq!(refused.1, Some(format!("etcdserver: there is no namespace {name}")));
    }
    store.host = Some("ETCD.left.example.:1".to_owned());
    let own = code(store.ask("GET", "/v1/kv/m/key", "").await).await;
    assert_eq!(own.0.as_deref(), Some("key-not-found"), "its own is empty");
}

#[tokio::test]
async fn a_token_of_a_namespace_opens_that_one_only() {
    let node = Node::start().await;
    let mut store = Store::new(node.url());
    for name in ["left", "right"] {
        store.done("POST", "/v1/namespaces", &json!({"name": name}).to_string()).await;
    }
    store.fill("right").await;
    let made = store.done("POST", "/v1/tokens?ns=left", r#"{"name":"ci","roles":["root"]}"#).await;
    store.done("POST", "/v1/users", r#"{"name":"root","password":"rootpw","roles":["root"]}"#).await;
    store.done("PUT", "/v1/auth", r#"{"enabled":true}"#).await;
    store.token = made["token"].as_str().map(str::to_owned);
    store.fill("left").await;
    let mut wrong = Vec::new();
    for operation in &CONTRACT.operations {
        let (target, body) = rest(&operation.id);
        if matches!(operation.id.as_str(), "authLogout" | "leaseHold" | "leaseRevoke") {
            continue;
        }
        let mut look = async |target: &str, allowed: bool| {
            let status = store.ask(&operation.method, target, body).await.status().as_u16();
            if matches!(status, 401 | 403) == allowed {
                wrong.push(format!("{} {target}: {status}", operation.id));
            }
        };
        if operation.parameters.iter().any(|known| known["name"] == "ns") && find_cell(&operation.id, "nobody") != "yes"
        {
            look(target, true).await;
            look(&within(target, "left"), true).await;
            look(&within(target, "right"), false).await;
            look(&within(target, "default"), false).await;
        } else if operation.id != "authLogin" {
            look(target, find_cell(&operation.id, "no-role") == "yes").await;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    store.done("GET", "/v1/namespaces/left", "").await;
}

/// One namespace is restored on all members without affecting the others. Its backup also opens as a standalone store.
#[tokio::test]
async fn one_is_backed_up_and_restored_alone() {
    let cluster = Cluster::start(3, &[]).await;
    let store = Store::new(url(&cluster, 0));
    for name in ["left", "right", "copy"] {
        store.done("POST", "/v1/namespaces", &json!({"name": name, "max_keys": 50}).to_string()).await;
    }
    store.fill("left").await;
    store.fill("right").await;
    store.fill("default").await;
    store.done("POST", "/v1/users?ns=left", r#"{"name":"eve","roles":["root"]}"#).await;
    let backup = store.ask("GET", "/v1/snapshot?ns=left", "").await.bytes().await.unwrap();
    let whole = store.ask("GET", "/v1/snapshot", "").await.bytes().await.unwrap();
    store.done("PUT", "/v1/kv/later?ns=left", "v").await;
    let follow = async |namespace: &str| {
        let revision = store.done("GET", &format!("/v1/namespaces/{namespace}"), "").await["revision"].clone();
        let asked = format!("/v1/watch?prefix=&after={revision}&ns={namespace}");
        Store::new(url(&cluster, 1)).ask("GET", &asked, "").await
    };
    let (mut own, mut other) = (follow("left").await, follow("right").await);
    let restore = async |target: &str, backup: &[u8]| {
        let request = store.http.post(format!("{}/v1/restore?{target}", store.url)).body(backup.to_vec());
        let answer = request.header("content-type", "application/octet-stream").send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    };
    assert_eq!(restore("ns=left", &backup).await.0, 412, "without a word that it is meant");
    let before = [store.sum("right").await, store.sum("default").await];
    let restored = restore("ns=left&confirm=left", &backup).await;
    assert_eq!(restored.0, 200, "{restored:?}");
    assert_eq!([store.sum("right").await, store.sum("default").await], before);
    cluster.one_hash(&[0, 1, 2]).await;
    for member in 0..3 {
        let store = Store::new(url(&cluster, member));
        assert_eq!(store.ask("GET", "/v1/kv/later?ns=left", "").await.status(), 404);
        let value = store.ask("GET", "/v1/kv/m/key?ns=left", "").await.text().await.unwrap();
        assert!(value.contains("the left one"), "{value}");
    }
    let now = store.sum("left").await;
    assert_eq!([&now["max_keys"], &now["leases"]], [&json!(50), &json!(0)]);
    assert_eq!(store.done("GET", "/v1/users?ns=left", "").await["users"][0]["name"], "eve");
    let told = tokio::time::timeout(Duration::from_secs(5), own.chunk()).await.unwrap().unwrap().unwrap_or_default();
    let told = String::from_utf8_lossy(&told).into_owned();
    assert!(told.contains("reset") || told.contains("compacted"), "its watchers are told: {told}");
    store.done("PUT", "/v1/kv/m/next?ns=right", "v").await;
    let told = tokio::time::timeout(Duration::from_secs(5), other.chunk()).await.unwrap().unwrap().unwrap();
    let told = String::from_utf8_lossy(&told).into_owned();
    assert!(told.contains("m/next") && !told.contains("reset"), "{told}");
    // Restore into another namespace, then from a whole-cluster backup, and finally as a standalone store.
    assert_eq!(restore("ns=copy&confirm=copy", &backup).await.0, 200);
    assert!(store.ask("GET", "/v1/kv/m/key?ns=copy", "").await.text().await.unwrap().contains("the left one"));
    assert_eq!(restore("ns=right&confirm=right", &whole).await.0, 200);
    assert!(store.ask("GET", "/v1/kv/m/key?ns=right", "").await.text().await.unwrap().contains("the right one"));
    store.done("DELETE", "/v1/namespaces/copy?confirm=copy", "").await;
    store.done("POST", "/v1/namespaces", r#"{"name":"new"}"#).await;
    assert_eq!(restore("ns=new&confirm=new", &whole).await.0, 400, "the backup has no such namespace");
    cluster.one_hash(&[0, 1, 2]).await;
    let data = Data::fresh();
    let file = data.path().with_extension("snap");
    std::fs::write(&file, &backup).unwrap();
    let mut command = std::process::Command::new(binary());
    command.args(["snapshot", "restore", "--data-dir"]).arg(data.path()).arg(&file);
    let made = command.output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let node = Node::start_with(&data, &[]).await;
    let alone = Store::new(node.url());
    assert!(alone.ask("GET", "/v1/kv/m/key", "").await.text().await.unwrap().contains("the left one"));
    let all = alone.done("GET", "/v1/namespaces", "").await;
    assert_eq!([&all["namespaces"][0]["max_keys"], &all["namespaces"][1]], [&Value::Null, &Value::Null]);
    alone.fill("default").await;
}

fn url(cluster: &Cluster, member: usize) -> String {
    format!("http://{}", cluster.client_address(member))
}

#[tokio::test]
async fn namespaces_outlive_their_leader_and_every_restart() {
    let mut cluster = Cluster::start(3, &[]).await;
    let store = Store::new(url(&cluster, 0));
    store.done("POST", "/v1/namespaces", r#"{"name":"team-a","max_keys":50}"#).await;
    for member in 0..3 {
        // The write must succeed even on a member that has not applied the new namespace yet.
        let store = Store::new(url(&cluster, member));
        store.done("PUT", &format!("/v1/kv/{member}?ns=team-a"), "v").await;
    }
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let other = Store::new(url(&cluster, (leader + 1) % 3));
    eventually("there is a leader again", Duration::from_secs(20), async || {
        other.ask("PUT", "/v1/kv/after?ns=team-a", "v").await.status().is_success()
    })
    .await;
    let before = other.done("GET", "/v1/namespaces/team-a", "").await;
    for member in 0..3 {
        if member != leader {
            cluster.kill(member);
        }
    }
    (0..3).for_each(|member| cluster.relaunch(member));
    cluster.ready(&[0, 1, 2]).await;
    cluster.one_hash(&[0, 1, 2]).await;
    for member in 0..3 {
        let store = Store::new(url(&cluster, member));
        assert_eq!(store.done("GET", "/v1/namespaces/team-a", "").await, before);
        assert_eq!(store.ask("GET", "/v1/kv/after?ns=team-a", "").await.text().await.unwrap(), "v");
    }
}

#[test]
fn the_command_line_works_in_one() {
    let node = server();
    let run = |variables: &[(&str, &str)], words: &str| {
        let mut command = std::process::Command::new(binary());
        command.env_clear().env("TENURE_ENDPOINTS", node.url()).envs(variables.iter().copied());
        let output = command.args(words.split(' ')).stdin(std::process::Stdio::null()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), text)
    };
    let ran = |words: &str| run(&[], words);
    let does = |words: &str, expected: &str| {
        let (code, text) = ran(words);
        assert!(code == 0 && text.contains(expected), "{words}: {code} {text}");
    };
    does("namespace create team-a --max-keys 2 --max-history 7d", "namespace team-a is there");
    does("put color red", "");
    does("--ns team-a put color blue", "");
    does("get color", "red");
    does("get color --ns team-a", "blue");
    assert_eq!(run(&[("TENURE_NAMESPACE", "team-a")], "get color"), (0, "blue".to_owned()));
    does("get color --ns team-a --curl", "?ns=team-a");
    // Commands that use gRPC or build their own requests also honour the namespace.
    does("--ns team-a bench put -n 50 -c 1 --warm-up 0s --key-space 1 --key-prefix color", "");
    does("--ns team-a bench put --grpc -n 50 -c 1 --warm-up 0s --key-space 1 --key-prefix color", "");
    does("ns show default", "keys       1");
    does("ns ls", "of 2");
    does("ns set team-a --max-keys none --max-leases 5", "0 of 5");
    does("ns show team-a", "7d");
    // A command run under a lock inherits the namespace, so its write is fenced there.
    let own = binary().display().to_string();
    does(&format!("--ns team-a lock deploy -- {own} put shade dark"), "");
    does("--ns team-a get shade", "dark");
    does("--ns team-a token add ci --role root", "tnr_team-a.");
    assert_eq!(ran("get color --ns team-b").0, 3);
    assert_eq!(ran("token add ci").0, 2, "for whom?");
    let (code, text) = ran("ns delete team-a");
    assert!(code == 4 && text.contains("with its 3 keys") && text.contains("--confirm team-a"), "{code} {text}");
    does("ns delete team-a --confirm team-a", "team-a is gone");
    assert_eq!(ran("get color --ns team-a").0, 3);
}

#[tokio::test]
async fn a_header_names_one_that_is_there_or_the_request_is_refused() {
    let node = Node::start().await;
    let store = Store::new(node.url());
    store.done("POST", "/v1/namespaces", r#"{"name":"team-a"}"#).await;
    let put = async |query: &str, names: &[&[u8]]| {
        let mut request = store.http.put(format!("{}/v1/kv/a{query}", store.url)).body("1");
        for name in names {
            request = request.header("tenure-namespace", *name);
        }
        request.send().await.unwrap().status().as_u16()
    };
    assert_eq!(put("", &[b"team-a"]).await, 201);
    assert_eq!(put("?ns=default", &[b"team-a"]).await, 400);
    assert_eq!(put("", &[b"team-a", b"default"]).await, 400);
    for name in [b"team-b".as_slice(), b"", b"\xff"] {
        assert_eq!(put("", &[name]).await, 404, "{name:?}");
    }
    assert_eq!(store.ask("GET", "/v1/kv/a", "").await.status(), 404);
}
