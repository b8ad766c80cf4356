//! `txn`: runs a transaction from a file, from standard input, or from interactive prompts.

use super::txn_prompt;
use super::write::{format_key_count, print_dry_run, read_text_body};
use crate::args::Txn;
use crate::client::{Body, Entry, Error, Method, Request};
use crate::commands::masking::MASK;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::Path;
use tenure_shell::exit::{CONDITION_FAILED, CliError, DENIED};
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::pages::Page;
use tenure_shell::session::{Session, with_idempotency_key};

#[derive(Debug, Deserialize)]
struct TxnResult {
    succeeded: bool,
    #[serde(default)]
    failed_if: Vec<u64>,
    revision: i64,
    results: Vec<Value>,
}

/// What the answers to a transaction and to its dry run have in common.
#[derive(Debug, Deserialize)]
struct Outcome {
    succeeded: bool,
    #[serde(default)]
    results: Vec<Value>,
}

pub(crate) async fn txn(session: &mut Session, args: &Txn) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let body = if args.interactive {
        let asks = std::io::stdin().is_terminal();
        let txn = txn_prompt::read_interactive_txn(&mut std::io::stdin().lock(), &mut std::io::stderr(), asks)?;
        Body::Inline(txn.to_string().into())
    } else if args.file == Path::new("-") {
        Body::Stdin
    } else {
        Body::File(args.file.clone())
    };
    let body = read_text_body(session, body)?;
    let fields = parse_fields(&body);
    // An empty `else` counts, because it says that the author expects the conditions to fail at times.
    let has_else = fields.contains_key("else");
    let request = Request::new(Method::Post, "/v1/txn")
        .flag("strict", args.strict)
        .header("Content-Type", "application/json")
        .body(body);
    let request =
        args.fence.add_to_request(with_idempotency_key(request, &args.retry)).flag("dry_run", args.trial.dry_run);
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    match mode {
        _ if args.trial.dry_run => print_dry_run(session, mode, &answer),
        Mode::Json => session.out.print_raw_json(&answer.body),
        Mode::Ndjson => session.out.print_json_line(&answer.json::<Value>()?),
        _ => print_txn_result(session, &answer.json()?, has_else),
    }?;
    let outcome: Outcome = answer.json()?;
    if let Some(key) = find_masked_key(&fields, &outcome).filter(|_| !args.trial.dry_run) {
        session.out.flush()?;
        let hint = "the transaction has run, and only that value is missing from its results";
        return Err(CliError::new(DENIED, Error::from_masked_key(&key).to_string()).with_hint(hint.to_owned()));
    }
    if has_else || outcome.succeeded {
        return Ok(());
    }
    session.out.flush()?;
    let hint = match args.interactive {
        true => "if that is no failure, give an operation to run otherwise, such as `get KEY`",
        false => r#"if that is no failure, add "else": [] to the transaction"#,
    };
    Err(CliError::new(CONDITION_FAILED, "the conditions are not met: nothing was written").with_hint(hint.to_owned()))
}

/// The fields of a transaction. They stay unparsed, because a `value_json` may be nested deeper than `Value` allows.
type Fields = BTreeMap<String, Box<RawValue>>;

fn parse_fields(body: &Body) -> Fields {
    let Body::Inline(json) = body else { return Fields::new() };
    serde_json::from_slice(json).unwrap_or_default()
}

/// Returns the first key whose value an operation has asked for, but got masked.
fn find_masked_key(fields: &Fields, outcome: &Outcome) -> Option<Vec<u8>> {
    #[derive(Deserialize)]
    struct Operation {
        list: Option<Value>,
    }
    let branch = fields.get(if outcome.succeeded { "then" } else { "else" })?;
    let operations: Vec<Operation> = serde_json::from_str(branch.get()).ok()?;
    let wants_values = |operation: &Operation| operation.list.as_ref().is_none_or(|list| list["keys_only"] != true);
    let mut results = operations.iter().zip(&outcome.results).filter(|(operation, _)| wants_values(operation));
    results.find_map(|(_, result)| find_masked_entry(result)).as_ref().map(Entry::key_bytes)
}

fn find_masked_entry(result: &Value) -> Option<Entry> {
    match result {
        Value::Object(fields) if fields.contains_key("secret") => {
            Entry::deserialize(result).ok().filter(Entry::is_masked)
        }
        Value::Object(fields) => fields.values().find_map(find_masked_entry),
        Value::Array(items) => items.iter().find_map(find_masked_entry),
        _ => None,
    }
}

fn print_txn_result(session: &mut Session, txn: &TxnResult, has_else: bool) -> Result<(), CliError> {
    let is_terminal = session.out.is_terminal();
    let outcome = match (txn.succeeded, is_terminal) {
        (true, true) => "the transaction succeeded".to_owned(),
        (true, false) => "succeeded".to_owned(),
        (false, true) => {
            let failed: Vec<String> = txn.failed_if.iter().map(|index| format!("if[{index}]")).collect();
            let noun = if failed.len() == 1 { "condition" } else { "conditions" };
            let effect = if has_else { ", so the `else` branch ran" } else { "" };
            format!("{noun} {} failed{effect}", failed.join(", "))
        }
        (false, false) => {
            let failed: Vec<String> = txn.failed_if.iter().map(u64::to_string).collect();
            format!("did not succeed (compare {})", failed.join(", "))
        }
    };
    session.out.print_line(format!("{outcome}, revision {}", txn.revision))?;
    for result in &txn.results {
        for line in format_operation_result(result, is_terminal) {
            session.out.print_line(format!("  {line}"))?;
        }
    }
    Ok(())
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum OperationResult {
    Put { key: Option<String>, key_base64: Option<String>, version: i64, created: bool },
    Add { key: Option<String>, key_base64: Option<String>, value: i64 },
    Delete { deleted: u64 },
    Get(Option<Entry>),
    List(Page),
}

/// A result of an unknown kind is shown as JSON.
fn format_operation_result(result: &Value, is_terminal: bool) -> Vec<String> {
    use OperationResult::{Add, Delete, Get, List, Put};
    let format_key = |key, key_base64| escape_bytes(&Entry { key, key_base64, ..Entry::default() }.key_bytes());
    let format_entry = |entry: &Entry| match entry.is_masked() {
        true => format!("{} {MASK}", escape_bytes(&entry.key_bytes())),
        false => format!("{} = {}", escape_bytes(&entry.key_bytes()), escape_bytes(&entry.value_bytes())),
    };
    let Ok(known) = OperationResult::deserialize(result) else { return vec![result.to_string()] };
    vec![match known {
        Put { key, key_base64, created: true, .. } => format!("put {}: created", format_key(key, key_base64)),
        Put { key, key_base64, version, .. } => format!("put {}: version {version}", format_key(key, key_base64)),
        Delete { deleted } if is_terminal => format!("deleted {}", format_key_count(deleted)),
        Delete { deleted } => format!("deleted {deleted}"),
        Add { key, key_base64, value } if is_terminal => format!("add {}: now {value}", format_key(key, key_base64)),
        Add { key, key_base64, value } => format!("{} = {value}", format_key(key, key_base64)),
        Get(None) => "not found".to_owned(),
        Get(Some(entry)) if is_terminal => format!("get {}", format_entry(&entry)),
        Get(Some(entry)) => format_entry(&entry),
        List(page) if !page.items.is_empty() => return page.items.iter().map(format_entry).collect(),
        List(Page { count: Some(count), .. }) if is_terminal => format_key_count(count),
        List(Page { count: Some(count), .. }) => format!("{count} keys"),
        List(_) => "no keys".to_owned(),
    }]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn operation_results_are_formatted_as_text() {
        let lines = |result: Value| format_operation_result(&result, false).join("|");
        assert_eq!(lines(json!({"put": {"key": "a", "revision": 3, "version": 1, "created": true}})), "put a: created");
        assert_eq!(
            lines(json!({"put": {"key": "a", "revision": 3, "version": 2, "created": false}})),
            "put a: version 2"
        );
        assert_eq!(lines(json!({"delete": {"deleted": 2, "revision": 4}})), "deleted 2");
        assert_eq!(lines(json!({"get": null})), "not found");
        assert_eq!(lines(json!({"get": {"key": "a", "value_base64": "/w=="}})), "a = \\xff");
        assert_eq!(lines(json!({"add": {"key": "n", "value": -3}})), "n = -3");
        assert_eq!(
            lines(json!({"list": {"items": [{"key": "a", "value": "1"}, {"key": "b", "value": "2"}]}})),
            "a = 1|b = 2"
        );
        assert_eq!(lines(json!({"list": {"items": [], "count": 7}})), "7 keys");
        assert_eq!(format_operation_result(&json!({"delete": {"deleted": 1}}), true), ["deleted 1 key"]);
    }
}
