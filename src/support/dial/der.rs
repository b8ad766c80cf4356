//! Reads the few fields of a certificate that rustls does not expose, so that the client library needs no X.509 parser.
//!
//! Invariant: malformed input gives `None`, never a panic. It must not know what is trusted.

use rustls::pki_types::UnixTime;
use std::time::{Duration, UNIX_EPOCH};

const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
pub(crate) const OID: u8 = 0x06;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
pub(crate) const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
/// The object identifier 2.5.29.37.
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x25];

/// The DER elements that have not been read yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    /// Returns the content of the next element. If that has another tag, it stays unread.
    pub(crate) fn read(&mut self, tag: u8) -> Option<&'a [u8]> {
        let (&first, rest) = self.0.strip_prefix(&[tag])?.split_first()?;
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x83 => {
                let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                (digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit)), rest)
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some(content)
    }

    pub(crate) fn enter(&mut self, tag: u8) -> Option<Self> {
        self.read(tag).map(Self)
    }

    /// Reads a time. Times before 1970 count as its start.
    fn read_time(&mut self) -> Option<UnixTime> {
        let digits = match self.read(UTC_TIME) {
            Some(short) => [if *short.first()? >= b'5' { b"19" } else { b"20" }, short].concat(),
            None => self.read(GENERALIZED_TIME)?.to_vec(),
        };
        let text = std::str::from_utf8(&digits).ok()?;
        let (year, two) = (text.get(..4)?, |at: usize| text.get(at..at + 2));
        if year.parse::<u16>().ok()? < 1970 {
            return Some(UnixTime::since_unix_epoch(Duration::ZERO));
        }
        let time = format!("{year}-{}-{}T{}:{}:{}", two(4)?, two(6)?, two(8)?, two(10)?, text.get(12..)?);
        Some(UnixTime::since_unix_epoch(humantime::parse_rfc3339(&time).ok()?.duration_since(UNIX_EPOCH).ok()?))
    }
}

#[derive(Debug)]
pub(crate) struct Fields<'a> {
    pub(crate) issuer: &'a [u8],
    pub(crate) subject: &'a [u8],
    pub(crate) not_before: UnixTime,
    pub(crate) not_after: UnixTime,
    /// The content of the key's `AlgorithmIdentifier`.
    pub(crate) key_algorithm: &'a [u8],
    pub(crate) key: &'a [u8],
    /// The object identifiers of the extended key usage. `None` allows every use.
    pub(crate) purposes: Option<Reader<'a>>,
}

impl<'a> Fields<'a> {
    pub(crate) fn parse(certificate: &'a [u8]) -> Option<Self> {
        let mut signed = Reader(certificate).enter(SEQUENCE)?.enter(SEQUENCE)?;
        let _version = signed.read(VERSION);
        let _serial = signed.read(INTEGER)?;
        let _signature_algorithm = signed.read(SEQUENCE)?;
        let issuer = signed.read(SEQUENCE)?;
        let mut validity = signed.enter(SEQUENCE)?;
        let (not_before, not_after) = (validity.read_time()?, validity.read_time()?);
        let subject = signed.read(SEQUENCE)?;
        let mut key_info = signed.enter(SEQUENCE)?;
        let (key_algorithm, key) = (key_info.read(SEQUENCE)?, key_info.read(BIT_STRING)?.strip_prefix(&[0])?);
        let _unique_ids = (signed.read(0x81), signed.read(0x82));
        let mut extensions = if signed.0.is_empty() { signed } else { signed.enter(EXTENSIONS)?.enter(SEQUENCE)? };
        let mut purposes = None;
        while !extensions.0.is_empty() {
            let mut extension = extensions.enter(SEQUENCE)?;
            if extension.read(OID)? == EXTENDED_KEY_USAGE {
                let _is_critical = extension.read(BOOLEAN);
                purposes = Some(extension.enter(OCTET_STRING)?.enter(SEQUENCE)?);
            }
        }
        Some(Self { issuer, subject, not_before, not_after, key_algorithm, key, purposes })
    }
}
