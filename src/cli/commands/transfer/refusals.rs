//! The checks that both `import` and `apply` make on a source before they write. This module must not know a cluster.

use crate::client::quote;
use tenure_shell::exit::CliError;
use tenure_shell::formats::export_marks::Ending;
use tenure_shell::output::escape_bytes;
use tenure_shell::session::print_warning;

/// Refuses an export that ends in the middle of a line. A member would store the lines before that one, and then fail.
fn reject_broken_export(shown: &str, ending: &Ending) -> Result<(), CliError> {
    let Ending::Broken { line } = ending else { return Ok(()) };
    let problem = format!("{shown} breaks off in line {line}, so nothing was changed");
    Err(CliError::other(problem).with_hint("export the keys again".to_owned()))
}

/// What a command does with a source that lacks keys.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) enum GapPolicy {
    /// The command would delete those keys, or take their values from another source.
    #[default]
    Refuse,
    Warn,
    /// The user has said that they are intended.
    Accept,
}

impl GapPolicy {
    pub(in crate::commands) fn accept_if(self, is_intended: bool) -> Self {
        if is_intended { Self::Accept } else { self }
    }

    pub(in crate::commands) fn report_empty(self, shown: &str) -> Result<(), CliError> {
        self.report(&format!("{shown} has no keys"), "if that is intended, add --allow-empty")
    }

    pub(in crate::commands) fn report_partial_listing(self, shown: &str) -> Result<(), CliError> {
        let hint = "list all keys, without a limit, or add --allow-partial";
        self.report(&format!("{shown} is a listing that has left out keys"), hint)
    }

    pub(in crate::commands) fn report_ending(self, shown: &str, ending: &Ending) -> Result<(), CliError> {
        let Ending::Short { found, total } = ending else { return reject_broken_export(shown, ending) };
        self.report(
            &format!("{shown} lacks the end of its export: it has {found} of {total} keys"),
            "if it was cut short, export the keys again. If you have filtered it, add --allow-partial",
        )
    }

    fn report(self, problem: &str, hint: &str) -> Result<(), CliError> {
        match self {
            Self::Refuse => {
                return Err(CliError::other(format!("{problem}, so nothing was changed")).with_hint(hint.to_owned()));
            }
            Self::Warn => print_warning(problem),
            Self::Accept => {}
        }
        Ok(())
    }
}

/// Refuses a prefix such as `shop` or `shop/*`, which would run into the name behind it.
pub(in crate::commands) fn reject_glued_prefix(prefix: &[u8], name: &[u8], separator: &str) -> Result<(), CliError> {
    let starts_with_word = name.first().is_some_and(u8::is_ascii_alphanumeric);
    let is_glued = starts_with_word && !separator.is_empty() && prefix.last().is_some_and(u8::is_ascii_alphanumeric);
    let meant = match prefix.strip_suffix(b"/*") {
        Some(folder) => [folder, b"/"].concat(),
        None if is_glued => [prefix, separator.as_bytes()].concat(),
        None => return Ok(()),
    };
    let key = escape_bytes(&[prefix, name].concat());
    Err(CliError::Usage(format!("this would make keys such as {key}: use --prefix {}", quote(&meant))))
}
