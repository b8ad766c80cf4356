//! Erases compacted history and deleted namespaces from the files of all members.
//!
//! The member that is asked sends every member an order, and each then works by itself (`job`). Invariants: an erasure
//! covers all that an earlier one did. A member remembers only its newest order. After a restart it knows only whether
//! that was unfinished, so it never vouches for files that it has not checked. It must not know where the files are.

mod job;

use super::observe::reports::MemberAnswer;
use super::questions::{EraseOrder, Question};
use super::{Context, Erasure, Service};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_messages::cluster::{EraseState, EraseStatus, MemberErasure};
use tenure_model::group::{GroupCommand, GroupId};
use tenure_model::log::Command;
use tenure_model::{Failure, Fault};
use tokio_util::sync::CancellationToken;

const OUTCOME_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The parts of the data directory that no log or snapshot store keeps track of. The methods block.
pub trait LooseFiles: Debug + Send + Sync {
    /// Returns the directories of a replica's history engines. Their names are never reused.
    fn list_engines(&self, group: GroupId) -> Result<Vec<PathBuf>, Fault>;

    /// Deletes what an interrupted check of a backup image has left.
    fn remove_backup_scratch(&self, group: GroupId) -> Result<(), Fault>;

    /// Returns the directory of a restore's dry run, while one is running.
    fn find_dry_run(&self) -> Result<Option<PathBuf>, Fault>;

    /// Returns all that is stored next to the replicas of these groups.
    fn list_other_replicas(&self, groups: &[GroupId]) -> Result<Vec<OtherReplica>, Fault>;

    fn remove_lost_replica(&self, path: &Path) -> Result<(), Fault>;

    /// Creates or deletes the file that says that a duty is unfinished.
    fn set_unfinished(&self, duty: Duty, is_unfinished: bool) -> Result<(), Fault>;

    fn is_unfinished(&self, duty: Duty) -> bool;
}

/// What a member has to see through, even if it restarts.
#[derive(Debug, Clone, Copy)]
pub enum Duty {
    OwnFiles,
    /// A member that is down misses the order, so the member that started the erasure must remember that.
    AllMembers,
}

#[derive(Debug)]
pub struct OtherReplica {
    pub path: PathBuf,
    /// The group, if this is a replica of this cluster that was set aside as lost.
    pub lost_from: Option<GroupId>,
}

/// What a member says about its newest order.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct EraseReport {
    order: Option<EraseOrder>,
    progress: EraseProgress,
    backup_location: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct EraseProgress {
    /// What the member is doing, or `None` once it has ended.
    pub step: Option<String>,
    pub problems: Vec<String>,
    pub deleted_replicas: Vec<String>,
}

impl EraseProgress {
    fn from_problem(problem: String) -> Self {
        Self { problems: vec![problem], ..Self::default() }
    }

    pub fn state(&self) -> EraseState {
        match self.step {
            Some(_) => EraseState::Running,
            None if self.problems.is_empty() => EraseState::Done,
            None => EraseState::Incomplete,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct ErasureState {
    files: OnceLock<Arc<dyn LooseFiles>>,
    report: Mutex<EraseReport>,
    /// The id of the newest erasure that was started here and that some member has not completed.
    incomplete_id: AtomicU64,
    /// The id of the newest erasure that all members were seen to have completed.
    done_id: AtomicU64,
    /// The id of the newest erasure that was started here. Its lock also guards the file of `Duty::AllMembers`.
    started_id: tokio::sync::Mutex<u64>,
    was_unfinished_at_start: AtomicBool,
}

impl Erasure<'_> {
    /// Only the first call counts.
    pub fn set_files(self, files: Arc<dyn LooseFiles>) {
        let is_unfinished = files.is_unfinished(Duty::OwnFiles) || files.is_unfinished(Duty::AllMembers);
        self.state.was_unfinished_at_start.store(is_unfinished, Ordering::Relaxed);
        self.state.files.get_or_init(|| files);
    }

    /// Only logs a failure, so that a full disk does not stop the erasure.
    async fn set_unfinished(self, duty: Duty, is_unfinished: bool) {
        let Some(files) = self.state.files.get().cloned() else { return };
        let stored = self.core.parts().tasks.run_blocking(move || files.set_unfinished(duty, is_unfinished)).await;
        if let Some(Err(error)) = stored {
            tracing::warn!(%error, "cannot record the state of the erasure");
        }
    }

    async fn begin_duty_for_all(self, id: u64) {
        let mut started_id = self.state.started_id.lock().await;
        *started_id = id.max(*started_id);
        self.set_unfinished(Duty::AllMembers, true).await;
    }

    /// Does nothing if an erasure after `up_to_id` was started here.
    async fn end_duty_for_all(self, up_to_id: u64) {
        let started_id = self.state.started_id.lock().await;
        if *started_id <= up_to_id {
            self.set_unfinished(Duty::AllMembers, false).await;
        }
    }

    /// Has every member begin to erase.
    pub async fn start(self, context: &Context) -> Result<EraseStatus, Failure> {
        // This entry gives the erasure an id of its own, and has apply check the caller's rights.
        self.core.propose(context, Command::Group(GroupCommand::AdvanceTime), None).await?;
        self.core.read_barrier(context).await?;
        let (id, table) = (self.core.view().applied().map_or(0, |at| at.index), self.core.group_table());
        let order = EraseOrder { id, table_version: table.last_version, replicas_issued: table.replicas_issued };
        self.begin_duty_for_all(id).await;
        // The guard also reports the end of this call if the client leaves, which drops it.
        let call_ended = CancellationToken::new();
        let _guard = call_ended.clone().drop_guard();
        self.core.parts().tasks.spawn_until_stop("erasure", record_outcome(self.service.clone(), id, call_ended));
        Ok(self.ask_members(Some(order)).await)
    }

    /// Whether the newest erasure has left data behind: on this member, or on any if it was started here.
    pub fn is_incomplete(self) -> bool {
        let report = self.state.report.lock();
        let is_newest = |order: EraseOrder| order.id == self.state.incomplete_id.load(Ordering::Relaxed);
        let was_unfinished = || self.state.was_unfinished_at_start.load(Ordering::Relaxed);
        report.progress.state() == EraseState::Incomplete || report.order.map_or_else(was_unfinished, is_newest)
    }

    pub async fn fetch_status(self, context: &Context) -> Result<EraseStatus, Failure> {
        // An outdated list of members could leave one out.
        self.core.read_barrier(context).await?;
        Ok(self.poll_members().await)
    }

    /// Remembers a success at once. A member that restarts a moment later no longer vouches for it.
    async fn poll_members(self) -> EraseStatus {
        let status = self.ask_members(None).await;
        if status.state == EraseState::Done {
            self.state.done_id.fetch_max(status.id, Ordering::Relaxed);
            self.end_duty_for_all(status.id).await;
        }
        status
    }

    async fn ask_members(self, order: Option<EraseOrder>) -> EraseStatus {
        let answers = self.service.reports().ask_every_member::<EraseReport>(&Question::Erase(order)).await;
        let reports = || answers.iter().filter_map(|answer| answer.report.as_ref().ok());
        let id = reports().filter_map(|report| report.order).chain(order).map(|order| order.id).max().unwrap_or(0);
        let recorded = self.service.continuous_backup().recorded_policy().map(|policy| policy.location);
        let backups = reports().filter_map(|report| report.backup_location.clone()).chain(recorded).collect();
        let describe = |MemberAnswer { name, report }: MemberAnswer<EraseReport>| {
            let has_answered = report.is_ok();
            let progress = match report {
                Ok(report) if report.order.is_some_and(|order| order.id == id) => report.progress,
                Ok(_) => EraseProgress::from_problem("it was not asked to erase, or has restarted since".to_owned()),
                Err(why) => EraseProgress::from_problem(why.describe("it")),
            };
            let state = if has_answered { progress.state() } else { EraseState::Unreachable };
            let EraseProgress { step, problems, deleted_replicas } = progress;
            MemberErasure { name, state, step, problems, deleted_replicas }
        };
        let members: Vec<_> = answers.into_iter().map(describe).collect();
        let state = if members.iter().any(|member| member.state == EraseState::Running) {
            EraseState::Running
        } else if !members.is_empty() && members.iter().all(|member| member.state == EraseState::Done) {
            EraseState::Done
        } else {
            EraseState::Incomplete
        };
        EraseStatus { id, state, members, backups }
    }

    /// Takes an order if it is the newest, and reports. An order that arrives during another is carried out afterwards.
    pub(super) fn answer_as_member(self, order: Option<EraseOrder>) -> Result<EraseReport, Fault> {
        let files = self.state.files.get().ok_or_else(|| Fault::Invariant("this member is starting".to_owned()))?;
        let backup_location = self.service.continuous_backup().own_policy().map(|policy| policy.location);
        let mut report = self.state.report.lock();
        if let Some(order) = order.filter(|order| report.order.is_none_or(|known| known.id < order.id)) {
            report.order = Some(order);
            if report.progress.step.is_none() {
                report.progress = EraseProgress { step: Some("catching up".to_owned()), ..EraseProgress::default() };
                let task = carry_out_orders(self.service.clone(), Arc::clone(files), order);
                self.core.parts().tasks.spawn_until_stop("erasure", task);
            }
        }
        Ok(EraseReport { backup_location, ..report.clone() })
    }
}

/// A member that is down or restarts does not know that it has missed the erasure, so this one has to.
async fn record_outcome(service: Service, id: u64, call_ended: CancellationToken) {
    // An earlier poll would find members that the order has yet to reach.
    call_ended.cancelled().await;
    loop {
        let status = service.erasure().poll_members().await;
        match status.state {
            EraseState::Running if status.id == id => tokio::time::sleep(OUTCOME_CHECK_INTERVAL).await,
            EraseState::Incomplete if service.erasure().state.done_id.load(Ordering::Relaxed) < id => {
                service.erasure().state.incomplete_id.fetch_max(id, Ordering::Relaxed);
                return;
            }
            _ => return,
        }
    }
}

async fn carry_out_orders(service: Service, files: Arc<dyn LooseFiles>, mut order: EraseOrder) {
    loop {
        let erasure = service.erasure();
        erasure.set_unfinished(Duty::OwnFiles, true).await;
        // The member that has started this erasure takes over, because it covers all earlier ones.
        erasure.end_duty_for_all(order.id.saturating_sub(1)).await;
        let problems = Box::pin(job::Job { service: &service, files: &files, order }.run()).await;
        if problems.is_empty() {
            erasure.set_unfinished(Duty::OwnFiles, false).await;
            tracing::info!(id = order.id, "erased the compacted history from this member's files");
        } else {
            tracing::warn!(id = order.id, "failed to erase the compacted history: {}", problems.join("; "));
        }
        let mut report = service.erasure().state.report.lock();
        let Some(newer) = report.order.filter(|newest| *newest != order) else {
            (report.progress.step, report.progress.problems) = (None, problems);
            return;
        };
        order = newer;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{ServiceCluster, anonymous_context};
    use tenure_raft::REDIAL_PAUSE_MAX;
    use tenure_raft::tests::LONG;

    #[tokio::test(start_paused = true)]
    async fn incomplete_erasure_is_recorded_although_its_client_has_left() {
        let members = ServiceCluster::start().await;
        let erasure = members.services[&1].erasure();
        members.cluster.net.partitioned.lock().insert(3);
        let started = tokio::time::timeout(REDIAL_PAUSE_MAX / 2, erasure.start(&anonymous_context(LONG))).await;
        assert!(started.is_err(), "it still waits for the third member");
        tokio::time::sleep(OUTCOME_CHECK_INTERVAL).await;
        assert_ne!(erasure.state.incomplete_id.load(Ordering::Relaxed), 0);
        members.stop().await;
    }
}
