//! The file from which `run` starts its command during an outage, or with `--rolling` during a bad change.
//!
//! Invariant: the file is used only with the options that it was written with.

use super::environment::Environment;
use crate::args::RunArgs;
use crate::commands::rolling::{Change, Version};
use crate::commands::transfer::export::AtomicFile;
use crate::exit::CliError;
use crate::output::escape_bytes;
use serde_json::{Value, json};
use std::path::Path;

pub(super) struct Cache<'a> {
    pub(super) path: &'a Path,
    options: Value,
    source: u32,
}

impl<'a> Cache<'a> {
    pub(super) fn new(path: &'a Path, namespace: Option<&str>, args: &RunArgs) -> Self {
        let prefixes: Vec<_> = args.prefixes.iter().map(|prefix| escape_bytes(&prefix.0)).collect();
        let mut options = json!({ "namespace": namespace, "prefixes": prefixes, "keep_case": args.keep_case });
        // Files that were saved before this option existed must still match.
        if args.indexed_lists {
            options["indexed_lists"] = true.into();
        }
        Self { path, source: super::hash_prefixes(args), options }
    }

    pub(super) fn save(
        &self,
        Version { value: environment, change, .. }: &Version<Environment>,
    ) -> Result<(), CliError> {
        let text = json!({ "options": self.options, "revision": change.revision, "variables": environment.variables() })
            .to_string() + "\n";
        let there = std::fs::read(self.path).unwrap_or_default();
        if there == text.as_bytes() || environment.variables().is_empty() {
            return Ok(());
        }
        if !there.is_empty()
            && !serde_json::from_slice::<Value>(&there).is_ok_and(|saved| saved["variables"].is_object())
        {
            return Err(CliError::other(format!(
                "{} is another kind of file; remove it, or choose another",
                self.path.display()
            )));
        }
        let mut file = AtomicFile::create(self.path)?;
        file.write_bytes(text.as_bytes())?;
        file.commit()
    }

    pub(super) fn load(&self) -> Result<Version<Environment>, CliError> {
        let shown = self.path.display().to_string();
        let bytes = std::fs::read(self.path).map_err(|error| CliError::io(&shown, &error))?;
        let damaged = |error: serde_json::Error| CliError::other(format!("{shown} is damaged: {error}"));
        let saved: Value = serde_json::from_slice(&bytes).map_err(damaged)?;
        if saved["options"] != self.options {
            return Err(CliError::other(format!(
                "{shown} was written with another --ns, --prefix, --keep-case or --indexed-lists"
            )));
        }
        let value =
            serde_json::from_value(saved["variables"].clone()).map(Environment::from_variables).map_err(damaged)?;
        Ok(Version {
            value,
            change: Change { revision: saved["revision"].as_i64(), source: self.source },
            origin: None,
        })
    }
}
