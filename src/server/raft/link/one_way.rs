//! Keeps track of links on which the leader reaches a follower, but the follower's own calls do not reach the leader.
//!
//! Raft does not notice those, because only the leader calls. The follower says so in its responses to heartbeats.

use crate::raft::protocol::types::MemberId;
use parking_lot::Mutex;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(crate) struct OneWayLinks {
    /// On a follower: the term whose leader it cannot reach.
    pub(crate) unreached_term: Mutex<Option<u64>>,
    /// On the leader: the members that have said since the last look that they cannot reach it.
    pub(crate) reported_by: Mutex<BTreeSet<MemberId>>,
}
