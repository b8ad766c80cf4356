//! What several test suites share: a REST client, the checkers of histories, and access to this machine's ports, mounts
//! and processes. It must not depend on the server, so that it can check it.
#![allow(
    clippy::print_stderr,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test harness: it reports to the terminal, fails by panics and reads the real clock"
)]

pub mod act;
pub mod check;
pub mod http;
pub mod linear;
pub mod mount;
pub mod op;
pub mod ports;
pub mod ps;
pub mod settings;
pub mod skip;
pub mod sockets;
pub mod zeros;
