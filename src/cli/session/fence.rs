//! The claims that a write requires, from `--fence` or `TENURE_FENCE`. `lock`, `sem` and `elect` set that variable for
//! their command.

use crate::client::Request;
use clap::Args;

#[derive(Debug, Clone, Args)]
pub(crate) struct Fence {
    /// Write only if the lock NAME is still held with the fencing token TOKEN, as in `--fence deploy=42`; otherwise
    /// exit with code 4. Use `sem:NAME` for a semaphore and `election:NAME` for an election. `tenure lock` gives its
    /// command the token in TENURE_FENCING_TOKEN
    #[arg(long, value_name = "NAME=TOKEN,…", env = "TENURE_FENCE", hide_env_values = true)]
    fence: Option<String>,
}

impl Fence {
    /// Reads `TENURE_FENCE`, for a command without `--fence`.
    pub(crate) fn from_environment() -> Self {
        Self { fence: std::env::var("TENURE_FENCE").ok() }
    }

    /// Returns the claims as typed.
    pub(crate) fn header_value(&self) -> Option<&str> {
        self.fence.as_deref()
    }

    pub(crate) fn add_to_request(&self, request: Request) -> Request {
        request.with_fence(self.header_value())
    }
}
