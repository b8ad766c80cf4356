//! Finds settings that are valid but probably cannot work.
//!
//! These are only warnings, because a settings file may be checked on another host than the one that runs it.

use super::{KEYS, Settings};
use std::path::Path;

impl Settings {
    fn setting_text(&self, name: &str) -> &str {
        self.shown.iter().find(|shown| shown.name == name).map_or("", |shown| &shown.value)
    }

    /// Describes each doubtful setting. This looks at the files of this host.
    #[must_use]
    pub fn find_likely_mistakes(&self) -> Vec<String> {
        let mut doubts = Vec::new();
        if self.oidc.as_ref().is_some_and(|oidc| oidc.settings.rules.has_stray_comma()) {
            doubts.push("oidc-roles: a comma does not separate rules or roles; write one rule for each role, with semicolons between them".to_owned());
        }
        for key in KEYS.iter().filter(|key| key.value_name.ends_with(",…") && self.setting_text(key.name).contains(';'))
        {
            doubts.push(format!("{}: a semicolon does not separate its entries; use commas", key.name));
        }
        let files = KEYS
            .iter()
            .filter(|key| key.value_name == "FILE")
            .map(|key| (key.name, Path::new(self.setting_text(key.name))));
        let token_keys = self.auth_token.iter().flat_map(|files| [&files.public, &files.private]).flatten();
        let audit_folder = Path::new(self.setting_text("audit-log")).parent().map(|folder| ("audit-log", folder));
        for (name, path) in files.chain(token_keys.map(|path| ("auth-token", &**path))).chain(audit_folder) {
            if !path.as_os_str().is_empty()
                && let Err(error) = rustix::fs::access(path, rustix::fs::Access::READ_OK)
            {
                doubts.push(format!("{name}: cannot read {} on this host: {error}", path.display()));
            }
        }
        doubts
    }
}
