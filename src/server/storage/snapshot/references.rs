//! Blocks of a snapshot that refer to value files, and how they are turned back into ordinary blocks.
//!
//! Such a block is the byte `MARKER`, the first byte of the block that it stands for, and a list of extents. The rest of
//! the block that it stands for is the history blocks of those extents, each after its length.
//!
//! A block that begins with `LOCAL_KIND`, or stands for such a block, is only for loading the file where it is. The
//! self-contained form lacks it.
//!
//! Invariant: references are followed only in a file on this member's disk. One that arrives from elsewhere could
//! otherwise read another namespace's values. This module must not know what the first byte means.

use crate::record::encode_block;
use crate::value_files::{Extent, StoredBlock, ValueFile, ValueFiles};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::{Fault, codec};

const MARKER: u8 = 0xff;
pub const LOCAL_KIND: u8 = 0xfe;

pub(super) fn is_local(block: &[u8]) -> bool {
    matches!(block, [LOCAL_KIND, ..] | [MARKER, LOCAL_KIND, ..])
}

/// A block whose content is in value files.
#[derive(Debug)]
pub struct Reference {
    pub kind: u8,
    pub extents: Vec<Extent>,
}

impl Reference {
    pub fn encode(&self) -> Result<Vec<u8>, Fault> {
        Ok([&[MARKER, self.kind][..], &codec::encode(&self.extents)?].concat())
    }

    /// Returns `None` for an ordinary block.
    pub fn parse(block: &[u8]) -> Result<Option<Self>, Fault> {
        let [MARKER, kind, extents @ ..] = block else { return Ok(None) };
        Ok(Some(Self { kind: *kind, extents: codec::decode("a reference to a value file", extents)? }))
    }

    /// Returns the number of bytes that it refers to.
    pub fn bytes(&self) -> u64 {
        self.extents.iter().map(|extent| u64::from(extent.length)).sum()
    }
}

/// The value files that one snapshot refers to. Each stays open from its first use on.
#[derive(Debug, Clone)]
pub struct ReferencedFiles {
    files: Arc<ValueFiles>,
    opened: BTreeMap<u64, Arc<ValueFile>>,
}

impl ReferencedFiles {
    pub(super) fn new(files: Arc<ValueFiles>) -> Self {
        Self { files, opened: BTreeMap::new() }
    }

    pub fn open(&mut self, number: u64) -> Result<Arc<ValueFile>, Fault> {
        if let Some(file) = self.opened.get(&number) {
            return Ok(Arc::clone(file));
        }
        let file = self.files.open(number)?;
        self.opened.insert(number, Arc::clone(&file));
        Ok(file)
    }

    /// Returns the ordinary block that `reference` stands for.
    pub(super) fn resolve(&mut self, reference: &Reference) -> Result<Bytes, Fault> {
        let mut resolved = vec![reference.kind];
        for extent in &reference.extents {
            let blocks = self.read_kept_blocks(extent)?;
            resolved.reserve(extent.length as usize);
            for block in blocks {
                let length = u32::try_from(block.len()).map_err(|_| Fault::Invariant("a block above 4 GiB".into()))?;
                resolved.extend_from_slice(&length.to_le_bytes());
                resolved.extend_from_slice(&block);
            }
        }
        Ok(resolved.into())
    }

    /// Returns the length of the block that `reference` stands for. It reads only the blocks that have lost records.
    pub(super) fn measure(&mut self, reference: &Reference) -> Result<u64, Fault> {
        let mut length = 1;
        for extent in &reference.extents {
            length += match extent.kept {
                None => extent.length.into(),
                Some(_) => self
                    .read_kept_blocks(extent)?
                    .iter()
                    .map(|block| (size_of::<u32>() + block.len()) as u64)
                    .sum::<u64>(),
            };
        }
        Ok(length)
    }

    /// Returns the encoded blocks of an extent, without the records that do not belong to the snapshot.
    fn read_kept_blocks(&mut self, extent: &Extent) -> Result<Vec<Bytes>, Fault> {
        let keep = |StoredBlock { block, .. }| {
            if extent.kept.is_none() {
                return Ok(block.bytes().clone());
            }
            let mut records = Vec::new();
            block.for_each(|record| records.extend(extent.includes(record.place()).then(|| Arc::new(record))))?;
            encode_block(&records)
        };
        self.open(extent.file)?.read_extent(extent)?.into_iter().map(keep).collect()
    }
}
