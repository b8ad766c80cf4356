//! A member's address (`HOST[:PORT]`, `http://HOST[:PORT]` or `https://HOST[:PORT]`), and whether credentials may go there.
//!
//! Invariant: credentials leave this host unencrypted only if the user wrote `http://`.

use super::Error;
use std::fmt::{self, Display};
use std::net::IpAddr;
use tenure_dial::{Address, ClientFiles, ClientTls};

const DEFAULT_PORT: u16 = 2379;

/// A normalised base URL without a trailing slash, and its TLS configuration.
#[derive(Debug, Clone)]
pub struct Endpoint {
    base: String,
    authority: String,
    tls: Option<ClientTls>,
    /// Whether the text began with `http://`, as opposed to having no scheme.
    has_explicit_http: bool,
}

impl Endpoint {
    /// Parses a plaintext endpoint. Refuses `https://`.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let parsed = Self::parse_with_default_scheme(text, "http")?;
        if parsed.base.starts_with("https://") {
            return Err(Error::Usage(format!("endpoint {parsed}: TLS is not supported here; use http://")));
        }
        Ok(parsed)
    }

    /// Parses endpoints. If TLS files are given, an endpoint without a scheme uses `https`.
    ///
    /// # Errors
    /// An endpoint is invalid, or the files cannot be used.
    pub fn parse_all<'a>(texts: impl Iterator<Item = &'a str>, files: &ClientFiles) -> Result<Vec<Self>, Error> {
        let scheme = if *files == ClientFiles::default() { "http" } else { "https" };
        let mut endpoints: Vec<Self> =
            texts.map(|text| Self::parse_with_default_scheme(text, scheme)).collect::<Result<_, _>>()?;
        let mut encrypted = endpoints.iter_mut().filter(|endpoint| endpoint.base.starts_with("https://")).peekable();
        if encrypted.peek().is_some() {
            let tls = ClientTls::load(files).map_err(|error| Error::Usage(error.to_string()))?;
            encrypted.for_each(|endpoint| endpoint.tls = Some(tls.clone()));
        }
        Ok(endpoints)
    }

    pub(crate) fn parse_with_tls(text: &str, tls: &ClientTls) -> Result<Self, Error> {
        let parsed = Self::parse_with_default_scheme(text, "https")?;
        Ok(Self { tls: parsed.base.starts_with("https://").then(|| tls.clone()), ..parsed })
    }

    fn parse_with_default_scheme(text: &str, scheme: &str) -> Result<Self, Error> {
        // The text before an @ may be a password, so keep it out of error messages.
        let shown = text.rsplit_once('@').map_or_else(|| text.to_owned(), |(_, host)| format!("…@{host}"));
        let wrong = |why: &str| Error::Usage(format!("endpoint {shown:?}: {why}"));
        if text.contains('@') {
            return Err(wrong("an endpoint cannot contain a user name; use --user"));
        }
        let address = Address::parse(text).map_err(|why| wrong(&why))?;
        // Normalise the host as the HTTP client will, so that equal endpoints compare equal.
        let url = reqwest::Url::parse(&format!("http://{}", address.host()));
        let url = url.map_err(|error| wrong(&error.to_string()))?;
        let host = url.host_str().ok_or_else(|| wrong("the host is missing"))?;
        let scheme = address.scheme().unwrap_or(scheme);
        let authority = format!("{host}:{}", address.port().unwrap_or(DEFAULT_PORT));
        let has_explicit_http = address.scheme() == Some("http");
        Ok(Self { base: format!("{scheme}://{authority}"), authority, tls: None, has_explicit_http })
    }

    #[must_use]
    pub fn tls(&self) -> Option<&ClientTls> {
        self.tls.as_ref()
    }

    #[must_use]
    pub fn base_url(&self) -> &str {
        &self.base
    }

    pub(super) fn host(&self) -> &str {
        self.authority.rsplit_once(':').map_or(&self.authority, |(host, _)| host)
    }

    /// Returns `HOST:PORT`.
    #[must_use]
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Returns the endpoint for another process or a suggested command. It never adds an `http://`, which would allow
    /// credentials in plain text.
    #[must_use]
    pub fn as_argument(&self) -> &str {
        if self.tls.is_some() || self.has_explicit_http { &self.base } else { &self.authority }
    }
}

/// Whether connections to this host of a URL stay on this machine. Other names may resolve differently at any time.
#[must_use]
fn is_local_host(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>().map(|address| address.to_canonical());
    host == "localhost" || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified())
}

/// Checks that credentials may be sent to all these endpoints. The error names `ca_option` as a way to turn TLS on.
pub fn check_credentials_allowed(endpoints: &[Endpoint], ca_option: &str) -> Result<(), Error> {
    let is_allowed = |to: &&Endpoint| to.tls.is_some() || to.has_explicit_http || is_local_host(to.host());
    let Some(Endpoint { authority, .. }) = endpoints.iter().find(|to| !is_allowed(to)) else { return Ok(()) };
    Err(Error::Usage(format!(
        "refusing to send credentials to {authority} unencrypted: to use TLS, write https://{authority} or set \
         {ca_option}; to send them in plain text, write http://{authority}"
    )))
}

/// Checks that credentials may be sent to an endpoint that a member has advertised. Its `http://` is not the user's
/// choice, so the endpoints that the user has `named` decide.
pub(super) fn check_advertised_endpoint(advertised: &Endpoint, named: &[Endpoint]) -> Result<(), Error> {
    let advice = if advertised.tls.is_some() || named.iter().any(|known| known.base == advertised.base) {
        return Ok(());
    } else if named.iter().any(|known| known.tls.is_some()) {
        format!("give the member an https:// client URL, or add {advertised} to the endpoints")
    } else if is_local_host(advertised.host()) || named.iter().any(|known| known.has_explicit_http) {
        return Ok(());
    } else {
        "use TLS with https:// or --ca, or write http:// in the endpoints to send them in plain text".to_owned()
    };
    Err(Error::Usage(format!("its client URL does not use TLS, so your credentials were not sent to it: {advice}")))
}

impl Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.base)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_normalised_and_invalid_ones_rejected() {
        for (text, base) in [
            ("127.0.0.1:2379", "http://127.0.0.1:2379"),
            ("localhost", "http://localhost:2379"),
            ("http://db1:80/", "http://db1:80"),
            ("[::1]:2479", "http://[::1]:2479"),
            ("[::1]", "http://[::1]:2379"),
            ("::1", "http://[::1]:2379"),
            (" HTTP://DB1/ ", "http://db1:2379"),
        ] {
            assert_eq!(Endpoint::parse(text).unwrap().base_url(), base);
        }
        for text in [
            "",
            "db1:",
            "2379",
            "https://x",
            "ftp://x",
            "http://u@h",
            "h/path",
            "h:99999",
            "a b",
            "::1:2379",
            ":2379",
            "http://",
        ] {
            assert!(Endpoint::parse(text).is_err(), "{text}");
        }
        let files = ClientFiles { authorities: Some("none".into()), ..ClientFiles::default() };
        let all = |text: &str, files: &ClientFiles| Endpoint::parse_all([text].into_iter(), files);
        assert_eq!(all("http://h", &files).unwrap()[0].base_url(), "http://h:2379");
        assert_eq!(all("https://h:1", &ClientFiles::default()).unwrap()[0].base_url(), "https://h:1");
        assert!(all("h", &files).unwrap_err().to_string().contains("none"), "with files, it is TLS");
        let wrong = Endpoint::parse("http://ann:canary@h:1").unwrap_err().to_string();
        assert!(wrong.contains("--user") && !wrong.contains("canary"), "{wrong}");
    }

    fn parse_list(texts: &str) -> Vec<Endpoint> {
        Endpoint::parse_all(texts.split(','), &ClientFiles::default()).unwrap()
    }

    #[test]
    fn credentials_need_tls_this_host_or_an_explicit_http() {
        let check = |texts| check_credentials_allowed(&parse_list(texts), "--ca").map_err(|error| error.to_string());
        check("LocalHost:1,127.0.0.1,127.9.9.9:1,::1,[::ffff:127.0.0.1],0.0.0.0,[::],HTTP://db1,https://db1").unwrap();
        for texts in ["db1", "192.0.2.1", "[2001:db8::1]:1", "localhost.example", "127.0.0.1.example"] {
            assert!(check(texts).is_err(), "{texts}");
        }
        let refusal = check("localhost,http://db1,https://db2,db3:1").unwrap_err();
        assert!(["https://db3:1", "--ca", "http://db3:1"].iter().all(|fix| refusal.contains(fix)), "{refusal}");
    }

    #[test]
    fn advertised_http_counts_only_if_the_user_chose_plain_text() {
        for (named, advertised, is_allowed) in [
            ("localhost", "http://db2", false),
            ("localhost", "http://127.0.0.1:2479", true),
            ("localhost", "https://db2", true),
            ("http://localhost", "http://db2", true),
            ("http://db1", "http://db2", true),
            ("https://db1", "http://db2", false),
            ("https://db1", "http://localhost", false),
            ("https://db1,http://db3", "http://db2", false),
            ("https://db1,http://db2", "http://db2", true),
        ] {
            let outcome = check_advertised_endpoint(&parse_list(advertised)[0], &parse_list(named));
            assert_eq!(outcome.is_ok(), is_allowed, "{named} advertises {advertised}");
        }
    }

    #[test]
    fn endpoint_gains_no_http_when_it_is_passed_on() {
        let endpoints = parse_list("db1,localhost:1,http://db2,https://db3");
        let arguments: Vec<_> = endpoints.iter().map(Endpoint::as_argument).collect();
        assert_eq!(arguments, ["db1:2379", "localhost:1", "http://db2:2379", "https://db3:2379"]);
    }
}
