//! Every text file may be UTF-16, as Windows PowerShell writes it. Values are never decoded.

use crate::cli::Shell;
use crate::support::start_server;
use serde_json::json;

fn write_utf16(shell: &Shell, name: &str, text: &str) -> Vec<u8> {
    let bytes: Vec<u8> = format!("\u{feff}{text}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let path = shell.file_path(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, &bytes).unwrap();
    bytes
}

#[test]
fn password_token_and_context_files_may_be_utf16() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    let run = |line: &str| shell.run_script(&format!("$TENURE {line}")).assert_success();
    write_utf16(&shell, "ann.pw", "gr\u{fc}n");
    run("auth enable --user root:rootpw");
    run("user add ann --new-password-file ann.pw --role reader");
    write_utf16(&shell, "token", run("token add bot --role reader").stdout_text().trim());
    write_utf16(&shell, ".config/tenure/config.toml", "[contexts.win]\r\nuser = 'ann'");
    for (options, user) in [
        ("--user ann:gr\u{fc}n", "ann"),
        ("--user ann --password-file ann.pw", "ann"),
        ("--context win --password-file ann.pw", "ann"),
        ("--token-file token", "bot"),
    ] {
        assert_eq!(run(&format!("{options} whoami -o json")).stdout_json()["user"], user, "{options}");
    }
    run("token revoke - <token");

    std::fs::write(shell.file_path("unmarked"), b"s\x003\0c\0").unwrap();
    for options in ["--user ann --password-file unmarked", "--token-file unmarked"] {
        let said = shell.run_script(&format!("$TENURE {options} whoami")).assert_exit_code(2).stderr;
        assert!(said.contains("unmarked: line 1") && said.contains("save the file as UTF-8"), "{said}");
    }
}

#[test]
fn transactions_patches_and_templates_are_decoded_but_values_are_not() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    write_utf16(&shell, "txn.json", r#"{"then": [{"put": {"key": "k", "value": "{}"}}]}"#);
    shell.run(&["txn", "--file", "txn.json"]).assert_success();
    let patch = write_utf16(&shell, "patch.json", r#"{"n": 1}"#);
    shell.run_with_stdin(&patch, &["patch", "k", "-"]).assert_success();
    assert_eq!(shell.run(&["get", "k"]).stdout_json(), json!({"n": 1}));
    shell.put("n", "7");
    for (template, expected) in [("{{ key('n') }}", "7\r\n"), (r#"{{ "\ufeff" | safe }}a"#, "\u{feff}a\r\n")] {
        write_utf16(&shell, "t.j2", template);
        shell.run(&["render", "t.j2"]).assert_success().assert_stdout(expected);
    }
    shell.run(&["put", "raw", "@patch.json"]).assert_success();
    assert_eq!(shell.run(&["get", "raw"]).stdout, patch);
}
