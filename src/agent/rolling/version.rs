//! A configuration, and where it stands in the store's history. This module must not know what is done with it.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use tenure_client::internal::mirror::{State, Target};

/// How the instances know a version without its values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    /// The last revision that changed one of its keys. A restore brings earlier ones back.
    pub(crate) revision: Option<i64>,
    /// A hash of the template or of the prefixes, which need not be the same on all instances.
    pub(crate) source: u32,
}

/// The `mod_revision` of each key.
type KeyRevisions = BTreeMap<Vec<u8>, i64>;

/// The last read that has found a version.
#[derive(Debug, Clone)]
pub(crate) struct Origin {
    pub(super) store_revision: i64,
    pub(super) keys: Rc<KeyRevisions>,
}

impl Origin {
    pub(crate) fn new<'a>(state: &State, targets: impl IntoIterator<Item = &'a Target>) -> Self {
        let entries = targets.into_iter().flat_map(|target| state.list(target));
        let keys = entries.map(|(key, entry)| (key.to_vec(), entry.mod_revision));
        Self { store_revision: state.revision(), keys: Rc::new(keys.collect()) }
    }
}

/// A delete or a restore between a version and the newest one. Unlike a write, it leaves no trace once it is compacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Divergence {
    /// The last revision at which the store is known to have had the version. It is `None` if keys have gone back, so
    /// that the version is no longer part of the history.
    pub(super) after: Option<i64>,
    /// The folder of all keys that differ. A key's own name could be a secret's.
    pub(super) folder: String,
}

#[derive(Debug, Clone)]
pub(crate) struct Version<V> {
    pub(crate) value: V,
    pub(crate) change: Change,
    /// `None` for a cached version, and for a file that was there before the command.
    pub(crate) origin: Option<Origin>,
}

/// Two reads of the same version are equal.
impl<V: PartialEq> PartialEq for Version<V> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value && self.change == other.change
    }
}

impl<V: PartialEq> Version<V> {
    pub(super) fn count_keys(&self) -> Option<usize> {
        self.origin.as_ref().map(|origin| origin.keys.len())
    }

    /// Tells whoever waits that this version's revision does not prove that it has the present values. Returns `None` if
    /// only writes lie between this version and the newest, because those show in the keys' revisions.
    pub(super) fn find_divergence(&self, newest: Option<&Self>) -> Option<Divergence> {
        let until = self.origin.as_ref().map(|own| own.store_revision).or(self.change.revision).unwrap_or_default();
        let anywhere =
            |has_gone_back: bool| Divergence { after: (!has_gone_back).then_some(until), folder: String::new() };
        let Some(newest) = newest else { return Some(anywhere(false)) };
        if newest.value == self.value {
            return None;
        }
        let (Some(own), Some(read)) = (&self.origin, &newest.origin) else {
            return Some(anywhere(newest.change.revision < self.change.revision));
        };
        if read.store_revision < until {
            return Some(anywhere(true));
        }
        let is_unexplained = |key: &&Vec<u8>| match read.keys.get(*key) {
            Some(now) => *now <= until && own.keys.get(*key) != Some(now),
            None => true,
        };
        let keys = BTreeSet::from_iter(own.keys.keys().chain(read.keys.keys()).filter(is_unexplained));
        let has_gone_back = keys.iter().any(|key| own.keys.contains_key(*key) && read.keys.contains_key(*key));
        Some(Divergence { folder: find_common_folder(keys.first()?, keys.last()?), ..anywhere(has_gone_back) })
    }
}

fn find_common_folder(one: &[u8], other: &[u8]) -> String {
    let common = &one[..one.iter().zip(other).take_while(|(mine, theirs)| mine == theirs).count()];
    let text = common.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    text[..text.rfind('/').map_or(0, |at| at + 1)].to_owned()
}
