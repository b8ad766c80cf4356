//! Splits a manifest's text into its documents.
//!
//! Invariant: a document with a syntax error is passed on only if its kind is certain, and is one that has no data for
//! us. This module must not know how an object holds its data.

use crate::formats::json;
use crate::formats::json::comments::blank_comments;
use crate::formats::line_numbers::{count_newlines, normalize_line_endings};
use crate::formats::yaml::COPIED_BYTES_MAX;
use serde_json::value::RawValue;
use tenure_schema::tree::{Member, Tree};
use tenure_schema::yaml::YamlReader;

pub(super) struct Document {
    pub(super) line: usize,
    /// Its maps may repeat a name. After a syntax error, it has only the fields at the document's start.
    pub(super) tree: Tree,
    /// Whether it has a syntax error. It is then known to be an object of a kind that has no data for us.
    pub(super) is_broken: bool,
    /// Why its values cannot be trusted.
    pub(super) problem: Option<String>,
}

/// JSON documents follow each other without a separator.
pub(super) fn parse_documents(text: &str) -> Result<Vec<Document>, String> {
    let plain = blank_comments(text);
    let as_json: Result<Vec<&RawValue>, _> = serde_json::Deserializer::from_str(&plain).into_iter().collect();
    let mut documents = Vec::new();
    let mut add = |line, tree, is_broken, problem: Option<&String>| {
        // `jq .items` leaves a bare list of objects.
        for tree in if let Tree::List(items) = tree { items } else { vec![tree] } {
            reject_repeated_type(&tree)?;
            documents.push(Document { line, tree, is_broken, problem: problem.cloned() });
        }
        Ok::<_, String>(())
    };
    if let Ok(parts) = as_json {
        for part in parts {
            add(1, json::parse_tree_with_repeated_names(part.get())?, false, None)?;
        }
        return Ok(documents);
    }
    let (text, mut first_line) = (normalize_line_endings(text), 1);
    let mut reader = YamlReader::for_manifest(COPIED_BYTES_MAX);
    for part in split_at_separators(&text) {
        let problem = find_unclear_line_end(part, first_line);
        reader.restart(part, first_line);
        match std::iter::from_fn(|| reader.read_document().transpose()).collect::<Result<Vec<_>, _>>() {
            Ok(read) => {
                read.into_iter().try_for_each(|document| add(document.line, document.tree, false, problem.as_ref()))?
            }
            Err(error) => {
                // A file that is cut short has lost the objects after this one.
                let can_skip = reader.can_skip(&error) && part.ends_with('\n');
                let head = if can_skip { read_head_of_other_kind(&mut reader, part) } else { None };
                add(first_line, head.ok_or(error)?, true, None)?;
            }
        }
        first_line += count_newlines(part.as_bytes());
    }
    Ok(documents)
}

/// Splits before each `---`, as kubectl does, so that an error in one document cannot hide the next.
fn split_at_separators(text: &str) -> Vec<&str> {
    let (mut parts, mut start, mut end, mut follows_directive) = (Vec::new(), 0, 0, false);
    for line in text.split_inclusive('\n') {
        if line.strip_prefix("---").is_some_and(|rest| rest.starts_with([' ', '\t', '\n'])) && !follows_directive {
            parts.push(&text[std::mem::replace(&mut start, end)..end]);
        }
        follows_directive =
            line.starts_with('%') || follows_directive && (line.starts_with('#') || line.trim().is_empty());
        end += line.len();
    }
    parts.push(&text[start..]);
    parts
}

/// Kubernetes' parser accepts texts that ours does not, such as a comment right after a quote. Returns the first fields
/// of such a document, if they can be parsed and no later line can make it a ConfigMap, a Secret or a list.
fn read_head_of_other_kind<'t>(reader: &mut YamlReader<'t>, text: &'t str) -> Option<Tree> {
    let find_line_end = |is_wanted: &dyn Fn(&str) -> bool| {
        let mut lines = text.split_inclusive('\n');
        lines.find(|line| is_wanted(line)).map(|line| line.as_ptr().addr() - text.as_ptr().addr() + line.len())
    };
    let version_end = find_line_end(&|line| line.starts_with("apiVersion:"))?;
    let type_end = find_line_end(&|line| line.starts_with("kind:"))?.max(version_end);
    let name_end = find_line_end(&|line| line.trim_start().starts_with("name:")).filter(|end| *end > type_end);
    let head = name_end.into_iter().chain([type_end]).find_map(|end| {
        reader.restart(&text[..end], 1);
        Some(reader.read_document().ok()??.tree)
    })?;
    let may_set_kind = |line: &&str| {
        ["kind", "<<", "?", "..."].iter().any(|start| line.trim_start_matches(['"', '\'']).starts_with(start))
    };
    let kind = find_text(&head, "kind")?;
    let is_certain = text.lines().filter(may_set_kind).count() == 1 && !list_kinds(text).any(is_data_kind);
    (is_certain && !is_data_kind(kind) && !kind.ends_with("List")).then_some(head)
}

/// Two objects without a `---` between them must not pass for the first one.
fn reject_repeated_type(tree: &Tree) -> Result<(), String> {
    let Tree::Map(members) = tree else { return Ok(()) };
    for name in ["apiVersion", "kind", "items"] {
        let mut fields = members.iter().filter(|member| member.name == name.as_bytes());
        if let Some(first) = fields.next()
            && let Some(other) = fields.find(|other| other.value != first.value)
        {
            return Err(format!(
                "line {}: `{name}` is given twice; put a line with --- between two objects",
                other.line
            ));
        }
    }
    find_items(tree).into_iter().flatten().try_for_each(reject_repeated_type)
}

/// Kubernetes reads YAML 1.1, where these characters end a line. Our reader would keep the indentation after them.
fn find_unclear_line_end(text: &str, first_line: usize) -> Option<String> {
    let (at, found) = text.char_indices().find(|(_, found)| ['\u{85}', '\u{2028}', '\u{2029}'].contains(found))?;
    let (line, code) = (first_line + count_newlines(&text.as_bytes()[..at]), u32::from(found));
    Some(format!(
        "line {line}: U+{code:04X} may be text or a line's end; write \\u{code:04X} in double quotes, or use JSON"
    ))
}

/// Returns the first word after each `kind:` that starts a line, at any depth.
pub(super) fn list_kinds(text: &str) -> impl Iterator<Item = &str> {
    let rests = text.lines().filter_map(|line| line.trim_start_matches([' ', '-', '"']).strip_prefix("kind"));
    let values = rests.filter_map(|rest| rest.trim_start_matches('"').strip_prefix(':'));
    values.filter_map(|value| value.split(|c: char| !c.is_alphanumeric()).find(|word| !word.is_empty()))
}

pub(super) fn find_field<'a>(tree: &'a Tree, name: &str) -> Option<&'a Member> {
    let Tree::Map(members) = tree else { return None };
    members.iter().find(|member| member.name == name.as_bytes())
}

pub(super) fn find_text<'a>(tree: &'a Tree, name: &str) -> Option<&'a str> {
    let Tree::Text(text) = &find_field(tree, name)?.value else { return None };
    str::from_utf8(text).ok()
}

/// Returns the items of a `List`, or of a typed list such as a `SecretList`.
pub(super) fn find_items(tree: &Tree) -> Option<&[Tree]> {
    find_text(tree, "kind").filter(|kind| kind.ends_with("List"))?;
    let Tree::List(items) = &find_field(tree, "items")?.value else { return None };
    Some(items)
}

pub(super) fn is_data_kind(kind: &str) -> bool {
    ["ConfigMap", "Secret"].iter().any(|known| kind.eq_ignore_ascii_case(known))
}
