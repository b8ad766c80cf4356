//! Parses the arguments, and calls the function of the chosen command. It must not know how a command works.

use crate::args::{
    AuthCommand, BackupCommand, Cli, Command, ConfigCommand, Global, RestoreTarget, SchemaCommand, SnapshotCommand,
    SnapshotRestore,
};
use crate::commands::keys::copy::Action;
use crate::{args, bench, commands, init, server_flags};
use clap::FromArgMatches as _;
use std::process::ExitCode;
use tenure_shell::exit::CliError;
use tenure_shell::output::{Printer, errors, hints};
use tenure_shell::runtime::block_on;
use tenure_shell::session::{Session, precedence, print_warning};
use tenure_shell::{completion, exit, temp_dir, warden};
use tenure_telemetry::stderr;

/// Parses the process's arguments, runs the command and returns its exit code.
pub fn run() -> ExitCode {
    let _flush = stderr::FlushGuard;
    if let Some(arguments) = warden::arguments_if_warden() {
        return warden::run(&arguments);
    }
    if std::env::args_os().nth(1).is_some_and(|first| first == temp_dir::CLEANER_ARGUMENT) {
        return block_on(async { temp_dir::run_cleaner() }).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    completion::complete_if_requested(Cli::build_command);
    let arguments = server_flags::normalize_single_dash_flags(std::env::args_os());
    let mut definition = Cli::build_parser();
    if let Err(error) = args::refuse_claim_named_like_subcommand(&definition, &arguments) {
        // If printing fails, there is nowhere to report that.
        error.print().ok();
        return ExitCode::from(exit::USAGE);
    }
    let parsed = definition
        .try_get_matches_from_mut(&arguments)
        .and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches)));
    let (mut cli, matches) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => {
            // Only the whole definition has help and errors for users.
            let error = Cli::build_command().try_get_matches_from(&arguments).err().unwrap_or(error);
            return ExitCode::from(args::print_parse_error(error, &arguments));
        }
    };
    // `serve` starts the queue itself, because it has to set up the allocator before there is a second thread.
    if cli.command.is_long_running() && !matches!(cli.command, Command::Serve(_)) {
        stderr::start_queue();
    }
    let reporter = errors::Reporter::new(cli.global.output, cli.global.color);
    let checked = args::refuse_empty_values(&definition, &matches)
        .and_then(|()| args::refuse_ineffective_options(&definition, &matches, print_warning));
    if let Err(error) = checked {
        return reporter.print_error(&error);
    }
    args::list_after_client_options(&mut cli.command, &definition, &matches);
    tenure_shell::session::destination::set_command_names(<Command as clap::Subcommand>::has_subcommand);
    hints::set_command_options(args::list_command_options(&definition, &matches));
    cli.apply_precedence_rules(&matches);
    if let Command::Put(put) = &mut cli.command {
        put.separator = args::Separator::find(&arguments, &put.key);
    }
    if cli.command.uses_context() {
        precedence::override_environment(&mut cli.global, &matches);
    }
    // These are large, and a member or a wrapper may run for months.
    drop((definition, matches));
    match dispatch(cli) {
        Ok(()) => ExitCode::from(exit::DONE),
        Err(error) => reporter.print_error(&error),
    }
}

fn dispatch(cli: Cli) -> Result<(), CliError> {
    let Cli { mut global, command } = cli;
    if commands::backups::scope::is_narrowed_only_by_option(&command) {
        commands::backups::scope::drop_inherited_namespace(&mut global);
    }
    let mode = global.output.unwrap_or_default();
    let out = || Printer::new(global.color);
    if !matches!(command, Command::Serve(_) | Command::Dev(_)) {
        init::restore_stop_signals()?;
    }
    match command {
        Command::Serve(flags) => commands::serve::run(flags),
        Command::Dev(dev) => commands::dev::run(&dev, &mut out()),
        Command::Config(ConfigCommand::Check(check)) => commands::cluster::config::check_file(&check, &mut out()),
        Command::Config(ConfigCommand::Show(show)) if !show.running => {
            commands::cluster::config::show_local(show.flags, mode, &mut out())
        }
        Command::Schema(SchemaCommand::Check(check)) => {
            commands::configuration::check::check_files(&check, mode, &mut out())
        }
        Command::Completion(completion) => commands::about::print_completion_script(&completion, &mut out()),
        Command::Man(man) => commands::about::write_man_pages(&man),
        Command::Auth(AuthCommand::ResetRoot(reset)) => commands::access::auth::reset_root_password(&reset, &global),
        Command::Auth(AuthCommand::Enable) => commands::access::auth::enable(&global),
        Command::Login(login) => commands::access::auth::run_login(&login, &global),
        Command::Logout => commands::access::logout::logout(&global),
        Command::Cert(cert) => commands::access::cert::run(&cert, mode, &mut out()),
        Command::Context(command) => commands::contexts::run_context_command(&command, &global, &mut out()),
        Command::Version => commands::about::print_version(mode, &mut out()),
        Command::Openapi => commands::about::print_openapi(&mut out()),
        Command::Snapshot(SnapshotCommand::Inspect(inspect)) => {
            commands::backups::snapshot::inspect_snapshot(&inspect, mode, &mut out())
        }
        Command::Snapshot(SnapshotCommand::Restore(
            ref restore @ SnapshotRestore { target: RestoreTarget { data_dir: Some(ref data_dir), .. }, .. },
        )) => commands::backups::snapshot::restore_to_data_dir(restore, data_dir, &global, &mut out()),
        Command::Backup(BackupCommand::Status(args::OwnBackups { from: Some(from), backup_key_file })) => {
            block_on(commands::backups::status::show_backup_status(&from, backup_key_file.as_deref(), mode, &mut out()))
        }
        Command::Restore(restore) if restore.target.data_dir.is_some() => {
            block_on(commands::backups::restore::restore_to_data_dir(&restore, &global, &mut out()))
        }
        Command::Recover(recover) => commands::backups::recover::recover(&recover, mode, &mut out()),
        Command::Bench(bench) => bench::run(&bench, Session::open(&global)?),
        online => {
            let session = Session::open(&global)?;
            block_on(async {
                tokio::select! {
                    biased;
                    never = init::reap_orphans() => match never {},
                    outcome = Box::pin(run_client_command(online, session, &global)) => outcome,
                }
            })
        }
    }
}

/// Runs a command that talks to a member.
async fn run_client_command(command: Command, mut session: Session, global: &Global) -> Result<(), CliError> {
    let outcome = match command {
        Command::Get(get) => commands::keys::read::get(&mut session, &get).await,
        Command::Ls(ls) => commands::keys::read::ls(&mut session, &ls).await,
        Command::Put(put) => commands::keys::write::put(&mut session, &put).await,
        Command::Patch(patch) => commands::keys::write::patch(&mut session, &patch).await,
        Command::Apply(apply) => Box::pin(commands::configuration::apply(&mut session, &apply, global)).await,
        Command::Undo(undo) => Box::pin(commands::configuration::undo(&mut session, &undo)).await,
        Command::Schema(command) => {
            Box::pin(commands::configuration::rules::run_schema_command(&mut session, &command)).await
        }
        Command::Secret(command) => {
            Box::pin(commands::configuration::rules::run_secret_command(&mut session, &command)).await
        }
        Command::Render(render) => Box::pin(tenure_agent::render(&mut session, &render)).await,
        Command::Del(del) => commands::keys::write::del(&mut session, &del).await,
        Command::Cp(cp) => Box::pin(commands::keys::copy::copy_or_move(&mut session, &cp, Action::Copy)).await,
        Command::Mv(mv) => Box::pin(commands::keys::copy::copy_or_move(&mut session, &mv, Action::Move)).await,
        Command::Run(run) => Box::pin(tenure_agent::run(&mut session, &run)).await,
        Command::Incr(incr) => commands::keys::write::incr(&mut session, &incr).await,
        Command::Watch(watch) => Box::pin(tenure_agent::watch(&mut session, &watch)).await,
        Command::Ttl(ttl) => commands::coordination::lease::run_ttl_command(&mut session, &ttl).await,
        Command::Lease(lease) => commands::coordination::lease::run_lease_command(&mut session, &lease).await,
        Command::Lock(lock) => Box::pin(commands::coordination::claims::run_lock(&mut session, lock)).await,
        Command::Sem(sem) => Box::pin(commands::coordination::claims::run_semaphore(&mut session, sem)).await,
        Command::Elect(elect) => Box::pin(commands::coordination::claims::run_election(&mut session, *elect)).await,
        Command::Guard(guard) => {
            Box::pin(commands::coordination::guards::run_guard_command(&mut session, &guard)).await
        }
        Command::Ratelimit(limit) => commands::coordination::ratelimit::ratelimit(&mut session, &limit).await,
        Command::History(history) => commands::history::versions::show_history(&mut session, &history).await,
        Command::Log(log) => commands::history::changes::show_change_log(&mut session, &log).await,
        Command::Diff(diff) => commands::history::changes::show_diff(&mut session, &diff).await,
        Command::Revert(revert) => commands::history::changes::revert(&mut session, &revert).await,
        Command::Undelete(undelete) => commands::history::changes::undelete(&mut session, &undelete).await,
        Command::Edit(edit) => Box::pin(commands::keys::edit::edit(&mut session, &edit)).await,
        Command::Txn(txn) => commands::keys::txn::txn(&mut session, &txn).await,
        Command::Status(status) => commands::cluster::status::show_status(&mut session, &status).await,
        Command::Doctor(doctor) => commands::cluster::doctor::doctor(&mut session, &doctor).await,
        Command::Top(top) => commands::cluster::top::top(&mut session, &top).await,
        Command::Register(register) => Box::pin(tenure_agent::register(&mut session, &register)).await,
        Command::Maintenance(args) => tenure_agent::change_maintenance(&mut session, &args).await,
        Command::Discover(discover) => Box::pin(tenure_agent::discover(&mut session, &discover)).await,
        Command::Dns(dns) => Box::pin(tenure_agent::serve_dns(&mut session, &dns)).await,
        Command::Health => commands::cluster::status::check_health(&mut session).await,
        Command::Member(command) => commands::cluster::member::run_member_command(&mut session, &command).await,
        Command::Leader(leader) => {
            commands::cluster::member::show_or_move_leader(&mut session, leader.command.as_ref()).await
        }
        Command::Group(command) => commands::cluster::groups::run_group_command(&mut session, &command).await,
        Command::Autopilot(command) => {
            commands::cluster::autopilot::run_autopilot_command(&mut session, &command).await
        }
        Command::Auth(AuthCommand::Status) => commands::access::auth::show_status(&mut session).await,
        Command::Auth(AuthCommand::Disable) => commands::access::auth::disable(&mut session).await,
        Command::Auth(AuthCommand::CanI(can)) | Command::Can(can) => {
            commands::access::rights::check_permission(&mut session, &can).await
        }
        Command::Namespace(command) => {
            commands::cluster::namespaces::run_namespace_command(&mut session, &command).await
        }
        Command::User(command) => commands::access::users::run_user_command(&mut session, &command).await,
        Command::Guest(command) => commands::access::guests::run_guest_command(&mut session, &command).await,
        Command::Role(command) => commands::access::roles::run_role_command(&mut session, &command).await,
        Command::Token(command) => commands::access::tokens::run_token_command(&mut session, &command).await,
        Command::Passwd(passwd) => commands::access::users::change_own_password(&mut session, &passwd).await,
        Command::Whoami => commands::access::rights::whoami(&mut session).await,
        Command::Compact(compact) => commands::cluster::status::compact_history(&mut session, &compact).await,
        Command::Hash(hash) => commands::cluster::status::show_hashes(&mut session, &hash).await,
        Command::Export(export) => commands::transfer::export::export(&mut session, &export).await,
        Command::Import(import) => commands::transfer::import::import(&mut session, &import).await,
        Command::Snapshot(SnapshotCommand::Save(save)) => {
            commands::backups::snapshot::save_snapshot(&mut session, &save).await
        }
        Command::Snapshot(SnapshotCommand::Restore(restore)) => {
            Box::pin(commands::backups::snapshot::restore_file_to_cluster(&mut session, &restore, global)).await
        }
        Command::Restore(restore) => {
            Box::pin(commands::backups::restore::restore_to_cluster(&mut session, &restore, global)).await
        }
        Command::Backup(BackupCommand::Status(backups)) => {
            Box::pin(commands::backups::status::show_own_backup_status(&mut session, &backups)).await
        }
        Command::Backup(BackupCommand::Verify(verify)) => {
            Box::pin(commands::backups::verify::verify_backup(&mut session, &verify)).await
        }
        Command::Config(ConfigCommand::Show(_)) => commands::cluster::config::show_running(&mut session).await,
        Command::Serve(_)
        | Command::Dev(_)
        | Command::Config(ConfigCommand::Check(_))
        | Command::Completion(_)
        | Command::Man(_)
        | Command::Auth(AuthCommand::Enable | AuthCommand::ResetRoot(_))
        | Command::Login(_)
        | Command::Logout
        | Command::Cert(_)
        | Command::Context(_)
        | Command::Version
        | Command::Openapi
        | Command::Recover(_)
        | Command::Snapshot(SnapshotCommand::Inspect(_))
        | Command::Bench(_) => Ok(()),
    };
    session.close(outcome)
}
