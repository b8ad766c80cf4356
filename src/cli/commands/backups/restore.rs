//! `restore` and `backup`: showing and restoring the backups that members write to `--backup-to`.

use super::outcome::{print_restore_outcome, restore_error_to_cli};
use super::restore_keys::{self, RestoreCounts};
use super::snapshot::{build_restore_plan, restore_running_cluster};
use super::temp_dir::TempDirGuard;
use crate::args::{Backups, Global, Restore, parse_cluster_id};
use crate::client::{Method, Request};
use crate::env::{Clock as _, SystemClock, TaskSet, format_timestamp};
use crate::exit::{CliError, OTHER};
use crate::internal::first_restorable_ms;
use crate::node::backups::{
    Catalog, Image, ImageDetails, Place, RebuildRequest, catalogs, fetch_group_catalogs, inspect_group_images,
    list_cluster_ids, read_backup_keys, restore_backup, restore_to_file,
};
use crate::node::restore::Outcome;
use crate::output::{Mode, Printer};
use crate::session::{Session, print_note};
use serde_json::{Value, json};

/// One row of `backup status`: what can be restored from one image.
struct BackupRow {
    cluster: u64,
    group: u64,
    image: Image,
    from_ms: u64,
    until_ms: u64,
    log_bytes: u64,
    covered_revision: Option<i64>,
    /// Seconds that it took to verify the image when it was read back.
    load_s: Option<f64>,
}

pub(crate) async fn show_backup_status(backups: &Backups, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mode = mode.require_one_of(Mode::BASIC)?;
    let (place, found) = catalogs(&backups.from).await.map_err(restore_error_to_cli)?;
    if found.is_empty() {
        return Err(CliError::Failed {
            message: format!("{} has no backups", backups.from),
            hint: Some("members write backups when started with --backup-to".to_owned()),
            code: OTHER,
        });
    }
    let place = place.with_warnings(print_warning);
    let mut lines = Vec::new();
    for (cluster, catalog) in found {
        let others = fetch_group_catalogs(&place, cluster).await.map_err(|error| restore_error_to_cli(error.into()))?;
        for (group, catalog) in std::iter::once((0, catalog)).chain(others) {
            let key_file = backups.backup_key_file.as_deref();
            let details = inspect_group_images(&place, key_file, cluster, group, &catalog).await;
            for (image, ImageDetails { proof, covered_revision, .. }) in catalog.images.iter().zip(details) {
                lines.push(BackupRow {
                    cluster,
                    group,
                    image: image.clone(),
                    from_ms: first_restorable_ms(&catalog, image).unwrap_or(image.at_ms),
                    until_ms: catalog.last_restorable_entry(image).1,
                    log_bytes: log_bytes_after_image(&catalog, image),
                    covered_revision,
                    load_s: proof.map(|proof| std::time::Duration::from_millis(proof.load_ms).as_secs_f64()),
                });
            }
        }
    }
    if mode != Mode::Human {
        return lines.iter().try_for_each(|line| out.print_json_line(&line.to_json())).and_then(|()| out.flush());
    }
    let mut header = vec!["CLUSTER", "FROM", "UNTIL", "REVISION", "IMAGE", "LOG", "READ BACK", "COVERED REVISION"];
    let mut rows: Vec<_> = lines.iter().map(BackupRow::to_table_cells).collect();
    if lines.iter().any(|line| line.group != 0) {
        header.insert(1, "GROUP");
        rows.iter_mut().zip(&lines).for_each(|(row, line)| row.insert(1, line.group.to_string()));
    }
    out.print_table(&header, rows)?;
    out.flush()
}

fn print_warning(text: &str) {
    print_note(&format!("warning: {text}"));
}

fn log_bytes_after_image(catalog: &Catalog, image: &Image) -> u64 {
    let (last, _) = catalog.last_restorable_entry(image);
    let behind = catalog.segments.iter().filter(|segment| segment.last > image.index && segment.first <= last);
    behind.map(|segment| segment.bytes).sum()
}

fn format_mebibytes(bytes: u64) -> String {
    let tenths = bytes.saturating_mul(10) >> 20;
    format!("{}.{} MiB", tenths / 10, tenths % 10)
}

impl BackupRow {
    fn to_json(&self) -> Value {
        json!({
            "cluster": format!("{:016x}", self.cluster),
            "group": self.group,
            "from": format_timestamp(self.from_ms),
            "until": format_timestamp(self.until_ms),
            "revision": self.image.revision,
            "covered_revision": self.covered_revision,
            "image_bytes": self.image.bytes,
            "log_bytes": self.log_bytes,
            "encrypted": self.image.is_sealed,
            "proved": self.image.is_proved,
            "load_seconds": self.load_s,
        })
    }

    fn to_table_cells(&self) -> Vec<String> {
        let unknown = if self.image.is_sealed && self.load_s.is_none() { "needs the key" } else { "unknown" };
        let proved = match (self.image.is_proved, self.load_s) {
            (false, _) => "not yet".to_owned(),
            (true, Some(load_s)) => format!("in {load_s:.1} s"),
            (true, None) => "yes".to_owned(),
        };
        // These are revisions of `default`.
        let format_revision = |revision: i64| if self.group == 0 { revision.to_string() } else { "-".to_owned() };
        vec![
            format!("{:016x}", self.cluster),
            format_timestamp(self.from_ms),
            format_timestamp(self.until_ms),
            format_revision(self.image.revision),
            format_mebibytes(self.image.bytes),
            format_mebibytes(self.log_bytes),
            proved,
            self.covered_revision.map_or_else(|| unknown.to_owned(), format_revision),
        ]
    }
}

async fn choose_backup(args: &Restore, global: &Global) -> Result<RebuildRequest, CliError> {
    let at_ms = match &args.at {
        None => None,
        Some(when) if when.revision().is_some() => {
            let problem = "--at takes a time, such as 1h or '2026-12-18 09:14:59'";
            return Err(CliError::Usage(problem.to_owned()));
        }
        Some(when) => crate::env::parse_timestamp(&when.to_string()),
    };
    if let Some(at_ms) = at_ms.filter(|at_ms| *at_ms > SystemClock::new().wall_ms()) {
        print_note(&format!("warning: --at {} is in the future, so you get the newest state", format_timestamp(at_ms)));
    }
    let place = Place::open(&args.backups.from)
        .map_err(|error| restore_error_to_cli(error.into()))?
        .with_warnings(print_warning);
    Ok(RebuildRequest {
        place: place.clone(),
        key_file: args.backups.backup_key_file.clone(),
        cluster: match args.cluster {
            None => choose_running_cluster(&place, global).await?,
            chosen => chosen,
        },
        at_ms,
        namespace: args.target.lost_namespace.clone().or_else(|| global.namespace.clone()),
    })
}

/// Returns the running cluster's id if it is one of several that have backups in this place.
async fn choose_running_cluster(place: &Place, global: &Global) -> Result<Option<u64>, CliError> {
    let found = list_cluster_ids(place).await.map_err(|error| restore_error_to_cli(error.into()))?;
    if found.len() < 2 {
        return Ok(None);
    }
    let chosen = fetch_cluster_id(global).await.filter(|running| found.contains(running));
    if let Some(id) = chosen {
        print_note(&format!(
            "using the backups of the running cluster {id:x}; use --cluster to choose another cluster"
        ));
    }
    Ok(chosen)
}

async fn fetch_cluster_id(global: &Global) -> Option<u64> {
    let answer = Session::open(global).ok()?.send(&Request::new(Method::Get, "/v1/status")).await.ok()?;
    parse_cluster_id(answer.json::<Value>().ok()?["cluster_id"].as_str()?).ok()
}

/// Restores a backup into a fresh data directory.
pub(crate) async fn restore_to_data_dir(args: &Restore, global: &Global, out: &mut Printer) -> Result<(), CliError> {
    let mode = global.output.unwrap_or_default().require_one_of(Mode::BASIC)?;
    let Some(dir) = &args.target.data_dir else { return Err(CliError::Usage("--data-dir is required".to_owned())) };
    let (plan, wanted) = (build_restore_plan(&args.target)?, choose_backup(args, global).await?);
    let outcome = restore_backup(&wanted, dir, plan, &TaskSet::new()).await.map_err(restore_error_to_cli)?;
    let (Outcome { source, revision, keys, .. }, into) = (&outcome, dir.to_string_lossy());
    let (time, before) = (format_timestamp(source.moment.at_ms), source.moment.revision);
    let text = format!("restored {keys} keys into {into}: as of {time}, revision {revision} (then {before})");
    let cluster = format!("{:016x}", source.cluster_id);
    let fields =
        json!({ "into": into, "cluster": cluster, "keys": keys, "revision": revision, "backup_revision": before });
    print_restore_outcome(&outcome, text, fields, mode, out)
}

/// Restores a backup into a running cluster, replacing all its data or only the keys under `--prefix`.
pub(crate) async fn restore_to_cluster(session: &mut Session, args: &Restore, global: &Global) -> Result<(), CliError> {
    session.reject_curl("restoring into a running cluster")?;
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let (scratch, tasks) = (TempDirGuard::new("restore"), TaskSet::new());
    let dir = scratch.path();
    let wanted = choose_backup(args, global).await?;
    if let Some(prefix) = &args.prefix {
        let (keys, at) = read_backup_keys(&wanted, &prefix.0, dir, &tasks).await.map_err(restore_error_to_cli)?;
        let RestoreCounts { written, deleted, skipped_leased: left_alone } =
            restore_keys::restore_prefix(session, &prefix.0, keys).await?;
        let at = format_timestamp(at.at_ms);
        if mode != Mode::Human {
            let done = json!({ "written": written, "deleted": deleted, "left_alone": left_alone, "backup_time": at });
            return session.out.print_json(&done);
        }
        let left =
            if left_alone > 0 { format!(", {left_alone} left alone that hang on leases") } else { String::new() };
        return session.out.print_line(format!("as of {at}: {written} keys written, {deleted} deleted{left}"));
    }
    let (file, restored) = restore_to_file(&wanted, dir, &tasks).await.map_err(restore_error_to_cli)?;
    print_note(&format!("loaded the backup as of {}: {} keys", format_timestamp(restored.moment.at_ms), restored.keys));
    restore_running_cluster(session, &file, &args.backups.from, &args.target).await
}
