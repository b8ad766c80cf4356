//! Turns the manifests of one apply into layers, and marks the keys of their Secrets as secret.
//!
//! Invariants: no two objects give the same key. A key is marked before it is written. This module must not know YAML.

use super::layers::Layer;
use crate::args::Approval;
use crate::client::replies::SchemaList;
use crate::client::{Entry, Method, Request, quote};
use crate::commands::keys::copy::with_bytes;
use crate::commands::transfer::refusals::reject_glued_prefix;
use crate::exit::{CliError, DENIED};
use crate::formats::Pair;
use crate::formats::manifest::Manifest;
use crate::model::KeyPattern;
use crate::model::key::rules::SECRET_PREFIX;
use crate::output::escape_bytes;
use crate::session::{Session, print_note};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The marks are made in one transaction, which may have 128 operations unless the cluster allows more.
const NEW_MARKS_MAX: usize = 128;

#[derive(Debug, Default)]
pub(super) struct ManifestKeys {
    /// The object and the file that each key comes from.
    origins: BTreeMap<Vec<u8>, String>,
    pub(super) of_secrets: BTreeSet<Vec<u8>>,
}

impl ManifestKeys {
    pub(super) fn add_manifest(&mut self, manifest: Manifest, shown: &str, prefix: &[u8]) -> Result<Layer, CliError> {
        if !manifest.skipped.is_empty() {
            print_note(&format!("{shown}: skipped {}", manifest.skipped.join(", ")));
        }
        let mut layer = Layer::new();
        for object in manifest.objects {
            let origin = format!("{} in {shown}", object.title);
            for Pair { key: name, value, content_type, .. } in object.pairs {
                reject_glued_prefix(prefix, &name, "/")?;
                let key = [prefix, &name].concat();
                if let Some(other) = self.origins.insert(key.clone(), origin.clone()) {
                    let problem = format!("{other} and {origin} both have the key {}", escape_bytes(&name));
                    let hint = "rename one of the keys, or apply the objects separately, with two prefixes";
                    return Err(CliError::other(problem).with_hint(hint.to_owned()));
                }
                self.of_secrets.extend(object.is_secret.then(|| key.clone()));
                let entry = Entry { content_type: content_type.map(str::to_owned), ..super::sources::to_entry(&value) };
                layer.insert(key, entry.into());
            }
        }
        Ok(layer)
    }
}

/// Returns the keys that no pattern and no schema makes secret yet.
pub(super) async fn find_unmarked(
    session: &Session,
    prefix: &[u8],
    keys: &BTreeSet<Vec<u8>>,
) -> Result<Vec<Vec<u8>>, CliError> {
    let mut unmarked = Vec::new();
    for key in keys {
        let answer = session.client.send(&Request::new(Method::Get, "/v1/schemas").with("key", key)).await?;
        unmarked.extend((answer.json::<SchemaList>()?.marked != Some(true)).then(|| key.clone()));
        if unmarked.len() > NEW_MARKS_MAX {
            let problem = format!("one apply can mark at most {NEW_MARKS_MAX} keys as secret, so nothing was applied");
            return Err(CliError::other(problem).with_hint(advise_wildcard(prefix)));
        }
    }
    Ok(unmarked)
}

fn advise_wildcard(prefix: &[u8]) -> String {
    format!("`tenure secret add {}` marks the whole prefix at once", quote(&[prefix, b"*"].concat()))
}

pub(super) async fn mark_as_secret(
    session: &Session,
    approval: &Approval,
    prefix: &[u8],
    keys: &[Vec<u8>],
) -> Result<(), CliError> {
    if keys.is_empty() {
        return Ok(());
    }
    let patterns: BTreeSet<_> = keys.iter().map(|key| [SECRET_PREFIX.as_bytes(), &to_pattern(key)].concat()).collect();
    let puts: Vec<_> =
        patterns.iter().map(|key| json!({ "put": with_bytes(json!({ "value": "" }), "key", key) })).collect();
    let request = Request::new(Method::Post, "/v1/txn").with_json_body(&json!({ "then": puts }));
    session.client.send(&approval.fence.add_to_request(request)).await.map(drop).map_err(|error| {
        let error = CliError::from(error);
        let hint = match error.exit_code() {
            DENIED => {
                format!("ask an administrator to mark them, or for --write {SECRET_PREFIX}{}", escape_bytes(prefix))
            }
            _ => advise_wildcard(prefix),
        };
        let message = format!("cannot mark the keys as secret, so nothing was applied: {}", error.message());
        error.with_message(message).with_hint(hint)
    })
}

/// Returns a pattern for exactly this key, or for its beginning if a pattern cannot be that long.
fn to_pattern(key: &[u8]) -> Vec<u8> {
    let escape = |text: &[u8]| -> Vec<u8> {
        text.iter().flat_map(|byte| b"*?\\".contains(byte).then_some(b'\\').into_iter().chain([*byte])).collect()
    };
    let beginnings = (0..key.len()).rev().map(|end| [escape(&key[..end]), b"*".to_vec()].concat());
    [escape(key)].into_iter().chain(beginnings).find(|pattern| KeyPattern::parse(pattern).is_ok()).unwrap_or_default()
}
