//! How 0.3.0 wrote the commands that it had no tag or field for. Logs up to feature level 4 have these forms, and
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
//! Invariants: nothing else knows these forms, and they are only read.

use super::{AuthCommand, Batch, Command, LeasePolicy, NamespaceCommand, Proposal, RestoreKind};
use crate::group::GroupCommand;
use crate::namespace::DEFAULT_ID;
use crate::{Fault, KeyRange, TokenHash, codec};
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

fn unwrap_host_name(command: &Command) -> Option<Vec<u8>> {
    let Command::Namespace(NamespaceCommand::Set { id: DEFAULT_ID, hosts, .. }) = command else { return None };
    let [text] = &hosts[..] else { return None };
    STANDARD_NO_PAD.decode(text).ok()
}

/// Joins a restore with the proposals that stand for its options. Returns `None` for any other proposals.
fn join_restore(proposals: &[Proposal]) -> Option<Command> {
    let [first, options @ ..] = proposals else { return None };
    let Command::Restore(mut restore) = first.command else { return None };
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
    Some(Command::Restore(restore))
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
    if let Command::Auth(command) = command {
        reveal_auth_command(command);
    } else if let Some(bytes) = unwrap_host_name(command) {
        *command = Command::Group(decode_group_command(bytes)?);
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
