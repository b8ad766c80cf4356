//! Selects the TLS versions and cipher suites to offer, by the names that etcd and Go use.

use rustls::crypto::CryptoProvider;
use rustls::{ALL_VERSIONS, ProtocolVersion, SupportedProtocolVersion};
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    Tls12,
    Tls13,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Versions {
    pub min: Version,
    pub max: Version,
}

impl Default for Versions {
    fn default() -> Self {
        Self { min: Version::Tls12, max: Version::Tls13 }
    }
}

impl Versions {
    pub(super) fn to_rustls_versions(self) -> Vec<&'static SupportedProtocolVersion> {
        let is_offered = |version: ProtocolVersion| match version {
            ProtocolVersion::TLSv1_2 => self.min == Version::Tls12,
            ProtocolVersion::TLSv1_3 => self.max == Version::Tls13,
            _ => false,
        };
        ALL_VERSIONS.iter().copied().filter(|version| is_offered(version.version)).collect()
    }
}

/// Whether this is one of the weak suites that Go supports.
fn is_weak(name: &str) -> bool {
    name.starts_with("TLS_RSA_WITH_") || ["_CBC_", "_RC4_"].iter().any(|weak| name.contains(weak))
}

/// Whether two names mean the same suite. Go has two names for some.
fn is_same_suite(ours: &str, name: &str) -> bool {
    let ours = ours.replace("TLS13_", "TLS_");
    ours == name || ours.strip_suffix("_SHA256").is_some_and(|short| short.ends_with("POLY1305") && short == name)
}

/// Restricts TLS 1.2 to the named suites, ignoring weak ones. All TLS 1.3 suites always stay enabled.
pub(super) fn restrict_cipher_suites(
    provider: Arc<CryptoProvider>,
    names: &[String],
) -> Result<Arc<CryptoProvider>, String> {
    if names.is_empty() {
        return Ok(provider);
    }
    let name_of = |suite: &rustls::SupportedCipherSuite| format!("{:?}", suite.suite());
    let known: Vec<String> = provider.cipher_suites.iter().map(name_of).collect();
    let unknown = |name: &&String| !is_weak(name) && !known.iter().any(|ours| is_same_suite(ours, name));
    if let Some(name) = names.iter().find(unknown) {
        let known = known.join(", ").replace("TLS13_", "TLS_");
        return Err(format!("there is no cipher suite {name:?}; choose from {known}"));
    }
    let mut restricted = (*provider).clone();
    let is_tls13 = |suite: &rustls::SupportedCipherSuite| suite.tls13().is_some();
    restricted
        .cipher_suites
        .retain(|suite| is_tls13(suite) || names.iter().any(|name| is_same_suite(&name_of(suite), name)));
    Ok(Arc::new(restricted))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::crypto_provider;

    fn list_enabled_tls12_suites(names: &[&str]) -> Result<Vec<String>, String> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let provider = restrict_cipher_suites(crypto_provider(), &names)?;
        let suites = provider.cipher_suites.iter().filter(|suite| suite.tls13().is_none());
        Ok(suites.map(|suite| format!("{:?}", suite.suite())).collect())
    }

    #[test]
    fn cipher_suites_are_selected_by_their_go_names() {
        assert_eq!(list_enabled_tls12_suites(&[]).unwrap().len(), 6);
        let both = ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"];
        let expected = ["TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"];
        assert_eq!(list_enabled_tls12_suites(&both).unwrap(), expected);
        assert_eq!(
            list_enabled_tls12_suites(&["TLS_AES_128_GCM_SHA256", "TLS_RSA_WITH_AES_128_CBC_SHA"]).unwrap(),
            [""; 0]
        );
        let wrong = list_enabled_tls12_suites(&["TLS_ECDHE_RSA_WITH_AES_512"]).unwrap_err();
        assert!(wrong.contains("AES_512") && wrong.contains("TLS_AES_256_GCM_SHA384"), "{wrong}");
    }

    #[test]
    fn only_versions_between_min_and_max_are_offered() {
        let count = |min, max| Versions { min, max }.to_rustls_versions().len();
        assert_eq!((count(Version::Tls12, Version::Tls13), count(Version::Tls13, Version::Tls13)), (2, 1));
        assert_eq!(
            Versions { min: Version::Tls12, max: Version::Tls12 }.to_rustls_versions()[0].version,
            ProtocolVersion::TLSv1_2
        );
    }
}
