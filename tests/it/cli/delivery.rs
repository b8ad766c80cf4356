//! How `render` treats its file and its reload command, and what `run` passes on.

use super::configuration::{run, start_shop, write_file};
use std::os::unix::fs::{MetadataExt as _, symlink};
use tenure_test_support::skip::{is_skipped_unless_linux, is_skipped_without};

pub(super) const WAIT_FOR: &str = r#"
    wait_for() { for _ in $(seq 600); do grep -qs -e "$1" "$2" && return; sleep 0.05; done; echo "no $1" >&2; cat "$2" >&2; exit 1; }
"#;

#[test]
fn rendered_file_keeps_what_it_was() {
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", r#"{{ key("shop/db/pool") }}"#);
    let (file, read) =
        (shell.file_path("real.json"), |name: &str| std::fs::read_to_string(shell.file_path(name)).unwrap());
    symlink("real.json", shell.file_path("link.json")).unwrap();
    run(&shell, "render t.j2 --to link.json --once --mode 640 --check 'basename {} >checked'", 0);
    assert_eq!((read("real.json"), read("checked")), ("20".to_owned(), ".part.real.json\n".to_owned()));
    let has_attributes = rustix::fs::setxattr(&file, "user.team", b"shop", rustix::fs::XattrFlags::empty()).is_ok();

    shell.put("shop/db/pool", "1000");
    assert_eq!(run(&shell, "render t.j2 --to link.json --once --mode 666", 0), "");
    let replaced = std::fs::metadata(&file).unwrap();
    assert_eq!((read("real.json"), replaced.mode() & 0o777), ("1000".to_owned(), 0o640));
    assert_eq!(rustix::fs::getxattr(&file, "user.team", &mut [0_u8; 8][..]).is_ok(), has_attributes);

    shell.put("shop/db/pool", "7");
    run(&shell, "render t.j2 --to link.json --once --in-place", 0);
    assert_eq!((read("real.json"), std::fs::metadata(&file).unwrap().ino()), ("7".to_owned(), replaced.ino()));
    std::fs::hard_link(&file, shell.file_path("other")).unwrap();
    shell.put("shop/db/pool", "8");
    assert!(run(&shell, "render t.j2 --to link.json --once", 0).contains("without its hard links"));
}

#[test]
fn reload_that_fails_or_hangs_stays_due() {
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", r#"{{ key("shop/db/pool") }}"#);
    let once = |rest: &str, code| run(&shell, &format!("render t.j2 --to out --once {rest}"), code);
    once("-- false", 1);
    assert!(once("--command-timeout 100ms -- sh -c 'sleep 1000; true'", 1).contains("was stopped after"));
    assert_eq!(once("-- echo reloaded", 0), "reloaded\n");
    assert_eq!(once("-- echo reloaded", 0), "");
}

#[test]
fn former_contents_are_private_and_not_beside_the_file() {
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", r#"{{ key("shop/db/pool") }}"#);
    let script = r#"
        set -ex; mkdir rules
        once() { $TENURE render t.j2 --to rules/out --once -- "$@"; }
        for HOME in "$PWD" "$PWD/absent"; do
            echo old >rules/out
            once false && exit 1
            [ "$(find . -name '*before-reload*' -perm 600 -exec cat {} +)" = old ]
            [ "$(once ls -A rules)" = out ]
            [ -z "$(once ls)$(find . -name '*before-reload*')" ]
        done"#;
    shell.run_script(script).assert_success();
    if rustix::fs::setxattr(shell.file_path("t.j2"), "user.team", b"shop", rustix::fs::XattrFlags::empty()).is_ok() {
        run(&shell, "render t.j2 --to new --once -- false", 1);
        std::fs::remove_dir_all(shell.file_path(".local")).unwrap();
        assert_eq!(run(&shell, "render t.j2 --to new --once -- echo reloaded", 0), "reloaded\n");
    }
}

#[test]
fn reload_command_reads_the_terminal_and_is_still_stopped_as_a_whole() {
    let what = "a reload command on a terminal";
    if is_skipped_unless_linux(what, "util-linux's script") || is_skipped_without("script", what) {
        return;
    }
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", r#"{{ key("shop/db/pool") }}"#);
    let script = r#"
        echo unread | $TENURE render t.j2 --to a --once --command-timeout 20s -- sh -c 'cat; head -1 /dev/tty' >seen
        $TENURE render t.j2 --to b --once --command-timeout 500ms -- sh -c 'sleep 1000 & echo $! >pid; wait'
        kill "$(cat pid)" || echo stopped >>seen
        sh -c 'exec $TENURE render t.j2 --to c -- sh -c "kill -s USR1 $$"' || echo ended >>seen"#;
    write_file(&shell, "on-terminal", script);
    shell.run_script("echo password | SHELL=/bin/sh script -qc 'sh on-terminal' /dev/null").assert_success();
    assert_eq!(std::fs::read_to_string(shell.file_path("seen")).unwrap(), "password\nstopped\nended\n");
}

#[test]
fn loop_over_all_services_follows_new_ones() {
    let (_node, shell) = start_shop();
    shell.put("services/web/1", "h:81");
    shell.put("services/worker/1", "{}");
    write_file(&shell, "t.j2", "{% for name, all in services.items() %}{{ name }}={{ all[0].port }};{% endfor %}");
    let script = r"
        $TENURE render t.j2 --to out --debounce 1ms >log 2>&1 &
        trap 'kill $!' EXIT
        wait_for '^web=81;$' out
        $TENURE put services/api/1 h:82; wait_for '^api=82;web=81;$' out";
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
    assert_eq!(run(&shell, "discover web --template t.j2", 0), "web=81;");
}

#[test]
fn both_template_commands_get_keys_and_services_but_no_folder_markers() {
    let (_node, shell) = start_shop();
    shell.put("services/web/1", "h:81");
    run(&shell, "put shop/db/ '' && $TENURE put shop/user/ ''", 0);
    write_file(&shell, "t.j2", r#"{{ services.web[0].port }} {{ tree("shop/db/") | length }}"#);
    for command in ["render t.j2", "discover web --template t.j2"] {
        assert_eq!(run(&shell, command, 0), "81 2");
    }
    assert!(run(&shell, "render t.j2 --to out --once --at-least 2", 1).contains("needs at least 2"));
    assert_eq!(shell.run_script("USER=ann $TENURE run --prefix shop/ -- printenv USER").stdout_text(), "ann\n");
    assert!(!run(&shell, "get --prefix shop/ -o env", 0).contains("USER"));
}

#[test]
fn run_forwards_the_signals_that_control_servers() {
    let (_node, shell) = start_shop();
    let script = r#"
        $TENURE run --prefix shop/ -- sh -c 'for s in WINCH ALRM USR2; do trap "echo $s" $s; done; echo up; while sleep 0.05; do :; done' >out 2>&1 &
        trap "kill $!" EXIT
        wait_for up out
        for s in WINCH ALRM USR2; do kill -s $s $!; wait_for $s out; done"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
}

#[test]
fn overlay_that_has_lost_its_last_key_is_empty_but_only_in_the_same_store() {
    let ((_node, shell), (other, _)) = (start_shop(), start_shop());
    let start = "run --prefix shop/ --prefix local/ --cache cache -- printenv DB_HOST";
    assert_eq!(run(&shell, &format!("put local/db/host mine >/dev/null && $TENURE {start}"), 0), "mine\n");
    assert!(run(&shell, &format!("--endpoints {} {start}", other.url()), 0).starts_with("mine\n"));
    assert_eq!(run(&shell, &format!("del local/db/host >/dev/null && $TENURE {start}"), 0), "db1\n");
    run(&shell, &start.replace("--cache", "--fail-if-empty --cache"), 125);
    run(&shell, "del --prefix shop/ --yes", 0);
    assert!(run(&shell, start, 0).starts_with("db1\n"));
}

#[test]
fn run_needs_keys_in_each_prefix_unless_it_is_optional() {
    let (_node, shell) = start_shop();
    let start = |options: &str, code| run(&shell, &format!("run --prefix shop/ {options} -- printenv DB_HOST"), code);
    assert!(start("--prefix prdo/", 125).contains("add --allow-empty prdo/"));
    assert_eq!(start("--prefix prod/ --allow-empty prod/", 0), "db1\n");
    assert_eq!(start("--prefix prod/ --allow-empty", 0), "db1\n");
    start("--prefix prod/ --prefix prdo/ --allow-empty prod/", 125);
    start("--allow-empty prod/", 2);
    start("--cache absent/cache", 125);

    start("--cache cache", 0);
    run(&shell, "del --prefix shop/ --yes", 0);
    assert!(start("--cache cache", 0).starts_with("db1\n"));
    start("--cache cache --fail-if-empty", 125);
    // Once the prefix may be empty, the cache does not bring the deleted keys back.
    start("--cache cache --allow-empty", 1);
    start("--cache cache", 1);
}

#[test]
fn key_sets_a_reserved_variable_only_if_it_is_named() {
    let (_node, shell) = start_shop();
    let script = r#"
        $TENURE run --prefix shop/ --restart --debounce 1ms -- sh -c 'echo "up $DB_HOST"; exec sleep 1000' >log 2>&1 &
        trap "kill $!" EXIT
        wait_for 'up db1' log
        $TENURE put shop/home /data; wait_for 'add --allow-variable HOME' log
        $TENURE put shop/db/host db2; $TENURE del shop/home; wait_for 'up db2' log
        [ "$(grep -c '^up' log)" = 2 ]"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
    shell.put("shop/home", "/data");
    let start =
        |options: &str, code| run(&shell, &format!("{options} --prefix shop/ --cache c -- printenv HOME"), code);
    start("run --allow-variable PATH", 125);
    assert_eq!(start("run --allow-variable PATH,HOME", 0), "/data\n");
    assert!(start("--endpoints 127.0.0.1:1 --timeout 1s run", 125).contains("it would set HOME"));
}

#[test]
fn no_keys_at_all_write_no_file_unless_that_is_allowed() {
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", "{{ services.web | length }}");
    let template = "discover web --template t.j2";
    for command in ["render --prefix shpo/", "render --prefix shpo/ --rolling r", "render t.j2 --once"] {
        assert!(run(&shell, &format!("{command} --to out"), 3).contains("add --allow-empty"), "{command}");
        assert!(!shell.file_path("out").exists());
    }
    run(&shell, template, 3);
    assert_eq!(run(&shell, &format!("{template} --allow-empty"), 0), "0");

    shell.put("services/web/1", "h:81");
    run(&shell, "del services/web/1", 0);
    run(&shell, &format!("{template} --to out --once"), 0);
    // The history forgets the delete, but the file is empty already.
    run(&shell, "put other 1 && $TENURE compact 5", 0);
    run(&shell, template, 3);
    run(&shell, &format!("{template} --to out --once"), 0);
}

#[test]
fn file_waits_for_the_first_instance_of_its_service() {
    let (_node, shell) = start_shop();
    write_file(&shell, "t.j2", "{% for i in services.web %}{{ i.port }}{% endfor %}");
    let script = r#"
        $TENURE discover web --template t.j2 --to out 2>log &
        trap "kill $!" EXIT
        wait_for 'no keys for services/web/' log
        [ ! -e out ] || exit 1
        $TENURE put services/web/1 h:81; wait_for 81 out"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
}

#[test]
fn template_follows_more_keys_than_one_watch_takes_and_the_keys_that_they_name() {
    let (_node, shell) = start_shop();
    let many = r#"{% for n in range(100) %}{{ key("shop/n" ~ n, "") }}{% endfor %}"#;
    write_file(&shell, "t.j2", &format!(r#"{many}/{{{{ key(key("shop/n0", "shop/db/host")) }}}}"#));
    let script = r#"
        $TENURE render t.j2 --to out --debounce 1ms 2>log &
        trap "kill $!" EXIT
        wait_for '^/db1' out
        $TENURE put shop/n99 last; wait_for '^last/db1' out
        $TENURE put shop/other one; $TENURE put shop/n0 shop/other; wait_for 'last/one' out
        $TENURE put shop/other two; wait_for 'last/two' out"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
}

#[test]
fn next_update_protects_the_file_of_a_key_that_has_become_secret() {
    let (_node, shell) = start_shop();
    let script = r#"
        $TENURE render --prefix shop/ --to conf --debounce 1ms 2>log &
        trap "kill $!" EXIT
        wait_for db1 conf/db/host
        $TENURE secret add shop/db/host; $TENURE put shop/other next; wait_for next conf/other"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
    assert_eq!(std::fs::metadata(shell.file_path("conf/db/host")).unwrap().mode() & 0o777, 0o600);
}
