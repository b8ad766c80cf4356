//! The parameters of one seed's run: its size, its timing, and its kinds of fault. Each seed omits some kinds, so that
//! one kind cannot mask a bug that another would expose.

use super::backups::BackupSetup;
use super::rng::Rng;
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The process dies. Its unsynced writes survive.
    Kill,
    /// Power fails. A random part of the unsynced writes survives.
    PowerCut,
    /// Power fails everywhere at once.
    PowerCutAll,
    /// The process is paused.
    Pause,
    /// A member is partitioned from all others in both directions.
    Isolate,
    /// A member can send but not receive, or the reverse.
    OneWay,
    /// The cluster is partitioned into two halves.
    Split,
    /// Messages between one member and the others take up to seconds.
    Slow,
    /// Messages to a member, and soon also from it, are held and then delivered in order. This models a network that
    /// stalls without breaking connections.
    Late,
    /// The log's disk hangs.
    DiskHang,
    /// The wall clock jumps.
    WallStep,
    /// Leadership is transferred.
    Transfer,
    /// A member is added and promoted, or removed.
    Membership,
}

pub(crate) const FAULTS: [Fault; 13] = [
    Fault::Kill,
    Fault::PowerCut,
    Fault::PowerCutAll,
    Fault::Pause,
    Fault::Isolate,
    Fault::OneWay,
    Fault::Split,
    Fault::Slow,
    Fault::Late,
    Fault::DiskHang,
    Fault::WallStep,
    Fault::Transfer,
    Fault::Membership,
];

#[derive(Debug, Clone)]
pub(crate) struct RunParameters {
    pub(crate) members: u64,
    pub(crate) tick_us: u64,
    /// How long the fault phase lasts. The healing phase follows it.
    pub(crate) fault_phase_ms: u64,
    pub(crate) fault_every_ms: u64,
    pub(crate) faults: Vec<Fault>,
    /// The percentage of leader changes that trigger a fault immediately, at the start of the term.
    pub(crate) new_leader_fault_percent: u64,
    pub(crate) delay_us: (u64, u64),
    /// Messages between members that are lost, per 10,000. `duplication_rate` is the same rate for duplicated calls.
    pub(crate) loss_rate: u64,
    pub(crate) duplication_rate: u64,
    /// Responses to clients that are lost, per 10,000.
    pub(crate) response_loss_rate: u64,
    /// The minimum and maximum duration of a sync.
    pub(crate) sync_us: (u64, u64),
    pub(crate) snapshot_log_bytes: u64,
    pub(crate) ring_bytes: usize,
    pub(crate) segment_bytes: u64,
    pub(crate) workers: u64,
    /// Whether to trigger extra snapshots, beyond the automatic ones. `compactions` does the same for compaction.
    pub(crate) snapshots: bool,
    pub(crate) compactions: bool,
    /// Whether clients use namespaces. If not, the cluster stays below the feature level that introduced them.
    pub(crate) namespaces: bool,
    /// Whether some values are large enough for value files, which need the feature level that namespaces bring.
    pub(crate) large_values: bool,
    /// Whether the members run replicas of other groups.
    pub(crate) groups: bool,
    pub(crate) log_damage: bool,
    /// Whether the members encrypt their files. They do for odd seeds.
    pub(crate) is_encrypted: bool,
    pub(crate) autopilot: bool,
    pub(crate) backups: Option<Arc<BackupSetup>>,
}

/// Returns the faults named in `TENURE_SIM_FAULTS`, which override the seed's choice.
pub(crate) fn faults_from_env() -> Option<Vec<Fault>> {
    let text = std::env::var("TENURE_SIM_FAULTS").ok()?;
    let named = |name: &str| FAULTS.into_iter().find(|fault| format!("{fault:?}") == name);
    let faults: Option<Vec<Fault>> = text.split(',').map(named).collect();
    Some(faults.unwrap_or_else(|| panic!("TENURE_SIM_FAULTS={text}: expected some of {FAULTS:?}, with commas")))
}

impl RunParameters {
    pub(crate) fn random(rng: &mut Rng) -> Self {
        let mut faults: Vec<Fault> = FAULTS.into_iter().filter(|_| rng.percent_chance(60)).collect();
        if faults.is_empty() {
            faults.push(Fault::Kill);
        }
        if let Some(wanted) = faults_from_env() {
            faults = wanted;
        }
        let slowest = if rng.percent_chance(70) { 6_000 } else { 40_000 };
        Self {
            members: if rng.percent_chance(75) { 3 } else { 5 },
            tick_us: 4_000,
            fault_phase_ms: rng.between(10_000, 14_000),
            fault_every_ms: rng.between(400, 1_500),
            faults,
            new_leader_fault_percent: if rng.percent_chance(50) { rng.between(20, 100) } else { 0 },
            delay_us: (200, rng.between(1_000, slowest)),
            loss_rate: if rng.percent_chance(50) { rng.between(1, 60) } else { 0 },
            duplication_rate: if rng.percent_chance(50) { rng.between(1, 300) } else { 0 },
            response_loss_rate: if rng.percent_chance(70) { rng.between(1, 300) } else { 0 },
            sync_us: (500, rng.between(1_000, 12_000)),
            snapshot_log_bytes: rng.between(8, 64) << 10,
            ring_bytes: if rng.percent_chance(50) { 4 << 10 } else { 1 << 20 },
            segment_bytes: rng.between(16, 128) << 10,
            workers: rng.between(3, 6),
            snapshots: rng.percent_chance(60),
            compactions: rng.percent_chance(60),
            namespaces: rng.percent_chance(50),
            large_values: rng.percent_chance(50),
            groups: false,
            log_damage: false,
            is_encrypted: false,
            autopilot: false,
            backups: None,
        }
    }
}
