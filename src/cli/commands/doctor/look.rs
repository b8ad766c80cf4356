//! Collects each member's status and metrics twice, with a pause in between, because some problems only count if they
//! persist.

use super::members::{
    DiscoveredCluster, ForeignStore, Known, MemberEndpoint, SilentEndpoint, View, describe_unless_denied,
    fetch_cluster_view,
};
use super::page::Metrics;
use crate::cli::commands::listing::{array_items, format_cell};
use crate::cli::commands::rights::who_can_request;
use crate::cli::exit::CliError;
use crate::cli::session::Session;
use crate::client::{Endpoint, Error, Kind, Method, Request};
use crate::env::{host_time, parse_timestamp};
use futures_util::future::{join, join_all};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// All facts collected about the cluster: the input of `judge`.
#[derive(Debug, Clone, Default)]
pub(super) struct ClusterFacts {
    pub(super) view: View,
    pub(super) members: Vec<MemberFacts>,
    /// Endpoints that did not respond and match no known member.
    pub(super) silent_endpoints: Vec<SilentEndpoint>,
    pub(super) foreign_stores: Vec<ForeignStore>,
    pub(super) has_authentication: bool,
    /// Users and OIDC claims that have the built-in role `operator`.
    pub(super) operators: Vec<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct MemberFacts {
    pub(super) info: Known,
    /// The member's lag after the pause. `info` has the lag before it.
    pub(super) lag_after_pause: Option<u64>,
    pub(super) report: Option<MemberReport>,
    /// The reason why `report` is missing.
    pub(super) failure_reason: String,
    /// The id of another cluster that answers at this member's client URL.
    pub(super) other_cluster: Option<String>,
}

/// The status, settings and metrics that a member reports about itself.
#[derive(Debug, Clone, Default)]
pub(super) struct MemberReport {
    pub(super) status: Status,
    pub(super) settings: BTreeMap<String, Setting>,
    pub(super) metrics_before: Metrics,
    pub(super) metrics_after: Metrics,
    pub(super) clock: ClockOffset,
    /// The backup warning from `/readyz`, if any.
    pub(super) backup_warning: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) id: String,
    pub(super) cluster_id: String,
    pub(super) name: String,
    pub(super) leader: Option<String>,
    pub(super) is_leader: bool,
    pub(super) feature_level: u32,
    /// The highest supported feature level, or 0 if the member's release does not report it.
    pub(super) feature_level_max: u32,
    pub(super) db_bytes: u64,
    pub(super) db_bytes_in_use: u64,
    pub(super) quota_bytes: u64,
    pub(super) disk_free_bytes: Option<u64>,
    pub(super) disk_total_bytes: Option<u64>,
    pub(super) uptime_ms: u64,
    pub(super) time: Option<String>,
    pub(super) alarms: Vec<String>,
    pub(super) missing: Vec<String>,
    pub(super) snapshot_failure: Option<String>,
    pub(super) certificates: Vec<Certificate>,
    pub(super) certificate_failure: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub(super) struct Certificate {
    pub(super) usage: String,
    pub(super) subject: String,
    pub(super) not_after: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
pub(super) struct Setting {
    name: String,
    pub(super) value: Option<String>,
    pub(super) source: String,
}

/// The offset of a member's clock from this host's monotonic clock. Only differences between members are meaningful.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ClockOffset {
    pub(super) ahead_ms: i64,
    /// The uncertainty of the offset in either direction: half the round-trip time.
    pub(super) error_ms: i64,
}

impl MemberReport {
    pub(super) fn setting(&self, name: &str) -> &str {
        self.settings.get(name).and_then(|setting| setting.value.as_deref()).unwrap_or_default()
    }

    pub(super) fn has_alarm(&self, alarm: &str) -> bool {
        self.status.alarms.iter().any(|known| known == alarm)
    }
}

impl ClusterFacts {
    /// Returns the members that responded, with their reports.
    pub(super) fn member_reports(&self) -> impl Iterator<Item = (&str, &MemberReport)> {
        self.members.iter().filter_map(|member| Some((member.info.name.as_str(), member.report.as_ref()?)))
    }

    pub(super) fn leader(&self) -> Option<(&str, &MemberReport)> {
        self.member_reports().find(|(_, own)| own.status.is_leader)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &MemberFacts> {
        self.members.iter().filter(|member| member.info.role == "voter")
    }
}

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
    let examined = places.iter().zip(&members).filter(|(_, member)| member.report.is_some());
    let answering: Vec<&Endpoint> = examined.filter_map(|(place, _)| place.endpoint.as_ref().ok()).collect();
    let later = fetch_cluster_view(session, answering.iter().copied()).await?.unwrap_or_default();
    for member in &mut members {
        let lag = later.members.iter().find(|known| known.id == member.info.id);
        member.lag_after_pause = lag.and_then(|known| known.lag_entries);
    }
    let has_authentication = has_authentication(session, answering.into_iter()).await;
    let leader = places.iter().find(|place| has_authentication && later.leader.as_ref() == Some(&place.member.name));
    let operators = match leader.and_then(|place| place.endpoint.as_ref().ok()) {
        Some(endpoint) => list_operators(session, endpoint).await,
        None => Vec::new(),
    };
    Ok(ClusterFacts {
        view: first,
        members,
        silent_endpoints: silent,
        foreign_stores: strangers,
        has_authentication,
        operators,
    })
}

/// Returns the users and OIDC claims with the role `operator`, or nothing if the member is too old to list them.
async fn list_operators(session: &Session, endpoint: &Endpoint) -> Vec<String> {
    let request = who_can_request(&json!({"action": "operate"})).with("ns", "default");
    let found: Value =
        session.client.send_to(endpoint, &request).await.and_then(|answer| answer.json()).unwrap_or_default();
    let grants = array_items(&found["grants"]).iter().filter(|grant| grant["role"] == "operator");
    grants.flat_map(|grant| [&grant["users"], &grant["oidc_claims"]]).flat_map(array_items).map(format_cell).collect()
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
        Ok((status, _)) if status.id != member.info.id => format!("the member at its address is {}", status.name),
        Ok((_, clock)) => match fetch_member_report(session, endpoint, clock).await {
            Ok(own) => return Ok(MemberFacts { report: Some(own), ..member }),
            Err(error) => describe_unless_denied(error)?,
        },
        Err(error) if error.kind() == Kind::Denied && member.info.state == "unreachable" => {
            "the store at its address refuses your credentials, and may belong to another cluster".to_owned()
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
    #[derive(Deserialize)]
    struct Settings {
        settings: Vec<Setting>,
    }
    let Settings { settings } = ask("/v1/config").await?.json()?;
    let before = page().await?;
    tokio::time::sleep(SAMPLE_INTERVAL).await;
    let (after, again) = join(page(), fetch_status_and_clock(session, endpoint)).await;
    let (status, second) = again?;
    let backup_trouble = if status.alarms.iter().any(|alarm| alarm == "backup-behind") {
        // A member that is not ready sends the same text in its error response.
        let told = match ask("/readyz?verbose").await {
            Ok(answer) => String::from_utf8_lossy(&answer.body).into_owned(),
            Err(error) => error.problem().map(|problem| problem.document.clone()).unwrap_or_default(),
        };
        told.lines().find_map(|line| line.strip_prefix("[!]backup warning: ")).unwrap_or_default().to_owned()
    } else {
        String::new()
    };
    let clock = if second.error_ms <= first.error_ms { second } else { first };
    let settings = settings.into_iter().map(|setting| (setting.name.clone(), setting)).collect();
    Ok(MemberReport {
        status,
        settings,
        metrics_before: before,
        metrics_after: after?,
        clock,
        backup_warning: backup_trouble,
    })
}

async fn fetch_status_and_clock(session: &Session, endpoint: &Endpoint) -> Result<(Status, ClockOffset), Error> {
    let asked = host_time();
    let answer = session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/status")).await?;
    let answered = host_time();
    let status: Status = answer.json()?;
    let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    let at = status.time.as_deref().and_then(parse_timestamp).and_then(|at| i64::try_from(at).ok());
    // A member whose release does not report its time is left out of the comparison.
    let reading = at.map_or(ClockOffset { ahead_ms: 0, error_ms: i64::MAX }, |at| ClockOffset {
        ahead_ms: at - millis((asked + answered) / 2),
        error_ms: millis((answered.saturating_sub(asked)) / 2) + 1,
    });
    Ok((status, reading))
}

async fn has_authentication(session: &Session, endpoints: impl Iterator<Item = &Endpoint>) -> bool {
    for endpoint in endpoints {
        let answer = session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/auth/login")).await;
        if let Ok(ways) = answer.and_then(|answer| answer.json::<Value>()) {
            return ways["password"] == true;
        }
    }
    false
}
