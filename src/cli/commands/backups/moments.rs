//! Tells the user which moment a restore gave for each namespace, and keeps a wrong one from replacing live data.

use super::outcome::describe_time;
use crate::client::{Method, Request};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use tenure_backup::rebuild::summary::{Ending, RestoreSummary, RestoredNamespace};
use tenure_env::{Clock as _, SystemClock, format_timestamp};
use tenure_shell::exit::CliError;
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::session::{Session, print_note, print_warning};

/// How much earlier than the others a group's backup may end without being behind. The newest writes are always on their
/// way, and the groups' clocks differ.
const END_TOLERANCE_MS: u64 = 10_000;

fn is_behind(summary: &RestoreSummary, as_of_ms: u64) -> bool {
    summary.at_ms.saturating_sub(as_of_ms) > END_TOLERANCE_MS
}

/// Prints the timeline and the moments where they are not obvious. Returns the same as JSON fields.
pub(super) fn report_moments(summary: &RestoreSummary) -> Map<String, Value> {
    if summary.has_other_timelines {
        print_note(&format!("using timeline {}; use --timeline to choose another", summary.timeline));
    }
    let mut earlier: BTreeMap<(u64, u64), Vec<&str>> = BTreeMap::new();
    for RestoredNamespace { name, moment, .. } in
        summary.namespaces.iter().filter(|of| of.moment.as_of_ms < summary.at_ms)
    {
        earlier.entry((moment.group, moment.as_of_ms)).or_default().push(name);
    }
    for ((group, as_of_ms), names) in &earlier {
        let noun = if names.len() == 1 { "namespace" } else { "namespaces" };
        let (time, names) = (format_timestamp(*as_of_ms), names.join(", "));
        let time = describe_time(&time);
        if is_behind(summary, *as_of_ms) {
            print_warning(&format!(
                "the backup of group {group} ends at {time}, {} before the others. If these namespaces were written \
                 after that, those writes are missing: {names}",
                format_duration_ms(summary.at_ms - as_of_ms)
            ));
        } else {
            print_note(&format!("the backup of {noun} {names} ends at {time}"));
        }
    }
    let mut fields = Map::from_iter([("timeline".to_owned(), summary.timeline.into())]);
    if !earlier.is_empty() {
        let times = summary.namespaces.iter().map(|of| (of.name.clone(), format_timestamp(of.moment.as_of_ms).into()));
        fields.insert("namespace_times".to_owned(), Value::Object(times.collect()));
    }
    if !summary.missing.is_empty() {
        fields.insert("missing_namespaces".to_owned(), json!(summary.missing));
    }
    fields
}

/// Without a running cluster, nothing tells an idle store from one whose backup has stalled.
pub(super) fn warn_if_after_end(summary: &RestoreSummary, at_ms: u64) {
    if at_ms.saturating_sub(summary.at_ms) > END_TOLERANCE_MS {
        print_end_warning(summary.at_ms, at_ms);
    }
}

fn print_end_warning(end_ms: u64, at_ms: u64) {
    let [end, time] = [end_ms, at_ms].map(format_timestamp);
    print_warning(&format!("the backup ends at {end}. Any writes between then and {time} are missing"));
}

/// Fails unless the rebuilt state is that of `at_ms` in every namespace.
///
/// After its last write, a backup cannot tell an idle store from one whose backup has stalled. If the running cluster
/// wrote the backup, its history decides, which is read below `prefix`.
pub(super) async fn require_moment(
    session: &mut Session,
    summary: &RestoreSummary,
    at_ms: u64,
    is_own_backup: bool,
    prefix: &[u8],
) -> Result<(), CliError> {
    let (at_ms, time) = (at_ms.min(SystemClock::new().wall_ms()), format_timestamp(at_ms));
    let refuse = |why: String| {
        let hint = "choose a time that `tenure backup status` lists";
        Err(CliError::other(format!("cannot restore to {time}, so nothing was changed: {why}"))
            .with_hint(hint.to_owned()))
    };
    if !summary.missing.is_empty() {
        return refuse(format!("the backup lacks these namespaces at that time: {}", summary.missing.join(", ")));
    }
    let mut unproved_since_ms = None;
    for namespace in summary.namespaces.iter().filter(|namespace| namespace.moment.as_of_ms < at_ms) {
        let (moment, name) = (namespace.moment, &namespace.name);
        let known = if is_own_backup { has_all_writes(session, namespace, at_ms, prefix).await } else { None };
        let has_stalled = summary.marks_idle_groups && is_behind(summary, moment.as_of_ms);
        if !known.unwrap_or(moment.ending == Ending::EndOfBackup && !has_stalled) {
            return refuse(format!("the backup of the namespace {name} ends at {}", format_timestamp(moment.as_of_ms)));
        }
        unproved_since_ms = unproved_since_ms.or(known.is_none().then_some(moment.as_of_ms));
    }
    if let Some(end_ms) = unproved_since_ms {
        print_end_warning(end_ms, at_ms);
    }
    Ok(())
}

/// Returns whether the backup has every write that the running cluster had at that time, or `None` if that cannot say.
pub(super) async fn has_all_writes(
    session: &mut Session,
    of: &RestoredNamespace,
    at_ms: u64,
    prefix: &[u8],
) -> Option<bool> {
    #[derive(serde::Deserialize)]
    struct Page {
        revision: i64,
    }
    // With `--ns default`, the whole backup is read, but the session reaches no other namespace.
    if session.client.namespace().is_some_and(|selected| selected != of.name) {
        return None;
    }
    let mut request =
        Request::new(Method::Get, "/v1/kv").with("prefix", prefix).with("limit", "1").flag("keys_only", true);
    if session.client.namespace().is_none() && of.name != "default" {
        request = request.with("ns", &of.name);
    }
    let mut find_revision = async |request: &Request| match session.send(request).await {
        Ok(answer) => Some(answer.json::<Page>().ok()?.revision),
        // At a time before its history, the store had at most reached the oldest revision that is left.
        Err(CliError::Client(error)) => error.problem()?.more.get("compacted_revision")?.as_i64(),
        Err(_) => None,
    };
    let is_covered = |revision: i64| revision <= of.revision;
    Some(
        is_covered(find_revision(&request).await?)
            || find_revision(&request.with("at", format_timestamp(at_ms))).await.is_some_and(is_covered),
    )
}
