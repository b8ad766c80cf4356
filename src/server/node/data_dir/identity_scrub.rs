//! Writes the identity files and the member's keys again if they are damaged while the member runs. It must not know
//! when the scrub runs.

use super::identity::{self, DataDir};
use super::keys::MemberKeys;
use super::member_key;
use super::permissions::GROUPS_DIR;
use std::fmt::Display;
use std::sync::{Arc, Weak};
use tenure_model::group::GroupId;
use tenure_net::tls::MemberKey;
use tenure_raft::MendFiles;

#[derive(Debug)]
pub(crate) struct IdentityFiles {
    /// Weak, so that the directory's lock goes with the member.
    pub(crate) data: Weak<DataDir>,
    pub(crate) key: Arc<MemberKey>,
    pub(crate) keys: Arc<MemberKeys>,
}

impl MendFiles for IdentityFiles {
    fn mend(&self) -> u64 {
        let Some(data) = self.data.upgrade().filter(|data| data.is_still_at_its_path()) else { return 0 };
        let groups = std::fs::read_dir(data.root.join(GROUPS_DIR)).into_iter().flatten().flatten();
        let replicas = groups.filter(|dir| dir.file_name().to_string_lossy().parse::<GroupId>().is_ok());
        count(data.mend_identity())
            + count(member_key::store_key(&data.root, &data.keyring, &self.key))
            + count(self.keys.mend())
            + replicas.map(|dir| count(identity::mend_from_other_copy(&dir.path()))).sum::<u64>()
    }
}

fn count(was_mended: Result<bool, impl Display>) -> u64 {
    was_mended
        .inspect_err(|error| tracing::error!(%error, "failed to check or mend a file of the identity"))
        .is_ok_and(|was| was)
        .into()
}
