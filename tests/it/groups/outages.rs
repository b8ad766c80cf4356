//! What is kept and what is refused while a group's replica, or group 0, is gone.

use super::{HOLDER, RELAY, RelayPair, add_group, create_namespace, get_with_retries, send_with_retries};
use crate::support::grpc::{EtcdClient, error_code_and_message, etcd};
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::{Node, TempDataDir, binary_path, eventually};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use tenure_test_support::ports::free_port;
use tenure_test_support::skip::{find_faketime, report_skipped};
use tokio::io::{AsyncBufReadExt, BufReader};

const ROOT_USER: &str = r#"{"name":"root","password":"rootpw","roles":["root"]}"#;

async fn wait_for_group_state(pair: &RelayPair, state: &str) {
    eventually(state, TIMEOUT, async || get_with_retries(&pair.relay, "/v1/groups/1").await["state"] == state).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn only_replica_is_set_aside_and_serves_again_when_it_is_put_back() {
    let mut pair = RelayPair::start(&[], &[]).await;
    pair.relay.expect_status(201, "PUT /v1/kv/k?ns=team", "kept").await;
    pair.cluster.kill(HOLDER);
    let data_dir = pair.cluster.data_dir(HOLDER);
    let directory = data_dir.join("group/1");
    let identity = fs::read(directory.join("IDENTITY")).unwrap();
    fs::write(directory.join("IDENTITY"), "damaged").unwrap();
    fs::remove_file(directory.join("IDENTITY.crc")).unwrap();
    fs::set_permissions(&data_dir, fs::Permissions::from_mode(0o755)).unwrap();
    pair.cluster.restart(HOLDER).await;
    assert_eq!(fs::metadata(&data_dir).unwrap().permissions().mode() & 0o077, 0, "`group` counts as the member's own");
    wait_for_group_state(&pair, "lost").await;
    // The blank replica must not found the group again, which would serve an empty namespace.
    assert_eq!(pair.holder.send("GET /v1/kv/k?ns=team&timeout=500ms", "").await.0, 503);
    assert_eq!(create_namespace(&pair.relay, "next", None).await["group"], 0);

    pair.cluster.kill(HOLDER);
    let paths = fs::read_dir(data_dir.join("group")).unwrap().map(|entry| entry.unwrap().path());
    let set_aside = paths.into_iter().find(|path| path.to_string_lossy().contains("1.lost.")).unwrap();
    fs::write(set_aside.join("IDENTITY"), identity).unwrap();
    fs::remove_dir_all(&directory).ok();
    fs::rename(set_aside, &directory).unwrap();
    pair.cluster.restart(HOLDER).await;
    wait_for_group_state(&pair, "ready").await;
    assert_eq!(get_with_retries(&pair.relay, "/v1/kv/k?ns=team").await, "kept");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn deletion_that_the_group_has_not_applied_holds_up_its_name_and_changes_of_root() {
    let mut pair = RelayPair::start(&[], &[]).await;
    pair.relay.expect_status(201, "PUT /v1/kv/k?ns=team", "old").await;
    pair.cluster.kill(HOLDER);
    let (api, unknown) = (&pair.relay, (504, "outcome-unknown"));
    api.expect_problem(unknown, "DELETE /v1/namespaces/team?confirm=team&timeout=2s", "").await;
    api.wait_until_missing("/v1/namespaces/team").await;
    api.expect_problem((400, "invalid-parameter"), "POST /v1/namespaces", r#"{"name":"team","group":0}"#).await;
    api.expect_problem(unknown, "POST /v1/users?timeout=2s", ROOT_USER).await;

    pair.cluster.restart(HOLDER).await;
    // The repetition is answered only once the group has applied the first attempt, and the deletion before it.
    assert_eq!(send_with_retries(&pair.relay, "POST /v1/users", ROOT_USER).await.1["code"], "user-exists");
    create_namespace(&pair.relay, "team", Some(1)).await;
    pair.relay.expect_status(404, "GET /v1/kv/k?ns=team", "").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn login_of_a_cluster_user_expires_while_group_0_is_down() {
    let mut pair = RelayPair::start(&[], &[]).await;
    pair.relay.expect_status(201, "POST /v1/users?timeout=30s", ROOT_USER).await;
    pair.relay.expect_status(200, "PUT /v1/auth?timeout=30s", r#"{"enabled":true}"#).await;
    let credentials = r#"{"user":"root","password":"rootpw","ttl":"8s"}"#;
    let login = pair.relay.expect_status(200, "POST /v1/auth/login", credentials).await;
    let root = pair.holder.with_header("authorization", &format!("Bearer {}", login["token"].as_str().unwrap()));
    root.expect_status(201, "PUT /v1/kv/k?ns=team", "v").await;
    pair.cluster.kill(RELAY);
    eventually("the token is no longer accepted", 2 * TIMEOUT, async || {
        matches!(root.send("GET /v1/kv/k?ns=team", "").await.0, 503 | 504)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn replacing_a_learner_of_group_0_rebuilds_its_replica() {
    let mut cluster = Cluster::start(1, &[]).await;
    for _ in 0..2 {
        cluster.join_new_member().await;
    }
    let (address, lost) = (cluster.client_address(0), 2);
    let api = Api::new(&address);
    let group = add_group(&api, &["n1", "n2", "n3"]).await;
    create_namespace(&api, "team", Some(group)).await;
    assert!(send_with_retries(&api, "PUT /v1/kv/k?ns=team", "v").await.0 < 300);
    cluster.kill(lost);
    cluster.delete_data_dir(lost);

    let mut command = tokio::process::Command::new(binary_path());
    command.args(["--endpoints", &address, "member", "replace", "n3"]);
    let mut replacing = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(replacing.stdout.take().unwrap()).lines();
    lines.next_line().await.unwrap();
    cluster.launch_in_shell(lost, &lines.next_line().await.unwrap().unwrap(), "");
    assert!(tokio::time::timeout(2 * TIMEOUT, replacing.wait()).await.unwrap().unwrap().success());
    assert_eq!(lines.next_line().await.unwrap().unwrap(), "replaced member n3; the new member is a learner");
    assert_eq!(api.get(&format!("/v1/groups/{group}")).await["state"], "ready");
    assert_eq!(api.get("/v1/cluster").await["members"].as_array().unwrap().len(), 3);
    cluster.kill(1);
    assert_eq!(send_with_retries(&api, "PUT /v1/kv/k?ns=team", "w").await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn relay_says_no_leader_only_to_a_watch_that_asked_for_one() {
    let mut pair = RelayPair::start(&[], &[]).await;
    pair.cluster.kill(HOLDER);
    eventually("the relay has noticed", TIMEOUT, async || pair.relay.send("PUT /v1/kv/k?ns=team", "").await.0 == 503)
        .await;
    let mut client =
        etcd::watch_client::WatchClient::new(EtcdClient::connect(&pair.cluster.client_address(RELAY)).await.0);
    for (needs_leader, message) in [("true", "etcdserver: no leader"), ("false", "etcdserver: request timed out")] {
        let mut request = tonic::Request::new(futures_util::stream::pending());
        request.metadata_mut().insert("tenure-namespace", "team".parse().unwrap());
        request.metadata_mut().insert("hasleader", needs_leader.parse().unwrap());
        assert_eq!(error_code_and_message(client.watch(request).await), (tonic::Code::Unavailable, message.to_owned()));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn group_forms_although_its_founder_loses_its_files() {
    let mut pair = RelayPair::start(&[], &[]).await;
    let late = [pair.cluster.join_new_member().await, pair.cluster.join_new_member().await];
    late.iter().for_each(|member| pair.cluster.kill(*member));
    pair.relay.send("POST /v1/groups", r#"{"members":["n2","n3","n4"],"wait":"1s"}"#).await;
    let read_group = async || pair.relay.get("/v1/groups/2").await;
    eventually("n2 has founded it", TIMEOUT, async || read_group().await["replicas"][0]["role"] == "voter").await;
    pair.cluster.kill(HOLDER);
    fs::remove_dir_all(pair.cluster.data_dir(HOLDER).join("group/2")).unwrap();
    for member in late.into_iter().chain([HOLDER]) {
        pair.cluster.restart(member).await;
    }
    eventually("it is ready", 2 * TIMEOUT, async || read_group().await["state"] == "ready").await;
    create_namespace(&pair.relay, "next", Some(2)).await;
    assert!(send_with_retries(&pair.relay, "PUT /v1/kv/k?ns=next", "v").await.0 < 300);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn later_member_restarts_with_the_founders_settings_and_relays_probes_without_group_0() {
    let mut pair = RelayPair::start(&[], &[]).await;
    let later = pair.cluster.join_new_member().await;
    pair.cluster.terminate(later).await;
    let (founder, address) = (pair.cluster.peer_url(RELAY), format!("127.0.0.1:{}", free_port()));
    let settings = format!("initial-cluster = 'n1={founder}'\nlisten-metrics = '{address}'");
    pair.cluster.launch_in_shell(later, "tenure serve", &settings);
    pair.cluster.wait_until_ready(&[later]).await;

    pair.cluster.kill(RELAY);
    let metrics_port = Api::new(&address);
    metrics_port.expect_status(503, "GET /readyz", "").await;
    assert_eq!(get_with_retries(&metrics_port, "/health?ns=team").await["health"], "true");
    eventually("doctor says what works", TIMEOUT, async || {
        let mut doctor = tokio::process::Command::new(binary_path());
        doctor.args(["--endpoints", &pair.cluster.client_address(later), "-o", "json", "doctor"]);
        String::from_utf8_lossy(&doctor.output().await.unwrap().stdout).contains("in group 1 are still available")
    })
    .await;
    pair.cluster.kill(HOLDER);
    assert!(metrics_port.send("GET /health?ns=team", "").await.0 >= 500);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn founder_gets_back_the_logs_of_all_its_groups_under_the_same_ids() {
    let mut cluster = Cluster::start(3, &[]).await;
    let [founder, other] = [super::erasure::connect(&cluster, 0).await, super::erasure::connect(&cluster, 1).await];
    create_namespace(&founder, "team", Some(add_group(&founder, &["n1", "n2", "n3"]).await)).await;
    let paths = ["/v1/kv/k?ns=default", "/v1/kv/k?ns=team"];
    for path in paths {
        send_with_retries(&founder, &format!("PUT {path}"), "kept").await;
    }
    let read_replica_id = async || get_with_retries(&other, "/v1/groups/1").await["replicas"][0]["id"].clone();
    let replica = read_replica_id().await;

    cluster.kill(0);
    for file in ["wal/0000000001.wal", "group/1/wal/0000000001.wal", "IDENTITY", "group/1/IDENTITY", "peer.key"] {
        fs::remove_file(cluster.data_dir(0).join(file)).unwrap();
    }
    cluster.restart(0).await;
    eventually("both logs are back", TIMEOUT, async || cluster.log(0).matches("got back the log").count() == 2).await;
    assert_eq!(read_replica_id().await, replica);

    // From here on, each majority needs the founder.
    cluster.kill(2);
    for path in paths {
        assert_eq!(get_with_retries(&founder, path).await, "kept");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_group_ignores_its_founders_wrong_clock() {
    let Some(library) = find_faketime() else { return report_skipped("a wrong clock", "libfaketime is not installed") };
    let cluster = Cluster::start(1, &[]).await;
    let setup = format!(
        "export TENURE_NAME=early TENURE_JOIN={}; exec env LD_PRELOAD={} FAKETIME=+40d FAKETIME_DONT_FAKE_MONOTONIC=1",
        cluster.peer_url(0),
        library.display()
    );
    let _early = Node::start_in_shell(&TempDataDir::new(), &setup).await;
    let api = cluster.client(0);
    create_namespace(&api, "team", Some(add_group(&api, &["early"]).await)).await;
    assert!(send_with_retries(&api, "PUT /v1/kv/k?ns=team", "v").await.0 < 300);
    let written = get_with_retries(&api, "/v1/history/k?ns=team").await["items"][0]["at"].take();
    assert!(written.is_string());
    // The times sort as text, and the groups' log times may differ a little.
    eventually(&format!("group 0 reaches {written}"), TIMEOUT, async || {
        Some(api.mark_log_time().await.as_str()) > written.as_str()
    })
    .await;
}
