//! A logout ends what it says it has ended, and never forgets a login that is still valid.

use super::cli::{EXIT_DENIED, Shell, split_args, start_node_with_auth};
use super::{Credentials, MemberClient};
use serde_json::Value;
use std::collections::BTreeMap;

fn read_saved_tokens(shell: &Shell) -> Vec<String> {
    let text = std::fs::read(shell.file_path(".config/tenure/logins.json")).unwrap();
    serde_json::from_slice::<BTreeMap<String, String>>(&text).unwrap().into_values().collect()
}

async fn is_valid(door: &MemberClient, token: &str) -> bool {
    door.send_for_status(&Credentials::Token(token.to_owned()), "GET", "/v1/auth/whoami", "").await == 200
}

async fn log_out(door: &MemberClient, token: &str, query: &str) -> bool {
    let path = format!("/v1/auth/logout{query}");
    let answer = door.send_request(&Credentials::Token(token.to_owned()), "POST", &path, "").await;
    answer.json::<Value>().await.unwrap()["ended"].as_bool().unwrap()
}

#[tokio::test]
async fn named_token_is_not_ended_and_nothing_claims_so() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell.assert_commands(&[("ns add team", 0, "")]).await;
    let saved = read_saved_tokens(&shell);
    for namespace in ["default", "team"] {
        let (_, output) = shell.run(&[], &split_args(&format!("--ns {namespace} token add ci --role reader"))).await;
        let named = output.lines().next().unwrap();
        assert!(!log_out(&door, named, "").await);
        let (code, output) = shell.run(&[("TENURE_TOKEN", named)], &["logout"]).await;
        assert!(code == 1 && output.contains("token revoke") && !output.contains(named), "{output}");
        assert!(is_valid(&door, named).await);
    }
    assert!(read_saved_tokens(&shell) == saved && is_valid(&door, &saved[0]).await);
}

#[tokio::test]
async fn saved_login_is_revoked_whatever_else_the_command_is_given() {
    let (node, door, shell) = start_node_with_auth(&[]).await;
    shell.assert_commands(&[("ns add team", 0, ""), ("user add ann:a", 0, "")]).await;
    let Credentials::Token(other) = door.log_in("ann", "a").await else { panic!("a token") };
    let more_endpoints = format!("--endpoints 127.0.0.1:1,{}", node.url());
    for (options, report) in [
        ("--ns team", "logged out"),
        (&more_endpoints, "logged out"),
        (&format!("--token {other}"), "logged out"),
        ("--user root", "still run as root"),
    ] {
        shell.assert_commands(&[("login ann:a", 0, "")]).await;
        let saved = read_saved_tokens(&shell).remove(0);
        shell.assert_commands(&[(&format!("{options} logout"), 0, report)]).await;
        assert!(read_saved_tokens(&shell).is_empty() && !is_valid(&door, &saved).await, "{options}");
    }
    assert!(!is_valid(&door, &other).await);
    shell
        .assert_commands(&[("logout", 0, "there is no saved login"), ("--endpoints 127.0.0.1:1 logout", 7, "reach")])
        .await;
}

#[tokio::test]
async fn login_and_logout_name_the_credentials_that_remain_in_use() {
    let (_node, _door, shell) = start_node_with_auth(&[]).await;
    shell
        .assert_commands(&[
            ("ns add team", 0, ""),
            ("--ns team user add tina:t", 0, ""),
            ("--ns team login tina:t", 0, ""),
            ("--ns team logout", 0, "to the cluster is still saved"),
            ("--ns team login tina:t", 0, ""),
            ("logout", 0, "namespace team is still saved"),
            ("--ns team logout", 0, "logged out"),
            ("--ns team whoami", EXIT_DENIED, ""),
            ("--ns team login tina:t", 0, ""),
            ("--user root:rootpw ns remove team --confirm team", 0, ""),
            ("--ns team logout", 0, "logged out"),
        ])
        .await;
    let (code, output) = shell.run(&[("TENURE_TOKEN", "other")], &split_args("login root:rootpw")).await;
    assert!(code == 0 && output.contains("instead of this login"), "{output}");
}

#[tokio::test]
async fn clusters_login_ends_from_within_a_namespace() {
    let (_node, door, shell) = start_node_with_auth(&[]).await;
    shell.assert_commands(&[("ns add team", 0, "")]).await;
    let token = read_saved_tokens(&shell).remove(0);
    assert!(log_out(&door, &token, "?ns=team").await && !is_valid(&door, &token).await);
}
