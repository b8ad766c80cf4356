//! The bytes of proposals and batches.
//!
//! A proposal is encoded once, by its proposer, and the leader joins encoded proposals into a batch. A batch has a
//! version byte, two times, a count and the proposals. Each proposal has a version byte of its own. Old logs also have
//! version 1, in which the proposals share the batch's byte and some commands have the forms of `level4`.

use super::{Batch, Proposal, level4};
use crate::{Fault, codec, limits};

/// The version from which every command has a tag of its own.
const OWN_TAGS: u8 = 5;

impl Proposal {
    pub fn encode(&self) -> Result<Vec<u8>, Fault> {
        codec::encode_from(OWN_TAGS, self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        let (proposal, rest) = Self::decode_first(bytes)?;
        codec::require_end("a proposal", rest).map(|()| proposal)
    }

    fn decode_first(bytes: &[u8]) -> Result<(Self, &[u8]), Fault> {
        let (mut proposal, rest): (Self, _) = codec::decode_first("a proposal", bytes)?;
        if codec::is_first_version(bytes) {
            level4::reveal_command(&mut proposal.command)?;
        }
        Ok((proposal, rest))
    }
}

impl Batch {
    pub fn encode(&self) -> Result<Vec<u8>, Fault> {
        let encoded = self.proposals.iter().map(Proposal::encode).collect::<Result<Vec<_>, _>>()?;
        join_proposals(self.proposed_at_ms, self.wall_ms, encoded.iter().map(Vec::as_slice))
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        if codec::is_first_version(bytes) {
            let (proposed_at_ms, wall_ms, proposals) = codec::decode("batch", bytes)?;
            return level4::reveal_batch(Self { proposed_at_ms, wall_ms, proposals });
        }
        let ((proposed_at_ms, wall_ms, count), mut rest): ((_, _, usize), _) = codec::decode_first("batch", bytes)?;
        let mut proposals = Vec::with_capacity(count.min(limits::BATCH_PROPOSALS_MAX));
        for _ in 0..count {
            let (proposal, after) = Proposal::decode_first(rest)?;
            proposals.push(proposal);
            rest = after;
        }
        codec::require_end("batch", rest).map(|()| Self { proposed_at_ms, wall_ms, proposals })
    }
}

/// Builds the bytes of a batch from the results of `Proposal::encode`.
pub fn join_proposals<'a>(
    proposed_at_ms: u64,
    wall_ms: u64,
    proposals: impl ExactSizeIterator<Item = &'a [u8]> + Clone,
) -> Result<Vec<u8>, Fault> {
    let mut bytes = codec::encode_from(OWN_TAGS, &(proposed_at_ms, wall_ms, proposals.len()))?;
    bytes.reserve_exact(proposals.clone().map(<[u8]>::len).sum());
    proposals.for_each(|proposal| bytes.extend_from_slice(proposal));
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::GroupCommand;
    use crate::log::{AuthCommand, Command, KeptPresent, LeasePolicy, Restore, RestoreKind};
    use crate::{Caller, KeyRange};

    fn propose(command: Command) -> Proposal {
        Proposal { caller: Caller::System, idempotency: None, command }
    }

    fn keeping_restore() -> Command {
        Command::Restore(Restore {
            digest: [7; 32],
            leases: LeasePolicy::Keep,
            kind: RestoreKind::Takeover(3),
            present: None,
        })
    }

    #[test]
    fn commands_have_their_own_tags() {
        let encode = |command| propose(command).encode().unwrap();
        assert_eq!(encode(Command::Group(GroupCommand::Remove { group: 3 })), [5, 1, 0, 20, 11, 3]);
        assert_eq!(encode(Command::Auth(AuthCommand::RecordLogin { user: "a".into() })), [5, 1, 0, 14, 18, 1, b'a']);
        assert_eq!(encode(Command::Auth(AuthCommand::RequireRevision { revision: 2 })), [5, 1, 0, 14, 19, 4]);
        assert_eq!(encode(keeping_restore()), [&[5, 1, 0, 13][..], &[7; 32], &[1, 2, 3]].concat());
        let present = Some(KeptPresent { keeps_accounts: true, is_same_cluster: false });
        let keeping_present = Command::Restore(Restore { digest: [7; 32], present, ..Restore::default() });
        assert_eq!(encode(keeping_present), [&[9, 1, 0, 13][..], &[7; 32], &[0, 0, 1, 1, 0]].concat());
    }

    #[test]
    fn batch_may_have_proposals_of_several_versions() {
        let quota = propose(Command::SetQuota { bytes: 9 });
        let encoded = [codec::encode(&quota), quota.encode(), codec::encode(&quota)].map(Result::unwrap);
        assert!(codec::is_first_version(&encoded[0]));
        let mut bytes = join_proposals(1, 2, encoded.iter().map(Vec::as_slice)).unwrap();
        assert_eq!(Batch::decode(&bytes).unwrap(), Batch { proposed_at_ms: 1, wall_ms: 2, proposals: vec![quota; 3] });
        assert!((0..bytes.len()).all(|length| Batch::decode(&bytes[..length]).is_err()));
        bytes.push(0);
        assert!(Batch::decode(&bytes).is_err());
    }

    #[test]
    fn ordinary_command_is_not_mistaken_for_another() {
        let revoke = AuthCommand::RoleRevoke { role: "\0revision".into(), range: KeyRange::key("1") };
        let proposal = propose(Command::Auth(revoke));
        assert_eq!(Proposal::decode(&proposal.encode().unwrap()).unwrap(), proposal);
    }
}
