//! Users' bytes survive printed files and `--curl` lines, and never reach a terminal as control characters.

use super::Shell;
use crate::support::start_server;
use base64::prelude::*;
use rand::prelude::*;
use serde_json::json;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use tenure_commands::client::Entry;
use tenure_test_support::settings::{choose_seed, short_or_long};
use tenure_test_support::skip::{is_skipped_unless_linux, is_skipped_without};

type KeyValues = BTreeMap<Vec<u8>, Vec<u8>>;

/// Returns two to five random fragments that are special to shells, URLs or file formats.
fn random_special_bytes(rng: &mut StdRng) -> Vec<u8> {
    let pieces = b"---|-v|\r\n|\n|\t| |'|\"|\\|%s|%2F|$a|`|#|?|&|+|/|..|[1-2]|{a,b}|5432|\x1b|\xc3\xbc|\xc2\x85|\xff";
    let pieces: Vec<&[u8]> = pieces.split(|byte| *byte == b'|').collect();
    (0..rng.random_range(2..6)).flat_map(|_| pieces.choose(rng).unwrap().to_vec()).collect()
}

fn export_key_values(shell: &Shell, prefix: &str) -> KeyValues {
    let export = shell.run(&["export", prefix][..if prefix.is_empty() { 1 } else { 2 }]).assert_success();
    let entries = export.stdout_text().lines().map(|line| serde_json::from_str::<Entry>(line).unwrap());
    entries.map(|entry| (entry.key_bytes()[prefix.len()..].to_vec(), entry.value_bytes())).collect()
}

#[test]
fn import_detects_and_round_trips_every_json_output_format() {
    let (node, mut rng) = (start_server(), StdRng::seed_from_u64(choose_seed("printed formats")));
    let shell = Shell::new(&node.url());
    let mut pairs: KeyValues =
        (0..300).map(|_| (random_special_bytes(&mut rng), random_special_bytes(&mut rng))).collect();
    // The first line is longer than what an import reads at once.
    pairs.insert(vec![0], vec![b'x'; 200_000]);
    let entry = |(key, value)| json!({"key_base64": BASE64_STANDARD.encode(key), "value_base64": BASE64_STANDARD.encode(value)});
    let array = serde_json::to_vec_pretty(&pairs.iter().map(entry).collect::<Vec<_>>()).unwrap();
    shell.run_with_stdin(&array, &["import", "--prefix", "a/"]).assert_success();
    let formats = [
        ("export a/", "ndjson"),
        ("get --prefix a/ -o ndjson", "ndjson"),
        ("get --prefix a/ -o json", "entries"),
        ("ls a/ --recursive -o json", "entries"),
    ];
    for (at, (printing, format)) in formats.into_iter().enumerate() {
        let imported =
            shell.run_script(&format!("$TENURE {printing} | $TENURE import --prefix {at}/")).assert_success();
        assert_eq!(imported.stderr, format!("detected the format of standard input: {format}\n"));
        assert!(export_key_values(&shell, &format!("{at}/a/")) == pairs, "{printing}");
    }
    shell.run(&["put", "one", "5432", "--ttl", "1h", "--content-type", "text/csv"]).assert_success();
    for printing in ["get one", "get --prefix one"] {
        shell.run_script(&format!("$TENURE {printing} -o json | $TENURE import --prefix copy/")).assert_success();
        let copy = shell.run(&["get", "copy/one", "-o", "json"]).assert_success().stdout_json();
        assert_eq!(
            json!([copy["value"], copy["ttl_ms"], copy["content_type"]]),
            json!(["5432", 3_600_000, "text/csv"])
        );
    }
}

#[test]
fn dry_run_of_an_import_shows_the_changes_and_writes_nothing() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    let yaml = "host: db1\nport: 1\n---\nspring.profiles: prod\nport: 2\nuser: app\n";
    std::fs::write(shell.file_path("app.yml"), yaml).unwrap();
    let import = |options: &[&str]| shell.run(&[&["import", "app.yml", "--prefix", "a/"][..], options].concat());
    assert!(import(&[]).assert_success().stderr.contains("line 3: the document is skipped"));
    let before = export_key_values(&shell, "");
    import(&["--dry-run", "--profile", "prod"])
        .assert_success()
        .assert_stdout("would create 1, change 1, skip 0; 1 unchanged\n  changed  a/port\n  created  a/user\n");
    let skipped = import(&["--dry-run", "--on-conflict", "skip", "-o", "json"]).assert_success().stdout_json();
    assert_eq!(json!([skipped["skipped"], skipped["keys"]]), json!([2, []]));
    import(&["--dry-run", "--on-conflict", "fail"]).assert_exit_code(4);
    shell
        .run_script("$TENURE export | $TENURE import --dry-run")
        .assert_stdout("would create 0, change 0, skip 0; 2 unchanged\n");
    assert_eq!(export_key_values(&shell, ""), before);
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn printed_curl_lines_store_special_bytes_unchanged() {
    if is_skipped_without("curl", "printed curl lines") || is_skipped_without("bash", "printed curl lines") {
        return;
    }
    let (node, mut rng) = (start_server(), StdRng::seed_from_u64(choose_seed("curl lines")));
    let shell = Shell::new(&node.url());
    let mut pairs: KeyValues =
        (0..short_or_long(40, 200)).map(|_| (random_special_bytes(&mut rng), random_special_bytes(&mut rng))).collect();
    pairs.insert(b"conf".to_vec(), b"---\r\nworkers: 4".to_vec());
    let print = |(key, value): (&Vec<u8>, &Vec<u8>)| {
        shell.run(&[&b"put"[..], b"--curl", b"--", key, value].map(OsStr::from_bytes)).assert_success().stdout
    };
    std::fs::write(shell.file_path("lines"), pairs.iter().flat_map(print).collect::<Vec<u8>>()).unwrap();
    for program in ["sh", "bash"] {
        shell.run_script(&format!("{program} -e lines")).assert_success();
        assert_eq!(export_key_values(&shell, ""), pairs, "{program}");
        shell.run(&["del", "--all", "--yes"]).assert_success();
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn no_command_shows_control_characters_on_a_terminal() {
    if is_skipped_unless_linux("output on a terminal", "util-linux's script") {
        return;
    }
    if is_skipped_without("script", "output on a terminal") || is_skipped_without("curl", "output on a terminal") {
        return;
    }
    let node = start_server();
    let shell = Shell::new(&node.url());
    let (text, encoded) = ("a\x1b[2J\u{9b}\x07MARK", "a%1B%5B2J%C2%9B%07MARK");
    shell.put("services/web/1", &json!({"address": "h:1", "meta": {text: text}}).to_string());
    shell.run_script(&format!("curl -fX POST '{}/v1/elections/e?ttl=1h&value={encoded}'", node.url())).assert_success();
    shell.put(text, text);
    shell.run(&["role", "set", "r", "--read", text]).assert_success();
    for command in [
        "get $T",
        "get $T --meta",
        "get $T -o json",
        "get --prefix a",
        "get x$T/",
        "ls --long",
        "export",
        "log",
        "history $T --diff",
        "diff --from 1",
        "del $T --dry-run",
        "del $T --dry-run -o ndjson",
        "role ls",
        "role ls -o ndjson",
        "elect status e",
        "elect status e -o ndjson",
        "elect e --leader",
        "discover web",
    ] {
        let ran = shell.run_script(&format!("T='{text}' NO_COLOR=1 script -qc '$TENURE {command}' /dev/null"));
        assert!(
            ran.stdout_text().contains("MARK") && !ran.stdout_text().contains(['\x1b', '\u{9b}', '\x07']),
            "{command}: {:?}",
            ran.stdout_text()
        );
    }
    shell.run(&["elect", "e", "--leader"]).assert_stdout(&format!("{text}\n"));
}
