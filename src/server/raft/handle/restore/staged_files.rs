//! Removes the files of past restores and moves. No other code does.
//!
//! Invariant: the log decides, and no clock. A file stays while its restore or its move is open, while an entry in this
//! log names it, and until every member has applied what is purged here. An entry of a restore or a move that is over is
//! refused without its file. This module must not know where a file came from.

use crate::handle::restore::Restores;
use crate::snapshots::seed::find_restore_digests;
use crate::snapshots::temp_export::read_move_id;
use crate::state::restored::Digest;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::{View, levels};
use tenure_model::Failure;
use tenure_model::group::moves::MoveId;
use thiserror::Error;

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a staged file is still there.
#[derive(Debug, Error)]
pub(in crate::handle) enum FileKept {
    #[error("a restore or a move is under way")]
    UnderWay,
    #[error("the file of a restore is kept until all members are upgraded")]
    UpgradeInProgress,
    #[error("the log still has an entry that needs the file of a restore or a move")]
    Logged,
    #[error("the file of a restore or a move is kept for a member that is down")]
    MemberBehind,
    #[error("the file of a restore or a move could not be removed: {0}")]
    Failed(#[from] Failure),
}

/// Returns why an entry that is not in the log yet may still need this file.
fn find_future_use(view: &View, digest: &Digest, move_id: Option<MoveId>) -> Option<FileKept> {
    let table = view.group_table();
    match move_id {
        Some(id) => (!table.is_move_over(id)).then_some(FileKept::UnderWay),
        // The image of a move looks like a backup while it cannot be read.
        None if table.restores.needs_file(digest) || table.current_move.is_some() => Some(FileKept::UnderWay),
        // Below that level, the log does not say which restores are open.
        None => (view.feature_level() < levels::ANNOUNCED_RESTORES).then_some(FileKept::UpgradeInProgress),
    }
}

impl Restores {
    /// Runs until stopped. It looks at the files whenever one has arrived, the log was purged, or the table has changed.
    pub(in crate::handle) async fn run_cleanup_loop(self: Arc<Self>) {
        let mut swept_at = None;
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.end_abandoned_restores().await;
            let arrivals = *self.replica.snapshots.staging().arrivals.lock().await;
            let (table, level) = {
                let view = self.replica.link.applier.default_reader().view();
                (Arc::clone(view.group_table()), view.feature_level())
            };
            let now = Some((arrivals, self.replica.state().purged, table, level));
            if swept_at != now
                && !matches!(self.remove_unneeded_files().await, Err(FileKept::MemberBehind | FileKept::Failed(_)))
            {
                swept_at = now;
            }
        }
    }

    /// # Errors
    /// If any file is left.
    pub(in crate::handle) async fn remove_unneeded_files(&self) -> Result<(), FileKept> {
        let (snapshots, link) = (&self.replica.snapshots, &self.replica.link);
        let arrivals = *snapshots.staging().arrivals.lock().await;
        let store = snapshots.store().clone();
        let list =
            move || Ok(store.list_staged()?.into_iter().map(|file| (file, read_move_id(&store, &file))).collect());
        let files: Vec<_> = snapshots.run_blocking(list).await.map_err(Failure::from)?;
        if files.is_empty() {
            return Ok(());
        }

        // A restore is announced before its file is sent, but this member may not have applied that yet.
        self.reads.wait_for_barrier(CALL_TIMEOUT).await?;
        let (mut kept, mut over) = (Ok(()), Vec::new());
        {
            let view = link.applier.default_reader().view();
            for (digest, move_id) in files {
                match find_future_use(&view, &digest, move_id) {
                    Some(reason) => kept = Err(reason),
                    None => over.push(digest),
                }
            }
        }
        if over.is_empty() {
            return kept;
        }

        // The order matters, because a file's use passes from the table to the log, and from there to what is purged.
        over.iter().for_each(|digest| link.applier.discard_prepared_backup(digest));
        let log = link.log.clone();
        let logged = snapshots.run_blocking(move || find_restore_digests(&log)).await.map_err(Failure::from)?;
        if over.extract_if(.., |digest| logged.contains(digest)).count() > 0 {
            kept = kept.and(Err(FileKept::Logged));
        }
        if over.is_empty() {
            return kept;
        }
        // A member that has logged an entry but lacks its file cannot be helped by a snapshot.
        if !self.have_all_applied(link.log.purged_position().map(|at| at.index)).await {
            return Err(FileKept::MemberBehind);
        }

        // The same backup may have been sent again meanwhile, for a new restore.
        let now = snapshots.staging().arrivals.lock().await;
        if *now != arrivals {
            return Err(FileKept::UnderWay);
        }
        let store = snapshots.store().clone();
        let remove = move || store.remove_staged(|digest| over.contains(digest));
        snapshots.run_blocking(remove).await.map_err(Failure::from)?;
        kept
    }

    async fn have_all_applied(&self, index: Option<u64>) -> bool {
        if index.is_none() {
            return true;
        }
        let about = self.roster.describe_all(CALL_TIMEOUT).await;
        self.roster.list().keys().all(|id| about.get(id).is_some_and(|about| about.applied >= index))
    }
}
