//! Two files in the data directory: this member's key, and the peers that it knows before it has a membership.
//!
//! Invariant: the key is generated once and never leaves the directory. It is not in the log, snapshots or backups.

use super::permissions::{KEY_FILE, PEERS_FILE};
use crate::machine::OWNERS_FEATURE_LEVEL;
use crate::model::codec;
use crate::net::tls::{MemberKey, TlsError};
use crate::node::error::{NodeError, setting_error};
use crate::node::ports::certificates::write_private_file;
use crate::peer::{Introduction, JoinTimeKeys};
use crate::raft::{Change, Consensus, Incarnation, MemberId};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Timeout for the membership change that registers the key.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(2_500);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Loads this member's key, or generates it if there is none.
pub(in crate::node) fn load_or_generate_key(data_dir: &Path) -> Result<Arc<MemberKey>, NodeError> {
    let path = data_dir.join(KEY_FILE);
    let failed = |error: TlsError| setting_error(error.to_string());
    let text = match std::fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let text = MemberKey::generate_pem().map_err(failed)?;
            write_private_file(&path, &text).map_err(failed)?;
            text
        }
        Err(error) => return Err(failed(TlsError::for_file(&path, error))),
    };
    MemberKey::from_pem(&text).map(Arc::new).map_err(|error| failed(TlsError::for_file(&path, error)))
}

/// The peer information that a member received when it entered its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::node) struct Met {
    /// The hashes of the other members' keys. After an adoption, the founder's is the last.
    pub(in crate::node) members: Vec<u128>,
    /// The endorsements that prove this member's membership to others. An adopted member has none.
    pub(in crate::node) introduction: String,
}

impl Met {
    pub(in crate::node) fn load(data_dir: &Path) -> Result<Self, NodeError> {
        match std::fs::read(data_dir.join(PEERS_FILE)) {
            Ok(bytes) => Ok(codec::decode("the file `peers`", &bytes)?),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(setting_error(TlsError::for_file(&data_dir.join(PEERS_FILE), error).to_string())),
        }
    }

    pub(in crate::node) fn save(&self, data_dir: &Path) -> Result<(), NodeError> {
        write_private_file(&data_dir.join(PEERS_FILE), codec::encode(self)?)
            .map_err(|error| setting_error(error.to_string()))
    }

    pub(in crate::node) fn known_member_keys(&self) -> JoinTimeKeys {
        JoinTimeKeys(self.members.clone())
    }

    pub(in crate::node) fn parse_introduction(&self) -> Introduction {
        Introduction::from_base64(&self.introduction).unwrap_or_default()
    }
}

/// Registers this member's key in the membership, as soon as all members support keys. Retries until it is registered.
pub(in crate::node) async fn register_member_key(consensus: Consensus, id: MemberId, own: Incarnation) {
    loop {
        let members = consensus.roster().list();
        if let Some(known) = members.get(&id).map(|member| member.incarnation) {
            if known.is_same_directory(own) {
                return;
            }
            if known.key_hash().is_some() && members.len() > 1 {
                let hint = "put its peer.key back, or remove the member and add it again with an empty data directory";
                tracing::error!("this member is registered with a different TLS key, so its peers reject it: {hint}");
                return;
            }
            let all_can = consensus.reader().view().feature_level() >= OWNERS_FEATURE_LEVEL;
            let change = Change::Rekey { id, from: known, to: own };
            if all_can && consensus.membership().change(change, CHANGE_TIMEOUT).await.is_ok() {
                tracing::info!("the other members now identify this member by its key");
                return;
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_generated_once_and_an_invalid_file_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let first = load_or_generate_key(dir.path()).unwrap().hash();
        assert_eq!(load_or_generate_key(dir.path()).unwrap().hash(), first);
        std::fs::write(dir.path().join(KEY_FILE), "no key").unwrap();
        let refused = load_or_generate_key(dir.path()).unwrap_err().to_string();
        assert!(refused.contains("peer.key: this is not a member key"), "{refused}");
    }

    #[test]
    fn peers_file_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Met::load(dir.path()).unwrap(), Met::default());
        let met = Met { members: vec![1, u128::MAX], introduction: "abc".to_owned() };
        met.save(dir.path()).unwrap();
        assert_eq!(Met::load(dir.path()).unwrap(), met);
    }
}
