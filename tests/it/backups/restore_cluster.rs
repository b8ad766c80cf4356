//! Restoring a cluster as operators do it: with etcd's runbook, with the 0.2.0 runbook, with members missing, and with
//! mistakes.

use crate::support::eventually;
use crate::support::grpc::{EtcdClient, prefix_watch_request};
use crate::support::members::Cluster;
use crate::support::run::{CommandOutput, run_tenure};
use serde_json::{Value, json};
use std::time::Duration;

const ALL_MEMBERS: [usize; 3] = [0, 1, 2];
const TIMEOUT: Duration = Duration::from_secs(60);

fn run_cli(cluster: &Cluster, member: usize, line: &str) -> CommandOutput {
    run_tenure(&cluster.client_address(member), &line.split_whitespace().collect::<Vec<_>>())
}

fn path_beside_data_dir(cluster: &Cluster, name: &str) -> String {
    cluster.data_dir(0).with_file_name(name).display().to_string()
}

async fn wait_for_log(cluster: &Cluster, member: usize, text: &str) {
    eventually(text, TIMEOUT, async || cluster.log(member).contains(text)).await;
}

/// Saves the backup `old`, and then `new`, which has a plain key, a key with a TTL and a held lock.
async fn save_old_and_new_backups(cluster: &Cluster) {
    eventually("feature level 4", TIMEOUT, async || cluster.status(0).await["feature_level"].as_u64() >= Some(4)).await;
    run_cli(cluster, 0, &format!("snapshot save {}", path_beside_data_dir(cluster, "old"))).assert_exit_code(0);
    run_cli(cluster, 0, "put color blue").assert_exit_code(0);
    run_cli(cluster, 0, "put event seen --ttl 1h").assert_exit_code(0);
    assert!(cluster.client(0).request("POST", "/v1/locks/deploy?ttl=1h", "").await.status().is_success());
    run_cli(cluster, 0, &format!("snapshot save {}", path_beside_data_dir(cluster, "new"))).assert_exit_code(0);
}

fn kill_and_wipe_all(cluster: &mut Cluster) {
    for member in ALL_MEMBERS {
        cluster.kill(member);
        cluster.delete_data_dir(member);
    }
}

async fn start_back_up_and_wipe_cluster() -> Cluster {
    let mut cluster = Cluster::start(3, &[]).await;
    save_old_and_new_backups(&cluster).await;
    kill_and_wipe_all(&mut cluster);
    cluster
}

fn restore_data_dir(cluster: &Cluster, member: usize, backup: &str, flags: &str) -> CommandOutput {
    let (file, dir) = (path_beside_data_dir(cluster, backup), cluster.data_dir(member));
    run_cli(
        cluster,
        member,
        &format!("snapshot restore {file} --name n{} --data-dir {} {flags}", member + 1, dir.display()),
    )
}

fn etcdutl_flags(cluster: &Cluster, member: usize) -> String {
    let members = ALL_MEMBERS.map(|member| format!("n{}={}", member + 1, cluster.peer_url(member))).join(",");
    format!(
        "--initial-cluster {members} --initial-cluster-token etcd-cluster-1 --initial-advertise-peer-urls {} \
         --bump-revision 5000000000 --mark-compacted --skip-hash-check=false",
        cluster.peer_url(member)
    )
}

/// Checks that all three members are voters of one cluster, which holds the backup's data and survives the loss of its
/// leader.
async fn assert_single_healthy_cluster(cluster: &mut Cluster) {
    cluster.wait_until_ready(&ALL_MEMBERS).await;
    eventually("three voters", TIMEOUT, async || run_cli(cluster, 0, "member ls").stdout.matches("voter").count() == 3)
        .await;
    run_cli(cluster, 0, "put after yes").assert_exit_code(0);
    let leader = cluster.wait_for_leader().await;
    cluster.kill(leader);
    let survivor = cluster.client((leader + 1) % 3);
    eventually("the others serve", TIMEOUT, async || survivor.read_key("after").await.is_some()).await;
    cluster.restart(leader).await;
    cluster.assert_same_state_hash(&ALL_MEMBERS).await;
    assert_eq!(survivor.read_key("color").await.as_deref(), Some("blue"));
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn etcd_style_restore_forms_one_cluster_once_a_quorum_matches() {
    let mut cluster = start_back_up_and_wipe_cluster().await;
    for (member, backup) in ["old", "new", "new"].into_iter().enumerate() {
        restore_data_dir(&cluster, member, backup, &etcdutl_flags(&cluster, member)).assert_exit_code(0);
    }
    // Two members with different backups do not form a majority, however long they wait.
    [0, 1].into_iter().for_each(|member| cluster.launch(member));
    wait_for_log(&cluster, 1, "was restored from another backup").await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(cluster.client(1).read_key("color").await, None);
    cluster.restart(2).await;
    assert_eq!(cluster.wait_for_exit(0).await, Some(1));
    assert!(cluster.log(0).contains("restore the same backup with the same options"));

    cluster.delete_data_dir(0);
    restore_data_dir(&cluster, 0, "new", &etcdutl_flags(&cluster, 0)).assert_exit_code(0);
    cluster.launch(0);
    assert_single_healthy_cluster(&mut cluster).await;
    assert_eq!(cluster.client(0).read_key("event").await.as_deref(), Some("seen"));
    assert!(cluster.status(0).await["revision"].as_i64() > Some(5_000_000_000));
    run_cli(&cluster, 0, "lock deploy --try -- true").assert_exit_code(5);

    // A voter that is restored again has forgotten its votes and its log.
    cluster.kill(2);
    cluster.delete_data_dir(2);
    restore_data_dir(&cluster, 2, "new", &etcdutl_flags(&cluster, 2)).assert_exit_code(0);
    cluster.launch(2);
    assert!(cluster.wait_for_exit_and_read_log(2).await.contains("already has a member named n3"));
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restored_and_empty_members_form_a_cluster_without_initial_cluster() {
    let mut cluster = start_back_up_and_wipe_cluster().await;
    restore_data_dir(&cluster, 1, "new", "--drop-leases").assert_exit_code(0);
    let said = restore_data_dir(&cluster, 2, "new", "--drop-leases").assert_exit_code(0).stderr;
    for part in ["2 leases, and 1 key with a lease or TTL", "grants no lock", "writes up to 20"] {
        assert!(said.contains(part), "{said}");
    }
    ALL_MEMBERS.into_iter().for_each(|member| cluster.launch(member));
    assert_single_healthy_cluster(&mut cluster).await;
    assert_eq!(cluster.client(0).read_key("event").await, None);
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restored_member_waits_for_a_majority_of_those_in_its_settings() {
    let mut cluster = start_back_up_and_wipe_cluster().await;
    for member in [0, 1] {
        restore_data_dir(&cluster, member, "new", "").assert_exit_code(0);
        cluster.launch(member);
        wait_for_log(&cluster, member, "the cluster needs 2 of the 3 that are listed").await;
        // This is longer than a founder waits for members that it could do without.
        tokio::time::sleep(Duration::from_secs(4)).await;
        assert_eq!(cluster.client(member).request("GET", "/readyz", "").await.status(), 503);
        cluster.kill(member);
    }
    [0, 1].into_iter().for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&[0, 1]).await;
    cluster.launch(2);
    assert_single_healthy_cluster(&mut cluster).await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restored_members_that_find_each_other_through_join_form_one_cluster() {
    let mut cluster = start_back_up_and_wipe_cluster().await;
    let all = ALL_MEMBERS.map(|member| cluster.peer_url(member)).join(",");
    for member in ALL_MEMBERS {
        restore_data_dir(&cluster, member, "new", "").assert_exit_code(0);
        cluster.replace_forming_arguments(member, &["--bootstrap-expect", "3", "--join", &all]);
    }
    cluster.launch(1);
    wait_for_log(&cluster, 1, "the cluster needs 2 of the 3 that are listed").await;
    [0, 2].into_iter().for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&ALL_MEMBERS).await;
    for member in ALL_MEMBERS {
        assert_eq!(cluster.status(member).await["cluster_id"], cluster.status(0).await["cluster_id"]);
        assert_eq!(cluster.client(member).read_key("color").await.as_deref(), Some("blue"));
    }
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restored_members_with_different_lists_raise_the_split_restore_alarm() {
    let mut cluster = start_back_up_and_wipe_cluster().await;
    for member in ALL_MEMBERS {
        restore_data_dir(&cluster, member, "new", "").assert_exit_code(0);
    }
    [0, 2].into_iter().for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&[0, 2]).await;
    cluster.replace_forming_arguments(1, &[]);
    cluster.restart(1).await;
    for member in [0, 1] {
        let has_alarm = async || cluster.status(member).await["alarms"].to_string().contains("split-restore");
        eventually("the alarm", TIMEOUT, has_alarm).await;
    }
    let examined: Value = serde_json::from_str(&run_cli(&cluster, 0, "doctor -o json").stdout).unwrap();
    assert_eq!(examined["findings"][0]["check"], "split-restore", "{examined}");

    cluster.kill(1);
    cluster.delete_data_dir(1);
    cluster.replace_forming_arguments(1, &["--join", &cluster.peer_url(0)]);
    cluster.launch(1);
    assert_single_healthy_cluster(&mut cluster).await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn empty_member_needs_the_secret_to_join_a_restored_cluster_with_auth() {
    let mut cluster = Cluster::start(3, &[]).await;
    save_old_and_new_backups(&cluster).await;
    run_cli(&cluster, 0, "auth enable --user root:pw");
    run_cli(&cluster, 0, &format!("--user root:pw snapshot save {}", path_beside_data_dir(&cluster, "closed")))
        .assert_exit_code(0);
    kill_and_wipe_all(&mut cluster);
    for member in [0, 1] {
        restore_data_dir(&cluster, member, "closed", &etcdutl_flags(&cluster, member)).assert_exit_code(0);
    }
    ALL_MEMBERS.into_iter().for_each(|member| cluster.launch(member));
    wait_for_log(&cluster, 2, "this cluster requires credentials to join").await;

    let secret = path_beside_data_dir(&cluster, "secret");
    std::fs::write(&secret, "0123456789abcdef").unwrap();
    cluster.set_common_arguments(&["--cluster-secret-file", &secret]);
    for member in ALL_MEMBERS {
        cluster.kill(member);
        cluster.launch(member);
    }
    cluster.wait_until_ready(&ALL_MEMBERS).await;
    assert_eq!(run_cli(&cluster, 2, "--user root:pw get color").assert_exit_code(0).stdout.trim(), "blue");
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_that_missed_an_online_restore_catches_up() {
    let mut cluster = Cluster::start(3, &[]).await;
    save_old_and_new_backups(&cluster).await;
    run_cli(&cluster, 0, "put brief yes --ttl 3s").assert_exit_code(0);
    run_cli(&cluster, 0, &format!("snapshot save --force {}", path_beside_data_dir(&cluster, "new")))
        .assert_exit_code(0);
    run_cli(&cluster, 0, "del event").assert_exit_code(0);
    cluster.assert_same_state_hash(&ALL_MEMBERS).await;
    cluster.terminate(2).await;
    let line =
        format!("snapshot restore {} --confirm tenure --keep-leases -o json", path_beside_data_dir(&cluster, "new"));
    let restored = run_cli(&cluster, 0, &line).json();
    assert_eq!(restored["missing_members"], json!(["n3"]));
    assert_eq!(restored["left_out"], json!({"keys": 0, "leases": 0, "claims": 1}));
    eventually("a restored TTL runs out", TIMEOUT, async || run_cli(&cluster, 0, "get brief").code == 3).await;
    cluster.restart(2).await;
    cluster.assert_same_state_hash(&ALL_MEMBERS).await;

    // The member restarts with the restore entry committed, but without the backup file or a later snapshot.
    run_cli(&cluster, 2, "put after yes").assert_exit_code(0);
    cluster.terminate(2).await;
    std::fs::remove_dir_all(cluster.data_dir(2).join("snapshot")).unwrap();
    cluster.restart(2).await;
    assert_eq!(cluster.client(2).read_key("event").await.as_deref(), Some("seen"));
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn recover_works_right_after_a_restore_and_others_can_join() {
    let mut cluster = Cluster::start(1, &[]).await;
    save_old_and_new_backups(&cluster).await;
    // Start afresh: saving the backups created snapshots, which would let the log be purged.
    cluster.kill(0);
    cluster.delete_data_dir(0);
    cluster.restart(0).await;
    run_cli(&cluster, 0, "put color red").assert_exit_code(0);
    let id = cluster.status(0).await["cluster_id"].as_str().unwrap().to_owned();
    run_cli(&cluster, 0, &format!("snapshot restore {} --confirm {id}", path_beside_data_dir(&cluster, "new")))
        .assert_exit_code(0);
    run_cli(&cluster, 0, "put after yes --ttl 1h").assert_exit_code(0);
    cluster.kill(0);
    // Simulate a kill before the snapshot that follows a restore.
    for file in std::fs::read_dir(cluster.data_dir(0).join("snapshot")).unwrap() {
        let file = file.unwrap().path();
        if file.extension().is_some_and(|extension| extension == "snap") {
            std::fs::remove_file(file).unwrap();
        }
    }
    let (old, new) = (path_beside_data_dir(&cluster, "killed"), path_beside_data_dir(&cluster, "data"));
    std::fs::rename(&new, &old).unwrap();
    run_cli(&cluster, 0, &format!("recover --data-dir {old} --into {new} --force-new-cluster --keep-leases"))
        .assert_exit_code(0);
    cluster.restart(0).await;
    let joined = cluster.join_new_member().await;
    for (key, value) in [("color", "blue"), ("after", "yes")] {
        assert_eq!(cluster.client(joined).read_key(key).await.as_deref(), Some(value));
    }

    std::fs::remove_dir_all(format!("{old}/snapshot")).unwrap();
    let said = run_cli(&cluster, 0, &format!("recover --data-dir {old} --into {old}-2 --force-new-cluster"))
        .assert_exit_code(0)
        .stderr;
    assert!(said.contains("this is the state before that restore"), "{said}");
}

#[tokio::test]
async fn restore_defaults_to_the_running_clusters_own_backups() {
    let dir = tempfile::tempdir().unwrap();
    let place = dir.path().to_str().unwrap();
    let settings = ["--backup-to", place];
    let (_other, mut cluster) = tokio::join!(Cluster::start(1, &settings), Cluster::start(1, &settings));
    let count_images =
        || run_cli(&cluster, 0, &format!("backup status --from {place} -o ndjson")).stdout.lines().count();
    eventually("both are backed up", TIMEOUT, async || count_images() >= 2).await;
    let restore = |more: &str| run_cli(&cluster, 0, &format!("restore --from {place} --confirm tenure{more}"));
    assert!(restore(" --at 2999-01-01").assert_exit_code(2).stderr.contains("is in the future"));
    let ran = restore("").assert_exit_code(0);
    assert!(ran.stdout.starts_with(&format!("restored {place}: revision")), "{}", ran.stdout);
    let id = cluster.status(0).await["cluster_id"].as_str().unwrap().trim_start_matches('0').to_owned();
    assert!(ran.stderr.contains(&id), "{}", ran.stderr);

    cluster.kill(0);
    let fresh = path_beside_data_dir(&cluster, "fresh");
    let refused =
        run_cli(&cluster, 0, &format!("restore --from {place} --data-dir {fresh}")).assert_exit_code(1).stderr;
    assert!(refused.contains("choose one with --cluster") && !std::fs::exists(fresh).unwrap(), "{refused}");
}

#[test]
fn conflicting_restore_flags_are_rejected() {
    for (flags, why) in [
        ("--data-dir d --initial-cluster a=https://a:1", "use --name to specify"),
        ("--data-dir d --initial-cluster n1", "is not NAME=URL"),
        ("--data-dir d --initial-cluster n1=https://a:1 --initial-advertise-peer-urls https://b:1", "n1 has the URL"),
        ("--confirm tenure --initial-cluster n1=https://a:1", "cannot be used with"),
    ] {
        let line = format!("snapshot restore file {flags}");
        let said = run_tenure("127.0.0.1:1", &line.split(' ').collect::<Vec<_>>()).assert_exit_code(2).stderr;
        assert!(said.contains(why), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_that_are_up_to_date_notice_a_live_restore() {
    let cluster = Cluster::start(1, &[]).await;
    let address = cluster.client_address(0);
    run_cli(&cluster, 0, "ns add team --host team.example").assert_exit_code(0);
    for (namespace, option, confirmed) in [("default", "", "tenure"), ("team", "--ns team ", "team")] {
        let run = |line: &str| drop(run_cli(&cluster, 0, &format!("{option}{line}")).assert_exit_code(0));
        let file = path_beside_data_dir(&cluster, namespace);
        let etcd = EtcdClient::connect_with_host(&address, &format!("{namespace}.example")).await;
        etcd.put("a", "good").await;
        run(&format!("snapshot save {file}"));
        let seen = etcd.put("a", "bad").await;
        let mut watch = etcd.open_watch().await;
        watch.create(prefix_watch_request("a", 0)).await;
        assert!(watch.next().await.unwrap().created);
        let target = format!("/v1/watch?ns={namespace}&key=a&initial&timeout=30s");
        let mut stream = cluster.client(0).request("GET", &target, "").await;
        let target = format!("/v1/elections/job/observe?ns={namespace}");
        let mut observer = cluster.client(0).request("GET", &target, "").await;

        run(&format!("snapshot restore {file} --confirm {confirmed}"));
        let compacted = watch.next().await.unwrap().compact_revision;
        assert!(compacted > seen);
        assert!(read_until(&mut stream, "good").await.contains(r#""type":"reset""#));

        // A client that was away resumes with the next revision. It may then start again at the compacted one.
        watch.create(prefix_watch_request("a", seen + 1)).await;
        assert!(watch.next().await.unwrap().created);
        assert_eq!(watch.next().await.unwrap().compact_revision, compacted);
        watch.create(prefix_watch_request("a", compacted)).await;
        assert!(watch.next().await.unwrap().created);
        etcd.put("a", "better").await;
        assert_eq!(watch.next().await.unwrap().events.len(), 1);

        cluster.client(0).request("POST", &format!("/v1/elections/job?ns={namespace}&value=next&ttl=1m"), "").await;
        read_until(&mut observer, r#""value":"next""#).await;
    }
}

async fn read_until(stream: &mut reqwest::Response, text: &str) -> String {
    let mut lines = String::new();
    let read = async {
        while !lines.contains(text) {
            lines += str::from_utf8(&stream.chunk().await.unwrap().expect(&lines)).unwrap();
        }
    };
    tokio::time::timeout(TIMEOUT, read).await.expect(text);
    lines
}
