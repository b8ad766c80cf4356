//! Reads YAML, keeping scalars as they were written: `1.10` stays `1.10`, and `no` is a string. The command line reads
//! files with it, and a member reads stored values. This module must not know keys.

use super::literals::{read_ambiguous_number, to_json_literal};
use super::tree::{Member, ReadError, Tree, check_depth};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use granit_parser::{ErrorKind, Event, Parser, ScalarStyle, ScanError, Tag};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The overhead counted for each copied node, in addition to its text.
const NODE_BYTES: usize = 32;
const KNOWN_TAGS: [&str; 10] = ["str", "binary", "int", "float", "bool", "null", "timestamp", "seq", "map", "merge"];
/// In a manifest, this `Tree::Literal` stands for a value such as `!abc` or `&abc`, whose text YAML takes for syntax.
pub const LOST_TEXT: &str = "!";

#[derive(Debug)]
pub struct YamlDocument {
    pub start_line: usize,
    /// The line of its first value.
    pub line: usize,
    pub tree: Tree,
    /// The lines that have a tag such as `!vault`.
    pub unknown_tags: Vec<usize>,
}

pub struct YamlReader<'t> {
    parser: Parser<'t, granit_parser::StrInput<'t>>,
    anchors: BTreeMap<usize, Tree>,
    copied_bytes: usize,
    copied_bytes_max: usize,
    line: usize,
    /// The number of lines before the parser's text.
    line_offset: usize,
    unknown_tags: Vec<usize>,
    is_manifest: bool,
    /// Whether the text has ended within quotes or brackets.
    is_cut_short: bool,
}

impl fmt::Debug for YamlReader<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("YamlReader").field("line", &self.line).finish_non_exhaustive()
    }
}

fn syntax_error(line: usize, problem: impl Into<String>) -> ReadError {
    ReadError { line, problem: problem.into(), is_limit: false }
}

/// Whether a scalar has a tag that means nothing, or has nothing but a tag or an anchor.
fn loses_text(text: &str, style: ScalarStyle, anchor: usize, tag: Option<&Tag>) -> bool {
    let is_empty = matches!(style, ScalarStyle::Plain { .. }) && matches!(text, "" | "~");
    let Some(tag) = tag else { return is_empty && anchor != 0 };
    let name = tag.suffix_in_namespace("tag:yaml.org,2002:");
    !name.is_some_and(|name| name == "str" || !is_empty && KNOWN_TAGS.contains(&&*name))
}

impl<'t> YamlReader<'t> {
    /// Anchors and aliases can expand a short text into a huge tree, so they may copy only `copied_bytes_max` in total.
    #[must_use]
    pub fn new(text: &'t str, copied_bytes_max: usize) -> Self {
        Self {
            parser: Parser::new_from_str(text),
            anchors: BTreeMap::new(),
            copied_bytes: 0,
            copied_bytes_max,
            line: 1,
            line_offset: 0,
            unknown_tags: Vec::new(),
            is_manifest: false,
            is_cut_short: false,
        }
    }

    /// Returns a reader that keeps the repeated names of a map, and marks `LOST_TEXT`. `restart` gives it its text.
    #[must_use]
    pub fn for_manifest(copied_bytes_max: usize) -> Self {
        Self { is_manifest: true, ..Self::new("", copied_bytes_max) }
    }

    /// Goes on with another part of the same file, also after an error. All parts share the limit on copies.
    pub fn restart(&mut self, text: &'t str, first_line: usize) {
        let Self { copied_bytes, copied_bytes_max, is_manifest, .. } = *self;
        *self = Self { copied_bytes, is_manifest, line_offset: first_line - 1, ..Self::new(text, copied_bytes_max) };
    }

    /// Whether the last error concerns only its document. A limit, or a text that is cut short, concerns the file.
    #[must_use]
    pub fn can_skip(&self, error: &ReadError) -> bool {
        !error.is_limit && !self.is_cut_short
    }

    fn next_event(&mut self) -> Result<Event<'t>, ReadError> {
        let Some(next) = self.parser.next_event() else { return self.fail_at_line("unexpected end of input") };
        let (event, span) = next.map_err(|error: ScanError| {
            self.is_cut_short =
                matches!(error.kind(), ErrorKind::UnclosedQuotedScalar | ErrorKind::UnclosedFlowCollection { .. });
            let problem = format!("{} (column {})", error.info(), error.marker().col() + 1);
            syntax_error(self.line_offset + error.marker().line(), problem)
        })?;
        self.line = self.line_offset + span.start.line();
        Ok(event)
    }

    fn fail_at_line<T>(&self, why: &str) -> Result<T, ReadError> {
        Err(syntax_error(self.line, why))
    }

    /// Returns the next document that is not empty, as one after a final `---` is.
    ///
    /// # Errors
    /// If the text is not YAML, or exceeds a limit.
    pub fn read_document(&mut self) -> Result<Option<YamlDocument>, ReadError> {
        loop {
            match self.next_event()? {
                Event::StreamEnd { .. } => return Ok(None),
                Event::DocumentStart { .. } => {}
                _ => continue,
            }
            let start_line = self.line;
            let first = self.next_event()?;
            let line = self.line;
            let tree = self.read_node(first, 0)?;
            let unknown_tags = std::mem::take(&mut self.unknown_tags);
            if !matches!(&tree, Tree::Literal(text) if text == "null") {
                return Ok(Some(YamlDocument { start_line, line, tree, unknown_tags }));
            }
        }
    }

    pub(super) fn copied_bytes(&self) -> usize {
        self.copied_bytes
    }

    fn read_node(&mut self, event: Event<'t>, depth: usize) -> Result<Tree, ReadError> {
        check_depth(self.line, depth)?;
        if let Event::Scalar { tag: Some(tag), .. }
        | Event::SequenceStart { tag: Some(tag), .. }
        | Event::MappingStart { tag: Some(tag), .. } = &event
            && !KNOWN_TAGS.contains(&tag.suffix())
        {
            self.unknown_tags.push(self.line);
        }
        let (anchor, tree) = match event {
            Event::Alias { anchor_id: id, .. } => {
                let Some(tree) = self.anchors.get(&id) else {
                    return self.fail_at_line("an alias refers to a value that contains it");
                };
                self.count_copied_bytes(self.measure_copy_size(tree, depth)?)?;
                return Ok(self.anchors[&id].clone());
            }
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. }
                if self.is_manifest && loses_text(&text, style, anchor, tag.as_deref()) =>
            {
                (anchor, Tree::Literal(LOST_TEXT.to_owned()))
            }
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let tag = tag.as_ref().map(|tag| tag.suffix().to_owned());
                (anchor, self.convert_scalar(&text, style, tag.as_deref())?)
            }
            Event::SequenceStart { anchor_id: anchor, .. } => {
                let mut items = Vec::new();
                loop {
                    match self.next_event()? {
                        Event::SequenceEnd { .. } => break (anchor, Tree::List(items)),
                        item => items.push(self.read_node(item, depth + 1)?),
                    }
                }
            }
            Event::MappingStart { anchor_id: anchor, .. } => (anchor, self.read_map(depth)?),
            _ => return self.fail_at_line("a value is missing"),
        };
        if anchor != 0 {
            self.count_copied_bytes(self.measure_copy_size(&tree, depth)?)?;
            self.anchors.insert(anchor, tree.clone());
        }
        Ok(tree)
    }

    /// Returns the size of a copy of `tree`. Fails if placing it at `depth` would nest too deeply.
    fn measure_copy_size(&self, tree: &Tree, depth: usize) -> Result<usize, ReadError> {
        check_depth(self.line, depth)?;
        let measure_member =
            |member: &Member| Ok(member.name.len() + self.measure_copy_size(&member.value, depth + 1)?);
        let bytes = match tree {
            Tree::Text(text) => Ok(text.len()),
            Tree::Literal(text) | Tree::Ambiguous(text) => Ok(text.len()),
            Tree::List(items) => items.iter().map(|item| self.measure_copy_size(item, depth + 1)).sum(),
            Tree::Map(members) => members.iter().map(measure_member).sum(),
        };
        bytes.map(|bytes| NODE_BYTES + bytes)
    }

    fn count_copied_bytes(&mut self, bytes: usize) -> Result<(), ReadError> {
        self.copied_bytes += bytes;
        if self.copied_bytes <= self.copied_bytes_max {
            return Ok(());
        }
        let (bytes, limit) = (self.copied_bytes, self.copied_bytes_max.div_ceil(1 << 20));
        let problem = format!(
            "anchors and aliases expand to {bytes} bytes at this point, the limit is {limit} MiB; use fewer \
             aliases or split the file"
        );
        Err(ReadError { line: self.line, problem, is_limit: true })
    }

    fn read_map(&mut self, depth: usize) -> Result<Tree, ReadError> {
        let (mut members, mut merged, mut names) = (Vec::new(), Vec::new(), BTreeSet::new());
        loop {
            let event = self.next_event()?;
            let line = self.line;
            let is_merge =
                matches!(&event, Event::Scalar { value, style: ScalarStyle::Plain { .. }, .. } if value == "<<");
            let name = match event {
                Event::MappingEnd { .. } => break,
                // A name such as `NULL` keeps its spelling.
                Event::Scalar { value, anchor_id: 0, tag: None, .. } => Tree::from_text(&value),
                name => self.read_node(name, depth + 1)?,
            };
            let name = match name {
                Tree::Text(name) => name,
                Tree::Literal(name) | Tree::Ambiguous(name) => name.into_bytes(),
                Tree::List(_) | Tree::Map(_) => return self.fail_at_line("a name must be a string"),
            };
            let value = self.next_event()?;
            let value = self.read_node(value, depth + 1)?;
            if is_merge {
                merged.push((line, value));
            } else if !names.insert(name.clone()) && !self.is_manifest {
                return Err(syntax_error(line, format!("{} is given twice", String::from_utf8_lossy(&name))));
            } else {
                members.push(Member { name, line, value });
            }
        }
        // A map's own members override merged ones, and earlier merges override later ones.
        for (line, source) in merged {
            let sources = if let Tree::List(sources) = source { sources } else { vec![source] };
            for source in sources {
                let Tree::Map(others) = source else { return Err(syntax_error(line, "`<<` requires a map")) };
                members.extend(others.into_iter().filter(|member| names.insert(member.name.clone())));
            }
        }
        Ok(Tree::Map(members))
    }

    fn convert_scalar(&self, text: &str, style: ScalarStyle, tag: Option<&str>) -> Result<Tree, ReadError> {
        if tag == Some("binary") {
            let encoded: String = text.split_whitespace().collect();
            return match STANDARD.decode(encoded) {
                Ok(bytes) => Ok(Tree::Text(bytes)),
                Err(error) => self.fail_at_line(&format!("invalid base64: {error}")),
            };
        }
        Ok(match text {
            _ if !matches!(style, ScalarStyle::Plain { .. }) || tag == Some("str") => Tree::from_text(text),
            "" | "~" | "Null" | "NULL" => Tree::Literal("null".to_owned()),
            _ if to_json_literal(text).is_some() => Tree::Literal(text.to_owned()),
            _ if read_ambiguous_number(text).is_some() => Tree::Ambiguous(text.to_owned()),
            _ => Tree::from_text(text),
        })
    }
}
