//! The commands that move many keys in or out: to and from files, and from a running etcd.

mod etcd;
pub(crate) mod export;
pub(crate) mod import;
pub(super) mod manifests;
pub(super) mod refusals;
