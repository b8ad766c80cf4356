//! Leases, and the TTLs of single keys. A background task renews a lease until its last clone is dropped.
//!
//! This module must not know which keys are attached.

use crate::internal::http::{Kind, Method, Patience, Request, format_api_duration};
use crate::internal::lease::{HoldEvent, LEASES, grant_request, keep_renewing, renew_request, revoke_best_effort};
use crate::internal::time::Instant;
use crate::scope::{Deadline, before_expiry, spawn};
use crate::{Error, Result, Tenure};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tenure_messages::coordination;
use tokio::sync::oneshot;

const TTL: &str = "/v1/ttl/";

impl Tenure {
    /// Returns the time until a key expires, or `None` if it does not exist or never expires.
    pub async fn ttl(&self, key: impl AsRef<[u8]>) -> Result<Option<Duration>> {
        match self.read(&Request::for_key(Method::Get, TTL, key.as_ref())).await {
            Err(error) if error.has_code("key-not-found") => Ok(None),
            answer => Ok(answer?.json::<Value>()?["remaining_ms"].as_u64().map(Duration::from_millis)),
        }
    }

    /// Makes a key expire `ttl` from now, without a new revision. Returns whether the key exists.
    pub async fn set_ttl(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<bool> {
        match self
            .write_keys(Request::for_key(Method::Put, TTL, key.as_ref()).with("ttl", format_api_duration(ttl)))
            .await
        {
            Err(Error::Other(cause)) if cause.code() == Some("key-not-found") => Ok(false),
            answer => answer.map(|_| true),
        }
    }

    /// Grants a lease. The keys that you [attach](crate::PutBuilder::lease) to it are deleted when you drop it, or `ttl`
    /// after this process has died.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// let lease = t.lease(std::time::Duration::from_secs(15)).await?;
    /// t.put("workers/7", "busy").lease(&lease).await?;
    /// lease.revoke().await?;
    /// assert_eq!(t.get("workers/7").await?, None);
    /// # Ok(()) });
    /// ```
    pub async fn lease(&self, ttl: Duration) -> Result<Lease> {
        let mut renewed_at = Instant::now();
        let grant = grant_request(ttl, None, None, None).with_new_idempotency_key()?;
        let id = self.read(&grant).await?.json::<coordination::Lease>()?.id;
        // A late answer leaves too little time to use the lease.
        if renewed_at.elapsed() > ttl / 3 {
            renewed_at =
                self.http.send_repeatedly(&renew_request(&id), Patience::for_timeout(self.timeout)).await?.sent;
        }
        let (tenure, deadline) = (self.clone(), Deadline::new(before_expiry(renewed_at + ttl, ttl)));
        let (in_use, dropped) = oneshot::channel();
        let lease = Lease { tenure: self.clone(), id: id.clone(), deadline: deadline.clone(), _in_use: in_use.into() };
        spawn(async move {
            let renewals = async {
                let extend = |event| {
                    if let HoldEvent::Renewed { sent } = event {
                        deadline.extend(before_expiry(sent + ttl, ttl));
                    }
                };
                deadline.run(keep_renewing(&tenure.http, &id, ttl / 3, renewed_at, extend)).await.ok();
                deadline.end();
                std::future::pending().await
            };
            tokio::select! {
                _ = dropped => revoke_best_effort(&tenure.http, &id).await,
                never = Box::pin(renewals) => never,
            }
        });
        Ok(lease)
    }
}

/// A lease, from [`Tenure::lease`]. It is renewed in the background, and revoked when its last clone is dropped. Before
/// your program exits, call [`Lease::revoke`], or its keys stay for the TTL.
#[derive(Debug, Clone)]
#[must_use = "the lease is revoked when this is dropped"]
pub struct Lease {
    tenure: Tenure,
    id: String,
    deadline: Deadline,
    _in_use: Arc<oneshot::Sender<()>>,
}

impl Lease {
    /// Returns the id, as `tenure lease` takes it.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Whether the lease still counts as held. Once this is false, it stays false.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.deadline.has_passed()
    }

    /// Waits until the lease is lost or revoked.
    pub async fn lost(&self) {
        self.deadline.passed().await;
    }

    /// Ends the lease, also for its clones, and waits until its keys are deleted. A lost lease is not an error.
    pub async fn revoke(self) -> Result<()> {
        self.deadline.end();
        match self.tenure.read(&Request::new(Method::Delete, format!("{LEASES}/{}", self.id))).await {
            Err(error) if error.kind() != Kind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}
