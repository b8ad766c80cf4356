//! Guarded prefixes accept only writes that carry the fence of their claim: over REST, over etcd's API, and from the
//! command line.

use crate::auth::b64;
use crate::support::grpc::{EtcdClient, error_code_and_message, etcd, put_op, to_bytes};
use crate::support::rest_client::{Api, INVALID_PARAMETER, pick, start_node};
use crate::support::run::{CommandOutput, run_tenure};
use crate::support::{Node, binary_path};
use etcd::compare::{CompareResult, CompareTarget, TargetUnion};
use serde_json::{Value, json};
use tonic::Code;

const FENCE_REQUIRED: (u16, &str) = (428, "fence-required");
const FENCED: (u16, &str) = (412, "fenced");

fn run_line(node: &Node, line: &str) -> CommandOutput {
    run_tenure(node.address(), &line.split(' ').collect::<Vec<_>>())
}

/// Creates `root:rootpw`, and `ann:a` with a role that has these rules. Then turns authentication on.
pub(crate) async fn enable_auth(node: &Node, api: &Api, rules: &str) {
    let role = format!("role set app {rules}");
    for line in ["user add root:rootpw --role root", role.as_str(), "user add ann:a --role app"] {
        run_line(node, line).assert_exit_code(0);
    }
    api.expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
}

/// Returns a client that sends `NAME:PASSWORD` with every request.
pub(crate) fn log_in(api: &Api, credentials: &str) -> Api {
    api.with_header("authorization", &format!("Basic {}", b64(credentials)))
}

async fn set_guard(api: &Api, prefix: &str, claim: &str) {
    api.expect_status(201, &format!("PUT /v1/kv/_tenure/guards/{prefix}"), claim).await;
}

/// Takes the lock `deploy` with the lease `a1`, and returns the claim.
async fn take_lock(api: &Api) -> Value {
    api.expect_status(200, "PUT /v1/locks/deploy/claims/a1?ttl=10m", "").await
}

fn with_fences(api: &Api, claims: &[&Value]) -> Api {
    let fences: Vec<&str> = claims.iter().map(|claim| claim["fence"].as_str().unwrap()).collect();
    api.with_header("tenure-fence", &fences.join(", "))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_write_needs_the_current_fence() {
    let (_node, api) = start_node().await;
    let revision = api.expect_status(201, "PUT /v1/kv/app/doc", r#"{"a":1}"#).await["revision"].take();
    set_guard(&api, "app/", "deploy").await;
    let former = take_lock(&api).await;
    api.expect_status(200, "DELETE /v1/locks/deploy/claims/a1", "").await;
    let (holder, other) =
        (take_lock(&api).await, api.expect_status(200, "PUT /v1/locks/other/claims/me?ttl=10m", "").await);
    let revert = format!("POST /v1/revert?prefix=app/&to={revision}");
    let writes = [
        (201, "PUT /v1/kv/app/k", "1"),
        (200, "PATCH /v1/kv/app/doc", r#"{"b":2}"#),
        (200, "POST /v1/counters/app/k", ""),
        (200, "POST /v1/txn", r#"{"then":[{"put":{"key":"free","value":"1"}},{"put":{"key":"app/t","value":"1"}}]}"#),
        (200, "POST /v1/txn", r#"{"if":[{"key":"none","exists":true}],"else":[{"delete":{"key":"app/t"}}]}"#),
        (200, "POST /v1/import", r#"{"key":"app/i","value":"1"}"#),
        (200, "PUT /v1/ttl/app/i?ttl=10m", ""),
        (200, "PUT /v1/ttl/app/i?ttl=10m", ""),
        (200, "PUT /v1/kv/app/i?ttl=10m&renew", "1"),
        (200, "DELETE /v1/ttl/app/i", ""),
        (200, "DELETE /v1/kv/app/i", ""),
        (200, revert.as_str(), ""),
        (200, "DELETE /v1/kv?prefix=app/none/", ""),
        (200, "DELETE /v1/kv?start=a&end=app/a", ""),
        (200, "DELETE /v1/kv?prefix=a", ""),
    ];
    for (status, request, body) in writes {
        let is_patch = request.starts_with("PATCH");
        let client =
            if is_patch { api.with_header("content-type", "application/merge-patch+json") } else { api.clone() };
        let before = api.read_revision().await;
        let problem = client.expect_problem(FENCE_REQUIRED, request, body).await;
        assert!(problem["applied"] == "no" && problem.get("parameter").is_none(), "{request}: {problem}");
        with_fences(&client, &[&other]).expect_problem(FENCE_REQUIRED, request, body).await;
        with_fences(&client, &[&former]).expect_problem(FENCED, request, body).await;
        assert_eq!(api.read_revision().await, before, "{request}");
        with_fences(&client, &[&holder]).expect_status(status, request, body).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_needs_the_fence_too() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/app/k", "1").await;
    set_guard(&api, "app/", "deploy").await;
    let holder = with_fences(&api, &[&take_lock(&api).await]);
    let table = [
        ("PUT /v1/kv/app/k?dry_run", "2"),
        ("DELETE /v1/kv/app/k?dry_run", ""),
        ("POST /v1/counters/app/k?dry_run", ""),
        ("POST /v1/txn?dry_run", r#"{"then":[{"delete":{"prefix":"app/"}}]}"#),
        ("POST /v1/import?dry_run", r#"{"key":"app/k","value":"2"}"#),
        ("POST /v1/revert?prefix=app/&to=1&dry_run", ""),
        ("DELETE /v1/kv?prefix=app/&dry_run", ""),
    ];
    for (request, body) in table {
        api.expect_problem(FENCE_REQUIRED, request, body).await;
        api.with_header("tenure-fence", "deploy=1").expect_problem(FENCED, request, body).await;
        assert_eq!(holder.expect_status(200, request, body).await["dry_run"], true, "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_and_writes_outside_the_prefix_need_no_fence() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/app/k", "v").await;
    set_guard(&api, "app/", "deploy").await;
    for key in ["app", "app.", "app0", "b/app/"] {
        api.expect_status(201, &format!("PUT /v1/kv/{key}"), "v").await;
    }
    api.expect_status(200, "DELETE /v1/kv?start=a&end=app/", "").await;
    // The branch that writes is not taken.
    let txn = json!({
        "if": [{"key": "app/k", "exists": false}],
        "then": [{"delete": {"key": "app/k"}}],
        "else": [{"get": {"key": "app/k"}}],
    });
    assert_eq!(api.expect_status(200, "POST /v1/txn", &txn.to_string()).await["results"][0]["get"]["value"], "v");
    // A guard of every key leaves out the keys of claims, and its own.
    set_guard(&api, "", "deploy").await;
    api.expect_problem(FENCE_REQUIRED, "PUT /v1/kv/free", "v").await;
    take_lock(&api).await;
    api.expect_status(200, "DELETE /v1/kv/_tenure/guards/", "").await;
    api.expect_status(201, "PUT /v1/kv/free", "v").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn write_needs_the_fence_of_every_guard_that_covers_it() {
    let (_node, api) = start_node().await;
    for (prefix, claim) in [("app/", "deploy"), ("app/db/", "sem:deploy"), ("app/db/main", "election:deploy")] {
        set_guard(&api, prefix, claim).await;
    }
    let lock = take_lock(&api).await;
    // The semaphore's fence is that of its second holder.
    api.expect_status(200, "PUT /v1/semaphores/deploy/claims/first?ttl=10m&limit=2", "").await;
    let permit = api.expect_status(200, "PUT /v1/semaphores/deploy/claims/me?ttl=10m", "").await;
    let leader = api.expect_status(200, "PUT /v1/elections/deploy/claims/me?ttl=10m", "").await;
    let all = [&lock, &permit, &leader];
    let table = [
        (201, "PUT /v1/kv/app/k", 1),
        (201, "PUT /v1/kv/app/db/k", 2),
        (201, "PUT /v1/kv/app/db/main", 3),
        (200, "DELETE /v1/kv?prefix=app/", 3),
    ];
    for (status, request, needed) in table {
        for left_out in 0..needed {
            let mut others = all.to_vec();
            others.remove(left_out);
            with_fences(&api, &others).expect_problem(FENCE_REQUIRED, request, "").await;
        }
        with_fences(&api, &all[..needed]).expect_status(status, request, "").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_transaction_can_write_and_release_its_lock() {
    let (_node, api) = start_node().await;
    set_guard(&api, "app/", "deploy").await;
    let is_holder = json!([{"lock": "deploy", "token": take_lock(&api).await["token"]}]);
    let ops = json!([{"delete": {"key": "_tenure/locks/deploy/a1"}}, {"put": {"key": "app/k", "value": "v"}}]);
    let txn = json!({"if": is_holder, "then": ops}).to_string();
    assert_eq!(api.expect_status(200, "POST /v1/txn", &txn).await["succeeded"], true);
    assert_eq!(api.get("/v1/kv/app/k").await, "v");
    assert_eq!(api.get("/v1/locks/deploy").await["held"], false);
    assert_eq!(api.expect_status(200, "POST /v1/txn", &txn).await["succeeded"], false);
    api.expect_problem(FENCE_REQUIRED, "POST /v1/txn", &json!({"if": is_holder, "else": ops}).to_string()).await;
}

/// Builds a put of `app/k` under the compare that etcd's `mutex.IsOwner()` returns.
fn put_if_owner(lease: &str, token: &Value) -> etcd::TxnRequest {
    let compare = etcd::Compare {
        result: i32::from(CompareResult::Equal),
        target: i32::from(CompareTarget::Create),
        key: to_bytes(&format!("_tenure/locks/deploy/{lease}")),
        target_union: Some(TargetUnion::CreateRevision(token.as_i64().unwrap())),
        ..Default::default()
    };
    etcd::TxnRequest { compare: vec![compare], success: vec![put_op("app/k", lease, 0)], failure: Vec::new() }
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_client_writes_by_comparing_the_create_revision_of_the_holders_key() {
    let (node, api) = start_node().await;
    let client = EtcdClient::connect(node.address()).await;
    set_guard(&api, "app/", "deploy").await;
    let holder = take_lock(&api).await["token"].take();
    api.expect_status(202, "PUT /v1/locks/deploy/claims/b2?ttl=10m", "").await;
    let waiter = api.get("/v1/locks/deploy/claims/b2").await["token"].take();

    let put = etcd::PutRequest { key: to_bytes("app/k"), ..Default::default() };
    let (code, message) = error_code_and_message(client.kv().put(put).await);
    assert!(code == Code::FailedPrecondition && message.contains(r#"lock "deploy""#), "{code:?}: {message}");
    let delete = json!({"key": b64("a"), "range_end": b64("b")}).to_string();
    assert_eq!(api.send("POST /v3/kv/deleterange", &delete).await.1["code"], 9);
    // The waiter's compare is true, but its claim is not held.
    assert_eq!(error_code_and_message(client.txn(put_if_owner("b2", &waiter)).await).0, Code::FailedPrecondition);
    assert!(client.txn(put_if_owner("a1", &holder)).await.unwrap().succeeded);

    api.expect_status(200, "DELETE /v1/locks/deploy/claims/a1", "").await;
    assert!(client.txn(put_if_owner("b2", &waiter)).await.unwrap().succeeded);
    assert!(!client.txn(put_if_owner("a1", &holder)).await.unwrap().succeeded);
    assert_eq!(api.get("/v1/kv/app/k").await, "b2");
}

#[tokio::test(flavor = "multi_thread")]
async fn guarded_keys_still_end_with_their_lease() {
    let (_node, api) = start_node().await;
    set_guard(&api, "app/", "deploy").await;
    let fenced = with_fences(&api, &[&take_lock(&api).await]);
    api.expect_status(201, "POST /v1/leases?id=b2&ttl=10m", "").await;
    fenced.expect_status(201, "PUT /v1/kv/app/revoked?lease=b2", "v").await;
    fenced.expect_status(201, "PUT /v1/kv/app/expired?ttl=1s", "v").await;
    api.expect_status(200, "DELETE /v1/leases/b2", "").await;
    api.expect_status(404, "GET /v1/kv/app/revoked", "").await;
    api.wait_until_missing("/v1/kv/app/expired").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn guard_and_its_lock_belong_to_one_namespace() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "POST /v1/namespaces", r#"{"name":"team"}"#).await;
    set_guard(&api, "app/", "deploy").await;
    api.expect_status(201, "PUT /v1/kv/_tenure/guards/db/?ns=team", "deploy").await;
    api.expect_status(201, "PUT /v1/kv/app/k?ns=team", "v").await;
    api.expect_status(201, "PUT /v1/kv/db/k", "v").await;
    let write = "PUT /v1/kv/db/k?ns=team";
    api.expect_problem(FENCE_REQUIRED, write, "v").await;
    with_fences(&api, &[&take_lock(&api).await]).expect_problem(FENCED, write, "v").await;
    let claim = api.expect_status(200, "PUT /v1/locks/deploy/claims/me?ttl=10m&ns=team", "").await;
    with_fences(&api, &[&claim]).expect_status(201, write, "v").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_guards_and_guards_of_hidden_keys_are_rejected() {
    let (_node, api) = start_node().await;
    let too_long = "n".repeat(257);
    for value in ["", "sem:", "deploy\n", too_long.as_str()] {
        let problem = api.expect_problem(INVALID_PARAMETER, "PUT /v1/kv/_tenure/guards/app/", value).await;
        assert_eq!(problem["parameter"], "value", "{value:?}");
    }
    let txn = r#"{"then":[{"put":{"key":"_tenure/guards/app/","value_base64":"/w=="}}]}"#;
    api.expect_problem(INVALID_PARAMETER, "POST /v1/txn", txn).await;
    api.expect_problem(INVALID_PARAMETER, "PUT /v1/kv/_tenure/guards/_tenure/locks/", "deploy").await;
    assert_eq!(api.get("/v1/kv?prefix=_tenure/guards/&count_only").await["count"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn changing_a_guard_takes_the_right_to_its_key_and_to_its_prefix() {
    let (node, api) = start_node().await;
    set_guard(&api, "app/", "deploy").await;
    enable_auth(&node, &api, "--write _tenure/guards/app/ --write app/mine/ --write db/").await;
    let (root, ann) = (log_in(&api, "root:rootpw"), log_in(&api, "ann:a"));
    ann.expect_status(403, "PUT /v1/kv/_tenure/guards/db/", "mine").await;
    ann.expect_status(403, "PUT /v1/kv/_tenure/guards/app/", "mine").await;
    ann.expect_status(403, "DELETE /v1/kv/_tenure/guards/app/", "").await;
    set_guard(&ann, "app/mine/", "mine").await;
    ann.expect_status(200, "DELETE /v1/kv/_tenure/guards/app/mine/", "").await;
    for user in [ann, root] {
        user.expect_problem(FENCE_REQUIRED, "PUT /v1/kv/app/mine/k", "v").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn range_delete_does_not_remove_a_guard_without_the_right_to_its_prefix() {
    let (node, api) = start_node().await;
    set_guard(&api, "app/", "deploy").await;
    enable_auth(&node, &api, "--write _tenure/guards/").await;
    log_in(&api, "ann:a").expect_status(403, "DELETE /v1/kv?prefix=_tenure/guards/app/", "").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_line_sets_lists_and_removes_guards() {
    let (node, api) = start_node().await;
    for line in ["guard app/ --lock deploy", "guard app/db/ --sem pool", "guard jobs/ --election boss"] {
        run_line(&node, line).assert_exit_code(0);
    }
    let list = |line: &str| -> Value {
        let listed = run_line(&node, line).json();
        listed["items"].as_array().unwrap().iter().map(|guard| pick(guard, &["prefix", "kind", "name"])).collect()
    };
    let (app, db) = (json!(["app/", "lock", "deploy"]), json!(["app/db/", "semaphore", "pool"]));
    assert_eq!(list("guard -o json"), json!([app, db, ["jobs/", "election", "boss"]]));
    assert_eq!(list("guard app/d -o json"), json!([app, db]), "the guards above and below the prefix");

    let refused = run_line(&node, "put app/k v1").assert_exit_code(4);
    assert!(refused.stderr.contains(r#"lock "deploy""#), "{}", refused.stderr);
    let binary = binary_path();
    let put = [binary.to_str().unwrap(), "--endpoints", node.address(), "put", "app/k", "v2"];
    for (lock, code) in [("other", 4), ("deploy", 0)] {
        run_tenure(node.address(), &[&["lock", lock, "--"][..], &put[..]].concat()).assert_exit_code(code);
    }
    assert_eq!(api.get("/v1/kv/app/k").await, "v2");

    let table = [
        ("guard app/ --lock a --sem b", 2),
        ("guard --lock a", 2),
        ("guard app/ --remove", 0),
        ("guard app/ --remove", 3),
        ("put app/k v3", 0),
        ("put app/db/k v3", 4),
    ];
    for (line, code) in table {
        run_line(&node, line).assert_exit_code(code);
    }
}
