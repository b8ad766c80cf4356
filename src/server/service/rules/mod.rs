//! Schemas and secrets (`model::key::rules`).
//!
//! `propose` takes a write under a schema through the log, `validate` judges its result, `secrets` tells which values
//! are secret, `masking` which of them a caller must not see, and `marks` keeps a copy secret.
//!
//! Invariant: apply refuses a write under a schema that has not come this way, so a member that is behind, or a code
//! path that forgets the check, cannot store a broken value.
//!
//! This module must not know which API a request came from.

pub(super) mod cache;
mod marks;
pub(super) mod masking;
mod propose;
pub(super) mod scope_locks;
pub(super) mod secrets;
mod validate;

pub(super) use validate::Purpose;

use super::{Answer, Context, ReadOptions, Rules};
use bytes::Bytes;
use tenure_model::key::rules::Scope;
use tenure_model::{Failure, KeyRange, Need, Revision};
use tenure_schema::FieldDescription;

#[derive(Debug)]
pub struct SchemaInfo {
    pub scope: Scope,
    /// The revision at which the schema was set.
    pub revision: Revision,
    pub field: Option<FieldDescription>,
}

#[derive(Debug)]
pub struct SchemaList {
    pub items: Vec<SchemaInfo>,
    /// Set if a key was asked for.
    pub is_secret: Option<bool>,
    /// Whether the key's next value will be secret. The present one stays secret when its rule is removed.
    pub is_marked: Option<bool>,
}

impl Rules<'_> {
    /// Lists the schemas that cover `key`, with what they say about it. Without a key, lists all that the caller may read.
    pub async fn list_schemas(
        self,
        context: &Context,
        read: ReadOptions,
        key: Option<&Bytes>,
    ) -> Result<Answer<SchemaList>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        let check_read = |key| view.require_access(&context.caller, &Need::ReadMasked(KeyRange::key(key)));
        let scopes: Vec<&Scope> = match key {
            Some(key) => check_read(key.clone()).map(|()| view.find_scopes(key).collect())?,
            None => view.list_scopes().iter().filter(|scope| check_read(scope.to_schema_key()).is_ok()).collect(),
        };
        let is_secret = key.map(|key| self.find_secrets().contains(key));
        let is_marked = key.map(|key| self.find_secrets().contains_version(key, Revision::MAX));
        let mut items = Vec::new();
        for scope in scopes {
            let Some(stored) = view.read_schema(scope)? else { continue };
            let describe = |rest| Some(self.core.schema_cache().compile(&stored.value).ok()?.describe_field(rest));
            let mut field = key.and_then(|key| scope.strip_from(key)).and_then(describe);
            field.iter_mut().filter(|_| is_secret == Some(true)).for_each(|field| field.default = None);
            items.push(SchemaInfo { scope: scope.clone(), revision: stored.mod_revision, field });
        }
        Ok(Answer::new(header, SchemaList { items, is_secret, is_marked }))
    }
}
