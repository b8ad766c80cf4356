//! Converts files in other formats into the NDJSON lines that an import sends.
//!
//! The output of `export` is streamed unchanged. Every other format is read whole and converted here, so that nothing
//! is sent from a file with an error in it.

mod ciphertext;
mod converted;
mod detect;
mod documents;
mod encoding;
mod env;
pub mod export_marks;
pub mod indexed;
mod ini;
mod json;
mod line_numbers;
pub mod manifest;
pub mod nested;
pub mod numbers;
pub mod prefix_schema;
mod profiles;
mod properties;
pub mod render;
mod toml;
mod tree;
mod yaml;

pub use ciphertext::{reject_ciphertext, reject_file_with_ciphertext};
pub use converted::{Converted, FILE_BYTES_MAX, Pair};
pub use detect::{Form, detect_by_content, detect_by_file_name, is_ndjson};
pub use documents::{Documents, Layout, strip_list_index};
pub use encoding::{decode_text, parse_encoding};

use std::collections::BTreeMap;

/// Converts a whole text in any format except NDJSON, and rejects duplicate or overlong keys.
pub fn convert(text: &str, form: Form, layout: Layout<'_>) -> Result<Converted, String> {
    let mut converted = convert_any(text, form, layout)?;
    match converted.unknown_profiles.take().and_then(|unknown| unknown.into_values().next()) {
        Some(problem) => Err(problem),
        None => Ok(converted),
    }
}

/// Like `convert`, for one of an apply's files. It may lack a profile, and its nulls are kept.
pub fn convert_layer(text: &str, form: Form, layout: Layout<'_>) -> Result<Converted, String> {
    let mut converted = convert_any(text, form, layout)?;
    converted.notes.remove(converted::NULL_NOTE);
    Ok(converted)
}

/// The line-based formats would take git's markers for names, or for a value that goes on.
fn reject_conflict_markers(text: &str) -> Result<(), String> {
    let is_marker = |line: &str| matches!(line.split(' ').next(), Some("<<<<<<<" | "|||||||" | "=======" | ">>>>>>>"));
    match line_numbers::normalize_line_endings(text).lines().position(is_marker) {
        Some(at) => Err(format!("line {}: this is a conflict marker from git; finish the merge", at + 1)),
        None => Ok(()),
    }
}

fn convert_any(text: &str, form: Form, layout: Layout<'_>) -> Result<Converted, String> {
    let (separator, first_line) = (layout.separator, line_numbers::first_content_line(text));
    // Ansible Vault encrypts a file as a whole.
    if text.starts_with('$') {
        reject_ciphertext(text.as_bytes()).map_err(|why| format!("line 1: {why}"))?;
    }
    if matches!(form, Form::Env | Form::Ini | Form::Properties) {
        reject_conflict_markers(text)?;
    }
    let converted = match form {
        Form::Ndjson => return Err("NDJSON needs no conversion".to_owned()),
        Form::Json => match json::comments::blank_comments(text) {
            json if json.trim().is_empty() => Converted::default(),
            json => tree::flatten(json::parse_tree(&json)?, first_line, separator)?,
        },
        Form::Yaml => yaml::convert(text, layout)?,
        Form::Toml => tree::flatten(toml::parse_tree(text)?, first_line, separator)?,
        Form::Env => env::parse_env(text)?.keep_last_values(),
        Form::Ini => ini::parse_ini(text, separator)?,
        Form::Properties => properties::parse_properties(text, layout)?,
        Form::Consul => json::parse_consul_export(text)?,
        Form::Etcdctl => json::parse_etcdctl_output(text)?,
        Form::Entries => json::parse_entries(text)?,
    };
    let mut seen = BTreeMap::new();
    for pair in &converted.pairs {
        // An export has what a store had, which may be a longer key from etcd's API, or ciphertext.
        if !form.is_export() {
            tree::check_key_length(pair.line, &pair.key)?;
            pair.check_is_decrypted()?;
        }
        pair.check_is_new(seen.insert(&pair.key, pair.line))?;
    }
    Ok(converted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::render;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use std::collections::BTreeSet;
    use std::path::Path;
    use std::time::Duration;
    use tenure_env::{Clock as _, SystemClock};

    pub(super) const SLASHES: Layout<'static> = Layout { separator: "/", profiles: &[], documents: None };

    pub(super) fn convert_to_strings(text: &str, form: Form) -> Vec<(String, String)> {
        let text_of = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        let pairs = convert(text, form, SLASHES).unwrap().pairs;
        pairs.into_iter().map(|pair| (text_of(pair.key), text_of(pair.value))).collect()
    }

    fn decode_text(bytes: Vec<u8>, form: Option<Form>) -> Result<String, String> {
        encoding::decode_text(&bytes, form, None, drop)
    }

    pub(super) fn list_noted_lines(text: &str, form: Form) -> Vec<usize> {
        let lines: BTreeSet<usize> = convert(text, form, SLASHES).unwrap().notes.into_values().flatten().collect();
        lines.into_iter().collect()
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
    fn last_value_of_a_repeated_name_wins_with_a_note_if_it_differs() {
        for form in [Form::Env, Form::Properties, Form::Ini] {
            let text = "A=1\nB=2\nB=2\nA=3\n";
            assert_eq!(convert_to_strings(text, form), to_string_pairs(&[("A", "3"), ("B", "2")]));
            assert_eq!(list_noted_lines(text, form), [4]);
        }
    }

    #[test]
    fn booleans_and_numbers_keep_their_type_in_a_list() {
        let text = "a: False\nb: [False, TRUE, 'True', no, +1, -.50, 2., 0x1F, 0o17, 007, ., +-1, {True: x}]";
        let list = r#"[false,true,"True","no",1,-0.50,2.0,31,15,"007",".","+-1",{"True":"x"}]"#;
        assert_eq!(convert_to_strings(text, Form::Yaml), to_string_pairs(&[("a", "False"), ("b", list)]));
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
    fn line_ends_encodings_and_empty_rows_change_neither_values_nor_lines() {
        let encoders: [fn(&str) -> Vec<u8>; 4] = [
            |text| text.as_bytes().to_vec(),
            |text| format!("\u{feff}{text}").into_bytes(),
            |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
            |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ];
        let expected = to_string_pairs(&[("a", "it's"), ("b", "gr\u{fc}n\\")]);
        for (form, rows, wrong_row) in [
            (Form::Env, &[r"a='it\'s'", "# don't", "b: 'gr\u{fc}n\\'"][..], "c d"),
            (Form::Properties, &["a=it's", "! no", "b: gr\u{fc}n\\\\"], r"c=\u12"),
            (Form::Yaml, &["a: it's", "---", "spring.profiles: x", "a: 1", "---", "b: gr\u{fc}n\\"], "b: 2"),
        ] {
            for (end, encode) in ["\n", "\r\n", "\r"].into_iter().flat_map(|end| encoders.map(|encode| (end, encode))) {
                for (gap, lines_per_row) in [(end.to_owned(), 1), (format!("{end}{end}  {end}"), 3)] {
                    let decode = |text: &str| decode_text(encode(text), Some(form)).unwrap();
                    let text = rows.join(&gap);
                    assert_eq!(convert_to_strings(&decode(&text), form), expected, "{text:?}");
                    assert_eq!(convert_to_strings(&decode(&format!("{gap}{text}{gap}")), form), expected, "{text:?}");
                    let refusal = convert(&decode(&format!("{text}{gap}{wrong_row}")), form, SLASHES).unwrap_err();
                    let line = rows.len() * lines_per_row + 1;
                    assert!(refusal.starts_with(&format!("line {line}: ")), "{text:?}: {refusal}");
                }
            }
        }
    }

    #[test]
    fn syntax_errors_start_with_their_line_in_every_form() {
        for (form, text) in [
            (Form::Json, "{\n\"a\" 1}"),
            (Form::Json, "\n[1]"),
            (Form::Yaml, "a: 1\nb: c: d"),
            (Form::Yaml, "a: 1\nb: *nowhere"),
            (Form::Yaml, "a: 1\n<<: 2\nb: 3"),
            (Form::Yaml, "# a list\n- a"),
            (Form::Toml, "a = 1\nb = ="),
            (Form::Toml, "a = 1\na = 2"),
            (Form::Consul, "\n{}"),
            (Form::Consul, "[\n{}]"),
            (Form::Etcdctl, "\n{}"),
            (Form::Etcdctl, "{\n,}"),
            (Form::Entries, "[\n,]"),
        ] {
            let refusal = convert(text, form, SLASHES).unwrap_err();
            assert!(refusal.starts_with("line 2: "), "{text}: {refusal}");
        }
        for text in ["{\n,}", "[\n1]", "\n[{\"key\":\"a\",\"value\":\"5432\"}]", "\n{\"key\":\"a\",\"vaule\":\"1\"}"] {
            assert!(detect_by_content(text).unwrap_err().starts_with("line 2: "), "{text}");
        }
        assert!(decode_text(b"\xff\xfe\n\0\0\xd8a\0".to_vec(), None).unwrap_err().starts_with("line 2: "));
        assert!(decode_text(b"\xff\xfe\0\0a\0\0\0".to_vec(), None).unwrap_err().contains("save the file as UTF-8"));
    }

    #[test]
    #[ignore = "timed: `.ci/run timed` runs it"]
    fn wide_objects_are_parsed_quickly() {
        let names: Vec<String> = (0..200_000).map(|at| format!("\"k{at:06}\": \"v\"")).collect();
        let text = format!("{{\n{}\n}}", names.join(",\n"));
        let clock = SystemClock::new();
        for form in [Form::Json, Form::Yaml] {
            assert_eq!(convert(&text, form, SLASHES).unwrap().pairs.len(), names.len(), "{form:?}");
        }
        // Comparing each name with all others would take minutes.
        tenure_test_support::wait::check_duration("parsing", clock.monotonic(), Duration::from_secs(60));
    }

    #[test]
    fn paths_that_flatten_to_the_same_key_are_rejected() {
        let refusal = convert("{\"a/b\": 1, \"a\": {\"b\": 2}}", Form::Json, SLASHES).unwrap_err();
        assert_eq!(refusal, "line 1: a/b is given twice, also in line 1");
        assert!(convert("{\"a/b\": 1, \"a\": {\"b\": 2}}", Form::Json, Layout { separator: ".", ..SLASHES }).is_ok());
    }

    #[test]
    fn ciphertext_is_rejected_in_every_form_except_an_export() {
        for (form, text) in [
            (Form::Json, "{\n\"a\": \"X\"}"),
            (Form::Yaml, "a: 1\nb: ['X']"),
            (Form::Toml, "a = 1\nb = 'X'"),
            (Form::Env, "A=1\nB='X'"),
            (Form::Ini, "[a]\nb = X"),
            (Form::Properties, "a=1\nb=X"),
        ] {
            for value in ["ENC[AES256_GCM,data:AA,iv:AA,tag:AA,type:str]", "ENC[PKCS7,AA]", "$ANSIBLE_VAULT;1.1;AES256"]
            {
                let refusal = convert(&text.replace('X', value), form, SLASHES).unwrap_err();
                assert!(refusal.starts_with("line 2: ") && refusal.contains("decrypt it first"), "{text}: {refusal}");
            }
            assert!(convert(&text.replace('X', "ENC(AA) or ENC[GPG,AA]"), form, SLASHES).is_ok(), "{text}");
        }
        assert!(convert(r#"[{"key":"a","value":"ENC[PKCS7,AA]"}]"#, Form::Entries, SLASHES).is_ok());
    }

    #[test]
    fn ndjson_line_includes_all_fields() {
        let mut pair = Pair::new(1, "a", &b"\xff"[..]);
        assert_eq!(pair.to_ndjson(), "{\"key\":\"a\",\"value_base64\":\"/w==\"}\n");
        pair = Pair::new(1, "a", "[1]").with_field("content_type", Some("application/json"));
        assert_eq!(pair.to_ndjson(), "{\"content_type\":\"application/json\",\"key\":\"a\",\"value\":\"[1]\"}\n");
    }

    #[test]
    fn secret_entries_of_a_listing_stay_secret_with_or_without_a_value() {
        let text = r#"[{"key":"a","value":"1","secret":true},{"key":"b","secret":true},{"key":"c","value":""}]"#;
        assert_eq!(detect_by_content(text), Ok(Form::Entries));
        let lines: String = convert(text, Form::Entries, SLASHES).unwrap().pairs.iter().map(Pair::to_ndjson).collect();
        let expected = r#"{"key":"a","secret":true,"value":"1"} {"key":"b","secret":true} {"key":"c","value":""} "#;
        assert_eq!(lines.replace('\n', " "), expected);
    }

    #[test]
    fn listing_that_has_left_out_keys_is_partial() {
        for (form, text, is_partial) in [
            (Form::Entries, r#"{"items":[],"more":true}"#, true),
            (Form::Entries, r#"{"items":[],"prefixes":["a/"]}"#, true),
            (Form::Entries, r#"{"items":[],"more":false}"#, false),
            (Form::Etcdctl, r#"{"kvs":[],"more":true}"#, true),
            (Form::Etcdctl, r#"{"kvs":[]}"#, false),
        ] {
            assert_eq!(convert(text, form, SLASHES).unwrap().is_partial, is_partial, "{text}");
        }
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
        ] {
            let notes: Vec<String> =
                convert(&(padding.clone() + text), form, SLASHES).unwrap().format_notes().collect();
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
            (Form::Properties, "a=1\nb=\\ud800"),
            (Form::Properties, "a=1\nb=\\u+123"),
            (Form::Consul, "[\n{\"key\":\"a\",\"value\":\"*\"}]"),
            (Form::Entries, "[\n{\"key\":\"a\",\"size\":5}]"),
            (Form::Entries, "[\n{\"key\":\"a\",\"value\":\"\",\"ttl\":5}]"),
        ] {
            let refusal = convert(&(padding.clone() + text), form, SLASHES).unwrap_err();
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
            Form::Env => render::tests::render_env(&entries, b""),
            Form::Properties => render::tests::render_properties(&entries, b""),
            _ => render::render_yaml(&entries, b""),
        };
        let text = decode_text(printed.unwrap().into_bytes(), Some(form)).unwrap();
        let converted = convert(&text, form, SLASHES).unwrap();
        assert_eq!(converted.format_notes().next(), None);
        let back: Vec<_> = converted.pairs.into_iter().map(|pair| (pair.key, pair.value)).collect();
        assert_eq!(back, entries, "{text:?}");
    }

    /// Every run tries the same cases, unless `PROPTEST_RNG_SEED` chooses others.
    fn seeded_config() -> ProptestConfig {
        let config = ProptestConfig::default();
        let rng_seed = if config.rng_seed == RngSeed::Random { RngSeed::Fixed(1) } else { config.rng_seed };
        ProptestConfig { rng_seed, failure_persistence: None, ..config }
    }

    /// Returns text made of the pieces that the readers of env and properties files look for.
    fn any_lines() -> impl Strategy<Value = String> {
        let pieces = "\nA=|\nB: |\nC='|\nD=\"|export |\n|\r\n|\r| |\t|'|\"|\\|\\'|#|!|`|;|[|]|=|:|$|${|.|a|\\u|d83d|00e9|\u{fc}|\u{a0}|\0";
        vec(proptest::sample::select(pieces.split('|').collect::<Vec<_>>()), 0..16).prop_map(|pieces| pieces.concat())
    }

    fn assert_lines_exist(text: &str, form: Form) {
        let line_count = text.replace("\r\n", "\n").replace('\r', "\n").lines().count();
        let lines: Vec<usize> = match convert(text, form, SLASHES) {
            Ok(Converted { pairs, notes, .. }) => {
                pairs.iter().map(|pair| pair.line).chain(notes.into_values().flatten()).collect()
            }
            Err(why) => vec![why.strip_prefix("line ").unwrap().split_once(": ").unwrap().0.parse().unwrap()],
        };
        assert!(lines.iter().all(|line| (1..=line_count).contains(line)), "{text:?}: {lines:?}");
    }

    // The JSON formats are written by members, so `tests/it/cli/round_trips.rs` covers them.
    proptest! {
        #![proptest_config(seeded_config())]

        #[test]
        fn env_reader_never_panics_and_names_lines_that_exist(text in any_lines()) {
            assert_lines_exist(&text, Form::Env);
        }

        #[test]
        fn ini_reader_never_panics_and_names_lines_that_exist(text in any_lines()) {
            assert_lines_exist(&text, Form::Ini);
        }

        #[test]
        fn properties_reader_never_panics_and_names_lines_that_exist(text in any_lines()) {
            assert_lines_exist(&text, Form::Properties);
        }

        #[test]
        fn printed_env_with_quotes_and_backslashes_comes_back(entries in btree_map("[A-C]", "['\\\\\n #a]{0,8}", 0..4)) {
            assert_round_trip(Form::Env, entries);
        }

        #[test]
        fn escaped_quotes_come_back(entries in btree_map("[A-C]", "a['a-c =]{0,8}", 0..4)) {
            let text: String = entries.iter().map(|(name, value)| format!("{name}='{}'\n", value.replace('\'', "\\'"))).collect();
            assert_eq!(convert_to_strings(&text, Form::Env), Vec::from_iter(entries), "{text}");
        }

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
