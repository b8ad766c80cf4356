//! The checks behind `tenure doctor` and `GET /v1/doctor`. The command line collects the `facts` over the client ports,
//! and a member collects them over the peer channel (`collect`). Both pass them to the same `checks`.
//!
//! Invariant: examining changes nothing. It must not know terminals or HTTP. It is public only for the command line,
//! and is not part of the library's stable API.

mod checks;
mod collect;
mod exposure;
pub mod facts;
mod finding;
pub mod metrics_page;

pub use checks::run_checks;
pub(super) use collect::collect_facts;
pub use finding::{Finding, Level};

use facts::{ClusterFacts, MemberFacts};
use serde_json::{Value, json};
use tenure_messages::cluster::MemberStanding;

/// Builds the document of `tenure doctor -o json` and `GET /v1/doctor`.
pub fn build_json_report(examined: &ClusterFacts, findings: &[Finding]) -> Value {
    let member = |member: &MemberFacts| json!({ "name": member.info.name, "examined": member.report.is_some() });
    let unexamined_leader = || {
        let leader =
            examined.members.iter().find(|member| member.cannot_report && member.info.state == MemberStanding::Leader);
        leader.map(|member| member.info.name.as_str())
    };
    json!({
        "cluster": examined.view.id,
        "leader": examined.leader().map(|(name, _)| name).or_else(unexamined_leader),
        "members": examined.members.iter().map(member).collect::<Vec<_>>(),
        "healthy": findings.iter().all(|finding| finding.level == Level::Note),
        "findings": findings,
    })
}
