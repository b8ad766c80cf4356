//! Restores a snapshot file into a running cluster with several Raft groups: all of it, or one lost group's namespaces.
//!
//! Invariants: each namespace is replaced in one step; group 0 comes last, because restoring it may replace the cluster's
//! users and end this command's login; the user's consents are checked before the first step. This
//! module must not know the format of the file.

use super::consent::{self, ClusterStatus};
use super::outcome::{describe_time, restore_error_to_cli, warn_about_missing_namespaces};
use super::scope::{Scope, index_groups_by_namespace};
use super::upload::{build_restore_request, upload_backup};
use crate::args::RestoreTarget;
use crate::client::{Answer, Method, Request};
use crate::commands::access::tokens::try_get;
use crate::commands::cluster::groups::fetch_groups;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_messages::cluster::Restored;
use tenure_node::restore_parts::SnapshotSplitter;
use tenure_shell::exit::{CliError, NOT_FOUND, OTHER, OUTCOME_UNKNOWN, UNAVAILABLE};
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};
use tenure_shell::temp_dir::TempDir;

const MOVE_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often a restore begins, if moves keep interrupting it.
const ATTEMPTS_MAX: u32 = 3;

fn get(path: &str) -> Request {
    Request::new(Method::Get, path)
}

/// Restores all groups while no namespace is moving, and begins again if a move gets in the way.
pub(super) async fn restore_between_moves(
    session: &mut Session,
    request: &Request,
    file: &Path,
    scope: &Scope,
    target: &RestoreTarget,
) -> Result<Answer, CliError> {
    let mut attempt = 1;
    loop {
        wait_for_move(session).await;
        let before = fetch_placements(session).await;
        let restored = restore_all_groups(session, request, file, scope, target).await;
        // A restore with an unknown outcome may have ended, and programs may have written since.
        let is_refused = restored.as_ref().is_err_and(|error| error.exit_code() != OUTCOME_UNKNOWN);
        if !is_refused || attempt == ATTEMPTS_MAX {
            return restored;
        }
        let has_moved = |(name, group): (String, u64)| before.get(&name).is_some_and(|former| *former != group);
        if !wait_for_move(session).await && !fetch_placements(session).await.into_iter().any(has_moved) {
            return restored;
        }
        print_note("a namespace moved during the restore; restarting the restore");
        attempt += 1;
    }
}

async fn fetch_placements(session: &Session) -> BTreeMap<String, u64> {
    index_groups_by_namespace(&try_get(session, "/v1/namespaces").await.unwrap_or_default())
}

/// Returns whether there was a move to wait for. Group 0 ends each move in time, unless it has no leader.
async fn wait_for_move(session: &Session) -> bool {
    let mut has_waited = false;
    loop {
        let groups = fetch_groups(session).await;
        let moving = groups.iter().find_map(|group| group.current_move.as_ref()?.namespace.as_ref());
        let Some(name) = moving.filter(|_| groups[0].leader.is_some()) else { return has_waited };
        if !std::mem::replace(&mut has_waited, true) {
            print_note(&format!("waiting for namespace {name} to finish moving"));
        }
        tokio::time::sleep(MOVE_POLL_INTERVAL).await;
    }
}

async fn restore_all_groups(
    session: &mut Session,
    request: &Request,
    file: &Path,
    scope: &Scope,
    target: &RestoreTarget,
) -> Result<Answer, CliError> {
    // It is created only if it is needed, so that a cluster with one group can be restored without a TMPDIR.
    let mut scratch = None;
    let rest = restore_other_groups(session, file, scope, target, &mut scratch).await?;
    upload_backup(session, request, &rest).await.inspect_err(|_| {
        if rest != file {
            print_note("the restore stopped at group 0: run this command again to finish it");
        }
    })
}

/// Restores the namespaces that are not in group 0, and returns the file for group 0. If the cluster has none, or will
/// refuse the restore anyway, it returns the file as it is.
async fn restore_other_groups(
    session: &mut Session,
    file: &Path,
    scope: &Scope,
    target: &RestoreTarget,
    scratch: &mut Option<TempDir>,
) -> Result<PathBuf, CliError> {
    if *scope != Scope::Cluster {
        return Ok(file.to_owned());
    }
    let groups = fetch_groups(session).await;
    if !groups.iter().any(|group| group.id != 0 && group.namespaces != 0) {
        return Ok(file.to_owned());
    }
    if let Some(down) = groups.iter().find(|group| group.namespaces != 0 && group.leader.is_none()) {
        let message = format!("group {} has no leader, so nothing was restored", down.id);
        return Err(CliError::new(UNAVAILABLE, message)
            .with_hint("bring it back first, or restore it with --lost-group".to_owned()));
    }
    let scratch = scratch.insert(TempDir::create("parts")?);
    let mut backup = SnapshotSplitter::open(file, scratch.path()).map_err(restore_error_to_cli)?;
    if !backup.is_whole_cluster() {
        return Ok(file.to_owned());
    }
    let status = ClusterStatus::fetch(session).await?;
    Box::pin(consent::decide(session, scope, &status, &backup.facts, target)).await?;
    let running = index_groups_by_namespace(&session.send(&get("/v1/namespaces")).await?.json()?);
    let missing = backup.list_missing_namespaces();
    if let Some(name) = missing.iter().find(|name| running.get(*name) == Some(&0)) {
        let message = format!("the backup lacks the data of the namespace {name}, so nothing was restored");
        return Err(CliError::new(OTHER, message)
            .with_hint("delete that namespace, or move it out of group 0 to keep it as it is".to_owned()));
    }
    for (name, group) in running.iter().filter(|(_, group)| **group != 0) {
        let Some(part) = backup.write_namespace(name, *group).map_err(restore_error_to_cli)? else { continue };
        let confirm = Some(status.confirm_namespace(name, target));
        // A restore of the whole cluster does not ask about each namespace's authentication either.
        let request = build_restore_request(confirm, target).flag("without_auth", true).with("ns", name);
        upload_backup(session, &request, &part).await.inspect_err(|_| {
            print_note(&format!("the restore stopped at namespace {name}: run this command again to finish it"));
        })?;
        print_note(&format!("restored namespace {name} in group {group}"));
    }
    warn_about_missing_namespaces(&missing);
    backup.write_rest().map_err(restore_error_to_cli)
}

/// Restores the namespaces of a lost group into group 0.
pub(super) async fn restore_lost_group(
    session: &mut Session,
    file: &Path,
    group: u64,
    target: &RestoreTarget,
) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let mut lost = index_groups_by_namespace(&session.send(&get("/v1/namespaces")).await?.json()?);
    lost.retain(|_, placed| *placed == group);
    if lost.is_empty() {
        let message = format!("group {group} has no namespaces");
        return Err(
            CliError::new(NOT_FOUND, message).with_hint("`tenure ns ls` shows the group of each namespace".to_owned())
        );
    }
    let scratch = TempDir::create("parts")?;
    let mut backup = SnapshotSplitter::open(file, scratch.path()).map_err(restore_error_to_cli)?;
    let (mut restored, mut missing) = (Vec::new(), Vec::new());
    for name in lost.into_keys() {
        let Some(part) = backup.write_namespace(&name, group).map_err(restore_error_to_cli)? else {
            missing.push(name);
            continue;
        };
        let request = build_restore_request(target.confirm.as_deref(), target);
        let request = request.flag("without_auth", target.without_auth).with("lost_namespace", &name);
        let Restored { revision, backup_time, .. } = upload_backup(session, &request, &part).await?.json()?;
        if mode == Mode::Human {
            let time = describe_time(&backup_time);
            session
                .out
                .print_line(format!("restored namespace {name} into group 0 as of {time}, at revision {revision}"))?;
            session.out.flush()?;
        }
        restored.push(json!({ "name": name, "revision": revision, "backup_time": backup_time }));
    }
    if !missing.is_empty() {
        let message = format!("the backup lacks these namespaces of group {group}: {}", missing.join(", "));
        return Err(CliError::new(OTHER, message)
            .with_hint("restore each from another backup with --lost-namespace, or delete it".to_owned()));
    }
    if mode != Mode::Human {
        return session.out.print_json(&json!({ "namespaces": restored }));
    }
    print_note(&format!(
        "next, create a new group with `tenure group add`, move these namespaces to it with `tenure ns move`, and run \
         `tenure group remove {group}`"
    ));
    Ok(())
}
