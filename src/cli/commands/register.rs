//! `register`: keeps a service instance in the store while it runs and is healthy.
//!
//! Invariants: its key is attached to a lease that a member revokes when our connection closes, so the key disappears
//! however this process exits. The command waits only briefly for the members, and never stops because of them. Health
//! checks and renewals do not block each other. The key is written only if it is free, is ours, or belongs to a process
//! that is known to be dead.

mod check;
mod process;

use super::claims::{host_name, sleep_until};
use super::lease::{Loss, grant_request, held, hold_request, revoked};
use super::may_pass;
use crate::cli::args::Register;
use crate::cli::exit::{CliError, HELD};
use crate::cli::guard::{End, Guarded, WITHOUT_END, told_apart};
use crate::cli::instance::Instance;
use crate::cli::session::{Session, note};
use crate::cli::signals::{Signals, exit_code, typed};
use crate::client::{Body, Client, Entry, Error, Kind, Method, Request};
use crate::env::host_time;
use check::{Check, Health};
use process::Process;
use rustix::process::Signal;
use serde::Deserialize;
use serde_json::Value;
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;

/// A member that renews a lease notices within this time that the holder's host has vanished.
const VANISHING: Duration = Duration::from_secs(15);
/// Maximum delay before the command starts if no member responds.
const ENTER_MAX: Duration = Duration::from_secs(5);
/// How long one request waits for a change.
const CHANGE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// How many of our own leases to remember, since the key may still be attached to one of them.
const OURS_MAX: usize = 16;

pub(in crate::cli) async fn register(session: &mut Session, args: &Register) -> Result<(), CliError> {
    session.no_curl("a registration")?;
    let check = args.check.as_ref().map(|at| Check::of(args, at)).transpose()?;
    let mut registration = Registration::new(&session.client, args);
    let outcome = registered(&mut registration, check.as_ref()).await;
    registration.leave().await;
    if args.command.is_empty() { outcome } else { told_apart(outcome) }
}

async fn registered(registration: &mut Registration<'_>, check: Option<&Check>) -> Result<(), CliError> {
    let args = registration.args;
    let mut signals = Signals::listen()?;
    let here = tokio::select! {
        here = registration.enter(check.is_some()) => here?,
        signal = signals.next() => return Err(CliError::Told(exit_code(signal))),
    };
    let (health, watched) = watch::channel(if check.is_some() { Health::Starting } else { Health::Passing });
    let mut command = None;
    if !args.command.is_empty() {
        let started = Guarded::start(&args.command, &[], args.grace, WITHOUT_END);
        command = Some(started.map_err(|error| CliError::io("start the command", &error))?);
    }
    let mut kept = pin!(registration.keep(here, watched));
    let mut checked = pin!(async {
        match check {
            Some(check) => check.follow(&health).await,
            None => std::future::pending().await,
        }
    });
    // A signal to forward to the command later.
    let mut held_back: Option<(Signal, Duration)> = None;
    loop {
        let due = async {
            match held_back {
                Some((_, at)) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        let signal = tokio::select! {
            end = ended(command.as_mut()) => return end.and_then(End::outcome),
            never = &mut kept => match never {},
            never = &mut checked => match never {},
            () = due => held_back.take().map(|(signal, _)| signal),
            signal = signals.next() => {
                let Some(_) = &command else { return Err(CliError::Told(exit_code(signal))) };
                let ends = [Signal::TERM, Signal::INT, Signal::QUIT].contains(&signal);
                if ends {
                    health.send_replace(Health::Leaving);
                }
                if ends && !typed(signal) && !args.drain.is_zero() && held_back.is_none() {
                    held_back = Some((signal, host_time() + args.drain));
                    None
                } else {
                    Some(signal).filter(|signal| !typed(*signal))
                }
            }
        };
        if let (Some(command), Some(signal)) = (&command, signal) {
            command.signal(signal);
        }
    }
}

async fn ended(command: Option<&mut Guarded>) -> Result<End, CliError> {
    match command {
        Some(command) => command.ended().await,
        None => std::future::pending().await,
    }
}

struct Registration<'a> {
    client: &'a Client,
    args: &'a Register,
    key: String,
    value: String,
    /// This process's leases, newest last. We may overwrite the key if it is attached to one of them.
    ours: Vec<String>,
    /// The last message printed, so that it is not repeated.
    said: String,
}

/// A successful registration: the key exists and is attached to one of our leases.
struct Here {
    lease: String,
    revision: i64,
}

/// The reason why the instance is not registered.
enum Absent {
    /// Another instance has the name.
    Taken(Entry),
    Failed(Error),
}

impl From<Error> for Absent {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

#[derive(Debug, Deserialize)]
struct Lease {
    id: String,
    ttl_ms: u64,
    #[serde(default)]
    metadata: Value,
}

/// The instance that currently has the name: its lease's TTL, and whether its process is alive, if known.
struct Other {
    ttl: Duration,
    lives: Option<bool>,
}

#[derive(Debug, Deserialize)]
struct Put {
    revision: i64,
}

impl<'a> Registration<'a> {
    fn new(client: &'a Client, args: &'a Register) -> Self {
        let value = Instance::value(args.address.as_ref(), &host_name(), &args.meta);
        Self { client, args, key: args.name.key(), value, ours: Vec::new(), said: String::new() }
    }

    fn tell(&mut self, text: String) {
        if text != self.said {
            note(&format!("register: {} {text}", self.args.name));
            self.said = text;
        }
    }

    /// Registers the instance, or with `only_look` only checks that the name is free and returns `None`. Also returns
    /// `None` if no member is available.
    async fn enter(&mut self, only_look: bool) -> Result<Option<Here>, CliError> {
        let began = host_time();
        loop {
            let entering = async {
                match self.there().await? {
                    Some(entry) => Err(Absent::Taken(entry)),
                    None if only_look => Ok(None),
                    None => self.appear().await.map(Some),
                }
            };
            let entered = tokio::time::timeout(ENTER_MAX, entering).await;
            let why = match entered {
                Ok(Ok(here)) => {
                    if here.is_some() {
                        self.tell("is registered".to_owned());
                    }
                    return Ok(here);
                }
                Ok(Err(Absent::Taken(entry))) => {
                    self.wait_for(&entry, began).await?;
                    continue;
                }
                Ok(Err(Absent::Failed(error))) if !may_pass(&error) => return Err(error.into()),
                Ok(Err(Absent::Failed(error))) => error.to_string(),
                Err(_) => format!("no answer within {} s", ENTER_MAX.as_secs()),
            };
            self.tell(format!("cannot be registered for now: {why}"));
            return Ok(None);
        }
    }

    /// Returns the entry at our key, unless there is none or it is ours.
    async fn there(&self) -> Result<Option<Entry>, Error> {
        let request = Request::on_key(Method::Get, "/v1/kv/", self.key.as_bytes()).with("format", "json");
        match self.client.send(&request).await {
            Ok(answer) => answer.json().map(|entry| Some(entry).filter(|entry| !self.is_ours(entry))),
            Err(error) if error.kind() == Kind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn is_ours(&self, entry: &Entry) -> bool {
        entry.lease.as_ref().is_some_and(|lease| self.ours.contains(lease))
    }

    /// Looks up the lease of the instance that has the name, and revokes it if its process is known to be dead. Returns
    /// `None` if the key has no lease.
    async fn other(&self, entry: &Entry) -> Result<Option<Other>, Error> {
        let Some(lease) = &entry.lease else { return Ok(None) };
        let lease: Lease = self.client.send(&Request::new(Method::Get, format!("/v1/leases/{lease}"))).await?.json()?;
        let lives = serde_json::from_value(lease.metadata).ok().and_then(|process: Process| process.lives());
        if lives == Some(false) {
            revoked(self.client, &lease.id).await;
        }
        Ok(Some(Other { ttl: Duration::from_millis(lease.ttl_ms), lives }))
    }

    /// Waits for another instance to give up the name. Returns `Ok` when it is worth trying again.
    async fn wait_for(&mut self, entry: &Entry, began: Duration) -> Result<(), CliError> {
        let refused = |message, hint| Err(CliError::Failed { message, hint: Some(hint), code: HELD });
        let other = match self.other(entry).await {
            Ok(Some(Other { lives: Some(false), .. })) => return Ok(()),
            Ok(Some(other)) => other,
            Ok(None) => {
                let message = format!("{} is there without a lease: it does not go by itself", self.key);
                return refused(message, format!("`tenure del {}` removes it", self.key));
            }
            Err(error) if error.kind() == Kind::NotFound || may_pass(&error) => {
                // The lease is ending, or the error is transient.
                tokio::time::sleep(PAUSE).await;
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        let by = Instance::read(self.key.as_bytes(), &entry.value_bytes()).ok().and_then(|instance| instance.node);
        let by = by.map(|node| format!(" by {node}")).unwrap_or_default();
        let patience = match self.args.wait {
            Some(wait) => wait,
            None if self.args.only_try || other.lives == Some(true) => Duration::ZERO,
            None => other.ttl + VANISHING,
        };
        let left = (began + patience).saturating_sub(host_time());
        if left.is_zero() {
            let hint = "--wait waits for its end; another instance needs another name".to_owned();
            return refused(format!("{} is registered already{by}", self.args.name), hint);
        }
        self.tell(format!("is registered{by}: waiting until that ends, at most {} s", patience.as_secs()));
        // If this times out, the next attempt reports it.
        tokio::time::timeout(left, self.changes(entry.mod_revision)).await.ok();
        Ok(())
    }

    /// Grants a new lease and writes the key with it.
    async fn appear(&mut self) -> Result<Here, Absent> {
        let metadata = Process::own().and_then(|process| serde_json::to_value(process).ok());
        let request = grant_request(self.args.ttl, Some(&self.key), None, metadata);
        let Lease { id: lease, .. } = self.client.send(&self.args.fence.guard(request)).await?.json()?;
        if self.ours.len() == OURS_MAX {
            self.ours.remove(0);
        }
        self.ours.push(lease.clone());
        let mut in_place_of = 0;
        loop {
            let request = Request::on_key(Method::Put, "/v1/kv/", self.key.as_bytes())
                .with("lease", &lease)
                .with("cas", in_place_of.to_string())
                .header("Content-Type", "application/json")
                .body(Body::Inline(self.value.clone().into()));
            let error = match self.client.send(&self.args.fence.guard(request)).await {
                Ok(answer) => return Ok(Here { lease, revision: answer.json::<Put>()?.revision }),
                Err(error) => error,
            };
            let refusal = error.problem().filter(|problem| problem.code == "precondition-failed");
            let there = refusal.map(|problem| problem.more.get("current").cloned().unwrap_or_default());
            match there.map(serde_json::from_value::<Option<Entry>>) {
                Some(Ok(None)) => in_place_of = 0,
                Some(Ok(Some(entry))) if self.is_ours(&entry) => in_place_of = entry.mod_revision,
                Some(Ok(Some(entry))) => {
                    revoked(self.client, &lease).await;
                    return Err(Absent::Taken(entry));
                }
                Some(Err(_)) | None => return Err(error.into()),
            }
        }
    }

    /// Waits until the key is changed or deleted after this revision.
    async fn changes(&self, revision: i64) {
        let request = Request::on_key(Method::Get, "/v1/kv/", self.key.as_bytes())
            .with("wait", format!("{}s", CHANGE.as_secs()))
            .header("If-None-Match", format!("\"{revision}\""))
            .waiting(CHANGE);
        loop {
            match self.client.send(&request).await {
                Ok(answer) if answer.status() == 304 => {}
                Ok(_) => return,
                Err(error) if error.kind() == Kind::NotFound => return,
                Err(_) => tokio::time::sleep(PAUSE_MAX).await,
            }
        }
    }

    /// Keeps the key registered while the service is healthy, across member failures.
    async fn keep(&mut self, mut here: Option<Here>, mut health: watch::Receiver<Health>) -> Infallible {
        let mut pause = PAUSE;
        loop {
            let began = host_time();
            let now = match here.take() {
                Some(now) => Ok(now),
                None => {
                    self.recovers(&mut health).await;
                    self.appear().await
                }
            };
            match now {
                Ok(now) => {
                    self.tell("is registered".to_owned());
                    let request = hold_request(&now.lease, None, false);
                    tokio::select! {
                        loss = held(self.client, &request, self.args.ttl) => if let Loss::Failed(error) = loss {
                            self.tell(format!("cannot be kept registered: {error}"));
                        },
                        () = self.changes(now.revision) => {}
                        () = falls_ill(&mut health) => revoked(self.client, &now.lease).await,
                    }
                }
                Err(Absent::Taken(entry)) => {
                    if !matches!(self.other(&entry).await, Ok(Some(Other { lives: Some(false), .. }))) {
                        self.tell("is not registered: another instance has the name".to_owned());
                        self.changes(entry.mod_revision).await;
                    }
                }
                Err(Absent::Failed(error)) => self.tell(format!("cannot be registered for now: {error}")),
            }
            // Retry at once after a long-lived attempt. Otherwise back off.
            if host_time() > began + PAUSE_MAX {
                pause = PAUSE;
            } else {
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
        }
    }

    async fn recovers(&mut self, health: &mut watch::Receiver<Health>) {
        loop {
            let now = health.borrow_and_update().clone();
            match now {
                Health::Passing => return,
                Health::Starting => {}
                Health::Failing(why) => self.tell(format!("is not registered, its check fails: {why}")),
                Health::Leaving => self.tell("has left the register: it was told to end".to_owned()),
            }
            if health.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    async fn leave(&self) {
        // The key is attached to the newest lease, or else to the one before it.
        for lease in self.ours.iter().rev().take(2) {
            revoked(self.client, lease).await;
        }
    }
}

async fn falls_ill(health: &mut watch::Receiver<Health>) {
    if health.wait_for(|health| *health != Health::Passing).await.is_err() {
        std::future::pending::<()>().await;
    }
}
