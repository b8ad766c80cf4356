//! The encoding of logged and stored values, and of messages between members: one version byte, then `postcard`.
//!
//! postcard writes fields by position, so a reader must know which fields there are. Version 1 has those of 0.3.0. A
//! later version is named after the feature level that added fields (`Since`). Invariant: a value gets the lowest
//! version that can hold it, so its bytes stay the same until a newer field is used.

use super::Fault;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::cell::Cell;
use std::ops::RangeInclusive;

pub const FIRST_VERSION: u8 = 1;
const LATER_VERSIONS: RangeInclusive<u8> = 5..=10;

thread_local! {
    /// The version that is being encoded or decoded, because serde cannot pass it to a field. `Serialize` and
    /// `Deserialize` implementations must therefore not call this module's functions.
    static VERSION: Cell<u8> = const { Cell::new(FIRST_VERSION) };
}

/// Marks a field that was added at a feature level: `#[serde(with = "Since::<LEVEL>")]`. A new field takes the level that
/// no release has yet. Earlier versions lack the field, and it reads as its default. It must keep that value until the
/// cluster has reached the level, unless earlier releases are meant to refuse the value.
pub struct Since<const LEVEL: u8>;

impl<const LEVEL: u8> Since<LEVEL> {
    pub fn serialize<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize + Default + PartialEq,
        S: Serializer,
    {
        if VERSION.get() < LEVEL && *value == T::default() {
            return serializer.serialize_unit();
        }
        VERSION.set(VERSION.get().max(LEVEL));
        value.serialize(serializer)
    }

    pub fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
    where
        T: Deserialize<'de> + Default,
        D: Deserializer<'de>,
    {
        if VERSION.get() < LEVEL { Ok(T::default()) } else { T::deserialize(deserializer) }
    }
}

/// Encodes a model value. This cannot fail for plain data, so an error is a bug.
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, Fault> {
    encode_from(FIRST_VERSION, value)
}

/// Like `encode`, but returns `None` instead of building more than `bytes_max` bytes.
pub fn encode_within<T: Serialize>(value: &T, bytes_max: usize) -> Result<Option<Vec<u8>>, Fault> {
    // This size can be too low, because it leaves out the unset fields before the one that raises the version.
    VERSION.set(FIRST_VERSION);
    let fits = postcard::serialized_size(value).map_err(to_encode_fault)? < bytes_max;
    Ok(fits.then(|| encode(value)).transpose()?.filter(|bytes| bytes.len() <= bytes_max))
}

/// Like `encode`, with at least this version.
pub(super) fn encode_from<T: Serialize>(version: u8, value: &T) -> Result<Vec<u8>, Fault> {
    VERSION.set(version);
    // Measuring first costs less than growing the buffer. It also finds the version that the value needs.
    let mut bytes = Vec::with_capacity(1 + postcard::serialized_size(value).map_err(to_encode_fault)?);
    bytes.push(VERSION.get());
    postcard::to_extend(value, &mut bytes).map_err(to_encode_fault)?;
    Ok(bytes)
}

fn to_encode_fault(error: impl std::fmt::Display) -> Fault {
    Fault::Invariant(format!("encode: {error}"))
}

/// Decodes the output of `encode`. Trailing bytes, an unknown version and corruption are faults.
pub fn decode<T: DeserializeOwned>(what: &str, mut bytes: &[u8]) -> Result<T, Fault> {
    take_version(what, &mut bytes)?;
    let value = take(what, &mut bytes)?;
    require_end(what, bytes).map(|()| value)
}

/// Removes the version byte from the front of `rest`. It applies to the following calls of `take`.
pub(super) fn take_version(what: &str, rest: &mut &[u8]) -> Result<u8, Fault> {
    let &version = rest.split_off_first().ok_or_else(|| Fault::corrupt(what, "empty"))?;
    if version != FIRST_VERSION && !LATER_VERSIONS.contains(&version) {
        return Err(Fault::corrupt(what, format!("format version {version} is unknown to this release")));
    }
    VERSION.set(version);
    Ok(version)
}

/// Removes one value from the front of `rest`.
pub(super) fn take<T: DeserializeOwned>(what: &str, rest: &mut &[u8]) -> Result<T, Fault> {
    let (value, after) = postcard::take_from_bytes(rest).map_err(|error| Fault::corrupt(what, error.to_string()))?;
    *rest = after;
    Ok(value)
}

pub(super) fn require_end(what: &str, rest: &[u8]) -> Result<(), Fault> {
    if rest.is_empty() { Ok(()) } else { Err(Fault::corrupt(what, "trailing bytes")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Record {
        old: u8,
        #[serde(with = "Since::<5>")]
        added: Option<u8>,
    }

    #[test]
    fn added_field_changes_the_bytes_only_once_it_is_used() {
        for (added, bytes) in [(None, &[1, 2, 7, 8][..]), (Some(9), &[5, 2, 7, 0, 8, 1, 9])] {
            let records = vec![Record { old: 7, added: None }, Record { old: 8, added }];
            assert_eq!(encode(&records).unwrap(), bytes);
            assert_eq!(decode::<Vec<Record>>("records", bytes).unwrap(), records);
        }
    }

    #[test]
    fn unknown_version_is_refused() {
        for version in [0, 2, 4, LATER_VERSIONS.end() + 1] {
            assert!(
                decode::<u8>("a number", &[version, 7]).unwrap_err().to_string().contains("unknown to this release")
            );
        }
    }
}
