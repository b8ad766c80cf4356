//! The journal of client operations and their outcomes, which both checkers read.
//!
//! Every written value and every counter increment is unique, so each change in the store identifies the operation that
//! made it.

use std::collections::{BTreeMap, BTreeSet};

pub type Key = String;
/// A key's value and the revision that wrote it.
pub type Version = (i64, String);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Put {
        key: Key,
        value: String,
    },
    /// Writes only if the key has the expected version. `None` means that the key must not exist.
    Cas {
        key: Key,
        expected: Option<Version>,
        value: String,
    },
    Delete {
        key: Key,
    },
    Add {
        key: Key,
        by: i64,
    },
    /// Writes all of `puts` if `key` has the expected version (as in `Cas`), and otherwise nothing.
    Txn {
        key: Key,
        expected: Option<Version>,
        puts: BTreeMap<Key, String>,
    },
    Read {
        key: Key,
    },
    /// Reads several keys at one revision.
    ReadMany {
        keys: BTreeSet<Key>,
    },
    /// Reads whatever the contacted member has applied.
    StaleRead {
        key: Key,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Written, at this revision.
    Written {
        revision: i64,
    },
    /// The condition did not hold, as of this revision.
    Refused {
        revision: i64,
    },
    /// The number of deleted keys. If it is not 0, `revision` is the delete's own.
    Deleted {
        revision: i64,
        count: u64,
    },
    Sum {
        revision: i64,
        value: i64,
    },
    /// The key's version as of this revision of the store.
    Value {
        revision: i64,
        version: Option<Version>,
    },
    /// Like `Value`, for several keys.
    Values {
        revision: i64,
        versions: BTreeMap<Key, Option<Version>>,
    },
    /// Definitely not applied (`applied: no`, or never sent).
    No,
    /// Possibly applied (`applied: unknown`, or no response).
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Op {
    /// `call` is the time before sending and `returned` the time after the response, in nanoseconds on one clock. If
    /// the outcome is unknown, `returned` is the time after which the operation can no longer happen because the member
    /// has died, or `u64::MAX` if there is none.
    pub call: u64,
    pub returned: u64,
    pub action: Action,
    pub answer: Answer,
}

impl Action {
    /// Returns the keys and values that this action would put, excluding counters.
    pub fn puts(&self) -> Vec<(&Key, &String)> {
        match self {
            Self::Put { key, value } | Self::Cas { key, value, .. } => vec![(key, value)],
            Self::Txn { puts, .. } => puts.iter().collect(),
            Self::Delete { .. }
            | Self::Add { .. }
            | Self::Read { .. }
            | Self::ReadMany { .. }
            | Self::StaleRead { .. } => Vec::new(),
        }
    }

    pub fn is_read(&self) -> bool {
        matches!(self, Self::Read { .. } | Self::ReadMany { .. } | Self::StaleRead { .. })
    }

    pub fn keys(&self) -> Vec<&Key> {
        match self {
            Self::Put { key, .. }
            | Self::Cas { key, .. }
            | Self::Delete { key }
            | Self::Add { key, .. }
            | Self::Read { key }
            | Self::StaleRead { key } => vec![key],
            Self::ReadMany { keys } => keys.iter().collect(),
            Self::Txn { key, puts, .. } => puts.keys().chain([key]).collect(),
        }
    }
}

impl Answer {
    /// Returns the store revision in the response.
    pub fn revision(&self) -> Option<i64> {
        match self {
            Self::Written { revision }
            | Self::Refused { revision }
            | Self::Deleted { revision, .. }
            | Self::Sum { revision, .. }
            | Self::Value { revision, .. }
            | Self::Values { revision, .. } => Some(*revision),
            Self::No | Self::Unknown => None,
        }
    }
}

/// The changes in each revision, as the store reports them. `None` is a delete.
pub type Log = BTreeMap<i64, BTreeMap<Key, Option<String>>>;

/// What the store held at some revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    pub revision: i64,
    pub keys: BTreeMap<Key, Version>,
}

impl State {
    pub fn empty() -> Self {
        Self { revision: 1, keys: BTreeMap::new() }
    }

    pub fn replay(&mut self, log: &Log) {
        for (revision, changes) in log.range(self.revision + 1..) {
            self.revision = *revision;
            for (key, value) in changes {
                match value {
                    Some(value) => self.keys.insert(key.clone(), (*revision, value.clone())),
                    None => self.keys.remove(key),
                };
            }
        }
    }
}
