//! Prints usage errors, so that they do not depend on which environment variables are set, and suggest only commands and
//! options that are of use.
//!
//! Clap treats an option from the environment as typed: it lists the option in the usage line as if it were required,
//! and no longer answers a bare command with its help. Only `habits` and `empty` may know individual commands and
//! options.

mod empty;
mod habits;
mod nearest;
mod translate;

pub(crate) use empty::refuse_empty_values;

use super::{Cli, detach_env_vars, overview};
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Write as _;
use tenure_shell::exit::USAGE;
use tenure_shell::output::escape_multiline;

const OTHER_TOOLS_TIP: &str = "if you come from etcd, Consul or ZooKeeper, see docs/coming-from.md";

/// Prints the error that parsing `arguments` gave, and returns the exit code. `--help` and `--version` end here too.
pub(crate) fn print_parse_error(error: clap::Error, arguments: &[OsString]) -> u8 {
    let code = u8::try_from(error.exit_code()).unwrap_or(USAGE);
    // If printing fails, there is nowhere to report that.
    match find_help(&error, arguments) {
        Some(help) if error.use_stderr() => write!(anstream::stderr(), "{}", help.ansi()).ok(),
        Some(help) => write!(anstream::stdout(), "{}", help.ansi()).ok(),
        None => {
            let error = with_useful_suggestions(with_typed_usage(error, arguments), arguments);
            with_translation(error, arguments).print().ok()
        }
    };
    code
}

/// If the arguments would work in another tool, replaces clap's suggestions by the command that does the same here.
fn with_translation(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    let words: Option<Vec<String>> = arguments.iter().skip(1).map(|word| word.to_str().map(str::to_owned)).collect();
    // `lock stauts job` is valid up to `job`, so its error has another kind, with the suggestion `status`.
    let is_mistyped_verb =
        error.kind() != ErrorKind::InvalidSubcommand && error.get(ContextKind::SuggestedSubcommand).is_some();
    if let Some(line) = words.filter(|_| error.use_stderr() && !is_mistyped_verb).and_then(translate::translate) {
        for suggestion in [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand, ContextKind::Usage] {
            error.remove(suggestion);
        }
        let tip = format!("in Tenure, that is: {}", escape_multiline(&line));
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Returns the help to print, if the user has asked for it or has left out the command.
fn find_help(error: &clap::Error, arguments: &[OsString]) -> Option<StyledStr> {
    let help = match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => error.render(),
        ErrorKind::MissingSubcommand => {
            let help = Cli::build_command().try_get_matches_from([arguments, &["-h".into()]].concat()).err();
            help.filter(|help| help.kind() == ErrorKind::DisplayHelp)?.render()
        }
        _ => return None,
    };
    let root = Cli::build_command();
    let is_long_or_of_command = |word: &OsString| word == "--help" || root.find_subcommand(word).is_some();
    Some(if arguments.iter().skip(1).any(is_long_or_of_command) { help } else { overview::render_short_overview(root) })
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

/// Replaces clap's suggestions, which can be far-fetched, name an alias or an option that the command would ignore, or
/// advise passing an unknown option as a value.
fn with_useful_suggestions(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    if !matches!(error.kind(), ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand) {
        return error;
    }
    let root = Cli::build_command();
    let (mut command, mut path) = (&root, Vec::new());
    for word in arguments.iter().skip(1) {
        if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
            path.push(subcommand.get_name());
        }
    }
    let typed = error.get(ContextKind::InvalidArg).or(error.get(ContextKind::InvalidSubcommand));
    let typed = typed.map(ToString::to_string).unwrap_or_default();
    let line = ["tenure"].into_iter().chain(path.iter().copied()).collect::<Vec<_>>().join(" ");
    let mut tips = Vec::new();
    if typed.starts_with('-') {
        // Clap reports only the first letter of `-Xmx2g`, and one letter resembles too many options.
        let is_short = !typed.starts_with("--");
        let nearest =
            if is_short { Vec::new() } else { nearest::describe_nearest_options(command, &path.join(" "), &typed) };
        if nearest::find_option(command, &typed).is_some() {
            tips.push(format!("{typed} must come before --"));
        } else if is_short
            && !arguments.contains(&typed.as_str().into())
            && command.get_positionals().any(|arg| arg.get_id() == "value")
        {
            tips.push("put -- before a value that begins with a dash".to_owned());
        }
        tips.extend(nearest.iter().map(|option| format!("there is {option}")));
        let own = nearest::list_own_options(command).filter(|_| nearest.is_empty());
        tips.extend(own.map(|names| format!("`{line}` has {names}")));
        tips.push(format!("`{line} --help` explains all options"));
        if error.remove(ContextKind::SuggestedArg).is_some() {
            // Clap has put the suggested option into the usage line too.
            error.insert(ContextKind::Usage, ContextValue::StyledStr(command.clone().render_usage()));
        }
    }
    if let Some(ContextValue::Strings(words)) = error.remove(ContextKind::SuggestedSubcommand) {
        let words = words.iter().filter(|word| is_likely_typo(&typed, word));
        let names: BTreeSet<&str> =
            words.filter_map(|word| command.find_subcommand(word)).map(Command::get_name).collect();
        if !names.is_empty() {
            let names = names.into_iter().map(str::to_owned).collect();
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
        }
    }
    if !typed.starts_with('-') && command.get_positionals().any(clap::Arg::is_last_set) {
        tips.push(format!("to run a command, put -- before it: -- {typed} …"));
    }
    // A command that also takes a name, such as `lock`, may have read an unknown verb as that name.
    if command.has_subcommands() && !typed.starts_with('-') && error.get(ContextKind::SuggestedSubcommand).is_none() {
        tips.push(format!("`{line} --help` lists the subcommands"));
    }
    if error.get(ContextKind::SuggestedSubcommand).is_none() {
        tips.push(OTHER_TOOLS_TIP.to_owned());
    }
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips.into_iter().map(Into::into).collect()));
    error
}

/// Whether `typed` is a misspelling of `known` or of its first word, or is its beginning. Clap is far more generous: it
/// suggests `revoke` for `timetolive`.
fn is_likely_typo(typed: &str, known: &str) -> bool {
    let [typed, known] = [typed, known].map(|word| word.trim_start_matches('-'));
    let is_close = |word: &str| strsim::osa_distance(typed, word) <= (typed.len() / 4).max(1);
    known.starts_with(typed) || is_close(known) || known.split('-').next().is_some_and(is_close)
}

/// Returns the long names of the options that the typed command has, without their dashes.
pub(crate) fn list_command_options(definition: &Command, matches: &ArgMatches) -> Vec<String> {
    match matches.subcommand().and_then(|(name, matches)| Some((definition.find_subcommand(name)?, matches))) {
        Some((subcommand, matches)) => list_command_options(subcommand, matches),
        None => definition.get_arguments().filter_map(|arg| arg.get_long().map(str::to_owned)).collect(),
    }
}
