//! Entries in the API's JSON form. Each has `key` or `key_base64`, and `value` or `value_base64`, never both. A
//! masked entry has no value, which is not the same as an empty one.

use super::Error;
use serde::{Deserialize, Serialize};
use tenure_messages::data::from_text_or_base64;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    pub create_revision: i64,
    pub mod_revision: i64,
    pub version: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// A member says this only in an NDJSON listing, if it masks the value, or if the request has `Tenure-Secrets`.
    #[serde(rename = "secret", skip_serializing_if = "std::ops::Not::not")]
    pub is_secret: bool,
}

impl Entry {
    #[must_use]
    pub fn key_bytes(&self) -> Vec<u8> {
        from_text_or_base64(self.key.as_deref(), self.key_base64.as_deref())
    }

    /// Whether the member has left the value out because it is secret.
    #[must_use]
    pub fn is_masked(&self) -> bool {
        self.is_secret && self.value.is_none() && self.value_base64.is_none() && self.size.is_none()
    }

    /// Consul keeps an empty key for each folder. It is no setting.
    #[must_use]
    pub fn is_folder_marker(&self) -> bool {
        self.value.as_deref() == Some("") && self.key_bytes().ends_with(b"/")
    }

    /// Fails with a permission error if the entry is masked.
    pub fn require_unmasked(&self) -> Result<&Self, Error> {
        if self.is_masked() { Err(Error::from_masked_key(&self.key_bytes())) } else { Ok(self) }
    }

    /// This is empty for a masked entry, so call `require_unmasked` first.
    #[must_use]
    pub fn value_bytes(&self) -> Vec<u8> {
        from_text_or_base64(self.value.as_deref(), self.value_base64.as_deref())
    }

    /// Returns the value's size in bytes, even if the value itself was not sent.
    #[must_use]
    pub fn value_len(&self) -> u64 {
        self.size.unwrap_or_else(|| u64::try_from(self.value_bytes().len()).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_messages::data::bytes_to_json_field;

    #[test]
    fn keys_and_values_convert_as_text_or_base64() {
        let entry: Entry =
            serde_json::from_str(r#"{"key":"k","value_base64":"//8=","mod_revision":3,"new_member":1}"#).unwrap();
        assert_eq!(entry.key_bytes(), b"k");
        assert_eq!(entry.value_bytes(), b"\xff\xff");
        assert_eq!((entry.value_len(), entry.mod_revision), (2, 3));
        assert_eq!(bytes_to_json_field("value", b"\xff\xff"), ("value_base64".to_owned(), "//8=".to_owned()));
        assert_eq!(bytes_to_json_field("key", b"k"), ("key".to_owned(), "k".to_owned()));
        let listed: Entry = serde_json::from_str(r#"{"key":"k","size":70}"#).unwrap();
        assert_eq!(listed.value_len(), 70);
    }

    #[test]
    fn masked_entry_differs_from_an_empty_secret() {
        let parse = |text: &str| serde_json::from_str::<Entry>(text).unwrap();
        assert!(parse(r#"{"key":"k","secret":true,"value":""}"#).require_unmasked().is_ok());
        let masked = parse(r#"{"key":"k","secret":true}"#);
        assert!(masked.require_unmasked().unwrap_err().to_string().contains("k is secret"));
        assert!(parse(&serde_json::to_string(&masked).unwrap()).is_masked());
    }
}
