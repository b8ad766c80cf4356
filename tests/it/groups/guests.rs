//! A user of the cluster has roles in namespaces of any group. Nothing here waits after a change is answered.

use super::auth::{enable_auth, with_token};
use super::{LineStream, RelayPair, send_with_retries};
use crate::coordination::guards::log_in;
use crate::support::rest_client::{Api, TIMEOUT, pick};
use crate::support::run::run_tenure;
use serde_json::{Value, json};

const DEV_ROLE: &str = r#"{"rules":[{"actions":["read","write"],"prefix":"app/"}]}"#;

/// Returns the cluster's root, the root of `team`, and a token of the cluster's user `bea`.
async fn set_up(pair: &RelayPair) -> (Api, Api, Value) {
    enable_auth(pair).await;
    let (root, ann) = (log_in(&pair.relay, "root:rootpw"), log_in(&pair.relay, "ann:annpw"));
    root.expect_status(201, "POST /v1/users", r#"{"name":"bea","password":"beapw"}"#).await;
    ann.expect_status(201, "PUT /v1/roles/dev?ns=team", DEV_ROLE).await;
    let token = root.expect_status(201, "POST /v1/tokens", r#"{"name":"laptop","user":"bea"}"#).await;
    (root, ann, token)
}

async fn expect_write(pair: &RelayPair, token: &Value, is_allowed: bool) {
    for api in [&pair.relay, &pair.holder] {
        let (status, answer) = send_with_retries(&with_token(api, token), "PUT /v1/kv/app/k?ns=team", "v").await;
        assert!(if is_allowed { status < 300 } else { matches!(status, 401 | 403) }, "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn roles_follow_moves_and_end_as_soon_as_that_is_answered() {
    let pair = RelayPair::start(&[], &[]).await;
    let (root, ann, token) = set_up(&pair).await;
    let (bea, grant) = (with_token(&pair.relay, &token), r#"{"roles":["dev"]}"#);
    expect_write(&pair, &token, false).await;
    for group in [0, 1] {
        ann.expect_status(200, "PUT /v1/guests/bea?ns=team", grant).await;
        expect_write(&pair, &token, true).await;
        root.expect_status(200, "POST /v1/namespaces/team/move?timeout=30s", &json!({"group": group}).to_string())
            .await;
        expect_write(&pair, &token, true).await;
        bea.expect_status(403, "PUT /v1/kv/other?ns=team", "v").await;
        bea.expect_status(403, "PUT /v1/kv/app/k", "v").await;
        let watch = LineStream::open(&bea, "GET /v1/watch?prefix=app/&ns=team", "").await;
        ann.expect_status(200, "DELETE /v1/guests/bea?ns=team", "").await;
        expect_write(&pair, &token, false).await;
        root.expect_status(200, "PUT /v1/kv/app/k?ns=team", "after").await;
        let rest = tokio::time::timeout(TIMEOUT, watch.response.text()).await.expect("the watch ends");
        assert!(!rest.unwrap_or_default().contains("after"), "VIOLATION: a former guest sees a write");
    }

    ann.expect_status(200, "PUT /v1/guests/bea?ns=team", grant).await;
    root.expect_status(200, &format!("DELETE /v1/tokens/{}", token["id"].as_str().unwrap()), "").await;
    expect_write(&pair, &token, false).await;
    let login =
        pair.relay.expect_status(200, "POST /v1/auth/login?ns=team", r#"{"user":"bea","password":"beapw"}"#).await;
    expect_write(&pair, &login, true).await;
    root.expect_status(200, "PATCH /v1/users/bea", r#"{"password":"new"}"#).await;
    expect_write(&pair, &login, false).await;
    log_in(&pair.relay, "bea:new").expect_status(200, "PUT /v1/kv/app/k?ns=team", "v").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn new_role_user_or_namespace_inherits_nothing_from_an_old_name() {
    let pair = RelayPair::start(&[], &[]).await;
    let (root, ann, token) = set_up(&pair).await;
    let list = async || root.get("/v1/guests?ns=team").await["guests"].take();
    ann.expect_status(200, "PUT /v1/guests/bea?ns=team", r#"{"roles":["dev"]}"#).await;
    ann.expect_status(200, "PATCH /v1/roles/dev?ns=team", r#"{"name":"web"}"#).await;
    assert_eq!(list().await, json!([{"name": "bea", "roles": ["web"]}]));
    expect_write(&pair, &token, true).await;
    ann.expect_status(200, "DELETE /v1/roles/web?ns=team", "").await;
    ann.expect_status(201, "PUT /v1/roles/web?ns=team", DEV_ROLE).await;
    expect_write(&pair, &token, false).await;

    for password in ["beapw", "second"] {
        ann.expect_status(200, "PUT /v1/guests/bea?ns=team", r#"{"roles":["web"]}"#).await;
        let bea = log_in(&pair.relay, &format!("bea:{password}")).with_header("idempotency-key", "setup");
        bea.expect_status(201, "PUT /v1/kv/app/ready?ns=team", "yes").await;
        root.expect_status(200, "GET /v1/kv/app/ready?ns=team", "").await;
        root.expect_status(200, "DELETE /v1/kv/app/ready?ns=team", "").await;
        root.expect_status(200, "DELETE /v1/users/bea", "").await;
        root.expect_status(201, "POST /v1/users", r#"{"name":"bea","password":"second"}"#).await;
        assert_eq!(list().await, json!([]));
    }

    ann.expect_status(200, "PUT /v1/guests/bea?ns=team", r#"{"roles":["root"]}"#).await;
    root.expect_status(200, "DELETE /v1/namespaces/team?confirm=team", "").await;
    root.expect_status(201, "POST /v1/namespaces", r#"{"name":"team","group":1}"#).await;
    log_in(&pair.relay, "bea:second").expect_status(403, "GET /v1/kv/k?ns=team", "").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn commands_show_and_use_a_guests_roles() {
    let pair = RelayPair::start(&[], &[]).await;
    let (root, _, token) = set_up(&pair).await;
    let [url, _] = pair.client_urls();
    let run = |user: &str, line: &str, code| {
        let words: Vec<&str> = ["--user", user].into_iter().chain(line.split(' ')).collect();
        let output = run_tenure(&url, &words).assert_exit_code(code);
        output.stdout + &output.stderr
    };
    for line in
        ["ns create prod --group 0", "--ns prod guest set bea reader", "--ns prod put app/k 1", "--ns team put app/k 2"]
    {
        run("root:rootpw", line, 0);
    }
    assert!(run("bea:beapw", "--ns prod diff app/ --with team", 6).contains("guest set"));
    run("ann:annpw", "--ns team guest set bea dev", 0);
    for (user, line, expected) in [
        ("bea:beapw", "--ns prod diff app/ --with team", "changed"),
        ("bea:beapw", "whoami", "reader in namespace prod"),
        ("bea:beapw", "--ns team can write app/k", "by the role dev"),
        ("ann:annpw", "--ns team can write app/k --of bea", "by the role dev"),
        ("ann:annpw", "--ns team can --of bea", "app/"),
        ("ann:annpw", "--ns team can --who app/", "bea (guest)"),
        ("root:rootpw", "user ls", "dev@team"),
        ("ann:annpw", "--ns team guest set bea root", "guest set bea dev"),
    ] {
        let output = run(user, line, 0);
        assert!(output.contains(expected), "{line}: {output}");
    }
    let me = with_token(&pair.relay, &token).get("/v1/auth/whoami?ns=team").await;
    assert_eq!(pick(&me, &["roles", "is_guest", "user_namespace"]), json!([["root"], true, "default"]));
    run("bea:beapw", "--ns team ns ls", 6);

    // A leaked token is revoked by its text, in whichever namespace it is.
    let named = root.expect_status(201, "POST /v1/tokens?ns=team", r#"{"name":"ci","roles":["dev"]}"#).await;
    let login = pair.relay.expect_status(200, "POST /v1/auth/login", r#"{"user":"bea","password":"beapw"}"#).await;
    for leaked in [token, named, login] {
        expect_write(&pair, &leaked, true).await;
        let text = leaked["token"].as_str().unwrap();
        assert!(!run("root:rootpw", &format!("token revoke -- {text}"), 0).contains(text));
        expect_write(&pair, &leaked, false).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn removing_a_guest_or_the_user_can_end_the_leases() {
    let pair = RelayPair::start(&[], &[]).await;
    let (root, ann, token) = set_up(&pair).await;
    let [url, _] = pair.client_urls();
    for (line, status) in
        [("--ns team guest rm bea", 200), ("--ns team guest rm --all bea", 404), ("user rm --all bea", 404)]
    {
        ann.expect_status(200, "PUT /v1/guests/bea?ns=team", r#"{"roles":["dev"]}"#).await;
        send_with_retries(&with_token(&pair.relay, &token), "PUT /v1/kv/app/k?ns=team&ttl=10m", "v").await;
        let words: Vec<&str> = ["--user", "root:rootpw"].into_iter().chain(line.split(' ')).collect();
        let notes = run_tenure(&url, &words).assert_exit_code(0).stderr;
        assert!(notes.contains(if status == 200 { "still active: lease" } else { "revoked" }), "{line}: {notes}");
        root.expect_status(status, "GET /v1/kv/app/k?ns=team", "").await;
    }
}
