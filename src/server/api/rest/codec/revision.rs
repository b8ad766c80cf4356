//! Parses the ways in which a request names a revision: by number, or by a time at which it was the newest.

use super::query::{Query, parse_duration};
use crate::call::Call;
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use tenure_env::{format_timestamp, parse_timestamp};
use tenure_model::Revision;
use tenure_model::limits::REVISION_MAX;
use tenure_service::{BeforeHistory, Context, Point, ReadOptions, ResolvedPoint};

/// Parses a revision (`812`), a time (`2026-12-17T09:00Z`) or an age (`2h`, meaning two hours ago).
pub(crate) fn parse_revision_or_time(text: &str) -> Option<Point> {
    if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.parse().ok().filter(|revision| *revision <= REVISION_MAX).map(Point::Revision);
    }
    // A revision with a sign or a line end must not be taken for that many seconds ago.
    let ago = parse_duration(text).filter(|_| text.trim().parse::<u64>().is_err()).map(Point::Ago);
    ago.or_else(|| parse_timestamp(text).or_else(|| parse_timestamp(&restore_utc_offset_plus(text)?)).map(Point::At))
}

/// Restores the `+` of a UTC offset. A query decodes it as a space, and few people write `%2B`.
fn restore_utc_offset_plus(text: &str) -> Option<String> {
    text.rsplit_once(' ').map(|(time, offset)| format!("{time}+{offset}"))
}

pub(crate) fn invalid_revision_or_time_error(name: &str) -> Problem {
    let detail =
        format!("`{name}` must be a revision, a time like 2026-12-17T09:00Z, or a duration before now, like 2h");
    Problem::invalid_parameter(name, detail)
}

/// Returns a `compacted` problem. Clients that get one read the current state again.
pub(crate) fn compacted_error(detail: String, compacted: Revision) -> Problem {
    Problem::new(Code::Compacted, detail).with_u64_field("compacted_revision", compacted.unsigned_abs())
}

fn before_history_error(BeforeHistory { requested_ms, oldest_revision, oldest_ms }: BeforeHistory) -> Problem {
    let (requested, oldest_at) = (format_timestamp(requested_ms), oldest_ms.map(format_timestamp));
    let oldest = match &oldest_at {
        Some(at) => format!("the oldest readable time is {at}, and the oldest readable revision is {oldest_revision}"),
        None => format!("it has only the current state, revision {oldest_revision}"),
    };
    let problem = compacted_error(format!("the history does not reach back to {requested}: {oldest}"), oldest_revision)
        .with_hint("give a later time or a revision. Only a backup can have an earlier state");
    match oldest_at {
        Some(at) => problem.with_string_field("oldest_at", &at),
        None => problem,
    }
}

impl Query {
    pub(crate) fn get_revision_or_time(&self, name: &str) -> Result<Option<Point>, Problem> {
        let Some(text) = self.get_string(name)? else { return Ok(None) };
        parse_revision_or_time(text).map(Some).ok_or_else(|| invalid_revision_or_time_error(name))
    }

    /// Returns the point to read at, from `revision` or its synonym `at`.
    pub(crate) fn get_read_revision_or_time(&self) -> Result<Option<Point>, Problem> {
        match (self.get_revision_or_time("revision")?, self.get_revision_or_time("at")?) {
            (Some(_), Some(_)) => Err(Problem::invalid_parameter("at", "give either `at` or `revision`")),
            (revision, at) => Ok(revision.or(at)),
        }
    }
}

impl Call {
    /// Returns the revision that has the state of a point. Returns 0, meaning the newest, if there is no point. Before
    /// its first write, the store is empty.
    ///
    /// # Errors
    /// `compacted` if the state of that time has been discarded.
    pub(crate) async fn resolve_revision(
        &self,
        context: &Context,
        read: ReadOptions,
        point: Option<Point>,
    ) -> Result<Revision, Problem> {
        match point {
            None => Ok(0),
            Some(Point::Revision(revision)) => Ok(revision),
            Some(time) => {
                let resolved = self.resolve_point(context, read, time).await?;
                let before = resolved.before_history.filter(|_| resolved.is_compacted());
                before.map_or(Ok(resolved.revision), |before| Err(before_history_error(before)))
            }
        }
    }

    /// Returns the revision that a write goes back to.
    ///
    /// # Errors
    /// `compacted` for any time before the history. Going back to before the first write would delete all keys.
    pub(crate) async fn resolve_revision_to_restore(
        &self,
        context: &Context,
        point: Point,
    ) -> Result<Revision, Problem> {
        let resolved = self.resolve_point(context, ReadOptions::default(), point).await?;
        resolved.before_history.map_or(Ok(resolved.revision), |before| Err(before_history_error(before)))
    }

    /// Resolves a time before the history to the oldest revision. The caller decides whether that will do.
    pub(crate) async fn resolve_point(
        &self,
        context: &Context,
        read: ReadOptions,
        point: Point,
    ) -> Result<ResolvedPoint, Problem> {
        // Boxed, so that the many requests without a time do not pay for this future's size.
        Ok(Box::pin(self.service.past().resolve_point(context, read, point)).await?)
    }

    /// Writes a revision as an object, with its time if that is known.
    pub(crate) fn write_revision_with_time(&self, json: &mut Writer, name: &str, revision: Revision) {
        json.write_field_name(name);
        json.begin_object();
        json.write_i64("revision", revision);
        if let Some(at_ms) = self.service.past().find_time(revision) {
            json.write_string("at", &format_timestamp(at_ms));
        }
        json.end_object();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn revision_timestamp_and_age_are_parsed() {
        let nine = Some(Point::At(1_765_962_000_000));
        assert_eq!(parse_revision_or_time("812"), Some(Point::Revision(812)));
        assert_eq!(parse_revision_or_time("2h"), Some(Point::Ago(Duration::from_secs(7200))));
        for text in ["2025-12-17T09:00Z", "2025-12-17T10:00 01:00", "2025-12-17 10:00 01:00"] {
            assert_eq!(parse_revision_or_time(text), nine, "{text}");
        }
        for text in ["", "-1", "9007199254740992", "yesterday", "2025-12-17T09:00", " ", "812\n", " 812", "+812"] {
            assert_eq!(parse_revision_or_time(text), None, "{text}");
        }
    }
}
