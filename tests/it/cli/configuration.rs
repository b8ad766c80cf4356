//! `apply`, `undo`, `render` and messages, as a team that keeps its configuration in git uses them.

use super::Shell;
use crate::support::{Node, start_server};
use serde_json::json;

/// Starts a member whose `shop/` has been applied from `base.yaml`.
pub(crate) fn start_shop() -> (Node, Shell) {
    let node = start_server();
    let shell = Shell::new(&node.url());
    write_file(&shell, "base.yaml", "db:\n  host: db1\n  pool: 20\nlegacy: old\nports: [80, 443]\n");
    run(&shell, "apply base.yaml --prefix shop/ --yes", 0);
    (node, shell)
}

pub(crate) fn write_file(shell: &Shell, name: &str, text: &str) {
    std::fs::write(shell.file_path(name), text).unwrap();
}

/// Returns standard output, followed by standard error.
#[track_caller]
pub(crate) fn run(shell: &Shell, line: &str, code: i32) -> String {
    let output = shell.run_script(&format!("$TENURE {line}")).assert_exit_code(code);
    format!("{}{}", output.stdout_text(), output.stderr)
}

#[test]
fn apply_shows_a_plan_and_carries_out_exactly_that() {
    let (_node, shell) = start_shop();
    write_file(&shell, "new.yaml", "db:\n  host: db1\n  pool: 20\nports: [80, 443]\n");
    write_file(&shell, "prod.toml", "[db]\npool = 25\n[cache]\nttl = '30s'\n");
    run(&shell, "put shop/instance up --ttl 1h", 0);
    let apply = |options: &str, code| run(&shell, &format!("apply new.yaml prod.toml --prefix shop/ {options}"), code);
    let plan = "+ shop/cache/ttl  30s\n~ shop/db/pool    20 → 25\n- shop/legacy\nWould make 3 changes to shop/, as of \
                revision 3. 2 keys are unchanged, and 1 key is skipped because of a TTL or a lease.\n";
    let checked = apply("--check", 4);
    let is_last_write = |line: &&str| line.starts_with("    last changed at revision 2, 20");
    let (last_writes, rest): (Vec<_>, Vec<_>) = checked.split_inclusive('\n').partition(is_last_write);
    assert_eq!((last_writes.len(), rest.concat().as_str()), (2, plan));
    assert!(apply("", 2).contains("--yes"));
    assert!(apply("--dry-run", 0).contains("--unchanged-since 3"));
    shell.put("shop/db/host", "by hand");
    assert!(apply("--yes --unchanged-since 3", 4).contains("shop/db/host was changed at revision 4"));
    assert!(
        apply("--yes --exclude db/host -m 'Raise the pool size'", 0)
            .ends_with("wrote 2 and deleted 1 key, revision 5\n")
    );
    assert!(apply("--yes --exclude 'shop/*/host'", 0).starts_with("No changes to shop/, as of revision 5."));
    assert_eq!(run(&shell, "log shop/", 0).matches("Raise the pool size").count(), 3);
    assert_eq!(run(&shell, "get shop/instance", 0), "up");

    assert!(apply("--dry-run --exclude db --exclude db/hots", 0).starts_with("! --exclude db/hots matches no key\nNo"));
    run(&shell, "put shop/db/pool 99 --ttl 1h", 0);
    assert!(apply("--check --exclude db/host", 4).contains("shop/db/pool cannot be applied"));
    run(&shell, "apply base.yaml --prefix shop --yes", 2);
    run(&shell, "compact 5", 0);
    assert!(apply("--yes --exclude db/pool --unchanged-since 3", 9).contains("make a new one with --dry-run"));

    write_file(&shell, "empty.yaml", "");
    assert!(run(&shell, "apply base.yaml empty.yaml --prefix shop/ --yes", 1).contains("--allow-empty"));
    run(&shell, "apply base.yaml --prefix '' --yes", 2);
    run(&shell, "apply empty.yaml --prefix shop/ --allow-empty --keep-extra --check", 0);
}

#[test]
fn plan_and_json_name_skipped_keys_and_exclusions_that_match_nothing() {
    let (_node, shell) = start_shop();
    run(&shell, "ns add prod", 0);
    run(&shell, "put shop/instance up --ttl 1h && $TENURE export shop/ --file shop.ndjson", 0);
    for source in ["--from-ns default", "shop.ndjson"] {
        let apply = |options: &str| {
            let line = format!("$TENURE --ns prod apply {source} --prefix shop/ --exclude legacy --exclude prots");
            shell.run_script(&format!("{line} {options}")).assert_success()
        };
        let lines = "! shop/instance is skipped because it has a TTL or a lease in its source\n\
                     ! --exclude prots matches no key\n";
        assert!(apply("--dry-run").stdout_text().contains(lines), "{source}");
        for options in ["--dry-run -o json", "--yes -o json"] {
            let answer = apply(options).stdout_json();
            assert_eq!(answer["skipped"], json!([{"key": "shop/instance", "reason": "leased-in-source"}]));
            assert_eq!(answer["unmatched_exclude"], json!(["prots"]));
        }
    }
}

#[test]
fn key_that_expires_in_the_source_keeps_its_permanent_twin() {
    let (_node, shell) = start_shop();
    run(&shell, "ns add prod && $TENURE --ns prod apply base.yaml --prefix shop/ --yes", 0);
    run(&shell, "put shop/db/pool 99 --ttl 1h && $TENURE export shop/ --file shop.ndjson", 0);
    for source in ["--from-ns default", "shop.ndjson"] {
        let said = run(&shell, &format!("--ns prod apply {source} --prefix shop/ --yes"), 0);
        assert!(said.contains("! shop/db/pool is skipped because it has a TTL or a lease in its source"), "{said}");
        assert_eq!(run(&shell, "--ns prod get shop/db/pool", 0), "20");
        run(&shell, &format!("--ns prod apply {source} --prefix shop/ --check"), 0);
    }
}

#[test]
fn export_with_keys_outside_the_prefix_is_not_moved() {
    let (_node, shell) = start_shop();
    run(&shell, "put other/a 1 && $TENURE export --file all.ndjson", 0);
    assert!(run(&shell, "apply all.ndjson --prefix shop/ --yes", 1).contains("--outside-prefix skip"));
    assert!(run(&shell, "apply all.ndjson --prefix shop/ --yes --outside-prefix skip", 0).starts_with("No changes"));
    assert!(run(&shell, "apply all.ndjson --prefix old/ --yes", 1).contains("--outside-prefix nest"));
    run(&shell, "apply all.ndjson --prefix old/ --yes --outside-prefix nest", 0);
    assert_eq!(run(&shell, "get old/other/a", 0), "1");
}

#[test]
fn folder_without_its_slash_is_refused() {
    let (_node, shell) = start_shop();
    write_file(&shell, "any.json", "{}");
    for line in ["import base.yaml --prefix shop", "apply base.yaml --prefix shop --keep-extra --yes"] {
        assert!(run(&shell, line, 2).contains("such as shopdb/host: use --prefix shop/"), "{line}");
    }
    assert!(run(&shell, "schema set shop any.json -o json", 2).contains("write shop/"));
    run(&shell, "schema show shop", 3);
    run(&shell, "put shop 1 && $TENURE schema set shop any.json", 0);
}

#[test]
fn every_way_out_can_be_applied_again_without_a_change() {
    let (_node, shell) = start_shop();
    run(&shell, r#"put shop/db '{"a": 1.10}' --content-type application/json"#, 0);
    for way in ["get --prefix shop/ --tree -o yaml", "get --prefix shop/ --tree -o json", "export shop/"] {
        let file = if way.ends_with("yaml") { "out.yaml" } else { "out" };
        run(&shell, &format!("{way} > {file} && $TENURE apply {file} --prefix shop/ --check"), 0);
    }
    let tree =
        r"mkdir -p d/a d/.git && printf '\377' > d/a/b && echo x > d/.git/c && $TENURE apply d --prefix files/ -y";
    shell.run_script(tree).assert_success();
    assert_eq!(run(&shell, "get --prefix files/ --tree", 0), "a:\n  b: !!binary /w==\n");
}

#[test]
fn configuration_is_promoted_between_namespaces_and_clusters() {
    let (node, shell) = start_shop();
    run(&shell, "ns create prod --console-color red", 0);
    assert_eq!(shell.run(&["ns", "show", "prod", "-o", "json"]).stdout_json()["color"], "red");
    run(&shell, "--ns prod put shop/db/host prod-db", 0);
    run(&shell, "--ns prod apply --from-ns default --prefix shop/ --exclude db/host --yes", 0);
    assert_eq!(run(&shell, "diff shop/ --with prod --keys --exit-code", 4).matches("changed").count(), 1);
    run(&shell, "diff shop/ports --with prod --exit-code", 0);
    run(&shell, "--ns prod apply --from-ns default --prefix shpo/ --yes", 1);

    let other = start_server();
    let shell = Shell::new(&other.url());
    write_file(
        &shell,
        "contexts.toml",
        &format!("[contexts.first]\nendpoints = [{:?}]\nnamespace = 'prod'\n", node.url()),
    );
    let line = "mkdir tenure && mv contexts.toml tenure/config.toml && XDG_CONFIG_HOME=$PWD $TENURE apply --from-context first --prefix shop/ -y";
    shell.run_script(line).assert_success();
    assert_eq!(run(&shell, "get shop/db/host", 0), "prod-db");
}

#[test]
fn promotion_applies_the_source_that_was_reviewed() {
    let (_node, shell) = start_shop();
    run(&shell, "ns add prod", 0);
    let promote = "--ns prod apply --from-ns default --prefix shop/";
    let plan = run(&shell, &format!("{promote} --dry-run"), 0);
    let options = plan.split_once("--dry-run with ").unwrap().1.trim_end_matches(['.', '\n']);
    shell.put("shop/db/pool", "100");
    let (unchanged_since, _) = options.split_once(" --from-revision").unwrap();
    assert!(run(&shell, &format!("{promote} --yes {unchanged_since}"), 2).contains("--from-revision"));
    assert!(run(&shell, &format!("{promote} --yes {options}"), 0).contains("keys in prod, revision"));
    assert_eq!(run(&shell, "--ns prod get shop/db/pool", 0), "20");
    assert!(run(&shell, &format!("{promote} --dry-run -o json"), 0).contains(r#""from_revision":3"#));
}

#[test]
fn import_keeps_its_message_and_refuses_conflict_markers() {
    let (_node, shell) = start_shop();
    run(&shell, "import base.yaml --prefix other/ -m 'From the old store'", 0);
    assert!(run(&shell, "log other/", 0).contains("From the old store"));
    for name in ["a.properties", "a.ini", "a.env"] {
        write_file(&shell, name, "a=1\r\n<<<<<<< HEAD\r\nb=2\r\n=======\r\nb=3\r\n>>>>>>> topic\r\n");
        assert!(
            run(&shell, &format!("apply {name} --prefix shop/ --yes"), 1).contains("line 2: this is a conflict marker")
        );
    }
}

#[test]
fn undo_reverses_one_revision_unless_its_keys_have_changed() {
    let (_node, shell) = start_shop();
    run(&shell, "mv shop/db/ other/db/ -m 'Move the database'", 0);
    let later = shell.put("shop/legacy", "newer");
    assert!(run(&shell, "undo 2 --yes", 4).contains("nothing was undone"));
    assert!(
        run(&shell, "undo --prefix other/ --dry-run", 0)
            .contains(r#"revision 3 ("Move the database") would make 4 changes"#)
    );
    run(&shell, "undo 3 --yes", 0);
    assert_eq!(run(&shell, "get --prefix shop/ -o value", 0), "db1\n20\nnewer\n[80,443]\n");
    assert!(run(&shell, "history shop/db/pool", 0).contains("Undo revision 3"));
    run(&shell, &format!("undo {later} --yes"), 0);
    assert_eq!(run(&shell, "get shop/legacy", 0), "old");
    run(&shell, "compact --keep-revisions 0", 0);
    run(&shell, "undo 3 --yes", 9);
}

#[test]
fn undo_names_the_way_to_a_value_that_had_a_ttl() {
    let (_node, shell) = start_shop();
    run(&shell, "put shop/brief old --ttl 1h", 0);
    let revision = shell.put("shop/brief", "new");
    assert!(run(&shell, &format!("undo {revision} --dry-run"), 0).contains("revert --leased`"));
}

#[test]
fn cp_and_mv_take_trees_beyond_a_transaction() {
    let (_node, shell) = start_shop();
    write_file(&shell, "many.env", &(0..300).map(|at| format!("K{at}={at}\n")).collect::<Vec<_>>().concat());
    run(&shell, "apply many.env --prefix b/ --yes", 0);
    assert_eq!(run(&shell, "cp b/ c/", 0), "copied 300 keys, revision 4\n");
    run(&shell, "mv b/ c/", 4);
    run(&shell, "put c/K7 x --ttl 1h", 0);
    assert!(run(&shell, "mv b/ c/ --overwrite", 1).contains("would expire"));
    assert!(run(&shell, "mv b/ a/ --dry-run", 0).starts_with("would write 300 and delete 300"));
    assert_eq!(run(&shell, "mv b/ a/", 0), "moved 300 keys, revision 6\n");
    assert_eq!(["a/", "b/"].map(|prefix| run(&shell, &format!("ls {prefix} --count"), 0)), ["300\n", "0\n"]);
}

#[test]
fn patch_changes_fields_and_ls_searches_values() {
    let (_node, shell) = start_shop();
    run(&shell, r#"put shop/opts '{"pool":5,"tls":true}' --content-type application/json"#, 0);
    assert!(run(&shell, r#"patch shop/opts '{"pool":25,"tls":null}'"#, 0).starts_with("updated, revision 4"));
    run(&shell, "patch shop/opts {} --cas 3", 4);
    let found = shell.run(&["ls", "--contains", r#"{"pool":25}"#, "-o", "json"]).assert_success().stdout_json();
    assert_eq!(json!([found["items"][0]["key"], found["items"][1]]), json!(["shop/opts", null]));
}

#[test]
fn render_keeps_the_last_good_file() {
    let (_node, shell) = start_shop();
    let template =
        r#"{{ key("shop/db/host") }}:{{ tree("shop/").ports[0] }} {{ key("shop/" ~ key("shop/legacy"), "-") }}"#;
    write_file(&shell, "t.j2", template);
    assert_eq!(run(&shell, "render t.j2", 0), "db1:80 -");
    write_file(&shell, "typo.j2", r#"{{ tree("shop/").db.pol | tojson }}"#);
    run(&shell, "render typo.j2", 1);
    run(&shell, "render t.j2 --to ./t.j2 --once", 2);
    let script = r#"
        wait_for() { for _ in $(seq 300); do grep -q "$1" "$2" && return; sleep 0.1; done; echo "no $1" >&2; exit 1; }
        $TENURE render t.j2 --to out --check '! grep -q bad {}' -- sh -c 'cat out >> seen; echo >> seen' >/dev/null 2>log &
        trap "kill $!" EXIT
        wait_for db1 seen
        $TENURE put shop/db/host bad && wait_for 'the check failed' log
        $TENURE put shop/db/host 'a; evil' && wait_for 'needs quoting' log
        $TENURE del shop/db/host && wait_for 'does not exist' log
        grep -q db1 out && $TENURE put shop/db/host db2 && wait_for db2 seen"#;
    shell.run_script(script).assert_success();
    assert_eq!(std::fs::read_to_string(shell.file_path("seen")).unwrap().trim_end(), "db1:80 -\ndb2:80 -");
}

#[test]
fn run_starts_from_its_cache_in_an_outage() {
    let (_node, shell) = start_shop();
    shell.put("shop/TF_VAR_region", "north");
    let line = "run --prefix shop/ --keep-case --cache cache.json -- printenv TF_VAR_region";
    let offline = "--endpoints 127.0.0.1:1 --timeout 1s";
    run(&shell, &format!("{offline} {line}"), 125);
    assert_eq!(run(&shell, line, 0), "north\n");
    assert!(run(&shell, &format!("{offline} {line}"), 0).starts_with("north\n"));
    run(&shell, &format!("{offline} --ns other {line}"), 125);
    assert!(run(&shell, "run --prefix shop/ --cache base.yaml -- true", 125).contains("another kind of file"));
    run(&shell, "run --prefix shop/ --prefix shpo/ --fail-if-empty -- true", 125);
}
