//! ConfigMaps and Secrets in `apply` and `get`. `.ci/run kubernetes` compares both directions with Kubernetes itself.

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
