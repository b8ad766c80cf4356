//! Users, roles and tokens through the real APIs: etcd's rules and error texts, tokens that are valid on every member,
//! revocation, and no leaked secrets. `matrix` tests the rights for every route and method, and `audit` tests the audit
//! log.

mod accounts;
mod administration;
mod audit;
mod claims;
mod cli;
mod flood;
mod limits;
mod logout;
mod masked;
mod masked_clients;
pub(crate) mod matrix;
mod open_access;
mod plain_text;
mod signed;
pub(crate) mod tls;
mod unsettled;

use crate::support::members::Cluster;
use crate::support::{Node, TempDataDir, check_duration, eventually, http_client};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::{Method, RequestBuilder, Response};
use serde_json::{Value, json};
use std::path::Path;
use std::time::{Duration, Instant};
use tenure_test_support::zeros::len_without_trailing_zeros;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The time within which a revocation must end open watches, with a margin for a busy machine.
const REVOCATION_DEADLINE: Duration = Duration::from_secs(1);

/// The credentials that a request carries.
#[derive(Debug, Clone)]
enum Credentials {
    Anonymous,
    Token(String),
    Basic(&'static str, &'static str),
    /// A user of the namespace `team`, which only the header `Tenure-User-Namespace` names.
    InTeam(&'static str, &'static str),
}

impl Credentials {
    fn add_to_request(&self, request: RequestBuilder) -> RequestBuilder {
        match self {
            Self::Anonymous => request,
            Self::Token(token) => request.header("authorization", format!("Bearer {token}")),
            Self::Basic(user, password) => request.basic_auth(user, Some(password)),
            Self::InTeam(user, password) => {
                request.basic_auth(user, Some(password)).header("tenure-user-namespace", "team")
            }
        }
    }
}

/// An HTTP client for one member.
#[derive(Debug, Clone)]
struct MemberClient {
    http: reqwest::Client,
    url: String,
}

impl MemberClient {
    fn new(url: String) -> Self {
        Self { http: http_client(), url }
    }

    async fn send_request(&self, who: &Credentials, method: &str, target: &str, body: &str) -> Response {
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let patches = method == Method::PATCH && target.starts_with("/v1/kv/");
        let request = self.http.request(method, format!("{}{target}", self.url)).body(body.to_owned());
        let request = if patches { request.header("content-type", "application/merge-patch+json") } else { request };
        who.add_to_request(request).send().await.unwrap()
    }

    async fn send_for_status(&self, who: &Credentials, method: &str, target: &str, body: &str) -> u16 {
        self.send_request(who, method, target, body).await.status().as_u16()
    }

    /// Calls etcd's JSON gateway and expects success.
    async fn call_etcd(&self, who: &Credentials, path: &str, body: Value) -> Value {
        let answer = self.send_request(who, "POST", &format!("/v3/{path}"), &body.to_string()).await;
        let (status, text) = (answer.status(), answer.text().await.unwrap());
        assert_eq!(status, 200, "{path} {body}: {text}");
        serde_json::from_str(&text).unwrap()
    }

    /// Calls etcd's JSON gateway and expects an error. Returns its code and message.
    async fn call_etcd_for_error(&self, who: &Credentials, path: &str, body: Value) -> (i64, String) {
        let answer = self.send_request(who, "POST", &format!("/v3/{path}"), &body.to_string()).await;
        let (status, text) = (answer.status(), answer.text().await.unwrap());
        assert_ne!(status, 200, "{path} {body}: {text}");
        let error: Value = serde_json::from_str(&text).unwrap();
        (error["code"].as_i64().unwrap(), error["message"].as_str().unwrap().to_owned())
    }

    async fn log_in(&self, name: &str, password: &str) -> Credentials {
        let body = json!({"name": name, "password": password});
        let answer = self.call_etcd(&Credentials::Anonymous, "auth/authenticate", body).await;
        Credentials::Token(answer["token"].as_str().unwrap().to_owned())
    }

    /// Creates root, turns authentication on, and returns a token for root.
    async fn enable_auth(&self) -> Credentials {
        self.add_user(&Credentials::Anonymous, "root", "rootpw", None).await;
        self.call_etcd(&Credentials::Anonymous, "auth/user/grant", json!({"user": "root", "role": "root"})).await;
        self.call_etcd(&Credentials::Anonymous, "auth/enable", json!({})).await;
        self.log_in("root", "rootpw").await
    }

    async fn add_user(&self, by: &Credentials, name: &str, password: &str, role: Option<&str>) {
        self.call_etcd(by, "auth/user/add", json!({"name": name, "password": password})).await;
        if let Some(role) = role {
            self.call_etcd(by, "auth/user/grant", json!({"user": name, "role": role})).await;
        }
    }

    /// Creates a role with permissions on key ranges. An empty range end means a single key.
    async fn add_role(&self, by: &Credentials, name: &str, permissions: &[(&str, &str, &str)]) {
        self.call_etcd(by, "auth/role/add", json!({"name": name})).await;
        for (access, key, end) in permissions {
            let perm = json!({"permType": access, "key": b64(key), "range_end": b64(end)});
            self.call_etcd(by, "auth/role/grant", json!({"name": name, "perm": perm})).await;
        }
    }
}

pub(crate) fn b64(text: &str) -> String {
    STANDARD.encode(text)
}

async fn start_node(arguments: &[&str]) -> (Node, MemberClient) {
    let node = Node::start_with(&TempDataDir::new(), arguments).await;
    let door = MemberClient::new(node.url());
    (node, door)
}

#[tokio::test]
async fn user_and_role_management_matches_etcd_behavior_and_errors() {
    let (_node, door) = start_node(&[]).await;
    let anyone = Credentials::Anonymous;
    let status = door.call_etcd(&anyone, "auth/status", json!({})).await;
    assert_eq!((status.get("enabled"), &status["authRevision"]), (None, &"1".into()), "{status}");
    let not_enabled = (9, "etcdserver: authentication is not enabled".to_owned());
    assert_eq!(
        door.call_etcd_for_error(&anyone, "auth/authenticate", json!({"name": "a", "password": "b"})).await,
        not_enabled
    );
    let no_root = (9, "etcdserver: root user does not exist".to_owned());
    assert_eq!(door.call_etcd_for_error(&anyone, "auth/enable", json!({})).await, no_root);
    door.add_user(&anyone, "root", "rootpw", None).await;
    let no_role = (9, "etcdserver: root user does not have root role".to_owned());
    assert_eq!(door.call_etcd_for_error(&anyone, "auth/enable", json!({})).await, no_role);
    door.call_etcd(&anyone, "auth/role/add", json!({"name": "root"})).await;
    door.call_etcd(&anyone, "auth/user/grant", json!({"user": "root", "role": "root"})).await;
    door.call_etcd(&anyone, "auth/enable", json!({})).await;
    let root = door.log_in("root", "rootpw").await;
    let cases = [
        ("auth/user/add", json!({"name": "root", "password": "x"}), 9, "user name already exists"),
        ("auth/user/add", json!({"name": "", "password": "x"}), 3, "user name is empty"),
        ("auth/user/get", json!({"name": "no"}), 9, "user name not found"),
        ("auth/user/delete", json!({"name": "no"}), 9, "user name not found"),
        ("auth/user/delete", json!({"name": "root"}), 3, "invalid auth management"),
        ("auth/user/changepw", json!({"name": "no", "password": "x"}), 9, "user name not found"),
        ("auth/user/grant", json!({"user": "root", "role": "no"}), 9, "role name not found"),
        ("auth/user/revoke", json!({"name": "root", "role": "no"}), 9, "role is not granted to the user"),
        ("auth/user/revoke", json!({"name": "root", "role": "root"}), 3, "invalid auth management"),
        ("auth/role/add", json!({"name": "root"}), 9, "role name already exists"),
        ("auth/role/add", json!({"name": ""}), 3, "role name is empty"),
        ("auth/role/get", json!({"role": "no"}), 9, "role name not found"),
        ("auth/role/delete", json!({"role": "root"}), 3, "invalid auth management"),
        ("auth/role/grant", json!({"name": "root"}), 3, "permission not given"),
        ("auth/role/grant", json!({"name": "root", "perm": {"key": ""}}), 3, "invalid auth management"),
        ("auth/role/revoke", json!({"role": "root", "key": b64("a")}), 9, "permission is not granted to the role"),
        ("auth/authenticate", json!({"name": "root", "password": "x"}), 3, AUTH_FAILED_ERROR),
        ("auth/authenticate", json!({"name": "no", "password": "x"}), 3, AUTH_FAILED_ERROR),
    ];
    for (path, body, code, text) in cases {
        assert_eq!(door.call_etcd_for_error(&root, path, body).await, (code, format!("etcdserver: {text}")), "{path}");
    }
    let empty = (3, "etcdserver: user name is empty".to_owned());
    assert_eq!(door.call_etcd_for_error(&anyone, "kv/range", json!({"key": b64("a")})).await, empty);
    let invalid = (16, "etcdserver: invalid auth token".to_owned());
    let garbage = Credentials::Token("garbage.1".into());
    assert_eq!(door.call_etcd_for_error(&garbage, "kv/range", json!({"key": b64("a")})).await, invalid);
    door.add_role(&root, "app", &[("READ", "a", "b"), ("READWRITE", "k", ""), ("WRITE", "x", "\0")]).await;
    let role = door.call_etcd(&root, "auth/role/get", json!({"role": "app"})).await;
    let expected = json!([
        {"key": b64("a"), "range_end": b64("b")},
        {"permType": "READWRITE", "key": b64("k")},
        {"permType": "WRITE", "key": b64("x"), "range_end": b64("\0")},
    ]);
    assert_eq!(role["perm"], expected);
    door.add_user(&root, "ann", "annpw", Some("app")).await;
    assert_eq!(door.call_etcd(&root, "auth/user/list", json!({})).await["users"], json!(["ann", "root"]));
    assert_eq!(door.call_etcd(&root, "auth/role/list", json!({})).await["roles"], json!(["app", "root"]));
    let ann = door.log_in("ann", "annpw").await;
    assert_eq!(door.call_etcd(&ann, "auth/user/get", json!({"name": "ann"})).await["roles"], json!(["app"]));
    door.call_etcd(&ann, "auth/role/get", json!({"role": "app"})).await;
    let denied = (7, "etcdserver: permission denied".to_owned());
    assert_eq!(door.call_etcd_for_error(&ann, "auth/user/list", json!({})).await, denied);
    assert_eq!(door.call_etcd_for_error(&ann, "kv/put", json!({"key": b64("a")})).await, denied);
    door.call_etcd(&ann, "kv/put", json!({"key": b64("k"), "value": b64("v")})).await;
    door.call_etcd(&root, "auth/role/delete", json!({"role": "app"})).await;
    assert_eq!(door.call_etcd_for_error(&ann, "kv/put", json!({"key": b64("k")})).await, denied);
    door.call_etcd(&root, "auth/disable", json!({})).await;
    door.call_etcd(&anyone, "kv/put", json!({"key": b64("k")})).await;
    door.call_etcd(&garbage, "kv/put", json!({"key": b64("k")})).await;
}

const AUTH_FAILED_ERROR: &str = "authentication failed, invalid user ID or password";

#[tokio::test]
async fn rest_accepts_tokens_and_passwords_and_names_missing_permissions() {
    let (node, door) = start_node(&[]).await;
    let root = door.enable_auth().await;
    door.add_role(&root, "app", &[("READWRITE", "app/", "app0")]).await;
    door.add_user(&root, "ann", "p:w", Some("app")).await;
    let basic = Credentials::Basic("ann", "p:w");
    let token = door.log_in("ann", "p:w").await;
    for who in [&basic, &token, &basic] {
        assert_eq!(door.send_for_status(who, "PUT", "/v1/kv/app/a", "v").await / 100, 2);
        assert_eq!(door.send_for_status(who, "GET", "/v1/kv?prefix=app/", "").await, 200);
    }
    let problem = |answer: Response| async move {
        let (status, guard) = (answer.status().as_u16(), answer.headers().get("www-authenticate").cloned());
        (status, guard.is_some(), answer.json::<Value>().await.unwrap())
    };
    let (status, _, denied) = problem(door.send_request(&token, "PUT", "/v1/kv/other", "v").await).await;
    assert_eq!((status, &denied["code"], &denied["applied"]), (403, &"forbidden".into(), &"no".into()));
    assert_eq!((&denied["action"], &denied["key"]), (&"write".into(), &"other".into()));
    for who in [
        Credentials::Anonymous,
        Credentials::Basic("ann", "wrong"),
        Credentials::Basic("nobody", "p:w"),
        Credentials::Token("x".into()),
    ] {
        let (status, guard, refused) = problem(door.send_request(&who, "PUT", "/v1/kv/app/a", "v").await).await;
        assert_eq!((status, guard), (401, true), "{who:?}: {refused}");
        assert_eq!((&refused["code"], &refused["applied"]), (&"unauthenticated".into(), &"no".into()));
    }
    for open in ["/livez", "/readyz", "/health", "/version", "/metrics", "/openapi.yaml", "/"] {
        assert_eq!(door.send_for_status(&Credentials::Anonymous, "GET", open, "").await, 200, "{open}");
    }
    // A password change invalidates the cached password and existing tokens at once.
    door.call_etcd(&root, "auth/user/changepw", json!({"name": "ann", "password": "new"})).await;
    assert_eq!(door.send_for_status(&basic, "GET", "/v1/kv/app/a", "").await, 401);
    assert_eq!(door.send_for_status(&token, "GET", "/v1/kv/app/a", "").await, 401);
    assert_eq!(door.send_for_status(&Credentials::Basic("ann", "new"), "GET", "/v1/kv/app/a", "").await, 200);
    // Users and tokens survive a restart.
    let node = node.restart().await;
    let door = MemberClient::new(node.url());
    assert_eq!(door.send_for_status(&Credentials::Basic("ann", "new"), "GET", "/v1/kv/app/a", "").await, 200);
    assert_eq!(door.send_for_status(&root, "GET", "/v1/config", "").await, 200);
    assert_eq!(door.send_for_status(&Credentials::Anonymous, "GET", "/v1/kv/app/a", "").await, 401);
}

#[tokio::test]
async fn token_is_renewed_by_use_and_expires_when_idle() {
    let (_node, door) = start_node(&["--auth-token-ttl", "2s"]).await;
    let idle = door.enable_auth().await;
    let mut used = Instant::now();
    let root = door.log_in("root", "rootpw").await;
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(5) {
        let sent = Instant::now();
        match door.send_for_status(&root, "GET", "/v1/kv/a?consistency=stale", "").await {
            404 => used = sent,
            // On a busy machine, the test itself may have left the token idle.
            status => assert!(status == 401 && used.elapsed() >= Duration::from_secs(2), "{:?}", used.elapsed()),
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(door.send_for_status(&idle, "GET", "/v1/kv/a", "").await, 401);
    // A token expires even while nothing is written.
    eventually("an unused token ends", Duration::from_secs(20), async || {
        tokio::time::sleep(Duration::from_secs(5)).await;
        door.send_for_status(&root, "GET", "/v1/kv/a", "").await == 401
    })
    .await;
}

/// Reads a stream until it ends or its watch is cancelled, and returns the text.
async fn read_stream_to_end(mut stream: Response) -> String {
    let mut text = String::new();
    while let Ok(Some(chunk)) = tokio::time::timeout(TIMEOUT, stream.chunk()).await.expect("the stream ends") {
        text.push_str(&String::from_utf8_lossy(&chunk));
        if text.contains("\"canceled\":true") {
            break;
        }
    }
    text
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn revocation_applies_on_all_members_at_once_and_ends_open_watches() {
    let mut cluster = Cluster::start(3, &[]).await;
    let doors: Vec<MemberClient> =
        (0..3).map(|member| MemberClient::new(format!("http://{}", cluster.client_address(member)))).collect();
    let root = doors[0].enable_auth().await;
    for door in &doors {
        assert_eq!(
            door.send_for_status(&root, "PUT", "/v1/kv/app/a", "v").await / 100,
            2,
            "a token counts on every member"
        );
        assert_eq!(door.send_for_status(&Credentials::Anonymous, "GET", "/v1/kv/app/a", "").await, 401);
    }
    doors[1].add_role(&root, "app", &[("READ", "app/", "app0")]).await;
    doors[2].add_user(&root, "ann", "annpw", Some("app")).await;
    for round in 0..3 {
        let ann = doors[round].log_in("ann", "annpw").await;
        let (far, near) = (&doors[(round + 1) % 3], &doors[(round + 2) % 3]);
        let rest = far.send_request(&ann, "GET", "/v1/watch?prefix=app/", "").await;
        assert_eq!(rest.status(), 200);
        let create = json!({"create_request": {"key": b64("app/"), "range_end": b64("app0")}});
        let etcd = near.send_request(&ann, "POST", "/v3/watch", &create.to_string()).await;
        let watches = [tokio::spawn(read_stream_to_end(rest)), tokio::spawn(read_stream_to_end(etcd))];
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert!(watches.iter().all(|watch| !watch.is_finished()), "open while it may be");
        match round {
            0 => {
                doors[0]
                    .call_etcd(
                        &root,
                        "auth/role/revoke",
                        json!({"role": "app", "key": b64("app/"), "range_end": b64("app0")}),
                    )
                    .await
            }
            1 => doors[0].call_etcd(&root, "auth/user/revoke", json!({"name": "ann", "role": "app"})).await,
            _ => doors[0].call_etcd(&root, "auth/user/changepw", json!({"name": "ann", "password": "new"})).await,
        };
        let revoked = Instant::now();
        let refused = if round == 2 { 401 } else { 403 };
        for door in &doors {
            assert_eq!(door.send_for_status(&ann, "GET", "/v1/kv/app/a", "").await, refused, "round {round}");
        }
        for watch in watches {
            let text = watch.await.unwrap();
            check_duration("ending the watch", revoked.elapsed(), REVOCATION_DEADLINE);
            let word = if round == 2 {
                ["unauthenticated", "revision of auth store is old"]
            } else {
                ["forbidden", "permission denied"]
            };
            assert!(word.iter().any(|word| text.contains(word)), "round {round}: {text}");
        }
        match round {
            0 => {
                let perm = json!({"permType": "READ", "key": b64("app/"), "range_end": b64("app0")});
                doors[1].call_etcd(&root, "auth/role/grant", json!({"name": "app", "perm": perm})).await;
            }
            1 => drop(doors[1].call_etcd(&root, "auth/user/grant", json!({"user": "ann", "role": "app"})).await),
            _ => {}
        }
    }
    // Turning authentication on ends anonymous watches.
    doors[0].call_etcd(&root, "auth/disable", json!({})).await;
    for door in &doors[1..] {
        eventually("it is off everywhere", TIMEOUT, async || {
            door.send_for_status(&Credentials::Anonymous, "GET", "/v1/kv/app/a?consistency=stale", "").await == 200
        })
        .await;
    }
    let open = doors[1].send_request(&Credentials::Anonymous, "GET", "/v1/watch?prefix=app/", "").await;
    let watch = tokio::spawn(read_stream_to_end(open));
    doors[2].call_etcd(&Credentials::Anonymous, "auth/enable", json!({})).await;
    let enabled = Instant::now();
    assert!(watch.await.unwrap().contains("unauthenticated"));
    check_duration("ending the anonymous watch", enabled.elapsed(), REVOCATION_DEADLINE);
    doors[0].call_etcd(&log_in_as_root(&doors[0]).await, "auth/disable", json!({})).await;
    eventually("it is off everywhere", TIMEOUT, async || {
        doors[2].send_for_status(&Credentials::Anonymous, "GET", "/v1/kv/app/a?consistency=stale", "").await == 200
    })
    .await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

async fn log_in_as_root(door: &MemberClient) -> Credentials {
    door.log_in("root", "rootpw").await
}

fn collect_files_recursively(path: &Path, found: &mut Vec<std::path::PathBuf>) {
    for entry in std::fs::read_dir(path).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_files_recursively(&path, found);
        } else if path.is_file() {
            found.push(path);
        }
    }
}

/// Passwords and tokens must exist in plain text only on the client.
#[tokio::test]
async fn secrets_never_appear_in_wal_snapshots_metrics_or_logs() {
    let mut cluster =
        Cluster::start(1, &["--log-level", "debug", "--audit-log", "stderr", "--audit-reads", "all"]).await;
    let door = MemberClient::new(format!("http://{}", cluster.client_address(0)));
    let root = door.enable_auth().await;
    let passwords = ["canary-password-one", "canary-password-two", "canary-wrong-password"];
    door.add_user(&root, "ann", passwords[0], None).await;
    let ann = door.log_in("ann", passwords[0]).await;
    door.call_etcd(&root, "auth/user/changepw", json!({"name": "ann", "password": passwords[1]})).await;
    let again = door.log_in("ann", passwords[1]).await;
    let wrong = door
        .call_etcd_for_error(
            &Credentials::Anonymous,
            "auth/authenticate",
            json!({"name": "ann", "password": passwords[2]}),
        )
        .await;
    let basic = Credentials::Basic("ann", "canary-wrong-password");
    let mut said = format!("{wrong:?}");
    for who in [&ann, &again, &basic, &root] {
        said += &door.send_request(who, "PUT", "/v1/kv/denied", "v").await.text().await.unwrap();
        said += &door.send_request(who, "GET", "/v1/config", "").await.text().await.unwrap();
    }
    let backup = door.send_request(&root, "GET", "/v1/snapshot", "").await.bytes().await.unwrap();
    said += &door.send_request(&root, "GET", "/metrics", "").await.text().await.unwrap();
    cluster.terminate(0).await;
    said += &cluster.log(0);
    let mut secrets: Vec<String> = passwords.iter().map(|&password| password.to_owned()).collect();
    for who in [&ann, &again, &root] {
        let Credentials::Token(token) = who else { panic!("a token") };
        secrets.push(token.clone());
    }
    secrets.push("rootpw".into());
    let mut files = Vec::new();
    collect_files_recursively(&cluster.data_dir(0), &mut files);
    let contents: Vec<(String, Vec<u8>)> = files
        .iter()
        .map(|path| (path.display().to_string(), std::fs::read(path).unwrap()))
        .chain([("the backup".to_owned(), backup.to_vec()), ("what was said".to_owned(), said.into_bytes())])
        .collect();
    let holds = |content: &[u8], needle: &str| {
        content[..len_without_trailing_zeros(content)].windows(needle.len()).any(|part| part == needle.as_bytes())
    };
    assert!(contents.iter().any(|(place, content)| place.contains("wal") && holds(content, "ann")), "nothing was read");
    for (place, content) in &contents {
        for secret in &secrets {
            assert!(!holds(content, secret), "{secret} is in {place}");
        }
    }
}
