//! The bytes of proposals and batches, which depend on the cluster's feature level.
//!
//! A proposal is encoded once, by its proposer, and the leader joins encoded proposals into a batch. A batch has a
//! version byte, two times, a count and the proposals. In version 1 they all share that byte. In later versions each
//! keeps its own, because a batch may have proposals from before and after the level rose.

use super::{Batch, Command, Proposal, level4};
use crate::model::codec::{self, FIRST_VERSION};
use crate::model::group::GroupCommand;
use crate::model::{Failure, Fault, limits};

/// The feature level, and version, from which every command has a tag of its own.
const OWN_TAGS: u8 = 5;

impl Proposal {
    /// # Errors
    /// A rejection if a member at this feature level could not read the proposal.
    pub(crate) fn encode(&self, mut feature_level: u32) -> Result<Vec<u8>, Failure> {
        // A group learns of the cluster's level from an update, which may already have fields of that level.
        if let Command::Group(GroupCommand::Follow(update)) = &self.command {
            feature_level = feature_level.max(update.feature_level);
        }
        if feature_level < OWN_TAGS.into() {
            level4::encode_proposal(self)
        } else {
            Ok(codec::encode_from(OWN_TAGS, self)?)
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Fault> {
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
    /// # Errors
    /// As `Proposal::encode`.
    pub(crate) fn encode(&self, feature_level: u32) -> Result<Vec<u8>, Failure> {
        let split = if feature_level < OWN_TAGS.into() { level4::split_restore(self)? } else { None };
        let encoded = split.as_ref().unwrap_or(&self.proposals).iter().map(|proposal| proposal.encode(feature_level));
        let encoded = encoded.collect::<Result<Vec<_>, _>>()?;
        Ok(join_proposals(self.proposed_at_ms, self.wall_ms, encoded.iter().map(Vec::as_slice))?)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Fault> {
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
pub(crate) fn join_proposals<'a>(
    proposed_at_ms: u64,
    wall_ms: u64,
    proposals: impl ExactSizeIterator<Item = &'a [u8]> + Clone,
) -> Result<Vec<u8>, Fault> {
    let shares_version = proposals.clone().all(codec::is_first_version);
    let version = if shares_version { FIRST_VERSION } else { OWN_TAGS };
    let mut bytes = codec::encode_from(version, &(proposed_at_ms, wall_ms, proposals.len()))?;
    bytes.reserve_exact(proposals.clone().map(<[u8]>::len).sum());
    proposals.for_each(|proposal| bytes.extend_from_slice(&proposal[usize::from(shares_version)..]));
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::group::{GroupUpdate, RootRights};
    use crate::model::log::{AuthCommand, LeasePolicy, Restore, RestoreKind};
    use crate::model::{Caller, KeyRange};

    fn propose(command: Command) -> Proposal {
        Proposal { caller: Caller::System, idempotency: None, command }
    }

    fn keeping_restore() -> Command {
        Command::Restore(Restore { digest: [7; 32], leases: LeasePolicy::Keep, kind: RestoreKind::Takeover(3) })
    }

    #[test]
    fn commands_have_their_own_tags_from_level_5() {
        let encode = |command| propose(command).encode(5).unwrap();
        assert_eq!(encode(Command::Group(GroupCommand::Remove { group: 3 })), [5, 1, 0, 20, 11, 3]);
        assert_eq!(encode(Command::Auth(AuthCommand::RecordLogin { user: "a".into() })), [5, 1, 0, 14, 18, 1, b'a']);
        assert_eq!(encode(Command::Auth(AuthCommand::RequireRevision { revision: 2 })), [5, 1, 0, 14, 19, 4]);
        assert_eq!(encode(keeping_restore()), [&[5, 1, 0, 13][..], &[7; 32], &[1, 2, 3]].concat());
    }

    #[test]
    fn batch_may_have_proposals_from_before_and_after_the_level_rose() {
        let group = propose(Command::Group(GroupCommand::UndoMove { id: 9 }));
        let encoded = [4, 5, 4].map(|level| group.encode(level).unwrap());
        let mut bytes = join_proposals(1, 2, encoded.iter().map(Vec::as_slice)).unwrap();
        assert_eq!(Batch::decode(&bytes).unwrap(), Batch { proposed_at_ms: 1, wall_ms: 2, proposals: vec![group; 3] });
        assert!((0..bytes.len()).all(|length| Batch::decode(&bytes[..length]).is_err()));
        bytes.push(0);
        assert!(Batch::decode(&bytes).is_err());
    }

    #[test]
    fn joined_proposals_of_level_4_are_encoded_like_a_list() {
        let proposals = (0..200).map(|bytes| propose(Command::SetQuota { bytes })).collect();
        let batch = Batch { proposed_at_ms: u64::MAX, wall_ms: 2, proposals };
        assert_eq!(batch.encode(4).unwrap(), codec::encode(&(u64::MAX, 2_u64, &batch.proposals)).unwrap());
    }

    #[test]
    fn ordinary_command_is_not_mistaken_for_another_from_level_5() {
        let revoke = AuthCommand::RoleRevoke { role: "\0revision".into(), range: KeyRange::key("1") };
        let proposal = propose(Command::Auth(revoke));
        assert_eq!(Proposal::decode(&proposal.encode(5).unwrap()).unwrap(), proposal);
    }

    #[test]
    fn update_that_raises_a_group_to_level_5_is_encoded_at_that_level() {
        let update = GroupUpdate {
            group: 1,
            from_version: 1,
            to_version: 2,
            feature_level: 5,
            value_bytes_max: None,
            txn_limit: None,
            revision_floor: 0,
            rights: RootRights::default(),
            deleted: Vec::new(),
            hosted: Vec::new(),
            current_move: None,
        };
        let proposal = propose(Command::Group(GroupCommand::Follow(update)));
        assert_eq!(proposal.encode(4).unwrap()[..4], [5, 1, 0, 20]);
    }

    #[test]
    fn newer_field_is_refused_at_level_4() {
        assert!(matches!(propose(keeping_restore()).encode(4), Err(Failure::Rejected(_))));
    }
}
