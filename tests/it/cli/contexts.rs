//! `tenure context` edits the file that the other commands read.

use super::Shell;
use crate::support::start_server;
use serde_json::json;
use std::fs;

const FILE: &str = ".config/tenure/config.toml";

#[test]
fn commands_follow_the_context_that_was_saved_and_selected() {
    let node = start_server();
    let shell = Shell::new("");
    let url = node.url();
    shell.run(&["context", "set", "a.b", "--endpoints", &url]).assert_success().assert_stdout("created context a.b\n");
    shell.run(&["context", "use", "a.b"]).assert_success().assert_stdout("switched to context a.b\n");
    shell.run(&["ns", "add", "team"]).assert_success();
    shell.run(&["context", "set", "a.b", "--ns", "team", "--timeout", "1m"]).assert_stdout("updated context a.b\n");
    shell.put("where", "team");
    shell.run(&["get", "where", "--ns", "team"]).assert_success().assert_stdout("team");
    shell.run(&["context", "set", "a.b", "--unset", "ns"]).assert_success();
    shell.run(&["get", "where"]).assert_exit_code(3);

    let listed = shell.run(&["context", "ls", "-o", "json"]).assert_success().stdout_json();
    let context = &listed["contexts"][0];
    assert_eq!(
        [&context["name"], &context["current"], &context["endpoints"]],
        [&json!("a.b"), &json!(true), &json!([url])]
    );
    shell.run(&["context", "use", "--none"]).assert_success();
    assert_eq!(shell.run(&["context", "ls", "-o", "ndjson"]).stdout_json()["current"], false);
    shell.run(&["context", "use", "a.b"]).assert_success();
    shell.run(&["context", "remove", "a.b"]).assert_success();
    // A `current` that names no context would make every command fail.
    shell.run(&["get", "where", "--endpoints", &url, "--ns", "team"]).assert_success();
}

#[test]
fn an_edit_keeps_comments_and_saves_nothing_from_the_environment() {
    let shell = Shell::new("127.0.0.1:1");
    fs::create_dir_all(shell.file_path(".config/tenure")).unwrap();
    let before = "# Mine.\ncurrent = \"prod\" # For now.\n[contexts.prod]\nnamespace = \"a\" # Ask first.\nuser = \"ann:canary\"\n";
    fs::write(shell.file_path(FILE), before).unwrap();
    shell.run_script("TENURE_TOKEN=secret $TENURE context set prod --ns b").assert_success();
    assert_eq!(fs::read_to_string(shell.file_path(FILE)).unwrap(), before.replace("\"a\"", "\"b\""));
    let used = shell.run(&["context", "use", "prod"]).assert_success();
    assert!(used.stderr.contains("unset TENURE_ENDPOINTS"), "{}", used.stderr);
    for args in [&["context", "ls"][..], &["context", "show"], &["context", "ls", "-o", "json"]] {
        let shown = shell.run(args).assert_success();
        assert!(shown.stdout_text().contains("ann") && !shown.stdout_text().contains("canary"), "{args:?}");
        assert!(shown.stderr.contains("unset TENURE_ENDPOINTS"), "{}", shown.stderr);
    }
    assert!(fs::read_to_string(shell.file_path(FILE)).unwrap().contains("# For now."));
    shell.run(&["context", "remove", "prod"]).assert_success();
    assert_eq!(fs::read_to_string(shell.file_path(FILE)).unwrap().trim(), "# Mine.");
}

#[test]
fn switch_that_a_variable_would_override_is_refused() {
    let shell = Shell::new("127.0.0.1:1");
    shell.run(&["context", "set", "staging", "--endpoints", "127.0.0.1:2"]).assert_success();
    assert!(shell.run(&["context", "use", "staging"]).assert_exit_code(2).stderr.contains("unset TENURE_ENDPOINTS"));
    assert!(!fs::read_to_string(shell.file_path(FILE)).unwrap().contains("current"));
    shell.run_script("TENURE_ENDPOINTS=http://127.0.0.1:2 $TENURE context use staging").assert_success();
}

#[test]
fn a_refused_edit_changes_nothing() {
    let shell = Shell::new("");
    shell.run(&["context", "set", "prod", "--ns", "default"]).assert_success();
    let before = fs::read(shell.file_path(FILE)).unwrap();
    for (line, code) in [
        ("set prod", 2),
        ("set prod --user ann:canary", 2),
        ("set prod --token canary", 2),
        ("set prod --endpoints http://ann:canary@host", 2),
        ("set prod --ns Upper", 2),
        ("set prod --timeout 0", 2),
        ("set prod --ca missing.crt", 1),
        ("use other", 2),
        ("remove other", 2),
    ] {
        let refused = shell.run_script(&format!("$TENURE context {line}")).assert_exit_code(code);
        assert!(!refused.stderr.contains("canary"), "{}", refused.stderr);
        assert_eq!(fs::read(shell.file_path(FILE)).unwrap(), before, "{line}");
    }
}

#[test]
fn concurrent_edits_are_all_kept() {
    let shell = Shell::new("");
    shell.run_script("for n in 1 2 3 4 5 6 7 8; do $TENURE context set c$n --ns a & done; wait").assert_success();
    let listed = shell.run(&["context", "ls", "-o", "json"]).assert_success().stdout_json();
    assert_eq!(listed["contexts"].as_array().unwrap().len(), 8);
}
