//! Prints usage errors, so that they do not depend on which environment variables are set.
//!
//! Clap treats an option from the environment as typed: it lists the option in the usage line as if it were required,
//! and no longer answers a bare command with its help. This module must not know individual commands or options.

use super::{Cli, detach_env_vars};
use crate::exit::USAGE;
use clap::error::{ContextKind, ErrorKind};
use std::ffi::OsString;
use std::io::Write as _;

/// Prints the error that parsing `arguments` gave, and returns the exit code. `--help` and `--version` end here too.
pub(crate) fn print_parse_error(error: clap::Error, arguments: &[OsString]) -> u8 {
    let code = u8::try_from(error.exit_code()).unwrap_or(USAGE);
    // If printing fails, there is nowhere to report that.
    match find_help_for_missing_command(&error, arguments) {
        Some(help) => write!(anstream::stderr(), "{}", help.render().ansi()).ok(),
        None => with_typed_usage(error, arguments).print().ok(),
    };
    code
}

fn find_help_for_missing_command(error: &clap::Error, arguments: &[OsString]) -> Option<clap::Error> {
    if error.kind() != ErrorKind::MissingSubcommand {
        return None;
    }
    let help = Cli::build_command().try_get_matches_from([arguments, &["-h".into()]].concat()).err()?;
    (help.kind() == ErrorKind::DisplayHelp).then_some(help)
}

/// Replaces the error's usage line with one that lists only what the user typed and what is required.
fn with_typed_usage(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    if error.get(ContextKind::Usage).is_some()
        && let Err(typed) =
            detach_env_vars(Cli::build_command(), |arg| !arg.is_required_set()).try_get_matches_from(arguments)
        && let Some(usage) = typed.get(ContextKind::Usage)
    {
        error.insert(ContextKind::Usage, usage.clone());
    }
    error
}
