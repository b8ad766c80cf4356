//! The table of gRPC methods, with one row for each: its paths, who may call it, how a call is treated, and
//! its handler.
//!
//! Invariant: a method without a row is for root only, and fails a test.

use super::chunked_response::BudgetPolicy::{FailIfExhausted, ForceCharge};
use super::codec::build_response;
use super::{GrpcHandler, reflection};
use crate::access::required::{Recheck, RequiredAccess, RunsOn, Scope};
use crate::operation::TrafficKind;
use crate::routes::Operation::{self, *};
use Lasts::{Resumable, UntilClaimed};
use Retries::Always;
use axum::extract::Request;
use axum::response::Response;
use futures_util::future::{BoxFuture, ready};
use tenure_model::limits::SMALL_MESSAGE_BYTES_MAX;
use tenure_service::Admits::{self, Anybody, Backups, Operators, OperatorsHere, Root, RootHere, Users};
use tenure_service::Priority;
use tonic::Status;

#[derive(Debug)]
pub(super) struct MethodDef {
    /// Empty in `UNKNOWN_METHOD`.
    pub(super) path: &'static str,
    /// The JSON gateway's paths under `/v3` and `/v3beta`.
    pub(super) gateway_paths: &'static [&'static str],
    pub(super) required_access: RequiredAccess,
    /// The `audit_name` of the equivalent REST operation, if there is one.
    pub(super) audit_name: Option<&'static str>,
    /// See `OperationDef::is_always_audited`.
    pub(super) is_always_audited: bool,
    /// See `OperationDef::priority`.
    pub(super) priority: Priority,
    /// The value of the metrics label `grpc_type`.
    pub(super) grpc_type: &'static str,
    /// How the samples count the method.
    pub(super) traffic_kind: Option<TrafficKind>,
    pub(super) lasts: Lasts,
    pub(super) retries: Retries,
    /// A call that requires a leader waits for one. A dead leader's clients all arrive during the election, and those
    /// with a password log in before each stream. Refusing them would end their watches, and make them all open new
    /// connections.
    pub(super) waits_out_election: bool,
    /// The handler reports a refusal of the caller on its stream, as etcd does for a watch. Other errors get a status
    /// after which etcd's client resumes the watch.
    pub(super) refuses_on_stream: bool,
    /// Its errors are worded so that etcd's client logs in again.
    pub(super) is_login: bool,
    /// The method is served without delay, even when the port is over its limits on connections or requests.
    pub(super) is_probe: bool,
    pub(super) serve: for<'a> fn(&'a GrpcHandler, &'a mut Request) -> BoxFuture<'a, Result<Response, Status>>,
}

impl MethodDef {
    /// Whether a call may stay open. Such calls have a memory budget, and a relay does not wait for them at shutdown.
    pub(super) fn is_long(&self) -> bool {
        self.lasts != Lasts::Briefly
    }
}

/// How long a call may stay open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lasts {
    Briefly,
    /// It waits for a claim, and is abandoned if the caller's token is revoked.
    UntilClaimed,
    /// It is an endless stream, which goes on in its namespace's new group after a move.
    Resumable,
}

/// Which refusals for overload are reported as `Unavailable`, after which a gRPC client repeats the call by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retries {
    Never,
    /// Those of a call that the member has no room to open.
    IfNotOpened,
    /// All, because the client needs this call to keep its leases and watches.
    Always,
}

/// The row for a path that has none.
static UNKNOWN_METHOD: MethodDef = admit(Root);

/// Defines `METHODS` from rows of this form:
///
/// `"path" ["gateway path"]: defaults => shape handler;`
///
/// After the defaults, `field = value` overrides one of them. The shape says what the handler takes and returns:
///
/// - `unary`: takes a message, and returns a message.
/// - `chunked`: takes a message, and returns a `ChunkedResponse`. The handler charges both to the byte budget.
/// - `server_stream`: takes a message, and returns a stream that is charged by the policy in parentheses.
/// - `bidi_stream`: takes a stream, and returns a stream.
/// - `raw_stream`: takes a stream, and returns the whole response.
/// - `reflection`: serves that version of gRPC's reflection.
macro_rules! methods {
    ($(
        $path:literal $gateway_paths:tt: $defaults:expr $(, $field:ident = $value:expr)*
        => $shape:ident $handler:ident $(($policy:expr))?;
    )+) => {
        pub(super) static METHODS: &[MethodDef] = &[$(MethodDef {
            path: $path,
            gateway_paths: &$gateway_paths,
            grpc_type: methods!(@type $shape),
            serve: |grpc, request| Box::pin(async move { methods!(@$shape grpc request $handler $($policy)?) }),
            $($field: $value,)*
            ..$defaults
        }),+];
    };
    (@type unary) => { "unary" };
    (@type chunked) => { "unary" };
    (@type server_stream) => { "server_stream" };
    (@type $other:ident) => { "bidi_stream" };
    (@unary $grpc:ident $request:ident $handler:ident) => {{
        let request = $grpc.read_request($request, SMALL_MESSAGE_BYTES_MAX).await?;
        $grpc.encode_response(&$grpc.$handler(request).await?)
    }};
    (@chunked $grpc:ident $request:ident $handler:ident) => {{
        // The handler charges a message of any size, so none is charged here. The size limit still applies.
        let request = $grpc.read_request($request, usize::MAX).await?;
        $grpc.$handler(request).await.map(build_response)
    }};
    (@server_stream $grpc:ident $request:ident $handler:ident $policy:expr) => {{
        let request = $grpc.read_request($request, SMALL_MESSAGE_BYTES_MAX).await?;
        Ok($grpc.encode_stream($grpc.$handler(request).await?, $policy))
    }};
    (@bidi_stream $grpc:ident $request:ident $handler:ident) => {
        Ok($grpc.encode_stream($grpc.$handler($grpc.open_request_stream($request)?)?, FailIfExhausted))
    };
    (@raw_stream $grpc:ident $request:ident $handler:ident) => { $grpc.$handler($grpc.open_request_stream($request)?) };
    (@reflection $grpc:ident $request:ident $version:ident) => {
        reflection::serve(&reflection::$version, $grpc, $request).await
    };
}

methods! {
    "/etcdserverpb.KV/Range" ["/kv/range"]: admit(Users).like(KvGet), retries = Retries::IfNotOpened => chunked range;
    "/etcdserverpb.KV/RangeStream" []: admit(Users).like(KvGet) => server_stream range_stream(FailIfExhausted);
    "/etcdserverpb.KV/Put" ["/kv/put"]: admit(Users).like(KvPut) => chunked put;
    // etcd's clients release a lock with this.
    "/etcdserverpb.KV/DeleteRange" ["/kv/deleterange"]:
        admit(Users).like(KvDelete), priority = Priority::Essential => chunked delete_range;
    "/etcdserverpb.KV/Txn" ["/kv/txn"]: admit(Users).like(Txn) => chunked txn;
    "/etcdserverpb.KV/Compact" ["/kv/compaction"]: admit(Users).like(Compact) => unary compact;
    "/etcdserverpb.Watch/Watch" ["/watch"]:
        admit(Users).like(WatchGet), lasts = Resumable, retries = Always, waits_out_election = true,
        refuses_on_stream = true => raw_stream watch;
    "/etcdserverpb.Lease/LeaseGrant" ["/lease/grant"]: admit(Users).like(LeaseGrant) => unary lease_grant;
    "/etcdserverpb.Lease/LeaseRevoke" ["/lease/revoke", "/kv/lease/revoke"]:
        admit(Users).like(LeaseRevoke), retries = Always => unary lease_revoke;
    "/etcdserverpb.Lease/LeaseKeepAlive" ["/lease/keepalive"]:
        admit(Users).like(LeaseKeepalive), lasts = Resumable, retries = Always, waits_out_election = true
        => bidi_stream lease_keep_alive;
    "/etcdserverpb.Lease/LeaseTimeToLive" ["/lease/timetolive", "/kv/lease/timetolive"]:
        admit(Users).like(LeaseGet) => unary lease_time_to_live;
    "/etcdserverpb.Lease/LeaseLeases" ["/lease/leases", "/kv/lease/leases"]:
        admit(Users).like(LeaseList) => unary lease_leases;
    "/etcdserverpb.Cluster/MemberList" ["/cluster/member/list"]: admit(Users).like(MemberList) => unary member_list;
    "/etcdserverpb.Cluster/MemberAdd" ["/cluster/member/add"]: admit(Operators).like(MemberAdd) => unary member_add;
    "/etcdserverpb.Cluster/MemberRemove" ["/cluster/member/remove"]:
        admit(Operators).like(MemberRemove) => unary member_remove;
    "/etcdserverpb.Cluster/MemberUpdate" ["/cluster/member/update"]:
        admit(Operators).like(MemberPatch) => unary member_update;
    "/etcdserverpb.Cluster/MemberPromote" ["/cluster/member/promote"]:
        admit(Operators).like(MemberPromote) => unary member_promote;
    // Any user may list alarms. The handler checks the right to change them.
    "/etcdserverpb.Maintenance/Alarm" ["/maintenance/alarm"]: admit(Users) => unary alarm;
    "/etcdserverpb.Maintenance/Status" ["/maintenance/status"]: admit(Users).like(StatusGet) => unary status;
    "/etcdserverpb.Maintenance/Snapshot" ["/maintenance/snapshot"]:
        admit(Backups).like(SnapshotGet) => server_stream snapshot(ForceCharge);
    "/etcdserverpb.Maintenance/MoveLeader" ["/maintenance/transfer-leadership"]:
        admit(Operators).like(LeaderMove) => unary move_leader;
    "/etcdserverpb.Maintenance/Downgrade" ["/maintenance/downgrade"]: admit_maintenance(Operators) => unary downgrade;
    "/etcdserverpb.Maintenance/Defragment" ["/maintenance/defragment"]:
        admit_maintenance(OperatorsHere) => unary defragment;
    "/etcdserverpb.Maintenance/Hash" ["/maintenance/hash"]: admit(OperatorsHere).like(HashGet) => unary hash;
    // Needs root, because it reads every value.
    "/etcdserverpb.Maintenance/HashKV" ["/maintenance/hashkv"]: admit(RootHere).like(HashGet) => unary hash_kv;
    "/etcdserverpb.Auth/Authenticate" ["/auth/authenticate"]:
        admit(Anybody).like(AuthLogin), retries = Always, waits_out_election = true, is_login = true
        => unary authenticate;
    "/etcdserverpb.Auth/AuthStatus" ["/auth/status"]: admit(Anybody) => unary auth_status;
    // The auth tables decide who may see what, and let only root change them.
    "/etcdserverpb.Auth/AuthEnable" ["/auth/enable"]: admit(Users).like(AuthPut) => unary auth_enable;
    "/etcdserverpb.Auth/AuthDisable" ["/auth/disable"]: admit(Users).like(AuthPut) => unary auth_disable;
    "/etcdserverpb.Auth/UserAdd" ["/auth/user/add"]: admit(Users).like(UserAdd) => unary user_add;
    "/etcdserverpb.Auth/UserGet" ["/auth/user/get"]: admit(Users).like(UserGet) => unary user_get;
    "/etcdserverpb.Auth/UserList" ["/auth/user/list"]: admit(Users).like(UserList) => unary user_list;
    "/etcdserverpb.Auth/UserDelete" ["/auth/user/delete"]: admit(Users).like(UserDelete) => unary user_delete;
    "/etcdserverpb.Auth/UserChangePassword" ["/auth/user/changepw"]:
        admit(Users).like(UserPatch) => unary user_change_password;
    "/etcdserverpb.Auth/UserGrantRole" ["/auth/user/grant"]: admit(Users).like(UserPatch) => unary user_grant_role;
    "/etcdserverpb.Auth/UserRevokeRole" ["/auth/user/revoke"]: admit(Users).like(UserPatch) => unary user_revoke_role;
    "/etcdserverpb.Auth/RoleAdd" ["/auth/role/add"]: admit(Users).like(RoleAdd) => unary role_add;
    "/etcdserverpb.Auth/RoleGet" ["/auth/role/get"]: admit(Users).like(RoleGet) => unary role_get;
    "/etcdserverpb.Auth/RoleList" ["/auth/role/list"]: admit(Users).like(RoleList) => unary role_list;
    "/etcdserverpb.Auth/RoleDelete" ["/auth/role/delete"]: admit(Users).like(RoleDelete) => unary role_delete;
    "/etcdserverpb.Auth/RoleGrantPermission" ["/auth/role/grant"]:
        admit(Users).like(RolePatch) => unary role_grant_permission;
    "/etcdserverpb.Auth/RoleRevokePermission" ["/auth/role/revoke"]:
        admit(Users).like(RolePatch) => unary role_revoke_permission;
    "/v3lockpb.Lock/Lock" ["/lock/lock"]: admit(Users).like(LockAcquire), lasts = UntilClaimed => unary lock;
    "/v3lockpb.Lock/Unlock" ["/lock/unlock"]: admit(Users).like(LockRelease) => unary unlock;
    "/v3electionpb.Election/Campaign" ["/election/campaign"]:
        admit(Users).like(ElectionCampaign), lasts = UntilClaimed => unary campaign;
    "/v3electionpb.Election/Proclaim" ["/election/proclaim"]: admit(Users).like(ElectionProclaim) => unary proclaim;
    "/v3electionpb.Election/Leader" ["/election/leader"]: admit(Users).like(ElectionGet) => unary leader;
    "/v3electionpb.Election/Observe" ["/election/observe"]:
        admit(Users).like(ElectionObserve), lasts = Resumable, retries = Always
        => server_stream observe(FailIfExhausted);
    "/v3electionpb.Election/Resign" ["/election/resign"]: admit(Users).like(ElectionResign) => unary resign;
    "/grpc.health.v1.Health/Check" []: admit_to_member(), is_probe = true => unary check_health;
    "/grpc.health.v1.Health/Watch" []: admit_to_member().like(WatchGet) => server_stream watch_health(FailIfExhausted);
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo" []: admit_to_member() => reflection V1;
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo" []: admit_to_member() => reflection V1_ALPHA;
}

pub(super) fn find_method(path: &str) -> &'static MethodDef {
    METHODS.iter().find(|method| method.path == path).unwrap_or(&UNKNOWN_METHOD)
}

fn unknown_method_status(path: &str) -> Status {
    let service = find_service_name(path);
    let is_known = METHODS.iter().any(|method| method.service_name() == service);
    Status::unimplemented(if is_known { String::new() } else { format!("unknown service {service}") })
}

fn find_service_name(path: &str) -> &str {
    path.strip_prefix('/').and_then(|path| path.split_once('/')).map_or("", |(service, _)| service)
}

const fn admit(admits: Admits) -> MethodDef {
    let (runs_on, recheck) = (RunsOn::OwnState, Recheck::BeforeResponse);
    let right = RequiredAccess { admits, scope: Scope::Namespace, is_on_call_duty: false, runs_on, recheck };
    MethodDef {
        path: "",
        gateway_paths: &[],
        required_access: right,
        audit_name: None,
        is_always_audited: false,
        priority: Priority::Bulk,
        grpc_type: "unary",
        traffic_kind: None,
        lasts: Lasts::Briefly,
        retries: Retries::Never,
        waits_out_election: false,
        refuses_on_stream: false,
        is_login: false,
        is_probe: false,
        serve: |_, request| Box::pin(ready(Err(unknown_method_status(request.uri().path())))),
    }
}

/// A public method that is the same in every namespace.
const fn admit_to_member() -> MethodDef {
    let mut def = admit(Anybody);
    def.required_access.scope = Scope::Member;
    def
}

/// A maintenance method that REST does not have. It is always audited, and the role `on-call` is enough for it.
const fn admit_maintenance(admits: Admits) -> MethodDef {
    let mut def = admit(admits);
    def.required_access.is_on_call_duty = true;
    MethodDef { is_always_audited: true, ..def }
}

impl MethodDef {
    /// Copies the audit settings, the kind of traffic, the priority and the rules of the access check from the
    /// equivalent REST operation.
    const fn like(mut self, operation: Operation) -> Self {
        let def = operation.def();
        self.required_access.is_on_call_duty = def.is_on_call_duty;
        self.required_access.runs_on = def.runs_on;
        self.required_access.recheck = def.recheck;
        // The health service is no traffic, though it has a method that is audited like a watch.
        let traffic_kind = if matches!(self.required_access.scope, Scope::Member) { None } else { def.traffic_kind() };
        Self {
            audit_name: Some(def.audit_name),
            is_always_audited: def.is_always_audited,
            priority: def.priority,
            traffic_kind,
            ..self
        }
    }

    pub(super) fn is_known(&self) -> bool {
        !self.path.is_empty()
    }

    pub(super) fn service_name(&self) -> &'static str {
        find_service_name(self.path)
    }

    pub(super) fn name(&self) -> &'static str {
        self.path.rsplit_once('/').map_or("", |(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlisted_methods_require_root() {
        let admits = |path| find_method(path).required_access.admits;
        assert_eq!(admits("/etcdserverpb.KV/Range"), Users);
        assert_eq!(admits("/etcdserverpb.KV/Compact"), Users);
        let compact = find_method("/etcdserverpb.KV/Compact");
        assert_eq!((compact.service_name(), compact.name()), ("etcdserverpb.KV", "Compact"));
        for unknown in ["/etcdserverpb.KV/Range2", "/etcdserverpb.KV/", "", "/", "//", "etcdserverpb.KV/Range"] {
            assert_eq!(admits(unknown), Root, "{unknown}");
        }
    }
}
