//! Rebuilds the state at any moment from the newest image before it and the log after that image.

mod groups;

use super::catalog::{self, Catalog, Image, Segment, list_cluster_ids};
use super::encryption::Seal;
use super::error::BackupError;
use super::location::Place;
use super::segment::SegmentContent;
use super::verify;
use crate::env::{TaskSet, format_timestamp};
use crate::machine::Machines;
use crate::model::group::{GROUP_0, GroupId};
use crate::model::namespace::DEFAULT_NAME;
use crate::model::{Fault, Revision};
use crate::raft::{Replayed, find_adoption_time, replay_entry};
use crate::storage::sled::SledEngine;
use crate::storage::wal::WalEntry;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How many segments are fetched at once. `AHEAD_BYTES` roughly limits their total size.
const SEGMENTS_AHEAD: usize = 64;
const AHEAD_BYTES: u64 = 64 << 20;
/// How many times a rebuild is attempted if segments are merged while it runs.
const TRIES: usize = 3;

/// Which state to rebuild, and from where.
#[derive(Debug, Clone)]
pub struct RebuildRequest {
    pub place: Place,
    pub key_file: Option<PathBuf>,
    /// The cluster's id. `None` selects the only cluster in the backup.
    pub cluster: Option<u64>,
    /// The log time to restore to. `None` selects the newest state.
    pub at_ms: Option<u64>,
    /// If set, only this namespace is rebuilt, as a store of its own.
    pub namespace: Option<String>,
}

/// The result of a rebuild.
#[derive(Debug)]
pub struct Rebuilt {
    pub machines: Machines,
    pub cluster: u64,
    pub moment: RestorePoint,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestorePoint {
    pub revision: Revision,
    /// The log time of the last entry in the state.
    pub at_ms: u64,
    /// The number of log entries that were applied on top of the image.
    pub entries: u64,
}

/// Returns the id and group 0's catalog of each cluster that has backups in `place`.
///
/// # Errors
/// If the store does not respond.
pub async fn fetch_all_catalogs(place: &Place) -> Result<Vec<(u64, Catalog)>, BackupError> {
    fetch_catalogs(place, list_cluster_ids(place).await?).await
}

async fn fetch_catalogs(place: &Place, ids: Vec<u64>) -> Result<Vec<(u64, Catalog)>, BackupError> {
    let mut found = Vec::new();
    for id in ids {
        let catalog = Catalog::fetch(place, &catalog::group_folder(&catalog::cluster_folder(id), GROUP_0)).await?;
        if !catalog.images.is_empty() || !catalog.segments.is_empty() {
            found.push((id, catalog));
        }
    }
    Ok(found)
}

async fn select_cluster_catalog(wanted: &RebuildRequest) -> Result<(u64, Catalog), BackupError> {
    let shown = wanted.place.display_name();
    let mut found = match wanted.cluster {
        Some(id) => fetch_catalogs(&wanted.place, vec![id]).await?,
        None => fetch_all_catalogs(&wanted.place).await?,
    };
    match found.len() {
        0 => Err(BackupError::Wanted(match wanted.cluster {
            Some(id) => format!("{shown} has no backups of cluster {id:x}"),
            None => format!("{shown} has no backups"),
        })),
        1 => Ok(found.remove(0)),
        _ => {
            let each = found
                .iter()
                .map(|(id, catalog)| format!("{id:x} (until {})", format_timestamp(catalog.newest_log_time_ms())));
            let each: Vec<String> = each.collect();
            Err(BackupError::Wanted(format!(
                "{shown} has backups of several clusters; choose one with --cluster: {}",
                each.join(", ")
            )))
        }
    }
}

/// Rebuilds the state. `dir` holds working files, which are needed for as long as the state is in use.
///
/// # Errors
/// If the backup does not cover that moment, or is damaged.
pub async fn rebuild(wanted: &RebuildRequest, dir: &Path, tasks: &TaskSet) -> Result<Rebuilt, BackupError> {
    let rebuilt = rebuild_groups(wanted, wanted.namespace.as_deref(), dir, tasks).await?;
    let Some(name) = &wanted.namespace else { return Ok(rebuilt) };
    // These are backups of a whole cluster, so `extract_namespace` must not fall back to the only store.
    if name != DEFAULT_NAME && rebuilt.machines.reader().view().find_namespace_id(name).is_none() {
        let time = format_timestamp(wanted.at_ms.unwrap_or(rebuilt.moment.at_ms));
        return Err(BackupError::Wanted(format!(
            "the namespace {name} did not exist at {time}, so nothing was restored. Choose another time with --at"
        )));
    }
    let extracted = rebuilt.machines.extract_namespace(name);
    Ok(Rebuilt { machines: extracted.map_err(|rejection| BackupError::Wanted(rejection.to_string()))?, ..rebuilt })
}

/// Like `rebuild`, but it extracts no namespace. With `only`, the state may lack the other groups' other namespaces.
pub(crate) async fn rebuild_groups(
    wanted: &RebuildRequest,
    only: Option<&str>,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<Rebuilt, BackupError> {
    for _ in 1..TRIES {
        match Box::pin(try_to_rebuild(wanted, only, dir, tasks)).await {
            Err(BackupError::Gone(_)) => {}
            settled => return settled,
        }
    }
    Box::pin(try_to_rebuild(wanted, only, dir, tasks)).await
}

async fn try_to_rebuild(
    wanted: &RebuildRequest,
    only: Option<&str>,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<Rebuilt, BackupError> {
    let (cluster, catalog) = select_cluster_catalog(wanted).await?;
    let rebuilder = Rebuilder { wanted, cluster, dir, tasks };
    let mut state = rebuilder.rebuild_group(GROUP_0, &catalog, wanted.at_ms, dir).await?;
    rebuilder.add_other_groups(&mut state, only).await?;
    rebuilder.warn_about_early_ends(&state, only);
    Ok(Rebuilt { machines: state.machines, cluster, moment: state.moment })
}

struct Rebuilder<'a> {
    wanted: &'a RebuildRequest,
    cluster: u64,
    dir: &'a Path,
    tasks: &'a TaskSet,
}

struct GroupState {
    machines: Machines,
    moment: RestorePoint,
    /// The log time at which the replay had to stop, because a namespace moved in.
    stopped_at_ms: Option<u64>,
    /// The groups in this state whose backups were replayed to their end, each with the log time of that end.
    ends: BTreeMap<GroupId, u64>,
}

impl Rebuilder<'_> {
    async fn rebuild_group(
        &self,
        id: GroupId,
        catalog: &Catalog,
        at_ms: Option<u64>,
        dir: &Path,
    ) -> Result<GroupState, BackupError> {
        let Self { wanted: RebuildRequest { place, key_file, .. }, tasks, .. } = *self;
        let name = catalog::cluster_folder(self.cluster);
        let group = catalog::group_folder(&name, id);
        let image = catalog.find_image_for_time(at_ms).ok_or_else(|| uncovered_time_error(catalog, at_ms))?;
        let seal = Seal::load_keys_for_image(Some(image), key_file.as_deref(), place, &name, id, false).await?;
        if let Some(weakness) = seal.weak_key_warning.as_ref().filter(|_| id == GROUP_0) {
            place.warn(weakness);
        }
        if let Some(gap) = describe_log_gap(catalog, image).filter(|_| at_ms.is_none()) {
            place.warn(&if id == GROUP_0 { gap } else { format!("group {id}: {gap}") });
        }
        let file = verify::download_image(place, &seal, &group, image, dir, tasks).await?;
        let engine = SledEngine::wipe_and_open(&dir.join("history"))?;
        let loaded = tasks.run_blocking(move || verify::load_image(&file, Arc::new(engine))).await;
        let mut machines = loaded.unwrap_or_else(panic_fault)?;
        let (mut entries, mut stopped_at_ms, mut is_at_end) = (0, None, true);

        let chain: Vec<Segment> = catalog.contiguous_segments_after(image.index).into_iter().cloned().collect();
        let mut fetched = fetch_segments(place, &seal, &group, &chain);
        while let Some(content) = fetched.next().await {
            let logged = content?.entries;
            let applied = tasks.run_blocking(move || replay_entries(machines, logged, at_ms)).await;
            let applied = applied.unwrap_or_else(panic_fault)?;
            (machines, entries) = (applied.machines, entries + applied.count);
            if let Some(ReplayEnd::Move { at_ms }) = applied.end {
                let time = format_timestamp(at_ms);
                place.warn(&format!(
                    "group {id} is restored only up to {time}, when a namespace moved in. A time after its next image \
                     restores all of it"
                ));
                stopped_at_ms = Some(at_ms.saturating_sub(1));
            }
            if applied.end.is_some() {
                is_at_end = false;
                break;
            }
        }
        let view = machines.reader().view();
        let moment = RestorePoint { revision: view.revision(), at_ms: view.now_ms(), entries };
        let ends = is_at_end.then_some((id, moment.at_ms)).into_iter().collect();
        Ok(GroupState { machines, moment, stopped_at_ms, ends })
    }
}

pub(super) fn panic_fault<T>() -> Result<T, Fault> {
    Err(Fault::Invariant("work on a backup panicked".to_owned()))
}

pub(crate) fn uncovered_time_error(catalog: &Catalog, at_ms: Option<u64>) -> BackupError {
    let first_ms = catalog.images.first().and_then(|oldest| catalog.first_restorable_ms(oldest));
    let (Some(at_ms), Some(first_ms)) = (at_ms, first_ms) else {
        return BackupError::Wanted("there is no full image yet".to_owned());
    };
    if at_ms < first_ms {
        return BackupError::Wanted(format!("the backups begin at {}", format_timestamp(first_ms)));
    }
    let before = catalog
        .images
        .iter()
        .filter(|image| image.at_ms <= at_ms)
        .map(|image| catalog.last_restorable_entry(image).1)
        .max();
    let after = catalog.images.iter().map(|image| image.at_ms).filter(|image_ms| *image_ms > at_ms).min();
    let [before, after] = [before, after].map(|at_ms| at_ms.map_or("the end".to_owned(), format_timestamp));
    BackupError::Wanted(format!(
        "part of the log is missing at that time: choose {before} or earlier, or {after} or later"
    ))
}

/// Returns a warning if the log continues after a gap, at which a restore from this image would stop.
pub(super) fn describe_log_gap(catalog: &Catalog, image: &Image) -> Option<String> {
    let (reached, reached_ms) = catalog.last_restorable_entry(image);
    let last = catalog.segments.last().filter(|last| last.last > reached)?;
    let (from, until) = (format_timestamp(reached_ms), format_timestamp(last.at_ms));
    Some(format!(
        "part of the log is missing, so the newest restorable state is from {from}, although writes continued until \
         {until}"
    ))
}

/// Fetches log segments, several at once, and yields them in order.
pub(super) fn fetch_segments<'a>(
    place: &'a Place,
    seal: &'a Seal,
    group: &'a str,
    segments: &'a [Segment],
) -> impl Stream<Item = Result<SegmentContent, BackupError>> + Unpin + Send + 'a {
    let batches = segments.chunks(SEGMENTS_AHEAD * 16).map(move |batch| {
        let largest = batch.iter().map(|segment| segment.bytes).fold(1, u64::max);
        let ahead = usize::try_from(AHEAD_BYTES / largest).unwrap_or(usize::MAX).clamp(1, SEGMENTS_AHEAD);
        stream::iter(batch).map(move |segment| fetch_segment(place, seal, group, segment)).buffered(ahead)
    });
    stream::iter(batches).flatten().boxed()
}

pub(super) async fn fetch_segment(
    place: &Place,
    seal: &Seal,
    group: &str,
    segment: &Segment,
) -> Result<SegmentContent, BackupError> {
    let bare = format!("{group}/{}", segment.object_name());
    let name = catalog::with_encryption_suffix(bare, segment.is_sealed);
    let bytes = place.get(&name).await?.ok_or_else(|| BackupError::Gone(name.clone()))?;
    decrypt_and_decode_segment(seal, &name, bytes)
}

pub(super) fn decrypt_and_decode_segment(seal: &Seal, name: &str, bytes: Bytes) -> Result<SegmentContent, BackupError> {
    if !name.ends_with(catalog::ENCRYPTED_SUFFIX) {
        return SegmentContent::decode(name, bytes);
    }
    let mut opened = Vec::new();
    seal.decrypting_reader(name, true, &*bytes)?
        .read_to_end(&mut opened)
        .map_err(|why| BackupError::damaged(name, why))?;
    SegmentContent::decode(name, Bytes::from(opened))
}

struct ReplayOutcome {
    machines: Machines,
    count: u64,
    /// `None` if all entries were applied.
    end: Option<ReplayEnd>,
}

#[derive(Clone, Copy)]
enum ReplayEnd {
    TimeReached,
    /// The next entry adopts a namespace, whose data is not in the log.
    Move {
        at_ms: u64,
    },
}

/// Applies the entries that are not in the state yet, up to log time `at_ms`.
fn replay_entries(mut machines: Machines, entries: Vec<WalEntry>, at_ms: Option<u64>) -> Result<ReplayOutcome, Fault> {
    let mut count = 0;
    for WalEntry { index, bytes } in entries {
        if machines.applied().is_some_and(|applied| index <= applied.index) {
            continue;
        }
        match replay_entry(&mut machines, &bytes, at_ms)? {
            Replayed::Applied => count += 1,
            Replayed::Later => return Ok(ReplayOutcome { machines, count, end: Some(ReplayEnd::TimeReached) }),
            Replayed::Restores => {
                if let Some(at_ms) = find_adoption_time(&bytes) {
                    return Ok(ReplayOutcome { machines, count, end: Some(ReplayEnd::Move { at_ms }) });
                }
                let why = "a backup was restored at that time: choose an earlier time, or one a few minutes later";
                return Err(Fault::Invariant(why.to_owned()));
            }
        }
    }
    Ok(ReplayOutcome { machines, count, end: None })
}
