//! `backup verify`: a restore drill. It rebuilds the newest state, and compares it with the running cluster.
//!
//! The cluster's side is a snapshot, whose history reaches back to the backup's revisions. So the role `backup` is enough.
//! Invariant: nothing in the cluster or in the backup changes.

use super::newest::warn_about_alarm;
use super::outcome::{describe_time, restore_error_to_cli};
use super::restore::{RunningCluster, show_progress};
use super::snapshot::download_snapshot;
use super::status::{choose_location, open_location};
use crate::args::OwnBackups;
use crate::client::replies::BackupStatus;
use crate::client::{Method, Request};
use serde_json::{Value, json};
use std::time::Duration;
use tenure_backup::rebuild::RestoreRequest;
use tenure_backup::rebuild::summary::{Ending, RestoreSummary};
use tenure_backup::scratch::ScratchFile;
use tenure_backup::survey::fetch_group_ends;
use tenure_backup::timeline::TimelineChoice;
use tenure_env::{TaskSet, format_timestamp};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::quote;
use tenure_node::backups::Place;
use tenure_node::recovery::contents::{Comparison, RebuiltState};
use tenure_node::restore::RestoreError;
use tenure_shell::exit::{CliError, UNHEALTHY};
use tenure_shell::listing::format_count;
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};
use tenure_shell::temp_dir::TempDir;

/// How often and how long to look whether the writes after the restored moment reach the backup.
const CATCH_UP_TRIES: u32 = 10;
const CATCH_UP_PAUSE: Duration = Duration::from_secs(1);
const DAMAGE_HINT: &str = "if an object is damaged, delete it. The leader then adds a new image";

pub(crate) async fn verify_backup(session: &mut Session, args: &OwnBackups) -> Result<(), CliError> {
    session.reject_curl("verifying a backup")?;
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let status: BackupStatus = session.send(&Request::new(Method::Get, "/v1/backups")).await?.json()?;
    let from = choose_location(args, &status)?;
    let running = RunningCluster::from_status(session, &status).await?;
    let request = RestoreRequest {
        cluster: Some(running.id),
        timeline: TimelineChoice::Exactly(running.timeline),
        ..RestoreRequest::new(open_location(from)?, args.backup_key_file.clone())
    };
    let (scratch, tasks) = (TempDir::create("verify")?, TaskSet::new());
    let [restored_dir, retry_dir, snapshot, history_dir] =
        ["restored", "retry", "cluster.snap", "history"].map(|name| scratch.path().join(name));

    print_note(&format!("restoring the latest backup from {from} into a temporary directory"));
    let restored = show_progress(&request, RebuiltState::load(&request, &restored_dir, &tasks)).await;
    let mut restored = restored.map_err(|error| match error {
        RestoreError::BadSnapshot(_) => restore_error_to_cli(error).with_hint(DAMAGE_HINT.to_owned()),
        other => restore_error_to_cli(other),
    })?;
    if restored.summary.namespaces.iter().any(|of| of.moment.ending == Ending::Gap) {
        print_note("part of the log seems to be missing; retrying, in case the leader was merging its files");
        drop(restored);
        let again = show_progress(&request, RebuiltState::load(&request, &retry_dir, &tasks)).await;
        restored = again.map_err(restore_error_to_cli)?;
    }
    if let Some(damage) = restored.summary.damage.first() {
        return Err(CliError::other(damage.clone()).with_hint(DAMAGE_HINT.to_owned()));
    }
    print_note("taking a snapshot of the running cluster");
    let of_cluster = Request::new(Method::Get, "/v1/snapshot").with_namespace(DEFAULT_NAME).streaming();
    let shown = snapshot.display().to_string();
    let mut copy = ScratchFile::create(&snapshot).map_err(|error| CliError::io(&shown, &error))?;
    download_snapshot(session, &of_cluster, &mut copy, &shown).await?;
    print_note("comparing the backup with the snapshot");
    let compared = restored.compare_with_snapshot(&snapshot, &history_dir).map_err(restore_error_to_cli)?;
    let stalled = find_stalled_groups(&request.place, &restored.summary, &compared).await?;

    let results: Vec<_> =
        compared.iter().map(|(name, found)| judge(&restored.summary, name, found, &stalled)).collect();
    let failed = results.iter().filter(|result| result["ok"] != true).count();
    if mode == Mode::Human {
        let cell = |value: &Value| value.as_str().map_or_else(|| value.to_string().replace("null", "-"), str::to_owned);
        let is_terminal = session.out.is_terminal();
        let to_row = |result: &Value| {
            let mut row = ["name", "backup_time", "revision", "keys", "result"].map(|of| cell(&result[of])).to_vec();
            if is_terminal {
                let time = describe_time(&row[1]).to_owned();
                row[1] = time;
            }
            row
        };
        let header = ["NAMESPACE", "AS OF", "REVISION", "KEYS", "RESULT"];
        session.out.print_table(&header, results.iter().map(to_row).collect::<Vec<_>>())?;
    } else {
        session.out.print_json(&json!({ "ok": failed == 0, "timeline": running.timeline, "namespaces": results }))?;
    }
    session.out.flush()?;
    warn_about_alarm(&status);
    if failed > 0 {
        let total = format_count(results.len() as u64, "namespace", "namespaces");
        let message = format!("the backup does not match the cluster in {failed} of {total}");
        return Err(
            CliError::new(UNHEALTHY, message).with_hint("run `tenure doctor` and `tenure backup status`".to_owned())
        );
    }
    print_note("the backup matches the cluster");
    Ok(())
}

/// Returns the group whose log has a change that the restored state lacks, if there is such a change.
fn find_changed_group(summary: &RestoreSummary, name: &str, found: &Comparison) -> Option<(u64, u64)> {
    let name = match found {
        Comparison::Compared { is_newest: false, .. } => name,
        Comparison::OnlyInCluster | Comparison::OnlyInBackup => "default",
        _ => return None,
    };
    summary.namespaces.iter().find(|of| of.name == name).map(|of| (of.moment.group, of.moment.as_of_ms))
}

/// Returns the groups that have changed since the restored moment, but whose backup does not follow.
async fn find_stalled_groups(
    place: &Place,
    summary: &RestoreSummary,
    compared: &[(String, Comparison)],
) -> Result<Vec<(u64, u64)>, CliError> {
    let mut waiting: Vec<_> =
        compared.iter().filter_map(|(name, found)| find_changed_group(summary, name, found)).collect();
    for _ in 0..CATCH_UP_TRIES {
        if waiting.is_empty() {
            break;
        }
        tokio::time::sleep(CATCH_UP_PAUSE).await;
        let ends = fetch_group_ends(place, summary).await.map_err(|error| restore_error_to_cli(error.into()))?;
        waiting.retain(|(group, as_of_ms)| ends.get(group) <= Some(as_of_ms));
    }
    Ok(waiting)
}

/// Returns one namespace's result as JSON.
fn judge(summary: &RestoreSummary, name: &str, found: &Comparison, stalled: &[(u64, u64)]) -> Value {
    let is_stalled = find_changed_group(summary, name, found).is_some_and(|group| stalled.contains(&group));
    let restored = summary.namespaces.iter().find(|of| of.name == name);
    let is_cut_short = restored.is_some_and(|of| matches!(of.moment.ending, Ending::Gap | Ending::OtherHistory));
    let (is_ok, text) = match found {
        Comparison::Compared { differences, .. } if differences.count > 0 => {
            let keys: Vec<String> = differences.first_keys.iter().map(|key| quote(key).to_string()).collect();
            (false, format!("{} keys differ, such as {}", differences.count, keys.join(", ")))
        }
        Comparison::Compared { .. } if is_cut_short => (false, "part of its log is missing".to_owned()),
        Comparison::Compared { .. } if is_stalled => (false, "later writes are not in the backup".to_owned()),
        Comparison::Compared { .. } => (true, "matches".to_owned()),
        Comparison::NotComparable(why) => (false, format!("cannot be compared: {why}")),
        Comparison::DataMissing => (false, "its data is not in the backup".to_owned()),
        Comparison::OnlyInCluster if is_stalled => (false, "it is not in the backup".to_owned()),
        Comparison::OnlyInBackup if is_stalled => (false, "its deletion is not in the backup".to_owned()),
        Comparison::OnlyInCluster => (true, "created during the check".to_owned()),
        Comparison::OnlyInBackup => (true, "deleted during the check".to_owned()),
    };
    let mut result = json!({ "name": name, "ok": is_ok, "result": text });
    if let Some(restored) = restored {
        result["backup_time"] = format_timestamp(restored.moment.as_of_ms).into();
    }
    if let Comparison::Compared { revision, differences, .. } = found {
        (result["revision"], result["keys"]) = (json!(revision), json!(differences.keys_in_backup));
        result["differing_keys"] = json!(differences.count);
    }
    result
}
