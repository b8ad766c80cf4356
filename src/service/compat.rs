//! The former methods of `Service`. Each forwards to the topic that has the operation now.

use crate::machine::{Request, Stats};
use crate::model::rule::Rule;
use crate::model::{
    Caller, ChangesOp, ChangesPage, ClaimName, DiffOp, DiffPage, Failure, Idempotency, KeyId, KeyRange, KeyValue,
    LeaseId, NamespaceLimits, Need, Op, Permission, RangeOp, RangeReply, Rate, Reply, Revision, Txn,
};
use crate::raft::{Member, MemberId};
use crate::service::audit::Trail;
use crate::service::auth::jwt::{Bearer, Provider};
use crate::service::auth::{EntryRefusal, Grant, PasswordPolicy, RoleEdit};
use crate::service::claims::{Acquired, Claim, ClaimList, ClaimPage, ClaimQueue, ClaimRequest, Hold, Observer};
use crate::service::*;
use crate::telemetry::watch::WatchLag;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// Defines one forwarding method per line: the old signature without `&self`, then the new name.
macro_rules! moved {
    ($owner:ty => $topic:ident():) => {};
    ($owner:ty => $topic:ident():
        $vis:vis async fn $old:ident($($arg:ident: $type:ty),*) $(-> $result:ty)? = $new:ident; $($rest:tt)*
    ) => {
        impl $owner {
            $vis async fn $old(&self, $($arg: $type),*) $(-> $result)? {
                self.$topic().$new($($arg),*).await
            }
        }
        moved! { $owner => $topic(): $($rest)* }
    };
    ($owner:ty => $topic:ident():
        $vis:vis fn $old:ident($($arg:ident: $type:ty),*) $(-> $result:ty)? = $new:ident; $($rest:tt)*
    ) => {
        impl $owner {
            $vis fn $old(&self, $($arg: $type),*) $(-> $result)? {
                self.$topic().$new($($arg),*)
            }
        }
        moved! { $owner => $topic(): $($rest)* }
    };
}

moved! { Service => admission():
    pub fn admit(bytes: usize) -> Result<Admission, Failure> = admit;
    pub fn admit_more(admission: &mut Admission, bytes: usize) -> Result<(), Failure> = extend;
    pub fn charge(bytes: usize) -> Admission = charge;
    pub fn set_admission(bytes: u64) = set_limit;
    pub(crate) fn admitted_bytes() -> u64 = used_bytes;
    pub(crate) fn admission_limit() -> u64 = limit;
}

moved! { Service => disk():
    pub fn note_disk(low: bool, space: DiskSpace, used_bytes: u64) = note_usage;
}

moved! { Service => settings():
    pub async fn set_quota(context: &Context, bytes: u64) -> Result<(), Failure> = set_quota;
}

moved! { Service => namespace_table():
    pub(crate) fn find_home(caller: &Caller) -> Service = find_home;
    pub fn knows_namespace(name: &str) -> bool = contains;
    pub fn namespace_of_host(host: &str) -> Option<Arc<str>> = find_by_host;
    pub fn has_namespace_hosts() -> bool = has_hosts;
    pub(crate) fn limits() -> NamespaceLimits = own_limits;
    pub(crate) fn stats() -> Stats = own_stats;
    pub async fn namespaces(context: &Context, read: ReadOptions) -> Result<Answer<Vec<NamespaceInfo>>, Failure> = list;
    pub async fn namespace_info(context: &Context, read: ReadOptions, name: &str) -> Result<Answer<NamespaceInfo>, Failure> = describe;
    pub async fn namespace_create(context: &Context, name: &str, settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings) -> Result<Answer<NamespaceInfo>, Failure> = create;
    pub async fn namespace_set(context: &Context, name: &str, settings: impl FnOnce(NamespaceSettings) -> NamespaceSettings) -> Result<Answer<NamespaceInfo>, Failure> = update;
    pub async fn namespace_delete(context: &Context, name: &str) -> Result<Answer<()>, Failure> = delete;
}

moved! { Service => membership():
    pub async fn cluster() -> Answer<ClusterReply> = describe_cluster;
    pub fn members() -> Vec<KnownMember> = list;
    pub fn leader_id() -> Option<u64> = leader_id;
    pub async fn cluster_member(id_or_name: &str) -> Result<Answer<ClusterMember>, Failure> = describe;
    pub async fn add_member(context: &Context, new: NewMember) -> Result<Answer<ClusterMember>, Failure> = add;
    pub async fn patch_member(context: &Context, id_or_name: &str, patch: MemberPatch) -> Result<Answer<ClusterMember>, Failure> = update;
    pub async fn promote_member(context: &Context, id_or_name: &str, wait: Duration, max_lag: u64) -> Result<Answer<ClusterMember>, Failure> = promote;
    pub async fn remove_member(context: &Context, id_or_name: &str, force: bool) -> Result<Answer<ClusterMember>, Failure> = remove;
    pub async fn move_leader(context: &Context, to: Option<&str>) -> Result<Answer<String>, Failure> = transfer_leadership;
    pub fn invite(place: MemberId) -> Option<String> = invite;
    pub async fn replace_member(context: &Context, old: &str, new: NewMember, wait: Duration, max_lag: u64) -> Result<Answer<ClusterMember>, Failure> = replace;
    pub(crate) fn find_outgoing(id_or_name: &str) -> Result<(u64, Member), Failure> = find_outgoing;
    pub(crate) async fn prepare_replacement(context: &Context, old: &str, new: NewMember) -> Result<Replacement, Failure> = prepare_replacement;
}

moved! { Service => ports():
    pub(crate) fn set_namespace_ports(listeners: Vec<(String, SocketAddr)>) = set_own;
    pub(crate) async fn find_namespace_addresses(asked_url: &str) -> BTreeMap<u64, String> = find_addresses;
}

moved! { Service => auth():
    pub fn identity_provider() -> Option<&Arc<Provider>> = identity_provider;
    pub async fn auth_status(context: &Context) -> Result<Answer<AuthStatus>, Failure> = read_status;
    pub fn is_auth_enabled() -> bool = is_enabled;
    pub async fn admit_caller(caller: &Caller, admits: Admits, timeout: Duration) -> Result<(), Failure> = admit;
    pub(crate) async fn admit_for_duty(caller: &Caller, admits: Admits, is_on_call_duty: bool, timeout: Duration) -> Result<(), Failure> = admit_for_duty;
    pub(crate) fn authorize(caller: &Caller, request: &dyn Request) -> Result<(), Failure> = authorize;
    pub fn may(context: &Context, need: &Need) -> Result<(), Failure> = require;
    pub async fn can(context: &Context, user: Option<&str>, needs: &[Need]) -> Result<Answer<Verdict>, Failure> = check_needs;
    pub(crate) async fn check_demand(context: &Context, user: Option<&str>, demand: &Demand) -> Result<Answer<Verdict>, Failure> = check_demand;
    pub(crate) async fn list_grants(context: &Context, demand: &Demand) -> Result<Answer<Vec<Grant>>, Failure> = list_grants;
}

moved! { Service => passwords():
    pub(crate) fn set_password_policy(policy: PasswordPolicy) = set_policy;
}

moved! { Service => kv():
    pub async fn txn(context: &Context, txn: Txn, idempotency: Option<Idempotency>) -> Result<Answer<Reply>, Failure> = txn;
    pub async fn operation(context: &Context, op: Op, idempotency: Option<Idempotency>) -> Result<Answer<Reply>, Failure> = run_op;
    pub async fn range(context: &Context, read: ReadOptions, range: RangeOp) -> Result<Answer<RangeReply>, Failure> = range;
    pub async fn list(context: &Context, read: ReadOptions, list: ListOp) -> Result<Answer<ListPage>, Failure> = list;
    pub async fn history(context: &Context, read: ReadOptions, request: HistoryOp) -> Result<Answer<Option<HistoryPage>>, Failure> = list_versions;
    pub async fn wait_key(context: &Context, read: ReadOptions, wait: WaitOp) -> Result<Answer<RangeReply>, Failure> = wait_for_change;
    pub async fn hash(context: &Context, revision: Option<Revision>) -> Result<Answer<HashReply>, Failure> = hash_state;
}

moved! { Service => past():
    pub async fn locate(context: &Context, read: ReadOptions, point: Point) -> Result<Revision, Failure> = find_revision;
    pub fn made_at(revision: Revision) -> Option<u64> = find_time;
    pub async fn changes(context: &Context, read: ReadOptions, op: ChangesOp) -> Result<Answer<ChangesPage>, Failure> = list_changes;
    pub async fn diff(context: &Context, read: ReadOptions, op: DiffOp) -> Result<Answer<DiffPage>, Failure> = diff;
    pub async fn plan_revert(context: &Context, op: RevertOp) -> Result<Answer<RevertPlan>, Failure> = plan_revert;
    pub async fn revert(context: &Context, plan: RevertPlan, idempotency: Option<Idempotency>) -> Result<Answer<RevertReply>, Failure> = revert;
    pub async fn compact(context: &Context, target: CompactTarget) -> Result<Answer<Revision>, Failure> = compact;
    pub fn compacted_revision() -> Revision = compacted_revision;
}

moved! { Service => rate_limit():
    pub async fn rate_reset(context: &Context, key: &[u8], idempotency: Option<Idempotency>) -> Result<Answer<Reply>, Failure> = reset;
}

moved! { Service => lease():
    pub fn new_lease_id() -> LeaseId = new_id;
    pub async fn lease_grant(context: &Context, grant: LeaseGrant, idempotency: Option<Idempotency>) -> Result<Answer<LeaseState>, Failure> = grant;
    pub async fn lease_revoke(context: &Context, id: LeaseId, idempotency: Option<Idempotency>) -> Result<Answer<u64>, Failure> = revoke;
    pub async fn lease_keep_alive(context: &Context, id: LeaseId) -> Result<Answer<u64>, Failure> = keep_alive;
    pub async fn lease_info(context: &Context, read: ReadOptions, id: LeaseId, keys: Option<usize>) -> Result<Answer<LeaseState>, Failure> = describe;
    pub async fn leases(context: &Context, read: ReadOptions, list: LeaseList) -> Result<Answer<LeasePage>, Failure> = list;
    pub fn lease_ttl_ms(id: LeaseId) -> Option<u64> = ttl_ms;
    pub fn lease_is_shared(id: LeaseId) -> bool = is_shared;
    pub fn lease_left_ms(id: LeaseId) -> Option<u64> = remaining_ms;
    pub async fn ttl(context: &Context, read: ReadOptions, key: Bytes) -> Result<Answer<KeyTtl>, Failure> = get_key_ttl;
    pub async fn ttl_set(context: &Context, key: Bytes, ttl_ms: u64, idempotency: Option<Idempotency>) -> Result<Answer<KeyTtl>, Failure> = set_key_ttl;
    pub async fn ttl_clear(context: &Context, key: Bytes, idempotency: Option<Idempotency>) -> Result<Answer<KeyTtl>, Failure> = clear_key_ttl;
}

moved! { Service => watches():
    pub async fn watch(context: &Context, request: WatchRequest) -> Result<Answer<WatchStream>, Failure> = open;
    pub fn watch_group(caller: Caller) -> Result<WatchGroup, Failure> = open_group;
    pub fn watch_lag() -> WatchLag = measure_lag;
    pub async fn watched(keys: Vec<Bytes>) -> Vec<Watched> = find_watchers;
}

moved! { Service => claim():
    pub async fn claim_acquire(context: &Context, request: ClaimRequest, wait: Duration, idempotency: Option<Idempotency>) -> Result<Answer<Acquired>, Failure> = acquire;
    pub async fn claim_enqueue(context: &Context, request: ClaimRequest, idempotency: Option<Idempotency>) -> Result<Answer<Acquired>, Failure> = enqueue;
    pub async fn claim_hold(context: &Context, request: ClaimRequest, wait: Option<Duration>) -> Result<Answer<Result<Hold, Acquired>>, Failure> = hold;
    pub async fn election_observe(context: &Context, read: ReadOptions, of: &ClaimName) -> Result<Answer<Observer>, Failure> = observe_election;
    pub async fn claim_queue(context: &Context, read: ReadOptions, of: &ClaimName) -> Result<Answer<ClaimQueue>, Failure> = get_queue;
    pub async fn claim_queues(context: &Context, read: ReadOptions, list: ClaimList) -> Result<Answer<ClaimPage>, Failure> = list_queues;
    pub async fn claim_break(context: &Context, of: &ClaimName) -> Result<Answer<Vec<Claim>>, Failure> = force_release;
}

moved! { Service => queue():
    pub async fn queue_enter(context: &Context, request: QueueRequest) -> Result<Answer<QueueEntry>, Failure> = enter;
    pub async fn queue_rewrite(context: &Context, entry: &QueueEntry, value: Bytes) -> Result<Answer<bool>, Failure> = set_value;
    pub async fn queue_leave(context: &Context, entry: &QueueEntry) -> Result<Answer<bool>, Failure> = leave;
    pub async fn queue_first(context: &Context, name: Bytes) -> Result<Answer<Option<KeyValue>>, Failure> = get_first;
    pub fn queue_observe(context: &Context, name: Bytes) -> Result<QueueObserver, Failure> = observe;
}

moved! { Service => accounts():
    pub async fn auth_enable(context: &Context) -> Result<Answer<i64>, Failure> = enable_auth;
    pub async fn auth_enable_safely(context: &Context, root_has_certificate: bool) -> Result<(), Failure> = enable_auth_safely;
    pub async fn auth_disable(context: &Context) -> Result<Answer<i64>, Failure> = disable_auth;
    pub async fn users(context: &Context) -> Result<Answer<Vec<String>>, Failure> = list_names;
    pub async fn user_infos(context: &Context) -> Result<Answer<Vec<UserInfo>>, Failure> = list;
    pub async fn user_info(context: &Context, name: &str) -> Result<Answer<UserInfo>, Failure> = describe;
    pub async fn user(context: &Context, name: &str) -> Result<Answer<Vec<String>>, Failure> = list_user_roles;
    pub(crate) fn has_users() -> bool = has_users;
    pub(crate) fn last_login_ms(user: &str) -> Option<u64> = last_login_ms;
    pub(crate) async fn list_holdings(context: &Context, user: &str) -> Result<Holdings, Failure> = list_holdings;
    pub(crate) fn is_own_account(caller: &Caller, user: &str) -> bool = is_own;
    pub async fn user_add(context: &Context, name: String, password: Option<Password>) -> Result<Answer<i64>, Failure> = add;
    pub async fn user_create(context: &Context, name: String, password: Option<Password>, roles: Vec<String>) -> Result<Answer<UserInfo>, Failure> = create;
    pub async fn user_change(context: &Context, name: &str, password: Option<Password>, roles: Option<Vec<String>>) -> Result<Answer<UserInfo>, Failure> = update;
    pub async fn user_password(context: &Context, name: String, password: Password) -> Result<Answer<i64>, Failure> = set_password;
    pub(crate) async fn change_own_password(context: &Context, from: Option<IpAddr>, current: &str, new: Password) -> Result<Answer<UserInfo>, Failure> = change_own_password;
    pub async fn reset_root(context: &Context, password: Password) -> Result<(), Failure> = reset_root;
    pub async fn user_grant(context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> = grant_role;
    pub async fn user_revoke(context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> = revoke_role;
    pub async fn user_delete(context: &Context, name: String) -> Result<Answer<i64>, Failure> = delete;
    pub(crate) async fn remove_user(context: &Context, name: &str, ends_leases: bool) -> Result<Answer<Holdings>, Failure> = delete_with_holdings;
}

moved! { Service => rbac():
    pub async fn roles(context: &Context) -> Result<Answer<Vec<String>>, Failure> = list_names;
    pub async fn role_infos(context: &Context) -> Result<Answer<Vec<RoleInfo>>, Failure> = list;
    pub async fn role_info(context: &Context, name: &str) -> Result<Answer<RoleInfo>, Failure> = describe;
    pub async fn role(context: &Context, name: &str) -> Result<Answer<Option<Vec<Permission>>>, Failure> = list_permissions;
    pub(crate) fn list_role_rules(roles: &[String]) -> impl Iterator<Item = Rule> = list_rules;
    pub(crate) fn list_caller_roles(caller: &Caller) -> Vec<String> = list_caller_roles;
    pub(crate) fn is_builtin_role(name: &str) -> bool = is_builtin;
    pub async fn role_add(context: &Context, name: String) -> Result<Answer<i64>, Failure> = add;
    pub async fn role_delete(context: &Context, name: String) -> Result<Answer<i64>, Failure> = delete;
    pub async fn role_grant(context: &Context, role: String, permission: Permission) -> Result<Answer<i64>, Failure> = grant;
    pub async fn role_revoke(context: &Context, role: String, range: KeyRange) -> Result<Answer<i64>, Failure> = revoke;
    pub(crate) async fn edit_role(context: &Context, name: &str, edit: &RoleEdit) -> Result<Answer<RoleInfo>, Failure> = edit;
}

moved! { Service => tokens():
    pub async fn keys(context: &Context) -> Result<Answer<Vec<KeyInfo>>, Failure> = list_named;
    pub async fn key_create(context: &Context, name: String, holder: KeyHolder, ttl: Option<Duration>) -> Result<Answer<(KeyInfo, Token)>, Failure> = create_named;
    pub async fn key_delete(context: &Context, id: KeyId) -> Result<Answer<i64>, Failure> = delete_named;
    pub async fn end_token(context: &Context, token: &str) -> Result<Answer<i64>, Failure> = revoke;
}

moved! { Service => login():
    pub async fn enter(named: Option<&str>, shown: Shown<'_>, from: Option<IpAddr>) -> Result<(Bearer, Service), Failure> = enter;
    pub(crate) async fn try_enter(named: Option<&str>, home: Option<&str>, shown: Shown<'_>, from: Option<IpAddr>) -> Result<(Bearer, Service), EntryRefusal> = try_enter;
    pub async fn open(name: &str) -> Result<Service, Failure> = enter_public;
    pub(crate) fn audit_caller(trail: &Trail, caller: &Caller, shown: Shown<'_>) = audit_caller;
}

moved! { Service => backup():
    pub async fn snapshot(context: &Context) -> Result<Answer<SnapshotStream>, Failure> = take_snapshot;
    pub async fn begin_restore() -> Result<Upload, Failure> = begin_upload;
    pub async fn restore(context: &Context, upload: Upload, without_auth: bool) -> Result<Answer<Revision>, Failure> = restore;
    pub(crate) async fn restore_with(context: &Context, upload: Upload, options: RestoreOptions) -> Result<Answer<Restored>, RestoreFailure> = restore_with;
}

moved! { Service => activity():
    pub async fn top(lasts: Duration, with_prefixes: bool) -> Result<Top, Failure> = observe;
}

moved! { Service => health():
    pub fn status() -> Status = status;
    pub async fn readiness(timeout: Duration) -> Vec<Check> = check_readiness;
    pub fn note_sizes() = update_size_metrics;
    pub fn note_missing(names: Vec<String>) = set_missing_voters;
    pub fn missing() -> Vec<String> = missing_voters;
    pub(crate) fn set_wrong_cluster_alarm(is_on: bool) = set_wrong_cluster_alarm;
    pub(crate) fn set_split_alarm(is_split: bool) = set_split_alarm;
    pub(crate) fn take_out_of_service(why: String) = take_out_of_service;
    pub(crate) fn why_out_of_service() -> Option<&str> = why_out_of_service;
    pub fn note_backup(trouble: Option<String>) = set_backup_trouble;
    pub fn note_certificates(port: &'static str, certificates: Certificates) = set_certificates;
    pub fn certificates() -> Certificates = certificates;
}

impl Service {
    pub async fn authenticate(
        &self,
        context: &Context,
        from: Option<IpAddr>,
        (name, password): (String, Password),
        ttl: Option<Duration>,
    ) -> Result<Answer<Token>, Failure> {
        self.login().authenticate(context, from, name, password, ttl).await
    }

    pub fn certified<'a>(&self, name: &'a str) -> Option<&'a str> {
        self.login().parse_certified_name(name)
    }

    pub async fn claim_get(
        &self,
        context: &Context,
        read: ReadOptions,
        (of, lease): (&ClaimName, LeaseId),
        wait: Duration,
    ) -> Result<Answer<Claim>, Failure> {
        self.claim().get(context, read, of, lease, wait).await
    }

    pub async fn claim_release(
        &self,
        context: &Context,
        (of, lease): (&ClaimName, LeaseId),
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<()>, Failure> {
        self.claim().release(context, of, lease, idempotency).await
    }

    pub async fn election_proclaim(
        &self,
        context: &Context,
        (of, lease): (&ClaimName, LeaseId),
        value: Bytes,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Claim>, Failure> {
        self.claim().proclaim(context, of, lease, value, idempotency).await
    }

    pub async fn election_wait(
        &self,
        context: &Context,
        read: ReadOptions,
        (of, known): (&ClaimName, Option<Revision>),
        wait: Duration,
    ) -> Result<Answer<ClaimQueue>, Failure> {
        self.claim().wait_for_new_leader(context, read, of, known, wait).await
    }

    pub async fn rate_take(
        &self,
        context: &Context,
        key: &[u8],
        (rate, cost): (Rate, u64),
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<RateState>, Failure> {
        self.rate_limit().take(context, key, rate, cost, idempotency).await
    }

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
