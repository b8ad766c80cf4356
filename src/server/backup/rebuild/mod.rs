//! Rebuilds the state at any moment from the newest image before it and the log after that image.

mod groups;
mod images;
mod occurrences;
pub mod summary;

pub use self::occurrences::OccurrenceChoice;
use self::summary::{Ending, GroupMoment, RestoreSummary};
use super::catalog::{Catalog, Image, Segment, Target, list_cluster_ids};
use super::encryption::Seal;
use super::error::BackupError;
use super::location::Place;
use super::names;
use super::segment::SegmentContent;
use super::timeline::{self, Timeline, TimelineChoice};
use super::verify;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_env::{TaskSet, format_timestamp};
use tenure_machine::Machines;
use tenure_model::backup_periods::Period;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Fault, NamespaceId, Revision};
use tenure_raft::{Replayed, find_adoption_time, log_time, replay_entry};
use tenure_storage::mutant::PlantedBug;
use tenure_storage::wal::WalEntry;

/// How many segments are fetched at once. `AHEAD_BYTES` roughly limits their total size.
const SEGMENTS_AHEAD: usize = 64;
const AHEAD_BYTES: u64 = 64 << 20;
/// How many times a rebuild is attempted if segments are merged while it runs.
const TRIES: usize = 3;

/// Which state to rebuild, and from where.
#[derive(Debug, Clone)]
pub struct RestoreRequest {
    pub place: Place,
    pub key_file: Option<PathBuf>,
    /// The cluster's id. `None` selects the only cluster in the backup.
    pub cluster: Option<u64>,
    /// The time of day to restore to. `None` selects the newest state.
    pub at_ms: Option<u64>,
    pub occurrence: OccurrenceChoice,
    /// The current time of day. Up to then, the store's clock may have gone on after its last write.
    pub now_ms: u64,
    /// If set, only this namespace is rebuilt, as a store of its own.
    pub namespace: Option<String>,
    pub timeline: TimelineChoice,
    /// Counts the bytes of images and log that have been applied.
    pub bytes_done: Arc<AtomicU64>,
}

impl RestoreRequest {
    /// Selects the newest state of the only cluster in `place`.
    #[must_use]
    pub fn new(place: Place, key_file: Option<PathBuf>) -> Self {
        let (timeline, bytes_done) = (TimelineChoice::Obvious, Arc::default());
        let (occurrence, now_ms) = (OccurrenceChoice::Obvious, u64::MAX);
        Self { place, key_file, cluster: None, at_ms: None, occurrence, now_ms, namespace: None, timeline, bytes_done }
    }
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
    /// The time of the last entry in the state.
    pub at_ms: u64,
    /// The number of log entries that were applied on top of the image.
    pub entries: u64,
}

/// Returns the timelines of the wanted cluster, each with the catalog of group 0.
async fn select_cluster(request: &RestoreRequest) -> Result<Vec<(Timeline, Catalog)>, BackupError> {
    let (shown, mut found) = (request.place.display_name(), Vec::new());
    let ids = match request.cluster {
        Some(id) => vec![id],
        None => list_cluster_ids(&request.place).await?,
    };
    for id in ids {
        let timelines = timeline::fetch_timelines(&request.place, id).await?;
        let newest_ms = timelines.iter().map(|(_, catalog)| catalog.newest_log_time_ms()).max();
        found.extend(newest_ms.map(|at_ms| (format!("{id:x} (until {})", format_timestamp(at_ms)), timelines)));
    }
    if found.len() > 1 {
        let each: Vec<String> = found.into_iter().map(|(label, _)| label).collect();
        return Err(BackupError::Wanted(format!(
            "{shown} has backups of several clusters; choose one with --cluster: {}",
            each.join(", ")
        )));
    }
    found.pop().map(|(_, timelines)| timelines).ok_or_else(|| {
        BackupError::Wanted(match request.cluster {
            Some(id) => format!("{shown} has no backups of cluster {id:x}"),
            None => format!("{shown} has no backups"),
        })
    })
}

/// Returns the timeline to restore from, the catalog of its group 0, and whether there were others to choose from.
async fn select_timeline(request: &RestoreRequest) -> Result<(Timeline, Catalog, bool), BackupError> {
    let mut timelines = select_cluster(request).await?;
    timelines.retain(|(_, catalog)| !catalog.images.is_empty());
    if timelines.is_empty() {
        return Err(uncovered_time_error(&Catalog::default(), None));
    }
    let spans = timelines.iter().map(|(timeline, catalog)| {
        let from_ms = catalog.images.first().and_then(|oldest| catalog.first_restorable_ms(oldest)).unwrap_or(0);
        (timeline.number, Period { from_ms, to_ms: catalog.newest_log_time_ms() })
    });
    let spans: Vec<_> = spans.collect();
    let choice = match request.timeline {
        TimelineChoice::Prefer { cluster, .. } if cluster != timelines[0].0.cluster => TimelineChoice::Obvious,
        choice => choice,
    };
    let chosen = timeline::choose(&spans, choice, request.at_ms).map_err(BackupError::Wanted)?;
    let (timeline, catalog) = timelines.swap_remove(chosen);
    Ok((timeline, catalog, spans.len() > 1))
}

/// Rebuilds the state. `dir` holds working files, which are needed for as long as the state is in use.
pub async fn rebuild_with_summary(
    request: &RestoreRequest,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<(Rebuilt, RestoreSummary), BackupError> {
    let (rebuilt, summary) = rebuild_groups(request, request.namespace.as_deref(), dir, tasks).await?;
    let Some(name) = &request.namespace else { return Ok((rebuilt, summary)) };
    // These are backups of a whole cluster, so `extract_namespace` must not fall back to the only store.
    if name != DEFAULT_NAME && rebuilt.machines.reader().view().find_namespace_id(name).is_none() {
        let time = format_timestamp(request.at_ms.unwrap_or(rebuilt.moment.at_ms));
        return Err(BackupError::Wanted(format!(
            "the namespace {name} did not exist at {time}, so nothing was restored. Choose another time with --at"
        )));
    }
    let extracted = rebuilt.machines.extract_namespace(name);
    let machines = extracted.map_err(|rejection| BackupError::Wanted(rejection.to_string()))?;
    let moment = RestorePoint { revision: machines.reader().view().revision(), ..rebuilt.moment };
    Ok((Rebuilt { machines, moment, ..rebuilt }, summary))
}

/// Like `rebuild_with_summary`, but it extracts no namespace. With `only`, the state may lack the other groups' other
/// namespaces.
pub async fn rebuild_groups(
    request: &RestoreRequest,
    only: Option<&str>,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<(Rebuilt, RestoreSummary), BackupError> {
    for _ in 1..TRIES {
        match Box::pin(try_to_rebuild(request, only, dir, tasks)).await {
            Err(BackupError::Gone(_)) => {}
            settled => return settled,
        }
    }
    Box::pin(try_to_rebuild(request, only, dir, tasks)).await
}

async fn try_to_rebuild(
    request: &RestoreRequest,
    only: Option<&str>,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<(Rebuilt, RestoreSummary), BackupError> {
    let (timeline, catalog, had_choice) = select_timeline(request).await?;
    let rebuild = async |rank: Option<usize>, dir: &Path| {
        let rebuilder = Rebuilder { request, timeline, rank, dir, tasks, damage: Mutex::default() };
        let mut state = rebuilder.rebuild_group(GROUP_0, &catalog, request.at_ms, dir).await?;
        rebuilder.add_other_groups(&mut state, only).await?;
        let (namespaces, missing) = summary::list_namespaces(&state, only);
        let summary = RestoreSummary {
            cluster: timeline.cluster,
            timeline: timeline.number,
            has_other_timelines: had_choice,
            marks_idle_groups: !catalog.markers.added_ms.is_empty(),
            at_ms: state.reached_ms,
            namespaces,
            missing,
            damage: rebuilder.damage.into_inner(),
            is_cluster_auth_enabled: state.machines.reader().view().auth_status().0,
        };
        Ok((Rebuilt { machines: state.machines, cluster: timeline.cluster, moment: state.moment }, summary))
    };
    occurrences::rebuild_chosen(request, &catalog, dir, rebuild).await
}

struct Rebuilder<'a> {
    request: &'a RestoreRequest,
    timeline: Timeline,
    /// Which occurrence of the time is meant, as `Catalog::rank_occurrence` gives it. `None` if group 0
    /// has left no choice.
    rank: Option<usize>,
    dir: &'a Path,
    tasks: &'a TaskSet,
    /// The error of each damaged image for which an older one was used.
    damage: Mutex<Vec<String>>,
}

struct GroupState {
    machines: Machines,
    moment: RestorePoint,
    /// How far the group was rebuilt whose state this began as.
    own: GroupMoment,
    /// The same for the stores that were taken from other groups.
    added: BTreeMap<NamespaceId, GroupMoment>,
    /// The latest moment that any of those groups reached.
    reached_ms: u64,
}

impl Rebuilder<'_> {
    async fn rebuild_group(
        &self,
        id: GroupId,
        catalog: &Catalog,
        at_ms: Option<u64>,
        dir: &Path,
    ) -> Result<GroupState, BackupError> {
        let Self { request: RestoreRequest { place, .. }, tasks, .. } = *self;
        let group = self.timeline.group_folder(id);
        let target = at_ms.map(|at_ms| self.choose_target(catalog, at_ms)).transpose()?;
        // For an age, the clock may have shown another time than the one that was asked for.
        let shown_ms = target.map(|target| target.at_ms);
        let catalog = &Catalog { target, ..catalog.clone() };
        let (image, seal, mut machines) = self.load_usable_image(id, catalog, shown_ms, dir).await?;
        let image = &image;
        if let Some(weakness) = seal.weak_key_warning.as_ref().filter(|_| id == GROUP_0) {
            place.warn(weakness);
        }
        let gap = describe_log_gap(catalog, image).filter(|_| at_ms.is_none());
        let last_ending = if gap.is_some() { Ending::Gap } else { Ending::EndOfBackup };
        if let Some(gap) = gap {
            place.warn(&if id == GROUP_0 { gap } else { format!("group {id}: {gap}") });
        }
        self.request.bytes_done.fetch_add(image.bytes, Ordering::Relaxed);
        let (mut entries, mut stop) = (0, None);
        let (mut history, mut index) = (verify::fetch_history(place, &seal, &group, image).await?, image.index);

        let chain: Vec<Segment> = catalog.contiguous_segments_after(image.index).into_iter().cloned().collect();
        let mut fetched = fetch_segments(place, &seal, &group, &chain).zip(stream::iter(&chain));
        while let Some((content, segment)) = fetched.next().await {
            let content = content?;
            if content.departs_from(history, index) && !PlantedBug::BackupSplicesHistories.is_active() {
                let at_ms = machines.log_time().time_of_day_ms;
                place.warn(&format!(
                    "group {id} is restored only up to {}, because the log after that is of another history",
                    format_timestamp(at_ms)
                ));
                stop = Some((Ending::OtherHistory, at_ms));
                break;
            }
            (history, index) = (content.find_history_at(segment.last).or(history), segment.last);
            let applied = tasks.run_blocking(move || replay_entries(machines, content.entries, target)).await;
            let applied = applied.unwrap_or_else(panic_fault)?;
            (machines, entries) = (applied.machines, entries + applied.count);
            self.request.bytes_done.fetch_add(segment.bytes, Ordering::Relaxed);
            stop = match applied.end {
                None => continue,
                Some(ReplayEnd::TimeReached) => at_ms.map(|at_ms| (Ending::Reached, at_ms)),
                Some(ReplayEnd::Move { at_ms }) => {
                    place.warn(&format!(
                        "group {id} is restored only up to {}, when a namespace moved in. A time after its next image \
                         restores all of it",
                        format_timestamp(at_ms)
                    ));
                    Some((Ending::Move, at_ms.saturating_sub(1)))
                }
                // Group 0 says which namespaces exist, so no other group can be restored past this point either.
                Some(ReplayEnd::Restore { .. }) if id == GROUP_0 => {
                    let why = "a backup was restored at that time: choose an earlier time, or one a few minutes later";
                    return Err(BackupError::Wanted(why.to_owned()));
                }
                Some(ReplayEnd::Restore { at_ms }) => {
                    place.warn(&format!(
                        "group {id} is restored only up to {}, when a backup was restored onto it. A time after its \
                         next image restores all of it",
                        format_timestamp(at_ms)
                    ));
                    Some((Ending::Restore, at_ms.saturating_sub(1)))
                }
            };
            break;
        }
        let view = machines.reader().view();
        let moment = RestorePoint { revision: view.revision(), at_ms: view.time_of_day_ms(), entries };
        let index = view.applied().map_or(0, |at| at.index);
        let end_ms = catalog.last_restorable_entry(image).1.max(catalog.order_time(index, moment.at_ms));
        let (ending, as_of_ms) = stop.unwrap_or(match at_ms {
            Some(at_ms) if shown_ms <= Some(end_ms) => (Ending::Reached, at_ms),
            _ => (last_ending, end_ms),
        });
        let own = GroupMoment { group: id, as_of_ms, ending };
        Ok(GroupState { machines, moment, own, added: BTreeMap::new(), reached_ms: as_of_ms })
    }
}

pub(super) fn panic_fault<T>() -> Result<T, Fault> {
    Err(Fault::Invariant("work on a backup panicked".to_owned()))
}

pub fn uncovered_time_error(catalog: &Catalog, at_ms: Option<u64>) -> BackupError {
    let first_ms = catalog.images.first().and_then(|oldest| catalog.first_restorable_ms(oldest));
    let (Some(at_ms), Some(first_ms)) = (at_ms, first_ms) else {
        return BackupError::Wanted("there is no full image yet".to_owned());
    };
    if at_ms < first_ms {
        return BackupError::Wanted(format!("the backups begin at {}", format_timestamp(first_ms)));
    }
    let time_of = |image: &Image| catalog.order_time(image.index, image.at_ms);
    let before = catalog
        .images
        .iter()
        .filter(|image| time_of(image) <= at_ms)
        .map(|image| catalog.last_restorable_entry(image).1)
        .max();
    let after = catalog.images.iter().map(time_of).filter(|image_ms| *image_ms > at_ms).min();
    let choices = [(before, "earlier"), (after, "later")].into_iter();
    let choices: Vec<_> =
        choices.filter_map(|(at_ms, side)| Some(format!("{} or {side}", format_timestamp(at_ms?)))).collect();
    BackupError::Wanted(format!("part of the log is missing at that time: choose {}", choices.join(", or ")))
}

/// Returns a warning if the log continues after a gap, at which a restore from this image would stop.
pub(super) fn describe_log_gap(catalog: &Catalog, image: &Image) -> Option<String> {
    let (reached, reached_ms) = catalog.last_contiguous_entry(image);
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
    let name = names::with_encryption_suffix(bare, segment.is_sealed);
    let bytes = place.get(&name).await?.ok_or_else(|| BackupError::Gone(name.clone()))?;
    decrypt_and_decode_segment(seal, &name, bytes)
}

pub(super) fn decrypt_and_decode_segment(seal: &Seal, name: &str, bytes: Bytes) -> Result<SegmentContent, BackupError> {
    if !name.ends_with(names::ENCRYPTED_SUFFIX) {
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
    /// The next entry restores a backup, which is not in the log either.
    Restore {
        at_ms: u64,
    },
}

/// Applies the entries that are not in the state yet, up to the target.
fn replay_entries(
    mut machines: Machines,
    entries: Vec<WalEntry>,
    target: Option<Target>,
) -> Result<ReplayOutcome, Fault> {
    let mut count = 0;
    for entry in entries {
        if machines.applied().is_some_and(|applied| entry.index <= applied.index) {
            continue;
        }
        let until_ms = target.filter(|target| !target.is_after_entry(entry.index)).map(|target| target.at_ms);
        let is_later = target.is_some_and(|target| target.is_before_entry(entry.index));
        match if is_later { Replayed::Later } else { replay_entry(&mut machines, &entry.bytes, until_ms)? } {
            Replayed::Applied => count += 1,
            Replayed::Later => return Ok(ReplayOutcome { machines, count, end: Some(ReplayEnd::TimeReached) }),
            Replayed::Restores => {
                let end = match find_adoption_time(&entry.bytes) {
                    Some(at_ms) => ReplayEnd::Move { at_ms },
                    None => {
                        ReplayEnd::Restore { at_ms: log_time(&[entry])?.unwrap_or(machines.log_time().time_of_day_ms) }
                    }
                };
                return Ok(ReplayOutcome { machines, count, end: Some(end) });
            }
        }
    }
    Ok(ReplayOutcome { machines, count, end: None })
}
