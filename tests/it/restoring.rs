//! Restoring a cluster as operators do it: with etcd's runbook, with the 0.2.0 runbook, with members missing, and with
//! mistakes.

use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::run::{Ran, tenure};
use serde_json::{Value, json};
use std::time::Duration;

const ALL: [usize; 3] = [0, 1, 2];
const PATIENCE: Duration = Duration::from_secs(60);

fn run(cluster: &Cluster, member: usize, line: &str) -> Ran {
    tenure(&cluster.client_address(member), &line.split_whitespace().collect::<Vec<_>>())
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.data_dir(0).with_file_name(name).display().to_string()
}

async fn wait_for_log(cluster: &Cluster, member: usize, text: &str) {
    eventually(text, PATIENCE, async || cluster.log(member).contains(text)).await;
}

/// Saves the backup `old`, and then `new`, which has a plain key, a key with a TTL and a held lock.
async fn back_up(cluster: &Cluster) {
    eventually("feature level 4", PATIENCE, async || cluster.status(0).await["feature_level"] == 4).await;
    run(cluster, 0, &format!("snapshot save {}", path(cluster, "old"))).exits(0);
    run(cluster, 0, "put color blue").exits(0);
    run(cluster, 0, "put event seen --ttl 1h").exits(0);
    assert!(cluster.client(0).answer("POST", "/v1/locks/deploy?ttl=1h", "").await.status().is_success());
    run(cluster, 0, &format!("snapshot save {}", path(cluster, "new"))).exits(0);
}

fn destroy(cluster: &mut Cluster) {
    for member in ALL {
        cluster.kill(member);
        cluster.wipe(member);
    }
}

async fn lose_cluster() -> Cluster {
    let mut cluster = Cluster::start(3, &[]).await;
    back_up(&cluster).await;
    destroy(&mut cluster);
    cluster
}

fn restore(cluster: &Cluster, member: usize, backup: &str, flags: &str) -> Ran {
    let (file, dir) = (path(cluster, backup), cluster.data_dir(member));
    run(
        cluster,
        member,
        &format!("snapshot restore {file} --name n{} --data-dir {} {flags}", member + 1, dir.display()),
    )
}

fn etcdutl_flags(cluster: &Cluster, member: usize) -> String {
    let members = ALL.map(|member| format!("n{}={}", member + 1, cluster.peer_url(member))).join(",");
    format!(
        "--initial-cluster {members} --initial-cluster-token etcd-cluster-1 --initial-advertise-peer-urls {} \
         --bump-revision 5000000000 --mark-compacted --skip-hash-check=false",
        cluster.peer_url(member)
    )
}

/// Checks that all three members are voters of one cluster, which holds the backup's data and survives the loss of its
/// leader.
async fn assert_one_cluster(cluster: &mut Cluster) {
    cluster.ready(&ALL).await;
    eventually("three voters", PATIENCE, async || run(cluster, 0, "member ls").out.matches("voter").count() == 3).await;
    run(cluster, 0, "put after yes").exits(0);
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let survivor = cluster.client((leader + 1) % 3);
    eventually("the others serve", PATIENCE, async || survivor.get("after").await.is_some()).await;
    cluster.restart(leader).await;
    cluster.one_hash(&ALL).await;
    assert_eq!(survivor.get("color").await.as_deref(), Some("blue"));
}

#[tokio::test]
async fn the_runbook_of_etcd_gives_one_cluster_once_a_majority_has_met() {
    let mut cluster = lose_cluster().await;
    for (member, backup) in ["old", "new", "new"].into_iter().enumerate() {
        restore(&cluster, member, backup, &etcdutl_flags(&cluster, member)).exits(0);
    }
    // Two members with different backups do not form a majority, however long they wait.
    [0, 1].into_iter().for_each(|member| cluster.relaunch(member));
    wait_for_log(&cluster, 1, "was restored from another backup").await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(cluster.client(1).get("color").await, None);
    cluster.restart(2).await;
    assert_eq!(cluster.ended(0).await, Some(1));
    assert!(cluster.log(0).contains("restore the same backup with the same options"));

    cluster.wipe(0);
    restore(&cluster, 0, "new", &etcdutl_flags(&cluster, 0)).exits(0);
    cluster.relaunch(0);
    assert_one_cluster(&mut cluster).await;
    assert_eq!(cluster.client(0).get("event").await.as_deref(), Some("seen"));
    assert!(cluster.status(0).await["revision"].as_i64() > Some(5_000_000_000));
    run(&cluster, 0, "lock deploy --try -- /bin/true").exits(0);

    // A voter that is restored again has forgotten its votes and its log.
    cluster.kill(2);
    cluster.wipe(2);
    restore(&cluster, 2, "new", &etcdutl_flags(&cluster, 2)).exits(0);
    cluster.relaunch(2);
    assert!(cluster.ended_with(2).await.contains("has a member called n3 already"));
}

#[tokio::test]
async fn without_the_flag_restored_and_empty_members_find_each_other() {
    let mut cluster = lose_cluster().await;
    restore(&cluster, 1, "new", "").exits(0);
    let said = restore(&cluster, 2, "new", "").exits(0).error;
    for part in ["1 keys with a lease or TTL, and 2 leases; --keep-leases", "1 claims", "is from 20"] {
        assert!(said.contains(part), "{said}");
    }
    ALL.into_iter().for_each(|member| cluster.relaunch(member));
    assert_one_cluster(&mut cluster).await;
    assert_eq!(cluster.client(0).get("event").await, None);
}

#[tokio::test]
async fn members_that_start_alone_raise_an_alarm_when_they_meet() {
    let mut cluster = lose_cluster().await;
    for member in [0, 1] {
        restore(&cluster, member, "new", "").exits(0);
        cluster.restart(member).await;
        assert!(cluster.log(member).contains("starting without some of the members"));
        cluster.kill(member);
    }
    cluster.restart(0).await;
    cluster.restart(1).await;
    for member in [0, 1] {
        let has_alarm = async || cluster.status(member).await["alarms"].to_string().contains("split-restore");
        eventually("the alarm", PATIENCE, has_alarm).await;
    }
    let examined: Value = serde_json::from_str(&run(&cluster, 0, "doctor -o json").out).unwrap();
    assert_eq!(examined["findings"][0]["check"], "split-restore", "{examined}");

    cluster.kill(1);
    cluster.wipe(1);
    restore(&cluster, 2, "new", "").exits(0);
    [1, 2].into_iter().for_each(|member| cluster.relaunch(member));
    assert_one_cluster(&mut cluster).await;
}

#[tokio::test]
async fn with_authentication_an_empty_member_needs_the_secret() {
    let mut cluster = Cluster::start(3, &[]).await;
    back_up(&cluster).await;
    run(&cluster, 0, "auth enable --user root:pw");
    run(&cluster, 0, &format!("--user root:pw snapshot save {}", path(&cluster, "closed"))).exits(0);
    destroy(&mut cluster);
    for member in [0, 1] {
        restore(&cluster, member, "closed", &etcdutl_flags(&cluster, member)).exits(0);
    }
    ALL.into_iter().for_each(|member| cluster.relaunch(member));
    wait_for_log(&cluster, 2, "this cluster takes nobody in unasked").await;

    let secret = path(&cluster, "secret");
    std::fs::write(&secret, "0123456789abcdef").unwrap();
    cluster.set_all(&["--cluster-secret-file", &secret]);
    for member in ALL {
        cluster.kill(member);
        cluster.relaunch(member);
    }
    cluster.ready(&ALL).await;
    assert_eq!(run(&cluster, 2, "--user root:pw get color").exits(0).out.trim(), "blue");
}

#[tokio::test]
async fn a_member_that_was_away_catches_up_with_a_restore() {
    let mut cluster = Cluster::start(3, &[]).await;
    back_up(&cluster).await;
    run(&cluster, 0, "put brief yes --ttl 3s").exits(0);
    run(&cluster, 0, &format!("snapshot save --force {}", path(&cluster, "new"))).exits(0);
    run(&cluster, 0, "del event").exits(0);
    cluster.one_hash(&ALL).await;
    cluster.terminate(2).await;
    let line = format!("snapshot restore {} --confirm tenure --keep-leases -o json", path(&cluster, "new"));
    let restored = run(&cluster, 0, &line).json();
    assert_eq!(restored["missing_members"], json!(["n3"]));
    assert_eq!(restored["left_out"], json!({"keys": 0, "leases": 0, "claims": 1}));
    eventually("a restored TTL runs out", PATIENCE, async || run(&cluster, 0, "get brief").code == 3).await;
    cluster.restart(2).await;
    cluster.one_hash(&ALL).await;

    // The member restarts with the restore entry committed, but without the backup file or a later snapshot.
    run(&cluster, 2, "put after yes").exits(0);
    cluster.terminate(2).await;
    std::fs::remove_dir_all(cluster.data_dir(2).join("snapshot")).unwrap();
    cluster.restart(2).await;
    assert_eq!(cluster.client(2).get("event").await.as_deref(), Some("seen"));
}

#[tokio::test]
async fn recover_works_right_after_a_restore_and_others_can_join() {
    let mut cluster = Cluster::start(1, &[]).await;
    back_up(&cluster).await;
    // Start afresh: saving the backups created snapshots, which would let the log be purged.
    cluster.kill(0);
    cluster.wipe(0);
    cluster.restart(0).await;
    run(&cluster, 0, "put color red").exits(0);
    run(&cluster, 0, &format!("snapshot restore {} --confirm tenure", path(&cluster, "new"))).exits(0);
    run(&cluster, 0, "put after yes --ttl 1h").exits(0);
    cluster.kill(0);
    // Simulate a kill before the snapshot that follows a restore.
    for file in std::fs::read_dir(cluster.data_dir(0).join("snapshot")).unwrap() {
        let file = file.unwrap().path();
        if file.extension().is_some_and(|extension| extension == "snap") {
            std::fs::remove_file(file).unwrap();
        }
    }
    let (old, new) = (path(&cluster, "killed"), path(&cluster, "data"));
    std::fs::rename(&new, &old).unwrap();
    run(&cluster, 0, &format!("recover --data-dir {old} --into {new} --force-new-cluster --keep-leases")).exits(0);
    cluster.restart(0).await;
    let joined = cluster.join().await;
    for (key, value) in [("color", "blue"), ("after", "yes")] {
        assert_eq!(cluster.client(joined).get(key).await.as_deref(), Some(value));
    }

    std::fs::remove_dir_all(format!("{old}/snapshot")).unwrap();
    let said = run(&cluster, 0, &format!("recover --data-dir {old} --into {old}-2 --force-new-cluster")).exits(0).error;
    assert!(said.contains("this is the state before that restore"), "{said}");
}

#[tokio::test]
async fn among_backups_of_several_clusters_the_running_one_is_the_default() {
    let dir = tempfile::tempdir().unwrap();
    let place = dir.path().to_str().unwrap();
    let settings = ["--backup-to", place];
    let (_other, mut cluster) = tokio::join!(Cluster::start(1, &settings), Cluster::start(1, &settings));
    let count_images = || run(&cluster, 0, &format!("backup status --from {place} -o ndjson")).out.lines().count();
    eventually("both are backed up", PATIENCE, async || count_images() >= 2).await;
    let ran = run(&cluster, 0, &format!("restore --from {place} --confirm tenure --at 2999-01-01")).exits(0);
    assert!(ran.out.starts_with(&format!("restored {place}: revision")), "{}", ran.out);
    let id = cluster.status(0).await["cluster_id"].as_str().unwrap().trim_start_matches('0').to_owned();
    assert!(ran.error.contains("is in the future") && ran.error.contains(&id), "{}", ran.error);

    cluster.kill(0);
    let fresh = path(&cluster, "fresh");
    let refused = run(&cluster, 0, &format!("restore --from {place} --data-dir {fresh}")).exits(1).error;
    assert!(refused.contains("choose one with --cluster") && !std::fs::exists(fresh).unwrap(), "{refused}");
}

#[test]
fn flags_that_contradict_each_other_are_refused() {
    for (flags, why) in [
        ("--data-dir d --initial-cluster a=https://a:1", "say with --name"),
        ("--data-dir d --initial-cluster n1", "is not NAME=URL"),
        ("--data-dir d --initial-cluster n1=https://a:1 --initial-advertise-peer-urls https://b:1", "n1 has the URL"),
        ("--confirm tenure --initial-cluster n1=https://a:1", "cannot be used with"),
    ] {
        let line = format!("snapshot restore file {flags}");
        let said = tenure("127.0.0.1:1", &line.split(' ').collect::<Vec<_>>()).exits(2).error;
        assert!(said.contains(why), "{said}");
    }
}
