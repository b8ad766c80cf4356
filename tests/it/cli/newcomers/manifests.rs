//! ConfigMaps and Secrets in `apply`, `import` and `get`. `.ci/run kubernetes` compares both directions with Kubernetes itself.

use crate::cli::Shell;
use crate::cli::configuration::{run, start_shop, write_file};

fn write_object(shell: &Shell, file: &str, kind: &str, rest: &str) {
    write_file(shell, file, &format!("apiVersion: v1\nkind: {kind}\nmetadata: {{name: shop}}\n{rest}\n"));
}

#[test]
fn keys_of_a_secret_are_masked_and_marked_as_they_are_written() {
    let (_node, shell) = start_shop();
    write_object(&shell, "cm.yaml", "ConfigMap", "data: {port: '80', version: '1.10'}");
    let long = "x".repeat(253);
    write_object(
        &shell,
        "secret.yaml",
        "Secret",
        &format!("data: {{password: aHVudGVyMg==}}\nstringData: {{{long}: hunter3}}"),
    );
    write_object(&shell, "pod.yaml", "Pod", "");
    let apply = |rest: &str, code| {
        run(&shell, &format!("apply -f cm.yaml -f secret.yaml -f pod.yaml --prefix 'a*/' {rest}"), code)
    };
    for options in ["--dry-run", "--dry-run -o json", "--yes"] {
        let output = apply(options, 0);
        assert!(output.contains("pod.yaml: skipped Pod shop") && !output.contains("hunter"), "{output}");
        assert_eq!(output.contains("+ a*/password is marked as secret"), !options.ends_with("json"), "{output}");
        assert_eq!(run(&shell, "secret ls", 0).contains(r"a\*/password"), options == "--yes");
    }
    assert!(!run(&shell, "log 'a*/' -o json", 0).contains("hunter"));
    assert_eq!(run(&shell, "run --prefix 'a*/' -- sh -c 'echo $PASSWORD $PORT'", 0), "hunter2 80\n");
    assert!(run(&shell, "get --prefix 'a*/' --tree -o json", 0).contains(r#""version": "1.10""#));
    apply("--check", 0);

    run(&shell, r"secret remove 'a\*/password'", 0);
    apply("--check", 4);
    apply("", 2);
    apply("--yes", 0);
    apply("--check", 0);
}

#[test]
fn mistake_in_any_manifest_changes_nothing() {
    let (_node, shell) = start_shop();
    write_object(&shell, "cm.yaml", "ConfigMap", "data: {a: x}");
    write_object(&shell, "twin.yaml", "Secret", "stringData: {a: y}");
    write_object(&shell, "bad.yaml", "Secret", "data: {b: hunter2}");
    write_object(&shell, "pod.yaml", "Pod", "");
    std::fs::create_dir(shell.file_path("prod")).unwrap();
    write_file(&shell, "prod/kustomization.yaml", "resources: [../cm.yaml]");
    let before = run(&shell, "hash", 0);
    for (files, problem) in [
        ("-f cm.yaml -f twin.yaml", "ConfigMap shop in cm.yaml and Secret shop in twin.yaml both have the key a"),
        ("-f cm.yaml -f bad.yaml", "bad.yaml: Secret shop, line 4: data.b: the value is not base64"),
        ("-f cm.yaml twin.yaml", "both have the key a"),
        ("-f prod", "prod/kustomization.yaml needs kustomize"),
        ("-f pod.yaml", "pod.yaml has no keys"),
        ("-f cm.yaml -f - </dev/null", "standard input has no keys"),
    ] {
        let refusal = run(&shell, &format!("apply --prefix shop/ --yes {files}"), 1);
        assert!(refusal.contains(problem), "{refusal}");
    }
    assert_eq!(run(&shell, "hash", 0), before);
}

#[test]
fn key_without_a_value_is_empty_but_never_empties_a_stored_secret() {
    let (_node, shell) = start_shop();
    write_object(&shell, "cm.yaml", "ConfigMap", "data:\n  legacy:");
    run(&shell, "apply cm.yaml --prefix shop/ --yes", 0);
    assert_eq!(run(&shell, "get --prefix shop/ -o env", 0), "LEGACY=''\n");

    write_object(&shell, "unset.yaml", "Secret", "stringData:\n  password: ");
    write_object(&shell, "empty.yaml", "Secret", "stringData:\n  password: \"\"");
    for (command, prefix) in [("apply --yes", "a/"), ("import", "b/")] {
        let write = |file: &str, code| run(&shell, &format!("{command} {file} --prefix {prefix}"), code);
        let read = || run(&shell, &format!("get {prefix}password"), 0);
        for _ in 0..2 {
            assert!(write("unset.yaml", 0).contains("line 5: password has no value, so it is empty"));
            assert_eq!(read(), "");
        }
        shell.put(&format!("{prefix}password"), "hunter2");
        assert!(write("unset.yaml", 1).contains("password has a value, but its Secret gives none"));
        assert!(write("--dry-run unset.yaml", 1).contains("password has a value, but its Secret gives none"));
        assert_eq!(read(), "hunter2");
        write("empty.yaml", 0);
        assert_eq!(read(), "");
    }
}

#[test]
fn dry_run_only_warns_about_a_blank_secret_that_it_may_not_read() {
    let (_node, shell) = start_shop();
    write_object(&shell, "unset.yaml", "Secret", "stringData:\n  password: ");
    run(&shell, "apply unset.yaml --prefix a/ --yes", 0);
    run(&shell, "role add plan --read-masked a/", 0);
    run(&shell, "auth enable --user root:s3cret", 0);
    let token =
        String::from_utf8(shell.run(&["token", "add", "ci", "--role", "plan"]).assert_success().stdout).unwrap();
    let said = run(&shell, &format!("apply unset.yaml --prefix a/ --dry-run --token {}", token.trim()), 0);
    assert!(said.contains("would be refused if a/password has a value"), "{said}");
}

#[test]
fn size_warning_counts_the_bytes_that_kubectl_writes() {
    let (_node, shell) = start_shop();
    for (text, count, is_too_large) in
        [("a", 260_000, false), ("a", 262_000, true), ("<", 43_000, false), ("<", 44_000, true)]
    {
        write_file(&shell, "value", &text.repeat(count));
        run(&shell, "put large/a @value", 0);
        let said = run(&shell, "get --prefix large/ --manifest large >/dev/null", 0);
        assert_eq!(said.contains("--server-side"), is_too_large, "{count} of {text}");
    }
}

#[test]
fn option_f_takes_any_source_in_order() {
    let (_node, shell) = start_shop();
    std::fs::create_dir_all(shell.file_path("k8s/inner")).unwrap();
    write_object(&shell, "k8s/inner/secret.yaml", "Secret", "stringData: {inner: x}");
    run(&shell, "apply --prefix nested/ --yes -f k8s", 0);
    assert_eq!(run(&shell, "get nested/inner", 0), "x");
    write_object(&shell, "k8s/cm.yaml", "ConfigMap", "data: {legacy: new}");
    for (sources, value) in
        [("-f k8s base.yaml", "old"), ("base.yaml -f - <k8s/cm.yaml", "new"), ("-f base.yaml", "old")]
    {
        run(&shell, &format!("apply --prefix shop/ --yes {sources}"), 0);
        assert_eq!(run(&shell, "get shop/legacy", 0), value);
    }
}

#[test]
fn prefix_is_printed_as_a_config_map_and_a_secret() {
    let (_node, shell) = start_shop();
    run(&shell, "secret add shop/legacy", 0);
    let expected = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: \"shop\"\ndata:\n  \"db.host\": \"db1\"\n---\n\
                    apiVersion: v1\nkind: Secret\nmetadata:\n  name: \"shop\"\ndata:\n  \"legacy\": \"b2xk\"\n";
    let command = "get --prefix shop/ --manifest shop --exclude ports --exclude db/pool";
    assert!(run(&shell, command, 0).contains("keys such as shop/db/host become db.host"));
    assert_eq!(run(&shell, &format!("{command} 2>/dev/null"), 0), expected);
    run(&shell, "get --prefix shop/ --manifest Shop", 2);
    for (key, problem) in [("shop/db.host", "maps to the same name"), ("shop/a b", "Kubernetes allows only")] {
        shell.put(key, "x");
        assert!(run(&shell, "get --prefix shop/ --manifest shop", 1).contains(problem));
    }
}

#[test]
fn empty_secret_is_printed_and_deletes_the_secrets_that_it_lacks() {
    let (_node, shell) = start_shop();
    let printed = run(&shell, "get --prefix shop/db/ --manifest db", 0);
    assert!(printed.ends_with("kind: Secret\nmetadata:\n  name: \"db\"\ndata: {}\n"), "{printed}");
    write_file(&shell, "both.yaml", &printed);
    write_file(&shell, "cm.yaml", printed.split("---").next().unwrap());
    run(&shell, "secret add shop/db/password && $TENURE put shop/db/password hunter2", 0);
    assert!(run(&shell, "apply cm.yaml --prefix shop/db/ --yes", 0).contains("! shop/db/password is skipped"));
    assert!(run(&shell, "apply both.yaml --prefix shop/db/ --yes", 0).contains("- shop/db/password"));
    run(&shell, "get shop/db/password", 3);
}

#[test]
fn manifest_is_read_the_same_way_by_every_command() {
    let (_node, shell) = start_shop();
    write_object(&shell, "db.yaml", "Pod", "---\napiVersion: v1\nkind: Secret\nstringData: {password: hunter2}");
    let secret = r#"{"apiVersion":"v1","kind":"Secret","data":{"password":"aHVudGVyMg=="}}"#;
    write_file(&shell, "list.yaml", &format!("kind: List\nitems:\n- {secret}\n"));
    write_file(&shell, "lines.json", &format!("{secret}\n{}\n", r#"{"apiVersion":"v1","kind":"ConfigMap"}"#));
    let sources = ["db.yaml", "list.yaml", "lines.json", "- <db.yaml", "- --from yaml <list.yaml"];
    for (at, command) in ["apply --yes", "apply --yes -f", "import"].into_iter().enumerate() {
        for (number, source) in sources.into_iter().enumerate() {
            let prefix = format!("{at}/{number}/");
            let mut said = run(&shell, &format!("{command} {source} --prefix {prefix}"), 0);
            said += &run(&shell, &format!("log {prefix}"), 0);
            assert!(!said.contains("hunter2") && !said.contains("aHVud"), "{command} {source}: {said}");
            assert_eq!(run(&shell, &format!("get --prefix {prefix} -o env"), 0), "PASSWORD=hunter2\n");
        }
    }
    assert!(run(&shell, "apply db.yaml --prefix db/ --curl", 0).contains(r#""secret":true"#));
    write_file(&shell, "schema.json", r#"{"properties":{"password":{"type":"integer"}}}"#);
    let refusal = run(&shell, "schema check schema.json db.yaml --reveal", 1);
    assert!(refusal.contains("password must be an integer") && !refusal.contains("hunter2"), "{refusal}");

    write_file(&shell, "report.yaml", "kind: report\nmetadata: {owner: ann}\ndata: {rows: 5}\n");
    run(&shell, "apply report.yaml --prefix report/ --yes", 0);
    assert_eq!(run(&shell, "get report/data/rows", 0), "5");
}

#[test]
fn secret_with_more_keys_than_a_namespace_has_patterns_is_applied() {
    let (_node, shell) = start_shop();
    let many: String = (0..300).map(|number| format!("k{number}: hunter2, ")).collect();
    write_object(&shell, "many.yaml", "Secret", &format!("stringData: {{{many}}}"));
    run(&shell, "apply many.yaml --prefix many/ --yes", 0);
    assert!(!run(&shell, "log many/ -n 400", 0).contains("hunter2"));
}

#[test]
fn directory_without_f_keeps_its_files_whole_and_refuses_a_secret() {
    let (_node, shell) = start_shop();
    std::fs::create_dir(shell.file_path("k8s")).unwrap();
    write_object(&shell, "k8s/cm.yaml", "ConfigMap", "data: {a: x}");
    assert!(run(&shell, "apply k8s --prefix raw/ --yes", 0).contains("k8s/cm.yaml: this Kubernetes manifest becomes"));
    assert!(run(&shell, "get raw/cm.yaml", 0).starts_with("apiVersion"));
    for (file, data) in
        [("k8s/db.bak", "{b: hunter2}"), ("k8s/db.yaml", "{b: 'hunter2"), ("k8s/db.yaml", "{b: hunter2}")]
    {
        write_object(&shell, file, "Secret", &format!("stringData: {data}"));
        let refusal = run(&shell, "apply k8s --prefix raw/ --yes", 1);
        assert!(refusal.contains("has a Kubernetes Secret") && refusal.contains("with -f"), "{refusal}");
        assert!(!refusal.contains("hunter2"), "{refusal}");
        std::fs::rename(shell.file_path(file), shell.file_path("db.yaml")).unwrap();
    }
    write_file(&shell, "schema.json", r#"{"required":["a","b"]}"#);
    assert_eq!(run(&shell, "schema check schema.json -f k8s db.yaml", 0), "2 keys match the schema\n");
}

#[test]
fn kustomization_is_refused_with_the_command_that_builds_it() {
    let (_node, shell) = start_shop();
    std::fs::create_dir(shell.file_path("prod")).unwrap();
    write_file(&shell, "prod/kustomization.yaml", "resources: [db.yaml]\n");
    write_file(&shell, "other.yaml", "kind: Kustomization\nsecretGenerator:\n- {name: db, literals: [a=hunter2]}\n");
    let before = run(&shell, "hash", 0);
    for command in ["apply --yes", "apply --yes -f", "import"] {
        let directory = (command != "import").then_some(("prod", "prod"));
        let files = [("prod/kustomization.yaml", "prod"), ("other.yaml", "."), ("- <other.yaml", "DIR")];
        for (source, built) in files.into_iter().chain(directory) {
            let refusal = run(&shell, &format!("{command} {source} --prefix shop/"), 1);
            assert!(refusal.contains(&format!("`kubectl kustomize {built}`")), "{command} {source}: {refusal}");
        }
    }
    assert_eq!(run(&shell, "hash", 0), before);
}
