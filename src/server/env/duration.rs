//! The one grammar of durations, for settings, the command line and the REST API.

use std::time::Duration;

/// 10,000 years. That is as good as forever, and leaves room to multiply a duration or to add it to any clock.
const DURATION_MAX: Duration = Duration::from_secs(10_000 * 31_557_600);

/// Parses `500ms`, `30s`, `5m`, `1h 30m`, or a bare number of seconds. A duration above 10,000 years is clamped to that.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    if let Ok(seconds) = text.parse::<u64>() {
        return Ok(Duration::from_secs(seconds).min(DURATION_MAX));
    }
    if text.contains('.')
        && let Some(seconds) = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok())
    {
        return Ok(seconds.min(DURATION_MAX));
    }
    if text.ends_with('M') {
        return Err(format!("{text} could mean minutes or months; for minutes, write {}", text.to_lowercase()));
    }
    // Add up the terms of `1h 30m` here, because humantime panics if their sum is just above the largest `Duration`.
    let (mut sum, mut rest) = (Duration::ZERO, text);
    loop {
        let unit = rest.find(char::is_alphabetic).unwrap_or(rest.len());
        let end = rest[unit..].find(|c: char| c.is_ascii_digit()).map_or(rest.len(), |next| unit + next);
        let term = parse_term(&rest[..unit], &rest[unit..end]);
        sum = sum.saturating_add(term.ok_or("expected a duration such as 500ms, 30s, 5m or 24h")?);
        rest = &rest[end..];
        if rest.is_empty() {
            return Ok(sum.min(DURATION_MAX));
        }
    }
}

/// Parses how long something is kept or valid. It needs a unit, because whoever writes 30 rarely means seconds.
///
/// # Errors
/// A message that says how to write it.
pub fn parse_lifetime(text: &str) -> Result<Duration, String> {
    let (duration, text) = (parse_duration(text)?, text.trim());
    if duration.is_zero() || text.contains(|c: char| c.is_alphabetic() && c != 'e') {
        return Ok(duration);
    }
    Err(format!("{text} has no unit; write {text}d for days, {text}h for hours or {text}s for seconds"))
}

/// Humantime refuses a fraction that is finer than its unit allows, as in the `0.30000000000000004s` that programs print.
fn parse_term(number: &str, unit: &str) -> Option<Duration> {
    let parse = |count: &str| humantime::parse_duration(&format!("{count}{unit}")).ok().filter(|_| !unit.is_empty());
    let Some((whole, fraction)) = number.split_once('.') else { return parse(number) };
    let fraction: f64 = format!(".{}", fraction.trim_end()).parse().ok()?;
    Some(parse(whole)?.saturating_add(parse("1")?.mul_f64(fraction)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_is_the_sum_of_its_terms_up_to_the_maximum() {
        for (text, ms) in [("90", 90_000), ("1h30m", 5_400_000), ("1.5 s 20ms", 1_520), ("2 days 1000µs", 172_800_001)]
        {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["10001y", "18446744073709551615", "18446744073709551615s", "18446744073709551615s 1000ms"] {
            assert_eq!(parse_duration(text), Ok(DURATION_MAX), "{text}");
        }
        for text in ["", "s", "1h30", "-1s", "1h-1s", "1x"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn lifetime_needs_a_unit_unless_it_is_zero() {
        assert!(["30d", "1h 30m", "0"].iter().all(|text| parse_lifetime(text) == parse_duration(text)));
        assert!(["30", " 0.5", "1.0e3"].iter().all(|text| parse_lifetime(text).unwrap_err().contains("has no unit")));
    }
}
