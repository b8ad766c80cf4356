//! Prints a command's failure on standard error, as text or as a JSON problem document.

use super::{Colour, Mode, escape_json_controls, escape_multiline, should_colour_stderr};
use crate::client::{self, Applied};
use crate::exit::{CliError, OUTCOME_UNKNOWN};
use crate::session::destination::qualify_commands;
use owo_colors::OwoColorize as _;
use serde_json::json;
use std::process::ExitCode;
use tenure_telemetry::stderr::{self, Priority};

#[derive(Debug)]
pub struct Reporter {
    json: bool,
    colour: bool,
}

impl Reporter {
    pub fn new(mode: Option<Mode>, colour: Colour) -> Self {
        Self { json: matches!(mode, Some(Mode::Json | Mode::Ndjson)), colour: should_colour_stderr(colour) }
    }

    pub fn print_error(&self, error: &CliError) -> ExitCode {
        if !matches!(error, CliError::PipeClosed | CliError::SilentExit(_)) {
            let text = if self.json {
                escape_json_controls(&format_problem_json(error)) + "\n"
            } else {
                self.format_error(error)
            };
            stderr::write(text.as_bytes(), Priority::Urgent);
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

/// Returns the member's problem document, or builds one in the same format for other failures.
pub fn format_problem_json(failure: &CliError) -> String {
    if let CliError::WithHint { error, .. } | CliError::Reworded { error, .. } = failure {
        return format_problem_json(error);
    }
    if let CliError::Client(client::Error::Refused(problem)) = failure
        && !problem.code.is_empty()
    {
        return problem.document.clone();
    }
    let (code, applied) = match failure {
        CliError::Client(error) => match error {
            client::Error::Refused(_) => ("unexpected-answer", applied_field_text(error)),
            client::Error::Unreachable { .. } | client::Error::Redirected { .. } => ("unreachable", "no"),
            client::Error::Insecure { .. } => ("insecure", "no"),
            client::Error::NoAnswer { .. } => ("no-answer", "no"),
            client::Error::Lost { .. } => ("outcome-unknown", "unknown"),
            client::Error::NotTenure { .. } => ("unexpected-answer", "unknown"),
            client::Error::Local { .. } => ("local", "no"),
            client::Error::Usage(_) => ("usage", "no"),
        },
        CliError::Usage(_) => ("usage", "no"),
        CliError::Config(_) => ("config", "no"),
        CliError::Failed { code: OUTCOME_UNKNOWN, .. } => ("outcome-unknown", "unknown"),
        CliError::Failed { .. }
        | CliError::WithHint { .. }
        | CliError::Reworded { .. }
        | CliError::PipeClosed
        | CliError::SilentExit(_) => ("failed", "no"),
    };
    let mut document = json!({
        "type": format!("urn:tenure:problem:{code}"),
        "code": code,
        "title": failure.to_string(),
        "detail": failure.to_string(),
        "applied": applied,
    });
    if let Some(hint) = failure.hint() {
        document["hint"] = qualify_commands(&hint).into();
    }
    document.to_string()
}

fn applied_field_text(error: &client::Error) -> &'static str {
    match error.problem().and_then(|problem| problem.applied) {
        Some(Applied::Unknown) => "unknown",
        Some(Applied::No) | None => "no",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unreachable_error() -> CliError {
        client::Error::Unreachable { endpoint: "http://h:1".into(), message: "Connection refused".into(), tls: None }
            .into()
    }

    #[test]
    fn local_errors_use_the_problem_document_format() {
        let document: serde_json::Value = serde_json::from_str(&format_problem_json(&unreachable_error())).unwrap();
        assert_eq!((&document["code"], &document["applied"]), (&json!("unreachable"), &json!("no")));
    }

    #[test]
    fn text_has_a_label_and_a_hint() {
        let unreachable = unreachable_error();
        let plain = Reporter { json: false, colour: false }.format_error(&unreachable);
        assert!(plain.starts_with("error: cannot reach http://h:1: Connection refused\nhint: is a member"), "{plain}");
        assert!(!plain.contains('\x1b'));
        assert!(Reporter { json: false, colour: true }.format_error(&unreachable).contains('\x1b'));
    }
}
