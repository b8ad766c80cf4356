//! The table of namespaces: looks them up, and creates, changes and deletes them.
//!
//! Invariant: every operation on a handle to a deleted namespace is refused, even if a new one of that name has been
//! created.

use super::core::Namespace;
use super::{Answer, Context, Header, NamespaceTable, ReadOptions, Service};
use crate::machine::{OWNERS_FEATURE_LEVEL, Stats, View};
use crate::model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use crate::model::{
    Caller, Command, Failure, NamespaceCommand, NamespaceId, NamespaceLimits, Need, Rejection, Reply, Revision,
};
use std::sync::Arc;

/// A namespace's current usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamespaceUsage {
    pub keys: u64,
    pub leases: u64,
    /// The bytes that count against the quota.
    pub bytes: u64,
    pub revision: Revision,
    pub compacted_revision: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamespaceInfo {
    pub name: Arc<str>,
    pub limits: NamespaceLimits,
    pub hosts: Vec<String>,
    pub usage: NamespaceUsage,
    /// The namespace was found damaged and is read-only.
    pub is_stopped: bool,
}

/// A namespace's limits, and the host names by which clients reach it.
pub type NamespaceSettings = (NamespaceLimits, Vec<String>);

impl NamespaceInfo {
    fn new(name: Arc<str>, hosts: Vec<String>, view: &View) -> Self {
        let stats = view.stats();
        let usage = NamespaceUsage {
            keys: stats.keys,
            leases: stats.leases,
            bytes: stats.used_bytes,
            revision: view.revision(),
            compacted_revision: view.compacted_revision(),
        };
        Self { name, limits: view.limits(), hosts, usage, is_stopped: view.is_stopped() }
    }
}

/// Records the namespace in the audit trail.
fn audit_namespace(context: &Context, name: &str) {
    if let Some(trail) = &context.trail {
        trail.add_namespace_target(name);
    }
}

impl NamespaceTable<'_> {
    /// Looks up a namespace by name. Tries again after a barrier, since this member may not know a new one yet.
    pub(super) async fn find(self, name: &str, context: &Context) -> Result<Option<Service>, Failure> {
        if name == DEFAULT_NAME {
            return Ok(Some(self.service.default_namespace_handle()));
        }
        if let Some(service) = self.find_locally(name) {
            return Ok(Some(service));
        }
        self.core.read_barrier(context).await?;
        Ok(self.find_locally(name))
    }

    /// Like `find`, but fails with `NamespaceNotFound`.
    async fn require(self, name: &str, context: &Context) -> Result<Service, Failure> {
        self.find(name, context).await?.ok_or_else(|| self.not_found_error(name, &context.caller))
    }

    /// The error for an unknown namespace. Callers without the right to administer get that error first, so they cannot
    /// probe which namespaces exist.
    pub(super) fn not_found_error(self, name: &str, caller: &Caller) -> Failure {
        let allowed = self.core.cluster_view().check_access(caller, &Need::Administer);
        allowed.err().unwrap_or_else(|| Rejection::NamespaceNotFound(name.to_owned())).into()
    }

    fn find_locally(self, name: &str) -> Option<Service> {
        let id = self.core.cluster_view().find_namespace_id(name)?;
        self.make_handle(id, name)
    }

    fn make_handle(self, id: NamespaceId, name: &str) -> Option<Service> {
        if id == DEFAULT_ID {
            return Some(self.service.default_namespace_handle());
        }
        let readers = self.core.parts().consensus.readers();
        let reader = readers.get(id)?;
        let share = self.state.get_or_insert(id, |id| readers.get(id).is_some());
        let core = Arc::new(self.core.with_namespace(Namespace { id, name: name.into(), reader, share }));
        Some(Service { core, state: Arc::clone(&self.service.state) })
    }

    /// Looks up a namespace by id, which is how members refer to it.
    pub(super) fn find_by_id(self, id: NamespaceId) -> Result<Service, Rejection> {
        let missing = || Rejection::NamespaceNotFound(id.to_string());
        if id == DEFAULT_ID {
            return Ok(self.service.default_namespace_handle());
        }
        let name = self.core.cluster_view().name_of_namespace(id).ok_or_else(missing)?;
        self.make_handle(id, &name).ok_or_else(missing)
    }

    /// Returns a handle on the namespace that has the caller's account.
    pub(crate) fn find_caller_namespace(self, caller: &Caller) -> Service {
        match caller.account().map_or(DEFAULT_ID, |account| account.namespace) {
            id if id == self.core.namespace.id => self.service.clone(),
            id => self.find_by_id(id).unwrap_or_else(|_| self.service.clone()),
        }
    }

    /// Returns a handle on every namespace, `default` first.
    pub(super) fn list_handles(self) -> Vec<Service> {
        let names = self.core.cluster_view().namespaces();
        let others = names.iter().filter_map(|(name, id)| self.make_handle(*id, name));
        std::iter::once(self.service.default_namespace_handle()).chain(others).collect()
    }

    /// Whether this member knows a namespace of that name.
    #[must_use]
    pub fn contains(self, name: &str) -> bool {
        self.find_locally(name).is_some()
    }

    /// Returns the name of the namespace that has this lower-case host name.
    #[must_use]
    pub fn find_by_host(self, host: &str) -> Option<Arc<str>> {
        self.core.cluster_view().namespace_of_host(host)
    }

    /// Whether any namespace has host names of its own.
    #[must_use]
    pub fn has_hosts(self) -> bool {
        self.core.cluster_view().has_namespace_hosts()
    }

    /// Whether any namespace has become read-only because it was found damaged.
    pub(super) fn is_any_damaged(self) -> bool {
        let readers = self.core.parts().consensus.readers();
        readers.has_multiple_namespaces()
            && readers.ids().into_iter().filter_map(|id| readers.get(id)).any(|reader| reader.view().is_stopped())
    }

    /// The limits of this handle's namespace.
    pub(crate) fn own_limits(self) -> NamespaceLimits {
        self.core.view().limits()
    }

    /// The usage of this handle's namespace.
    pub(crate) fn own_stats(self) -> Stats {
        self.core.view().stats()
    }

    /// Lists all namespaces, `default` first. Requires the right to administer.
    pub async fn list(self, context: &Context, read: ReadOptions) -> Result<Answer<Vec<NamespaceInfo>>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        view.check_access(&context.caller, &Need::Administer)?;
        let readers = self.core.parts().consensus.readers();
        let default = NamespaceInfo::new(DEFAULT_NAME.into(), Vec::new(), &view);
        let others = view.namespaces().into_iter().filter_map(|(name, id)| {
            let hosts = view.hosts_of_namespace(id);
            Some(NamespaceInfo::new(name, hosts, &readers.get(id)?.view()))
        });
        Ok(Answer::new(header, std::iter::once(default).chain(others).collect()))
    }

    /// Describes a namespace to any of its users. `default` requires the right to administer.
    ///
    /// # Errors
    /// `NamespaceNotFound`, or a missing right.
    pub async fn describe(
        self,
        context: &Context,
        read: ReadOptions,
        name: &str,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        let service = self.require(name, context).await?;
        if !self.core.is_default() && self.core.namespace.id != service.core.namespace.id {
            return Err(Rejection::PermissionDenied(Need::Namespace(service.core.namespace.id)).into());
        }
        let (header, view) = service.core.read_view(context, read).await?;
        let need = if service.core.is_default() { Need::Administer } else { Need::Grant };
        view.check_access(&context.caller, &need)?;
        Ok(Answer::new(header, NamespaceInfo::new(name.into(), service.namespace_table().own_hosts(), &view)))
    }

    /// Creates a namespace. `settings` gets the defaults: the byte quota of `default`, and no other limits.
    pub async fn create(
        self,
        context: &Context,
        name: &str,
        settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        self.core.view().check_access(&context.caller, &Need::Administer)?;
        self.service.settings().ensure_feature_level(context, OWNERS_FEATURE_LEVEL).await?;
        let bytes = self.core.view().limits().bytes;
        let limits =
            NamespaceLimits { bytes, keys: None, leases: None, history_ms: None, requests: None, watches: None };
        let (limits, hosts) = settings((limits, Vec::new()));
        let create = NamespaceCommand::Create { name: name.to_owned(), limits, hosts: hosts.clone() };
        audit_namespace(context, name);
        let header = self.propose_change(context, create).await?;
        let usage = NamespaceUsage { keys: 0, leases: 0, bytes: 0, revision: 1, compacted_revision: 0 };
        Ok(Answer::new(header, NamespaceInfo { name: name.into(), limits, hosts, usage, is_stopped: false }))
    }

    /// Changes a namespace's limits and host names. `settings` gets the current ones.
    pub async fn update(
        self,
        context: &Context,
        name: &str,
        settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        self.core.view().check_access(&context.caller, &Need::Administer)?;
        let service = self.require_changeable(name, context).await?;
        // Settings that stay the same must start from their current values.
        self.core.read_barrier(context).await?;
        let (limits, hosts) = settings((service.core.view().limits(), service.namespace_table().own_hosts()));
        audit_namespace(context, name);
        let set = NamespaceCommand::Set { id: service.core.namespace.id, limits, hosts: hosts.clone() };
        let header = self.propose_change(context, set).await?;
        let info = NamespaceInfo { limits, ..NamespaceInfo::new(name.into(), hosts, &service.core.view()) };
        Ok(Answer::new(header, info))
    }

    /// Deletes a namespace and everything in it.
    pub async fn delete(self, context: &Context, name: &str) -> Result<Answer<()>, Failure> {
        self.core.view().check_access(&context.caller, &Need::Administer)?;
        let id = self.require_changeable(name, context).await?.core.namespace.id;
        audit_namespace(context, name);
        let header = self.propose_change(context, NamespaceCommand::Delete { id }).await?;
        Ok(Answer::new(header, ()))
    }

    fn own_hosts(self) -> Vec<String> {
        self.core.cluster_view().hosts_of_namespace(self.core.namespace.id)
    }

    /// Like `require`, but refuses `default`, which cannot be changed or deleted.
    async fn require_changeable(self, name: &str, context: &Context) -> Result<Service, Failure> {
        let service = self.require(name, context).await?;
        if !service.core.is_default() {
            return Ok(service);
        }
        let problem =
            "the default namespace cannot be deleted or changed; its limits come from the members' settings".to_owned();
        Err(Rejection::Invalid { field: "name".to_owned(), problem }.into())
    }

    async fn propose_change(self, context: &Context, command: NamespaceCommand) -> Result<Header, Failure> {
        let answer = self.core.propose(context, Command::Namespace(command), None).await?;
        match answer.body {
            Reply::Namespace { .. } => Ok(answer.header),
            other => Err(Failure::Fault(format!("a change of namespaces was answered with {other:?}"))),
        }
    }
}
