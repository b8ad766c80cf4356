//! One member on free ports, for the tests that need no cluster. It must not know what they test.

use crate::http::{Connection, Response};
use crate::process::{PROCESS_TIMEOUT, ServerProcess, binary_path, read_log};
use crate::rest_client::install_tls_provider;
use crate::wait::eventually;
use rustix::process::Signal;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::Duration;
use tempfile::{NamedTempFile, TempDir};

/// Timeout from SIGTERM until the process exits. The server allows itself 15 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than any server timeout that a test waits for.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(40);

/// A data directory that outlives its servers.
#[derive(Debug, Clone)]
pub struct TempDataDir(Arc<TempDir>);

impl TempDataDir {
    #[expect(clippy::new_without_default, reason = "it creates a directory")]
    pub fn new() -> Self {
        Self(Arc::new(TempDir::new().expect("a temporary directory")))
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("data")
    }
}

/// One server, killed when dropped. Its data is deleted with the last `TempDataDir` handle.
#[derive(Debug)]
pub struct Node {
    process: ServerProcess,
    address: String,
    log: NamedTempFile,
    data: TempDataDir,
}

/// Starts a server with fresh data, for synchronous tests.
pub fn start_server() -> Node {
    Node::launch(Command::new(binary_path()), &TempDataDir::new(), &[]).wait_until_ready()
}

impl Node {
    pub async fn start() -> Self {
        Self::start_with(&TempDataDir::new(), &[]).await
    }

    /// Starts a server on `data`, with extra arguments for `tenure serve`.
    pub async fn start_with(data: &TempDataDir, arguments: &[&str]) -> Self {
        Self::start_in_thread(Command::new(binary_path()), data, arguments, Self::wait_until_ready).await
    }

    /// Like `start_with`, for a TLS-only server. It waits only for the banner, not for `/readyz`.
    pub async fn start_with_tls(data: &TempDataDir, arguments: &[&str]) -> Self {
        Self::start_in_thread(Command::new(binary_path()), data, arguments, std::convert::identity).await
    }

    /// Starts the server through a shell. `setup` must execute the command appended to it, for example with other
    /// limits or as another user.
    pub async fn start_in_shell(data: &TempDataDir, setup: &str) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{setup} \"$0\" \"$@\"")]).arg(binary_path());
        Self::start_in_thread(shell, data, &[], Self::wait_until_ready).await
    }

    /// The test's other tasks keep running meanwhile, because the server may need one of them to start.
    async fn start_in_thread(command: Command, data: &TempDataDir, arguments: &[&str], wait: fn(Self) -> Self) -> Self {
        let (data, arguments) = (data.clone(), arguments.iter().map(|&text| text.to_owned()).collect::<Vec<_>>());
        let started = tokio::task::spawn_blocking(move || wait(Self::launch(command, &data, &arguments)));
        started.await.expect("the node starts")
    }

    fn launch(mut command: Command, data: &TempDataDir, arguments: &[String]) -> Self {
        install_tls_provider();
        command.args(["serve", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0", "--data-dir"]);
        command.arg(data.path()).args(arguments);
        let log = NamedTempFile::new().expect("a temporary file");
        let mut process = ServerProcess::spawn(command, log.path(), None);
        let address = process.wait_for_address().to_string();
        Self { process, address, log, data: data.clone() }
    }

    fn wait_until_ready(mut self) -> Self {
        self.process.wait_until_ready(PROCESS_TIMEOUT).unwrap_or_else(|problem| panic!("the node {problem}"));
        self
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    /// Starts a new process on the same data. Kills the old one if it still runs.
    pub async fn restart(self) -> Self {
        let data = self.data.clone();
        drop(self);
        Self::start_with(&data, &[]).await
    }

    /// Sends SIGTERM, waits, and returns the exit status.
    pub async fn stop(&mut self) -> ExitStatus {
        self.signal_terminate();
        eventually("the node ends", STOP_TIMEOUT, async || !self.process.is_running()).await;
        self.process.exit_status().unwrap()
    }

    pub fn signal_terminate(&self) {
        self.process.signal(Signal::TERM);
    }

    pub fn signal_hangup(&self) {
        self.process.signal(Signal::HUP);
    }

    /// Pauses the process with SIGSTOP until `resume`.
    pub fn pause(&self) {
        self.process.pause();
    }

    pub fn resume(&self) {
        self.process.resume();
    }

    /// Simulates a crash with SIGKILL.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Returns the lines of the server's log.
    pub fn log(&self) -> Vec<String> {
        read_log(self.log.path()).lines().map(str::to_owned).collect()
    }

    /// Opens a connection for bytes that no well-behaved client would send.
    pub fn connect(&self) -> Connection {
        Connection::open(self.address.parse().unwrap(), RESPONSE_TIMEOUT).expect("the port is open")
    }

    /// Sends these bytes on a new connection, and returns the response.
    pub fn send_raw(&self, request: &[u8]) -> Response {
        let mut connection = self.connect();
        connection.send(request);
        let start = String::from_utf8_lossy(&request[..request.len().min(200)]);
        connection.read_response().unwrap_or_else(|| panic!("no answer to {start}"))
    }

    /// Sends a GET whose target is neither checked nor normalised.
    pub fn get_raw(&self, target: &str) -> Response {
        self.send_raw(&crate::http::format_request("GET", target, &[], b""))
    }

    /// Like `get_raw`, for a PUT.
    pub fn put_raw(&self, target: &str, body: &[u8]) -> Response {
        self.send_raw(&crate::http::format_request("PUT", target, &[], body))
    }
}
