//! Tests that recovery from arbitrary bytes terminates without a panic.

use super::harness::*;
use crate::simdisk::SimDisk;
use crate::wal::record::{self, Checkpoint, Kind};
use crate::wal::recover::replay_concatenated_segments;
use crate::wal::{fuzz_recover, segment};
use bytes::Bytes;
use proptest::prelude::*;
use std::path::Path;
use tenure_test_support::settings::short_or_long;

/// Returns the concatenated segments of a valid log.
fn valid_log_bytes() -> Vec<u8> {
    let mut driver = Driver::open(&SimDisk::new(), 1024, None).unwrap();
    driver.queue_and_write(&mixed_calls()[..16]);
    driver.wal.close_without_flushing();
    let names = segment_files(&driver.disk);
    assert!(names.len() > 1);
    names.iter().flat_map(|name| driver.disk.contents(&Path::new(DIR).join(name)).unwrap()).collect()
}

#[test]
fn records_with_valid_checksums_are_replayed() {
    let records = [(Kind::Entry, 4, 0, 9), (Kind::Vote, 0, 0, 1), (Kind::Entry, 5, 0, 0), (Kind::Truncate, 5, 0, 0)];
    let replay = replay_concatenated_segments(&build_checksummed_segment(7, &Checkpoint::default(), &records)).unwrap();
    assert_eq!(replay.index.live_range(), Some((4, 5)));
    assert_eq!(replay.vote, Some(Bytes::from_static(b"x")));
    assert!(
        replay_concatenated_segments(&build_checksummed_segment(7, &Checkpoint::default(), &[records[0], records[0]]))
            .is_err()
    );
    assert!(replay_concatenated_segments(&valid_log_bytes()).is_ok());
}

#[test]
fn recovery_never_panics_on_a_prefix_of_a_valid_log() {
    let log = valid_log_bytes();
    for end in 0..=log.len() {
        fuzz_recover(&log[..end]);
    }
}

/// Generates arbitrary indexes, favouring the extremes.
fn arbitrary_index() -> impl Strategy<Value = u64> {
    prop_oneof![0..6_u64, (0..4_u64).prop_map(|below| u64::MAX - below), any::<u64>()]
}

fn arbitrary_kind() -> impl Strategy<Value = Kind> {
    prop_oneof![
        6 => Just(Kind::Entry),
        1 => prop_oneof![Just(Kind::Vote), Just(Kind::Committed), Just(Kind::Mark), Just(Kind::Checkpoint)],
        2 => Just(Kind::Truncate),
        2 => Just(Kind::Purge),
    ]
}

fn arbitrary_checkpoint() -> impl Strategy<Value = Checkpoint> {
    (prop::option::of(arbitrary_index()), prop::option::of((arbitrary_index(), arbitrary_index()))).prop_map(
        |(purged, live)| Checkpoint {
            vote: None,
            committed: Some(Bytes::from_static(b"c")),
            purged: purged.map(|index| (index, Bytes::from_static(b"p"))),
            live,
        },
    )
}

/// Builds a segment with valid checksums and arbitrary content.
fn build_checksummed_segment(number: u32, checkpoint: &Checkpoint, records: &[(Kind, u64, u32, usize)]) -> Vec<u8> {
    let checkpoint = checkpoint.encode();
    let payloads = records.iter().map(|(.., len)| *len).chain([checkpoint.len()]);
    let allocated = payloads.map(record::size_on_disk).sum::<usize>() + segment::HEADER_BYTES;
    let allocated = u32::try_from(allocated).unwrap();
    let header = segment::Header { segment: number, allocated, previous_end: 0, previous_crc: 0 };
    let (bytes, seed) = header.encode();
    let mut out = bytes.to_vec();
    let mut push = |kind, index, group: u32, payload: &[u8]| {
        let offset = u32::try_from(out.len()).unwrap();
        let (len, payload_crc) = (u32::try_from(payload.len()).unwrap(), record::payload_crc(payload));
        let group = group.min(offset);
        record::encode_record(
            &mut out,
            seed,
            offset,
            &record::Header { kind, len, index, group, payload_crc, crc: 0 },
            payload,
        );
    };
    push(Kind::Checkpoint, 0, 64, &checkpoint);
    for (kind, index, group, len) in records {
        push(*kind, *index, *group, &vec![b'x'; *len]);
    }
    out
}

proptest! {
    #![proptest_config(ProptestConfig { cases: short_or_long(40, 200), ..ProptestConfig::default() })]

    #[test]
    fn recovery_never_panics_on_random_bytes(bytes in prop::collection::vec(any::<u8>(), 0..4000)) {
        fuzz_recover(&bytes);
    }

    #[test]
    fn recovery_never_panics_on_mutated_logs(edits in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), 1..9_usize), 1..20)) {
        let mut log = valid_log_bytes();
        for (at, byte, len) in edits {
            let at = at.index(log.len());
            let end = (at + len).min(log.len());
            log[at..end].fill(byte);
        }
        fuzz_recover(&log);
    }

    #[test]
    fn recovery_never_panics_on_random_records_with_valid_checksums(
        number in prop_oneof![Just(1_u32), Just(u32::MAX), any::<u32>()],
        checkpoint in arbitrary_checkpoint(),
        records in prop::collection::vec((arbitrary_kind(), arbitrary_index(), any::<u32>(), 0..40_usize), 0..30),
        tail in prop::collection::vec(any::<u8>(), 0..80),
    ) {
        let mut bytes = build_checksummed_segment(number, &checkpoint, &records);
        bytes.extend(tail);
        fuzz_recover(&bytes);
    }
}
