//! A role's rules in their three forms: the options of `tenure role`, the API's JSON, and words.
//!
//! Invariant: the option that `rule_to_option` returns grants exactly that rule again. It must not send requests.

use crate::args::RoleSet;
use crate::client::quote;
use serde_json::{Value, json};
use tenure_messages::access::Rule;
use tenure_model::key::{COMPACT_KEY, RATE_LIMIT_PREFIX};
use tenure_shell::listing::{format_cell, join_cells};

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
    for (actions, all) in [
        (&["read"][..], &set.read),
        (&["read-masked"], &set.read_masked),
        (&["write"], &set.write),
        (&["read", "write"], &limits),
    ] {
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
pub(super) fn split_rules_by_action(rules: &[Rule]) -> Vec<Rule> {
    let with_action =
        |rule: &Rule, action: &String| Rule { actions: vec![action.clone()], target: rule.target.clone() };
    rules.iter().flat_map(|rule| rule.actions.iter().map(move |action| with_action(rule, action))).collect()
}

/// Returns the option that grants a rule with one action, quoted for a shell.
pub(super) fn rule_to_option(rule: &Rule) -> String {
    let action = join_cells(&rule.actions);
    let target = rule.target.iter().next();
    let (kind, name) = target.map_or(("", String::new()), |(kind, name)| (kind, format_cell(name)));
    let (option, value) = match (&*action, kind) {
        _ if name.is_empty() || name.contains(char::is_control) || name.starts_with('-') => {
            ("rule".to_owned(), json!(rule).to_string())
        }
        ("read" | "read-masked" | "write", "all") => (action, "*".to_owned()),
        ("read" | "read-masked" | "write", "key" | "prefix") if parse_key_pattern(&name) == (kind, json!(name)) => {
            (action, name)
        }
        ("read" | "read-masked" | "write", "prefix") => (action, format!("{name}*")),
        ("lock", _) => (kind.trim_end_matches('s').to_owned(), name),
        ("take", "locks" | "semaphores" | "elections") => (format!("take-{}", kind.trim_end_matches('s')), name),
        _ => ("rule".to_owned(), json!(rule).to_string()),
    };
    format!("--{option} {}", quote(value.as_bytes()))
}

/// Formats a rule with the API's names for its actions, such as `take locks deploy`. Scripts read this form.
pub(super) fn format_rule(rule: &Rule) -> String {
    let mut said = join_cells(&rule.actions);
    for (name, value) in &rule.target {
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

fn describe_action(action: &str) -> &str {
    match action {
        "read-masked" => "read (secrets masked)",
        "take" => "acquire",
        "lock" => "acquire and break",
        "admin" => "perform all operations",
        "backup" => "download backups of all data",
        "operate" => "manage the cluster and add members (equivalent to root)",
        "on-call" => "diagnose and maintain the cluster, but not add members",
        other => other,
    }
}

/// Describes a rule for people, such as `read app/*` or `acquire lock 'deploy*'`.
pub(super) fn describe_rule(rule: &Rule) -> String {
    if json!(rule) == json!({"actions": ["write"], "key": COMPACT_KEY}) {
        return "compact history".to_owned();
    }
    let actions = rule.actions.iter().map(|action| describe_action(action));
    let mut text = actions.collect::<Vec<_>>().join(" and ");
    for (name, value) in &rule.target {
        text += &match (&**name, format_cell(value)) {
            ("all", _) => " all keys".to_owned(),
            ("key", key) => format!(" {key}"),
            ("prefix", prefix) => format!(" {prefix}*"),
            ("locks", name) => format!(" lock '{name}'"),
            ("semaphores", name) => format!(" semaphore '{name}'"),
            ("elections", name) => format!(" leadership of election '{name}'"),
            (other, value) => format!(" {other} {value}"),
        };
    }
    text
}

/// Describes a list of roles within a sentence, such as `no roles` or `the role reader`.
pub(super) fn describe_roles(roles: &[String]) -> String {
    match roles.len() {
        0 => "no roles".to_owned(),
        1 => format!("the role {}", join_cells(roles)),
        _ => format!("the roles {}", join_cells(roles)),
    }
}

/// Formats one field of a `show` command. Each value gets a line, and only the first has the label.
pub(super) fn format_field(label: &str, values: impl IntoIterator<Item = String>) -> Vec<String> {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels.zip(values).map(|(label, value)| format!("{label:<12} {value}")).collect()
}

/// Formats a list of names as a field on one line.
pub(super) fn format_names_field(label: &str, names: &[String]) -> Vec<String> {
    format_field(label, [if names.is_empty() { "none".to_owned() } else { join_cells(names) }])
}

/// Formats the rules as a field, one line each. Returns no lines if the member did not send the rules.
pub(super) fn format_permissions_field(rules: Option<&[Rule]>) -> Vec<String> {
    let none = rules.is_some_and(<[Rule]>::is_empty).then(|| "none".to_owned());
    format_field("permissions", rules.unwrap_or_default().iter().map(describe_rule).chain(none))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_listed_below_one_label() {
        let rules = json!([{"actions": ["read", "write"], "prefix": "app/"}, {"actions": ["take"], "locks": "deploy"}]);
        let rules: Vec<Rule> = serde_json::from_value(rules).unwrap();
        assert_eq!(
            format_permissions_field(Some(&rules)),
            ["permissions  read and write app/*", "             acquire lock 'deploy'"]
        );
        assert_eq!(format_permissions_field(Some(&[])), ["permissions  none"]);
        assert_eq!(format_rule(&rules[1]), "take locks deploy");
    }

    #[test]
    fn masked_right_has_its_own_option() {
        let rule: Rule = serde_json::from_value(json!({"actions": ["read-masked"], "prefix": "shop/"})).unwrap();
        assert_eq!(rule_to_option(&rule), "--read-masked shop/");
        assert_eq!(describe_rule(&rule), "read (secrets masked) shop/*");
    }
}
