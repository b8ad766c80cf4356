//! Prints a `top` report for people: one list below the other, with the widest column last.

use super::sum::Report;
use crate::commands::cluster::groups::describe_move;
use indicatif::HumanCount;
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::BTreeMap;
use tenure_messages::cluster::GroupInfo;
use tenure_messages::cluster::top::{Count, Size, Subject, Watch};
use tenure_shell::exit::CliError;
use tenure_shell::output::units::{format_duration_ms, format_size};
use tenure_shell::output::{Printer, escape_bytes};

/// Number of lines that are not list items: headers, blank lines and the first two lines.
pub(super) const FRAME_LINES: usize = 15;
pub(super) const LIST_COUNT: usize = 6;

pub(super) fn print_report(out: &mut Printer, report: &Report, rows: usize) -> Result<(), CliError> {
    let (members, rate) = (report.members.join(", "), format_rate(report.requests, 0, report.for_ms));
    let period = format_duration_ms(report.for_ms);
    out.print_line(format!("{members}: {rate} requests per second, measured over {period}"))?;
    for (name, why) in &report.missing {
        out.print_line(format!("{} is not included: {}", escape_bytes(name.as_bytes()), escape_bytes(why.as_bytes())))?;
    }
    print_groups(out, &report.groups)?;
    let rate_heading = if out.is_terminal() { "REQUESTS/S" } else { "PER SECOND" };
    let operations = report.operations.iter().take(rows).map(|operation| {
        let [median, p99] = [operation.median_us, operation.p99_us].map(format_micros);
        let failed = if operation.failed == 0 { "-".to_owned() } else { HumanCount(operation.failed).to_string() };
        vec![
            format_rate(operation.requests, 0, report.for_ms),
            failed,
            median,
            p99,
            format!("{} {}", operation.api, operation.operation),
        ]
    });
    print_list(out, &[rate_heading, "FAILED", "MEDIAN", "P99", "OPERATION"], operations.collect())?;
    for (name, counts) in [("KEY", &report.keys), ("PREFIX", &report.prefixes), ("CLIENT", &report.clients)] {
        let row = |count: &Count| {
            let Count { subject, requests, excess, writes } = count;
            let writes = (writes * 100).checked_div(count.lower_bound()).unwrap_or(0);
            vec![format_rate(*requests, *excess, report.for_ms), format!("{writes} %"), format_key_or_client(subject)]
        };
        // Skip counts that are at least half uncertain: if many items are equally frequent, none stands out.
        let counts = counts.iter().filter(|count| count.lower_bound() > count.excess);
        print_list(out, &[rate_heading, "WRITES", name], counts.take(rows).map(row).collect())?;
    }
    let watch = |watch: &Watch| {
        let Watch { member, behind, reader, on, .. } = watch;
        vec![HumanCount(*behind).to_string(), member.clone(), format_key_or_client(reader), format_watch_ranges(on)]
    };
    let (member_heading, size_heading) = if out.is_terminal() { ("MEMBER", "SIZE") } else { ("AT", "BYTES") };
    print_list(
        out,
        &["BEHIND", member_heading, "CLIENT", "SLOW WATCH"],
        report.watches.iter().take(rows).map(watch).collect(),
    )?;
    let Some(sizes) = &report.sizes else {
        return out.print_lines("\nprefix sizes are still being calculated");
    };
    let size = |Size { subject, keys, bytes }: &Size| {
        vec![format_size(*bytes), HumanCount(*keys).to_string(), format_key_or_client(subject)]
    };
    let prefix_heading = if out.is_terminal() { "PREFIX (LARGEST FIRST)" } else { "LARGEST PREFIX" };
    print_list(out, &[size_heading, "KEYS", prefix_heading], sizes.iter().take(rows).map(size).collect())
}

fn print_groups(out: &mut Printer, groups: &[Value]) -> Result<(), CliError> {
    let groups: Vec<GroupInfo> = groups.iter().flat_map(GroupInfo::deserialize).collect();
    if groups.is_empty() {
        return Ok(());
    }
    let describe = |group: &GroupInfo| format!("{} (group {})", group.leader.as_deref().unwrap_or("none"), group.id);
    let leaders = groups.iter().map(describe).collect::<Vec<_>>().join(", ");
    let moving = groups
        .iter()
        .find_map(|group| group.current_move.as_ref())
        .map(|current| format!("; {}", describe_move(current)));
    out.print_line(format!("leaders: {leaders}{}", moving.unwrap_or_default()))
}

/// Prints a list, unless it is empty.
fn print_list(out: &mut Printer, header: &[&str], rows: Vec<Vec<String>>) -> Result<(), CliError> {
    if rows.is_empty() {
        return Ok(());
    }
    out.print_line("")?;
    out.print_table(header, rows)
}

/// Formats a rate as `120`, or as `90 to 120` if it is not exact.
fn format_rate(requests: u64, excess: u64, for_ms: u64) -> String {
    let rate = |count: u64| {
        let tenths = (count * 10_000).checked_div(for_ms).unwrap_or(0);
        // Low rates get one decimal.
        if tenths < 100 { format!("{}.{}", tenths / 10, tenths % 10) } else { HumanCount(tenths / 10).to_string() }
    };
    let (least, most) = (rate(requests.saturating_sub(excess)), rate(requests));
    if least == most { most } else { format!("{least} to {most}") }
}

/// Formats a duration, such as `310 µs`, `2.1 ms` or `14 s`.
fn format_micros(us: u64) -> String {
    let parts = |unit: u64, name: &str| match us / unit {
        whole @ 0..10 => format!("{whole}.{} {name}", us % unit * 10 / unit),
        whole => format!("{whole} {name}"),
    };
    match us {
        0..1_000 => format!("{us} µs"),
        1_000..1_000_000 => parts(1_000, "ms"),
        _ => parts(1_000_000, "s"),
    }
}

fn format_key_or_client(subject: &Subject) -> String {
    let Subject { namespace, key, key_base64, prefix, prefix_base64, user, address } = subject;
    let base64 = key_base64.as_ref().or(prefix_base64.as_ref()).map(|text| format!("base64:{text}"));
    let name = key.as_ref().or(prefix.as_ref()).map(|text| escape_bytes(text.as_bytes())).or(base64);
    let client = match (user, address) {
        (Some(user), Some(address)) => Some(format!("{} {address}", escape_bytes(user.as_bytes()))),
        (Some(one), None) | (None, Some(one)) => Some(escape_bytes(one.as_bytes())),
        (None, None) => None,
    };
    let name = name.or(client).unwrap_or_else(|| "-".to_owned());
    namespace.as_ref().map_or_else(|| name.clone(), |namespace| format!("{name} ({namespace})"))
}

/// Formats a watch's key ranges, such as `app/*`, `app/key` or `a..b`.
fn format_watch_ranges(on: &[BTreeMap<String, String>]) -> String {
    let range = |range: &BTreeMap<String, String>| {
        let part = |name: &str| {
            let base64 = || range.get(&format!("{name}_base64")).map(|text| format!("base64:{text}"));
            range.get(name).map(|text| escape_bytes(text.as_bytes())).or_else(base64)
        };
        match (part("key"), part("prefix"), part("from")) {
            (Some(key), _, _) => key,
            (_, Some(prefix), _) => format!("{prefix}*"),
            (_, _, from) => format!("{}..{}", from.unwrap_or_default(), part("to").unwrap_or_default()),
        }
    };
    on.iter().map(range).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_rates_are_rounded_for_display() {
        assert_eq!(
            [310, 2_145, 27_000, 1_500_000, 14_000_000].map(format_micros),
            ["310 µs", "2.1 ms", "27 ms", "1.5 s", "14 s"]
        );
        assert_eq!(format_rate(3, 0, 2_000), "1.5");
        assert_eq!(format_rate(24_680, 0, 2_000), "12,340");
        assert_eq!(format_rate(400, 40, 2_000), "180 to 200");
        assert_eq!(format_rate(1, 0, 0), "0.0");
    }

    #[test]
    fn keys_clients_and_ranges_are_formatted_and_escaped() {
        let subject = |json: &str| format_key_or_client(&serde_json::from_str(json).unwrap());
        assert_eq!(subject(r#"{"key":"a\u001b[2J","namespace":"team"}"#), "a\\u{1b}[2J (team)");
        assert_eq!(subject(r#"{"user":"ann","address":"10.0.0.1"}"#), "ann 10.0.0.1");
        assert_eq!((subject("{}"), subject(r#"{"prefix_base64":"/w=="}"#)), ("-".to_owned(), "base64:/w==".to_owned()));
        let on = |json: &str| format_watch_ranges(&serde_json::from_str::<Vec<_>>(json).unwrap());
        assert_eq!(on(r#"[{"prefix":"app/"},{"key":"k"},{"from":"a","to":"b"},{"from":"a"}]"#), "app/*, k, a..b, a..");
    }
}
