//! The arguments that all commands share. Doc comments on clap items are the help texts.

mod global;
mod shared;

pub use global::*;
pub use shared::*;
