//! `discover`: shows the instances of a service as a list, as a stream of changes, or in a file rendered from a
//! template.

use super::absent::{describe_vanished, print_absent};
use crate::args::Discover;
use crate::rolling::wait::wait_for_rollout;
use crate::templates;
use futures_util::FutureExt as _;
use owo_colors::Style;
use serde::Serialize;
use tenure_client::internal::discover::{Change, Notice, Roster, list_service_prefixes};
use tenure_client::internal::instance::Instance;
use tenure_client::internal::mirror::Options;
use tenure_shell::client::{Method, Request};
use tenure_shell::exit::CliError;
use tenure_shell::output::{Mode, Printer, escape_bytes};
use tenure_shell::session::{Session, print_note};
use tenure_shell::signals::{Signals, signal_exit_code};

pub async fn discover(session: &mut Session, args: &Discover) -> Result<(), CliError> {
    if args.absent {
        return print_absent(session, &args.services).await;
    }
    let mode = session.mode.require_one_of(if args.watch { Mode::BASIC } else { Mode::WITH_VALUE })?;
    let print_curl = |_, prefix| session.print_if_curl(&Request::new(Method::Get, "/v1/kv").with("prefix", prefix));
    if list_service_prefixes(&args.services).iter().try_fold(false, print_curl)? {
        return Ok(());
    }
    if let Some(template) = &args.template {
        return Box::pin(templates::render_services(session, template, &args.services, &args.delivery)).await;
    }
    if let Some(change) = &args.awaited_change {
        Box::pin(wait_for_rollout(&session.client, &args.services, change, args.wait)).await?;
    }
    let options = Options {
        keeps_vanished_services: !args.delivery.allow_empty,
        ignores_store_identity: !args.watch,
        ..Options::default()
    };
    let mut roster = Roster::new(session.client.clone(), &args.services, options, print_notice);
    if !args.watch {
        roster.read().await?;
        return print_instances(&mut session.out, mode, &roster);
    }
    let (mut signals, mut is_first) = (Signals::listen_for_stop()?, true);
    loop {
        let mut changes = tokio::select! {
            changes = roster.next() => changes?,
            stop = signals.next() => return Err(CliError::SilentExit(signal_exit_code(stop))),
        };
        // A backlog costs only one whole list.
        while mode == Mode::Json
            && let Some(more) = roster.next().now_or_never()
        {
            changes.extend(more?);
        }
        if mode != Mode::Json {
            changes
                .iter()
                .try_for_each(|(change, instance)| print_change(&mut session.out, mode, *change, instance))?;
        } else if std::mem::take(&mut is_first) || !changes.is_empty() {
            session.out.print_json_line(&roster.to_json_document())?;
        }
        session.out.flush()?;
    }
}

fn print_notice(notice: Notice<'_>) {
    print_note(&match notice {
        Notice::Invalid { key, why } => format!("discover: skipping {}: {why}", escape_bytes(key)),
        Notice::Vanished(service) => format!("discover: {}", describe_vanished(service)),
        Notice::Unreachable(error) => {
            format!("discover: not current; keeping any instances found so far: {error}")
        }
        Notice::Reachable => "discover: the members are responding again".to_owned(),
    });
}

fn print_instances(out: &mut Printer, mode: Mode, roster: &Roster) -> Result<(), CliError> {
    let mut instances = roster.instances();
    match mode {
        Mode::Json => out.print_json(&roster.to_json_document()),
        Mode::Ndjson => instances.try_for_each(|instance| out.print_json_line(instance)),
        Mode::Value => instances.filter_map(|instance| instance.address.as_ref()).try_for_each(|at| out.print_line(at)),
        _ => out.print_list(
            "registered instances",
            &["NAME", "ADDRESS", "NODE", "META"],
            instances.map(|instance| instance_table_row(instance).to_vec()).collect(),
        ),
    }
}

fn instance_table_row(instance: &Instance) -> [String; 4] {
    let or_none = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let name = format!("{}/{}", instance.name, instance.instance);
    [name, or_none(&instance.address), or_none(&instance.node), escape_bytes(instance.format_meta().as_bytes())]
}

#[derive(Debug, Serialize)]
struct ChangeLine<'a> {
    r#type: &'static str,
    #[serde(flatten)]
    instance: &'a Instance,
}

fn print_change(out: &mut Printer, mode: Mode, change: Change, instance: &Instance) -> Result<(), CliError> {
    let (word, terminal_word, style) = match change {
        Change::Added => ("here", "added", Style::new().green()),
        Change::Changed => ("changed", "changed", Style::new().green()),
        Change::Removed => ("gone", "removed", Style::new().red()),
    };
    if mode == Mode::Ndjson {
        return out.print_json_line(&ChangeLine { r#type: word, instance });
    }
    let word = out.colourize(&format!("{:<7}", if out.is_terminal() { terminal_word } else { word }), style);
    out.print_raw_line(format!("{word} {}", instance_table_row(instance).join("  ").trim_end()))
}
