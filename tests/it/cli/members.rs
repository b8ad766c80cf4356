//! `tenure member` and `tenure leader` against real members: what they print, change and refuse.

use crate::support::members::Cluster;
use crate::support::rest_client::Outcome;
use serde_json::Value;
use std::process::Command;
use tenure_test_support::process::binary;

struct CommandOutput {
    code: i32,
    stdout: String,
    stderr: String,
}

/// Runs the binary against these members.
fn run_cli(cluster: &Cluster, members: &[usize], arguments: &[&str]) -> CommandOutput {
    let endpoints: Vec<String> = members.iter().map(|&member| cluster.client_address(member)).collect();
    let mut command = Command::new(binary());
    command.env_clear().args(["--endpoints", &endpoints.join(",")]).args(arguments);
    let output = command.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    CommandOutput {
        code: output.status.code().unwrap_or(-1),
        stdout: text(&output.stdout),
        stderr: text(&output.stderr),
    }
}

impl CommandOutput {
    #[track_caller]
    fn assert_exit_code(self, code: i32) -> Self {
        assert_eq!(self.code, code, "{}{}", self.stdout, self.stderr);
        self
    }

    #[track_caller]
    fn assert_prints_line(self, line: &str) {
        assert_eq!((self.code, self.stdout.trim_end()), (0, line), "{}", self.stderr);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn members_are_listed_and_leadership_is_shown_and_moved() {
    let mut cluster = Cluster::start(3, &[]).await;
    let run = |arguments: &[&str]| run_cli(&cluster, &[0, 1, 2], arguments);
    for verb in ["ls", "list"] {
        let table = run(&["member", verb]).assert_exit_code(0).stdout;
        let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(rows[0], ["NAME", "ID", "ROLE", "STATE", "LAG", "PEER", "CLIENT"], "{table}");
        let mut names: Vec<&str> = rows[1..].iter().map(|row| row[0]).collect();
        names.sort_unstable();
        assert_eq!(names, ["n1", "n2", "n3"], "{table}");
        assert!(rows[1..].iter().all(|row| row[2] == "voter"), "{table}");
        assert_eq!(rows[1..].iter().filter(|row| row[3] == "leader").count(), 1, "{table}");
        assert!(table.contains(&cluster.peer_url(2)) && table.contains(&cluster.client_address(2)), "{table}");
    }
    let document: Value =
        serde_json::from_str(&run(&["-o", "json", "member", "ls"]).assert_exit_code(0).stdout).unwrap();
    assert_eq!(document["members"].as_array().unwrap().len(), 3, "{document}");
    let lines = run(&["-o", "ndjson", "member", "ls"]).assert_exit_code(0).stdout;
    let each = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    assert_eq!(each.filter(|member| member["role"] == "voter").count(), 3, "{lines}");

    for to in ["n2", "n3", "n1"] {
        run(&["leader", "move", to]).assert_prints_line(&format!("{to} is now the leader"));
        run(&["leader"]).assert_prints_line(to);
        run(&["leader", "show"]).assert_prints_line(to);
    }
    let shown: Value = serde_json::from_str(&run(&["-o", "json", "leader"]).assert_exit_code(0).stdout).unwrap();
    assert_eq!((&shown["leader"], shown["term"].is_u64()), (&"n1".into(), true), "{shown}");
    let anyone = run(&["leader", "move"]).assert_exit_code(0).stdout;
    assert!(["n2 is now the leader\n", "n3 is now the leader\n"].contains(&anyone.as_str()), "{anyone}");
    let refused = run(&["leader", "move", "n9"]).assert_exit_code(3);
    assert!(refused.stderr.contains("n9") && refused.stdout.is_empty(), "{}", refused.stderr);
    let curl = run(&["--curl", "leader", "move", "n2"]).assert_exit_code(0).stdout;
    assert!(curl.starts_with("curl -X POST") && curl.contains("/v1/cluster/leader?to=n2"), "{curl}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn members_are_added_promoted_replaced_and_removed() {
    let mut cluster = Cluster::start(1, &[]).await;
    let added = run_cli(&cluster, &[0], &["member", "add", "n2", "http://127.0.0.1:9"]).assert_exit_code(0);
    assert!(added.stdout.contains("added n2 as a learner"), "{}", added.stdout);
    let command = format!("--join {}", cluster.peer_url(0));
    assert!(added.stdout.contains("tenure serve --name n2") && added.stdout.contains(&command), "{}", added.stdout);
    assert!(added.stderr.contains(" member promote n2"), "{}", added.stderr);
    let again = run_cli(&cluster, &[0], &["member", "add", "n2", "http://127.0.0.1:9"]);
    assert!(again.code != 0 && again.stderr.contains("n2 already exists"), "{} {}", again.code, again.stderr);
    let absent = run_cli(&cluster, &[0], &["member", "promote", "n2", "--wait", "60s"]);
    assert!(absent.code != 0 && absent.stderr.contains("is unreachable"), "{} {}", absent.code, absent.stderr);

    // The announced member starts and joins.
    assert_eq!(cluster.join_new_member().await, 1);
    run_cli(&cluster, &[0], &["member", "promote", "n2", "--wait", "30s"]).assert_prints_line("promoted n2 to voter");
    assert_eq!(cluster.join_new_member().await, 2);
    run_cli(&cluster, &[1], &["member", "promote", "n3"]).assert_prints_line("promoted n3 to voter");
    assert_eq!(cluster.client(2).put("k", "v").await, Outcome::Done);

    // Replace the first member, whether or not it leads. Its process exits by itself and logs why.
    assert_eq!(cluster.join_new_member().await, 3);
    let url = cluster.peer_url(3);
    let replaced = run_cli(&cluster, &[1, 2], &["member", "replace", "n1", "n4", &url, "--wait", "30s"]);
    replaced.assert_prints_line("replaced member n1 with n4, which is a voter");
    assert_eq!(cluster.wait_for_exit(0).await, Some(1));
    let why = cluster.log(0);
    assert!(why.contains("was removed from its cluster") && why.contains("--join"), "{why}");

    let leader = run_cli(&cluster, &[1, 2, 3], &["leader"]).assert_exit_code(0).stdout.trim_end().to_owned();
    let at = leader.trim_start_matches('n').parse::<usize>().unwrap() - 1;
    let rest: Vec<usize> = (1..4).filter(|member| *member != at).collect();
    run_cli(&cluster, &rest, &["member", "remove", &leader])
        .assert_prints_line(&format!("removed member {leader} from the cluster"));
    assert_eq!(cluster.wait_for_exit(at).await, Some(1), "the leader's process ends too");
    let gone = run_cli(&cluster, &rest, &["member", "remove", &leader]).assert_exit_code(3);
    assert!(gone.stderr.contains(&leader), "{}", gone.stderr);
    let table = run_cli(&cluster, &rest, &["member", "ls"]).assert_exit_code(0).stdout;
    assert_eq!(table.lines().count(), 3, "{table}");
    assert_eq!(cluster.client(rest[0]).read_key("k").await.as_deref(), Some("v"));
    // With one of two voters down, the other cannot be removed.
    cluster.kill(rest[1]);
    let last = format!("n{}", rest[0] + 1);
    let lost = run_cli(&cluster, &rest[..1], &["--timeout", "3s", "member", "remove", &last]);
    assert!(lost.code != 0 && lost.stdout.is_empty(), "{}", lost.stdout);
    cluster.stop().await;
}
