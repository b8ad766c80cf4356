//! Refuses empty arguments and variables, which are what an unset shell variable leaves behind.
//!
//! Invariant: an argument may be empty only if `MAY_BE_EMPTY` lists it, so a new one is safe without a check of its own.
//! This module must not know what a command does with its arguments.

use super::nearest::find_option;
use crate::args::ineffective::{TypedCommand, display_name, find_argument};
use clap::{Arg, ArgMatches, Command};
use std::ffi::OsStr;
use tenure_shell::exit::CliError;

/// The ids of the arguments that are data. They select no target, identity or condition.
const MAY_BE_EMPTY: [&str; 7] = ["value", "owner", "message", "reason", "separator", "command", "command_line"];
/// These only list, so an empty prefix cannot make them change or deliver too much.
const LISTING_COMMANDS: [&str; 7] = ["ls", "log", "diff", "lease ls", "lock ls", "sem ls", "elect ls"];
/// The member checks its own settings, because they can also come from a file.
const COMMANDS_WITH_SERVER_FLAGS: [&str; 2] = ["serve", "config show"];

/// The variables that select a target, an identity or a condition, each with its option. Any other empty variable
/// counts as unset.
const SELECTING_VARIABLES: [(&str, &str); 13] = [
    ("TENURE_ENDPOINTS", "--endpoints"),
    ("TENURE_CONTEXT", "--context"),
    ("TENURE_CLIENT_CONFIG", "--context"),
    ("TENURE_NAMESPACE", "--ns"),
    ("TENURE_USER", "--user"),
    ("TENURE_TOKEN", "--token"),
    ("TENURE_TOKEN_FILE", "--token-file"),
    ("TENURE_PASSWORD_FILE", "--password-file"),
    ("TENURE_CA", "--ca"),
    ("TENURE_CERT", "--cert"),
    ("TENURE_KEY_FILE", "--key"),
    ("TENURE_FENCE", "--fence"),
    ("TENURE_DATA_DIR", "--data-dir"),
];
/// If one of these is typed, it overrides the variables of the others.
const CREDENTIAL_OPTIONS: [&str; 4] = ["--user", "--password-file", "--token", "--token-file"];
/// Other commands have a `--data-dir` too, but do not read its variable.
const COMMANDS_WITH_DATA_DIR_VARIABLE: [&str; 2] = ["serve", "auth reset-root"];

/// Fails if the user has typed an empty argument, or if the command would read an empty variable.
pub(crate) fn refuse_empty_values(definition: &Command, matches: &ArgMatches) -> Result<(), CliError> {
    let typed = TypedCommand::new(definition, matches);
    check_arguments(&typed)?;
    check_variables(&typed, |name| std::env::var_os(name).is_some_and(|value| value.is_empty()))
}

pub(super) fn has_empty_argument(definition: &Command, matches: &ArgMatches) -> bool {
    check_arguments(&TypedCommand::new(definition, matches)).is_err()
}

fn check_arguments(typed: &TypedCommand<'_>) -> Result<(), CliError> {
    if COMMANDS_WITH_SERVER_FLAGS.contains(&typed.path.as_str()) {
        return Ok(());
    }
    if let Some((arg, option)) =
        typed.definition.get_arguments().find_map(|arg| Some((arg, find_swallowed(typed, arg)?)))
    {
        let problem = format!("{} has no value, and would take {option} for it: nothing was done", display_name(arg));
        return Err(CliError::Usage(problem).with_hint("give it a value, or leave it out".to_owned()));
    }
    match typed.definition.get_arguments().find(|arg| typed.has(arg) && is_wrongly_empty(typed, arg)) {
        Some(arg) => Err(refusal(&display_name(arg), describe_fix(typed, arg))),
        None => Ok(()),
    }
}

/// A value that may begin with a dash can be the next option, as in `-m $UNSET --dry-run`. Returns that option.
fn find_swallowed(typed: &TypedCommand<'_>, arg: &Arg) -> Option<String> {
    let may_swallow = typed.has(arg) && arg.is_allow_hyphen_values_set() && !arg.is_positional();
    let value = typed.matches.get_raw(arg.get_id().as_str()).filter(|_| may_swallow)?.next()?.to_str()?;
    find_option(typed.definition, value.split('=').next()?).map(display_name)
}

fn is_wrongly_empty(typed: &TypedCommand<'_>, arg: &Arg) -> bool {
    let is_listed_prefix = arg.get_id() == "prefix" && LISTING_COMMANDS.contains(&typed.path.as_str());
    if is_listed_prefix || MAY_BE_EMPTY.contains(&arg.get_id().as_str()) {
        return false;
    }
    typed.matches.get_raw_occurrences(arg.get_id().as_str()).into_iter().flatten().any(|values| {
        let values: Vec<&OsStr> = values.collect();
        let empty_count = values.iter().filter(|value| value.is_empty()).count();
        // A list of endpoints is often generated, and may end in a comma.
        empty_count > 0 && (arg.get_id() != "endpoints" || empty_count == values.len())
    })
}

fn describe_fix(typed: &TypedCommand<'_>, arg: &Arg) -> String {
    let name = display_name(arg);
    let all = ["--all", "--all-keys"].into_iter().find(|option| find_argument(typed.definition, option).is_some());
    match (name.as_str(), all) {
        ("--prefix" | "KEY" | "KEY|DIR/", Some(all)) => format!("if you mean all keys, use {all} instead"),
        ("--ns", _) => "if you mean the default namespace, use --ns default".to_owned(),
        ("--fence", _) => "to write without a fence, leave it out, and unset TENURE_FENCE".to_owned(),
        ("--host", _) => "to remove all host names, use --no-hosts instead".to_owned(),
        ("--profile", _) => "for no profile, use --profile default".to_owned(),
        _ if typed.path.starts_with("role ") && !arg.is_positional() && !arg.is_global_set() => {
            format!("give a name, or {name} '*' for all")
        }
        _ if arg.is_required_set() => "give it a value".to_owned(),
        _ => "give it a value, or leave it out".to_owned(),
    }
}

fn check_variables(typed: &TypedCommand<'_>, is_empty: impl Fn(&str) -> bool) -> Result<(), CliError> {
    let is_read = |option: &str| {
        let is_overridden = CREDENTIAL_OPTIONS.contains(&option)
            && CREDENTIAL_OPTIONS.iter().any(|credential| typed.has_argument(credential));
        let has_variable = match option {
            "--data-dir" => COMMANDS_WITH_DATA_DIR_VARIABLE.contains(&typed.path.as_str()),
            // `context set` saves only what is typed.
            _ => !typed.path.starts_with("context "),
        };
        let arg = find_argument(typed.definition, option).filter(|_| has_variable && !is_overridden);
        arg.is_some_and(|arg| !typed.has(arg) && !typed.ignores(arg))
    };
    match SELECTING_VARIABLES.iter().find(|(variable, option)| is_empty(variable) && is_read(option)) {
        Some((variable, _)) => Err(refusal(variable, format!("give it a value, or run `unset {variable}`"))),
        None => Ok(()),
    }
}

fn refusal(name: &str, fix: String) -> CliError {
    CliError::Usage(format!("{name} is empty, perhaps because a variable is not set: nothing was done")).with_hint(fix)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;

    /// Returns the refused name and the hint, or an empty text. `''` in the line is an empty argument.
    fn check(line: &str, empty_variable: &str) -> String {
        let mut definition = Cli::build_parser();
        let words = ["tenure"].into_iter().chain(line.split(' ').map(|word| word.trim_matches('\'')));
        let matches = definition.try_get_matches_from_mut(words).unwrap_or_else(|error| panic!("{line}: {error}"));
        let typed = TypedCommand::new(&definition, &matches);
        let checked = check_arguments(&typed).and_then(|()| check_variables(&typed, |name| name == empty_variable));
        let describe =
            |error: CliError| format!("{}: {}", error.message().split(' ').next().unwrap(), error.hint().unwrap());
        checked.err().map(describe).unwrap_or_default()
    }

    #[test]
    fn empty_argument_is_refused_with_what_was_probably_meant() {
        for (line, expected) in [
            ("--ns '' put k v", "--ns: if you mean the default namespace, use --ns default"),
            ("put k v --token=", "--token: give it a value, or leave it out"),
            ("put k v --fence ''", "--fence: to write without a fence, leave it out, and unset TENURE_FENCE"),
            ("put '' v", "KEY: give it a value"),
            ("get k --endpoints ,", "--endpoints: give it a value, or leave it out"),
            ("get --prefix ''", "--prefix: if you mean all keys, use --all instead"),
            ("del '' --prefix", "KEY: if you mean all keys, use --all instead"),
            ("run --prefix a/ --prefix '' -- true", "--prefix: if you mean all keys, use --all instead"),
            ("restore --from b --confirm c --prefix ''", "--prefix: if you mean all keys, use --all-keys instead"),
            ("watch k --prefix ''", "--prefix: give it a value, or leave it out"),
            ("group add --on n1,,n2", "--on: give it a value"),
            ("mv '' b", "SOURCE: give it a value"),
            ("export ''", "PREFIX: give it a value, or leave it out"),
            ("user roles ann a ''", "ROLES: give it a value, or leave it out"),
            ("role add r --read ''", "--read: give a name, or --read '*' for all"),
        ] {
            assert_eq!(check(line, ""), expected, "{line}");
        }
    }

    #[test]
    fn data_may_be_empty() {
        for line in [
            "put k '' -m ''",
            "lock l --owner '' -- echo ''",
            "elect e --value ''",
            "ls ''",
            "watch a/ --prefix",
            "get a/ --prefix --endpoints a,",
            "get --all --tree",
            "run --all -- true",
            "render --all --to dir",
            "restore --from b --confirm c --all-keys --lost-values",
            "ns set a --no-hosts",
        ] {
            assert_eq!(check(line, ""), "", "{line}");
        }
    }

    #[test]
    fn empty_variable_is_refused_only_if_the_command_would_read_it() {
        for (line, variable, is_refused) in [
            ("get k", "TENURE_NAMESPACE", true),
            ("get k --ns a", "TENURE_NAMESPACE", false),
            ("put k v", "TENURE_TOKEN", true),
            ("put k v --user ann", "TENURE_TOKEN", false),
            ("put k v", "TENURE_FENCE", true),
            ("get k", "TENURE_FENCE", false),
            ("get k", "TENURE_TIMEOUT", false),
            ("version", "TENURE_ENDPOINTS", false),
            ("context set c", "TENURE_ENDPOINTS", false),
            ("snapshot restore f --data-dir d", "TENURE_ENDPOINTS", false),
            ("serve", "TENURE_DATA_DIR", true),
            ("dev", "TENURE_DATA_DIR", false),
        ] {
            assert_eq!(check(line, variable).starts_with(variable), is_refused, "{variable}= {line}");
        }
    }
}
