//! The file from which `run` starts its command during an outage, while a prefix is empty, or with `--rolling` during a
//! bad change.
//!
//! Invariant: the file is used only with the options that it was written with.

use super::environment::{Environment, explain_reservation};
use crate::args::RunArgs;
use crate::commands::rolling::{Change, Version};
use crate::commands::transfer::export::AtomicFile;
use crate::exit::{CliError, WRAPPER_FAILED};
use crate::output::escape_bytes;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::path::Path;
use tenure_client::internal::follow::Position;

const FOREIGN_FILE: &str = "it is another kind of file; remove it, or choose another";

pub(super) struct Cache<'a> {
    pub(super) path: &'a Path,
    options: Value,
    source: u32,
    allowed_variables: &'a [String],
    /// That of the last valid read. It is saved with the variables.
    position: RefCell<Option<Position>>,
}

fn is_foreign(contents: &[u8]) -> bool {
    !contents.is_empty() && !serde_json::from_slice::<Value>(contents).is_ok_and(|saved| saved["variables"].is_object())
}

impl<'a> Cache<'a> {
    /// Fails if the path is mistyped, which would otherwise show only in the outage that the cache is meant for.
    pub(super) fn new(path: &'a Path, namespace: Option<&str>, args: &'a RunArgs) -> Result<Self, CliError> {
        let refuse = |problem| CliError::new(WRAPPER_FAILED, format!("--cache {}: {problem}", path.display()));
        if !path.with_file_name(".").is_dir() {
            return Err(refuse("its directory does not exist; create it, or choose another file"));
        }
        if path.is_dir() || is_foreign(&std::fs::read(path).unwrap_or_default()) {
            return Err(refuse(FOREIGN_FILE));
        }
        let prefixes: Vec<_> = args.prefixes.iter().map(|prefix| escape_bytes(&prefix.0)).collect();
        let mut options = json!({ "namespace": namespace, "prefixes": prefixes, "keep_case": args.keep_case });
        // Files that were saved before this option existed must still match.
        if args.indexed_lists {
            options["indexed_lists"] = true.into();
        }
        if args.spring_json {
            options["spring_json"] = true.into();
        }
        Ok(Self {
            path,
            source: super::hash_prefixes(args),
            options,
            allowed_variables: &args.allowed_variables,
            position: RefCell::default(),
        })
    }

    pub(super) fn set_position(&self, position: &Position) {
        self.position.replace(Some(position.clone()));
    }

    /// Returns where the saved variables were read. Files of 0.8.0 do not say.
    pub(super) fn load_position(&self) -> Option<Position> {
        let saved: Value = serde_json::from_slice(&std::fs::read(self.path).ok()?).ok()?;
        let read_at = (saved["options"] == self.options).then(|| &saved["read_at"])?;
        Some(Position { revision: read_at["revision"].as_i64()?, store: Some(read_at["store"].as_str()?.into()) })
    }

    pub(super) fn save(
        &self,
        Version { value: environment, change, .. }: &Version<Environment>,
    ) -> Result<(), CliError> {
        let mut saved =
            json!({ "options": self.options, "revision": change.revision, "variables": environment.variables() });
        if let Some(Position { revision, store: Some(store) }) =
            self.position.borrow().clone().or_else(|| self.load_position())
        {
            saved["read_at"] = json!({ "store": *store, "revision": revision });
        }
        let text = format!("{saved}\n");
        let there = std::fs::read(self.path).unwrap_or_default();
        if there == text.as_bytes() {
            return Ok(());
        }
        if is_foreign(&there) {
            return Err(CliError::other(format!("{}: {FOREIGN_FILE}", self.path.display())));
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
                "{shown} was written with another --ns, --prefix, --keep-case, --indexed-lists or --spring-json"
            )));
        }
        let value =
            serde_json::from_value(saved["variables"].clone()).map(Environment::from_variables).map_err(damaged)?;
        if let Some(problem) =
            value.variables().keys().find_map(|name| explain_reservation(name, self.allowed_variables))
        {
            return Err(CliError::other(format!("{shown}: {problem}")));
        }
        Ok(Version {
            value,
            change: Change { revision: saved["revision"].as_i64(), source: self.source },
            origin: None,
        })
    }
}
