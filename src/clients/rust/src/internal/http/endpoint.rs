//! A member's address (`HOST[:PORT]`, `http://HOST[:PORT]` or `https://HOST[:PORT]`).

use super::Error;
use std::fmt::{self, Display};
use tenure_dial::{Address, ClientFiles, ClientTls};

const DEFAULT_PORT: u16 = 2379;

/// A normalised base URL without a trailing slash, and its TLS configuration.
#[derive(Debug, Clone)]
pub struct Endpoint {
    base: String,
    authority: String,
    tls: Option<ClientTls>,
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
        let address = Address::parse(text).or_else(|why| parse_released_spelling(text).ok_or_else(|| wrong(&why)))?;
        // Normalise the host as the HTTP client will, so that equal endpoints compare equal.
        let url = reqwest::Url::parse(&format!("http://{}", address.host()));
        let url = url.map_err(|error| wrong(&error.to_string()))?;
        let host = url.host_str().ok_or_else(|| wrong("the host is missing"))?;
        let scheme = address.scheme().unwrap_or(scheme);
        let authority = format!("{host}:{}", address.port().unwrap_or(DEFAULT_PORT));
        Ok(Self { base: format!("{scheme}://{authority}"), authority, tls: None })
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
}

/// Parses the spellings that only endpoints accept, because earlier releases read them as a URL does: `HOST:` has the
/// default port, and a bare number is an IPv4 address.
fn parse_released_spelling(text: &str) -> Option<Address> {
    let (scheme, rest) = text.split_at(text.find("://").map_or(0, |at| at + "://".len()));
    let rest = rest.trim_end_matches('/');
    let host = if rest.parse::<u16>().is_ok() { rest } else { rest.strip_suffix(':')? };
    Address::parse(&format!("{scheme}{host}:{DEFAULT_PORT}")).ok()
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
            ("db1:", "http://db1:2379"),
            ("0", "http://0.0.0.0:2379"),
        ] {
            assert_eq!(Endpoint::parse(text).unwrap().base_url(), base);
        }
        for text in
            ["", "https://x", "ftp://x", "http://u@h", "h/path", "h:99999", "a b", "::1:2379", ":2379", "http://"]
        {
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
}
