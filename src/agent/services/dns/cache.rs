//! The file from which `dns` answers if it starts during an outage, or with a store that came back empty.
//!
//! Invariant: the file is used only for the namespace that it was written for. This module must not know DNS.

use super::registry::Registry;
use crate::cache_file::Saved;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_shell::exit::CliError;
use tokio::sync::Notify;
use tokio::time::timeout;

const SAVE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
pub(super) struct Contents {
    namespace: String,
    /// The stored values, by their keys.
    pub(super) instances: BTreeMap<String, String>,
}

pub(super) struct Cache<'a> {
    pub(super) path: &'a Path,
    namespace: &'a str,
    /// What the file had at the start, or why that cannot be used.
    pub(super) saved: Result<Saved<Contents>, String>,
}

impl<'a> Cache<'a> {
    pub(super) fn new(path: &'a Path, namespace: Option<&'a str>) -> Result<Self, CliError> {
        let namespace = namespace.unwrap_or(DEFAULT_NAME);
        let saved = Saved::<Contents>::load(path)?.and_then(|saved| match &saved.contents.namespace {
            other if other != namespace => Err(format!("it was written for the namespace {other}")),
            _ => Ok(saved),
        });
        Ok(Self { path, namespace, saved })
    }

    /// Saves once more after `stop`, so that the next start does not bring back an instance that has just left.
    pub(super) async fn keep_saved(&self, registry: &RwLock<Registry>, tasks: &TaskSet, stop: &Notify) {
        let (mut saved_version, mut is_stopping) = (None, false);
        while !is_stopping {
            is_stopping = timeout(SAVE_INTERVAL, stop.notified()).await.is_ok();
            let (version, saved) = {
                let registry = registry.read();
                let Some(provenance) = registry.provenance.as_ref().filter(|_| saved_version != Some(registry.version))
                else {
                    continue;
                };
                let contents = Contents { namespace: self.namespace.to_owned(), instances: registry.list_published() };
                (registry.version, Saved { contents, provenance: provenance.clone() })
            };
            let path = self.path.to_owned();
            match tasks.run_blocking(move || saved.save(&path).map_err(|error| error.message())).await {
                Some(Err(problem)) => registry.read().warn_once(&format!("cannot save the instances: {problem}")),
                _ => saved_version = Some(version),
            }
        }
    }
}
