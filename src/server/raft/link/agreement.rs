//! Tracks whether this member's state matches the majority's, based on comparisons of state hashes.

use crate::raft::protocol::message::Verdict;
use crate::raft::protocol::types::MemberId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::watch;

/// Whether this member's state is known to have diverged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DivergenceStatus {
    /// No divergence has been detected.
    Sound,
    /// The members' states differ, and none of them has a majority.
    Undecided,
    /// A majority has a different state.
    Outvoted,
    /// This member was outvoted and has installed a peer's state, or it restarted while its state was suspect. A
    /// comparison has yet to confirm the state.
    Rebuilt,
}

impl DivergenceStatus {
    /// Whether clients may see the state.
    #[must_use]
    pub fn may_serve(self) -> bool {
        matches!(self, Self::Sound | Self::Undecided)
    }

    #[must_use]
    pub fn may_write(self) -> bool {
        self == Self::Sound
    }

    fn with_verdict(self, verdict: &Verdict) -> Self {
        match (verdict, self) {
            (Verdict::Agreed { .. }, _) => Self::Sound,
            (Verdict::Outvoted { .. }, _) => Self::Outvoted,
            (Verdict::Undecided, Self::Sound) => Self::Undecided,
            // `Undecided` allows reads, so a member that was outvoted or rebuilt would serve a state that no majority
            // has confirmed.
            (Verdict::Undecided, other) => other,
        }
    }
}

/// The results of the state comparisons for this member.
#[derive(Debug)]
pub(crate) struct Agreement {
    status: watch::Sender<DivergenceStatus>,
    findings: Mutex<Findings>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    /// The last log index at which this member's state matched the majority's.
    pub(crate) agreed_index: u64,
    pub(crate) majority_members: Vec<MemberId>,
}

impl Agreement {
    pub(crate) fn new(suspect: bool) -> Self {
        let standing = if suspect { DivergenceStatus::Rebuilt } else { DivergenceStatus::Sound };
        Self { status: watch::Sender::new(standing), findings: Mutex::default() }
    }

    pub(crate) fn divergence_status(&self) -> DivergenceStatus {
        *self.status.borrow()
    }

    pub(crate) fn watch_status(&self) -> watch::Receiver<DivergenceStatus> {
        self.status.subscribe()
    }

    pub(crate) fn findings(&self) -> Findings {
        self.findings.lock().clone()
    }

    /// Records that this member has installed a peer's state.
    pub(crate) fn mark_rebuilt(&self) {
        self.status.send_replace(DivergenceStatus::Rebuilt);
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

        let before = self.divergence_status();
        let after = before.with_verdict(verdict);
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
        self.status.send_replace(after);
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

    #[test]
    fn only_an_agreed_verdict_clears_suspected_divergence() {
        let outvoted = Verdict::Outvoted { sound: vec![1] };
        for standing in [
            DivergenceStatus::Sound,
            DivergenceStatus::Undecided,
            DivergenceStatus::Outvoted,
            DivergenceStatus::Rebuilt,
        ] {
            assert_eq!(standing.with_verdict(&AGREED), DivergenceStatus::Sound);
            assert_eq!(standing.with_verdict(&outvoted), DivergenceStatus::Outvoted);
        }
        assert_eq!(DivergenceStatus::Sound.with_verdict(&Verdict::Undecided), DivergenceStatus::Undecided);
        assert_eq!(DivergenceStatus::Rebuilt.with_verdict(&Verdict::Undecided), DivergenceStatus::Rebuilt);
        assert_eq!(DivergenceStatus::Outvoted.with_verdict(&Verdict::Undecided), DivergenceStatus::Outvoted);
    }
}
