//! Looks up host names, and remembers their addresses. It must not know what is sent to them.
//!
//! Invariants: a name that has had addresses keeps them until a look-up finds others. Their order stays the same, even
//! if the name server shuffles them.

use super::{Endpoint, run_detached};
use crate::internal::time::{Instant, timeout_at};
use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The system waits five seconds for each silent name server, and has up to three. It does that again for each domain
/// of its search list, so a longer timeout of the client extends this.
pub(super) const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// A new connection waits this long for a look-up, and then uses the last addresses.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(200);
/// Addresses are not looked up again for this long.
const FRESH_FOR: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct Host {
    addresses: Vec<SocketAddr>,
    found_at: Option<Instant>,
    /// When the running look-up began.
    asked_at: Option<Instant>,
    last_error: Option<String>,
}

impl Host {
    fn record(&mut self, found: std::io::Result<Vec<SocketAddr>>) {
        (self.asked_at, self.last_error) = (None, found.as_ref().err().map(ToString::to_string));
        if let Ok(mut found) = found {
            found.sort_by_key(|new| self.addresses.iter().position(|old| old == new).unwrap_or(usize::MAX));
            (self.addresses, self.found_at) = (found, Some(Instant::now()));
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Names(Arc<Mutex<HashMap<String, watch::Sender<Host>>>>);

impl Names {
    /// Returns how many members the endpoint may stand for. One member can have an address of each IP version.
    pub(super) fn count_addresses(&self, endpoint: &Endpoint) -> usize {
        let hosts = self.0.lock();
        let Some(host) = hosts.get(endpoint.host()).map(watch::Sender::borrow) else { return 1 };
        let ipv4 = host.addresses.iter().filter(|address| address.is_ipv4()).count();
        ipv4.max(host.addresses.len() - ipv4).max(1)
    }

    /// Waits for the first addresses of a name. That must not count against the timeout for connecting.
    pub(super) async fn wait_until_known(&self, endpoint: &Endpoint, limit: Duration) -> Result<(), String> {
        let name = endpoint.host();
        let is_known = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || self.0.lock().get(name).is_some_and(|host| host.borrow().found_at.is_some());
        if is_known { Ok(()) } else { self.look_up(name, limit).await.map(drop) }
    }

    async fn look_up(&self, name: &str, first_timeout: Duration) -> Result<Vec<SocketAddr>, String> {
        let host = self.0.lock().entry(name.to_owned()).or_default().clone();
        let (now, mut changes) = (Instant::now(), host.subscribe());
        let is_due = host.send_if_modified(|host| {
            let is_due = host.asked_at.is_none() && host.found_at.is_none_or(|at| at + FRESH_FOR < now);
            host.asked_at = host.asked_at.or(is_due.then_some(now));
            is_due
        });
        if is_due {
            let (name, asker) = (name.to_owned(), host.clone());
            let started = run_detached(move || {
                let found = (name, 0).to_socket_addrs().map(Iterator::collect);
                asker.send_modify(|host| host.record(found));
            });
            started.unwrap_or_else(|error| host.send_modify(|host| host.record(Err(error))));
        }
        let until = match &*host.borrow() {
            Host { found_at: Some(_), asked_at, .. } => asked_at.unwrap_or(now) + REFRESH_TIMEOUT,
            Host { found_at: None, .. } => now + first_timeout,
        };
        timeout_at(until, async { changes.wait_for(|host| host.asked_at.is_none()).await.is_ok() }).await.ok();
        let host = host.borrow();
        let timed_out = || format!("looking up {name} timed out");
        host.found_at.map(|_| host.addresses.clone()).ok_or_else(|| host.last_error.clone().unwrap_or_else(timed_out))
    }
}

/// Gives a connection the addresses of a name, beginning with the one at `first`. The others are tried if that one
/// refuses the connection.
#[derive(Debug, Clone)]
pub(super) struct Resolver {
    pub(super) names: Names,
    pub(super) first: usize,
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let Self { names, first } = self.clone();
        Box::pin(async move {
            let addresses = names.look_up(name.as_str(), FIRST_LOOKUP_TIMEOUT).await?;
            Ok(Box::new(rotate(&addresses, first).into_iter()) as Addrs)
        })
    }
}

/// Rotates the addresses of each IP version, so that the version which the system prefers stays first.
fn rotate(addresses: &[SocketAddr], by: usize) -> Vec<SocketAddr> {
    let (preferred, others): (Vec<_>, Vec<_>) =
        addresses.iter().copied().partition(|address| address.is_ipv4() == addresses[0].is_ipv4());
    [preferred, others].iter().flat_map(|some| some.iter().cycle().skip(by).take(some.len())).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(addresses: &str) -> Vec<SocketAddr> {
        addresses.split(' ').map(|address| SocketAddr::new(address.parse().unwrap(), 0)).collect()
    }

    #[test]
    fn addresses_keep_their_order_and_outlast_a_failed_lookup() {
        let mut host = Host::default();
        host.record(Ok(parse("10.0.0.1 10.0.0.2 10.0.0.3")));
        host.record(Ok(parse("10.0.0.4 10.0.0.3 10.0.0.1")));
        host.record(Err(std::io::ErrorKind::TimedOut.into()));
        assert_eq!(host.addresses, parse("10.0.0.1 10.0.0.3 10.0.0.4"));
    }

    #[test]
    fn each_ip_version_is_rotated_by_itself() {
        assert_eq!(rotate(&parse("::1 ::2 10.0.0.1 10.0.0.2"), 1), parse("::2 ::1 10.0.0.2 10.0.0.1"));
        assert_eq!(rotate(&parse("10.0.0.1 10.0.0.2"), 3), parse("10.0.0.2 10.0.0.1"));
    }
}
