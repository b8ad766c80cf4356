//! Parses the TLS settings and checks the constraints between them.

use super::{SettingsParser, parse};
use std::path::PathBuf;
use tenure_net::tls::{ClientAuth, Naming, ServerFiles, Version, Versions};

/// Which connections the client port accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TlsMode {
    /// Accepts plaintext and TLS, and advertises `http`.
    Allow,
    /// Accepts plaintext and TLS, and advertises `https`.
    Prefer,
    /// Accepts only TLS.
    Require,
}

/// TLS on the client port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tls {
    pub mode: TlsMode,
    /// The certificate path is empty if this member uses a self-signed certificate.
    pub files: ServerFiles,
    /// Whether this member generates and renews a self-signed certificate.
    pub makes_own: bool,
}

impl Tls {
    /// Returns the scheme of the advertised client URL.
    pub(super) fn url_scheme(tls: Option<&Self>) -> &'static str {
        match tls.map(|tls| tls.mode) {
            None | Some(TlsMode::Allow) => "http",
            Some(TlsMode::Prefer | TlsMode::Require) => "https",
        }
    }
}

impl SettingsParser<'_> {
    pub(super) fn optional_path(&self, name: &'static str) -> Option<PathBuf> {
        Some(PathBuf::from(self.setting_text(name))).filter(|path| !path.as_os_str().is_empty())
    }

    pub(super) fn parse_client_tls(&mut self) -> Option<Tls> {
        let mode = self.parse_setting("tls-mode", parse_mode, None);
        let (certificate, key) = (self.optional_path("tls-cert"), self.optional_path("tls-key"));
        let (client_authorities, revocations) =
            (self.optional_path("tls-client-ca"), self.optional_path("tls-client-crl"));
        let client_auth = self.parse_setting("tls-client-auth", parse_client_auth, None);
        let versions = Versions {
            min: self.parse_setting("tls-min-version", parse_version, Version::Tls12),
            max: self.parse_setting("tls-max-version", parse_version, Version::Tls13),
        };
        let makes_own = self.parse_setting("tls-auto", parse::boolean, false);
        let files = ServerFiles {
            key: key.clone().or_else(|| certificate.clone()).unwrap_or_default(),
            certificate: certificate.clone().unwrap_or_default(),
            client_auth: client_auth.unwrap_or(match client_authorities {
                Some(_) => ClientAuth::Required,
                None => ClientAuth::None,
            }),
            client_authorities,
            revocations,
            client_hosts: split_list(self.setting_text("tls-client-hosts")),
            client_names: Vec::new(),
            versions,
            suites: split_list(self.setting_text("tls-cipher-suites")),
        };
        if versions.min > versions.max {
            self.record_if_invalid("tls-min-version", Err("must not be higher than tls-max-version".to_owned()));
        }
        if certificate.is_none() && !makes_own {
            let needless =
                ["tls-key", "tls-mode", "tls-client-ca", "tls-client-auth", "tls-client-crl", "tls-client-hosts"];
            let given: Vec<_> = needless.into_iter().filter(|name| !self.setting_text(name).is_empty()).collect();
            for name in given {
                self.record_if_invalid(name, Err("needs tls-cert or tls-auto".to_owned()));
            }
            return None;
        }
        let asks_clients = files.client_auth != ClientAuth::None;
        if asks_clients && files.client_authorities.is_none() {
            let problem = "needs tls-client-ca, to verify client certificates".to_owned();
            self.record_if_invalid("tls-client-auth", Err(problem));
        }
        for name in ["tls-client-crl", "tls-client-hosts"] {
            if !asks_clients && !self.setting_text(name).is_empty() {
                self.record_if_invalid(
                    name,
                    Err("needs tls-client-ca: without it, clients are not asked for a certificate".to_owned()),
                );
            }
        }
        Some(Tls { mode: mode.unwrap_or(TlsMode::Require), files, makes_own: certificate.is_none() })
    }
}

impl SettingsParser<'_> {
    pub(super) fn parse_peer_tls(&mut self) -> Option<ServerFiles> {
        let [certificate, key, authorities, revocations] =
            ["peer-tls-cert", "peer-tls-key", "peer-tls-ca", "peer-tls-crl"].map(|name| self.optional_path(name));
        let (client_hosts, client_names) =
            (split_list(self.setting_text("peer-tls-hosts")), split_list(self.setting_text("peer-tls-names")));
        let (Some(certificate), Some(authorities)) = (&certificate, &authorities) else {
            let of_both =
                ["peer-tls-cert", "peer-tls-key", "peer-tls-ca", "peer-tls-crl", "peer-tls-hosts", "peer-tls-names"];
            if let Some(name) = of_both.into_iter().find(|name| !self.setting_text(name).is_empty()) {
                let problem =
                    "needs both peer-tls-cert and peer-tls-ca; remove all peer-tls settings to use member keys";
                self.record_if_invalid(name, Err(problem.to_owned()));
            }
            return None;
        };
        if !self.setting_text("cluster-secret-file").is_empty() {
            self.record_if_invalid(
                "cluster-secret-file",
                Err("cannot be combined with peer-tls-ca, because certificates already identify members".to_owned()),
            );
        }
        Some(ServerFiles {
            key: key.unwrap_or_else(|| certificate.clone()),
            certificate: certificate.clone(),
            client_authorities: Some(authorities.clone()),
            revocations,
            client_auth: ClientAuth::Required,
            client_hosts,
            client_names,
            versions: Versions::default(),
            suites: Vec::new(),
        })
    }
}

fn parse_mode(text: &str) -> Result<Option<TlsMode>, String> {
    match text {
        "" => Ok(None),
        "allow" => Ok(Some(TlsMode::Allow)),
        "prefer" => Ok(Some(TlsMode::Prefer)),
        "require" => Ok(Some(TlsMode::Require)),
        _ => Err("expected allow, prefer or require".to_owned()),
    }
}

fn parse_client_auth(text: &str) -> Result<Option<ClientAuth>, String> {
    match text {
        "" => Ok(None),
        "none" => Ok(Some(ClientAuth::None)),
        "optional" => Ok(Some(ClientAuth::Optional)),
        "required" => Ok(Some(ClientAuth::Required)),
        _ => Err("expected none, optional or required".to_owned()),
    }
}

pub(super) fn parse_user_naming(text: &str) -> Result<Naming, String> {
    match text {
        "cn" => Ok(Naming::CommonName),
        "dns" => Ok(Naming::Dns),
        "uri" => Ok(Naming::Uri),
        "none" => Ok(Naming::None),
        _ => Err("expected cn, dns, uri or none".to_owned()),
    }
}

/// Parses a TLS version. Also accepts etcd's spelling, such as `TLS1.2`.
fn parse_version(text: &str) -> Result<Version, String> {
    match text.strip_prefix("TLS").unwrap_or(text) {
        "1.2" => Ok(Version::Tls12),
        "1.3" => Ok(Version::Tls13),
        _ => Err("expected 1.2 or 1.3".to_owned()),
    }
}

fn split_list(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}
