//! `txn`: runs a transaction from a file, from standard input, or from interactive prompts.

use super::txn_prompt;
use super::write::{format_key_count, print_dry_run};
use crate::args::Txn;
use crate::client::{Body, Entry, Method, Request, TextOrBase64};
use crate::exit::CliError;
use crate::output::{Mode, escape_bytes};
use crate::session::{Session, with_idempotency_key};
use serde::Deserialize;
use serde_json::Value;
use std::io::IsTerminal as _;
use std::path::Path;

#[derive(Debug, Deserialize)]
struct TxnResult {
    succeeded: bool,
    #[serde(default)]
    failed_if: Vec<u64>,
    revision: i64,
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
        _ => print_txn_result(session, &answer.json()?),
    }
}

fn print_txn_result(session: &mut Session, txn: &TxnResult) -> Result<(), CliError> {
    let is_terminal = session.out.is_terminal();
    let outcome = match (txn.succeeded, is_terminal) {
        (true, true) => "the transaction succeeded".to_owned(),
        (true, false) => "succeeded".to_owned(),
        (false, true) => {
            let failed: Vec<String> = txn.failed_if.iter().map(|index| format!("if[{index}]")).collect();
            let noun = if failed.len() == 1 { "condition" } else { "conditions" };
            format!("{noun} {} failed, so the `else` branch ran", failed.join(", "))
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

fn format_operation_result(result: &Value, is_terminal: bool) -> Vec<String> {
    let Some((kind, body)) = result.as_object().and_then(|members| members.iter().next()) else {
        return vec![result.to_string()];
    };
    let key = || {
        let form = TextOrBase64 { text: body["key"].as_str(), base64: body["key_base64"].as_str() };
        escape_bytes(&form.to_bytes())
    };
    let entry_line = |entry: &Value| match serde_json::from_value::<Entry>(entry.clone()) {
        Ok(entry) => format!("{} = {}", escape_bytes(&entry.key_bytes()), escape_bytes(&entry.value_bytes())),
        Err(_) => entry.to_string(),
    };
    let keys = |count: &Value| format_key_count(count.as_u64().unwrap_or(0));
    match kind.as_str() {
        "put" if body["created"] == true => vec![format!("put {}: created", key())],
        "put" => vec![format!("put {}: version {}", key(), body["version"])],
        "delete" if is_terminal => vec![format!("deleted {}", keys(&body["deleted"]))],
        "delete" => vec![format!("deleted {}", body["deleted"])],
        "add" if is_terminal => vec![format!("add {}: now {}", key(), body["value"])],
        "add" => vec![format!("{} = {}", key(), body["value"])],
        "get" if is_terminal && !body.is_null() => vec![format!("get {}", entry_line(body))],
        "get" if body.is_null() => vec!["not found".to_owned()],
        "get" => vec![entry_line(body)],
        "list" => {
            let items = body["items"].as_array().map(Vec::as_slice).unwrap_or_default();
            match (items.is_empty(), body.get("count")) {
                (true, Some(count)) if is_terminal => vec![keys(count)],
                (true, Some(count)) => vec![format!("{count} keys")],
                (true, None) => vec!["no keys".to_owned()],
                (false, _) => items.iter().map(entry_line).collect(),
            }
        }
        _ => vec![result.to_string()],
    }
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
