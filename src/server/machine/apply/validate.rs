//! Validation that does not depend on the state. It runs before a command is proposed, and again in apply.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use tenure_model::failure::TooMany;
use tenure_model::log::{AuthCommand, Command, NamespaceCommand, Op, Proposal, Txn};
use tenure_model::namespace::{DEFAULT_ID, check_hosts, check_name};
use tenure_model::{AuthRefusal, KeyRange, LeaseChoice, LeaseId, LeaseLabel, Rejection, Revert, limits};

/// The maximum TTL in ms. It is the same as etcd's: 9,000,000,000 seconds.
const LEASE_TTL_CEILING_MS: u64 = 9_000_000_000_000;

/// Rejects commands that can never be applied: empty keys, too many operations, a key written twice.
///
/// # Errors
/// The rejection that apply would give.
pub fn validate_command(command: &Command) -> Result<(), Rejection> {
    validate_within_limit(command, limits::TXN_OPS_MAX)
}

/// Like `validate_command`, with the cluster's limit on a transaction's operations instead of the default.
pub fn validate_within_limit(command: &Command, txn_ops_max: usize) -> Result<(), Rejection> {
    match command {
        Command::Txn(txn) => {
            validate_txn_size(txn, txn_ops_max, 1)?;
            for branch in [&txn.success, &txn.failure] {
                branch.iter().try_for_each(validate_op)?;
                // Writing a key twice takes two operations or a nested transaction.
                if !matches!(branch.as_slice(), [] | [Op::Put(_)]) {
                    WriteSet::from_ops(branch)?;
                }
            }
            Ok(())
        }
        Command::LeaseGrant { id, ttl_ms } => validate_lease_id_and_ttl(*id, *ttl_ms),
        Command::LeaseGrantLabelled { id, ttl_ms, label } => {
            validate_lease_id_and_ttl(*id, *ttl_ms)?;
            validate_lease_label(label)
        }
        Command::LeaseExpire { leases, .. } => validate_lease_count(leases.len()),
        Command::LeaseCheckpoint { leases, .. } => validate_lease_count(leases.len()),
        Command::TtlSet { key, id, ttl_ms } => {
            require_nonempty_key(key)?;
            validate_lease_id_and_ttl(*id, *ttl_ms)
        }
        Command::TtlClear { key } => require_nonempty_key(key),
        Command::Revert(_) | Command::Reverts(_) => validate_reverts(command.list_reverts()),
        Command::Auth(command) => validate_auth_command(command),
        Command::Namespace(NamespaceCommand::Create { name, hosts, .. }) => {
            check_name(name)?;
            check_hosts(hosts)
        }
        Command::Namespace(NamespaceCommand::Set { hosts, .. }) => check_hosts(hosts),
        Command::Namespace(NamespaceCommand::SetColor { .. }) => Ok(()),
        Command::Namespace(NamespaceCommand::SetGuest { user, roles, .. }) => {
            validate_auth_name("name", user, AuthRefusal::UserNameEmpty)?;
            if !roles.is_sorted_by(|one, next| one < next) {
                return Err(Rejection::invalid("roles", "they are not in order, or one is there twice"));
            }
            roles.iter().try_for_each(|role| validate_auth_name("role", role, AuthRefusal::RoleNameEmpty))
        }
        Command::Namespace(NamespaceCommand::ReassignGuestRole { role, .. }) => {
            validate_auth_name("role", role, AuthRefusal::RoleNameEmpty)
        }
        Command::Namespace(NamespaceCommand::Delete { .. })
        | Command::Group(_)
        | Command::SetLimits(_)
        | Command::LeaseRevoke { .. }
        | Command::LeaseRenew { .. }
        | Command::Compact { .. }
        | Command::ShortenOutcomes { .. }
        | Command::RaiseFeatureLevel { .. }
        | Command::Restore(_)
        | Command::SetQuota { .. }
        | Command::SetTxnLimit { .. }
        | Command::SetValueLimit { .. } => Ok(()),
        Command::FencesTag(never)
        | Command::NamespaceTag(never)
        | Command::MessageTag(never)
        | Command::CheckTag(never) => match *never {},
    }
}

/// Rejects a proposal whose namespace, message, schema check or fences do not suit its command.
pub fn validate_envelope(proposal: &Proposal) -> Result<(), Rejection> {
    let Proposal { namespace, check, message, fences, command, .. } = proposal;
    if *namespace != DEFAULT_ID {
        reject_cluster_command(command)?;
    }
    let is_too_long = |message: &String| message.len() > limits::MESSAGE_BYTES_MAX;
    if message.as_ref().is_some_and(|message| is_too_long(message) || !command.can_carry_message()) {
        Err(Rejection::invalid("message", "it is too long, or this command cannot have one"))
    } else if check.is_some() && !command.can_carry_message() {
        Err(Rejection::invalid("schema", "this command writes no keys"))
    } else if fences.len() > limits::FENCES_MAX {
        Err(Rejection::invalid("fence", format!("{} fences, the limit is {}", fences.len(), limits::FENCES_MAX)))
    } else if !fences.is_empty() && matches!(command, Command::Restore(_) | Command::Namespace(_) | Command::Group(_)) {
        Err(Rejection::invalid("fence", "fences do not nest, and a restore has none"))
    } else {
        Ok(())
    }
}

/// Rejects cluster-wide commands, which cannot be addressed to one namespace.
pub(super) fn reject_cluster_command(command: &Command) -> Result<(), Rejection> {
    match command {
        Command::Namespace(_)
        | Command::Group(_)
        | Command::SetLimits(_)
        | Command::Restore(_)
        | Command::RaiseFeatureLevel { .. }
        | Command::SetQuota { .. }
        | Command::SetTxnLimit { .. }
        | Command::SetValueLimit { .. } => {
            Err(Rejection::invalid("namespace", "this is for the cluster, not for one namespace"))
        }
        _ => Ok(()),
    }
}

fn validate_auth_command(command: &AuthCommand) -> Result<(), Rejection> {
    let user = |name: &str| validate_auth_name("name", name, AuthRefusal::UserNameEmpty);
    let role = |name: &str| validate_auth_name("role", name, AuthRefusal::RoleNameEmpty);
    match command {
        AuthCommand::UserAdd { name, .. }
        | AuthCommand::UserDelete { name }
        | AuthCommand::UserPassword { name, .. }
        | AuthCommand::RecordLogin { user: name } => user(name),
        AuthCommand::UserGrant { user: name, role: granted }
        | AuthCommand::UserRevoke { user: name, role: granted } => {
            user(name)?;
            role(granted)
        }
        AuthCommand::RoleAdd { name } | AuthCommand::RoleDelete { name } => role(name),
        AuthCommand::RoleGrant { role: name, permission } => {
            role(name)?;
            let range = &permission.range;
            if !range.start.is_empty() && !range.is_empty() { Ok(()) } else { Err(AuthRefusal::BadPermission.into()) }
        }
        AuthCommand::RoleRevoke { role: name, .. } => role(name),
        AuthCommand::TokenIssue { user: name, ttl_ms, .. } => {
            user(name)?;
            let seconds = limits::AUTH_TOKEN_TTL_MIN_S..=limits::AUTH_TOKEN_TTL_MAX_S;
            if seconds.contains(&(ttl_ms / 1000)) {
                Ok(())
            } else {
                Err(Rejection::invalid("ttl", "a token's TTL is up to 30 days"))
            }
        }
        AuthCommand::TokensRenew { hashes } if hashes.len() > limits::AUTH_RENEWALS_MAX => {
            Err(Rejection::invalid("hashes", format!("more than {}", limits::AUTH_RENEWALS_MAX)))
        }
        AuthCommand::KeyCreate { name, user: of, ttl_ms, .. } => {
            validate_auth_name("name", name, AuthRefusal::UserNameEmpty)?;
            user(of)?;
            if *ttl_ms == Some(0) {
                Err(Rejection::invalid("ttl", "a token lasts for more than no time"))
            } else {
                Ok(())
            }
        }
        AuthCommand::KeyDelete { .. } | AuthCommand::TokenEnd { .. } | AuthCommand::RequireRevision { .. } => Ok(()),
        AuthCommand::All { changes } => {
            if changes.len() > limits::AUTH_CHANGES_MAX {
                return Err(Rejection::invalid("changes", format!("more than {} at once", limits::AUTH_CHANGES_MAX)));
            }
            let alone = |change: &&AuthCommand| {
                use AuthCommand::{All, RecordLogin, TokenEnd, TokenIssue, TokensExpire, TokensRenew};
                matches!(
                    change,
                    All { .. }
                        | RecordLogin { .. }
                        | TokenEnd { .. }
                        | TokenIssue { .. }
                        | TokensRenew { .. }
                        | TokensExpire
                )
            };
            match changes.iter().find(alone) {
                Some(_) => {
                    Err(Rejection::invalid("changes", "only users, roles and named tokens are changed together"))
                }
                None => changes.iter().try_for_each(validate_auth_command),
            }
        }
        AuthCommand::TokensRenew { .. } | AuthCommand::Enable | AuthCommand::Disable | AuthCommand::TokensExpire => {
            Ok(())
        }
    }
}

fn validate_auth_name(field: &str, name: &str, empty: AuthRefusal) -> Result<(), Rejection> {
    if name.is_empty() {
        return Err(empty.into());
    }
    if name.len() > limits::AUTH_NAME_BYTES_MAX {
        return Err(Rejection::invalid(field, format!("a name has at most {} bytes", limits::AUTH_NAME_BYTES_MAX)));
    }
    Ok(())
}

fn validate_reverts(reverts: &[Revert]) -> Result<(), Rejection> {
    let keys = reverts.iter().map(|revert| revert.changes.len()).sum::<usize>().max(reverts.len());
    if keys > limits::REVERT_KEYS_MAX {
        return Err(too_many_error(TooMany::Keys, keys, limits::REVERT_KEYS_MAX));
    }
    if !reverts.is_sorted_by(|one, next| one.range.end.as_ref().is_some_and(|end| *end <= next.range.start)) {
        return Err(Rejection::invalid("ranges", "they overlap, or are not in key order"));
    }
    reverts.iter().try_for_each(validate_revert)
}

fn validate_revert(Revert { range, changes, .. }: &Revert) -> Result<(), Rejection> {
    changes.iter().try_for_each(|change| require_nonempty_key(&change.key))?;
    let is_in_order = changes.is_sorted_by(|one, next| one.key < next.key);
    if is_in_order && changes.iter().all(|change| range.contains_visible(&change.key)) {
        Ok(())
    } else {
        Err(Rejection::invalid("changes", "they are not in key order, or not of the range"))
    }
}

/// Checks a transaction's size and depth. As in etcd, a nested transaction may use what its parents left of the limit.
fn validate_txn_size(txn: &Txn, left: usize, level: usize) -> Result<(), Rejection> {
    if level > limits::TXN_DEPTH_MAX {
        return Err(too_many_error(TooMany::Levels, level, limits::TXN_DEPTH_MAX));
    }
    if txn.compares.len() > left {
        return Err(too_many_error(TooMany::Compares, txn.compares.len(), left));
    }
    let operations = txn.success.len().max(txn.failure.len());
    if operations > left {
        return Err(too_many_error(TooMany::Operations, operations, left));
    }
    let left = left - operations.max(txn.compares.len());
    for op in txn.success.iter().chain(&txn.failure) {
        if let Op::Txn(inner) = op {
            validate_txn_size(inner, left, level + 1)?;
        }
    }
    Ok(())
}

fn too_many_error(what: TooMany, count: usize, limit: usize) -> Rejection {
    let number = |count| u64::try_from(count).unwrap_or(u64::MAX);
    Rejection::TooManyOps { what, count: number(count), limit: number(limit) }
}

fn validate_op(op: &Op) -> Result<(), Rejection> {
    match op {
        Op::Put(put) => {
            if put.content_type.as_ref().is_some_and(|declared| declared.len() > limits::CONTENT_TYPE_BYTES_MAX) {
                return Err(Rejection::invalid("content_type", "too long"));
            }
            require_nonempty_key(&put.key)?;
            validate_lease_choice(put.lease)
        }
        Op::Add { key, min, max, lease, .. } => {
            if let (Some(min), Some(max)) = (min, max)
                && min > max
            {
                return Err(Rejection::invalid("min", "min is above max"));
            }
            require_nonempty_key(key)?;
            validate_lease_choice(*lease)
        }
        Op::MergePatch { key, lease, .. } => {
            require_nonempty_key(key)?;
            validate_lease_choice(*lease)
        }
        Op::Session { id, ttl_ms, label, .. } => {
            validate_lease_id_and_ttl(*id, *ttl_ms)?;
            validate_lease_label(label)
        }
        Op::RateTake { key, rate, cost, lease: id } => {
            require_nonempty_key(key)?;
            let refill_ms = rate.refill_ns().map_or(u64::MAX, |ns| ns / 1_000_000);
            if rate.interval_ns == 0 || rate.burst == 0 || refill_ms > limits::LEASE_TTL_MAX_MS {
                return Err(Rejection::invalid("burst", "it refills in more than 365 days, or never"));
            }
            if *cost > rate.burst {
                return Err(Rejection::invalid("cost", format!("{cost} is more than the burst of {}", rate.burst)));
            }
            validate_lease_id_and_ttl(*id, limits::LEASE_TTL_MIN_MS)
        }
        Op::Delete { .. } | Op::Range(_) => Ok(()),
        Op::Txn(txn) => txn.success.iter().chain(&txn.failure).try_for_each(validate_op),
    }
}

fn require_nonempty_key(key: &Bytes) -> Result<(), Rejection> {
    if key.is_empty() { Err(Rejection::EmptyKey) } else { Ok(()) }
}

fn validate_lease_choice(choice: LeaseChoice) -> Result<(), Rejection> {
    match choice {
        LeaseChoice::Implicit { id, ttl_ms } => validate_lease_id_and_ttl(id, ttl_ms),
        LeaseChoice::Detach | LeaseChoice::Keep | LeaseChoice::KeepOfExisting | LeaseChoice::Attach(_) => Ok(()),
    }
}

fn validate_lease_label(label: &LeaseLabel) -> Result<(), Rejection> {
    if let Some(name) = &label.name
        && (name.is_empty() || name.len() > limits::LEASE_NAME_BYTES_MAX || name.chars().any(char::is_control))
    {
        let limit = limits::LEASE_NAME_BYTES_MAX;
        return Err(Rejection::invalid("name", format!("a name has 1 to {limit} bytes and no control characters")));
    }
    let metadata = label.metadata.as_ref().map_or(0, Bytes::len);
    if metadata > limits::LEASE_METADATA_BYTES_MAX {
        let number = |count| u64::try_from(count).unwrap_or(u64::MAX);
        return Err(Rejection::TooLarge { bytes: number(metadata), limit: number(limits::LEASE_METADATA_BYTES_MAX) });
    }
    Ok(())
}

fn validate_lease_count(count: usize) -> Result<(), Rejection> {
    let limit = limits::LEASE_BATCH_MAX;
    if count > limit { Err(Rejection::invalid("leases", format!("more than {limit}"))) } else { Ok(()) }
}

fn validate_lease_id_and_ttl(id: LeaseId, ttl_ms: u64) -> Result<(), Rejection> {
    if id <= 0 {
        return Err(Rejection::invalid("lease", "a lease's id is positive"));
    }
    if !(limits::LEASE_TTL_MIN_MS..=LEASE_TTL_CEILING_MS).contains(&ttl_ms) {
        return Err(Rejection::invalid(
            "ttl",
            format!("{ttl_ms} ms is not between {} and {LEASE_TTL_CEILING_MS}", limits::LEASE_TTL_MIN_MS),
        ));
    }
    Ok(())
}

/// The keys put and the ranges deleted by a list of operations, including nested ones.
#[derive(Default)]
struct WriteSet<'a> {
    puts: BTreeSet<&'a Bytes>,
    /// The deleted ranges, as a map from start to end. They do not overlap.
    deleted: BTreeMap<Bytes, Option<Bytes>>,
}

impl<'a> WriteSet<'a> {
    /// Collects the writes of `ops`, and rejects a key that may be put twice, or both put and deleted. Deletes may
    /// overlap. Only one branch of a nested transaction runs, so its branches can conflict with the surrounding
    /// operations but not with each other. This follows etcd, except that etcd's check misses an open-ended delete and
    /// a delete nested after the put.
    fn from_ops(ops: &'a [Op]) -> Result<Self, Rejection> {
        let mut all = Self::default();
        for op in ops {
            match op {
                Op::Put(put) => all.add_put(&put.key)?,
                Op::Add { key, .. } | Op::MergePatch { key, .. } | Op::RateTake { key, .. } => all.add_put(key)?,
                Op::Delete { range, .. } => {
                    range.visible_parts().into_iter().try_for_each(|part| all.add_delete(part))?
                }
                Op::Range(_) | Op::Session { .. } => {}
                Op::Txn(txn) => {
                    let mut either = Self::from_ops(&txn.success)?;
                    either.merge_unchecked(Self::from_ops(&txn.failure)?);
                    all.merge_checked(either)?;
                }
            }
        }
        Ok(all)
    }

    fn add_put(&mut self, key: &'a Bytes) -> Result<(), Rejection> {
        if self.is_deleted(key) || !self.puts.insert(key) { Err(Rejection::DuplicateKey(key.clone())) } else { Ok(()) }
    }

    fn add_delete(&mut self, part: KeyRange) -> Result<(), Rejection> {
        self.require_no_put_in_range(&part.start, part.end.as_ref())?;
        self.insert_deleted_range(part);
        Ok(())
    }

    fn merge_checked(&mut self, next: Self) -> Result<(), Rejection> {
        if let Some(key) = next.puts.iter().find(|key| self.puts.contains(*key) || self.is_deleted(key)) {
            return Err(Rejection::DuplicateKey((*key).clone()));
        }
        next.deleted.iter().try_for_each(|(start, end)| self.require_no_put_in_range(start, end.as_ref()))?;
        self.merge_unchecked(next);
        Ok(())
    }

    fn merge_unchecked(&mut self, other: Self) {
        self.puts.extend(other.puts);
        for (start, end) in other.deleted {
            self.insert_deleted_range(KeyRange { start, end });
        }
    }

    fn is_deleted(&self, key: &Bytes) -> bool {
        let before = self.deleted.range::<Bytes, _>((Bound::Unbounded, Bound::Included(key))).next_back();
        before.is_some_and(|(_, end)| end.as_ref().is_none_or(|end| key < end))
    }

    fn require_no_put_in_range(&self, start: &Bytes, end: Option<&Bytes>) -> Result<(), Rejection> {
        let upto = end.map_or(Bound::Unbounded, Bound::Excluded);
        match self.puts.range::<Bytes, _>((Bound::Included(start), upto)).next() {
            Some(key) => Err(Rejection::DuplicateKey((*key).clone())),
            None => Ok(()),
        }
    }

    /// Adds a deleted range, merging it with those it overlaps, so that checking a key takes one lookup however many
    /// deletes there are.
    fn insert_deleted_range(&mut self, part: KeyRange) {
        let KeyRange { mut start, mut end } = part;
        let before = self.deleted.range::<Bytes, _>((Bound::Unbounded, Bound::Included(&start))).next_back();
        if let Some((known, _)) = before.filter(|(_, upto)| upto.as_ref().is_none_or(|upto| start < *upto)) {
            start = known.clone();
        }
        loop {
            let upto = end.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
            let met = self.deleted.range::<Bytes, _>((Bound::Included(&start), upto)).next();
            let Some(known) = met.map(|(known, _)| known.clone()) else { break };
            let further = self.deleted.remove(&known).flatten();
            end = end.zip(further).map(|(end, further)| end.max(further));
        }
        self.deleted.insert(start, end);
    }
}
