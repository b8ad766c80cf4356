//! Monotonic revisions: the revision that a member shows to stale readers never decreases, even across restarts.

use std::collections::BTreeMap;
use tenure_model::Revision;
use tenure_raft::MemberId;

#[derive(Debug, Default)]
pub(crate) struct MemberRevisions {
    highest_reported: BTreeMap<MemberId, Revision>,
}

impl MemberRevisions {
    pub(crate) fn check_monotonic(&mut self, member: MemberId, revision: Revision) -> Option<String> {
        let shown = self.highest_reported.entry(member).or_insert(revision);
        let before = std::mem::replace(shown, revision.max(*shown));
        (revision < before).then(|| format!("revisions: member {member} showed {before} and then {revision}"))
    }
}
