//! `render --prefix`, which keeps a directory equal to a prefix.

use crate::cli::Shell;
use crate::cli::configuration::{run, start_shop, write_file};
use crate::support::eventually;
use crate::support::rest_client::start_node;
use serde_json::json;
use std::collections::BTreeSet;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_test_support::process::binary;

fn render(shell: &Shell, rest: &str, code: i32) -> String {
    run(shell, &format!("render --prefix shop/ --to out/ --once {rest}"), code)
}

/// Returns each visible file as `path=contents`.
fn list_files(shell: &Shell) -> String {
    let script = r#"cd out; find . -name '..*' -prune -o ! -type d -print | sort | while read -r f; do
        printf '%s ' "${f#./}=$(cat "$f")"; done"#;
    shell.run_script(script).assert_exit_code(0).stdout_text().trim_end().to_owned()
}

#[test]
fn directory_follows_the_keys_and_leaves_other_files_alone() {
    let (_node, shell) = start_shop();
    run(&shell, "secret add shop/legacy", 0);
    assert_eq!(render(&shell, "--check 'cat {}/db/pool' -- echo ' reloaded'", 0), "20 reloaded\n");
    assert_eq!(render(&shell, "-- echo reloaded", 0), "");
    let inspect = |name: &str| std::fs::metadata(shell.file_path(&format!("out/{name}"))).unwrap();
    assert_eq!([inspect("ports").mode() & 0o777, inspect("legacy").mode() & 0o777], [0o644, 0o600]);

    write_file(&shell, "out/db/mine", "mine");
    let unchanged = inspect("ports").ino();
    write_file(&shell, "new.yaml", "legacy: {a: 1}\nports: [80, 443]\n");
    run(&shell, "apply new.yaml --prefix shop/ --yes --include-secrets", 0);
    render(&shell, "--check 'test -e {}/db/pool'", 1);
    assert_eq!(list_files(&shell), "db/host=db1 db/mine=mine db/pool=20 legacy=old ports=[80,443]");
    render(&shell, "-- false", 1);
    assert_eq!(render(&shell, "-- echo reloaded", 0), "reloaded\n");
    assert_eq!(
        (list_files(&shell).as_str(), inspect("ports").ino()),
        ("db/mine=mine legacy/a=1 ports=[80,443]", unchanged)
    );

    run(&shell, "apply base.yaml --prefix shop/ --yes", 0);
    render(&shell, "", 0);
    run(&shell, "del --prefix shop/ --yes", 0);
    assert!(render(&shell, "--at-least 1", 1).contains("needs at least 1"));
    shell.run_script("touch -t 202001010000 out/..tenure.*").assert_exit_code(0);
    assert!(render(&shell, "", 3).contains("no key begins with shop/"));
    assert!(list_files(&shell).contains("db/host=db1"));
    render(&shell, "--allow-empty", 0);
    assert_eq!(list_files(&shell), "db/mine=mine");
    assert_eq!(shell.run_script("ls -d out/..tenure.*").stdout_text().lines().count(), 2);
}

#[test]
fn key_that_cannot_be_a_file_changes_nothing() {
    let (_node, shell) = start_shop();
    render(&shell, "", 0);
    std::fs::create_dir(shell.file_path("outside")).unwrap();
    symlink("../outside", shell.file_path("out/link")).unwrap();
    write_file(&shell, "out/mine", "mine");
    shell.put("shop/db/pool", "21");
    let long = "x".repeat(256);
    let impossible =
        ["../outside/a", "/a", "a/./b", "a//b", "..data/a", "db", &long].map(|name| (name, "cannot be a file"));
    for (name, problem) in
        impossible.into_iter().chain(["link/a", "mine", "mine/a"].map(|name| (name, "is in the way")))
    {
        shell.put(&format!("shop/{name}"), "x");
        assert!(render(&shell, "", 1).contains(problem), "{name}");
        run(&shell, &format!("del shop/{name}"), 0);
    }
    assert_eq!(std::fs::read_to_string(shell.file_path("out/db/pool")).unwrap(), "20");
    assert_eq!(std::fs::read_dir(shell.file_path("outside")).unwrap().count(), 0);
    run(&shell, "render --prefix shop --to out", 2);
    run(&shell, "render --prefix shop/ --to base.yaml", 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn reader_never_sees_two_revisions_although_render_is_killed() {
    const FILES: usize = 50;
    let ((node, api), dir) = (start_node().await, tempfile::tempdir().unwrap());
    let start_render = || {
        let mut command = Command::new(binary());
        command.args(["--endpoints", node.address(), "render", "--prefix", "p/", "--debounce", "1ms", "--to"]);
        command.arg(dir.path()).stderr(Stdio::null()).spawn().unwrap()
    };
    // Each round changes every value, and one name.
    let write = async |round: usize| {
        let item = |number| json!({"key": format!("p/{}", round + number), "value": round.to_string()});
        let body = json!({"prefix": "p/", "items": (0..FILES).map(item).collect::<Vec<_>>()});
        api.expect_status(200, "POST /v1/apply", &body.to_string()).await;
    };
    let read = |folder: &std::path::Path| -> Option<Vec<String>> {
        let files = std::fs::read_dir(folder).ok()?.map(|found| found.unwrap().path());
        let visible = files.filter(|file| !file.file_name().unwrap().as_encoded_bytes().starts_with(b".."));
        visible.map(|file| std::fs::read_to_string(file).ok()).collect()
    };
    let is_done = AtomicBool::new(false);
    let reader = async {
        let mut seen = BTreeSet::new();
        while !is_done.load(Ordering::SeqCst) {
            if let Some(values) = dir.path().join("..data").canonicalize().ok().and_then(|once| read(&once)) {
                assert_eq!(values, vec![values[0].clone(); FILES]);
                seen.insert(values[0].clone());
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        seen.len()
    };
    let writer = async {
        write(1000).await;
        for round in (0..120).step_by(2) {
            let mut render = start_render();
            write(round).await;
            let is_whole = async || read(dir.path()) == Some(vec![round.to_string(); FILES]);
            eventually("the next start mends the links", Duration::from_secs(30), is_whole).await;
            write(round + 1).await;
            tokio::time::sleep(Duration::from_millis(2 * round as u64)).await;
            render.kill().unwrap();
            render.wait().unwrap();
        }
        is_done.store(true, Ordering::SeqCst);
    };
    assert!(tokio::join!(reader, writer).0 > 1);
}
