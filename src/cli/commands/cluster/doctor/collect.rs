//! Collects each member's status and metrics twice, with a pause in between, because some problems only count if they
//! persist.

use super::members::{DiscoveredCluster, MemberEndpoint, describe_unless_denied, fetch_cluster_view};
use crate::client::{Endpoint, Error, Kind, Method, Request};
use crate::commands::access::rights::who_can_request;
use crate::exit::CliError;
use crate::session::Session;
use futures_util::future::{join, join_all};
use serde_json::json;
use tenure_env::host_time;
use tenure_messages::access::{GrantList, LoginMethods};
use tenure_messages::cluster::{GroupInfo, GroupList, MemberStanding, Status};
use tenure_node::doctor::Metrics;
use tenure_node::doctor::facts::{
    ClockOffset, ClusterFacts, MemberFacts, MemberReport, SAMPLE_INTERVAL, index_settings,
};

/// Examines all members that were found.
///
/// # Errors
/// The user is not allowed to read the settings.
pub(super) async fn collect_facts(session: &Session, found: DiscoveredCluster) -> Result<ClusterFacts, CliError> {
    let DiscoveredCluster {
        view: first,
        member_endpoints: places,
        silent_endpoints: silent,
        foreign_stores: strangers,
    } = found;
    let members = join_all(places.iter().map(|place| examine_member(session, place, &first.id))).await;
    let mut members = members.into_iter().collect::<Result<Vec<_>, _>>()?;
    let examined = places.iter().zip(&members);
    let mut examined: Vec<_> = examined
        .filter_map(|(place, member)| Some((place.endpoint.as_ref().ok()?, &member.report.as_ref()?.status)))
        .collect();
    // A member that is cut off would describe the groups as it last saw them.
    examined.sort_by_key(|(_, status)| (!status.is_leader, status.leader.is_none()));
    let answering: Vec<&Endpoint> = examined.into_iter().map(|(endpoint, _)| endpoint).collect();
    let (later, groups) =
        join(fetch_cluster_view(session, answering.iter().copied()), fetch_groups(session, answering.first().copied()))
            .await;
    let later = later?.unwrap_or_default();
    members.iter_mut().for_each(|member| member.record_later_lag(&later));
    let has_authentication = has_authentication(session, answering.into_iter()).await;
    let leader = places.iter().find(|place| has_authentication && later.leader.as_ref() == Some(&place.member.name));
    let operators = match leader.and_then(|place| place.endpoint.as_ref().ok()) {
        Some(endpoint) => list_operators(session, endpoint).await,
        None => Vec::new(),
    };
    Ok(ClusterFacts {
        view: first,
        members,
        groups,
        silent_endpoints: silent,
        foreign_stores: strangers,
        has_authentication,
        operators,
        examiner: None,
    })
}

/// Returns nothing if the member does not list them.
async fn fetch_groups(session: &Session, endpoint: Option<&Endpoint>) -> Vec<GroupInfo> {
    let Some(endpoint) = endpoint else { return Vec::new() };
    let answer = session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/groups")).await;
    answer.and_then(|answer| answer.json::<GroupList>()).map(|list| list.groups).unwrap_or_default()
}

/// Returns the users and OIDC claims with the role `operator`, or nothing if the member does not list them.
async fn list_operators(session: &Session, endpoint: &Endpoint) -> Vec<String> {
    let request = who_can_request(&json!({"action": "operate"})).with("ns", "default");
    let found: GrantList =
        session.client.send_to(endpoint, &request).await.and_then(|answer| answer.json()).unwrap_or_default();
    let grants = found.grants.into_iter().filter(|grant| grant.role == "operator");
    grants.flat_map(|grant| [grant.users, grant.oidc_claims]).flatten().flatten().collect()
}

async fn examine_member(session: &Session, place: &MemberEndpoint, cluster_id: &str) -> Result<MemberFacts, CliError> {
    let member = MemberFacts { info: place.member.clone(), ..MemberFacts::default() };
    let endpoint = match &place.endpoint {
        Ok(endpoint) => endpoint,
        Err(why) => return Ok(MemberFacts { failure_reason: why.clone(), ..member }),
    };
    let silence = match fetch_status_and_clock(session, endpoint).await {
        Ok((status, _)) if status.cluster_id != cluster_id => {
            return Ok(MemberFacts { other_cluster: Some(status.cluster_id), ..member });
        }
        Ok((status, _)) if status.id != member.info.id => {
            format!("another member, {}, is running at its address", status.name)
        }
        Ok((_, clock)) => match fetch_member_report(session, endpoint, clock).await {
            Ok(own) => return Ok(MemberFacts { report: Some(own), ..member }),
            Err(error) => describe_unless_denied(error)?,
        },
        Err(error) if error.kind() == Kind::Denied && member.info.state == MemberStanding::Unreachable => {
            "the server at its address rejected your credentials, and may belong to another cluster".to_owned()
        }
        Err(error) => describe_unless_denied(error)?,
    };
    Ok(MemberFacts { failure_reason: silence, ..member })
}

async fn fetch_member_report(
    session: &Session,
    endpoint: &Endpoint,
    first: ClockOffset,
) -> Result<MemberReport, Error> {
    let ask = |path: &str| {
        let request = Request::new(Method::Get, path);
        async move { session.client.send_to(endpoint, &request).await }
    };
    let page = async || ask("/metrics").await.map(|answer| Metrics::parse(&String::from_utf8_lossy(&answer.body)));
    let settings = match ask("/v1/config").await {
        // A member that has not caught up shows only its status and metrics.
        Err(error) if error.problem().is_some_and(|problem| problem.code == "not-ready") => Default::default(),
        answer => index_settings(answer?.json()?),
    };
    let before = page().await?;
    tokio::time::sleep(SAMPLE_INTERVAL).await;
    let (after, again) = join(page(), fetch_status_and_clock(session, endpoint)).await;
    let (status, second) = again?;
    let backup_trouble = if status.has_alarm("backup-behind") {
        // A member that is not ready sends the same text in its error response.
        let told = match ask("/readyz?verbose").await {
            Ok(answer) => String::from_utf8_lossy(&answer.body).into_owned(),
            Err(error) => error.problem().map(|problem| problem.document.clone()).unwrap_or_default(),
        };
        told.lines().find_map(|line| line.strip_prefix("[!]backup warning: ")).unwrap_or_default().to_owned()
    } else {
        String::new()
    };
    Ok(MemberReport {
        status,
        settings,
        metrics_before: before,
        metrics_after: after?,
        clock: first.pick_more_exact(second),
        backup_warning: backup_trouble,
    })
}

async fn fetch_status_and_clock(session: &Session, endpoint: &Endpoint) -> Result<(Status, ClockOffset), Error> {
    let asked = host_time();
    let answer = session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/status")).await?;
    let answered = host_time();
    let status: Status = answer.json()?;
    let clock = ClockOffset::measure(&status, asked, answered);
    Ok((status, clock))
}

async fn has_authentication(session: &Session, endpoints: impl Iterator<Item = &Endpoint>) -> bool {
    for endpoint in endpoints {
        let answer = session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/auth/login")).await;
        if let Ok(ways) = answer.and_then(|answer| answer.json::<LoginMethods>()) {
            return ways.password;
        }
    }
    false
}
