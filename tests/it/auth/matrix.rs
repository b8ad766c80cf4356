//! Calls every REST operation and etcd method as every kind of user, and compares the results with `rights.txt`. An
//! operation without a row fails the test, and so does a row without an operation.

use super::{Credentials, MemberClient, b64, start_node};
use crate::groups::RelayPair;
use crate::support::contract::CONTRACT;
use crate::support::grpc::EtcdClient;
use crate::support::{Node, eventually};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_commands::client::etcd::pb::etcdserverpb::RangeRequest;

fn parse_rights_table() -> impl Iterator<Item = Vec<&'static str>> {
    let lines = include_str!("rights.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_whitespace().collect())
}

pub(crate) fn find_expected_access(operation: &str, kind: &str) -> &'static str {
    let column = parse_rights_table().next().unwrap().iter().position(|name| *name == kind).unwrap();
    parse_rights_table()
        .find(|row| row[0] == operation)
        .unwrap_or_else(|| panic!("rights.txt has no row for {operation}"))[column]
}

#[test]
fn rights_table_lists_exactly_the_existing_operations() {
    let mut operations = list_grpc_methods();
    operations.extend(tenure_api::ROUTES.iter().map(|route| route.operation_id.to_owned()));
    let rows: BTreeSet<String> = parse_rights_table().skip(1).map(|row| row[0].to_owned()).collect();
    assert_eq!(rows.symmetric_difference(&operations).collect::<Vec<_>>(), [""; 0]);
}

pub(super) struct Principal {
    /// The principal's column in `rights.txt`.
    pub(super) kind: &'static str,
    pub(super) name: &'static str,
    pub(super) credentials: Credentials,
}

impl Principal {
    /// Adds the namespace `team` to a guest's request, if the operation takes one.
    pub(super) fn address(&self, operation: &str, target: &str) -> String {
        let rest = CONTRACT.operations.iter().find(|found| found.id == operation);
        let takes_namespace = rest.is_none_or(|rest| rest.parameters.iter().any(|known| known["name"] == "ns"));
        if !takes_namespace || !["guest", "guest-root", "outsider"].contains(&self.kind) {
            return target.to_owned();
        }
        format!("{target}{}ns=team", if target.contains('?') { '&' } else { '?' })
    }

    fn find_mismatch(&self, operation: &str, found: &str) -> Option<String> {
        let expected = find_expected_access(operation, self.kind);
        (found != expected).then(|| format!("{operation} by {}: {found}, but the table says {expected}", self.name))
    }
}

/// The ranges that cover all of `m/`, the service `m` and the claims named `m/…`. Claims are stored in the hidden key
/// space.
const PREFIXES: [(&str, &str); 3] = [("m/", "m0"), ("services/m/", "services/m0"), ("_tenure/", "_tenure0")];

/// Starts a member with authentication on. Also returns an expired token, which was issued for only one second.
async fn start_with_expired_token() -> (Node, MemberClient, Credentials) {
    let (node, door) = start_node(&["--auth-token-ttl", "1s"]).await;
    let root = door.enable_auth().await;
    door.add_user(&root, "u-expired", "pw", None).await;
    let expired = door.log_in("u-expired", "pw").await;
    eventually("it runs out", Duration::from_secs(20), async || {
        // Each check uses the token and so extends it. Wait longer than its lifetime between checks.
        tokio::time::sleep(Duration::from_millis(2500)).await;
        door.send_for_status(&expired, "GET", "/v1/status", "").await == 401
    })
    .await;
    let node = node.restart().await;
    let door = MemberClient::new(node.url());
    (node, door, expired)
}

async fn create_principals(door: &MemberClient, root: Credentials, expired: Credentials) -> Vec<Principal> {
    let all = |access: &'static str| PREFIXES.map(|(key, end)| (access, key, end));
    let (read, write, both) = (all("READ"), all("WRITE"), all("READWRITE"));
    door.add_role(&root, "one", &[("READ", "m/key", "")]).await;
    door.add_role(&root, "reads", &read).await;
    door.add_role(&root, "writes", &write).await;
    door.add_role(&root, "both", &both).await;
    for (name, role) in [
        ("u-none", None),
        ("u-one", Some("one")),
        ("u-reads", Some("reads")),
        ("u-writes", Some("writes")),
        ("u-both", Some("both")),
        ("u-deleted", Some("both")),
        ("u-changed", Some("both")),
    ] {
        door.add_user(&root, name, "pw", role).await;
    }
    let targets = [("locks", "m"), ("semaphores", "m"), ("elections", "m"), ("prefix", "m/l/"), ("prefix", "m/e/")];
    let rules = targets.map(|(kind, name)| json!({"actions": ["take"], kind: name}));
    assert_eq!(door.send_for_status(&root, "PUT", "/v1/roles/takes", &json!({"rules": rules}).to_string()).await, 201);
    assert_eq!(door.send_for_status(&root, "POST", "/v1/namespaces", r#"{"name":"team"}"#).await, 201);
    let tenant = async |name: &str, roles: &[&str]| {
        let made = door
            .send_request(&root, "POST", "/v1/tokens?ns=team", &json!({"name": name, "roles": roles}).to_string())
            .await;
        Credentials::Token(made.json::<Value>().await.unwrap()["token"].as_str().unwrap().to_owned())
    };
    for role in ["operator", "on-call", "backup", "reader", "takes"] {
        let user = json!({"name": format!("u-{role}"), "password": "pw", "roles": [role]}).to_string();
        assert_eq!(door.send_for_status(&root, "POST", "/v1/users", &user).await, 201);
    }
    door.call_etcd(&root, "auth/user/grant", json!({"user": "u-expired", "role": "both"})).await;
    door.call_etcd(&root, "auth/user/add", json!({"name": "u-cert", "options": {"no_password": true}})).await;
    door.call_etcd(&root, "auth/user/grant", json!({"user": "u-cert", "role": "both"})).await;
    let (_elsewhere, other) = start_node(&[]).await;
    other.enable_auth().await;
    other.add_user(&other.log_in("root", "rootpw").await, "u-both", "pw", None).await;
    let foreign = other.log_in("u-both", "pw").await;
    let token = async |name: &str| door.log_in(name, "pw").await;
    let (deleted, changed) = (token("u-deleted").await, token("u-changed").await);
    door.call_etcd(&root, "auth/user/delete", json!({"name": "u-deleted"})).await;
    door.call_etcd(&root, "auth/user/changepw", json!({"name": "u-changed", "password": "new"})).await;
    let nobody = |name, who| Principal { kind: "nobody", name, credentials: who };
    let user = |kind, who| Principal { kind, name: kind, credentials: who };
    vec![
        nobody("anonymous", Credentials::Anonymous),
        nobody("garbage", Credentials::Token("garbage.12".into())),
        nobody("expired token", expired),
        nobody("token of another cluster", foreign),
        nobody("token of a deleted user", deleted),
        nobody("token older than the password", changed),
        nobody("user without a password", Credentials::Basic("u-cert", "pw")),
        nobody("wrong password", Credentials::Basic("u-both", "wrong")),
        user("no-role", token("u-none").await),
        user("one-key", token("u-one").await),
        user("reads", token("u-reads").await),
        user("writes", token("u-writes").await),
        user("both", token("u-both").await),
        user("takes", token("u-takes").await),
        user("reader", token("u-reader").await),
        user("backup", token("u-backup").await),
        user("on-call", token("u-on-call").await),
        user("operator", token("u-operator").await),
        Principal { kind: "both", name: "both, by password", credentials: Credentials::Basic("u-both", "pw") },
        user("ns-user", tenant("tom", &[]).await),
        user("ns-root", tenant("tina", &["root"]).await),
        user("root", root),
    ]
}

/// Returns the target and body of a request for a REST operation. The request is harmless if it is allowed.
pub(crate) fn sample_rest_request(operation: &str) -> (&'static str, &'static str) {
    match operation {
        "kvGet" | "kvHead" => ("/v1/kv/m/key", ""),
        "kvPut" => ("/v1/kv/m/key", "v"),
        "kvPatch" => ("/v1/kv/m/key", r#"{"a":1}"#),
        "kvDelete" => ("/v1/kv/m/key", ""),
        "kvList" => ("/v1/kv?prefix=m/", ""),
        "kvDeleteRange" => ("/v1/kv?prefix=m/", ""),
        "kvImport" => ("/v1/import?on_conflict=overwrite", r#"{"key":"m/key","value":"v"}"#),
        "txn" => ("/v1/txn", r#"{"then":[{"get":{"key":"m/key"}},{"put":{"key":"m/key","value":"v"}}]}"#),
        "watch" => ("/v1/watch?prefix=m/&wait=1ms", ""),
        "historyGet" => ("/v1/history/m/key", ""),
        "logGet" => ("/v1/log?prefix=m/", ""),
        "schemaList" => ("/v1/schemas?key=m/key", ""),
        "diffGet" => ("/v1/diff?prefix=m/&from=1", ""),
        "revert" => ("/v1/revert?prefix=m/none&to=1", ""),
        "apply" => ("/v1/apply", r#"{"prefix":"m/none","allow_empty":true}"#),
        "undo" => ("/v1/undo?prefix=m/&dry_run", ""),
        "counterGet" => ("/v1/counters/m/key", ""),
        "counterAdd" => ("/v1/counters/m/key?add=1", ""),
        "serviceList" => ("/v1/services", ""),
        "serviceGet" => ("/v1/services/m?absent", ""),
        "instanceRegister" => ("/v1/services/m/1?ttl=1h", "h:1"),
        "instanceDeregister" => ("/v1/services/m/1", ""),
        "maintenanceStart" | "maintenanceEnd" => ("/v1/services/m/2/maintenance", ""),
        "ttlGet" => ("/v1/ttl/m/key", ""),
        "ttlPut" => ("/v1/ttl/m/key?ttl=60s", ""),
        "ttlDelete" => ("/v1/ttl/m/key", ""),
        "leaseGrant" => ("/v1/leases?ttl=1s", ""),
        "leaseList" => ("/v1/leases", ""),
        // This is the lease of `m/leased`, which `put_fixture_keys_and_lease` creates.
        "leaseGet" => ("/v1/leases/0000000000000077", ""),
        "leaseRevoke" => ("/v1/leases/0000000000000077", ""),
        "leaseKeepalive" => ("/v1/leases/0000000000000077/keepalive", ""),
        "leaseHold" => ("/v1/leases/0000000000000077/hold", ""),
        "rateGet" => ("/v1/ratelimits/m/key?limit=10&per=1s", ""),
        "rateTake" => ("/v1/ratelimits/m/key?limit=10&per=1s", ""),
        "rateReset" => ("/v1/ratelimits/m/key", ""),
        // These claims do not exist, so the request ends at the lookup.
        // `read_only_user_cannot_release_another_users_claim` covers existing claims.
        "lockList" => ("/v1/locks", ""),
        "lockGet" => ("/v1/locks/m", ""),
        "lockAcquire" => ("/v1/locks/m?ttl=1s", ""),
        "lockBreak" => ("/v1/locks/m", ""),
        "lockHold" => ("/v1/locks/m/hold?ttl=1s", ""),
        "lockClaimGet" => ("/v1/locks/m/claims/0000000000000001", ""),
        "lockClaimPut" => ("/v1/locks/m/claims/sample?ttl=1s", ""),
        "lockRelease" => ("/v1/locks/m/claims/0000000000000001", ""),
        "semaphoreList" => ("/v1/semaphores", ""),
        "semaphoreGet" => ("/v1/semaphores/m", ""),
        "semaphoreAcquire" => ("/v1/semaphores/m?limit=2&ttl=1s", ""),
        "semaphoreBreak" => ("/v1/semaphores/m", ""),
        "semaphoreHold" => ("/v1/semaphores/m/hold?limit=2&ttl=1s", ""),
        "semaphoreClaimGet" => ("/v1/semaphores/m/claims/0000000000000001", ""),
        "semaphoreClaimPut" => ("/v1/semaphores/m/claims/sample?limit=2&ttl=1s", ""),
        "semaphoreRelease" => ("/v1/semaphores/m/claims/0000000000000001", ""),
        "electionList" => ("/v1/elections", ""),
        "electionGet" => ("/v1/elections/m", ""),
        "electionCampaign" => ("/v1/elections/m?ttl=1s", ""),
        "electionBreak" => ("/v1/elections/m", ""),
        "electionHold" => ("/v1/elections/m/hold?ttl=1s", ""),
        "electionObserve" => ("/v1/elections/m/observe", ""),
        "electionClaimGet" => ("/v1/elections/m/claims/0000000000000001", ""),
        "electionProclaim" => ("/v1/elections/m/claims/0000000000000001", "v"),
        "electionResign" => ("/v1/elections/m/claims/0000000000000001", ""),
        "clusterGet" => ("/v1/cluster", ""),
        "memberList" => ("/v1/cluster/members", ""),
        "memberGet" => ("/v1/cluster/members/n1", ""),
        "statusGet" => ("/v1/status", ""),
        "memberAdd" => ("/v1/cluster/members", ""),
        "memberPatch" => ("/v1/cluster/members/nobody?name=x", ""),
        "memberRemove" => ("/v1/cluster/members/nobody", ""),
        "memberPromote" => ("/v1/cluster/members/nobody/promote", ""),
        "memberReplace" => ("/v1/cluster/members/nobody/replace", ""),
        "memberDrain" | "memberDrainCancel" => ("/v1/cluster/members/nobody/drain", ""),
        "autopilotGet" => ("/v1/autopilot", ""),
        "autopilotPatch" => ("/v1/autopilot", r#"{"voters":4}"#),
        "leaderMove" => ("/v1/cluster/leader?to=nobody", ""),
        "groupList" | "groupAdd" => ("/v1/groups", "{}"),
        "groupGet" => ("/v1/groups/0", ""),
        "groupPatch" => ("/v1/groups/9", r#"{"members":["n1"]}"#),
        "groupDelete" => ("/v1/groups/9", ""),
        "groupLeaderMove" => ("/v1/groups/9/leader", ""),
        "compact" => ("/v1/compact?revision=99999999", ""),
        "snapshotGet" => ("/v1/snapshot", ""),
        "backupsGet" => ("/v1/backups", ""),
        "backupsDryRun" => ("/v1/backups/dry-run", ""),
        "restore" => ("/v1/restore", ""),
        "topGet" => ("/v1/top?for=10ms", ""),
        "clusterStatusGet" => ("/v1/cluster/status", ""),
        "clusterMetricsGet" => ("/v1/cluster/metrics", ""),
        "eraseStart" | "eraseGet" => ("/v1/erase", ""),
        "doctorGet" => ("/v1/doctor", ""),
        "auditList" => ("/v1/audit", ""),
        "hashGet" => ("/v1/hash", ""),
        "configGet" => ("/v1/config", ""),
        "logLevelPut" => ("/v1/log-level?level=nonsense", ""),
        "authGet" => ("/v1/auth", ""),
        "authPut" => ("/v1/auth", r#"{"enabled":true}"#),
        "authWays" => ("/v1/auth/login", ""),
        "authLogin" => ("/v1/auth/login", "{}"),
        // The bad parameter prevents a real logout: the next row still needs the token.
        "authLogout" => ("/v1/auth/logout?nonsense", ""),
        "authWhoami" => ("/v1/auth/whoami", ""),
        "authCheck" => ("/v1/auth/check", r#"{"action":"admin"}"#),
        "authWho" => ("/v1/auth/who", r#"{"action":"admin"}"#),
        "authOidc" => ("/v1/auth/oidc", "{}"),
        "userList" | "userAdd" => ("/v1/users", "{}"),
        "userGet" | "userPatch" | "userDelete" => ("/v1/users/nobody", r#"{"roles":[]}"#),
        "roleList" | "roleAdd" => ("/v1/roles", "{}"),
        "roleGet" | "rolePut" | "rolePatch" | "roleDelete" => ("/v1/roles/nobody", r#"{"rules":[{}]}"#),
        "guestList" => ("/v1/guests", ""),
        "guestGet" | "guestPut" | "guestDelete" => ("/v1/guests/nobody", r#"{"roles":["reader"]}"#),
        "tokenList" | "tokenAdd" => ("/v1/tokens", "{}"),
        "tokenDelete" => ("/v1/tokens/0000000000000001", ""),
        "namespaceList" => ("/v1/namespaces", ""),
        "namespaceAdd" => ("/v1/namespaces", "{}"),
        "namespaceMove" => ("/v1/namespaces/nowhere/move", r#"{"group":0}"#),
        "namespaceGet" | "namespacePatch" | "namespaceDelete" => ("/v1/namespaces/nowhere", "{}"),
        "livez" => ("/livez", ""),
        "livezCheck" => ("/livez/ping", ""),
        "readyzCheck" => ("/readyz/leader", ""),
        "readyz" => ("/readyz", ""),
        "health" => ("/health", ""),
        "version" => ("/version", ""),
        "metrics" => ("/metrics", ""),
        "openapiYaml" => ("/openapi.yaml", ""),
        "openapiJson" => ("/openapi.json", ""),
        "root" => ("/", ""),
        unknown => panic!("no row says who may ask for {unknown}"),
    }
}

/// Writes `m/key` and a lease with a key under `m/` attached, so that changing the lease needs write access there.
async fn put_fixture_keys_and_lease(door: &MemberClient, root: &Credentials) {
    for namespace in ["default", "team"] {
        let grant = json!({"ID": "119", "TTL": "600"});
        door.send_request(root, "POST", &format!("/v3/lease/grant?ns={namespace}"), &grant.to_string()).await;
        let put = format!("kv/put?ns={namespace}");
        door.call_etcd(root, &put, json!({"key": b64("m/leased"), "value": b64("v"), "lease": "119"})).await;
        door.call_etcd(root, &put, json!({"key": b64("m/key"), "value": b64("{}")})).await;
    }
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_rest_route_enforces_the_rights_table() {
    let (_node, door, expired) = start_with_expired_token().await;
    let root = door.log_in("root", "rootpw").await;
    let principals = create_principals(&door, root.clone(), expired).await;
    let wrong = check_rest_routes(&door, &root, &principals).await;
    assert!(wrong.is_empty(), "{} cells:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn guests_have_their_rights_directly_and_through_a_relay() {
    let pair = RelayPair::start(&[], &[]).await;
    let [relay, holder] = pair.client_urls().map(MemberClient::new);
    let root = relay.enable_auth().await;
    assert_eq!(relay.send_for_status(&root, "POST", "/v1/namespaces", r#"{"name":"other","group":1}"#).await, 201);
    let mut principals = Vec::new();
    for (kind, role, namespace) in
        [("guest", "reader", "team"), ("guest-root", "root", "team"), ("outsider", "root", "other")]
    {
        relay.add_user(&root, kind, "pw", None).await;
        let (target, body) = (format!("/v1/guests/{kind}?ns={namespace}"), json!({"roles": [role]}).to_string());
        assert_eq!(relay.send_for_status(&root, "PUT", &target, &body).await, 200);
        principals.push(Principal { kind, name: kind, credentials: relay.log_in(kind, "pw").await });
    }
    for (door, name) in [(&relay, "through a relay"), (&holder, "directly")] {
        let mut wrong = check_rest_routes(door, &root, &principals).await;
        for method in list_grpc_methods().iter().filter(|method| !GRPC_ONLY.contains(&method.as_str())) {
            wrong.extend(check_etcd_method(door, &principals, method).await);
        }
        assert!(wrong.is_empty(), "{name}, {} cells:\n{}", wrong.len(), wrong.join("\n"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn no_member_calls_the_right_password_of_a_namespaces_user_wrong() {
    let pair = RelayPair::start(&[], &[]).await;
    let [relay, holder] = pair.client_urls().map(MemberClient::new);
    let root = relay.enable_auth().await;
    let user = r#"{"name":"tom","password":"tompw"}"#;
    assert_eq!(relay.send_for_status(&root, "POST", "/v1/users?ns=team", user).await, 201);
    let tom = [Principal { kind: "ns-user", name: "tom", credentials: Credentials::InTeam("tom", "tompw") }];
    for door in [&relay, &holder] {
        let wrong = check_rest_routes(door, &root, &tom).await;
        assert!(wrong.is_empty(), "{}:\n{}", door.url, wrong.join("\n"));
        assert_eq!(door.send_for_status(&Credentials::InTeam("tom", "wrong"), "GET", "/v1/namespaces", "").await, 401);
    }
}

/// Calls every REST operation as every principal, and returns the mismatches with `rights.txt`.
async fn check_rest_routes(door: &MemberClient, root: &Credentials, principals: &[Principal]) -> Vec<String> {
    let mut wrong = Vec::new();
    for route in tenure_api::ROUTES {
        let (target, body) = sample_rest_request(route.operation_id);
        for principal in principals {
            let target = &principal.address(route.operation_id, target);
            if matches!(route.operation_id, "leaseRevoke" | "kvPatch" | "ttlGet" | "leaseKeepalive" | "leaseHold") {
                put_fixture_keys_and_lease(door, root).await;
            }
            if route.operation_id == "undo" {
                for (namespace, method) in
                    [("default", "PUT"), ("team", "PUT"), ("default", "DELETE"), ("team", "DELETE")]
                {
                    door.send_request(root, method, &format!("/v1/kv/m/undone?ns={namespace}"), "").await;
                }
            }
            if let Some(kind) = route.operation_id.strip_suffix("Break") {
                let limit = if kind == "semaphore" { "&limit=2" } else { "" };
                while door.send_for_status(root, "DELETE", target, "").await == 200 {}
                let separator = if target.contains('?') { '&' } else { '?' };
                door.send_request(root, "POST", &format!("{target}{separator}ttl=60s{limit}"), "").await;
            }
            let status = door.send_for_status(&principal.credentials, route.method, target, body).await;
            if (route.operation_id, status) == ("leaseHold", 200) {
                // The connection has closed, which revokes the lease. Wait for that before `put_fixture_keys_and_lease`
                // recreates it.
                eventually("the held lease has gone", Duration::from_secs(20), async || {
                    let lease = principal.address("leaseGet", "/v1/leases/0000000000000077");
                    door.send_for_status(&principal.credentials, "GET", &lease, "").await == 404
                })
                .await;
            }
            if route.operation_id.ends_with("ClaimPut") {
                release_claim(door, principal, target).await;
            }
            wrong.extend(principal.find_mismatch(route.operation_id, status_to_access(status)));
        }
    }
    // With `ttl`, `electionProclaim` campaigns, so it needs the rights of a campaign.
    for principal in principals {
        let target = &principal.address("electionProclaim", "/v1/elections/m/claims/sample?ttl=1s");
        let status = door.send_for_status(&principal.credentials, "PUT", target, "v").await;
        release_claim(door, principal, target).await;
        let mismatch = principal.find_mismatch("electionCampaign", status_to_access(status));
        wrong.extend(mismatch.map(|mismatch| format!("PUT {target} as {mismatch}")));
    }
    wrong
}

fn status_to_access(status: u16) -> &'static str {
    match status {
        401 => "401",
        403 => "-",
        500.. => "a server error",
        _ => "yes",
    }
}

/// Releases the claim that a PUT of `target` may have created. Otherwise the next principal would find another user's
/// claim under the same id.
async fn release_claim(door: &MemberClient, principal: &Principal, target: &str) {
    let path = target.split('?').next().unwrap_or(target);
    door.send_for_status(&principal.credentials, "DELETE", &principal.address("lockRelease", path), "").await;
}

const AUTH_DISABLE_METHOD: &str = "Auth.AuthDisable";

/// Returns the gateway path and body of a request for an etcd method. The request is harmless if it is allowed.
pub(crate) fn sample_etcd_request(method: &str) -> (&'static str, Value) {
    let key = || json!({"key": b64("m/key")});
    let claim = || json!({"leader": {"name": b64("m/e"), "key": b64("m/e/1"), "rev": "1", "lease": "1"}});
    match method {
        "KV.Range" => ("kv/range", key()),
        "KV.Put" => ("kv/put", json!({"key": b64("m/key"), "prev_kv": true})),
        "KV.DeleteRange" => ("kv/deleterange", json!({"key": b64("m/"), "range_end": b64("m0")})),
        "KV.Txn" => {
            let inner = json!({"failure": [{"request_put": {"key": b64("m/key")}}]});
            ("kv/txn", json!({"failure": [{"request_txn": inner}]}))
        }
        "KV.Compact" => ("kv/compaction", json!({"revision": "99999999"})),
        "Lease.LeaseGrant" => ("lease/grant", json!({"TTL": "2"})),
        "Lease.LeaseRevoke" => ("lease/revoke", json!({"ID": "119"})),
        "Lease.LeaseTimeToLive" => ("lease/timetolive", json!({"ID": "119", "keys": true})),
        "Lease.LeaseLeases" => ("lease/leases", json!({})),
        "Cluster.MemberList" => ("cluster/member/list", json!({})),
        "Cluster.MemberAdd" => ("cluster/member/add", json!({})),
        "Cluster.MemberRemove" => ("cluster/member/remove", json!({"ID": "1"})),
        "Cluster.MemberUpdate" => ("cluster/member/update", json!({"ID": "1"})),
        "Cluster.MemberPromote" => ("cluster/member/promote", json!({"ID": "1"})),
        "Maintenance.Alarm" => ("maintenance/alarm", json!({"action": "DEACTIVATE"})),
        "Maintenance.Status" => ("maintenance/status", json!({})),
        "Maintenance.Defragment" => ("maintenance/defragment", json!({})),
        "Maintenance.Hash" => ("maintenance/hash", json!({})),
        "Maintenance.HashKV" => ("maintenance/hashkv", json!({})),
        "Maintenance.Snapshot" => ("maintenance/snapshot", json!({})),
        "Maintenance.MoveLeader" => ("maintenance/transfer-leadership", json!({"targetID": "1"})),
        "Maintenance.Downgrade" => ("maintenance/downgrade", json!({})),
        "Auth.AuthEnable" => ("auth/enable", json!({})),
        // This row must run last, with root as its last cell, because it turns authentication off.
        AUTH_DISABLE_METHOD => ("auth/disable", json!({})),
        "Auth.AuthStatus" => ("auth/status", json!({})),
        "Auth.Authenticate" => ("auth/authenticate", json!({"name": "root", "password": "rootpw"})),
        "Auth.UserAdd" => ("auth/user/add", json!({"name": "root", "password": "x"})),
        "Auth.UserGet" => ("auth/user/get", json!({"name": "root"})),
        "Auth.UserList" => ("auth/user/list", json!({})),
        "Auth.UserDelete" => ("auth/user/delete", json!({"name": "no"})),
        "Auth.UserChangePassword" => ("auth/user/changepw", json!({"name": "no", "password": "x"})),
        "Auth.UserGrantRole" => ("auth/user/grant", json!({"user": "u-both", "role": "both"})),
        "Auth.UserRevokeRole" => ("auth/user/revoke", json!({"name": "u-both", "role": "no"})),
        "Auth.RoleAdd" => ("auth/role/add", json!({"name": "both"})),
        "Auth.RoleGet" => ("auth/role/get", json!({"role": "root"})),
        "Auth.RoleList" => ("auth/role/list", json!({})),
        "Auth.RoleDelete" => ("auth/role/delete", json!({"role": "no"})),
        "Auth.RoleGrantPermission" => ("auth/role/grant", json!({"name": "no", "perm": {"key": b64("m/")}})),
        "Auth.RoleRevokePermission" => ("auth/role/revoke", json!({"role": "no", "key": b64("m/")})),
        "Lock.Lock" => ("lock/lock", json!({"name": b64("m/l"), "lease": "1"})),
        "Lock.Unlock" => ("lock/unlock", json!({"key": b64("m/l/1")})),
        "Election.Campaign" => ("election/campaign", json!({"name": b64("m/e"), "lease": "1"})),
        "Election.Proclaim" => ("election/proclaim", claim()),
        "Election.Leader" => ("election/leader", json!({"name": b64("m/e")})),
        "Election.Resign" => ("election/resign", claim()),
        "Watch.Watch" => ("watch", json!({"create_request": {"key": b64("m/"), "range_end": b64("m0")}})),
        "Lease.LeaseKeepAlive" => ("lease/keepalive", json!({"ID": "119"})),
        "Election.Observe" => ("election/observe", json!({"name": b64("m/e")})),
        unknown => panic!("no row says who may call {unknown}"),
    }
}

/// Methods without a path on the gateway.
pub(crate) const GRPC_ONLY: &[&str] = &["KV.RangeStream", "Health.Check", "Health.Watch"];

/// Returns every `Service.Method` that the proto files define.
pub(crate) fn list_grpc_methods() -> BTreeSet<String> {
    let mut methods = BTreeSet::new();
    for proto in ["rpc", "lock", "election", "health"] {
        let path = format!("{}/src/server/api/etcd/proto/{proto}.proto", env!("CARGO_MANIFEST_DIR"));
        let mut service = String::new();
        for line in std::fs::read_to_string(path).unwrap().lines() {
            let mut words = line.trim().split([' ', '(']);
            match (words.next(), words.next()) {
                (Some("service"), Some(name)) => service = name.to_owned(),
                (Some("rpc"), Some(name)) => drop(methods.insert(format!("{service}.{name}"))),
                _ => {}
            }
        }
    }
    methods
}

/// Returns the auth error in the first response, if there is one. A stream that stays silent counts as allowed.
async fn call_for_auth_error(door: &MemberClient, who: &Credentials, path: &str, body: &Value) -> Option<String> {
    let first = async {
        let mut answer = door.send_request(who, "POST", &format!("/v3/{path}"), &body.to_string()).await;
        answer.chunk().await.ok().flatten().unwrap_or_default()
    };
    let text = tokio::time::timeout(SILENCE_TIMEOUT, first).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&text).into_owned();
    AUTH_ERRORS.iter().find(|known| text.contains(**known)).map(|known| (*known).to_owned())
}

/// A stream that stays silent for this long is assumed to be open.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const AUTH_ERRORS: [&str; 5] =
    ["permission denied", "user name is empty", "invalid auth token", "authentication failed", "auth store is old"];

/// Calls one of `GRPC_ONLY`. The health service reads the key as a service's name.
pub(super) async fn probe_grpc_access(door: &MemberClient, who: &Credentials, method: &str) -> &'static str {
    let package = if method.starts_with("Health") { "grpc.health.v1" } else { "etcdserverpb" };
    let mut request = tonic::Request::new(RangeRequest { key: "m/key".into(), ..Default::default() });
    *request.metadata_mut() = tonic::metadata::MetadataMap::from_headers(
        who.add_to_request(door.http.get(&door.url)).build().unwrap().headers().clone(),
    );
    let mut client = tonic::client::Grpc::new(EtcdClient::connect(door.url.strip_prefix("http://").unwrap()).await.0);
    client.ready().await.unwrap();
    let path = format!("/{package}.{}", method.replace('.', "/")).parse().unwrap();
    let first = async {
        client
            .server_streaming(request, path, tonic_prost::ProstCodec::<_, ()>::default())
            .await?
            .into_inner()
            .message()
            .await
    };
    match first.await.map_err(|status| status.code()) {
        Ok(_) | Err(tonic::Code::NotFound) => "yes",
        Err(tonic::Code::PermissionDenied) => "-",
        Err(_) => "401",
    }
}

/// Calls an etcd method as every principal, and returns the mismatches with `rights.txt`.
async fn check_etcd_method(door: &MemberClient, principals: &[Principal], method: &str) -> Vec<String> {
    let (path, body) = sample_etcd_request(method);
    let mut wrong = Vec::new();
    for principal in principals {
        if method.starts_with("Lease.") {
            put_fixture_keys_and_lease(door, &Credentials::Basic("root", "rootpw")).await;
        }
        let refused = call_for_auth_error(door, &principal.credentials, &principal.address(method, path), &body).await;
        let found = match refused.as_deref() {
            None => "yes",
            Some("permission denied") => "-",
            Some(_) => "401",
        };
        wrong.extend(principal.find_mismatch(method, found));
    }
    wrong
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn every_etcd_method_enforces_the_rights_table() {
    let methods = list_grpc_methods();
    assert!(methods.len() > 45, "{methods:?}");
    let (_node, door, expired) = start_with_expired_token().await;
    let root = door.log_in("root", "rootpw").await;
    let principals = create_principals(&door, root.clone(), expired).await;
    let mut wrong = Vec::new();
    for method in
        methods.iter().filter(|method| **method != AUTH_DISABLE_METHOD && !GRPC_ONLY.contains(&method.as_str()))
    {
        wrong.extend(check_etcd_method(&door, &principals, method).await);
    }
    for method in GRPC_ONLY {
        for principal in &principals {
            wrong.extend(
                principal.find_mismatch(method, probe_grpc_access(&door, &principal.credentials, method).await),
            );
        }
    }
    let both = Credentials::Basic("u-both", "pw");
    // Users may read their own record and their own role.
    door.call_etcd(&both, "auth/user/get", json!({"name": "u-both"})).await;
    door.call_etcd(&both, "auth/role/get", json!({"role": "both"})).await;
    assert!(methods.contains(AUTH_DISABLE_METHOD) && principals.last().is_some_and(|last| last.kind == "root"));
    wrong.extend(check_etcd_method(&door, &principals, AUTH_DISABLE_METHOD).await);
    assert!(wrong.is_empty(), "{} cells:\n{}", wrong.len(), wrong.join("\n"));
    assert_eq!(
        call_for_auth_error(&door, &Credentials::Anonymous, "kv/range", &json!({"key": b64("m/key")})).await,
        None
    );
}

#[tokio::test]
async fn read_only_user_cannot_release_another_users_claim() {
    let (_node, door) = start_node(&[]).await;
    let root = door.enable_auth().await;
    door.add_role(&root, "reads", &[("READ", "_tenure/", "_tenure0")]).await;
    door.add_user(&root, "reader", "pw", Some("reads")).await;
    let reader = door.log_in("reader", "pw").await;
    for kind in ["locks", "elections"] {
        let claim: Value =
            door.send_request(&root, "POST", &format!("/v1/{kind}/mine?ttl=60s"), "").await.json().await.unwrap();
        let lease = claim["lease"].as_str().unwrap_or_else(|| panic!("{claim}")).to_owned();
        let path = format!("/v1/{kind}/mine/claims/{lease}");
        assert_eq!(door.send_for_status(&reader, "GET", &path, "").await, 200);
        assert_eq!(door.send_for_status(&reader, "DELETE", &path, "").await, 403);
        for renewal in [format!("{path}?ttl=60s"), format!("{path}?ttl=60s&token={}", claim["token"])] {
            assert_eq!(door.send_for_status(&reader, "PUT", &renewal, "").await, 403, "{renewal}");
        }
        for lease_path in [format!("/v1/leases/{lease}"), format!("/v1/leases/{lease}/keepalive")] {
            let method = if lease_path.ends_with("keepalive") { "POST" } else { "DELETE" };
            assert_eq!(door.send_for_status(&reader, method, &lease_path, "").await, 403, "{lease_path}");
        }
        assert_eq!(door.send_for_status(&Credentials::Anonymous, "DELETE", &path, "").await, 401);
        for query in [String::new(), format!("?token={}", claim["token"])] {
            let target = format!("/v1/{kind}/mine{query}");
            assert_eq!(door.send_for_status(&reader, "DELETE", &target, "").await, 403, "breaking {target}");
        }
        assert_eq!(door.send_for_status(&root, "DELETE", &path, "").await, 200);
    }
}

#[tokio::test]
async fn compaction_requires_write_on_all_keys_or_the_compact_permission() {
    let (_node, door) = start_node(&[]).await;
    let root = door.enable_auth().await;
    for (name, rule, status) in [
        ("all", ("WRITE", "\0", "\0"), 200),
        ("narrow", ("WRITE", "_tenure/compact", ""), 200),
        ("reads", ("READ", "\0", "\0"), 403),
        ("registry", ("READWRITE", "/registry/", "/registry0"), 403),
    ] {
        door.add_role(&root, name, &[rule]).await;
        door.add_user(&root, name, "pw", Some(name)).await;
        door.call_etcd(&root, "kv/put", json!({"key": b64("k")})).await;
        // The second request has nothing to compact, and never reaches the log.
        for target in ["/v1/compact?keep_revisions=0", "/v1/compact?keep_revisions=1000"] {
            assert_eq!(
                door.send_for_status(&Credentials::Basic(name, "pw"), "POST", target, "").await,
                status,
                "{name}: {target}"
            );
        }
    }
}
