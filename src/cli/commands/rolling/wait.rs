//! `discover --rollout`: waits until a change has reached every instance, or has failed. It only reads.

use super::record::View;
use super::registry::fetch_view;
use super::status::{Peer, State};
use crate::client::{Client, Method, Request, quote};
use crate::commands::listing::format_count;
use crate::env::host_time;
use crate::exit::{CliError, OUTCOME_UNKNOWN, UNHEALTHY};
use crate::output::escape_bytes;
use crate::session::print_note;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// An instance is also blocked for a moment after an outage.
const BLOCKED_PATIENCE: Duration = Duration::from_secs(5);

/// `change` is a revision, or a prefix whose last change is meant.
pub(in crate::commands) async fn wait_for_rollout(
    client: &Client,
    services: &[String],
    change: &str,
    limit: Duration,
) -> Result<(), CliError> {
    let service = match services {
        [service] if service.starts_with(super::SERVICE_PREFIX) => service,
        _ => return Err(CliError::Usage("--rollout needs one service: rolling.NAME for `--rolling NAME`".to_owned())),
    };
    let revision = match change.parse() {
        Ok(revision) => revision,
        Err(_) => find_last_revision(client, change).await?,
    };

    let mut progress = "no member has responded".to_owned();
    let outcome = tokio::time::timeout(limit, follow(client, service, revision, &mut progress)).await;
    outcome.unwrap_or_else(|_| {
        let hint = format!("the rollout goes on: see `tenure discover {service}`. All instances must read a key that the revision changed");
        Err(CliError::new(OUTCOME_UNKNOWN, format!("revision {revision} was not rolled out in time: {progress}")).with_hint(hint))
    })
}

async fn find_last_revision(client: &Client, prefix: &str) -> Result<i64, CliError> {
    let read = async |path| {
        let request = Request::new(Method::Get, path).with("prefix", prefix).flag("keys_only", true).with("limit", "1");
        Ok::<_, CliError>(client.send(&request).await?.json::<Value>()?["items"][0].take())
    };
    match read("/v1/log").await?["revision"].as_i64() {
        Some(revision) => Ok(revision),
        // All changes are compacted, so any of them is long past.
        None => read("/v1/kv").await?["mod_revision"].as_i64().ok_or_else(|| {
            CliError::Usage(format!(
                "--rollout takes a revision or a prefix, but no key begins with {}",
                quote(prefix.as_bytes())
            ))
        }),
    }
}

async fn follow(client: &Client, service: &str, revision: i64, progress: &mut String) -> Result<(), CliError> {
    let has_change = |peer: &&Peer| peer.status.is_serving() && peer.status.change.revision >= Some(revision);
    let mut unblocked_at = host_time();
    loop {
        let view = match fetch_view(client, service).await {
            Err(error) if error.is_transient() => {
                report(progress, format!("cannot read the instances: {error}"));
                tokio::time::sleep(POLL_INTERVAL).await;
                unblocked_at = host_time();
                continue;
            }
            fetched => fetched?.0,
        };
        let (done, rest): (Vec<_>, Vec<_>) = view.peers.iter().partition(has_change);
        if let Some(error) = find_failure(client, &view, &rest, revision) {
            return Err(error);
        }
        match rest.iter().find(|peer| peer.status.state == State::Blocked) {
            Some(peer) if host_time().saturating_sub(unblocked_at) > BLOCKED_PATIENCE => {
                return Err(build_failure(
                    client,
                    revision,
                    &peer.name,
                    "it cannot use the keys, and its log says why",
                ));
            }
            Some(_) => {}
            None => unblocked_at = host_time(),
        }

        let all = format_count(view.peers.len() as u64, "instance", "instances");
        report(
            progress,
            format!("revision {revision} is in effect on {} of {all}{}", done.len(), describe_states(&rest)),
        );
        if rest.is_empty() && !done.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn report(progress: &mut String, now: String) {
    if *progress != now {
        print_note(&now);
        *progress = now;
    }
}

/// A later revision's failure counts too if it keeps this one from the instances in `rest`.
fn find_failure(client: &Client, view: &View, rest: &[&Peer], revision: i64) -> Option<CliError> {
    let stuck =
        || rest.iter().filter(|peer| matches!(peer.status.state, State::Held | State::FellBack | State::Failing));
    let recorded =
        view.list_failures().map(|failure| (failure.candidate.change.revision, failure.instance, failure.why));
    let reported = stuck().filter_map(|peer| peer.status.failure.clone().map(|(at, why)| (at, peer.name.clone(), why)));
    // Another template may have failed with the same keys, before one that works.
    let is_in_effect = rest.is_empty()
        && view.peers.iter().any(|peer| {
            peer.status.change.revision == Some(revision)
                && peer.status.state == State::Current
                && view.record.is_good(peer.status.change)
        });
    let counts = |failed: i64| failed == revision && !is_in_effect || failed > revision && stuck().next().is_some();
    recorded.chain(reported).find_map(|(failed, instance, why)| {
        Some(build_failure(client, failed.filter(|at| counts(*at))?, &instance, &why))
    })
}

fn build_failure(client: &Client, revision: i64, instance: &str, why: &str) -> CliError {
    let namespace = client.namespace().map(|name| format!(" --ns {name}")).unwrap_or_default();
    let message = escape_bytes(format!("revision {revision} has failed on {instance}: {why}").as_bytes());
    CliError::new(UNHEALTHY, message).with_hint(format!("to take it back, run `tenure{namespace} undo {revision}`"))
}

fn describe_states(peers: &[&Peer]) -> String {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for Peer { status, .. } in peers {
        let word = match status.state {
            _ if status.is_unhealthy => "unhealthy".to_owned(),
            State::Current => "unaware of it".to_owned(),
            state => json!(state).as_str().unwrap_or_default().to_owned(),
        };
        *counts.entry(word).or_default() += 1;
    }
    counts.iter().map(|(word, count)| format!(", {count} {word}")).collect::<Vec<_>>().concat()
}
