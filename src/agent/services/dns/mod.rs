//! `dns`: answers DNS queries for the registered instances.
//!
//! `source` follows the store into the `registry` and the `cache`. `listen` receives a query, `zone` chooses its
//! records from the registry, and `message` puts them into a response. Invariant: no query waits for the store, or
//! causes a request to anybody.

mod cache;
mod listen;
mod message;
mod records;
mod registry;
mod source;
#[cfg(test)]
mod tests;
mod udp;
mod zone;

use crate::args::Dns;
use cache::Cache;
use rustix::process::Signal;
use std::sync::Arc;
use tenure_env::TaskSet;
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, print_note};
use tenure_shell::signals::Signals;
use tokio::sync::Notify;
use zone::Zone;

pub async fn serve_dns(session: &mut Session, args: &Dns) -> Result<(), CliError> {
    session.reject_curl("answering DNS queries")?;
    session.client.keep_serving();
    let zone = Arc::new(Zone::new(args).map_err(CliError::Usage)?);
    let cache = args.cache.as_deref().map(|path| Cache::new(path, session.client.namespace())).transpose()?;
    let (mut signals, tasks) = (Signals::listen_for_stop_and_hangup()?, TaskSet::new());
    let _stop_tasks = tasks.stopping().drop_guard_ref();
    let started = listen::start(args.listen, &zone, &tasks).await;
    let address = started.map_err(|error| CliError::io(&format!("cannot listen on {}", args.listen), &error))?;
    print_note(&format!("dns: answering for {} on {address}", args.domains.join(", ")));
    let stop_saving = Notify::new();
    let keep_saved = async {
        if let Some(cache) = &cache {
            cache.keep_saved(&zone.registry, &tasks, &stop_saving).await;
        }
    };
    // There is nothing to reload, but logrotate and `systemctl reload` send SIGHUP anyway.
    let stopped = async { while signals.next().await == Signal::HUP {} };
    let follow = async {
        let ended = tokio::select! {
            error = Box::pin(source::follow_services(&session.client, &zone.registry, cache.as_ref(), args.allow_empty)) => Err(error.into()),
            () = stopped => Ok(()),
        };
        stop_saving.notify_one();
        ended
    };
    tokio::join!(follow, keep_saved).0
}
