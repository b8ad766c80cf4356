//! Writes the audit log to standard error or to a file. The file is rotated when it is full, and reopened after SIGHUP,
//! as tools like `logrotate` expect.
//!
//! Invariants: a failed write is retried until it succeeds, and later lines wait behind it. A file contains only whole
//! lines, even after the disk was full.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_service::audit::Audit;
use tokio::sync::Notify;

/// Pause before a failed write is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    Stderr,
    File { path: PathBuf, bytes_max: u64, files: u32 },
}

#[derive(Debug)]
pub(crate) struct AuditWriter {
    target: Target,
    /// The open file and its length.
    file: Option<(File, u64)>,
    /// The lines waiting to be written. The first `bytes_written` bytes have been written already.
    lines: Vec<u8>,
    bytes_written: usize,
}

/// Writes audit lines until stopped. It is stopped after everything that can still produce a line.
pub(crate) async fn run(audit: Audit, mut output: AuditWriter, reopen: Arc<Notify>, tasks: TaskSet) {
    let stopping = tasks.stopping().clone();
    while !stopping.is_cancelled() {
        output.lines = tokio::select! {
            lines = audit.wait_for_lines() => lines,
            () = reopen.notified() => {
                output.file = None;
                continue;
            }
            () = stopping.cancelled() => break,
        };
        let mut is_stuck = false;
        loop {
            let Some((back, outcome)) = tasks.run_blocking(move || output.write()).await else { return };
            output = back;
            let Err(error) = outcome else { break };
            if !std::mem::replace(&mut is_stuck, true) {
                tracing::error!(%error, "cannot write the audit log; retrying every second");
                audit.set_stuck(true);
            }
            if stopping.run_until_cancelled(tokio::time::sleep(RETRY_PAUSE)).await.is_none() {
                break;
            }
        }
        if is_stuck && output.lines.is_empty() {
            tracing::info!("the audit log is writable again");
            audit.set_stuck(false);
        }
    }
    output.lines.extend(audit.take_buffered_lines());
    let lines = output.lines[output.bytes_written..].iter().filter(|byte| **byte == b'\n').count() as u64;
    // If this write blocked a worker, the timer that limits the shutdown might never fire.
    if let Some((_, Err(error))) = tasks.run_blocking(move || output.write()).await {
        tracing::error!(%error, lines, "the last lines of the audit log could not be written");
        audit.count_lost_lines(lines);
    }
}

impl AuditWriter {
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn open(target: Target) -> io::Result<Self> {
        let file = match &target {
            Target::Stderr => None,
            Target::File { path, .. } => Some(open_for_append(path)?),
        };
        Ok(Self { target, file, lines: Vec::new(), bytes_written: 0 })
    }

    /// Writes the pending lines. Takes and returns `self`, because it runs on a blocking thread.
    fn write(mut self) -> (Self, io::Result<()>) {
        let outcome = self.try_write();
        match outcome {
            Ok(()) => (self.lines, self.bytes_written) = (Vec::new(), 0),
            // Reopen the file on retry: the disk may have been replaced by then.
            Err(_) => self.file = None,
        }
        (self, outcome)
    }

    fn try_write(&mut self) -> io::Result<()> {
        let Target::File { path, bytes_max, files } = &self.target else {
            let mut stderr = io::stderr().lock();
            while self.bytes_written < self.lines.len() {
                match stderr.write(&self.lines[self.bytes_written..]) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(written) => self.bytes_written += written,
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    Err(error) => return Err(error),
                }
            }
            return Ok(());
        };
        let length = self.lines.len() as u64;
        if let Some((file, written)) = &self.file
            && *written > 0
            && written + length > *bytes_max
            // Rotate only regular files, not /dev/stdout for example.
            && file.metadata()?.is_file()
        {
            self.file = None;
            rotate_files(path, *files)?;
        }
        let (file, written) = match &mut self.file {
            Some(open) => open,
            none => none.insert(open_for_append(path)?),
        };
        if let Err(error) = file.write_all(&self.lines) {
            // Drop the partial write. The retry writes all of the lines again.
            file.set_len(*written)?;
            return Err(error);
        }
        *written += length;
        Ok(())
    }
}

/// Opens the file for appending and returns its length too. A new file is owner-only, because it reveals key names.
fn open_for_append(path: &Path) -> io::Result<(File, u64)> {
    let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    let written = file.metadata()?.len();
    Ok((file, written))
}

/// Rotates the files: `audit.log` becomes `audit.log.1`, which becomes `audit.log.2`, and the oldest is dropped.
fn rotate_files(path: &Path, files: u32) -> io::Result<()> {
    let numbered = |at: u32| {
        let mut name = path.as_os_str().to_owned();
        name.push(format!(".{at}"));
        PathBuf::from(name)
    };
    // Only the files before the first free number have to move. `files` may be in the billions.
    let first_free = (1..files).find(|at| !numbered(*at).exists()).unwrap_or(files);
    for at in (1..first_free).rev() {
        match std::fs::rename(numbered(at), numbered(at + 1)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    if files == 0 { std::fs::remove_file(path) } else { std::fs::rename(path, numbered(1)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_lines(mut output: AuditWriter, lines: &[&str]) -> AuditWriter {
        for line in lines {
            output.lines = line.as_bytes().to_vec();
            let outcome;
            (output, outcome) = output.write();
            outcome.unwrap();
        }
        output
    }

    #[test]
    fn full_file_is_rotated_and_the_oldest_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let target = Target::File { path: path.clone(), bytes_max: 10, files: 2 };
        let output = write_lines(AuditWriter::open(target).unwrap(), &["first\n", "second\n", "third\n", "fourth\n"]);
        let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap_or_default();
        assert_eq!(
            (read("audit.log"), read("audit.log.1"), read("audit.log.2")),
            ("fourth\n".into(), "third\n".into(), "second\n".into())
        );
        assert!(!dir.path().join("audit.log.3").exists());
        // Simulate another program moving the file away.
        std::fs::remove_file(&path).unwrap();
        write_lines(AuditWriter { file: None, ..output }, &["new\n"]);
        assert_eq!(read("audit.log"), "new\n");
    }

    #[test]
    fn rotation_touches_only_the_files_that_exist() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        for text in ["old", "new"] {
            std::fs::write(&path, text).unwrap();
            rotate_files(&path, u32::MAX).unwrap();
        }
        let read = |name| std::fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!([read("audit.log.1"), read("audit.log.2")], ["new", "old"]);
    }

    #[test]
    fn failed_write_keeps_its_lines_for_the_retry() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("later/audit.log");
        let target = Target::File { path: path.clone(), bytes_max: 10, files: 1 };
        assert!(AuditWriter::open(target.clone()).is_err());
        let output = AuditWriter { target, file: None, lines: b"line\n".to_vec(), bytes_written: 0 };
        let (output, outcome) = output.write();
        assert!(outcome.is_err());
        std::fs::create_dir(dir.path().join("later")).unwrap();
        output.write().1.unwrap();
        assert_eq!(std::fs::read_to_string(path).unwrap(), "line\n");
    }
}
