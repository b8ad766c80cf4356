//! Empty files that mark the proposals in the log which must not be applied. It must not know why.

use super::SnapshotStore;
use tenure_model::Fault;

const PREFIX: &str = "VOID-";

fn format_name(index: u64, position: usize) -> String {
    format!("{PREFIX}{index}-{position}")
}

fn parse_name(name: &str) -> Option<(u64, usize)> {
    let (index, position) = name.strip_prefix(PREFIX)?.split_once('-')?;
    Some((index.parse().ok()?, position.parse().ok()?))
}

impl SnapshotStore {
    /// Returns the index of each marked proposal's log entry, and its position there.
    pub fn list_voided(&self) -> Result<Vec<(u64, usize)>, Fault> {
        Ok(self.inner.list_file_names()?.iter().filter_map(|name| parse_name(name)).collect())
    }

    /// Durably marks a proposal, or removes its marker.
    pub fn set_voided(&self, index: u64, position: usize, is_voided: bool) -> Result<(), Fault> {
        self.set_marker(&format_name(index, position), is_voided)
    }
}
