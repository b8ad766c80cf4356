//! Runs the real binary as a child process that can be started, killed, paused and stopped. Its output is kept for
//! failure reports.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use tenure_test_support::http::Client;
use tenure_test_support::ports::free_port;

const START_WITHIN: Duration = Duration::from_secs(30);

/// A member's launch settings. The address stays the same across restarts.
#[derive(Debug, Clone)]
pub(crate) struct LaunchConfig {
    pub(crate) data_dir: PathBuf,
    pub(crate) address: SocketAddr,
    /// Additional flags, as `--name=value`.
    pub(crate) flags: Vec<String>,
    /// A shell command that runs in the process before it becomes the member.
    pub(crate) prelude: Option<String>,
    output: PathBuf,
}

impl LaunchConfig {
    /// A member whose data is in `data_dir` and whose output goes to a file in `scratch`.
    pub(crate) fn new(data_dir: &Path, scratch: &Path, flags: &[&str]) -> Self {
        let mut all = vec!["--auto-compact=off".to_owned(), "--log-format=text".to_owned()];
        all.extend(flags.iter().map(|flag| (*flag).to_owned()));
        Self {
            data_dir: data_dir.to_owned(),
            address: (Ipv4Addr::LOCALHOST, free_port()).into(),
            flags: all,
            prelude: None,
            output: scratch.join("output.log"),
        }
    }

    pub(crate) fn client(&self) -> Client {
        Client::new(self.address, Duration::from_secs(10))
    }

    /// Returns a client whose timeout is long enough for a blocking read.
    pub(crate) fn long_timeout_client(&self) -> Client {
        Client::new(self.address, Duration::from_secs(90))
    }

    /// Returns the member's output so far, across restarts.
    pub(crate) fn output(&self) -> String {
        std::fs::read(&self.output).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    /// Truncates the output file. A running member appends, so it continues at the new start.
    pub(crate) fn clear_output(&self) {
        File::create(&self.output).expect("the output file");
    }

    /// Returns the files in a folder of the data directory whose names end in `suffix`, in order.
    pub(crate) fn list_files(&self, folder: &str, suffix: &str) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.data_dir.join(folder)).into_iter().flatten().flatten();
        let mut files: Vec<_> = entries.map(|entry| entry.path()).collect();
        files.retain(|path| path.to_string_lossy().ends_with(suffix));
        files.sort();
        files
    }

    fn output_tail(&self) -> String {
        let output = self.output();
        let lines: Vec<&str> = output.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// Starts the process without waiting for it.
    pub(crate) fn launch(&self) -> Server {
        let output = File::options().create(true).append(true).open(&self.output).expect("the output file");
        let mut command = Command::new(if self.prelude.is_some() { "sh".into() } else { binary_path() });
        if let Some(prelude) = &self.prelude {
            command.args(["-c", &format!(r#"{prelude} && exec "$0" "$@""#)]).arg(binary_path());
        }
        let child = command
            .arg("serve")
            .arg(format!("--data-dir={}", self.data_dir.display()))
            .arg(format!("--listen-client={}", self.address))
            .args(&self.flags)
            .stdin(Stdio::null())
            .stdout(output.try_clone().expect("a second handle"))
            .stderr(output)
            .spawn()
            .expect("the binary starts");
        Server { child, setup: self.clone() }
    }

    /// Starts the process and waits until it is ready.
    pub(crate) fn start(&self) -> Server {
        let mut server = self.launch();
        let deadline = Instant::now() + START_WITHIN;
        while !server.is_ready() {
            if let Some(status) = server.child.try_wait().expect("the child can be waited for") {
                panic!("VIOLATION: the member ended at start with {status}:\n{}", self.output_tail());
            }
            assert!(Instant::now() < deadline, "not ready within {START_WITHIN:?}:\n{}", self.output_tail());
            std::thread::sleep(Duration::from_millis(5));
        }
        server
    }

    /// Starts the process, asserts that it refuses to start, and returns its output.
    pub(crate) fn start_expecting_failure(&self) -> String {
        self.clear_output();
        let mut server = self.launch();
        let status = super::eventually("the start is refused", START_WITHIN, || {
            assert!(!server.is_ready(), "VIOLATION: it serves what it had to refuse:\n{}", self.output_tail());
            server.child.try_wait().expect("the child can be waited for")
        });
        let output = self.output();
        assert!(!status.success(), "the start was to be refused, but it ended with {status}:\n{output}");
        assert!(!output.contains("panicked"), "it refused by a panic:\n{output}");
        output
    }
}

pub(crate) fn binary_path() -> PathBuf {
    std::env::var_os("TENURE_TEST_BINARY").map_or_else(|| env!("CARGO_BIN_EXE_tenure").into(), PathBuf::from)
}

/// A running member; killed when dropped.
#[derive(Debug)]
pub(crate) struct Server {
    child: Child,
    setup: LaunchConfig,
}

impl Server {
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    fn is_ready(&self) -> bool {
        let mut client = Client::new(self.setup.address, Duration::from_secs(2));
        client.get("/readyz").is_ok_and(|response| response.status == 200)
    }

    fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw).expect("a child's id");
        kill_process(pid, signal).expect("the signal is sent");
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("the child can be waited for").is_none()
    }

    /// Sends SIGKILL and waits for the process to exit. Panics if it had exited already.
    pub(crate) fn kill(mut self) {
        assert!(self.is_running(), "the member had ended by itself:\n{}", self.setup.output_tail());
        self.signal(Signal::KILL);
        self.child.wait().expect("the child can be waited for");
    }

    /// Sends SIGSTOP and waits until every thread has stopped.
    pub(crate) fn pause(&self) {
        self.signal(Signal::STOP);
        let tasks = format!("/proc/{}/task", self.child.id());
        super::eventually("all threads are stopped", Duration::from_secs(10), || {
            if cfg!(not(target_os = "linux")) {
                return tenure_test_support::ps::read_column(self.child.id(), "state")?.starts_with('T').then_some(());
            }
            let mut tasks = std::fs::read_dir(&tasks).ok()?;
            let stopped = |task: std::io::Result<std::fs::DirEntry>| {
                let stat = std::fs::read_to_string(task.ok()?.path().join("stat")).ok()?;
                stat.rsplit(')').next()?.trim_start().starts_with('T').then_some(())
            };
            tasks.all(|task| stopped(task).is_some()).then_some(())
        });
    }

    /// Sends SIGTERM without waiting.
    pub(crate) fn send_sigterm(&self) {
        self.signal(Signal::TERM);
    }

    /// Sends SIGTERM and waits. Returns the exit status and how long the exit took.
    pub(crate) fn terminate(mut self, within: Duration) -> (ExitStatus, Duration) {
        let begun = Instant::now();
        self.signal(Signal::TERM);
        (self.wait_for_exit(within), begun.elapsed())
    }

    pub(crate) fn stop(self) {
        let setup = self.setup.clone();
        let (status, _) = self.terminate(Duration::from_secs(20));
        assert!(status.success(), "a graceful stop ended with {status}:\n{}", setup.output_tail());
    }

    /// Waits for the process to end by itself.
    pub(crate) fn wait_for_exit(&mut self, within: Duration) -> ExitStatus {
        let deadline = Instant::now() + within;
        loop {
            if let Some(status) = self.child.try_wait().expect("the child can be waited for") {
                return status;
            }
            assert!(Instant::now() < deadline, "still running after {within:?}:\n{}", self.setup.output_tail());
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if self.child.try_wait().is_ok_and(|status| status.is_none()) {
            let _already_gone = self.child.kill();
            let _already_gone = self.child.wait();
        }
    }
}

/// Puts numbered keys one by one and returns what was acknowledged: key, value and revision.
pub(crate) fn put_numbered_keys(
    client: &mut Client,
    name: &str,
    count: usize,
    bytes: usize,
) -> Vec<(String, String, i64)> {
    let put = |number: usize| {
        let (key, value) = (format!("{name}/{number}"), format!("{number}{}", "-".repeat(bytes)));
        let answer = client.request("PUT", &format!("/v1/kv/{key}"), &[], value.as_bytes()).expect("an answer");
        assert!(answer.status < 300, "status {}: {}", answer.status, String::from_utf8_lossy(&answer.body));
        let revision = answer.json()["revision"].as_i64().expect("a revision");
        (key, value, revision)
    };
    (0..count).map(put).collect()
}

/// Asserts that every acknowledged write is present, with its value and revision.
pub(crate) fn assert_writes_present(client: &mut Client, acknowledged: &[(String, String, i64)]) {
    for (key, value, revision) in acknowledged {
        let answer = client.get(&format!("/v1/kv/{key}")).expect("an answer");
        assert_eq!(answer.status, 200, "VIOLATION: {key} of revision {revision} is lost");
        assert!(answer.body == value.as_bytes(), "VIOLATION: {key} of revision {revision} has another value");
        assert_eq!(answer.header("etag"), Some(format!("\"{revision}\"").as_str()), "VIOLATION: {key}'s revision");
    }
}
