//! Reads and writes single keys and prefixes.

use crate::internal::http::{self, Body, Method, Request, format_api_duration};
use crate::{Error, Lease, Result, Tenure};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use std::borrow::Cow;
use std::time::Duration;
use tenure_messages::data::Deleted;

const KV: &str = "/v1/kv/";

/// A key with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The key. [`Entry::name`] has it as text.
    pub key: Vec<u8>,
    /// The value. [`Entry::text`] has it as text.
    pub value: Vec<u8>,
    /// The revision of the last write, which [`PutBuilder::cas`] takes.
    pub revision: i64,
    /// The revision at which the key was created.
    pub create_revision: i64,
    /// How often the key has been written since it was created.
    pub version: i64,
}

impl Entry {
    /// Returns the key as text. Bytes that are not UTF-8 become `U+FFFD`.
    #[must_use]
    pub fn name(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.key)
    }

    /// Returns the value as text. Bytes that are not UTF-8 become `U+FFFD`.
    #[must_use]
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.value)
    }

    pub(crate) fn from_json(entry: &http::Entry) -> Result<Self> {
        let http::Entry { mod_revision: revision, create_revision, version, .. } = *entry.require_unmasked()?;
        Ok(Self { key: entry.key_bytes(), value: entry.value_bytes(), revision, create_revision, version })
    }
}

#[derive(Debug, Deserialize)]
struct Page {
    items: Vec<http::Entry>,
    next: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Written {
    revision: i64,
}

#[derive(Debug, Deserialize)]
struct Counter {
    value: i64,
}

/// Keys and values are any bytes: `&str`, `String`, `&[u8]` and so on. A read reflects every write that was acknowledged
/// before it began.
impl Tenure {
    /// Returns a key's entry, or `None` if the key does not exist.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// t.put("app/color", "blue").await?;
    /// assert_eq!(t.get("app/color").await?.unwrap().text(), "blue");
    /// assert_eq!(t.get("app/size").await?, None);
    /// # t.put(b"/a/../\xff", b"\0\xff").await?;
    /// # assert_eq!(t.get(b"/a/../\xff").await?.unwrap().value, b"\0\xff");
    /// # assert!(matches!(t.put("", "x").await, Err(tenure_client::Error::Invalid(_))));
    /// # Ok(()) });
    /// ```
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Entry>> {
        self.fetch_entry(key.as_ref()).await?.as_ref().map(Entry::from_json).transpose()
    }

    pub(crate) async fn fetch_entry(&self, key: &[u8]) -> Result<Option<http::Entry>> {
        match self.read(&Request::for_key(Method::Get, KV, key).with("format", "json")).await {
            Ok(answer) => Ok(Some(answer.json()?)),
            Err(error) if error.has_code("key-not-found") => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns all entries below a prefix as they were at one revision, ordered by key.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// t.put("app/b", "2").await?;
    /// t.put("app/a", "1").await?;
    /// let entries = t.list("app/").await?;
    /// assert_eq!([entries[0].name(), entries[1].name()], ["app/a", "app/b"]);
    /// assert_eq!(t.delete_prefix("app/").await?, 2);
    /// # for page in 0..9 {
    /// #     let puts = (0..128).map(|n| tenure_client::Op::put(format!("many/{page}/{n}"), ""));
    /// #     puts.fold(t.txn(), |txn, put| txn.then(put)).await?;
    /// # }
    /// # assert_eq!(t.list("many/").await?.len(), 9 * 128);
    /// # Ok(()) });
    /// ```
    pub async fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<Entry>> {
        let mut request = Request::new(Method::Get, "/v1/kv").with("prefix", prefix);
        let mut entries = Vec::new();
        loop {
            let page: Page = self.read(&request).await?.json()?;
            for item in &page.items {
                entries.push(Entry::from_json(item)?);
            }
            let Some(cursor) = page.next else { return Ok(entries) };
            request = request.with("cursor", cursor);
        }
    }

    /// Writes a key. Await the result to get the write's revision.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// let revision = t.put("app/color", "blue").await?;
    /// t.put("app/color", "green").cas(revision).await?;
    /// t.put("presence/ann", "online").ttl(std::time::Duration::from_secs(30)).await?;
    /// # Ok(()) });
    /// ```
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> PutBuilder {
        let body = Body::Inline(Bytes::copy_from_slice(value.as_ref()));
        PutBuilder { tenure: self.clone(), request: Request::for_key(Method::Put, KV, key.as_ref()).body(body) }
    }

    /// Deletes a key. Await the result to learn whether it existed.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// let revision = t.put("jobs/1", "new").await?;
    /// assert!(t.delete("jobs/1").cas(revision).await?);
    /// assert!(!t.delete("jobs/1").await?);
    /// # assert!(matches!(t.delete("jobs/1").cas(revision).await, Err(tenure_client::Error::Conflict(None))));
    /// # Ok(()) });
    /// ```
    pub fn delete(&self, key: impl AsRef<[u8]>) -> DeleteBuilder {
        DeleteBuilder { tenure: self.clone(), request: Request::for_key(Method::Delete, KV, key.as_ref()) }
    }

    /// Deletes all keys below a prefix, and returns how many there were. The prefix must not be empty.
    pub async fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> Result<u64> {
        if prefix.as_ref().is_empty() {
            return Err(empty_prefix_error());
        }
        Ok(self
            .write_keys(Request::new(Method::Delete, "/v1/kv").with("prefix", prefix))
            .await?
            .json::<Deleted>()?
            .deleted)
    }

    /// Adds to a counter, which starts at 0, and returns its new value.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// assert_eq!(t.add("hits", 2).await?, 2);
    /// assert_eq!(t.add("hits", -1).await?, 1);
    /// # Ok(()) });
    /// ```
    pub async fn add(&self, key: impl AsRef<[u8]>, amount: i64) -> Result<i64> {
        self.add_to_counter(key.as_ref(), amount, None).await
    }

    /// Like [`Tenure::add`], and deletes the counter `ttl` after its last addition.
    pub async fn add_with_ttl(&self, key: impl AsRef<[u8]>, amount: i64, ttl: Duration) -> Result<i64> {
        self.add_to_counter(key.as_ref(), amount, Some(ttl)).await
    }

    async fn add_to_counter(&self, key: &[u8], amount: i64, ttl: Option<Duration>) -> Result<i64> {
        let request = Request::for_key(Method::Post, "/v1/counters/", key).with("add", amount.to_string());
        let request = request.with_optional_param("ttl", ttl.map(format_api_duration));
        Ok(self.write_keys(request).await?.json::<Counter>()?.value)
    }
}

pub(crate) fn empty_prefix_error() -> Error {
    Error::invalid("`prefix` is empty, which would delete every key: name one, such as `app/`")
}

/// A write of one key, from [`Tenure::put`].
#[derive(Debug)]
#[must_use = "nothing is written until you await it"]
pub struct PutBuilder {
    tenure: Tenure,
    request: Request,
}

impl PutBuilder {
    /// Writes only if the key is at this revision. Otherwise the result is [`Error::Conflict`].
    pub fn cas(self, revision: i64) -> Self {
        Self { request: self.request.with("cas", revision.to_string()), ..self }
    }

    /// Writes only if the key does not exist.
    pub fn create(self) -> Self {
        self.cas(0)
    }

    /// Deletes the key after this time, unless it is written again. The least is one second.
    pub fn ttl(self, ttl: Duration) -> Self {
        Self { request: self.request.with("ttl", format_api_duration(ttl)), ..self }
    }

    /// Keeps the key's TTL or lease. Without this, a write removes it.
    pub fn keep_ttl(self) -> Self {
        Self { request: self.request.flag("keep_ttl", true), ..self }
    }

    /// Deletes the key when this lease ends.
    pub fn lease(self, lease: &Lease) -> Self {
        Self { request: self.request.with("lease", lease.id()), ..self }
    }

    pub(crate) fn content_type(self, content_type: Option<String>) -> Self {
        let Some(content_type) = content_type else { return self };
        Self { request: self.request.header("Content-Type", content_type), ..self }
    }
}

impl IntoFuture for PutBuilder {
    type Output = Result<i64>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.tenure.write_keys(self.request).await?.json::<Written>()?.revision) })
    }
}

/// A delete of one key, from [`Tenure::delete`].
#[derive(Debug)]
#[must_use = "nothing is deleted until you await it"]
pub struct DeleteBuilder {
    tenure: Tenure,
    request: Request,
}

impl DeleteBuilder {
    /// Deletes only if the key is at this revision. Otherwise the result is [`Error::Conflict`].
    pub fn cas(self, revision: i64) -> Self {
        Self { request: self.request.with("cas", revision.to_string()), ..self }
    }
}

impl IntoFuture for DeleteBuilder {
    type Output = Result<bool>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.tenure.write_keys(self.request).await?.json::<Deleted>()?.deleted > 0) })
    }
}
