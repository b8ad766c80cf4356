//! One function per command. Each builds requests, sends them, and prints the responses.

pub(super) mod about;
pub(crate) mod access;
pub(crate) mod backups;
pub(crate) mod cluster;
pub(crate) mod configuration;
pub(super) mod contexts;
pub(crate) mod coordination;
pub(super) mod dev;
mod exclusions;
pub(crate) mod history;
pub(crate) mod keys;
mod map_diff;
mod masking;
pub(super) mod serve;
pub(crate) mod transfer;

use super::args::Target;
use tenure_shell::exit::CliError;

/// The key or prefix selected by `KEY`, `--prefix P` or `P --prefix`. `--all` selects the empty prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeyOrPrefix<'a> {
    Key(&'a [u8]),
    Prefix(&'a [u8]),
}

fn select_key_or_prefix(target: &Target) -> Result<KeyOrPrefix<'_>, CliError> {
    match (&target.key, &target.prefix) {
        (Some(key), None) => Ok(KeyOrPrefix::Key(&key.0)),
        (None, Some(Some(prefix))) | (Some(prefix), Some(None)) => Ok(KeyOrPrefix::Prefix(&prefix.0)),
        (Some(_), Some(Some(_))) => Err(CliError::Usage("specify a key or a prefix, not both".to_owned())),
        (None, Some(None)) => Err(CliError::Usage("--prefix needs a prefix".to_owned())),
        (None, None) if target.all => Ok(KeyOrPrefix::Prefix(b"")),
        (None, None) => Err(CliError::Usage("specify a key or --prefix".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::RawBytes;

    #[test]
    fn prefix_may_come_before_or_after_the_flag() {
        let text = || RawBytes(b"app/".to_vec());
        let target = |key, prefix| Target { key, prefix, all: false };
        assert_eq!(select_key_or_prefix(&target(Some(text()), None)).unwrap(), KeyOrPrefix::Key(b"app/"));
        for prefix in [target(Some(text()), Some(None)), target(None, Some(Some(text())))] {
            assert_eq!(select_key_or_prefix(&prefix).unwrap(), KeyOrPrefix::Prefix(b"app/"));
        }
        for wrong in [target(Some(text()), Some(Some(text()))), target(None, Some(None)), target(None, None)] {
            assert_eq!(select_key_or_prefix(&wrong).unwrap_err().exit_code(), 2);
        }
    }
}
