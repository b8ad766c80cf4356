//! Claims that a client can find again: by the id that it chose (`PUT …/claims/ID`), or by the `Idempotency-Key` of a
//! POST.

use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, INVALID_PARAMETER, KINDS, TIMEOUT, pick, start_node};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tenure_test_support::proxy::LinkRule;

const CLAIM_LOST: (u16, &str) = (409, "claim-lost");

#[tokio::test(flavor = "multi_thread")]
async fn claim_of_each_kind_is_created_found_and_released_by_its_id() {
    let (_node, api) = start_node().await;
    for ((kind, options), tag) in KINDS.into_iter().zip(["", "sem:", "election:"]) {
        let path = |id: &str| format!("/v1/{kind}s/job/claims/{id}");
        let put = |id: &str| format!("PUT {}?ttl=1m{options}", path(id));
        let held = api.expect_status(200, &put("one"), "").await;
        let names = ["id", "name", "kind", "state", "position", "owner", "ttl_ms", "waited_ms"];
        assert_eq!(pick(&held, &names), json!(["one", "job", kind, "held", 0, "one", 60_000, 0]));
        assert_eq!(held["fence"], format!("{tag}job={}", held["token"]));
        let waiting = api.expect_status(202, &put("two"), "").await;
        assert_eq!(pick(&waiting, &["state", "position"]), json!(["waiting", 1]));
        assert!(waiting.get("token").is_none() && waiting.get("fence").is_none(), "{waiting}");

        let revision = api.read_revision().await;
        assert_eq!(api.expect_status(200, &put("one"), "").await, held);
        assert_eq!(api.expect_status(202, &put("two"), "").await, waiting);
        assert_eq!(api.read_revision().await, revision, "finding a claim writes nothing");
        assert_eq!(pick(&api.get(&path("one")).await, &["lease", "token"]), pick(&held, &["lease", "token"]));

        let fenced = api.with_header("tenure-fence", held["fence"].as_str().unwrap());
        fenced.expect_status(201, &format!("PUT /v1/kv/{kind}"), "x").await;
        api.expect_status(200, &format!("DELETE {}", path("one")), "").await;
        api.expect_problem((404, "claim-not-found"), &format!("GET {}", path("one")), "").await;
        let next = api.expect_status(200, &put("two"), "").await;
        assert!(next["lease"] == waiting["lease"] && next["token"].as_i64() > held["token"].as_i64(), "{next}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_have_defaults_and_may_come_in_a_json_body() {
    let (_node, api) = start_node().await;
    assert_eq!(api.expect_status(200, "PUT /v1/locks/a/claims/me", "").await["ttl_ms"], 30_000);
    let body = r#"{"ttl":"1m","owner":"ann","limit":3,"permits":2,"metadata":{"pid":7}}"#;
    let held = api.expect_status(200, "PUT /v1/semaphores/s/claims/me", body).await;
    assert_eq!(pick(&held, &["ttl_ms", "owner", "permits", "metadata"]), json!([60_000, "ann", 2, {"pid": 7}]));
    let renewal = json!({"token": held["token"]}).to_string();
    assert_eq!(api.expect_status(200, "PUT /v1/semaphores/s/claims/me", &renewal).await, held);
    // A name that needs escaping still gives a fence that can be sent as it is.
    let odd = api.expect_status(200, "PUT /v1/locks/sem:a%2C%20%25%C3%A4/claims/host%2F1", "").await;
    assert_eq!(odd["id"], "host/1");
    api.with_header("tenure-fence", odd["fence"].as_str().unwrap()).expect_status(201, "PUT /v1/kv/k", "x").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn text_id_gets_a_lease_per_name_and_a_granted_lease_is_shared() {
    let (_node, api) = start_node().await;
    let claim = async |name: &str, id: &str| {
        api.expect_status(200, &format!("PUT /v1/locks/{name}/claims/{id}?ttl=1m"), "").await["lease"].take()
    };
    assert_eq!(claim("deploy", "worker-1").await, "4457fcfa562d2a2e", "every release derives the same lease");
    // None of these is a lease id: it is text, zero, negative as a 64-bit number, or has 17 digits.
    for id in ["worker-1", "0", "ffffffffffffffff", "00000000000000001"] {
        assert_ne!(claim(&format!("a-{id}"), id).await, claim(&format!("b-{id}"), id).await, "{id}");
    }
    api.expect_status(201, "POST /v1/leases?id=c0ffee&ttl=1m", "").await;
    for name in ["a", "b"] {
        assert_eq!(claim(name, "c0ffee").await, "0000000000c0ffee");
    }
    api.expect_status(200, "DELETE /v1/locks/a/claims/c0ffee", "").await;
    assert_eq!(api.get("/v1/locks/a").await["held"], false);
    assert_eq!(api.get("/v1/locks/b/claims/0000000000c0ffee").await["state"], "held");
    api.expect_status(200, "DELETE /v1/locks/b/claims/c0ffee", "").await;
    api.expect_status(200, "GET /v1/leases/c0ffee", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_published_a_value_survives_the_release_of_a_lock_on_its_lease() {
    let (_node, api) = start_node().await;
    api.expect_status(200, "PUT /v1/elections/e/claims/a1?ttl=1m", "").await;
    api.expect_status(200, "POST /v1/locks/l?lease=a1", "").await;
    api.expect_status(200, "PUT /v1/elections/e/claims/a1", "published").await;
    api.expect_status(200, "DELETE /v1/locks/l/claims/a1", "").await;
    assert_eq!(api.get("/v1/elections/e").await["leader"]["value"], "published");
}

#[tokio::test(flavor = "multi_thread")]
async fn fenced_release_ends_its_own_claim_with_its_keys_and_not_the_next() {
    let (_node, api) = start_node().await;
    let (claim, release) = ("PUT /v1/locks/job/claims/me?ttl=1m", "DELETE /v1/locks/job/claims/me");
    let first = api.expect_status(200, claim, "").await;
    api.expect_status(201, &format!("PUT /v1/kv/state?lease={}", first["lease"].as_str().unwrap()), "busy").await;
    let fenced = api.with_header("tenure-fence", first["fence"].as_str().unwrap());
    fenced.expect_status(200, release, "").await;
    api.expect_status(404, "GET /v1/kv/state", "").await;
    let second = api.expect_status(200, claim, "").await;
    fenced.expect_problem((412, "fenced"), release, "").await;
    assert_eq!(api.get("/v1/locks/job").await["holder"]["token"], second["token"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_that_times_out_leaves_the_claim_its_whole_ttl() {
    let (_node, api) = start_node().await;
    api.expect_status(200, "PUT /v1/locks/job/claims/one?ttl=1m", "").await;
    let sent = Instant::now();
    let waiting = api.expect_status(202, "PUT /v1/locks/job/claims/two?ttl=1m&wait=1s", "").await;
    let lease = api.get(&format!("/v1/leases/{}", waiting["lease"].as_str().unwrap())).await;
    let [remaining, waited] = [&lease["remaining_ms"], &waiting["waited_ms"]].map(|ms| ms.as_u64().unwrap());
    assert!(sent.elapsed() + Duration::from_millis(remaining + 20) >= Duration::from_millis(waited + 60_000));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_repetition_renews_the_lease_and_ignores_an_idempotency_key() {
    let (_node, api) = start_node().await;
    let api = api.with_header("idempotency-key", "always-the-same");
    let (first, second) = ("PUT /v1/locks/job/claims/one?ttl=1m", "PUT /v1/locks/job/claims/two?ttl=1m");
    let (held, waiting) = (api.expect_status(200, first, "").await, api.expect_status(202, second, "").await);
    api.expect_renewal(&held["lease"], 200, first, "").await;
    api.expect_renewal(&waiting["lease"], 202, second, "").await;
    assert_eq!(api.expect_renewal(&held["lease"], 200, &format!("{first}&token={}", held["token"]), "").await, held);
    api.expect_status(200, "DELETE /v1/locks/job/claims/one", "").await;
    api.expect_status(200, second, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_renews_a_claim_while_its_call_waits() {
    let (_node, api) = start_node().await;
    api.expect_status(200, "PUT /v1/locks/job/claims/one?ttl=10m", "").await;
    let sent = Instant::now();
    let waiter = api.spawn("PUT /v1/locks/job/claims/two?ttl=3s&wait=1m");
    api.wait_for_waiting_calls(1).await;
    api.wait_for_ttl("3s").await;
    api.expect_status(200, "DELETE /v1/locks/job/claims/one", "").await;
    let (status, claim) = waiter.await.unwrap();
    assert_eq!((status, &claim["state"]), (200, &json!("held")), "{claim}");
    // The client adds `waited_ms` to the time when it sent the request, so the sum must not be in the future.
    let waited = Duration::from_millis(claim["waited_ms"].as_u64().unwrap());
    assert!(waited >= Duration::from_secs(2) && waited <= sent.elapsed(), "{claim} after {:?}", sent.elapsed());
    let remaining = api.get(&format!("/v1/leases/{}", claim["lease"].as_str().unwrap())).await["remaining_ms"].take();
    let expires_after = sent.elapsed() + Duration::from_millis(remaining.as_u64().unwrap() + 20);
    assert!(expires_after >= waited + Duration::from_secs(3), "{claim} expires after {expires_after:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_claim_keeps_its_place_after_a_timeout_and_a_disconnect() {
    let (_node, api) = start_node().await;
    api.expect_status(200, "PUT /v1/locks/job/claims/one?ttl=10m", "").await;
    let sent = Instant::now();
    let waiting = api.expect_status(202, "PUT /v1/locks/job/claims/two?ttl=10m&wait=100ms", "").await;
    assert!(sent.elapsed() >= Duration::from_millis(100) && waiting["waited_ms"] == 100, "{waiting}");
    let waiter = api.spawn("PUT /v1/locks/job/claims/three?ttl=10m&wait=1m");
    api.wait_for_waiting_calls(1).await;
    waiter.abort();
    api.wait_for_waiting_calls(0).await;
    for (id, position) in [("four", 3), ("three", 2), ("two", 1)] {
        let claim = api.expect_status(202, &format!("PUT /v1/locks/job/claims/{id}?ttl=10m"), "").await;
        assert_eq!(claim["position"], position, "{id}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claim_that_is_deleted_during_the_wait_is_lost() {
    let (_node, api) = start_node().await;
    api.expect_status(200, "PUT /v1/locks/job/claims/one?ttl=10m", "").await;
    for delete in ["DELETE /v1/locks/job/claims/b2", "DELETE /v1/leases/b2"] {
        let waiter = api.spawn("PUT /v1/locks/job/claims/b2?ttl=10m&wait=1m");
        api.wait_for_waiting_calls(1).await;
        api.expect_status(200, delete, "").await;
        let (status, problem) = waiter.await.unwrap();
        assert_eq!((status, pick(&problem, &["code", "lock"])), (409, json!(["claim-lost", "job"])), "{delete}");
        assert_eq!(api.get("/v1/locks/job").await["waiters"], json!([]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn call_with_a_token_never_creates_a_claim_and_never_waits() {
    let (_node, api) = start_node().await;
    for (kind, options) in KINDS {
        let path = |id: &str| format!("/v1/{kind}s/job/claims/{id}");
        let put = |id: &str| format!("PUT {}?ttl=10m{options}", path(id));
        let expect_lost = async |id: &str, token: &Value| {
            let revision = api.read_revision().await;
            let problem = api.expect_problem(CLAIM_LOST, &format!("{}&wait=10m&token={token}", put(id)), "").await;
            assert_eq!(problem[kind], "job", "{problem}");
            assert_eq!(api.read_revision().await, revision, "{kind} {id}");
        };
        let held = api.expect_status(200, &put("one"), "").await;
        expect_lost("unknown", &held["token"]).await;
        api.expect_status(202, &put("two"), "").await;
        expect_lost("two", &api.get(&path("two")).await["token"]).await;
        for id in ["two", "one"] {
            api.expect_status(200, &format!("DELETE {}", path(id)), "").await;
        }
        expect_lost("one", &held["token"]).await;
        api.expect_status(404, &format!("GET /v1/leases/{}", held["lease"].as_str().unwrap()), "").await;
        // The same id holds again, but somebody else may have held it in between.
        api.expect_status(200, &put("one"), "").await;
        expect_lost("one", &held["token"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn candidate_keeps_its_value_unless_the_call_gives_one() {
    let (_node, api) = start_node().await;
    let path = "PUT /v1/elections/job/claims/me";
    api.expect_problem((404, "claim-not-found"), path, "without ttl, this only publishes").await;
    let token = api.expect_status(200, &format!("{path}?ttl=1m&value=first"), "").await["token"].take();
    let with_token = format!("&token={token}");
    let table = [
        ("", "", json!(["first", null])),
        ("", "raw", json!(["raw", null])),
        ("", r#"{"value_base64":"/w=="}"#, json!([null, "/w=="])),
        (with_token.as_str(), "", json!([null, "/w=="])),
        (with_token.as_str(), r#"{"value":"last"}"#, json!(["last", null])),
    ];
    for (query, body, expected) in table {
        let claim = api.expect_status(200, &format!("{path}?ttl=1m{query}"), body).await;
        assert_eq!((pick(&claim, &["value", "value_base64"]), &claim["token"]), (expected.clone(), &token), "{body}");
        assert_eq!(pick(&api.get("/v1/elections/job").await["leader"], &["value", "value_base64"]), expected);
    }
    api.expect_status(200, path, "published").await;
    api.expect_problem(CLAIM_LOST, &format!("{path}?ttl=1m&token=999"), "stale").await;
    api.expect_problem(INVALID_PARAMETER, &format!("{path}?ttl=1m&value=one"), "another").await;
    assert_eq!(api.get("/v1/elections/job").await["leader"]["value"], "published");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_calls_are_rejected_and_change_nothing() {
    let (_node, api) = start_node().await;
    let lock = api.expect_status(200, "PUT /v1/locks/job/claims/c0ffee?ttl=1m", "").await;
    api.expect_status(200, "PUT /v1/semaphores/job/claims/me?ttl=1m&limit=3", "").await;
    api.expect_status(200, &format!("PUT /v1/locks/long/claims/{}", "x".repeat(256)), "").await;
    let revision = api.read_revision().await;
    let too_long = format!("locks/job/claims/{}", "x".repeat(257));
    let longer_with_token = format!("locks/job/claims/c0ffee?ttl=2m&token={}", lock["token"]);
    let table = [
        ("locks/job/claims/c0ffee?ttl=2m", "ttl"),
        (longer_with_token.as_str(), "ttl"),
        ("semaphores/job/claims/me?permits=2", "permits"),
        ("semaphores/job/claims/me?permits=0", "permits"),
        ("locks/job/claims/me?token=0", "token"),
        ("locks/job/claims/me?token=-1", "token"),
        ("locks/job/claims/me?token=abc", "token"),
        ("locks/job/claims/me?wait=11m", "wait"),
        ("locks/job/claims/me?metadata=x", "metadata"),
        ("locks/job/claims/a%0Ab", "lease"),
        ("locks/job/claims/%FF", "lease"),
        (too_long.as_str(), "lease"),
    ];
    for (target, parameter) in table {
        let problem = api.expect_problem(INVALID_PARAMETER, &format!("PUT /v1/{target}"), "").await;
        assert_eq!(problem["parameter"], parameter, "{target}");
    }
    api.expect_problem((400, "bad-ttl"), "PUT /v1/locks/job/claims/me?ttl=0", "").await;
    api.expect_problem((409, "limit-mismatch"), "PUT /v1/semaphores/job/claims/other?limit=2", "").await;
    let fenced = api.with_header("tenure-fence", lock["fence"].as_str().unwrap());
    for (kind, options) in KINDS {
        fenced.expect_problem(INVALID_PARAMETER, &format!("PUT /v1/{kind}s/new/claims/me?ttl=1m{options}"), "").await;
    }
    assert_eq!(api.read_revision().await, revision);
    let shorter = api.expect_status(200, "PUT /v1/locks/job/claims/c0ffee?ttl=5s", "").await;
    assert_eq!(shorter["ttl_ms"], 60_000, "the lease keeps its TTL");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn claims_are_found_on_another_member_after_theirs_is_killed() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let (first, next) = ("PUT /v1/locks/job/claims/one?ttl=10m", "PUT /v1/locks/job/claims/two?ttl=10m");
    let api = Api::new(&cluster.client_address(leader));
    let held = api.expect_status(200, &format!("{first}&timeout=30s"), "").await;
    let waiter = api.spawn(&format!("{next}&wait=1m"));
    api.wait_for_waiting_calls(1).await;
    let token = api.get("/v1/locks/job/claims/two").await["token"].take();
    cluster.kill(leader);
    assert!(waiter.await.is_err(), "the call ends without an answer");

    let api = Api::new(&cluster.client_address((leader + 1) % 3));
    let renewal = format!("{first}&token={}", held["token"]);
    eventually("there is a new leader", TIMEOUT, async || api.send(&renewal, "").await.0 < 500).await;
    assert_eq!(api.expect_status(200, &renewal, "").await, held);
    assert_eq!(api.expect_status(202, next, "").await["position"], 1);
    api.expect_status(200, "DELETE /v1/locks/job/claims/one", "").await;
    assert_eq!(api.expect_status(200, &format!("{next}&wait=30s"), "").await["token"], token);
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_with_an_idempotency_key_is_repeated_after_a_disconnect() {
    let (_node, api) = start_node().await;
    for (kind, options) in KINDS {
        let path = format!("/v1/{kind}s/job");
        let release = |claim: &Value| format!("DELETE {path}/claims/{}", claim["lease"].as_str().unwrap());
        let request = format!("POST {path}?ttl=10m&wait=1m&owner=same{options}");
        let keyed = api.with_header("idempotency-key", kind);
        let holder = api.expect_status(200, &request, "").await;
        let waiter = keyed.spawn(&request);
        api.wait_for_waiting_calls(1).await;
        let token = api.read_revision().await;
        waiter.abort();
        api.wait_for_waiting_calls(0).await;

        let repetition = keyed.open(&request, "");
        let hand_over = async {
            api.wait_for_waiting_calls(1).await;
            assert_eq!(api.read_revision().await, token, "{kind}: the claim was withdrawn, or made again");
            api.expect_status(200, &release(&holder), "").await;
        };
        let (answer, ()) = tokio::join!(repetition, hand_over);
        assert_eq!(answer.headers()["idempotency-replayed"], "true");
        let claim: Value = answer.json().await.unwrap();
        assert_eq!(pick(&claim, &["state", "token"]), json!(["held", token]));
        assert_eq!(keyed.expect_renewal(&claim["lease"], 200, &request, "").await["token"], token);
        api.expect_status(409, &format!("POST {path}?ttl=10m&owner=same{options}"), "").await;
        api.expect_status(200, &release(&claim), "").await;
        keyed.expect_status(404, &request, "").await;
        api.wait_until_unclaimed(kind, "job").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn once_keeps_a_late_request_from_creating_a_released_claim() {
    let (_node, api) = start_node().await;
    for (kind, options) in KINDS {
        let path = format!("/v1/{kind}s/job/claims/me");
        let put = format!("PUT {path}?ttl=1m{options}&once");
        let held = api.expect_status(200, &put, "").await;
        assert_eq!(api.expect_status(200, &put, "").await, held);
        api.expect_status(200, &format!("DELETE {path}"), "").await;
        assert_eq!(api.expect_problem(CLAIM_LOST, &put, "").await["parameter"], "once");
        api.expect_status(200, put.trim_end_matches("&once"), "").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn proposal_that_a_link_has_held_back_does_not_create_a_released_claim() {
    let cluster = Cluster::start_with_proxies(3, &[]).await;
    cluster.wait_for_feature_level().await;
    let leader = cluster.wait_for_leader().await;
    let (api, cut_off) = (cluster.client(leader), (leader + 1) % 3);
    let (slow, put) = (cluster.client(cut_off), "PUT /v1/locks/job/claims/me?ttl=10m");
    slow.expect_status(201, "PUT /v1/kv/connected", "").await;
    cluster.net().set_link_rule(&[(cut_off, leader)], LinkRule::Hold);
    assert!(tokio::time::timeout(Duration::from_millis(200), slow.send(put, "")).await.is_err());
    api.expect_status(200, put, "").await;
    api.expect_status(200, "DELETE /v1/locks/job/claims/me", "").await;
    cluster.net().heal();
    slow.expect_status(201, "PUT /v1/kv/after", "").await;
    api.wait_for_ttl("1s").await;
    assert_eq!(api.get("/v1/locks/job").await["held"], false);
    slow.expect_status(200, put, "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claims_with_the_same_hexadecimal_id_have_separate_leases() {
    let (_node, api) = start_node().await;
    let first = api.expect_status(200, "PUT /v1/locks/nightly/claims/db1?ttl=1m", "").await;
    assert_eq!(first["lease"], "0000000000000db1");
    for (kind, options) in KINDS {
        let path = format!("/v1/{kind}s/job/claims/db1");
        let put = format!("PUT {path}?ttl=2m{options}&once");
        let held = api.expect_status(200, &put, "").await;
        assert_ne!(held["lease"], first["lease"]);
        let renewal = format!("{put}&token={}", held["token"]);
        for again in [&put, &renewal] {
            assert_eq!(api.expect_renewal(&held["lease"], 200, again, "").await, held);
        }
        for id in ["0db1", held["lease"].as_str().unwrap()] {
            assert_eq!(api.get(&format!("/v1/{kind}s/job/claims/{id}")).await["token"], held["token"]);
        }
        api.expect_status(200, &format!("DELETE {path}"), "").await;
        for late in [&put, &renewal] {
            api.expect_problem(CLAIM_LOST, late, "").await;
        }
    }
    assert_eq!(api.get("/v1/locks/nightly").await["holder"]["token"], first["token"]);

    // A claim keeps its separate lease when the lease with its id ends.
    let put = "PUT /v1/elections/e/claims/db1?ttl=1m";
    let leader = api.expect_status(200, put, "").await;
    api.expect_status(200, "DELETE /v1/locks/nightly/claims/db1", "").await;
    assert_eq!(api.expect_status(200, put, "").await, leader);
    assert_eq!(api.expect_status(200, "PUT /v1/elections/e/claims/db1", "published").await["lease"], leader["lease"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_calls_with_one_hexadecimal_id_create_one_claim_and_lease_per_name() {
    let (_node, api) = start_node().await;
    for id in 1..20 {
        let puts = ["a", "b", "a", "b"].map(|name| api.spawn(&format!("PUT /v1/locks/{name}{id}/claims/{id}")));
        let mut leases = Vec::new();
        for put in puts {
            let (status, mut claim) = put.await.unwrap();
            assert_eq!(status, 200, "{claim}");
            leases.push(claim["lease"].take());
        }
        assert!(leases[..2] == leases[2..] && leases[0] != leases[1], "{leases:?}");
    }
}
