//! Parses revisions and informally written times into the form that the API takes.

use crate::client::format_api_duration;
use jiff::civil::{Date, DateTime, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use std::time::Duration;
use tenure_env::{Clock as _, SystemClock, parse_duration};

const SYNTAX_ERROR: &str = "expected a revision, or a time such as 2h (ago), 'yesterday 9:00' or 2026-12-17T09:00Z";

/// A revision number, or a time in RFC 3339.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevisionOrTime {
    text: String,
    /// Set if the user has typed the time as an age.
    pub age: Option<Duration>,
}

impl RevisionOrTime {
    pub fn parse(text: &str) -> Result<Self, String> {
        let wall_ms = i64::try_from(SystemClock::new().wall_ms()).unwrap_or(i64::MAX);
        let now = Timestamp::from_millisecond(wall_ms).map_err(|_| SYNTAX_ERROR.to_owned())?;
        let resolved = resolve_revision_or_time(text.trim(), &now.to_zoned_datetime(TimeZone::system()))?;
        let age = parse_age(text.trim()).ok().filter(|_| resolved.parse::<u64>().is_err());
        Ok(Self { text: resolved, age })
    }

    /// Returns it for a request that reads one state. An age stays one, because only the member knows whether the clock
    /// was set back since.
    pub fn to_parameter(&self) -> String {
        self.age.map_or_else(|| self.text.clone(), format_api_duration)
    }

    /// Returns the revision, or `None` if the user typed a time.
    pub fn revision(&self) -> Option<i64> {
        self.text.parse().ok()
    }
}

impl std::fmt::Display for RevisionOrTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

fn resolve_revision_or_time(text: &str, now: &ZonedDateTime) -> Result<String, String> {
    if text.parse::<u64>().is_ok() {
        return Ok(text.to_owned());
    }
    let at = if let Some(at) = parse_absolute_time(text, now) {
        at
    } else {
        now.timestamp().checked_sub(parse_age(text)?).map_err(|_| SYNTAX_ERROR.to_owned())?
    };
    Ok(format!("{at:.3}"))
}

fn parse_age(text: &str) -> Result<Duration, String> {
    let age = text.strip_suffix("ago").unwrap_or(text).trim();
    // The duration's own error explains that `5M` could mean minutes or months.
    parse_duration(age).map_err(|error| if age.ends_with('M') { error } else { SYNTAX_ERROR.to_owned() })
}

/// Parses an absolute time. It is in the local time zone unless it has an offset.
fn parse_absolute_time(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    if let Ok(at) = text.parse::<Timestamp>() {
        return Some(at);
    }
    let zone = now.time_zone();
    let (day, time) = text.split_once([' ', 'T']).unwrap_or((text, ""));
    let time = time.trim().strip_prefix("at ").unwrap_or(time.trim());
    if let Some(time) = parse_time_of_day(day).filter(|_| time.is_empty()) {
        // A time of day means its most recent occurrence.
        let today = now.date().to_datetime(time).to_zoned_datetime(zone.clone()).ok()?;
        let last = if today > *now {
            now.date().yesterday().ok()?.to_datetime(time).to_zoned_datetime(zone.clone()).ok()?
        } else {
            today
        };
        return Some(last.timestamp());
    }
    let time = if time.is_empty() { Time::midnight() } else { parse_time_of_day(time)? };
    let at: DateTime = parse_date(day, now.date())?.to_datetime(time);
    Some(at.to_zoned_datetime(zone.clone()).ok()?.timestamp())
}

/// Parses a time of day, such as `9:00` or `09:00:30`.
fn parse_time_of_day(text: &str) -> Option<Time> {
    let mut parts = text.split(':').map(|part| part.parse::<i8>().ok().filter(|_| part.len() <= 2));
    let (hour, minute) = (parts.next()??, parts.next()??);
    let second = parts.next().unwrap_or(Some(0))?;
    parts.next().is_none().then(|| Time::new(hour, minute, second, 0).ok()).flatten()
}

fn parse_date(text: &str, today: Date) -> Option<Date> {
    let weekdays = [
        ("monday", Weekday::Monday),
        ("tuesday", Weekday::Tuesday),
        ("wednesday", Weekday::Wednesday),
        ("thursday", Weekday::Thursday),
        ("friday", Weekday::Friday),
        ("saturday", Weekday::Saturday),
        ("sunday", Weekday::Sunday),
    ];
    let text = text.to_ascii_lowercase();
    match text.as_str() {
        "today" => Some(today),
        "yesterday" => today.yesterday().ok(),
        _ => match weekdays.iter().find(|(name, _)| *name == text) {
            // A weekday means its last occurrence before today.
            Some((_, weekday)) => today.nth_weekday(-1, *weekday).ok(),
            None => text.parse().ok(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve_at_fixed_now(text: &str) -> Result<String, String> {
        // A Thursday, at half past two in the afternoon.
        resolve_revision_or_time(text, &"2026-12-17T14:30:00+01:00[+01:00]".parse().unwrap())
    }

    #[test]
    fn informal_times_resolve_to_utc() {
        for (text, utc) in [
            ("812", "812"),
            ("2h", "2026-12-17T11:30:00.000Z"),
            ("90m ago", "2026-12-17T12:00:00.000Z"),
            ("3 days ago", "2026-12-14T13:30:00.000Z"),
            ("yesterday", "2026-12-15T23:00:00.000Z"),
            ("yesterday 9:00", "2026-12-16T08:00:00.000Z"),
            ("Yesterday at 09:00", "2026-12-16T08:00:00.000Z"),
            ("today 9:00", "2026-12-17T08:00:00.000Z"),
            ("monday 9:00", "2026-12-14T08:00:00.000Z"),
            ("thursday", "2026-12-09T23:00:00.000Z"),
            ("9:00", "2026-12-17T08:00:00.000Z"),
            ("22:15:30", "2026-12-16T21:15:30.000Z"),
            ("2026-12-17", "2026-12-16T23:00:00.000Z"),
            ("2026-12-17T09:00", "2026-12-17T08:00:00.000Z"),
            ("2026-12-17 09:00:01", "2026-12-17T08:00:01.000Z"),
            ("2026-12-17T09:00Z", "2026-12-17T09:00:00.000Z"),
            ("2026-12-17T09:00+05:30", "2026-12-17T03:30:00.000Z"),
        ] {
            assert_eq!(resolve_at_fixed_now(text).as_deref(), Ok(utc), "{text}");
        }
    }

    #[test]
    fn invalid_time_is_rejected_with_examples() {
        for text in
            ["", "-1", "tomorrow", "9", "25:00", "yesterday 9", "2026-13-01", "soon", "1:2:3:4", "yesterday 9:00 x"]
        {
            if text == "9" {
                assert_eq!(resolve_at_fixed_now(text).as_deref(), Ok("9"), "a revision");
            } else {
                assert_eq!(resolve_at_fixed_now(text).unwrap_err(), SYNTAX_ERROR, "{text:?}");
            }
        }
        assert!(resolve_at_fixed_now("5M").unwrap_err().contains("minutes or months"));
    }
}
