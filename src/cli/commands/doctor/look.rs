//! Collects each member's status and metrics twice, with a pause in between, because some problems only count if they
//! persist.

use super::members::{Found, Known, Place, Silent, Stranger, View, unless_denied, view};
use super::page::Page;
use crate::cli::commands::listing::{items, text};
use crate::cli::commands::rights::ask_who;
use crate::cli::exit::CliError;
use crate::cli::session::Session;
use crate::client::{Endpoint, Error, Kind, Method, Request};
use crate::env::{host_time, parse_moment};
use futures_util::future::{join, join_all};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const PAUSE: Duration = Duration::from_secs(1);

/// All facts collected about the cluster: the input of `judge`.
#[derive(Debug, Clone, Default)]
pub(super) struct Examined {
    pub(super) view: View,
    pub(super) members: Vec<Member>,
    /// Endpoints that did not respond and match no known member.
    pub(super) silent: Vec<Silent>,
    pub(super) strangers: Vec<Stranger>,
    pub(super) has_authentication: bool,
    /// Users and OIDC claims that have the built-in role `operator`.
    pub(super) operators: Vec<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Member {
    pub(super) known: Known,
    /// The member's lag after the pause. `known` has the lag before it.
    pub(super) lag_later: Option<u64>,
    pub(super) own: Option<Own>,
    /// The reason why `own` is missing.
    pub(super) silence: String,
    /// The id of another cluster that answers at this member's client URL.
    pub(super) other_cluster: Option<String>,
}

/// The status, settings and metrics that a member reports about itself.
#[derive(Debug, Clone, Default)]
pub(super) struct Own {
    pub(super) status: Status,
    pub(super) settings: BTreeMap<String, Setting>,
    pub(super) before: Page,
    pub(super) after: Page,
    pub(super) clock: Reading,
    /// The backup warning from `/readyz`, if any.
    pub(super) backup_trouble: String,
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
pub(super) struct Reading {
    pub(super) ahead_ms: i64,
    /// The uncertainty of the offset in either direction: half the round-trip time.
    pub(super) error_ms: i64,
}

impl Own {
    pub(super) fn setting(&self, name: &str) -> &str {
        self.settings.get(name).and_then(|setting| setting.value.as_deref()).unwrap_or_default()
    }

    pub(super) fn has_alarm(&self, alarm: &str) -> bool {
        self.status.alarms.iter().any(|known| known == alarm)
    }
}

impl Examined {
    /// Returns the members that responded, with their reports.
    pub(super) fn own(&self) -> impl Iterator<Item = (&str, &Own)> {
        self.members.iter().filter_map(|member| Some((member.known.name.as_str(), member.own.as_ref()?)))
    }

    pub(super) fn leader(&self) -> Option<(&str, &Own)> {
        self.own().find(|(_, own)| own.status.is_leader)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.known.role == "voter")
    }
}

/// Examines all members that were found.
///
/// # Errors
/// The user is not allowed to read the settings.
pub(super) async fn look(session: &Session, found: Found) -> Result<Examined, CliError> {
    let Found { view: first, places, silent, strangers } = found;
    let members = join_all(places.iter().map(|place| member(session, place, &first.id))).await;
    let mut members = members.into_iter().collect::<Result<Vec<_>, _>>()?;
    let examined = places.iter().zip(&members).filter(|(_, member)| member.own.is_some());
    let answering: Vec<&Endpoint> = examined.filter_map(|(place, _)| place.endpoint.as_ref().ok()).collect();
    let later = view(session, answering.iter().copied()).await?.unwrap_or_default();
    for member in &mut members {
        let lag = later.members.iter().find(|known| known.id == member.known.id);
        member.lag_later = lag.and_then(|known| known.lag_entries);
    }
    let has_authentication = has_authentication(session, answering.into_iter()).await;
    let leader = places.iter().find(|place| has_authentication && later.leader.as_ref() == Some(&place.member.name));
    let operators = match leader.and_then(|place| place.endpoint.as_ref().ok()) {
        Some(endpoint) => list_operators(session, endpoint).await,
        None => Vec::new(),
    };
    Ok(Examined { view: first, members, silent, strangers, has_authentication, operators })
}

/// Returns the users and OIDC claims with the role `operator`, or nothing if the member is too old to list them.
async fn list_operators(session: &Session, endpoint: &Endpoint) -> Vec<String> {
    let request = ask_who(&json!({"action": "operate"})).with("ns", "default");
    let found: Value =
        session.client.send_to(endpoint, &request).await.and_then(|answer| answer.json()).unwrap_or_default();
    let grants = items(&found["grants"]).iter().filter(|grant| grant["role"] == "operator");
    grants.flat_map(|grant| [&grant["users"], &grant["oidc_claims"]]).flat_map(items).map(text).collect()
}

async fn member(session: &Session, place: &Place, cluster_id: &str) -> Result<Member, CliError> {
    let member = Member { known: place.member.clone(), ..Member::default() };
    let endpoint = match &place.endpoint {
        Ok(endpoint) => endpoint,
        Err(why) => return Ok(Member { silence: why.clone(), ..member }),
    };
    let silence = match status(session, endpoint).await {
        Ok((status, _)) if status.cluster_id != cluster_id => {
            return Ok(Member { other_cluster: Some(status.cluster_id), ..member });
        }
        Ok((status, _)) if status.id != member.known.id => format!("the member at its address is {}", status.name),
        Ok((_, clock)) => match own(session, endpoint, clock).await {
            Ok(own) => return Ok(Member { own: Some(own), ..member }),
            Err(error) => unless_denied(error)?,
        },
        Err(error) if error.kind() == Kind::Denied && member.known.state == "unreachable" => {
            "the store at its address refuses your credentials, and may belong to another cluster".to_owned()
        }
        Err(error) => unless_denied(error)?,
    };
    Ok(Member { silence, ..member })
}

async fn own(session: &Session, endpoint: &Endpoint, first: Reading) -> Result<Own, Error> {
    let ask = |path: &str| {
        let request = Request::new(Method::Get, path);
        async move { session.client.send_to(endpoint, &request).await }
    };
    let page = async || ask("/metrics").await.map(|answer| Page::parse(&String::from_utf8_lossy(&answer.body)));
    #[derive(Deserialize)]
    struct Settings {
        settings: Vec<Setting>,
    }
    let Settings { settings } = ask("/v1/config").await?.json()?;
    let before = page().await?;
    tokio::time::sleep(PAUSE).await;
    let (after, again) = join(page(), status(session, endpoint)).await;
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
    Ok(Own { status, settings, before, after: after?, clock, backup_trouble })
}

async fn status(session: &Session, endpoint: &Endpoint) -> Result<(Status, Reading), Error> {
    let asked = host_time();
    let answer = session.client.send_to(endpoint, &Request::new(Method::Get, "/v1/status")).await?;
    let answered = host_time();
    let status: Status = answer.json()?;
    let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    let at = status.time.as_deref().and_then(parse_moment).and_then(|at| i64::try_from(at).ok());
    // A member whose release does not report its time is left out of the comparison.
    let reading = at.map_or(Reading { ahead_ms: 0, error_ms: i64::MAX }, |at| Reading {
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
