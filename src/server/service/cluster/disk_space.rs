//! Decides whether the cluster has disk space to grow. It does while a majority of the voters is reachable and has
//! room.
//!
//! Only members whose disk is low do anything. Each counts the voters with room and reports the result to all others,
//! so that a write gets the same answer everywhere. It must not measure the disk, and apply never depends on it.

use crate::model::group::GROUP_0;
use crate::model::{Rejection, codec};
use crate::raft::member_of_replica;
use crate::service::questions::{Question, Room};
use crate::service::{Disk, DiskSpace, Service};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

const REPORT_INTERVAL: Duration = Duration::from_millis(250);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a report stays valid. This outlasts a round in which both calls time out.
const REPORT_TTL: Duration = Duration::from_secs(4);

/// How much more data a member can take.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Headroom {
    /// The free space above the reserve.
    pub(crate) disk_bytes: u64,
    pub(crate) memory_bytes: Option<u64>,
}

#[derive(Debug, Default)]
pub(in crate::service) struct DiskState {
    is_low: AtomicBool,
    /// The size of the data directory.
    used_bytes: AtomicU64,
    space: Mutex<Option<DiskSpace>>,
    headroom: Mutex<Option<Headroom>>,
    /// The last report of each member whose disk is low, and when that report expires.
    reports: Mutex<BTreeMap<u64, (Room, Duration)>>,
}

/// Reports to the other members while this member's disk is low. Runs until stopped.
pub(crate) async fn run(service: Service) {
    let (member, mut reported) = (service.core.member().id, Room::Enough);
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        let now = service.core.parts().clock.monotonic();
        service.disk().state.reports.lock().retain(|_, (_, ends)| *ends > now);
        let room = if service.disk().is_low() { service.disk().check_quorum_has_space().await } else { Room::Enough };
        if std::mem::replace(&mut reported, room) == Room::Enough && room == Room::Enough {
            continue;
        }
        service.disk().record_member_report(member, room);
        if let Ok(report) = codec::encode(&Question::Room { member, room }) {
            service.core.parts().consensus.questions().ask_others(report.into(), ASK_TIMEOUT).await;
        }
    }
}

impl Disk<'_> {
    /// Records the latest measurement: whether the disk is nearly full, its space, and the data directory's size.
    pub fn note_usage(self, low: bool, space: DiskSpace, used_bytes: u64) {
        *self.state.space.lock() = Some(space);
        let was = self.state.is_low.swap(low, Ordering::Relaxed);
        self.state.used_bytes.store(used_bytes, Ordering::Relaxed);
        self.core.parts().consensus.roster().set_db_bytes(used_bytes);
        if low && !was {
            tracing::warn!(
                "the disk is nearly full: writes that grow the store are rejected unless most voters have space"
            );
        } else if was && !low {
            tracing::info!("the disk has enough free space again");
        }
    }

    pub(in crate::service) fn is_low(self) -> bool {
        self.state.is_low.load(Ordering::Relaxed)
    }

    pub(in crate::service) fn record_member_report(self, member: u64, room: Room) {
        let mut reports = self.state.reports.lock();
        match room {
            Room::Enough => reports.remove(&member),
            _ => reports.insert(member, (room, self.core.parts().clock.monotonic() + REPORT_TTL)),
        };
    }

    async fn check_quorum_has_space(self) -> Room {
        let consensus = &self.core.parts().consensus;
        let (answers, voters) = (consensus.roster().describe_all(ASK_TIMEOUT).await, consensus.roster().voters());
        let (reports, quorum) = (self.state.reports.lock(), voters.len() / 2 + 1);
        let reachable = voters.iter().filter(|id| answers.contains_key(id));
        let with_room = reachable.clone().filter(|id| **id != self.core.member().id && !reports.contains_key(id));
        // A partitioned member cannot judge this. Its writes fail for lack of a leader anyway.
        if with_room.count() < quorum && reachable.count() >= quorum { Room::TooFewVoters } else { Room::LowHere }
    }

    /// Call this before a write that grows the store.
    pub(in crate::service) fn ensure_cluster_has_space(self) -> Result<(), Rejection> {
        if self.core.group_id() != GROUP_0 {
            return self.ensure_group_has_space();
        }
        let is_needed = || {
            let voters = self.core.parts().consensus.roster().voters();
            voters.len() <= 2 && voters.contains(&self.core.member().id)
        };
        let is_reported = self.state.reports.lock().values().any(|(room, _)| *room == Room::TooFewVoters);
        if is_reported || (self.is_low() && is_needed()) { Err(Rejection::DiskFull) } else { Ok(()) }
    }

    /// The verdicts in the reports are about group 0, so another group counts its own voters.
    fn ensure_group_has_space(self) -> Result<(), Rejection> {
        let reports = self.state.reports.lock();
        if reports.is_empty() {
            return Ok(());
        }
        let roster = self.core.parts().consensus.roster();
        let voters = roster.voters();
        let nodes = voters.iter().filter_map(|voter| roster.get(*voter));
        let with_room = nodes.filter(|node| !reports.contains_key(&member_of_replica(node))).count();
        if with_room > voters.len() / 2 { Ok(()) } else { Err(Rejection::DiskFull) }
    }

    pub(crate) fn note_headroom(self, headroom: Headroom) {
        *self.state.headroom.lock() = Some(headroom);
    }

    pub(in crate::service) fn headroom(self) -> Option<Headroom> {
        *self.state.headroom.lock()
    }

    /// Call this before writing a large file on this member.
    pub(in crate::service) fn ensure_local_space(self) -> Result<(), Rejection> {
        if self.is_low() { Err(Rejection::DiskFull) } else { Ok(()) }
    }

    pub(in crate::service) fn space(self) -> Option<DiskSpace> {
        *self.state.space.lock()
    }

    pub(in crate::service) fn used_bytes(self) -> u64 {
        self.state.used_bytes.load(Ordering::Relaxed)
    }
}
