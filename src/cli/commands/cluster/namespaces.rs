//! `namespace`: managing namespaces and their limits.

use super::groups::describe_move;
use crate::args::{NamespaceCommand, NamespaceCreate, NamespaceMove, NamespaceName, NamespaceSet};
use crate::client::{Client, Method, Request, format_api_duration};
use crate::commands::access::tokens::{json_request, resource_path, send_and_report};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::time::Duration;
use tenure_messages::cluster::GroupInfo;
use tenure_messages::data::{Namespace, NamespaceList};
use tenure_shell::exit::{CONDITION_FAILED, CliError, OUTCOME_UNKNOWN};
use tenure_shell::listing::{fetch_or_print_items, format_optional, join_cells};
use tenure_shell::output::units::format_size;
use tenure_shell::session::{Session, print_note, print_warning};

const NAMESPACES: &str = "/v1/namespaces";
/// How long a move may take besides its pause.
const MOVE_OVERHEAD: Duration = Duration::from_secs(30);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Formats a usage as `USED of LIMIT`, or as `USED` if there is no limit.
fn format_usage(used: u64, limit: Option<u64>) -> String {
    limit.map_or_else(|| used.to_string(), |limit| format!("{used} of {limit}"))
}

/// Returns the names of the cells of `namespace_table_row`.
fn list_column_names(is_terminal: bool) -> [&'static str; 7] {
    if is_terminal {
        ["name", "revision", "keys", "size", "leases", "history retention", "DNS names"]
    } else {
        ["name", "revision", "keys", "bytes", "leases", "history", "hosts"]
    }
}

fn namespace_table_row(namespace: &Namespace, is_terminal: bool) -> Vec<String> {
    let Namespace { name, revision, keys, max_keys, bytes, max_bytes, leases, max_leases, hosts, .. } = namespace;
    let size = if is_terminal {
        format!("{} of {}", format_size(*bytes), format_size(*max_bytes))
    } else {
        format!("{bytes} of {max_bytes}")
    };
    let usage = [revision.to_string(), format_usage(*keys, *max_keys), size, format_usage(*leases, *max_leases)];
    // The server reports zeros if no member of the namespace's group responds.
    let [revision, keys, size, leases] =
        if namespace.unavailable { ["unavailable"; 4].map(str::to_owned) } else { usage };
    let history = namespace.max_history.as_deref().unwrap_or(if is_terminal { "default" } else { "-" });
    let hosts = if is_terminal && hosts.is_empty() { "none".to_owned() } else { join_cells(hosts) };
    vec![name.clone(), revision, keys, size, leases, history.to_owned(), hosts]
}

fn is_outside_group_zero(namespace: &Namespace) -> bool {
    namespace.group.is_some_and(|group| group > 0)
}

fn settings_to_json(set: &NamespaceSet) -> Value {
    let mut wanted = json!({});
    if let Some(limit) = set.max_keys {
        wanted["max_keys"] = json!(limit.0);
    }
    if let Some(bytes) = set.max_bytes {
        wanted["max_bytes"] = json!(bytes);
    }
    if let Some(limit) = set.max_leases {
        wanted["max_leases"] = json!(limit.0);
    }
    if let Some(limit) = set.max_history {
        wanted["max_history"] = json!(limit.0.map(format_api_duration));
    }
    for (name, limit) in [("max_requests", set.max_requests), ("max_watches", set.max_watches)] {
        if let Some(limit) = limit {
            wanted[name] = json!(limit.0);
        }
    }
    if let Some(color) = &set.console_color {
        wanted["color"] = json!((color != "none").then_some(color));
    }
    if let Some(hosts) = &set.hosts {
        let hosts: Vec<_> = hosts.iter().filter(|host| !host.is_empty()).collect();
        wanted["hosts"] = json!(hosts);
    }
    wanted
}

pub(crate) async fn run_namespace_command(session: &mut Session, command: &NamespaceCommand) -> Result<(), CliError> {
    match command {
        NamespaceCommand::List => list_namespaces(session).await,
        NamespaceCommand::Create(create) => create_namespace(session, create).await,
        NamespaceCommand::Show(of) => {
            send_and_print_namespace(session, &Request::new(Method::Get, resource_path(NAMESPACES, &of.name)), None)
                .await
        }
        NamespaceCommand::Set(set) => {
            send_and_print_namespace(
                session,
                &json_request(Method::Patch, resource_path(NAMESPACES, &set.of.name), &settings_to_json(set)),
                Some(format!("updated namespace {}", set.of.name)),
            )
            .await
        }
        NamespaceCommand::Move(wanted) => move_namespace(session, wanted).await,
        NamespaceCommand::Spread { max_pause } => spread_namespaces(session, *max_pause).await,
        NamespaceCommand::Delete(delete) => {
            let name = &delete.of.name;
            let request = Request::new(Method::Delete, resource_path(NAMESPACES, name))
                .with_optional_param("confirm", delete.confirm.as_ref());
            let outcome = send_and_report(session, &request, &format!("deleted namespace {name}")).await;
            outcome.map_err(|error| match error.exit_code() {
                CONDITION_FAILED => error.with_hint(format!("to delete it anyway, add `--confirm {name}`")),
                _ => error,
            })
        }
    }
}

async fn list_namespaces(session: &mut Session) -> Result<(), CliError> {
    let request = Request::new(Method::Get, NAMESPACES);
    let Some(namespaces) = fetch_or_print_items(session, &request, "namespaces").await? else { return Ok(()) };
    let is_terminal = session.out.is_terminal();
    let headings = list_column_names(is_terminal).map(str::to_uppercase);
    let mut columns: Vec<&str> = headings.iter().map(String::as_str).collect();
    let mut rows: Vec<_> = namespaces.iter().map(|namespace| namespace_table_row(namespace, is_terminal)).collect();
    if namespaces.iter().any(is_outside_group_zero) {
        // HOSTS stays last, because a narrow terminal truncates the last column.
        let at = columns.len() - 1;
        columns.insert(at, "GROUP");
        for (row, namespace) in rows.iter_mut().zip(&namespaces) {
            row.insert(at, format_optional(namespace.group));
        }
    }
    session.out.print_table(&columns, rows)?;
    namespaces.iter().try_for_each(|namespace| warn_if_stopped(session, namespace))
}

fn warn_if_stopped(session: &mut Session, namespace: &Namespace) -> Result<(), CliError> {
    if namespace.stopped {
        session.out.flush()?;
        let name = &namespace.name;
        print_warning(&format!("namespace {name} is damaged, and is read-only until you restore it"));
    }
    Ok(())
}

async fn create_namespace(session: &mut Session, create: &NamespaceCreate) -> Result<(), CliError> {
    let name = &create.settings.of.name;
    let mut body = settings_to_json(&create.settings);
    body["name"] = json!(name);
    if let Some(group) = create.group {
        body["group"] = json!(group);
    }
    let said = format!("created namespace {name}. Select it with --ns {name}");
    send_and_report(session, &json_request(Method::Post, NAMESPACES, &body), &said).await
}

async fn move_namespace(session: &mut Session, wanted: &NamespaceMove) -> Result<(), CliError> {
    let NamespaceMove { of, group, max_pause } = wanted;
    let body = json!({ "group": group, "max_pause": format_api_duration(*max_pause) });
    let path = format!("{}/move", resource_path(NAMESPACES, &of.name));
    let request = json_request(Method::Post, path, &body).with_wait(*max_pause + MOVE_OVERHEAD);
    let said = format!("moved namespace {} to group {group}", of.name);
    let progress = print_move_progress(session.client.clone(), *group);
    tokio::select! {
        moved = send_and_report(session, &request, &said) => moved.map_err(explain_failed_move),
        never = progress => match never {},
    }
}

/// Moves each namespace of group 0 to the group that it would be created in today. Stops at the first failure.
async fn spread_namespaces(session: &mut Session, max_pause: Duration) -> Result<(), CliError> {
    session.reject_curl("spreading namespaces")?;
    let listed: NamespaceList = session.send(&Request::new(Method::Get, NAMESPACES)).await?.json()?;
    let is_due = |namespace: &Namespace| !is_outside_group_zero(namespace) && namespace.name != "default";
    let due: Vec<_> = listed.namespaces.into_iter().filter(is_due).collect();
    if due.is_empty() {
        print_note("nothing to move: group 0 holds only the default namespace");
    }
    for namespace in due {
        let Some(group) = namespace.suggested_group.filter(|group| *group > 0) else {
            let hint = "run `tenure autopilot on`, and wait until `tenure group ls` shows the groups as ready";
            return Err(CliError::other("there is no group to move namespaces to").with_hint(hint.to_owned()));
        };
        let of = NamespaceName { name: namespace.name };
        move_namespace(session, &NamespaceMove { of, group, max_pause }).await?;
    }
    Ok(())
}

/// Prints a line whenever the move into `group` has advanced. A quick move prints nothing.
async fn print_move_progress(client: Client, group: u64) -> Infallible {
    let (request, mut last_line) = (Request::new(Method::Get, format!("/v1/groups/{group}")), String::new());
    loop {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let found = client.send(&request).await.and_then(|answer| answer.json::<GroupInfo>());
        let current = found.ok().and_then(|group| group.current_move);
        if let Some(line) = current.as_ref().map(describe_move).filter(|line| *line != last_line) {
            print_note(&line);
            last_line = line;
        }
    }
}

fn explain_failed_move(error: CliError) -> CliError {
    let hint = match &error {
        CliError::Client(refusal) if refusal.has_code("move-undone") => {
            "check with `tenure group ls` that both groups have a leader; for a large namespace, raise --max-pause"
        }
        CliError::Client(refusal) if refusal.has_code("change-in-progress") => {
            "retry once `tenure group ls` shows that the other change has finished"
        }
        _ if error.exit_code() == OUTCOME_UNKNOWN => {
            "the cluster finishes or undoes the move by itself: repeat this command to wait for it"
        }
        _ => return error,
    };
    error.with_hint(hint.to_owned())
}

/// Prints the namespace's fields. A terminal also gets `headline` above them.
async fn send_and_print_namespace(
    session: &mut Session,
    request: &Request,
    headline: Option<String>,
) -> Result<(), CliError> {
    let Some(found) = session.fetch_or_print_json::<Namespace>(request).await? else { return Ok(()) };
    let is_terminal = session.out.is_terminal();
    if let Some(headline) = headline.filter(|_| is_terminal) {
        session.out.print_line(headline)?;
    }
    let mut lines: Vec<_> =
        list_column_names(is_terminal).into_iter().zip(namespace_table_row(&found, is_terminal)).collect();
    if is_outside_group_zero(&found) {
        let members = found.members.iter().flatten().map(|member| &member.name);
        lines.extend([("group", format_optional(found.group)), ("members", join_cells(members))]);
    }
    let width = if is_terminal { 18 } else { 10 };
    lines.iter().try_for_each(|(name, value)| session.out.print_line(format!("{name:<width$} {value}")))?;
    warn_if_stopped(session, &found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unavailable_namespace_is_not_shown_as_empty() {
        let mut namespace = Namespace { max_keys: Some(9), max_bytes: 64, ..Namespace::default() };
        assert_eq!(namespace_table_row(&namespace, false)[1..5], ["0", "0 of 9", "0 of 64", "0"]);
        namespace.unavailable = true;
        assert_eq!(namespace_table_row(&namespace, false)[1..5], ["unavailable"; 4]);
    }

    #[test]
    fn sizes_have_units_only_on_a_terminal() {
        let namespace = Namespace { bytes: 980, max_bytes: 9_708, ..Namespace::default() };
        assert_eq!(namespace_table_row(&namespace, false)[3], "980 of 9708");
        assert_eq!(namespace_table_row(&namespace, true)[3], "980 B of 9.48 KiB");
    }
}
