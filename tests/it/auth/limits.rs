//! A team stays within its limits, nobody else uses them up, and `doctor` says when one is near.

use super::{Credentials, MemberClient, b64, start_node};
use crate::support::Node;
use crate::support::grpc::connect_channel;
use crate::support::grpc::etcd::LeaseRevokeRequest;
use crate::support::grpc::etcd::lease_client::LeaseClient;
use crate::support::grpc::etcd::watch_client::WatchClient;
use crate::support::run::run_tenure;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Instant;
use tonic::Code;

const ROOT: [&str; 2] = ["--user", "root:rootpw"];
const BOSS: Credentials = Credentials::Basic("boss", "pw");

/// Starts a member with the namespace `team`, its root `boss`, and its user `idle` without roles.
async fn start_with_team() -> (Node, MemberClient, Credentials) {
    let (node, door) = start_node(&[]).await;
    let root = door.enable_auth().await;
    for line in ["ns create team", "--ns team user add boss:pw --role root", "--ns team user add idle:pw"] {
        run_as_root(&node, line, 0);
    }
    (node, door, root)
}

fn run_as_root(node: &Node, line: &str, code: i32) -> String {
    let words: Vec<&str> = ROOT.into_iter().chain(line.split(' ')).collect();
    let output = run_tenure(&node.url(), &words).assert_exit_code(code);
    output.stdout + &output.stderr
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restore_respects_the_limits_but_may_bring_back_as_much_as_is_there() {
    let (node, door, _) = start_with_team().await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("team.snap").display().to_string();
    for key in ["a?", "b?", "c?", "leased?ttl=10m&", "too?ttl=10m&"] {
        assert_eq!(door.send_for_status(&BOSS, "PUT", &format!("/v1/kv/{key}ns=team"), &"x".repeat(30_000)).await, 201);
    }
    run_as_root(&node, &format!("--ns team snapshot save {file}"), 0);
    let restore = format!("--ns team snapshot restore {file} --confirm team --drop-leases");
    run_as_root(&node, "ns set team --max-keys 1 --max-bytes 4KiB", 0);
    run_as_root(&node, &restore, 0);
    run_as_root(&node, "--ns team del a", 0);
    run_as_root(&node, "--ns team compact --keep-revisions 0", 0);
    for (limits, flag, expected) in [
        ("--max-keys 2 --max-bytes 1MiB", " --drop-leases", "limit of 2 keys"),
        ("--max-keys 3", " --keep-leases", "limit of 3 keys"),
        ("--max-keys none --max-leases 1", " --keep-leases", "limit of 1 leases"),
        ("--max-bytes 64KiB", " --drop-leases", "limit of 65536 bytes"),
    ] {
        run_as_root(&node, &format!("ns set team {limits}"), 0);
        let refusal = run_as_root(&node, &restore.replace(" --drop-leases", flag), 1);
        assert!(refusal.contains(expected), "{refusal}");
    }
    assert_eq!(door.send_for_status(&BOSS, "GET", "/v1/kv/a?ns=team", "").await, 404);
    run_as_root(&node, "ns set team --max-keys 3 --max-bytes 100KiB", 0);
    run_as_root(&node, &restore, 0);
}

/// Sends 30 requests. Returns how many got `status`, and the most that a limit of 3 per second can have let through.
async fn count_answers(
    door: &MemberClient,
    who: &Credentials,
    (method, target, body): (&str, &str, &str),
    status: u16,
) -> (u64, u64) {
    let (began, mut count) = (Instant::now(), 0);
    for _ in 0..30 {
        let found = door.send_for_status(who, method, target, body).await;
        assert!([status, 429].contains(&found), "{target}: {found}");
        count += u64::from(found == status);
    }
    (count, 3 * (began.elapsed().as_secs() + 2))
}

#[tokio::test(flavor = "multi_thread")]
async fn request_limit_counts_every_way_in_but_no_refusal() {
    let (node, door, _) = start_with_team().await;
    run_as_root(&node, "ns set team --max-requests 3", 0);
    let (get, range) = (("GET", "/v1/kv/k?ns=team", ""), json!({"key": b64("k")}).to_string());
    let idle = Credentials::Basic("idle", "pw");
    for (who, request, status) in [
        (Credentials::Anonymous, get, 401),
        (Credentials::Token("tnr_team.wrong".into()), ("GET", "/v1/kv/k", ""), 401),
        (idle.clone(), get, 403),
        (idle, ("POST", "/v3/kv/range?ns=team", &range), 403),
    ] {
        let (refused, most) = count_answers(&door, &who, request, status).await;
        assert!(refused <= most, "{who:?}: {refused}");
        assert_eq!(door.send_for_status(&BOSS, "GET", get.1, "").await, 404, "after {who:?}");
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
    for (who, request, status) in [
        (Credentials::InTeam("boss", "pw"), ("GET", "/v1/kv/k", ""), 404),
        (Credentials::InTeam("boss", "pw"), ("GET", "/v1/cluster/members", ""), 200),
        (Credentials::Anonymous, ("POST", "/v1/auth/login?ns=team", r#"{"user":"boss","password":"pw"}"#), 200),
    ] {
        let (served, most) = count_answers(&door, &who, request, status).await;
        assert!(served <= most, "{request:?}: {served}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reader_that_uses_up_the_request_limit_stops_no_renewal_login_or_release() {
    let (node, door, _) = start_with_team().await;
    let send = async |method, target: &str| door.send_for_status(&BOSS, method, &format!("{target}ns=team"), "").await;
    assert_eq!(send("POST", "/v1/leases?id=a1&ttl=1h&").await, 201);
    run_as_root(&node, "ns set team --max-requests 1", 0);
    for _ in 0..10 {
        while send("GET", "/v1/kv/k?").await != 429 {}
        while send("DELETE", "/v1/kv/k?").await != 429 {}
        assert_eq!(send("POST", "/v1/leases/a1/keepalive?").await, 200);
        assert_eq!(send("PUT", "/v1/locks/job/claims/me?wait=1s&").await, 200);
        assert_eq!(send("DELETE", "/v1/locks/job/claims/me?").await, 200);
        let login = r#"{"user":"boss","password":"pw"}"#;
        assert_eq!(door.send_for_status(&Credentials::Anonymous, "POST", "/v1/auth/login?ns=team", login).await, 200);
    }
    let writes = (0..10).map(async |key| send("PUT", &format!("/v1/kv/{key}?ttl=1h&renew&")).await);
    assert!(futures_util::future::join_all(writes).await.contains(&429), "a write passed for a renewal");
}

#[tokio::test(flavor = "multi_thread")]
async fn request_limit_refuses_with_a_status_that_etcd_clients_retry() {
    let (node, door) = start_node(&[]).await;
    assert_eq!(
        door.send_for_status(&Credentials::Anonymous, "POST", "/v1/namespaces", r#"{"name":"team","max_requests":1}"#)
            .await,
        201
    );
    let channel = connect_channel(node.address()).await;
    fn in_team<T>(message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.metadata_mut().insert("tenure-namespace", "team".parse().unwrap());
        request
    }
    let (mut leases, mut watches) = (LeaseClient::new(channel.clone()), WatchClient::new(channel));
    let mut codes = BTreeSet::new();
    for _ in 0..5 {
        let revoked = leases.lease_revoke(in_team(LeaseRevokeRequest { id: 7 })).await;
        codes.insert(("revoke", revoked.unwrap_err().code() as i32));
        let opened = watches.watch(in_team(futures_util::stream::empty())).await;
        codes.insert(("watch", opened.map_or_else(|status| status.code(), |_| Code::Ok) as i32));
    }
    let expected =
        [("revoke", Code::NotFound), ("revoke", Code::Unavailable), ("watch", Code::Ok), ("watch", Code::Unavailable)];
    assert_eq!(codes, expected.map(|(call, code)| (call, code as i32)).into());
}

fn list_findings(node: &Node, check: &str) -> Vec<Value> {
    let output = run_tenure(&node.url(), &[&ROOT[..], &["doctor", "-o", "json"]].concat());
    let report: Value = serde_json::from_str(&output.stdout).unwrap();
    report["findings"].as_array().unwrap().iter().filter(|finding| finding["check"] == check).cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_a_namespace_near_its_limit_and_at_it() {
    let (node, door, _) = start_with_team().await;
    run_as_root(&node, "ns set team --max-keys 5 --max-bytes 64KiB", 0);
    let put = async |key: &str, bytes| {
        door.send_for_status(&BOSS, "PUT", &format!("/v1/kv/{key}?ns=team"), &"x".repeat(bytes)).await
    };
    let examine = || {
        list_findings(&node, "namespace-limit")
            .iter()
            .map(|found| json!([found["level"], found["command"]]))
            .collect::<Value>()
    };
    assert_eq!([put("a", 40_000).await, put("huge", 100_000).await], [201, 507]);
    assert_eq!(examine(), json!([]));
    assert_eq!([put("b", 1).await, put("c", 1).await, put("d", 1).await, put("e", 40_000).await], [201, 201, 201, 507]);
    let expected = [["now", "tenure ns set team --max-bytes 131072"], ["soon", "tenure ns set team --max-keys 10"]];
    assert_eq!(examine(), json!(expected));
    run_as_root(&node, "ns set team --max-keys none --max-bytes 1MiB", 0);
    assert_eq!(examine(), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_flags_a_secret_while_every_user_can_read_it() {
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    let file = dir.path().join("secret");
    std::fs::write(&file, "a secret that is long enough for a cluster").unwrap();
    let (node, _) = start_node(&["--cluster-secret-file", file.to_str().unwrap()]).await;
    for (folder_mode, file_mode, findings) in [(0o755, 0o644, 1), (0o700, 0o644, 0), (0o755, 0o640, 0)] {
        std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(folder_mode)).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(file_mode)).unwrap();
        let found = list_findings(&node, "secret-file");
        assert_eq!(found.len(), findings, "{folder_mode:o} {file_mode:o}");
        assert!(found.iter().all(|finding| finding["command"] == format!("chmod o-r {}", file.display())));
    }
}
