//! Encrypts what a member stores, with AES-256-GCM. Log entries, chunks of files (`file`) and blocks in sled (`engine`)
//! are each encrypted as one message:
//!
//! ```text
//! key marker (12 bytes) | session (12) | counter (8) | ciphertext | tag (16)
//! ```
//!
//! Invariant: no key and nonce are used twice. The nonce is the counter, and the key is derived from the data key and the
//! session, which is random for each `Keyring`. Neither depends on a place in a file or on stored state, so a torn tail,
//! a retry on a full disk and a cloned directory cannot repeat them. This module must not know where the keys come from.

mod engine;
mod file;
#[cfg(test)]
pub(crate) mod tests;

pub use engine::EncryptedEngine;
pub use file::{EncryptedDisk, find_key_of_file};

use parking_lot::RwLock;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub const SECRET_BYTES: usize = 32;
const ID_BYTES: usize = 8;
const MARKER_BYTES: usize = ID_BYTES + 4;
const SESSION_BYTES: usize = 12;
const HEADER_BYTES: usize = MARKER_BYTES + SESSION_BYTES + 8;
const TAG_BYTES: usize = 16;
/// How much longer a message is than its content.
pub const OVERHEAD_BYTES: usize = HEADER_BYTES + TAG_BYTES;
/// The part of the header from which a key is derived. It has all but the last three bytes of the counter, so a key
/// encrypts at most 2^24 messages.
const DERIVED_FROM_BYTES: usize = HEADER_BYTES - 3;
/// A key takes under a microsecond to derive again.
const DERIVED_KEYS_MAX: usize = 256;

pub type Session = [u8; SESSION_BYTES];

/// Names a key without revealing it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyId([u8; ID_BYTES]);

impl KeyId {
    /// The checksum tells a key that this member lacks from damage.
    fn to_marker(self) -> [u8; MARKER_BYTES] {
        let mut marker = [0; MARKER_BYTES];
        marker[..ID_BYTES].copy_from_slice(&self.0);
        marker[ID_BYTES..].copy_from_slice(&crc32c::crc32c(&self.0).to_le_bytes());
        marker
    }

    /// Returns the key of a message, or `None` if these bytes do not begin with an intact marker.
    pub fn from_message(bytes: &[u8]) -> Option<Self> {
        let id = Self(*bytes.first_chunk()?);
        (id.0[2..4] == ID_MAGIC && bytes.starts_with(&id.to_marker())).then_some(id)
    }
}

/// The third and fourth byte of each id. No unencrypted file has them there: not a snapshot, which begins with its own
/// magic, and not a value file, whose first block would be 4 GiB long.
const ID_MAGIC: [u8; 2] = [0xEC, 0xFE];

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataKey(pub [u8; SECRET_BYTES]);

impl DataKey {
    pub fn id(&self) -> KeyId {
        let mut id = [0; ID_BYTES];
        id.copy_from_slice(&hmac::sign(&self.to_hmac_key(), b"tenure key id").as_ref()[..ID_BYTES]);
        id[2..4].copy_from_slice(&ID_MAGIC);
        KeyId(id)
    }

    fn to_hmac_key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id().fmt(f)
    }
}

/// The keys that a member reads with, and the one that it writes with. Cheap to clone. The default has none, and
/// encrypts nothing.
#[derive(Clone, Default)]
pub struct Keyring(Option<Arc<Keys>>);

struct Keys {
    all: Vec<(KeyId, hmac::Key)>,
    current: Option<KeyId>,
    session: Session,
    counter: AtomicU64,
    derived: RwLock<BTreeMap<[u8; DERIVED_FROM_BYTES], Arc<LessSafeKey>>>,
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyring").field("current", &self.current_key()).finish_non_exhaustive()
    }
}

impl Keyring {
    /// Writes with `current`, or unencrypted without one. Reads with that and with `older`. `session` must be random.
    pub fn new(current: Option<&DataKey>, older: &[DataKey], session: Session) -> Self {
        let all = current.into_iter().chain(older).map(|key| (key.id(), key.to_hmac_key())).collect();
        let (counter, derived) = Default::default();
        Self(Some(Arc::new(Keys { all, current: current.map(DataKey::id), session, counter, derived })))
    }

    pub fn current_key(&self) -> Option<KeyId> {
        self.0.as_ref()?.current
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub fn has_key(&self, id: KeyId) -> bool {
        self.0.iter().flat_map(|keys| &keys.all).any(|(known, _)| *known == id)
    }

    /// Appends a message to `out`, or `content` itself if there is no current key. Decrypting needs the same `context`,
    /// such as an entry's index or a chunk's number.
    pub fn encrypt(&self, context: &[u8], content: &[u8], out: &mut Vec<u8>) {
        let Some((keys, id)) = self.0.as_ref().zip(self.current_key()) else { return out.extend_from_slice(content) };
        let start = out.len();
        out.reserve(content.len() + OVERHEAD_BYTES);
        out.extend_from_slice(&id.to_marker());
        out.extend_from_slice(&keys.session);
        out.extend_from_slice(&keys.counter.fetch_add(1, Ordering::Relaxed).to_be_bytes());
        out.extend_from_slice(content);
        let (key, nonce, body) = self.split_message(&mut out[start..]).expect("the header has the current key");
        let tag = key.seal_in_place_separate_tag(nonce, Aad::from(context), body).expect("a message is below 64 GiB");
        out.extend_from_slice(tag.as_ref());
    }

    /// Decrypts a message in place, and returns its content. Returns `None` if it has been changed, or its key is not here.
    pub fn decrypt<'a>(&self, context: &[u8], message: &'a mut [u8]) -> Option<&'a mut [u8]> {
        let (key, nonce, body) = self.split_message(message)?;
        key.open_in_place(nonce, Aad::from(context), body).ok()
    }

    /// Decrypts a damaged message without checking its tag. Each changed bit of the ciphertext changes one bit of the
    /// result. The tag stays at its end.
    fn decrypt_unchecked<'a>(&self, id: KeyId, message: &'a mut [u8]) -> Option<&'a mut [u8]> {
        *message.first_chunk_mut()? = id.to_marker();
        let (key, nonce, body) = self.split_message(message)?;
        // GCM encrypts and decrypts by the same operation. The new tag is never shown, so the nonce is not reused.
        key.seal_in_place_separate_tag(nonce, Aad::empty(), body).ok().map(|_| body)
    }

    fn split_message<'a>(&self, message: &'a mut [u8]) -> Option<(Arc<LessSafeKey>, Nonce, &'a mut [u8])> {
        let (header, body) = message.split_first_chunk_mut::<HEADER_BYTES>()?;
        let nonce = Nonce::assume_unique_for_key(*header.last_chunk::<NONCE_LEN>()?);
        Some((self.0.as_ref()?.derive_key(header.first_chunk()?)?, nonce, body))
    }
}

impl Keys {
    fn derive_key(&self, from: &[u8; DERIVED_FROM_BYTES]) -> Option<Arc<LessSafeKey>> {
        if let Some(key) = self.derived.read().get(from) {
            return Some(Arc::clone(key));
        }
        let id = KeyId::from_message(from)?;
        let (_, data_key) = self.all.iter().find(|(known, _)| *known == id)?;
        let key = Arc::new(LessSafeKey::new(UnboundKey::new(&AES_256_GCM, hmac::sign(data_key, from).as_ref()).ok()?));
        let mut derived = self.derived.write();
        if derived.len() >= DERIVED_KEYS_MAX {
            derived.clear();
        }
        derived.insert(*from, Arc::clone(&key));
        Some(key)
    }
}
