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
use tenure_model::Fault;

/// How many namespaces an error lists for each state.
const SHOWN_NAMESPACES_MAX: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OccurrenceChoice {
    /// Fail if they differ.
    Obvious,
    /// The oldest is 1.
    Number(usize),
    Last,
    /// The time was given as an age. That decides if it can, and otherwise this is like `Obvious`.
    ByAge,
}

type State = (Rebuilt, RestoreSummary);

/// `catalog` is that of group 0. `rebuild` takes the value of `Rebuilder::rank`, and a directory.
pub(super) async fn rebuild_chosen(
    request: &RestoreRequest,
    catalog: &Catalog,
    dir: &Path,
    rebuild: impl AsyncFn(Option<usize>, &Path) -> Result<State, BackupError>,
) -> Result<State, BackupError> {
    let Some(at_ms) = request.at_ms else { return rebuild(None, dir).await };
    let occurrences = catalog.list_occurrences(at_ms, request.now_ms);
    if occurrences.len() == 1 || find_by_age(request, catalog, at_ms).is_some() {
        return rebuild(None, dir).await;
    }
    let choices: Vec<_> = occurrences.into_iter().map(|found| Some(catalog.rank_occurrence(found))).collect();
    let (time, count) = (format_timestamp(at_ms), choices.len());
    let number = match request.occurrence {
        OccurrenceChoice::Number(number) => Some(number),
        OccurrenceChoice::Obvious | OccurrenceChoice::ByAge => None,
        OccurrenceChoice::Last => Some(count),
    };
    if let Some(number) = number {
        let unknown = || BackupError::Wanted(format!("--occurrence must be from 1 to {count} for {time}"));
        return rebuild(*choices.get(number.wrapping_sub(1)).ok_or_else(unknown)?, dir).await;
    }

    let (mut revisions, mut last, mut refusals) = (Vec::new(), None, Vec::new());
    for (number, choice) in (1..).zip(choices) {
        // Only one state is in memory at a time.
        drop(last.take());
        let dir = dir.join(format!("occurrence-{number}"));
        std::fs::create_dir_all(&dir).map_err(|error| BackupError::store(&dir.display().to_string(), error))?;
        last = match rebuild(choice, &dir).await {
            Err(BackupError::Wanted(why)) => {
                refusals.push(why);
                None
            }
            rebuilt => Some(rebuilt?),
        };
        let namespaces = last.iter().flat_map(|(_, summary)| &summary.namespaces);
        revisions.push(Vec::from_iter(namespaces.map(|of| format!("{} at revision {}", of.name, of.revision))));
    }
    if refusals.len() == count {
        return Err(BackupError::Wanted(refusals.swap_remove(count - 1)));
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

fn find_by_age(request: &RestoreRequest, catalog: &Catalog, at_ms: u64) -> Option<Target> {
    let is_age = request.occurrence == OccurrenceChoice::ByAge && request.at_ms == Some(at_ms);
    catalog.find_by_age(at_ms).filter(|_| is_age)
}

impl Rebuilder<'_> {
    /// A group notices a step at its own moment, and may have other voters, so its occurrences can differ from group 0's.
    pub(super) fn choose_target(&self, catalog: &Catalog, at_ms: u64) -> Result<Target, BackupError> {
        if let Some(target) = find_by_age(self.request, catalog, at_ms).filter(|_| self.rank.is_none()) {
            return Ok(target);
        }
        let found = catalog.list_occurrences(at_ms, self.request.now_ms);
        let within = match (self.rank, self.request.occurrence) {
            (Some(rank), _) => found.iter().min_by_key(|one| catalog.rank_occurrence(**one).abs_diff(rank)),
            (None, OccurrenceChoice::Number(number)) => found.get(number.wrapping_sub(1)).or(found.last()),
            (None, OccurrenceChoice::Last) => found.last(),
            (None, OccurrenceChoice::Obvious | OccurrenceChoice::ByAge) => found.last().filter(|_| found.len() == 1),
        };
        // With `Wanted`, the restore would go on without this group.
        let within = *within.ok_or_else(|| {
            let (time, count) = (format_timestamp(at_ms), found.len());
            Fault::Invariant(format!(
                "the clock was changed, so {time} can mean several states of one Raft group. Choose one with \
                 --occurrence, from 1 for the oldest to {count}"
            ))
        })?;
        Ok(Target { at_ms, within })
    }
}
