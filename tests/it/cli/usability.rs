//! What the command line does for people: verbs, suggestions, and friendlier output that only a terminal gets.

use super::Shell;
use super::destination::start_mock;
use crate::support::start_server;
use tenure_test_support::skip::{is_skipped_unless_linux, is_skipped_without};

fn is_skipped_without_terminal() -> bool {
    is_skipped_unless_linux("output on a terminal", "util-linux's script")
        || is_skipped_without("script", "output on a terminal")
}

/// Returns what a terminal shows for a line of `sh`.
fn run_on_terminal(shell: &Shell, line: &str) -> String {
    shell.run_script(&format!("SHELL=/bin/sh script -qc '{line}' /dev/null")).stdout_text().to_owned()
}

#[test]
fn only_a_terminal_gets_readable_units() {
    if is_skipped_without_terminal() {
        return;
    }
    let node = start_server();
    let shell = Shell::new(&node.url());
    shell.run(&["put", "k", "v", "--ttl", "1h"]).assert_success();
    for (command, on_terminal, in_pipe) in [
        ("ttl k", "(TTL 1h", " left of 3600s"),
        ("ns ls", " of 2.00 GiB", " of 2147483648"),
        ("del missing", "nothing was deleted", "deleted 0, revision 2"),
    ] {
        let line = format!("$TENURE {command}");
        let (shown, piped) = (run_on_terminal(&shell, &line), shell.run_script(&line));
        assert!(shown.contains(on_terminal) && !shown.contains(in_pipe), "{shown}");
        assert!(piped.stdout_text().contains(in_pipe), "{}", piped.stdout_text());
    }
}

#[test]
fn name_that_looks_like_a_verb_is_claimed_with_a_warning() {
    if is_skipped_without_terminal() {
        return;
    }
    let node = start_server();
    let shell = Shell::new(&node.url());
    let wait = "for _ in $(seq 300); do grep -q acquired screen && break; sleep 0.1; done";
    let line = format!(
        "touch screen; ({wait}; $TENURE lock ls >locks; printf '\\003') | \
         SHELL=/bin/sh script -qfc 'exec $TENURE lock show' screen >/dev/null; cat locks screen"
    );
    let output = shell.run_script(&line);
    let shown = output.stdout_text();
    assert!(["\nshow ", "acquired lock", "lock status NAME`"].iter().all(|text| shown.contains(text)), "{shown}");
}

#[test]
fn list_lists_claims_and_never_stands_in_for_a_command() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    for (kind, limit) in [("lock", ""), ("sem", "--limit 2"), ("elect", "")] {
        let run = |line: &str| shell.run_script(&format!("$TENURE {kind} {line}"));
        for listing in ["list -o value", "list li -o value", "-o value list", "-o value ls"] {
            run(&format!("--ttl 30s list {limit} -- $TENURE {kind} {listing}"))
                .assert_success()
                .assert_stdout("list\n");
        }
        for line in ["list -- touch ran", "list --try -- touch ran", "list --ttl 5s", "list --ns default --"] {
            let said = run(line).assert_exit_code(2).stderr;
            assert!(said.contains(&format!("`tenure {kind} --ttl 30s list -- COMMAND`")), "{line}: {said}");
        }
        let said = run("status -- ./job").assert_exit_code(2).stderr;
        assert!(said.contains(&format!("`tenure {kind} --ttl 30s status -- COMMAND`")), "{said}");
        run("status -- -dashed").assert_success();
        assert!(!shell.file_path("ran").exists());
        run(&format!("--ns default list {limit} -- echo held")).assert_success().assert_stdout("held\n");
    }
    let said = shell.run(&["lock", "release", "--", "./job"]).assert_exit_code(2).stderr;
    assert!(said.contains("`tenure lock --ttl 30s release -- COMMAND`"), "{said}");
    shell.run(&["put", "lock", "list", "--"]).assert_success();
}

#[test]
fn adding_a_role_never_replaces_one() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    shell.run(&["role", "create", "dev", "--read", "a/"]).assert_success().assert_stdout("created role dev\n");
    let refused = shell.run(&["role", "add", "dev", "--read", "b/"]).assert_exit_code(1);
    assert!(refused.stderr.contains("role dev already exists"), "{}", refused.stderr);
    assert_eq!(shell.run(&["role", "get", "dev", "-o", "json"]).stdout_json()["rules"][0]["prefix"], "a/");
    shell.run(&["role", "delete", "dev"]).assert_success().assert_stdout("deleted role dev\n");
}

#[test]
fn add_writes_nothing_if_it_cannot_tell_whether_the_name_exists() {
    let (url, requests) =
        start_mock("HTTP/1.1 500 Internal Server Error\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    for line in ["role add dev --read a/", "--ns team guest add ann dev"] {
        assert_ne!(Shell::new(&url).run_script(&format!("$TENURE --timeout 1s {line}")).code, 0);
        let requests: Vec<String> = requests.try_iter().collect();
        assert!(!requests.is_empty() && requests.iter().all(|head| head.starts_with("GET ")), "{requests:?}");
    }
}

#[test]
fn usage_errors_suggest_only_what_the_command_uses() {
    let shell = Shell::new("127.0.0.1:1");
    let complain = |line: &str| shell.run_script(&format!("$TENURE {line}")).assert_exit_code(2).stderr;
    assert!(complain("get k --endpoint a").contains("tenure --endpoints a get k"));
    for line in ["serve --endpoint a", "dev --endpoint a", "cert init --endpoint a"] {
        assert!(!complain(line).contains("--endpoints"), "{line}");
    }
    assert!(complain("user add --pasword x").contains("there is --password-file"));
    for (line, far_fetched) in
        [("lease timetolive 1", "revoke"), ("del a --force", "is --fence"), ("get a --keys-only", "is --key ")]
    {
        let said = complain(line);
        assert!(!said.contains(far_fetched) && !said.contains("similar"), "{said}");
    }
    let said = complain("user creat ann");
    assert!(said.contains("'add'") && !said.contains("'create'"), "{said}");
    assert!(complain("lock show deploy").contains("lock --help` lists the subcommands"));
}
