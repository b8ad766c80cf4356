//! The read API: a `Reader` hands out `View`s, and each view is one immutable state.
//!
//! Invariants: a view never changes and never blocks apply. While it is held, nothing that it can read is removed from
//! the store, so hold it for one reply, not for a stream. Every read of keys is authorised here.

use super::authority::{Authorized, Authorizer, NeedsRights};
use super::{ReadSource, current_key_value, record_to_key_value};
use crate::levels;
use crate::state::auth::{NamedToken, User};
use crate::state::cluster::{ClusterState, NamespaceScope};
use crate::state::leases::Lease;
use crate::state::root::{PublishedRoot, Root};
use arc_swap::ArcSwap;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use tenure_model::auth::qualified_names::Author;
use tenure_model::backup_periods::{Layout, Period};
use tenure_model::event::PrevRef;
use tenure_model::group::GroupTable;
use tenure_model::group::moves::MoveStage;
use tenure_model::log::time::{ClockStep, Occurrence, find_by_age, find_occurrences};
use tenure_model::log::{NamespaceLimits, ReplyBudget};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::namespace::NamespaceColor;
use tenure_model::{
    Access, AuthRefusal, BuiltinRole, Caller, ChangesOp, ChangesPage, DiffOp, DiffPage, EventPage, Failure, Fault,
    HistoryOp, HistoryPage, KeyRange, KeyValue, LeaseId, LeaseLabel, ListOp, ListPage, LogPosition, LogTime,
    NamedTokenId, NamespaceId, Need, PasswordHash, Permission, ROOT, RangeOp, RangeReply, Rejection, Revision,
    TokenHash,
};

/// A handle to the newest state. It stays valid when an image replaces the machine.
#[derive(Clone)]
pub struct Reader {
    pub(crate) published: Arc<PublishedRoot>,
    namespace: NamespaceId,
    /// The cluster's state, or `None` if the store needs no `NamespaceScope`.
    cluster: Option<Arc<ArcSwap<ClusterState>>>,
}

impl Reader {
    pub(crate) fn new(published: Arc<PublishedRoot>) -> Self {
        Self { published, namespace: DEFAULT_ID, cluster: None }
    }

    pub(crate) fn with_namespace(self, namespace: NamespaceId, cluster: &Arc<ArcSwap<ClusterState>>) -> Self {
        Self { namespace, cluster: (namespace != DEFAULT_ID).then(|| Arc::clone(cluster)), ..self }
    }

    /// Whether both read the same store. A namespace that has moved away and back has another.
    pub fn has_same_store(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.published, &other.published)
    }

    #[must_use]
    pub fn view(&self) -> View {
        let scope =
            self.cluster.as_ref().map(|cell| NamespaceScope { namespace: self.namespace, cluster: cell.load_full() });
        View { root: self.published.newest(), scope }
    }
}

/// One state of the store, between two batches.
#[derive(Clone)]
pub struct View {
    pub(crate) root: Arc<Root>,
    pub(crate) scope: Option<NamespaceScope>,
}

impl fmt::Debug for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View").field("numbers", &self.root.numbers).finish_non_exhaustive()
    }
}

/// Sizes of a state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stats {
    pub keys: u64,
    /// The total length of the current keys.
    pub key_bytes: u64,
    /// The number of keys in the index, including deleted keys that still have history.
    pub indexed_keys: u64,
    pub leases: u64,
    pub idempotency_records: u64,
    /// The logical size of current keys. `retained_bytes` covers superseded versions that compaction has not released,
    /// and `used_bytes` everything that counts against `quota_bytes`.
    pub live_bytes: u64,
    pub retained_bytes: u64,
    pub used_bytes: u64,
    pub quota_bytes: u64,
    pub cached_value_bytes: u64,
    /// Whether writes that grow the store are refused.
    pub is_full: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseInfo {
    pub id: LeaseId,
    pub ttl_ms: u64,
    /// Whether a put with a TTL granted the lease for its key.
    pub implicit: bool,
    /// The remaining TTL at the last checkpoint, unless the lease was restarted since.
    pub checkpoint_ms: Option<u64>,
    /// A number that changes with each grant, logged renewal or new TTL.
    pub generation: u64,
    pub label: Option<Arc<LeaseLabel>>,
}

/// A valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenInfo {
    pub caller: Caller,
    pub life: TokenLife,
}

/// The data that decides whether a use of a token is allowed, and worth recording. It has times of day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenLife {
    /// A login token, which expires unless it is used.
    Renewed { ttl_ms: u64, ends_ms: u64 },
    /// A named token, whose last use is tracked.
    Named { used_ms: Option<u64>, ends_ms: Option<u64> },
}

impl TokenLife {
    pub fn ends_ms(self) -> Option<u64> {
        match self {
            Self::Renewed { ends_ms, .. } => Some(ends_ms),
            Self::Named { ends_ms, .. } => ends_ms,
        }
    }
}

/// A named token as an administrator sees it, with times of day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedTokenInfo {
    pub id: NamedTokenId,
    pub name: String,
    pub user: String,
    pub created_ms: u64,
    pub ends_ms: Option<u64>,
    pub used_ms: Option<u64>,
}

/// A user as an administrator sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserInfo {
    pub name: String,
    pub roles: Vec<String>,
    pub has_password: bool,
}

/// A user's password hash, and the auth revision at which it was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The password hash. `None` if this user cannot authenticate with a password.
    pub password: Option<PasswordHash>,
    pub since: i64,
}

impl NamedTokenInfo {
    pub(super) fn new(id: NamedTokenId, key: &NamedToken, now: LogTime) -> Self {
        let (created_ms, ends_ms, used_ms) =
            (key.created_ms.saturating_add_signed(key.offset_ms), key.find_end(now), key.used_ms);
        Self { id, name: key.name.to_string(), user: key.user.to_string(), created_ms, ends_ms, used_ms }
    }
}

impl LeaseInfo {
    fn from_lease(id: LeaseId, lease: Lease) -> Self {
        let Lease { ttl_ms, remaining_ms, generation, label, implicit } = lease;
        Self { id, ttl_ms, implicit, checkpoint_ms: remaining_ms, generation, label }
    }
}

impl View {
    pub(crate) fn read_source(&self) -> ReadSource<'_> {
        self.root.read_source()
    }

    pub(super) fn authorizer(&self) -> Authorizer<'_> {
        Authorizer::new(&self.root, self.scope.as_ref())
    }

    pub(crate) fn authorize<'a, T: NeedsRights>(
        &self,
        caller: &Caller,
        request: &'a T,
    ) -> Result<Authorized<&'a T>, Rejection> {
        self.authorizer().authorize(caller, request)
    }

    /// Builds the `Caller` for a user of this namespace.
    #[must_use]
    pub fn caller(&self, name: String, auth_revision: i64) -> Caller {
        Caller::from_user(self.authorizer().namespace(), name, auth_revision)
    }

    #[must_use]
    pub fn revision(&self) -> Revision {
        self.root.numbers.revision
    }

    /// Returns the revision below which reads are refused, or 0 if there has been no compaction.
    #[must_use]
    pub fn compacted_revision(&self) -> Revision {
        self.root.numbers.compacted
    }

    /// Returns this store's times as of the last applied batch, in any namespace.
    pub fn time(&self) -> LogTime {
        let own = self.root.time();
        let Some(log) = self.scope.as_ref().map(|scope| scope.cluster.log_time()) else { return own };
        match self.root.clock.measure_passed_ms(own.elapsed_ms, log.elapsed_ms) {
            0 => own,
            passed_ms => LogTime { elapsed_ms: own.after(passed_ms).elapsed_ms, ..log },
        }
    }

    /// Like `time`, for when the log's elapsed time has reached `elapsed_ms`. The clocks stand still between batches.
    pub fn time_at(&self, elapsed_ms: u64) -> LogTime {
        let last = self.time();
        last.after(self.root.clock.measure_passed_ms(last.elapsed_ms, elapsed_ms))
    }

    pub fn time_of_day_ms(&self) -> u64 {
        self.time().time_of_day_ms
    }

    /// Returns the steps of the time of day, oldest first.
    pub fn clock_steps(&self) -> &[ClockStep] {
        self.root.clock.steps()
    }

    /// Returns the namespaces other than `default`, ordered by name.
    #[must_use]
    pub fn namespaces(&self) -> Vec<(Arc<str>, NamespaceId)> {
        self.root.namespaces.iter().map(|(name, id)| (Arc::clone(name), id)).collect()
    }

    #[must_use]
    pub fn find_namespace_id(&self, name: &str) -> Option<NamespaceId> {
        self.root.namespaces.find_id(name)
    }

    #[must_use]
    pub fn name_of_namespace(&self, id: NamespaceId) -> Option<Arc<str>> {
        self.root.namespaces.find_name(id).cloned()
    }

    /// Returns the table of Raft groups. Only group 0's `default` has one.
    pub fn group_table(&self) -> &Arc<GroupTable> {
        self.root.namespaces.groups()
    }

    /// Returns the highest revision of any deleted namespace.
    pub fn revision_floor(&self) -> Revision {
        self.root.namespaces.revision_floor()
    }

    /// Returns the namespace that a host name belongs to. `host` must be in lower case.
    #[must_use]
    pub fn namespace_of_host(&self, host: &str) -> Option<Arc<str>> {
        let namespaces = &self.root.namespaces;
        namespaces.find_by_host(host).and_then(|id| namespaces.find_name(id)).cloned()
    }

    #[must_use]
    pub fn has_namespace_hosts(&self) -> bool {
        self.root.namespaces.has_hosts()
    }

    #[must_use]
    pub fn hosts_of_namespace(&self, id: NamespaceId) -> Vec<String> {
        self.root.namespaces.list_hosts(id).map(|host| host.to_string()).collect()
    }

    /// Whether a fault has made this namespace read-only.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.root.is_stopped
    }

    /// Whether this store takes no commands because its namespace is moving. Another group may have newer data.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.root.is_closed
    }

    pub fn placement_version(&self) -> u64 {
        self.root.numbers.placement_version
    }

    /// Returns the stage of the move that this group knows of. Call it on the view of the group's root store.
    #[must_use]
    pub fn move_stage(&self) -> Option<MoveStage> {
        self.group_table().current_move.map(|current| current.stage)
    }

    /// Returns this namespace's limits, including its quota.
    pub fn namespace_limits(&self) -> NamespaceLimits {
        self.root.limits_with_quota()
    }

    #[must_use]
    pub fn applied(&self) -> Option<LogPosition> {
        self.root.applied
    }

    #[must_use]
    pub fn membership(&self) -> Option<(Option<LogPosition>, Bytes)> {
        self.root.membership.clone()
    }

    /// Returns the maximum size of a value, or `None` until a leader has set it.
    #[must_use]
    pub fn value_bytes_max(&self) -> Option<u64> {
        self.root.value_bytes_max
    }

    pub fn txn_ops_max(&self) -> usize {
        self.root.numbers.txn_ops_max()
    }

    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.root.numbers.feature_level
    }

    /// Returns the namespaces of each group other than 0, as this view of group 0 has them.
    pub fn describe_layout(&self) -> Layout {
        let table = self.group_table();
        let list_names = |group| {
            let mut names: Vec<String> = table
                .list_namespaces_in(group)
                .filter_map(|(id, _)| Some(self.name_of_namespace(id)?.to_string()))
                .collect();
            names.sort();
            names
        };
        Layout {
            at_ms: self.time_of_day_ms(),
            namespaces: table.groups.keys().map(|group| (*group, list_names(*group))).collect(),
        }
    }

    /// Members that have applied the same log to the same position have the same hash.
    #[must_use]
    pub fn state_hash(&self) -> u128 {
        self.root.state_hash()
    }

    /// Checks whether `caller` may make this request. Watches call it for their ranges, and writes before they are
    /// proposed.
    ///
    /// # Errors
    /// `PermissionDenied`, or `Auth` if the caller is not authenticated.
    pub fn require_access(&self, caller: &Caller, request: &dyn NeedsRights) -> Result<(), Rejection> {
        self.authorizer().authorize(caller, request).map(drop)
    }

    /// # Errors
    /// Compacted or future revisions and missing rights are rejected; a broken store is a fault.
    pub fn range(&self, caller: &Caller, op: &RangeOp) -> Result<RangeReply, Failure> {
        Ok(self.read_source().read_range(self.authorize(caller, op)?, &mut ReplyBudget::new(None))?)
    }

    /// # Errors
    /// As `range`.
    pub fn list(&self, caller: &Caller, op: &ListOp) -> Result<ListPage, Failure> {
        Ok(self.read_source().list_keys(self.authorize(caller, op)?)?)
    }

    /// Returns a page of a key's versions, or `None` if the key has not existed since the last compaction.
    ///
    /// # Errors
    /// As `range`.
    pub fn history(&self, caller: &Caller, op: &HistoryOp) -> Result<Option<HistoryPage>, Failure> {
        Ok(self.read_source().read_key_history(self.authorize(caller, op)?)?)
    }

    /// The newest changes of a range.
    ///
    /// # Errors
    /// As `range`.
    pub fn changes(&self, caller: &Caller, op: &ChangesOp) -> Result<ChangesPage, Failure> {
        Ok(self.read_source().list_changes(self.authorize(caller, op)?)?)
    }

    /// How a range differs between two revisions.
    ///
    /// # Errors
    /// As `range`.
    pub fn diff(&self, caller: &Caller, op: &DiffOp) -> Result<DiffPage, Failure> {
        Ok(self.read_source().diff(self.authorize(caller, op)?, false)?)
    }

    /// Returns a key without its value, if that is lost and has been current since `revision`. It checks no rights.
    pub fn find_lost_entry(&self, key: &[u8], revision: Revision) -> Option<KeyValue> {
        self.read_source().find_lost_entry(self.root.index.get(key)?, revision)
    }

    /// Reads one key at `revision`, or at the newest revision if that is 0.
    ///
    /// # Errors
    /// As `range`.
    pub fn get(&self, caller: &Caller, key: &Bytes, revision: Revision) -> Result<Option<KeyValue>, Failure> {
        let range = KeyRange::key(key.clone());
        self.authorize(caller, &range)?;
        let revision = self.read_source().resolve_read_revision(revision)?;
        let Some(record) = self.root.index.get(key) else { return Ok(None) };
        let Some(place) = record.version_at(revision).filter(|place| !place.tombstone) else { return Ok(None) };
        Ok(Some(self.read_source().read_key_value(record, place, false)?))
    }

    /// Returns about `max_records` events from revision `from` on, in whole revisions and at least one revision. The
    /// result is empty if `from` is above the newest revision.
    ///
    /// # Errors
    /// As `events_in_ranges`.
    pub fn events(&self, from: Revision, max_records: usize) -> Result<Vec<tenure_model::RevisionEvents>, Failure> {
        Ok(self.read_source().read_events(from, max_records, &|_| true)?.revisions)
    }

    /// Returns the events visible in these ranges. It is for the watch hub, which must check its watchers' rights. A
    /// page may have no events, so it says how far it scanned: at least one revision, if there is one.
    ///
    /// # Errors
    /// `Compacted` if `from` is below the compacted revision; a broken store is a fault.
    pub fn events_in_ranges(
        &self,
        ranges: &[KeyRange],
        from: Revision,
        max_records: usize,
    ) -> Result<EventPage, Failure> {
        let wanted = |key: &[u8]| ranges.iter().any(|range| range.contains_visible(key));
        Ok(self.read_source().read_events(from, max_records, &wanted)?)
    }

    /// Returns the previous version that an event refers to, for the watch hub.
    ///
    /// # Errors
    /// `Compacted` if the version was removed meanwhile.
    pub fn read_previous_version(&self, prev: PrevRef) -> Result<KeyValue, Failure> {
        if let Some(key) = self.root.values.find_superseded(prev.main, prev.sub)
            && let Some(value) = key.find_cached_value()
        {
            return Ok(current_key_value(&key, value));
        }
        if let Some(record) = self.root.values.store.get(prev.main, prev.sub)? {
            return Ok(record_to_key_value(&record, false));
        }
        let numbers = self.root.numbers;
        Err(Rejection::Compacted { requested: prev.main, compacted: numbers.compacted, current: numbers.revision }
            .into())
    }

    /// Returns the revisions that a time of day can mean, in ascending order. There are several only if the clock has
    /// stepped. A time before the history gives the oldest retained revision. `now_ms` is the current time of day.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn find_revisions_at(&self, at_ms: u64, now_ms: u64) -> Result<Vec<Revision>, Fault> {
        let (gone, steps) = self.split_clock_steps();
        let from_ms = match gone.last() {
            Some(step) => step.to_ms,
            None => self.find_history_start_time()?.unwrap_or(0),
        };
        let occurrences = find_occurrences(steps, Period { from_ms, to_ms: now_ms }, at_ms);
        let find = |occurrence: Occurrence| self.read_source().revision_at_time(at_ms, occurrence);
        let mut revisions = occurrences.into_iter().map(find).collect::<Result<Vec<_>, _>>()?;
        revisions.dedup();
        Ok(revisions)
    }

    /// Like `find_revisions_at`, for an age. Also returns what the clock showed then.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn find_revisions_by_age(&self, age_ms: u64, now_ms: u64) -> Result<(Vec<Revision>, u64), Fault> {
        let at_ms = now_ms.saturating_sub(age_ms);
        match find_by_age(self.split_clock_steps().1, at_ms) {
            Some((run, shown_ms)) => Ok((vec![self.read_source().revision_at_time(shown_ms, run)?], shown_ms)),
            None => Ok((self.find_revisions_at(at_ms, now_ms)?, at_ms)),
        }
    }

    /// Returns the steps before the retained history, and those within it.
    fn split_clock_steps(&self) -> (&[ClockStep], &[ClockStep]) {
        let (oldest, steps) = (self.root.numbers.compacted.max(1), self.clock_steps());
        steps.split_at(steps.partition_point(|step| step.revision <= oldest))
    }

    /// Returns the earliest time of day whose state is known, or `None` if nothing was written since the history began.
    ///
    /// A store's creation and a restore leave no time, so after them this is the time of the first write.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn find_history_start_time(&self) -> Result<Option<u64>, Fault> {
        let oldest = self.root.numbers.compacted.max(1);
        let written_ms = self.root.values.store.first_write_time_from(oldest)?.map(|(_, at_ms)| at_ms);
        let start_ms = written_ms.filter(|at_ms| *at_ms != 0).or_else(|| self.root.timeline.find_start_time(oldest));
        // The clock may have been set back while that revision was the current one.
        let steps = self.clock_steps().iter().filter(|step| step.revision == oldest);
        Ok(start_ms.map(|start_ms| steps.map(|step| step.to_ms).fold(start_ms, u64::min)))
    }

    /// Returns the time of day at which a revision was created, or `None` if that time is not stored.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn find_revision_time(&self, revision: Revision) -> Result<Option<u64>, Fault> {
        let written = self.root.values.store.first_write_time_from(revision)?;
        Ok(written.filter(|(main, at_ms)| *main == revision && *at_ms != 0).map(|(_, at_ms)| at_ms))
    }

    pub fn find_message(&self, revision: Revision) -> Option<Arc<str>> {
        self.root.messages.get(revision).cloned()
    }

    pub fn find_namespace_color(&self, name: &str) -> Option<NamespaceColor> {
        self.root.namespaces.find_color(self.find_namespace_id(name)?)
    }

    /// Checks no rights.
    pub fn has_key_with_prefix(&self, prefix: &[u8]) -> bool {
        self.root.iter_live(&KeyRange::prefix(prefix.to_vec())).next().is_some()
    }

    /// Checks whether the stored history lacks this revision but has later ones.
    pub fn is_revision_skipped(&self, revision: Revision) -> bool {
        revision > 1
            && !self.root.values.store.has_missing(revision..=revision)
            && matches!(self.root.values.store.first_write_time_from(revision), Ok(Some((next, _))) if next > revision)
    }

    /// Returns the newest revision that was certainly reached by an elapsed time, at the granularity that compaction uses.
    /// `None` if history does not go back that far.
    #[must_use]
    pub fn revision_reached_by(&self, at_ms: u64) -> Option<Revision> {
        self.root.timeline.revision_at_time(at_ms, self.revision())
    }

    /// Returns the revision to compact to so that history takes at most `retained_bytes`, or `None` if it already fits.
    #[must_use]
    pub fn compaction_target_for_size(&self, retained_bytes: u64) -> Option<Revision> {
        self.root.timeline.compaction_target_for_size(retained_bytes, self.revision())
    }

    #[must_use]
    pub fn lease(&self, id: LeaseId) -> Option<LeaseInfo> {
        self.root.leases.get(id).map(|lease| LeaseInfo::from_lease(id, lease))
    }

    /// Checks whether a caller may see that this lease exists, and its name.
    #[must_use]
    pub fn can_see_lease(&self, caller: &Caller, id: LeaseId) -> bool {
        self.require_access(caller, &Need::Session(id)).is_ok()
    }

    /// Returns the user that the lease was granted to, if any.
    #[must_use]
    pub fn lease_owner(&self, id: LeaseId) -> Option<&str> {
        self.root.leases.owner(id).map(|owner| Author::parse(owner).name)
    }

    /// Leases with ids from `from` on.
    #[must_use]
    pub fn leases(&self, from: LeaseId, limit: usize) -> Vec<LeaseInfo> {
        let leases = self.root.leases.list_page(from, limit).into_iter();
        leases.map(|(id, lease)| LeaseInfo::from_lease(id, lease)).collect()
    }

    /// Returns the revision that created a key, if it exists.
    pub fn find_create_revision(&self, key: &[u8]) -> Option<Revision> {
        self.root.index.get(key).filter(|key| key.head.is_live()).map(|key| key.head.create)
    }

    /// Whether a key is deleted, and has existed since the compacted revision.
    pub fn was_deleted(&self, key: &[u8]) -> bool {
        self.root.find_deletion(key) > Some(self.root.numbers.compacted)
    }

    /// How many keys are attached to a lease, counted up to `limit`.
    #[must_use]
    pub fn count_attached_keys(&self, id: LeaseId, limit: usize) -> usize {
        self.root.attached.keys(id).take(limit).count()
    }

    /// Returns the lease's keys that the caller may read, in order.
    #[must_use]
    pub fn lease_keys(&self, caller: &Caller, id: LeaseId, limit: usize) -> Vec<Bytes> {
        let keys = self.root.attached.keys(id);
        keys.filter(|key| self.require_access(caller, &Need::ReadMasked(KeyRange::key((*key).clone()))).is_ok())
            .take(limit)
            .cloned()
            .collect()
    }

    /// Whether authentication is on, and the revision of users and roles.
    #[must_use]
    pub fn auth_status(&self) -> (bool, i64) {
        (self.authorizer().is_auth_enabled(), self.root.auth.revision())
    }

    /// Whether this store has never had a key or an account, and has no namespaces.
    pub fn is_unused(&self) -> bool {
        self.root.is_unused()
    }

    /// Looks up a login token or a named token. Returns `None` if it is unknown or has expired.
    #[must_use]
    pub fn token(&self, hash: &TokenHash) -> Option<TokenInfo> {
        let time = self.time();
        let token = self.root.auth.find_login_token(hash, time).map(|token| TokenInfo {
            caller: self.caller(token.user.to_string(), token.revision),
            life: TokenLife::Renewed { ttl_ms: token.ttl_ms, ends_ms: token.find_end(time) },
        });
        token.or_else(|| {
            let key = self.root.auth.find_named_token(hash).filter(|key| key.is_valid_at(time))?;
            let life = TokenLife::Named { used_ms: key.used_ms, ends_ms: key.find_end(time) };
            Some(TokenInfo { caller: self.caller(key.user.to_string(), key.revision), life })
        })
    }

    /// Lists the named tokens, including expired ones.
    ///
    /// # Errors
    /// As `check_access`.
    pub fn list_named_tokens(&self, caller: &Caller) -> Result<Vec<NamedTokenInfo>, Rejection> {
        self.require_access(caller, &Need::Administer)?;
        Ok(self.root.auth.named_tokens().map(|(id, key)| NamedTokenInfo::new(id, key, self.time())).collect())
    }

    /// # Errors
    /// As `check_access`; `UserNotFound`.
    pub fn user_info(&self, caller: &Caller, name: &str) -> Result<UserInfo, Rejection> {
        let roles = self.user_roles(caller, name)?;
        let has_password = self.credentials(name).is_some_and(|credentials| credentials.password.is_some());
        Ok(UserInfo { name: name.to_owned(), roles, has_password })
    }

    /// Returns the elapsed time at which the next token ends, unless the store has recorded that already.
    #[must_use]
    pub fn next_token_expiry_ms(&self) -> Option<u64> {
        let named = self.root.auth.named_tokens().filter_map(|(_, key)| key.ends_ms);
        let now_ms = self.time().elapsed_ms;
        named.filter(|ends_ms| *ends_ms > now_ms).chain(self.root.auth.next_token_expiry_ms()).min()
    }

    /// Returns a user's credentials, or `None` if there is no such user.
    #[must_use]
    pub fn credentials(&self, name: &str) -> Option<Credentials> {
        let User { password, since, .. } = self.root.auth.user(name)?;
        // An empty hash means that the password was set to an empty string.
        Some(Credentials { password: password.clone().filter(|hash| !hash.as_str().is_empty()), since: *since })
    }

    /// A user's roles.
    ///
    /// # Errors
    /// As `check_access`; `UserNotFound`.
    pub fn user_roles(&self, caller: &Caller, name: &str) -> Result<Vec<String>, Rejection> {
        self.require_access(caller, &Need::User(name.to_owned()))?;
        let user = self.root.auth.user(name).ok_or_else(|| AuthRefusal::UserNotFound(name.to_owned()))?;
        Ok(user.roles.iter().map(|role| role.to_string()).collect())
    }

    /// # Errors
    /// As `check_access`.
    pub fn users(&self, caller: &Caller) -> Result<Vec<String>, Rejection> {
        self.require_access(caller, &Need::Administer)?;
        Ok(self.root.auth.user_names().map(|name| name.to_string()).collect())
    }

    /// Returns a role's permissions, or `None` for `root`, which has all.
    ///
    /// # Errors
    /// Those of `check_access`, and `RoleNotFound` if no role of this name was added. That is also the error for
    /// `root`, which users can be granted without adding it.
    pub fn role_permissions(&self, caller: &Caller, name: &str) -> Result<Option<Vec<Permission>>, Rejection> {
        self.require_access(caller, &Need::Role(name.to_owned()))?;
        match (self.root.auth.role(name), self.builtin_role(name)) {
            (Some(role), _) => Ok((name != ROOT).then(|| role.permissions.clone())),
            (None, Some(BuiltinRole::Reader)) => {
                Ok(Some(vec![Permission { range: KeyRange::all(), access: Access::Read }]))
            }
            (None, Some(BuiltinRole::Backup | BuiltinRole::Operator)) => Ok(Some(Vec::new())),
            (None, None) if self.root.auth.is_builtin_on_call_role(name, self.feature_level()) => Ok(Some(Vec::new())),
            (None, None) => Err(AuthRefusal::RoleNotFound(name.to_owned()).into()),
        }
    }

    /// # Errors
    /// As `check_access`.
    pub fn roles(&self, caller: &Caller) -> Result<Vec<String>, Rejection> {
        self.require_access(caller, &Need::Administer)?;
        Ok(self.root.auth.role_names().map(|name| name.to_string()).collect())
    }

    /// Returns the built-in role of this name, unless a user-defined role already had the name.
    #[must_use]
    pub fn builtin_role(&self, name: &str) -> Option<BuiltinRole> {
        self.root.auth.builtin_role(name).filter(|_| self.feature_level() >= levels::BUILTIN_ROLES)
    }

    /// Counts the keys in `range`, whatever the caller's rights. The count must not be shown to a client.
    pub fn count_keys_in(&self, range: &KeyRange) -> u64 {
        self.root.index.count_at_revision(range, self.root.numbers.revision)
    }

    #[must_use]
    pub fn stats(&self) -> Stats {
        let root = &self.root;
        let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        Stats {
            keys: root.index.live_key_count(),
            key_bytes: root.index.live_key_bytes(),
            indexed_keys: root.index.entry_count(),
            leases: number(root.leases.len()),
            idempotency_records: number(root.idempotency.len()),
            live_bytes: root.numbers.live_bytes,
            retained_bytes: root.timeline.bytes(),
            used_bytes: root.used_bytes(),
            quota_bytes: root.numbers.quota_bytes,
            cached_value_bytes: root.values.cached_bytes(),
            is_full: root.is_over_quota(),
        }
    }
}
