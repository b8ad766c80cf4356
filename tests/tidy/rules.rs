//! Tests the structural rules that Cargo cannot enforce: the layers inside a crate, where a crate may use a library, what
//! the deterministic crates may not contain, and the conventions for every file.
//!
//! It uses only the standard library and looks only at text. A rule that needs a compiler belongs in clippy. Each rule
//! is a function that returns the violations in the sources, and has a self-test that breaks it on purpose.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The modules of large crates, lowest layer first. Each may import only the ones listed before it.
const PARTS: &[(&str, &[&str])] = &[
    (
        "machine",
        &[
            "error",
            "levels",
            "state",
            "read",
            "writer",
            "apply",
            "image",
            "dry_run",
            "trim",
            "erase",
            "repair",
            "new_history",
            "namespaces",
        ],
    ),
    ("raft", &["protocol", "settings", "log", "state", "snapshots", "proposals", "link", "handle", "groups"]),
];

/// Libraries that only one part of their crate may use, each with the path prefixes of that part.
const LIBRARY_LOCATIONS: &[(&str, &[&str])] = &[
    ("sled", &["src/server/storage/sled.rs"]),
    (
        "tonic",
        &[
            "src/server/api/etcd/",
            "src/server/peer/",
            "src/cli/client/",
            "src/support/shell/client/",
            "src/agent/health_probe/",
        ],
    ),
    ("prost", &["src/server/api/etcd/", "src/cli/client/etcd/"]),
    ("rustls", &["src/server/net/tls/", "src/support/dial/"]),
    (
        "reqwest",
        &[
            "src/cli/client/",
            "src/support/shell/client/",
            "src/clients/rust/src/internal/http/",
            "src/cli/bench",
            "src/server/node/tasks/jwt_keys.rs",
            "src/server/backup/location/http.rs",
        ],
    ),
    ("jsonwebtoken", &["src/server/service/auth/jwt/"]),
    ("signal_hook", &["src/support/shell/signals.rs"]),
    ("hickory_proto", &["src/agent/services/dns/"]),
    ("minijinja", &["src/agent/templates/jinja/"]),
    ("postcard", &["src/server/model/codec.rs"]),
    ("argon2", &["src/server/service/auth/"]),
    ("object_store", &["src/server/backup/location"]),
    ("age", &["src/server/backup/encryption"]),
];

/// Calls that only `env` may make: reading the real clock and spawning tasks.
const ENV_ONLY: &[&str] =
    &["tokio::spawn", "task::spawn", "spawn_blocking", "spawn_local", "Instant::now", "SystemTime::now"];

/// Names through which a stored value can reach a response without a check whether it is secret, each with the paths that
/// may use it. New code goes through `SecretFilter` or `Kv::read_for_caller` instead.
const UNCHECKED_VALUES: &[(&str, &[&str])] = &[
    // The service audits what transactions and watches return.
    ("ValueDisplay::Shown", &["src/server/api/rest/codec/", "src/server/api/rest/txn/"]),
    ("from_keys_only", &["src/server/api/rest/codec/", "src/server/api/rest/txn/", "src/server/api/rest/watch/"]),
    ("view.get", UNAUDITED_READERS),
    ("view().get", UNAUDITED_READERS),
    ("view.range", UNAUDITED_READERS),
    ("view().range", UNAUDITED_READERS),
    ("caller).get", UNAUDITED_READERS),
    ("caller).range", UNAUDITED_READERS),
];
/// Each audits what it reads, or reads only hidden keys, or returns no value.
const UNAUDITED_READERS: &[&str] = &[
    "src/server/service/claims/election.rs",
    "src/server/service/claims/queue.rs",
    "src/server/service/claims/queue_position.rs",
    "src/server/service/claims/release.rs",
    "src/server/service/kv/masked_txn.rs",
    "src/server/service/kv/mod.rs",
    "src/server/service/kv/plans.rs",
    "src/server/service/leases/mod.rs",
    "src/server/service/leases/renew_on_put.rs",
    "src/server/service/rules/secrets.rs",
];

/// Identifiers that would make applying an entry depend on more than the log, or that need an async runtime.
const NOT_DETERMINISTIC: &[&str] = &[
    "async",
    "await",
    "tokio",
    "futures_util",
    "Instant",
    "SystemTime",
    "rand",
    "HashMap",
    "HashSet",
    "RandomState",
    "DefaultHasher",
    "f32",
    "f64",
];
const DETERMINISTIC_DIRS: &[&str] = &["src/server/model/", "src/server/storage/", "src/server/machine/"];

const TOP_LEVEL: &[&str] = &[
    "Cargo.toml",
    "Cargo.lock",
    "src",
    "openapi.yaml",
    "tests",
    "scripts",
    "deploy",
    "docs",
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "LICENSE",
];

const GENERATED: &[&str] = &["Cargo.lock", "src/support/generated"];

const FOLDER_ENTRIES_MAX: usize = 22;

const BANNED_NAMES: &[&str] = &["util", "utils", "helper", "helpers", "common", "misc", "stuff"];

/// These strings and the paths below are split, so that this file does not trigger its own rules.
const UNFINISHED_MARKERS: &[&str] =
    &[concat!("TO", "DO"), concat!("FIX", "ME"), concat!("X", "XX"), concat!("HA", "CK")];
const LOCAL_PATHS: &[&str] = &[
    concat!("/wo", "rk/"),
    concat!("/ro", "ot/"),
    concat!("/ho", "me/"),
    concat!("/Us", "ers/"),
    concat!("C:", "\\Users"),
];

/// A text file of the project. For Rust files, `code` is the text with comments and the contents of literals
/// replaced by spaces, and `non_test_code` is `code` with the tests blanked too.
#[derive(Debug)]
struct Source {
    path: String,
    text: String,
    code: String,
    non_test_code: String,
}

impl Source {
    fn new(path: &str, text: &str) -> Self {
        let rust = Path::new(path).extension().is_some_and(|extension| extension == "rs");
        let code = if rust { blank_comments_and_literals(text) } else { String::new() };
        let is_test = path.starts_with("tests/") || path.ends_with("/tests.rs") || path.contains("/tests/");
        let product = if is_test { String::new() } else { blank_test_items(&code) };
        Self { path: path.into(), text: text.into(), code, non_test_code: product }
    }

    fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    /// Returns the name of the server's crate that has this file, and the file's path in that crate.
    fn split_server_path(&self) -> Option<(&str, &str)> {
        self.path.strip_prefix("src/server/")?.split_once('/')
    }

    fn is_in_server_crate(&self, name: &str) -> bool {
        self.split_server_path().is_some_and(|(own, _)| own == name)
    }
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// Returns the offsets at which `needle` occurs in `code` as a whole word.
fn find_whole_words(code: &str, needle: &str) -> Vec<usize> {
    let bytes = code.as_bytes();
    let whole = |at: usize| {
        let before = at == 0 || !is_word_byte(bytes[at - 1]);
        before && bytes.get(at + needle.len()).is_none_or(|byte| !is_word_byte(*byte))
    };
    code.match_indices(needle).map(|(at, _)| at).filter(|at| whole(*at)).collect()
}

fn line_number_at(text: &str, at: usize) -> usize {
    text[..at].bytes().filter(|byte| *byte == b'\n').count() + 1
}

/// Replaces comments and the contents of string and character literals with spaces. Line breaks are kept.
fn blank_comments_and_literals(text: &str) -> String {
    let bytes = text.as_bytes();
    let mut out = bytes.to_vec();
    let mut at = 0;
    while at < bytes.len() {
        let (keep, end) = match bytes[at] {
            b'/' if bytes.get(at + 1) == Some(&b'/') => (0, line_end(bytes, at)),
            b'/' if bytes.get(at + 1) == Some(&b'*') => (0, block_comment_end(bytes, at)),
            b'r' | b'b' | b'c' if at == 0 || !is_word_byte(bytes[at - 1]) => match parse_raw_string(bytes, at) {
                Some((keep, end)) => (keep, end),
                None => {
                    at += 1;
                    continue;
                }
            },
            b'"' => (1, quoted_literal_end(bytes, at, b'"')),
            b'\'' if is_char_literal(bytes, at) => (1, quoted_literal_end(bytes, at, b'\'')),
            _ => {
                at += 1;
                continue;
            }
        };
        let end = end.min(bytes.len());
        let inside = at + keep..end.saturating_sub(keep.min(1)).max(at + keep);
        for byte in &mut out[inside] {
            if *byte != b'\n' {
                *byte = b' ';
            }
        }
        at = end.max(at + 1);
    }
    String::from_utf8(out).expect("whole characters are blanked")
}

fn line_end(bytes: &[u8], at: usize) -> usize {
    bytes[at..].iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |length| at + length)
}

fn block_comment_end(bytes: &[u8], start: usize) -> usize {
    let (mut at, mut level) = (start, 0);
    while at < bytes.len() {
        if bytes[at..].starts_with(b"/*") {
            (at, level) = (at + 2, level + 1);
        } else if bytes[at..].starts_with(b"*/") {
            (at, level) = (at + 2, level - 1);
            if level == 0 {
                return at;
            }
        } else {
            at += 1;
        }
    }
    at
}

/// Parses a raw string such as `r"…"` or `br#"…"#`. Returns the length of its opening delimiter and its end offset.
fn parse_raw_string(bytes: &[u8], start: usize) -> Option<(usize, usize)> {
    let mut at = start;
    while matches!(bytes.get(at), Some(b'b' | b'c')) && at < start + 1 {
        at += 1;
    }
    if bytes.get(at) != Some(&b'r') {
        return None;
    }
    let hashes = bytes[at + 1..].iter().take_while(|byte| **byte == b'#').count();
    if bytes.get(at + 1 + hashes) != Some(&b'"') {
        return None;
    }
    let closing: Vec<u8> = std::iter::once(b'"').chain(std::iter::repeat_n(b'#', hashes)).collect();
    let inside = at + 2 + hashes;
    let length = bytes[inside..].windows(closing.len()).position(|window| window == closing);
    let end = length.map_or(bytes.len(), |length| inside + length + closing.len());
    Some((inside - start, end))
}

fn quoted_literal_end(bytes: &[u8], start: usize, quote: u8) -> usize {
    let mut at = start + 1;
    while at < bytes.len() && bytes[at] != quote {
        at += if bytes[at] == b'\\' { 2 } else { 1 };
    }
    at + 1
}

/// A quote starts a lifetime unless it closes after one character or an escape.
fn is_char_literal(bytes: &[u8], at: usize) -> bool {
    match bytes.get(at + 1) {
        Some(b'\\') => true,
        Some(byte) if byte.is_ascii() => bytes.get(at + 2) == Some(&b'\''),
        Some(_) => bytes[at + 1..].iter().take(5).any(|byte| *byte == b'\''),
        None => false,
    }
}

/// Replaces every item marked `#[cfg(test)]` with spaces.
fn blank_test_items(code: &str) -> String {
    let mut out = code.as_bytes().to_vec();
    let mut from = 0;
    while let Some(found) = code[from..].find("#[cfg(test)]") {
        let start = from + found;
        let end = item_end(code.as_bytes(), start + "#[cfg(test)]".len());
        for byte in &mut out[start..end] {
            if *byte != b'\n' {
                *byte = b' ';
            }
        }
        from = end;
    }
    String::from_utf8(out).expect("whole items are blanked")
}

/// Returns the end offset of the item that starts at `at`: after its closing brace, or a semicolon before any brace.
fn item_end(bytes: &[u8], mut at: usize) -> usize {
    let mut level = 0;
    while at < bytes.len() {
        match bytes[at] {
            b'{' => level += 1,
            b'}' if level <= 1 => return at + 1,
            b'}' => level -= 1,
            b';' if level == 0 => return at + 1,
            _ => {}
        }
        at += 1;
    }
    at
}

/// Finds the modules that directly follow `root` in paths: `a` in `root::a::b`, or `a` and `c` in `root::{a::b, c}`.
fn find_modules_after_prefix(code: &str, root: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    for at in find_whole_words(code, root) {
        let rest = &code[at + root.len()..];
        let Some(rest) = rest.trim_start().strip_prefix("::") else { continue };
        let rest = rest.trim_start();
        if let Some(group) = rest.strip_prefix('{') {
            found.extend(first_segments_in_group(group).into_iter().map(|head| (at, head)));
        } else {
            found.push((at, rest.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()));
        }
    }
    found
}

/// Returns the first identifier of each path in a `{…}` import group. `group` starts after the opening brace.
fn first_segments_in_group(group: &str) -> Vec<String> {
    let (mut heads, mut level, mut head, mut in_head) = (Vec::new(), 0, String::new(), true);
    for c in group.chars() {
        match c {
            '{' => level += 1,
            '}' if level == 0 => break,
            '}' => level -= 1,
            ',' if level == 0 => {
                heads.push(std::mem::take(&mut head));
                in_head = true;
            }
            c if level == 0 && in_head && (c.is_alphanumeric() || c == '_') => head.push(c),
            ':' if level == 0 => in_head = false,
            _ => {}
        }
    }
    heads.push(head);
    heads.retain(|head| !head.is_empty());
    heads
}

/// Finds the modules of its own crate that a file names, by `crate::` or by climbing to the crate's root.
fn find_imported_modules(code: &str, path_in_crate: &str) -> Vec<(usize, String)> {
    let depth = path_in_crate.split('/').filter(|part| *part != "mod.rs").count();
    let named =
        ["crate".to_owned(), vec!["super"; depth].join("::")].map(|root| find_modules_after_prefix(code, &root));
    named.into_iter().flatten().filter(|(_, module)| module != "super").collect()
}

fn check_client_is_independent_of_commands(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources {
        let path = ["src/cli/", "src/support/shell/"].iter().find_map(|root| source.path.strip_prefix(root));
        let Some(path) = path.filter(|path| path.starts_with("client/")) else {
            continue;
        };
        for (at, module) in find_imported_modules(&source.code, path).iter().filter(|(_, module)| module != "client") {
            let line = line_number_at(&source.code, *at);
            complaints.push(format!("{}:{line}: `client` must not import `{module}`", source.path));
        }
        for name in ["tenure_backup", "tenure_node", "tenure_schema", "tenure_service"] {
            for at in find_whole_words(&source.code, name) {
                let line = line_number_at(&source.code, at);
                complaints.push(format!("{}:{line}: `client` must not use `{name}`", source.path));
            }
        }
    }
    complaints
}

fn check_submodule_order(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources.iter().filter(|source| source.is_rust()) {
        let Some((name, path)) = source.split_server_path() else { continue };
        let Some((_, parts)) = PARTS.iter().find(|(layered, _)| *layered == name) else { continue };
        let part = path.split(['/', '.']).next().unwrap_or(path);
        if matches!(part, "lib" | "tests") {
            continue;
        }
        let Some(rank) = parts.iter().position(|known| *known == part) else {
            complaints.push(format!("{}: `{part}` has no place in PARTS", source.path));
            continue;
        };
        for (at, target) in find_imported_modules(&source.non_test_code, path) {
            if !parts[..=rank].contains(&target.as_str()) {
                let line = line_number_at(&source.non_test_code, at);
                complaints.push(format!("{}:{line}: `{part}` must not import `{target}`", source.path));
            }
        }
    }
    complaints
}

/// Returns the accessor and the handle of each row of `topics!`, in order.
fn list_service_topics(sources: &[Source]) -> Vec<(&str, &str)> {
    let table = sources.iter().filter(|source| source.path == "src/server/service/lib.rs");
    let table = table.filter_map(|source| source.code.split_once("\ntopics! {")?.1.split("\n}").next());
    let rows = table.flat_map(str::lines).filter_map(|line| line.split_once(" => "));
    rows.filter_map(|(before, after)| Some((before.rsplit(' ').next()?, after.split(['(', ' ', ';']).next()?)))
        .collect()
}

fn check_topic_order(sources: &[Source]) -> Vec<String> {
    let (topics, mut complaints) = (list_service_topics(sources), Vec::new());
    for source in sources.iter().filter(|source| source.is_in_server_crate("service")) {
        let code = &source.non_test_code;
        for at in find_whole_words(code, "impl") {
            let block: String = code[at..item_end(code.as_bytes(), at)].split_whitespace().collect();
            let header = block.trim_start_matches("impl").trim_start_matches("<'a>");
            let Some(own) = topics.iter().position(|(_, handle)| header.starts_with(&format!("{handle}<"))) else {
                continue;
            };
            for (later, _) in topics[own + 1..].iter().filter(|(name, _)| block.contains(&format!("service.{name}()")))
            {
                complaints.push(format!("{}: `{}` must not call `{later}`", source.path, topics[own].0));
            }
        }
    }
    complaints
}

/// Returns the offset where `code` first uses the library. Ignores our own modules with the same name.
fn find_library_use(code: &str, library: &str) -> Option<usize> {
    let bytes = code.as_bytes();
    find_whole_words(code, library).into_iter().find(|at| {
        let behind = code[at + library.len()..].trim_start();
        let before = code[..*at].trim_end();
        let path_start = !before.ends_with("::") || {
            let head = &before[..before.len() - 2];
            head.as_bytes().last().is_none_or(|byte| !is_word_byte(*byte) && *byte != b'>')
        };
        let imported = before.ends_with("use") || before.ends_with("extern crate");
        let field_or_method = *at > 0 && bytes[at - 1] == b'.';
        path_start && !field_or_method && (behind.starts_with("::") || imported)
    })
}

fn check_library_locations(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources.iter().filter(|source| source.path.starts_with("src/")) {
        for (library, homes) in LIBRARY_LOCATIONS {
            if homes.iter().any(|home| source.path.starts_with(home)) {
                continue;
            }
            if let Some(at) = find_library_use(&source.non_test_code, library) {
                let line = line_number_at(&source.non_test_code, at);
                complaints.push(format!("{}:{line}: `{library}` lives in {}", source.path, homes.join(", ")));
            }
        }
    }
    complaints
}

fn check_clocks_and_spawns_are_in_env(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    // The client library cannot use `env`, which is part of the server.
    let is_exempt = |source: &Source| source.is_in_server_crate("env") || source.path.starts_with("src/clients/");
    for source in sources.iter().filter(|source| source.path.starts_with("src/") && !is_exempt(source)) {
        for call in ENV_ONLY {
            for at in find_whole_words(&source.non_test_code, call) {
                let line = line_number_at(&source.non_test_code, at);
                complaints.push(format!("{}:{line}: `{call}` belongs to src/server/env", source.path));
            }
        }
    }
    complaints
}

fn check_values_pass_the_secret_check(sources: &[Source]) -> Vec<String> {
    let is_in = |source: &Source, paths: &[&str]| paths.iter().any(|path| source.path.starts_with(path));
    let mut complaints = Vec::new();
    for source in sources.iter().filter(|source| is_in(source, &["src/server/api/", "src/server/service/"])) {
        for (name, _) in UNCHECKED_VALUES.iter().filter(|(_, allowed)| !is_in(source, allowed)) {
            for at in find_whole_words(&source.non_test_code, name) {
                let line = line_number_at(&source.non_test_code, at);
                complaints
                    .push(format!("{}:{line}: `{name}` may give out a secret unmasked and unaudited", source.path));
            }
        }
    }
    complaints
}

fn check_core_is_deterministic(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in
        sources.iter().filter(|source| DETERMINISTIC_DIRS.iter().any(|folder| source.path.starts_with(folder)))
    {
        for banned in NOT_DETERMINISTIC {
            for at in find_whole_words(&source.non_test_code, banned) {
                complaints.push(format!("{}:{}: `{banned}`", source.path, line_number_at(&source.non_test_code, at)));
            }
        }
    }
    complaints
}

fn check_module_docs(sources: &[Source]) -> Vec<String> {
    let rust = sources.iter().filter(|source| source.is_rust());
    rust.filter(|source| !source.text.starts_with("//! "))
        .map(|source| format!("{}: does not open with `//!`", source.path))
        .collect()
}

fn check_banned_file_names(sources: &[Source]) -> Vec<String> {
    let stems = |path: &str| path.split('/').map(|part| part.split('.').next().unwrap_or(part).to_owned()).collect();
    let named: Vec<(&str, Vec<String>)> =
        sources.iter().map(|source| (source.path.as_str(), stems(&source.path))).collect();
    let banned = |stems: &Vec<String>| stems.iter().any(|stem| BANNED_NAMES.contains(&stem.as_str()));
    named
        .iter()
        .filter(|(_, stems)| banned(stems))
        .map(|(path, _)| format!("{path}: says nothing by its name"))
        .collect()
}

/// Returns the names in each folder.
fn list_folder_entries(sources: &[Source]) -> BTreeMap<&Path, BTreeSet<&str>> {
    let mut folders: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for path in sources.iter().flat_map(|source| Path::new(&source.path).ancestors()) {
        if let (Some(folder), Some(name)) = (path.parent(), path.file_name()) {
            folders.entry(folder).or_default().extend(name.to_str());
        }
    }
    folders
}

fn check_folder_sizes(sources: &[Source]) -> Vec<String> {
    let has_code = |folder: &Path| folder.starts_with("src") || folder.starts_with("tests/it");
    let folders = list_folder_entries(sources).into_iter();
    // Go allows a package's tests only in its own folder.
    let is_counted = |name: &str| !["Cargo.toml", "go.mod", "go.sum"].contains(&name) && !name.ends_with("_test.go");
    let count_entries = |names: &BTreeSet<&str>| names.iter().filter(|name| is_counted(name)).count();
    folders
        .filter(|(folder, names)| has_code(folder) && count_entries(names) > FOLDER_ENTRIES_MAX)
        .map(|(folder, names)| format!("{}: has {} entries: group them by topic", folder.display(), names.len()))
        .collect()
}

/// On macOS and Windows, such names are the same file.
fn check_names_differ_beyond_case(sources: &[Source]) -> Vec<String> {
    let count_distinct =
        |names: &BTreeSet<&str>| names.iter().map(|name| name.to_lowercase()).collect::<BTreeSet<_>>().len();
    let folders = list_folder_entries(sources).into_iter();
    folders
        .filter(|(_, names)| count_distinct(names) < names.len())
        .map(|(folder, _)| format!("{}: two names differ only in case", folder.display()))
        .collect()
}

fn check_unfinished_markers(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources {
        for marker in UNFINISHED_MARKERS {
            for at in find_whole_words(&source.text, marker) {
                complaints.push(format!("{}:{}: {marker}", source.path, line_number_at(&source.text, at)));
            }
        }
    }
    complaints
}

fn check_local_paths(sources: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for source in sources {
        for path in LOCAL_PATHS {
            for (at, _) in source.text.match_indices(path) {
                complaints.push(format!("{}:{}: {path}", source.path, line_number_at(&source.text, at)));
            }
        }
    }
    complaints
}

/// `cargo install --git URL` refuses a repository in which two packages have a binary, even outside the workspace.
/// Only the root package may have one. The patterns below start with a slash, so they do not match its files.
fn check_no_second_binary(sources: &[Source]) -> Vec<String> {
    let adds_binary = |Source { path, text, .. }: &&Source| {
        let is_declared = path.ends_with("/Cargo.toml") && text.lines().any(|line| line.trim().starts_with("[[bin]]"));
        is_declared || path.ends_with("/src/main.rs") || path.contains("/src/bin/")
    };
    let found = sources.iter().filter(adds_binary);
    found
        .map(|source| format!("{}: a second binary breaks `cargo install --git`; use an example", source.path))
        .collect()
}

/// Returns the lines of a Markdown page that are outside code blocks, with their line numbers.
fn lines_outside_code_blocks(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut code = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        let fence = line.trim_start().starts_with("```");
        code ^= fence;
        !code && !fence
    })
}

/// Returns whether the page has a heading for which GitHub would generate this anchor.
fn has_heading(text: &str, anchor: &str) -> bool {
    let anchor_of = |heading: &str| -> String {
        let kept = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    let headings = lines_outside_code_blocks(text).filter(|(_, line)| line.starts_with('#'));
    headings.map(|(_, line)| line.trim_start_matches('#').trim()).any(|heading| anchor_of(heading) == anchor)
}

/// Resolves `link` in the file `from` to a path relative to the project root. Returns `None` if it leaves the project.
fn resolve_link(from: &str, link: &str) -> Option<String> {
    let mut parts: Vec<&str> = from.split('/').collect();
    if !link.is_empty() {
        parts.pop();
    }
    for part in link.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." {
            parts.pop()?;
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

fn check_markdown_links(sources: &[Source]) -> Vec<String> {
    let there = |page: &Source, link: &str| {
        let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
        let Some(path) = resolve_link(&page.path, path) else { return false };
        let below = format!("{path}/");
        sources.iter().any(|source| {
            let file = source.path == path && (anchor.is_empty() || has_heading(&source.text, anchor));
            file || (anchor.is_empty() && source.path.starts_with(&below))
        })
    };
    let mut complaints = Vec::new();
    for page in sources.iter().filter(|source| source.path.ends_with(".md")) {
        for (number, line) in lines_outside_code_blocks(&page.text) {
            let links = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
            for link in links.filter(|link| !link.contains(':') && !there(page, link)) {
                complaints.push(format!("{}:{number}: nothing is at {link}", page.path));
            }
        }
    }
    complaints
}

/// Each paragraph of a list of accepted differences must begin with `step: TITLE`. The changelog's newest section must
/// have a cell that begins with `**TITLE**` in its table of upgrade steps.
fn check_differences_have_upgrade_steps(sources: &[Source]) -> Vec<String> {
    let changelog = sources.iter().find(|source| source.path == "CHANGELOG.md").map_or("", |source| &source.text);
    let newest = changelog.split("\n## ").nth(1).unwrap_or_default();
    let steps = newest.split("\n### ").find(|section| section.starts_with("Upgrade steps\n")).unwrap_or_default();
    let mut complaints = Vec::new();
    for list in sources.iter().filter(|source| source.path.ends_with("/accepted.txt")) {
        for paragraph in list.text.split("\n\n") {
            let Some(first) = paragraph.lines().find(|line| !line.is_empty() && !line.starts_with('#')) else {
                continue;
            };
            if !first.strip_prefix("step: ").is_some_and(|title| steps.contains(&format!("| **{title}**"))) {
                complaints.push(format!("{}: `{first}` names none of the newest upgrade steps", list.path));
            }
        }
    }
    complaints
}

fn check_top_level_entries(names: &[String]) -> Vec<String> {
    let allowed = |name: &&String| name.starts_with('.') || TOP_LEVEL.contains(&name.as_str());
    names.iter().filter(|name| !allowed(name)).map(|name| format!("{name}: not at the top level")).collect()
}

/// Finds the calls of `function` whose first argument is a string literal. Returns each call's offset and that string.
fn find_first_string_arguments<'a>(source: &'a Source, function: &str) -> Vec<(usize, &'a str)> {
    let literal = |at: usize| {
        let open = source.text[at + function.len()..].strip_prefix('(')?.trim_start().strip_prefix('"')?;
        Some((at, open.split('"').next()?))
    };
    find_whole_words(&source.non_test_code, function).into_iter().filter_map(literal).collect()
}

fn check_metric_names(sources: &[Source]) -> Vec<String> {
    let (mut complaints, mut seen) = (Vec::new(), Vec::new());
    // The client library has no metrics. Its `register` is about services.
    let can_have_metrics =
        |source: &&Source| source.path.starts_with("src/") && !source.path.starts_with("src/clients/");
    for source in sources.iter().filter(can_have_metrics) {
        let home = source.is_in_server_crate("telemetry");
        for function in ["counter", "gauge", "seconds", "register", "register_with_unit"] {
            for (at, name) in find_first_string_arguments(source, function) {
                let place = format!("{}:{}: metric `{name}`", source.path, line_number_at(&source.text, at));
                if !home && function.starts_with("register") {
                    complaints.push(format!("{place} is registered outside src/server/telemetry"));
                }
                if !home {
                    continue;
                }
                let snake = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
                if !snake {
                    complaints.push(format!("{place} is not in snake case"));
                }
                // etcd's dashboards need exact metric names, so those may include a suffix.
                let suffixed = ["_total", "_seconds", "_bytes"].iter().any(|end| name.ends_with(end));
                if name.starts_with("tenure") || (suffixed && !name.starts_with("etcd_")) {
                    complaints.push(format!("{place} repeats what the registry adds"));
                }
                if seen.contains(&name) {
                    complaints.push(format!("{place} is there twice"));
                }
                seen.push(name);
            }
        }
    }
    complaints
}

fn check_metric_prefix(sources: &[Source]) -> Vec<String> {
    let (mut complaints, mut found) = (Vec::new(), false);
    for source in sources.iter().filter(|source| source.path.starts_with("src/")) {
        for (at, prefix) in find_first_string_arguments(source, "sub_registry_with_prefix") {
            let line = line_number_at(&source.text, at);
            let ours = prefix == "tenure" || prefix.starts_with("tenure_");
            found |= ours;
            if !ours || !source.is_in_server_crate("telemetry") {
                complaints.push(format!("{}:{line}: metrics below `{prefix}`", source.path));
            }
        }
    }
    if !found {
        complaints.push("src/server/telemetry: nothing registers below the prefix `tenure`".into());
    }
    complaints
}

/// Returns `(method, path, operationId)` for each operation in openapi.yaml. Parses the YAML by indentation only.
fn parse_openapi_operations(document: &str) -> Vec<(String, String, String)> {
    let (mut path, mut method, mut found) = (String::new(), String::new(), Vec::new());
    let body = document.split("\npaths:\n").nth(1).and_then(|rest| rest.split("\ncomponents:\n").next());
    for line in body.unwrap_or_default().lines() {
        let indent = line.len() - line.trim_start().len();
        let name = line.trim().trim_end_matches(':');
        match indent {
            2 if name.starts_with('/') => name.clone_into(&mut path),
            4 => method = name.to_uppercase(),
            6 if line.trim().starts_with("operationId: ") => {
                let id = line.trim().trim_start_matches("operationId: ");
                found.push((method.clone(), path.clone(), id.to_owned()));
            }
            _ => {}
        }
    }
    found
}

fn check_operations_are_routed(document: &str, sources: &[Source]) -> Vec<String> {
    let api: Vec<&Source> = sources.iter().filter(|source| source.path.starts_with("src/server/api/")).collect();
    let listed = parse_openapi_operations(document);
    if listed.is_empty() {
        return vec!["openapi.yaml: no operation was found".into()];
    }
    let unrouted = |id: &str| !api.iter().any(|source| source.text.contains(&format!("\"{id}\"")));
    let missing = listed.iter().filter(|(_, _, id)| unrouted(id));
    missing.map(|(method, path, id)| format!("openapi.yaml: {method} {path} ({id}) is not in src/server/api")).collect()
}

fn check_operations_are_described_once(document: &str) -> Vec<String> {
    let listed = parse_openapi_operations(document);
    let mut complaints = Vec::new();
    for (at, (method, path, id)) in listed.iter().enumerate() {
        if listed[..at].iter().any(|(_, _, other)| other == id) {
            complaints.push(format!("openapi.yaml: {id} is there twice"));
        }
        if listed[..at].iter().any(|(m, p, _)| m == method && p == path) {
            complaints.push(format!("openapi.yaml: {method} {path} is there twice"));
        }
    }
    let examples = document.matches("\n      x-curl: |\n").count();
    if examples != listed.len() {
        complaints.push(format!("openapi.yaml: {} operations, but {examples} with curl lines", listed.len()));
    }
    complaints
}

fn project_root() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| PathBuf::from("."), |dir| Path::new(&dir).join("../.."))
}

/// Returns the names listed in .gitignore, plus `.git`.
fn read_gitignore_names(root: &Path) -> Vec<String> {
    let listed = fs::read_to_string(root.join(".gitignore")).unwrap_or_default();
    let names = listed.lines().map(|line| line.trim_matches('/').to_owned()).filter(|line| !line.is_empty());
    names.chain([".git".to_owned()]).collect()
}

fn list_dir_names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut names: Vec<String> =
        entries.map(|entry| entry.expect("a readable folder").file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

fn list_top_level_entries() -> Vec<String> {
    let ignored = read_gitignore_names(&project_root());
    list_dir_names(&project_root()).into_iter().filter(|name| !ignored.contains(name)).collect()
}

/// Loads every file of the project, except the generated ones. A binary file has no text.
fn load_project_sources() -> Vec<Source> {
    let root = project_root();
    let ignored = read_gitignore_names(&root);
    let mut sources = Vec::new();
    let mut pending: Vec<String> = list_top_level_entries();
    while let Some(path) = pending.pop() {
        if GENERATED.contains(&path.as_str()) {
            continue;
        }
        let place = root.join(&path);
        if place.is_dir() {
            let own = list_dir_names(&place).into_iter().filter(|name| !ignored.contains(name));
            pending.extend(own.map(|name| format!("{path}/{name}")));
        } else {
            sources.push(Source::new(&path, &fs::read_to_string(&place).unwrap_or_default()));
        }
    }
    sources.sort_by(|a, b| a.path.cmp(&b.path));
    assert!(sources.iter().any(|source| source.path == "src/cli/main.rs"), "run from the package's root");
    sources
}

fn read_openapi_document() -> String {
    fs::read_to_string(project_root().join("openapi.yaml")).expect("openapi.yaml at the top level")
}

#[track_caller]
fn assert_no_violations(rule: &str, complaints: &[String]) {
    assert!(complaints.is_empty(), "{rule}:\n  {}", complaints.join("\n  "));
}

type Rule = fn(&[Source]) -> Vec<String>;

#[test]
fn sources_follow_all_structure_rules() {
    let rules: &[(&str, Rule)] = &[
        ("the command line's client knows no command", check_client_is_independent_of_commands),
        ("parts depend one way", check_submodule_order),
        ("topics call one way", check_topic_order),
        ("each foreign library has one home", check_library_locations),
        ("clocks and spawning live in env", check_clocks_and_spawns_are_in_env),
        ("values pass the check for secrets", check_values_pass_the_secret_check),
        ("the core is deterministic", check_core_is_deterministic),
        ("every file says what it is", check_module_docs),
        ("names have meaning", check_banned_file_names),
        ("folders are small", check_folder_sizes),
        ("names work on every file system", check_names_differ_beyond_case),
        ("nothing is left unfinished", check_unfinished_markers),
        ("no paths of one machine", check_local_paths),
        ("only the root package has a binary", check_no_second_binary),
        ("links lead somewhere", check_markdown_links),
        ("accepted differences have upgrade steps in CHANGELOG.md", check_differences_have_upgrade_steps),
        ("metric names follow the convention", check_metric_names),
        ("metrics carry the product's name", check_metric_prefix),
    ];
    let sources = load_project_sources();
    let broken: Vec<String> = rules
        .iter()
        .map(|(name, rule)| (name, rule(&sources)))
        .filter(|(_, complaints)| !complaints.is_empty())
        .map(|(name, complaints)| format!("{name}:\n  {}", complaints.join("\n  ")))
        .collect();
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
}

#[test]
fn top_level_has_only_allowed_entries() {
    assert_no_violations("the top level is closed", &check_top_level_entries(&list_top_level_entries()));
}

#[test]
fn openapi_document_matches_the_routes() {
    let document = read_openapi_document();
    assert_no_violations("operations are routed", &check_operations_are_routed(&document, &load_project_sources()));
    assert_no_violations("operations are described once", &check_operations_are_described_once(&document));
}

/// Each rule must report input that was written to break it, and accept similar input that is valid.
mod self_tests {
    use super::*;

    #[track_caller]
    fn assert_rule_flags_only_bad_input(rule: Rule, bad: &[(&str, &str)], good: &[(&str, &str)]) {
        for (path, text) in bad {
            assert!(!rule(&[Source::new(path, text)]).is_empty(), "not caught in {path}: {text}");
        }
        for (path, text) in good {
            assert_no_violations(text, &rule(&[Source::new(path, text)]));
        }
    }

    #[test]
    fn imports_of_commands_in_the_client_are_detected() {
        assert_rule_flags_only_bad_input(
            check_client_is_independent_of_commands,
            &[
                ("src/cli/client/curl.rs", "use crate::output::Printer;"),
                ("src/cli/client/curl.rs", "use crate::{\n    client::{Call, Reply},\n    output::Printer,\n};"),
                ("src/cli/client/mod.rs", "fn f() { super::output::print() }"),
                ("src/cli/client/curl.rs", "use tenure_service::Service;"),
            ],
            &[
                ("src/cli/client/curl.rs", "use crate::client::{Call, output}; use super::Reply;"),
                ("src/cli/client/curl.rs", "// crate::output knows us\nconst A: &str = \"crate::output::x\";"),
                ("src/cli/get.rs", "use crate::output::Printer;"),
            ],
        );
    }

    #[test]
    fn submodule_order_violations_are_detected() {
        assert_rule_flags_only_bad_input(
            check_submodule_order,
            &[
                ("src/server/machine/state/root.rs", "use crate::read::View;"),
                ("src/server/machine/state/root.rs", "use super::super::read::View;"),
                ("src/server/machine/read/view.rs", "use crate::{state::Root, writer};"),
                ("src/server/machine/read/view.rs", "use crate::Machine;"),
                ("src/server/machine/other.rs", ""),
            ],
            &[
                ("src/server/machine/apply/mod.rs", "use crate::{state::Root, writer}; use super::read::View;"),
                ("src/server/machine/state/index/key.rs", "use super::Slot; use super::super::hash;"),
                ("src/server/machine/state/root.rs", "#[cfg(test)]\nmod tests { use crate::Machine; }"),
                ("src/server/machine/lib.rs", "mod state; pub use state::Root;"),
                ("src/server/watch/hub.rs", "use super::ring::Ring;"),
            ],
        );
    }

    #[test]
    fn calls_to_later_topics_are_detected() {
        let with_table = |code| format!("\ntopics! {{\n pub low => Low(service);\n pub high => High;\n}}\n{code}");
        let path = "src/server/service/lib.rs";
        assert_rule_flags_only_bad_input(
            check_topic_order,
            &[(path, &with_table("impl<'a> Low<'a> { fn f(self) { self.service\n.high().list() } }"))],
            &[(path, &with_table("impl High<'_> { fn f(self) { self.service.low().list() } }"))],
        );
    }

    #[test]
    fn crowded_folders_and_clashing_names_are_detected() {
        let files: Vec<_> = (0..=FOLDER_ENTRIES_MAX).map(|n| Source::new(&format!("src/a/{n}/b.rs"), "")).collect();
        assert_eq!([&files[..], &files[1..]].map(|files| check_folder_sizes(files).len()), [1, 0]);
        let count = |paths: [&str; 2]| check_names_differ_beyond_case(&paths.map(|path| Source::new(path, ""))).len();
        assert_eq!([["docs/A.md", "docs/a.md"], ["docs/A.md", "docs/b/a.md"]].map(count), [1, 0]);
    }

    #[test]
    fn misplaced_library_uses_are_detected() {
        assert_rule_flags_only_bad_input(
            check_library_locations,
            &[
                ("src/server/api/rest/kv.rs", "use tonic::Status;"),
                ("src/server/api/rest/kv.rs", "use ::tonic::Status;"),
                ("src/server/api/rest/kv.rs", "#[derive(prost::Message)] struct A;"),
                ("src/server/storage/lib.rs", "fn f() -> sled::Db { }"),
                ("src/server/model/key.rs", "let x = postcard ::to_vec(y);"),
                ("src/server/service/lib.rs", "use argon2;"),
            ],
            &[
                ("src/server/api/etcd/kv.rs", "use tonic::Status;"),
                ("src/server/storage/lib.rs", "pub use self::sled::Engine; use crate::sled::Engine;"),
                ("src/server/api/rest/kv.rs", "/// As tonic::Status does.\nfn f() {}"),
                ("src/server/api/rest/kv.rs", "#[cfg(test)]\nmod tests { use tonic::Status; }"),
                ("src/server/api/tests.rs", "use tonic::Status;"),
            ],
        );
    }

    #[test]
    fn clocks_and_spawns_outside_env_are_detected() {
        assert_rule_flags_only_bad_input(
            check_clocks_and_spawns_are_in_env,
            &[
                ("src/server/raft/a.rs", "let now = Instant::now();"),
                ("src/server/raft/a.rs", "tokio::spawn(async {});"),
                ("src/server/raft/a.rs", "tokio::task::spawn_blocking(f);"),
            ],
            &[("src/server/env/clock.rs", "Instant::now();"), ("src/server/raft/a.rs", "tasks.spawn(\"x\", f);")],
        );
    }

    #[test]
    fn values_that_bypass_the_secret_check_are_detected() {
        assert_rule_flags_only_bad_input(
            check_values_pass_the_secret_check,
            &[
                ("src/server/service/claims/etcd_queues.rs", "view.get(caller, key, 0)"),
                ("src/server/api/rest/list.rs", "write_entry(json, kv, ValueDisplay::Shown);"),
            ],
            &[("src/server/service/kv/mod.rs", "view.range(caller, op)")],
        );
    }

    #[test]
    fn nondeterministic_core_code_is_detected() {
        assert_rule_flags_only_bad_input(
            check_core_is_deterministic,
            &[
                ("src/server/machine/a.rs", "use std::collections::HashMap;"),
                ("src/server/machine/a.rs", "async fn f() {}"),
                ("src/server/model/a.rs", "fn f() -> f64 { 0.0 }"),
                ("src/server/storage/a.rs", "use std::collections::{BTreeMap, HashSet};"),
            ],
            &[
                (
                    "src/server/machine/a.rs",
                    "// no HashMap\nfn f() {}\n#[cfg(test)]\nmod tests { use std::collections::HashMap; }",
                ),
                ("src/server/watch/a.rs", "use std::collections::HashMap;"),
                ("src/server/machine/a.rs", "let asynchronous = 'f'; let s = r#\"f64 \"async\"\"#;"),
            ],
        );
        let resumed = Source::new("src/server/machine/a.rs", "#[cfg(test)]\nfn t() { f64 }\nfn f() -> f64 {}");
        assert_eq!(check_core_is_deterministic(&[resumed]).len(), 1, "what follows a test item counts again");
    }

    #[test]
    fn missing_module_docs_are_detected() {
        assert_rule_flags_only_bad_input(
            check_module_docs,
            &[("src/server/a.rs", "use x;"), ("src/server/a.rs", "// x")],
            &[("src/server/a.rs", "//! x")],
        );
    }

    #[test]
    fn banned_file_names_are_detected() {
        assert_rule_flags_only_bad_input(
            check_banned_file_names,
            &[("src/server/api/utils.rs", ""), ("src/common/mod.rs", ""), ("scripts/helpers.sh", "")],
            &[("src/server/api/commons.rs", "")],
        );
    }

    #[test]
    fn unfinished_markers_are_detected() {
        let bad = format!("// {}: later", UNFINISHED_MARKERS[0]);
        let marked = format!("{} {}", UNFINISHED_MARKERS[1], UNFINISHED_MARKERS[2]);
        assert_rule_flags_only_bad_input(
            check_unfinished_markers,
            &[("src/server/a.rs", bad.as_str()), ("README.md", marked.as_str())],
            &[("scripts/a.sh", "mktemp -d tenure.XXXXXX"), ("src/server/a.rs", "TODOS")],
        );
    }

    #[test]
    fn local_paths_are_detected() {
        let bad = format!("cd {}x", LOCAL_PATHS[2]);
        assert_rule_flags_only_bad_input(
            check_local_paths,
            &[("scripts/a.sh", bad.as_str())],
            &[("scripts/a.sh", "cd /tmp/x")],
        );
    }

    #[test]
    fn broken_links_are_detected() {
        let page =
            "# A `b` & c\n[up](../docs/a.md) [here](#a-b--c) [far](https://example.com/x)\n```\n[code](none)\n```";
        assert_rule_flags_only_bad_input(
            check_markdown_links,
            &[
                ("docs/a.md", "[none](b.md)"),
                ("docs/a.md", "# A\n[heading](#b)"),
                ("docs/a.md", "```\n# b\n```\n[code](a.md#b)"),
                ("a.md", "[out](../../a.md)"),
            ],
            &[("docs/a.md", page), ("docs/a.md", "[folder](../docs)"), ("a.rs", "[none](b.md)")],
        );
    }

    #[test]
    fn unknown_top_level_entries_are_detected() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        assert_eq!(check_top_level_entries(&names(&["src", "notes.txt", "lib", ".ci"])).len(), 2);
        assert!(check_top_level_entries(&names(&["src", ".gitignore", "deploy"])).is_empty());
    }

    #[test]
    fn second_binary_is_detected() {
        assert_rule_flags_only_bad_input(
            check_no_second_binary,
            &[("tests/a/Cargo.toml", "[[bin]]"), ("tests/a/src/main.rs", ""), ("tests/a/src/bin/b.rs", "")],
            &[("Cargo.toml", "[[bin]]"), ("tests/a/Cargo.toml", "[[example]]"), ("tests/it/main.rs", "")],
        );
    }

    #[test]
    fn bad_metric_names_are_detected() {
        assert_rule_flags_only_bad_input(
            check_metric_names,
            &[
                ("src/server/telemetry/metrics.rs", "let a = counter(\"wal_bytes_total\", \"h\");"),
                ("src/server/telemetry/metrics.rs", "let a = counter(\"tenure_wal\", \"h\");"),
                ("src/server/telemetry/metrics.rs", "let a = gauge(\"walWrites\", \"h\");"),
                (
                    "src/server/telemetry/metrics.rs",
                    "registry.register(\"a_b\", h); registry.register(\n  \"a_b\", h);",
                ),
                ("src/server/raft/mod.rs", "registry.register(\"raft_x\", \"h\", m);"),
            ],
            &[("src/server/telemetry/metrics.rs", "counter(\"a_b\", \"h\"); gauge(\"a_c\", \"h\");")],
        );
        assert_rule_flags_only_bad_input(
            check_metric_prefix,
            &[("src/server/telemetry/metrics.rs", "registry.sub_registry_with_prefix(\"other\");")],
            &[("src/server/telemetry/metrics.rs", "registry.sub_registry_with_prefix(\"tenure\");")],
        );
    }

    const DOCUMENT: &str = "openapi: 3.1.0\npaths:\n  /a:\n    parameters:\n      - x\n    get:\n      operationId: aGet\n      x-curl: |\n        curl a\n  /b/{key}:\n    put:\n      operationId: bPut\n      x-curl: |\n        curl b\n\ncomponents:\n  a: b\n";

    #[test]
    fn unrouted_and_duplicate_operations_are_detected() {
        let get = ("GET".to_owned(), "/a".to_owned(), "aGet".to_owned());
        let put = ("PUT".to_owned(), "/b/{key}".to_owned(), "bPut".to_owned());
        assert_eq!(parse_openapi_operations(DOCUMENT), vec![get, put]);
        let both = Source::new("src/server/api/routes.rs", "[(\"aGet\"), (\"bPut\")]");
        let one = Source::new("src/server/api/routes.rs", "[(\"aGet\")]");
        assert!(check_operations_are_routed(DOCUMENT, &[both]).is_empty());
        assert_eq!(check_operations_are_routed(DOCUMENT, &[one]).len(), 1);
        assert_eq!(check_operations_are_routed("", &[]).len(), 1, "an unreadable document is no agreement");
        assert!(check_operations_are_described_once(DOCUMENT).is_empty());
        assert_eq!(check_operations_are_described_once(&DOCUMENT.replace("bPut", "aGet")).len(), 1);
        assert_eq!(check_operations_are_described_once(&DOCUMENT.replacen("x-curl", "x-other", 1)).len(), 1);
    }

    #[test]
    fn literals_and_comments_are_blanked() {
        let text = "a /* b /* c */ d */ e \"f\\\"g\" 'h' 'i r#\"j\"# // k\nl";
        let code = blank_comments_and_literals(text);
        for gone in ["b", "c", "d", "f", "g", "h", "j", "k"] {
            assert!(find_whole_words(&code, gone).is_empty(), "{gone} in {code:?}");
        }
        for kept in ["a", "e", "i", "l"] {
            assert_eq!(find_whole_words(&code, kept).len(), 1, "{kept} in {code:?}");
        }
        assert_eq!(code.len(), text.len());
    }

    #[test]
    fn differences_without_an_upgrade_step_are_detected() {
        let changelog =
            "# Log\n## 2\n### Upgrade steps\n| x | **A.** Do.\n### New\n| **B.**\n## 1\n### Upgrade steps\n| **C.**";
        let count = |list: &str| {
            let sources = [Source::new("CHANGELOG.md", changelog), Source::new("tests/a/accepted.txt", list)];
            check_differences_have_upgrade_steps(&sources).len()
        };
        assert_eq!(count("# Header\n\n# Why\nstep: A.\napi: x\n"), 0);
        assert_eq!(count("step: B.\napi: x\n\nstep: C.\napi: y\n\n\napi: z\n"), 3);
    }
}
