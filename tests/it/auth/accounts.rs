//! Account setup from the command line: three commands create a user who may read `app/` and nothing else.

use super::cli::{EXIT_DENIED, Shell, split_args};
use super::start_node;

#[tokio::test]
async fn three_cli_commands_create_a_read_only_user() {
    let (node, _door) = start_node(&[]).await;
    let shell = Shell::new(&node.url());
    for (line, said) in [
        ("auth status", "authentication is off"),
        ("auth enable --user root:rootpw", "authentication is on"),
        ("auth enable", "authentication is already on"),
        ("role set app --read app/", "role app"),
        ("user add ann:annpw --role app", "created user ann"),
    ] {
        let (code, output) = shell.run(&[], &split_args(line)).await;
        assert!(code == 0 && output.contains(said) && !output.contains("pw"), "{line}: {code}: {output}");
    }
    let ann = [("TENURE_USER", "ann:annpw")];
    let cases: &[(&str, i32, &str)] = &[
        ("ls app/", 0, ""),
        ("get other", EXIT_DENIED, "permission denied"),
        ("put app/x 1", EXIT_DENIED, "permission denied"),
        ("can read app/x", 0, "yes: allowed by the role app"),
        ("can write app/x", EXIT_DENIED, "no: this requires"),
        ("auth can-i lock deploy", EXIT_DENIED, "no: this requires"),
        ("can read", 2, "specify what to check"),
        ("whoami", 0, "ann\ncredentials  password\nroles        app"),
        ("user ls", EXIT_DENIED, "permission denied"),
    ];
    for (line, code, said) in cases {
        let (ended, output) = shell.run(&ann, &split_args(line)).await;
        assert!(ended == *code && output.contains(said), "{line}: {ended}: {output}");
    }
    // Root stays logged in with the token that `auth enable` saved.
    let (_, output) = shell.run(&[], &["whoami"]).await;
    assert!(output.contains("root\ncredentials  token\nroles        root"), "{output}");
    let (code, output) = shell.run(&[], &split_args("can read app/ --of ann -o json")).await;
    assert!(code == 0 && output.contains(r#""allowed":true"#), "{output}");
    let (code, output) = shell.run(&[], &split_args("user add bob:secret --curl")).await;
    assert!(code == 2 && !output.contains("secret"), "{output}");
    check_named_token_lifecycle(&shell).await;
    // Changing your own password reports success, even though it ends your login.
    let (code, output) = shell.run(&[], &split_args("user passwd root:rootpw")).await;
    assert!(code == 0 && output.contains("changed the password"), "{output}");
    assert_eq!(shell.run(&[], &split_args("login root:rootpw")).await.0, 0);
    assert_eq!(shell.run(&[], &["logout"]).await.0, 0);
    assert_eq!(shell.run(&[], &["ls"]).await.0, EXIT_DENIED);
    assert_eq!(shell.run(&[], &split_args("login root:wrong")).await.0, EXIT_DENIED);
    assert_eq!(shell.run(&[], &split_args("login root:rootpw --lasts 1h")).await.0, 0);
    assert_eq!(shell.run(&[], &split_args("auth disable")).await.0, 0);
}

/// Checks that a named token is shown only once, is listed with its user, and can be revoked.
async fn check_named_token_lifecycle(shell: &Shell) {
    let (code, output) = shell.run(&[], &split_args("token add ci --as ann --lasts 90d")).await;
    let token = output.lines().next().unwrap_or_default().to_owned();
    assert!(code == 0 && token.starts_with("tnr_"), "{output}");
    let by_token = [("TENURE_TOKEN", &*token)];
    assert_eq!(shell.run(&by_token, &split_args("ls app/")).await.0, 0);
    let (_, listed) = shell.run(&[], &split_args("token ls -o ndjson")).await;
    assert!(!listed.contains(&token), "{listed}");
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    assert_eq!((&listed["name"], &listed["user"]), (&"ci".into(), &"ann".into()));
    let id = listed["id"].as_str().unwrap();
    assert_eq!(shell.run(&[], &["token", "revoke", id]).await.0, 0);
    assert_eq!(shell.run(&by_token, &split_args("ls app/")).await.0, EXIT_DENIED);
}

/// The `operator` role cannot read values, and the `backup` role cannot change anything.
#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn built_in_roles_allow_only_their_own_operations() {
    let (node, _door) = start_node(&[]).await;
    let shell = Shell::new(&node.url());
    for line in [
        "put app/x 1",
        "auth enable --user root:rootpw",
        "user add op:pw --role operator",
        "user add keeper:pw --role backup",
        "user add eye:pw --role reader",
    ] {
        let (code, output) = shell.run(&[], &split_args(line)).await;
        assert_eq!(code, 0, "{line}: {output}");
    }
    for (line, operator, backup, reader) in [
        ("get app/x", EXIT_DENIED, EXIT_DENIED, 0),
        ("put app/x 2", EXIT_DENIED, EXIT_DENIED, EXIT_DENIED),
        ("status", 0, 0, 0),
        ("hash", 0, EXIT_DENIED, EXIT_DENIED),
        ("config show --running", 0, EXIT_DENIED, EXIT_DENIED),
        ("member remove nobody", 3, EXIT_DENIED, EXIT_DENIED),
        ("snapshot save all.snap --force", EXIT_DENIED, 0, EXIT_DENIED),
        ("user ls", EXIT_DENIED, EXIT_DENIED, EXIT_DENIED),
    ] {
        for (user, code) in [("op:pw", operator), ("keeper:pw", backup), ("eye:pw", reader)] {
            let (ended, output) = shell.run(&[("TENURE_USER", user)], &split_args(line)).await;
            assert_eq!(ended, code, "{line} by {user}: {output}");
        }
    }
}
