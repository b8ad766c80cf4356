//! `restore`: restores a moment from the backups that members write to `--backup-to`.

use super::consent::{self, ClusterStatus};
use super::moments::{report_moments, require_moment, warn_if_after_end};
use super::newest::{NewestCheck, note_end_of_backup};
use super::outcome::{describe_time, print_directory_dry_run, print_restore_outcome, restore_error_to_cli};
use super::restore_keys::{self, RestoreCounts};
use super::scope::{Scope, fetch_target_namespace};
use super::snapshot::{build_restore_plan, create_dry_run_dir, restore_running_cluster};
use super::status::open_location;
use crate::args::{Global, Restore, parse_cluster_id};
use crate::client::replies::BackupStatus;
use crate::client::{Method, Request};
use crate::commands::access::tokens::try_get;
use crate::commands::keys::write::format_key_count;
use crate::commands::masking::{CHOICE_NEEDED, SKIPPED_SECRET};
use serde_json::{Map, Value, json};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_backup::rebuild::OccurrenceChoice;
use tenure_backup::rebuild::RestoreRequest;
use tenure_backup::rebuild::summary::RestoreSummary;
use tenure_backup::survey::{TimelineStatus, describe_location};
use tenure_backup::timeline::TimelineChoice;
use tenure_env::{Clock as _, SystemClock, TaskSet, format_timestamp};
use tenure_messages::cluster::Status;
use tenure_model::backup_periods::Period;
use tenure_model::log::time::find_occurrences;
use tenure_model::namespace::CLUSTER_NAME;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_node::backups::{Place, list_cluster_ids};
use tenure_node::recovery::point_in_time::{self, PresentFrom};
use tenure_node::restore::Outcome;
use tenure_service::backup::consent::Refusal;
use tenure_shell::exit::{CONDITION_FAILED, CliError};
use tenure_shell::listing::format_count;
use tenure_shell::output::progress::Progress;
use tenure_shell::output::{Mode, Printer, escape_bytes};
use tenure_shell::session::{Session, print_note};
use tenure_shell::temp_dir::TempDir;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Where the running cluster writes its backups.
#[derive(Debug, Clone, Copy)]
pub(super) struct RunningCluster {
    pub(super) id: u64,
    pub(super) timeline: u32,
    /// The member's clock when it was asked.
    pub(super) now_ms: u64,
}

impl RunningCluster {
    /// `backups` is empty if the user may not read it.
    pub(super) async fn from_status(session: &mut Session, backups: &BackupStatus) -> Result<Self, CliError> {
        let status = fetch_status(session).await?;
        let now_ms = status.time.as_deref().and_then(tenure_env::parse_timestamp);
        Ok(Self {
            id: parse_cluster_id(&status.cluster_id).map_err(CliError::other)?,
            timeline: backups.timeline.unwrap_or(1),
            now_ms: now_ms.unwrap_or_else(|| SystemClock::new().wall_ms()),
        })
    }
}

/// Runs a rebuild, and shows how much of the backup it has read.
pub(super) async fn show_progress<T>(request: &RestoreRequest, rebuild: impl Future<Output = T>) -> T {
    let (mut rebuild, mut progress) = (Box::pin(rebuild), Progress::for_bytes("restoring", None));
    loop {
        if let Ok(done) = tokio::time::timeout(PROGRESS_INTERVAL, &mut rebuild).await {
            return done;
        }
        progress.advance(usize::try_from(request.bytes_done.swap(0, Ordering::Relaxed)).unwrap_or(usize::MAX));
    }
}

async fn choose_backup(args: &Restore, namespace: Option<String>, global: &Global) -> Result<RestoreRequest, CliError> {
    let at_ms = match &args.at {
        None => None,
        Some(when) if when.revision().is_some() => {
            let problem = "--at takes a time, such as 1h or '2026-12-18 09:14:59'";
            return Err(CliError::Usage(problem.to_owned()));
        }
        Some(when) => tenure_env::parse_timestamp(&when.to_string()),
    };
    let place = open_location(&args.backups.from)?;
    if let Some(at_ms) = at_ms {
        reject_future_time(at_ms, &place, args).await?;
    }
    Ok(RestoreRequest {
        cluster: match args.cluster {
            None => choose_running_cluster(&place, global).await?,
            chosen => chosen,
        },
        at_ms,
        occurrence: match args.occurrence {
            Some(number) => OccurrenceChoice::Number(number),
            None if args.at.as_ref().is_some_and(|at| at.age.is_some()) => OccurrenceChoice::ByAge,
            None => OccurrenceChoice::Obvious,
        },
        now_ms: SystemClock::new().wall_ms(),
        namespace,
        timeline: args.timeline.map_or(TimelineChoice::Obvious, TimelineChoice::Exactly),
        ..RestoreRequest::new(place, args.backups.backup_key_file.clone())
    })
}

/// A mistyped date or time zone would restore the newest state, which has the damage that the user wants to undo.
async fn reject_future_time(at_ms: u64, place: &Place, args: &Restore) -> Result<(), CliError> {
    let now_ms = SystemClock::new().wall_ms();
    if at_ms <= now_ms {
        return Ok(());
    }
    // The cluster's clock may be ahead of this host's, or may have been.
    let found = describe_location(place, args.backups.backup_key_file.as_deref()).await;
    let timelines = found.map_err(|error| restore_error_to_cli(error.into()))?;
    let has_shown = |TimelineStatus { images, clock_steps, .. }: &TimelineStatus| {
        let log = Period { from_ms: images.first().map_or(0, |oldest| oldest.image.at_ms), to_ms: now_ms };
        images.iter().any(|image| at_ms <= image.period.to_ms)
            || find_occurrences(clock_steps, log, at_ms).iter().any(|found| found.before.is_some())
    };
    if timelines.iter().any(has_shown) {
        return Ok(());
    }
    let problem = format!("nothing was restored: --at {} is in the future", format_timestamp(at_ms));
    let hint = "check the date and the time zone, or omit --at to restore the newest state";
    Err(CliError::Usage(problem).with_hint(hint.to_owned()))
}

/// Returns the running cluster's id if it is one of several that have backups in this place.
async fn choose_running_cluster(place: &Place, global: &Global) -> Result<Option<u64>, CliError> {
    let found = list_cluster_ids(place).await.map_err(|error| restore_error_to_cli(error.into()))?;
    if found.len() < 2 {
        return Ok(None);
    }
    let running = async { fetch_cluster_id(&mut Session::open(global)?).await };
    let chosen = running.await.ok().filter(|running| found.contains(running));
    if let Some(id) = chosen {
        print_note(&format!(
            "using the backups of the running cluster {id:x}; use --cluster to choose another cluster"
        ));
    }
    Ok(chosen)
}

async fn fetch_status(session: &mut Session) -> Result<Status, CliError> {
    Ok(session.send(&Request::new(Method::Get, "/v1/status")).await?.json()?)
}

async fn fetch_cluster_id(session: &mut Session) -> Result<u64, CliError> {
    parse_cluster_id(&fetch_status(session).await?.cluster_id).map_err(CliError::other)
}

/// The member checks `--confirm` only for a whole restore. It gets the keys of a prefix as ordinary writes.
async fn require_prefix_confirmation(session: &mut Session, namespace: &str, confirmed: &str) -> Result<(), CliError> {
    if confirmed == CLUSTER_NAME || confirmed == namespace {
        return Ok(());
    }
    let id = fetch_cluster_id(session).await?;
    if parse_cluster_id(confirmed) == Ok(id) {
        return Ok(());
    }
    let namespace = Some(namespace).filter(|name| *name != DEFAULT_NAME);
    let place = namespace.map(|name| format!("the namespace {name} of ")).unwrap_or_default();
    Err(CliError::Failed {
        message: format!("nothing was restored: this is {place}cluster {CLUSTER_NAME} ({id:016x}), not {confirmed}"),
        hint: Some(format!("to proceed, use --confirm {}", namespace.unwrap_or(CLUSTER_NAME))),
        code: CONDITION_FAILED,
    })
}

/// A prefix of another cluster's backup replaces data too, so it needs the same consent as the whole backup.
async fn require_own_backup(
    session: &mut Session,
    args: &Restore,
    namespace: &str,
    backup_id: u64,
) -> Result<(), CliError> {
    let status = ClusterStatus::fetch(session).await?;
    let target_id = status.id()?;
    if backup_id == target_id || status.is_confirmed_by_id(&args.target) || !consent::has_keys(session, namespace).await
    {
        return Ok(());
    }
    Err(status.explain(&Refusal::OtherCluster { backup_id, target_id }))
}

fn choose_present(args: &Restore) -> PresentFrom {
    if args.target.with_accounts { PresentFrom::NewestExceptAccounts } else { PresentFrom::Newest }
}

fn add_fields(mut object: Value, fields: Map<String, Value>) -> Value {
    object.as_object_mut().into_iter().for_each(|object| object.extend(fields.clone()));
    object
}

/// Restores a backup into a fresh data directory.
pub(crate) async fn restore_to_data_dir(args: &Restore, global: &Global, out: &mut Printer) -> Result<(), CliError> {
    let mode = global.output.unwrap_or_default().require_one_of(Mode::BASIC)?;
    let Some(dir) = &args.target.data_dir else { return Err(CliError::Usage("--data-dir is required".to_owned())) };
    let namespace = global.namespace.clone().filter(|name| !name.is_empty());
    let (plan, wanted) = (build_restore_plan(&args.target)?, choose_backup(args, namespace, global).await?);
    let trial = create_dry_run_dir(&args.target)?;
    let dir = trial.as_ref().map_or(dir.as_path(), TempDir::path);
    let restored = show_progress(
        &wanted,
        point_in_time::write_data_dir(&wanted, dir, plan, choose_present(args), &TaskSet::new()),
    )
    .await;
    let (outcome, summary) = restored.map_err(restore_error_to_cli)?;
    match wanted.at_ms {
        Some(at_ms) => warn_if_after_end(&summary, at_ms),
        None => note_end_of_backup(&summary),
    }
    if args.target.dry_run {
        report_moments(&summary);
        return print_directory_dry_run(&outcome, mode, out);
    }
    let (Outcome { source, revision, keys, .. }, into) = (&outcome, dir.to_string_lossy());
    let before = source.moment.revision;
    let text =
        format!("restored {} from revision {before} of the backup to the directory '{into}'", format_key_count(*keys));
    let cluster = format!("{:016x}", source.cluster_id);
    let fields =
        json!({ "into": into, "cluster": cluster, "keys": keys, "revision": revision, "backup_revision": before });
    print_restore_outcome(&outcome, text, add_fields(fields, report_moments(&summary)), mode, out)
}

/// Restores a backup into a running cluster, replacing all its data or only the keys under `--prefix`.
pub(crate) async fn restore_to_cluster(session: &mut Session, args: &Restore, global: &Global) -> Result<(), CliError> {
    session.reject_curl("restoring into a running cluster")?;
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let (scratch, tasks) = (TempDir::create("restore")?, TaskSet::new());
    let dir = scratch.path();
    let scope = match args.prefix {
        Some(_) => Some(fetch_target_namespace(session).await?)
            .filter(|name| name != DEFAULT_NAME)
            .map_or(Scope::Cluster, Scope::Namespace),
        None => Scope::fetch(session, &args.target).await?,
    };
    let only = match &scope {
        Scope::Namespace(name) | Scope::LostNamespace(name) => Some(name.clone()),
        Scope::Cluster | Scope::LostGroup(_) => None,
    };
    let namespace = only.clone().unwrap_or_else(|| DEFAULT_NAME.to_owned());
    if args.prefix.is_some() {
        require_prefix_confirmation(session, &namespace, args.target.confirm.as_deref().unwrap_or_default()).await?;
    }
    let mut wanted = choose_backup(args, only, global).await?;
    // A user of one namespace may not ask this.
    let backups: BackupStatus = try_get(session, "/v1/backups").await.unwrap_or_default();
    let running = RunningCluster::from_status(session, &backups).await.ok();
    if let Some(running) = running.filter(|_| args.timeline.is_none() && backups.timeline.is_some()) {
        wanted.timeline = TimelineChoice::Prefer { cluster: running.id, timeline: running.timeline };
    }
    let newest = NewestCheck { args, scope: &scope, running, backups: &backups };
    newest.wait_for_uploads().await;
    // A lost group has no writes after the end of its backup that could still be had.
    let is_lost = scope.is_lost();
    let check = async |session: &mut Session, summary: &RestoreSummary, prefix: &[u8]| {
        if let Some(at_ms) = wanted.at_ms.filter(|_| !is_lost) {
            let is_own = running.is_some_and(|running| {
                running.id == summary.cluster && (running.timeline == summary.timeline || !summary.has_other_timelines)
            });
            require_moment(session, summary, at_ms, is_own, prefix).await?;
        }
        Box::pin(newest.require_newest(session, summary)).await?;
        Ok::<_, CliError>(report_moments(summary))
    };
    if let Some(prefix) = &args.prefix {
        let read = show_progress(&wanted, point_in_time::read_keys(&wanted, &prefix.0, dir, &tasks)).await;
        let ((keys, at), summary) = read.map_err(restore_error_to_cli)?;
        require_own_backup(session, args, &namespace, summary.cluster).await?;
        let mut moments = check(session, &summary, &prefix.0).await?;
        let is_dry_run = args.target.dry_run;
        if mode == Mode::Human {
            let prefix = escape_bytes(&prefix.0);
            print_note(&format!(
                "this affects only keys under '{prefix}' in the namespace {namespace}, and no tokens, guards or schemas"
            ));
        }
        moments.extend(is_dry_run.then(|| ("dry_run".to_owned(), Value::Bool(true))));
        let RestoreCounts { written, deleted, skipped_leased: left_alone, skipped_secrets } = if args.lost_values {
            restore_keys::restore_lost_values(session, &prefix.0, keys, is_dry_run).await?
        } else {
            restore_keys::restore_prefix(session, &prefix.0, keys, args).await?
        };
        for key in &skipped_secrets {
            print_note(&format!("! {} {SKIPPED_SECRET}", escape_bytes(key)));
        }
        if !skipped_secrets.is_empty() {
            if !args.skip_secrets {
                print_note(CHOICE_NEEDED);
            }
            let names: Vec<_> = skipped_secrets.iter().map(|key| String::from_utf8_lossy(key)).collect();
            moments.insert("skipped_secrets".to_owned(), json!(names));
        }
        let at = format_timestamp(at.at_ms);
        if mode != Mode::Human {
            let done = json!({ "written": written, "deleted": deleted, "left_alone": left_alone, "backup_time": at });
            return session.out.print_json(&add_fields(done, moments));
        }
        let (time, prefix) = (describe_time(&at), escape_bytes(&prefix.0));
        let [written, deleted] = [written, deleted].map(|count| format_key_count(count as u64));
        let secrets =
            (!skipped_secrets.is_empty()).then(|| format_count(skipped_secrets.len() as u64, "secret", "secrets"));
        if is_dry_run {
            let skipped = secrets.map(|secrets| format!("; would skip {secrets}")).unwrap_or_default();
            return session
                .out
                .print_line(format!("would write {written} as of {time}, and delete {deleted}{skipped}"));
        }
        if args.lost_values {
            return session.out.print_line(format!("restored the lost values under '{prefix}': wrote {written}"));
        }
        let place = session.client.namespace().map(|name| format!(" in {name}")).unwrap_or_default();
        let mut text =
            format!("restored the prefix '{prefix}'{place} to its state at {time}: wrote {written}, deleted {deleted}");
        if left_alone > 0 {
            text += &format!("; skipped {} with a lease", format_key_count(left_alone as u64));
        }
        text.extend(secrets.map(|secrets| format!("; skipped {secrets}")));
        return session.out.print_line(text);
    }
    let sources = match wanted.cluster {
        Some(id) => vec![id],
        None => list_cluster_ids(&wanted.place).await.map_err(|error| restore_error_to_cli(error.into()))?,
    };
    // A running cluster knows its present better than its own backup does.
    let has_present = !is_lost && running.is_some_and(|running| sources == [running.id]);
    let present = if has_present { PresentFrom::Moment } else { choose_present(args) };
    let written = show_progress(&wanted, point_in_time::write_file(&wanted, dir, present, &tasks)).await;
    let ((file, restored), summary) = written.map_err(restore_error_to_cli)?;
    let moments = check(session, &summary, b"").await?;
    let time = format_timestamp(restored.moment.at_ms);
    print_note(&format!("loaded {} from the backup as of {}", format_key_count(restored.keys), describe_time(&time)));
    restore_running_cluster(session, &file, &args.backups.from, &scope, &args.target, global, moments).await
}
