//! Registers what each instance runs as a service, where people and the other instances can see it.
//!
//! Invariant: a status has no configuration values, nor a hash of them. This module must not know what a state leads to.

use crate::client::{Body, Client, Error, Method, Request};
use crate::companion::revoker::Revoker;
use crate::session::print_note;
use serde_json::{Map, Value, json};
use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;
use tenure_client::internal::discover::ServiceQuery;
use tenure_client::internal::host_name;
use tenure_client::internal::instance::{Instance, InstanceName};
use tenure_client::internal::lease::{HoldPlan, Lease, grant_request, revoke_best_effort};
use tokio::sync::watch;

const RETRY_DELAY: Duration = Duration::from_millis(500);
const HOST_NAME_CHARS_MAX: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Starting,
    /// It has the newest version.
    Current,
    Waiting,
    Changing,
    FallingBack,
    FellBack,
    /// Neither version works, and it keeps its turn.
    Failing,
    /// It leaves the newest version alone, because that has failed on another instance.
    Held,
    /// The newest keys cannot be read, or make no version.
    Blocked,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Current => "current",
            Self::Waiting => "waiting",
            Self::Changing => "changing",
            Self::FallingBack => "falling-back",
            Self::FellBack => "fell-back",
            Self::Failing => "failing",
            Self::Held => "held",
            Self::Blocked => "blocked",
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Failure {
    pub(super) revision: Option<i64>,
    pub(super) why: String,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Status {
    pub(super) state: State,
    pub(super) revision: Option<i64>,
    pub(super) failure: Option<Failure>,
}

impl Status {
    fn to_registration(&self) -> Value {
        let mut meta = Map::from_iter([("state".to_owned(), self.state.name().into())]);
        meta.extend(self.revision.map(|revision| ("revision".to_owned(), revision.to_string().into())));
        if let Some(Failure { revision, why }) = &self.failure {
            meta.extend(revision.map(|revision| ("failed".to_owned(), revision.to_string().into())));
            meta.insert("why".to_owned(), why.as_str().into());
        }
        json!({ "node": host_name(), "meta": meta })
    }
}

pub(super) struct Registry {
    client: Client,
    name: InstanceName,
    ttl: Duration,
    label: &'static str,
    revoker: Revoker,
    lease: Cell<Option<String>>,
    wanted: watch::Sender<Option<Status>>,
    stored: watch::Sender<Option<Status>>,
}

impl Registry {
    pub(super) fn new(client: Client, service: String, ttl: Duration, label: &'static str) -> Self {
        let host = host_name().replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
        let name = InstanceName { service, instance: format!("{host:.HOST_NAME_CHARS_MAX$}:{}", std::process::id()) };
        let (revoker, lease) = (Revoker::start(&client), Cell::new(None));
        Self {
            client,
            name,
            ttl,
            label,
            revoker,
            lease,
            wanted: watch::Sender::new(None),
            stored: watch::Sender::new(None),
        }
    }

    pub(super) fn service(&self) -> &str {
        &self.name.service
    }

    pub(super) fn state(&self) -> Option<State> {
        self.wanted.borrow().as_ref().map(|status| status.state)
    }

    pub(super) fn publish(&self, status: Status) {
        self.wanted.send_if_modified(|wanted| wanted.replace(status.clone()) != Some(status));
    }

    /// Gives up after the TTL, so that a role without the right to register does not stop the rollout.
    pub(super) async fn wait_until_published(&self) {
        let mut stored = self.stored.subscribe();
        tokio::time::timeout(self.ttl, stored.wait_for(|stored| *stored == *self.wanted.borrow())).await.ok();
    }

    /// Returns another instance on which a revision has failed. If it works on any, the fault is taken to be local.
    pub(super) async fn find_failure(&self, revision: Option<i64>) -> Option<String> {
        let (revision, names) = (revision?.to_string(), [self.name.service.clone()]);
        let query = ServiceQuery { client: &self.client, names: &names, on_notice: |_| {} };
        let listed = tokio::time::timeout(self.ttl, query.list_instances()).await.ok()?.ok()?;
        let mut others = listed.instances.values().filter(|other| other.instance != self.name.instance);
        let has = |other: &Instance, name: &str, value: &str| other.meta.get(name).is_some_and(|found| found == value);
        if others.clone().any(|other| has(other, "revision", &revision) && has(other, "state", State::Current.name())) {
            return None;
        }
        others.find(|other| has(other, "failed", &revision)).map(|other| other.instance.clone())
    }

    /// Keeps the newest status registered.
    pub(super) async fn keep_registered(&self) -> Infallible {
        let mut is_reported = false;
        loop {
            // The reader of the keys reports an outage.
            if let Err(error) = self.register_until_lost().await
                && !error.is_transient()
                && !std::mem::replace(&mut is_reported, true)
            {
                print_note(&format!("{}: cannot register as {}: {error}", self.label, self.name));
            }
            self.stored.send_replace(None);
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
        let key = self.name.store_key();
        let lease: Lease = self.client.send(&grant_request(self.ttl, Some(&key), None, None)).await?.json()?;
        self.revoker.set_lease(&lease.id);
        self.lease.set(Some(lease.id.clone()));
        let put = Request::for_key(Method::Put, "/v1/kv/", key.as_bytes()).with("lease", &lease.id);
        let (put, mut wanted) = (put.header("Content-Type", "application/json"), self.wanted.subscribe());
        let store_changes = async {
            loop {
                let status = wanted.borrow_and_update().clone();
                if let Some(status) = status {
                    let put = put.clone().body(Body::Inline(status.to_registration().to_string().into()));
                    match self.client.send(&put).await {
                        Err(error) if error.is_transient() => {
                            tokio::time::sleep(RETRY_DELAY).await;
                            continue;
                        }
                        stored => drop(stored?),
                    }
                    self.stored.send_replace(Some(status));
                }
                wanted.changed().await.ok();
            }
        };
        let plan = HoldPlan { id: &lease.id, every: None, keep: false };
        tokio::select! {
            failed = store_changes => failed,
            () = plan.hold(&self.client, self.ttl, drop) => Ok(()),
        }
    }
}
