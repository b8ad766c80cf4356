//! Account setup from the command line: three commands create a user who may read `app/` and nothing else.

use super::cli::{DENIED, Shell, words};
use super::node;

#[tokio::test]
async fn three_commands_make_a_user_who_may_only_read() {
    let (node, _door) = node(&[]).await;
    let shell = Shell::on(&node.url());
    for (line, said) in [
        ("auth status", "authentication is off"),
        ("auth enable --user root:rootpw", "authentication is on"),
        ("auth enable", "authentication is on already"),
        ("role set app --read app/", "role app"),
        ("user add ann:annpw --role app", "user ann is there"),
    ] {
        let (code, output) = shell.run(&[], &words(line)).await;
        assert!(code == 0 && output.contains(said) && !output.contains("pw"), "{line}: {code}: {output}");
    }
    let ann = [("TENURE_USER", "ann:annpw")];
    let cases: &[(&str, i32, &str)] = &[
        ("ls app/", 0, ""),
        ("get other", DENIED, "permission denied"),
        ("put app/x 1", DENIED, "permission denied"),
        ("can read app/x", 0, "yes: by the role app"),
        ("can write app/x", DENIED, "no: it takes"),
        ("auth can-i lock deploy", DENIED, "no: it takes"),
        ("can read", 2, "say of what"),
        ("whoami", 0, "ann, with the roles app, by password"),
        ("user ls", DENIED, "permission denied"),
    ];
    for (line, code, said) in cases {
        let (ended, output) = shell.run(&ann, &words(line)).await;
        assert!(ended == *code && output.contains(said), "{line}: {ended}: {output}");
    }
    // Root stays logged in with the token that `auth enable` saved.
    let (_, output) = shell.run(&[], &["whoami"]).await;
    assert!(output.contains("root, with the roles root, by token"), "{output}");
    let (code, output) = shell.run(&[], &words("can read app/ --of ann -o json")).await;
    assert!(code == 0 && output.contains(r#""allowed":true"#), "{output}");
    let (code, output) = shell.run(&[], &words("user add bob:secret --curl")).await;
    assert!(code == 2 && !output.contains("secret"), "{output}");
    tokens(&shell).await;
    // Changing your own password reports success, even though it ends your login.
    let (code, output) = shell.run(&[], &words("user passwd root:rootpw")).await;
    assert!(code == 0 && output.contains("new password"), "{output}");
    assert_eq!(shell.run(&[], &words("login root:rootpw")).await.0, 0);
    assert_eq!(shell.run(&[], &["logout"]).await.0, 0);
    assert_eq!(shell.run(&[], &["ls"]).await.0, DENIED);
    assert_eq!(shell.run(&[], &words("login root:wrong")).await.0, DENIED);
    assert_eq!(shell.run(&[], &words("login root:rootpw --lasts 1h")).await.0, 0);
    assert_eq!(shell.run(&[], &words("auth disable")).await.0, 0);
}

/// Checks that a named token is shown only once, is listed with its user, and can be revoked.
async fn tokens(shell: &Shell) {
    let (code, output) = shell.run(&[], &words("token add ci --as ann --lasts 90d")).await;
    let token = output.lines().next().unwrap_or_default().to_owned();
    assert!(code == 0 && token.starts_with("tnr_"), "{output}");
    let by_token = [("TENURE_TOKEN", &*token)];
    assert_eq!(shell.run(&by_token, &words("ls app/")).await.0, 0);
    let (_, listed) = shell.run(&[], &words("token ls -o ndjson")).await;
    assert!(!listed.contains(&token), "{listed}");
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    assert_eq!((&listed["name"], &listed["user"]), (&"ci".into(), &"ann".into()));
    let id = listed["id"].as_str().unwrap();
    assert_eq!(shell.run(&[], &["token", "revoke", id]).await.0, 0);
    assert_eq!(shell.run(&by_token, &words("ls app/")).await.0, DENIED);
}

/// The `operator` role cannot read values, and the `backup` role cannot change anything.
#[tokio::test]
async fn roles_that_are_always_there() {
    let (node, _door) = node(&[]).await;
    let shell = Shell::on(&node.url());
    for line in [
        "put app/x 1",
        "auth enable --user root:rootpw",
        "user add op:pw --role operator",
        "user add keeper:pw --role backup",
        "user add eye:pw --role reader",
    ] {
        let (code, output) = shell.run(&[], &words(line)).await;
        assert_eq!(code, 0, "{line}: {output}");
    }
    for (line, operator, backup, reader) in [
        ("get app/x", DENIED, DENIED, 0),
        ("put app/x 2", DENIED, DENIED, DENIED),
        ("status", 0, 0, 0),
        ("hash", 0, DENIED, DENIED),
        ("config show --running", 0, DENIED, DENIED),
        ("member remove nobody", 3, DENIED, DENIED),
        ("snapshot save all.snap --force", DENIED, 0, DENIED),
        ("user ls", DENIED, DENIED, DENIED),
    ] {
        for (user, code) in [("op:pw", operator), ("keeper:pw", backup), ("eye:pw", reader)] {
            let (ended, output) = shell.run(&[("TENURE_USER", user)], &words(line)).await;
            assert_eq!(ended, code, "{line} by {user}: {output}");
        }
    }
}
