//! The REST client of async tests. It must not know how its member was started.

use crate::node::Node;
use crate::wait::eventually;
use reqwest::header::HeaderMap;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

pub const TIMEOUT: Duration = Duration::from_secs(30);
pub const INVALID_PARAMETER: (u16, &str) = (400, "invalid-parameter");
/// Each kind of claim, with the parameters that let it have only one holder.
pub const KINDS: [(&str, &str); 3] = [("lock", ""), ("semaphore", "&limit=1"), ("election", "")];

/// The message prefix for a write that got no response at all.
pub const NO_ANSWER: &str = "no answer";

/// The outcome of a write, as far as the client knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Done,
    NotDone(String),
    Unknown(String),
}

/// Installs the default TLS provider. A reqwest client without its own TLS settings needs one, even if it never uses
/// TLS.
#[expect(deprecated, reason = "as in the product")]
pub fn install_tls_provider() {
    // This fails if a provider is installed already, which is fine.
    rustls::crypto::ring::default_provider().install_default().ok();
}

/// Configures an HTTP client without the system's proxy and CA certificates. Loading those certificates takes more CPU
/// time than most tests do.
pub fn http_client_builder() -> reqwest::ClientBuilder {
    install_tls_provider();
    reqwest::Client::builder().no_proxy().tls_certs_only([])
}

pub fn http_client() -> reqwest::Client {
    http_client_builder().build().expect("the client's settings are valid")
}

/// A REST client of one member. A request is written as `METHOD /target`, and a body that starts with `{` is JSON.
#[derive(Debug, Clone)]
pub struct Api {
    http: reqwest::Client,
    url: String,
    headers: HeaderMap,
}

impl Api {
    /// `endpoint` is a URL, or a host and port.
    pub fn new(endpoint: &str) -> Self {
        let scheme = if endpoint.contains("://") { "" } else { "http://" };
        Self::from_http_client(http_client(), format!("{scheme}{endpoint}"))
    }

    pub(crate) fn from_http_client(http: reqwest::Client, url: String) -> Self {
        Self { http, url, headers: HeaderMap::new() }
    }

    /// Returns a client that sends this header with every request.
    pub fn with_header(&self, name: &'static str, value: &str) -> Self {
        let mut api = self.clone();
        api.headers.insert(name, value.parse().unwrap());
        api
    }

    fn build_request(&self, method: &str, target: &str) -> RequestBuilder {
        let request =
            self.http.request(Method::from_bytes(method.as_bytes()).unwrap(), format!("{}{target}", self.url));
        request.timeout(2 * TIMEOUT).headers(self.headers.clone())
    }

    pub async fn try_request(&self, method: &str, target: &str, body: &str) -> reqwest::Result<Response> {
        let mut request = self.build_request(method, target).body(body.to_owned()).build()?;
        if body.starts_with('{') {
            request.headers_mut().entry("content-type").or_insert("application/json".parse().unwrap());
        }
        self.http.execute(request).await
    }

    pub async fn request(&self, method: &str, target: &str, body: &str) -> Response {
        self.try_request(method, target, body).await.expect("an answer")
    }

    pub async fn open(&self, request: &str, body: &str) -> Response {
        let (method, target) = request.split_once(' ').unwrap();
        self.request(method, target, body).await
    }

    /// Returns the status and the body. A body that is not JSON is returned as a string.
    pub async fn send(&self, request: &str, body: &str) -> (u16, Value) {
        let answer = self.open(request, body).await;
        let (status, text) = (answer.status().as_u16(), answer.text().await.unwrap());
        (status, serde_json::from_str(&text).unwrap_or_else(|_| json!(text)))
    }

    pub async fn expect_status(&self, status: u16, request: &str, body: &str) -> Value {
        let (found, answer) = self.send(request, body).await;
        assert_eq!(found, status, "{request} {body}: {answer}");
        answer
    }

    pub async fn expect_problem(&self, (status, code): (u16, &str), request: &str, body: &str) -> Value {
        let problem = self.expect_status(status, request, body).await;
        assert_eq!(problem["code"], code, "{request} {body}: {problem}");
        problem
    }

    pub async fn get(&self, target: &str) -> Value {
        self.expect_status(200, &format!("GET {target}"), "").await
    }

    pub async fn put(&self, key: &str, value: &str) -> Outcome {
        let answer = match self.try_request("PUT", &format!("/v1/kv/{key}"), value).await {
            Ok(answer) => answer,
            Err(error) if error.is_connect() => return Outcome::NotDone(error.to_string()),
            Err(error) => return Outcome::Unknown(format!("{NO_ANSWER}: {error:?}")),
        };
        let status = answer.status();
        if status.is_success() {
            return Outcome::Done;
        }
        let problem: Value = answer.json().await.unwrap_or_default();
        match problem["applied"].as_str() {
            Some("no") => Outcome::NotDone(format!("{status} {problem}")),
            _ => Outcome::Unknown(format!("{status} {problem}")),
        }
    }

    pub async fn get_bytes(&self, target: &str) -> Vec<u8> {
        self.request("GET", target, "").await.bytes().await.unwrap().to_vec()
    }

    pub async fn post_bytes(&self, target: &str, body: Vec<u8>) -> Response {
        let request = self.build_request("POST", target);
        request.header("content-type", "application/octet-stream").body(body).send().await.unwrap()
    }

    /// Does a linearizable read. Returns `None` if the key is missing or the request fails.
    pub async fn read_key(&self, key: &str) -> Option<String> {
        let answer = self.try_request("GET", &format!("/v1/kv/{key}"), "").await.ok()?;
        match answer.status() {
            StatusCode::OK => answer.text().await.ok(),
            _ => None,
        }
    }

    /// Returns a log time that is later than all writes so far, and earlier than all that follow.
    ///
    /// Below feature level 10, log time may differ from the wall clock, so the test's own clock cannot stand in for it.
    pub async fn mark_log_time(&self) -> String {
        eventually("history has times, which a new cluster turns on by itself", 2 * TIMEOUT, async || {
            self.send("GET /v1/status", "").await.1["feature_level"].as_u64() >= Some(3)
        })
        .await;
        let next_millisecond = || tokio::time::sleep(Duration::from_millis(3));
        assert_eq!(self.put("moment", "").await, Outcome::Done);
        next_millisecond().await;
        self.expect_status(200, "DELETE /v1/kv/moment", "").await;
        next_millisecond().await;
        let history = self.get("/v1/history/moment?limit=1").await;
        history["items"][0]["at"].as_str().expect("the time of the deletion").to_owned()
    }

    pub async fn read_revision(&self) -> Value {
        self.get("/v1/kv?count_only").await["revision"].take()
    }

    pub async fn wait_until_missing(&self, target: &str) {
        let request = format!("GET {target}");
        eventually(&format!("{target} is gone"), TIMEOUT, async || self.send(&request, "").await.0 == 404).await;
    }

    /// Waits until `name` has neither a holder nor a waiter.
    pub async fn wait_until_unclaimed(&self, kind: &str, name: &str) {
        let target = format!("/v1/kv?prefix=_tenure/{kind}s/{name}/&count_only");
        eventually(&format!("the {kind} has no claims"), TIMEOUT, async || self.get(&target).await["count"] == 0).await;
    }

    /// Waits for the expiry of a key that is put now. Every older lease with this TTL needs a renewal to outlive it.
    pub async fn wait_for_ttl(&self, ttl: &str) {
        self.expect_status(201, &format!("PUT /v1/kv/timer?ttl={ttl}"), "").await;
        self.wait_until_missing("/v1/kv/timer").await;
    }

    /// Sends a request, checks that it has restarted the TTL of `lease`, and returns the answer.
    pub async fn expect_renewal(&self, lease: &Value, status: u16, request: &str, body: &str) -> Value {
        let target = format!("/v1/leases/{}", lease.as_str().unwrap());
        let read_age = async || {
            let lease = self.get(&target).await;
            let [ttl, remaining] = ["ttl_ms", "remaining_ms"].map(|name| lease[name].as_u64().unwrap());
            Duration::from_millis(ttl.saturating_sub(remaining))
        };
        eventually("the lease has aged", TIMEOUT, async || read_age().await >= Duration::from_millis(200)).await;
        let sent = Instant::now();
        let answer = self.expect_status(status, request, body).await;
        let age = read_age().await;
        assert!(age <= sent.elapsed() + Duration::from_millis(20), "{request}: last renewed {age:?} ago");
        answer
    }

    /// Sends a request in a task. Aborting the task closes the connection.
    pub fn spawn(&self, request: &str) -> JoinHandle<(u16, Value)> {
        let (api, request) = (self.clone(), request.to_owned());
        tokio::spawn(async move { api.send(&request, "").await })
    }

    /// Waits until the member serves `count` calls that wait for a claim.
    pub async fn wait_for_waiting_calls(&self, count: u64) {
        let line = format!("\ntenure_claim_waiters {count}\n");
        eventually(&line, TIMEOUT, async || self.get("/metrics").await.as_str().unwrap().contains(&line)).await;
    }
}

pub async fn start_node() -> (Node, Api) {
    let node = Node::start().await;
    let api = Api::new(node.address());
    (node, api)
}

/// Returns these members of an object as an array, with `null` for a missing one.
pub fn pick(object: &Value, names: &[&str]) -> Value {
    names.iter().map(|name| object[*name].clone()).collect()
}
