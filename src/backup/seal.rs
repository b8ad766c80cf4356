//! Backups that only who has the key can read: each object is a file of the age format, which `age` itself opens, too.
//!
//! A key file holds an identity as `age-keygen` writes it, or a passphrase. Deriving a key from a passphrase is slow, as it
//! should be, so it opens only the identity that lies beside the backups, in `key.age`.

use super::error::BackupError;
use super::place::Place;
use crate::env::unhurried;
use age::secrecy::{ExposeSecret, SecretString};
use age::{DecryptError, x25519};
use bytes::Bytes;
use std::fmt;
use std::io::{self, Read, Write};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

const SUFFIX: &str = ".age";
const KEY: &str = "key.age";
/// Of scrypt, as a power of two: some tenths of a second and 128 MiB. What others have set may take more.
const WORK: u8 = 17;
const WORK_MAX: u8 = 20;

/// What opens and closes them; `None`: they lie in plain.
#[derive(Clone, Default)]
pub struct Seal(Option<Arc<x25519::Identity>>);

impl fmt::Debug for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Seal" } else { "Seal(none)" })
    }
}

/// What a key file says.
enum Key {
    Identity(x25519::Identity),
    Passphrase(SecretString),
}

fn read_key(file: &Path) -> Result<Key, BackupError> {
    let shown = file.display();
    let text = crate::env::read_small_text(file).map_err(|error| BackupError::Wanted(format!("{shown}: {error}")))?;
    let text = text.trim_start_matches('\u{feff}');
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let Some(line) = lines.next() else { return Err(BackupError::Wanted(format!("{shown}: there is no key in it"))) };
    if line.starts_with("AGE-SECRET-KEY-") {
        let identity = x25519::Identity::from_str(line);
        return identity.map(Key::Identity).map_err(|why| BackupError::Wanted(format!("{shown}: {why}")));
    }
    if line.starts_with("age1") {
        let problem = "this is a public key, and each backup is read back: give the file with the secret one";
        return Err(BackupError::Wanted(format!("{shown}: {problem}")));
    }
    Ok(Key::Passphrase(SecretString::from(line.to_owned())))
}

impl Seal {
    /// By a key file. `cluster` is where its backups lie; the key there is made if `writes`.
    ///
    /// # Errors
    /// If the file has no key, the passphrase is wrong, or the store does not answer.
    pub async fn open(file: Option<&Path>, place: &Place, cluster: &str, writes: bool) -> Result<Self, BackupError> {
        let Some(file) = file else { return Ok(Self::default()) };
        let passphrase = match read_key(file)? {
            Key::Identity(identity) => return Ok(Self(Some(Arc::new(identity)))),
            Key::Passphrase(passphrase) => passphrase,
        };
        let name = format!("{cluster}/{KEY}");
        let wrapped = match place.get(&name).await? {
            Some(wrapped) => wrapped,
            None if writes => {
                let identity = x25519::Identity::generate();
                let mut recipient = age::scrypt::Recipient::new(passphrase.clone());
                recipient.set_work_factor(WORK);
                let text = identity.to_string();
                let wrapped = unhurried(true, || age::encrypt(&recipient, text.expose_secret().as_bytes()));
                let wrapped = Bytes::from(wrapped.map_err(|why| BackupError::store(&name, why))?);
                // Another member may have been first.
                match place.put(&name, wrapped.clone()).await? {
                    true => place.get(&name).await?.unwrap_or(wrapped),
                    false => wrapped,
                }
            }
            None => return Err(BackupError::Wanted(format!("{name} is missing: these backups have no passphrase"))),
        };
        let mut passphrase = age::scrypt::Identity::new(passphrase);
        passphrase.set_max_work_factor(WORK_MAX);
        let opened = unhurried(true, || age::decrypt(&passphrase, &wrapped));
        let opened = opened.map_err(|why| match why {
            DecryptError::DecryptionFailed | DecryptError::KeyDecryptionFailed => {
                BackupError::Wanted(format!("{}: it is not the passphrase", file.display()))
            }
            _ => BackupError::damaged(&name, why),
        })?;
        let identity = std::str::from_utf8(&opened).ok().and_then(|text| x25519::Identity::from_str(text.trim()).ok());
        let identity = identity.ok_or_else(|| BackupError::damaged(&name, "there is no key in it"))?;
        Ok(Self(Some(Arc::new(identity))))
    }

    /// Whether what is written is encrypted.
    pub(super) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// The name of an object as it lies there.
    pub(super) fn named(bare: String, is_sealed: bool) -> String {
        if is_sealed { bare + SUFFIX } else { bare }
    }

    pub(super) fn bare(name: &str) -> (&str, bool) {
        name.strip_suffix(SUFFIX).map_or((name, false), |name| (name, true))
    }

    pub(super) fn close(&self, bytes: Vec<u8>) -> Result<Bytes, BackupError> {
        let Some(identity) = &self.0 else { return Ok(bytes.into()) };
        let sealed = age::encrypt(&identity.to_public(), &bytes);
        sealed.map(Bytes::from).map_err(|why| BackupError::store("sealing a backup", why))
    }

    /// What is written to it goes on sealed. It must be `finish`ed.
    pub(super) fn closing<W: Write>(&self, to: W) -> io::Result<Closing<W>> {
        let Some(identity) = &self.0 else { return Ok(Closing::Plain(to)) };
        let recipient = identity.to_public();
        let encryptor = age::Encryptor::with_recipients(std::iter::once(&recipient as _)).map_err(io::Error::other)?;
        Ok(Closing::Sealed(Box::new(encryptor.wrap_output(to)?)))
    }

    /// The content of an object that is sealed, or not.
    pub(super) fn opening<'a>(
        &self,
        what: &str,
        is_sealed: bool,
        from: impl Read + 'a,
    ) -> Result<Box<dyn Read + 'a>, BackupError> {
        match (&self.0, is_sealed) {
            (_, false) => Ok(Box::new(from)),
            (None, true) => Err(BackupError::Wanted(format!("{what} is encrypted: name its key by --backup-key-file"))),
            (Some(identity), true) => {
                let decryptor = age::Decryptor::new(from).map_err(|why| BackupError::damaged(what, why))?;
                let opened = decryptor.decrypt(std::iter::once(&**identity as &dyn age::Identity));
                let opened =
                    opened.map_err(|_| BackupError::Wanted(format!("{what} was encrypted with another key")))?;
                Ok(Box::new(opened))
            }
        }
    }
}

pub(super) enum Closing<W: Write> {
    Plain(W),
    Sealed(Box<age::stream::StreamWriter<W>>),
}

impl<W: Write> Closing<W> {
    pub(super) fn finish(self) -> io::Result<W> {
        match self {
            Self::Plain(to) => Ok(to),
            Self::Sealed(to) => to.finish(),
        }
    }
}

impl<W: Write> Write for Closing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(to) => to.write(bytes),
            Self::Sealed(to) => to.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(to) => to.flush(),
            Self::Sealed(to) => to.flush(),
        }
    }
}
