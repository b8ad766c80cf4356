//! A small REST client for the tests of claims, holds and guards.

use crate::support::{Node, eventually, http_client_builder};
use reqwest::header::HeaderMap;
use reqwest::{Method, Response};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const INVALID_PARAMETER: (u16, &str) = (400, "invalid-parameter");
/// Each kind of claim, with the parameters that let it have only one holder.
pub(crate) const KINDS: [(&str, &str); 3] = [("lock", ""), ("semaphore", "&limit=1"), ("election", "")];

/// A REST client of one member. A request is written as `METHOD /target`, and a body that starts with `{` is JSON.
#[derive(Debug, Clone)]
pub(crate) struct Api {
    http: reqwest::Client,
    url: String,
    headers: HeaderMap,
}

impl Api {
    pub(crate) fn new(address: &str) -> Self {
        let http = http_client_builder().timeout(2 * TIMEOUT).build().unwrap();
        Self { http, url: format!("http://{address}"), headers: HeaderMap::new() }
    }

    /// Returns a client that sends this header with every request.
    pub(crate) fn with_header(&self, name: &'static str, value: &str) -> Self {
        let mut api = self.clone();
        api.headers.insert(name, value.parse().unwrap());
        api
    }

    pub(crate) async fn open(&self, request: &str, body: &str) -> Response {
        let (method, target) = request.split_once(' ').unwrap();
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let mut builder = self.http.request(method, format!("{}{target}", self.url));
        if body.starts_with('{') {
            builder = builder.header("content-type", "application/json");
        }
        builder.headers(self.headers.clone()).body(body.to_owned()).send().await.expect("an answer")
    }

    /// Returns the status and the body. A body that is not JSON is returned as a string.
    pub(crate) async fn send(&self, request: &str, body: &str) -> (u16, Value) {
        let answer = self.open(request, body).await;
        let (status, text) = (answer.status().as_u16(), answer.text().await.unwrap());
        (status, serde_json::from_str(&text).unwrap_or_else(|_| json!(text)))
    }

    pub(crate) async fn expect_status(&self, status: u16, request: &str, body: &str) -> Value {
        let (found, answer) = self.send(request, body).await;
        assert_eq!(found, status, "{request} {body}: {answer}");
        answer
    }

    pub(crate) async fn expect_problem(&self, (status, code): (u16, &str), request: &str, body: &str) -> Value {
        let problem = self.expect_status(status, request, body).await;
        assert_eq!(problem["code"], code, "{request} {body}: {problem}");
        problem
    }

    pub(crate) async fn get(&self, target: &str) -> Value {
        self.expect_status(200, &format!("GET {target}"), "").await
    }

    pub(crate) async fn read_revision(&self) -> Value {
        self.get("/v1/kv?count_only").await["revision"].take()
    }

    pub(crate) async fn wait_until_missing(&self, target: &str) {
        let request = format!("GET {target}");
        eventually(&format!("{target} is gone"), TIMEOUT, async || self.send(&request, "").await.0 == 404).await;
    }

    /// Waits until `name` has neither a holder nor a waiter.
    pub(crate) async fn wait_until_unclaimed(&self, kind: &str, name: &str) {
        let target = format!("/v1/kv?prefix=_tenure/{kind}s/{name}/&count_only");
        eventually(&format!("the {kind} has no claims"), TIMEOUT, async || self.get(&target).await["count"] == 0).await;
    }

    /// Waits for the expiry of a key that is put now. Every older lease with this TTL needs a renewal to outlive it.
    pub(crate) async fn wait_for_ttl(&self, ttl: &str) {
        self.expect_status(201, &format!("PUT /v1/kv/timer?ttl={ttl}"), "").await;
        self.wait_until_missing("/v1/kv/timer").await;
    }

    /// Sends a request, checks that it has restarted the TTL of `lease`, and returns the answer.
    pub(crate) async fn expect_renewal(&self, lease: &Value, status: u16, request: &str, body: &str) -> Value {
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
    pub(crate) fn spawn(&self, request: &str) -> JoinHandle<(u16, Value)> {
        let (api, request) = (self.clone(), request.to_owned());
        tokio::spawn(async move { api.send(&request, "").await })
    }

    /// Waits until the member serves `count` calls that wait for a claim.
    pub(crate) async fn wait_for_waiting_calls(&self, count: u64) {
        let line = format!("\ntenure_claim_waiters {count}\n");
        eventually(&line, TIMEOUT, async || self.get("/metrics").await.as_str().unwrap().contains(&line)).await;
    }
}

pub(crate) async fn start_node() -> (Node, Api) {
    let node = Node::start().await;
    let api = Api::new(node.address());
    (node, api)
}

/// Returns these members of an object as an array, with `null` for a missing one.
pub(crate) fn pick(object: &Value, names: &[&str]) -> Value {
    names.iter().map(|name| object[*name].clone()).collect()
}
