//! Which members may join a cluster, following Tenure's manual or etcd's.

use crate::auth::tls::TestCa;
use crate::support::members::Cluster;
use crate::support::rest_client::Outcome;
use crate::support::{binary_path, eventually, http_client_builder};
use reqwest::header::{AUTHORIZATION, HeaderMap};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tenure_env::SystemEntropy;
use tenure_model::codec;
use tenure_net::tls::MemberKey;
use tenure_node::identity::{DataDir, Identity};

const TIMEOUT: Duration = Duration::from_secs(60);

async fn wait_for_log(cluster: &Cluster, member: usize, text: &str) {
    eventually(&format!("n{} says {text:?}", member + 1), TIMEOUT, async || cluster.log(member).contains(text)).await;
}

async fn post_json(cluster: &Cluster, target: &str, body: Value) -> Value {
    let answer = cluster.client(0).request("POST", target, &body.to_string()).await;
    let text = answer.text().await.unwrap();
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{target}: {error}: {text}"))
}

/// Adds a member and returns the join token from the command that the response suggests.
async fn add_member_for_join_token(cluster: &Cluster, name: &str) -> String {
    let added =
        post_json(cluster, "/v1/cluster/members", json!({"name": name, "peer_url": "http://127.0.0.1:9"})).await;
    let command = added["join"].as_str().unwrap_or_else(|| panic!("{added}")).to_owned();
    command.rsplit_once(" --join-token ").expect("it has a token").1.to_owned()
}

async fn list_members(cluster: &Cluster) -> Vec<Value> {
    let seen: Value = cluster.client(0).request("GET", "/v1/cluster/members", "").await.json().await.unwrap();
    seen["members"].as_array().unwrap().clone()
}

fn data_dir_contains(cluster: &Cluster, member: usize, text: &str) -> bool {
    let found = Command::new("grep").args(["-rqs", text]).arg(cluster.data_dir(member)).status();
    found.unwrap().success()
}

#[tokio::test(flavor = "multi_thread")]
async fn peer_address_of_a_running_member_is_refused_for_another() {
    let cluster = Cluster::start(1, &[]).await;
    add_member_for_join_token(&cluster, "n2").await;
    let members = list_members(&cluster).await;
    let used = &members.iter().find(|member| member["name"] == "n1").unwrap()["peer_url"];
    for (method, path, body, status) in [
        ("POST", "", json!({"name": "n3", "peer_url": used}), 400),
        ("PATCH", "/n2", json!({"peer_url": used}), 400),
        ("PATCH", "/n1", json!({"peer_url": used}), 200),
    ] {
        let answer = cluster.client(0).request(method, &format!("/v1/cluster/members{path}"), &body.to_string()).await;
        assert_eq!(answer.status(), status, "{method} {body}");
        assert_eq!(answer.text().await.unwrap().contains("belongs to n1, which is running"), status == 400);
    }
    assert_eq!(list_members(&cluster).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn joining_with_auth_enabled_requires_a_single_use_token() {
    let mut cluster = Cluster::start(1, &[]).await;
    assert_eq!(cluster.client(0).put("secret", "CANARY").await, Outcome::Done);
    post_json(&cluster, "/v3/auth/user/add", json!({"name": "root", "password": "pw"})).await;
    post_json(&cluster, "/v3/auth/user/grant", json!({"user": "root", "role": "root"})).await;
    post_json(&cluster, "/v3/auth/enable", json!({})).await;
    let known = post_json(&cluster, "/v3/auth/authenticate", json!({"name": "root", "password": "pw"})).await;
    let bearer = format!("Bearer {}", known["token"].as_str().unwrap());
    let headers = HeaderMap::from_iter([(AUTHORIZATION, bearer.parse().unwrap())]);
    cluster.use_http_client(http_client_builder().default_headers(headers).build().unwrap());

    let url = cluster.peer_url(0);
    let stranger = cluster.launch_new_member(&["--join", &url]);
    wait_for_log(&cluster, stranger, "this cluster requires credentials to join").await;
    let token = add_member_for_join_token(&cluster, "n3").await;
    let invited = cluster.launch_new_member(&["--join", &url, "--join-token", &token]);
    cluster.wait_until_ready(&[invited]).await;
    let late = cluster.launch_new_member(&["--join", &url, "--join-token", &token]);
    wait_for_log(&cluster, late, "the token was already used by n3").await;
    let names: Vec<Value> = list_members(&cluster).await.into_iter().map(|member| member["name"].clone()).collect();
    assert_eq!(names.len(), 2, "{names:?}");
    assert!(data_dir_contains(&cluster, invited, "CANARY"));
    assert!(!data_dir_contains(&cluster, stranger, "CANARY") && !data_dir_contains(&cluster, late, "CANARY"));
    // A member that has already joined needs no token to restart.
    cluster.terminate(invited).await;
    cluster.restart(invited).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn joining_requires_the_same_cluster_secret() {
    let dir = TempDir::new().unwrap();
    let file = |name: &str, secret: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, secret).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let (ours, theirs) = (file("ours", "our secret of some length\n"), file("theirs", "their secret of some length"));
    let mut cluster = Cluster::start(3, &["--cluster-secret-file", &ours]).await;
    let url = cluster.peer_url(0);
    cluster.set_common_arguments(&[]);
    let (none, other) = (
        cluster.launch_new_member(&["--join", &url]),
        cluster.launch_new_member(&["--join", &url, "--cluster-secret-file", &theirs]),
    );
    wait_for_log(&cluster, none, "this cluster requires credentials to join").await;
    wait_for_log(&cluster, other, "this cluster requires credentials to join").await;
    let same = cluster.launch_new_member(&["--join", &url, "--cluster-secret-file", &ours]);
    cluster.wait_until_ready(&[same]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn joining_with_peer_tls_requires_a_certificate_from_the_cluster_ca() {
    let (ours, theirs) = (TestCa::new(), TestCa::new());
    let shown = |office: &TestCa, name: &str, trusted: &TestCa| {
        let file = |end: &str| office.file_path(&format!("{name}.{end}"));
        let files = [("cert", file("crt")), ("key", file("key")), ("ca", trusted.file_path("ca.crt"))];
        files.map(|(name, path)| format!("--peer-tls-{name}={path}"))
    };
    let issue = |office: &TestCa, name: &str| office.run_cert_command(&["issue", "--server", name]);
    issue(&ours, "member");
    issue(&theirs, "member");
    let settings = shown(&ours, "member", &ours);
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let mut cluster = Cluster::start(3, &settings).await;
    assert_eq!(cluster.client(1).put("k", "v").await, Outcome::Done);
    let url = cluster.peer_url(0);
    cluster.set_common_arguments(&[]);
    // One candidate has only its own key, and the other has a certificate from a different CA.
    let without = cluster.launch_new_member(&["--join", &url]);
    let foreign = cluster.allocate_member();
    cluster.set_member_arguments(
        foreign,
        &[&["--join".to_owned(), url.clone()][..], &shown(&theirs, "member", &ours)].concat(),
    );
    cluster.launch(foreign);
    for refused in [without, foreign] {
        wait_for_log(&cluster, refused, "--peer-tls-cert and --peer-tls-ca belong to its cluster").await;
    }
    cluster.set_common_arguments(&settings);
    let same = cluster.launch_new_member(&["--join", &url]);
    cluster.wait_until_ready(&[same]).await;
    assert_eq!(list_members(&cluster).await.len(), 4);
    // New certificates are loaded while the cluster is running.
    issue(&ours, "member");
    wait_for_log(&cluster, 0, "certificates reloaded").await;
    cluster.terminate(1).await;
    cluster.restart(1).await;
    assert_eq!(cluster.client(1).put("k", "w").await, Outcome::Done);
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_joins_by_the_etcd_member_add_procedure() {
    let mut cluster = Cluster::start(1, &[]).await;
    assert_eq!(cluster.client(0).put("k", "v").await, Outcome::Done);
    for is_learner in [false, true] {
        let newcomer = cluster.allocate_member();
        let (url, name) = (cluster.peer_url(newcomer), format!("n{}", newcomer + 1));
        let added =
            post_json(&cluster, "/v3/cluster/member/add", json!({"peerURLs": [url], "isLearner": is_learner})).await;
        let id = added["member"]["ID"].as_str().unwrap_or_else(|| panic!("{added}")).to_owned();
        // Use the settings that `etcdctl member add` prints.
        let all = format!("n1={},{name}={url}", cluster.peer_url(0));
        let printed = [("initial-cluster", all.as_str()), ("initial-cluster-state", "existing")];
        let printed = printed.map(|(flag, value)| format!("--{flag}={value}"));
        cluster.set_member_arguments(
            newcomer,
            &[printed.to_vec(), vec![format!("--initial-advertise-peer-urls={url}")]].concat(),
        );
        cluster.launch(newcomer);
        cluster.wait_until_ready(&[newcomer]).await;
        let listed = async || {
            let listed = post_json(&cluster, "/v3/cluster/member/list", json!({})).await;
            let listed = listed["members"].as_array().unwrap().clone();
            let same: Vec<Value> = listed.into_iter().filter(|member| member["peerURLs"][0] == url.as_str()).collect();
            let [member] = <[Value; 1]>::try_from(same).expect("one process is one member");
            assert_eq!((member["ID"].as_str(), &member["name"]), (Some(id.as_str()), &json!(name)), "{member}");
            member["isLearner"] == true
        };
        if is_learner {
            tokio::time::sleep(Duration::from_secs(4)).await;
            assert!(listed().await, "it waits to be promoted");
            let promoted = post_json(&cluster, "/v3/cluster/member/promote", json!({"ID": id})).await;
            assert!(promoted["members"].is_array(), "{promoted}");
            assert!(!listed().await, "{promoted}");
        } else {
            eventually("it votes by itself", TIMEOUT, async || !listed().await).await;
        }
    }
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn copy_of_a_running_members_data_dir_fails_to_start() {
    let mut cluster = Cluster::start(3, &[]).await;
    let dir = TempDir::new().unwrap();
    let copied = Command::new("cp").arg("-r").arg(cluster.data_dir(2)).arg(dir.path().join("copy")).status().unwrap();
    assert!(copied.success());
    let secret = dir.path().join("secret");
    std::fs::write(&secret, "a secret that the running member does not have").unwrap();
    for more in [&[][..], &["--cluster-secret-file", secret.to_str().unwrap()]] {
        let copy = tokio::process::Command::new(binary_path())
            .args([
                "serve",
                "--name",
                "n3",
                "--listen-client",
                "127.0.0.1:0",
                "--listen-peer",
                "127.0.0.1:0",
                "--data-dir",
            ])
            .arg(dir.path().join("copy"))
            .args(more)
            .kill_on_drop(true)
            .output();
        let copy = tokio::time::timeout(TIMEOUT, copy).await.expect("the copy keeps running").unwrap();
        let said = String::from_utf8_lossy(&copy.stderr);
        assert!(said.contains("another process is running with a copy of this data directory"), "{said}");
    }
    assert_eq!(cluster.client(2).put("k", "v").await, Outcome::Done);
    cluster.stop().await;
}

/// Few of the members that it knew are left, and a member that it has never heard of needs its vote.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn member_rejoins_after_missing_a_hundred_membership_changes() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.kill(2);
    for change in 0..48 {
        let name = format!("x{change}");
        let added =
            post_json(&cluster, "/v1/cluster/members", json!({"name": name, "peer_url": "http://127.0.0.1:9"})).await;
        assert_eq!(added["name"], name, "{added}");
        let removed = cluster.client(0).request("DELETE", &format!("/v1/cluster/members/{name}"), "").await;
        assert!(removed.status().is_success(), "{}", removed.text().await.unwrap());
    }
    let newcomer = cluster.join_new_member().await;
    let body = json!({"name": "n4", "peer_url": cluster.peer_url(newcomer)});
    let replaced = post_json(&cluster, "/v1/cluster/members/n2/replace?wait=30s", body).await;
    assert_eq!(replaced["role"], "voter", "{replaced}");
    assert_eq!(cluster.client(newcomer).put("meanwhile", "v").await, Outcome::Done);
    cluster.kill(0);
    cluster.launch(2);
    cluster.wait_until_ready(&[2, newcomer]).await;
    assert_eq!(cluster.client(2).read_key("meanwhile").await.as_deref(), Some("v"));
    // Restart all members at once.
    for member in [2, newcomer] {
        cluster.kill(member);
    }
    for member in [0, 2, newcomer] {
        cluster.launch(member);
    }
    cluster.wait_until_ready(&[0, 2, newcomer]).await;
    cluster.assert_same_state_hash(&[0, 2, newcomer]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn founder_that_crashed_after_choosing_the_cluster_id_still_forms_the_cluster() {
    let mut cluster = Cluster::start(0, &[]).await;
    let members = [(); 2].map(|()| cluster.allocate_member());
    let arguments = ["--bootstrap-expect", "2", "--join", &cluster.peer_url(0)].map(String::from);
    {
        let data = DataDir::open(&cluster.data_dir(0)).unwrap();
        let identity = data.load_or_create_identity(&SystemEntropy).unwrap();
        data.save(&identity.into_founder(&SystemEntropy)).unwrap();
    }
    for member in members {
        cluster.set_member_arguments(member, &arguments);
        cluster.launch(member);
    }
    cluster.wait_until_ready(&members).await;
    assert_eq!(cluster.client(1).put("a", "v").await, Outcome::Done);
}

/// Writes what a crash leaves after the first of `members` has become a founder and adopted the others.
fn write_unfinished_cluster(cluster: &Cluster, members: &[usize]) {
    let (founder, pem) = (members[0], MemberKey::generate_pem().unwrap());
    let peers = codec::encode(&(vec![MemberKey::from_pem(&pem).unwrap().hash()], "")).unwrap();
    for &member in members {
        let data = DataDir::open(&cluster.data_dir(member)).unwrap();
        let fresh = Identity::fresh(&SystemEntropy);
        data.save(&Identity { cluster_id: 1 + founder as u64, founder: member == founder, ..fresh }).unwrap();
        let (file, content) = if member == founder { ("peer.key", pem.as_bytes()) } else { ("peers", &peers[..]) };
        std::fs::write(data.root.join(file), content).unwrap();
    }
}

async fn assert_four_members_form_one_cluster(expect: &str, unfinished: &[&[usize]]) {
    let mut cluster = Cluster::start(0, &[]).await;
    let members = [(); 4].map(|()| cluster.allocate_member());
    let seed = cluster.peer_url(3);
    cluster.set_common_arguments(&["--bootstrap-expect", expect, "--join", &seed]);
    unfinished.iter().for_each(|members| write_unfinished_cluster(&cluster, members));
    members.into_iter().for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&members).await;
    for member in members {
        assert_eq!(cluster.status(member).await["cluster_id"], cluster.status(0).await["cluster_id"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_founders_that_need_each_others_members_form_one_cluster() {
    assert_four_members_form_one_cluster("4", &[&[0, 2], &[1, 3]]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_founders_that_each_have_enough_members_form_one_cluster() {
    assert_four_members_form_one_cluster("2", &[&[0, 1], &[2, 3]]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_founder_that_finds_a_lower_name_leaves_no_member_behind() {
    assert_four_members_form_one_cluster("3", &[&[1, 2, 3]]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_cluster_is_founded_while_the_only_join_address_is_down() {
    let mut cluster = Cluster::start(0, &[]).await;
    let [first, second, founder, seed] = [(); 4].map(|()| cluster.allocate_member());
    let url = cluster.peer_url(seed);
    cluster.set_common_arguments(&["--bootstrap-expect", "2", "--join", &url]);
    write_unfinished_cluster(&cluster, &[founder, seed]);
    cluster.launch(seed);
    for member in [second, first] {
        cluster.launch(member);
        wait_for_log(&cluster, member, "waiting for the cluster that n4 is in").await;
    }
    cluster.kill(seed);
    wait_for_log(&cluster, first, &format!("waiting for {url}: a new cluster needs 1 of the 1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn added_members_that_are_no_majority_of_their_list_wait_for_the_running_cluster() {
    let mut cluster = Cluster::start(2, &[]).await;
    assert_eq!(cluster.client(0).put("k", "v").await, Outcome::Done);
    cluster.stop().await;
    let added = [(); 2].map(|()| cluster.allocate_member());
    let all = [0, 1, 2, 3].map(|member| cluster.peer_url(member)).join(",");
    for (member, expect) in added.into_iter().zip(["2", "1"]) {
        cluster.set_member_arguments(member, &["--bootstrap-expect", expect, "--join", &all].map(String::from));
        cluster.launch(member);
    }
    let mut silent = [0, 1].map(|member| cluster.peer_url(member));
    silent.sort();
    for member in added {
        wait_for_log(&cluster, member, &format!("waiting for {}: a new cluster needs 3 of the 4", silent.join(", ")))
            .await;
    }
    [0, 1].into_iter().for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&added).await;
    assert_eq!(cluster.client(3).read_key("k").await.as_deref(), Some("v"));
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_has_all_features_once_it_is_ready() {
    let cluster = Cluster::start(3, &[]).await;
    let status = cluster.status(2).await;
    assert_eq!(status["feature_level"], status["feature_level_max"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn no_cluster_is_founded_while_a_member_in_join_refuses() {
    let dir = TempDir::new().unwrap();
    let [ours, theirs] = ["our", "their"].map(|owner| {
        let path = dir.path().join(owner);
        std::fs::write(&path, format!("{owner} secret of some length")).unwrap();
        path.to_str().unwrap().to_owned()
    });
    let mut cluster = Cluster::start(1, &["--cluster-secret-file", &ours]).await;
    let added = [(); 2].map(|()| cluster.allocate_member());
    let all = [0, 1, 2].map(|member| cluster.peer_url(member)).join(",");
    cluster.set_common_arguments(&["--bootstrap-expect", "2", "--join", &all, "--cluster-secret-file", &theirs]);
    added.into_iter().for_each(|member| cluster.launch(member));
    for member in added {
        wait_for_log(&cluster, member, "a member in --join refuses this one").await;
        assert_eq!(cluster.client(member).request("GET", "/readyz", "").await.status(), 503);
    }

    cluster.terminate(0).await;
    let count_waits = || cluster.log(1).matches("refuses this one").count();
    let waits = count_waits();
    eventually("the refusal outlasts the member", TIMEOUT, async || count_waits() > waits + 1).await;

    // Silence alone does not hold them back. The refusal that follows names the other cluster.
    added.into_iter().for_each(|member| cluster.kill(member));
    added.into_iter().for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&added).await;
    cluster.set_common_arguments(&["--cluster-secret-file", &ours]);
    cluster.restart(0).await;
    eventually("the alarm", TIMEOUT, async || cluster.status(1).await["alarms"] == json!(["second-cluster"])).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn both_clusters_raise_an_alarm_once_a_silent_address_answers() {
    let mut cluster = Cluster::start(1, &[]).await;
    cluster.terminate(0).await;
    let added = [(); 2].map(|()| cluster.allocate_member());
    let all = [0, 1, 2].map(|member| cluster.peer_url(member)).join(",");
    cluster.set_common_arguments(&["--bootstrap-expect", "2", "--join", &all]);
    added.into_iter().for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&added).await;
    assert_eq!(cluster.status(1).await["alarms"], json!([]));

    cluster.set_common_arguments(&[]);
    cluster.restart(0).await;
    let wait_for_alarms = async |cluster: &Cluster, member, alarms: Value| {
        eventually(&format!("alarms {alarms}"), TIMEOUT, async || cluster.status(member).await["alarms"] == alarms)
            .await;
    };
    for member in [0, 1] {
        wait_for_alarms(&cluster, member, json!(["second-cluster"])).await;
    }
    added.into_iter().for_each(|member| cluster.kill(member));
    wait_for_alarms(&cluster, 0, json!([])).await;
}
