//! The claims that a write requires, from `--fence` or `TENURE_FENCE`. `lock`, `sem` and `elect` set that variable for
//! their command.
//!
//! Invariant: no fence replaces another. They add up.

use super::destination::fence_scope;
use crate::client::{Client, Method, Request};
use crate::exit::{CONDITION_FAILED, CliError, DENIED};
use clap::Args;
use serde_json::json;
use tenure_client::internal::fences::InheritedFences;

#[derive(Debug, Clone, Args)]
pub struct Fence {
    /// Write only if the lock NAME is still held with the fencing token TOKEN, as in `--fence deploy=42`; otherwise
    /// exit with code 4. Use `sem:NAME` for a semaphore and `election:NAME` for an election. `tenure lock` gives its
    /// command the token in TENURE_FENCING_TOKEN
    #[arg(long, value_name = "NAME=TOKEN,…", env = "TENURE_FENCE", hide_env_values = true)]
    fence: Option<String>,
}

impl Fence {
    /// Returns the fences for a command that has no `--fence`.
    pub fn from_environment() -> Self {
        Self { fence: std::env::var("TENURE_FENCE").ok() }
    }

    /// Returns only those of the enclosing claims that were taken through these endpoints and in this namespace.
    pub fn in_scope() -> Self {
        Self { fence: None }
    }

    /// Whether the option or its variable is set.
    pub fn is_set(&self) -> bool {
        self.fence.is_some()
    }

    /// Returns the value of `Tenure-Fence`. It has the enclosing claims too, even if the user has typed `--fence`.
    pub fn header_value(&self) -> Option<String> {
        let own = self.fence.iter().flat_map(|all| all.split(',').map(str::trim).map(str::to_owned));
        let mut fences: Vec<String> = own.collect();
        for fence in read_inherited().select(fence_scope()) {
            fences.extend((!fences.contains(&fence)).then_some(fence));
        }
        (!fences.is_empty()).then(|| fences.join(","))
    }

    pub fn add_to_request(&self, request: Request) -> Request {
        request.with_fence(self.header_value().as_deref())
    }
}

fn read_inherited() -> InheritedFences {
    InheritedFences::from_variables(|name| std::env::var(name).ok())
}

/// Returns the enclosing claims for a nested one. Other endpoints may lead to the same cluster, so this asks it whether
/// it knows the claims that were taken through them.
pub async fn find_enclosing_claims(client: &Client) -> Result<InheritedFences, CliError> {
    let mut inherited = read_inherited();
    for fence in inherited.list_through_other_endpoints(fence_scope()) {
        let probe = Request::new(Method::Post, "/v1/txn").with_json_body(&json!({})).with_fence(Some(&fence));
        match client.send(&probe).await.map_err(CliError::from) {
            Ok(_) => inherited.add_to_scope(&fence, fence_scope()),
            Err(error) if matches!(error.exit_code(), CONDITION_FAILED | DENIED) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(inherited)
}
