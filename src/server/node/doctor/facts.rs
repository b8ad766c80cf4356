//! The facts that the checks evaluate. It must not know how they are collected.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_env::parse_timestamp;
use tenure_messages::cluster::vitals::Vitals;
use tenure_messages::cluster::{ClusterInfo, ClusterMember, GroupInfo, MemberRole, Setting, Settings, Status};
use tenure_model::quote;

/// The pause between the two looks at each member. Some problems only count if they persist.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// All facts collected about the cluster: the input of `checks`.
#[derive(Debug, Clone, Default)]
pub struct ClusterFacts {
    pub view: ClusterInfo,
    pub members: Vec<MemberFacts>,
    /// Empty if they could not be listed, and possibly if there is only group 0.
    pub groups: Vec<GroupInfo>,
    /// Endpoints that did not respond and match no known member.
    pub silent_endpoints: Vec<SilentEndpoint>,
    pub foreign_stores: Vec<ForeignStore>,
    pub has_authentication: bool,
    /// Users and OIDC claims that have the built-in role `operator`.
    pub operators: Vec<String>,
    /// The member that collected the facts over the peer channel. `None` if the command line collected them.
    pub examiner: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub struct MemberFacts {
    pub info: ClusterMember,
    /// The member's lag after the pause. `info` has the lag before it.
    pub lag_after_pause: Option<u64>,
    pub report: Option<MemberReport>,
    /// The reason why `report` is missing.
    pub failure_reason: String,
    /// The id of another cluster that answers at this member's client URL.
    pub other_cluster: Option<String>,
    /// The member answers its peers, but cannot give them a report.
    pub cannot_report: bool,
}

/// One look at a member.
#[derive(Debug)]
pub struct Look {
    /// The status, with the vitals.
    pub status: Status,
    pub clock: ClockOffset,
}

/// The status, settings and vitals that a member reports about itself.
#[derive(Debug, Clone, Default)]
pub struct MemberReport {
    pub status: Status,
    pub settings: BTreeMap<String, Setting>,
    pub vitals_before_pause: Box<Vitals>,
    pub vitals: Box<Vitals>,
    pub clock: ClockOffset,
}

/// The offset of a member's clock from this host's monotonic clock. Only differences between members are meaningful.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClockOffset {
    pub ahead_ms: i64,
    /// The uncertainty of the offset in either direction: half the round-trip time.
    pub error_ms: i64,
}

/// Indexes the settings by name. The backups' paths become absolute, so that a suggested command works in any directory.
pub fn index_settings(Settings { mut settings, directory }: Settings) -> BTreeMap<String, Setting> {
    let of_backups = settings.iter_mut().filter(|of| ["backup-to", "backup-key-file"].contains(&&*of.name));
    for path in of_backups.filter_map(|of| of.value.as_mut()).filter(|it| !it.is_empty() && !it.contains("://")) {
        *path = directory.join(&*path).display().to_string();
    }
    settings.into_iter().map(|setting| (setting.name.clone(), setting)).collect()
}

impl ClockOffset {
    /// Compares the time in a status with the monotonic times at which it was requested and received.
    pub fn measure(status: &Status, asked: Duration, answered: Duration) -> Self {
        let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        let at = status.time.as_deref().and_then(parse_timestamp).and_then(|at| i64::try_from(at).ok());
        // A time that cannot be read is left out of the comparison.
        at.map_or(Self { ahead_ms: 0, error_ms: i64::MAX }, |at| Self {
            ahead_ms: at - millis((asked + answered) / 2),
            error_ms: millis((answered.saturating_sub(asked)) / 2) + 1,
        })
    }

    fn pick_more_exact(self, later: Self) -> Self {
        if later.error_ms <= self.error_ms { later } else { self }
    }
}

impl MemberFacts {
    pub(crate) fn has_answered(&self) -> bool {
        self.report.is_some() || self.cannot_report
    }

    /// Takes the member's lag from the view after the pause.
    pub fn record_later_lag(&mut self, later: &ClusterInfo) {
        let known = later.members.iter().find(|known| known.id == self.info.id);
        self.lag_after_pause = known.and_then(|known| known.lag_entries);
    }
}

impl MemberReport {
    pub fn from_looks(before: Look, mut after: Look, settings: BTreeMap<String, Setting>) -> Self {
        Self {
            vitals_before_pause: before.status.vitals.unwrap_or_default(),
            vitals: after.status.vitals.take().unwrap_or_default(),
            clock: before.clock.pick_more_exact(after.clock),
            status: after.status,
            settings,
        }
    }

    pub fn setting(&self, name: &str) -> &str {
        self.settings.get(name).and_then(|setting| setting.value.as_deref()).unwrap_or_default()
    }

    /// Returns the options with which a command reads this member's backups, if it has any.
    pub(super) fn format_backup_options(&self) -> Option<String> {
        let format = |option: &str, setting: &str| {
            let value = Some(self.setting(setting)).filter(|value| !value.is_empty())?;
            Some(format!(" --{option} {}", quote(value.as_bytes())))
        };
        Some(format("from", "backup-to")? + &format("backup-key-file", "backup-key-file").unwrap_or_default())
    }

    pub fn has_alarm(&self, alarm: &str) -> bool {
        self.status.has_alarm(alarm)
    }
}

impl ClusterFacts {
    /// Returns the members that responded, with their reports.
    pub fn member_reports(&self) -> impl Iterator<Item = (&str, &MemberReport)> {
        self.members.iter().filter_map(|member| Some((member.info.name.as_str(), member.report.as_ref()?)))
    }

    /// Returns the leader of the newest term. A deposed one may not have noticed yet.
    pub fn leader(&self) -> Option<(&str, &MemberReport)> {
        self.member_reports().filter(|(_, own)| own.status.is_leader).max_by_key(|(_, own)| own.status.term)
    }

    /// Whether the members' vitals show groups that could not be listed.
    pub(super) fn has_unknown_groups(&self) -> bool {
        self.groups.is_empty() && self.member_reports().any(|(_, own)| own.vitals.has_other_groups)
    }

    /// Returns the leaders of the groups other than 0 that responded.
    pub(super) fn group_leaders(&self) -> impl Iterator<Item = (u64, &MemberReport)> {
        self.groups.iter().filter(|group| group.id != 0).filter_map(|group| {
            let (_, own) = self.member_reports().find(|(name, _)| group.leader.as_deref() == Some(name))?;
            Some((group.id, own))
        })
    }

    pub fn voters(&self) -> impl Iterator<Item = &MemberFacts> {
        self.members.iter().filter(|member| member.info.role == MemberRole::Voter)
    }
}

/// A named endpoint that does not answer.
#[derive(Debug, Clone)]
pub struct SilentEndpoint {
    pub url: String,
    pub reason: String,
}

/// A store at a named endpoint that does not belong to the cluster.
#[derive(Debug, Clone)]
pub struct ForeignStore {
    pub url: String,
    pub cluster_id: String,
    /// Whether it has the `wrong-cluster` alarm: a cluster has told it that it runs at a member's address.
    pub is_misplaced: bool,
}

/// Orders the members by name, and replaces wildcard hosts in their client URLs.
pub fn normalize_view(view: &mut ClusterInfo) {
    view.members.sort_by(|a, b| a.name.cmp(&b.name));
    for member in &mut view.members {
        if let Some(url) = resolve_wildcard_host(&member.client_url, &member.peer_url) {
            member.client_url = url;
        }
    }
}

/// Replaces a wildcard host in the client URL with the peer host. Without `advertise-client`, a member that listens on
/// all addresses advertises `0.0.0.0`.
pub(super) fn resolve_wildcard_host(client_url: &str, peer_url: &str) -> Option<String> {
    let (scheme, address) = client_url.split_once("://")?;
    let address = address.parse::<SocketAddr>().ok().filter(|address| address.ip().is_unspecified())?;
    let (host, _) = peer_url.split_once("://")?.1.rsplit_once(':')?;
    Some(format!("{scheme}://{host}:{}", address.port()))
}
