//! `render` and `discover --template`: keep a file up to date from a template, or a directory from a prefix, and reload
//! the program that reads it.
//!
//! Invariant: on any error the last good file stays, and the error is reported once.

mod at_least;
mod directory;
mod file_set;
mod generation;
mod jinja;
mod pending;
mod replace;
mod source;
mod state_file;
mod target;
mod written;

use super::rolling::{Beginning, Change, Fleet, Program, Setback, Source, Version};
use crate::args::{Delivery, Render};
use file_set::FileModes;
use source::{Input, RenderJob, Renderer};
use std::path::Path;
use std::time::Duration;
use target::{Target, listen_for_stop};
use tenure_client::internal::mirror::RETRY_DELAY;
use tenure_dial::internal::Backoff;
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, print_note};
use tenure_shell::signals::{Signals, signal_exit_code};

const RELOAD_DELAY_MAX: Duration = Duration::from_secs(60);

pub async fn render(session: &mut Session, args: &Render) -> Result<(), CliError> {
    let input = match (&args.template, args.prefix.as_deref().unwrap_or_default()) {
        (Some(path), _) => {
            // Waiting would not help with a mistyped path.
            std::fs::metadata(path).map_err(|error| CliError::io(&path.display().to_string(), &error))?;
            Input::Template(path)
        }
        (None, prefix) if prefix.is_empty() || prefix.ends_with('/') => {
            Input::Prefix(prefix, FileModes { plain: args.delivery.mode, secret: args.secret_mode })
        }
        (None, _) => return Err(CliError::Usage("--prefix must end in a slash, as in shop/".to_owned())),
    };
    session.reject_curl("render")?;
    session.client.keep_serving();
    deliver(session, &RenderJob { input, services: &[], label: "render" }, &args.delivery).await
}

pub(super) async fn render_services(
    session: &mut Session,
    path: &Path,
    services: &[String],
    args: &Delivery,
) -> Result<(), CliError> {
    deliver(session, &RenderJob { input: Input::Template(path), services, label: "discover" }, args).await
}

async fn deliver(session: &mut Session, job: &RenderJob<'_>, args: &Delivery) -> Result<(), CliError> {
    session.client.repeat_reads();
    let fleet = Fleet::new(&args.rollout, job.label, &session.client)?;
    let mut renderer = Renderer::new(session, job, args);
    let Some(file) = &args.to else {
        let text = renderer.render().await?;
        return session.out.print_value(&text);
    };
    let is_same_file = |path| {
        std::fs::canonicalize(file).is_ok_and(|file| std::fs::canonicalize(path).is_ok_and(|other| other == file))
    };
    let modes = match job.input {
        Input::Template(path) if is_same_file(path) => {
            return Err(CliError::Usage("--to names the template itself: choose another file".to_owned()));
        }
        Input::Prefix(..) if file.exists() && !file.is_dir() => {
            return Err(CliError::Usage("with --prefix, --to must be a directory".to_owned()));
        }
        Input::Template(_) => None,
        Input::Prefix(_, modes) => Some(modes),
    };
    let target = Target::new(file, modes, args, job.label);
    if args.once {
        let text = renderer.render().await?;
        let update = async {
            target.write(&text).await?;
            renderer.record_if_written();
            target.reload_if_due().await.inspect(|()| target.forget_former())
        };
        return Reloaded { target: &target, signals: listen_for_stop()? }.supervise(update).await?;
    }
    // Finish the update of a killed run, even if no member responds. The first write reports a failure.
    target.tidy().ok();
    let mut program = Reloaded { target: &target, signals: listen_for_stop()? };
    let mut updater = Updater { renderer, job, target: &target, problem: None };
    let Some(fleet) = fleet else {
        return Err(program.supervise(Box::pin(updater.keep_updated())).await?);
    };
    let current = program.supervise(Box::pin(updater.find_first_version(&fleet))).await??;
    Err(fleet.follow(&mut updater, &mut program, Beginning::Running(current)).await)
}

#[derive(PartialEq)]
enum Problem {
    Outage,
    Other(String),
}

struct Updater<'a> {
    renderer: Renderer<'a>,
    job: &'a RenderJob<'a>,
    target: &'a Target<'a>,
    /// What kept the last update from being made.
    problem: Option<Problem>,
}

impl Updater<'_> {
    fn report(&mut self, error: Option<&CliError>) {
        let problem = error.map(|error| match error {
            CliError::Client(error) if error.is_transient() => Problem::Outage,
            error => Problem::Other(error.message()),
        });
        let (label, file) = (self.job.label, self.target.path.display());
        match (error, &self.problem) {
            _ if problem == self.problem => {}
            (Some(error), _) => {
                let hint = error.hint().map(|hint| format!(" ({hint})")).unwrap_or_default();
                print_note(&format!("{label}: not current: {}{hint}; leaving {file} unchanged", error.message()));
            }
            (None, Some(Problem::Outage)) => print_note(&format!("{label}: the members are responding again")),
            (None, _) => print_note(&format!("{label}: {file} can be updated again")),
        }
        self.problem = problem;
    }

    /// Returns only if the first file's prefix has no keys, or if the cluster refuses `discover`. `render` waits for its
    /// rights instead.
    async fn keep_updated(&mut self) -> CliError {
        let mut backoff = Backoff::new(RETRY_DELAY * 2, RELOAD_DELAY_MAX);
        let mut has_file = self.target.read_last_good().is_some();
        loop {
            let update = async { self.target.write(&self.renderer.render().await?).await };
            match update.await {
                Err(CliError::Client(error))
                    if !self.job.services.is_empty() && !self.renderer.should_retry(&error) =>
                {
                    return error.into();
                }
                Err(error) if !has_file && self.renderer.is_mistyped(&error) => return error,
                updated => {
                    has_file |= updated.is_ok();
                    self.renderer.record_if_written();
                    self.report(updated.err().as_ref());
                }
            }
            if let Err(error) = self.target.reload_if_due().await {
                print_note(&format!("{}: {}; retrying", self.job.label, error.message()));
                tokio::time::timeout(backoff.next_pause(), self.wait_for_change()).await.ok();
            } else {
                self.target.forget_former();
                backoff.reset();
                self.wait_for_change().await;
            }
        }
    }

    async fn try_read(&mut self) -> Result<Version<Vec<u8>>, CliError> {
        // A rollout may not write again, so this is what restores a link that somebody has removed.
        self.target.tidy().ok();
        let text = self.renderer.render().await?;
        self.renderer.build_version(text).await
    }

    /// Fails only if the first file's prefix has no keys.
    async fn find_first_version(&mut self, fleet: &Fleet<'_>) -> Result<Version<Vec<u8>>, CliError> {
        loop {
            if let Some(value) = self.target.read_last_good() {
                return Ok(Version { value, change: Change::default(), origin: None });
            }
            // Without a file, the program is not serving yet, so the first one takes no turn.
            let newest = self.try_read().await;
            let safer = fleet.find_safer_start(self, newest.as_ref().ok()).await;
            if safer.is_none() && newest.as_ref().is_err_and(|error| self.renderer.is_mistyped(error)) {
                return newest;
            }
            self.report(newest.as_ref().err());
            if let Some(first) = safer.or(newest.ok()) {
                let written = self.target.write(&first.value).await;
                self.report(written.as_ref().err());
                if written.is_ok() {
                    return Ok(first);
                }
            }
            self.wait_for_change().await;
        }
    }
}

impl Source<Vec<u8>> for Updater<'_> {
    fn source_hash(&self) -> u32 {
        self.renderer.source
    }

    async fn read(&mut self) -> Option<Version<Vec<u8>>> {
        let read = self.try_read().await;
        self.report(read.as_ref().err());
        read.ok()
    }

    async fn read_at(&mut self, revision: i64) -> Result<Version<Vec<u8>>, CliError> {
        self.renderer.render_at(revision).await
    }

    async fn wait_for_change(&mut self) {
        if let Some(outage) = self.renderer.wait_for_change().await {
            self.report(Some(&outage));
        }
    }

    fn list_again(&mut self) {
        self.renderer.list_again();
    }

    fn is_in_effect(&self, contents: &Vec<u8>) -> bool {
        self.target.is_in_effect(contents)
    }
}

/// The program that reads the file.
struct Reloaded<'a> {
    target: &'a Target<'a>,
    signals: Signals,
}

impl Program<Vec<u8>> for Reloaded<'_> {
    async fn start(&mut self, contents: &Vec<u8>) -> Result<(), Setback> {
        let target = self.target;
        let update = async {
            target.write(contents).await?;
            target.reload_if_due().await
        };
        self.supervise(update).await?.map_err(Setback::from_error)
    }

    async fn supervise<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Setback> {
        tokio::select! {
            // Ctrl-C also ends a command on the terminal, which must not count as a failed reload.
            biased;
            stop = self.signals.next() => Err(Setback::Stopped(CliError::SilentExit(signal_exit_code(stop)))),
            done = work => Ok(done),
        }
    }

    fn keep(&mut self, _version: &Version<Vec<u8>>) -> Result<(), Setback> {
        self.target.require_running_process().map_err(Setback::from_error)?;
        self.target.forget_former();
        Ok(())
    }
}
