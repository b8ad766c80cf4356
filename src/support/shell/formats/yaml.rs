//! Turns the documents of a YAML file into keys.

use super::converted::Converted;
use super::documents::{Document, Layout, combine};
use super::line_numbers::normalize_line_endings;
use super::tree::{check_total_key_bytes, flatten};
use tenure_schema::yaml::{YamlDocument, YamlReader};

pub(super) const COPIED_BYTES_MAX: usize = 32 << 20;

pub(super) fn convert(text: &str, layout: Layout<'_>) -> Result<Converted, String> {
    let (mut reader, mut documents, mut key_bytes) = (YamlReader::new(text, COPIED_BYTES_MAX), Vec::new(), 0);
    let bare_names = find_bare_names(text);
    while let Some(YamlDocument { start_line, line, tree, unknown_tags }) = reader.read_document()? {
        let mut converted = flatten(tree, line, layout.separator)?;
        for pair in &mut converted.pairs {
            pair.is_implicit_null = pair.value.is_empty() && bare_names.binary_search(&pair.line).is_ok();
        }
        for line in unknown_tags {
            converted.add_note(line, "the tag is ignored, and the value is stored as written");
        }
        key_bytes += converted.pairs.iter().map(|pair| pair.key.len() as u64).sum::<u64>();
        check_total_key_bytes(start_line, key_bytes)?;
        documents.push(Document::new(start_line, converted, layout));
    }
    if documents.is_empty() { Ok(Converted::default()) } else { combine(documents, layout) }
}

/// Returns the numbers of the lines that end with a colon, apart from a comment.
fn find_bare_names(text: &str) -> Vec<usize> {
    let is_bare = |line: &str| line.split('#').next().is_some_and(|code| code.trim_end().ends_with(':'));
    let text = normalize_line_endings(text);
    text.lines().zip(1..).filter(|(line, _)| is_bare(line)).map(|(_, number)| number).collect()
}

#[cfg(test)]
mod tests {
    fn flatten_yaml(text: &str) -> Result<Vec<(String, String)>, String> {
        let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let pairs = super::super::convert(text, super::super::Form::Yaml, super::super::tests::SLASHES)?.pairs;
        Ok(pairs.iter().map(|pair| (lossy(&pair.key), lossy(&pair.value))).collect())
    }

    #[test]
    fn scalars_keep_their_written_form() {
        let text = "a: no\nb: 007\nc: '5'\nd:\ne: |\n  two\n  lines\nf: !!binary aGk=\n? !!binary aw==\n: {}\n5: x\n";
        let expected = [
            ("a", "no"),
            ("b", "007"),
            ("c", "5"),
            ("d", ""),
            ("e", "two\nlines\n"),
            ("f", "hi"),
            ("k", "{}"),
            ("5", "x"),
        ];
        assert_eq!(flatten_yaml(text).unwrap(), expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }

    #[test]
    fn anchors_and_merges_expand_within_limits() {
        let text = "base: &b {x: 1, y: 2}\nown:\n  <<: *b\n  y: 3\ncopy: *b\n";
        let found = flatten_yaml(text).unwrap();
        let own: Vec<_> = found.iter().filter(|(key, _)| key.starts_with("own/")).map(|(_, value)| &**value).collect();
        assert_eq!(own, ["3", "1"]);
        assert!(found.contains(&("copy/x".to_owned(), "1".to_owned())));
        let level = |at: usize| format!("l{at}: &l{at} [{}]\n", vec![format!("*l{}", at - 1); 10].join(","));
        let bomb: String = std::iter::once("l0: &l0 [x]\n".to_owned()).chain((1..10).map(level)).collect();
        assert!(flatten_yaml(&bomb).unwrap_err().contains("the limit is 32 MiB"));
        let long_text = format!("a: &a {}\nb:\n{}", "x".repeat(100_000), "- *a\n".repeat(10_000));
        assert!(flatten_yaml(&long_text).unwrap_err().contains("the limit is 32 MiB"));
        let (open, close) = ("[".repeat(100), "]".repeat(100));
        assert!(flatten_yaml(&format!("a: &a {open}{close}\nb: {open}*a{close}")).unwrap_err().contains("128 levels"));
        assert_eq!(
            flatten_yaml("'<<': a\nNULL: b").unwrap(),
            super::super::tests::to_string_pairs(&[("<<", "a"), ("NULL", "b")])
        );
        assert!(flatten_yaml(&("[".repeat(500) + &"]".repeat(500))).is_err());
    }

    #[test]
    fn errors_name_their_line() {
        for (text, line) in [("a: 1\na: 2\n", "line 2"), ("a: [1\nb: 2\n", "line 2"), ("a: 1\na:\n  b: 2\n", "line 2")]
        {
            let refusal = flatten_yaml(text).unwrap_err();
            assert!(refusal.contains(line), "{text}: {refusal}");
        }
        assert!(flatten_yaml("- a\n").is_err() && flatten_yaml("just a text").is_err());
    }
}
