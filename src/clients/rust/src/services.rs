//! Registers service instances, and follows them. Background tasks drive the protocols that `tenure register` and
//! `tenure discover` use.

use crate::internal::discover::{Notice, Roster};
use crate::internal::freshness::Freshness;
use crate::internal::http;
use crate::internal::instance::InstanceName;
use crate::internal::mirror::Options;
use crate::internal::register::{Event, Health, RegisterError, RegisterPlan, RegisteredKey, Registrar};
use crate::internal::time::Instant;
use crate::scope::{Deadline, before_expiry, runtime_gone, spawn};
use crate::{Compare, Error, Holder, Instance, Live, Op, Result, Tenure};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};

const DEFAULT_TTL: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(200);

impl Tenure {
    /// Registers an instance of a service, such as `web/1` at `http://10.0.0.7:8080`.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// let mut web = t.services("web").await?;
    /// let me = t.register("web/1", "http://10.0.0.7:8080").meta("version", "1.4").await?;
    /// assert_eq!(web.wait_for(|all| all.len() == 1).await?[0].port, Some(8080));
    /// # assert!(matches!(t.register("web/1", "h:1").await, Err(tenure_client::Error::Held(_))));
    /// # assert!(matches!(t.register("web", "h:1").await, Err(tenure_client::Error::Invalid(_))));
    /// me.put("shards/7", "web/1").await?; // only while web/1 is registered
    ///
    /// me.deregister().await;
    /// web.wait_for(Vec::is_empty).await?;
    /// # Ok(()) });
    /// ```
    pub fn register(&self, name: impl Into<String>, address: impl Into<String>) -> RegisterBuilder {
        let (name, address) = (name.into(), address.into());
        RegisterBuilder { tenure: self.clone(), name, address, meta: Vec::new(), ttl: DEFAULT_TTL, wait: None }
    }

    /// Returns the instances of a service, ordered by name, and keeps the list up to date until you drop it.
    ///
    /// While no member can be reached, the list stays as it was. So it does if the store is replaced by one without
    /// instances, until one registers. After an error that a retry cannot fix, such as a lost permission, the error is
    /// logged and the channel closes.
    pub async fn services(&self, name: &str) -> Result<watch::Receiver<Vec<Instance>>> {
        Ok(self.live_services(name).await?.receiver)
    }

    /// Like [`Tenure::services`], and also tells whether the list is current.
    pub async fn live_services(&self, name: &str) -> Result<Live<Vec<Instance>>> {
        let name =
            InstanceName::parse_service(name).map_err(|why| Error::invalid(format!("service {name:?}: {why}")))?;
        let (instances, mut receiver) = watch::channel(Vec::new());
        let (failed, failure) = oneshot::channel();
        let (client, freshness) = (self.http.clone(), Freshness::default());
        // The caller sees this only once the first list has arrived.
        freshness.confirm(Instant::now());
        let reporter = freshness.clone();
        spawn(async move {
            let options = Options { keeps_vanished_services: true, ..Options::default() };
            let roster = Roster::new(client, &[name], options, log_notice).with_freshness(reporter.clone());
            tokio::select! {
                Err(error) = Box::pin(publish_instances(roster, &instances, &reporter)) => {
                    if let Err(error) = failed.send(error) {
                        tracing::error!(%error, "the list of instances is no longer updated");
                    }
                }
                () = instances.closed() => {}
            }
        });
        match tokio::time::timeout(self.timeout, receiver.changed()).await {
            Ok(Ok(())) => Ok(Live { receiver, contact: freshness.subscribe() }),
            Ok(Err(_)) => Err(failure.await.map_err(runtime_gone)?.into()),
            Err(_) => Err(Error::unavailable(format!("no member has listed the instances within {:?}", self.timeout))),
        }
    }
}

async fn publish_instances(
    mut roster: Roster,
    instances: &watch::Sender<Vec<Instance>>,
    freshness: &Freshness,
) -> std::result::Result<Infallible, http::Error> {
    let mut is_first = true;
    loop {
        let changes = roster.next().await?;
        freshness.set_rejecting(roster.has_vanished_service());
        if std::mem::take(&mut is_first) || !changes.is_empty() {
            instances.send_replace(roster.instances().cloned().collect());
        }
    }
}

fn log_notice(notice: Notice<'_>) {
    match notice {
        Notice::Invalid { key, why } => tracing::warn!(key = %key.escape_ascii(), why, "ignoring an invalid instance"),
        Notice::Vanished(service) => {
            tracing::warn!(service, "the store was replaced and has no instances; keeping the last ones");
        }
        // `Freshness` logs the outages.
        Notice::Unreachable(_) | Notice::Reachable => {}
    }
}

/// The options of a registration. Await it to get the [`Registration`] once others can see the instance, or
/// at once if an operator has put the instance into maintenance.
#[derive(Debug)]
#[must_use = "nothing is registered until you await it"]
pub struct RegisterBuilder {
    tenure: Tenure,
    name: String,
    address: String,
    meta: Vec<(String, String)>,
    ttl: Duration,
    wait: Option<Duration>,
}

impl RegisterBuilder {
    /// Adds an item to [`Instance::meta`].
    pub fn meta(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.meta.push((name.into(), value.into()));
        self
    }

    /// Sets how long the instance stays registered if this process is cut off. The default is 15 seconds, the least 1.
    pub fn ttl(self, ttl: Duration) -> Self {
        Self { ttl, ..self }
    }

    /// Waits this long if another instance has the name, and then fails with [`Error::Held`]. By default it waits only
    /// as long as a crashed instance can keep the name.
    pub fn wait(self, wait: Duration) -> Self {
        Self { wait: Some(wait), ..self }
    }

    async fn register(self) -> Result<Registration> {
        let Self { tenure, name, address, meta, ttl, wait } = self;
        let plan = RegisterPlan {
            name: name.parse().map_err(|why| Error::invalid(format!("instance {name:?}: {why}")))?,
            address: Some(address.parse().map_err(|why| Error::invalid(format!("address of {name}: {why}")))?),
            meta,
            ttl,
            has_check: false,
            fence: tenure.fence_header()?,
            wait,
        };
        let (key, timeout) = (plan.name.store_key(), tenure.timeout);
        let (publisher, presence) = watch::channel(None);
        let registrar = Registrar::new(tenure.http.clone(), plan, move |event| match event {
            Event::Present { create_revision, safe_until } => {
                record_presence(&publisher, create_revision, before_expiry(safe_until, ttl));
            }
            Event::Granted(_) => {}
            Event::Absent => publisher.send_replace(None).iter().for_each(|old| old.deadline.end()),
            Event::Status(status) => tracing::info!(instance = name, status, "registration"),
        });
        let ((registered, outcome), (stop, stopped)) = (oneshot::channel(), oneshot::channel());
        let value = Arc::clone(&registrar.value);
        spawn(keep_registered(registrar, timeout, registered, stopped));
        outcome.await.map_err(runtime_gone)??;
        Ok(Registration { tenure, key, value, presence, stop })
    }
}

impl IntoFuture for RegisterBuilder {
    type Output = Result<Registration>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.register())
    }
}

/// A period in which the instance is registered without a gap.
#[derive(Debug, Clone)]
struct Presence {
    create_revision: i64,
    deadline: Deadline,
}

fn record_presence(publisher: &watch::Sender<Option<Presence>>, create_revision: i64, until: Instant) {
    publisher.send_modify(|presence| match presence {
        Some(old) if old.create_revision == create_revision && old.deadline.extend(until) => {}
        _ => {
            let new = Presence { create_revision, deadline: Deadline::new(until) };
            presence.replace(new).iter().for_each(|old| old.deadline.end());
        }
    });
}

/// The background task. `stopped` resolves when the registration is dropped, or to a sender that waits for its removal.
async fn keep_registered(
    mut registrar: Registrar,
    timeout: Duration,
    registered: oneshot::Sender<Result<()>>,
    stopped: oneshot::Receiver<oneshot::Sender<()>>,
) {
    let (_health, always_healthy) = watch::channel(Health::Passing);
    let keep = async {
        match register_within(&mut registrar, timeout).await {
            Ok(key) => {
                registered.send(Ok(())).ok();
                match registrar.keep_registered(key, always_healthy).await {}
            }
            Err(error) => drop(registered.send(Err(error))),
        }
    };
    let waiting = tokio::select! {
        waiting = stopped => waiting.ok(),
        () = Box::pin(keep) => None,
    };
    registrar.deregister().await;
    waiting.map(|waiting| waiting.send(()));
}

async fn register_within(registrar: &mut Registrar, timeout: Duration) -> Result<Option<RegisteredKey>> {
    let began = Instant::now();
    loop {
        return match registrar.register(false).await {
            Ok(key) => Ok(key),
            Err(RegisterError::Failed(error)) if error.is_transient() && began.elapsed() < timeout => {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            Err(RegisterError::Failed(error)) => Err(error.into()),
            Err(RegisterError::NameTaken { message, node }) => Err(Error::Held(Holder { message, owner: node })),
            Err(RegisterError::KeyWithoutLease { message, .. }) => Err(Error::Held(Holder { message, owner: None })),
        };
    }
}

/// A registered instance. It is renewed in the background, and registered again after an outage or a delete.
///
/// The instance disappears at once when you drop this, and within 3 seconds when the process exits or is killed. It
/// disappears after its TTL if the process is paused or cut off, or if it is killed behind a proxy.
#[derive(Debug)]
#[must_use = "the instance is deregistered when this is dropped"]
pub struct Registration {
    tenure: Tenure,
    key: String,
    value: Arc<Mutex<String>>,
    presence: watch::Receiver<Option<Presence>>,
    stop: oneshot::Sender<oneshot::Sender<()>>,
}

impl Registration {
    /// Whether the instance counts as registered at this moment.
    #[must_use]
    pub fn is_registered(&self) -> bool {
        self.current_presence().is_ok()
    }

    /// Runs `work` until the registration has a gap. Then `work` is dropped, and the result is [`Error::Fenced`].
    ///
    /// If renewals fail, that happens before the instance can expire. If somebody removes the instance, it happens a
    /// moment afterwards. Use a [`Lock`](crate::Lock) for work that must never overlap.
    pub async fn run<T>(&self, work: impl IntoFuture<Output = T>) -> Result<T> {
        self.current_presence()?.deadline.run(work).await
    }

    /// Writes a key only if the instance is registered at that moment, and returns the revision. Otherwise the result
    /// is [`Error::Fenced`].
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64> {
        self.write(Op::put(key, value)).await
    }

    /// Like [`Registration::put`], for a delete or any other write.
    pub async fn write(&self, op: Op) -> Result<i64> {
        let is_same_key = Compare::create_revision(&self.key, self.current_presence()?.create_revision);
        let is_same_value = Compare::value(&self.key, &*self.value.lock());
        let result = self.tenure.txn().when(is_same_key).when(is_same_value).then(op).await?;
        if result.succeeded { Ok(result.revision) } else { Err(Error::Fenced) }
    }

    /// Removes the instance, and waits a few seconds at most until the cluster has done so.
    pub async fn deregister(self) {
        let (done, removed) = oneshot::channel();
        self.stop.send(done).ok();
        removed.await.ok();
    }

    fn current_presence(&self) -> Result<Presence> {
        self.presence.borrow().clone().filter(|presence| !presence.deadline.has_passed()).ok_or(Error::Fenced)
    }
}
