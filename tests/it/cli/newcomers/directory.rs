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
use tenure_test_support::skip::report_skipped;

fn render(shell: &Shell, rest: &str, code: i32) -> String {
    run(shell, &format!("render --prefix shop/ --to out/ --once {rest}"), code)
}

/// Returns each visible file as `path=contents`.
fn list_files(shell: &Shell) -> String {
    let script = r#"cd out; find -L . -name '..*' -prune -o ! -type d -print | sort | while read -r f; do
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
    write_file(&shell, "new.yaml", "legacy: {a: 1}\nports: [80, 443]\n");
    run(&shell, "apply new.yaml --prefix shop/ --yes --include-secrets", 0);
    render(&shell, "--check 'test -e {}/db/pool'", 1);
    assert_eq!(list_files(&shell), "db/host=db1 db/mine=mine db/pool=20 legacy=old ports=[80,443]");
    render(&shell, "-- false", 1);
    assert_eq!(render(&shell, "-- echo reloaded", 0), "reloaded\n");
    assert_eq!(list_files(&shell), "db/mine=mine legacy/a=1 ports=[80,443]");

    run(&shell, "apply base.yaml --prefix shop/ --yes", 0);
    render(&shell, "", 0);
    run(&shell, "del --prefix shop/ --yes", 0);
    assert!(render(&shell, "--at-least 1", 1).contains("needs at least 1"));
    assert!(render(&shell, "", 3).contains("no key begins with shop/"));
    assert!(list_files(&shell).contains("db/host=db1"));
    render(&shell, "--allow-empty", 0);
    assert_eq!(list_files(&shell), "db/mine=mine");
    assert_eq!(shell.run_script("ls -d out/..tenure.*").stdout_text().lines().count(), 1);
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

fn run_script(shell: &Shell, script: &str) -> String {
    shell.run_script(&format!("set -e; {script}")).assert_exit_code(0).stdout_text().trim_end().to_owned()
}

/// Returns the directory's entries and where they lead, without the numbers of generations.
fn describe_layout(shell: &Shell) -> String {
    let script = r#"cd out; for f in $(LC_ALL=C ls -A); do printf '%s ' "$f>$(readlink "$f")"; done | tr -d 0-9"#;
    run_script(shell, script)
}

const SHOP_LAYOUT: &str = "..data>..tenure. ..tenure.> db>..data/db legacy>..data/legacy ports>..data/ports";

#[test]
fn entry_changes_between_file_and_folder_and_old_files_are_gone_at_the_reload() {
    let (_node, shell) = start_shop();
    render(&shell, "", 0);
    assert_eq!(describe_layout(&shell), SHOP_LAYOUT);
    write_file(&shell, "new.yaml", "db: none\nlegacy: {a: {b: 1}}\nports: 80\n");
    run(&shell, "apply new.yaml --prefix shop/ --yes", 0);
    assert_eq!(render(&shell, "-- sh -c 'cat out/..tenure.*/ports'", 0), "80");
    assert_eq!(list_files(&shell), "db=none legacy/a/b=1 ports=80");
    assert_eq!(describe_layout(&shell), SHOP_LAYOUT);
}

#[test]
fn secret_that_apply_leaves_behind_gives_way_to_its_folder() {
    let (_node, shell) = start_shop();
    run(&shell, "secret add shop/legacy", 0);
    write_file(&shell, "new.yaml", "legacy: {a: 1}\n");
    run(&shell, "apply new.yaml --prefix shop/ --yes", 0);
    assert!(render(&shell, "", 0).contains("skipping the secret shop/legacy"));
    assert_eq!(list_files(&shell), "legacy/a=1");
}

#[test]
fn other_files_in_a_rendered_folder_are_never_deleted() {
    let (_node, shell) = start_shop();
    render(&shell, "", 0);
    run_script(&shell, "mkdir -m 700 out/db/private; echo 1 >out/db/private/a; echo 2 >out/db/mine");
    assert_eq!(render(&shell, "-- echo reloaded", 0), "");
    for name in ["db/mine", "db/mine/a", "db/private", "db/private/a"] {
        shell.put(&format!("shop/{name}"), "x");
        assert!(render(&shell, "", 1).contains("is in the way"), "{name}");
        run(&shell, &format!("del shop/{name}"), 0);
    }
    run(&shell, "del --prefix shop/db/ --yes", 0);
    shell.put("shop/db", "x");
    assert!(render(&shell, "", 1).contains("is in the way"));
    run(&shell, "del shop/db", 0);
    render(&shell, "", 0);
    shell.put("shop/db/host", "db2");
    render(&shell, "", 0);
    assert_eq!(list_files(&shell), "db/host=db2 db/mine=2 db/private/a=1 legacy=old ports=[80,443]");
    assert_eq!(std::fs::metadata(shell.file_path("out/db/private")).unwrap().mode() & 0o777, 0o700);

    // A file that appears during the update has no place in the new generation.
    shell.put("shop/db/late", "key");
    assert!(render(&shell, "--check 'echo mine >out/db/late; test -d {}'", 0).contains("db/late in it"));
    assert_eq!(run_script(&shell, "cat out/..tenure.*/db/late out/..tenure.*/db/host"), "mine\nkeydb2");
}

#[test]
fn next_start_finishes_the_update_of_a_killed_one() {
    let (_node, shell) = start_shop();
    render(&shell, "", 0);
    let half_written = "mkdir -p ..tenure.1/a/b; touch ..tenure.1/db ..tenure.1/..files_tmp";
    let before_the_rename = "cp -R ..data/ ..tenure.1; ln -s ..tenure.1 ..data_tmp";
    let after_the_rename = "cp -R ..data/ ..tenure.1; rm db; ln -s ..data/deleted deleted";
    let half_removed = "cp -R ..data/ ..tenure.1; rm ..tenure.1/..files ..tenure.1/db/host";
    for (round, state) in [half_written, before_the_rename, after_the_rename, half_removed].into_iter().enumerate() {
        for pool in [round, round + 1] {
            run_script(&shell, &format!("cd out; {state}"));
            shell.put("shop/db/pool", &pool.to_string());
            render(&shell, "", 0);
            assert_eq!(describe_layout(&shell), SHOP_LAYOUT, "{state}");
            assert_eq!(list_files(&shell), format!("db/host=db1 db/pool={pool} legacy=old ports=[80,443]"));
        }
    }
}

#[test]
fn full_volume_recovers_by_itself() {
    let (_node, shell) = start_shop();
    if shell.run_script("mkdir out; unshare --mount mount -t tmpfs own out").code != 0 {
        return report_skipped("a rendered directory on a full volume", "it needs root, to mount one");
    }
    let script = r#"
        mount -t tmpfs -o size=1m own out
        update() { head -c "$1" /dev/urandom >wanted; $TENURE put shop/big <wanted; $TENURE render --prefix shop/ --to out --once; }
        fill() { mkdir out/..tenure.1; ! cat /dev/zero >out/..tenure.1/big; }
        fill
        for round in 1 2 3 4; do update 400000; cmp wanted out/big; done
        if update 700000; then exit 1; fi
        test "$(ls -d out/..tenure.* | wc -l) $(wc -c <out/big)" = "1 400000"
        fill
        update 400000
        cmp wanted out/big"#;
    write_file(&shell, "trial.sh", script);
    run_script(&shell, "unshare --mount sh -e trial.sh");
}

#[test]
fn folder_gives_way_to_a_link_only_if_it_is_empty() {
    let (_node, shell) = start_shop();
    run_script(&shell, "mkdir -p out/db; echo 1 >out/db/mine");
    assert!(render(&shell, "", 1).contains("out/db is in the way"));
    run_script(&shell, "mv out/db/mine .");
    render(&shell, "", 0);
    assert_eq!(describe_layout(&shell), SHOP_LAYOUT);
}

#[test]
fn rollout_keeps_the_files_that_its_check_is_reading() {
    let (_node, shell) = start_shop();
    render(&shell, "", 0);
    // The check's write makes `render` read the keys again.
    let script = r#"
        $TENURE put shop/db/pool 21
        $TENURE render --prefix shop/ --to out --rolling r --debounce 1ms \
            --check '$TENURE put shop/db/pool 21; sleep 1; cat {}/db/pool >part; mv part checked' >log 2>&1 &
        for try in $(seq 300); do [ -e checked ] || sleep 0.1; done
        kill $!; wait"#;
    run_script(&shell, script);
    assert_eq!(run_script(&shell, "cat checked"), "21");
}

#[test]
fn only_secret_mode_opens_secrets_and_folders_admit_the_readers() {
    let (_node, shell) = start_shop();
    run(&shell, "secret add shop/db/host", 0);
    let list_modes = |options: &str, to: &str| {
        run_script(&shell, &format!("umask 077; $TENURE render --prefix shop/ --to {to} --once {options}"));
        let inspect = |name| std::fs::metadata(shell.file_path(to).join(name)).unwrap();
        ["", "..data", "db", "db/pool", "db/host"].map(|name| format!("{:o}", inspect(name).mode() & 0o777)).join(" ")
    };
    assert_eq!(list_modes("", "private"), "700 755 755 644 600");
    assert_eq!(list_modes("--mode 644", "open"), "755 755 755 644 600");
    assert_eq!(list_modes("--secret-mode 640", "group"), "750 755 755 644 640");
    assert_eq!(list_modes("--mode 640", "group"), "750 755 755 640 600");
    run(&shell, "render base.yaml --to file --secret-mode 640", 2);
}

#[test]
fn files_inherit_the_group_of_the_volume() {
    let (_node, shell) = start_shop();
    // Without capabilities, root is like any user who is not in the group.
    let outsider = "setpriv --bounding-set=-all --inh-caps=-all";
    if shell.run_script(&format!("mkdir out && chgrp 54321 out && chmod 2775 out && {outsider} true")).code != 0 {
        return report_skipped("the group of rendered files", "it needs root and setpriv");
    }
    run_script(&shell, &format!("umask 077; {outsider} $TENURE render --prefix shop/ --to out --once"));
    for name in ["out/ports", "out/db", "out/db/host"] {
        assert_eq!(std::fs::metadata(shell.file_path(name)).unwrap().gid(), 54321, "{name}");
    }
}

/// Watches a path during `change`, and returns the events. The names of generations lose their numbers.
#[cfg(target_os = "linux")]
fn record_events(path: &std::path::Path, change: impl FnOnce()) -> Vec<String> {
    use rustix::fs::inotify::{CreateFlags, Reader, WatchFlags, add_watch, init};
    let inotify = init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).unwrap();
    let reading = WatchFlags::ACCESS | WatchFlags::OPEN | WatchFlags::CLOSE_NOWRITE;
    add_watch(&inotify, path, WatchFlags::ALL_EVENTS - reading).unwrap();
    change();
    let (mut buffer, mut events) = ([std::mem::MaybeUninit::uninit(); 4096], Vec::new());
    let mut reader = Reader::new(&inotify, &mut buffer);
    while let Ok(event) = reader.next() {
        let kind = event.events().iter_names().next().unwrap().0;
        let name = event.file_name().unwrap_or_default().to_str().unwrap().trim_end_matches(char::is_numeric);
        events.push(format!("{kind} {name}").trim_end().to_owned());
    }
    events
}

#[cfg(target_os = "linux")]
#[test]
fn watchers_get_the_events_of_a_kubernetes_volume() {
    let (_node, shell) = start_shop();
    run(&shell, "del shop/db/host", 0);
    render(&shell, "", 0);
    let watch = |name: &str, key: &str| {
        shell.put(key, name);
        record_events(&shell.file_path(name), || drop(render(&shell, "", 0))).join(", ")
    };
    assert_eq!(watch("out/legacy", "shop/legacy"), "ATTRIB, DELETE_SELF, IGNORED");
    assert_eq!(watch("out/ports", "shop/legacy"), "ATTRIB, DELETE_SELF, IGNORED");
    assert_eq!(watch("out/db/pool", "shop/db/pool"), "ATTRIB, DELETE_SELF, IGNORED");
    assert_eq!(watch("out/db", "shop/db/pool"), "DELETE pool, DELETE_SELF, IGNORED");
    run(&shell, "del shop/legacy", 0);
    assert_eq!(
        watch("out", "shop/new/file"),
        "CREATE ..tenure., CREATE ..data_tmp, MOVED_FROM ..data_tmp, MOVED_TO ..data, CREATE new, DELETE legacy, \
         DELETE ..tenure."
    );
    assert_eq!(watch("out", "shop/new/file"), "");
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
            // This is the manual's way to read one revision.
            let resolve = || dir.path().join("..data").canonicalize().ok();
            if let Some(values) = resolve().and_then(|first| read(&first).filter(|_| resolve() == Some(first))) {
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
