//! Converts between a role's rules in REST and permissions on key ranges. Rules look like
//! `{"actions":["read"],"prefix":"app/"}` or `{"actions":["lock"],"locks":"deploy*"}`.
//!
//! Invariant: writing permissions as rules and reading them back gives the same permissions.

use crate::errors::problem::Problem;
use crate::json::{Items, Value};
use crate::rest::codec::fields::Fields;
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_messages::access;
use tenure_messages::data::bytes_to_json_field;
use tenure_model::auth::ON_CALL;
use tenure_model::auth::rule::{Action, CLAIM_KINDS, READ_MASKED, Rule, Target};
use tenure_model::limits::AUTH_ROLE_PERMISSIONS_MAX;
use tenure_model::{Access, BuiltinRole, KeyRange, Permission};

/// Replaces an empty start with `\0`. A permission must start at a valid key, and keys are never empty.
fn replace_empty_range_start(range: &mut KeyRange) {
    if range.start.is_empty() {
        range.start = Bytes::from_static(b"\0");
    }
}

/// Reads the target that an object's fields name: a key, a range or claims. Returns `None` if they name none.
pub(super) fn parse_target(fields: &mut Fields<'_>) -> Result<Option<Target>, Problem> {
    let mut found = Vec::new();
    found.extend(fields.take_key()?.map(KeyRange::key));
    found.extend(fields.take_bytes("prefix", "prefix_base64")?.map(KeyRange::prefix));
    let (start, end) = (fields.take_bytes("start", "start_base64")?, fields.take_bytes("end", "end_base64")?);
    if start.is_some() || end.is_some() {
        found.push(KeyRange { start: start.unwrap_or_default(), end });
    }
    if fields.take_bool("all")? == Some(true) {
        found.push(KeyRange::all());
    }
    found.iter_mut().for_each(replace_empty_range_start);
    let mut found: Vec<Target> = found.into_iter().map(Target::Keys).collect();
    for kind in CLAIM_KINDS {
        found
            .extend(fields.take_string(kind.plural())?.map(|text| Target::Claims { kind, pattern: text.into_owned() }));
    }
    if found.len() > 1 {
        let problem = "only one of `key`, `prefix`, `start` and `end`, `all`, `locks`, `semaphores` and `elections`";
        return Err(
            Problem::invalid_body(format!("give {problem}")).with_string_field("parameter", &fields.field_path("key"))
        );
    }
    Ok(found.pop())
}

/// Returns `None` if the action is unknown, or not possible on this target.
pub(super) fn parse_action(action: &str, target: &Target) -> Option<Action> {
    match (action, target) {
        ("read", _) => Some(Action::Access(Access::Read)),
        (READ_MASKED, _) => Some(Action::ReadMasked),
        ("write", _) => Some(Action::Access(Access::Write)),
        ("lock", Target::Claims { .. }) => Some(Action::Access(Access::ReadWrite)),
        ("take", _) => Some(Action::Take),
        _ => None,
    }
}

/// Converts a list of rules to permissions. Error messages refer to the list as `name`.
pub(super) fn parse_permissions(name: &str, rules: Items<'_>) -> Result<Vec<Permission>, Problem> {
    let mut permissions: BTreeMap<KeyRange, (bool, bool)> = BTreeMap::new();
    for (index, rule) in rules.enumerate() {
        let mut fields = Fields::from_object(rule, format!("{name}[{index}]"))?;
        let actions = fields.take_array("actions")?;
        let target = parse_target(&mut fields)?;
        let place = fields.field_path("actions");
        let wrong = |problem: String| {
            Problem::invalid_body(format!("`{place}`: {problem}")).with_string_field("parameter", &place)
        };
        if actions.is_empty() {
            return Err(wrong("give at least one action: `read`, `read-masked`, `write`, `take` or `lock`".to_owned()));
        }
        for action in actions {
            let Value::String(action) = action.value else {
                return Err(wrong("each action must be a string".to_owned()));
            };
            if let Some(role) = role_for_global_action(&action) {
                return Err(wrong(format!(
                    "`{action}` does not apply to keys: give the user the role `{role}` instead"
                )));
            }
            let Some(target) = &target else {
                let targets = "`key`, `prefix`, `start` and `end`, `all`, `locks`, `semaphores` or `elections`";
                return Err(wrong(format!("specify what the actions apply to with {targets}")));
            };
            let action = parse_action(&action, target).ok_or_else(|| {
                let of = if matches!(target, Target::Claims { .. }) {
                    "`take`, `lock` or `read`"
                } else {
                    "`read`, `read-masked` or `write`"
                };
                wrong(format!("`{action}` does not apply to this target: use {of}"))
            })?;
            for Permission { range, access } in action.to_permissions(target) {
                let (reads, writes) = permissions.entry(range).or_default();
                *reads |= access.allows_read();
                *writes |= access.allows_write();
            }
        }
        fields.reject_unknown_fields()?;
        // This only bounds memory. Apply enforces the exact limit.
        if permissions.len() > 2 * AUTH_ROLE_PERMISSIONS_MAX {
            let problem = format!("`{name}` is too long: a role can have {AUTH_ROLE_PERMISSIONS_MAX} permissions");
            return Err(Problem::invalid_body(problem).with_hint("use prefixes, or several roles"));
        }
    }
    let access = |reads, writes| match (reads, writes) {
        (true, true) => Access::ReadWrite,
        (false, true) => Access::Write,
        _ => Access::Read,
    };
    let permission = |(range, (reads, writes))| Permission { range, access: access(reads, writes) };
    Ok(permissions.into_iter().map(permission).collect())
}

/// Returns the role that grants a global action, or `None` for any other action.
fn role_for_global_action(action: &str) -> Option<&'static str> {
    match action {
        "admin" => Some("root"),
        ON_CALL => Some(ON_CALL),
        "backup" => Some(BuiltinRole::Backup.name()),
        "operate" => Some(BuiltinRole::Operator.name()),
        _ => None,
    }
}

pub(super) fn describe_rules(rules: impl IntoIterator<Item = Rule>) -> Vec<access::Rule> {
    let describe = |rule: Rule| {
        let actions = rule.action_names().iter().map(ToString::to_string).collect();
        let target = match rule {
            Rule::On { target: Target::Claims { kind, pattern }, .. } => {
                vec![(kind.plural().to_owned(), pattern.into())]
            }
            Rule::On { target: Target::Keys(range), .. } => describe_key_range(&range),
            Rule::Global(_) => Vec::new(),
        };
        access::Rule { actions, target: target.into_iter().collect() }
    };
    rules.into_iter().map(describe).collect()
}

fn describe_key_range(range: &KeyRange) -> Vec<(String, serde_json::Value)> {
    let to_field = |name: &str, bytes: &[u8]| {
        let (name, text) = bytes_to_json_field(name, bytes);
        (name, text.into())
    };
    if range.start[..] <= b"\0"[..] && range.end.is_none() {
        vec![("all".to_owned(), true.into())]
    } else if let Some(key) = range.single_key() {
        vec![to_field("key", key)]
    } else if *range == KeyRange::prefix(range.start.clone()) {
        vec![to_field("prefix", &range.start)]
    } else {
        [to_field("start", &range.start)].into_iter().chain(range.end.iter().map(|end| to_field("end", end))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::parse;
    use proptest::prelude::*;

    fn parse_rules_json(rules: &str) -> Result<Vec<Permission>, Problem> {
        match parse(rules.as_bytes()).unwrap().value {
            Value::Array(rules) => parse_permissions("rules", rules),
            _ => panic!("an array"),
        }
    }

    fn permissions_to_json(permissions: &[Permission]) -> String {
        serde_json::to_string(&describe_rules(tenure_model::auth::rule::list_rules(permissions))).unwrap()
    }

    #[test]
    fn rules_round_trip_through_permissions() {
        let rules = concat!(
            r#"[{"actions":["read"],"all":true},{"actions":["lock"],"elections":"*"},{"actions":["read"],"locks":"a/b"},"#,
            r#"{"actions":["lock"],"locks":"deploy*"},"#,
            r#"{"actions":["read-masked"],"all":true},{"actions":["read-masked"],"prefix":"app/"},"#,
            r#"{"actions":["lock"],"semaphores":"builds"},"#,
            r#"{"actions":["take"],"semaphores":"ci"},{"actions":["take"],"start":"jobs"},"#,
            r#"{"actions":["read","write"],"prefix":"app/"},{"actions":["write"],"key":"b"},"#,
            r#"{"actions":["read"],"start":"c","end":"e"},{"actions":["read"],"start":"x"}]"#
        );
        let found = parse_rules_json(rules).unwrap_or_else(|problem| panic!("{problem:?}"));
        assert_eq!(permissions_to_json(&found), rules);
        let twice = r#"[{"actions":["read"],"key":"b"},{"actions":["write"],"key":"b"}]"#;
        assert_eq!(
            permissions_to_json(&parse_rules_json(twice).unwrap()),
            r#"[{"actions":["read","write"],"key":"b"}]"#
        );
    }

    #[test]
    fn invalid_rule_errors_explain_the_problem() {
        for (rules, said) in [
            (r#"[{"prefix":"a"}]"#, "give at least one action"),
            (r#"[{"actions":["read"]}]"#, "specify what the actions apply to"),
            (r#"[{"actions":["lock"],"prefix":"a"}]"#, "`lock` does not apply to this target"),
            (r#"[{"actions":["admin"]}]"#, "the role `root`"),
            (r#"[{"actions":["operate"]}]"#, "the role `operator`"),
            (r#"[{"actions":["read"],"prefix":"a","key":"b"}]"#, "only one of"),
            (r#"[{"actions":["read"],"prefx":"a"}]"#, "specify what the actions apply to"),
            (r#"[{"actions":["read"],"key":"a","locs":"a"}]"#, "`locs`"),
        ] {
            let problem = format!("{:?}", parse_rules_json(rules).unwrap_err());
            assert!(problem.contains(said), "{rules}: {problem}");
        }
    }

    proptest! {
        #[test]
        fn any_permission_round_trips_through_rules(
            start in prop_oneof![
                "[a/*%]{0,6}".prop_map(String::into_bytes),
                "(_tenure/take/|_tenure/read-masked/)?_tenure/(locks|semaphores|elections)/[a/*%2F]{0,6}".prop_map(String::into_bytes),
                prop::collection::vec(any::<u8>(), 1..4),
            ],
            shape in 0..3,
            access in prop::sample::select(&[Access::Read, Access::Write, Access::ReadWrite][..]),
        ) {
            let mut range = match shape {
                0 if !start.is_empty() => KeyRange::key(start),
                1 => KeyRange::prefix(start),
                _ => KeyRange { end: Some([&start[..], b"~"].concat().into()), start: start.into() },
            };
            replace_empty_range_start(&mut range);
            let permission = vec![Permission { range, access }];
            prop_assert_eq!(&parse_rules_json(&permissions_to_json(&permission)).unwrap(), &permission);
        }
    }
}
