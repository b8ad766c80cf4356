//! Rate limits, locks, semaphores, elections, and fences around every write.

use super::{CONTRACT, ContractChecker, Headers, HttpResponse, JSON, NO_HEADERS, Operation, build_minimal_target};
use crate::support::eventually;
use serde_json::json;
use std::time::Duration;

pub(super) async fn check_rate_limit_operations(run: &mut ContractChecker) {
    let target = "/v1/ratelimits/user:7?limit=2&per=1h";
    let full = run.call_and_check("rateGet", target, NO_HEADERS, "", 200).await.json();
    assert_eq!(full, json!({"allowed": true, "limit": 2, "remaining": 2, "retry_after_ms": 0, "reset_ms": 0}));
    let taken = run.call_and_check("rateTake", target, NO_HEADERS, "", 200).await.json();
    assert_eq!((taken["allowed"].clone(), taken["remaining"].clone()), (json!(true), json!(1)));
    let body = r#"{"limit":2,"per":3600,"burst":2,"cost":2,"strict":false}"#;
    let refused = run.call_and_check("rateTake", "/v1/ratelimits/user:7", JSON, body, 200).await.json();
    assert_eq!((refused["allowed"].clone(), refused["remaining"].clone()), (json!(false), json!(1)));
    let retry_ms = refused["retry_after_ms"].as_u64().unwrap();
    assert!((1_700_000..=1_800_000).contains(&retry_ms), "{refused}");
    let strict = run.call_and_check("rateTake", &format!("{target}&cost=2&strict"), NO_HEADERS, "", 429).await;
    assert_eq!(strict.error_code().as_deref(), Some("rate-limited"));
    let seconds: u64 = strict.header("retry-after").unwrap().parse().unwrap();
    assert!((1_700..=1_800).contains(&seconds), "{seconds}");
    let over = run.call_and_check("rateTake", &format!("{target}&cost=3"), NO_HEADERS, "", 400).await;
    assert_eq!(over.error_code().as_deref(), Some("cost-over-burst"));
    for wrong in ["limit=2", "per=1h", "limit=0&per=1h", "limit=2&per=0s", "limit=2&per=366d", "limit=2000&per=1ms"] {
        run.call_and_check("rateTake", &format!("/v1/ratelimits/user:7?{wrong}"), NO_HEADERS, "", 400).await;
        run.call_and_check("rateGet", &format!("/v1/ratelimits/user:7?{wrong}"), NO_HEADERS, "", 400).await;
    }
    // The stored state is hidden from ranges that merely cover it, and visible to those that ask for its prefix.
    let hidden = run.send("GET", "/v1/kv?prefix=_ten&count_only", NO_HEADERS, "").await.json();
    assert_eq!(hidden["count"], json!(0));
    let kept = run.send("GET", "/v1/kv?prefix=_tenure/ratelimits/", NO_HEADERS, "").await.json();
    assert_eq!(kept["items"][0]["key"], json!("_tenure/ratelimits/user:7"));
    assert!(kept["items"][0]["lease"].is_string(), "{kept}");
    let reset = run.call_and_check("rateReset", "/v1/ratelimits/user:7", NO_HEADERS, "", 200).await.json();
    assert_eq!(reset["deleted"], json!(1));
    assert_eq!(
        run.call_and_check("rateReset", "/v1/ratelimits/user:7", NO_HEADERS, "", 200).await.json()["deleted"],
        json!(0)
    );
    assert_eq!(run.call_and_check("rateGet", target, NO_HEADERS, "", 200).await.json()["remaining"], json!(2));
}

/// Every operation that changes the store honours a fence, and does nothing if the fence does not hold.
pub(super) async fn check_fenced_writes(run: &mut ContractChecker) {
    // The server releases these some time after the streams that held them were closed.
    for kind in ["locks", "semaphores", "elections"] {
        let target = format!("/v1/kv?prefix=_tenure/{kind}/h/&count_only");
        let is_released = async || run.send("GET", &target, NO_HEADERS, "").await.json()["count"] == 0;
        eventually("earlier claims are released", Duration::from_secs(30), is_released).await;
    }
    let before = run.send("GET", "/v1/hash", NO_HEADERS, "").await.json();
    // These operations take no fence. A renewal changes nothing that a fence could guard, members and users are not
    // part of the store, and a restore ends every claim that a fence could refer to. A PUT of a claim names the
    // claim's `token` instead.
    let is_elsewhere = |operation: &Operation| {
        let id = operation.id.as_str();
        matches!(id, "leaseKeepalive" | "leaseHold" | "leaderMove" | "restore" | "lockClaimPut" | "semaphoreClaimPut")
            || ["member", "group", "autopilot", "auth", "user", "guest", "role", "token", "namespace", "erase"]
                .iter()
                .any(|of| id.starts_with(of))
    };
    // These change nothing in the cluster.
    let is_local = |operation: &Operation| ["logLevelPut", "authOidc"].contains(&operation.id.as_str());
    for operation in
        CONTRACT.operations.iter().filter(|operation| super::is_mutating(operation) && !is_local(operation))
    {
        let fenced = operation.parameters.iter().any(|parameter| parameter["name"] == json!("Tenure-Fence"));
        assert_eq!(fenced, !is_elsewhere(operation), "{}", operation.id);
        if !fenced {
            let headers: Headers<'_> = &[("tenure-fence", "nobody=1")];
            let answer = run.send(&operation.method, &build_minimal_target(operation), headers, "").await;
            run.check_response(operation, "with a fence", &answer, 400);
            continue;
        }
        let body = match operation.id.as_str() {
            "kvPatch" => r#"{"a":1}"#,
            "apply" => r#"{"prefix":"fenced","items":[{"key":"fenced","value":""}]}"#,
            "kvImport" => "{\"key\":\"fenced\",\"value\":\"\"}\n",
            "txn" => r#"{"if":[{"key":"never","exists":true}],"then":[],"else":[{"put":{"key":"fenced","value":""}}]}"#,
            "electionProclaim" => r#"{"value":"v"}"#,
            "instanceRegister" => "h:1",
            _ => "",
        };
        // Some plain targets would not be refused. For example, a compaction that keeps more revisions than exist does
        // nothing.
        let claim = operation.path.contains("{lease}");
        let target = match operation.id.as_str() {
            "compact" => "/v1/compact?revision=2".to_owned(),
            "undo" => format!("/v1/undo?revision={}", before["revision"]),
            "revert" => "/v1/revert?key=plain&to=1".to_owned(),
            "lockBreak" | "semaphoreBreak" | "electionBreak" => operation.path.replace("{name}", "driven"),
            "semaphoreAcquire" => "/v1/semaphores/plain?limit=1".to_owned(),
            "semaphoreHold" => "/v1/semaphores/plain/hold?limit=1".to_owned(),
            "leaseGrant" => "/v1/leases?ttl=1m".to_owned(),
            _ if claim => operation.path.replace("{name}", "driven").replace("{lease}", "c9"),
            "ttlPut" => "/v1/ttl/plain?ttl=1m".to_owned(),
            _ => build_minimal_target(operation),
        };
        let media_type = operation.request_content.keys().next().map_or("text/plain", |media_type| media_type.as_str());
        let headers: Headers<'_> = &[("tenure-fence", "nobody=1"), ("content-type", media_type)];
        let answer = run.send(&operation.method, &target, headers, body).await;
        run.check_response(operation, "with a fence that does not hold", &answer, 412);
        assert_eq!(answer.error_code().as_deref(), Some("fenced"), "{}", operation.id);
        assert_eq!(answer.json()["holder"], json!(null), "{}", operation.id);
        let headers: Headers<'_> = &[("tenure-fence", "nobody"), ("content-type", media_type)];
        let answer = run.send(&operation.method, &target, headers, body).await;
        run.check_response(operation, "with a malformed fence", &answer, 400);
    }
    // Keys from earlier steps may have expired in the meantime, so ignore expiries.
    for keys in ["", "&prefix=_tenure/"] {
        let target = format!("/v1/watch?after={}&wait=1ms{keys}", before["revision"]);
        let told = run.send("GET", &target, NO_HEADERS, "").await.json();
        let events = told["events"].as_array().expect("events").iter();
        let left: Vec<_> = events.filter(|event| event["reason"] != json!("expired")).collect();
        assert!(left.is_empty(), "a fenced write left something behind: {left:?}");
    }
    run.call_and_check("kvGet", "/v1/kv/a", &[("tenure-fence", "nobody=1")], "", 400).await;
    let compare =
        json!({"if": [{"lock": "nobody", "token": 1}, {"semaphore": "s", "token": 1}, {"election": "e", "token": 1}]});
    let answer = run.call_and_check("txn", "/v1/txn", JSON, &compare.to_string(), 200).await.json();
    assert_eq!(answer["failed_if"], json!([0, 1, 2]));
}

pub(super) fn is_claim_mutation(operation: &Operation) -> bool {
    let claims = ["/v1/locks", "/v1/semaphores", "/v1/elections"].iter().any(|root| operation.path.starts_with(root));
    claims && operation.method != "GET"
}

/// Reads a stream until it contains `word`, then closes it.
async fn read_stream_until(
    run: &mut ContractChecker,
    id: &str,
    target: &str,
    headers: Headers<'_>,
    word: &str,
) -> String {
    String::from_utf8(read_response_until(run, id, target, headers, word).await.body).unwrap()
}

/// Like `read_stream_until`, but returns the headers too.
pub(super) async fn read_response_until(
    run: &mut ContractChecker,
    id: &str,
    target: &str,
    headers: Headers<'_>,
    word: &str,
) -> HttpResponse {
    let operation = CONTRACT.operation_by_id(id);
    let method = reqwest::Method::from_bytes(operation.method.as_bytes()).unwrap();
    let mut request = run.client.request(method, format!("{}{target}", run.node.url()));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let mut response = request.send().await.expect("an answer");
    let mut answer = HttpResponse { status: response.status().as_u16(), headers: Vec::new(), body: Vec::new() };
    for (name, value) in response.headers() {
        answer.headers.push((name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned()));
    }
    while !String::from_utf8_lossy(&answer.body).contains(word) {
        let chunk = response.chunk().await.expect("a stream").unwrap_or_else(|| panic!("{target} ended: {answer:?}"));
        answer.body.extend_from_slice(&chunk);
    }
    drop(response);
    if answer.media_type() != Some("text/event-stream") {
        run.check_response(operation, target, &answer, 200);
    }
    answer
}

/// Drives the refusals that locks, semaphores and elections share, and leaves a claim named `driven` on lease `c9`.
async fn check_common_claim_errors(run: &mut ContractChecker, kind: &str, ask: &str) {
    let (root, hold) = (format!("/v1/{kind}s"), format!("{kind}Hold"));
    run.call_and_check("leaseGrant", &format!("/v1/leases?ttl=1h&id={}", kind.len() + 160), NO_HEADERS, "", 201).await;
    for wrong in ["ttl=1ms", "wait=11m", "owner=", "lease=xyz", "lease=7f&owner=me", "enqueue&wait=1s"] {
        run.call_and_check(ask, &format!("{root}/x?{wrong}"), NO_HEADERS, "", 400).await;
        run.call_and_check(&hold, &format!("{root}/x/hold?{wrong}"), NO_HEADERS, "", 400).await;
    }
    run.call_and_check(ask, &format!("{root}/%00"), NO_HEADERS, "", 400).await;
    let limit = if kind == "semaphore" { "&limit=1" } else { "" };
    run.call_and_check(ask, &format!("{root}/x?lease=7f{limit}"), NO_HEADERS, "", 404).await;
    run.call_and_check(&hold, &format!("{root}/x/hold?lease=7f{limit}"), NO_HEADERS, "", 404).await;
    run.call_and_check(&format!("{kind}ClaimGet"), &format!("{root}/x/claims/7f"), NO_HEADERS, "", 404).await;
    let release = if kind == "election" { "electionResign".to_owned() } else { format!("{kind}Release") };
    run.call_and_check(&release, &format!("{root}/x/claims/7f"), NO_HEADERS, "", 404).await;
    run.call_and_check(&format!("{kind}ClaimGet"), &format!("{root}/x/claims/xyz"), NO_HEADERS, "", 404).await;
    run.call_and_check(&format!("{kind}ClaimGet"), &format!("{root}/x/claims/%00"), NO_HEADERS, "", 400).await;
    run.call_and_check(&format!("{kind}Get"), &format!("{root}/x"), NO_HEADERS, "", 200).await;
    run.call_and_check(&format!("{kind}List"), &root, NO_HEADERS, "", 200).await;
    run.call_and_check(&format!("{kind}List"), &format!("{root}?cursor=x"), NO_HEADERS, "", 400).await;
    if kind == "lock" {
        run.call_and_check("leaseGrant", "/v1/leases?ttl=1h&id=c9", NO_HEADERS, "", 201).await;
    }
    // The tests of fences and idempotency keys use this claim.
    let driven = format!("{root}/driven?lease=c9{limit}");
    run.call_and_check(ask, &driven, NO_HEADERS, "", 200).await;
    run.call_and_check(ask, &driven, NO_HEADERS, "", 200).await;
}

pub(super) async fn check_lock_operations(run: &mut ContractChecker) {
    check_common_claim_errors(run, "lock", "lockAcquire").await;
    let body = r#"{"ttl":60,"owner":"ci-42","metadata":{"run": 7}}"#;
    let mut held = run.call_and_check("lockAcquire", "/v1/locks/a%2Fb", JSON, body, 200).await.json();
    let token = held["token"].as_i64().unwrap();
    let lease = held["lease"].as_str().unwrap().to_owned();
    let expected = json!({"name": "a/b", "kind": "lock", "state": "held", "position": 0, "token": token, "lease": lease,
        "owner": "ci-42", "metadata": {"run": 7}, "ttl_ms": 60_000});
    let remaining = held.as_object_mut().unwrap().remove("remaining_ms").unwrap();
    assert!((50_000..=60_000).contains(&remaining.as_i64().unwrap()), "{remaining}");
    assert_eq!(held, expected);
    let page = run.call_and_check("lockList", "/v1/locks?limit=1", NO_HEADERS, "", 200).await;
    let next = page.json()["next"].as_str().expect("a second lock").to_owned();
    let link = page.header("link").expect("a link to the next page");
    assert_eq!(link, format!("</v1/locks?limit=1&cursor={next}>; rel=\"next\""));
    let key = format!("/v1/kv/_tenure/locks/a%252Fb/{}", lease.trim_start_matches('0'));
    assert_eq!(
        run.call_and_check("kvGet", &key, NO_HEADERS, "", 200).await.header("tenure-create-revision").unwrap(),
        token.to_string()
    );
    let refused =
        run.call_and_check("lockAcquire", "/v1/locks/a%2Fb?owner=me&wait=20ms", NO_HEADERS, "", 409).await.json();
    assert_eq!((&refused["holder"]["owner"], &refused["waiting"]), (&json!("ci-42"), &json!(0)));
    assert!(refused["waited_ms"].as_u64().unwrap() >= 20, "{refused}");
    let waiting =
        run.call_and_check("lockAcquire", "/v1/locks/a%2Fb?owner=next&enqueue", NO_HEADERS, "", 202).await.json();
    assert_eq!((&waiting["state"], &waiting["position"]), (&json!("waiting"), &json!(1)));
    let next = waiting["lease"].as_str().unwrap();
    let claim = format!("/v1/locks/a%2Fb/claims/{next}");
    assert_eq!(run.call_and_check("lockClaimGet", &claim, NO_HEADERS, "", 200).await.json()["state"], json!("waiting"));
    run.call_and_check("lockHold", "/v1/locks/a%2Fb/hold?wait=0s", NO_HEADERS, "", 409).await;
    let state = run.call_and_check("lockGet", "/v1/locks/a%2Fb", NO_HEADERS, "", 200).await.json();
    assert_eq!((&state["holder"]["lease"], state["waiters"].as_array().unwrap().len()), (&json!(lease), 1));
    let page = run.call_and_check("lockList", "/v1/locks?prefix=a/&limit=1", NO_HEADERS, "", 200).await.json();
    assert_eq!((&page["items"][0]["name"], page["items"].as_array().unwrap().len()), (&json!("a/b"), 1));
    // The fenced write succeeds while the lock is held, and fails after the lock is broken.
    let good = format!("a%2Fb={token}");
    run.call_and_check("kvPut", "/v1/kv/guarded", &[("tenure-fence", &good)], "1", 201).await;
    let compare = json!({"if": [{"lock": "a/b", "token": token}], "then": []}).to_string();
    assert_eq!(run.call_and_check("txn", "/v1/txn", JSON, &compare, 200).await.json()["succeeded"], json!(true));
    let broken = run.call_and_check("lockBreak", "/v1/locks/a%2Fb", NO_HEADERS, "", 200).await.json();
    assert_eq!(broken["broken"][0]["owner"], json!("ci-42"));
    let fenced = run.call_and_check("kvPut", "/v1/kv/guarded", &[("tenure-fence", &good)], "2", 412).await.json();
    assert_eq!((&fenced["lock"], &fenced["holder"]["lease"]), (&json!("a/b"), &json!(next)));
    let got = run.call_and_check("lockClaimGet", &format!("{claim}?wait=5s"), NO_HEADERS, "", 200).await.json();
    assert_eq!(got["state"], json!("held"));
    run.call_and_check("lockRelease", &claim, NO_HEADERS, "", 200).await;
    run.call_and_check("lockRelease", &claim, NO_HEADERS, "", 404).await;
    run.call_and_check("lockBreak", "/v1/locks/a%2Fb", NO_HEADERS, "", 404).await;
    let lines = read_stream_until(run, "lockHold", "/v1/locks/held/hold?owner=me", NO_HEADERS, "\n").await;
    assert!(lines.contains(r#""state":"held""#), "{lines}");
    super::super::support::eventually("a closed hold releases", crate::support::rest_client::TIMEOUT, async || {
        run.send("GET", "/v1/locks/held", NO_HEADERS, "").await.json()["held"] == json!(false)
    })
    .await;
}

pub(super) async fn check_semaphore_operations(run: &mut ContractChecker) {
    check_common_claim_errors(run, "semaphore", "semaphoreAcquire").await;
    run.call_and_check("semaphoreAcquire", "/v1/semaphores/none", NO_HEADERS, "", 400).await;
    run.call_and_check("semaphoreAcquire", "/v1/semaphores/none?limit=2&permits=3", NO_HEADERS, "", 400).await;
    let two =
        run.call_and_check("semaphoreAcquire", "/v1/semaphores/s?limit=3&permits=2", NO_HEADERS, "", 200).await.json();
    assert_eq!(two["permits"], json!(2));
    run.call_and_check("semaphoreAcquire", "/v1/semaphores/s?permits=4", NO_HEADERS, "", 400).await;
    let refused = run.call_and_check("semaphoreAcquire", "/v1/semaphores/s?permits=2", NO_HEADERS, "", 409).await;
    assert_eq!(refused.error_code().as_deref(), Some("lock-held"));
    let other = run.call_and_check("semaphoreAcquire", "/v1/semaphores/s?limit=4", NO_HEADERS, "", 409).await;
    assert_eq!((other.error_code().as_deref(), &other.json()["limit"]), (Some("limit-mismatch"), &json!(3)));
    run.call_and_check("semaphoreHold", "/v1/semaphores/s/hold?permits=2&wait=0s", NO_HEADERS, "", 409).await;
    let waiting =
        run.call_and_check("semaphoreAcquire", "/v1/semaphores/s?permits=2&enqueue", NO_HEADERS, "", 202).await.json();
    // One permit is free, but a new claim may not overtake a waiter.
    run.call_and_check("semaphoreAcquire", "/v1/semaphores/s?permits=1&wait=20ms", NO_HEADERS, "", 409).await;
    let claim = format!("/v1/semaphores/s/claims/{}", two["lease"].as_str().unwrap());
    run.call_and_check("semaphoreRelease", &claim, NO_HEADERS, "", 200).await;
    let claim = format!("/v1/semaphores/s/claims/{}?wait=5s", waiting["lease"].as_str().unwrap());
    assert_eq!(
        run.call_and_check("semaphoreClaimGet", &claim, NO_HEADERS, "", 200).await.json()["state"],
        json!("held")
    );
    let state = run.call_and_check("semaphoreGet", "/v1/semaphores/s", NO_HEADERS, "", 200).await.json();
    assert_eq!((&state["limit"], &state["used"]), (&json!(3), &json!(2)));
    let fence = format!("sem:s={}", waiting["token"]);
    run.call_and_check("kvPut", "/v1/kv/guarded", &[("tenure-fence", &fence)], "3", 200).await;
    let broken = run.call_and_check("semaphoreBreak", "/v1/semaphores/s", NO_HEADERS, "", 200).await.json();
    assert_eq!(broken["broken"].as_array().unwrap().len(), 1);
    run.call_and_check("semaphoreBreak", "/v1/semaphores/s", NO_HEADERS, "", 404).await;
    let lines = read_stream_until(run, "semaphoreHold", "/v1/semaphores/h/hold?limit=1", NO_HEADERS, "\n").await;
    assert!(lines.contains(r#""permits":1"#), "{lines}");
}

pub(super) async fn check_election_operations(run: &mut ContractChecker) {
    check_common_claim_errors(run, "election", "electionCampaign").await;
    let leader =
        run.call_and_check("electionCampaign", "/v1/elections/e?value=n1&ttl=1m", NO_HEADERS, "", 200).await.json();
    let other = run.call_and_check("electionCampaign", "/v1/elections/broken?ttl=1m", NO_HEADERS, "", 200).await.json();
    for (token, status) in [(&leader["token"], 404), (&other["token"], 200), (&other["token"], 404)] {
        run.call_and_check("electionBreak", &format!("/v1/elections/broken?token={token}"), NO_HEADERS, "", status)
            .await;
    }
    let refused = run.call_and_check("electionCampaign", "/v1/elections/e?value=n2", NO_HEADERS, "", 409).await;
    assert_eq!(refused.error_code().as_deref(), Some("leader-exists"));
    run.call_and_check("electionHold", "/v1/elections/e/hold?wait=0s", NO_HEADERS, "", 409).await;
    let bytes = r#"{"value_base64":"/wA=","enqueue":true}"#;
    let second = run.call_and_check("electionCampaign", "/v1/elections/e", JSON, bytes, 202).await.json();
    assert_eq!(second["value_base64"], json!("/wA="));
    let state = run.call_and_check("electionGet", "/v1/elections/e", NO_HEADERS, "", 200).await;
    let tag = state.header("etag").unwrap().to_owned();
    assert_eq!(tag, format!("\"{}\"", leader["token"]));
    run.call_and_check("electionGet", "/v1/elections/e?wait=20ms", &[("if-none-match", &tag)], "", 304).await;
    let mine = format!("/v1/elections/e/claims/{}", leader["lease"].as_str().unwrap());
    let theirs = format!("/v1/elections/e/claims/{}", second["lease"].as_str().unwrap());
    let said = run.call_and_check("electionProclaim", &mine, JSON, r#"{"value":"n1b"}"#, 200).await.json();
    assert_eq!((&said["value"], &said["token"]), (&json!("n1b"), &leader["token"]));
    run.call_and_check("electionProclaim", &mine, NO_HEADERS, "n1c", 200).await;
    run.call_and_check("electionProclaim", &mine, JSON, r#"{"walue":"n1b"}"#, 400).await;
    run.call_and_check("electionProclaim", &theirs, NO_HEADERS, "n2", 409).await;
    run.call_and_check("electionProclaim", "/v1/elections/e/claims/7f", NO_HEADERS, "n2", 404).await;
    let lines =
        read_stream_until(run, "electionObserve", "/v1/elections/e/observe?bookmarks=1s", NO_HEADERS, "bookmark").await;
    assert!(lines.starts_with(r#"{"type":"leader""#) && lines.contains(r#""value":"n1c""#), "{lines}");
    let sse: Headers<'_> = &[("accept", "text/event-stream")];
    let events = read_stream_until(run, "electionObserve", "/v1/elections/e/observe", sse, "}\n\n").await;
    assert!(events.starts_with("retry: 1000\n\nevent: leader\nid: "), "{events}");
    let id = events.lines().find_map(|line| line.strip_prefix("id: ")).unwrap().to_owned();
    let back: Headers<'_> = &[("accept", "text/event-stream"), ("last-event-id", &id)];
    let again =
        read_stream_until(run, "electionObserve", "/v1/elections/e/observe?consistency=stale", back, "leader").await;
    assert!(again.contains(r#""value":"n1c""#), "{again}");
    let odd: Headers<'_> = &[("last-event-id", "yesterday")];
    run.call_and_check("electionObserve", "/v1/elections/e/observe", odd, "", 400).await;
    let ahead: Headers<'_> = &[("last-event-id", "900000000")];
    run.call_and_check("electionObserve", "/v1/elections/e/observe?consistency=stale&timeout=50ms", ahead, "", 504)
        .await;
    run.call_and_check("electionResign", &mine, NO_HEADERS, "", 200).await;
    let changed =
        run.call_and_check("electionGet", "/v1/elections/e?wait=5s", &[("if-none-match", &tag)], "", 200).await.json();
    assert_eq!(changed["leader"]["token"], second["token"]);
    assert_eq!(
        run.call_and_check("electionClaimGet", &theirs, NO_HEADERS, "", 200).await.json()["state"],
        json!("held")
    );
    let lines = read_stream_until(run, "electionHold", "/v1/elections/h/hold?value=me", NO_HEADERS, "\n").await;
    assert!(lines.contains(r#""value":"me""#), "{lines}");
}
