//! Checks that a restore without `--at` has the newest state, and not just the newest one in a copy that has stopped
//! growing.
//!
//! Invariant: only the running cluster can show that a backup is its newest. Without that, the user is told where the
//! backup ends, and nothing more. This module must not know how a state is restored.

use super::moments::has_all_writes;
use super::outcome::describe_time;
use super::restore::RunningCluster;
use super::scope::Scope;
use crate::args::Restore;
use crate::client::replies::BackupStatus;
use crate::commands::cluster::groups::fetch_groups;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_backup::rebuild::summary::RestoreSummary;
use tenure_env::{format_timestamp, parse_timestamp};
use tenure_model::group::GROUP_0;
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, print_note, print_warning};

/// How long the writes from just before the command get to reach the backup. It is twice what they normally take.
const UPLOAD_PAUSE: Duration = Duration::from_secs(2);

/// What the running cluster has said about itself before the backup was read.
pub(super) struct NewestCheck<'a> {
    pub(super) args: &'a Restore,
    pub(super) scope: &'a Scope,
    pub(super) running: Option<RunningCluster>,
    pub(super) backups: &'a BackupStatus,
}

/// Says where a backup ends, when nothing shows whether its cluster went on after that.
pub(super) fn note_end_of_backup(summary: &RestoreSummary) {
    print_note(&format!(
        "this backup ends at {}. If its cluster was written after that, those writes are missing: look for a later copy",
        describe_time(&format_timestamp(summary.at_ms))
    ));
}

pub(super) fn warn_about_alarm(backups: &BackupStatus) {
    if let Some(warning) = &backups.warning {
        print_warning(&format!("the newest writes may not be in the backup: {warning}. See `tenure doctor`"));
    }
}

fn refuse(end_ms: u64, evidence: &str) -> CliError {
    let end = format_timestamp(end_ms);
    CliError::other(format!("nothing was restored: this backup ends at {end}, but {evidence}")).with_hint(format!(
        "to go back to that time, add --at {end}. Otherwise give --from the location that the leader writes to. \
         `tenure doctor` says if uploads fail, or if the members do not share it"
    ))
}

impl NewestCheck<'_> {
    /// `--lost-values` never puts an older value in the place of a newer one.
    fn is_needed(&self) -> bool {
        self.args.at.is_none() && !self.args.lost_values
    }

    /// Call this before the backup is read.
    pub(super) async fn wait_for_uploads(&self) {
        if self.is_needed() && !self.scope.is_lost() {
            tokio::time::sleep(UPLOAD_PAUSE).await;
        }
    }

    /// Fails if the restore would take back a write that the cluster had when the command began.
    pub(super) async fn require_newest(&self, session: &mut Session, summary: &RestoreSummary) -> Result<(), CliError> {
        if !self.is_needed() {
            return Ok(());
        }
        let Some(running) = self.running.filter(|running| running.id == summary.cluster) else {
            note_end_of_backup(summary);
            return Ok(());
        };
        let is_same_history = match self.backups.timeline {
            Some(timeline) if timeline != summary.timeline && self.args.timeline.is_none() => {
                let message =
                    format!("nothing was restored: the cluster writes timeline {timeline}, which this backup lacks");
                return Err(CliError::other(message).with_hint(format!(
                    "to restore the end of timeline {0}, add --timeline {0}. Otherwise give --from the location that \
                     the leader writes to",
                    summary.timeline
                )));
            }
            Some(timeline) => timeline == summary.timeline,
            None => !summary.has_other_timelines,
        };
        if is_same_history && self.scope.is_lost() {
            self.compare_with_members_location(session, summary).await?;
            warn_about_alarm(self.backups);
        } else if !is_same_history || !self.compare_with_history(session, summary, running.now_ms).await? {
            note_end_of_backup(summary);
        }
        Ok(())
    }

    /// Returns whether the cluster could answer for every namespace.
    async fn compare_with_history(
        &self,
        session: &mut Session,
        summary: &RestoreSummary,
        began_ms: u64,
    ) -> Result<bool, CliError> {
        let prefix = self.args.prefix.as_ref().map_or(&[][..], |prefix| &prefix.0);
        let (mut changes, mut is_known) = (Vec::new(), true);
        for namespace in &summary.namespaces {
            match has_all_writes(session, namespace, began_ms, prefix).await {
                Some(true) => {}
                Some(false) => changes.push((namespace.moment.as_of_ms, namespace.name.clone(), "written")),
                None => is_known = false,
            }
        }
        // Adding or deleting a namespace raises no revision that the backup has.
        if *self.scope == Scope::Cluster
            && self.args.prefix.is_none()
            && let Some(root) = summary.namespaces.iter().find(|of| of.moment.group == GROUP_0)
        {
            let current: BTreeSet<String> = self.scope.fetch_namespaces(session).await?.into_iter().collect();
            let saved = summary.namespaces.iter().map(|of| &of.name).chain(&summary.missing).cloned().collect();
            changes.extend(current.difference(&saved).map(|name| (root.moment.as_of_ms, name.clone(), "added")));
            changes.extend(saved.difference(&current).map(|name| (root.moment.as_of_ms, name.clone(), "deleted")));
        }
        // Only the earliest end is a moment that all groups have.
        match changes.into_iter().min() {
            Some((end_ms, name, change)) => {
                Err(refuse(end_ms, &format!("the namespace {name} was {change} after that")))
            }
            None => Ok(is_known),
        }
    }

    /// A lost group has no history to ask, but the member's own location may have more of its log.
    async fn compare_with_members_location(&self, session: &Session, summary: &RestoreSummary) -> Result<(), CliError> {
        // The periods of a group that has a leader reach into the present. The member refuses to take that one over.
        let mut lost = fetch_groups(session).await;
        lost.retain(|group| group.leader.is_none() && !matches!(self.scope, Scope::LostGroup(id) if *id != group.id));
        for group in self.backups.groups.iter().filter(|group| lost.iter().any(|lost| lost.id == group.id)) {
            let Some(end) = group.periods.last().map(|period| &period.to) else { continue };
            let restored = summary.namespaces.iter().filter(|of| group.namespaces.contains(&of.name));
            if let Some(as_of_ms) = restored.map(|of| of.moment.as_of_ms).min()
                && Some(as_of_ms) < parse_timestamp(end)
            {
                return Err(refuse(as_of_ms, &format!("the cluster's backups of group {} reach {end}", group.id)));
            }
        }
        Ok(())
    }
}
