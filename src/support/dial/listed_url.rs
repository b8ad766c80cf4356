//! The rule for the addresses in an identity provider's documents, for members and the command line alike.

use std::net::IpAddr;

/// Checks a URL that a provider lists. One with TLS must use it everywhere. One without may list only this host.
///
/// # Errors
/// If keys, codes, tokens or a user's password would cross the network in plain text.
pub fn check_listed_url(issuer: &str, url: &str) -> Result<(), String> {
    let is_local = |host: &str| {
        host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    let is_safe = url::Url::parse(url).is_ok_and(|url| {
        url.scheme() == "https" || (issuer.starts_with("http://") && url.host_str().is_some_and(is_local))
    });
    if is_safe {
        Ok(())
    } else {
        Err(format!("refusing to use {url} unencrypted: the provider must list https:// addresses"))
    }
}
