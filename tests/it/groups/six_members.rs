//! Two groups of three on six members: placement, leaders, failures, and changes of members. A busy machine can cause
//! an election at any time, so the requests here are retried.

use super::{LineStream, add_group, create_namespace, get_with_retries, read_header, send_with_retries};
use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, Outcome, TIMEOUT, pick};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The members that the groups start on. The namespace `one` is in group 1, and `two` is in group 2.
const GROUP_1: [&str; 3] = ["n1", "n2", "n3"];
const GROUP_2: [&str; 3] = ["n4", "n5", "n6"];

fn position_of(member: &str) -> usize {
    member.strip_prefix('n').unwrap().parse::<usize>().unwrap() - 1
}

/// Returns one text field of each object in an array.
fn collect_field<'a>(objects: &'a Value, field: &str) -> BTreeSet<&'a str> {
    objects.as_array().unwrap().iter().map(|object| object[field].as_str().unwrap()).collect()
}

/// Puts new keys into a namespace, one after the other.
struct Writer {
    log: Arc<Mutex<WriteLog>>,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct WriteLog {
    acknowledged: Vec<String>,
    failures: Vec<Outcome>,
}

impl Writer {
    fn start(client: Api, namespace: &'static str) -> Self {
        let (log, stop) = (Arc::new(Mutex::new(WriteLog::default())), CancellationToken::new());
        let (task_log, task_stop) = (Arc::clone(&log), stop.clone());
        let task = tokio::spawn(async move {
            for number in (0_u32..).take_while(|_| !task_stop.is_cancelled()) {
                let key = format!("written/{number:06}");
                match client.put(&format!("{key}?ns={namespace}&timeout=30s"), "v").await {
                    Outcome::Done => task_log.lock().acknowledged.push(key),
                    failure => task_log.lock().failures.push(failure),
                }
            }
        });
        Self { log, stop, task }
    }

    async fn wait_for_progress(&self) {
        let count = || self.log.lock().acknowledged.len();
        let before = count();
        eventually("writes are acknowledged", 2 * TIMEOUT, async || count() > before + 10).await;
    }

    async fn finish(self) -> WriteLog {
        self.stop.cancel();
        self.task.await.unwrap();
        std::mem::take(&mut self.log.lock())
    }
}

struct SixMembers {
    cluster: Cluster,
    apis: Vec<Api>,
}

impl SixMembers {
    async fn start() -> Self {
        let cluster = Cluster::start(6, &[]).await;
        let apis: Vec<Api> = (0..6).map(|member| Api::new(&cluster.client_address(member))).collect();
        for (id, members, namespace) in [(1, GROUP_1, "one"), (2, GROUP_2, "two")] {
            assert_eq!(add_group(&apis[0], &members).await, id);
            create_namespace(&apis[0], namespace, Some(id)).await;
        }
        Self { cluster, apis }
    }

    fn api(&self, member: &str) -> &Api {
        &self.apis[position_of(member)]
    }

    /// Waits until `member` reports a group that fulfils the condition, and returns the group.
    async fn wait_for_group(&self, member: &str, id: u64, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let mut group = Value::Null;
        eventually(what, 2 * TIMEOUT, async || {
            group = get_with_retries(self.api(member), &format!("/v1/groups/{id}")).await;
            condition(&group)
        })
        .await;
        group
    }

    /// Waits until a linearizable read through `member` succeeds, and returns one of its headers.
    async fn read_namespace_header(&self, member: &str, namespace: &str, name: &str) -> String {
        let mut header = String::new();
        eventually(&format!("{member} reads {namespace}"), 2 * TIMEOUT, async || {
            let response = self.api(member).open(&format!("GET /v1/kv?ns={namespace}&count_only"), "").await;
            header = read_header(&response, name).to_owned();
            response.status() == 200
        })
        .await;
        header
    }

    async fn wait_until_served_locally(&self, member: &str, namespace: &str) {
        eventually(&format!("{member} serves {namespace}"), 2 * TIMEOUT, async || {
            self.read_namespace_header(member, namespace, "tenure-served-by").await == member
        })
        .await;
    }

    async fn list_keys(&self, member: &str, namespace: &str) -> Value {
        let mut page = get_with_retries(self.api(member), &format!("/v1/kv?ns={namespace}&limit=10000")).await;
        assert_ne!(page["more"], true);
        page["items"].take()
    }

    async fn wait_until_writable(&self, member: &str, namespace: &str, key: &str) {
        let (client, target) = (self.cluster.client(position_of(member)), format!("{key}?ns={namespace}"));
        let what = format!("{member} writes to {namespace}");
        eventually(&what, 2 * TIMEOUT, async || client.put(&target, "v").await == Outcome::Done).await;
    }

    async fn check_placement(&self) {
        let mut used = BTreeSet::new();
        for number in 0..40 {
            let name = format!("placed-{number}");
            let group = create_namespace(&self.apis[number % 6], &name, None).await["group"].as_u64().unwrap();
            used.insert(group);
            if used.len() > 1 {
                break;
            }
        }
        assert_eq!(used, BTreeSet::from([1, 2]));
        for (namespace, holders) in [("one", GROUP_1), ("two", GROUP_2)] {
            for through in ["n1", "n6"] {
                let found = get_with_retries(self.api(through), &format!("/v1/namespaces/{namespace}")).await;
                assert_eq!(collect_field(&found["members"], "name"), holders.into(), "{found}");
                for member in found["members"].as_array().unwrap() {
                    let address = self.cluster.client_address(position_of(member["name"].as_str().unwrap()));
                    assert_eq!(member["client_url"], format!("http://{address}"));
                }
            }
        }
    }

    async fn check_leader_move_through_non_holder(&self) {
        let leader = self.read_namespace_header("n1", "two", "tenure-leader").await;
        let target = GROUP_2.into_iter().find(|member| *member != leader).unwrap();
        // An election may undo the move before it is seen.
        eventually("the leader has moved", 2 * TIMEOUT, async || {
            let answer = send_with_retries(self.api("n1"), &format!("POST /v1/groups/2/leader?to={target}"), "").await;
            assert_eq!(answer, (200, json!({"leader": target})));
            self.read_namespace_header(target, "two", "tenure-leader").await == target
        })
        .await;
        let (status, problem) = send_with_retries(self.api("n1"), "POST /v1/groups/2/leader?to=n2", "").await;
        assert_eq!((status, &problem["code"]), (409, &json!("not-a-voter")), "{problem}");
    }

    /// Kills the leader of group 1, and returns its name.
    async fn check_killed_leader_affects_only_its_group(&mut self) -> &'static str {
        let leader = self.read_namespace_header("n4", "one", "tenure-leader").await;
        let victim = GROUP_1.into_iter().find(|member| *member == leader).unwrap();
        let survivor = GROUP_1.into_iter().find(|member| *member != leader).unwrap();
        // Both namespaces are used through relays. The survivor relays for `two` while its own group elects a leader.
        let two = self.api(survivor).with_header("tenure-namespace", "two");
        let (status, leased) = send_with_retries(&two, "PUT /v1/kv/leased?ttl=10m", "v").await;
        assert!(status < 300, "{leased}");
        let watch = format!("GET /v1/watch?timeout=30s&after={}", leased["revision"]);
        let mut watch = LineStream::open(&two, &watch, "").await;
        let term = self.read_namespace_header("n4", "two", "tenure-term").await;
        let writers = [("n4", "one"), (survivor, "two")];
        let writers = writers.map(|(member, ns)| Writer::start(self.cluster.client(position_of(member)), ns));
        for writer in &writers {
            writer.wait_for_progress().await;
        }
        self.cluster.kill(position_of(victim));
        for writer in &writers {
            writer.wait_for_progress().await;
        }
        let [affected, other] = writers;
        let (affected, other) = tokio::join!(affected.finish(), other.finish());

        for (namespace, log) in [("one", &affected), ("two", &other)] {
            let items = self.list_keys(survivor, namespace).await;
            let stored = collect_field(&items, "key");
            let lost: Vec<_> = log.acknowledged.iter().filter(|key| !stored.contains(key.as_str())).collect();
            assert!(lost.is_empty(), "VIOLATION: {namespace} lost acknowledged writes: {lost:?}");
        }
        let had_election = self.read_namespace_header("n4", "two", "tenure-term").await != term;
        assert!(had_election || other.failures.is_empty(), "group 2 failed writes: {:?}", other.failures);
        let mut revision = leased["revision"].as_u64().unwrap();
        loop {
            let event = watch.next_event().await;
            revision += 1;
            assert_eq!(pick(&event, &["type", "revision"]), json!(["put", revision]), "{event}");
            if event["key"] == *other.acknowledged.last().unwrap() {
                break;
            }
        }
        let renewal = format!("POST /v1/leases/{}/keepalive", leased["lease"].as_str().unwrap());
        assert_eq!(send_with_retries(&two, &renewal, "").await.0, 200);
        victim
    }

    async fn check_lost_replica_returns_under_new_id(&mut self, stopped: &str) {
        let find_replica = |group: &Value| {
            group["replicas"].as_array().unwrap().iter().find(|replica| replica["member"] == stopped).cloned()
        };
        let before = self.wait_for_group("n4", 1, "the replica is listed", |group| find_replica(group).is_some()).await;
        let old_id = find_replica(&before).unwrap()["id"].take();
        std::fs::remove_dir_all(self.cluster.data_dir(position_of(stopped)).join("group/1")).unwrap();
        self.cluster.restart(position_of(stopped)).await;
        self.wait_for_group("n4", 1, "a new replica has replaced the lost one", |group| {
            let is_new_voter = |replica: Value| replica["id"] != old_id && replica["role"] == "voter";
            let has_three_replicas = group["replicas"].as_array().unwrap().len() == 3;
            group["state"] == "ready" && has_three_replicas && find_replica(group).is_some_and(is_new_voter)
        })
        .await;
        self.wait_until_served_locally(stopped, "one").await;
        let other = GROUP_1.into_iter().find(|member| *member != stopped).unwrap();
        assert_eq!(self.list_keys(stopped, "one").await, self.list_keys(other, "one").await);
    }

    /// Moves group 1 from `n1` to `n4`.
    async fn check_group_moves_to_another_member(&self) {
        let keys = self.list_keys("n1", "one").await;
        let directory = self.cluster.data_dir(position_of("n1")).join("group/1");
        assert!(directory.exists());
        let members = ["n2", "n3", "n4"];
        let body = json!({"members": members}).to_string();
        let (status, group) = send_with_retries(self.api("n6"), "PATCH /v1/groups/1", &body).await;
        assert_eq!(status, 200, "{group}");
        self.wait_for_group("n6", 1, "the group has moved", |group| {
            group["state"] == "ready" && collect_field(&group["replicas"], "member") == members.into()
        })
        .await;
        eventually("the old replica's directory is deleted", TIMEOUT, async || !directory.exists()).await;
        self.wait_until_served_locally("n4", "one").await;
        for member in ["n4", "n1"] {
            assert_eq!(self.list_keys(member, "one").await, keys, "through {member}");
        }
    }

    async fn check_holder_cannot_be_removed(&self) {
        let (status, problem) = send_with_retries(self.api("n1"), "DELETE /v1/cluster/members/n5", "").await;
        assert_eq!((status, &problem["code"]), (409, &json!("member-holds-replica")), "{problem}");
    }

    async fn check_recreated_namespace_starts_above_its_old_revision(&self) {
        let api = self.api("n1");
        let old = get_with_retries(api, "/v1/kv?ns=one&count_only").await["revision"].as_u64().unwrap();
        let (status, answer) = send_with_retries(api, "DELETE /v1/namespaces/one?confirm=one", "").await;
        assert!(matches!(status, 200 | 404), "{answer}");
        create_namespace(api, "one", Some(2)).await;
        // `n2` held the old namespace.
        let (status, put) = send_with_retries(self.api("n2"), "PUT /v1/kv/first?ns=one", "v").await;
        assert!(status < 300 && put["revision"].as_u64().unwrap() > old, "the old revision was {old}: {put}");
        assert_eq!(collect_field(&self.list_keys("n5", "one").await, "key"), ["first"].into());
    }

    /// Kills all of group 1, which is half of group 0. Group 2 keeps `n5` and `n6`, and `n1` relays.
    async fn check_group_serves_without_group_0(&mut self) {
        create_namespace(self.api("n1"), "stranded", Some(1)).await;
        for member in ["n2", "n3", "n4"] {
            self.cluster.kill(position_of(member));
        }
        for member in ["n5", "n1"] {
            self.wait_until_writable(member, "two", &format!("before-restart/{member}")).await;
        }
        let api = self.api("n1");
        let refusals = tokio::join!(
            api.send("POST /v1/namespaces?timeout=500ms", r#"{"name":"new","group":2}"#),
            api.send("POST /v1/groups?timeout=500ms", r#"{"members":["n5"],"wait":"0s"}"#),
            api.send("PUT /v1/kv/k?timeout=500ms", "v"),
        );
        for (status, problem) in <[_; 3]>::from(refusals) {
            assert!(matches!(status, 503 | 504), "{status} {problem}");
        }
        // Until the relaying member notices that its connection is dead, the outcome is reported as unknown.
        eventually("a write without a holder is refused as not applied", TIMEOUT, async || {
            let (_, problem) = api.send("PUT /v1/kv/k?ns=stranded&timeout=500ms", "v").await;
            pick(&problem, &["status", "code", "applied"]) == json!([503, "no-leader", "no"])
        })
        .await;

        self.cluster.kill(position_of("n5"));
        self.cluster.launch(position_of("n5"));
        for member in ["n5", "n1"] {
            self.wait_until_writable(member, "two", &format!("after-restart/{member}")).await;
        }
        self.wait_until_served_locally("n5", "two").await;
        assert_eq!(get_with_retries(self.api("n5"), "/v1/kv/before-restart/n1?ns=two").await, "v");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn two_groups_fail_and_change_independently() {
    let mut members = SixMembers::start().await;
    members.check_placement().await;
    members.check_leader_move_through_non_holder().await;
    let killed = members.check_killed_leader_affects_only_its_group().await;
    members.check_lost_replica_returns_under_new_id(killed).await;
    members.check_group_moves_to_another_member().await;
    members.check_holder_cannot_be_removed().await;
    members.check_recreated_namespace_starts_above_its_old_revision().await;
    members.check_group_serves_without_group_0().await;
}
