//! A state that was loaded from a file and is about to replace the current one.

use crate::protocol::types::{StoredMembership, to_log_id};
use crate::protocol::wire;
use std::sync::Arc;
use tenure_machine::Machines;
use tenure_model::log::Batch;
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, NamespaceId};
use tenure_storage::blocks::BlockStore;

/// The digest of a staged backup's file.
pub(crate) type Digest = [u8; 32];

/// A staged backup, and where it is to be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RestoreTarget {
    /// The namespace to replace. `default` stands for all namespaces.
    pub namespace: NamespaceId,
    pub digest: Digest,
}

impl RestoreTarget {
    /// Returns the backup that a batch restores, if any.
    pub(crate) fn from_batch(batch: &Batch) -> Option<Self> {
        batch.find_restore().map(|(namespace, restore)| Self { namespace, digest: restore.digest })
    }

    /// The namespace to restore, unless all are restored.
    pub(crate) fn single_namespace(self) -> Option<NamespaceId> {
        (self.namespace != DEFAULT_ID).then_some(self.namespace)
    }
}

/// Makes an empty block store over a fresh engine.
pub type NewStore = Arc<dyn Fn() -> Result<Arc<BlockStore>, Fault> + Send + Sync>;

/// The factory and options for creating an empty state machine.
#[derive(Clone)]
pub(crate) struct MachineFactory {
    pub new_store: NewStore,
    pub machine: tenure_machine::Options,
}

/// A machine and the block store under it.
pub(crate) struct Restored {
    pub machine: Machines,
    pub store: Arc<BlockStore>,
}

/// A staged backup that is loaded next to the current state, if any.
pub(crate) type PreparedBackup = Option<(RestoreTarget, Restored)>;

/// Returns the last membership that the machine applied, as openraft's type.
pub(crate) fn decode_membership(machine: &Machines) -> Result<StoredMembership, Fault> {
    match machine.membership() {
        Some((at, bytes)) => {
            let membership = wire::decode("membership", &bytes)?;
            Ok(StoredMembership::new(at.map(to_log_id), membership))
        }
        None => Ok(StoredMembership::default()),
    }
}
