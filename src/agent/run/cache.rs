//! The file from which `run` starts its command during an outage, while a prefix is empty, or with `--rolling` during a
//! bad change.
//!
//! Invariant: the file is used only with the options that it was written with.

use super::environment::{Environment, explain_reservation};
use crate::args::RunArgs;
use crate::cache_file::Saved;
use crate::rolling::{Change, Version};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use tenure_client::internal::mirror::Provenance;
use tenure_shell::exit::CliError;
use tenure_shell::output::escape_bytes;
use tenure_shell::session::print_note;

#[derive(Serialize, Deserialize)]
struct Contents {
    options: Value,
    revision: Option<i64>,
    variables: BTreeMap<String, String>,
}

pub(super) struct Cache<'a> {
    pub(super) path: &'a Path,
    options: Value,
    /// What the file had at the start, or why that cannot be used.
    pub(super) saved: Result<Version<Environment>, String>,
    /// Where the last valid read was made. Until there is one, this is what the file says.
    pub(super) provenance: RefCell<Provenance>,
}

impl<'a> Cache<'a> {
    /// Fails if the path is mistyped, which would otherwise show only in the outage that the cache is meant for.
    pub(super) fn new(path: &'a Path, namespace: Option<&str>, args: &RunArgs) -> Result<Self, CliError> {
        if !path.with_file_name(".").is_dir() {
            let problem = "its directory does not exist; create it, or choose another file";
            return Err(CliError::other(format!("--cache {}: {problem}", path.display())));
        }
        let prefixes: Vec<_> = args.prefixes.iter().map(|prefix| escape_bytes(&prefix.0)).collect();
        let mut options = json!({ "namespace": namespace, "prefixes": prefixes, "keep_case": args.keep_case });
        // Files that were saved before these options existed must still match.
        for (name, is_set) in [("indexed_lists", args.indexed_lists), ("spring_json", args.spring_json)] {
            if is_set {
                options[name] = true.into();
            }
        }
        let provenance = RefCell::default();
        let saved = Saved::<Contents>::load(path)?.and_then(|Saved { contents, provenance: saved_at }| {
            if contents.options != options {
                return Err(
                    "it was written with another --ns, --prefix, --keep-case, --indexed-lists or --spring-json".into(),
                );
            }
            provenance.replace(saved_at);
            let mut names = contents.variables.keys();
            names.find_map(|name| explain_reservation(name, &args.allowed_variables)).map_or(Ok(()), Err)?;
            let change = Change { revision: contents.revision, source: super::hash_prefixes(args) };
            Ok(Version { value: Environment::from_variables(contents.variables), change, origin: None })
        });
        Ok(Self { path, options, saved, provenance })
    }

    pub(super) fn save(&self, Version { value, change, .. }: &Version<Environment>) {
        let (options, variables) = (self.options.clone(), value.variables().clone());
        let contents = Contents { options, revision: change.revision, variables };
        if let Err(error) = (Saved { contents, provenance: self.provenance.borrow().clone() }).save(self.path) {
            print_note(&format!("run: cannot write the cache: {}", error.message()));
        }
    }
}
