//! The table of namespaces: looks them up, and creates, changes, moves and deletes them.
//!
//! Invariants: every operation on a handle to a deleted namespace is refused, even if a new one of that name has been
//! created; there are handles only on the namespaces whose group runs on this member; a change to a namespace of another
//! group is answered once that group has applied it.

pub(super) mod hold_shares;
pub(super) mod member_usage;
pub(super) mod ports;
mod presence;
pub(crate) mod request_budget;
pub(crate) mod request_limit;

use super::{Answer, Context, Header, NamespaceTable, ReadOptions, Service, mark_outcome_unknown};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::{Stats, View};
use tenure_messages::data::{Namespace, NamespaceList, NamespaceMember};
use tenure_model::group::{GROUP_0, GroupCommand, GroupId, Placement};
use tenure_model::log::{Command, NamespaceCommand, NamespaceLimits, Reply};
use tenure_model::namespace::NamespaceColor;
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tenure_model::{Caller, Failure, NamespaceId, Need, Rejection, Revision, Why};

/// A namespace's current usage. It is all zeros if no member of the namespace's group reports it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NamespaceUsage {
    pub keys: u64,
    pub leases: u64,
    /// The bytes that count against the quota.
    pub bytes: u64,
    pub revision: Revision,
    pub compacted_revision: Revision,
}

struct NamespaceDetails {
    name: Arc<str>,
    limits: NamespaceLimits,
    hosts: Vec<String>,
    report: NamespaceReport,
}

/// The settings that a request changes. `None` leaves a setting as it is, and `Some(None)` removes it.
#[derive(Debug, Default)]
pub struct NamespacePatch {
    pub bytes: Option<u64>,
    pub keys: Option<Option<u64>>,
    pub leases: Option<Option<u64>>,
    pub history_ms: Option<Option<u64>>,
    pub requests: Option<Option<u64>>,
    pub watches: Option<Option<u64>>,
    pub hosts: Option<Vec<String>>,
    pub color: Option<Option<NamespaceColor>>,
}

impl NamespacePatch {
    fn apply_to_limits(&self, now: NamespaceLimits) -> NamespaceLimits {
        NamespaceLimits {
            bytes: self.bytes.unwrap_or(now.bytes),
            keys: self.keys.unwrap_or(now.keys),
            leases: self.leases.unwrap_or(now.leases),
            history_ms: self.history_ms.unwrap_or(now.history_ms),
            requests: self.requests.unwrap_or(now.requests),
            watches: self.watches.unwrap_or(now.watches),
        }
    }
}

/// What only the members that hold a namespace know about it.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct NamespaceReport {
    pub(super) usage: NamespaceUsage,
    is_stopped: bool,
}

impl NamespaceReport {
    pub(super) fn new(view: &View) -> Self {
        let stats = view.stats();
        let usage = NamespaceUsage {
            keys: stats.keys,
            leases: stats.leases,
            bytes: stats.used_bytes,
            revision: view.revision(),
            compacted_revision: view.compacted_revision(),
        };
        Self { usage, is_stopped: view.is_stopped() }
    }
}

impl NamespaceDetails {
    fn new(name: Arc<str>, hosts: Vec<String>, view: &View) -> Self {
        Self { name, limits: view.namespace_limits(), hosts, report: NamespaceReport::new(view) }
    }
}

/// Formats a duration in the largest unit that divides it evenly.
fn format_duration(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let whole = units.into_iter().find(|(unit_ms, _)| ms.is_multiple_of(*unit_ms));
    whole.map_or_else(|| format!("{ms}ms"), |(unit_ms, name)| format!("{}{name}", ms / unit_ms))
}

/// Records the namespace in the audit trail.
fn audit_namespace(context: &Context, name: &str) {
    if let Some(trail) = &context.trail {
        trail.add_namespace_target(name);
    }
}

impl NamespaceTable<'_> {
    /// Looks up a namespace by name. Tries again after barriers, since this member may not know a new one yet.
    ///
    /// # Errors
    /// `NotReady` if the namespace's group does not run on this member.
    pub(super) async fn find(self, name: &str, context: &Context) -> Result<Option<Service>, Failure> {
        if name == DEFAULT_NAME {
            return Ok(Some(self.service.default_namespace_handle()));
        }
        match self.find_locally(name) {
            Some(service) => Ok(Some(service)),
            None => Box::pin(self.find_after_barriers(name, context)).await,
        }
    }

    /// Finds a namespace by its id. If this member does not know the id, it catches up with the leader and looks again.
    pub(super) async fn find_numbered(self, id: NamespaceId, context: &Context) -> Result<Option<Service>, Failure> {
        if let Ok(service) = self.find_by_id(id) {
            return Ok(Some(service));
        }
        let find_name = || self.core.table_view().name_of_namespace(id);
        if find_name().is_none() {
            // The namespace may have just been created through another member.
            Box::pin(self.core.cluster().read_barrier(context.timeout)).await?;
        }
        match self.find_by_id(id) {
            // If the namespace exists, it is in another group.
            Err(_) if find_name().is_some() => Err(Failure::not_proposed(Why::NotReady)),
            found => Ok(found.ok()),
        }
    }

    /// Looks in the namespace's own group before waiting for group 0, so that it works while group 0 has no leader.
    async fn find_after_barriers(self, name: &str, context: &Context) -> Result<Option<Service>, Failure> {
        if let Some(service) = self.find_after_group_barrier(name, context).await? {
            return Ok(Some(service));
        }
        self.core.cluster().read_barrier(context.timeout).await?;
        match self.find_after_group_barrier(name, context).await? {
            None if self.group_of(name) != GROUP_0 => Err(Failure::not_proposed(Why::NotReady)),
            found => Ok(found),
        }
    }

    async fn find_after_group_barrier(self, name: &str, context: &Context) -> Result<Option<Service>, Failure> {
        if let Some(group) = self.service.groups().find_running(self.group_of(name)) {
            group.core.read_barrier(context).await?;
        }
        Ok(self.find_locally(name))
    }

    /// Looks up a namespace's id, wherever the namespace is. Tries again after a barrier.
    pub(super) async fn find_id(self, name: &str, context: &Context) -> Result<Option<NamespaceId>, Failure> {
        if let Some(id) = self.find_id_locally(name) {
            return Ok(Some(id));
        }
        self.core.cluster().read_barrier(context.timeout).await?;
        Ok(self.find_id_locally(name))
    }

    /// Like `find_id`, but fails with `NamespaceNotFound`.
    async fn require_id(self, name: &str, context: &Context) -> Result<NamespaceId, Failure> {
        self.find_id(name, context).await?.ok_or_else(|| self.not_found_error(name, &context.caller))
    }

    fn find_id_locally(self, name: &str) -> Option<NamespaceId> {
        if name == DEFAULT_NAME { Some(DEFAULT_ID) } else { self.core.table_view().find_namespace_id(name) }
    }

    /// Returns a namespace's group, as far as this member knows. An unknown name counts as in group 0.
    pub fn group_of(self, name: &str) -> GroupId {
        self.find_id_locally(name).map_or(GROUP_0, |id| self.core.group_table().group_of_namespace(id))
    }

    /// The error for an unknown namespace. Callers without the right to administer get that error first, so they cannot
    /// probe which namespaces exist.
    pub(super) fn not_found_error(self, name: &str, caller: &Caller) -> Failure {
        let allowed = self.core.table_view().require_access(caller, &Need::Administer);
        allowed.err().unwrap_or_else(|| Rejection::NamespaceNotFound(name.to_owned())).into()
    }

    fn find_locally(self, name: &str) -> Option<Service> {
        self.make_handle(self.core.table_view().find_namespace_id(name)?, name)
    }

    fn make_handle(self, id: NamespaceId, name: &str) -> Option<Service> {
        if id == DEFAULT_ID {
            return Some(self.service.default_namespace_handle());
        }
        self.make_handle_in_own_group(id, name).or_else(|| {
            let group = match self.core.group_table().group_of_namespace(id) {
                GROUP_0 => self.service.default_namespace_handle(),
                group => self.service.groups().find_running(group)?,
            };
            group.namespace_table().make_handle_in_own_group(id, name)
        })
    }

    fn make_handle_in_own_group(self, id: NamespaceId, name: &str) -> Option<Service> {
        let readers = self.core.parts().consensus.readers();
        let reader = readers.get(id)?;
        let share = self.state.get_or_insert(id, |id| readers.get(id).is_some());
        let core = Arc::new(self.core.with_namespace(super::core::Namespace::new(id, name, reader, share)));
        Some(Service { core, state: Arc::clone(&self.service.state) })
    }

    /// Looks up a namespace by id, which is how members refer to it.
    pub(super) fn find_by_id(self, id: NamespaceId) -> Result<Service, Rejection> {
        let missing = || Rejection::NamespaceNotFound(id.to_string());
        if id == DEFAULT_ID {
            return Ok(self.service.default_namespace_handle());
        }
        // A group may have applied a namespace's creation before this member has in group 0.
        let name = self.core.cluster_view().name_of_namespace(id);
        let name = name.or_else(|| self.core.table_view().name_of_namespace(id)).ok_or_else(missing)?;
        self.make_handle(id, &name).ok_or_else(missing)
    }

    /// Like `find_by_id`, for a request that was sent to this handle's group and must not reach another.
    ///
    /// # Errors
    /// `NotReady` if the namespace is in another group.
    pub(super) fn find_in_own_group(self, id: NamespaceId) -> Result<Service, Failure> {
        let name = self.core.cluster_view().name_of_namespace(id);
        let name = name.or_else(|| self.core.table_view().name_of_namespace(id));
        let name = name.ok_or_else(|| Rejection::NamespaceNotFound(id.to_string()))?;
        self.make_handle_in_own_group(id, &name).ok_or(Failure::not_proposed(Why::NotReady))
    }

    /// Returns a handle on the namespace that has the caller's account.
    pub fn find_caller_namespace(self, caller: &Caller) -> Service {
        match caller.account().map_or(DEFAULT_ID, |account| account.namespace) {
            id if id == self.core.namespace.id => self.service.clone(),
            id => self.find_by_id(id).unwrap_or_else(|_| self.service.clone()),
        }
    }

    /// Returns a handle on every store of this handle's group, the root store first.
    pub(super) fn list_handles(self) -> Vec<Service> {
        let names = self.core.cluster_view().namespaces();
        let others = names.iter().filter_map(|(name, id)| self.make_handle_in_own_group(*id, name));
        std::iter::once(self.service.root_handle()).chain(others).collect()
    }

    /// Whether this member knows a namespace of that name.
    #[must_use]
    pub fn contains(self, name: &str) -> bool {
        self.core.table_view().find_namespace_id(name).is_some()
    }

    /// Returns the name of the namespace that has this lower-case host name.
    #[must_use]
    pub fn find_by_host(self, host: &str) -> Option<Arc<str>> {
        self.core.table_view().namespace_of_host(host)
    }

    /// Whether any namespace has host names of its own.
    #[must_use]
    pub fn has_hosts(self) -> bool {
        self.core.table_view().has_namespace_hosts()
    }

    /// The limits of this handle's namespace.
    pub fn own_limits(self) -> NamespaceLimits {
        self.core.view().namespace_limits()
    }

    /// The usage of this handle's namespace.
    pub fn own_stats(self) -> Stats {
        self.core.view().stats()
    }

    /// Lists all namespaces, `default` first. Requires the right to administer.
    pub async fn list_details(self, context: &Context, read: ReadOptions) -> Result<Answer<NamespaceList>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        view.require_access(&context.caller, &Need::Administer)?;
        let (default, namespaces) = (NamespaceDetails::new(DEFAULT_NAME.into(), Vec::new(), &view), view.namespaces());
        drop(view);
        let others = self.describe_from_table(namespaces).await;
        let namespaces =
            std::iter::once(default).chain(others).map(|one| self.to_message(self.group_of(&one.name), one));
        Ok(Answer::new(header, NamespaceList { namespaces: namespaces.collect() }))
    }

    fn to_message(
        self,
        group: GroupId,
        NamespaceDetails { name, limits, hosts, report }: NamespaceDetails,
    ) -> Namespace {
        let (usage, groups) = (report.usage, self.service.groups());
        let should_move = group == GROUP_0 && &*name != DEFAULT_NAME && groups.has_others();
        Namespace {
            name: name.to_string(),
            revision: usage.revision,
            compacted_revision: usage.compacted_revision,
            keys: usage.keys,
            bytes: usage.bytes,
            leases: usage.leases,
            max_keys: limits.keys,
            max_bytes: limits.bytes,
            max_leases: limits.leases,
            max_history: limits.history_ms.map(format_duration),
            max_requests: limits.requests,
            max_watches: limits.watches,
            hosts,
            id: self.core.table_view().find_namespace_id(&name),
            color: self.find_color(&name).map(|color| color.name().to_owned()),
            stopped: report.is_stopped,
            // Revisions start at 1.
            unavailable: usage.revision == 0,
            group: Some(group),
            suggested_group: should_move.then(|| groups.choose_for_namespace(&name)),
            members: None,
        }
    }

    /// Like `to_message`, with the members that hold the namespace.
    fn to_answer(self, header: Header, group: GroupId, details: NamespaceDetails) -> Answer<Namespace> {
        let holders = self.service.groups().list_holders(group).into_iter();
        let members = holders.map(|holder| NamespaceMember { name: holder.name, client_url: holder.client_url });
        Answer::new(header, Namespace { members: Some(members.collect()), ..self.to_message(group, details) })
    }

    /// Describes namespaces of any group, and skips those that have been deleted. This must be a handle on `default`.
    async fn describe_from_table(self, namespaces: Vec<(Arc<str>, NamespaceId)>) -> Vec<NamespaceDetails> {
        let table = self.core.group_table();
        let ids = || namespaces.iter().map(|(_, id)| *id);
        let groups: BTreeSet<GroupId> = ids().filter_map(|id| Some(table.placements.get(&id)?.group)).collect();
        let asked = groups.into_iter().map(|group| {
            let in_group = ids().filter(|id| table.group_of_namespace(*id) == group).collect();
            self.service.groups().fetch_namespace_reports(group, in_group)
        });
        let reports: BTreeMap<NamespaceId, NamespaceReport> = join_all(asked).await.into_iter().flatten().collect();
        let (view, readers) = (self.core.view(), self.core.parts().consensus.readers());
        let describe = |(name, id)| {
            let hosts = view.hosts_of_namespace(id);
            let Some(Placement { limits, .. }) = table.placements.get(&id).copied() else {
                return Some(NamespaceDetails::new(name, hosts, &readers.get(id)?.view()));
            };
            Some(NamespaceDetails { name, limits, hosts, report: reports.get(&id).copied().unwrap_or_default() })
        };
        namespaces.into_iter().filter_map(describe).collect()
    }

    async fn describe_one_from_table(self, id: NamespaceId, name: &str) -> Result<NamespaceDetails, Rejection> {
        let found = self.describe_from_table(vec![(name.into(), id)]).await.pop();
        found.ok_or_else(|| Rejection::NamespaceNotFound(name.to_owned()))
    }

    /// Describes a namespace to any of its users. `default` requires the right to administer.
    ///
    /// # Errors
    /// `NamespaceNotFound`, or a missing right.
    pub async fn get_details(
        self,
        context: &Context,
        read: ReadOptions,
        name: &str,
    ) -> Result<Answer<Namespace>, Failure> {
        let id = self.require_id(name, context).await?;
        if !self.core.is_default() && self.core.namespace.id != id {
            return Err(Rejection::PermissionDenied(Need::Namespace(id)).into());
        }
        if self.core.is_default() && self.core.group_table().group_of_namespace(id) != self.core.group_id() {
            let check = |view: &View| view.require_access(&context.caller, &Need::Administer);
            let header = self.core.read(context, read, check).await?.header;
            let details = self.describe_one_from_table(id, name).await?;
            return Ok(self.to_answer(header, self.group_of(name), details));
        }
        let service = self.find(name, context).await?.ok_or_else(|| self.not_found_error(name, &context.caller))?;
        let (header, view) = service.core.read_view(context, read).await?;
        let need = if service.core.is_default() { Need::Administer } else { Need::Grant };
        view.require_access(&context.caller, &need)?;
        // The host names are only in group 0.
        if service.groups().is_ahead_of_table() {
            service.groups().try_catch_up().await;
        }
        let details = NamespaceDetails::new(name.into(), self.core.table_view().hosts_of_namespace(id), &view);
        Ok(self.to_answer(header, self.group_of(name), details))
    }

    /// Creates a namespace. Without `group`, the name decides. By default, its only limit is the quota of `default`.
    pub async fn add(
        self,
        context: &Context,
        name: &str,
        group: Option<GroupId>,
        patch: NamespacePatch,
    ) -> Result<Answer<Namespace>, Failure> {
        self.core.view().require_access(&context.caller, &Need::Administer)?;
        self.core.read_barrier(context).await?;
        let limits = NamespaceLimits { bytes: self.core.view().namespace_limits().bytes, ..NamespaceLimits::default() };
        let (limits, hosts) = (patch.apply_to_limits(limits), patch.hosts.unwrap_or_default());
        self.service.groups().ensure_name_is_free(name)?;
        let group = group.unwrap_or_else(|| self.service.groups().choose_for_namespace(name));
        let create = if group == GROUP_0 {
            Command::Namespace(NamespaceCommand::Create { name: name.to_owned(), limits, hosts: hosts.clone() })
        } else {
            let placement = Placement { group, limits };
            Command::Group(GroupCommand::CreateNamespace { name: name.to_owned(), hosts: hosts.clone(), placement })
        };
        audit_namespace(context, name);
        let header = self.propose_change(context, create, group).await?;
        self.patch_color(context, name, patch.color.filter(Option::is_some)).await?;
        let report = NamespaceReport { usage: NamespaceUsage { revision: 1, ..Default::default() }, is_stopped: false };
        Ok(self.to_answer(header, group, NamespaceDetails { name: name.into(), limits, hosts, report }))
    }

    pub async fn change_settings(
        self,
        context: &Context,
        name: &str,
        patch: NamespacePatch,
    ) -> Result<Answer<Namespace>, Failure> {
        // Removing a colour that is not there must work before all members know colours.
        let color = patch.color.filter(|color| color.is_some() || self.find_color(name).is_some());
        self.core.view().require_access(&context.caller, &Need::Administer)?;
        let id = self.require_changeable(name, context).await?;
        // Settings that stay the same must start from their current values.
        self.core.read_barrier(context).await?;
        let current = self.describe_one_from_table(id, name).await?;
        let (limits, hosts) = (patch.apply_to_limits(current.limits), patch.hosts.unwrap_or(current.hosts));
        audit_namespace(context, name);
        let set = Command::Namespace(NamespaceCommand::Set { id, limits, hosts: hosts.clone() });
        let header = self.propose_change(context, set, self.core.group_table().group_of_namespace(id)).await?;
        self.patch_color(context, name, color).await?;
        Ok(self.to_answer(header, self.group_of(name), NamespaceDetails { limits, hosts, ..current }))
    }

    /// Returns a namespace's colour, as far as this member knows.
    pub fn find_color(self, name: &str) -> Option<NamespaceColor> {
        self.core.table_view().find_namespace_color(name)
    }

    /// This follows the write of the other settings, so a failure leaves the outcome open.
    async fn patch_color(
        self,
        context: &Context,
        name: &str,
        color: Option<Option<NamespaceColor>>,
    ) -> Result<(), Failure> {
        let Some(color) = color.filter(|_| context.dry_run.is_none()) else { return Ok(()) };
        let id = self.require_changeable(name, context).await.map_err(mark_outcome_unknown)?;
        let set = Command::Namespace(NamespaceCommand::SetColor { id, color });
        self.core.propose(context, set, None).await.map(drop).map_err(mark_outcome_unknown)
    }

    /// Deletes a namespace and everything in it.
    pub async fn delete(self, context: &Context, name: &str) -> Result<Answer<()>, Failure> {
        self.core.view().require_access(&context.caller, &Need::Administer)?;
        let id = self.require_changeable(name, context).await?;
        audit_namespace(context, name);
        let (delete, group) = (NamespaceCommand::Delete { id }, self.core.group_table().group_of_namespace(id));
        Ok(Answer::new(self.propose_change(context, Command::Namespace(delete), group).await?, ()))
    }

    /// Moves a namespace to another group, and returns once that group serves it. The move is undone if the namespace's
    /// requests have to wait for longer than `max_pause`.
    pub async fn relocate(
        self,
        context: &Context,
        name: &str,
        group: GroupId,
        max_pause: Duration,
    ) -> Result<Answer<Namespace>, Failure> {
        self.core.view().require_access(&context.caller, &Need::Administer)?;
        if name == DEFAULT_NAME {
            let problem = "the default namespace is always in group 0".to_owned();
            return Err(Rejection::invalid("name", problem).into());
        }
        let id = self.require_id(name, context).await?;
        self.core.read_barrier(context).await?;
        audit_namespace(context, name);
        self.service.groups().move_namespace(context, id, group, max_pause).await?;
        Ok(self.to_answer(self.core.header(), group, self.describe_one_from_table(id, name).await?))
    }

    /// Like `require_id`, but refuses `default`, which cannot be changed or deleted.
    async fn require_changeable(self, name: &str, context: &Context) -> Result<NamespaceId, Failure> {
        if name != DEFAULT_NAME {
            return self.require_id(name, context).await;
        }
        let problem =
            "the default namespace cannot be deleted or changed; its limits come from the members' settings".to_owned();
        Err(Rejection::invalid("name", problem).into())
    }

    /// Changes the table, and waits until the namespace's group has followed.
    async fn propose_change(self, context: &Context, command: Command, group: GroupId) -> Result<Header, Failure> {
        let answer = self.core.propose(context, command, None).await?;
        if !matches!(answer.body, Reply::TableChanged { .. }) {
            return Err(Failure::Fault(format!("a change of namespaces was answered with {:?}", answer.body)));
        }
        if group != GROUP_0 {
            self.service.groups().wait_until_applied(context, group).await?;
        }
        Ok(answer.header)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_in_the_largest_whole_unit() {
        let shown = [604_800_000, 5_400_000, 60_000, 1_000, 1_500].map(format_duration);
        assert_eq!(shown, ["7d", "90m", "1m", "1s", "1500ms"]);
    }
}
