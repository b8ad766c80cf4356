//! Collects each member's status and vitals twice, with a pause in between, because some problems only count if they
//! persist.

use super::members::{DiscoveredCluster, MemberEndpoint, describe_unless_denied, fetch_cluster_view};
use super::metrics_page;
use crate::client::{Endpoint, Error, Kind, Method, Request};
use crate::commands::access::rights::who_can_request;
use futures_util::future::{join, join_all};
use serde_json::json;
use tenure_env::host_time;
use tenure_messages::access::{GrantList, LoginMethods};
use tenure_messages::cluster::{GroupInfo, GroupList, MemberStanding, Status};
use tenure_node::doctor::facts::{
    ClockOffset, ClusterFacts, Look, MemberFacts, MemberReport, SAMPLE_INTERVAL, index_settings,
};
use tenure_shell::exit::CliError;
use tenure_shell::session::Session;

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
    let silence = match look_at_member(session, endpoint).await {
        Ok(Look { status, .. }) if status.cluster_id != cluster_id => {
            return Ok(MemberFacts { other_cluster: Some(status.cluster_id), ..member });
        }
        Ok(Look { status, .. }) if status.id != member.info.id => {
            format!("another member, {}, is running at its address", status.name)
        }
        Ok(before) => match fetch_member_report(session, endpoint, before).await {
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

async fn fetch_member_report(session: &Session, endpoint: &Endpoint, before: Look) -> Result<MemberReport, Error> {
    let settings = match session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/config")).await {
        // A member that has not caught up shows only its status.
        Err(error) if error.has_code("not-ready") => Default::default(),
        answer => index_settings(answer?.json()?),
    };
    tokio::time::sleep(SAMPLE_INTERVAL).await;
    Ok(MemberReport::from_looks(before, look_at_member(session, endpoint).await?, settings))
}

async fn look_at_member(session: &Session, endpoint: &Endpoint) -> Result<Look, Error> {
    match fetch_status(session, endpoint, &Request::new(Method::Get, "/v1/status").flag("vitals", true)).await {
        Err(error) if error.has_code("invalid-parameter") => {
            Box::pin(metrics_page::look_at_member(session, endpoint)).await
        }
        look => look,
    }
}

pub(super) async fn fetch_status(session: &Session, endpoint: &Endpoint, request: &Request) -> Result<Look, Error> {
    let asked = host_time();
    let answer = session.client.send_to(endpoint, request).await?;
    let answered = host_time();
    let status: Status = answer.json()?;
    Ok(Look { clock: ClockOffset::measure(&status, asked, answered), status })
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
