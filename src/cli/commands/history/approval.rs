//! Asks before a command destroys data. Without a terminal, the command needs `--yes`.
//!
//! Invariant: the command that a refusal suggests contains no token or password. This module must not know what is
//! approved.

use std::io::{BufRead as _, IsTerminal as _, Write as _};
use tenure_model::quote;
use tenure_shell::exit::{self, CliError};
use tenure_shell::output::escape_bytes;
use tenure_shell::session::print_note;

/// Returns only if the command may go on. `has_yes` is the value of its `--yes`.
pub(in crate::commands) fn require_approval(has_yes: bool, question: &str) -> Result<(), CliError> {
    if has_yes {
        return Ok(());
    }
    if !can_prompt() {
        let problem = "nothing was changed: cannot ask for confirmation without a terminal; add --yes";
        let typed = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
        // The command has its own options, so it follows no colon, after which hints add those of the session.
        return Err(
            CliError::Usage(problem.to_owned()).with_hint(format!("to go ahead, run {}", format_with_yes(typed)))
        );
    }
    if ask_confirmation(question)? {
        return Ok(());
    }
    print_note("nothing was changed");
    Err(CliError::SilentExit(exit::OTHER))
}

/// Checks whether we can prompt the user, which requires a terminal.
pub(in crate::commands) fn can_prompt() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

fn ask_confirmation(question: &str) -> Result<bool, CliError> {
    let mut stderr = std::io::stderr();
    write!(stderr, "{} [y/N] ", escape_bytes(question.as_bytes()))
        .and_then(|()| stderr.flush())
        .map_err(|error| CliError::io("stderr", &error))?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).map_err(|error| CliError::io("standard input", &error))?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// Returns the typed command with `--yes`, and with placeholders for its secrets.
fn format_with_yes(typed: impl Iterator<Item = String>) -> String {
    let (mut words, mut previous) = (vec!["tenure".to_owned()], String::new());
    for word in typed {
        let (option, value) = match word.split_once('=') {
            Some((option @ ("--token" | "--user"), value)) => (option, value),
            _ => (previous.as_str(), word.as_str()),
        };
        let shown = match option {
            "--token" => "TOKEN",
            "--user" if value.contains(':') => "NAME:PASSWORD",
            _ => value,
        };
        words.push(quote([&word[..word.len() - value.len()], shown].concat().as_bytes()));
        previous = word;
    }
    words.insert(words.iter().position(|word| word == "--").unwrap_or(words.len()), "--yes".to_owned());
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::format_with_yes;

    #[test]
    fn suggested_command_has_yes_and_no_secrets() {
        for (typed, expected) in [
            ("--ns a revert b* --to 1h", "tenure --ns a revert 'b*' --to 1h --yes"),
            ("revert --to 2 -- -key", "tenure revert --to 2 --yes -- -key"),
            ("--token s3cret compact --user ann", "tenure --token TOKEN compact --user ann --yes"),
            ("--token=s3= compact --user=ann:pw", "tenure --token=TOKEN compact --user=NAME:PASSWORD --yes"),
            ("--user ann:pw compact", "tenure --user NAME:PASSWORD compact --yes"),
        ] {
            assert_eq!(format_with_yes(typed.split(' ').map(str::to_owned)), expected);
        }
    }
}
