//! `backup status`: the images in a backup location, and the periods that can be restored from it.

use super::newest::warn_about_alarm;
use super::outcome::{describe_time, restore_error_to_cli};
use crate::args::OwnBackups;
use crate::client::replies::BackupStatus;
use crate::client::{Method, Request};
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tenure_backup::survey::{ImageStatus, TimelineStatus, describe_location};
use tenure_env::format_timestamp;
use tenure_model::backup_periods::{Period, Restorable};
use tenure_node::backups::Place;
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::output::units::{format_duration_ms, format_size};
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::{Session, print_note, print_warning};

/// How many namespaces of a group are named for people.
const NAMES_SHOWN_MAX: usize = 5;

pub(super) fn open_location(from: &str) -> Result<Place, CliError> {
    Ok(Place::open(from).map_err(|error| restore_error_to_cli(error.into()))?.with_warnings(print_warning))
}

pub(super) fn choose_location<'a>(args: &'a OwnBackups, status: &'a BackupStatus) -> Result<&'a str, CliError> {
    args.from.as_deref().or(status.location.as_deref()).ok_or_else(|| {
        CliError::other("this member has no continuous backup")
            .with_hint("start all members with --backup-to, or name the location with --from".to_owned())
    })
}

fn suggest_naming_location(error: CliError) -> CliError {
    match &error {
        CliError::Client(cause) if cause.is_member_down() => {
            error.with_hint("to list the backups without a running member, name their location with --from".to_owned())
        }
        _ => error,
    }
}

pub(crate) async fn show_own_backup_status(session: &mut Session, args: &OwnBackups) -> Result<(), CliError> {
    session.reject_curl("listing the backups")?;
    let answer = session.send(&Request::new(Method::Get, "/v1/backups")).await.map_err(suggest_naming_location)?;
    let status: BackupStatus = answer.json()?;
    let from = choose_location(args, &status)?;
    let shown = print_backups(from, args.backup_key_file.as_deref(), session.mode, &mut session.out).await;
    warn_about_alarm(&status);
    shown
}

/// Lists a location without asking a member.
pub(crate) async fn show_backup_status(
    from: &str,
    key_file: Option<&Path>,
    mode: Mode,
    out: &mut Printer,
) -> Result<(), CliError> {
    print_backups(from, key_file, mode, out).await?;
    if mode == Mode::Human {
        print_note(
            "no member was asked. `tenure backup verify` checks whether a location has a cluster's newest writes",
        );
    }
    Ok(())
}

async fn print_backups(from: &str, key_file: Option<&Path>, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mode = mode.require_one_of(Mode::BASIC)?;
    let found = describe_location(&open_location(from)?, key_file).await;
    let timelines = found.map_err(|error| restore_error_to_cli(error.into()))?;
    if timelines.is_empty() {
        let error = CliError::other(format!("{from} has no backups"));
        return Err(error.with_hint("members write backups when started with --backup-to".to_owned()));
    }
    let images = || timelines.iter().flat_map(|timeline| timeline.images.iter().map(move |image| (timeline, image)));
    if mode != Mode::Human {
        return images()
            .try_for_each(|(of, image)| out.print_json_line(&to_json(of, image)))
            .and_then(|()| out.flush());
    }
    print_note(&summarize(&timelines));
    let is_terminal = out.is_terminal();
    let mut header = if is_terminal {
        vec![
            "CLUSTER",
            "OLDEST RESTORE POINT",
            "NEWEST RESTORE POINT",
            "OLDEST REVISION",
            "FULL BACKUP SIZE",
            "INCREMENTAL SIZE",
            "VERIFIED",
            "NEWEST REVISION",
        ]
    } else {
        vec!["CLUSTER", "FROM", "UNTIL", "REVISION", "IMAGE", "LOG", "READ BACK", "COVERED REVISION"]
    };
    let mut rows: Vec<_> = images().map(|(of, image)| to_table_cells(of, image, is_terminal)).collect();
    if images().any(|(_, image)| image.group != 0) {
        header.insert(1, "GROUP");
        rows.iter_mut().zip(images()).for_each(|(row, (_, image))| row.insert(1, image.group.to_string()));
    }
    let has_timelines = timelines.iter().any(|timeline| timeline.restorable.timeline > 1);
    if has_timelines {
        header.push("TIMELINE");
        rows.iter_mut().zip(images()).for_each(|(row, (of, _))| row.push(of.restorable.timeline.to_string()));
    }
    out.print_table(&header, rows)?;
    out.flush()?;
    let is_summarized = matches!(&timelines[..], [only] if has_one_period(&only.restorable));
    for TimelineStatus { cluster, restorable, .. } in timelines.iter().filter(|_| !is_summarized) {
        let timeline = if has_timelines { format!(", timeline {}", restorable.timeline) } else { String::new() };
        print_note(&format!("\nrestorable time ranges (cluster {cluster:016x}{timeline}):"));
        print_periods(restorable);
    }
    Ok(())
}

fn has_one_period(Restorable { periods, groups, .. }: &Restorable) -> bool {
    periods.len() == 1 && groups.iter().all(|group| group.periods == *periods)
}

/// Describes the timeline that was written last.
fn summarize(timelines: &[TimelineStatus]) -> String {
    let spans = timelines.iter().filter_map(|of| Some((of.restorable.periods.last()?.to_ms, of)));
    let Some((to_ms, TimelineStatus { cluster, restorable, .. })) = spans.max_by_key(|(to_ms, _)| *to_ms) else {
        return "no moment is restorable for all namespaces yet".to_owned();
    };
    let (from, to) = (describe_time_ms(restorable.periods[0].from_ms), describe_time_ms(to_ms));
    let mut line = format!("restorable from {from} to {to}");
    if let gaps @ 1.. = restorable.periods.len() as u64 - 1 {
        line += &format!(", with {}", format_count(gaps, "gap", "gaps"));
    }
    if timelines.len() > 1 {
        line += &format!(" (cluster {cluster:016x}, timeline {}; there are others)", restorable.timeline);
    }
    line
}

fn print_periods(Restorable { periods, groups, .. }: &Restorable) {
    let print = |subject: &str, periods: &[Period]| {
        print_note(&format!("  {subject}:{}", if periods.is_empty() { " none" } else { "" }));
        for (at, period) in periods.iter().enumerate() {
            if let Some(before) = periods[..at].last() {
                print_note(&format!("    gap of {}", format_duration_ms(period.from_ms - before.to_ms - 1)));
            }
            print_note(&format!("    {} to {}", describe_time_ms(period.from_ms), describe_time_ms(period.to_ms)));
        }
    };
    print("all namespaces", periods);
    for group in groups.iter().filter(|group| group.periods != *periods) {
        let mut names = group.namespaces.iter().take(NAMES_SHOWN_MAX).cloned().collect::<Vec<_>>().join(", ");
        if group.namespaces.len() > NAMES_SHOWN_MAX {
            names += &format!(" and {} more", group.namespaces.len() - NAMES_SHOWN_MAX);
        }
        let names = if names.is_empty() { names } else { format!(" ({names})") };
        print(&format!("the namespaces of group {}{names}", group.group), &group.periods);
    }
}

fn describe_time_ms(ms: u64) -> String {
    describe_time(&format_timestamp(ms)).to_owned()
}

fn format_mebibytes(bytes: u64) -> String {
    let tenths = bytes.saturating_mul(10) >> 20;
    format!("{}.{} MiB", tenths / 10, tenths % 10)
}

/// Returns the seconds that it took to verify the image when it was read back.
fn find_load_seconds(status: &ImageStatus) -> Option<f64> {
    status.details.proof.as_ref().map(|proof| Duration::from_millis(proof.load_ms).as_secs_f64())
}

fn to_json(TimelineStatus { cluster, restorable, .. }: &TimelineStatus, status: &ImageStatus) -> Value {
    let list = |periods: &[Period]| -> Vec<Value> {
        let each = periods.iter();
        each.map(|period| json!({ "from": format_timestamp(period.from_ms), "to": format_timestamp(period.to_ms) }))
            .collect()
    };
    let group = restorable.groups.iter().find(|group| group.group == status.group);
    json!({
        "cluster": format!("{cluster:016x}"),
        "timeline": restorable.timeline,
        "group": status.group,
        "from": format_timestamp(status.period.from_ms),
        "until": format_timestamp(status.period.to_ms),
        "revision": status.image.revision,
        "covered_revision": status.details.covered_revision,
        "image_bytes": status.image.bytes,
        "log_bytes": status.log_bytes,
        "encrypted": status.image.is_sealed,
        "proved": status.image.is_proved,
        "load_seconds": find_load_seconds(status),
        "cluster_periods": list(&restorable.periods),
        "group_periods": list(group.map_or(&restorable.periods, |group| &group.periods)),
        "group_namespaces": group.map_or(&[][..], |group| &group.namespaces),
    })
}

fn to_table_cells(of: &TimelineStatus, status: &ImageStatus, is_terminal: bool) -> Vec<String> {
    let (image, load_s) = (&status.image, find_load_seconds(status));
    let unknown = if image.is_sealed && load_s.is_none() { "needs the key" } else { "unknown" };
    let proved = match (image.is_proved, load_s) {
        (false, _) => "not yet".to_owned(),
        (true, _) if is_terminal => "yes".to_owned(),
        (true, Some(load_s)) => format!("in {load_s:.1} s"),
        (true, None) => "yes".to_owned(),
    };
    // These are revisions of `default`.
    let format_revision = |revision: i64| if status.group == 0 { revision.to_string() } else { "-".to_owned() };
    let format_time = |ms: u64| if is_terminal { describe_time_ms(ms) } else { format_timestamp(ms) };
    let format_bytes = |bytes: u64| if is_terminal { format_size(bytes) } else { format_mebibytes(bytes) };
    vec![
        format!("{:016x}", of.cluster),
        format_time(status.period.from_ms),
        format_time(status.period.to_ms),
        format_revision(image.revision),
        format_bytes(image.bytes),
        format_bytes(status.log_bytes),
        proved,
        status.details.covered_revision.map_or_else(|| unknown.to_owned(), format_revision),
    ]
}
