//! Users, roles and tokens, with authentication off, then on, and off again.

use super::{ContractChecker, Headers, JSON, NO_HEADERS};
use serde_json::json;

/// Basic authentication for `root:rootpw`.
const ROOT_HEADERS: Headers<'static> =
    &[("authorization", "Basic cm9vdDpyb290cHc="), ("content-type", "application/json")];

pub(super) async fn check_all_operations(run: &mut ContractChecker) {
    run.call_and_check("authGet", "/v1/auth", NO_HEADERS, "", 200).await;
    run.call_and_check("authPut", "/v1/auth", JSON, r#"{"enabled":true}"#, 409).await;
    run.call_and_check("authWays", "/v1/auth/login", &[], "", 200).await;
    run.call_and_check("authLogin", "/v1/auth/login", JSON, r#"{"user":"root","password":"rootpw"}"#, 409).await;
    run.call_and_check("authLogout", "/v1/auth/logout", NO_HEADERS, "", 200).await;
    run.call_and_check("authWhoami", "/v1/auth/whoami", NO_HEADERS, "", 200).await;
    run.call_and_check("authCheck", "/v1/auth/check", JSON, r#"{"action":"lock","locks":"deploy"}"#, 200).await;
    run.call_and_check("authCheck", "/v1/auth/check", JSON, r#"{"action":"admin","user":"no"}"#, 404).await;
    run.call_and_check("authCheck", "/v1/auth/check", JSON, r#"{"action":"fly"}"#, 400).await;
    run.call_and_check("authWho", "/v1/auth/who", JSON, r#"{"action":"read","prefix":"a"}"#, 200).await;
    run.call_and_check("authOidc", "/v1/auth/oidc", JSON, "{}", 409).await;
    check_role_operations(run).await;
    check_user_operations(run).await;
    check_token_operations(run).await;
    check_guest_operations(run).await;
    run.call_and_check("authPut", "/v1/auth", JSON, r#"{"enabled":true}"#, 200).await;
    let login = r#"{"user":"root","password":"rootpw","cookie":true,"ttl":"1h"}"#;
    let token = run.call_and_check("authLogin", "/v1/auth/login", JSON, login, 200).await;
    let cookie = token.header("set-cookie").expect("a cookie").to_owned();
    for part in ["tenure_session=", "Max-Age=3600", "HttpOnly", "SameSite=Strict", "Secure"] {
        assert!(cookie.contains(part), "{part}");
    }
    let cookie = cookie.split(';').next().expect("a pair");
    let shown: Headers<'_> = &[("cookie", cookie)];
    let found = run.call_and_check("authWhoami", "/v1/auth/whoami", shown, "", 200).await.json();
    assert_eq!(
        found,
        json!({"user": "root", "roles": ["root"], "via": "cookie", "namespace": "default",
            "user_namespace": "default", "rules": [{"actions": ["admin"]}]})
    );
    run.call_and_check("userPatch", "/v1/users/root", ROOT_HEADERS, r#"{"roles":[]}"#, 409).await;
    run.call_and_check("userDelete", "/v1/users/root", ROOT_HEADERS, "", 409).await;
    run.call_and_check("lockAcquire", "/v1/locks/roots", ROOT_HEADERS, "", 200).await;
    run.call_and_check("userGet", "/v1/users/root?details", ROOT_HEADERS, "", 200).await;
    run.call_and_check("authLogout", "/v1/auth/logout", shown, "", 200).await;
    run.call_and_check("authWhoami", "/v1/auth/whoami", shown, "", 401).await;
    run.call_and_check("authPut", "/v1/auth", ROOT_HEADERS, r#"{"enabled":false}"#, 200).await;
}

async fn check_role_operations(run: &mut ContractChecker) {
    let app =
        r#"{"name":"app","rules":[{"actions":["read","write"],"prefix":"app/"},{"actions":["lock"],"locks":"d*"}]}"#;
    run.call_and_check("roleAdd", "/v1/roles?dry_run", JSON, app, 200).await;
    run.call_and_check("roleAdd", "/v1/roles", JSON, app, 201).await;
    run.call_and_check("roleAdd", "/v1/roles", JSON, app, 409).await;
    run.call_and_check("roleAdd", "/v1/roles", JSON, r#"{"name":"operator"}"#, 409).await;
    run.call_and_check("roleAdd", "/v1/roles", JSON, r#"{"name":"x","rules":[{"actions":["admin"]}]}"#, 400).await;
    run.call_and_check("roleGet", "/v1/roles/app", NO_HEADERS, "", 200).await;
    run.call_and_check("roleGet", "/v1/roles/root", NO_HEADERS, "", 200).await;
    run.call_and_check("roleGet", "/v1/roles/no", NO_HEADERS, "", 404).await;
    let rules = r#"{"rules":[{"actions":["read"],"all":true}]}"#;
    run.call_and_check("rolePut", "/v1/roles/app", JSON, rules, 200).await;
    run.call_and_check("rolePut", "/v1/roles/all", JSON, rules, 201).await;
    run.call_and_check("rolePut", "/v1/roles/backup", JSON, rules, 409).await;
    run.call_and_check("rolePatch", "/v1/roles/app", JSON, r#"{"grant":[{"actions":["take"],"locks":"d"}]}"#, 200)
        .await;
    run.call_and_check("rolePatch", "/v1/roles/app", JSON, r#"{"name":"all"}"#, 409).await;
    run.call_and_check("rolePatch", "/v1/roles/no", JSON, r#"{"name":"x"}"#, 404).await;
    let list = run.call_and_check("roleList", "/v1/roles", NO_HEADERS, "", 200).await.json();
    let names: Vec<_> = list["roles"].as_array().into_iter().flatten().map(|role| role["name"].clone()).collect();
    assert_eq!(json!(names), json!(["all", "app", "backup", "on-call", "operator", "reader", "root"]));
    run.call_and_check("roleDelete", "/v1/roles/all", NO_HEADERS, "", 200).await;
    run.call_and_check("roleDelete", "/v1/roles/all", NO_HEADERS, "", 404).await;
    run.call_and_check("roleDelete", "/v1/roles/reader", NO_HEADERS, "", 409).await;
}

async fn check_user_operations(run: &mut ContractChecker) {
    let root = r#"{"name":"root","password":"rootpw","roles":["root"]}"#;
    run.call_and_check("userAdd", "/v1/users?dry_run", JSON, root, 200).await;
    run.call_and_check("userAdd", "/v1/users", JSON, root, 201).await;
    run.call_and_check("userAdd", "/v1/users", JSON, root, 409).await;
    run.call_and_check("userAdd", "/v1/users", JSON, r#"{"name":"ann","roles":["no"]}"#, 404).await;
    run.call_and_check("userGet", "/v1/users/ann", NO_HEADERS, "", 404).await;
    run.call_and_check("userAdd", "/v1/users", JSON, r#"{"name":"ann/b","roles":["app"]}"#, 201).await;
    run.call_and_check("userGet", "/v1/users/ann%2Fb", NO_HEADERS, "", 200).await;
    let changed = r#"{"password":"x","roles":["operator"]}"#;
    let user = run.call_and_check("userPatch", "/v1/users/ann%2Fb", JSON, changed, 200).await.json();
    assert_eq!(user, json!({"name": "ann/b", "roles": ["operator"], "has_password": true}));
    run.call_and_check("userPatch", "/v1/users/ann%2Fb", JSON, r#"{"roles":["no"]}"#, 404).await;
    run.call_and_check("userPatch", "/v1/users/ann%2Fb", JSON, "{}", 400).await;
    run.call_and_check("userList", "/v1/users", NO_HEADERS, "", 200).await;
    run.call_and_check("userDelete", "/v1/users/ann%2Fb", NO_HEADERS, "", 200).await;
    run.call_and_check("userDelete", "/v1/users/ann%2Fb", NO_HEADERS, "", 404).await;
}

async fn check_guest_operations(run: &mut ContractChecker) {
    let (guest, roles) = ("/v1/guests/ci?ns=host", r#"{"roles":["reader"]}"#);
    run.call_and_check("namespaceAdd", "/v1/namespaces", JSON, r#"{"name":"host"}"#, 201).await;
    run.call_and_check("guestPut", "/v1/guests/ci?ns=host&dry_run", JSON, roles, 200).await;
    run.call_and_check("guestGet", guest, NO_HEADERS, "", 404).await;
    run.call_and_check("guestPut", guest, JSON, roles, 200).await;
    run.call_and_check("guestPut", guest, JSON, r#"{"roles":["no"]}"#, 404).await;
    run.call_and_check("guestPut", guest, JSON, r#"{"roles":[]}"#, 400).await;
    run.call_and_check("guestPut", "/v1/guests/no?ns=host", JSON, roles, 404).await;
    run.call_and_check("guestGet", guest, NO_HEADERS, "", 200).await;
    run.call_and_check("guestList", "/v1/guests?ns=host", NO_HEADERS, "", 200).await;
    run.call_and_check("guestList", "/v1/guests", NO_HEADERS, "", 400).await;
    run.call_and_check("userGet", "/v1/users/ci", NO_HEADERS, "", 200).await;
    run.call_and_check("authWho", "/v1/auth/who?ns=host", JSON, r#"{"action":"read","prefix":"a"}"#, 200).await;
    run.call_and_check("guestDelete", guest, NO_HEADERS, "", 200).await;
    run.call_and_check("guestDelete", guest, NO_HEADERS, "", 404).await;
    run.call_and_check("namespaceDelete", "/v1/namespaces/host?confirm=host", NO_HEADERS, "", 200).await;
}

async fn check_token_operations(run: &mut ContractChecker) {
    let ci = r#"{"name":"ci","roles":["reader"],"ttl":"90d"}"#;
    run.call_and_check("tokenAdd", "/v1/tokens?dry_run", JSON, ci, 200).await;
    let made = run.call_and_check("tokenAdd", "/v1/tokens", JSON, ci, 201).await;
    run.call_and_check("tokenAdd", "/v1/tokens", JSON, ci, 409).await;
    run.call_and_check("tokenAdd", "/v1/tokens", JSON, r#"{"name":"x","user":"no"}"#, 404).await;
    run.call_and_check("tokenAdd", "/v1/tokens", JSON, r#"{"name":"x"}"#, 400).await;
    run.call_and_check("userGet", "/v1/users/ci?details", NO_HEADERS, "", 200).await;
    run.call_and_check("tokenList", "/v1/tokens", NO_HEADERS, "", 200).await;
    let at = made.header("location").expect("a path").to_owned();
    run.call_and_check("tokenDelete", &at, NO_HEADERS, "", 200).await;
    run.call_and_check("tokenDelete", &at, NO_HEADERS, "", 404).await;
    run.call_and_check("tokenDelete", "/v1/tokens/ci", NO_HEADERS, "", 404).await;
}
