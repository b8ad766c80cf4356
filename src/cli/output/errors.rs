//! Prints a command's failure on standard error, as text or as a JSON problem document.

use super::{Colour, Mode, escape_json_controls, escape_multiline, should_colour_stderr};
use crate::exit::CliError;
use crate::session::destination::qualify_commands;
use owo_colors::OwoColorize as _;
use std::io::Write as _;
use std::process::ExitCode;

#[derive(Debug)]
pub(crate) struct Reporter {
    json: bool,
    colour: bool,
}

impl Reporter {
    pub(crate) fn new(mode: Option<Mode>, colour: Colour) -> Self {
        Self { json: matches!(mode, Some(Mode::Json | Mode::Ndjson)), colour: should_colour_stderr(colour) }
    }

    pub(crate) fn print_error(&self, error: &CliError) -> ExitCode {
        if !matches!(error, CliError::PipeClosed | CliError::SilentExit(_)) {
            let text = if self.json {
                escape_json_controls(&error.to_problem_json()) + "\n"
            } else {
                self.format_error(error)
            };
            // With stderr gone, the exit code is the only report left.
            std::io::stderr().write_all(text.as_bytes()).ok();
        }
        ExitCode::from(error.exit_code())
    }

    fn format_error(&self, error: &CliError) -> String {
        let (label, hint) = if self.colour {
            ("error:".bright_red().bold().to_string(), "hint:".cyan().to_string())
        } else {
            ("error:".to_owned(), "hint:".to_owned())
        };
        let mut text = format!("{label} {}\n", escape_multiline(&qualify_commands(&error.message())));
        if let Some(advice) = error.hint() {
            text.push_str(&format!("{hint} {}\n", escape_multiline(&qualify_commands(&advice))));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Error;

    #[test]
    fn text_has_a_label_and_a_hint() {
        let unreachable =
            Error::Unreachable { endpoint: "http://h:1".into(), message: "Connection refused".into() }.into();
        let plain = Reporter { json: false, colour: false }.format_error(&unreachable);
        assert!(plain.starts_with("error: cannot reach http://h:1: Connection refused\nhint: is a member"), "{plain}");
        assert!(!plain.contains('\x1b'));
        assert!(Reporter { json: false, colour: true }.format_error(&unreachable).contains('\x1b'));
    }
}
