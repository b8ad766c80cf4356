//! A slip of the hand is refused, or does what was meant. It never succeeds with something else.

use super::configuration::{run, start_shop, write_file};
use super::delivery::WAIT_FOR;

#[test]
fn put_stores_an_empty_value_only_if_it_is_given() {
    let (_node, shell) = start_shop();
    let stored = || shell.run(&["get", "a"]).stdout_text().to_string();
    write_file(&shell, "daily", "from the file");
    run(&shell, "put a old", 0);
    for (line, advice) in [
        ("put a $UNSET </dev/null", "add '' to the command"),
        ("put a -march=native </dev/null", "Put -- before"),
        ("put a -Xmx2g", "put -- before"),
        ("put a @$UNSET", "names no file"),
        ("put a new -m $UNSET --dry-run", "--message has no value"),
        ("put a -- new --ttl 5s", "--ttl must come before --"),
        ("put -- a @daily", "write < daily instead"),
        ("put -- a - <daily", "move -- behind the key"),
    ] {
        assert!(run(&shell, line, 2).contains(advice), "{line}");
        assert_eq!(stored(), "old");
    }
    for (line, value) in [
        ("put a ''", ""),
        ("put a <daily", "from the file"),
        ("put a - </dev/null", ""),
        ("put a @daily", "from the file"),
        ("put a -- @daily", "@daily"),
        ("put -- a @weekly", "@weekly"),
        ("put a -- -", "-"),
        ("put a -- -march=native", "-march=native"),
        ("put -- a <daily", "from the file"),
    ] {
        run(&shell, line, 0);
        assert_eq!(stored(), value, "{line}");
    }
}

#[test]
fn unset_variable_selects_no_other_target() {
    let (_node, shell) = start_shop();
    run(&shell, "put a old", 0);
    for start in ["TENURE_NAMESPACE=", "TENURE_TOKEN=", "TENURE_FENCE=", "TENURE_CONTEXT="] {
        let refusal = shell.run_script(&format!("{start} $TENURE put a new")).assert_exit_code(2).stderr;
        assert!(refusal.contains(&format!("unset {}", start.trim_end_matches('='))), "{refusal}");
    }
    for line in ["--ns '' put a new", "put a new --fence ''", "del --prefix ''", "del --all </dev/null"] {
        run(&shell, line, 2);
    }
    assert!(run(&shell, "get --all -o env", 0).contains("A=old"));
    assert!(run(&shell, "run --all -- sh -c 'echo $A'", 0).contains("old"));
}

#[test]
fn settings_of_a_misspelled_prefix_are_an_error() {
    let (_node, shell) = start_shop();
    for format in ["-o env", "-o yaml", "-o properties", "--tree", "--manifest shop"] {
        let refused = shell.run_script(&format!("$TENURE get --prefix shpo/ {format}")).assert_exit_code(3);
        assert!(refused.stdout.is_empty() && refused.stderr.contains("--allow-empty"), "{format}");
        run(&shell, &format!("get --prefix shpo/ {format} --allow-empty"), 0);
    }
    run(&shell, "get --prefix shpo/ -o json", 0);
    run(&shell, "export shop/ --file saved", 0);
    run(&shell, "export shpo/ --file saved", 3);
    assert!(run(&shell, "apply saved --prefix copy/ --outside-prefix skip", 1).contains("check --prefix"));
}

#[test]
fn transaction_without_else_fails_with_its_conditions() {
    let (_node, shell) = start_shop();
    let fields = r#""if":[{"key":"owner","exists":false}],"then":[{"put":{"key":"owner","value":"ann"}}]"#;
    write_file(&shell, "plain.json", &format!("{{{fields}}}"));
    write_file(&shell, "with-else.json", &format!(r#"{{{fields},"else":[]}}"#));
    run(&shell, "txn -f plain.json", 0);
    run(&shell, "txn -f plain.json --dry-run", 4);
    let failed = shell.run_script("$TENURE txn -o json <plain.json").assert_exit_code(4);
    assert_eq!(failed.stdout_json()["succeeded"], false);
    run(&shell, "txn -f with-else.json", 0);
}

#[test]
fn unknown_option_gets_the_nearest_ones() {
    let (_node, shell) = start_shop();
    for (line, nearest) in [
        ("ls --recurse", "--recursive"),
        ("put k v --expire 5", "--lease"),
        ("apply --confirm", "--yes"),
        ("get k --revision 3", "--rev"),
    ] {
        let refusal = run(&shell, line, 2);
        assert!(refusal.contains(&format!("there is {nearest}")) && refusal.contains("coming-from.md"), "{refusal}");
        assert!(!refusal.contains("as a value"), "{refusal}");
    }
    assert!(run(&shell, "del k -r", 2).contains("`tenure del` has --prefix, --all"));
}

#[test]
fn watch_names_what_a_restore_has_removed() {
    let (_node, shell) = start_shop();
    let script = r#"
        $TENURE snapshot save saved; $TENURE put shop/extra 1
        $TENURE watch --prefix shop/ --initial >events & trap "kill $!" EXIT
        wait_for shop/extra events
        $TENURE snapshot restore saved --confirm tenure
        wait_for 'delete shop/extra (reset)' events
        [ "$(grep -c delete events)" = 1 ]"#;
    shell.run_script(&format!("{WAIT_FOR}{script}")).assert_success();
}

#[test]
fn template_gets_the_values_as_they_were_written() {
    let (_node, shell) = start_shop();
    write_file(&shell, "a.env", "PYTHON=\"3.10\"\nPORT=\"80\"\nACCOUNT=40817810099910004312\n");
    let source = "{% set c = config('app/') %}{{ c.PYTHON }} {{ c.PORT + 1 }} {{ c.ACCOUNT }} {{ c['b.yaml'].tls }}";
    write_file(&shell, "t", source);
    let script = r#"
        mkdir dir; echo 'tls: true' >dir/b.yaml; $TENURE apply a.env dir --prefix app/ --yes
        [ "$($TENURE render t --to /dev/stdout --once | cat)" = '3.10 81 40817810099910004312 true' ] || exit 1
        echo before >log; $TENURE render t --to /dev/stdout --once >>log; [ "$(wc -w <log)" -eq 5 ] || exit 3
        sleep 1000 & printf '%s\n/var/lib/postgresql\n' $! >pid
        $TENURE render t --to out --once --signal TERM --pid-file pid || exit 2
        wait $!; [ $? = 143 ]"#;
    shell.run_script(script).assert_success();
}
