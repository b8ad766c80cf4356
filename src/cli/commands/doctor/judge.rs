//! Turns the collected facts into findings. Every check is a pure function of its argument.

mod care;
mod reach;
mod room;
#[cfg(test)]
mod tests;

use super::finding::Finding;
use super::look::Examined;

type Check = fn(&Examined) -> Vec<Finding>;

/// Equally urgent findings keep this order, which puts causes before their consequences.
const CHECKS: &[Check] = &[
    reach::strangers,
    reach::split,
    care::certificates,
    care::handshakes,
    room::disk_stalls,
    room::growth,
    reach::quorum,
    reach::members,
    reach::state,
    room::flushes,
    reach::lag,
    reach::clocks,
    care::access,
    care::backups,
    room::snapshots,
    room::watchers,
    room::files,
    room::refusals,
    reach::elections,
    care::settings,
    reach::releases,
    reach::votes,
    care::bugs,
];

/// Runs all checks and returns the findings, most urgent first.
pub(super) fn judge(examined: &Examined) -> Vec<Finding> {
    let mut findings: Vec<Finding> = CHECKS.iter().flat_map(|check| check(examined)).collect();
    findings.sort_by_key(|finding| finding.level);
    findings
}
