//! Translates etcd's client TLS flags. They must be read together, because the listen URLs decide whether TLS is on.

use super::{Source, TranslatedFlags, is_off};

/// Settings that apply only to a port with TLS.
const TLS_ONLY_SETTINGS: &[&str] =
    &["tls-cert", "tls-key", "tls-auto", "tls-client-crl", "tls-client-hosts", "tls-cipher-suites"];

impl TranslatedFlags {
    pub(super) fn translate_client_tls(&mut self) {
        let urls = self.raw_values.get("listen-client-urls").map(|(urls, source)| (urls.clone(), *source));
        let says = |scheme: &str| urls.as_ref().is_some_and(|(urls, _)| urls.to_ascii_lowercase().contains(scheme));
        let (secure, plain) = (says("https://"), says("http://"));
        let has = |name: &str| self.raw_values.get(name).is_some_and(|(text, _)| !is_off(text));
        let has_certificate = has("cert-file") || has("auto-tls");
        if plain && !secure && has_certificate {
            let without = |(name, _): &(&'static str, String)| !TLS_ONLY_SETTINGS.contains(name);
            self.flags.retain(without);
            self.env.retain(without);
            self.warnings.push("certificates have no effect: --listen-client-urls has only http:// URLs".to_owned());
            return;
        }
        if secure && !has_certificate {
            let problem = "--listen-client-urls: https:// needs --cert-file and --key-file, or --auto-tls";
            self.problems.push(problem.to_owned());
        }
        if let Some((_, source)) = urls.filter(|_| secure && plain) {
            self.add_setting(source, "tls-mode", "allow");
        }
        let authorities = self.raw_values.get("trusted-ca-file").cloned().filter(|(path, _)| !path.is_empty());
        let names_users = source_if_enabled(self, "client-cert-auth");
        if let Some(source) = names_users {
            self.add_setting(source, "tls-client-auth", "required");
        }
        if let Some((path, source)) = authorities {
            self.add_setting(source, "tls-client-ca", &path);
            if names_users.is_none() {
                // In this case etcd requires client certificates, but does not take user names from them.
                self.add_setting(source, "tls-client-user", "none");
            }
        }
    }
}

fn source_if_enabled(found: &TranslatedFlags, name: &str) -> Option<Source> {
    found.raw_values.get(name).filter(|(text, _)| !is_off(text)).map(|(_, source)| *source)
}

#[cfg(test)]
mod tests {
    use super::super::translate;
    use std::collections::BTreeMap;

    type TlsTranslation = (Vec<(&'static str, String)>, usize, usize);

    fn translate_tls_flags(given: &[(&str, &str)]) -> TlsTranslation {
        let given = given.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        let found = translate(&given, &BTreeMap::new());
        let settings = found.flags.into_iter().filter(|(key, _)| key.starts_with("tls-")).collect();
        (settings, found.warnings.len(), found.problems.len())
    }

    fn to_owned_pairs(expected: &[(&'static str, &str)]) -> Vec<(&'static str, String)> {
        expected.iter().map(|(key, value)| (*key, (*value).to_owned())).collect()
    }

    const FILES: [(&str, &str); 3] = [("cert-file", "c"), ("key-file", "k"), ("trusted-ca-file", "ca")];

    #[test]
    fn mutual_tls_flags_behave_as_in_etcd() {
        let lines = [&FILES[..], &[("client-cert-auth", "true"), ("listen-client-urls", "https://h:1")]].concat();
        let expected = [("tls-cert", "c"), ("tls-key", "k"), ("tls-client-auth", "required"), ("tls-client-ca", "ca")];
        assert_eq!(translate_tls_flags(&lines), (to_owned_pairs(&expected), 0, 0));
        let expected = [("tls-cert", "c"), ("tls-key", "k"), ("tls-client-ca", "ca"), ("tls-client-user", "none")];
        assert_eq!(translate_tls_flags(&FILES), (to_owned_pairs(&expected), 0, 0));
    }

    #[test]
    fn listen_url_schemes_decide_whether_tls_is_on() {
        let with = |urls| [&FILES[..2], &[("listen-client-urls", urls)]].concat();
        assert_eq!(translate_tls_flags(&with("http://h:1")), (Vec::new(), 1, 0));
        let expected = [("tls-cert", "c"), ("tls-key", "k"), ("tls-mode", "allow")];
        assert_eq!(translate_tls_flags(&with("http://0.0.0.0:1,https://0.0.0.0:1")), (to_owned_pairs(&expected), 0, 0));
        assert_eq!(translate_tls_flags(&[("listen-client-urls", "https://h:1")]).2, 1);
        assert_eq!(translate_tls_flags(&[("listen-client-urls", "https://h:1"), ("auto-tls", "true")]).2, 0);
    }
}
