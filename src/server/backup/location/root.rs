//! The path in a bucket below which the backups are stored. It must not know what they contain.
//!
//! Up to 0.3.0, characters such as `ü` and `~` in that path were percent-encoded in the objects' names. A bucket that
//! has backups under the encoded path keeps using it, so that they are found, continued and expired.

use super::failure;
use object_store::path::Path;
use object_store::{Error, ObjectStore};
use tokio::sync::OnceCell;

pub(super) struct Root {
    literal: Path,
    encoded: Path,
    has_encoded_backups: OnceCell<bool>,
}

impl Root {
    pub(super) fn new(path: &str) -> Self {
        let encoded = Path::from(path);
        // The library takes no path with an empty segment, `..` or a control character as it is.
        let literal = Path::parse(path).unwrap_or_else(|_| encoded.clone());
        Self { has_encoded_backups: OnceCell::new_with((literal == encoded).then_some(false)), literal, encoded }
    }

    /// Asks the store once, and only if the path has such characters.
    pub(super) async fn resolve(&self, store: &dyn ObjectStore) -> Result<&Path, Error> {
        let look = || async {
            match store.list_with_delimiter(Some(&self.encoded)).await {
                // A policy may allow only the path as it is written.
                Err(error) if failure::is_denied(&error) => {
                    store.list_with_delimiter(Some(&self.literal)).await.map(|_| false)
                }
                listed => listed.map(|found| !found.common_prefixes.is_empty()),
            }
        };
        Ok(if *self.has_encoded_backups.get_or_try_init(look).await? { &self.encoded } else { &self.literal })
    }
}
