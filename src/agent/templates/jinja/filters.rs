//! The filters, tests, methods and functions of templates, with the view that each takes of its arguments.
//!
//! Invariant: a missing key is never written as empty text or as null, and nothing built into minijinja looks into a
//! stored value except through a `View`. This module must not know where values come from.

use super::Pass;
use super::compare::{Relation, arrange_by_keys, count_equal, split_keywords};
use super::mask::Mask;
use super::missing::{Optional, find_attribute, list_members, require_defined, require_itself_defined};
use super::nesting::choose_stand_in;
use super::quote::Syntax;
use super::stored::View::{self, Declared, Kept, Number, NumberItems, Printed, PrintedItems, Text, Typed};
use super::stored::{Stored, choose_exact_form, choose_index, is_list, prepare_output, prepare_python_syntax};
use super::stored::{replace_scalars, require_clear_truth, write_json};
use minijinja::value::{Kwargs, Rest, Serde, Value, ValueKind, ValueOrKwargs};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, State, UndefinedBehavior, filters, functions, tests};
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
    /// It uses the whole value.
    Converts,
}

/// Each filter with the views of its value and its positional arguments. The last view also counts for further ones.
/// A test fails if minijinja has a filter that is not here.
pub(super) const FILTERS: &[(Role, &[View], &str)] = &[
    (Role::Defaults, &[Kept], "d default"),
    (Role::Defaults, &[Number], "bool"),
    (Role::Arranges, &[Kept], "attr"),
    (Role::Arranges, &[Declared], "chain count first items last length list reverse zip"),
    (Role::Arranges, &[Declared, Number, Kept], "batch slice"),
    (Role::Arranges, &[Declared, Text, Kept], "dictsort groupby map reject select sort unique"),
    (Role::Arranges, &[Declared, Text, Text, Kept], "rejectattr selectattr"),
    (Role::Converts, &[Declared], "max min"),
    (Role::Converts, &[Number, Number, Text], "abs round"),
    (Role::Converts, &[Number, Kept, Number], "float int"),
    (Role::Converts, &[NumberItems, Text, Number], "sum"),
    (Role::Converts, &[Kept, Number], "e escape pprint tojson"),
    (Role::Converts, &[Text, Text, Number], "capitalize lines lower split title upper"),
    (Role::Converts, &[Printed, Text], "quote safe string trim"),
    (Role::Converts, &[Printed, Number], "indent"),
    (Role::Converts, &[Printed, Printed, Printed, Number], "replace"),
    (Role::Converts, &[Printed, Kept], "format"),
    (Role::Converts, &[PrintedItems, Text], "join"),
];

/// A test fails if minijinja has a test that is neither here nor in `RELATIONS`.
pub(super) const TESTS: [(View, &str); 4] = [
    (Declared, "defined escaped iterable lower mapping none safe sequence string undefined upper"),
    (Typed, "boolean false float int integer number sameas true"),
    (Number, "divisibleby even odd"),
    (Text, "endingwith filter startingwith test"),
];

pub(super) const RELATIONS: [(Relation, &str); 7] = [
    (Relation::Equal, "eq equalto =="),
    (Relation::NotEqual, "ne !="),
    (Relation::Less, "lt lessthan <"),
    (Relation::LessOrEqual, "le <="),
    (Relation::Greater, "gt greaterthan >"),
    (Relation::GreaterOrEqual, "ge >="),
    (Relation::In, "in"),
];

pub(super) fn find_relation(test: &str) -> Option<Relation> {
    RELATIONS.iter().find(|(_, names)| names.split(' ').any(|name| name == test)).map(|(relation, _)| *relation)
}

/// If `mask` is set, the filters that escape text unmask their input.
pub(super) fn add_filters(environment: &mut Environment<'_>, pass: Pass, mask: Option<&Mask>, syntax: Syntax) {
    for &(role, views, names) in FILTERS {
        for name in names.split(' ') {
            let filter = Filter { name, role, views, pass, mask: mask.cloned(), syntax };
            environment.add_filter(name, move |state: &mut State<'_, '_>, arguments: Rest<ValueOrKwargs>| {
                apply_filter(state, &filter, arguments.into_values())
            });
        }
    }
    add_tests(environment, mask);
    environment.add_function("range", |state: &mut State<'_, '_>, bounds: Rest<Value>| {
        Value::from_function(functions::range).call(state, &apply_views(&[Number], &bounds))
    });
    let mask = mask.cloned();
    environment.set_unknown_method_callback(move |state, value, method, arguments| {
        call_method(state, value, method, arguments, pass, mask.as_ref())
    });
}

fn add_tests(environment: &mut Environment<'_>, mask: Option<&Mask>) {
    for (view, names) in TESTS {
        for name in names.split(' ') {
            environment.add_test(name, move |state: &mut State<'_, '_>, arguments: Rest<Value>| {
                match (name, &apply_views(&[view], &arguments)[..]) {
                    ("filter", [filter]) => Ok(tests::is_filter(state, &filter.to_string())),
                    (_, arguments) => BUILTINS.empty_state().perform_test(name, arguments),
                }
            });
        }
    }
    for (relation, names) in RELATIONS {
        for name in names.split(' ') {
            let mask = mask.cloned();
            environment.add_test(name, move |left: &Value, right: &Value| relation.holds(left, right, mask.as_ref()));
        }
    }
}

fn call_method(
    state: &mut State<'_, '_>,
    value: &Value,
    method: &str,
    arguments: &[Value],
    pass: Pass,
    mask: Option<&Mask>,
) -> Result<Value, Error> {
    let value = match Stored::from_value(value).map(|stored| &stored.settings) {
        Some(Some(settings)) if matches!(method, "get" | "items" | "keys" | "values") => {
            settings.clone().map_err(|problem| Error::new(ErrorKind::InvalidOperation, problem))?
        }
        Some(_) => Text.apply(value),
        None if method == "get" => Optional::remove_wrapper(value),
        None => value.clone(),
    };
    if value.kind() == ValueKind::String && pass == Pass::Check {
        arguments.iter().try_for_each(|argument| require_defined(state, argument))?;
    }
    let mut call = |arguments: &[Value]| match mask {
        Some(mask) => apply_unmasked(mask, &value, |real| unknown_method_callback(state, &real, method, arguments)),
        None => unknown_method_callback(state, &value, method, arguments),
    };
    match (method, arguments) {
        ("format", _) => format_values(arguments, call),
        ("count", [item]) if is_list(&value) => count_equal(&value, item).map(Value::from),
        ("get", [name, default @ ..]) => call(&[&[choose_index(&value, name)], default].concat()),
        ("join" | "startswith" | "endswith", _) => call(&apply_views(&[PrintedItems], arguments)),
        ("replace", _) => call(&apply_views(&[Printed, Printed, Number], arguments)),
        ("splitlines", _) => call(&apply_views(&[Number], arguments)),
        _ => call(&apply_views(&[Text, Number], arguments)),
    }
}

struct Filter {
    name: &'static str,
    role: Role,
    views: &'static [View],
    pass: Pass,
    mask: Option<Mask>,
    syntax: Syntax,
}

/// Keyword arguments mean the same in every filter, so their names choose the view.
fn apply_views(views: &[View], arguments: &[Value]) -> Vec<Value> {
    let choose_view = |keyword: &str| match keyword {
        "default" => Kept,
        "attribute" | "by" | "d" | "method" => Text,
        _ => Number,
    };
    let apply = |(at, argument): (usize, &Value)| match argument.is_kwargs() {
        true => change_keywords(argument, |name, value| Some(choose_view(name).apply(value))),
        false => views[at.min(views.len() - 1)].apply(argument),
    };
    arguments.iter().enumerate().map(apply).collect()
}

fn apply_filter(state: &mut State<'_, '_>, filter: &Filter, mut given: Vec<Value>) -> Result<Value, Error> {
    let &Filter { name, role, views, pass, .. } = filter;
    if matches!(name, "join" | "sum") {
        resolve_attribute(name, &mut given);
    }
    if pass == Pass::Check {
        given.iter().try_for_each(|argument| match role {
            Role::Defaults => Ok(()),
            Role::Arranges if !argument.is_kwargs() => require_itself_defined(state, argument),
            _ => require_defined(state, argument),
        })?;
    }
    let mut arguments = apply_views(views, &given);
    let (positional, mut keywords) = split_keywords(&given);
    match (name, positional) {
        ("e" | "escape", [value]) => arguments[0] = prepare_output(state, value)?,
        ("pprint", [value]) => arguments[0] = prepare_python_syntax(value),
        ("attr", [container, index]) => arguments[1] = choose_index(container, index),
        ("d" | "default", [value, _, is_lax]) if is_lax.is_true() => require_clear_truth(value)?,
        ("select" | "reject", [items]) => list_members(items).iter().try_for_each(require_clear_truth)?,
        ("selectattr" | "rejectattr", [items, path]) => {
            let check = |item: &Value| require_clear_truth(&find_attribute(item, &path.to_string()));
            list_members(items).iter().try_for_each(check)?;
        }
        // Digits in another base are text.
        ("int", [value, rest @ ..]) if rest.len() > 1 || keywords.contains_key("base") => {
            arguments[0] = Declared.apply(value);
        }
        _ => {}
    }
    let mut call = |arguments: &[Value]| match &filter.mask {
        Some(mask) => call_masked(state, filter, mask, arguments),
        None => call_filter(state, filter, arguments),
    };
    let result = match (name, &arguments[..]) {
        ("tojson", [value, rest @ ..]) => {
            write_json(value, |value| call(&[std::slice::from_ref(value), rest].concat()))
        }
        ("format", [text, ..]) => {
            format_values(&given[1..], |values| call(&[std::slice::from_ref(text), values].concat()))
        }
        ("groupby" | "max" | "min" | "sort" | "unique", _) => arrange_by_keys(name, &arguments, call),
        ("dictsort", [map, _]) if keywords.remove("by").is_some_and(|by| by.to_string() == "value") => {
            keywords.insert("attribute".to_owned(), "1".into());
            let (pairs, keywords) = (filters::items(map)?, keywords.into_iter().collect::<Kwargs>());
            state.apply_filter("sort", &[pairs, keywords.into()])
        }
        _ => call(&arguments),
    }?;
    Ok(if pass == Pass::Check { keep_optional(state, name, arguments, result) } else { result })
}

fn call_filter(state: &mut State<'_, '_>, filter: &Filter, arguments: &[Value]) -> Result<Value, Error> {
    let &Filter { name, syntax, .. } = filter;
    match name {
        "bool" => Value::from_function(convert_to_bool).call(state, arguments),
        "quote" if filter.pass == Pass::Check => {
            Ok(Value::from_safe_string(choose_stand_in(&arguments.first().map(Value::to_string).unwrap_or_default())))
        }
        "quote" => {
            let quote = move |text: String, named: Option<String>| syntax.quote(&text, named.as_deref());
            Value::from_function(quote).call(state, arguments)
        }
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

/// Calls `format` with the text of each value, or with its number where the format needs one, as `%d` does.
fn format_values(arguments: &[Value], mut call: impl FnMut(&[Value]) -> Result<Value, Error>) -> Result<Value, Error> {
    let (arguments, mut scalars) = (Value::from(arguments.to_vec()), Vec::new());
    replace_scalars(&arguments, &mut |scalar| {
        scalars.push(scalar.clone());
        None
    });
    let mut call_with = |chosen: &[Value]| {
        let mut chosen = chosen.iter().cloned();
        call(&list_members(&replace_scalars(&arguments, &mut |_| chosen.next())))
    };
    // `{:05}` takes text too, but pads only a number correctly.
    let choose_text = |scalar: &Value| {
        let view = if Number.apply(scalar).is_integer() { Number } else { Declared };
        Printed.apply(&choose_exact_form(scalar, view))
    };
    let texts: Vec<_> = scalars.iter().map(choose_text).collect();
    // A precision such as `{:.2}` takes text too, but cuts a fraction off where it would round the number.
    let is_cut = |result: &Value, scalar: &Value| {
        let text = scalar.to_string();
        Number.apply(scalar).is_number() && text.contains('.') && !result.to_string().contains(&text)
    };
    match call_with(&texts) {
        Ok(result) if !scalars.iter().any(|scalar| is_cut(&result, scalar)) => return Ok(result),
        _ => {}
    }
    let mut chosen: Vec<_> = scalars.iter().map(|scalar| Number.apply(scalar)).collect();
    let Ok(mut result) = call_with(&chosen) else {
        // `{:s}` takes no number.
        return call_with(&scalars.iter().map(|scalar| Declared.apply(scalar)).collect::<Vec<_>>());
    };
    for (at, text) in texts.into_iter().enumerate() {
        if text != chosen[at] {
            let number = std::mem::replace(&mut chosen[at], text);
            match call_with(&chosen) {
                Ok(with_text) if !is_cut(&with_text, &scalars[at]) => result = with_text,
                _ => chosen[at] = number,
            }
        }
    }
    Ok(result)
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
    let is_path = |path: &Value| Text.apply(path).as_str().is_some();
    // The forms are `join(items, separator, attribute)` and `sum(items, attribute)`. `map` takes it only by name.
    let position = if name == "join" { 2 } else { 1 };
    let path = if name != "map" && arguments.get(position).is_some_and(is_path) {
        std::mem::replace(&mut arguments[position], Value::from(()))
    } else {
        let keywords = arguments.last_mut().filter(|last| last.is_kwargs())?;
        let path = keywords.get_attr("attribute").ok().filter(is_path)?;
        *keywords = change_keywords(keywords, |name, value| (name != "attribute").then(|| value.clone()));
        path
    };
    let path = path.to_string();
    arguments[0] = items.map(|item| find_attribute(&item, &path)).collect();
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

fn call_masked(state: &mut State<'_, '_>, filter: &Filter, mask: &Mask, arguments: &[Value]) -> Result<Value, Error> {
    let mut call = |first: &[Value]| call_filter(state, filter, &[first, &arguments[first.len()..]].concat());
    match (filter.name, arguments) {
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

/// The built-in `bool` takes any text as true, even `false`.
fn convert_to_bool(value: &Value) -> bool {
    let is_no = |text: &str| ["", "0", "false", "no", "off"].iter().any(|no| no.eq_ignore_ascii_case(text.trim()));
    value.as_str().map_or_else(|| value.is_true(), |text| !is_no(text))
}
