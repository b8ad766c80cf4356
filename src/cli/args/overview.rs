//! The output of `tenure --help`: one line for each command, grouped by topic, with a newcomer's commands first. It
//! also explains the client options, which the help of a command only names. `tenure -h` has only the everyday commands.
//!
//! Clap cannot group subcommands, so this module writes the list into the help template. The descriptions still come
//! from the commands' own definitions.

use super::CLIENT_OPTIONS;
use clap::builder::StyledStr;
use clap::{Arg, Command};
use std::fmt::Write as _;

/// Every command is in exactly one topic.
const TOPICS: [(&str, &str); 10] = [
    ("Run a server", "serve dev"),
    ("Keys", "put get ls del watch edit patch cp mv incr ttl txn"),
    ("History", "history log diff revert undelete compact"),
    ("Configuration", "apply undo run render schema secret import export"),
    ("Coordination", "lock elect sem lease guard ratelimit"),
    ("Services", "register maintenance discover dns"),
    ("Cluster", "status health doctor top member leader namespace group autopilot config hash bench"),
    ("Access", "login logout whoami passwd can auth user role guest token cert"),
    ("Backups", "backup restore snapshot recover"),
    ("Other", "context completion man openapi version help"),
];

/// With the text around them, these fill a screen of 24 lines.
const EVERYDAY_COMMANDS: &str = "serve put get ls del watch log apply run lock register discover status doctor";

const INTRODUCTION: &str = "\
A strongly consistent store for configuration, services, leaders and locks

{usage-heading} {usage}

To try it, run `tenure serve`, and in a second terminal `tenure put hello world`
and `tenure get hello`. `tenure COMMAND --help` explains a command.
";

const EXIT_CODES: &str = "  \
  0 success       3 not found              6 denied            9 compacted
  1 other error   4 condition failed       7 unavailable      10 unhealthy
  2 usage         5 held or out of range   8 outcome unknown
";

const CLOSING: &str = "\
After exit code 7, nothing has changed. Subcommands use the verbs ls, add, show,
set and remove. You can also type list, create, get, delete or rm. After lock,
sem and elect, only list is such a verb, and the others are names.";

/// Replaces the help of `root`, which must be built.
pub(super) fn with_overview(root: Command) -> Command {
    let mut text = StyledStr::from(INTRODUCTION);
    for (heading, names) in TOPICS {
        write_commands(&mut text, &root, heading, names);
    }
    write_section(&mut text, &root, CLIENT_OPTIONS, &[]);
    text.push_str("{options}\n");
    write_section(&mut text, &root, "Exit codes", &[]);
    text.push_str(&format!("{EXIT_CODES}\n{CLOSING}"));
    root.help_template(text).max_term_width(80)
}

/// Returns the output of `tenure -h`. Clap has only one template for the short and the long help.
pub(super) fn render_short_overview(root: Command) -> StyledStr {
    let mut text = StyledStr::from(INTRODUCTION);
    write_commands(&mut text, &root, "Everyday commands", EVERYDAY_COMMANDS);
    text.push_str("`tenure --help` lists all commands, the options and the exit codes.");
    root.help_template(text).render_help()
}

fn write_commands(text: &mut StyledStr, root: &Command, heading: &str, names: &str) {
    let commands = names.split(' ').filter_map(|name| root.find_subcommand(name));
    write_section(text, root, heading, &commands.map(describe_command).collect::<Vec<_>>());
}

struct Row {
    name: String,
    summary: String,
}

fn describe_command(command: &Command) -> Row {
    let summary = match command.get_name() {
        "help" => "Show the help of a command".to_owned(),
        _ => command.get_about().map(ToString::to_string).unwrap_or_default(),
    };
    let alias = command.get_visible_aliases().next().map(|alias| format!(" (or: {alias})")).unwrap_or_default();
    Row { name: format!("{:<10}", command.get_name()), summary: summary + &alias }
}

/// Names the client options in one line of the help of `command` and its subcommands, instead of explaining them.
pub(super) fn with_client_options_named(command: Command) -> Command {
    let is_shared = |arg: &Arg| arg.is_global_set() && arg.get_help_heading() == Some(CLIENT_OPTIONS);
    let names = command.get_arguments().filter(|arg| is_shared(arg)).filter_map(Arg::get_long);
    let names: Vec<String> = names.map(|name| format!("--{name}")).collect();
    if names.is_empty() {
        return command;
    }
    let line = format!("{CLIENT_OPTIONS} (see `tenure --help`): {}", names.join(", "));
    let closing = command.get_after_help().map_or(line.clone(), |own| format!("{line}\n\n{own}"));
    // `hide` would also take them out of the completions and the manual pages.
    command
        .mut_args(|arg| if is_shared(&arg) { arg.hide_short_help(true).hide_long_help(true) } else { arg })
        .after_help(closing)
        .mut_subcommands(with_client_options_named)
}

fn write_section(text: &mut StyledStr, root: &Command, heading: &str, rows: &[Row]) {
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let width = rows.iter().map(|row| row.name.chars().count()).max().unwrap_or(0);
    writeln!(text, "\n{header}{heading}:{header:#}").ok();
    for Row { name, summary } in rows {
        writeln!(text, "  {literal}{name:<width$}{literal:#}  {summary}").ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;

    #[test]
    fn every_command_is_in_exactly_one_topic() {
        let root = Cli::build_command();
        let mut defined: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
        let mut listed: Vec<&str> = TOPICS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        defined.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, defined);
    }

    #[test]
    fn the_short_overview_leaves_a_line_for_the_prompt() {
        let help = render_short_overview(Cli::build_command()).to_string();
        assert!(help.lines().count() < 24 && help.lines().all(|line| line.chars().count() <= 80), "{help}");
        assert!(EVERYDAY_COMMANDS.split(' ').all(|name| help.contains(&format!("\n  {name} "))), "{help}");
    }

    #[test]
    fn the_overview_fits_a_standard_terminal_and_starts_with_the_basics() {
        let help = Cli::build_command().render_long_help().to_string();
        let too_long: Vec<&str> = help.lines().filter(|line| line.chars().count() > 80).collect();
        assert!(too_long.is_empty(), "shorten the first paragraph of these: {too_long:#?}");
        let first_screen: Vec<&str> = help.lines().take(24).filter_map(|line| line.split_whitespace().next()).collect();
        for name in ["serve", "put", "get", "ls", "del", "watch"] {
            assert!(first_screen.contains(&name), "{name} is not on the first screen:\n{help}");
        }
    }
}
