//! The clients that the command line and the tests use: those of `tenure-shell`, and one for etcd's API, for copying
//! from an etcd.
//!
//! Outside these modules and the crate `tenure-client`, only the CLI's benchmark, `node::tasks::jwt_keys` and the backup's
//! bucket connections may use reqwest (`tests/tidy` checks this). It must not know the service, the state machine,
//! terminals or exit codes.

pub(crate) mod direct;
pub mod etcd;
pub(crate) mod replies;

pub use tenure_shell::client::*;
