//! One member's part of an erasure: all its replicas, one after the other, and then the files outside of them.
//!
//! Invariants: a problem in one group does not keep the others from being erased. A lost replica is deleted only while
//! its group has a leader and all its voters, because otherwise it may be the only copy of acknowledged writes.
//!
//! This module must not know who asked for the erasure.

use super::{LooseFiles, OtherReplica};
use crate::Service;
use crate::groups::GroupState;
use crate::observe::health::prefix_with_group;
use crate::questions::EraseOrder;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_raft::{EraseError, Eraser};

const TABLE_CHANGED: &str = "a namespace was moving, or a group was changing";
const TABLE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Job<'a> {
    /// The handle on `default`.
    pub(super) service: &'a Service,
    pub(super) files: &'a Arc<dyn LooseFiles>,
    pub(super) order: EraseOrder,
}

fn eraser_of(replica: &Service) -> Eraser<'_> {
    Eraser(&replica.core.parts().consensus)
}

/// Runs `work` until the replica stops, and names the group in the error.
async fn run_in_group(replica: &Service, work: impl Future<Output = Result<(), EraseError>>) -> Result<(), String> {
    let ended = replica.core.parts().tasks.stopping().run_until_cancelled(Box::pin(work)).await;
    let ended = ended.unwrap_or_else(|| Err(EraseError("the replica has stopped".to_owned())));
    ended.map_err(|error| prefix_with_group(replica.core.group_id(), &error.0))
}

impl Job<'_> {
    /// Returns the reasons why this member may still hold compacted data.
    pub(super) async fn run(self) -> Vec<String> {
        let mut problems = Vec::new();
        if let Err(error) = self.erase_member(&mut problems).await {
            problems.push(error.0);
        }
        problems
    }

    async fn erase_member(&self, problems: &mut Vec<String>) -> Result<(), EraseError> {
        let cluster = eraser_of(self.service);
        cluster.catch_up().await?;
        let (mut groups, mut prepared) = (Vec::new(), Vec::new());
        for replica in std::iter::once(self.service.clone()).chain(self.service.groups().list_running()) {
            groups.push(replica.core.group_id());
            match run_in_group(&replica, self.prepare_replica(&replica)).await {
                Ok(()) => prepared.push(replica),
                Err(problem) => problems.push(problem),
            }
        }
        // Until now, a move could carry old values to a member that has finished.
        cluster.catch_up().await?;
        let table = self.service.core.group_table();
        if table.current_move.is_some() || table.last_version != self.order.table_version {
            return Err(EraseError(TABLE_CHANGED.to_owned()));
        }
        for replica in prepared {
            problems.extend(run_in_group(&replica, self.erase_replica(&replica)).await.err());
        }
        self.show_step(GROUP_0, "checking the remaining files");
        let files = Arc::clone(self.files);
        for other in cluster.run_blocking(move || files.list_other_replicas(&groups)).await? {
            problems.extend(self.remove_if_redundant(other).await.err().map(|error| error.0));
        }
        let files = Arc::clone(self.files);
        cluster.wait_until_deleted(move || files.find_dry_run()).await?;
        cluster.catch_up().await?;
        if self.service.core.group_table().replicas_issued != self.order.replicas_issued {
            return Err(EraseError("a group got a new replica, which may have copied the old log".to_owned()));
        }
        Ok(())
    }

    /// Brings a replica to a state whose images have no compacted data.
    async fn prepare_replica(&self, replica: &Service) -> Result<(), EraseError> {
        let (eraser, core) = (eraser_of(replica), &replica.core);
        self.show_step(core.group_id(), "catching up");
        eraser.catch_up().await?;
        // The group drops a namespace that was deleted or has moved away only when it follows the table.
        let version = core.group_table().groups.get(&core.group_id()).map_or(0, |group| group.version);
        let has_followed = || (core.cluster_view().group_table().copied_version >= version).then_some(());
        eraser.wait_for("it has not applied the last change of its namespaces", has_followed).await?;
        eraser.shorten_outcomes().await
    }

    async fn erase_replica(&self, replica: &Service) -> Result<(), EraseError> {
        let (eraser, group) = (eraser_of(replica), replica.core.group_id());
        eraser.ensure_disk_space().await?;
        self.show_step(group, "rewriting the history");
        eraser.erase_dead_records().await?;
        let files = Arc::clone(self.files);
        let old_engines = eraser.run_blocking(move || files.list_engines(group)).await?;
        let last_value_file = eraser.replace_engines().await?;
        self.show_step(group, "replacing the snapshots and the log");
        tokio::select! {
            replaced = eraser.replace_log_and_snapshots(last_value_file) => replaced?,
            // The image of a later move stays until the next purge, so waiting for it would be in vain.
            () = self.wait_for_table_change() => return Err(EraseError(TABLE_CHANGED.to_owned())),
        }
        let files = Arc::clone(self.files);
        let find_old_engine = move || Ok(files.list_engines(group)?.into_iter().find(|dir| old_engines.contains(dir)));
        eraser.wait_until_deleted(find_old_engine).await?;
        let files = Arc::clone(self.files);
        eraser.run_between_backup_images(move || files.remove_backup_scratch(group)).await
    }

    async fn wait_for_table_change(&self) {
        loop {
            tokio::time::sleep(TABLE_CHECK_INTERVAL).await;
            if self.service.core.group_table().last_version != self.order.table_version {
                return;
            }
        }
    }

    async fn remove_if_redundant(&self, OtherReplica { path, lost_from }: OtherReplica) -> Result<(), EraseError> {
        let name = path.display().to_string();
        let Some(group) = lost_from else {
            return Err(EraseError(format!(
                "{name} was kept, because it is not a running replica of this cluster. Unless it is starting or \
                 stopping, delete it yourself"
            )));
        };
        let described = self.service.groups().describe(group).await;
        if !described.is_ok_and(|group| group.body.state == GroupState::Ready && group.body.leader.is_some()) {
            return Err(EraseError(format!(
                "{name} was kept, because group {group} is not ready and this may be the only copy of its data. \
                 Repair the group, or delete the directory yourself"
            )));
        }
        let files = Arc::clone(self.files);
        eraser_of(self.service).run_blocking(move || files.remove_lost_replica(&path)).await?;
        tracing::info!(group, path = name, "deleted a lost replica's files to erase its history");
        self.service.erasure().state.report.lock().progress.deleted_replicas.push(name);
        Ok(())
    }

    fn show_step(&self, group: GroupId, step: &str) {
        self.service.erasure().state.report.lock().progress.step = Some(prefix_with_group(group, step));
    }
}
