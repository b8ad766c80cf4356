//! Prints a list from the API as a table, as JSON or as NDJSON, and detects filters that a member does not know.

use crate::client::{Error, Method, Request};
use crate::exit::CliError;
use crate::output::Mode;
use crate::session::Session;
use serde_json::Value;

/// Fetches `path` and prints a row for each item of the response's field `name`. A terminal gets a
/// sentence if there are none.
pub(super) async fn fetch_and_print_list(
    session: &mut Session,
    path: &str,
    name: &str,
    columns: &[&str],
    row: impl Fn(&Value) -> Vec<String>,
) -> Result<(), CliError> {
    send_and_print_list(session, &Request::new(Method::Get, path), name, columns, row).await
}

pub(super) async fn send_and_print_list(
    session: &mut Session,
    request: &Request,
    name: &str,
    columns: &[&str],
    row: impl Fn(&Value) -> Vec<String>,
) -> Result<(), CliError> {
    let Some(items) = fetch_or_print_items(session, request, name).await? else { return Ok(()) };
    session.out.print_list(name, columns, items.iter().map(row).collect())
}

/// Returns the items of the response's field `name`, for the caller to show as a table. Returns `None` if everything is
/// printed already: the curl line, or the items as JSON.
pub(super) async fn fetch_or_print_items(
    session: &mut Session,
    request: &Request,
    name: &str,
) -> Result<Option<Vec<Value>>, CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let Some(answer) = session.send_or_print_curl(request).await? else { return Ok(None) };
    if mode == Mode::Json {
        return session.out.print_raw_json(&answer.body).map(|()| None);
    }
    let found: Value = answer.json()?;
    let items = array_items(&found[name]);
    if mode == Mode::Ndjson {
        return items.iter().try_for_each(|item| session.out.print_json_line(item)).map(|()| None);
    }
    Ok(Some(items.to_vec()))
}

/// Whether the member refused the query parameter `name` because its release does not have it.
pub(super) fn is_unknown_parameter(error: &CliError, name: &str) -> bool {
    let CliError::Client(Error::Refused(problem)) = error else { return false };
    // Earlier releases give a bad value the same code, so only their sentence tells the two apart.
    problem.code == "invalid-parameter" && problem.detail == Some(format!("`{name}` is not known here"))
}

pub(super) fn format_cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".to_owned(),
        other => other.to_string(),
    }
}

pub(super) fn join_cells(list: &Value) -> String {
    let items: Vec<String> = list.as_array().into_iter().flatten().map(format_cell).collect();
    if items.is_empty() { "-".to_owned() } else { items.join(", ") }
}

/// Returns the items of a JSON array, or an empty slice for any other value.
pub(super) fn array_items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Formats a number with its noun, such as `1 key` or `2 keys`.
pub(super) fn format_count(number: u64, singular: &str, plural: &str) -> String {
    format!("{number} {}", if number == 1 { singular } else { plural })
}
