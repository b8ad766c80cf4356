//! Tells a subcommand such as `lock list` or `lock status` from a lock of that name. The same goes for `sem` and `elect`.
//!
//! Invariant: a command line with a COMMAND or with an option of a holder never prints a list or a status. A script
//! would take that for success. The exception is `status -- -name`, because no COMMAND begins with a dash.

use super::{ClaimCommand, ClaimLs, ElectCommand};
use crate::args::Command;
use clap::ArgMatches;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use std::ffi::OsString;

pub(crate) const CLAIM_COMMANDS: &[&str] = &["lock", "sem", "elect"];
/// The subcommands whose names people also give to locks.
const LIKELY_NAMES: &[&str] = &["ls", "list", "status", "release"];

/// Refuses `lock list --try`, `lock list -- COMMAND` and `lock status -- COMMAND`. Clap would take COMMAND for the
/// subcommand's prefix or name.
pub(crate) fn refuse_claim_named_like_subcommand(
    definition: &clap::Command,
    arguments: &[OsString],
) -> Result<(), clap::Error> {
    let parse = |words: &[OsString]| definition.clone().try_get_matches_from(words).ok();
    let follows_claim_command = |at: usize| CLAIM_COMMANDS.iter().any(|name| arguments[..at].contains(&name.into()));
    let is_likely_name = |at: usize| LIKELY_NAMES.iter().any(|name| arguments[at] == *name);
    for at in (0..arguments.len()).filter(|at| is_likely_name(*at) && follows_claim_command(*at)) {
        let parse_with = |word: &str, rest: &[OsString]| parse(&[&arguments[..at], &[word.into()], rest].concat());
        let Some(start) = parse_with("ls", &[]) else { continue };
        let Some((command, inner)) = start.subcommand().filter(|(name, _)| CLAIM_COMMANDS.contains(name)) else {
            break;
        };
        if inner.subcommand_name() != Some("ls") {
            break;
        }
        let (word, rest) = (&arguments[at], &arguments[at + 1..]);
        let dashes = rest.iter().position(|word| word == "--");
        let is_subcommand_meant = if word == "status" {
            // A name that begins with a dash can only be given after `--`.
            dashes.and_then(|dashes| rest.get(dashes + 1)).is_none_or(|name| name.as_encoded_bytes().starts_with(b"-"))
        } else if word == "release" {
            // Refuse only what clap would refuse too, to replace its complaint about a missing `--lease`.
            dashes.is_none() || parse(arguments).is_some()
        } else {
            dashes.is_none() && parse(arguments).is_some()
        };
        if !is_subcommand_meant && parse_with("name", rest).is_some() {
            let word = word.display();
            let problem = format!(
                "`{command} {word}` is a subcommand, which runs no COMMAND. If you mean that, leave out any `--`. To use \
                 \"{word}\" as a name, put the options before it, or at least one, as in \
                 `tenure {command} --ttl 30s {word} -- COMMAND`\n"
            );
            return Err(clap::Error::raw(ErrorKind::ArgumentConflict, problem).with_cmd(definition));
        }
        break;
    }
    Ok(())
}

/// Makes `lock --ns prod ls` a listing. After any option, even one of all commands, clap takes the next word for a name.
pub(crate) fn list_after_client_options(command: &mut Command, definition: &clap::Command, matches: &ArgMatches) {
    let Some((name, matches)) = matches.subcommand().filter(|(name, _)| CLAIM_COMMANDS.contains(name)) else { return };
    let own_arguments = definition.find_subcommand(name).into_iter().flat_map(clap::Command::get_arguments);
    let mut ids = own_arguments.filter(|arg| !arg.is_global_set()).map(|arg| arg.get_id().as_str());
    if !matches.get_one::<String>("name").is_some_and(|name| name == "ls" || name == "list")
        || ids.any(|id| id != "name" && matches.value_source(id) == Some(ValueSource::CommandLine))
    {
        return;
    }
    let all = ClaimLs { prefix: None };
    match command {
        Command::Lock(lock) => lock.command = Some(ClaimCommand::Ls(all)),
        Command::Sem(sem) => sem.command = Some(ClaimCommand::Ls(all)),
        Command::Elect(elect) => elect.command = Some(ElectCommand::Ls(all)),
        _ => {}
    }
}
