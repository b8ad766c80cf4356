//! The parser for addresses as people type them: `[SCHEME://]HOST[:PORT][/]`. Settings, flags and endpoints share it.
//!
//! Invariants: text with two readings is refused, and the error shows how to write each; the host and the port keep
//! their spelling, because members compare stored URLs as text; an error never repeats a password. It must not resolve
//! names, or know which port or scheme a setting defaults to.

use std::net::Ipv6Addr;

const EXPECTED: &str = "expected http://HOST:PORT, https://HOST:PORT or HOST:PORT";

/// An address whose scheme and port are optional.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    scheme: Option<&'static str>,
    host: String,
    /// The port as it was typed. It is a valid number.
    port: Option<String>,
}

impl Address {
    /// Parses an address. Surrounding whitespace, final slashes and the case of the scheme do not matter.
    ///
    /// # Errors
    /// A message for the user that says how to write the address.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.contains('@') {
            return Err(format!("an address cannot contain a user or password; {EXPECTED}"));
        }
        let (scheme, rest) = match text.split_once("://") {
            None => (None, text),
            Some((scheme, rest)) => (Some(parse_scheme(scheme)?), rest),
        };
        let rest = rest.trim_end_matches('/');
        if rest.is_empty() || rest.contains(|c: char| c.is_whitespace() || c.is_control()) {
            return Err(EXPECTED.to_owned());
        }
        let prefix = scheme.map(|scheme| format!("{scheme}://")).unwrap_or_default();
        if let Some((authority, _)) = rest.split_once(['/', '?', '#']) {
            let has_port = split_host_and_port(authority, &prefix).is_ok_and(|(_, port)| port.is_some());
            let fix = if has_port { format!("write {prefix}{authority}") } else { EXPECTED.to_owned() };
            return Err(format!("an address cannot contain a path; {fix}"));
        }
        if scheme.is_none() && is_port(rest) {
            return Err(describe_missing_host("", rest));
        }
        let (host, port) = split_host_and_port(rest, &prefix)?;
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        Ok(Self { scheme, host, port: port.map(str::to_owned) })
    }

    /// Returns `http` or `https`, if the text had a scheme.
    #[must_use]
    pub fn scheme(&self) -> Option<&'static str> {
        self.scheme
    }

    /// Returns the host. An IPv6 address is in brackets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    #[must_use]
    pub fn port(&self) -> Option<u16> {
        self.port.as_ref()?.parse().ok()
    }

    /// Returns `SCHEME://HOST:PORT` for others to connect to, with the defaults for the parts that were left out.
    ///
    /// # Errors
    /// The port is 0.
    pub fn to_url(&self, default_scheme: &str, default_port: u16) -> Result<String, String> {
        let (scheme, host) = (self.scheme.unwrap_or(default_scheme), &self.host);
        if self.port().unwrap_or(default_port) == 0 {
            return Err(format!("others cannot connect to port 0; write {scheme}://{host}:PORT with the real port"));
        }
        let port = self.port.clone().unwrap_or_else(|| default_port.to_string());
        Ok(format!("{scheme}://{host}:{port}"))
    }
}

fn parse_scheme(text: &str) -> Result<&'static str, String> {
    let known = ["http", "https"].into_iter().find(|scheme| text.eq_ignore_ascii_case(scheme));
    known.ok_or_else(|| match text {
        "unix" | "unixs" => format!("Unix sockets are not supported; {EXPECTED}"),
        _ => EXPECTED.to_owned(),
    })
}

/// Returns the host without brackets, and the port. `prefix` is the scheme to show in a suggested spelling.
fn split_host_and_port<'a>(text: &'a str, prefix: &str) -> Result<(&'a str, Option<&'a str>), String> {
    let bad_brackets = || "only an IPv6 address goes in brackets, with the port after them: [::1]:2379".to_owned();
    let (host, port) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, "")) => (host, None),
        Some((host, rest)) => (host, Some(rest.strip_prefix(':').ok_or_else(bad_brackets)?)),
        None if text.contains(['[', ']']) => return Err(bad_brackets()),
        None if text.matches(':').count() > 1 => return split_bare_ipv6(text, prefix),
        None => text.split_once(':').map_or((text, None), |(host, port)| (host, Some(port))),
    };
    if host.contains('[') || (host.contains(':') && !is_ipv6(host)) {
        return Err(bad_brackets());
    }
    match port {
        Some(port) if !is_port(port) => Err(format!("{port:?} is not a port; write a number up to 65535")),
        _ if host.is_empty() => Err(describe_missing_host(prefix, port.unwrap_or("PORT"))),
        _ => Ok((host, port)),
    }
}

/// Splits an IPv6 address without brackets, unless its last group could be a port as well as a part of the address.
fn split_bare_ipv6<'a>(text: &'a str, prefix: &str) -> Result<(&'a str, Option<&'a str>), String> {
    let with_port = text.rsplit_once(':').filter(|(host, port)| is_ipv6(host) && is_port(port));
    match (with_port, is_ipv6(text)) {
        (None, true) => Ok((text, None)),
        (Some((host, port)), false) => Ok((host, Some(port))),
        (Some((host, port)), true) => Err(format!(
            "write {prefix}[{host}]:{port} if {port} is the port, or {prefix}[{text}] if it is part of the IPv6 address"
        )),
        (None, false) => Err(format!("there are too many colons; {EXPECTED}, such as 10.0.0.1:2379 or [::1]:2379")),
    }
}

fn describe_missing_host(prefix: &str, port: &str) -> String {
    format!(
        "the host is missing; write {prefix}127.0.0.1:{port}, or {prefix}0.0.0.0:{port} to listen on all interfaces"
    )
}

fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok()
}

/// Whether this is an IPv6 address, with or without a zone such as `%eth0`.
fn is_ipv6(text: &str) -> bool {
    let (address, zone) = text.split_once('%').unwrap_or((text, ""));
    address.parse::<Ipv6Addr>().is_ok() && !zone.contains(':')
}
