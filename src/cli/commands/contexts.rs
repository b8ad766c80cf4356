//! `context`: lists and edits the named settings in the client's configuration file.
//!
//! Invariants: an edit keeps the file's comments and layout, and is atomic. Concurrent edits take turns. No password or
//! token is saved or shown.

use crate::args::{ContextCommand, ContextSet, Global};
use crate::client::Endpoint;
use serde_json::{Value, json};
use std::path::Path;
use tenure_model::limits::TIMEOUT_MAX_MS;
use tenure_model::namespace::{DEFAULT_NAME, check_name};
use tenure_model::quote;
use tenure_net::tls::ClientFiles;
use tenure_shell::atomic_file::{AtomicFile, follow_links};
use tenure_shell::exit::CliError;
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::context::{self, Context, ContextFile};
use tenure_shell::session::credentials::user_name_part;
use tenure_shell::session::destination::make_absolute;
use tenure_shell::session::precedence::strip_endpoints;
use tenure_shell::session::print_note;
use toml_edit::{Array, DocumentMut, Item, Table};

/// The variables that take precedence over the current context.
const OVERRIDING_VARIABLES: [&str; 5] =
    ["TENURE_ENDPOINTS", "TENURE_NAMESPACE", "TENURE_USER", "TENURE_TOKEN", "TENURE_TOKEN_FILE"];

pub(crate) fn run_context_command(
    command: &ContextCommand,
    global: &Global,
    out: &mut Printer,
) -> Result<(), CliError> {
    let mode = global.output.unwrap_or_default().require_one_of(Mode::BASIC)?;
    let path = context::config_file_path()
        .ok_or_else(|| CliError::Usage("cannot find the contexts: set HOME or XDG_CONFIG_HOME".to_owned()))?;
    let change = match command {
        ContextCommand::Ls => return list_contexts(&path, global, mode, out),
        ContextCommand::Show { name } => return show_context(name.as_ref().or(global.context.as_ref()), mode, out),
        ContextCommand::Set(set) => set_context(&path, set, global)?,
        ContextCommand::Use { name, .. } => use_context(&path, name.as_deref())?,
        ContextCommand::Remove { name } => remove_context(&path, name)?,
    };
    match mode {
        Mode::Human => out.print_line(&change.summary)?,
        _ => out.print_json_line(&json!({"name": change.name}))?,
    }
    out.flush()?;
    if let Some(note) = change.note {
        print_note(&note);
    }
    Ok(())
}

/// The result of an edit.
struct Change {
    name: Option<String>,
    summary: String,
    note: Option<String>,
}

fn list_contexts(path: &Path, global: &Global, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let file = context::parse(&context::read_text(path)?, &path.display().to_string())?;
    let current = global.context.as_ref().or(file.current.as_ref());
    let describe = |(name, context): (&String, &Context)| {
        let mut document = describe_context(name, context);
        document["current"] = (Some(name) == current).into();
        document
    };
    let contexts: Vec<Value> = file.contexts.iter().map(describe).collect();
    match mode {
        Mode::Json => out.print_json(&json!({"contexts": contexts}))?,
        Mode::Ndjson => contexts.iter().try_for_each(|context| out.print_json_line(context))?,
        _ if contexts.is_empty() && out.is_terminal() => {
            out.print_line("there are no contexts; create one with `tenure context set NAME --endpoints URL`")?;
        }
        _ => {
            let row = |context: &Value| {
                let marker = if context["current"] == true { "*" } else { "-" };
                let mut cells =
                    ["name", "namespace", "user", "endpoints"].map(|name| format_setting(&context[name])).to_vec();
                cells.insert(1, marker.to_owned());
                cells
            };
            out.print_table(
                &["NAME", "CURRENT", "NAMESPACE", "USER", "ENDPOINTS"],
                contexts.iter().map(row).collect(),
            )?;
        }
    }
    out.flush()?;
    if let Some(warning) = current.and(describe_overrides()) {
        print_note(&warning);
    }
    Ok(())
}

/// Returns a warning if variables take precedence over the settings of the current context.
fn describe_overrides() -> Option<String> {
    let names: Vec<&str> = OVERRIDING_VARIABLES.into_iter().filter(|name| is_variable_set(name)).collect();
    let (subject, verb) = if names.len() == 1 { ("variable", "overrides") } else { ("variables", "override") };
    let warning = format!("warning: the environment {subject} {} {verb} the current context", names.join(", "));
    (!names.is_empty()).then(|| format!("{warning}. To use the context's settings, run: unset {}", names.join(" ")))
}

fn is_variable_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}

fn show_context(name: Option<&String>, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let context = context::load(name.map(String::as_str))?;
    let name = context.name.as_ref().ok_or_else(|| {
        CliError::Usage("no context is selected".to_owned()).with_hint("`tenure context ls` lists them".to_owned())
    })?;
    let document = describe_context(name, &context);
    match mode {
        Mode::Json => out.print_json(&document)?,
        Mode::Ndjson => out.print_json_line(&document)?,
        _ => {
            out.print_line(format!("{:<15}{name}", "name"))?;
            let settings = document.as_object().into_iter().flatten();
            for (setting, value) in settings.filter(|(setting, value)| *setting != "name" && !value.is_null()) {
                out.print_line(format!("{setting:<15}{}", format_setting(value)))?;
            }
        }
    }
    out.flush()?;
    if let Some(warning) = describe_overrides() {
        print_note(&warning);
    }
    Ok(())
}

fn describe_context(name: &str, context: &Context) -> Value {
    let mut document = json!(context);
    document["name"] = name.into();
    // A file that was written by hand may have NAME:PASSWORD here.
    document["user"] = json!(context.user.as_deref().map(user_name_part));
    document
}

fn format_setting(value: &Value) -> String {
    match value {
        Value::Array(items) => items.iter().map(format_setting).collect::<Vec<_>>().join(","),
        other => tenure_shell::listing::format_cell(other),
    }
}

fn set_context(path: &Path, set: &ContextSet, global: &Global) -> Result<Change, CliError> {
    let (name, settings) = (&set.name, collect_settings(global, &set.name)?);
    if settings.is_empty() && set.unset.is_empty() {
        return Err(CliError::Usage("specify a setting to save, such as --endpoints URL or --ns NAME".to_owned()));
    }
    edit_file(path, |file, document| {
        let is_new = !file.contexts.contains_key(name);
        let contexts = document.entry("contexts").or_insert_with(|| {
            let mut table = Table::new();
            table.set_implicit(true);
            table.into()
        });
        if is_new {
            contexts[name] =
                if contexts.is_table() { toml_edit::table() } else { toml_edit::InlineTable::new().into() };
        }
        let context = &mut contexts[name];
        for option in &set.unset {
            remove_entry(context, &if option == "ns" { "namespace".to_owned() } else { option.replace('-', "_") });
        }
        for (setting, value) in settings {
            set_entry(context, setting, value);
        }
        let note = if context.get("user").is_some() && context.get("password_file").is_none() {
            let advice = "to avoid that, add --password-file, or use --unset user and `tenure login`";
            Some(format!("each command will ask for the password; {advice}"))
        } else {
            is_new.then(|| format!("to make it the default: tenure context use {}", quote(name.as_bytes())))
        };
        let summary = format!("{} context {name}", if is_new { "created" } else { "updated" });
        Ok(Change { name: Some(name.clone()), summary, note })
    })
}

/// Checks the typed options, and returns them under their names in the file.
fn collect_settings(global: &Global, name: &str) -> Result<Vec<(&'static str, toml_edit::Value)>, CliError> {
    if global.token.is_some()
        || global.token_file.is_some()
        || global.user.as_ref().is_some_and(|user| user.0.contains(':'))
    {
        let hint = format!("use --password-file, or log in with `tenure --context {} login`", quote(name.as_bytes()));
        return Err(CliError::Usage("a context cannot hold a password or a token".to_owned()).with_hint(hint));
    }
    let mut settings = Vec::new();
    if let Some(endpoints) = &global.endpoints {
        let endpoints = endpoints.iter().map(|endpoint| endpoint.trim());
        Endpoint::parse_all(endpoints.clone(), &ClientFiles::default())?;
        settings.push(("endpoints", endpoints.collect::<Array>().into()));
    }
    if let Some(namespace) = &global.namespace {
        if namespace != DEFAULT_NAME && check_name(namespace).is_err() {
            let problem = format!("--ns {namespace:?} is not a valid name: use lower-case letters, digits and hyphens");
            return Err(CliError::Usage(problem));
        }
        settings.push(("namespace", namespace.into()));
    }
    settings.extend(global.user.as_ref().map(|user| ("user", (&user.0).into())));
    if let Some(ms) = global.timeout.map(|timeout| timeout.as_millis()) {
        if !(1..=u128::from(TIMEOUT_MAX_MS)).contains(&ms) {
            return Err(CliError::Usage(format!("--timeout must be between 1ms and {}s", TIMEOUT_MAX_MS / 1000)));
        }
        settings.push(("timeout", if ms % 1000 == 0 { format!("{}s", ms / 1000) } else { format!("{ms}ms") }.into()));
    }
    let files = [
        ("password_file", &global.password_file),
        ("ca", &global.ca),
        ("cert", &global.client_cert),
        ("key", &global.client_key),
    ];
    for (setting, file) in files {
        // The context is used from any directory.
        let Some(file) = file.as_deref().map(make_absolute) else { continue };
        std::fs::metadata(&file).map_err(|error| CliError::io(&file.display().to_string(), &error))?;
        let text = file.to_str().ok_or_else(|| CliError::Usage(format!("the path {} is not UTF-8", file.display())))?;
        settings.push((setting, text.into()));
    }
    Ok(settings)
}

/// Fails if variables would send the next command to another cluster or namespace than the context names.
fn require_effective_switch(name: &str, context: &Context) -> Result<(), CliError> {
    let read = |variable| std::env::var(variable).ok().filter(|value| !value.is_empty());
    let endpoints: Option<Vec<String>> =
        read("TENURE_ENDPOINTS").map(|list| list.split(',').map(str::to_owned).collect());
    let has_other_endpoints = context.endpoints.is_some()
        && endpoints
            .is_some_and(|other| strip_endpoints(Some(&other)) != strip_endpoints(context.endpoints.as_deref()));
    let has_other_namespace =
        context.namespace.as_ref().is_some_and(|own| read("TENURE_NAMESPACE").is_some_and(|other| other != *own));
    let variables = [
        ("TENURE_CONTEXT", read("TENURE_CONTEXT").is_some_and(|other| other != name)),
        ("TENURE_ENDPOINTS", has_other_endpoints),
        ("TENURE_NAMESPACE", has_other_namespace),
    ];
    let names: Vec<&str> =
        variables.into_iter().filter(|(_, differs)| *differs).map(|(variable, _)| variable).collect();
    if names.is_empty() {
        return Ok(());
    }
    let problem = format!("{} would override the context {name}: nothing was changed", names.join(" and "));
    Err(CliError::Usage(problem).with_hint(format!("run `unset {}` first", names.join(" "))))
}

fn use_context(path: &Path, name: Option<&str>) -> Result<Change, CliError> {
    edit_file(path, |file, document| {
        let Some(name) = name else {
            remove_current(document);
            return Ok(Change { name: None, summary: "no context is selected now".to_owned(), note: None });
        };
        require_effective_switch(name, &context::select_context(file, Some(name), &path.display().to_string())?)?;
        set_entry(document.as_item_mut(), "current", name.into());
        let note = describe_overrides();
        Ok(Change { name: Some(name.to_owned()), summary: format!("switched to context {name}"), note })
    })
}

fn remove_context(path: &Path, name: &str) -> Result<Change, CliError> {
    edit_file(path, |file, document| {
        let is_current = file.current.as_deref() == Some(name);
        context::select_context(file, Some(name), &path.display().to_string())?;
        remove_entry(&mut document["contexts"], name);
        if is_current {
            remove_current(document);
        }
        let note =
            is_current.then(|| "no context is selected now; to select one, run `tenure context use NAME`".to_owned());
        Ok(Change { name: Some(name.to_owned()), summary: format!("deleted context {name}"), note })
    })
}

/// Sets a value, and keeps the comment behind the former one.
fn set_entry(table: &mut Item, name: &str, mut value: toml_edit::Value) {
    if let Some(former) = table.get(name).and_then(Item::as_value) {
        *value.decor_mut() = former.decor().clone();
    }
    table[name] = value.into();
}

/// Removes the `current` line. It usually comes first, so the comment above it is the file's header, and stays.
fn remove_current(document: &mut DocumentMut) {
    if let Some((key, _)) = document.remove_entry("current")
        && let Some(header) = key.leaf_decor().prefix()
    {
        document.decor_mut().set_prefix(header.clone());
    }
}

fn remove_entry(table: &mut Item, name: &str) {
    table.as_table_like_mut().and_then(|table| table.remove(name));
}

/// Reads the file, lets `edit` change it, and saves it. `edit` also gets the contents as they were.
fn edit_file(
    path: &Path,
    edit: impl FnOnce(ContextFile, &mut DocumentMut) -> Result<Change, CliError>,
) -> Result<Change, CliError> {
    // Replace the target of a symlink, not the link itself.
    let path = std::fs::canonicalize(path).unwrap_or_else(|_| make_absolute(&follow_links(path)));
    let (shown, directory) = (path.display().to_string(), path.parent().unwrap_or(&path));
    // The file itself is replaced, so the lock is on its directory.
    let lock = std::fs::create_dir_all(directory).and_then(|()| std::fs::File::open(directory));
    let _lock = lock.and_then(|lock| lock.lock().map(|()| lock)).map_err(|error| CliError::io(&shown, &error))?;
    let text = context::read_text(&path)?;
    let file = context::parse(&text, &shown)?;
    let mut document: DocumentMut = text.parse().map_err(|error| CliError::other(format!("{shown}: {error}")))?;
    let change = edit(file, &mut document)?;
    let mut target = AtomicFile::create(&path)?;
    target.write_bytes(document.to_string().as_bytes())?;
    target.commit().map(|()| change)
}
