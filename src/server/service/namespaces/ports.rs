//! Finds the addresses at which the other members serve a namespace on a dedicated port.
//!
//! These are per-member settings and not replicated, so the members are asked. For a member that is down, its last
//! answer is used. It must not know URL schemes.

use crate::Ports;
use crate::questions::Question;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tenure_model::codec;

const ASK_TIMEOUT: Duration = Duration::from_millis(500);

/// A member's `listen-namespace`.
type Listeners = Vec<(String, SocketAddr)>;

/// Each member's last known listeners, by member id.
#[derive(Debug, Default)]
pub(crate) struct KnownPorts(Mutex<BTreeMap<u64, Listeners>>);

impl Ports<'_> {
    pub fn set_own_listeners(self, listeners: Listeners) {
        self.state.0.lock().insert(self.core.member().id, listeners);
    }

    pub(crate) fn describe_own_listeners(self) -> (u64, Listeners) {
        let id = self.core.member().id;
        (id, self.state.0.lock().get(&id).cloned().unwrap_or_default())
    }

    /// Returns `HOST:PORT` of the other members, for a client that called this one at `asked_url`. Returns none if that
    /// is not this namespace's port: the client then came by a host name or through a port mapping, and may be unable
    /// to reach anything else.
    pub async fn find_peer_addresses(self, asked_url: &str) -> BTreeMap<u64, String> {
        let is_ours = |name: &str| self.service.namespace().is_some_and(|own| **own == *name);
        let (own_id, own) = self.describe_own_listeners();
        let asked =
            own.iter().find(|(name, address)| is_ours(name) && asked_url.ends_with(&format!(":{}", address.port())));
        let (Some((_, asked)), Ok(question)) = (asked, codec::encode(&Question::NamespacePorts)) else {
            return BTreeMap::new();
        };
        let answers = self.core.cluster().questions().ask_others(question.into(), ASK_TIMEOUT).await;
        let (members, mut known) = (self.service.membership().list(), self.state.0.lock());
        known.extend(
            answers
                .iter()
                .filter_map(|answer| codec::decode::<Option<(u64, Listeners)>>("a member's ports", answer).ok()?),
        );
        known.retain(|id, _| *id == own_id || members.iter().any(|member| member.id == *id));
        let others = members.iter().filter(|member| member.id != own_id).filter_map(|member| {
            let is_usable = |address: &SocketAddr| asked.ip().is_loopback() || !address.ip().is_loopback();
            let (_, listens) =
                known.get(&member.id)?.iter().find(|(name, address)| is_ours(name) && is_usable(address))?;
            Some((member.id, choose_address(*listens, [&member.client_url, &member.peer_url], asked_url)?))
        });
        others.collect()
    }
}

/// A client that uses host names gets host names, because certificates may lack the IP addresses.
fn choose_address(listens: SocketAddr, advertised: [&str; 2], asked_url: &str) -> Option<String> {
    let is_remote = |host: &&str| parse_ip(host).is_none_or(|ip| !ip.is_unspecified() && !ip.is_loopback());
    let mut hosts = advertised.into_iter().filter_map(parse_host);
    let host = hosts.clone().find(is_remote).or_else(|| hosts.next_back());
    let are_names = [host, parse_host(asked_url)].iter().all(|host| host.is_some_and(|host| parse_ip(host).is_none()));
    if listens.ip().is_unspecified() || are_names {
        Some(format!("{}:{}", host?, listens.port()))
    } else {
        Some(listens.to_string())
    }
}

fn parse_host(url: &str) -> Option<&str> {
    Some(url.split_once("://")?.1.rsplit_once(':')?.0)
}

fn parse_ip(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::choose_address;

    #[test]
    fn chosen_address_is_reachable_by_the_client() {
        for (listens, client_url, asked, expected) in [
            ("10.1.0.2:7", "http://10.0.0.2:1", "http://10.1.0.1:7", "10.1.0.2:7"),
            ("10.1.0.2:7", "https://n2.example:1", "https://n1.example:7", "n2.example:7"),
            ("[::]:7", "http://[fd00::2]:1", "http://[fd00::1]:7", "[fd00::2]:7"),
            ("0.0.0.0:7", "http://0.0.0.0:1", "http://10.0.0.1:7", "10.9.0.2:7"),
            ("0.0.0.0:7", "http://127.0.0.1:1", "http://10.0.0.1:7", "10.9.0.2:7"),
        ] {
            assert_eq!(
                choose_address(listens.parse().unwrap(), [client_url, "http://10.9.0.2:2"], asked).unwrap(),
                expected
            );
        }
    }
}
