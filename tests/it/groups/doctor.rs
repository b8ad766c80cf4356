//! Runs the commands that `doctor` prints, on a cluster with TLS, authentication and encrypted backups.

use super::{HOLDER, RELAY, RelayPair};
use crate::auth::tls::TestCa;
use crate::support::rest_client::TIMEOUT;
use crate::support::{binary_path, eventually};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use tenure_node::doctor::metrics_page::parse_vitals;

/// Runs a line in a shell whose only knowledge of the cluster is in that line.
fn run(line: &str) -> (bool, String) {
    let path = format!("{}:/usr/bin:/bin", Path::new(&binary_path()).parent().unwrap().display());
    // A token that an earlier command has stored must not help.
    let home = tempfile::tempdir().unwrap();
    let output = Command::new("sh").env_clear().env("PATH", path).env("HOME", home.path()).args(["-c", line]).output();
    let output = output.unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn expect_success(line: &str) -> String {
    let (has_succeeded, output) = run(line);
    assert!(has_succeeded, "{line}: {output}");
    output
}

/// Waits until `doctor` reports a problem with these words, and runs the command below it.
async fn follow_advice(tenure: &str, words: &str) {
    let mut command = None;
    eventually(words, 2 * TIMEOUT, async || {
        let (_, report) = run(&format!("{tenure} doctor"));
        let line = report.lines().skip_while(|line| !line.contains(words)).nth(2);
        command = line.and_then(|line| line.trim().strip_prefix("$ ")).map(str::to_owned);
        command.is_some()
    })
    .await;
    expect_success(&command.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn printed_commands_work_as_they_are() {
    let ca = TestCa::new();
    let dir = ca.file_path("");
    ca.run_cert_command(&["issue", "--server", "member"]);
    expect_success(&format!("cd {dir} && echo a passphrase for the backups >key && echo root-password >password"));
    let flags = format!(
        "--backup-to {dir}backups --backup-key-file {dir}key --tls-mode allow --tls-cert {dir}member.crt --tls-key \
         {dir}member.key"
    );
    let mut pair = RelayPair::start(&flags.split(' ').collect::<Vec<_>>(), &[]).await;
    let address = pair.cluster.client_address(RELAY).replace("http://", "");
    let anonymous = format!("tenure --endpoints https://{address} --ca {dir}ca.crt");
    expect_success(&format!("{anonymous} auth enable --password-file {dir}password"));
    let tenure = format!("{anonymous} --user root --password-file {dir}password");
    let send = |line: &str| expect_success(&format!("{tenure} {line}"));

    send("ns create small --max-keys 1 --group 0");
    send("--ns small put a 1");
    follow_advice(&tenure, "1 of its 1 allowed keys").await;
    send("--ns small put b 1");
    send("ns set small --max-keys 100 --max-requests 1");
    run(&format!("for i in 1 2 3 4 5; do {tenure} --ns small get a & done; wait"));
    follow_advice(&tenure, "has had requests refused").await;

    send("put shop/port 1 --ttl 3s");
    expect_success(&format!(r#"echo '{{"required":["port"]}}' >{dir}schema.json"#));
    send("put shop/host a");
    send(&format!("schema set shop/ {dir}schema.json"));
    follow_advice(&tenure, "no longer matches its schema").await;

    send("--ns team put color blue");
    let verify = format!("{tenure} backup verify --backup-key-file {dir}key");
    eventually("the backup has all writes", 2 * TIMEOUT, async || run(&verify).0).await;
    pair.cluster.kill(HOLDER);
    assert!(!run(&format!("{tenure} compact --erase --yes")).0);
    let is_reported = async || run(&format!("{tenure} doctor")).1.contains("erasure");
    eventually("the erasure is reported", TIMEOUT, is_reported).await;
    send("member remove n2 --force --yes");
    follow_advice(&tenure, "Raft group 1").await;
    assert!(send("--ns team get color").starts_with("blue"));
    send("group remove 1");
    follow_advice(&tenure, "the last erasure is incomplete").await;
    assert!(!run(&format!("{tenure} doctor")).1.contains("erasure"));
}

/// Members of both releases are compared with each other, so each fact must mean the same in both forms.
#[tokio::test(flavor = "multi_thread")]
async fn vitals_agree_with_the_metrics_page() {
    let pair = RelayPair::start(&[], &[]).await;
    super::create_namespace(&pair.relay, "small", Some(0)).await;
    let url = &pair.client_urls()[RELAY];
    expect_success(&format!("tenure --endpoints {url} ns set small --max-keys 1"));
    expect_success(&format!("tenure --endpoints {url} --ns small put a 1"));
    let keep_steady = |mut vitals: Value| {
        for pointer in ["/memory_used_bytes", "/open_files", "/recent/flush_seconds", "/recent/round_trip_seconds"] {
            vitals.pointer_mut(pointer).unwrap().take();
        }
        vitals
    };
    for (member, pointer) in [(&pair.relay, "/near_limits/0/used"), (&pair.holder, "/replicas/1/applied_index")] {
        eventually(pointer, TIMEOUT, async || {
            let page = member.open("GET /metrics", "").await.text().await.unwrap();
            let sent = member.get("/v1/status?vitals").await["vitals"].take();
            assert!(sent["open_files"].as_u64() > Some(0) && sent["flushes"]["all"].as_u64() > Some(0), "{sent}");
            let (sent, parsed) = (keep_steady(sent), keep_steady(json!(parse_vitals(&page, None))));
            println!("sent   {sent}\nparsed {parsed}");
            sent == parsed && sent.pointer(pointer).and_then(Value::as_u64) > Some(0)
        })
        .await;
    }
    for target in ["/v1/status", "/v1/status?vitals&ns=small"] {
        assert_eq!(pair.relay.get(target).await.get("vitals"), None, "{target}");
    }
}
