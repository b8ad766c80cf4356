//! Reads files as people save them: text as UTF-8 or UTF-16, and certificates, keys and revocation lists as PEM with any
//! surrounding text, or as DER.
//!
//! Invariant: every text file is decoded here, so that all options accept the same files. No encoding is guessed.

use super::algorithms::{SUPPORTED_KEYS, name_key_type};
use super::explain::describe_tls_error;
use super::{TlsError, crypto_provider};
use encoding_rs::{Encoding, UTF_8};
use rustls::pki_types::pem::{PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys};
use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use thiserror::Error;

/// The revocation list of a large CA has millions of entries.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// The first byte of a DER file. No PEM file starts with it.
const DER_FIRST_BYTE: u8 = 0x30;

type Section = (SectionKind, Vec<u8>);

/// The reason why bytes are not text. It holds none of them, because the file may be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum TextError {
    #[error("line {line}: this is not valid {}; save the file as UTF-8", encoding.name())]
    Malformed { line: usize, encoding: &'static Encoding },
    /// UTF-32, and UTF-16 without a byte-order mark, would otherwise pass as text with a zero between its letters.
    #[error("line {line}: this is not text, because it has a zero byte; save the file as UTF-8")]
    ZeroByte { line: usize },
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8, or the UTF-16 that a byte-order mark announces. The mark is not part of the text.
///
/// # Errors
/// The bytes are not text in that encoding.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    decode_text_as(bytes, UTF_8)
}

/// Like [`decode_text`], with another encoding for bytes that have no byte-order mark.
///
/// # Errors
/// The bytes are not text in that encoding.
pub fn decode_text_as<'a>(bytes: &'a [u8], unmarked: &'static Encoding) -> Result<Cow<'a, str>, TextError> {
    let (text, encoding, is_malformed) = unmarked.decode(bytes);
    let find_line = |wanted: char| text.find(wanted).map(|at| text[..at].matches('\n').count() + 1);
    if let Some(line) = find_line('\0') {
        return Err(TextError::ZeroByte { line });
    }
    if is_malformed {
        return Err(TextError::Malformed { line: find_line(char::REPLACEMENT_CHARACTER).unwrap_or(1), encoding });
    }
    Ok(text)
}

/// Like [`decode_text`], but replaces what is malformed. It is for the beginning of a file, which may end within a
/// character, and for PEM, where the text around the sections may be in any encoding.
#[must_use]
pub fn decode_text_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Reads a text file with [`decode_text`].
///
/// # Errors
/// The file cannot be read, is larger than 64 MiB or is not text. The error does not name the file.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    read_text_from(std::fs::File::open(path)?, FILE_BYTES_MAX)
}

/// Reads a stream to its end with [`decode_text`].
///
/// # Errors
/// The stream cannot be read, has more than `bytes_max` bytes or is not text.
pub fn read_text_from(source: impl Read, bytes_max: u64) -> io::Result<String> {
    Ok(decode_text(&read_bounded(source, bytes_max)?)?.into_owned())
}

fn read_bounded(source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > bytes_max {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("it is larger than {bytes_max} bytes")));
    }
    Ok(bytes)
}

/// Reads all certificates in a file, in order.
///
/// # Errors
/// The file has none, or cannot be read.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    read_sections(path, SectionKind::Certificate, "certificate")
}

/// Reads the first private key in a file: PKCS#1, PKCS#8 or SEC1.
///
/// # Errors
/// The file has none, the key is encrypted, or the file cannot be read.
pub fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let bytes = read_limited(path)?;
    if bytes.first() == Some(&DER_FIRST_BYTE) {
        return PrivateKeyDer::try_from(bytes).map_err(|why| TlsError::for_file(path, why));
    }
    if decode_text_lossy(&bytes).contains("ENCRYPTED") {
        return Err(TlsError::for_file(path, "the key is encrypted; decrypt it with `openssl pkey -in FILE -out NEW`"));
    }
    let key = |(kind, der): Section| PrivateKeyDer::from_pem(kind, der);
    parse_pem_sections(path, &bytes)?
        .into_iter()
        .find_map(key)
        .ok_or_else(|| missing_section_error(path, &bytes, "private key"))
}

/// Reads a certificate chain and the private key of its first certificate. Both paths may name the same file.
///
/// # Errors
/// A file cannot be read, the key's type is not supported, or the key is not that of the first certificate.
pub fn read_certified_key(certificate: &Path, key: &Path) -> Result<CertifiedKey, TlsError> {
    join_certificate_and_key(certificate, key, || read_key(key))
}

/// Like [`read_certified_key`], if only `read` can get the key from its file.
///
/// # Errors
/// The same.
pub fn join_certificate_and_key(
    certificate: &Path,
    key: &Path,
    read: impl FnOnce() -> Result<PrivateKeyDer<'static>, TlsError>,
) -> Result<CertifiedKey, TlsError> {
    let chain = read_certificates(certificate)?;
    let key_type = name_key_type(&chain[0]);
    let signer = crypto_provider().key_provider.load_private_key(read()?).map_err(|_| {
        let why = format!(
            "the key is damaged or its type is not supported. Its certificate is for {key_type}; use {SUPPORTED_KEYS}"
        );
        TlsError::for_file(key, why)
    })?;
    let certified = CertifiedKey::new(chain, Arc::clone(&signer));
    let Err(error) = certified.keys_match() else { return Ok(certified) };
    let has_key =
        |der: &CertificateDer<'static>| CertifiedKey::new(vec![der.clone()], Arc::clone(&signer)).keys_match().is_ok();
    Err(match (certified.cert.iter().position(has_key), error) {
        (Some(index), _) => wrong_order_error(certificate, key, index),
        (None, Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            let why =
                format!("this is not the key of the certificate in {}, which is for {key_type}", certificate.display());
            TlsError::for_file(key, why)
        }
        (None, error) => TlsError::for_file(certificate, describe_tls_error(&error)),
    })
}

fn wrong_order_error(certificate: &Path, key: &Path, index: usize) -> TlsError {
    // OpenSSL has no command that sorts a chain, but it puts the key's certificate first in a PKCS#12 file.
    let keys = if certificate == key { "-nodes" } else { "-nokeys" };
    let why = format!(
        "the chain is in the wrong order: the key's certificate must come first, but is number {}. Reorder it with \
         `openssl pkcs12 -export -in {} -inkey {} -passout pass: | openssl pkcs12 {keys} -passin pass: -out NEW.pem`",
        index + 1,
        quote_for_shell(certificate),
        quote_for_shell(key),
    );
    TlsError::for_file(certificate, why)
}

fn quote_for_shell(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    if is_plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Whether this is a PKCS#12 file: a sequence that starts with the version 3. Its length may be indefinite.
fn is_pkcs12(bytes: &[u8]) -> bool {
    let [DER_FIRST_BYTE, length @ 0x80..=0x84, rest @ ..] = bytes else { return false };
    rest.get(usize::from(length & 0x7f)..).is_some_and(|content| content.starts_with(&[2, 1, 3, DER_FIRST_BYTE]))
}

/// Reads all certificate revocation lists in a file.
///
/// # Errors
/// The file has none, or cannot be read.
pub fn read_revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    read_sections(path, SectionKind::Crl, "revocation list")
}

/// Reads a DER file, or all sections of one kind in a PEM file.
fn read_sections<T: From<Vec<u8>>>(path: &Path, wanted: SectionKind, name: &str) -> Result<Vec<T>, TlsError> {
    let bytes = read_limited(path)?;
    if bytes.first() == Some(&DER_FIRST_BYTE) {
        return Ok(vec![bytes.into()]);
    }
    let of_kind = |(kind, der): Section| (kind == wanted).then(|| der.into());
    let found: Vec<_> = parse_pem_sections(path, &bytes)?.into_iter().filter_map(of_kind).collect();
    if found.is_empty() { Err(missing_section_error(path, &bytes, name)) } else { Ok(found) }
}

fn read_limited(path: &Path) -> Result<Vec<u8>, TlsError> {
    let read = std::fs::File::open(path).and_then(|file| read_bounded(file, FILE_BYTES_MAX));
    let bytes = read.map_err(|error| TlsError::for_file(path, error))?;
    if is_pkcs12(&bytes) {
        let why = format!(
            "this is a PKCS#12 file, and PEM is needed. Convert it with `openssl pkcs12 -in {} -nodes -out NEW.pem` (add \
             -legacy if OpenSSL says \"unsupported\"). The new file has both the certificates and the key",
            quote_for_shell(path)
        );
        return Err(TlsError::for_file(path, why));
    }
    Ok(bytes)
}

/// Parses the PEM sections. Lines are trimmed first, because PEM copied from YAML is indented.
fn parse_pem_sections(path: &Path, bytes: &[u8]) -> Result<Vec<Section>, TlsError> {
    let lines: Vec<String> = decode_text_lossy(bytes).lines().map(|line| line.trim().to_owned() + "\n").collect();
    let found: Result<Vec<Section>, _> = Section::pem_slice_iter(lines.concat().as_bytes()).collect();
    found.map_err(|error| TlsError::for_file(path, format!("it is damaged: {error}")))
}

fn missing_section_error(path: &Path, bytes: &[u8], what: &str) -> TlsError {
    let text = decode_text_lossy(bytes);
    let begins = text.lines().filter_map(|line| line.trim().strip_prefix("-----BEGIN ")?.strip_suffix("-----"));
    let mut has: Vec<String> = begins.map(str::to_ascii_lowercase).collect();
    has.dedup();
    TlsError::for_file(
        path,
        match has.as_slice() {
            [] if text.trim().is_empty() => format!("it is empty; expected a {what} as PEM"),
            [] => format!("the file does not contain a {what} in PEM format"),
            has => format!("there is no {what} in it, only: {}", has.join(", ")),
        },
    )
}
