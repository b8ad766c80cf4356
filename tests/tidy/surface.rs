//! The rules that keep the public surface of the libraries from growing, and the released items out of new code.
//!
//! Items are identified by crate, owner and name, not by file, so they may move. `.ci/run semver` checks the opposite
//! direction: that nothing released is lost.

use super::{Source, assert_no_violations, find_whole_words, is_word_byte, item_end, line_number_at, project_root};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::process::Command;

/// The release whose public items are recorded in `RELEASED_ITEMS`.
const RELEASE_DIR: &str = "tests/released/0.7.0";
const RELEASED_ITEMS: &str = "public-items.txt";

const SERVER: &str = "tenure";
const COMMAND_LINE: &str = "tenure_cli";
const CLIENT_LIBRARY: &str = "tenure_client";

/// The crate that each path prefix belongs to. The first match counts.
const CRATES: &[(&str, &str)] = &[
    ("src/cli/", COMMAND_LINE),
    ("src/server/", SERVER),
    ("src/clients/rust/src/", CLIENT_LIBRARY),
    ("src/support/dial/", "tenure_dial"),
];

/// The files of the hidden modules. That of the command line is inline.
const INTERNAL_FILES: &[&str] = &["src/server/internal", "src/support/dial/internal", "src/clients/rust/src/internal"];

/// The trait `Publisher` has deprecated methods, and a trait's methods can only be declared inside it.
const ALLOWED_COMPAT_USES: &[(&str, &str)] = &[
    ("src/server/raft/state/applier.rs", "compat::notify_as_released"),
    ("src/server/raft/state/applier.rs", "compat::released_publisher_methods"),
    ("src/server/service/watch/publisher.rs", "compat::released_watchers_methods"),
];

/// The released types in `model` that have a private type of the same name in `model::log`.
const RELEASED_TYPES: &[&str] = &[
    "AuthCommand",
    "Batch",
    "Command",
    "NamespaceCommand",
    "NamespaceLimits",
    "Op",
    "OpReply",
    "Proposal",
    "Reply",
    "Txn",
    "TxnReply",
];

/// The words that can stand between `pub` and the name of an item.
const KEYWORDS: &[&str] = &["async", "const", "enum", "fn", "mod", "static", "struct", "trait", "type"];

/// Something that is declared `pub`.
#[derive(Debug)]
struct Item<'a> {
    source: &'a Source,
    at: usize,
    library: &'static str,
    /// The last keyword before the name. It is empty for a field.
    kind: &'a str,
    /// The type that has this method, constant or field. It is empty for other items.
    owner: &'a str,
    name: String,
}

impl Item<'_> {
    /// Returns the first two words of this item's line in `RELEASED_ITEMS`.
    fn heading(&self) -> String {
        format!("{} {}", self.library, if self.owner.is_empty() { self.kind } else { self.owner })
    }

    fn key(&self) -> String {
        format!("{} {}", self.heading(), self.name)
    }

    /// Returns the name that a `pub use` needs to export this item.
    fn exported_name(&self) -> &str {
        if self.owner.is_empty() { &self.name } else { self.owner }
    }

    fn has_attribute(&self, attribute: &str) -> bool {
        self.source.non_test_code[..self.at].rsplit([';', '{', '}']).next().is_some_and(|text| text.contains(attribute))
    }

    fn place(&self) -> String {
        format!("{}:{}", self.source.path, line_number_at(&self.source.text, self.at))
    }
}

fn find_library(source: &Source) -> Option<&'static str> {
    let found = CRATES.iter().find(|(prefix, _)| source.path.starts_with(prefix));
    found.map(|(_, library)| *library).filter(|_| source.is_rust())
}

fn is_in_module(source: &Source, module: &str) -> bool {
    source.path.strip_prefix(module).is_some_and(|rest| rest == ".rs" || rest.starts_with('/'))
}

/// Returns the part of the file that belongs to its crate's module `internal`.
fn find_internal_range(source: &Source) -> Range<usize> {
    let code = &source.non_test_code;
    match code.find("pub mod internal {") {
        Some(at) if source.path == "src/cli/lib.rs" => at..item_end(code.as_bytes(), at),
        _ if INTERNAL_FILES.iter().any(|module| is_in_module(source, module)) => 0..code.len(),
        _ => 0..0,
    }
}

/// Splits code into words, `::`, `->` and single characters, each with its offset. A word may start with `$`.
fn tokenize(code: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let rest = code[end..].trim_start();
        let length = match rest.chars().next()? {
            _ if rest.starts_with("::") || rest.starts_with("->") => 2,
            '$' | '_' | 'a'..='z' | 'A'..='Z' => {
                1 + rest.bytes().skip(1).take_while(|byte| is_word_byte(*byte)).count()
            }
            other => other.len_utf8(),
        };
        end = code.len() - rest.len() + length;
        Some((end - length, &rest[..length]))
    })
}

/// Parses the tokens after `impl` or `struct`. Returns the type's name and the position of the token that ends the
/// header: the opening bracket of the body, or a semicolon.
fn parse_header<'a>(tokens: &[&'a str]) -> (&'a str, usize) {
    let (mut name, mut angles, mut in_bounds) = ("", 0, false);
    for (position, token) in tokens.iter().enumerate() {
        match *token {
            "<" => angles += 1,
            ">" => angles -= 1,
            "where" => in_bounds = true,
            "{" => return (name, position),
            _ if angles > 0 || in_bounds => {}
            "(" | ";" => return (name, position),
            word => name = word,
        }
    }
    (name, tokens.len())
}

fn parse_items<'a>(source: &'a Source, library: &'static str) -> Vec<Item<'a>> {
    /// An open bracket. `owner` is `None` in a struct that is not `pub`, whose fields cannot be reached.
    struct Scope<'a> {
        owner: Option<&'a str>,
        is_tuple: bool,
        commas: usize,
    }
    let (offsets, tokens): (Vec<usize>, Vec<&str>) = tokenize(&source.non_test_code).unzip();
    let (mut items, mut scopes, mut bodies) = (Vec::new(), Vec::new(), BTreeMap::new());
    for (position, token) in tokens.iter().enumerate() {
        let (previous, rest) = (position.checked_sub(1).map_or(";", |before| tokens[before]), &tokens[position + 1..]);
        match (*token, rest) {
            ("impl" | "struct", _) if *token == "struct" || matches!(previous, ";" | "{" | "}" | "]") => {
                let (name, length) = parse_header(rest);
                bodies.insert(position + 1 + length, (*token == "impl" || previous == "pub").then_some(name));
            }
            ("{" | "(" | "[", _) => {
                let owner = bodies.remove(&position).unwrap_or(Some(""));
                scopes.push(Scope { owner, is_tuple: *token == "(", commas: 0 });
            }
            ("}" | ")" | "]", _) => drop(scopes.pop()),
            (",", _) => scopes.last_mut().into_iter().for_each(|scope| scope.commas += 1),
            ("pub", ["use", ..] | ["(", "crate" | "super" | "self", ")", ..] | ["(", "in", ..]) => {}
            ("pub", _) => {
                let Some(owner) = scopes.last().map_or(Some(""), |scope| scope.owner) else { continue };
                let keywords = rest.iter().take_while(|word| KEYWORDS.contains(word)).count();
                let name = match scopes.last() {
                    Some(scope) if scope.is_tuple && !owner.is_empty() => scope.commas.to_string(),
                    _ => rest[keywords].to_owned(),
                };
                // Without a keyword or an owner, this is a row of a macro such as `topics!`.
                let kind = rest[..keywords].last().unwrap_or(if owner.is_empty() { &"row" } else { &"" });
                if !name.starts_with('$') && !owner.starts_with('$') {
                    items.push(Item { source, at: offsets[position], library, kind, owner, name });
                }
            }
            _ => {}
        }
    }
    items
}

/// Expands the path at the start of `code`: `a::{b, c::d}` gives `[a, b]` and `[a, c, d]`.
fn expand_path(code: &str) -> Vec<Vec<&str>> {
    let (mut paths, mut path, mut groups) = (Vec::new(), Vec::new(), Vec::new());
    let mut previous = "::";
    for (_, token) in tokenize(code) {
        match (previous, token) {
            (_, "::") => {}
            ("::", "{") => groups.push(path.len()),
            (_, "," | "}") if !groups.is_empty() => {
                if !matches!(previous, "," | "}") {
                    paths.push(path.clone());
                }
                path.truncate(groups.pop_if(|_| token == "}").or(groups.last().copied()).unwrap_or(0));
                if groups.is_empty() {
                    return paths;
                }
            }
            ("::" | "{" | ",", _) => path.push(token),
            _ if groups.is_empty() => break,
            _ => {}
        }
        previous = token;
    }
    vec![path]
}

/// Returns the range of each `pub use` statement, without those two words.
fn find_reexports(code: &str) -> Vec<Range<usize>> {
    let end = |at: usize| code[at..].find(';').map_or(code.len(), |length| at + length);
    find_whole_words(code, "pub use").into_iter().map(|at| at + "pub use".len()..end(at)).collect()
}

/// Returns the paths that the file re-exports within the range.
fn list_reexported_paths(source: &Source, range: Range<usize>) -> Vec<Vec<&str>> {
    let code = &source.non_test_code[range];
    find_reexports(code).into_iter().flat_map(|statement| expand_path(&code[statement])).collect()
}

/// Returns the `pub` items of all libraries, except those that are only offered through a module `internal`.
fn list_public_items(sources: &[Source]) -> Vec<Item<'_>> {
    let (mut items, mut hidden, mut offered) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
    for (source, library) in sources.iter().filter_map(|source| Some((source, find_library(source)?))) {
        items.extend(parse_items(source, library));
        // Both of these files offer types from the client library's module `internal`.
        if matches!(source.path.as_str(), "src/cli/client/mod.rs" | "src/clients/rust/src/lib.rs") {
            for path in list_reexported_paths(source, 0..source.non_test_code.len()) {
                offered.extend(path.last().filter(|_| path.contains(&"internal")).map(|name| (*name, library)));
            }
        }
        for path in list_reexported_paths(source, find_internal_range(source)) {
            match path.as_slice() {
                _ if library == CLIENT_LIBRARY => {}
                ["crate", module @ .., "*"] => {
                    let module = format!("src/server/{}", module.join("/"));
                    let files = sources.iter().filter(|source| is_in_module(source, &module));
                    let exported =
                        files.flat_map(|file| parse_items(file, library)).filter(|item| item.owner.is_empty());
                    hidden.extend(exported.map(|item| (library, item.name)));
                }
                _ => hidden.extend(path.last().map(|name| (library, (*name).to_owned()))),
            }
        }
    }
    items.retain_mut(|item| {
        if !find_internal_range(item.source).contains(&item.at) {
            let is_the_module = item.kind == "mod" && item.name == "internal" && item.has_attribute("#[doc(hidden)]");
            return !is_the_module && !hidden.contains(&(item.library, item.exported_name().to_owned()));
        }
        let offered_by = offered.get(item.exported_name()).filter(|_| item.library == CLIENT_LIBRARY);
        offered_by.inspect(|library| item.library = library).is_some()
    });
    items
}

/// Returns the text of `RELEASED_ITEMS`. A name is repeated if several modules have an item of that name.
fn format_items(items: &[Item<'_>]) -> String {
    let sorted: BTreeSet<_> = items.iter().enumerate().map(|(at, item)| (item.heading(), &item.name, at)).collect();
    let mut lines: Vec<String> = Vec::new();
    for (heading, name, _) in sorted {
        match lines.last_mut() {
            Some(line) if line.starts_with(&format!("{heading}:")) && line.len() + name.len() < 120 => {
                line.extend([" ", name]);
            }
            _ => lines.push(format!("{heading}: {name}")),
        }
    }
    lines.join("\n") + "\n"
}

/// Returns the items whose key occurs more often than in the release. We cannot tell which of those is the new one.
fn find_new_items<'a, 'b>(items: &'a [Item<'b>], released: &str) -> Vec<&'a Item<'b>> {
    let mut growth: BTreeMap<String, i32> = BTreeMap::new();
    for (heading, names) in released.lines().filter_map(|line| line.split_once(": ")) {
        names.split(' ').for_each(|name| *growth.entry(format!("{heading} {name}")).or_default() -= 1);
    }
    items.iter().for_each(|item| *growth.entry(item.key()).or_default() += 1);
    items.iter().filter(|item| growth[&item.key()] > 0).collect()
}

fn check_surface_does_not_grow(sources: &[Source], released: &str) -> Vec<String> {
    let items = list_public_items(sources);
    let new = find_new_items(&items, released).into_iter().filter(|item| item.library != CLIENT_LIBRARY);
    new.map(|item| {
        format!("{}: `{}` is new: make it `pub(crate)`, or offer it in `internal`", item.place(), item.key())
    })
    .collect()
}

fn check_new_client_types_can_grow(sources: &[Source], released: &str) -> Vec<String> {
    let items = list_public_items(sources);
    let has_public_field = |of: &Item<'_>| {
        items.iter().any(|item| item.source.path == of.source.path && item.owner == of.name && item.kind.is_empty())
    };
    find_new_items(&items, released)
        .into_iter()
        .filter(|item| item.library == CLIENT_LIBRARY && !item.has_attribute("#[non_exhaustive]"))
        .filter(|item| item.kind == "enum" || (item.kind == "struct" && has_public_field(item)))
        .map(|item| format!("{}: `{}` needs `#[non_exhaustive]` or private fields", item.place(), item.name))
        .collect()
}

fn is_server_outside_compat(source: &Source) -> bool {
    find_library(source) == Some(SERVER) && !is_in_module(source, "src/server/compat")
}

/// Returns the offsets of `word` in the code, except in `pub use` statements.
fn find_outside_reexports(code: &str, word: &str) -> Vec<usize> {
    let reexports = find_reexports(code);
    find_whole_words(code, word).into_iter().filter(|at| !reexports.iter().any(|range| range.contains(at))).collect()
}

pub(super) fn check_compat_is_only_reexported(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources.iter().filter(|source| is_server_outside_compat(source)) {
        for at in find_outside_reexports(&source.code, "compat") {
            let (before, rest) = source.code.split_at(at);
            let is_declaration = before.ends_with("mod ") && rest.starts_with("compat;");
            let is_allowed =
                ALLOWED_COMPAT_USES.iter().any(|(file, path)| source.path == *file && rest.starts_with(path));
            if !is_declaration && !is_allowed {
                let line = line_number_at(&source.code, at);
                complaints.push(format!("{}:{line}: only `pub use` may name `compat`", source.path));
            }
        }
    }
    complaints
}

pub(super) fn check_released_types_are_unused(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources.iter().filter(|source| is_server_outside_compat(source)) {
        let code = &source.non_test_code;
        for at in find_outside_reexports(code, "model") {
            for path in expand_path(&code[at..]).into_iter().filter(|path| path.get(1) != Some(&"log")) {
                let item = path.iter().find(|segment| segment.starts_with(char::is_uppercase));
                if item.is_some_and(|name| RELEASED_TYPES.contains(name)) || path == ["model", "*"] {
                    let (line, path) = (line_number_at(code, at), path.join("::"));
                    complaints.push(format!("{}:{line}: `{path}` is released: use `model::log`", source.path));
                }
            }
        }
    }
    complaints
}

#[test]
fn public_surface_does_not_grow() {
    let sources = super::load_project_sources();
    let released = fs::read_to_string(project_root().join(RELEASE_DIR).join(RELEASED_ITEMS)).expect("a list of items");
    assert_no_violations("no new public items", &check_surface_does_not_grow(&sources, &released));
    assert_no_violations("new client types can grow", &check_new_client_types_can_grow(&sources, &released));
}

#[test]
#[ignore = "writes the list of released items; run it at a release, or after a change to the parser"]
fn record_released_items() {
    let git = |arguments: &[&str]| {
        let output = Command::new("git").current_dir(project_root()).args(arguments).output().expect("git runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let folder = project_root().join(RELEASE_DIR);
    let commit = fs::read_to_string(folder.join("commit")).expect("the released commit");
    let paths = git(&["ls-tree", "-r", "--name-only", commit.trim(), "src"]);
    let load = |path: &str| Source::new(path, &git(&["show", &format!("{}:{path}", commit.trim())]));
    let sources: Vec<Source> = paths.lines().filter(|path| path.ends_with(".rs")).map(load).collect();
    fs::write(folder.join(RELEASED_ITEMS), format_items(&list_public_items(&sources))).expect("a writable folder");
}

mod self_tests {
    use super::*;
    use crate::self_tests::assert_rule_flags_only_bad_input;

    const RELEASED: &str = "tenure Old: field run\ntenure struct: Old\ntenure_client enum: Old\n";

    #[test]
    fn items_are_listed_with_their_owners() {
        let code = "pub mod m; pub struct A<F: Fn() -> u8>(u8, pub F); pub struct B { pub b: [u8; 2], c: u8 }
            impl<F: Fn() -> u8> m::A<F> where F: Copy { pub const fn new() -> impl Copy {} pub const MAX: u8 = 1; }
            pub async fn f() {} topics! { pub row => Topic; }";
        assert_eq!(
            format_items(&list_public_items(&[Source::new("src/server/a.rs", code)])),
            "tenure A: 1 MAX new\ntenure B: b\ntenure fn: f\ntenure mod: m\ntenure row: row\ntenure struct: A B\n"
        );
    }

    #[test]
    fn new_public_items_are_detected() {
        assert_rule_flags_only_bad_input(
            |sources| check_surface_does_not_grow(sources, RELEASED),
            &[
                ("src/server/model/a.rs", "#[doc(hidden)] pub fn new() {}"),
                ("src/server/model/a.rs", "pub struct Old { pub other: u8 }"),
                ("src/server/model/a.rs", "impl Old { pub fn other() {} }"),
                ("src/server/model/a.rs", "pub struct Old; mod log { pub struct Old; }"),
                ("src/server/lib.rs", "pub mod internal;"),
                ("src/cli/a.rs", "pub struct Old;"),
                ("src/support/dial/a.rs", "pub static NEW: u8 = 0;"),
            ],
            &[
                ("src/server/compat/a.rs", "pub struct Old { pub field: u8 } impl Old { pub fn run() {} }"),
                ("src/server/model/a.rs", "pub(crate) struct New { pub field: u8 } pub use a::Old; pub fn $name() {}"),
                ("src/server/model/a.rs", "#[cfg(test)] pub fn new() {}"),
                ("src/server/lib.rs", "#[doc(hidden)] pub mod internal;"),
                ("src/server/internal.rs", "pub fn new() {}"),
                ("src/cli/lib.rs", "#[doc(hidden)] pub mod internal { pub fn new() {} }"),
                ("src/clients/rust/src/a.rs", "pub fn new() {}"),
            ],
        );
    }

    #[test]
    fn reexports_decide_whether_an_item_is_public() {
        let count = |path: &str, code: &str, defined_in: &str| {
            let definition = Source::new(defined_in, "pub struct New(pub u8); impl New { pub fn run() {} }");
            check_surface_does_not_grow(&[Source::new(path, code), definition], RELEASED).len()
        };
        assert_eq!(count("src/server/internal.rs", "pub use crate::{a::{New as B, C}, D};", "src/server/a.rs"), 0);
        assert_eq!(count("src/server/internal.rs", "pub use crate::a::*;", "src/server/a.rs"), 0);
        assert_eq!(count("src/server/internal.rs", "use crate::a::New; pub use crate::b::*;", "src/server/a.rs"), 3);
        let library = "src/clients/rust/src/internal/a.rs";
        assert_eq!(count("src/cli/client/mod.rs", "pub use tenure_client::internal::a::New;", library), 3);
        assert_eq!(count("src/cli/client/mod.rs", "pub(crate) use tenure_client::internal::a::New;", library), 0);
    }

    #[test]
    fn client_types_that_cannot_grow_are_detected() {
        let path = "src/clients/rust/src/a.rs";
        assert_rule_flags_only_bad_input(
            |sources| check_new_client_types_can_grow(sources, RELEASED),
            &[
                (path, "pub struct New { pub a: u8 }"),
                (path, "pub struct New(pub u8);"),
                (path, "#[non_exhaustive] pub enum A {} pub enum New { A }"),
            ],
            &[
                (path, "pub struct New { pub(crate) a: u8 } impl New { pub fn a() {} } pub enum Old {}"),
                (path, "#[non_exhaustive] #[derive(Debug)] pub struct New { pub a: u8 }"),
                ("src/clients/rust/src/internal/a.rs", "pub enum New { A }"),
            ],
        );
    }

    #[test]
    fn uses_of_compat_are_detected() {
        assert_rule_flags_only_bad_input(
            check_compat_is_only_reexported,
            &[
                ("src/server/raft/a.rs", "pub use a::B; use crate::{compat, model};"),
                ("src/server/raft/a.rs", "pub(crate) use crate::compat::A;"),
                ("src/server/raft/a.rs", "crate::compat::released_publisher_methods!();"),
                ("src/server/raft/state/applier.rs", "crate::compat::other();"),
            ],
            &[
                ("src/server/lib.rs", "mod compat; pub use crate::{\n    compat::A,\n};"),
                ("src/server/compat/a.rs", "use crate::compat::A;"),
                ("src/server/raft/state/applier.rs", "crate::compat::released_publisher_methods!();"),
            ],
        );
    }

    #[test]
    fn uses_of_released_types_are_detected() {
        assert_rule_flags_only_bad_input(
            check_released_types_are_unused,
            &[
                ("src/server/raft/a.rs", "use crate::{env, model::{log::Op, Batch as Old}};"),
                ("src/server/raft/a.rs", "use crate::model::command::Txn;"),
                ("src/server/raft/a.rs", "use crate::model::*;"),
                ("src/server/raft/a.rs", "fn f() { g(model::Reply::Done) }"),
            ],
            &[
                ("src/server/raft/a.rs", "use crate::model::{log::{Batch, Op}, PutOp, Need::Txn}; fn f(model: Op) {}"),
                ("src/server/raft/a.rs", "pub use crate::model::Batch; #[cfg(test)] use crate::model::Op;"),
                ("src/server/compat/a.rs", "use crate::model::Batch;"),
                ("src/cli/a.rs", "use crate::model::Batch;"),
            ],
        );
    }
}
