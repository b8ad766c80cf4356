//! The state that all namespaces share.
//!
//! Snapshots and hashes record it as a part of `default`'s store, so the commands that change it are applied there and
//! the result is copied here. Other namespaces see only this copy, and so never wait for `default`.

use super::auth::AuthState;
use super::clock::Clock;
use super::namespaces::Namespaces;
use super::root::Root;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::log::Batch;
use tenure_model::{LogPosition, LogTime, NamespaceId};

#[derive(Debug, Clone)]
pub(crate) struct ClusterState {
    pub(crate) applied: Option<LogPosition>,
    pub(crate) membership: Option<(Option<LogPosition>, Bytes)>,
    /// The elapsed time of `default`, which every entry advances.
    pub(crate) now_ms: u64,
    pub(crate) clock: Clock,
    pub(crate) feature_level: u32,
    pub(crate) value_bytes_max: Option<u64>,
    pub(crate) txn_limit: Option<u64>,
    /// The users and roles of `default`. Those with the role `root` may do anything in every namespace, and guests
    /// have roles in some.
    pub(crate) auth: AuthState,
    pub(crate) namespaces: Namespaces,
}

impl ClusterState {
    pub(crate) fn from_default_store(root: &Root) -> Arc<Self> {
        Arc::new(Self {
            applied: root.applied,
            membership: root.membership.clone(),
            now_ms: root.numbers.now_ms,
            clock: root.clock.clone(),
            feature_level: root.numbers.feature_level,
            value_bytes_max: root.value_bytes_max,
            txn_limit: root.numbers.txn_limit,
            auth: root.auth.clone(),
            namespaces: root.namespaces.clone(),
        })
    }

    pub(crate) fn log_time(&self) -> LogTime {
        self.clock.read_for_log(self.now_ms)
    }

    /// Whether every store must take part in this entry, so that an idle one knows when the clock has stepped.
    pub(crate) fn is_clock_changed_by(&self, batch: &Batch) -> bool {
        self.clock.is_changed_by(self.now_ms, batch, self.feature_level)
    }
}

/// A store's namespace id and its cluster's state. `default` and a standalone store need no scope, because they hold
/// the cluster's state themselves.
#[derive(Debug, Clone)]
pub(crate) struct NamespaceScope {
    pub(crate) namespace: NamespaceId,
    pub(crate) cluster: Arc<ClusterState>,
}
