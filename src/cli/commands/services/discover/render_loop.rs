//! Keeps a file rendered from a template, and notifies a program when it changes.
//!
//! Invariant: the file is always complete. If rendering or writing fails, the file stays as it was and the error is
//! reported.

use crate::args::Discover;
use crate::commands::listing::format_count;
use crate::commands::templates;
use crate::commands::templates::target::{notify_program, replace_file};
use crate::env::host_time;
use crate::exit::CliError;
use crate::session::print_note;
use std::path::Path;
use std::time::Duration;
use tenure_client::internal::discover::InstanceList;
use tokio::sync::watch;

/// A burst of changes delays rendering by at most this many debounce intervals.
const DEBOUNCE_MAX: u32 = 10;
/// Initial delay before a failed notification is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct RenderedFile<'a> {
    pub(super) args: &'a Discover,
    pub(super) template: &'a Path,
    pub(super) file: &'a Path,
}

impl RenderedFile<'_> {
    /// Re-renders the file after each change and notifies the program. Returns only with an error.
    pub(super) async fn keep_updated(&self, mut rosters: watch::Receiver<Option<InstanceList>>) -> CliError {
        let mut again = RETRY_DELAY;
        let mut is_due = false;
        loop {
            if !self.wait_for_debounced_change(&mut rosters, is_due.then_some(again)).await {
                return CliError::other("the watch for changes stopped unexpectedly");
            }
            let roster = rosters.borrow_and_update().clone().unwrap_or_default();
            match self.write_if_changed(&roster).await {
                Ok(has_changed) => is_due |= has_changed,
                Err(error) => {
                    print_note(&format!("discover: {}; leaving {} unchanged", error.message(), self.file.display()))
                }
            }
            if is_due {
                match self.notify_program().await {
                    Ok(()) => (is_due, again) = (false, RETRY_DELAY),
                    Err(error) => {
                        print_note(&format!("discover: {}; retrying", error.message()));
                        again = (again * 2).min(RETRY_DELAY_MAX);
                    }
                }
            }
        }
    }

    /// Waits until a burst of changes has settled, or until `due` elapses. Returns false if the channel is closed.
    async fn wait_for_debounced_change(
        &self,
        rosters: &mut watch::Receiver<Option<InstanceList>>,
        due: Option<Duration>,
    ) -> bool {
        let first = match due {
            Some(due) => tokio::time::timeout(due, rosters.changed()).await,
            None => Ok(rosters.changed().await),
        };
        match first {
            Err(_) => return true,
            Ok(Err(_)) => return false,
            Ok(Ok(())) => {}
        }
        let latest = host_time() + self.args.debounce * DEBOUNCE_MAX;
        loop {
            rosters.mark_unchanged();
            let quiet = self.args.debounce.min(latest.saturating_sub(host_time()));
            match tokio::time::timeout(quiet, rosters.changed()).await {
                Err(_) => return true,
                Ok(changed) if changed.is_err() => return false,
                Ok(_) => {}
            }
        }
    }

    /// Renders the file once, and notifies the program if it changed.
    pub(super) async fn update_once(&self, roster: &InstanceList) -> Result<(), CliError> {
        if self.write_if_changed(roster).await? { self.notify_program().await } else { Ok(()) }
    }

    /// Renders the template into the file. Returns whether the file changed.
    async fn write_if_changed(&self, roster: &InstanceList) -> Result<bool, CliError> {
        for name in &self.args.services {
            let count = roster.addressable_instances(name).count();
            if count < self.args.at_least {
                return Err(CliError::other(format!(
                    "{name} has {}, but needs at least {}",
                    format_count(count as u64, "instance", "instances"),
                    self.args.at_least
                )));
            }
        }
        replace_file(self.file, &templates::render_instances(self.template, &self.args.services, roster)?, None).await
    }

    async fn notify_program(&self) -> Result<(), CliError> {
        notify_program(self.args.signal.zip(self.args.pid_file.as_deref()), &self.args.command).await
    }
}
