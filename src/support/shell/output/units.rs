//! Durations and sizes for people. They are rounded, so they are not meant for scripts.

use indicatif::HumanBytes;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Formats a duration with at most two units, such as `850ms`, `4.2s` or `2h 5m`. It rounds down, so that a remaining
/// time is never overstated.
pub fn format_duration_ms(ms: u64) -> String {
    let seconds = ms / 1000;
    let join = |large: u64, large_unit: char, small: u64, small_unit: char| match small {
        0 => format!("{large}{large_unit}"),
        _ => format!("{large}{large_unit} {small}{small_unit}"),
    };
    match seconds {
        0 if ms > 0 => format!("{ms}ms"),
        1..10 if ms % 1000 >= 100 => format!("{seconds}.{}s", ms % 1000 / 100),
        0..MINUTE => format!("{seconds}s"),
        MINUTE..HOUR => join(seconds / MINUTE, 'm', seconds % MINUTE, 's'),
        HOUR..DAY => join(seconds / HOUR, 'h', seconds % HOUR / MINUTE, 'm'),
        DAY.. => join(seconds / DAY, 'd', seconds % DAY / HOUR, 'h'),
    }
}

/// Formats a size, such as `980 B` or `9.48 KiB`.
pub fn format_size(bytes: u64) -> String {
    HumanBytes(bytes).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_at_most_two_units_and_round_down() {
        for (ms, expected) in [
            (0, "0s"),
            (850, "850ms"),
            (1_099, "1s"),
            (4_290, "4.2s"),
            (59_999, "59s"),
            (60_000, "1m"),
            (3_599_946, "59m 59s"),
            (3_600_000, "1h"),
            (7_530_000, "2h 5m"),
            (273_600_000, "3d 4h"),
            (u64::MAX, "213503982334d 14h"),
        ] {
            assert_eq!(format_duration_ms(ms), expected);
        }
    }
}
