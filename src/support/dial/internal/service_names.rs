//! The names, addresses and keys of service instances, on which members and clients must agree.
//!
//! Invariant: names and addresses are plain words, whoever wrote them. So a template can put them into a
//! configuration file, and they cannot end a line, a string or a directive there. This module must not know JSON.

use std::net::Ipv6Addr;
use std::str::FromStr;

/// The key prefix of all services. It has only the instances that should get traffic.
pub const SERVICES_PREFIX: &str = "services/";
/// An instance cannot register while it has a key here. The value is the operator's reason.
pub const MAINTENANCE_PREFIX: &str = "_tenure/maintenance/";
/// A running instance keeps a key here while its check fails. The value is the check's message.
pub const FAILING_PREFIX: &str = "_tenure/failing/";
/// The keys below these say why an instance is absent. They can change while `services/` does not.
pub const REASON_PREFIXES: [&str; 2] = [MAINTENANCE_PREFIX, FAILING_PREFIX];
/// A deletion's message begins with this if a failed check has caused it.
pub const CHECK_FAILED_TAG: &str = "check-failed: ";
/// A revoke's message begins with this if the lease's holder may still be running.
pub const LOST_CONTACT_TAG: &str = "lost-contact: ";
/// The field in which the gRPC resolver of etcd's Go client has `HOST:PORT`.
pub const RESOLVER_FIELD: &str = "Addr";
/// The largest value that a registration may store.
pub const INSTANCE_BYTES_MAX: usize = 64 << 10;
const NAME_BYTES_MAX: usize = 200;

/// Returns the key of the instance whose absence this key explains.
pub fn reason_key_to_instance_key(key: &[u8]) -> Option<Vec<u8>> {
    let name = REASON_PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix.as_bytes()))?;
    Some([SERVICES_PREFIX.as_bytes(), name].concat())
}

/// Refuses a registration whose value is too large.
pub fn check_instance_size(bytes: usize) -> Result<(), String> {
    if bytes <= INSTANCE_BYTES_MAX {
        return Ok(());
    }
    Err(format!(
        "the instance has {bytes} bytes of JSON, and the limit is {INSTANCE_BYTES_MAX}: store large data in a key of \
         its own, and name that key in `meta`"
    ))
}

/// Checks that the text has no characters with a special meaning in a configuration file.
pub fn is_plain_word(text: &str) -> bool {
    let is_allowed = |c: char| matches!(c, '+'..='/' | ':' | '_' | '~' | '?' | '[' | ']' | '@' | '=' | '%' | '&');
    !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || is_allowed(c))
}

fn is_valid_name(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_' | ':');
    // `.` and `..` have a special meaning in paths.
    !text.is_empty() && text.len() <= NAME_BYTES_MAX && text.chars().all(plain) && text != "." && text != ".."
}

pub const ALLOWED_NAME_CHARS: &str = "letters, digits and -._:";

/// A service name and an instance name, such as `web/1`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct InstanceName {
    pub service: String,
    pub instance: String,
}

impl InstanceName {
    /// Parses a service name without an instance: `web` or `web/`.
    pub fn parse_service(text: &str) -> Result<String, String> {
        let name = text.strip_suffix('/').unwrap_or(text);
        if is_valid_name(name) {
            Ok(name.to_owned())
        } else {
            Err(format!("a service name consists of {ALLOWED_NAME_CHARS}, such as web"))
        }
    }

    pub fn store_key(&self) -> String {
        format!("{SERVICES_PREFIX}{self}")
    }

    pub fn maintenance_key(&self) -> String {
        format!("{MAINTENANCE_PREFIX}{self}")
    }

    pub fn failure_key(&self) -> String {
        format!("{FAILING_PREFIX}{self}")
    }

    pub fn from_key(key: &[u8]) -> Option<Self> {
        std::str::from_utf8(key).ok()?.strip_prefix(SERVICES_PREFIX)?.parse().ok()
    }
}

impl FromStr for InstanceName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('/') {
            Some((service, instance)) if is_valid_name(service) && is_valid_name(instance) => {
                Ok(Self { service: service.to_owned(), instance: instance.to_owned() })
            }
            _ => Err(format!("expected NAME/INSTANCE, such as web/1, each of {ALLOWED_NAME_CHARS}")),
        }
    }
}

impl std::fmt::Display for InstanceName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.service, self.instance)
    }
}

/// An address of the form `[SCHEME://]HOST:PORT[/PATH]`. For http and https the port is optional.
///
/// `parse` refuses a wildcard host such as `0.0.0.0`, because each client would connect to its own host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    text: String,
    pub scheme: Option<String>,
    /// The host. An IPv6 address includes its brackets.
    pub host: String,
    pub port: u16,
    /// The path with its leading slash, and the query.
    pub path: String,
}

impl Address {
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Parses an address that only this host connects to, such as that of a health check.
    pub fn parse_allowing_wildcard(text: &str) -> Result<Self, String> {
        if !is_plain_word(text) {
            return Err("expected [SCHEME://]HOST:PORT, without spaces, quotes or similar characters".to_owned());
        }
        let (scheme, rest) = match text.split_once("://") {
            Some((scheme, rest)) => (Some(scheme), rest),
            None => (None, text),
        };
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) = match authority.rsplit_once(':') {
            // A colon within brackets is part of the host.
            Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
            _ => (authority, None),
        };
        let port = match (port, scheme) {
            (Some(port), _) => {
                port.parse().ok().filter(|port| *port > 0).ok_or_else(|| format!("{port:?} is not a valid port"))?
            }
            (None, Some("http")) => 80,
            (None, Some("https")) => 443,
            (None, _) => return Err("expected [SCHEME://]HOST:PORT: the port is missing".to_owned()),
        };
        let inside = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_host = match inside {
            Some(inside) => inside.parse::<Ipv6Addr>().is_ok(),
            None => !host.is_empty() && host.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '.' | '_')),
        };
        if !is_host {
            return Err(format!("{host:?} is not a valid host; put an IPv6 address in brackets, such as [::1]:8080"));
        }
        Ok(Self {
            text: text.to_owned(),
            scheme: scheme.map(str::to_owned),
            host: host.to_owned(),
            port,
            path: path.to_owned(),
        })
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let address = Self::parse_allowing_wildcard(text)?;
        if is_wildcard(&address.host) {
            return Err(format!(
                "{} is a wildcard, which other hosts cannot connect to: use the IP address or name of the instance's host",
                address.host
            ));
        }
        Ok(address)
    }
}

/// Whether the host is `0.0.0.0` or `[::]` in any spelling. Resolvers also accept fewer parts, octal and hexadecimal.
fn is_wildcard(host: &str) -> bool {
    if let Ok(address) = host.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        return address.to_canonical().is_unspecified();
    }
    let is_zero = |part: &str| {
        let digits = part.strip_prefix("0x").or_else(|| part.strip_prefix("0X")).unwrap_or(part);
        !part.is_empty() && digits.bytes().all(|digit| digit == b'0')
    };
    let mut parts = host.strip_suffix('.').unwrap_or(host).split('.');
    parts.clone().count() <= 4 && parts.all(is_zero)
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}
