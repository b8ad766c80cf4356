//! A value that is kept up to date, with what is known about its age. It must not know where the value comes from.

use crate::internal::freshness::Contact;
use crate::internal::time::Instant;
use crate::{Error, Result};
use std::ops::{Deref, DerefMut};
use std::time::Duration;
use tokio::sync::watch;

/// Whether a [`Live`] value is current.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// Whether the cluster answered the last check. There is one at least every two seconds.
    pub connected: bool,
    /// Whether the cluster answers, and the value is what it stores. This is false while a last good value is kept in
    /// place of keys that are gone or do not fit, and for a value that comes from its file.
    pub current: bool,
    /// The time since the cluster last confirmed the value, which is normally a few seconds at most. It also grows while
    /// the last good value is kept in place of what is stored. It is `None` for a value that comes from its file.
    pub age: Option<Duration>,
}

/// A configuration or a list of instances. It has all methods of tokio's [`watch::Receiver`], such as `borrow`.
#[derive(Debug, Clone)]
pub struct Live<T> {
    pub(crate) receiver: watch::Receiver<T>,
    pub(crate) contact: watch::Receiver<Contact>,
}

impl<T> Live<T> {
    /// Returns whether the value is current.
    #[must_use]
    pub fn status(&self) -> Status {
        let (contact, is_updated) = (*self.contact.borrow(), self.contact.has_changed().is_ok());
        let (connected, current) = (contact.is_connected && is_updated, contact.is_current() && is_updated);
        Status { connected, current, age: contact.confirmed_at.map(Instant::elapsed) }
    }

    /// Waits until [`Status::connected`] or [`Status::current`] has changed since the last call.
    ///
    /// # Errors
    /// The value is no longer updated, for example because the permission to read it was taken away.
    pub async fn status_changed(&mut self) -> Result<Status> {
        self.contact.changed().await.map_err(no_longer_updated)?;
        Ok(self.status())
    }
}

pub(crate) fn no_longer_updated(_: watch::error::RecvError) -> Error {
    Error::other("the value is no longer updated")
}

impl<T> Deref for Live<T> {
    type Target = watch::Receiver<T>;

    fn deref(&self) -> &Self::Target {
        &self.receiver
    }
}

impl<T> DerefMut for Live<T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.receiver
    }
}
