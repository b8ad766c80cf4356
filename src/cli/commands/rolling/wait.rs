//! `discover --rollout`: waits until a change has reached every instance, or has failed. It only reads.

use super::record::{Failure, View};
use super::registry::fetch_view;
use super::status::{Peer, State};
use crate::client::should_retry;
use crate::client::{Client, Method, Request, quote};
use crate::commands::keys::follow::{Followed, find_last_change};
use crate::commands::keys::pages::Pager;
use crate::commands::listing::format_count;
use crate::env::host_time;
use crate::exit::{CliError, OUTCOME_UNKNOWN, UNHEALTHY};
use crate::output::escape_bytes;
use crate::session::{Session, print_note};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// An instance can also be blocked or unregistered for a moment, as after an outage.
const DOUBT_PATIENCE: Duration = Duration::from_secs(10);

/// `change` is a revision, or a prefix whose last change is meant.
pub(in crate::commands) async fn wait_for_rollout(
    session: &mut Session,
    services: &[String],
    change: &str,
    limit: Duration,
) -> Result<(), CliError> {
    let service = match services {
        [service] if service.starts_with(super::SERVICE_PREFIX) => service,
        _ => return Err(CliError::Usage("--rollout needs one service: rolling.NAME for `--rolling NAME`".to_owned())),
    };
    let mut progress = "no member has responded".to_owned();
    let wait = async {
        let revision = loop {
            match find_revision(session, change).await {
                Err(CliError::Client(error)) if error.is_transient() || should_retry(&session.client, &error) => {
                    tokio::time::sleep(POLL_INTERVAL).await
                }
                found => break found?,
            }
        };
        follow(&session.client, service, revision, &mut progress).await
    };
    let outcome = tokio::time::timeout(limit, wait).await;
    outcome.unwrap_or_else(|_| {
        let hint = format!("see `tenure discover {service}`, and the logs of the instances that are behind");
        Err(CliError::new(OUTCOME_UNKNOWN, format!("the rollout has not ended in time: {progress}")).with_hint(hint))
    })
}

async fn find_revision(session: &mut Session, change: &str) -> Result<i64, CliError> {
    match change.parse() {
        Ok(revision @ 1..) => Ok(revision),
        Ok(_) => Err(CliError::Usage("--rollout: revisions begin at 1".to_owned())),
        Err(_) => find_last_revision(session, change).await,
    }
}

async fn find_last_revision(session: &mut Session, prefix: &str) -> Result<i64, CliError> {
    let request = Request::new(Method::Get, "/v1/kv").with("prefix", prefix).flag("keys_only", true);
    let page = Pager::new(request).read_all(session).await?;
    let targets = [Followed { parameter: "prefix", name: prefix.as_bytes() }];
    let in_history = find_last_change(&session.client, &targets, page.revision).await?;
    page.items.iter().map(|entry| entry.mod_revision).chain(in_history).max().ok_or_else(|| {
        let prefix = quote(prefix.as_bytes());
        CliError::Usage(format!("--rollout takes a revision or a prefix, but no key begins with {prefix}"))
    })
}

async fn follow(client: &Client, service: &str, revision: i64, progress: &mut String) -> Result<(), CliError> {
    let has_change = |peer: &&Peer| peer.status.is_serving() && peer.status.change.revision >= Some(revision);
    let mut last_without_doubt = host_time();
    loop {
        let view = match fetch_view(client, service).await {
            Err(error) if error.is_transient() || should_retry(client, &error) => {
                report(progress, format!("cannot read the instances: {error}"));
                tokio::time::sleep(POLL_INTERVAL).await;
                last_without_doubt = host_time();
                continue;
            }
            fetched => fetched?.0,
        };
        let (done, rest): (Vec<_>, Vec<_>) = view.peers.iter().partition(has_change);
        let failure = find_failure(&view, &rest, revision);
        let blocked = rest.iter().find(|peer| peer.status.state == State::Blocked);
        let has_lasted = host_time().saturating_sub(last_without_doubt) > DOUBT_PATIENCE;
        match (&failure, blocked) {
            (Some(Failure { instance, candidate, why, has_vanished, .. }), _) if !has_vanished || has_lasted => {
                return Err(build_failure(client, &view, candidate.change.revision.unwrap_or(revision), instance, why));
            }
            (_, Some(peer)) if has_lasted => {
                return Err(build_failure(
                    client,
                    &view,
                    revision,
                    &peer.name,
                    "it cannot use the keys, and its log says why",
                ));
            }
            (None, None) => last_without_doubt = host_time(),
            _ => {}
        }

        let all = format_count(view.peers.len() as u64, "instance", "instances");
        let text = match view.peers.len() {
            0 => format!("{service} has no instances: check the name and --ns"),
            _ => format!("revision {revision} is in effect on {} of {all}{}", done.len(), describe_states(&rest)),
        };
        report(progress, text);
        if rest.is_empty() && !done.is_empty() && failure.is_none() {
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
fn find_failure(view: &View, rest: &[&Peer], revision: i64) -> Option<Failure> {
    let is_stuck = rest.iter().any(|peer| matches!(peer.status.state, State::Held | State::FellBack | State::Failing));
    let counts = |Failure { candidate, .. }: &Failure| {
        let failed = candidate.change;
        let latest = view.record.attempts.iter().rfind(|attempt| attempt.candidate.change.revision == failed.revision);
        let is_template_replaced =
            !candidate.is_source_proven && latest.is_some_and(|latest| latest.candidate.change != failed);
        (failed.revision == Some(revision) || failed.revision > Some(revision) && is_stuck) && !is_template_replaced
    };
    view.list_failures().filter(counts).min_by_key(|failure| failure.has_vanished)
}

fn build_failure(client: &Client, view: &View, revision: i64, instance: &str, why: &str) -> CliError {
    let namespace = client.namespace().map(|name| format!(" --ns {name}")).unwrap_or_default();
    let message = escape_bytes(format!("revision {revision} has failed on {instance}: {why}").as_bytes());
    let oldest_in_use = view.peers.iter().filter_map(|peer| peer.status.change.revision).min();
    let failed = view.list_failures().filter_map(|failure| failure.candidate.change.revision);
    let advice = match failed.filter(|failed| Some(*failed) > oldest_in_use).min() {
        None if oldest_in_use > Some(revision) => {
            return CliError::new(UNHEALTHY, message + "; a later one is in effect");
        }
        Some(first) if first < revision => format!("The fault may be in revision {first}, which has failed too"),
        _ => "If the change is not at fault, put one of its values again to retry it".to_owned(),
    };
    CliError::new(UNHEALTHY, message)
        .with_hint(format!("to take it back, run `tenure{namespace} undo {revision}`. {advice}"))
}

fn describe_states(peers: &[&Peer]) -> String {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for Peer { status, .. } in peers {
        let word = match status.state {
            _ if status.is_unhealthy => "unhealthy".to_owned(),
            State::Current => "unaware of it or not reading its keys".to_owned(),
            state => json!(state).as_str().unwrap_or_default().to_owned(),
        };
        *counts.entry(word).or_default() += 1;
    }
    counts.iter().map(|(word, count)| format!(", {count} {word}")).collect::<Vec<_>>().concat()
}
