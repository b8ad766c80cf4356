//! Starts one member of a cluster of real processes. It must not know which faults a test causes, or how it talks to
//! the member.

use crate::ports::free_port;
use crate::process::{ServerProcess, WORKERS_VARIABLE, print_log_tail};
use crate::proxy::{MemberProxy, Net};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A member's name, ports and files, which outlive its processes.
#[derive(Debug)]
pub struct Member {
    pub process: Option<ServerProcess>,
    /// Its name is `n` followed by this number.
    pub number: usize,
    pub client: SocketAddr,
    pub peer: SocketAddr,
    /// The other members reach it only through this, if it has one.
    pub proxy: Option<MemberProxy>,
    /// The folder for its log and, by default, its data.
    pub dir: PathBuf,
    pub data_dir: PathBuf,
    /// The options with which it finds its cluster.
    pub arguments: Vec<String>,
}

pub fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free_port()).into()
}

/// Gives these members the `--initial-cluster` that lists all of them.
pub fn set_initial_cluster<'a>(members: impl IntoIterator<Item = &'a mut Member>) {
    let members = Vec::from_iter(members);
    let all: Vec<String> =
        members.iter().map(|member| format!("{}={}", member.name(), member.advertised_url())).collect();
    for member in members {
        member.arguments = vec!["--initial-cluster".to_owned(), all.join(",")];
    }
}

impl Member {
    /// Allocates ports, and a folder in `root`.
    pub fn new(root: &Path, number: usize) -> Self {
        let dir = root.join(format!("n{number}"));
        std::fs::create_dir(&dir).expect("the member's folder");
        let (client, peer, data_dir) = (free_address(), free_address(), dir.join("data"));
        Self { process: None, number, client, peer, proxy: None, dir, data_dir, arguments: Vec::new() }
    }

    /// Puts it behind a proxy, which `net` knows as `id`.
    pub fn add_proxy(&mut self, net: &Net, id: usize) {
        self.proxy = Some(net.start_proxy(id, self.peer));
    }

    pub fn name(&self) -> String {
        format!("n{}", self.number)
    }

    /// The URL at which the other members reach it.
    pub fn advertised_url(&self) -> String {
        self.proxy.as_ref().map_or_else(|| format!("http://{}", self.peer), |proxy| proxy.url.clone())
    }

    pub fn log_path(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// Returns the command that runs it. The caller may add options and variables before it calls `spawn`.
    pub fn build_command(&self, binary: &Path) -> Command {
        let mut command = Command::new(binary);
        command.args(["serve", "--name", &self.name()]);
        command.args(["--listen-client", &self.client.to_string(), "--listen-peer", &self.peer.to_string()]);
        command.arg("--data-dir").arg(&self.data_dir).args(&self.arguments);
        if let Some(proxy) = &self.proxy {
            command.args(["--advertise-peer", &proxy.url]);
        }
        command
    }

    /// Starts its process without waiting for it, and returns the process id.
    pub fn spawn(&mut self, mut command: Command) -> u32 {
        // n3 has one worker thread, as on two cores.
        if self.number == 3 {
            command.env(WORKERS_VARIABLE, "1");
        }
        let process = ServerProcess::spawn(command, &self.log_path(), Some(self.client));
        self.process.insert(process).pid()
    }

    /// Prints the end of its log and, if it runs, what it is waiting for.
    pub fn print_report(&mut self) {
        match &mut self.process {
            Some(process) => process.print_report(),
            None => print_log_tail(&self.log_path()),
        }
    }
}
