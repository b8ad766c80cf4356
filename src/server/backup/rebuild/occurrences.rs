//! Decides which state a time means if the clock was changed, so that it can mean several.
//!
//! Invariant: unless the user has chosen one, all of them are rebuilt, and must be the same. This module must not know how
//! a state is rebuilt.

use super::summary::RestoreSummary;
use super::{Rebuilder, Rebuilt, RestoreRequest};
use crate::catalog::{Catalog, Target};
use crate::error::BackupError;
use std::path::Path;
use tenure_env::format_timestamp;

/// How many namespaces an error lists for each state.
const SHOWN_NAMESPACES_MAX: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OccurrenceChoice {
    /// Fail if they differ.
    Obvious,
    /// The oldest is 1.
    Number(usize),
    Last,
}

type State = (Rebuilt, RestoreSummary);

/// `catalog` is that of group 0. `rebuild` takes the value of `Rebuilder::later_setbacks`, and a directory.
pub(super) async fn rebuild_chosen(
    request: &RestoreRequest,
    catalog: &Catalog,
    dir: &Path,
    rebuild: impl AsyncFn(usize, &Path) -> Result<State, BackupError>,
) -> Result<State, BackupError> {
    let Some(at_ms) = request.at_ms else { return rebuild(0, dir).await };
    let occurrences = catalog.list_occurrences(at_ms, request.now_ms);
    let choices: Vec<usize> = occurrences.into_iter().map(|found| catalog.count_later_setbacks(found)).collect();
    let (time, count) = (format_timestamp(at_ms), choices.len());
    let number = match request.occurrence {
        OccurrenceChoice::Number(number) => Some(number),
        OccurrenceChoice::Obvious if count > 1 => None,
        OccurrenceChoice::Obvious | OccurrenceChoice::Last => Some(count),
    };
    if let Some(number) = number {
        let unknown = || BackupError::Wanted(format!("--occurrence must be from 1 to {count} for {time}"));
        return rebuild(*choices.get(number.wrapping_sub(1)).ok_or_else(unknown)?, dir).await;
    }

    let (mut revisions, mut last) = (Vec::new(), None);
    for (number, choice) in (1..).zip(choices) {
        // Only one state is in memory at a time.
        drop(last.take());
        let dir = dir.join(format!("occurrence-{number}"));
        std::fs::create_dir_all(&dir).map_err(|error| BackupError::store(&dir.display().to_string(), error))?;
        last = match rebuild(choice, &dir).await {
            Err(BackupError::Wanted(_)) => None,
            rebuilt => Some(rebuilt?),
        };
        let namespaces = last.iter().flat_map(|(_, summary)| &summary.namespaces);
        revisions.push(Vec::from_iter(namespaces.map(|of| format!("{} at revision {}", of.name, of.revision))));
    }
    last.filter(|_| revisions.iter().all(|other| *other == revisions[0])).ok_or_else(|| {
        let states: Vec<String> =
            (1..).zip(&revisions).map(|(number, own)| describe_state(number, own, &revisions)).collect();
        BackupError::Wanted(format!(
            "the clock was changed, so {time} can mean several states. Choose one with --occurrence: {}",
            states.join(", ")
        ))
    })
}

/// Names the revisions in which one state differs from the others.
fn describe_state(number: usize, own: &[String], all: &[Vec<String>]) -> String {
    let differing = own.iter().filter(|revision| !all.iter().all(|other| other.contains(revision)));
    let shown: Vec<&str> = differing.take(SHOWN_NAMESPACES_MAX).map(String::as_str).collect();
    match (own, &shown[..]) {
        ([], _) => format!("{number} (not in the backups)"),
        (_, []) => format!("{number} (with fewer namespaces)"),
        _ => format!("{number} ({})", shown.join(", ")),
    }
}

impl Rebuilder<'_> {
    /// Each group notices a step at its own moment, so near one it may have other occurrences than group 0.
    pub(super) fn choose_target(&self, catalog: &Catalog, at_ms: u64) -> Target {
        let occurrences = catalog.list_occurrences(at_ms, self.request.now_ms).into_iter();
        let nearest =
            occurrences.min_by_key(|found| catalog.count_later_setbacks(*found).abs_diff(self.later_setbacks));
        Target { at_ms, within: nearest.unwrap_or_default() }
    }
}
