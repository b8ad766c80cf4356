//! Fuzzes the query parser. What it accepts must decode as `form_urlencoded` decodes it, and an integer must have the
//! value that Rust reads from the same text. It includes the parser's source file, and stands in for the rest of `api`.

#![no_main]

#[path = "../../src/server/api/rest/codec"]
mod rest {
    #[expect(dead_code, reason = "only the parser is called")]
    pub(crate) mod query;

    pub(crate) fn has_single_param(raw: &str, name: &str) -> bool {
        query::Query::parse_single_param(Some(raw), name).is_ok_and(|query| query.contains(name))
    }
}

mod errors {
    pub(crate) mod problem {
        #[derive(Debug)]
        pub(crate) struct Problem;

        impl Problem {
            pub(crate) fn invalid_parameter(_name: &str, _detail: impl Into<String>) -> Self {
                Self
            }

            pub(crate) fn with_hint(self, _hint: String) -> Self {
                self
            }

            pub(crate) fn with_string_field(self, _name: &str, _value: &str) -> Self {
                self
            }
        }
    }
}

use rest::query::{AllowedParams, Query, parse_duration, parse_integer, parse_namespace_param};

const NAMES: &[&str] = &["a", "n", "ns", "prefix", "limit", "timeout"];

fn check_numbers(text: &str) {
    if let Some(number) = parse_integer::<i64>(text) {
        assert_eq!(text.replace(' ', "+").parse(), Ok(number as f64), "{text}");
    }
    if let Some(duration) = parse_duration(text) {
        assert!(u64::try_from(duration.as_millis()).is_ok(), "{text}");
    }
}

libfuzzer_sys::fuzz_target!(|raw: &str| {
    check_numbers(raw);
    let namespace = parse_namespace_param(Some(raw));
    let has_limit = rest::has_single_param(raw, "limit");
    let Ok(query) = Query::parse_with_extra_names(Some(raw), &AllowedParams { allowed: &[NAMES] }, &[], &["a"]) else {
        return;
    };
    // The guard reads `ns` before the handler reads the rest, so the two must agree.
    let named = query.get_string("ns").ok().filter(|name| *name != Some(""));
    assert_eq!(namespace.as_ref().ok().map(Option::as_deref), named);
    assert_eq!(has_limit, query.contains("limit"));
    let theirs: Vec<_> = form_urlencoded::parse(raw.as_bytes()).collect();
    assert!(theirs.iter().all(|(name, _)| query.contains(name)));
    for name in NAMES {
        let ours: Vec<_> = query.get_all(name).map(String::from_utf8_lossy).collect();
        assert!(ours.iter().eq(theirs.iter().filter(|(found, _)| found == name).map(|(_, value)| value)));
        ours.iter().for_each(|value| check_numbers(value));
        let _verdicts = (query.get_flag(name), query.get_revision(name), query.get_positive_int(name));
    }
    assert!(query.canonical_pairs().is_sorted());
});
