//! Encrypts and decrypts a single snapshot file, in the age format and with the same key files as continuous backups. A
//! passphrase is used directly, because there is no key object beside the file. It must not know the file's content.

use super::key_file::{self, Key};
use super::{EncryptingWriter, SCRYPT_WORK_FACTOR, SCRYPT_WORK_FACTOR_MAX};
use crate::error::BackupError;
use crate::scratch::ScratchFile;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

const MAGIC: &[u8; 19] = b"age-encryption.org/";

/// Returns a writer that encrypts with the key in `key_file`, if there is one. The caller must call `finish` on it.
pub fn encrypt_snapshot<W: Write>(key_file: Option<&Path>, to: W) -> Result<EncryptingWriter<W>, BackupError> {
    let Some(file) = key_file else { return Ok(EncryptingWriter::Plain(to)) };
    let recipient: Box<dyn age::Recipient> = match key_file::read(file)? {
        Key::Identity(identity) => Box::new(identity.to_public()),
        Key::Passphrase { foreign_file_kind: Some(kind), .. } => return Err(key_file::unusable_key_error(file, kind)),
        Key::Passphrase { text, .. } => {
            let mut recipient = age::scrypt::Recipient::new(text);
            recipient.set_work_factor(SCRYPT_WORK_FACTOR);
            Box::new(recipient)
        }
    };
    EncryptingWriter::new(&*recipient, to).map_err(|why| BackupError::store("encrypting the snapshot", why))
}

/// Only a regular file is looked at, because reading from a pipe would take its first bytes away.
pub fn is_encrypted_snapshot(file: &Path) -> bool {
    let mut start = [0; MAGIC.len()];
    file.is_file() && File::open(file).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == *MAGIC
}

/// Decrypts a file into the scratch file `to`.
pub fn decrypt_snapshot(file: &Path, key_file: &Path, to: &Path) -> Result<(), BackupError> {
    let identity: Box<dyn age::Identity> = match key_file::read(key_file)? {
        Key::Identity(identity) => Box::new(identity),
        Key::Passphrase { text, .. } => {
            let mut identity = age::scrypt::Identity::new(text);
            identity.set_max_work_factor(SCRYPT_WORK_FACTOR_MAX);
            Box::new(identity)
        }
    };
    let name = file.display().to_string();
    let from = BufReader::new(File::open(file).map_err(|why| BackupError::store(&name, why))?);
    let decryptor = age::Decryptor::new_buffered(from).map_err(|why| BackupError::damaged(&name, why))?;
    let mut decrypted = decryptor.decrypt(std::iter::once(&*identity)).map_err(|_| {
        BackupError::Wanted(format!("{name} was encrypted with another key than that in {}", key_file.display()))
    })?;
    copy_to_scratch_file(&name, &mut decrypted, to)
}

/// `name` is what `from` decrypts.
pub(crate) fn copy_to_scratch_file(name: &str, from: &mut dyn Read, to: &Path) -> Result<(), BackupError> {
    let local = |error: io::Error| BackupError::store(&to.display().to_string(), error);
    let (mut to, mut buffer) =
        (BufWriter::with_capacity(1 << 20, ScratchFile::create(to).map_err(local)?), vec![0; 64 << 10]);
    loop {
        match from.read(&mut buffer).map_err(|why| BackupError::damaged(name, why))? {
            0 => return to.flush().map_err(local),
            read => to.write_all(&buffer[..read]).map_err(local)?,
        }
    }
}
