//! The public items that the server itself no longer uses. Programs that were written for 0.2.0 or later keep compiling.
//! Those for 0.1.0 need new paths: its `tenure::cli` and `tenure::client` moved to the crate `tenure_cli` in 0.2.0.
//!
//! This file and `renamed` have the items that were moved or renamed. The other files have the released types that
//! cannot grow, and the functions that name them. Invariant: each item only converts and forwards. Other modules may
//! only re-export them.
#![expect(deprecated, reason = "this file defines and connects the deprecated items")]

pub(crate) mod backup;
pub(crate) mod machine;
pub(crate) mod model;
pub(crate) mod mutant;
pub(crate) mod node;
pub(crate) mod renamed;
pub(crate) mod service;

use crate::machine::{Applied, AppliedEntry, Changes, DetachedEntry, Machine, Machines, Readers};
use crate::model::log::LeasePolicy;
use crate::model::namespace::DEFAULT_ID;
use crate::model::{
    Batch, Caller, ChangesOp, ChangesPage, ClaimName, DiffOp, DiffPage, Failure, Fault, Idempotency, KeyRange,
    KeyValue, LeaseId, LogPosition, NamedTokenId, NamespaceId, Need, Op, Permission, RangeOp, RangeReply, Rate, Reply,
    Revision, Txn,
};
use crate::raft::{
    About, Change, Consensus, DivergenceStatus, Lane, LeaderHandler, Member, MemberHandler, MemberId, MemberState,
    Progress, Publisher, Staged, TransportError,
};
use crate::service::auth::jwt::{Bearer, Provider};
use crate::service::claims::{Acquired, Claim, ClaimList, ClaimPage, ClaimQueue, ClaimRequest, Hold, Observer};
use crate::service::*;
use crate::storage::snapshot::{RawSnapshot, VerifiedImport};
use crate::storage::wal::WalEntry;
use crate::telemetry::watch::WatchLag;
use crate::watch::Hubs;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use machine::AppliedAll;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

impl Machines {
    #[deprecated(note = "use `get(DEFAULT_ID)`")]
    #[must_use]
    pub fn root(&self) -> &Machine {
        self.get(DEFAULT_ID).expect("only `detach` takes `default` out")
    }

    #[deprecated(note = "use `apply_entry`")]
    pub fn apply(&mut self, at: LogPosition, batch: &Batch) -> Result<AppliedAll, Fault> {
        self.apply_entry(at, batch).map(|entry| self.split_off_default(entry))
    }

    #[deprecated(note = "use `apply_restore`")]
    pub fn succeed(&mut self, backup: Self, at: LogPosition, batch: &Batch) -> Result<AppliedAll, Fault> {
        self.apply_restore(None, backup, at, batch).map(|entry| self.split_off_default(entry))
    }

    #[deprecated(note = "use `apply_restore`")]
    pub fn succeed_one(
        &mut self,
        id: NamespaceId,
        backup: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<AppliedAll, Fault> {
        self.apply_restore(Some(id), backup, at, batch).map(|entry| self.split_off_default(entry))
    }

    #[deprecated(note = "use `detach`")]
    pub fn send_away(&mut self, at: LogPosition, batch: &Batch) -> Result<Option<DetachedEntry>, Fault> {
        if crate::machine::affects_namespace(batch, DEFAULT_ID) { Ok(None) } else { self.detach(at, batch) }
    }

    fn split_off_default(&self, AppliedEntry { outcomes, mut changes, retired, .. }: AppliedEntry) -> AppliedAll {
        let default = changes.extract_if(.., |changes| changes.namespace == DEFAULT_ID).next();
        let Changes { events, leases, .. } = default.unwrap_or_else(|| Changes::empty(DEFAULT_ID));
        let applied = Applied { outcomes, events, leases, revision: self.reader().view().revision() };
        AppliedAll { applied, elsewhere: changes, ended: retired }
    }
}

impl Hubs {
    #[deprecated(note = "use `Watchers`, which hears of replaced stores and deleted namespaces")]
    pub fn follow(&self, readers: &Readers) {
        for namespace in self.revisions().into_keys().filter(|id| *id != DEFAULT_ID) {
            match readers.get(namespace).map(|reader| reader.view().revision()) {
                None => self.remove_namespace(namespace),
                replaced_at => self.publish(&Changes { replaced_at, ..Changes::empty(namespace) }),
            }
        }
    }
}

/// Methods of the trait `Publisher`. A trait's methods can only be declared inside it, so they are macros here.
macro_rules! released_publisher_methods {
    () => {
        #[deprecated(note = "implement `notify`")]
        fn publish(&self, _: &[crate::model::RevisionEvents]) {}
        #[deprecated(note = "implement `notify`")]
        fn leases(&self, _: &[crate::machine::LeaseChange]) {}
        #[deprecated(note = "implement `notify`")]
        fn reset(&self, _: Revision) {}
        #[deprecated(note = "implement `notify`")]
        fn elsewhere(&self, _: &Changes) {}
        #[deprecated(note = "implement `remove_namespace`")]
        fn follow(&self, _: &Readers) {}
    };
}

/// The same methods of `Watchers`, for publishers that wrap it.
macro_rules! released_watchers_methods {
    () => {
        fn publish(&self, revisions: &[crate::model::RevisionEvents]) {
            self.hubs.default_hub().publish(revisions);
        }
        fn leases(&self, changes: &[crate::machine::LeaseChange]) {
            self.lessor.apply_changes(crate::model::namespace::DEFAULT_ID, changes);
        }
        fn reset(&self, revision: crate::model::Revision) {
            self.hubs.default_hub().reset(revision);
        }
        fn elsewhere(&self, changes: &Changes) {
            self.notify(changes);
        }
        #[expect(deprecated, reason = "one deprecated method forwards to another")]
        fn follow(&self, readers: &Readers) {
            self.lessor.follow(readers);
            self.hubs.follow(readers);
        }
    };
}

pub(crate) use {released_publisher_methods, released_watchers_methods};

pub(crate) fn notify_as_released(publisher: &(impl Publisher + ?Sized), changes: &Changes) {
    if changes.namespace != DEFAULT_ID {
        return publisher.elsewhere(changes);
    }
    if !changes.leases.is_empty() {
        publisher.leases(&changes.leases);
    }
    if !changes.events.is_empty() {
        publisher.publish(&changes.events);
    }
    changes.replaced_at.into_iter().for_each(|revision| publisher.reset(revision));
}

/// Defines methods that have moved to a topic. Each line has the old signature without `&self`, then the new name.
macro_rules! moved {
    ($owner:ty => $topic:ident():) => {};
    ($owner:ty => $topic:ident(): async fn $old:ident($($arg:ident: $type:ty),*) $(-> $out:ty)? = $new:ident; $($rest:tt)*) => {
        impl $owner {
            #[deprecated(note = "moved to a topic; the documentation names the new method")]
            #[doc = concat!("Use `", stringify!($topic), "().", stringify!($new), "`.")]
            pub async fn $old(&self, $($arg: $type),*) $(-> $out)? {
                self.$topic().$new($($arg),*).await
            }
        }
        moved! { $owner => $topic(): $($rest)* }
    };
    ($owner:ty => $topic:ident(): fn $old:ident($($arg:ident: $type:ty),*) $(-> $out:ty)? = $new:ident; $($rest:tt)*) => {
        impl $owner {
            #[deprecated(note = "moved to a topic; the documentation names the new method")]
            #[doc = concat!("Use `", stringify!($topic), "().", stringify!($new), "`.")]
            pub fn $old(&self, $($arg: $type),*) $(-> $out)? {
                self.$topic().$new($($arg),*)
            }
        }
        moved! { $owner => $topic(): $($rest)* }
    };
}

moved! { Service => admission():
    fn admit(bytes: usize) -> Result<Admission, Failure> = admit;
    fn admit_more(admission: &mut Admission, bytes: usize) -> Result<(), Failure> = extend;
    fn charge(bytes: usize) -> Admission = charge;
    fn set_admission(bytes: u64) = set_limit;
}

moved! { Service => disk():
    fn note_disk(low: bool, space: DiskSpace, used_bytes: u64) = note_usage;
}

moved! { Service => settings():
    async fn set_quota(context: &Context, bytes: u64) -> Result<(), Failure> = set_quota;
}

moved! { Service => namespace_table():
    fn knows_namespace(name: &str) -> bool = contains;
    fn namespace_of_host(host: &str) -> Option<Arc<str>> = find_by_host;
    fn has_namespace_hosts() -> bool = has_hosts;
    async fn namespaces(context: &Context, read: ReadOptions) -> Result<Answer<Vec<NamespaceInfo>>, Failure> = list;
    async fn namespace_info(context: &Context, read: ReadOptions, name: &str) -> Result<Answer<NamespaceInfo>, Failure> = describe;
    async fn namespace_create(context: &Context, name: &str, settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings) -> Result<Answer<NamespaceInfo>, Failure> = create;
    async fn namespace_set(context: &Context, name: &str, settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings) -> Result<Answer<NamespaceInfo>, Failure> = update;
    async fn namespace_delete(context: &Context, name: &str) -> Result<Answer<()>, Failure> = delete;
}

moved! { Service => membership():
    async fn cluster() -> Answer<ClusterReply> = describe_cluster;
    fn members() -> Vec<KnownMember> = list;
    fn leader_id() -> Option<u64> = leader_id;
    async fn cluster_member(id_or_name: &str) -> Result<Answer<ClusterMember>, Failure> = describe;
    async fn add_member(context: &Context, new: NewMember) -> Result<Answer<ClusterMember>, Failure> = add;
    async fn patch_member(context: &Context, id_or_name: &str, patch: MemberPatch) -> Result<Answer<ClusterMember>, Failure> = update;
    async fn promote_member(context: &Context, id_or_name: &str, wait: Duration, max_lag: u64) -> Result<Answer<ClusterMember>, Failure> = promote;
    async fn remove_member(context: &Context, id_or_name: &str, force: bool) -> Result<Answer<ClusterMember>, Failure> = remove;
    async fn move_leader(context: &Context, to: Option<&str>) -> Result<Answer<String>, Failure> = transfer_leadership;
    fn invite(place: MemberId) -> Option<String> = invite;
    async fn replace_member(context: &Context, old: &str, new: NewMember, wait: Duration, max_lag: u64) -> Result<Answer<ClusterMember>, Failure> = replace;
}

moved! { Service => auth():
    fn identity_provider() -> Option<&Arc<Provider>> = identity_provider;
    async fn auth_status(context: &Context) -> Result<Answer<AuthStatus>, Failure> = read_status;
    fn is_auth_enabled() -> bool = is_enabled;
    async fn admit_caller(caller: &Caller, admits: Admits, timeout: Duration) -> Result<(), Failure> = admit;
    fn may(context: &Context, need: &Need) -> Result<(), Failure> = require;
    async fn can(context: &Context, user: Option<&str>, needs: &[Need]) -> Result<Answer<Verdict>, Failure> = check_needs;
}

moved! { Service => kv():
    async fn txn(context: &Context, txn: Txn, idempotency: Option<Idempotency>) -> Result<Answer<Reply>, Failure> = txn;
    async fn operation(context: &Context, op: Op, idempotency: Option<Idempotency>) -> Result<Answer<Reply>, Failure> = run_op;
    async fn range(context: &Context, read: ReadOptions, range: RangeOp) -> Result<Answer<RangeReply>, Failure> = range;
    async fn list(context: &Context, read: ReadOptions, list: ListOp) -> Result<Answer<ListPage>, Failure> = list;
    async fn history(context: &Context, read: ReadOptions, request: HistoryOp) -> Result<Answer<Option<HistoryPage>>, Failure> = list_versions;
    async fn wait_key(context: &Context, read: ReadOptions, wait: WaitOp) -> Result<Answer<RangeReply>, Failure> = wait_for_change;
    async fn hash(context: &Context, revision: Option<Revision>) -> Result<Answer<HashReply>, Failure> = hash_state;
}

moved! { Service => past():
    async fn locate(context: &Context, read: ReadOptions, point: Point) -> Result<Revision, Failure> = find_revision;
    fn made_at(revision: Revision) -> Option<u64> = find_time;
    async fn changes(context: &Context, read: ReadOptions, op: ChangesOp) -> Result<Answer<ChangesPage>, Failure> = list_changes;
    async fn diff(context: &Context, read: ReadOptions, op: DiffOp) -> Result<Answer<DiffPage>, Failure> = diff;
    async fn plan_revert(context: &Context, op: RevertOp) -> Result<Answer<RevertPlan>, Failure> = plan_revert;
    async fn revert(context: &Context, plan: RevertPlan, idempotency: Option<Idempotency>) -> Result<Answer<RevertReply>, Failure> = revert;
    async fn compact(context: &Context, target: CompactTarget) -> Result<Answer<Revision>, Failure> = compact;
    fn compacted_revision() -> Revision = compacted_revision;
}

moved! { Service => rate_limit():
    async fn rate_reset(context: &Context, key: &[u8], idempotency: Option<Idempotency>) -> Result<Answer<Reply>, Failure> = reset;
}

moved! { Service => lease():
    fn new_lease_id() -> LeaseId = new_id;
    async fn lease_grant(context: &Context, grant: LeaseGrant, idempotency: Option<Idempotency>) -> Result<Answer<LeaseState>, Failure> = grant;
    async fn lease_revoke(context: &Context, id: LeaseId, idempotency: Option<Idempotency>) -> Result<Answer<u64>, Failure> = revoke;
    async fn lease_keep_alive(context: &Context, id: LeaseId) -> Result<Answer<u64>, Failure> = keep_alive;
    async fn lease_info(context: &Context, read: ReadOptions, id: LeaseId, keys: Option<usize>) -> Result<Answer<LeaseState>, Failure> = describe;
    async fn leases(context: &Context, read: ReadOptions, list: LeaseList) -> Result<Answer<LeasePage>, Failure> = list;
    fn lease_ttl_ms(id: LeaseId) -> Option<u64> = ttl_ms;
    fn lease_is_shared(id: LeaseId) -> bool = is_shared;
    fn lease_left_ms(id: LeaseId) -> Option<u64> = remaining_ms;
    async fn ttl(context: &Context, read: ReadOptions, key: Bytes) -> Result<Answer<KeyTtl>, Failure> = get_key_ttl;
    async fn ttl_set(context: &Context, key: Bytes, ttl_ms: u64, idempotency: Option<Idempotency>) -> Result<Answer<KeyTtl>, Failure> = set_key_ttl;
    async fn ttl_clear(context: &Context, key: Bytes, idempotency: Option<Idempotency>) -> Result<Answer<KeyTtl>, Failure> = clear_key_ttl;
}

moved! { Service => watches():
    async fn watch(context: &Context, request: WatchRequest) -> Result<Answer<WatchStream>, Failure> = open;
    fn watch_group(caller: Caller) -> Result<WatchGroup, Failure> = open_group;
    fn watch_lag() -> WatchLag = measure_lag;
    async fn watched(keys: Vec<Bytes>) -> Vec<Watched> = find_watchers;
}

moved! { Service => claim():
    async fn claim_acquire(context: &Context, request: ClaimRequest, wait: Duration, idempotency: Option<Idempotency>) -> Result<Answer<Acquired>, Failure> = acquire;
    async fn claim_enqueue(context: &Context, request: ClaimRequest, idempotency: Option<Idempotency>) -> Result<Answer<Acquired>, Failure> = enqueue;
    async fn election_observe(context: &Context, read: ReadOptions, of: &ClaimName) -> Result<Answer<Observer>, Failure> = observe_election;
    async fn claim_queue(context: &Context, read: ReadOptions, of: &ClaimName) -> Result<Answer<ClaimQueue>, Failure> = get_queue;
    async fn claim_queues(context: &Context, read: ReadOptions, list: ClaimList) -> Result<Answer<ClaimPage>, Failure> = list_queues;
    async fn claim_break(context: &Context, of: &ClaimName) -> Result<Answer<Vec<Claim>>, Failure> = force_release;
}

moved! { Service => queue():
    async fn queue_enter(context: &Context, request: QueueRequest) -> Result<Answer<QueueEntry>, Failure> = enter;
    async fn queue_rewrite(context: &Context, entry: &QueueEntry, value: Bytes) -> Result<Answer<bool>, Failure> = set_value;
    async fn queue_leave(context: &Context, entry: &QueueEntry) -> Result<Answer<bool>, Failure> = leave;
    async fn queue_first(context: &Context, name: Bytes) -> Result<Answer<Option<KeyValue>>, Failure> = get_first;
    fn queue_observe(context: &Context, name: Bytes) -> Result<QueueObserver, Failure> = observe;
}

moved! { Service => accounts():
    async fn auth_enable(context: &Context) -> Result<Answer<i64>, Failure> = enable_auth;
    async fn auth_enable_safely(context: &Context, root_has_certificate: bool) -> Result<(), Failure> = enable_auth_safely;
    async fn auth_disable(context: &Context) -> Result<Answer<i64>, Failure> = disable_auth;
    async fn users(context: &Context) -> Result<Answer<Vec<String>>, Failure> = list_names;
    async fn user_infos(context: &Context) -> Result<Answer<Vec<UserInfo>>, Failure> = list;
    async fn user_info(context: &Context, name: &str) -> Result<Answer<UserInfo>, Failure> = describe;
    async fn user(context: &Context, name: &str) -> Result<Answer<Vec<String>>, Failure> = list_user_roles;
    async fn user_add(context: &Context, name: String, password: Option<Password>) -> Result<Answer<i64>, Failure> = add;
    async fn user_create(context: &Context, name: String, password: Option<Password>, roles: Vec<String>) -> Result<Answer<UserInfo>, Failure> = create;
    async fn user_change(context: &Context, name: &str, password: Option<Password>, roles: Option<Vec<String>>) -> Result<Answer<UserInfo>, Failure> = update;
    async fn user_password(context: &Context, name: String, password: Password) -> Result<Answer<i64>, Failure> = set_password;
    async fn reset_root(context: &Context, password: Password) -> Result<(), Failure> = reset_root;
    async fn user_grant(context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> = grant_role;
    async fn user_revoke(context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> = revoke_role;
    async fn user_delete(context: &Context, name: String) -> Result<Answer<i64>, Failure> = delete;
}

moved! { Service => rbac():
    async fn roles(context: &Context) -> Result<Answer<Vec<String>>, Failure> = list_names;
    async fn role_infos(context: &Context) -> Result<Answer<Vec<RoleInfo>>, Failure> = list;
    async fn role_info(context: &Context, name: &str) -> Result<Answer<RoleInfo>, Failure> = describe;
    async fn role(context: &Context, name: &str) -> Result<Answer<Option<Vec<Permission>>>, Failure> = list_permissions;
    async fn role_add(context: &Context, name: String) -> Result<Answer<i64>, Failure> = add;
    async fn role_delete(context: &Context, name: String) -> Result<Answer<i64>, Failure> = delete;
    async fn role_grant(context: &Context, role: String, permission: Permission) -> Result<Answer<i64>, Failure> = grant;
    async fn role_revoke(context: &Context, role: String, range: KeyRange) -> Result<Answer<i64>, Failure> = revoke;
}

moved! { Service => tokens():
    async fn keys(context: &Context) -> Result<Answer<Vec<NamedTokenInfo>>, Failure> = list_named;
    async fn key_create(context: &Context, name: String, holder: KeyHolder, ttl: Option<Duration>) -> Result<Answer<(NamedTokenInfo, Token)>, Failure> = create_named;
    async fn key_delete(context: &Context, id: NamedTokenId) -> Result<Answer<i64>, Failure> = delete_named;
    async fn end_token(context: &Context, token: &str) -> Result<Answer<i64>, Failure> = revoke;
}

moved! { Service => login():
    async fn enter(named: Option<&str>, shown: PresentedCredentials<'_>, from: Option<IpAddr>) -> Result<(Bearer, Service), Failure> = enter;
    async fn open(name: &str) -> Result<Service, Failure> = enter_public;
}

moved! { Service => backup():
    async fn snapshot(context: &Context) -> Result<Answer<SnapshotStream>, Failure> = take_snapshot;
    async fn begin_restore() -> Result<Upload, Failure> = begin_upload;
    async fn restore(context: &Context, upload: Upload, without_auth: bool) -> Result<Answer<Revision>, Failure> = restore;
}

moved! { Service => activity():
    async fn top(lasts: Duration, with_prefixes: bool) -> Result<Top, Failure> = observe;
}

moved! { Service => health():
    fn status() -> Status = status;
    async fn readiness(timeout: Duration) -> Vec<Check> = check_readiness;
    fn note_sizes() = update_size_metrics;
    fn note_missing(names: Vec<String>) = set_missing_voters;
    fn missing() -> Vec<String> = missing_voters;
    fn note_backup(trouble: Option<String>) = set_backup_trouble;
    fn note_certificates(port: &'static str, certificates: Certificates) = set_certificates;
    fn certificates() -> Certificates = certificates;
}

moved! { Consensus => reads():
    async fn back(namespace: NamespaceId, timeout: Duration) -> Result<(), Failure> = wait_for_namespace;
    fn applied() -> watch::Receiver<Progress> = watch_applied;
}

moved! { Consensus => roster():
    fn member(id: MemberId) -> Option<Member> = get;
    fn members() -> BTreeMap<MemberId, Member> = list;
    fn members_since() -> Option<u64> = committed_index;
    fn members_at() -> u64 = latest_index;
    fn member_states_here() -> Option<Vec<MemberState>> = local_states;
    async fn member_states(timeout: Duration) -> Result<Vec<MemberState>, Failure> = fetch_states;
    fn about() -> About = describe_self;
    async fn about_members(timeout: Duration) -> BTreeMap<MemberId, About> = describe_all;
    fn note_db_bytes(bytes: u64) = set_db_bytes;
    fn has_member(id: MemberId) -> Option<bool> = contains;
    async fn removed() = wait_until_removed;
    fn voters() -> BTreeSet<MemberId> = voters;
    fn find_member(id_or_name: &str) -> Option<(MemberId, Member)> = find;
}

moved! { Consensus => leader():
    fn leading() -> watch::Receiver<Option<u64>> = watch_term;
    fn leadership() -> (u64, Option<MemberId>) = term_and_leader;
    fn leader_name() -> Option<Arc<str>> = name;
    fn was_offered_the_lead() -> bool = take_offer;
    async fn forsaken() = wait_until_leaderless;
    async fn leave() = resign;
    async fn hand_over() = transfer;
}

moved! { Consensus => membership():
    async fn bootstrap(members: BTreeMap<MemberId, Member>) -> Result<(), Fault> = bootstrap;
    async fn change(change: Change, timeout: Duration) -> Result<MemberId, Failure> = change;
    async fn take_in(id: MemberId, member: Member, timeout: Duration) -> Result<MemberId, Failure> = add_joining;
}

moved! { Consensus => questions():
    fn answer_as_leader(handler: LeaderHandler) = set_leader_handler;
    fn answer_others(handler: MemberHandler) = set_member_handler;
    async fn ask_leader(question: Bytes, timeout: Duration) -> Result<Bytes, Failure> = ask_leader;
    async fn ask_others(question: Bytes, timeout: Duration) -> Vec<Bytes> = ask_others;
}

moved! { Consensus => integrity():
    fn standing() -> DivergenceStatus = divergence_status;
}

moved! { Consensus => restores():
    async fn unstage(digest: [u8; 32]) = unstage;
}

moved! { Consensus => storage():
    async fn logged(from: u64, bytes_max: usize) -> Result<Option<Vec<WalEntry>>, Fault> = read_log;
    fn first_logged() -> u64 = first_log_index;
    fn state_hash_noted(at: LogPosition) -> Option<u128> = recorded_state_hash;
    async fn trigger_snapshot(timeout: Duration) -> Result<LogPosition, Failure> = write_snapshot;
    fn snapshot_failure() -> Option<String> = snapshot_failure;
    fn disk_stalled() -> Option<Duration> = stalled_for;
    async fn image_of(namespace: NamespaceId) -> Result<(Revision, RawSnapshot), Failure> = export_namespace;
}

moved! { Consensus => responder():
    async fn answer(request: Bytes) -> Result<Bytes, TransportError> = answer;
    fn answer_stream(lane: Lane, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Result<Bytes, TransportError>> = answer_stream;
}

impl Service {
    #[deprecated(note = "use `login().authenticate`")]
    pub async fn authenticate(
        &self,
        context: &Context,
        from: Option<IpAddr>,
        (name, password): (String, Password),
        ttl: Option<Duration>,
    ) -> Result<Answer<Token>, Failure> {
        self.login().authenticate(context, from, name, password, ttl).await
    }

    #[deprecated(note = "use `login().parse_certified_name`")]
    pub fn certified<'a>(&self, name: &'a str) -> Option<&'a str> {
        self.login().parse_certified_name(name)
    }

    #[deprecated(note = "use `claim().get`")]
    pub async fn claim_get(
        &self,
        context: &Context,
        read: ReadOptions,
        (of, lease): (&ClaimName, LeaseId),
        wait: Duration,
    ) -> Result<Answer<Claim>, Failure> {
        self.claim().get(context, read, of, lease, wait).await
    }

    #[deprecated(note = "use `claim().hold`")]
    pub async fn claim_hold(
        &self,
        context: &Context,
        request: ClaimRequest,
        wait: Option<Duration>,
    ) -> Result<Answer<Result<Hold, Acquired>>, Failure> {
        self.claim().hold(context, request, wait, None).await
    }

    #[deprecated(note = "use `claim().release`")]
    pub async fn claim_release(
        &self,
        context: &Context,
        (of, lease): (&ClaimName, LeaseId),
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<()>, Failure> {
        self.claim().release(context, of, lease, idempotency).await
    }

    #[deprecated(note = "use `claim().proclaim`")]
    pub async fn election_proclaim(
        &self,
        context: &Context,
        (of, lease): (&ClaimName, LeaseId),
        value: Bytes,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Claim>, Failure> {
        self.claim().proclaim(context, of, lease, value, idempotency).await
    }

    #[deprecated(note = "use `claim().wait_for_new_leader`")]
    pub async fn election_wait(
        &self,
        context: &Context,
        read: ReadOptions,
        (of, known): (&ClaimName, Option<Revision>),
        wait: Duration,
    ) -> Result<Answer<ClaimQueue>, Failure> {
        self.claim().wait_for_new_leader(context, read, of, known, wait).await
    }

    #[deprecated(note = "use `rate_limit().take`")]
    pub async fn rate_take(
        &self,
        context: &Context,
        key: &[u8],
        (rate, cost): (Rate, u64),
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<RateState>, Failure> {
        self.rate_limit().take(context, key, rate, cost, idempotency).await
    }

    #[deprecated(note = "use `rbac().put`")]
    pub async fn role_put(
        &self,
        context: &Context,
        name: &str,
        permissions: Vec<Permission>,
        replaces: bool,
    ) -> Result<Answer<(RoleInfo, bool)>, Failure> {
        let Answer { header, body, replayed } = self.rbac().put(context, name, permissions, replaces).await?;
        Ok(Answer { header, body: (body.info, body.is_new), replayed })
    }
}

impl Consensus {
    #[deprecated(note = "use `reads().confirm_leadership`")]
    pub async fn leader_barrier(&self, timeout: Duration) -> Result<(), Failure> {
        self.reads().confirm_leadership(timeout).await?;
        self.reads().wait_for_namespace(DEFAULT_ID, timeout).await
    }

    #[deprecated(note = "use `restores().stage`")]
    pub async fn stage(&self, import: VerifiedImport, namespace: NamespaceId) -> Result<Staged, Failure> {
        self.restores().stage(import, namespace, |_| ()).await.map(|(staged, ())| staged)
    }

    #[deprecated(note = "use `restores().stage_on_others`")]
    pub async fn stage_elsewhere(&self, staged: &Staged) -> Result<(), Failure> {
        self.restores().ensure_enough_staged(&self.restores().stage_on_others(staged).await?)
    }

    #[deprecated(note = "restore through `Service::backup`")]
    pub async fn activate(&self, digest: [u8; 32], namespace: NamespaceId, wall_ms: u64) -> Result<Revision, Failure> {
        self.restores().activate_backup(LeasePolicy::Drop, digest, namespace, None, wall_ms).await
    }
}
