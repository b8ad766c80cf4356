//! The sources that both `import` and `apply` refuse before they write. This module must not know a cluster.

use crate::args::SourceFormat;
use crate::client::quote;
use crate::exit::CliError;
use crate::formats::Converted;
use crate::formats::export_marks::Ending;
use crate::output::escape_bytes;

pub(in crate::commands) fn empty_source_error(shown: &str) -> CliError {
    let error = CliError::other(format!("{shown} has no keys, so nothing was changed"));
    error.with_hint("if that is intended, add --allow-empty".to_owned())
}

/// An empty source passes, because it has an option of its own.
pub(in crate::commands) fn reject_cut_export(
    shown: &str,
    ending: &Ending,
    format: &SourceFormat,
) -> Result<(), CliError> {
    let (problem, hint) = match ending {
        Ending::Broken { line } => (format!("{shown} breaks off in line {line}"), "export the keys again"),
        Ending::Short { found, total } if !format.allow_partial => (
            format!("{shown} lacks the end of its export: it has {found} of {total} keys"),
            "if it was cut short, export the keys again. If you have filtered it, add --allow-partial",
        ),
        _ => return Ok(()),
    };
    Err(CliError::other(format!("{problem}, so nothing was changed")).with_hint(hint.to_owned()))
}

pub(in crate::commands) fn reject_partial_listing(
    shown: &str,
    converted: &Converted,
    format: &SourceFormat,
) -> Result<(), CliError> {
    if !converted.is_partial || format.allow_partial {
        return Ok(());
    }
    let problem = format!("{shown} is a listing that has left out keys, so nothing was changed");
    Err(CliError::other(problem).with_hint("list all keys, without a limit, or add --allow-partial".to_owned()))
}

/// Refuses a prefix such as `shop`, which would run into the name behind it.
pub(in crate::commands) fn reject_glued_prefix(prefix: &[u8], name: &[u8], separator: &str) -> Result<(), CliError> {
    let starts_with_word = name.first().is_some_and(u8::is_ascii_alphanumeric);
    if separator.is_empty() || !starts_with_word || !prefix.last().is_some_and(u8::is_ascii_alphanumeric) {
        return Ok(());
    }
    let (key, folder) = (escape_bytes(&[prefix, name].concat()), quote(&[prefix, separator.as_bytes()].concat()));
    Err(CliError::Usage(format!("this would make keys such as {key}: use --prefix {folder}")))
}
