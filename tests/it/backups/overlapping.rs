//! Restores that overlap, the files that they leave, and a member that lacks such a file.

use super::present::{path, run};
use crate::support::eventually;
use crate::support::members::Cluster;
use futures_util::future::join_all;
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

fn list_snapshot_files(cluster: &Cluster, member: usize, extension: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(cluster.data_dir(member).join("snapshot")).unwrap().map(|file| file.unwrap().path());
    files.filter(|file| file.extension().is_some_and(|found| found == extension)).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restores_through_different_members_all_succeed_and_leave_no_file() {
    let mut cluster = Cluster::start(3, &[]).await;
    let clients = [0, 1, 2].map(|member| cluster.client(member));
    for line in ["ns add large", "ns add small", &format!("--ns large put padding {}", "x".repeat(100_000))] {
        run(&cluster, line).assert_exit_code(0);
    }
    for round in 0..5 {
        let mut backups = Vec::new();
        for name in ["large", "small"] {
            run(&cluster, &format!("--ns {name} put round {round}")).assert_exit_code(0);
            backups.push((name, clients[0].get_bytes(&format!("/v1/snapshot?ns={name}")).await));
            run(&cluster, &format!("--ns {name} put round damaged")).assert_exit_code(0);
        }
        // The third member restores the same file as the first.
        let restores = clients.iter().zip(backups.iter().cycle()).map(async |(client, (name, backup))| {
            let restored = client.post_bytes(&format!("/v1/restore?ns={name}&confirm={name}"), backup.clone()).await;
            assert_eq!(restored.status(), 200, "{}", restored.text().await.unwrap());
        });
        join_all(restores).await;
        for name in ["large", "small"] {
            assert_eq!(run(&cluster, &format!("--ns {name} get round")).stdout.trim(), round.to_string());
        }
    }

    (0..3).for_each(|member| cluster.kill(member));
    (0..3).for_each(|member| cluster.launch(member));
    cluster.wait_until_ready(&[0, 1, 2]).await;
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    run(&cluster, "compact --erase --yes").assert_exit_code(0);
    assert!((0..3).all(|member| list_snapshot_files(&cluster, member, "staged").is_empty()));
}

#[tokio::test]
async fn refused_restore_leaves_no_file() {
    let cluster = Cluster::start(1, &[]).await;
    run(&cluster, "ns add team").assert_exit_code(0);
    let backup = cluster.client(0).get_bytes("/v1/snapshot?ns=team").await;
    assert_eq!(cluster.client(0).post_bytes("/v1/restore?confirm=tenure", backup).await.status(), 412);
    assert!(list_snapshot_files(&cluster, 0, "staged").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn members_that_lack_a_restores_file_name_it_and_go_on_once_one_has_it() {
    let mut cluster = Cluster::start(3, &[]).await;
    let file = path(&cluster, "backup");
    for line in ["ns add team", "--ns team put color blue"] {
        run(&cluster, line).assert_exit_code(0);
    }
    let digest = run(&cluster, &format!("--ns team snapshot save {file} -o json")).json()["sha256"].clone();
    run(&cluster, &format!("--ns team snapshot restore {file} --confirm team")).assert_exit_code(0);
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
    for member in 0..3 {
        cluster.kill(member);
        for lost in ["staged", "snap"].iter().flat_map(|extension| list_snapshot_files(&cluster, member, extension)) {
            std::fs::remove_file(lost).unwrap();
        }
    }
    (0..3).for_each(|member| cluster.launch(member));

    let digest = digest.as_str().unwrap();
    eventually("doctor names the file", TIMEOUT, async || run(&cluster, "doctor").stdout.contains(digest)).await;
    eventually("the alarm is on", TIMEOUT, async || cluster.status(0).await["alarms"] == json!(["apply-stalled"]))
        .await;

    // These are the steps of the runbook.
    let staged = cluster.data_dir(0).join(format!("snapshot/{digest}.staged"));
    std::fs::copy(&file, staged.with_extension("copy")).unwrap();
    std::fs::rename(staged.with_extension("copy"), staged).unwrap();
    cluster.wait_until_ready(&[0, 1, 2]).await;
    assert_eq!(run(&cluster, "--ns team get color").stdout.trim(), "blue");
    assert_eq!(cluster.status(0).await["alarms"], json!([]));
}
