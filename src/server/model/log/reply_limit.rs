//! The most that a reply may hold, and how that is counted.
//!
//! Invariant: apply decides by these numbers, so they change only with a feature level. They depend on the entries alone,
//! and not on what a member has cached. This module must not know how much memory a member has.

use super::{OpReply, TxnReply};
use crate::{KeyValue, Rejection};
use serde::{Deserialize, Serialize};

/// How a reply is sent, which decides how much memory it takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplyEncoding {
    /// The reply is built in memory, with escapes in text, and other bytes as base64.
    Text,
    /// The values are sent from the store's own buffers.
    Streamed,
}

/// What a request has reserved for the stored entries in its reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplyLimit {
    pub bytes: u64,
    pub encoding: ReplyEncoding,
}

impl ReplyEncoding {
    /// What an entry takes besides its key, value and content type, before it is encoded.
    pub const ENTRY_BYTES: u64 = 128;
    const TEXT_ENTRY_BYTES: u64 = 170;

    pub fn measure_entry(self, kv: &KeyValue) -> u64 {
        let parts = [&kv.key[..], &kv.value[..], kv.content_type.as_deref().unwrap_or_default().as_bytes()];
        match self {
            Self::Text => Self::TEXT_ENTRY_BYTES + parts.into_iter().map(measure_as_text).sum::<u64>(),
            Self::Streamed => Self::ENTRY_BYTES + parts.into_iter().map(|part| part.len() as u64).sum::<u64>(),
        }
    }

    /// Measures the stored entries in a reply. The rest of it is bounded by the size of the request.
    pub fn measure_reply(self, reply: &TxnReply) -> u64 {
        let measure_all = |kvs: &[KeyValue]| kvs.iter().map(|kv| self.measure_entry(kv)).sum();
        let measure_result = |result: &OpReply| match result {
            OpReply::Put { prev, .. } | OpReply::MergePatch { prev, .. } => measure_all(prev.as_slice()),
            OpReply::Delete { prev, .. } => measure_all(prev),
            OpReply::Range(range) => measure_all(&range.kvs),
            OpReply::Txn(inner) => self.measure_reply(inner),
            OpReply::Add { .. } | OpReply::RateTake { .. } | OpReply::Session { .. } => 0,
        };
        reply.results.iter().map(measure_result).sum()
    }
}

fn measure_as_text(bytes: &[u8]) -> u64 {
    if str::from_utf8(bytes).is_err() {
        return bytes.len().div_ceil(3) as u64 * 4;
    }
    let measure = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        0..0x20 => 6,
        _ => 1,
    };
    bytes.iter().map(measure).sum()
}

/// What is left of a limit while a reply is built.
#[derive(Debug, Clone, Copy)]
pub struct ReplyBudget(Option<ReplyLimit>);

impl ReplyBudget {
    pub fn new(limit: Option<ReplyLimit>) -> Self {
        Self(limit)
    }

    /// Counts an entry that goes into the reply.
    pub fn count_entry(&mut self, kv: KeyValue) -> Result<KeyValue, Rejection> {
        self.count_bytes(self.0.map_or(0, |left| left.encoding.measure_entry(&kv))).map(|()| kv)
    }

    pub fn count_bytes(&mut self, bytes: u64) -> Result<(), Rejection> {
        let Some(left) = &mut self.0 else { return Ok(()) };
        let exceeded = || Rejection::ReplyOverLimit("the reply needs more memory than was reserved for it".to_owned());
        left.bytes = left.bytes.checked_sub(bytes).ok_or_else(exceeded)?;
        Ok(())
    }
}
