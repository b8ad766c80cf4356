//! Reads the variables with which Bitnami's image of etcd, and the charts that use it, turn on authentication.
//!
//! etcd keeps that switch in its data, so its flags alone never say that a member is meant to be open.

use crate::config::RootPassword;
use crate::config::environment::strip_quotes;
use std::collections::BTreeMap;

#[derive(Debug)]
pub(in crate::config) struct ImageVariables {
    pub(in crate::config) root_password: Option<RootPassword>,
    root_password_file: Option<String>,
    /// Whether one of the two is there, if only as what an unset variable has left.
    mentions_root_password: bool,
    /// `ALLOW_NONE_AUTHENTICATION`.
    allows_no_logins: Option<bool>,
}

impl ImageVariables {
    pub(in crate::config) fn read(env: &BTreeMap<String, String>) -> Self {
        let find = |name: &str| env.get(name).filter(|text| !text.is_empty());
        let is_yes = |text: &String| matches!(&*strip_quotes(text).to_ascii_lowercase(), "yes" | "true" | "1");
        Self {
            root_password: find("ETCD_ROOT_PASSWORD").cloned().map(RootPassword::FromEtcdVariable),
            root_password_file: find("ETCD_ROOT_PASSWORD_FILE").map(|path| strip_quotes(path).to_owned()),
            mentions_root_password: env.keys().any(|name| name.starts_with("ETCD_ROOT_PASSWORD")),
            allows_no_logins: find("ALLOW_NONE_AUTHENTICATION").map(is_yes),
        }
    }

    pub(in crate::config) fn list_settings(&self) -> Vec<(&'static str, String)> {
        self.root_password_file.iter().map(|path| ("initial-root-password-file", path.clone())).collect()
    }

    /// Whether these variables or the member's settings show that clients are meant to identify themselves.
    pub(in crate::config) fn wants_logins<'a>(&self, setting: impl Fn(&str) -> &'a str) -> bool {
        let has_credentials = ["initial-root-password-file", "oidc-issuer", "tls-client-ca"];
        // The charts set these even if they allow anybody in.
        let has_weak_sign = self.mentions_root_password || setting("auth-token").starts_with("jwt");
        self.root_password.is_some()
            || has_credentials.iter().any(|name| !setting(name).is_empty())
            || !self.allows_no_logins.unwrap_or(!has_weak_sign)
    }
}
