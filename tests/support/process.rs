//! Runs `tenure serve` as a child process. Every suite starts its servers here. It must not know their settings.
//!
//! If a test fails, each of its servers reports what it was waiting for.

use crate::http::Client;
use crate::wait::{eventually_blocking, poll_for};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

/// The longest wait for a server to start, pause or exit.
pub const PROCESS_TIMEOUT: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The variable that sets a server's number of worker threads.
pub const WORKERS_VARIABLE: &str = "TOKIO_WORKER_THREADS";
const LOG_TAIL_LINES: usize = 40;
/// The pages that say what a member is waiting for.
const REPORTED_PAGES: [&str; 3] = ["/readyz?verbose&timeout=1s", "/v1/status", "/v1/autopilot?timeout=1s"];

type SpawnRequest = (Command, mpsc::Sender<io::Result<Child>>);

/// A thread that spawns all servers and lives as long as the tests, because `--end-with` ends a server with the thread
/// that spawned it.
static SPAWNER: LazyLock<mpsc::Sender<SpawnRequest>> = LazyLock::new(|| {
    let (sender, requests) = mpsc::channel::<SpawnRequest>();
    std::thread::spawn(move || {
        for (mut command, started) in requests {
            started.send(command.spawn()).ok();
        }
    });
    sender
});

/// Returns the program under test: `TENURE_TEST_BINARY`, or else the one that Cargo has built beside this test.
pub fn binary_path() -> PathBuf {
    let named = ["TENURE_TEST_BINARY", "CARGO_BIN_EXE_tenure"].into_iter().find_map(std::env::var_os);
    named.map_or_else(|| std::env::current_exe().unwrap().ancestors().nth(2).unwrap().join("tenure"), PathBuf::from)
}

/// Like [`binary_path`], as a word for a command line.
pub fn binary() -> &'static str {
    static BINARY: LazyLock<String> = LazyLock::new(|| binary_path().display().to_string());
    &BINARY
}

/// A server, which is killed when this is dropped.
#[derive(Debug)]
pub struct ServerProcess {
    child: Child,
    log_path: PathBuf,
    address: Option<SocketAddr>,
    has_reported: bool,
}

impl ServerProcess {
    /// Spawns a command that runs `tenure serve`, and appends its output to `log_path`. `address` is the client port's,
    /// or `None` if the kernel chooses it.
    pub fn spawn(mut command: Command, log_path: &Path, address: Option<SocketAddr>) -> Self {
        // The tests' process group is orphaned unless a shell started it. In that group, the kernel would send a paused
        // server SIGHUP and SIGCONT when another test's command exits. Ctrl-C does not reach a group of its own.
        command.process_group(0).args(["--end-with", &std::process::id().to_string()]);
        // On two cores, the default is a single worker, which hides the races that most users' machines have.
        if command.get_envs().all(|(name, _)| name != WORKERS_VARIABLE) {
            command.env(WORKERS_VARIABLE, std::env::var_os(WORKERS_VARIABLE).unwrap_or("4".into()));
        }
        let log = File::options().create(true).append(true).open(log_path).expect("the log file");
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("a second handle")).stderr(log);
        let (started, child) = mpsc::channel();
        SPAWNER.send((command, started)).expect("the spawner runs");
        let child = child.recv().expect("the spawner answers").expect("the server starts");
        Self { child, log_path: log_path.to_owned(), address, has_reported: false }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Waits for the banner, and returns the client address in it. The log must not have an earlier banner.
    pub fn wait_for_address(&mut self) -> SocketAddr {
        let port = eventually_blocking("the banner has an address", PROCESS_TIMEOUT, || {
            let (status, log) = (self.exit_status(), read_log(&self.log_path));
            // Lines before the banner may have other URLs, such as that of the peer port.
            let port = log.split("://127.0.0.1:").find_map(|rest| rest.split_once("/v1")?.0.parse().ok());
            assert!(port.is_some() || status.is_none(), "the server ended at its start with {status:?}");
            port
        });
        *self.address.insert((Ipv4Addr::LOCALHOST, port).into())
    }

    pub fn is_ready(&self) -> bool {
        let mut client = Client::new(self.address.expect("a known address"), PROBE_TIMEOUT);
        client.get("/readyz").is_ok_and(|response| response.status == 200)
    }

    /// Waits until the server knows a leader and answers linearizable reads. The error has the end of its log.
    pub fn wait_until_ready(&mut self, within: Duration) -> Result<(), String> {
        let outcome = poll_for(within, || match self.exit_status() {
            Some(status) => Some(Err(format!("has ended with {status}"))),
            None => self.is_ready().then_some(Ok(())),
        });
        let outcome = outcome.unwrap_or_else(|| Err(format!("is not ready within {within:?}")));
        outcome.map_err(|problem| format!("{problem}:\n{}", read_log_tail(&self.log_path)))
    }

    /// Returns `None` while the server is running.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the child can be waited for")
    }

    pub fn is_running(&mut self) -> bool {
        self.exit_status().is_none()
    }

    pub fn wait_for_exit(&mut self, within: Duration) -> ExitStatus {
        eventually_blocking("the server ends", within, || self.exit_status())
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the child is there");
    }

    /// Sends SIGTERM and waits for the exit.
    pub fn terminate(&mut self, within: Duration) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait_for_exit(within)
    }

    /// Sends SIGKILL and waits for the exit. Returns whether the server was still running.
    pub fn kill(&mut self) -> bool {
        let was_running = self.is_running();
        self.child.kill().expect("the child can be killed");
        self.child.wait().expect("the child can be waited for");
        was_running
    }

    /// Sends SIGSTOP and waits until every thread has stopped.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
        eventually_blocking("all threads are stopped", PROCESS_TIMEOUT, || {
            self.list_threads().iter().all(|thread| matches!(thread.state, 'T' | 'Z' | 'X')).then_some(())
        });
    }

    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Whether a thread is in uninterruptible disk sleep.
    pub fn is_blocked_on_disk(&self) -> bool {
        self.list_threads().iter().any(|thread| thread.state == 'D')
    }

    /// Without `/proc`, the whole process counts as one thread.
    fn list_threads(&self) -> Vec<Thread> {
        if cfg!(not(target_os = "linux")) {
            let state = crate::ps::read_column(self.pid(), "state").and_then(|state| state.chars().next());
            return Vec::from_iter(state.map(|state| Thread { name: "tenure".to_owned(), state }));
        }
        let parse = |task: std::fs::DirEntry| {
            let stat = std::fs::read_to_string(task.path().join("stat")).ok()?;
            let (name, rest) = stat.split_once('(')?.1.rsplit_once(") ")?;
            Some(Thread { name: name.to_owned(), state: rest.chars().next()? })
        };
        std::fs::read_dir(format!("/proc/{}/task", self.pid()))
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(parse)
            .collect()
    }

    /// Prints the end of the log and what the server is waiting for, once. A cluster calls this for all its members
    /// before it kills the first.
    pub fn print_report(&mut self) {
        if std::mem::replace(&mut self.has_reported, true) {
            return;
        }
        print_log_tail(&self.log_path);
        if let Some(status) = self.exit_status() {
            return eprintln!("it has ended with {status}");
        }
        let awake = self.list_threads().into_iter().filter(|thread| thread.state != 'S');
        let awake: Vec<String> = awake.map(|Thread { name, state }| format!("{name} ({state})")).collect();
        eprintln!("threads that are not asleep: {awake:?}");
        let Some(address) = self.address else { return };
        for page in REPORTED_PAGES {
            match Client::new(address, PROBE_TIMEOUT).get(page) {
                Ok(response) => eprintln!("{page}: {} {}", response.status, response.text().trim_end()),
                Err(error) => return eprintln!("{page}: {error:?}"),
            }
        }
    }
}

#[derive(Debug)]
struct Thread {
    name: String,
    /// The letter that `ps` shows.
    state: char,
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_report();
        }
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

/// Returns an empty string if there is no such file.
pub fn read_log(path: &Path) -> String {
    std::fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
}

pub fn read_log_tail(path: &Path) -> String {
    let log = read_log(path);
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
}

pub fn print_log_tail(path: &Path) {
    eprintln!("--- the end of {}\n{}", path.display(), read_log_tail(path));
}

/// Returns a process's resident memory, or `None` if it has exited.
pub fn resident_bytes(pid: u32) -> Option<u64> {
    if cfg!(not(target_os = "linux")) {
        return crate::ps::read_column(pid, "rss")?.parse::<u64>().ok().map(|kib| kib << 10);
    }
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().trim_end_matches(" kB").parse::<u64>().ok().map(|kib| kib << 10)
}
