//! Ends the process on a storage fault. The fault is logged once and never retried. The next start rebuilds the state
//! from the log and the snapshots, and fails if they are damaged.

use std::sync::{Arc, Once};
use tenure_model::Fault;
use tenure_telemetry::stderr;

/// BSD's EX_IOERR, so that a supervisor's log shows why the process exited.
const EXIT_CODE: i32 = 74;

pub(super) type FaultHandler = Arc<dyn Fn(&Fault) + Send + Sync>;

/// Returns the fault handler for all storage components. The first call ends the process.
#[must_use]
pub(super) fn build_fault_handler() -> FaultHandler {
    let report = Once::new();
    Arc::new(move |fault| {
        // Only the first fault is logged. Later ones wait here, so that they do not exit before it is written.
        report.call_once(|| {
            tracing::error!(%fault, "storage fault: exiting");
            stderr::flush();
        });
        exit_process();
    })
}

#[expect(clippy::disallowed_methods, reason = "fail-stop: the one place that ends the process on a fault")]
fn exit_process() -> ! {
    std::process::exit(EXIT_CODE)
}
