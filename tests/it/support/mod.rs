//! Starts the real binary on a free port and stops it again. This is the only harness for the tests in `it`.

pub(crate) mod contract;
pub(crate) mod grpc;
pub(crate) mod links;
pub(crate) mod members;
pub(crate) mod raw_http;
pub(crate) mod rest_client;
pub(crate) mod run;
mod spawn;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Timeout from the start of the process until it is ready.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout from SIGTERM until the process exits. The server allows itself 15 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Lines of the server's log that are kept for a failure's report.
const LOG_LINES: usize = 60;

/// The program under test.
pub(crate) fn binary_path() -> PathBuf {
    std::env::var_os("TENURE_TEST_BINARY").map_or_else(|| env!("CARGO_BIN_EXE_tenure").into(), PathBuf::from)
}

/// One server, killed when dropped. Its data is deleted with the last `TempDataDir` handle.
#[derive(Debug)]
pub(crate) struct Node {
    child: Child,
    address: String,
    log: Arc<Mutex<Vec<String>>>,
    data: TempDataDir,
}

/// Starts a server with fresh data, for synchronous tests.
pub(crate) fn start_server() -> Node {
    Node::launch(&TempDataDir::new(), &[])
}

/// A data directory that outlives its servers.
#[derive(Debug, Clone)]
pub(crate) struct TempDataDir(Arc<TempDir>);

impl TempDataDir {
    pub(crate) fn new() -> Self {
        Self(Arc::new(TempDir::new().expect("a temporary directory")))
    }

    /// Returns the path of the data directory.
    pub(crate) fn path(&self) -> PathBuf {
        self.0.path().join("data")
    }
}

/// Installs the default TLS provider. A reqwest client without its own TLS settings needs one, even if it never uses
/// TLS.
#[expect(deprecated, reason = "as in the product")]
pub(crate) fn install_tls_provider() {
    // This fails if a provider is installed already, which is fine.
    rustls::crypto::ring::default_provider().install_default().ok();
}

/// Configures an HTTP client without the system's proxy and CA certificates. Loading those certificates takes more CPU
/// time than most tests do.
pub(crate) fn http_client_builder() -> reqwest::ClientBuilder {
    install_tls_provider();
    reqwest::Client::builder().no_proxy().tls_certs_only([])
}

pub(crate) fn http_client() -> reqwest::Client {
    http_client_builder().build().expect("the client's settings are valid")
}

impl Node {
    pub(crate) async fn start() -> Self {
        Self::start_with(&TempDataDir::new(), &[]).await
    }

    /// Starts a server on `data`, with extra arguments for `tenure serve`.
    pub(crate) async fn start_with(data: &TempDataDir, arguments: &[&str]) -> Self {
        let (data, arguments) = (data.clone(), arguments.iter().map(|&text| text.to_owned()).collect::<Vec<_>>());
        tokio::task::spawn_blocking(move || Self::launch(&data, &arguments)).await.expect("the node starts")
    }

    /// Like `start_with`, for a TLS-only server. It waits only for the banner, not for `/readyz`.
    pub(crate) async fn start_with_tls(data: &TempDataDir, arguments: &[&str]) -> Self {
        let (data, arguments) = (data.clone(), arguments.iter().map(|&text| text.to_owned()).collect::<Vec<_>>());
        let launched = tokio::task::spawn_blocking(move || {
            Self::launch_command(Command::new(binary_path()), &data, &arguments, false)
        });
        launched.await.expect("the node starts")
    }

    /// Starts the server through a shell. `setup` must execute the command appended to it, for example with other
    /// limits or as another user.
    pub(crate) async fn start_in_shell(data: &TempDataDir, setup: &str) -> Self {
        let (data, mut shell) = (data.clone(), Command::new("sh"));
        shell.args(["-c", &format!("{setup} \"$0\" \"$@\""), env!("CARGO_BIN_EXE_tenure")]);
        tokio::task::spawn_blocking(move || Self::launch_command(shell, &data, &[], true))
            .await
            .expect("the node starts")
    }

    fn launch(data: &TempDataDir, arguments: &[String]) -> Self {
        Self::launch_command(Command::new(binary_path()), data, arguments, true)
    }

    fn launch_command(mut command: Command, data: &TempDataDir, arguments: &[String], asks: bool) -> Self {
        command
            .args(["serve", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0", "--data-dir"])
            .arg(data.0.path().join("data"))
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut child = spawn::spawn(command).expect("the binary starts");
        install_tls_provider();
        let log = Arc::new(Mutex::new(Vec::new()));
        let banner = capture_log(&mut child, Arc::clone(&log));
        let mut node = Self { child, address: String::new(), log, data: data.clone() };
        node.address = banner.recv_timeout(START_TIMEOUT).expect("an address in the banner");
        let began = Instant::now();
        while asks && !node.is_ready() {
            assert!(began.elapsed() < START_TIMEOUT, "the node is not ready");
            std::thread::sleep(Duration::from_millis(20));
        }
        node
    }

    fn is_ready(&self) -> bool {
        let ask = || -> std::io::Result<String> {
            let mut stream = TcpStream::connect(&self.address)?;
            stream.set_read_timeout(Some(Duration::from_secs(5)))?;
            stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer)?;
            Ok(answer)
        };
        ask().is_ok_and(|answer| answer.starts_with("HTTP/1.1 200"))
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Starts a new process on the same data. Kills the old one if it still runs.
    pub(crate) async fn restart(self) -> Self {
        let data = self.data.clone();
        drop(self);
        Self::start_with(&data, &[]).await
    }

    /// Sends SIGTERM, waits, and returns the exit status.
    pub(crate) async fn stop(&mut self) -> ExitStatus {
        self.signal_terminate();
        let mut ended = None;
        eventually("the node ends", STOP_TIMEOUT, async || {
            ended = self.child.try_wait().expect("the child can be asked");
            ended.is_some()
        })
        .await;
        ended.expect("ended")
    }

    pub(crate) fn signal_terminate(&self) {
        self.signal(rustix::process::Signal::TERM);
    }

    pub(crate) fn signal_hangup(&self) {
        self.signal(rustix::process::Signal::HUP);
    }

    /// Pauses the process with SIGSTOP until `resume`.
    pub(crate) fn pause(&self) {
        self.signal(rustix::process::Signal::STOP);
        wait_until_paused(self.child.id());
    }

    pub(crate) fn resume(&self) {
        self.signal(rustix::process::Signal::CONT);
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    fn signal(&self, signal: rustix::process::Signal) {
        let id = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(id, signal).expect("the child is there");
    }

    /// Returns the last lines of the server's log.
    pub(crate) fn log(&self) -> Vec<String> {
        self.log.lock().unwrap().clone()
    }

    /// Simulates a crash with SIGKILL.
    pub(crate) fn kill(&mut self) {
        self.child.kill().expect("the child is there");
        self.child.wait().expect("the child can be waited for");
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            drop(self.child.kill());
            drop(self.child.wait());
        }
        if std::thread::panicking() {
            println!("--- the end of the node's log\n{}", self.log.lock().unwrap().join("\n"));
        }
    }
}

/// Drains the server's log, so that the server never blocks on the pipe. The channel receives the address from the
/// banner.
fn capture_log(child: &mut Child, log: Arc<Mutex<Vec<String>>>) -> mpsc::Receiver<String> {
    let lines = BufReader::new(child.stderr.take().expect("a pipe"));
    let (found, banner) = mpsc::channel();
    std::thread::spawn(move || {
        for line in lines.lines().map_while(Result::ok) {
            if let Some((_, rest)) = line.split_once("://127.0.0.1:") {
                let port: String = rest.chars().take_while(char::is_ascii_digit).collect();
                // Only the first address is received, so later sends may fail.
                drop(found.send(format!("127.0.0.1:{port}")));
            }
            let mut log = log.lock().unwrap();
            if log.len() == LOG_LINES {
                log.remove(0);
            }
            log.push(line);
        }
    });
    banner
}

/// Waits until every thread of a process has stopped after SIGSTOP. That can take a while on a busy machine.
fn wait_until_paused(process: u32) {
    let began = Instant::now();
    let is_stopped = |task: std::fs::DirEntry| {
        let Ok(stat) = std::fs::read_to_string(task.path().join("stat")) else { return true };
        stat.rsplit(") ").next().is_some_and(|rest| rest.starts_with('T'))
    };
    let is_paused = || match cfg!(target_os = "linux") {
        true => std::fs::read_dir(format!("/proc/{process}/task")).unwrap().flatten().all(is_stopped),
        false => tenure_test_support::ps::read_column(process, "state").is_some_and(|state| state.starts_with('T')),
    };
    while !is_paused() {
        assert!(began.elapsed() < Duration::from_secs(60), "it does not stop");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Polls until `ask` returns true. Panics after `within`.
pub(crate) async fn eventually(what: &str, within: Duration, mut ask: impl AsyncFnMut() -> bool) {
    let asking = async {
        while !ask().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(tokio::time::timeout(within, asking).await.is_ok(), "not within {} s: {what}", within.as_secs());
}

/// Returns a process's resident memory, or `None` if it has exited.
pub(crate) fn resident_bytes(pid: u32) -> Option<u64> {
    if cfg!(not(target_os = "linux")) {
        return tenure_test_support::ps::read_column(pid, "rss")?.parse::<u64>().ok().map(|kib| kib << 10);
    }
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().trim_end_matches(" kB").parse::<u64>().ok().map(|kib| kib << 10)
}
