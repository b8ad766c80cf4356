//! Encrypts backups. Each object is a file in the age format, so the `age` command can decrypt it too.
//!
//! A key file holds either an identity as `age-keygen` writes it, or a passphrase. Deriving a key from a passphrase is
//! deliberately slow, so the passphrase only decrypts an identity that is stored with the backups in `key.age`, the key
//! object. Each image gets a copy of the key object, because a lifecycle rule deletes the oldest object first.

mod key_file;
pub(crate) mod snapshot_file;

use self::key_file::Key;
use super::catalog::{self, Catalog, Image};
use super::error::BackupError;
use super::location::Place;
use super::names;
use super::timeline::Timeline;
use age::secrecy::{ExposeSecret, SecretString};
use age::{DecryptError, x25519};
use bytes::Bytes;
use std::fmt;
use std::io::{self, Read, Write};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::block_in_place_if;
use tenure_model::group::GroupId;

const KEY_OBJECT_NAME: &str = "key.age";
/// The scrypt work factor, as a power of two. It takes a few tenths of a second and 128 MiB. Key objects that were
/// written elsewhere may use up to `SCRYPT_WORK_FACTOR_MAX`.
const SCRYPT_WORK_FACTOR: u8 = 17;
const SCRYPT_WORK_FACTOR_MAX: u8 = 20;
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Encrypts and decrypts objects. The default leaves them unencrypted.
#[derive(Clone, Default)]
pub(crate) struct Seal {
    /// The keys. The first is used to encrypt. There is a second if the key object was replaced after an image was
    /// written.
    identities: Vec<Arc<x25519::Identity>>,
    /// The first identity, encrypted with the passphrase.
    key_object: Option<Bytes>,
    /// A warning that the passphrase is not really secret, with advice on what to do.
    pub(super) weak_key_warning: Option<String>,
    /// Whether there were encrypted images but no key object, so that a new key was made.
    pub(super) replaces_lost_key: bool,
}

impl fmt::Debug for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_encryption_enabled() { "Seal" } else { "Seal(none)" })
    }
}

/// Says why a file cannot be the key of new backups.
pub fn find_key_problem(file: &Path) -> Option<BackupError> {
    match key_file::read(file) {
        Ok(Key::Passphrase { foreign_file_kind: Some(kind), .. }) => Some(key_file::unusable_key_error(file, kind)),
        // Accept a missing or empty file, because a secret may be mounted or filled in after startup.
        Err(error) if tenure_env::read_small_file(file).is_ok_and(|bytes| !bytes.is_empty()) => Some(error),
        _ => None,
    }
}

/// Rejects a file that is not a usable key, if the place is known to have no backups yet. Otherwise the leader raises
/// an alarm later.
pub async fn check_key_file(file: &Path, place: &Place) -> Result<(), BackupError> {
    let Some(refusal) = find_key_problem(file) else { return Ok(()) };
    match tokio::time::timeout(CHECK_TIMEOUT, catalog::list_cluster_ids(place)).await {
        Ok(Ok(clusters)) if clusters.is_empty() => Err(refusal),
        _ => Ok(()),
    }
}

/// Returns a name for the key in this file that does not reveal it, unless the file has no key.
pub fn read_key_id(file: &Path) -> Option<String> {
    key_file::read(file).ok().map(|key| key.id())
}

pub(super) fn key_object_path(cluster: &str) -> String {
    format!("{cluster}/{KEY_OBJECT_NAME}")
}

async fn create_key_object(passphrase: &SecretString, place: &Place, name: &str) -> Result<Bytes, BackupError> {
    let mut recipient = age::scrypt::Recipient::new(passphrase.clone());
    recipient.set_work_factor(SCRYPT_WORK_FACTOR);
    #[expect(deprecated, reason = "members of the last release read only this kind of key")]
    let text = x25519::Identity::generate().to_string();
    let object = block_in_place_if(true, || age::encrypt(&recipient, text.expose_secret().as_bytes()));
    let object = Bytes::from(object.map_err(|why| BackupError::store(name, why))?);
    // If another member wrote the key object first, use that one.
    Ok(place.put_if_absent(name, object.clone()).await?.unwrap_or(object))
}

fn decrypt_key_object(
    object: &[u8],
    name: &str,
    passphrase: &SecretString,
    file: &Path,
) -> Result<x25519::Identity, BackupError> {
    let mut passphrase = age::scrypt::Identity::new(passphrase.clone());
    passphrase.set_max_work_factor(SCRYPT_WORK_FACTOR_MAX);
    let opened = block_in_place_if(true, || age::decrypt(&passphrase, object)).map_err(|why| match why {
        DecryptError::DecryptionFailed | DecryptError::KeyDecryptionFailed => {
            BackupError::Wanted(format!("{}: wrong passphrase", file.display()))
        }
        _ => BackupError::damaged(name, why),
    })?;
    let identity = std::str::from_utf8(&opened).ok().and_then(|text| x25519::Identity::from_str(text.trim()).ok());
    identity.ok_or_else(|| BackupError::damaged(name, "there is no key in it"))
}

impl Seal {
    /// Like `load_keys`. Besides the key object, it tries this image's copy of it, or else the group's newest copy.
    pub(super) async fn load_keys_for_image(
        image: Option<&Image>,
        file: Option<&Path>,
        place: &Place,
        timeline: Timeline,
        group: GroupId,
        writes: bool,
    ) -> Result<Self, BackupError> {
        let cluster = names::cluster_folder(timeline.cluster);
        Self::load_keys_in(image, file, place, &cluster, &timeline.group_folder(group), writes).await
    }

    /// `cluster` and `group` are folders.
    async fn load_keys_in(
        image: Option<&Image>,
        file: Option<&Path>,
        place: &Place,
        cluster: &str,
        group: &str,
        writes: bool,
    ) -> Result<Self, BackupError> {
        let Some(file) = file else { return Ok(Self::default()) };
        let (passphrase, misread) = match key_file::read(file)? {
            Key::Identity(identity) => return Ok(Self { identities: vec![Arc::new(identity)], ..Self::default() }),
            Key::Passphrase { text, foreign_file_kind: misread } => (text, misread),
        };
        let name = key_object_path(cluster);
        let Catalog { images, mut key_copies, .. } = Catalog::fetch_images(place, group).await?;
        let mut objects = Vec::from_iter(place.get(&name).await?);
        if let Some(copy) =
            image.map(Image::key_object_name).filter(|own| key_copies.contains(own)).or(key_copies.pop())
        {
            objects.extend(place.get(&format!("{group}/{copy}")).await?);
            objects.dedup();
        }
        let mut seal = Self {
            weak_key_warning: misread.map(|kind| key_file::format_weak_key_warning(file, kind)),
            ..Self::default()
        };
        if objects.is_empty() {
            if let Some(kind) = misread {
                return Err(key_file::unusable_key_error(file, kind));
            }
            if !writes {
                let why = "these backups have no passphrase, or the key object and its copies were deleted";
                return Err(BackupError::Wanted(format!("{name} is missing: {why}")));
            }
            objects.push(create_key_object(&passphrase, place, &name).await?);
            seal.replaces_lost_key = images.iter().any(|image| image.is_sealed);
        }
        let mut failure = None;
        for object in objects {
            match decrypt_key_object(&object, &name, &passphrase, file) {
                Ok(identity) => {
                    seal.identities.push(Arc::new(identity));
                    seal.key_object.get_or_insert(object);
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.filter(|_| !seal.is_encryption_enabled()).map_or(Ok(seal), Err)
    }

    /// Writes the key object under this name if it is missing there. Returns whether it was missing.
    pub(super) async fn ensure_key_object(&self, place: &Place, name: &str) -> Result<bool, BackupError> {
        let Some(object) = &self.key_object else { return Ok(false) };
        Ok(place.get(name).await?.is_none() && place.put_if_absent(name, object.clone()).await?.is_none())
    }

    pub(super) fn has_key_object(&self) -> bool {
        self.key_object.is_some()
    }

    /// Whether new objects are encrypted.
    pub(super) fn is_encryption_enabled(&self) -> bool {
        !self.identities.is_empty()
    }

    pub(super) fn encrypt(&self, bytes: Vec<u8>) -> Result<Bytes, BackupError> {
        let Some(identity) = self.identities.first() else { return Ok(bytes.into()) };
        let sealed = age::encrypt(&identity.to_public(), &bytes);
        sealed.map(Bytes::from).map_err(|why| BackupError::store("sealing a backup", why))
    }

    /// Wraps `to` in a writer that encrypts, if encryption is on. The caller must call `finish` on it.
    pub(super) fn encrypting_writer<W: Write>(&self, to: W) -> io::Result<EncryptingWriter<W>> {
        let Some(identity) = self.identities.first() else { return Ok(EncryptingWriter::Plain(to)) };
        EncryptingWriter::new(&identity.to_public(), to)
    }

    /// Returns a reader for an object's contents, which decrypts them if `is_sealed`.
    pub(super) fn decrypting_reader<'a>(
        &self,
        what: &str,
        is_sealed: bool,
        from: impl Read + 'a,
    ) -> Result<Box<dyn Read + 'a>, BackupError> {
        match (self.is_encryption_enabled(), is_sealed) {
            (_, false) => Ok(Box::new(from)),
            (false, true) => {
                Err(BackupError::Wanted(format!("{what} is encrypted: pass its key with --backup-key-file")))
            }
            (true, true) => {
                let decryptor = age::Decryptor::new(from).map_err(|why| BackupError::damaged(what, why))?;
                let opened =
                    decryptor.decrypt(self.identities.iter().map(|identity| &**identity as &dyn age::Identity));
                let opened =
                    opened.map_err(|_| BackupError::Wanted(format!("{what} was encrypted with a different key")))?;
                Ok(Box::new(opened))
            }
        }
    }
}

pub enum EncryptingWriter<W: Write> {
    Plain(W),
    Encrypted(Box<age::stream::StreamWriter<W>>),
}

impl<W: Write> EncryptingWriter<W> {
    fn new(recipient: &dyn age::Recipient, to: W) -> io::Result<Self> {
        let encryptor = age::Encryptor::with_recipients(std::iter::once(recipient)).map_err(io::Error::other)?;
        Ok(Self::Encrypted(Box::new(encryptor.wrap_output(to)?)))
    }

    pub fn finish(self) -> io::Result<W> {
        match self {
            Self::Plain(to) => Ok(to),
            Self::Encrypted(to) => to.finish(),
        }
    }
}

impl<W: Write> Write for EncryptingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(to) => to.write(bytes),
            Self::Encrypted(to) => to.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(to) => to.flush(),
            Self::Encrypted(to) => to.flush(),
        }
    }
}
