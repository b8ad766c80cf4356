//! Starts what a member does for the continuous backups. The simulation starts its members' backups here too.

use crate::data_dir::permissions::GROUPS_DIR;
use crate::recovery::backup_reader::LocationReader;
use crate::recovery::backups::SCRATCH_DIR;
use futures_util::future::BoxFuture;
use std::path::PathBuf;
use std::sync::Arc;
use tenure_backup::{AuditState, GroupShipper, Place, Retention};
use tenure_env::TaskSet;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_raft::Consensus;
use tenure_service::Service;
use tenure_service::groups::ReplicaBackups;

/// Where a member writes the backups of the groups that it leads.
#[derive(Debug)]
pub struct BackupTarget {
    pub place: Place,
    pub key_file: Option<PathBuf>,
    pub retention: Retention,
    /// The settings for images and retention that are not at their defaults, with their values.
    pub retention_flags: Vec<(&'static str, String)>,
    pub cluster_id: u64,
    pub data_dir: PathBuf,
}

struct GroupBackups {
    target: BackupTarget,
    cluster: Consensus,
}

/// Returns what backs up the groups other than 0. `cluster` is the member's replica of group 0.
pub fn start_backup_tasks(
    target: Option<BackupTarget>,
    service: &Service,
    cluster: &Consensus,
    tasks: &TaskSet,
) -> Option<Arc<dyn ReplicaBackups>> {
    let backups = target.map(|target| {
        let BackupTarget { place, key_file, retention_flags, cluster_id, data_dir, .. } = &target;
        let reader =
            LocationReader::new(place.clone(), key_file.clone(), retention_flags.clone(), *cluster_id, data_dir);
        service.continuous_backup().set_reader(Arc::new(reader));
        let backups: Arc<dyn ReplicaBackups> = Arc::new(GroupBackups { target, cluster: cluster.clone() });
        tasks.spawn_until_stop("backup", service.groups().run_backups(&*backups));
        tasks.spawn_until_stop("idle groups", tenure_service::backup::idle_groups::run(service.clone()));
        backups
    });
    tasks.spawn_until_stop("backup policy", tenure_service::backup::policy::run(service.clone()));
    backups
}

impl ReplicaBackups for GroupBackups {
    fn run(&self, group: GroupId, service: &Service, parts: &tenure_service::Parts) -> BoxFuture<'static, ()> {
        let (target, service, for_others) = (&self.target, service.clone(), service.clone());
        let (for_listings, for_asking) = (service.clone(), service.clone());
        let dir = match group {
            GROUP_0 => target.data_dir.clone(),
            group => target.data_dir.join(GROUPS_DIR).join(group.to_string()),
        };
        let shipper = GroupShipper {
            group,
            cluster: self.cluster.clone(),
            place: target.place.clone(),
            key_file: target.key_file.clone(),
            cluster_id: target.cluster_id,
            retention: target.retention,
            scratch: dir.join(SCRATCH_DIR),
            consensus: parts.consensus.clone(),
            snapshots: parts.snapshots.clone(),
            clock: parts.clock.clone(),
            metrics: parts.metrics.clone(),
            tasks: parts.tasks.clone(),
            on_alarm: Box::new(move |alarm| service.health().set_backup_alarm(alarm)),
            idle_notices: for_others.continuous_backup().watch_idle_notices(),
            on_chain_start: Box::new(move |at_ms| for_others.continuous_backup().record_chain_start(at_ms)),
            on_listing: Box::new(move |end| for_listings.continuous_backup().record_listed_end(end)),
            fetch_listed_end: Box::new(move || {
                let service = for_asking.clone();
                Box::pin(async move { tenure_service::backup::idle_groups::fetch_listed_end(&service).await })
            }),
            audit: AuditState::default(),
        };
        Box::pin(shipper.run())
    }
}
