//! Transactions: compares and writes of several keys at one revision.

use crate::internal::http::{Method, Request, bytes_to_json_field, format_api_duration};
use crate::keys::empty_prefix_error;
use crate::{Lease, Result, Tenure};
use futures_util::future::BoxFuture;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// Returns the fields as a JSON object. Bytes that are not UTF-8 are sent as base64.
pub(crate) fn to_json_object(fields: &[(&str, &[u8])]) -> Map<String, Value> {
    let encoded = fields.iter().map(|(name, bytes)| bytes_to_json_field(name, bytes));
    encoded.map(|(name, text)| (name, text.into())).collect()
}

/// A condition of a transaction.
#[derive(Debug, Clone)]
pub struct Compare(Map<String, Value>);

impl Compare {
    /// The key exists.
    pub fn exists(key: impl AsRef<[u8]>) -> Self {
        Self::new(key.as_ref(), "exists", true)
    }

    /// The key does not exist.
    pub fn missing(key: impl AsRef<[u8]>) -> Self {
        Self::new(key.as_ref(), "exists", false)
    }

    /// The key has this value.
    pub fn value(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        Self(to_json_object(&[("key", key.as_ref()), ("value", value.as_ref())]))
    }

    /// The key was last written at this revision.
    pub fn revision(key: impl AsRef<[u8]>, revision: i64) -> Self {
        Self::new(key.as_ref(), "revision", revision)
    }

    /// The key was created at this revision.
    pub fn create_revision(key: impl AsRef<[u8]>, revision: i64) -> Self {
        Self::new(key.as_ref(), "create_revision", revision)
    }

    fn new(key: &[u8], target: &str, wanted: impl Into<Value>) -> Self {
        let mut fields = to_json_object(&[("key", key)]);
        fields.insert(target.to_owned(), wanted.into());
        Self(fields)
    }
}

/// A write of a transaction.
#[derive(Debug, Clone)]
pub struct Op(Value);

impl Op {
    /// Writes a key.
    pub fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        Self(json!({ "put": to_json_object(&[("key", key.as_ref()), ("value", value.as_ref())]) }))
    }

    /// Deletes a key.
    pub fn delete(key: impl AsRef<[u8]>) -> Self {
        Self(json!({ "delete": to_json_object(&[("key", key.as_ref())]) }))
    }

    /// Deletes all keys below a prefix.
    pub fn delete_prefix(prefix: impl AsRef<[u8]>) -> Self {
        Self(json!({ "delete": to_json_object(&[("prefix", prefix.as_ref())]) }))
    }

    /// Adds to a counter.
    pub fn add(key: impl AsRef<[u8]>, amount: i64) -> Self {
        let mut fields = to_json_object(&[("key", key.as_ref())]);
        fields.insert("by".to_owned(), amount.into());
        Self(json!({ "add": fields }))
    }

    /// Deletes the key of a put or an add after this time.
    #[must_use]
    pub fn ttl(self, ttl: Duration) -> Self {
        self.with_field("ttl", format_api_duration(ttl))
    }

    /// Deletes the key of a put or an add when this lease ends.
    #[must_use]
    pub fn lease(self, lease: &Lease) -> Self {
        self.with_field("lease", lease.id())
    }

    /// Makes a put keep the key's TTL or lease.
    #[must_use]
    pub fn keep_ttl(self) -> Self {
        self.with_field("keep_ttl", true)
    }

    fn with_field(mut self, name: &str, value: impl Into<Value>) -> Self {
        if let Some(fields) = self.0.as_object_mut().and_then(|op| op.values_mut().next()) {
            fields[name] = value.into();
        }
        self
    }
}

/// The result of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct TxnResult {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// The store's revision after the transaction.
    pub revision: i64,
}

impl Tenure {
    /// Starts a transaction. By default it has at most 128 conditions, and 128 writes in each branch.
    ///
    /// ```
    /// # use tenure_client::{Compare, Op};
    /// # tenure_test_node::run(async |t| {
    /// let revision = t.put("todo/1", "resize").await?;
    /// let take = || {
    ///     t.txn()
    ///         .when(Compare::revision("todo/1", revision))
    ///         .then(Op::delete("todo/1"))
    ///         .then(Op::put("done/1", "resize"))
    ///         .otherwise(Op::add("misses", 1))
    /// };
    /// assert!(take().await?.succeeded);
    /// assert!(!take().await?.succeeded);
    /// # let holds = t.txn().when(Compare::missing("todo/1")).when(Compare::exists("done/1"));
    /// # assert!(holds.when(Compare::value("misses", "1")).then(Op::delete_prefix("done/")).await?.succeeded);
    /// # Ok(()) });
    /// ```
    pub fn txn(&self) -> TxnBuilder {
        TxnBuilder { tenure: self.clone(), compares: Vec::new(), then: Vec::new(), otherwise: Vec::new() }
    }
}

/// A transaction, from [`Tenure::txn`].
#[derive(Debug)]
#[must_use = "nothing is written until you await it"]
pub struct TxnBuilder {
    tenure: Tenure,
    compares: Vec<Map<String, Value>>,
    then: Vec<Value>,
    otherwise: Vec<Value>,
}

impl TxnBuilder {
    /// Adds a condition.
    pub fn when(mut self, compare: Compare) -> Self {
        self.compares.push(compare.0);
        self
    }

    /// Adds a write that happens if all conditions hold.
    pub fn then(mut self, op: Op) -> Self {
        self.then.push(op.0);
        self
    }

    /// Adds a write that happens if a condition does not hold.
    pub fn otherwise(mut self, op: Op) -> Self {
        self.otherwise.push(op.0);
        self
    }
}

impl IntoFuture for TxnBuilder {
    type Output = Result<TxnResult>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let body = json!({ "if": self.compares, "then": self.then, "else": self.otherwise });
        let request = Request::new(Method::Post, "/v1/txn").with_json_body(&body);
        Box::pin(async move {
            if self.then.iter().chain(&self.otherwise).any(|op| op["delete"]["prefix"] == "") {
                return Err(empty_prefix_error());
            }
            Ok(self.tenure.write_keys(request).await?.json()?)
        })
    }
}
