//! The filters and methods of templates. Every filter is called through `apply_filter`.
//!
//! Invariant: a missing key is never written as empty text or as null, and a boolean becomes the same text as when it
//! is printed. This module must not know where values come from.

use super::Pass;
use super::data::{narrow_container, open_stored_file};
use super::mask::Mask;
use super::missing::{Optional, list_members, require_defined, require_itself_defined};
use minijinja::value::{Kwargs, Rest, Serde, Value, ValueKind, ValueOrKwargs};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, State, UndefinedBehavior, filters, tests};
use minijinja_contrib::pycompat::unknown_method_callback;
use std::sync::LazyLock;

/// Our wrappers replace the built-in filters, so they call the originals here.
static BUILTINS: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut builtins = Environment::new();
    builtins.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    builtins
});

/// What a filter does with its input.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Role {
    /// It is how a template deals with a missing value.
    Defaults,
    /// It picks, counts or arranges items. Some may be missing, because a later filter can still drop them.
    Arranges,
    /// It uses the whole value, and decides by itself what becomes of a boolean.
    Converts,
    /// It takes its value as text.
    EditsText,
    /// It puts its items or arguments into a text.
    BuildsText,
}

/// A test fails if minijinja has a filter that is not here.
pub(super) const FILTERS: [(Role, &str); 6] = [
    (Role::Defaults, "bool d default"),
    (Role::Arranges, "attr batch chain count dictsort first groupby items last length list map"),
    (Role::Arranges, "reject rejectattr reverse select selectattr slice sort unique zip"),
    (Role::Converts, "abs capitalize float int lines lower max min pprint round split sum title tojson upper"),
    (Role::EditsText, "e escape indent quote safe string trim"),
    (Role::BuildsText, "format join replace"),
];

/// If `mask` is set, the filters that escape text unmask their input.
pub(super) fn add_filters(environment: &mut Environment<'_>, pass: Pass, mask: Option<&Mask>) {
    for (role, names) in FILTERS {
        for name in names.split(' ') {
            let filter = Filter { name, role, pass, mask: mask.cloned() };
            environment.add_filter(name, move |state: &mut State<'_, '_>, arguments: Rest<ValueOrKwargs>| {
                apply_filter(state, &filter, arguments.into_values())
            });
        }
    }
    environment.add_test("in", |state: &State<'_, '_>, value: &Value, container: &Value| {
        tests::is_in(state, value, &narrow_container(container, value))
    });
    let mask = mask.cloned();
    environment.set_unknown_method_callback(move |state, value, method, arguments| {
        let is_of_map = matches!(method, "get" | "items" | "keys" | "values");
        let value = &if is_of_map { open_stored_file(state, value)? } else { value.clone() };
        let is_text = value.kind() == ValueKind::String;
        if is_text && pass == Pass::Check {
            arguments.iter().try_for_each(|argument| require_defined(state, argument))?;
        }
        let mut call = |arguments: &[Value]| match &mask {
            Some(mask) => apply_unmasked(mask, value, |real| unknown_method_callback(state, &real, method, arguments)),
            None if method == "get" => {
                unknown_method_callback(state, &Optional::remove_wrapper(value), method, arguments)
            }
            None => unknown_method_callback(state, value, method, arguments),
        };
        if is_text { build_text(method, arguments, call) } else { call(arguments) }
    });
}

struct Filter {
    name: &'static str,
    role: Role,
    pass: Pass,
    mask: Option<Mask>,
}

fn apply_filter(state: &mut State<'_, '_>, filter: &Filter, mut arguments: Vec<Value>) -> Result<Value, Error> {
    let &Filter { name, role, pass, .. } = filter;
    if matches!(name, "join" | "sum") {
        resolve_attribute(name, &mut arguments);
    }
    if let ("max" | "min", [items]) = (name, &arguments[..]) {
        let has = |kind| list_members(items).iter().any(|item| item.kind() == kind);
        if items.kind() != ValueKind::Map && has(ValueKind::String) && has(ValueKind::Number) {
            let problem = format!("`{name}` cannot order text against a number; convert the text with `| int`");
            return Err(Error::new(ErrorKind::InvalidOperation, problem));
        }
    }
    if pass == Pass::Check {
        arguments.iter().try_for_each(|argument| match role {
            Role::Defaults => Ok(()),
            Role::Arranges if !argument.is_kwargs() => require_itself_defined(state, argument),
            _ => require_defined(state, argument),
        })?;
    }
    let mut call = |arguments: &[Value]| match &filter.mask {
        Some(mask) => call_masked(state, mask, name, arguments),
        None => call_filter(state, name, arguments),
    };
    let result = match (role, &arguments[..]) {
        (Role::EditsText, [value, rest @ ..]) => call(&[&[spell_as_safe_text(value)], rest].concat()),
        (Role::BuildsText, _) => build_text(name, &arguments, call),
        _ => call(&arguments),
    }?;
    Ok(if pass == Pass::Check { keep_optional(state, name, arguments, result) } else { result })
}

fn call_filter(state: &mut State<'_, '_>, name: &str, arguments: &[Value]) -> Result<Value, Error> {
    match name {
        "bool" => Value::from_function(convert_to_bool).call(state, arguments),
        "quote" => Value::from_function(quote).call(state, arguments),
        // It calls other filters by their names, and must find ours.
        "map" => Value::from_function(filters::map).call(state, arguments),
        // These four look tests up by their names, and must find ours.
        "select" => Value::from_function(filters::select).call(state, arguments),
        "reject" => Value::from_function(filters::reject).call(state, arguments),
        "selectattr" => Value::from_function(filters::selectattr).call(state, arguments),
        "rejectattr" => Value::from_function(filters::rejectattr).call(state, arguments),
        _ if matches!(state.auto_escape(), AutoEscape::None) => BUILTINS.empty_state().apply_filter(name, arguments),
        _ => {
            let (mut builtins, auto_escape) = (BUILTINS.clone(), state.auto_escape().clone());
            builtins.set_auto_escape_callback(move |_| auto_escape.clone());
            builtins.template_from_str("")?.new_state().apply_filter(name, arguments)
        }
    }
}

/// Calls a filter or a method with text in place of the booleans that it would write.
fn build_text(
    name: &str,
    arguments: &[Value],
    mut call: impl FnMut(&[Value]) -> Result<Value, Error>,
) -> Result<Value, Error> {
    let spell = |argument: &Value| match argument.kind() {
        ValueKind::Seq | ValueKind::Iterable if name == "join" => {
            list_members(argument).iter().map(spell_as_text).collect()
        }
        ValueKind::Map if name == "format" && argument.is_kwargs() => {
            change_keywords(argument, |_, value| Some(spell_as_text(value)))
        }
        // Elsewhere, `none` stands for an argument's default.
        _ if matches!(name, "format" | "replace") => spell_as_text(argument),
        _ => argument.clone(),
    };
    // A format such as `%d` needs the boolean itself.
    call(&arguments.iter().map(spell).collect::<Vec<_>>()).or_else(|_| call(arguments))
}

fn change_keywords(keywords: &Value, change: impl Fn(&str, &Value) -> Option<Value>) -> Value {
    let names = keywords.try_iter().into_iter().flatten();
    let changed =
        names.filter_map(|name| Some((name.to_string(), change(name.as_str()?, &keywords.get_item(&name).ok()?)?)));
    changed.collect::<Kwargs>().into()
}

/// Takes `attribute` out of the arguments, and replaces each item with that attribute, so that the rules apply to it.
/// Returns `None` if there is no such argument.
fn resolve_attribute(name: &str, arguments: &mut [Value]) -> Option<()> {
    let items = arguments.first().filter(|items| !items.is_undefined())?.try_iter().ok()?;
    // The forms are `join(items, separator, attribute)` and `sum(items, attribute)`. `map` takes it only by name.
    let position = if name == "join" { 2 } else { 1 };
    let path = if name != "map" && arguments.get(position).and_then(Value::as_str).is_some() {
        std::mem::replace(&mut arguments[position], Value::from(()))
    } else {
        let keywords = arguments.last_mut().filter(|last| last.is_kwargs())?;
        let path = keywords.get_attr("attribute").ok().filter(|path| path.as_str().is_some())?;
        *keywords = change_keywords(keywords, |name, value| (name != "attribute").then(|| value.clone()));
        path
    };
    let descend = |item: Value, part: &str| {
        item.get_item(&part.parse::<usize>().map_or_else(|_| part.into(), Value::from)).unwrap_or(item)
    };
    let path = path.as_str()?;
    arguments[0] = items.map(|item| path.split('.').fold(item, descend)).collect();
    Some(())
}

/// `map` and `groupby` return an absent attribute as an ordinary undefined value. This makes it optional again.
fn keep_optional(state: &State<'_, '_>, name: &str, mut arguments: Vec<Value>, result: Value) -> Value {
    let has_absent = matches!(name, "map" | "groupby")
        && resolve_attribute(name, &mut arguments).is_some()
        && list_members(&arguments[0]).iter().any(Value::is_undefined)
        && require_defined(state, &arguments[0]).is_ok();
    match name {
        _ if !has_absent => result,
        "map" => Optional::wrap(result, None),
        _ => list_members(&result).into_iter().map(|group| Optional::wrap(group, None)).collect(),
    }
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

fn call_masked(state: &mut State<'_, '_>, mask: &Mask, name: &str, arguments: &[Value]) -> Result<Value, Error> {
    let mut call = |first: &[Value]| call_filter(state, name, &[first, &arguments[first.len()..]].concat());
    match (name, arguments) {
        ("quote" | "safe" | "e" | "escape", [value, ..]) => call(&[mask.unmask(&value.to_string()).into()]),
        ("tojson", [value, ..]) => {
            call(&[Serde(mask.unmask_json(&serde_json::to_value(value).unwrap_or_default())).into()])
        }
        ("replace", [text, from, _, ..]) => {
            let masked = mask.apply(&from.to_string());
            call(&[text.to_string().replace(&from.to_string(), &masked).into(), masked.into()])
        }
        ("split" | "lines" | "trim", [value, ..]) => apply_unmasked(mask, value, |real| call(&[real])),
        _ => call(&[]),
    }
}

/// minijinja would write `True` and `None`, as Python does.
fn find_json_word(value: &Value) -> Option<&'static str> {
    match value.kind() {
        ValueKind::Bool => Some(if value.is_true() { "true" } else { "false" }),
        ValueKind::None => Some("null"),
        _ => None,
    }
}

pub(super) fn spell_as_text(value: &Value) -> Value {
    find_json_word(value).map_or_else(|| value.clone(), Value::from)
}

/// Like `spell_as_text`, but `autoescape` adds no quotes to the word.
pub(super) fn spell_as_safe_text(value: &Value) -> Value {
    find_json_word(value).map_or_else(|| value.clone(), |word| Value::from_safe_string(word.to_owned()))
}

/// The built-in `bool` takes any text as true, even `false`.
fn convert_to_bool(value: &Value) -> bool {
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
