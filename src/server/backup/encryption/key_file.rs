//! Reads the file that `--backup-key-file` names, and recognises keys that must not be mistaken for a passphrase.

use crate::error::BackupError;
use age::secrecy::SecretString;
use age::x25519;
use std::path::Path;
use std::str::FromStr;

pub(super) enum Key {
    Identity(x25519::Identity),
    /// A passphrase. If the first line is not really one, `foreign_file_kind` says what kind of file it is. 0.2.0 used
    /// such lines as passphrases.
    Passphrase {
        text: SecretString,
        foreign_file_kind: Option<&'static str>,
    },
}

impl Key {
    /// Names the key without revealing it. All passphrases share a name, because the key object refuses a wrong one.
    pub(super) fn id(&self) -> String {
        match self {
            Self::Identity(identity) => identity.to_public().to_string(),
            Self::Passphrase { .. } => "a passphrase".to_owned(),
        }
    }
}

/// Prefixes of the first line that identify other kinds of files, each with a description.
const FOREIGN_FILE_PREFIXES: &[(&str, &str)] = &[
    ("-----BEGIN OPENSSH", "an SSH private key"),
    ("---- BEGIN SSH2", "an SSH key"),
    ("PuTTY-User-Key-File", "a PuTTY SSH key"),
    ("-----BEGIN AGE ENCRYPTED", "an armored, encrypted age identity"),
    ("age-encryption.org/", "an encrypted age identity"),
    ("AGE-PLUGIN-", "the identity of an age plugin"),
    ("-----BEGIN PGP", "a PGP key"),
    ("-----BEGIN ", "a key or certificate in PEM form, such as an SSH key"),
    ("Bag Attributes", "a key or certificate in PEM form"),
    ("Public key: age1", "the public part of an age identity"),
];

fn detect_foreign_file_kind(line: &str) -> Option<&'static str> {
    if ["ssh-", "ecdsa-", "sk-"].iter().any(|start| line.starts_with(start)) && line.contains(" AAAA") {
        return Some("an SSH public key");
    }
    if ["{", "---"].contains(&line) {
        return Some("a JSON or YAML document");
    }
    FOREIGN_FILE_PREFIXES.iter().find(|(start, _)| line.starts_with(start)).map(|(_, kind)| *kind)
}

pub(super) fn unusable_key_error(file: &Path, kind: &str) -> BackupError {
    let fix = "create a key with `age-keygen -o FILE`, or put a passphrase on the file's first line";
    BackupError::Wanted(format!("{} is {kind}, which cannot encrypt backups: {fix}", file.display()))
}

pub(super) fn format_weak_key_warning(file: &Path, kind: &str) -> String {
    format!(
        "{} is {kind}, and only its first line protects these backups, so others may be able to decrypt them. Make a key \
         with `age-keygen -o FILE`, restart the members with it as --backup-key-file and with a new --backup-to, then \
         delete the old backups",
        file.display()
    )
}

pub(super) fn read(file: &Path) -> Result<Key, BackupError> {
    let wanted = |why: &str| BackupError::Wanted(format!("{}: {why}", file.display()));
    let bytes = tenure_env::read_small_file(file).map_err(|error| wanted(&error.to_string()))?;
    // Existing backups may have a passphrase with zero bytes, which no text file has.
    let Some(text) = tenure_dial::files::decode_text(&bytes).ok().or(str::from_utf8(&bytes).ok().map(Into::into))
    else {
        return Err(unusable_key_error(
            file,
            detect_foreign_file_kind(&String::from_utf8_lossy(&bytes)).unwrap_or("something other than text"),
        ));
    };
    let mut lines = text.lines().map(str::trim);
    let line =
        lines.find(|line| !line.is_empty() && !line.starts_with('#')).ok_or_else(|| wanted("there is no key in it"))?;
    if line.starts_with("AGE-SECRET-KEY-PQ-") {
        return Err(unusable_key_error(file, "a post-quantum age identity"));
    }
    if line.starts_with("AGE-SECRET-KEY-") {
        return x25519::Identity::from_str(line).map(Key::Identity).map_err(wanted);
    }
    if line.starts_with("age1") {
        return Err(wanted(
            "this is a public key, but each backup is read back to verify it: use the file with the private key",
        ));
    }
    Ok(Key::Passphrase { text: SecretString::from(line.to_owned()), foreign_file_kind: detect_foreign_file_kind(line) })
}
