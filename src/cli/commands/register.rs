//! `register`: keeps a service instance in the store while it runs and is healthy.
//!
//! Invariants: its key is attached to a lease that a member revokes when our connection closes, so the key disappears
//! however this process exits. The command waits only briefly for the members, and never stops because of them. Health
//! checks and renewals do not block each other. The key is written only if it is free, is ours, or belongs to a process
//! that is known to be dead.

mod check;
mod process;

use super::claims::{host_name, sleep_until};
use super::is_transient;
use super::lease::{HoldEnd, HoldPlan, grant_request, hold_until_lost, revoke_best_effort};
use crate::cli::args::Register;
use crate::cli::exit::{CliError, HELD};
use crate::cli::guard::{CommandEnd, GuardedCommand, NO_DEADLINE, map_to_wrapper_failure};
use crate::cli::instance::Instance;
use crate::cli::session::{Session, print_note};
use crate::cli::signals::{Signals, is_from_terminal, signal_exit_code};
use crate::client::{Body, Client, Entry, Error, Kind, Method, Request};
use crate::env::host_time;
use check::{Health, HealthCheck};
use process::Process;
use rustix::process::Signal;
use serde::Deserialize;
use serde_json::Value;
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;

/// A member that renews a lease notices within this time that the holder's host has vanished.
const DEAD_HOST_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum delay before the command starts if no member responds.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one request waits for a change.
const LONG_POLL_WAIT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(200);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);
/// How many of our own leases to remember, since the key may still be attached to one of them.
const OWN_LEASES_MAX: usize = 16;

pub(in crate::cli) async fn register(session: &mut Session, args: &Register) -> Result<(), CliError> {
    session.reject_curl("a registration")?;
    let check = args.check.as_ref().map(|at| HealthCheck::from_args(args, at)).transpose()?;
    let mut registration = Registration::new(&session.client, args);
    let outcome = run_while_registered(&mut registration, check.as_ref()).await;
    registration.deregister().await;
    if args.command.is_empty() { outcome } else { map_to_wrapper_failure(outcome) }
}

async fn run_while_registered(
    registration: &mut Registration<'_>,
    check: Option<&HealthCheck>,
) -> Result<(), CliError> {
    let args = registration.args;
    let mut signals = Signals::listen()?;
    let here = tokio::select! {
        here = registration.register_initially(check.is_some()) => here?,
        signal = signals.next() => return Err(CliError::SilentExit(signal_exit_code(signal))),
    };
    let (health, watched) = watch::channel(if check.is_some() { Health::Starting } else { Health::Passing });
    let mut command = None;
    if !args.command.is_empty() {
        let started = GuardedCommand::start(&args.command, &[], args.grace, NO_DEADLINE);
        command = Some(started.map_err(|error| CliError::io("start the command", &error))?);
    }
    let mut kept = pin!(registration.keep_registered(here, watched));
    let mut checked = pin!(async {
        match check {
            Some(check) => check.run_forever(&health).await,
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
            end = wait_for_optional_command(command.as_mut()) => return end.and_then(CommandEnd::into_result),
            never = &mut kept => match never {},
            never = &mut checked => match never {},
            () = due => held_back.take().map(|(signal, _)| signal),
            signal = signals.next() => {
                let Some(_) = &command else { return Err(CliError::SilentExit(signal_exit_code(signal))) };
                let ends = [Signal::TERM, Signal::INT, Signal::QUIT].contains(&signal);
                if ends {
                    health.send_replace(Health::Leaving);
                }
                if ends && !is_from_terminal(signal) && !args.drain.is_zero() && held_back.is_none() {
                    held_back = Some((signal, host_time() + args.drain));
                    None
                } else {
                    Some(signal).filter(|signal| !is_from_terminal(*signal))
                }
            }
        };
        if let (Some(command), Some(signal)) = (&command, signal) {
            command.forward_signal(signal);
        }
    }
}

async fn wait_for_optional_command(command: Option<&mut GuardedCommand>) -> Result<CommandEnd, CliError> {
    match command {
        Some(command) => command.wait_for_exit().await,
        None => std::future::pending().await,
    }
}

struct Registration<'a> {
    client: &'a Client,
    args: &'a Register,
    key: String,
    value: String,
    /// This process's leases, newest last. We may overwrite the key if it is attached to one of them.
    own_leases: Vec<String>,
    /// The last message printed, so that it is not repeated.
    last_message: String,
}

/// A successful registration: the key exists and is attached to one of our leases.
struct RegisteredKey {
    lease: String,
    revision: i64,
}

/// The reason why the instance is not registered.
enum RegisterError {
    /// Another instance has the name.
    NameTaken(Entry),
    Failed(Error),
}

impl From<Error> for RegisterError {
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
struct NameHolder {
    ttl: Duration,
    is_alive: Option<bool>,
}

#[derive(Debug, Deserialize)]
struct Put {
    revision: i64,
}

impl<'a> Registration<'a> {
    fn new(client: &'a Client, args: &'a Register) -> Self {
        let value = Instance::encode_value(args.address.as_ref(), &host_name(), &args.meta);
        Self { client, args, key: args.name.store_key(), value, own_leases: Vec::new(), last_message: String::new() }
    }

    fn report_status(&mut self, text: String) {
        if text != self.last_message {
            print_note(&format!("register: {} {text}", self.args.name));
            self.last_message = text;
        }
    }

    /// Registers the instance, or with `only_look` only checks that the name is free and returns `None`. Also returns
    /// `None` if no member is available.
    async fn register_initially(&mut self, only_look: bool) -> Result<Option<RegisteredKey>, CliError> {
        let began = host_time();
        loop {
            let entering = async {
                match self.fetch_foreign_entry().await? {
                    Some(entry) => Err(RegisterError::NameTaken(entry)),
                    None if only_look => Ok(None),
                    None => self.grant_lease_and_put_key().await.map(Some),
                }
            };
            let entered = tokio::time::timeout(REGISTER_TIMEOUT, entering).await;
            let why = match entered {
                Ok(Ok(here)) => {
                    if here.is_some() {
                        self.report_status("is registered".to_owned());
                    }
                    return Ok(here);
                }
                Ok(Err(RegisterError::NameTaken(entry))) => {
                    self.wait_for_name_release(&entry, began).await?;
                    continue;
                }
                Ok(Err(RegisterError::Failed(error))) if !is_transient(&error) => return Err(error.into()),
                Ok(Err(RegisterError::Failed(error))) => error.to_string(),
                Err(_) => format!("no answer within {} s", REGISTER_TIMEOUT.as_secs()),
            };
            self.report_status(format!("cannot be registered for now: {why}"));
            return Ok(None);
        }
    }

    /// Returns the entry at our key, unless there is none or it is ours.
    async fn fetch_foreign_entry(&self) -> Result<Option<Entry>, Error> {
        let request = Request::for_key(Method::Get, "/v1/kv/", self.key.as_bytes()).with("format", "json");
        match self.client.send(&request).await {
            Ok(answer) => answer.json().map(|entry| Some(entry).filter(|entry| !self.owns_entry(entry))),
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
        let lease: Lease = self.client.send(&Request::new(Method::Get, format!("/v1/leases/{lease}"))).await?.json()?;
        let lives = serde_json::from_value(lease.metadata).ok().and_then(|process: Process| process.is_alive());
        if lives == Some(false) {
            revoke_best_effort(self.client, &lease.id).await;
        }
        Ok(Some(NameHolder { ttl: Duration::from_millis(lease.ttl_ms), is_alive: lives }))
    }

    /// Waits for another instance to give up the name. Returns `Ok` when it is worth trying again.
    async fn wait_for_name_release(&mut self, entry: &Entry, began: Duration) -> Result<(), CliError> {
        let refused = |message, hint| Err(CliError::Failed { message, hint: Some(hint), code: HELD });
        let other = match self.check_name_holder(entry).await {
            Ok(Some(NameHolder { is_alive: Some(false), .. })) => return Ok(()),
            Ok(Some(other)) => other,
            Ok(None) => {
                let message = format!("{} is there without a lease: it does not go by itself", self.key);
                return refused(message, format!("`tenure del {}` removes it", self.key));
            }
            Err(error) if error.kind() == Kind::NotFound || is_transient(&error) => {
                // The lease is ending, or the error is transient.
                tokio::time::sleep(RETRY_DELAY).await;
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        let by =
            Instance::from_entry(self.key.as_bytes(), &entry.value_bytes()).ok().and_then(|instance| instance.node);
        let by = by.map(|node| format!(" by {node}")).unwrap_or_default();
        let patience = match self.args.wait {
            Some(wait) => wait,
            None if self.args.only_try || other.is_alive == Some(true) => Duration::ZERO,
            None => other.ttl + DEAD_HOST_TIMEOUT,
        };
        let left = (began + patience).saturating_sub(host_time());
        if left.is_zero() {
            let hint = "--wait waits for its end; another instance needs another name".to_owned();
            return refused(format!("{} is registered already{by}", self.args.name), hint);
        }
        self.report_status(format!("is registered{by}: waiting until that ends, at most {} s", patience.as_secs()));
        // If this times out, the next attempt reports it.
        tokio::time::timeout(left, self.wait_for_key_change(entry.mod_revision)).await.ok();
        Ok(())
    }

    /// Grants a new lease and writes the key with it.
    async fn grant_lease_and_put_key(&mut self) -> Result<RegisteredKey, RegisterError> {
        let metadata = Process::current().and_then(|process| serde_json::to_value(process).ok());
        let request = grant_request(self.args.ttl, Some(&self.key), None, metadata);
        let Lease { id: lease, .. } = self.client.send(&self.args.fence.add_to_request(request)).await?.json()?;
        if self.own_leases.len() == OWN_LEASES_MAX {
            self.own_leases.remove(0);
        }
        self.own_leases.push(lease.clone());
        let mut in_place_of = 0;
        loop {
            let request = Request::for_key(Method::Put, "/v1/kv/", self.key.as_bytes())
                .with("lease", &lease)
                .with("cas", in_place_of.to_string())
                .header("Content-Type", "application/json")
                .body(Body::Inline(self.value.clone().into()));
            let error = match self.client.send(&self.args.fence.add_to_request(request)).await {
                Ok(answer) => return Ok(RegisteredKey { lease, revision: answer.json::<Put>()?.revision }),
                Err(error) => error,
            };
            let refusal = error.problem().filter(|problem| problem.code == "precondition-failed");
            let there = refusal.map(|problem| problem.more.get("current").cloned().unwrap_or_default());
            match there.map(serde_json::from_value::<Option<Entry>>) {
                Some(Ok(None)) => in_place_of = 0,
                Some(Ok(Some(entry))) if self.owns_entry(&entry) => in_place_of = entry.mod_revision,
                Some(Ok(Some(entry))) => {
                    revoke_best_effort(self.client, &lease).await;
                    return Err(RegisterError::NameTaken(entry));
                }
                Some(Err(_)) | None => return Err(error.into()),
            }
        }
    }

    /// Waits until the key is changed or deleted after this revision.
    async fn wait_for_key_change(&self, revision: i64) {
        let request = Request::for_key(Method::Get, "/v1/kv/", self.key.as_bytes())
            .with("wait", format!("{}s", LONG_POLL_WAIT.as_secs()))
            .header("If-None-Match", format!("\"{revision}\""))
            .with_wait(LONG_POLL_WAIT);
        loop {
            match self.client.send(&request).await {
                Ok(answer) if answer.status() == 304 => {}
                Ok(_) => return,
                Err(error) if error.kind() == Kind::NotFound => return,
                Err(_) => tokio::time::sleep(RETRY_DELAY_MAX).await,
            }
        }
    }

    /// Keeps the key registered while the service is healthy, across member failures.
    async fn keep_registered(
        &mut self,
        mut here: Option<RegisteredKey>,
        mut health: watch::Receiver<Health>,
    ) -> Infallible {
        let mut pause = RETRY_DELAY;
        loop {
            let began = host_time();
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
                    let plan = HoldPlan { id: &now.lease, every: None, keep: false };
                    tokio::select! {
                        loss = hold_until_lost(self.client, plan, self.args.ttl) => if let HoldEnd::Failed(error) = loss {
                            self.report_status(format!("cannot be kept registered: {error}"));
                        },
                        () = self.wait_for_key_change(now.revision) => {}
                        () = wait_until_unhealthy(&mut health) => revoke_best_effort(self.client, &now.lease).await,
                    }
                }
                Err(RegisterError::NameTaken(entry)) => {
                    if !matches!(
                        self.check_name_holder(&entry).await,
                        Ok(Some(NameHolder { is_alive: Some(false), .. }))
                    ) {
                        self.report_status("is not registered: another instance has the name".to_owned());
                        self.wait_for_key_change(entry.mod_revision).await;
                    }
                }
                Err(RegisterError::Failed(error)) => {
                    self.report_status(format!("cannot be registered for now: {error}"))
                }
            }
            // Retry at once after a long-lived attempt. Otherwise back off.
            if host_time() > began + RETRY_DELAY_MAX {
                pause = RETRY_DELAY;
            } else {
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(RETRY_DELAY_MAX);
            }
        }
    }

    async fn wait_until_healthy(&mut self, health: &mut watch::Receiver<Health>) {
        loop {
            let now = health.borrow_and_update().clone();
            match now {
                Health::Passing => return,
                Health::Starting => {}
                Health::Failing(why) => self.report_status(format!("is not registered, its check fails: {why}")),
                Health::Leaving => self.report_status("has left the register: it was told to end".to_owned()),
            }
            if health.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    async fn deregister(&self) {
        // The key is attached to the newest lease, or else to the one before it.
        for lease in self.own_leases.iter().rev().take(2) {
            revoke_best_effort(self.client, lease).await;
        }
    }
}

async fn wait_until_unhealthy(health: &mut watch::Receiver<Health>) {
    if health.wait_for(|health| *health != Health::Passing).await.is_err() {
        std::future::pending::<()>().await;
    }
}
