//! Prints a list from the API as a table, as JSON or as NDJSON.

use crate::client::{Method, Request};
use crate::exit::CliError;
use crate::output::Mode;
use crate::session::Session;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt::Display;

/// Fetches `path` and prints a row for each item of the response's field `name`. A terminal gets a
/// sentence if there are none.
pub async fn fetch_and_print_list<T: DeserializeOwned>(
    session: &mut Session,
    path: &str,
    name: &str,
    columns: &[&str],
    row: impl Fn(&T) -> Vec<String>,
) -> Result<(), CliError> {
    send_and_print_list(session, &Request::new(Method::Get, path), name, columns, row).await
}

pub async fn send_and_print_list<T: DeserializeOwned>(
    session: &mut Session,
    request: &Request,
    name: &str,
    columns: &[&str],
    row: impl Fn(&T) -> Vec<String>,
) -> Result<(), CliError> {
    let Some(items) = fetch_or_print_items(session, request, name).await? else { return Ok(()) };
    session.out.print_list(name, columns, items.iter().map(row).collect())
}

/// Returns the items of the response's field `name`, for the caller to show as a table. Returns `None` if everything is
/// printed already: the curl line, or the items as JSON.
pub async fn fetch_or_print_items<T: DeserializeOwned>(
    session: &mut Session,
    request: &Request,
    name: &str,
) -> Result<Option<Vec<T>>, CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let Some(answer) = session.send_or_print_curl(request).await? else { return Ok(None) };
    if mode == Mode::Json {
        return session.out.print_raw_json(&answer.body).map(|()| None);
    }
    let found: Value = answer.json()?;
    if mode == Mode::Ndjson {
        let mut items = found[name].as_array().into_iter().flatten();
        return items.try_for_each(|item| session.out.print_json_line(item)).map(|()| None);
    }
    Vec::deserialize(&found[name])
        .map(Some)
        .map_err(|error| CliError::other(format!("cannot read the list of {name}: {error}")))
}

pub fn format_cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".to_owned(),
        other => other.to_string(),
    }
}

pub fn format_optional(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

pub fn join_cells(items: impl IntoIterator<Item: Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { "-".to_owned() } else { items.join(", ") }
}

/// Formats a number with its noun, such as `1 key` or `2 keys`.
pub fn format_count(number: u64, singular: &str, plural: &str) -> String {
    format!("{number} {}", if number == 1 { singular } else { plural })
}
