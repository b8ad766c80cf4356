//! What the command line and the tests need from the server besides its public API.
//!
//! **This module is not offered to other programs.** Anything in it may change or go away in any release.

pub use crate::node::config::settings::Settings;

use crate::backup::{Catalog, Image};
use crate::node::config::ConfigError;
use crate::node::{self, NodeError};

/// Runs one member until it is told to stop. `reread` is called on every SIGHUP.
///
/// # Errors
/// If the member cannot start.
pub fn run_member(
    settings: Settings,
    reread: impl Fn() -> Result<Settings, ConfigError> + Send + Sync + 'static,
) -> Result<(), NodeError> {
    node::run_with_settings(settings, Box::new(reread))
}

/// Returns the first log time that can be restored from this image, if there is one yet.
#[must_use]
pub fn first_restorable_ms(catalog: &Catalog, image: &Image) -> Option<u64> {
    catalog.first_restorable_ms(image)
}
