//! The definition of the command line: the list of commands here, and their arguments in one file per topic.
//!
//! Doc comments on clap items are the help texts. This module must not know what a command does; `commands` has that.

mod accounts;
mod backups;
mod bench;
mod certificates;
mod claims;
mod cluster;
mod configuration;
mod copy;
mod ineffective;
mod keys;
mod leases;
mod overview;
mod past;
mod shared;
mod transfer;
mod usage;
mod verbs;

pub(crate) use accounts::*;
pub(crate) use backups::*;
pub(crate) use bench::*;
pub(crate) use certificates::*;
pub(crate) use claims::*;
pub(crate) use cluster::*;
pub(crate) use configuration::*;
pub(crate) use copy::*;
pub(crate) use ineffective::*;
pub(crate) use keys::*;
pub(crate) use leases::*;
pub(crate) use past::*;
pub(crate) use shared::*;
pub(crate) use tenure_agent::args::*;
pub(crate) use tenure_shell::args::*;
pub(crate) use transfer::*;
pub(crate) use usage::*;

use super::server_flags::ServerFlags;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory as _, Parser, Subcommand};
use std::path::PathBuf;

#[derive(Debug, Parser)]
#[command(name = "tenure", version, about, max_term_width = 100, after_help = EXIT_CODES_HELP)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Commands that never contact a member. The client options would only clutter their help.
const OFFLINE_COMMANDS: [&str; 6] = ["serve", "cert", "completion", "man", "version", "openapi"];

impl Cli {
    pub(crate) fn apply_precedence_rules(&mut self, matches: &ArgMatches) {
        self.global.record_typed_options(matches);
        self.global.resolve_credential_conflicts(matches);
        if matches!(self.command, Command::Context(ContextCommand::Set(_))) {
            self.global.drop_inherited_settings(matches);
        }
        if let (Command::Apply(apply), Some((_, matches))) = (&mut self.command, matches.subcommand()) {
            apply.paths.order_sources(matches);
        }
        let inner = matches.subcommand().and_then(|(_, matches)| matches.subcommand());
        if let (Command::Schema(SchemaCommand::Check(check)), Some((_, matches))) = (&mut self.command, inner) {
            check.paths.order_sources(matches);
        }
        // With --endpoints, the user asks for the settings of a running member.
        if let Command::Config(ConfigCommand::Show(show)) = &mut self.command {
            show.running |= matches.value_source("endpoints") == Some(ValueSource::CommandLine);
        }
    }

    /// Builds a definition that parses like `build_command`, but whose help and errors are not for users. It is much
    /// quicker, because clap completes only the subcommands that were typed.
    pub(crate) fn build_parser() -> clap::Command {
        // Empty variables count as unset, because Compose files pass missing variables on as empty ones.
        // `refuse_empty_values` has the exceptions.
        detach_env_vars(verbs::add_verb_aliases(Self::command()), |arg| {
            arg.get_env().and_then(std::env::var_os).is_some_and(|text| text.is_empty())
        })
    }

    /// Builds the whole definition, with the client options hidden in commands that do not use them.
    pub(crate) fn build_command() -> clap::Command {
        let mut definition = Self::build_parser();
        // Clap propagates global options to subcommands only when the definition is built.
        definition.build();
        overview::with_overview(definition).mut_subcommands(|command| match command.get_name() {
            name if OFFLINE_COMMANDS.contains(&name) => command
                .mut_args(|arg| if arg.get_help_heading() == Some(CLIENT_OPTIONS) { arg.hide(true) } else { arg }),
            // The client options are what a context saves.
            "context" => command,
            _ => overview::with_client_options_named(command),
        })
    }
}

/// Makes the selected arguments ignore their environment variables, in all subcommands.
fn detach_env_vars(command: clap::Command, is_selected: fn(&clap::Arg) -> bool) -> clap::Command {
    // No variable has an empty name, so this detaches the argument from the environment.
    let command = command.mut_args(|arg| if is_selected(&arg) { arg.env("").hide_env(true) } else { arg });
    command.mut_subcommands(|command| detach_env_vars(command, is_selected))
}

/// For the manual page. `--help` shows the overview instead.
const EXIT_CODES_HELP: &str = "\
Exit codes: 0 success, 1 other error, 2 usage, 3 not found, 4 condition failed, 5 held or out of range,
  6 denied, 7 unavailable (nothing happened), 8 outcome unknown, 9 compacted, 10 unhealthy
Shell completion: `tenure completion bash`. Manual pages: `tenure man DIR`.";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a Tenure server, alone or as a member of a cluster
    Serve(ServerFlags),
    /// Run a temporary local cluster, and simulate failures in it
    Dev(Dev),
    /// Print a key's value, or everything under a prefix
    Get(Get),
    /// Store a value under a key
    Put(Put),
    /// Change fields of a JSON value, with a JSON merge patch
    Patch(Patch),
    /// Delete a key, or everything under a prefix
    Del(Del),
    /// Copy a key or a prefix in one transaction
    Cp(CopyArgs),
    /// Rename a key or a prefix in one transaction
    Mv(CopyArgs),
    /// List keys, one level at a time
    Ls(Ls),
    /// Print changes as they happen, or run a command on each change
    Watch(Box<Watch>),
    /// Run a command with keys as its environment variables
    Run(Box<RunArgs>),
    /// Keep a file or a directory up to date from keys
    Render(Box<Render>),
    /// Make a prefix match files or another namespace, atomically
    Apply(Box<Apply>),
    /// Reverse the changes of one revision
    Undo(Undo),
    /// Refuse writes that do not match a JSON Schema
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Mask values in plans, diffs, history and the console
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Show the previous versions of a key
    History(History),
    /// List recent changes to keys, newest first
    Log(Log),
    /// Compare keys with an earlier revision or with another namespace
    Diff(Diff),
    /// Revert keys to an earlier revision or time
    Revert(Revert),
    /// Restore a deleted key with its last value
    Undelete(Undelete),
    /// Edit a value in $EDITOR
    ///
    /// The value is saved unless someone else has changed it in the meantime.
    Edit(Edit),
    /// Check conditions, then read and write keys, in one transaction
    Txn(Txn),
    /// Add to a counter and print its new value
    Incr(Incr),
    /// Show, set or clear a key's time to live (TTL)
    Ttl(Ttl),
    /// Manage leases, which delete their keys unless they are renewed
    #[command(subcommand)]
    Lease(LeaseCommand),
    /// Take permits from a rate limit
    ///
    /// Exits with 5 if too few are left.
    Ratelimit(Ratelimit),
    /// Acquire a lock and hold it, optionally while a command runs
    Lock(Lock),
    /// Acquire semaphore permits, optionally while a command runs
    Sem(Sem),
    /// Join or observe an election, or run a command as its leader
    Elect(Box<Elect>),
    /// Allow writes to a prefix only from the holder of a lock
    Guard(GuardArgs),
    /// Show the state of each endpoint
    Status(Status),
    /// Check that each endpoint can serve requests
    ///
    /// Exits with 10 if one cannot.
    Health,
    /// Check the cluster for problems, and suggest how to fix them
    Doctor(Doctor),
    /// Show current requests, hot keys, large prefixes and slow watches
    Top(Top),
    /// Register a service instance for as long as it runs and is healthy
    Register(Box<Register>),
    /// Take an instance out of its service, or put it back
    Maintenance(Maintenance),
    /// List or watch a service's instances, or render them into a file
    Discover(Box<Discover>),
    /// Answer DNS queries for the registered services
    Dns(Dns),
    /// Show and change the members of the cluster
    #[command(subcommand)]
    Member(MemberCommand),
    /// Show the cluster's leader, or transfer leadership
    Leader(Leader),
    /// Manage Raft groups, which spread namespaces over the members
    #[command(subcommand)]
    Group(GroupCommand),
    /// Let the cluster manage its members and groups by itself
    #[command(subcommand)]
    Autopilot(AutopilotCommand),
    /// Discard old versions of keys to free space
    Compact(Compact),
    /// Show a hash of each endpoint's data, to compare members
    Hash(Hash),
    /// Save, inspect and restore snapshot files
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Inspect and verify continuous backups (--backup-to)
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Restore a continuous backup (--backup-to) to a point in time
    Restore(Box<Restore>),
    /// Start a new cluster from one member's data after losing quorum
    Recover(Recover),
    /// Export keys and values as NDJSON, all read at the same revision
    Export(Export),
    /// Import keys from a file (YAML, JSON, .env and more) or from etcd
    Import(Import),
    /// Benchmark a running member or cluster
    Bench(Bench),
    /// Check or show the server's settings
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Manage separate stores for teams and environments
    #[command(subcommand, visible_alias = "ns")]
    Namespace(NamespaceCommand),
    /// Turn authentication on or off, or reset root's password
    #[command(subcommand)]
    Auth(AuthCommand),
    /// Manage users
    #[command(subcommand)]
    User(UserCommand),
    /// Give the cluster's users roles in a namespace (--ns)
    #[command(subcommand)]
    Guest(GuestCommand),
    /// Manage roles and their permissions
    #[command(subcommand)]
    Role(RoleCommand),
    /// Manage access tokens for programs
    #[command(subcommand)]
    Token(TokenCommand),
    /// Log in and save a token for later commands
    Login(Login),
    /// Log out and revoke the saved token
    Logout,
    /// Change your own password
    Passwd(Passwd),
    /// Show which user you are logged in as, and your permissions
    Whoami,
    /// Check whether a user may perform an operation, or list who may
    Can(Can),
    /// Create and revoke TLS certificates, if you have no CA of your own
    #[command(subcommand)]
    Cert(CertCommand),
    /// Save connection settings under a name, and switch between them
    #[command(subcommand)]
    Context(ContextCommand),
    /// Print a shell's completion script
    Completion(Completion),
    /// Write the manual pages into a directory
    Man(Man),
    /// Print the version
    Version,
    /// Print the REST API's OpenAPI document
    Openapi,
}

impl Command {
    /// Returns false for commands that never contact a member, and so ignore `--context`.
    pub(crate) fn uses_context(&self) -> bool {
        match self {
            Self::Serve(_)
            | Self::Dev(_)
            | Self::Cert(_)
            | Self::Context(_)
            | Self::Completion(_)
            | Self::Man(_)
            | Self::Version
            | Self::Openapi
            | Self::Backup(BackupCommand::Status(_))
            | Self::Recover(_)
            | Self::Auth(AuthCommand::ResetRoot(_))
            | Self::Config(ConfigCommand::Check(_))
            | Self::Schema(SchemaCommand::Check(_))
            | Self::Snapshot(SnapshotCommand::Inspect(_)) => false,
            Self::Config(ConfigCommand::Show(show)) => show.running,
            Self::Snapshot(SnapshotCommand::Restore(restore)) => restore.target.data_dir.is_none(),
            _ => true,
        }
    }

    /// Whether the command serves, renews, follows changes or supervises a child. Such a command drops its notes rather
    /// than wait for standard error.
    pub(crate) fn is_long_running(&self) -> bool {
        let is_supervising = |delivery: &Delivery| {
            delivery.to.is_some() && (!delivery.once || delivery.check.is_some() || !delivery.command.is_empty())
        };
        match self {
            Self::Serve(_)
            | Self::Dev(_)
            | Self::Watch(_)
            | Self::Run(_)
            | Self::Register(_)
            | Self::Dns(_)
            | Self::Lease(LeaseCommand::Hold(_)) => true,
            Self::Lock(lock) => lock.command.is_none(),
            Self::Sem(sem) => sem.command.is_none(),
            Self::Elect(elect) => elect.command.is_none() && !elect.leader,
            Self::Render(render) => is_supervising(&render.delivery),
            Self::Discover(discover) => discover.watch || is_supervising(&discover.delivery),
            Self::Import(import) => import.from_etcd.is_some(),
            _ => false,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Completion {
    /// The shell to print the script for
    pub(crate) shell: clap_complete::Shell,
}

#[derive(Debug, Args)]
pub(crate) struct Man {
    /// Directory to write the manual pages to
    pub(crate) dir: PathBuf,
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::Signal;
    use tenure_shell::output::Mode;

    fn parse_args(args: &[&str]) -> Result<Cli, clap::Error> {
        Cli::try_parse_from([&["tenure"], args].concat())
    }

    #[test]
    fn quick_parser_reads_the_same_as_the_whole_definition() {
        for line in ["--ns a set k v --ttl 5s", "ns create a -o json", "lease --timeout 1s rm 1a", "lock a -- b --ns c"]
        {
            let [quick, whole] = [Cli::build_parser(), Cli::build_command()].map(|definition| {
                let matches = definition.try_get_matches_from(["tenure"].into_iter().chain(line.split(' '))).unwrap();
                format!("{:?}", <Cli as clap::FromArgMatches>::from_arg_matches(&matches).unwrap())
            });
            assert_eq!(quick, whole);
        }
    }

    #[test]
    fn the_definition_is_consistent() {
        verbs::add_verb_aliases(Cli::command()).debug_assert();
    }

    /// Returns each command that has no subcommands, with its path.
    fn list_commands(command: &clap::Command, path: &str) -> Vec<(String, clap::Command)> {
        let inner = command.get_subcommands().filter(|inner| inner.get_name() != "help");
        let inner = inner.flat_map(|inner| list_commands(inner, format!("{path} {}", inner.get_name()).trim()));
        inner.chain((!command.is_subcommand_required_set()).then(|| (path.to_owned(), command.clone()))).collect()
    }

    #[test]
    fn every_command_accepts_the_options_of_a_wrapper() {
        let mut root = Cli::build_command().ignore_errors(true);
        for (path, command) in list_commands(&root, "") {
            let line = format!("tenure --endpoints a:1 --context c --user ann --timeout 1s -m why -v --yes {path}");
            let matches = root.try_get_matches_from_mut(line.split(' ')).unwrap();
            assert!(refuse_ineffective_options(&root, &matches, |_| {}).is_ok(), "{path}");
            let yes = command.get_arguments().find(|arg| arg.get_long() == Some("yes"));
            assert_eq!(yes.and_then(clap::Arg::get_short), Some('y'), "{path}");
        }
    }

    #[test]
    fn only_ttls_and_timeouts_take_a_number_without_a_unit() {
        const SECONDS: &str = "check-every check-timeout command-timeout dead-after debounce drain duration every expire \
                               for grace healthy-within max-pause per set settle stable-after timeout ttl wait warm-up";
        let mut wrong = Vec::new();
        for (path, command) in list_commands(&Cli::build_command(), "") {
            for arg in command.get_arguments().filter(|arg| arg.get_value_names() == Some(&["DURATION".into()])) {
                let (long, probe) =
                    (arg.get_long().unwrap(), clap::Arg::new("a").value_parser(arg.get_value_parser().clone()));
                // A member checks its own settings.
                let is_setting = tenure_node::config::KEYS.iter().any(|key| key.name == long);
                let takes_number = clap::Command::new("t").arg(probe).try_get_matches_from(["t", "30"]).is_ok();
                if !is_setting && takes_number != SECONDS.split(' ').any(|name| name == long) {
                    wrong.push(format!("{path} --{long}"));
                }
            }
        }
        assert_eq!(wrong, [""; 0]);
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
    fn client_options_are_explained_only_in_the_overview() {
        let mut root = Cli::build_command();
        assert!(root.render_long_help().to_string().contains("TENURE_ENDPOINTS"));
        let put = root.find_subcommand_mut("put").unwrap().render_long_help().to_string();
        assert!(put.contains("--timeout") && !put.contains("TENURE_ENDPOINTS") && put.lines().count() < 60, "{put}");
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
            &["group", "add"],
            &["group", "add", "--on", "n1", "--wait", "18446744073709551615"],
            &["group", "set", "one", "--on", "n1"],
            &["ns", "set", "a", "--group", "1"],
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
        assert_eq!((watch.keys.len(), &watch.prefixes), (1, &vec![RawBytes(BARE_PREFIX.into())]));
    }

    #[test]
    fn negative_numbers_are_values() {
        assert!(matches!(parse_args(&["incr", "k", "-5"]).unwrap().command, Command::Incr(Incr { by: -5, .. })));
        let Command::Put(put) = parse_args(&["put", "k", "-1"]).unwrap().command else { unreachable!() };
        assert_eq!(put.value, Some(RawBytes(b"-1".to_vec())));
    }
}
