//! Pagination cursors. A cursor holds the first page's revision, the position to resume at, and a hash of its query. It
//! is opaque to clients. It is validated but not signed, because it only marks a position in a listing that the client
//! may request anyway.

use super::keys::{from_base64url, to_base64url};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use bytes::Bytes;
use sha2::{Digest, Sha256};
use tenure_model::Revision;

const VERSION: u8 = 1;
const FILTER_BYTES: usize = 8;
const HEADER_BYTES: usize = 1 + 8 + FILTER_BYTES;

/// A hash of the query parameters that must not change between pages.
pub(crate) type FilterHash = [u8; FILTER_BYTES];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub revision: Revision,
    pub(crate) filter: FilterHash,
    pub(crate) resume: Bytes,
}

/// Hashes parts so that no two lists of parts collide by concatenation.
pub(crate) fn hash_filter_parts<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> FilterHash {
    let mut digest = Sha256::new();
    for part in parts {
        digest.update((part.len() as u64).to_be_bytes());
        digest.update(part);
    }
    let mut hash = [0; FILTER_BYTES];
    hash.copy_from_slice(&digest.finalize()[..FILTER_BYTES]);
    hash
}

impl Cursor {
    pub(crate) fn encode(&self) -> String {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + self.resume.len());
        bytes.push(VERSION);
        bytes.extend_from_slice(&self.revision.to_be_bytes());
        bytes.extend_from_slice(&self.filter);
        bytes.extend_from_slice(&self.resume);
        to_base64url(&bytes)
    }

    /// Decodes a cursor. Refuses one that is malformed or belongs to another query.
    pub(crate) fn decode(text: &str, filter: FilterHash) -> Result<Self, Problem> {
        let bytes = from_base64url(text).ok_or_else(|| bad_cursor_error("the cursor is not valid"))?;
        let (head, resume) =
            bytes.split_at_checked(HEADER_BYTES).ok_or_else(|| bad_cursor_error("the cursor is truncated"))?;
        if head[0] != VERSION {
            return Err(bad_cursor_error("the cursor comes from a different release of Tenure"));
        }
        let revision: [u8; 8] = head[1..9].try_into().map_err(|_| bad_cursor_error("the cursor is truncated"))?;
        let revision = Revision::from_be_bytes(revision);
        if revision < 1 || resume.is_empty() {
            return Err(bad_cursor_error("the cursor is not valid"));
        }
        if head[9..] != filter {
            return Err(bad_cursor_error("the cursor belongs to another query"));
        }
        Ok(Self { revision, filter, resume: Bytes::copy_from_slice(resume) })
    }
}

fn bad_cursor_error(detail: &str) -> Problem {
    Problem::new(Code::BadCursor, detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn cursor_round_trips(revision in 1..i64::MAX, resume in prop::collection::vec(any::<u8>(), 1..80)) {
            let filter = hash_filter_parts([&b"app/"[..]]);
            let cursor = Cursor { revision, filter, resume: resume.into() };
            prop_assert_eq!(Cursor::decode(&cursor.encode(), filter).unwrap(), cursor);
        }

        #[test]
        fn decoding_arbitrary_text_never_panics(text in "[A-Za-z0-9_=%-]{0,60}") {
            let _verdict = Cursor::decode(&text, [0; 8]).map(drop);
        }
    }

    #[test]
    fn damaged_or_mismatched_cursors_are_rejected() {
        let filter = hash_filter_parts([&b"a"[..]]);
        let good = Cursor { revision: 7, filter, resume: "a/1".into() };
        let text = good.encode();
        let refused = |text: &str, filter| Cursor::decode(text, filter).unwrap_err().code();
        assert_eq!(refused(&text, hash_filter_parts([&b"b"[..]])), Code::BadCursor);
        assert_eq!(refused(&text[..10], filter), Code::BadCursor);
        assert_eq!(refused("", filter), Code::BadCursor);
        assert_eq!(refused("!", filter), Code::BadCursor);
        assert_eq!(refused(&Cursor { revision: 0, ..good.clone() }.encode(), filter), Code::BadCursor);
        assert_eq!(refused(&Cursor { resume: Bytes::new(), ..good }.encode(), filter), Code::BadCursor);
    }

    #[test]
    fn filters_do_not_collide_by_concatenation() {
        assert_ne!(hash_filter_parts([&b"ab"[..], b"c"]), hash_filter_parts([&b"a"[..], b"bc"]));
    }
}
