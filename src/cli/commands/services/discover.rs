//! `discover`: shows the instances of a service as a list, as a stream of changes, or in a file rendered from a
//! template.

use super::absent::{describe_vanished, print_absent};
use crate::args::Discover;
use crate::commands::map_diff::{ChangeKind, Difference, diff_maps};
use crate::commands::rolling::wait::wait_for_rollout;
use crate::commands::templates;
use crate::exit::CliError;
use crate::output::{Mode, Printer, escape_bytes};
use crate::session::{Session, print_note};
use crate::signals::{Signals, signal_exit_code};
use owo_colors::Style;
use serde::Serialize;
use std::collections::BTreeSet;
use tenure_client::internal::discover::{self, InstanceList, Notice, ServiceQuery};
use tenure_client::internal::instance::Instance;
use tokio::sync::watch;

pub(crate) async fn discover(session: &mut Session, args: &Discover) -> Result<(), CliError> {
    if args.absent {
        return print_absent(session, &args.services).await;
    }
    let mode = session.mode.require_one_of(if args.watch { Mode::BASIC } else { Mode::WITH_VALUE })?;
    let requests = discover::build_list_requests(&args.services);
    if requests.iter().try_fold(false, |_, request| session.print_if_curl(request))? {
        return Ok(());
    }
    if let Some(template) = &args.template {
        return Box::pin(templates::render_services(session, template, &args.services, &args.delivery)).await;
    }
    if let Some(change) = &args.awaited_change {
        Box::pin(wait_for_rollout(session, &args.services, change, args.wait)).await?;
    }
    let services = ServiceQuery { client: &session.client, names: &args.services, on_notice: print_notice };
    if !args.watch {
        return print_instances(&mut session.out, mode, &services.list_instances().await?);
    }
    let mut signals = Signals::listen_for_stop()?;
    let (published, rosters) = watch::channel(None);
    let mut vanished = BTreeSet::new();
    let publish = |roster: &InstanceList| {
        let mut roster = roster.clone();
        if let Some(last) = published.borrow().as_ref().filter(|_| !args.delivery.allow_empty) {
            vanished = add_vanished(&mut roster, last, &vanished);
        }
        published.send_replace(Some(roster));
    };
    tokio::select! {
        refused = services.watch(publish) => match refused? {},
        error = print_changes(&mut session.out, mode, rosters) => Err(error),
        stop = signals.next() => Err(CliError::SilentExit(signal_exit_code(stop))),
    }
}

fn print_notice(notice: Notice<'_>) {
    print_note(&match notice {
        Notice::Invalid { key, why } => format!("discover: skipping {}: {why}", escape_bytes(key)),
        Notice::Unreachable(error) => {
            format!("discover: not current; keeping any instances found so far: {error}")
        }
        Notice::Reachable => "discover: the members are responding again".to_owned(),
    });
}

fn print_instances(out: &mut Printer, mode: Mode, roster: &InstanceList) -> Result<(), CliError> {
    let mut instances = roster.instances.values();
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

/// Adds the last instances of the services that have vanished, now or earlier. Returns the names of these services.
fn add_vanished(roster: &mut InstanceList, last: &InstanceList, earlier: &BTreeSet<String>) -> BTreeSet<String> {
    let listed: BTreeSet<_> = roster.instances.values().map(|instance| instance.name.clone()).collect();
    let mut vanished = BTreeSet::new();
    for (key, instance) in &last.instances {
        if !listed.contains(&instance.name) && (roster.is_from_other_store || earlier.contains(&instance.name)) {
            roster.instances.insert(key.clone(), instance.clone());
            vanished.insert(instance.name.clone());
        }
    }
    for service in vanished.difference(earlier) {
        print_note(&format!("discover: {}", describe_vanished(service)));
    }
    vanished
}

/// Prints a line for each instance that appears, changes or disappears. In JSON mode, prints the full list after each
/// change.
async fn print_changes(out: &mut Printer, mode: Mode, mut rosters: watch::Receiver<Option<InstanceList>>) -> CliError {
    let mut known = InstanceList::default();
    loop {
        if rosters.changed().await.is_err() {
            return CliError::other("the watch for changes stopped unexpectedly");
        }
        let now = rosters.borrow_and_update().clone().unwrap_or_default();
        let told = if mode == Mode::Json {
            out.print_json_line(&now.to_json_document())
        } else {
            print_instance_diff(out, mode, &known, &now)
        };
        if let Err(error) = told.and_then(|()| out.flush()) {
            return error;
        }
        known = now;
    }
}

#[derive(Debug, Serialize)]
struct Change<'a> {
    r#type: &'static str,
    #[serde(flatten)]
    instance: &'a Instance,
}

fn print_instance_diff(
    out: &mut Printer,
    mode: Mode,
    known: &InstanceList,
    now: &InstanceList,
) -> Result<(), CliError> {
    for Difference { kind, value: instance, .. } in diff_maps(&known.instances, &now.instances) {
        let what = match kind {
            ChangeKind::Added => "here",
            ChangeKind::Changed => "changed",
            ChangeKind::Removed => "gone",
        };
        if mode == Mode::Ndjson {
            out.print_json_line(&Change { r#type: what, instance })?;
            continue;
        }
        let style = if what == "gone" { Style::new().red() } else { Style::new().green() };
        let what = match what {
            "here" if out.is_terminal() => "added",
            "gone" if out.is_terminal() => "removed",
            what => what,
        };
        let what = out.colourize(&format!("{what:<7}"), style);
        out.print_raw_line(format!("{what} {}", instance_table_row(instance).join("  ").trim_end()))?;
    }
    Ok(())
}
