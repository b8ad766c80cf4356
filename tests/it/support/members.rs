//! Runs several real processes as one cluster.

use super::links::Links;
use super::spawn::spawn;
use super::{eventually, http_client, wait_until_paused};
use reqwest::{Method, Response, StatusCode};
use serde_json::Value;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tenure_test_support::ports::free_port;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const LONG_TIMEOUT: Duration = Duration::from_secs(60);
/// Lines of each member's log in a failure's report.
const LOG_LINES: usize = 25;

/// The message prefix for a write that got no response at all.
pub(crate) const NO_ANSWER: &str = "no answer";

/// The outcome of a write, as far as the client knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    NotDone(String),
    Unknown(String),
}

/// A client of one member.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    http: reqwest::Client,
    url: String,
}

impl Client {
    pub(crate) fn new(url: &str) -> Self {
        Self { http: http_client(), url: url.to_owned() }
    }

    pub(crate) async fn try_request(&self, method: &str, target: &str, body: &str) -> reqwest::Result<Response> {
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let request = self.http.request(method, format!("{}{target}", self.url)).timeout(LONG_TIMEOUT);
        let json = if body.starts_with('{') { "application/json" } else { "text/plain" };
        let request = if body.is_empty() { request } else { request.header("content-type", json) };
        request.body(body.to_owned()).send().await
    }

    pub(crate) async fn request(&self, method: &str, target: &str, body: &str) -> Response {
        self.try_request(method, target, body).await.unwrap()
    }

    pub(crate) async fn put(&self, key: &str, value: &str) -> Outcome {
        let answer = match self.try_request("PUT", &format!("/v1/kv/{key}"), value).await {
            Ok(answer) => answer,
            Err(error) if error.is_connect() => return Outcome::NotDone(error.to_string()),
            Err(error) => return Outcome::Unknown(format!("{NO_ANSWER}: {error:?}")),
        };
        let status = answer.status();
        if status.is_success() {
            return Outcome::Done;
        }
        let problem: Value = answer.json().await.unwrap_or_default();
        match problem["applied"].as_str() {
            Some("no") => Outcome::NotDone(format!("{status} {problem}")),
            _ => Outcome::Unknown(format!("{status} {problem}")),
        }
    }

    pub(crate) async fn get_bytes(&self, target: &str) -> Vec<u8> {
        self.request("GET", target, "").await.bytes().await.unwrap().to_vec()
    }

    pub(crate) async fn post_bytes(&self, target: &str, body: Vec<u8>) -> Response {
        let request = self.http.post(format!("{}{target}", self.url)).timeout(LONG_TIMEOUT);
        request.header("content-type", "application/octet-stream").body(body).send().await.unwrap()
    }

    /// Does a linearizable read. Returns `None` if the key is missing or the request fails.
    pub(crate) async fn get(&self, key: &str) -> Option<String> {
        let answer = self.try_request("GET", &format!("/v1/kv/{key}"), "").await.ok()?;
        match answer.status() {
            StatusCode::OK => answer.text().await.ok(),
            _ => None,
        }
    }

    pub(crate) async fn post_with_idempotency_key(&self, target: &str, key: &str) -> Value {
        let request = self.http.post(format!("{}{target}", self.url)).header("idempotency-key", key);
        request.send().await.unwrap().json().await.unwrap()
    }
}

#[derive(Debug)]
struct Process {
    child: Option<Child>,
    dir: PathBuf,
    client_port: u16,
    peer_port: u16,
    arguments: Vec<String>,
    extra_arguments: Vec<String>,
}

/// Members named `n1`, `n2`… by position. They are killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Cluster {
    root: TempDir,
    members: Vec<Process>,
    http: reqwest::Client,
    settings: Vec<String>,
    links: Links,
    scheme: &'static str,
}

impl Cluster {
    fn empty(settings: &[&str]) -> Self {
        let settings = settings.iter().map(|&text| text.to_owned()).collect();
        let root = TempDir::new().expect("a temporary directory");
        Self { root, members: Vec::new(), http: http_client(), settings, links: Links::default(), scheme: "http" }
    }

    /// Starts `count` members with `--initial-cluster`, and waits until they are ready. A single member founds a
    /// cluster alone.
    pub(crate) async fn start(count: usize, settings: &[&str]) -> Self {
        let mut cluster = Self::empty(settings);
        for _ in 0..count {
            cluster.allocate_member();
        }
        let named = |at: usize| format!("n{}={}", at + 1, cluster.peer_url(at));
        let all: Vec<String> = (0..count).map(named).collect();
        for member in &mut cluster.members {
            member.arguments = vec!["--initial-cluster".to_owned(), all.join(",")];
        }
        (0..count).for_each(|member| cluster.launch(member));
        cluster.wait_until_ready(&(0..count).collect::<Vec<_>>()).await;
        cluster
    }

    /// Starts `count` members that reach each other only through links that can be cut.
    pub(crate) async fn start_with_proxies(count: usize, settings: &[&str]) -> Self {
        let mut cluster = Self::empty(settings);
        for _ in 0..count {
            cluster.allocate_member();
        }
        let door = |(at, member): (usize, &Process)| {
            format!("http://127.0.0.1:{}", cluster.links.start_proxy(at, member.peer_port))
        };
        let doors: Vec<String> = cluster.members.iter().enumerate().map(door).collect();
        let named = |(at, url): (usize, &String)| format!("n{}={url}", at + 1);
        let all: Vec<String> = doors.iter().enumerate().map(named).collect();
        for (member, door) in cluster.members.iter_mut().zip(doors) {
            member.arguments =
                ["--initial-cluster".to_owned(), all.join(","), "--advertise-peer".to_owned(), door].into();
        }
        (0..count).for_each(|member| cluster.launch(member));
        cluster.wait_until_ready(&(0..count).collect::<Vec<_>>()).await;
        cluster
    }

    pub(crate) fn links(&self) -> &Links {
        &self.links
    }

    pub(crate) fn client_address(&self, member: usize) -> String {
        format!("127.0.0.1:{}", self.members[member].client_port)
    }

    /// Starts `count` members with `--bootstrap-expect`. They find each other through the first.
    pub(crate) async fn start_with_bootstrap_expect(count: usize) -> Self {
        let mut cluster = Self::empty(&[]);
        for _ in 0..count {
            cluster.allocate_member();
        }
        let seed = cluster.peer_url(0);
        for member in &mut cluster.members {
            let expect = ["--bootstrap-expect".to_owned(), count.to_string(), "--join".to_owned(), seed.clone()];
            member.arguments = expect.to_vec();
        }
        (0..count).rev().for_each(|member| cluster.launch(member));
        cluster.wait_until_ready(&(0..count).collect::<Vec<_>>()).await;
        cluster
    }

    /// Allocates a directory and ports for one more member, without starting it.
    pub(crate) fn allocate_member(&mut self) -> usize {
        let dir = self.root.path().join(format!("n{}", self.members.len() + 1));
        std::fs::create_dir(&dir).unwrap();
        let (client_port, peer_port) = (free_port(), free_port());
        self.members.push(Process {
            child: None,
            dir,
            client_port,
            peer_port,
            arguments: Vec::new(),
            extra_arguments: Vec::new(),
        });
        self.members.len() - 1
    }

    /// Starts one more member with `--join`, and waits until it is ready as a learner.
    pub(crate) async fn join_new_member(&mut self) -> usize {
        let seed = self.running_members().map(|member| self.peer_url(member)).collect::<Vec<_>>().join(",");
        let member = self.allocate_member();
        self.members[member].arguments = vec!["--join".to_owned(), seed];
        self.launch(member);
        self.wait_until_ready(&[member]).await;
        member
    }

    /// Starts one more process, and does not wait for it.
    pub(crate) fn launch_new_member(&mut self, arguments: &[&str]) -> usize {
        let member = self.allocate_member();
        self.members[member].arguments = arguments.iter().map(|&text| text.to_owned()).collect();
        self.launch(member);
        member
    }

    /// Restarts the first member with `--join` for another cluster. Returns `Ok` if its cluster id changed.
    pub(crate) async fn restart_first_with_join(&mut self, url: &str) -> Result<(), String> {
        let before = self.status(0).await["cluster_id"].clone();
        self.terminate(0).await;
        self.members[0].arguments = vec!["--join".to_owned(), url.to_owned()];
        self.launch(0);
        self.wait_until_ready(&[0]).await;
        let after = self.status(0).await["cluster_id"].clone();
        if before == after { Err(format!("still of {after}")) } else { Ok(()) }
    }

    fn running_members(&self) -> impl Iterator<Item = usize> {
        (0..self.members.len()).filter(|member| self.members[*member].child.is_some())
    }

    pub(crate) fn launch(&mut self, at: usize) {
        let settings = self.settings.clone();
        let member = &mut self.members[at];
        let log = File::options().create(true).append(true).open(member.dir.join("log")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_tenure"));
        command
            .args(["serve", "--name", &format!("n{}", at + 1)])
            .args(["--listen-client", &format!("127.0.0.1:{}", member.client_port)])
            .args(["--listen-peer", &format!("127.0.0.1:{}", member.peer_port)])
            .arg("--data-dir")
            .arg(member.dir.join("data"))
            .args(&member.arguments)
            .args(&member.extra_arguments)
            .args(settings)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log);
        let child = spawn(command).expect("the binary starts");
        self.links.set_pid(at, Some(child.id()));
        member.child = Some(child);
    }

    /// Starts a member with a shell command line. Its settings file holds its name, ports, data directory and `more`.
    pub(crate) fn launch_in_shell(&mut self, at: usize, line: &str, more: &str) {
        let member = &mut self.members[at];
        let (client, peer) = (member.client_port, member.peer_port);
        let settings = format!(
            "name = 'n{}'\ndata-dir = 'data'\nlisten-client = '127.0.0.1:{client}'\nlisten-peer = '127.0.0.1:{peer}'\n{more}",
            at + 1
        );
        std::fs::write(member.dir.join("tenure.toml"), settings).unwrap();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec {line}")]).current_dir(&member.dir).env("TENURE_CONFIG", "tenure.toml");
        command.env("PATH", Path::new(env!("CARGO_BIN_EXE_tenure")).parent().unwrap());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(member.dir.join("log")).unwrap());
        member.child = Some(spawn(command).expect("a shell starts"));
    }

    /// Waits until these members answer linearizable reads.
    pub(crate) async fn wait_until_ready(&self, members: &[usize]) {
        for &member in members {
            let client = self.client(member);
            eventually(&format!("n{} is ready", member + 1), LONG_TIMEOUT, async || {
                let answer = client.try_request("GET", "/readyz", "").await;
                answer.is_ok_and(|answer| answer.status() == StatusCode::OK)
            })
            .await;
        }
    }

    pub(crate) fn client(&self, member: usize) -> Client {
        let url = format!("{}://127.0.0.1:{}", self.scheme, self.members[member].client_port);
        Client { http: self.http.clone(), url }
    }

    /// Uses this HTTP client, over TLS, for all later requests.
    pub(crate) fn use_tls_client(&mut self, http: reqwest::Client) {
        (self.http, self.scheme) = (http, "https");
    }

    /// Uses this HTTP client for all later requests.
    pub(crate) fn use_http_client(&mut self, http: reqwest::Client) {
        self.http = http;
    }

    /// Replaces the extra arguments of all members. Takes effect at each member's next start.
    pub(crate) fn set_common_arguments(&mut self, settings: &[&str]) {
        self.settings = settings.iter().map(|&text| text.to_owned()).collect();
    }

    /// Replaces the extra arguments of one member. Takes effect at its next start.
    pub(crate) fn set_member_arguments(&mut self, member: usize, settings: &[String]) {
        self.members[member].extra_arguments = settings.to_vec();
    }

    pub(crate) fn peer_url(&self, member: usize) -> String {
        format!("http://127.0.0.1:{}", self.members[member].peer_port)
    }

    pub(crate) async fn status(&self, member: usize) -> Value {
        self.client(member).request("GET", "/v1/status", "").await.json().await.unwrap()
    }

    /// Waits until all running members agree on a leader, and returns it.
    pub(crate) async fn wait_for_leader(&self) -> usize {
        let mut leader = None;
        eventually("one leader is known to all", LONG_TIMEOUT, async || {
            let mut names = Vec::new();
            for member in self.running_members() {
                names.push(self.status(member).await["leader"].clone());
            }
            let first = names.first().and_then(Value::as_str).map(str::to_owned);
            leader = first.filter(|first| names.iter().all(|name| name == first.as_str()));
            leader.is_some()
        })
        .await;
        leader.unwrap().trim_start_matches('n').parse::<usize>().unwrap() - 1
    }

    /// Waits until these members have the same applied index, and asserts that their hashes match.
    pub(crate) async fn assert_same_state_hash(&self, members: &[usize]) {
        let mut hashes = Vec::new();
        eventually("one hash", LONG_TIMEOUT, async || {
            hashes.clear();
            for &member in members {
                let answer = self.client(member).request("GET", "/v1/hash", "").await;
                hashes.push(answer.json::<Value>().await.unwrap());
            }
            hashes.iter().all(|hash| hash["applied_index"] == hashes[0]["applied_index"])
        })
        .await;
        assert!(hashes.iter().all(|hash| hash == &hashes[0]), "members differ: {hashes:?}");
    }

    fn signal(&self, member: usize, signal: rustix::process::Signal) {
        let child = self.members[member].child.as_ref().expect("it runs");
        rustix::process::kill_process(rustix::process::Pid::from_child(child), signal).expect("the child is there");
    }

    pub(crate) fn pause(&self, member: usize) {
        self.signal(member, rustix::process::Signal::STOP);
        wait_until_paused(self.members[member].child.as_ref().expect("it runs").id());
    }

    pub(crate) fn resume(&self, member: usize) {
        self.signal(member, rustix::process::Signal::CONT);
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) fn kill(&mut self, member: usize) {
        if let Some(mut child) = self.members[member].child.take() {
            child.kill().expect("the child is there");
            child.wait().expect("the child can be waited for");
        }
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub(crate) async fn terminate(&mut self, member: usize) {
        self.signal(member, rustix::process::Signal::TERM);
        let _code = self.wait_for_exit(member).await;
    }

    /// Waits until a member exits by itself, and returns its exit code if it has one.
    pub(crate) async fn wait_for_exit(&mut self, member: usize) -> Option<i32> {
        let child = self.members[member].child.as_mut().expect("it runs");
        let mut status = None;
        eventually("the member ends", LONG_TIMEOUT, async || {
            status = child.try_wait().expect("the child can be asked");
            status.is_some()
        })
        .await;
        self.members[member].child = None;
        status.and_then(|status| status.code())
    }

    /// Waits until a member exits by itself, and returns its log.
    pub(crate) async fn wait_for_exit_and_read_log(&mut self, member: usize) -> String {
        let _code = self.wait_for_exit(member).await;
        self.log(member)
    }

    /// Gives a stopped member new ports and URLs for its next start.
    pub(crate) fn assign_new_ports(&mut self, member: usize) {
        let member = &mut self.members[member];
        (member.client_port, member.peer_port) = (free_port(), free_port());
        for (flag, port) in [("--advertise-peer", member.peer_port), ("--advertise-client", member.client_port)] {
            member.arguments.extend([flag.to_owned(), format!("http://127.0.0.1:{port}")]);
        }
    }

    pub(crate) async fn restart(&mut self, member: usize) {
        self.launch(member);
        self.wait_until_ready(&[member]).await;
    }

    pub(crate) fn delete_data_dir(&self, member: usize) {
        std::fs::remove_dir_all(self.members[member].dir.join("data")).unwrap();
    }

    pub(crate) fn data_dir(&self, member: usize) -> PathBuf {
        self.members[member].dir.join("data")
    }

    pub(crate) fn log(&self, member: usize) -> String {
        read_log(&self.members[member].dir)
    }

    /// Writes bytes to a peer port, and reads until the connection closes.
    pub(crate) async fn send_raw_to_peer_port(&self, member: usize, bytes: &[u8]) {
        let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", self.members[member].peer_port)).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        let mut answer = Vec::new();
        let closed = tokio::time::timeout(LONG_TIMEOUT, stream.read_to_end(&mut answer)).await;
        assert!(closed.is_ok(), "the connection stays open");
    }

    /// Stops all running members gracefully.
    pub(crate) async fn stop(&mut self) {
        let running: Vec<usize> = self.running_members().collect();
        for member in running {
            self.terminate(member).await;
        }
    }
}

fn read_log(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("log")).unwrap_or_default()
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            if let Some(mut child) = member.child.take() {
                drop(child.kill());
                drop(child.wait());
            }
            if std::thread::panicking() {
                let log = read_log(&member.dir);
                let lines: Vec<&str> = log.lines().collect();
                let end = lines.len().saturating_sub(LOG_LINES);
                println!("--- the end of the log of {}\n{}", member.dir.display(), lines[end..].join("\n"));
            }
        }
    }
}
