//! Stores the notices that tell an idle group from one whose backup has stalled. One object has those of all groups, so
//! that an idle group uploads nothing.
//!
//! The objects are `idle/NUMBER.json` in the folder of group 0. Invariants: the one with the highest number has all
//! that the others say. They hold only indexes and times, which the names of other objects show too, so they are not
//! encrypted. This module must not know when a group is idle.

use super::error::BackupError;
use super::location::Place;
use super::names::parse_name_numbers;
use std::collections::BTreeSet;
use tenure_model::backup_periods::IdleNotices;

/// How often the folder is listed, if its newest object is replaced and deleted before it can be read.
const TRIES: usize = 3;

pub(super) fn object_name(folder: &str, number: u64) -> String {
    format!("{folder}/{number:020}.json")
}

pub(super) async fn list_numbers(place: &Place, folder: &str) -> Result<BTreeSet<u64>, BackupError> {
    let mut numbers = BTreeSet::new();
    let add = |name: &str, _| numbers.extend(parse_name_numbers(name, ".json").map(|[number]| number));
    place.list(folder, None, add).await?;
    Ok(numbers)
}

/// Returns the highest number, or 0, and the notices. A damaged object counts as empty, which only shortens the
/// periods.
pub(super) async fn fetch(place: &Place, folder: &str) -> Result<(u64, IdleNotices), BackupError> {
    for _ in 0..TRIES {
        let Some(number) = list_numbers(place, folder).await?.pop_last() else { break };
        if let Some(bytes) = place.get(&object_name(folder, number)).await? {
            return Ok((number, serde_json::from_slice(&bytes).unwrap_or_default()));
        }
    }
    Ok(Default::default())
}

/// Returns false if the number is taken, as it is after an earlier leader's late upload.
pub(super) async fn put(place: &Place, folder: &str, number: u64, notices: &IdleNotices) -> Result<bool, BackupError> {
    let name = object_name(folder, number);
    let text = serde_json::to_vec(notices).map_err(|error| BackupError::store(&name, error))?;
    Ok(place.put_if_absent(&name, text.into()).await?.is_none())
}
