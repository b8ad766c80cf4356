//! Checks an image as a stream, with the same result as loading it: order, counts, references and the state hash.
//!
//! The hash covers the newest version of each key, but an image is in revision order. So a short digest of each version
//! goes into one of many partitions, chosen by its key, and these are summed one by one. Only leases, users and the
//! other small tables are loaded.

use super::decode::{CacheRoom, RecordBlock};
use super::{ImageLoader, RestoredMachines, WRITTEN_TWICE, corrupt_image_error, new_empty_root};
use crate::image::{NAMESPACE, RECORDS};
use crate::state::hash;
use crate::state::index::KeyRecord;
use crate::state::scalars::logical_bytes;
use crate::state::values::ValueCache;
use crate::writer::{Machine, Options};
use bytes::{Buf, BufMut, Bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, LogPosition, Revision, codec};
use tenure_storage::blocks::BlockStore;
use twox_hash::XxHash3_128;

const PARTITIONS: usize = 256;
const DIGEST_BYTES: usize = 56;
/// How many digests a partition keeps in memory before it writes them to the `Spill`. Tests use 1 to cover that path.
const BUFFERED_DIGESTS_MAX: usize = if cfg!(test) { 1 } else { 256 };

/// Temporary storage outside of memory.
pub trait Spill {
    fn append(&mut self, pile: usize, bytes: &[u8]) -> io::Result<()>;
    /// Returns what was appended, and empties the partition.
    fn take(&mut self, pile: usize) -> io::Result<Box<dyn Read>>;
}

#[derive(Debug, PartialEq, Eq)]
pub struct Verified {
    pub applied: Option<LogPosition>,
    pub state_hash: u128,
    pub keys: u64,
}

impl RestoredMachines {
    /// Returns machines that have the right hashes but no keys, and the number of keys.
    pub(crate) fn verify(
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
        spill: &mut dyn Spill,
    ) -> Result<(Self, u64), Fault> {
        let values = Arc::new(ValueCache::new(store, options.value_cache_bytes));
        let begin = || ImageLoader::new(new_empty_root(&values, options), options, None);
        let mut piles = DigestPartitions { spill, partitions: vec![Partition::default(); PARTITIONS], keys: 0 };
        let (mut id, mut restore, mut machines) = (DEFAULT_ID, begin(), Vec::new());
        for block in blocks {
            let block = block?;
            match block.first() {
                Some(&RECORDS) if restore.header.is_some() && restore.end.is_none() => {
                    piles.add_block(&block.slice(1..), &mut restore)?
                }
                Some(&NAMESPACE) => {
                    let next = codec::decode("the number of a namespace in the image", &block.slice(1..))?;
                    if next <= id {
                        return Err(corrupt_image_error("namespaces out of order"));
                    }
                    machines.push((id, piles.finish_namespace(std::mem::replace(&mut restore, begin()))?));
                    id = next;
                }
                _ => restore.load_block(&block)?,
            }
        }
        machines.push((id, piles.finish_namespace(restore)?));
        Ok((Self { machines }, piles.keys))
    }
}

/// A summary of one key's versions in one block of the image.
struct KeyDigest {
    key_hash: u128,
    /// The revisions of the key's oldest and newest version in that block.
    first: Revision,
    last: Revision,
    /// The hash of the newest version.
    hash: u128,
    /// The key's logical size, or 0 if it is deleted.
    live_bytes: u64,
}

impl KeyDigest {
    fn new(record: &KeyRecord) -> Self {
        let (key, head) = (record.key(), record.head);
        let value_bytes = usize::try_from(head.value_size).unwrap_or(usize::MAX);
        Self {
            key_hash: XxHash3_128::oneshot(key),
            first: record.versions_upto(Revision::MAX).map(|place| place.main).fold(head.main, Revision::min),
            last: head.main,
            hash: hash::join_halves(head.hash),
            live_bytes: if head.is_live() {
                logical_bytes(key.len(), value_bytes, record.content_type().as_deref())
            } else {
                0
            },
        }
    }

    fn write_to(&self, to: &mut Vec<u8>) {
        to.put_u128(self.key_hash);
        to.put_i64(self.first);
        to.put_i64(self.last);
        to.put_u128(self.hash);
        to.put_u64(self.live_bytes);
    }

    fn read_from(from: &mut impl Read) -> io::Result<Self> {
        let mut bytes = [0; DIGEST_BYTES];
        from.read_exact(&mut bytes)?;
        let mut bytes = &bytes[..];
        Ok(Self {
            key_hash: bytes.get_u128(),
            first: bytes.get_i64(),
            last: bytes.get_i64(),
            hash: bytes.get_u128(),
            live_bytes: bytes.get_u64(),
        })
    }
}

#[derive(Clone, Default)]
struct Partition {
    buffer: Vec<u8>,
    count: usize,
}

struct DigestPartitions<'a> {
    spill: &'a mut dyn Spill,
    partitions: Vec<Partition>,
    /// The number of live keys in the namespaces checked so far.
    keys: u64,
}

fn to_spill_fault(error: io::Error) -> Fault {
    Fault::io("use a temporary file to check an image", &error)
}

impl DigestPartitions<'_> {
    fn add_block(&mut self, block: &Bytes, restore: &mut ImageLoader) -> Result<(), Fault> {
        let decoded =
            RecordBlock::Inline { content: block.clone(), lies_at: None }.decode(CacheRoom::None, restore.give_way)?;
        restore.records += decoded.records;
        restore.check_record_order(&decoded.blocks)?;
        decoded.versions.iter().try_for_each(|record| self.add_key(record))
    }

    fn add_key(&mut self, record: &KeyRecord) -> Result<(), Fault> {
        let digest = KeyDigest::new(record);
        let number = usize::from(digest.key_hash.to_le_bytes()[0]);
        let pile = &mut self.partitions[number];
        if pile.buffer.len() == BUFFERED_DIGESTS_MAX * DIGEST_BYTES {
            self.spill.append(number, &pile.buffer).map_err(to_spill_fault)?;
            pile.buffer.clear();
        }
        digest.write_to(&mut pile.buffer);
        pile.count += 1;
        Ok(())
    }

    /// Empties a partition, and returns the newest digest of each key in it.
    fn take_newest_digests(&mut self, number: usize) -> Result<BTreeMap<u128, KeyDigest>, Fault> {
        let Partition { buffer, count } = std::mem::take(&mut self.partitions[number]);
        let spilled = if count > BUFFERED_DIGESTS_MAX {
            self.spill.take(number).map_err(to_spill_fault)?
        } else {
            Box::new(io::empty())
        };
        let mut digests = Read::chain(spilled, &buffer[..]);
        let mut newest = BTreeMap::new();
        for _ in 0..count {
            let digest = KeyDigest::read_from(&mut digests).map_err(to_spill_fault)?;
            let first = digest.first;
            if newest.insert(digest.key_hash, digest).is_some_and(|older: KeyDigest| older.last == first) {
                return Err(corrupt_image_error(WRITTEN_TWICE));
            }
        }
        Ok(newest)
    }

    /// Returns a machine that has the namespace's hash, but none of its keys.
    fn finish_namespace(&mut self, mut restore: ImageLoader) -> Result<Machine, Fault> {
        restore.records += restore.gaps.count_versions();
        std::mem::take(&mut restore.gaps).into_heads().try_for_each(|key| self.add_key(&key))?;
        let mut unmatched = restore.attachments.len();
        let attached: BTreeSet<u128> =
            restore.attachments.drain(..).map(|(key, _)| XxHash3_128::oneshot(&key)).collect();
        for number in 0..PARTITIONS {
            for digest in self.take_newest_digests(number)?.values().filter(|digest| digest.live_bytes > 0) {
                restore.root.sum.add(digest.hash);
                restore.root.numbers.live_bytes += digest.live_bytes;
                unmatched -= usize::from(attached.contains(&digest.key_hash));
                self.keys += 1;
            }
            (restore.give_way)();
        }
        if unmatched > 0 {
            return Err(corrupt_image_error("a lease is attached to a key that does not exist, or a key to two"));
        }
        restore.finish().map(Machine::from_root)
    }
}
