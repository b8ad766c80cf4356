//! `schema` and `secret`, and what they change in the other commands.

use super::configuration::{run, start_shop, write_file};

#[test]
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
    assert!(run(&shell, "schema set shop old.json --dry-run", 0).contains("use shop/"));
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
        "revert shop/ --to 3 --dry-run",
        "undo 4 --dry-run",
        "apply new.yaml --prefix shop/ --dry-run",
        "apply --from-ns default --ns prod --prefix shop/ --dry-run",
    ] {
        for mode in ["human", "json"] {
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
    assert!(run(&shell, "cp shop/ copy/", 0).contains("warning: copy/db/password is not secret"));
    run(&shell, "secret rm 'shop/*password*'", 0);
    assert!(run(&shell, "log shop/", 0).contains("canary1"));
}
