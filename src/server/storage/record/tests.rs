//! The format of records and blocks: round trips, golden bytes, and damage of every kind.

use super::*;
use proptest::prelude::*;
use tenure_test_support::settings::short_or_long;

fn arbitrary_kind() -> impl Strategy<Value = RecordKind> {
    prop_oneof![
        Just(RecordKind::Put),
        Just(RecordKind::Tombstone(DeleteReason::Deleted)),
        Just(RecordKind::Tombstone(DeleteReason::Expired)),
        Just(RecordKind::Tombstone(DeleteReason::LeaseRevoked)),
    ]
}

fn arbitrary_bytes(max: usize) -> impl Strategy<Value = Bytes> {
    prop::collection::vec(any::<u8>(), 0..max).prop_map(Bytes::from)
}

prop_compose! {
    fn records()(
        kind in arbitrary_kind(),
        main in any::<i64>(),
        sub in any::<u32>(),
        create_revision in any::<i64>(),
        version in any::<i64>(),
        lease in prop_oneof![Just(0), any::<i64>()],
        content_type in prop::option::of("[a-zä/]{0,200}"),
        key in arbitrary_bytes(300),
        value in arbitrary_bytes(3000),
        // The times in one block can be arbitrarily far apart, and some records have none.
        stamp in prop_oneof![Just((0, None)), (1_u64.., prop::option::of("[a-zä]{0,9}"))],
    ) -> Record {
        let content_type = content_type.map(Arc::from);
        let stamp = Stamp { at_ms: stamp.0, author: stamp.1.map(Arc::from) };
        Record { main, sub, kind, create_revision, version, lease, content_type, key, value, stamp }
    }
}

fn arbitrary_sorted_records() -> impl Strategy<Value = Vec<Arc<Record>>> {
    prop::collection::vec(records(), 1..20).prop_map(|mut records| {
        records.sort_by_key(Record::place);
        records.dedup_by_key(|record| record.place());
        records.into_iter().map(Arc::new).collect()
    })
}

/// Runs every read operation on bytes that claim to be a block.
fn run_all_block_reads(bytes: Bytes) -> Result<usize, Fault> {
    let block = Block::open(bytes)?;
    let mut seen = 0;
    block.for_each(|record| seen += record.key.len() + record.value.len())?;
    block.records_from((i64::MIN, 0))?;
    block.find((i64::MAX, u32::MAX))?;
    Ok(seen)
}

/// Wraps an arbitrary body in a valid header, length and checksum.
fn wrap_in_valid_block(format: u8, count: u32, first: Place, body: &[u8]) -> Bytes {
    let mut out = vec![format];
    out.extend_from_slice(&count.to_le_bytes());
    out.extend_from_slice(&first.0.to_le_bytes());
    out.extend_from_slice(&first.1.to_le_bytes());
    out.extend_from_slice(&u32::try_from(body.len()).unwrap().to_le_bytes());
    out.extend_from_slice(body);
    let crc = crc32c::crc32c(&out);
    out.extend_from_slice(&crc.to_le_bytes());
    out.into()
}

fn make_record(main: i64, sub: u32, value: &[u8]) -> Arc<Record> {
    Arc::new(Record {
        main,
        sub,
        kind: RecordKind::Put,
        create_revision: main,
        version: 1,
        lease: 0,
        content_type: None,
        key: Bytes::from_static(b"key"),
        value: Bytes::copy_from_slice(value),
        stamp: Stamp::default(),
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(short_or_long(24, 256)))]

    #[test]
    fn block_round_trips_its_records(records in arbitrary_sorted_records()) {
        let block = Block::open(encode_block(&records).unwrap()).unwrap();
        prop_assert_eq!(block.first_place(), records[0].place());
        prop_assert_eq!(block.count() as usize, records.len());
        prop_assert_eq!(&block.records_from((i64::MIN, 0)).unwrap(), &records);
        let mut shared = Vec::new();
        block.for_each(|record| shared.push(Arc::new(record))).unwrap();
        prop_assert_eq!(&shared, &records);
        for (position, record) in records.iter().enumerate() {
            let found = block.find(record.place()).unwrap();
            prop_assert_eq!(found.as_ref(), Some(&**record));
            prop_assert_eq!(&block.records_from(record.place()).unwrap()[..], &records[position..]);
            let (main, sub) = record.place();
            if let Some(next) = sub.checked_add(1).filter(|sub| records.get(position + 1).is_none_or(|r| r.place() != (main, *sub))) {
                prop_assert_eq!(block.find((main, next)).unwrap(), None);
            }
        }
    }

    #[test]
    fn approximate_sizes_are_near_the_encoded_size(records in arbitrary_sorted_records()) {
        let weight: usize = records.iter().map(|record| record.approximate_size()).sum();
        let size = encode_block(&records).unwrap().len() - HEADER_BYTES - TRAILER_BYTES;
        // `approximate_size` assumes numbers of typical size, but here they can have any size.
        let odd = 72 * records.len();
        prop_assert!(weight + odd >= size && size + odd >= weight, "{} {}", weight, size);
    }

    #[test]
    fn random_bytes_are_rejected(garbage in arbitrary_bytes(4000)) {
        prop_assert!(run_all_block_reads(garbage).is_err());
    }

    #[test]
    fn random_body_with_valid_checksum_is_handled_safely(
        format in PLAIN_FORMAT..=STAMPED_FORMAT, count in prop_oneof![0u32..50, any::<u32>()], main in any::<i64>(), sub in any::<u32>(),
        body in arbitrary_bytes(2000),
    ) {
        if let Ok(seen) = run_all_block_reads(wrap_in_valid_block(format, count, (main, sub), &body)) {
            prop_assert!(seen <= body.len());
        }
    }

    #[test]
    fn mutated_body_with_valid_checksum_is_handled_safely(
        records in arbitrary_sorted_records(), at in any::<prop::sample::Index>(), with in any::<u8>(), count in 0u32..25,
    ) {
        let block = encode_block(&records).unwrap();
        let mut body = block[HEADER_BYTES..block.len() - TRAILER_BYTES].to_vec();
        let at = at.index(body.len());
        body[at] = with;
        if let Ok(seen) = run_all_block_reads(wrap_in_valid_block(block[0], count, records[0].place(), &body)) {
            prop_assert!(seen <= body.len());
        }
    }
}

/// Blocks with these bytes exist on disks, so a format must never change. A new format gets a new version.
#[test]
fn block_formats_match_golden_bytes() {
    let old = make_record(5, 0, b"one");
    let by = |at_ms, author: Option<&str>| Stamp { at_ms, author: author.map(Arc::from) };
    let mut new = Record { stamp: by(1_700_000_000_000, Some("ann")), ..(*make_record(6, 0, b"two")).clone() };
    new.content_type = Some("text/plain".into());
    let end = Record {
        kind: RecordKind::Tombstone(DeleteReason::Expired),
        stamp: by(1_700_000_000_005, None),
        ..new.clone()
    };
    let end = Record { main: 7, version: 0, content_type: None, value: Bytes::new(), ..end };
    let hex = |records: &[Arc<Record>]| {
        encode_block(records).unwrap().iter().map(|byte| format!("{byte:02x}")).collect::<String>()
    };
    assert_eq!(
        hex(&[Arc::clone(&old)]),
        "01010000000500000000000000000000000d0000000c0000000001036b65796f6e65cb5fef64"
    );
    assert_eq!(
        hex(&[old, Arc::new(new), Arc::new(end)]),
        "02030000000500000000000000000000003e00000080d095ffbc310103616e6e0c0000000001036b65796f6e6519010018000100010a746578742f706c61696e036b657974776f0b01001201000500036b65799d4499f9"
    );
}

#[test]
fn every_bit_flip_and_truncation_is_detected() {
    let records = [make_record(5, 0, b"one"), make_record(5, 1, b""), make_record(900, 0, &[7; 200])];
    let block = encode_block(&records).unwrap();
    assert!(run_all_block_reads(block.clone()).is_ok());
    for at in 0..block.len() {
        assert!(run_all_block_reads(block.slice(..at)).is_err(), "cut at {at}");
        for bit in 0..8 {
            let mut damaged = block.to_vec();
            damaged[at] ^= 1 << bit;
            assert!(run_all_block_reads(damaged.into()).is_err(), "bit {bit} of byte {at}");
        }
    }
    let mut longer = block.to_vec();
    longer.push(0);
    assert!(run_all_block_reads(longer.into()).is_err());
}

#[test]
fn huge_declared_count_or_length_is_rejected_without_allocating() {
    assert!(run_all_block_reads(wrap_in_valid_block(PLAIN_FORMAT, u32::MAX, (1, 0), &[])).is_err());
    // A record of 2^62 bytes.
    assert!(
        run_all_block_reads(wrap_in_valid_block(
            PLAIN_FORMAT,
            1,
            (1, 0),
            &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x3f]
        ))
        .is_err()
    );
    // A varint that never ends, and one beyond 64 bits.
    assert!(run_all_block_reads(wrap_in_valid_block(PLAIN_FORMAT, 1, (1, 0), &[0xff; 40])).is_err());
    assert!(
        run_all_block_reads(wrap_in_valid_block(
            PLAIN_FORMAT,
            1,
            (1, 0),
            &[0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x02]
        ))
        .is_err()
    );
}

#[test]
fn unknown_format_version_is_reported() {
    let mut block = encode_block(&[make_record(1, 0, b"v")]).unwrap().to_vec();
    block[0] = 3;
    let fault = Block::open(block.into()).unwrap_err();
    assert!(fault.to_string().contains("format version"), "{fault}");
}

#[test]
fn encode_rejects_empty_or_unordered_records() {
    assert!(encode_block(&[]).is_err());
    assert!(encode_block(&[make_record(2, 0, b""), make_record(1, 0, b"")]).is_err());
    assert!(encode_block(&[make_record(2, 0, b""), make_record(2, 0, b"")]).is_err());
    assert!(encode_block(&[make_record(2, 0, b""), make_record(2, 1, b"")]).is_ok());
}

#[test]
fn a_small_record_does_not_keep_its_block_alive() {
    let records: Vec<_> = (0..50).map(|main| make_record(main, 0, &[1; 100])).collect();
    let bytes = encode_block(&records).unwrap();
    let range = bytes.as_ptr_range();
    let block = Block::open(bytes.clone()).unwrap();
    let found = block.find((7, 0)).unwrap().unwrap();
    assert!(!range.contains(&found.value.as_ptr()) && !range.contains(&found.key.as_ptr()));
}
