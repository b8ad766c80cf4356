//! Keeps a service instance in the store while it is healthy.
//!
//! Invariants: its key is attached to a lease that this process holds, so the key disappears however the process exits.
//! An outage changes neither the lease nor the key. The key is written only if it is free, is ours, or belongs to a
//! process that is known to be dead.

use super::host_name;
use super::http::{Answer, Body, Client, Entry, Error, Kind, Method, Patience, Request, format_api_duration};
use super::instance::{Address, Instance, InstanceName};
use super::lease::{HoldEvent, HoldPlan, grant_request, revoke_best_effort};
use super::process::Process;
use crate::internal::time::{Instant, add_jitter};
use parking_lot::Mutex;
use serde::Deserialize;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_dial::internal::service_names::{CHECK_FAILED_TAG, check_instance_size};
use tenure_messages::coordination::Lease;
use tokio::sync::watch;

/// A member that renews a lease notices within this time that the holder's host has vanished.
const DEAD_HOST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the first registration may take.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one request waits for a change.
const LONG_POLL_WAIT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(200);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);
/// How many of our own leases to remember, since the key may still be attached to one of them.
const OWN_LEASES_MAX: usize = 16;
/// A write's message may have 1,024 bytes.
const CHECK_MESSAGE_CHARS_MAX: usize = 240;

#[derive(Debug, Clone)]
pub struct RegisterPlan {
    pub name: InstanceName,
    pub address: Option<Address>,
    pub meta: Vec<(String, String)>,
    pub ttl: Duration,
    /// Whether a health check decides if the instance is registered. Its lease says so, for the console.
    pub has_check: bool,
    /// The value of `Tenure-Fence` for the writes.
    pub fence: Option<String>,
    /// How long to wait if another instance has the name. The default is as long as a crashed one can keep it.
    pub wait: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// No check has passed yet.
    Starting,
    Passing,
    Failing(String),
    /// The service was asked to stop. This state is final.
    Leaving,
}

#[derive(Debug)]
pub enum Event<'a> {
    /// The key is about to be attached to this new lease.
    Granted(&'a str),
    /// The key that was created at this revision is ours, and cannot expire before `safe_until`.
    Present { create_revision: i64, safe_until: Instant },
    /// The key is gone, or somebody has changed it.
    Absent,
    /// A new state for people to read. It continues the instance's name.
    Status(&'a str),
}

/// The reason why the first registration failed.
#[derive(Debug)]
pub enum RegisterError {
    /// Another instance, on the host `node`, has the name.
    NameTaken {
        message: String,
        node: Option<String>,
    },
    /// The key exists and will never expire.
    KeyWithoutLease {
        message: String,
        key: String,
    },
    Failed(Error),
}

pub struct Registrar {
    client: Client,
    plan: RegisterPlan,
    on_event: Box<dyn Fn(Event<'_>) + Send + Sync>,
    key: String,
    /// Shared with `Registration`. It loses `Addr` if a schema refuses that field.
    pub(crate) value: Arc<Mutex<String>>,
    /// This process's leases, newest last. We may overwrite the key if it is attached to one of them.
    own_leases: Vec<String>,
    /// The last status reported, so that it is not repeated.
    last_message: String,
    /// Whether the store may still say that the check fails.
    has_recorded_failure: bool,
}

/// A successful registration: the key exists and is attached to one of our leases.
#[derive(Debug)]
pub struct RegisteredKey {
    lease: String,
    revision: i64,
    create_revision: i64,
}

/// The reason why the key was not written.
enum WriteError {
    /// Another instance has the name.
    NameTaken(Box<Entry>),
    InMaintenance,
    Failed(Error),
}

impl From<Error> for WriteError {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// The instance that currently has the name: its lease's TTL, and whether its process is alive, if known.
struct NameHolder {
    ttl: Duration,
    is_alive: Option<bool>,
}

#[derive(Debug, Deserialize)]
struct Put {
    revision: i64,
}

impl Registrar {
    pub fn new(client: Client, plan: RegisterPlan, on_event: impl Fn(Event<'_>) + Send + Sync + 'static) -> Self {
        let value = Arc::new(Mutex::new(Instance::encode_value(plan.address.as_ref(), &host_name(), &plan.meta)));
        let (key, on_event) = (plan.name.store_key(), Box::new(on_event));
        Self {
            client,
            plan,
            on_event,
            key,
            value,
            own_leases: Vec::new(),
            last_message: String::new(),
            has_recorded_failure: false,
        }
    }

    fn report_status(&mut self, text: String) {
        if text != self.last_message {
            (self.on_event)(Event::Status(&text));
            self.last_message = text;
        }
    }

    /// Registers the instance, or with `only_look` only checks that the name is free and returns `None`. It also
    /// returns `None` during maintenance, so that the service can start.
    pub async fn register(&mut self, only_look: bool) -> Result<Option<RegisteredKey>, RegisterError> {
        check_instance_size(self.value.lock().len()).map_err(|why| RegisterError::Failed(Error::Usage(why)))?;
        let began = Instant::now();
        loop {
            let entering = async {
                match self.fetch_foreign_entry().await? {
                    Some(entry) => Err(WriteError::NameTaken(Box::new(entry))),
                    None if only_look => Ok(None),
                    None => self.grant_lease_and_put_key().await.map(Some),
                }
            };
            let (why, error) = match tokio::time::timeout(REGISTER_TIMEOUT, entering).await {
                Ok(Ok(here)) => {
                    if here.is_some() {
                        self.report_status("is registered".to_owned());
                    }
                    return Ok(here);
                }
                Ok(Err(WriteError::NameTaken(entry))) => {
                    self.wait_for_name_release(&entry, began).await?;
                    continue;
                }
                Ok(Err(WriteError::InMaintenance)) => return Ok(None),
                Ok(Err(WriteError::Failed(error))) => (error.to_string(), error),
                Err(_) => {
                    let timed_out =
                        Error::NoAnswer { endpoint: "the members".to_owned(), message: "timed out".to_owned() };
                    (format!("no response within {} s", REGISTER_TIMEOUT.as_secs()), timed_out)
                }
            };
            if error.is_transient() {
                self.report_status(format!("cannot be registered for now: {why}"));
            }
            return Err(RegisterError::Failed(error));
        }
    }

    async fn read(&self, request: &Request) -> Result<Answer, Error> {
        Ok(self.client.send_repeatedly(request, Patience::ONE_ROUND).await?.answer)
    }

    async fn write(&self, request: Request) -> Result<Answer, Error> {
        let request = request.with_fence(self.plan.fence.as_deref()).with_new_idempotency_key()?;
        Ok(self.client.send_repeatedly(&request, Patience::ONE_ROUND).await?.answer)
    }

    /// Returns the entry at our key, unless there is none or it is ours.
    async fn fetch_foreign_entry(&self) -> Result<Option<Entry>, Error> {
        Ok(self.fetch_entry(&self.key).await?.filter(|entry| !self.owns_entry(entry)))
    }

    async fn fetch_entry(&self, key: &str) -> Result<Option<Entry>, Error> {
        match self.read(&Request::for_key(Method::Get, "/v1/kv/", key.as_bytes()).with("format", "json")).await {
            Ok(answer) => answer.json().map(Some),
            Err(error) if error.kind() == Kind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn owns_entry(&self, entry: &Entry) -> bool {
        entry.lease.as_ref().is_some_and(|lease| self.own_leases.contains(lease))
    }

    /// Looks up the lease of the instance that has the name, and revokes it if its process is known to be dead. Returns
    /// `None` if the key has no lease.
    async fn check_name_holder(&self, entry: &Entry) -> Result<Option<NameHolder>, Error> {
        let Some(lease) = &entry.lease else { return Ok(None) };
        let lease: Lease = self.read(&Request::new(Method::Get, format!("/v1/leases/{lease}"))).await?.json()?;
        let lives = serde_json::from_value(lease.metadata.unwrap_or_default())
            .ok()
            .and_then(|process: Process| process.is_alive());
        if lives == Some(false) {
            revoke_best_effort(&self.client, &lease.id).await;
        }
        Ok(Some(NameHolder { ttl: Duration::from_millis(lease.ttl_ms), is_alive: lives }))
    }

    /// Waits for another instance to give up the name. Returns `Ok` when it is worth trying again.
    async fn wait_for_name_release(&mut self, entry: &Entry, began: Instant) -> Result<(), RegisterError> {
        let other = match self.check_name_holder(entry).await {
            Ok(Some(NameHolder { is_alive: Some(false), .. })) => {
                // Its lease is revoked by now, unless we have no right to do that.
                tokio::time::timeout(RETRY_DELAY_MAX, self.wait_for_key_change(&self.key, entry.mod_revision))
                    .await
                    .ok();
                return Ok(());
            }
            Ok(Some(other)) => other,
            Ok(None) => {
                let message = format!("{} exists without a lease, so it will not expire", self.key);
                return Err(RegisterError::KeyWithoutLease { message, key: self.key.clone() });
            }
            Err(error) if error.kind() == Kind::NotFound || error.is_transient() => {
                // The lease is ending, or the error is transient.
                tokio::time::sleep(RETRY_DELAY).await;
                return Ok(());
            }
            Err(error) => return Err(RegisterError::Failed(error)),
        };
        let node =
            Instance::from_entry(self.key.as_bytes(), &entry.value_bytes()).ok().and_then(|instance| instance.node);
        let by = node.as_ref().map(|node| format!(" by {node}")).unwrap_or_default();
        let patience = match self.plan.wait {
            Some(wait) => wait,
            None if other.is_alive == Some(true) => Duration::ZERO,
            None => other.ttl + DEAD_HOST_TIMEOUT,
        };
        let left = patience.saturating_sub(began.elapsed());
        if left.is_zero() {
            return Err(RegisterError::NameTaken {
                message: format!("{} is already registered{by}", self.plan.name),
                node,
            });
        }
        self.report_status(format!(
            "is registered{by}: waiting up to {} s for that registration to end",
            patience.as_secs()
        ));
        // If this times out, the next attempt reports it.
        tokio::time::timeout(left, self.wait_for_key_change(&self.key, entry.mod_revision)).await.ok();
        Ok(())
    }

    /// Grants a new lease and writes the key with it.
    async fn grant_lease_and_put_key(&mut self) -> Result<RegisteredKey, WriteError> {
        let mut metadata = Process::current().and_then(|process| serde_json::to_value(process).ok());
        if self.plan.has_check {
            metadata.get_or_insert_default()["checked"] = true.into();
        }
        let request = grant_request(self.plan.ttl, Some(&self.key), None, metadata);
        let sent = Instant::now();
        let lease = self.write(request).await?.json::<Lease>()?.id;
        if self.own_leases.len() == OWN_LEASES_MAX {
            self.own_leases.remove(0);
        }
        self.own_leases.push(lease.clone());
        (self.on_event)(Event::Granted(&lease));
        let mut replaced: Option<Entry> = None;
        loop {
            let value = self.value.lock().clone();
            let request = Request::for_key(Method::Put, "/v1/kv/", self.key.as_bytes())
                .with("lease", &lease)
                .with("cas", replaced.as_ref().map_or(0, |entry| entry.mod_revision).to_string())
                .header("Content-Type", "application/json")
                .body(Body::Inline(value.clone().into()));
            let error = match self.write(request).await {
                Ok(answer) => {
                    let Put { revision } = answer.json()?;
                    let create_revision = replaced.map_or(revision, |entry| entry.create_revision);
                    (self.on_event)(Event::Present { create_revision, safe_until: sent + self.plan.ttl });
                    return Ok(RegisteredKey { lease, revision, create_revision });
                }
                Err(error) => error,
            };
            if error.has_code("in-maintenance") {
                (self.on_event)(Event::Absent);
                // While an earlier lease lives, the store would bring the key back, even if the check fails by then.
                self.revoke_last_leases().await;
                return Err(WriteError::InMaintenance);
            }
            // A schema may allow only the fields that Tenure itself reads.
            if error.has_code("schema-violation")
                && let Some(shorter) = Instance::remove_resolver_field(&value)
            {
                *self.value.lock() = shorter;
                continue;
            }
            let refusal = error.problem().filter(|problem| problem.code == "precondition-failed");
            let there = refusal.map(|problem| problem.more.get("current").cloned().unwrap_or_default());
            match there.map(serde_json::from_value::<Option<Entry>>) {
                Some(Ok(None)) => {
                    (self.on_event)(Event::Absent);
                    replaced = None;
                }
                Some(Ok(Some(entry))) if self.owns_entry(&entry) => replaced = Some(entry),
                Some(Ok(Some(entry))) => {
                    // Report the loss first, because the revoke can take seconds.
                    (self.on_event)(Event::Absent);
                    revoke_best_effort(&self.client, &lease).await;
                    return Err(WriteError::NameTaken(Box::new(entry)));
                }
                Some(Err(_)) | None => return Err(error.into()),
            }
        }
    }

    /// Waits until the maintenance may have ended. The caller then tries to register again.
    async fn wait_out_maintenance(&mut self) {
        let key = self.plan.name.maintenance_key();
        if let Ok(Some(entry)) = self.fetch_entry(&key).await {
            self.report_status("is not registered: it is in maintenance".to_owned());
            self.wait_for_key_change(&key, entry.mod_revision).await;
        }
    }

    /// Waits until the key is changed or deleted after this revision.
    async fn wait_for_key_change(&self, key: &str, revision: i64) {
        let request = Request::for_key(Method::Get, "/v1/kv/", key.as_bytes())
            .with("wait", format!("{}s", LONG_POLL_WAIT.as_secs()))
            .header("If-None-Match", format!("\"{revision}\""))
            .with_wait(LONG_POLL_WAIT);
        loop {
            match self.client.send(&request).await {
                Ok(answer) if answer.status() == 304 => {}
                Ok(_) => return,
                Err(error) if error.kind() == Kind::NotFound => return,
                Err(_) => tokio::time::sleep(add_jitter(RETRY_DELAY_MAX)).await,
            }
        }
    }

    /// Keeps the key registered while the service is healthy, across member failures.
    pub async fn keep_registered(
        &mut self,
        mut here: Option<RegisteredKey>,
        mut health: watch::Receiver<Health>,
    ) -> Infallible {
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        loop {
            let began = Instant::now();
            let now = match here.take() {
                Some(now) => Ok(now),
                None => {
                    self.wait_until_healthy(&mut health).await;
                    self.grant_lease_and_put_key().await
                }
            };
            match now {
                Ok(now) => {
                    self.report_status("is registered".to_owned());
                    self.hold(&now, &mut health).await;
                }
                Err(WriteError::NameTaken(entry)) => {
                    if !matches!(
                        self.check_name_holder(&entry).await,
                        Ok(Some(NameHolder { is_alive: Some(false), .. }))
                    ) {
                        self.report_status("is not registered: another instance has the name".to_owned());
                        self.wait_for_key_change(&self.key, entry.mod_revision).await;
                    }
                }
                Err(WriteError::InMaintenance) => self.wait_out_maintenance().await,
                Err(WriteError::Failed(error)) => self.report_status(format!("cannot be registered for now: {error}")),
            }
            // Retry at once after a long-lived attempt. Otherwise back off.
            if began.elapsed() > RETRY_DELAY_MAX {
                backoff.reset();
            } else {
                tokio::time::sleep(add_jitter(backoff.next_pause())).await;
            }
        }
    }

    /// Renews the key's lease until the key has to be written again, or the service is unhealthy.
    async fn hold(&mut self, key: &RegisteredKey, health: &mut watch::Receiver<Health>) {
        let (plan, ttl) = (HoldPlan { id: &key.lease, every: None, keep: false }, self.plan.ttl);
        let is_failing = AtomicBool::new(false);
        let report = |event| match event {
            HoldEvent::Renewed { sent } => {
                (self.on_event)(Event::Present { create_revision: key.create_revision, safe_until: sent + ttl });
                if is_failing.swap(false, Ordering::Relaxed) {
                    (self.on_event)(Event::Status("is registered"));
                }
            }
            HoldEvent::Failed(error) if !is_failing.swap(true, Ordering::Relaxed) => {
                (self.on_event)(Event::Status(&format!("cannot be renewed for now: {error}")));
            }
            HoldEvent::Failed(_) | HoldEvent::Heartbeat => {}
        };
        tokio::select! {
            () = plan.hold(&self.client, ttl, report) => {}
            () = self.wait_for_key_change(&self.key, key.revision) => {}
            health = wait_until_unhealthy(health) => self.revoke_with_reason(&key.lease, &health).await,
        }
        if is_failing.into_inner() {
            self.last_message.clear();
        }
        (self.on_event)(Event::Absent);
    }

    async fn revoke_with_reason(&self, lease: &str, health: &Health) {
        let message = match health {
            Health::Failing(why) => Some(format!("{CHECK_FAILED_TAG}{why:.CHECK_MESSAGE_CHARS_MAX$}")),
            _ => None,
        };
        revoke_best_effort(&self.client.clone().with_message(message.as_deref()), lease).await;
    }

    async fn wait_until_healthy(&mut self, health: &mut watch::Receiver<Health>) {
        loop {
            let now = health.borrow_and_update().clone();
            match &now {
                Health::Passing => return self.remove_failure_record().await,
                Health::Starting => {}
                Health::Failing(why) => {
                    self.report_status(format!("is not registered because its check fails: {why}"));
                    self.has_recorded_failure = true;
                }
                Health::Leaving => self.report_status("is leaving: it was asked to stop".to_owned()),
            }
            let record = async {
                if let Health::Failing(why) = &now {
                    self.keep_failure_recorded(why).await;
                }
                std::future::pending::<Infallible>().await
            };
            tokio::select! {
                Ok(()) = health.changed() => {}
                never = Box::pin(record) => match never {},
            }
        }
    }

    /// Tells readers why the instance is absent, even if it has never registered. The key expires if this process dies.
    /// Returns if the cluster refuses it.
    async fn keep_failure_recorded(&self, why: &str) {
        let request = Request::for_key(Method::Put, "/v1/kv/", self.plan.name.failure_key().as_bytes())
            .with("ttl", format_api_duration(self.plan.ttl))
            .flag("renew", true)
            .body(Body::Inline(format!("{why:.CHECK_MESSAGE_CHARS_MAX$}").into()));
        loop {
            match self.client.send_repeatedly(&request, Patience::ONE_ROUND).await {
                Err(error) if !error.is_transient() => return,
                _ => tokio::time::sleep(self.plan.ttl / 3).await,
            }
        }
    }

    async fn remove_failure_record(&mut self) {
        if std::mem::take(&mut self.has_recorded_failure) {
            let request = Request::for_key(Method::Delete, "/v1/kv/", self.plan.name.failure_key().as_bytes());
            tokio::time::timeout(RETRY_DELAY_MAX, self.client.send(&request)).await.ok();
        }
    }

    /// Removes the key. If no member can be reached, it expires with its TTL.
    pub async fn deregister(&mut self) {
        self.remove_failure_record().await;
        self.revoke_last_leases().await;
    }

    /// The key is attached to the newest lease, or else to the one before it.
    async fn revoke_last_leases(&self) {
        for lease in self.own_leases.iter().rev().take(2) {
            revoke_best_effort(&self.client, lease).await;
        }
    }
}

async fn wait_until_unhealthy(health: &mut watch::Receiver<Health>) -> Health {
    let unhealthy = health.wait_for(|health| *health != Health::Passing).await.map(|health| health.clone());
    match unhealthy {
        Ok(health) => health,
        Err(_) => std::future::pending().await,
    }
}
