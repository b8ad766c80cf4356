//! The bytes of proposals and batches.
//!
//! A proposal is encoded once, by its proposer, and the leader joins encoded proposals into a batch. A batch has a
//! version byte, two times, a count and the proposals. Each proposal has a version byte of its own. Old logs also have
//! version 1, in which the proposals share the batch's byte and some commands have the forms of `level4`.
//!
//! A proposal is its caller, its idempotency key, its wrappers and its command. A wrapper is a tag and the value of one
//! field. It is left out if the field is unset. Releases wrote each wrapper at most once, and in the order namespace,
//! check, message, fences. Anything else is corrupt.

use super::{Batch, Proposal, level4};
use crate::namespace::DEFAULT_ID;
use crate::{Fault, codec, limits};
use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer};

/// The version from which every command has a tag of its own.
const OWN_TAGS: u8 = 5;
const WHAT: &str = "a proposal";

// The tags of the wrappers. `Command` keeps these positions free, so a wrapper in its place fails to decode.
const FENCED: u8 = 12;
const IN: u8 = 17;
const ANNOTATED: u8 = 22;
const CHECKED: u8 = 23;

struct Wrapper<T>(u8, Option<T>);

impl<T: Serialize> Serialize for Wrapper<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.1 {
            Some(value) => (self.0, value).serialize(serializer),
            None => serializer.serialize_unit(),
        }
    }
}

fn take_wrapper<T: DeserializeOwned>(tag: u8, rest: &mut &[u8]) -> Result<Option<T>, Fault> {
    (rest.first() == Some(&tag)).then(|| codec::take::<(u8, T)>(WHAT, rest).map(|(_, value)| value)).transpose()
}

impl Proposal {
    pub fn encode(&self) -> Result<Vec<u8>, Fault> {
        let fields = (
            (&self.caller, &self.idempotency),
            Wrapper(IN, (self.namespace != DEFAULT_ID).then_some(self.namespace)),
            Wrapper(CHECKED, self.check.as_ref()),
            Wrapper(ANNOTATED, self.message.as_ref()),
            Wrapper(FENCED, (!self.fences.is_empty()).then_some(&self.fences)),
            &self.command,
        );
        codec::encode_from(OWN_TAGS, &fields)
    }

    pub fn decode(mut bytes: &[u8]) -> Result<Self, Fault> {
        let proposal = Self::take(&mut bytes)?;
        codec::require_end(WHAT, bytes).map(|()| proposal)
    }

    fn take(rest: &mut &[u8]) -> Result<Self, Fault> {
        let version = codec::take_version(WHAT, rest)?;
        let mut proposal = Self::take_fields(rest)?;
        if version == codec::FIRST_VERSION {
            level4::reveal_command(&mut proposal.command)?;
        }
        Ok(proposal)
    }

    fn take_fields(rest: &mut &[u8]) -> Result<Self, Fault> {
        let (caller, idempotency) = codec::take(WHAT, rest)?;
        let (namespace, check) = (take_wrapper(IN, rest)?, take_wrapper(CHECKED, rest)?);
        let (message, fences) = (take_wrapper(ANNOTATED, rest)?, take_wrapper(FENCED, rest)?);
        if namespace == Some(DEFAULT_ID) || fences.as_ref().is_some_and(Vec::is_empty) {
            return Err(Fault::corrupt(WHAT, "a wrapper is empty"));
        }
        let (namespace, fences) = (namespace.unwrap_or(DEFAULT_ID), fences.unwrap_or_default());
        Ok(Self { caller, idempotency, namespace, check, message, fences, command: codec::take(WHAT, rest)? })
    }
}

impl Batch {
    pub fn encode(&self) -> Result<Vec<u8>, Fault> {
        let encoded = self.proposals.iter().map(Proposal::encode).collect::<Result<Vec<_>, _>>()?;
        join_proposals(self.proposed_at_ms, self.elapsed_ms, encoded.iter().map(Vec::as_slice))
    }

    pub fn decode(mut bytes: &[u8]) -> Result<Self, Fault> {
        let rest = &mut bytes;
        let is_first_version = codec::take_version("batch", rest)? == codec::FIRST_VERSION;
        let (proposed_at_ms, elapsed_ms, count): (_, _, usize) = codec::take("batch", rest)?;
        let mut proposals = Vec::with_capacity(count.min(limits::BATCH_PROPOSALS_MAX));
        for _ in 0..count {
            proposals.push(if is_first_version { Proposal::take_fields(rest) } else { Proposal::take(rest) }?);
        }
        codec::require_end("batch", rest)?;
        let batch = Self { proposed_at_ms, elapsed_ms, proposals };
        if is_first_version { level4::reveal_batch(batch) } else { Ok(batch) }
    }
}

/// Builds the bytes of a batch from the results of `Proposal::encode`.
pub fn join_proposals<'a>(
    proposed_at_ms: u64,
    elapsed_ms: u64,
    proposals: impl ExactSizeIterator<Item = &'a [u8]> + Clone,
) -> Result<Vec<u8>, Fault> {
    let mut bytes = codec::encode_from(OWN_TAGS, &(proposed_at_ms, elapsed_ms, proposals.len()))?;
    bytes.reserve_exact(proposals.clone().map(<[u8]>::len).sum());
    proposals.for_each(|proposal| bytes.extend_from_slice(proposal));
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::GroupCommand;
    use crate::log::{AuthCommand, Command, KeptPresent, LeasePolicy, Restore, RestoreKind, SchemaCheck};
    use crate::{Caller, ClaimKind, ClaimName, Fence, KeyRange};

    fn propose(command: Command) -> Proposal {
        Proposal::new(Caller::System, command)
    }

    fn keeping_restore() -> Command {
        Command::Restore(Restore {
            digest: [7; 32],
            leases: LeasePolicy::Keep,
            kind: RestoreKind::Takeover(3),
            ..Restore::default()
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
    fn commands_skip_the_tags_of_wrappers() {
        for (command, bytes) in [
            (Command::TtlClear { key: "k".into() }, &[11, 1, b'k'][..]),
            (Command::SetValueLimit { bytes: 9 }, &[15, 9]),
            (Command::Reverts(Vec::new()), &[21, 0]),
            (Command::ShortenOutcomes { sequences: Vec::new() }, &[24, 0]),
            (Command::SetTxnLimit { ops: 9 }, &[25, 9]),
        ] {
            let (proposal, bytes) = (propose(command), [&[5, 1, 0], bytes].concat());
            assert_eq!(proposal.encode().unwrap(), bytes);
            assert_eq!(Proposal::decode(&bytes).unwrap(), proposal);
        }
        assert!((26..=u8::MAX).all(|tag| Proposal::decode(&[5, 1, 0, tag, 0]).is_err()));
    }

    const WRAPPERS: [&[u8]; 4] = [&[17, 7], &[23, 2, 3, 4], &[22, 1, b'm'], &[12, 1, 0, 1, b'l', 6]];

    fn wrap_renewal(wrappers: &[&[u8]]) -> Vec<u8> {
        [&[5, 1, 0][..], &wrappers.concat(), &[9, 2]].concat()
    }

    #[test]
    fn each_field_that_is_set_has_a_wrapper() {
        for subset in 0..16 {
            let has = |at: usize| subset >> at & 1 == 1;
            let fence = Fence { of: ClaimName::new(ClaimKind::Lock, "l"), token: 3 };
            let proposal = Proposal {
                namespace: if has(0) { 7 } else { DEFAULT_ID },
                check: has(1).then_some(SchemaCheck { seen: 1, digest: 3, writer: 4 }),
                message: has(2).then(|| "m".into()),
                fences: Vec::from_iter(has(3).then_some(fence)),
                ..propose(Command::LeaseRenew { id: 1 })
            };
            let bytes = wrap_renewal(&Vec::from_iter((0..4).filter(|at| has(*at)).map(|at| WRAPPERS[at])));
            assert_eq!(proposal.encode().unwrap(), bytes);
            assert_eq!(Proposal::decode(&bytes).unwrap(), proposal);
        }
    }

    #[test]
    fn repeated_misordered_and_empty_wrappers_are_corrupt() {
        for (at, outer) in WRAPPERS.iter().enumerate() {
            assert!(WRAPPERS[..=at].iter().all(|inner| Proposal::decode(&wrap_renewal(&[outer, inner])).is_err()));
        }
        assert!([IN, FENCED].iter().all(|tag| Proposal::decode(&wrap_renewal(&[&[*tag, 0]])).is_err()));
    }

    #[test]
    fn batch_may_have_proposals_of_several_versions() {
        let quota = propose(Command::SetQuota { bytes: 9 });
        let encoded = [vec![1, 1, 0, 3, 9], quota.encode().unwrap(), vec![1, 1, 0, 3, 9]];
        assert_eq!(encoded[0][0], codec::FIRST_VERSION);
        let mut bytes = join_proposals(1, 2, encoded.iter().map(Vec::as_slice)).unwrap();
        assert_eq!(
            Batch::decode(&bytes).unwrap(),
            Batch { proposed_at_ms: 1, elapsed_ms: 2, proposals: vec![quota; 3] }
        );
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
