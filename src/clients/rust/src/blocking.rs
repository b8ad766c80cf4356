//! The client for programs without tokio. Each call blocks until it is done. One background thread does the work, and
//! renews locks and registrations while your threads are busy.
//!
//! ```
//! # use std::time::Duration;
//! # let node = tenure_test_node::start();
//! # let endpoints = &node.url;
//! let t = tenure_client::blocking::Tenure::connect(endpoints)?;
//! let mut changes = t.watch("app/", |watch| watch)?;
//! {
//!     let lock = t.lock("deploy", |lock| lock.wait(Duration::from_secs(60)))?;
//!     lock.put("app/version", "v2")?;
//! } // released here
//! assert_eq!(changes.next().unwrap()?.changes[0].text().unwrap(), "v2");
//!
//! // `call` reaches every other call and option.
//! t.call(|t| async move { t.put("app/version", "v3").ttl(Duration::from_secs(30)).await })?;
//! # assert!(t.lock("deploy", |lock| lock.wait(Duration::ZERO))?.is_held());
//! # let mut web = t.services("web")?;
//! # let me = t.register("web/1", "h:1", |options| options)?;
//! # assert_eq!((web.wait_for_change()?.len(), me.is_registered()), (1, true));
//! # drop(me);
//! # assert_eq!((t.list("services/")?, t.add("n", 1)?, t.delete("n")?), (vec![], 1, true));
//! # let config = t.config::<std::collections::BTreeMap<String, String>>("app/", |config| config)?;
//! # assert_eq!(config.get()["version"], t.get("app/version")?.unwrap().text());
//! # t.elect("chief", |me| me.value("one"))?.release()?;
//! # Ok::<(), tenure_client::Error>(())
//! ```

use crate::live::no_longer_updated;
use crate::scope::runtime_gone;
use crate::{
    ConfigBuilder, ElectBuilder, Entry, Error, Instance, LockBuilder, RegisterBuilder, Result, Revision, Status,
    WatchBuilder,
};
use serde::de::DeserializeOwned;
use std::ops::Deref;
use std::sync::{Arc, mpsc};

/// The background thread. It ends when the last value that uses it is dropped.
#[derive(Debug)]
struct Worker(Option<tokio::runtime::Runtime>);

impl Worker {
    /// Unlike `block_on`, this does not panic on a thread of another runtime.
    fn wait_for<T: Send + 'static>(&self, work: impl Future<Output = Result<T>> + Send + 'static) -> Result<T> {
        let (sender, result) = mpsc::sync_channel(1);
        self.0.as_ref().map(|runtime| runtime.spawn(async move { sender.send(work.await).ok() }));
        result.recv().map_err(runtime_gone)?
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// A blocking client. The methods of [`crate::Tenure`] with the same names have the details.
///
/// A parameter `options` sets the options of the call, as in `|lock| lock.wait(timeout)`. Pass `|same| same` for none.
#[derive(Debug, Clone)]
pub struct Tenure {
    inner: crate::Tenure,
    worker: Arc<Worker>,
}

impl Tenure {
    /// Creates a client for these members, separated by commas.
    pub fn connect(endpoints: &str) -> Result<Self> {
        Self::new(crate::Tenure::builder(endpoints))
    }

    /// Creates a client with the settings of [`Builder::from_env`](crate::Builder::from_env).
    pub fn from_env() -> Result<Self> {
        Self::new(crate::Builder::from_env()?)
    }

    /// Creates a client with these settings.
    pub fn new(settings: crate::Builder) -> Result<Self> {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).thread_name("tenure-client").enable_all().build();
        let runtime = runtime.map_err(|error| Error::other(format!("cannot start the client's thread: {error}")))?;
        let worker = Arc::new(Worker(Some(runtime)));
        Ok(Self { inner: settings.build()?, worker })
    }

    /// Runs any call of the async client on the background thread, and waits for it. The future must not block.
    pub fn call<T, F>(&self, call: impl FnOnce(crate::Tenure) -> F) -> Result<T>
    where
        T: Send + 'static,
        F: IntoFuture<Output = Result<T>, IntoFuture: Send + 'static>,
    {
        self.worker.wait_for(call(self.inner.clone()).into_future())
    }

    /// Returns a key's entry, or `None` if the key does not exist.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Entry>> {
        let key = key.as_ref().to_vec();
        self.call(|t| async move { t.get(key).await })
    }

    /// Returns all entries below a prefix.
    pub fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<Entry>> {
        let prefix = prefix.as_ref().to_vec();
        self.call(|t| async move { t.list(prefix).await })
    }

    /// Writes a key, and returns the revision.
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64> {
        self.call(|t| t.put(key, value))
    }

    /// Deletes a key, and returns whether it existed.
    pub fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool> {
        self.call(|t| t.delete(key))
    }

    /// Adds to a counter, and returns its new value.
    pub fn add(&self, key: impl AsRef<[u8]>, amount: i64) -> Result<i64> {
        let key = key.as_ref().to_vec();
        self.call(|t| async move { t.add(key, amount).await })
    }

    /// Watches all keys below a prefix.
    pub fn watch(&self, prefix: impl AsRef<[u8]>, options: impl FnOnce(WatchBuilder) -> WatchBuilder) -> Result<Watch> {
        Ok(Watch { inner: Some(self.call(|t| options(t.watch(prefix)))?), worker: Arc::clone(&self.worker) })
    }

    /// Acquires a lock.
    pub fn lock(&self, name: &str, options: impl FnOnce(LockBuilder) -> LockBuilder) -> Result<Lock> {
        self.call(|t| options(t.lock(name))).map(|lock| self.wrap_lock(lock))
    }

    /// Acquires permits of a semaphore.
    pub fn semaphore(&self, name: &str, limit: u64, options: impl FnOnce(LockBuilder) -> LockBuilder) -> Result<Lock> {
        self.call(|t| options(t.semaphore(name, limit))).map(|lock| self.wrap_lock(lock))
    }

    /// Stands in an election, and waits until this candidate leads. Releasing the result resigns.
    pub fn elect(&self, name: &str, options: impl FnOnce(ElectBuilder) -> ElectBuilder) -> Result<Lock> {
        self.call(|t| options(t.elect(name))).map(|leadership| self.wrap_lock(leadership.0))
    }

    /// Registers an instance of a service.
    pub fn register(
        &self,
        name: &str,
        address: &str,
        options: impl FnOnce(RegisterBuilder) -> RegisterBuilder,
    ) -> Result<Registration> {
        let inner = self.call(|t| options(t.register(name, address)))?;
        Ok(Registration { inner: Some(Arc::new(inner)), worker: Arc::clone(&self.worker) })
    }

    /// Returns the instances of a service, and keeps the list up to date.
    pub fn services(&self, name: &str) -> Result<Live<Vec<Instance>>> {
        let name = name.to_owned();
        let receiver = self.call(|t| async move { t.live_services(&name).await })?;
        Ok(Live { receiver, worker: Arc::clone(&self.worker) })
    }

    /// Reads the keys below a prefix into your type, and keeps the result up to date.
    pub fn config<T: DeserializeOwned + Send + Sync + 'static>(
        &self,
        prefix: &str,
        options: impl FnOnce(ConfigBuilder<T>) -> ConfigBuilder<T>,
    ) -> Result<Live<T>> {
        Ok(Live { receiver: self.call(|t| options(t.config(prefix)).live())?, worker: Arc::clone(&self.worker) })
    }

    fn wrap_lock(&self, inner: crate::Lock) -> Lock {
        let fenced = Self { inner: crate::Tenure::clone(&inner), worker: Arc::clone(&self.worker) };
        Lock { fenced, inner, is_released: false }
    }
}

/// A held lock, semaphore or leadership. It has all methods of [`Tenure`], and its writes carry its fence. Dropping it
/// releases it, and waits for that.
///
/// Nothing can interrupt your thread when the lock is lost. Check [`Lock::is_held`] between steps of long work.
#[derive(Debug)]
#[must_use = "the lock is released when this is dropped"]
pub struct Lock {
    fenced: Tenure,
    inner: crate::Lock,
    is_released: bool,
}

impl Lock {
    /// Returns the fencing token.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.inner.token()
    }

    /// Whether the lock still counts as held. Once this is false, it stays false.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.inner.is_held()
    }

    /// Blocks until the lock is lost.
    pub fn wait_until_lost(&self) {
        let lock = self.inner.clone();
        self.worker.wait_for(async move { lock.run(std::future::pending::<()>()).await }).ok();
    }

    /// Releases the lock. Unlike a drop, it reports an error.
    pub fn release(mut self) -> Result<()> {
        self.is_released = true;
        self.worker.wait_for(self.inner.clone().release())
    }
}

impl Deref for Lock {
    type Target = Tenure;

    fn deref(&self) -> &Tenure {
        &self.fenced
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if !self.is_released {
            self.worker.wait_for(self.inner.clone().release()).ok();
        }
    }
}

/// A registered instance. Dropping it removes the instance, and waits for that.
#[derive(Debug)]
#[must_use = "the instance is deregistered when this is dropped"]
pub struct Registration {
    inner: Option<Arc<crate::Registration>>,
    worker: Arc<Worker>,
}

impl Registration {
    /// Whether the instance counts as registered at this moment.
    #[must_use]
    pub fn is_registered(&self) -> bool {
        self.inner.as_ref().is_some_and(|inner| inner.is_registered())
    }

    /// Writes a key only if the instance is registered at that moment, and returns the revision.
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64> {
        let (inner, op) = (self.inner.clone().ok_or(Error::Fenced)?, crate::Op::put(key, value));
        self.worker.wait_for(async move { inner.write(op).await })
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        if let Some(inner) = self.inner.take().and_then(Arc::into_inner) {
            let deregister = async move {
                inner.deregister().await;
                Ok(())
            };
            self.worker.wait_for(deregister).ok();
        }
    }
}

/// An iterator over the revisions of a watch. See [`crate::Watch`].
#[derive(Debug)]
pub struct Watch {
    inner: Option<crate::Watch>,
    worker: Arc<Worker>,
}

impl Iterator for Watch {
    type Item = Result<Revision>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut watch = self.inner.take()?;
        match self.worker.wait_for(async move { Ok((watch.next().await, watch)) }) {
            Ok((item, watch)) => {
                self.inner = Some(watch);
                item
            }
            Err(error) => Some(Err(error)),
        }
    }
}

/// A list of instances or a configuration that is kept up to date.
#[derive(Debug, Clone)]
pub struct Live<T> {
    receiver: crate::Live<T>,
    worker: Arc<Worker>,
}

impl<T: Clone + Send + Sync + 'static> Live<T> {
    /// Returns the current value.
    #[must_use]
    pub fn get(&self) -> T {
        self.receiver.borrow().clone()
    }

    /// Returns whether the value is current.
    #[must_use]
    pub fn status(&self) -> Status {
        self.receiver.status()
    }

    /// Blocks until [`Status::connected`] or [`Status::current`] has changed since the last call.
    pub fn wait_for_status_change(&mut self) -> Result<Status> {
        let mut receiver = self.receiver.clone();
        self.worker.wait_for(async move { receiver.status_changed().await })?;
        self.receiver.contact.mark_unchanged();
        Ok(self.status())
    }

    /// Blocks until there is a value that this method has not returned yet, and returns it.
    ///
    /// # Errors
    /// The value is no longer updated, for example because the permission to read it was taken away.
    pub fn wait_for_change(&mut self) -> Result<T> {
        let mut receiver = self.receiver.clone();
        let changed = async move { receiver.changed().await.map_err(no_longer_updated) };
        self.worker.wait_for(changed)?;
        Ok(self.receiver.borrow_and_update().clone())
    }
}
