//! Election safety: only one leader commits in each term. (Our Raft orders leaders by term and member id, so two may
//! lead one after the other in a term. The first has then committed nothing.)

use std::collections::BTreeMap;
use tenure_model::LogPosition;

#[derive(Debug, Default)]
pub(crate) struct ElectionSafety {
    leader_by_term: BTreeMap<u64, u64>,
}

impl ElectionSafety {
    pub(crate) fn check_commit(&mut self, at: LogPosition) -> Option<String> {
        let first = *self.leader_by_term.entry(at.term).or_insert(at.node);
        let LogPosition { term, node, index } = at;
        (first != node)
            .then(|| format!("election: members {first} and {node} both committed in term {term} (entry {index})"))
    }

    pub(crate) fn term_count(&self) -> usize {
        self.leader_by_term.len()
    }
}
