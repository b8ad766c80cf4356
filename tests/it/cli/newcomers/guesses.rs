//! A wrong guess is told the right command or request, and that one works.

use crate::cli::Shell;
use crate::cli::configuration::{run, start_shop, write_file};
use crate::support::rest_client::start_node;
use crate::support::start_server;

const PREPARATION: [&str; 6] = [
    "put k v",
    "put a/b v",
    "lease grant 1h --id 7",
    "role add app",
    "snapshot save saved",
    "context set local --endpoints $TENURE_ENDPOINTS",
];

fn list_rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| line.split(" → ").collect())
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn every_suggested_command_works() {
    let (node, shell) = start_shop();
    write_file(&shell, "cm.yaml", "apiVersion: v1\nkind: ConfigMap\ndata: {a: b}\n");
    PREPARATION.iter().for_each(|line| drop(run(&shell, line, 0)));
    for row in list_rows(&include_str!("guesses.txt").replace("$ADDRESS", node.address())) {
        let refusal = run(&shell, row[0], 2);
        assert!(refusal.contains(&format!("in Tenure, that is: tenure {}\n", row[1])), "{}: {refusal}", row[0]);
        match row.get(2) {
            Some(&"runs") => {
                run(&shell, &format!("{} >/dev/null & sleep 1; kill $! || exit 1; wait; exit 0", row[1]), 0)
            }
            code => run(&shell, &format!("{} </dev/null", row[1]), code.map_or(0, |code| code.parse().unwrap())),
        };
    }
}

#[test]
fn hint_quotes_arguments_and_hides_credentials() {
    let (_node, shell) = start_shop();
    let refusal = run(&shell, "--user ann:hunter2 kv put 'a b' \"it's\" --token=sesame", 2);
    assert!(refusal.contains(r"tenure --user ann put 'a b' 'it'\''s' --token=TOKEN"), "{refusal}");
    assert!(!run(&shell, "lock stauts job", 2).contains("in Tenure"));
    assert!(run(&shell, "ls 'shop/*'", 0).contains("ls --match 'shop/*'"));
}

#[tokio::test]
async fn every_suggested_request_works() {
    let (_node, api) = start_node().await;
    for request in ["PUT /v1/kv/k", "PUT /v1/kv/a/b", "POST /v1/leases?ttl=1h&id=7"] {
        api.expect_status(201, request, "").await;
    }
    for row in list_rows(include_str!("requests.txt")) {
        let (_, refusal) = api.send(row[0], "").await;
        assert_eq!(refusal["hint"], format!("in Tenure, that is {}", row[1]), "{}", row[0]);
        let (request, body) = row[1].split_once(" with the body ").unwrap_or((row[1], ""));
        assert!(api.open(request, body).await.status().is_success(), "{request}");
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn everyday_one_liners_work_unless_they_would_lose_data() {
    const SETUP: &str = r#"mkdir bin; ln -s "$TENURE" bin/tenure; PATH=$PWD/bin:$PATH
        { tenure put app/color blue; tenure put app/db/host db1; tenure put app/db/port 5432
          tenure put app-staging/color green; } >/dev/null"#;
    let lines: Vec<&str> = include_str!("one_liners.txt").lines().collect();
    for pair in lines.windows(2).filter(|pair| !pair[1].is_empty() && !pair[1].starts_with('#')) {
        let node = start_server();
        let output = Shell::new(&node.url()).run_script(&format!("{SETUP}\n{}", pair[1]));
        assert_eq!(output.code != 0, pair[0].starts_with("# Refused:"), "{}: {}", pair[1], output.stderr);
    }
}
