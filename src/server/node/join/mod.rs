//! How a member without data gets into a cluster, and how the others let it in. `forming` leads through the steps. It
//! must not know the keys that the cluster stores.

pub(super) mod client;
mod discovery;
pub(super) mod forming;
pub(super) mod progress;
pub(super) mod second_cluster;
pub(super) mod secret;
pub(super) mod server;
pub(super) mod waiting;
pub(super) mod wrong_cluster;
