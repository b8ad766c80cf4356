//! Messages, files and engines with a key. The tests of the log and of snapshots run their crash points with one too.

use super::*;
use crate::disk::{Disk, DiskFile, read_fully};
use crate::engine::Engine;
use crate::memory::MemoryEngine;
use crate::simdisk::SimDisk;
use crate::value_files::ValueFiles;
use bytes::Bytes;
use proptest::prelude::*;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use tenure_env::draw_secret;

const PATH: &str = "/data/file";
const CONTENT_BYTES: usize = 4096 - OVERHEAD_BYTES;

thread_local! {
    static KEYS: RefCell<Keyring> = RefCell::default();
}

/// Returns the keys that the other tests of this crate open their files with.
pub(crate) fn keys_of_this_test() -> Keyring {
    KEYS.with_borrow(Keyring::clone)
}

pub(crate) fn run_with_encryption(test: fn()) {
    KEYS.set(new_keyring(1, &[]));
    test();
    KEYS.take();
}

fn new_keyring(current: u8, older: &[u8]) -> Keyring {
    let older: Vec<_> = older.iter().map(|byte| DataKey([*byte; 32])).collect();
    Keyring::new(Some(&DataKey([current; 32])), &older, draw_secret())
}

fn new_disk() -> SimDisk {
    let disk = SimDisk::new();
    disk.create_dir_all(Path::new("/data")).unwrap();
    disk
}

fn open_bytes(keys: &Keyring, bytes: &[u8]) -> Arc<dyn DiskFile> {
    let disk = new_disk();
    disk.create_synced_file(Path::new(PATH), bytes);
    EncryptedDisk::wrap(Arc::new(disk), keys).open_read(Path::new(PATH)).unwrap()
}

fn read_all(file: &dyn DiskFile) -> Vec<u8> {
    let mut bytes = vec![0; usize::try_from(file.len().unwrap()).unwrap()];
    assert_eq!(read_fully(file, &mut bytes, 0).unwrap(), bytes.len());
    bytes
}

fn sample_content(length: usize) -> Vec<u8> {
    (1..=251).cycle().take(length).collect()
}

/// The bytes are from Python's `cryptography`. Never edit this test: a new format gets its own.
#[test]
fn message_matches_another_implementation() {
    let (keys, mut message) = (Keyring::new(Some(&DataKey([1; 32])), &[], [2; 12]), Vec::new());
    keys.encrypt(b"", b"", &mut Vec::new());
    keys.encrypt(b"context", b"content", &mut message);
    assert_eq!(
        message.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
        "aef7ecfec9eaf71325c5ff9f020202020202020202020202000000000000000147d29739d8a2f53d3c857872aa8c6ebfabf913d62f2ced"
    );
}

#[test]
fn changed_message_other_context_and_other_key_are_refused() {
    let (keys, mut message) = (new_keyring(1, &[]), Vec::new());
    keys.encrypt(b"here", b"secret", &mut message);
    assert_eq!(new_keyring(2, &[1]).decrypt(b"here", &mut message.clone()).unwrap(), b"secret");
    assert!(keys.decrypt(b"there", &mut message.clone()).is_none());
    assert!(new_keyring(2, &[]).decrypt(b"here", &mut message.clone()).is_none());
    for bit in 0..message.len() * 8 {
        let mut changed = message.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(keys.decrypt(b"here", &mut changed).is_none(), "bit {bit}");
        assert!(keys.decrypt(b"here", &mut message.clone()[..bit / 8]).is_none());
    }
}

#[test]
fn no_nonce_repeats_when_the_same_place_is_written_again() {
    let mut headers = BTreeSet::new();
    // A restart after a torn tail and a cloned directory are both another process with the same data key.
    for keys in [new_keyring(1, &[]), new_keyring(1, &[])] {
        let disk = new_disk();
        let file = EncryptedDisk::wrap(Arc::new(disk.clone()), &keys).create(Path::new(PATH)).unwrap();
        for _retry_on_a_full_disk in 0..3 {
            file.write_at(&[7; 2 * CONTENT_BYTES], 0).unwrap();
            for chunk in disk.contents(Path::new(PATH)).unwrap().chunks(4096) {
                assert!(headers.insert(chunk[..HEADER_BYTES].to_vec()));
            }
        }
    }
    assert_eq!(headers.len(), 12);
}

#[test]
fn key_changes_before_it_has_encrypted_too_many_messages() {
    let keys = new_keyring(1, &[]);
    keys.0.as_ref().unwrap().counter.store((1 << 24) - 1, Ordering::Relaxed);
    for _ in 0..2 {
        let mut message = Vec::new();
        keys.encrypt(b"", b"secret", &mut message);
        assert_eq!(keys.decrypt(b"", &mut message).unwrap(), b"secret");
    }
    assert_eq!(keys.0.as_ref().unwrap().derived.read().len(), 2);
}

proptest! {
    #[test]
    fn appended_bytes_are_read_back_at_any_offset(
        lengths in prop::collection::vec(prop_oneof![0..9_000_usize, Just(CONTENT_BYTES), Just(300_000)], 0..6),
        start in any::<prop::sample::Index>(),
        length in 0..20_000_usize,
    ) {
        let (content, disk) = (sample_content(lengths.iter().sum()), EncryptedDisk::wrap(Arc::new(new_disk()), &new_keyring(1, &[])));
        let (file, mut end) = (disk.create(Path::new(PATH)).unwrap(), 0);
        for length in lengths {
            file.write_at(&content[end..end + length], end as u64).unwrap();
            end += length;
        }
        let file = disk.open_read(Path::new(PATH)).unwrap();
        prop_assert!(read_all(&*file) == content);
        let (start, mut part) = (start.index(end + 10), vec![0; length]);
        let read = read_fully(&*file, &mut part, start as u64).unwrap();
        prop_assert!(part[..read] == content[start.min(end)..end.min(start + length)]);
    }
}

#[test]
fn changed_byte_costs_one_chunk_and_salvage_loses_only_that_byte() {
    let (keys, content) = (new_keyring(1, &[]), sample_content(3 * CONTENT_BYTES));
    let mut bytes = keys.encrypt_file(&content);
    bytes[4096 + HEADER_BYTES + 5] ^= 1;
    let file = open_bytes(&keys, &bytes);

    let mut expected = content.clone();
    expected[CONTENT_BYTES + 5] ^= 1;
    assert!(read_all(&*file.for_salvage().unwrap()) == expected);
    expected[CONTENT_BYTES..2 * CONTENT_BYTES].fill(0);
    assert!(read_all(&*file) == expected);
}

#[test]
fn file_without_its_first_page_is_still_read_and_swapped_chunks_are_not() {
    let (keys, mut content) = (new_keyring(1, &[]), sample_content(4 * CONTENT_BYTES));
    let mut bytes = keys.encrypt_file(&content);
    bytes[..4096].fill(0);
    bytes[2 * 4096..].rotate_left(4096);
    content[..CONTENT_BYTES].fill(0);
    content[2 * CONTENT_BYTES..].fill(0);
    assert!(read_all(&*open_bytes(&keys, &bytes)) == content);
}

#[test]
fn unencrypted_files_and_those_with_an_older_key_are_read() {
    let (content, keys) = (sample_content(10_000), new_keyring(2, &[1]));
    for (old, key) in [(Keyring::default(), None), (new_keyring(1, &[]), Some(DataKey([1; 32]).id()))] {
        let (disk, bytes) = (new_disk(), old.encrypt_file(&content));
        assert!(read_all(&*open_bytes(&keys, &bytes)) == content);
        disk.create_synced_file(Path::new(PATH), &bytes);
        assert_eq!(find_key_of_file(&*disk.open_read(Path::new(PATH)).unwrap(), &keys).unwrap(), key);
    }
}

#[test]
fn append_to_a_value_file_leaves_the_earlier_bytes_alone() {
    let disk = new_disk();
    let encrypted = EncryptedDisk::wrap(Arc::new(disk.clone()), &new_keyring(1, &[]));
    let file = ValueFiles::find(encrypted, "/data".into()).unwrap().create().unwrap();
    let mut earlier = Vec::new();
    for length in [100, 5_000, CONTENT_BYTES - 4, 9] {
        file.append([&sample_content(length)[..]].into_iter()).unwrap();
        let bytes = disk.contents(Path::new("/data/0000000001.values.new")).unwrap();
        assert!(bytes.starts_with(&earlier) && bytes.len() > earlier.len());
        earlier = bytes;
    }
}

#[test]
fn engine_stores_no_value_and_refuses_one_under_another_key() {
    let inner = Arc::new(MemoryEngine::new());
    let engine = EncryptedEngine::wrap(inner.clone(), &new_keyring(1, &[]));
    engine.commit(vec![("a".into(), "secret".into())]).unwrap();
    assert_eq!((engine.get(b"a").unwrap(), engine.get(b"b").unwrap()), (Some(Bytes::from("secret")), None));

    let stored = inner.get(b"a").unwrap().unwrap();
    assert!(!stored.windows(6).any(|window| window == b"secret"));
    inner.commit(vec![("b".into(), stored)]).unwrap();
    assert!(engine.get(b"b").is_err());
}
