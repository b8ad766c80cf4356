//! Sends an operation as a REST request, and interprets the response. A response that breaks the API contract panics
//! immediately.

use crate::http::{Client, RequestError, Response};
use crate::op::{Action, Answer, Key, Version};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Request options for an operation.
#[derive(Debug, Clone, Default)]
pub struct RequestOptions {
    /// The server-side timeout, such as `2s`. `None` uses the server's default.
    pub timeout: Option<String>,
    /// Makes retries safe.
    pub idempotency_key: Option<String>,
}

pub fn perform_action(client: &mut Client, action: &Action, manner: &RequestOptions) -> Answer {
    match send_action(client, action, manner) {
        Ok(response) => interpret_response(action, &response),
        Err(RequestError::NotSent(_)) => Answer::No,
        Err(RequestError::Unknown(_)) => Answer::Unknown,
    }
}

/// Sends the request and returns the raw response, for callers that need its headers too.
pub fn send_action(client: &mut Client, action: &Action, manner: &RequestOptions) -> Result<Response, RequestError> {
    let mut query: Vec<String> = manner.timeout.iter().map(|timeout| format!("timeout={timeout}")).collect();
    let mut headers = Vec::new();
    if let Some(key) = &manner.idempotency_key
        && !action.is_read()
    {
        headers.push(("idempotency-key", key.as_str()));
    }
    let (method, path, body) = match action {
        Action::Put { key, value } => ("PUT", key_path(key), value.clone()),
        Action::Cas { key, expected, value } => {
            let revision = expected.as_ref().map_or(0, |(revision, _)| *revision);
            query.push(format!("cas={revision}"));
            ("PUT", key_path(key), value.clone())
        }
        Action::Delete { key } => ("DELETE", key_path(key), String::new()),
        Action::Add { key, by } => {
            query.push(format!("add={by}"));
            ("POST", format!("/v1/counters/{key}"), String::new())
        }
        Action::Txn { key, expected, puts } => {
            headers.push(("content-type", "application/json"));
            ("POST", "/v1/txn".to_owned(), build_txn_body(key, expected.as_ref(), puts).to_string())
        }
        Action::ReadMany { keys } => {
            headers.push(("content-type", "application/json"));
            let gets: Vec<Value> = keys.iter().map(|key| json!({"get": {"key": key}})).collect();
            ("POST", "/v1/txn".to_owned(), json!({"then": gets}).to_string())
        }
        Action::Read { key } => ("GET", key_path(key), String::new()),
        Action::StaleRead { key } => {
            query.push("consistency=stale".to_owned());
            ("GET", key_path(key), String::new())
        }
    };
    let target = if query.is_empty() { path } else { format!("{path}?{}", query.join("&")) };
    client.request(method, &target, &headers, body.as_bytes())
}

fn key_path(key: &Key) -> String {
    format!("/v1/kv/{key}")
}

fn build_txn_body(key: &Key, expected: Option<&Version>, puts: &BTreeMap<Key, String>) -> Value {
    let condition = match expected {
        Some((revision, _)) => json!({"key": key, "revision": revision}),
        None => json!({"key": key, "exists": false}),
    };
    let then: Vec<Value> = puts.iter().map(|(key, value)| json!({"put": {"key": key, "value": value}})).collect();
    json!({"if": [condition], "then": then})
}

/// Converts an HTTP response into the operation's outcome.
pub fn interpret_response(action: &Action, response: &Response) -> Answer {
    let number = |body: &Value, name: &str| {
        body[name].as_i64().unwrap_or_else(|| panic!("no {name} in {body}, the answer to {action:?}"))
    };
    match (response.status, action) {
        (200 | 404, Action::Read { .. } | Action::StaleRead { .. }) => {
            let version = (response.status == 200).then(|| {
                let etag = response.header("etag").and_then(|etag| etag.trim_matches('"').parse().ok());
                let value = String::from_utf8(response.body.clone()).expect("the value is the text that was put");
                (etag.unwrap_or_else(|| panic!("no ETag: {response:?}")), value)
            });
            Answer::Value { revision: response.revision(), version }
        }
        (200 | 201, Action::Put { .. } | Action::Cas { .. }) => {
            Answer::Written { revision: number(&response.json(), "revision") }
        }
        (200, Action::Delete { .. }) => {
            let body = response.json();
            let count = u64::try_from(number(&body, "deleted")).expect("a count");
            Answer::Deleted { revision: number(&body, "revision"), count }
        }
        (200, Action::Add { .. }) => {
            let body = response.json();
            Answer::Sum { revision: number(&body, "revision"), value: number(&body, "value") }
        }
        (200, Action::ReadMany { keys }) => {
            let body = response.json();
            let results = body["results"].as_array().unwrap_or_else(|| panic!("no results in {body}"));
            assert_eq!(results.len(), keys.len(), "{body}");
            let versions = keys.iter().zip(results).map(|(key, result)| {
                let entry = &result["get"];
                let version = entry["mod_revision"]
                    .as_i64()
                    .map(|at| (at, entry["value"].as_str().expect("the value is the text that was put").to_owned()));
                (key.clone(), version)
            });
            Answer::Values { revision: number(&body, "revision"), versions: versions.collect() }
        }
        (200, Action::Txn { .. }) => {
            let body = response.json();
            let revision = number(&body, "revision");
            match body["succeeded"].as_bool() {
                Some(true) => Answer::Written { revision },
                Some(false) => Answer::Refused { revision },
                None => panic!("no outcome in {body}"),
            }
        }
        (412, Action::Cas { .. }) => Answer::Refused { revision: number(&response.json(), "revision") },
        (429.., _) => {
            let body = response.json();
            match body["applied"].as_str() {
                Some("no") => Answer::No,
                Some("unknown") => Answer::Unknown,
                _ if action.is_read() => Answer::No,
                _ => panic!("status {} does not say whether it was applied: {body}", response.status),
            }
        }
        (status, action) => {
            panic!("status {status} to {action:?}: {}", String::from_utf8_lossy(&response.body))
        }
    }
}
