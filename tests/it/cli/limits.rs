//! A refusal at a limit names the limit that was hit, the real size, and a remedy that works.

use super::Shell;
use crate::support::start_server;

#[track_caller]
fn assert_rejected(shell: &Shell, script: &str, parts: &[&str]) -> String {
    let ran = shell.run_script(script);
    assert!(ran.code != 0 && parts.iter().all(|part| ran.stderr.contains(part)), "{script}: {}", ran.stderr);
    ran.stderr
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn command_suggested_by_a_namespace_limit_error_raises_the_limit() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    for (name, limit, script, detail) in [
        ("keys", 1, "$TENURE put a 1; $TENURE put b 1", "limit on keys (1 of 1 in use)"),
        ("leases", 1, "$TENURE lease grant 1h; $TENURE lease grant 1h", "limit on leases (1 of 1 in use)"),
        (
            "bytes",
            100_000,
            "head -c 200000 /dev/zero | $TENURE put a",
            "would exceed the store's quota of 100000 bytes: 0 are used",
        ),
        ("requests", 1, "for i in $(seq 10); do $TENURE ls || exit; done", "limit of 1 requests per second"),
    ] {
        shell.run_script(&format!("$TENURE namespace create {name} --max-{name} {limit}")).assert_success();
        let script = format!("export TENURE_NAMESPACE={name}; {script}");
        let refusal = assert_rejected(&shell, &script, &[detail]);
        let remedy = refusal.split('`').nth(1).unwrap().replace(" N", " 1000000").replace("tenure", "$TENURE");
        shell.run_script(&remedy).assert_success();
        shell.run_script(&script).assert_success();
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn size_limit_errors_report_the_actual_size_and_limit() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    std::fs::File::create(shell.file_path("huge.yaml")).unwrap().set_len(300_000_000).unwrap();
    for command in ["config check", "discover web --template", "watch k --checkpoint"] {
        assert_rejected(&shell, &format!("$TENURE {command} huge.yaml"), &["300000000 bytes", "1 MiB"]);
    }
    assert_rejected(&shell, "$TENURE config check /dev/zero", &["1 MiB"]);
    assert_rejected(&shell, "$TENURE import huge.yaml", &["300000000 bytes", "256 MiB"]);
    assert_rejected(&shell, "head -c 2000000 /dev/zero | $TENURE put a", &["2000000", "1572864", "max-request-bytes"]);
    std::fs::write(shell.file_path("big.env"), format!("\n\nA={}", "x".repeat(2_000_000))).unwrap();
    assert_rejected(&shell, "$TENURE import big.env", &["value", "2000000", "line 3", "max-request-bytes"]);
    shell.run_script("seq 12345 | sed 's/$/=/' | $TENURE import --from env --prefix r/").assert_success();
    assert_rejected(
        &shell,
        "$TENURE revert r/ --to 1 --yes --timeout 60s",
        &["revert would change 12345 keys", "10000"],
    );
}

#[test]
fn oversized_apply_files_and_instances_are_refused() {
    let node = start_server();
    let shell = Shell::new(&node.url());
    std::fs::File::create(shell.file_path("huge.yaml")).unwrap().set_len(17 << 20).unwrap();
    assert_rejected(&shell, "$TENURE apply -f huge.yaml --prefix a/", &["16 MiB", "split it"]);
    let register = "$TENURE register web/1 127.0.0.1:1 --meta a=$(printf %070000d 0) -- true";
    assert_rejected(&shell, register, &["65536", "a key of its own"]);
}
