//! Writes a whole configuration, and its schema. The member plans the change, so this must not know the stored keys.

use crate::internal::http::{Method, Request};
use crate::keys::empty_prefix_error;
use crate::txn::to_json_object;
use crate::{Error, Result, Tenure};
use futures_util::future::BoxFuture;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// What an apply has changed, or would change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct ApplyResult {
    /// How many keys were created or changed.
    pub written: u64,
    /// How many keys were deleted.
    pub deleted: u64,
    /// How many of your values were not written, because their keys have a TTL or a lease.
    #[serde(default, rename = "blocked_keys", deserialize_with = "count_items")]
    pub blocked: u64,
    /// How many secrets were kept although your values lack them. See [`ApplyBuilder::include_secrets`].
    #[serde(default, deserialize_with = "count_items")]
    pub skipped_secrets: u64,
    /// The revision of the change, or the store's if nothing has changed.
    pub revision: i64,
}

fn count_items<'de, D: Deserializer<'de>>(list: D) -> Result<u64, D::Error> {
    Ok(Vec::<IgnoredAny>::deserialize(list)?.len() as u64)
}

impl Tenure {
    /// Makes the keys below a prefix equal to these names and values, at one revision. **Other keys there are deleted.**
    /// Keys with a TTL or a lease are left alone, and so are secrets that the values lack.
    pub fn apply(
        &self,
        prefix: impl AsRef<[u8]>,
        values: impl IntoIterator<Item = (impl AsRef<[u8]>, impl AsRef<[u8]>)>,
    ) -> ApplyBuilder {
        let prefix = prefix.as_ref();
        let mut body = Value::from(to_json_object(&[("prefix", prefix)]));
        let items = values.into_iter().map(|(name, value)| {
            to_json_object(&[("key", &[prefix, name.as_ref()].concat()), ("value", value.as_ref())])
        });
        body["items"] = items.collect();
        let is_folder = !prefix.last().is_some_and(u8::is_ascii_alphanumeric);
        ApplyBuilder { tenure: self.clone(), body, spares_neighbours: is_folder, is_dry_run: false }
    }

    /// Makes the cluster refuse writes below a prefix that do not match this JSON Schema, and returns the revision. For
    /// the type of a [`config`](Self::config), pass `&schemars::schema_for!(Settings)`. End the prefix with `/`:
    /// otherwise the schema is for the value of that one key.
    pub async fn set_schema(&self, prefix: &str, schema: &impl Serialize) -> Result<i64> {
        let schema = serde_json::to_vec(schema).map_err(|error| Error::invalid(format!("`schema`: {error}")))?;
        self.put(format!("_tenure/schemas/{prefix}"), schema).content_type(Some("application/json".to_owned())).await
    }
}

/// A change of a whole prefix, from [`Tenure::apply`].
#[derive(Debug)]
#[must_use = "nothing is written until you await it"]
pub struct ApplyBuilder {
    tenure: Tenure,
    body: Value,
    /// False if the prefix is like `app`, which would also delete `apple`.
    spares_neighbours: bool,
    is_dry_run: bool,
}

impl ApplyBuilder {
    /// Deletes nothing.
    pub fn keep_extra(mut self) -> Self {
        self.body["keep_extra"] = true.into();
        self.body["allow_empty"] = true.into();
        Self { spares_neighbours: true, ..self }
    }

    /// Also deletes the secrets that the values lack.
    pub fn include_secrets(mut self) -> Self {
        self.body["include_secrets"] = true.into();
        self
    }

    /// Only counts what would change.
    pub fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }
}

impl IntoFuture for ApplyBuilder {
    type Output = Result<ApplyResult>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let mut request =
            Request::new(Method::Post, "/v1/apply").flag("dry_run", self.is_dry_run).with_json_body(&self.body);
        request.read_only = self.is_dry_run;
        Box::pin(async move {
            if self.body["prefix"] == "" && self.body["keep_extra"].is_null() {
                return Err(empty_prefix_error());
            }
            if !self.spares_neighbours {
                return Err(Error::invalid(
                    "this prefix would delete its neighbours: end it with `/`, or use `keep_extra`",
                ));
            }
            if self.body["items"][0].is_null() && self.body["keep_extra"].is_null() {
                return Err(Error::invalid("`values` is empty: to delete all keys, use `delete_prefix`"));
            }
            Ok(self.tenure.write_keys(request).await?.json()?)
        })
    }
}
