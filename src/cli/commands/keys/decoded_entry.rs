//! Gives the planner the entries of a listing.

use crate::client::Entry;
use tenure_service::planner::KeyState;

/// An entry with its value as bytes, for the planner.
pub(in crate::commands) struct DecodedEntry<'a> {
    entry: &'a Entry,
    /// `None` if the member has left it out.
    value: Option<Vec<u8>>,
}

impl<'a> DecodedEntry<'a> {
    pub(in crate::commands) fn new(entry: &'a Entry) -> Self {
        Self { entry, value: (entry.value.is_some() || entry.value_base64.is_some()).then(|| entry.value_bytes()) }
    }

    pub(in crate::commands) fn to_state(&self) -> KeyState<'_> {
        let Entry { content_type, lease, is_secret, .. } = self.entry;
        let (value, content_type) = (self.value.as_deref(), content_type.as_deref());
        KeyState { value, content_type, has_lease: lease.is_some(), is_secret: *is_secret, is_promoted: false }
    }
}
