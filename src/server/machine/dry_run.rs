//! Dry runs: applies a proposal to a private copy of the state to see what it would do.
//!
//! Invariant: a dry run leaves no trace. The copy shares its keys with the live state, whose value cache accounting
//! must not change, so it gets a `ValueCache` that does no accounting.

use crate::machine::read::View;
use crate::machine::state::values::ValueCache;
use crate::machine::writer::Machine;
use crate::model::log::{Outcome, Proposal};
use crate::model::{Fault, RevisionEvents};
use std::sync::Arc;

/// The result of a dry run.
#[derive(Debug)]
pub(crate) struct DryRunOutcome {
    pub(crate) outcome: Outcome,
    /// The events that the proposal would produce.
    pub(crate) events: Vec<RevisionEvents>,
}

impl View {
    /// Applies a proposal as a dry run, at `wall_ms` or the current log time, whichever is later.
    ///
    /// # Errors
    /// A fault of the block store.
    pub(crate) fn simulate(&self, proposal: &Proposal, wall_ms: u64) -> Result<DryRunOutcome, Fault> {
        let mut root = (*self.root).clone();
        root.numbers.now_ms = root.numbers.now_ms.max(wall_ms);
        root.values = Arc::new(ValueCache::new_untracked(Arc::clone(&root.values.store)));
        let mut machine = Machine::from_root(root);
        let mut events = Vec::new();
        if let Some(scope) = &self.scope {
            machine.root.numbers.feature_level = scope.cluster.feature_level;
        }
        let outcome = machine.apply_proposal(self.scope.as_ref(), proposal, &mut events)?;
        Ok(DryRunOutcome { outcome, events })
    }
}
