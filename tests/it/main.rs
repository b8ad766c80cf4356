//! Integration tests that run the real binary and talk to it over its real ports. There is one module for each topic,
//! and `support` starts the members.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a test harness: it fails by panics, starts threads and reports to the terminal"
)]

mod auth;
mod backups;
mod cli;
mod cluster;
mod coordination;
mod etcd;
mod extremes;
mod groups;
#[cfg(target_os = "linux")]
mod memory;
mod namespaces;
mod node;
mod openapi;
mod released;
mod rest;
mod support;
mod sweeps;
mod watch;
