//! Election safety: only one leader commits in each term. (Our Raft orders leaders by term and member id, so two may
//! lead one after the other in a term. The first has then committed nothing.)

use std::collections::BTreeMap;
use tenure::model::LogPosition;

#[derive(Debug, Default)]
pub(crate) struct Election {
    committed: BTreeMap<u64, u64>,
}

impl Election {
    pub(crate) fn committed(&mut self, at: LogPosition) -> Option<String> {
        let first = *self.committed.entry(at.term).or_insert(at.node);
        let LogPosition { term, node, index } = at;
        (first != node)
            .then(|| format!("election: members {first} and {node} both committed in term {term} (entry {index})"))
    }

    pub(crate) fn terms(&self) -> usize {
        self.committed.len()
    }
}
