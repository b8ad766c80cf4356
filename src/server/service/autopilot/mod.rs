//! Autopilot: the leader of group 0 promotes, replaces and drains members, places groups, and spreads their leaders.
//!
//! Each round, `observe` collects the `facts`, `plan` turns them into one step, and `steps` takes it with the operations
//! that an operator would use. `admin` has the operator's requests, `status` what they see, and `rejoin` lets a member
//! back in after it has lost its disk.
//!
//! Invariants: a step depends only on the current facts, so any leader continues where another stopped; while autopilot
//! is off, it sends nothing unless somebody asks for the status. It must not know how a replica is copied.

mod admin;
mod facts;
mod observe;
mod plan;
mod rejoin;
mod setbacks;
mod status;
mod steps;

pub use admin::DrainOptions;
pub use rejoin::Readmission;
pub use status::AutopilotStatus;
pub use status::{MemberStatus, StepDescription};

use super::Autopilot;
use parking_lot::Mutex;
use std::time::Duration;
use tenure_model::Failure;
use tenure_model::group::GroupCommand;
use tenure_model::group::autopilot::{AutopilotCommand, AutopilotMode, AutopilotTable};

#[derive(Debug, Default)]
pub(super) struct AutopilotState {
    own: Mutex<observe::OwnHealth>,
    /// The lock is held while the members are asked, so that concurrent requests share the answers.
    observed: tokio::sync::Mutex<observe::Observations>,
    /// What an operator has to resolve. Only the leader knows.
    blockers: Mutex<Vec<String>>,
}

impl Autopilot<'_> {
    fn read_table(self) -> AutopilotTable {
        self.core.group_table().autopilot.clone().unwrap_or_default()
    }

    pub fn mode(self) -> AutopilotMode {
        self.core.group_table().autopilot_mode()
    }

    /// Returns what keeps autopilot from going on until an operator acts. It is empty unless this member leads.
    pub fn list_blockers(self) -> Vec<String> {
        self.state.blockers.lock().clone()
    }

    fn now(self) -> Duration {
        self.core.parts().clock.monotonic()
    }

    async fn propose(self, command: AutopilotCommand, timeout: Duration) -> Result<(), Failure> {
        self.service.groups().propose(&GroupCommand::Autopilot(command), timeout).await.map(drop)
    }
}
