//! The encoding of logged and stored values: one version byte, then `postcard`.

use super::Fault;
use postcard::ser_flavors::Size;
use serde::{Serialize, de::DeserializeOwned};

const VERSION: u8 = 1;

/// Encodes a model value. This cannot fail for plain data, so an error is a bug.
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, Fault> {
    let to_fault = |error| Fault::Invariant(format!("encode: {error}"));
    // Measuring first costs less than growing the buffer.
    let length: usize = postcard::serialize_with_flavor(value, Size::default()).map_err(to_fault)?;
    let mut bytes = Vec::with_capacity(1 + length);
    bytes.push(VERSION);
    postcard::to_extend(value, bytes).map_err(to_fault)
}

/// Decodes the output of `encode`. Trailing bytes, an unknown version and corruption are faults.
pub fn decode<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, Fault> {
    match bytes.split_first() {
        Some((&VERSION, rest)) => match postcard::take_from_bytes(rest) {
            Ok((value, [])) => Ok(value),
            Ok(_) => Err(Fault::corrupt(what, "trailing bytes")),
            Err(error) => Err(Fault::corrupt(what, error.to_string())),
        },
        Some((version, _)) => Err(Fault::corrupt(what, format!("format version {version} is unknown to this release"))),
        None => Err(Fault::corrupt(what, "empty")),
    }
}
