//! Imports of what other tools write: foreign encodings, etcd's long keys and snapshots, and files above a limit.

use super::Shell;
use super::configuration::{run, start_shop};
use crate::auth::b64;
use crate::support::start_server;
use serde_json::json;

#[test]
fn import_and_apply_take_an_encoding_and_report_a_guess() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    std::fs::write(shell.file_path("a.properties"), b"city=\xb1\xb1\xbe\xa9\r\n").unwrap();
    let notes = shell.run_script("$TENURE import a.properties --prefix shop/").assert_success().stderr;
    assert!(notes.contains("ISO 8859-1"), "{notes}");
    for command in ["import", "apply --yes"] {
        shell.put("shop/city", "");
        shell.run_script(&format!("$TENURE {command} a.properties --prefix shop/ --encoding gbk")).assert_success();
        shell.run(&["get", "shop/city"]).assert_stdout("\u{5317}\u{4eac}");
    }
}

#[test]
fn export_that_was_cut_short_deletes_nothing() {
    let (_node, shell) = start_shop();
    // It is longer than what an import reads at once, and than one of its batches.
    shell.run_script("seq 1000 | sed 's/$/=v/' | $TENURE import --from env --prefix shop/n/").assert_success();
    run(&shell, "export shop/ --file all && $TENURE ns add copy && $TENURE ns add partial", 0);
    for (cut, problem, hint) in [
        ("head -n 2", "it has 2 of 1004 keys", "--allow-partial"),
        ("head -n 1003", "it has 1003 of 1004 keys", "--allow-partial"),
        ("head -c 150", "breaks off in line 2", "export the keys again"),
        ("head -c 0", "has no keys", "--allow-empty"),
    ] {
        for (command, needs_all) in [
            ("import --dry-run", false),
            ("--ns partial import", false),
            ("--ns partial apply --prefix shop/ --yes --keep-extra", false),
            ("--ns copy apply --prefix shop/ --yes", true),
            ("--ns copy apply --prefix shop/ --yes --keep-extra base.yaml", true),
        ] {
            for script in ["$CUT all >cut; $RUN cut", "$CUT all | $RUN -"] {
                let script = format!("CUT='{cut}'; RUN=\"$TENURE {command}\"; {script}");
                let is_refused = needs_all || problem.starts_with("breaks off");
                let said = shell.run_script(&script).assert_exit_code(is_refused.into()).stderr;
                assert!(said.contains(problem) && said.contains(hint) == is_refused, "{script}: {said}");
            }
        }
    }
    assert_eq!(run(&shell, "--ns copy ls --count", 0), "0\n");
    for (script, imported) in [
        ("cat all | $TENURE import", 1004),
        ("grep -v legacy all | $TENURE import", 1003),
        ("grep legacy all | $TENURE import", 1),
        ("grep db/ all | $TENURE import --allow-partial", 2),
        ("$TENURE export none/ | $TENURE import --allow-empty", 0),
    ] {
        let output = shell.run_script(script).assert_success();
        assert!(output.stdout_text().starts_with(&format!("imported {imported},")), "{script}");
    }
}

#[test]
fn listing_that_has_left_out_keys_deletes_nothing() {
    let (_node, shell) = start_shop();
    let listing = json!({"revision": 2, "items": [{"key": "shop/legacy", "value": "old"}], "more": true});
    std::fs::write(shell.file_path("page.json"), listing.to_string()).unwrap();
    assert!(run(&shell, "import page.json", 0).contains("has left out keys"));
    assert!(run(&shell, "apply page.json --prefix shop/ --yes", 1).contains("--allow-partial"));
    run(&shell, "apply page.json --prefix shop/ --yes --allow-partial", 0);
}

#[test]
fn import_from_etcd_refuses_a_fence() {
    let shell = Shell::new("127.0.0.1:1");
    assert!(run(&shell, "import --from-etcd 127.0.0.1:1 --fence deploy=1", 2).contains("cannot be fenced"));
}

#[test]
fn dry_run_fails_where_the_import_would_reach_a_limit() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    let lines: String = (0..300).map(|at| json!({"key": format!("k{at}"), "value": "v"}).to_string() + "\n").collect();
    std::fs::write(shell.file_path("twice"), lines.repeat(2)).unwrap();
    for (limit, amount, fits) in [("keys", 299, false), ("keys", 300, true), ("bytes", 30_000, false)] {
        shell.run_script(&format!("$TENURE ns create n{amount} --max-{limit} {amount}")).assert_success();
        let [dry, real] =
            ["--dry-run", ""].map(|flag| shell.run_script(&format!("$TENURE --ns n{amount} import twice {flag}")));
        assert_eq!((dry.code == 0, real.code == 0), (fits, fits), "{amount} {limit}: {}", dry.stderr);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_key_from_etcds_api_is_read_deleted_and_imported() {
    let (node, api) = crate::support::rest_client::start_node().await;
    let (shell, key) = (Shell::new(&node.url()), "k".repeat(5_000));
    api.expect_status(200, "POST /v3/kv/put", &json!({"key": b64(&key), "value": b64("v")}).to_string()).await;
    let script =
        format!("$TENURE export >all && $TENURE del {key} && $TENURE import all --dry-run && $TENURE import all");
    assert!(shell.run_script(&script).assert_success().stdout_text().contains("would create 1"));
    shell.run(&["get", &key]).assert_stdout("v");
}

#[test]
fn snapshot_of_etcd_is_recognised() {
    let shell = Shell::new("127.0.0.1:1");
    let start = [&[0; 8][..], &[4, 0, 0, 0, 0, 0, 0, 0], &0xED0C_DAED_u32.to_le_bytes(), &[0; 4096]].concat();
    std::fs::write(shell.file_path("etcd.db"), start).unwrap();
    let refusal = shell.run_script("$TENURE snapshot restore etcd.db --data-dir new").stderr;
    assert!(refusal.contains("tenure import --from-etcd"), "{refusal}");
}
