//! The operations for those who run the cluster: members, groups, namespaces, backups and diagnostics.

pub(crate) mod autopilot;
pub(crate) mod backups;
pub(crate) mod erasure;
pub(crate) mod groups;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod namespaces;
pub(crate) mod reports;
pub(crate) mod top;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

/// Returns the fields `NAME` and `NAME_base64` of a message. Only the first is set if the bytes are UTF-8.
fn to_text_or_base64(bytes: &[u8]) -> [Option<String>; 2] {
    let text = str::from_utf8(bytes).ok().map(str::to_owned);
    let base64 = text.is_none().then(|| BASE64_STANDARD.encode(bytes));
    [text, base64]
}
