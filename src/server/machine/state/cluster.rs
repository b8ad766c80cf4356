//! The state that all namespaces share.
//!
//! Snapshots and hashes record it as a part of `default`'s store, so the commands that change it are applied there and
//! the result is copied here. Other namespaces see only this copy, and so never wait for `default`.

use super::auth::AuthState;
use super::namespaces::Namespaces;
use super::root::Root;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::{LogPosition, NamespaceId};

#[derive(Debug, Clone)]
pub(crate) struct ClusterState {
    pub(crate) applied: Option<LogPosition>,
    pub(crate) membership: Option<(Option<LogPosition>, Bytes)>,
    /// Log time.
    pub(crate) now_ms: u64,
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
            feature_level: root.numbers.feature_level,
            value_bytes_max: root.value_bytes_max,
            txn_limit: root.numbers.txn_limit,
            auth: root.auth.clone(),
            namespaces: root.namespaces.clone(),
        })
    }
}

/// A store's namespace id and its cluster's state. `default` and a standalone store need no scope, because they hold
/// the cluster's state themselves.
#[derive(Debug, Clone)]
pub(crate) struct NamespaceScope {
    pub(crate) namespace: NamespaceId,
    pub(crate) cluster: Arc<ClusterState>,
}
