//! A role's rules in their three forms: the options of `tenure role`, the API's JSON, and words.
//!
//! Invariant: the option that `rule_to_option` returns grants exactly that rule again. It must not send requests.

use crate::args::RoleSet;
use crate::client::quote;
use crate::commands::listing::{array_items, format_cell, join_cells};
use crate::model::key::{COMPACT_KEY, RATE_LIMIT_PREFIX};
use serde_json::{Value, json};

/// Parses a key pattern into a rule's field and value. `app/` and `app*` are prefixes, `*` is all keys, and anything
/// else is a single key.
pub(super) fn parse_key_pattern(text: &str) -> (&'static str, Value) {
    match text.strip_suffix('*') {
        Some("") => ("all", json!(true)),
        Some(prefix) => ("prefix", json!(prefix)),
        None if text.ends_with('/') => ("prefix", json!(text)),
        None => ("key", json!(text)),
    }
}

pub(super) fn options_to_rules(set: &RoleSet) -> Vec<Value> {
    let mut rules = Vec::new();
    let limits = set.ratelimit.iter().map(|keys| format!("{RATE_LIMIT_PREFIX}{keys}")).collect();
    for (actions, all) in [(&["read"][..], &set.read), (&["write"], &set.write), (&["read", "write"], &limits)] {
        rules.extend(
            all.iter()
                .map(|keys| parse_key_pattern(keys))
                .map(|(name, value)| json!({"actions": actions, name: value})),
        );
    }
    for (action, kind, names) in [
        ("lock", "locks", &set.lock),
        ("lock", "semaphores", &set.semaphore),
        ("lock", "elections", &set.election),
        ("take", "locks", &set.take_lock),
        ("take", "semaphores", &set.take_semaphore),
        ("take", "elections", &set.take_election),
    ] {
        rules.extend(names.iter().map(|name| json!({"actions": [action], kind: name})));
    }
    rules.extend(set.compact.then(|| json!({"actions": ["write"], "key": COMPACT_KEY})));
    rules.extend_from_slice(&set.rule);
    rules
}

/// Turns a list of rules into rules with one action each.
pub(super) fn split_rules_by_action(rules: &Value) -> Vec<Value> {
    let mut single = Vec::new();
    for rule in array_items(rules) {
        for action in array_items(&rule["actions"]) {
            let mut rule = rule.clone();
            rule["actions"] = json!([action]);
            single.push(rule);
        }
    }
    single
}

/// Returns the option that grants a rule with one action, quoted for a shell.
pub(super) fn rule_to_option(rule: &Value) -> String {
    let action = format_cell(&rule["actions"][0]);
    let target = rule.as_object().into_iter().flatten().find(|(name, _)| *name != "actions");
    let (kind, name) = target.map_or(("", String::new()), |(kind, name)| (kind, format_cell(name)));
    let (option, value) = match (&*action, kind) {
        _ if name.contains(char::is_control) || name.starts_with('-') => ("rule".to_owned(), rule.to_string()),
        ("read" | "write", "all") => (action, "*".to_owned()),
        ("read" | "write", "key" | "prefix") if parse_key_pattern(&name) == (kind, json!(name)) => (action, name),
        ("read" | "write", "prefix") => (action, format!("{name}*")),
        ("lock", _) => (kind.trim_end_matches('s').to_owned(), name),
        ("take", "locks" | "semaphores" | "elections") => (format!("take-{}", kind.trim_end_matches('s')), name),
        _ => ("rule".to_owned(), rule.to_string()),
    };
    format!("--{option} {}", quote(value.as_bytes()))
}

/// Describes a rule in a few words, such as `read app/*`.
pub(super) fn describe_rule(rule: &Value) -> String {
    let mut said = join_cells(&rule["actions"]);
    for (name, value) in rule.as_object().into_iter().flatten().filter(|(name, _)| *name != "actions") {
        said += &match (&**name, format_cell(value)) {
            ("all", _) => " *".to_owned(),
            ("key", key) => format!(" {key}"),
            ("prefix", prefix) => format!(" {prefix}*"),
            ("locks", name) if said != "take" => format!(" {name}"),
            (other, value) => format!(" {other} {value}"),
        };
    }
    said
}

/// Describes the rules, one line each.
pub(super) fn describe_rights(rules: &Value) -> Vec<String> {
    let describe = |rule: &Value| match &*describe_rule(rule) {
        "admin" => "may do everything".to_owned(),
        "backup" => "may take backups".to_owned(),
        "operate" => "may look after members, and add some".to_owned(),
        "on-call" => "may look after members, but not add or move any".to_owned(),
        words => format!("may {words}"),
    };
    if *rules == json!([]) {
        vec!["has no rights".to_owned()]
    } else {
        array_items(rules).iter().map(describe).collect()
    }
}
