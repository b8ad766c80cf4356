//! Lets `tests/system/scenarios.py` use this client. `tests/clients/README.md` defines its protocol.
//!
//! It must use only the public API, and must not retry or reorder anything: the scenarios test the client.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::HashMap;
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tenure_client::{Builder, Error, Live, Lock, Registration, Result, Status, Tenure};
use tokio::task::JoinSet;

const REGISTRATION_POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Deserialize)]
struct Command {
    id: String,
    #[serde(flatten)]
    call: Call,
}

/// Times are in seconds. `via` is the id of the call that returned a lock, leadership, registration or live value.
#[derive(Debug, Deserialize)]
#[serde(tag = "call", rename_all = "snake_case", deny_unknown_fields)]
enum Call {
    Get { key: String },
    Put { key: String, value: String, cas: Option<i64>, via: Option<String> },
    Delete { key: String },
    Add { key: String, amount: i64 },
    Lock { name: String, ttl: u64, owner: String, wait: Option<u64> },
    Elect { name: String, ttl: u64, value: String, fails: Option<bool> },
    Register { name: String, ttl: u64, address: String },
    Release { via: String },
    Watch { prefix: String, initial: bool },
    Services { name: String },
    Config { prefix: String, file: String, allow_empty: Option<bool> },
    Status { via: String },
}

#[derive(Debug, Clone, Deserialize, Serialize)]
struct Settings {
    color: String,
    workers: u32,
}

#[derive(Debug, Clone, Deserialize, Serialize)]
struct OptionalSettings {
    color: Option<String>,
    workers: Option<u32>,
}

#[derive(Debug, Clone)]
enum Scope {
    /// A lock or a leadership.
    Claim(Lock),
    Registration(Arc<Registration>),
}

type StatusReader = Box<dyn Fn() -> Status + Send>;

/// One call in progress.
struct Task {
    id: String,
    tenure: Tenure,
    scopes: Arc<Mutex<HashMap<String, Scope>>>,
    statuses: Arc<Mutex<HashMap<String, StatusReader>>>,
}

/// Reports that the client has dropped the work that owns it.
struct CancelGuard<'a>(&'a Task);

impl Drop for CancelGuard<'_> {
    fn drop(&mut self) {
        self.0.emit("cancelled", json!({}));
    }
}

impl Task {
    fn emit(&self, event: &str, mut fields: Value) {
        fields["id"] = json!(self.id);
        fields["event"] = json!(event);
        // Formatted first, so that the line is one write.
        let line = format!("{fields}\n");
        print!("{line}");
    }

    fn scopes(&self) -> MutexGuard<'_, HashMap<String, Scope>> {
        self.scopes.lock().expect("no task panics with the lock")
    }

    fn statuses(&self) -> MutexGuard<'_, HashMap<String, StatusReader>> {
        self.statuses.lock().expect("no task panics with the lock")
    }

    fn find_scope(&self, id: &str) -> Scope {
        self.scopes().get(id).cloned().expect("`via` names a call that has reported `held`")
    }

    /// The work inside a scope. It runs until the client cancels it.
    async fn work<T>(&self, scope: Scope) -> T {
        let fields = match &scope {
            Scope::Claim(lock) => json!({ "token": lock.token() }),
            Scope::Registration(_) => json!({}),
        };
        self.scopes().insert(self.id.clone(), scope);
        let _guard = CancelGuard(self);
        self.emit("held", fields);
        pending().await
    }

    /// Returns the fields of the `ok` event.
    async fn execute(&self, call: Call) -> Result<Value> {
        let t = &self.tenure;
        Ok(match call {
            Call::Get { key } => json!({ "value": t.get(key).await?.map(|entry| entry.text().into_owned()) }),
            Call::Put { key, value, cas, via } => json!({ "revision": self.put(&key, &value, cas, via).await? }),
            Call::Delete { key } => json!({ "existed": t.delete(key).await? }),
            Call::Add { key, amount } => json!({ "value": t.add(key, amount).await? }),
            Call::Lock { name, ttl, owner, wait } => {
                let mut builder = t.lock(name).ttl(Duration::from_secs(ttl)).owner(owner);
                if let Some(wait) = wait {
                    builder = builder.wait(Duration::from_secs(wait));
                }
                let lock = builder.await?;
                lock.run(self.work(Scope::Claim(lock.clone()))).await?
            }
            Call::Elect { name, fails: Some(true), .. } => {
                let elsewhere = &Builder::from_env()?.namespace("missing").build()?;
                let lead = |_| async move {
                    let _guard = CancelGuard(self);
                    self.emit("held", json!({}));
                    elsewhere.put("key", "value").await
                };
                json!(t.elect(name).run(lead).await?)
            }
            Call::Elect { name, ttl, value, .. } => {
                let candidate = t.elect(name).ttl(Duration::from_secs(ttl)).value(value);
                candidate.run(|me| self.work(Scope::Claim(Lock::clone(&me)))).await?
            }
            Call::Register { name, ttl, address } => {
                let me = Arc::new(t.register(name, address).ttl(Duration::from_secs(ttl)).await?);
                loop {
                    // While the instance is not registered, this fails without starting the work.
                    me.run(self.work::<()>(Scope::Registration(me.clone()))).await.ok();
                    tokio::time::sleep(REGISTRATION_POLL_INTERVAL).await;
                }
            }
            Call::Release { via } => {
                let Scope::Claim(lock) = self.find_scope(&via) else { panic!("{via} is not a lock or leadership") };
                lock.release().await?;
                json!({})
            }
            Call::Watch { prefix, initial } => self.watch(&prefix, initial).await?,
            Call::Services { name } => {
                let to_fields = |all: &Vec<tenure_client::Instance>| {
                    let addresses: Vec<_> = all.iter().map(|one| &one.address).collect();
                    json!({ "addresses": addresses })
                };
                self.follow(t.live_services(&name).await?, to_fields).await
            }
            Call::Config { prefix, file, allow_empty: Some(true) } => {
                let config = t.config::<OptionalSettings>(prefix).file(file).allow_empty();
                self.follow(config.live().await?, |settings| json!(settings)).await
            }
            Call::Config { prefix, file, .. } => {
                self.follow(t.config::<Settings>(prefix).file(file).live().await?, |settings| json!(settings)).await
            }
            Call::Status { via } => {
                let is_current = self.statuses().get(&via).is_some_and(|read| read().current);
                json!({ "current": is_current })
            }
        })
    }

    async fn put(&self, key: &str, value: &str, cas: Option<i64>, via: Option<String>) -> Result<i64> {
        let put = match via.map(|id| self.find_scope(&id)) {
            None => self.tenure.put(key, value),
            Some(Scope::Claim(lock)) => lock.put(key, value),
            Some(Scope::Registration(me)) => return me.put(key, value).await,
        };
        match cas {
            None => put.await,
            Some(0) => put.create().await,
            Some(revision) => put.cas(revision).await,
        }
    }

    async fn watch(&self, prefix: &str, initial: bool) -> Result<Value> {
        let builder = self.tenure.watch(prefix);
        let mut revisions = if initial { builder.initial() } else { builder }.await?;
        self.emit("open", json!({}));
        while let Some(revision) = revisions.next().await.transpose()? {
            let changes = revision.changes.iter().map(|change| (change.name().into_owned(), json!(change.text())));
            let event = if revision.is_snapshot { "snapshot" } else { "change" };
            self.emit(event, json!({ "revision": revision.number, "keys": changes.collect::<Map<_, _>>() }));
        }
        Ok(json!({}))
    }

    /// Reports the first value, and each one that differs from the one before it.
    async fn follow<T>(&self, mut values: Live<T>, to_fields: impl Fn(&T) -> Value) -> Value
    where
        T: Clone + Send + Sync + 'static,
    {
        let live = values.clone();
        self.statuses().insert(self.id.clone(), Box::new(move || live.status()));
        let mut reported = Value::Null;
        loop {
            let fields = to_fields(&values.borrow_and_update());
            if fields != reported {
                self.emit("value", fields.clone());
                reported = fields;
            }
            if values.changed().await.is_err() {
                return json!({});
            }
        }
    }
}

fn describe_error(error: &Error) -> Value {
    let mut fields = match error {
        Error::Conflict(current) => json!({ "error": "Conflict", "current": current.as_ref().map(|one| one.text()) }),
        Error::Held(holder) => json!({ "error": "Held", "owner": holder.owner() }),
        Error::Fenced => json!({ "error": "Fenced" }),
        Error::Unavailable(_) => json!({ "error": "Unavailable" }),
        Error::OutcomeUnknown(_) => json!({ "error": "OutcomeUnknown" }),
        Error::Compacted(_) => json!({ "error": "Compacted" }),
        Error::Denied(_) => json!({ "error": "Denied" }),
        Error::Invalid(_) => json!({ "error": "Invalid" }),
        _ => json!({ "error": "Other" }),
    };
    fields["message"] = json!(error.to_string());
    fields
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let timeout = Duration::from_secs(std::env::var("SCENARIO_TIMEOUT")?.parse()?);
    let runtime = tokio::runtime::Runtime::new()?;
    let _context = runtime.enter();
    let tenure = Builder::from_env()?.timeout(timeout).build()?;
    let (scopes, statuses) = (Arc::default(), Arc::default());
    let mut tasks = JoinSet::new();
    for line in std::io::stdin().lines() {
        let Command { id, call } = serde_json::from_str(&line?)?;
        let task = Task { id, tenure: tenure.clone(), scopes: Arc::clone(&scopes), statuses: Arc::clone(&statuses) };
        tasks.spawn(async move {
            match task.execute(call).await {
                Ok(fields) => task.emit("ok", fields),
                Err(error) => task.emit("error", describe_error(&error)),
            }
        });
    }
    Ok(())
}
