//! Checks for scarce resources: quota, disk space, memory, disk latency, open files, and watchers that do not keep up.

use super::maintenance::format_rough_duration;
use crate::config::parse;
use crate::doctor::facts::{ClusterFacts, MemberReport};
use crate::doctor::finding::{Finding, Level, format_count};
use std::collections::BTreeMap;
use tenure_messages::cluster::vitals::{FlushCounts, NearLimit};

/// Quota usage that triggers a finding, and an urgent one.
const QUOTA_PERCENT: u64 = 80;
const QUOTA_URGENT_PERCENT: u64 = 95;
/// The shares of a member's memory limit that trigger a finding, and an urgent one.
const MEMORY_PERCENT: u64 = 80;
const MEMORY_URGENT_PERCENT: u64 = 92;
/// The default of `disk-reserve-bytes` is the smaller of these two.
const RESERVE_BYTES: u64 = 256 << 20;
const RESERVE_PERCENT: u64 = 5;
const FSYNC_SAMPLES_MIN: u64 = 100;
/// The share of slow fsyncs that triggers a finding. Every write waits for an fsync, and so does every vote.
const SLOW_FSYNC_PERCENT: u64 = 1;
/// Watch lag, in revisions, that triggers a finding. Even a fast reader may have fewer in flight.
const WATCH_LAG: u64 = 1_000;
const OPEN_FILES_PERCENT: u64 = 80;
/// An open-file limit that is enough for all but large fleets.
const OPEN_FILES_NEEDED: u64 = 16_384;

/// Reports a quota or a disk that is full or nearly full.
pub(super) fn check_storage_space(examined: &ClusterFacts) -> Vec<Finding> {
    let disks: Vec<Finding> = examined.member_reports().filter_map(|(name, own)| check_disk_space(name, own)).collect();
    let has_full_disk = disks.iter().any(|finding| finding.level == Level::Now);
    // The quota is the same on all members.
    let member = examined.leader().or_else(|| examined.member_reports().next());
    member.and_then(|(_, own)| check_quota(own, has_full_disk)).into_iter().chain(disks).collect()
}

fn check_quota(own: &MemberReport, has_full_disk: bool) -> Option<Finding> {
    let (used, quota) = (own.status.db_bytes_in_use, own.status.quota_bytes);
    let share = percent(used, quota);
    // Full disks raise the same alarm.
    let is_full = own.has_alarm("storage-full") && share >= if has_full_disk { 99 } else { QUOTA_PERCENT };
    if !is_full && share < QUOTA_PERCENT {
        return None;
    }
    let (used, quota) = (format_size(used), format_size(quota));
    let (level, problem) = if is_full {
        let problem = format!(
            "a write did not fit in the store's quota of {quota} ({used} is in use). Writes that add data are \
             refused until there is more space"
        );
        (Level::Now, problem)
    } else {
        let problem = format!(
            "the store uses {used} of its {quota} quota ({share}%). When it is full, writes that add data will be refused"
        );
        (if share >= QUOTA_URGENT_PERCENT { Level::Now } else { Level::Soon }, problem)
    };
    let advice = "to raise the quota, increase quota-bytes in each member's configuration file and send SIGHUP. To free \
                  space instead, delete keys (`tenure top` shows the largest prefixes) and then compact the history:";
    Some(Finding::new(level, "quota", problem).with_advice(advice).with_command("tenure compact --keep 1h"))
}

/// Reports namespaces that have reached a limit, or are near one. Only the members that hold a namespace know that.
pub(super) fn check_namespace_limits(examined: &ClusterFacts) -> Vec<Finding> {
    let mut findings = BTreeMap::new();
    for near in examined.member_reports().flat_map(|(_, own)| &own.vitals.near_limits) {
        let NearLimit { namespace, name, used, limit, is_reached } = near;
        let finding = describe_namespace_limit(namespace, name, *used, *limit, *is_reached);
        // Only a member that has applied a refused write knows of it, so the most urgent report counts.
        let known = findings.entry((namespace, name)).or_insert_with(|| finding.clone());
        if finding.level < known.level {
            *known = finding;
        }
    }
    findings.into_values().collect()
}

fn describe_namespace_limit(namespace: &str, what: &str, used: u64, limit: u64, is_reached: bool) -> Finding {
    let (level, tense) = if is_reached { (Level::Now, "are being") } else { (Level::Soon, "will be") };
    let describe = |amount: String, refused: &str| {
        format!("uses {amount} ({}%). {refused} that exceed the limit {tense} refused", percent(used, limit))
    };
    let count = format!("{used} of its {limit} allowed {what}");
    let (problem, advice) = match what {
        "bytes" => (
            describe(format!("{} of its {} quota", format_size(used), format_size(limit)), "Writes"),
            "delete keys and compact the history".to_owned(),
        ),
        "requests" => (
            format!("has had requests refused in the last minute, at its limit of {limit} per second and member"),
            "send fewer requests".to_owned(),
        ),
        "watches" => {
            (describe(count + " on one member", "Watches"), "close watches that they no longer need".to_owned())
        }
        _ => (describe(count, "Writes"), format!("remove {what} that they no longer need")),
    };
    Finding::new(level, "namespace-limit", format!("namespace {namespace} {problem}"))
        .with_advice(format!("ask its users to {advice}, or raise the limit:"))
        .with_command(format!("tenure ns set {namespace} --max-{what} {}", used.max(limit).max(1).saturating_mul(2)))
}

fn check_disk_space(name: &str, own: &MemberReport) -> Option<Finding> {
    let (free, total) = (own.status.disk_free_bytes?, own.status.disk_total_bytes?);
    let margin = match own.settings.get("disk-reserve-bytes") {
        Some(setting) if setting.source != "default" => {
            setting.value.as_deref().and_then(|text| parse::bytes(text).ok())
        }
        _ => Some(RESERVE_BYTES.min(total / 100 * RESERVE_PERCENT)),
    };
    let margin = margin?;
    // The member adds what its store needs to be emptied.
    let reserve = own.vitals.disk_reserve_bytes.max(margin);
    // The next snapshot is written while the last two are still on disk.
    let needed =
        margin.saturating_mul(4).max(margin.saturating_add(own.status.db_bytes)).max(reserve.saturating_mul(2));
    if free >= needed {
        return None;
    }
    let (level, outcome) = if own.has_alarm("storage-full") && free < reserve.saturating_mul(2) {
        (Level::Now, "Writes that add data are refused until space is freed".to_owned())
    } else if free < reserve || own.has_alarm("disk-low") {
        (Level::Now, "The member will exit if the disk fills up".to_owned())
    } else {
        (Level::Soon, format!("The cluster may refuse new data if less than {} is free", format_size(reserve)))
    };
    let problem =
        format!("{name} is low on disk space: {} of {} is free. {outcome}", format_size(free), format_size(total));
    let advice = "free up disk space, or move the data directory to a larger disk";
    Some(Finding::new(level, "disk", problem).with_members([name]).with_advice(advice))
}

/// Reports members that are near their memory limit.
pub(super) fn check_memory(examined: &ClusterFacts) -> Vec<Finding> {
    let check = |(name, own): (&str, &MemberReport)| {
        let (used, limit) = (own.vitals.memory_used_bytes, own.vitals.memory_limit_bytes);
        if limit == 0 || percent(used, limit) < MEMORY_PERCENT {
            return None;
        }
        let (level, outcome) = match own.has_alarm("memory-full") {
            true => (Level::Now, "Writes that add data are refused"),
            false if percent(used, limit) >= MEMORY_URGENT_PERCENT => (
                Level::Now,
                "Writes continue because most voters have enough memory, but this member may be killed if it reaches \
                 the limit",
            ),
            false => (Level::Soon, "Writes that add data may soon be refused"),
        };
        let (used_text, limit_text) = (format_size(used), format_size(limit));
        let problem =
            format!("{name} uses {used_text} of its {limit_text} memory limit ({}%). {outcome}", percent(used, limit));
        let advice = "give it more memory, lower --value-cache-bytes, or delete keys and compact the history (`tenure \
                      top` shows the largest prefixes)";
        Some(Finding::new(level, "memory", problem).with_members([name]).with_advice(advice))
    };
    examined.member_reports().filter_map(check).collect()
}

/// Reports stalled disks.
pub(super) fn check_disk_stalls(examined: &ClusterFacts) -> Vec<Finding> {
    let stalled = examined.member_reports().filter(|(_, own)| own.has_alarm("slow-disk"));
    let finding = |(name, _): (&str, &MemberReport)| {
        let problem = format!(
            "the disk on {name} is not responding, so the member refuses writes and can serve only stale reads"
        );
        let advice = "check the disk and the kernel log (`dmesg`) on that host. The member will exit if the disk does \
                      not recover";
        Finding::new(Level::Now, "disk-stall", problem).with_members([name]).with_advice(advice)
    };
    stalled.map(finding).collect()
}

/// Reports members with too many slow WAL fsyncs since they started, or whose latest ones were slow.
pub(super) fn check_slow_fsyncs(examined: &ClusterFacts) -> Vec<Finding> {
    let slow = |(name, own): (&str, &MemberReport)| {
        let FlushCounts { all, above_100_ms, above_1_s } = own.vitals.flushes;
        let advice = "slow fsyncs can delay every write. Check what else uses the disk (`iostat -x 1`), or move the \
                      data directory to a dedicated local SSD";
        if all < FSYNC_SAMPLES_MIN || percent(above_100_ms, all) < SLOW_FSYNC_PERCENT {
            // A few slow flushes may pass, so they are only a note.
            let time = super::latency::format_if_slow(own.vitals.recent.flush_seconds)?;
            let problem = format!("the disk on {name} is slow: its latest fsyncs took {time} each");
            return Some(Finding::new(Level::Note, "flush", problem).with_members([name]).with_advice(advice));
        }
        let uptime = format_rough_duration(own.status.uptime_ms);
        let problem = format!(
            "the disk on {name} is slow: {:.0}% of {all} fsyncs took longer than 100 ms since the member started \
             {uptime} ago",
            above_100_ms as f64 / all as f64 * 100.0
        );
        let level = if percent(above_1_s, all) < SLOW_FSYNC_PERCENT { Level::Soon } else { Level::Now };
        Some(Finding::new(level, "flush", problem).with_members([name]).with_advice(advice))
    };
    examined.member_reports().filter_map(slow).collect()
}

pub(super) fn check_snapshot_failures(examined: &ClusterFacts) -> Vec<Finding> {
    let failed = |(name, own): (&str, &MemberReport)| {
        let why = own.status.snapshot_failure.as_deref()?;
        let problem = format!("{name} cannot write Raft snapshots, so its log keeps growing: {why}");
        let advice = "fix this error, for example by freeing up disk space. The member retries automatically";
        Some(Finding::new(Level::Soon, "snapshot", problem).with_members([name]).with_advice(advice))
    };
    examined.member_reports().filter_map(failed).collect()
}

/// Reports watches that lag in both samples.
pub(super) fn check_watch_lag(examined: &ClusterFacts) -> Vec<Finding> {
    let behind = |(name, own): (&str, &MemberReport)| {
        let (before, after) = (own.vitals_before_pause.watch_lag_revisions, own.vitals.watch_lag_revisions);
        if before.min(after) < WATCH_LAG {
            return None;
        }
        let problem = format!("a watch on {name} is {after} revisions behind because its client reads too slowly");
        let advice = "make the client handle events faster, or watch fewer keys. The watch will fail if the events \
                      that it has not read yet are compacted. To find the client, run:";
        Some(
            Finding::new(Level::Soon, "watch-lag", problem)
                .with_members([name])
                .with_advice(advice)
                .with_command("tenure top --once"),
        )
    };
    examined.member_reports().filter_map(behind).collect()
}

pub(super) fn check_open_file_limit(examined: &ClusterFacts) -> Vec<Finding> {
    let short = |(name, own): (&str, &MemberReport)| {
        let (open, most) = (own.vitals.open_files, own.vitals.open_files_max);
        let advice = "raise the hard limit on open files (`ulimit -Hn`, or LimitNOFILE in its systemd unit), and \
                      restart the member";
        let (level, problem) = if most == 0 {
            // The member does not report its limit.
            return None;
        } else if percent(open, most) >= OPEN_FILES_PERCENT {
            (
                Level::Soon,
                format!(
                    "{name} is using {open} of its {most} file descriptors. At the limit, it cannot accept new \
                     connections"
                ),
            )
        } else if most < OPEN_FILES_NEEDED {
            (
                Level::Note,
                format!(
                    "{name} has an open-file limit of {most}, which restricts how many connections it accepts. The \
                     recommended limit is at least {OPEN_FILES_NEEDED}"
                ),
            )
        } else {
            return None;
        };
        Some(Finding::new(level, "open-files", problem).with_members([name]).with_advice(advice))
    };
    examined.member_reports().filter_map(short).collect()
}

/// Reports members that shed load between the two samples, or in the minutes before.
pub(super) fn check_rejected_requests(examined: &ClusterFacts) -> Vec<Finding> {
    let refusing = |(name, own): (&str, &MemberReport)| {
        let (before, after) = (own.vitals_before_pause.refusals, own.vitals.refusals);
        let recent = own.vitals.recent.refusals;
        let (level, problem) = if after > before {
            let requests = format_count(after - before, "request");
            (Level::Soon, format!("{name} is shedding load: it refused {requests} in the last second"))
        } else if recent > 0 {
            let requests = format_count(recent, "request");
            (Level::Note, format!("{name} has shed load: it refused {requests} in the last ten minutes"))
        } else {
            return None;
        };
        let advice = "it lacks memory or connections for its clients. Reduce the load, or raise the member's memory \
                      limit, and admission-bytes if you have set it. To find the busiest clients, run:";
        Some(
            Finding::new(level, "refused", problem)
                .with_members([name])
                .with_advice(advice)
                .with_command("tenure top --once"),
        )
    };
    examined.member_reports().filter_map(refusing).collect()
}

/// Formats a size as other commands do, such as `3.20 GiB`.
fn format_size(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"]
        .into_iter()
        .zip(1..)
        .map(|(unit, power)| (unit, 1u64 << (10 * power)));
    match units.take_while(|(_, size)| *size <= bytes).last() {
        Some((unit, size)) => format!("{:.2} {unit}", bytes as f64 / size as f64),
        None => format!("{bytes} B"),
    }
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    #[test]
    fn sizes_have_binary_units_and_two_decimals() {
        let sizes = [0, 1_023, 1_024, 1_500_000, 2 << 30, u64::MAX].map(super::format_size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.00 KiB", "1.43 MiB", "2.00 GiB", "16.00 EiB"]);
    }
}
