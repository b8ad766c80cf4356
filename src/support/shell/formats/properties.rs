//! Reads Java's properties files, and the documents that Spring allows in them. It must not choose among them.
//!
//! As in Spring, `hosts[0]` is an item of a list. Brackets that follow a dot keep their dots and slashes.

use super::converted::{Converted, Pair};
use super::documents::{Document, Layout, combine};
use super::env::BLANKS;
use super::line_numbers::normalize_line_endings;
use serde_json::{Number, Value};
use std::collections::{BTreeMap, BTreeSet};

/// A deeper list stays separate keys, because readers of JSON would refuse it.
const LIST_DEPTH_MAX: usize = 100;

pub(super) fn parse_properties(text: &str, layout: Layout<'_>) -> Result<Converted, String> {
    let text = normalize_line_endings(text);
    let mut documents = read_documents(&text, layout, true)?;
    if layout.documents.is_some() || documents.iter().any(Document::has_conditions) {
        return combine(documents, layout);
    }
    // Outside Spring, `#---` is just a comment, and a list may go on after it.
    if documents.len() > 1 {
        documents = read_documents(&text, layout, false)?;
    }
    let mut all = documents.pop().map(Document::into_converted).unwrap_or_default();
    if !layout.profiles.is_empty() {
        all.add_note(1, "the file has no profiles, so all of it is read");
    }
    Ok(all)
}

/// Reads the entries as `java.util.Properties` does.
fn read_documents(text: &str, layout: Layout<'_>, splits_documents: bool) -> Result<Vec<Document>, String> {
    let (mut documents, mut current, mut first_line) = (Vec::new(), Converted::default(), 1);
    let (mut lines, mut last_line) = (text.lines().enumerate().peekable(), "");
    let has_conditions = text.contains("spring.config.activate.");
    while let Some((at, line)) = lines.next() {
        let neighbours = [std::mem::replace(&mut last_line, line), lines.peek().map_or("", |(_, next)| next)];
        if let "#---" | "!---" = line.trim_matches(BLANKS) {
            if !line.starts_with(BLANKS) && !neighbours.iter().any(|other| other.starts_with(&line[..1])) {
                if splits_documents {
                    documents.push(finish_document(first_line, std::mem::take(&mut current), layout));
                    first_line = at + 1;
                }
            } else if has_conditions {
                current.add_note(at + 1, "as in Spring, this starts no document: it is indented, or next to a comment");
            }
        }
        let line = line.trim_start_matches(BLANKS);
        // A backslash alone continues nothing, so the next line may still be a comment or empty.
        if line.is_empty() || line == "\\" || line.starts_with(['#', '!']) {
            continue;
        }
        let (mut whole, mut last) = (line.to_owned(), line);
        // A line that ends in an odd number of backslashes continues on the next one.
        while last.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1 {
            whole.pop();
            last = lines.next().map_or("", |(_, next)| next.trim_start_matches(BLANKS));
            whole.push_str(last);
        }
        let (name, value) = split_name_and_value(&whole);
        let unescaped = |text| {
            unescape_property(text).ok_or_else(|| {
                format!("line {}: \\u requires four hex digits, and surrogates must come in pairs", at + 1)
            })
        };
        let (name, value) = (unescaped(name)?, unescaped(value)?);
        // The items of `on-profile[0]` and `on-profile[1]` form one condition.
        let list =
            name.split_once('[').map(|(list, _)| list).filter(|list| list.starts_with("spring.config.activate."));
        let pair = Pair::new(at + 1, list.unwrap_or(&name), value);
        match current.pairs.last_mut().filter(|last| list.is_some() && last.key == pair.key) {
            Some(last) => last.value.extend([b",", &pair.value[..]].concat()),
            None => current.add_untyped(pair, false),
        }
    }
    documents.push(finish_document(first_line, current, layout));
    Ok(documents)
}

/// Turns the names of properties into keys.
fn finish_document(line: usize, properties: Converted, layout: Layout<'_>) -> Document {
    let mut converted = properties.keep_last_values();
    converted.pairs = join_lists(converted.pairs);
    for pair in &mut converted.pairs {
        for name in pair.item_keys.iter_mut().chain([&mut pair.key]) {
            *name = to_key(&String::from_utf8_lossy(name), layout.separator).into_bytes();
        }
    }
    Document::new(line, converted.keep_last_values(), layout)
}

/// A value in a list, with the indexes and names that lead to it.
#[derive(Clone, Copy)]
struct ListItem<'a> {
    path: &'a [Step<'a>],
    value: &'a [u8],
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step<'a> {
    Index(usize),
    Name(&'a str),
}

/// Replaces the items of each list with one pair that holds JSON. Items that make no list, such as `codes[404]` without
/// `codes[0]`, stay as they are.
fn join_lists(pairs: Vec<Pair>) -> Vec<Pair> {
    let mut paths_by_list = BTreeMap::<_, Vec<_>>::new();
    for (at, pair) in pairs.iter().enumerate() {
        if let Some((list, path)) = str::from_utf8(&pair.key).ok().and_then(split_at_first_index) {
            paths_by_list.entry(list.as_bytes()).or_default().push((at, path));
        }
    }
    pairs.iter().for_each(|pair| drop(paths_by_list.remove(&pair.key[..])));
    let (mut lists, mut joined) = (BTreeMap::new(), BTreeSet::new());
    for (list, paths) in paths_by_list {
        let items: Vec<_> = paths.iter().map(|(at, path)| ListItem { path, value: &pairs[*at].value }).collect();
        if let Some(json) = format_json(&items, 0) {
            let first = paths[0].0;
            let pair = Pair::new(pairs[first].line, list, json).with_field("content_type", Some("application/json"));
            let item_keys = paths.iter().map(|(at, _)| pairs[*at].key.clone()).collect();
            lists.insert(first, Pair { item_keys, ..pair });
            joined.extend(paths.iter().map(|(at, _)| *at));
        }
    }
    let replace = |(at, pair)| if joined.contains(&at) { lists.remove(&at) } else { Some(pair) };
    pairs.into_iter().enumerate().filter_map(replace).collect()
}

/// Splits `a.b[0].c` into the list `a.b` and the path within it.
fn split_at_first_index(name: &str) -> Option<(&str, Vec<Step<'_>>)> {
    let mut steps = split_elements(name).into_iter().map(|(start, element)| {
        let digits = element.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        // After a dot, `[0]` is the key of a map.
        let digits = digits.filter(|_| start > 0 && !name[..start].ends_with('.'));
        let index = digits.and_then(|digits| digits.parse().ok().filter(|index: &usize| index.to_string() == digits));
        (start, index.map_or(Step::Name(element), Step::Index))
    });
    let (start, first) = steps.find(|(_, step)| matches!(step, Step::Index(_)))?;
    Some((&name[..start], std::iter::once(first).chain(steps.map(|(_, step)| step)).collect()))
}

/// The first `depth` steps of all items are the same. Returns `None` if an index is missing, or if one place is more
/// than one of a value, a list and a map.
fn format_json(items: &[ListItem<'_>], depth: usize) -> Option<String> {
    if let [only] = items
        && only.path.len() == depth
    {
        let text = str::from_utf8(only.value).ok()?;
        let is_literal = matches!(text, "true" | "false") || text.parse::<Number>().is_ok();
        return Some(if is_literal { text.to_owned() } else { Value::from(text).to_string() });
    }
    let mut groups = BTreeMap::<_, (usize, Vec<_>)>::new();
    for (at, item) in items.iter().enumerate() {
        let step = *item.path.get(depth).filter(|_| depth < LIST_DEPTH_MAX)?;
        groups.entry(step).or_insert((at, Vec::new())).1.push(*item);
    }
    if groups.keys().enumerate().all(|(index, step)| *step == Step::Index(index)) {
        let values: Option<Vec<_>> = groups.values().map(|(_, inner)| format_json(inner, depth + 1)).collect();
        return Some(format!("[{}]", values?.join(",")));
    }
    // A map keeps the order of the file.
    let mut members = BTreeMap::new();
    for (step, (at, inner)) in groups {
        let Step::Name(name) = step else { return None };
        members.insert(at, format!("{}:{}", Value::from(name), format_json(&inner, depth + 1)?));
    }
    Some(format!("{{{}}}", members.into_values().collect::<Vec<_>>().join(",")))
}

/// Returns each character with its offset, and whether it stands outside brackets, as the outermost brackets do.
/// Brackets count only if all of them come in pairs.
fn scan_brackets(name: &str) -> impl Iterator<Item = (usize, char, bool)> {
    let step = |depth: usize, c| if c == ']' { depth.checked_sub(1) } else { Some(depth + usize::from(c == '[')) };
    let is_paired = name.chars().try_fold(0, step) == Some(0);
    name.char_indices().scan(0, move |depth, (at, c)| {
        if !is_paired {
            return Some((at, c, !matches!(c, '[' | ']')));
        }
        let before = std::mem::replace(depth, step(*depth, c)?);
        Some((at, c, before == 0 || *depth == 0))
    })
}

/// Turns a property's name into a key, or back. Brackets that are a whole part of it, as in `a.[b.c]`, stay as they are.
pub(super) fn replace_separators(name: &str, old: char, new: &str) -> String {
    let (mut replaced, mut is_kept) = (String::new(), false);
    for (at, c, is_outside) in scan_brackets(name) {
        if is_outside {
            is_kept = c == '[' && (at == 0 || name[..at].ends_with(old));
        }
        if c == old && !is_kept { replaced.push_str(new) } else { replaced.push(c) }
    }
    replaced
}

/// Spring takes `a[/b]` and `a.[/b]` for the same name, and only the second keeps its slash in a key.
fn to_key(name: &str, separator: &str) -> String {
    let mut name = name.to_owned();
    let has_slash = |(start, element): (usize, &str)| {
        (element.starts_with('[') && element.contains('/') && start > 0 && !name[..start].ends_with('.'))
            .then_some(start)
    };
    let starts: Vec<_> = split_elements(&name).into_iter().filter_map(has_slash).collect();
    starts.into_iter().rev().filter(|_| separator == "/").for_each(|start| name.insert(start, '.'));
    replace_separators(&name, '.', separator)
}

/// Splits `a.b[c.d][0]` into `a`, `b`, `[c.d]` and `[0]`, each with its offset.
pub(super) fn split_elements(name: &str) -> Vec<(usize, &str)> {
    let (mut elements, mut start) = (Vec::new(), 0);
    let marks = scan_brackets(name).filter(|(_, c, is_outside)| *is_outside && ".[]".contains(*c));
    for (at, mark) in marks.map(|(at, c, _)| (at, c)).chain([(name.len(), '.')]) {
        let end = at + usize::from(mark == ']');
        // Only dots can enclose an empty name.
        if end > start || mark == '.' && !name[..at].ends_with(']') {
            elements.push((start, &name[start..end]));
        }
        start = at + usize::from(mark != '[');
    }
    elements
}

/// Splits a line into name and value at the first unescaped `=`, `:` or blank.
fn split_name_and_value(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.char_indices().find(|(_, c)| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(c));
        is_escaped = *c == '\\' && !is_escaped;
        ends
    });
    let (name, rest) = line.split_at(end.map_or(line.len(), |(at, _)| at));
    let rest = rest.trim_start_matches(BLANKS);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS);
    (name, rest)
}

fn unescape_property(text: &str) -> Option<String> {
    let mut units: Vec<u16> = Vec::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let c = match c {
            '\\' => match chars.next()? {
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                'f' => '\u{c}',
                'u' => {
                    let digits: String = chars.by_ref().take(4).filter(char::is_ascii_hexdigit).collect();
                    units.push(u16::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 4)?);
                    continue;
                }
                other => other,
            },
            c => c,
        };
        units.extend(c.encode_utf16(&mut [0; 2]).iter());
    }
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::Form;
    use crate::formats::tests::{SLASHES, convert_to_strings, list_noted_lines, to_string_pairs};

    #[test]
    fn documents_are_chosen_by_their_profiles() {
        let text = "a=1\n#---\nspring.config.activate.on-profile=dev\na=2\n!--- \n\
                    spring.config.activate.on-profile[0]=eu\nspring.config.activate.on-profile[1]=us\na=3\n";
        for (profile, value) in [("default", b"1"), ("dev", b"2"), ("eu", b"3"), ("us", b"3")] {
            let pairs = parse_properties(text, Layout { profiles: &[profile.to_owned()], ..SLASHES }).unwrap().pairs;
            assert!(matches!(&pairs[..], [only] if only.value == value), "{profile}: {pairs:?}");
        }
        assert_eq!(list_noted_lines(text, Form::Properties), [2, 5]);
        assert_eq!(convert_to_strings("a=1\n#---\na=2", Form::Properties), to_string_pairs(&[("a", "2")]));
        let lists = "a[0]=1\na[1].b=2\nm[x]=3\n#---\nspring.config.activate.on-profile=default\na[0]=4\nm[y]=5";
        assert_eq!(
            convert_to_strings(lists, Form::Properties),
            to_string_pairs(&[("a", "[4]"), ("m[x]", "3"), ("m[y]", "5")])
        );
        let beside_comment = "a=1\n# for laptops\n#---\nspring.config.activate.on-profile=dev\nb=2";
        assert_eq!(list_noted_lines(beside_comment, Form::Properties), [3]);
    }

    #[test]
    fn numbered_names_become_one_list() {
        for (text, key, list) in [
            ("a.b[1]=y\na.b[0]=w\n#---\na.b[0]=x", "a/b", r#"["x","y"]"#),
            ("a[0]=1.10\na[1]=007\na[2]=true\na[3]=null\na[4]=\na[5]=1 ", "a", r#"[1.10,"007",true,"null","","1 "]"#),
            ("a[0].z=1\na[0].b.c[0][0]=2\na[1]=3", "a", r#"[{"z":1,"b":{"c":[[2]]}},3]"#),
            ("a[0].m[/x.y]=1\na[0].m.[0]=2\na[0].b/c=3", "a", r#"[{"m":{"[/x.y]":1,"[0]":2},"b/c":3}]"#),
            ("m.[a.b].c[0]=1", "m/[a.b]/c", "[1]"),
            ("m[/a.b].c[0]=1", "m/[/a.b]/c", "[1]"),
            ("m[a.b].c[0]=1", "m[a/b]/c", "[1]"),
        ] {
            assert_eq!(convert_to_strings(text, Form::Properties), to_string_pairs(&[(key, list)]));
        }
        let text = "spring.profiles.active[0]=dev\n#---\nspring.config.activate.on-profile=dev\na=1";
        assert_eq!(convert_to_strings(text, Form::Properties).len(), 2);
    }

    #[test]
    fn numbered_names_that_make_no_list_stay_keys() {
        let deep = format!("a{}", "[0]".repeat(200));
        for names in
            ["a[1]", "a[0] a[2]", "a a[0]", "a[0] a[0].b", "a[0].b a[0][0]", "a[00]", "[0]", "a.[0]", "a[0][", &deep]
        {
            let keys = names.split(' ').map(|name| (name.replace('.', "/"), String::new()));
            assert_eq!(convert_to_strings(&names.replace(' ', "\n"), Form::Properties), Vec::from_iter(keys));
        }
    }

    #[test]
    fn backslash_alone_does_not_start_a_property() {
        let text = "\\\n# a comment\n \\\n\n\\\na=1\n";
        assert_eq!(convert_to_strings(text, Form::Properties), to_string_pairs(&[("a", "1")]));
    }

    #[test]
    fn properties_are_parsed_as_java_does() {
        let text = "! old\r\ndb.host = db1\ndb.port:5432\na\\ b c\nlong=one, \\\n   two\nsmile=\\ud83d\\ude00\\t\npath=c:\\\\x\nempty\n";
        let expected = [
            ("db/host", "db1"),
            ("db/port", "5432"),
            ("a b", "c"),
            ("long", "one, two"),
            ("smile", "\u{1f600}\t"),
            ("path", "c:\\x"),
            ("empty", ""),
        ];
        assert_eq!(convert_to_strings(text, Form::Properties), to_string_pairs(&expected));
        assert!(parse_properties("a=1\nb=\\u12", SLASHES).unwrap_err().contains("line 2"));
    }
}
