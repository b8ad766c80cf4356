//! Authorisation, decided once per request for its whole tree of operations.
//!
//! Invariants: only this module can create an `Authorized`, and everything that touches keys, values or leases requires
//! one, so no API can forget a nested transaction, a `prev_kv`, a compare or a lease. A request lists all the rights
//! that it needs. They are checked against the tables as they are at that moment, so no right outlives its revocation.

use super::rights::{NarrowRight, UserRights};
use crate::levels;
use crate::state::auth::{AuthState, User};
use crate::state::cluster::{ClusterState, NamespaceScope};
use crate::state::root::Root;
use std::borrow::Cow;
use std::sync::Arc;
use tenure_model::auth::qualified_names::{SEPARATOR, add_account_revision, qualify_name};
use tenure_model::log::{AuthCommand, Command, Op, Proposal, Txn};
use tenure_model::namespace::{DEFAULT_ID, DEFAULT_NAME};
use tenure_model::{
    Account, AuthRefusal, Caller, Compare, CompareTarget, KeyRange, LeaseChoice, NamespaceId, Need, RangeOp, Rejection,
};

/// A request that has passed authorisation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Authorized<T>(T);

impl<T: Copy> Authorized<T> {
    pub(crate) fn get(self) -> T {
        self.0
    }
}

/// The parts of an authorised request are authorised too.
impl<'a> Authorized<&'a Proposal> {
    pub(crate) fn command(self) -> Authorized<&'a Command> {
        Authorized(&self.0.command)
    }
}

impl<'a> Authorized<&'a Command> {
    pub(crate) fn as_txn(self) -> Option<Authorized<&'a Txn>> {
        if let Command::Txn(txn) = self.0 { Some(Authorized(txn)) } else { None }
    }
}

impl<'a> Authorized<&'a Txn> {
    pub(crate) fn compares(self) -> impl Iterator<Item = Authorized<&'a Compare>> {
        self.0.compares.iter().map(Authorized)
    }

    pub(crate) fn branch_ops(self, succeeded: bool) -> impl ExactSizeIterator<Item = Authorized<&'a Op>> {
        let branch = if succeeded { &self.0.success } else { &self.0.failure };
        branch.iter().map(Authorized)
    }
}

impl<'a> Authorized<&'a Op> {
    pub(crate) fn classify(self) -> AuthorizedOp<'a> {
        match self.0 {
            Op::Txn(txn) => AuthorizedOp::Txn(Authorized(txn)),
            Op::Range(range) => AuthorizedOp::Range(Authorized(range)),
            Op::Put(_)
            | Op::Delete { .. }
            | Op::Add { .. }
            | Op::MergePatch { .. }
            | Op::RateTake { .. }
            | Op::Session { .. } => AuthorizedOp::Write(self),
        }
    }
}

/// An authorised operation, classified by how it is executed.
#[derive(Debug, Clone, Copy)]
pub(crate) enum AuthorizedOp<'a> {
    Txn(Authorized<&'a Txn>),
    Range(Authorized<&'a RangeOp>),
    Write(Authorized<&'a Op>),
}

/// A request that can list all the rights that it needs.
pub trait NeedsRights {
    fn needs(&self, need: &mut dyn FnMut(Need));

    /// A narrower right that is also enough for this request.
    fn narrow_right(&self) -> Option<NarrowRight<'_>> {
        None
    }

    /// As `needs`, but leaves out the operations that `is_waived` accepts.
    fn needs_except(&self, _is_waived: ExemptionCheck<'_>, need: &mut dyn FnMut(Need)) {
        self.needs(need);
    }
}

/// Decides whether an operation is exempt from the usual check, given the compares that hold whenever it runs.
type ExemptionCheck<'a> = &'a dyn Fn(&Op, &[Compare]) -> bool;

/// A list of rights to check without a command.
#[derive(Debug, Clone)]
pub struct RequiredRights {
    pub needs: Vec<Need>,
    pub narrow_right: Option<NarrowRight<'static>>,
}

impl RequiredRights {
    pub fn new(needs: Vec<Need>) -> Self {
        Self { needs, narrow_right: None }
    }

    pub fn for_on_call_role() -> Self {
        Self { needs: vec![Need::Operate], narrow_right: Some(NarrowRight::OnCall) }
    }
}

impl NeedsRights for RequiredRights {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        self.needs.iter().cloned().for_each(need);
    }

    fn narrow_right(&self) -> Option<NarrowRight<'_>> {
        self.narrow_right
    }
}

/// A request whose reads are masked.
struct WithMask<'a, T>(&'a T);

impl<T: NeedsRights> NeedsRights for WithMask<'_, T> {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        self.0.needs(&mut |asked| need(if let Need::Read(range) = asked { Need::ReadMasked(range) } else { asked }));
    }
}

/// What a caller may do in one namespace.
pub(super) enum AccessLevel<'a> {
    Everything,
    Nothing,
    Limited(UserRights<'a>),
}

impl AccessLevel<'_> {
    /// Returns the first right that a request needs and the caller lacks.
    pub(super) fn find_missing_right<T: NeedsRights + ?Sized>(&self, request: &T) -> Option<Need> {
        let rights = match self {
            Self::Everything => return None,
            Self::Nothing => None,
            Self::Limited(rights) => Some(rights),
        };
        let (mut missing, narrow_right) = (None, request.narrow_right());
        let is_waived =
            |op: &Op, guards: &[Compare]| rights.is_some_and(|rights| rights.allows_as_own_claim(op, guards));
        request.needs_except(&is_waived, &mut |need| {
            if missing.is_none() && !rights.is_some_and(|rights| rights.allows(&need, narrow_right)) {
                missing = Some(if let Need::ReadMasked(range) = need { Need::Read(range) } else { need });
            }
        });
        missing
    }
}

fn find_user<'a>(auth: &'a AuthState, account: Account<'_>) -> Result<&'a User, AuthRefusal> {
    let user = auth.user(account.name).ok_or(AuthRefusal::InvalidToken)?;
    if account.auth_revision < user.since { Err(AuthRefusal::OldRevision) } else { Ok(user) }
}

impl ClusterState {
    /// Checks whether the caller may do anything in every namespace when the cluster has authentication enabled.
    fn is_root(&self, caller: &Caller) -> Result<bool, AuthRefusal> {
        match (caller, caller.account()) {
            (Caller::System, _) => Ok(true),
            (Caller::Anonymous, _) => Err(AuthRefusal::NobodyGiven),
            (Caller::External { roles, .. }, _) => Ok(User::from_external_roles(roles).is_root()),
            // A group's copy lists only the roots and its guests.
            (_, Some(account)) if self.namespaces.is_group_copy() && self.auth.user(account.name).is_none() => {
                Ok(false)
            }
            (_, Some(account)) if account.namespace == DEFAULT_ID => Ok(find_user(&self.auth, account)?.is_root()),
            _ => Ok(false),
        }
    }

    /// Only root learns that a namespace does not exist, so that others cannot probe which do.
    pub(crate) fn missing_namespace_error(&self, caller: &Caller, namespace: NamespaceId) -> Rejection {
        match if self.auth.is_enabled() { self.is_root(caller) } else { Ok(true) } {
            Ok(true) => Rejection::NamespaceNotFound(namespace.to_string()),
            Ok(false) => Rejection::PermissionDenied(Need::Namespace(namespace)),
            Err(refusal) => refusal.into(),
        }
    }
}

/// The users and roles that decide a request: those of its namespace, and the cluster's.
#[derive(Clone, Copy)]
pub(crate) struct Authorizer<'a> {
    own: &'a Root,
    scope: Option<&'a NamespaceScope>,
}

impl<'a> Authorizer<'a> {
    pub(crate) fn new(own: &'a Root, scope: Option<&'a NamespaceScope>) -> Self {
        Self { own, scope }
    }

    pub(crate) fn namespace(self) -> NamespaceId {
        self.scope.map_or(DEFAULT_ID, |scope| scope.namespace)
    }

    /// Whether callers must authenticate. If the cluster requires that, every namespace does.
    pub(crate) fn is_auth_enabled(self) -> bool {
        self.own.auth.is_enabled() || self.scope.is_some_and(|scope| scope.cluster.auth.is_enabled())
    }

    /// Returns the caller's account if it belongs to this namespace.
    pub(super) fn find_own_account(self, caller: &Caller) -> Option<Account<'_>> {
        caller.account().filter(|account| account.namespace == self.namespace())
    }

    /// Authorises `request` if the caller's authentication is still valid and it has every right that the request
    /// needs.
    ///
    /// # Errors
    /// `Auth` if the caller is anonymous or no longer valid; `PermissionDenied` with the first missing right.
    pub(crate) fn authorize<'r, T: NeedsRights + ?Sized>(
        self,
        caller: &Caller,
        request: &'r T,
    ) -> Result<Authorized<&'r T>, Rejection> {
        match self.find_access_level(caller)?.find_missing_right(request) {
            Some(need) => Err(Rejection::PermissionDenied(need)),
            None => Ok(Authorized(request)),
        }
    }

    /// Like `authorize`, but `read-masked` is enough for every read. Use the result only with a mask.
    pub(super) fn authorize_masked<'r, T: NeedsRights>(
        self,
        caller: &Caller,
        request: &'r T,
    ) -> Result<Authorized<&'r T>, Rejection> {
        self.authorize(caller, &WithMask(request)).map(|_| Authorized(request))
    }

    pub(super) fn find_access_level<'c>(self, caller: &'c Caller) -> Result<AccessLevel<'c>, Rejection>
    where
        'a: 'c,
    {
        if !self.is_auth_enabled() {
            return Ok(AccessLevel::Everything);
        }
        let (name, user) = match (self.find_own_account(caller), caller, self.scope) {
            (Some(account), ..) => (account.name.into(), Cow::Borrowed(find_user(&self.own.auth, account)?)),
            (_, Caller::System, _) => return Ok(AccessLevel::Everything),
            (_, Caller::Anonymous, _) => return Err(AuthRefusal::NobodyGiven.into()),
            (_, Caller::External { name, roles }, None) => (name.into(), Cow::Owned(User::from_external_roles(roles))),
            (_, _, None) => return Ok(AccessLevel::Nothing),
            (_, Caller::Tenant { .. }, Some(scope)) => {
                return Err(Rejection::PermissionDenied(Need::Namespace(scope.namespace)));
            }
            (
                _,
                Caller::User { name, .. } | Caller::External { name, .. },
                Some(NamespaceScope { namespace, cluster }),
            ) => {
                if !cluster.auth.is_enabled() {
                    return Err(AuthRefusal::NobodyGiven.into());
                }
                if cluster.is_root(caller)? {
                    return Ok(AccessLevel::Everything);
                }
                let roles = self.list_guest_roles(caller);
                if roles.is_empty() {
                    return Err(Rejection::PermissionDenied(Need::Namespace(*namespace)));
                }
                (self.name_visitor(caller, name).into(), Cow::Owned(User::from_external_roles(&roles)))
            }
        };
        Ok(if user.is_root() {
            AccessLevel::Everything
        } else {
            AccessLevel::Limited(UserRights { root: self.own, name, user })
        })
    }

    /// The roles that a user of the cluster or of the identity provider has in this namespace, unless that is `default`.
    fn list_guest_roles(self, caller: &Caller) -> Vec<String> {
        let Some(NamespaceScope { namespace, cluster }) = self.scope else { return Vec::new() };
        let Some(here) = cluster.namespaces.find_name(*namespace) else { return Vec::new() };
        match caller {
            Caller::User { name, .. } => {
                cluster.auth.find_guest(name, here).map(|guest| guest.roles.clone()).unwrap_or_default()
            }
            Caller::External { roles, .. } if cluster.feature_level >= levels::VISITORS => {
                let roles = roles.iter().filter_map(|role| role.strip_suffix(&**here)?.strip_suffix(SEPARATOR));
                roles.map(str::to_owned).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the auth revision at which the caller's account was created, or 0 if that is not recorded.
    pub(crate) fn find_creation_revision(self, caller: &Caller) -> i64 {
        let Some(account) = caller.account() else { return 0 };
        let auth = match self.scope {
            Some(scope) if account.namespace == DEFAULT_ID => &scope.cluster.auth,
            _ => &self.own.auth,
        };
        auth.user(account.name).map_or(0, |user| user.created)
    }

    /// Returns the name to record as the owner of the caller's leases and the author of its writes.
    pub(crate) fn resolve_author_name(self, caller: &Caller) -> Option<Arc<str>> {
        if self.own.numbers.feature_level < levels::AUTHORS || !self.is_auth_enabled() {
            return None;
        }
        if let Some(account) = self.find_own_account(caller) {
            return self.own.auth.shared_user_name(account.name);
        }
        let is_visitor = self.scope.is_some() && self.own.numbers.feature_level >= levels::VISITORS;
        caller.name().map(|name| if is_visitor { self.name_visitor(caller, name).into() } else { name.into() })
    }

    /// Returns the name under which a user of the cluster acts in another namespace. Removing the user cannot orphan its
    /// leases there, because they may be in another Raft group. So the name says which account is meant.
    fn name_visitor(self, caller: &Caller, name: &str) -> String {
        let qualified = qualify_name(name, DEFAULT_NAME);
        if self.own.numbers.feature_level < levels::VISITOR_REVISIONS {
            return qualified;
        }
        add_account_revision(&qualified, self.find_creation_revision(caller))
    }
}

impl NeedsRights for Proposal {
    fn narrow_right(&self) -> Option<NarrowRight<'_>> {
        self.command.narrow_right()
    }

    fn needs(&self, need: &mut dyn FnMut(Need)) {
        self.needs_except(&|_, _| false, need);
    }

    fn needs_except(&self, is_waived: ExemptionCheck<'_>, need: &mut dyn FnMut(Need)) {
        // A rejection reveals the current holder, so a fence needs read access.
        self.fences.iter().for_each(|fence| need(Need::Read(fence.of.claims_range())));
        self.command.needs_except(is_waived, need);
    }
}

impl NeedsRights for Command {
    fn narrow_right(&self) -> Option<NarrowRight<'_>> {
        match self {
            Self::Compact { .. } => Some(NarrowRight::Compact),
            Self::Auth(AuthCommand::UserPassword { name, .. }) => Some(NarrowRight::OwnPassword(name)),
            _ => None,
        }
    }

    fn needs(&self, need: &mut dyn FnMut(Need)) {
        self.needs_except(&|_, _| false, need);
    }

    fn needs_except(&self, is_waived: ExemptionCheck<'_>, need: &mut dyn FnMut(Need)) {
        match self {
            Self::Txn(txn) => txn.needs_except(is_waived, need),
            Self::Compact { .. }
            | Self::ShortenOutcomes { .. }
            | Self::RaiseFeatureLevel { .. }
            | Self::SetQuota { .. }
            | Self::SetTxnLimit { .. }
            | Self::SetValueLimit { .. }
            | Self::SetLimits(_)
            | Self::Namespace(_)
            | Self::Group(_) => need(Need::Administer),
            Self::Restore(_) => need(Need::Administer),
            Self::Auth(command) => command.needs(need),
            Self::LeaseExpire { .. } | Self::LeaseCheckpoint { .. } => need(Need::Administer),
            Self::LeaseGrant { .. } | Self::LeaseGrantLabelled { .. } => need(Need::Grant),
            Self::LeaseRenew { id } => need(Need::Lease(*id)),
            Self::TtlSet { key, id, ttl_ms } => {
                list_write_needs(
                    KeyRange::key(key.clone()),
                    false,
                    LeaseChoice::Implicit { id: *id, ttl_ms: *ttl_ms },
                    need,
                );
            }
            Self::TtlClear { key } => list_write_needs(KeyRange::key(key.clone()), false, LeaseChoice::Detach, need),
            Self::LeaseRevoke { id, .. } => need(Need::Lease(*id)),
            Self::Revert(_) | Self::Reverts(_) => {
                for revert in self.list_reverts() {
                    // A conflict names a key, and the reply has only counts.
                    need(Need::ReadMasked(revert.range.clone()));
                    need(Need::Write(revert.range.clone()));
                }
            }
            Command::FencesTag(never)
            | Command::NamespaceTag(never)
            | Command::MessageTag(never)
            | Command::CheckTag(never) => match *never {},
        }
    }
}

impl NeedsRights for Txn {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        self.needs_except(&|_, _| false, need);
    }

    fn needs_except(&self, is_waived: ExemptionCheck<'_>, need: &mut dyn FnMut(Need)) {
        for Compare { range, target, .. } in &self.compares {
            need(match target {
                CompareTarget::Holder(fence) => Need::Read(fence.of.claims_range()),
                // Apply cannot tell which values are secret.
                CompareTarget::Value(_) => Need::Read(range.clone()),
                CompareTarget::Version(_)
                | CompareTarget::CreateRevision(_)
                | CompareTarget::ModRevision(_)
                | CompareTarget::Lease(_) => Need::ReadMasked(range.clone()),
            });
        }
        for (ops, guards) in [(&self.success, &self.compares[..]), (&self.failure, &[])] {
            for op in ops {
                match op {
                    Op::Txn(inner) => inner.needs_except(is_waived, need),
                    _ if is_waived(op, guards) => {}
                    _ => op.needs(need),
                }
            }
        }
    }
}

impl NeedsRights for Op {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        match self {
            Self::Put(put) => list_write_needs(KeyRange::key(put.key.clone()), put.prev_kv, put.lease, need),
            Self::Delete { range, prev_kv } => list_write_needs(range.clone(), *prev_kv, LeaseChoice::Detach, need),
            Self::Range(range) => range.needs(need),
            // The reply reveals the previous value, or part of it.
            Self::Add { key, lease, .. } => list_write_needs(KeyRange::key(key.clone()), true, *lease, need),
            Self::MergePatch { key, prev_kv, lease, .. } => {
                list_write_needs(KeyRange::key(key.clone()), *prev_kv, *lease, need)
            }
            Self::Session { .. } => need(Need::Grant),
            // The reply reveals the remaining permits.
            Self::RateTake { key, lease, .. } => {
                let lease = LeaseChoice::Implicit { id: *lease, ttl_ms: 0 };
                list_write_needs(KeyRange::key(key.clone()), true, lease, need);
            }
            Self::Txn(txn) => txn.needs(need),
        }
    }
}

impl NeedsRights for RangeOp {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        // Even an entry without its value has the value's size.
        need(if self.count_only { Need::ReadMasked(self.range.clone()) } else { Need::Read(self.range.clone()) });
    }
}

/// Members issue and renew tokens on behalf of a client that has presented a password or a token.
impl NeedsRights for AuthCommand {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        need(Need::Administer);
    }
}

/// Requests that are not key operations name the right that they need directly.
impl NeedsRights for Need {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        need(self.clone());
    }
}

/// A bare range needs only read access.
impl NeedsRights for KeyRange {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        need(Need::Read(self.clone()));
    }
}

impl NeedsRights for tenure_model::ListOp {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        need(Need::Read(self.range.clone()));
    }
}

impl NeedsRights for tenure_model::ChangesOp {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        need(Need::Read(self.range.clone()));
    }
}

impl NeedsRights for tenure_model::DiffOp {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        need(Need::Read(self.range.clone()));
    }
}

impl NeedsRights for tenure_model::HistoryOp {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        need(Need::Read(KeyRange::key(self.key.clone())));
    }
}

fn list_write_needs(range: KeyRange, reads: bool, lease: LeaseChoice, need: &mut dyn FnMut(Need)) {
    if reads {
        need(Need::Read(range.clone()));
    }
    need(Need::Write(range));
    match lease {
        LeaseChoice::Attach(id) => need(Need::Lease(id)),
        LeaseChoice::Implicit { .. } => need(Need::Grant),
        LeaseChoice::Detach | LeaseChoice::Keep | LeaseChoice::KeepOfExisting => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_model::{CompareOp, CompareTarget, PutOp};

    fn put_op(key: &'static str, prev_kv: bool, lease: LeaseChoice) -> Op {
        Op::Put(PutOp { key: key.into(), value: "v".into(), content_type: None, lease, prev_kv, ignore_value: false })
    }

    #[test]
    fn needs_cover_every_branch_of_nested_transactions() {
        let compare = |key: &'static str| Compare {
            range: KeyRange::key(key),
            op: CompareOp::Equal,
            target: CompareTarget::Version(0),
        };
        let inner = Txn {
            compares: vec![compare("inner-if")],
            success: vec![put_op("inner-then", true, LeaseChoice::Attach(7))],
            failure: vec![Op::Range(RangeOp::at_latest_revision(KeyRange::prefix("inner-else")))],
            reply_limit: None,
        };
        let outer = Txn {
            compares: vec![compare("if")],
            success: vec![Op::Delete { range: KeyRange::prefix("then"), prev_kv: true }],
            failure: vec![Op::Txn(Box::new(inner))],
            reply_limit: None,
        };
        let mut needs = Vec::new();
        Command::Txn(outer).needs(&mut |need| needs.push(need));
        let read = |range| Need::Read(range);
        assert_eq!(
            needs,
            [
                Need::ReadMasked(KeyRange::key("if")),
                read(KeyRange::prefix("then")),
                Need::Write(KeyRange::prefix("then")),
                Need::ReadMasked(KeyRange::key("inner-if")),
                read(KeyRange::key("inner-then")),
                Need::Write(KeyRange::key("inner-then")),
                Need::Lease(7),
                read(KeyRange::prefix("inner-else")),
            ]
        );
    }
}
