//! Namespaces are stores that share a log and nothing else. Every REST route that takes `ns`, and every etcd call, is
//! tried in one namespace with each way of addressing it, next to other namespaces that hold the same keys. A route
//! without a request in `auth::matrix` fails the test.

use crate::auth::b64;
use crate::auth::matrix::{self, GRPC_ONLY, find_expected_access, list_grpc_methods, sample_rest_request};
use crate::support::contract::{CONTRACT, Operation};
use crate::support::grpc::{EtcdClient, etcd, prefix_range_request, prefix_watch_request};
use crate::support::members::Cluster;
use crate::support::{Node, TempDataDir, binary_path, eventually, http_client, start_server};
use serde_json::{Value, json};
use std::time::Duration;
use tonic::Code;

struct RestClient {
    http: reqwest::Client,
    url: String,
    /// The `Host` header to send instead of the address.
    host: Option<String>,
    token: Option<String>,
}

impl RestClient {
    fn new(url: String) -> Self {
        Self { http: http_client(), url, host: None, token: None }
    }

    async fn send_request(&self, method: &str, target: &str, body: &str) -> reqwest::Response {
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
    async fn send_expecting_success(&self, method: &str, target: &str, body: &str) -> Value {
        let answer = self.send_request(method, target, body).await;
        let (status, text) = (answer.status(), answer.text().await.unwrap());
        assert!(status.is_success(), "{method} {target}: {status} {text}");
        serde_json::from_str(&text).unwrap_or(Value::Null)
    }

    /// Fills a namespace with leases, keys and claims. The values name the namespace.
    async fn populate_namespace(&self, namespace: &str) {
        self.populate_with_claims(namespace, &["/v1/locks/m", "/v1/semaphores/m?limit=2", "/v1/elections/m"]).await;
    }

    async fn populate_with_claims(&self, namespace: &str, claims: &[&str]) {
        let asked = |target: &str| add_namespace_param(target, namespace);
        for lease in LEASE_IDS {
            // The leader checkpoints longer leases now and then, which changes the namespace's hash.
            let grant = json!({"id": lease, "ttl": "60s"}).to_string();
            self.send_expecting_success("POST", &asked("/v1/leases"), &grant).await;
        }
        let value = json!({"of": format!("the {namespace} one")}).to_string();
        self.send_expecting_success("PUT", &asked("/v1/kv/m/key"), &value).await;
        self.send_expecting_success("PUT", &asked("/v1/kv/m/leased?lease=0000000000000077"), &value).await;
        for claim in claims {
            self.send_expecting_success("POST", &format!("{}&lease=0000000000000001", asked(claim)), "").await;
        }
    }

    /// Returns a summary of a namespace's state, to detect changes.
    async fn summarize_namespace(&self, namespace: &str) -> Value {
        let mut all = self.send_expecting_success("GET", &format!("/v1/namespaces/{namespace}"), "").await;
        if namespace != "default" {
            all["hash"] =
                self.send_expecting_success("GET", &format!("/v1/hash?ns={namespace}"), "").await["hash"].clone();
        }
        all
    }
}

fn add_namespace_param(target: &str, namespace: &str) -> String {
    format!("{target}{}ns={namespace}", if target.contains('?') { '&' } else { '?' })
}

fn list_namespaced_operations() -> impl Iterator<Item = &'static Operation> {
    CONTRACT.operations.iter().filter(|operation| operation.parameters.iter().any(|known| known["name"] == "ns"))
}

const LEASE_IDS: [&str; 2] = ["0000000000000077", "0000000000000001"];

/// How long to wait for a response that may never come.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(500);

/// A member with the namespaces `left` and `right`. `left` can be addressed by query, by port and by host name.
struct IsolationFixture {
    _node: Node,
    client: RestClient,
    port_client: RestClient,
    host_client: RestClient,
}

impl IsolationFixture {
    async fn start() -> Self {
        let free = std::net::SocketAddr::from(([127, 0, 0, 1], tenure_test_support::ports::free_port()));
        let port = format!("left={free}");
        let arguments = ["--listen-namespace", &port, "--namespace-domain", "etcd.test"];
        let node = Node::start_with(&TempDataDir::new(), &arguments).await;
        let store = RestClient::new(node.url());
        store.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"right"}"#).await;
        store.populate_namespace("right").await;
        store.populate_namespace("default").await;
        let by_host = RestClient { host: Some("left.etcd.test:2379".to_owned()), ..RestClient::new(node.url()) };
        Self {
            _node: node,
            client: store,
            port_client: RestClient::new(format!("http://{free}")),
            host_client: by_host,
        }
    }

    async fn summarize_other_namespaces(&self) -> [Value; 2] {
        [self.client.summarize_namespace("right").await, self.client.summarize_namespace("default").await]
    }

    /// Sends the request to a freshly filled `left`, once per way of addressing it, and returns the statuses. Checks
    /// that it neither reveals nor changes another namespace.
    async fn send_and_check_isolation(&self, claims: &[&str], (method, target, body): (&str, &str, &str)) -> Vec<u16> {
        for namespace in ["right", "default"] {
            for lease in LEASE_IDS {
                self.client
                    .send_expecting_success(
                        "POST",
                        &add_namespace_param(&format!("/v1/leases/{lease}/keepalive"), namespace),
                        "",
                    )
                    .await;
            }
        }
        let before = self.summarize_other_namespaces().await;
        let mut statuses = Vec::new();
        let by_query = add_namespace_param(target, "left");
        for (store, target) in [(&self.client, &*by_query), (&self.port_client, target), (&self.host_client, target)] {
            self.client.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"left"}"#).await;
            self.client.populate_with_claims("left", claims).await;
            // Some streams never end, or stay silent.
            let asked = async {
                let mut answer = store.send_request(method, target, body).await;
                statuses.push(answer.status().as_u16());
                answer.chunk().await.ok().flatten()
            };
            let text = tokio::time::timeout(SILENCE_TIMEOUT, asked).await.ok().flatten().unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            for other in ["the right one", "the default one", &b64("the right one"), &b64("the default one")] {
                assert!(!text.contains(other), "{method} {target} told of another: {text}");
            }
            assert_eq!(self.summarize_other_namespaces().await, before, "after {method} {target}");
            self.client.send_expecting_success("DELETE", "/v1/namespaces/left?confirm=left", "").await;
        }
        statuses
    }
}

const CLAIM_PATHS: [&str; 3] = ["/v1/locks/m", "/v1/semaphores/m?limit=2", "/v1/elections/m"];

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn rest_requests_never_read_or_change_another_namespace() {
    let neighbours = IsolationFixture::start().await;
    let mut tried = 0;
    for operation in list_namespaced_operations() {
        // An operation that takes a claim would block if the claim were already held.
        let waits = ["Acquire", "Hold", "Campaign"].iter().any(|asks| operation.id.ends_with(asks));
        let (target, body) = sample_rest_request(&operation.id);
        // The matrix's requests for these operations would be refused here.
        let target = match operation.id.as_str() {
            "compact" => "/v1/compact?revision=2",
            "counterGet" | "counterAdd" => "/v1/counters/m/count",
            _ => target,
        };
        let claims = if waits { &[][..] } else { &CLAIM_PATHS[..] };
        let statuses = neighbours.send_and_check_isolation(claims, (&operation.method, target, body)).await;
        assert!(statuses.iter().all(|status| *status == statuses[0]), "{}: {statuses:?}", operation.id);
        let is_of_accounts =
            ["auth", "user", "guest", "role", "token", "restore"].iter().any(|of| operation.id.starts_with(of));
        // This member has no backups. `backups::api` tests the isolation of a dry run.
        let may_fail = is_of_accounts || operation.id == "backupsDryRun";
        assert!(may_fail || statuses[0] < 300, "{} {target}: {statuses:?}", operation.id);
        tried += 1;
    }
    assert!(tried > 70, "{tried}");
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn etcd_calls_never_read_or_change_another_namespace() {
    let neighbours = IsolationFixture::start().await;
    for method in list_grpc_methods().iter().filter(|method| !GRPC_ONLY.contains(&method.as_str())) {
        let (path, body) = matrix::sample_etcd_request(method);
        let body = if method == "KV.Compact" { json!({"revision": "2"}) } else { body };
        let waits = ["Lock.Lock", "Election.Campaign"].contains(&&**method);
        let claims = if waits { &[][..] } else { &CLAIM_PATHS[..] };
        let statuses =
            neighbours.send_and_check_isolation(claims, ("POST", &format!("/v3/{path}"), &body.to_string())).await;
        assert!(statuses.windows(2).all(|two| two[0] == two[1]), "{method}: {statuses:?}");
        let is_the_clusters = method.starts_with("Cluster.Member") && method != "Cluster.MemberList"
            || ["Maintenance.MoveLeader", "Maintenance.Downgrade"].contains(&&**method);
        assert_eq!(is_the_clusters, statuses.first() == Some(&403), "{method}: {statuses:?}");
    }
}

/// etcd's clients select the namespace by host name alone. That must also work for watches and the member list.
#[tokio::test]
async fn etcd_clients_select_a_namespace_by_host_name() {
    let neighbours = IsolationFixture::start().await;
    let address = neighbours.client.url.strip_prefix("http://").unwrap();
    let missing = EtcdClient::connect_with_host(address, "left.etcd.test")
        .await
        .range(prefix_range_request("a"))
        .await
        .unwrap_err();
    assert_eq!((missing.code(), missing.message()), (Code::Unavailable, "etcdserver: namespace left does not exist"));
    neighbours.client.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"left"}"#).await;
    let [left, right] =
        ["left.etcd.test:2379", "right.etcd.test"].map(|host| EtcdClient::connect_with_host(address, host));
    let (left, right) = (left.await, right.await);
    let mut watch = left.open_watch().await;
    watch.send_request(etcd::watch_request::RequestUnion::CreateRequest(prefix_watch_request("a", 0))).await;
    assert!(watch.next().await.unwrap().created);
    let revision = right.put("a", "of the right one").await;
    assert!(revision > 3);
    assert_eq!(left.put("a", "of the left one").await, 2, "it counts for itself");
    let told = watch.next().await.unwrap();
    assert_eq!(told.events[0].kv.as_ref().unwrap().value, "of the left one");
    left.compact(2).await.unwrap();
    assert!(right.range(etcd::RangeRequest { revision, ..prefix_range_request("a") }).await.is_ok());
    let mut cluster = etcd::cluster_client::ClusterClient::new(left.0.clone());
    let members = cluster.member_list(etcd::MemberListRequest::default()).await.unwrap().into_inner().members;
    assert_eq!(members[0].client_ur_ls, ["http://left.etcd.test:2379"], "whoever goes on there stays in it");
}

/// A namespace's limits on requests and watches affect only that namespace.
#[tokio::test]
async fn namespace_limits_do_not_affect_other_namespaces() {
    let neighbours = IsolationFixture::start().await;
    let store = &neighbours.client;
    store.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"left","max_requests":5,"max_watches":1}"#).await;
    let mut statuses = Vec::new();
    for _ in 0..20 {
        statuses.push(store.send_request("GET", "/v1/kv?ns=left", "").await.status().as_u16());
    }
    let refused = statuses.iter().filter(|status| **status == 429).count();
    assert!(statuses[..5].iter().all(|status| *status == 200) && refused >= 5, "{statuses:?}");
    store.send_expecting_success("GET", "/v1/kv?ns=right", "").await;
    store.send_expecting_success("PATCH", "/v1/namespaces/left", r#"{"max_requests":null}"#).await;
    let watch = async |namespace: &str| {
        store.send_request("GET", &add_namespace_param("/v1/watch?prefix=", namespace), "").await
    };
    let first = watch("left").await;
    assert_eq!([first.status(), watch("left").await.status(), watch("right").await.status()], [200, 429, 200]);
    drop(first);
    let page = neighbours.host_client.send_request("GET", "/metrics", "").await.text().await.unwrap();
    assert!(page.contains("etcd_debugging_mvcc_keys_total 0") && !page.contains("tenure_raft"), "{page}");
}

/// A request that names a missing namespace is refused, however it names it. It is never served from another namespace.
#[tokio::test]
async fn unknown_namespace_never_falls_back_to_another() {
    let IsolationFixture { _node, client: mut store, port_client: by_port, .. } = IsolationFixture::start().await;
    assert_eq!(by_port.send_request("GET", "/v1/kv/m/key", "").await.status(), 404);
    store.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"left","hosts":["etcd.left.example"]}"#).await;
    let code = async |answer: reqwest::Response| {
        let problem: Value = answer.json().await.unwrap();
        (problem["code"].as_str().map(str::to_owned), problem["message"].as_str().map(str::to_owned))
    };
    let range = json!({"key": b64("m/key")}).to_string();
    for (host, name) in [("lefft.etcd.test", "lefft"), ("n1.left.etcd.test:2379", "n1.left")] {
        store.host = Some(host.to_owned());
        let refused = code(store.send_request("GET", "/v1/kv/m/key", "").await).await;
        assert_eq!(refused.0.as_deref(), Some("namespace-not-found"), "{host}");
        let refused = code(store.send_request("POST", "/v3/kv/range", &range).await).await;
        assert_eq!(refused.1, Some(format!("etcdserver: namespace {name} does not exist")));
    }
    store.host = Some("ETCD.left.example.:1".to_owned());
    let own = code(store.send_request("GET", "/v1/kv/m/key", "").await).await;
    assert_eq!(own.0.as_deref(), Some("key-not-found"), "its own is empty");
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn namespace_token_grants_access_only_to_its_namespace() {
    let node = Node::start().await;
    let mut store = RestClient::new(node.url());
    for name in ["left", "right"] {
        store.send_expecting_success("POST", "/v1/namespaces", &json!({"name": name}).to_string()).await;
    }
    store.populate_namespace("right").await;
    let made = store.send_expecting_success("POST", "/v1/tokens?ns=left", r#"{"name":"ci","roles":["root"]}"#).await;
    store.send_expecting_success("POST", "/v1/users", r#"{"name":"root","password":"rootpw","roles":["root"]}"#).await;
    store.send_expecting_success("PUT", "/v1/auth", r#"{"enabled":true}"#).await;
    store.token = made["token"].as_str().map(str::to_owned);
    store.populate_namespace("left").await;
    let mut wrong = Vec::new();
    for operation in &CONTRACT.operations {
        let (target, body) = sample_rest_request(&operation.id);
        if matches!(operation.id.as_str(), "authLogout" | "leaseHold" | "leaseRevoke") {
            continue;
        }
        let mut look = async |target: &str, allowed: bool| {
            let status = store.send_request(&operation.method, target, body).await.status().as_u16();
            if matches!(status, 401 | 403) == allowed {
                wrong.push(format!("{} {target}: {status}", operation.id));
            }
        };
        if operation.parameters.iter().any(|known| known["name"] == "ns")
            && find_expected_access(&operation.id, "nobody") != "yes"
        {
            look(target, true).await;
            look(&add_namespace_param(target, "left"), true).await;
            look(&add_namespace_param(target, "right"), false).await;
            look(&add_namespace_param(target, "default"), false).await;
        } else if operation.id != "authLogin" {
            look(target, find_expected_access(&operation.id, "ns-root") == "yes").await;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    store.send_expecting_success("GET", "/v1/namespaces/left", "").await;
}

/// One namespace is restored on all members without affecting the others. Its backup also opens as a standalone store.
#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn namespace_is_backed_up_and_restored_independently() {
    let cluster = Cluster::start(3, &["--quota-bytes", "3GiB"]).await;
    // The leader's settings are part of each namespace's hash, so they must not arrive during the restore. They can
    // come well after the feature level.
    cluster.wait_for_feature_level().await;
    let has_settings = async || cluster.status(0).await["quota_bytes"] == 3_u64 << 30;
    eventually("the leader's settings", Duration::from_secs(30), has_settings).await;
    let store = RestClient::new(member_url(&cluster, 0));
    for name in ["left", "right", "copy"] {
        store
            .send_expecting_success("POST", "/v1/namespaces", &json!({"name": name, "max_keys": 50}).to_string())
            .await;
    }
    store.populate_namespace("left").await;
    store.populate_namespace("right").await;
    store.populate_namespace("default").await;
    store.send_expecting_success("POST", "/v1/users?ns=left", r#"{"name":"eve","roles":["root"]}"#).await;
    let backup = store.send_request("GET", "/v1/snapshot?ns=left", "").await.bytes().await.unwrap();
    let whole = store.send_request("GET", "/v1/snapshot", "").await.bytes().await.unwrap();
    store.send_expecting_success("PUT", "/v1/kv/later?ns=left", "v").await;
    let follow = async |namespace: &str| {
        let revision =
            store.send_expecting_success("GET", &format!("/v1/namespaces/{namespace}"), "").await["revision"].clone();
        let asked = format!("/v1/watch?prefix=&after={revision}&ns={namespace}");
        RestClient::new(member_url(&cluster, 1)).send_request("GET", &asked, "").await
    };
    let (mut own, mut other) = (follow("left").await, follow("right").await);
    let restore = async |target: &str, backup: &[u8]| {
        let request = store.http.post(format!("{}/v1/restore?{target}", store.url)).body(backup.to_vec());
        let answer = request.header("content-type", "application/octet-stream").send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    };
    assert_eq!(restore("ns=left", &backup).await.0, 412, "without a word that it is meant");
    let before = [store.summarize_namespace("right").await, store.summarize_namespace("default").await];
    let restored = restore("ns=left&confirm=left", &backup).await;
    assert_eq!(restored.0, 200, "{restored:?}");
    assert_eq!([store.summarize_namespace("right").await, store.summarize_namespace("default").await], before);
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    for member in 0..3 {
        let store = RestClient::new(member_url(&cluster, member));
        assert_eq!(store.send_request("GET", "/v1/kv/later?ns=left", "").await.status(), 404);
        let value = store.send_request("GET", "/v1/kv/m/key?ns=left", "").await.text().await.unwrap();
        assert!(value.contains("the left one"), "{value}");
    }
    let now = store.summarize_namespace("left").await;
    assert_eq!([&now["max_keys"], &now["leases"]], [&json!(50), &json!(2)]);
    assert_eq!(store.send_expecting_success("GET", "/v1/users?ns=left", "").await["users"][0]["name"], "eve");
    let told = tokio::time::timeout(Duration::from_secs(5), own.chunk()).await.unwrap().unwrap().unwrap_or_default();
    let told = String::from_utf8_lossy(&told).into_owned();
    assert!(told.contains("reset") || told.contains("compacted"), "its watchers are told: {told}");
    store.send_expecting_success("PUT", "/v1/kv/m/next?ns=right", "v").await;
    let told = tokio::time::timeout(Duration::from_secs(5), other.chunk()).await.unwrap().unwrap().unwrap();
    let told = String::from_utf8_lossy(&told).into_owned();
    assert!(told.contains("m/next") && !told.contains("reset"), "{told}");
    // Restore into another namespace, then from a whole-cluster backup, and finally as a standalone store.
    assert_eq!(restore("ns=copy&confirm=copy", &backup).await.0, 200);
    assert!(store.send_request("GET", "/v1/kv/m/key?ns=copy", "").await.text().await.unwrap().contains("the left one"));
    assert_eq!(restore("ns=right&confirm=right", &whole).await.0, 200);
    assert!(
        store.send_request("GET", "/v1/kv/m/key?ns=right", "").await.text().await.unwrap().contains("the right one")
    );
    store.send_expecting_success("DELETE", "/v1/namespaces/copy?confirm=copy", "").await;
    store.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"new"}"#).await;
    assert_eq!(restore("ns=new&confirm=new", &whole).await.0, 400, "the backup has no such namespace");
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    let data = TempDataDir::new();
    let file = data.path().with_extension("snap");
    std::fs::write(&file, &backup).unwrap();
    let mut command = std::process::Command::new(binary_path());
    command.args(["snapshot", "restore", "--drop-leases", "--data-dir"]).arg(data.path()).arg(&file);
    let made = command.output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let node = Node::start_with(&data, &[]).await;
    let alone = RestClient::new(node.url());
    assert!(alone.send_request("GET", "/v1/kv/m/key", "").await.text().await.unwrap().contains("the left one"));
    let all = alone.send_expecting_success("GET", "/v1/namespaces", "").await;
    assert_eq!([&all["namespaces"][0]["max_keys"], &all["namespaces"][1]], [&Value::Null, &Value::Null]);
    alone.send_expecting_success("PUT", "/v1/kv/m/after", "v").await;
    alone.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"after"}"#).await;
    alone.populate_namespace("after").await;
}

fn member_url(cluster: &Cluster, member: usize) -> String {
    format!("http://{}", cluster.client_address(member))
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn namespaces_survive_leader_loss_and_full_restart() {
    let mut cluster = Cluster::start(3, &[]).await;
    let store = RestClient::new(member_url(&cluster, 0));
    store.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"team-a","max_keys":50}"#).await;
    for member in 0..3 {
        // The write must succeed even on a member that has not applied the new namespace yet.
        let store = RestClient::new(member_url(&cluster, member));
        store.send_expecting_success("PUT", &format!("/v1/kv/{member}?ns=team-a"), "v").await;
    }
    let leader = cluster.wait_for_leader().await;
    cluster.kill(leader);
    let other = RestClient::new(member_url(&cluster, (leader + 1) % 3));
    eventually("there is a leader again", Duration::from_secs(20), async || {
        other.send_request("PUT", "/v1/kv/after?ns=team-a", "v").await.status().is_success()
    })
    .await;
    let before = other.send_expecting_success("GET", "/v1/namespaces/team-a", "").await;
    for member in 0..3 {
        if member != leader {
            cluster.kill(member);
        }
    }
    (0..3).for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&[0, 1, 2]).await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    for member in 0..3 {
        let store = RestClient::new(member_url(&cluster, member));
        assert_eq!(store.send_expecting_success("GET", "/v1/namespaces/team-a", "").await, before);
        assert_eq!(store.send_request("GET", "/v1/kv/after?ns=team-a", "").await.text().await.unwrap(), "v");
    }
}

#[test]
fn cli_manages_and_selects_namespaces() {
    let node = start_server();
    let run = |variables: &[(&str, &str)], words: &str| {
        let mut command = std::process::Command::new(binary_path());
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
    does("namespace create team-a --max-keys 2 --max-history 7d", "created namespace team-a");
    does("put color red", "");
    does("--ns team-a put color blue", "");
    does("get color", "red");
    does("get color --ns team-a", "blue");
    assert_eq!(run(&[("TENURE_NAMESPACE", "team-a")], "get color"), (0, "blue".to_owned()));
    does("get color --ns team-a --curl", "?ns=team-a");
    // Commands that use gRPC or build their own requests also honour the namespace.
    does("--ns team-a bench put --in-place -n 50 -c 1 --warm-up 0s --key-space 1 --key-prefix color", "");
    does("--ns team-a bench put --in-place --grpc -n 50 -c 1 --warm-up 0s --key-space 1 --key-prefix color", "");
    does("ns show default", "keys       1");
    does("ns ls", "of 2");
    does("ns set team-a --max-keys none --max-leases 5", "0 of 5");
    does("ns show team-a", "7d");
    // A command run under a lock inherits the namespace, so its write is fenced there.
    let own = binary_path().display().to_string();
    does(&format!("--ns team-a lock deploy -- {own} put shade dark"), "");
    does("--ns team-a get shade", "dark");
    does("--ns team-a token add ci --role root", "tnr_team-a.");
    assert_eq!(ran("get color --ns team-b").0, 3);
    assert_eq!(ran("token add ci").0, 2, "for whom?");
    let (code, text) = ran("ns delete team-a");
    assert!(code == 4 && text.contains("and its 3 keys") && text.contains("--confirm team-a"), "{code} {text}");
    does("ns delete team-a --confirm team-a", "deleted namespace team-a");
    assert_eq!(ran("get color --ns team-a").0, 3);
}

#[tokio::test]
async fn namespace_header_must_name_exactly_one_existing_namespace() {
    let node = Node::start().await;
    let store = RestClient::new(node.url());
    store.send_expecting_success("POST", "/v1/namespaces", r#"{"name":"team-a"}"#).await;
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
    assert_eq!(put("", &[b""]).await, 400);
    for name in [b"team-b".as_slice(), b"\xff"] {
        assert_eq!(put("", &[name]).await, 404, "{name:?}");
    }
    assert_eq!(store.send_request("GET", "/v1/kv/a", "").await.status(), 404);
}
