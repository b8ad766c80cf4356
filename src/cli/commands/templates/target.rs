//! Puts a rendered text into its file, and tells a program about it.
//!
//! Invariant: from before the file is changed until the program has taken the change, a hidden file beside it holds the
//! former contents. So a reload that is due, and what to fall back to, outlast this process.

use super::replace::{NewFile, find_hidden_sibling};
use crate::args::Delivery;
use crate::commands::transfer::export::AtomicFile;
use crate::exit::CliError;
use crate::guard::GuardedCommand;
use crate::output::units::format_duration_ms;
use crate::session::print_note;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use std::cell::Cell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::timeout;

/// A command that takes longer is mentioned, because it holds up all updates.
const SLOW_COMMAND: Duration = Duration::from_secs(10);
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

pub(super) struct Target<'a> {
    pub(super) path: &'a Path,
    args: &'a Delivery,
    label: &'static str,
    /// Where the former contents are kept. It is empty if there were none.
    former: PathBuf,
    is_reload_due: Cell<bool>,
}

impl<'a> Target<'a> {
    pub(super) fn new(path: &'a Path, args: &'a Delivery, label: &'static str) -> Self {
        let former = find_hidden_sibling(path, "", ".before-reload");
        Self { path, args, label, is_reload_due: Cell::new(former.exists()), former }
    }

    fn has_contents(&self, contents: &[u8]) -> bool {
        std::fs::read(self.path).is_ok_and(|there| there == contents)
    }

    pub(super) fn is_in_effect(&self, contents: &[u8]) -> bool {
        self.has_contents(contents) && !self.is_reload_due.get()
    }

    pub(super) fn read_last_good(&self) -> Option<Vec<u8>> {
        [&self.former, self.path]
            .into_iter()
            .find_map(|path| std::fs::read(path).ok().filter(|bytes| !bytes.is_empty()))
    }

    /// Writes the file if it differs and passes `--check`.
    pub(super) async fn write(&self, contents: &[u8]) -> Result<(), CliError> {
        if self.has_contents(contents) {
            return Ok(());
        }
        let mut new_file = NewFile::create(self.path, contents, self.args)?;
        if let Some(check) = &self.args.check {
            // The path is an argument, so the shell never interprets it.
            let (script, candidate) = (check.replace("{}", "\"$1\""), new_file.find_path()?);
            self.run_command(&["sh".into(), "-c".into(), script.into(), "sh".into(), candidate.into()], "the check")
                .await?;
        }
        // A file that is mounted by itself may be in a directory that cannot be written.
        if let Err(error) = self.remember_former() {
            print_note(&format!(
                "{}: warning: a failed reload will be forgotten on exit: {}",
                self.label,
                error.message()
            ));
        }
        new_file.commit(self.label)?;
        self.is_reload_due.set(true);
        Ok(())
    }

    fn remember_former(&self) -> Result<(), CliError> {
        let has_reader =
            self.args.signal.is_some() || !self.args.command.is_empty() || self.args.rollout.rolling.is_some();
        if !has_reader || self.former.exists() {
            return Ok(());
        }
        let mut file = AtomicFile::create(&self.former)?;
        file.write_bytes(&std::fs::read(self.path).unwrap_or_default())?;
        file.commit()
    }

    /// Call it once the program has taken the file. If this fails, the next start merely reloads once more.
    pub(super) fn forget_former(&self) {
        std::fs::remove_file(&self.former).ok();
    }

    /// Sends the signal to the process whose id is in `--pid-file`, or else runs the command, if there is one.
    pub(super) async fn reload_if_due(&self) -> Result<(), CliError> {
        if !self.is_reload_due.get() {
            return Ok(());
        }
        if let Some(signal) = self.args.signal {
            self.signal_process(|pid| kill_process(pid, signal))?;
        } else if let Some(program) = self.args.command.first() {
            self.run_command(&self.args.command, &program.display().to_string()).await?;
        }
        self.is_reload_due.set(false);
        Ok(())
    }

    /// A signal has no result, so its process must at least have survived it.
    pub(super) fn require_running_process(&self) -> Result<(), CliError> {
        self.signal_process(test_kill_process)
    }

    fn signal_process(&self, send: impl FnOnce(Pid) -> rustix::io::Result<()>) -> Result<(), CliError> {
        let Some(path) = &self.args.pid_file else { return Ok(()) };
        let shown = path.display().to_string();
        let text = crate::env::read_small_text(path).map_err(|error| CliError::io(&shown, &error))?;
        let pid = text.trim().parse().ok().filter(|pid| *pid > 0).and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| CliError::other(format!("{shown} does not contain a process ID")))?;
        send(pid).map_err(|error| CliError::io(&shown, &error.into()))
    }

    async fn run_command(&self, words: &[OsString], shown: &str) -> Result<(), CliError> {
        let stdin = std::fs::File::open("/dev/null").map_err(|error| CliError::io("/dev/null", &error))?;
        let mut command = GuardedCommand::start_in_new_group(words, std::iter::empty(), stdin.into(), GRACE).await?;
        let limit = self.args.command_timeout;
        let shown_limit = format_duration_ms(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX));
        let mut ended = timeout(limit.min(SLOW_COMMAND), command.wait_for_exit()).await;
        if ended.is_err() && limit > SLOW_COMMAND {
            print_note(&format!(
                "{}: {shown} is still running; updates wait for it, for up to {shown_limit}",
                self.label
            ));
            ended = timeout(limit - SLOW_COMMAND, command.wait_for_exit()).await;
        }
        let Ok(end) = ended else {
            command.stop(Signal::TERM);
            command.wait_for_exit().await?;
            return Err(CliError::other(format!("{shown} was stopped after {shown_limit} (--command-timeout)")));
        };
        let status = end?.into_exit_status()?;
        if status.success() { Ok(()) } else { Err(CliError::other(format!("{shown} failed: {status}"))) }
    }
}
