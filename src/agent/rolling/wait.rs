//! `discover --rollout`: waits until a change has reached every instance, or has failed. It only reads.

use super::record::{Halt, View};
use super::registry::{build_mirror, read_view};
use super::status::{Peer, State};
use super::verdict::{Question, Verdict, judge};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_client::internal::mirror::{Contents, Mirror, Options, RETRY_DELAY, Target};
use tenure_env::host_time;
use tenure_shell::client::{Client, Error, Method, Request, quote};
use tenure_shell::exit::{CliError, OUTCOME_UNKNOWN, UNHEALTHY};
use tenure_shell::listing::format_count;
use tenure_shell::output::escape_bytes;
use tenure_shell::session::print_note;
use tokio::time::timeout;

const DEBOUNCE: Duration = Duration::from_millis(50);
/// An instance is also blocked for a moment after an outage, and its registration does not say why.
const OUTAGE_PATIENCE: Duration = Duration::from_secs(10);

/// `change` is a revision, or a prefix whose last change is meant.
pub(crate) async fn wait_for_rollout(
    client: &Client,
    services: &[String],
    change: &str,
    limit: Duration,
) -> Result<(), CliError> {
    let service = match services {
        [service] if service.starts_with(super::SERVICE_PREFIX) => service,
        _ => return Err(CliError::Usage("--rollout needs one service: rolling.NAME for `--rolling NAME`".to_owned())),
    };
    let mut progress = Progress { text: "no member has responded".to_owned() };
    let wait = async {
        let question = loop {
            match build_question(client, change).await {
                Err(CliError::Client(error)) if error.is_transient() || client.should_retry(&error) => {
                    tokio::time::sleep(RETRY_DELAY).await
                }
                found => break found?,
            }
        };
        follow(client, service, question, &mut progress).await
    };
    let outcome = timeout(limit, wait).await;
    outcome.unwrap_or_else(|_| {
        let hint = format!("see `tenure discover {service}`, and the logs of the instances that are behind");
        let message = format!("the rollout has not ended in time: {}", progress.text);
        Err(CliError::new(OUTCOME_UNKNOWN, message).with_hint(hint))
    })
}

/// What was last reported.
struct Progress {
    text: String,
}

impl Progress {
    fn report(&mut self, text: String) {
        if self.text != text {
            print_note(&text);
        }
        self.text = text;
    }
}

async fn build_question<'a>(client: &Client, change: &'a str) -> Result<Question<'a>, CliError> {
    match change.parse() {
        Ok(revision @ 1..) => Ok(Question { revision, prefix: None, compacted_revision: 0 }),
        Ok(_) => Err(CliError::Usage("--rollout: revisions begin at 1".to_owned())),
        Err(_) => Ok(Question {
            revision: find_last_revision(client, change).await?,
            prefix: Some(change),
            compacted_revision: fetch_compacted_revision(client, change).await?,
        }),
    }
}

/// Reads at revision 1, because the error names the compacted revision, and a read needs no further right.
async fn fetch_compacted_revision(client: &Client, prefix: &str) -> Result<i64, Error> {
    let oldest =
        Request::new(Method::Get, "/v1/kv").with("prefix", prefix).with("revision", "1").flag("count_only", true);
    client.send(&oldest).await.map(|_| 0).or_else(|error| super::find_compacted_revision(&error).ok_or(error))
}

async fn find_last_revision(client: &Client, prefix: &str) -> Result<i64, CliError> {
    let options = Options { contents: Contents::Names, ignores_store_identity: true, ..Options::default() };
    let (mut mirror, target) = (Mirror::new(client.clone(), [], options), Target::from_prefix(prefix));
    mirror.read(&target).await?;
    mirror.find_last_change([&target]).await?.ok_or_else(|| {
        let prefix = quote(prefix.as_bytes());
        CliError::Usage(format!("--rollout takes a revision or a prefix, but no key begins with {prefix}"))
    })
}

async fn follow(
    client: &Client,
    service: &str,
    question: Question<'_>,
    progress: &mut Progress,
) -> Result<(), CliError> {
    let (revision, mut last_unblocked) = (question.revision, host_time());
    let mut mirror = build_mirror(client, service);
    loop {
        let view = match read_view(&mut mirror).await {
            Err(error) if error.is_transient() || client.should_retry(&error) => {
                progress.report(format!("cannot read the instances: {error}"));
                mirror.wait_for_change(DEBOUNCE).await;
                last_unblocked = host_time();
                continue;
            }
            fetched => fetched?.0,
        };
        let Verdict { behind, halt, has_succeeded } = judge(&view, question);
        if let Some(Halt { instance, candidate, why, .. }) = &halt {
            let failed = candidate.change.revision.unwrap_or(revision);
            let failure = build_failure(&view, failed, instance, why);
            return Err(match failure.hint().filter(|_| !candidate.is_source_proven) {
                Some(hint) => {
                    failure.with_hint(format!("if you have changed the template, correct that. Otherwise, {hint}"))
                }
                None => failure,
            });
        }
        let blocked = behind.iter().find(|peer| peer.status.state == State::Blocked);
        if let Some(peer) = blocked.filter(|_| host_time().saturating_sub(last_unblocked) > OUTAGE_PATIENCE) {
            return Err(build_failure(&view, revision, &peer.name, "it cannot use the keys, and its log says why"));
        }

        let all = format_count(view.peers.len() as u64, "instance", "instances");
        let done = view.peers.len() - behind.len();
        let text = match view.peers.len() {
            0 => format!("{service} has no instances: check the name and --ns, and whether they keep exiting"),
            _ => format!("revision {revision} is in effect on {done} of {all}{}", describe_states(&behind)),
        };
        progress.report(text);
        if has_succeeded {
            return Ok(());
        }
        // An instance that stays blocked sends no event.
        timeout(if blocked.is_some() { 2 * RETRY_DELAY } else { Duration::MAX }, mirror.wait_for_change(DEBOUNCE))
            .await
            .ok();
        if blocked.is_none() {
            last_unblocked = host_time();
        }
    }
}

fn build_failure(view: &View, revision: i64, instance: &str, why: &str) -> CliError {
    let message = escape_bytes(format!("revision {revision} has failed on {instance}: {why}").as_bytes());
    let oldest_in_use = view.peers.iter().filter_map(|peer| peer.status.change.revision).min();
    let failed = view.list_halts().into_iter().filter_map(|it| it.candidate.change.revision);
    // An undo would change the restored keys, and would not bring back the ones that the instances have.
    if view.peers.iter().any(|peer| peer.status.has_abandoned_version()) {
        return CliError::new(UNHEALTHY, message)
            .with_hint("the instances still have values from before a restore: write ones that work".to_owned());
    }
    let advice = match failed.filter(|failed| Some(*failed) > oldest_in_use).min() {
        None if oldest_in_use > Some(revision) => {
            return CliError::new(UNHEALTHY, message + "; a later one is in effect");
        }
        Some(first) if first < revision => format!("The fault may be in revision {first}, which has failed too"),
        _ => {
            "If a host or a database is at fault, mend or stop it, and put one of the values again to retry".to_owned()
        }
    };
    CliError::new(UNHEALTHY, message).with_hint(format!("to take it back, run `tenure undo {revision}`. {advice}"))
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
