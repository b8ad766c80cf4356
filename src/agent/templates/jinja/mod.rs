//! Renders a template with keys and services. This is the only module that uses minijinja.
//!
//! Invariant: stored text reaches the file only as data. Anything but a plain word is printed only if the template
//! says how to escape it. Otherwise a quote or a semicolon in it could inject directives.
//!
//! minijinja cannot track where a string came from. So if the template prints a special character that stored text has
//! too, it is rendered again with those characters masked in stored text. Filters such as `quote` take the mask off.
//! The string is allowed only if the masked rendering prints it too, because then the template wrote it or asked for
//! it. `Pass::Check` looks for missing keys, and for `quote` inside the file's own quotes.

mod compare;
mod data;
mod filters;
mod mask;
mod missing;
mod nesting;
mod odd;
mod operators;
mod quote;
#[cfg(test)]
mod rule_tests;
mod stored;

pub(super) use data::{KeyData, Lookup};
pub(super) use odd::{Blame, OddInstance, find_odd_instances};

use data::{OPTIONAL_KEY_ADVICE, Reader};
use filters::add_filters;
use mask::Mask;
use minijinja::syntax::SyntaxConfig;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, escape_formatter};
use missing::require_defined;
use operators::{add_operand_filters, run_template};
use parking_lot::Mutex;
use quote::Syntax;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use stored::prepare_output;
use tenure_shell::exit::CliError;

pub(super) enum Rendering {
    Done(String),
    Failed(CliError),
    /// The template needs these lookups too. It may need more once it has their results.
    Needs(BTreeSet<Lookup>),
}

/// How one run of a template has ended.
struct Attempt {
    rendering: Rendering,
    /// Whether it failed in a way that no value of a label explains, such as a mistyped name or a missing key.
    is_template_at_fault: bool,
}

/// Why a template is being run.
#[derive(Clone, Copy, PartialEq)]
enum Pass {
    /// To get its text. Only minijinja refuses undefined values, and comparisons take them.
    Write,
    /// To find a missing key wherever it is used, and where the results of `quote` end up.
    Check,
}

/// If `services` is not empty, the template gets only those. `output` is the file that will be written.
pub(super) fn render(
    name: &str,
    source: &str,
    data: &KeyData,
    services: &[String],
    output: Option<&Path>,
) -> Rendering {
    attempt(&Input { name, source, data, services, syntax: Syntax::from_file_names(output, Path::new(name)) }).rendering
}

fn attempt(input: &Input<'_>) -> Attempt {
    let Input { data, services, .. } = *input;
    let reader = Reader::new(data, services, Pass::Write, None);
    // In a script, `URL=a&b` runs `b`.
    let mask = Mask::new(data.values().flatten(), if input.syntax == Syntax::Shell { "&" } else { "" });
    let suspects = Arc::new(Mutex::new(BTreeSet::new()));
    let recorder = Arc::clone(&suspects);
    let mut rendered = input.write(&reader, &mask, move |text| {
        recorder.lock().insert(text);
        true
    });
    let needed = reader.take_needed();
    if !needed.is_empty() {
        return Attempt { rendering: Rendering::Needs(needed), is_template_at_fault: false };
    }
    let suspects = std::mem::take(&mut *suspects.lock());
    let intended = if suspects.is_empty() { Ok(BTreeSet::new()) } else { input.render_masked(&mask) };
    if !intended.as_ref().is_ok_and(|intended| intended.is_superset(&suspects)) {
        // Render again with the guard on, so that the error has a line number.
        rendered = intended.and_then(|intended| input.write(&reader, &mask, move |text| intended.contains(&text)));
    }
    let checker = Reader::new(data, services, Pass::Check, None);
    // An undefined value without a name, as from `[] | first`, counts only if a key is missing.
    let is_missing_key = |error: &Error| error.detail().is_some() || checker.find_missing_key(error).is_some();
    let checked = input.check(&checker);
    if let Some(line) = checked.as_ref().ok().and_then(|output| nesting::find_nested_quote(output, input.syntax)) {
        let problem = format!(
            "{}: line {line} of the output has `| quote` inside the file's own quotes, a comment or a here-document, \
             where it does not protect the value: remove your quotes, or quote the whole text, as in `(\"a=\" ~ value) | quote`",
            input.name
        );
        return Attempt { rendering: Rendering::Failed(CliError::other(problem)), is_template_at_fault: true };
    }
    let missing = checked.err().filter(is_missing_key);
    let is_template_at_fault =
        missing.as_ref().is_some_and(is_wrong_name) || rendered.as_ref().is_err_and(is_wrong_call);
    let rendering = match (rendered, missing) {
        (Ok(text), None) => Rendering::Done(text),
        (Ok(_), Some(error)) => input.describe_failure(&error, &checker),
        // A missing key may be the cause of the other error.
        (Err(_), Some(error)) if error.detail().is_some() && checker.find_missing_key(&error).is_some() => {
            input.describe_failure(&error, &checker)
        }
        (Err(error), _) => input.describe_failure(&error, &reader),
    };
    Attempt { rendering, is_template_at_fault }
}

/// Takes an error of `Pass::Check`, in which a missing label is none. A label can still lack a member, or be an index.
fn is_wrong_name(error: &Error) -> bool {
    let may_use_label = |detail: &str| detail.contains(".meta") || detail.contains("[...]");
    error.kind() == ErrorKind::UndefinedError && !error.detail().is_some_and(may_use_label)
}

fn is_wrong_call(error: &Error) -> bool {
    use ErrorKind::{MissingArgument, SyntaxError, TooManyArguments, UnknownFilter, UnknownFunction, UnknownTest};
    matches!(
        error.kind(),
        SyntaxError | UnknownFilter | UnknownFunction | UnknownTest | TooManyArguments | MissingArgument
    ) || error.detail().is_some_and(|detail| detail.ends_with(OPTIONAL_KEY_ADVICE))
}

struct Input<'a> {
    name: &'a str,
    source: &'a str,
    data: &'a KeyData,
    services: &'a [String],
    syntax: Syntax,
}

impl Input<'_> {
    fn check(&self, reader: &Arc<Reader>) -> Result<String, Error> {
        let mut environment = new_environment(Pass::Check, None, self.syntax)?;
        environment.set_formatter(|out, state, value| {
            require_defined(state, value)?;
            let value = &prepare_output(state, value)?;
            escape_formatter(out, state, value)
        });
        run_template(&environment, self.source, reader.to_context())
    }

    /// `allows` is asked about each string with special characters that is printed without escaping.
    fn write(
        &self,
        reader: &Arc<Reader>,
        mask: &Mask,
        allows: impl Fn(String) -> bool + Send + Sync + 'static,
    ) -> Result<String, Error> {
        let (mut environment, mask) = (new_environment(Pass::Write, None, self.syntax)?, mask.clone());
        environment.set_formatter(move |out, state, value| {
            let value = &prepare_output(state, value)?;
            let text = value.to_string();
            let is_escaped = value.is_safe() || !matches!(state.auto_escape(), AutoEscape::None);
            if !is_escaped && mask.has_special_chars(&text) && !allows(text) {
                // The text may be made from a secret, so it is not quoted.
                let problem = "a value needs quoting: add `| quote` or, for JSON, `| tojson`, and remove your own quotes \
                               around it. `| safe` inserts it unchanged";
                return Err(Error::new(ErrorKind::InvalidOperation, problem));
            }
            escape_formatter(out, state, value)
        });
        run_template(&environment, self.source, reader.to_context())
    }

    /// Renders with masked text, and returns the strings that the template's expressions printed.
    fn render_masked(&self, mask: &Mask) -> Result<BTreeSet<String>, Error> {
        let mut environment = new_environment(Pass::Write, Some(mask), self.syntax)?;
        let printed = Arc::new(Mutex::new(BTreeSet::new()));
        let recorder = Arc::clone(&printed);
        environment.set_formatter(move |out, state, value| {
            let value = &prepare_output(state, value)?;
            recorder.lock().insert(value.to_string());
            escape_formatter(out, state, value)
        });
        let reader = Reader::new(self.data, self.services, Pass::Write, Some(mask));
        // The real rendering reports errors. One that only happens here just leaves fewer strings allowed.
        run_template(&environment, self.source, reader.to_context()).ok();
        Ok(std::mem::take(&mut printed.lock()))
    }

    fn describe_failure(&self, error: &Error, reader: &Reader) -> Rendering {
        let line = error.line().map(|line| format!(":{line}")).unwrap_or_default();
        let detail = error.detail().map_or_else(|| error.kind().to_string(), str::to_owned);
        // minijinja quotes the operands. A secret's number may be spelled differently, and would not be masked.
        let is_arithmetic = detail.starts_with("unable to calculate");
        let detail = if is_arithmetic { "a calculation overflows or divides by zero" } else { &detail };
        let key = reader.find_missing_key(error).map(|key| format!(": the key {key:?} does not exist"));
        Rendering::Failed(CliError::other(format!("{}{line}: {detail}{}", self.name, key.unwrap_or_default())))
    }
}

fn new_environment<'a>(pass: Pass, mask: Option<&Mask>, syntax: Syntax) -> Result<Environment<'a>, Error> {
    let mut environment = Environment::new();
    environment
        .set_syntax(SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true).build()?);
    // Without this, an error does not say which name is undefined.
    environment.set_debug(true);
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    add_filters(&mut environment, pass, mask, syntax);
    add_operand_filters(&mut environment, pass, mask);
    Ok(environment)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn render_with(source: &str, data: KeyData, services: &[String]) -> Result<String, String> {
        match render("t", source, &data, services, None) {
            Rendering::Done(text) => Ok(text),
            Rendering::Failed(error) => Err(error.message()),
            Rendering::Needs(needed) => panic!("{needed:?}"),
        }
    }

    #[test]
    fn truth_of_off_or_no_is_refused() {
        let data = KeyData::from([(Lookup::Config("a/".to_owned()), Some(json!({"x": "Off", "y": "no", "z": "on"})))]);
        let evaluate = |body: &str| render_with(&format!("{{% set a = config('a/') %}}{body}"), data.clone(), &[]);
        for body in [
            "{% if a.x %}{% endif %}",
            "{{ not a.y }}",
            "{{ a.x or 1 }}",
            "{{ a.y and 1 }}",
            "{{ a.x | default(1, true) }}",
            "{{ [a.z, a.x] | select | join }}",
            "{{ [a] | rejectattr('y') | list | length }}",
        ] {
            assert!(
                evaluate(body).is_err_and(|error| error.starts_with("t:1: ") && error.contains("`| bool`")),
                "{body}"
            );
        }
        let allowed = "{{ a.x | bool }} {{ a.y == 'no' }} {{ a.z and a.x }} {{ a.y | default(1) }}";
        assert_eq!(evaluate(allowed).as_deref(), Ok("false true Off no"));
    }

    #[test]
    fn ampersand_needs_quoting_only_in_a_shell_script() {
        let data = KeyData::from([(Lookup::Key("url".to_owned()), Some(json!("a?b=1&reboot")))]);
        let is_done = |name, source| matches!(render(name, source, &data, &[], None), Rendering::Done(_));
        assert!(is_done("t.conf", "{{ key('url') }}") && is_done("t.sh", "{{ key('url') | quote }}"));
        assert!(!is_done("t.sh", "{{ key('url') }}"));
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
            "app.db.host[:7]",
            "app.hosts[:app.db.host] | safe",
            "app.db.host == 'h'",
            "'a' ~ [app.db.host]",
            "[app.db.host] | upper",
            "[app.db.host] | map('indent') | join",
            "'a' | indent(width=app.db.host)",
            "[app.db] | join(attribute='host')",
            "[app.db] | sum('host')",
            "app.db.host | quote",
            "app.db['host'] | safe",
            "[app.db.host, 1] | sum",
            "[app.db] | map(attribute='host') | join",
        ] {
            let error = render_with_test_keys(&format!("{{{{ {expression} }}}}")).unwrap_err();
            assert!(error.contains("the key \"app/db/host\" does not exist"), "{expression}: {error}");
        }
    }

    /// `i` has no labels. The note makes the masked rendering run too.
    fn evaluate(expression: &str) -> Result<String, String> {
        let app =
            json!({"on": true, "proxy": null, "rows": [{"n": 2, "on": true}, {"n": 1, "on": false}], "note": "a b"});
        let web = json!([{"port": 80, "meta": {}}, {"port": 81, "meta": {"zone": "a"}}]);
        let data = [(Lookup::Config("app/".to_owned()), Some(app)), (Lookup::Service("web".to_owned()), Some(web))];
        let names = "{% set app = config('app/') %}{% set rows = app.rows %}{% set i = services.web[0] %}";
        render_with(&format!("{names}{{{{ {expression} }}}}"), data.into(), &[])
    }

    /// A filter with its arguments; what it makes of `true`, as JSON, or nothing if it refuses that; and a call with
    /// keyword arguments, if it takes any.
    const FILTER_CASES: &[(&str, &str, &str)] = &[
        ("abs", "", ""),
        ("attr('n')", "null", ""),
        ("batch(2)", "", ""),
        ("bool", "true", ""),
        ("capitalize", "'True'", ""),
        ("chain([1])", "", ""),
        ("count", "", ""),
        ("d(1)", "true", ""),
        ("default(1)", "true", ""),
        ("dictsort", "", "rows[0] | dictsort(reverse=true)"),
        ("e", "'true'", ""),
        ("escape", "'true'", ""),
        ("first", "", ""),
        ("float", "1.0", "'x' | float(default=2)"),
        ("format", "'true'", "'%(a)s' | format(a=443)"),
        ("groupby('n')", "", "rows | groupby(attribute='m', default=0)"),
        ("indent(2)", "'true'", "'a' | indent(width=2, first=true)"),
        ("int", "1", "'ff' | int(base=16)"),
        ("items", "", ""),
        ("join", "", "rows | join(d=' ', attribute='n')"),
        ("last", "", ""),
        ("length", "", ""),
        ("lines", "['true']", ""),
        ("list", "", ""),
        ("lower", "'true'", ""),
        ("map('int')", "", "rows | map(attribute='m', default=true)"),
        ("max", "", "rows | max(attribute='n')"),
        ("min", "", "rows | min(attribute='n')"),
        ("pprint", "'True'", ""),
        ("quote", r"'\'true\''", ""),
        ("reject", "", ""),
        ("rejectattr('n')", "", ""),
        ("replace('e', 'E')", "'truE'", "'aa' | replace('a', 'b', count=1)"),
        ("reverse", "", ""),
        ("round", "", "1.26 | round(precision=1, method='floor')"),
        ("safe", "'true'", ""),
        ("select", "", ""),
        ("selectattr('n')", "", ""),
        ("slice(2)", "", ""),
        ("sort", "", "rows | sort(attribute='n', reverse=false)"),
        ("split", "['true']", ""),
        ("string", "'true'", ""),
        ("sum", "", "rows | sum(attribute='n', start=4)"),
        ("title", "'True'", ""),
        ("tojson", "'true'", "rows | tojson(indent=2)"),
        ("trim", "'true'", ""),
        ("unique", "", "['a', 'A'] | unique(case_sensitive=true)"),
        ("upper", "'TRUE'", ""),
        ("zip([1])", "", ""),
    ];

    fn strip_arguments(call: &str) -> &str {
        call.split('(').next().unwrap()
    }

    #[test]
    fn every_filter_has_a_test_case() {
        let with_cases = FILTER_CASES.iter().map(|(call, ..)| strip_arguments(call).to_owned());
        assert_eq!(rule_tests::list_builtins("filters"), with_cases.collect());
    }

    #[test]
    fn every_filter_refuses_a_missing_key_unless_it_gives_a_default() {
        for (call, ..) in FILTER_CASES {
            let result = evaluate(&format!("(app.gone | {call}) is defined"));
            let is_refused = result.as_ref().is_err_and(|error| error.contains("\"app/gone\" does not exist"));
            assert_eq!(is_refused, !["bool", "d", "default"].contains(&strip_arguments(call)), "{call}: {result:?}");
        }
    }

    #[test]
    fn every_filter_has_a_known_result_for_a_boolean() {
        for (call, json, _) in FILTER_CASES {
            let result = evaluate(&format!("app.on | {call} | tojson"));
            assert_eq!(result.unwrap_or_default(), json.replace('\'', "\""), "{call}");
        }
    }

    #[test]
    fn every_filter_takes_keyword_arguments_and_missing_labels_as_minijinja_does() {
        let mut plain = Environment::new();
        plain.set_undefined_behavior(UndefinedBehavior::SemiStrict);
        let names =
            format!("{{% set i = dict(meta=dict()) %}}{{% set rows = {} %}}", evaluate("rows | tojson").unwrap());
        let compare = |expression: &str| {
            // The space is allowed only if the masked rendering gets the same text.
            let expression = format!("' ' ~ {expression} | tojson");
            let expected = plain.render_str(&format!("{names}{{{{ {expression} }}}}"), ()).ok();
            assert_eq!(evaluate(&expression).ok(), expected, "{expression}");
            expected
        };
        for (call, _, with_keywords) in FILTER_CASES {
            assert!(with_keywords.is_empty() || compare(with_keywords).is_some(), "{call}");
            compare(&format!("['a'] | {}(unknown=1)", strip_arguments(call)));
            compare(&format!("i.meta.zone | {call}"));
        }
    }

    #[test]
    fn labels_are_optional_but_are_not_printed_without_a_default() {
        for (expression, text) in [
            ("[i.meta.zone, i.node, services.web[2]] | tojson", "[null, null, null]"),
            ("[i.meta.zone == 'a', i.meta.zone != 'a', 1 < i.meta.n < 3] | join(',')", "false,true,false"),
            ("i.meta.zone in ['a'] or 'a' in i.meta.tags", "false"),
            ("app.gone if 'zone' in i.meta or 'zone' is in(i.meta) else i.meta.get('n', 1) + 1", "2"),
            ("i.meta.items() | list | length", "0"),
            ("services.web | map(attribute='meta.zone') | unique | tojson", r#"[null, "a"]"#),
            ("services.web | join(',', attribute='meta.zone')", ",a"),
            ("(services.web | groupby('meta.zone'))[0].grouper | tojson", "null"),
        ] {
            assert_eq!(evaluate(expression).as_deref(), Ok(text), "{expression}");
        }
        for (expression, name) in
            [("i.meta.zone", "i.meta.zone"), ("i.prot == 1", "i.prot"), ("[app.gone, i.meta.zone] | join", "app/gone")]
        {
            assert!(evaluate(expression).unwrap_err().contains(name), "{expression}");
        }
        let optional_field = "{{ [{'z': 1}, {}] | map(attribute='z') | list | tojson }}";
        assert_eq!(render_with_test_keys(optional_field).as_deref(), Ok("[1, null]"));
        assert_eq!(render_with_test_instances("{{ services.api | first | tojson }}").as_deref(), Ok("null"));
    }

    #[test]
    fn booleans_are_lower_case_within_a_text() {
        for expression in [
            "app.on ~ ' ' ~ rows[1].on",
            "rows | join(' ', attribute='on')",
            "' '.join([app.on, false])",
            "'%s %s' | format(app.on, false)",
            "'%(a)s false' | format(a=app.on)",
            "'x false' | replace('x', app.on)",
        ] {
            assert_eq!(evaluate(expression).as_deref(), Ok("true false"), "{expression}");
        }
        assert_eq!(evaluate("'%d' | format(app.on) ~ app.proxy ~ app.proxy | title").as_deref(), Ok("1nullNone"));
    }

    #[test]
    fn text_is_ordered_against_a_number_as_a_number() {
        for (expression, text) in [
            (
                "['3' | e > 5, 5 > '3' | e, '0' | e > 0, ' 10' | e >= 9.5, 1 < '2.5' | e < 3, '3' | e > '10'] | join(',')",
                "false,true,false,true,true,true",
            ),
            (
                "['3' is gt(5), '3' is lessthan(5), '5' == 5, i.meta.weight is gt(0)] | join(',')",
                "false,true,false,false",
            ),
            ("[{'n': '0'}, {'n': '7'}, {}] | selectattr('n', '>', 0) | map(attribute='n') | join", "7"),
        ] {
            assert_eq!(evaluate(expression).as_deref(), Ok(text), "{expression}");
        }
        assert!(evaluate("app.note > 5").unwrap_err().contains("not a number"));
        assert!(evaluate("['10', 50] | max").unwrap_err().contains("`| int`"));
        assert!(evaluate("app.gone is gt(5)").unwrap_err().contains("\"app/gone\" does not exist"));
    }

    #[test]
    fn service_is_in_services_if_a_loop_would_give_it() {
        let source =
            "{{ ['web' in services, 'api' in services, 'api' is in(services), 'api' not in services] | tojson }}";
        let data =
            [("web", json!([{}])), ("api", json!([]))].map(|(name, it)| (Lookup::Service(name.into()), Some(it)));
        assert_eq!(render_with(source, data.into(), &[]).as_deref(), Ok("[true, false, false, true]"));
        assert_eq!(
            render_with_test_instances("{{ 'api' in services }} {{ 'db' in services }}").as_deref(),
            Ok("true false")
        );
    }

    #[test]
    fn stored_file_is_text_and_has_its_settings() {
        let text = "tls: true\nnote: a;b\n";
        let with_file = |source: &str| {
            let data = [
                (Lookup::Config("app/".into()), json!({"a.yaml": text, "bad.yaml": "["})),
                (
                    Lookup::StoredFile("app/a.yaml".into()),
                    json!({"text": text, "settings": {"tls": true, "note": "a;b"}}),
                ),
                (Lookup::StoredFile("app/bad.yaml".into()), json!({"text": "[", "settings": null})),
            ];
            let source = format!("{{% set c = config('app/')['a.yaml'] %}}{source}");
            render_with(&source, data.map(|(lookup, json)| (lookup, Some(json))).into(), &[])
        };
        for (source, expected) in [
            ("{{ c | safe }}", text),
            ("{{ c.tls }} {{ c['tls'] }} {{ c[0] }} {{ c.get('x', 1) }} {{ c.items() | length }}", "true true t 1 2"),
            ("{% macro m(x) %}{{ x.note | quote }}{% endmacro %}{{ m(c) }}", "\"a;b\""),
        ] {
            assert_eq!(with_file(source).as_deref(), Ok(expected), "{source}");
        }
        for (source, problem) in [
            ("{{ c.note }}", "needs quoting"),
            ("{{ c.pool }}", "\"app/a.yaml/pool\" does not exist"),
            ("{% if config('app/')['bad.yaml'].tls %}{% endif %}", "app/bad.yaml is not valid"),
        ] {
            assert!(with_file(source).is_err_and(|error| error.contains(problem)), "{:?}", with_file(source));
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
            ("{% autoescape 'json' %}{{ (m.zone == 'a') ~ ',' | safe }}{% endautoescape %}", "true,"),
            ("{% autoescape 'json' %}{{ m.zone }}{% endautoescape %}", "\"a\""),
        ] {
            assert_eq!(with_meta(source).as_deref(), Ok(text), "{source}");
        }
    }
}
