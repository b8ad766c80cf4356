//! `cp`, `mv` and `run`, and what the command line answers to common slips.

use super::{Shell, run_to_completion};
use crate::support::{Node, TempDataDir, start_server};

#[test]
fn cp_and_mv_write_all_keys_or_none() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    let fill =
        r#"$TENURE put a/x '{}' --content-type application/json && printf '\377' | $TENURE put "$(printf 'a/\376')""#;
    shell.run_script(fill).assert_success();
    shell.run(&["mv", "a/", "b/", "--dry-run"]).assert_success();
    assert_eq!(shell.run(&["cp", "a/", "b/", "-o", "json"]).assert_success().stdout_json()["copied"], 2);
    assert!(shell.run(&["mv", "a/", "b/"]).assert_exit_code(4).stderr.contains("--overwrite"));
    shell.run(&["mv", "a/", "c/", "--fence", "deploy=1"]).assert_exit_code(4);
    shell.run(&["ttl", "a/x", "--set", "1h"]).assert_success();
    assert!(shell.run(&["mv", "a/", "c/"]).assert_exit_code(1).stderr.contains("--drop-leases"));
    shell.run(&["mv", "a/", "b/", "--overwrite", "--drop-leases"]).assert_success();
    shell.run(&["mv", "a/", "c/"]).assert_exit_code(3);
    assert_eq!(shell.run(&["get", "b/x", "-o", "json"]).stdout_json()["content_type"], "application/json");
    assert_eq!(shell.run_script(r#"$TENURE get "$(printf 'b/\376')""#).assert_success().stdout, b"\xff");
}

#[test]
fn run_passes_the_environment_and_restarts_on_change() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    shell.put("app/db/host", "one");
    let script = r#"echo $DB_HOST; [ $DB_HOST = two ] && exit 42; $TENURE put app/db/host two >/dev/null; sleep 30"#;
    let line = format!("$TENURE run --prefix app/ --restart -- sh -c '{script}'");
    shell.run_script(&line).assert_exit_code(42).assert_stdout("one\ntwo\n");
    shell.put("app/db_host", "three");
    shell.run(&["run", "--prefix", "app/", "--", "echo", "ran"]).assert_exit_code(125).assert_stdout("");
}

#[test]
fn usage_errors_do_not_depend_on_the_environment() {
    let shell = Shell::new("127.0.0.1:1");
    for (words, expected) in [
        (&[][..], "Everyday commands:"),
        (&["lease"], "Commands:"),
        (&["put"], "Usage: tenure put <KEY>"),
        (&["lease", "grant"], "Usage: tenure lease grant <TTL>"),
    ] {
        let with = run_to_completion(shell.build_command().args(words).env("TENURE_FENCE", "a=1"), b"");
        let without = run_to_completion(shell.build_command().args(words).env_remove("TENURE_ENDPOINTS"), b"");
        assert!(with.stderr.contains(expected), "{}", with.stderr);
        assert_eq!(with.assert_exit_code(2).assert_stdout("").stderr, without.stderr);
    }
}

#[test]
fn list_lists_claims_and_never_takes_one() {
    let shell = Shell::new("127.0.0.1:1");
    for command in ["lock", "sem", "elect"] {
        let [list, ls] = ["list", "ls"].map(|verb| shell.run(&[command, verb, "--curl"]).assert_success().stdout);
        assert_eq!(list, ls);
        for verb in ["list", "ls"] {
            shell.run(&[command, verb, "--", "true"]).assert_exit_code(2);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_finds_the_certificate_in_the_members_own_settings() {
    let data = TempDataDir::new();
    let node = Node::start_with_tls(&data, &["--tls-auto"]).await;
    let shell = Shell::new(node.address());
    assert!(shell.run(&["health"]).stdout_text().contains("is unhealthy"));
    let script = format!("TENURE_TLS_AUTO=true TENURE_DATA_DIR='{}' $TENURE health", data.path().display());
    shell.run_script(&script).assert_success();
}
