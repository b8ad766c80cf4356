//! The commands that run beside a program, and deliver the store's data to it or register it.
//!
//! Each reader takes a state from the client's `Mirror`, turns it into its output, and gives that to a sink: a process,
//! a file, standard output or DNS clients. Invariant: a reader that keeps its last good output says that it is not
//! current. This crate must not know how a member works.

pub mod args;
mod cache_file;
mod feed;
mod health_probe;
mod rolling;
mod run;
mod services;
mod templates;
mod watch;

pub use feed::Feed;
pub use run::run;
pub use services::discover::discover;
pub use services::dns::serve_dns;
pub use services::maintenance::change_maintenance;
pub use services::register::register;
pub use templates::render;
pub use watch::{format_event, watch};
