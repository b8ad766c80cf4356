//! Tells `lock list`, which lists, from a lock that is named `list`. The same goes for `sem` and `elect`.
//!
//! Invariant: a command line with a COMMAND or with an option of a holder never lists. A script would take that for
//! success.

use super::{ClaimCommand, ClaimLs, ElectCommand};
use crate::args::Command;
use clap::ArgMatches;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use std::ffi::OsString;

pub(crate) const CLAIM_COMMANDS: &[&str] = &["lock", "sem", "elect"];

/// Refuses `lock list -- COMMAND` and `lock list --try`. Clap would take COMMAND for the prefix of a listing.
pub(crate) fn refuse_claim_named_list(definition: &clap::Command, arguments: &[OsString]) -> Result<(), clap::Error> {
    let parse = |words: &[OsString]| definition.clone().try_get_matches_from(words).ok();
    for at in (0..arguments.len()).filter(|at| arguments[*at] == "list" || arguments[*at] == "ls") {
        let Some(start) = parse(&arguments[..=at]) else { continue };
        let Some((command, inner)) = start.subcommand().filter(|(name, _)| CLAIM_COMMANDS.contains(name)) else {
            break;
        };
        if inner.subcommand_name() != Some("ls") {
            break;
        }
        let rest = &arguments[at + 1..];
        let is_listing = !rest.iter().any(|word| word == "--") && parse(arguments).is_some();
        if !is_listing && parse(&[&arguments[..at], &["name".into()], rest].concat()).is_some() {
            let word = arguments[at].display();
            let problem = format!(
                "`{command} {word}` lists. To use \"{word}\" as a name, put the options before it, or at least one, as in \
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
