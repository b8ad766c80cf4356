//! The table of gRPC methods, with one row for each: who may call it, and how the audit log and metrics record it.
//!
//! Invariant: a method without a row is for root only, and fails a test.

use crate::api::guard::{Reach, Right};
use crate::api::routes::Operation;
use crate::service::Admits::{self, Anybody, Backups, Operators, OperatorsHere, Root, RootHere, Users};

pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(super) const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";
pub(super) const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";

#[derive(Debug)]
pub(super) struct MethodDef {
    pub(super) path: &'static str,
    pub(super) right: Right,
    /// The `audit_name` of the equivalent REST operation, if there is one.
    pub(super) audit_name: Option<&'static str>,
    /// See `OperationDef::administers`.
    pub(super) administers: bool,
    /// The value of the metrics label `grpc_type`.
    pub(super) grpc_type: &'static str,
}

/// The right that a path without a row needs.
pub(super) const UNKNOWN_METHOD_RIGHT: Right = method("", Root).right;

pub(super) static METHODS: &[MethodDef] = &[
    method("/etcdserverpb.KV/Range", Users).like(Operation::KvGet),
    method("/etcdserverpb.KV/RangeStream", Users).like(Operation::KvGet).streams_answers(),
    method("/etcdserverpb.KV/Put", Users).like(Operation::KvPut),
    method("/etcdserverpb.KV/DeleteRange", Users).like(Operation::KvDelete),
    method("/etcdserverpb.KV/Txn", Users).like(Operation::Txn),
    method("/etcdserverpb.KV/Compact", Users).like(Operation::Compact),
    method(WATCH, Users).like(Operation::WatchGet).streams_both_ways(),
    method("/etcdserverpb.Lease/LeaseGrant", Users).like(Operation::LeaseGrant),
    method("/etcdserverpb.Lease/LeaseRevoke", Users).like(Operation::LeaseRevoke),
    method("/etcdserverpb.Lease/LeaseKeepAlive", Users).like(Operation::LeaseKeepalive).streams_both_ways(),
    method("/etcdserverpb.Lease/LeaseTimeToLive", Users).like(Operation::LeaseGet),
    method("/etcdserverpb.Lease/LeaseLeases", Users).like(Operation::LeaseList),
    method("/etcdserverpb.Cluster/MemberList", Users).like(Operation::MemberList),
    method("/etcdserverpb.Cluster/MemberAdd", Operators).like(Operation::MemberAdd),
    method("/etcdserverpb.Cluster/MemberRemove", Operators).like(Operation::MemberRemove),
    method("/etcdserverpb.Cluster/MemberUpdate", Operators).like(Operation::MemberPatch),
    method("/etcdserverpb.Cluster/MemberPromote", Operators).like(Operation::MemberPromote),
    // Any user may list alarms. The handler checks the right to change them.
    method("/etcdserverpb.Maintenance/Alarm", Users),
    method("/etcdserverpb.Maintenance/Status", Users).like(Operation::StatusGet),
    method(SNAPSHOT, Backups).like(Operation::SnapshotGet).streams_answers(),
    method("/etcdserverpb.Maintenance/MoveLeader", Operators).like(Operation::LeaderMove),
    upkeep("/etcdserverpb.Maintenance/Downgrade", Operators),
    upkeep("/etcdserverpb.Maintenance/Defragment", OperatorsHere),
    method("/etcdserverpb.Maintenance/Hash", OperatorsHere).like(Operation::HashGet),
    // Needs root, because it reads every value.
    method("/etcdserverpb.Maintenance/HashKV", RootHere).like(Operation::HashGet),
    method("/etcdserverpb.Auth/Authenticate", Anybody).like(Operation::AuthLogin),
    method("/etcdserverpb.Auth/AuthStatus", Anybody),
    // The auth tables decide who may see what, and let only root change them.
    method("/etcdserverpb.Auth/AuthEnable", Users).like(Operation::AuthPut),
    method("/etcdserverpb.Auth/AuthDisable", Users).like(Operation::AuthPut),
    method("/etcdserverpb.Auth/UserAdd", Users).like(Operation::UserAdd),
    method("/etcdserverpb.Auth/UserGet", Users).like(Operation::UserGet),
    method("/etcdserverpb.Auth/UserList", Users).like(Operation::UserList),
    method("/etcdserverpb.Auth/UserDelete", Users).like(Operation::UserDelete),
    method("/etcdserverpb.Auth/UserChangePassword", Users).like(Operation::UserPatch),
    method("/etcdserverpb.Auth/UserGrantRole", Users).like(Operation::UserPatch),
    method("/etcdserverpb.Auth/UserRevokeRole", Users).like(Operation::UserPatch),
    method("/etcdserverpb.Auth/RoleAdd", Users).like(Operation::RoleAdd),
    method("/etcdserverpb.Auth/RoleGet", Users).like(Operation::RoleGet),
    method("/etcdserverpb.Auth/RoleList", Users).like(Operation::RoleList),
    method("/etcdserverpb.Auth/RoleDelete", Users).like(Operation::RoleDelete),
    method("/etcdserverpb.Auth/RoleGrantPermission", Users).like(Operation::RolePatch),
    method("/etcdserverpb.Auth/RoleRevokePermission", Users).like(Operation::RolePatch),
    method("/v3lockpb.Lock/Lock", Users).like(Operation::LockAcquire),
    method("/v3lockpb.Lock/Unlock", Users).like(Operation::LockRelease),
    method("/v3electionpb.Election/Campaign", Users).like(Operation::ElectionCampaign),
    method("/v3electionpb.Election/Proclaim", Users).like(Operation::ElectionProclaim),
    method("/v3electionpb.Election/Leader", Users).like(Operation::ElectionGet),
    method("/v3electionpb.Election/Observe", Users).like(Operation::ElectionObserve).streams_answers(),
    method("/v3electionpb.Election/Resign", Users).like(Operation::ElectionResign),
    about_member(HEALTH_CHECK),
    about_member("/grpc.health.v1.Health/Watch").like(Operation::WatchGet).streams_answers(),
    about_member("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo").streams_both_ways(),
    about_member("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo").streams_both_ways(),
];

pub(super) fn find_method(path: &str) -> Option<&'static MethodDef> {
    METHODS.iter().find(|method| method.path == path)
}

const fn method(path: &'static str, admits: Admits) -> MethodDef {
    let right = Right { admits, reach: Reach::Namespace, is_on_call_duty: false };
    MethodDef { path, right, audit_name: None, administers: false, grpc_type: "unary" }
}

/// A public method that is the same in every namespace.
const fn about_member(path: &'static str) -> MethodDef {
    let mut def = method(path, Anybody);
    def.right.reach = Reach::Member;
    def
}

/// A maintenance method that REST does not have. It is always audited, and the role `on-call` is enough for it.
const fn upkeep(path: &'static str, admits: Admits) -> MethodDef {
    let mut def = method(path, admits);
    def.right.is_on_call_duty = true;
    MethodDef { administers: true, ..def }
}

impl MethodDef {
    /// Copies the audit settings and the on-call rule from the equivalent REST operation.
    const fn like(mut self, operation: Operation) -> Self {
        let def = operation.def();
        self.right.is_on_call_duty = def.is_on_call_duty;
        Self { audit_name: Some(def.audit_name), administers: def.administers, ..self }
    }

    const fn streams_answers(self) -> Self {
        Self { grpc_type: "server_stream", ..self }
    }

    const fn streams_both_ways(self) -> Self {
        Self { grpc_type: "bidi_stream", ..self }
    }

    pub(super) fn service(&self) -> &'static str {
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
    fn what_is_not_in_the_table_is_for_root() {
        let admits = |path| find_method(path).map_or(UNKNOWN_METHOD_RIGHT, |method| method.right).admits;
        assert_eq!(admits("/etcdserverpb.KV/Range"), Users);
        assert_eq!(admits("/etcdserverpb.KV/Compact"), Users);
        let compact = find_method("/etcdserverpb.KV/Compact").unwrap();
        assert_eq!((compact.service(), compact.name()), ("etcdserverpb.KV", "Compact"));
        for unknown in ["/etcdserverpb.KV/Range2", "/etcdserverpb.KV/", "", "/", "//", "etcdserverpb.KV/Range"] {
            assert_eq!(admits(unknown), Root, "{unknown}");
        }
    }
}
