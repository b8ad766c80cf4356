//! Metrics for the Raft groups other than 0, sampled at each scrape. A cluster without such groups has none of them.

use super::Metrics;
use super::sampled::{self, encode_gauge, encode_labelled_series, to_const_gauge};
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::registry::Registry;
use std::fmt;

#[derive(Debug, Default)]
pub struct GroupsSample {
    /// All groups, whether or not this member has a replica.
    pub groups: Vec<GroupSample>,
    pub replicas: Vec<ReplicaSample>,
    pub is_moving: bool,
}

#[derive(Debug)]
pub struct GroupSample {
    pub group: u64,
    pub members: usize,
    pub namespaces: usize,
    pub is_changing: bool,
}

#[derive(Debug)]
pub struct ReplicaSample {
    pub group: u64,
    pub applied_index: u64,
    pub keys: u64,
    pub logical_bytes: u64,
    pub watch_lag_revisions: u64,
    pub metrics: Metrics,
}

/// Registers the metrics. Call it once per registry. `sample` is called at each scrape.
pub fn register(registry: &mut Registry, sample: impl Fn() -> GroupsSample + Send + Sync + 'static) {
    sampled::register_scrape_callback(registry, move |encoder| {
        let GroupsSample { groups, replicas, is_moving } = sample();
        if groups.is_empty() {
            return Ok(());
        }
        encode_gauge(encoder, "tenure_group_move_in_progress", "Whether a namespace is moving", is_moving.into())?;
        encode_groups(encoder, &groups)?;
        encode_replicas(&mut ReplicaEncoder { encoder, replicas: &replicas })
    });
}

fn encode_groups(encoder: &mut DescriptorEncoder<'_>, groups: &[GroupSample]) -> fmt::Result {
    let mut encode = |name, help, value: fn(&GroupSample) -> usize| {
        let series = groups.iter().map(|group| (group.group.to_string(), to_const_gauge(value(group) as u64)));
        encode_labelled_series(encoder, name, help, "group", series)
    };
    encode("tenure_group_members", "Members that the group should run on", |group| group.members)?;
    encode("tenure_group_namespaces", "Namespaces in the group", |group| group.namespaces)?;
    encode("tenure_group_changing", "Whether the group's voters are not yet on its members", |group| {
        group.is_changing.into()
    })
}

struct ReplicaEncoder<'a, 'b> {
    encoder: &'a mut DescriptorEncoder<'b>,
    replicas: &'a [ReplicaSample],
}

impl ReplicaEncoder<'_, '_> {
    fn encode<M: EncodeMetric>(&mut self, name: &str, help: &str, metric: fn(&ReplicaSample) -> M) -> fmt::Result {
        let series = self.replicas.iter().map(|replica| (replica.group.to_string(), metric(replica)));
        encode_labelled_series(self.encoder, &format!("tenure_group_{name}"), help, "group", series)
    }
}

fn encode_replicas(each: &mut ReplicaEncoder<'_, '_>) -> fmt::Result {
    each.encode("has_leader", "1 if this replica is in contact with a leader that has a quorum", |of| {
        of.metrics.has_leader.clone()
    })?;
    each.encode("is_leader", "Whether this replica leads", |of| of.metrics.is_leader.clone())?;
    each.encode("leader_changes", "Leader changes that this replica has seen", |of| of.metrics.leader_changes.clone())?;
    each.encode("applied_index", "The last applied entry of the group's log", |of| to_const_gauge(of.applied_index))?;
    each.encode("proposals_committed", "Committed proposals", |of| of.metrics.proposals_committed.clone())?;
    each.encode("proposals_failed", "Failed proposals", |of| of.metrics.proposals_failed.clone())?;
    each.encode("wal_fsync_duration_seconds", "Time to sync this replica's log", |of| of.metrics.wal_fsync.clone())?;
    each.encode("keys", "Keys in the group's namespaces", |of| to_const_gauge(of.keys))?;
    each.encode("logical_bytes", "Bytes in the group's namespaces", |of| to_const_gauge(of.logical_bytes))?;
    each.encode("watchers", "Open watches on this replica", |of| of.metrics.watchers.clone())?;
    each.encode("watch_lag_revisions", "How far its slowest watch is behind", |of| {
        to_const_gauge(of.watch_lag_revisions)
    })?;
    each.encode("admission_refused", "Requests refused with 429", |of| of.metrics.admission_refused.clone())?;
    each.encode("backup_lag_seconds", "Age of the oldest write that is in no backup", |of| {
        of.metrics.backup_lag.clone()
    })?;
    each.encode("backup_image_time_seconds", "Time of the newest verified image in the backup", |of| {
        of.metrics.backup_image_time.clone()
    })
}
