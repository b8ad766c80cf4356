//! Every command and flag of a released version must still be accepted in the same form, with or without a value. They
//! are read from the `--help` output.

use crate::released::Release;
use crate::support::binary;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

/// Maps each command to its flags, written as the help shows them: `-w, --wait <DURATION>`.
pub(crate) type Flags = BTreeMap<String, BTreeSet<String>>;

fn help(binary: &Path, command: &str) -> String {
    let output = Command::new(binary).args(command.split_whitespace()).arg("--help").output().unwrap();
    assert!(output.status.success(), "tenure {command} --help: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the first word of each entry below `Commands:`.
fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let lines = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    // A long description wraps onto lines that are indented further.
    let lines = lines.filter(|line| !line.starts_with("   "));
    lines.filter_map(|line| line.strip_prefix("  ")?.split_whitespace().next()).filter(|name| *name != "help")
}

/// Returns the flag lines of a help text. They are indented less than their descriptions.
fn flags(help: &str) -> BTreeSet<String> {
    let lines = help.lines().filter(|line| !line.starts_with("        ")).map(str::trim);
    lines.filter(|line| names(line).next().is_some()).map(str::to_owned).collect()
}

/// Returns `-w` and `--wait` for `-w, --wait <DURATION>`, and nothing for a line of prose.
fn names(flag: &str) -> impl Iterator<Item = &str> {
    let is_name = |word: &&str| word.len() > 1 && word.starts_with('-') && !word.starts_with("---");
    flag.split([',', ' ', '[', '=']).filter(|word| !word.is_empty()).take_while(is_name)
}

/// Returns `<` if the flag requires a value, and `[` if its value is optional.
fn value(flag: &str) -> Option<char> {
    flag.chars().find(|letter| matches!(letter, '<' | '['))
}

/// Returns the flags of all commands. The program itself has the empty name.
pub(crate) fn all(binary: &Path) -> Flags {
    let (mut all, mut pending) = (Flags::new(), vec![String::new()]);
    while let Some(command) = pending.pop() {
        let help = help(binary, &command);
        pending.extend(subcommands(&help).map(|name| format!("{command} {name}").trim().to_owned()));
        all.insert(command, flags(&help));
    }
    all
}

fn lost(released: &Flags, current: &Flags) -> Vec<String> {
    let mut lost = Vec::new();
    for (command, flags) in released {
        let Some(known) = current.get(command) else {
            lost.push(format!("`tenure {command}` is gone"));
            continue;
        };
        for flag in flags {
            let same = |other: &&String| {
                value(other) == value(flag) && names(flag).all(|name| names(other).any(|word| word == name))
            };
            if !known.iter().any(|other| same(&other)) {
                lost.push(format!("`tenure {command}` no longer takes {flag}"));
            }
        }
    }
    lost
}

#[test]
fn every_released_flag_is_taken() {
    let current = all(&binary());
    for release in Release::all() {
        let released: Flags = serde_json::from_str(&release.text("cli-flags.json")).unwrap();
        assert!(released.len() > 50, "{released:?}");
        let lost = lost(&released, &current);
        assert!(lost.is_empty(), "{release:?}\n{}", lost.join("\n"));
    }
}

#[test]
fn a_lost_flag_is_found() {
    let help = "Commands:\n  ls  List\n      all\n  help  Print\n\nOptions:\n  -w, --wait <DURATION>\n          --not a flag\n      --all\n  -";
    assert_eq!(subcommands(help).collect::<Vec<_>>(), ["ls"]);
    let released = Flags::from([("get".to_owned(), flags(help))]);
    assert_eq!(released["get"].len(), 2);
    let with = |flags: &[&str]| Flags::from([("get".to_owned(), flags.iter().map(|&flag| flag.to_owned()).collect())]);
    let asked = with(&["-w, --wait <DURATION>", "--all"]);
    assert!(lost(&asked, &with(&["-w, --wait <TIME>", "--all", "--new"])).is_empty());
    assert_eq!(lost(&asked, &with(&["--wait <TIME>", "--all [<KIND>]"])).len(), 2);
    assert_eq!(lost(&asked, &Flags::new()).len(), 1);
}
