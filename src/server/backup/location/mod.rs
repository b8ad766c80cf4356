//! Where backups are stored: a directory, or a bucket in S3 (or a compatible store), Google Cloud Storage or Azure.
//!
//! Credentials are found as the providers' own tools find them: in the environment, in files that it names, or from the
//! machine's role. Invariant: an object exists completely or not at all.

mod aws;
mod azure;
mod backend;
mod credentials;
mod failure;
mod google;
mod http;
mod root;
mod transfer;

pub(super) use transfer::{MARKER_SUFFIX, PartSplitter};

use self::backend::{Backend, Client};
use self::root::Root;
use super::error::BackupError;
use bytes::Bytes;
use futures_util::StreamExt;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt};
use percent_encoding::percent_decode_str;
use std::ffi::OsString;
use std::fmt;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tenure_net::tls;

pub(crate) type StoreHandle = Arc<dyn ObjectStore>;

const CONFLICT_TRIES: u32 = 4;
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// Returns the directory that `text` names, if it is a path or a `file://` URL.
fn parse_directory(text: &str) -> Option<PathBuf> {
    if let Some(path) = text.strip_prefix("file://").filter(|path| path.starts_with('/')) {
        return Some(OsString::from_vec(percent_decode_str(path).collect()).into());
    }
    (!text.is_empty() && !text.contains("://")).then(|| text.into())
}

/// Removes what looks like credentials from a bucket's URL: `user:password@`, and a query such as a signature. Neither
/// is ever used to log in, but somebody may have tried.
fn strip_credentials(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let has_password = rest.split('/').next().is_some_and(|bucket| bucket.contains(':'));
    let rest = rest.rsplit_once('@').filter(|_| has_password).map_or(rest, |(_, after)| after);
    format!("{scheme}://{}", rest.split_once('?').map_or(rest, |(before, _)| before))
}

/// A handle to a backup directory or bucket. It is cheap to clone.
#[derive(Clone)]
pub struct Place {
    backend: Arc<Backend>,
    root: Arc<Root>,
    display_name: Arc<str>,
    on_warning: fn(&str),
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Place").field(&self.display_name).finish()
    }
}

impl Place {
    /// Like `open`, but first creates the directory if `text` names one.
    ///
    /// # Errors
    /// Same as `open`, or if the directory cannot be created.
    pub fn create(text: &str) -> Result<Self, BackupError> {
        if let Some(dir) = parse_directory(text) {
            std::fs::create_dir_all(&dir).map_err(|error| BackupError::Wanted(format!("{text}: {error}")))?;
        }
        Self::open(text)
    }

    /// Opens `DIR`, `file:///DIR`, `s3://bucket/path`, `gs://bucket/path` or `az://container/path`.
    ///
    /// # Errors
    /// If the text is none of these, or there is no such directory.
    pub fn open(text: &str) -> Result<Self, BackupError> {
        let wanted = |why: String| BackupError::Wanted(format!("{text}: {why}"));
        if let Some(dir) = parse_directory(text) {
            if !dir.is_dir() {
                return Err(wanted("there is no such directory".to_owned()));
            }
            let local = LocalFileSystem::new_with_prefix(&dir).map_err(|error| wanted(error.to_string()))?;
            let client = Client { objects: Arc::new(local.with_fsync(true)), uploads: None };
            return Ok(Self::from_backend(Backend { directory: Some(dir), ..Backend::new(client, "") }, "", text));
        }
        let Some((scheme, rest)) = text.split_once("://") else {
            return Err(BackupError::Wanted("a directory, or s3://bucket/path".to_owned()));
        };
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() {
            return Err(wanted("the bucket name is missing; write s3://bucket/path".to_owned()));
        }
        if !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:$%".contains(&byte)) {
            return Err(wanted(
                "a bucket name may contain only letters, digits, dots, dashes and underscores".to_owned(),
            ));
        }
        tls::install_crypto_provider();
        let backend = match scheme {
            "s3" => aws::open(bucket),
            "gs" => google::open(bucket),
            "az" => azure::open(bucket),
            _ => return Err(wanted(format!("{scheme}:// is not supported: use s3://, gs://, az:// or a directory"))),
        };
        Ok(Self::from_backend(backend.map_err(wanted)?, path, text))
    }

    /// Returns a location in any store, such as a simulated one.
    pub fn from_store(objects: StoreHandle, name: &str) -> Self {
        Self::from_backend(Backend::new(Client { objects, uploads: None }, ""), "", name)
    }

    fn from_backend(backend: Backend, path: &str, shown: &str) -> Self {
        Self {
            backend: Arc::new(backend),
            root: Arc::new(Root::new(path)),
            display_name: shown.into(),
            on_warning: |text| tracing::warn!("{text}"),
        }
    }

    /// Sends warnings about the backups in this place to a function, instead of the log.
    #[must_use]
    pub fn with_warnings(self, on_warning: fn(&str)) -> Self {
        Self { on_warning, ..self }
    }

    pub fn warn(&self, text: &str) {
        (self.on_warning)(text);
    }

    fn object_store(&self) -> &dyn ObjectStore {
        &*self.backend.client.objects
    }

    /// Returns the location as the user wrote it.
    #[must_use]
    pub fn display_name(&self) -> &str {
        &self.display_name
    }

    /// Returns the location as clients may see it: an absolute path, or a URL without credentials.
    pub fn public_name(&self) -> String {
        match &self.backend.directory {
            Some(dir) => std::path::absolute(dir).unwrap_or_else(|_| dir.clone()).display().to_string(),
            None => strip_credentials(&self.display_name),
        }
    }

    /// Removes the credentials wherever a message names this location.
    pub fn redact(&self, message: &str) -> String {
        let name = self.display_name.trim_end_matches('/');
        message.replace(name, &strip_credentials(name))
    }

    /// An empty name stands for the root.
    async fn object_path(&self, name: &str) -> Result<Path, BackupError> {
        let root = self.root.resolve(self.object_store()).await.map_err(|error| self.to_backup_error("", &error))?;
        Ok(Path::from_iter(root.parts().chain(Path::from(name).parts())))
    }

    fn to_backup_error(&self, name: &str, error: &Error) -> BackupError {
        let what = format!("{}/{name}", self.display_name.trim_end_matches('/'));
        BackupError::store(what.trim_end_matches('/'), failure::describe_store_error(error))
    }

    pub(crate) fn timeout_error(&self) -> BackupError {
        BackupError::store(
            &self.display_name,
            format!("{} did not respond in time", self.backend.host.as_deref().unwrap_or("it")),
        )
    }

    /// Writes an object unless it exists. If it does, returns its contents.
    pub(super) async fn put_if_absent(&self, name: &str, bytes: Bytes) -> Result<Option<Bytes>, BackupError> {
        let mut tries = 0;
        loop {
            let conflict = match self.backend.write_if_absent(&self.object_path(name).await?, &bytes).await {
                Ok(()) => return Ok(None),
                Err(conflict @ Error::AlreadyExists { .. }) => conflict,
                Err(error) => return Err(self.to_backup_error(name, &error)),
            };
            // The library reports every 409 as "exists". S3 also sends it for a write that must be repeated.
            if let Some(existing) = self.get(name).await? {
                return Ok(Some(existing));
            }
            tries += 1;
            if tries == CONFLICT_TRIES {
                return Err(self.to_backup_error(name, &conflict));
            }
            tokio::time::sleep(CONFLICT_PAUSE * tries).await;
        }
    }

    pub(super) async fn get(&self, name: &str) -> Result<Option<Bytes>, BackupError> {
        match self.object_store().get(&self.object_path(name).await?).await {
            Ok(found) => found.bytes().await.map(Some).map_err(|error| self.to_backup_error(name, &error)),
            Err(error @ Error::NotFound { .. }) if !failure::is_bucket_missing(&error) => Ok(None),
            Err(error) => Err(self.to_backup_error(name, &error)),
        }
    }

    /// Calls `visit` with the name and length of each object in a folder, in any order. With `after`, it visits only
    /// names that sort after it.
    pub(super) async fn list(
        &self,
        folder: &str,
        after: Option<&str>,
        mut visit: impl FnMut(&str, u64),
    ) -> Result<(), BackupError> {
        let top = self.object_path(folder).await?;
        let mut objects = match after {
            Some(after) => {
                self.object_store().list_with_offset(Some(&top), &self.object_path(&format!("{folder}/{after}")).await?)
            }
            None => self.object_store().list(Some(&top)),
        };
        while let Some(object) = objects.next().await {
            let object = object.map_err(|error| self.to_backup_error(folder, &error))?;
            if let Some(name) = object.location.as_ref().strip_prefix(top.as_ref()) {
                visit(name.trim_start_matches('/'), object.size);
            }
        }
        Ok(())
    }

    /// Returns the names of the folders directly below a folder, or below the root.
    pub(super) async fn list_folders(&self, parent: Option<&str>) -> Result<Vec<String>, BackupError> {
        let top = self.object_path(parent.unwrap_or_default()).await?;
        let found = self.object_store().list_with_delimiter(Some(&top)).await;
        let found = found.map_err(|error| self.to_backup_error(parent.unwrap_or_default(), &error))?;
        Ok(found.common_prefixes.iter().filter_map(|path| path.filename().map(str::to_owned)).collect())
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), BackupError> {
        match self.object_store().delete(&self.object_path(name).await?).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.to_backup_error(name, &error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_stripped_from_urls() {
        assert_eq!(strip_credentials("s3://id:sec/ret@bucket/path"), "s3://bucket/path");
        assert_eq!(strip_credentials("az://container/path?sv=1&sig=secret"), "az://container/path");
        for plain in ["s3://bucket/team@example", "gs://bucket", "/mnt/a:b@c?"] {
            assert_eq!(strip_credentials(plain), plain);
        }
    }
}
