//! The command line (rank 7): `tenure serve` and the client commands.
//!
//! Invariants: data goes to stdout, everything else to stderr. Every outcome has the exit code that `exit` lists. Keys
//! in arguments are taken byte for byte. A client command is a `client::Request` that is either sent or printed as a
//! `curl` line. This module must not know the state machine, storage or Raft. It is the only module that uses clap.

mod advice;
mod args;
mod bench;
mod commands;
mod completion;
mod context;
mod credentials;
mod exit;
mod fence;
mod forms;
mod guard;
mod instance;
mod logins;
mod output;
mod progress;
mod render;
mod reporter;
mod runtime;
mod server_flags;
mod session;
mod signals;
mod when;

use args::{
    AuthCommand, BackupCommand, Cli, Command, ConfigCommand, Global, RestoreTarget, SnapshotCommand, SnapshotRestore,
};
use clap::FromArgMatches as _;
use exit::CliError;
use output::Out;
use runtime::block_on;
use session::Session;
use std::process::ExitCode;

/// Parses the process's arguments, runs the command and returns its exit code.
#[must_use]
pub fn run() -> ExitCode {
    if let Some(arguments) = guard::arguments() {
        return guard::run(&arguments);
    }
    completion::answer(Cli::definition);
    let parsed =
        Cli::definition().try_get_matches_from(server_flags::two_dashes(std::env::args_os())).and_then(|matches| {
            let mut cli = Cli::from_arg_matches(&matches)?;
            cli.settle(&matches);
            Ok(cli)
        });
    let cli = match parsed {
        Ok(cli) => cli,
        Err(error) => {
            // If printing fails, there is nowhere to report that.
            error.print().ok();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(exit::USAGE));
        }
    };
    let reporter = reporter::Reporter::new(cli.global.output, cli.global.color);
    match dispatch(cli) {
        Ok(()) => ExitCode::from(exit::DONE),
        Err(error) => reporter.report(&error),
    }
}

fn dispatch(cli: Cli) -> Result<(), CliError> {
    let Cli { global, command } = cli;
    let mode = global.output.unwrap_or_default();
    let out = || Out::new(global.color);
    match command {
        Command::Serve(flags) => commands::serve::run(flags),
        Command::Dev(dev) => commands::dev::run(&dev, &mut out()),
        Command::Config(ConfigCommand::Check(check)) => commands::config::check(&check, &mut out()),
        Command::Config(ConfigCommand::Show(show)) if !show.running => {
            commands::config::show(show.flags, mode, &mut out())
        }
        Command::Completion(completion) => commands::about::completion(&completion, &mut out()),
        Command::Man(man) => commands::about::man(&man),
        Command::Auth(AuthCommand::ResetRoot(reset)) => commands::auth::reset_root(&reset, &global),
        Command::Auth(AuthCommand::Enable) => commands::auth::enable(&global),
        Command::Login(login) => commands::auth::login(&login, &global),
        Command::Cert(cert) => commands::cert::run(&cert, mode, &mut out()),
        Command::Version => commands::about::version(mode, &mut out()),
        Command::Openapi => commands::about::openapi(&mut out()),
        Command::Snapshot(SnapshotCommand::Inspect(inspect)) => commands::backup::inspect(&inspect, mode, &mut out()),
        Command::Snapshot(SnapshotCommand::Restore(SnapshotRestore {
            file,
            target: ref target @ RestoreTarget { data_dir: Some(ref data_dir), .. },
        })) => commands::backup::restore(&file, data_dir, target, mode, &mut out()),
        Command::Backup(BackupCommand::Status(backups)) => {
            block_on(commands::restore::status(&backups, mode, &mut out()))
        }
        Command::Restore(restore) if restore.target.data_dir.is_some() => {
            block_on(commands::restore::restore(&restore, &global, &mut out()))
        }
        Command::Recover(recover) => commands::recover::recover(&recover, mode, &mut out()),
        Command::Bench(bench) => bench::run(&bench, Session::open(&global)?),
        online => {
            let session = Session::open(&global)?;
            block_on(talk(online, session, &global))
        }
    }
}

/// Runs a command that talks to a member.
async fn talk(command: Command, mut session: Session, global: &Global) -> Result<(), CliError> {
    let outcome = match command {
        Command::Get(get) => commands::read::get(&mut session, &get).await,
        Command::Ls(ls) => commands::read::ls(&mut session, &ls).await,
        Command::Put(put) => commands::write::put(&mut session, &put).await,
        Command::Del(del) => commands::write::del(&mut session, &del).await,
        Command::Incr(incr) => commands::write::incr(&mut session, &incr).await,
        Command::Watch(watch) => Box::pin(commands::watch::watch(&mut session, &watch)).await,
        Command::Ttl(ttl) => commands::lease::ttl(&mut session, &ttl).await,
        Command::Lease(lease) => commands::lease::lease(&mut session, &lease).await,
        Command::Lock(lock) => Box::pin(commands::claims::lock(&mut session, lock)).await,
        Command::Sem(sem) => Box::pin(commands::claims::sem(&mut session, sem)).await,
        Command::Elect(elect) => Box::pin(commands::claims::elect(&mut session, *elect)).await,
        Command::Ratelimit(limit) => commands::ratelimit::ratelimit(&mut session, &limit).await,
        Command::History(history) => commands::history::history(&mut session, &history).await,
        Command::Log(log) => commands::past::log(&mut session, &log).await,
        Command::Diff(diff) => commands::past::diff(&mut session, &diff).await,
        Command::Revert(revert) => commands::past::revert(&mut session, &revert).await,
        Command::Undelete(undelete) => commands::past::undelete(&mut session, &undelete).await,
        Command::Edit(edit) => Box::pin(commands::edit::edit(&mut session, &edit)).await,
        Command::Txn(txn) => commands::txn::txn(&mut session, &txn).await,
        Command::Status(status) => commands::status::status(&mut session, &status).await,
        Command::Doctor(doctor) => commands::doctor::doctor(&mut session, &doctor).await,
        Command::Top(top) => commands::top::top(&mut session, &top).await,
        Command::Register(register) => Box::pin(commands::register::register(&mut session, &register)).await,
        Command::Discover(discover) => Box::pin(commands::discover::discover(&mut session, &discover)).await,
        Command::Health => commands::status::health(&mut session).await,
        Command::Member(command) => commands::member::member(&mut session, &command).await,
        Command::Leader(leader) => commands::member::leader(&mut session, leader.command.as_ref()).await,
        Command::Auth(AuthCommand::Status) => commands::auth::status(&mut session).await,
        Command::Auth(AuthCommand::Disable) => commands::auth::disable(&mut session).await,
        Command::Auth(AuthCommand::CanI(can)) | Command::Can(can) => commands::rights::can(&mut session, &can).await,
        Command::Namespace(command) => commands::namespaces::namespace(&mut session, &command).await,
        Command::User(command) => commands::users::user(&mut session, &command).await,
        Command::Role(command) => commands::roles::role(&mut session, &command).await,
        Command::Token(command) => commands::accounts::token(&mut session, &command).await,
        Command::Passwd(passwd) => commands::users::passwd(&mut session, &passwd).await,
        Command::Logout => commands::auth::logout(&mut session).await,
        Command::Whoami => commands::rights::whoami(&mut session).await,
        Command::Compact(compact) => commands::status::compact(&mut session, &compact).await,
        Command::Hash(hash) => commands::status::hash(&mut session, &hash).await,
        Command::Export(export) => commands::transfer::export(&mut session, &export).await,
        Command::Import(import) => commands::import::import(&mut session, &import).await,
        Command::Snapshot(SnapshotCommand::Save(save)) => commands::backup::save(&mut session, &save).await,
        Command::Snapshot(SnapshotCommand::Restore(restore)) => {
            commands::backup::restore_running(
                &mut session,
                &restore.file,
                &restore.file.to_string_lossy(),
                &restore.target,
            )
            .await
        }
        Command::Restore(restore) => {
            Box::pin(commands::restore::restore_to_cluster(&mut session, &restore, global)).await
        }
        Command::Config(ConfigCommand::Show(_)) => commands::config::show_running(&mut session).await,
        Command::Serve(_)
        | Command::Dev(_)
        | Command::Config(ConfigCommand::Check(_))
        | Command::Completion(_)
        | Command::Man(_)
        | Command::Auth(AuthCommand::Enable | AuthCommand::ResetRoot(_))
        | Command::Login(_)
        | Command::Cert(_)
        | Command::Version
        | Command::Openapi
        | Command::Recover(_)
        | Command::Backup(_)
        | Command::Snapshot(SnapshotCommand::Inspect(_))
        | Command::Bench(_) => Ok(()),
    };
    session.close(outcome)
}
