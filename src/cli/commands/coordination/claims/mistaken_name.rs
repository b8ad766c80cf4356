//! Warns when the name of a lock, semaphore or election looks like a subcommand, as in `tenure lock list`.
//!
//! Such a name is valid, so the command still claims it. Without a warning, it would seem to hang.

use crate::output::Printer;
use crate::session::destination::qualify_commands;
use crate::session::print_note;
use owo_colors::Style;
use tenure_client::internal::claim::ClaimKind;

const RULE_WIDTH: usize = 72;

#[derive(Debug)]
pub(super) struct MistakenName<'a> {
    kind: ClaimKind,
    name: &'a str,
    /// The command that the user probably meant, without the program's name.
    suggestion: String,
}

impl<'a> MistakenName<'a> {
    pub(super) fn detect(kind: ClaimKind, name: &'a str) -> Option<Self> {
        let command = match kind {
            ClaimKind::Lock => "lock",
            ClaimKind::Semaphore => "sem",
            ClaimKind::Election => "elect",
        };
        let arguments = match (name, kind) {
            ("list", _) => "ls",
            ("show" | "get", _) => "status NAME",
            ("add" | "create", ClaimKind::Semaphore) => "NAME --limit COUNT",
            ("add" | "create", _) => "NAME",
            ("remove" | "rm" | "delete", ClaimKind::Election) => "resign NAME --lease ID",
            ("remove" | "rm" | "delete", _) => "break NAME",
            _ => return None,
        };
        Some(Self { kind, name, suggestion: format!("{command} {arguments}") })
    }

    /// Prints one plain line for a log or a pipe. Only `list` gets it, because a script may well mean the other names.
    pub(super) fn print_hint(&self) {
        if self.name == "list" {
            let (noun, nouns) = (self.kind.singular(), self.kind.plural());
            print_note(&format!(
                "hint: \"list\" is used as the {noun}'s name; to list {nouns}, run `tenure {}`",
                self.suggestion
            ));
        }
    }

    pub(super) fn format_suggestion(&self) -> String {
        format!("\"{}\" was taken as a name; you probably meant `tenure {}`", self.name, self.suggestion)
    }

    /// Returns the warning for a terminal. It stands between two rules, so that it stands out without colour too.
    pub(super) fn format_warning(&self, out: &Printer) -> String {
        let action = match self.kind {
            ClaimKind::Lock => "takes a lock",
            ClaimKind::Semaphore => "takes a permit of a semaphore",
            ClaimKind::Election => "joins an election",
        };
        let lines = [
            "=".repeat(RULE_WIDTH),
            format!("WARNING: this command {action} named \"{}\".", self.name),
            "It keeps running until you press Ctrl-C.".to_owned(),
            qualify_commands(&format!("You probably meant `tenure {}`.", self.suggestion)),
            "=".repeat(RULE_WIDTH),
        ];
        format!("\n{}", lines.map(|line| out.colourize(&line, Style::new().yellow().bold())).join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Colour;

    #[test]
    fn each_verb_points_to_its_subcommand() {
        for (kind, name, expected) in [
            (ClaimKind::Lock, "list", Some("lock ls")),
            (ClaimKind::Lock, "rm", Some("lock break NAME")),
            (ClaimKind::Semaphore, "create", Some("sem NAME --limit COUNT")),
            (ClaimKind::Election, "show", Some("elect status NAME")),
            (ClaimKind::Election, "delete", Some("elect resign NAME --lease ID")),
            (ClaimKind::Lock, "deploy", None),
        ] {
            assert_eq!(MistakenName::detect(kind, name).map(|mistake| mistake.suggestion).as_deref(), expected);
        }
    }

    #[test]
    fn warning_is_coloured_only_if_colour_is_on() {
        let mistake = MistakenName::detect(ClaimKind::Lock, "list").unwrap();
        let plain = mistake.format_warning(&Printer::new(Colour::Never));
        assert!(["a lock named \"list\"", "Ctrl-C", "lock ls`"].iter().all(|part| plain.contains(part)), "{plain}");
        assert!(!plain.contains('\x1b'));
        assert!(mistake.format_warning(&Printer::new(Colour::Always)).contains('\x1b'));
    }
}
