//! Holds the status of the backups against real restores, and both against the oracle.

use super::oracle::{Contents, History, read_contents};
use super::{BackupSetup, Claim, NAMESPACES};
use crate::host::{CLUSTER_ID, build_paused_runtime};
use crate::rng::Rng;
use tenure_backup::Place;
use tenure_backup::rebuild::RestoreRequest;
use tenure_backup::survey::describe_location;
use tenure_backup::timeline::TimelineChoice;
use tenure_env::TaskSet;
use tenure_model::backup_periods::{Period, Restorable};
use tenure_node::recovery::contents::RebuiltState;

/// How many moments are restored from one copy of the bucket.
const MOMENTS: usize = 4;

/// Returns what `backup status` calls restorable, for each timeline.
pub(super) fn read_status(setup: &BackupSetup, place: &Place) -> Vec<Restorable> {
    let timelines = build_paused_runtime(0, Default::default())
        .block_on(describe_location(place, setup.key_file.as_deref()))
        .unwrap();
    timelines.into_iter().map(|timeline| timeline.restorable).collect()
}

fn find_periods<'a>(status: &'a Restorable, name: &str) -> &'a [Period] {
    let listed = status.groups.iter().find(|group| group.namespaces.iter().any(|listed| listed == name));
    listed.or(status.groups.first()).map_or(&status.periods, |group| &group.periods)
}

pub(super) fn reaches(status: &Restorable, name: &str, at_ms: u64) -> bool {
    find_periods(status, name).last().is_some_and(|period| period.to_ms >= at_ms)
}

fn covers(status: &Restorable, name: &str, at_ms: u64) -> bool {
    find_periods(status, name).iter().any(|period| (period.from_ms..=period.to_ms).contains(&at_ms))
}

/// Returns the contents of each of `NAMESPACES` that the restore gives.
pub(super) fn restore(
    setup: &BackupSetup,
    place: &Place,
    timeline: u32,
    at_ms: Option<u64>,
) -> Result<[Option<Contents>; 3], String> {
    let request = RestoreRequest::new(place.clone(), setup.key_file.clone());
    let timeline = TimelineChoice::Exactly(timeline);
    run_restore(setup, &RestoreRequest { cluster: Some(CLUSTER_ID), at_ms, timeline, ..request })
}

pub(super) fn run_restore(setup: &BackupSetup, request: &RestoreRequest) -> Result<[Option<Contents>; 3], String> {
    let dir = tempfile::tempdir_in(setup.dir.path()).unwrap();
    let state = build_paused_runtime(0, Default::default()).block_on(Box::pin(RebuiltState::load(
        request,
        dir.path(),
        &TaskSet::new(),
    )));
    let state = state.map_err(|error| error.to_string())?;
    Ok(NAMESPACES.map(|name| state.view_namespace(name).and_then(|view| read_contents(&view, view.revision()))))
}

/// Restores some of the moments after `since_ms` that a status lists. Faults show most often at the ends of a period.
pub(super) fn check_moments(
    setup: &BackupSetup,
    Claim { place, statuses }: &Claim,
    histories: &[History],
    since_ms: u64,
    rng: &mut Rng,
) -> Result<u64, String> {
    let (mut moments, mut newest) = (Vec::new(), Vec::new());
    for status in statuses {
        for periods in NAMESPACES.map(|name| find_periods(status, name)) {
            for &Period { from_ms, to_ms } in periods {
                moments.extend([from_ms, to_ms, rng.between(from_ms, to_ms)].map(|at_ms| (status, at_ms)));
            }
            newest.extend(periods.last().map(|period| (status, period.to_ms)));
        }
    }
    rng.shuffle(&mut moments);
    moments.extend(rng.pick(&newest));
    moments.retain(|(_, at_ms)| *at_ms > since_ms);
    let mut checked = 0;
    for (status, at_ms) in moments.into_iter().rev().take(MOMENTS) {
        let wrong = |what: String| format!("restorable: {at_ms} of {status:?}: {what}");
        let restored = restore(setup, place, status.timeline, Some(at_ms)).map_err(wrong)?;
        for (name, contents) in NAMESPACES.into_iter().zip(restored).filter(|(name, _)| covers(status, name, at_ms)) {
            if !contents.is_some_and(|contents| histories.iter().any(|history| history.had(name, at_ms, contents))) {
                return Err(wrong(format!("{name} is restored as {contents:?}, which it was not then")));
            }
        }
        checked += 1;
    }
    Ok(checked)
}
