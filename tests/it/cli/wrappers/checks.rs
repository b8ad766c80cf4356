//! The health checks of `register` by gRPC and by a command, and the addresses that no instance may have.

use super::{Fixture, TIMEOUT, read_lines, send_signal, wait_for_line_count};
use crate::support::members::Cluster;
use crate::support::run::run_tenure;
use crate::support::{Node, TempDataDir, eventually};
use rustix::process::{Pid, Signal, test_kill_process};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use tenure_test_support::process::binary;
use tenure_test_support::skip::is_skipped_unless_linux;

/// Starts two processes that only SIGKILL stops, one of them an orphan. It appends their ids to the file `pids`.
const STUBBORN_SCRIPT: &str = "trap '' TERM; (sleep 1000 & echo $! >>pids); sleep 1000 & echo $! >>pids";

/// A running `tenure register`, which is killed at the end of the test.
struct Registered(Child);

impl Registered {
    fn start(fixture: &Fixture, instance: &str, arguments: &[&str]) -> Self {
        let mut command = Command::new(binary());
        command.args(["--endpoints", fixture.node.address(), "register", &format!("web/{instance}"), "127.0.0.1:80"]);
        command.args(["--every", "200ms"]).args(arguments).current_dir(fixture.dir.path());
        Self(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }

    async fn wait_for_exit_code(&mut self) -> Option<i32> {
        eventually("it exits", TIMEOUT, async || self.0.try_wait().unwrap().is_some()).await;
        self.0.wait().unwrap().code()
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

async fn wait_until_listed(fixture: &Fixture, instance: &str) {
    eventually(&format!("{instance} is listed"), TIMEOUT, async || {
        let list = fixture.get_json("/v1/services/web").await;
        list["items"].as_array().unwrap().iter().any(|item| item["instance"] == instance)
    })
    .await;
}

async fn wait_for_failure(fixture: &Fixture, instance: &str, text: &str) {
    eventually(&format!("{instance} fails with {text}"), TIMEOUT, async || {
        let list = fixture.get_json("/v1/services/web?absent").await;
        let absent = list["absent"].as_array().unwrap().iter().find(|item| item["instance"] == instance);
        absent.is_some_and(|item| item["reason"] == "check-failed" && item["message"].as_str().unwrap().contains(text))
    })
    .await;
}

fn is_running(pid: &str) -> bool {
    test_kill_process(Pid::from_raw(pid.parse().unwrap()).unwrap()).is_ok()
}

fn count_running(pids: &Path) -> usize {
    read_lines(pids).iter().filter(|pid| is_running(pid)).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_check_passes_only_while_the_service_is_serving() {
    let fixture = Fixture::start().await;
    let url = format!("grpc://{}", fixture.node.address());
    let _whole = Registered::start(&fixture, "whole", &["--check", &url]);
    let _known = Registered::start(&fixture, "known", &["--check", &format!("{url}/etcdserverpb.KV")]);
    let _unknown = Registered::start(&fixture, "unknown", &["--check", &format!("{url}/shop.Cart")]);
    wait_until_listed(&fixture, "whole").await;
    wait_until_listed(&fixture, "known").await;
    wait_for_failure(&fixture, "unknown", r#"does not know the service "shop.Cart""#).await;

    let mut cluster = Cluster::start(3, &[]).await;
    let url = format!("grpc://{}", cluster.client_address(0));
    let _member = Registered::start(&fixture, "member", &["--check", &url]);
    wait_until_listed(&fixture, "member").await;
    cluster.kill(1);
    cluster.kill(2);
    wait_for_failure(&fixture, "member", "status NOT_SERVING").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn grpcs_check_verifies_the_certificate() {
    let fixture = Fixture::start().await;
    let path = |name: &str| fixture.file_path(name).to_str().unwrap().to_owned();
    for dir in ["ours", "other"] {
        run_tenure("127.0.0.1:1", &["cert", "issue", "--init", "--dir", &path(dir), "--server", "tls"])
            .assert_exit_code(0);
    }
    let (data, cert, key) = (TempDataDir::new(), path("ours/tls.crt"), path("ours/tls.key"));
    let server = Node::start_with_tls(&data, &["--tls-cert", &cert, "--tls-key", &key]).await;
    let url = format!("grpcs://{}", server.address());
    let _trusted = Registered::start(&fixture, "trusted", &["--check", &url, "--check-ca", "ours/ca.crt"]);
    let _untrusted = Registered::start(&fixture, "untrusted", &["--check", &url, "--check-ca", "other/ca.crt"]);
    let _plain = Registered::start(&fixture, "plain", &["--check", &url.replace("grpcs", "grpc")]);
    wait_until_listed(&fixture, "trusted").await;
    wait_for_failure(&fixture, "untrusted", "certificate").await;
    wait_for_failure(&fixture, "plain", "TLS").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_check_follows_the_exit_code_and_reports_the_last_line() {
    let fixture = Fixture::start().await;
    // The standard input of `register` stays open, so `cat` would hang if the check had it.
    let script = r"cat; test -e up && exit; seq 100000; printf '\033[31mno\tdatabase\033[0m\n\n' >&2; exit 1";
    let arguments = ["--check-command", script, "--check-timeout", "20s", "--", "sh", "-c", "read line; exit 7"];
    let mut instance = Registered::start(&fixture, "1", &arguments);
    let _missing = Registered::start(&fixture, "missing", &["--check-command", "./no-such-program"]);
    wait_for_failure(&fixture, "missing", "the command cannot be started (exit code 127): ").await;
    wait_for_failure(&fixture, "1", "the command exited with code 1: no database").await;
    std::fs::write(fixture.file_path("up"), "").unwrap();
    wait_until_listed(&fixture, "1").await;
    std::fs::remove_file(fixture.file_path("up")).unwrap();
    wait_for_failure(&fixture, "1", "no database").await;
    drop(instance.0.stdin.take());
    assert_eq!(instance.wait_for_exit_code().await, Some(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_process_outlives_its_check() {
    if is_skipped_unless_linux("the process trees of checks", "a subreaper") {
        return;
    }
    for (ending, failure) in [("echo stuck; wait", "did not finish within 1s: stuck"), ("exit 3", "exited with code 3")]
    {
        let fixture = Fixture::start().await;
        let (script, pids) = (format!("{STUBBORN_SCRIPT}; {ending}"), fixture.file_path("pids"));
        let _instance = Registered::start(&fixture, "1", &["--check-command", &script, "--check-timeout", "1s"]);
        wait_for_failure(&fixture, "1", failure).await;
        wait_for_line_count(&pids, 3).await;
        assert!(!read_lines(&pids)[..2].iter().any(|pid| is_running(pid)), "{ending}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_check_outlives_register() {
    if is_skipped_unless_linux("the process trees of checks", "a subreaper") {
        return;
    }
    let script = format!("{STUBBORN_SCRIPT}; wait");
    for signal in [Signal::TERM, Signal::KILL] {
        let fixture = Fixture::start().await;
        let pids = fixture.file_path("pids");
        let arguments = ["--check-command", &script, "--check-timeout", "1h", "--", "sleep", "1000"];
        let mut instance = Registered::start(&fixture, "1", &arguments);
        wait_for_line_count(&pids, 2).await;
        send_signal(&instance.0, signal);
        let code = instance.wait_for_exit_code().await;
        if signal == Signal::TERM {
            assert_eq!((code, count_running(&pids)), (Some(143), 0));
        }
        eventually("the check has ended", TIMEOUT, async || count_running(&pids) == 0).await;
    }
}

#[test]
fn mistaken_checks_are_refused() {
    let cases: [(&[&str], &str); 7] = [
        (&["--check-command", ""], "--check-command is empty"),
        (&["--check-command", " "], "--check-command is blank"),
        (&["--check-command", "true", "--check", "tcp://127.0.0.1:1"], "--check-command"),
        (&["--check-command", "true", "--check-ca", "ca.crt"], "--check-ca"),
        (&["--check", "pg_isready -q"], "--check-command"),
        (&["--check", "grpc://127.0.0.1:1?service=a"], "grpc://HOST:PORT[/SERVICE]"),
        (&["--check", "grpc://127.0.0.1:1", "--check-ca", "ca.crt"], "--check-ca has no effect"),
    ];
    for (options, expected) in cases {
        let arguments = [&["register", "web/1", "127.0.0.1:80"], options, &["--", "true"]].concat();
        let refused = run_tenure("127.0.0.1:1", &arguments).assert_exit_code(2);
        assert!(refused.stderr.contains(expected), "{options:?}: {}", refused.stderr);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wildcard_address_is_refused_and_never_listed() {
    let fixture = Fixture::start().await;
    let address = fixture.node.address();
    for (at, wildcard) in ["http://0.0.0.0:80", "[::]:80", "0:80", "[::ffff:0.0.0.0]:80"].into_iter().enumerate() {
        let refused = run_tenure(address, &["register", "web/1", wildcard, "--", "echo", "ran"]).assert_exit_code(2);
        assert!(refused.stdout.is_empty() && refused.stderr.contains("use the IP address"), "{}", refused.stderr);
        let request = fixture.http.put(format!("{}/v1/services/web/1?ttl=1m", fixture.node.url()));
        let response = request.body(wildcard).send().await.unwrap();
        assert_eq!(response.status(), 400);
        assert!(response.text().await.unwrap().contains("use the IP address"));
        run_tenure(address, &["put", &format!("services/web/plain{at}"), wildcard]).assert_exit_code(0);
    }
    // A check runs on the instance's own host, so it may use the wildcard. On Linux, that reaches the loopback address.
    let host = if cfg!(target_os = "linux") { "0.0.0.0" } else { "127.0.0.1" };
    let check = format!("tcp://{host}:{}", address.rsplit_once(':').unwrap().1);
    let _instance = Registered::start(&fixture, "good", &["--check", &check]);
    wait_until_listed(&fixture, "good").await;
    assert_eq!(fixture.get_json("/v1/services/web").await["items"].as_array().unwrap().len(), 1);
    assert_eq!(run_tenure(address, &["discover", "web", "-o", "value"]).stdout, "127.0.0.1:80\n");
}
