//! This member's key, of which it has two copies, and the peers that it knows while it has no membership.
//!
//! Invariant: the key is generated once and never leaves the directory. It is not in the log, snapshots or backups.

use super::permissions::{KEY_COPY_FILE, KEY_FILE, PEERS_FILE};
use super::private_files;
use crate::error::{NodeError, setting_error};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_machine::levels;
use tenure_model::codec;
use tenure_net::tls::{MemberKey, TlsError};
use tenure_peer::{Introduction, JoinTimeKeys};
use tenure_raft::{Change, Consensus, Incarnation, Member, MemberId};
use tenure_storage::disk::is_host_error;
use tenure_storage::encryption::Keyring;

/// Timeout for the membership change that registers the key.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(2_500);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Loads this member's key from either copy, or generates it if there is none.
pub(crate) fn load_or_generate_key(data_dir: &Path, keys: &Keyring) -> Result<Arc<MemberKey>, NodeError> {
    let key = match (read_key(&data_dir.join(KEY_FILE), keys), read_key(&data_dir.join(KEY_COPY_FILE), keys)) {
        (Ok(Some(key)), _) | (_, Ok(Some(key))) => {
            // One copy is enough to start with, as on a full disk.
            if let Err(error) = store_key(data_dir, keys, &key) {
                tracing::warn!(%error, "failed to write a second copy of this member's key");
            }
            Ok(key)
        }
        (Err(error), _) | (_, Err(error)) => {
            for path in [KEY_FILE, KEY_COPY_FILE].map(|name| data_dir.join(name)) {
                if let Some(error) = private_files::read(&path, keys).err().filter(is_host_error) {
                    return Err(setting_error(TlsError::for_file(&path, error).to_string()));
                }
            }
            let hint = "replace this member with `tenure member replace`. If it is the only one, run `tenure recover`";
            return Err(setting_error(format!("{error}, and there is no intact copy\nhint: {hint}")));
        }
        (Ok(None), Ok(None)) => MemberKey::generate_pem()
            .and_then(|text| MemberKey::from_pem(&text))
            .and_then(|key| store_key(data_dir, keys, &key).map(|_| key)),
    };
    key.map(Arc::new).map_err(|error| setting_error(error.to_string()))
}

/// The file needs no checksum: it also has the public key, and is refused unless the two keys fit.
fn read_key(path: &Path, keys: &Keyring) -> Result<Option<MemberKey>, TlsError> {
    let text = private_files::read(path, keys).map_err(|error| TlsError::for_file(path, error))?;
    text.map(|text| {
        MemberKey::from_pem(&String::from_utf8_lossy(&text)).map_err(|error| TlsError::for_file(path, error))
    })
    .transpose()
}

/// Writes the copies that are missing or damaged. Returns whether there were any.
pub(super) fn store_key(data_dir: &Path, keys: &Keyring, key: &MemberKey) -> Result<bool, TlsError> {
    let mut has_written = false;
    for path in [KEY_FILE, KEY_COPY_FILE].map(|name| data_dir.join(name)) {
        match read_key(&path, keys) {
            // If it is another key, somebody has replaced one file, and this may be the last copy of the right one.
            Ok(Some(_)) => continue,
            Ok(None) => {}
            Err(error) => tracing::error!(%error, "could not read a copy of this member's key, and writes it again"),
        }
        private_files::write(&path, keys, key.to_pem().as_bytes()).map_err(|error| TlsError::for_file(&path, error))?;
        has_written = true;
    }
    Ok(has_written)
}

/// The peer information that a member received when it entered its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Met {
    /// The hashes of the other members' keys. From an adoption until the log arrives, the founder's is the last.
    pub(crate) members: Vec<u128>,
    /// The endorsements that prove this member's membership to others. An adopted member has none.
    pub(crate) introduction: String,
}

impl Met {
    pub(crate) fn load(data_dir: &Path) -> Result<Self, NodeError> {
        match std::fs::read(data_dir.join(PEERS_FILE)) {
            Ok(bytes) => Ok(codec::decode("the file `peers`", &bytes)?),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(setting_error(TlsError::for_file(&data_dir.join(PEERS_FILE), error).to_string())),
        }
    }

    pub(crate) fn save(&self, data_dir: &Path) -> Result<(), NodeError> {
        let path = data_dir.join(PEERS_FILE);
        private_files::write(&path, &Keyring::default(), &codec::encode(self)?)
            .map_err(|error| setting_error(TlsError::for_file(&path, error).to_string()))
    }

    pub(crate) fn known_member_keys(&self) -> JoinTimeKeys {
        JoinTimeKeys(self.members.clone())
    }

    pub(crate) fn parse_introduction(&self) -> Introduction {
        Introduction::from_base64(&self.introduction).unwrap_or_default()
    }
}

/// Keeps the members' keys in the file `peers` current. If damage costs this member its log, it recognises them by those.
pub(crate) async fn record_member_keys(consensus: Consensus, data_dir: PathBuf, met: Met, tasks: TaskSet) {
    let record = |members: BTreeMap<MemberId, Member>| {
        let keys = members.values().filter_map(|member| member.incarnation.key_hash()).collect();
        let (met, data_dir, tasks) = (Met { members: keys, ..met.clone() }, data_dir.clone(), tasks.clone());
        let is_due = met.members.len() > 1 && consensus.roster().get(consensus.state().id).is_some();
        let save = move || (Met::load(&data_dir).ok().as_ref() != Some(&met)).then(|| met.save(&data_dir));
        async move {
            if is_due && let Some(Err(error)) = tasks.run_blocking(save).await.flatten() {
                tracing::warn!(%error, "failed to record the other members' keys");
            }
        }
    };
    consensus.roster().follow(record).await;
}

/// Registers this member's key in the membership, once the cluster is at the baseline level. Retries until it is registered.
pub(crate) async fn register_member_key(consensus: Consensus, id: MemberId, own: Incarnation) {
    loop {
        let members = consensus.roster().list();
        if let Some(known) = members.get(&id).map(|member| member.incarnation) {
            if known.is_same_directory(own) {
                return;
            }
            if known.key_hash().is_some() && members.len() > 1 {
                let hint = "put its peer.key back (see peer.key.copy), or remove the member and add it again with an empty data directory";
                tracing::error!("this member is registered with a different TLS key, so its peers reject it: {hint}");
                return;
            }
            let has_baseline_level = consensus.reader().view().feature_level() >= levels::BASELINE;
            let change = Change::Rekey { id, from: known, to: own };
            if has_baseline_level && consensus.membership().change(change, CHANGE_TIMEOUT).await.is_ok() {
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
    fn key_is_generated_once_and_either_copy_will_do() {
        let dir = tempfile::tempdir().unwrap();
        let first = load_or_generate_key(dir.path(), &Keyring::default()).unwrap().hash();
        assert_eq!(load_or_generate_key(dir.path(), &Keyring::default()).unwrap().hash(), first);
        let paths = [KEY_FILE, KEY_COPY_FILE].map(|name| dir.path().join(name));
        let text = std::fs::read(&paths[0]).unwrap();
        for at in 0..text.len() {
            let mut damaged = text.clone();
            damaged[at] ^= 1;
            std::fs::write(&paths[0], damaged).unwrap();
            assert_eq!(load_or_generate_key(dir.path(), &Keyring::default()).unwrap().hash(), first, "byte {at}");
        }
        for path in &paths {
            std::fs::remove_file(path).unwrap();
            assert_eq!(load_or_generate_key(dir.path(), &Keyring::default()).unwrap().hash(), first);
        }
        paths.iter().for_each(|path| std::fs::write(path, "no key").unwrap());
        let refused = load_or_generate_key(dir.path(), &Keyring::default()).unwrap_err().to_string();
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
