//! `lease hold … -- COMMAND`: keeps a lease and its keys alive while a command runs.

use super::{OutageNotes, lease_path, start_revoker};
use crate::args::{KeyValueArg, LeaseHold};
use crate::client::{Client, Error, Method, Request, bytes_to_json_field};
use serde_json::{Map, Value, json};
use std::time::Duration;
use tenure_client::internal::lease::{HoldEvent, HoldPlan, grant_request, revoke_best_effort};
use tenure_messages::coordination::Lease;
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, print_note};
use tenure_shell::signals::{Signals, signal_exit_code};
use tenure_shell::warden::{NO_DEADLINE, WrappedCommand, map_to_wrapper_failure};

const DEFAULT_TTL: Duration = Duration::from_secs(15);
const EVERY_MIN: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_millis(300);

pub(super) async fn run(session: &mut Session, args: &LeaseHold) -> Result<(), CliError> {
    session.reject_curl("running a command with a lease")?;
    map_to_wrapper_failure(run_command_with_lease(&session.client, args).await)
}

async fn run_command_with_lease(client: &Client, args: &LeaseHold) -> Result<(), CliError> {
    let mut signals = Signals::listen()?;
    let request = match &args.id {
        Some(id) => Request::new(Method::Get, lease_path(id, "")?),
        None => args.fence.add_to_request(grant_request(args.ttl.unwrap_or(DEFAULT_TTL), None, None, None)),
    };
    let known: Lease = unless_signalled(&mut signals, client.send(&request)).await?.json()?;
    // Members refuse any other interval.
    let every = args.every.map(|every| every.min(Duration::from_millis(known.ttl_ms) / 2).max(EVERY_MIN));
    let plan = HoldPlan { id: &known.id, every, keep: args.keep };
    let command = WrappedCommand::prepare(&args.command, &[("TENURE_LEASE", known.id.clone())], args.grace);
    let _revoker = start_revoker(client, plan, command.as_ref().ok());
    let kept = LeaseKeeper { client, args, lease: &known };
    let outcome = async {
        let mut command = command.map_err(|error| CliError::io("start the command", &error))?;
        unless_signalled(&mut signals, kept.put_keys()).await?;
        command.set_deadline(NO_DEADLINE);
        tokio::select! {
            end = command.wait_forwarding_signals(&mut signals) => end?.into_result(),
            never = kept.keep_alive_forever(plan) => match never {},
        }
    };
    let outcome = outcome.await;
    if !args.keep {
        revoke_best_effort(client, &known.id).await;
    }
    outcome
}

/// There is no command yet that could get the signal.
async fn unless_signalled<T>(
    signals: &mut Signals,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, CliError> {
    tokio::select! {
        result = Box::pin(call) => Ok(result?),
        signal = signals.next() => Err(CliError::SilentExit(signal_exit_code(signal))),
    }
}

struct LeaseKeeper<'a> {
    client: &'a Client,
    args: &'a LeaseHold,
    lease: &'a Lease,
}

impl LeaseKeeper<'_> {
    /// Stores all `--put` keys in one transaction.
    async fn put_keys(&self) -> Result<(), Error> {
        if self.args.put.is_empty() {
            return Ok(());
        }
        let puts: Vec<Value> = self.args.put.iter().map(|put| build_put_operation(put, &self.lease.id)).collect();
        let request = Request::new(Method::Post, "/v1/txn").with_json_body(&json!({ "then": puts }));
        self.client.send(&self.args.fence.add_to_request(request)).await.map(drop)
    }

    /// Keeps the lease alive across member failures, and grants it again if it has ended. Never returns.
    async fn keep_alive_forever(&self, plan: HoldPlan<'_>) -> std::convert::Infallible {
        let ttl = Duration::from_millis(self.lease.ttl_ms);
        loop {
            let outage = OutageNotes::new(plan.id);
            plan.hold(self.client, ttl, |event| outage.report(&event)).await;
            while let Err(error) = self.regrant_lease(ttl).await {
                outage.report(&HoldEvent::Failed(error));
                tokio::time::sleep(RETRY_DELAY.min(ttl / 10)).await;
            }
            print_note(&format!("lease {} had expired or been revoked, and was granted again", plan.id));
        }
    }

    /// Grants the lease again, under the id that the command knows, and stores its keys.
    async fn regrant_lease(&self, ttl: Duration) -> Result<(), Error> {
        let Lease { id, name, metadata, .. } = self.lease;
        let request = grant_request(ttl, name.as_deref(), Some(id), metadata.clone());
        match self.client.send(&self.args.fence.add_to_request(request)).await {
            // An earlier grant succeeded, but its response was lost.
            Err(error) if error.has_code("lease-exists") => {}
            granted => drop(granted?),
        }
        self.put_keys().await
    }
}

fn build_put_operation(put: &KeyValueArg, lease: &str) -> Value {
    let mut members = Map::from_iter([("lease".to_owned(), Value::from(lease))]);
    for (name, bytes) in [("key", &put.key), ("value", &put.value)] {
        let (name, text) = bytes_to_json_field(name, bytes);
        members.insert(name, text.into());
    }
    json!({ "put": members })
}
