//! Applying a proposal to a copy of the state that nobody sees: what would become of it now.
//!
//! Invariant: it leaves no trace. The copy shares its keys with the state that is read, whose accounts of what is in
//! memory are not to be touched, so it has values that keep none.

use crate::machine::apply::Outcome;
use crate::machine::read::View;
use crate::machine::state::values::Values;
use crate::machine::writer::Machine;
use crate::model::{Fault, Proposal, RevisionEvents};
use std::sync::Arc;

/// What would come of a proposal.
#[derive(Debug)]
pub struct Trial {
    pub outcome: Outcome,
    /// Of the revision that it would make.
    pub events: Vec<RevisionEvents>,
}

impl View {
    /// The time of its batch would be the wall clock's, unless log time is ahead of that.
    ///
    /// # Errors
    /// A fault of the block store.
    pub fn try_out(&self, proposal: &Proposal, wall_ms: u64) -> Result<Trial, Fault> {
        let mut root = (*self.root).clone();
        root.numbers.now_ms = root.numbers.now_ms.max(wall_ms);
        root.values = Arc::new(Values::apart(Arc::clone(&root.values.store)));
        let mut machine = Machine::from_root(root);
        let mut events = Vec::new();
        if let Some(scope) = &self.scope {
            machine.root.numbers.feature_level = scope.cluster.feature_level;
        }
        let outcome = machine.apply_proposal(self.scope.as_ref(), proposal, &mut events)?;
        Ok(Trial { outcome, events })
    }
}
