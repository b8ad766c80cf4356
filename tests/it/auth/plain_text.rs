//! The command line sends credentials to another host unencrypted only if the endpoint says `http://`.

use super::cli::{Shell, split_args, start_node_with_auth};
use super::start_node;

const EXIT_USAGE: i32 = 2;
/// No such host can exist. A refusal comes before any look-up.
const REMOTE: &str = "db.invalid:2379";

#[tokio::test]
async fn every_kind_of_credential_is_refused_with_both_fixes() {
    let shell = Shell::new(&format!("127.0.0.1:1,{REMOTE}"));
    let context = format!("context set remote --endpoints {REMOTE} --user root --password-file password");
    shell.assert_commands(&[(&context, 0, "")]).await;
    let logins = format!(r#"{{"http://{REMOTE} team": "canary"}}"#);
    std::fs::write(shell.file_path(".config/tenure/logins.json"), logins).unwrap();
    let saved = format!("--endpoints {REMOTE} --ns team get a");
    let import = format!("--endpoints 127.0.0.1:1 import --from-etcd root:canary@{REMOTE}");
    for (line, ca_option) in [
        ("--user root:canary get a", "--ca"),
        ("--user root get a", "--ca"),
        ("--user root get a --curl", "--ca"),
        ("--token canary doctor", "--ca"),
        ("--token-file password bench put", "--ca"),
        ("--token canary dns --listen 127.0.0.1:0", "--ca"),
        ("--context remote get a", "--ca"),
        (&saved, "--ca"),
        ("login root:canary", "--ca"),
        ("login --oidc", "--ca"),
        ("user add ann:canary", "--ca"),
        ("user passwd ann:canary", "--ca"),
        ("passwd --new-password-file password", "--ca"),
        (&import, "--etcd-ca"),
    ] {
        let (code, output) = shell.run(&[], &split_args(line)).await;
        let names_fixes = [&format!("https://{REMOTE}"), ca_option, &format!("http://{REMOTE}")];
        assert!(code == EXIT_USAGE && names_fixes.iter().all(|fix| output.contains(fix)), "{line}: {output}");
        assert!(!output.contains("canary"), "{line}: {output}");
    }
    let explicit = format!("--endpoints http://{REMOTE} --user root get a --curl");
    shell.assert_commands(&[(&explicit, 0, "curl -u root http://"), ("get a --curl", 0, "curl http://")]).await;
}

#[tokio::test]
async fn authentication_stays_off_if_the_password_cannot_be_sent() {
    let (node, _door) = start_node(&[]).await;
    let shell = Shell::new(&format!("{},{REMOTE}", node.address()));
    shell
        .assert_commands(&[
            ("auth enable --user root:rootpw", EXIT_USAGE, "unencrypted"),
            ("auth status", 0, "authentication is off"),
            ("user add ci --no-password", 0, "created"),
        ])
        .await;
}

#[tokio::test]
async fn child_process_gets_http_only_where_the_user_wrote_it() {
    let (node, _door, shell) = start_node_with_auth(&[]).await;
    let endpoints = format!("{},http://127.0.0.1:1", node.address());
    let line = format!("--endpoints {endpoints} --user root:rootpw lock l -- printenv TENURE_ENDPOINTS");
    let (code, output) = shell.run(&[], &split_args(&line)).await;
    assert!(code == 0 && output.lines().any(|line| line == endpoints), "{output}");
}
