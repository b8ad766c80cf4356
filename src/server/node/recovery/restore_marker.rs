//! The file that says which backup a data directory was restored from, and whether it belongs to a cluster yet.
//!
//! Invariant: the decision to found or to join is saved before anything else in the directory changes, and carrying it
//! out can be repeated. A crash therefore leaves the directory undecided, or the next start finishes the work. It must
//! not know how members reach that decision.

use crate::data_dir::identity::{DataDir, Identity};
use crate::data_dir::member_key::Met;
use crate::data_dir::permissions::RESTORE_MARKER;
use crate::data_dir::private_files;
use crate::data_dir::stores;
use crate::error::{NodeError, io_error, setting_error};
use crate::join::secret::{Proof, Secret};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tenure_model::codec;
use tenure_raft::{Member, MemberId, write_initial_voters};

const FORMAT: u8 = 1;

/// What a directory was restored from. Directories with the same origin belong in one cluster.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// A hash of the backup's state and the restore's options. Members use it as a shared secret to prove that they
    /// restored the same backup, so it is never sent.
    pub(crate) secret: [u8; 32],
    /// Describes the backup in messages.
    pub(crate) label: String,
    pub(crate) is_auth_enabled: bool,
    /// The restore's `--initial-cluster`, by name and peer URL. Empty without that flag.
    pub(crate) voters: Vec<(String, String)>,
}

impl Origin {
    /// Creates a proof of this origin that is valid only for the member with this key.
    pub(crate) fn create_proof(&self, key: u128) -> Option<Proof> {
        Secret::from_digest(self.secret).create_proof(key, key)
    }

    pub(crate) fn verify_proof(&self, proof: Option<Proof>, key: u128) -> bool {
        Secret::from_digest(self.secret).verify_proof(proof, key, key)
    }
}

/// Another member that the restore or the settings name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Contact {
    /// `None` for a URL from `--join`.
    pub(crate) name: Option<String>,
    pub(crate) url: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Phase {
    Undecided,
    /// This member's copy of the state becomes the cluster's.
    Founding {
        founder: MemberId,
        voters: BTreeMap<MemberId, Member>,
    },
    /// This member drops its copy and gets the state from the leader, like any newcomer.
    Joining {
        identity: Identity,
        met: Met,
    },
    Settled,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RestoreMarker {
    pub(crate) origin: Origin,
    pub(crate) phase: Phase,
    /// Members that have not been seen in this member's cluster yet.
    pub(super) awaited: Vec<Contact>,
}

impl RestoreMarker {
    pub(crate) fn new(origin: Origin) -> Self {
        Self { origin, phase: Phase::Undecided, awaited: Vec::new() }
    }

    /// Reads the marker, if there is one, and finishes what a crash interrupted. Call it before using the identity.
    pub(crate) fn load(data: &DataDir) -> Result<Option<Self>, NodeError> {
        let path = data.root.join(RESTORE_MARKER);
        let read =
            private_files::read(&path, &data.keyring).map_err(io_error(format!("read {}", path.display()), ""))?;
        let Some(bytes) = read else { return Ok(None) };
        let marker = bytes.strip_prefix(&[FORMAT]).and_then(|bytes| codec::decode::<Self>(RESTORE_MARKER, bytes).ok());
        let mut marker = marker.ok_or_else(|| {
            let hint = "delete that file if this member has served since its restore; otherwise restore it again";
            setting_error(format!("{} is damaged, or from a later release\nhint: {hint}", path.display()))
        })?;
        marker.apply_decision(data)?;
        Ok(Some(marker))
    }

    pub(crate) fn save(&self, data: &DataDir) -> Result<(), NodeError> {
        let bytes = [vec![FORMAT], codec::encode(self)?].concat();
        let path = data.root.join(RESTORE_MARKER);
        private_files::write(&path, &data.keyring, &bytes).map_err(io_error(format!("write {}", path.display()), ""))
    }

    /// Carries out a decision that has been saved.
    pub(crate) fn apply_decision(&mut self, data: &DataDir) -> Result<(), NodeError> {
        match &self.phase {
            Phase::Undecided | Phase::Settled => return Ok(()),
            Phase::Founding { founder, voters } => {
                stores::with_offline_log(data, |wal| write_initial_voters(wal, *founder, voters.clone()))?
            }
            Phase::Joining { identity, met } => {
                data.discard_state()?;
                met.save(&data.root)?;
                data.save(identity)?;
            }
        }
        self.phase = Phase::Settled;
        self.save(data)
    }

    pub(crate) fn is_undecided(&self) -> bool {
        matches!(self.phase, Phase::Undecided)
    }

    pub(crate) fn is_awaiting_member(&self, name: &str) -> bool {
        self.awaited.iter().any(|contact| contact.name.as_deref() == Some(name))
    }

    /// Returns the peer URL that the restore's `--initial-cluster` gave to this member.
    pub(crate) fn voter_url(&self, name: &str) -> Option<&String> {
        self.origin.voters.iter().find(|(voter, _)| voter == name).map(|(_, url)| url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::SeededEntropy;

    #[test]
    fn a_join_that_a_crash_interrupted_is_finished_once() {
        let (dir, entropy) = (tempfile::tempdir().unwrap(), SeededEntropy::new(1));
        let data = DataDir::open(dir.path()).unwrap();
        let identity = Identity { cluster_id: 7, ..data.load_or_create_identity(&entropy).unwrap() };
        let origin = Origin { secret: [1; 32], label: String::new(), is_auth_enabled: false, voters: Vec::new() };
        let phase = Phase::Joining { identity: identity.clone(), met: Met::default() };
        RestoreMarker { phase, ..RestoreMarker::new(origin) }.save(&data).unwrap();
        // The crash came between the two copies of the identity.
        std::fs::write(data.wal().join("IDENTITY"), serde_json::to_vec(&identity).unwrap()).unwrap();
        let state = data.snapshot().join("state");
        for is_kept in [false, true] {
            std::fs::write(&state, "").unwrap();
            assert!(!RestoreMarker::load(&data).unwrap().unwrap().is_undecided());
            assert_eq!((data.load_or_create_identity(&entropy).unwrap(), state.exists()), (identity.clone(), is_kept));
        }
    }
}
