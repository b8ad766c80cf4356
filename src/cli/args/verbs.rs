//! Makes the same verbs work for every kind of thing. The help shows `ls`, `add`, `show`, `set` and `remove`, and their
//! synonyms are hidden aliases.
//!
//! Invariant: no alias from here takes a word that could be an argument, such as the name of a lock.
//! `claims::subcommand_names` has the one exception.

use clap::Command;

/// Words that mean the same. A command that has one of them gets the others as aliases.
const SYNONYMS: [&[&str]; 5] =
    [&["ls", "list"], &["add", "create"], &["show", "get"], &["remove", "rm", "delete", "del"], &["move", "mv"]];

/// Subcommands that have the field's own term as their name, and the common verb that they stand for.
const STAND_INS: [(&str, &str, &str); 11] = [
    ("tenure", "put", "set"),
    ("lease", "grant", "add"),
    ("lease", "revoke", "remove"),
    ("token", "revoke", "remove"),
    ("schema", "set", "add"),
    ("context", "set", "add"),
    ("auth", "status", "show"),
    ("autopilot", "status", "show"),
    ("backup", "status", "show"),
    ("snapshot", "save", "add"),
    ("snapshot", "inspect", "show"),
];

/// Adds the aliases to the subcommands of `parent`, at all levels.
pub(super) fn add_verb_aliases(parent: Command) -> Command {
    if parent.get_positionals().next().is_some() {
        return parent;
    }
    let parent_name = parent.get_name().to_owned();
    parent.mut_subcommands(|command| {
        let aliases = list_aliases(&parent_name, command.get_name());
        add_verb_aliases(command).aliases(aliases)
    })
}

fn list_aliases(parent: &str, name: &str) -> Vec<&'static str> {
    let stand_in = STAND_INS.iter().find(|(of, own, _)| (*of, *own) == (parent, name)).map(|(_, _, verb)| *verb);
    let synonyms = SYNONYMS.iter().find(|words| words.contains(&stand_in.unwrap_or(name)));
    let words = synonyms.map_or_else(|| Vec::from_iter(stand_in), |words| words.to_vec());
    words.into_iter().filter(|word| *word != name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;

    /// Returns the names that the help shows for the commands in `line`.
    fn resolve(root: &Command, line: &str) -> Option<String> {
        let mut command = root;
        let names = line.split(' ').map(|word| {
            command = command.find_subcommand(word)?;
            Some(command.get_name())
        });
        names.collect::<Option<Vec<_>>>().map(|names| names.join(" "))
    }

    #[test]
    fn every_kind_of_thing_accepts_the_same_verbs() {
        let root = Cli::build_command();
        for kind in ["namespace", "user", "guest", "role", "token", "lease", "member", "group", "schema", "context"] {
            for verb in ["ls", "list", "add", "create", "remove", "rm", "delete", "del"] {
                assert!(resolve(&root, &format!("{kind} {verb}")).is_some(), "{kind} {verb}");
            }
        }
        for (typed, meant) in [
            ("ns create", "namespace add"),
            ("ns get", "namespace show"),
            ("lease get", "lease show"),
            ("lease rm", "lease revoke"),
            ("set", "put"),
            ("remove", "del"),
        ] {
            assert_eq!(resolve(&root, typed).as_deref(), Some(meant));
        }
    }

    #[test]
    fn only_list_is_taken_from_the_names_of_claims() {
        let root = Cli::build_command();
        for kind in ["lock", "sem", "elect"] {
            assert_eq!(resolve(&root, &format!("{kind} list")), Some(format!("{kind} ls")));
            assert_eq!(resolve(&root, &format!("{kind} show")), None);
        }
    }

    #[test]
    fn stand_ins_name_commands_that_exist() {
        let root = Cli::build_command();
        for (parent, name, verb) in STAND_INS {
            let typed = |word: &str| format!("{parent} {word}").trim_start_matches("tenure ").to_owned();
            assert_eq!(resolve(&root, &typed(verb)), Some(typed(name)));
        }
    }
}
