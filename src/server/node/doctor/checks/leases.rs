//! Checks that leases end only because their holders have died.

use crate::doctor::facts::ClusterFacts;
use crate::doctor::finding::{Finding, Level, format_count};
use tenure_service::RENEWALS_DELAYED;

pub(super) fn check_delayed_renewals(examined: &ClusterFacts) -> Vec<Finding> {
    let report = |(name, _): (&str, _)| {
        let problem = format!(
            "{name} was behind with the renewals of leases in the last minute. Leases end later by as much, so dead holders \
             keep their locks and registrations for longer"
        );
        let advice = "it lacks CPU or connections, its link to the leader is slow, or logins are slow. To find the busiest \
                      clients, run:";
        let finding = Finding::new(Level::Soon, RENEWALS_DELAYED, problem).with_members([name]);
        finding.with_advice(advice).with_command("tenure top --once")
    };
    examined.member_reports().filter(|(_, own)| own.has_alarm(RENEWALS_DELAYED)).map(report).collect()
}

pub(super) fn check_mass_expiry(examined: &ClusterFacts) -> Vec<Finding> {
    let counts = examined.member_reports().map(|(name, own)| (name, own.vitals.recent.mass_expired_leases));
    let report = |(name, count): (&str, u64)| {
        let leases = format_count(count, "lease");
        let problem = format!("{leases} expired at once in the last ten minutes, while {name} was the leader");
        let advice = "unless you stopped their holders, check whether those can reach the cluster and log in. The \
                      member's log has the time and the namespace";
        Finding::new(Level::Note, "mass-expiry", problem).with_members([name]).with_advice(advice)
    };
    counts.filter(|(_, count)| *count > 0).map(report).collect()
}
