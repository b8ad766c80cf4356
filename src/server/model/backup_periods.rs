//! The periods of time that the continuous backups can restore. Every status takes its answer from here.
//!
//! Invariant: where the backups do not tell, a moment counts as not restorable. This module must not know how backups
//! are stored.

use super::group::{GROUP_0, GroupId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A span of time that includes both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period {
    pub from_ms: u64,
    pub to_ms: u64,
}

/// Periods in order, with a gap between any two.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Periods(Vec<Period>);

impl FromIterator<Period> for Periods {
    fn from_iter<I: IntoIterator<Item = Period>>(periods: I) -> Self {
        let mut sorted: Vec<Period> = periods.into_iter().filter(|period| period.from_ms <= period.to_ms).collect();
        sorted.sort();
        sorted.dedup_by(|next, kept| {
            let touches = next.from_ms <= kept.to_ms.saturating_add(1);
            if touches {
                kept.to_ms = kept.to_ms.max(next.to_ms);
            }
            touches
        });
        Self(sorted)
    }
}

impl Periods {
    fn between(from_ms: u64, to_ms: u64) -> Self {
        Self::from_iter([Period { from_ms, to_ms }])
    }

    fn outside(Period { from_ms, to_ms }: Period) -> Self {
        let before = from_ms.checked_sub(1).map(|to_ms| Period { from_ms: 0, to_ms });
        let after = to_ms.checked_add(1).map(|from_ms| Period { from_ms, to_ms: u64::MAX });
        before.into_iter().chain(after).collect()
    }

    fn union(&self, other: &Self) -> Self {
        self.0.iter().chain(&other.0).copied().collect()
    }

    fn intersection(&self, other: &Self) -> Self {
        let overlap =
            |a: &Period, b: &Period| Period { from_ms: a.from_ms.max(b.from_ms), to_ms: a.to_ms.min(b.to_ms) };
        self.0.iter().flat_map(|a| other.0.iter().map(move |b| overlap(a, b))).collect()
    }

    /// Returns the period from the first moment to the last, including the gaps.
    pub fn span(&self) -> Option<Period> {
        Some(Period { from_ms: self.0.first()?.from_ms, to_ms: self.0.last()?.to_ms })
    }
}

/// Says that a group had no entry after `index` up to the time `until_ms`. A backup with that entry reaches that time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdleNotice {
    pub until_ms: u64,
    pub index: u64,
}

impl IdleNotice {
    /// The index counts first, because the clock may have been set back.
    pub fn is_newer_than(self, other: Self) -> bool {
        (self.index, self.until_ms) > (other.index, other.until_ms)
    }
}

pub type IdleNotices = BTreeMap<GroupId, IdleNotice>;

/// What the backup of one Raft group can restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupCoverage {
    pub periods: Periods,
    /// The log can be replayed from this time to its end, so no namespace has moved in since.
    pub unbroken_since_ms: u64,
    /// The newest entry that can be restored.
    pub last_index: u64,
}

impl GroupCoverage {
    /// Extends the newest period to the present, if the group has applied nothing beyond the backup.
    pub fn extend_if_current(&mut self, applied: u64, now_ms: u64) {
        if let Some(newest) = self.periods.0.last_mut().filter(|_| self.last_index >= applied) {
            newest.to_ms = newest.to_ms.max(now_ms);
        }
    }
}

/// The namespaces of the groups other than 0.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// A time that is not before the last move.
    pub at_ms: u64,
    pub namespaces: BTreeMap<GroupId, Vec<String>>,
}

/// What the objects of one timeline say.
#[derive(Debug, Clone, Default)]
pub struct TimelineCoverage {
    pub timeline: u32,
    /// The groups that have a verified image.
    pub groups: BTreeMap<GroupId, GroupCoverage>,
    /// When each group other than 0 existed, from its first namespace on. Backups up to 0.3.0 do not say.
    pub lifetimes: BTreeMap<GroupId, Period>,
}

/// What can be restored from one timeline.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restorable {
    pub timeline: u32,
    /// The periods in which all namespaces can be restored, oldest first.
    pub periods: Vec<Period>,
    /// Empty if the cluster has only group 0.
    pub groups: Vec<RestorableGroup>,
}

/// The periods of the namespaces that are in one group now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestorableGroup {
    pub group: GroupId,
    /// Empty for group 0, which has all namespaces that no other group lists.
    pub namespaces: Vec<String>,
    pub periods: Vec<Period>,
}

impl TimelineCoverage {
    pub fn find_restorable(&self, layout: &Layout) -> Restorable {
        let whole = self.find_periods_of_cluster();
        let ids = layout.namespaces.keys().next().map(|_| &GROUP_0).into_iter().chain(layout.namespaces.keys());
        let groups = ids.map(|&group| RestorableGroup {
            group,
            namespaces: layout.namespaces.get(&group).cloned().unwrap_or_default(),
            periods: whole.union(&self.find_periods_since_last_move(group, layout.at_ms)).0,
        });
        Restorable { timeline: self.timeline, groups: groups.collect(), periods: whole.0 }
    }

    fn periods_of(&self, group: GroupId) -> Periods {
        self.groups.get(&group).map(|coverage| coverage.periods.clone()).unwrap_or_default()
    }

    fn find_periods_of_cluster(&self) -> Periods {
        let mut whole = self.periods_of(GROUP_0);
        for group in self.groups.keys().chain(self.lifetimes.keys()).filter(|group| **group != GROUP_0) {
            let periods = self.periods_of(*group);
            let needed = match (self.lifetimes.get(group), periods.span()) {
                // The group may be older than its record, which began with an upgrade.
                (Some(lifetime), Some(span)) => Period { from_ms: lifetime.from_ms.min(span.from_ms), ..*lifetime },
                (Some(&known), None) | (None, Some(known)) => known,
                (None, None) => continue,
            };
            whole = whole.intersection(&periods.union(&Periods::outside(needed)));
        }
        whole
    }

    /// Returns the periods in which a group's current namespaces depend on no other group but 0, which lists them.
    fn find_periods_since_last_move(&self, group: GroupId, layout_ms: u64) -> Periods {
        let own = self.groups.get(&group).and_then(|own| Some((own.unbroken_since_ms, own.periods.span()?.to_ms)));
        // A backup that ends before the layout may not have seen a namespace arrive.
        let Some((from_ms, to_ms)) = own.filter(|(_, to_ms)| *to_ms >= layout_ms) else { return Periods::default() };
        Periods::between(from_ms, to_ms).intersection(&self.periods_of(GROUP_0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to_periods(pairs: &[(u64, u64)]) -> Vec<Period> {
        pairs.iter().map(|&(from_ms, to_ms)| Period { from_ms, to_ms }).collect()
    }

    fn cover(groups: &[&[(u64, u64)]], lifetimes: &[(u64, u64)]) -> TimelineCoverage {
        let groups = (0..).zip(groups).filter_map(|(id, pairs)| {
            let periods = to_periods(pairs).into_iter().collect();
            Some((id, GroupCoverage { periods, unbroken_since_ms: pairs.last()?.0, last_index: 7 }))
        });
        TimelineCoverage {
            timeline: 1,
            groups: groups.collect(),
            lifetimes: (1..).zip(to_periods(lifetimes)).collect(),
        }
    }

    #[test]
    fn a_group_limits_the_cluster_only_while_it_exists() {
        let find = |group_1: &[(u64, u64)], lifetimes: &[(u64, u64)]| {
            cover(&[&[(10, 90)], group_1], lifetimes).find_restorable(&Layout::default()).periods
        };
        assert_eq!(find(&[(30, 40), (50, 60)], &[(25, u64::MAX)]), to_periods(&[(10, 24), (30, 40), (50, 60)]));
        assert_eq!(find(&[(30, 60)], &[(30, 70)]), to_periods(&[(10, 60), (71, 90)]));
        assert_eq!(find(&[], &[(30, u64::MAX)]), to_periods(&[(10, 29)]), "a group without any backup");
        assert_eq!(find(&[(30, 40), (50, 60)], &[]), to_periods(&[(10, 40), (50, 90)]), "written by 0.3.0");
    }

    #[test]
    fn a_stalled_group_does_not_shorten_the_periods_of_the_others() {
        let coverage = cover(&[&[(10, 90)], &[(10, 40)], &[(10, 20), (30, 80)]], &[(10, u64::MAX), (10, u64::MAX)]);
        let namespaces = BTreeMap::from([(1, vec!["a".to_owned()]), (2, vec!["b".to_owned()])]);
        let groups = coverage.find_restorable(&Layout { at_ms: 50, namespaces }).groups;
        let expected = [&[(10, 90)][..], &[(10, 20), (30, 40)], &[(10, 20), (30, 80)]].map(to_periods);
        assert_eq!(groups.into_iter().map(|group| group.periods).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn only_a_backup_with_every_entry_reaches_the_present() {
        for (applied, end_ms) in [(7, 99), (8, 20)] {
            let mut coverage = cover(&[&[(10, 20)]], &[]).groups.remove(&0).unwrap();
            coverage.extend_if_current(applied, 99);
            assert_eq!(coverage.periods.span(), Some(Period { from_ms: 10, to_ms: end_ms }));
        }
    }
}
