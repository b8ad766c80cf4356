//! `discover`: shows the instances of a service as a list, as a stream of changes, or in a file rendered from a
//! template (`keep`).

mod keep;
mod mask;
mod roster;
mod template;

use crate::cli::args::Discover;
use crate::cli::exit::CliError;
use crate::cli::instance::Instance;
use crate::cli::output::{Mode, Out, shown};
use crate::cli::session::Session;
use crate::cli::signals::{Signals, exit_code};
use keep::Kept;
use owo_colors::Style;
use roster::{Roster, Services};
use serde::Serialize;
use tokio::sync::watch;

pub(in crate::cli) async fn discover(session: &mut Session, args: &Discover) -> Result<(), CliError> {
    let mode = session.mode.among(if args.watch { Mode::BASIC } else { Mode::WITH_VALUE })?;
    let requests = roster::requests(&args.services);
    if requests.iter().try_fold(false, |_, request| session.prints_curl(request))? {
        return Ok(());
    }
    let services = Services { client: &session.client, names: &args.services };
    let kept = args.template.as_deref().zip(args.to.as_deref()).map(|(template, file)| Kept { args, template, file });
    if args.watch || (kept.is_some() && !args.once) {
        let mut signals = Signals::listen_for_stop()?;
        let (published, rosters) = watch::channel(None);
        return tokio::select! {
            refused = services.follow(&published) => match refused? {},
            error = async {
                match &kept {
                    Some(kept) => kept.follow(rosters).await,
                    None => tell(&mut session.out, mode, rosters).await,
                }
            } => Err(error),
            stop = signals.next() => Err(CliError::Told(exit_code(stop))),
        };
    }
    let roster = services.list().await?;
    match (&kept, &args.template) {
        (Some(kept), _) => kept.once(&roster).await,
        (None, Some(template)) => session.out.value(template::filled(template, &args.services, &roster)?.as_bytes()),
        (None, None) => list(&mut session.out, mode, &roster),
    }
}

fn list(out: &mut Out, mode: Mode, roster: &Roster) -> Result<(), CliError> {
    let mut instances = roster.instances.values();
    match mode {
        Mode::Json => out.json(&roster.document()),
        Mode::Ndjson => instances.try_for_each(|instance| out.json_line(instance)),
        Mode::Value => instances.filter_map(|instance| instance.address.as_ref()).try_for_each(|at| out.line(at)),
        _ => {
            out.table(&["NAME", "ADDRESS", "NODE", "META"], instances.map(|instance| row(instance).to_vec()).collect())
        }
    }
}

fn row(instance: &Instance) -> [String; 4] {
    let or_none = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    let name = format!("{}/{}", instance.name, instance.instance);
    [name, or_none(&instance.address), or_none(&instance.node), shown(instance.shown_meta().as_bytes())]
}

/// Prints a line for each instance that appears, changes or disappears. In JSON mode, prints the full list after each
/// change.
async fn tell(out: &mut Out, mode: Mode, mut rosters: watch::Receiver<Option<Roster>>) -> CliError {
    let mut known = Roster::default();
    loop {
        if rosters.changed().await.is_err() {
            return CliError::other("nobody tells of changes any more");
        }
        let now = rosters.borrow_and_update().clone().unwrap_or_default();
        let told = if mode == Mode::Json { out.json_line(&now.document()) } else { differ(out, mode, &known, &now) };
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

fn differ(out: &mut Out, mode: Mode, known: &Roster, now: &Roster) -> Result<(), CliError> {
    let gone = known.instances.iter().filter(|(key, _)| !now.instances.contains_key(*key));
    let gone = gone.map(|(_, instance)| ("gone", instance));
    let here = now.instances.iter().filter_map(|(key, instance)| match known.instances.get(key) {
        None => Some(("here", instance)),
        Some(former) if former != instance => Some(("changed", instance)),
        Some(_) => None,
    });
    for (what, instance) in gone.chain(here) {
        if mode == Mode::Ndjson {
            out.json_line(&Change { r#type: what, instance })?;
            continue;
        }
        let style = if what == "gone" { Style::new().red() } else { Style::new().green() };
        let what = out.paint(&format!("{what:<7}"), style);
        out.raw_line(format!("{what} {}", row(instance).join("  ").trim_end()))?;
    }
    Ok(())
}
