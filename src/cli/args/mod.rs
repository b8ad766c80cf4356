//! The definition of the command line: the list of commands here, and their arguments in one file per topic.
//!
//! Doc comments on clap items are the help texts. This module must not know what a command does; `commands` has that.

mod accounts;
mod backups;
mod bench;
mod certificates;
mod claims;
mod cluster;
mod copy;
mod global;
mod keys;
mod leases;
mod namespaces;
mod past;
mod run;
mod services;
mod shared;
mod transfer;
mod usage;
mod watch;

pub(super) use accounts::*;
pub(super) use backups::*;
pub(super) use bench::*;
pub(super) use certificates::*;
pub(super) use claims::*;
pub(super) use cluster::*;
pub(super) use copy::*;
pub(super) use global::*;
pub(super) use keys::*;
pub(super) use leases::*;
pub(super) use namespaces::*;
pub(super) use past::*;
pub(super) use run::*;
pub(super) use services::*;
pub(super) use shared::*;
pub(super) use transfer::*;
pub(super) use usage::*;
pub(super) use watch::*;

use super::server_flags::ServerFlags;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory as _, Parser, Subcommand};
use std::path::PathBuf;

#[derive(Debug, Parser)]
#[command(name = "tenure", version, about, max_term_width = 100, after_help = EXIT_CODES_HELP)]
pub(super) struct Cli {
    #[command(flatten)]
    pub(super) global: Global,
    #[command(subcommand)]
    pub(super) command: Command,
}

/// Commands that never contact a member. The client options would only clutter their help.
const OFFLINE_COMMANDS: [&str; 6] = ["serve", "cert", "completion", "man", "version", "openapi"];

impl Cli {
    pub(super) fn apply_precedence_rules(&mut self, matches: &ArgMatches) {
        self.global.resolve_credential_conflicts(matches);
        // With --endpoints, the user asks for the settings of a running member.
        if let Command::Config(ConfigCommand::Show(show)) = &mut self.command {
            show.running |= matches.value_source("endpoints") == Some(ValueSource::CommandLine);
        }
    }

    /// Builds the clap command, with the client options hidden in commands that do not use them.
    pub(super) fn build_command() -> clap::Command {
        let mut definition = Self::command();
        // Clap propagates global options to subcommands only when the definition is built.
        definition.build();
        // Empty variables count as unset, because Compose files pass missing variables on as empty ones.
        definition = detach_env_vars(definition, |arg| {
            arg.get_env().and_then(std::env::var_os).is_some_and(|text| text.is_empty())
        });
        OFFLINE_COMMANDS.into_iter().fold(definition, |definition, name| {
            definition.mut_subcommand(name, |command| {
                command
                    .mut_args(|arg| if arg.get_help_heading() == Some(CLIENT_OPTIONS) { arg.hide(true) } else { arg })
            })
        })
    }
}

/// Makes the selected arguments ignore their environment variables, in all subcommands.
fn detach_env_vars(command: clap::Command, is_selected: fn(&clap::Arg) -> bool) -> clap::Command {
    // No variable has an empty name, so this detaches the argument from the environment.
    let command = command.mut_args(|arg| if is_selected(&arg) { arg.env("").hide_env(true) } else { arg });
    command.mut_subcommands(|command| detach_env_vars(command, is_selected))
}

const EXIT_CODES_HELP: &str = "\
Exit codes: 0 done, 1 other error, 2 usage, 3 not found, 4 condition failed, 5 held or out of range,
  6 denied, 7 unavailable (nothing happened), 8 outcome unknown, 9 compacted, 10 unhealthy
Completion for your shell: `tenure completion bash`. Manual pages: `tenure man DIR`.";

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run a member
    Serve(ServerFlags),
    /// Run a throw-away cluster on this machine, with a prompt that breaks and mends it
    Dev(Dev),
    /// Print a key's value, or everything under a prefix
    Get(Get),
    /// Store a value
    #[command(visible_alias = "set")]
    Put(Put),
    /// Delete a key, or everything under a prefix
    #[command(visible_aliases = ["rm", "delete"])]
    Del(Del),
    /// Copy a key or a tree, in one transaction
    Cp(CopyArgs),
    /// Rename a key or a tree, in one transaction
    Mv(CopyArgs),
    /// List keys, one level at a time
    #[command(visible_alias = "list")]
    Ls(Ls),
    /// Follow changes, and run a command on them
    Watch(Box<Watch>),
    /// Run a command with a prefix as its environment, and restart it on changes
    Run(RunArgs),
    /// Show the former versions of a key
    History(History),
    /// List what has changed, newest first
    Log(Log),
    /// Show how keys differ from what they were, or from another namespace
    Diff(Diff),
    /// Make keys what they were, after showing what that changes
    Revert(Revert),
    /// Bring a deleted key back as it was
    Undelete(Undelete),
    /// Change a value in $EDITOR; saved only if nobody else changed it meanwhile
    Edit(Edit),
    /// Compare and write several keys atomically
    Txn(Txn),
    /// Add to a counter and print its new value
    Incr(Incr),
    /// Show, set or clear the time that a key has left
    Ttl(Ttl),
    /// Grant leases, which end with their keys unless they are kept alive
    #[command(subcommand)]
    Lease(LeaseCommand),
    /// Take permits of a rate limit: exit code 5 if there are not enough
    Ratelimit(Ratelimit),
    /// Hold a lock, alone or while a command runs
    Lock(Lock),
    /// Hold permits of a semaphore, alone or while a command runs
    Sem(Sem),
    /// Stand for an election, follow one, or run a command only while leading
    Elect(Box<Elect>),
    /// Make a prefix accept only writes that carry the fence of a lock, or list such prefixes
    Guard(GuardArgs),
    /// Show the state of each endpoint
    Status(Status),
    /// Check that each endpoint can serve: exit code 0, or 10
    Health,
    /// Look at the cluster as an expert would, and say what to do, in order
    Doctor(Doctor),
    /// Show what is going on now: requests, hot keys, large prefixes, slow watchers
    Top(Top),
    /// Register a service for as long as it runs and is healthy
    Register(Box<Register>),
    /// List or follow who offers a service, fill a template and signal a program
    Discover(Discover),
    /// Show and change the members of the cluster
    #[command(subcommand)]
    Member(MemberCommand),
    /// Show or move leadership
    Leader(Leader),
    /// Forget old history
    Compact(Compact),
    /// Show each endpoint's hash of its data
    Hash(Hash),
    /// Back up and restore
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Look at the backups that members keep with --backup-to
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Restore what members keep with --backup-to, as it was at any time
    Restore(Box<Restore>),
    /// Begin a new cluster with what a member of one that lost its quorum holds
    Recover(Recover),
    /// Write entries as NDJSON, all read at one revision
    Export(Export),
    /// Store entries from a file: NDJSON, YAML, JSON, TOML, .env and others
    Import(Import),
    /// Measure a running member
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Check or show the server's settings
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Manage namespaces: stores of their own for teams and environments
    #[command(subcommand, visible_alias = "ns")]
    Namespace(NamespaceCommand),
    /// Turn authentication on or off; set a forgotten password of root's anew
    #[command(subcommand)]
    Auth(AuthCommand),
    /// Manage users
    #[command(subcommand)]
    User(UserCommand),
    /// Manage roles: what their users may do
    #[command(subcommand)]
    Role(RoleCommand),
    /// Manage tokens for programs
    #[command(subcommand)]
    Token(TokenCommand),
    /// Keep a token for the commands that follow
    Login(Login),
    /// End the token of `tenure login`
    Logout,
    /// Change your own password
    Passwd(Passwd),
    /// Show which user you are logged in as, and your rights
    Whoami,
    /// Check whether a user may perform an operation, or list who may
    Can(Can),
    /// Make and show certificates: for who has no authority
    #[command(subcommand)]
    Cert(CertCommand),
    /// Print a shell's completion script
    Completion(Completion),
    /// Write the manual pages into a directory
    Man(Man),
    /// Print the version
    Version,
    /// Print the REST API's OpenAPI document
    Openapi,
}

#[derive(Debug, Args)]
pub(super) struct Completion {
    pub(super) shell: clap_complete::Shell,
}

#[derive(Debug, Args)]
pub(super) struct Man {
    pub(super) dir: PathBuf,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::output::Mode;
    use rustix::process::Signal;

    fn parse_args(args: &[&str]) -> Result<Cli, clap::Error> {
        Cli::try_parse_from([&["tenure"], args].concat())
    }

    #[test]
    fn the_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn serve_help_hides_client_options() {
        let help =
            |name| Cli::build_command().find_subcommand_mut(name).map(|command| command.render_long_help().to_string());
        assert!(!help("serve").unwrap().contains("--endpoints"));
        assert!(help("serve").unwrap().contains("--data-dir"));
        assert!(help("get").unwrap().contains("--endpoints"));
    }

    #[test]
    fn a_token_may_begin_with_a_hyphen() {
        for args in [["--token", "-c4", "ls"], ["ls", "--token", "-c4"]] {
            assert_eq!(parse_args(&args).unwrap().global.token.unwrap().0, "-c4");
        }
    }

    #[test]
    fn global_options_work_before_or_after_the_command() {
        for args in [["-o", "json", "get", "k"], ["get", "k", "-o", "json"]] {
            assert_eq!(parse_args(&args).unwrap().global.output, Some(Mode::Json));
        }
        let endpoints = parse_args(&["get", "k", "--endpoints", "a:1,b:2"]).unwrap().global.endpoints;
        assert_eq!(endpoints, Some(vec!["a:1".to_owned(), "b:2".to_owned()]));
    }

    #[test]
    fn wrong_combinations_are_usage_errors() {
        for args in [
            &["get"][..],
            &["get", "k", "--wait", "soon"],
            &["get", "--prefix", "p", "--meta"],
            &["put"],
            &["put", "k", "v", "--cas", "3", "--create"],
            &["del"],
            &["del", "k", "--all"],
            &["incr", "k", "one"],
            &["cp", "a"],
            &["run", "--", "true"],
            &["run", "--prefix", "p/"],
            &["run", "--prefix", "p/", "--debounce", "1s", "--", "true"],
            &["compact"],
            &["compact", "3", "--keep", "1h"],
            &["txn", "-i", "-f", "x"],
            &["completion", "cmd.exe"],
            &["bench", "put", "--txn", "129"],
            &["bench", "put", "--grpc", "--etcd"],
            &["bench", "put", "--clients", "4"],
            &["bench", "watch", "--watches-per-stream", "4"],
            &["bench", "lease", "--grpc", "--expire", "1s"],
            &["watch", "k", "--mode", "latest"],
            &["watch", "k", "--mode", "signal=NOPE", "--", "true"],
            &["watch", "--after", "-1"],
            &["ls", "--watch", "--count"],
            &["get", "k", "-o", "xml"],
            &["serve", "--quota", "1"],
        ] {
            assert_eq!(parse_args(args).map(drop).unwrap_err().exit_code(), 2, "{args:?}");
        }
    }

    #[test]
    fn watch_takes_its_command_after_double_dash() {
        let Command::Watch(watch) =
            parse_args(&["watch", "a", "b", "--prefix", "p/", "--mode", "signal=SIGHUP", "--", "x", "--prefix"])
                .unwrap()
                .command
        else {
            unreachable!()
        };
        assert_eq!(watch.keys, [RawBytes(b"a".to_vec()), RawBytes(b"b".to_vec())]);
        assert_eq!((watch.prefixes.len(), watch.mode), (1, RunMode::Signal(Signal::HUP)));
        assert_eq!(watch.command, ["x", "--prefix"]);
        let Command::Watch(watch) = parse_args(&["watch", "a/", "--prefix"]).unwrap().command else { unreachable!() };
        assert_eq!((watch.keys.len(), &watch.prefixes), (1, &vec![RawBytes(Vec::new())]));
    }

    #[test]
    fn negative_numbers_are_values() {
        assert!(matches!(parse_args(&["incr", "k", "-5"]).unwrap().command, Command::Incr(Incr { by: -5, .. })));
        let Command::Put(put) = parse_args(&["put", "k", "-1"]).unwrap().command else { unreachable!() };
        assert_eq!(put.value, Some(RawBytes(b"-1".to_vec())));
    }
}
