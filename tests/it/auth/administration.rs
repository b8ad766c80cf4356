//! Guarantees for administrators: nobody gets more rights than intended, and users can manage their own accounts.

use super::cli::{EXIT_DENIED, Shell, split_args, start_node_with_auth};
use super::{Credentials, MemberClient, start_node};
use crate::support::eventually;
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const ROOT: Credentials = Credentials::Basic("root", "rootpw");

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn on_call_role_cannot_escalate_and_granting_operator_warns() {
    let (_node, _door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("user add olga:o --role operator", 0, "as powerful as root"),
            ("token add bot --role operator", 0, "as powerful as root"),
            ("user add otto:o --role on-call", 0, ""),
            ("--user otto:o doctor", 0, "users bot and olga have"),
            ("--user otto:o member add b http://127.0.0.1:1", EXIT_DENIED, "operator"),
            ("--user otto:o user roles otto root", EXIT_DENIED, ""),
            ("--user otto:o user passwd root:mine", EXIT_DENIED, ""),
            ("--user otto:o token add t --as otto", EXIT_DENIED, ""),
            ("--user otto:o can --who payroll/", EXIT_DENIED, ""),
            ("role set on-call --read *", 1, "built-in role"),
        ])
        .await;
    // No output that `on-call` may see contains the join token of a pending member.
    let (_, added) = shell.run(&[], &split_args("member add b http://127.0.0.1:1")).await;
    let token = added.split("--join-token ").nth(1).unwrap().split_whitespace().next().unwrap();
    for line in ["member ls", "config show --running", "status", "member remove b"] {
        let (code, output) = shell.run(&[("TENURE_USER", "otto:o")], &split_args(&format!("{line} -o json"))).await;
        assert!(code == 0 && !output.contains(token), "{line}: {output}");
    }
    // A user-created role named `on-call` has only the rights that it was given.
    shell
        .assert_commands(&[
            ("user roles otto --none", 0, ""),
            ("role set on-call --read app/", 0, ""),
            ("user roles otto on-call", 0, ""),
            ("--user otto:o ls app/", 0, ""),
            ("--user otto:o hash", EXIT_DENIED, ""),
        ])
        .await;
}

#[tokio::test]
async fn empty_password_never_authenticates() {
    let (node, door) = start_node(&[]).await;
    let shell = Shell::new(&node.url());
    shell
        .assert_commands(&[
            ("auth enable --user root:", 1, "empty"),
            ("auth enable --user root:rootpw", 0, ""),
            ("auth enable --user root:new", 0, "password was not changed"),
            ("user passwd root:", 2, "empty"),
            ("user passwd root --no-password", 1, "cannot be removed"),
            ("user add ann:", 2, "user add ann --no-password"),
            ("user add ann --no-password", 0, ""),
            ("user passwd ann --no-password", 0, "already has no password"),
            ("user show ann", 0, "password     not set"),
            ("--user ann: whoami", EXIT_DENIED, ""),
            ("user passwd ann:a", 0, ""),
            ("--user ann:a whoami", 0, ""),
            ("--user ann:a user passwd ann --no-password", EXIT_DENIED, ""),
            ("user passwd ann --no-password", 0, "removed the password"),
            ("--user ann:a whoami", EXIT_DENIED, ""),
            ("--user ann: whoami", EXIT_DENIED, ""),
        ])
        .await;
    door.add_user(&ROOT, "bob", "", None).await;
    door.call_etcd_for_error(&Credentials::Anonymous, "auth/authenticate", json!({"name": "bob", "password": ""}))
        .await;
    door.call_etcd(&ROOT, "auth/user/changepw", json!({"name": "bob", "password": "b"})).await;
    door.log_in("bob", "b").await;
}

#[tokio::test]
async fn missing_or_empty_argument_removes_nothing() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    std::fs::write(shell.file_path("empty"), "\n").unwrap();
    shell
        .assert_commands(&[
            ("role set app", 0, "created"),
            ("role set app --read app/", 0, ""),
            ("user add ann:a --role app", 0, ""),
            ("user roles ann", 2, "user roles ann --none"),
            ("role set app", 2, "role set app --none"),
            ("role set app --curl", 2, "--none"),
            ("role set app --none --read b", 2, "only one"),
            ("role set app --take-lock=", 2, "--take-lock is empty"),
            ("role grant app --ratelimit=", 2, "--ratelimit is empty"),
            ("user passwd ann:", 2, "user passwd ann --no-password"),
            ("user passwd ann --new-password-file empty", 2, "--no-password"),
        ])
        .await;
    for (method, path, body) in [
        ("PUT", "/v1/roles/app", ""),
        ("PUT", "/v1/roles/app", "{}"),
        ("PUT", "/v1/roles/app", r#"{"rules":null}"#),
        ("PATCH", "/v1/users/ann", r#"{"password":""}"#),
        ("PATCH", "/v1/users/ann", r#"{"password":"b","no_password":true}"#),
        ("PATCH", "/v1/users/ann", r#"{"no_password":false}"#),
        ("POST", "/v1/users", r#"{"name":"bob","password":""}"#),
    ] {
        assert_eq!(door.send_for_status(&ROOT, method, path, body).await, 400, "{method} {path} {body}");
    }
    assert_eq!(door.send_for_status(&ROOT, "PUT", "/v1/roles/new", "{}").await, 201);
    shell
        .assert_commands(&[
            ("--user ann:a ls app/", 0, ""),
            ("role set app --none", 0, "removed: read app/*"),
            ("user roles ann --none", 0, "now has no roles"),
        ])
        .await;
}

#[tokio::test]
async fn enabling_authentication_sets_the_given_password_even_if_root_had_none() {
    let (node, door) = start_node(&[]).await;
    let commands = [("user add root --no-password", 0, ""), ("auth enable --user root:rootpw", 0, "logged in as root")];
    Shell::new(&node.url()).assert_commands(&commands).await;
    door.log_in("root", "rootpw").await;
}

#[tokio::test]
async fn password_file_counts_without_its_mark_and_blank_lines() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    std::fs::write(shell.file_path("file"), "\u{feff}secret \r\n \r\n\r\n").unwrap();
    shell
        .assert_commands(&[
            ("user add new --new-password-file file", 0, ""),
            ("--user new --password-file file whoami", 0, ""),
            ("login new --password-file file", 0, ""),
        ])
        .await;
    door.log_in("new", "secret ").await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn users_can_change_their_own_password_and_list_their_permissions() {
    let (_node, door, shell) =
        start_node_with_auth(&["--password-min-length", "3", "--password-retry-delay", "1s"]).await;
    shell
        .assert_commands(&[
            ("role set dev --read app/ --ratelimit api/", 0, ""),
            ("user add ann:ä --role dev", 1, "at least 3"),
            ("user add ann:one --role dev", 0, ""),
            ("user show ann", 0, "last login   none"),
            ("--user ann:one user passwd ann:two", 0, ""),
            ("--user ann:two passwd --new-password-file password", 0, ""),
            ("login ann:rootpw", 0, ""),
            ("user show ann", 0, "last login   2"),
            ("whoami", 0, "read app/*"),
            ("can", 0, "read app/*"),
            ("ls", EXIT_DENIED, "read every key that begins with app/"),
            ("role ls", EXIT_DENIED, "app/"),
            ("lock deploy --try", EXIT_DENIED, "`role grant --take-lock`"),
            ("ratelimit web --limit 1 --per 1s", EXIT_DENIED, "--ratelimit"),
            ("ratelimit api/a --limit 1 --per 1s", 0, ""),
        ])
        .await;
    // A token alone is not enough.
    let (token, began) = (door.log_in("ann", "rootpw").await, Instant::now());
    door.call_etcd_for_error(&token, "auth/user/changepw", json!({"name": "ann", "password": "new"})).await;
    for (body, status) in [
        (json!({"password": "new"}), 400),
        (json!({"password": "new", "roles": ["root"]}), 403),
        (json!({"password": "new", "current_password": "guess"}), 400),
        (json!({"password": "new", "current_password": "rootpw"}), 200),
    ] {
        assert_eq!(door.send_for_status(&token, "PATCH", "/v1/users/ann", &body.to_string()).await, status, "{body}");
    }
    assert!(began.elapsed() >= Duration::from_secs(1), "the guess delays the next attempt");
    door.log_in("ann", "new").await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn printed_undo_command_restores_removed_permissions() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("role set app --read it's/ --write a* --lock l --take-semaphore s --compact", 0, ""),
            (r#"role grant app --rule {"actions":["read"],"key":"x/"}"#, 0, "added: read x/"),
            ("user add ann:a --role app --role reader", 0, ""),
        ])
        .await;
    let look = async || door.send_request(&ROOT, "GET", "/v1/users/ann?details", "").await.text().await.unwrap();
    let before = look().await;
    for line in ["role set app --none", "user roles ann --none"] {
        let (_, output) = shell.run(&[], &split_args(line)).await;
        assert_ne!(look().await, before);
        let arguments = output.lines().find_map(|line| line.strip_prefix("to undo this: tenure ")).unwrap();
        let split =
            std::process::Command::new("sh").arg("-c").arg(format!("printf '%s\\n' {arguments}")).output().unwrap();
        shell.run(&[], &String::from_utf8(split.stdout).unwrap().lines().collect::<Vec<_>>()).await;
        assert_eq!(look().await, before, "{output}");
    }
    shell
        .assert_commands(&[
            ("role revoke app --write a/b", 1, "no rule to write a/b"),
            ("role revoke app --take-semaphore s", 0, "removed: acquire semaphore 's'"),
            ("role rename app root", 1, "built-in role"),
            ("role rename app web", 0, ""),
            ("role show web", 0, "users        ann"),
            ("can write a1 --of ann", 0, "by the role web"),
            ("can write --who * -o ndjson", 0, r#""covers":"part""#),
            ("user add ann\u{a0}:a", 1, "looks like"),
            ("role set r\u{43e}ot", 1, "looks like"),
            ("user add Ann:a", 0, ""),
        ])
        .await;
}

#[tokio::test]
async fn concurrent_role_grants_all_apply_and_size_limit_is_not_retryable() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell.assert_commands(&[("role set app", 0, "")]).await;
    let grant = async |rules: Vec<Value>| {
        door.send_request(&ROOT, "PATCH", "/v1/roles/app", &json!({"grant": rules}).to_string()).await
    };
    let rule = |at: usize| json!({"actions": [(["read", "write"][at % 2])], "key": (at / 2).to_string()});
    join_all((0..8).map(|at| grant(vec![rule(at)]))).await;
    shell.assert_commands(&[("role ls", 0, "read, write 0; read, write 1; read, write 2; read, write 3")]).await;
    let long = |at: usize| json!({"actions": ["read"], "key": format!("{at:4000}")});
    let refusal: Value = grant((0..140).map(long).collect()).await.json().await.unwrap();
    assert_eq!((&refusal["code"], &refusal["retryable"]), (&json!("limit-reached"), &json!(false)));
}

#[tokio::test]
async fn auth_who_lists_every_role_that_can_read_a_prefix() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("role set hr --read pay*", 0, ""),
            ("role set clerk --read payroll/2026/", 0, ""),
            ("role set feed --write payroll/ --read payroll0", 0, ""),
            ("user add ann:a --role clerk --role feed", 0, ""),
        ])
        .await;
    let found: Value = door
        .send_request(&ROOT, "POST", "/v1/auth/who", r#"{"action":"read","prefix":"payroll/"}"#)
        .await
        .json()
        .await
        .unwrap();
    let rows: Value = found["grants"]
        .as_array()
        .unwrap()
        .iter()
        .map(|grant| json!([grant["role"], grant["covers"], grant["users"]]))
        .collect();
    let expected = json!([
        ["backup", "indirect", []],
        ["clerk", "part", ["ann"]],
        ["hr", "all", []],
        ["operator", "indirect", []],
        ["reader", "all", []],
        ["root", "all", ["root"]]
    ]);
    assert_eq!(rows, expected);
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn cli_works_with_namespace_local_users() {
    let (_node, _door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("put k 1", 0, ""),
            ("ns create team", 0, ""),
            ("--ns team user add ann:team --role root", 0, ""),
            ("user add ann:cluster --role root", 0, ""),
            ("--ns team --user ann:team status -o json", 0, r#""keys":0"#),
            ("--ns team --user ann:team member ls", 0, "n1"),
            ("--ns team --user ann:team ns ls", EXIT_DENIED, "user of the namespace team"),
            ("--ns team --user ann:team can --who k", 0, "(hidden)"),
            ("--ns team --user ann:cluster put k 1", 0, ""),
            ("--ns team --user ann:team put k 2", 0, ""),
            ("--ns team history k", 0, "revision 2 was written by a cluster user, not by a user of this namespace\n"),
            ("--ns team history k -o json", 0, r#""by_namespace":"default""#),
        ])
        .await;
    // A password sent with each request counts as a login.
    eventually("the log-in is recorded", Duration::from_secs(20), async || {
        shell.run(&[], &split_args("--ns team user ls -o json")).await.1.contains("last_login_at")
    })
    .await;
    shell
        .assert_commands(&[
            ("--ns team --user ann:cluster passwd --new-password-file password", 0, ""),
            ("--user ann:rootpw whoami", 0, ""),
            ("logout", 0, ""),
            ("--ns team login ann:team", 0, ""),
            ("whoami", EXIT_DENIED, "--ns team"),
        ])
        .await;
}

#[tokio::test]
async fn a_dry_run_needs_the_rights_of_the_real_operation() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("ns create team", 0, ""),
            ("--ns team role set w --write app/", 0, ""),
            ("--ns team user add wes:w --role w", 0, ""),
            ("--ns team user add rita:r --role reader", 0, ""),
            ("--ns team user add root:t --role root", 0, ""),
        ])
        .await;
    assert_eq!(door.send_for_status(&ROOT, "PUT", "/v1/auth?ns=team", r#"{"enabled":true}"#).await, 200);
    for who in [Credentials::Basic("wes", "w"), Credentials::Basic("rita", "r")] {
        for (method, target, body) in [
            ("DELETE", "/v1/kv?ns=team&prefix=app/", ""),
            ("DELETE", "/v1/kv?ns=team&prefix=app/&prev", ""),
            ("POST", "/v1/txn?ns=team", r#"{"then":[{"delete":{"prefix":"app/"}}]}"#),
            ("POST", "/v1/revert?ns=team&prefix=app/&to=1", ""),
            ("PUT", "/v1/kv/app/x?ns=team", "v"),
        ] {
            door.send_request(&ROOT, "PUT", "/v1/kv/app/unlisted?ns=team", "v").await;
            let tried = door.send_request(&who, method, &format!("{target}&dry_run"), body).await;
            assert_eq!(
                tried.status().as_u16() / 100,
                door.send_for_status(&who, method, target, body).await / 100,
                "{who:?} {target}"
            );
            assert!(!tried.text().await.unwrap().contains("unlisted"), "{who:?} {target}");
        }
    }
}

#[tokio::test]
async fn named_token_expires_on_time_on_an_idle_cluster() {
    let (node, door, shell) = start_node_with_auth(&[]).await;
    let issue = async || {
        let (_, output) = shell.run(&[], &split_args("token add t --as root --lasts 4s")).await;
        Credentials::Token(output.lines().next().unwrap().to_owned())
    };
    let token = issue().await;
    let watch = door.send_request(&token, "GET", "/v1/watch?prefix=a", "").await;
    assert_eq!(watch.status(), 200);
    assert!(tokio::time::timeout(super::TIMEOUT, watch.bytes()).await.is_ok(), "its watch ends");
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(door.send_for_status(&token, "GET", "/v1/status", "").await, 401);
    // A restart does not extend the token's lifetime.
    let token = issue().await;
    tokio::time::sleep(Duration::from_millis(4_100)).await;
    let node = node.restart().await;
    assert_eq!(MemberClient::new(node.url()).send_for_status(&token, "GET", "/v1/status", "").await, 401);
}

#[tokio::test]
async fn config_check_warns_about_bad_oidc_roles_and_missing_files() {
    let shell = Shell::new("http://127.0.0.1:1");
    let write = |settings: &str| {
        std::fs::write(
            shell.file_path("t.toml"),
            format!("oidc-issuer = 'https://id.example'\noidc-client-id = 't'\n{settings}"),
        )
        .unwrap()
    };
    write("oidc-roles = ['groups=CN=a,OU=b:root', 'sub=*:reader']");
    shell
        .assert_commands(&[
            ("config check --strict t.toml", 0, "is valid"),
            ("config show --config t.toml", 0, "root; sub"),
        ])
        .await;
    write("oidc-roles = 'groups=a:root, sub=*:reader'");
    shell.assert_commands(&[("config check t.toml", 1, "semicolons")]).await;
    write("oidc-roles = 'sub=*:reader'\ntls-cert = 'missing.crt'");
    shell
        .assert_commands(&[
            ("config check t.toml", 0, "missing.crt"),
            ("config check --strict t.toml", 1, "missing.crt"),
        ])
        .await;
}
