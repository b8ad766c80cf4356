//! Renders a template with the registered instances, or with keys. This is the only module that uses minijinja.
//!
//! Invariant: stored text reaches the file only as data. Anything but a plain word is printed only if the template
//! says how to escape it. Otherwise a quote or a semicolon in it could inject directives.
//!
//! minijinja cannot track where a string came from, so the template is first rendered with the special characters in
//! stored text masked. Filters such as `quote` take the mask off. The real rendering may print such a character only in a
//! string that the masked one printed too, because then the template wrote it or asked for it.

mod mask;
pub(super) mod target;

use crate::exit::CliError;
use mask::Mask;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Kwargs, Serde, Value, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, State, UndefinedBehavior, escape_formatter, filters};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use tenure_client::internal::discover::InstanceList;
use tenure_client::internal::instance::Instance;

/// The template is read on every call, so it can be edited at any time.
fn render_file(path: &Path, render: impl FnOnce(&str, &str) -> Result<String, Error>) -> Result<String, CliError> {
    let name = path.display().to_string();
    let source = crate::env::read_small_text(path).map_err(|error| CliError::io(&name, &error))?;
    render(&name, &source).map_err(|error| CliError::other(format_template_error(&name, &error)))
}

pub(super) fn render_instances(path: &Path, names: &[String], roster: &InstanceList) -> Result<String, CliError> {
    render_file(path, |name, source| render(name, source, names, roster))
}

/// What a template reads.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lookup {
    Key(String),
    Tree(String),
    Config(String),
}

/// The results of lookups. `None` means that no key was found.
pub(super) type KeyData = BTreeMap<Lookup, Option<serde_json::Value>>;

pub(super) enum KeyRendering {
    Done(String),
    /// The template needs these lookups too. It may need more once it has their results.
    Needs(BTreeSet<Lookup>),
}

pub(super) fn render_keys(path: &Path, data: &KeyData) -> Result<KeyRendering, CliError> {
    let found = data.values().flatten().enumerate().map(|(at, value)| (at.to_string(), value.clone())).collect();
    let (mask, data) = (Mask::new(std::iter::once(&found)), Arc::new(data.clone()));
    let needed = Arc::new(Mutex::new(BTreeSet::new()));
    let build_context = |mask: Option<&Mask>| {
        let function = |to_lookup: fn(String) -> Lookup| {
            let (data, needed, mask) = (Arc::clone(&data), Arc::clone(&needed), mask.cloned());
            Value::from_function(move |name: String, default: Option<Value>| {
                let lookup = to_lookup(mask.as_ref().map_or_else(|| name.clone(), |mask| mask.unmask(&name)));
                match (data.get(&lookup), &mask) {
                    (Some(Some(value)), Some(mask)) => Ok(Value::from(Serde(mask.apply_to_json(value)))),
                    (Some(Some(value)), None) => Ok(Value::from(Serde(value.clone()))),
                    (Some(None), _) => default.ok_or_else(|| missing_key_error(&lookup)),
                    (None, _) => {
                        needed.lock().extend(mask.is_none().then_some(lookup));
                        // The rendering goes on, so that one pass finds most lookups.
                        Ok(Value::from(""))
                    }
                }
            })
        };
        Value::from_pairs([
            ("key", function(Lookup::Key)),
            ("tree", function(Lookup::Tree)),
            ("config", function(Lookup::Config)),
        ])
    };
    let rendered = render_file(path, |name, source| {
        // An editor may have truncated the template, and not yet written it.
        if source.trim().is_empty() {
            return Err(Error::new(ErrorKind::InvalidOperation, "the template is empty"));
        }
        let mut environment = new_environment()?;
        environment.add_filter("tojson", convert_defined_to_json);
        render_as_data(environment, name, source, mask, build_context)
    });
    let needed = std::mem::take(&mut *needed.lock());
    if needed.is_empty() { rendered.map(KeyRendering::Done) } else { Ok(KeyRendering::Needs(needed)) }
}

/// The built-in `tojson` turns a mistyped name into `null`.
fn convert_defined_to_json(value: &Value, indent: Option<Value>, options: Kwargs) -> Result<Value, Error> {
    if value.is_undefined() { Err(ErrorKind::UndefinedError.into()) } else { filters::tojson(value, indent, options) }
}

fn missing_key_error(lookup: &Lookup) -> Error {
    let problem = match lookup {
        Lookup::Key(key) => format!("the key {key:?} does not exist"),
        Lookup::Tree(prefix) | Lookup::Config(prefix) => format!("no key begins with {prefix:?}"),
    };
    Error::new(ErrorKind::InvalidOperation, problem + "; if it is optional, give a default as the second argument")
}

fn format_template_error(name: &str, error: &Error) -> String {
    let line = error.line().map(|line| format!(":{line}")).unwrap_or_default();
    let detail = error.detail().map_or_else(|| error.kind().to_string(), str::to_owned);
    format!("{name}{line}: {detail}")
}

fn render(name: &str, source: &str, names: &[String], roster: &InstanceList) -> Result<String, Error> {
    // Include services without instances, or a template would fail when the last instance goes away.
    let services: Services<'_> =
        names.iter().map(|name| (name.as_str(), roster.addressable_instances(name).cloned().collect())).collect();
    let mask = Mask::new(services.values().flatten().map(|instance| &instance.meta));
    render_as_data(new_environment()?, name, source, mask, |mask| {
        let mut services = services.clone();
        for (instance, mask) in services.values_mut().flatten().zip(mask.into_iter().cycle()) {
            instance.meta = mask.apply_to_meta(&instance.meta);
        }
        Value::from_pairs([("services", Value::from(Serde(services)))])
    })
}

/// `build_context` must apply the mask that it gets to all stored text.
fn render_as_data(
    mut environment: Environment<'_>,
    name: &str,
    source: &str,
    mask: Mask,
    build_context: impl Fn(Option<&Mask>) -> Value,
) -> Result<String, Error> {
    let intended =
        if mask.is_empty() { BTreeSet::new() } else { render_masked(source, build_context(Some(&mask)), &mask)? };
    for (name, filter) in [("quote", quote as fn(String) -> Value), ("safe", filters::safe)] {
        environment.add_filter(name, move |state: &mut State<'_, '_>, value: &Value| {
            Ok::<_, Error>(filter(filters::string(state, &spell_as_json(value))?.to_string()))
        });
    }
    environment.set_formatter(move |out, state, value| {
        let text = value.to_string();
        let is_escaped = value.is_safe() || !matches!(state.auto_escape(), AutoEscape::None);
        if !is_escaped && mask.has_special_chars(&text) && !intended.contains(&text) {
            // The text may be made from a secret, so it is not quoted.
            let problem =
                "a value needs quoting: add `| quote`, `| tojson` for JSON, or `| safe` to insert it unchanged";
            return Err(Error::new(ErrorKind::InvalidOperation, problem));
        }
        escape_formatter(out, state, &spell_as_json(value))
    });
    environment.render_named_str(name, source, build_context(None))
}

type Services<'a> = BTreeMap<&'a str, Vec<Instance>>;

fn new_environment<'a>() -> Result<Environment<'a>, Error> {
    let mut environment = Environment::new();
    environment
        .set_syntax(SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true).build()?);
    // Without this, an error does not say which name is undefined.
    environment.set_debug(true);
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    // By default, the file name would select the escaping.
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.add_filter("bool", convert_to_bool);
    environment
        .add_filter("string", |state: &mut State<'_, '_>, value: &Value| filters::string(state, &spell_as_json(value)));
    Ok(environment)
}

/// minijinja would print `True` and `None`, as Python does.
fn spell_as_json(value: &Value) -> Value {
    match value.kind() {
        ValueKind::Bool => Value::from_safe_string(value.is_true().to_string()),
        ValueKind::None => Value::from_safe_string("null".to_owned()),
        _ => value.clone(),
    }
}

/// The built-in `bool` takes any text as true, even `false`.
fn convert_to_bool(value: &Value) -> bool {
    let is_no = |text: &str| ["", "0", "false", "no", "off"].iter().any(|no| no.eq_ignore_ascii_case(text.trim()));
    value.as_str().map_or_else(|| value.is_true(), |text| !is_no(text))
}

/// Renders with masked text, and returns the strings that the template's expressions printed.
fn render_masked(source: &str, context: Value, mask: &Mask) -> Result<BTreeSet<String>, Error> {
    let mut environment = new_environment()?;
    add_unmasking_filters(&mut environment, mask);
    let printed = Arc::new(Mutex::new(BTreeSet::new()));
    let recorder = Arc::clone(&printed);
    environment.set_formatter(move |out, state, value| {
        recorder.lock().insert(value.to_string());
        escape_formatter(out, state, value)
    });
    // The real rendering reports errors. One that only happens here just leaves fewer strings allowed.
    environment.render_str(source, context).ok();
    Ok(std::mem::take(&mut printed.lock()))
}

fn add_unmasking_filters(environment: &mut Environment<'_>, mask: &Mask) {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn render_with_test_instances(source: &str) -> Result<String, String> {
        let mut roster = InstanceList::default();
        let mut add = |key: &str, value: &str| {
            let instance = Instance::from_entry(key.as_bytes(), value.as_bytes()).unwrap();
            roster.instances.insert(key.as_bytes().to_vec(), instance);
        };
        add("services/web/1", r#"{"address":"h1:80","meta":{"zone":"a","note":"x; } \"y\"\n","list":["p q"]}}"#);
        add("services/web/2", r#"{"address":"http://h2","meta":{"zone":"b"}}"#);
        add("services/web/3", r#"{"meta":{"zone":"c"}}"#);
        let names = ["web", "api"].map(str::to_owned);
        render("t.yaml.j2", source, &names, &roster).map_err(|error| format_template_error("t", &error))
    }

    #[test]
    fn special_characters_need_an_escaping_filter() {
        let first = |rest: &str| render_with_test_instances(&format!("{{{{ services.web[0].meta.{rest} }}}}"));
        assert_eq!(first("zone"), Ok("a".to_owned()));
        assert_eq!(first("note | quote"), Ok(r#""x; } \"y\"\n""#.to_owned()));
        assert_eq!(first("note | tojson"), Ok(r#""x; } \"y\"\n""#.to_owned()));
        assert_eq!(first("note | safe"), Ok("x; } \"y\"\n".to_owned()));
        for raw in ["note", "list[0]"] {
            let error = first(raw).unwrap_err();
            assert!(error.starts_with("t:1: ") && error.contains("`| quote`"), "{error}");
        }
    }

    #[test]
    fn services_list_only_instances_with_an_address() {
        let ports = "{{ services.web | map(attribute='port') | join(', ') }}\n{{ services.api | length }}\n";
        assert_eq!(render_with_test_instances(ports), Ok("80, 80\n0\n".to_owned()));
        assert_eq!(render_with_test_instances("{% if services.web[0].meta.no %}x{% endif %}"), Ok(String::new()));
    }

    #[test]
    fn template_errors_name_the_line_and_cause() {
        let error = render_with_test_instances("\n\n{{ services.wbe }}").unwrap_err();
        assert!(error.starts_with("t:3: ") && error.contains("wbe"), "{error}");
        let error = render_with_test_instances("\n{% fro i in services %}").unwrap_err();
        assert!(error.starts_with("t:2: ") && error.contains("fro"), "{error}");
    }

    #[test]
    fn no_expression_lets_special_characters_through() {
        let with_meta = |rest: &str| render_with_test_instances(&format!("{{% set m = services.web[0].meta %}}{rest}"));
        for refused in [
            "{{ m.note | upper }}",
            "{{ 'a=' ~ m.note }}",
            "{{ 'a=' + m.note }}",
            "{{ (m.list + ['r']) | join(',') }}",
            "{{ m.note[:2] }}",
            "{{ m.note | replace(' ', '_') }}",
            "{{ '%s.' | format(m.note) }}",
            "{{ m.list }}",
            "{{ (m.note | quote) ~ m.note }}",
            "{% if ';' in m.note %}{{ m.note | trim }}{% endif %}",
            "{% for c in m.note %}{{ c }}{% endfor %}",
        ] {
            assert!(with_meta(refused).unwrap_err().contains("`| quote`"), "{refused}");
        }
        for (source, text) in [
            ("{{ 'zone ' ~ m.zone ~ ';' }}", "zone a;"),
            ("{{ m.list[0] | upper | quote }}", "\"P Q\""),
            ("{{ 'a ' ~ m.list | map('quote') | join(' ') }}", "a \"p q\""),
            ("{{ 'a ' ~ m.list | tojson }}", "a [\"p q\"]"),
            ("{{ 'a ' ~ m.list[0] | replace(' ', '_') }}", "a p_q"),
            ("{% with x = m.list[0] %}a {{ x | e }};{% endwith %}", "a p q;"),
            ("{% if m.list[0] == 'p q' %}yes {{ m.zone }};{% endif %}", "yes a;"),
            ("{% autoescape 'json' %}{{ m.zone }}{% endautoescape %}", "\"a\""),
        ] {
            assert_eq!(with_meta(source).as_deref(), Ok(text), "{source}");
        }
    }
}
