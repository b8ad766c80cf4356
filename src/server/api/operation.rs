//! The description of one REST operation, as its row in `routes` gives it.
//!
//! It must not know the table or any handler, because handlers read these descriptions.

use super::access::required::{Recheck, RequiredAccess, RunsOn, Scope};
use tenure_service::{Admits, Priority};
use tenure_telemetry::totals::RequestTotals;

/// One operation of the HTTP API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route {
    /// The HTTP method, in upper case.
    pub method: &'static str,
    /// The path as in openapi.yaml. A final `{key}` matches the rest of the path, slashes included. `{id}` matches one
    /// segment.
    pub path: &'static str,
    pub operation_id: &'static str,
}

/// What an operation does. When a write fails, the answer must say whether it was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Changes no replicated state.
    Reads,
    /// A GET that answers with a stream. It has no HEAD, which would cost as much and could not give a length.
    Streams,
    /// Writes to the store, so `Tenure-Fence` applies to it.
    Writes,
    /// Changes something that no fence is checked for, such as accounts, members or a lease's deadline.
    WritesUnfenced,
}

/// The conditional headers that an operation's handler checks. A request with any other is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Honours {
    Nothing,
    IfNoneMatch,
    /// `If-Match` and `If-None-Match`.
    BothMatches,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrafficKind {
    Read,
    Write,
}

/// What one REST operation or gRPC method has served since the member started.
#[derive(Debug)]
pub(super) struct OperationTotals {
    pub(super) kind: TrafficKind,
    /// The operation waits on purpose, so its duration says nothing about the member.
    pub(super) waits: bool,
    pub(super) totals: RequestTotals,
}

#[derive(Debug)]
pub(crate) struct OperationDef {
    pub(crate) route: Route,
    pub(crate) effect: Effect,
    pub(crate) admits: Admits,
    pub(crate) scope: Scope,
    /// The role `on-call` is admitted wherever operators are. No such operation may send data to another host.
    pub(crate) is_on_call_duty: bool,
    pub(crate) runs_on: RunsOn,
    pub(crate) recheck: Recheck,
    /// The operation name that the audit log uses for a refusal, in any API. etcd has one method for both a key and a
    /// range.
    pub(crate) audit_name: &'static str,
    /// The audit log records the request whatever its outcome: logins, and changes to the store, its users or its
    /// members that need more than an ordinary user.
    pub(crate) is_always_audited: bool,
    /// The operation only watches the cluster. It does not count as traffic, and its successful calls are not among the
    /// recent audit lines unless it is always audited.
    pub(crate) is_monitoring: bool,
    /// How late a limit refuses the operation. `api::priority` adjusts it for a request's parameters.
    pub(crate) priority: Priority,
    /// The operation may wait for a claim. Unlike other writes, it is abandoned if the caller's token is revoked.
    pub(crate) waits_for_claim: bool,
    /// The operation changes something outside the replicated state, so its errors say `applied` like those of a write.
    pub(crate) has_side_effect: bool,
    pub(crate) honours: Honours,
}

impl OperationDef {
    pub(super) const fn new(route: Route, effect: Effect, admits: Admits, reach: Scope) -> Self {
        let administers = effect.is_write() && !matches!(admits, Admits::Anybody | Admits::Users);
        // These go through the log with their caller, and may end the caller's own right. A renewal and a restore do
        // not, and check the right themselves after they have waited.
        let is_checked_by_apply =
            effect.is_write() && matches!((admits, reach), (Admits::Users, _) | (Admits::Root, Scope::Namespace));
        let (runs_on, recheck) = match admits {
            _ if is_checked_by_apply => (RunsOn::Group, Recheck::Never),
            Admits::Anybody => (RunsOn::Group, Recheck::Never),
            Admits::Users if matches!(reach, Scope::Cluster) => (RunsOn::OwnState, Recheck::BeforeResponse),
            Admits::Users => (RunsOn::Group, Recheck::BeforeResponse),
            Admits::RootHere | Admits::OperatorsHere => (RunsOn::OwnState, Recheck::Throughout),
            Admits::Root | Admits::Operators | Admits::Backups if administers => (RunsOn::Leader, Recheck::Throughout),
            Admits::Root | Admits::Operators | Admits::Backups => (RunsOn::Group, Recheck::Throughout),
        };
        Self {
            route,
            effect,
            admits,
            scope: reach,
            is_on_call_duty: false,
            runs_on,
            recheck,
            audit_name: route.operation_id,
            is_always_audited: administers,
            is_monitoring: false,
            priority: Priority::Bulk,
            waits_for_claim: false,
            has_side_effect: false,
            honours: Honours::Nothing,
        }
    }

    pub(super) fn required_access(&self) -> RequiredAccess {
        let Self { admits, scope, is_on_call_duty, runs_on, recheck, .. } = *self;
        RequiredAccess { admits, scope, is_on_call_duty, runs_on, recheck }
    }

    pub(super) fn can_change_state(&self) -> bool {
        self.effect.is_write() || self.has_side_effect
    }

    pub(super) fn reads_one_key(&self) -> bool {
        self.route.path == "/v1/kv/{key}"
    }

    pub(super) fn is_public(&self) -> bool {
        self.admits == Admits::Anybody
    }

    /// Returns how the samples count the operation. Public reads, such as health checks, are left out.
    pub(super) const fn traffic_kind(&self) -> Option<TrafficKind> {
        match (self.effect.is_write(), self.admits) {
            _ if self.is_monitoring => None,
            (true, _) => Some(TrafficKind::Write),
            (false, Admits::Anybody) => None,
            (false, _) => Some(TrafficKind::Read),
        }
    }

    /// Whether the path holds a name that may be any text.
    pub(super) fn has_name_in_path(&self) -> bool {
        const ROOTS: [&str; 7] = [
            "/v1/locks/",
            "/v1/semaphores/",
            "/v1/elections/",
            "/v1/users/",
            "/v1/roles/",
            "/v1/guests/",
            "/v1/cluster/members/",
        ];
        ROOTS.iter().any(|root| self.route.path.starts_with(root))
    }
}

impl Effect {
    pub(super) const fn is_write(self) -> bool {
        matches!(self, Self::Writes | Self::WritesUnfenced)
    }
}
