//! Writers that write unique values and record the outcome of each write.

use super::oracle::{ChangeRecord, Event, KEY_COUNT, key_name};
use crate::support::http_client_builder;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A request that takes longer has an unknown outcome.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two writes of one writer.
const WRITE_INTERVAL: Duration = Duration::from_millis(15);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum WriteOutcome {
    /// The write succeeded at this revision. `None` means that it changed nothing.
    Applied(Option<i64>),
    NotApplied,
    Unknown,
}

#[derive(Debug)]
pub(super) struct WriteAttempt {
    puts: Vec<(usize, String)>,
    deletes: Vec<usize>,
    pub(super) outcome: WriteOutcome,
}

/// Returns a unique value, which is occasionally long.
fn unique_value(rng: &mut StdRng, writer: usize, at: usize) -> String {
    let filler = if rng.random_bool(0.1) { 4000 } else { rng.random_range(0..100) };
    format!("{writer}-{at}-{}", ".".repeat(filler))
}

fn build_random_write(rng: &mut StdRng, writer: usize, at: usize) -> (WriteAttempt, reqwest::Method, String, String) {
    use reqwest::Method;
    let key = rng.random_range(0..KEY_COUNT);
    let path = format!("/v1/kv/{}", key_name(key));
    let none = |puts, deletes| WriteAttempt { puts, deletes, outcome: WriteOutcome::Unknown };
    match rng.random_range(0..100) {
        0..60 => {
            let value = unique_value(rng, writer, at);
            (none(vec![(key, value.clone())], vec![]), Method::PUT, path, value)
        }
        60..65 => {
            let value = unique_value(rng, writer, at);
            (none(vec![(key, value.clone())], vec![]), Method::PUT, format!("{path}?ttl=1s"), value)
        }
        65..85 => (none(vec![], vec![key]), Method::DELETE, path, String::new()),
        _ => {
            let keys: BTreeSet<usize> = (0..rng.random_range(2..6)).map(|_| rng.random_range(0..KEY_COUNT)).collect();
            let mut all = none(vec![], vec![]);
            let mut then = Vec::new();
            for (sub, key) in keys.into_iter().enumerate() {
                if sub > 0 && rng.random_bool(0.3) {
                    all.deletes.push(key);
                    then.push(json!({"delete": {"key": key_name(key)}}));
                } else {
                    let value = format!("{sub}:{}", unique_value(rng, writer, at));
                    then.push(json!({"put": {"key": key_name(key), "value": value}}));
                    all.puts.push((key, value));
                }
            }
            (all, Method::POST, "/v1/txn".to_owned(), json!({ "then": then }).to_string())
        }
    }
}

/// Writes through randomly chosen members until it is told to stop.
pub(super) async fn run_writer(
    writer: usize,
    urls: Vec<String>,
    seed: u64,
    stop: Arc<AtomicBool>,
) -> Vec<WriteAttempt> {
    let mut rng = StdRng::seed_from_u64(seed);
    let http = http_client_builder().timeout(REQUEST_TIMEOUT).build().unwrap();
    let mut all = Vec::new();
    while !stop.load(Ordering::SeqCst) {
        let (mut write, method, target, body) = build_random_write(&mut rng, writer, all.len());
        let url = &urls[rng.random_range(0..urls.len())];
        let json = if target == "/v1/txn" { "application/json" } else { "text/plain" };
        let request = http.request(method, format!("{url}{target}")).header("content-type", json).body(body);
        write.outcome = match request.send().await {
            Err(error) if error.is_connect() => WriteOutcome::NotApplied,
            Err(_) => WriteOutcome::Unknown,
            Ok(answer) => {
                let done = answer.status().is_success();
                match answer.json::<Value>().await {
                    Ok(told) if done => {
                        let nothing = told["deleted"] == json!(0);
                        WriteOutcome::Applied((!nothing).then(|| told["revision"].as_i64().unwrap()))
                    }
                    Ok(problem) if problem["applied"] == json!("no") => WriteOutcome::NotApplied,
                    Ok(_) | Err(_) => WriteOutcome::Unknown,
                }
            }
        };
        if write.outcome == WriteOutcome::NotApplied {
            tokio::time::sleep(WRITE_INTERVAL * 4).await;
        }
        all.push(write);
        tokio::time::sleep(WRITE_INTERVAL).await;
    }
    all
}

/// Checks that the record holds every acknowledged write as requested, no refused write, and no value that was never
/// written.
pub(super) fn assert_writes_match_record(record: &ChangeRecord, after: i64, writes: &[WriteAttempt]) {
    let mut seen: BTreeMap<&str, (i64, usize)> = BTreeMap::new();
    for revision in after + 1..=record.last_revision() {
        for event in record.events_at(revision) {
            if let Some(put) = &event.after {
                let twice = seen.insert(&put.value, (revision, event.key));
                assert!(twice.is_none(), "{:?} was written at {twice:?} and at {revision}", put.value);
            }
        }
    }
    let mut written = 0;
    for write in writes {
        for (key, value) in &write.puts {
            let found = seen.get(value.as_str()).copied();
            written += usize::from(found.is_some());
            match &write.outcome {
                WriteOutcome::Applied(revision) => {
                    assert_eq!(found, revision.map(|revision| (revision, *key)), "{write:?}")
                }
                WriteOutcome::NotApplied => assert_eq!(found, None, "refused, and done: {write:?}"),
                WriteOutcome::Unknown => {}
            }
        }
        if let (WriteOutcome::Applied(Some(revision)), [key], []) =
            (&write.outcome, &write.deletes[..], &write.puts[..])
        {
            let gone = Event { key: *key, after: None, reason: "deleted".to_owned() };
            assert_eq!(record.events_at(*revision), [gone], "{write:?}");
        }
    }
    assert_eq!(written, seen.len(), "values that nobody wrote");
}
