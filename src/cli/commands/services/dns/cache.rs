//! The file from which `dns` answers if it starts during an outage, or with a store that came back empty.
//!
//! Invariants: the file is used only for the namespace that it was written for, and no other kind of file is replaced.
//! This module must not know DNS.

use super::registry::Registry;
use crate::commands::transfer::export::AtomicFile;
use crate::exit::CliError;
use crate::session::print_note;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tenure_client::internal::follow::Position;
use tenure_env::TaskSet;
use tenure_model::namespace::DEFAULT_NAME;
use tokio::sync::Notify;
use tokio::time::timeout;

const SAVE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Contents {
    namespace: String,
    /// The stored values, by their keys.
    instances: BTreeMap<String, String>,
    /// The identity of the store that each service comes from, by the service's name. Files of 0.7.0 have none.
    #[serde(default)]
    stores: BTreeMap<String, String>,
}

impl Contents {
    fn load_into(&self, registry: &mut Registry, is_wanted_store: impl Fn(Option<&str>) -> bool) {
        for (key, value) in &self.instances {
            let store = key.split('/').nth(1).and_then(|service| self.stores.get(service)).map(String::as_str);
            if is_wanted_store(store) {
                registry.position = Some(Position { revision: 0, store: store.map(Into::into) });
                registry.put_if_readable(key.as_bytes(), value.as_bytes());
            }
        }
    }
}

pub(super) struct Cache<'a> {
    path: &'a Path,
    namespace: String,
    /// What the file had at the start, or why that cannot be used.
    saved: Result<Contents, String>,
}

impl<'a> Cache<'a> {
    pub(super) fn new(path: &'a Path, namespace: Option<&str>) -> Result<Self, CliError> {
        let namespace = namespace.unwrap_or(DEFAULT_NAME).to_owned();
        let bytes = match std::fs::read(path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|error| CliError::io(&path.display().to_string(), &error))?,
        };
        let saved = match serde_json::from_slice::<Contents>(&bytes) {
            _ if bytes.is_empty() => Err("nothing was saved in it yet".to_owned()),
            Ok(saved) if saved.namespace == namespace => Ok(saved),
            Ok(saved) => Err(format!("it was written for the namespace {}", saved.namespace)),
            Err(_) => {
                let path = path.display();
                return Err(CliError::other(format!("{path} is another kind of file; remove it, or choose another")));
            }
        };
        Ok(Self { path, namespace, saved })
    }

    /// Loads all services, as in an outage.
    pub(super) fn load_into(&self, registry: &mut Registry) {
        let path = self.path.display();
        match &self.saved {
            Ok(saved) => {
                saved.load_into(registry, |_| true);
                print_note(&format!("dns: answering with the instances in {path} until a member responds"));
            }
            Err(why) => print_note(&format!("dns: cannot use {path}: {why}")),
        }
    }

    /// Loads only the services that are known to come from another store.
    pub(super) fn load_other_stores_into(&self, registry: &mut Registry, store: &str) {
        if let Ok(saved) = &self.saved {
            saved.load_into(registry, |origin| origin.is_some_and(|origin| origin != store));
        }
    }

    /// Saves once more after `stop`, so that the next start does not bring back an instance that has just left.
    pub(super) async fn keep_saved(&self, registry: &RwLock<Registry>, tasks: &TaskSet, stop: &Notify) {
        let (mut saved_version, mut is_stopping) = (None, false);
        while !is_stopping {
            is_stopping = timeout(SAVE_INTERVAL, stop.notified()).await.is_ok();
            let (version, instances, stores) = {
                let registry = registry.read();
                if !registry.has_listing || saved_version == Some(registry.version) {
                    continue;
                }
                (registry.version, registry.list_published(), registry.list_stores())
            };
            let (path, contents) =
                (self.path.to_owned(), Contents { namespace: self.namespace.clone(), instances, stores });
            match tasks.run_blocking(move || save(&path, &contents)).await {
                Some(Err(problem)) => registry.read().warn_once(&format!("cannot save the instances: {problem}")),
                _ => saved_version = Some(version),
            }
        }
    }
}

fn save(path: &Path, contents: &Contents) -> Result<(), String> {
    let write = || {
        let mut file = AtomicFile::create(path)?;
        file.write_bytes(format!("{}\n", serde_json::json!(contents)).as_bytes())?;
        file.commit()
    };
    write().map_err(|error: CliError| error.message())
}
