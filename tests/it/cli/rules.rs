//! `schema` and `secret`, and what they change in the other commands.

use super::configuration::{run, start_shop, write_file};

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
    assert!(run(&shell, "schema set shop old.json --dry-run", 2).contains("schema set shop/"));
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
        "apply --from-ns default --ns prod --prefix shop/ --dry-run",
    ] {
        for mode in ["human", "json"].into_iter().filter(|mode| *mode == "human" || !line.ends_with("--diff")) {
            let masked = run(&shell, &format!("{line} -o {mode}"), 0);
            assert!(masked.contains("secret") && !masked.contains("canary"), "{line}: {masked}");
            assert!(run(&shell, &format!("{line} -o {mode} --reveal"), 0).contains("canary"), "{line}");
        }
    }
    assert!(!run(&shell, "put shop/db/password x --create -o json", 4).contains("canary"));
    run(&shell, "apply --from-ns default --ns prod --prefix shop/ --yes", 0);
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
    run(&shell, "undo --prefix app/ --yes", 0);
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
