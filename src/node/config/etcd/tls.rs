//! Translates etcd's client TLS flags. They must be read together, because the listen URLs decide whether TLS is on.

use super::{Source, Translated};

/// Settings that apply only to a port with TLS.
const OF_TLS: &[&str] = &["tls-cert", "tls-key", "tls-auto", "tls-client-crl", "tls-client-hosts", "tls-cipher-suites"];

impl Translated {
    pub(super) fn encryption(&mut self) {
        let urls = self.given.get("listen-client-urls").map(|(urls, source)| (urls.clone(), *source));
        let says = |scheme: &str| urls.as_ref().is_some_and(|(urls, _)| urls.contains(scheme));
        let (secure, plain) = (says("https://"), says("http://"));
        let has = |name: &str| self.given.get(name).is_some_and(|(text, _)| !matches!(text.as_str(), "" | "false"));
        let has_certificate = has("cert-file") || has("auto-tls");
        if plain && !secure && has_certificate {
            let without = |(name, _): &(&'static str, String)| !OF_TLS.contains(name);
            self.flags.retain(without);
            self.env.retain(without);
            self.warnings.push("certificates have no effect: --listen-client-urls says http://".to_owned());
            return;
        }
        if secure && !has_certificate {
            let problem = "--listen-client-urls: https:// needs --cert-file and --key-file, or --auto-tls";
            self.problems.push(problem.to_owned());
        }
        if let Some((_, source)) = urls.filter(|_| secure && plain) {
            self.set(source, "tls-mode", "allow");
        }
        let authorities = self.given.get("trusted-ca-file").cloned().filter(|(path, _)| !path.is_empty());
        let names_users = has_on(self, "client-cert-auth");
        if let Some(source) = names_users {
            self.set(source, "tls-client-auth", "required");
        }
        if let Some((path, source)) = authorities {
            self.set(source, "tls-client-ca", &path);
            if names_users.is_none() {
                // In this case etcd requires client certificates, but does not take user names from them.
                self.set(source, "tls-client-user", "none");
            }
        }
    }

    fn set(&mut self, source: Source, key: &'static str, value: &str) {
        let layer = if source == Source::Flag { &mut self.flags } else { &mut self.env };
        layer.push((key, value.to_owned()));
    }
}

fn has_on(found: &Translated, name: &str) -> Option<Source> {
    found.given.get(name).filter(|(text, _)| !matches!(text.as_str(), "" | "false")).map(|(_, source)| *source)
}

#[cfg(test)]
mod tests {
    use super::super::translate;
    use std::collections::BTreeMap;

    type Found = (Vec<(&'static str, String)>, usize, usize);

    fn flags(given: &[(&str, &str)]) -> Found {
        let given = given.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        let found = translate(&given, &BTreeMap::new());
        let settings = found.flags.into_iter().filter(|(key, _)| key.starts_with("tls-")).collect();
        (settings, found.warnings.len(), found.problems.len())
    }

    fn pairs(expected: &[(&'static str, &str)]) -> Vec<(&'static str, String)> {
        expected.iter().map(|(key, value)| (*key, (*value).to_owned())).collect()
    }

    const FILES: [(&str, &str); 3] = [("cert-file", "c"), ("key-file", "k"), ("trusted-ca-file", "ca")];

    #[test]
    fn mutual_tls_is_what_it_is_in_etcd() {
        let lines = [&FILES[..], &[("client-cert-auth", "true"), ("listen-client-urls", "https://h:1")]].concat();
        let expected = [("tls-cert", "c"), ("tls-key", "k"), ("tls-client-auth", "required"), ("tls-client-ca", "ca")];
        assert_eq!(flags(&lines), (pairs(&expected), 0, 0));
        let expected = [("tls-cert", "c"), ("tls-key", "k"), ("tls-client-ca", "ca"), ("tls-client-user", "none")];
        assert_eq!(flags(&FILES), (pairs(&expected), 0, 0));
    }

    #[test]
    fn the_urls_say_whether_there_is_tls() {
        let with = |urls| [&FILES[..2], &[("listen-client-urls", urls)]].concat();
        assert_eq!(flags(&with("http://h:1")), (Vec::new(), 1, 0));
        let expected = [("tls-cert", "c"), ("tls-key", "k"), ("tls-mode", "allow")];
        assert_eq!(flags(&with("http://0.0.0.0:1,https://0.0.0.0:1")), (pairs(&expected), 0, 0));
        assert_eq!(flags(&[("listen-client-urls", "https://h:1")]).2, 1);
        assert_eq!(flags(&[("listen-client-urls", "https://h:1"), ("auto-tls", "true")]).2, 0);
    }
}
