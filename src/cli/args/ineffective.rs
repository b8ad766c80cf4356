//! Finds the options that the user typed although the chosen mode ignores them.
//!
//! Such an option is an error only if it would have narrowed or protected something. The options that an alias or a
//! wrapper gives to every command pass in silence, and the others get a warning. Clap's `requires` does not cover this:
//! it is not enforced when the required option conflicts with another one that is present.
//!
//! Invariant: the environment never causes such an error, because it is set for many commands at once. An option that
//! comes from there passes, and a typed one that a variable has made useless gets a warning.

use super::CLIENT_OPTIONS;
use super::claims::CLAIM_COMMANDS;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use tenure_shell::exit::CliError;

/// Stands for the options of all client commands, except those that also format errors.
const ALL_CLIENT_OPTIONS: &str = "client options";
/// Stands for the command's own options.
const ALL_OWN_OPTIONS: &str = "own options";

/// Arguments are named as in the help: `--flag`, or the value name of a positional argument.
struct Rule {
    commands: &'static [&'static str],
    options: &'static [&'static str],
    /// The options have no effect if all of these hold.
    conditions: &'static [Condition],
    verdict: Verdict,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Accept,
    Warn,
    Refuse,
}

enum Condition {
    With(&'static str),
    Without(&'static str),
    /// The argument is typed or has a default, and all its values pass the test. The text describes that case.
    Values(&'static str, fn(&str) -> bool, &'static str),
}

use Condition::{Values, With, Without};
use Verdict::{Accept, Refuse, Warn};

const fn rule(
    verdict: Verdict,
    commands: &'static [&'static str],
    options: &'static [&'static str],
    conditions: &'static [Condition],
) -> Rule {
    Rule { commands, options, conditions, verdict }
}

/// Matches every command.
const ANY_COMMAND: &[&str] = &[];
const LOCAL_COMMANDS: &[&str] = &[
    "serve",
    "dev",
    "config check",
    "schema check",
    "cert init",
    "cert issue",
    "cert revoke",
    "cert show",
    "context use",
    "context remove",
    "completion",
    "man",
    "version",
    "openapi",
    "snapshot inspect",
    "recover",
];
/// The local commands that write files, although `--curl` asks to only print.
const LOCAL_WRITING_COMMANDS: &[&str] = &[
    "serve",
    "dev",
    "cert init",
    "cert issue",
    "cert revoke",
    "context set",
    "context use",
    "context remove",
    "recover",
    "auth reset-root",
];
const TLS_OPTIONS: &[&str] = &["--ca", "--cert", "--key"];
const CANDIDATE_OPTIONS: &[&str] =
    &["--try", "--wait", "--ttl", "--grace", "--owner", "--conflict-exit-code", "--once"];
const ETCD_OPTIONS: &[&str] = &[
    "--replace",
    "--until-synced",
    "--without-users",
    "--etcd-user",
    "--etcd-password-file",
    "--etcd-ca",
    "--etcd-cert",
    "--etcd-key",
];
const RENDER_OPTIONS: &[&str] = &[
    "--to",
    "--once",
    "--mode",
    "--in-place",
    "--check",
    "--at-least",
    "--debounce",
    "--signal",
    "--pid-file",
    "--command-timeout",
    "--rolling",
];
const READ_BENCHES: &[&str] = &["bench get", "bench range", "bench count"];
const INLINE_PASSWORD: Condition = Values("NAME[:PASSWORD]", |login| login.contains(':'), "with NAME:PASSWORD");
const MACHINE_OUTPUT: Condition = Values("--output", |mode| mode != "human", "with this --output");

const ON_DATA_DIR: &[Condition] = &[With("--data-dir")];

/// If several rules match an option, the strictest counts.
const RULES: &[Rule] = &[
    rule(Accept, LOCAL_COMMANDS, &[ALL_CLIENT_OPTIONS], &[]),
    rule(Accept, &["auth reset-root"], &["--endpoints", "--context", "--user", "--token", "--token-file"], &[]),
    rule(Accept, &["auth reset-root"], TLS_OPTIONS, &[]),
    rule(Accept, &["backup status"], &[ALL_CLIENT_OPTIONS], &[With("--from")]),
    rule(Accept, &["snapshot restore"], &["--endpoints", "--context", "--user", "--password-file"], ON_DATA_DIR),
    rule(Accept, &["snapshot restore"], &["--token", "--token-file", "--ca", "--cert", "--key"], ON_DATA_DIR),
    rule(Accept, &["config show"], &[ALL_CLIENT_OPTIONS], &[Without("--running"), Without("--endpoints")]),
    rule(Accept, &["login", "auth enable"], &["--token", "--token-file"], &[]),
    // The user expects TLS, and would get plain text.
    rule(Refuse, &["serve"], TLS_OPTIONS, &[]),
    rule(
        Refuse,
        ANY_COMMAND,
        TLS_OPTIONS,
        &[Values("--endpoints", |url| url.trim().starts_with("http://"), "with http:// endpoints")],
    ),
    rule(
        Refuse,
        &["register"],
        &["--check-ca"],
        &[Values("--check", is_without_tls, "without an https or grpcs --check")],
    ),
    // The command would change more than the user has asked for.
    rule(Refuse, LOCAL_WRITING_COMMANDS, &["--curl"], &[]),
    rule(Refuse, &["auth reset-root"], &["--ns"], &[]),
    rule(Refuse, &["restore", "snapshot restore"], &["--curl", "--lost-group"], ON_DATA_DIR),
    rule(Refuse, &["restore"], &["--prefix", "--all-keys"], ON_DATA_DIR),
    rule(Refuse, &["snapshot restore"], &["--lost-namespace"], ON_DATA_DIR),
    rule(Refuse, &["lease hold"], &["--fence"], &[Without("COMMAND")]),
    rule(Refuse, &["user add", "user passwd"], &["--new-password-file"], &[INLINE_PASSWORD]),
    // A script would take the exit code for that of its COMMAND.
    rule(Refuse, &["elect"], &["COMMAND"], &[With("--observe")]),
    rule(Refuse, &["elect"], &["COMMAND"], &[With("--leader")]),
    rule(Refuse, &["discover"], &["COMMAND"], &[Without("--template")]),
    rule(Warn, &["serve"], &["--endpoints", "--user", "--password-file", "--token", "--token-file"], &[]),
    rule(Warn, &["config show"], &[ALL_OWN_OPTIONS], &[With("--running")]),
    rule(Warn, &["config show"], &[ALL_OWN_OPTIONS], &[With("--endpoints")]),
    rule(Warn, &["login"], &["--password-file"], &[INLINE_PASSWORD]),
    rule(Warn, &["import"], ETCD_OPTIONS, &[Without("--from-etcd")]),
    rule(Warn, &["import"], &["--message"], &[With("--from-etcd")]),
    rule(
        Warn,
        &["get"],
        &["--meta"],
        &[Values("--output", |mode| matches!(mode, "env" | "yaml" | "properties"), "with this --output")],
    ),
    rule(Warn, &["ls"], &["--long"], &[Values("--output", |mode| mode.ends_with("json"), "with JSON output")]),
    rule(Warn, &["history"], &["--diff"], &[MACHINE_OUTPUT]),
    rule(Warn, &["top"], &["--rows"], &[MACHINE_OUTPUT]),
    rule(Accept, &["ttl"], &["--dry-run", "--fence"], &[Without("--set"), Without("--clear")]),
    rule(Accept, &["ratelimit"], &["--fence", "--idempotency-key"], &[With("--peek")]),
    rule(Warn, &["watch"], &["--debounce"], &[Values("--mode", |mode| mode == "each", "with --mode each")]),
    rule(Warn, &["elect"], CANDIDATE_OPTIONS, &[With("--observe")]),
    rule(Warn, &["elect"], CANDIDATE_OPTIONS, &[With("--leader")]),
    rule(Warn, CLAIM_COMMANDS, &["--grace"], &[Without("COMMAND")]),
    rule(Warn, CLAIM_COMMANDS, &["--conflict-exit-code"], &[Without("--try"), Without("--wait")]),
    rule(Warn, &["discover"], RENDER_OPTIONS, &[Without("--template")]),
    rule(Warn, &["discover", "render"], &["--debounce"], &[With("--once")]),
    rule(Warn, &["restore", "snapshot restore"], &["--skip-hash-check", "--initial-memory-map-size"], &[]),
    rule(Warn, &["snapshot restore"], &["--with-accounts"], ON_DATA_DIR),
    rule(Warn, &["restore"], &["--without-auth"], &[With("--prefix")]),
    rule(Warn, &["restore"], &["--without-auth"], &[With("--all-keys")]),
    rule(Warn, &["bench put", "bench mixed"], &["--clients"], &[Without("--grpc")]),
    rule(Warn, READ_BENCHES, &["--clients"], &[Without("--grpc")]),
    rule(Warn, READ_BENCHES, &["--value-size", "--random-values"], &[With("--no-fill")]),
    rule(Warn, &["bench lease"], &["--bystanders"], &[Without("--expire")]),
    rule(Warn, &["bench lease"], &["--duration"], &[With("--expire")]),
];

fn is_without_tls(url: &str) -> bool {
    !["https://", "grpcs://"].iter().any(|scheme| url.to_ascii_lowercase().starts_with(scheme))
}

/// A typed option that has no effect.
pub(super) struct IneffectiveOption {
    problem: String,
    /// What the user can do about it.
    fix: String,
    verdict: Verdict,
}

/// Warns about the typed options that have no effect, or fails if one of them matters.
pub(crate) fn refuse_ineffective_options(
    definition: &Command,
    matches: &ArgMatches,
    warn: impl Fn(&str),
) -> Result<(), CliError> {
    let mut refusals = Vec::new();
    for IneffectiveOption { problem, fix, verdict } in find_ineffective_options(definition, matches) {
        match verdict {
            Refuse => refusals.push(format!("{problem}: {fix}")),
            Warn => warn(&problem),
            Accept => {}
        }
    }
    if refusals.is_empty() { Ok(()) } else { Err(CliError::Usage(refusals.join("\n"))) }
}

pub(super) fn find_ineffective_options(definition: &Command, matches: &ArgMatches) -> Vec<IneffectiveOption> {
    let typed = TypedCommand::new(definition, matches);
    let rules = typed.list_rules();
    let describe = |arg: &Arg| {
        let judge =
            |rule: &Rule| if typed.depends_on_environment(rule) { rule.verdict.min(Warn) } else { rule.verdict };
        let rule = rules.iter().filter(|rule| rule.covers(arg)).max_by_key(|rule| judge(rule))?;
        let name = display_name(arg);
        let problem = format!("{name} has no effect {}", rule.describe_mode(&typed.path));
        Some(IneffectiveOption { problem, fix: rule.describe_fix(), verdict: judge(rule) })
    };
    typed.definition.get_arguments().filter(|arg| typed.has(arg)).filter_map(describe).collect()
}

/// Whether the command at `path` ignores this option in all its modes.
pub(super) fn is_always_ignored(path: &str, arg: &Arg) -> bool {
    RULES.iter().any(|rule| rule.conditions.is_empty() && rule.commands.contains(&path) && rule.covers(arg))
}

impl Rule {
    fn covers(&self, arg: &Arg) -> bool {
        let (name, is_client_option) = (display_name(arg), arg.get_help_heading() == Some(CLIENT_OPTIONS));
        self.options.iter().any(|option| match *option {
            ALL_CLIENT_OPTIONS => is_client_option && !matches!(name.as_str(), "--output" | "--color"),
            ALL_OWN_OPTIONS => !arg.is_global_set() && name != "--running",
            option => option == name,
        })
    }

    fn describe_fix(&self) -> String {
        let missing = self.conditions.iter().filter_map(|condition| match condition {
            Without(name) => Some(*name),
            With(_) | Values(..) => None,
        });
        match missing.collect::<Vec<_>>().join(" or ") {
            missing if missing.is_empty() => "leave it out".to_owned(),
            missing => format!("leave it out, or add {missing}"),
        }
    }

    fn describe_mode(&self, command: &str) -> String {
        let parts = self.conditions.iter().enumerate().map(|(at, condition)| match condition {
            With(name) => format!("with {name}"),
            Without(name) if at > 0 => format!("or {name}"),
            Without(name) => format!("without {name}"),
            Values(_, _, text) => (*text).to_owned(),
        });
        if self.conditions.is_empty() { format!("on `{command}`") } else { parts.collect::<Vec<_>>().join(" ") }
    }
}

/// The innermost subcommand of a command line.
pub(super) struct TypedCommand<'a> {
    pub(super) definition: &'a Command,
    pub(super) matches: &'a ArgMatches,
    /// Its name with those of its parents, such as `lease grant`.
    pub(super) path: String,
}

impl<'a> TypedCommand<'a> {
    pub(super) fn new(mut definition: &'a Command, mut matches: &'a ArgMatches) -> Self {
        let mut path = Vec::new();
        while let Some((name, inner)) = matches.subcommand()
            && let Some(subcommand) = definition.find_subcommand(name)
        {
            path.push(name);
            (definition, matches) = (subcommand, inner);
        }
        Self { definition, matches, path: path.join(" ") }
    }

    pub(super) fn has(&self, arg: &Arg) -> bool {
        self.matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
    }

    pub(super) fn has_argument(&self, name: &str) -> bool {
        find_argument(self.definition, name).is_some_and(|arg| self.has(arg))
    }

    /// Whether the option has no effect in the chosen mode.
    pub(super) fn ignores(&self, arg: &Arg) -> bool {
        self.list_rules().iter().any(|rule| rule.covers(arg))
    }

    /// Returns the rules that apply to the chosen mode.
    fn list_rules(&self) -> Vec<&'static Rule> {
        let rules = RULES.iter().filter(|rule| rule.commands.is_empty() || rule.commands.contains(&self.path.as_str()));
        rules.filter(|rule| rule.conditions.iter().all(|condition| self.meets(condition))).collect()
    }

    fn depends_on_environment(&self, rule: &Rule) -> bool {
        let is_inherited =
            |arg: &Arg| self.matches.value_source(arg.get_id().as_str()) == Some(ValueSource::EnvVariable);
        rule.conditions.iter().any(|condition| {
            matches!(condition, Values(name, ..) if find_argument(self.definition, name).is_some_and(is_inherited))
        })
    }

    fn meets(&self, condition: &Condition) -> bool {
        let is_typed = |name| self.has_argument(name);
        match condition {
            With(name) => is_typed(name),
            Without(name) => !is_typed(name),
            Values(name, test, _) => find_argument(self.definition, name)
                .map(|arg| arg.get_id().as_str())
                // A typed context overrides the environment.
                .filter(|id| self.matches.value_source(id) != Some(ValueSource::EnvVariable) || !is_typed("--context"))
                .and_then(|id| self.matches.get_raw(id))
                .is_some_and(|mut values| values.all(|value| test(&value.to_string_lossy()))),
        }
    }
}

pub(super) fn find_argument<'a>(definition: &'a Command, name: &str) -> Option<&'a Arg> {
    definition.get_arguments().find(|arg| display_name(arg) == name)
}

pub(super) fn display_name(arg: &Arg) -> String {
    match (arg.get_long(), arg.get_value_names()) {
        (Some(long), _) => format!("--{long}"),
        (None, Some([name, ..])) => name.to_string(),
        (None, _) => arg.get_id().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;

    #[test]
    fn rules_name_only_commands_and_arguments_that_exist() {
        let root = Cli::build_command();
        for rule in RULES {
            for path in if rule.commands.is_empty() { &["get"] } else { rule.commands } {
                let command = path.split(' ').fold(&root, |parent, name| parent.find_subcommand(name).expect(path));
                let tested = rule.conditions.iter().map(|(With(name) | Without(name) | Values(name, ..))| name);
                for name in rule.options.iter().chain(tested) {
                    let is_wildcard = [ALL_CLIENT_OPTIONS, ALL_OWN_OPTIONS].contains(name);
                    assert!(is_wildcard || find_argument(command, name).is_some(), "{path} has no {name}");
                }
            }
        }
    }

    #[test]
    fn only_ignored_options_are_found() {
        let mut definition = Cli::build_parser();
        for (line, expected) in [
            ("import f --replace", "--replace has no effect without --from-etcd"),
            ("import --from-etcd a:1 --replace", ""),
            ("--curl recover --data-dir a --into b --force-new-cluster", "--curl has no effect on `recover`"),
            ("version -o json", ""),
            ("serve --name n1", ""),
            ("restore --from b --data-dir d --prefix a/", "--prefix has no effect with --data-dir"),
            ("restore --from b --confirm c --prefix a/", ""),
            ("config show --running --name n1", "--name has no effect with --running"),
            ("config show --endpoints a:1", ""),
            ("config show --context c", ""),
            ("--endpoints a:1 --user ann --ca f -m why --yes version", ""),
            ("serve --cert f", "--cert has no effect on `serve`"),
            ("get k --endpoints http://a --ca f", "--ca has no effect with http:// endpoints"),
            ("get k --endpoints http://a,b --ca f", ""),
            ("watch k --debounce 1s -- true", "--debounce has no effect with --mode each"),
            ("watch k --debounce 1s --mode latest -- true", ""),
            ("elect e --observe -- true", "COMMAND has no effect with --observe"),
            ("lock l -E 3", "--conflict-exit-code has no effect without --try or --wait"),
            ("lock l -E 3 --try", ""),
            ("lock ls", ""),
            ("discover web --watch --to f", "--to has no effect without --template"),
            ("user add a:canary --new-password-file f", "--new-password-file has no effect with NAME:PASSWORD"),
            ("bench get --etcd --clients 2", "--clients has no effect without --grpc"),
        ] {
            let matches = definition.try_get_matches_from_mut(["tenure"].into_iter().chain(line.split(' ')));
            let matches = matches.unwrap_or_else(|error| panic!("{line}: {error}"));
            let found = find_ineffective_options(&definition, &matches)
                .into_iter()
                .filter(|option| option.verdict != Accept)
                .map(|option| option.problem);
            assert_eq!(found.collect::<Vec<_>>().join("\n"), expected, "{line}");
        }
    }
}
