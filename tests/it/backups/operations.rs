//! Restores and the tasks around them, on a store with namespaces, accounts and secrets.

use super::continuous::wait_until_backed_up;
use crate::support::members::Cluster;
use crate::support::rest_client::Api;
use crate::support::run::{CommandOutput, run_tenure};
use crate::support::{Node, TempDataDir, eventually};
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::process::binary;

fn try_run(node: &Node, line: &str) -> CommandOutput {
    run_tenure(&node.url(), &line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn run(node: &Node, line: &str) -> CommandOutput {
    try_run(node, line).assert_exit_code(0)
}

fn create_dir() -> (TempDir, String) {
    let dir = TempDir::new().unwrap();
    let path = dir.path().display().to_string();
    (dir, path)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restored_namespace_stays_protected_and_its_own_admins_can_manage_it() {
    let (node, (_guard, dir)) = (Node::start().await, create_dir());
    run(&node, "ns add prod");
    run(&node, "--ns prod put k v");
    // The new cluster refuses this token, so it cannot manage it.
    run(&node, "--ns prod token add ci --role root");
    std::fs::write(format!("{dir}/password"), "new").unwrap();
    try_run(&node, "auth enable --user root:cluster");
    for (admin, flags, state) in [("", "", "on"), ("ann", "", "on"), ("root", "", "on"), ("", " --without-auth", "off")]
    {
        if !admin.is_empty() {
            run(&node, &format!("--user root:cluster --ns prod user add {admin}:pw --role root"));
        }
        run(&node, &format!("--user root:cluster --ns prod snapshot save {dir}/s --force"));
        let data = TempDataDir::new();
        let said = run(&node, &format!("snapshot restore {dir}/s --data-dir {}{flags}", data.path().display())).stderr;
        assert!(said.contains(&format!("authentication is {state}")), "{said}");
        let restored = Node::start_with(&data, &[]).await;
        assert_eq!(try_run(&restored, "get k").code == 0, state == "off");
        if !admin.is_empty() {
            run(&restored, &format!("--user {admin}:pw user ls"));
            run(
                &restored,
                &format!("auth reset-root --data-dir {} --password-file {dir}/password", data.path().display()),
            );
            run(&restored, "--user root:new user ls");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_of_default_leaves_other_namespaces_alone() {
    let (_guard, dir) = create_dir();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", &format!("{dir}/b")]).await;
    run(&node, "ns add prod");
    run(&node, "put k old");
    let time = Api::new(&node.url()).mark_log_time().await;
    wait_until_backed_up(&format!("{dir}/b"), &time).await;
    run(&node, &format!("snapshot save {dir}/s"));
    run(&node, "--ns prod put k new");
    for restore in [format!("snapshot restore {dir}/s"), format!("restore --from {dir}/b")] {
        let refused = try_run(&node, &format!("--ns default {restore} --confirm tenure"));
        assert!(refused.code != 0 && refused.stderr.contains("on its own"), "{}", refused.stderr);
    }
    run(&node, &format!("--ns default restore --from {dir}/b --confirm default --prefix k"));
    let said = run(&node, &format!("--ns default restore --from {dir}/b --data-dir {dir}/d")).stderr;
    assert!(said.contains("in the new cluster: default\n"), "{said}");
    run(&node, "--ns prod get k");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn restores_name_what_they_affect_and_dry_runs_change_nothing() {
    let (_guard, dir) = create_dir();
    let mut old = Node::start_with(&TempDataDir::new(), &["--backup-to", &format!("{dir}/b")]).await;
    for line in ["ns add prod", "ns add gone", "put k old", &format!("snapshot save {dir}/s")] {
        run(&old, line);
    }
    wait_until_backed_up(&format!("{dir}/b"), &Api::new(&old.url()).mark_log_time().await).await;
    old.kill();
    let node = Node::start().await;
    for line in ["ns add prod", "ns add late", "put k new", "--ns prod token add ci --role reader"] {
        run(&node, line);
    }
    let effect = |name, action, tokens: &[&str]| json!({ "name": name, "action": action, "revoked_tokens": tokens, "restores_accounts": false, "leases": 0 });
    let id = run(&node, "status -o json").json()["cluster_id"].as_str().unwrap().to_owned();
    let prod = effect("prod", "replace", &["ci"]);
    let all =
        json!([effect("default", "replace", &[]), effect("late", "delete", &[]), prod, effect("gone", "create", &[])]);
    for restore in [format!("snapshot restore {dir}/s"), format!("restore --from {dir}/b")] {
        let plan =
            |flags: &str| run(&node, &format!("{restore} {flags} --dry-run -o json")).json()["namespaces"].take();
        assert_eq!(plan(&format!("--confirm {id} --with-accounts")), all);
        assert_eq!(plan("--ns prod --confirm prod --with-accounts"), json!([prod]));
        assert_eq!(plan(&format!("--data-dir {dir}/d")).as_array().unwrap().len(), 3);
        for wrong in ["--confirm prod", "--confirm tenure", "--ns late --confirm late", &format!("--data-dir {dir}")] {
            assert_ne!(try_run(&node, &format!("{restore} {wrong} --dry-run")).code, 0, "{wrong}");
        }
    }
    assert_eq!(try_run(&node, &format!("restore --from {dir}/b --confirm tenure --prefix k")).code, 4);
    let keys = run(&node, &format!("restore --from {dir}/b --confirm {id} --prefix k --dry-run -o json")).json();
    assert_eq!(keys["written"], 1);
    assert_eq!(run(&node, "get k").stdout.trim(), "new");
    assert!(!Path::new(&dir).join("d").exists());
    let said = run(&node, &format!("snapshot restore {dir}/s --confirm {id}")).stderr;
    assert!(said.contains("about to replace or delete the data in these namespaces: default, late, prod"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn joining_member_and_root_reset_are_audited() {
    let (_guard, dir) = create_dir();
    let log = format!("{dir}/audit");
    let mut cluster = Cluster::start(1, &["--audit-log", &log]).await;
    cluster.set_common_arguments(&[]);
    cluster.join_new_member().await;
    let (address, data) = (cluster.client_address(0), cluster.data_dir(0).display().to_string());
    run_tenure(&address, &["user", "add", "root:old", "--role", "root"]).assert_exit_code(0);
    let password = format!("{dir}/password");
    std::fs::write(&password, "new").unwrap();
    run_tenure(&address, &["auth", "reset-root", "--data-dir", &data, "--password-file", &password])
        .assert_exit_code(0);
    let find = |operation: &str| {
        let text = std::fs::read_to_string(&log).ok()?;
        serde_json::from_str::<Value>(text.lines().find(|line| line.contains(operation))?).ok()
    };
    eventually("the reset is logged", Duration::from_secs(10), async || find("auth_reset_root").is_some()).await;
    assert_eq!(find("auth_reset_root").unwrap()["changed"], Value::Null);
    assert_eq!(find("member_join").unwrap()["on"], json!([{ "member": "n2" }]));
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_is_left_out_of_a_refusal_and_doctor_notes_its_plain_backup() {
    let (_guard, dir) = create_dir();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", &dir]).await;
    run(&node, "ns add prod");
    run(&node, "--ns prod put pin 48291377");
    for is_secret in [false, true] {
        let refused = try_run(&node, "--ns prod incr pin --max 5 -o json");
        assert_eq!((refused.stdout + &refused.stderr).contains("48291377"), !is_secret);
        let report = try_run(&node, "doctor -o ndjson").stdout;
        let finding = report.lines().find(|line| line.contains("backup-unencrypted"));
        assert_eq!(finding.map(|line| line.contains(r#""level":"note""#)), is_secret.then_some(true), "{report}");
        run(&node, "--ns prod secret add pin");
    }
}

#[test]
fn config_check_agrees_with_serve_on_log_levels_and_backup_keys() {
    let (_guard, dir) = create_dir();
    let (file, key) = (format!("{dir}/tenure.toml"), format!("{dir}/key"));
    let settings = format!("log-level = 'INFO,tenure_raft=Debug'\nbackup-to = '{dir}/b'\nbackup-key-file = '{key}'");
    std::fs::write(&file, settings).unwrap();
    for (content, code) in [("a passphrase", 0), ("ssh-ed25519 AAAAC3", 1), ("age1public", 1)] {
        std::fs::write(&key, content).unwrap();
        run_tenure("", &["config", "check", &file]).assert_exit_code(0);
        run_tenure("", &["config", "check", &file, "--strict"]).assert_exit_code(code);
    }
    std::fs::write(&key, "ssh-ed25519 AAAAC3").unwrap();
    std::fs::create_dir_all(format!("{dir}/b/cluster")).unwrap();
    run_tenure("", &["config", "check", &file, "--strict"]).assert_exit_code(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn join_command_is_complete_just_after_recover() {
    let (old, new) = (TempDataDir::new(), TempDataDir::new());
    let mut node = Node::start_with(&old, &[]).await;
    run(&node, "put k v");
    node.stop().await;
    run(
        &node,
        &format!("recover --data-dir {} --into {} --force-new-cluster", old.path().display(), new.path().display()),
    );
    let node = Node::start_with(&new, &[]).await;
    let peer = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let said = run(&node, &format!("member add n2 http://{}", peer.local_addr().unwrap())).stdout;
    assert!(!said.contains("--join ''") && said.contains("--join-token"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn prefix_is_restored_from_the_namespace_of_the_token() {
    let (_guard, dir) = create_dir();
    let node = Node::start_with(&TempDataDir::new(), &["--backup-to", &dir]).await;
    for line in ["ns add prod", "put k foreign", "--ns prod put k own"] {
        run(&node, line);
    }
    let time = Api::new(&node.url()).mark_log_time().await;
    run(&node, "--ns prod put k wrong");
    run(&node, "--ns prod guard k --lock jobs");
    wait_until_backed_up(&dir, &Api::new(&node.url()).mark_log_time().await).await;
    let token = run(&node, "--ns prod token add ci --role root").stdout.trim().to_owned();
    let restore = format!("--token {token} restore --from {dir} --at {time} --confirm prod --prefix k");
    assert!(try_run(&node, &restore).stderr.contains("hold it while you restore"));
    run(&node, &format!("--token {token} lock jobs -- {} {restore}", binary()));
    assert_eq!(run(&node, "--ns prod get k").stdout.trim(), "own");
}
