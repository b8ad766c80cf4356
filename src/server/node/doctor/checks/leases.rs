//! Checks that leases end only because their holders have died.

use crate::node::doctor::facts::ClusterFacts;
use crate::node::doctor::finding::{Finding, Level, format_count};
use crate::service::RENEWALS_DELAYED;

/// Every member hears of a delay, so the alarm does not say which one has caused it.
pub(super) fn check_delayed_renewals(examined: &ClusterFacts) -> Vec<Finding> {
    if !examined.member_reports().any(|(_, own)| own.has_alarm(RENEWALS_DELAYED)) {
        return Vec::new();
    }
    let problem = "renewals of leases were delayed or refused in the last minute. Leases get up to five minutes of \
                   extra time, so dead holders keep their locks and registrations for longer";
    let advice = "a member lacks CPU or connections, a namespace is far above its --max-requests, or logins are slow. \
                  To find the busiest clients, run:";
    let finding = Finding::new(Level::Soon, RENEWALS_DELAYED, problem.to_owned());
    vec![finding.with_advice(advice).with_command("tenure top --once")]
}

pub(super) fn check_mass_expiry(examined: &ClusterFacts) -> Vec<Finding> {
    let counts = examined
        .member_reports()
        .map(|(name, own)| (name, own.metrics_after.value("tenure_recent_mass_expired_leases")));
    let report = |(name, count): (&str, f64)| {
        let leases = format_count(count, "lease");
        let problem = format!("{leases} expired at once in the last ten minutes, while {name} was the leader");
        let advice = "unless you stopped their holders, check whether those can reach the cluster and log in. The \
                      member's log has the time and the namespace";
        Finding::new(Level::Note, "mass-expiry", problem).with_members([name]).with_advice(advice)
    };
    counts.filter(|(_, count)| *count > 0.0).map(report).collect()
}
