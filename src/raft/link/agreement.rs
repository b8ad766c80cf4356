//! Tracks whether this member's state matches the majority's, based on comparisons of state hashes.

use crate::raft::protocol::message::Verdict;
use crate::raft::protocol::types::MemberId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::watch;

/// Whether this member's state is known to have diverged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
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

impl Standing {
    /// Whether clients may see the state.
    #[must_use]
    pub fn may_serve(self) -> bool {
        matches!(self, Self::Sound | Self::Undecided)
    }

    #[must_use]
    pub fn may_write(self) -> bool {
        self == Self::Sound
    }

    fn after(self, verdict: &Verdict) -> Self {
        match (verdict, self) {
            (Verdict::Agreed { .. }, _) => Self::Sound,
            (Verdict::Outvoted { .. }, _) => Self::Outvoted,
            (Verdict::Undecided, Self::Sound) => Self::Undecided,
            (Verdict::Undecided, other) => other,
        }
    }
}

/// The results of the state comparisons for this member.
#[derive(Debug)]
pub(crate) struct Agreement {
    standing: watch::Sender<Standing>,
    known: Mutex<Known>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Known {
    /// The last log index at which this member's state matched the majority's.
    pub(crate) agreed: u64,
    pub(crate) sound: Vec<MemberId>,
}

impl Agreement {
    pub(crate) fn new(suspect: bool) -> Self {
        let standing = if suspect { Standing::Rebuilt } else { Standing::Sound };
        Self { standing: watch::Sender::new(standing), known: Mutex::default() }
    }

    pub(crate) fn standing(&self) -> Standing {
        *self.standing.borrow()
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    pub(crate) fn known(&self) -> Known {
        self.known.lock().clone()
    }

    /// Records that this member has installed a peer's state.
    pub(crate) fn rebuilt(&self) {
        self.standing.send_replace(Standing::Rebuilt);
    }

    pub(crate) fn take(&self, verdict: &Verdict) {
        let mut known = self.known.lock();
        match verdict {
            Verdict::Agreed { at } => known.agreed = known.agreed.max(*at),
            Verdict::Outvoted { sound } => known.sound.clone_from(sound),
            Verdict::Undecided => {}
        }
        let agreed = known.agreed;
        drop(known);
        let before = self.standing();
        let after = before.after(verdict);
        if before == after {
            return;
        }
        match after {
            Standing::Sound => tracing::info!(agreed, "this member's state matches the majority's again"),
            Standing::Undecided => tracing::error!(
                agreed,
                "members have different states and none has a majority: writes are rejected; bring the missing voters \
                 back, or remove the members whose state is wrong"
            ),
            Standing::Outvoted => tracing::error!(
                agreed,
                "this member's state is not the majority's: it stops serving until it is rebuilt from a peer"
            ),
            Standing::Rebuilt => {}
        }
        self.standing.send_replace(after);
    }
}

/// Compares the members' hashes at one log position and returns a verdict per member. Members that are missing from the
/// result get no verdict.
pub(crate) fn judge(
    at: u64,
    voters: &BTreeSet<MemberId>,
    hashes: &BTreeMap<MemberId, u128>,
) -> BTreeMap<MemberId, Verdict> {
    let mut groups: BTreeMap<u128, BTreeSet<MemberId>> = BTreeMap::new();
    for (id, hash) in hashes {
        groups.entry(*hash).or_default().insert(*id);
    }
    let majority = groups.values().find(|group| group.intersection(voters).count() > voters.len() / 2);
    let verdict = |id: &MemberId| match majority {
        Some(group) if group.contains(id) => Some(Verdict::Agreed { at }),
        Some(group) => Some(Verdict::Outvoted { sound: group.iter().copied().collect() }),
        None if groups.len() > 1 => Some(Verdict::Undecided),
        None => None,
    };
    hashes.keys().filter_map(|id| Some((*id, verdict(id)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(voters: &[MemberId], hashes: &[(MemberId, u128)]) -> BTreeMap<MemberId, Verdict> {
        judge(9, &voters.iter().copied().collect(), &hashes.iter().copied().collect())
    }

    const AGREED: Verdict = Verdict::Agreed { at: 9 };

    #[test]
    fn the_majority_of_the_voters_is_right() {
        let outvoted = |sound: &[MemberId]| Verdict::Outvoted { sound: sound.to_vec() };
        let verdicts = judged(&[1, 2, 3], &[(1, 7), (2, 8), (3, 7)]);
        assert_eq!(verdicts, [(1, AGREED), (2, outvoted(&[1, 3])), (3, AGREED)].into());
        // The leader's hash counts no more than any other, and learners have no vote.
        let verdicts = judged(&[1, 2, 3], &[(1, 7), (2, 8), (3, 8), (4, 7)]);
        assert_eq!(verdicts, [(1, outvoted(&[2, 3])), (2, AGREED), (3, AGREED), (4, outvoted(&[2, 3]))].into());
        assert_eq!(judged(&[1], &[(1, 7), (2, 8)])[&2], outvoted(&[1]));
    }

    #[test]
    fn without_a_majority_nobody_is() {
        let all = |ids: &[MemberId], verdict: Verdict| ids.iter().map(|id| (*id, verdict.clone())).collect();
        assert_eq!(judged(&[1, 2], &[(1, 7), (2, 8)]), all(&[1, 2], Verdict::Undecided));
        assert_eq!(judged(&[1, 2, 3], &[(1, 7), (2, 8)]), all(&[1, 2], Verdict::Undecided));
        assert_eq!(judged(&[1, 2, 3], &[(1, 7), (2, 8), (3, 9)]), all(&[1, 2, 3], Verdict::Undecided));
        assert_eq!(judged(&[1, 2, 3], &[(1, 7)]), BTreeMap::new(), "nothing was compared");
    }

    #[test]
    fn only_agreement_clears_a_member() {
        let outvoted = Verdict::Outvoted { sound: vec![1] };
        for standing in [Standing::Sound, Standing::Undecided, Standing::Outvoted, Standing::Rebuilt] {
            assert_eq!(standing.after(&AGREED), Standing::Sound);
            assert_eq!(standing.after(&outvoted), Standing::Outvoted);
        }
        assert_eq!(Standing::Sound.after(&Verdict::Undecided), Standing::Undecided);
        assert_eq!(Standing::Rebuilt.after(&Verdict::Undecided), Standing::Rebuilt);
        assert_eq!(Standing::Outvoted.after(&Verdict::Undecided), Standing::Outvoted);
    }
}
