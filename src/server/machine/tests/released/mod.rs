//! Replays random commands that the releases applied in two groups. The log's bytes, the outcomes, the state hashes and
//! the snapshots must be what they were there. `tests/released/README.md` describes the recordings.

mod record;

use super::generate::TestRng;
use super::namespaces::image_blocks;
use super::support::new_block_store;
use crate::{Machines, Options};
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::collections::HashSet;
use std::mem::discriminant;
use tenure_model::log::{AuthCommand, Batch, Command, LeasePolicy, Outcome, RestoreKind};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{LogPosition, codec};
use tenure_test_support::recordings::list_recorded_files;

const LEVEL_4_COMMANDS: &[u8] = include_bytes!("../../../../../tests/released/0.3.0/commands.bin");
const ENTRIES_PER_DIGEST: u64 = 100;

/// Each entry's group and bytes.
type Entries = Vec<(usize, Bytes)>;

fn read_entries(recording: &[u8]) -> Entries {
    codec::decode("the recorded commands", recording).unwrap()
}

/// Two groups, and the digests of what they have decided and stored.
struct Replay {
    groups: [Machines; 2],
    digests: String,
    results: Sha256,
    index: u64,
}

impl Replay {
    fn new() -> Self {
        let groups = [0, 1].map(|_| Machines::new(new_block_store(), &Options::default()));
        Self { groups, digests: String::new(), results: Sha256::new(), index: 0 }
    }

    fn apply(&mut self, group: usize, batch: &Batch) -> Vec<Outcome> {
        self.index += 1;
        let outcomes = apply_entry(&mut self.groups[group], LogPosition { term: 1, node: 1, index: self.index }, batch);
        self.results.update(codec::encode(&outcomes).unwrap());
        self.results.update(self.groups[group].state_hash().to_le_bytes());
        if self.index.is_multiple_of(ENTRIES_PER_DIGEST) {
            let images = Sha256::digest(self.groups.iter().flat_map(image_blocks).collect::<Vec<_>>().concat());
            let [results, images] = [self.results.finalize_reset(), images]
                .map(|digest| digest.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
            self.digests += &format!("{} {results} {images}\n", self.index);
        }
        outcomes
    }
}

/// A restore takes the current state as its backup: all of it, or `default` for a single namespace.
fn apply_entry(machines: &mut Machines, at: LogPosition, batch: &Batch) -> Vec<Outcome> {
    let Some((namespace, _)) = batch.find_restore() else { return machines.apply_batch(at, batch).unwrap().outcomes };
    let only = (namespace != DEFAULT_ID).then_some(namespace);
    let mut blocks = if only.is_none() { image_blocks(machines) } else { Vec::new() };
    if only.is_some() {
        let mut keep = |block: &[u8]| {
            blocks.push(Bytes::copy_from_slice(block));
            Ok(())
        };
        machines.export_namespace(DEFAULT_ID).unwrap().write_to(&|| Ok(()), &mut keep).unwrap();
    }
    let blocks = blocks.into_iter().map(Ok);
    let backup = Machines::restore_with_shared_storage(&machines.reader(), &Options::default(), blocks).unwrap();
    machines.restore_backup(only, backup, at, batch).unwrap().outcomes
}

#[test]
fn entries_outcomes_hashes_and_snapshots_are_those_of_the_releases() {
    let recordings = list_recorded_files("commands.bin");
    assert!(recordings.len() >= 2, "{recordings:?}");
    for file in recordings {
        let mut replay = Replay::new();
        for (group, bytes) in read_entries(&std::fs::read(&file).unwrap()) {
            let batch = Batch::decode(&bytes).unwrap();
            replay.apply(group, &batch);
            assert!(bytes[0] == codec::FIRST_VERSION || batch.encode().unwrap() == bytes, "{batch:?}");
        }
        let recorded = std::fs::read_to_string(file.with_extension("digests")).unwrap();
        assert_eq!(replay.digests, recorded, "{}", file.display());
    }
}

#[test]
fn entries_of_level_4_keep_their_meaning_when_they_are_encoded_again() {
    for (_, bytes) in read_entries(LEVEL_4_COMMANDS) {
        let batch = Batch::decode(&bytes).unwrap();
        assert_eq!(Batch::decode(&batch.encode().unwrap()).unwrap(), batch);
    }
}

#[test]
fn recording_has_every_command_that_had_no_tag_or_field() {
    let batches: Vec<_> =
        read_entries(LEVEL_4_COMMANDS).iter().map(|(_, bytes)| Batch::decode(bytes).unwrap()).collect();
    let (mut group_commands, mut has_login, mut has_revision) = (HashSet::new(), false, false);
    for proposal in batches.iter().flat_map(|batch| &batch.proposals) {
        match &proposal.command {
            Command::Group(command) => drop(group_commands.insert(discriminant(command))),
            Command::Auth(command) => {
                has_login |= matches!(command, AuthCommand::RecordLogin { .. });
                has_revision |= matches!(command.list_changes(), [AuthCommand::RequireRevision { .. }, ..]);
            }
            _ => {}
        }
    }
    assert!(group_commands.len() == 12 && has_login && has_revision);
    assert!(batches.iter().any(|batch| matches!(batch.restore_kind(), RestoreKind::Adoption(_))));
    assert!(
        batches
            .iter()
            .any(|batch| batch.restore_kind() == RestoreKind::Takeover(1) && batch.lease_policy() == LeasePolicy::Keep)
    );
}

#[test]
fn damaged_entries_never_make_the_decoder_panic() {
    let mut rng = TestRng(1);
    for (_, bytes) in read_entries(LEVEL_4_COMMANDS) {
        for intact in [bytes.to_vec(), Batch::decode(&bytes).unwrap().encode().unwrap()] {
            for _ in 0..8 {
                let mut damaged = intact.clone();
                damaged[rng.below(intact.len() as u64) as usize] = rng.next() as u8;
                drop(Batch::decode(&damaged));
            }
        }
    }
}
