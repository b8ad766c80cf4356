//! Decides whether the cluster has disk space and memory to grow. It does while, for each of the two, a majority of the
//! voters is reachable and has enough.
//!
//! Only members that are low on one of them do anything. Each counts the voters with room and reports the result to all
//! others, so that a write gets the same answer everywhere. It must not measure, and apply never depends on it.

use super::growth::{AdmittedGrowth, GrowthAllowance, MeasuredWrites};
use crate::questions::{Question, Room};
use crate::{Disk, DiskSpace, Service};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tenure_model::group::GROUP_0;
use tenure_model::{Failure, Rejection, Why, codec};
use tenure_raft::member_of_replica;
use tokio::sync::Notify;

const REPORT_INTERVAL: Duration = Duration::from_millis(250);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a report stays valid. This outlasts a round in which both calls time out.
const REPORT_TTL: Duration = Duration::from_secs(4);
/// The least time between two measurements of the disk.
const MEASUREMENT_PAUSE: Duration = Duration::from_millis(2);
/// How many writes a member admits with `try_overdraw` during one shortage.
const OVERDRAWN_WRITES_MAX: u64 = 1_000;

/// How much more data a member can take.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Headroom {
    /// The free space above the reserve.
    pub disk_bytes: u64,
    pub memory_bytes: Option<u64>,
}

/// What a member needs in order to take more data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resource {
    Disk,
    Memory,
}

impl Resource {
    fn to_rejection(self) -> Rejection {
        match self {
            Self::Disk => Rejection::DiskFull,
            Self::Memory => Rejection::MemoryFull(
                "too few members have memory left, so writes that add data are refused. Reads, deletes and compaction \
                 still work"
                    .to_owned(),
            ),
        }
    }
}

/// Which members are low on one resource.
#[derive(Debug, Default)]
struct Shortage {
    is_low_here: AtomicBool,
    /// Wakes the reporting task. A member that is low on memory has only moments left at full speed.
    changed: Notify,
    /// The last report of each member that is low, and when that report expires.
    reports: Mutex<BTreeMap<u64, (Room, Duration)>>,
    /// The calls of `try_overdraw` since no member was low.
    overdrawn_writes: AtomicU64,
}

#[derive(Debug, Default)]
pub(crate) struct DiskState {
    disk: Shortage,
    memory: Shortage,
    /// The size of the data directory.
    used_bytes: AtomicU64,
    /// The part of the reserve that does not depend on the store.
    margin_bytes: AtomicU64,
    space: Mutex<Option<DiskSpace>>,
    headroom: Mutex<Option<Headroom>>,
    growth: GrowthAllowance,
}

impl DiskState {
    fn shortage(&self, resource: Resource) -> &Shortage {
        match resource {
            Resource::Disk => &self.disk,
            Resource::Memory => &self.memory,
        }
    }
}

/// Reports to the other members while this member is low on disk space or memory. Runs until stopped.
pub async fn run(service: Service) {
    tokio::join!(report_shortage(&service, Resource::Disk), report_shortage(&service, Resource::Memory));
}

async fn report_shortage(service: &Service, resource: Resource) {
    let (member, mut reported, disk) = (service.core.member().id, Room::Enough, service.disk());
    let shortage = disk.state.shortage(resource);
    loop {
        drop(tokio::time::timeout(REPORT_INTERVAL, shortage.changed.notified()).await);
        let now = service.core.parts().clock.monotonic();
        shortage.reports.lock().retain(|_, (_, ends)| *ends > now);
        if shortage.reports.lock().is_empty() && !disk.is_low_on(resource) {
            shortage.overdrawn_writes.store(0, Ordering::Relaxed);
        }
        let room = if disk.is_low_on(resource) { disk.check_quorum_has_room(resource).await } else { Room::Enough };
        if std::mem::replace(&mut reported, room) == Room::Enough && room == Room::Enough {
            continue;
        }
        disk.record_member_report(resource, member, room);
        let question = match resource {
            Resource::Disk => Question::Room { member, room },
            Resource::Memory => Question::MemoryRoom { member, room },
        };
        if let Ok(report) = codec::encode(&question) {
            service.core.parts().consensus.questions().ask_others(report.into(), ASK_TIMEOUT).await;
        }
    }
}

impl<'a> Disk<'a> {
    /// Admits a write that adds about `bytes` to the store. Hold the result until the write has finished.
    pub(crate) async fn admit_growth(self, bytes: u64, timeout: Duration) -> Result<AdmittedGrowth<'a>, Failure> {
        self.ensure_cluster_has_space()?;
        match self.state.growth.try_admit(bytes) {
            Some(admitted) => Ok(admitted),
            None => Box::pin(self.wait_for_allowance(bytes, timeout)).await,
        }
    }

    /// Admits a small, urgent write that `admit_growth` has refused, unless too many came before it.
    pub(crate) fn try_overdraw(self) -> bool {
        let count = |resource| self.state.shortage(resource).overdrawn_writes.fetch_add(1, Ordering::Relaxed);
        let mut lacking = [Resource::Disk, Resource::Memory].into_iter().filter(|one| self.is_cluster_short_of(*one));
        lacking.all(|resource| count(resource) < OVERDRAWN_WRITES_MAX)
    }

    async fn wait_for_allowance(self, bytes: u64, timeout: Duration) -> Result<AdmittedGrowth<'a>, Failure> {
        let growth = &self.state.growth;
        let mut renewed = growth.renewed.subscribe();
        let admitted = async {
            loop {
                self.ensure_cluster_has_space()?;
                if let Some(admitted) = growth.try_admit(bytes) {
                    return Ok(admitted);
                }
                growth.used_up.notify_one();
                // This cannot fail, because `growth` owns the sender.
                drop(renewed.changed().await);
            }
        };
        let admitted = self.core.shutdown_token().run_until_cancelled(tokio::time::timeout(timeout, admitted)).await;
        admitted.ok_or(Failure::not_proposed(Why::ShuttingDown))?.map_err(|_| Failure::not_proposed(Why::Timeout))?
    }

    /// Waits for `pause`, or until a write needs a new measurement of the disk.
    pub async fn wait_for_next_measurement(self, pause: Duration) {
        tokio::time::sleep(pause.min(MEASUREMENT_PAUSE)).await;
        drop(tokio::time::timeout(pause.saturating_sub(MEASUREMENT_PAUSE), self.state.growth.used_up.notified()).await);
    }

    pub fn begin_measurement(self) -> MeasuredWrites {
        self.state.growth.begin_measurement()
    }

    /// Lets writes take `disk_bytes` until the next measurement. Call `note_usage` first.
    pub fn allow_growth(self, began: MeasuredWrites, disk_bytes: u64) {
        // Until a member that has run low has counted the voters, it does not know whether to refuse writes.
        let is_undecided =
            self.is_low_on(Resource::Disk) && !self.state.disk.reports.lock().contains_key(&self.core.member().id);
        self.state.growth.renew(began, if is_undecided { 0 } else { disk_bytes });
    }

    /// Records the latest measurement: whether the disk is nearly full, its space, the fixed part of the reserve, and
    /// the data directory's size.
    pub fn note_usage(self, low: bool, space: DiskSpace, margin_bytes: u64, used_bytes: u64) {
        self.state.margin_bytes.store(margin_bytes, Ordering::Relaxed);
        *self.state.space.lock() = Some(space);
        let was = self.set_low_on(Resource::Disk, low);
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

    /// Records whether this member is low on `resource`, and returns whether it was.
    pub(crate) fn set_low_on(self, resource: Resource, is_low: bool) -> bool {
        let shortage = self.state.shortage(resource);
        let was_low = shortage.is_low_here.swap(is_low, Ordering::Relaxed);
        if was_low != is_low {
            shortage.changed.notify_one();
        }
        was_low
    }

    pub(crate) fn is_low_on(self, resource: Resource) -> bool {
        self.state.shortage(resource).is_low_here.load(Ordering::Relaxed)
    }

    pub(crate) fn record_member_report(self, resource: Resource, member: u64, room: Room) {
        let Shortage { reports, changed, .. } = self.state.shortage(resource);
        let expiry = self.core.parts().clock.monotonic() + REPORT_TTL;
        if room == Room::Enough {
            reports.lock().remove(&member);
        } else if reports.lock().insert(member, (room, expiry)).is_none() && member != self.core.member().id {
            // Two members that run low together have each counted the other as having room.
            changed.notify_one();
        }
    }

    async fn check_quorum_has_room(self, resource: Resource) -> Room {
        let consensus = &self.core.parts().consensus;
        let (answers, voters) = (consensus.roster().describe_all(ASK_TIMEOUT).await, consensus.roster().voters());
        let (reports, quorum) = (self.state.shortage(resource).reports.lock(), voters.len() / 2 + 1);
        let reachable = voters.iter().filter(|id| answers.contains_key(id));
        let with_room = reachable.clone().filter(|id| **id != self.core.member().id && !reports.contains_key(id));
        // A partitioned member cannot judge this. Its writes fail for lack of a leader anyway.
        if with_room.count() < quorum && reachable.count() >= quorum { Room::TooFewVoters } else { Room::LowHere }
    }

    /// Call this before a small write that grows the store, and `admit_growth` before any other.
    pub(crate) fn ensure_cluster_has_space(self) -> Result<(), Rejection> {
        let lacking =
            [Resource::Disk, Resource::Memory].into_iter().find(|resource| self.is_cluster_short_of(*resource));
        lacking.map_or(Ok(()), |resource| Err(resource.to_rejection()))
    }

    /// Returns whether too few voters of this handle's group have enough of `resource`.
    pub(crate) fn is_cluster_short_of(self, resource: Resource) -> bool {
        if self.core.group_id() != GROUP_0 {
            return self.is_group_short_of(resource);
        }
        let is_needed = || {
            let voters = self.core.parts().consensus.roster().voters();
            voters.len() <= 2 && voters.contains(&self.core.member().id)
        };
        let is_reported =
            self.state.shortage(resource).reports.lock().values().any(|(room, _)| *room == Room::TooFewVoters);
        is_reported || (self.is_low_on(resource) && is_needed())
    }

    /// The verdicts in the reports are about group 0, so another group counts its own voters.
    fn is_group_short_of(self, resource: Resource) -> bool {
        let reports = self.state.shortage(resource).reports.lock();
        if reports.is_empty() {
            return false;
        }
        let roster = self.core.parts().consensus.roster();
        let voters = roster.voters();
        let nodes = voters.iter().filter_map(|voter| roster.get(*voter));
        nodes.filter(|node| !reports.contains_key(&member_of_replica(node))).count() <= voters.len() / 2
    }

    pub fn note_headroom(self, headroom: Headroom) {
        *self.state.headroom.lock() = Some(headroom);
    }

    pub(crate) fn headroom(self) -> Option<Headroom> {
        *self.state.headroom.lock()
    }

    /// Call this before writing a temporary file of about the size of this handle's namespace, or of all of them in
    /// `default`. It may borrow the store's part of the reserve, so that a full store can be saved before it is emptied.
    pub(crate) fn ensure_local_space(self) -> Result<(), Rejection> {
        let Some(space) = self.space().filter(|_| self.is_low_on(Resource::Disk)) else { return Ok(()) };
        let stores = self.core.parts().consensus.readers().all();
        let included = stores.iter().filter(|(id, _)| self.core.is_default() || **id == self.core.namespace.id);
        let file_bytes: u64 = included.map(|(_, reader)| reader.view().stats().used_bytes).sum();
        let needed_bytes = file_bytes.saturating_add(self.state.margin_bytes.load(Ordering::Relaxed));
        if space.free < needed_bytes { Err(Rejection::DiskFull) } else { Ok(()) }
    }

    /// Call this while writing a file of unknown size, which must not use the reserve.
    pub(crate) fn ensure_not_low(self) -> Result<(), Rejection> {
        if self.is_low_on(Resource::Disk) { Err(Rejection::DiskFull) } else { Ok(()) }
    }

    pub(crate) fn space(self) -> Option<DiskSpace> {
        *self.state.space.lock()
    }

    pub(crate) fn used_bytes(self) -> u64 {
        self.state.used_bytes.load(Ordering::Relaxed)
    }
}
