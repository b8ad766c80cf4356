//! Selects the events of a revision that a watcher asked for.

use std::sync::Arc;
use tenure_model::{Event, EventKind, KeyRange, RevisionEvents};

/// Which kinds of events are wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kinds {
    pub puts: bool,
    pub deletes: bool,
}

impl Kinds {
    pub const ALL: Self = Self { puts: true, deletes: true };
}

/// A watcher's event filter.
#[derive(Debug, Clone)]
pub(super) struct EventFilter {
    /// The watched ranges, shared with history reads in progress.
    pub(super) targets: Arc<[KeyRange]>,
    pub(super) kinds: Kinds,
}

impl EventFilter {
    pub(super) fn select_events(&self, all: &RevisionEvents) -> Option<RevisionEvents> {
        let wants = |event: &Event| {
            self.matches_kind(event) && self.targets.iter().any(|target| target.contains_visible(&event.kv.key))
        };
        if all.events.iter().all(wants) {
            return (!all.events.is_empty()).then(|| all.clone());
        }
        let events: Arc<[Event]> = all.events.iter().filter(|event| wants(event)).cloned().collect();
        (!events.is_empty()).then_some(RevisionEvents { revision: all.revision, stamp: all.stamp.clone(), events })
    }

    pub(super) fn matches_kind(&self, event: &Event) -> bool {
        match event.kind {
            EventKind::Put => self.kinds.puts,
            EventKind::Delete(_) => self.kinds.deletes,
        }
    }
}
