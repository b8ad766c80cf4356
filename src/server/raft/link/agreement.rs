//! Tracks whether this member's state matches the majority's, based on comparisons of state hashes.

use crate::protocol::message::Verdict;
use crate::protocol::types::MemberId;
use crate::state::health::{DivergenceStatus, Event, SharedHealth};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};

/// The results of the state comparisons for this member.
#[derive(Debug)]
pub(crate) struct Agreement {
    health: SharedHealth,
    findings: Mutex<Findings>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    /// The last log index at which this member's state matched the majority's.
    pub(crate) agreed_index: u64,
    pub(crate) majority_members: Vec<MemberId>,
}

impl Agreement {
    pub(crate) fn new(health: SharedHealth) -> Self {
        Self { health, findings: Mutex::default() }
    }

    pub(crate) fn findings(&self) -> Findings {
        self.findings.lock().clone()
    }

    pub(crate) fn apply_verdict(&self, verdict: &Verdict) {
        let mut known = self.findings.lock();
        match verdict {
            Verdict::Agreed { at } => known.agreed_index = known.agreed_index.max(*at),
            Verdict::Outvoted { sound } => known.majority_members.clone_from(sound),
            Verdict::Undecided => {}
        }
        let agreed = known.agreed_index;
        drop(known);

        let before = self.health.get().divergence();
        self.health.report(match verdict {
            Verdict::Agreed { .. } => Event::Agreed,
            Verdict::Outvoted { .. } => Event::Outvoted,
            Verdict::Undecided => Event::Undecided,
        });
        let after = self.health.get().divergence();
        if before == after {
            return;
        }

        match after {
            DivergenceStatus::Sound => tracing::info!(agreed, "this member's state matches the majority's again"),
            DivergenceStatus::Undecided => tracing::error!(
                agreed,
                "members have different states and none has a majority: writes are rejected; bring the missing voters \
                 back, or remove the members whose state is wrong"
            ),
            DivergenceStatus::Outvoted => tracing::error!(
                agreed,
                "this member's state is not the majority's: it stops serving until it is rebuilt from a peer"
            ),
            DivergenceStatus::Rebuilt => {}
        }
    }
}

/// Compares the members' hashes at one log position and returns a verdict per member. Members that are missing from the
/// result get no verdict.
pub(crate) fn compute_verdicts(
    at: u64,
    voters: &BTreeSet<MemberId>,
    hashes: &BTreeMap<MemberId, u128>,
) -> BTreeMap<MemberId, Verdict> {
    let mut groups: BTreeMap<u128, BTreeSet<MemberId>> = BTreeMap::new();
    for (id, hash) in hashes {
        groups.entry(*hash).or_default().insert(*id);
    }

    // The majority is of all voters, not of those that responded. Otherwise a few members with a wrong state could have
    // the sound ones rebuilt from it.
    let majority = groups.values().find(|group| group.intersection(voters).count() > voters.len() / 2);
    let verdict = |id: &MemberId| match majority {
        Some(group) if group.contains(id) => Some(Verdict::Agreed { at }),
        Some(group) => Some(Verdict::Outvoted { sound: group.iter().copied().collect() }),
        None if groups.len() > 1 => Some(Verdict::Undecided),
        // The hashes match, but too few voters responded to confirm them.
        None => None,
    };
    hashes.keys().filter_map(|id| Some((*id, verdict(id)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compute_test_verdicts(voters: &[MemberId], hashes: &[(MemberId, u128)]) -> BTreeMap<MemberId, Verdict> {
        compute_verdicts(9, &voters.iter().copied().collect(), &hashes.iter().copied().collect())
    }

    const AGREED: Verdict = Verdict::Agreed { at: 9 };

    #[test]
    fn members_that_differ_from_the_voter_majority_are_outvoted() {
        let outvoted = |sound: &[MemberId]| Verdict::Outvoted { sound: sound.to_vec() };
        let verdicts = compute_test_verdicts(&[1, 2, 3], &[(1, 7), (2, 8), (3, 7)]);
        assert_eq!(verdicts, [(1, AGREED), (2, outvoted(&[1, 3])), (3, AGREED)].into());
        // The leader's hash counts no more than any other, and learners have no vote.
        let verdicts = compute_test_verdicts(&[1, 2, 3], &[(1, 7), (2, 8), (3, 8), (4, 7)]);
        assert_eq!(verdicts, [(1, outvoted(&[2, 3])), (2, AGREED), (3, AGREED), (4, outvoted(&[2, 3]))].into());
        assert_eq!(compute_test_verdicts(&[1], &[(1, 7), (2, 8)])[&2], outvoted(&[1]));
    }

    #[test]
    fn differing_hashes_without_a_majority_are_undecided() {
        let all = |ids: &[MemberId], verdict: Verdict| ids.iter().map(|id| (*id, verdict.clone())).collect();
        assert_eq!(compute_test_verdicts(&[1, 2], &[(1, 7), (2, 8)]), all(&[1, 2], Verdict::Undecided));
        assert_eq!(compute_test_verdicts(&[1, 2, 3], &[(1, 7), (2, 8)]), all(&[1, 2], Verdict::Undecided));
        assert_eq!(compute_test_verdicts(&[1, 2, 3], &[(1, 7), (2, 8), (3, 9)]), all(&[1, 2, 3], Verdict::Undecided));
        assert_eq!(compute_test_verdicts(&[1, 2, 3], &[(1, 7)]), BTreeMap::new(), "nothing was compared");
    }
}
