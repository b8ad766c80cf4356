//! One function per command. Each builds requests, sends them, and prints the responses.

pub(super) mod about;
pub(super) mod accounts;
pub(super) mod auth;
pub(super) mod backup;
pub(super) mod cert;
pub(super) mod claims;
pub(super) mod config;
pub(super) mod copy;
pub(super) mod dev;
pub(super) mod discover;
pub(super) mod doctor;
pub(super) mod edit;
mod etcd;
pub(super) mod groups;
pub(super) mod guards;
pub(super) mod history;
pub(super) mod import;
pub(super) mod lease;
mod listing;
pub(super) mod member;
pub(super) mod namespaces;
mod pages;
pub(super) mod past;
mod prompt;
pub(super) mod ratelimit;
pub(super) mod read;
pub(super) mod recover;
pub(super) mod register;
pub(super) mod restore;
mod restore_groups;
mod restore_keys;
pub(super) mod rights;
pub(super) mod roles;
mod rules;
pub(super) mod run;
pub(super) mod serve;
pub(super) mod status;
pub(super) mod top;
pub(super) mod transfer;
pub(super) mod txn;
pub(super) mod users;
pub(super) mod watch;
pub(super) mod write;

use super::args::RawBytes;
use super::exit::CliError;

/// The key or prefix selected by `KEY`, `--prefix P` or `P --prefix`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeyOrPrefix<'a> {
    Key(&'a [u8]),
    Prefix(&'a [u8]),
}

fn select_key_or_prefix<'a>(
    key: Option<&'a RawBytes>,
    prefix: Option<&'a Option<RawBytes>>,
) -> Result<KeyOrPrefix<'a>, CliError> {
    match (key, prefix) {
        (Some(key), None) => Ok(KeyOrPrefix::Key(&key.0)),
        (None, Some(Some(prefix))) | (Some(prefix), Some(None)) => Ok(KeyOrPrefix::Prefix(&prefix.0)),
        (Some(_), Some(Some(_))) => Err(CliError::Usage("specify a key or a prefix, not both".to_owned())),
        (None, Some(None)) => Err(CliError::Usage("--prefix needs a prefix".to_owned())),
        (None, None) => Err(CliError::Usage("specify a key or --prefix".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_may_come_before_or_after_the_flag() {
        let text = RawBytes(b"app/".to_vec());
        assert_eq!(select_key_or_prefix(Some(&text), None).unwrap(), KeyOrPrefix::Key(b"app/"));
        assert_eq!(select_key_or_prefix(Some(&text), Some(&None)).unwrap(), KeyOrPrefix::Prefix(b"app/"));
        assert_eq!(select_key_or_prefix(None, Some(&Some(text.clone()))).unwrap(), KeyOrPrefix::Prefix(b"app/"));
        for (key, prefix) in [(Some(&text), Some(&Some(text.clone()))), (None, Some(&None)), (None, None)] {
            assert_eq!(select_key_or_prefix(key, prefix).unwrap_err().exit_code(), 2);
        }
    }
}
