//! Lists in the form that Spring binds. `.ci/run spring` checks that form with Spring itself.

use crate::cli::configuration::{run, start_shop, write_file};

#[test]
fn list_is_split_and_is_replaced_as_a_whole() {
    let (_node, shell) = start_shop();
    write_file(&shell, "base.yaml", "hosts: [a, b]\nnone: []\nroutes: [{to: [1.10]}]\ntext: '[1]'\n");
    run(&shell, "apply base.yaml --prefix app/ --yes", 0);
    let indexed = "hosts[0]=a\nhosts[1]=b\nnone=\nroutes[0].to[0]=1.10\ntext=[1]\n";
    assert_eq!(run(&shell, "get --prefix app/ -o properties", 0), indexed);
    assert_eq!(run(&shell, "get --prefix app/ -o properties --indexed-lists", 0), indexed);
    run(&shell, "get --prefix app/ --indexed-lists", 2);

    shell.put("prod/hosts", r#"["c"]"#);
    let line = "run --prefix app/ --prefix prod/ --indexed-lists -- env | grep -E '^(HOSTS|ROUTES)' | sort";
    assert_eq!(run(&shell, line, 0), "HOSTS_0=c\nROUTES_0_TO_0=1.10\n");
}

#[test]
fn list_comes_back_from_properties() {
    let (_node, shell) = start_shop();
    write_file(&shell, "a.yaml", "hosts: [a, 2]\nroutes: [{to: [1.10], rules: {'[/a.b/**]': x}}]\nm: {'[/a.b]': y}\n");
    run(&shell, "apply a.yaml --prefix app/ --yes", 0);
    run(&shell, "get --prefix app/ -o properties >a.properties", 0);
    run(&shell, "apply a.properties --prefix app/ --check", 0);
    run(&shell, "import a.properties --prefix copy/", 0);
    run(&shell, "apply a.yaml --prefix copy/ --check", 0);
}

#[test]
fn name_that_a_variable_would_change_is_announced_or_refused() {
    let (_node, shell) = start_shop();
    shell.put("app/role-map/admin", r#"["ann"]"#);
    assert_eq!(run(&shell, "run --prefix app/ -- printenv ROLE_MAP_ADMIN", 0), "[\"ann\"]\n");
    let commands = ["run --prefix app/ --indexed-lists -- env", "get --prefix app/ -o env --indexed-lists"];
    for command in commands {
        let said = run(&shell, command, 0);
        assert!(said.contains("ROLEMAP_ADMIN_0=ann\n") && said.contains("the key of a map: role-map."), "{said}");
    }
    for (key, problem) in [("app/rolemap/admin", "maps to the same name"), ("app/m/[/a]", "--spring-json")] {
        shell.put(key, "[1]");
        for (command, code) in commands.into_iter().zip([125, 1]) {
            assert!(run(&shell, command, code).contains(problem), "{command}");
        }
    }
}

#[test]
fn spring_json_keeps_names_and_later_prefixes_override() {
    let (_node, shell) = start_shop();
    for (key, value) in [
        ("app/JAVA_OPTS", "small"),
        ("app/pool-size", "1"),
        ("app/zones[0]", "old"),
        ("app/zones[1]", "old"),
        ("app/ports", "[1,2]"),
        ("prod/ports[0]", "3"),
        ("prod/POOL_SIZE", "2"),
        ("prod/zones", r#"["new"]"#),
        ("app/allowed-hosts", r#"["a","b"]"#),
        ("app/db/host", "db1"),
        ("app/m/[/A]", "1"),
        ("prod/allowedHosts", r#"["c"]"#),
        ("prod/DB_HOST", "db2"),
    ] {
        shell.put(key, value);
    }
    let line = "run --prefix app/ --prefix prod/ --spring-json -- printenv JAVA_OPTS DB_HOST SPRING_APPLICATION_JSON";
    assert_eq!(
        run(&shell, line, 0),
        "small\ndb2\n{\"allowedHosts[0]\":\"c\",\"m.[/A]\":\"1\",\"ports[0]\":\"3\",\"zones[0]\":\"new\"}\n"
    );
    for (key, value, problem) in [
        ("prod/allowed_hosts", "d", "for the same setting"),
        ("app/large", &"x".repeat(100_000), "would exceed 100000 bytes"),
        ("app/SPRING_APPLICATION_JSON", "{}", "--spring-json sets this variable"),
    ] {
        shell.put(key, value);
        assert!(run(&shell, line, 125).contains(problem), "{key}");
    }
}

#[test]
fn list_with_a_secret_item_is_secret() {
    let (_node, shell) = start_shop();
    run(&shell, "secret add '*password*'", 0);
    write_file(&shell, "a.properties", "hosts[0]=a\nusers[0].name=ann\nusers[0].password=hunter2\n");
    for (command, prefix) in [("apply --yes", "a/"), ("import", "b/")] {
        let plan =
            run(&shell, &format!("{} a.properties --prefix {prefix} --dry-run", command.replace(" --yes", "")), 0);
        let done = run(&shell, &format!("{command} a.properties --prefix {prefix}"), 0);
        let tree = run(&shell, &format!("get --prefix {prefix} --tree"), 0);
        assert!(tree.contains("hosts") && ![plan, done, tree].concat().contains("hunter2"), "{command}");
        assert!(run(&shell, &format!("get {prefix}users"), 0).contains("hunter2"));
    }
}
