//! Finds settings that are valid but probably cannot work.
//!
//! These are only warnings, because a settings file may be checked on another host than the one that runs it.

use super::{KEYS, Settings};
use std::path::Path;
use tenure_backup::find_key_problem;

/// The domains of object stores' endpoints, which people paste in place of a bucket's name.
const PROVIDER_DOMAINS: [&str; 4] =
    [".amazonaws.com", ".googleapis.com", ".core.windows.net", ".r2.cloudflarestorage.com"];

impl Settings {
    pub(crate) fn setting_text(&self, name: &str) -> &str {
        self.shown.iter().find(|shown| shown.name == name).map_or("", |shown| &shown.value)
    }

    /// Describes each doubtful setting. This looks at the files of this host.
    #[must_use]
    pub fn find_likely_mistakes(&self) -> Vec<String> {
        let mut doubts = Vec::new();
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
        match &self.backup {
            Some(backup) => {
                let doubt = describe_doubtful_location(&backup.to, &self.data_dir);
                doubts.extend(doubt.map(|why| format!("backup-to: {why}")));
                let problem = find_key_problem(Path::new(self.setting_text("backup-key-file")));
                // `serve` accepts such a file once there are backups, which may be encrypted with it.
                let problem = problem.filter(|_| !may_have_backups(&backup.to, &self.data_dir));
                doubts.extend(problem.map(|why| format!("backup-key-file: {why}")));
            }
            None if self.setting_text("backup-key-file").is_empty() => {}
            None => doubts.push("backup-key-file has no effect without backup-to".to_owned()),
        }
        doubts
    }
}

/// This makes no request, so it assumes that a bucket has backups once the member has data.
fn may_have_backups(location: &str, data_dir: &Path) -> bool {
    let location = location.trim_start_matches("file://");
    let dir = if location.contains("://") { data_dir } else { Path::new(location) };
    dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

/// Says why a backup location is probably not what was meant. It never quotes a URL, which may hold a password.
fn describe_doubtful_location(location: &str, data_dir: &Path) -> Option<String> {
    let is_provider = |host: &str| PROVIDER_DOMAINS.iter().any(|domain| host.ends_with(domain));
    let dir = match location.split_once("://") {
        Some(("file", dir)) => dir,
        Some((_, rest)) => {
            let bucket = rest.split('/').next().unwrap_or_default();
            return if rest.contains('?') {
                Some("a query in the URL becomes part of the path; set credentials in the environment".to_owned())
            } else {
                (bucket.contains(':') || is_provider(bucket)).then(|| {
                    "the URL seems to name a server instead of a bucket; write s3://BUCKET/PATH, and set the endpoint in \
                     the environment (AWS_ENDPOINT_URL)"
                        .to_owned()
                })
            };
        }
        None => location,
    };
    let (first, absolute) = (dir.split('/').next()?, std::path::absolute(dir).ok()?);
    let why = if first.contains(':') || is_provider(first) {
        "is a directory on this host; for a bucket, write s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH"
    } else if first.starts_with('~') || dir.contains('$') {
        "is used as it is written, because only a shell expands `~` and variables"
    } else if absolute.starts_with(std::path::absolute(data_dir).ok()?) {
        "is inside the data directory, so the backups would be lost together with the data"
    } else {
        return None;
    };
    Some(format!("{} {why}", absolute.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubtful_backup_locations_are_explained() {
        let describe =
            |location| describe_doubtful_location(location, Path::new("/var/lib/tenure")).unwrap_or_default();
        for (location, words) in [
            ("s3:/bucket/path", "is a directory on this host"),
            ("gs:bucket", "is a directory on this host"),
            ("bucket.s3.amazonaws.com/path", "is a directory on this host"),
            ("~/backups", "only a shell expands"),
            ("/mnt/${CLUSTER}/backups", "only a shell expands"),
            ("file:///var/lib/tenure/backups", "inside the data directory"),
            ("s3://minio:9000/bucket", "a server instead of a bucket"),
            ("az://account.blob.core.windows.net/container", "a server instead of a bucket"),
            ("az://container/path?sig=secret", "a query"),
        ] {
            assert!(describe(location).contains(words) && !describe(location).contains("secret"), "{location}");
        }
        for location in ["backups", "/var/lib/tenure-backups", "/mnt/a:b", "s3://backups.example.com/~a", "gs://bucket"]
        {
            assert_eq!(describe(location), "", "{location}");
        }
    }
}
