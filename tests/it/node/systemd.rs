//! A member reports its status accurately: to systemd through the notify protocol, and to Kubernetes through `/livez`,
//! even while it waits for other members.

use crate::support::{binary_path, eventually, http_client};
use reqwest::{Method, StatusCode};
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::ports::free_port;
use tenure_test_support::process::ServerProcess;

const TIMEOUT: Duration = Duration::from_secs(30);

struct Member {
    process: ServerProcess,
    url: String,
}

impl Member {
    fn start(dir: &TempDir, name: &str, peer_port: u16, more: &[&str], environment: &[(&str, &str)]) -> Self {
        let address = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new(binary_path());
        command.args(["serve", "--name", name, "--data-dir"]).arg(dir.path().join(name));
        command.args(["--listen-client", &address, "--listen-peer", &format!("127.0.0.1:{peer_port}")]);
        command.args(more).envs(environment.iter().copied());
        let process = ServerProcess::spawn(command, &dir.path().join(format!("{name}.log")), address.parse().ok());
        Self { process, url: format!("http://{address}") }
    }

    async fn send_request(&self, method: Method, path: &str) -> Option<(StatusCode, String)> {
        let request = http_client().request(method, format!("{}{path}", self.url));
        let answer = request.timeout(TIMEOUT / 2).send().await.ok()?;
        Some((answer.status(), answer.text().await.ok()?))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_notifies_systemd_of_ready_watchdog_and_stopping() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    manager.set_read_timeout(Some(TIMEOUT)).unwrap();
    let hear_until = |wanted: &str| {
        let mut heard = Vec::new();
        while !heard.iter().any(|line: &String| line == wanted) {
            let mut message = [0; 256];
            let length = manager.recv(&mut message).unwrap_or_else(|error| panic!("{wanted} after {heard:?}: {error}"));
            heard.extend(std::str::from_utf8(&message[..length]).unwrap().lines().map(str::to_owned));
        }
        heard
    };
    let environment = [("NOTIFY_SOCKET", path.to_str().unwrap()), ("WATCHDOG_USEC", "200000")];
    let mut member = Member::start(&dir, "n1", free_port(), &[], &environment);
    hear_until("READY=1");
    assert!(member.process.is_ready(), "it was said too early");
    hear_until("WATCHDOG=1");
    hear_until("WATCHDOG=1");
    member.process.signal(rustix::process::Signal::TERM);
    hear_until("STOPPING=1");
    assert!(member.process.wait_for_exit(TIMEOUT).success());
}

#[tokio::test(flavor = "multi_thread")]
async fn member_waiting_for_peers_is_live_but_not_ready() {
    let dir = TempDir::new().unwrap();
    let ports = [free_port(), free_port()];
    let cluster = format!("n1=http://127.0.0.1:{},n2=http://127.0.0.1:{}", ports[0], ports[1]);
    let start = |name, port| Member::start(&dir, name, port, &["--initial-cluster", &cluster], &[]);
    let first = start("n1", ports[0]);
    eventually("it says that it lives", TIMEOUT, async || {
        first.send_request(Method::GET, "/livez").await == Some((StatusCode::OK, "ok\n".to_owned()))
    })
    .await;
    assert!(!first.process.is_ready());
    let (status, problem) = first.send_request(Method::PUT, "/v1/kv/a").await.unwrap();
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(problem.contains(r#""code":"not-ready""#) && problem.contains(r#""applied":"no""#), "{problem}");
    let second = start("n2", ports[1]);
    eventually("both serve", TIMEOUT, async || first.process.is_ready() && second.process.is_ready()).await;
    let (status, text) = first.send_request(Method::PUT, "/v1/kv/a").await.unwrap();
    assert_eq!(status, StatusCode::CREATED, "{text}");
}
