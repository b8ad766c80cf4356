//! A restore puts the right data into the right cluster, whatever the environment selects.

use super::present::{path, run};
use crate::support::binary_path;
use crate::support::members::Cluster;
use std::process::Command;

fn run_with_prod_exported(cluster: &Cluster, line: &str) -> Option<i32> {
    let mut command = Command::new(binary_path());
    command.env_clear().env("TENURE_ENDPOINTS", cluster.client_address(0)).env("TENURE_NAMESPACE", "prod");
    command.args(line.split(' ')).output().unwrap().status.code()
}

fn run_all(cluster: &Cluster, lines: &[&str]) {
    lines.iter().for_each(|line| drop(run(cluster, line).assert_exit_code(0)));
}

#[tokio::test]
async fn only_a_typed_namespace_narrows_and_never_replaces_the_cluster() {
    let cluster = Cluster::start(1, &[]).await;
    let (whole, part) = (path(&cluster, "whole"), path(&cluster, "part"));
    run_all(&cluster, &["ns add prod", "ns add billing", "--ns billing put invoices 42"]);
    assert_eq!(run_with_prod_exported(&cluster, &format!("snapshot save {whole}")), Some(0));
    run_all(&cluster, &[&format!("--ns prod snapshot save {part}"), "--ns billing del invoices"]);
    let inspect = |file: &str| run(&cluster, &format!("snapshot inspect {file} -o json")).json();
    assert_eq!(
        (&inspect(&whole)["single_namespace"], &inspect(&part)["saved_namespace"]),
        (&false.into(), &"prod".into())
    );

    for flags in ["", "--dry-run", "--delete-namespaces"] {
        let refused = run(&cluster, &format!("snapshot restore {part} --confirm tenure {flags}")).assert_exit_code(4);
        assert!(
            refused.stderr.contains("only the namespace prod") && refused.stderr.contains("--ns"),
            "{}",
            refused.stderr
        );
    }
    assert_eq!(run_with_prod_exported(&cluster, &format!("snapshot restore {whole} --confirm prod")), Some(4));
    assert_eq!(run_with_prod_exported(&cluster, &format!("snapshot restore {whole} --confirm tenure")), Some(0));
    run_all(&cluster, &["--ns billing get invoices"]);

    run(&cluster, "auth enable --user root:pw");
    run_all(&cluster, &["--user root:pw --ns prod user add owner --no-password --role root"]);
    let token = run(&cluster, "--user root:pw --ns prod token add job --as owner").assert_exit_code(0).stdout;
    let save = format!("--token={} snapshot save {part} --force", token.trim());
    assert!(run(&cluster, &save).assert_exit_code(2).stderr.contains("--ns prod"));
    run_all(&cluster, &[&format!("{save} --ns prod")]);
}

#[tokio::test]
async fn another_clusters_backup_replaces_data_only_with_the_targets_id() {
    let (staging, production) = tokio::join!(Cluster::start(1, &[]), Cluster::start(1, &[]));
    let file = path(&staging, "backup");
    run_all(&staging, &["put db staging", "ns add prod", "--ns prod put db staging", &format!("snapshot save {file}")]);
    // A new cluster takes it.
    run_all(&production, &[&format!("snapshot restore {file} --confirm tenure"), "put db production"]);

    let id = production.status(0).await["cluster_id"].as_str().unwrap().to_owned();
    for flags in ["--confirm tenure", "--confirm tenure --dry-run", "--ns prod --confirm prod"] {
        let refused = run(&production, &format!("snapshot restore {file} {flags}")).assert_exit_code(4).stderr;
        assert!(refused.contains(&format!("--confirm {id}")), "{refused}");
    }
    run_all(&production, &[&format!("snapshot restore {file} --ns prod --confirm {id}")]);
    assert_eq!(run(&production, "get db").stdout.trim(), "production");
    run_all(&production, &[&format!("snapshot restore {file} --confirm {id}")]);
    assert_eq!(run(&production, "get db").stdout.trim(), "staging");
}
