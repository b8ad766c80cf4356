//! Decides whether the cluster has disk space to grow: it has while a majority of the voters is reachable and has room.
//!
//! Only members whose disk is low do anything. Each counts the voters with room, and tells all others the result, so that
//! a write gets the same answer everywhere. It must not measure the disk, and apply never depends on it.

use super::Service;
use super::leader::Question;
use crate::model::{Rejection, codec};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

const REPORT_EVERY: Duration = Duration::from_millis(250);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// This outlasts a round in which both questions time out.
const REPORT_LASTS: Duration = Duration::from_secs(4);

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) enum Room {
    Enough,
    /// The reporting member's disk is low, but the cluster can do without it.
    LowHere,
    TooFewVoters,
}

/// The last report of each member whose disk is low, and when that report ends.
#[derive(Debug, Default)]
pub(super) struct Reports(Mutex<BTreeMap<u64, (Room, Duration)>>);

/// Runs until stopped.
pub(crate) async fn run(service: Service) {
    let (member, mut reported) = (service.inner.member.id, Room::Enough);
    loop {
        tokio::time::sleep(REPORT_EVERY).await;
        let now = service.inner.parts.clock.monotonic();
        service.inner.room_reports.0.lock().retain(|_, (_, ends)| *ends > now);
        let room = if service.is_disk_low() { service.count_voters_with_room().await } else { Room::Enough };
        if std::mem::replace(&mut reported, room) == Room::Enough && room == Room::Enough {
            continue;
        }
        service.note_room(member, room);
        if let Ok(report) = codec::encode(&Question::Room { member, room }) {
            service.inner.parts.consensus.ask_others(report.into(), ASK_TIMEOUT).await;
        }
    }
}

impl Service {
    pub(super) fn is_disk_low(&self) -> bool {
        self.inner.disk_low.load(Ordering::Relaxed)
    }

    pub(super) fn note_room(&self, member: u64, room: Room) {
        let mut reports = self.inner.room_reports.0.lock();
        match room {
            Room::Enough => reports.remove(&member),
            _ => reports.insert(member, (room, self.inner.parts.clock.monotonic() + REPORT_LASTS)),
        };
    }

    async fn count_voters_with_room(&self) -> Room {
        let consensus = &self.inner.parts.consensus;
        let (answers, voters) = (consensus.about_members(ASK_TIMEOUT).await, consensus.voters());
        let (reports, quorum) = (self.inner.room_reports.0.lock(), voters.len() / 2 + 1);
        let reachable = voters.iter().filter(|id| answers.contains_key(id));
        let with_room = reachable.clone().filter(|id| **id != self.inner.member.id && !reports.contains_key(id));
        // A member that is cut off cannot tell. Its writes fail for lack of a leader.
        if with_room.count() < quorum && reachable.count() >= quorum { Room::TooFewVoters } else { Room::LowHere }
    }

    /// Call this before a write that grows the store.
    pub(super) fn ensure_disk_room(&self) -> Result<(), Rejection> {
        let is_needed = || {
            let voters = self.inner.parts.consensus.voters();
            voters.len() <= 2 && voters.contains(&self.inner.member.id)
        };
        let is_reported = self.inner.room_reports.0.lock().values().any(|(room, _)| *room == Room::TooFewVoters);
        if is_reported || (self.is_disk_low() && is_needed()) { Err(Rejection::DiskFull) } else { Ok(()) }
    }

    /// Call this before writing a large file on this member.
    pub(super) fn ensure_local_disk_room(&self) -> Result<(), Rejection> {
        if self.is_disk_low() { Err(Rejection::DiskFull) } else { Ok(()) }
    }
}
