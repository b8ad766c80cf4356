//! A restore takes back data, and leaves accounts, rules and locks as they are now.

use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::pick;
use crate::support::run::{CommandOutput, run_tenure};
use serde_json::{Value, json};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const ROOT: &str = "--user root:pw";

pub(super) fn run(cluster: &Cluster, line: &str) -> CommandOutput {
    run_tenure(&cluster.client_address(0), &line.split_whitespace().collect::<Vec<_>>())
}

/// Runs commands as root, which must succeed. Returns the output of the last.
fn administer(cluster: &Cluster, lines: &[&str]) -> String {
    let outputs = lines.iter().map(|line| run(cluster, &format!("{ROOT} {line}")).assert_exit_code(0).stdout);
    outputs.fold(String::new(), |_, output| output.trim().to_owned())
}

pub(super) fn path(cluster: &Cluster, name: &str) -> String {
    cluster.data_dir(0).with_file_name(name).display().to_string()
}

/// Returns a named token of the user `app`.
fn set_up_accounts(cluster: &Cluster) -> String {
    run(cluster, "auth enable --user root:pw");
    administer(
        cluster,
        &[
            "role add app --read app/",
            "user add leaver:pw --role app",
            "user add shop:leaked --role app",
            "user add app --no-password --role app",
            "put app/key good",
            "put app/cart full --ttl 30d",
            "guard old/ --lock old",
            "token add first --as app",
        ],
    )
}

/// Changes everything that must stay, and damages the data. Returns a new token.
fn decide_and_damage(cluster: &Cluster, token: &str) -> String {
    administer(
        cluster,
        &[
            "user remove leaver",
            "user passwd shop:rotated",
            &format!("token revoke -- {token}"),
            "guard old/ --remove",
            "guard jobs/ --lock jobs",
            "secret add app/key",
            "maintenance web/1 patching --allow-unknown",
            "put app/key bad",
            "del app/cart",
            "token add second --as app",
        ],
    )
}

fn assert_only_data_is_back(cluster: &Cluster, revoked: &str, token: &str) {
    let read = |login: &str| run(cluster, &format!("{login} get app/key"));
    for login in ["--user leaver:pw", "--user shop:leaked", &format!("--token={revoked}"), ""] {
        read(login).assert_exit_code(6);
    }
    for login in ["--user shop:rotated", &format!("--token={token}")] {
        assert_eq!(read(login).assert_exit_code(0).stdout.trim(), "good");
    }
    assert!(administer(cluster, &["ttl app/cart"]).contains("of 2592000s"));
    assert!(!administer(cluster, &["history app/key"]).contains("good"));
    administer(cluster, &["put old/a free"]);
    run(cluster, &format!("{ROOT} put jobs/a unfenced")).assert_exit_code(4);
    assert!(run(cluster, &format!("{ROOT} put services/web/1 up")).stderr.contains("maintenance"));
}

#[tokio::test]
async fn running_cluster_keeps_its_accounts_and_rules() {
    let cluster = Cluster::start(1, &[]).await;
    let (revoked, file) = (set_up_accounts(&cluster), path(&cluster, "backup"));
    administer(&cluster, &[&format!("snapshot save {file}")]);
    let token = decide_and_damage(&cluster, &revoked);
    let restore = format!("snapshot restore {file} --confirm tenure -o json");

    let planned: Value = serde_json::from_str(&administer(&cluster, &[&format!("{restore} --dry-run")])).unwrap();
    let effect =
        json!({"name": "default", "action": "replace", "restores_accounts": false, "revoked_tokens": [], "leases": 1});
    assert_eq!((&planned["keeps_present"], &planned["namespaces"]), (&json!(true), &json!([effect])));
    assert!(administer(&cluster, &[&restore]).contains(r#""restored_accounts":[]"#));
    assert_only_data_is_back(&cluster, &revoked, &token);

    let output = administer(&cluster, &[&format!("{restore} --with-accounts --drop-leases")]);
    assert!(output.contains(r#""restored_accounts":["default"]"#), "{output}");
    run(&cluster, "--user leaver:pw get app/key").assert_exit_code(0);
    run(&cluster, &format!("--token={token} get app/key")).assert_exit_code(6);
    run(&cluster, &format!("{ROOT} get app/cart")).assert_exit_code(3);
    run(&cluster, &format!("{ROOT} put jobs/a unfenced")).assert_exit_code(4);
}

#[tokio::test]
async fn restored_value_stays_secret_after_its_schema_has_dropped_the_field() {
    let cluster = Cluster::start(1, &[]).await;
    let (file, schema) = (path(&cluster, "backup"), "put _tenure/schemas/app/");
    let hiding = format!(r#"{schema} {{"properties":{{"pw":{{"writeOnly":true}}}}}}"#);
    administer(&cluster, &[&hiding, "put app/pw canary", "put app/host plain", &format!("snapshot save {file}")]);
    administer(
        &cluster,
        &["del app/pw", &format!("{schema} {{}}"), &format!("snapshot restore {file} --confirm tenure")],
    );
    administer(&cluster, &["put other 1", "compact --keep-revisions 0"]);
    let listing = cluster.client(0).with_header("tenure-secrets", "mask").get("/v1/kv?prefix=app/").await;
    assert_eq!((&listing["items"][0]["value"], &listing["items"][1]["secret"]), (&json!("plain"), &json!(true)));
    assert!(administer(&cluster, &["put app/pw public", "history app/pw"]).contains("public"));
}

#[tokio::test]
async fn fresh_directory_gets_the_newest_accounts_and_rules_for_an_earlier_moment() {
    let place = tempfile::tempdir().unwrap();
    let place = place.path().to_str().unwrap();
    let mut cluster = Cluster::start(1, &["--backup-to", place]).await;
    let revoked = set_up_accounts(&cluster);
    let count_restored_keys = || {
        let line = format!("restore --from {place} --data-dir {} --dry-run -o json", path(&cluster, "unused"));
        let planned: Value = serde_json::from_str(&run(&cluster, &line).stdout).unwrap_or_default();
        (planned["keys"].as_u64(), planned["backup_time"].as_str().unwrap_or_default().to_owned())
    };
    administer(&cluster, &["put marker 1"]);
    eventually("the good state is backed up", TIMEOUT, async || count_restored_keys().0 == Some(4)).await;
    let moment = count_restored_keys().1;
    let token = decide_and_damage(&cluster, &revoked);
    administer(&cluster, &["put marker2 1", "put marker3 1"]);
    eventually("the damage is backed up", TIMEOUT, async || count_restored_keys().0 == Some(7)).await;

    cluster.kill(0);
    cluster.delete_data_dir(0);
    let dir = cluster.data_dir(0);
    run(&cluster, &format!("restore --from {place} --at {moment} --data-dir {}", dir.display())).assert_exit_code(0);
    cluster.restart(0).await;
    assert_only_data_is_back(&cluster, &revoked, &token);
}

async fn claim(cluster: &Cluster, target: &str) -> (u16, Value) {
    let response = cluster.client(0).request("POST", target, "").await;
    (response.status().as_u16(), serde_json::from_slice(&response.bytes().await.unwrap()).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn holder_and_waiter_go_on_through_a_restore() {
    let cluster = Cluster::start(3, &[]).await;
    let file = path(&cluster, "backup");
    run(&cluster, "put color blue").assert_exit_code(0);
    run(&cluster, &format!("snapshot save {file}")).assert_exit_code(0);
    let (_, held) = claim(&cluster, "/v1/locks/deploy?ttl=1h").await;
    let waiter = claim(&cluster, "/v1/locks/deploy?ttl=1h&wait=50s");
    let restore_and_release = async {
        let count_claims = || run(&cluster, "get --prefix _tenure/locks/ -o ndjson").stdout.lines().count();
        eventually("the waiter has queued", TIMEOUT, async || count_claims() == 2).await;
        run(&cluster, &format!("snapshot restore {file} --confirm tenure")).assert_exit_code(0);
        run(&cluster, "lock deploy --try -- true").assert_exit_code(5);
        run(&cluster, "lock other --try -- true").assert_exit_code(0);
        run(&cluster, &format!("put color red --fence deploy={}", held["token"])).assert_exit_code(0);
        run(&cluster, &format!("lease revoke {}", held["lease"].as_str().unwrap())).assert_exit_code(0);
    };
    let ((status, next), ()) = tokio::join!(waiter, restore_and_release);
    assert!(status < 300 && next["token"].as_i64() > held["token"].as_i64(), "{next}");
    cluster.assert_same_state_hash(&[0, 1, 2]).await;
}

#[tokio::test]
async fn keys_on_leases_and_instances_stay_as_they_are() {
    let cluster = Cluster::start(1, &[]).await;
    let (api, file) = (cluster.client(0), path(&cluster, "backup"));
    let start = async |name: &str| {
        let lease =
            run(&cluster, "lease grant 1h -o json").assert_exit_code(0).json()["id"].as_str().unwrap().to_owned();
        run(&cluster, &format!("put leader {name} --lease {lease}")).assert_exit_code(0);
        api.expect_status(201, &format!("PUT /v1/services/web/{name}?ttl=1h"), "127.0.0.1:80").await;
        lease
    };
    let old = start("old").await;
    for line in [&format!("snapshot save {file}"), &format!("lease revoke {old}"), "del services/web/old"] {
        run(&cluster, line).assert_exit_code(0);
    }
    start("new").await;
    let list = async || {
        let listed = api.get("/v1/kv?prefix=").await;
        let describe = |entry| pick(entry, &["key", "value", "lease", "create_revision", "mod_revision", "version"]);
        listed["items"].as_array().unwrap().iter().map(describe).collect::<Vec<_>>()
    };
    let (running, restore) = (list().await, format!("snapshot restore {file} --confirm tenure"));

    assert_eq!(run(&cluster, &format!("{restore} --dry-run -o json")).json()["namespaces"][0]["leases"], 0);
    let said = run(&cluster, &restore).assert_exit_code(0).stderr;
    assert!(said.contains("skipped 1 key") && said.contains("--keep-leases"), "{said}");
    assert_eq!(list().await, running);

    run(&cluster, &format!("{restore} --keep-leases")).assert_exit_code(0);
    let with_former = list().await;
    assert_eq!((&with_former[..2], &with_former[2][0]), (&running[..], &json!("services/web/old")));
}

#[tokio::test]
async fn restore_names_the_guards_and_schemas_that_differ_from_the_backups() {
    let cluster = Cluster::start(1, &[]).await;
    let (file, schema) = (path(&cluster, "backup"), "put _tenure/schemas/shop/");
    for line in [
        "guard old/ --lock deploy",
        "guard same/ --lock deploy",
        &format!("{schema} {{}}"),
        &format!("snapshot save {file}"),
        "guard old/ --remove",
        "guard new/ --lock deploy",
        &format!(r#"{schema} {{"maxProperties":9}}"#),
    ] {
        run(&cluster, line).assert_exit_code(0);
    }
    let rule = |kind, prefix, change| json!({"namespace": "default", "kind": kind, "prefix": prefix, "change": change});
    let expected =
        json!([rule("guard", "new/", "added"), rule("guard", "old/", "removed"), rule("schema", "shop/", "changed")]);
    for flags in ["--dry-run", ""] {
        let restore = format!("snapshot restore {file} --confirm tenure {flags}");
        assert_eq!(run(&cluster, &format!("{restore} -o json")).assert_exit_code(0).json()["kept_rules"], expected);
        let said = run(&cluster, &restore).assert_exit_code(0).stderr;
        assert!(["guard of new/", "guard of old/", "schema of shop/"].iter().all(|it| said.contains(it)), "{said}");
    }
}

#[tokio::test]
async fn fresh_directory_grants_no_claim_while_an_old_holder_may_run() {
    let mut cluster = Cluster::start(1, &[]).await;
    let file = path(&cluster, "backup");
    let (_, held) = claim(&cluster, "/v1/locks/known?ttl=1h").await;
    for line in ["role add job --take-lock job", "user add job:pw --role job", &format!("snapshot save {file}")] {
        run(&cluster, line).assert_exit_code(0);
    }
    cluster.kill(0);
    cluster.delete_data_dir(0);
    run(&cluster, &format!("snapshot restore {file} --data-dir {}", cluster.data_dir(0).display())).assert_exit_code(0);
    cluster.restart(0).await;

    let tries = ["lock unknown --try -- true", "sem pool --limit 3 --try -- true", "lock known --try -- true"];
    tries.iter().for_each(|line| drop(run(&cluster, line).assert_exit_code(5)));
    run(&cluster, &format!("put color red --fence known={}", held["token"])).assert_exit_code(4);

    run(&cluster, "auth enable --user root:pw");
    run(&cluster, "--user job:pw lock job --try -- true").assert_exit_code(5);
    administer(&cluster, &["auth disable"]);

    // This ends the hold as its expiry would.
    let hold = run(&cluster, "get _tenure/restored -o json").json();
    run(&cluster, &format!("lease revoke {}", hold["lease"].as_str().unwrap())).assert_exit_code(0);
    assert_eq!(tries.map(|line| run(&cluster, line).code), [0, 0, 5]);
}

#[tokio::test]
async fn namespace_keeps_authentication_as_a_cluster_of_its_own() {
    let mut cluster = Cluster::start(1, &[]).await;
    let (open, closed) = (path(&cluster, "open"), path(&cluster, "closed"));
    for line in ["ns add team", "--ns team put key hunter2", &format!("--ns team snapshot save {open}")] {
        run(&cluster, line).assert_exit_code(0);
    }
    run(&cluster, "auth enable --user root:pw");
    administer(&cluster, &[&format!("--ns team snapshot save {closed}")]);
    let whole = path(&cluster, "whole");
    administer(&cluster, &[&format!("snapshot save {whole}")]);
    for (file, flags, code) in [
        (&closed, "", 6),
        (&whole, "--ns team", 6),
        (&whole, "--ns team --without-auth", 0),
        (&closed, "--without-auth", 0),
        (&open, "", 0),
    ] {
        cluster.kill(0);
        cluster.delete_data_dir(0);
        let dir = cluster.data_dir(0);
        run(&cluster, &format!("snapshot restore {file} --data-dir {} {flags}", dir.display())).assert_exit_code(0);
        cluster.restart(0).await;
        run(&cluster, "get key").assert_exit_code(code);
    }
}
