//! Checks openapi.yaml against the server. The routes are the documented ones, and the examples match their schemas.
//! Every operation is driven to each documented status that a client can trigger, and must respond as described.

use crate::support::contract::{CONTRACT, Contract, HttpResponse, Operation, build_refined_schema};
use crate::support::{Node, TempDataDir, http_client};
use serde_json::{Value, json};
use std::collections::BTreeSet;

mod accounts;
mod backups;
mod claims;
mod coordination;
mod groups;
mod guards;
mod lenient;
mod namespaces;
mod rules;
mod services;

/// Statuses that need users, or a broken, overloaded or stopping server. Other tests and the fault scripts cover them.
const STATUSES_TESTED_ELSEWHERE: &[u16] = &[401, 408, 429, 431, 500, 503, 504, 507];
const BODY_BYTES_MAX: usize = 1_572_864;

#[test]
fn server_routes_match_the_documented_operations() {
    let documented: BTreeSet<(&str, &str, &str)> =
        CONTRACT.operations.iter().map(|o| (o.method.as_str(), o.path.as_str(), o.id.as_str())).collect();
    let routed: BTreeSet<(&str, &str, &str)> =
        tenure_api::ROUTES.iter().map(|route| (route.method, route.path, route.operation_id)).collect();
    let undocumented: Vec<_> = routed.difference(&documented).collect();
    let unrouted: Vec<_> = documented.difference(&routed).collect();
    assert!(undocumented.is_empty() && unrouted.is_empty(), "undocumented {undocumented:?}, unrouted {unrouted:?}");
}

#[test]
fn every_example_matches_its_schema() {
    let mut wrong = Vec::new();
    let mut check = |place: String, schema: &Value, example: &Value| {
        let errors: Vec<String> =
            CONTRACT.compile_validator(schema).iter_errors(example).map(|error| error.to_string()).collect();
        if !errors.is_empty() {
            wrong.push(format!("{place}: {}", errors.join("; ")));
        }
    };
    for operation in &CONTRACT.operations {
        for parameter in &operation.parameters {
            if let Some(example) = parameter.get("example") {
                check(format!("{} {}", operation.id, parameter["name"]), &parameter["schema"], example);
            }
        }
        let responses = operation
            .responses
            .iter()
            .flat_map(|(status, response)| list_content_by_media_type(&status.to_string(), response));
        let requests =
            operation.request_content.iter().map(|(media_type, content)| (media_type.clone(), content.clone()));
        for (place, content) in responses.chain(requests) {
            // The document gives an NDJSON example as one string, which the schema does not describe.
            if place.contains("ndjson") {
                continue;
            }
            for example in content["examples"].as_object().into_iter().flat_map(|examples| examples.values()) {
                check(format!("{} {place}", operation.id), &build_refined_schema(&content), &example["value"]);
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

fn list_content_by_media_type(place: &str, holder: &Value) -> Vec<(String, Value)> {
    let content = holder.get("content").and_then(Value::as_object);
    content
        .into_iter()
        .flatten()
        .map(|(media_type, content)| (format!("{place} {media_type}"), content.clone()))
        .collect()
}

#[test]
fn every_problem_example_names_its_own_code() {
    for (name, response) in CONTRACT.shared_responses() {
        let Some(problem) = response.pointer("/content/application~1problem+json") else { continue };
        let examples = problem["examples"].as_object().unwrap_or_else(|| panic!("{name} has no example"));
        for (code, example) in examples {
            assert_eq!(example["value"]["code"], json!(code), "{name}");
            assert_eq!(example["value"]["type"], json!(format!("urn:tenure:problem:{code}")), "{name}");
        }
    }
}

/// Every code in the problem schema is used by a response, and vice versa.
#[test]
fn problem_code_enum_matches_the_codes_used_in_responses() {
    let listed: BTreeSet<&str> = to_string_set(&CONTRACT.schema("Problem")["properties"]["code"]["enum"]);
    let used: BTreeSet<&str> = CONTRACT
        .shared_responses()
        .values()
        .filter_map(|response| {
            response.pointer("/content/application~1problem+json/x-tenure-refinements/0/properties/code/enum")
        })
        .flat_map(to_string_set)
        .collect();
    assert_eq!(listed, used);
}

fn to_string_set(list: &Value) -> BTreeSet<&str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

#[test]
fn every_operation_has_a_valid_curl_example() {
    let mut wrong = Vec::new();
    for operation in &CONTRACT.operations {
        let mut own = false;
        for line in &operation.curl_examples {
            match parse_curl_line(line) {
                Err(error) => wrong.push(format!("{}: {error}: {line}", operation.id)),
                Ok((method, path, query)) => {
                    let Some(target) = CONTRACT
                        .operations
                        .iter()
                        .find(|o| o.method == method && matches_path_template(&o.path, &path))
                    else {
                        wrong.push(format!("{}: no operation {method} {path}: {line}", operation.id));
                        continue;
                    };
                    own |= target.id == operation.id;
                    let unknown = query.iter().find(|name| !target.parameters.iter().any(|p| p["name"] == json!(name)));
                    if let Some(name) = unknown.filter(|_| !line.contains("# → 400")) {
                        wrong.push(format!("{}: {} has no parameter {name}: {line}", operation.id, target.id));
                    }
                }
            }
        }
        if !own {
            wrong.push(format!("{}: no curl line calls it", operation.id));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

fn matches_path_template(template: &str, path: &str) -> bool {
    if let Some(before) = template.strip_suffix("{key}") {
        return path.strip_prefix(before).is_some_and(|key| !key.is_empty());
    }
    let (wanted, given): (Vec<&str>, Vec<&str>) = (template.split('/').collect(), path.split('/').collect());
    let fits = |(wanted, given): (&&str, &&str)| wanted == given || wanted.starts_with('{') && !given.is_empty();
    wanted.len() == given.len() && wanted.iter().zip(&given).all(fits)
}

/// Returns the method, path and query parameter names of a documented curl line.
fn parse_curl_line(line: &str) -> Result<(String, String, Vec<String>), String> {
    let command = line.split(" # → ").next().unwrap_or(line);
    let words = split_shell_words(command)?;
    let curl = words.iter().position(|word| word == "curl").ok_or("no curl")?;
    let words = &words[curl + 1..];
    let urls: Vec<&String> = words.iter().filter(|word| word.starts_with("localhost:2379")).collect();
    let [url] = urls[..] else { return Err("not exactly one URL of localhost:2379".into()) };
    let named = words.iter().position(|word| word == "-X").and_then(|at| words.get(at + 1)).cloned();
    let given = |option: &str| words.iter().any(|word| word == option);
    let method = named.unwrap_or_else(|| {
        let method = match () {
            () if given("-I") => "HEAD",
            () if given("-T") => "PUT",
            () if given("-d") || given("--json") || given("--data-binary") => "POST",
            () => "GET",
        };
        method.to_owned()
    });
    let target = url.trim_start_matches("localhost:2379");
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let names = query.split('&').filter(|part| !part.is_empty());
    let names = names.map(|part| part.split('=').next().unwrap_or(part).to_owned()).collect();
    Ok((method, if path.is_empty() { "/".into() } else { path.to_owned() }, names))
}

/// Splits a command into words as a shell would, honouring quotes. A pipe becomes a word of its own.
fn split_shell_words(command: &str) -> Result<Vec<String>, String> {
    let (mut words, mut word, mut open, mut quote) = (Vec::new(), String::new(), false, None);
    for c in command.chars() {
        match (quote, c) {
            (Some(q), c) if c == q => quote = None,
            (Some(_), c) => word.push(c),
            (None, '\'' | '"') => (quote, open) = (Some(c), true),
            (None, c) if c.is_whitespace() => {
                if open || !word.is_empty() {
                    words.push(std::mem::take(&mut word));
                }
                open = false;
            }
            (None, '?' | '*' | '&' | '(' | ')' | ';' | '<' | '>' | '{' | '}') => {
                return Err(format!("`{c}` outside quotes"));
            }
            (None, c) => word.push(c),
        }
    }
    if quote.is_some() {
        return Err("a quote that does not end".into());
    }
    if open || !word.is_empty() {
        words.push(word);
    }
    Ok(words)
}

/// One server, and the responses seen from it so far.
struct ContractChecker {
    node: Node,
    client: reqwest::Client,
    seen_statuses: BTreeSet<(String, u16)>,
    violations: Vec<String>,
}

type Headers<'a> = &'a [(&'a str, &'a str)];
const NO_HEADERS: Headers<'static> = &[];
const MERGE_PATCH: Headers<'static> = &[("content-type", "application/merge-patch+json")];
const JSON: Headers<'static> = &[("content-type", "application/json")];

impl ContractChecker {
    async fn start() -> Self {
        Self {
            node: Node::start().await,
            client: http_client(),
            seen_statuses: BTreeSet::new(),
            violations: Vec::new(),
        }
    }

    /// Sends a request; `target` is path and query as they go on the wire.
    async fn send(&self, method: &str, target: &str, headers: Headers<'_>, body: impl Into<Vec<u8>>) -> HttpResponse {
        let method = reqwest::Method::from_bytes(method.as_bytes()).expect("a method");
        let mut request = self.client.request(method, format!("{}{target}", self.node.url())).body(body.into());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        Self::read_response(request.send().await.expect("an answer")).await
    }

    /// Reads a whole response. A stream is read to its end.
    async fn read_response(response: reqwest::Response) -> HttpResponse {
        let status = response.status().as_u16();
        let text = |value: &reqwest::header::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let headers = response.headers().iter().map(|(name, value)| (name.to_string(), text(value))).collect();
        let body = response.bytes().await.expect("a whole body").to_vec();
        HttpResponse { status, headers, body }
    }

    /// Calls one operation, and records any mismatch between the response and the document.
    async fn call_and_check(
        &mut self,
        id: &str,
        target: &str,
        headers: Headers<'_>,
        body: impl AsRef<[u8]>,
        expected: u16,
    ) -> HttpResponse {
        let operation = CONTRACT.operation_by_id(id);
        assert!(matches_path_template(&operation.path, target.split('?').next().unwrap_or(target)), "{id} {target}");
        let answer = self.send(&operation.method, target, headers, body.as_ref()).await;
        self.check_response(operation, &format!("{} {target}", operation.method), &answer, expected);
        answer
    }

    fn check_response(&mut self, operation: &Operation, request: &str, answer: &HttpResponse, expected: u16) {
        let mut wrong = CONTRACT.validate_response(operation, answer);
        if answer.status != expected {
            wrong.push(format!("status {} instead of {expected}", answer.status));
        }
        let problem = answer.media_type() == Some("application/problem+json");
        let says = answer.json().get("applied").is_some();
        // A response to HEAD has no body to check.
        if problem && operation.method != "HEAD" && says != is_mutating(operation) {
            wrong.push("`applied` belongs to problems of requests that could change the store, and only there".into());
        }
        for what in wrong {
            let body = String::from_utf8_lossy(&answer.body).chars().take(400).collect::<String>();
            self.violations.push(format!(
                "{request} -> {} {}: {what}\n    {}",
                operation.id,
                answer.status,
                body.trim_end()
            ));
        }
        self.seen_statuses.insert((operation.id.clone(), answer.status));
    }

    fn assert_no_violations(&self) {
        assert!(self.violations.is_empty(), "\n{}", self.violations.join("\n"));
    }
}

fn is_mutating(operation: &Operation) -> bool {
    matches!(
        operation.id.as_str(),
        "kvPut" | "kvPatch" | "kvDelete" | "kvDeleteRange" | "kvImport" | "counterAdd" | "txn" | "compact"
    ) || matches!(
        operation.id.as_str(),
        "ttlPut" | "ttlDelete" | "leaseGrant" | "leaseRevoke" | "leaseKeepalive" | "leaseHold"
    ) || matches!(
        operation.id.as_str(),
        "rateTake"
            | "rateReset"
            | "memberAdd"
            | "memberPatch"
            | "memberRemove"
            | "memberPromote"
            | "memberReplace"
            | "leaderMove"
            | "restore"
            | "eraseStart"
            | "revert"
            | "apply"
            | "undo"
    ) || matches!(
        operation.id.as_str(),
        "authPut" | "authLogin" | "authOidc" | "authLogout" | "userAdd" | "userPatch" | "userDelete"
    ) || matches!(operation.id.as_str(), "guestPut" | "guestDelete" | "logLevelPut")
        || matches!(
            operation.id.as_str(),
            "roleAdd" | "rolePut" | "rolePatch" | "roleDelete" | "tokenAdd" | "tokenDelete"
        )
        || matches!(operation.id.as_str(), "namespaceAdd" | "namespacePatch" | "namespaceDelete" | "namespaceMove")
        || matches!(operation.id.as_str(), "groupAdd" | "groupPatch" | "groupDelete" | "groupLeaderMove")
        || matches!(operation.id.as_str(), "autopilotPatch" | "memberDrain" | "memberDrainCancel")
        || ["instance", "maintenance"].iter().any(|start| operation.id.starts_with(start))
        || coordination::is_claim_mutation(operation)
}

/// Returns a valid path for the operation, with its required query parameters.
fn build_minimal_target(operation: &Operation) -> String {
    let path = operation
        .path
        .replace("{key}", "plain")
        .replace("groups/{id}", "groups/7")
        .replace("{id}", "7f")
        .replace("{name}", "plain")
        .replace("{instance}", "1")
        .replace("{lease}", "7f");
    match operation.id.as_str() {
        "kvDeleteRange" => format!("{path}?prefix=plain"),
        "compact" => format!("{path}?keep_revisions=1000000"),
        "rateGet" | "rateTake" => format!("{path}?limit=100&per=1m"),
        "instanceRegister" => format!("{path}?ttl=1h"),
        "watch" => format!("{path}?wait=10ms"),
        "logLevelPut" => format!("{path}?level=info"),
        _ => path,
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_documented_response_occurs_and_matches_the_spec() {
    let mut run = ContractChecker::start().await;
    check_key_operations(&mut run).await;
    check_range_and_import_operations(&mut run).await;
    check_history_and_counter_operations(&mut run).await;
    check_watch_operation(&mut run).await;
    leases::check_all_operations(&mut run).await;
    check_txn_operation(&mut run).await;
    coordination::check_rate_limit_operations(&mut run).await;
    coordination::check_lock_operations(&mut run).await;
    coordination::check_semaphore_operations(&mut run).await;
    coordination::check_election_operations(&mut run).await;
    coordination::check_fenced_writes(&mut run).await;
    claims::check_all_operations(&mut run).await;
    guards::check_guarded_writes(&mut run).await;
    services::check_all_operations(&mut run).await;
    rules::check_schemas_and_secrets(&mut run).await;
    lenient::check_lenient_requests(&mut run).await;
    check_cluster_operations(&mut run).await;
    check_maintenance_operations(&mut run).await;
    services::check_compacted_revision(&mut run).await;
    check_health_and_metadata_endpoints(&mut run).await;
    check_errors_common_to_all_operations(&mut run).await;
    check_invalid_key_and_body_errors(&mut run).await;
    check_idempotency_key_reuse(&mut run).await;
    check_restore_operation(&mut run).await;
    backups::check_all_operations(&mut run).await;
    accounts::check_all_operations(&mut run).await;
    namespaces::check_all_operations(&mut run).await;
    groups::check_all_operations(&mut run).await;
    run.assert_no_violations();
    let documented = CONTRACT.operations.iter().flat_map(|o| o.responses.keys().map(|status| (o.id.clone(), *status)));
    let unseen: Vec<_> = documented
        .filter(|(id, status)| {
            !STATUSES_TESTED_ELSEWHERE.contains(status) && !run.seen_statuses.contains(&(id.clone(), *status))
        })
        // These need an identity provider. `tests/system/oidc.sh` runs one.
        .filter(|(id, status)| id != "authOidc" || *status >= 300)
        // This needs a group that is down. `groups::moves` has one.
        .filter(|(id, status)| id != "namespaceMove" || *status != 409)
        .collect();
    assert!(unseen.is_empty(), "documented, but never answered: {unseen:?}");
}

async fn check_key_operations(run: &mut ContractChecker) {
    let merge: Headers<'_> = &[("content-type", "application/merge-patch+json")];
    let created = run.call_and_check("kvPut", "/v1/kv/a/b", NO_HEADERS, "one", 201).await;
    assert_eq!(created.json()["created"], json!(true));
    let tag = created.header("etag").expect("an ETag").to_owned();
    run.call_and_check("kvPut", "/v1/kv/a/b?prev", &[("if-match", &tag)], "two", 200).await;
    run.call_and_check("kvPut", "/v1/kv/a/b", &[("if-match", &tag)], "three", 412).await;
    run.call_and_check("kvPut", "/v1/kv/a/b", &[("if-none-match", "*")], "three", 412).await;
    run.call_and_check("kvPut", "/v1/kv/gone?cas=7", NO_HEADERS, "three", 412).await;
    run.call_and_check("kvPut", "/v1/kv/%00%FF?cas=0", NO_HEADERS, "bytes", 201).await;
    run.call_and_check("kvPut", "/v1/kv/page", &[("content-type", "text/html")], "<p>", 201).await;
    run.call_and_check("kvPut", "/v1/kv/binary", &[("content-type", "application/octet-stream")], "\0\u{1}", 201).await;
    run.call_and_check("kvPut", "/v1/kv/empty", NO_HEADERS, "", 201).await;
    run.call_and_check("kvPut", "/v1/kv/doc", JSON, r#"{"a":1}"#, 201).await;
    for target in ["/v1/kv/a/b", "/v1/kv/%00%FF", "/v1/kv/page", "/v1/kv/binary", "/v1/kv/empty", "/v1/kv/doc"] {
        run.call_and_check("kvGet", target, NO_HEADERS, "", 200).await;
        run.call_and_check("kvHead", target, NO_HEADERS, "", 200).await;
        let entry = run.call_and_check("kvGet", &format!("{target}?format=json&pretty"), NO_HEADERS, "", 200).await;
        let fits = CONTRACT.compile_validator(CONTRACT.schema("Entry")).is_valid(&entry.json());
        assert!(fits, "{target}: {}", String::from_utf8_lossy(&entry.body));
    }
    let read = run.call_and_check("kvGet", "/v1/kv/a/b", NO_HEADERS, "", 200).await;
    assert_eq!(read.body, b"two");
    let tag = read.header("etag").expect("an ETag").to_owned();
    run.call_and_check("kvGet", "/v1/kv/a/b", &[("if-none-match", &tag)], "", 304).await;
    run.call_and_check("kvHead", "/v1/kv/a/b", &[("if-none-match", &tag)], "", 304).await;
    run.call_and_check("kvGet", "/v1/kv/a/b", &[("if-match", &tag)], "", 200).await;
    run.call_and_check("kvHead", "/v1/kv/a/b", &[("if-match", "*")], "", 200).await;
    run.call_and_check("kvGet", "/v1/kv/a/b", &[("if-match", "\"1\"")], "", 412).await;
    run.call_and_check("kvHead", "/v1/kv/a/b", &[("if-match", "\"1\"")], "", 412).await;
    run.call_and_check("kvGet", "/v1/kv/a/b?wait=20ms", &[("if-none-match", &tag)], "", 304).await;
    run.call_and_check("kvGet", "/v1/kv/a/b?wait=20ms", &[("if-none-match", "\"\"")], "", 200).await;
    run.call_and_check("kvGet", "/v1/kv/none?wait=20ms", NO_HEADERS, "", 404).await;
    run.call_and_check("kvGet", "/v1/kv/none", NO_HEADERS, "", 404).await;
    run.call_and_check("kvHead", "/v1/kv/none", NO_HEADERS, "", 404).await;
    run.call_and_check("kvGet", "/v1/kv/a/b?consistency=stale&max_staleness=1m&min_revision=1", NO_HEADERS, "", 200)
        .await;
    run.call_and_check("kvGet", "/v1/kv/a/b?revision=1000000", NO_HEADERS, "", 400).await;
    run.call_and_check("kvGet", "/v1/kv/a/b?revision=2", NO_HEADERS, "", 200).await;
    run.call_and_check("kvPatch", "/v1/kv/doc?prev", merge, r#"{"b":[1,2],"a":null}"#, 200).await;
    assert_eq!(run.call_and_check("kvGet", "/v1/kv/doc", NO_HEADERS, "", 200).await.json(), json!({"b": [1, 2]}));
    run.call_and_check("kvPatch", "/v1/kv/page", merge, "{}", 409).await;
    run.call_and_check("kvPatch", "/v1/kv/none", merge, "{}", 404).await;
    run.call_and_check("kvPatch", "/v1/kv/doc?cas=1", merge, "{}", 412).await;
    run.call_and_check("kvPatch", "/v1/kv/doc", merge, "{", 400).await;
    run.call_and_check("kvPatch", "/v1/kv/doc", &[("content-type", "text/plain")], "{}", 415).await;
    run.call_and_check("kvDelete", "/v1/kv/binary?cas=1", NO_HEADERS, "", 412).await;
    run.call_and_check("kvDelete", "/v1/kv/binary?prev", NO_HEADERS, "", 200).await;
    run.call_and_check("kvDelete", "/v1/kv/binary", NO_HEADERS, "", 200).await;
}

async fn check_range_and_import_operations(run: &mut ContractChecker) {
    for key in ["l/1", "l/2", "l/d/3"] {
        run.call_and_check("kvPut", &format!("/v1/kv/{key}"), NO_HEADERS, "v", 201).await;
    }
    let page = run.call_and_check("kvList", "/v1/kv?prefix=l/&limit=2", NO_HEADERS, "", 200).await;
    let cursor = page.json()["next"].as_str().expect("a next page").to_owned();
    assert!(page.header("link").is_some_and(|link| link.contains("cursor=")), "{:?}", page.headers);
    let rest =
        run.call_and_check("kvList", &format!("/v1/kv?prefix=l/&limit=2&cursor={cursor}"), NO_HEADERS, "", 200).await;
    assert_eq!(rest.json()["items"].as_array().map(Vec::len), Some(1));
    for query in [
        "prefix=",
        "prefix=l/&keys_only",
        "prefix=l/&count",
        "prefix=l/&count_only",
        "prefix=l/&match=*1&keys_only",
        "start=l/&end=l/2",
        "prefix=%00",
        "prefix=l/&delimiter=/",
        "prefix=l/&sort=mod&order=desc",
        "prefix=l/&modified_after=1",
        "prefix=l/&consistency=stale",
    ] {
        run.call_and_check("kvList", &format!("/v1/kv?{query}"), NO_HEADERS, "", 200).await;
    }
    let lines: Headers<'_> = &[("accept", "application/x-ndjson")];
    let answer = run.call_and_check("kvList", "/v1/kv?prefix=", lines, "", 200).await;
    assert_eq!(answer.media_type(), Some("application/x-ndjson"));
    run.call_and_check("kvList", "/v1/kv?prefix=l/&cursor=nonsense", NO_HEADERS, "", 400).await;
    run.call_and_check("kvDeleteRange", "/v1/kv?prefix=l/d/&dry_run", NO_HEADERS, "", 200).await;
    run.call_and_check("kvDeleteRange", "/v1/kv?prefix=l/d/&prev", NO_HEADERS, "", 200).await;
    run.call_and_check("kvDeleteRange", "/v1/kv?start=l/&end=l/2", NO_HEADERS, "", 200).await;
    run.call_and_check("kvDeleteRange", "/v1/kv", NO_HEADERS, "", 400).await;
    run.call_and_check("kvDeleteRange", "/v1/kv?prefix=", NO_HEADERS, "", 400).await;
    let ndjson: Headers<'_> = &[("content-type", "application/x-ndjson")];
    let body = "{\"key\":\"i/1\",\"value\":\"1\"}\n{\"key_base64\":\"/w==\",\"value_base64\":\"/w==\"}\n{\"key\":\"i/2\",\"value_json\":{\"a\":1}}\n";
    run.call_and_check("kvImport", "/v1/import?prefix=x/", ndjson, body, 200).await;
    run.call_and_check("kvImport", "/v1/import?prefix=x/&on_conflict=skip", ndjson, body, 200).await;
    run.call_and_check("kvImport", "/v1/import?prefix=x/&on_conflict=fail", ndjson, body, 409).await;
    run.call_and_check("kvImport", "/v1/import", ndjson, "{\"key\":\"i/3\"}\n", 400).await;
    let timed = "{\"key\":\"i/4\",\"value\":\"\",\"lease\":\"00000000000000fe\",\"ttl_ms\":60000}\n";
    run.call_and_check("kvImport", "/v1/import", ndjson, timed, 200).await;
    let lost = "{\"key\":\"i/5\",\"value\":\"\",\"lease\":\"00000000000000fe\"}\n";
    run.call_and_check("kvImport", "/v1/import", ndjson, lost, 404).await;
}

async fn check_history_and_counter_operations(run: &mut ContractChecker) {
    run.call_and_check("historyGet", "/v1/history/a/b", NO_HEADERS, "", 200).await;
    run.call_and_check("historyGet", "/v1/history/%00%FF", NO_HEADERS, "", 200).await;
    run.call_and_check("historyGet", "/v1/history/binary?keys_only", NO_HEADERS, "", 200).await;
    let page = run.call_and_check("historyGet", "/v1/history/a/b?limit=1", NO_HEADERS, "", 200).await;
    let before = page.json()["next_before"].as_i64().expect("an older version");
    run.call_and_check("historyGet", &format!("/v1/history/a/b?before={before}"), NO_HEADERS, "", 200).await;
    run.call_and_check("historyGet", "/v1/history/none", NO_HEADERS, "", 404).await;
    check_log_diff_and_revert_operations(run).await;
    check_apply_and_undo_operations(run).await;
    run.call_and_check("counterGet", "/v1/counters/none", NO_HEADERS, "", 200).await;
    run.call_and_check("counterAdd", "/v1/counters/c", NO_HEADERS, "", 200).await;
    run.call_and_check("counterAdd", "/v1/counters/c", JSON, r#"{"add":41,"max":100}"#, 200).await;
    assert_eq!(
        run.call_and_check("counterGet", "/v1/counters/c", NO_HEADERS, "", 200).await.json()["value"],
        json!(42)
    );
    let full = run.call_and_check("counterAdd", "/v1/counters/c?add=59&max=100", NO_HEADERS, "", 409).await;
    assert_eq!(full.error_code().as_deref(), Some("out-of-range"));
    run.call_and_check("counterAdd", "/v1/counters/c?add=59&max=100&on_limit=clamp", NO_HEADERS, "", 200).await;
    let over = run.call_and_check("counterAdd", "/v1/counters/c?add=9223372036854775807", NO_HEADERS, "", 409).await;
    assert_eq!(over.error_code().as_deref(), Some("overflow"));
    run.call_and_check("counterAdd", "/v1/counters/page", NO_HEADERS, "", 409).await;
    run.call_and_check("counterGet", "/v1/counters/page", NO_HEADERS, "", 409).await;
    run.call_and_check("counterAdd", "/v1/counters/c?add=3", JSON, r#"{"add":2}"#, 400).await;
}

async fn check_log_diff_and_revert_operations(run: &mut ContractChecker) {
    let put = |value: &'static str| (NO_HEADERS, value);
    for (value, status) in [("1", 201), ("2", 200), ("3", 200)] {
        let (headers, value) = put(value);
        run.call_and_check("kvPut", "/v1/kv/past/a", headers, value, status).await;
    }
    run.call_and_check("kvPut", "/v1/kv/past/b", NO_HEADERS, "1", 201).await;
    let page = run.call_and_check("logGet", "/v1/log?prefix=past/&limit=2", NO_HEADERS, "", 200).await.json();
    let (next, seen) = (page["next"].as_str().expect("a next page"), page["revision"].as_i64().unwrap());
    let rest =
        run.call_and_check("logGet", &format!("/v1/log?prefix=past/&cursor={next}"), NO_HEADERS, "", 200).await.json();
    assert_eq!(rest["items"].as_array().map(Vec::len), Some(2), "{rest}");
    run.call_and_check("logGet", "/v1/log?key=past/a&before=1h&keys_only", NO_HEADERS, "", 200).await;
    run.call_and_check("logGet", "/v1/log?key=past/a&prefix=past", NO_HEADERS, "", 400).await;
    let from = format!("from={}", seen - 3);
    let page = run
        .call_and_check("diffGet", &format!("/v1/diff?prefix=past/&{from}&limit=1"), NO_HEADERS, "", 200)
        .await
        .json();
    let next = page["next"].as_str().expect("a next page");
    let rest = format!("/v1/diff?prefix=past/&{from}&limit=1&cursor={next}");
    let rest = run.call_and_check("diffGet", &rest, NO_HEADERS, "", 200).await.json();
    assert_eq!(rest["items"][0]["change"], json!("added"), "{rest}");
    run.call_and_check("diffGet", "/v1/diff?from=yesterday", NO_HEADERS, "", 400).await;
    run.call_and_check("kvGet", &format!("/v1/kv/past/a?at={}", seen - 3), NO_HEADERS, "", 200).await;
    let to = format!("/v1/revert?prefix=past/&to={}", seen - 2);
    let shown = run.call_and_check("revert", &format!("{to}&dry_run"), NO_HEADERS, "", 200).await.json();
    assert_eq!((&shown["written"], &shown["deleted"]), (&json!(1), &json!(1)), "{shown}");
    run.call_and_check("revert", &format!("{to}&unchanged_since={}", seen - 2), NO_HEADERS, "", 412).await;
    let repeated = [("Idempotency-Key", "revert")];
    let done = run.call_and_check("revert", &to, &repeated, "", 200).await.json();
    assert_eq!(run.call_and_check("revert", &to, &repeated, "", 200).await.json()["revision"], done["revision"]);
    run.call_and_check("revert", &format!("{to}&leased"), &repeated, "", 422).await;
    run.call_and_check("revert", &to, JSON, r#"{"to":1}"#, 400).await;
    run.call_and_check("revert", "/v1/revert", JSON, r#"{"key":"past/a","to":1,"leased":true}"#, 200).await;
    run.call_and_check("kvPut", "/v1/kv/past/b?dry_run", NO_HEADERS, "1", 200).await;
    run.call_and_check("kvPut", "/v1/kv/past/b?dry_run&cas=7", NO_HEADERS, "1", 412).await;
    run.call_and_check("leaseGrant", "/v1/leases?ttl=5s&dry_run", NO_HEADERS, "", 200).await;
}

async fn check_apply_and_undo_operations(run: &mut ContractChecker) {
    let body = |value: u8| json!({"prefix": "set/", "items": [{"key": "set/a", "value_json": value}]}).to_string();
    let explained = [("Idempotency-Key", "apply"), ("Tenure-Message", "Set a")];
    for target in ["/v1/apply?dry_run", "/v1/apply?plan_only"] {
        assert_eq!(run.call_and_check("apply", target, JSON, body(1), 200).await.json()["items"][0]["change"], "added");
    }
    let first = run.call_and_check("apply", "/v1/apply", &explained, body(1), 200).await.json()["revision"].take();
    assert_eq!(run.call_and_check("apply", "/v1/apply", &explained, body(1), 200).await.json()["written"], 1);
    run.call_and_check("apply", "/v1/apply", &explained, body(2), 422).await;
    run.call_and_check("apply", "/v1/apply", JSON, body(2), 200).await;
    let stale = json!({"prefix": "set/", "allow_empty": true, "unchanged_since": first}).to_string();
    run.call_and_check("apply", "/v1/apply", JSON, stale, 412).await;
    for wrong in [
        json!({"prefix": "set/"}),
        json!({"prefix": "", "allow_empty": true}),
        json!({"prefix": "_tenure/", "allow_empty": true}),
        json!({"prefix": "set/", "allow_empty": true, "delete_prefix": "set/a"}),
        json!({"prefix": "set/", "items": [{"key": "other", "value": ""}]}),
        json!({"prefix": "set/", "items": [{"key": "set/a"}]}),
        json!({"prefix": "set/", "items": [{"key": "set/a", "value": ""}, {"key": "set/a", "value": ""}]}),
    ] {
        run.call_and_check("apply", "/v1/apply", JSON, wrong.to_string(), 400).await;
    }
    let long = json!({"prefix": "k", "items": [{"key": "k".repeat(5_000), "value": ""}]}).to_string();
    run.call_and_check("apply", "/v1/apply", JSON, long, 414).await;
    run.call_and_check("undo", &format!("/v1/undo?revision={first}"), NO_HEADERS, "", 412).await;
    run.call_and_check("undo", "/v1/undo?prefix=set/&dry_run", NO_HEADERS, "", 200).await;
    run.call_and_check("undo", "/v1/undo", JSON, r#"{"prefix":"set/"}"#, 200).await;
    run.call_and_check("undo", "/v1/undo?prefix=set/", &explained, "", 422).await;
    run.call_and_check("undo", "/v1/undo", NO_HEADERS, "", 400).await;
    for (id, target) in [("logGet", "/v1/log?prefix=set/"), ("historyGet", "/v1/history/set/a")] {
        assert_eq!(run.call_and_check(id, target, NO_HEADERS, "", 200).await.json()["items"][2]["message"], "Set a");
    }
    run.call_and_check("diffGet", &format!("/v1/diff?prefix=set/&from=1&to={first}"), NO_HEADERS, "", 200).await;
}

async fn check_txn_operation(run: &mut ContractChecker) {
    let all = json!({
        "if": [{"key": "t/1", "exists": false}, {"prefix": "t/", "exists": false}, {"key": "a/b", "version": {"gte": 1}},
               {"key": "a/b", "value": {"ne": "x"}}],
        "then": [{"put": {"key": "t/1", "value": "1", "prev": true}}, {"put": {"key_base64": "/w==", "value_json": [1]}},
                 {"add": {"key": "t/n", "by": 2, "initial": 1}}, {"get": {"key": "t/1"}}, {"get": {"key": "none"}},
                 {"list": {"prefix": "t/", "limit": 1}}, {"list": {"prefix": "t/", "count_only": true}},
                 {"delete": {"prefix": "x/", "prev": true}}],
        "else": []
    });
    let done = run.call_and_check("txn", "/v1/txn", JSON, &all.to_string(), 200).await;
    assert_eq!(done.json()["succeeded"], json!(true), "{}", String::from_utf8_lossy(&done.body));
    let other = json!({"if": [{"key": "t/1", "exists": false}], "else": [{"get": {"key": "t/1"}}]});
    let other = run.call_and_check("txn", "/v1/txn", JSON, &other.to_string(), 200).await;
    assert_eq!(other.json()["failed_if"], json!([0]));
    let strict = json!({"if": [{"key": "t/1", "value": "0"}], "then": [{"delete": {"key": "t/1"}}]}).to_string();
    run.call_and_check("txn", "/v1/txn?strict", JSON, &strict, 412).await;
    let bounded =
        json!({"then": [{"put": {"key": "t/2", "value": ""}}, {"add": {"key": "t/n", "by": 1, "max": 1}}]}).to_string();
    assert_eq!(run.call_and_check("txn", "/v1/txn", JSON, &bounded, 409).await.json()["operation"], json!(1));
    let twice = json!({"then": [{"put": {"key": "t/2", "value": "1"}}, {"delete": {"key": "t/2"}}]}).to_string();
    assert_eq!(
        run.call_and_check("txn", "/v1/txn", JSON, &twice, 400).await.error_code().as_deref(),
        Some("duplicate-key")
    );
    let many = json!({"then": vec![json!({"get": {"key": "a"}}); 129]}).to_string();
    run.call_and_check("txn", "/v1/txn", JSON, &many, 400).await;
    run.call_and_check("txn", "/v1/txn", JSON, r#"{"than":[]}"#, 400).await;
    run.call_and_check("txn", "/v1/txn", JSON, r#"{"then":[{"put":{"key":""#, 400).await;
}

/// Members join, vote, lead, are replaced and leave. Only the original member remains at the end.
async fn check_cluster_operations(run: &mut ContractChecker) {
    let members = "/v1/cluster/members";
    let seen = run.call_and_check("clusterGet", "/v1/cluster", NO_HEADERS, "", 200).await.json();
    let seed = seen["members"][0]["peer_url"].as_str().expect("a URL").to_owned();
    run.call_and_check("memberList", members, NO_HEADERS, "", 200).await;
    run.call_and_check("memberGet", "/v1/cluster/members/n1", NO_HEADERS, "", 200).await;
    run.call_and_check("memberGet", "/v1/cluster/members/n9", NO_HEADERS, "", 404).await;
    let join: &[&str] = &["--name", "n2", "--join", &seed];
    let mut second = Node::start_with(&TempDataDir::new(), join).await;
    run.call_and_check("memberPromote", "/v1/cluster/members/n2/promote", JSON, r#"{"wait":"30s"}"#, 200).await;
    run.call_and_check("leaderMove", "/v1/cluster/leader?to=n2", NO_HEADERS, "", 200).await;
    run.call_and_check("leaderMove", "/v1/cluster/leader", JSON, "{}", 200).await;
    let announced = r#"{"name":"n3","peer_url":"http://127.0.0.1:9"}"#;
    let added = run.call_and_check("memberAdd", members, JSON, announced, 201).await.json();
    assert!(added["join"].as_str().is_some_and(|join| join.contains(&seed)), "{added}");
    run.call_and_check("memberAdd", members, JSON, announced, 409).await;
    run.call_and_check("memberAdd", members, JSON, r#"{"name":"n4","peer_url":"127.0.0.1:9"}"#, 400).await;
    let third = Node::start_with(&TempDataDir::new(), &["--name", "n3", "--join", &seed]).await;
    let joined = run.call_and_check("memberGet", "/v1/cluster/members/n3", NO_HEADERS, "", 200).await.json();
    assert_eq!(joined["id"], added["id"], "it joined as another than the announced one");
    let at = joined["peer_url"].as_str().expect("a URL");
    run.call_and_check("leaderMove", "/v1/cluster/leader?to=n3", NO_HEADERS, "", 409).await;
    run.call_and_check("leaderMove", "/v1/cluster/leader?to=n9", NO_HEADERS, "", 404).await;
    let replacement = format!(r#"{{"name":"n3","peer_url":"{at}","wait":"30s"}}"#);
    run.call_and_check("memberReplace", "/v1/cluster/members/n2/replace", JSON, &replacement, 200).await;
    run.call_and_check("memberReplace", "/v1/cluster/members/n2/replace", JSON, &replacement, 404).await;
    second.kill();
    run.call_and_check("memberRemove", "/v1/cluster/members/n3", NO_HEADERS, "", 200).await;
    drop(third);
    run.call_and_check("memberRemove", "/v1/cluster/members/n3", NO_HEADERS, "", 404).await;
    run.call_and_check("memberRemove", "/v1/cluster/members/n1", NO_HEADERS, "", 409).await;
    run.call_and_check("memberAdd", &format!("{members}?name=n5&peer_url=http://127.0.0.1:9"), NO_HEADERS, "", 201)
        .await;
    run.call_and_check("memberPromote", "/v1/cluster/members/n5/promote?wait=10ms", NO_HEADERS, "", 409).await;
    run.call_and_check("memberPromote", "/v1/cluster/members/n9/promote", NO_HEADERS, "", 404).await;
    let behind = r#"{"name":"n5","peer_url":"http://127.0.0.1:9","wait":"10ms"}"#;
    run.call_and_check("memberReplace", "/v1/cluster/members/n1/replace", JSON, behind, 409).await;
    run.call_and_check("memberPatch", "/v1/cluster/members/n5?client_url=http://127.0.0.1:8", NO_HEADERS, "", 200)
        .await;
    run.call_and_check("memberPatch", "/v1/cluster/members/n5", JSON, r#"{"name":"n1"}"#, 409).await;
    run.call_and_check("memberPatch", "/v1/cluster/members/n9?name=n8", NO_HEADERS, "", 404).await;
    run.call_and_check("memberPatch", "/v1/cluster/members/n5", NO_HEADERS, "", 400).await;
    run.call_and_check("memberRemove", "/v1/cluster/members/n5", NO_HEADERS, "", 200).await;
}

async fn check_maintenance_operations(run: &mut ContractChecker) {
    let status = run.call_and_check("statusGet", "/v1/status", NO_HEADERS, "", 200).await.json();
    let revision = status["revision"].as_i64().expect("a revision");
    run.call_and_check("topGet", "/v1/top?for=10ms&sizes", NO_HEADERS, "", 200).await;
    run.call_and_check("clusterStatusGet", "/v1/cluster/status", NO_HEADERS, "", 200).await;
    run.call_and_check("clusterMetricsGet", "/v1/cluster/metrics?after_ms=0", NO_HEADERS, "", 200).await;
    run.call_and_check("clusterMetricsGet", "/v1/cluster/metrics?after_ms=-1", NO_HEADERS, "", 400).await;
    run.call_and_check("eraseGet", "/v1/erase", NO_HEADERS, "", 200).await;
    run.call_and_check("eraseStart", "/v1/erase", NO_HEADERS, "", 202).await;
    run.call_and_check("doctorGet", "/v1/doctor", NO_HEADERS, "", 200).await;
    let audit = run.call_and_check("auditList", "/v1/audit?limit=1000", NO_HEADERS, "", 200).await.json();
    assert_eq!(audit, json!({"members": [{"name": "n1", "enabled": false}], "items": []}));
    for limit in ["0", "1001", "-1", "all"] {
        run.call_and_check("auditList", &format!("/v1/audit?limit={limit}"), NO_HEADERS, "", 400).await;
    }
    run.call_and_check("hashGet", "/v1/hash", NO_HEADERS, "", 200).await;
    run.call_and_check("configGet", "/v1/config", NO_HEADERS, "", 200).await;
    run.call_and_check("logLevelPut", "/v1/log-level?level=info&for=1s", NO_HEADERS, "", 200).await;
    run.call_and_check("logLevelPut", "/v1/log-level", JSON, r#"{"level":"info","for":"1s"}"#, 200).await;
    run.call_and_check("logLevelPut", "/v1/log-level?level=loud", NO_HEADERS, "", 400).await;
    let snapshot = run.call_and_check("snapshotGet", "/v1/snapshot", NO_HEADERS, "", 200).await;
    assert!(snapshot.body.len() > 32);
    let page = run.call_and_check("kvList", "/v1/kv?prefix=&limit=1", NO_HEADERS, "", 200).await;
    let cursor = page.json()["next"].as_str().expect("a next page").to_owned();
    run.call_and_check("kvPut", "/v1/kv/later", NO_HEADERS, "", 201).await;
    run.call_and_check("kvPut", "/v1/kv/later", NO_HEADERS, "", 200).await;
    run.call_and_check("compact", &format!("/v1/compact?revision={}", revision + 2), NO_HEADERS, "", 200).await;
    run.call_and_check("compact", &format!("/v1/compact?revision={}", revision + 1), NO_HEADERS, "", 410).await;
    run.call_and_check("watch", &format!("/v1/watch?after={}", revision + 1), NO_HEADERS, "", 410).await;
    run.call_and_check("watch", "/v1/watch", &[("last-event-id", "1")], "", 410).await;
    run.call_and_check("compact", "/v1/compact", JSON, r#"{"keep":"1h"}"#, 200).await;
    run.call_and_check("compact", "/v1/compact", NO_HEADERS, "", 400).await;
    run.call_and_check("compact", "/v1/compact?revision=1&keep=1s", NO_HEADERS, "", 400).await;
    run.call_and_check("compact", "/v1/compact?revision=1000000", NO_HEADERS, "", 400).await;
    run.call_and_check("kvGet", "/v1/kv/a/b?revision=3", NO_HEADERS, "", 410).await;
    run.call_and_check("kvHead", "/v1/kv/a/b?revision=3", NO_HEADERS, "", 410).await;
    run.call_and_check("kvList", "/v1/kv?prefix=&revision=3", NO_HEADERS, "", 410).await;
    run.call_and_check("kvList", &format!("/v1/kv?prefix=&limit=1&cursor={cursor}"), NO_HEADERS, "", 410).await;
    run.call_and_check("diffGet", "/v1/diff?from=3", NO_HEADERS, "", 410).await;
    run.call_and_check("revert", "/v1/revert?key=a/b&to=3", NO_HEADERS, "", 410).await;
    run.call_and_check("undo", "/v1/undo?revision=3", NO_HEADERS, "", 410).await;
    run.call_and_check("apply", "/v1/apply", JSON, r#"{"prefix":"a/","allow_empty":true,"unchanged_since":3}"#, 410)
        .await;
    run.call_and_check("hashGet", "/v1/hash?revision=3", NO_HEADERS, "", 410).await;
}

async fn check_restore_operation(run: &mut ContractChecker) {
    let binary: Headers<'_> = &[("content-type", "application/octet-stream")];
    let snapshot = run.call_and_check("snapshotGet", "/v1/snapshot", NO_HEADERS, "", 200).await.body;
    run.call_and_check("restore", "/v1/restore?confirm=tenure", JSON, "{}", 415).await;
    run.call_and_check("restore", "/v1/restore", binary, snapshot.clone(), 412).await;
    run.call_and_check("restore", "/v1/restore?confirm=another", binary, snapshot.clone(), 412).await;
    let mut damaged = snapshot.clone();
    damaged[snapshot.len() / 2] ^= 1;
    for bad in [damaged, snapshot[..snapshot.len() - 1].to_vec(), b"nothing of the kind".to_vec()] {
        let refused = run.call_and_check("restore", "/v1/restore?confirm=tenure", binary, bad, 400).await.json();
        assert_eq!(refused["code"], json!("bad-snapshot"), "{refused}");
    }
    let before = run.call_and_check("statusGet", "/v1/status", NO_HEADERS, "", 200).await.json();
    let restored = run.call_and_check("restore", "/v1/restore?confirm=tenure", binary, snapshot, 200).await.json();
    assert!(restored["revision"].as_i64() > before["revision"].as_i64(), "{restored}");
}

async fn check_health_and_metadata_endpoints(run: &mut ContractChecker) {
    for (id, target) in [
        ("livez", "/livez"),
        ("livez", "/livez?verbose"),
        ("livezCheck", "/livez/ping"),
        ("livezCheck", "/livez/serializable_read"),
        ("readyzCheck", "/readyz/leader"),
        ("readyzCheck", "/readyz/linearizable_read"),
        ("readyz", "/readyz"),
        ("readyz", "/readyz?verbose"),
        ("readyz", "/readyz?exclude=disk&exclude=leader,nonsense"),
        ("health", "/health"),
        ("health", "/health?serializable=true&exclude=NOSPACE"),
        ("version", "/version"),
        ("openapiYaml", "/openapi.yaml"),
        ("openapiJson", "/openapi.json"),
        ("root", "/"),
    ] {
        run.call_and_check(id, target, NO_HEADERS, "", 200).await;
    }
    run.call_and_check("livezCheck", "/livez/leader", NO_HEADERS, "", 404).await;
    run.call_and_check("readyzCheck", "/readyz/nonsense", NO_HEADERS, "", 404).await;
    let yaml = run.call_and_check("openapiYaml", "/openapi.yaml", NO_HEADERS, "", 200).await;
    assert!(yaml.body == include_bytes!("../../../openapi.yaml"), "the served document is another one");
    let served = run.call_and_check("openapiJson", "/openapi.json", NO_HEADERS, "", 200).await.json();
    let same: Value = serde_saphyr::from_str(include_str!("../../../openapi.yaml")).expect("YAML");
    assert!(served == same, "the JSON is not the YAML");
    let classic = run.call_and_check("metrics", "/metrics", NO_HEADERS, "", 200).await;
    assert_eq!(classic.media_type(), Some("text/plain"));
    let scraped: Headers<'_> =
        &[("accept", "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5")];
    let metrics = run.call_and_check("metrics", "/metrics", scraped, "", 200).await;
    let text = String::from_utf8(metrics.body).expect("text");
    let names: BTreeSet<&str> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect();
    assert!(
        names
            .iter()
            .all(|name| name.starts_with("tenure_") || name.starts_with("etcd_") || name.starts_with("process_")),
        "{names:?}"
    );
    assert!(names.len() > 10 && text.ends_with("# EOF\n"), "{names:?}");
}

/// Drives the documented responses of `GET /v1/watch`.
async fn check_watch_operation(run: &mut ContractChecker) {
    let now = run.call_and_check("watch", "/v1/watch?wait=1ms", NO_HEADERS, "", 200).await.json()["revision"].clone();
    run.call_and_check("kvPut", "/v1/kv/watched", NO_HEADERS, "one", 201).await;
    run.call_and_check("kvPut", "/v1/kv/watched", &[("content-type", "text/html")], "two", 200).await;
    run.call_and_check("kvDelete", "/v1/kv/watched", NO_HEADERS, "", 200).await;
    let polled = format!("/v1/watch?key=watched&after={now}&prev&wait=5s");
    let answer = run.call_and_check("watch", &polled, NO_HEADERS, "", 200).await.json();
    assert_eq!(answer["events"].as_array().map(Vec::len), Some(3), "{answer}");
    for manner in ["initial", "after=0&prev", "after=0&values=false", "initial&values=false&prefix=a/&key=watched"] {
        let target = format!("/v1/watch?{manner}");
        let lines = coordination::read_response_until(run, "watch", &target, NO_HEADERS, "}\n").await;
        assert_eq!(lines.media_type(), Some("application/x-ndjson"));
        assert!(lines.body.starts_with(b"{\"type\":\"put\""), "{target}: {}", String::from_utf8_lossy(&lines.body));
        let sse: Headers<'_> = &[("accept", "text/event-stream")];
        let events = coordination::read_response_until(run, "watch", &target, sse, "}\n\n").await;
        assert_eq!(events.media_type(), Some("text/event-stream"));
        assert!(events.body.starts_with(b"retry: 1000\n\nevent: put\n"), "{target}");
    }
    let state = run.call_and_check("watch", "/v1/watch?prefix=a/&initial&wait=5s", NO_HEADERS, "", 200).await.json();
    assert_eq!((&state["events"][0]["key"], &state["events"][0]["initial"]), (&json!("a/b"), &json!(true)), "{state}");
    let json: Headers<'_> = &[("accept", "application/json")];
    run.call_and_check("watch", "/v1/watch?timeout=1ms", json, "", 406).await;
    let long = "k".repeat(5000);
    run.call_and_check("watch", &format!("/v1/watch?key={long}"), NO_HEADERS, "", 414).await;
    run.call_and_check("logGet", &format!("/v1/log?key={long}"), NO_HEADERS, "", 414).await;
    run.call_and_check("diffGet", &format!("/v1/diff?from=1&key={long}"), NO_HEADERS, "", 414).await;
    run.call_and_check("revert", &format!("/v1/revert?to=1&key={long}"), NO_HEADERS, "", 414).await;
    for bad in [
        "key=",
        "start=a",
        "after=-1",
        "types=gone",
        "bookmarks=1ms",
        "limit=5",
        "wait=1s&initial&limit=1",
        "wait=1s&format=sse",
        "format=json",
        "timeout=0",
        "on_compacted=ignore",
    ] {
        run.call_and_check("watch", &format!("/v1/watch?{bad}"), NO_HEADERS, "", 400).await;
    }
    run.call_and_check("watch", "/v1/watch", &[("last-event-id", "x")], "", 400).await;
}

async fn check_errors_common_to_all_operations(run: &mut ContractChecker) {
    for operation in &CONTRACT.operations {
        let target = build_minimal_target(operation);
        let foreign: Headers<'_> = &[("host", "rebound.example"), ("origin", "http://elsewhere.example")];
        let answer = run.send(&operation.method, &target, foreign, "").await;
        run.check_response(operation, &format!("foreign {} {target}", operation.method), &answer, 403);
        let separator = if target.contains('?') { '&' } else { '?' };
        let misspelt = format!("{target}{separator}prety=true");
        let answer = run.send(&operation.method, &misspelt, NO_HEADERS, "").await;
        // Scrapers may be configured with extra parameters, so the metrics endpoint accepts unknown ones.
        let refused = operation.id != "metrics" && operation.responses.contains_key(&400);
        run.check_response(
            operation,
            &format!("{} {misspelt}", operation.method),
            &answer,
            if refused { 400 } else { 200 },
        );
        if refused && operation.method != "HEAD" {
            assert_eq!(answer.json()["suggestion"], json!("pretty"), "{}", operation.id);
        }
        let answer = run.send("TRACE", &target, NO_HEADERS, "").await;
        let allowed: BTreeSet<&str> = answer.header("allow").unwrap_or_default().split(", ").collect();
        assert!(allowed.contains(operation.method.as_str()), "{}: {allowed:?}", operation.id);
        let response = operation.responses.get(&405).unwrap_or_else(|| panic!("{} has no 405", operation.id));
        let wrong = CONTRACT.validate_against_definition(response, &answer, false);
        assert!(answer.status == 405 && wrong.is_empty(), "{} {}: {wrong:?}", operation.id, answer.status);
        run.seen_statuses.insert((operation.id.clone(), 405));
    }
    let nothing = run.send("GET", "/v1/keys", NO_HEADERS, "").await;
    let wrong = CONTRACT.validate_against_definition(&CONTRACT.shared_responses()["NoSuchRoute"], &nothing, false);
    assert!(nothing.status == 404 && wrong.is_empty(), "{}: {wrong:?}", nothing.status);
}

async fn check_invalid_key_and_body_errors(run: &mut ContractChecker) {
    let long = "k".repeat(5000);
    for operation in &CONTRACT.operations {
        if operation.path.ends_with("{key}") {
            let target = operation.path.replace("{key}", &long);
            let answer = run.send(&operation.method, &target, NO_HEADERS, "").await;
            run.check_response(operation, "a long key", &answer, 414);
            let target = operation.path.replace("{key}", "");
            let answer = run.send(&operation.method, &target, NO_HEADERS, "").await;
            run.check_response(operation, "an empty key", &answer, 400);
        }
        // Only the disk limits the size of a backup.
        if let Some(media_type) = operation.request_content.keys().next().filter(|_| operation.id != "restore") {
            // An import is a stream. The limit applies to each line, and is six times the body limit.
            let bytes = match operation.id.as_str() {
                "kvImport" => 7 * BODY_BYTES_MAX,
                "apply" => (16 << 20) + 1,
                _ => BODY_BYTES_MAX + 1,
            };
            let headers: Headers<'_> = &[("content-type", media_type)];
            let answer =
                run.send(&operation.method, &build_minimal_target(operation), headers, vec![b'x'; bytes]).await;
            run.check_response(operation, "a long body", &answer, 413);
            let encoded: Headers<'_> = &[("content-type", media_type), ("content-encoding", "gzip")];
            let answer = run.send(&operation.method, &build_minimal_target(operation), encoded, "{}").await;
            run.check_response(operation, "an encoded body", &answer, 415);
        }
        if operation.responses.contains_key(&406) {
            let picture: Headers<'_> = &[("accept", "image/png")];
            let answer = run.send(&operation.method, &build_minimal_target(operation), picture, "").await;
            run.check_response(operation, "a picture", &answer, 406);
        }
    }
    let put = json!({"then": [{"put": {"key": long, "value": ""}}]}).to_string();
    run.call_and_check("txn", "/v1/txn", JSON, &put, 414).await;
    let ndjson: Headers<'_> = &[("content-type", "application/x-ndjson")];
    let long = "k".repeat(2 << 20);
    run.call_and_check("kvImport", "/v1/import", ndjson, &format!("{}\n", json!({"key": long, "value": ""})), 414)
        .await;
}

/// Sends a request with an idempotency key, then its retry, then a different request with the same key.
async fn check_idempotency_key_reuse(run: &mut ContractChecker) {
    let merge = "application/merge-patch+json";
    let requests = [
        ("kvPut", "/v1/kv/once", "text/plain", "v", "/v1/kv/once?prev"),
        ("kvPatch", "/v1/kv/doc", merge, "{}", "/v1/kv/doc?prev"),
        ("kvDelete", "/v1/kv/once", "text/plain", "", "/v1/kv/once?prev"),
        ("kvDeleteRange", "/v1/kv?prefix=once", "text/plain", "", "/v1/kv?prefix=twice"),
        ("counterAdd", "/v1/counters/once", "application/json", "", "/v1/counters/once?add=2"),
        (
            "rateTake",
            "/v1/ratelimits/once?limit=9&per=1h",
            "application/json",
            "",
            "/v1/ratelimits/once?limit=8&per=1h",
        ),
        ("lockAcquire", "/v1/locks/once?ttl=1h", "application/json", "", "/v1/locks/once?ttl=2h"),
        (
            "semaphoreAcquire",
            "/v1/semaphores/once?ttl=1h&limit=3",
            "application/json",
            "",
            "/v1/semaphores/once?ttl=2h",
        ),
        ("electionCampaign", "/v1/elections/once?ttl=1h", "application/json", "", "/v1/elections/once?ttl=2h"),
        ("lockAcquire", "/v1/locks/twice?lease=c9", "application/json", "", "/v1/locks/once?ttl=2h"),
        ("electionProclaim", "/v1/elections/driven/claims/c9", "text/plain", "v", "/v1/elections/other/claims/c9"),
        ("lockRelease", "/v1/locks/driven/claims/c9", "text/plain", "", "/v1/locks/other/claims/c9"),
        ("semaphoreRelease", "/v1/semaphores/driven/claims/c9", "text/plain", "", "/v1/semaphores/other/claims/c9"),
        ("electionResign", "/v1/elections/driven/claims/c9", "text/plain", "", "/v1/elections/other/claims/c9"),
        ("rateReset", "/v1/ratelimits/once", "text/plain", "", "/v1/ratelimits/twice"),
        ("txn", "/v1/txn", "application/json", r#"{"then":[{"add":{"key":"once"}}]}"#, "/v1/txn?strict"),
        ("ttlPut", "/v1/ttl/page?ttl=1h", "application/json", "", "/v1/ttl/page?ttl=2h"),
        ("ttlDelete", "/v1/ttl/page", "text/plain", "", "/v1/ttl/other"),
        ("instanceDeregister", "/v1/services/once/1", "text/plain", "", "/v1/services/once/2"),
        ("maintenanceStart", "/v1/services/once/1/maintenance", "text/plain", "", "/v1/services/once/2/maintenance"),
        ("maintenanceEnd", "/v1/services/once/1/maintenance", "text/plain", "", "/v1/services/once/2/maintenance"),
        ("leaseGrant", "/v1/leases?ttl=1h&id=c1", "application/json", "", "/v1/leases?ttl=2h&id=c1"),
        ("leaseRevoke", "/v1/leases/c1", "text/plain", "", "/v1/leases/c2"),
    ];
    // Ignore the fields that depend on the current time. They are recomputed even for a replay.
    let replayed = |answer: &HttpResponse| {
        let mut json = answer.json();
        for name in ["expires_at", "remaining_ms"] {
            json.as_object_mut().map(|members| members.remove(name));
        }
        json
    };
    for (id, target, content_type, body, other) in requests {
        let operation = CONTRACT.operation_by_id(id);
        let key = format!("key-of-{id}-{}", target.len());
        let headers: Headers<'_> = &[("idempotency-key", &key), ("content-type", content_type)];
        let first = run.send(&operation.method, target, headers, body).await;
        run.check_response(
            operation,
            "with an idempotency key",
            &first,
            if matches!(id, "kvPut" | "leaseGrant") { 201 } else { 200 },
        );
        let again = run.send(&operation.method, target, headers, body).await;
        run.check_response(operation, "repeated", &again, first.status);
        assert_eq!(again.header("idempotency-replayed"), Some("true"), "{id}");
        assert_eq!(replayed(&first), replayed(&again), "{id}");
        let other = run.send(&operation.method, other, headers, body).await;
        run.check_response(operation, "another request", &other, 422);
    }
}

mod leases;

/// Checks that the validator rejects responses that violate the document.
mod judge {
    use super::*;

    const DOCUMENT: &str = "
paths:
  /a:
    get:
      operationId: aGet
      x-curl: curl localhost:2379/a
      responses:
        '200':
          headers:
            ETag: { required: true, schema: { type: string, pattern: '^\"[0-9]+\"$' } }
            Count: { schema: { type: integer } }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/A' }
            application/x-ndjson:
              schema: { $ref: '#/components/schemas/A' }
            application/problem+json:
              schema: { $ref: '#/components/schemas/A' }
              x-tenure-refinements:
                - properties: { size: { minimum: 1 } }
                - properties: { size: { maximum: 2 } }
        '304': { $ref: '#/components/responses/Same' }
components:
  responses:
    Same: { description: nothing new }
  schemas:
    A: { type: object, required: [size], properties: { size: { type: integer } }, additionalProperties: false }
";

    fn validate_sample_response(status: u16, content_type: &str, extra: &[(&str, &str)], body: &str) -> Vec<String> {
        let contract = Contract::parse(DOCUMENT);
        let given = extra.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let headers = given.chain([("content-type".to_owned(), content_type.to_owned())]).collect();
        contract
            .validate_response(contract.operation_by_id("aGet"), &HttpResponse { status, headers, body: body.into() })
    }

    #[test]
    fn validator_accepts_documented_responses() {
        let tag: Headers<'_> = &[("etag", "\"1\""), ("count", "3")];
        for (content_type, body) in [
            ("application/json", "{\"size\":1}\n"),
            ("application/x-ndjson", "{\"size\":1}\n{\"size\":2}\n"),
            ("application/problem+json", "{\"size\":1}\n"),
        ] {
            assert_eq!(validate_sample_response(200, content_type, tag, body), Vec::<String>::new());
        }
        assert_eq!(validate_sample_response(304, "text/plain", NO_HEADERS, ""), Vec::<String>::new());
    }

    #[test]
    fn validator_rejects_undocumented_responses() {
        let tag: Headers<'_> = &[("etag", "\"1\"")];
        let cases: &[(u16, &str, Headers<'_>, &str)] = &[
            (201, "application/json", tag, "{\"size\":1}\n"),
            (200, "text/plain", tag, "{\"size\":1}\n"),
            (200, "application/json", NO_HEADERS, "{\"size\":1}\n"),
            (200, "application/json", &[("etag", "W/1")], "{\"size\":1}\n"),
            (200, "application/json", &[("etag", "\"1\""), ("count", "many")], "{\"size\":1}\n"),
            (200, "application/json", &[("etag", "\"1\""), ("tenure-other", "1")], "{\"size\":1}\n"),
            (200, "application/json", tag, "{\"size\":\"1\"}\n"),
            (200, "application/json", tag, "{\"size\":1,\"m\":2}\n"),
            (200, "application/json", tag, "{}\n"),
            (200, "application/json", tag, "{\"size\":1}"),
            (200, "application/json", tag, "{\"size\":1\n"),
            (200, "application/x-ndjson", tag, "{\"size\":1}\n{\"size\":null}\n"),
            (200, "application/problem+json", tag, "{}\n"),
            (200, "application/problem+json", tag, "{\"size\":0}\n"),
            (200, "application/problem+json", tag, "{\"size\":3}\n"),
            (304, "text/plain", NO_HEADERS, "body"),
        ];
        for (status, content_type, headers, body) in cases {
            assert_eq!(
                validate_sample_response(*status, content_type, headers, body).len(),
                1,
                "{status} {content_type} {headers:?} {body}"
            );
        }
    }

    #[test]
    fn curl_lines_are_parsed_with_shell_quoting() {
        let target = |line: &str| {
            parse_curl_line(line).map(|(method, path, names)| format!("{method} {path} {}", names.join(",")))
        };
        assert_eq!(target("curl localhost:2379/a").as_deref(), Ok("GET /a "));
        assert_eq!(target("curl -X PUT 'localhost:2379/a?b=1&c' -d 'x y'   # → 200").as_deref(), Ok("PUT /a b,c"));
        assert_eq!(target("printf '%s' '{}' | curl --data-binary @- localhost:2379/").as_deref(), Ok("POST / "));
        assert!(target("curl localhost:2379/a?b=1").is_err());
        assert!(target("curl 'localhost:2379/a").is_err());
        assert!(target("curl example.com/a").is_err());
    }
}

/// Otherwise `--ns` would be ignored, and a command would work in `default`.
#[test]
fn command_line_names_the_namespace_for_every_operation_that_takes_one() {
    for operation in CONTRACT.operations.iter().filter(|operation| operation.path.starts_with("/v1/")) {
        let request =
            tenure_client::internal::http::Request::new(tenure_client::internal::http::Method::Get, &operation.path)
                .with_namespace("a");
        let takes_namespace = operation.parameters.iter().any(|parameter| parameter["name"] == "ns");
        // These are about the cluster unless a command asks otherwise.
        let is_optional = ["statusGet", "auditList", "backupsDryRun"].contains(&operation.id.as_str());
        assert!(request.has_param("ns") || is_optional || !takes_namespace, "{}", operation.id);
    }
}
