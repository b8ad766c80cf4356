//! `lease hold … -- COMMAND`: keeps a lease and its keys alive while a command runs.

use super::held::{Lease, Loss, grant_request, held, hold_request, lease_path, revoked};
use crate::cli::args::{Assigned, LeaseHold};
use crate::cli::exit::CliError;
use crate::cli::guard::{Guarded, WITHOUT_END, told_apart};
use crate::cli::session::{Session, note};
use crate::cli::signals::Signals;
use crate::client::{Client, Error, Method, Request, form_of};
use serde_json::{Map, Value, json};
use std::time::Duration;

const TTL: Duration = Duration::from_secs(15);
/// Pause between attempts to hold the lease. By then, a member that considers us disconnected has revoked it.
const PAUSE: Duration = Duration::from_millis(300);

pub(super) async fn run(session: &mut Session, args: &LeaseHold) -> Result<(), CliError> {
    session.no_curl("a command with a lease")?;
    told_apart(with_lease(&session.client, args).await)
}

async fn with_lease(client: &Client, args: &LeaseHold) -> Result<(), CliError> {
    let mut signals = Signals::listen()?;
    let known: Lease = match &args.id {
        Some(id) => client.send(&Request::new(Method::Get, lease_path(id, "")?)).await?.json()?,
        None => {
            client.send(&args.fence.guard(grant_request(args.ttl.unwrap_or(TTL), None, None, None))).await?.json()?
        }
    };
    let kept = Kept { client, args, lease: &known };
    let outcome = async {
        kept.put().await?;
        let mut environment = vec![("TENURE_LEASE", known.id.clone())];
        environment.extend(client.namespace().map(|namespace| ("TENURE_NAMESPACE", namespace.to_owned())));
        let command = Guarded::start(&args.command, &environment, args.grace, WITHOUT_END);
        let mut command = command.map_err(|error| CliError::io("start the command", &error))?;
        tokio::select! {
            end = command.attended(&mut signals) => end?.outcome(),
            never = kept.alive() => match never {},
        }
    };
    let outcome = outcome.await;
    if !args.keep {
        revoked(client, &known.id).await;
    }
    outcome
}

struct Kept<'a> {
    client: &'a Client,
    args: &'a LeaseHold,
    lease: &'a Lease,
}

impl Kept<'_> {
    /// Stores all `--put` keys in one transaction.
    async fn put(&self) -> Result<(), Error> {
        if self.args.put.is_empty() {
            return Ok(());
        }
        let puts: Vec<Value> = self.args.put.iter().map(|put| operation(put, &self.lease.id)).collect();
        let request = Request::new(Method::Post, "/v1/txn").json(&json!({ "then": puts }));
        self.client.send(&self.args.fence.guard(request)).await.map(drop)
    }

    /// Keeps the lease alive across member failures, and grants it again if it has ended. Never returns.
    async fn alive(&self) -> std::convert::Infallible {
        let ttl = Duration::from_millis(self.lease.ttl_ms);
        let request = hold_request(&self.lease.id, self.args.every, self.args.keep);
        let (mut has_ended, mut is_told) = (false, false);
        loop {
            let failure = if has_ended {
                self.again(ttl).await.err()
            } else {
                match held(self.client, &request, ttl).await {
                    Loss::Ended => {
                        has_ended = true;
                        continue;
                    }
                    Loss::Left => None,
                    Loss::Failed(error) => Some(error),
                }
            };
            match failure {
                None if has_ended => {
                    note(&format!("lease {} had ended, and is there again", self.lease.id));
                    (has_ended, is_told) = (false, false);
                    continue;
                }
                None => is_told = false,
                Some(error) => {
                    if !is_told {
                        note(&format!("lease {} cannot be renewed for now: {error}", self.lease.id));
                    }
                    is_told = true;
                }
            }
            tokio::time::sleep(PAUSE.min(ttl / 10)).await;
        }
    }

    /// Grants the lease again, under the id that the command knows, and stores its keys.
    async fn again(&self, ttl: Duration) -> Result<(), Error> {
        let Lease { id, name, metadata, .. } = self.lease;
        let request = grant_request(ttl, name.as_deref(), Some(id), metadata.clone());
        match self.client.send(&self.args.fence.guard(request)).await {
            // An earlier grant succeeded, but its response was lost.
            Err(error) if error.problem().is_some_and(|problem| problem.code == "lease-exists") => {}
            granted => drop(granted?),
        }
        self.put().await
    }
}

fn operation(put: &Assigned, lease: &str) -> Value {
    let mut members = Map::from_iter([("lease".to_owned(), Value::from(lease))]);
    for (name, bytes) in [("key", &put.key), ("value", &put.value)] {
        let (name, text) = form_of(name, bytes);
        members.insert(name, text.into());
    }
    json!({ "put": members })
}
