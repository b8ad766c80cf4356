//! The `quote` filter, which writes text as a string in the syntax of the rendered file.
//!
//! Invariant: in a known syntax, a reader gets back exactly the text, or quoting fails. In an unknown one, no shell
//! would expand the result. This module must not know where the text comes from.

use super::compare::refuse;
use minijinja::{Error, Value};
use std::fmt::Write as _;
use std::path::Path;

/// YAML takes the first two for line breaks, and does not allow the others.
const UNSAFE_IN_YAML: &str = "\u{2028}\u{2029}\u{feff}\u{fffe}\u{ffff}";

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Syntax {
    Shell,
    Env,
    /// JSON, YAML and TOML share these escapes.
    Json,
    /// Double quotes in which only `"` and `\` are special, as in Redis, and in systemd's `Environment=`.
    Double,
    /// Probably that of nginx, HAProxy and many others, but a shell may read the file too.
    Unknown,
}

impl Syntax {
    /// The name of the rendered file counts first, and then that of the template.
    pub(super) fn from_file_names(output: Option<&Path>, template: &Path) -> Self {
        let from_path = |path: &Path| {
            let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
            let name = [".j2", ".jinja", ".jinja2"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(&name);
            Self::from_name(name.rsplit_once('.')?.1).or(name.starts_with(".env.").then_some(Self::Env))
        };
        output.and_then(from_path).or_else(|| from_path(template)).unwrap_or(Self::Unknown)
    }

    fn from_name(name: &str) -> Option<Self> {
        match name {
            "sh" | "bash" | "zsh" | "envrc" => Some(Self::Shell),
            "env" => Some(Self::Env),
            "json" | "yaml" | "yml" | "toml" => Some(Self::Json),
            _ => None,
        }
    }

    /// `named` is the filter's argument, which replaces the file's syntax.
    pub(super) fn quote(self, text: &str, named: Option<&str>) -> Result<Value, Error> {
        let unknown_name =
            || refuse("the argument of `quote` must be \"double\", \"sh\", \"env\", \"json\", \"yaml\" or \"toml\"");
        let from_argument = |name| if name == "double" { Some(Self::Double) } else { Self::from_name(name) };
        let has_control = text.contains(|c: char| c.is_control() && !"\n\r\t".contains(c));
        let quoted = match named.map_or(Some(self), from_argument).ok_or_else(unknown_name)? {
            Self::Shell | Self::Env if text.contains('\0') => Err("a shell or .env file cannot hold a NUL character"),
            Self::Shell if text.contains(['$', '`', '"', '\\', '!']) => {
                Ok(format!("'{}'", text.replace('\'', r"'\''")))
            }
            Self::Shell => Ok(format!("\"{text}\"")),
            Self::Env => quote_for_env(text),
            Self::Unknown if would_expand(text) || has_control => {
                Err("a value has `$`, a backtick or a control character, and the file's name does not tell how to \
                     quote it; write `| quote(\"double\")` for plain double quotes that no shell reads, or \"sh\", \
                     \"env\", \"json\", \"yaml\" or \"toml\"")
            }
            Self::Double if has_control => Err("plain double quotes cannot hold this value's control character"),
            Self::Double | Self::Unknown => Ok(quote_with_backslashes(text, "")),
            Self::Json => Ok(quote_with_backslashes(text, UNSAFE_IN_YAML)),
        };
        quoted.map(Value::from_safe_string).map_err(refuse)
    }
}

/// A `$` that ends a regular expression is no variable.
fn would_expand(text: &str) -> bool {
    let begins_variable = |rest: &str| !rest.starts_with([' ', ')', '|']);
    text.contains('`') || text.match_indices('$').any(|(at, _)| at + 1 < text.len() && begins_variable(&text[at + 1..]))
}

/// Shells and dotenv libraries agree on no escape sequence, so this uses none.
fn quote_for_env(text: &str) -> Result<String, &'static str> {
    // python-dotenv reads `\\` and `${…}` even between single quotes. Docker takes a second line for another variable.
    let is_disputed =
        text.contains(['\r', '\n']) || text.contains("${") || text.contains(r"\\") || text.ends_with('\\');
    match (text.contains(['$', '`', '"', '\\']), text.contains('\'')) {
        (false, _) if !is_disputed => Ok(format!("\"{text}\"")),
        (true, false) if !is_disputed => Ok(format!("'{text}'")),
        _ => Err(
            "the readers of .env files do not agree on how to quote this value; write `| quote(\"sh\")` if a shell \
                 reads the file, or `| quote(\"json\")` for a library that reads escapes such as \\n",
        ),
    }
}

/// Control characters and those in `coded` are written by their code.
fn quote_with_backslashes(text: &str, coded: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            c if c.is_control() || coded.contains(c) => {
                write!(quoted, "\\u{:04x}", u32::from(c)).ok();
            }
            c => quoted.push(c),
        }
    }
    quoted + "\""
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_shell::formats::{Form, Layout, convert};

    /// Every pair of these pieces.
    fn list_awkward_texts() -> Vec<String> {
        let pieces = "|a|$|$HOME|${x}|$(echo x)|`echo x`|'|\"|\\|\\n|\n|\r|\t| |#|!|\u{1}|\u{7f}|\u{85}|\u{2028}|ü";
        pieces.split('|').flat_map(|one| pieces.split('|').map(move |other| format!("{one}{other}"))).collect()
    }

    #[test]
    fn shell_reads_back_what_was_quoted() {
        for syntax in [Syntax::Shell, Syntax::Env, Syntax::Unknown] {
            let (mut script, mut expected) = (String::new(), String::new());
            for text in list_awkward_texts() {
                let Ok(quoted) = syntax.quote(&text, None) else {
                    assert_ne!(syntax, Syntax::Shell, "{text:?}");
                    continue;
                };
                writeln!(script, "v={quoted}; printf '%s|' \"$v\"").unwrap();
                let escaped = text.replace('\n', "\\n").replace('\r', "\\r").replace('\t', "\\t");
                expected.extend([if syntax == Syntax::Unknown { &escaped } else { &text }, "|"]);
            }
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), expected, "{syntax:?}");
        }
    }

    #[test]
    fn parsers_read_back_what_was_quoted() {
        for text in list_awkward_texts() {
            let quoted = Syntax::Json.quote(&text, None).unwrap();
            let files = [
                (format!("{{\"v\": {quoted}}}"), Form::Json),
                (format!("v: {quoted}"), Form::Yaml),
                (format!("v = {quoted}"), Form::Toml),
            ];
            for (file, form) in files {
                let read = convert(&file, form, Layout { separator: "/", profiles: &[], documents: None }).unwrap();
                assert_eq!(read.pairs[0].value, text.as_bytes(), "{file}");
            }
        }
    }

    #[test]
    fn syntax_comes_from_the_argument_or_the_output_or_the_template() {
        for (output, template, syntax) in [
            (Some("a.env/run.SH"), "a.json.j2", Syntax::Shell),
            (Some(".env.local"), "t", Syntax::Env),
            (Some("/dev/stdout"), ".env.j2", Syntax::Env),
            (None, "a.yml.jinja", Syntax::Json),
            (Some("env"), "nginx.conf.j2", Syntax::Unknown),
        ] {
            assert_eq!(Syntax::from_file_names(output.map(Path::new), Path::new(template)), syntax, "{template}");
        }
        assert_eq!(Syntax::Unknown.quote("$a", Some("sh")).unwrap().to_string(), "'$a'");
        assert_eq!(Syntax::Unknown.quote("^(a$|b)$", None).unwrap().to_string(), "\"^(a$|b)$\"");
        assert!(Syntax::Json.quote("a", Some("sql")).is_err() && Syntax::Shell.quote("\0", None).is_err());
    }
}
