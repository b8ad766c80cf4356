//! Runs several real processes as one cluster.

use crate::member::{Member, free_address, set_initial_cluster};
use crate::process::{PROCESS_TIMEOUT, ServerProcess, binary_path, read_log};
use crate::proxy::Net;
use crate::rest_client::{Api, http_client};
use crate::wait::eventually;
use reqwest::StatusCode;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Members named `n1`, `n2`… by position. They are killed when this is dropped.
#[derive(Debug)]
pub struct Cluster {
    members: Vec<Member>,
    http: reqwest::Client,
    settings: Vec<String>,
    extra_arguments: BTreeMap<usize, Vec<String>>,
    net: Net,
    scheme: &'static str,
    /// It comes last, so that the members have ended before it is deleted.
    root: TempDir,
}

impl Cluster {
    fn empty(settings: &[&str]) -> Self {
        let settings = settings.iter().map(|&text| text.to_owned()).collect();
        let root = TempDir::new().expect("a temporary directory");
        Self {
            root,
            members: Vec::new(),
            http: http_client(),
            settings,
            net: Net::default(),
            extra_arguments: BTreeMap::new(),
            scheme: "http",
        }
    }

    /// Starts `count` members with `--initial-cluster`, and waits until they are ready. A single member founds a
    /// cluster alone.
    pub async fn start(count: usize, settings: &[&str]) -> Self {
        Self::start_initial_cluster(count, settings, false).await
    }

    /// Starts `count` members that reach each other only through links that can be cut.
    pub async fn start_with_proxies(count: usize, settings: &[&str]) -> Self {
        Self::start_initial_cluster(count, settings, true).await
    }

    async fn start_initial_cluster(count: usize, settings: &[&str], has_proxies: bool) -> Self {
        let mut cluster = Self::empty(settings);
        for _ in 0..count {
            let at = cluster.allocate_member();
            if has_proxies {
                cluster.members[at].add_proxy(&cluster.net, at);
            }
        }
        set_initial_cluster(&mut cluster.members);
        (0..count).for_each(|member| cluster.launch(member));
        cluster.wait_until_ready(&(0..count).collect::<Vec<_>>()).await;
        cluster
    }

    pub fn net(&self) -> &Net {
        &self.net
    }

    pub fn client_address(&self, member: usize) -> String {
        self.members[member].client.to_string()
    }

    /// Starts `count` members with `--bootstrap-expect`. They find each other through the first.
    pub async fn start_with_bootstrap_expect(count: usize) -> Self {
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
    pub fn allocate_member(&mut self) -> usize {
        self.members.push(Member::new(self.root.path(), self.members.len() + 1));
        self.members.len() - 1
    }

    /// Starts one more member with `--join`, and waits until it is ready as a learner.
    pub async fn join_new_member(&mut self) -> usize {
        let seed = self.running_members().map(|member| self.peer_url(member)).collect::<Vec<_>>().join(",");
        let member = self.allocate_member();
        self.members[member].arguments = vec!["--join".to_owned(), seed];
        self.launch(member);
        self.wait_until_ready(&[member]).await;
        member
    }

    /// Starts one more process, and does not wait for it.
    pub fn launch_new_member(&mut self, arguments: &[&str]) -> usize {
        let member = self.allocate_member();
        self.members[member].arguments = arguments.iter().map(|&text| text.to_owned()).collect();
        self.launch(member);
        member
    }

    /// Restarts the first member with `--join` for another cluster. Returns `Ok` if its cluster id changed.
    pub async fn restart_first_with_join(&mut self, url: &str) -> Result<(), String> {
        let before = self.status(0).await["cluster_id"].clone();
        self.terminate(0).await;
        self.members[0].arguments = vec!["--join".to_owned(), url.to_owned()];
        self.launch(0);
        self.wait_until_ready(&[0]).await;
        let after = self.status(0).await["cluster_id"].clone();
        if before == after { Err(format!("still of {after}")) } else { Ok(()) }
    }

    fn running_members(&self) -> impl Iterator<Item = usize> {
        (0..self.members.len()).filter(|member| self.members[*member].process.is_some())
    }

    pub fn launch(&mut self, at: usize) {
        let mut command = self.members[at].build_command(&binary_path());
        command.args(self.extra_arguments.get(&at).into_iter().flatten()).args(&self.settings);
        self.net.set_member_pid(at, Some(self.members[at].spawn(command)));
    }

    /// Starts a member with a shell command line. Its settings file holds its name, ports, data directory and `more`.
    pub fn launch_in_shell(&mut self, at: usize, line: &str, more: &str) {
        let member = &mut self.members[at];
        let (client, peer) = (member.client, member.peer);
        let settings = format!(
            "name = 'n{}'\ndata-dir = 'data'\nlisten-client = '{client}'\nlisten-peer = '{peer}'\n{more}",
            at + 1
        );
        std::fs::write(member.dir.join("tenure.toml"), settings).unwrap();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec {line}")]).current_dir(&member.dir).env("TENURE_CONFIG", "tenure.toml");
        command.env("PATH", binary_path().parent().unwrap());
        std::fs::write(member.log_path(), "").unwrap();
        member.spawn(command);
    }

    /// Waits until these members answer linearizable reads.
    pub async fn wait_until_ready(&self, members: &[usize]) {
        for &member in members {
            let client = self.client(member);
            eventually(&format!("n{} is ready", member + 1), PROCESS_TIMEOUT, async || {
                let answer = client.try_request("GET", "/readyz", "").await;
                answer.is_ok_and(|answer| answer.status() == StatusCode::OK)
            })
            .await;
        }
    }

    pub fn client(&self, member: usize) -> Api {
        let url = format!("{}://{}", self.scheme, self.members[member].client);
        Api::from_http_client(self.http.clone(), url)
    }

    /// Uses this HTTP client, over TLS, for all later requests.
    pub fn use_tls_client(&mut self, http: reqwest::Client) {
        (self.http, self.scheme) = (http, "https");
    }

    /// Uses this HTTP client for all later requests.
    pub fn use_http_client(&mut self, http: reqwest::Client) {
        self.http = http;
    }

    /// Replaces the extra arguments of all members. Takes effect at each member's next start.
    pub fn set_common_arguments(&mut self, settings: &[&str]) {
        self.settings = settings.iter().map(|&text| text.to_owned()).collect();
    }

    /// Replaces the extra arguments of one member. Takes effect at its next start.
    pub fn set_member_arguments(&mut self, member: usize, settings: &[String]) {
        self.extra_arguments.insert(member, settings.to_vec());
    }

    /// Replaces the options with which a member finds its cluster. Takes effect at its next start.
    pub fn replace_forming_arguments(&mut self, member: usize, arguments: &[&str]) {
        self.members[member].arguments = arguments.iter().map(|&text| text.to_owned()).collect();
    }

    pub fn peer_url(&self, member: usize) -> String {
        format!("http://{}", self.members[member].peer)
    }

    pub async fn status(&self, member: usize) -> Value {
        self.client(member).request("GET", "/v1/status", "").await.json().await.unwrap()
    }

    /// Waits until all running members agree on a leader, and returns it.
    pub async fn wait_for_leader(&self) -> usize {
        let mut leader = None;
        eventually("one leader is known to all", PROCESS_TIMEOUT, async || {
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

    /// Waits until the leader of a new cluster has raised the feature level. It proposes its settings just afterwards.
    pub async fn wait_for_feature_level(&self) {
        let leader = self.wait_for_leader().await;
        eventually("the feature level is raised", PROCESS_TIMEOUT, async || {
            let status = self.status(leader).await;
            status["feature_level"] == status["feature_level_max"]
        })
        .await;
    }

    /// Waits until these members have the same applied index, and asserts that their hashes match.
    pub async fn assert_same_state_hash(&self, members: &[usize]) {
        let mut hashes = Vec::new();
        eventually("one hash", PROCESS_TIMEOUT, async || {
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

    fn process(&self, member: usize) -> &ServerProcess {
        self.members[member].process.as_ref().expect("it runs")
    }

    pub fn pid(&self, member: usize) -> u32 {
        self.process(member).pid()
    }

    pub fn pause(&self, member: usize) {
        self.process(member).pause();
    }

    pub fn resume(&self, member: usize) {
        self.process(member).resume();
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self, member: usize) {
        self.members[member].process = None;
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub async fn terminate(&mut self, member: usize) {
        self.process(member).signal(Signal::TERM);
        let _code = self.wait_for_exit(member).await;
    }

    /// Waits until a member exits by itself, and returns its exit code if it has one.
    pub async fn wait_for_exit(&mut self, member: usize) -> Option<i32> {
        let process = self.members[member].process.as_mut().expect("it runs");
        eventually("the member ends", PROCESS_TIMEOUT, async || !process.is_running()).await;
        self.members[member].process.take()?.exit_status()?.code()
    }

    /// Waits until a member exits by itself, and returns its log.
    pub async fn wait_for_exit_and_read_log(&mut self, member: usize) -> String {
        let _code = self.wait_for_exit(member).await;
        self.log(member)
    }

    /// Gives a stopped member new ports and URLs for its next start.
    pub fn assign_new_ports(&mut self, member: usize) {
        let member = &mut self.members[member];
        (member.client, member.peer) = (free_address(), free_address());
        for (flag, address) in [("--advertise-peer", member.peer), ("--advertise-client", member.client)] {
            member.arguments.extend([flag.to_owned(), format!("http://{address}")]);
        }
    }

    pub async fn restart(&mut self, member: usize) {
        self.launch(member);
        self.wait_until_ready(&[member]).await;
    }

    pub fn delete_data_dir(&self, member: usize) {
        std::fs::remove_dir_all(self.data_dir(member)).unwrap();
    }

    pub fn data_dir(&self, member: usize) -> PathBuf {
        self.members[member].data_dir.clone()
    }

    pub fn log(&self, member: usize) -> String {
        read_log(&self.members[member].log_path())
    }

    /// Writes bytes to a peer port, and reads until the connection closes.
    pub async fn send_raw_to_peer_port(&self, member: usize, bytes: &[u8]) {
        let mut stream = tokio::net::TcpStream::connect(self.members[member].peer).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        let mut answer = Vec::new();
        let closed = tokio::time::timeout(PROCESS_TIMEOUT, stream.read_to_end(&mut answer)).await;
        assert!(closed.is_ok(), "the connection stays open");
    }

    /// Stops all running members gracefully.
    pub async fn stop(&mut self) {
        let running: Vec<usize> = self.running_members().collect();
        for member in running {
            self.terminate(member).await;
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.members.iter_mut().for_each(Member::print_report);
        }
    }
}
