//! Members that have the same `--backup-to`, but do not share the directory.

use super::api::wait_until_restorable;
use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::run::run_tenure;
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(90);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn member_with_a_directory_of_its_own_raises_the_alarm_before_it_leads() {
    let dir = TempDir::new().unwrap();
    let [path, shared, local] = ["backups", "shared", "local"].map(|name| dir.path().join(name));
    // A member resolves the link when it starts, so it keeps that directory, like a host with its own mount.
    let mount = |target| {
        std::fs::create_dir_all(target).unwrap();
        drop(std::fs::remove_file(&path));
        std::os::unix::fs::symlink(target, &path).unwrap();
    };
    mount(&shared);
    let mut cluster = Cluster::start(1, &["--backup-to", path.to_str().unwrap()]).await;
    cluster.client(0).put("day", "monday").await;
    wait_until_restorable(&cluster.client(0)).await;
    assert!(Command::new("cp").arg("-a").args([&shared, &local]).status().unwrap().success());
    cluster.client(0).put("day", "friday").await;
    let sharing = cluster.join_new_member().await;
    mount(&local);
    let separate = cluster.join_new_member().await;
    mount(&shared);

    let has_alarm = async || cluster.status(separate).await["backup_trouble"] == "location";
    eventually("the member finds out", TIMEOUT, has_alarm).await;
    for member in [0, sharing] {
        assert_eq!(cluster.status(member).await["alarms"], json!([]));
    }
    let metrics = cluster.client(separate).request("GET", "/metrics", "").await.text().await.unwrap();
    assert!(metrics.contains("tenure_alarm{alarm=\"backup-behind\"} 1"), "{metrics}");
    let run = |arguments: &[&str]| run_tenure(&cluster.client_address(0), arguments);
    let report = run(&["doctor"]).assert_exit_code(10).stdout;
    assert!(report.contains("the members do not share their backup location"), "{report}");
    for command in ["status", "verify"] {
        let said = run(&["backup", command]).stderr;
        assert!(said.contains("n3: ") && said.contains("Give all members one shared directory"), "{said}");
    }
    // A dry run opens the location anew.
    mount(&local);
    let preview: Value = cluster.client(separate).send("POST /v1/backups/dry-run", "").await.1;
    assert!(preview.to_string().contains("but the namespace was written after that"), "{preview}");

    // Mounting the shared directory in its place is enough, without a restart.
    std::fs::remove_dir_all(&local).unwrap();
    std::os::unix::fs::symlink(&shared, &local).unwrap();
    eventually("the alarm ends", TIMEOUT, async || cluster.status(separate).await["alarms"] == json!([])).await;
}
