//! The member processes of `dev`.

use super::links::PeerProxy;
use crate::args::Dev;
use crate::server_flags::END_WITH_FLAG;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::session::{destination, print_note};
use tenure_shell::temp_dir::TempDir;

/// How many times to poll for all members to become ready, and for all to shut down cleanly.
const START_POLLS_MAX: u32 = 300;
const STOP_POLLS_MAX: u32 = 200;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The beginnings of the variables that lead to a real cluster, its addresses or its files.
const IGNORED_VARIABLES: [&str; 8] = [
    "ETCD_",
    "TENURE_ADVERTISE_",
    "TENURE_AUDIT_LOG",
    "TENURE_BACKUP_",
    "TENURE_BOOTSTRAP_",
    "TENURE_CONFIG",
    "TENURE_JOIN",
    "TENURE_LISTEN_",
];

fn is_ignored(variable: &OsStr) -> bool {
    IGNORED_VARIABLES.iter().any(|start| variable.as_encoded_bytes().starts_with(start.as_bytes()))
}

pub(super) fn note_ignored_variables() {
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_ignored(name)) {
        print_note(&format!("note: this temporary cluster ignores {}", name.display()));
    }
}

#[derive(Debug)]
pub(super) struct Members {
    binary: PathBuf,
    root: PathBuf,
    /// Set if `root` is a temporary directory, which is deleted when the members stop.
    temp_dir: Option<TempDir>,
    proxy: PeerProxy,
    members: Vec<Member>,
}

#[derive(Debug)]
struct Member {
    child: Option<Child>,
    is_paused: bool,
    client_address: SocketAddr,
    /// The proxy address that peers connect to. `peer_address` is where the member really listens.
    proxy_address: SocketAddr,
    peer_address: SocketAddr,
}

fn loopback_address(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

impl Members {
    pub(super) fn from_args(args: &Dev, links: &PeerProxy) -> Result<Self, CliError> {
        let binary = std::env::current_exe().map_err(|error| CliError::io("find this program's path", &error))?;
        let (root, temp_dir) = match &args.data_dir {
            Some(dir) => (dir.clone(), None),
            None => TempDir::create("dev").map(|dir| (dir.path().to_owned(), Some(dir)))?,
        };
        let mut members = Vec::new();
        for n in 0..args.members {
            let step = u16::try_from(n * 100).unwrap_or(u16::MAX);
            let port = |base: u16, more: u16| {
                let port = base.checked_add(step).and_then(|port| port.checked_add(more));
                port.map(loopback_address).ok_or_else(|| {
                    CliError::Usage("the ports would exceed 65535; choose a lower starting port".to_owned())
                })
            };
            let (client, link, peer) = (port(args.client_port, 0)?, port(args.peer_port, 0)?, port(args.peer_port, 1)?);
            members.push(Member {
                child: None,
                is_paused: false,
                client_address: client,
                proxy_address: link,
                peer_address: peer,
            });
        }
        Ok(Self { binary, root, temp_dir, proxy: links.clone(), members })
    }

    /// Starts to forward peer traffic to each member.
    pub(super) fn start_peer_proxies(&self, tasks: &TaskSet) -> Result<(), CliError> {
        self.members.iter().enumerate().try_for_each(|(n, member)| {
            self.proxy.start_forwarding(n, member.proxy_address, member.peer_address, tasks)
        })
    }

    pub(super) fn startup_banner(&self) -> String {
        let each = self.members.iter().enumerate();
        let each: Vec<String> =
            each.map(|(n, member)| format!("  n{}  http://{}", n + 1, member.client_address)).collect();
        let kept = if self.temp_dir.is_some() { "deleted when you quit" } else { "kept after you quit" };
        let count = format_count(each.len() as u64, "member", "members");
        format!("started {count}, with data and logs in {} ({kept})\n{}", self.root.display(), each.join("\n"))
    }

    pub(super) fn start_all(&mut self) -> Result<(), CliError> {
        (0..self.members.len()).try_for_each(|n| self.start(n))
    }

    fn start(&mut self, n: usize) -> Result<(), CliError> {
        let all: Vec<String> = self
            .members
            .iter()
            .enumerate()
            .map(|(n, member)| format!("n{}=http://{}", n + 1, member.proxy_address))
            .collect();
        let (name, dir) = (format!("n{}", n + 1), self.root.join(format!("n{}", n + 1)));
        std::fs::create_dir_all(&dir).map_err(|error| CliError::io(&dir.display().to_string(), &error))?;
        let path = dir.join("log");
        let log = File::options().create(true).append(true).open(&path);
        let log = log.map_err(|error| CliError::io(&path.display().to_string(), &error))?;
        let member = &mut self.members[n];
        let child = Command::new(&self.binary)
            .args(["serve", "--name", &name, "--initial-cluster", &all.join(",")])
            .args([
                "--listen-client",
                &member.client_address.to_string(),
                "--listen-peer",
                &member.peer_address.to_string(),
            ])
            .arg("--data-dir")
            .arg(dir.join("data"))
            .args([&format!("--{END_WITH_FLAG}"), &std::process::id().to_string()])
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| !is_ignored(name)))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            // Ctrl-C must reach only this process, which then stops the members.
            .process_group(0)
            .spawn()
            .map_err(|error| CliError::io("start a member", &error))?;
        self.proxy.register_process(child.id(), n);
        member.child = Some(child);
        member.is_paused = false;
        Ok(())
    }

    pub(super) fn wait_until_ready(&mut self) -> Result<(), CliError> {
        for _ in 0..START_POLLS_MAX {
            if self.run_cli_command(&["health"]).is_ok() {
                return Ok(());
            }
            for (n, member) in self.members.iter_mut().enumerate() {
                let ended = member.child.as_mut().and_then(|child| child.try_wait().ok().flatten());
                if ended.is_some() {
                    let log = self.root.join(format!("n{}/log", n + 1));
                    let said = std::fs::read_to_string(log).unwrap_or_default();
                    return Err(CliError::other(format!("n{} exited:\n{}", n + 1, said.trim_end())));
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Err(CliError::other(format!("the members are not ready; their logs are in {}", self.root.display())))
    }

    /// Runs a `tenure` command against all members and returns its output.
    pub(super) fn run_cli_command(&self, arguments: &[&str]) -> Result<String, String> {
        self.run_cli_command_on(self.members.iter(), arguments)
    }

    fn run_cli_command_on<'a>(
        &self,
        members: impl Iterator<Item = &'a Member>,
        arguments: &[&str],
    ) -> Result<String, String> {
        let endpoints: Vec<String> = members.map(|member| member.client_address.to_string()).collect();
        let mut command = Command::new(&self.binary);
        destination::isolate_child(&mut command);
        let output = command.args(["--endpoints", &endpoints.join(",")]).args(arguments).output();
        let output = output.map_err(|error| error.to_string())?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
        // `status` fails if a member is down, but its table is still useful.
        match output.status.success() || (arguments == ["status"] && !output.stdout.is_empty()) {
            true => Ok(text(&output.stdout)),
            false => Err(text(&output.stderr)),
        }
    }

    /// Returns the table of `tenure status`, followed by a line for each member that is not in it.
    pub(super) fn describe_status(&mut self) -> String {
        for member in &mut self.members {
            member.child.take_if(|child| matches!(child.try_wait(), Ok(Some(_))));
        }
        // Asking a paused member would only wait for the timeout.
        let running: Vec<&Member> =
            self.members.iter().filter(|member| member.child.is_some() && !member.is_paused).collect();
        let table = match running.is_empty() {
            true => String::new(),
            false => self.run_cli_command_on(running.into_iter(), &["status"]).unwrap_or_default(),
        };
        let mut lines: Vec<String> = table.lines().map(str::to_owned).collect();
        for (member, number) in self.members.iter().zip(1_usize..) {
            let state = if member.child.is_none() {
                format!("down; `restart {number}` starts it")
            } else if member.is_paused {
                format!("paused; `resume {number}` resumes it")
            } else if !table.contains(&member.client_address.to_string()) {
                format!("not responding; its log is {}", self.root.join(format!("n{number}/log")).display())
            } else {
                continue;
            };
            lines.push(format!("{}  n{number}    {state}", member.client_address));
        }
        lines.join("\n")
    }

    fn running_child(&mut self, n: usize) -> Result<&mut Child, String> {
        self.members[n].child.as_mut().ok_or_else(|| format!("n{0} is not running; `restart {0}` starts it", n + 1))
    }

    pub(super) fn kill(&mut self, n: usize) -> Result<(), String> {
        let child = self.running_child(n)?;
        let killed = child.kill().and_then(|()| child.wait().map(drop));
        self.members[n].child = None;
        killed.map_err(|error| error.to_string())
    }

    pub(super) fn restart(&mut self, n: usize) -> Result<(), String> {
        if self.members[n].child.is_some() {
            self.kill(n)?;
        }
        self.start(n).map_err(|error| error.to_string())
    }

    pub(super) fn set_paused(&mut self, n: usize, pause: bool) -> Result<(), String> {
        let child = Pid::from_child(self.running_child(n)?);
        let signal = if pause { Signal::STOP } else { Signal::CONT };
        kill_process(child, signal).map_err(|error| error.to_string())?;
        self.members[n].is_paused = pause;
        Ok(())
    }

    /// Stops all members, gracefully where possible, and deletes a temporary directory.
    pub(super) fn stop_all(&mut self) {
        let children: Vec<&mut Child> = self.members.iter_mut().filter_map(|member| member.child.as_mut()).collect();
        for child in &children {
            // A member may already have exited.
            kill_process(Pid::from_child(child), Signal::CONT).ok();
            kill_process(Pid::from_child(child), Signal::TERM).ok();
        }
        for child in children {
            let mut looks = 0;
            while matches!(child.try_wait(), Ok(None)) {
                if looks == STOP_POLLS_MAX {
                    child.kill().ok();
                    child.wait().ok();
                    break;
                }
                looks += 1;
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        self.members.iter_mut().for_each(|member| member.child = None);
        self.temp_dir = None;
    }
}
