//! The vote as it is stored. It carries the limit on further votes, so that both have the same two copies.

use crate::protocol::types::Vote;
use crate::protocol::wire;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tenure_model::codec::Since;
use tenure_model::{Fault, LogPosition, codec};

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct StoredVote {
    #[serde(with = "wire")]
    pub vote: Vote,
    /// Set while damage has cost the log entries: no entry that this member acknowledged comes after this position.
    /// It is a bound, and need not name an entry: a number that damage hides is `u64::MAX`.
    ///
    /// It is set at any feature level. An earlier release then refuses the log, which is right, because it would vote as
    /// though it had never had those entries.
    #[serde(with = "Since::<7>")]
    pub(crate) lost_up_to: Option<LogPosition>,
}

impl StoredVote {
    pub(crate) fn decode(bytes: Option<&Bytes>) -> Result<Option<Self>, Fault> {
        bytes.map(|bytes| codec::decode("vote", bytes)).transpose()
    }

    pub(crate) fn encode(&self) -> Result<Bytes, Fault> {
        codec::encode(self).map(Bytes::from)
    }
}
