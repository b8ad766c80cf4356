//! The table of REST operations, with one row for each, and the router that is built from it.
//!
//! Invariants: a row does not compile without its effect, right, reach and handler. Tests compare the table with
//! openapi.yaml in both directions.

use super::access::required::{Recheck, RunsOn, Scope};
use super::call::{Call, Outcome};
use super::operation::Honours::{BothMatches, IfNoneMatch};
use super::operation::{Effect, OperationDef, Route};
use super::ops::{self, health, metrics, openapi};
use super::rest::access::{accounts, auth, guests, oidc};
use super::rest::cluster::{autopilot, backups, erasure, groups, maintenance, members, namespaces, reports, top};
use super::rest::leases::{self, hold};
use super::rest::services::{catalog, registration};
use super::rest::{
    apply, changes, claims, counters, history, import, kv, list, ratelimits, revert, schemas, ttl, txn, watch,
};
use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter};
use futures_util::future::BoxFuture;
use tenure_model::ClaimKind::{Election, Lock, Semaphore};
use tenure_service::Admits;
use tenure_service::Priority::{Essential, Login, Renewal, Upkeep};

/// Defines `Operation` and `ROUTES` from rows of this form:
///
/// `Variant METHOD "path" "operationId": Effect, Admits, Scope => handler;`
///
/// After the scope, `field = value` overrides a default of `OperationDef`. A handler is called with the `Call`, and
/// with the argument in parentheses if the row has one. Its future is boxed unless the row ends with `inline`. That is
/// for the hottest operations only, because every request's future is as large as the largest inline one.
macro_rules! operations {
    ($(
        $operation:ident $method:ident $path:literal $id:literal:
        $effect:ident, $admits:ident, $scope:ident $(, $field:ident = $value:expr)*
        => $($handler:ident)::+ $(($argument:expr))? $($inline:ident)?;
    )+) => {
        /// A REST operation. Its discriminant is its index in `ROUTES`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Operation { $($operation),+ }

        pub const ROUTES: &[Route] = &[$(Route { method: stringify!($method), path: $path, operation_id: $id }),+];

        static DEFS: &[OperationDef] = &[$(OperationDef {
            $($field: $value,)*
            ..OperationDef::new(ROUTES[Operation::$operation.index()], Effect::$effect, Admits::$admits, Scope::$scope)
        }),+];

        impl Operation {
            pub(super) const ALL: &[Self] = &[$(Self::$operation),+];

            pub(super) async fn call_handler(self, call: &mut Call) -> Outcome {
                match self {$(
                    Self::$operation => operations!(@start $($inline)? ($($handler)::+(call $(, $argument)?))).await,
                )+}
            }
        }
    };
    (@start inline ($future:expr)) => { $future };
    (@start ($future:expr)) => { box_future(move || $future) };
}

operations! {
    // This is the hottest read, and checks the right to its key on the state that it reads.
    KvGet GET "/v1/kv/{key}" "kvGet":
        Reads, Users, Namespace, honours = BothMatches, recheck = Recheck::Never => kv::get inline;
    KvHead HEAD "/v1/kv/{key}" "kvHead":
        Reads, Users, Namespace, honours = BothMatches, audit_name = "kvGet" => kv::get inline;
    KvPut PUT "/v1/kv/{key}" "kvPut": Writes, Users, Namespace, honours = BothMatches => kv::put inline;
    KvPatch PATCH "/v1/kv/{key}" "kvPatch": Writes, Users, Namespace, honours = BothMatches => kv::patch;
    KvDelete DELETE "/v1/kv/{key}" "kvDelete":
        Writes, Users, Namespace, honours = BothMatches, priority = Upkeep => kv::delete;
    KvList GET "/v1/kv" "kvList": Reads, Users, Namespace, audit_name = "kvGet" => list::get;
    KvDeleteRange DELETE "/v1/kv" "kvDeleteRange": Writes, Users, Namespace, audit_name = "kvDelete" => list::delete;
    Txn POST "/v1/txn" "txn": Writes, Users, Namespace => txn::post;
    WatchGet GET "/v1/watch" "watch": Streams, Users, Namespace => watch::get;

    HistoryGet GET "/v1/history/{key}" "historyGet": Reads, Users, Namespace => history::get;
    LogGet GET "/v1/log" "logGet": Reads, Users, Namespace => changes::list_change_log;
    DiffGet GET "/v1/diff" "diffGet": Reads, Users, Namespace => changes::diff_revisions;
    Revert POST "/v1/revert" "revert": Writes, Users, Namespace => revert::post;
    Apply POST "/v1/apply" "apply": Writes, Users, Namespace => apply::apply;
    Undo POST "/v1/undo" "undo": Writes, Users, Namespace => apply::undo;
    SchemaList GET "/v1/schemas" "schemaList": Reads, Users, Namespace => schemas::list;

    CounterGet GET "/v1/counters/{key}" "counterGet": Reads, Users, Namespace => counters::get;
    CounterAdd POST "/v1/counters/{key}" "counterAdd": Writes, Users, Namespace => counters::add;
    TtlGet GET "/v1/ttl/{key}" "ttlGet": Reads, Users, Namespace => ttl::get;
    TtlPut PUT "/v1/ttl/{key}" "ttlPut": Writes, Users, Namespace, priority = Renewal => ttl::put;
    TtlDelete DELETE "/v1/ttl/{key}" "ttlDelete": Writes, Users, Namespace => ttl::delete;

    LeaseGrant POST "/v1/leases" "leaseGrant": Writes, Users, Namespace => leases::grant;
    LeaseList GET "/v1/leases" "leaseList": Reads, Users, Namespace => leases::list;
    LeaseGet GET "/v1/leases/{id}" "leaseGet": Reads, Users, Namespace => leases::get;
    LeaseRevoke DELETE "/v1/leases/{id}" "leaseRevoke":
        Writes, Users, Namespace, priority = Essential => leases::revoke;
    LeaseKeepalive POST "/v1/leases/{id}/keepalive" "leaseKeepalive":
        WritesUnfenced, Users, Namespace, priority = Renewal => leases::keep_alive;
    LeaseHold POST "/v1/leases/{id}/hold" "leaseHold":
        WritesUnfenced, Users, Namespace, priority = Renewal => hold::hold_lease;

    ServiceList GET "/v1/services" "serviceList": Reads, Users, Namespace => catalog::list_services;
    ServiceGet GET "/v1/services/{name}" "serviceGet": Reads, Users, Namespace => catalog::list_instances;
    InstanceRegister PUT "/v1/services/{name}/{instance}" "instanceRegister":
        Writes, Users, Namespace, honours = BothMatches, priority = Renewal => registration::register;
    InstanceDeregister DELETE "/v1/services/{name}/{instance}" "instanceDeregister":
        Writes, Users, Namespace, honours = BothMatches, priority = Upkeep => registration::deregister;
    MaintenanceStart PUT "/v1/services/{name}/{instance}/maintenance" "maintenanceStart":
        Writes, Users, Namespace, honours = BothMatches, priority = Upkeep => registration::start_maintenance;
    MaintenanceEnd DELETE "/v1/services/{name}/{instance}/maintenance" "maintenanceEnd":
        Writes, Users, Namespace, honours = BothMatches, priority = Upkeep => registration::end_maintenance;

    RateGet GET "/v1/ratelimits/{key}" "rateGet": Reads, Users, Namespace => ratelimits::get;
    RateTake POST "/v1/ratelimits/{key}" "rateTake": Writes, Users, Namespace => ratelimits::take_permits;
    RateReset DELETE "/v1/ratelimits/{key}" "rateReset": Writes, Users, Namespace => ratelimits::reset;

    LockList GET "/v1/locks" "lockList": Reads, Users, Namespace => claims::list_queues(Lock);
    LockGet GET "/v1/locks/{name}" "lockGet": Reads, Users, Namespace => claims::get_queue(Lock);
    LockAcquire POST "/v1/locks/{name}" "lockAcquire":
        Writes, Users, Namespace, waits_for_claim = true => claims::acquire(Lock);
    LockBreak DELETE "/v1/locks/{name}" "lockBreak": Writes, Users, Namespace => claims::force_release(Lock);
    LockHold POST "/v1/locks/{name}/hold" "lockHold":
        Writes, Users, Namespace, waits_for_claim = true => claims::hold(Lock);
    LockClaimGet GET "/v1/locks/{name}/claims/{lease}" "lockClaimGet":
        Reads, Users, Namespace => claims::get_claim(Lock);
    LockClaimPut PUT "/v1/locks/{name}/claims/{lease}" "lockClaimPut":
        WritesUnfenced, Users, Namespace, waits_for_claim = true, priority = Essential => claims::put_claim(Lock);
    LockRelease DELETE "/v1/locks/{name}/claims/{lease}" "lockRelease":
        Writes, Users, Namespace, priority = Essential => claims::release(Lock);

    SemaphoreList GET "/v1/semaphores" "semaphoreList": Reads, Users, Namespace => claims::list_queues(Semaphore);
    SemaphoreGet GET "/v1/semaphores/{name}" "semaphoreGet": Reads, Users, Namespace => claims::get_queue(Semaphore);
    SemaphoreAcquire POST "/v1/semaphores/{name}" "semaphoreAcquire":
        Writes, Users, Namespace, waits_for_claim = true => claims::acquire(Semaphore);
    SemaphoreBreak DELETE "/v1/semaphores/{name}" "semaphoreBreak":
        Writes, Users, Namespace => claims::force_release(Semaphore);
    SemaphoreHold POST "/v1/semaphores/{name}/hold" "semaphoreHold":
        Writes, Users, Namespace, waits_for_claim = true => claims::hold(Semaphore);
    SemaphoreClaimGet GET "/v1/semaphores/{name}/claims/{lease}" "semaphoreClaimGet":
        Reads, Users, Namespace => claims::get_claim(Semaphore);
    SemaphoreClaimPut PUT "/v1/semaphores/{name}/claims/{lease}" "semaphoreClaimPut":
        WritesUnfenced, Users, Namespace, waits_for_claim = true, priority = Essential => claims::put_claim(Semaphore);
    SemaphoreRelease DELETE "/v1/semaphores/{name}/claims/{lease}" "semaphoreRelease":
        Writes, Users, Namespace, priority = Essential => claims::release(Semaphore);

    ElectionList GET "/v1/elections" "electionList": Reads, Users, Namespace => claims::list_queues(Election);
    ElectionGet GET "/v1/elections/{name}" "electionGet":
        Reads, Users, Namespace, honours = IfNoneMatch => claims::get_or_wait_for_leader;
    ElectionCampaign POST "/v1/elections/{name}" "electionCampaign":
        Writes, Users, Namespace, waits_for_claim = true => claims::acquire(Election);
    ElectionBreak DELETE "/v1/elections/{name}" "electionBreak":
        Writes, Users, Namespace => claims::force_release(Election);
    ElectionHold POST "/v1/elections/{name}/hold" "electionHold":
        Writes, Users, Namespace, waits_for_claim = true => claims::hold(Election);
    ElectionObserve GET "/v1/elections/{name}/observe" "electionObserve": Streams, Users, Namespace => claims::observe;
    ElectionClaimGet GET "/v1/elections/{name}/claims/{lease}" "electionClaimGet":
        Reads, Users, Namespace => claims::get_claim(Election);
    ElectionProclaim PUT "/v1/elections/{name}/claims/{lease}" "electionProclaim":
        Writes, Users, Namespace, waits_for_claim = true, priority = Essential => claims::put_or_proclaim;
    ElectionResign DELETE "/v1/elections/{name}/claims/{lease}" "electionResign":
        Writes, Users, Namespace, priority = Essential => claims::release(Election);

    KvImport POST "/v1/import" "kvImport": Writes, Users, Namespace => import::post;
    Compact POST "/v1/compact" "compact": Writes, Users, Namespace, is_always_audited = true => maintenance::compact;
    EraseStart POST "/v1/erase" "eraseStart": WritesUnfenced, Root, Cluster => erasure::start;
    EraseGet GET "/v1/erase" "eraseGet": Reads, Root, Cluster, is_monitoring = true => erasure::get_status;

    ClusterGet GET "/v1/cluster" "clusterGet":
        Reads, Users, Cluster, is_monitoring = true, priority = Upkeep => members::get;
    // The handler refuses a namespace's users, because the statuses describe `default`.
    ClusterStatusGet GET "/v1/cluster/status" "clusterStatusGet":
        Reads, Users, Cluster, is_monitoring = true => reports::get_statuses;
    ClusterMetricsGet GET "/v1/cluster/metrics" "clusterMetricsGet":
        Reads, Anybody, Cluster, is_monitoring = true => reports::get_samples;
    MemberList GET "/v1/cluster/members" "memberList":
        Reads, Users, Cluster, priority = Upkeep => members::list_members;
    MemberAdd POST "/v1/cluster/members" "memberAdd": WritesUnfenced, Operators, Cluster => members::add_member;
    MemberGet GET "/v1/cluster/members/{id}" "memberGet": Reads, Users, Cluster => members::get_member;
    MemberPatch PATCH "/v1/cluster/members/{id}" "memberPatch": WritesUnfenced, Operators, Cluster => members::patch_member;
    MemberRemove DELETE "/v1/cluster/members/{id}" "memberRemove":
        WritesUnfenced, Operators, Cluster, is_on_call_duty = true => members::remove_member;
    MemberPromote POST "/v1/cluster/members/{id}/promote" "memberPromote":
        WritesUnfenced, Operators, Cluster, is_on_call_duty = true => members::promote_member;
    MemberReplace POST "/v1/cluster/members/{id}/replace" "memberReplace":
        WritesUnfenced, Operators, Cluster => members::replace_member;
    MemberDrain POST "/v1/cluster/members/{id}/drain" "memberDrain":
        WritesUnfenced, Operators, Cluster, is_on_call_duty = true => autopilot::drain_member;
    MemberDrainCancel DELETE "/v1/cluster/members/{id}/drain" "memberDrainCancel":
        WritesUnfenced, Operators, Cluster, is_on_call_duty = true => autopilot::cancel_drain;
    LeaderMove POST "/v1/cluster/leader" "leaderMove":
        WritesUnfenced, Operators, Cluster, is_on_call_duty = true => members::transfer_leadership;

    AutopilotGet GET "/v1/autopilot" "autopilotGet": Reads, Users, Cluster, is_monitoring = true => autopilot::get;
    AutopilotPatch PATCH "/v1/autopilot" "autopilotPatch": WritesUnfenced, Operators, Cluster => autopilot::patch;

    GroupList GET "/v1/groups" "groupList":
        Reads, Users, Cluster, is_monitoring = true, priority = Upkeep => groups::list;
    GroupAdd POST "/v1/groups" "groupAdd": WritesUnfenced, Operators, Cluster => groups::add;
    GroupGet GET "/v1/groups/{id}" "groupGet": Reads, Users, Cluster, is_monitoring = true => groups::get;
    GroupPatch PATCH "/v1/groups/{id}" "groupPatch": WritesUnfenced, Operators, Cluster => groups::patch;
    GroupDelete DELETE "/v1/groups/{id}" "groupDelete": WritesUnfenced, Operators, Cluster => groups::delete;
    GroupLeaderMove POST "/v1/groups/{id}/leader" "groupLeaderMove":
        WritesUnfenced, Operators, Cluster, is_on_call_duty = true, runs_on = RunsOn::Group
        => groups::transfer_leadership;

    AuthGet GET "/v1/auth" "authGet": Reads, Root, Namespace => auth::get_status;
    AuthPut PUT "/v1/auth" "authPut": WritesUnfenced, Root, Namespace => auth::set_enabled;
    AuthWays GET "/v1/auth/login" "authWays": Reads, Anybody, Namespace => auth::list_login_methods;
    AuthLogin POST "/v1/auth/login" "authLogin":
        WritesUnfenced, Anybody, Namespace, is_always_audited = true, priority = Login => auth::login;
    AuthOidc POST "/v1/auth/oidc" "authOidc":
        Reads, Anybody, Namespace, is_always_audited = true, has_side_effect = true => oidc::start_or_poll_sign_in;
    AuthLogout POST "/v1/auth/logout" "authLogout":
        WritesUnfenced, Users, Namespace, is_always_audited = true => auth::logout;
    AuthWhoami GET "/v1/auth/whoami" "authWhoami": Reads, Users, Namespace => auth::whoami;
    AuthCheck POST "/v1/auth/check" "authCheck": Reads, Users, Namespace => auth::check_permission;
    AuthWho POST "/v1/auth/who" "authWho": Reads, Users, Namespace, priority = Upkeep => auth::list_who_has_access;

    // Users may see their own record and roles, and change their own password. The auth tables decide that.
    UserList GET "/v1/users" "userList": Reads, Root, Namespace => accounts::list_users;
    UserAdd POST "/v1/users" "userAdd": WritesUnfenced, Root, Namespace => accounts::add_user;
    UserGet GET "/v1/users/{name}" "userGet": Reads, Users, Namespace => accounts::get_user;
    UserPatch PATCH "/v1/users/{name}" "userPatch":
        WritesUnfenced, Users, Namespace, is_always_audited = true => accounts::patch_user;
    UserDelete DELETE "/v1/users/{name}" "userDelete": WritesUnfenced, Root, Namespace => accounts::delete_user;
    RoleList GET "/v1/roles" "roleList": Reads, Root, Namespace => accounts::list_roles;
    RoleAdd POST "/v1/roles" "roleAdd": WritesUnfenced, Root, Namespace => accounts::add_role;
    RoleGet GET "/v1/roles/{name}" "roleGet": Reads, Users, Namespace => accounts::get_role;
    RolePut PUT "/v1/roles/{name}" "rolePut": WritesUnfenced, Root, Namespace => accounts::put_role;
    RolePatch PATCH "/v1/roles/{name}" "rolePatch": WritesUnfenced, Root, Namespace => accounts::patch_role;
    RoleDelete DELETE "/v1/roles/{name}" "roleDelete": WritesUnfenced, Root, Namespace => accounts::delete_role;
    GuestList GET "/v1/guests" "guestList": Reads, Root, Namespace => guests::list_guests;
    GuestGet GET "/v1/guests/{name}" "guestGet": Reads, Root, Namespace => guests::get_guest;
    GuestPut PUT "/v1/guests/{name}" "guestPut": WritesUnfenced, Root, Namespace => guests::put_guest;
    GuestDelete DELETE "/v1/guests/{name}" "guestDelete": WritesUnfenced, Root, Namespace => guests::delete_guest;
    TokenList GET "/v1/tokens" "tokenList": Reads, Root, Namespace => accounts::list_tokens;
    TokenAdd POST "/v1/tokens" "tokenAdd": WritesUnfenced, Root, Namespace => accounts::add_token;
    TokenDelete DELETE "/v1/tokens/{id}" "tokenDelete": WritesUnfenced, Root, Namespace => accounts::delete_token;

    NamespaceList GET "/v1/namespaces" "namespaceList": Reads, Root, Cluster => namespaces::list_namespaces;
    NamespaceAdd POST "/v1/namespaces" "namespaceAdd": WritesUnfenced, Root, Cluster => namespaces::add;
    // Any user of a namespace may see what it holds.
    NamespaceGet GET "/v1/namespaces/{name}" "namespaceGet": Reads, Users, Namespace => namespaces::get;
    NamespacePatch PATCH "/v1/namespaces/{name}" "namespacePatch": WritesUnfenced, Root, Cluster => namespaces::patch;
    NamespaceDelete DELETE "/v1/namespaces/{name}" "namespaceDelete":
        WritesUnfenced, Root, Cluster => namespaces::delete;
    NamespaceMove POST "/v1/namespaces/{name}/move" "namespaceMove":
        WritesUnfenced, Root, Cluster => namespaces::move_to_group;

    StatusGet GET "/v1/status" "statusGet":
        Reads, Users, Namespace, is_monitoring = true, priority = Upkeep, runs_on = RunsOn::OwnStatus
        => maintenance::get_status;
    // Needs root, because it reveals every user's keys.
    TopGet GET "/v1/top" "topGet": Reads, RootHere, Cluster, is_monitoring = true => top::get;
    AuditList GET "/v1/audit" "auditList": Reads, RootHere, Namespace, is_monitoring = true => reports::list_audit_lines;
    // Needs the right of `configGet`, because findings quote settings.
    DoctorGet GET "/v1/doctor" "doctorGet":
        Reads, OperatorsHere, Cluster, is_on_call_duty = true, is_monitoring = true, priority = Upkeep
        => reports::examine_cluster;
    HashGet GET "/v1/hash" "hashGet": Reads, OperatorsHere, Namespace, is_on_call_duty = true => maintenance::get_state_hash;
    ConfigGet GET "/v1/config" "configGet":
        Reads, OperatorsHere, Cluster, is_on_call_duty = true, priority = Upkeep => maintenance::get_config;
    LogLevelPut PUT "/v1/log-level" "logLevelPut":
        Reads, OperatorsHere, Cluster, is_on_call_duty = true, has_side_effect = true => maintenance::set_log_level;
    SnapshotGet GET "/v1/snapshot" "snapshotGet":
        Streams, Backups, Namespace, is_always_audited = true => maintenance::download_snapshot;
    Restore POST "/v1/restore" "restore": WritesUnfenced, Root, Namespace => maintenance::restore_snapshot;
    BackupsGet GET "/v1/backups" "backupsGet": Reads, Backups, Cluster, is_monitoring = true => backups::get_status;
    BackupsDryRun POST "/v1/backups/dry-run" "backupsDryRun":
        Reads, Backups, Namespace, is_always_audited = true, is_monitoring = true => backups::dry_run_restore;

    Livez GET "/livez" "livez": Reads, Anybody, Member => health::livez;
    LivezCheck GET "/livez/{id}" "livezCheck": Reads, Anybody, Member => health::livez;
    Readyz GET "/readyz" "readyz": Reads, Anybody, Member => health::readyz;
    ReadyzCheck GET "/readyz/{id}" "readyzCheck": Reads, Anybody, Member => health::readyz;
    Health GET "/health" "health": Reads, Anybody, Namespace => health::health;
    Version GET "/version" "version": Reads, Anybody, Member => ops::version;
    Metrics GET "/metrics" "metrics": Reads, Anybody, Namespace => metrics::metrics;
    OpenapiYaml GET "/openapi.yaml" "openapiYaml": Reads, Anybody, Member => openapi::serve_yaml;
    OpenapiJson GET "/openapi.json" "openapiJson": Reads, Anybody, Member => openapi::serve_json;
    Root GET "/" "root": Reads, Anybody, Member => ops::serve_cheat_sheet;
}

impl Operation {
    pub(super) const fn index(self) -> usize {
        self as usize
    }

    pub(super) const fn def(self) -> &'static OperationDef {
        &DEFS[self.index()]
    }

    fn is_streaming(self) -> bool {
        self.def().effect == Effect::Streams
    }
}

/// Builds the future in a stack frame of its own, so that `call_handler` does not need room for all of them.
#[inline(never)]
fn box_future<'a, F: Future<Output = Outcome> + Send + 'a>(start: impl FnOnce() -> F) -> BoxFuture<'a, Outcome> {
    Box::pin(start())
}

/// All operations of one path.
#[derive(Debug)]
struct PathOperations {
    /// The path, without a final `{key}`.
    text: &'static str,
    wildcard: bool,
    operations: Vec<(&'static str, Operation)>,
}

fn group_operations_by_path() -> Vec<PathOperations> {
    let mut paths: Vec<PathOperations> = Vec::new();
    for (route, &operation) in ROUTES.iter().zip(Operation::ALL) {
        let (text, wildcard) = match route.path.strip_suffix("{key}") {
            Some(before) => (before, true),
            None => (route.path, false),
        };
        let known = paths.iter_mut().find(|path| path.text == text && path.wildcard == wildcard);
        match known {
            Some(path) => path.operations.push((route.method, operation)),
            None => paths.push(PathOperations { text, wildcard, operations: vec![(route.method, operation)] }),
        }
    }
    paths
}

/// The result of matching a method and a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RouteMatch {
    /// `rest` is the offset in the path at which `{key}` or `{id}` begins.
    Operation {
        operation: Operation,
        rest: usize,
    },
    /// The path exists, but only with these methods.
    OtherMethods(Vec<&'static str>),
    Nothing,
}

impl RouteMatch {
    /// Matches a get or a put of one key, as the router would. The router would add an eighth to the cost of a get.
    pub(super) fn find_key_operation(method: &hyper::Method, path: &str) -> Option<Self> {
        const PREFIX: &str = "/v1/kv/";
        let operation = match *method {
            hyper::Method::GET => Operation::KvGet,
            hyper::Method::PUT => Operation::KvPut,
            _ => return None,
        };
        path.starts_with(PREFIX).then_some(Self::Operation { operation, rest: PREFIX.len() })
    }
}

/// Builds the router. It calls `handle` with the match result for every request, even if nothing matched.
pub(crate) fn build_router<S, H, F>(handle: H) -> Router<S>
where
    S: Clone + Send + Sync + 'static,
    H: Fn(S, RouteMatch, Request) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response> + Send + 'static,
{
    let endpoint = |found: RouteMatch| {
        let handle = handle.clone();
        move |State(state): State<S>, request: Request| handle(state, found.clone(), request)
    };
    let mut router = Router::new();
    for path in group_operations_by_path() {
        let mut methods = MethodRouter::new().fallback(endpoint(RouteMatch::OtherMethods(allowed_methods(&path))));
        for &(method, operation) in &path.operations {
            let found = RouteMatch::Operation { operation, rest: path.text.find('{').unwrap_or(path.text.len()) };
            // axum's GET filter also matches HEAD, but streams must refuse HEAD.
            if method == "GET" && operation.is_streaming() {
                methods = methods.on(MethodFilter::HEAD, endpoint(RouteMatch::OtherMethods(vec!["GET"])));
            }
            methods = methods.on(to_method_filter(method), endpoint(found));
        }
        router = if path.wildcard {
            // A wildcard does not match an empty key. Route that separately, so that the handler can refuse it.
            router.route(&format!("{}{{*key}}", path.text), methods.clone()).route(path.text, methods)
        } else {
            router.route(path.text, methods)
        };
    }
    router.fallback(endpoint(RouteMatch::Nothing))
}

fn to_method_filter(method: &str) -> MethodFilter {
    match method {
        "HEAD" => MethodFilter::HEAD,
        "PUT" => MethodFilter::PUT,
        "POST" => MethodFilter::POST,
        "PATCH" => MethodFilter::PATCH,
        "DELETE" => MethodFilter::DELETE,
        _ => MethodFilter::GET,
    }
}

fn allowed_methods(entry: &PathOperations) -> Vec<&'static str> {
    let mut methods: Vec<&'static str> = entry.operations.iter().map(|(method, _)| *method).collect();
    let head = entry.operations.iter().any(|(method, operation)| *method == "GET" && !operation.is_streaming());
    if head && !methods.contains(&"HEAD") {
        methods.push("HEAD");
    }
    methods
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;
    use axum::response::IntoResponse;
    use std::collections::BTreeSet;
    use tower::ServiceExt;

    fn match_route(method: &str, path: &str) -> RouteMatch {
        let found = std::sync::Arc::new(std::sync::Mutex::new(None));
        let seen = std::sync::Arc::clone(&found);
        let router = build_router(move |(), what, _: Request| {
            *seen.lock().unwrap() = Some(what);
            async { ().into_response() }
        });
        let request = Request::builder().method(method).uri(path).body(Body::empty()).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(router.with_state(()).oneshot(request)).unwrap();
        let found = found.lock().unwrap().take();
        found.unwrap()
    }

    #[test]
    fn every_route_matches_its_own_operation() {
        for (route, &operation) in ROUTES.iter().zip(Operation::ALL) {
            let path = route.path.replace("{key}", "a/b//c/%FF%00/").replace("{id}", "7f");
            let rest = route.path.find('{').unwrap_or(route.path.len());
            assert_eq!(match_route(route.method, &path), RouteMatch::Operation { operation, rest }, "{route:?}");
            assert_eq!(ROUTES[operation.index()].operation_id, route.operation_id);
        }
    }

    #[test]
    fn operation_ids_are_unique() {
        let ids: BTreeSet<_> = ROUTES.iter().map(|route| route.operation_id).collect();
        assert_eq!(ids.len(), ROUTES.len());
    }

    #[test]
    fn audit_names_are_operation_ids() {
        for def in DEFS {
            assert!(ROUTES.iter().any(|route| route.operation_id == def.audit_name), "{def:?}");
        }
    }

    #[test]
    fn empty_key_routes_to_get_and_bare_path_to_list() {
        let found = match_route("GET", "/v1/kv/");
        assert_eq!(found, RouteMatch::Operation { operation: Operation::KvGet, rest: "/v1/kv/".len() });
        let found = match_route("GET", "/v1/kv");
        assert_eq!(found, RouteMatch::Operation { operation: Operation::KvList, rest: "/v1/kv".len() });
    }

    #[test]
    fn head_is_routed_like_get_except_for_streams() {
        let operation = Operation::StatusGet;
        assert_eq!(match_route("HEAD", "/v1/status"), RouteMatch::Operation { operation, rest: "/v1/status".len() });
        assert_eq!(match_route("HEAD", "/v1/snapshot"), RouteMatch::OtherMethods(vec!["GET"]));
    }

    #[test]
    fn wrong_method_is_distinguished_from_unknown_path() {
        assert_eq!(match_route("POST", "/v1/compact/"), RouteMatch::Nothing);
        assert_eq!(match_route("GET", "/v1/txn"), RouteMatch::OtherMethods(vec!["POST"]));
        let RouteMatch::OtherMethods(methods) = match_route("POST", "/v1/kv/a") else { panic!("other methods") };
        assert_eq!(methods, ["GET", "HEAD", "PUT", "PATCH", "DELETE"]);
        assert_eq!(match_route("GET", "/v1/locks/a/b"), RouteMatch::Nothing);
    }
}
