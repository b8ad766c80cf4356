//! Turns keys into environment variables, with the names of `get -o env`.
//!
//! A key that an environment cannot hold is an error, and is never skipped or altered to fit. This module must not know
//! about members or processes.

use super::reserved::find_effect;
use crate::client::Entry;
use crate::commands::map_diff::diff_maps;
use crate::exit::CliError;
use crate::formats::indexed::{IndexStyle, split_list};
use crate::formats::render::env_name_in_own_case;
use crate::output::escape_bytes;
use std::collections::{BTreeMap, BTreeSet};

/// Linux refuses to start a process with a variable of 128 KiB, and usually with 2 MiB of them. These limits stay below
/// that, so that a running command is not stopped for an environment that it cannot be started with.
const VALUE_BYTES_MAX: usize = 100_000;
const TOTAL_BYTES_MAX: usize = 1_000_000;
/// What the system counts for a variable besides its name and value: `=`, NUL and a pointer.
const VARIABLE_OVERHEAD_BYTES: usize = 10;
const CHANGES_NAMED_MAX: usize = 5;

#[derive(Debug, Clone, Default)]
pub(super) struct Environment {
    variables: BTreeMap<String, String>,
    bytes: usize,
    /// With `--indexed-lists`, the variables that stand for each setting: `HOSTS_0` and `HOSTS_1` for `HOSTS`.
    names_by_setting: BTreeMap<String, Vec<String>>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Naming<'a> {
    pub(super) keeps_case: bool,
    pub(super) indexes_lists: bool,
    /// The reserved variables that keys may set.
    pub(super) allowed: &'a [String],
}

/// Adds the keys of one prefix. They override those of earlier prefixes, but not each other.
#[derive(Debug)]
pub(super) struct Layer<'a> {
    environment: &'a mut Environment,
    prefix: &'a [u8],
    naming: Naming<'a>,
    keys_by_name: BTreeMap<String, Vec<u8>>,
    key_count: usize,
}

impl PartialEq for Environment {
    fn eq(&self, other: &Self) -> bool {
        self.variables == other.variables
    }
}

impl Environment {
    pub(super) fn from_variables(variables: BTreeMap<String, String>) -> Self {
        Self { variables, ..Self::default() }
    }

    pub(super) fn variables(&self) -> &BTreeMap<String, String> {
        &self.variables
    }

    pub(super) fn add_layer<'a>(&'a mut self, prefix: &'a [u8], naming: Naming<'a>) -> Layer<'a> {
        Layer { environment: self, prefix, naming, keys_by_name: BTreeMap::new(), key_count: 0 }
    }

    pub(super) fn to_pairs(&self) -> Vec<(&str, String)> {
        self.variables.iter().map(|(name, value)| (name.as_str(), value.clone())).collect()
    }

    /// Names the variables that differ. Values are left out, because they may be secrets.
    pub(super) fn describe_changes(&self, other: &Self) -> String {
        let differences = diff_maps(&self.variables, &other.variables);
        let changed: BTreeSet<&str> = differences.iter().map(|difference| difference.key.as_str()).collect();
        let named = changed.iter().copied().take(CHANGES_NAMED_MAX).collect::<Vec<_>>().join(", ");
        match changed.len().saturating_sub(CHANGES_NAMED_MAX) {
            0 => named,
            more => format!("{named} and {more} more"),
        }
    }
}

/// Says why a key may not set this variable, if it may not.
pub(super) fn explain_reservation(name: &str, allowed: &[String]) -> Option<String> {
    let effect = find_effect(name).filter(|_| !allowed.iter().any(|allowed| allowed == name))?;
    Some(format!("it would set {name}, which {effect}, so rename the key, or add --allow-variable {name}"))
}

impl Layer<'_> {
    /// Whether no key was added.
    pub(super) fn is_empty(&self) -> bool {
        self.key_count == 0
    }

    pub(super) fn add(&mut self, entry: &Entry) -> Result<(), CliError> {
        self.key_count += 1;
        if !self.naming.indexes_lists {
            return self.add_variable(entry.key_bytes(), entry.value_bytes()).map(drop);
        }
        // A list replaces that of an earlier prefix as a whole, even if it is shorter.
        let setting = self.to_name(&entry.key_bytes()).unwrap_or_default();
        let Environment { variables, bytes, names_by_setting, .. } = &mut *self.environment;
        let earlier = names_by_setting.remove(&setting).into_iter().flatten();
        for name in earlier.filter(|name| !self.keys_by_name.contains_key(name)) {
            *bytes -= variables.remove(&name).map_or(0, |value| name.len() + VARIABLE_OVERHEAD_BYTES + value.len());
        }
        let names = split_list(entry, IndexStyle::Folder).into_iter().map(|(key, value)| self.add_variable(key, value));
        let names = names.collect::<Result<_, _>>()?;
        self.environment.names_by_setting.insert(setting, names);
        Ok(())
    }

    fn to_name(&self, key: &[u8]) -> Option<String> {
        let name = env_name_in_own_case(key, self.prefix)?;
        Some(if self.naming.keeps_case { name } else { name.to_ascii_uppercase() })
    }

    /// Returns the variable's name.
    fn add_variable(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<String, CliError> {
        let refuse = |problem: &str| Err(CliError::other(format!("{}: {problem}", escape_bytes(&key))));
        let Some(name) = self.to_name(&key) else {
            return refuse("the key cannot be converted to a variable name, so rename it");
        };
        if let Some(problem) = explain_reservation(&name, self.naming.allowed) {
            return refuse(&problem);
        }
        let Some(value) = String::from_utf8(value).ok().filter(|value| !value.contains('\0')) else {
            return refuse("the value is not text, so store it as base64 or under another prefix");
        };
        if value.len() > VALUE_BYTES_MAX {
            let length = value.len();
            return refuse(&format!(
                "the value has {length} bytes and the limit for a variable is {VALUE_BYTES_MAX}, so store it under \
                 another prefix"
            ));
        }
        if let Some(other) = self.keys_by_name.insert(name.clone(), key.clone()) {
            return refuse(&format!("{} maps to the same name, {name}, so rename one of them", escape_bytes(&other)));
        }
        let Environment { variables, bytes, .. } = &mut *self.environment;
        let overhead = name.len() + VARIABLE_OVERHEAD_BYTES;
        *bytes += overhead + value.len();
        *bytes -= variables.insert(name.clone(), value).map_or(0, |replaced| overhead + replaced.len());
        if *bytes > TOTAL_BYTES_MAX {
            return refuse(&format!("the environment would exceed {TOTAL_BYTES_MAX} bytes, so use a longer --prefix"));
        }
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(prefixes: &[&str], pairs: &[(&str, &str)]) -> Result<Environment, CliError> {
        let mut environment = Environment::default();
        for prefix in prefixes {
            let mut layer = environment.add_layer(prefix.as_bytes(), Naming::default());
            for (key, value) in pairs.iter().filter(|(key, _)| key.starts_with(prefix)) {
                layer.add(&Entry {
                    key: Some((*key).to_owned()),
                    value: Some((*value).to_owned()),
                    ..Entry::default()
                })?;
            }
        }
        Ok(environment)
    }

    #[test]
    fn later_prefixes_override_earlier_ones() {
        let pairs = [("all/db/host", "a"), ("all/port", "1"), ("app/db-host", "b")];
        let environment = build(&["all/", "app/"], &pairs).unwrap();
        assert_eq!(environment.to_pairs(), [("DB_HOST", "b".to_owned()), ("PORT", "1".to_owned())]);
        assert_eq!(environment.describe_changes(&build(&["all/"], &pairs).unwrap()), "DB_HOST");
    }

    #[test]
    fn keys_that_an_environment_cannot_hold_are_refused() {
        let (long, longest) = ("x".repeat(VALUE_BYTES_MAX + 1), "x".repeat(VALUE_BYTES_MAX));
        let many = ["a/0", "a/1", "a/2", "a/3", "a/4", "a/5", "a/6", "a/7", "a/8", "a/9"].map(|key| (key, &*longest));
        for (pairs, problem) in [
            (&[("a/b/c", "1"), ("a/b_c", "2")][..], "a/b_c: a/b/c maps to the same name, B_C"),
            (&[("a/ld/preload", "x.so")], "a/ld/preload: it would set LD_PRELOAD"),
            (&[("a//", "1")], "a//: the key cannot be converted"),
            (&[("a/b", "x\0")], "a/b: the value is not text"),
            (&[("a/b", &*long)], "a/b: the value has 100001 bytes"),
            (&many, "a/9: the environment would exceed"),
        ] {
            let error = build(&["a/"], pairs).unwrap_err().to_string();
            assert!(error.starts_with(problem), "{error}");
        }
    }
}
