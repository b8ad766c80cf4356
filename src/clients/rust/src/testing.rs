//! A real, temporary server for your own program's tests.
//!
//! ```no_run
//! # async fn test() -> tenure_client::Result<()> {
//! let mut server = tenure_client::testing::TestServer::new()?;
//! let lock = server.client()?.lock("deploy").await?;
//! server.break_lock("deploy").await?;
//! assert!(lock.put("version", "v2").await.is_err());
//! server.stop();
//! # Ok(()) }
//! ```

// This module must not know the environment's `TENURE_` settings: a test never reaches a real cluster.

use crate::internal::claim::ClaimKind;
use crate::internal::http::{Method, random};
use crate::{Error, Result, Tenure};
use serde_json::Value;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use std::{io, thread};

const START_POLL_INTERVAL: Duration = Duration::from_millis(20);
const START_POLLS_MAX: u32 = 3_000;

/// One member on a free port. Dropping it ends the member and deletes its data.
#[derive(Debug)]
pub struct TestServer {
    program: PathBuf,
    dir: PathBuf,
    url: String,
    process: Option<Process>,
}

impl TestServer {
    /// Starts the program in `TENURE_BIN`, or else `tenure` from the `PATH`, and blocks until it serves.
    pub fn new() -> Result<Self> {
        Self::from_program(std::env::var_os("TENURE_BIN").filter(|path| !path.is_empty()).unwrap_or("tenure".into()))
    }

    /// Like [`TestServer::new`], with this program.
    pub fn from_program(program: impl Into<PathBuf>) -> Result<Self> {
        let dir = std::env::temp_dir().join(format!("tenure-test-{:x}", random()?));
        let mut builder = fs::DirBuilder::new();
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.create(&dir).map_err(|error| Error::other(format!("{}: {error}", dir.display())))?;
        let mut server = Self { program: program.into(), dir, url: "http://127.0.0.1:0".to_owned(), process: None };
        server.start()?;
        Ok(server)
    }

    /// Returns the endpoint, as for `TENURE_ENDPOINTS`.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns a new client of this server.
    pub fn client(&self) -> Result<Tenure> {
        Tenure::connect(&self.url)
    }

    /// Kills the server. Its data stays.
    pub fn stop(&mut self) {
        self.process = None;
    }

    /// Starts a stopped server again, on the same port and with its data, and blocks until it serves.
    pub fn start(&mut self) -> Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        self.launch().map_err(|error| {
            let hint = if error.kind() == io::ErrorKind::NotFound { "; install it, or set TENURE_BIN" } else { "" };
            Error::other(format!("cannot start {}: {error}{hint}", self.program.display()))
        })
    }

    /// Takes a lock away from its holder, as `tenure lock break` does.
    pub async fn break_lock(&self, name: &str) -> Result<()> {
        Ok(self.client()?.read(&ClaimKind::Lock.request(Method::Delete, name, "")).await.map(drop)?)
    }

    /// Takes the leadership away from an election's leader. Fails if it has none.
    pub async fn depose(&self, election: &str) -> Result<()> {
        let client = self.client()?;
        let state: Value = client.read(&ClaimKind::Election.request(Method::Get, election, "")).await?.json()?;
        let lease =
            state["leader"]["lease"].as_str().ok_or_else(|| Error::invalid(format!("nobody leads {election}")))?;
        let request = ClaimKind::Election.request(Method::Delete, election, &format!("/claims/{lease}"));
        Ok(client.read(&request).await.map(drop)?)
    }

    fn launch(&mut self) -> io::Result<()> {
        let [log, data, settings] = ["log", "data", "empty.toml"].map(|name| self.dir.join(name));
        File::create(&settings)?;
        let mut command = Command::new(&self.program);
        command.args(["serve", "--log-format=json", "--listen-peer=127.0.0.1:0", "--listen-client", &self.url]);
        command
            .arg("--data-dir")
            .arg(data)
            .arg("--config")
            .arg(settings)
            .arg(format!("--end-with={}", std::process::id()));
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&log)?);
        let mut process = Process::spawn(command)?;
        for _ in 0..START_POLLS_MAX {
            if let Some(url) = fs::read_to_string(&log)?.lines().find_map(parse_served_url) {
                (self.url, self.process) = (url, Some(process));
                return Ok(());
            }
            if process.child.try_wait()?.is_some() {
                break;
            }
            thread::sleep(START_POLL_INTERVAL);
        }
        Err(io::Error::other(format!("it does not serve. Its log:\n{}", fs::read_to_string(&log)?)))
    }
}

fn parse_served_url(line: &str) -> Option<String> {
    Some(serde_json::from_str::<Value>(line).ok()?["rest"].as_str()?.trim_end_matches("/v1").to_owned())
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.stop();
        fs::remove_dir_all(&self.dir).ok();
    }
}

#[derive(Debug)]
struct Process {
    child: Child,
    _parent_thread: mpsc::Sender<()>,
}

impl Process {
    /// On Linux, `--end-with` ends the server with the thread that started it, so that thread must outlive any one test.
    fn spawn(mut command: Command) -> io::Result<Self> {
        let ((started, child), (keep_thread, dropped)) = (mpsc::channel(), mpsc::channel());
        thread::Builder::new().spawn(move || {
            started.send(command.spawn()).ok();
            dropped.recv().ok();
        })?;
        Ok(Self { child: child.recv().map_err(io::Error::other)??, _parent_thread: keep_thread })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}
