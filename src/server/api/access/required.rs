//! The right that an operation needs, as its row gives it. This module must not know how it is checked.

use tenure_service::Admits;

/// The scope of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// One namespace, which a request can name in several ways.
    Namespace,
    /// The whole cluster.
    Cluster,
    /// The member that receives the request. A namespace in the request makes no difference.
    Member,
}

/// The right that an operation needs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequiredAccess {
    pub(crate) admits: Admits,
    pub(crate) scope: Scope,
    /// The role `on-call` is admitted wherever operators are.
    pub(crate) is_on_call_duty: bool,
    pub(crate) runs_on: RunsOn,
    pub(crate) recheck: Recheck,
}

/// The state that an operation runs on, which decides how long its access check waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunsOn {
    /// This member's status. It has no stored data, and tells an operator why a member does not catch up.
    OwnStatus,
    /// This member's state, even without a leader.
    OwnState,
    /// The state of the request's group. The operation itself waits for a leader if it needs one.
    Group,
    /// The state of group 0's leader, which trusts this member to have checked the caller.
    Leader,
}

/// When an operation's right is checked again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recheck {
    /// The operation is public, or checks the right itself on the state that it uses, as apply does.
    Never,
    BeforeResponse,
    /// The operation is also abandoned as soon as the caller loses the right.
    Throughout,
}
