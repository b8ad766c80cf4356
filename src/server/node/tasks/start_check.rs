//! Finds what would keep this member from starting again, while the files that it was started with may still exist.
//!
//! Invariants: it reads with the code of a start, and changes nothing. It reads no pipe, which only one reader can have.
//! `ports::certificates` watches the certificates.

use super::audit_writer::Target;
use super::jwt_keys;
use super::reload::ReadSettings;
use crate::config::Settings;
use crate::data_dir::keys::MemberKeys;
use crate::join::secret::Secret;
use parking_lot::Mutex;
use rustix::fs::{Access, access};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_net::tls::{ClientFiles, ClientTls};
use tokio::sync::Notify;

const INTERVAL: Duration = Duration::from_secs(10);

/// The result of the latest check.
#[derive(Debug, Clone, Default)]
pub(crate) struct StartObstacles(Arc<Mutex<Vec<String>>>);

impl StartObstacles {
    pub(crate) fn list(&self) -> Vec<String> {
        self.0.lock().clone()
    }

    /// Checks at intervals, and when `now` is notified.
    pub(crate) async fn keep_checking(self, running: Settings, reread: ReadSettings, now: Arc<Notify>, tasks: TaskSet) {
        let running = Arc::new(running);
        loop {
            drop(tokio::time::timeout(INTERVAL, now.notified()).await);
            let (running, reread) = (running.clone(), reread.clone());
            let Some(found) = tasks.run_blocking(move || find_obstacles(&running, &reread)).await else { continue };
            let before = std::mem::replace(&mut *self.0.lock(), found.clone());
            for obstacle in found.iter().filter(|obstacle| !before.contains(obstacle)) {
                tracing::error!("this member could not start again, so do not stop it: {obstacle}");
            }
            if found.is_empty() && !before.is_empty() {
                tracing::info!("this member has all that it needs to start again");
            }
        }
    }
}

fn has_pipe<'a>(paths: impl IntoIterator<Item = &'a Option<PathBuf>>) -> bool {
    let is_pipe = |path: &PathBuf| {
        std::fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo() || found.file_type().is_char_device())
    };
    paths.into_iter().flatten().any(is_pipe)
}

fn find_obstacles(running: &Settings, reread: &ReadSettings) -> Vec<String> {
    // Any user may read the result, so it must not quote the settings.
    let Ok(next) = (if has_pipe([&running.file]) { Ok(running.clone()) } else { reread() }) else {
        return vec!["its settings are no longer valid. `tenure config check FILE` on its host says why".to_owned()];
    };
    let results = [
        check_key_files(&running.data_dir, &next),
        check_cluster_secret(&next),
        check_token_keys(&next),
        check_provider_files(&next),
        check_audit_folder(&next),
    ];
    results.into_iter().filter_map(Result::err).collect()
}

fn check_key_files(data_dir: &Path, Settings { key_files, .. }: &Settings) -> Result<(), String> {
    if has_pipe([&key_files.current, &key_files.old]) {
        return Ok(());
    }
    let problem = MemberKeys::read(data_dir, key_files).err().map(|error| error.problem);
    problem.map_or(Ok(()), |why| Err(format!("encryption-key-file: {}", why.trim_end_matches(". Nothing was changed"))))
}

fn check_cluster_secret(Settings { cluster_secret_file: file, .. }: &Settings) -> Result<(), String> {
    let read = file.as_deref().filter(|_| !has_pipe([file])).map(Secret::read);
    read.transpose().map(drop).map_err(|error| error.to_string())
}

fn check_token_keys(next: &Settings) -> Result<(), String> {
    let files = next.auth_token.as_ref().filter(|files| !has_pipe([&files.public, &files.private]));
    files.map(jwt_keys::load_jwt_keys).transpose().map(drop).map_err(|error| error.to_string())
}

fn check_provider_files(next: &Settings) -> Result<(), String> {
    let Some(oidc) = next.oidc.as_ref().filter(|oidc| !has_pipe([&oidc.keys, &oidc.authorities])) else {
        return Ok(());
    };
    if oidc.authorities.is_some() {
        let files = ClientFiles { authorities: oidc.authorities.clone(), ..ClientFiles::default() };
        ClientTls::load(&files).map_err(|error| format!("oidc-ca: {error}"))?;
    }
    oidc.keys.as_deref().map(jwt_keys::read_key_file).transpose().map(drop)
}

fn check_audit_folder(next: &Settings) -> Result<(), String> {
    let Some((Target::File { path, .. }, _)) = &next.audit else { return Ok(()) };
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let needed = if path.exists() { path } else { folder };
    access(needed, Access::WRITE_OK).map_err(|error| format!("audit-log: {}: {error}", needed.display()))
}
