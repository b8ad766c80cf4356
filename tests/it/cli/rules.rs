//! `schema` and `secret`, and what they change in the other commands.

use super::configuration::{run, start_shop, write_file};
use super::{Shell, start_fake_member};
use serde_json::json;

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn schema_changes_with_its_data_and_undo_reverses_both() {
    let (_node, shell) = start_shop();
    write_file(&shell, "old.json", r#"{"required":["legacy"],"properties":{"ports":{"type":"array"}}}"#);
    write_file(
        &shell,
        "new.json",
        "\u{feff}{\"required\":[\"token\"],\r\n\"properties\":{\"token\":{\"writeOnly\":true}}}",
    );
    write_file(&shell, "new.yaml", "token: canary\n");
    assert_eq!(run(&shell, "schema check old.json base.yaml", 0), "4 keys match the schema\n");
    assert_eq!(run(&shell, "schema check old.json new.yaml", 1), "error: legacy is required\n");
    assert!(run(&shell, "schema set shop/ new.json", 1).contains("shop/token is required"));
    assert!(run(&shell, "schema set shop old.json --dry-run", 2).contains("write shop/"));
    run(&shell, "schema show shop/", 3);
    run(&shell, "schema set shop/ old.json", 0);
    assert!(run(&shell, "apply new.yaml --prefix shop/ --dry-run", 1).contains("shop/legacy is required"));
    assert!(run(&shell, "cp shop/legacy shop/ports --overwrite", 1).contains("must be an array"));

    let applied = run(&shell, "apply new.yaml --prefix shop/ --schema new.json --yes", 0);
    assert!(applied.ends_with("revision 4\n") && !applied.contains("canary"), "{applied}");
    run(&shell, "apply new.yaml --prefix shop/ --schema new.json --check", 0);
    run(&shell, "undo 4 --prefix shop/ --yes", 0);
    assert!(!run(&shell, "log shop/", 0).contains("canary"));
    run(&shell, "apply new.yaml --prefix other/ --schema new.json --yes", 0);
    run(&shell, "schema rm other/", 0);
    run(&shell, "apply new.yaml --prefix other/ --schema new.json --yes --unchanged-since 6", 4);
    assert!(run(&shell, "schema show shop/", 0).contains("legacy"));
    let history = run(&shell, "schema history shop/", 0);
    assert!(["revision 3", "Undo revision 4", "writeOnly"].iter().all(|part| history.contains(part)), "{history}");
    run(&shell, "schema rm shop/", 0);
    run(&shell, "del shop/legacy", 0);
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn commands_that_only_display_a_secret_mask_it() {
    let (_node, shell) = start_shop();
    write_file(&shell, "new.yaml", "db:\n  password: canary3\n");
    for line in [
        "put shop/db/password canary1",
        "put shop/db/password canary2",
        "secret add 'shop/*password*'",
        "ns create prod",
    ] {
        run(&shell, line, 0);
    }
    for line in [
        "history shop/db/password",
        "history shop/db/password --diff",
        "log shop/",
        "diff shop/ --from 3",
        "diff shop/ --with prod",
        "diff shop/ --ns prod --with default",
        "revert shop/ --to 3 --dry-run --include-secrets",
        "undo 4 --dry-run --include-secrets",
        "apply new.yaml --prefix shop/ --dry-run",
        "apply --from-ns default --ns prod --prefix shop/ --dry-run --include-secrets",
    ] {
        for mode in ["human", "json"].into_iter().filter(|mode| *mode == "human" || !line.ends_with("--diff")) {
            let masked = run(&shell, &format!("{line} -o {mode}"), 0);
            assert!(masked.contains("secret") && !masked.contains("canary"), "{line}: {masked}");
            assert!(run(&shell, &format!("{line} -o {mode} --reveal"), 0).contains("canary"), "{line}");
        }
    }
    assert!(!run(&shell, "put shop/db/password x --create -o json", 4).contains("canary"));
    run(&shell, "apply --from-ns default --ns prod --prefix shop/ --yes --include-secrets", 0);
    for line in ["get shop/db/password --ns prod", "export", "run --prefix shop/ -- printenv DB_PASSWORD"] {
        assert!(run(&shell, line, 0).contains("canary2"), "{line}");
    }
    write_file(&shell, "number.json", r#"{"type":"integer"}"#);
    run(&shell, "schema set number number.json", 0);
    for mode in ["human", "json"] {
        let refusal = run(&shell, &format!("cp shop/db/password number -o {mode}"), 1);
        assert!(refusal.contains("must be an integer") && !refusal.contains("canary"), "{refusal}");
    }
    run(&shell, "secret rm 'shop/*password*'", 0);
    run(&shell, "put shop/db/password public", 0);
    let log = run(&shell, "log shop/", 0);
    assert!(log.contains("public") && !log.contains("canary"), "{log}");
}

#[test]
fn version_that_was_secret_stays_masked() {
    let (_node, shell) = start_shop();
    write_file(&shell, "schema.json", r#"{"properties":{"password":{"writeOnly":true}}}"#);
    write_file(&shell, "app.yaml", "password: canary\n");
    run(&shell, "apply app.yaml --prefix app/ --schema schema.json --yes", 0);
    run(&shell, "undo --prefix app/ --yes --include-secrets", 0);
    run(&shell, "secret add shop/pin", 0);
    shell.put("shop/pin", "canary");
    run(&shell, "secret remove shop/pin", 0);
    for key in ["app/password", "shop/pin"] {
        shell.put(key, "public");
        for line in [format!("history {key}"), format!("log {key}"), format!("history {key} --diff")] {
            assert!(!run(&shell, &line, 0).contains("canary"), "{line}");
        }
        assert!(run(&shell, &format!("history {key}"), 0).contains("public"));
        assert!(!run(&shell, &format!("undo --prefix {key} --dry-run"), 0).contains("canary"));
    }
    let plan = run(&shell, "undo --prefix shop/pin --dry-run", 0);
    assert!(plan.contains("+ shop/pin is marked as secret"), "{plan}");
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn secret_beside_configuration_is_named_and_can_be_excluded() {
    let (_node, shell) = start_shop();
    run(&shell, "secret add 'shop/*password'", 0);
    let before = shell.put("shop/db/password", "first");
    run(&shell, "put shop/db/pool 99 -m Hotfix", 0);
    shell.put("shop/db/password", "second");
    let revert = format!("revert shop/ --to {before} --dry-run");
    for line in ["apply base.yaml --prefix shop/ --dry-run", &revert, "get --prefix shop/ --tree"] {
        assert!(run(&shell, line, 0).contains("shop/db/password is skipped because it is secret"), "{line}");
        assert!(!run(&shell, &format!("{line} --exclude db/password"), 0).contains("password"), "{line}");
    }
    assert!(run(&shell, &format!("{revert} --reveal"), 0).contains("shop/db/password is skipped because it is secret"));
    assert!(run(&shell, "apply base.yaml --prefix shop/ --check", 4).contains(": Hotfix\n"));

    for exclude in ["db/password", "'*pass*'"] {
        let reviewed = shell.put("shop/db/pool", "99");
        shell.put("shop/db/password", exclude);
        let apply = format!("apply base.yaml --prefix shop/ --yes --exclude {exclude} --unchanged-since {reviewed}");
        run(&shell, &apply, 0);
        assert_eq!(run(&shell, "get shop/db/password", 0), exclude);
        // The keys around an excluded one are still guarded.
        let reviewed = shell.put("shop/db/pool", "98");
        shell.put("shop/db/pool2", "new");
        run(
            &shell,
            &format!("apply base.yaml --prefix shop/ --yes --exclude {exclude} --unchanged-since {reviewed}"),
            4,
        );
    }
    run(&shell, &format!("revert shop/ --to {before} --exclude db/password --yes"), 0);
    assert_eq!(run(&shell, "get --prefix shop/db/p -o value", 0), "'*pass*'\n20\n");
}

#[test]
fn undo_of_a_prefix_reverses_a_change_of_only_its_schema() {
    let (_node, shell) = start_shop();
    write_file(&shell, "schema.json", "{}");
    run(&shell, "apply base.yaml --prefix shop/ --schema schema.json --yes", 0);
    run(&shell, "undo --prefix shop/ --yes", 0);
    run(&shell, "schema show shop/", 3);
    assert_eq!(run(&shell, "get shop/db/pool", 0), "20");
}

fn add_password(shell: &Shell, value: &str) -> i64 {
    run(shell, "secret add 'shop/*password'", 0);
    shell.put("shop/db/password", value)
}

#[test]
fn copy_of_a_secret_is_secret() {
    let (_node, shell) = start_shop();
    add_password(&shell, "canary");
    write_file(&shell, "prod.yaml", "db: {password: canary2}\n");
    let copies = [
        "$TENURE $TO apply --from-ns default --prefix shop/ --include-secrets --yes",
        "$TENURE $TO apply --from-ns default --prefix shop/ --include-secrets --yes --reveal >/dev/null",
        "$TENURE $TO apply --from-ns default prod.yaml --prefix shop/ --yes",
        "$TENURE export shop/ | $TENURE $TO import",
        "$TENURE export shop/ | $TENURE $TO apply - prod.yaml --prefix shop/ --yes",
        "$TENURE get --prefix shop/ -o json | $TENURE $TO import",
        "$TENURE get --prefix shop/ -o json | $TENURE $TO apply - --prefix shop/ --yes",
        "$TENURE get shop/db/password -o json | $TENURE $TO import",
        "$TENURE ls -r shop/ -o ndjson | $TENURE $TO import",
    ];
    for (at, copy) in copies.into_iter().enumerate() {
        let said = run(&shell, &format!("ns add n{at} && TO='--ns n{at}' && {copy} && $TENURE $TO log shop/"), 0);
        assert!(said.contains("(secret)") && !said.contains("canary"), "{copy}: {said}");
        assert!(run(&shell, &format!("--ns n{at} get shop/db/password"), 0).starts_with("canary"), "{copy}");
    }
    for copy in ["cp shop/db/password one", "cp shop/ two/", "mv two/ three/"] {
        run(&shell, copy, 0);
    }
    run(&shell, "del one && $TENURE secret remove one && $TENURE undelete one", 0);
    assert!(!run(&shell, "log", 0).contains("canary"));
    assert_eq!(run(&shell, "get one && $TENURE get three/db/password", 0), "canarycanary");
}

#[test]
fn tree_whose_marks_exceed_a_transaction_is_moved_whole() {
    let (_node, shell) = start_shop();
    let lines: String =
        (0..100).map(|at| format!("{}\n", json!({"key": format!("a/{at}"), "value": "canary"}))).collect();
    write_file(&shell, "a.ndjson", &lines);
    run(&shell, "secret add a/ && $TENURE import a.ndjson", 0);
    assert!(run(&shell, "mv a/ b/", 0).starts_with("moved 100 keys"));
    assert_eq!(run(&shell, "ls --count a/ && $TENURE ls --count b/", 0), "0\n100\n");
    assert!(!run(&shell, "log b/ -n 200", 0).contains("canary"));
}

#[test]
fn copy_that_cannot_be_marked_is_refused_with_the_missing_right() {
    let (_node, shell) = start_shop();
    add_password(&shell, "canary");
    run(&shell, "export shop/ --file shop.ndjson", 0);
    run(&shell, "role add ci --read shop/ --read new/ --write new/ && $TENURE user add ci:pw --role ci", 0);
    run(&shell, "auth enable --user root:pw", 0);
    for (copy, folder) in [
        ("cp shop/ new/", "new/db/"),
        ("import shop.ndjson --prefix new/", "new/shop/db/"),
        ("apply shop.ndjson --prefix new/ --outside-prefix nest --yes", "new/shop/db/"),
    ] {
        let refusal = run(&shell, &format!("--user ci:pw {copy}"), 6);
        assert!(refusal.contains(&format!("--write _tenure/secrets/{folder},")), "{copy}: {refusal}");
        assert!(refusal.contains(&format!("`secret add {folder}")), "{copy}: {refusal}");
    }
    assert_eq!(run(&shell, "--user ci:pw ls --count new/", 0), "0\n");
}

#[test]
fn commands_for_settings_skip_a_secret_and_name_it() {
    let (_node, shell) = start_shop();
    let leaked = add_password(&shell, "leaked");
    write_file(&shell, "new.yaml", "db: {password: rotated, pool: 99}\n");
    run(&shell, "apply base.yaml new.yaml --prefix shop/ --yes", 0);
    let skipped = "shop/db/password is skipped because it is secret";
    let (undo, revert) =
        (format!("undo {} --skip-secrets", leaked + 1), format!("revert shop/ --to {leaked} --skip-secrets"));
    for command in ["apply base.yaml --prefix shop/", &undo, &revert] {
        let plan = shell.run_script(&format!("$TENURE {command} --dry-run -o json")).assert_success();
        assert_eq!(plan.stdout_json()["skipped"], json!([{"key": "shop/db/password", "reason": "secret"}]));
        assert!(plan.stderr.contains(skipped), "{command}: {}", plan.stderr);
        let plan = run(&shell, &format!("{} --dry-run --include-secrets", command.replace("--skip-secrets", "")), 0);
        assert!(plan.contains("shop/db/password") && !plan.contains(skipped), "{plan}");
    }
    for command in [&format!("{undo} --idempotency-key 1"), &revert, "apply base.yaml --prefix shop/"] {
        assert!(run(&shell, &format!("{command} --yes"), 0).contains(&format!("! {skipped}")), "{command}");
        assert_eq!(run(&shell, "get --prefix shop/db/p -o value", 0), "rotated\n20\n", "{command}");
        shell.put("shop/db/pool", "98");
    }
    shell.put("shop/db/pool", "20");
    run(&shell, "apply base.yaml --prefix shop/ --check", 0);

    let tree = run(&shell, "get --prefix shop/ --tree", 0);
    assert!(tree.contains(skipped) && !tree.contains("rotated"), "{tree}");
    assert!(run(&shell, "get --prefix shop/db/pass --tree", 3).contains("add --include-secrets"));
    for selection in ["shop/ --include-secrets", "shop/db/password"] {
        assert!(run(&shell, &format!("get --tree --prefix {selection}"), 0).contains("rotated"), "{selection}");
    }
    run(&shell, &format!("revert shop/db/password --to {leaked} --yes"), 0);
    assert_eq!(run(&shell, "get shop/db/password", 0), "leaked");
}

#[test]
fn undo_takes_back_its_secrets_and_revert_asks_about_them() {
    let (_node, shell) = start_shop();
    let first = add_password(&shell, "first");
    write_file(&shell, "new.yaml", "db: {password: second, pool: 99}\n");
    run(&shell, "apply base.yaml new.yaml --prefix shop/ --yes", 0);
    let read = || run(&shell, "get --prefix shop/db/p -o value", 0);
    let revert = format!("revert shop/ --to {first}");
    assert!(run(&shell, &format!("{revert} --dry-run"), 0).contains("you need --include-secrets or --skip-secrets"));
    assert!(run(&shell, &format!("{revert} --yes"), 1).contains("or --skip-secrets"));
    for named in [format!("revert shop/db/password --to {first}"), "undo --prefix shop/db/password".to_owned()] {
        run(&shell, &format!("{named} --skip-secrets --yes"), 2);
    }
    assert_eq!(read(), "second\n99\n");

    let plan = run(&shell, "undo --prefix shop/ --yes", 0);
    assert!(plan.contains("shop/db/password") && !plan.contains("second"), "{plan}");
    assert_eq!(read(), "first\n20\n");
    run(&shell, "undo --prefix shop/ --yes --idempotency-key 1", 0);
    assert_eq!(read(), "second\n99\n");
    run(&shell, &format!("{revert} --yes --include-secrets"), 0);
    assert_eq!(read(), "first\n20\n");
}

#[test]
fn promotion_leaves_alone_what_is_secret_on_either_side() {
    let (_node, shell) = start_shop();
    add_password(&shell, "staging");
    ["shop/pin", "shop/token"].into_iter().for_each(|key| _ = shell.put(key, "staging"));
    let in_prod = |line: &str| run(&shell, &format!("--ns prod {line}"), 0);
    run(&shell, "ns add prod", 0);
    for line in ["put shop/db/password prod", "put shop/pin prod", "put shop/own prod"] {
        in_prod(line);
    }
    ["pin", "own", "token"].into_iter().for_each(|name| _ = in_prod(&format!("secret add shop/{name}")));
    // A Secret among the files asks only for its own keys.
    write_file(&shell, "s.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {extra: file}\n");
    let promote = "apply --from-ns default --prefix shop/ --yes";
    let said = in_prod(&format!("{promote} s.yaml"));
    for skipped in ["db/password", "pin", "own"] {
        assert!(said.contains(&format!("shop/{skipped} is skipped because it is secret;")), "{said}");
        assert_eq!(in_prod(&format!("get shop/{skipped}")), "prod");
    }
    assert!(said.contains("shop/token is skipped because it is secret, and does not exist here"), "{said}");
    assert_eq!([in_prod("get shop/db/pool"), in_prod("get shop/extra")], ["20", "file"]);

    write_file(&shell, "pin.yaml", "pin: named\n");
    in_prod(&format!("{promote} pin.yaml"));
    in_prod("apply --from-ns default --prefix shop/token --keep-extra --yes");
    assert_eq!([in_prod("get shop/pin"), in_prod("get shop/token")], ["named", "staging"]);
    in_prod(&format!("{promote} --include-secrets"));
    assert_eq!(in_prod("get shop/db/password"), "staging");
}

#[test]
fn ciphertext_is_refused_in_every_kind_of_source() {
    let (_node, shell) = start_shop();
    let sealed = format!("ENC[AES256_GCM,data:AA,iv:{}=,tag:AA,type:str]", "A".repeat(43));
    run(&shell, "version && mkdir folder", 0);
    write_file(&shell, "folder/README", "Values look like ENC[AES256_GCM,data:…].\n");
    run(&shell, "apply folder -y --prefix docs/", 0);
    write_file(&shell, "folder/s.yaml", &format!("password: {sealed}\n"));
    let manifest = format!("apiVersion: v1\nkind: Secret\nmetadata: {{name: s}}\nstringData:\n  password: {sealed}\n");
    write_file(&shell, "secret.yaml", &manifest);
    for line in [
        "apply folder/s.yaml -y",
        "apply folder -y",
        "apply secret.yaml -y",
        "import folder/s.yaml",
        "import secret.yaml",
    ] {
        assert!(run(&shell, &format!("{line} --prefix new/"), 1).contains("SOPS has encrypted this file"), "{line}");
    }
    write_file(&shell, "folder/s.yaml", &format!("apiVersion: {sealed}\nkind: {sealed}\nmetadata: {{name: s}}\n"));
    write_file(&shell, "folder/c.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {a: b}\n");
    assert!(run(&shell, "apply -f folder -y --prefix new/", 1).contains("SOPS has encrypted this file"));
    assert_eq!(run(&shell, "ls --count new/", 0), "0\n");
}

#[test]
fn secret_without_its_value_is_planned_but_never_written() {
    let (_node, shell) = start_shop();
    add_password(&shell, "canary");
    let items = json!([{"key": "shop/db/password", "secret": true}, {"key": "shop/db/pool", "value": "5"}]);
    write_file(&shell, "masked.ndjson", &format!("{}\n{}\n", items[0], items[1]));
    write_file(&shell, "masked.json", &items.to_string());
    for file in ["masked.ndjson", "masked.json"] {
        let apply = |options: &str, code| run(&shell, &format!("apply {file} --prefix shop/ {options}"), code);
        assert!(apply("--dry-run", 0).contains("shop/db/password  (secret), possibly unchanged"));
        assert!(apply("--yes", 1).contains("add --exclude shop/db/password"));
        apply("--yes --exclude db/password", 0);
        assert!(run(&shell, &format!("import {file}"), 0).contains("shop/db/password is skipped"));
        assert_eq!(run(&shell, "get --prefix shop/db/p -o value", 0), "canary\n5\n");
    }
}

#[test]
fn masked_entry_is_never_read_as_an_empty_value() {
    // The body is both a page and a line of an export.
    const MASKED: &str = concat!(
        "HTTP/1.1 200 x\r\nconnection: close\r\ncontent-type: application/json\r\n\r\n",
        r#"{"key":"a/pw","secret":true,"items":[{"key":"a/pw","secret":true}]}"#,
        "\n"
    );
    for (line, code, expected) in [
        ("get --prefix a/", 0, "(secret)"),
        ("ls a/ --long", 0, "(secret)"),
        ("get --prefix a/ -o ndjson", 0, r#""secret":true"#),
        ("ls a/ --contains x", 0, "a/pw is not searched"),
        ("export a/", 0, "a/pw is exported without its value"),
        ("get --prefix a/ -o value", 6, "a/pw is secret"),
        ("get --prefix a/ -o env", 6, "a/pw is secret"),
        ("get --prefix a/ --manifest a", 6, "a/pw is secret"),
        ("get --prefix a/ --tree --include-secrets", 6, "a/pw is secret"),
        ("mv a/ b/", 6, "a/pw is secret"),
    ] {
        let said = run(&Shell::new(&start_fake_member(MASKED)), line, code);
        assert!(said.contains(expected), "{line}: {said}");
    }
}
