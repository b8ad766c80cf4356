//! A state that was loaded from a file and is about to replace the current one.

use crate::machine::{self, LeasePolicy, Machines, find_adoption, find_takeover};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{Batch, Command, Fault, NamespaceId, Proposal, codec};
use crate::raft::protocol::types::{StoredMembership, to_log_id};
use crate::storage::blocks::BlockStore;
use std::sync::Arc;

/// The digest of a staged backup's file.
pub(crate) type Digest = [u8; 32];

/// A staged backup, and where it is to be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RestoreTarget {
    /// The namespace to replace. `default` stands for all namespaces.
    pub(crate) namespace: NamespaceId,
    pub(crate) digest: Digest,
}

impl RestoreTarget {
    /// The namespace to restore, unless all are restored.
    pub(crate) fn single_namespace(self) -> Option<NamespaceId> {
        (self.namespace != DEFAULT_ID).then_some(self.namespace)
    }
}

/// Makes an empty block store over a fresh engine.
pub type NewStore = Arc<dyn Fn() -> Result<Arc<BlockStore>, Fault> + Send + Sync>;

/// The factory and options for creating an empty state machine.
pub(crate) struct MachineFactory {
    pub(crate) new_store: NewStore,
    pub(crate) machine: machine::Options,
}

/// A machine and the block store under it.
pub(crate) struct Restored {
    pub(crate) machine: Machines,
    pub(crate) store: Arc<BlockStore>,
}

/// Returns the backup that a batch restores, if any. Only a lease policy, an adoption or a takeover may follow the
/// restore command in its batch.
pub(crate) fn find_restore_target(batch: &Batch) -> Option<RestoreTarget> {
    let (Proposal { command, .. }, rest) = batch.proposals.split_first()?;
    let inner = if let Command::In { command, .. } = command { command } else { command };
    let Command::Restore { digest } = *inner else { return None };
    let is_alone = rest.is_empty()
        || LeasePolicy::from_batch(batch) == LeasePolicy::Keep
        || find_adoption(batch).or_else(|| find_takeover(batch)).is_some();
    is_alone.then_some(RestoreTarget { namespace: command.namespace(), digest })
}

/// A staged backup that is loaded next to the current state, if any.
pub(crate) type PreparedBackup = Option<(RestoreTarget, Restored)>;

/// Returns the last membership that the machine applied, as openraft's type.
pub(crate) fn decode_membership(machine: &Machines) -> Result<StoredMembership, Fault> {
    match machine.membership() {
        Some((at, bytes)) => {
            let membership = codec::decode("membership", &bytes)?;
            Ok(StoredMembership::new(at.map(to_log_id), membership))
        }
        None => Ok(StoredMembership::default()),
    }
}
