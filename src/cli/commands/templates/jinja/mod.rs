//! Renders a template with keys and services. This is the only module that uses minijinja.
//!
//! Invariant: stored text reaches the file only as data. Anything but a plain word is printed only if the template
//! says how to escape it. Otherwise a quote or a semicolon in it could inject directives.
//!
//! minijinja cannot track where a string came from, so the template is first rendered with the special characters in
//! stored text masked. Filters such as `quote` take the mask off. The real rendering may print such a character only in a
//! string that the masked one printed too, because then the template wrote it or asked for it.

mod data;
mod filters;
mod mask;

pub(super) use data::{KeyData, Lookup};

use crate::exit::CliError;
use data::Reader;
use filters::{add_strict_filters, add_unmasking_filters, convert_to_bool, require_defined, spell_as_json};
use mask::Mask;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Value;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, escape_formatter};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) enum Rendering {
    Done(Result<String, CliError>),
    /// The template needs these lookups too. It may need more once it has their results.
    Needs(BTreeSet<Lookup>),
}

/// If `services` is not empty, the template gets only those.
pub(super) fn render(name: &str, source: &str, data: &KeyData, services: &[String]) -> Rendering {
    let mask = Mask::new(data.values().flatten());
    let reader = Reader::new(data, services, None);
    let masked = (!mask.is_empty()).then(|| Reader::new(data, services, Some(&mask)).to_context());
    let rendered = render_as_data(name, source, mask, reader.to_context(), masked);
    let needed = reader.take_needed();
    if !needed.is_empty() {
        return Rendering::Needs(needed);
    }
    Rendering::Done(rendered.map_err(|error| {
        let line = error.line().map(|line| format!(":{line}")).unwrap_or_default();
        let detail = error.detail().map_or_else(|| error.kind().to_string(), str::to_owned);
        let key = reader.find_missing_key(&error).map(|key| format!(": the key {key:?} does not exist"));
        CliError::other(format!("{name}{line}: {detail}{}", key.unwrap_or_default()))
    }))
}

/// `masked` is `context` with the mask applied to all stored text, unless there is nothing to mask.
fn render_as_data(
    name: &str,
    source: &str,
    mask: Mask,
    context: Value,
    masked: Option<Value>,
) -> Result<String, Error> {
    let intended = masked.map(|masked| render_masked(source, masked, &mask)).transpose()?.unwrap_or_default();
    let mut environment = new_environment()?;
    add_strict_filters(&mut environment);
    environment.set_formatter(move |out, state, value| {
        require_defined(state, value)?;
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
    environment.render_named_str(name, source, context)
}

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
    Ok(environment)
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn render_with(source: &str, data: KeyData, services: &[String]) -> Result<String, String> {
        match render("t", source, &data, services) {
            Rendering::Done(rendered) => rendered.map_err(|error| error.message()),
            Rendering::Needs(needed) => panic!("{needed:?}"),
        }
    }

    fn render_with_test_instances(source: &str) -> Result<String, String> {
        let first = json!({"port": 80, "meta": {"zone": "a", "note": "x; } \"y\"\n", "list": ["p q"]}});
        let web = json!([first, {"port": 80, "meta": {"zone": "b"}}]);
        let data =
            [("web", web), ("api", json!([]))].map(|(name, list)| (Lookup::Service(name.to_owned()), Some(list)));
        render_with(source, data.into(), &["web", "api"].map(str::to_owned))
    }

    fn render_with_test_keys(source: &str) -> Result<String, String> {
        let app = json!({"db": {"port": 5432}, "hosts": "a b", "limits": {"cpu": 2, "ram": 4}});
        let data = [(Lookup::Config("app/".to_owned()), Some(app)), (Lookup::Key("proxy".to_owned()), None)];
        render_with(&format!("{{% set app = config('app/') %}}{source}"), data.into(), &[])
    }

    #[test]
    fn missing_key_is_an_error_wherever_it_would_be_written() {
        for expression in [
            "app.db.host",
            "{'host': app.db.host} | tojson",
            "[app.db.host, app.db.port] | join(':')",
            "':'.join([app.db.host])",
            "[[app.db.host]]",
            "[app.db.host] | string",
            "app.db.host | e",
            "app.db.host | quote",
            "app.db['host'] | safe",
            "[app.db.host, 1] | sum",
            "[app.db] | map(attribute='host') | join",
        ] {
            let error = render_with_test_keys(&format!("{{{{ {expression} }}}}")).unwrap_err();
            assert!(error.contains("the key \"app/db/host\" does not exist"), "{expression}: {error}");
        }
    }

    #[test]
    fn everyday_jinja_works() {
        for (source, text) in [
            ("{% for name, value in app.limits.items() %}{{ name }}={{ value }};{% endfor %}", "cpu=2;ram=4;"),
            ("{% for name in app.limits %}{{ name }}{% break %}{% endfor %}", "cpu"),
            (
                "{% macro line(h) %}server {{ h }};{% endmacro %}{% for h in app.hosts.split(' ') %}{{ line(h) }}{% endfor %}",
                "server a;server b;",
            ),
            ("{{ app.hosts | split | join(', ') }}", "a, b"),
            ("{{ key('proxy', none) is none }}", "true"),
            ("{{ app.db.host | default('h') }}{{ app.db.get('host', 'i') }}{% if app.db.host %}j{% endif %}", "hi"),
            ("{{ [app.db.host, app.db.port] | select('defined') | join }}{{ ('x' if false) | e }}", "5432"),
        ] {
            assert_eq!(render_with_test_keys(source).as_deref(), Ok(text), "{source}");
        }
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
    fn service_without_instances_is_an_empty_list() {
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
            "{{ m.note.upper() }}",
            "{{ m.note.split(' ')[0] }}",
            "{{ ','.join(m.list) }}",
            "{% macro show(x) %}{{ x }}{% endmacro %}{{ show(m.note) }}",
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
