//! What this member's probes and metrics say about the groups other than 0.
//!
//! Invariant: a group that is down makes no member unready for long, because its other groups still serve. This module
//! must not ask other members.

use crate::{Check, Context, Groups};
use futures_util::future::join_all;
use std::time::Duration;
use tenure_model::group::GroupId;
use tenure_telemetry::groups::{GroupSample, GroupsSample, ReplicaSample};

/// How long after a replica has loaded its member waits for a leader there, before it reports that it is ready without.
const LEADER_PATIENCE: Duration = Duration::from_secs(10);

struct Trouble {
    text: String,
    /// The replica has not caught up since this member started, and is expected to.
    is_starting: bool,
}

/// These methods are called on the handle of `default`.
impl Groups<'_> {
    /// Checks the replicas that vote here, if any. A rolling restart thus waits until they have caught up.
    pub(crate) async fn check_replicas(self, timeout: Duration) -> Option<Check> {
        let (table, member) = (self.core.group_table(), self.core.member().id);
        let held = table.groups.iter().filter(|(_, group)| group.list_holders().any(|holder| holder == member));
        let checked = join_all(held.map(|(id, _)| self.find_trouble(*id, timeout))).await;
        if checked.is_empty() {
            return None;
        }
        let troubles: Vec<Trouble> = checked.into_iter().flatten().collect();
        let texts: Vec<&str> = troubles.iter().map(|trouble| trouble.text.as_str()).collect();
        let result = if texts.is_empty() { Ok(()) } else { Err(texts.join("; ")) };
        Some(Check { name: "groups", result, vital: troubles.iter().any(|trouble| trouble.is_starting) })
    }

    async fn find_trouble(self, group: GroupId, timeout: Duration) -> Option<Trouble> {
        let (why, is_expected) = match self.find_running(group) {
            None => ("its replica is loading".to_owned(), true),
            Some(running) if running.core.header().leader_name.is_none() => {
                let (loaded, now) =
                    (self.state.loaded_at.read().get(&group).copied(), self.core.parts().clock.monotonic());
                // Without a time limit, a group that has lost its quorum would keep a restarted member unready.
                ("no leader is known".to_owned(), loaded.is_none_or(|loaded| now < loaded + LEADER_PATIENCE))
            }
            Some(running) => match running.core.read_barrier(&Context::system(timeout)).await {
                Ok(()) => {
                    self.state.caught_up.write().insert(group);
                    return None;
                }
                Err(failure) => (failure.to_string(), true),
            },
        };
        // Once a replica has caught up, its trouble no longer makes the member unready. One group's outage would
        // otherwise take the member's other groups out of service.
        let is_starting = is_expected && !self.state.caught_up.read().contains(&group);
        Some(Trouble { text: format!("group {group}: {why}"), is_starting })
    }

    pub fn sample_metrics(self) -> GroupsSample {
        let table = self.core.group_table();
        let groups = table.groups.iter().map(|(id, group)| GroupSample {
            group: *id,
            members: group.members.len(),
            namespaces: table.list_namespaces_in(*id).count(),
            is_changing: !group.is_settled(),
        });
        let replicas = self.list_running().into_iter().map(|running| {
            let parts = running.core.parts();
            let stats: Vec<_> = parts.consensus.readers().all().values().map(|reader| reader.view().stats()).collect();
            ReplicaSample {
                group: running.core.group_id(),
                applied_index: parts.consensus.state().applied.unwrap_or_default(),
                keys: stats.iter().map(|stats| stats.keys).sum(),
                logical_bytes: stats.iter().map(|stats| stats.used_bytes).sum(),
                watch_lag_revisions: parts.hubs.lag().slowest_revisions,
                metrics: parts.metrics.clone(),
            }
        });
        GroupsSample { groups: groups.collect(), replicas: replicas.collect(), is_moving: table.current_move.is_some() }
    }
}
