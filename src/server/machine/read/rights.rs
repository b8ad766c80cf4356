//! Decides whether a user other than root has one right.
//!
//! Invariants: narrow rights apply from feature level 4 on. The right to take claims never ends, changes or displaces
//! another user's claim. `read-masked` never meets `Need::Read` for a key that could be secret. This module must not
//! know how the user was authenticated.

use super::iter_live_keys;
use crate::levels;
use crate::state::auth::User;
use crate::state::index::Direction;
use crate::state::root::Root;
use std::borrow::Cow;
use tenure_dial::internal::service_names::MAINTENANCE_PREFIX;
use tenure_model::auth::qualified_names::is_same_owner;
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::key::REVISION_KEY;
use tenure_model::key::rules::{RESTORED_SCHEMA_PREFIX, SCHEMA_PREFIX, SECRET_PREFIX, find_ruled_range};
use tenure_model::key::services::to_instance_range;
use tenure_model::log::Op;
use tenure_model::{
    ClaimKind, ClaimName, Compare, CompareOp, CompareTarget, HIDDEN_PREFIX, KeyRange, LeaseChoice, LeaseId, Need, PutOp,
};

/// A right that is enough for some of the requests that a wider one allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum NarrowRight<'a> {
    /// Stands in for `Need::Administer`.
    Compact,
    /// Being this user stands in for `Need::Administer`.
    OwnPassword(&'a str),
    /// Stands in for `Need::Operate`.
    OnCall,
    /// Stands in for `Need::Write`.
    Take,
}

pub(super) struct UserRights<'a> {
    pub(super) root: &'a Root,
    /// The name under which the user owns leases.
    pub(super) name: Cow<'a, str>,
    pub(super) user: Cow<'a, User>,
}

/// No rule is about hidden keys.
fn is_outside_hidden(ruled: &KeyRange) -> bool {
    !ruled.start.starts_with(HIDDEN_PREFIX)
}

impl UserRights<'_> {
    pub(super) fn allows(&self, need: &Need, narrow_right: Option<NarrowRight<'_>>) -> bool {
        self.has_right(need)
            || narrow_right
                .is_some_and(|right| self.has_level(levels::NARROW_RIGHTS) && self.has_narrow_right(need, right))
    }

    fn has_level(&self, level: u32) -> bool {
        self.root.numbers.feature_level >= level
    }

    fn has_right(&self, need: &Need) -> bool {
        let Self { root, name, user } = self;
        if user.roles.iter().filter_map(|role| root.auth.builtin_role(role)).any(|role| role.allows(need)) {
            return true;
        }
        // A right to an instance covers the keys that say why it is absent.
        let find_instances =
            |range: &KeyRange| to_instance_range(range).filter(|_| root.numbers.feature_level >= levels::MAINTENANCE);
        let reads = |range: &KeyRange| {
            root.auth.can_read(user, range)
                || self.can_take_claims(range)
                || find_instances(range).is_some_and(|instances| root.auth.can_read(user, &instances))
        };
        let reads_masked = |range: &KeyRange| {
            reads(range)
                || self.has_masked_right()
                    && (root.auth.can_read_masked(user, range)
                        || find_instances(range).is_some_and(|instances| root.auth.can_read_masked(user, &instances)))
        };
        let writes = |range: &KeyRange| {
            root.auth.can_write(user, range)
                || find_instances(range).is_some_and(|instances| root.auth.can_write(user, &instances))
        };
        // If a lease has an owner and no keys, only the owner has a right to it.
        let on_lease = |id: LeaseId, may: &dyn Fn(&KeyRange) -> bool| {
            let mut keys = root.attached.keys(id).peekable();
            self.owns_lease(id)
                || (root.leases.owner(id).is_none() || keys.peek().is_some())
                    && keys.all(|key| may(&KeyRange::key(key.clone())))
        };
        match need {
            Need::Read(range) if !range.has_only_hidden_keys() => reads(range),
            Need::Secret(key) => reads(&KeyRange::key(key.clone())),
            // No hidden key is secret, so both rights are the same there. Whoever may read all keys that a rule is
            // about may read the rule.
            Need::Read(range) | Need::ReadMasked(range) => {
                reads_masked(range)
                    || range.single_key().is_some()
                        && self
                            .list_ruled_ranges(range)
                            .iter()
                            .any(|ruled| is_outside_hidden(ruled) && reads_masked(ruled))
            }
            // Writing this key raises the revision permanently. A rule for `_tenure/` is meant for locks, not for that.
            Need::Write(range) if range.start == REVISION_KEY && self.has_level(levels::REVISION_JUMPS) => {
                writes(range) && root.auth.can_write_all_keys(user)
            }
            // A guard decides who may write below its prefix, so only those who may write there can change it.
            // The same goes for an instance's maintenance, and for a rule. A rule also needs the full right to read,
            // because a schema could probe the values.
            Need::Write(range) => {
                writes(range)
                    && self.list_guarded_prefixes(range).iter().all(writes)
                    && self.list_maintained_instances(range).iter().all(writes)
                    && self.list_ruled_ranges(range).iter().all(|ruled| {
                        writes(ruled) && is_outside_hidden(ruled) && self.has_right(&Need::Read(ruled.clone()))
                    })
            }
            Need::Lease(id) => on_lease(*id, &writes),
            Need::Session(id) => on_lease(*id, &writes) || on_lease(*id, &reads_masked),
            Need::LeaseKeys(id) => root.attached.keys(*id).all(|key| reads_masked(&KeyRange::key(key.clone()))),
            Need::Grant => true,
            Need::Administer | Need::Operate | Need::Backup | Need::Namespace(_) => false,
            Need::User(asked) => asked == name,
            Need::Role(asked) => user.roles.iter().any(|role| **role == **asked),
        }
    }

    /// Returns the prefixes whose guards a write to `range` can create, change or remove.
    fn list_guarded_prefixes(&self, range: &KeyRange) -> Vec<KeyRange> {
        if !range.start.starts_with(HIDDEN_PREFIX) || !self.has_level(levels::GUARDS) {
            return Vec::new();
        }
        let to_prefix = |key: &[u8]| Some(KeyRange::prefix(key.strip_prefix(GUARD_PREFIX.as_bytes())?.to_vec()));
        if let Some(key) = range.single_key() {
            return to_prefix(key).into_iter().collect();
        }
        let guards = KeyRange::prefix(GUARD_PREFIX);
        let guards = iter_live_keys(self.root, &guards, Direction::Forward, self.root.numbers.revision, 0);
        guards.filter(|guard| range.contains(guard.key.key())).filter_map(|guard| to_prefix(guard.key.key())).collect()
    }

    /// Returns the instances whose maintenance a write to `range` can start or end.
    fn list_maintained_instances(&self, range: &KeyRange) -> Vec<KeyRange> {
        if !range.start.starts_with(HIDDEN_PREFIX) || self.root.numbers.feature_level < levels::MAINTENANCE {
            return Vec::new();
        }
        let maintenance = KeyRange::prefix(MAINTENANCE_PREFIX);
        if let Some(key) = range.single_key() {
            return to_instance_range(range).filter(|_| maintenance.contains(key)).into_iter().collect();
        }
        let keys = iter_live_keys(self.root, &maintenance, Direction::Forward, self.root.numbers.revision, 0);
        let keys = keys.map(|found| found.key.copy_key()).filter(|key| range.contains(key));
        keys.filter_map(|key| to_instance_range(&KeyRange::key(key))).collect()
    }

    /// Returns the keys that the schemas and secret marks in `range` are about.
    fn list_ruled_ranges(&self, range: &KeyRange) -> Vec<KeyRange> {
        if !range.start.starts_with(HIDDEN_PREFIX) || self.root.numbers.feature_level < levels::RULES {
            return Vec::new();
        }
        let list_rules = |prefix| {
            let part = range.intersect(&KeyRange::prefix(prefix));
            part.into_iter()
                .flat_map(|part| iter_live_keys(self.root, &part, Direction::Forward, self.root.numbers.revision, 0))
        };
        let mut ruled: Vec<_> = match range.single_key() {
            Some(key) => find_ruled_range(key).into_iter().collect(),
            None => {
                let rules = list_rules(SCHEMA_PREFIX).chain(list_rules(SECRET_PREFIX));
                rules.filter_map(|rule| find_ruled_range(rule.key.key())).collect()
            }
        };
        // To remove a schema that a restore has kept unmasks values.
        if self.has_level(levels::RESTORES_KEEP_PRESENT) && list_rules(RESTORED_SCHEMA_PREFIX).next().is_some() {
            ruled.push(KeyRange::all());
        }
        ruled
    }

    pub(super) fn has_masked_right(&self) -> bool {
        self.has_level(levels::MASKED_READS) && self.root.auth.has_masked_right(&self.user)
    }

    fn has_narrow_right(&self, need: &Need, right: NarrowRight<'_>) -> bool {
        let Root { auth, numbers, .. } = self.root;
        match (right, need) {
            (NarrowRight::Compact, Need::Administer) => auth.can_compact(&self.user),
            (NarrowRight::OwnPassword(name), Need::Administer) => name == self.name && self.user.password.is_some(),
            (NarrowRight::OnCall, Need::Operate) => {
                self.user.roles.iter().any(|role| auth.is_builtin_on_call_role(role, numbers.feature_level))
            }
            (NarrowRight::Take, Need::Write(range)) => self.can_take_claims(range),
            _ => false,
        }
    }

    fn can_take_claims(&self, range: &KeyRange) -> bool {
        self.has_level(levels::NARROW_RIGHTS) && self.root.auth.can_take_claims(&self.user, range)
    }

    fn owns_lease(&self, id: LeaseId) -> bool {
        self.root.leases.owner(id).is_some_and(|owner| is_same_owner(owner, &self.name))
    }

    /// Returns a key's lease, 0 if it has no lease, or `None` if the key does not exist.
    fn find_key_lease(&self, key: &[u8]) -> Option<LeaseId> {
        self.root.index.get(key).filter(|key| key.head.is_live()).map(|key| key.lease())
    }

    /// Whether the right to take claims covers an operation that runs only if `guards` hold.
    pub(super) fn allows_as_own_claim(&self, op: &Op, guards: &[Compare]) -> bool {
        if !self.root.auth.can_take_any_claim(&self.user) {
            return false;
        }
        match op {
            Op::Put(put) => {
                self.can_take_claims(&KeyRange::key(put.key.clone())) && self.is_put_of_own_claim(put, guards)
            }
            Op::Delete { range, .. } => range.single_key().is_some_and(|key| {
                self.can_take_claims(range) && self.find_key_lease(key).is_none_or(|id| self.owns_lease(id))
            }),
            _ => false,
        }
    }

    fn is_put_of_own_claim(&self, PutOp { key, lease, .. }: &PutOp, guards: &[Compare]) -> bool {
        let only_creates = guards.iter().any(|Compare { range, op, target }| {
            let is_zero = matches!(target, CompareTarget::CreateRevision(0) | CompareTarget::Version(0));
            is_zero && *op == CompareOp::Equal && range.single_key() == Some(key)
        });
        match ClaimName::parse_key(ClaimKind::Semaphore, key) {
            // A lower limit, or more permits for an early claim, would displace other holders.
            Some(_) if !only_creates => return false,
            Some((_, None)) => return *lease == LeaseChoice::Detach,
            _ => {}
        }
        let current = self.find_key_lease(key);
        let id = match (lease, current) {
            (LeaseChoice::Attach(id), _) => *id,
            (LeaseChoice::Keep | LeaseChoice::KeepOfExisting, Some(id)) => id,
            _ => return false,
        };
        // A lease that is missing is granted by this transaction, or else the put fails.
        let is_own = self.owns_lease(id) || (current.is_none() && !self.root.leases.contains(id));
        is_own && current.is_none_or(|current| current == id) && key.ends_with(format!("/{id:x}").as_bytes())
    }
}
