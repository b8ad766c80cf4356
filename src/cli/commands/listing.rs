//! Prints a list from the API as a table, as JSON or as NDJSON.

use crate::cli::exit::CliError;
use crate::cli::output::Mode;
use crate::cli::session::Session;
use crate::client::{Method, Request};
use serde_json::Value;

/// Fetches `path` and prints a row for each item of the response's field `name`.
pub(super) async fn list(
    session: &mut Session,
    path: &str,
    name: &str,
    columns: &[&str],
    row: impl Fn(&Value) -> Vec<String>,
) -> Result<(), CliError> {
    list_answer(session, &Request::new(Method::Get, path), name, columns, row).await
}

pub(super) async fn list_answer(
    session: &mut Session,
    request: &Request,
    name: &str,
    columns: &[&str],
    row: impl Fn(&Value) -> Vec<String>,
) -> Result<(), CliError> {
    let mode = session.mode.among(Mode::BASIC)?;
    let Some(answer) = session.send_or_print(request).await? else { return Ok(()) };
    if mode == Mode::Json {
        return session.out.json_as_sent(&answer.body);
    }
    let found: Value = answer.json()?;
    let items = items(&found[name]);
    if mode == Mode::Ndjson {
        return items.iter().try_for_each(|item| session.out.json_line(item));
    }
    session.out.table(columns, items.iter().map(row).collect())
}

pub(super) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".to_owned(),
        other => other.to_string(),
    }
}

pub(super) fn joined(list: &Value) -> String {
    let items: Vec<String> = list.as_array().into_iter().flatten().map(text).collect();
    if items.is_empty() { "-".to_owned() } else { items.join(", ") }
}

/// Returns the items of a JSON array, or an empty slice for any other value.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}
