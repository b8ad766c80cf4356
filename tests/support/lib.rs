//! What several test suites share: servers and clusters, their clients, the checkers of histories, and access to this
//! machine's ports, mounts and processes. It must not depend on the server, so that it can check it.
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
pub mod member;
pub mod members;
pub mod mount;
pub mod node;
pub mod op;
pub mod ports;
pub mod process;
pub mod proxy;
pub mod ps;
pub mod recordings;
pub mod rest_client;
pub mod run;
pub mod settings;
pub mod skip;
pub mod sockets;
pub mod strace;
pub mod wait;
pub mod zeros;
