//! How 0.3.0 wrote the commands that it had no tag or field for. Logs are written this way up to feature level 4, and
//! backups keep them for good.
//!
//! | Meaning | Written as |
//! |---|---|
//! | a group command | a change of the namespace `default`, with the command in base64 as its only host name |
//! | a restore keeps its leases | `LeaseRenew` of lease 0, after the restore |
//! | a restore is an adoption or a takeover | a group command of its own, after the restore |
//! | `RecordLogin` | `TokenIssue` of a hash of zeros |
//! | `RequireRevision` | `RoleRevoke` of the revision, in decimal, from the role `"\0revision"` |
//!
//! Invariants: nothing else knows these forms. This file never changes: it refuses every command that it does not list.

use super::{
    AuthCommand, Batch, Command, LeasePolicy, NamespaceCommand, NamespaceLimits, Op, Proposal, Restore, RestoreKind,
    Txn,
};
use crate::model::group::GroupCommand;
use crate::model::namespace::DEFAULT_ID;
use crate::model::{Caller, Failure, Fault, KeyRange, Rejection, TokenHash, codec};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

const KEEP_LEASES: Command = Command::LeaseRenew { id: 0 };
const REVISION_ROLE: &str = "\0revision";
/// The tag of each `GroupCommand`, in the order of its variants.
const GROUP_TAGS: [u8; 12] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 13];
const ADOPTION_TAG: u8 = 9;
const TAKEOVER_TAG: u8 = 12;

fn login_hash() -> TokenHash {
    TokenHash::new([0; 32])
}

fn too_new_error() -> Failure {
    Rejection::upgrade_needed().into()
}

/// Encodes a value, unless it has a field that 0.3.0 did not have.
fn encode_released(value: &impl serde::Serialize) -> Result<Vec<u8>, Failure> {
    Some(codec::encode(value)?).filter(|bytes| codec::is_first_version(bytes)).ok_or_else(too_new_error)
}

pub(super) fn encode_proposal(Proposal { caller, idempotency, command }: &Proposal) -> Result<Vec<u8>, Failure> {
    if is_written_unchanged(command) {
        encode_released(&(caller, idempotency, command))
    } else {
        encode_released(&(caller, idempotency, disguise_command(command)?))
    }
}

fn is_written_unchanged(command: &Command) -> bool {
    match command {
        Command::Txn(txn) => has_only_released_ops(txn),
        Command::Fenced { command, .. } | Command::In { command, .. } => is_written_unchanged(command),
        _ => matches!(
            command,
            Command::Compact { .. }
                | Command::RaiseFeatureLevel { .. }
                | Command::SetQuota { .. }
                | Command::LeaseGrant { .. }
                | Command::LeaseRevoke { .. }
                | Command::LeaseGrantLabelled { .. }
                | Command::LeaseExpire { .. }
                | Command::LeaseCheckpoint { .. }
                | Command::LeaseRenew { .. }
                | Command::TtlSet { .. }
                | Command::TtlClear { .. }
                | Command::Restore(_)
                | Command::SetValueLimit { .. }
                | Command::Revert(_)
                | Command::Namespace(
                    NamespaceCommand::Create { .. } | NamespaceCommand::Set { .. } | NamespaceCommand::Delete { .. }
                )
                | Command::SetLimits(_)
        ),
    }
}

fn has_only_released_ops(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).all(|op| match op {
        Op::Txn(inner) => has_only_released_ops(inner),
        _ => matches!(
            op,
            Op::Put(_)
                | Op::Delete { .. }
                | Op::Range(_)
                | Op::Add { .. }
                | Op::MergePatch { .. }
                | Op::RateTake { .. }
                | Op::Session { .. }
        ),
    })
}

fn disguise_command(command: &Command) -> Result<Command, Failure> {
    Ok(match command {
        Command::Fenced { fences, command } => {
            Command::Fenced { fences: fences.clone(), command: disguise_command(command)?.into() }
        }
        Command::In { namespace, command } => {
            Command::In { namespace: *namespace, command: disguise_command(command)?.into() }
        }
        Command::Auth(command) => Command::Auth(disguise_auth_command(command)?),
        Command::Group(command) => {
            // The tag follows the version byte.
            let mut bytes = encode_released(command)?;
            bytes[1] = *GROUP_TAGS.get(usize::from(bytes[1])).ok_or_else(too_new_error)?;
            wrap_in_host_name(&bytes)
        }
        _ => return Err(too_new_error()),
    })
}

fn disguise_auth_command(command: &AuthCommand) -> Result<AuthCommand, Failure> {
    /// The tag of `TokenEnd`, the last variant that 0.3.0 had.
    const LAST_TAG: u8 = 17;
    Ok(match command {
        AuthCommand::All { changes } => {
            AuthCommand::All { changes: changes.iter().map(disguise_auth_command).collect::<Result<_, _>>()? }
        }
        AuthCommand::RecordLogin { user } => {
            AuthCommand::TokenIssue { hash: login_hash(), user: user.clone(), since: 0, ttl_ms: 1_000 }
        }
        AuthCommand::RequireRevision { revision } => {
            AuthCommand::RoleRevoke { role: REVISION_ROLE.to_owned(), range: KeyRange::key(revision.to_string()) }
        }
        _ if encode_released(command)?[1] <= LAST_TAG => command.clone(),
        _ => return Err(too_new_error()),
    })
}

fn wrap_in_host_name(bytes: &[u8]) -> Command {
    let hosts = vec![STANDARD_NO_PAD.encode(bytes)];
    Command::Namespace(NamespaceCommand::Set { id: DEFAULT_ID, limits: NamespaceLimits::default(), hosts })
}

fn unwrap_host_name(command: &Command) -> Option<Vec<u8>> {
    let Command::Namespace(NamespaceCommand::Set { id: DEFAULT_ID, hosts, .. }) = command else { return None };
    let [text] = &hosts[..] else { return None };
    STANDARD_NO_PAD.decode(text).ok()
}

/// Returns the proposals that stand for a batch's restore, or `None` if it has none.
pub(super) fn split_restore(batch: &Batch) -> Result<Option<Vec<Proposal>>, Fault> {
    let Some((namespace, restore)) = batch.find_restore() else { return Ok(None) };
    let plain = Restore { leases: LeasePolicy::Drop, kind: RestoreKind::Backup, ..restore };
    let mut commands = vec![Command::Restore(plain).in_namespace(namespace)];
    commands.extend((restore.leases == LeasePolicy::Keep).then_some(KEEP_LEASES));
    match restore.kind {
        RestoreKind::Backup => {}
        RestoreKind::Adoption(id) => commands.push(wrap_in_host_name(&codec::encode(&(ADOPTION_TAG, id))?)),
        RestoreKind::Takeover(group) => commands.push(wrap_in_host_name(&codec::encode(&(TAKEOVER_TAG, group))?)),
    }
    Ok(Some(
        commands.into_iter().map(|command| Proposal { caller: Caller::System, idempotency: None, command }).collect(),
    ))
}

/// Reverses `split_restore`. Returns `None` for any other proposals.
fn join_restore(proposals: &[Proposal]) -> Option<Command> {
    let [first, options @ ..] = proposals else { return None };
    let Command::Restore(mut restore) = *first.command.without_namespace() else { return None };
    for Proposal { command, .. } in options {
        if *command == KEEP_LEASES {
            restore.leases = LeasePolicy::Keep;
            continue;
        }
        restore.kind = match codec::decode("the kind of a restore", &unwrap_host_name(command)?).ok()? {
            (ADOPTION_TAG, id) => RestoreKind::Adoption(id),
            (TAKEOVER_TAG, group) => RestoreKind::Takeover(group),
            _ => return None,
        };
    }
    Some(Command::Restore(restore).in_namespace(first.command.namespace()))
}

pub(super) fn reveal_batch(mut batch: Batch) -> Result<Batch, Fault> {
    if let Some(restore) = join_restore(&batch.proposals) {
        batch.proposals.truncate(1);
        batch.proposals[0].command = restore;
    }
    batch.proposals.iter_mut().try_for_each(|proposal| reveal_command(&mut proposal.command))?;
    Ok(batch)
}

pub(super) fn reveal_command(command: &mut Command) -> Result<(), Fault> {
    match command {
        Command::Fenced { command, .. } | Command::In { command, .. } => reveal_command(command)?,
        Command::Auth(command) => reveal_auth_command(command),
        _ => {
            if let Some(bytes) = unwrap_host_name(command) {
                *command = Command::Group(decode_group_command(bytes)?);
            }
        }
    }
    Ok(())
}

fn decode_group_command(mut bytes: Vec<u8>) -> Result<GroupCommand, Fault> {
    const WHAT: &str = "a group command";
    let found = (0..).zip(GROUP_TAGS).find(|(_, released)| bytes.get(1) == Some(released));
    let (tag, _) = found.ok_or_else(|| Fault::corrupt(WHAT, "its tag is unknown"))?;
    bytes[1] = tag;
    codec::decode(WHAT, &bytes)
}

fn reveal_auth_command(command: &mut AuthCommand) {
    match command {
        AuthCommand::All { changes } => changes.iter_mut().for_each(reveal_auth_command),
        AuthCommand::TokenIssue { hash, user, .. } if *hash == login_hash() => {
            *command = AuthCommand::RecordLogin { user: std::mem::take(user) };
        }
        AuthCommand::RoleRevoke { role, range } if role == REVISION_ROLE => {
            // A client may have revoked any range from that role. It matched no revision, and none is 0.
            let revision = std::str::from_utf8(&range.start).ok().and_then(|text| text.parse::<i64>().ok());
            let revision = revision.filter(|revision| *range == KeyRange::key(revision.to_string())).unwrap_or(0);
            *command = AuthCommand::RequireRevision { revision };
        }
        _ => {}
    }
}
