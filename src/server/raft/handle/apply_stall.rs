//! Notices when a replica applies nothing although entries are committed, and says what it waits for.
//!
//! It compares the two positions, so it also finds a cause that nobody has thought of. It must not try to end the wait.

use crate::handle::replica::Replica;
use std::sync::Arc;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Checks are counted, and not seconds, because a process that was paused has not been waiting.
const STALLED_AFTER_CHECKS: u32 = 10;

pub(super) async fn run(replica: Arc<Replica>) {
    let (mut waiting_at, mut checks) = (None, 0_u32);
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let state = replica.state();
        let next = (state.committed > state.applied).then(|| state.applied.map_or(0, |index| index + 1));
        checks = if next == std::mem::replace(&mut waiting_at, next) { checks.saturating_add(1) } else { 0 };
        *replica.stalled_entry.lock() = next.filter(|_| checks >= STALLED_AFTER_CHECKS);
        if checks == STALLED_AFTER_CHECKS
            && let Some(stall) = describe(&replica)
        {
            tracing::error!("this member applies no writes: {stall}");
        }
    }
}

/// Returns the entry at which apply is stalled, with the reason.
pub(super) fn describe(replica: &Replica) -> Option<String> {
    let (applier, health) = (&replica.link.applier, replica.health.get());
    let index = (*replica.stalled_entry.lock()).filter(|index| !applier.progress().covers(*index))?;
    let missing = *replica.snapshots.staging().missing.borrow();
    let reason = if let Some(digest) = missing {
        let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("needs the backup with the SHA-256 {hex}, and no member has sent it")
    } else if health.is_blocked() {
        "needs a value that is damaged".to_owned()
    } else if !health.may_apply(index) {
        "waits for a good copy of the state from another member".to_owned()
    } else if applier.flush_tracker.first_unflushed() <= index {
        "waits for the disk to store it".to_owned()
    } else if applier.has_long_command() {
        "waits for a long command in a namespace".to_owned()
    } else {
        "takes unusually long to apply, or waits for a Raft snapshot to load".to_owned()
    };
    Some(format!("log entry {index} {reason}"))
}
