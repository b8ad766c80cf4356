//! Reads YAML, keeping scalars as they were written: `1.10` stays `1.10`, and `no` is a string.

use super::converted::Converted;
use super::documents::{Document, Layout, combine};
use super::tree::{Member, Tree, check_depth, check_total_key_bytes, to_json_literal};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use granit_parser::{Event, Parser, ScalarStyle, ScanError};
use std::collections::{BTreeMap, BTreeSet};

/// Limit on the bytes that anchors and aliases copy in total. They can expand a short text into a huge tree.
const COPIED_BYTES_MAX: usize = 32 << 20;
/// The overhead counted for each copied node, in addition to its text.
const NODE_BYTES: usize = 32;
const KNOWN_TAGS: [&str; 10] = ["str", "binary", "int", "float", "bool", "null", "timestamp", "seq", "map", "merge"];

pub(super) fn convert(text: &str, layout: Layout<'_>) -> Result<Converted, String> {
    let parser = Parser::new_from_str(text);
    let mut reader = Reader { parser, anchors: BTreeMap::new(), copied_bytes: 0, line: 1, unknown_tags: Vec::new() };
    let (mut documents, mut key_bytes) = (Vec::new(), 0);
    loop {
        match reader.next_event()? {
            Event::StreamEnd if documents.is_empty() => return Err("line 1: the file contains no data".to_owned()),
            Event::StreamEnd => return combine(documents, layout),
            Event::DocumentStart(..) => {
                let line = reader.line;
                let Some(converted) = reader.read_document(layout.separator)? else { continue };
                key_bytes += converted.pairs.iter().map(|pair| pair.key.len() as u64).sum::<u64>();
                check_total_key_bytes(line, key_bytes)?;
                documents.push(Document::new(line, converted, layout));
            }
            _ => {}
        }
    }
}

struct Reader<'t> {
    parser: Parser<'t, granit_parser::StrInput<'t>>,
    anchors: BTreeMap<usize, Tree>,
    copied_bytes: usize,
    line: usize,
    /// The lines that have a tag such as `!vault`.
    unknown_tags: Vec<usize>,
}

impl<'t> Reader<'t> {
    fn next_event(&mut self) -> Result<Event<'t>, String> {
        let Some(next) = self.parser.next_event() else { return self.fail_at_line("unexpected end of input") };
        let (event, span) = next.map_err(|error: ScanError| {
            format!("line {}: {} (column {})", error.marker().line(), error.info(), error.marker().col() + 1)
        })?;
        self.line = span.start.line();
        Ok(event)
    }

    fn fail_at_line<T>(&self, why: &str) -> Result<T, String> {
        Err(format!("line {}: {why}", self.line))
    }

    /// Reads the document that has just started. Returns `None` if it is empty, as after a final `---`.
    fn read_document(&mut self, separator: &str) -> Result<Option<Converted>, String> {
        let (first, line) = (self.next_event()?, self.line);
        let tree = self.read_node(first, 0)?;
        let unknown_tags = std::mem::take(&mut self.unknown_tags);
        if matches!(&tree, Tree::Literal(text) if text == "null") {
            return Ok(None);
        }
        let mut converted = tree.flatten(line, separator)?;
        for line in unknown_tags {
            converted.add_note(line, "the tag is ignored, and the value is stored as written");
        }
        Ok(Some(converted))
    }

    fn read_node(&mut self, event: Event<'t>, depth: usize) -> Result<Tree, String> {
        check_depth(self.line, depth)?;
        if let Event::Scalar(.., Some(tag)) | Event::SequenceStart(.., Some(tag)) | Event::MappingStart(.., Some(tag)) =
            &event
            && !KNOWN_TAGS.contains(&tag.suffix())
        {
            self.unknown_tags.push(self.line);
        }
        let (anchor, tree) = match event {
            Event::Alias(id) => {
                let Some(tree) = self.anchors.get(&id) else {
                    return self.fail_at_line("an alias refers to a value that contains it");
                };
                self.count_copied_bytes(self.measure_copy_size(tree, depth)?)?;
                return Ok(self.anchors[&id].clone());
            }
            Event::Scalar(text, style, anchor, tag) => {
                let tag = tag.as_ref().map(|tag| tag.suffix().to_owned());
                (anchor, self.convert_scalar(&text, style, tag.as_deref())?)
            }
            Event::SequenceStart(_, anchor, _) => {
                let mut items = Vec::new();
                loop {
                    match self.next_event()? {
                        Event::SequenceEnd => break (anchor, Tree::List(items)),
                        item => items.push(self.read_node(item, depth + 1)?),
                    }
                }
            }
            Event::MappingStart(_, anchor, _) => (anchor, self.read_map(depth)?),
            _ => return self.fail_at_line("a value is missing"),
        };
        if anchor != 0 {
            self.count_copied_bytes(self.measure_copy_size(&tree, depth)?)?;
            self.anchors.insert(anchor, tree.clone());
        }
        Ok(tree)
    }

    /// Returns the size of a copy of `tree`. Fails if placing it at `depth` would nest too deeply.
    fn measure_copy_size(&self, tree: &Tree, depth: usize) -> Result<usize, String> {
        check_depth(self.line, depth)?;
        let measure_member =
            |member: &Member| Ok(member.name.len() + self.measure_copy_size(&member.value, depth + 1)?);
        let bytes = match tree {
            Tree::Text(text) => Ok(text.len()),
            Tree::Literal(text) => Ok(text.len()),
            Tree::List(items) => items.iter().map(|item| self.measure_copy_size(item, depth + 1)).sum(),
            Tree::Map(members) => members.iter().map(measure_member).sum(),
        };
        bytes.map(|bytes| NODE_BYTES + bytes)
    }

    fn count_copied_bytes(&mut self, bytes: usize) -> Result<(), String> {
        self.copied_bytes += bytes;
        if self.copied_bytes <= COPIED_BYTES_MAX {
            return Ok(());
        }
        let (bytes, limit) = (self.copied_bytes, COPIED_BYTES_MAX >> 20);
        self.fail_at_line(&format!(
            "anchors and aliases expand to {bytes} bytes at this point, the limit is {limit} MiB; use fewer \
             aliases or split the file"
        ))
    }

    fn read_map(&mut self, depth: usize) -> Result<Tree, String> {
        let (mut members, mut merged, mut names) = (Vec::new(), Vec::new(), BTreeSet::new());
        loop {
            let (event, line) = (self.next_event()?, self.line);
            let is_merge = matches!(&event, Event::Scalar(text, ScalarStyle::Plain, ..) if text == "<<");
            let name = match event {
                Event::MappingEnd => break,
                // A name such as `NULL` keeps its spelling.
                Event::Scalar(text, _, 0, None) => Tree::from_text(&text),
                name => self.read_node(name, depth + 1)?,
            };
            let name = match name {
                Tree::Text(name) => name,
                Tree::Literal(name) => name.into_bytes(),
                Tree::List(_) | Tree::Map(_) => return self.fail_at_line("a name must be a string"),
            };
            let value = self.next_event()?;
            let value = self.read_node(value, depth + 1)?;
            if is_merge {
                merged.push((line, value));
            } else if !names.insert(name.clone()) {
                return Err(format!("line {line}: {} is given twice", String::from_utf8_lossy(&name)));
            } else {
                members.push(Member { name, line, value });
            }
        }
        // A map's own members override merged ones, and earlier merges override later ones.
        for (line, source) in merged {
            let sources = if let Tree::List(sources) = source { sources } else { vec![source] };
            for source in sources {
                let Tree::Map(others) = source else { return Err(format!("line {line}: `<<` requires a map")) };
                members.extend(others.into_iter().filter(|member| names.insert(member.name.clone())));
            }
        }
        Ok(Tree::Map(members))
    }

    fn convert_scalar(&self, text: &str, style: ScalarStyle, tag: Option<&str>) -> Result<Tree, String> {
        if tag == Some("binary") {
            let encoded: String = text.split_whitespace().collect();
            return match STANDARD.decode(encoded) {
                Ok(bytes) => Ok(Tree::Text(bytes)),
                Err(error) => self.fail_at_line(&format!("invalid base64: {error}")),
            };
        }
        Ok(match text {
            _ if style != ScalarStyle::Plain || tag == Some("str") => Tree::from_text(text),
            "" | "~" | "Null" | "NULL" => Tree::Literal("null".to_owned()),
            _ if to_json_literal(text).is_some() => Tree::Literal(text.to_owned()),
            _ => Tree::from_text(text),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flatten_yaml(text: &str) -> Result<Vec<(String, String)>, String> {
        let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let pairs = convert(text, super::super::tests::SLASHES)?.pairs;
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
        assert!(flatten_yaml("- a\n").is_err() && flatten_yaml("").is_err() && flatten_yaml("just a text").is_err());
    }
}
