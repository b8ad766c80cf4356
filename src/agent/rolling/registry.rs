//! The fleet's keys in the store: a registration for each instance, and the record beside them, where the same rights
//! cover it. This module must not know what either leads to.

use super::record::{Record, View};
use super::status::{ProcessId, Registration, Status};
use serde_json::json;
use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::time::Duration;
use tenure_client::internal::host_name;
use tenure_client::internal::instance::{InstanceName, ROLLOUT_RECORD, SERVICES_PREFIX};
use tenure_client::internal::lease::{HoldPlan, grant_request, revoke_best_effort};
use tenure_client::internal::mirror::{Mirror, Options, Target};
use tenure_env::{Entropy, SystemEntropy};
use tenure_messages::coordination::Lease;
use tenure_shell::client::{Client, Error, Method, Request};
use tenure_shell::session::print_note;
use tenure_shell::warden::Revoker;
use tokio::sync::{Notify, watch};

const RETRY_DELAY: Duration = Duration::from_millis(500);
const HOST_NAME_CHARS_MAX: usize = 100;
const CONDITION_FAILED: &str = "precondition-failed";

/// Whether waiting may help. It does not in a store that is full.
pub(super) fn is_outage(error: &Error) -> bool {
    const STORAGE_FULL: u16 = 507;
    error.problem().is_none_or(|problem| error.is_transient() && problem.status != STORAGE_FULL)
}

pub(super) fn build_mirror(client: &Client, service: &str) -> Mirror {
    // The fleet is listed again before each decision, so it does not matter which store it comes from.
    let options = Options { ignores_store_identity: true, ..Options::default() };
    Mirror::new(client.clone(), [Target::from_prefix(format!("{SERVICES_PREFIX}{service}/"))], options)
}

/// Returns the fleet as the mirror has it, and the revision at which its record was written. A key that cannot be
/// parsed is ignored.
pub(super) async fn read_view(mirror: &mut Mirror) -> Result<(View, i64), Error> {
    mirror.read_all().await?;
    let (mut view, mut revision) = (View::default(), 0);
    for (key, entry) in mirror.state().list_all() {
        let name = String::from_utf8_lossy(key).splitn(3, '/').nth(2).unwrap_or_default().to_owned();
        if name == ROLLOUT_RECORD {
            (view.record, revision) =
                (serde_json::from_slice(&entry.value_bytes()).unwrap_or_default(), entry.mod_revision);
        } else if let Ok(registration) = serde_json::from_slice::<Registration>(&entry.value_bytes()) {
            view.peers.push(registration.into_peer(name));
        }
    }
    Ok((view, revision))
}

/// Like `read_view`, at the cluster's newest revision.
pub(super) async fn fetch_view(client: &Client, service: &str) -> Result<(View, i64), Error> {
    read_view(&mut build_mirror(client, service)).await
}

pub(super) struct Registry {
    client: Client,
    name: RefCell<InstanceName>,
    pub(super) process: ProcessId,
    ttl: Duration,
    label: &'static str,
    revoker: Revoker,
    lease: Cell<Option<String>>,
    pub(super) is_refused: Cell<bool>,
    wanted: watch::Sender<Option<Status>>,
    /// The last status that the store has taken or refused. A role without the right to register still takes turns.
    pub(super) answered: watch::Sender<Option<Status>>,
    /// Signals that the registration has ended, before it is made again.
    pub(super) lost: Notify,
}

fn format_instance_name(suffix: &str) -> String {
    let host = host_name().replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
    format!("{host:.HOST_NAME_CHARS_MAX$}{suffix}:{}", std::process::id())
}

impl Registry {
    pub(super) fn new(client: Client, service: String, ttl: Duration, label: &'static str) -> Self {
        let name = RefCell::new(InstanceName { service, instance: format_instance_name("") });
        let (revoker, (lease, is_refused, wanted, answered, lost)) =
            (Revoker::start(&client, None), Default::default());
        let process = (SystemEntropy.next_u64() >> ProcessId::BITS) as ProcessId;
        Self { client, name, process, ttl, label, revoker, lease, is_refused, wanted, answered, lost }
    }

    pub(super) fn name(&self) -> InstanceName {
        self.name.borrow().clone()
    }

    pub(super) fn publish(&self, status: Status) {
        self.wanted.send_if_modified(|wanted| wanted.replace(status.clone()) != Some(status));
    }

    pub(super) fn publish_again(&self) {
        self.wanted.send_modify(|_| {});
    }

    pub(super) async fn wait_until_published(&self) {
        self.answered.subscribe().wait_for(|answered| *answered == *self.wanted.borrow()).await.ok();
    }

    /// Returns `false` if another instance has written the record since `revision`.
    pub(super) async fn store_record(&self, record: &Record, revision: i64) -> Result<bool, Error> {
        let key = format!("{SERVICES_PREFIX}{}/{ROLLOUT_RECORD}", self.name().service);
        let put = Request::for_key(Method::Put, "/v1/kv/", key.as_bytes()).with("cas", revision.to_string());
        match self.client.send(&put.with_json_body(&json!(record))).await {
            Err(error) if error.has_code(CONDITION_FAILED) => Ok(false),
            stored => stored.map(|_| true),
        }
    }

    /// Keeps the newest status registered.
    pub(super) async fn keep_registered(&self) -> Infallible {
        let mut is_reported = false;
        loop {
            // The reader of the keys reports an outage.
            let refusal = self.register_until_lost().await.err().filter(|error| !is_outage(error));
            if let Some(error) = refusal.as_ref().filter(|_| !std::mem::replace(&mut is_reported, true)) {
                print_note(&format!("{}: cannot register as {}: {error}", self.label, self.name()));
            }
            let was_registered = !self.is_refused.get() && self.answered.borrow().is_some();
            self.is_refused.set(refusal.is_some());
            if was_registered {
                self.lost.notify_one();
            }
            let status = refusal.and_then(|_| self.wanted.borrow().clone());
            self.answered.send_if_modified(|answered| std::mem::replace(answered, status.clone()) != status);
            self.deregister().await;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    pub(super) async fn deregister(&self) {
        if let Some(lease) = self.lease.take() {
            revoke_best_effort(&self.client, &lease).await;
        }
    }

    async fn register_until_lost(&self) -> Result<(), Error> {
        let grant = grant_request(self.ttl, Some(&self.name().store_key()), None, None);
        let lease: Lease = self.client.send(&grant).await?.json()?;
        self.revoker.set_lease(&lease.id);
        self.lease.set(Some(lease.id.clone()));
        let plan = HoldPlan { id: &lease.id, every: None, keep: false };
        tokio::select! {
            failed = self.store_statuses(&lease.id) => failed,
            () = plan.hold(&self.client, self.ttl, drop) => Ok(()),
        }
    }

    async fn store_statuses(&self, lease: &str) -> Result<(), Error> {
        let (mut wanted, mut is_name_ours) = (self.wanted.subscribe(), false);
        loop {
            let Some(status) = wanted.borrow_and_update().clone() else {
                wanted.changed().await.ok();
                continue;
            };
            let put = Request::for_key(Method::Put, "/v1/kv/", self.name().store_key().as_bytes()).with("lease", lease);
            let put = put.with_optional_param("cas", (!is_name_ours).then_some(0));
            let value = json!(Registration::new(host_name(), self.process, status.clone()));
            match self.client.send(&put.with_json_body(&value)).await {
                Err(error) if is_outage(&error) => tokio::time::sleep(RETRY_DELAY).await,
                // Containers can have the same host name and process id, and each would make the other vanish.
                Err(error) if error.has_code(CONDITION_FAILED) && !is_name_ours => {
                    let (InstanceName { service, instance }, suffix) = (self.name(), format!("-{:x}", self.process));
                    let view = fetch_view(&self.client, &service).await.unwrap_or_default().0;
                    if view.peers.iter().any(|peer| peer.name == instance && peer.process != self.process) {
                        self.name.borrow_mut().instance = format_instance_name(&suffix);
                    }
                    is_name_ours = true;
                }
                // A full store keeps the former status, which is better than to vanish.
                Err(error) if error.is_transient() && is_name_ours => {
                    self.answered.send_replace(Some(status));
                    tokio::time::timeout(self.ttl, wanted.changed()).await.ok();
                }
                stored => {
                    stored?;
                    is_name_ours = true;
                    self.is_refused.set(false);
                    self.answered.send_replace(Some(status));
                    wanted.changed().await.ok();
                }
            }
        }
    }
}
