//! Finds an endpoint for each member, for commands that query all of them: the endpoint that the user named, or else
//! the member's advertised client URL.

use crate::client::{Answer, Endpoint, Error, Kind, Method, Request};
use futures_util::future::join_all;
use std::cmp::Reverse;
use tenure_messages::cluster::{ClusterInfo, ClusterMember, MemberStanding, Status};
use tenure_net::tls::ClientFiles;
use tenure_node::doctor::facts::{ForeignStore, SilentEndpoint, normalize_view};
use tenure_service::WRONG_CLUSTER;
use tenure_shell::exit::CliError;
use tenure_shell::session::Session;

/// A member and its endpoint, or the reason why it cannot be queried.
#[derive(Debug, Clone)]
pub(in crate::commands) struct MemberEndpoint {
    pub(in crate::commands) member: ClusterMember,
    pub(in crate::commands) endpoint: Result<Endpoint, String>,
}

/// All members of the cluster, and the named endpoints that did not respond or belong to another cluster.
#[derive(Debug, Default)]
pub(in crate::commands) struct DiscoveredCluster {
    pub(in crate::commands) view: ClusterInfo,
    pub(in crate::commands) member_endpoints: Vec<MemberEndpoint>,
    pub(in crate::commands) silent_endpoints: Vec<SilentEndpoint>,
    pub(super) foreign_stores: Vec<ForeignStore>,
}

/// A named endpoint that answered.
struct Responder<'a> {
    identity: Status,
    endpoint: &'a Endpoint,
}

/// Orders the members of one cluster by how far their view can be trusted. One that is cut off knows no leader.
fn rank_view(status: &Status) -> impl Ord + use<> {
    (status.leader.is_some(), status.term, status.is_leader, status.applied_index)
}

/// Adds the hint `needs` if the error is a denial.
pub(in crate::commands) fn with_hint_if_denied(error: CliError, needs: &str) -> CliError {
    match &error {
        CliError::Client(denied) if denied.kind() == Kind::Denied && !denied.has_code("loopback-only") => {
            error.with_hint(needs.to_owned())
        }
        _ => error,
    }
}

/// Queries the named endpoints and finds all members of their cluster.
///
/// # Errors
/// The user is denied access.
pub(in crate::commands) async fn discover_members(session: &Session) -> Result<DiscoveredCluster, CliError> {
    let status = Request::new(Method::Get, "/v1/status");
    let named = session.client.endpoints();
    let answers = join_all(named.iter().map(|endpoint| session.client.send_to(endpoint, &status))).await;
    let (mut here, mut silent): (Vec<Responder<'_>>, _) = (Vec::new(), Vec::new());
    let mut denials = Vec::new();
    for (endpoint, answer) in named.iter().zip(answers) {
        match answer.and_then(|answer| answer.json::<Status>()) {
            Ok(who)
                if here.iter().any(|Responder { identity: known, .. }| {
                    known.id == who.id && known.cluster_id == who.cluster_id
                }) => {}
            Ok(who) => here.push(Responder { identity: who, endpoint }),
            Err(error) if error.kind() == Kind::Denied => denials.push((endpoint, error)),
            Err(error) => silent
                .push(SilentEndpoint { url: endpoint.base_url().to_owned(), reason: describe_unless_denied(error)? }),
        }
    }
    here.sort_by_key(|responder| Reverse(rank_view(&responder.identity)));
    let mut view = choose_largest_cluster(session, &here).await?;
    if view.members.is_empty() {
        view = build_view_from_statuses(&here);
    }
    normalize_view(&mut view);
    if let Some(newer) = fetch_newer_view(session, &view, &here, &silent).await {
        view = newer;
        normalize_view(&mut view);
    }
    // Another cluster at an unreachable member's address has different users. Any other denial comes from our cluster.
    let is_lost = |url: &str| {
        view.members.iter().any(|member| member.client_url == url && member.state == MemberStanding::Unreachable)
    };
    if let Some((_, denial)) = denials.into_iter().find(|(endpoint, _)| !is_lost(endpoint.base_url())) {
        return Err(denial.into());
    }
    let strangers = here
        .extract_if(.., |Responder { identity: who, .. }| who.cluster_id != view.id)
        .filter(|Responder { identity: who, .. }| who.has_alarm(WRONG_CLUSTER) || !view.members.is_empty())
        .map(|Responder { identity: who, endpoint }| ForeignStore {
            url: endpoint.base_url().to_owned(),
            is_misplaced: who.has_alarm(WRONG_CLUSTER),
            cluster_id: who.cluster_id,
        })
        .collect();
    let place = |member: &ClusterMember| {
        let named = here.iter().find(|one| one.identity.id == member.id).map(|one| Ok(one.endpoint.clone()));
        MemberEndpoint {
            endpoint: named.unwrap_or_else(|| advertised_endpoint(member, &silent)),
            member: member.clone(),
        }
    };
    let places = view.members.iter().map(place).collect();
    silent.retain(|silent| !view.members.iter().any(|member| member.client_url == silent.url));
    for Responder { identity: who, endpoint } in &here {
        if !view.members.is_empty() && view.members.iter().all(|member| member.id != who.id) {
            let fate = if view.leader.is_some() { "have removed it from the cluster" } else { "do not list it" };
            let reason = format!("{} answers there, but the other members {fate}", who.name);
            silent.push(SilentEndpoint { url: endpoint.base_url().to_owned(), reason });
        }
    }
    Ok(DiscoveredCluster { view, member_endpoints: places, silent_endpoints: silent, foreign_stores: strangers })
}

/// Asks the members that were not named, if none of those named follows a leader that it can reach. Returns the view of
/// one that knows more.
async fn fetch_newer_view(
    session: &Session,
    view: &ClusterInfo,
    named: &[Responder<'_>],
    silent: &[SilentEndpoint],
) -> Option<ClusterInfo> {
    let best = &named.iter().find(|one| one.identity.cluster_id == view.id)?.identity;
    if best.leader.is_some() && view.members.iter().any(|member| member.state == MemberStanding::Leader) {
        return None;
    }
    let ask = async |member: &ClusterMember| {
        let endpoint = advertised_endpoint(member, silent).ok()?;
        let answer = session.client.send_to(&endpoint, &Request::new(Method::Get, "/v1/status")).await.ok()?;
        let who =
            answer.json::<Status>().ok().filter(|who| who.cluster_id == view.id && rank_view(who) > rank_view(best));
        Some((who?, endpoint))
    };
    let unnamed = view.members.iter().filter(|member| named.iter().all(|one| one.identity.id != member.id));
    let (_, newest) = join_all(unnamed.map(ask)).await.into_iter().flatten().max_by_key(|(who, _)| rank_view(who))?;
    fetch_cluster_view(session, std::iter::once(&newest)).await.ok()?
}

/// Returns the view of the largest cluster among those that answered, or an empty view. A member that lost its disk
/// may have founded a cluster of one, where it leads and sees nothing wrong.
async fn choose_largest_cluster(session: &Session, answers: &[Responder<'_>]) -> Result<ClusterInfo, CliError> {
    let mut largest = ClusterInfo::default();
    for Responder { identity: who, endpoint } in answers {
        if who.cluster_id == largest.id {
            continue;
        }
        let Some(view) = fetch_cluster_view(session, std::iter::once(*endpoint)).await? else { continue };
        let is_stray = who.has_alarm(WRONG_CLUSTER) && view.members.len() == 1;
        if !is_stray && view.members.len() > largest.members.len() {
            largest = view;
        }
    }
    Ok(largest)
}

/// Lists only the members that answered, without roles. One that has not caught up shows its status, but not its cluster.
fn build_view_from_statuses(answers: &[Responder<'_>]) -> ClusterInfo {
    let mut sound = answers.iter().filter(|responder| !responder.identity.has_alarm(WRONG_CLUSTER)).peekable();
    let Some(id) = sound.peek().map(|first| first.identity.cluster_id.clone()) else { return ClusterInfo::default() };
    let to_member = |Responder { identity: who, endpoint }: &Responder<'_>| ClusterMember {
        id: who.id,
        name: who.name.clone(),
        client_url: endpoint.base_url().to_owned(),
        ..ClusterMember::default()
    };
    let members = sound.filter(|responder| responder.identity.cluster_id == id).map(to_member).collect();
    ClusterInfo { id, members, ..ClusterInfo::default() }
}

/// Returns the cluster view of the first endpoint that responds.
pub(in crate::commands) async fn fetch_cluster_view(
    session: &Session,
    endpoints: impl Iterator<Item = &Endpoint>,
) -> Result<Option<ClusterInfo>, CliError> {
    for endpoint in endpoints {
        let answer = session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/cluster")).await;
        match answer.and_then(|answer: Answer| answer.json()) {
            Ok(view) => return Ok(Some(view)),
            Err(error) => drop(describe_unless_denied(error)?),
        }
    }
    Ok(None)
}

/// Returns the text that explains why a member did not respond.
///
/// # Errors
/// The request was denied. A user denied by one member is denied by all. Or it went to a namespace's address, whose
/// refusal says nothing about the member's health.
pub(in crate::commands) fn describe_unless_denied(error: Error) -> Result<String, CliError> {
    let refusal = error.problem().filter(|problem| problem.code == "no-such-route");
    if let Some(namespace) = refusal.and_then(|problem| problem.more.get("namespace")?.as_str()) {
        let problem =
            format!("this command covers the whole cluster, but an endpoint serves only the namespace {namespace}");
        let hint =
            "give the members' own client addresses in --endpoints; `tenure health` works at a namespace's address";
        return Err(CliError::Usage(problem).with_hint(hint.to_owned()));
    }
    match (&error, error.kind()) {
        (_, Kind::Denied) => Err(error.into()),
        (Error::Unreachable { message, .. } | Error::Insecure { message, .. } | Error::NoAnswer { message, .. }, _) => {
            Ok(message.clone())
        }
        _ => Ok(error.to_string()),
    }
}

fn advertised_endpoint(member: &ClusterMember, silent: &[SilentEndpoint]) -> Result<Endpoint, String> {
    let url = member.client_url.as_str();
    if let Some(SilentEndpoint { reason: why, .. }) = silent.iter().find(|silent| silent.url == url) {
        return Err(why.clone());
    }
    if url.is_empty() {
        return Err("it does not advertise a client URL".to_owned());
    }
    // The client already has its TLS configuration from the named endpoints.
    let endpoint = Endpoint::parse_all([url].into_iter(), &ClientFiles::default());
    endpoint.map_err(|error| error.to_string())?.pop().ok_or_else(String::new)
}
