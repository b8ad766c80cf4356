//! `register`: keeps a service instance in the store while it runs and is healthy.
//!
//! Invariants: the command waits only briefly for the members, and never stops because of them. Health checks and
//! renewals do not block each other.

mod check;
mod command_probe;

use crate::args::Register;
use check::HealthCheck;
use futures_util::future::OptionFuture;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;
use tenure_client::internal::register::{Event, Health, RegisterError, RegisterPlan, RegisteredKey, Registrar};
use tenure_model::quote;
use tenure_shell::exit::{CliError, HELD};
use tenure_shell::session::{Session, print_note};
use tenure_shell::signals::{Signals, signal_exit_code};
use tenure_shell::warden::{CommandEnd, NO_DEADLINE, Revoker, WrappedCommand, map_to_wrapper_failure};
use tokio::sync::watch;

pub async fn register(session: &mut Session, args: &Register) -> Result<(), CliError> {
    session.reject_curl("registering an instance")?;
    reject_repeated_labels(args)?;
    let mut check = HealthCheck::from_args(args)?;
    let plan = RegisterPlan {
        name: args.name.clone(),
        address: args.address.clone(),
        meta: args.meta.clone(),
        ttl: args.ttl,
        has_check: check.is_some(),
        fence: args.fence.header_value(),
        wait: args.wait.or(args.only_try.then_some(Duration::ZERO)),
    };
    let signals = Signals::listen_for_holder(!args.command.is_empty())?;
    let command = (!args.command.is_empty()).then(|| WrappedCommand::prepare(&args.command, &[], args.grace));
    let command = command.transpose().map_err(|error| CliError::io("start the command", &error))?;
    let (name, revoker) = (args.name.clone(), Revoker::start(&session.client, command.as_ref()));
    let mut registrar = Registrar::new(session.client.clone(), plan, move |event| match event {
        Event::Granted(lease) => revoker.set_lease(lease),
        Event::Status(text) => print_note(&format!("register: {name} {text}")),
        Event::Present { .. } | Event::Absent => {}
    });
    let outcome = run_while_registered(&mut registrar, args, check.as_mut(), command, signals).await;
    tokio::join!(registrar.deregister(), OptionFuture::from(check.map(HealthCheck::stop)));
    if args.command.is_empty() { outcome } else { map_to_wrapper_failure(outcome) }
}

fn reject_repeated_labels(args: &Register) -> Result<(), CliError> {
    let mut seen = BTreeSet::new();
    let Some((name, _)) = args.meta.iter().find(|(name, _)| !seen.insert(name)) else { return Ok(()) };
    let values: Vec<_> = args.meta.iter().filter(|(other, _)| other == name).map(|(_, value)| value.as_str()).collect();
    Err(CliError::Usage(format!("--meta {name} is repeated; for a list, write --meta {name}={}", values.join(","))))
}

/// Registers the instance, or with `only_look` only checks that the name is free and returns `None`. Also returns `None`
/// if no member is available, or during maintenance.
async fn register_initially(registrar: &mut Registrar, only_look: bool) -> Result<Option<RegisteredKey>, CliError> {
    let refused = |message, hint| Err(CliError::Failed { message, hint: Some(hint), code: HELD });
    match registrar.register(only_look).await {
        Ok(here) => Ok(here),
        Err(RegisterError::Failed(error)) if error.is_transient() => Ok(None),
        Err(RegisterError::Failed(error)) => Err(error.into()),
        Err(RegisterError::NameTaken { message, .. }) => refused(
            message,
            "use a different name for each instance, or add --wait to wait until this name is free".to_owned(),
        ),
        Err(RegisterError::KeyWithoutLease { message, key }) => {
            refused(message, format!("`tenure del {}` removes it", quote(key.as_bytes())))
        }
    }
}

async fn run_while_registered(
    registrar: &mut Registrar,
    args: &Register,
    check: Option<&mut HealthCheck>,
    mut command: Option<WrappedCommand>,
    mut signals: Signals,
) -> Result<(), CliError> {
    let here = tokio::select! {
        here = register_initially(registrar, check.is_some()) => here?,
        signal = signals.next() => return Err(CliError::SilentExit(signal_exit_code(signal))),
    };
    let (health, watched) = watch::channel(if check.is_some() { Health::Starting } else { Health::Passing });
    if let Some(command) = &command {
        command.set_deadline(NO_DEADLINE);
    }
    let mut kept = pin!(registrar.keep_registered(here, watched));
    let mut checked = pin!(async {
        match check {
            Some(check) => check.run_forever(&health).await,
            None => std::future::pending().await,
        }
    });
    loop {
        let signal = tokio::select! {
            end = wait_for_optional_command(command.as_mut()) => return end.and_then(CommandEnd::into_result),
            never = &mut kept => match never {},
            never = &mut checked => match never {},
            signal = signals.next() => signal,
        };
        let Some(command) = &mut command else { return Err(CliError::SilentExit(signal_exit_code(signal))) };
        // SIGQUIT is no request to stop: Java prints its threads and goes on.
        let is_stop = signal == Signal::TERM || signal == Signal::INT;
        let is_first_stop = is_stop && health.send_replace(Health::Leaving) != Health::Leaving;
        command.forward_signal_after(signal, if is_first_stop { args.drain } else { Duration::ZERO });
    }
}

async fn wait_for_optional_command(command: Option<&mut WrappedCommand>) -> Result<CommandEnd, CliError> {
    match command {
        Some(command) => command.wait_for_exit().await,
        None => std::future::pending().await,
    }
}
