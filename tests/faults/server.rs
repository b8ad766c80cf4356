//! A member whose address, data and output stay the same across restarts, and the writes that are checked against it.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tenure_test_support::http::Client;
use tenure_test_support::ports::free_port;
use tenure_test_support::process::{PROCESS_TIMEOUT, ServerProcess, binary_path, read_log};

/// Timeout from SIGTERM until the process exits. The server allows itself 15 s.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(20);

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
        read_log(&self.output)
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

    /// Starts the process without waiting for it.
    pub(crate) fn launch(&self) -> ServerProcess {
        let mut command = Command::new(if self.prelude.is_some() { "sh".into() } else { binary_path() });
        if let Some(prelude) = &self.prelude {
            command.args(["-c", &format!(r#"{prelude} && exec "$0" "$@""#)]).arg(binary_path());
        }
        command.arg("serve").arg(format!("--data-dir={}", self.data_dir.display()));
        command.arg(format!("--listen-client={}", self.address)).args(&self.flags);
        ServerProcess::spawn(command, &self.output, Some(self.address))
    }

    /// Starts the process and waits until it is ready.
    pub(crate) fn start(&self) -> ServerProcess {
        let mut server = self.launch();
        if let Err(problem) = server.wait_until_ready(PROCESS_TIMEOUT) {
            panic!("{}the member {problem}", if server.is_running() { "" } else { "VIOLATION: " });
        }
        server
    }

    /// Starts the process, asserts that it refuses to start, and returns its output.
    pub(crate) fn start_expecting_failure(&self) -> String {
        self.clear_output();
        let mut server = self.launch();
        let status = super::eventually_blocking("the start is refused", PROCESS_TIMEOUT, || {
            assert!(!server.is_ready(), "VIOLATION: it serves what it had to refuse");
            server.exit_status()
        });
        let output = self.output();
        assert!(!status.success(), "the start was to be refused, but it ended with {status}:\n{output}");
        assert!(!output.contains("panicked"), "it refused by a panic:\n{output}");
        output
    }
}

/// Sends SIGKILL and waits for the process to exit. Panics if it had exited already.
#[track_caller]
pub(crate) fn crash(mut server: ServerProcess) {
    assert!(server.kill(), "the member had ended by itself");
}

/// Sends SIGTERM, and asserts that the process exits successfully.
#[track_caller]
pub(crate) fn stop(mut server: ServerProcess) {
    let status = server.terminate(STOP_TIMEOUT);
    assert!(status.success(), "a graceful stop ended with {status}");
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
