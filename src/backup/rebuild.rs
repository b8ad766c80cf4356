//! The state of any moment: the newest image before it, and the log from there on.

use super::catalog::{self, Catalog, Segment};
use super::error::BackupError;
use super::place::Place;
use super::proof;
use super::seal::Seal;
use super::segment;
use crate::env::{TaskSet, moment};
use crate::machine::Machines;
use crate::model::{Fault, Revision};
use crate::raft::{Replayed, replay_entry};
use crate::storage::sled::SledEngine;
use crate::storage::wal::WalEntry;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Parts of the log that are fetched ahead of what is applied.
const SEGMENTS_AHEAD: usize = 8;
/// How often it is begun anew because parts were merged meanwhile.
const TRIES: usize = 3;

/// What is to be built.
#[derive(Debug, Clone)]
pub struct Wanted {
    pub place: Place,
    pub key_file: Option<PathBuf>,
    /// `None`: the only one there.
    pub cluster: Option<u64>,
    /// Log time; `None`: the newest state.
    pub at_ms: Option<u64>,
    /// Only this one, which becomes a store of its own.
    pub namespace: Option<String>,
}

/// What was built.
#[derive(Debug)]
pub struct Rebuilt {
    pub machines: Machines,
    pub cluster: u64,
    pub moment: Moment,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    pub revision: Revision,
    /// Log time of the last entry that is in it.
    pub at_ms: u64,
    /// Log entries applied to the image.
    pub entries: u64,
}

/// The clusters that have backups there, each with what there is of it.
///
/// # Errors
/// If the store does not answer.
pub async fn clusters(place: &Place) -> Result<Vec<(u64, Catalog)>, BackupError> {
    let mut found = Vec::new();
    for name in place.top().await? {
        let Some(id) = u64::from_str_radix(&name, 16).ok().filter(|id| catalog::cluster(*id) == name) else { continue };
        let catalog = Catalog::of(&place.list(&catalog::group(&name)).await?);
        if catalog != Catalog::default() {
            found.push((id, catalog));
        }
    }
    Ok(found)
}

async fn choose(wanted: &Wanted) -> Result<(u64, Catalog), BackupError> {
    let shown = wanted.place.shown();
    let mut found = clusters(&wanted.place).await?;
    if let Some(id) = wanted.cluster {
        found.retain(|(known, _)| *known == id);
    }
    match found.len() {
        0 => Err(BackupError::Wanted(match wanted.cluster {
            Some(id) => format!("{shown} has no backups of a cluster {id:x}"),
            None => format!("{shown} has no backups"),
        })),
        1 => Ok(found.remove(0)),
        _ => {
            let each = found.iter().map(|(id, catalog)| format!("{id:x} (until {})", moment(catalog.newest_ms())));
            let each: Vec<String> = each.collect();
            Err(BackupError::Wanted(format!(
                "{shown} has backups of several clusters, choose one with --cluster: {}",
                each.join(", ")
            )))
        }
    }
}

/// Builds the state, with `dir` for what it needs on disk meanwhile and as long as the state is used.
///
/// # Errors
/// If there is no such moment in the backup, or it is damaged.
pub async fn rebuild(wanted: &Wanted, dir: &Path, tasks: &TaskSet) -> Result<Rebuilt, BackupError> {
    for _ in 1..TRIES {
        match try_to_rebuild(wanted, dir, tasks).await {
            Err(BackupError::Gone(_)) => {}
            settled => return settled,
        }
    }
    try_to_rebuild(wanted, dir, tasks).await
}

async fn try_to_rebuild(wanted: &Wanted, dir: &Path, tasks: &TaskSet) -> Result<Rebuilt, BackupError> {
    let (cluster, catalog) = choose(wanted).await?;
    let (name, place) = (catalog::cluster(cluster), &wanted.place);
    let seal = Seal::open(wanted.key_file.as_deref(), place, &name, false).await?;
    let group = catalog::group(&name);
    let image = catalog.image_for(wanted.at_ms).ok_or_else(|| no_such_moment(&catalog, wanted.at_ms))?;
    let file = proof::fetch((place, &seal), &group, image, (dir, tasks)).await?;
    let engine = SledEngine::fresh(&dir.join("history"))?;
    let loaded = tasks.blocking(move || proof::load(&file, Arc::new(engine))).await;
    let mut machines = loaded.unwrap_or_else(panicked)?;
    let mut found = Moment { revision: image.revision, at_ms: image.at_ms, entries: 0 };

    let fetched = catalog.chain(image.index).into_iter().map(|segment| fetch((place, &seal), &group, segment));
    let mut fetched = stream::iter(fetched).buffered(SEGMENTS_AHEAD);
    while let Some(entries) = fetched.next().await {
        let (entries, at_ms) = (entries?, wanted.at_ms);
        let applied = tasks.blocking(move || apply(machines, entries, at_ms)).await;
        let (built, count, ended) = applied.unwrap_or_else(panicked)?;
        machines = built;
        found.entries += count;
        if ended {
            break;
        }
    }
    let view = machines.reader().view();
    (found.revision, found.at_ms) = (view.revision(), view.now_ms());
    if let Some(name) = &wanted.namespace {
        machines = machines.only(name).map_err(|rejection| BackupError::Wanted(rejection.to_string()))?;
    }
    Ok(Rebuilt { machines, cluster, moment: found })
}

pub(super) fn panicked<T>() -> Result<T, Fault> {
    Err(Fault::Invariant("work on a backup panicked".to_owned()))
}

fn no_such_moment(catalog: &Catalog, at_ms: Option<u64>) -> BackupError {
    let (Some(at_ms), Some(oldest)) = (at_ms, catalog.images.first()) else {
        return BackupError::Wanted("there is no whole image yet".to_owned());
    };
    if at_ms < oldest.at_ms {
        return BackupError::Wanted(format!("the backups begin at {}", moment(oldest.at_ms)));
    }
    let before = catalog.images.iter().filter(|image| image.at_ms <= at_ms).map(|image| catalog.reach(image).1).max();
    let after = catalog.images.iter().map(|image| image.at_ms).filter(|image_ms| *image_ms > at_ms).min();
    let [before, after] = [before, after].map(|at_ms| at_ms.map_or("the end".to_owned(), moment));
    BackupError::Wanted(format!("a part of the log is missing there: choose {before} or before, or {after} or after"))
}

/// The entries of one part of the log.
pub(super) async fn fetch(
    (place, seal): (&Place, &Seal),
    group: &str,
    segment: &Segment,
) -> Result<Vec<WalEntry>, BackupError> {
    let bare = format!("{group}/{}", segment.name());
    let name = Seal::named(bare, segment.is_sealed);
    let bytes = place.get(&name).await?.ok_or_else(|| BackupError::Gone(name.clone()))?;
    if !segment.is_sealed {
        return segment::decode(&name, bytes);
    }
    let mut opened = Vec::new();
    let read = seal.opening(&name, true, &*bytes)?.read_to_end(&mut opened);
    read.map_err(|why| BackupError::damaged(&name, why))?;
    segment::decode(&name, Bytes::from(opened))
}

/// Applies what is not in the state yet and is not later than `at_ms`. True if that was reached.
fn apply(mut machines: Machines, entries: Vec<WalEntry>, at_ms: Option<u64>) -> Result<(Machines, u64, bool), Fault> {
    let mut count = 0;
    for WalEntry { index, bytes } in entries {
        if machines.applied().is_some_and(|applied| index <= applied.index) {
            continue;
        }
        match replay_entry(&mut machines, &bytes, at_ms)? {
            Replayed::Applied => count += 1,
            Replayed::Later => return Ok((machines, count, true)),
            Replayed::Restores => {
                let why =
                    "a backup was put in the place of the state then: choose a time before that, or some minutes later";
                return Err(Fault::Invariant(why.to_owned()));
            }
        }
    }
    Ok((machines, count, false))
}
