//! Claims that a client can find again: those that it names in a PUT, and those of a POST with an idempotency key.

use super::coordination::read_response_until;
use super::{CONTRACT, ContractChecker, Headers, JSON, NO_HEADERS};
use serde_json::json;

/// The operations of one kind of claim.
struct KindOperations {
    kind: &'static str,
    acquire: &'static str,
    put: &'static str,
    release: &'static str,
    /// The query of a request for a claim that excludes all others.
    query: &'static str,
}

const KINDS: [KindOperations; 3] = [
    KindOperations {
        kind: "lock",
        acquire: "lockAcquire",
        put: "lockClaimPut",
        release: "lockRelease",
        query: "ttl=1h",
    },
    KindOperations {
        kind: "semaphore",
        acquire: "semaphoreAcquire",
        put: "semaphoreClaimPut",
        release: "semaphoreRelease",
        query: "ttl=1h&limit=1",
    },
    KindOperations {
        kind: "election",
        acquire: "electionCampaign",
        put: "electionProclaim",
        release: "electionResign",
        query: "ttl=1h",
    },
];

pub(super) async fn check_all_operations(run: &mut ContractChecker) {
    for operations in &KINDS {
        check_claim_put(run, operations).await;
        check_invalid_claim_puts(run, operations).await;
        check_repeated_wait(run, operations).await;
        check_repeated_hold(run, operations).await;
    }
    check_semaphore_put(run).await;
    check_election_put(run).await;
}

/// Leaves the name `loop` held by the claim `second`.
async fn check_claim_put(run: &mut ContractChecker, operations: &KindOperations) {
    let KindOperations { kind, put, release, query, .. } = *operations;
    let path = format!("/v1/{kind}s/loop/claims/first");
    let (first, second) = (format!("{path}?{query}"), format!("/v1/{kind}s/loop/claims/second?{query}"));
    let held = run.call_and_check(put, &first, JSON, r#"{"metadata":{"run":7}}"#, 200).await.json();
    // An election documents its 200 with the released schema `Claim`, but the response must match both.
    assert!(CONTRACT.compile_validator(CONTRACT.schema("ClaimStatus")).is_valid(&held), "{held}");
    assert_eq!((&held["id"], &held["owner"]), (&json!("first"), &json!("first")));
    let again = run.call_and_check(put, &first, &[("idempotency-key", "no-effect")], "", 200).await.json();
    assert_eq!(again, held);
    let found = run.call_and_check(&format!("{kind}ClaimGet"), &path, NO_HEADERS, "", 200).await.json();
    assert_eq!(found["token"], held["token"]);
    run.call_and_check(put, &format!("{second}&wait=20ms"), NO_HEADERS, "", 202).await;
    let fence = held["fence"].as_str().expect("a fence");
    run.call_and_check("kvPut", &format!("/v1/kv/loop/{kind}"), &[("tenure-fence", fence)], "v", 201).await;
    let renewal = format!("{first}&token={}", held["token"]);
    assert_eq!(run.call_and_check(put, &renewal, NO_HEADERS, "", 200).await.json(), held);
    run.call_and_check(release, &path, NO_HEADERS, "", 200).await;
    let lost = run.call_and_check(put, &renewal, NO_HEADERS, "", 409).await.json();
    assert_eq!((&lost["code"], &lost[kind]), (&json!("claim-lost"), &json!("loop")));
    run.call_and_check(put, &second, NO_HEADERS, "", 200).await;
}

async fn check_invalid_claim_puts(run: &mut ContractChecker, operations: &KindOperations) {
    let KindOperations { kind, put, query, .. } = *operations;
    let path = format!("/v1/{kind}s/loop/claims/second");
    for wrong in ["ttl=2h", "ttl=1ms", "ttl=1h&token=0", "ttl=1h&wait=11m", "ttl=1h&owner=", "ttl=1h&lease=7f"] {
        run.call_and_check(put, &format!("{path}?{wrong}"), NO_HEADERS, "", 400).await;
    }
    run.call_and_check(put, &format!("{path}?{query}"), &[("tenure-fence", "nobody=1")], "", 400).await;
    let long_id = format!("/v1/{kind}s/loop/claims/{}?{query}", "x".repeat(257));
    run.call_and_check(put, &long_id, NO_HEADERS, "", 400).await;
}

async fn check_repeated_wait(run: &mut ContractChecker, operations: &KindOperations) {
    let KindOperations { kind, acquire, release, query, .. } = *operations;
    let (target, key) = (format!("/v1/{kind}s/waited?{query}&wait=5s"), format!("wait-for-{kind}"));
    let headers: Headers<'_> = &[("idempotency-key", &key)];
    let first = run.call_and_check(acquire, &target, headers, "", 200).await.json();
    let again = run.call_and_check(acquire, &target, headers, "", 200).await;
    assert_eq!((again.header("idempotency-replayed"), &again.json()["token"]), (Some("true"), &first["token"]));
    let claim = format!("/v1/{kind}s/waited/claims/{}", first["lease"].as_str().expect("a lease"));
    run.call_and_check(release, &claim, NO_HEADERS, "", 200).await;
    run.call_and_check(acquire, &target, headers, "", 404).await;
}

async fn check_repeated_hold(run: &mut ContractChecker, operations: &KindOperations) {
    let KindOperations { kind, release, query, .. } = *operations;
    let hold = format!("{kind}Hold");
    let (target, key) = (format!("/v1/{kind}s/kept/hold?{query}"), format!("hold-{kind}"));
    let headers: Headers<'_> = &[("idempotency-key", &key)];
    let first = read_response_until(run, &hold, &target, headers, "\n").await.json();
    let again = read_response_until(run, &hold, &target, headers, "\n").await;
    assert_eq!((again.header("idempotency-replayed"), &again.json()["token"]), (Some("true"), &first["token"]));
    run.call_and_check(&hold, &format!("{target}&wait=0s"), headers, "", 422).await;
    let claim = format!("/v1/{kind}s/kept/claims/{}", first["lease"].as_str().expect("a lease"));
    run.call_and_check(release, &claim, NO_HEADERS, "", 200).await;
    run.call_and_check(&hold, &target, headers, "", 404).await;
}

async fn check_semaphore_put(run: &mut ContractChecker) {
    let (put, path) = ("semaphoreClaimPut", "/v1/semaphores/pool/claims/first");
    run.call_and_check(put, path, NO_HEADERS, "", 400).await;
    let held = run.call_and_check(put, path, JSON, r#"{"ttl":3600,"limit":3,"permits":2}"#, 200).await.json();
    assert_eq!(held["permits"], json!(2));
    run.call_and_check(put, &format!("{path}?permits=3"), NO_HEADERS, "", 400).await;
    let other = run.call_and_check(put, &format!("{path}?limit=4"), NO_HEADERS, "", 409).await;
    assert_eq!(other.error_code().as_deref(), Some("limit-mismatch"));
}

async fn check_election_put(run: &mut ContractChecker) {
    let (put, path) = ("electionProclaim", "/v1/elections/valued/claims/first");
    let target = format!("{path}?ttl=1h");
    let held = run.call_and_check(put, &target, NO_HEADERS, "raw", 200).await.json();
    assert_eq!(held["value"], json!("raw"));
    assert_eq!(run.call_and_check(put, &target, NO_HEADERS, "", 200).await.json()["value"], json!("raw"));
    let renewal = json!({"token": held["token"], "value_base64": "/wA="}).to_string();
    assert_eq!(run.call_and_check(put, &target, JSON, &renewal, 200).await.json()["value_base64"], json!("/wA="));
    run.call_and_check(put, &format!("{target}&value=query"), NO_HEADERS, "raw", 400).await;
    // Without `ttl` the call only publishes, and its response has none of the new fields.
    run.call_and_check(put, &format!("{path}?wait=1s"), NO_HEADERS, "raw", 400).await;
    let published = run.call_and_check(put, path, NO_HEADERS, "published", 200).await.json();
    assert!(["id", "fence", "waited_ms"].iter().all(|name| published.get(*name).is_none()), "{published}");
}
