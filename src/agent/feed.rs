//! The events for commands that pass each one on, such as `watch`. This module must not know what is done with them.

use tenure_client::internal::follow::{Follower, Position, Update};
use tenure_client::internal::mirror::{Contents, State};
use tenure_shell::client::{Error, WatchUpdate};
use tenure_shell::session::print_note;

/// A follower that says on standard error when it is not current, and when it is again.
pub struct Feed {
    follower: Box<Follower>,
    /// The command's name, which begins each message.
    label: &'static str,
    is_current: bool,
    /// The keys that exist, if vanished ones are reported.
    state: Option<State>,
}

impl Feed {
    pub fn new(label: &'static str, follower: Follower) -> Self {
        Self { follower: Box::new(follower), label, is_current: true, state: None }
    }

    /// Ends the listing after a reset with a delete for each key that it lacks, in place of `Synced`.
    pub(crate) fn report_vanished_keys(&mut self) {
        self.state = Some(State::new(Contents::Names, false));
    }

    pub(crate) fn position(&self) -> Option<Position> {
        self.follower.position()
    }

    /// Cancel safe.
    pub async fn next(&mut self) -> Result<WatchUpdate, Error> {
        let label = self.label;
        let update = loop {
            match self.follower.next_update().await? {
                Update::Watched(update) => break update,
                Update::Probed(result) => match (std::mem::replace(&mut self.is_current, result.is_ok()), result) {
                    (true, Err(error)) => print_note(&format!("{label}: not current; still trying: {error}")),
                    (false, Ok(())) => print_note(&format!("{label}: current again")),
                    _ => {}
                },
            }
        };
        if let Some(error) = self.follower.take_disconnect_error().filter(|_| self.is_current) {
            print_note(&match &error {
                Error::NoAnswer { endpoint, .. } => {
                    format!("{label}: lost the connection to {endpoint} and reconnected")
                }
                _ => format!("{label}: reconnected after an interruption ({error})"),
            });
        }
        if let WatchUpdate::Reset(revision) = &update {
            print_note(&format!(
                "{label}: the missed changes were compacted, or the store was replaced; continuing with the state \
                 as of revision {revision}"
            ));
        }
        let deletes = self.state.as_mut().map(|state| state.apply(&update, &self.follower)).unwrap_or_default();
        Ok(if deletes.is_empty() { update } else { WatchUpdate::Events(deletes) })
    }
}
