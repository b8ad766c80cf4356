//! The client for a bucket or directory. It detects which kind of write the store supports.

use super::{failure, http};
use bytes::Bytes;
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode, RetryConfig};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The library retries a request only briefly. After that, the caller decides.
pub(super) fn build_retry_config() -> RetryConfig {
    RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(5), ..RetryConfig::default() }
}

pub(super) struct Client {
    pub(super) objects: Arc<dyn ObjectStore>,
    /// The multipart upload API, or `None` for a directory.
    pub(super) uploads: Option<Arc<dyn MultipartStore>>,
}

impl Client {
    pub(super) fn for_bucket(store: impl ObjectStore + MultipartStore) -> Self {
        let store = Arc::new(store);
        Self { objects: store.clone(), uploads: Some(store) }
    }
}

/// One way to write an object without replacing another.
pub(super) struct Writer {
    store: Arc<dyn ObjectStore>,
    /// Whether the store itself refuses to overwrite an object. If not, we check for the object before writing.
    is_conditional: bool,
}

impl Writer {
    async fn write_if_absent(&self, path: &Path, bytes: &Bytes) -> Result<(), Error> {
        if self.is_conditional {
            return self.store.put_opts(path, bytes.clone().into(), PutMode::Create.into()).await.map(drop);
        }
        match self.store.head(path).await {
            Ok(_) => Err(Error::AlreadyExists { path: path.to_string(), source: "it exists".into() }),
            Err(Error::NotFound { .. }) => self.store.put(path, bytes.clone().into()).await.map(drop),
            Err(error) => Err(error),
        }
    }
}

pub(super) struct Backend {
    pub(super) client: Client,
    /// A client for the same bucket with the opposite checksum setting. Some stores require checksums, and some refuse
    /// them.
    pub(super) fallback: Option<Client>,
    pub(super) uploads_by_fallback: AtomicBool,
    /// The write method that worked for the first write.
    pub(super) writer: OnceLock<Writer>,
    pub(super) host: Option<String>,
    pub(super) directory: Option<PathBuf>,
}

impl Backend {
    pub(super) fn new(client: Client, endpoint: &str) -> Self {
        Self {
            client,
            fallback: None,
            uploads_by_fallback: AtomicBool::new(false),
            writer: OnceLock::new(),
            host: http::host_and_port(endpoint),
            directory: None,
        }
    }

    /// Writes an object unless it exists. The first write detects what the store supports.
    pub(super) async fn write_if_absent(&self, path: &Path, bytes: &Bytes) -> Result<(), Error> {
        if let Some(writer) = self.writer.get() {
            return writer.write_if_absent(path, bytes).await;
        }
        match (self.write_and_detect_method(&self.client, path, bytes).await, &self.fallback) {
            (Err(error), Some(fallback)) if failure::may_be_unsupported(&error) => {
                self.write_and_detect_method(fallback, path, bytes).await?;
                self.uploads_by_fallback.store(true, Ordering::Relaxed);
                tracing::info!(
                    "retrying the backup write with a different checksum setting: {}",
                    failure::describe_store_error(&error)
                );
                Ok(())
            }
            (settled, _) => settled,
        }
    }

    async fn write_and_detect_method(&self, client: &Client, path: &Path, bytes: &Bytes) -> Result<(), Error> {
        let mut writer = Writer { store: client.objects.clone(), is_conditional: true };
        let mut result = writer.write_if_absent(path, bytes).await;
        // A failed fetch of credentials looks like a refusal too. So try again after a read has shown that they work.
        if result.as_ref().is_err_and(failure::may_be_unsupported) {
            match client.objects.head(path).await {
                Ok(_) | Err(Error::NotFound { .. }) => result = writer.write_if_absent(path, bytes).await,
                Err(error) => return Err(error),
            }
        }
        match result {
            Err(error) if failure::may_be_unsupported(&error) => {
                writer.is_conditional = false;
                writer.write_if_absent(path, bytes).await?;
                tracing::info!(
                    "the backup store does not support conditional writes: {}",
                    failure::describe_store_error(&error)
                );
            }
            settled => settled?,
        }
        self.writer.get_or_init(|| writer);
        Ok(())
    }
}
