//! The table of gRPC methods, with one row for each: who may call it, and how the audit log and metrics record it.
//!
//! Invariant: a method without a row is for root only, and fails a test.

use crate::access::required::{Recheck, RequiredAccess, RunsOn, Scope};
use crate::operation::TrafficKind;
use crate::routes::Operation;
use tenure_service::Admits::{self, Anybody, Backups, Operators, OperatorsHere, Root, RootHere, Users};
use tenure_service::Priority;

pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const PUT: &str = "/etcdserverpb.KV/Put";
pub(super) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(super) const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
pub(super) const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
pub(super) const LOCK: &str = "/v3lockpb.Lock/Lock";
pub(super) const OBSERVE: &str = "/v3electionpb.Election/Observe";
pub(super) const CAMPAIGN: &str = "/v3electionpb.Election/Campaign";
pub(super) const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
pub(super) const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";
pub(super) const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";

#[derive(Debug)]
pub(super) struct MethodDef {
    pub(super) path: &'static str,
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
}

/// The right that a path without a row needs.
pub(super) const UNKNOWN_METHOD_ACCESS: RequiredAccess = define_method("", Root).required_access;

pub(super) static METHODS: &[MethodDef] = &[
    define_method(RANGE, Users).inherit_from_rest(Operation::KvGet),
    define_method("/etcdserverpb.KV/RangeStream", Users).inherit_from_rest(Operation::KvGet).with_server_streaming(),
    define_method(PUT, Users).inherit_from_rest(Operation::KvPut),
    // etcd's clients release a lock with this.
    MethodDef {
        priority: Priority::Essential,
        ..define_method("/etcdserverpb.KV/DeleteRange", Users).inherit_from_rest(Operation::KvDelete)
    },
    define_method(TXN, Users).inherit_from_rest(Operation::Txn),
    define_method("/etcdserverpb.KV/Compact", Users).inherit_from_rest(Operation::Compact),
    define_method(WATCH, Users).inherit_from_rest(Operation::WatchGet).with_bidi_streaming(),
    define_method("/etcdserverpb.Lease/LeaseGrant", Users).inherit_from_rest(Operation::LeaseGrant),
    define_method(REVOKE, Users).inherit_from_rest(Operation::LeaseRevoke),
    define_method(KEEP_ALIVE, Users).inherit_from_rest(Operation::LeaseKeepalive).with_bidi_streaming(),
    define_method("/etcdserverpb.Lease/LeaseTimeToLive", Users).inherit_from_rest(Operation::LeaseGet),
    define_method("/etcdserverpb.Lease/LeaseLeases", Users).inherit_from_rest(Operation::LeaseList),
    define_method("/etcdserverpb.Cluster/MemberList", Users).inherit_from_rest(Operation::MemberList),
    define_method("/etcdserverpb.Cluster/MemberAdd", Operators).inherit_from_rest(Operation::MemberAdd),
    define_method("/etcdserverpb.Cluster/MemberRemove", Operators).inherit_from_rest(Operation::MemberRemove),
    define_method("/etcdserverpb.Cluster/MemberUpdate", Operators).inherit_from_rest(Operation::MemberPatch),
    define_method("/etcdserverpb.Cluster/MemberPromote", Operators).inherit_from_rest(Operation::MemberPromote),
    // Any user may list alarms. The handler checks the right to change them.
    define_method("/etcdserverpb.Maintenance/Alarm", Users),
    define_method("/etcdserverpb.Maintenance/Status", Users).inherit_from_rest(Operation::StatusGet),
    define_method(SNAPSHOT, Backups).inherit_from_rest(Operation::SnapshotGet).with_server_streaming(),
    define_method("/etcdserverpb.Maintenance/MoveLeader", Operators).inherit_from_rest(Operation::LeaderMove),
    maintenance_method("/etcdserverpb.Maintenance/Downgrade", Operators),
    maintenance_method("/etcdserverpb.Maintenance/Defragment", OperatorsHere),
    define_method("/etcdserverpb.Maintenance/Hash", OperatorsHere).inherit_from_rest(Operation::HashGet),
    // Needs root, because it reads every value.
    define_method("/etcdserverpb.Maintenance/HashKV", RootHere).inherit_from_rest(Operation::HashGet),
    define_method(AUTHENTICATE, Anybody).inherit_from_rest(Operation::AuthLogin),
    define_method("/etcdserverpb.Auth/AuthStatus", Anybody),
    // The auth tables decide who may see what, and let only root change them.
    define_method("/etcdserverpb.Auth/AuthEnable", Users).inherit_from_rest(Operation::AuthPut),
    define_method("/etcdserverpb.Auth/AuthDisable", Users).inherit_from_rest(Operation::AuthPut),
    define_method("/etcdserverpb.Auth/UserAdd", Users).inherit_from_rest(Operation::UserAdd),
    define_method("/etcdserverpb.Auth/UserGet", Users).inherit_from_rest(Operation::UserGet),
    define_method("/etcdserverpb.Auth/UserList", Users).inherit_from_rest(Operation::UserList),
    define_method("/etcdserverpb.Auth/UserDelete", Users).inherit_from_rest(Operation::UserDelete),
    define_method("/etcdserverpb.Auth/UserChangePassword", Users).inherit_from_rest(Operation::UserPatch),
    define_method("/etcdserverpb.Auth/UserGrantRole", Users).inherit_from_rest(Operation::UserPatch),
    define_method("/etcdserverpb.Auth/UserRevokeRole", Users).inherit_from_rest(Operation::UserPatch),
    define_method("/etcdserverpb.Auth/RoleAdd", Users).inherit_from_rest(Operation::RoleAdd),
    define_method("/etcdserverpb.Auth/RoleGet", Users).inherit_from_rest(Operation::RoleGet),
    define_method("/etcdserverpb.Auth/RoleList", Users).inherit_from_rest(Operation::RoleList),
    define_method("/etcdserverpb.Auth/RoleDelete", Users).inherit_from_rest(Operation::RoleDelete),
    define_method("/etcdserverpb.Auth/RoleGrantPermission", Users).inherit_from_rest(Operation::RolePatch),
    define_method("/etcdserverpb.Auth/RoleRevokePermission", Users).inherit_from_rest(Operation::RolePatch),
    define_method(LOCK, Users).inherit_from_rest(Operation::LockAcquire),
    define_method("/v3lockpb.Lock/Unlock", Users).inherit_from_rest(Operation::LockRelease),
    define_method(CAMPAIGN, Users).inherit_from_rest(Operation::ElectionCampaign),
    define_method("/v3electionpb.Election/Proclaim", Users).inherit_from_rest(Operation::ElectionProclaim),
    define_method("/v3electionpb.Election/Leader", Users).inherit_from_rest(Operation::ElectionGet),
    define_method(OBSERVE, Users).inherit_from_rest(Operation::ElectionObserve).with_server_streaming(),
    define_method("/v3electionpb.Election/Resign", Users).inherit_from_rest(Operation::ElectionResign),
    public_member_method(HEALTH_CHECK),
    public_member_method("/grpc.health.v1.Health/Watch").inherit_from_rest(Operation::WatchGet).with_server_streaming(),
    public_member_method("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo").with_bidi_streaming(),
    public_member_method("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo").with_bidi_streaming(),
];

pub(super) fn find_method(path: &str) -> Option<&'static MethodDef> {
    METHODS.iter().find(|method| method.path == path)
}

const fn define_method(path: &'static str, admits: Admits) -> MethodDef {
    let (runs_on, recheck) = (RunsOn::OwnState, Recheck::BeforeResponse);
    let right = RequiredAccess { admits, scope: Scope::Namespace, is_on_call_duty: false, runs_on, recheck };
    MethodDef {
        path,
        required_access: right,
        audit_name: None,
        is_always_audited: false,
        priority: Priority::Bulk,
        grpc_type: "unary",
        traffic_kind: None,
    }
}

/// A public method that is the same in every namespace.
const fn public_member_method(path: &'static str) -> MethodDef {
    let mut def = define_method(path, Anybody);
    def.required_access.scope = Scope::Member;
    def
}

/// A maintenance method that REST does not have. It is always audited, and the role `on-call` is enough for it.
const fn maintenance_method(path: &'static str, admits: Admits) -> MethodDef {
    let mut def = define_method(path, admits);
    def.required_access.is_on_call_duty = true;
    MethodDef { is_always_audited: true, ..def }
}

impl MethodDef {
    /// Copies the audit settings, the kind of traffic, the priority and the rules of the access check from the
    /// equivalent REST operation.
    const fn inherit_from_rest(mut self, operation: Operation) -> Self {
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

    const fn with_server_streaming(self) -> Self {
        Self { grpc_type: "server_stream", ..self }
    }

    const fn with_bidi_streaming(self) -> Self {
        Self { grpc_type: "bidi_stream", ..self }
    }

    pub(super) fn service_name(&self) -> &'static str {
        self.path[1..].split_once('/').map_or("", |(service, _)| service)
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
        let admits = |path| find_method(path).map_or(UNKNOWN_METHOD_ACCESS, |method| method.required_access).admits;
        assert_eq!(admits("/etcdserverpb.KV/Range"), Users);
        assert_eq!(admits("/etcdserverpb.KV/Compact"), Users);
        let compact = find_method("/etcdserverpb.KV/Compact").unwrap();
        assert_eq!((compact.service_name(), compact.name()), ("etcdserverpb.KV", "Compact"));
        for unknown in ["/etcdserverpb.KV/Range2", "/etcdserverpb.KV/", "", "/", "//", "etcdserverpb.KV/Range"] {
            assert_eq!(admits(unknown), Root, "{unknown}");
        }
    }
}
