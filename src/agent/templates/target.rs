//! Puts a rendered text into its file, or a set of files into their directory, and tells a program about it.
//!
//! Invariant: from before the file is changed until the program has taken the change, `PendingReload` holds the
//! former contents. So a reload that is due, and what to fall back to, outlast this process.

use super::directory::{CURRENT_LINK, Directory};
use super::file_set::{FileModes, FileSet};
use super::pending::PendingReload;
use super::replace::{NewFile, is_special, is_stdout, read_regular_file};
use crate::args::Delivery;
use rustix::process::{Pid, Signal, getpgrp, kill_process, test_kill_process};
use rustix::stdio::dup2_stdin;
use rustix::termios::tcgetpgrp;
use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_shell::exit::CliError;
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::session::print_note;
use tenure_shell::signals::Signals;
use tenure_shell::warden::{NO_DEADLINE, WrappedCommand};
use tokio::time::timeout;

/// A command that takes longer is mentioned, because it holds up all updates.
const SLOW_COMMAND: Duration = Duration::from_secs(10);
/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

pub(super) struct Target<'a> {
    pub(super) path: &'a Path,
    args: &'a Delivery,
    label: &'static str,
    /// Set if the path is a directory. Its contents are then an encoded `FileSet`.
    directory: Option<Directory<'a>>,
    pending: PendingReload,
    is_reload_due: Cell<bool>,
    /// What was last written, if the path is a pipe or a device.
    sent: RefCell<Option<Vec<u8>>>,
    /// Why an old generation of the directory is still there, as it was last reported.
    leftover_problem: RefCell<Option<String>>,
}

impl<'a> Target<'a> {
    /// With `modes`, the path is a directory.
    pub(super) fn new(path: &'a Path, modes: Option<FileModes>, args: &'a Delivery, label: &'static str) -> Self {
        // The link is what is replaced in a directory, so it takes the place of the file.
        let pending = PendingReload::load(if modes.is_some() { path.join(CURRENT_LINK) } else { path.to_owned() });
        let (directory, is_reload_due) = (modes.map(|modes| Directory::new(path, modes)), Cell::new(pending.is_due()));
        Self {
            path,
            args,
            label,
            directory,
            is_reload_due,
            pending,
            sent: RefCell::default(),
            leftover_problem: RefCell::default(),
        }
    }

    fn read_current(&self) -> Option<Vec<u8>> {
        match &self.directory {
            Some(directory) => directory.read_current().map(|files| files.encode()),
            None => read_regular_file(self.path),
        }
    }

    fn has_contents(&self, contents: &[u8]) -> bool {
        self.read_current().as_ref().or(self.sent.borrow().as_ref()).is_some_and(|there| there == contents)
    }

    pub(super) fn is_in_effect(&self, contents: &[u8]) -> bool {
        self.has_contents(contents) && !self.is_reload_due.get()
    }

    pub(super) fn read_last_good(&self) -> Option<Vec<u8>> {
        [self.pending.read_former(), self.read_current()].into_iter().flatten().find(|bytes| !bytes.is_empty())
    }

    /// Writes the contents if they differ and pass `--check`.
    pub(super) async fn write(&self, contents: &[u8]) -> Result<(), CliError> {
        let is_same = self.has_contents(contents);
        let Some(directory) = &self.directory else {
            return if is_same { Ok(()) } else { self.write_file(contents).await };
        };
        if !is_same {
            let files =
                FileSet::decode(contents).ok_or_else(|| CliError::other("the saved copy of the files is damaged"))?;
            // Leftovers may take up the space that we need. A problem that lasts is reported below.
            self.tidy().ok();
            let generation = directory.stage(&files)?;
            self.run_check(|| Ok(generation.path().to_owned())).await?;
            self.replace(|| generation.commit())?;
        }
        self.tidy()
    }

    /// Finishes a directory's last update. A new link makes a reload due, because the program could not see that file
    /// before.
    pub(super) fn tidy(&self) -> Result<(), CliError> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let problem = directory.tidy(|| self.is_reload_due.set(true))?.map(|error| error.message());
        if self.leftover_problem.replace(problem.clone()) != problem
            && let Some(problem) = problem
        {
            print_note(&format!("{}: warning: cannot remove {problem}", self.label));
        }
        Ok(())
    }

    async fn write_file(&self, contents: &[u8]) -> Result<(), CliError> {
        if is_stdout(self.path) && self.args.check.is_none() {
            let mut stdout = std::io::stdout();
            stdout.write_all(contents).and_then(|()| stdout.flush()).map_err(|error| CliError::io("stdout", &error))?;
            self.sent.replace(Some(contents.to_vec()));
            self.is_reload_due.set(true);
            return Ok(());
        }
        let mut new_file = NewFile::create(self.path, contents, self.args)?;
        self.run_check(|| new_file.find_path()).await?;
        self.replace(|| new_file.commit(self.label))?;
        self.sent.replace(is_special(self.path).then(|| contents.to_vec()));
        Ok(())
    }

    async fn run_check(&self, find_candidate: impl FnOnce() -> Result<PathBuf, CliError>) -> Result<(), CliError> {
        let Some(check) = &self.args.check else { return Ok(()) };
        // The path is an argument, so the shell never interprets it.
        let (script, candidate) = (check.replace("{}", "\"$1\""), find_candidate()?);
        self.run_command(&["sh".into(), "-c".into(), script.into(), "sh".into(), candidate.into()], "the check").await
    }

    /// Saves the former contents, commits the new ones, and makes a reload due.
    fn replace(&self, commit: impl FnOnce() -> Result<(), CliError>) -> Result<(), CliError> {
        let has_reader =
            self.args.signal.is_some() || !self.args.command.is_empty() || self.args.rollout.rolling.is_some();
        if has_reader && let Err(error) = self.pending.save_former(|| self.read_current()) {
            print_note(&format!(
                "{}: warning: a failed reload may be forgotten on exit: {}",
                self.label,
                error.message()
            ));
        }
        commit()?;
        if has_reader {
            self.pending.set_due_attribute();
        }
        self.is_reload_due.set(true);
        Ok(())
    }

    /// Call it once the program has taken the file.
    pub(super) fn forget_former(&self) {
        self.pending.clear();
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
        let Some(path) = &self.args.pid_file else {
            return Ok(());
        };
        let shown = path.display().to_string();
        let text = tenure_env::read_small_text(path).map_err(|error| CliError::io(&shown, &error))?;
        // PostgreSQL writes further lines.
        let pid = text
            .trim()
            .lines()
            .next()
            .unwrap_or_default()
            .trim_end()
            .parse()
            .ok()
            .filter(|pid| *pid > 0)
            .and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| CliError::other(format!("{shown} does not contain a process ID")))?;
        send(pid).map_err(|error| CliError::io(&shown, &error.into()))
    }

    async fn run_command(&self, words: &[OsString], shown: &str) -> Result<(), CliError> {
        let mut command = start_command(words).await?;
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

/// Only the terminal's foreground process group may read it, as sudo does for a password. So the command joins our
/// group if that is the one. In either group, its warden stops its whole process tree.
async fn start_command(words: &[OsString]) -> Result<WrappedCommand, CliError> {
    let null = File::open("/dev/null").map_err(|error| CliError::io("/dev/null", &error))?;
    // After `unshare --pid`, our group has no id. Then `tcgetpgrp` fails, and `getpgrp` must not be called.
    if !File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal).map_or(true, |group| group == getpgrp())) {
        return WrappedCommand::start_in_new_group(words, std::iter::empty(), null.into(), GRACE).await;
    }
    let start = || {
        // The command inherits our standard input, and must not use it up.
        let stdin = std::io::stdin().as_fd().try_clone_to_owned()?;
        dup2_stdin(&null)?;
        let started = WrappedCommand::start(words, &[], GRACE, NO_DEADLINE);
        dup2_stdin(stdin)?;
        started
    };
    start().map_err(|error| CliError::io("start the command", &error))
}

/// Starting a command in our process group installs handlers for signals such as SIGHUP, which must still end us.
pub(super) fn listen_for_stop() -> Result<Signals, CliError> {
    if File::open("/dev/tty").is_ok() { Signals::listen() } else { Signals::listen_for_stop() }
}
