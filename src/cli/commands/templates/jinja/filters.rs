//! The filters and methods of templates: stricter ones for the real rendering, and ones that see through the mask.
//!
//! Invariant: a missing value is never written as empty text or as null. This module must not know where values come from.

use super::mask::Mask;
use minijinja::value::{Kwargs, Rest, Serde, Value, ValueKind};
use minijinja::{Environment, Error, State, filters};
use minijinja_contrib::pycompat::unknown_method_callback;

/// Stored JSON is no deeper than this. Only a template's own loops and namespaces can be endless.
const DEPTH_MAX: usize = 128;

/// Fails for an undefined value, also inside a list or a map.
pub(super) fn require_defined(state: &mut State<'_, '_>, value: &Value) -> Result<(), Error> {
    let mut level = vec![value.clone()];
    for _ in 0..DEPTH_MAX {
        for value in std::mem::take(&mut level) {
            match value.kind() {
                // This error names the expression, and lets the result of an `if` without `else` pass.
                ValueKind::Undefined => drop(filters::string(state, &value)?),
                ValueKind::Seq | ValueKind::Iterable => level.extend(value.try_iter()?),
                ValueKind::Map => level.extend(value.try_iter()?.filter_map(|name| value.get_item(&name).ok())),
                _ => {}
            }
        }
    }
    Ok(())
}

/// Makes the filters that turn values into text or numbers refuse missing ones. Others, such as `select` and `default`,
/// are how a template deals with those.
pub(super) fn add_strict_filters(environment: &mut Environment<'_>) {
    let from_text = |convert: fn(String) -> Value| {
        Value::from_function(move |state: &mut State<'_, '_>, value: &Value| {
            Ok::<_, Error>(convert(filters::string(state, &spell_as_json(value))?.to_string()))
        })
    };
    for (name, filter) in [
        ("quote", from_text(quote)),
        ("safe", from_text(filters::safe)),
        (
            "string",
            Value::from_function(|state: &mut State<'_, '_>, value: &Value| {
                filters::string(state, &spell_as_json(value))
            }),
        ),
        ("e", Value::from_function(filters::escape)),
        ("escape", Value::from_function(filters::escape)),
        ("tojson", Value::from_function(filters::tojson)),
        ("join", Value::from_function(filters::join)),
        ("format", Value::from_function(filters::format)),
        ("pprint", Value::from_function(filters::pprint)),
        ("sum", Value::from_function(filters::sum)),
        ("min", Value::from_function(filters::min)),
        ("max", Value::from_function(filters::max)),
    ] {
        environment.add_filter(name, move |state: &mut State<'_, '_>, arguments: Rest<Value>| {
            arguments.iter().try_for_each(|argument| require_defined(state, argument))?;
            filter.call(state, &arguments)
        });
    }
    environment.set_unknown_method_callback(|state, value, method, arguments| {
        if value.kind() == ValueKind::String {
            arguments.iter().try_for_each(|argument| require_defined(state, argument))?;
        }
        unknown_method_callback(state, value, method, arguments)
    });
}

/// Applies `change` to the real text behind a masked one, and masks the result. The template's own text stays as it is.
fn apply_unmasked(
    mask: &Mask,
    value: &Value,
    change: impl FnOnce(Value) -> Result<Value, Error>,
) -> Result<Value, Error> {
    let Some(real) = value.as_str().map(|text| mask.unmask(text)).filter(|real| Some(&**real) != value.as_str()) else {
        return change(value.clone());
    };
    let changed = serde_json::to_value(change(real.into())?).unwrap_or_default();
    Ok(Value::from(Serde(mask.apply_to_json(&changed))))
}

pub(super) fn add_unmasking_filters(environment: &mut Environment<'_>, mask: &Mask) {
    for (name, filter) in [("quote", quote as fn(String) -> Value), ("safe", filters::safe)] {
        let mask = mask.clone();
        environment.add_filter(name, move |text: String| filter(mask.unmask(&text)));
    }
    for name in ["e", "escape"] {
        let mask = mask.clone();
        environment.add_filter(name, move |state: &mut State<'_, '_>, text: String| {
            filters::escape(state, &mask.unmask(&text).into())
        });
    }
    let (for_json, for_replace) = (mask.clone(), mask.clone());
    environment.add_filter("tojson", move |value: &Value, indent: Option<Value>, options: Kwargs| {
        let unmasked = for_json.unmask_json(&serde_json::to_value(value).unwrap_or_default());
        filters::tojson(&Value::from(Serde(unmasked)), indent, options)
    });
    environment.add_filter("replace", move |text: String, from: String, to: String| {
        text.replace(&from, &for_replace.apply(&from)).replace(&for_replace.apply(&from), &to)
    });
    for (name, filter) in [
        ("split", Value::from_function(filters::split)),
        ("lines", Value::from_function(filters::lines)),
        ("trim", Value::from_function(filters::trim)),
    ] {
        let mask = mask.clone();
        environment.add_filter(name, move |state: &mut State<'_, '_>, value: &Value, rest: Rest<Value>| {
            apply_unmasked(&mask, value, |real| filter.call(state, &[&[real], &rest[..]].concat()))
        });
    }
    environment
        .add_filter("string", |state: &mut State<'_, '_>, value: &Value| filters::string(state, &spell_as_json(value)));
    let mask = mask.clone();
    environment.set_unknown_method_callback(move |state, value, method, arguments| {
        apply_unmasked(&mask, value, |real| unknown_method_callback(state, &real, method, arguments))
    });
}

/// minijinja would print `True` and `None`, as Python does.
pub(super) fn spell_as_json(value: &Value) -> Value {
    match value.kind() {
        ValueKind::Bool => Value::from_safe_string(value.is_true().to_string()),
        ValueKind::None => Value::from_safe_string("null".to_owned()),
        _ => value.clone(),
    }
}

/// The built-in `bool` takes any text as true, even `false`.
pub(super) fn convert_to_bool(value: &Value) -> bool {
    let is_no = |text: &str| ["", "0", "false", "no", "off"].iter().any(|no| no.eq_ignore_ascii_case(text.trim()));
    value.as_str().map_or_else(|| value.is_true(), |text| !is_no(text))
}

/// Quotes a string in the syntax of nginx, HAProxy and many others.
fn quote(text: String) -> Value {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            c if c.is_control() => quoted.push(char::REPLACEMENT_CHARACTER),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    Value::from_safe_string(quoted)
}
