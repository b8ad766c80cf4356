//! Calls every REST operation and etcd method on a member whose state is not the cluster's, without credentials and as a
//! user without rights. The calls stay open while the member recovers, and none that `rights.txt` refuses may be served.

use super::matrix::{
    AUTH_ERRORS, GRPC_ONLY, Principal, find_expected_access, list_grpc_methods, probe_grpc_access, sample_etcd_request,
    sample_rest_request,
};
use super::{Credentials, MemberClient, TIMEOUT};
use crate::groups::RelayPair;
use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::run::run_tenure;
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

/// How long the calls wait before the member may recover.
const WAIT: Duration = Duration::from_secs(2);
/// What tells an operator why a member does not catch up.
const STATUS_OPERATIONS: &[&str] = &["statusGet", "Maintenance.Status"];

/// A call that was not refused.
#[derive(Debug)]
struct Served {
    operation: String,
    answer: String,
    at: Instant,
}

fn connect(cluster: &Cluster, member: usize) -> MemberClient {
    MemberClient::new(format!("http://{}", cluster.client_address(member)))
}

/// Turns authentication on. Returns root, and two callers without rights.
async fn lock_out(door: &MemberClient, user_kind: &'static str) -> (Credentials, [Principal; 2]) {
    // The sample requests name this lease.
    door.send_request(&Credentials::Anonymous, "POST", "/v1/leases?ttl=1h&id=77", "").await;
    assert_eq!(door.send_for_status(&Credentials::Anonymous, "PUT", "/v1/kv/m/leased?lease=77", "v").await, 201);
    let root = door.enable_auth().await;
    door.add_user(&root, "ann", "pw", None).await;
    let nobody = Principal { kind: "nobody", name: "anonymous", credentials: Credentials::Anonymous };
    (root, [nobody, Principal { kind: user_kind, name: "ann", credentials: door.log_in("ann", "pw").await }])
}

/// Returns the start of the answer, unless the call is refused or fails for want of a cluster.
async fn call(door: &MemberClient, caller: &Principal, addressee: &Principal, operation: &str) -> Option<String> {
    if GRPC_ONLY.contains(&operation) {
        return (probe_grpc_access(door, &caller.credentials, operation).await == "yes").then(String::new);
    }
    let (method, target, body) = match tenure_api::ROUTES.iter().find(|route| route.operation_id == operation) {
        Some(route) => {
            let (target, body) = sample_rest_request(operation);
            (route.method, format!("{target}{}timeout=20s", if target.contains('?') { '&' } else { '?' }), body.into())
        }
        None => {
            let (path, body) = sample_etcd_request(operation);
            ("POST", format!("/v3/{path}"), body.to_string())
        }
    };
    let url = format!("{}{}", door.url, addressee.address(operation, &target));
    let mut request = door.http.request(method.parse().unwrap(), url).body(body);
    if operation == "kvPatch" {
        request = request.header("content-type", "application/merge-patch+json");
    }
    // A removed member exits.
    let mut answer = caller.credentials.add_to_request(request).send().await.ok()?;
    let status = answer.status().as_u16();
    let text = String::from_utf8_lossy(&answer.chunk().await.ok()?.unwrap_or_default()).into_owned();
    let is_refused = matches!(status, 401 | 403 | 500..)
        || AUTH_ERRORS.iter().chain(&[r#""code":14"#]).any(|error| text.contains(error));
    (!is_refused).then(|| format!("{} gets {status} {text:.200}", caller.name))
}

/// Makes every call that the table refuses, and runs `recover` while they wait. The second caller chooses the namespace.
async fn call_everything(door: &MemberClient, callers: &[Principal; 2], recover: impl AsyncFnOnce()) -> Vec<Served> {
    let mut operations = list_grpc_methods();
    operations.extend(tenure_api::ROUTES.iter().map(|route| route.operation_id.to_owned()));
    let mut calls = Vec::new();
    for (caller, operation) in callers.iter().flat_map(|caller| operations.iter().map(move |name| (caller, name))) {
        if find_expected_access(operation, caller.kind) != "yes" {
            calls.push(async move {
                let answer = call(door, caller, &callers[1], operation).await?;
                Some(Served { operation: operation.clone(), answer, at: Instant::now() })
            });
        }
    }
    assert!(calls.len() > 250, "only {} calls", calls.len());
    let recovery = async {
        tokio::time::sleep(WAIT).await;
        recover().await;
    };
    tokio::join!(join_all(calls), recovery).0.into_iter().flatten().collect()
}

#[track_caller]
fn assert_serves_only(served: Vec<Served>, allowed: &[&str], state: &str) {
    let wrong = served.into_iter().filter(|served| !allowed.contains(&served.operation.as_str()));
    let wrong: Vec<_> = wrong.map(|served| format!("{}: {}", served.operation, served.answer)).collect();
    assert!(wrong.is_empty(), "a member that is {state} serves:\n{}", wrong.join("\n"));
}

async fn wait_until_listening(cluster: &Cluster, member: usize) {
    let is_listening = async || {
        cluster.client(member).try_request("GET", "/metrics", "").await.is_ok_and(|answer| answer.status() == 200)
    };
    eventually("the member serves its API", TIMEOUT, is_listening).await;
}

fn damage_log(cluster: &Cluster, member: usize, value: &str) {
    let path = cluster.data_dir(member).join("wal/0000000001.wal");
    let at = std::fs::read(&path).unwrap().windows(value.len()).position(|bytes| bytes == value.as_bytes()).unwrap();
    std::fs::File::options().write(true).open(path).unwrap().write_at(b"!", at as u64).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn starting_or_damaged_member_serves_nothing_that_needs_a_right() {
    let mut cluster = Cluster::start(3, &[]).await;
    let door = connect(&cluster, 0);
    cluster.client(0).put("early", "CANARY").await;
    let (root, callers) = lock_out(&door, "no-role").await;
    for state in ["starting", "damaged"] {
        (0..3).for_each(|member| cluster.kill(member));
        if state == "damaged" {
            damage_log(&cluster, 0, "CANARY");
        }
        cluster.launch(0);
        wait_until_listening(&cluster, 0).await;
        if state == "damaged" {
            assert_eq!(cluster.status(0).await["alarms"], json!(["log-damaged"]));
            let problem = cluster.client(0).expect_problem((503, "not-ready"), "GET /v1/config", "").await;
            assert!(problem["detail"].as_str().unwrap().contains("log-damaged"), "{problem}");
            assert_eq!(door.send_for_status(&Credentials::Anonymous, "GET", "/livez", "").await, 200);
            // etcd's client ends a watch only after this error.
            let watch = door.http.post(format!("{}/v3/watch", door.url)).header("grpc-metadata-hasleader", "true");
            let said = watch.body(sample_etcd_request("Watch.Watch").1.to_string()).send().await.unwrap().text().await;
            assert!(said.as_ref().unwrap().contains("etcdserver: no leader"), "{said:?}");
        }
        let served = call_everything(&door, &callers, async || (1..3).for_each(|member| cluster.launch(member))).await;
        assert_serves_only(served, STATUS_OPERATIONS, state);
        cluster.wait_until_ready(&[0, 1, 2]).await;
        assert_eq!(door.send_for_status(&root, "GET", "/v1/kv/early", "").await, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn joining_or_restoring_member_serves_nothing_that_needs_a_right() {
    let mut cluster = Cluster::start(1, &[]).await;
    let first = connect(&cluster, 0);
    let (root, callers) = lock_out(&first, "no-role").await;
    let new = cluster.allocate_member();
    let mut firewall = cluster.net().start_proxy(new, cluster.peer_url(new)["http://".len()..].parse().unwrap());
    block_in_place(|| firewall.close_port());
    let member = json!({"name": "n2", "peer_url": firewall.url}).to_string();
    let added: Value = first.send_request(&root, "POST", "/v1/cluster/members", &member).await.json().await.unwrap();
    let token = added["join"].as_str().unwrap().rsplit_once(" --join-token ").unwrap().1;
    let arguments = ["--join", &cluster.peer_url(0), "--join-token", token, "--advertise-peer", &firewall.url];
    cluster.set_member_arguments(new, &arguments.map(str::to_owned));
    cluster.launch(new);
    wait_until_listening(&cluster, new).await;
    let report = run_tenure(&cluster.client_address(new), &["doctor"]).assert_exit_code(10).stdout;
    assert!(report.contains("--advertise-peer") && !report.contains("recover"), "{report}");
    let door = connect(&cluster, new);
    assert_serves_only(
        call_everything(&door, &callers, async || firewall.open_port()).await,
        STATUS_OPERATIONS,
        "joining",
    );
    cluster.wait_until_ready(&[new]).await;

    // This member falls behind, and installs the restore while the calls wait.
    let backup = first.send_request(&root, "GET", "/v1/snapshot", "").await.bytes().await.unwrap();
    block_in_place(|| firewall.close_port());
    cluster.terminate(new).await;
    let restore =
        first.http.post(format!("{}/v1/restore?confirm=tenure&keep_leases&timeout=30s", first.url)).body(backup);
    assert_eq!(root.add_to_request(restore).send().await.unwrap().status(), 200);
    cluster.launch(new);
    wait_until_listening(&cluster, new).await;
    assert_serves_only(call_everything(&door, &callers, async || firewall.open_port()).await, &[], "restoring");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn cut_off_or_removed_member_serves_nothing_that_needs_a_right() {
    let cluster = Cluster::start_with_proxies(3, &[]).await;
    let leader = cluster.wait_for_leader().await;
    let away = (leader + 1) % 3;
    let (majority, door) = (connect(&cluster, leader), connect(&cluster, away));
    let cut_off = async || {
        cluster.net().isolate(away, 3);
        eventually("it has no leader", TIMEOUT, async || {
            door.send_for_status(&Credentials::Anonymous, "GET", "/readyz/leader", "").await != 200
        })
        .await;
    };

    // It misses that authentication is turned on. So it serves its old state, but nothing that has waited for a newer one.
    cluster.client(away).put("early", "v").await;
    cut_off().await;
    let (root, callers) = lock_out(&majority, "no-role").await;
    assert_eq!(door.send_for_status(&Credentials::Anonymous, "GET", "/v1/kv/early?consistency=stale", "").await, 200);
    let mut healed = None;
    let heal = async || {
        tokio::time::sleep(WAIT).await;
        healed = Some(Instant::now());
        cluster.net().heal();
    };
    let mut served = call_everything(&door, &callers, heal).await;
    served.retain(|served| Some(served.at) > healed);
    assert_serves_only(served, &[], "back from a partition");
    cluster.wait_until_ready(&[away]).await;

    cut_off().await;
    assert_serves_only(call_everything(&door, &callers, async || cluster.net().heal()).await, &[], "cut off");
    cluster.wait_until_ready(&[away]).await;

    cut_off().await;
    let target = format!("/v1/cluster/members/n{}?timeout=20s", away + 1);
    assert_eq!(majority.send_for_status(&root, "DELETE", &target, "").await, 200);
    assert_serves_only(call_everything(&door, &callers, async || cluster.net().heal()).await, &[], "removed");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn relaying_member_serves_nothing_that_needs_a_right() {
    let mut pair = RelayPair::start(&[], &[]).await;
    let [relay, _] = pair.client_urls().map(MemberClient::new);
    let (_, callers) = lock_out(&relay, "outsider").await;
    pair.cluster.kill(1);
    assert_serves_only(call_everything(&relay, &callers, async || pair.cluster.launch(1)).await, &[], "only relaying");
}

#[tokio::test(flavor = "multi_thread")]
async fn read_with_credentials_may_be_retried_if_authentication_is_turned_on_meanwhile() {
    let (_node, door) = super::start_node(&[]).await;
    let root = Credentials::Basic("root", "rootpw");
    let read = |who| door.send_for_status(who, "GET", "/v1/top?for=20s", "");
    let enable = async {
        tokio::time::sleep(WAIT).await;
        door.enable_auth().await
    };
    let browser = door.http.get(format!("{}/v1/top?for=20s", door.url)).header("cookie", "tenure_session=any").send();
    let (with_password, with_cookie, anonymous, _) =
        tokio::join!(read(&root), browser, read(&Credentials::Anonymous), enable);
    assert_eq!((with_password, with_cookie.unwrap().status().as_u16(), anonymous), (503, 503, 401));
}
