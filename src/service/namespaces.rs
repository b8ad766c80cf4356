//! Namespaces: a service for each, and which there are.
//!
//! Invariants: a service of a namespace reads, writes and watches nothing else; one whose namespace has ended is refused
//! everything, also if another of its name has been made.

use super::shares::Share;
use super::{Answer, Context, ReadOptions, Service};
use crate::machine::{Reader, Stats, View};
use crate::model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use crate::model::{
    Caller, Command, Failure, NamespaceCommand, NamespaceId, NamespaceLimits, Need, Rejection, Reply, Revision,
};
use crate::watch::Hub;
use std::sync::Arc;

/// A namespace other than the default one.
#[derive(Debug)]
pub(super) struct Space {
    id: NamespaceId,
    name: Arc<str>,
    pub(super) reader: Reader,
    pub(super) share: Arc<Share>,
}

/// What a namespace has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamespaceUsage {
    pub keys: u64,
    pub leases: u64,
    /// As its quota counts them.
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
    /// Something was found broken in it, and it is only read.
    pub is_stopped: bool,
}

/// What a namespace may have, and by which host names its clients reach it.
pub type NamespaceSettings = (NamespaceLimits, Vec<String>);

impl NamespaceInfo {
    fn of(name: Arc<str>, hosts: Vec<String>, view: &View) -> Self {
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

/// For the audit log.
fn note(context: &Context, name: &str) {
    if let Some(trail) = &context.trail {
        trail.namespace(name);
    }
}

impl Service {
    pub(super) fn namespace_id(&self) -> NamespaceId {
        self.space.as_ref().map_or(DEFAULT_ID, |space| space.id)
    }

    /// Its name; `None` for the default one.
    #[must_use]
    pub fn namespace(&self) -> Option<&Arc<str>> {
        self.space.as_ref().map(|space| &space.name)
    }

    pub(crate) fn limits(&self) -> NamespaceLimits {
        self.newest().limits()
    }

    pub(crate) fn stats(&self) -> Stats {
        self.newest().stats()
    }

    /// Of the default namespace, whose users and roles are the cluster's.
    pub(super) fn in_default(&self) -> Self {
        Self { inner: Arc::clone(&self.inner), space: None }
    }

    /// The service of a namespace. One that was made a moment ago may not be known to this member yet.
    pub(super) async fn find(&self, name: &str, context: &Context) -> Result<Option<Self>, Failure> {
        if name == DEFAULT_NAME {
            return Ok(Some(self.in_default()));
        }
        if let Some(service) = self.within_here(name) {
            return Ok(Some(service));
        }
        self.barrier(context).await?;
        Ok(self.within_here(name))
    }

    /// # Errors
    /// `NamespaceNotFound`.
    async fn within(&self, name: &str, context: &Context) -> Result<Self, Failure> {
        self.find(name, context).await?.ok_or_else(|| self.not_found(name, &context.caller))
    }

    /// Who may be in none does not learn which there are.
    pub(super) fn not_found(&self, name: &str, caller: &Caller) -> Failure {
        let allowed = self.in_default().newest().allows(caller, &Need::Administer);
        allowed.err().unwrap_or_else(|| Rejection::NamespaceNotFound(name.to_owned())).into()
    }

    fn within_here(&self, name: &str) -> Option<Self> {
        let id = self.inner.parts.consensus.reader().view().namespace(name)?;
        self.of_namespace(id, name)
    }

    fn of_namespace(&self, id: NamespaceId, name: &str) -> Option<Self> {
        let reader = self.inner.parts.consensus.readers().of(id)?;
        let readers = self.inner.parts.consensus.readers();
        let share = || self.inner.shares.of(id, |id| readers.of(id).is_some());
        let space = (id != DEFAULT_ID).then(|| Arc::new(Space { id, name: name.into(), reader, share: share() }));
        Some(Self { inner: Arc::clone(&self.inner), space })
    }

    /// By its number, for what members say to each other.
    pub(super) fn numbered(&self, id: NamespaceId) -> Result<Self, Rejection> {
        let missing = || Rejection::NamespaceNotFound(id.to_string());
        if id == DEFAULT_ID {
            return Ok(self.in_default());
        }
        let name = self.inner.parts.consensus.reader().view().name_of_namespace(id).ok_or_else(missing)?;
        self.of_namespace(id, &name).ok_or_else(missing)
    }

    /// The services of all namespaces that there are now.
    pub(super) fn all_namespaces(&self) -> Vec<Self> {
        let names = self.inner.parts.consensus.reader().view().namespaces();
        let others = names.iter().filter_map(|(name, id)| self.of_namespace(*id, name));
        std::iter::once(self.in_default()).chain(others).collect()
    }

    /// Refuses what was begun in a namespace that has ended since.
    pub(super) fn ensure_there(&self) -> Result<(), Failure> {
        match &self.space {
            Some(space) if self.inner.parts.consensus.readers().of(space.id).is_none() => {
                Err(Rejection::NamespaceNotFound(space.name.to_string()).into())
            }
            _ => Ok(()),
        }
    }

    /// As far as this member has heard.
    #[must_use]
    pub fn knows_namespace(&self, name: &str) -> bool {
        self.within_here(name).is_some()
    }

    /// Of which namespace this host name is, if any has one; in lower case.
    #[must_use]
    pub fn namespace_of_host(&self, host: &str) -> Option<Arc<str>> {
        self.inner.parts.consensus.reader().view().namespace_of_host(host)
    }

    /// Whether something was found broken in one of them.
    pub(super) fn is_any_stopped(&self) -> bool {
        let readers = self.inner.parts.consensus.readers();
        readers.are_several()
            && readers.ids().into_iter().filter_map(|id| readers.of(id)).any(|reader| reader.view().is_stopped())
    }

    /// Whether any namespace has host names of its own.
    #[must_use]
    pub fn has_namespace_hosts(&self) -> bool {
        self.inner.parts.consensus.reader().view().has_namespace_hosts()
    }

    pub(super) fn hub(&self) -> Result<Hub, Failure> {
        let hubs = &self.inner.parts.hubs;
        match &self.space {
            None => Ok(hubs.root().clone()),
            Some(space) => {
                let hub = hubs.of(space.id, self.inner.parts.consensus.readers());
                hub.map_err(|_| Rejection::NamespaceNotFound(space.name.to_string()).into())
            }
        }
    }

    /// All namespaces, the default one first.
    ///
    /// # Errors
    /// As `View::allows`: they are the administrator's.
    pub async fn namespaces(
        &self,
        context: &Context,
        read: ReadOptions,
    ) -> Result<Answer<Vec<NamespaceInfo>>, Failure> {
        let (header, view) = self.view(context, read).await?;
        view.allows(&context.caller, &Need::Administer)?;
        let readers = self.inner.parts.consensus.readers();
        let default = NamespaceInfo::of(DEFAULT_NAME.into(), Vec::new(), &view);
        let others = view.namespaces().into_iter().filter_map(|(name, id)| {
            let hosts = view.hosts_of_namespace(id);
            Some(NamespaceInfo::of(name, hosts, &readers.of(id)?.view()))
        });
        Ok(self.answer(header, std::iter::once(default).chain(others).collect(), false))
    }

    /// One of them, for whoever may be in it.
    ///
    /// # Errors
    /// `NamespaceNotFound`; as `View::allows`.
    pub async fn namespace_info(
        &self,
        context: &Context,
        read: ReadOptions,
        name: &str,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        let service = self.within(name, context).await?;
        if self.space.is_some() && self.namespace_id() != service.namespace_id() {
            return Err(Rejection::PermissionDenied(Need::Namespace(service.namespace_id())).into());
        }
        let (header, view) = service.view(context, read).await?;
        let need = if service.space.is_some() { Need::Grant } else { Need::Administer };
        view.allows(&context.caller, &need)?;
        Ok(self.answer(header, NamespaceInfo::of(name.into(), service.hosts(), &view), false))
    }

    /// Makes a namespace. What is not said of its limits is as of the default one.
    pub async fn namespace_create(
        &self,
        context: &Context,
        name: &str,
        settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        self.newest().allows(&context.caller, &Need::Administer)?;
        self.ensure_owners_level(context).await?;
        let bytes = self.newest().limits().bytes;
        let limits =
            NamespaceLimits { bytes, keys: None, leases: None, history_ms: None, requests: None, watches: None };
        let (limits, hosts) = settings((limits, Vec::new()));
        let create = NamespaceCommand::Create { name: name.to_owned(), limits, hosts: hosts.clone() };
        note(context, name);
        let header = self.change_namespace(context, create).await?;
        let usage = NamespaceUsage { keys: 0, leases: 0, bytes: 0, revision: 1, compacted_revision: 0 };
        Ok(self.answer(header, NamespaceInfo { name: name.into(), limits, hosts, usage, is_stopped: false }, false))
    }

    /// Changes what a namespace may have.
    pub async fn namespace_set(
        &self,
        context: &Context,
        name: &str,
        settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings,
    ) -> Result<Answer<NamespaceInfo>, Failure> {
        self.newest().allows(&context.caller, &Need::Administer)?;
        let service = self.other(name, context).await?;
        // What is not to be changed is as it is now.
        self.barrier(context).await?;
        let (limits, hosts) = settings((service.newest().limits(), service.hosts()));
        note(context, name);
        let set = NamespaceCommand::Set { id: service.namespace_id(), limits, hosts: hosts.clone() };
        let header = self.change_namespace(context, set).await?;
        let info = NamespaceInfo { limits, ..NamespaceInfo::of(name.into(), hosts, &service.newest()) };
        Ok(self.answer(header, info, false))
    }

    /// Ends a namespace, with all that is in it.
    pub async fn namespace_delete(&self, context: &Context, name: &str) -> Result<Answer<()>, Failure> {
        self.newest().allows(&context.caller, &Need::Administer)?;
        let id = self.other(name, context).await?.namespace_id();
        note(context, name);
        let header = self.change_namespace(context, NamespaceCommand::Delete { id }).await?;
        Ok(self.answer(header, (), false))
    }

    fn hosts(&self) -> Vec<String> {
        self.inner.parts.consensus.reader().view().hosts_of_namespace(self.namespace_id())
    }

    async fn other(&self, name: &str, context: &Context) -> Result<Self, Failure> {
        let service = self.within(name, context).await?;
        if service.space.is_some() {
            return Ok(service);
        }
        let problem = "the default namespace stays, and has what the members are set to".to_owned();
        Err(Rejection::Invalid { field: "name".to_owned(), problem }.into())
    }

    async fn change_namespace(&self, context: &Context, command: NamespaceCommand) -> Result<super::Header, Failure> {
        let answer = self.propose(context, Command::Namespace(command), None).await?;
        match answer.body {
            Reply::Namespace { .. } => Ok(answer.header),
            other => Err(Failure::Fault(format!("a change of namespaces was answered with {other:?}"))),
        }
    }
}
