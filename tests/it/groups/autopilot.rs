//! Autopilot on real processes: growing, losing a disk, dying, draining, and what people see of it.

use super::{create_namespace, get_with_retries, send_with_retries};
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT};
use crate::support::run::{CommandOutput, run_tenure};
use crate::support::{Node, TempDataDir, eventually};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tempfile::NamedTempFile;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const PATIENCE: Duration = Duration::from_secs(180);

struct Pilot {
    cluster: Cluster,
    /// A client of `n1`.
    api: Api,
    secret: NamedTempFile,
}

impl Pilot {
    /// Starts members that have a secret. With `--autopilot`, the cluster starts with 6 groups.
    async fn start(members: usize, arguments: &[&str], settings: Value) -> Self {
        let secret = NamedTempFile::new().unwrap();
        std::fs::write(&secret, "0123456789abcdef").unwrap();
        let flag = format!("--cluster-secret-file={}", secret.path().display());
        // A busy machine must not cause elections.
        let cluster = Cluster::start(members, &[&[&*flag, "--election-timeout=1s..2s"], arguments].concat()).await;
        let pilot = Self { api: Api::new(&cluster.client_address(0)), cluster, secret };
        let is_due = async || pilot.api.get("/v1/status").await["feature_level"].as_u64() >= Some(5);
        eventually("the feature level allows autopilot", TIMEOUT, is_due).await;
        pilot.configure(settings).await;
        pilot.wait_until_settled(members).await;
        pilot
    }

    async fn configure(&self, settings: Value) {
        let (status, answer) = send_with_retries(&self.api, "PATCH /v1/autopilot", &settings.to_string()).await;
        assert_eq!(status, 200, "{answer}");
    }

    async fn wait_until(&self, what: &str, is_met: impl Fn(&Value) -> bool) -> Value {
        let (mut status, mut printed) = (Value::Null, String::new());
        eventually(what, PATIENCE, async || {
            tokio::time::sleep(Duration::from_millis(200)).await;
            status = get_with_retries(&self.api, "/v1/autopilot").await;
            let plan = format!("{} {}", status["next"], status["waiting"]);
            if std::mem::replace(&mut printed, plan) != printed {
                println!("{printed}");
            }
            is_met(&status)
        })
        .await;
        status
    }

    async fn wait_until_settled(&self, members: usize) -> Value {
        let is_settled = |status: &Value| {
            status["state"] == "on"
                && status["next"].is_null()
                && status["waiting"] == json!([])
                && list_members(status).len() == members
        };
        self.wait_until("autopilot has nothing to do", is_settled).await
    }

    async fn run(&self, arguments: &str) -> CommandOutput {
        let (address, arguments) = (self.cluster.client_address(0), arguments.to_owned());
        let run = move || run_tenure(&address, &arguments.split(' ').collect::<Vec<_>>());
        tokio::task::spawn_blocking(run).await.unwrap()
    }
}

fn list_members(status: &Value) -> &Vec<Value> {
    status["members"].as_array().unwrap()
}

fn find_member<'a>(status: &'a Value, name: &str) -> &'a Value {
    list_members(status).iter().find(|member| member["name"] == name).unwrap_or(&Value::Null)
}

fn list_shares(status: &Value) -> Vec<usize> {
    list_members(status).iter().map(|member| member["groups"].as_array().unwrap().len()).collect()
}

fn count_steps(status: &Value, action: &str) -> usize {
    status["steps"].as_array().unwrap().iter().filter(|step| step["action"] == action).count()
}

/// Increments a counter with idempotency keys until stopped. Each request must succeed, and count exactly once.
fn start_counter(api: &Api, namespace: String, stop: CancellationToken) -> JoinHandle<u64> {
    let api = api.clone();
    tokio::spawn(async move {
        let mut count = 0;
        while !stop.is_cancelled() {
            count += 1;
            let api = api.with_header("idempotency-key", &format!("{namespace}-{count}"));
            let request = format!("POST /v1/counters/n?ns={namespace}&timeout=30s");
            let (status, answer) = api.send(&request, "").await;
            assert_eq!((status, &answer["value"]), (200, &json!(count)), "{answer}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        count
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn three_members_become_six_by_starting_three() {
    let mut pilot = Pilot::start(3, &["--autopilot=true", "--audit-log=stderr"], json!({"stable_after": "5s"})).await;
    let (stop, mut groups) = (CancellationToken::new(), BTreeSet::new());
    let mut counters = Vec::new();
    for name in ["a", "b", "c", "d"] {
        groups.insert(create_namespace(&pilot.api, name, None).await["group"].as_u64());
        counters.push(start_counter(&pilot.api, name.to_owned(), stop.clone()));
    }
    assert!(groups.len() > 1 && !groups.contains(&Some(0)), "{groups:?}");

    let join = format!("--join={}", pilot.cluster.peer_url(0));
    (0..3).for_each(|_| _ = pilot.cluster.launch_new_member(&[&join]));
    // Autopilot does not wait for a member that has joined but does not respond yet.
    let count_stable =
        |status: &Value| list_members(status).iter().filter(|member| member["health"] == "stable").count();
    pilot.wait_until("all members are stable", |status| count_stable(status) == 6).await;
    let status = pilot.wait_until_settled(6).await;
    stop.cancel();
    for counter in counters {
        assert!(counter.await.unwrap() > 10);
    }
    assert_eq!(list_shares(&status), [3; 6]);
    assert!((9..=10).contains(&count_steps(&status, "place-group")), "9 replicas have to move: {status}");
    assert_eq!(list_members(&status).iter().filter(|member| member["role"] == "voter").count(), 5);
    assert!(list_members(&status).iter().all(|member| member["leads"].as_array().unwrap().len() <= 3), "{status}");
    let logs = (0..6).map(|member| pilot.cluster.log(member)).collect::<Vec<_>>().concat();
    assert!(logs.contains("autopilot: move group") && logs.contains(r#""operation":"autopilot_step""#));
}

/// Returns autopilot's status once a member with `--autopilot` has nothing left to do about that flag.
async fn restart_with_flag(data: &TempDataDir) -> Value {
    let node = Node::start_with(data, &["--autopilot=true"]).await;
    eventually("the mark is removed", TIMEOUT, async || !data.path().join("AUTOPILOT").exists()).await;
    Api::new(node.address()).get("/v1/autopilot").await
}

#[tokio::test(flavor = "multi_thread")]
async fn flag_survives_a_crash_right_after_the_first_start() {
    let data = TempDataDir::new();
    Node::start_with(&data, &["--autopilot=true"]).await.kill();
    assert_eq!(restart_with_flag(&data).await["state"], "on");
}

#[tokio::test(flavor = "multi_thread")]
async fn flag_applies_only_to_a_new_cluster_whose_operator_has_not_chosen_a_state() {
    for (is_new, patch, expected) in [
        (true, r#"{"groups":0}"#, "on"),
        (true, r#"{"groups":0,"state":"off"}"#, "off"),
        (false, r#"{"groups":0}"#, "off"),
    ] {
        let data = TempDataDir::new();
        let node = Node::start_with(&data, &[]).await;
        Api::new(node.address()).expect_status(200, "PATCH /v1/autopilot", patch).await;
        drop(node);
        if is_new {
            // This is what a founder leaves if it is killed before it has turned autopilot on.
            std::fs::write(data.path().join("AUTOPILOT"), "").unwrap();
        }
        let status = restart_with_flag(&data).await;
        assert_eq!((&status["state"], &status["groups"]), (&json!(expected), &json!(0)), "{is_new} {patch}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_with_an_empty_disk_takes_its_old_place_under_a_new_id() {
    let mut pilot = Pilot::start(3, &[], json!({"state": "on", "groups": 2, "stable_after": "1s"})).await;
    create_namespace(&pilot.api, "team", None).await;
    assert_eq!(send_with_retries(&pilot.api, "PUT /v1/kv/k?ns=team", "v").await.0 / 100, 2);
    let before = pilot.wait_until_settled(3).await;
    pilot.run("autopilot pause").await.assert_exit_code(0);
    pilot.cluster.kill(2);
    pilot.cluster.delete_data_dir(2);

    let secret = format!("--cluster-secret-file={}", pilot.secret.path().display());
    pilot.cluster.set_common_arguments(&[]);
    pilot.cluster.launch(2);
    let is_refused = async || pilot.cluster.log(2).contains("accepts only members that have the same");
    eventually("it is refused without the secret", TIMEOUT, is_refused).await;
    pilot.cluster.kill(2);
    pilot.cluster.set_common_arguments(&[&secret, "--election-timeout=1s..2s"]);
    pilot.cluster.launch(2);
    eventually("it waits during the pause", TIMEOUT, async || pilot.cluster.log(2).contains("autopilot is paused"))
        .await;

    assert!(pilot.run("autopilot on --dead-after 1h").await.stdout.contains("paused"));
    pilot.run("autopilot resume").await.assert_exit_code(0);
    pilot.wait_until("the old member is removed", |status| count_steps(status, "remove-member") == 1).await;
    let after = pilot.wait_until_settled(3).await;
    let [old, new] = [&before, &after].map(|status| find_member(status, "n3"));
    assert!(old["id"] != new["id"] && new["role"] == "voter" && new["groups"] == old["groups"], "{after}");
    let own = Api::new(&pilot.cluster.client_address(2));
    assert_eq!(get_with_retries(&own, "/v1/kv/k?ns=team").await, "v");

    pilot.cluster.kill(2);
    pilot.cluster.delete_data_dir(2);
    let (join, other) = (format!("--join={}", pilot.cluster.peer_url(0)), pilot.cluster.allocate_member());
    pilot.cluster.launch_in_shell(other, &format!("tenure serve --name n3 {join} {secret}"), "");
    let is_waiting = async || pilot.cluster.log(other).contains("considered dead yet");
    eventually("a namesake at another address waits", TIMEOUT, is_waiting).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn dead_member_is_replaced_once_there_is_another_and_a_drained_one_can_come_back() {
    let settings = json!({"state": "on", "groups": 2, "stable_after": "1s", "dead_after": "3s"});
    let mut pilot = Pilot::start(3, &[], settings).await;
    create_namespace(&pilot.api, "team", Some(0)).await;
    assert!(pilot.run("ns spread").await.assert_exit_code(0).stdout.contains("moved namespace team to group"));
    pilot.api.expect_problem((409, "cannot-drain"), "POST /v1/cluster/members/n3/drain", "").await;

    pilot.cluster.kill(2);
    pilot.wait_until("it needs an operator", |status| status["waiting"][0]["needs_operator"] == true).await;
    let is_reported = async || pilot.run("doctor -o json").await.stdout.contains("autopilot-blocked");
    eventually("the doctor reports that", TIMEOUT, is_reported).await;
    let fourth = pilot.cluster.join_new_member().await;
    let status = pilot.wait_until_settled(4).await;
    assert_eq!((list_shares(&status), &find_member(&status, "n3")["role"]), (vec![2, 2, 0, 2], &json!("learner")));

    pilot.configure(json!({"dead_after": "10m"})).await;
    pilot.cluster.restart(2).await;
    pilot.run("member drain n4 n9 --remove --ignore-missing").await.assert_exit_code(0);
    pilot.cluster.terminate(fourth).await;
    assert_eq!(list_shares(&pilot.wait_until_settled(3).await), [2, 2, 2]);
    pilot.cluster.launch(fourth);
    assert!(pilot.cluster.wait_for_exit_and_read_log(fourth).await.contains("was removed"));
    pilot.cluster.restart(fourth).await;
    assert_ne!(find_member(&pilot.wait_until_settled(4).await, "n4")["id"], find_member(&status, "n4")["id"]);
}

/// A namespace that has moved is not in its group's log: an entry only names its file.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn drain_ends_only_once_the_new_replica_has_a_moved_namespace() {
    let settings = json!({"state": "on", "groups": 1, "stable_after": "1s", "bandwidth": 1 << 20});
    let mut pilot = Pilot::start(1, &[], settings).await;
    create_namespace(&pilot.api, "big", Some(0)).await;
    for key in 0..6 {
        let value: String =
            (0..60_000_u64).map(|at| format!("{:016x}", (at + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15 + key))).collect();
        pilot.api.expect_status(201, &format!("PUT /v1/kv/{key}?ns=big"), &value).await;
    }
    pilot.run("ns spread").await.assert_exit_code(0);
    let second = pilot.cluster.join_new_member().await;
    pilot.run("member drain n1 --force").await.assert_exit_code(0);
    let find_time = |member, text: &str| {
        let log = pilot.cluster.log(member);
        let line: Value = serde_json::from_str(log.lines().find(|line| line.contains(text))?).unwrap();
        line["timestamp"].as_str().map(str::to_owned)
    };
    // n1 does not log the promotion if autopilot takes its leadership before it has the result.
    let voted = find_time(0, "promote replica").or_else(|| find_time(second, "the leader of group 1")).unwrap();
    assert!(find_time(second, "received a namespace").unwrap() < voted, "it voted without the data");
    pilot.cluster.kill(0);
    let survivor = Api::new(&pilot.cluster.client_address(second));
    assert_eq!(get_with_retries(&survivor, "/v1/kv/5?ns=big").await.as_str().map(str::len), Some(960_000));
}
