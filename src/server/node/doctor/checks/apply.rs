//! Checks that every member applies what is committed.

use crate::doctor::facts::{ClusterFacts, MemberReport};
use crate::doctor::finding::{Finding, Level};
use tenure_service::APPLY_STALLED;

pub(super) fn check_stalls(examined: &ClusterFacts) -> Vec<Finding> {
    let report = |(name, own): (&str, &MemberReport)| {
        let problem = format!("{name} applies no writes: {}", own.status.apply_stall.as_deref()?);
        let advice = "start all members. If this lasts, see \"Stalled apply\" in docs/on-call.md";
        Some(Finding::new(Level::Now, APPLY_STALLED, problem).with_members([name]).with_advice(advice))
    };
    examined.member_reports().filter_map(report).collect()
}
