//! The background tasks that `node` owns, one in each file. `start::wiring` starts most of them, and they end at
//! shutdown.

pub(super) mod announce_urls;
pub(super) mod audit_writer;
pub(super) mod cluster_log;
pub(super) mod disk_watch;
pub(super) mod jwt_keys;
pub(super) mod memory_watch;
pub mod reload;
pub mod rescue;
pub(super) mod sampler;
pub(crate) mod start_check;
pub(super) mod systemd;
