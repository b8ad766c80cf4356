//! Collects the doctor's facts from inside a member, over the peer channel. It must not judge them.

use super::facts::{
    ClockOffset, ClusterFacts, Look, MemberFacts, MemberReport, SAMPLE_INTERVAL, index_settings, normalize_view,
};
use super::metrics_page;
use futures_util::future::{join, join_all};
use std::collections::BTreeMap;
use tenure_env::host_time;
use tenure_messages::cluster::{ClusterInfo, GroupInfo, Status};
use tenure_model::Need;
use tenure_service::observe::reports::NoReport;
use tenure_service::{Context, RequiredRights, Service};

/// Examines all members. The facts include their settings, so the caller must have the right to read those.
pub(crate) async fn collect_facts(service: &Service, context: &Context) -> ClusterFacts {
    let reports = service
        .membership()
        .list()
        .into_iter()
        .map(|member| async move { (member.id, fetch_member_report(service, member.id).await) });
    let (view, reports) = join(fetch_view(service), join_all(reports)).await;
    let mut reports: BTreeMap<_, _> = reports.into_iter().collect();
    let (later, groups) = join(fetch_view(service), fetch_groups(service)).await;
    // A member that was added in the meantime has no entry, and is left for the next examination.
    let members = view.members.iter().filter_map(|info| {
        let mut member = MemberFacts { info: info.clone(), ..MemberFacts::default() };
        member.record_later_lag(&later);
        match reports.remove(&info.id.0)? {
            Ok(report) => member.report = Some(report),
            Err(why) => {
                (member.failure_reason, member.cannot_report) = (why.describe("it"), why == NoReport::Unsupported);
            }
        }
        Some(member)
    });
    let members = members.collect();
    let has_authentication = service.auth().is_enabled();
    let operators =
        if has_authentication && later.leader.is_some() { list_operators(service, context).await } else { Vec::new() };
    let examiner = Some(service.header().member_name.to_string());
    ClusterFacts { view, members, groups, has_authentication, operators, examiner, ..ClusterFacts::default() }
}

async fn fetch_view(service: &Service) -> ClusterInfo {
    let mut view = service.membership().describe_cluster().await.body;
    normalize_view(&mut view);
    view
}

async fn fetch_groups(service: &Service) -> Vec<GroupInfo> {
    if service.groups().has_others() { service.groups().list().await.body } else { Vec::new() }
}

/// Also returns the member's settings, as JSON.
async fn look_at_member(service: &Service, id: u64) -> Result<(Look, String), NoReport> {
    let asked = host_time();
    let checkup = match service.reports().fetch_checkup(id).await {
        Err(NoReport::Unsupported) => return metrics_page::look_at_member(service, id).await,
        checkup => checkup?,
    };
    let answered = host_time();
    let status: Status = serde_json::from_str(&checkup.status).map_err(|_| NoReport::Unsupported)?;
    Ok((Look { clock: ClockOffset::measure(&status, asked, answered), status }, checkup.settings))
}

async fn fetch_member_report(service: &Service, id: u64) -> Result<MemberReport, NoReport> {
    let (before, _) = look_at_member(service, id).await?;
    tokio::time::sleep(SAMPLE_INTERVAL).await;
    let (after, settings) = look_at_member(service, id).await?;
    let settings = serde_json::from_str(&settings).map_err(|_| NoReport::Unsupported)?;
    Ok(MemberReport::from_looks(before, after, index_settings(settings)))
}

/// Returns the users and OIDC claims with the role `operator`, or nothing if the leader is lost in the meantime.
async fn list_operators(service: &Service, context: &Context) -> Vec<String> {
    let grants = service.auth().list_grants(context, &RequiredRights::new(vec![Need::Operate])).await;
    let grants = grants.map(|answer| answer.body).unwrap_or_default().into_iter();
    let grants = grants.filter(|grant| grant.role == "operator");
    grants.flat_map(|grant| [grant.users, grant.oidc_claims]).flatten().flatten().collect()
}
