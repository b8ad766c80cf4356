//! Every command and flag of the last release must still be accepted in the same form, with or without a value. They
//! are read from the `--help` output.

use crate::released::assert_differences_are_accepted;
use crate::released::data::Release;
use crate::support::binary_path;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

/// Maps each command to its flags, written as the help shows them: `-w, --wait <DURATION>`.
pub(crate) type FlagsByCommand = BTreeMap<String, BTreeSet<String>>;

/// Replaces the line of a command's help that names the client options with their entries in the overview.
pub(crate) fn with_client_options(help: String, overview: &str) -> String {
    let Some((own, rest)) = help.split_once("\nClient options (see `tenure --help`): ") else { return help };
    let named: Vec<&str> = rest.split("\n\n").next().unwrap().split([',', ' ', '\n']).collect();
    let entries = overview.lines().filter(|line| !line.starts_with("        "));
    let entries = entries.filter(|line| parse_flag_names(line).any(|name| named.contains(&name)));
    format!("{own}\n{}\n", Vec::from_iter(entries).join("\n"))
}

pub(crate) fn read_overview(binary: &Path) -> String {
    run_help(binary, "").expect("the program prints its help")
}

fn read_help_text(binary: &Path, command: &str) -> Option<String> {
    static OVERVIEW: OnceLock<String> = OnceLock::new();
    Some(with_client_options(run_help(binary, command)?, OVERVIEW.get_or_init(|| read_overview(binary))))
}

/// Returns `None` if there is no such command.
fn run_help(binary: &Path, command: &str) -> Option<String> {
    let output = Command::new(binary).args(command.split_whitespace()).arg("--help").output().unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

/// Returns the commands that a help text lists. `tenure --help` has them under several headings.
pub(crate) fn parse_subcommands(help: &str) -> impl Iterator<Item = &str> {
    let is_overview = help.contains("\nKeys:\n");
    let sections = help.split("\n\n").filter(move |section| is_overview || section.starts_with("Commands:"));
    // A long description wraps onto lines that are indented further.
    let names = sections.flat_map(str::lines).filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| name.starts_with(char::is_alphabetic) && *name != "help")
}

/// Returns the flag lines of a help text. They are indented less than their descriptions.
fn parse_flags(help: &str) -> BTreeSet<String> {
    let lines = help.lines().filter(|line| !line.starts_with("        ")).map(str::trim);
    lines.filter(|line| parse_flag_names(line).next().is_some()).map(str::to_owned).collect()
}

/// Returns `-w` and `--wait` for `-w, --wait <DURATION>`, and nothing for a line of prose.
fn parse_flag_names(flag: &str) -> impl Iterator<Item = &str> {
    let is_name = |word: &&str| word.len() > 1 && word.starts_with('-') && !word.starts_with("---");
    flag.split([',', ' ', '[', '=']).filter(|word| !word.is_empty()).take_while(is_name)
}

/// Returns `<` if the flag requires a value, and `[` if its value is optional.
fn parse_value_marker(flag: &str) -> Option<char> {
    flag.chars().find(|letter| matches!(letter, '<' | '['))
}

/// Returns the flags of all commands. The program itself has the empty name.
pub(crate) fn collect_all_flags(binary: &Path) -> FlagsByCommand {
    let (mut all, mut pending) = (FlagsByCommand::new(), vec![String::new()]);
    while let Some(command) = pending.pop() {
        let help = read_help_text(binary, &command).unwrap_or_else(|| panic!("`tenure {command} --help` failed"));
        pending.extend(parse_subcommands(&help).map(|name| format!("{command} {name}").trim().to_owned()));
        all.insert(command, parse_flags(&help));
    }
    all
}

fn find_removed_flags(released: &FlagsByCommand, current: &FlagsByCommand) -> Vec<String> {
    let mut lost = Vec::new();
    for (command, flags) in released {
        let Some(known) = current.get(command) else {
            lost.push(format!("`tenure {command}` is gone"));
            continue;
        };
        for flag in flags {
            let same = |other: &&String| {
                parse_value_marker(other) == parse_value_marker(flag)
                    && parse_flag_names(flag).all(|name| parse_flag_names(other).any(|word| word == name))
            };
            if !known.iter().any(|other| same(&other)) {
                lost.push(format!("`tenure {command}` no longer takes {flag}"));
            }
        }
    }
    lost
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn every_flag_of_the_last_release_is_still_accepted() {
    let released: FlagsByCommand = serde_json::from_str(&Release::find_last().read_file("cli-flags.json")).unwrap();
    assert!(released.len() > 50, "{released:?}");
    // A released name may be an alias now, which the help does not list.
    let read_flags = |command: &String| Some((command.clone(), parse_flags(&read_help_text(&binary_path(), command)?)));
    let current = released.keys().filter_map(read_flags).collect();
    assert_differences_are_accepted("flag", &find_removed_flags(&released, &current));
}

#[test]
fn flag_comparison_reports_removed_or_changed_flags() {
    let help = "Commands:\n  ls  List\n      all\n  help  Print\n\nOptions:\n  -w, --wait <DURATION>\n          --not a flag\n      --all\n  -";
    assert_eq!(parse_subcommands(help).collect::<Vec<_>>(), ["ls"]);
    let released = FlagsByCommand::from([("get".to_owned(), parse_flags(help))]);
    assert_eq!(released["get"].len(), 2);
    let with = |flags: &[&str]| {
        FlagsByCommand::from([("get".to_owned(), flags.iter().map(|&flag| flag.to_owned()).collect())])
    };
    let asked = with(&["-w, --wait <DURATION>", "--all"]);
    assert!(find_removed_flags(&asked, &with(&["-w, --wait <TIME>", "--all", "--new"])).is_empty());
    assert_eq!(find_removed_flags(&asked, &with(&["--wait <TIME>", "--all [<KIND>]"])).len(), 2);
    assert_eq!(find_removed_flags(&asked, &FlagsByCommand::new()).len(), 1);
}
