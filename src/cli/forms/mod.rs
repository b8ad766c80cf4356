//! Converts files in other formats into the NDJSON lines that an import sends.
//!
//! The output of `export` is streamed unchanged. Every other format is read whole and converted here, so that nothing
//! is sent from a file with an error in it.

mod converted;
mod json;
mod lines;
mod shape;
mod source;
mod toml;
mod tree;
mod yaml;

pub(super) use converted::{Converted, FILE_BYTES_MAX, Pair};
pub(super) use shape::{Form, detect_by_content, detect_by_file_name, is_ndjson};

use std::collections::BTreeMap;

/// Decodes a file's text, using its byte-order mark to detect the encoding.
pub(super) fn decode_text(bytes: Vec<u8>, form: Option<Form>) -> Result<String, String> {
    let units = |of: fn([u8; 2]) -> u16| {
        let units = bytes[2..].chunks(2).map(move |pair| of([pair[0], pair.get(1).copied().unwrap_or_default()]));
        char::decode_utf16(units)
            .collect::<Result<String, _>>()
            .map_err(|_| "it begins as UTF-16 and is none".to_owned())
    };
    match bytes[..] {
        [0xff, 0xfe, ..] => return units(u16::from_le_bytes),
        [0xfe, 0xff, ..] => return units(u16::from_be_bytes),
        _ => {}
    }
    match String::from_utf8(bytes) {
        Ok(text) => Ok(text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text)),
        // Java has long written properties files in ISO 8859-1.
        Err(error) if form == Some(Form::Properties) => {
            Ok(error.as_bytes().iter().map(|byte| char::from(*byte)).collect())
        }
        Err(error) => {
            let upto = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = source::count_newlines(upto) + 1;
            Err(format!("line {line} is not UTF-8: save the file in that encoding"))
        }
    }
}

/// Converts a whole text in any format except NDJSON, and rejects duplicate or overlong keys.
pub(super) fn convert(text: &str, form: Form, separator: &str) -> Result<Converted, String> {
    let converted = match form {
        Form::Ndjson => return Err("this is sent as it is".to_owned()),
        Form::Json => json::parse_tree(text)?.flatten(separator)?,
        Form::Yaml => yaml::convert(text, separator)?,
        Form::Toml => toml::parse_tree(text)?.flatten(separator)?,
        Form::Env => lines::parse_env(text)?,
        Form::Properties => lines::parse_properties(text, separator)?,
        Form::Consul => json::parse_consul_export(text)?,
        Form::Etcdctl => json::parse_etcdctl_output(text)?,
        Form::Entries => json::parse_entries(text)?,
    };
    let mut seen = BTreeMap::new();
    for Pair { key, line, .. } in &converted.pairs {
        tree::check_key_length(*line, key)?;
        if let Some(first) = seen.insert(key, line) {
            return Err(format!("line {line}: {} is given twice, also in line {first}", String::from_utf8_lossy(key)));
        }
    }
    Ok(converted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::render;
    use crate::env::{Clock as _, SystemClock};
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use std::path::Path;
    use std::time::Duration;

    pub(super) fn convert_to_strings(text: &str, form: Form) -> Vec<(String, String)> {
        let text_of = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        let pairs = convert(text, form, "/").unwrap().pairs;
        pairs.into_iter().map(|pair| (text_of(pair.key), text_of(pair.value))).collect()
    }

    pub(super) fn to_string_pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
        all.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn json_yaml_and_toml_flatten_to_the_same_keys() {
        let expected = to_string_pairs(&[
            ("db/host", "db1"),
            ("db/port", "5432"),
            ("db/ratio", "1.10"),
            ("on", "true"),
            ("tags", r#"["a",2]"#),
        ]);
        let json = r#"{"db": {"host": "db1", "port": 5432, "ratio": 1.10}, "on": true, "tags": [ "a",  2 ]}"#;
        let yaml = "db:\n  host: db1\n  port: 5432 # the usual\n  ratio: 1.10\non: true\ntags:\n- a\n- 2\n";
        let toml = "on = true\ntags = ['a', 2]\n[db]\nhost = \"db1\"\nport = 5432\nratio = 1.10\n";
        assert_eq!(convert_to_strings(json, Form::Json), expected);
        assert_eq!(convert_to_strings(yaml, Form::Yaml), expected);
        assert_eq!(convert_to_strings(&yaml.replace('\n', "\r\n"), Form::Yaml), expected);
        let mut from_toml = convert_to_strings(toml, Form::Toml);
        from_toml.sort();
        assert_eq!(from_toml, expected);
    }

    #[test]
    fn format_is_detected_from_the_file_name() {
        for (name, form) in [
            ("a.yml", Some(Form::Yaml)),
            ("A.TOML", Some(Form::Toml)),
            (".env", Some(Form::Env)),
            (".env.local", Some(Form::Env)),
            ("app.properties", Some(Form::Properties)),
            ("a.json", None),
            ("-", None),
        ] {
            assert_eq!(detect_by_file_name(Path::new(name)), form, "{name}");
        }
    }

    #[test]
    fn utf16_bom_and_latin1_files_are_decoded() {
        let utf16 = |of: fn(u16) -> [u8; 2]| "\u{feff}gr\u{fc}n\r\n".encode_utf16().flat_map(of).collect::<Vec<u8>>();
        assert_eq!(decode_text(utf16(u16::to_le_bytes), None).unwrap(), "gr\u{fc}n\r\n");
        assert_eq!(decode_text(utf16(u16::to_be_bytes), None).unwrap(), "gr\u{fc}n\r\n");
        assert_eq!(decode_text(b"\xef\xbb\xbfa".to_vec(), None).unwrap(), "a");
        assert_eq!(decode_text(b"a=\xfc".to_vec(), Some(Form::Properties)).unwrap(), "a=\u{fc}");
        assert!(decode_text(b"a\nb: \xfc".to_vec(), Some(Form::Yaml)).unwrap_err().contains("line 2"));
    }

    #[test]
    fn wide_objects_are_parsed_quickly() {
        let names: Vec<String> = (0..200_000).map(|at| format!("\"k{at:06}\": \"v\"")).collect();
        let text = format!("{{\n{}\n}}", names.join(",\n"));
        let clock = SystemClock::new();
        for form in [Form::Json, Form::Yaml] {
            assert_eq!(convert(&text, form, "/").unwrap().pairs.len(), names.len(), "{form:?}");
        }
        // Comparing each name with all others would take minutes.
        assert!(clock.monotonic() < Duration::from_secs(60), "{:?}", clock.monotonic());
    }

    #[test]
    fn paths_that_flatten_to_the_same_key_are_rejected() {
        let refusal = convert("{\"a/b\": 1, \"a\": {\"b\": 2}}", Form::Json, "/").unwrap_err();
        assert_eq!(refusal, "line 1: a/b is given twice, also in line 1");
        assert!(convert("{\"a/b\": 1, \"a\": {\"b\": 2}}", Form::Json, ".").is_ok());
    }

    #[test]
    fn ndjson_line_includes_all_fields() {
        let mut pair = Pair::new(1, "a", &b"\xff"[..]);
        assert_eq!(pair.to_ndjson(), "{\"key\":\"a\",\"value_base64\":\"/w==\"}\n");
        pair = Pair::new(1, "a", "[1]").with_field("content_type", Some("application/json"));
        assert_eq!(pair.to_ndjson(), "{\"content_type\":\"application/json\",\"key\":\"a\",\"value\":\"[1]\"}\n");
    }

    #[test]
    fn unsupported_content_is_reported_with_its_line() {
        let padding = "\n".repeat(300);
        for (form, text, note) in [
            (Form::Json, "{\n\"a\": null}", "null"),
            (Form::Yaml, "a: 1\nb: !vault x", "tag"),
            (Form::Yaml, "a: 1\nb: !Join [x]", "tag"),
            (Form::Env, "A='${X}'\nB=${A}", "variables"),
            (Form::Consul, "[\n{\"key\":\"a\",\"flags\":7,\"value\":\"\"}]", "flags"),
            (Form::Consul, "[\n{\"key\":\"a\",\"namespace\":\"b\",\"value\":\"\"}]", "namespace"),
            (Form::Etcdctl, "{\"kvs\":[\n{\"key\":\"YQ==\",\"lease\":5}]}", "lease"),
            (Form::Entries, "{\"items\":[],\n\"more\":true}", "incomplete"),
            (Form::Entries, "{\"items\":[],\n\"prefixes\":[\"a/\"]}", "incomplete"),
        ] {
            let notes: Vec<String> = convert(&(padding.clone() + text), form, "/").unwrap().format_notes().collect();
            assert!(
                matches!(&notes[..], [only] if only.starts_with("line 302: ") && only.contains(note)),
                "{text}: {notes:?}"
            );
        }
        for (form, text) in [
            (Form::Json, "{\"a\": {\"b\": 1,\n\"b\": 2}}"),
            (Form::Json, "{\"a\": {\n\"b\": \"\\ud800\"}}"),
            (Form::Json, &format!("{{\n\"{}\": {{\"b\": 1}}}}", "k".repeat(5000))),
            (Form::Yaml, "a: 1\nb: [!!binary /w==]"),
            (Form::Toml, "a.b = 1\n'a/b' = 2"),
            (Form::Env, "A=1\n=2"),
            (Form::Env, "A=1\nA=2"),
            (Form::Properties, "a=1\nb=\\ud800"),
            (Form::Properties, "a=1\nb=\\u+123"),
            (Form::Consul, "[\n{\"key\":\"a\",\"value\":\"*\"}]"),
            (Form::Entries, "[\n{\"key\":\"a\",\"size\":5}]"),
            (Form::Entries, "[\n{\"key\":\"a\",\"value\":\"\",\"ttl\":5}]"),
        ] {
            let refusal = convert(&(padding.clone() + text), form, "/").unwrap_err();
            assert!(refusal.starts_with("line 302: "), "{text}: {refusal}");
        }
    }

    /// Text that is rich in the characters and words that these formats give a meaning to.
    const TEXT: &str =
        "([ \t\r\n\x0c'\"\\\\#!$=:/~\u{85}\u{a0}\u{2028}\u{feff}]|\r\n|<<|---|null|[a-c0-9]|[^\\x00]){0,6}";

    fn any_bytes() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![8 => TEXT.prop_map(String::into_bytes), 2 => vec(any::<u8>(), 0..6), 1 => Just(vec![b'k'; 1100])]
    }

    fn assert_round_trip(form: Form, entries: impl IntoIterator<Item = (impl Into<Vec<u8>>, impl Into<Vec<u8>>)>) {
        let entries: Vec<render::Pair> = entries.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        let printed = match form {
            Form::Env => render::render_env(&entries, b""),
            Form::Properties => render::render_properties(&entries, b""),
            _ => render::render_yaml(&entries, b""),
        };
        let text = decode_text(printed.unwrap().into_bytes(), Some(form)).unwrap();
        let converted = convert(&text, form, "/").unwrap();
        assert_eq!(converted.format_notes().next(), None);
        let back: Vec<_> = converted.pairs.into_iter().map(|pair| (pair.key, pair.value)).collect();
        assert_eq!(back, entries, "{text:?}");
    }

    // The JSON formats are written by members, so `tests/it/cli/round_trips.rs` covers them.
    proptest! {
        #[test]
        fn printed_yaml_comes_back(entries in btree_map(any_bytes(), any_bytes(), 0..8)) {
            assert_round_trip(Form::Yaml, entries);
        }

        #[test]
        fn printed_env_comes_back(entries in btree_map("[A-Z_][A-Z0-9_]{0,5}", TEXT, 0..8)) {
            assert_round_trip(Form::Env, entries);
        }

        #[test]
        fn printed_properties_come_back(entries in btree_map(TEXT.prop_map(|key| key.replace('.', "/")), TEXT, 0..8)) {
            assert_round_trip(Form::Properties, entries);
        }
    }
}
