//! The Rust client and the commands that pass values on, for a user who may read secrets only masked. None of them may
//! take a masked value for an empty one.

use super::cli::{EXIT_DENIED, Shell, split_args, start_node_with_auth};
use crate::support::rest_client::TIMEOUT;
use crate::support::{Node, eventually};
use std::collections::BTreeMap;
use tenure_client::{Error, Result, Tenure};

const REFUSAL: &str = "app/password is secret";

async fn start() -> (Node, Shell) {
    let (node, _, shell) = start_node_with_auth(&[]).await;
    let add_role = split_args("role set plan --read-masked app/ --write app/ --read-masked services/");
    eventually("the feature level has the right", TIMEOUT, async || shell.run(&[], &add_role).await.0 == 0).await;
    let lines = ["user add ann:pw --role plan", "secret add */password", "put app/color blue"];
    shell.assert_commands(&lines.map(|line| (line, 0, ""))).await;
    (node, shell)
}

#[track_caller]
fn assert_denied<T>(result: Result<T>, key: &str) {
    let error = result.err();
    assert!(matches!(&error, Some(Error::Denied(cause)) if cause.to_string().contains(key)), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rust_client_refuses_masked_values_and_keeps_its_last_configuration() -> Result<()> {
    let (node, shell) = start().await;
    let t = Tenure::builder(&node.url()).user("ann", "pw").build()?;
    let mut live = t.config::<BTreeMap<String, String>>("app/").await?;
    let mut watch = t.watch("app/").await?;
    t.put("app/password", "hunter2").await?;
    assert_denied(watch.next().await.unwrap(), REFUSAL);
    assert!(live.changed().await.is_err());
    assert_eq!(live.borrow().keys().collect::<Vec<_>>(), ["color"]);
    assert_denied(t.list("app/").await, REFUSAL);
    assert_denied(t.config::<BTreeMap<String, String>>("app/").await, REFUSAL);
    assert_denied(t.put("app/password", "other").create().await, "app/password");
    shell.assert_commands(&[("put services/web/password h:1", 0, "")]).await;
    assert_denied(t.services("web").await, "services/web/password");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_refuse_to_pass_on_a_masked_value() {
    let (_node, shell) = start().await;
    for (name, text) in [
        ("secret.j2", r#"{{ key("app/password") }}"#),
        ("plain.j2", r#"{{ key("app/color") }}"#),
        ("get.json", r#"{"then": [{"get": {"key": "app/password"}}]}"#),
        ("keys.json", r#"{"then": [{"list": {"prefix": "app/", "keys_only": true}}]}"#),
    ] {
        std::fs::write(shell.file_path(name), text).unwrap();
    }
    shell
        .assert_commands(&[
            ("put app/password hunter2", 0, ""),
            ("put services/web/password h:1", 0, ""),
            ("role revoke plan --write app/ --read-masked app/", 0, "--read-masked app/"),
            ("role grant plan --read-masked app/", 0, "added: read (secrets masked) app/*"),
            ("login ann:pw", 0, ""),
            ("can read-masked app/password", 0, "yes"),
            ("can read app/password", EXIT_DENIED, "no"),
            ("run --prefix app/ -- true", 125, REFUSAL),
            ("render plain.j2", 0, "blue"),
            ("render secret.j2", EXIT_DENIED, REFUSAL),
            ("render --prefix app/ --to files --once", EXIT_DENIED, REFUSAL),
            ("watch --prefix app/ --initial -- true", EXIT_DENIED, REFUSAL),
            ("watch --prefix app/ --initial -o value", EXIT_DENIED, REFUSAL),
            ("edit app/password", EXIT_DENIED, "app/password"),
            ("txn --file get.json", EXIT_DENIED, REFUSAL),
            ("txn --file keys.json", 0, "app/password (secret)"),
            ("discover web", EXIT_DENIED, "services/web/password is secret"),
        ])
        .await;
}
