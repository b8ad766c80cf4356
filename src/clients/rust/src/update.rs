//! The compare-and-swap loop.
//!
//! Invariant: a write is tried again only after a conflict, so it is never applied twice. This module must not know
//! what a value means.

use crate::internal::http::random;
use crate::internal::time::Instant;
use crate::{Entry, Error, Result, Tenure};
use std::time::Duration;
use tenure_dial::internal::Backoff;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(4), Duration::from_millis(256));

impl Tenure {
    /// Replaces a key's value with what `change` makes of its current entry, and returns the entry that it then has.
    ///
    /// If somebody else writes first, `change` is called again, so it must have no other effects. It can return `None` to
    /// leave the key alone. The key keeps its TTL, lease and content type. A key that is created here has no TTL.
    ///
    /// # Errors
    /// [`Error::Conflict`] if others keep writing first for the client's whole timeout. Also if a key with a TTL or
    /// lease expires or is deleted during the call, and `change` still returns a value, which would never expire.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// t.put("cart/ann", "tea").await?;
    /// let cart = t.update("cart/ann", |cart| Some(format!("{},milk", cart?.text()))).await?;
    /// assert_eq!(cart.unwrap().text(), "tea,milk");
    /// # Ok(()) });
    /// ```
    pub async fn update<V: Into<Vec<u8>>>(
        &self,
        key: impl AsRef<[u8]>,
        mut change: impl FnMut(Option<&Entry>) -> Option<V>,
    ) -> Result<Option<Entry>> {
        let (key, began, mut backoff) = (key.as_ref(), Instant::now(), BACKOFF);
        let mut had_expiry = false;
        loop {
            let stored = self.fetch_entry(key).await?;
            had_expiry = stored.as_ref().map_or(had_expiry, |stored| stored.lease.is_some());
            let current = stored.as_ref().map(Entry::from_json).transpose()?;
            let Some(value): Option<Vec<u8>> = change(current.as_ref()).map(Into::into) else { return Ok(current) };
            let put = match stored {
                Some(stored) => {
                    self.put(key, &value).cas(stored.mod_revision).keep_ttl().content_type(stored.content_type)
                }
                None if had_expiry => return Err(Error::Conflict(None)),
                None => self.put(key, &value).create(),
            };
            match put.await {
                Ok(revision) => {
                    let (create_revision, version) =
                        current.map_or((revision, 1), |old| (old.create_revision, old.version + 1));
                    return Ok(Some(Entry { key: key.to_vec(), value, revision, create_revision, version }));
                }
                Err(Error::Conflict(_)) if began.elapsed() < self.timeout => {}
                Err(error) => return Err(error),
            }
            let share = u32::from(random()?.to_le_bytes()[0]);
            tokio::time::sleep(backoff.next_pause() * share / 256).await;
        }
    }
}
