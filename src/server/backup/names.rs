//! The parts that the names of all backup objects share. This module must not know what an object holds.

pub(super) const ENCRYPTED_SUFFIX: &str = ".age";

/// Returns the folder that holds a cluster's backups.
pub(super) fn cluster_folder(id: u64) -> String {
    format!("{id:016x}")
}

pub(super) fn parse_name_numbers<const N: usize>(name: &str, suffix: &str) -> Option<[u64; N]> {
    let mut numbers = name.strip_suffix(suffix)?.split('-').map(|number| number.parse().ok());
    let read = [(); N].map(|()| numbers.next().flatten());
    let whole = numbers.next().is_none() && read.iter().all(Option::is_some);
    whole.then(|| read.map(Option::unwrap_or_default))
}

/// Adds the suffix that the name of an encrypted object has.
pub(super) fn with_encryption_suffix(bare: String, is_sealed: bool) -> String {
    if is_sealed { bare + ENCRYPTED_SUFFIX } else { bare }
}

pub(super) fn strip_encryption_suffix(stored: &str) -> &str {
    stored.strip_suffix(ENCRYPTED_SUFFIX).unwrap_or(stored)
}
