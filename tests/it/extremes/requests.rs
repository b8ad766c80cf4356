//! Gives extreme values to every parameter and body field of the REST API, and to the numbers in etcd's API.

use super::{I64_MAX, U64_MAX, assert_no_failures, find_server_panic, read_table};
use crate::support::contract::{CONTRACT, Operation};
use crate::support::rest_client::start_node;
use crate::support::run::run_tenure;
use crate::support::{Node, http_client_builder};
use futures_util::{StreamExt, future, stream};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Each field accepts at least one of these.
const ORDINARY_NUMBERS: [&str; 5] = ["1", "2", "0", "5000", "3"];
const NUMBERS: &[&str] = &["0", "-9223372036854775808", "9007199254740991", I64_MAX, U64_MAX];
const DURATIONS: &[&str] = &["999999999d"];
const TIMES: &[&str] = &["999999999d", "9999-12-30T00:00Z"];
/// How long a response may take. Waiting forever is not a failure.
const PATIENCE: Duration = Duration::from_millis(500);
const CONCURRENT_FIELDS: usize = 16;

/// Where a request holds a value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Path(String),
    Query(String),
    Header(String),
    /// The names of the members that lead to it. `0` is the first item of an array.
    Body(Vec<String>),
}

struct Field {
    operation: &'static Operation,
    place: Place,
    /// The values to try besides `NUMBERS`.
    texts: &'static [&'static str],
}

/// Finds the quantities in a schema. Each named object is visited once, because transactions nest.
fn find_quantities(
    schema: &Value,
    path: &[String],
    seen: &mut BTreeSet<String>,
    found: &mut Vec<(Vec<String>, &'static [&'static str])>,
) {
    if let Some(target) = schema["$ref"].as_str() {
        let reference = json!({"$ref": target});
        let schema = CONTRACT.resolve_ref(&reference);
        match target.rsplit('/').next() {
            Some("Duration") => found.push((path.to_vec(), DURATIONS)),
            Some("Point") => found.push((path.to_vec(), TIMES)),
            _ if schema.get("properties").is_some() && !seen.insert(target.to_owned()) => {}
            _ => find_quantities(schema, path, seen, found),
        }
        return;
    }
    let types = schema["type"].to_string();
    let has_duration_default = schema["default"].as_str().is_some_and(|text| text.starts_with(char::is_numeric));
    if types.contains("\"integer\"") || types.contains("\"number\"") || has_duration_default {
        // Some parameters are declared as revisions, but take times as well.
        found.push((path.to_vec(), TIMES));
    }
    let members = schema["properties"].as_object().into_iter().flatten().map(|(name, inner)| (name.as_str(), inner));
    for (name, inner) in members.chain(schema.get("items").map(|items| ("0", items))) {
        find_quantities(inner, &[path, &[name.to_owned()]].concat(), seen, found);
    }
    for inner in ["oneOf", "anyOf", "allOf"].iter().filter_map(|name| schema[name].as_array()).flatten() {
        find_quantities(inner, path, seen, found);
    }
}

fn list_fields(operation: &'static Operation) -> Vec<Field> {
    let quantities_in = |schema| {
        let mut found = Vec::new();
        find_quantities(schema, &[], &mut BTreeSet::new(), &mut found);
        found
    };
    let mut fields = Vec::new();
    for parameter in &operation.parameters {
        let name = parameter["name"].as_str().unwrap().to_owned();
        let place = match parameter["in"].as_str().unwrap() {
            "path" => Place::Path(name),
            "header" => Place::Header(name),
            _ => Place::Query(name),
        };
        fields.extend(quantities_in(&parameter["schema"]).first().map(|(_, texts)| Field { operation, place, texts }));
    }
    for (_, content) in operation.request_content.iter().filter(|(media_type, _)| media_type.contains("json")) {
        let found = quantities_in(&content["schema"]).into_iter();
        fields.extend(found.map(|(path, texts)| Field { operation, place: Place::Body(path), texts }));
    }
    fields.dedup_by(|a, b| a.place == b.place);
    fields
}

/// Returns the value at this path. Whatever is in the way is replaced by an array or an object.
fn find_or_create<'a>(body: &'a mut Value, names: &[String]) -> &'a mut Value {
    names.iter().fold(body, |inner, name| {
        if name == "0" {
            if inner.get(0).is_none() {
                *inner = json!([null]);
            }
            return &mut inner[0];
        }
        if !inner.is_object() {
            *inner = json!({});
        }
        &mut inner[name]
    })
}

struct Sender {
    http: reqwest::Client,
    url: String,
    names: AtomicU64,
}

impl Sender {
    fn new(node: &Node) -> Self {
        let http = http_client_builder().timeout(PATIENCE).build().unwrap();
        Self { http, url: node.url(), names: AtomicU64::new(0) }
    }

    /// Sends `valid`, which is `TARGET [BODY]`, with `value` in the field. Returns the status, or `None` on a timeout.
    async fn send(&self, Field { operation, place, .. }: &Field, valid: &str, value: &str) -> Option<u16> {
        let valid = valid.replace("$NEW", &format!("n{}", self.names.fetch_add(1, Ordering::Relaxed)));
        let (target, body) = valid.split_once(' ').unwrap_or((&valid, "null"));
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let (mut path, mut body) = (path.to_owned(), serde_json::from_str::<Value>(body).unwrap());
        let mut query: Vec<String> = query.split_terminator('&').map(str::to_owned).collect();
        let mut remove_from_query = |name: &str| query.retain(|pair| pair.split('=').next() != Some(name));
        match place {
            Place::Path(name) => path = operation.path.replace(&format!("{{{name}}}"), value),
            Place::Query(name) => {
                remove_from_query(name);
                query.push(format!("{name}={value}"));
            }
            Place::Header(_) => {}
            Place::Body(names) => {
                names.iter().take(1).for_each(|name| remove_from_query(name));
                *find_or_create(&mut body, names) = serde_json::from_str(value).unwrap_or_else(|_| json!(value));
            }
        }
        let url = format!("{}{path}?{}", self.url, query.join("&"));
        let mut request = self.http.request(operation.method.parse().unwrap(), url);
        if let Place::Header(name) = place {
            request = request.header(name, value);
        }
        if let Some(media_type) = operation.request_content.keys().find(|name| name.contains("json") && !body.is_null())
        {
            request = request.header("content-type", media_type).body(body.to_string());
        }
        Some(request.send().await.ok()?.status().as_u16())
    }

    /// Finds a request that is valid with an ordinary value in the field, and sends it with each extreme value.
    async fn find_failure(&self, table: &[String], field: &Field) -> Option<String> {
        let Field { operation, place, texts } = field;
        let prefix = format!("{} {}: ", operation.method, operation.path);
        let plain = [("{key}", "k"), ("{name}", "team"), ("{lease}", "1a"), ("{id}", "1")];
        let plain = plain.iter().fold(operation.path.clone(), |path, (name, value)| path.replace(name, value));
        let mut candidates: Vec<&str> = table.iter().filter_map(|row| row.strip_prefix(&prefix)).collect();
        let stale = format!("{plain}?consistency=stale");
        candidates.extend([plain.as_str(), stale.as_str()]);
        // `timeout` is read before the rest of a request. Some operations that take it must not succeed here.
        let is_timeout = *place == Place::Query("timeout".to_owned());
        let mut valid = Vec::new();
        for candidate in candidates {
            for value in ORDINARY_NUMBERS {
                if is_timeout || !matches!(self.send(field, candidate, value).await, Some(400 | 415)) {
                    valid.push(candidate);
                    break;
                }
            }
        }
        if valid.is_empty() {
            return Some(format!("{prefix}{place:?}: add a line to requests.txt in which this field is valid"));
        }
        let cases = valid.iter().flat_map(|valid| NUMBERS.iter().chain(*texts).map(move |value| (valid, value)));
        let statuses = cases.map(async |(valid, value)| (self.send(field, valid, value).await, value));
        let (_, value) = future::join_all(statuses).await.into_iter().find(|(status, _)| *status == Some(500))?;
        Some(format!("{prefix}{place:?} = {value}: status 500"))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn no_field_of_a_rest_request_panics() {
    let (node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/k?ttl=1h", "1").await;
    api.expect_status(201, "POST /v1/leases?ttl=1h&id=1a", "").await;
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"team"}"#).await;
    for claim in ["locks/team?", "semaphores/team?limit=5&", "elections/team?"] {
        api.expect_status(200, &format!("POST /v1/{claim}lease=1a"), "").await;
    }
    let (sender, table, mut failures) = (Sender::new(&node), read_table("requests.txt"), Vec::new());
    let mut fields: Vec<Field> = CONTRACT.operations.iter().flat_map(list_fields).collect();
    assert!(fields.len() > 250, "only {} fields were found", fields.len());
    // Reads come after the writes, so that they meet the values that were stored. What removes data comes last.
    let stage = |field: &Field| match field.operation.method.as_str() {
        _ if field.operation.path == "/v1/compact" => 2,
        "DELETE" => 2,
        "GET" | "HEAD" => 1,
        _ => 0,
    };
    fields.sort_by_key(stage);
    for fields in fields.chunk_by(|a, b| stage(a) == stage(b)) {
        let runs = stream::iter(fields).map(async |field| {
            let failure = sender.find_failure(&table, field).await;
            failure.or_else(|| find_server_panic(&node))
        });
        failures.extend(runs.buffer_unordered(CONCURRENT_FIELDS).filter_map(future::ready).collect::<Vec<_>>().await);
    }
    failures.dedup();
    assert_no_failures(&failures);
    api.expect_status(201, "PUT /v1/kv/still-serving", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_number_in_an_etcd_request_panics() {
    let (node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/k", "1").await;
    // This is the longest deadline that gRPC can express.
    let api = api.with_header("grpc-timeout", "99999999H");
    for row in read_table("etcd.txt") {
        let (path, body) = row.split_once(' ').unwrap();
        for value in ["1", "0", "-1", "9000000000", "9007199254740991", "-9223372036854775808", I64_MAX] {
            let body = body.replace("$N", &format!("\"{value}\""));
            let status = api.open(&format!("POST /v3/{path}"), &body).await.status().as_u16();
            assert!(value != "1" || status == 200, "{row} is not valid: {status}");
            assert_eq!(find_server_panic(&node), None, "{path} {body}");
        }
    }
    // REST shows the leases that were granted above. A short one may expire after it was listed.
    for lease in api.get("/v1/leases").await["items"].as_array().unwrap() {
        let (status, answer) = api.send(&format!("GET /v1/leases/{}", lease["id"].as_str().unwrap()), "").await;
        assert!(matches!(status, 200 | 404), "{answer}");
    }
    assert_eq!(find_server_panic(&node), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn token_that_expires_after_the_year_9999_is_listed() {
    const END: &str = "9999-12-31T23:59:59.999Z";
    let (node, api) = start_node().await;
    for (name, ttl) in [("a", json!(999_999_999_999_u64)), ("b", json!(u64::MAX)), ("c", json!("999999999d"))] {
        let token = json!({"name": name, "roles": ["root"], "ttl": ttl}).to_string();
        assert_eq!(api.expect_status(201, "POST /v1/tokens", &token).await["expires_at"], END);
    }
    let node = node.restart().await;
    let listed = run_tenure(&node.url(), &["token", "ls"]).assert_exit_code(0).stdout;
    assert_eq!(listed.matches("9999-12-31").count(), 3, "{listed}");
}
