//! Tests the prompt of `tenure dev`, and that the command leaves nothing behind.

use crate::support::{eventually, http_client};
use reqwest::StatusCode;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tenure_test_support::process::binary;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the base port for a cluster. Each of the three members takes three ports, 100 above the previous member's.
///
/// This process listens on the port below the base until it exits, so that no other test run picks the same ports.
fn reserve_base_port() -> u16 {
    let is_free = |port: u16| TcpStream::connect(("127.0.0.1", port)).is_err();
    let fits = |base: &u16| (0..3).all(|n| (0..3).all(|more| is_free(base + 100 * n + more)));
    let reserve = |base: &u16| TcpListener::bind(("127.0.0.1", base - 1)).map(std::mem::forget).is_ok();
    (31_001..31_100).step_by(4).filter(fits).find(reserve).expect("free ports")
}

struct DevCluster {
    child: Child,
    base_port: u16,
    http: reqwest::Client,
}

impl DevCluster {
    fn start() -> Self {
        let base = reserve_base_port();
        let (client, peer) = (base.to_string(), (base + 1).to_string());
        let child = Command::new(binary())
            .args(["dev", "-n", "3", "--client-port", &client, "--peer-port", &peer])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        Self { child, base_port: base, http: http_client() }
    }

    fn send_command(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    async fn send_request(&self, member: usize, method: &str, target: &str) -> Option<reqwest::Response> {
        let port = self.base_port + 100 * u16::try_from(member).unwrap();
        let url = format!("http://127.0.0.1:{port}{target}");
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        self.http.request(method, url).timeout(TIMEOUT / 2).send().await.ok()
    }

    async fn find_leader(&self, through: usize) -> Option<usize> {
        let status: Value = self.send_request(through, "GET", "/v1/status").await?.json().await.ok()?;
        status["leader"].as_str()?.trim_start_matches('n').parse::<usize>().ok().map(|n| n - 1)
    }

    async fn is_ready(&self, member: usize) -> bool {
        self.send_request(member, "GET", "/readyz").await.is_some_and(|answer| answer.status() == StatusCode::OK)
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        let id = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(id, rustix::process::Signal::TERM).ok();
        self.child.wait().ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn prompt_kills_restarts_partitions_and_heals_members() {
    let mut dev = DevCluster::start();
    let mut said = BufReader::new(dev.child.stdout.take().unwrap());
    let mut line = String::new();
    said.read_line(&mut line).unwrap();
    assert!(line.starts_with("started 3 members"), "{line}");
    let dir = line.split(" in ").nth(1).and_then(|rest| rest.split(" (").next()).unwrap().to_owned();
    assert!(std::path::Path::new(&dir).join("n3/data").exists(), "{line}");
    assert_eq!(dev.send_request(0, "PUT", "/v1/kv/a").await.unwrap().status(), StatusCode::CREATED);

    let leader = dev.find_leader(0).await.expect("a leader");
    let other = (leader + 1) % 3;
    dev.send_command(&format!("kill {}", leader + 1));
    eventually("another leads", TIMEOUT, async || dev.find_leader(other).await.is_some_and(|now| now != leader)).await;
    assert_eq!(dev.send_request(other, "PUT", "/v1/kv/b").await.unwrap().status(), StatusCode::CREATED);
    dev.send_command(&format!("restart {}", leader + 1));
    eventually("it is back", TIMEOUT, async || dev.is_ready(leader).await).await;

    let leader = dev.find_leader(other).await.expect("a leader");
    let other = (leader + 1) % 3;
    dev.send_command(&format!("partition {}", leader + 1));
    eventually("the others go on", TIMEOUT, async || dev.find_leader(other).await.is_some_and(|now| now != leader))
        .await;
    assert_eq!(dev.send_request(other, "PUT", "/v1/kv/c").await.unwrap().status(), StatusCode::CREATED);
    assert!(!dev.is_ready(leader).await, "it is cut off and says that it is ready");
    dev.send_command(&format!("heal {}", leader + 1));
    eventually("it reads what was written meanwhile", TIMEOUT, async || {
        dev.send_request(leader, "GET", "/v1/kv/c").await.is_some_and(|answer| answer.status() == StatusCode::OK)
    })
    .await;

    dev.send_command("pause 2");
    dev.send_command("boom");
    dev.send_command("leader");
    dev.send_command("kill 3");
    dev.send_command("status");
    dev.send_command("quit");
    let ended = dev.child.wait().unwrap();
    assert!(ended.success(), "{ended}");
    let rest = std::io::read_to_string(said).unwrap();
    assert!(rest.contains("n2    paused") && rest.contains("n3    down"), "{rest}");
    for n in 0..3 {
        assert!(TcpStream::connect(("127.0.0.1", dev.base_port + 100 * n)).is_err(), "n{} still runs", n + 1);
    }
    assert!(!std::path::Path::new(&dir).exists(), "{dir} is left");
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_outlasts_its_input_and_ignores_a_real_backup_location() {
    let (base_port, dir) = (reserve_base_port(), tempfile::tempdir().unwrap());
    let mut command = Command::new(binary());
    command.args(["dev", "-n", "1", "--client-port", &base_port.to_string()]);
    command.args(["--peer-port", &(base_port + 1).to_string()]).env("TENURE_BACKUP_TO", dir.path().join("backups"));
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut dev = DevCluster { child, base_port, http: http_client() };
    let mut said = BufReader::new(dev.child.stdout.take().unwrap()).lines();
    said.find(|line| line.as_ref().unwrap().contains("quit (or")).unwrap().unwrap();
    let settings = dev.send_request(0, "GET", "/v1/config").await.unwrap().text().await.unwrap();
    assert!(settings.contains("backup-to") && !settings.contains("/backups"), "{settings}");
    assert!(dev.child.try_wait().unwrap().is_none());
}

#[test]
fn port_in_use_is_reported_and_no_data_dir_is_left() {
    let base = reserve_base_port();
    let taken = TcpListener::bind(("127.0.0.1", base + 1)).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let output = Command::new(binary())
        .args(["dev", "-n", "1", "--client-port", &base.to_string(), "--peer-port", &(base + 1).to_string()])
        .arg("--data-dir")
        .arg(&data)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(&taken.local_addr().unwrap().to_string()), "{said}");
    assert!(!data.exists());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn members_exit_when_the_dev_process_is_killed() {
    let mut dev = DevCluster::start();
    let mut said = BufReader::new(dev.child.stdout.take().unwrap());
    let mut line = String::new();
    said.read_line(&mut line).unwrap();
    let dir = line.split(" in ").nth(1).and_then(|rest| rest.split(" (").next()).unwrap().to_owned();
    // A paused member must end too, although it cannot react by itself.
    dev.send_command("pause 2");
    dev.send_command("leader");
    said.read_line(&mut String::new()).unwrap();
    dev.child.kill().unwrap();
    let ports: Vec<u16> = (0..3).map(|n| dev.base_port + 100 * n).collect();
    let gone = async || ports.iter().all(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok());
    eventually("the members have ended", TIMEOUT, gone).await;
    eventually("their directory is gone", TIMEOUT, async || !std::path::Path::new(&dir).exists()).await;
}
