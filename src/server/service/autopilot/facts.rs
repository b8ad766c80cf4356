//! The state of the cluster that autopilot decides by. It must not know how the facts are collected.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::group::GroupId;
use tenure_model::group::autopilot::{AutopilotSettings, Departure};

#[derive(Debug, Clone, Default)]
pub(super) struct ClusterFacts {
    pub(super) settings: AutopilotSettings,
    /// The member that leads group 0.
    pub(super) leader: u64,
    pub(super) members: BTreeMap<u64, MemberFacts>,
    /// The groups other than 0.
    pub(super) groups: BTreeMap<GroupId, GroupFacts>,
    /// The id that the next group will get.
    pub(super) next_group: GroupId,
}

/// Ordered from worst to best.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MemberHealth {
    /// It has been silent for `dead_after`.
    #[default]
    Dead,
    Down,
    /// It responds, but has not caught up or cannot serve.
    Unready,
    /// It has been healthy for less than `stable_after`.
    Starting,
    Stable,
}

impl MemberHealth {
    pub fn name(self) -> &'static str {
        match self {
            Self::Dead => "dead",
            Self::Down => "down",
            Self::Unready => "unready",
            Self::Starting => "starting",
            Self::Stable => "stable",
        }
    }

    pub(super) fn is_responding(self) -> bool {
        self >= Self::Unready
    }

    pub(super) fn is_healthy(self) -> bool {
        self >= Self::Starting
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct MemberFacts {
    pub(super) name: String,
    /// Empty if the member has none.
    pub(super) zone: String,
    /// The release that it last reported.
    pub(super) version: Option<String>,
    pub(super) is_voter: bool,
    pub(super) health: MemberHealth,
    pub(super) departure: Option<Departure>,
    /// Whether it is drained without force, so that no group may shrink below three for it.
    pub(super) is_drain_guarded: bool,
    /// Whether it has the disk space and the memory for more data.
    pub(super) has_room: bool,
    /// The members that it has recently failed to exchange calls with, although others could.
    pub(super) broken_links: BTreeSet<u64>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct GroupFacts {
    /// Whether autopilot places the group.
    pub(super) is_managed: bool,
    pub(super) is_formed: bool,
    /// Whether it has a namespace, is about to get one, or may still serve a deleted one.
    pub(super) is_in_use: bool,
    /// Whether it votes on exactly `members`.
    pub(super) is_settled: bool,
    /// The members that should hold the group.
    pub(super) members: BTreeSet<u64>,
    /// The members that have a replica, and those whose replica votes.
    pub(super) replicas: BTreeSet<u64>,
    pub(super) voters: BTreeSet<u64>,
    pub(super) leader: Option<u64>,
    /// The members that should get a replica, and have not heard from the leader for a while although they respond.
    pub(super) cut_off: BTreeSet<u64>,
}

impl MemberFacts {
    /// Whether it may keep and get votes, replicas and leaders.
    pub(super) fn is_staying(&self) -> bool {
        self.health != MemberHealth::Dead && self.departure.is_none()
    }

    /// Whether an operator has asked to drain it.
    pub(super) fn is_drained(&self) -> bool {
        matches!(self.departure, Some(Departure::Draining | Departure::Leaving))
    }
}

impl GroupFacts {
    pub(super) fn is_on(&self, member: u64) -> bool {
        self.members.contains(&member) || self.replicas.contains(&member)
    }
}

/// Each of these treats a member that has been removed as dead.
impl ClusterFacts {
    pub(super) fn health_of(&self, member: u64) -> MemberHealth {
        self.members.get(&member).map_or(MemberHealth::Dead, |known| known.health)
    }

    pub(super) fn is_staying(&self, member: u64) -> bool {
        self.members.get(&member).is_some_and(MemberFacts::is_staying)
    }

    pub(super) fn name_of(&self, member: u64) -> String {
        self.members.get(&member).map_or_else(|| format!("{member:016x}"), |known| known.name.clone())
    }

    /// Joins the members' names in their alphabetical order.
    pub(super) fn join_names(&self, members: impl IntoIterator<Item = u64>) -> String {
        Vec::from_iter(members.into_iter().map(|member| self.name_of(member)).collect::<BTreeSet<_>>()).join(", ")
    }

    pub(super) fn select_members(&self, is_wanted: impl Fn(&MemberFacts) -> bool) -> BTreeSet<u64> {
        self.members.iter().filter(|(_, member)| is_wanted(member)).map(|(id, _)| *id).collect()
    }

    /// Returns the groups that a member holds or should hold.
    pub(super) fn list_groups_on(&self, member: u64) -> impl Iterator<Item = GroupId> {
        self.groups.iter().filter(move |(_, group)| group.is_on(member)).map(|(id, _)| *id)
    }

    /// Returns the groups that a member leads, including group 0.
    pub(super) fn list_groups_led_by(&self, member: u64) -> impl Iterator<Item = GroupId> {
        let others = self.groups.iter().filter(move |(_, group)| group.leader == Some(member)).map(|(id, _)| *id);
        (self.leader == member).then_some(0).into_iter().chain(others)
    }

    /// Whether a member has a vote or a replica.
    pub(super) fn holds_anything(&self, member: u64) -> bool {
        self.members.get(&member).is_some_and(|known| known.is_voter) || self.list_groups_on(member).next().is_some()
    }

    /// Returns the pairs of responding members between which the network fails.
    pub(super) fn list_broken_links(&self) -> impl Iterator<Item = [u64; 2]> {
        let links = self.members.iter().flat_map(|(id, known)| known.broken_links.iter().map(|other| [*id, *other]));
        links.filter(|ends| ends.iter().all(|end| self.health_of(*end).is_responding()))
    }

    /// Returns the member that has joined in the place of one that lost its disk.
    pub(super) fn find_successor(&self, member: u64) -> Option<u64> {
        let Some(Departure::Replaced { name }) = &self.members.get(&member)?.departure else { return None };
        self.select_members(|other| other.name == *name && other.is_staying()).pop_first()
    }

    /// Returns how many of `others` share a member's zone. A member without a zone shares it with none.
    pub(super) fn count_zone_mates(&self, member: u64, others: &BTreeSet<u64>) -> usize {
        let zone_of = |id| self.members.get(&id).map(|known| &known.zone).filter(|zone| !zone.is_empty());
        let Some(zone) = zone_of(member) else { return 0 };
        others.iter().filter(|other| **other != member && zone_of(**other) == Some(zone)).count()
    }

    /// Says why a member that is not staying has to hand over.
    pub(super) fn explain_departure(&self, member: u64) -> String {
        let name = self.name_of(member);
        match self.members.get(&member).map(|known| &known.departure) {
            None => format!("{name} is no longer a member"),
            Some(None) => format!("{name} is dead"),
            Some(Some(Departure::Replaced { name })) => format!("{name} has lost its disk"),
            Some(Some(_)) => format!("{name} is being drained"),
        }
    }
}
