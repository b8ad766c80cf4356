//! The cluster secret. Each member reads it from a file, and proves to the others that it has it without revealing it.
//!
//! Invariant: a proof is valid only for the two keys that it was made for, so a man in the middle cannot reuse it.

use crate::error::{NodeError, setting_error};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;
use std::path::Path;

/// The minimum length. Anybody who receives a proof could brute-force a shorter secret.
const BYTES_MIN: usize = 16;

pub(crate) type Proof = [u8; 32];

#[derive(Clone)]
pub(crate) struct Secret(Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl Secret {
    pub(crate) fn from_digest(digest: [u8; 32]) -> Self {
        Self(digest.to_vec())
    }

    /// Reads the secret from a file, and trims the whitespace that editors leave around it.
    pub(crate) fn read(path: &Path) -> Result<Self, NodeError> {
        let wrong = |why: String| setting_error(format!("cluster-secret-file: {}: {why}", path.display()));
        let bytes = tenure_env::read_small_file(path).map_err(|error| wrong(error.to_string()))?;
        let secret = bytes.trim_ascii();
        if secret.len() < BYTES_MIN {
            let hint = "create one with `openssl rand -hex 32`";
            return Err(wrong(format!("the secret must have at least {BYTES_MIN} bytes; {hint}")));
        }
        Ok(Self(secret.to_vec()))
    }

    fn build_hmac(&self, from: u128, to: u128) -> Option<Hmac<Sha256>> {
        let mut code = Hmac::new_from_slice(&self.0).ok()?;
        code.update(b"tenure: same cluster");
        code.update(&from.to_be_bytes());
        code.update(&to.to_be_bytes());
        Some(code)
    }

    /// Returns a number from 1 on that tells two secrets apart, and is too short to confirm a guess.
    pub(crate) fn checksum(&self) -> u64 {
        self.create_proof(0, 0).map_or(0, |[high, low, ..]| u64::from(u16::from_be_bytes([high, low]))) + 1
    }

    /// Creates a proof from the member with key `from` to the member with key `to`.
    pub(crate) fn create_proof(&self, from: u128, to: u128) -> Option<Proof> {
        self.build_hmac(from, to).map(|code| code.finalize().into_bytes().into())
    }

    pub(crate) fn verify_proof(&self, by: Option<Proof>, from: u128, to: u128) -> bool {
        let (Some(proof), Some(code)) = (by, self.build_hmac(from, to)) else { return false };
        code.verify_slice(&proof).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_is_valid_only_for_its_key_pair_and_direction() {
        let dir = tempfile::tempdir().unwrap();
        let secret = |text: &str| {
            std::fs::write(dir.path().join("secret"), text).unwrap();
            Secret::read(&dir.path().join("secret"))
        };
        let ours = secret("0123456789abcdef").unwrap();
        let proof = secret("  0123456789abcdef\r\n").unwrap().create_proof(1, 2);
        assert!(ours.verify_proof(proof, 1, 2));
        assert!(!ours.verify_proof(proof, 2, 1) && !ours.verify_proof(proof, 1, 3) && !ours.verify_proof(None, 1, 2));
        assert!(!secret("0123456789abcdeF").unwrap().verify_proof(proof, 1, 2));
        assert!(secret("short\n").unwrap_err().to_string().contains("at least 16 bytes"));
    }
}
