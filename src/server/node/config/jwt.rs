//! Settings for signed tokens (JWT): those of an identity provider, and etcd-style tokens.

use super::{SettingsParser, parse};
use std::path::PathBuf;
use std::time::Duration;
use tenure_env::parse_duration;
use tenure_service::auth::jwt::{ProviderSettings, Rules, SignMethod};

/// The options of etcd's `--auth-token=jwt,…`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OwnTokenFiles {
    pub method: SignMethod,
    pub public: Option<PathBuf>,
    pub private: Option<PathBuf>,
    pub ttl: Duration,
}

/// An identity provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Oidc {
    pub settings: ProviderSettings,
    /// A file with the provider's keys. If `None`, they are fetched from the provider.
    pub keys: Option<PathBuf>,
    /// CA certificates to trust when calling the provider. If `None`, the system's are used.
    pub authorities: Option<PathBuf>,
}

/// The default lifetime of etcd-style JWTs.
const DEFAULT_JWT_TTL: Duration = Duration::from_secs(300);

/// Parses `auth-token`. Returns `None` for simple tokens, which are random and stored in the cluster.
pub(super) fn parse_auth_token(text: &str) -> Result<Option<OwnTokenFiles>, String> {
    let mut options = text.split(',');
    match options.next().map(str::trim) {
        None | Some("" | "simple") => return Ok(None),
        Some("jwt") => {}
        Some(other) => return Err(format!("{other:?} is neither simple nor jwt")),
    }
    let (mut method, mut public, mut private, mut ttl) = (None, None, None, DEFAULT_JWT_TTL);
    for option in options {
        let Some((name, value)) = option.trim().split_once('=').filter(|(_, value)| !value.is_empty()) else {
            return Err(format!("{option:?} is not NAME=VALUE"));
        };
        match name {
            "sign-method" => method = Some(value.parse()?),
            "pub-key" => public = Some(parse::path(value)?),
            "priv-key" => private = Some(parse::path(value)?),
            "ttl" => ttl = parse_duration(value).map_err(|problem| format!("ttl: {problem}"))?,
            _ => return Err(format!("unknown option {name:?}; expected sign-method, pub-key, priv-key or ttl")),
        }
    }
    let method = method.ok_or("jwt needs sign-method, such as sign-method=RS256")?;
    if public.is_none() && private.is_none() {
        return Err("jwt needs priv-key, or pub-key to only verify tokens that are issued elsewhere".to_owned());
    }
    if ttl.is_zero() {
        return Err("ttl: must be greater than 0, or tokens would never be valid".to_owned());
    }
    Ok(Some(OwnTokenFiles { method, public, private, ttl }))
}

/// Checks the issuer URL and returns it unchanged. Plain HTTP is allowed only for this host.
fn parse_issuer_url(text: &str) -> Result<String, String> {
    let is_here = |rest: &str| {
        let host = rest.split('/').next().unwrap_or_default();
        let host = host
            .strip_prefix('[')
            .and_then(|host| host.split(']').next())
            .unwrap_or_else(|| host.split(':').next().unwrap_or_default());
        host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
    };
    match text.split_once("://") {
        Some(("https", rest)) if !rest.is_empty() => Ok(text.to_owned()),
        Some(("http", rest)) if is_here(rest) => Ok(text.to_owned()),
        Some(("http", _)) => Err("use https://; over plain HTTP, anyone could impersonate the provider".to_owned()),
        _ => Err("expected the provider's URL, https://…, exactly as in the `iss` claim of its tokens".to_owned()),
    }
}

/// Parses `oidc-scopes`, and adds `openid`, without which the provider issues no ID token.
pub(super) fn parse_scopes(text: &str) -> Result<Vec<String>, String> {
    let mut scopes: Vec<String> = text.split([',', ' ']).filter(|scope| !scope.is_empty()).map(str::to_owned).collect();
    if let Some(wrong) = scopes.iter().find(|scope| scope.chars().any(|c| !c.is_ascii_graphic() || "\"\\".contains(c)))
    {
        return Err(format!("{wrong:?} is not a scope; expected names such as openid,email,groups"));
    }
    if !scopes.is_empty() && !scopes.iter().any(|scope| scope == "openid") {
        scopes.insert(0, "openid".to_owned());
    }
    Ok(scopes)
}

impl SettingsParser<'_> {
    pub(super) fn parse_oidc(&mut self) -> Option<Oidc> {
        const DEPENDENT_SETTINGS: [&str; 6] =
            ["oidc-client-id", "oidc-authorized-parties", "oidc-roles", "oidc-scopes", "oidc-keys", "oidc-ca"];
        if self.setting_text("oidc-issuer").is_empty() {
            for name in DEPENDENT_SETTINGS {
                if self.is_set(name) {
                    self.record_if_invalid(name, Err("needs oidc-issuer".to_owned()));
                }
            }
            return None;
        }
        let issuer = self.parse_setting("oidc-issuer", parse_issuer_url, String::new());
        let [client_ids, authorized_parties]: [Vec<String>; 2] =
            ["oidc-client-id", "oidc-authorized-parties"].map(|name| {
                self.setting_text(name)
                    .split(',')
                    .map(str::trim)
                    .filter(|id| !id.is_empty())
                    .map(str::to_owned)
                    .collect()
            });
        if client_ids.is_empty() {
            let problem = "required with oidc-issuer, so that tokens issued for other applications are rejected";
            self.record_if_invalid("oidc-client-id", Err(problem.to_owned()));
        }
        let rules = |text: &str| text.parse::<Rules>().map_err(|error| error.to_string());
        let rules = self.parse_setting("oidc-roles", rules, Rules::default());
        if !issuer.is_empty() {
            self.record_if_invalid("oidc-roles", rules.check_issuer(&issuer).map_err(|error| error.to_string()));
        }
        if self.setting_text("oidc-roles").is_empty() {
            let problem = "required with oidc-issuer, to assign roles. For example: groups=platform:root; sub=*:reader";
            self.record_if_invalid("oidc-roles", Err(problem.to_owned()));
        }
        let (user_claim, user_prefix) =
            (self.setting_text("oidc-user-claim").to_owned(), self.setting_text("oidc-user-prefix").to_owned());
        let settings = ProviderSettings { issuer, client_ids, authorized_parties, user_claim, user_prefix, rules };
        Some(Oidc { settings, keys: self.optional_path("oidc-keys"), authorities: self.optional_path("oidc-ca") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_auth_token_options_are_parsed() {
        assert_eq!((parse_auth_token("simple"), parse_auth_token("")), (Ok(None), Ok(None)));
        let read =
            parse_auth_token("jwt,pub-key=/k/pub.pem,priv-key=/k/priv.pem,sign-method=RS256,ttl=10m").unwrap().unwrap();
        let paths = (Some("/k/pub.pem".into()), Some("/k/priv.pem".into()));
        assert_eq!((read.public, read.private, read.ttl), (paths.0, paths.1, Duration::from_secs(600)));
        for (wrong, why) in [
            ("jwt", "sign-method"),
            ("jwt,sign-method=RS256", "priv-key"),
            ("jwt,sign-method=none,priv-key=k", "none"),
            ("jwt,sign-method=RS256,priv-key", "NAME=VALUE"),
            ("jwt,sign-method=RS256,priv-key=k,ttl=0", "never"),
            ("jwt,sign-method=RS256,priv-key=k,key=x", "\"key\""),
            ("basic", "neither"),
        ] {
            let problem = parse_auth_token(wrong);
            assert!(problem.as_ref().is_err_and(|problem| problem.contains(why)), "{wrong}: {problem:?}");
        }
    }

    #[test]
    fn issuer_must_use_https_unless_it_is_local() {
        for good in [
            "https://id.example",
            "https://id.example/realms/a",
            "http://127.0.0.1:9/x",
            "http://[::1]:9",
            "http://localhost",
        ] {
            assert_eq!(parse_issuer_url(good).as_deref(), Ok(good));
        }
        for bad in
            ["http://id.example", "http://localhost.example", "id.example", "https://", "http://127.0.0.1.example:9"]
        {
            assert!(parse_issuer_url(bad).is_err(), "{bad}");
        }
    }
}
