//! What every command needs to work in a shell: its session with the cluster, output, exit codes, signals, child
//! processes and file formats. `tenure-agent` and `tenure-commands` are built on it.
//!
//! Invariant: data goes to stdout, and everything else to stderr. This crate must not know any command, or how a member
//! works.

pub mod args;
pub mod atomic_file;
pub mod client;
pub mod completion;
pub mod exit;
pub mod folders;
pub mod formats;
pub mod listing;
pub mod output;
pub mod pages;
pub mod parse_time;
pub mod runtime;
pub mod session;
pub mod signals;
pub mod stored_schema;
pub mod temp_dir;
pub mod warden;
