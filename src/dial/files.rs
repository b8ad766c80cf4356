//! Reads certificates, keys and revocation lists as people save them: PEM with any surrounding text, or DER.

use super::TlsError;
use rustls::pki_types::pem::{PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use std::borrow::Cow;
use std::io::Read;
use std::path::Path;

/// The revocation list of a large CA has millions of entries.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// The first byte of a DER file. No PEM file starts with it.
const DER_FIRST_BYTE: u8 = 0x30;

type Section = (SectionKind, Vec<u8>);

/// Reads all certificates in a file, in order.
///
/// # Errors
/// The file has none, or cannot be read.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let bytes = read_limited(path)?;
    if bytes.first() == Some(&DER_FIRST_BYTE) {
        return Ok(vec![bytes.into()]);
    }
    let of_kind = |(kind, der): Section| (kind == SectionKind::Certificate).then(|| der.into());
    let found: Vec<_> = parse_pem_sections(path, &bytes)?.into_iter().filter_map(of_kind).collect();
    if found.is_empty() { Err(missing_section_error(path, &bytes, "certificate")) } else { Ok(found) }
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
    if decode_text(&bytes).contains("ENCRYPTED") {
        return Err(TlsError::for_file(path, "the key is encrypted; decrypt it by `openssl pkey -in FILE -out NEW`"));
    }
    let key = |(kind, der): Section| PrivateKeyDer::from_pem(kind, der);
    parse_pem_sections(path, &bytes)?
        .into_iter()
        .find_map(key)
        .ok_or_else(|| missing_section_error(path, &bytes, "private key"))
}

/// Reads all certificate revocation lists in a file.
///
/// # Errors
/// The file has none, or cannot be read.
pub fn read_revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let bytes = read_limited(path)?;
    if bytes.first() == Some(&DER_FIRST_BYTE) {
        return Ok(vec![bytes.into()]);
    }
    let of_kind = |(kind, der): Section| (kind == SectionKind::Crl).then(|| der.into());
    let found: Vec<_> = parse_pem_sections(path, &bytes)?.into_iter().filter_map(of_kind).collect();
    if found.is_empty() { Err(missing_section_error(path, &bytes, "revocation list")) } else { Ok(found) }
}

fn read_limited(path: &Path) -> Result<Vec<u8>, TlsError> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    read.map_err(|error| TlsError::for_file(path, error))?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > FILE_BYTES_MAX {
        return Err(TlsError::for_file(path, format!("it has more than {FILE_BYTES_MAX} bytes")));
    }
    Ok(bytes)
}

/// Decodes a file as text. Some editors add a byte order mark or save as UTF-16.
fn decode_text(bytes: &[u8]) -> Cow<'_, str> {
    let utf16 = |order: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes[2..].chunks_exact(2).map(|pair| order([pair[0], pair[1]])).collect();
        Cow::Owned(String::from_utf16_lossy(&units))
    };
    match bytes {
        [0xff, 0xfe, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf16(u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8_lossy(rest),
        _ => String::from_utf8_lossy(bytes),
    }
}

/// Parses the PEM sections. Lines are trimmed first, because PEM copied from YAML is indented.
fn parse_pem_sections(path: &Path, bytes: &[u8]) -> Result<Vec<Section>, TlsError> {
    let lines: Vec<String> = decode_text(bytes).lines().map(|line| line.trim().to_owned() + "\n").collect();
    let found: Result<Vec<Section>, _> = Section::pem_slice_iter(lines.concat().as_bytes()).collect();
    found.map_err(|error| TlsError::for_file(path, format!("it is damaged: {error}")))
}

fn missing_section_error(path: &Path, bytes: &[u8], what: &str) -> TlsError {
    let text = decode_text(bytes);
    let begins = text.lines().filter_map(|line| line.trim().strip_prefix("-----BEGIN ")?.strip_suffix("-----"));
    let mut has: Vec<String> = begins.map(str::to_ascii_lowercase).collect();
    has.dedup();
    TlsError::for_file(
        path,
        match has.as_slice() {
            [] if text.trim().is_empty() => format!("it is empty; expected a {what} as PEM"),
            [] => format!("there is no {what} in it; expected PEM, `-----BEGIN …`"),
            has => format!("there is no {what} in it, but: {}", has.join(", ")),
        },
    )
}
