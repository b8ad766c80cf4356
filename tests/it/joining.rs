//! Which members may join a cluster, following Tenure's manual or etcd's.

use crate::support::members::{Cluster, Outcome};
use crate::support::{binary, eventually};
use crate::tls::Office;
use reqwest::header::{AUTHORIZATION, HeaderMap};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const LONG: Duration = Duration::from_secs(60);

async fn says(cluster: &Cluster, member: usize, text: &str) {
    eventually(&format!("n{} says {text:?}", member + 1), LONG, async || cluster.log(member).contains(text)).await;
}

async fn ask(cluster: &Cluster, target: &str, body: Value) -> Value {
    let answer = cluster.client(0).answer("POST", target, &body.to_string()).await;
    let text = answer.text().await.unwrap();
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{target}: {error}: {text}"))
}

/// Adds a member and returns the join token from the command that the response suggests.
async fn token(cluster: &Cluster, name: &str) -> String {
    let added = ask(cluster, "/v1/cluster/members", json!({"name": name, "peer_url": "http://127.0.0.1:9"})).await;
    let command = added["join"].as_str().unwrap_or_else(|| panic!("{added}")).to_owned();
    command.rsplit_once(" --join-token ").expect("it has a token").1.to_owned()
}

async fn members(cluster: &Cluster) -> Vec<Value> {
    let seen: Value = cluster.client(0).answer("GET", "/v1/cluster/members", "").await.json().await.unwrap();
    seen["members"].as_array().unwrap().clone()
}

fn holds(cluster: &Cluster, member: usize, text: &str) -> bool {
    let found = Command::new("grep").args(["-rqs", text]).arg(cluster.data_dir(member)).status();
    found.unwrap().success()
}

#[tokio::test(flavor = "multi_thread")]
async fn with_authentication_a_token_lets_one_member_in() {
    let mut cluster = Cluster::start(1, &[]).await;
    assert_eq!(cluster.client(0).put("secret", "CANARY").await, Outcome::Done);
    ask(&cluster, "/v3/auth/user/add", json!({"name": "root", "password": "pw"})).await;
    ask(&cluster, "/v3/auth/user/grant", json!({"user": "root", "role": "root"})).await;
    ask(&cluster, "/v3/auth/enable", json!({})).await;
    let known = ask(&cluster, "/v3/auth/authenticate", json!({"name": "root", "password": "pw"})).await;
    let bearer = format!("Bearer {}", known["token"].as_str().unwrap());
    let headers = HeaderMap::from_iter([(AUTHORIZATION, bearer.parse().unwrap())]);
    cluster.speak_as(reqwest::Client::builder().default_headers(headers).build().unwrap());

    let url = cluster.peer_url(0);
    let stranger = cluster.come(&["--join", &url]);
    says(&cluster, stranger, "this cluster takes nobody in unasked").await;
    let token = token(&cluster, "n3").await;
    let invited = cluster.come(&["--join", &url, "--join-token", &token]);
    cluster.ready(&[invited]).await;
    let late = cluster.come(&["--join", &url, "--join-token", &token]);
    says(&cluster, late, "the token was used: n3 has joined by it").await;
    let names: Vec<Value> = members(&cluster).await.into_iter().map(|member| member["name"].clone()).collect();
    assert_eq!(names.len(), 2, "{names:?}");
    assert!(holds(&cluster, invited, "CANARY"));
    assert!(!holds(&cluster, stranger, "CANARY") && !holds(&cluster, late, "CANARY"));
    // A member that has already joined needs no token to restart.
    cluster.terminate(invited).await;
    cluster.restart(invited).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_with_a_secret_take_in_who_has_it() {
    let dir = TempDir::new().unwrap();
    let file = |name: &str, secret: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, secret).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let (ours, theirs) = (file("ours", "our secret of some length\n"), file("theirs", "their secret of some length"));
    let mut cluster = Cluster::start(3, &["--cluster-secret-file", &ours]).await;
    let url = cluster.peer_url(0);
    cluster.set_all(&[]);
    let (none, other) =
        (cluster.come(&["--join", &url]), cluster.come(&["--join", &url, "--cluster-secret-file", &theirs]));
    says(&cluster, none, "this cluster takes nobody in unasked").await;
    says(&cluster, other, "this cluster takes nobody in unasked").await;
    let same = cluster.come(&["--join", &url, "--cluster-secret-file", &ours]);
    cluster.ready(&[same]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_with_an_authority_talk_to_who_has_its_certificate_and_is_a_member() {
    let (ours, theirs) = (Office::found(), Office::found());
    let shown = |office: &Office, name: &str, trusted: &Office| {
        let file = |end: &str| office.path(&format!("{name}.{end}"));
        let files = [("cert", file("crt")), ("key", file("key")), ("ca", trusted.path("ca.crt"))];
        files.map(|(name, path)| format!("--peer-tls-{name}={path}"))
    };
    let issue = |office: &Office, name: &str| office.cert(&["issue", "--server", name]);
    issue(&ours, "member");
    issue(&theirs, "member");
    let settings = shown(&ours, "member", &ours);
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let mut cluster = Cluster::start(3, &settings).await;
    assert_eq!(cluster.client(1).put("k", "v").await, Outcome::Done);
    let url = cluster.peer_url(0);
    cluster.set_all(&[]);
    // One candidate has only its own key, and the other has a certificate from a different CA.
    let without = cluster.come(&["--join", &url]);
    let foreign = cluster.prepare();
    cluster.set(foreign, &[&["--join".to_owned(), url.clone()][..], &shown(&theirs, "member", &ours)].concat());
    cluster.relaunch(foreign);
    for refused in [without, foreign] {
        says(&cluster, refused, "are --peer-tls-cert and --peer-tls-ca those of its cluster").await;
    }
    cluster.set_all(&settings);
    let same = cluster.come(&["--join", &url]);
    cluster.ready(&[same]).await;
    assert_eq!(members(&cluster).await.len(), 4);
    // New certificates are loaded while the cluster is running.
    issue(&ours, "member");
    says(&cluster, 0, "certificates read again").await;
    cluster.terminate(1).await;
    cluster.restart(1).await;
    assert_eq!(cluster.client(1).put("k", "w").await, Outcome::Done);
    cluster.one_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_is_added_by_the_manual_of_etcd() {
    let mut cluster = Cluster::start(1, &[]).await;
    assert_eq!(cluster.client(0).put("k", "v").await, Outcome::Done);
    for is_learner in [false, true] {
        let newcomer = cluster.prepare();
        let (url, name) = (cluster.peer_url(newcomer), format!("n{}", newcomer + 1));
        let added = ask(&cluster, "/v3/cluster/member/add", json!({"peerURLs": [url], "isLearner": is_learner})).await;
        let id = added["member"]["ID"].as_str().unwrap_or_else(|| panic!("{added}")).to_owned();
        // Use the settings that `etcdctl member add` prints.
        let all = format!("n1={},{name}={url}", cluster.peer_url(0));
        let printed = [("initial-cluster", all.as_str()), ("initial-cluster-state", "existing")];
        let printed = printed.map(|(flag, value)| format!("--{flag}={value}"));
        cluster.set(newcomer, &[printed.to_vec(), vec![format!("--initial-advertise-peer-urls={url}")]].concat());
        cluster.relaunch(newcomer);
        cluster.ready(&[newcomer]).await;
        let listed = async || {
            let listed = ask(&cluster, "/v3/cluster/member/list", json!({})).await;
            let listed = listed["members"].as_array().unwrap().clone();
            let same: Vec<Value> = listed.into_iter().filter(|member| member["peerURLs"][0] == url.as_str()).collect();
            let [member] = <[Value; 1]>::try_from(same).expect("one process is one member");
            assert_eq!((member["ID"].as_str(), &member["name"]), (Some(id.as_str()), &json!(name)), "{member}");
            member["isLearner"] == true
        };
        if is_learner {
            tokio::time::sleep(Duration::from_secs(4)).await;
            assert!(listed().await, "it waits to be promoted");
            let promoted = ask(&cluster, "/v3/cluster/member/promote", json!({"ID": id})).await;
            assert!(promoted["members"].is_array(), "{promoted}");
            assert!(!listed().await, "{promoted}");
        } else {
            eventually("it votes by itself", LONG, async || !listed().await).await;
        }
    }
    cluster.one_hash(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_member_does_not_run_beside_it() {
    let mut cluster = Cluster::start(3, &[]).await;
    let dir = TempDir::new().unwrap();
    let copied = Command::new("cp").arg("-r").arg(cluster.data_dir(2)).arg(dir.path().join("copy")).status().unwrap();
    assert!(copied.success());
    let copy = Command::new(binary())
        .args(["serve", "--name", "n3", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0", "--data-dir"])
        .arg(dir.path().join("copy"))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&copy.stderr);
    assert!(said.contains("another process runs with a copy of this data directory"), "{said}");
    assert_eq!(cluster.client(2).put("k", "v").await, Outcome::Done);
    cluster.stop().await;
}

/// Few of the members that it knew are left, and a member that it has never heard of needs its vote.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn one_that_was_away_for_a_hundred_changes_is_one_of_them_again() {
    let mut cluster = Cluster::start(3, &[]).await;
    cluster.kill(2);
    for change in 0..48 {
        let name = format!("x{change}");
        let added = ask(&cluster, "/v1/cluster/members", json!({"name": name, "peer_url": "http://127.0.0.1:9"})).await;
        assert_eq!(added["name"], name, "{added}");
        let removed = cluster.client(0).answer("DELETE", &format!("/v1/cluster/members/{name}"), "").await;
        assert!(removed.status().is_success(), "{}", removed.text().await.unwrap());
    }
    let newcomer = cluster.join().await;
    let body = json!({"name": "n4", "peer_url": cluster.peer_url(newcomer)});
    let replaced = ask(&cluster, "/v1/cluster/members/n2/replace?wait=30s", body).await;
    assert_eq!(replaced["role"], "voter", "{replaced}");
    assert_eq!(cluster.client(newcomer).put("meanwhile", "v").await, Outcome::Done);
    cluster.kill(0);
    cluster.relaunch(2);
    cluster.ready(&[2, newcomer]).await;
    assert_eq!(cluster.client(2).get("meanwhile").await.as_deref(), Some("v"));
    // Restart all members at once.
    for member in [2, newcomer] {
        cluster.kill(member);
    }
    for member in [0, 2, newcomer] {
        cluster.relaunch(member);
    }
    cluster.ready(&[0, 2, newcomer]).await;
    cluster.one_hash(&[0, 2, newcomer]).await;
    cluster.stop().await;
}
